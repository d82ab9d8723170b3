//! Rules of one path with different filters, as the manual prints them, with the whole operator.

use serde_json::{Value, json};

use super::{
    access::{build_policy, build_rules},
    operated::{Operated, await_text, count_answers_during, on_each_tyk},
    pages::read_section,
    pages_beyond_routes::sign_token,
    protection::{Issuer, build_filter, name_filter},
    site::yaml,
    wire,
};

/// Serves the rules below a heading of the manual in the route `shop`.
fn follow_recipe(site: &Operated, heading: &str) {
    let section = read_section("mixed-access", heading).replace("name: web,", "name: echo,");
    let block = section
        .split("```yaml\n")
        .find(|block| block.starts_with("rules:"))
        .unwrap();
    site.add_rules("shop", yaml(block.split("```").next().unwrap())["rules"].take());
    site.await_condition("shop", "routewright.dev/Authentication", "Enforced");
}

fn send(site: &Operated, method: &str, headers: &[(&str, &str)]) -> u16 {
    let headers = [&[("Host", "shop.test")], headers].concat();
    wire::send(
        ([127, 0, 0, 1], site.http).into(),
        method,
        "/api/orders",
        &headers,
        b"",
    )
    .status
}

#[test]
fn public_reads_stand_beside_protected_writes() {
    let issuer = Issuer::new();
    on_each_tyk(&json!({}), |site| {
        site.server
            .create(build_filter("shop/login", issuer.build_spec("{}")));
        site.server
            .create(build_filter("shop/public", yaml("{anonymous: {}}")));
        follow_recipe(site, "Open reads, and protect writes");
        let methods = ["GET", "HEAD", "POST", "DELETE", "PROPFIND", "get"];
        assert_eq!(
            methods.map(|method| send(site, method, &[])),
            [200, 200, 401, 401, 401, 401]
        );
        assert_eq!(send(site, "POST", &[("Authorization", &issuer.sign("{}"))]), 200);
    });
}

#[test]
fn a_path_takes_a_jwt_or_a_key() {
    let issuer = Issuer::new();
    on_each_tyk(&json!({}), |site| {
        site.server
            .create(build_filter("shop/login", issuer.build_spec("{}")));
        // The filter of the quick start reads another header.
        site.server
            .create(build_filter("shop/keys", yaml("{apiKey: {}}")));
        let section = read_section("mixed-access", "Accept a JWT or a key");
        site.server.create(yaml(
            section
                .split("```yaml\n")
                .nth(1)
                .unwrap()
                .split("```")
                .next()
                .unwrap(),
        ));
        follow_recipe(site, "Accept a JWT or a key");
        site.server.create(build_policy("shop/gold", &["shop"]));
        let (key, token) = (site.add_generated("ada"), issuer.sign("{}"));
        for (headers, wanted) in [
            (&[][..], 401),
            (&[("X-Api-Key", key.as_str())], 200),
            (&[("Authorization", &token)], 200),
            (&[("X-Api-Key", "stranger")], 403),
            (&[("X-Api-Key", &token)], 403),
            (&[("Authorization", &key)], 401),
        ] {
            assert_eq!(send(site, "GET", headers), wanted, "{headers:?}");
        }
    });
}

#[test]
fn a_path_takes_two_issuers_and_neither_signs_for_the_other() {
    const PARTNER: &str = "https://partner.example.com";
    let (own, partner) = (Issuer::new(), Issuer::new());
    let mut spec = partner.build_spec("{}");
    spec["jwt"]["issuer"] = json!(PARTNER);
    on_each_tyk(&json!({}), |site| {
        site.server
            .create(build_filter("shop/login", own.build_spec("{}")));
        site.server.create(build_filter("shop/partner", spec.clone()));
        follow_recipe(site, "Accept two issuers");
        let claims = json!({"iss": PARTNER, "aud": "shop", "sub": "bob", "exp": 4_000_000_000_u64});
        for (token, wanted) in [
            (own.sign("{}"), [200, 401]),
            (sign_token(&partner.key, &claims), [401, 200]),
            (sign_token(&own.key, &claims), [401, 401]),
            (partner.sign("{}"), [401, 401]),
        ] {
            let headers = [("Authorization", token.as_str()), ("X-Issuer", "partner")];
            assert_eq!([1, 2].map(|count| send(site, "GET", &headers[..count])), wanted);
        }
    });
}

#[test]
fn a_key_keeps_its_api_while_rules_come_beside_it_and_a_rule_without_a_filter_stays_closed() {
    on_each_tyk(&json!({}), |site| {
        site.server
            .create(build_filter("shop/keys", yaml("{apiKey: {}}")));
        site.server
            .create(build_filter("shop/public", yaml("{anonymous: {}}")));
        let rule = |matched: &str, filter: Option<&str>| {
            let mut rule = build_rules(&["/api"])[0].take();
            rule["matches"][0]
                .as_object_mut()
                .unwrap()
                .extend(yaml(matched).as_object().unwrap().clone());
            rule["filters"] = filter.map_or(json!([]), name_filter);
            rule
        };
        let writes = rule("{method: POST}", Some("keys"));
        site.add_rules("shop", json!([writes]));
        site.server.create(build_policy("shop/gold", &["shop"]));
        let key = site.add_generated("ada");
        let list_rights = || {
            site.list_policies()
                .iter()
                .map(|policy| policy["access_rights"].clone())
                .collect::<Vec<Value>>()
        };
        let rights = list_rights();
        let serve = |rules: Value| {
            site.server
                .edit("HTTPRoute", "shop", "shop", json!({"spec": {"rules": rules}}));
            site.await_condition("shop", "routewright.dev/Authentication", "Enforced");
        };
        let anonymous = count_answers_during(
            || send(site, "POST", &[]).to_string(),
            || {
                for beside in [
                    rule("{}", None),
                    rule("{method: GET}", Some("public")),
                    rule("{}", Some("public")),
                ] {
                    serve(json!([writes, beside]));
                    assert_eq!(
                        [
                            send(site, "GET", &[]),
                            send(site, "POST", &[("Authorization", &key)])
                        ],
                        [200; 2]
                    );
                    assert_eq!(list_rights(), rights);
                }
            },
        );
        assert!(
            anonymous.contains_key("401") && !anonymous.contains_key("200"),
            "{anonymous:?}"
        );

        let canary = rule("{method: POST, headers: [{name: X-Canary, value: always}]}", None);
        serve(json!([writes, canary]));
        site.await_condition(
            "shop",
            "PartiallyInvalid",
            "UnsupportedValue: Dropped Rule 1: spec.rules[1].filters: the rule has no auth",
        );
        let headers = [("Authorization", key.as_str()), ("X-Canary", "always")];
        await_text("[200, 500]", || {
            format!("{:?}", [1, 2].map(|count| send(site, "POST", &headers[..count])))
        });
        assert_ne!(send(site, "POST", &headers[1..]), 200);
    });
}
