//! The hop by `upstream.url: tyk://…`, and the target that Tyk records for it from the decoded path.

use serde_json::json;

use super::api::{Api, METHODS, error, rewrite, served_by, story, url};
use crate::{Backends, Case};

/// Matches `/sale` and what is below it. Stripping it from a path, rewritten or not, also removes every percent sign.
pub(super) const SALE: &str = "/{name:sale(?:/(?s:.*%)?|$)|[.]/(?:(?s:.*%))?}";

/// A selector for the host `<id>.test` that sends the methods of OpenAPI to `leaf`, and its dispatcher, whose default
/// is `other`.
pub(super) fn dotted(id: &str, listen_path: &str, leaf: &str, other: &str) -> [Api; 2] {
    let selector = Api::site(id, &format!("tyk://{}-D", id.to_uppercase()))
        .listen(listen_path, false)
        .any_path(&METHODS, json!({"urlRewrite": rewrite("/./rw-leaf$1", &[])}));
    let dispatcher = Api::dispatcher(&format!("{id}-d"), &[("rw-leaf", leaf), ("rw-other", other)])
        .listen("/.", true)
        .with(json!({"info": {"versioning": {"default": "rw-other"}}}));
    [selector, dispatcher]
}

pub(super) fn raw_a_hop_parses_the_decoded_path(backends: &Backends) -> Case {
    let leaf = |id| Api::internal(id, &url(&backends.a)).marked();
    let apis = [
        [leaf("percent-leaf"), leaf("percent-other")],
        [
            Api::site("percent", "tyk://percent-leaf"),
            Api::site("percent-cut", "tyk://percent-leaf").listen(SALE, false),
        ],
        dotted("percent-dot", SALE, "percent-leaf", "percent-other"),
        dotted("percent-plain", "/sale{p:/|$}", "percent-leaf", "percent-other"),
    ];
    story(apis.concat(), |gateway| {
        let ask =
            |method, id: &str, target| gateway.ask_with(method, target, &[("Host", &format!("{id}.test"))]);
        let broken = ["/sale/50%25", "/sale/50%25-off", "/sale/%25/a%0A%25z/b?q=%25"];
        let sound = [
            "/sale",
            "/sale/",
            "/sale/a%2520b",
            "/sale/a%2Fb%3F?b=2&a=%zz",
            "/sale/rw-other/x",
        ];
        for id in ["percent", "percent-plain"] {
            for target in broken {
                assert_eq!(
                    error(&ask("GET", id, target)),
                    "500 Failed to perform internal redirect",
                    "{id} {target}"
                );
            }
            for target in sound {
                assert_eq!(ask("GET", id, target).target(), target, "{id}");
            }
        }
        for (method, id, api) in [
            ("GET", "percent-cut", "percent-leaf"),
            ("GET", "percent-dot", "percent-leaf"),
            ("PROPFIND", "percent-dot", "percent-other"),
        ] {
            for target in broken.into_iter().chain(sound) {
                let answer = ask(method, id, target);
                assert_eq!(
                    [served_by(&answer), answer.target()],
                    [api, target],
                    "{method} {id}"
                );
            }
        }
        for target in ["/sales", "/", "/%2E/rw-leaf/x"] {
            let wanted = if target.contains("rw-") { 301 } else { 404 };
            assert_eq!(ask("PROPFIND", "percent-dot", target).status, wanted, "{target}");
        }
    })
}

pub(super) fn raw_a_method_outside_openapi_names_a_version(backends: &Backends) -> Case {
    let leaf = |id| Api::internal(id, &url(&backends.a)).marked();
    let apis = [
        [leaf("outside-leaf"), leaf("outside-other")],
        dotted("outside", "/{p:/|$|[^/]}", "outside-leaf", "outside-other"),
    ];
    story(apis.concat(), |gateway| {
        // Below the root the path reaches the dispatcher as the client wrote it, and loses a leading `/.` there.
        for (target, wanted) in [
            ("/x/y", ["outside-other", "/x/y"]),
            ("/rw-leaf/y", ["outside-leaf", "/y"]),
            ("/.well-known/caldav", ["outside-other", "/well-known/caldav"]),
        ] {
            let answer = gateway.ask_with("PROPFIND", target, &[("Host", "outside.test")]);
            assert_eq!([served_by(&answer), answer.target()], wanted);
        }
        let answer = gateway.ask_with("GET", "/.well-known/caldav", &[("Host", "outside.test")]);
        assert_eq!(answer.target(), "/.well-known/caldav");
    })
}
