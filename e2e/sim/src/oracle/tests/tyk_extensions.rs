//! Gateway API on Tyk with extensions: two routes with a header match at one path, in hand-written documents.

use serde_json::{Value, json};

use super::{
    tyk::{URL, document, platform, route},
    *,
};

const SETTINGS: &str = "x-tyk-api-gateway";
/// The numbers of the documents of `shop`. Those of `team` are 10 higher, and `team` has no plain leaf.
const SELECTOR: u32 = 1;
const DISPATCHER: u32 = 2;
const LEAF: u32 = 3;
const PLAIN: u32 = 4;

fn id(number: u32) -> String {
    format!("gwapi-{number:020}")
}

/// Builds a public API with a listen path, or an internal one.
fn build_api(number: u32, listen: Option<String>, url: &str) -> Value {
    let (mut api, id) = (document(if number < 10 { "shop" } else { "team" }), id(number));
    api["info"]["title"] = json!(id);
    api[SETTINGS] = json!({
        "info": {"id": id, "name": id, "state": {"active": true, "internal": listen.is_none()}},
        "server": {"listenPath": {"value": listen.as_deref().unwrap_or("/")},
                   "customDomain": {"name": "{h:(?i)shop[.]example[.]com[.]?}"}},
        "upstream": {"url": url},
    });
    api
}

fn name_url(service: &str) -> String {
    format!("http://{service}.web.svc.cluster.local:80")
}

fn build_chain(offset: u32, service: &str) -> [Value; 3] {
    let trigger = |header: &str, leaf: u32| json!({"rules": [{"in": "requestContext", "name": header, "pattern": "^1$"}], "rewriteTo": format!("/rw-{leaf}$1")});
    let rewrite = json!({"urlRewrite": {"rewriteTo": format!("/rw-{PLAIN}$1"),
                                        "triggers": [trigger("trigger-0-Shop-0", LEAF), trigger("trigger-0-Team-0", LEAF + 10)]}});
    let listen = format!("/orders{{p{offset:02}:/|$}}");
    let mut selector = build_api(
        SELECTOR + offset,
        Some(listen),
        &format!("tyk://{}", id(DISPATCHER + offset)),
    );
    selector[SETTINGS]["middleware"] =
        json!({"operations": {"get": rewrite, "post": rewrite, "put": rewrite}});
    let mut dispatcher = build_api(DISPATCHER + offset, None, "http://unresolved.backend.invalid");
    let versions = [LEAF, LEAF + 10, PLAIN]
        .map(|leaf| json!({"name": format!("rw-{leaf}"), "id": id(leaf).to_uppercase()}));
    dispatcher[SETTINGS]["info"]["versioning"] =
        json!({"location": "url", "default": "self", "versions": versions});
    let missing = json!({"mockResponse": {"code": 404}});
    dispatcher[SETTINGS]["middleware"] =
        json!({"operations": {"get": missing, "post": missing, "put": missing}});
    [
        selector,
        dispatcher,
        build_api(LEAF + offset, None, &name_url(service)),
    ]
}

fn build_route(name: &str, service: &str, numbers: &[u32]) -> Value {
    let (mut route, backends) = (route(name), json!([{"name": service, "port": 80}]));
    let matches = json!([{"path": {"value": "/orders"}, "headers": [{"name": name, "value": "1"}]}]);
    let mut rules = vec![json!({"matches": matches, "backendRefs": backends})];
    rules.extend(numbers.contains(&PLAIN).then(|| json!({"backendRefs": backends})));
    route["spec"]["rules"] = json!(rules);
    let count = if rules.len() == 1 { "1 match" } else { "2 matches" };
    route["status"]["parents"][0]["conditions"][0]["message"] = json!(count);
    let ids: Vec<String> = numbers.iter().map(|number| format!("{number:020}")).collect();
    route["metadata"]["annotations"] =
        json!({"routewright.dev/tyk-apis": format!("web/tyk@1={};#1", ids.join(","))});
    route
}

fn served() -> Snapshot {
    let mut objects = platform();
    objects.push(build_route("shop", "backend", &[1, 2, 3, 4]));
    objects.push(build_route("team", "other", &[11, 12, 13]));
    let mut snapshot = world(objects);
    set(
        &mut snapshot,
        "Gateway",
        "public",
        "/status/listeners/0/attachedRoutes",
        json!(2),
    );
    snapshot.installations[0].tyk.as_mut().unwrap().extensions = true;
    let plain = build_api(PLAIN, Some("/{p:/|$|[^/]}".to_owned()), &name_url("backend"));
    let documents = [
        &build_chain(0, "backend")[..],
        &build_chain(10, "other"),
        &[plain],
    ]
    .concat();
    snapshot.tyk.insert(URL.to_owned(), documents);
    snapshot
}

fn documents(snapshot: &mut Snapshot) -> &mut Vec<Value> {
    snapshot.tyk.get_mut(URL).unwrap()
}

fn settings(snapshot: &mut Snapshot, number: u32) -> &mut Value {
    let mut all = documents(snapshot).iter_mut().map(|api| &mut api[SETTINGS]);
    all.find(|api| api["info"]["id"] == id(number)).unwrap()
}

fn triggers(snapshot: &mut Snapshot, number: u32) -> &mut Vec<Value> {
    let rewrite = &mut settings(snapshot, number)["middleware"]["operations"]["get"]["urlRewrite"];
    rewrite["triggers"].as_array_mut().unwrap()
}

fn remove_api(snapshot: &mut Snapshot, number: u32) {
    documents(snapshot).retain(|api| api[SETTINGS]["info"]["id"] != id(number));
}

/// Attaches a definition with authentication to `team`.
fn closed() -> Snapshot {
    let (mut snapshot, server) = (served(), json!({"authentication": {"enabled": true}}));
    let document = json!({"paths": {}, SETTINGS: {"server": server}});
    let metadata = json!({"namespace": "web", "name": "keys", "generation": 1});
    let accepted =
        json!({"type": "Accepted", "status": "True", "reason": "Attached", "observedGeneration": 1});
    snapshot.objects.extend([
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"oas": document.to_string()}}),
        json!({"apiVersion": "tyk.tyk.io/v1alpha1", "kind": "TykOasApiDefinition", "metadata": metadata,
               "spec": {"tykOAS": {"configmapRef": {"name": "keys", "keyName": "oas"}},
                        "targetRefs": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "team"}]},
               "status": {"conditions": [accepted]}}),
    ]);
    settings(&mut snapshot, LEAF + 10)["server"]["authentication"] = server["authentication"].clone();
    snapshot
}

#[test]
fn documents_that_mean_what_the_routes_say_are_right() {
    let rules = [
        "tyk.request",
        "tyk.chain.copies",
        "tyk.chain.reference",
        "tyk.chain.reached",
        "tyk.chain.recorded",
        "tyk.leftover",
    ];
    assert!(right(&served(), &rules).skipped.is_empty());
    right(
        &closed(),
        &["tyk.request.authentication", "tyk.chain.authentication"],
    );
}

#[test]
fn each_wrong_document_is_found() {
    each_is_found(
        served,
        &[
            ("tyk.request", |s| {
                settings(s, LEAF)["upstream"]["url"] = json!(name_url("other"))
            }),
            // Both copies prefer the younger route.
            ("tyk.request", |s| {
                [SELECTOR, SELECTOR + 10]
                    .into_iter()
                    .for_each(|copy| triggers(s, copy).reverse())
            }),
            // The shorter prefix outranks the selectors.
            ("tyk.request", |s| {
                settings(s, PLAIN)["server"]["listenPath"]["value"] = json!("/{pxxxxxxxxxx:/|$|[^/]}")
            }),
            ("tyk.request", |s| {
                settings(s, PLAIN)["server"]["port"] = json!(9001)
            }),
            ("tyk.chain.copies", |s| _ = triggers(s, SELECTOR + 10).pop()),
            ("tyk.chain.reference", |s| remove_api(s, LEAF + 10)),
            ("tyk.chain.reached", |s| remove_api(s, SELECTOR + 10)),
            ("tyk.chain.recorded", |s| {
                set(s, "HTTPRoute", "team", "/metadata/annotations", json!({}))
            }),
            ("tyk.leftover", |s| {
                documents(s).push(build_api(5, Some("/old{p:$}".to_owned()), &name_url("backend")))
            }),
        ],
    );
}

#[test]
fn a_leaf_without_its_authentication_is_found() {
    let open: fn(&mut Snapshot) = |s| settings(s, LEAF + 10)["server"]["authentication"] = Value::Null;
    each_is_found(
        closed,
        &[
            ("tyk.request.authentication", open),
            ("tyk.chain.authentication", open),
        ],
    );
}
