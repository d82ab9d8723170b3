//! What ordinary clients send and get, with the whole operator: their addresses, upgrades and `Retry-After`.

use std::net::{SocketAddr, TcpStream};

use serde_json::{Value, json};

use super::{
    access::{build_policy, build_rules},
    operated::{Operated, await_text, on_each_tyk},
    protection::{KEYS, build_config_map, build_definition, build_filter, name_filter, with_each_planner},
    site::{Cluster, context, route, yaml},
    wire::{self, Answer},
};
use crate::{
    skip,
    tyk_gateway::{Given, allowed_port},
};

const CLAIMED: &str = "127.0.0.4";
#[rustfmt::skip]
const FORGED: [&str; 8] = [
    "X-Real-IP", "X-Forwarded-For", "x-forwarded-for", "X_Forwarded_For", "Forwarded", "X-Forwarded-Host", "X-Forwarded-Proto",
    "X-Forwarded-Prefix",
];

pub(super) const CORS: &str = "{type: CORS, cors: {allowOrigins: ['https://page.test']}}";
/// The rules that get different APIs, each with the first segment of its path.
pub(super) const SHAPES: [(&str, &str); 7] = [
    ("plain", "{}"),
    ("method", "{matches: [{path: {value: /method}, method: GET}]}"),
    (
        "regex",
        "{matches: [{path: {type: RegularExpression, value: '/regex/.*'}}]}",
    ),
    ("cors", "{filters: [CORS]}"),
    (
        "host",
        "{filters: [{type: URLRewrite, urlRewrite: {hostname: other.test}}]}",
    ),
    (
        "prefix",
        "{filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /v2}}}]}",
    ),
    (
        "full",
        "{filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: /v2}}}]}",
    ),
];

pub(super) fn build_shapes() -> Value {
    let rules = SHAPES.into_iter().map(|(path, fields)| {
        let mut rule = build_rules(&[&format!("/{path}")])[0].take();
        let fields = yaml(&fields.replace("CORS", CORS));
        rule.as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
        rule
    });
    rules.collect()
}

impl Operated {
    /// Sends `METHOD target` from 127.0.0.CLIENT. Every header that can do so claims another address.
    pub(super) fn forge(&self, client: u8, request: &str, headers: &[(&str, &str)]) -> Answer {
        let port = if self.extensions.is_empty() {
            self.address().port()
        } else {
            self.http
        };
        self.forge_at(port, client, request, headers)
    }

    pub(super) fn forge_at(&self, port: u16, client: u8, request: &str, headers: &[(&str, &str)]) -> Answer {
        let to = SocketAddr::from(([127, 0, 0, 1], port));
        await_text("true", || TcpStream::connect(to).is_ok().to_string());
        let stream = self.runtime.block_on(async {
            let socket = tokio::net::TcpSocket::new_v4().unwrap();
            socket.bind(([127, 0, 0, client], 0).into()).unwrap();
            socket.connect(to).await.unwrap().into_std().unwrap()
        });
        stream.set_nonblocking(false).unwrap();
        let (method, target) = request.split_once(' ').unwrap();
        let headers = [
            headers,
            &[("Host", "shop.test")],
            &FORGED.map(|name| (name, CLAIMED)),
        ]
        .concat();
        wire::send_on(stream, method, target, &headers, b"")
    }

    fn attach_to_shop(&self, document: &Value) {
        self.server.create(build_config_map("shop/own", document));
        self.server
            .create(build_definition("shop/own", "HTTPRoute", "shop"));
    }

    #[track_caller]
    fn await_true_address(&self, request: &str, headers: &[(&str, &str)]) {
        await_text(&format!(r#"{request}: "127.0.0.9" false"#), || {
            let answer = self.forge(9, request, headers);
            let seen = answer.body.parse::<Value>().unwrap_or_default();
            let address = &seen["headers"]["x-forwarded-for"];
            format!(
                "{request}: {address} {} {answer:?}",
                answer.body.contains(CLAIMED)
            )
        });
    }
}

#[test]
fn no_claim_of_a_client_reaches_the_backend_of_any_rule() {
    on_each_tyk(&json!({"hopPort": allowed_port()}), |site| {
        site.add_rules("shop", build_shapes());
        site.await_condition("shop", "Accepted", "Accepted");
        assert_eq!(
            site.forge(9, "GET /plain", &[]).echo()["headers"]["x-real-ip"],
            CLAIMED
        );
        site.edit_context(json!({"clientAddress": {}}));
        for is_paused in [false, true] {
            if is_paused {
                site.pause("shop");
            }
            for (path, _) in SHAPES {
                site.await_true_address(&format!("GET /{path}/a"), &[]);
                site.await_true_address(
                    &format!("GET /{path}/a"),
                    &[("Access-Control-Request-Method", "GET")],
                );
            }
            site.await_true_address("PROPFIND /plain", &[]);
        }
    });
}

#[test]
fn the_header_filter_of_a_route_wins_and_an_open_operation_opens_no_other_path() {
    with_each_planner(|site| {
        site.edit_context(json!({"clientAddress": {}}));
        let mut document = yaml(KEYS);
        document["paths"] =
            yaml("{/health: {get: {operationId: health, responses: {'200': {description: a}}}}}");
        document["x-tyk-api-gateway"]["middleware"] =
            yaml("{operations: {health: {ignoreAuthentication: {enabled: true}}}}");
        site.attach_to_shop(&document);
        let mut rules = build_rules(&["/a"]);
        rules[0]["filters"] = yaml(
            "[{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: X-Forwarded-Prefix, value: /a}]}}]",
        );
        site.add_rules("shop", rules);
        site.await_anonymous("/a/admin", 401);
        site.await_true_address("GET /a/health", &[]);
        assert_eq!(
            site.forge(9, "GET /a/health", &[]).echo()["headers"]["x-forwarded-prefix"],
            "/a"
        );
        assert_eq!(site.forge(9, "GET /a/admin/health", &[]).status, 401);
    });
}

#[test]
fn the_list_of_a_definition_sees_the_true_address() {
    on_each_tyk(&json!({}), |site| {
        site.attach_to_shop(&yaml(
            "x-tyk-api-gateway: {server: {ipAccessControl: {enabled: true, allow: [127.0.0.4]}}}",
        ));
        site.add_rules("shop", build_rules(&["/a"]));
        site.await_condition("shop", "routewright.dev/Limited", "TykLimit: ClientAddress");
        assert_eq!(site.forge(9, "GET /a", &[]).status, 200);
        site.edit_context(json!({"clientAddress": {}}));
        await_text("403", || site.forge(9, "GET /a", &[]).status.to_string());
        site.pause("shop");
        assert_eq!(
            [4, 9].map(|client| site.forge(client, "GET /a", &[]).status),
            [200, 403]
        );
    });
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn behind_a_trusted_proxy_only_its_own_entry_counts() {
    let Ok(given) = Given::to_start().inspect_err(|why| skip::report(why)) else {
        return;
    };
    let variables = [("TYK_GW_HTTPSERVEROPTIONS_XFFDEPTH".to_owned(), "1".to_owned())].into();
    let site = Operated::begin_with_variables(Some(&given), &json!({}), &|_| (), &variables);
    site.edit_context(json!({"clientAddress": {"trustedProxies": 1}}));
    site.attach_to_shop(&yaml(
        "x-tyk-api-gateway: {server: {ipAccessControl: {enabled: true, allow: ['2001:db8::/32']}}}",
    ));
    site.add_rules("shop", build_rules(&["/a"]));
    let claims = [
        ("X-Forwarded-For", "2001:db8::1, 192.0.2.1"),
        ("X-Real-IP", "2001:db8::1"),
    ];
    await_text("403", || site.get_path("/a", &claims).status.to_string());
    let claims = [
        ("X-Forwarded-For", "192.0.2.1, 2001:db8::1"),
        ("X-Forwarded-Proto", "https"),
        ("X-Forwarded-Host", "a"),
    ];
    let seen = &site.get_path("/a", &claims).echo()["headers"];
    assert!(
        seen["x-forwarded-proto"] == "https" && seen["x-forwarded-host"].is_null(),
        "{seen}"
    );
}

#[test]
fn a_slip_in_the_setting_writes_no_document_that_believes_clients() {
    for slip in [
        "{clientAdress: {}}",
        "{clientAddress: true}",
        "{clientAddress: {trustedProxy: 1}}",
        "{clientAddress: {trustedProxies: -1}}",
        "{gateway: {clientAddress: {}}}",
    ] {
        let mut cluster = Cluster::new("all");
        cluster.set([context(yaml(slip)), route("shop/shop", 0, json!({"rules": [{}]}))]);
        assert!(cluster.verdict("shop/shop").is_held, "{slip}");
    }
}

#[test]
fn a_spent_rate_or_quota_says_when_to_return_and_a_wrong_key_does_not() {
    for (limit, status, seconds) in [
        ("{rate: 1, per: 86400}", 429, "10"),
        ("{quota_max: 1, quota_renewal_rate: 3600}", 403, "600"),
    ] {
        on_each_tyk(&json!({}), |site| {
            site.server
                .create(build_filter("shop/keys", yaml("{apiKey: {}}")));
            let mut rules = build_rules(&["/a"]);
            rules[0]["filters"] = name_filter("keys");
            site.add_rules("shop", rules);
            site.await_anonymous("/a", 401);
            let mut policy = build_policy("shop/gold", &["shop"]);
            policy["spec"]
                .as_object_mut()
                .unwrap()
                .extend(yaml(limit).as_object().unwrap().clone());
            site.server.create(policy);
            let key = site.add_generated("ada");
            let answers = [&key, &key, "wrong"].map(|key| site.get_path("/a", &[("Authorization", key)]));
            let found = answers
                .each_ref()
                .map(|one| (one.status, one.header("retry-after")));
            assert_eq!(found, [(200, None), (status, Some(seconds)), (403, None)]);
            assert!(
                answers[1].body.to_lowercase().contains("exceeded"),
                "{}",
                answers[1].body
            );
        });
    }
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn curl_and_firefox_pass_one_protected_and_rewritten_rule() {
    let Ok(given) = Given::to_start().inspect_err(|why| skip::report(why)) else {
        return;
    };
    let site = Operated::begin(Some(&given), &json!({}));
    let ports = yaml("{spec: {ports: [{port: 80, appProtocol: kubernetes.io/ws}]}}");
    site.server.edit("Service", "shop", "echo", ports);
    site.attach_to_shop(&yaml(KEYS));
    site.add_rules("shop", build_shapes());
    site.server.create(build_policy("shop/gold", &["shop"]));
    let key = format!("Authorization: {}", site.add_generated("ada"));
    site.await_anonymous("/prefix", 401);
    let firefox = [
        "-H",
        "Connection: keep-alive, Upgrade",
        "-H",
        "Upgrade: websocket",
    ];
    for path in ["plain", "prefix", "regex", "cors"] {
        for (options, wanted) in [
            (&["--http2", "-d", "a=1"][..], json!([null, "a=1"])),
            (&firefox, json!(["websocket", ""])),
        ] {
            let output = std::process::Command::new("curl")
                .args([
                    "-sS",
                    "--noproxy",
                    "*",
                    "-m",
                    "30",
                    "-H",
                    "Host: shop.test",
                    "-H",
                    &key,
                ])
                .args(options)
                .arg(format!("http://127.0.0.1:{}/{path}/a", site.http))
                .output()
                .unwrap();
            let seen: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
            assert_eq!(
                json!([seen["headers"]["upgrade"], seen["body"]]),
                wanted,
                "{path}: {output:?}"
            );
        }
    }
}
