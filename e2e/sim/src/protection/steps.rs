//! Draws a history with filters: routes, filters and definitions come, change and go in any order, also while a route is
//! paused, Tyk is down or the operator dies.

use std::time::Duration;

use serde_json::{Value, json};

use super::{DEMAND, NAMESPACE, OWN_HEADER, RULES, limits, logins, neighbours};
use crate::{
    history::{self, Action, History, Step, Target},
    outside::Mood,
    random::Random,
    universe,
    world::{Flags, LEADER},
};

const GATEWAY_API: &str = "gateway.networking.k8s.io/v1";
const ROUTES: [&str; 3] = ["r0", "r1", "r2"];
const FILTERS: [&str; 3] = ["login", "staff", "keys"];

fn build_object(version: &str, kind: &str, name: &str, spec: &Value) -> Value {
    json!({"apiVersion": version, "kind": kind, "metadata": {"namespace": NAMESPACE, "name": name}, "spec": spec})
}

fn build_platform(has_demand: bool) -> [Value; 2] {
    let ports = RULES.iter().map(|(_, port)| *port).chain([
        neighbours::PORT,
        limits::PORT,
        logins::PORT,
        logins::OPEN_PORT,
    ]);
    let ports: Value = ports
        .map(|port| json!({"name": format!("p{port}"), "port": port}))
        .collect();
    let listeners = json!([{"name": "web", "protocol": "HTTP", "port": 80}]);
    let mut gateway = build_object(
        GATEWAY_API,
        "Gateway",
        "edge",
        &json!({"gatewayClassName": "tyk", "listeners": listeners}),
    );
    gateway["metadata"]["annotations"] =
        json!({"routewright.dev/allow-pause": "true", DEMAND: has_demand.to_string()});
    [
        build_object(
            "v1",
            "Service",
            "backend",
            &json!({"clusterIP": "10.0.0.8", "ports": ports}),
        ),
        gateway,
    ]
}

struct ProtectionAuthor {
    random: Random,
    /// Otherwise each route has the demand.
    has_gateway_demand: bool,
    /// Counts the versions of filters, so that each checks something else.
    versions: u64,
}

impl ProtectionAuthor {
    fn draw_route(&mut self, name: &str) -> Value {
        let rules = RULES.map(|(path, port)| {
            let reference = json!({"group": "routewright.dev", "kind": "AuthenticationFilter", "name": self.random.pick(&FILTERS)});
            let filter = self.random.chance(3, 4).then(|| json!({"type": "ExtensionRef", "extensionRef": reference}));
            json!({"matches": [{"path": {"type": "PathPrefix", "value": path}}], "filters": Vec::from_iter(filter),
                "backendRefs": [{"name": "backend", "port": port}]})
        });
        let spec = json!({"parentRefs": [{"name": "edge"}], "hostnames": [format!("{name}.example.com")], "rules": rules});
        let mut route = build_object(GATEWAY_API, "HTTPRoute", name, &spec);
        route["metadata"]["annotations"] = json!({DEMAND: (!self.has_gateway_demand).to_string()});
        route
    }

    /// One filter in six has a misspelt field.
    fn draw_filter(&mut self, name: &str) -> Value {
        self.versions += 1;
        let check = format!("Check-{}-", self.versions);
        let typo = self.random.chance(1, 6).then_some("x");
        let spec = if name == "keys" {
            json!({"apiKey": {"header": check, "typo": typo}})
        } else {
            json!({"jwt": {"issuer": "login", "audiences": [check], "jwksURI": "https://login.example.com/keys", "typo": typo}})
        };
        build_object("routewright.dev/v1alpha1", "AuthenticationFilter", name, &spec)
    }

    /// The document has authentication, has none, or cannot be read.
    fn draw_document(&mut self, name: &str) -> Value {
        let keys = json!({
            "components": {"securitySchemes": {"key": {"type": "apiKey", "in": "header", "name": OWN_HEADER}}}, "security": [{"key": []}],
            "x-tyk-api-gateway": {"server": {"authentication": {"enabled": true, "securitySchemes": {"key": {"enabled": true}}}}}});
        let documents = [keys.clone(), keys, json!({"x-tyk-api-gateway": {}}), json!({})];
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": NAMESPACE, "name": name},
            "data": {"oas": self.random.pick(&documents).to_string()}})
    }

    fn draw_object(&mut self) -> Value {
        let (route, filter) = (*self.random.pick(&ROUTES), *self.random.pick(&FILTERS));
        let definition = json!({"tykOAS": {"configmapRef": {"name": route, "keyName": "oas"}},
            "targetRefs": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": route}]});
        match self.random.below(9) {
            0..3 => self.draw_route(route),
            3..6 => self.draw_filter(filter),
            6 | 7 => self.draw_document(route),
            _ => build_object("tyk.tyk.io/v1alpha1", "TykOasApiDefinition", route, &definition),
        }
    }

    fn draw_change(&mut self) -> Vec<Action> {
        let object = self.draw_object();
        let (kind, namespace, name) = universe::id_of(&object);
        let (user, target) = ("user", Target::new(&kind, &namespace, &name));
        match self.random.below(8) {
            0 => vec![Action::Delete { user, target }],
            1 => {
                let target = Target::new("HTTPRoute", NAMESPACE, *self.random.pick(&ROUTES));
                let value = self.random.chance(1, 2).then_some("paused");
                let patch = json!({"metadata": {"annotations": {"routewright.dev/reconcile": value}}});
                vec![Action::Edit { user, target, patch }]
            }
            // One of the two fails, depending on whether the object exists.
            _ => {
                let part = if kind == "ConfigMap" { "data" } else { "spec" };
                let patch = json!({part: object[part]});
                vec![
                    Action::Edit { user, target, patch },
                    Action::Create { user, object },
                ]
            }
        }
    }

    fn draw_trouble(&mut self) -> Action {
        let (who, seconds) = ((0, LEADER), *self.random.pick(&[2, 8, 40]));
        match self.random.below(5) {
            0 | 1 => Action::Kill {
                who,
                kill: history::kill(&mut self.random),
            },
            2 => Action::Freeze { who, seconds },
            _ => Action::Tyk {
                site: 0,
                mood: *self.random.pick(&[Mood::Down, Mood::Lossy, Mood::ReadOnly]),
                seconds: Some(seconds),
            },
        }
    }
}

/// Writes the history of a seed.
pub fn write(seed: u64) -> History {
    let mut random = Random::seeded(seed);
    let (has_gateway_demand, extensions) = (random.chance(1, 2), random.chance(2, 3));
    let mut author = ProtectionAuthor {
        random,
        has_gateway_demand,
        versions: 0,
    };
    let platform = build_platform(has_gateway_demand);
    let mut actions = Vec::from(platform.map(|object| Action::Create { user: "user", object }));
    let mut beside = (extensions && !has_gateway_demand).then(|| Random::seeded(!seed));
    actions.extend(beside.iter().flat_map(|_| neighbours::prepare()));
    let mut portal = Random::seeded(seed.rotate_left(32));
    let mut office = Random::seeded(seed.rotate_left(16));
    for _ in 0..author.random.between(25, 50) {
        if beside.is_some() && office.chance(1, 4) {
            actions.extend(limits::draw_change(&mut office));
        }
        if portal.chance(1, 5) {
            actions.extend(logins::draw_change(&mut portal));
        }
        if let Some(random) = &mut beside
            && random.chance(1, 4)
        {
            let route = *random.pick(&ROUTES);
            actions.extend(neighbours::draw_change(random, route));
        }
        if author.random.chance(1, 8) {
            actions.push(author.draw_trouble());
        }
        actions.extend(author.draw_change());
    }
    let flags = Flags {
        instance: "rw".into(),
        ingress: false,
        gateway_api: false,
        buckets: false,
        keys: false,
        tyk: Some(universe::CONTROLLERS[0].to_owned()),
        extensions,
        grpc_routes: false,
        policies: true,
        hostname_labels: false,
        namespaces: None,
    };
    let replicas = *author.random.pick(&[1, 2]);
    let steps = actions.into_iter().map(|action| {
        let most = *author.random.pick(&[20, 500, 4_000]);
        Step {
            after: Duration::from_millis(author.random.between(1, most)),
            action,
        }
    });
    History {
        seed,
        installations: vec![(flags, replicas)],
        steps: steps.collect(),
    }
}
