//! Tyk's own CORS: its headers, the requests that it answers, and its place among the other middleware.

use serde_json::{Value, json};

use super::api::{Api, on, served_by, setting, story, url};
use crate::{Backends, Case, wire::Answer};

const ORIGIN: (&str, &str) = ("Origin", "https://a.b.shop.test");
const PREFLIGHT_VARY: &str = "vary: Origin, Access-Control-Request-Method, Access-Control-Request-Headers";

fn cors() -> Value {
    json!({"cors": {
        "enabled": true, "allowedOrigins": ["https://*.shop.test", "https://One.test"], "allowedMethods": ["GET", "PUT"],
        "allowedHeaders": ["X-A", "X-B"], "exposedHeaders": ["x-c", "X-D"], "allowCredentials": true, "maxAge": 60,
    }})
}

/// Returns the status and the headers of CORS, without their common prefix.
fn describe(answer: &Answer) -> String {
    let lines = answer.headers.iter().filter_map(|(name, value)| {
        let name = name
            .strip_prefix("access-control-")
            .or((name == "vary").then_some("vary"))?;
        Some(format!("; {name}: {value}"))
    });
    format!("{}{}", answer.status, lines.collect::<String>())
}

pub(super) fn raw_cors_marks_answers(backends: &Backends) -> Case {
    let site = |id| Api::site(id, &url(&backends.a));
    let of_backend = setting(&[("Access-Control-Allow-Origin", "backend"), ("Vary", "Accept")]);
    let apis = [
        site("own-cors").global(cors()),
        site("own-cors-keys").global(cors()).keyed(),
        site("own-cors-listed").global(cors()).not_found(),
        site("own-cors-open").global(json!({"cors": on()})),
        site("own-cors-both")
            .global(cors())
            .global(json!({"transformResponseHeaders": of_backend})),
        Api::site("own-cors-outer", "tyk://own-cors-keys"),
    ];
    story(apis, |gateway| {
        let allowed = |origin: &str| {
            format!("allow-credentials: true; allow-origin: {origin}; expose-headers: X-C, X-D; vary: Origin")
        };
        let (shop, one) = (ORIGIN.1, "https://ONE.test");
        for (method, id, origin, wanted) in [
            ("GET", "own-cors", shop, format!("200; {}", allowed(shop))),
            ("PUT", "own-cors", one, format!("200; {}", allowed(one))),
            ("POST", "own-cors", shop, "200; vary: Origin".to_owned()),
            (
                "GET",
                "own-cors",
                "https://shop.test",
                "200; vary: Origin".to_owned(),
            ),
            ("GET", "own-cors", "", "200; vary: Origin".to_owned()),
            ("GET", "own-cors-keys", shop, format!("401; {}", allowed(shop))),
            ("GET", "own-cors-outer", shop, format!("401; {}", allowed(shop))),
            // The gateway answers an OPTIONS that is no preflight too, unless an allow list refuses it first.
            (
                "OPTIONS",
                "own-cors-keys",
                shop,
                format!("200; {}", allowed(shop)),
            ),
            ("OPTIONS", "own-cors-listed", shop, "404".to_owned()),
            (
                "POST",
                "own-cors-open",
                shop,
                "200; allow-origin: *; vary: Origin".to_owned(),
            ),
            ("PUT", "own-cors-open", shop, "200; vary: Origin".to_owned()),
            // The backend's header goes only where the gateway has set its own.
            (
                "GET",
                "own-cors-both",
                shop,
                format!("200; {}|Accept", allowed(shop)),
            ),
            (
                "GET",
                "own-cors-both",
                "https://evil.test",
                "200; allow-origin: backend; vary: Origin|Accept".to_owned(),
            ),
        ] {
            let answer = gateway.ask_with(
                method,
                "/",
                &[("Host", &format!("{id}.test")), ("Origin", origin)],
            );
            assert_eq!(describe(&answer), wanted, "{method} {id} {origin}");
        }
    })
}

pub(super) fn raw_cors_answers_preflights(backends: &Backends) -> Case {
    let api = Api::site("preflights", &url(&backends.a))
        .global(cors())
        .not_found()
        .keyed();
    story([api], |gateway| {
        let allowed = |headers: &str, method: &str| {
            format!(
                "204; allow-credentials: true; {headers}allow-methods: {method}; allow-origin: {}; max-age: 60; \
                 {PREFLIGHT_VARY}",
                ORIGIN.1
            )
        };
        let refused = format!("204; {PREFLIGHT_VARY}");
        for (origin, method, headers, wanted) in [
            (ORIGIN.1, "PUT", "", allowed("", "PUT")),
            (ORIGIN.1, "OPTIONS", "", allowed("", "OPTIONS")),
            (
                ORIGIN.1,
                "GET",
                "x-a, x-b",
                allowed("allow-headers: x-a, x-b; ", "GET"),
            ),
            (ORIGIN.1, "GET", "x-b,x-a", refused.clone()),
            (ORIGIN.1, "GET", "X-A", refused.clone()),
            (ORIGIN.1, "GET", "x-c", refused.clone()),
            (ORIGIN.1, "POST", "", refused.clone()),
            ("https://evil.test", "PUT", "", refused.clone()),
            ("", "PUT", "", refused),
        ] {
            let sent = [
                ("Host", "preflights.test"),
                ("Origin", origin),
                ("Access-Control-Request-Method", method),
                ("Access-Control-Request-Headers", headers),
            ];
            assert_eq!(
                describe(&gateway.ask_with("OPTIONS", "/", &sent)),
                wanted,
                "{sent:?}"
            );
        }
    })
}

pub(super) fn raw_options_pass_every_middleware(backends: &Backends) -> Case {
    let passing = |id, enabled: bool| {
        let api = Api::site(id, &url(&backends.a)).marked().keyed().global(cors());
        api.operations(&["options"], json!({"block": on()}))
            .global(json!({
                "cors": {"enabled": enabled, "optionsPassthrough": true},
                "transformResponseHeaders": setting(&[("X-Changed", "1")]),
            }))
    };
    let versioned = passing("passing-base", true);
    let apis = [
        passing("passing", true),
        passing("passing-off", false),
        super::versions::versioned(versioned, "rw:none", "rw-leaf", &[("rw-leaf", "passing-leaf")]),
        Api::internal("passing-leaf", &url(&backends.b)).marked(),
    ];
    story(apis, |gateway| {
        for host in ["passing.test", "passing-off.test", "passing-base.test"] {
            let sent = [("Host", host), ORIGIN, ("Access-Control-Request-Method", "PUT")];
            let answer = gateway.ask_with("OPTIONS", "/", &sent);
            assert_eq!([describe(&answer), answer.name_backend()], ["200", "a"], "{host}");
            assert_eq!(answer.echo()["headers"]["x-api"], Value::Null, "{host}");
            assert_eq!(answer.header("x-changed"), Some("1"), "{host}");
        }
        let ask = |host| gateway.ask_with("GET", "/", &[("Host", host), ORIGIN]);
        assert!(describe(&ask("passing.test")).starts_with("401; allow-credentials: true"));
        assert_eq!(served_by(&ask("passing-base.test")), "passing-leaf");
    })
}
