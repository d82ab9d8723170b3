//! What access logs, metrics and traces add to a document. With requests: `cargo e2e test tyk_production`.

use routewright_tyk::{objects::observation::ObservationLevel, translate::EXTENSION, verdict::ApiPlan};
use serde_json::{Value, json};

use super::plans::{api, base, extension, plan, text};

fn observed(observation: ObservationLevel, definition: Option<Value>) -> ApiPlan {
    ApiPlan {
        observation,
        base: definition.and_then(|theirs| base(json!({EXTENSION: theirs}))),
        ..plan()
    }
}

#[test]
fn each_level_adds_only_what_it_needs_and_keeps_the_id_as_name() {
    let marks = ["trafficLogs", "X-Routewright-Status", "gatewayTags", ":00000"];
    for (level, count) in [
        (ObservationLevel::None, 0),
        (ObservationLevel::Logged, 1),
        (ObservationLevel::Measured, 2),
        (ObservationLevel::Traced, 4),
    ] {
        let observed = observed(level, None);
        let found: Vec<&str> = marks
            .into_iter()
            .filter(|mark| text(&observed).contains(mark))
            .collect();
        assert_eq!(found, marks[..count], "{level:?}");
        assert_eq!(extension(&observed, "/info/name"), api(&plan()).id);
    }
}

#[test]
fn a_definition_keeps_its_data_and_can_neither_hide_nor_rename_its_route() {
    for is_enabled in [true, false] {
        let data = json!({"enabled": is_enabled, "value": {"own": 1, "routewright.dev/route": "neighbour"}});
        let global = json!({"trafficLogs": {"enabled": false}, "pluginConfig": {"data": data}});
        let plan = observed(
            ObservationLevel::Measured,
            Some(json!({"middleware": {"global": global}})),
        );
        let global = extension(&plan, "/middleware/global");
        assert_eq!(global["trafficLogs"]["enabled"], true);
        let values = &global["pluginConfig"]["data"]["value"];
        assert_eq!(values["routewright.dev/route"], "shop");
        assert_eq!(values["own"] == 1, is_enabled);
    }
}

#[test]
fn a_client_certificate_for_a_port_still_fits_the_padded_url() {
    let entry = json!({"domain": "svc.team.svc.cluster.local:8080", "certificate": "c"});
    let tls = json!({"mutualTLS": {"enabled": true, "domainToCertificateMapping": [entry]}});
    let upstream = extension(
        &observed(ObservationLevel::Traced, Some(json!({"upstream": tls}))),
        "/upstream",
    );
    let domain = upstream["mutualTLS"]["domainToCertificateMapping"][0]["domain"]
        .as_str()
        .unwrap();
    assert_eq!(upstream["url"], format!("http://{domain}/orders"));
}
