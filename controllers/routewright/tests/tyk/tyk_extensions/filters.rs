//! Stories about what filters, weights and timeouts do to a request and its answer.

use std::net::TcpListener;

use routewright_tyk::translate::translate;
use serde_json::{Value, json};

use super::site::{Cluster, Site, context, object, on_each_gateway, route, service, yaml};

/// Builds the route `red/r`. A rule gets the backend `a` unless it has backends or redirects.
pub(crate) fn with_rules(rules: &str) -> Value {
    let mut rules = yaml(rules);
    for rule in rules.as_array_mut().unwrap() {
        if rule["backendRefs"].is_null() && !rule.to_string().contains("RequestRedirect") {
            rule["backendRefs"] = json!([{"name": "a", "port": 80}]);
        }
    }
    route("red/r", 1, json!({"rules": rules}))
}

#[test]
fn added_headers_follow_the_existing_values() {
    on_each_gateway("header-add", |site| {
        site.apply([with_rules(
            "
- filters:
  - type: RequestHeaderModifier
    requestHeaderModifier: {add: [{name: X-Add, value: new}], set: [{name: x-set, value: new}], remove: [X-Gone]}
  - type: ResponseHeaderModifier
    responseHeaderModifier: {add: [{name: X-Old, value: '2'}]}",
        )]);
        let answer = site.ask("GET h/", &[("X-Add", "old"), ("X-Set", "old"), ("X-Gone", "old")]);
        let headers = &answer.echo()["headers"];
        assert_eq!(
            json!([headers["x-add"], headers["x-set"], headers["x-gone"]]),
            json!(["old|new", "new", null])
        );
        assert_eq!(answer.header("x-old"), Some("1|2"));
    });
}

#[test]
fn redirects_keep_the_parts_of_the_request_that_the_filter_leaves_out() {
    on_each_gateway("redirect-path", |site| {
        let filters = [
            ("/scheme", "{scheme: https, statusCode: 301}"),
            ("/port", "{port: 8083}"),
            (
                "/fixed",
                "{hostname: other.test, path: {type: ReplaceFullPath, replaceFullPath: /new}}",
            ),
            ("/host", "{hostname: other.test}"),
            ("/full", "{path: {type: ReplaceFullPath, replaceFullPath: /new}}"),
            (
                "/old",
                "{path: {type: ReplacePrefixMatch, replacePrefixMatch: /new}}",
            ),
            (
                "/top",
                "{path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}",
            ),
        ];
        let rule = |(path, filter)| {
            format!(
                "- {{matches: [{{path: {{value: {path}}}}}], filters: [{{type: RequestRedirect, requestRedirect: {filter}}}]}}\n"
            )
        };
        site.apply([with_rules(&filters.map(rule).concat())]);
        for (request, status, location) in [
            (
                "POST shop.test:8080/scheme/x/",
                301,
                "https://shop.test/scheme/x/",
            ),
            ("GET [::1]:80/port", 302, "http://[::1]:8083/port"),
            (
                "GET h/host/$secret_env.of_the_test",
                302,
                "http://other.test/host/$secret",
            ),
            (
                "GET h/host/$metadata/$2?a=1",
                302,
                "http://other.test/host/$metadata/$2",
            ),
            (
                "GET h/host/$secret$2?_env.of_the_test",
                302,
                "http://other.test/host/$secret$2",
            ),
            (
                "GET h/host?a=$secret_env.of_the_test",
                302,
                "http://other.test/host",
            ),
            ("GET h/host?a=b?c", 302, "http://other.test/host"),
            ("GET h/host?a=%26b", 302, "http://other.test/host"),
            (
                "GET h/host/x?b=2&a=1+2;c",
                302,
                "http://other.test/host/x?b=2&a=1+2;c",
            ),
            ("GET h/full/x?q", 302, "/new?q"),
            ("GET h/old?q", 302, "/new?q"),
            ("GET h/top?q", 302, "/?q"),
            ("GET h/fixed/x?q", 302, "http://other.test/new"),
            ("GET h/full/x", 302, "/new"),
            ("GET h/old", 302, "/new"),
            ("GET h/old/x/", 302, "/new/x/"),
            ("GET h/top", 302, "/"),
            ("GET h/top/%5Cevil.test", 302, "/evil.test"),
            ("GET h/top/%09/evil.test", 302, "/evil.test"),
        ] {
            let answer = site.ask(request, &[]);
            assert_eq!(
                (answer.status, answer.header("location")),
                (status, Some(location)),
                "{request}"
            );
        }
    });
}

#[test]
fn paths_and_hosts_are_rewritten_with_and_without_conditions() {
    on_each_gateway("host-rewrite,header-match,exact-path", |site| {
        site.apply([with_rules(
            "
- matches: [{path: {value: /prefix}}]
  filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /new}}}]
- matches: [{path: {value: /prefix}, headers: [{name: x, value: z}]}, {path: {type: Exact, value: /exact/}}]
  filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: /full}}}]
- matches: [{path: {value: /}}]
  filters: [{type: URLRewrite, urlRewrite: {hostname: inner.test}}]
- matches: [{path: {value: /both}, method: GET}]
  filters: [{type: URLRewrite, urlRewrite: {hostname: both.test, path: {type: ReplacePrefixMatch, replacePrefixMatch: /b}}}]",
        )]);
        for (target, headers, arrives) in [
            ("/prefix/x?b=2&a=%zz", &[][..], "h/new/x?b=2&a=%zz"),
            ("/prefix/x?q", &[("X", "z")], "h/full?q"),
            ("/exact/?q", &[], "h/full?q"),
            ("/", &[], "inner.test/"),
            ("/a%2Fb/?b=2&a=%zz", &[], "inner.test/a%2Fb/?b=2&a=%zz"),
            ("/both/x?q", &[], "both.test/b/x?q"),
        ] {
            let answer = site.ask(&format!("GET h{target}"), headers);
            let host = answer.echo()["headers"]["host"].as_str().unwrap().to_owned();
            assert_eq!(host + &answer.target(), arrives);
        }
    });
}

#[test]
fn weighted_backends_take_turns_only_with_the_extension() {
    for (extensions, longest) in [("precedence", 7), ("even-weights", 3)] {
        on_each_gateway(extensions, |site| {
            site.apply([with_rules(
                "[{backendRefs: [{name: a, port: 80, weight: 70}, {name: b, port: 80, weight: 30}]}]",
            )]);
            let turns: String = (0..20).map(|_| site.ask("GET h/", &[]).name_backend()).collect();
            assert_eq!(turns.matches('a').count(), 14, "{turns}");
            assert_eq!(turns.split('b').map(str::len).max(), Some(longest), "{turns}");
        });
    }
}

#[test]
fn each_backend_gets_its_own_headers() {
    on_each_gateway("backend-filters", |site| {
        site.apply([with_rules(
            "
- filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-To, value: b}, {name: X-Rule, value: r}]}}]
  backendRefs:
  - {name: a, port: 80, weight: 3, filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-To, value: a}]}}]}
  - {name: c, port: 80, weight: 0}
  - {name: b, port: 80}",
        )]);
        let echoes: Vec<Value> = (0..200).map(|_| site.ask("GET h/x", &[]).echo()).collect();
        for echo in &echoes {
            assert_eq!(
                (&echo["headers"]["x-to"], &echo["headers"]["x-rule"]),
                (&echo["backend"], &json!("r"))
            );
        }
        // Tyk picks at random: 150 are expected, and these bounds are six standard deviations away.
        let share = echoes.iter().filter(|echo| echo["backend"] == "a").count();
        assert!((113..=187).contains(&share), "{share}");
    });
}

#[test]
fn a_backend_that_never_answers_gives_504_after_the_shorter_timeout() {
    if super::skips_on_5_13() {
        return;
    }
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    on_each_gateway("timeouts", |site| {
        site.cluster
            .set(service("red/silent", &silent.local_addr().unwrap().to_string()));
        site.apply([with_rules(
            "
- {timeouts: {request: 50m, backendRequest: 200ms}, backendRefs: [{name: silent, port: 80}]}
- {timeouts: {request: 0s, backendRequest: 1m30s500ms}, matches: [{path: {value: /quick}}]}",
        )]);
        site.expect(&[], &[("GET h/", "504"), ("GET h/quick", "a")]);
    });
}

#[test]
fn cors_answers_preflights_and_marks_answers_for_allowed_origins_only() {
    on_each_gateway("cors", |site| {
        site.apply([with_rules(
            "
- filters:
  - type: CORS
    cors:
      allowOrigins: ['https://*.shop.test:443', 'http://other.test:81']
      allowMethods: [GET, PUT]
      allowHeaders: ['*']
      exposeHeaders: [X-Old]
      allowCredentials: true
      maxAge: 60",
        )]);
        let cors = |request: &str, headers: &[(&str, &str)]| {
            let answer = site.ask(request, headers);
            let own = answer
                .headers
                .iter()
                .filter_map(|(name, value)| Some((name.strip_prefix("access-control-")?, value)));
            let own: Vec<String> = own.map(|(name, value)| format!("{name}: {value}")).collect();
            format!("{}; {}", answer.name_backend(), own.join("; "))
        };
        let asking = [
            ("Access-Control-Request-Method", "PUT"),
            ("Access-Control-Request-Headers", "x-a, x-b"),
        ];
        assert_eq!(
            cors(
                "OPTIONS h/x",
                &[&[("Origin", "https://a.shop.test")], &asking[..]].concat()
            ),
            "204; allow-credentials: true; allow-headers: x-a, x-b; allow-methods: GET, PUT; \
             allow-origin: https://a.shop.test; expose-headers: X-Old; max-age: 60"
        );
        for (method, answer) in [("GET", "a"), ("PROPFIND", "a"), ("OPTIONS", "200")] {
            assert_eq!(
                cors(&format!("{method} h/x"), &[("Origin", "http://other.test:81")]),
                format!(
                    "{answer}; allow-credentials: true; allow-origin: http://other.test:81; expose-headers: X-Old"
                )
            );
        }
        assert_eq!(site.cluster.limits("red/r"), ["OptionsRequests"]);
        assert_eq!(site.ask("GET h/", &[]).header("vary"), Some("Origin"));
        assert_eq!(
            site.ask("GET h/", &[("Origin", "http://other.test:81")])
                .header("vary"),
            Some("Origin")
        );
        assert_eq!(
            cors(
                "OPTIONS h/x",
                &[&[("Origin", "https://shop.test")], &asking[..]].concat()
            ),
            "204; "
        );
        assert_eq!(cors("GET h/x", &[]), "a; ");
        assert_eq!(
            cors(
                "GET h/x",
                &[&[("Origin", "http://other.test:81")], &asking[..]].concat()
            ),
            "a; allow-credentials: true; allow-origin: http://other.test:81; expose-headers: X-Old"
        );
    });
}

/// The conformance suite sends real h2c and WebSocket traffic.
#[test]
fn an_h2c_backend_never_shares_an_api_with_another_backend() {
    let upstreams = |extensions: &str| {
        let mut cluster = Cluster::new(extensions);
        let service = |name: &str, protocol: &str| {
            object(
                "v1",
                "Service",
                name,
                0,
                json!({"clusterIP": "10.0.0.2", "ports": [{"port": 80, "appProtocol": protocol}]}),
            )
        };
        cluster.set([
            service("red/h2", "kubernetes.io/h2c"),
            service("red/ws", "kubernetes.io/ws"),
            with_rules("[{backendRefs: [{name: h2, port: 80}, {name: ws, port: 80}]}]"),
        ]);
        let documents = cluster
            .verdict("red/r")
            .apis
            .iter()
            .map(|plan| translate(plan).unwrap().document);
        let urls = documents.map(|document| {
            document["x-tyk-api-gateway"]["upstream"]["url"]
                .as_str()
                .unwrap()
                .to_owned()
        });
        (
            urls.filter(|url| url.contains(".svc.")).collect::<Vec<_>>(),
            cluster.conditions("red/r"),
        )
    };
    let both = [
        "h2c://h2.red.svc.cluster.local:80",
        "http://ws.red.svc.cluster.local:80",
    ];
    assert_eq!(upstreams("backend-protocols").0, both);
    let (urls, conditions) = upstreams("precedence");
    assert!(
        urls.is_empty() && conditions.contains("enable the extension backend-protocols"),
        "{conditions}"
    );
}

#[test]
fn tyk_stores_a_scripted_redirect_whole_and_no_text_of_the_route_is_in_its_script() {
    on_each_gateway("redirect-path", |site| {
        site.cluster
            .set([context(json!({"gateway": {"javascript": true}}))]);
        let find_script = |site: &Site| {
            let plans = &site.cluster.verdict("red/r").apis;
            assert_eq!(plans.len(), 2, "the leaf, and the guard for ids");
            let (_, gateway) = site.cluster.model.gateways().next().unwrap();
            let document = translate(&gateway.shared.list_plans()[0]).unwrap().document;
            document["x-tyk-api-gateway"]["middleware"]["operations"]["script"]["virtualEndpoint"]["body"]
                .clone()
        };
        let scripts = [
            "{scheme: https}",
            "{path: {type: ReplaceFullPath, replaceFullPath: \"/');x('\"}}",
        ]
        .map(|to| {
            site.apply([with_rules(&format!(
                "[{{filters: [{{type: RequestRedirect, requestRedirect: {to}}}]}}]"
            ))]);
            find_script(site)
        });
        assert!(scripts[0].is_string() && scripts[0] == scripts[1]);
        assert_eq!(site.cluster.limits("red/r"), [""; 0]);
        // The stand-in runs no scripts.
        site.expect(&[], &[("GET h/", if site.is_real { "302" } else { "500" })]);
    });
}
