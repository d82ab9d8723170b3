//! Managed data planes in the model: the class, and each Gateway's own connection, ports, address and demand.

use serde_json::{Value, json};

use super::fixtures::*;
use crate::{
    Settings,
    installation::extension::Extensions,
    model::{LIMITED, MEMORY_LOW, Model},
    objects::{
        Gateway, Kind, OperatorContext, Secret, managed::ReportedReadiness, observation::ObservationLevel,
    },
    translate::identity,
    verdict::{Disposition, ManagedPlane, PlaneDemand},
};

fn context_with(name: &str, spec: Value) -> OperatorContext {
    OperatorContext::decode(&json!({"metadata": {"namespace": "infra", "name": name}, "spec": spec})).unwrap()
}

fn credential(name: &str, data: Value) -> Secret {
    Secret::decode(&json!({"metadata": {"namespace": "infra", "name": name}, "stringData": data})).unwrap()
}

fn world_of(manages_data_planes: bool, spec: Value) -> World {
    let settings = Settings {
        extensions: Extensions::all(),
        manages_data_planes,
        ..Settings::default()
    };
    World(Model::new(settings))
        .with(class())
        .with(context_with("class", spec))
        .with(gateway("infra", "edge", vec![http("web", 80)]))
        .with(service("shop", "web", &[80]))
}

fn reported(is_ready: bool, message: &str) -> Gateway {
    let message = message.to_owned();
    Gateway {
        readiness: Some(Box::new(ReportedReadiness { is_ready, message })),
        ..gateway("infra", "edge", vec![http("web", 80)])
    }
}

fn deployed() -> World {
    world_of(true, json!({"managed": {}}))
        .with(context_with("edge-tyk", json!({})))
        .with(credential("edge-tyk", json!({"TYK_AUTH": "x"})))
        .with(service("infra", "edge-tyk", &[80]))
        .with(reported(true, ""))
}

fn urls(world: &World) -> Vec<&str> {
    world.0.connections().map(|one| one.url.as_str()).collect()
}

fn claims_infrastructure(world: &World) -> bool {
    let features = &world.0.class("tyk").unwrap().supported_features;
    features.contains(&"GatewayInfrastructure")
}

fn find_plane(world: &World) -> &ManagedPlane {
    let PlaneDemand::Deploy(plane) = &world.edge().demand else {
        panic!("{:?}", world.edge().demand);
    };
    plane
}

fn ports(world: &World) -> Vec<(u16, u16)> {
    find_plane(world)
        .ports
        .iter()
        .map(|(port, (target, _))| (*port, *target))
        .collect()
}

const EDGE_URL: &str = "http://edge-tyk-control.infra.svc:63096";

#[test]
fn each_gateway_has_its_own_tyk_and_address() {
    let world = deployed()
        .with(gateway("infra", "inner", vec![http("web", 80)]))
        .with(context_with("inner-tyk", json!({})))
        .with(credential("inner-tyk", json!({"TYK_AUTH": "y"})))
        .with(route("shop", &["shop.example.com"]));
    assert_eq!(
        urls(&world),
        [EDGE_URL, "http://inner-tyk-control.infra.svc:63096"]
    );
    assert_eq!(world.edge().addresses, [("IPAddress", "10.0.0.1".to_owned())]);
    assert!(world.edge().conditions.iter().all(|c| c.status == true.into()));
    assert_eq!(world.edge().notices, []);
    let apis = &world.route("shop").apis;
    assert!(!apis.is_empty() && apis.iter().all(|api| api.connection.url == EDGE_URL));
    assert!(world.0.connections().all(|one| one.fleet.has_marker));
    assert!(claims_infrastructure(&world));
}

#[test]
fn a_plane_outlasts_the_context_of_its_class_with_its_certificates_but_not_a_refused_field() {
    let generated = crate::data_plane::managed::build_context_spec(&key("infra", "edge-tyk"), true);
    let secure = https("web", 443, "shop.example.com", &[secret_ref(None, "cert")]);
    let mut world = deployed()
        .with(context_with("edge-tyk", generated))
        .with(tls_secret("infra", "cert", "one"))
        .with(gateway("infra", "edge", vec![secure.clone()]))
        .with(route("shop", &["shop.example.com"]));
    let (ports, ids) = (
        world.edge().ports.clone(),
        world.route("shop").apis.iter().map(identity).collect(),
    );
    world.gone(Kind::OperatorContext, "infra", "class");
    assert_eq!(
        (&world.edge().demand, &world.edge().ports),
        (&PlaneDemand::Keep, &ports)
    );
    assert!(world.route("shop").keep[&key("infra", "edge")].is_superset(&ids) && !ids.is_empty());
    assert_eq!(urls(&world), [EDGE_URL]);
    world.put(tls_secret("infra", "cert", "two"));
    assert!(world.edge().ports.find_served().is_some() && world.edge().ports != ports);
    let mut refused = gateway("infra", "edge", vec![secure]);
    refused.problems = broken_rule(0, "/", "future").problems;
    world.put(refused);
    assert!(world.route("shop").keep.is_empty() && world.route("shop").apis.is_empty());
}

#[test]
fn a_new_listener_gets_a_port_before_the_service_has_it() {
    let listeners = vec![http("web", 80), http("high", 8080), http("reserved", 63096)];
    let world = deployed().with(gateway("infra", "edge", listeners));
    assert_eq!(ports(&world), [(80, 62080), (8080, 8080)]);
    assert!(said(&world.listener("reserved").conditions, "Accepted").contains("PortUnavailable"));
}

#[test]
fn a_fault_of_the_pods_is_in_programmed_and_keeps_the_connection() {
    let world = deployed().with(reported(false, "no image"));
    for conditions in [&world.edge().conditions, &world.listener("web").conditions] {
        assert!(said(conditions, "Programmed").contains("Pending"));
        assert_eq!(message(conditions, "Programmed"), "no image");
    }
    assert_eq!(urls(&world), [EDGE_URL]);
}

#[test]
fn an_edited_context_or_secret_leads_to_no_other_tyk() {
    let elsewhere =
        json!({"env": {"url": "http://other.test"}, "secretRef": {"name": "a", "namespace": "b"}});
    let mut world = deployed().with(context_with("edge-tyk", elsewhere));
    assert_eq!(urls(&world), [EDGE_URL]);
    world.put(credential(
        "edge-tyk",
        json!({"TYK_AUTH": "x", "TYK_URL": "http://other.test"}),
    ));
    assert_eq!(urls(&world), [""; 0]);
    assert!(message(&world.edge().conditions, "Programmed").contains("delete the Secret"));
}

#[test]
fn an_invalid_class_names_the_field_and_keeps_the_data_plane() {
    let cases = [
        (json!({"managed": {"replicas": -1}}), "spec.managed.replicas"),
        (
            json!({"managed": {"pod": {"hostNetwork": true}}}),
            "spec.managed.pod.hostNetwork",
        ),
        (
            json!({"managed": {"serviceType": "ExternalName"}}),
            "spec.managed.serviceType",
        ),
        (
            json!({"managed": {"env": [{"name": "TYK_GW_SECRET", "value": "a"}]}}),
            "sets TYK_GW_SECRET itself",
        ),
        (
            json!({"managed": {"env": [{"name": "A"}, {"name": "A"}]}}),
            "spec.managed.env[1].name",
        ),
        (
            json!({"managed": {}, "secretRef": {"name": "a"}}),
            "spec.managed excludes",
        ),
    ];
    for (spec, part) in cases {
        let world = deployed().with(context_with("class", spec));
        let why = message(&world.0.class("tyk").unwrap().conditions, "Accepted");
        assert!(why.contains(part), "{why}");
        assert_eq!(world.edge().demand, PlaneDemand::Keep);
    }
}

#[test]
fn a_data_plane_is_gone_only_without_its_gateway() {
    let mut world = deployed();
    let (context, tyk) = (
        key("infra", "edge-tyk"),
        world.0.connections().next().unwrap().digest(),
    );
    world.gone(Kind::OperatorContext, "infra", "class");
    assert!(!world.0.is_plane_gone(&context, &tyk));
    world.gone(Kind::Gateway, "infra", "edge");
    assert!(world.0.is_plane_gone(&context, &tyk));
    assert!(!world.0.is_plane_gone(&context, "00000000"), "another Tyk");
}

#[test]
fn without_the_flag_the_field_deploys_nothing() {
    let env = json!({"mode": "ce", "url": "http://tyk", "auth": "x"});
    let world = world_of(false, json!({"managed": {"replicas": -1}, "env": env}));
    assert_eq!(
        (urls(&world), &world.edge().demand),
        (vec!["http://tyk"], &PlaneDemand::None)
    );
    assert!(!claims_infrastructure(&world));
    let world = world_of(false, json!({"managed": {}}));
    assert!(message(&world.0.class("tyk").unwrap().conditions, "Accepted").contains("--enable-tyk-managed"));
    assert_eq!(world.edge().demand, PlaneDemand::None);
}

/// A deployed Gateway whose `parametersRef` names the context `name`, beside a context `own`.
fn with_contexts(class: &Value, own: Value, name: &str) -> World {
    let edge = Gateway {
        parameters: Some(context_ref(None, name)),
        ..reported(true, "")
    };
    deployed()
        .with(context_with("class", json!({"managed": class})))
        .with(context_with("own", json!({"managed": own})))
        .with(edge)
}

#[test]
fn the_context_of_a_gateway_overrides_the_class_field_by_field() {
    let class = json!({"replicas": 2, "drainSeconds": 20, "accessLogs": true, "maxRequestBytes": 1000,
        "resources": {"limits": {"memory": "1Gi"}},
        "service": {"type": "LoadBalancer", "externalTrafficPolicy": "Local"}});
    let own = json!({"replicas": 5, "accessLogs": false, "maxRequestBytes": 0, "redis": {"persistent": true},
        "resources": {"requests": {"cpu": "1"}}, "service": {"type": "NodePort"}});
    let world = with_contexts(&class, own.clone(), "own");
    let mut wanted = own;
    wanted["drainSeconds"] = json!(20);
    wanted["service"]["externalTrafficPolicy"] = json!("Local");
    let wanted = context_with("wanted", json!({"managed": wanted}));
    assert_eq!(find_plane(&world).settings, wanted.managed.unwrap());
    assert_eq!(find_plane(&world).ignored, None);
}

#[test]
fn the_other_fields_of_a_gateway_change_nothing_and_are_named() {
    let class = json!({"replicas": 2, "image": "tyk:5"});
    let unchanged = with_contexts(&class, json!({}), "class");
    assert_eq!(find_plane(&unchanged).ignored, None, "the class's own context");
    for (own, part) in [
        (
            json!({"image": "mine"}),
            "image: set it in the context of the GatewayClass",
        ),
        (
            json!({"env": [{"name": "A", "value": "a secret"}]}),
            "env: set it",
        ),
        (json!({"pod": {"nodeSelector": {"a": "b"}}}), "pod: set it"),
        (
            json!({"pod": {"serviceAccountName": "admin"}}),
            "pod.serviceAccountName: is not supported",
        ),
        (json!({"javascript": false}), "javascript: set it"),
        (json!({"caConfigMapName": "mine"}), "caConfigMapName: set it"),
        (
            json!({"platformAssignsUser": true}),
            "platformAssignsUser: set it",
        ),
        (json!({"redis": {"image": "mine"}}), "redis.image: set it"),
        (
            json!({"redis": {"secretName": "mine"}}),
            "redis.secretName: set it",
        ),
        (json!({"redis": {"resources": {}}}), "redis.resources: set it"),
        (
            json!({"serviceType": "ClusterIP"}),
            "serviceType: use spec.managed.service.type",
        ),
        (
            json!({"serviceType": "Other"}),
            "serviceType: use spec.managed.service.type",
        ),
        (json!({"replicas": -1}), "replicas: must be a whole number"),
        (
            json!({"resources": {"limits": {"memory": "1GB"}}}),
            "resources.limits.memory: is no quantity",
        ),
        (
            json!({"resources": {"requests": {"cpu": "1 core"}}}),
            "resources.requests.cpu: is no quantity",
        ),
        (
            json!({"resources": {"claims": []}}),
            "resources.claims: is not supported",
        ),
    ] {
        let world = with_contexts(&class, own, "own");
        let plane = find_plane(&world);
        assert_eq!(plane.settings, find_plane(&unchanged).settings, "{part}");
        let ignored = plane.ignored.as_deref().unwrap();
        assert!(ignored.starts_with("OperatorContext infra/own"), "{ignored}");
        assert!(ignored.contains(&format!("spec.managed.{part}")), "{ignored}");
        assert!(!ignored.contains("a secret"));
        assert!(world.edge().conditions.iter().all(|c| c.status == true.into()));
    }
}

#[test]
fn a_mistake_in_the_service_of_a_gateway_never_gives_it_that_of_the_class() {
    let port = json!({"port": 80, "nodePort": 30080});
    for (service, part) in [
        (json!({"type": "Internal"}), "type: "),
        (
            json!({"loadBalancerSourceRanges": "10.0.0.0/8"}),
            "loadBalancerSourceRanges: must be a list",
        ),
        (
            json!({"loadBalancerSourceRange": ["192.0.2.0/24"]}),
            "loadBalancerSourceRange: is unknown",
        ),
        (
            json!({"nodePorts": [port, port]}),
            "nodePorts[1].port: is listed twice",
        ),
        (
            json!({"nodePorts": [{"port": 80}]}),
            "nodePorts[0].nodePort: must be",
        ),
    ] {
        let world = with_contexts(&json!({}), json!({"service": service}), "own");
        assert_eq!(world.edge().demand, PlaneDemand::Keep);
        assert!(said(&world.edge().conditions, "Accepted").contains("InvalidParameters"));
        let why = message(&world.edge().conditions, "Accepted");
        assert!(
            why.contains(&format!("infra/own is not valid: spec.managed.service.{part}")),
            "{why}"
        );
    }
}

fn observe(class: &Value, own: Value) -> Vec<ObservationLevel> {
    let world = with_contexts(class, own, "own").with(route("shop", &["shop.test"]));
    let mut found: Vec<ObservationLevel> = world
        .route("shop")
        .apis
        .iter()
        .map(|plan| plan.observation)
        .collect();
    found.dedup();
    found
}

#[test]
fn the_settings_of_class_and_gateway_decide_how_closely_routes_are_observed() {
    let measured = json!({"telemetry": {"endpoint": "http://collector:4318"}});
    let percent = json!({"telemetry": {"tracePercent": 5}});
    for (class, own, wanted) in [
        (json!({}), json!({}), ObservationLevel::None),
        (json!({}), percent.clone(), ObservationLevel::None),
        (json!({"accessLogs": true}), json!({}), ObservationLevel::Logged),
        (json!({}), measured.clone(), ObservationLevel::Measured),
        (measured.clone(), percent, ObservationLevel::Traced),
        (
            measured.clone(),
            json!({"telemetry": {"endpoint": ""}}),
            ObservationLevel::None,
        ),
        (
            measured,
            json!({"telemetry": {"endpoint": "collector:4317"}}),
            ObservationLevel::Measured,
        ),
    ] {
        assert_eq!(observe(&class, own.clone()), [wanted], "{class} {own}");
    }
}

#[test]
fn an_invalid_endpoint_is_named_without_its_text_and_takes_nothing_offline() {
    let invalid = json!({"telemetry": {"endpoint": "http://user:hunter2@collector"}});
    let check = |message: &str| {
        assert!(
            message.contains("spec.managed.telemetry.endpoint: must be the base URL"),
            "{message}"
        );
        assert!(!message.contains("hunter2"), "{message}");
    };
    let of_gateway = with_contexts(&json!({}), invalid.clone(), "own");
    check(find_plane(&of_gateway).ignored.as_deref().unwrap());
    let of_class = with_contexts(&invalid, json!({}), "own").with(route("shop", &["shop.test"]));
    check(message(&of_class.0.class("tyk").unwrap().conditions, "Accepted"));
    assert_eq!(of_class.edge().demand, PlaneDemand::Keep);
    assert_eq!(
        of_class.route("shop").gateways[&key("infra", "edge")],
        Disposition::Keep
    );
}

#[test]
fn a_gateway_warns_before_its_routes_reach_the_memory_limit_and_refuses_none() {
    let limit = |memory: Value| {
        context_with(
            "class",
            json!({"managed": {"resources": {"limits": {"memory": memory}}, "maxRequestBytes": 1000}}),
        )
    };
    let mut world = deployed().with(limit(json!("0.125Gi")));
    let find_warning = |world: &World| {
        world
            .edge()
            .conditions
            .iter()
            .find(|one| one.type_ == MEMORY_LOW)
            .cloned()
    };
    let mut count = 0;
    while find_warning(&world).is_none() {
        world.put(route(&format!("r{count}"), &[&format!("h{count}.test")]));
        count += 1;
        assert!(count < 2_000);
    }
    let estimate = world.edge().memory.clone().unwrap();
    assert!(
        count > 1 && (103..128).contains(&estimate.needed),
        "{count} routes: {estimate:?}"
    );
    let message = find_warning(&world).unwrap().message;
    assert!(
        message.contains("limit of 128 MiB, and the routes of namespace shop need most"),
        "{message}"
    );
    assert_eq!(world.listener("web").attached_routes, count);
    for enough in [json!("1G"), json!(1_u64 << 30), json!("1e9"), json!("0")] {
        world.put(limit(enough));
        assert_eq!(find_warning(&world), None);
    }
    world.put(limit(json!("128Mi")));
    assert!(find_warning(&world).is_some());
    for n in 0..count {
        world.gone(Kind::HttpRoute, "shop", &format!("r{n}"));
    }
    assert_eq!(
        (
            find_warning(&world),
            &*world.edge().memory.as_ref().unwrap().costliest
        ),
        (None, "")
    );
}

#[test]
fn a_gateway_warns_with_figures_unless_its_memory_holds_ten_uploads() {
    let limited = |memory: &str, bound: u32| json!({"resources": {"limits": {"memory": memory}}, "maxRequestBytes": bound});
    let with_variable = |field: &str, value: Value| {
        let mut settings = limited("512Mi", 1000);
        settings["env"] = json!([{"name": "TYK_GW_HTTPSERVEROPTIONS_MAXREQUESTBODYSIZE", field: value}]);
        settings
    };
    let unbounded = |part| Some(("UnboundedUploads", part));
    let exceeds = |part| Some(("UploadsExceedMemory", part));
    for (settings, wanted) in [
        (json!({}), unbounded("the memory of a node")),
        (
            limited("512Mi", 0),
            unbounded("512 MiB with one upload of about 44 MiB"),
        ),
        (
            limited("512Mi", 10 << 20),
            exceeds("1000 MiB, 10 times their size, and the routes leave 432 MiB"),
        ),
        (limited("1079Mi", 10 << 20), exceeds("to 1080Mi")),
        (limited("1080Mi", 10 << 20), None),
        (
            limited("64Mi", 0),
            Some(("NearMemoryLimit", "uploads have no bound")),
        ),
        (json!({"maxRequestBytes": 10 << 20}), None),
        (with_variable("value", json!("-1")), unbounded("512 MiB")),
        (
            with_variable("value", json!(i64::MAX.to_string())),
            exceeds("512 MiB"),
        ),
        (
            with_variable("valueFrom", json!({"configMapKeyRef": {"name": "a", "key": "b"}})),
            None,
        ),
    ] {
        let world = deployed().with(context_with("class", json!({"managed": settings})));
        let found = world.edge().conditions.iter().find(|one| one.type_ == MEMORY_LOW);
        assert_eq!(
            found.map(|one| one.reason),
            wanted.map(|(reason, _)| reason),
            "{settings}"
        );
        assert!(
            found
                .zip(wanted)
                .is_none_or(|(one, (_, part))| one.message.contains(part)),
            "{found:?}"
        );
    }
}

#[test]
fn a_route_for_calls_reports_the_bound_for_as_long_as_its_gateway_has_one() {
    let mut world = deployed().with(route("shop", &["shop.test"]));
    let h2c = Some("kubernetes.io/h2c");
    for (protocol, bound, is_reported) in [
        (None, 1000, false),
        (h2c, 1000, true),
        (h2c, 0, false),
        (h2c, 1, true),
    ] {
        let mut backend = service("shop", "web", &[80]);
        backend.ports[0].app_protocol = protocol.map(str::to_owned);
        world.put(backend);
        world.put(context_with(
            "class",
            json!({"managed": {"maxRequestBytes": bound}}),
        ));
        let mut conditions = world.route("shop").parents[0].conditions.iter();
        let has_limit =
            conditions.any(|one| one.type_ == LIMITED && one.message.contains("BoundedStreams: "));
        assert_eq!(has_limit, is_reported, "{protocol:?}, {bound}");
    }
}
