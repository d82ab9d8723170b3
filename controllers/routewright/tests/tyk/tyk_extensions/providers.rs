//! The shapes of the usual providers' tokens, and what the backend learns about a client, with the whole operator.

use std::{
    io::{BufReader, Write as _},
    net::TcpStream,
};

use serde_json::{Value, json};

use super::{
    access::{build_policy, build_rules},
    operated::{Operated, await_text, on_each_tyk},
    pages::read_section,
    pages_beyond_routes::sign_token,
    protection::{Issuer, build_filter, name_filter, with_each_planner},
    site::yaml,
    wire::{self, Answer},
};

/// Serves `/NAME` behind a filter of that name.
fn protect(site: &Operated, name: &str, spec: Value) {
    site.server.create(build_filter(&format!("shop/{name}"), spec));
    let mut rules = build_rules(&[&format!("/{name}")]);
    rules[0]["filters"] = name_filter(name);
    site.add_rules(name, rules);
    site.await_condition(name, "routewright.dev/Authentication", "Enforced: rule 0: a");
}

fn list_values(answer: &Answer, name: &str) -> Vec<String> {
    let echo = answer.echo();
    let headers = echo["headers"].as_object().unwrap().iter();
    let named = headers.filter(|(other, _)| other.replace('_', "-") == name);
    named
        .map(|(_, value)| value.as_str().unwrap().to_owned())
        .collect()
}

#[test]
fn a_claim_of_any_name_is_found_and_no_other_passes_for_it() {
    let issuer = Issuer::new();
    on_each_tyk(&json!({}), |site| {
        for (number, (name, right, wrong)) in [
            (
                "cognito:groups",
                "{'cognito:groups': [a]}",
                &["{cognito_groups: [a]}", "{'cognito:groups': a}"][..],
            ),
            (
                "resource_access.shop-api.roles",
                "{resource_access: {shop-api: {roles: [b, a]}, shop+api: {roles: [b]}}}",
                &[
                    "{resource_access: {shop_api: {roles: [a]}}}",
                    "{resource_access.shop-api.roles: [a]}",
                    "{v: [a], _: [a]}",
                ],
            ),
            (
                "https://example.com/roles",
                "{'https://example.com/roles': [a]}",
                &[
                    "{'https://example_com/roles': [a]}",
                    "{'https://example': {com/roles: [a]}}",
                    "{'https://example.com/roles': [b]}",
                ],
            ),
            (
                r"kubernetes\.io.groups",
                "{kubernetes.io: {groups: [a]}}",
                &["{kubernetes: {io: {groups: [a]}}}"],
            ),
        ]
        .into_iter()
        .enumerate()
        {
            let checks = json!({"requiredClaims": [{"name": name, "contains": ["a"]}]});
            protect(
                site,
                &format!("f{number}"),
                issuer.build_spec(&checks.to_string()),
            );
            let ask = |claims| {
                site.get_path(&format!("/f{number}"), &[("Authorization", &issuer.sign(claims))])
                    .status
            };
            assert_eq!(ask(right), 200, "{name}");
            for claims in wrong {
                assert_eq!(ask(claims), 403, "{name}: {claims}");
            }
        }
    });
}

/// The provider, the claims of a token for the reader's client, and those that another customer or client gets.
#[rustfmt::skip]
const TOKENS: [(&str, &str, &str); 8] = [
    ("Keycloak", "{aud: [account, shop-api], azp: shop-web, sub: '1', resource_access: {shop-api: {roles: [buyer]}}}", "{azp: blog}"),
    ("Entra ID", "{aud: API_CLIENT_ID, azp: CLIENT_ID, sub: '1', roles: [buyer]}", "{aud: other}"),
    ("Auth0", "{aud: ['https://shop.example.com'], azp: CLIENT_ID, sub: 'auth0|1', 'https://example.com/roles': [buyer]}", "{azp: other}"),
    ("Google", "{aud: CLIENT_ID, sub: '1', hd: example.com}", "{hd: null}"),
    ("Cognito", "{client_id: CLIENT_ID, sub: '1', token_use: access, 'cognito:groups': [buyers]}", "{client_id: other}"),
    ("Authentik", "{aud: CLIENT_ID, sub: '1', groups: [buyers]}", "{aud: other}"),
    ("GitHub Actions", "{aud: shop, sub: 'repo:OWNER/NAME:ref:main', repository: OWNER/NAME}", "{repository: other/name}"),
    ("a service account", "{aud: [shop], sub: 'system:serviceaccount:shop:cron'}", "{sub: 'system:serviceaccount:bank:cron'}"),
];

#[test]
fn each_row_of_the_table_of_providers_admits_its_client_and_no_stranger() {
    let (issuer, table) = (Issuer::new(), read_section("providers", "Other providers"));
    on_each_tyk(&json!({}), |site| {
        for (number, (provider, own, foreign)) in TOKENS.into_iter().enumerate() {
            let row = table
                .lines()
                .find(|line| line.starts_with(&format!("| {provider} |")))
                .unwrap();
            let cells: Vec<Vec<&str>> = row
                .split(" | ")
                .map(|cell| cell.split('`').skip(1).step_by(2).collect())
                .collect();
            let mut jwt = json!({"issuer": cells[1][0], "jwksURI": issuer.url});
            jwt["requiredClaims"] = cells[4].iter().map(|entry| yaml(entry)).collect();
            if let Some(audience) = cells[3].first() {
                jwt["audiences"] = json!([audience]);
            }
            let name = format!("p{number}");
            protect(site, &name, json!({"jwt": jwt}));
            let mut claims = yaml(own);
            (claims["iss"], claims["exp"]) = (jwt["issuer"].clone(), json!(4_000_000_000_u64));
            let ask = |claims: &Value| {
                site.get_path(
                    &format!("/{name}"),
                    &[("Authorization", &sign_token(&issuer.key, claims))],
                )
                .status
            };
            assert_eq!(ask(&claims), 200, "{provider}");
            claims
                .as_object_mut()
                .unwrap()
                .extend(yaml(foreign).as_object().unwrap().clone());
            assert!([401, 403].contains(&ask(&claims)), "{provider}");
        }
        let events = site.server.list("Event", "shop");
        assert!(events.iter().all(|event| event["reason"] != "AdmitsStrangers"));
        let mut everybody = issuer.build_spec("{}");
        everybody["jwt"]["issuer"] = json!("https://token.actions.githubusercontent.com");
        protect(site, "github", everybody);
        for kind in ["AuthenticationFilter", "HTTPRoute"] {
            site.await_warning(
                "AdmitsStrangers",
                kind,
                "admits every workflow on GitHub; add an entry such as {name: repository",
            );
        }
    });
}

#[test]
fn an_audience_may_be_missing_only_if_a_claim_names_the_client() {
    let issuer = Issuer::new();
    on_each_tyk(&json!({}), |site| {
        let mut spec =
            issuer.build_spec("{requiredClaims: [{name: token_use, oneOf: [access]}, {name: client_id}]}");
        spec["jwt"].as_object_mut().unwrap().remove("audiences");
        site.server.create(build_filter("shop/pool", spec));
        let wanted = "spec.jwt.audiences: must be set, unless requiredClaims has oneOf";
        await_text(wanted, || {
            let filter = site.server.get("AuthenticationFilter", "shop", "pool").unwrap();
            let mut conditions = filter["status"]["conditions"].as_array().into_iter().flatten();
            let accepted = conditions.find(|one| one["type"] == "Accepted" && one["status"] == "False");
            accepted
                .and_then(|one| one["message"].as_str())
                .unwrap_or_default()
                .to_owned()
        });
    });
}

#[test]
fn a_token_may_stand_in_a_cookie_or_a_parameter_and_may_lack_a_subject() {
    let issuer = Issuer::new();
    with_each_planner(|site| {
        protect(
            site,
            "a",
            issuer.build_spec("{query: access_token, cookie: __Host-token}"),
        );
        protect(site, "b", issuer.build_spec("{}"));
        let token = issuer.sign("{}").replace("Bearer ", "");
        let cookies = format!("lang=en; __Host-token={token}");
        for (query, headers) in [
            (format!("?access_token={token}"), &[][..]),
            (String::new(), &[("Cookie", cookies.as_str())]),
        ] {
            let answer = site.get_path(&format!("/a{query}"), headers);
            assert!(
                answer.status == 200 && !answer.body.contains(&token),
                "{}",
                answer.body
            );
            assert_eq!(site.get_path(&format!("/b{query}"), headers).status, 401);
        }
        let of_client = json!({"iss": "https://login.example.com", "aud": "shop", "client_id": "cron", "exp": 4_000_000_000_u64});
        for token in [token, sign_token(&issuer.key, &of_client)] {
            assert_eq!(
                ["/a", "/b"].map(|path| site.get_path(path, &[("Authorization", &token)]).status),
                [200; 2]
            );
        }
    });
}

#[test]
fn no_rule_of_a_route_passes_a_forged_identity_or_changes_the_true_one() {
    let issuer = Issuer::new();
    with_each_planner(|site| {
        let spec = issuer.build_spec("{claimsToHeaders: [{claim: sub, header: X-User}]}");
        site.server.create(build_filter("shop/login", spec));
        let mut rules = build_rules(&["/removes", "/sets", "/health"]);
        for (at, edit) in ["{remove: [x-user]}", "{set: [{name: X-User, value: root}]}"]
            .into_iter()
            .enumerate()
        {
            rules[at]["filters"] = json!([name_filter("login")[0], {"type": "RequestHeaderModifier", "requestHeaderModifier": yaml(edit)}]);
        }
        site.add_rules("shop", rules);
        site.await_warning(
            "HeaderIgnored",
            "HTTPRoute",
            "spec.rules[1]: the value for the header X-User has no effect",
        );
        site.await_condition("shop", "Accepted", "Accepted");
        let token = issuer.sign("{}");
        let headers = [
            ("Authorization", token.as_str()),
            ("X-User", "root"),
            ("x_user", "root"),
        ];
        for (path, wanted) in [("/removes", &["ada"][..]), ("/sets", &["ada"]), ("/health", &[])] {
            assert_eq!(
                list_values(&site.get_path(path, &headers), "x-user"),
                wanted,
                "{path}"
            );
        }
    });
}

#[test]
fn a_key_outside_the_headers_leaves_the_backend_its_own_authorization() {
    on_each_tyk(&json!({}), |site| {
        protect(site, "a", yaml("{apiKey: {query: key}}"));
        protect(site, "b", yaml("{apiKey: {cookie: session}}"));
        site.server.create(build_policy("shop/gold", &["a", "b"]));
        let key = site.add_generated("ada");
        let cookie = format!("session={key}");
        let headers = [("Authorization", "Basic b3du"), ("Cookie", &cookie)];
        for answer in [
            site.get_path(&format!("/a?key={key}"), &headers[..1]),
            site.get_path("/b", &headers),
        ] {
            assert_eq!(list_values(&answer, "authorization"), ["Basic b3du"]);
            assert!(!answer.body.contains(&key), "{}", answer.body);
        }
        site.await_condition(
            "a",
            "routewright.dev/Limited",
            "TykLimit: CredentialInQuery: on /a",
        );
        site.await_condition(
            "b",
            "routewright.dev/Limited",
            "TykLimit: CredentialInCookie: on /b",
        );
    });
}

/// Posts a body, and returns the length that the backend got, or else the status.
fn upload(port: u16, head: &str, body: &str, is_chunked: bool) -> Result<usize, u16> {
    let framed = if is_chunked {
        format!(
            "Transfer-Encoding: chunked\r\n\r\n{:x}\r\n{body}\r\n0\r\n\r\n",
            body.len()
        )
    } else {
        format!("Content-Length: {}\r\n\r\n{body}", body.len())
    };
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    // Tyk may answer before it has read the whole body.
    let _ = stream.write_all(
        format!("POST /a HTTP/1.1\r\nHost: shop.test\r\nConnection: close\r\n{head}{framed}").as_bytes(),
    );
    let answer = wire::read_answer(&mut BufReader::new(stream), false).ok_or(0_u16)?;
    if answer.status != 200 {
        return Err(answer.status);
    }
    Ok(answer.echo()["body"].as_str().unwrap().len())
}

#[test]
fn an_upload_arrives_whole_or_gets_an_error() {
    const FORM: &str = "application/x-www-form-urlencoded";
    let issuer = Issuer::new();
    let (short, long) = ("a=1".to_owned(), format!("a={}", "x".repeat(10 << 20)));
    with_each_planner(|site| {
        protect(
            site,
            "a",
            issuer.build_spec("{claimsToHeaders: [{claim: sub, header: X-User}]}"),
        );
        let port = if site.extensions.is_empty() {
            site.address().port()
        } else {
            site.http
        };
        for (type_, body, is_chunked, arrives) in [
            (FORM, &short, false, true),
            (FORM, &short, true, false),
            (&format!("{FORM}; charset=UTF-8"), &short, false, true),
            (&format!("{FORM}; charset=UTF-8"), &short, true, false),
            (FORM, &format!("{long}more"), false, false),
            (FORM, &format!("{long}more"), true, false),
            ("application/octet-stream", &long, true, true),
        ] {
            let head = format!(
                "Authorization: {}\r\nContent-Type: {type_}\r\n",
                issuer.sign("{}")
            );
            let found = upload(port, &head, body, is_chunked);
            assert_eq!(
                found.ok(),
                arrives.then_some(body.len()),
                "{type_}, {} bytes, {is_chunked}: {found:?}",
                body.len()
            );
        }
    });
}

/// Returns the JWT scheme that the last release wrote for a filter without further checks.
fn read_released_scheme() -> Value {
    let file = format!(
        "{}/../../e2e/tests/upgrade/records/7408a278.json",
        env!("CARGO_MANIFEST_DIR")
    );
    let record: Value = serde_json::from_str(&std::fs::read_to_string(file).unwrap()).unwrap();
    let mut stored = record["stored"].as_object().unwrap().values();
    let found = stored.find_map(|one| one.pointer(SCHEME).filter(|scheme| scheme["jwksURIs"].is_array()));
    found.unwrap().clone()
}

const SCHEME: &str = "/x-tyk-api-gateway/server/authentication/securitySchemes/filter";

#[test]
#[ignore = "needs a Tyk Gateway"]
fn every_token_that_the_released_document_admits_is_admitted_as_the_same_user() {
    let issuer = Issuer::new();
    let given = crate::tyk_gateway::Given::to_start().unwrap();
    let mut site = Operated::begin(Some(&given), &json!({}));
    protect(
        &site,
        "a",
        issuer.build_spec("{claimsToHeaders: [{claim: sub, header: X-User}]}"),
    );
    let mut tokens = Vec::new();
    for subject in ["ada", "''", "7", "'a b|c@d'", "[ada]", "null"] {
        for rest in [
            "aud: shop",
            "aud: [bank, shop]",
            "aud: bank",
            "exp: null",
            "exp: 1",
            "iat: 1, nbf: 1",
            "azp: null",
            "client_id: 7",
        ] {
            let mut claims =
                yaml("{iss: 'https://login.example.com', aud: shop, azp: shop-web, exp: 4000000000}");
            let fields = claims.as_object_mut().unwrap();
            fields.extend(
                yaml(&format!("{{sub: {subject}, {rest}}}"))
                    .as_object()
                    .unwrap()
                    .clone(),
            );
            fields.retain(|_, value| !value.is_null());
            let token = sign_token(&issuer.key, &claims);
            tokens.extend([
                token.replace("Bearer ", ""),
                token.replace("Bearer", "bearer"),
                token,
            ]);
        }
    }
    let list_users = |site: &Operated| -> Vec<Option<Vec<String>>> {
        let answers = tokens
            .iter()
            .map(|token| site.get_path("/a", &[("Authorization", token)]));
        answers
            .map(|answer| (answer.status == 200).then(|| list_values(&answer, "x-user")))
            .collect()
    };
    let today = list_users(&site);

    site.stop();
    let mut documents = site.list_documents().into_iter();
    let mut document = documents.find(|one| one.pointer(SCHEME).is_some()).unwrap();
    let (scheme, mut released) = (document.pointer_mut(SCHEME).unwrap(), read_released_scheme());
    for field in [
        "allowedAudiences",
        "allowedIssuers",
        "defaultPolicies",
        "jwksURIs",
    ] {
        released[field] = scheme[field].take();
    }
    *scheme = released;
    site.replace_document(&document);
    let before = list_users(&site);

    let admitted = before.iter().flatten().count();
    println!(
        "{} tokens: {admitted} admitted before, {} today",
        tokens.len(),
        today.iter().flatten().count()
    );
    assert!(admitted > 20 && before != today);
    for ((token, before), today) in tokens.iter().zip(before).zip(today) {
        assert!(
            before.is_none() || before == today,
            "{token}: {before:?} became {today:?}"
        );
    }
}
