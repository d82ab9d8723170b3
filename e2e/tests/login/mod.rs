//! The page on a login, with oauth2-proxy, Garage, Keycloak and Chromium, behind Traefik and behind a Tyk Gateway.

mod guide;

use std::net::SocketAddr;

use routewright_e2e::base::skip::report_skip;
use routewright_e2e::base::wait::{self, PATIENCE};
use routewright_e2e::install::garage::WEB;
use routewright_e2e::install::neighbours::chromium::Chromium;
use routewright_e2e::install::neighbours::keycloak::Keycloak;
use routewright_e2e::install::neighbours::{APPLICATION, NAMESPACE, Platform};
use routewright_e2e::install::traefik;
use routewright_e2e::install::tyk::Which;
use routewright_e2e::tools::{Need, require};
use serde_json::{Value, json};

use crate::contests::{apply, until};
use crate::real_site::recipes::{CHROMIUM, HEADLESS, upload};
use guide::{Guide, SECRET};

const HOST: &str = "intranet.example.com";
const LINK: &str = "https://intranet.example.com/plans/next.html?year=2&team=a%20b";
const PAGE: &str = "for staff only";
const HTPASSWD: Need = Need {
    what: "htpasswd",
    package: "apache2-utils",
    hint: "the writer of password files",
};

/// An ingress controller or a Gateway, with HTTPS.
#[derive(Clone, Copy, Debug)]
struct Door {
    /// `None` for an Ingress.
    gateway: Option<&'static str>,
    address: SocketAddr,
}

struct Visitor<'a> {
    guide: Guide<'a>,
    /// The digest of the only key that the browser trusts.
    trusted: String,
    /// The status with which the login answers a stranger.
    challenge: &'static str,
}

impl Visitor<'_> {
    /// Waits until a request without a cookie gets this status. No answer may have the content.
    fn await_refusal(&self, door: Door, status: &str) {
        let curl = format!(
            "curl -s -m 30 --noproxy '*' --cacert tls.crt --connect-to ::{} -w '%{{http_code}}' '{LINK}' || true",
            door.address
        );
        until(status, || {
            let answer = self.guide.run(&curl);
            assert!(
                !answer.contains(PAGE) && !answer.starts_with(APPLICATION),
                "{door:?}: {answer}"
            );
            answer.trim().ends_with(status).then_some(()).ok_or(answer)
        });
    }

    /// Follows the deep link in a new browser, and fills in the form.
    async fn log_in(&self, door: Door, user: &str) -> Chromium {
        self.await_refusal(door, self.challenge);
        let flags = HEADLESS.split_whitespace().filter(|flag| *flag != "--dump-dom");
        let own = [
            format!("--ignore-certificate-errors-spki-list={}", self.trusted.trim()),
            format!(
                "--host-resolver-rules=MAP {HOST}:443 {}, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
                door.address
            ),
        ];
        let browser = Chromium::start(flags.map(str::to_owned).chain(own).collect())
            .await
            .unwrap();
        browser.open(LINK).await.unwrap();
        browser.type_into("username", user).await.unwrap();
        browser
            .type_into("password", &format!("{SECRET}\n"))
            .await
            .unwrap();
        browser
    }

    fn await_condition(&self, condition: &str) {
        self.guide.run(&format!(
            "kubectl -n {NAMESPACE} wait gb/intranet --for=condition={condition} --timeout=180s || ! kubectl get gb,httproute -A -o yaml >&2"
        ));
    }

    async fn visit_site(&self, door: Door, port: u16) {
        let (platform, mut bucket) = (
            self.guide.platform,
            self.guide.find_manifest("GarageBucket", port),
        );
        let exposure = &mut bucket["spec"]["websiteExposure"];
        if let Some(name) = door.gateway {
            exposure["gateway"]["parentRefs"][0]["name"] = json!(name);
        } else {
            exposure.as_object_mut().unwrap().remove("gateway");
            let mut printed: Value = serde_saphyr::from_str(self.guide.find_code("ingress:")).unwrap();
            exposure["ingress"] = printed["ingress"].take();
            // Traefik's chart makes both the default.
            exposure["ingress"]["annotations"] = json!({"traefik.ingress.kubernetes.io/router.entrypoints": "websecure", "traefik.ingress.kubernetes.io/router.tls": "true"});
        }
        apply(platform, [bucket.clone()]);
        self.await_condition("WebsiteExposed");
        upload(platform, HOST, &[("plans/next.html", PAGE)]).await;
        let browser = self.log_in(door, "ada").await;
        await_page(&browser, &format!("{LINK} {PAGE}")).await;
        if door.gateway.is_some() {
            let header = browser.evaluate("fetch(location).then(got => got.headers.get('cache-control'))");
            assert_eq!(header.await.unwrap(), "private, no-cache");
        }

        // When the manifest from before the login comes back, then the site still serves only the visitor
        let mut old = bucket.clone();
        let exposure = &mut old["spec"]["websiteExposure"];
        exposure.as_object_mut().unwrap().remove("private");
        exposure["backendRef"] = json!({"name": "garage", "port": platform.garage.address(WEB).port()});
        apply(platform, [old]);
        self.await_condition("WebsiteExposed=False");
        self.await_refusal(door, self.challenge);
        browser.open(&format!("{LINK}&again")).await.unwrap();
        await_page(&browser, &format!("&again {PAGE}")).await;

        bucket["spec"].as_object_mut().unwrap().remove("websiteExposure");
        apply(platform, [bucket]);
        until("the end of the child", || {
            let left = self.guide.run("kubectl get ingress,httproute -A -o name");
            left.trim().is_empty().then_some(()).ok_or(left)
        });
        println!("{door:?}: the site is behind its login");
    }

    async fn visit_application(&self, door: Door, port: u16) {
        let (platform, mut route) = (self.guide.platform, self.guide.find_manifest("HTTPRoute", port));
        route["spec"]["parentRefs"][0]["name"] = json!(door.gateway);
        apply(platform, [route.clone()]);
        await_page(&self.log_in(door, "ada").await, &format!("{LINK} {APPLICATION}")).await;
        let stranger = self.log_in(door, "eve").await;
        await_page(&stranger, &format!("https://{HOST}/oauth2/")).await;
        let status = stranger.evaluate("fetch('/oauth2/auth').then(got => got.status)");
        assert_eq!(status.await.unwrap(), 401);
        if door.address == platform.tyk.https {
            route["spec"]["rules"][0]["backendRefs"] = json!([{"name": "web", "port": platform.application}]);
            apply(platform, [route]);
            self.await_refusal(door, "500");
        }
        println!("{door:?}: the application is behind its login");
    }
}

/// Waits until the address and the text of the page have these words.
async fn await_page(browser: &Chromium, words: &str) {
    let look = || async {
        let shown = browser.evaluate("`${location} ${document.body.innerText}`").await;
        let shown = shown.map_err(|error| error.to_string())?.to_string();
        shown.contains(words).then_some(()).ok_or(shown)
    };
    wait::eventually(words, PATIENCE, look).await.unwrap();
}

/// Creates a Gateway of Traefik, and one of Tyk that demands authentication.
fn open_doors(guide: &Guide<'_>) -> Vec<Door> {
    let platform = guide.platform;
    let address = traefik::start(&platform.plane).unwrap().https;
    let gateways = [("site", traefik::NAME, address.port()), ("secure", "tyk", 443)].map(|(name, class, port)| {
        let listener = json!({"name": "https", "protocol": "HTTPS", "port": port, "hostname": HOST, "tls": {"certificateRefs": [{"name": "intranet-tls"}]}});
        json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway", "spec": {"gatewayClassName": class, "listeners": [listener]},
            "metadata": {"namespace": NAMESPACE, "name": name, "annotations": {"routewright.dev/require-authentication": "true"}}})
    });
    apply(platform, gateways);
    guide.follow("allow-login-services");
    let mut doors = Vec::from([None, Some("site")].map(|gateway| Door { gateway, address }));
    doors.push(Door {
        gateway: Some("secure"),
        address: platform.tyk.https,
    });
    doors
}

/// Follows the page with a provider, or else with passwords. `has_door` chooses by the name of the Gateway.
async fn follow_guide(provider: Option<&Keycloak>, has_door: impl Fn(Option<&str>) -> bool) {
    require(&[CHROMIUM, HTPASSWD]).unwrap();
    let mut platform = Platform::start().await.unwrap();
    platform.start_operator().unwrap();
    let issuer = provider.map(|one| format!("http://{}/realms/staff", one.address));
    let guide = Guide::read(&platform, &issuer.unwrap_or_default());
    let trusted = guide.run(&format!(
        "openssl req -x509 -newkey rsa:2048 -nodes -keyout tls.key -out tls.crt -subj /CN={HOST} -addext subjectAltName=DNS:{HOST}
         kubectl -n {NAMESPACE} create secret tls intranet-tls --cert=tls.crt --key=tls.key >&2
         openssl pkey -in tls.key -pubout -outform der | openssl dgst -sha256 -binary | base64"
    ));
    let mut doors = open_doors(&guide);
    doors.retain(|door| has_door(door.gateway));
    let (word, challenge) = provider.map_or(("htpasswd", "403"), |_| ("PROVIDER=oidc", "302"));
    guide.follow(word);
    let visitor = Visitor {
        guide,
        trusted,
        challenge,
    };
    let proxy = visitor.guide.start_proxy(None);
    for door in &doors {
        visitor.visit_site(*door, proxy.address.port()).await;
    }
    let proxy = visitor
        .guide
        .start_proxy(Some(visitor.guide.find_code("--upstream=")));
    for door in doors.iter().filter(|door| door.gateway.is_some()) {
        visitor.visit_application(*door, proxy.address.port()).await;
    }
}

#[tokio::test]
#[ignore = "needs Chromium and programs from conda-forge"]
async fn on_traefik_a_password_leads_back_to_the_deep_link() {
    follow_guide(None, |gateway| gateway != Some("secure")).await;
}

#[tokio::test]
#[ignore = "needs a Tyk Gateway, Chromium and programs from conda-forge"]
async fn on_tyk_a_password_leads_back_to_the_deep_link() {
    if Which::given().unwrap().is_none() {
        return report_skip("on_tyk_a_password_leads_back_to_the_deep_link", "TYK_GATEWAY_BIN");
    }
    follow_guide(None, |gateway| gateway == Some("secure")).await;
}

#[tokio::test]
#[ignore = "needs a Tyk Gateway, Maven, Chromium and programs from conda-forge"]
async fn on_tyk_and_traefik_keycloak_leads_back_to_the_deep_link() {
    if Which::given().unwrap().is_none() {
        return report_skip(
            "on_tyk_and_traefik_keycloak_leads_back_to_the_deep_link",
            "TYK_GATEWAY_BIN",
        );
    }
    let users = [("ada", "example.com"), ("eve", "example.org")].map(|(name, domain)| {
        json!({"username": name, "enabled": true, "email": format!("{name}@{domain}"), "emailVerified": true,
            "firstName": name, "lastName": name, "credentials": [{"type": "password", "value": SECRET}]})
    });
    let client = json!({"clientId": "intranet", "secret": SECRET, "redirectUris": [format!("https://{HOST}/oauth2/callback")]});
    let realm = json!({"realm": "staff", "enabled": true, "clients": [client], "users": users});
    follow_guide(Some(&Keycloak::start(&realm).unwrap()), |_| true).await;
}
