//! Stories about attached definitions with extensions: no way around their authentication, also while they are broken.

use routewright_tyk::{objects::Kind, translate::identity};
use serde_json::{Value, json};

use super::site::{Site, context, edge, object, on_each_gateway, route, spec, yaml};

/// Builds a definition for `red/shop` that asks for a key, and validates the parameter `n` of `/items`.
pub(crate) fn with_key() -> [Value; 2] {
    let document = "
openapi: 3.0.3
info: {title: access, version: 1.0.0}
paths:
  /items:
    get:
      operationId: list
      parameters: [{name: 'n', in: query, required: true, schema: {type: integer}}]
      responses: {'200': {description: ok}}
components: {securitySchemes: {key: {type: apiKey, in: header, name: Authorization}}}
security: [{key: []}]
x-tyk-api-gateway:
  server: {authentication: {enabled: true, securitySchemes: {key: {enabled: true}}}}
  middleware: {operations: {list: {validateRequest: {enabled: true, errorResponseCode: 422}}}}";
    let mut map = object("v1", "ConfigMap", "red/access", 0, Value::Null);
    map["data"] = json!({"oas.yaml": document});
    let spec = yaml(
        "{tykOAS: {configmapRef: {name: access, keyName: oas.yaml}},
          targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: shop}]}",
    );
    [
        map,
        object(
            "tyk.tyk.io/v1alpha1",
            "TykOasApiDefinition",
            "red/access",
            0,
            spec,
        ),
    ]
}

/// Creates a key for the APIs of `red/shop` that authenticate.
pub(crate) fn create_key(site: &Site) -> String {
    create_key_for(site, "red/shop")
}

pub(crate) fn create_key_for(site: &Site, route: &str) -> String {
    let plans = site
        .cluster
        .verdict(route)
        .apis
        .iter()
        .filter(|plan| plan.base.is_some());
    let right = |id: String| {
        (
            id.clone(),
            json!({"api_id": id, "api_name": id, "versions": ["Default"]}),
        )
    };
    let rights: serde_json::Map<String, Value> = plans.map(identity).map(right).collect();
    let body = json!({"rate": 1000, "per": 1, "quota_max": -1, "expires": -1, "access_rights": rights});
    let answer = site
        .gateway
        .control("POST", "/tyk/keys", body.to_string().as_bytes());
    serde_json::from_str::<Value>(&answer.body).unwrap()["key"]
        .as_str()
        .unwrap()
        .to_owned()
}

const BETA: &str = "{path: {value: /orders/beta}, headers: [{name: x-beta, value: '1'}]}";

fn apply_shop_and_neighbour(site: &mut Site, header: &str) {
    let neighbour = format!("{{path: {{value: /orders/beta}}, headers: [{{name: {header}, value: '1'}}]}}");
    site.apply([
        route(
            "red/shop",
            1,
            spec(&["shop.test"], &[("a", "{path: {value: /orders}}"), ("b", BETA)]),
        ),
        route(
            "blue/neighbour",
            2,
            spec(&["shop.test"], &[("c", &neighbour), ("c", "{}")]),
        ),
    ]);
}

#[test]
fn authentication_applies_on_every_way_to_a_leaf() {
    on_each_gateway("header-match", |site| {
        apply_shop_and_neighbour(site, "x-other");
        let open = site.cluster.list_ids("red/shop");
        site.apply(with_key());
        let plans = site.cluster.verdict("red/shop").apis.iter();
        assert!(
            plans
                .filter(|plan| plan.base.is_some())
                .all(|plan| open.contains(&identity(plan))),
            "ids are stable"
        );
        site.expect(
            &[],
            &[
                ("GET shop.test/orders", "401"),
                ("GET shop.test/orders/beta", "401"),
                ("GET shop.test/", "c"),
            ],
        );
        site.expect(&[("X-Beta", "1")], &[("GET shop.test/orders/beta", "401")]);
        site.expect(&[("X-Other", "1")], &[("GET shop.test/orders/beta", "c")]);
        let key = create_key(site);
        site.expect(
            &[("Authorization", &key)],
            &[
                ("GET shop.test/orders/x", "a"),
                ("GET shop.test/orders/beta", "a"),
            ],
        );
        let answer = site.ask(
            "GET shop.test/orders/beta/x?q",
            &[("Authorization", &key), ("X-Beta", "1")],
        );
        assert_eq!(
            (answer.name_backend(), answer.target()),
            ("b".to_owned(), "/orders/beta/x?q".to_owned())
        );
        // The stand-in validates no query.
        if site.is_real {
            let cases = [
                ("GET shop.test/orders/items?n=x", "422"),
                ("GET shop.test/orders/items?n=1", "a"),
            ];
            site.expect(&[("Authorization", &key)], &cases);
        }
    });
}

#[test]
fn a_broken_definition_keeps_its_route_closed_and_does_not_freeze_a_neighbour() {
    on_each_gateway("header-match", |site| {
        site.cluster.set(with_key());
        apply_shop_and_neighbour(site, "x-old");
        site.cluster.delete(Kind::ConfigMap, "red/access");
        assert_eq!(
            site.apply([]),
            2,
            "both selectors now take the leaves for ones that check scopes"
        );
        assert!(
            site.cluster
                .conditions("red/shop")
                .contains("BaseDocumentUnresolved")
        );
        apply_shop_and_neighbour(site, "x-new");
        site.expect(
            &[("X-New", "1")],
            &[
                ("GET shop.test/orders/beta", "c"),
                ("GET shop.test/orders", "401"),
            ],
        );
        site.expect(
            &[("X-Old", "1"), ("X-Beta", "1")],
            &[("GET shop.test/orders/beta", "401")],
        );
        // Without a connection, nothing is removed either.
        let mut unreadable = context(json!({}));
        unreadable["spec"]["secretRef"] = json!({"name": "absent"});
        assert_eq!(site.apply([unreadable]), 0);
        assert!(
            site.cluster
                .conditions("blue/neighbour")
                .contains("EnvironmentUnresolved")
        );
    });
}

#[test]
fn a_paused_route_keeps_its_backends_and_does_not_block_a_neighbour() {
    on_each_gateway("header-match", |site| {
        apply_shop_and_neighbour(site, "x-other");
        // when the older route, which owns the shared API, is paused with other backends
        let rules = [("b", "{path: {value: /orders}}"), ("a", BETA)];
        let mut paused = route("red/shop", 1, spec(&["shop.test"], &rules));
        paused["metadata"]["annotations"] = json!({"routewright.dev/reconcile": "paused"});
        let mut gateway = edge(yaml("[{name: http, port: 80, protocol: HTTP}]"));
        gateway["metadata"]["annotations"] = json!({"routewright.dev/allow-pause": "true"});
        site.apply([gateway, paused]);
        // and the neighbour changes its header
        let neighbour = "{path: {value: /orders/beta}, headers: [{name: x-new, value: '1'}]}";
        site.apply([route(
            "blue/neighbour",
            2,
            spec(&["shop.test"], &[("c", neighbour)]),
        )]);
        // then only the neighbour's change reaches the gateway
        site.expect(&[], &[("GET shop.test/orders", "a")]);
        site.expect(&[("X-Beta", "1")], &[("GET shop.test/orders/beta", "b")]);
        site.expect(&[("X-New", "1")], &[("GET shop.test/orders/beta", "c")]);
        site.expect(&[("X-Other", "1")], &[("GET shop.test/orders/beta", "a")]);
    });
}

/// [`with_key`] without its operation.
fn with_bare_key() -> [Value; 2] {
    let mut objects = with_key();
    let mut document = yaml(objects[0]["data"]["oas.yaml"].as_str().unwrap());
    (document["paths"], document["x-tyk-api-gateway"]["middleware"]) = (json!({}), json!({}));
    objects[0]["data"]["oas.yaml"] = json!(document.to_string());
    objects
}

#[test]
fn a_definition_without_paths_needs_no_forwarder_and_no_neighbour_takes_its_path() {
    on_each_gateway("all", |site| {
        site.apply([route(
            "red/shop",
            1,
            spec(&["shop.test"], &[("a", "{path: {value: /admin}}")]),
        )]);
        site.apply(with_key());
        let key = create_key(site);
        assert_eq!(site.cluster.verdict("red/shop").apis.len(), 2);
        // When the definition loses its paths, then one API is left, which the older key names
        site.apply(with_bare_key());
        assert_eq!(site.cluster.verdict("red/shop").apis.len(), 1);
        // And neighbours with shorter paths and wider hosts change none of its documents
        let everything = [("b", "{path: {value: /}}")];
        let neighbours = [("blue/same", "shop.test"), ("blue/wide", "*.test")];
        assert_eq!(
            site.apply(neighbours.map(|(name, host)| route(name, 0, spec(&[host], &everything)))),
            2
        );
        site.expect(
            &[],
            &[
                ("GET shop.test/admin/x", "401"),
                ("GET shop.test/admin", "401"),
                ("GET shop.test/adminx", "b"),
            ],
        );
        site.expect(&[("Authorization", &key)], &[("GET shop.test/admin/x", "a")]);
    });
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn the_allowed_urls_of_a_key_count_from_the_path_of_the_route() {
    super::site::on_a_real_gateway("all", |site| {
        site.apply(with_bare_key());
        for folder in ["", "/admin"] {
            let matched = format!("{{path: {{value: '/{}'}}}}", folder.trim_start_matches('/'));
            site.apply([route("red/shop", 1, spec(&["shop.test"], &[("a", &matched)]))]);
            let id = identity(&site.cluster.verdict("red/shop").apis[0]);
            let urls = json!([{"url": "/list", "methods": ["GET"]}]);
            let session = json!({"access_rights": {&id: {"api_id": id, "versions": ["Default"], "allowed_urls": urls}}});
            let created = site
                .gateway
                .control("POST", "/tyk/keys/create", session.to_string().as_bytes());
            let created: Value = serde_json::from_str(&created.body).unwrap();
            let key = [("Authorization", created["key"].as_str().unwrap())];
            for (path, wanted) in [("/list", "a"), ("/xlist", "403"), ("/other", "403")] {
                site.expect(&key, &[(&format!("GET shop.test{folder}{path}"), wanted)]);
            }
        }
    });
}
