//! The REST API and the fields that the extensions use: how GET shows them, and which values are refused.

use serde_json::{Value, json};

use super::{
    api::{ANY_PATH, Api, context, on, rewrite, setting, story, trigger},
    hops::SALE,
    rewrites::rule,
    versions::versioned,
};
use crate::{Backends, Case, tyk_gateway::allowed_port};

const BACKEND: &str = "http://127.0.0.1:9";

fn timeout(duration: &str) -> Value {
    json!({"enforceTimeout": {"enabled": true, "duration": duration}})
}

pub(super) fn raw_get_keeps_most_of_a_chain(_: &Backends) -> Case {
    let proxy = json!({"upstream": {"proxy": {"enabled": true, "url": BACKEND}}});
    let selector = Api::selector("shown", "/rw-a$1", &[trigger("/rw-b$1", &[context("path", "a")])])
        .listen("/shown{name:/|$}", true)
        .host("{h:(?i)shown[.]test[.]?}")
        .port(allowed_port(), "https");
    let apis = [
        selector,
        Api::dispatcher("shown-d", &[("rw-b", "shown-b"), ("rw-a", "shown-a")]),
        Api::internal("shown-a", BACKEND)
            .listen("/", true)
            .with(proxy)
            .global(json!({
                "transformRequestHeaders": setting(&[("X-A", ""), ("X-B", "2"), ("x-a", "1")]),
            })),
    ];
    let [selector, dispatcher, child] = apis.clone().map(|api| api.0["x-tyk-api-gateway"].clone());
    story(apis, move |gateway| {
        let shown = gateway.get("shown");
        let variables = json!({"h": {"default": "pathParam1"}, "name": {"default": "pathParam2"}});
        assert_eq!(
            shown["servers"],
            json!([{"url": "http://{h}/shown{name}", "variables": variables}])
        );
        let mut extension = shown["x-tyk-api-gateway"].clone();
        let operations = extension["middleware"]["operations"].as_object_mut().unwrap();
        assert_eq!(operations["(?s).*GET"], operations["get"]);
        operations.retain(|id, _| !id.starts_with("(?s)"));
        assert_eq!(extension, selector);

        // Versions come back sorted by name.
        let shown = gateway.get("shown-d");
        let mut wanted = dispatcher.clone();
        wanted["info"]["versioning"]["versions"]
            .as_array_mut()
            .unwrap()
            .reverse();
        wanted["server"]["listenPath"] = json!({"value": "/"});
        assert_eq!(shown["x-tyk-api-gateway"], wanted);
        assert_eq!(
            shown["servers"],
            json!([{"url": "http://shown-d.invalid/rw-base"}, {"url": "http://shown-d.invalid/"}])
        );
        assert_eq!(gateway.get("shown-a")["x-tyk-api-gateway"], child);
    })
}

pub(super) fn raw_get_keeps_versions_cors_and_templates(_: &Backends) -> Case {
    let triggers = [trigger(
        "tyk://self/?method=TRACE",
        &[rule("header", "x-a", "(?s)^.*$")],
    )];
    let servers = json!([{"url": "/sale"}, {"url": "/a-{hop}/sale", "variables": {"hop": {"default": "a"}}}]);
    let mut api = versioned(Api::site("shown-new", "h2c://127.0.0.1:9"), "rw:none", "GET", &[("GET", "other")])
        .listen(SALE, true)
        .balanced(&["H2C://127.0.0.1:9/rw-a"])
        .global(json!({
            "cors": {"enabled": true, "allowedOrigins": ["https://*.test"], "optionsPassthrough": true, "maxAge": 5},
            "transformRequestHeaders": {"enabled": false, "remove": ["X-Forwarded-For"]},
        }))
        .any_path(&["get"], json!({"internal": on(), "urlRewrite": rewrite("$1", &triggers)}))
        .operation("/{rw}?/$", "get", "slash", json!({"allow": on()}))
        .operation("/{id}", "get", "one", json!({"allow": on()}));
    api.0["paths"]["/{id}"]["servers"] = servers;
    story([api.clone()], move |gateway| {
        let shown = gateway.get("shown-new");
        let mut wanted = api.0.clone();
        for (id, key, again, patterns) in [
            ("get", ANY_PATH, "/{customRegex1}", &["{rw}|"][..]),
            (
                "slash",
                "/{rw}?/$",
                "/{customRegex1}/{customRegex2}",
                &["{rw}?", "$"],
            ),
        ] {
            let second = format!("{}GET", &key[1..]);
            let operations = &mut wanted["x-tyk-api-gateway"]["middleware"]["operations"];
            operations[&second] = operations[id].clone();
            let parameters = patterns.iter().zip(1..).map(|(pattern, number)| {
                let schema = json!({"pattern": pattern, "type": "string"});
                json!({"in": "path", "name": format!("customRegex{number}"), "required": true, "schema": schema})
            });
            wanted["paths"][again] = json!({
                "get": {"operationId": second, "responses": {"default": {"description": ""}}},
                "parameters": parameters.collect::<Value>(),
            });
        }
        assert_eq!(shown["paths"], wanted["paths"]);
        assert_eq!(shown["x-tyk-api-gateway"], wanted["x-tyk-api-gateway"]);
        let variables = json!({"name": {"default": "pathParam1"}});
        assert_eq!(
            shown["servers"],
            json!([{"url": "http://shown-new.test/{name}", "variables": variables}])
        );
    })
}

pub(super) fn raw_get_changes_rules_under_a_plain_key(_: &Backends) -> Case {
    let query = json!({"in": "query", "name": "q", "pattern": "1"});
    let sent = [
        context("path", "a"),
        context("headers_B", "b"),
        query.clone(),
        context("path", "c"),
    ];
    let sent = [
        trigger("/b", &sent),
        json!({"condition": "all", "rewriteTo": "/c"}),
    ];
    let mut operation = timeout("1500ms");
    operation["urlRewrite"] = rewrite("/a", &sent);
    let api = Api::site("shown-rules", BACKEND)
        .operations(&["get"], operation.clone())
        .operation("/plain", "get", "plain", operation);
    story([api], move |gateway| {
        let shown = gateway.get("shown-rules");
        let operation = |triggers: &[Value], seconds: u32| {
            let timeout = json!({"enabled": true, "duration": "1s500ms", "value": seconds});
            json!({"urlRewrite": rewrite("/a", triggers), "enforceTimeout": timeout})
        };
        let changed = operation(
            &[trigger(
                "/b",
                &[query.clone(), context("headers_B", "b"), context("path", "c")],
            )],
            2,
        );
        assert_eq!(
            shown["x-tyk-api-gateway"]["middleware"]["operations"],
            json!({"get": operation(&sent, 0), "(?s).*GET": changed, "plain": changed})
        );
    })
}

pub(super) fn raw_get_spells_durations_anew(_: &Backends) -> Case {
    let durations = [
        ("500ms", json!("500ms")),
        ("1500ms", json!("1s500ms")),
        ("0.3s", json!("300ms")),
        ("90s", json!("1m30s")),
        // POST refuses this spelling.
        ("60m", json!("1h")),
        ("0s", Value::Null),
    ];
    let id = |sent: &str| format!("shown-{}", sent.replace('.', "-"));
    let api = |sent: &str| Api::site(&id(sent), BACKEND).with(json!({"upstream": timeout(sent)}));
    story(durations.clone().map(|(sent, _)| api(sent)), move |gateway| {
        for (sent, wanted) in &durations {
            let shown = &gateway.get(&id(sent))["x-tyk-api-gateway"]["upstream"]["enforceTimeout"];
            assert_eq!(
                (&shown["enabled"], &shown["duration"]),
                (&json!(true), wanted),
                "{sent}"
            );
        }
    })
}

pub(super) fn raw_refusals_of_the_new_fields(_: &Backends) -> Case {
    Case::new([], |gateway| {
        let api = || Api::new("refused", "/refused", BACKEND);
        let versioning = |fields: Value| api().with(json!({"info": {"versioning": fields}}));
        let duration = "enforceTimeout.duration: Does not match pattern";
        for (api, message) in [
            (
                api().listen("/a{p-1:$}", false),
                "Tyk servers: invalid variable name",
            ),
            (
                api().listen("/a{1p:$}", false),
                "Tyk servers: invalid variable name",
            ),
            (api().listen("/a{:$}", false), "Tyk servers: empty variable name"),
            (
                api().listen("/a{h:$}", false).host("{h:.+}.test"),
                "Tyk servers: variable collision",
            ),
            (api().with(json!({"upstream": timeout("1h")})), duration),
            (api().operations(&["get"], timeout("5")), duration),
            (
                api().port(0, "http"),
                "server.port: Must be greater than or equal to 1",
            ),
            (
                api().port(20_000, "tcp"),
                "server.protocol must be one of the following",
            ),
            (
                versioning(json!({"enabled": true})),
                "info.versioning: location is required",
            ),
            (
                versioning(json!({"enabled": true, "location": "header"})),
                "info.versioning: key is required",
            ),
            (
                versioning(json!({"enabled": true, "location": "url", "key": ""})),
                "versioning.key: Does not match pattern",
            ),
            (
                versioning(json!({"enabled": true, "location": "url", "name": ""})),
                "versioning.name: Does not match pattern",
            ),
        ] {
            let answer = api.post(gateway);
            assert!(
                answer.status == 400 && answer.body.contains(message),
                "{message}: {answer:?}"
            );
        }
    })
}
