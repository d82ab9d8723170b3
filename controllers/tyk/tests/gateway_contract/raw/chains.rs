//! Requests that pass several APIs: `tyk://` upstreams, triggers of rewrites, and versions.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::api::{Api, METHODS, context, error, get, on, rewrite, served_by, setting, story, trigger, url};
use crate::{Backends, Case, gateway::Gateway, tyk_gateway::allowed_port};

/// A target that any decoding or sorting would change.
const AWKWARD: &str = "/a%2Fb/?b=2&a=1&x=%zz&method=DELETE";

fn child(id: &str, backends: &Backends) -> Api {
    Api::internal(id, &url(&backends.a)).marked()
}

pub(super) fn raw_an_internal_api_serves_only_through_another(backends: &Backends) -> Case {
    let changes = |name| json!({"transformRequestHeaders": setting(&[(name, "1")]), "transformResponseHeaders": setting(&[(name, "1")])});
    let apis = [
        Api::site("layers", "tyk://layers-in").global(changes("X-Outer")),
        Api::internal("layers-in", &url(&backends.a)).global(changes("X-Inner")),
        Api::site("layers-strip", "tyk://layers-strip-in"),
        Api::internal("layers-strip-in", &format!("{}/new", url(&backends.a))).listen("/old", true),
        Api::site("layers-root", "tyk://layers-root-in"),
        Api::internal("layers-root-in", &url(&backends.a)).listen("/", true),
        Api::site("layers-lost", "tyk://layers-missing"),
    ];
    story(apis, |gateway| {
        let answer = gateway.send("POST", AWKWARD, &[("Host", "layers.test:81")], "body");
        let echo = answer.echo();
        assert_eq!(
            [&echo["method"], &echo["target"], &echo["body"]],
            ["POST", AWKWARD, "body"]
        );
        let seen = ["host", "x-outer", "x-inner", "x-forwarded-for"].map(|name| &echo["headers"][name]);
        assert_eq!(seen, ["layers.test:81", "1", "1", "127.0.0.1"]);
        assert_eq!(
            (answer.header("x-outer"), answer.header("x-inner")),
            (None, Some("1"))
        );
        for target in ["/", "/layers-in/x"] {
            assert_eq!(get(gateway, "layers-in.invalid", target).status, 404);
        }
        assert_eq!(
            get(gateway, "layers-strip.test", "/old/a%2Fb?q").target(),
            "/new/a%2Fb?q"
        );
        // The inner API does not check its listen path.
        assert_eq!(get(gateway, "layers-strip.test", "/other").target(), "/new/other");
        assert_eq!(get(gateway, "layers-root.test", AWKWARD).target(), AWKWARD);
        assert_eq!(
            error(&get(gateway, "layers-lost.test", "/")),
            r"500 Couldn\'t detect target"
        );
    })
}

fn key(gateway: &Gateway, id: &str) -> String {
    let body = json!({"org_id": "org1", "access_rights": {id: {"api_id": id}}});
    let answer = gateway.control("POST", "/tyk/keys", body.to_string().as_bytes());
    let made: Value = serde_json::from_str(&answer.body).unwrap();
    made["key"].as_str().unwrap().to_owned()
}

pub(super) fn raw_an_internal_api_authenticates(backends: &Backends) -> Case {
    let closed = child("auth-in", backends).keyed().operation(
        "/public",
        "get",
        "public",
        json!({"ignoreAuthentication": on()}),
    );
    let apis = [
        closed,
        Api::site("auth", "tyk://auth-in"),
        Api::selector("auth-chain", "/rw-a$1", &[]),
        Api::dispatcher("auth-chain-d", &[("rw-a", "auth-in")]),
        Api::site("auth-open", "tyk://auth-in").operations(&["get"], json!({"ignoreAuthentication": on()})),
    ];
    story(apis, |gateway| {
        for id in ["auth", "auth-chain"] {
            let host = format!("{id}.test");
            let with = |token: &str| {
                served_by(&gateway.ask_with("GET", "/x", &[("Host", &host), ("Authorization", token)]))
            };
            assert_eq!(with(""), "401", "{id}");
            assert_eq!(with(&key(gateway, id)), "403", "a key for the outer API {id}");
            assert_eq!(with(&key(gateway, "auth-in")), "auth-in", "{id}");
            assert_eq!(get(gateway, &host, "/public").status, 200, "{id}");
        }
        // `ignoreAuthentication` of an outer API opens the inner one too.
        assert_eq!(served_by(&get(gateway, "auth-open.test", "/x")), "auth-in");
    })
}

pub(super) fn raw_validation_needs_a_literal_listen_path(backends: &Backends) -> Case {
    let validated = |api: Api| {
        let mut api = api.operation("/books", "post", "add", json!({"validateRequest": on()}));
        let schema = json!({"type": "object", "required": ["title"]});
        api.0["paths"]["/books"]["post"]["requestBody"] =
            json!({"required": true, "content": {"application/json": {"schema": schema}}});
        api
    };
    let apis = [
        validated(Api::site("valid-template", &url(&backends.a)).listen("/shop{p:/|$}", false)),
        Api::site("valid", "tyk://valid-in"),
        validated(child("valid-in", backends).listen("/shop", false)),
        Api::selector("valid-chain", "/rw-a$1", &[]),
        Api::dispatcher("valid-chain-d", &[("rw-a", "valid-in")]),
    ];
    story(apis, |gateway| {
        let statuses = ["valid-template.test", "valid.test", "valid-chain.test"].map(|host| {
            let headers = [("Host", host), ("Content-Type", "application/json")];
            ["{}", r#"{"title": 1}"#].map(|body| gateway.send("POST", "/shop/books", &headers, body).status)
        });
        assert_eq!(statuses, [[200, 200], [422, 200], [422, 200]]);
    })
}

pub(super) fn raw_triggers_choose_a_version(backends: &Backends) -> Case {
    let triggers = [
        trigger(
            "/rw-both$1",
            &[
                context("headers_Version", "^two$"),
                context("headers_X_Color", "^red$"),
            ],
        ),
        trigger("/rw-two$1", &[context("headers_Version", "^two$")]),
        trigger("/rw-path$1", &[context("path", "(?s)^/deep(?:/.*)?$")]),
    ];
    let apis = [
        Api::selector("pick", "/rw-none$1", &triggers),
        Api::dispatcher(
            "pick-d",
            &[
                ("rw-both", "pick-both"),
                ("rw-two", "pick-two"),
                ("rw-path", "pick-path"),
            ],
        ),
        child("pick-both", backends),
        child("pick-two", backends),
        child("pick-path", backends),
    ];
    story(apis, |gateway| {
        let ask = |method, target, headers: &[(&str, &str)]| {
            gateway.ask_with(method, target, &[headers, &[("Host", "pick.test")]].concat())
        };
        for (target, headers, api) in [
            ("/", &[("version", "two"), ("x-color", "red")][..], "pick-both"),
            ("/", &[("Version", "two"), ("X_color", "red")], "pick-two"),
            ("/", &[("Version", "two"), ("Version", "two")], "pick-two"),
            ("/", &[("Version", "one"), ("Version", "two")], "404"),
            ("/deep/x", &[("Version", "two")], "pick-two"),
            ("/deep%2Fx", &[], "pick-path"),
            ("/rw-two/x", &[], "404"),
            // The dispatcher's allowed operation is reachable, and fails at its upstream.
            ("/never", &[], "500"),
        ] {
            assert_eq!(
                served_by(&ask("GET", target, headers)),
                api,
                "{target} {headers:?}"
            );
        }
        let two = [("Version", "two")];
        for target in [AWKWARD, "/", "/?", "/rw-two/rw-two/", "/a%0A"] {
            let echo = ask("POST", target, &two).echo();
            assert_eq!(
                [&echo["method"], &echo["target"], &echo["headers"]["host"]],
                ["POST", target, "pick.test"]
            );
        }
        assert_eq!(ask("GET", "http://pick.test/x?y", &two).target(), "/x?y");
        assert_eq!(error(&ask("PROPFIND", "/rw-two/x", &two)), "404 Not Found");
        assert_eq!(error(&ask("GET", "/x", &[])), "404 Not Found");
    })
}

pub(super) fn raw_query_conditions(backends: &Backends) -> Case {
    let both = |name: &str, pattern: &str| {
        let variable = format!("request_data_{}", name.replace('-', "_"));
        [
            json!({"in": "query", "name": name, "pattern": pattern}),
            context(&variable, pattern),
        ]
    };
    let triggers = [
        trigger("/rw-two$1", &[both("a-b", "^x y$"), both("c", "^1$")].concat()),
        trigger("/rw-one$1", &both("a-b", "^x y$")),
    ];
    let apis = [
        Api::selector("query", "/rw-none$1", &triggers),
        Api::dispatcher("query-d", &[("rw-one", "query-one"), ("rw-two", "query-two")]),
        child("query-one", backends),
        child("query-two", backends),
    ];
    story(apis, |gateway| {
        for (target, api) in [
            ("/?a-b=x+y", "query-one"),
            ("/?c=1&a%2Db=x%20y", "query-two"),
            ("/?a-b=x+y&a-b=x+y", "query-one"),
            ("/?a-b=z&a-b=x+y", "404"),
            ("/?a-b=%zz&a-b=x+y", "query-one"),
            ("/?a-b=x+y;c=1", "404"),
            ("/?a_b=x+y", "404"),
        ] {
            assert_eq!(served_by(&get(gateway, "query.test", target)), api, "{target}");
        }
        for kind in [
            "application/x-www-form-urlencoded",
            "application/x-www-form-urlencoded; charset=utf-8",
        ] {
            let post = |target, body| {
                gateway.send(
                    "POST",
                    target,
                    &[("Host", "query.test"), ("Content-Type", kind)],
                    body,
                )
            };
            assert_eq!(post("/?a-b=x+y", "other=1").echo()["body"], "other=1", "{kind}");
            assert_eq!(post("/?a-b=x+y", "a-b=z").status, 404, "{kind}");
            assert_eq!(post("/", "a-b=x+y").status, 404, "{kind}");
        }
    })
}

pub(super) fn raw_request_ids_spread_requests(backends: &Backends) -> Case {
    let apis = [
        Api::selector(
            "spread",
            "/rw-b$1",
            &[trigger("/rw-a$1", &[context("request_id", "^[0-3]")])],
        ),
        Api::dispatcher("spread-d", &[("rw-a", "spread-a"), ("rw-b", "spread-b")]),
        child("spread-a", backends),
        child("spread-b", backends),
    ];
    story(apis, |gateway| {
        let mut counts = BTreeMap::<String, usize>::new();
        for _ in 0..400 {
            *counts
                .entry(served_by(&get(gateway, "spread.test", "/")))
                .or_default() += 1;
        }
        // A quarter, give or take six standard deviations.
        assert!((48..=152).contains(&counts["spread-a"]), "{counts:?}");
        assert_eq!(counts["spread-a"] + counts["spread-b"], 400);
    })
}

/// A selector that takes the name of the version from the header `To`.
fn by_header(id: &str) -> Api {
    Api::selector(id, "/rw-$tyk_context.headers_To$1", &[])
}

pub(super) fn raw_a_version_may_be_any_api_or_none(backends: &Backends) -> Case {
    let versions = [
        ("rw-public", "any-public"),
        ("rw-port", "any-port"),
        ("rw-lost", "any-missing"),
    ];
    let public = |id| {
        Api::site(id, &url(&backends.a))
            .listen("/else{p:/|$}", false)
            .marked()
    };
    let variant = |id: &str, fields: Value| {
        let dispatcher = Api::dispatcher(&format!("{id}-d"), &versions);
        [
            by_header(id),
            dispatcher.with(json!({"info": {"versioning": fields}})),
        ]
    };
    let apis = [
        [
            public("any-public"),
            public("any-port").port(allowed_port(), "http"),
        ],
        variant("any", json!({})),
        variant("any-strict", json!({"fallbackToDefault": false})),
        variant("any-default", json!({"default": "rw-public"})),
        variant("any-broken", json!({"default": "rw-lost"})),
    ];
    story(apis.concat(), |gateway| {
        let ask =
            |id: &str, to| gateway.ask_with("GET", "/x?y", &[("Host", &format!("{id}.test")), ("To", to)]);
        for to in ["public", "port"] {
            let answer = ask("any", to);
            assert_eq!(
                (served_by(&answer), answer.target()),
                (format!("any-{to}"), "/x?y".to_owned())
            );
        }
        for to in ["lost", "unknown"] {
            assert_eq!(error(&ask("any", to)), "404 Not Found");
            assert_eq!(
                error(&ask("any-strict", to)),
                "404 This API version does not seem to exist"
            );
            assert_eq!(served_by(&ask("any-default", to)), "any-public");
            assert_eq!(error(&ask("any-broken", to)), "500 Internal Server Error");
        }
        assert_eq!(served_by(&get(gateway, "any-public.test", "/else")), "any-public");
    })
}

pub(super) fn raw_a_second_versioned_api_reuses_the_name(backends: &Backends) -> Case {
    let apis = [
        by_header("twice"),
        Api::dispatcher("twice-d", &[("rw-a", "twice-second"), ("rw-c", "twice-second")]),
        Api::selector("twice-second", "/rw-b$1", &[]),
        Api::dispatcher("twice-second-d", &[("rw-a", "twice-a"), ("rw-b", "twice-b")]),
        child("twice-a", backends),
        child("twice-b", backends),
    ];
    story(apis, |gateway| {
        assert_eq!(served_by(&get(gateway, "twice-second.test", "/x")), "twice-b");
        let ask = |to| gateway.ask_with("GET", "/x", &[("Host", "twice.test"), ("To", to)]);
        // The second dispatcher neither reads nor removes its segment.
        let answer = ask("a");
        assert_eq!([served_by(&answer), answer.target()], ["twice-a", "/rw-b/x"]);
        assert_eq!(error(&ask("c")), "404 Not Found");
    })
}

pub(super) fn raw_versions_by_header(backends: &Backends) -> Case {
    let base = Api::site("versions", &url(&backends.a))
        .marked()
        .with(json!({"info": {"versioning": {
            "enabled": true, "name": "base", "default": "self", "location": "header", "key": "version",
            "fallbackToDefault": true, "versions": [{"name": "two", "id": "versions-two"}],
        }}}));
    story([base, child("versions-two", backends)], |gateway| {
        for (version, api) in [
            ("two", "versions-two"),
            ("Two", "versions"),
            ("", "versions"),
            ("base", "versions"),
        ] {
            let answer = gateway.ask_with("GET", AWKWARD, &[("Host", "versions.test"), ("Version", version)]);
            assert_eq!([served_by(&answer), answer.target()], [api, AWKWARD]);
            assert_eq!(answer.echo()["headers"]["version"], version);
        }
    })
}

pub(super) fn raw_absolute_targets(backends: &Backends) -> Case {
    let to = |name: &str, target: &str| trigger(target, &[context("headers_To", &format!("^{name}$"))]);
    let triggers = [
        to("b", &format!("{}$1", url(&backends.b))),
        to("loop", "tyk://absolute-in$1"),
        to("lost", "tyk://absolute-missing/"),
    ];
    let api = |id, upstream: &str| {
        let api = Api::site(id, upstream).variables();
        api.operations(&METHODS, json!({"urlRewrite": rewrite("$1", &triggers)}))
    };
    let apis = [
        api("absolute", &url(&backends.a)),
        api("absolute-outer", "tyk://absolute-in"),
        child("absolute-in", backends),
    ];
    story(apis, |gateway| {
        let ask = |host, to| gateway.ask_with("POST", AWKWARD, &[("Host", host), ("To", to)]);
        for (host, to, wanted) in [
            ("absolute.test", "", ["a", "POST", AWKWARD]),
            ("absolute.test", "b", ["b", "POST", AWKWARD]),
            ("absolute.test", "loop", ["a", "DELETE", "/a%2Fb/?a=1&b=2"]),
            ("absolute-outer.test", "b", ["a", "POST", AWKWARD]),
        ] {
            let echo = ask(host, to).echo();
            assert_eq!(
                [&echo["backend"], &echo["method"], &echo["target"]],
                wanted,
                "{host} {to}"
            );
        }
        assert_eq!(
            error(&ask("absolute.test", "lost")),
            r"500 Can\'t detect loop target"
        );
    })
}
