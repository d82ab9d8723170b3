//! What the subjects of JWTs leave behind in Redis, and Tyk at their provider. Only a real gateway has either.

use std::{collections::BTreeSet, io::Write as _, net::TcpListener, process::Command, sync::Arc, thread};

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{
    access::{ask, build_policy, build_rules},
    operated::{Operated, Redis, Tyk, await_text},
    pages_beyond_routes::{build_key_set, sign_token},
    protection::{Issuer, build_config_map, build_definition, build_filter, name_filter},
    site::yaml,
    wire,
};
use crate::{tyk_gateway::Given, tyk_objects::route_named};

/// Hashes keys as a managed data plane does.
fn begin() -> Operated {
    let given = Given::to_start().unwrap();
    Operated::begin_with(Some(&given), &json!({}), &|config| {
        config["hash_key_function"] = json!("sha256")
    })
}

fn find_redis(site: &Operated) -> &Redis {
    match &site.tyk {
        Tyk::Real(_, redis) => redis,
        Tyk::StandIn(_) => unreachable!(),
    }
}

fn list_keys(site: &Operated, pattern: &str) -> BTreeSet<String> {
    let answer = find_redis(site).ask(&format!("KEYS {pattern}")).unwrap();
    let names = answer.lines().filter(|line| !line.starts_with(['*', '$', '+']));
    names.map(str::to_owned).collect()
}

fn list_sessions(site: &Operated) -> BTreeSet<String> {
    list_keys(site, "apikey-*")
}

fn sign_for(issuer: &Issuer, subject: &str, seconds: i64) -> String {
    issuer.sign(&json!({"sub": subject, "exp": Timestamp::now().as_second() + seconds}).to_string())
}

/// Creates a filter, and a route for the host `NAME.test` that names it.
fn add_filtered(site: &Operated, name: &str, spec: Value) {
    site.server.create(build_filter(&format!("shop/{name}"), spec));
    let mut route = route_named(name, &format!("{name}.test"), &[]);
    route["spec"]["rules"] = build_rules(&["/"]);
    route["spec"]["rules"][0]["filters"] = name_filter(name);
    site.server.create(route);
}

/// Serves the host `shop.test` with a definition for the issuer's tokens, and a SecurityPolicy with this spec.
fn add_defined(site: &Operated, issuer: &Issuer, mut spec: Value) {
    let mut document = yaml(
        "{components: {securitySchemes: {t: {type: http, scheme: bearer, bearerFormat: JWT}}}, security: [{t: []}],
          x-tyk-api-gateway: {server: {authentication: {enabled: true, securitySchemes: {t: {enabled: true,
            header: {enabled: true, name: Authorization}, signingMethod: rsa, identityBaseField: sub}}}}}}",
    );
    document["x-tyk-api-gateway"]["server"]["authentication"]["securitySchemes"]["t"]["jwksURIs"] =
        json!([{"url": issuer.url}]);
    let mut definition = build_definition("shop/own", "HTTPRoute", "shop");
    definition["spec"]["jwtAuth"] = yaml("{defaultPoliciesRef: [{name: users}]}");
    let mut policy = build_policy("shop/users", &["shop"]);
    spec["access_rights_array"] = policy["spec"]["access_rights_array"].take();
    policy["spec"] = spec;
    for object in [build_config_map("shop/own", &document), definition, policy] {
        site.server.create(object);
    }
    site.add_rules("shop", build_rules(&["/"]));
    site.await_ready("SecurityPolicy", "shop/users", "Ready:");
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn a_session_goes_with_its_token_and_the_spent_limits_stay() {
    let (site, issuer) = (begin(), Issuer::new());
    add_filtered(
        &site,
        "rated",
        issuer.build_spec("{limit: {rate: 2, per: 86400}}"),
    );
    add_defined(&site, &issuer, yaml("{quota_max: 2, quota_renewal_rate: 86400}"));
    site.await_condition("rated", "Accepted", "Accepted");
    let spend = |url: &str, subject: &str| {
        let token = sign_for(&issuer, subject, 8);
        [(); 3].map(|()| ask(site.http, url, &token))
    };
    assert_eq!(spend("rated.test/", "ada"), [200, 200, 429]);
    assert_eq!(spend("shop.test/", "bob"), [200, 200, 403]);
    assert_eq!(list_sessions(&site).len(), 2);
    await_text("{}", || format!("{:?}", list_sessions(&site)));
    assert_eq!(spend("rated.test/", "ada"), [429; 3]);
    assert_eq!(spend("shop.test/", "bob"), [403; 3]);
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn a_quota_that_the_metadata_names_holds_for_the_next_token() {
    let (site, issuer) = (begin(), Issuer::new());
    let spec = "{quota_max: 2, quota_renewal_rate: 3000000, meta_data: {rate_limit_pattern: shop-all}}";
    add_defined(&site, &issuer, yaml(spec));
    let token = sign_for(&issuer, "ada", 8);
    for status in ["403", "401"] {
        await_text(status, || ask(site.http, "shop.test/", &token).to_string());
    }
    assert_eq!(ask(site.http, "shop.test/", &sign_for(&issuer, "ada", 60)), 403);
    let session = list_sessions(&site).pop_first().unwrap();
    let answer = find_redis(&site).ask(&format!("TTL {session}")).unwrap();
    let seconds: i64 = answer.lines().next().unwrap()[1..].parse().unwrap();
    assert!((3_000_000..=3_000_060).contains(&seconds), "{seconds}");
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn the_sample_script_ends_the_sessions_without_a_lifetime_and_spares_keys() {
    let (site, issuer) = (begin(), Issuer::new());
    let key = site.open_shop();
    add_filtered(&site, "tokens", issuer.build_spec("{}"));
    site.await_condition("tokens", "Accepted", "Accepted");
    let redis = find_redis(&site);
    redis.ask("SET apikey-text nonsense").unwrap();
    redis.ask("LPUSH apikey-list one").unwrap();
    let keys = list_sessions(&site);
    // Given the sessions of a token that has ended, of one that lasts, and of one without an end
    let tokens = [
        sign_for(&issuer, "ada", 8),
        sign_for(&issuer, "bob", 3600),
        sign_token(
            &issuer.key,
            &yaml("{iss: 'https://login.example.com', aud: shop, sub: eve}"),
        ),
    ];
    let ask_all = || {
        tokens
            .each_ref()
            .map(|token| ask(site.http, "tokens.test/", token))
    };
    assert_eq!(ask_all(), [200; 3]);
    for session in list_sessions(&site) {
        redis.ask(&format!("PERSIST {session}")).unwrap();
    }
    await_text("[401, 200, 200]", || format!("{:?}", ask_all()));
    let run = || {
        let script = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../samples/expire-jwt-subjects.sh"
        );
        let output = Command::new("sh")
            .args([script, "-p", &redis.port.to_string()])
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    assert_eq!(
        [run(), run()],
        [3, 0].map(|count| format!("sessions that now expire: {count}\n"))
    );
    // Then one session stays until its token ends, and no client notices
    let left = list_sessions(&site);
    assert!(
        left.is_superset(&keys) && left.len() == keys.len() + 1,
        "{left:?}"
    );
    assert_eq!(
        (ask_all(), ask(site.http, "keys.test/a", &key)),
        ([401, 200, 200], 200)
    );
}

/// Serves the issuer's keys and never closes a connection. Each open connection holds a clone of the result.
fn publish_patiently(issuer: &mut Issuer) -> Arc<()> {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    issuer.url = format!("http://{}/keys", listener.local_addr().unwrap());
    let keys = build_key_set(&issuer.key).to_string();
    let answer = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{keys}", keys.len());
    let connections = Arc::new(());
    let counter = Arc::downgrade(&connections);
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let (held, answer) = (counter.upgrade(), answer.clone());
            thread::spawn(move || {
                while wire::read_request(&stream).is_some() && stream.write_all(answer.as_bytes()).is_ok() {}
                drop(held);
            });
        }
    });
    connections
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn ten_thousand_subjects_and_a_hundred_previews_leave_no_key_and_no_connection() {
    let (site, mut issuer) = (begin(), Issuer::new());
    let connections = publish_patiently(&mut issuer);
    let count_connections = || Arc::strong_count(&connections) - 1;
    let mut first = list_keys(&site, "*");
    // Tyk's own health check writes this key every ten seconds.
    first.insert("tyk-liveness-probe".to_owned());
    let names: Vec<String> = (0..100).map(|number| format!("preview-{number}")).collect();
    for name in &names {
        add_filtered(&site, name, issuer.build_spec("{limit: {rate: 10, per: 5}}"));
    }
    for name in &names {
        site.await_condition(name, "Accepted", "Accepted");
    }
    for name in &names {
        for number in 0..100 {
            let token = sign_for(&issuer, &format!("{name}-{number}"), 15);
            assert_eq!(ask(site.http, &format!("{name}.test/"), &token), 200);
        }
    }
    let busy = (list_sessions(&site).len(), count_connections());
    println!("sessions and connections after the last request: {busy:?}");
    assert!(busy.0 > 0 && busy.1 > 0);
    for name in &names {
        site.server.delete("HTTPRoute", "shop", name);
        site.server.delete("AuthenticationFilter", "shop", name);
    }
    for name in &names {
        site.await_gone("HTTPRoute", name);
    }
    await_text("0 connections, []", || {
        let keys = list_keys(&site, "*");
        let further: Vec<_> = keys.difference(&first).take(5).collect();
        format!("{} connections, {further:?}", count_connections())
    });
}
