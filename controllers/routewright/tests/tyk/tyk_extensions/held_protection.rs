//! Stories about protected paths and keys while a context is wrong, told by the whole operator.

use serde_json::{Value, json};

use super::{
    access::{ask, build_policy},
    holds::{Traffic, name_class_context, name_context, visit},
    operated::{Operated, await_text, on_each_tyk},
    site::yaml,
    wire,
};
use crate::tyk_objects::route_named;

const KEY: &str = "0123456789abcdef0123456789abcdef";

fn create(site: &Operated, api: &str, kind: &str, name: &str, spec: &str) {
    let metadata = json!({"namespace": "shop", "name": name});
    site.server
        .create(json!({"apiVersion": api, "kind": kind, "metadata": metadata, "spec": yaml(spec)}));
}

fn add_route(site: &Operated, name: &str, path: &str, filters: Value) {
    let mut route = route_named(name, "steady.test", &[path]);
    route["spec"]["rules"][0]["backendRefs"][0]["name"] = json!("echo");
    route["spec"]["rules"][0]["filters"] = filters;
    site.server.create(route);
}

fn add_protected(site: &Operated, name: &str) {
    let filter = "[{type: ExtensionRef, extensionRef: {group: routewright.dev, kind: AuthenticationFilter, name: keys}}]";
    add_route(site, name, "/a", yaml(filter));
}

/// Serves an open `/`, and a protected `/a` in the route `old`.
fn serve_both(site: &Operated) {
    create(
        site,
        "routewright.dev/v1alpha1",
        "AuthenticationFilter",
        "keys",
        "{apiKey: {header: Authorization}}",
    );
    add_protected(site, "old");
    add_route(site, "open", "/", json!([]));
    await_text("echo", || visit(site.http, "steady", "/"));
    await_text("401", || visit(site.http, "steady", "/a"));
}

fn name_secret(site: &Operated, name: &str) {
    site.edit_context(json!({"secretRef": {"name": name}}));
}

fn await_text_in(site: &Operated, route: &str, words: &str) {
    let read = || json!(site.server.get("HTTPRoute", "shop", route)).to_string();
    await_text("true", || read().contains(words).to_string());
}

fn rename_meanwhile(mistake: impl Fn(&Operated), repair: impl Fn(&Operated)) {
    on_each_tyk(&json!({}), |site| {
        serve_both(site);
        let traffic = Traffic::start(site.http);
        // When the protected route is renamed during the fault, then the old one waits, also under a new process
        mistake(site);
        await_text_in(site, "open", r#""False""#);
        add_protected(site, "new");
        await_text_in(site, "new", r#""False""#);
        site.server.delete("HTTPRoute", "shop", "old");
        let count_waits = |site: &Operated| {
            let events = site.server.list("Event", "");
            let waits = events
                .iter()
                .filter(|event| event.to_string().contains("may take over a protected path"));
            waits.count().to_string()
        };
        await_text("1", || count_waits(site));
        site.stop();
        site.start();
        add_route(site, "later", "/later", json!([]));
        await_text_in(site, "later", r#""False""#);
        // And the repair completes the rename, and no request without a key has passed
        repair(site);
        await_text("null", || {
            json!(site.server.get("HTTPRoute", "shop", "old")).to_string()
        });
        await_text_in(site, "new", "Enforced");
        traffic.assert_all("401");
    });
}

#[test]
fn a_protected_route_is_renamed_while_the_gateways_own_context_is_missing() {
    rename_meanwhile(
        |site| name_context(site, Some("later")),
        |site| name_context(site, None),
    );
}

#[test]
fn a_protected_route_is_renamed_while_the_class_names_a_missing_context() {
    rename_meanwhile(
        |site| name_class_context(site, "typo"),
        |site| name_class_context(site, "main"),
    );
}

#[test]
fn a_protected_route_is_renamed_while_the_context_names_a_missing_secret() {
    rename_meanwhile(
        |site| name_secret(site, "typo"),
        |site| name_secret(site, "credential"),
    );
}

#[test]
fn a_key_is_revoked_while_the_context_names_a_missing_secret() {
    on_each_tyk(&json!({}), |site| {
        serve_both(site);
        let metadata = json!({"namespace": "shop", "name": "value"});
        site.server.create(
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": {"key": KEY}}),
        );
        let api = "tyk.tyk.io/v1alpha1";
        create(
            site,
            api,
            "SecurityPolicy",
            "old",
            "{access_rights_array: [{kind: HTTPRoute, name: old}]}",
        );
        create(
            site,
            api,
            "TykSession",
            "ada",
            "{policies: [{name: old}], credentialSecretRef: {name: value, keyName: key}}",
        );
        let headers = [("Host", "steady.test"), ("Authorization", KEY)];
        let ask =
            || wire::send(([127, 0, 0, 1], site.http).into(), "GET", "/a", &headers, b"").name_backend();
        await_text("echo", ask);
        name_secret(site, "typo");
        await_text_in(site, "old", "EnvironmentUnresolved");
        site.server.delete("TykSession", "shop", "ada");
        await_text("403", ask);
    });
}

/// Serves a route with a key, and deletes the context of its class. Returns the key.
fn lose_context(site: &mut Operated, restarts: bool) -> String {
    let key = site.open_shop();
    assert_eq!(ask(site.http, "keys.test/a", &key), 200);
    if restarts {
        site.stop();
    }
    site.server.delete("OperatorContext", "tyk", "main");
    if restarts {
        site.start();
    }
    await_text_in(site, "keys", r#""False""#);
    key
}

#[test]
fn policies_keys_and_a_deleted_route_reach_tyk_while_the_context_is_missing() {
    on_each_tyk(&json!({}), |site| {
        let key = lose_context(site, false);
        let await_status =
            |wanted: &str| await_text(wanted, || ask(site.http, "keys.test/a", &key).to_string());
        for (state, status) in [("deny", "403"), ("active", "200")] {
            site.server.edit(
                "SecurityPolicy",
                "shop",
                "gold",
                json!({"spec": {"state": state}}),
            );
            await_status(status);
        }
        // The key moves to a new policy with a quota of one request.
        let mut policy = build_policy("shop/trial", &["keys"]);
        policy["spec"]["quota_max"] = json!(1);
        site.server.create(policy);
        site.server.edit(
            "TykSession",
            "shop",
            "ada",
            yaml("{spec: {policies: [{name: trial}]}}"),
        );
        await_status("403");
        site.server.delete("HTTPRoute", "shop", "keys");
        site.await_gone("HTTPRoute", "keys");
        await_status("404");
    });
}

#[test]
fn a_policy_says_that_a_new_process_cannot_reach_its_tyk_and_follows_the_repair() {
    on_each_tyk(&json!({}), |site| {
        let mut context = site.server.get("OperatorContext", "tyk", "main").unwrap();
        context["metadata"] = json!({"namespace": "tyk", "name": "main"});
        let key = lose_context(site, true);
        site.edit_policy("gold", json!({"state": "deny"}), "");
        let read = || json!(site.server.get("SecurityPolicy", "shop", "gold").unwrap()["status"]).to_string();
        await_text("true", || {
            read().contains("that Tyk keeps the policy as it was").to_string()
        });
        assert!(!read().contains("has no API"), "{}", read());
        assert_eq!(ask(site.http, "keys.test/a", &key), 200);
        site.server.create(context);
        await_text("403", || ask(site.http, "keys.test/a", &key).to_string());
    });
}
