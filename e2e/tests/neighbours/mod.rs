//! Routewright beside the real Helm, Argo CD and cert-manager, on a control plane without Pods.

mod argo_cd;
mod certificates;
mod helm;

use std::path::PathBuf;
use std::time::Duration;

use routewright_e2e::base::env::repository;
use routewright_e2e::base::sh;
use routewright_e2e::base::wait::PATIENCE;
use routewright_e2e::install::garage::{ADMIN, WEB};
use routewright_e2e::install::neighbours::{NAMESPACE, Platform};
use serde_json::{Value, json};
use tokio::sync::Mutex;

/// Each test has a control plane of its own; the lock only spreads the load.
static TURN: Mutex<()> = Mutex::const_new(());

/// The objects that the chart can break: kind, name, and their health in Argo CD then.
const BREAKABLE: [(&str, &str, &str); 10] = [
    ("GarageCluster", "a-cluster", "Degraded"),
    ("GarageBucket", "a-bucket", "Progressing"),
    ("GarageBucket", "a-site", "Progressing"),
    ("GarageBucket", "a-site-on-ingress", "Degraded"),
    ("GarageKey", "a-key", "Progressing"),
    ("OperatorContext", "a-context", "Degraded"),
    ("AuthenticationFilter", "a-filter", "Degraded"),
    ("TykOasApiDefinition", "a-definition", "Degraded"),
    ("SecurityPolicy", "a-policy", "Progressing"),
    ("TykSession", "a-session", "Progressing"),
];

fn locate_chart() -> PathBuf {
    repository().join("e2e/tests/neighbours/chart")
}

fn build_values(platform: &Platform, is_broken: bool) -> Value {
    json!({
        "broken": is_broken, "webPort": platform.application, "garagePort": platform.garage.address(WEB).port(),
        "garageUrl": format!("http://{}", platform.garage.address(ADMIN)),
    })
}

fn kubectl(platform: &Platform, words: &str) -> String {
    let words: Vec<&str> = ["-n", NAMESPACE].into_iter().chain(words.split(' ')).collect();
    platform.plane.kubectl(&words).unwrap()
}

fn read_json(platform: &Platform, what: &str) -> Value {
    serde_json::from_str(&kubectl(platform, &format!("get {what} -o json"))).unwrap()
}

#[track_caller]
fn until<T>(what: &str, probe: impl FnMut() -> Result<T, String>) -> T {
    sh::wait_for(what, PATIENCE, Duration::from_millis(200), probe).unwrap()
}
