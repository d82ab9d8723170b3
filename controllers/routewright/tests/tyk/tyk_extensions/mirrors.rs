//! Stories about the RequestMirror filter. The stand-in runs no script, so those with traffic need a Tyk Gateway.

use std::{
    io::Write as _,
    net::{TcpListener, TcpStream},
    sync::mpsc::{self, Receiver},
    time::Duration,
};

use routewright_tyk::{objects::Kind, translate::identity};
use serde_json::{Value, json};

use super::{
    filters::with_rules,
    pages::{apply_manifests, furnish, read_section},
    site::{Cluster, Site, context, edge, object, on_a_real_gateway, on_each_gateway, route, service, yaml},
    wire::{self, Echo, Message},
};
use crate::tyk_gateway::allowed_port;

const PATIENCE: Duration = Duration::from_secs(60);
const OK: &str = "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";

fn able_context() -> Value {
    context(json!({"gateway": {"rawHeaderNames": true, "javascript": true, "hopPort": allowed_port()}}))
}

/// A Service whose requests wait for the test to answer them.
struct Shadow(Receiver<(Message, TcpStream)>);

impl Shadow {
    fn start(site: &mut Site, key: &str, answer: Option<&'static str>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        site.cluster
            .set(service(key, &listener.local_addr().unwrap().to_string()));
        let (sender, copies) = mpsc::channel();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let Some(request) = wire::read_request(&stream) else {
                    continue;
                };
                let _ = stream.write_all(answer.unwrap_or_default().as_bytes());
                let _ = sender.send((request, stream));
            }
        });
        Self(copies)
    }

    /// Sends the request until a copy arrives: a busy machine may lose one.
    fn catch(&self, send: impl Fn()) -> (Message, TcpStream) {
        let attempt = |_| {
            send();
            self.0.recv_timeout(PATIENCE / 20).ok()
        };
        (0..20).find_map(attempt).expect("no copy arrived")
    }
}

fn mirror(name: &str, share: &str) -> String {
    format!("{{type: RequestMirror, requestMirror: {{backendRef: {{name: {name}, port: 80}}, {share}}}}}")
}

fn mirrored(filters: &[String]) -> Value {
    with_rules(&format!("- filters: [{}]", filters.join(", ")))
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn each_mirror_gets_what_the_backend_gets() {
    if super::skips_on_5_13() {
        return;
    }
    on_a_real_gateway("all", |site| {
        let shadows = ["red/m", "red/k"].map(|key| Shadow::start(site, key, Some(OK)));
        site.cluster
            .set(service("red/a", &Echo::start_reporting("a").authority));
        let edit = "{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-Set, value: '\"});x'}], remove: [X-Gone]}}";
        let rewrite =
            "{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /v2}}}";
        site.apply([
            able_context(),
            mirrored(&[mirror("m", ""), edit.into(), rewrite.into(), mirror("k", "")]),
        ]);
        assert!(site.cluster.limits("red/r").contains(&"MirroredBodies"));
        let binary: Vec<u8> = (0..=255).cycle().take(20_000).collect();
        for (method, target, body) in [
            ("POST", "/a%2Fb/c%20d/?z=%26&a=1&a", &binary[..]),
            ("GET", "/x/", b""),
            ("DELETE", "/%22%5C?q=%22%7D)", b"a=1&b=2"),
            ("PROPFIND", "/dav", b"<a/>"),
        ] {
            let send = || {
                let headers = [
                    ("Host", "shop.test:8080"),
                    ("X-Gone", "1"),
                    ("Cookie", "a=1; b=2"),
                ];
                let answer = wire::send(site.gateway.address(), method, target, &headers, body);
                let got: Value = answer.body.parse().expect(&answer.body);
                assert_eq!(
                    [&got["target"], &got["body"]],
                    [&format!("/v2{target}"), &wire::digest(body)]
                );
            };
            for shadow in &shadows {
                let start = format!("{method} /v2{target} HTTP/1.1");
                let (copy, _) = std::iter::repeat_with(|| shadow.catch(send))
                    .take(20)
                    .find(|(copy, _)| copy.start == start)
                    .expect(&start);
                let header = |name: &str| copy.headers.get(name).map(String::as_str);
                assert_eq!(
                    ["host", "x-set", "x-gone", "cookie", "x-forwarded-for"].map(header),
                    [
                        Some("shop.test:8080"),
                        Some("\"});x"),
                        None,
                        Some("a=1; b=2"),
                        Some("127.0.0.1")
                    ]
                );
                assert!(copy.body == body, "{start}: {} bytes", copy.body.len());
            }
        }
    });
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn a_mirror_that_is_slow_dead_or_redirects_changes_no_answer() {
    if super::skips_on_5_13() {
        return;
    }
    on_a_real_gateway("mirrors", |site| {
        let (slow, elsewhere) = (
            Shadow::start(site, "red/m", None),
            TcpListener::bind("127.0.0.1:0").unwrap(),
        );
        let moved = format!(
            "HTTP/1.1 302 Found\r\nLocation: http://{}/\r\nContent-Length: 0\r\nConnection: close\r\n\r\n",
            elsewhere.local_addr().unwrap()
        );
        let moving = Shadow::start(site, "red/moving", Some(moved.leak()));
        site.cluster
            .set(service("red/dead", &format!("127.0.0.1:{}", allowed_port())));
        site.apply([
            able_context(),
            mirrored(&["m", "dead", "moving"].map(|name| mirror(name, ""))),
        ]);
        let ask = || site.expect(&[], &[("GET h/", "a")]);
        // The client has its answer, and the mirror has sent nothing and still has its connection.
        let (_, stream) = slow.catch(ask);
        stream.set_nonblocking(true).unwrap();
        assert_eq!(
            stream.peek(&mut [0]).unwrap_err().kind(),
            std::io::ErrorKind::WouldBlock
        );
        for _ in 0..3 {
            moving.catch(ask);
        }
        elsewhere.set_nonblocking(true).unwrap();
        assert!(elsewhere.accept().is_err(), "the redirect was followed");
    });
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn the_gateway_does_not_collect_the_answer_of_a_mirror() {
    if super::skips_on_5_13() {
        return;
    }
    on_a_real_gateway("mirrors", |site| {
        let endless = Shadow::start(
            site,
            "red/m",
            Some("HTTP/1.1 200 OK\r\nContent-Length: 99999999999\r\n\r\n"),
        );
        site.apply([able_context(), mirrored(&[mirror("m", "")])]);
        let (_, mut stream) = endless.catch(|| site.expect(&[], &[("GET h/", "a")]));
        let mebibyte = vec![0; 1 << 20];
        let sent = (0..64)
            .take_while(|_| stream.write_all(&mebibyte).is_ok())
            .count();
        assert!(sent < 32, "{sent} MiB");
    });
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn a_share_of_the_requests_is_copied() {
    if super::skips_on_5_13() {
        return;
    }
    on_a_real_gateway("mirrors", |site| {
        let [some, none, all] = ["red/m", "red/k", "red/o"].map(|key| Shadow::start(site, key, Some(OK)));
        let filters = [
            mirror("m", "fraction: {numerator: 1, denominator: 4}"),
            mirror("k", "percent: 0"),
            mirror("o", "percent: 100"),
        ];
        site.apply([able_context(), mirrored(&filters)]);
        for _ in 0..200 {
            all.catch(|| site.expect(&[], &[("GET h/", "a")]));
        }
        // Five standard deviations to each side.
        let copies = some.0.try_iter().count();
        assert!((20..=80).contains(&copies), "{copies} of 200");
        assert_eq!(none.0.try_iter().count(), 0);
    });
}

#[test]
fn only_a_sample_of_the_requests_passes_the_script() {
    if super::skips_on_5_13() {
        return;
    }
    on_each_gateway("all", |site| {
        let [often, seldom] = ["red/m", "red/k"].map(|key| Shadow::start(site, key, Some(OK)));
        let filters = [mirror("m", "percent: 25"), mirror("k", "percent: 10")];
        site.apply([able_context(), mirrored(&filters)]);
        let answers = Vec::from_iter((0..400).map(|_| site.ask("GET h/x?a=1", &[]).name_backend()));
        let served = answers.iter().filter(|answer| *answer == "a").count();
        if !site.is_real {
            // The stand-in fails each request that meets a script.
            return assert_eq!(served, 300);
        }
        assert_eq!(served, 400);
        // A busy machine may lose copies. The second mirror gets 40, with a standard deviation of 5.
        let copies =
            [often, seldom].map(|shadow| Vec::from_iter(shadow.0.try_iter().map(|(copy, _)| copy.start)));
        let counts = copies.each_ref().map(Vec::len);
        assert!(
            (70..=100).contains(&counts[0]) && (12..=65).contains(&counts[1]),
            "{counts:?}"
        );
        assert!(copies.concat().iter().all(|start| start == "GET /x?a=1 HTTP/1.1"));
    });
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn a_large_body_reaches_the_backend_and_no_mirror() {
    if super::skips_on_5_13() {
        return;
    }
    on_a_real_gateway("mirrors", |site| {
        let shadow = Shadow::start(site, "red/m", Some(OK));
        site.cluster
            .set(service("red/a", &Echo::start_reporting("a").authority));
        site.apply([able_context(), mirrored(&[mirror("m", "")])]);
        let body = vec![0xff; (1 << 20) + 3];
        let answer = wire::send(site.gateway.address(), "PUT", "/large", &[], &body);
        assert!(answer.body.contains(&wire::digest(&body)), "{}", answer.body);
        let (copy, _) = shadow.catch(|| drop(site.ask("GET h/small", &[])));
        assert_eq!(copy.start, "GET /small HTTP/1.1");
    });
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn a_request_that_the_definition_refuses_is_not_copied_and_the_leaf_keeps_its_id() {
    if super::skips_on_5_13() {
        return;
    }
    on_a_real_gateway("all", |site| {
        let shadow = Shadow::start(site, "red/m", Some(OK));
        let document = yaml(
            "{openapi: 3.0.3, info: {title: t, version: '1'},
              paths: {/closed: {get: {operationId: closed, responses: {'200': {description: ok}}}}},
              x-tyk-api-gateway: {middleware: {operations: {closed: {block: {enabled: true}}}}}}",
        );
        let mut map = object("v1", "ConfigMap", "red/d", 0, Value::Null);
        map["data"] = json!({"k": document.to_string()});
        let spec = yaml(
            "{tykOAS: {configmapRef: {name: d, keyName: k}}, targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}]}",
        );
        let definition = object("tyk.tyk.io/v1alpha1", "TykOasApiDefinition", "red/d", 0, spec);
        let list_ids = |site: &Site| {
            let apis = site.cluster.verdict("red/r").apis.iter();
            apis.filter(|plan| plan.base.is_some())
                .map(identity)
                .collect::<Vec<_>>()
        };
        site.apply([able_context(), map, definition, mirrored(&[])]);
        let before = list_ids(site);
        site.apply([mirrored(&[mirror("m", "")])]);
        assert_eq!((list_ids(site), before.len()), (before.clone(), 1));
        let (copy, _) = shadow.catch(|| site.expect(&[], &[("GET h/closed", "403"), ("GET h/open", "a")]));
        assert_eq!(copy.start, "GET /open HTTP/1.1");
    });
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn the_page_on_mirrors_does_what_it_says() {
    if super::skips_on_5_13() {
        return;
    }
    on_a_real_gateway("mirrors", |site| {
        furnish(site, false);
        let shadow = Shadow::start(site, "shop/web-next", Some(OK));
        site.cluster.set([able_context()]);
        apply_manifests(site, &read_section("routes", "Mirror requests"));
        let (copy, _) =
            shadow.catch(|| (0..10).for_each(|_| site.expect(&[], &[("GET shop.example.com/cart", "web")])));
        assert_eq!(copy.start, "GET /cart HTTP/1.1");
    });
}

/// Returns a model with the Services `a` and `m` in `red`, and `m` in `blue`.
fn start_cluster(extensions: &str) -> Cluster {
    let mut cluster = Cluster::new(extensions);
    cluster.set([able_context()]);
    for (key, port) in [("red/a", 1), ("red/m", 2), ("blue/m", 3)] {
        cluster.set(service(key, &format!("127.0.0.1:{port}")));
    }
    cluster
}

fn has_target(cluster: &Cluster, authority: &str) -> bool {
    let mut targets = cluster
        .verdict("red/r")
        .apis
        .iter()
        .flat_map(|plan| &plan.targets);
    targets.any(|target| target.authority.as_deref() == Some(authority))
}

#[test]
fn a_mirror_in_another_namespace_gets_copies_only_while_a_grant_allows_it() {
    let mut cluster = start_cluster("mirrors");
    cluster.set([mirrored(&[mirror("m, namespace: blue", "")])]);
    let denied = cluster.conditions("red/r");
    let field =
        "ResolvedRefs=RefNotPermitted: spec.rules[0].filters[0].requestMirror.backendRef: no ReferenceGrant";
    assert!(
        denied.starts_with("Accepted=Accepted") && denied.contains(field),
        "{denied}"
    );
    assert!(has_target(&cluster, "127.0.0.1:1") && !has_target(&cluster, "127.0.0.1:3"));
    let grant = yaml(
        "{from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: red}], to: [{group: '', kind: Service}]}",
    );
    cluster.set([object(
        "gateway.networking.k8s.io/v1beta1",
        "ReferenceGrant",
        "blue/g",
        0,
        grant,
    )]);
    assert!(has_target(&cluster, "127.0.0.1:3") && cluster.list_troubles().is_empty());
    cluster.delete(Kind::ReferenceGrant, "blue/g");
    assert!(!has_target(&cluster, "127.0.0.1:3"));
    cluster.assert_equal_to_scratch();
}

#[test]
fn a_paused_route_keeps_the_apis_of_its_mirrors() {
    let mut cluster = start_cluster("mirrors");
    let mut gateway = edge(yaml("[{name: http, port: 80, protocol: HTTP}]"));
    gateway["metadata"]["annotations"] = json!({"routewright.dev/allow-pause": "true"});
    cluster.set([gateway]);
    let mut paused = mirrored(&[mirror("m", "percent: 10")]);
    paused["spec"]["hostnames"] = json!(["shop.test"]);
    cluster.set([paused.clone()]);
    let ids: Vec<String> = cluster.verdict("red/r").apis.iter().map(identity).collect();
    paused["metadata"]["annotations"] = json!({routewright_tyk::installation::markers::PAUSE.0: routewright_tyk::installation::markers::PAUSE.1});
    cluster.set([paused]);
    let kept = cluster.verdict("red/r").keep.values().next().unwrap();
    assert!(
        ids.len() == 4 && ids.iter().all(|id| kept.contains(id)),
        "{ids:?} {kept:?}"
    );
}

#[test]
fn a_bad_mirror_drops_its_rule_with_the_field_and_the_remedy() {
    let judge = |cluster: &mut Cluster, filters: &str| {
        cluster.set([route(
            "red/r",
            1,
            yaml(&format!("{{rules: [{{filters: [{filters}]}}]}}")),
        )]);
        cluster.conditions("red/r")
    };
    let redirect = format!(
        "{}, {{type: RequestRedirect, requestRedirect: {{scheme: https}}}}",
        mirror("m", "")
    );
    for (filters, says) in [
        (mirror("m", "percent: 101"), "filters[0].requestMirror.percent: "),
        (
            mirror("m", "fraction: {numerator: 101}"),
            "requestMirror.fraction.numerator: ",
        ),
        (
            mirror("m", "fraction: {numerator: 0, denominator: 0}"),
            "requestMirror.fraction.denominator: ",
        ),
        (
            mirror("m", "percent: 1, fraction: {numerator: 1}"),
            "must not be set together with percent",
        ),
        (
            mirror("m, namespace: 'a/b'", ""),
            "requestMirror.backendRef.namespace: ",
        ),
        (
            "{type: RequestMirror}".to_owned(),
            "filters[0].requestMirror: must be set",
        ),
        (redirect, "cannot be mirrored"),
    ] {
        let conditions = judge(&mut start_cluster("all"), &filters);
        assert!(
            conditions.starts_with("Accepted=UnsupportedValue") && conditions.contains(says),
            "{conditions}"
        );
    }
    let off = judge(&mut start_cluster("cors"), &mirror("absent", ""));
    assert!(
        off.contains("(or enable the extension mirrors)") && off.contains("ResolvedRefs=ResolvedRefs"),
        "{off}"
    );
    let mut unable = start_cluster("all");
    unable.set([context(json!({"gateway": {"hopPort": 9000}}))]);
    assert!(judge(&mut unable, &mirror("m", "")).contains("spec.gateway.javascript"));
}
