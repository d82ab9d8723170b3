//! Versions by header or query on a public API: a way to another API that records no target and parses no path.

use serde_json::{Value, json};

use super::api::{Api, error, get, on, served_by, story, url};
use crate::{Backends, Case};

/// Adds versions by the header `key`. Each version names its API by the upper-case id.
pub(super) fn versioned(api: Api, key: &str, default: &str, versions: &[(&str, &str)]) -> Api {
    let versions = versions
        .iter()
        .map(|(name, id)| json!({"name": name, "id": id.to_uppercase()}));
    api.with(json!({"info": {"versioning": {
        "enabled": true, "name": "rw-self", "default": default, "location": "header", "key": key,
        "fallbackToDefault": true, "versions": versions.collect::<Value>(),
    }}}))
}

pub(super) fn raw_a_default_version_forwards_every_request(backends: &Backends) -> Case {
    let backend = url(&backends.a);
    let front = |id, leaf| {
        versioned(
            Api::site(id, &backend).marked(),
            "rw:none",
            "rw-leaf",
            &[("rw-leaf", leaf)],
        )
    };
    let apis = [
        // None of the front's own middleware runs.
        front("ahead", "ahead-in")
            .listen("/sale{p:/|$}", false)
            .not_found()
            .keyed()
            .global(json!({"cors": on()})),
        front("ahead-query", "ahead-in")
            .with(json!({"info": {"versioning": {"location": "url-param", "key": "v"}}})),
        Api::internal("ahead-in", &backend).marked(),
        front("ahead-named", "the-name"),
        front("ahead-misnamed", "ahead-renamed"),
        Api::internal("ahead-renamed", &backend)
            .marked()
            .with(json!({"info": {"name": "The name"}})),
    ];
    story(apis, |gateway| {
        for method in ["GET", "OPTIONS", "PROPFIND"] {
            for target in [
                "/sale",
                "/sale/",
                "/sale/50%25-off",
                "/sale/a%2Fb?b=2&a=%zz&method=PUT",
            ] {
                let answer = gateway.ask_with(method, target, &[("Host", "ahead.test")]);
                assert_eq!([served_by(&answer), answer.target()], ["ahead-in", target]);
                assert_eq!(
                    (answer.echo()["method"].as_str(), answer.header("vary")),
                    (Some(method), None)
                );
            }
        }
        for (target, api) in [
            ("/", "ahead-in"),
            ("/?v=other", "ahead-in"),
            ("/?v=self", "ahead-query"),
            ("/?v=rw-self", "ahead-query"),
        ] {
            assert_eq!(
                served_by(&get(gateway, "ahead-query.test", target)),
                api,
                "{target}"
            );
        }
        // An id in upper case finds an API only by its name.
        assert_eq!(served_by(&get(gateway, "ahead-named.test", "/")), "ahead-renamed");
        assert_eq!(
            error(&get(gateway, "ahead-misnamed.test", "/")),
            "500 Internal Server Error"
        );
    })
}

pub(super) fn raw_a_preflight_names_a_version(backends: &Backends) -> Case {
    const ASKED: &str = "Access-Control-Request-Method";
    let site = |id| Api::site(id, &url(&backends.a)).marked();
    let inner = |id| Api::internal(id, &url(&backends.a)).marked();
    let versions = [("PUT", "asked-put"), ("rw-rest", "asked-rest")];
    let apis = [
        versioned(site("asked"), ASKED, "self", &versions),
        versioned(site("asked-else"), ASKED, "rw-rest", &versions),
        inner("asked-put"),
        inner("asked-rest"),
        versioned(
            site("asked-twice"),
            ASKED,
            "rw-next",
            &[("rw-next", "asked-second")],
        ),
        versioned(inner("asked-second"), "rw:none", "rw-rest", &versions),
        versioned(
            Api::selector("asked-chain", "/rw-put$1", &[]),
            ASKED,
            "self",
            &versions,
        ),
        Api::dispatcher(
            "asked-chain-d",
            &[("rw-put", "asked-put"), ("rw-rest", "asked-rest")],
        ),
    ];
    story(apis, |gateway| {
        for (id, asked, api) in [
            ("asked", "PUT", "asked-put"),
            ("asked", "put", "asked"),
            ("asked", "", "asked"),
            ("asked-else", "GET", "asked-rest"),
            // A client can name every version, and the base API too.
            ("asked", "rw-rest", "asked-rest"),
            ("asked-else", "self", "asked-else"),
            ("asked-else", "rw-self", "asked-else"),
            // The name stays with the request, also an empty one, so that the dispatcher reads none from the path.
            ("asked-twice", "PUT", "asked-put"),
            ("asked-twice", "", "asked-rest"),
            ("asked-chain", "", "404"),
        ] {
            for method in ["OPTIONS", "GET"] {
                let answer =
                    gateway.ask_with(method, "/x", &[("Host", &format!("{id}.test")), (ASKED, asked)]);
                assert_eq!(served_by(&answer), api, "{method} {id} {asked}");
            }
        }
    })
}
