//! The planned objects and the condition, without a cluster.

use std::{collections::BTreeSet, sync::Arc};

use reconcile_kit::{
    Child, ChildPlan, ChildState, Children, Desired, ErrorClass, Plan, children::state::SettledChild,
};
use serde_json::{Value, json};

use super::{
    children::{Blueprint, remove_all},
    credentials::{Credentials, Seed},
    defaults::PlaneDefaults,
    kinds::DEPLOYMENTS,
    metadata::Names,
    pods::PlanePod,
    readiness::{PlaneProgram, Workload, judge},
    redis_run::RedisRuns,
    service::build_service,
};
use crate::{
    objects::{Key, OperatorContext, managed::Infrastructure},
    verdict::ManagedPlane,
};

pub(super) fn plane(settings: Value) -> ManagedPlane {
    let context = json!({"metadata": {"name": "class"}, "spec": {"managed": settings}});
    let context = OperatorContext::decode(&context).unwrap();
    assert_eq!(context.managed_problems, []);
    ManagedPlane {
        address_source: Default::default(),
        class: "tyk".to_owned(),
        settings: context.managed.unwrap(),
        ignored: None,
        infrastructure: Infrastructure::default(),
        ports: [(80, (62080, false))].into(),
        address: None,
        serves_grpc: false,
        has_h2c_backend: false,
        cache: Default::default(),
        strict_ports: BTreeSet::new(),
        uses_store: false,
    }
}

fn stored(owner: &str, auth: &str) -> Child {
    let owners =
        json!([{"apiVersion": "v1", "kind": "Gateway", "name": "public", "uid": owner, "controller": true}]);
    let data = json!({"TYK_AUTH": auth, "REDIS_PASSWORD": "cg=="});
    Child::from_value(json!({"metadata": {"ownerReferences": owners}, "data": data})).unwrap()
}

pub(super) fn plan_beside(plane: &ManagedPlane, auth: &str, live_redis: Option<&Child>) -> Vec<ChildPlan> {
    let blueprint = Blueprint {
        gateway: &Key::new("web", "public"),
        plane,
        credentials: &Credentials::choose(&Seed::generate(), "uid", Some(&stored("uid", auth))).unwrap(),
        redis_runs: RedisRuns::default(),
        live_secret: None,
        live_redis,
        live_tyk: None,
        live_service: None,
        redis_lacks_image: false,
        defaults: &PlaneDefaults::default(),
        operator_namespace: Some("operator"),
    };
    blueprint.add_children(Plan::new(())).children
}

pub(super) fn plan(plane: &ManagedPlane) -> Vec<ChildPlan> {
    plan_beside(plane, "YQ==", None)
}

fn label(child: &ChildPlan) -> String {
    match child {
        ChildPlan::Want(desired) => format!("{} {}", desired.kind.kind, desired.name),
        ChildPlan::Gone { kind, name, .. } => format!("{} {name}", kind.kind),
    }
}

pub(super) fn find(plan: &[ChildPlan], wanted: &str) -> Desired {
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
fn tyk_tries_a_full_name_before_the_search_domains_and_redis_keeps_its_pod() {
    let plan = plan(&plane(json!({})));
    let [tyk, redis] = ["Deployment public-tyk", "Deployment public-tyk-redis"]
        .map(|name| find(&plan, name).body["spec"]["template"]["spec"].clone());
    assert_eq!(
        tyk["dnsConfig"],
        json!({"options": [{"name": "ndots", "value": "2"}]})
    );
    let address = json!({"name": "TYK_GW_STORAGE_ADDRS", "value": "public-tyk-redis:6379"});
    assert!(tyk["containers"][0]["env"].as_array().unwrap().contains(&address));
    assert_eq!(redis.get("dnsConfig"), None);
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
fn infrastructure_annotates_no_inner_service_and_chooses_no_selector_or_confinement() {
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
        let name = label(child);
        let is_inner = ["Service public-tyk-control", "Service public-tyk-redis"].contains(&name.as_str());
        let child = find(&plan, &name);
        assert_eq!(child.labels["team"], "red");
        assert_eq!(child.annotations.contains_key("lb"), !is_inner, "{name}");
    }
    let pod = &find(&plan, "Deployment public-tyk").body["spec"]["template"]["metadata"];
    let name = "gateway.networking.k8s.io/gateway-name";
    assert_eq!(
        pod["labels"],
        json!({"team": "red", name: "public", "gateway.networking.k8s.io/gateway-class-name": "tyk",
            "routewright.dev/data-plane": "public-tyk"})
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
    let successor = choose(&seed, "uid", Some(&stored("earlier", "YQ==")));
    assert_eq!(new, successor);
    let kept = choose(&restarted, "uid", Some(&stored("uid", "YQ==")));
    assert_eq!(kept.build_body()["data"]["TYK_AUTH"], "YQ==");
}

#[test]
fn a_new_credential_replaces_the_pods_of_tyk_and_keeps_redis() {
    let plane = plane(json!({}));
    let changed = list_changed(&plan(&plane), &plan_beside(&plane, "Yg==", None));
    assert_eq!(changed, ["Secret public-tyk", "Deployment public-tyk"]);
}

fn plan_pod(settings: Value, deployment: &str) -> Value {
    find(&plan(&plane(settings)), deployment).body["spec"]["template"]["spec"].take()
}

fn read_variable(pod: &Value, name: &str) -> Value {
    let mut env = pod["containers"][0]["env"].as_array().unwrap().iter();
    env.find(|one| one["name"] == name).cloned().unwrap_or_default()
}

#[test]
fn trusted_proxies_reach_the_pods_and_the_generated_context() {
    let mut plane = plane(json!({}));
    plane.address_source = crate::objects::client_address::AddressSource::Proxies(2);
    let children = plan(&plane);
    let pod = &find(&children, "Deployment public-tyk").body["spec"]["template"]["spec"];
    assert_eq!(
        read_variable(pod, "TYK_GW_HTTPSERVEROPTIONS_XFFDEPTH")["value"],
        "2"
    );
    let context = find(&children, "OperatorContext public-tyk").body;
    assert_eq!(context["spec"]["clientAddress"]["trustedProxies"], 2);
}

#[test]
fn tyk_has_long_timeouts_and_http2_without_grpc_and_no_memory_limit() {
    let pod = plan_pod(json!({"javascript": false}), "Deployment public-tyk");
    for (name, value) in [
        ("TYK_GW_APPLYSTRIPLISTENPATHTOURLREWRITE", json!("true")),
        ("TYK_GW_PROXYDEFAULTTIMEOUT", json!("3600")),
        ("TYK_GW_HTTPSERVEROPTIONS_READTIMEOUT", json!("3600")),
        ("TYK_GW_HTTPSERVEROPTIONS_WRITETIMEOUT", json!("3600")),
        ("TYK_GW_HTTPSERVEROPTIONS_ENABLEHTTP2", json!("true")),
        ("TYK_GW_ENABLEJSVM", Value::Null),
        ("TYK_GW_ACCESSLOGS_ENABLED", Value::Null),
        ("TYK_GW_HTTPSERVEROPTIONS_MAXREQUESTBODYSIZE", Value::Null),
    ] {
        assert_eq!(read_variable(&pod, name)["value"], value, "{name}");
    }
    assert_eq!(
        read_variable(&pod, "GOMEMLIMIT")["valueFrom"],
        json!({"resourceFieldRef": {"resource": "limits.memory"}})
    );
    assert_eq!(
        pod["containers"][0]["resources"],
        json!({"requests": {"cpu": "100m", "memory": "512Mi"}})
    );
}

#[test]
fn the_grace_period_follows_the_drain_time() {
    for (settings, drain, grace) in [(json!({}), 10, 45), (json!({"drainSeconds": 120}), 120, 155)] {
        let pod = plan_pod(settings, "Deployment public-tyk");
        assert_eq!(
            pod["containers"][0]["lifecycle"]["preStop"]["sleep"]["seconds"],
            drain
        );
        assert_eq!(pod["terminationGracePeriodSeconds"], grace);
    }
}

#[test]
fn tyk_spreads_over_nodes_unless_the_context_has_constraints() {
    let read = |settings| plan_pod(settings, "Deployment public-tyk")["topologySpreadConstraints"].take();
    assert_eq!(
        read(json!({})),
        json!([{"maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "ScheduleAnyway",
            "labelSelector": {"matchLabels": {"routewright.dev/data-plane": "public-tyk"}},
            "matchLabelKeys": ["pod-template-hash"]}])
    );
    let zones = json!([{"topologyKey": "zone"}]);
    assert_eq!(read(json!({"pod": {"topologySpreadConstraints": zones}})), zones);
}

#[test]
fn no_pod_names_a_user_if_the_platform_assigns_one() {
    for deployment in ["Deployment public-tyk", "Deployment public-tyk-redis"] {
        assert_eq!(
            plan_pod(json!({"platformAssignsUser": true}), deployment)["securityContext"],
            json!({"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}})
        );
    }
}

#[test]
fn the_service_takes_the_fields_that_its_type_has() {
    let plan_spec = |settings| find(&plan(&plane(settings)), "Service public-tyk").body["spec"].take();
    let mut wanted = json!({
        "type": "LoadBalancer", "selector": {"routewright.dev/data-plane": "public-tyk"},
        "ports": [{"name": "http-80", "port": 80, "targetPort": 62080, "protocol": "TCP"}],
    });
    let live = Child::from_value(json!({"spec": {"ipFamilyPolicy": "SingleStack"}})).unwrap();
    assert_eq!(
        build_service(
            &Names::of(&Key::new("web", "public")),
            &plane(json!({})),
            Some(&live)
        )["spec"],
        wanted,
        "no new default changes an existing Service"
    );
    let mut service =
        json!({"nodePorts": [{"port": 80, "nodePort": 30080}, {"port": 81, "nodePort": 30081}]});
    let families = json!({"ipFamilyPolicy": "PreferDualStack", "ipFamilies": ["IPv6", "IPv4"]});
    let external = json!({"externalTrafficPolicy": "Local", "loadBalancerSourceRanges": ["192.0.2.0/24"]});
    let balancer = json!({"loadBalancerClass": "example.com/inner"});
    let steps = [
        ("ClusterIP", families),
        ("NodePort", external),
        ("LoadBalancer", balancer),
    ];
    for (_, fields) in &steps {
        service
            .as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
    }
    for (type_, fields) in steps {
        service["type"] = json!(type_);
        wanted["type"] = json!(type_);
        wanted
            .as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
        if type_ != "ClusterIP" {
            wanted["ports"][0]["nodePort"] = json!(30080);
        }
        assert_eq!(
            plan_spec(json!({"serviceType": "NodePort", "service": service})),
            wanted
        );
    }
}

#[test]
fn only_the_pods_of_tyk_must_be_reachable_for_the_operator() {
    for (program, is_named) in [(PlaneProgram::Tyk, true), (PlaneProgram::Redis, false)] {
        let workload = Workload {
            name: "starting".into(),
            program,
            fault: None,
        };
        let condition = judge(&Children::default(), &[workload]).unwrap();
        assert_eq!(condition.reason, "Starting");
        assert_eq!(condition.message.contains("the operator can reach"), is_named);
    }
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
        program: PlaneProgram::Tyk,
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

#[test]
fn only_a_demand_for_client_certificates_or_a_lost_store_in_use_replaces_the_pods() {
    let template = |strict: &[u16], uses_store: bool, run: &str| {
        let blueprint = Blueprint {
            gateway: &Key::new("web", "public"),
            plane: &ManagedPlane {
                strict_ports: strict.iter().copied().collect(),
                uses_store,
                ..plane(json!({}))
            },
            credentials: &Credentials::choose(&Seed::generate(), "uid", Some(&stored("uid", "YQ==")))
                .unwrap(),
            redis_runs: RedisRuns::compare(None, Some(run.to_owned())),
            live_secret: None,
            live_redis: None,
            live_tyk: None,
            live_service: None,
            redis_lacks_image: false,
            defaults: &PlaneDefaults::default(),
            operator_namespace: None,
        };
        find(
            &blueprint.add_children(Plan::new(())).children,
            "Deployment public-tyk",
        )
        .body["spec"]["template"]
            .clone()
    };
    assert_eq!(template(&[], false, "first"), template(&[], false, "second"));
    assert_ne!(template(&[], true, "first"), template(&[], true, "second"));
    assert_ne!(template(&[], false, "first"), template(&[443], false, "first"));
}

fn list_telemetry(telemetry: &Value) -> serde_json::Map<String, Value> {
    let pod = plan_pod(json!({"telemetry": telemetry}), "Deployment public-tyk");
    let env = pod["containers"][0]["env"].as_array().unwrap().iter();
    let pairs = env.map(|one| (one["name"].as_str().unwrap().to_owned(), one["value"].clone()));
    pairs
        .filter(|(name, _)| name.contains("OPENTELEMETRY") || name.starts_with("OTEL_"))
        .collect()
}

#[test]
fn an_endpoint_enables_metrics_and_a_percentage_adds_traces() {
    assert!(list_telemetry(&json!({"tracePercent": 100})).is_empty());
    let measured = list_telemetry(&json!({"endpoint": "https://collector/otlp/"}));
    assert_eq!(measured["OTEL_EXPORTER_OTLP_ENDPOINT"], "https://collector/otlp");
    assert_eq!(measured["TYK_GW_OPENTELEMETRY_METRICS_TLS_ENABLE"], "true");
    assert!(!measured.keys().any(|name| name.contains("TRACES")));
    let traced = list_telemetry(&json!({"endpoint": "http://collector", "tracePercent": 5}));
    assert_eq!(traced["TYK_GW_OPENTELEMETRY_TRACES_SAMPLING_RATE"], "0.05");
    assert_eq!(traced["TYK_GW_OPENTELEMETRY_TRACES_TLS_ENABLE"], "false");
}

#[test]
fn the_benchmark_has_the_variables_of_a_pod_with_metrics() {
    let variables = list_telemetry(&json!({"endpoint": "http://receiver"}));
    assert_in_benchmark("metrics.json", variables);
}

#[test]
fn the_benchmark_has_the_variables_of_a_pod_without_its_ports_folders_and_redis() {
    let pod = plan_pod(json!({}), "Deployment public-tyk");
    let env = pod["containers"][0]["env"].as_array().unwrap().iter();
    let pairs = env.map(|one| (one["name"].as_str().unwrap().to_owned(), one["value"].clone()));
    let local = ["PORT", "PATH", "PIDFILELOCATION", "ADDRS"];
    let general =
        pairs.filter(|(name, value)| value.is_string() && !local.iter().any(|end| name.ends_with(end)));
    assert_in_benchmark("managed/variables.json", general.collect());
}

/// `UPDATE_GOLDEN=1` writes the file.
fn assert_in_benchmark(name: &str, variables: serde_json::Map<String, Value>) {
    let file = &format!(
        "{}/../../e2e/src/bench/tyk/requests/{name}",
        env!("CARGO_MANIFEST_DIR")
    );
    let wanted = format!("{:#}\n", Value::Object(variables));
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::write(file, &wanted).unwrap();
    }
    assert_eq!(std::fs::read_to_string(file).unwrap(), wanted);
}
