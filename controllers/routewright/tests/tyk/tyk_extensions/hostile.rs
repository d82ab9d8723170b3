//! Attacks by clients and tenants, each of which once worked on a Tyk Gateway.

use routewright_tyk::{
    model::Model,
    objects::Kind,
    translate::{identity, translate},
    verdict::ranked::Role,
};
use serde_json::{Value, json};

use super::{
    attached::with_key,
    site::{Cluster, edge, on_each_gateway, route, spec, yaml},
    wire,
};

#[test]
fn a_url_that_tyk_cannot_parse_does_not_skip_a_rewrite() {
    on_each_gateway("", |site| {
        let mut spec = spec(&[], &[("a", "{path: {value: /full}}")]);
        spec["rules"][0]["filters"] =
            yaml("[{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: /only}}}]");
        site.apply([route("red/r", 1, spec)]);
        assert_eq!(site.ask("GET h/full/admin?q#%zz", &[]).target(), "/only?q");
    });
    on_each_gateway("header-match", |site| {
        site.apply([route(
            "red/r",
            1,
            spec(&[], &[("b", "{headers: [{name: x, value: k}]}"), ("a", "{}")]),
        )]);
        for id in site.cluster.verdict("red/r").apis.iter().map(identity) {
            let path = format!("/rw-{}/admin", &id[6..]);
            let answer = site.ask(&format!("GET h{path}?q#%zz"), &[]);
            assert_eq!(
                (answer.name_backend(), answer.target()),
                ("a".to_owned(), format!("{path}?q"))
            );
        }
    });
}

#[test]
fn a_client_cannot_reach_an_api_by_its_id_as_the_host() {
    on_each_gateway("precedence", |site| {
        site.apply([
            route(
                "red/narrow",
                1,
                spec(&["shop.test"], &[("a", "{path: {value: /public}}")]),
            ),
            route("blue/open", 2, spec(&[], &[("b", "{}")])),
        ]);
        let id = identity(&site.cluster.verdict("red/narrow").apis[0]);
        for host in [id.clone(), id.to_uppercase(), format!("u@{id}:1")] {
            let answer = wire::send(
                site.gateway.address(),
                "GET",
                &format!("tyk://{host}/admin"),
                &[("Host", "h")],
                b"",
            );
            assert_ne!(answer.name_backend(), "a", "{host}");
        }
        site.expect(&[], &[(&format!("GET {id}/"), "404"), ("GET gwapi.test/", "b")]);
        site.cluster
            .set([route("blue/door", 3, spec(&[&id], &[("b", "{}")]))]);
        assert!(
            site.cluster
                .conditions("blue/door")
                .contains("spec.hostnames[0]: must not be the id of an API")
        );
    });
}

#[test]
fn a_newline_does_not_step_around_a_regular_expression() {
    on_each_gateway("regex-path", |site| {
        site.cluster.set(with_key());
        site.apply([
            route(
                "red/shop",
                1,
                spec(
                    &[],
                    &[("a", "{path: {type: RegularExpression, value: '/private/.*'}}")],
                ),
            ),
            route("red/open", 2, spec(&[], &[("a", "{}")])),
        ]);
        site.expect(&[], &[("GET h/private/x%0A", "401"), ("GET h/other", "a")]);
    });
}

#[test]
fn a_kept_route_stays_closed_when_extensions_are_enabled() {
    on_each_gateway("", |site| {
        site.cluster.set(with_key());
        site.apply([
            route("red/shop", 1, spec(&["h"], &[("a", "{path: {value: /admin}}")])),
            route("red/open", 2, spec(&["h"], &[("a", "{}")])),
        ]);
        site.cluster.delete(Kind::ConfigMap, "red/access");
        site.cluster.settings.extensions = "all".parse().unwrap();
        site.cluster.model = site.cluster.build_from_scratch();
        site.apply([]);
        site.expect(&[], &[("GET h/admin", "401"), ("GET h/other", "a")]);
    });
}

#[test]
fn a_definition_chooses_no_port() {
    let (mut cluster, mut objects) = (Cluster::new("precedence"), with_key());
    let document = objects[0]["data"]["oas.yaml"].as_str().unwrap();
    objects[0]["data"]["oas.yaml"] =
        json!(document.replace("server: {", "server: {port: 9001, protocol: https, "));
    cluster.set(objects);
    cluster.set([route("red/shop", 1, spec(&["h"], &[("a", "{}")]))]);
    let plans = &cluster.verdict("red/shop").apis;
    assert!(plans.iter().any(|plan| plan.base.is_some()));
    for plan in plans {
        let server = &translate(plan).unwrap().document["x-tyk-api-gateway"]["server"];
        assert_eq!(
            (&server["port"], &server["protocol"]),
            (&Value::Null, &Value::Null)
        );
    }
}

#[test]
fn another_spelling_of_a_host_does_not_get_past_its_guard() {
    on_each_gateway("precedence", |site| {
        let mut wide = spec(&[], &[("a", "{}")]);
        wide["parentRefs"] = yaml("[{namespace: infra, name: edge, sectionName: any}]");
        site.apply([
            edge(yaml("[{name: any, port: 80, protocol: HTTP}, {name: s, port: 80, protocol: HTTP, hostname: s.test}]")),
            route("red/wide", 1, wide),
        ]);
        site.expect(
            &[],
            &[
                ("GET S.test/", "404"),
                ("GET s.test./", "404"),
                ("GET t.test/", "a"),
            ],
        );
    });
}

fn count_guards(model: &Model) -> usize {
    let plans = model.routes().flat_map(|(_, verdict)| &verdict.apis);
    plans
        .filter(|plan| plan.ranked.as_ref().unwrap().role == Role::Guard)
        .count()
}

#[test]
fn many_listeners_of_another_team_neither_refuse_a_route_nor_multiply_its_guards() {
    let mut cluster = Cluster::new("listener-sets");
    let mut gateway = edge(yaml("[{name: any, port: 80, protocol: HTTP}]"));
    gateway["spec"]["allowedListeners"] = json!({"namespaces": {"from": "All"}});
    cluster.set([gateway]);
    for set in 0..9 {
        let listener = |n| json!({"name": format!("l{n}"), "port": 80, "protocol": "HTTP", "hostname": format!("h{n}.s{set}.test")});
        let spec = json!({"parentRef": {"namespace": "infra", "name": "edge"}, "listeners": (0..64).map(listener).collect::<Vec<_>>()});
        cluster.set([crate::tyk_extensions::site::object(
            "gateway.networking.k8s.io/v1",
            "ListenerSet",
            &format!("blue/s{set}"),
            set,
            spec,
        )]);
    }
    for n in 0..5 {
        cluster.set([route(
            &format!("red/r{n}"),
            n,
            spec(&[], &[("a", &format!("{{path: {{value: /p{n}}}}}"))]),
        )]);
    }
    assert!(
        cluster
            .conditions("red/r4")
            .starts_with("Accepted=Accepted: 1 match")
    );
    assert!(
        cluster
            .verdict("red/r0")
            .notices
            .iter()
            .any(|notice| notice.reason == "IsolationIncomplete")
    );
    assert_eq!(count_guards(&cluster.model), 3 * 512);
    cluster.delete(Kind::HttpRoute, "red/r0");
    cluster.assert_equal_to_scratch();
    assert_eq!(count_guards(&cluster.model), 3 * 512);
}

#[test]
fn a_wide_match_of_another_team_adds_a_bounded_size_to_a_route() {
    let mut cluster = Cluster::new("header-match");
    let matches: Vec<Value> = (0..64)
        .map(|n| json!({"path": {"value": format!("/p{n}")}, "method": "GET"}))
        .collect();
    cluster.set([route(
        "red/victim",
        1,
        json!({"hostnames": ["shop.test"], "rules": [{"matches": matches}]}),
    )]);
    let measure = |cluster: &Cluster| -> usize {
        let plans = cluster.verdict("red/victim").apis.iter();
        plans.map(|plan| translate(plan).unwrap().canonical().len()).sum()
    };
    cluster.set([route(
        "blue/wide",
        2,
        spec(&["*.test"], &[("a", "{headers: [{name: x, value: z}]}")]),
    )]);
    let before = measure(&cluster);
    for dots in [1_200, 3_900] {
        let heavy = format!("{{headers: [{{name: x, value: '{}'}}]}}", ".".repeat(dots));
        cluster.set([route("blue/wide", 2, spec(&["*.test"], &[("a", &heavy)]))]);
        assert!(
            cluster
                .conditions("blue/wide")
                .starts_with("Accepted=Accepted: 1 match")
        );
        let after = measure(&cluster);
        assert!(after <= before + (2 << 20), "{dots}: from {before} to {after}");
    }
}
