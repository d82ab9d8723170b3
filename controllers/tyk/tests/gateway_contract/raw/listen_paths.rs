//! Listen paths and hosts that are templates: which requests they match, and in which order.

use serde_json::json;

use super::api::{Api, get, on, served_by, setting, story, url};
use crate::{Backends, Case};

fn name(length: usize) -> String {
    "p".repeat(length)
}

pub(super) fn raw_templates_match_exactly_or_by_segment(backends: &Backends) -> Case {
    let api = |id: &str, path: String| Api::new(id, &path, &url(&backends.a)).host("kinds.test").marked();
    let apis = [
        api("kinds-all", format!("/{{{}:/|$|[^/]}}", name(300))),
        api("kinds-root", format!("/{{{}:$|a^/}}", name(310))),
        api("kinds-orders", format!("/orders{{{}:/|$}}", name(320))),
        api("kinds-exact", format!("/orders{{{}:$}}", name(2000))),
        api("kinds-regex", format!("/{{{}:(?:v[0-9]+/a)$|a^/}}", name(330))),
    ];
    story(apis, |gateway| {
        for (target, api) in [
            ("/", "root"),
            ("/?q", "root"),
            ("/a", "all"),
            ("/%0A", "all"),
            ("/a%2Fb?b=2&a=%zz", "all"),
            ("/orders", "exact"),
            ("/orders?q", "exact"),
            ("/orders/", "orders"),
            ("/orders/x%0A", "orders"),
            ("/orders%2Fa", "orders"),
            ("/orders%0A", "all"),
            ("/ordersx", "all"),
            ("/Orders", "all"),
            ("/v12/a", "regex"),
            ("/v12/a/", "all"),
            ("/x/v1/a", "all"),
            ("/kinds-exact/x", "exact"),
        ] {
            let answer = get(gateway, "kinds.test", target);
            assert_eq!(served_by(&answer), format!("kinds-{api}"), "{target}");
            assert_eq!(answer.target(), target);
        }
    })
}

pub(super) fn raw_the_length_of_a_name_is_a_rank(backends: &Backends) -> Case {
    let api = |id: &str, path: String| Api::new(id, &path, &url(&backends.a)).marked();
    // The root counts 12 and its name, the prefix `/rank` 11 and its name.
    let root = |length| format!("/{{{}:/|$|[^/]}}", name(length));
    let prefix = |length| format!("/rank{{{}:/|$}}", name(length));
    let apis = [
        api("rank-wild", prefix(400)).host("{h:.+}.rank.test"),
        api("rank-above", root(400)).host("above.rank.test"),
        api("rank-below", root(398)).host("below.rank.test"),
        // Braces that fill a piece count nothing.
        api("rank-braced", format!("/{{{}:rank}}", name(2000))).host("braced.rank.test"),
        api("rank-hostless", prefix(2000)),
    ];
    story(apis, |gateway| {
        for (host, api) in [
            ("above.rank.test", "rank-above"),
            ("below.rank.test", "rank-wild"),
            ("braced.rank.test", "rank-wild"),
            ("rank.test", "rank-hostless"),
        ] {
            assert_eq!(served_by(&get(gateway, host, "/rank")), api, "{host}");
        }
    })
}

pub(super) fn raw_host_templates(backends: &Backends) -> Case {
    let api = |id: &str, host: &str| Api::site(id, &url(&backends.a)).host(host).marked();
    let apis = [
        api("hosts-plain", "{h:.+}.plain.test"),
        api("hosts-exact", "{h:(?i)case[.]test[.]?}"),
        api("hosts-wild", "{h:(?i).+[.]case[.]test[.]?}"),
        api("hosts-colon", "{h:(?i:colon)[.]test}"),
    ];
    story(apis, |gateway| {
        for (host, api) in [
            ("a.b.plain.test:81", "hosts-plain"),
            ("a.PLAIN.test", "404"),
            ("plain.test", "404"),
            ("CASE.Test", "hosts-exact"),
            ("case.test.:8080", "hosts-exact"),
            ("xcase.test", "404"),
            ("case.test.x", "404"),
            ("A.b.CASE.test.:1", "hosts-wild"),
            ("COLON.test", "hosts-colon"),
            ("colon.test:80", "404"),
        ] {
            assert_eq!(served_by(&get(gateway, host, "/x")), api, "{host}");
        }
    })
}

pub(super) fn raw_operations_under_a_template(backends: &Backends) -> Case {
    let api = |id: &str, path: &str| {
        let middleware = json!({
            "allow": on(),
            "transformRequestHeaders": setting(&[("X-Api", id)]),
            "transformResponseHeaders": setting(&[("X-Api", id)]),
        });
        let api = Api::new(id, path, &url(&backends.a)).host("operations.test");
        api.operations(&["get"], middleware).forbidden_as_404()
    };
    let apis = [
        api("op-all", "/{p:/|$|[^/]}"),
        api("op-root", "/{pppppppp:$|a^/}"),
        api("op-prefix", "/orders{pppppppp:/|$}"),
        api("op-exact", "/one{pppppppp:$}"),
        Api::site("op-none", &url(&backends.a)).not_found(),
        Api::site("op-closed", &url(&backends.a))
            .operation("/a^", "get", "never", json!({"allow": on()}))
            .forbidden_as_404(),
    ];
    story(apis, |gateway| {
        for (target, api) in [
            ("/", "op-root"),
            ("/x", "op-all"),
            ("/%0A/y", "op-all"),
            ("/orders", "op-prefix"),
            ("/orders/a%0A", "op-prefix"),
            ("/one", "op-exact"),
        ] {
            let answer = get(gateway, "operations.test", target);
            assert_eq!(
                (served_by(&answer).as_str(), answer.header("x-api")),
                (api, Some(api))
            );
            for (method, host) in [
                ("POST", "operations.test"),
                ("PROPFIND", "operations.test"),
                ("GET", "op-none.test"),
            ] {
                let answer = gateway.ask_with(method, target, &[("Host", host)]);
                assert_eq!(
                    (answer.status, answer.body.as_str()),
                    (404, "Not Found"),
                    "{method} {target}"
                );
            }
        }
        // The one allowed operation is a hole in a 404 API, also behind the part that the template takes.
        for target in ["/never", "/xnever", "/x/never"] {
            assert_eq!(get(gateway, "op-none.test", target).status, 200, "{target}");
        }
        // A key that matches no path leaves no hole.
        for target in ["/", "/a", "/a%5E", "/x/a%5E", "/never"] {
            assert_eq!(get(gateway, "op-closed.test", target).status, 404, "{target}");
        }
    })
}

pub(super) fn raw_strip_under_a_template(backends: &Backends) -> Case {
    let api = |id: &str, path: &str, below: &str| {
        let api = Api::site(id, &format!("{}{below}", url(&backends.a)));
        api.host("strip.test").listen(path, true)
    };
    let apis = [
        api("strip-prefix", "/pre{p:/|$}", "/new"),
        api("strip-full", "/full{p:$|/(?s).*}", "/new/path"),
        api("strip-exact", "/one{p:$}", "/two/"),
    ];
    story(apis, |gateway| {
        for (sent, got) in [
            ("/pre", "/new"),
            ("/pre/", "/new"),
            ("/pre/a%2Fb/?q", "/new/a%2Fb/?q"),
            ("/pre%2Fa", "/new/a"),
            ("/pre/a(b)", "/new/a%28b%29"),
            ("/full/a/b%0A?q=%zz", "/new/path?q=%zz"),
            ("/one?", "/two?"),
        ] {
            assert_eq!(get(gateway, "strip.test", sent).target(), got, "{sent}");
        }
    })
}
