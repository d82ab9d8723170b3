//! The measured kinds of routes: their manifests, their requests, and the hand-written APIs that they are compared with.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value, json};

use super::places::{Layout, Place};
use super::tokens::{Issuer, POLICY};
use crate::base::error::{Error, Result};
use crate::base::sh;

/// The number of the backend of every rule without conditions.
const STABLE: usize = 0;
const CANARY: usize = 1;
const ORIGIN: &str = "https://page.test";
/// The variables of a managed Pod that sends metrics to [`RECEIVER`]. A test of the operator keeps the file up to date.
const METRICS: &str = include_str!("metrics.json");
const RECEIVER: &str = "http://receiver";

/// One line of the table: the request that each host gets.
#[derive(Clone, Copy)]
pub(super) struct Row {
    pub(super) name: &'static str,
    /// Replaces the prefix of the route.
    pub(super) prefix: Option<&'static str>,
    /// The path behind the prefix.
    pub(super) rest: &'static str,
    pub(super) header: (&'static str, &'static str),
    /// The number of the backend that must answer.
    pub(super) backend: usize,
}

const fn build_row(name: &'static str) -> Row {
    Row {
        name,
        prefix: None,
        rest: "/x",
        header: ("Accept", "*/*"),
        backend: STABLE,
    }
}

impl Row {
    pub(super) fn locate(&self, place: &Place) -> String {
        format!("{}{}", self.prefix.unwrap_or(&place.prefix), self.rest)
    }

    /// Returns the same request for the hand-written APIs, which have one path and one backend.
    pub(super) fn to_baseline(self) -> Self {
        Self {
            header: self.header,
            ..build_row(self.name)
        }
    }
}

/// The routes that every host has while one gateway runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Setup {
    Default,
    /// Without `host-case`, which makes a pattern of each hostname.
    LiteralHosts,
    Plain,
    EqualHosts,
    OneHost,
    OneLiteralHost,
    Header,
    Cors,
    Definition,
    Strip,
    Rewrite,
    /// A rewrite to another prefix behind a definition, where it needs a forwarder.
    DefinedRewrite,
    Neighbour,
    /// An AuthenticationFilter for JWTs, without extensions.
    DefaultTokens,
    Tokens,
    /// This and the next ones have plain routes on a managed Gateway, and differ from `Managed` in one setting.
    ConnectionAge,
    NoKeepAlive,
    Metrics,
    /// The baseline of those three; no row of its own.
    Managed,
}

fn build_object(api_version: &str, kind: &str, (namespace, name): (&str, &str), spec: Value) -> Value {
    json!({"apiVersion": api_version, "kind": kind, "metadata": {"namespace": namespace, "name": name}, "spec": spec})
}

fn build_route(namespace: &str, n: usize, host: &str, rules: Value) -> Value {
    let spec =
        json!({"parentRefs": [{"namespace": "infra", "name": "edge"}], "hostnames": [host], "rules": rules});
    build_object(
        "gateway.networking.k8s.io/v1",
        "HTTPRoute",
        (namespace, &format!("r{n}")),
        spec,
    )
}

/// Builds the class, the Gateway, and the Services `b0` and `b1` of both teams.
fn list_platform(context: Value, ports: [u16; 2]) -> Vec<Value> {
    let api = "gateway.networking.k8s.io/v1";
    let parameters =
        json!({"group": "tyk.tyk.io", "kind": "OperatorContext", "namespace": "infra", "name": "tyk"});
    let listener = json!({"name": "http", "port": 80, "protocol": "HTTP", "allowedRoutes": {"namespaces": {"from": "All"}}});
    let mut objects = vec![
        build_object(
            "tyk.tyk.io/v1alpha1",
            "OperatorContext",
            ("infra", "tyk"),
            context,
        ),
        json!({"apiVersion": api, "kind": "GatewayClass", "metadata": {"name": "tyk"},
               "spec": {"controllerName": "routewright.dev/tyk", "parametersRef": parameters}}),
        build_object(
            api,
            "Gateway",
            ("infra", "edge"),
            json!({"gatewayClassName": "tyk", "listeners": [listener]}),
        ),
        build_object(
            "v1",
            "Service",
            ("infra", "tyk"),
            json!({"clusterIP": "10.0.0.1", "ports": [{"port": 80}]}),
        ),
    ];
    for namespace in ["shop", "lab"] {
        for (number, port) in ports.into_iter().enumerate() {
            let spec = json!({"clusterIP": "10.0.0.2", "ports": [{"port": port}]});
            objects.push(build_object(
                "v1",
                "Service",
                (namespace, &format!("b{number}")),
                spec,
            ));
        }
    }
    objects
}

/// Builds a definition that adds one request header, so that its row shows the cost of attaching and not of a middleware.
fn build_definition(n: usize) -> [Value; 2] {
    let name = format!("r{n}");
    let headers = json!({"enabled": true, "add": [{"name": "X-Team", "value": "shop"}]});
    let document = json!({"openapi": "3.0.3", "info": {"title": name, "version": "1"}, "paths": {},
                          "x-tyk-api-gateway": {"middleware": {"global": {"transformRequestHeaders": headers}}}});
    let spec = json!({"tykOAS": {"configmapRef": {"name": name, "keyName": "oas.json"}},
                      "targetRefs": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": name}]});
    [
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": "shop", "name": name},
               "data": {"oas.json": document.to_string()}}),
        build_object(
            "tyk.tyk.io/v1alpha1",
            "TykOasApiDefinition",
            ("shop", &name),
            spec,
        ),
    ]
}

impl Setup {
    pub(super) const ALL: [Self; 18] = [
        Self::Default,
        Self::LiteralHosts,
        Self::Plain,
        Self::EqualHosts,
        Self::OneHost,
        Self::OneLiteralHost,
        Self::Header,
        Self::Cors,
        Self::Definition,
        Self::Strip,
        Self::Rewrite,
        Self::DefinedRewrite,
        Self::Neighbour,
        Self::DefaultTokens,
        Self::Tokens,
        Self::ConnectionAge,
        Self::NoKeepAlive,
        Self::Metrics,
    ];

    pub(super) fn layout(self) -> Layout {
        match self {
            Self::EqualHosts => Layout::EqualHosts,
            Self::OneHost | Self::OneLiteralHost => Layout::OneHost,
            _ => Layout::MixedHosts,
        }
    }

    /// Whether the baseline has the same routes without the setting, in place of hand-written APIs.
    pub(super) fn measures_setting(self) -> bool {
        matches!(self, Self::ConnectionAge | Self::NoKeepAlive | Self::Metrics)
    }

    /// Lists the variables of the measured gateway. The backend on `port` takes the metrics.
    pub(super) fn list_variables(self, port: u16) -> Result<BTreeMap<String, String>> {
        let set = |name: &str, value: &str| Ok([(name.to_owned(), value.to_owned())].into());
        match self {
            Self::ConnectionAge => set("TYK_GW_MAXCONNTIME", "5"),
            Self::NoKeepAlive => set("TYK_GW_PROXYCLOSECONNECTIONS", "true"),
            Self::Metrics => {
                serde_json::from_str(&METRICS.replace(RECEIVER, &format!("http://127.0.0.1:{port}")))
                    .map_err(|e| Error::other(format!("metrics.json: {e}")))
            }
            _ => Ok(BTreeMap::new()),
        }
    }

    /// Returns the spec of the class's OperatorContext.
    fn describe_context(self) -> Value {
        match self {
            Self::Metrics => json!({"managed": {"telemetry": {"endpoint": RECEIVER}}}),
            Self::ConnectionAge | Self::NoKeepAlive | Self::Managed => json!({"managed": {}}),
            _ => json!({"env": {"mode": "ce", "url": "http://tyk.infra:8080", "auth": "unused"},
                        "dataPlane": {"serviceRef": {"name": "tyk"}}, "gateway": {"rawHeaderNames": true}}),
        }
    }

    pub(super) fn takes_tokens(self) -> bool {
        matches!(self, Self::DefaultTokens | Self::Tokens)
    }

    pub(super) fn rows(self) -> &'static [Row] {
        match self {
            Self::Default => const { &[build_row("plain, no extensions")] },
            Self::LiteralHosts => const { &[build_row("plain, only precedence")] },
            Self::Plain => const { &[build_row("plain")] },
            Self::EqualHosts => const { &[build_row("plain, hostnames of one length")] },
            Self::OneHost => const { &[build_row("plain, paths of one host")] },
            Self::OneLiteralHost => const { &[build_row("plain, paths of one host, only precedence")] },
            Self::Header => {
                const {
                    &[
                        build_row("own header condition, default rule"),
                        Row {
                            header: ("X-Canary", "1"),
                            backend: CANARY,
                            ..build_row("own header condition, header rule")
                        },
                    ]
                }
            }
            Self::Cors => {
                const {
                    &[Row {
                        header: ("Origin", ORIGIN),
                        ..build_row("CORS filter")
                    }]
                }
            }
            Self::Definition => const { &[build_row("attached definition")] },
            Self::DefaultTokens => const { &[build_row("JWT filter, no extensions")] },
            Self::Tokens => const { &[build_row("JWT filter")] },
            Self::ConnectionAge => const { &[build_row("setting: connection age")] },
            Self::NoKeepAlive => const { &[build_row("setting: a connection for each request")] },
            Self::Metrics => const { &[build_row("setting: metrics")] },
            Self::Managed => &[],
            Self::Strip => const { &[build_row("prefix stripped")] },
            Self::Rewrite => {
                const {
                    &[
                        build_row("prefix replaced"),
                        Row {
                            rest: "",
                            ..build_row("prefix replaced, request for the prefix alone")
                        },
                    ]
                }
            }
            Self::DefinedRewrite => const { &[build_row("prefix replaced, attached definition")] },
            Self::Neighbour => {
                const {
                    &[
                        build_row("path shared with a neighbour's header match"),
                        Row {
                            prefix: Some("/other"),
                            ..build_row("another path of that host")
                        },
                    ]
                }
            }
        }
    }

    fn list_objects(
        self,
        n: usize,
        place: &Place,
        [stable, canary]: [u16; 2],
        issuer: &Issuer,
    ) -> Vec<Value> {
        let to_stable = json!([{"name": "b0", "port": stable}]);
        let app = json!({"path": {"value": place.prefix}});
        let plain = json!({"matches": [app], "backendRefs": to_stable});
        let by_header = json!({"matches": [{"path": {"value": place.prefix}, "headers": [{"name": "X-Canary", "value": "1"}]}],
                               "backendRefs": [{"name": "b1", "port": canary}]});
        let own = |rules| build_route("shop", n, &place.host, rules);
        match self {
            Self::Default
            | Self::LiteralHosts
            | Self::Plain
            | Self::EqualHosts
            | Self::OneHost
            | Self::OneLiteralHost
            | Self::ConnectionAge
            | Self::NoKeepAlive
            | Self::Metrics
            | Self::Managed => vec![own(json!([plain]))],
            Self::Header => vec![own(json!([by_header, plain]))],
            Self::Cors => {
                let filter = json!({"type": "CORS", "cors": {"allowOrigins": [ORIGIN], "allowMethods": ["GET", "PUT"]}});
                vec![own(
                    json!([{"matches": [app], "filters": [filter], "backendRefs": to_stable}]),
                )]
            }
            Self::Strip | Self::Rewrite | Self::DefinedRewrite => {
                let prefix = if self == Self::Strip { "/" } else { "/v2" };
                let filter = json!({"type": "URLRewrite", "urlRewrite": {"path": {"type": "ReplacePrefixMatch", "replacePrefixMatch": prefix}}});
                let route = own(json!([{"matches": [app], "filters": [filter], "backendRefs": to_stable}]));
                let definition = (self == Self::DefinedRewrite).then(|| build_definition(n));
                definition.into_iter().flatten().chain([route]).collect()
            }
            Self::DefaultTokens | Self::Tokens => {
                let (kind, name) = ("AuthenticationFilter", format!("r{n}"));
                let filter = json!({"type": "ExtensionRef", "extensionRef": {"group": "routewright.dev", "kind": kind, "name": name}});
                vec![
                    build_object(
                        "routewright.dev/v1alpha1",
                        kind,
                        ("shop", &name),
                        issuer.describe_filter(),
                    ),
                    own(json!([{"matches": [app], "filters": [filter], "backendRefs": to_stable}])),
                ]
            }
            Self::Definition => build_definition(n)
                .into_iter()
                .chain([own(json!([plain]))])
                .collect(),
            Self::Neighbour => {
                let both =
                    json!([{"matches": [app, {"path": {"value": "/other"}}], "backendRefs": to_stable}]);
                vec![own(both), build_route("lab", n, &place.host, json!([by_header]))]
            }
        }
    }

    /// Returns the documents that the operator would write, with loopback in place of the Services' names.
    pub(super) fn translate(
        self,
        operator: &Path,
        places: &[Place],
        ports: [u16; 2],
        issuer: &Issuer,
    ) -> Result<Vec<Value>> {
        let mut objects = list_platform(self.describe_context(), ports);
        for (n, place) in places.iter().enumerate() {
            objects.extend(self.list_objects(n, place, ports, issuer));
        }
        let mut command = sh::command(operator, ["translate", "-o", "json", "-f", "-"]);
        let extensions = match self {
            Self::Default | Self::DefaultTokens => None,
            Self::LiteralHosts | Self::OneLiteralHost => Some("--extensions=precedence"),
            _ => Some("--extensions=all"),
        };
        command.args(extensions).env_clear();
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
        let mut printed = sh::run_with_input(command, &list.to_string())?;
        for service in ["b0.shop", "b1.shop", "b1.lab"] {
            printed = printed.replace(&format!("{service}.svc.cluster.local"), "127.0.0.1");
        }
        let printed: Value = printed
            .parse()
            .map_err(|e| Error::other(format!("translate printed no JSON: {e}")))?;
        let list = |name: &str| printed.get(name).and_then(Value::as_array).into_iter().flatten();
        let apis = list("apis").filter_map(|api| api.get("document").cloned().map(move_to_main_port));
        Ok(apis
            .chain(list("policies").map(|policy| json!({POLICY: policy})))
            .collect())
    }
}

/// The listener of a managed Gateway has a fixed port, and two gateways run at once.
fn move_to_main_port(mut document: Value) -> Value {
    if let Some(Value::Object(server)) = document.pointer_mut("/x-tyk-api-gateway/server") {
        server.remove("port");
        server.remove("protocol");
    }
    document
}

/// Builds one API for each place, with no middleware but the checks of an `issuer`'s tokens.
pub(super) fn write_by_hand(places: &[Place], [stable, _]: [u16; 2], issuer: Option<&Issuer>) -> Vec<Value> {
    let build = |(n, place): (usize, &Place)| {
        let id = format!("by-hand-{n}");
        let api = json!({
            "openapi": "3.0.3", "info": {"title": id, "version": "1"}, "paths": {},
            "x-tyk-api-gateway": {
                "info": {"id": id, "name": id, "state": {"active": true}},
                "server": {"listenPath": {"value": place.prefix}, "customDomain": {"enabled": true, "name": place.host}},
                "upstream": {"url": format!("http://127.0.0.1:{stable}"), "preserveHostHeader": {"enabled": true}},
            },
        });
        match issuer {
            Some(issuer) => issuer.protect(&id, api).to_vec(),
            None => vec![api],
        }
    };
    places.iter().enumerate().flat_map(build).collect()
}
