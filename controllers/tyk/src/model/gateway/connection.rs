//! Resolves the connection to Tyk from an OperatorContext and its Secret. Sees only the fingerprint of the credential.

use crate::{
    model::common::messages,
    objects::{Fingerprint, Key, OperatorContext, Secret, context::ConnectionFields, digest::hash_fields},
    verdict::{Connection, FleetSettings, Mode},
};

/// Resolves the connection of a context; a Secret's value overrides `env`. `find_secret` returns a Secret or why it is absent.
pub(in crate::model) fn resolve<'a>(
    context: &OperatorContext,
    find_secret: impl FnOnce(&Key) -> Result<&'a Secret, &'a str>,
) -> Result<Connection, String> {
    let name = format!("OperatorContext {}", context.key);
    if context.env.is_none() && context.secret_ref.is_none() {
        return Err(format!("{name}: sets neither spec.env nor spec.secretRef"));
    }
    let empty = ConnectionFields::default();
    let env = context.env.as_ref().unwrap_or(&empty);
    let (secret, place) = match &context.secret_ref {
        None => (&empty, String::new()),
        Some((secret, namespace)) => {
            let key = Key::new(namespace.as_ref().unwrap_or(&context.key.namespace), secret);
            let found =
                find_secret(&key).map_err(|why| format!("{name}: spec.secretRef: Secret {key} {why}"))?;
            let problems = &found.connection.problems;
            if !problems.is_empty() {
                let problems = messages::list(problems.iter().map(ToString::to_string));
                return Err(format!("{name}: spec.secretRef: Secret {key}: {problems}"));
            }
            (&found.connection, format!(" or in Secret {key}"))
        }
    };
    let missing = |field: &str, key: &str| format!("{name}: no {field}: set spec.env.{field}{place} ({key})");
    let pick = |a: &Option<String>, b: &Option<String>| {
        [a, b].into_iter().flatten().find(|v| !v.is_empty()).cloned()
    };
    let mode = match pick(&secret.mode, &env.mode).as_deref() {
        Some("ce") => Mode::OpenSource,
        Some("pro") => Mode::Dashboard,
        Some(_) => {
            return Err(format!(
                "{name}: mode must be ce (open-source gateway) or pro (Tyk Dashboard)"
            ));
        }
        None => return Err(missing("mode", "TYK_MODE")),
    };
    let url = pick(&secret.url, &env.url).ok_or_else(|| missing("url", "TYK_URL"))?;
    let url = normalise(&url).map_err(|why| format!("{name}: url: {why}"))?;
    let auth = secret.auth.as_ref().or(env.auth.as_ref());
    let auth = auth.ok_or_else(|| missing("auth", "TYK_AUTH"))?;
    let org = pick(&secret.org, &env.org).unwrap_or_default();
    let insecure = secret.insecure_skip_verify.or(env.insecure_skip_verify) == Some(true);
    fn owners<'a>(a: &'a [String], b: &'a [String]) -> &'a [String] {
        if a.is_empty() { b } else { a }
    }
    let users = owners(&secret.user_owners, &env.user_owners);
    let groups = owners(&secret.user_group_owners, &env.user_group_owners);

    let mode_name = if mode == Mode::OpenSource { "ce" } else { "pro" };
    let fields = [
        mode_name,
        &url,
        &auth.0,
        &org,
        if insecure { "insecure" } else { "" },
    ];
    let lists = [users, groups].map(|list| [&[list.len().to_string()], list].concat());
    let fleet = read_fleet_settings(context, mode);
    let fleet_text = (fleet != FleetSettings::default()).then(|| format!("{fleet:?}"));
    let fingerprint = hash_fields(
        fields
            .into_iter()
            .chain(lists.iter().flatten().map(String::as_str))
            .chain(fleet_text.as_deref()),
        16,
    );
    Ok(Connection {
        url,
        org,
        mode,
        context: context.key.clone(),
        fingerprint: Fingerprint(fingerprint),
        fleet,
    })
}

fn read_fleet_settings(context: &OperatorContext, mode: Mode) -> FleetSettings {
    let service = context.gateway.control_service.as_ref();
    FleetSettings {
        has_marker: context.gateway.readiness_marker && mode == Mode::OpenSource,
        service: service
            .map(|(name, namespace)| Key::new(namespace.as_ref().unwrap_or(&context.key.namespace), name)),
    }
}

/// Resolves the connection of a context, whether or not a class names the context. `secret` is the Secret that its secretRef
/// names, if that exists. Only the fields of the connection count, so that a mistake in another field blocks no removal of an API.
///
/// # Errors
///
/// Returns the message that a GatewayClass with this context would report.
pub fn connection_of(context: OperatorContext, secret: Option<Secret>) -> Result<Connection, String> {
    let name = format!("OperatorContext {}", context.key);
    let problems = context.connection_problems.iter();
    let problems: Vec<String> = problems.map(ToString::to_string).collect();
    if !problems.is_empty() {
        return Err(format!("{name} is not valid: {}", messages::list(problems)));
    }
    resolve(&context, |key| {
        let named = secret.as_ref().filter(|secret| secret.key == *key);
        named.ok_or("does not exist")
    })
}

/// Normalises a base URL. The error never repeats the URL, which may hold a password.
fn normalise(url: &str) -> Result<String, &'static str> {
    let parsed =
        reqwest::Url::parse(url.trim()).map_err(|_| "is not a URL such as http://gateway.tyk.svc:8080")?;
    if !matches!(parsed.scheme(), "http" | "https") || parsed.host_str().is_none() {
        return Err("must start with http:// or https://");
    }
    if !parsed.username().is_empty() || parsed.password().is_some() {
        return Err("must not hold a user name or password; the credential is auth (TYK_AUTH)");
    }
    if parsed.query().is_some() || parsed.fragment().is_some() {
        return Err("must not have a query or a fragment");
    }
    Ok(parsed.as_str().trim_end_matches('/').to_owned())
}
