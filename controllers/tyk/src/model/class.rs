//! GatewayClass: its context and the version of Gateway API. Says nothing about Gateways.

use std::{collections::BTreeMap, sync::Arc};

use reconcile_kit::Condition;

use super::{
    connection,
    facts::{ClassAnswer, ClassFacts, Plane, Unusable},
    store::is_context_ref,
    text,
    view::View,
};
use crate::{
    objects::{GatewayClass, Key, Kind, OperatorContext, Problem, TYK_GROUP, class::ParametersRef},
    verdict::ClassVerdict,
};

/// Minors of Gateway API that are known; any patch of them is accepted.
const MINORS: std::ops::RangeInclusive<u32> = 2..=7;

/// The supported features of the conformance suite, sorted.
const FEATURES: [&str; 4] = [
    "Gateway",
    "HTTPRoute",
    "HTTPRouteNamedRouteRule",
    "ReferenceGrant",
];

/// The context that a reference names, or why it cannot be read. `namespace` is where it must be looked for.
pub(super) fn find_context<'a>(
    view: &View<'a>,
    field: &str,
    parameters: &ParametersRef,
    namespace: &str,
) -> Result<&'a OperatorContext, String> {
    if !is_context_ref(parameters) {
        return Err(format!(
            "{field}: must refer to group {TYK_GROUP}, kind OperatorContext"
        ));
    }
    let key = Key::new(namespace, &parameters.name);
    let context = view
        .context(&key)
        .ok_or_else(|| format!("{field}: OperatorContext {key} does not exist"))?;
    check_problems(field, &key, &context.problems)?;
    Ok(context)
}

fn check_problems(field: &str, context: &Key, problems: &[Problem]) -> Result<(), String> {
    if problems.is_empty() {
        return Ok(());
    }
    Err(format!(
        "{field}: OperatorContext {context} is not valid: {}",
        text::list(problems.iter().map(ToString::to_string))
    ))
}

/// Computes the verdict and facts of one of our classes.
pub(super) fn evaluate(
    view: &View<'_>,
    class: &GatewayClass,
    bundles: Option<&BTreeMap<String, Option<String>>>,
    in_use: bool,
) -> ClassAnswer {
    let find_secret = |key: &Key| view.secret(key).ok_or_else(|| view.absence(Kind::Secret, key));
    let (connection, plane) = match class_context(view, class) {
        Err(why) => (Err(Unusable::Unreadable(why)), None),
        Ok(context) => (
            connection::resolve(context, find_secret).map_err(Unusable::Environment),
            Plane::of(context),
        ),
    };
    let accepted = match &connection {
        Ok(_) => Condition::new(
            "Accepted",
            true,
            "Accepted",
            format!("managed by {}", view.settings.controller_name),
        ),
        Err(Unusable::Unreadable(why) | Unusable::Environment(why)) => {
            Condition::new("Accepted", false, "InvalidParameters", why.clone())
        }
    };
    let verdict = ClassVerdict {
        conditions: std::iter::once(accepted)
            .chain(bundles.map(supported_version))
            .collect(),
        supported_features: FEATURES.to_vec(),
        in_use,
    };
    let facts = ClassFacts {
        connection: connection.map(Arc::new),
        plane,
        namespaces: class.gateway_namespaces.clone(),
    };
    ClassAnswer { verdict, facts }
}

fn class_context<'a>(view: &View<'a>, class: &GatewayClass) -> Result<&'a OperatorContext, String> {
    let parameters = class.parameters.as_ref().ok_or(
        "spec.parametersRef: missing; it must refer to an OperatorContext with the connection to Tyk",
    )?;
    // Report a wrong kind before a missing namespace: adding a namespace does not help while the kind is wrong.
    let namespace = parameters.namespace.as_deref().unwrap_or_default();
    if namespace.is_empty() && is_context_ref(parameters) {
        return Err("spec.parametersRef.namespace: missing; an OperatorContext has a namespace".to_owned());
    }
    let context = find_context(view, "spec.parametersRef", parameters, namespace)?;
    // Only a class needs this check: the connection of a Gateway's own context is never used.
    check_problems("spec.parametersRef", &context.key, &context.connection_problems)?;
    Ok(context)
}

/// `1.6.3` → `6`, if the major is 1.
fn minor(version: &str) -> Option<u32> {
    let mut parts = version.trim_start_matches('v').splitn(3, '.');
    (parts.next()? == "1").then_some(())?;
    let minor = parts.next()?.parse().ok()?;
    // A third part must be there: `1.6` is no release.
    parts.next()?;
    Some(minor)
}

fn supported_version(bundles: &BTreeMap<String, Option<String>>) -> Condition {
    let known = format!("v1.{} to v1.{}", MINORS.start(), MINORS.end());
    let bad: Vec<String> = bundles
        .iter()
        .filter(|(_, version)| {
            !version
                .as_deref()
                .and_then(minor)
                .is_some_and(|minor| MINORS.contains(&minor))
        })
        .map(|(crd, version)| format!("{crd}: {}", version.as_deref().unwrap_or("no version")))
        .collect();
    if bundles.is_empty() {
        let message = format!("no CRD of Gateway API is installed; known are {known}");
        return Condition::new("SupportedVersion", false, "UnsupportedVersion", message);
    }
    if bad.is_empty() {
        let mut versions: Vec<_> = bundles.values().flatten().cloned().collect();
        versions.sort();
        versions.dedup();
        let message = format!("installed: {}", text::list(versions));
        Condition::new("SupportedVersion", true, "SupportedVersion", message)
    } else {
        let message = format!(
            "not known: {}; known are {known}; what is there is used as far as it goes",
            text::list(bad)
        );
        Condition::new("SupportedVersion", false, "UnsupportedVersion", message)
    }
}
