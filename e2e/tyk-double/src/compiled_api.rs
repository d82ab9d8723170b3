//! A document, read once into the settings by which it handles requests. No request is changed here.

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use regex::Regex;
use serde_json::Value;

use crate::{
    addresses::AddressLists,
    cors::Cors,
    credential::Places,
    document::{Definition, flag, list, text},
    headers::Changes,
    openapi_router::OpenApiRouter,
    operations::{Operation, changes, status, timeout},
    pattern::cached,
    scopes::ScopeCheck,
    switches::Switches,
    url::Url,
    versions::Versions,
};

/// How an API asks for a token.
#[derive(Debug)]
pub(crate) struct Token {
    pub(crate) places: Places,
    /// The backend does not get the token.
    pub(crate) is_stripped: bool,
    /// Tyk's settings of a scheme for JSON Web Tokens. Without them the token is a key of the gateway.
    pub(crate) jwt: Option<Value>,
}

/// Turns an error of the gateway into another answer.
#[derive(Clone, Debug)]
pub(crate) struct Override {
    /// A status code, or a class such as `5xx`.
    pub(crate) of: String,
    /// The class of error that the rule takes whatever the message; empty for none.
    pub(crate) flag: String,
    pub(crate) message: Arc<Regex>,
    pub(crate) status: u16,
    pub(crate) body: String,
    pub(crate) headers: Vec<(String, String)>,
}

/// A document, ready to be executed.
#[derive(Debug)]
pub(crate) struct Program {
    pub(crate) id: String,
    pub(crate) operations: Vec<Operation>,
    /// Some operation is allowed, hence no other is.
    pub(crate) listed: bool,
    pub(crate) request: Option<Changes>,
    pub(crate) response: Option<Changes>,
    pub(crate) overrides: Vec<Override>,
    pub(crate) token: Option<Token>,
    pub(crate) scope_check: Option<ScopeCheck>,
    pub(crate) addresses: Option<AddressLists>,
    pub(crate) cors: Option<Cors>,
    /// `cors.optionsPassthrough`, which counts even while CORS is off.
    pub(crate) passes_options: bool,
    /// The global header changes name `X-Forwarded-For` for removal, even if they are off.
    pub(crate) hides_client: bool,
    /// A script should run after the other middleware.
    pub(crate) has_script: bool,
    router: OnceLock<OpenApiRouter>,
    pub(crate) strip: bool,
    pub(crate) keep_host: bool,
    /// A request for the root gets the backend's path as it is written.
    pub(crate) keep_slash: bool,
    pub(crate) context_variables: bool,
    /// Some operation rewrites URLs.
    pub(crate) rewrites: bool,
    pub(crate) versions: Option<Versions>,
    /// Id of the API that `upstream.url` names with `tyk://`.
    pub(crate) inner: Option<String>,
    /// Host and port of the forward proxy.
    pub(crate) proxy: Option<String>,
    pub(crate) timeout: Option<Duration>,
    http2: OnceLock<bool>,
    /// URLs, each as often as it weighs.
    targets: Vec<Url>,
    turn: AtomicUsize,
}

impl Program {
    pub(crate) fn of(document: &Value, definition: &Definition, switches: Switches) -> Self {
        let extension = &definition.extension;
        let operations = Operation::list(document, extension, switches);
        let global = extension.pointer("/middleware/global").unwrap_or(&Value::Null);
        let mut removed = list(global, "/transformRequestHeaders/remove").filter_map(Value::as_str);
        let upstream = Url::parse(text(extension, "/upstream/url"));
        // Tyk uses the URL whatever `proxy.enabled` says.
        let proxy = Url::parse(text(extension, "/upstream/proxy/url"));
        let authenticated = flag(extension, "/server/authentication/enabled");
        Self {
            id: definition.id.clone(),
            listed: operations.iter().any(|operation| operation.allow),
            rewrites: operations.iter().any(|operation| operation.rewrite.is_some()),
            operations,
            request: changes(extension.pointer("/middleware/global/transformRequestHeaders")),
            response: changes(extension.pointer("/middleware/global/transformResponseHeaders")),
            overrides: overrides(extension),
            token: authenticated.then(|| token(document, extension)),
            scope_check: ScopeCheck::of(extension),
            addresses: AddressLists::of(extension),
            cors: Cors::of(extension),
            passes_options: flag(global, "/cors/optionsPassthrough"),
            hides_client: removed.any(|name| name.eq_ignore_ascii_case("x-forwarded-for")),
            has_script: text(global, "/pluginConfig/driver") == "otto"
                && list(global, "/postPlugins").any(|plugin| flag(plugin, "/enabled")),
            router: OnceLock::new(),
            strip: flag(extension, "/server/listenPath/strip"),
            keep_slash: flag(extension, "/upstream/preserveTrailingSlash/enabled"),
            keep_host: flag(extension, "/upstream/preserveHostHeader/enabled"),
            context_variables: flag(extension, "/middleware/global/contextVariables/enabled"),
            versions: Versions::of(extension),
            inner: upstream
                .as_ref()
                .filter(|url| url.scheme == "tyk")
                .map(|url| url.authority.clone()),
            proxy: proxy
                .map(|url| url.authority)
                .filter(|authority| !authority.is_empty()),
            timeout: timeout(extension.pointer("/upstream/enforceTimeout")),
            http2: OnceLock::new(),
            targets: balanced_targets(extension).unwrap_or_else(|| upstream.into_iter().collect()),
            turn: AtomicUsize::new(0),
        }
    }

    /// Returns the OpenAPI router, which is compiled when the first request needs it.
    pub(crate) fn router(&self, document: &Value, listen_path: &str) -> &OpenApiRouter {
        self.router
            .get_or_init(|| OpenApiRouter::of(document, listen_path))
    }

    /// The next backend.
    pub(crate) fn target(&self) -> Option<&Url> {
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        self.targets.get(turn.checked_rem(self.targets.len())?)
    }

    /// Whether requests go out by HTTP/2. The scheme of the first request decides for all later ones.
    pub(crate) fn uses_http2(&self, scheme: &str) -> bool {
        *self.http2.get_or_init(|| scheme == "h2c")
    }
}

/// Returns the targets in their running order, if load balancing is on. Tyk turns `h2c://` into `http://` here,
/// but not `H2C://`.
fn balanced_targets(extension: &Value) -> Option<Vec<Url>> {
    let balancing = extension
        .pointer("/upstream/loadBalancing")
        .filter(|value| flag(value, "/enabled"))?;
    let repeat = |target: &Value| {
        let url = Url::parse(&text(target, "/url").replacen("h2c://", "http://", 1))?;
        let weight = target.get("weight")?.as_u64()?.min(10_000);
        Some(std::iter::repeat_n(url, usize::try_from(weight).ok()?))
    };
    Some(list(balancing, "/targets").filter_map(repeat).flatten().collect())
}

fn overrides(extension: &Value) -> Vec<Override> {
    let Some(value) = extension
        .get("errorOverrides")
        .filter(|value| flag(value, "/enabled"))
    else {
        return Vec::new();
    };
    let by_status = value.get("value").and_then(Value::as_object);
    by_status
        .into_iter()
        .flatten()
        .filter_map(|(of, list)| Some((of, list.as_array()?)))
        .flat_map(|(of, list)| list.iter().map(move |one| (of, one)))
        .filter_map(|(of, one)| {
            let headers = one.pointer("/response/headers").and_then(Value::as_object);
            Some(Override {
                of: of.clone(),
                flag: text(one, "/match/flag").to_owned(),
                message: cached(text(one, "/match/messagePattern"))?,
                status: status(one.pointer("/response/statusCode"), of.parse().unwrap_or(500)),
                body: text(one, "/response/body").to_owned(),
                headers: headers
                    .into_iter()
                    .flatten()
                    .map(|(name, value)| (name.clone(), value.as_str().unwrap_or_default().to_owned()))
                    .collect(),
            })
        })
        .collect()
}

/// Reads the first scheme that is on and does more than check scopes.
fn token(document: &Value, extension: &Value) -> Token {
    let schemes = extension
        .pointer("/server/authentication/securitySchemes")
        .and_then(Value::as_object);
    let mut schemes = schemes.into_iter().flatten();
    let on = schemes.find(|(_, scheme)| flag(scheme, "/enabled") && scheme.get("scopeCheck").is_none());
    let declared = on.and_then(|(name, _)| document.pointer("/components/securitySchemes")?.get(name));
    let declared = declared.unwrap_or(&Value::Null);
    let is_jwt = text(declared, "/bearerFormat") == "JWT";
    let usable = on.filter(|_| is_jwt || text(declared, "/type") == "apiKey");
    Token {
        places: usable.map_or_else(Places::usual, |(_, scheme)| Places::of(declared, scheme)),
        is_stripped: flag(extension, "/server/authentication/stripAuthorizationData"),
        jwt: on.filter(|_| is_jwt).map(|(_, scheme)| scheme.clone()),
    }
}
