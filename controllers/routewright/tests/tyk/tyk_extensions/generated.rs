//! Stories about the operations of an attached document: where their checks apply, what they let pass, and what the status says.

use routewright_tyk::{model::LIMITED, objects::Kind, translate::EXTENSION};
use serde_json::{Value, json};

use super::{
    attached::with_key,
    site::{Cluster, Site, object, on_a_real_gateway, on_each_gateway, parse_key, route, spec, yaml},
    wire::{self, Answer},
};

pub(super) const ZOO: &str = include_str!("generated.yaml");
const JSON: &str = "application/json";
const FORM: &str = "application/x-www-form-urlencoded";

/// Builds a ConfigMap and a definition for the route with the same name. `options` is `spec.openAPI`.
pub(super) fn attach(key: &str, text: &str, options: &str) -> [Value; 2] {
    let (_, name) = key.split_once('/').unwrap();
    let mut map = object("v1", "ConfigMap", key, 0, Value::Null);
    map["data"] = json!({"openapi": text});
    let mut spec = json!({
        "tykOAS": {"configmapRef": {"name": name, "keyName": "openapi"}},
        "targetRefs": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": name}],
    });
    if !options.is_empty() {
        spec["openAPI"] = yaml(options);
    }
    [
        map,
        object("tyk.tyk.io/v1alpha1", "TykOasApiDefinition", key, 0, spec),
    ]
}

pub(super) fn extend(middleware: &str) -> String {
    format!("{ZOO}{EXTENSION}: {{middleware: {middleware}}}")
}

fn zoo_at(paths: &[&str]) -> Value {
    let matches = Vec::from_iter(paths.iter().map(|path| format!("{{path: {{value: {path}}}}}")));
    let rules = Vec::from_iter(matches.iter().map(|matched| ("a", matched.as_str())));
    route("red/zoo", 1, spec(&["zoo.test"], &rules))
}

fn send(site: &Site, request: &str, content_type: &str, body: &str) -> Answer {
    let (method, path) = request.split_once(' ').unwrap();
    let headers = [("Host", "zoo.test"), ("Content-Type", content_type)];
    wire::send(
        site.gateway.address(),
        method,
        &format!("/api/v3{path}"),
        &headers,
        body.as_bytes(),
    )
}

fn read_verdict(cluster: &Cluster) -> String {
    let condition = &cluster.model.definition(&parse_key("red/zoo")).unwrap().condition;
    format!("{}: {}", condition.reason, condition.message)
}

fn list_warnings(cluster: &Cluster) -> String {
    let notices = cluster.verdict("red/zoo").notices.iter();
    notices
        .map(|one| format!("{}: {}\n", one.reason, one.message))
        .collect()
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn a_valid_request_arrives_unchanged_and_an_invalid_one_gets_json() {
    for extensions in ["", "all"] {
        on_a_real_gateway(extensions, |site| {
            site.cluster.set(attach("red/zoo", ZOO, "{}"));
            for paths in [&["/"][..], &["/api"], &["/api/v3", "/api/v3/pets"]] {
                site.apply([zoo_at(paths)]);
                expect_valid_requests(site);
                expect_invalid_requests(site);
            }
        });
    }
}

fn expect_valid_requests(site: &Site) {
    for (request, content_type, body) in [
        ("PATCH /pets/7", JSON, r#"{ "name" : "Bär" }"#),
        (
            "POST /pets",
            JSON,
            r#"{"name":"a","young":[{"name":"b","young":[]}],"parent":7,"default":null}"#,
        ),
        (
            "POST /pets",
            JSON,
            r#"{"name":"a","born":"2020-01-02T03:04:05","price":19.99,"pin":"1"}"#,
        ),
        (
            "POST /pets",
            JSON,
            r#"{"name":"a","extra":null,"parent":null,"place":[1.5],"kind":"pet"}"#,
        ),
        ("GET /pets?size=2&any=x&b=%20", JSON, ""),
        ("GET /pets?part=5&tags=", JSON, ""),
        ("POST /pets", JSON, r#"{"name":"a","chip":{"v":1},"pair":[1,2]}"#),
        ("GET /pets/mine", JSON, ""),
        ("GET /pets/mine/", JSON, ""),
        ("GET /photos/7.png", JSON, ""),
        ("POST /login", FORM, "user=kim&z=%7e"),
        ("POST /login", FORM, "user=kim&grant=password&scope="),
        (
            "POST /photos/",
            "multipart/form-data; boundary=b",
            "--b\r\nContent-Type: image/png\r\n\r\nx\r\n--b--",
        ),
    ] {
        let echo = send(site, request, content_type, body).echo();
        assert_eq!(echo["body"], body);
        assert_eq!(
            echo["target"],
            format!("/api/v3{}", request.split_once(' ').unwrap().1)
        );
    }
}

fn expect_invalid_requests(site: &Site) {
    let long = format!("GET /pets/{}", "x".repeat(3_000));
    for (request, content_type, body, cause) in [
        ("PATCH /pets/7", JSON, r#"{"name":1}"#, "doesn't match"),
        ("PATCH /pets/7/", JSON, r#"{"name":"a b"}"#, "/name"),
        ("POST /pets/", JSON, r#"{"name":"a","default":true}"#, "/default"),
        ("POST /pets", JSON, r#"{"name":"a","kind":"toy"}"#, "/kind"),
        ("POST /pets", JSON, "{'", "decode"),
        ("POST /pets", "application/xml", "<a/>", "validation"),
        ("GET /pets?limit=0", JSON, "", "limit"),
        ("GET /pets/%ff%22", JSON, "", "id"),
        ("GET /pets/%5c'%0a", JSON, "", "\\'\n"),
        (&long, JSON, "", "validation"),
        ("POST /login", FORM, "scope=a", "user"),
        ("POST /login", FORM, "user=kim&grant=x", "grant"),
        ("POST /photos?album=x", JSON, "", "album"),
    ] {
        let answer = send(site, request, content_type, body);
        assert_eq!(
            (answer.status, answer.header("content-type")),
            (422, Some(JSON)),
            "{request} {body}"
        );
        let parsed: Value = serde_json::from_str(&answer.body).expect(&answer.body);
        let message = parsed["error"].as_str().unwrap();
        assert!(
            message.contains(cause) && message.is_ascii(),
            "{request}: {message}"
        );
    }
}

#[test]
fn checks_apply_below_each_rule_and_with_a_trailing_slash() {
    on_each_gateway("all", |site| {
        site.cluster.set(attach(
            "red/zoo",
            &extend("{operations: {remove: {block: {enabled: true}}, count: {block: {enabled: true}}}}"),
            "{}",
        ));
        for paths in [
            &["/"][..],
            &["/api", "/api/v3/pets"],
            &["/", "/api/v3/pets/7", "/api/v3/pets/mine"],
        ] {
            site.apply([zoo_at(paths)]);
            site.expect(
                &[],
                &[
                    ("DELETE zoo.test/api/v3/pets/7", "403"),
                    ("DELETE zoo.test/api/v3/pets/7/", "403"),
                    ("DELETE zoo.test/api/v3/pets/mine", "403"),
                    ("DELETE zoo.test/api/v3/pets", "a"),
                    ("GET zoo.test/api/v3/photos(1)/$count", "403"),
                    ("GET zoo.test/api/v3/pets/x", "422"),
                    ("GET zoo.test/api/v3/pets/x/", "422"),
                    ("GET zoo.test/api/v3/pets/7/", "a"),
                    ("GET zoo.test/api/v3/pets/mine", "a"),
                ],
            );
            assert_eq!(list_warnings(&site.cluster), "");
        }
    });
}

#[test]
fn a_rule_that_replaces_its_prefix_is_validated_by_the_paths_of_the_backend_or_the_server() {
    on_each_gateway("all", |site| {
        for (path, replacement, options) in [
            ("/zoo", "/api/v3", "{}"),
            ("/api/v3", "/", "{}"),
            ("/zoo", "/", "{basePath: /}"),
        ] {
            let mut route = zoo_at(&[path]);
            let rewrite = json!({"path": {"type": "ReplacePrefixMatch", "replacePrefixMatch": replacement}});
            route["spec"]["rules"][0]["filters"] = json!([{"type": "URLRewrite", "urlRewrite": rewrite}]);
            site.apply(attach("red/zoo", ZOO, options).into_iter().chain([route]));
            let pets = format!("GET zoo.test{path}/pets");
            site.expect(&[], &[(&format!("{pets}/x"), "422"), (&format!("{pets}/7"), "a")]);
        }
    });
}

#[test]
fn a_shortened_allow_list_admits_no_further_path() {
    on_each_gateway("all", |site| {
        let document =
            extend("{operations: {show: {allow: {enabled: true}}, mine: {block: {enabled: true}}}}");
        site.cluster.set(attach("red/zoo", &document, "{basePath: /}"));
        site.apply([zoo_at(&["/pets", "/admin"])]);
        site.expect(
            &[],
            &[
                ("GET zoo.test/pets/7", "a"),
                ("GET zoo.test/pets", "403"),
                ("GET zoo.test/pets/mine", "403"),
                ("GET zoo.test/admin/7", "403"),
            ],
        );
    });
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn both_spellings_of_a_path_share_one_rate_and_stay_validated() {
    on_a_real_gateway("all", |site| {
        let document = extend("{operations: {get: {rateLimit: {enabled: true, rate: 3, per: 1h}}}}");
        site.apply(
            attach("red/zoo", &document, "{}")
                .into_iter()
                .chain([zoo_at(&["/api"])]),
        );
        let paths = ["/pets?limit=0", "/pets/", "/pets", "/pets/", "/pets", "/pets/7"];
        let statuses = paths.map(|path| send(site, &format!("GET {path}"), JSON, "").status);
        assert_eq!(statuses, [422, 200, 200, 429, 429, 200]);
    });
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn a_mock_answers_from_a_recursive_schema() {
    on_a_real_gateway("all", |site| {
        let mut document = yaml(&extend(
            "{operations: {mine: {mockResponse: {enabled: true, fromOASExamples: {enabled: true}}}}}",
        ));
        document["paths"]["/pets/mine"]["get"]["responses"] =
            json!({"200": document["components"]["requestBodies"]["Pet"]});
        document["components"]["schemas"]["Pet"]["properties"]["name"]["example"] = json!("Rex");
        site.apply(
            attach("red/zoo", &document.to_string(), "{}")
                .into_iter()
                .chain([zoo_at(&["/api"])]),
        );
        let answer = send(site, "GET /pets/mine", JSON, "");
        assert!(answer.body.contains("Rex"), "{answer:?}");
    });
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn a_cached_answer_reaches_no_other_client_or_host() {
    on_a_real_gateway("all", |site| {
        let mut document = yaml(&extend(
            "{global: {cache: {enabled: true, timeout: 600, cacheAllSafeRequests: true}}}",
        ));
        document["components"]["securitySchemes"]["own"] = yaml("{type: apiKey, in: header, name: X-Zoo}");
        site.cluster.set(attach("red/zoo", &document.to_string(), "{}"));
        site.apply([route(
            "red/zoo",
            1,
            spec(&["zoo.test", "*.wild.test"], &[("a", "{}")]),
        )]);
        assert_eq!(
            site.cluster.limits("red/zoo"),
            ["CacheOff", "SharedCache", "ValidatedBodies"]
        );
        site.ask("GET a.wild.test/me", &[]);
        for name in ["authorization", "cookie", "x-zoo"] {
            super::operated::await_text("Some", || {
                format!(
                    "{:?}",
                    site.ask("GET zoo.test/me", &[(name, "kim")])
                        .header("x-tyk-cached-response")
                )
            });
            assert_eq!(
                site.ask("GET zoo.test/me", &[(name, "lee")]).echo()["headers"][name],
                "lee"
            );
            assert_eq!(
                site.ask("GET zoo.test/me", &[]).echo()["headers"][name],
                Value::Null
            );
        }
        assert_eq!(
            site.ask("GET b.wild.test/me", &[]).echo()["headers"]["host"],
            "b.wild.test"
        );
    });
}

#[test]
fn a_definition_says_where_validation_is_weaker() {
    let mut cluster = Cluster::new("all");
    cluster.set(
        attach("red/zoo", ZOO, "{}")
            .into_iter()
            .chain([zoo_at(&["/api"])]),
    );
    let verdict = read_verdict(&cluster);
    for part in [
        "Attached: ",
        "Tyk validates 8 operations below /api/v3/",
        "schema Pet: a nested Pet is not checked",
        "schema Pet: prefixItems is not checked",
        "schema Pet: a pattern is not checked",
        "GET /api/v3/pets: the parameter page is not checked",
        "GET /api/v3/photos/{name}.png: not validated",
        "POST /api/v3/photos/: a body of the type \"multipart/form-data\" is not checked",
    ] {
        assert!(verdict.contains(part), "{part}: {verdict}");
    }
}

#[test]
fn a_mistake_in_a_generated_definition_is_named() {
    let misspelt = format!("{ZOO}x-tyk-gateway: {{}}");
    for (text, options, cause) in [
        (ZOO, "", "set spec.openAPI"),
        (ZOO, "{validate: true}", "spec.openAPI.validate"),
        (ZOO, "{basePath: api}", "spec.openAPI.basePath: must begin with /"),
        (ZOO, "{validateRequests: sure}", "spec.openAPI.validateRequests"),
        (
            &extend("{operations: {show: {ignoreAuthentication: {enabled: true}}}}"),
            "{}",
            "also admits GET /api/v3/pets/mine",
        ),
        (
            &extend("{operations: {show: {allow: {enabled: true}}}}"),
            "{}",
            "also admits GET /api/v3/pets/mine",
        ),
        (&misspelt, "{}", "check that spelling"),
        ("{\"swagger\": \"2.0\"}", "{}", "is Swagger 2"),
        ("{\"detail\": \"Not Found\"}", "{}", "is no OpenAPI document"),
        ("{\"path\": \"/openapi.json\"}", "{}", "lacks openapi or paths"),
    ] {
        let mut cluster = Cluster::new("all");
        cluster.set(
            attach("red/zoo", text, options)
                .into_iter()
                .chain([zoo_at(&["/api"])]),
        );
        let verdict = read_verdict(&cluster);
        assert!(
            verdict.starts_with("DocumentInvalid") && verdict.contains(cause),
            "{verdict}"
        );
    }
}

#[test]
fn a_document_is_read_as_windows_saves_it() {
    let mut cluster = Cluster::new("all");
    cluster.set(
        attach("red/zoo", ZOO, "{}")
            .into_iter()
            .chain([zoo_at(&["/api"])]),
    );
    let wanted = cluster.verdict("red/zoo").clone();
    for text in [ZOO.to_owned(), format!("{:#}", yaml(ZOO))] {
        let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let [marked, _] = attach("red/zoo", &text, "{}");
        let mut wide = object("v1", "ConfigMap", "red/zoo", 0, Value::Null);
        let bytes = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        wide["binaryData"] = json!({"openapi": k8s_openapi::ByteString(bytes)});
        for map in [marked, wide] {
            cluster.set([map]);
            assert_eq!(*cluster.verdict("red/zoo"), wanted);
        }
    }
}

#[test]
fn a_route_warns_of_an_operation_whose_checks_its_requests_miss() {
    let document = extend("{operations: {show: {validateRequest: {enabled: true}}}}");
    for (paths, options, warning) in [
        (
            &["/pets"][..],
            "",
            "GET /pets/{id} counts from the rule's path /pets",
        ),
        (&["/"], "", "GET /pets/{id} lacks the path of servers"),
        (
            &["/api/v3", "/api/v3/pets"],
            "",
            "lies below the longer rule for /api/v3/pets",
        ),
        (&["/api/v3/login"], "{}", "GET /api/v3/pets/{id} matches no rule"),
        (&["/api/v3"], "", ""),
        (&["/api/v3/pets"], "{}", ""),
    ] {
        let mut cluster = Cluster::new("all");
        cluster.set(
            attach("red/zoo", &document, options)
                .into_iter()
                .chain([zoo_at(paths)]),
        );
        let warnings = list_warnings(&cluster);
        assert!(
            warnings.contains(warning) && warnings.is_empty() == warning.is_empty(),
            "{paths:?}: {warnings}"
        );
        let mut conditions = cluster.verdict("red/zoo").parents[0].conditions.iter();
        assert!(
            warning.is_empty() || conditions.any(|one| one.type_ == LIMITED && one.message.contains(warning))
        );
    }
}

#[test]
fn a_route_reports_that_its_definition_removes_the_authentication_of_its_gateway() {
    let mut cluster = Cluster::new("all");
    let mut platform = with_key();
    platform[1]["spec"]["targetRefs"] =
        yaml("[{group: gateway.networking.k8s.io, kind: Gateway, name: edge}]");
    for object in &mut platform {
        object["metadata"]["namespace"] = json!("infra");
    }
    cluster.set(
        attach("red/zoo", ZOO, "{}")
            .into_iter()
            .chain([zoo_at(&["/api"])]),
    );
    assert_eq!(list_warnings(&cluster), "");
    cluster.set(platform);
    assert!(
        cluster
            .conditions("red/zoo")
            .contains("Authentication=AuthenticationRemoved: rule 0: ")
    );
    assert!(list_warnings(&cluster).contains("replaces the Gateway's infra/access"));

    let mut meant = zoo_at(&["/api"]);
    meant["spec"]["rules"][0]["filters"] = yaml(
        "[{type: ExtensionRef, extensionRef: {group: routewright.dev, kind: AuthenticationFilter, name: open}}]",
    );
    cluster.set([
        meant,
        object(
            "routewright.dev/v1alpha1",
            "AuthenticationFilter",
            "red/open",
            0,
            yaml("anonymous: {}"),
        ),
    ]);
    assert!(cluster.conditions("red/zoo").starts_with("Accepted=Accepted"));
    assert_eq!(list_warnings(&cluster), "");

    cluster.set([zoo_at(&["/api"])]);
    cluster.delete(Kind::TykOasApiDefinition, "red/zoo");
    assert!(cluster.conditions("red/zoo").contains("Authentication=Enforced"));
}

#[test]
fn a_route_warns_of_a_second_rule_that_leads_past_the_path_of_the_server() {
    let mut route = zoo_at(&["/api/v3", "/old"]);
    for rule in route["spec"]["rules"].as_array_mut().unwrap() {
        rule["filters"] = yaml(
            "[{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}]",
        );
    }
    let mut cluster = Cluster::new("all");
    cluster.set(attach("red/zoo", ZOO, "{}").into_iter().chain([route]));
    assert!(list_warnings(&cluster).contains("is unchecked through the rule for /old"));
    cluster.set(attach("red/zoo", ZOO, "{basePath: /}"));
    assert_eq!(list_warnings(&cluster), "");
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn a_size_limit_comes_before_validation() {
    on_a_real_gateway("all", |site| {
        let document = extend("{global: {requestSizeLimit: {enabled: true, value: 100}}}");
        site.apply(
            attach("red/zoo", &document, "{}")
                .into_iter()
                .chain([zoo_at(&["/api"])]),
        );
        assert_eq!(site.cluster.limits("red/zoo"), [""; 0]);
        assert_eq!(send(site, "POST /pets", JSON, "{}").status, 422);
        assert_eq!(send(site, "POST /pets", JSON, &"1".repeat(101)).status, 400);
    });
}
