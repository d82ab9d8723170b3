//! Routes that name a login, with the whole operator. The Service `echo` is the application, which no request may reach.

use routewright_tyk_double::Fault;
use serde_json::{Value, json};

use super::{
    access::build_rules,
    bypasses::open_second_listener,
    holds::name_class_context,
    operated::{Operated, Tyk, await_text, on_each_tyk},
    protection::{DEMAND, build_config_map, build_definition, with_each_planner},
    site::{service, yaml},
    wire::Echo,
};
use crate::{tyk_gateway::allowed_port, tyk_objects::route_named};

const LOGIN: &str = "routewright.dev/login-service";
const CONSENT: &str = "routewright.dev/allow-login-services";
const DEMANDS: &str = "routewright.dev/Authentication";
const DELEGATED: &str = "Delegated: rule 0: a login (Service shop/login, which Tyk does not check)";

/// Returns the login's address.
fn add_login(site: &Operated) -> String {
    let authority = Echo::start("login").authority;
    for object in service("shop/login", &authority) {
        site.server.create(object);
    }
    authority
}

fn lead_to_login(paths: &[&str]) -> Value {
    yaml(&build_rules(paths).to_string().replace("echo", "login"))
}

fn edit_route(site: &Operated, annotations: Value, rules: &Value) {
    let patch = json!({"metadata": {"annotations": annotations}, "spec": {"rules": rules}});
    site.server.edit("HTTPRoute", "shop", "shop", patch);
}

#[track_caller]
fn await_backend(site: &Operated, path: &str, wanted: &str) {
    await_text(wanted, || site.get_path(path, &[]).name_backend());
}

fn serve_login(site: &Operated) {
    add_login(site);
    site.add_rules("shop", lead_to_login(&["/a"]));
    site.await_condition("shop", "Accepted", "Accepted");
    let plain = site.list_documents();
    site.annotate("HTTPRoute", "shop/shop", json!({LOGIN: "login"}));
    site.await_condition("shop", DEMANDS, DELEGATED);
    assert!(site.list_documents().iter().all(|one| plain.contains(one)));
    await_backend(site, "/a", "login");
}

#[test]
fn a_slip_in_the_rule_or_in_the_annotation_closes_the_rule() {
    const MISSPELT: &str = "routewright.dev/login-servce";
    let mirror = "filters: [{type: RequestMirror, requestMirror: {backendRef: {name: echo, port: 80}}}]";
    with_each_planner(|site| {
        serve_login(site);
        // A wider open route must not get the requests of a closed rule.
        site.add_rules("open", build_rules(&["/"]));
        await_backend(site, "/", "echo");
        let (login, echo) = ("{name: login, port: 80}", "{name: echo, port: 80}");
        for (annotations, backends, more) in [
            (json!({}), echo, ""),
            (json!({DEMAND: "false"}), echo, ""),
            (json!({}), &format!("{login}, {echo}"), ""),
            (json!({}), login, mirror),
            (
                json!({LOGIN: "login"}),
                &format!("{login}, {{name: login, port: 81}}"),
                "",
            ),
            (json!({LOGIN: "login:4180"}), login, ""),
            (json!({LOGIN: "login:http"}), login, ""),
            (json!({LOGIN: "bank/login"}), login, ""),
            (json!({LOGIN: ""}), echo, ""),
            (json!({LOGIN: null, MISSPELT: "login"}), echo, ""),
            (json!({LOGIN: null, DEMAND: "true"}), login, ""),
        ] {
            println!("{annotations} {backends} {more}");
            let rules =
                format!("[{{matches: [{{path: {{value: /a}}}}], backendRefs: [{backends}], {more}}}]");
            edit_route(site, annotations, &yaml(&rules));
            site.await_condition("shop", "Accepted", "UnsupportedValue: spec.rules[0]");
            await_backend(site, "/a", "500");
            edit_route(
                site,
                json!({LOGIN: "shop/login:80", MISSPELT: null}),
                &lead_to_login(&["/a"]),
            );
            site.await_condition("shop", DEMANDS, DELEGATED);
            await_backend(site, "/a", "login");
        }
        let rules = json!([lead_to_login(&["/a"])[0], build_rules(&["/a/b"])[0]]);
        edit_route(site, json!({DEMAND: null}), &rules);
        site.await_condition("shop", DEMANDS, &format!("{DELEGATED}; rule 1: closed"));
        assert_eq!(
            ["/a", "/a/b"].map(|path| site.get_path(path, &[]).name_backend()),
            ["login", "500"]
        );
    });
}

#[test]
fn a_login_meets_the_demand_of_a_gateway_only_with_its_consent() {
    with_each_planner(|site| {
        serve_login(site);
        site.annotate("HTTPRoute", "shop/shop", json!({CONSENT: "true"}));
        site.annotate("Gateway", "infra/edge", json!({DEMAND: "true", CONSENT: "yes"}));
        let why = "UnsupportedValue: spec.rules[0].backendRefs: Gateway infra/edge demands authentication";
        site.await_condition("shop", "Accepted", why);
        await_backend(site, "/a", "500");
        site.annotate("Gateway", "infra/edge", json!({CONSENT: "true"}));
        await_backend(site, "/a", "login");
        site.pause("shop");
        site.annotate("Gateway", "infra/edge", json!({CONSENT: null}));
        await_backend(site, "/a", "500");
    });
}

#[test]
fn a_definition_with_a_cache_closes_a_login_and_one_with_a_limit_does_not() {
    with_each_planner(|site| {
        serve_login(site);
        let cache = "{x-tyk-api-gateway: {middleware: {global: {cache: {enabled: true, cacheAllSafeRequests: true, timeout: 60}}}}}";
        site.server.create(build_config_map("shop/own", &yaml(cache)));
        site.server
            .create(build_definition("shop/own", "HTTPRoute", "shop"));
        let why =
            "UnsupportedValue: spec.rules[0]: TykOasApiDefinition shop/own enables middleware.global.cache";
        site.await_condition("shop", "Accepted", why);
        await_backend(site, "/a", "500");
        let limit = "{x-tyk-api-gateway: {upstream: {rateLimit: {enabled: true, rate: 1000, per: 1s}}}}";
        site.server.edit(
            "ConfigMap",
            "shop",
            "own",
            build_config_map("shop/own", &yaml(limit)),
        );
        site.await_condition("shop", DEMANDS, DELEGATED);
        await_backend(site, "/a", "login");
    });
}

#[test]
fn an_open_neighbour_loses_the_requests_of_a_login_on_each_listener() {
    on_each_tyk(&json!({}), |site| {
        open_second_listener(site);
        serve_login(site);
        let mut rules = build_rules(&["/a", "/b"]);
        rules[0]["matches"][0]["headers"] = yaml("[{name: X-Canary, value: always}]");
        site.add_rules("open", rules);
        await_backend(site, "/b", "echo");
        let ask = || site.get_path("/a", &[("X-Canary", "always")]).name_backend();
        assert_eq!(ask(), "500");
        let mut parents = route_named("shop", "shop.test", &[])["spec"]["parentRefs"].take();
        parents[0]["sectionName"] = json!("two");
        site.server.edit(
            "HTTPRoute",
            "shop",
            "shop",
            json!({"spec": {"parentRefs": parents}}),
        );
        site.await_condition("shop", DEMANDS, DELEGATED);
        await_backend(site, "/a", "404");
        assert_eq!(ask(), "500");
        site.server.delete("HTTPRoute", "shop", "shop");
        await_text("echo", ask);
    });
}

/// The route gets its login while its APIs are only kept. `/a` has led to the login before, and `/b` to the application.
fn add_login_while_kept(site: &Operated, filters: &str, keep: fn(&Operated)) {
    add_login(site);
    let mut rules = json!([lead_to_login(&["/a"])[0], build_rules(&["/b"])[0]]);
    (rules[0]["filters"], rules[1]["filters"]) = (yaml(filters), yaml(filters));
    site.add_rules("shop", rules.clone());
    site.await_condition("shop", "Accepted", "Accepted");
    await_backend(site, "/b", "echo");
    keep(site);
    rules[1]["backendRefs"][0]["name"] = json!("login");
    edit_route(site, json!({LOGIN: "login"}), &rules);
    site.await_condition("shop", DEMANDS, "PathsClosed");
    let status = site.get_path("/b", &[]).status;
    assert!([404, 500].contains(&status), "{status}");
    assert_eq!(site.get_path("/a", &[]).name_backend(), "login");
}

pub(super) fn lose_context(site: &Operated) {
    name_class_context(site, "typo");
    let read = || json!(site.server.get("HTTPRoute", "shop", "shop")).to_string();
    await_text("true", || read().contains(r#""False""#).to_string());
}

#[test]
fn a_kept_api_stays_only_if_it_leads_to_the_login() {
    for keep in [|site: &Operated| site.pause("shop"), lose_context] {
        with_each_planner(|site| add_login_while_kept(site, "[]", keep));
        let rewrite = "[{type: URLRewrite, urlRewrite: {hostname: site.test}}]";
        on_each_tyk(&json!({"hopPort": allowed_port()}), |site| {
            add_login_while_kept(site, rewrite, keep)
        });
    }
}

#[test]
fn an_open_api_closes_if_tyk_refuses_the_document_of_its_login() {
    let site = &Operated::begin(None, &json!({}));
    let login = add_login(site);
    site.add_rules("shop", build_rules(&["/a"]));
    site.await_condition("shop", "Accepted", "Accepted");
    if let Tyk::StandIn(running) = &site.tyk {
        // The Gateway's own APIs may still be on their way, and must not use up the fault.
        let writes = Fault::on("", "/tyk/apis/oas").containing(&login);
        running.inject(writes.always().status(400, "refused"));
    }
    edit_route(site, json!({LOGIN: "login"}), &lead_to_login(&["/a"]));
    site.await_warning("PathsClosed", "HTTPRoute", "/a");
    assert_ne!(site.get_path("/a", &[]).name_backend(), "echo");
}
