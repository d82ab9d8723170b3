//! The answers of a JWT filter to missing, invalid, insufficient and early tokens, with the whole operator.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{
    access::build_rules,
    operated::{Operated, on_each_tyk},
    pages_beyond_routes::start_server,
    protection::{Issuer, build_config_map, build_definition, build_filter, name_filter, with_each_planner},
    site::{service, yaml},
    wire::Answer,
};

const MISSING: &str = r#"401 Bearer realm="api""#;
const INVALID: &str = r#"401 Bearer realm="api", error="invalid_token""#;
const INSUFFICIENT: &str = r#"403 Bearer realm="api", error="insufficient_scope""#;

fn describe(answer: &Answer) -> String {
    let challenge = answer.header("www-authenticate").unwrap_or("-");
    format!("{} {challenge}", answer.status)
}

/// Serves `rules` in the route `shop`, the first one behind a filter.
fn protect(site: &Operated, spec: Value, mut rules: Value) {
    site.server.create(build_filter("shop/login", spec));
    let mut filters = rules[0]["filters"].as_array().cloned().unwrap_or_default();
    filters.push(name_filter("login")[0].take());
    rules[0]["filters"] = filters.into();
    site.add_rules("shop", rules);
    site.await_condition("shop", "Accepted", "Accepted");
}

#[test]
fn each_refusal_has_the_status_and_the_challenge_of_rfc_6750() {
    let (issuer, stranger) = (Issuer::new(), Issuer::new());
    let checks = "{scopes: {anyOf: [read]}, requiredClaims: [{name: roles, contains: [admin]}]}";
    let sign = |issuer: &Issuer, change: &str| {
        let mut claims = yaml("{scope: read, roles: [admin]}");
        let fields = claims.as_object_mut().unwrap();
        fields.extend(yaml(change).as_object().unwrap().clone());
        issuer.sign(&claims.to_string())
    };
    with_each_planner(|site| {
        protect(site, issuer.build_spec(checks), build_rules(&["/"]));
        let ask = |token: &str| describe(&site.get_path("/", &[("Authorization", token)]));
        assert_eq!(describe(&site.get_path("/", &[])), MISSING);
        for token in ["Bearer nonsense", &sign(&stranger, "{}")] {
            assert_eq!(ask(token), INVALID, "{token}");
        }
        // Tyk words a missing scope differently once it knows the subject.
        for (change, wanted) in [
            ("{scope: null}", INSUFFICIENT),
            ("{scope: write}", INSUFFICIENT),
            ("{}", "200 -"),
            ("{scope: null}", INSUFFICIENT),
            ("{scope: write}", INSUFFICIENT),
            ("{roles: [guest]}", INSUFFICIENT),
            ("{roles: null}", INSUFFICIENT),
            ("{exp: 1, roles: [guest]}", INVALID),
            ("{aud: bank}", INVALID),
            ("{iss: 'claim '}", INVALID),
            ("{sub: null}", "200 -"),
            ("{sub: null, azp: null}", INVALID),
        ] {
            assert_eq!(ask(&sign(&issuer, change)), wanted, "{change}");
        }
    });
}

#[test]
fn the_providers_clock_may_lead_by_a_minute_and_a_token_ends_on_time() {
    let issuer = Issuer::new();
    on_each_tyk(&json!({}), |site| {
        protect(site, issuer.build_spec("{}"), build_rules(&["/"]));
        for (claim, offset, wanted) in [
            ("iat", 59, "200 -"),
            ("nbf", 59, "200 -"),
            ("iat", 120, INVALID),
            ("nbf", 120, INVALID),
            ("exp", -2, INVALID),
        ] {
            let token = issuer.sign(&json!({claim: Timestamp::now().as_second() + offset}).to_string());
            let answer = site.get_path("/", &[("Authorization", &token)]);
            assert_eq!(describe(&answer), wanted, "{claim} {offset}");
        }
    });
}

#[test]
fn the_backends_refusals_stay_even_in_the_words_of_tyk() {
    const ANSWERS: [(u16, &str); 5] = [
        (400, "Authorization field missing"),
        (401, "Key not authorized: claim roles is missing"),
        (401, "Key has expired"),
        (403, "no suitable claims for user ID were found"),
        (403, "key not authorized: no matching policy found"),
    ];
    let issuer = Issuer::new();
    let backend = start_server(|head, stream| {
        let mut numbered = ANSWERS.iter().enumerate();
        let (_, (status, body)) = numbered
            .find(|(index, _)| head[0].contains(&format!("/{index} ")))
            .unwrap();
        let answer =
            format!("HTTP/1.1 {status} No\r\nConnection: close\r\nWWW-Authenticate: Own\r\n\r\n{body}");
        std::io::Write::write_all(stream.get_mut(), answer.as_bytes()).unwrap();
    });
    on_each_tyk(&json!({}), |site| {
        for object in service("shop/strict", &backend) {
            site.server.create(object);
        }
        protect(
            site,
            issuer.build_spec("{}"),
            yaml("[{backendRefs: [{name: strict, port: 80}]}]"),
        );
        for (index, (status, body)) in ANSWERS.into_iter().enumerate() {
            let answer = site.get_path(&format!("/{index}"), &[("Authorization", &issuer.sign("{}"))]);
            assert_eq!(
                (describe(&answer), answer.body.as_str()),
                (format!("{status} Own"), body)
            );
        }
    });
}

#[test]
fn a_page_of_an_allowed_origin_may_read_the_challenge() {
    const ORIGIN: &str = "https://app.test";
    let issuer = Issuer::new();
    on_each_tyk(&json!({}), |site| {
        let mut rules = build_rules(&["/"]);
        rules[0]["filters"] = json!([{"type": "CORS", "cors": {"allowOrigins": [ORIGIN]}}]);
        protect(site, issuer.build_spec("{}"), rules);
        let answer = site.get_path("/", &[("Origin", ORIGIN)]);
        assert_eq!(describe(&answer), MISSING);
        assert_eq!(
            ["allow-origin", "expose-headers"].map(|name| answer.header(&format!("access-control-{name}"))),
            [Some(ORIGIN), Some("WWW-Authenticate")]
        );
    });
}

#[test]
fn a_definitions_answer_to_one_error_stays_and_its_general_answer_gives_way() {
    let issuer = Issuer::new();
    let document = yaml(
        "{x-tyk-api-gateway: {errorOverrides: {enabled: true, value: {
            '400': [{match: {flag: AMF}, response: {statusCode: 418}}], '403': [{response: {statusCode: 404}}]}}}}",
    );
    on_each_tyk(&json!({}), |site| {
        site.server.create(build_config_map("shop/own", &document));
        site.server
            .create(build_definition("shop/own", "HTTPRoute", "shop"));
        protect(site, issuer.build_spec("{}"), build_rules(&["/"]));
        site.await_anonymous("/", 418);
        assert_eq!(
            describe(&site.get_path("/", &[("Authorization", "nonsense")])),
            INVALID
        );
    });
}
