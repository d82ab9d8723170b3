//! The manual's recipes for Keycloak and for service accounts, with their real tokens, a real Tyk and a real browser.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

use routewright_e2e::base::env::repository;
use routewright_e2e::base::net::request_here;
use routewright_e2e::base::sh;
use routewright_e2e::base::skip::report_skip;
use routewright_e2e::install::neighbours::keycloak::Keycloak;
use routewright_e2e::install::neighbours::{APPLICATION, NAMESPACE, Platform};
use routewright_e2e::install::tyk::Which;
use routewright_e2e::tools::require;
use serde_json::{Value, json};

use crate::real_site::recipes::{CHROMIUM, HEADLESS};

const PASSWORD: &str = "only-for-this-test";
const MISSING: &str = r#"401 Bearer realm="api""#;
const INVALID: &str = r#"401 Bearer realm="api", error="invalid_token""#;
const INSUFFICIENT: &str = r#"403 Bearer realm="api", error="insufficient_scope""#;
const SERVED: &str = "200 -";

/// Calls the API without a token, logs in, and calls it again.
const PAGE: &str = "<body><script>
function send(method, url, headers, body) {
  const request = new XMLHttpRequest();
  request.open(method, url, false);
  Object.entries(headers).forEach(([name, value]) => request.setRequestHeader(name, value));
  request.send(body);
  return request;
}
const refused = send('GET', 'http://shop.example.com/login', {});
const form = {'Content-Type': 'application/x-www-form-urlencoded'};
const login = send('POST', 'TOKEN_URL', form, 'grant_type=password&client_id=shop-web&username=ada&password=PASSWORD');
const served = send('GET', 'http://shop.example.com/login', {Authorization: 'Bearer ' + JSON.parse(login.responseText).access_token});
document.body.textContent = `${refused.status} ${refused.getResponseHeader('WWW-Authenticate')}, then ${served.status} ${served.responseText}`;
</script>";

/// The realm that the page describes. The blog is another client of the same users.
fn build_realm() -> Value {
    let client = |id: &str| json!({"clientId": id, "publicClient": true, "directAccessGrantsEnabled": true, "webOrigins": ["*"]});
    let user = |name: &str, roles: &[&str]| {
        json!({"username": name, "enabled": true, "email": format!("{name}@example.com"), "firstName": name, "lastName": name,
            "credentials": [{"type": "password", "value": PASSWORD}], "realmRoles": ["default-roles-shop"], "clientRoles": {"shop-api": roles}})
    };
    json!({
        "realm": "shop", "enabled": true, "accessTokenLifespan": 1800,
        "clients": [client("shop-web"), client("blog"), {"clientId": "shop-api"}],
        "roles": {"client": {"shop-api": [{"name": "buyer"}, {"name": "visitor"}]}},
        "users": [user("ada", &["buyer"]), user("bob", &[]), user("eve", &["visitor"])],
    })
}

fn read_section(heading: &str) -> String {
    let page = std::fs::read_to_string(repository().join("docs/src/tyk/providers.md")).unwrap();
    let (_, rest) = page.split_once(&format!("\n## {heading}\n")).unwrap();
    rest.split("\n## ").next().unwrap().to_owned()
}

fn find_manifest(section: &str) -> &str {
    section.split("```").nth(1).unwrap().strip_prefix("yaml").unwrap()
}

/// Runs the first command of a section.
fn run_command(platform: &Platform, section: &str) {
    let line = section
        .lines()
        .find_map(|line| line.strip_prefix("    kubectl "))
        .unwrap();
    platform.plane.kubectl(&Vec::from_iter(line.split(' '))).unwrap();
}

/// Serves `/NAME` behind the filter of that name.
fn add_route(platform: &Platform, name: &str) {
    let filters = json!([
        {"type": "ExtensionRef", "extensionRef": {"group": "routewright.dev", "kind": "AuthenticationFilter", "name": name}},
        {"type": "CORS", "cors": {"allowOrigins": ["http://app.example.com"], "allowHeaders": ["Authorization"]}}]);
    let rule = json!({"matches": [{"path": {"value": format!("/{name}")}}], "filters": filters,
        "backendRefs": [{"name": "web", "port": platform.application}]});
    let route = json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": {"namespace": NAMESPACE, "name": name},
        "spec": {"parentRefs": [{"name": "public"}], "hostnames": ["shop.example.com"], "rules": [rule]}});
    platform.plane.apply(&route.to_string()).unwrap();
}

fn ask(platform: &Platform, name: &str, token: &str) -> String {
    let bearer = format!("Bearer {token}");
    let headers = [("Host", "shop.example.com"), ("Authorization", &bearer)];
    let headers = &headers[..1 + usize::from(!token.is_empty())];
    let answer = request_here(platform.tyk.public, "GET", &format!("/{name}"), headers, b"").unwrap();
    format!(
        "{} {}",
        answer.status,
        answer.header("www-authenticate").unwrap_or("-")
    )
}

fn read_keys(platform: &Platform, name: &str) -> String {
    let reason = r#"jsonpath={.status.conditions[?(@.type=="KeysAvailable")].reason}"#;
    platform
        .plane
        .kubectl(&["-n", NAMESPACE, "get", "authfilter", name, "-o", reason])
        .unwrap()
}

#[track_caller]
fn await_text(wanted: &str, look: impl Fn() -> String) {
    let probe = || Some(look()).filter(|found| found != wanted).map_or(Ok(()), Err);
    sh::wait_for(
        wanted,
        Duration::from_secs(180),
        Duration::from_millis(500),
        probe,
    )
    .unwrap();
}

fn serve_page(keycloak: &Keycloak) -> SocketAddr {
    let url = format!(
        "http://{}/realms/shop/protocol/openid-connect/token",
        keycloak.address
    );
    let page = PAGE.replace("TOKEN_URL", &url).replace("PASSWORD", PASSWORD);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let lines = BufReader::new(&client).lines().map_while(Result::ok);
            lines.take_while(|line| !line.is_empty()).for_each(drop);
            let _ = write!(client, "HTTP/1.0 200 OK\r\nContent-Type: text/html\r\n\r\n{page}");
        }
    });
    address
}

fn log_in_from_another_origin(platform: &Platform, keycloak: &Keycloak) {
    let mut chromium = sh::command("chromium", HEADLESS.split_whitespace());
    let (profile, page) = (
        platform.kubeconfig().with_file_name("profile"),
        serve_page(keycloak),
    );
    chromium.arg(format!("--user-data-dir={}", profile.display()));
    chromium.arg(format!(
        "--host-resolver-rules=MAP app.example.com:80 {page}, MAP shop.example.com:80 {}, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
        platform.tyk.public
    ));
    chromium.arg("http://app.example.com/");
    let shown = String::from_utf8(sh::output(chromium).unwrap().stdout).unwrap();
    assert!(
        shown.contains(&format!("{MISSING}, then 200 {APPLICATION}")),
        "{shown}"
    );
}

fn configure_key(keycloak: &Keycloak, name: &str, field: &str, value: bool) {
    let mut found = keycloak
        .administer("GET", &format!("/shop/components?name={name}"), None)
        .unwrap();
    let key = &mut found[0];
    key["config"][field] = json!([value.to_string()]);
    let path = format!("/shop/components/{}", key["id"].as_str().unwrap());
    keycloak.administer("PUT", &path, Some(key)).unwrap();
}

/// Rotates the realm's key as the page advises, and retires the old one.
fn rotate(platform: &Platform, keycloak: &Keycloak) {
    let log_in = || keycloak.log_in("shop", "shop-web", "ada", PASSWORD).unwrap();
    let old = log_in();
    let next = json!({"name": "next", "providerId": "rsa-generated", "providerType": "org.keycloak.keys.KeyProvider", "config": {"priority": ["200"]}});
    keycloak
        .administer("POST", "/shop/components", Some(&next))
        .unwrap();
    // Only this token shows when Tyk knows the passive key.
    let early = log_in();
    assert_ne!(old.split('.').next(), early.split('.').next());
    configure_key(keycloak, "next", "active", false);
    await_text(SERVED, || {
        assert_eq!(ask(platform, "login", &log_in()), SERVED);
        ask(platform, "login", &early)
    });
    configure_key(keycloak, "next", "active", true);
    assert_eq!(
        [&old, &log_in()].map(|token| ask(platform, "login", token)),
        [SERVED; 2]
    );
    configure_key(keycloak, "rsa-generated", "enabled", false);
    await_text(INVALID, || {
        assert_eq!(ask(platform, "login", &early), SERVED);
        ask(platform, "login", &old)
    });
}

fn admit_service_account(platform: &Platform) {
    let kubectl = |words: &str| platform.plane.kubectl(&Vec::from_iter(words.split(' '))).unwrap();
    let (section, server) = (
        read_section("A service account"),
        kubectl("config view -o jsonpath={.clusters[0].cluster.server}"),
    );
    // This API server has an address on loopback, and signs with ES256.
    let own = format!("signingMethod: ECDSA\n    jwksURI: {server}");
    let manifest =
        find_manifest(&section).replace("jwksURI: https://kubernetes.default.svc.cluster.local", &own);
    platform.plane.apply(&manifest).unwrap();
    add_route(platform, "pods");
    await_text("ErrorAnswer", || read_keys(platform, "pods"));
    run_command(platform, &section);
    await_text("Fetched", || read_keys(platform, "pods"));
    for (account, audience, wanted) in [
        ("cron", "shop", SERVED),
        ("cron", "bank", INVALID),
        ("other", "shop", INSUFFICIENT),
    ] {
        let account_object = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"namespace": NAMESPACE, "name": account}});
        platform.plane.apply(&account_object.to_string()).unwrap();
        let token = kubectl(&format!("-n shop create token {account} --audience {audience}"));
        await_text(wanted, || ask(platform, "pods", token.trim()));
    }
}

#[tokio::test]
#[ignore = "needs a Tyk Gateway, Maven, Chromium and programs from conda-forge"]
async fn the_recipes_admit_the_right_tokens_of_keycloak_and_of_a_service_account() {
    if Which::given().unwrap().is_none() {
        return report_skip(
            "the_recipes_admit_the_right_tokens_of_keycloak_and_of_a_service_account",
            "TYK_GATEWAY_BIN",
        );
    }
    require(&[CHROMIUM]).unwrap();
    let keycloak = Keycloak::start(&build_realm()).unwrap();
    let mut platform = Platform::start().await.unwrap();
    platform.start_operator().unwrap();
    let section = read_section("Keycloak");
    let manifest = find_manifest(&section).replace(
        "https://login.example.com",
        &format!("http://{}", keycloak.address),
    );
    let patient = manifest
        .replace("name: login", "name: patient")
        .replace("  jwt:\n", "  jwt:\n    jwksCacheSeconds: 200\n");
    for (name, manifest) in [("login", &manifest), ("patient", &patient)] {
        platform.plane.apply(manifest).unwrap();
        add_route(&platform, name);
        await_text(MISSING, || ask(&platform, name, ""));
    }
    run_command(&platform, &section);
    for (client, user, wanted) in [
        ("shop-web", "ada", SERVED),
        ("blog", "ada", INSUFFICIENT),
        ("shop-web", "eve", INSUFFICIENT),
        ("shop-web", "bob", INVALID),
    ] {
        let token = keycloak.log_in("shop", client, user, PASSWORD).unwrap();
        assert_eq!(ask(&platform, "login", &token), wanted, "{user} by {client}");
    }
    log_in_from_another_origin(&platform, &keycloak);
    std::thread::scope(|scope| {
        scope.spawn(|| admit_service_account(&platform));
        rotate(&platform, &keycloak);
    });

    // When Keycloak is down, then only the longer cache bridges that, and both filters say so
    let token = keycloak.log_in("shop", "shop-web", "ada", PASSWORD).unwrap();
    assert_eq!(ask(&platform, "patient", &token), SERVED);
    drop(keycloak);
    await_text(INVALID, || ask(&platform, "login", &token));
    assert_eq!(ask(&platform, "patient", &token), SERVED);
    for name in ["login", "patient"] {
        await_text("Unreachable", || read_keys(&platform, name));
    }
    let mut why = sh::command(
        routewright_e2e::install::operator::binary().unwrap(),
        ["why", "-v", "route/shop/login", "--no-probe"],
    );
    why.env("KUBECONFIG", platform.kubeconfig());
    let said = String::from_utf8(sh::output(why).unwrap().stdout).unwrap();
    assert!(
        said.contains("AuthenticationFilter shop/login") && said.contains("Tyk cannot connect"),
        "{said}"
    );
}
