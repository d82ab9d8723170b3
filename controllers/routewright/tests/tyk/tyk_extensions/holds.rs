//! Stories about a Gateway whose context is missing or invalid, told by the whole operator under steady traffic.

use std::{
    net::TcpStream,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use fake_apiserver::{Fault, Matcher, Times};
use routewright_tyk::controllers::last_served::RECONCILED;
use routewright_tyk_double::{Double, Running, Switches};
use serde_json::{Value, json};

use super::{
    operated::{Operated, SECRET, await_text, on_each_tyk},
    ports::KEPT,
    site::{edge, object, service, yaml},
    wire::{self, Echo},
};
use crate::{
    support::OPERATOR,
    tyk_gateway::PORTS,
    tyk_objects::{self, route_named},
    tyk_resources::{managed::serve_workloads, protocols::install_kinds},
};

const ROUTES: [&str; 4] = ["steady", "deleted", "edited", "granted"];

/// Returns the backend's name or the status code for a route's host.
pub(super) fn visit(port: u16, route: &str, path: &str) -> String {
    let address = ([127, 0, 0, 1], port).into();
    if TcpStream::connect(address).is_err() {
        return "refused".to_owned();
    }
    wire::send(address, "GET", path, &[("Host", &format!("{route}.test"))], b"").name_backend()
}

/// Requests to the route `steady`.
pub(super) struct Traffic(Arc<AtomicBool>, JoinHandle<Vec<String>>);

impl Traffic {
    pub(super) fn start(port: u16) -> Self {
        let is_over = Arc::new(AtomicBool::new(false));
        let shared = Arc::clone(&is_over);
        let send = move || {
            let mut answers = Vec::new();
            while !shared.load(Ordering::Relaxed) {
                answers.push(visit(port, "steady", "/a"));
                thread::sleep(Duration::from_millis(20));
            }
            answers
        };
        Self(is_over, thread::spawn(send))
    }

    fn assert_none_failed(self) {
        self.assert_all("echo");
    }

    pub(super) fn assert_all(self, wanted: &str) {
        self.0.store(true, Ordering::Relaxed);
        let mut answers = self.1.join().unwrap();
        println!("{} requests", answers.len());
        answers.dedup();
        assert_eq!(answers, [wanted]);
    }
}

/// Describes a condition of a route.
fn read_route(site: &Operated, route: &str, type_: &str) -> String {
    let route = site.server.get("HTTPRoute", "shop", route).unwrap();
    describe_condition(&route["status"]["parents"][0]["conditions"], type_)
}

/// Waits for the reason of a route's fault, whichever condition has it, or for that of Accepted.
fn await_reason(site: &Operated, route: &str, reason: &str) {
    await_text(reason, || {
        let mut both = [RECONCILED, "Accepted"]
            .into_iter()
            .map(|type_| read_route(site, route, type_));
        let found = both.find_map(|text| Some(text.split_once(' ')?.1.to_owned()));
        found.unwrap_or_default()
    });
}

fn add_route(site: &Operated, name: &str) {
    let mut route = route_named(name, &format!("{name}.test"), &["/a", "/b"]);
    for rule in route["spec"]["rules"].as_array_mut().unwrap() {
        let namespace = if name == "granted" { "infra" } else { "shop" };
        rule["backendRefs"] = json!([{"namespace": namespace, "name": "echo", "port": 80}]);
    }
    site.server.create(route);
}

fn serve_routes(site: &Operated) {
    for object in service("infra/echo", &Echo::start("echo").authority) {
        site.server.create(object);
    }
    let grant = yaml(
        "{from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: shop}], to: [{group: '', kind: Service}]}",
    );
    let mut grant = object(
        "gateway.networking.k8s.io/v1beta1",
        "ReferenceGrant",
        "infra/echo",
        0,
        grant,
    );
    grant["metadata"]
        .as_object_mut()
        .unwrap()
        .remove("creationTimestamp");
    site.server.create(grant);
    ROUTES.iter().for_each(|name| add_route(site, name));
    for name in ROUTES {
        await_reason(site, name, "Accepted");
        await_text("echo", || visit(site.http, name, "/b"));
    }
}

/// Turns the class into a managed one, and plays the Pod of its Gateway with the Tyk of the story.
fn manage(site: &mut Operated) {
    site.stop();
    site.runtime.block_on(async { serve_workloads(&site.server) });
    site.edit_context(json!({"managed": {"javascript": false}, "env": null, "secretRef": null, "dataPlane": null, "dataPlanes": null, "gateway": null}));
    let spec = edge(json!([{"name": "web", "protocol": "HTTP", "port": site.http}]))["spec"].take();
    site.server
        .edit("Gateway", "infra", "edge", json!({"spec": spec}));
    site.manages_data_planes = true;
    site.start();
    await_text("true", || {
        site.server
            .get("Service", "infra", "edge-tyk")
            .is_some()
            .to_string()
    });
    let credential = k8s_openapi::ByteString(SECRET.into());
    site.server.edit(
        "Secret",
        "infra",
        "edge-tyk",
        json!({"data": {"TYK_AUTH": credential}}),
    );
    let [_, mut slice] = service("infra/edge-tyk-control", &site.address().to_string());
    slice["ports"][0]["name"] = json!("control");
    site.server.create(slice);
    let address = json!({"loadBalancer": {"ingress": [{"ip": "192.0.2.7"}]}});
    site.server.set_status("Service", "infra", "edge-tyk", address);
}

pub(super) fn name_context(site: &Operated, name: Option<&str>) {
    let reference = name.map(|name| json!({"group": "tyk.tyk.io", "kind": "OperatorContext", "name": name}));
    let spec = json!({"infrastructure": {"parametersRef": reference}});
    site.server
        .edit("Gateway", "infra", "edge", json!({"spec": spec}));
}

pub(super) fn name_class_context(site: &Operated, name: &str) {
    let spec = json!({"parametersRef": {"name": name}});
    site.server.edit("GatewayClass", "", "tyk", json!({"spec": spec}));
}

fn read_address(site: &Operated) -> String {
    let gateway = site.server.get("Gateway", "infra", "edge").unwrap();
    gateway["status"]["addresses"][0]["value"]
        .as_str()
        .unwrap_or("none")
        .to_owned()
}

/// Makes a mistake under traffic, withdraws routes meanwhile, and repairs it.
fn play(site: &mut Operated, address: &str, mistake: impl Fn(&Operated), repair: impl Fn(&Operated)) {
    serve_routes(site);
    await_text(address, || read_address(site));
    let traffic = Traffic::start(site.http);
    // When the mistake is made, then the statuses say so
    mistake(site);
    await_reason(
        site,
        "steady",
        "NoMatchingParent: Gateway infra/edge cannot be used",
    );
    await_text("Invalid", || site.read_programmed());
    // And a new process still obeys each withdrawal, and serves no new route
    site.stop();
    site.start();
    add_route(site, "new");
    await_reason(site, "new", "NoMatchingParent");
    site.server.delete("HTTPRoute", "shop", "deleted");
    site.server
        .edit("HTTPRoute", "shop", "edited", tyk_objects::paths(&["/a"]));
    site.server.delete("ReferenceGrant", "infra", "echo");
    for route in ["deleted", "edited", "granted"] {
        await_text("404", || visit(site.http, route, "/b"));
    }
    await_text("true", || {
        site.server
            .get("HTTPRoute", "shop", "deleted")
            .is_none()
            .to_string()
    });
    assert_eq!(visit(site.http, "edited", "/a"), "echo");
    assert_ne!(visit(site.http, "new", "/a"), "echo");
    assert_eq!(read_address(site), address);
    // And only a managed data plane keeps the served generation accepted
    let accepted = if site.manages_data_planes { "True" } else { "False" };
    assert!(read_route(site, "steady", "Accepted").starts_with(accepted));
    for route in ["new", "edited", "granted"] {
        await_text("False NoMatchingParent", || read_route(site, route, "Accepted"));
    }
    // When it is repaired, then the new route is served, and no request to the untouched one has failed
    repair(site);
    await_reason(site, "steady", "Accepted");
    await_text("echo", || visit(site.http, "new", "/a"));
    traffic.assert_none_failed();
}

#[test]
fn a_managed_gateway_serves_while_its_own_context_is_missing() {
    on_each_tyk(&json!({}), |site| {
        manage(site);
        play(
            site,
            "192.0.2.7",
            |site| name_context(site, Some("later")),
            |site| name_context(site, None),
        );
    });
}

#[test]
fn a_managed_gateway_serves_while_its_class_has_a_refused_variable() {
    let set = |site: &Operated, env: Value| site.edit_context(json!({"managed": {"env": env}}));
    on_each_tyk(&json!({}), |site| {
        manage(site);
        let refused = json!([{"name": "TYK_GW_ENABLEJSVM", "value": "false"}]);
        play(
            site,
            "192.0.2.7",
            |site| set(site, refused.clone()),
            |site| set(site, Value::Null),
        );
    });
}

#[test]
fn a_managed_gateway_serves_while_the_context_of_its_class_is_missing() {
    on_each_tyk(&json!({}), |site| {
        manage(site);
        let mut context = tyk_objects::context("main", "");
        context["spec"] = json!({"managed": {"javascript": false}});
        play(
            site,
            "192.0.2.7",
            |site| _ = site.server.delete("OperatorContext", "tyk", "main"),
            |site| _ = site.server.create(context.clone()),
        );
    });
}

#[test]
fn a_gateway_with_its_own_ports_serves_while_its_own_context_is_missing() {
    on_each_tyk(&json!({}), |site| {
        play(
            site,
            "10.0.0.9",
            |site| name_context(site, Some("later")),
            |site| name_context(site, None),
        );
    });
}

#[test]
fn a_gateway_with_its_own_ports_serves_while_its_class_is_invalid() {
    let set = |site: &Operated, tags: Value| site.edit_context(json!({"dataPlane": {"tags": tags}}));
    on_each_tyk(&json!({}), |site| {
        play(
            site,
            "10.0.0.9",
            |site| set(site, json!([" "])),
            |site| set(site, json!(["main"])),
        );
    });
}

#[test]
fn a_gateway_with_its_own_ports_serves_while_its_class_names_a_missing_context() {
    on_each_tyk(&json!({}), |site| {
        serve_routes(site);
        await_text("Programmed", || site.read_programmed());
        let traffic = Traffic::start(site.http);
        name_class_context(site, "typo");
        await_reason(site, "steady", "NoMatchingParent");
        site.server
            .edit("HTTPRoute", "shop", "edited", tyk_objects::paths(&["/a"]));
        await_text("404", || visit(site.http, "edited", "/b"));
        assert_eq!(visit(site.http, "edited", "/a"), "echo");
        site.stop();
        site.start();
        name_class_context(site, "main");
        await_reason(site, "steady", "Accepted");
        traffic.assert_none_failed();
    });
}

#[test]
fn a_held_gateway_still_loses_its_routes_with_their_listener() {
    on_each_tyk(&json!({}), |site| {
        manage(site);
        serve_routes(site);
        site.server.delete("OperatorContext", "tyk", "main");
        await_reason(site, "steady", "NoMatchingParent");
        let listeners =
            json!([{"name": "web", "protocol": "HTTP", "port": site.http, "hostname": "steady.test"}]);
        let spec = edge(listeners)["spec"].take();
        site.server
            .edit("Gateway", "infra", "edge", json!({"spec": spec}));
        await_text("404", || visit(site.http, "edited", "/a"));
        assert_eq!(visit(site.http, "steady", "/a"), "echo");
        // In another class, the Gateway loses its data plane.
        site.server.edit(
            "Gateway",
            "infra",
            "edge",
            json!({"spec": {"gatewayClassName": "other"}}),
        );
        await_text("true", || {
            site.server
                .get("Deployment", "infra", "edge-tyk")
                .is_none()
                .to_string()
        });
    });
}

#[test]
fn a_listener_serves_while_the_service_has_lost_its_port_and_a_new_one_does_not_begin() {
    let expose = |site: &Operated, port: u16| {
        let spec = json!({"ports": [{"name": "http", "port": port}]});
        site.server
            .edit("Service", "tyk", "gateway", json!({"spec": spec}));
    };
    let listen = |site: &Operated, name: &str, hostname: &str| {
        let listeners = json!([{"name": name, "protocol": "HTTP", "port": 80, "hostname": hostname}]);
        site.server.edit(
            "Gateway",
            "infra",
            "edge",
            json!({"spec": edge(listeners)["spec"]}),
        );
    };
    on_each_tyk(&json!({}), |site| {
        listen(site, "web", "*.test");
        serve_routes(site);
        await_text("Programmed", || site.read_programmed());
        let traffic = Traffic::start(site.http);
        // When the Service loses the port, then the statuses say so
        expose(site, 81);
        await_text(KEPT, || site.read_programmed());
        assert!(read_condition(site, "Programmed").starts_with("False Invalid: listener web: Tyk keeps"));
        assert!(read_condition(site, "Accepted").starts_with("True ListenersNotValid"));
        // And the repair of a second mistake ends nothing
        name_context(site, Some("later"));
        await_reason(site, "steady", "NoMatchingParent");
        await_text(&format!("{KEPT}: spec.infrastructure"), || site.read_programmed());
        name_context(site, None);
        await_text(&format!("{KEPT}: port 80"), || site.read_programmed());
        // And a new process still obeys each withdrawal
        site.stop();
        site.start();
        site.server.delete("HTTPRoute", "shop", "deleted");
        await_text("404", || visit(site.http, "deleted", "/a"));
        listen(site, "web", "steady.test");
        await_text("404", || visit(site.http, "edited", "/a"));
        expose(site, 80);
        await_text("Programmed", || site.read_programmed());
        traffic.assert_none_failed();
        // When a listener has never had its port, then it serves nothing
        expose(site, 81);
        await_text(KEPT, || site.read_programmed());
        listen(site, "other", "*.test");
        await_text("Invalid: port 80 is not a port", || site.read_programmed());
        await_text("[]", || json!(site.list_documents()).to_string());
    });
}

#[test]
fn a_held_route_keeps_its_apis_once_the_policy_of_its_backend_is_enforced() {
    let validation = json!({"wellKnownCACertificates": "System", "hostname": "safe.shop.svc"});
    let spec =
        json!({"targetRefs": [{"group": "", "kind": "Service", "name": "safe"}], "validation": validation});
    let policy = object(
        "gateway.networking.k8s.io/v1",
        "BackendTLSPolicy",
        "shop/safe",
        0,
        spec,
    );
    let count = |site: &Operated| {
        json!(site.list_documents())
            .to_string()
            .matches("https://safe.shop.svc")
            .count()
    };
    let read_accepted = |site: &Operated| {
        let policy = site.server.get("BackendTLSPolicy", "shop", "safe").unwrap();
        describe_condition(&policy["status"]["ancestors"][0]["conditions"], "Accepted")
    };
    on_each_tyk(&json!({}), |site| {
        site.stop();
        install_kinds(&site.server);
        site.extensions = "all,backend-tls";
        site.start();
        let spec = json!({"clusterIP": "10.0.0.2", "ports": [{"port": 80}]});
        site.server.create(object("v1", "Service", "shop/safe", 0, spec));
        let mut route = route_named("steady", "steady.test", &["/a"]);
        route["spec"]["rules"][0]["backendRefs"] = json!([{"name": "safe", "port": 80}]);
        site.server.create(route);
        site.server.create(policy.clone());
        await_text("True", || read_accepted(site));
        await_reason(site, "steady", "Accepted");
        assert_eq!(count(site), 1);
        // When the Gateway is held, then the API stays, also under a new process
        name_context(site, Some("later"));
        await_reason(site, "steady", "NoMatchingParent");
        site.stop();
        site.start();
        add_route(site, "new");
        await_reason(site, "new", "NoMatchingParent");
        assert!(!read_route(site, "steady", "Accepted").contains("not served"));
        assert_eq!(count(site), 1);
        // When the policy changes meanwhile, then the API goes, because it cannot follow
        let other = json!({"validation": {"hostname": "safe.shop.svc.cluster.local"}});
        site.server
            .edit("BackendTLSPolicy", "shop", "safe", json!({"spec": other}));
        await_text("0", || count(site).to_string());
    });
}

/// Starts an empty stand-in, and lists it as an unready Pod behind the port `port` of a Service.
pub(super) fn add_pod(site: &Operated, key: &str, port: &str) -> Running {
    let pod = Double::gateway()
        .secret(SECRET)
        .switches(Switches::EXTENDED)
        .ports(PORTS);
    let pod = site
        .runtime
        .block_on(pod.listen(([127, 0, 0, 2], 0).into()).start())
        .unwrap();
    let [_, mut slice] = service(key, &pod.address().to_string());
    slice["metadata"]["name"] = json!("second");
    slice["ports"][0]["name"] = json!(port);
    slice["endpoints"][0]["conditions"] = json!({"ready": false});
    site.server.create(slice);
    pod
}

/// Returns the status code of the readiness probe.
pub(super) fn probe(pod: &Running) -> String {
    let host = [("Host", "routewright_ready")];
    wire::send(pod.address(), "GET", "/routewright-ready", &host, b"")
        .status
        .to_string()
}

fn read_condition(site: &Operated, type_: &str) -> String {
    let gateway = site.server.get("Gateway", "infra", "edge").unwrap();
    describe_condition(&gateway["status"]["conditions"], type_)
}

/// Returns `status reason: message` of a condition in a list.
fn describe_condition(conditions: &Value, type_: &str) -> String {
    let found = conditions
        .as_array()
        .into_iter()
        .flatten()
        .find(|one| one["type"] == type_);
    found.map_or("none".to_owned(), |one| {
        format!("{} {}: {}", one["status"], one["reason"], one["message"]).replace('"', "")
    })
}

#[test]
fn a_new_pod_of_a_held_gateway_stays_unready_without_a_sibling_to_copy_from() {
    on_each_tyk(&json!({}), |site| {
        manage(site);
        serve_routes(site);
        let set = |site: &Operated, env: Value| site.edit_context(json!({"managed": {"env": env}}));
        set(site, json!([{"name": "TYK_GW_ENABLEJSVM", "value": "false"}]));
        await_text("Invalid", || site.read_programmed());
        // When the only Pod is replaced while the operator is away
        site.stop();
        site.server.delete("EndpointSlice", "infra", "edge-tyk-control");
        let pod = add_pod(site, "infra/edge-tyk-control", "control");
        site.start();
        // Then the Pod gets all that can be built, also after later rounds, and fails its probe
        await_unready_rounds(site, &pod);
        await_text("False ReplicaBehind", || {
            read_condition(site, "routewright.dev/ReplicasInSync")
        });
        assert!(read_condition(site, "Programmed").ends_with("stays unready unless it can copy them"));
        assert_ne!(probe(&pod), "200");
        // And the repair fills it
        set(site, Value::Null);
        assert_served_once_ready(site, &pod);
    });
}

#[test]
fn a_new_pod_waits_after_the_repair_for_the_job_of_each_held_route() {
    on_each_tyk(&json!({}), |site| {
        manage(site);
        serve_routes(site);
        site.edit_context(json!({"managed": {"env": [{"name": "TYK_GW_ENABLEJSVM", "value": "false"}]}}));
        await_reason(site, "steady", "NoMatchingParent");
        // Given a route whose next job is late, because it cannot record the ids of a further host
        let patches = Matcher::writes()
            .user(OPERATOR)
            .resource("httproutes")
            .name("steady");
        let delay = site.server.fault(patches, Fault::Conflict, Times::Always);
        let hosts = json!({"spec": {"hostnames": ["steady.test", "further.test"]}});
        site.server.edit("HTTPRoute", "shop", "steady", hosts);
        // When the only Pod is replaced after the repair
        site.edit_context(json!({"managed": {"env": null}}));
        add_route(site, "repaired");
        await_text("echo", || visit(site.http, "repaired", "/a"));
        site.server.delete("EndpointSlice", "infra", "edge-tyk-control");
        let pod = add_pod(site, "infra/edge-tyk-control", "control");
        // Then the Pod fails its probe until it serves that route
        await_unready_rounds(site, &pod);
        site.server.unfault(delay);
        assert_served_once_ready(site, &pod);
    });
}

/// Waits until a Pod has loaded two further routes in turn, and expects its probe to fail after each.
fn await_unready_rounds(site: &Operated, pod: &Running) {
    for name in ["later", "last"] {
        add_route(site, name);
        await_text("true", || {
            let loaded = json!(pod.handle().loaded()).to_string();
            loaded.contains(&format!("\"{name}\"")).to_string()
        });
        assert_ne!(probe(pod), "200");
    }
}

fn assert_served_once_ready(site: &Operated, pod: &Running) {
    await_text("200", || probe(pod));
    let listener = (pod.address().ip(), site.http).into();
    let answer = wire::send(listener, "GET", "/a", &[("Host", "steady.test")], b"");
    assert_eq!(answer.name_backend(), "echo", "{}", answer.body);
}

#[test]
fn a_new_pod_of_a_held_gateway_copies_the_apis_also_under_a_new_process() {
    on_each_tyk(&json!({}), |site| {
        manage(site);
        serve_routes(site);
        site.server.delete("OperatorContext", "tyk", "main");
        await_reason(site, "steady", "NoMatchingParent");
        site.stop();
        site.start();
        let pod = add_pod(site, "infra/edge-tyk-control", "control");
        assert_served_once_ready(site, &pod);
    });
}

#[test]
fn a_gateway_with_its_own_ports_serves_while_no_context_leads_to_its_tyk() {
    on_each_tyk(&json!({}), |site| {
        serve_routes(site);
        await_text("10.0.0.9", || read_address(site));
        let traffic = Traffic::start(site.http);
        let mut context = tyk_objects::context("main", "");
        context["spec"] = site.server.get("OperatorContext", "tyk", "main").unwrap()["spec"].take();
        site.server.delete("OperatorContext", "tyk", "main");
        await_reason(site, "steady", "NoMatchingParent");
        await_text("Invalid", || site.read_programmed());
        assert_eq!(read_address(site), "10.0.0.9");
        site.stop();
        site.start();
        site.server.create(context);
        await_reason(site, "steady", "Accepted");
        traffic.assert_none_failed();
    });
}

/// Adds authentication of each kind to open routes while a mistake holds their Gateway.
fn protect_meanwhile(site: &Operated, port: u16, mistake: impl Fn(&Operated), repair: impl Fn(&Operated)) {
    let create = |api: &str, kind: &str, name: &str, spec: Value| {
        let metadata = json!({"namespace": "shop", "name": name});
        let object = json!({"apiVersion": api, "kind": kind, "metadata": metadata, "spec": spec});
        site.server.create(object);
    };
    let rule = |path: &str, is_protected: bool| {
        let mut rule = tyk_objects::rule(path);
        rule["backendRefs"][0]["name"] = json!("echo");
        if is_protected {
            rule["filters"] = yaml(
                "[{type: ExtensionRef, extensionRef: {group: routewright.dev, kind: AuthenticationFilter, name: keys}}]",
            );
        }
        rule
    };
    let set_rules = |route: &str, rules: &[Value]| {
        site.server
            .edit("HTTPRoute", "shop", route, json!({"spec": {"rules": rules}}));
    };
    let await_all = |routes: &[&str], wanted: &str| {
        for route in routes {
            await_text(&format!("{route}: {wanted}"), || {
                format!("{route}: {}", visit(port, route, "/b"))
            });
        }
    };
    // Given open routes, of which one lies below another, and a protected route
    create(
        "routewright.dev/v1alpha1",
        "AuthenticationFilter",
        "keys",
        yaml("{apiKey: {header: Authorization}}"),
    );
    let open = ["steady", "filtered", "defined", "demanded", "split"];
    open.iter().for_each(|name| add_route(site, name));
    set_rules("split", &[rule("/", false)]);
    add_route(site, "keyed");
    set_rules("keyed", &[rule("/b", true)]);
    let mut wider = route_named("wider", "demanded.test", &[]);
    wider["spec"]["rules"] = json!([rule("/", false)]);
    site.server.create(wider);
    await_all(&open, "echo");
    await_all(&["keyed"], "401");
    await_text("echo", || visit(port, "split", "/c"));
    await_text("echo", || visit(port, "demanded", "/c"));
    mistake(site);
    await_text("Invalid", || site.read_programmed());
    // When a filter, a definition, the demand or a protected rule is added
    set_rules("filtered", &[rule("/a", false), rule("/b", true)]);
    set_rules("split", &[rule("/", false), rule("/b", true)]);
    let demand = json!({"annotations": {"routewright.dev/require-authentication": "true"}});
    site.server
        .edit("HTTPRoute", "shop", "demanded", json!({"metadata": demand}));
    let document = json!({
        "openapi": "3.0.3", "info": {"title": "keys", "version": "1"}, "paths": {},
        "components": {"securitySchemes": {"key": {"type": "apiKey", "in": "header", "name": "Authorization"}}},
        "security": [{"key": []}],
        "x-tyk-api-gateway": {"server": {"authentication": {"enabled": true, "securitySchemes": {"key": {"enabled": true}}}}},
    });
    site.server.create(json!({"apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"namespace": "shop", "name": "keys"}, "data": {"oas": document.to_string()}}));
    let spec = yaml(
        "{tykOAS: {configmapRef: {name: keys, keyName: oas}}, targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: defined}]}",
    );
    create("tyk.tyk.io/v1alpha1", "TykOasApiDefinition", "keys", spec);
    // Then those paths close, and the others answer as before
    await_all(&open[1..], "500");
    for route in &open[1..] {
        await_text("False", || read_route(site, route, "Accepted"));
    }
    assert_eq!(visit(port, "filtered", "/a"), "echo");
    assert_eq!(visit(port, "steady", "/b"), "echo");
    assert_eq!(visit(port, "keyed", "/b"), "401");
    // And after the repair they ask for a key
    repair(site);
    await_all(&["filtered", "defined", "split"], "401");
    await_text("echo", || visit(port, "split", "/c"));
}

#[test]
fn authentication_closes_an_open_api_while_the_gateways_own_context_is_missing() {
    for is_managed in [false, true] {
        on_each_tyk(&json!({}), |site| {
            if is_managed {
                manage(site);
            }
            protect_meanwhile(
                site,
                site.http,
                |site| name_context(site, Some("later")),
                |site| name_context(site, None),
            );
        });
    }
}

#[test]
fn authentication_closes_an_open_api_while_the_class_is_invalid() {
    let set = |site: &Operated, tags: Value| site.edit_context(json!({"dataPlane": {"tags": tags}}));
    on_each_tyk(&json!({}), |site| {
        protect_meanwhile(
            site,
            site.http,
            |site| set(site, json!([" "])),
            |site| set(site, json!(["main"])),
        );
    });
}

#[test]
fn authentication_closes_an_open_api_without_extensions_while_the_context_of_the_class_is_missing() {
    on_each_tyk(&json!({}), |site| {
        site.stop();
        site.extensions = "";
        site.start();
        let mut context = tyk_objects::context("main", "");
        context["spec"] = site.server.get("OperatorContext", "tyk", "main").unwrap()["spec"].take();
        protect_meanwhile(
            site,
            site.address().port(),
            |site| _ = site.server.delete("OperatorContext", "tyk", "main"),
            |site| _ = site.server.create(context.clone()),
        );
    });
}

#[test]
fn a_served_generation_stays_accepted_on_request_and_another_condition_has_the_fault() {
    on_each_tyk(&json!({}), |site| {
        site.edit_context(json!({"keepAccepted": true}));
        serve_routes(site);
        let document = json!({"openapi": "3.0.3", "info": {"title": "t", "version": "1"}, "paths": {}, "x-tyk-api-gateway": {}});
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"namespace": "shop", "name": "base"}, "data": {"oas": document.to_string()}});
        site.server.create(map.clone());
        site.server.create(yaml(
            "{apiVersion: tyk.tyk.io/v1alpha1, kind: TykOasApiDefinition, metadata: {namespace: shop, name: base}, spec: {
             tykOAS: {configmapRef: {name: base, keyName: oas}}, targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: steady}]}}",
        ));
        await_text("true", || {
            json!(site.list_documents())
                .to_string()
                .contains("shop/base")
                .to_string()
        });
        await_reason(site, "steady", "Accepted");
        let read_accepted = |site: &Operated| {
            site.server.get("HTTPRoute", "shop", "steady").unwrap()["status"]["parents"][0]["conditions"]
                .as_array()
                .unwrap()
                .iter()
                .find(|one| one["type"] == "Accepted")
                .cloned()
        };
        let (before, traffic) = (read_accepted(site), Traffic::start(site.http));
        let expect = |site: &Operated, fault: &str| {
            await_text(fault, || read_route(site, "steady", RECONCILED));
            assert_eq!(read_accepted(site), before);
        };
        // When the ConfigMap of its definition goes
        site.server.delete("ConfigMap", "shop", "base");
        expect(site, "False BaseDocumentUnresolved");
        site.server.create(map);
        expect(site, "none");
        // When the class's context is invalid, then the Gateway stays accepted too
        site.edit_context(json!({"dataPlane": {"tags": [" "]}}));
        expect(site, "False NoMatchingParent");
        await_text("False Invalid", || read_condition(site, RECONCILED));
        assert!(read_condition(site, "Accepted").starts_with("True"));
        site.edit_context(json!({"dataPlane": {"tags": ["main"]}}));
        expect(site, "none");
        await_text("none", || read_condition(site, RECONCILED));
        // When the connection's Secret goes, also under a new process
        site.server.delete("Secret", "tyk", "credential");
        expect(site, "False EnvironmentUnresolved");
        site.stop();
        site.start();
        // Then an edited generation is not accepted
        site.server.edit(
            "HTTPRoute",
            "shop",
            "edited",
            tyk_objects::paths(&["/a", "/b", "/c"]),
        );
        await_text("False EnvironmentUnresolved", || {
            read_route(site, "edited", "Accepted")
        });
        assert_eq!(read_route(site, "edited", RECONCILED), "none");
        expect(site, "False EnvironmentUnresolved");
        // When Tyk refuses the credential, and the backend of the route moves
        let mut secret = tyk_objects::secret("credential");
        let right = secret["data"]["TYK_AUTH"].take();
        secret["data"]["TYK_AUTH"] = json!(k8s_openapi::ByteString("wrong".into()));
        site.server.create(secret);
        let moved: std::net::SocketAddr = Echo::start("echo").authority.parse().unwrap();
        site.server.edit(
            "EndpointSlice",
            "shop",
            "echo",
            json!({"ports": [{"port": moved.port()}]}),
        );
        expect(site, "False TranslationFailed");
        site.server.edit(
            "Secret",
            "tyk",
            "credential",
            json!({"data": {"TYK_AUTH": right}}),
        );
        expect(site, "none");
        traffic.assert_none_failed();
    });
}
