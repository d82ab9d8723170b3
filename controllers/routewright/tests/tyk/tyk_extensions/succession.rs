//! A host and path change hands between routes under traffic, on two gateway processes: no request gets 404, reaches another
//! backend, or passes without its key.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use fake_apiserver::{Fault as ServerFault, Matcher, Times};
use routewright_tyk_double::{self as double, Fault};
use serde_json::{Value, json};

use super::{
    access::build_policy,
    operated::{Operated, SECRET, Tyk, await_text},
    site::service,
    wire::{self, Echo},
};
use crate::{
    tyk_gateway::{Given, PORTS, Switches, TykGateway},
    tyk_objects,
};

/// The operator before two Pods. Both namespaces have the Services `blue` and `green`, and the filter `key`.
struct Pair {
    site: Operated,
    pods: [SocketAddr; 2],
    _second: (Option<double::Running>, Option<TykGateway>),
}

/// One host, on which `/pay` always leads to `green`.
#[derive(Clone, Copy, Debug)]
struct Lane {
    name: &'static str,
    /// The namespace of every second owner of the path. The others are in `shop`.
    other: &'static str,
    is_protected: bool,
    /// The match has a header, so it may share its API with other rules.
    has_header: bool,
    /// Each round has a route of a new name. Otherwise two routes pass the rule back and forth.
    renames: bool,
    /// Its requests pass helper APIs of a Tyk Gateway, whose reload replaces the listen paths an instant before the ids.
    may_meet_reload: bool,
}

/// The order of the two edits.
#[derive(Clone, Copy)]
enum Order {
    AddAndAwaitStatus,
    AddFirst,
    RemoveFirst,
}

const ORDERS: [Order; 3] = [Order::AddAndAwaitStatus, Order::AddFirst, Order::RemoveFirst];

impl Lane {
    const fn new(name: &'static str, other: &'static str, renames: bool) -> Self {
        Self {
            name,
            other,
            is_protected: false,
            has_header: false,
            renames,
            may_meet_reload: false,
        }
    }

    const fn protect(self) -> Self {
        Self {
            is_protected: true,
            ..self
        }
    }

    fn build_route(&self, namespace: &str, suffix: &str, rules: Vec<Value>) -> Value {
        let name = format!("{}-{suffix}", self.name);
        let mut route = tyk_objects::route_named(&name, &format!("{}.test", self.name), &[]);
        route["metadata"]["namespace"] = json!(namespace);
        route["spec"]["rules"] = json!(rules);
        route
    }

    /// Builds the route that has `/pay` in a round, with or without that rule. Of two routes that take turns, the older one also
    /// has `/`.
    fn build_owner(&self, round: usize, has_path: bool) -> Value {
        let mut pay = build_rule("/pay", "green");
        if self.is_protected {
            let filter = json!({"group": "routewright.dev", "kind": "AuthenticationFilter", "name": "key"});
            pay["filters"] = json!([{"type": "ExtensionRef", "extensionRef": filter}]);
        }
        if self.has_header {
            pay["matches"] =
                json!([{"path": {"value": "/"}, "headers": [{"name": "X-Team", "value": "pay"}]}]);
        }
        let (namespace, own) = [("shop", "/"), (self.other, "/own")][round % 2];
        if self.renames {
            return self.build_route(namespace, &round.to_string(), vec![pay]);
        }
        let mut rules = vec![build_rule(own, "blue")];
        if self.is_protected {
            // A policy is ready only while each of its routes has a protected rule.
            let mut private = build_rule(&format!("/private-{}", round % 2), "blue");
            private["filters"] = pay["filters"].clone();
            rules.push(private);
        }
        rules.extend(has_path.then_some(pay));
        self.build_route(namespace, &(round % 2).to_string(), rules)
    }

    fn ask(&self, pod: SocketAddr, key: &str) -> String {
        let host = format!("{}.test", self.name);
        let headers = [("Host", &*host), ("X-Team", "pay"), ("Authorization", key)];
        let headers = &headers[..2 + usize::from(!key.is_empty())];
        let mut answer = wire::send(pod, "GET", "/pay", headers, b"");
        if self.may_meet_reload && lacks_next_api(&answer) {
            // A gap in the documents would last until the next reload.
            println!("{} met a reload: {}", self.name, answer.status);
            answer = wire::send(pod, "GET", "/pay", headers, b"");
        }
        answer.name_backend()
    }

    fn expect(&self, key: &str) -> &'static str {
        if self.is_protected && key.is_empty() {
            "401"
        } else {
            "green"
        }
    }
}

/// Whether a selector or a dispatcher did not find the API that it names.
fn lacks_next_api(answer: &wire::Answer) -> bool {
    answer.body.contains("detect target") || answer.body.contains("version does not seem to exist")
}

fn build_rule(path: &str, backend: &str) -> Value {
    json!({"matches": [{"path": {"value": path}}], "backendRefs": [{"name": backend, "port": 80}]})
}

fn read_key(route: &Value) -> [&str; 2] {
    ["namespace", "name"].map(|field| route["metadata"][field].as_str().unwrap())
}

impl Pair {
    fn begin(given: Option<&Given>, extensions: &'static str) -> Self {
        let storage = std::cell::RefCell::new(Value::Null);
        let mut site = Operated::begin_with(given, &json!({}), &|config| {
            storage.replace(config["storage"].clone());
        });
        site.stop();
        let share_redis = |config: &mut Value| {
            (config["storage"], config["hash_keys"]) = (storage.borrow().clone(), json!(true));
        };
        let real = given.map(|given| TykGateway::start_with(given, Switches::Extended, SECRET, &share_redis));
        let double = double::Double::gateway().secret(SECRET);
        let double = double.switches(double::Switches::EXTENDED).ports(PORTS);
        let double = given
            .is_none()
            .then(|| site.runtime.block_on(double.start()).unwrap());
        let second = real.as_ref().map(|one| one.address);
        let pods = [
            site.address(),
            second.or(double.as_ref().map(|one| one.address())).unwrap(),
        ];
        site.server.create(json!({"apiVersion": "v1", "kind": "Service",
            "metadata": {"namespace": "tyk", "name": "tyk"}, "spec": {"ports": [{"name": "api", "port": 8080}]}}));
        for pod in pods {
            let name = format!("tyk-{}", pod.port());
            site.server.create(json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
                "metadata": {"namespace": "tyk", "name": name, "labels": {"kubernetes.io/service-name": "tyk"}},
                "addressType": "IPv4", "ports": [{"name": "api", "port": pod.port()}],
                "endpoints": [{"addresses": [pod.ip()], "targetRef": {"name": name, "uid": name}}]}));
        }
        site.edit_context(json!({"env": {"url": tyk_objects::URL}, "dataPlanes": null}));
        site.server.namespace("team");
        for namespace in ["shop", "team"] {
            for name in ["blue", "green"] {
                for object in service(&format!("{namespace}/{name}"), &Echo::start(name).authority) {
                    site.server.create(object);
                }
            }
            site.server.create(json!({"apiVersion": "routewright.dev/v1alpha1", "kind": "AuthenticationFilter",
                "metadata": {"namespace": namespace, "name": "key"}, "spec": {"apiKey": {"header": "Authorization"}}}));
        }
        site.extensions = extensions;
        site.start();
        Self {
            site,
            pods,
            _second: (double, real),
        }
    }

    fn apply(&self, route: &Value) {
        self.site.server.apply_as("story", route.clone());
    }

    #[track_caller]
    fn await_accepted(&self, route: &Value) {
        let [namespace, name] = read_key(route);
        await_text("accepted", || {
            let route = self.site.server.get("HTTPRoute", namespace, name).unwrap();
            let first = &route["status"]["parents"][0]["conditions"][0];
            if first["status"] == "True" && first["observedGeneration"] == route["metadata"]["generation"] {
                return "accepted".to_owned();
            }
            route.to_string()
        });
    }

    /// Waits until a deleted route is gone. No Pod may have one of its APIs by then.
    #[track_caller]
    fn await_released(&self, route: &Value) {
        let [namespace, name] = read_key(route);
        await_text("None", || {
            format!("{:?}", self.site.server.get("HTTPRoute", namespace, name))
        });
        for pod in self.pods {
            let list = wire::send(
                pod,
                "GET",
                "/tyk/apis/oas",
                &[("x-tyk-authorization", SECRET)],
                b"",
            );
            let documents: Vec<Value> = serde_json::from_str(&list.body).unwrap();
            let mut owners = documents
                .iter()
                .map(|one| &one["x-routewright-owner"]["route"]["name"]);
            assert!(
                !documents.is_empty() && owners.all(|owner| owner != name),
                "{name} is left on {pod}"
            );
        }
    }

    fn open(&self, lane: &Lane) {
        let mut routes = vec![lane.build_owner(0, true)];
        if !lane.renames {
            routes.push(lane.build_owner(1, false));
        } else if lane.is_protected {
            routes.push(lane.build_route("shop", "open", vec![build_rule("/", "blue")]));
        }
        routes.iter().for_each(|route| self.apply(route));
        routes.iter().for_each(|route| self.await_accepted(route));
    }

    fn give_up(&self, lane: &Lane, round: usize) {
        let old = lane.build_owner(round, false);
        let [namespace, name] = read_key(&old);
        if lane.renames {
            assert!(self.site.server.delete("HTTPRoute", namespace, name));
        } else {
            self.apply(&old);
        }
    }

    fn await_round(&self, lane: &Lane, round: usize) {
        let old = lane.build_owner(round, false);
        if lane.renames {
            self.await_released(&old);
        } else {
            self.await_accepted(&old);
        }
        self.await_accepted(&lane.build_owner(round + 1, true));
    }

    fn hand_over(&self, lane: &Lane, round: usize, order: Order) {
        let new = lane.build_owner(round + 1, true);
        if matches!(order, Order::RemoveFirst) {
            self.give_up(lane, round);
        }
        self.apply(&new);
        if matches!(order, Order::AddAndAwaitStatus) {
            self.await_accepted(&new);
        }
        if !matches!(order, Order::RemoveFirst) {
            self.give_up(lane, round);
        }
        self.await_round(lane, round);
    }
}

/// Asks each Pod for each lane, with the key beside it, while `story` runs. Every answer must be the expected one.
fn under_traffic(pods: [SocketAddr; 2], visits: &[(Lane, &str)], story: impl FnOnce()) {
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let traffic = scope.spawn(|| {
            let (mut sent, mut wrong) = (0, BTreeMap::new());
            while !is_over.load(Ordering::SeqCst) {
                for ((lane, key), pod) in visits.iter().flat_map(|visit| pods.map(|pod| (visit, pod))) {
                    let answer = lane.ask(pod, key);
                    sent += 1;
                    if answer != lane.expect(key) {
                        *wrong.entry((lane.name, answer)).or_insert(0) += 1;
                    }
                }
                std::thread::sleep(Duration::from_millis(10));
            }
            (sent, wrong)
        });
        let outcome = catch_unwind(AssertUnwindSafe(story));
        is_over.store(true, Ordering::SeqCst);
        let (sent, wrong) = traffic.join().unwrap();
        println!("{sent} requests, wrong answers: {wrong:?}");
        outcome.unwrap_or_else(|panic| resume_unwind(panic));
        assert!(sent > 0 && wrong.is_empty(), "of {sent}: {wrong:?}");
    });
}

/// The stand-in plays each order in both directions, and a Tyk Gateway plays 20 rounds on each lane.
fn hand_over_in_every_order(extensions: &'static str) {
    let keyed = Lane::new("keyed", "shop", false).protect();
    let mut lanes = vec![
        Lane::new("rename", "shop", true),
        Lane::new("rename-across", "team", true),
        Lane::new("rename-protected", "team", true).protect(),
        Lane::new("move", "shop", false),
        Lane::new("move-across", "team", false),
        Lane::new("move-protected", "team", false).protect(),
        keyed,
    ];
    lanes.extend((extensions == "all").then_some(Lane {
        has_header: true,
        ..Lane::new("move-header", "team", false)
    }));
    for given in [None].into_iter().chain(Given::to_start().ok().map(Some)) {
        let rounds = if given.is_some() { 20 } else { 2 * ORDERS.len() };
        for lane in &mut lanes {
            lane.may_meet_reload = lane.has_header && given.is_some();
        }
        println!("{rounds} rounds on {} lanes against {given:?}", lanes.len());
        let pair = &Pair::begin(given.as_ref(), extensions);
        std::thread::scope(|scope| {
            for lane in &lanes {
                scope.spawn(move || pair.open(lane));
            }
        });
        let mut visits: Vec<_> = lanes.iter().map(|lane| (*lane, "")).collect();
        // Two stand-ins share no keys.
        let key = given.as_ref().map(|_| {
            pair.site
                .server
                .create(build_policy("shop/gold", &["keyed-0", "keyed-1"]));
            pair.site.add_generated("ada")
        });
        visits.extend(key.as_deref().map(|key| (keyed, key)));
        under_traffic(pair.pods, &visits, || {
            std::thread::scope(|scope| {
                for lane in &lanes {
                    let orders = ORDERS.into_iter().cycle().take(rounds).enumerate();
                    scope.spawn(move || orders.for_each(|(round, order)| pair.hand_over(lane, round, order)));
                }
            });
        });
    }
}

#[test]
fn a_path_changes_hands_in_every_order_without_extensions() {
    hand_over_in_every_order("");
}

#[test]
fn a_path_changes_hands_in_every_order_with_extensions() {
    hand_over_in_every_order("all");
}

/// Runs a story in which the protected route of round 0 serves, and that of round 1 waits for its place.
fn with_waiting_heir(story: impl Fn(&mut Pair, &Lane)) {
    for extensions in ["", "all"] {
        let mut pair = Pair::begin(None, extensions);
        let lane = Lane::new("heir", "team", true).protect();
        pair.open(&lane);
        pair.apply(&lane.build_owner(1, true));
        pair.await_accepted(&lane.build_owner(1, true));
        under_traffic(pair.pods, &[(lane, "")], || {
            story(&mut pair, &lane);
            pair.await_round(&lane, 0);
        });
    }
}

#[test]
fn a_protected_path_stays_closed_while_its_heir_cannot_record_its_ids() {
    with_waiting_heir(|pair, lane| {
        let patches = Matcher::writes().name("heir-1");
        pair.site
            .server
            .fault(patches, ServerFault::Status(500), Times::Count(3));
        pair.give_up(lane, 0);
    });
}

#[test]
fn a_protected_path_stays_closed_while_tyk_fails_to_take_its_heir() {
    with_waiting_heir(|pair, lane| {
        let Tyk::StandIn(first) = &pair.site.tyk else {
            panic!("only the stand-in takes faults");
        };
        first.inject(
            Fault::on("POST", "/tyk/apis/oas")
                .always()
                .status(500, "no space left"),
        );
        pair.give_up(lane, 0);
        await_text("true", || {
            let events = pair.site.server.list("Event", "shop");
            let mut notes = events.iter().filter_map(|event| event["note"].as_str());
            notes
                .any(|note| note.contains("another route takes over"))
                .to_string()
        });
        assert!(pair.site.server.get("HTTPRoute", "shop", "heir-0").is_some());
        first.handle().clear_faults();
    });
}

#[test]
fn a_route_that_was_deleted_while_no_operator_ran_passes_its_path_on() {
    with_waiting_heir(|pair, lane| {
        pair.site.stop();
        pair.give_up(lane, 0);
        pair.site.start();
    });
}
