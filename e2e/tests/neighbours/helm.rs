//! `helm --wait`, and so kstatus, on each of our kinds. Helm fails only by its timeout, and then names the unready objects.

use std::collections::BTreeSet;

use routewright_e2e::base::sh;
use routewright_e2e::install::neighbours::{NAMESPACE, Platform};
use routewright_e2e::tools::{Part, Tools};
use serde_json::Value;

use super::{BREAKABLE, TURN, build_values, kubectl, locate_chart, read_json, until};

const WITH_STATUS: &str = "garageclusters,garagebuckets,garagekeys,operatorcontexts,authenticationfilters,\
                           tykoasapidefinitions,securitypolicies,tyksessions";

/// Installs or upgrades the release. Returns the objects that Helm found unready at its timeout, as `Kind/name`.
fn upgrade(platform: &Platform, is_broken: bool, timeout: &str) -> BTreeSet<String> {
    let helm = Tools::open().unwrap().program(Part::Helm, "helm").unwrap();
    let values = build_values(platform, is_broken).to_string();
    let mut command = sh::command(
        helm,
        ["upgrade", "--install", "--wait", "-n", NAMESPACE, "every-kind"],
    );
    command
        .arg(locate_chart())
        .args(["--timeout", timeout, "--set-json", &values]);
    command.env("KUBECONFIG", platform.kubeconfig());
    let output = sh::output(command).unwrap();
    let text = String::from_utf8_lossy(&output.stderr);
    let named = text
        .split("resource ")
        .filter_map(|part| part.split_once(" not ready"));
    let unready: BTreeSet<String> = named.map(|(object, _)| object.replace("/shop/", "/")).collect();
    assert_eq!(output.status.success(), unready.is_empty(), "{text}");
    unready
}

fn list_objects(platform: &Platform) -> Vec<(String, Value)> {
    let list = read_json(platform, WITH_STATUS);
    let name = |object: &Value| format!("{}/{}", object["kind"], object["metadata"]["name"]).replace('"', "");
    list["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|object| (name(object), object.clone()))
        .collect()
}

/// Waits until the operator has reported on the present generation of every object.
fn await_reports(platform: &Platform) {
    until("a report on every object", || {
        let mut objects = list_objects(platform).into_iter();
        let late = objects
            .find(|(_, object)| object["status"]["observedGeneration"] != object["metadata"]["generation"]);
        late.map_or(Ok(()), |(name, object)| {
            Err(format!("{name}: {}", object["status"]))
        })
    });
}

#[tokio::test]
#[ignore = "needs micromamba or pip"]
async fn helm_waits_for_each_kind_and_fails_for_each_broken_object() {
    let _turn = TURN.lock().await;
    let mut platform = Platform::start().await.unwrap();
    let broken: BTreeSet<String> = BREAKABLE
        .iter()
        .map(|(kind, name, _)| format!("{kind}/{name}"))
        .collect();
    // When the objects are new and no operator has seen them, then none is ready
    let unready = upgrade(&platform, false, "10s");
    assert!(unready.is_superset(&broken), "{unready:?}");
    // When the operator runs, then all are ready, also those on which it has no verdict
    platform.start_operator().unwrap();
    assert_eq!(upgrade(&platform, false, "120s"), BTreeSet::new());

    // Given the statuses as an earlier release has stored them: without the generation, or absent
    platform.stop_operator();
    for (name, object) in list_objects(&platform) {
        let patch = match object["status"].get("conditions") {
            Some(_) => r#"{"status":{"observedGeneration":null}}"#,
            None => r#"{"status":null}"#,
        };
        kubectl(
            &platform,
            &format!("patch {name} --subresource=status --type=merge -p {patch}"),
        );
    }
    // When the operator has run on them, then they are ready
    platform.start_operator().unwrap();
    await_reports(&platform);
    assert_eq!(upgrade(&platform, false, "120s"), BTreeSet::new());
    // And an upgrade that breaks them is not ready by the conditions of the old spec
    platform.stop_operator();
    let unready = upgrade(&platform, true, "10s");
    assert!(unready.is_superset(&broken), "{unready:?}");

    // When the operator has reported on the mistakes, then exactly the broken objects are not ready
    platform.start_operator().unwrap();
    await_reports(&platform);
    assert_eq!(upgrade(&platform, true, "10s"), broken);
    // When they are corrected, then the release is ready again
    assert_eq!(upgrade(&platform, false, "120s"), BTreeSet::new());
}
