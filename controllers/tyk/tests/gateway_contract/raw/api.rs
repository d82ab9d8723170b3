//! A builder for hand-written documents, and loading them. No assertion about a gateway's behaviour.

use serde_json::{Value, json};

use crate::{
    Case,
    gateway::Gateway,
    wire::{Answer, Echo},
};

/// Captures path and query in one group, also from an absolute request line.
pub(super) const WHOLE_URL: &str = "^(?:[a-z]+://[^/?#]*)?(.*)$";
pub(super) const METHODS: [&str; 8] = [
    "get", "put", "post", "delete", "options", "head", "patch", "trace",
];
/// A key that matches every path, and that Tyk takes for a template.
pub(super) const ANY_PATH: &str = "/{rw}|";
const NOWHERE: &str = "http://unresolved.backend.invalid";

/// A Tyk OAS document.
#[derive(Clone)]
pub(super) struct Api(pub(super) Value);

pub(super) fn on() -> Value {
    json!({"enabled": true})
}

pub(super) fn url(backend: &Echo) -> String {
    format!("http://{}", backend.authority)
}

/// A header transform that sets these names.
pub(super) fn setting(headers: &[(&str, &str)]) -> Value {
    let add = headers
        .iter()
        .map(|(name, value)| json!({"name": name, "value": value}));
    json!({"enabled": true, "add": add.collect::<Value>()})
}

/// A rule on a context variable.
pub(super) fn context(name: &str, pattern: &str) -> Value {
    json!({"in": "requestContext", "name": name, "pattern": pattern})
}

pub(super) fn trigger(to: &str, rules: &[Value]) -> Value {
    json!({"condition": "all", "rewriteTo": to, "rules": rules})
}

pub(super) fn rewrite(default: &str, triggers: &[Value]) -> Value {
    json!({"enabled": true, "pattern": WHOLE_URL, "rewriteTo": default, "triggers": triggers})
}

fn merge(into: &mut Value, more: Value) {
    match more {
        Value::Object(fields) if into.is_object() => {
            for (name, value) in fields {
                merge(&mut into[name], value);
            }
        }
        other => *into = other,
    }
}

impl Api {
    /// A public API without host and operations, with strip off.
    pub(super) fn new(id: &str, listen_path: &str, upstream: &str) -> Self {
        Self(json!({
            "openapi": "3.0.3", "info": {"title": id, "version": "1.0.0"}, "paths": {},
            "x-tyk-api-gateway": {
                "info": {"id": id, "orgId": "org1", "name": id, "state": {"active": true}},
                "server": {"listenPath": {"value": listen_path, "strip": false}},
                "upstream": {"url": upstream, "preserveHostHeader": on()},
            },
        }))
    }

    /// A public API for every path of the host `<id>.test`.
    pub(super) fn site(id: &str, upstream: &str) -> Self {
        Self::new(id, "/{p:/|$|[^/]}", upstream).host(&format!("{id}.test"))
    }

    /// An internal API at `/`.
    pub(super) fn internal(id: &str, upstream: &str) -> Self {
        let api = Self::new(id, "/", upstream).host(&format!("{id}.invalid"));
        api.with(json!({"info": {"state": {"internal": true}}}))
    }

    /// An internal API that passes `/<name>/…` to the API of that version and answers other requests with 404.
    pub(super) fn dispatcher(id: &str, versions: &[(&str, &str)]) -> Self {
        let versions = versions.iter().map(|(name, id)| json!({"name": name, "id": id}));
        Self::internal(id, NOWHERE).not_found().with(json!({"info": {"versioning": {
            "enabled": true, "name": "rw-base", "default": "self", "location": "url", "urlVersioningPattern": "^rw-",
            "stripVersioningData": true, "fallbackToDefault": true, "versions": versions.collect::<Value>(),
        }}}))
    }

    /// A public API for the host `<id>.test` that rewrites for the dispatcher `<id>-d`.
    pub(super) fn selector(id: &str, default: &str, triggers: &[Value]) -> Self {
        let api = Self::site(id, &format!("tyk://{id}-d"))
            .variables()
            .forbidden_as_404();
        api.operations(
            &METHODS,
            json!({"allow": on(), "urlRewrite": rewrite(default, triggers)}),
        )
    }

    /// Merges fields into the extension.
    pub(super) fn with(mut self, fields: Value) -> Self {
        merge(&mut self.0["x-tyk-api-gateway"], fields);
        self
    }

    pub(super) fn host(self, name: &str) -> Self {
        self.with(json!({"server": {"customDomain": {"enabled": true, "name": name}}}))
    }

    pub(super) fn port(self, port: u16, protocol: &str) -> Self {
        self.with(json!({"server": {"port": port, "protocol": protocol}}))
    }

    pub(super) fn listen(self, path: &str, strip: bool) -> Self {
        self.with(json!({"server": {"listenPath": {"value": path, "strip": strip}}}))
    }

    pub(super) fn global(self, middleware: Value) -> Self {
        self.with(json!({"middleware": {"global": middleware}}))
    }

    /// Asks for a key of the gateway in `Authorization`.
    pub(super) fn keyed(mut self) -> Self {
        self.0["components"] =
            json!({"securitySchemes": {"key": {"type": "apiKey", "in": "header", "name": "Authorization"}}});
        self.0["security"] = json!([{"key": []}]);
        self.with(json!({"server": {"authentication": {"enabled": true, "securitySchemes": {"key": on()}}}}))
    }

    pub(super) fn balanced(self, urls: &[&str]) -> Self {
        let targets = urls.iter().map(|url| json!({"url": url, "weight": 1}));
        self.with(
            json!({"upstream": {"loadBalancing": {"enabled": true, "targets": targets.collect::<Value>()}}}),
        )
    }

    pub(super) fn variables(self) -> Self {
        self.global(json!({"contextVariables": on()}))
    }

    /// Makes the backend get the API's id in the header `X-Api`.
    pub(super) fn marked(self) -> Self {
        let mark = setting(&[("X-Api", self.0["info"]["title"].as_str().unwrap())]);
        self.global(json!({"transformRequestHeaders": mark}))
    }

    /// Adds operations for every path.
    pub(super) fn operations(self, methods: &[&str], middleware: Value) -> Self {
        let add = |api: Self, method: &&str| api.operation("/(?s).*", method, method, middleware.clone());
        methods.iter().fold(self, add)
    }

    /// Adds operations under [`ANY_PATH`].
    pub(super) fn any_path(self, methods: &[&str], middleware: Value) -> Self {
        let add = |api: Self, method: &&str| api.operation(ANY_PATH, method, method, middleware.clone());
        methods.iter().fold(self, add)
    }

    /// Adds an operation, and declares the parameters of its key.
    pub(super) fn operation(mut self, key: &str, method: &str, id: &str, middleware: Value) -> Self {
        self.0["paths"][key][method] =
            json!({"operationId": id, "responses": {"default": {"description": ""}}});
        let names = key.split('{').skip(1).filter_map(|rest| rest.split_once('}'));
        let declare =
            |(name, _)| json!({"name": name, "in": "path", "required": true, "schema": {"type": "string"}});
        if key.contains('{') {
            self.0["paths"][key]["parameters"] = names.map(declare).collect();
        }
        self.with(json!({"middleware": {"operations": {id: middleware}}}))
    }

    pub(super) fn forbidden_as_404(self) -> Self {
        self.with(json!({"errorOverrides": {"enabled": true, "value": {"403": [{
            "match": {"messagePattern": "^Requested endpoint is forbidden$"},
            "response": {"statusCode": 404, "body": "Not Found", "headers": {"Content-Type": "text/plain; charset=utf-8"}},
        }]}}}))
    }

    /// Answers every request with 404.
    pub(super) fn not_found(self) -> Self {
        self.operation("/never", "get", "never", json!({"allow": on()}))
            .forbidden_as_404()
    }

    pub(super) fn post(&self, gateway: &Gateway) -> Answer {
        gateway.control("POST", "/tyk/apis/oas", self.0.to_string().as_bytes())
    }
}

/// Writes documents and reloads.
pub(super) fn load(gateway: &Gateway, apis: &[Api]) {
    for api in apis {
        let answer = api.post(gateway);
        assert_eq!(answer.status, 200, "{}\n{}", answer.body, api.0);
    }
    gateway.reload();
}

/// A story that loads its documents and then asks.
pub(super) fn story(apis: impl Into<Vec<Api>>, check: impl Fn(&Gateway) + 'static) -> Case {
    let apis = apis.into();
    Case::new([], move |gateway| {
        load(gateway, &apis);
        check(gateway);
    })
}

pub(super) fn get(gateway: &Gateway, host: &str, target: &str) -> Answer {
    gateway.ask_with("GET", target, &[("Host", host)])
}

/// Returns the id of the marked API that served a request, or the status.
pub(super) fn served_by(answer: &Answer) -> String {
    match answer.status {
        200 => answer.echo()["headers"]["x-api"].as_str().unwrap().to_owned(),
        status => status.to_string(),
    }
}

/// Returns the status and the message of an error of the gateway. An apostrophe keeps the backslash that Tyk writes.
pub(super) fn error(answer: &Answer) -> String {
    let body: Value = serde_json::from_str(&answer.body.replace("\\'", "\\\\'")).unwrap_or_default();
    format!(
        "{} {}",
        answer.status,
        body["error"].as_str().unwrap_or(&answer.body)
    )
}
