//! The planned Deployment of Redis beside a live one, and the record of its runs.

use reconcile_kit::Child;
use serde_json::{Value, json};

use super::{
    plan_tests::{find, plan, plan_beside, plane},
    redis_run::RedisRuns,
};
use crate::verdict::ManagedPlane;

const REDIS: &str = "Deployment public-tyk-redis";

fn plan_template(plane: &ManagedPlane, live: &Value) -> Value {
    let live = Child::from_value(live.clone()).unwrap();
    find(&plan_beside(plane, "YQ==", Some(&live)), REDIS).body["spec"]["template"].take()
}

/// The Deployment as the last release applies it to a Gateway with the label `team`, for the credentials of the tests.
fn build_original() -> Value {
    let planned = find(&plan(&plane(json!({}))), REDIS).body;
    let revision = &planned["spec"]["template"]["metadata"]["annotations"]["routewright.dev/credentials"];
    json!({"spec": {"template": {
        "metadata": {
            "labels": {"team": "red", "gateway.networking.k8s.io/gateway-name": "public",
                "routewright.dev/data-plane": "public-tyk-redis"},
            "annotations": {"routewright.dev/credentials": revision, "routewright.dev/gateway": "public"},
        },
        "spec": {
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            "securityContext": {"runAsNonRoot": true, "runAsUser": 65532, "runAsGroup": 65532, "fsGroup": 65532,
                "seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [{
                "name": "redis",
                "image": "docker.io/valkey/valkey:8.1-alpine",
                "args": ["--save", "", "--appendonly", "no", "--requirepass", "$(REDIS_PASSWORD)"],
                "env": [{"name": "REDIS_PASSWORD",
                    "valueFrom": {"secretKeyRef": {"name": "public-tyk", "key": "REDIS_PASSWORD"}}}],
                "ports": [{"name": "redis", "containerPort": 6379, "protocol": "TCP"}],
                "readinessProbe": {"tcpSocket": {"port": 6379}, "periodSeconds": 2},
                "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}},
                "securityContext": {"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true,
                    "capabilities": {"drop": ["ALL"]}},
            }],
        },
    }}})
}

#[test]
fn the_upgrade_keeps_the_pod_template_of_redis() {
    let mut live = build_original();
    assert_eq!(plan_template(&plane(json!({})), &live), live["spec"]["template"]);
    let pod = json!({"tolerations": [{"key": "edge", "operator": "Exists"}]});
    live["spec"]["template"]["spec"]["tolerations"] = pod["tolerations"].clone();
    assert_eq!(
        plan_template(&plane(json!({"pod": pod})), &live),
        live["spec"]["template"]
    );
}

#[test]
fn no_metadata_and_no_setting_of_tyk_restarts_redis() {
    let mut changed = plane(json!({"replicas": 3, "drainSeconds": 60, "accessLogs": true, "image": "tyk:6"}));
    changed.class = "another".to_owned();
    changed.infrastructure.labels.insert("team".into(), "blue".into());
    changed
        .infrastructure
        .annotations
        .insert("lb".into(), "inner".into());
    for live in [build_original(), find(&plan(&plane(json!({}))), REDIS).body] {
        assert_eq!(plan_template(&changed, &live), live["spec"]["template"]);
    }
}

#[test]
fn a_new_password_or_image_reaches_redis() {
    let mut live = build_original();
    let annotations = live["spec"]["template"]["metadata"]["annotations"].clone();
    live["spec"]["template"]["metadata"]["annotations"]["routewright.dev/credentials"] = json!("earlier");
    let template = plan_template(&plane(json!({"redis": {"image": "valkey:9"}})), &live);
    assert_eq!(template["metadata"]["annotations"], annotations);
    assert_eq!(template["spec"]["containers"][0]["image"], "valkey:9");
}

#[test]
fn a_redis_without_an_admitted_pod_takes_a_new_label() {
    let mut plane = plane(json!({}));
    plane.infrastructure.labels.insert("team".into(), "blue".into());
    let refusal =
        json!([{"type": "ReplicaFailure", "status": "True", "message": "a policy demands a label"}]);
    for (pods, team) in [(0, "blue"), (1, "red")] {
        let mut live = build_original();
        live["status"] = json!({"replicas": pods, "conditions": refusal});
        assert_eq!(plan_template(&plane, &live)["metadata"]["labels"]["team"], team);
    }
}

#[test]
fn a_new_redis_has_a_pinned_image_and_a_folder_and_leaves_a_lost_node() {
    let own = json!({"key": "node.kubernetes.io/not-ready", "operator": "Exists"});
    let planned = find(&plan(&plane(json!({"pod": {"tolerations": [own]}}))), REDIS).body;
    let pod = &planned["spec"]["template"]["spec"];
    assert_eq!(
        pod["containers"][0]["image"],
        "docker.io/valkey/valkey:8.1.11-alpine"
    );
    assert_eq!(
        pod["containers"][0]["volumeMounts"],
        json!([{"name": "data", "mountPath": "/data"}])
    );
    assert_eq!(pod["volumes"], json!([{"name": "data", "emptyDir": {}}]));
    let short = json!({"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute",
        "tolerationSeconds": 30});
    assert_eq!(pod["tolerations"], json!([own, short]));
}

#[test]
fn a_persistent_redis_writes_to_its_claim_and_waits_for_its_node() {
    let template = plan_template(&plane(json!({"redis": {"persistent": true}})), &build_original());
    let pod = &template["spec"];
    assert_eq!(
        pod["volumes"],
        json!([{"name": "data", "persistentVolumeClaim": {"claimName": "public-tyk-redis"}}])
    );
    assert_eq!(
        pod["containers"][0]["args"],
        json!([
            "--save",
            "",
            "--appendonly",
            "yes",
            "--dir",
            "/data",
            "--requirepass",
            "$(REDIS_PASSWORD)"
        ])
    );
    assert_eq!(pod.get("tolerations"), None);
}

#[test]
fn each_further_run_of_redis_is_one_loss_and_replaces_no_pod_of_tyk() {
    let planned = find(&plan(&plane(json!({}))), "Deployment public-tyk");
    let mut live = planned.clone();
    let ready = [
        None,
        Some("a"),
        None,
        Some("a"),
        Some("b"),
        Some("b"),
        None,
        Some("c"),
    ];
    let losses = ready.map(|ready| {
        let object = json!({"metadata": {"annotations": live.annotations}, "spec": live.body["spec"]});
        let runs = RedisRuns::compare(Child::from_value(object).ok().as_ref(), ready.map(str::to_owned));
        live = runs.record(planned.clone());
        assert_eq!(live.body, planned.body);
        runs.has_lost_data()
    });
    assert_eq!(losses, [false, false, false, false, true, false, false, true]);
}

#[test]
fn a_run_that_an_earlier_version_recorded_is_no_loss() {
    let metadata = |run| json!({"annotations": {"routewright.dev/redis-run": run}});
    let live = json!({"metadata": metadata("first"), "spec": {"template": {"metadata": metadata("later")}}});
    let live = Child::from_value(live).unwrap();
    assert!(!RedisRuns::compare(Some(&live), Some("later".to_owned())).has_lost_data());
}

#[test]
fn the_pod_in_memory_serves_until_its_successor_is_ready_and_no_two_pods_share_a_claim() {
    let (in_memory, persistent) = (plane(json!({})), plane(json!({"redis": {"persistent": true}})));
    let plan_next = |plane: &ManagedPlane, mut live: Value, [observed, pods, updated]: [i64; 3]| {
        live["metadata"] = json!({"generation": 2});
        live["status"] =
            json!({"observedGeneration": observed, "replicas": pods, "updatedReplicas": updated});
        find(
            &plan_beside(plane, "YQ==", Some(&Child::from_value(live).unwrap())),
            REDIS,
        )
        .body
    };
    let rolling = json!({"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}});
    let moving = plan_next(&persistent, find(&plan(&in_memory), REDIS).body, [2, 1, 1]);
    assert_eq!(moving["spec"]["strategy"], rolling);
    for status in [[1, 1, 1], [2, 2, 1]] {
        assert_eq!(plan_next(&persistent, moving.clone(), status), moving);
    }
    let moved = plan_next(&persistent, moving, [2, 1, 1]);
    assert_eq!(moved["spec"]["strategy"], json!({"type": "Recreate"}));
    assert_eq!(plan_next(&persistent, moved.clone(), [1, 2, 1]), moved);
    assert_eq!(find(&plan(&persistent), REDIS).body, moved);
}
