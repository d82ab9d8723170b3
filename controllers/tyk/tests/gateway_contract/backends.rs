//! Where requests go.

use std::collections::BTreeMap;

use routewright_tyk::translate::EXTENSION;
use serde_json::json;

use crate::{
    Backends, Case,
    gateway::Gateway,
    methods::at,
    plans::{base, target, unresolved},
};

/// Sends `number` requests and counts the answers by backend; failures count by their status.
fn answers(gateway: &Gateway, path: &str, number: usize) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for _ in 0..number {
        let answer = gateway.ask("GET", path);
        let who = match answer.status {
            200 => answer.echo()["backend"].as_str().unwrap().to_owned(),
            status => status.to_string(),
        };
        *counts.entry(who).or_default() += 1;
    }
    counts
}

pub(crate) fn weights_are_shares(backends: &Backends) -> Case {
    let mut plan = at("/shares", backends);
    plan.targets = vec![target(&backends.a.authority, 7), target(&backends.b.authority, 3)];
    Case::new([plan], |gateway| {
        let counts = answers(gateway, "/shares/x", 100);
        assert_eq!(
            counts,
            BTreeMap::from([("a".to_owned(), 70), ("b".to_owned(), 30)])
        );
        assert_eq!(gateway.ask("GET", "/shares/x?y").target(), "/shares/x?y");
    })
}

pub(crate) fn unresolved_answers_500(backends: &Backends) -> Case {
    let mut one = at("/unresolved", backends);
    one.targets = vec![unresolved(1)];
    let mut none = at("/nothing", backends);
    none.targets.clear();
    Case::new([one, none], |gateway| {
        for path in ["/unresolved", "/unresolved/x", "/nothing"] {
            assert_eq!(gateway.ask("GET", path).status, 500, "{path}");
        }
    })
}

pub(crate) fn an_unresolved_share_fails(backends: &Backends) -> Case {
    let mut plan = at("/partly", backends);
    plan.targets = vec![unresolved(1), target(&backends.a.authority, 4)];
    Case::new([plan], |gateway| {
        let counts = answers(gateway, "/partly", 50);
        assert_eq!(
            counts,
            BTreeMap::from([("500".to_owned(), 10), ("a".to_owned(), 40)])
        );
    })
}

pub(crate) fn a_refused_connection_answers_503(backends: &Backends) -> Case {
    let mut mixed = at("/refusing", backends);
    mixed.targets = vec![
        unresolved(1),
        target("127.0.0.1:0", 2),
        target(&backends.a.authority, 3),
    ];
    let mut own = at("/own-error", backends);
    own.targets = vec![target("127.0.0.1:0", 1)];
    let page = json!({"response": {"statusCode": 502, "body": "sorry"}});
    own.base = base(json!({EXTENSION: {"errorOverrides": {"enabled": true, "value": {"5xx": [page]}}}}));
    Case::new([mixed, own], |gateway| {
        let wanted = [("500", 2), ("503", 4), ("a", 6)].map(|(who, count)| (who.to_owned(), count));
        assert_eq!(answers(gateway, "/refusing", 12), wanted.into());
        // A definition's own rule comes first.
        assert_eq!(gateway.ask("GET", "/own-error").status, 502);
    })
}

pub(crate) fn the_host_header_arrives_as_sent(backends: &Backends) -> Case {
    Case::new([at("/host", backends)], |gateway| {
        let answer = gateway.ask_with("GET", "/host", &[("Host", "shop.example.net:8080")]);
        assert_eq!(answer.echo()["headers"]["host"], "shop.example.net:8080");
    })
}
