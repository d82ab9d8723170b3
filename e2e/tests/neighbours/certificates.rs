//! cert-manager gets and renews a certificate by HTTP-01, through a Gateway that demands authentication and redirects to HTTPS.

use std::path::Path;

use routewright_e2e::base::sh;
use routewright_e2e::base::skip::report_skip;
use routewright_e2e::install::neighbours::Platform;
use routewright_e2e::install::neighbours::acme::CertManager;
use routewright_e2e::install::tyk::Which;
use serde_json::json;

use super::{TURN, kubectl, until};

const HOST: &str = "shop.example.org";

/// Returns the serial number of the served certificate, if it is trusted and the route refuses the request.
fn read_serial(platform: &Platform, root: &Path) -> Result<String, String> {
    let connect = format!("::{}", platform.tyk.https);
    let mut curl = sh::command(
        "curl",
        [
            "-sS",
            "--noproxy",
            "*",
            "-o",
            "/dev/null",
            "--connect-to",
            &connect,
        ],
    );
    curl.args(["-w", "%{http_code}\n%{certs}", "--cacert"])
        .arg(root)
        .arg(format!("https://{HOST}/"));
    let text = sh::run(curl).map_err(|error| error.to_string())?;
    let serial = text
        .lines()
        .find(|line| text.starts_with("401") && line.starts_with("Serial Number"));
    serial.map(str::to_owned).ok_or_else(|| text.clone())
}

#[tokio::test]
#[ignore = "needs cert-manager and a Tyk Gateway"]
async fn cert_manager_gets_and_renews_a_certificate_through_a_protected_gateway() {
    let (Some(cert_manager), Some(_)) = (CertManager::given(), Which::given().unwrap()) else {
        let name = "cert_manager_gets_and_renews_a_certificate_through_a_protected_gateway";
        return report_skip(name, "CERT_MANAGER_BIN, CERT_MANAGER_CRDS and TYK_GATEWAY_BIN");
    };
    let _turn = TURN.lock().await;
    let mut platform = Platform::start().await.unwrap();
    platform.start_operator().unwrap();
    let root = cert_manager.start(&platform).unwrap();
    // When a Gateway asks for a certificate, then clients get one that they trust, and the route stays protected
    let objects = include_str!("secure.yaml").replace("WEB_PORT", &platform.application.to_string());
    platform.plane.apply(&objects).unwrap();
    let first = until("the first certificate", || read_serial(&platform, &root));

    // When the certificate is renewed, then every handshake succeeds until the new one is served
    kubectl(
        &platform,
        "wait certificate/shop-tls --for=condition=Ready --timeout=120s",
    );
    let issuing = json!({"type": "Issuing", "status": "True", "reason": "ManuallyTriggered"});
    let patch = json!([{"op": "add", "path": "/status/conditions/-", "value": issuing}]);
    kubectl(
        &platform,
        &format!("patch certificate/shop-tls --subresource=status --type=json -p {patch}"),
    );
    let mut requests = 0;
    until("the renewed certificate", || {
        requests += 1;
        let serial = read_serial(&platform, &root).unwrap();
        (serial != first).then_some(()).ok_or(serial)
    });
    sh::say(format!("{requests} requests during the renewal, none failed"));
    // And the solver's route goes with its challenge
    until("the end of the challenge", || {
        let routes = kubectl(&platform, "get httproutes -o name");
        (!routes.contains("solver")).then_some(()).ok_or(routes)
    });
}
