//! Rewrites of URLs: captures of triggers, groups, absolute targets, and loops to the same API.

use serde_json::{Value, json};

use super::api::{Api, context, error, get, on, rewrite, setting, story, trigger, url};
use crate::{Backends, Case};

pub(super) fn rule(source: &str, name: &str, pattern: &str) -> Value {
    json!({"in": source, "name": name, "pattern": pattern})
}

pub(super) fn raw_a_failed_trigger_leaves_its_captures(backends: &Backends) -> Case {
    let any = "(?s)^.*$";
    let capturing = [
        rule("header", "x-a", any),
        rule("query", "q-q", any),
        rule("path", "p", "^v(.)$"),
        context("never", "^$"),
    ];
    let triggers = [
        trigger("/never", &capturing),
        trigger(
            "/both",
            &[
                context("trigger-0-X-A-0", "^1$"),
                context("trigger-0-q-q-0", "^x y$"),
            ],
        ),
        trigger("/second-line", &[context("trigger-0-X-A-1", "^1$")]),
        trigger("/empty", &[context("trigger-0-q-q-0", "^$")]),
        trigger(
            "/segment-$tyk_context.trigger-0-p-0-0",
            &[context("trigger-0-p-1", "^v2$")],
        ),
        trigger(
            "/counted",
            &[rule("query", "a", "^1$"), rule("query", "b", "^1$")],
        ),
    ];
    let api = Api::site("captures", &url(&backends.a))
        .operations(&["get"], json!({"urlRewrite": rewrite("/none", &triggers)}));
    story([api], |gateway| {
        for (target, values, wanted) in [
            ("/?q-q=x+y", &["1"][..], "/both"),
            ("/?q-q=z&q-q=x+y", &["1"], "/none"),
            ("/?q-q=x+y", &["2", "1"], "/second-line"),
            ("/?q-q=x+y", &[], "/none"),
            ("/?q-q", &[], "/empty"),
            // Only the segments that match are counted.
            ("/a/v1/b/v2", &[], "/segment-1"),
            ("/v2", &[], "/none"),
            // Two hits of one rule stand in for the other rule.
            ("/?a=1&a=1", &[], "/counted"),
            ("/?a=1&a=2", &[], "/none"),
        ] {
            let mut headers = vec![("Host", "captures.test")];
            headers.extend(values.iter().map(|value| ("X-A", *value)));
            assert_eq!(
                gateway.ask_with("GET", target, &headers).target(),
                wanted,
                "{target} {values:?}"
            );
        }
    })
}

pub(super) fn raw_groups_are_replaced_in_order(backends: &Backends) -> Case {
    let groups = json!({"enabled": true, "pattern": "^/(?:(a(b)?)|c)(/.*)$", "rewriteTo": "/x$3-$2$1"});
    let api = Api::site("groups", &url(&backends.a)).operations(&["get"], json!({"urlRewrite": groups}));
    story([api], |gateway| {
        for (target, wanted) in [
            ("/ab/z", "/x/z-bab"),
            ("/a/z", "/x/z-a"),
            ("/c/z", "/x/z-"),
            // A later group also replaces its token in the text of an earlier one.
            ("/ab/$2", "/x/b-bab"),
            ("/ab/$3", "/x/$3-bab"),
            ("/other", "/other"),
        ] {
            assert_eq!(get(gateway, "groups.test", target).target(), wanted);
        }
    })
}

pub(super) fn raw_an_absolute_target_passes_the_load_balancer(backends: &Backends) -> Case {
    let (a, b) = (url(&backends.a), url(&backends.b));
    let triggers = [trigger(&format!("{b}$1"), &[rule("header", "To", "^b$")])];
    let api = Api::site("beside", &a)
        .listen("/shop{p:/|$}", true)
        .balanced(&[&format!("{a}/one"), &format!("{a}/two")])
        .operations(&["get"], json!({"urlRewrite": rewrite("$1", &triggers)}));
    story([api], |gateway| {
        // The request to the absolute target takes a turn of the load balancer.
        for (to, backend, target) in [
            ("", "a", "/one/a%2Fb?q"),
            ("b", "b", "/a%2Fb?q"),
            ("", "a", "/one/a%2Fb?q"),
            ("", "a", "/two/a%2Fb?q"),
        ] {
            let echo = gateway
                .ask_with("GET", "/shop/a%2Fb?q", &[("Host", "beside.test"), ("To", to)])
                .echo();
            assert_eq!(
                [&echo["backend"], &echo["target"], &echo["headers"]["host"]],
                [backend, target, "beside.test"]
            );
        }
    })
}

pub(super) fn raw_a_loop_reaches_internal_operations(backends: &Backends) -> Case {
    let answer = |allow: bool| {
        json!({
            "internal": on(), "allow": {"enabled": allow}, "mockResponse": {"enabled": true, "code": 204},
            "transformResponseHeaders": setting(&[("X-Origin", "$tyk_context.headers_Origin")]),
        })
    };
    let to = |name: &str, target: &str| trigger(target, &[rule("header", "To", &format!("^{name}$"))]);
    let triggers = [
        to("trace", "tyk://self/?method=TRACE"),
        to("put", "tyk://self/?method=PUT"),
        to("other", "tyk://self/?method=OTHER"),
        to("again", "tyk://self/"),
        to("bare", "tyk://self?method=TRACE"),
    ];
    let looping = |id| {
        let api = Api::site(id, &url(&backends.a)).listen("/shop{p:/|$}", false);
        let options = json!({"allow": on(), "urlRewrite": rewrite("$1", &triggers)});
        api.variables()
            .forbidden_as_404()
            .operations(&["options"], options)
    };
    let bare = json!({"internal": on(), "mockResponse": {"enabled": true, "code": 202}});
    let apis = [
        looping("loop")
            .operations(&["trace"], answer(true))
            .operations(&["put"], answer(false)),
        looping("loop-bare").operations(&["trace"], bare.clone()),
        Api::site("loop-alone", &url(&backends.a))
            .listen("/", false)
            .operation(
                "/in",
                "options",
                "in",
                json!({"allow": on(), "urlRewrite": rewrite("$1", &triggers)}),
            )
            .operation("/$", "trace", "out", bare),
    ];
    story(apis, |gateway| {
        let ask = |method, host, to| {
            gateway.ask_with(
                method,
                "/shop/x",
                &[("Host", host), ("To", to), ("Origin", "https://a.test")],
            )
        };
        let answer = ask("OPTIONS", "loop.test", "trace");
        assert_eq!(
            (answer.status, answer.header("x-origin")),
            (204, Some("https://a.test"))
        );
        assert_eq!(ask("OPTIONS", "loop.test", "").target(), "/shop/x");
        for (method, host, to, wanted) in [
            ("TRACE", "loop.test", "", "404 Not Found"),
            ("OPTIONS", "loop.test", "other", "404 Not Found"),
            // Beside other middleware on the path, an internal operation needs `allow` too.
            ("OPTIONS", "loop.test", "put", "404 Not Found"),
            ("OPTIONS", "loop-bare.test", "trace", "404 Not Found"),
            ("OPTIONS", "loop.test", "bare", r"500 Can\'t detect loop target"),
            (
                "OPTIONS",
                "loop.test",
                "again",
                "500 Loop level too deep. Found more than 5 loops in single request",
            ),
        ] {
            assert_eq!(error(&ask(method, host, to)), wanted, "{method} {host} {to}");
        }
        let alone = gateway.ask_with("OPTIONS", "/in", &[("Host", "loop-alone.test"), ("To", "trace")]);
        assert_eq!(alone.status, 202);
    })
}
