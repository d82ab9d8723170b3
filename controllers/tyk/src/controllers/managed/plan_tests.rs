//! The planned objects and the condition, without a cluster.

use std::{collections::BTreeSet, sync::Arc};

use reconcile_kit::{
    Child, ChildPlan, ChildState, Children, Desired, ErrorClass, Plan, children::state::SettledChild,
};
use serde_json::{Value, json};

use super::{
    children::{Blueprint, remove_all},
    credentials::{Credentials, Seed},
    kinds::DEPLOYMENTS,
    metadata::Names,
    pods::PlanePod,
    readiness::{Workload, judge},
    redis_run::RedisRuns,
};
use crate::{
    objects::{Key, OperatorContext, managed::Infrastructure},
    verdict::ManagedPlane,
};

fn plane(settings: Value) -> ManagedPlane {
    let context = json!({"metadata": {"name": "class"}, "spec": {"managed": settings}});
    let context = OperatorContext::decode(&context).unwrap();
    assert_eq!(context.managed_problems, []);
    ManagedPlane {
        settings: context.managed.unwrap(),
        infrastructure: Infrastructure::default(),
        ports: [(80, (62080, false))].into(),
        address: None,
        serves_grpc: false,
    }
}

fn stored(owner: &str, auth: &str) -> Child {
    let owners =
        json!([{"apiVersion": "v1", "kind": "Gateway", "name": "public", "uid": owner, "controller": true}]);
    let data = json!({"TYK_AUTH": auth, "REDIS_PASSWORD": "cg=="});
    Child::from_value(json!({"metadata": {"ownerReferences": owners}, "data": data})).unwrap()
}

fn plan_with(plane: &ManagedPlane, auth: &str) -> Vec<ChildPlan> {
    let blueprint = Blueprint {
        gateway: &Key::new("web", "public"),
        plane,
        credentials: &Credentials::choose(&Seed::generate(), "uid", Some(&stored("uid", auth))).unwrap(),
        redis_runs: RedisRuns::default(),
        operator_namespace: Some("operator"),
    };
    blueprint.add_children(Plan::new(())).children
}

fn plan(plane: &ManagedPlane) -> Vec<ChildPlan> {
    plan_with(plane, "YQ==")
}

fn label(child: &ChildPlan) -> String {
    match child {
        ChildPlan::Want(desired) => format!("{} {}", desired.kind.kind, desired.name),
        ChildPlan::Gone { kind, name, .. } => format!("{} {name}", kind.kind),
    }
}

fn find(plan: &[ChildPlan], wanted: &str) -> Desired {
    match plan.iter().find(|child| label(child) == wanted) {
        Some(ChildPlan::Want(desired)) => (**desired).clone(),
        other => panic!("{wanted}: {other:?}"),
    }
}

fn list_changed(old: &[ChildPlan], new: &[ChildPlan]) -> Vec<String> {
    new.iter()
        .filter(|child| !old.contains(child))
        .map(label)
        .collect()
}

#[test]
fn the_removal_names_every_planned_object() {
    let labels = |plan: Vec<ChildPlan>| plan.iter().map(label).collect::<BTreeSet<_>>();
    let removed = labels(remove_all(&Names::of(&Key::new("web", "public"))));
    assert_eq!(labels(plan(&plane(json!({})))), removed);
    assert_eq!(removed.len(), 10);
}

#[test]
fn grpc_and_further_cas_change_only_the_pods_of_tyk() {
    let old = plan(&plane(json!({})));
    let mut plane = plane(json!({"caConfigMapName": "private-cas"}));
    plane.serves_grpc = true;
    let new = plan(&plane);
    assert_eq!(list_changed(&old, &new), ["Deployment public-tyk"]);
    let [old, new] = [old, new].map(|plan| find(&plan, "Deployment public-tyk").body["spec"].to_string());
    for part in [
        "TYK_GW_PROXYENABLEHTTP2",
        "_WRITETIMEOUT",
        "/etc/tyk-ca:/etc/ssl/certs",
        "private-cas",
    ] {
        assert!(new.contains(part) && !old.contains(part), "{part}");
    }
}

#[test]
fn a_new_listener_changes_the_service_and_the_policy_and_no_pod() {
    let mut plane = plane(json!({}));
    let old = plan(&plane);
    plane.ports.insert(443, (62443, true));
    let new = plan(&plane);
    assert_eq!(
        list_changed(&old, &new),
        ["NetworkPolicy public-tyk", "Service public-tyk"]
    );
    assert_eq!(
        find(&new, "Service public-tyk").body["spec"]["ports"][1],
        json!({"name": "https-443", "port": 443, "targetPort": 62443, "protocol": "TCP"})
    );
    let port = |port| json!({"port": port, "protocol": "TCP"});
    let operator = json!({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "operator"}}});
    assert_eq!(
        find(&new, "NetworkPolicy public-tyk").body["spec"]["ingress"],
        json!([{"ports": [port(62080), port(62443)]}, {"from": [operator], "ports": [port(63096)]}])
    );
}

#[test]
fn the_context_sets_image_replicas_scheduling_and_variables() {
    let default = find(&plan(&plane(json!({}))), "Deployment public-tyk").body;
    assert_eq!(
        default["spec"].get("replicas"),
        None,
        "an autoscaler may own the field"
    );
    let variable = json!({"name": "TYK_GW_HASHKEYS", "value": "false"});
    let settings =
        json!({"image": "tyk:6", "replicas": 3, "pod": {"nodeSelector": {"a": "b"}}, "env": [variable]});
    let spec = &find(&plan(&plane(settings)), "Deployment public-tyk").body["spec"];
    let pod = &spec["template"]["spec"];
    assert_eq!(
        (&spec["replicas"], &pod["nodeSelector"]),
        (&json!(3), &json!({"a": "b"}))
    );
    assert_eq!(pod["containers"][0]["image"], "tyk:6");
    let env = pod["containers"][0]["env"].as_array().unwrap();
    let named: Vec<_> = env.iter().filter(|one| one["name"] == variable["name"]).collect();
    assert_eq!(named, [&variable]);
}

#[test]
fn only_a_load_balancer_is_asked_for_an_address() {
    for (type_, wanted) in [("LoadBalancer", Some(json!("192.0.2.7"))), ("ClusterIP", None)] {
        let mut plane = plane(json!({"serviceType": type_}));
        plane.address = "192.0.2.7".parse().ok();
        let service = find(&plan(&plane), "Service public-tyk").body;
        assert_eq!(service["spec"].get("loadBalancerIP"), wanted.as_ref());
    }
}

#[test]
fn a_redis_of_the_user_replaces_the_generated_one() {
    let plan = plan(&plane(json!({"redis": {"secretName": "mine"}})));
    let gone = plan
        .iter()
        .filter(|child| matches!(child, ChildPlan::Gone { .. }));
    assert_eq!(
        gone.map(label).collect::<Vec<_>>(),
        ["Deployment", "Service", "NetworkPolicy"].map(|kind| format!("{kind} public-tyk-redis"))
    );
    let tyk = &find(&plan, "Deployment public-tyk").body["spec"]["template"]["spec"]["containers"][0];
    assert_eq!(
        tyk["envFrom"],
        json!([{"prefix": "TYK_GW_STORAGE_", "secretRef": {"name": "mine"}}])
    );
    assert!(!tyk["env"].to_string().contains("STORAGE_ADDRS"));
}

#[test]
fn infrastructure_reaches_every_object_but_chooses_no_selector_or_confinement() {
    let map = |pairs: [(&str, &str); 2]| {
        pairs
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into()
    };
    let mut plane = plane(json!({}));
    plane.infrastructure = Infrastructure {
        labels: map([("team", "red"), ("routewright.dev/data-plane", "other-tyk")]),
        annotations: map([
            ("lb", "inner"),
            ("container.apparmor.security.beta.kubernetes.io/tyk", "unconfined"),
        ]),
    };
    let plan = plan(&plane);
    for child in &plan {
        let child = find(&plan, &label(child));
        assert_eq!(
            (&*child.labels["team"], &*child.annotations["lb"]),
            ("red", "inner")
        );
    }
    let pod = &find(&plan, "Deployment public-tyk").body["spec"]["template"]["metadata"];
    let name = "gateway.networking.k8s.io/gateway-name";
    assert_eq!(
        pod["labels"],
        json!({"team": "red", name: "public", "routewright.dev/data-plane": "public-tyk"})
    );
    assert_eq!(pod["annotations"]["lb"], "inner");
    assert!(!pod.to_string().contains("unconfined"));
}

#[test]
fn credentials_are_kept_once_stored_and_differ_by_gateway() {
    let seed = Seed::generate();
    let choose = |seed, uid, live: Option<&Child>| Credentials::choose(seed, uid, live).unwrap();
    let new = choose(&seed, "uid", None);
    assert_eq!(new, choose(&seed, "uid", None), "the cache may lag");
    assert_ne!(new, choose(&seed, "other", None));
    let restarted = Seed::generate();
    assert_ne!(new, choose(&restarted, "uid", None));
    assert_eq!(new, choose(&seed, "uid", Some(&stored("earlier", "YQ=="))));
    let kept = choose(&restarted, "uid", Some(&stored("uid", "YQ==")));
    assert_eq!(kept.build_body()["data"]["TYK_AUTH"], "YQ==");
}

#[test]
fn a_new_credential_replaces_the_pods_of_tyk_and_keeps_redis() {
    let plane = plane(json!({}));
    let changed = list_changed(&plan(&plane), &plan_with(&plane, "Yg=="));
    assert_eq!(changed, ["Secret public-tyk", "Deployment public-tyk"]);
}

#[test]
fn only_a_second_run_of_redis_replaces_the_pods_of_tyk() {
    let planned = find(&plan(&plane(json!({}))), "Deployment public-tyk");
    let mut live = planned.clone();
    let replaces = [
        None,
        Some("a"),
        None,
        Some("a"),
        Some("b"),
        None,
        Some("b"),
        Some("c"),
    ]
    .map(|ready| {
        let object = json!({"metadata": {"annotations": live.annotations}, "spec": live.body["spec"]});
        let runs = RedisRuns::update(Child::from_value(object).ok().as_ref(), ready.map(str::to_owned));
        let old = std::mem::replace(&mut live, runs.record(planned.clone()));
        old.body != live.body
    });
    assert_eq!(replaces, [false, false, false, false, true, false, false, true]);
}

/// Returns `reason: message` for a Deployment with one Pod.
fn describe(state: ChildState, deployment: Value, pod: Value) -> Option<String> {
    let pod: PlanePod = serde_json::from_value(json!({"metadata": {}, "status": pod})).unwrap();
    let child = SettledChild {
        kind: DEPLOYMENTS,
        namespace: "web".into(),
        name: "public-tyk".into(),
        state,
        live: Some(Arc::new(
            Child::from_value(json!({"status": deployment})).unwrap(),
        )),
    };
    let workload = Workload {
        name: "public-tyk".into(),
        field: "spec.managed",
        fault: pod.find_fault(),
    };
    let condition = judge(&Children(vec![child]), &[workload])?;
    assert_eq!(condition.status == true.into(), condition.reason == "Ready");
    Some(format!("{}: {}", condition.reason, condition.message))
}

#[test]
fn each_fault_of_the_pods_has_its_cause_and_remedy() {
    let container = |state: Value| {
        let last = json!({"terminated": {"exitCode": 137, "reason": "OOMKilled"}});
        json!({"containerStatuses": [{"name": "tyk", "image": "tyk:0", "imageID": "", "ready": false,
            "restartCount": 1, "state": state, "lastState": last}]})
    };
    let waiting =
        |reason| container(json!({"waiting": {"reason": reason, "message": "secret \"mine\" not found"}}));
    let quota = json!({"conditions": [{"type": "ReplicaFailure", "status": "True",
        "message": "pods \"public-tyk-x7\" is forbidden: exceeded quota: small"}]});
    let pending = json!({"conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "0/1"}]});
    let (none, ready) = (json!({}), json!({"readyReplicas": 1}));
    let cases = [
        (&ready, none.clone(), "Ready", ""),
        (
            &none,
            container(json!({"running": {}})),
            "Starting",
            "has no ready Pod",
        ),
        (
            &none,
            waiting("ErrImagePull"),
            "ImageUnavailable",
            "tyk:0 cannot be pulled; correct spec.managed.image",
        ),
        (
            &ready,
            waiting("ImagePullBackOff"),
            "ImageUnavailable",
            "The ready Pods keep serving",
        ),
        (
            &none,
            waiting("CrashLoopBackOff"),
            "CrashLoop",
            "137 (OOMKilled); read `kubectl logs --previous`",
        ),
        (
            &none,
            waiting("CreateContainerConfigError"),
            "ContainerNotCreated",
            "\"mine\" not found; create",
        ),
        (
            &quota,
            none.clone(),
            "PodsRefused",
            "its Pods: exceeded quota: small; change that quota",
        ),
        (&none, pending.clone(), "Unschedulable", "0/1; add capacity"),
        (&ready, pending, "Ready", ""),
    ];
    for (deployment, pod, reason, part) in cases {
        let text = describe(ChildState::Unchanged, deployment.clone(), pod).unwrap();
        assert!(
            text.starts_with(reason) && text.contains(part),
            "{reason}: {text}"
        );
    }
}

#[test]
fn a_refused_write_is_reported_and_a_passing_error_is_not() {
    let fail = |class| {
        describe(
            ChildState::Failed(class, "no".into()),
            json!({"readyReplicas": 1}),
            json!({}),
        )
    };
    assert!(
        fail(ErrorClass::Forbidden)
            .unwrap()
            .starts_with("ObjectRefused: no; check the quotas")
    );
    assert_eq!(fail(ErrorClass::Conflict), None);
}
