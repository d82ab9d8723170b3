//! Enables the Tyk extensions in a third of the histories with Tyk, and adds the steps that use them. Draws from a sequence
//! of its own, so that the other histories stay as they are. No step knows what its outcome should be.

mod listener_sets;

use std::time::Duration;

use serde_json::{Value, json};

use crate::{
    cluster::Event,
    history::{self, Action, History, Step, Target},
    random::Random,
    universe,
    world::Flags,
};

/// Sets the sequence of this file apart from that of the history.
const STREAM: u64 = 0x6578_7465_6e64_6564;
const GATEWAY_GROUP: &str = "gateway.networking.k8s.io";
/// The routes that only these histories have, as namespace and name.
const ROUTES: [(&str, &str); 4] = [("shop", "g"), ("evil", "h"), ("shop", "i"), ("evil", "j")];
/// Few hosts and paths, so that the matches of different routes overlap.
const HOSTS: [&str; 5] = [
    "a.example.com",
    "a.example.com",
    "a.example.com",
    "b.example.com",
    "*.example.com",
];
const PATHS: [&str; 5] = ["/", "/", "/x", "/x", "/x/y"];

/// Returns the history unchanged, or with extensions.
pub fn extend(mut history: History) -> History {
    let mut random = Random::seeded(history.seed ^ STREAM);
    let installation = history
        .installations
        .iter()
        .position(|(flags, _)| flags.tyk.is_some());
    let Some(installation) = installation.filter(|_| random.chance(1, 3)) else {
        return history;
    };
    let is_enabled = random.chance(5, 6);
    let first = &mut history.installations[installation].0;
    first.extensions = is_enabled;
    let is_dashboard = first.tyk.as_deref() == Some(universe::CONTROLLERS[1]);
    let mut writer = Writer {
        random,
        is_dashboard,
        rules: 0,
    };
    let steps = &mut history.steps;
    // Most of the first half creates the objects of every history.
    let start = steps.len() / 2;
    for object in writer.draw_objects() {
        let at = writer.draw_below(start + 1);
        writer.insert(steps, at, Action::Create { user: "user", object });
    }
    for _ in 0..writer.random.between(3, 12) {
        let at = steps.len() - writer.draw_below(steps.len() - start).min(steps.len() / 3);
        let action = writer.draw_change();
        writer.insert(steps, at, action);
    }
    for _ in 0..*writer.random.pick(&[0, 0, 0, 1, 2]) + usize::from(!is_enabled) {
        let at = steps.len() - writer.draw_below(steps.len() / 3 + 1);
        writer.insert_upgrade(steps, at, installation, &history.installations[installation].0);
    }
    switch_at_upgrades(steps, installation, is_enabled, &mut writer.random);
    if writer.random.chance(1, 2) {
        writer.insert_listener_sets(steps);
    } else if writer.random.chance(1, 2) {
        writer.insert_two_sections(steps);
    }
    history
}

/// Makes most upgrades of an installation enable or disable the extensions. Disabled extensions always come back.
fn switch_at_upgrades(steps: &mut [Step], number: usize, mut is_enabled: bool, random: &mut Random) {
    for step in steps {
        if let Action::Cluster(Event::Upgrade {
            installation, flags, ..
        }) = &mut step.action
            && *installation == number
        {
            is_enabled = !is_enabled || random.chance(1, 3);
            flags.extensions = is_enabled;
        }
    }
}

struct Writer {
    random: Random,
    /// The installation has the second controllerName, whose Gateways lead to the Dashboard.
    is_dashboard: bool,
    /// The number of rules so far. Each rule sets it as a header, so that the oracle can tell the rules apart.
    rules: u32,
}

impl Writer {
    fn draw_below(&mut self, bound: usize) -> usize {
        usize::try_from(self.random.below(bound.max(1) as u64)).unwrap_or(0)
    }

    /// Inserts a step and leaves the other steps at their times, so that it may fall into the window of an episode.
    fn insert(&mut self, steps: &mut Vec<Step>, at: usize, action: Action) {
        let after = match steps.get_mut(at) {
            Some(next) => {
                let part = next.after * u32::try_from(self.random.below(100)).unwrap_or(0) / 100;
                let part = Duration::from_millis(u64::try_from(part.as_millis()).unwrap_or(0));
                next.after -= part;
                part
            }
            None => history::pause(&mut self.random),
        };
        steps.insert(at, Step { after, action });
    }

    /// Inserts an upgrade to the flags that the installation has at that step.
    fn insert_upgrade(&mut self, steps: &mut Vec<Step>, at: usize, number: usize, first: &Flags) {
        let last = steps[..at].iter().rev().find_map(|step| match &step.action {
            Action::Cluster(Event::Upgrade {
                installation, flags, ..
            }) if *installation == number => Some(flags),
            _ => None,
        });
        let upgrade = Event::Upgrade {
            installation: number,
            flags: last.unwrap_or(first).clone(),
            pause: self.random.between(1, 30),
            surge: self.random.chance(1, 2),
        };
        self.insert(steps, at, Action::Cluster(upgrade));
    }

    /// Gives a Gateway two listeners, often on two ports of Tyk, and makes each of them a parent of one route.
    fn insert_two_sections(&mut self, steps: &mut Vec<Step>) {
        let (gateway, (namespace, name)) = (self.gateways()[0], *self.random.pick(&ROUTES));
        let parents = ["web", "other"]
            .map(|section| json!({"namespace": "infra", "name": gateway, "sectionName": section}));
        for (target, spec) in [
            (Target::new("Gateway", "infra", gateway), self.draw_listeners()),
            (self.context(), self.draw_data_planes()),
            (
                Target::new("HTTPRoute", namespace, name),
                json!({"parentRefs": parents}),
            ),
        ] {
            let at = steps.len() - self.draw_below(steps.len() / 3);
            let (user, patch) = ("user", json!({"spec": spec}));
            self.insert(steps, at, Action::Edit { user, target, patch });
        }
    }

    fn context(&self) -> Target {
        let name = if self.is_dashboard { "second" } else { "main" };
        Target::new("OperatorContext", "tyk", name)
    }

    fn gateways(&self) -> [&'static str; 2] {
        if self.is_dashboard {
            ["two", "three"]
        } else {
            ["edge", "inner"]
        }
    }

    /// Draws the routes, a definition that asks for a key, and a Service with a second port for the Gateways.
    fn draw_objects(&mut self) -> Vec<Value> {
        let mut service = universe::service("tyk", "ports");
        service["spec"]["ports"] = json!([{"name": "web", "port": 80}, {"name": "other", "port": 81}]);
        let definition = json!({
            "apiVersion": "tyk.tyk.io/v1alpha1", "kind": "TykOasApiDefinition",
            "metadata": {"namespace": "shop", "name": "keys"},
            "spec": {"tykOAS": {"configmapRef": {"name": "keys", "keyName": "oas.json"}},
                     "targetRefs": [{"group": GATEWAY_GROUP, "kind": "HTTPRoute", "name": "g"}]}});
        let mut objects = vec![service, definition, build_key_map()];
        objects.extend(ROUTES.map(|route| self.draw_route(route)));
        objects
    }

    fn draw_route(&mut self, (namespace, name): (&str, &str)) -> Value {
        json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
               "metadata": {"namespace": namespace, "name": name},
               "spec": {"parentRefs": self.draw_parents(), "hostnames": self.draw_hosts(), "rules": self.draw_rules(namespace)}})
    }

    fn draw_parents(&mut self) -> Value {
        let [one, other] = self
            .gateways()
            .map(|name| json!({"namespace": "infra", "name": name}));
        match self.random.below(8) {
            0 => json!([one, other]),
            1 | 2 => json!([other]),
            _ => json!([one]),
        }
    }

    fn draw_hosts(&mut self) -> Value {
        match self.random.below(8) {
            0 => json!([]),
            1 => json!(["a.example.com", "*.example.com"]),
            _ => json!([self.random.pick(&HOSTS)]),
        }
    }

    fn draw_rules(&mut self, namespace: &str) -> Value {
        (0..self.random.between(1, 4))
            .map(|_| self.draw_rule(namespace))
            .collect()
    }

    fn draw_rule(&mut self, namespace: &str) -> Value {
        self.rules += 1;
        let mark = json!([{"name": "x-rule", "value": self.rules.to_string()}]);
        let mark = json!({"type": "RequestHeaderModifier", "requestHeaderModifier": {"set": mark}});
        let names = if namespace == "shop" {
            ["web", "api"]
        } else {
            ["mine", "garage"]
        };
        let [one, other] = names.map(|name| json!({"name": name, "port": 80}));
        let matches: Vec<Value> = (0..*self.random.pick(&[1, 1, 2]))
            .map(|_| self.draw_match())
            .collect();
        let backend = self.random.pick(&[&one, &other]).to_owned();
        let mut rule = json!({"matches": matches, "filters": [mark], "backendRefs": [backend]});
        let header = json!([{"name": "x-served", "value": "yes"}]);
        let respond =
            |verb: &str| json!({"type": "ResponseHeaderModifier", "responseHeaderModifier": {verb: header}});
        let rewrite = |rewrite: Value| json!({"type": "URLRewrite", "urlRewrite": rewrite});
        let filter = match self.random.below(20) {
            0 => {
                let redirect = json!({"type": "RequestRedirect", "requestRedirect": {"scheme": "https", "statusCode": 301}});
                return json!({"matches": matches, "filters": [redirect]});
            }
            1 => respond("add"),
            2 => rewrite(json!({"hostname": "inner.test"})),
            3 => rewrite(json!({"path": {"type": "ReplaceFullPath", "replaceFullPath": "/new"}})),
            4 => json!({"type": "CORS", "cors": {"allowOrigins": ["https://app.test"]}}),
            5 => json!({"type": "RequestMirror", "requestMirror": {"backendRef": other}}),
            number @ (6 | 7) => {
                rule["backendRefs"] = json!([one, other]);
                rule["backendRefs"][0]["weight"] = json!(3);
                if number == 7 {
                    rule["backendRefs"][1]["filters"] = json!([respond("set")]);
                }
                return rule;
            }
            8 => {
                rule["timeouts"] = json!({"request": "5s"});
                return rule;
            }
            _ => return rule,
        };
        rule["filters"] = json!([mark, filter]);
        rule
    }

    fn draw_match(&mut self) -> Value {
        let random = &mut self.random;
        let mut one = json!({"path": match random.below(10) {
            0 => json!({"type": "RegularExpression", "value": random.pick(&["/x/[a-z]+", "/[a-z]+/y"])}),
            1 | 2 => json!({"type": "Exact", "value": random.pick(&PATHS)}),
            _ => json!({"type": "PathPrefix", "value": random.pick(&PATHS)}),
        }});
        if random.chance(1, 5) {
            one["method"] = json!(random.pick(&["GET", "POST"]));
        }
        let canary =
            json!({"name": random.pick(&["x-canary", "X-Canary"]), "value": random.pick(&["1", "2"])});
        let team = json!({"type": "RegularExpression", "name": "x-team", "value": "[0-9]+"});
        match random.below(8) {
            0 | 1 => one["headers"] = json!([canary]),
            2 => one["headers"] = random.pick(&[json!([team]), json!([team, canary])]).clone(),
            _ => {}
        }
        if random.chance(1, 6) {
            one["queryParams"] = json!([{"name": "v", "value": random.pick(&["1", "2"])}]);
        }
        one
    }

    /// Draws a change of a route, of the definition, of a Gateway or of the class's context.
    fn draw_change(&mut self) -> Action {
        let known = [("shop", if self.is_dashboard { "e" } else { "b" }), ("evil", "d")];
        let (namespace, name) = *self.random.pick(&[&ROUTES[..], &known].concat());
        let (route, user) = (Target::new("HTTPRoute", namespace, name), "user");
        let keys = Target::new("ConfigMap", "shop", "keys");
        let (target, spec) = match self.random.below(20) {
            0 => return Action::Delete { user, target: route },
            1 => {
                return Action::Create {
                    user,
                    object: self.draw_route((namespace, name)),
                };
            }
            2 => return Action::Delete { user, target: keys },
            3 | 4 => {
                let data = [build_key_map()["data"].take(), json!({"oas.json": "{}"})];
                return Action::Edit {
                    user,
                    target: keys,
                    patch: json!({"data": self.random.pick(&data)}),
                };
            }
            5 => {
                let name = self.random.pick(&["a", "g", "i"]);
                let references = json!([{"group": GATEWAY_GROUP, "kind": "HTTPRoute", "name": name}]);
                (
                    Target::new("TykOasApiDefinition", "shop", "keys"),
                    json!({"targetRefs": references}),
                )
            }
            6 | 7 => (
                Target::new("Gateway", "infra", self.gateways()[0]),
                self.draw_listeners(),
            ),
            8..=10 => (self.context(), self.draw_data_planes()),
            11 => (route, json!({"hostnames": self.draw_hosts()})),
            12 => (route, json!({"parentRefs": self.draw_parents()})),
            _ => (route, json!({"rules": self.draw_rules(namespace)})),
        };
        Action::Edit {
            user,
            target,
            patch: json!({"spec": spec}),
        }
    }

    /// Draws a listener for every host and a second one: for fewer hosts on the same port, or on another port.
    fn draw_listeners(&mut self) -> Value {
        let listener = |name: &str, port: u16, from: &str| json!({"name": name, "protocol": "HTTP", "port": port, "allowedRoutes": {"namespaces": {"from": from}}});
        let mut second = listener(
            "other",
            *self.random.pick(&[80, 80, 81]),
            *self.random.pick(&["All", "Same"]),
        );
        second["hostname"] = json!(self.random.pick(&HOSTS[2..]));
        json!({"listeners": [listener("web", 80, "All"), second]})
    }

    fn draw_data_planes(&mut self) -> Value {
        let gateway = format!("infra/{}", self.gateways()[self.draw_below(2)]);
        let other = if self.is_dashboard { "main" } else { "second" };
        let random = &mut self.random;
        let port = |port: u16, target: u16| json!({"port": port, "protocol": "HTTP", "targetPort": target});
        let ports = json!([port(80, *random.pick(&[9001, 9001, 9002, 8080])), port(81, 9002)]);
        let entries = match random.below(8) {
            0 => Value::Null,
            1 | 2 => json!([{"gateways": [gateway], "contextName": random.pick(&[other, other, "none"])}]),
            3 => json!([{"gateways": [gateway], "ports": [port(80, 9003)]}, {"ports": ports}]),
            _ => json!([{"gateways": [gateway], "serviceRef": {"name": "ports"}, "ports": ports}]),
        };
        let settings = random
            .chance(2, 3)
            .then(|| json!({"rawHeaderNames": true, "hopPort": 9100}));
        json!({"dataPlanes": entries, "gateway": settings})
    }
}

/// Builds the ConfigMap with a document that asks for a key.
fn build_key_map() -> Value {
    let document = json!({
        "openapi": "3.0.3", "info": {"title": "keys", "version": "1"}, "paths": {},
        "components": {"securitySchemes": {"key": {"type": "apiKey", "in": "header", "name": "Authorization"}}},
        "security": [{"key": []}],
        "x-tyk-api-gateway": {"server": {"authentication": {"enabled": true, "securitySchemes": {"key": {"enabled": true}}}}},
    });
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": "shop", "name": "keys"},
           "data": {"oas.json": document.to_string()}})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn about_a_third_of_the_histories_with_tyk_has_extensions() {
        let has_tyk = |history: &History| history.installations.iter().any(|(flags, _)| flags.tyk.is_some());
        let all: Vec<History> = (1..=600).map(history::write).filter(has_tyk).collect();
        let extended = all.iter().filter(|history| history.has_extensions()).count();
        assert!(
            (all.len() / 4..all.len() * 2 / 5).contains(&extended),
            "{extended} of {}",
            all.len()
        );
    }
}
