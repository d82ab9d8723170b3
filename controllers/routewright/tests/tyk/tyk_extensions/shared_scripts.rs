//! Stories about the scripts that the redirects and mirrors of a Gateway share. The stand-in runs none, so answers need a Tyk Gateway.

use routewright_tyk::{
    installation::markers::PAUSE,
    translate::{identity, identity_of, translate},
};
use serde_json::{Value, json};

use super::{
    operated::{Operated, SECRET, Tyk, await_text, count_answers_during, on_each_tyk},
    ports::{put, set_listeners},
    site::{Cluster, context, on_a_real_gateway, parse_key, route, service, spec, yaml},
    wire::{self, Echo},
};
use crate::{
    tyk_gateway::{Given, allowed_port},
    tyk_objects::route_named,
};

const HTTP: &str = "[{name: http, port: 80, protocol: HTTP}]";
const TO_HTTPS: &str = "{type: RequestRedirect, requestRedirect: {scheme: https, statusCode: 301}}";
const MIRROR: &str = "{type: RequestMirror, requestMirror: {backendRef: {name: twin, port: 80}}}";

fn declare_scripts() -> Value {
    json!({"rawHeaderNames": true, "javascript": true, "hopPort": allowed_port()})
}

fn build_route(key: &str, host: &str, rules: &str) -> Value {
    route(key, 1, json!({"hostnames": [host], "rules": yaml(rules)}))
}

fn count_engines(cluster: &Cluster) -> usize {
    let shared = cluster
        .model
        .gateways()
        .flat_map(|(_, one)| one.shared.list_plans());
    let plans = cluster
        .model
        .routes()
        .flat_map(|(_, one)| &one.apis)
        .chain(shared);
    let documents = plans.map(|plan| translate(plan).unwrap().document.to_string());
    documents.filter(|text| text.contains("otto")).count()
}

#[test]
fn the_engines_of_a_gateway_do_not_grow_with_its_redirects_and_mirrors() {
    let mut cluster = Cluster::new("all");
    cluster.set([context(json!({"gateway": declare_scripts()}))]);
    cluster.set(service("red/twin", "127.0.0.1:2"));
    assert_eq!(count_engines(&cluster), 0);
    for n in 0..30 {
        let rules =
            format!("[{{filters: [{{type: RequestRedirect, requestRedirect: {{hostname: to{n}.test}}}}]}}]");
        cluster.set([build_route(&format!("red/r{n}"), &format!("r{n}.test"), &rules)]);
        assert_eq!(count_engines(&cluster), 1);
    }
    for n in 0..30 {
        let rules = format!("[{{filters: [{MIRROR}], backendRefs: [{{name: twin, port: 80}}]}}]");
        cluster.set([build_route(&format!("red/m{n}"), &format!("m{n}.test"), &rules)]);
        assert_eq!(count_engines(&cluster), 4);
    }
    let gateway = parse_key("infra/edge");
    assert_eq!(
        cluster.build_from_scratch().gateway(&gateway),
        cluster.model.gateway(&gateway)
    );
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn each_tenant_gets_its_own_redirect_with_the_url_as_it_was_sent() {
    on_a_real_gateway("all", |site| {
        let edits = "{type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: X-Why, value: '\"});x'}, {name: Server, value: own}], add: [{name: X-More, value: '1'}]}}";
        let elsewhere = "{type: RequestRedirect, requestRedirect: {hostname: new.test, port: 8443, statusCode: 308, path: {type: ReplacePrefixMatch, replacePrefixMatch: /v2}}}";
        let conditional = format!(
            "[{{matches: [{{path: {{value: /some}}, headers: [{{name: X-Old, value: '1'}}]}}, {{path: {{value: /get}}, method: GET}}], filters: [{TO_HTTPS}]}}]"
        );
        site.apply([
            context(json!({"gateway": declare_scripts()})),
            build_route(
                "red/r",
                "red.test",
                &format!("[{{filters: [{TO_HTTPS}, {edits}]}}]"),
            ),
            build_route(
                "blue/r",
                "blue.test",
                &format!("[{{matches: [{{path: {{value: /old}}}}], filters: [{elsewhere}]}}]"),
            ),
            build_route("blue/some", "blue.test", &conditional),
            route("red/any", 2, spec(&[], &[("a", "{}")])),
        ]);
        let forged = [
            (
                "X-Routewright-Redirect",
                r#"{"status":302,"scheme":"https","host":"else.test"}"#,
            ),
            ("x-routewright-redirect", "{"),
            ("X-Old", "1"),
        ];
        for rest in [
            "",
            "/",
            "/a%2Fb/100%25/(x)!?a=%26&b=x;y&&c?$tyk_context.path",
            "/%25zz%0A?method=POST&loop_limit=1",
        ] {
            for (request, status, location) in [
                ("GET red.test:80/x", 301, "https://red.test/x"),
                ("PROPFIND red.test/x", 301, "https://red.test/x"),
                ("POST blue.test/old", 308, "http://new.test:8443/v2"),
                ("GET blue.test/get", 301, "https://blue.test/get"),
            ] {
                let answer = site.ask(&format!("{request}{rest}"), &forged);
                let wanted = format!("{location}{rest}");
                assert_eq!(
                    (answer.status, answer.header("location")),
                    (status, Some(&*wanted)),
                    "{request}{rest}"
                );
                let edited = ["x-why", "server", "x-more"].map(|name| answer.header(name));
                let own = ["\"});x", "own", "1"].map(|value| request.contains("red").then_some(value));
                assert_eq!(edited, own, "{request}");
            }
        }
        let selected = site.ask("GET blue.test/some/100%25?a=%26", &forged);
        assert_eq!(
            selected.header("location"),
            Some("https://blue.test/some/100%25?a=%26")
        );
        // No client reaches the shared API by its id, although a route takes every host.
        let shared = site.cluster.model.gateway(&parse_key("infra/edge")).unwrap();
        let id = identity(&shared.shared.list_plans()[0]);
        for (target, wanted) in [(format!("tyk://{id}/"), "404"), (format!("/{id}/"), "a")] {
            let headers = [("Host", &*format!("{id}.invalid")), forged[0]];
            let answer = wire::send(site.gateway.address(), "GET", &target, &headers, b"");
            assert_eq!(answer.name_backend(), wanted, "{target}");
        }
    });
}

/// Builds the route `shop/NAME` for the host `NAME.test`.
fn build_shop_route(name: &str, filters: &str) -> Value {
    let mut route = route_named(name, &format!("{name}.test"), &["/"]);
    let backends = if filters.contains("Redirect") {
        "[]"
    } else {
        "[{name: echo, port: 80}]"
    };
    route["spec"]["rules"] = yaml(&format!("[{{filters: [{filters}], backendRefs: {backends}}}]"));
    route
}

fn read_accepted(site: &Operated, name: &str) -> String {
    let route = site.server.get("HTTPRoute", "shop", name).unwrap();
    let conditions = route["status"]["parents"][0]["conditions"].as_array();
    let found = conditions.into_iter().flatten().find(|one| {
        one["type"] == "Accepted" && one["observedGeneration"] == route["metadata"]["generation"]
    });
    found.map_or_else(String::new, |one| {
        format!("{}: {}", one["reason"], one["message"]).replace('"', "")
    })
}

fn serve(site: &Operated, name: &str, filters: &str) {
    put(site, build_shop_route(name, filters));
    await_text("Accepted", || read_accepted(site, name));
}

fn count_shared(site: &Operated) -> String {
    let documents = site.list_documents().into_iter();
    let shared = documents.filter(|one| one["x-routewright-owner"]["route"]["name"] == "gateway:shared:edge");
    shared.count().to_string()
}

fn visit(port: u16, name: &str) -> String {
    let host = format!("{name}.test");
    wire::send(
        ([127, 0, 0, 1], port).into(),
        "GET",
        "/x?a=%26",
        &[("Host", &host)],
        b"",
    )
    .name_backend()
}

#[test]
fn a_shared_api_comes_before_its_first_route_and_goes_after_its_last() {
    on_each_tyk(&declare_scripts(), |site| {
        set_listeners(site, HTTP);
        serve(site, "first", TO_HTTPS);
        assert_eq!(count_shared(site), "1");
        serve(site, "second", TO_HTTPS);
        site.server.delete("HTTPRoute", "shop", "first");
        // The paused route's document is a redirect, although its spec no longer is.
        let allowed = json!({"metadata": {"annotations": {"routewright.dev/allow-pause": "true"}}});
        site.server.edit("Gateway", "infra", "edge", allowed);
        site.stop();
        let mut paused = build_shop_route("second", "");
        paused["metadata"]["annotations"] = json!({PAUSE.0: PAUSE.1});
        put(site, paused);
        site.start();
        await_text("Paused", || read_accepted(site, "second"));
        serve(site, "third", TO_HTTPS);
        serve(site, "third", "");
        serve(site, "fourth", "");
        assert_eq!(count_shared(site), "1");
        if matches!(site.tyk, Tyk::Real(..)) {
            assert_eq!(visit(site.http, "second"), "301");
        }
        let resumed = json!({"metadata": {"annotations": {PAUSE.0: null}}});
        site.server.edit("HTTPRoute", "shop", "second", resumed);
        await_text("0", || count_shared(site));
        assert_eq!(visit(site.http, "second"), "echo");
        serve(site, "third", TO_HTTPS);
        site.server.delete("Gateway", "infra", "edge");
        await_text("[]", || json!(site.list_documents()).to_string());
    });
}

#[test]
fn a_redirect_is_not_accepted_while_tyk_lacks_the_shared_api() {
    let site = Operated::begin(None, &declare_scripts());
    set_listeners(&site, HTTP);
    let gateway = parse_key("infra/edge");
    let id = identity_of(&gateway.to_shared_owner(), &gateway, None, "redirects");
    let foreign = json!({"openapi": "3.0.3", "info": {"title": "t", "version": "1"}, "paths": {}, "x-tyk-api-gateway": {
        "info": {"id": id, "name": id, "state": {"active": true}},
        "server": {"listenPath": {"value": "/foreign"}}, "upstream": {"url": "http://127.0.0.1:1"}}});
    let headers = [("x-tyk-authorization", SECRET)];
    let created = wire::send(
        site.address(),
        "POST",
        "/tyk/apis/oas",
        &headers,
        foreign.to_string().as_bytes(),
    );
    assert_eq!(created.status, 200, "{}", created.body);
    site.control("GET", "/tyk/reload/?block=true");
    put(&site, build_shop_route("moved", TO_HTTPS));
    await_text("TranslationFailed", || read_accepted(&site, "moved"));
    let message = read_accepted(&site, "moved");
    assert!(
        message.contains(&format!("{id}, which the Gateway's redirects or mirrors need")),
        "{message}"
    );
    serve(&site, "other", "");
    site.control("DELETE", &format!("/tyk/apis/oas/{id}"));
    site.control("GET", "/tyk/reload/?block=true");
    await_text("Accepted", || read_accepted(&site, "moved"));
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn no_edit_fails_a_mirrored_or_redirected_request() {
    let mirror = if super::skips_on_5_13() { "" } else { MIRROR };
    let Ok(given) = Given::to_start().inspect_err(|why| crate::skip::report(why)) else {
        return;
    };
    let site = Operated::begin(Some(&given), &declare_scripts());
    for object in service("shop/twin", &Echo::start("twin").authority) {
        site.server.create(object);
    }
    set_listeners(&site, HTTP);
    for (name, filters) in [("moved", TO_HTTPS), ("mirrored", mirror)] {
        serve(&site, name, filters);
    }
    let port = site.http;
    let answers = count_answers_during(
        || ["moved", "mirrored"].map(|name| visit(port, name)).join(" "),
        || {
            for round in 0..6 {
                serve(&site, &format!("neighbour-{round}"), "");
                serve(&site, "mirrored", ["", mirror][round % 2]);
            }
        },
    );
    assert_eq!(Vec::from_iter(answers.keys()), ["301 echo"], "{answers:?}");
}
