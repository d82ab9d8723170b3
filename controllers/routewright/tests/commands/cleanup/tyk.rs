//! `routewright cleanup --tyk` removes APIs, finalizers, annotations, entries and conditions, and keeps the data of other
//! clients. A failed delete is reported and does not block the rest.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use async_trait::async_trait;
use fake_apiserver::{ApiServer, Fault, Matcher, ResourceDef, Times, Verb};
use kube::{
    api::{Api, DynamicObject, Patch, PatchParams},
    core::{ApiResource, GroupVersionKind},
};
use routewright::cli::cleanup::tyk::{CLASS_FINALIZER, Report, TykAccess, clean, clean_with};
use routewright_tyk::{
    annotation::TykPlace,
    client::{TykError, TykErrorClass},
    contexts::{Record, hash_tyk},
    installation::markers::{ANNOTATION, FINALIZER},
    objects::{Fingerprint, Key, KeyKind},
    sync::{Contexts, Secrets},
    translate::{OasApi, Owner, stamp},
    verdict::{Connection, Mode},
};
use routewright_tyk_double::Fault as TykFault;
use routewright_tyk_fixtures::stage::{self, Stage};
use serde_json::{Value, json};

use crate::support::OPERATOR;

const CONTROLLER: &str = "routewright.dev/tyk";
const THEIRS: &str = "example.org/theirs";
const A: &str = "aaaaaaaaaaaaaaaaaaaa";
const B: &str = "bbbbbbbbbbbbbbbbbbbb";
const C: &str = "cccccccccccccccccccc";

/// The stand-in for Tyk, and the contexts that lead to it.
struct Tyk {
    stage: Stage,
    contexts: BTreeSet<String>,
}

impl Tyk {
    /// Each API comes with the name of its route in `web`, which for a GRPCRoute begins with `grpc:`.
    async fn new(contexts: &[&str], apis: &[(&str, &str)]) -> Arc<Self> {
        let stage = Stage::new(Mode::OpenSource).await;
        for (id, route) in apis {
            let owner = Owner {
                cluster: "here".to_owned(),
                controller: CONTROLLER.to_owned(),
                route: match route.strip_prefix("grpc:") {
                    Some(name) => Key::of_kind(KeyKind::GrpcRoute, "web", name),
                    None => Key::new("web", *route),
                },
                uid: "uid".to_owned(),
            };
            let id = format!("gwapi-{id}");
            let document = stage::document(&id, "a.example.com", &format!("/{id}"), "http://backend");
            stage
                .tyk()
                .create(stamp(OasApi { id, document }, &owner).document);
        }
        let contexts = contexts.iter().map(|c| (*c).to_owned()).collect();
        Arc::new(Self { stage, contexts })
    }

    fn ids(&self) -> Vec<String> {
        self.stage.tyk().loaded().into_keys().collect()
    }

    fn drop_requests(&self, count: usize) {
        self.stage
            .tyk()
            .inject(TykFault::on("", "/").drop_before().times(count));
    }
}

fn connection(context: &Key) -> Connection {
    Connection {
        url: "http://tyk:8080".to_owned(),
        org: String::new(),
        mode: Mode::OpenSource,
        context: context.clone(),
        fingerprint: Fingerprint("f".to_owned()),
        fleet: Default::default(),
    }
}

#[async_trait]
impl Contexts for Tyk {
    async fn connection(&self, context: &Key, _: Secrets) -> Result<Arc<Connection>, TykError> {
        match self.contexts.contains(&context.to_string()) {
            true => Ok(Arc::new(connection(context))),
            false => Err(TykError::new(
                TykErrorClass::NoConnection,
                "OperatorContext does not exist",
            )),
        }
    }
}

/// GatewayClasses have named all contexts but `tyk/strange`.
#[async_trait]
impl Record for Tyk {
    async fn places(&self, context: &Key) -> Result<BTreeSet<String>, String> {
        Ok(match context.name.as_str() {
            "strange" => BTreeSet::new(),
            _ => BTreeSet::from([hash_tyk(&connection(context))]),
        })
    }
    async fn add(&self, _: &Connection) {}
}

fn way(tyk: &Arc<Tyk>) -> TykAccess {
    TykAccess {
        sync: Arc::new(tyk.stage.again().actors),
        contexts: Arc::<Tyk>::clone(tyk),
        record: Arc::<Tyk>::clone(tyk),
        cluster: "here".to_owned(),
        limit: Duration::from_secs(30),
    }
}

fn memory(ids: &[&str]) -> String {
    let place = TykPlace::of(&connection(&Key::new("tyk", "edge")));
    format!("{place}={}", ids.join(","))
}

/// Gateway API and the kinds of Tyk are served.
fn server() -> ApiServer {
    let server = crate::support::server(true);
    server
        .serve(ResourceDef::gateway_class())
        .serve(ResourceDef::gateway());
    server
}

fn entry(controller: &str, gateway: &str) -> Value {
    json!({
        "controllerName": controller,
        "parentRef": {"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": gateway},
        "conditions": [{"type": "Accepted", "status": "True", "reason": "Accepted", "message": "",
            "lastTransitionTime": "2026-01-01T00:00:00Z", "observedGeneration": 1}],
    })
}

fn route(server: &ApiServer, name: &str, finalizers: &[&str], memory: &str, parents: &[Value]) {
    let mut route = json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
        "metadata": {"namespace": "web", "name": name, "finalizers": finalizers, "annotations": {"team": "shop"}},
        "spec": {"parentRefs": [{"name": "public"}]},
    });
    if !memory.is_empty() {
        route["metadata"]["annotations"][ANNOTATION] = json!(memory);
    }
    server.create(route);
    if !parents.is_empty() {
        server.set_status("HTTPRoute", "web", name, json!({ "parents": parents }));
    }
}

fn class(server: &ApiServer, name: &str, controller: &str) {
    server.create(json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "GatewayClass",
        "metadata": {"name": name, "finalizers": [CLASS_FINALIZER]}, "spec": {"controllerName": controller},
    }));
    server.set_status(
        "GatewayClass",
        "",
        name,
        json!({
            "conditions": [condition("Accepted"), condition("SupportedVersion")],
            "supportedFeatures": [{"name": "Gateway"}],
        }),
    );
}

fn gateway(server: &ApiServer, name: &str, class: &str) {
    server.create(json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway", "metadata": {"namespace": "web", "name": name},
        "spec": {"gatewayClassName": class, "listeners": [{"name": "http", "port": 80, "protocol": "HTTP"}]},
    }));
    server.set_status(
        "Gateway",
        "web",
        name,
        json!({
            "conditions": [condition("Accepted"), condition("Programmed"), condition("example.org/Seen")],
            "addresses": [{"type": "IPAddress", "value": "192.0.2.1"}],
            "listeners": [{"name": "http", "attachedRoutes": 1, "conditions": []}],
        }),
    );
}

fn condition(kind: &str) -> Value {
    json!({"type": kind, "status": "True", "reason": kind.trim_start_matches("example.org/"), "message": "",
        "lastTransitionTime": "2026-01-01T00:00:00Z"})
}

fn get(server: &ApiServer, name: &str) -> Value {
    server.get("HTTPRoute", "web", name).unwrap()
}

fn types(object: &Value) -> Vec<String> {
    let conditions = object["status"]["conditions"].as_array().into_iter().flatten();
    conditions
        .map(|c| {
            format!(
                "{} {}",
                c["type"].as_str().unwrap(),
                c["status"].as_str().unwrap()
            )
        })
        .collect()
}

async fn run(server: &ApiServer, tyk: &Arc<Tyk>) -> Report {
    clean(&server.client_as(OPERATOR), CONTROLLER, Some(&way(tyk)))
        .await
        .unwrap()
}

#[tokio::test(start_paused = true)]
async fn apis_finalizers_memory_and_own_entries_go_and_no_others() {
    // Given two routes of the operator, one also another controller's, and one that is only another controller's
    let server = server();
    let tyk = Tyk::new(&["tyk/edge"], &[(A, "one"), (B, "one"), (C, "two")]).await;
    let foreign = entry("example.org/other", "elsewhere");
    let own = entry(CONTROLLER, "public");
    route(
        &server,
        "one",
        &[THEIRS, FINALIZER],
        &memory(&[A, B]),
        &[own.clone(), foreign.clone()],
    );
    route(&server, "two", &[FINALIZER], &memory(&[C]), &[own]);
    route(&server, "theirs", &[THEIRS], "", std::slice::from_ref(&foreign));
    class(&server, "tyk", CONTROLLER);
    class(&server, "other", "example.org/other");
    gateway(&server, "public", "tyk");
    gateway(&server, "elsewhere", "other");
    let mark = server.mark();
    // When it runs
    let report = run(&server, &tyk).await;
    // Then the APIs are deleted in the name of their routes
    assert_eq!(tyk.ids(), Vec::<String>::new());
    // And finalizer, memory and entries are gone, and what others wrote is there to the byte
    for (name, finalizers) in [
        ("one", json!([THEIRS])),
        ("two", Value::Null),
        ("theirs", json!([THEIRS])),
    ] {
        let route = get(&server, name);
        let has = route["metadata"]
            .get("finalizers")
            .cloned()
            .filter(|f| *f != json!([]));
        assert_eq!(has.unwrap_or_default(), finalizers, "{name}");
        assert_eq!(
            route["metadata"]["annotations"],
            json!({"team": "shop"}),
            "{name}"
        );
    }
    assert_eq!(get(&server, "one")["status"]["parents"], json!([foreign]));
    assert_eq!(get(&server, "two")["status"]["parents"], json!([]));
    // And the class can be deleted, and class and Gateway read as before; others' are untouched
    let ours = server.get("GatewayClass", "", "tyk").unwrap();
    assert!(
        ours["metadata"].get("finalizers").is_none_or(|f| *f == json!([])),
        "{ours}"
    );
    assert_eq!(types(&ours), ["Accepted Unknown"]);
    assert!(ours["status"].get("supportedFeatures").is_none(), "{ours}");
    let public = server.get("Gateway", "web", "public").unwrap();
    assert_eq!(types(&public), ["example.org/Seen True"]);
    assert!(
        public["status"].get("addresses").is_none() && public["status"].get("listeners").is_none(),
        "{public}"
    );
    let other = server.get("GatewayClass", "", "other").unwrap();
    assert_eq!(other["metadata"]["finalizers"], json!([CLASS_FINALIZER]));
    assert_eq!(
        types(&server.get("Gateway", "web", "elsewhere").unwrap()).len(),
        3
    );
    // And it says how much that was, in as many writes
    let expected = Report {
        deleted: 3,
        routes: 2,
        entries: 2,
        classes: 1,
        withdrawn: 2,
        ..Report::default()
    };
    assert_eq!(report, expected);
    assert_eq!(server.writes_since(mark).len(), 7);
    // When it runs again, then there is nothing to do
    let mark = server.mark();
    assert_eq!(run(&server, &tyk).await, Report::default());
    assert_eq!(server.writes_since(mark).len(), 0);
}

#[tokio::test(start_paused = true)]
async fn with_keep_apis_only_what_holds_objects_goes() {
    let server = server();
    let tyk = Tyk::new(&["tyk/edge"], &[(A, "one")]).await;
    let own = entry(CONTROLLER, "public");
    route(
        &server,
        "one",
        &[FINALIZER],
        &memory(&[A]),
        std::slice::from_ref(&own),
    );
    class(&server, "tyk", CONTROLLER);
    gateway(&server, "public", "tyk");
    // When it runs without a way to Tyk
    let report = clean(&server.client_as(OPERATOR), CONTROLLER, None)
        .await
        .unwrap();
    // Then both finalizers are gone
    assert_eq!((report.routes, report.classes, report.deleted), (1, 1, 0));
    // And the API, the annotation and the statuses stay, for an operator that comes back
    assert_eq!(tyk.ids().len(), 1);
    let one = get(&server, "one");
    assert_eq!(one["metadata"]["annotations"][ANNOTATION], json!(memory(&[A])));
    assert_eq!(one["status"]["parents"], json!([own]));
    assert_eq!(types(&server.get("Gateway", "web", "public").unwrap()).len(), 3);
    // When the APIs are to go too, later, then they are found
    let report = run(&server, &tyk).await;
    assert_eq!((report.deleted, report.entries, tyk.ids().len()), (1, 1, 0));
}

#[tokio::test(start_paused = true)]
async fn what_cannot_be_deleted_is_told_and_holds_nothing_up() {
    // Given a route whose Tyk does not answer, one whose context is gone, and one whose id names another owner's API
    let server = server();
    let tyk = Tyk::new(&["tyk/edge"], &[(A, "one"), (C, "stranger")]).await;
    tyk.drop_requests(usize::MAX);
    route(&server, "one", &[FINALIZER], &memory(&[A]), &[]);
    route(
        &server,
        "lost",
        &[FINALIZER],
        &memory(&[B]).replace("tyk/edge", "tyk/gone"),
        &[],
    );
    // When it runs
    let report = run(&server, &tyk).await;
    // Then both are named with the reason, and nothing is clean
    let said: Vec<String> = report.left.iter().map(ToString::to_string).collect();
    assert_eq!(
        said,
        [
            "left in Tyk: gwapi-bbbbbbbbbbbbbbbbbbbb of HTTPRoute web/lost, by OperatorContext tyk/gone: OperatorContext \
             does not exist",
            "left in Tyk: gwapi-aaaaaaaaaaaaaaaaaaaa of HTTPRoute web/one, by OperatorContext tyk/edge: \
             GET http://tyk:8080/tyk/apis/oas/gwapi-00000000000000000000: HTTP status server error (599 <unknown status code>)",
        ]
    );
    assert!(!report.is_clean());
    // And yet no finalizer is left, and the memory still names what is in Tyk
    for (name, id) in [("one", A), ("lost", B)] {
        let route = get(&server, name);
        assert!(
            route["metadata"]
                .get("finalizers")
                .is_none_or(|f| *f == json!([])),
            "{route}"
        );
        assert!(
            route["metadata"]["annotations"][ANNOTATION]
                .as_str()
                .unwrap()
                .contains(id)
        );
    }
    // When Tyk is up again, then a second run deletes what can be reached
    tyk.stage.tyk().clear_faults();
    let report = run(&server, &tyk).await;
    assert_eq!((report.deleted, report.left.len()), (1, 1));
    assert!(
        get(&server, "one")["metadata"]["annotations"]
            .get(ANNOTATION)
            .is_none()
    );
    // And cleanup reports the other owner's API, leaves it alone, forgets its id and does not fail
    server.delete("HTTPRoute", "web", "lost");
    route(&server, "copy", &[FINALIZER], &memory(&[C]), &[]);
    let report = run(&server, &tyk).await;
    assert_eq!(tyk.ids(), [format!("gwapi-{C}")]);
    assert_eq!((report.foreign.len(), report.is_clean()), (1, true));
    assert!(
        get(&server, "copy")["metadata"]["annotations"]
            .get(ANNOTATION)
            .is_none()
    );
}

#[tokio::test(start_paused = true)]
async fn an_api_that_is_recorded_under_two_urls_of_a_deleted_context_is_reported_once() {
    // Given a route that recorded its API before and after the context's URL was corrected, and the context is gone
    let server = server();
    let tyk = Tyk::new(&[], &[(A, "one")]).await;
    let recorded = format!("tyk/edge@00000000={A};{}", memory(&[A]));
    route(&server, "one", &[FINALIZER], &recorded, &[]);
    server.create(json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "GatewayClass", "metadata": {"name": "tyk"},
        "spec": {"controllerName": CONTROLLER, "parametersRef":
            {"group": "tyk.tyk.io", "kind": "OperatorContext", "namespace": "tyk", "name": "edge"}},
    }));
    // When the cleanup runs, then it reports one API, and the route keeps both records
    let report = run(&server, &tyk).await;
    assert_eq!(report.left.len(), 1, "{:#?}", report.left);
    let annotation = get(&server, "one")["metadata"]["annotations"][ANNOTATION].to_string();
    assert_eq!(annotation.matches(A).count(), 2, "{annotation}");
}

#[tokio::test(start_paused = true)]
async fn a_context_that_only_an_annotation_names_is_not_followed() {
    // Given a route that names a context which no class names, and none ever did
    let server = server();
    let tyk = Tyk::new(&["tyk/strange"], &[(A, "one")]).await;
    let strange = memory(&[A]).replace("tyk/edge", "tyk/strange");
    route(&server, "one", &[FINALIZER], &strange, &[]);
    // When it runs, then Tyk is not asked, the report names it, and the route is free
    let report = run(&server, &tyk).await;
    assert_eq!(
        (report.left.len(), report.routes, tyk.stage.log().len()),
        (1, 1, 0)
    );
    assert!(
        report.left[0].why.contains("no GatewayClass"),
        "{:?}",
        report.left
    );
    // When a class of the operator names it, then the API goes; a class of another one leads nowhere
    for (controller, left) in [("example.org/other", 1), (CONTROLLER, 0)] {
        server.create(json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "GatewayClass",
            "metadata": {"name": controller.replace('/', "-")},
            "spec": {"controllerName": controller, "parametersRef":
                {"group": "tyk.tyk.io", "kind": "OperatorContext", "namespace": "tyk", "name": "strange"}},
        }));
        let report = run(&server, &tyk).await;
        assert_eq!((report.left.len(), tyk.ids().len()), (left, left), "{controller}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_fault_that_passes_is_outlived() {
    // Given a Tyk that drops six requests, an entry that another controller writes meanwhile, and a route being
    // deleted
    let server = server();
    let tyk = Tyk::new(&["tyk/edge"], &[(A, "one"), (B, "dying")]).await;
    tyk.drop_requests(6);
    route(
        &server,
        "one",
        &[FINALIZER],
        &memory(&[A]),
        &[entry(CONTROLLER, "public")],
    );
    route(
        &server,
        "dying",
        &[FINALIZER],
        &memory(&[B]),
        &[entry(CONTROLLER, "public")],
    );
    server.delete("HTTPRoute", "web", "dying");
    let conflict = Matcher::verb(Verb::MergePatch).name("one");
    server.fault(conflict, Fault::Conflict, Times::Count(2));
    // When it runs, then everything is gone all the same, the dying route too
    let report = run(&server, &tyk).await;
    assert!(report.is_clean(), "{report:?}");
    assert_eq!((report.deleted, report.routes, tyk.ids().len()), (2, 2, 0));
    assert!(server.get("HTTPRoute", "web", "dying").is_none());
    assert_eq!(get(&server, "one")["status"]["parents"], json!([]));
    // Given a right that is missing, then the object is named, and the others are done
    route(&server, "two", &[FINALIZER], "", &[]);
    route(&server, "three", &[FINALIZER], "", &[]);
    let forbidden = Matcher::verb(Verb::MergePatch).name("two");
    server.fault(forbidden, Fault::Status(403), Times::Always);
    let report = run(&server, &tyk).await;
    assert_eq!((report.routes, report.refused.len()), (1, 1));
    assert!(
        report.refused[0].starts_with("HTTPRoute web/two: "),
        "{:?}",
        report.refused
    );
}

#[tokio::test(start_paused = true)]
async fn without_gateway_api_there_is_nothing_to_do() {
    let server = ApiServer::new();
    let tyk = Tyk::new(&[], &[]).await;
    assert_eq!(run(&server, &tyk).await, Report::default());
}

/// A definition with these targets, and an Accepted that each of these field managers wrote.
async fn definition(server: &ApiServer, name: &str, targets: &[(&str, &str)], managers: &[(&str, &str)]) {
    let kind = GroupVersionKind::gvk("tyk.tyk.io", "v1alpha1", "TykOasApiDefinition");
    let resource = ApiResource::from_gvk(&kind);
    let api: Api<DynamicObject> = Api::namespaced_with(server.client_as(OPERATOR), "web", &resource);
    let head = json!({
        "apiVersion": "tyk.tyk.io/v1alpha1", "kind": "TykOasApiDefinition", "metadata": {"namespace": "web", "name": name},
    });
    let mut whole = head.clone();
    whole["spec"] = json!({"tykOAS": {"configmapRef": {"name": "x", "keyName": "y"}}});
    if !targets.is_empty() {
        let of = |(kind, name): &(&str, &str)| json!({"group": "gateway.networking.k8s.io", "kind": kind, "name": name});
        whole["spec"]["targetRefs"] = targets.iter().map(of).collect();
    }
    server.create(whole);
    for (manager, kind) in managers {
        let mut said = head.clone();
        said["status"] = json!({"conditions": [condition(kind)]});
        api.patch_status(name, &PatchParams::apply(manager), &Patch::Apply(said))
            .await
            .unwrap();
    }
}

/// The field manager of every installation.
const SPEAKER: (&str, &str) = ("routewright-tyk-oas-definition", "Accepted");

fn said_of(server: &ApiServer, name: &str) -> Vec<String> {
    types(&server.get("TykOasApiDefinition", "web", name).unwrap())
}

#[tokio::test(start_paused = true)]
async fn what_is_said_of_a_definition_goes_if_the_operator_said_it() {
    // Given two definitions, one judged by the operator beside another one's condition, the other by Tyk Operator
    let server = server();
    definition(&server, "ours", &[], &[SPEAKER, ("other", "example.org/Seen")]).await;
    definition(&server, "theirs", &[], &[("tyk-operator", "Accepted")]).await;
    // When it runs
    let tyk = Tyk::new(&[], &[]).await;
    let report = run(&server, &tyk).await;
    // Then only the operator's conditions are gone
    assert_eq!((report.withdrawn, report.is_clean()), (1, true));
    assert_eq!(said_of(&server, "ours"), ["example.org/Seen True"]);
    assert_eq!(said_of(&server, "theirs"), ["Accepted True"]);
    assert_eq!(run(&server, &tyk).await, Report::default());
}

/// A class that leads to an OperatorContext, and whose installation runs.
fn leading_class(server: &ApiServer, name: &str, controller: &str) {
    server.create(json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "GatewayClass", "metadata": {"name": name},
        "spec": {"controllerName": controller, "parametersRef":
            {"group": "tyk.tyk.io", "kind": "OperatorContext", "namespace": "tyk", "name": "edge"}},
    }));
    let status = json!({"conditions": [condition("Accepted")]});
    server.set_status("GatewayClass", "", name, status);
}

#[tokio::test(start_paused = true)]
async fn connected_goes_from_classes_and_from_contexts_that_no_other_installation_uses() {
    // Given a class and three contexts: ours, another installation's, and one with another controller's Connected
    let server = server();
    server.namespace("tyk");
    class(&server, "tyk", CONTROLLER);
    leading_class(&server, "beside", "example.org/beside");
    let mut ours = condition("Connected");
    ours["message"] = json!("OperatorContext tyk/main: Tyk at http://tyk answers");
    server.set_status("GatewayClass", "", "tyk", json!({"conditions": [ours]}));
    for (name, connected) in [
        ("main", &ours),
        ("edge", &ours),
        ("theirs", &condition("Connected")),
    ] {
        server.create(
            json!({"apiVersion": "tyk.tyk.io/v1alpha1", "kind": "OperatorContext",
            "metadata": {"namespace": "tyk", "name": name}, "spec": {}}),
        );
        let status =
            json!({"conditions": [connected, condition("Seen")], "linked_api_definitions": [{"name": "a"}]});
        server.set_status("OperatorContext", "tyk", name, status);
    }
    // When it runs, then only the operator's own condition goes
    let report = run(&server, &Tyk::new(&[], &[]).await).await;
    assert_eq!((report.withdrawn, report.is_clean()), (2, true));
    let class = types(&server.get("GatewayClass", "", "tyk").unwrap());
    assert!(!class.contains(&"Connected True".to_owned()), "{class:?}");
    let context = |name| server.get("OperatorContext", "tyk", name).unwrap();
    assert_eq!(types(&context("main")), ["Seen True"]);
    assert_eq!(
        context("main")["status"]["linked_api_definitions"],
        json!([{"name": "a"}])
    );
    for name in ["edge", "theirs"] {
        assert_eq!(types(&context(name)), ["Connected True", "Seen True"]);
    }
}

fn bare_gateway(server: &ApiServer, name: &str, class: &str) {
    server.create(json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway", "metadata": {"namespace": "web", "name": name},
        "spec": {"gatewayClassName": class, "listeners": [{"name": "http", "port": 80, "protocol": "HTTP"}]},
    }));
}

fn route_on(server: &ApiServer, name: &str, gateways: &[&str]) {
    let parents: Vec<Value> = gateways.iter().map(|name| json!({ "name": name })).collect();
    server.create(json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": {"namespace": "web", "name": name},
        "spec": {"parentRefs": parents},
    }));
}

#[tokio::test(start_paused = true)]
async fn a_definition_that_another_installation_speaks_for_is_left_alone() {
    // Given two installations, each with a class, a Gateway and a route, and a class of neither that is no Tyk's
    let server = server();
    let beside = "example.org/beside";
    leading_class(&server, "tyk", CONTROLLER);
    leading_class(&server, "beside", beside);
    class(&server, "other", "example.org/other");
    bare_gateway(&server, "public", "tyk");
    bare_gateway(&server, "far", "beside");
    bare_gateway(&server, "elsewhere", "other");
    route_on(&server, "one", &["public"]);
    route_on(&server, "two", &["far"]);
    route_on(&server, "both", &["far", "public"]);
    // And definitions whose first owned target belongs to the other installation, to both or to us, or that have no owned
    // target
    let theirs: [(&str, &[(&str, &str)]); 4] = [
        ("both", &[("HTTPRoute", "both")]),
        ("far", &[("Gateway", "far")]),
        ("two", &[("HTTPRoute", "two"), ("HTTPRoute", "one")]),
        (
            "later",
            &[
                ("Gateway", "elsewhere"),
                ("HTTPRoute", "gone"),
                ("Gateway", "far"),
                ("Gateway", "public"),
            ],
        ),
    ];
    let ours: [(&str, &[(&str, &str)]); 4] = [
        ("public", &[("Gateway", "public"), ("Gateway", "far")]),
        ("one", &[("HTTPRoute", "one"), ("HTTPRoute", "two")]),
        ("nonesuch", &[("Gateway", "elsewhere"), ("HTTPRoute", "gone")]),
        ("before", &[]),
    ];
    for (name, targets) in theirs.iter().chain(&ours) {
        definition(&server, name, targets, &[SPEAKER]).await;
    }
    // When the one is cleaned up
    let tyk = Tyk::new(&[], &[]).await;
    let mark = server.mark();
    let report = run(&server, &tyk).await;
    // Then it takes its own words back, and does not touch what the other one says
    assert!(report.is_clean(), "{report:?}");
    for (name, _) in ours {
        assert_eq!(said_of(&server, name), [] as [&str; 0], "{name}");
    }
    for (name, _) in theirs {
        assert_eq!(said_of(&server, name), ["Accepted True"], "{name}");
    }
    // The class and the four
    assert_eq!((report.withdrawn, server.writes_since(mark).len()), (5, 5));
    // When the other one is cleaned up too, then nothing is left, though both classes are there
    let report = clean(&server.client_as(OPERATOR), beside, Some(&way(&tyk)))
        .await
        .unwrap();
    assert_eq!((report.withdrawn, report.is_clean()), (5, true));
    for (name, _) in theirs {
        assert_eq!(said_of(&server, name), [] as [&str; 0], "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn listener_sets_of_own_gateways_are_reset_only_with_their_extension() {
    let server = server();
    server.serve(ResourceDef::listener_set());
    class(&server, "tyk", CONTROLLER);
    for (name, class) in [("public", "tyk"), ("elsewhere", "other")] {
        gateway(&server, name, class);
        server.set_status(
            "Gateway",
            "web",
            name,
            json!({"attachedListenerSets": 1, "conditions": [condition("Accepted")]}),
        );
        server.create(json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "ListenerSet",
            "metadata": {"namespace": "web", "name": name}, "spec": {"parentRef": {"name": name}},
        }));
        server.set_status(
            "ListenerSet",
            "web",
            name,
            json!({"conditions": [condition("Accepted")]}),
        );
    }
    let accepted = |name| types(&server.get("ListenerSet", "web", name).unwrap()).remove(0);
    let tyk = Tyk::new(&[], &[]).await;
    run(&server, &tyk).await;
    assert_eq!(accepted("public"), "Accepted True");
    let gateway = server.get("Gateway", "web", "public").unwrap();
    assert_eq!(gateway["status"].get("attachedListenerSets"), None);
    let (client, extensions) = (server.client_as(OPERATOR), "listener-sets".parse().unwrap());
    clean_with(&client, CONTROLLER, Some(&way(&tyk)), extensions)
        .await
        .unwrap();
    assert_eq!(
        [accepted("public"), accepted("elsewhere")],
        ["Accepted Unknown", "Accepted True"]
    );
}

#[tokio::test(start_paused = true)]
async fn the_context_of_a_data_plane_is_followed_without_a_record() {
    // Given an API in the Tyk of a context that the record lacks
    let server = server();
    server.namespace("tyk");
    let tyk = Tyk::new(&["tyk/strange"], &[(A, "one")]).await;
    let place = TykPlace::of(&connection(&Key::new("tyk", "strange")));
    route(&server, "one", &[FINALIZER], &format!("{place}={A}"), &[]);
    class(&server, "tyk", CONTROLLER);
    let parameters =
        json!({"group": "tyk.tyk.io", "kind": "OperatorContext", "namespace": "tyk", "name": "edge"});
    server.edit(
        "GatewayClass",
        "",
        "tyk",
        json!({"spec": {"parametersRef": parameters}}),
    );
    run(&server, &tyk).await;
    assert_eq!(tyk.ids().len(), 1);
    // when the class's context names that context in an entry, then the API is deleted
    server.create(json!({
        "apiVersion": "tyk.tyk.io/v1alpha1", "kind": "OperatorContext", "metadata": {"namespace": "tyk", "name": "edge"},
        "spec": {"dataPlanes": [{"contextName": "strange"}]},
    }));
    run(&server, &tyk).await;
    assert_eq!(tyk.ids(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn grpc_routes_and_policies_are_cleaned_also_after_their_extensions_were_disabled() {
    let (server, group) = (server(), "gateway.networking.k8s.io");
    let tyk = Tyk::new(&["tyk/edge"], &[(A, "one"), (B, "grpc:one")]).await;
    class(&server, "tyk", CONTROLLER);
    route(&server, "one", &[FINALIZER], &memory(&[A]), &[]);
    let (own, foreign) = (
        entry(CONTROLLER, "public"),
        entry("example.org/other", "elsewhere"),
    );
    let kinds = [
        ("GRPCRoute", "grpcroutes", "parents"),
        ("BackendTLSPolicy", "backendtlspolicies", "ancestors"),
    ];
    for (kind, plural, list) in kinds {
        server.serve(ResourceDef::custom(group, "v1", kind, plural));
        server.create(json!({"apiVersion": format!("{group}/v1"), "kind": kind, "metadata": {"namespace": "web", "name": "one"}}));
        server.set_status(kind, "web", "one", json!({list: [own, foreign]}));
    }
    let marks = json!({"finalizers": [FINALIZER], "annotations": {ANNOTATION: memory(&[B])}});
    server.edit("GRPCRoute", "web", "one", json!({"metadata": marks}));
    let report = run(&server, &tyk).await;
    assert_eq!(
        (report.deleted, report.routes, report.grpc_routes, report.entries),
        (2, 1, 1, 2)
    );
    assert_eq!(tyk.ids(), [""; 0]);
    for (kind, _, list) in kinds {
        let object = server.get(kind, "web", "one").unwrap();
        assert_eq!(object["status"][list], json!([foreign]));
        assert!(
            object["metadata"]["finalizers"][0].is_null()
                && object["metadata"]["annotations"][ANNOTATION].is_null()
        );
    }
}
