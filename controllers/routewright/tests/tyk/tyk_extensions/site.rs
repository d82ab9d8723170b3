//! A model with a platform team's objects, and a gateway that holds the model's documents. Asserts nothing about routes.

use std::{collections::BTreeMap, net::SocketAddr};

use routewright_tyk::{
    Settings,
    model::{LIMITED, Model},
    objects::{Event, Key, KeyKind, Kind, Object},
    translate::{identity, translate},
    verdict::RouteVerdict,
};
use serde_json::{Value, json};

use super::wire::{self, Answer, Echo};
use crate::{
    gateway::{Gateway, Given, Switches},
    tyk_gateway::{self, allowed_port},
};

/// The Services of the namespaces `red` and `blue`.
pub(crate) const BACKENDS: [&str; 3] = ["a", "b", "c"];

pub(crate) fn yaml(text: &str) -> Value {
    serde_saphyr::from_str(text).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

/// Builds an object named `namespace/name`. Objects with a smaller `age` are older.
pub(crate) fn object(api_version: &str, kind: &str, key: &str, age: usize, spec: Value) -> Value {
    let (namespace, name) = key.split_once('/').map_or((None, key), |(a, b)| (Some(a), b));
    let created = format!("2026-01-01T00:{:02}:{:02}Z", age / 60, age % 60);
    let mut object = json!({
        "apiVersion": api_version, "kind": kind,
        "metadata": {"namespace": namespace, "name": name, "creationTimestamp": created},
    });
    if !spec.is_null() {
        object["spec"] = spec;
    }
    object
}

/// Builds a route. Its parent is the Gateway `infra/edge` unless the spec names one.
pub(crate) fn route(key: &str, age: usize, mut spec: Value) -> Value {
    if spec["parentRefs"].is_null() {
        spec["parentRefs"] = json!([{"namespace": "infra", "name": "edge"}]);
    }
    object("gateway.networking.k8s.io/v1", "HTTPRoute", key, age, spec)
}

/// Builds the Gateway `infra/edge`, whose listeners admit every namespace.
pub(crate) fn edge(mut listeners: Value) -> Value {
    for listener in listeners.as_array_mut().unwrap() {
        listener["allowedRoutes"] = json!({"namespaces": {"from": "All"}});
    }
    let spec = json!({"gatewayClassName": "tyk", "listeners": listeners});
    object("gateway.networking.k8s.io/v1", "Gateway", "infra/edge", 0, spec)
}

/// Builds the class's context; `more` holds further fields of its spec.
pub(crate) fn context(mut more: Value) -> Value {
    more["env"] = json!({"mode": "ce", "url": "http://tyk.infra:8080", "auth": "x"});
    more["dataPlane"] = json!({"serviceRef": {"name": "tyk"}});
    object("tyk.tyk.io/v1alpha1", "OperatorContext", "infra/tyk", 0, more)
}

/// Builds a headless Service with one endpoint at `authority`.
pub(crate) fn service(key: &str, authority: &str) -> [Value; 2] {
    let address: SocketAddr = authority.parse().unwrap();
    let spec = json!({"clusterIP": "None", "ports": [{"port": 80}]});
    let mut slice = object("discovery.k8s.io/v1", "EndpointSlice", key, 0, Value::Null);
    slice["metadata"]["labels"] = json!({"kubernetes.io/service-name": slice["metadata"]["name"]});
    slice["addressType"] = json!("IPv4");
    slice["ports"] = json!([{"port": address.port()}]);
    slice["endpoints"] = json!([{"addresses": [address.ip().to_string()]}]);
    [object("v1", "Service", key, 0, spec), slice]
}

/// A model without a gateway.
pub(crate) struct Cluster {
    pub(crate) settings: Settings,
    pub(crate) model: Model,
    objects: BTreeMap<(Kind, Key), Object>,
}

impl Cluster {
    /// Creates a class, and a Gateway with one HTTP listener for any host.
    pub(crate) fn new(extensions: &str) -> Self {
        let settings = Settings {
            extensions: extensions.parse().unwrap(),
            has_policies: true,
            ..Settings::default()
        };
        let (model, objects) = (Model::new(settings.clone()), BTreeMap::new());
        let mut cluster = Self {
            settings,
            model,
            objects,
        };
        let parameters = yaml("{group: tyk.tyk.io, kind: OperatorContext, namespace: infra, name: tyk}");
        let class = json!({"controllerName": "routewright.dev/tyk", "parametersRef": parameters});
        cluster.set([
            context(json!({})),
            object("gateway.networking.k8s.io/v1", "GatewayClass", "tyk", 0, class),
            object(
                "v1",
                "Service",
                "infra/tyk",
                0,
                yaml("{clusterIP: 10.0.0.1, ports: [{port: 80}, {port: 81}, {port: 443}]}"),
            ),
            edge(yaml("[{name: http, port: 80, protocol: HTTP}]")),
        ]);
        cluster
    }

    pub(crate) fn set(&mut self, objects: impl IntoIterator<Item = Value>) {
        for object in objects {
            let object = Object::decode(&object).unwrap().unwrap();
            let (kind, key) = object.id();
            self.objects.insert((kind, key.clone()), object.clone());
            self.model.apply(Event::Seen(Box::new(object)));
        }
    }

    pub(crate) fn delete(&mut self, kind: Kind, key: &str) {
        let (namespace, name) = key.split_once('/').unwrap();
        self.objects.remove(&(kind, kind.name_object(namespace, name)));
        self.model
            .apply(Event::Gone(kind, kind.name_object(namespace, name)));
    }

    pub(crate) fn verdict(&self, route: &str) -> &RouteVerdict {
        self.model.route(&parse_key(route)).unwrap()
    }

    pub(crate) fn list_ids(&self, route: &str) -> Vec<String> {
        self.verdict(route).apis.iter().map(identity).collect()
    }

    /// Returns `type=reason: message` for each condition of a route's first parent but its limits, one per line.
    pub(crate) fn conditions(&self, route: &str) -> String {
        let conditions = self.verdict(route).parents[0].conditions.iter();
        let conditions = conditions.filter(|one| one.type_ != LIMITED);
        let lines = conditions.map(|one| format!("{}={}: {}", one.type_, one.reason, one.message));
        lines.collect::<Vec<_>>().join("\n")
    }

    /// Lists the names of the limits that a route's first parent declares.
    pub(crate) fn limits(&self, route: &str) -> Vec<&str> {
        let conditions = self.verdict(route).parents[0].conditions.iter();
        let messages = conditions.filter(|one| one.type_ == LIMITED);
        let sentences = messages.flat_map(|one| one.message.split("; "));
        sentences
            .map(|sentence| sentence.split_once(':').unwrap().0)
            .collect()
    }

    /// Lists the conditions of all routes that are not served in full.
    pub(crate) fn list_troubles(&self) -> Vec<String> {
        let conditions = self.model.routes().map(|(key, _)| {
            self.conditions(&format!(
                "{}{key}",
                if key.kind == KeyKind::GrpcRoute {
                    "grpc:"
                } else {
                    ""
                }
            ))
        });
        let is_good = |line: &str| {
            let good = [
                "Accepted=Accepted",
                "ResolvedRefs=ResolvedRefs",
                "routewright.dev/Authentication=Enforced",
            ];
            good.iter().any(|start| line.starts_with(start))
        };
        conditions.filter(|text| !text.lines().all(is_good)).collect()
    }

    pub(crate) fn build_from_scratch(&self) -> Model {
        let mut scratch = Model::new(self.settings.clone());
        scratch.apply_all(
            self.objects
                .values()
                .map(|object| Event::Seen(Box::new(object.clone()))),
        );
        scratch
    }

    pub(crate) fn assert_equal_to_scratch(&self) {
        let is_equal = self.build_from_scratch().routes().eq(self.model.routes());
        assert!(is_equal, "the incremental verdicts differ");
    }
}

/// Reads `namespace/name`, or `grpc:namespace/name` for a GRPCRoute.
pub(crate) fn parse_key(key: &str) -> Key {
    let (namespace, name) = key.trim_start_matches("grpc:").split_once('/').unwrap();
    let kind = if key.starts_with("grpc:") {
        KeyKind::GrpcRoute
    } else {
        KeyKind::Plain
    };
    Key::of_kind(kind, namespace, name)
}

/// A cluster whose documents are in a gateway.
pub(crate) struct Site {
    pub(crate) cluster: Cluster,
    pub(crate) gateway: Gateway,
    pub(crate) is_real: bool,
    /// The DNS name of a Service that runs on loopback. Documents get the address instead, because there is no cluster DNS.
    pub(crate) local_name: Option<&'static str>,
    written: BTreeMap<String, Vec<u8>>,
}

/// Runs a story with these extensions against each gateway.
pub(crate) fn on_each_gateway(extensions: &str, story: impl Fn(&mut Site)) {
    let real = tyk_gateway::Given::to_start().ok().map(Given::Tyk);
    on_gateways(real.into_iter().chain([Given::Double]), extensions, story);
}

/// Runs a story that the stand-in cannot play. The test is skipped without a Tyk Gateway.
pub(crate) fn on_a_real_gateway(extensions: &str, story: impl Fn(&mut Site)) {
    let real = tyk_gateway::Given::to_start().inspect_err(|why| crate::skip::report(why));
    on_gateways(real.ok().map(Given::Tyk), extensions, story);
}

fn on_gateways(gateways: impl IntoIterator<Item = Given>, extensions: &str, story: impl Fn(&mut Site)) {
    for given in gateways {
        let is_real = matches!(given, Given::Tyk(_));
        println!(
            "against {}",
            if is_real { "a Tyk Gateway" } else { "the stand-in" }
        );
        let mut cluster = Cluster::new(extensions);
        cluster.set([context(
            json!({"gateway": {"rawHeaderNames": true, "hopPort": allowed_port()}}),
        )]);
        for name in BACKENDS {
            let echo = Echo::start(name);
            for namespace in ["red", "blue"] {
                cluster.set(service(&format!("{namespace}/{name}"), &echo.authority));
            }
        }
        let (gateway, written) = (Gateway::start(&given, Switches::Extended), BTreeMap::new());
        story(&mut Site {
            cluster,
            gateway,
            is_real,
            local_name: None,
            written,
        });
    }
}

impl Site {
    /// Replaces the gateway by an empty stand-in that plays Tyk 5.16, with or without its opt-out for rewrites.
    pub(crate) fn move_to_tyk_5_16(&mut self, has_opt_out: bool) {
        // The old gateway frees the hop port first.
        self.gateway = Gateway::start(&Given::Double, Switches::Off);
        self.gateway = Gateway::stand_in(Switches::Extended, |settings| settings.on_tyk_5_16(has_opt_out));
        self.is_real = false;
        self.written.clear();
        self.apply([]);
    }

    /// Applies objects, and brings the gateway in line with one reload. Returns the number of documents that changed.
    pub(crate) fn apply(&mut self, objects: impl IntoIterator<Item = Value>) -> usize {
        self.cluster.set(objects);
        self.cluster.assert_equal_to_scratch();
        let model = &self.cluster.model;
        let verdicts = || model.routes().map(|(_, verdict)| verdict);
        let shared = || {
            model
                .gateways()
                .flat_map(|(_, verdict)| verdict.shared.list_plans())
        };
        let plans = || shared().chain(verdicts().flat_map(|verdict| &verdict.apis));
        let mut wanted: Vec<String> = plans().map(identity).collect();
        wanted.extend(verdicts().flat_map(|verdict| verdict.keep.values().flatten().cloned()));
        let gone: Vec<String> = self
            .written
            .keys()
            .filter(|id| !wanted.contains(id))
            .cloned()
            .collect();
        for id in &gone {
            let answer = self
                .gateway
                .control("DELETE", &format!("/tyk/apis/oas/{id}"), b"");
            assert_eq!(answer.status, 200, "{}", answer.body);
            self.written.remove(id);
        }
        let mut changed = Vec::new();
        for mut api in plans().map(|plan| translate(plan).unwrap()) {
            if let Some(name) = self.local_name {
                api.document = api
                    .document
                    .to_string()
                    .replace(name, "127.0.0.1")
                    .parse()
                    .unwrap();
            }
            if self.written.insert(api.id.clone(), api.canonical()) != Some(api.canonical()) {
                self.gateway.post(&api);
                changed.push(api);
            }
        }
        self.gateway.reload();
        for id in &gone {
            let answer = self.gateway.control("GET", &format!("/tyk/apis/oas/{id}"), b"");
            assert_eq!(answer.status, 404, "{id} came back");
        }
        for api in &changed {
            // Otherwise the operator would take Tyk's spelling for an edit, and spend a second reload on it.
            let shown = self.gateway.get(&api.id);
            let is_as_sent = routewright_tyk::sync::contains_sent(&shown, &api.document);
            assert!(is_as_sent, "sent {}\nshown {shown}", api.document);
        }
        gone.len() + changed.len()
    }

    /// Stores the certificate of a Secret in the gateway, and returns the Secret.
    pub(crate) fn upload(&self, secret: Value) -> Value {
        let bundle = ["tls.crt", "tls.key"]
            .map(|key| secret["stringData"][key].as_str().unwrap())
            .concat();
        let answer = self.gateway.control("POST", "/tyk/certs", bundle.as_bytes());
        assert_eq!(answer.status, 200, "{}", answer.body);
        secret
    }

    /// Sends a request such as `GET shop.test/orders?a=1`.
    pub(crate) fn ask(&self, request: &str, headers: &[(&str, &str)]) -> Answer {
        self.ask_at(self.gateway.address().port(), request, headers)
    }

    pub(crate) fn ask_at(&self, port: u16, request: &str, headers: &[(&str, &str)]) -> Answer {
        let (method, url) = request.split_once(' ').unwrap();
        let (host, target) = url.split_at(url.find('/').unwrap());
        let headers = [&[("Host", host)], headers].concat();
        wire::send(
            SocketAddr::new(self.gateway.address().ip(), port),
            method,
            target,
            &headers,
            b"",
        )
    }

    /// Asserts the backend's name, or else the status code, that each request gets.
    #[track_caller]
    pub(crate) fn expect(&self, headers: &[(&str, &str)], cases: &[(&str, &str)]) {
        let found = cases
            .iter()
            .map(|(request, _)| (*request, self.ask(request, headers).name_backend()));
        let wanted = cases
            .iter()
            .map(|(request, wanted)| (*request, (*wanted).to_owned()));
        assert_eq!(
            found.collect::<Vec<_>>(),
            wanted.collect::<Vec<_>>(),
            "{headers:?}"
        );
    }
}

/// Builds a spec with rules from (backend, match) pairs.
pub(crate) fn spec(hosts: &[&str], rules: &[(&str, &str)]) -> Value {
    let rule = |(backend, matched): &(&str, &str)| json!({"matches": [yaml(matched)], "backendRefs": [{"name": backend, "port": 80}]});
    json!({"hostnames": hosts, "rules": rules.iter().map(rule).collect::<Vec<_>>()})
}
