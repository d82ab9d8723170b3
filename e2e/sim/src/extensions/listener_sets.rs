//! Draws the steps with ListenerSets: two teams add listeners to a Gateway, and attach routes to them.

use serde_json::{Value, json};

use super::{HOSTS, Writer};
use crate::history::{Action, Step, Target};

/// The ListenerSets as namespace and name. Each has a route of the same name.
const SETS: [(&str, &str); 3] = [("shop", "k"), ("evil", "l"), ("shop", "m")];

impl Writer {
    /// Inserts the objects and some changes. The first ListenerSet brings its CRD, while the operator may be running.
    pub(super) fn insert_listener_sets(&mut self, steps: &mut Vec<Step>) {
        let (user, start) = ("user", steps.len() / 2);
        for set in SETS {
            for object in [self.draw_set(set), self.draw_set_route(set)] {
                let at = self.draw_below(start + 1);
                self.insert(steps, at, Action::Create { user, object });
            }
        }
        for gateway in self.gateways() {
            let at = self.draw_below(start + 1);
            self.insert(steps, at, allow_sets(gateway, json!({"from": "All"})));
        }
        for _ in 0..self.random.between(2, 8) {
            let at = steps.len() - self.draw_below(steps.len() / 2);
            let action = self.draw_set_change();
            self.insert(steps, at, action);
        }
    }

    fn draw_set(&mut self, (namespace, name): (&str, &str)) -> Value {
        json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "ListenerSet",
               "metadata": {"namespace": namespace, "name": name},
               "spec": {"parentRef": self.draw_parents()[0], "listeners": self.draw_set_listeners()}})
    }

    fn draw_set_listeners(&mut self) -> Value {
        let names = ["one", "two"];
        let count = *self.random.pick(&[1, 1, 2]);
        let draw = |name: &&str| {
            let random = &mut self.random;
            let mut listener = json!({"name": name, "protocol": "HTTP", "port": random.pick(&[80, 80, 80, 81]),
                "allowedRoutes": {"namespaces": {"from": random.pick(&["All", "Same"])}}});
            if random.chance(7, 8) {
                listener["hostname"] = json!(random.pick(&HOSTS[1..]));
            }
            if random.chance(1, 10) {
                listener["protocol"] = json!("TLS");
                listener["tls"] = json!({"mode": "Passthrough"});
            }
            listener
        };
        names[..count].iter().map(draw).collect()
    }

    fn draw_set_route(&mut self, set: (&str, &str)) -> Value {
        let mut route = self.draw_route(set);
        route["spec"]["parentRefs"] = self.draw_set_parents(set);
        route
    }

    /// Draws the team's own ListenerSet or another one, sometimes with a Gateway as the second parent.
    fn draw_set_parents(&mut self, own: (&str, &str)) -> Value {
        let other = *self.random.pick(&SETS);
        let (namespace, name) = *self.random.pick(&[own, own, other]);
        let mut set = json!({"kind": "ListenerSet", "namespace": namespace, "name": name});
        if self.random.chance(1, 5) {
            set["sectionName"] = json!("two");
        }
        match self.random.chance(1, 4) {
            true => json!([set, self.draw_parents()[0]]),
            false => json!([set]),
        }
    }

    fn draw_set_change(&mut self) -> Action {
        let (user, set) = ("user", *self.random.pick(&SETS));
        let mut target = Target::new("ListenerSet", set.0, set.1);
        let spec = match self.random.below(10) {
            0 => return Action::Delete { user, target },
            1 => {
                let object = self.draw_set(set);
                return Action::Create { user, object };
            }
            2..=4 => {
                let shop = json!({"matchLabels": {"kubernetes.io/metadata.name": "shop"}});
                let from = self.random.pick(&["All", "All", "Selector", "Same", "None"]);
                let namespaces = json!({"from": from, "selector": (*from == "Selector").then_some(shop)});
                return allow_sets(self.gateways()[0], namespaces);
            }
            5 => json!({"parentRef": self.draw_parents()[0]}),
            6 => {
                target.kind = "HTTPRoute".to_owned();
                json!({"parentRefs": self.draw_set_parents(set)})
            }
            _ => json!({"listeners": self.draw_set_listeners()}),
        };
        let patch = json!({"spec": spec});
        Action::Edit { user, target, patch }
    }
}

fn allow_sets(gateway: &str, namespaces: Value) -> Action {
    Action::Edit {
        user: "user",
        target: Target::new("Gateway", "infra", gateway),
        patch: json!({"spec": {"allowedListeners": {"namespaces": namespaces}}}),
    }
}
