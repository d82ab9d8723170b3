//! Stories about the renewal of a certificate while Tyk keeps a route's documents.

use std::collections::BTreeSet;

use routewright_tyk_double::Fault;
use serde_json::{Value, json};

use super::{
    holds::{add_pod, probe},
    operated::{Operated, Tyk, await_text, count_answers_during, on_each_tyk},
    pki::{Authority, TlsClient},
    ports::{
        HOSTS, HTTPS, add_route, embedded, list_storages, put, renew, serve_https, set_listeners, stored,
        visit,
    },
    site::service,
};
use crate::tyk_gateway::Given;

const CERTIFICATES: &str = "/x-tyk-api-gateway/server/customDomain/certificates";

fn annotate(site: &Operated, route: &str, value: Option<&str>) {
    let patch = json!({"metadata": {"annotations": {"routewright.dev/reconcile": value}}});
    site.server.edit("HTTPRoute", "shop", route, patch);
}

fn await_status(site: &Operated, route: &str, part: &str) {
    await_text("true", || {
        let status = site.server.get("HTTPRoute", "shop", route).unwrap()["status"].to_string();
        format!("{} {status}", status.contains(part))
    });
}

fn pause(site: &Operated, routes: &[impl AsRef<str>]) {
    let consent = json!({"metadata": {"annotations": {"routewright.dev/allow-pause": "true"}}});
    site.server.edit("Gateway", "infra", "edge", consent);
    for route in routes {
        annotate(site, route.as_ref(), Some("paused"));
    }
    for route in routes {
        await_status(site, route.as_ref(), "Paused");
    }
}

/// Lists the entries of the store that any document names.
fn list_named(site: &Operated) -> BTreeSet<String> {
    let documents = site.list_documents();
    let lists = documents
        .iter()
        .filter_map(|one| one.pointer(CERTIFICATES)?.as_array());
    let texts = lists.flatten().map(Value::to_string);
    texts.filter(|text| !text.contains("BEGIN")).collect()
}

/// Which of two certificates a client sees depends on the ids of the APIs, so no document may name the old one.
fn await_replaced(site: &Operated, old: &BTreeSet<String>) {
    await_text("true", || list_named(site).is_disjoint(old).to_string());
}

/// Returns the document of the route `r` that leads to its backend.
fn find_leaf(site: &Operated) -> Value {
    let mut documents = site.list_documents().into_iter();
    let found = documents.find(|one| {
        let url = one["x-tyk-api-gateway"]["upstream"]["url"].to_string();
        one["x-routewright-owner"]["route"]["name"] == "r"
            && !url.contains(".invalid")
            && one.pointer(CERTIFICATES).is_some()
    });
    found.unwrap()
}

fn edit_by_hand(site: &Operated) {
    let mut document = find_leaf(site);
    document["info"]["description"] = json!("by hand");
    site.replace_document(&document);
}

#[test]
fn a_paused_route_does_not_keep_a_renewal_from_any_host() {
    for settings in list_storages() {
        on_each_tyk(&settings, |site| {
            let old = serve_https(site);
            for (name, host) in [("s", HOSTS[1]), ("t", HOSTS[2])] {
                add_route(site, name, Some(host));
                await_text("echo", || visit(site, &old, host));
            }
            pause(site, &["r", "s", "t"]);
            let named = list_named(site);
            let new = renew(site);
            await_replaced(site, &named);
            for host in HOSTS {
                await_text("echo", || visit(site, &new, host));
            }
        });
    }
}

#[test]
fn a_renewal_without_extensions_changes_nothing_else_in_a_paused_api() {
    on_each_tyk(&json!({}), |site| {
        site.stop();
        site.extensions = "";
        site.edit_context(json!({"dataPlanes": null}));
        renew(site);
        set_listeners(site, HTTPS);
        add_route(site, "r", Some(HOSTS[0]));
        site.start();
        await_text("1", || list_named(site).len().to_string());
        pause(site, &["r"]);
        edit_by_hand(site);
        let (named, mut expected) = (list_named(site), find_leaf(site));
        // When the certificate is renewed while no operator runs
        site.stop();
        renew(site);
        site.start();
        await_replaced(site, &named);
        let renewed = find_leaf(site);
        for pointer in [CERTIFICATES, "/x-routewright-hash"] {
            *expected.pointer_mut(pointer).unwrap() = renewed.pointer(pointer).unwrap().clone();
        }
        assert_eq!(renewed, expected);
        assert!(
            site.list_stored()
                .contains(&renewed.pointer(CERTIFICATES).unwrap()[0])
        );
        annotate(site, "r", None);
        await_text("null", || find_leaf(site)["info"]["description"].to_string());
    });
}

#[test]
fn a_paused_route_keeps_its_certificate_until_the_next_is_stored() {
    on_each_tyk(&stored(), |site| {
        let old = serve_https(site);
        pause(site, &["r"]);
        let named = list_named(site);
        site.stop_redis();
        let new = renew(site);
        await_text("true", || {
            json!(site.server.list("Event", ""))
                .to_string()
                .contains("RenewalBlocked")
                .to_string()
        });
        assert_eq!(list_named(site), named);
        assert_eq!(visit(site, &old, HOSTS[0]), "echo");
        site.start_redis();
        await_replaced(site, &named);
        await_text("echo", || visit(site, &new, HOSTS[0]));
        await_text("Programmed", || site.read_programmed());
    });
}

#[test]
fn a_route_whose_edit_tyk_refuses_gets_a_renewal() {
    let site = Operated::begin(None, &stored());
    serve_https(&site);
    let Tyk::StandIn(running) = &site.tyk else {
        panic!()
    };
    running.inject(
        Fault::on("POST", "/tyk/apis")
            .containing("unwelcome")
            .always()
            .status(400, "not so"),
    );
    let mut rules = site.server.get("HTTPRoute", "shop", "r").unwrap()["spec"]["rules"].clone();
    let edit = json!({"set": [{"name": "a", "value": "unwelcome"}]});
    rules[0]["filters"] = json!([{"type": "RequestHeaderModifier", "requestHeaderModifier": edit}]);
    site.server
        .edit("HTTPRoute", "shop", "r", json!({"spec": {"rules": rules}}));
    await_status(&site, "r", "not so");
    let named = list_named(&site);
    let new = renew(&site);
    await_replaced(&site, &named);
    await_text("echo", || visit(&site, &new, HOSTS[0]));
}

#[test]
fn a_paused_route_follows_the_move_from_the_store_into_the_document() {
    if super::skips_on_5_13() {
        return;
    }
    on_each_tyk(&json!({}), |site| {
        let client = serve_https(site);
        pause(site, &["r"]);
        let (named, port) = (list_named(site), site.https);
        let answers = count_answers_during(
            || client.ask(port, HOSTS[0], "a.shop.test/"),
            || {
                site.edit_context(json!({"gateway": embedded()}));
                await_replaced(site, &named);
            },
        );
        assert_eq!(Vec::from_iter(answers.keys()), ["echo"]);
    });
}

#[test]
fn an_edit_on_one_replica_stays_and_the_listener_names_its_route() {
    let settings = json!({"controlServiceRef": {"name": "control"}, "readinessMarker": true});
    let site = Operated::begin(None, &settings);
    for object in service("tyk/control", &site.address().to_string()) {
        site.server.create(object);
    }
    serve_https(&site);
    let pod = add_pod(&site, "tyk/control", "");
    await_text("200", || probe(&pod));
    pause(&site, &["r"]);
    edit_by_hand(&site);
    let (named, edited) = (list_named(&site), find_leaf(&site));
    renew(&site);
    await_text(
        "Pending: Tyk does not have the certificate of Secret infra/cert: HTTPRoute shop/r keeps",
        || site.read_programmed(),
    );
    assert_eq!(find_leaf(&site), edited);
    annotate(&site, "r", None);
    await_replaced(&site, &named);
    await_text("Programmed", || site.read_programmed());
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn three_hundred_paused_routes_are_renewed_under_traffic() {
    let site = Operated::begin(Some(&Given::to_start().unwrap()), &stored());
    let servers = Authority::new("servers");
    let client = TlsClient::new(&servers, None);
    let [first, second] = [(); 2].map(|()| servers.issue_server(&["*.shop.test"]).to_secret("infra/cert"));
    put(&site, first);
    set_listeners(&site, HTTPS);
    let names: Vec<String> = (0..300).map(|n| format!("r{n}")).collect();
    for name in &names {
        add_route(&site, name, Some(&format!("{name}.shop.test")));
    }
    for name in &names {
        await_text("echo", || visit(&site, &client, &format!("{name}.shop.test")));
    }
    pause(&site, &names);
    let (named, port) = (list_named(&site), site.https);
    let answers = count_answers_during(
        || client.ask(port, "r0.shop.test", "r0.shop.test/"),
        || {
            put(&site, second);
            await_replaced(&site, &named);
        },
    );
    println!("{answers:?}");
    assert_eq!(Vec::from_iter(answers.keys()), ["echo"], "{answers:?}");
}
