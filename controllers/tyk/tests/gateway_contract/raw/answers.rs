//! Headers that the gateway builds from a request: redirects, CORS, and added lines.

use serde_json::json;

use super::api::{Api, METHODS, context, error, get, on, setting, story, trigger, url};
use crate::{Backends, Case};

pub(super) fn raw_redirects_from_variables(backends: &Backends) -> Case {
    let redirect = |api: Api, location: &str| {
        let rules = [
            context("headers_Host", r"^(\[[^\]]*\]|[^:]*)"),
            context("path", "(?s)^/old(.*)$"),
        ];
        let middleware = json!({
            "mockResponse": {"enabled": true, "code": 308, "body": ""},
            "ignoreAuthentication": on(),
            "urlRewrite": {"enabled": true, "pattern": "^.*$", "rewriteTo": "/", "triggers": [trigger("/", &rules)]},
            "transformResponseHeaders": setting(&[("Location", location)]),
        });
        api.operations(&METHODS, middleware)
    };
    let site = |id| Api::site(id, &url(&backends.a)).listen("/old{p:/|$}", true);
    let inner = |id| Api::internal(id, &url(&backends.a));
    let whole = "http://example.org$tyk_context.path";
    let parts = "https://$tyk_context.trigger-0-headers_Host-0/new$tyk_context.trigger-0-path-0";
    let apis = [
        redirect(site("moved-whole").variables(), whole),
        redirect(site("moved-parts").variables(), parts),
        redirect(site("moved-blank"), whole),
        Api::selector(
            "moved-chain",
            "/rw-own$1",
            &[trigger("/rw-kept$1", &[context("path", "kept")])],
        ),
        Api::dispatcher(
            "moved-chain-d",
            &[("rw-own", "moved-own"), ("rw-kept", "moved-kept")],
        ),
        redirect(inner("moved-own").variables(), parts),
        // An API without `contextVariables` sees those of the selector.
        redirect(inner("moved-kept"), whole),
    ];
    story(apis, |gateway| {
        for (host, target, location) in [
            (
                "moved-whole.test",
                "/old/a%2Fb%20c?q",
                "http://example.org/old/a/b c",
            ),
            ("moved-whole.test", "/old/a%0D%0Ab", "http://example.org/old/a  b"),
            (
                "moved-whole.test",
                "/old/$secret_env.of_the_test",
                "http://example.org/old/$secret_env.of_the_test",
            ),
            ("moved-whole.test", "/old/$tyk_meta.x", "http://example.org/old/"),
            (
                "moved-parts.test:8080",
                "/old/x/",
                "https://moved-parts.test/new/x/",
            ),
            ("moved-parts.test", "/old", "https://moved-parts.test/new"),
            ("moved-blank.test", "/old/x", "http://example.org"),
            (
                "moved-chain.test:81",
                "/old/x?q",
                "https://moved-chain.test/new/x",
            ),
            ("moved-chain.test", "/kept", "http://example.org/kept"),
        ] {
            for method in ["GET", "HEAD", "POST"] {
                let answer = gateway.ask_with(method, target, &[("Host", host)]);
                assert_eq!(
                    (answer.status, answer.header("location")),
                    (308, Some(location)),
                    "{method} {host} {target}"
                );
            }
        }
    })
}

pub(super) fn raw_cors_by_mock_and_response_headers(backends: &Backends) -> Case {
    let origin = context("headers_Origin", "^https://.*[.]bar[.]com$");
    let allow_origin = json!({"transformResponseHeaders": setting(&[("Access-Control-Allow-Origin", "$tyk_context.headers_Origin")])});
    let preflight = json!({
        "mockResponse": {"enabled": true, "code": 204},
        "transformResponseHeaders": setting(&[
            ("Access-Control-Allow-Methods", "$tyk_context.headers_Access_Control_Request_Method"),
            ("Access-Control-Allow-Headers", "$tyk_context.headers_Access_Control_Request_Headers"),
        ]),
    });
    let triggers = [
        trigger(
            "/rw-pre$1",
            &[
                origin.clone(),
                context("headers_Access_Control_Request_Method", "."),
            ],
        ),
        trigger("/rw-act$1", &[origin]),
    ];
    let inner = |id| Api::internal(id, &url(&backends.a)).variables();
    let apis = [
        Api::selector("cors", "/rw-no$1", &triggers),
        Api::dispatcher(
            "cors-d",
            &[
                ("rw-pre", "cors-pre"),
                ("rw-act", "cors-act"),
                ("rw-no", "cors-no"),
            ],
        ),
        inner("cors-pre")
            .global(allow_origin.clone())
            .operations(&["options"], preflight),
        inner("cors-act").global(allow_origin),
        inner("cors-no"),
    ];
    story(apis, |gateway| {
        let ask = |origin, more: &[(&str, &str)]| {
            gateway.ask_with(
                "OPTIONS",
                "/x",
                &[more, &[("Host", "cors.test"), ("Origin", origin)]].concat(),
            )
        };
        let answer = ask("https://a.bar.com", &[("access-control-request-method", "PUT")]);
        let allowed = ["origin", "methods", "headers"]
            .map(|what| answer.header(&format!("access-control-allow-{what}")));
        // A missing variable gives an empty header.
        assert_eq!(
            (answer.status, allowed),
            (204, [Some("https://a.bar.com"), Some("PUT"), Some("")])
        );
        for (origin, allowed) in [("https://a.bar.com", true), ("https://other.com", false)] {
            let answer = ask(origin, &[]);
            assert_eq!(answer.echo()["method"], "OPTIONS");
            assert_eq!(
                answer.header("access-control-allow-origin"),
                allowed.then_some(origin)
            );
        }
    })
}

pub(super) fn raw_a_lower_case_name_adds_a_line(backends: &Backends) -> Case {
    let mut request = setting(&[
        ("x-add", "new"),
        ("X-Set", "new"),
        ("X-Both", "set"),
        ("x-both", "added"),
        ("x-gone", "new"),
    ]);
    request["remove"] = json!(["x-gone"]);
    let response = setting(&[("x-old", "2"), ("X-Powered-By", "tyk")]);
    let adding = |value| json!({"transformRequestHeaders": setting(&[("x-add", value)])});
    let apis = [
        Api::site("lines", &url(&backends.a))
            .global(json!({"transformRequestHeaders": request, "transformResponseHeaders": response})),
        Api::site("lines-twice", "tyk://lines-in").global(adding("outer")),
        Api::internal("lines-in", &url(&backends.a)).global(adding("inner")),
    ];
    story(apis, |gateway| {
        let names = ["x-add", "x-set", "x-both", "x-gone"];
        let ask = |host| {
            gateway.ask_with(
                "GET",
                "/",
                &[&names.map(|name| (name, "old"))[..], &[("Host", host)]].concat(),
            )
        };
        let answer = ask("lines.test");
        let echo = answer.echo();
        assert_eq!(
            names.map(|name| &echo["headers"][name]),
            ["old|new", "new", "set|added", "new"]
        );
        assert_eq!(
            (answer.header("x-old"), answer.header("x-powered-by")),
            (Some("1|2"), Some("tyk"))
        );
        assert_eq!(get(gateway, "lines.test", "/").echo()["headers"]["x-add"], "new");
        // One spelling holds one value, so the later addition replaces the earlier one.
        assert_eq!(ask("lines-twice.test").echo()["headers"]["x-add"], "old|inner");
    })
}

pub(super) fn raw_a_script_fails_without_its_engine(backends: &Backends) -> Case {
    let scripted = |id, enabled: bool| {
        let plugins = json!([{"enabled": enabled, "functionName": "rw"}]);
        Api::site(id, &url(&backends.a))
            .listen("/", false)
            .global(json!({"pluginConfig": {"driver": "otto"}, "postPlugins": plugins}))
            .operation(
                "/mock",
                "get",
                "mock",
                json!({"mockResponse": {"enabled": true, "code": 202}}),
            )
    };
    story(
        [scripted("script", true), scripted("script-off", false)],
        |gateway| {
            // Tyk writes the text in lower case from 5.15 on.
            assert_eq!(
                error(&get(gateway, "script.test", "/")).to_lowercase(),
                "500 middleware error"
            );
            assert_eq!(get(gateway, "script.test", "/mock").status, 202);
            assert_eq!(get(gateway, "script-off.test", "/").status, 200);
        },
    )
}
