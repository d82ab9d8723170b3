//! The routes that `check` lists because this version closes them.

use serde_json::{Value, json};

use super::{
    commands::{accept_platform, add_route, condition},
    findings::add_front,
    terminal::Terminal,
};

/// Attaches a definition to a target. Without an extension, the definition gets no ConfigMap.
fn attach(terminal: &Terminal, (kind, namespace, name): (&str, &str, &str), extension: Option<Value>) {
    let metadata = json!({"namespace": namespace, "name": name});
    if let Some(extension) = extension {
        let data = json!({"oas": json!({"x-tyk-api-gateway": extension}).to_string()});
        terminal
            .server
            .create(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}));
    }
    let spec = json!({
        "tykOAS": {"configmapRef": {"name": name, "keyName": "oas"}},
        "targetRefs": [{"group": "gateway.networking.k8s.io", "kind": kind, "name": name}],
    });
    terminal.server.create(
        json!({"apiVersion": "tyk.tyk.io/v1alpha1", "kind": "TykOasApiDefinition", "metadata": metadata, "spec": spec}),
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn check_lists_each_route_that_an_upgrade_closes_and_still_passes() {
    let terminal = Terminal::new().await;
    add_front(&terminal, "v1.36.3").await;
    accept_platform(&terminal);
    let accepted = condition("Accepted", "True", "Accepted", "");
    let refused = condition(
        "Accepted",
        "False",
        "TranslationFailed",
        "Tyk refuses rateLimit.per",
    );
    let sound = json!({"server": {"authentication": {"enabled": true}}});
    add_route(&terminal, 0, accepted.clone());
    attach(&terminal, ("HTTPRoute", "shop", "r0"), Some(sound.clone()));
    terminal
        .run("check --pre --no-probe")
        .await
        .has(0, &["closes no route"]);

    // Route 1 inherits the slip of its Gateway, and route 0 has a definition of its own.
    add_route(&terminal, 1, accepted.clone());
    attach(
        &terminal,
        ("Gateway", "infra", "edge"),
        Some(sound["server"].clone()),
    );
    for (number, status, extension) in [
        (
            2,
            &accepted,
            Some(json!({"server": {"authentification": {"enabled": true}}})),
        ),
        (3, &accepted, None),
        (4, &refused, Some(sound)),
        (5, &refused, Some(json!({}))),
        (
            6,
            &accepted,
            Some(json!({"upstream": {"rateLimt": {"enabled": true}}})),
        ),
    ] {
        add_route(&terminal, number, status.clone());
        attach(&terminal, ("HTTPRoute", "shop", &format!("r{number}")), extension);
    }
    let printed = terminal.run("check --pre --no-probe -o json").await;
    let sections = printed.has(0, &[]).json()["sections"].take();
    let section = sections
        .as_array()
        .unwrap()
        .iter()
        .find(|one| one["name"] == "Routes");
    let links = section.unwrap()["checks"].as_array().unwrap();
    let wanted = [
        (
            "r1",
            "WouldClose",
            "TykOasApiDefinition infra/edge: ConfigMap infra/edge, key oas: x-tyk-api-gateway.authentication: ",
        ),
        (
            "r2",
            "WouldClose",
            "server.authentification: Tyk does not know this key; write authentication",
        ),
        ("r3", "MayClose", "spec.tykOAS.configmapRef: ConfigMap shop/r3"),
        (
            "r4",
            "MayClose",
            "TykOasApiDefinition shop/r4: Tyk refuses rateLimit.per",
        ),
    ];
    assert_eq!(links.len(), wanted.len(), "{links:#?}");
    for (link, (route, reason, part)) in links.iter().zip(wanted) {
        assert_eq!(
            [&link["subject"], &link["reason"]],
            [&json!(format!("HTTPRoute shop/{route}")), &json!(reason)]
        );
        assert!(link["message"].as_str().unwrap().contains(part), "{link}");
        let is_conditional = link["remedy"]
            .to_string()
            .contains("unless its APIs in Tyk already demand");
        assert_eq!(is_conditional, reason == "MayClose", "{link}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn check_lists_the_open_rule_that_a_demand_closes() {
    let terminal = Terminal::new().await;
    add_front(&terminal, "v1.36.3").await;
    accept_platform(&terminal);
    let filter = json!({"apiVersion": "routewright.dev/v1alpha1", "kind": "AuthenticationFilter",
        "metadata": {"namespace": "shop", "name": "keys"}, "spec": {"apiKey": {}}});
    terminal.server.create(filter);
    let reference = json!({"group": "routewright.dev", "kind": "AuthenticationFilter", "name": "keys"});
    let backends = json!([{"name": "web", "port": 80}]);
    let protected = json!({"hostnames": null, "rules": [{"matches": [{"path": {"value": "/admin"}}], "backendRefs": backends,
        "filters": [{"type": "ExtensionRef", "extensionRef": reference}]}]});
    let open = json!({"hostnames": ["shop.test"], "rules": [{"backendRefs": backends}]});
    for (number, spec) in [protected, open].into_iter().enumerate() {
        add_route(&terminal, number, condition("Accepted", "True", "Accepted", ""));
        terminal
            .server
            .edit("HTTPRoute", "shop", &format!("r{number}"), json!({"spec": spec}));
    }
    let printed = terminal.run("check --pre --no-probe -o json").await;
    assert!(!printed.has(0, &[]).json().to_string().contains("WouldClose"));

    let demand = json!({"metadata": {"annotations": {"routewright.dev/require-authentication": "true"}}});
    terminal.server.edit("HTTPRoute", "shop", "r0", demand);
    let printed = terminal.run("check --pre --no-probe -o json").await;
    printed.has(
        0,
        &[
            "HTTPRoute shop/r1",
            "WouldClose",
            "would get requests that HTTPRoute shop/r0 protects",
        ],
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn why_names_the_protected_route_whose_requests_the_route_of_a_url_gets() {
    let terminal = Terminal::new().await;
    add_front(&terminal, "v1.36.3").await;
    accept_platform(&terminal);
    let fact = "GET http://shop.test/ matches rule 0, but the open rule 0 of HTTPRoute shop/r1 gets it";
    add_route(
        &terminal,
        0,
        condition("routewright.dev/Authentication", "False", "Bypassed", fact),
    );
    add_route(&terminal, 1, condition("Accepted", "True", "Accepted", ""));
    for (name, host) in [("r0", "*.test"), ("r1", "shop.test")] {
        terminal
            .server
            .edit("HTTPRoute", "shop", name, json!({"spec": {"hostnames": [host]}}));
    }
    let printed = terminal.run("why http://shop.test/ --no-probe -o json").await;
    assert!(printed.json().to_string().contains(fact));
}
