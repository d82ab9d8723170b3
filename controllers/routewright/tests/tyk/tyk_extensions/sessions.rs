//! Stories about session persistence by cookie.

use std::collections::BTreeSet;

use routewright_tyk::objects::Kind;
use serde_json::{Value, json};

use super::{
    grpc::{grpc_route, service_of_pods},
    site::{Cluster, Site, on_each_gateway, route, yaml},
    wire::Echo,
};

const EXTENSIONS: &str = "all,session-persistence";

fn build_route(rule: &str) -> Value {
    let mut rule = yaml(rule);
    rule["backendRefs"] = json!([{"name": "web", "port": 80}]);
    route(
        "red/shop",
        1,
        json!({"hostnames": ["shop.test"], "rules": [rule]}),
    )
}

fn start_pods(site: &mut Site) {
    let pods = ["p0", "p1", "p2"].map(|name| Echo::start(name).authority);
    site.cluster
        .set(service_of_pods("red/web", &pods.each_ref().map(String::as_str)));
}

/// Returns the Pod that answers, and the cookie that is set.
fn visit(site: &Site, cookies: &str) -> (String, Option<String>) {
    let answer = site.ask("GET shop.test/cart", &[("Cookie", cookies)]);
    (
        answer.name_backend(),
        answer.header("set-cookie").map(str::to_owned),
    )
}

#[test]
fn a_session_stays_with_its_pod_until_that_pod_goes() {
    on_each_gateway(EXTENSIONS, |site| {
        start_pods(site);
        site.apply([build_route("sessionPersistence: {sessionName: cart}")]);
        assert_eq!(site.cluster.list_troubles(), [""; 0]);
        // New clients take turns, and each gets a cookie that hides the address.
        let sessions: BTreeSet<_> = (0..3).map(|_| visit(site, "theme=dark")).collect();
        let sessions = Vec::from_iter(sessions.into_iter().map(|(pod, cookie)| {
            let (pair, attributes) = cookie.as_ref().unwrap().split_once("; ").unwrap();
            assert!(pair.starts_with("cart=") && !pair.contains("127."), "{pair}");
            assert_eq!(attributes, "Path=/; HttpOnly");
            (pod, pair.to_owned())
        }));
        assert_eq!(
            Vec::from_iter(sessions.iter().map(|(pod, _)| pod)),
            ["p0", "p1", "p2"]
        );
        for (pod, pair) in &sessions {
            for cookies in [pair.clone(), format!("a=b; {pair}"), format!("{pair}; a=b")] {
                assert_eq!(visit(site, &cookies), (pod.clone(), None));
            }
            assert!(visit(site, &format!("x{pair}")).1.is_some());
        }
        // when a Pod goes, then only its sessions begin anew
        site.cluster.delete(Kind::EndpointSlice, "red/web-0");
        site.apply([]);
        let (pod, cookie) = visit(site, &sessions[0].1);
        assert!(matches!(pod.as_str(), "p1" | "p2") && cookie.is_some(), "{pod}");
        assert_eq!(visit(site, &sessions[1].1), ("p1".to_owned(), None));
    });
}

/// Builds the Service `red/web` whose Pods have these addresses, and these conditions in their slices.
fn with_conditions(pods: &[(&str, &str)]) -> Vec<Value> {
    let mut objects = service_of_pods(
        "red/web",
        &Vec::from_iter(pods.iter().map(|(address, _)| *address)),
    );
    for (slice, (_, conditions)) in objects[1..].iter_mut().zip(pods) {
        slice["endpoints"][0]["conditions"] = yaml(conditions);
    }
    objects
}

const READY: &str = "{ready: true}";
const DRAINING: &str = "{ready: false, serving: true, terminating: true}";
const STOPPED: &str = "{ready: false, serving: false, terminating: true}";

#[test]
fn a_session_stays_on_the_last_pod_while_that_pod_drains() {
    on_each_gateway(EXTENSIONS, |site| {
        let pod = Echo::start("p0").authority;
        site.cluster.set(with_conditions(&[(&pod, READY)]));
        site.apply([build_route("sessionPersistence: {sessionName: cart}")]);
        let cookie = visit(site, "a=b").1.unwrap();
        let (pair, _) = cookie.split_once("; ").unwrap();
        site.apply(with_conditions(&[(&pod, DRAINING)]));
        assert_eq!(visit(site, pair), ("p0".to_owned(), None));
        site.apply(with_conditions(&[(&pod, STOPPED)]));
        assert_eq!(visit(site, pair).0, "503");
    });
}

#[test]
fn calls_reach_a_draining_pod_only_while_no_pod_is_ready() {
    let mut cluster = Cluster::new("grpc-routes");
    cluster.set([grpc_route(
        "red/calls",
        1,
        "rpc.test",
        "[{backendRefs: [{name: web}]}]",
    )]);
    for (second, wanted) in [
        (READY, "10.1.0.2:1"),
        (STOPPED, "10.1.0.1:1"),
        ("{ready: false}", "10.1.0.1:1"),
    ] {
        cluster.set(with_conditions(&[
            ("10.1.0.1:1", DRAINING),
            ("10.1.0.2:1", second),
        ]));
        let targets = cluster
            .verdict("grpc:red/calls")
            .apis
            .iter()
            .flat_map(|plan| &plan.targets);
        let found = Vec::from_iter(targets.map(|target| target.authority.as_deref()));
        assert_eq!(found, [Some(wanted)], "{second}");
    }
}

#[test]
fn the_first_request_and_later_ones_reach_the_pod_alike() {
    on_each_gateway(EXTENSIONS, |site| {
        start_pods(site);
        site.apply([build_route(
            "
matches: [{path: {value: /old}}]
sessionPersistence: {absoluteTimeout: 1h, cookieConfig: {lifetimeType: Permanent}}
filters:
- {type: URLRewrite, urlRewrite: {hostname: origin.test, path: {type: ReplacePrefixMatch, replacePrefixMatch: /new}}}
- {type: RequestHeaderModifier, requestHeaderModifier: {add: [{name: x-team, value: red}]}}",
        )]);
        assert_eq!(site.cluster.list_troubles(), [""; 0]);
        let first = site.ask("POST shop.test/old/cafe/a%20b?x=1&x=2", &[]);
        let (pair, attributes) = first.header("set-cookie").unwrap().split_once("; ").unwrap();
        assert_eq!(attributes, "Path=/; HttpOnly; Max-Age=3600");
        let later = site.ask("POST shop.test/old/cafe/a%20b?x=1&x=2", &[("Cookie", pair)]);
        assert_eq!(later.name_backend(), first.name_backend());
        for answer in [&first, &later] {
            let headers = &answer.echo()["headers"];
            assert_eq!(answer.target(), "/new/cafe/a%20b?x=1&x=2");
            assert_eq!([&headers["host"], &headers["x-team"]], ["origin.test", "red"]);
        }
    });
}

#[test]
fn a_session_outlasts_the_change_to_the_form_of_gateway_api_1_7() {
    on_each_gateway(EXTENSIONS, |site| {
        start_pods(site);
        site.apply([build_route("sessionPersistence: {sessionName: cart}")]);
        let (pod, cookie) = visit(site, "a=b");
        let (pair, _) = cookie.as_ref().unwrap().split_once("; ").unwrap();
        let defaulted =
            "sessionPersistence: {type: Cookie, cookie: {name: cart, path: /, lifetimeType: Session}}";
        assert_eq!(site.apply([build_route(defaulted)]), 0);

        site.apply([build_route(
            "sessionPersistence: {absoluteTimeout: 1m, cookie: {name: cart, path: /cart, lifetimeType: Permanent}}",
        )]);
        assert_eq!(visit(site, pair), (pod, None));
        let fresh = visit(site, "a=b").1.unwrap();
        assert!(fresh.ends_with("; Path=/cart; HttpOnly; Max-Age=60"), "{fresh}");
    });
}

#[test]
fn a_session_that_tyk_cannot_keep_is_refused_with_its_field() {
    for (extensions, session, field) in [
        ("all", "{}", "enable the extension session-persistence"),
        (EXTENSIONS, "{type: Header}", "sessionPersistence.type"),
        (EXTENSIONS, "{idleTimeout: 1h}", "sessionPersistence.idleTimeout"),
        (
            EXTENSIONS,
            "{absoluteTimeout: 1h}",
            "sessionPersistence.absoluteTimeout",
        ),
        (
            EXTENSIONS,
            "{sessionName: 'a; Domain=b'}",
            "sessionPersistence.sessionName",
        ),
        (
            EXTENSIONS,
            "{sessionName: $secret_env.a}",
            "sessionPersistence.sessionName",
        ),
        (
            EXTENSIONS,
            "{cookie: {name: 'a b'}}",
            "sessionPersistence.cookie.name",
        ),
        (
            EXTENSIONS,
            "{cookie: {path: '/; Domain=b'}}",
            "sessionPersistence.cookie.path",
        ),
        (
            EXTENSIONS,
            "{cookie: {path: /$secret_env.a}}",
            "sessionPersistence.cookie.path",
        ),
        (
            EXTENSIONS,
            "{cookie: {}, sessionName: a}",
            "sessionPersistence.sessionName",
        ),
        (
            EXTENSIONS,
            "{cookie: {}, absoluteTimeout: 1h}",
            "cookie.lifetimeType: Permanent",
        ),
        (EXTENSIONS, "{}", "hopPort"),
    ] {
        let mut cluster = Cluster::new(extensions);
        cluster.set(service_of_pods("red/web", &["127.0.0.1:1"]));
        cluster.set([build_route(&format!("sessionPersistence: {session}"))]);
        let conditions = cluster.conditions("red/shop");
        assert!(
            conditions.starts_with("Accepted=UnsupportedValue") && conditions.contains(field),
            "{conditions}"
        );
    }
}
