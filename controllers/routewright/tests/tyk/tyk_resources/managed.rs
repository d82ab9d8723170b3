//! Stories of managed data planes. The test plays the controller of Deployments, the kubelet and the load balancer.

use std::time::Duration;

use fake_apiserver::{ApiServer, Fault, Matcher, ResourceDef, Schema, Times};
use routewright::app::Options;
use serde_json::{Value, json};

use super::world::{
    Story, bare, class, context, gateway, install, install_listener_sets, route, service, with_extensions,
};
use crate::support;

const KINDS: [&str; 6] = [
    "OperatorContext",
    "Secret",
    "Service",
    "NetworkPolicy",
    "Deployment",
    "PodDisruptionBudget",
];

/// The index reads the Secret, and sync reads it with its context.
const RESTART_READS: [&str; 3] = [
    "GET operatorcontexts public-tyk -> 200",
    "GET secrets public-tyk -> 200",
    "GET secrets public-tyk -> 200",
];

pub(super) fn managing() -> Options {
    let mut options = with_extensions("all");
    options.tyk.settings.manages_data_planes = true;
    options
}

/// Serves the kinds that only a managed data plane needs.
pub(crate) fn serve_workloads(server: &ApiServer) {
    let open = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    for (group, kind, plural) in [
        ("apps", "Deployment", "deployments"),
        ("policy", "PodDisruptionBudget", "poddisruptionbudgets"),
        ("networking.k8s.io", "NetworkPolicy", "networkpolicies"),
        ("", "Pod", "pods"),
    ] {
        server.serve(
            ResourceDef::custom(group, "v1", kind, plural).with_schema(Schema::from_openapi(&open).open()),
        );
    }
}

/// A managed class, its Gateway `public` and a route.
pub(super) fn cluster() -> ApiServer {
    let server = bare();
    install(&server);
    install_listener_sets(&server);
    serve_workloads(&server);
    let mut gateway = gateway();
    gateway["spec"]["infrastructure"] = json!({"labels": {"team": "web"}});
    for object in [
        context("tyk", json!({"managed": {}})),
        class(),
        gateway,
        service("backend"),
        route("shop"),
    ] {
        support::put(&server, object);
    }
    server
}

async fn start_pods(story: &mut Story) {
    for name in ["public-tyk", "public-tyk-redis"] {
        story
            .server
            .set_status("Deployment", "web", name, json!({"readyReplicas": 1}));
    }
    let address = json!({"loadBalancer": {"ingress": [{"ip": "192.0.2.7"}]}});
    story.server.set_status("Service", "web", "public-tyk", address);
    story
        .says("Gateway", "public", "Programmed True/Programmed")
        .await;
    story.settle().await;
}

pub(super) async fn serving() -> Story {
    let mut story = Story::on(cluster(), managing()).await;
    start_pods(&mut story).await;
    story
}

fn programmed(story: &Story) -> String {
    let gateway = story.get("Gateway", "public");
    let mut conditions = gateway["status"]["conditions"].as_array().unwrap().iter();
    let found = conditions.find(|c| c["type"] == "Programmed").unwrap();
    format!(
        "{} {}",
        found["status"].as_str().unwrap(),
        found["message"].as_str().unwrap()
    )
}

fn count_children(story: &Story) -> usize {
    let all = KINDS.iter().flat_map(|kind| story.server.list(kind, "web"));
    all.filter(|object| object["metadata"]["ownerReferences"][0]["name"] == "public")
        .count()
}

fn finalizers(story: &Story) -> Value {
    story.get("HTTPRoute", "shop")["metadata"]["finalizers"].clone()
}

#[tokio::test(start_paused = true)]
async fn a_gateway_is_programmed_once_its_pods_are_ready_and_a_restart_writes_nothing() {
    let mut story = Story::on(cluster(), managing()).await;
    assert_eq!(count_children(&story), 10);
    assert!(
        programmed(&story).starts_with("False Deployment public-tyk has no ready Pod"),
        "{}",
        programmed(&story)
    );
    start_pods(&mut story).await;
    assert_eq!(
        story.get("Gateway", "public")["status"]["addresses"][0]["value"],
        "192.0.2.7"
    );
    assert_eq!(
        story.get("Service", "public-tyk")["metadata"]["labels"]["team"],
        "web"
    );
    story.restart().await;
    assert_eq!(story.settle().await, RESTART_READS);
    assert_eq!(
        support::lines(&story.pass(Duration::from_secs(3600)).await),
        [""; 0]
    );
}

#[tokio::test(start_paused = true)]
async fn the_default_image_is_the_release_that_the_manual_calls_tested() {
    let deployment = serving().await.get("Deployment", "public-tyk");
    let image = deployment["spec"]["template"]["spec"]["containers"][0]["image"]
        .as_str()
        .unwrap();
    let (release, _patch) = image.split_once(":v").unwrap().1.rsplit_once('.').unwrap();
    let mut rows = include_str!("../../../../../docs/src/how-to/install.md").lines();
    let row = rows
        .find(|row| row.starts_with("| Tyk Gateway, open source |"))
        .unwrap();
    assert!(
        row.split(" | ")
            .nth(2)
            .unwrap()
            .starts_with(&format!("{release};")),
        "{image}: {row}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_deleted_gateway_leaves_no_child_and_holds_no_route() {
    let mut story = serving().await;
    assert_eq!(finalizers(&story), json!(["routewright.dev/tyk-httproute"]));
    story.server.delete("Gateway", "web", "public");
    story.settle().await;
    assert_eq!((count_children(&story), finalizers(&story)), (0, Value::Null));
}

#[tokio::test(start_paused = true)]
async fn a_mistake_in_the_class_keeps_the_data_plane_and_another_class_removes_it() {
    let mut story = serving().await;
    story.server.delete("OperatorContext", "web", "tyk");
    story.settle().await;
    assert!(
        programmed(&story).contains("web/tyk does not exist"),
        "{}",
        programmed(&story)
    );
    assert_eq!(count_children(&story), 10);
    assert_eq!(finalizers(&story), json!(["routewright.dev/tyk-httproute"]));
    story.edit(
        "Gateway",
        "public",
        json!({"spec": {"gatewayClassName": "other"}}),
    );
    story.settle().await;
    assert_eq!((count_children(&story), finalizers(&story)), (0, Value::Null));
}

#[tokio::test(start_paused = true)]
async fn a_crash_loop_is_named_while_it_lasts() {
    let mut story = serving().await;
    story.server.create(json!({"apiVersion": "v1", "kind": "Pod", "metadata": {
        "namespace": "web", "name": "new",
        "labels": {"routewright.dev/data-plane": "public-tyk"}, "annotations": {"routewright.dev/gateway": "public"},
    }}));
    let container = json!({"name": "tyk", "image": "tyk", "imageID": "", "ready": false, "restartCount": 3,
        "state": {"terminated": {"exitCode": 1, "reason": "Error"}}});
    story
        .server
        .set_status("Pod", "web", "new", json!({"containerStatuses": [container]}));
    story.settle().await;
    assert!(
        programmed(&story).contains("keeps ending with exit code 1"),
        "{}",
        programmed(&story)
    );
    story.server.delete("Pod", "web", "new");
    story
        .says("Gateway", "public", "Programmed True/Programmed")
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_foreign_deployment_is_left_alone_until_it_goes() {
    let server = cluster();
    let metadata = json!({"namespace": "web", "name": "public-tyk"});
    let foreign = server
        .create(json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": {}}));
    let mut story = Story::on(server, managing()).await;
    let said = programmed(&story);
    assert!(
        said.starts_with("False Deployment public-tyk exists") && said.contains("delete that object"),
        "{said}"
    );
    assert_eq!(
        (
            story.get("Deployment", "public-tyk"),
            story.get("Service", "public-tyk")
        ),
        (foreign, Value::Null)
    );
    story.server.delete("Deployment", "web", "public-tyk");
    story.settle().await;
    assert_eq!(count_children(&story), 10);
}

#[tokio::test(start_paused = true)]
async fn without_the_flag_nothing_is_deployed_or_watched() {
    let story = Story::on(cluster(), with_extensions("all")).await;
    assert!(
        programmed(&story).contains("needs --enable-tyk-managed"),
        "{}",
        programmed(&story)
    );
    assert_eq!(count_children(&story), 0);
    let kinds = ["deployments", "pods", "networkpolicies", "poddisruptionbudgets"];
    let calls = story.server.calls();
    assert!(!calls.iter().any(|call| kinds.contains(&call.resource.as_str())));
}

#[tokio::test(start_paused = true)]
async fn a_limiter_or_policy_file_of_the_context_replaces_the_default_and_leaves_redis_alone() {
    let mut story = serving().await;
    let redis = story.get("Deployment", "public-tyk-redis");
    let has_defaults = |story: &Story| {
        let spec = story.get("Deployment", "public-tyk")["spec"].to_string();
        ["POLICYPATH", "FIXEDWINDOW"].map(|name| spec.contains(name))
    };
    assert_eq!(has_defaults(&story), [true; 2]);
    let env = json!([
        {"name": "TYK_GW_POLICIES_POLICYRECORDNAME", "value": "/opt/policies.json"},
        {"name": "TYK_GW_ENABLEREDISROLLINGLIMITER", "value": "true"},
    ]);
    story.server.edit(
        "OperatorContext",
        "web",
        "tyk",
        json!({"spec": {"managed": {"env": env}}}),
    );
    story.settle().await;
    assert_eq!(has_defaults(&story), [false; 2]);
    assert_eq!(story.get("Deployment", "public-tyk-redis"), redis);
}

fn find_events(story: &Story, reason: &str) -> Vec<String> {
    let start = format!("Warning {reason}: ");
    let events = story.events().into_iter();
    events.filter(|event| event.starts_with(&start)).collect()
}

/// Creates a ready Pod of Redis.
fn run_redis(story: &Story, name: &str) {
    story.server.create(json!({"apiVersion": "v1", "kind": "Pod", "metadata": {
        "namespace": "web", "name": name,
        "labels": {"routewright.dev/data-plane": "public-tyk-redis"}, "annotations": {"routewright.dev/gateway": "public"},
    }}));
    let container =
        json!({"name": "redis", "image": "valkey", "imageID": "", "ready": true, "restartCount": 0});
    story
        .server
        .set_status("Pod", "web", name, json!({"containerStatuses": [container]}));
}

#[tokio::test(start_paused = true)]
async fn a_loss_of_redis_raises_one_warning_also_in_a_new_process_and_replaces_no_pod() {
    let mut story = serving().await;
    run_redis(&story, "first");
    story.settle().await;
    assert_eq!(find_events(&story, "RedisDataLost"), [""; 0]);
    let spec = story.get("Deployment", "public-tyk")["spec"].take();
    // The new process has not run yet when the Pod changes.
    story.restart().await;
    story.server.delete("Pod", "web", "first");
    run_redis(&story, "second");
    story.settle().await;
    let events = find_events(&story, "RedisDataLost");
    assert!(
        events.len() == 1 && events[0].contains("public-tyk-redis started empty"),
        "{events:?}"
    );
    story.restart().await;
    assert_eq!(story.settle().await, RESTART_READS);
    assert_eq!(story.get("Deployment", "public-tyk")["spec"], spec);
    assert_eq!(programmed(&story), "True ");
}

#[tokio::test(start_paused = true)]
async fn a_redis_with_a_volume_loses_nothing_with_its_pod() {
    let mut story = serving().await;
    let managed = json!({"redis": {"persistent": true}});
    story.edit("OperatorContext", "tyk", json!({"spec": {"managed": managed}}));
    story.settle().await;
    for name in ["first", "second"] {
        run_redis(&story, name);
        story.settle().await;
        story.server.delete("Pod", "web", name);
    }
    assert_eq!(find_events(&story, "RedisDataLost"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_gateway_changes_its_service_and_annotations_but_not_its_image_and_keeps_redis() {
    let mut story = serving().await;
    let redis = story.get("Deployment", "public-tyk-redis")["spec"].take();
    let managed = json!({"replicas": 4, "image": "mine", "service": {"externalTrafficPolicy": "Local"}});
    support::put(&story.server, context("own", json!({"managed": managed})));
    let reference = json!({"group": "tyk.tyk.io", "kind": "OperatorContext", "name": "own"});
    let infrastructure = json!({"parametersRef": reference, "annotations": {"lb": "inner"}});
    story.edit(
        "Gateway",
        "public",
        json!({"spec": {"infrastructure": infrastructure}}),
    );
    story.settle().await;
    let service = story.get("Service", "public-tyk");
    assert_eq!(service["spec"]["externalTrafficPolicy"], "Local");
    assert_eq!(service["metadata"]["annotations"]["lb"], "inner");
    let tyk = story.get("Deployment", "public-tyk")["spec"].take();
    assert_eq!(tyk["replicas"], 4);
    assert_eq!(
        tyk["template"]["spec"]["containers"][0]["image"],
        "docker.io/tykio/tyk-gateway:v5.14.0"
    );
    assert_eq!(story.get("Deployment", "public-tyk-redis")["spec"], redis);
    let message = "OperatorContext web/own has ignored fields: spec.managed.image: set it in the context of the GatewayClass";
    assert_eq!(
        find_events(&story, "SettingsIgnored"),
        [format!("Warning SettingsIgnored: {message}")]
    );
    assert!(
        story.get("Gateway", "public")["status"]
            .to_string()
            .contains(message)
    );
    assert_eq!(programmed(&story), "True ");
}

#[tokio::test(start_paused = true)]
async fn an_upgrade_takes_the_annotations_of_the_load_balancer_off_the_inner_services() {
    const SCHEME: &str = "service.beta.kubernetes.io/aws-load-balancer-scheme";
    let names = ["public-tyk", "public-tyk-control", "public-tyk-redis"];
    let read = |story: &Story| names.map(|name| story.get("Service", name)["metadata"].take());
    // Given Services as an earlier version applied them, each with the Gateway's annotation
    let mut story = serving().await;
    let infrastructure = json!({"annotations": {SCHEME: "internet-facing"}});
    story.edit(
        "Gateway",
        "public",
        json!({"spec": {"infrastructure": infrastructure}}),
    );
    story.settle().await;
    let before = read(&story);
    for name in names {
        let mut service = story.get("Service", name);
        let manager = service["metadata"]["managedFields"][0]["manager"].take();
        let metadata = service["metadata"].as_object_mut().unwrap();
        metadata.retain(|key, _| {
            ["name", "namespace", "labels", "annotations", "ownerReferences"].contains(&key.as_str())
        });
        metadata["annotations"][SCHEME] = json!("internet-facing");
        metadata["annotations"]["routewright.dev/applied-hash"] = json!("0".repeat(32));
        service.as_object_mut().unwrap().remove("status");
        story.server.apply_as(manager.as_str().unwrap(), service);
    }
    // When today's operator starts, then only the public Service has it, and none is replaced
    story.restart().await;
    story.settle().await;
    let after = read(&story);
    assert_eq!(
        after.each_ref().map(|one| one["annotations"][SCHEME].is_string()),
        [true, false, false]
    );
    assert_eq!(
        after.map(|mut one| one["uid"].take()),
        before.map(|mut one| one["uid"].take())
    );
}

#[tokio::test(start_paused = true)]
async fn connections_have_an_age_unless_a_route_has_an_h2c_backend() {
    let mut story = serving().await;
    let has_age = |story: &Story| {
        story
            .get("Deployment", "public-tyk")
            .to_string()
            .contains("TYK_GW_MAXCONNTIME")
    };
    assert!(has_age(&story));
    let ports = json!([{"name": "http", "port": 80, "protocol": "TCP", "appProtocol": "kubernetes.io/h2c"}]);
    story.edit("Service", "backend", json!({"spec": {"ports": ports}}));
    story.settle().await;
    assert!(!has_age(&story));
    let status = story.get("Gateway", "public")["status"].to_string();
    assert!(
        status.contains("give routes with h2c backends a Gateway of their own"),
        "{status}"
    );
    // Neither a restart nor an edit of the Gateway replaces the Pods.
    let spec = story.get("Deployment", "public-tyk")["spec"].take();
    story.restart().await;
    assert_eq!(story.settle().await, RESTART_READS);
    let listeners = json!([{"name": "other", "protocol": "HTTP", "port": 81}]);
    story.edit("Gateway", "public", json!({"spec": {"listeners": listeners}}));
    story.settle().await;
    assert_eq!(story.get("Deployment", "public-tyk")["spec"], spec);
    story.edit(
        "HTTPRoute",
        "shop",
        json!({"spec": {"parentRefs": [{"name": "another"}]}}),
    );
    story.settle().await;
    assert!(has_age(&story));
}

#[tokio::test(start_paused = true)]
async fn a_gateway_goes_over_to_an_autoscaler_with_the_pods_that_it_has() {
    let mut story = serving().await;
    let read = |story: &Story| story.get("Deployment", "public-tyk")["spec"]["replicas"].take();
    story.edit(
        "OperatorContext",
        "tyk",
        json!({"spec": {"managed": {"replicas": 2}}}),
    );
    story.settle().await;
    // When the Gateway opts out of its class's number, then its Pods stay
    support::put(&story.server, context("own", json!({"managed": {"replicas": 0}})));
    let reference = json!({"group": "tyk.tyk.io", "kind": "OperatorContext", "name": "own"});
    story.edit(
        "Gateway",
        "public",
        json!({"spec": {"infrastructure": {"parametersRef": reference}}}),
    );
    story.restart().await;
    story.settle().await;
    assert_eq!(read(&story), 2);
    // And each number of the autoscaler holds, also through a new Pod template
    for replicas in [4, 2, 3] {
        let scale = json!({"spec": {"replicas": replicas}});
        story
            .server
            .edit_as("autoscaler", "Deployment", "web", "public-tyk", scale);
        story.settle().await;
        story.edit(
            "OperatorContext",
            "own",
            json!({"spec": {"managed": {"drainSeconds": replicas}}}),
        );
        story.settle().await;
        assert_eq!(
            (read(&story), programmed(&story)),
            (json!(replicas), "True ".to_owned())
        );
    }
}

/// Makes the operator plan a new label for every object of the data plane, and returns while its first write is on the way.
async fn begin_slow_reconcile(story: &mut Story) {
    let first = Matcher::writes().resource("operatorcontexts").name("public-tyk");
    let delay = Fault::Delay(Duration::from_secs(4));
    story.server.fault(first, delay, Times::Count(1));
    let labels = json!({"spec": {"infrastructure": {"labels": {"team": "shop"}}}});
    story.edit("Gateway", "public", labels);
    story.pass(Duration::from_secs(2)).await;
}

#[tokio::test(start_paused = true)]
async fn a_credential_that_changes_during_a_reconcile_stays_and_replaces_the_pods() {
    let mut story = serving().await;
    let read_pod = |story: &Story| {
        story.get("Deployment", "public-tyk")["spec"]["template"]["metadata"]["annotations"].take()
    };
    let old = read_pod(&story);
    begin_slow_reconcile(&mut story).await;
    story.edit("Secret", "public-tyk", json!({"data": {"TYK_AUTH": "bmV3"}}));
    story.pass(Duration::from_secs(10)).await;
    let secret = story.get("Secret", "public-tyk");
    assert_eq!(secret["metadata"]["labels"]["team"], "shop");
    assert_eq!(secret["data"]["TYK_AUTH"], "bmV3");
    assert_ne!(read_pod(&story), old);
}

#[tokio::test(start_paused = true)]
async fn the_first_number_of_an_autoscaler_stays_although_it_comes_during_a_reconcile() {
    let mut story = serving().await;
    for replicas in [2, 0] {
        let spec = json!({"spec": {"managed": {"replicas": replicas}}});
        story.edit("OperatorContext", "tyk", spec);
        story.settle().await;
    }
    begin_slow_reconcile(&mut story).await;
    let scale = json!({"spec": {"replicas": 4}});
    story
        .server
        .edit_as("autoscaler", "Deployment", "web", "public-tyk", scale);
    story.pass(Duration::from_secs(10)).await;
    let deployment = story.get("Deployment", "public-tyk");
    assert_eq!(deployment["metadata"]["labels"]["team"], "shop");
    assert_eq!(deployment["spec"]["replicas"], 4);
}

#[tokio::test(start_paused = true)]
async fn a_credential_stays_although_the_running_reconcile_must_take_its_secret_over() {
    let mut story = serving().await;
    begin_slow_reconcile(&mut story).await;
    // A restore from a backup leaves no field with the operator.
    let mut restored = story.get("Secret", "public-tyk");
    restored["data"]["TYK_AUTH"] = json!("bmV3");
    for field in ["uid", "resourceVersion", "managedFields"] {
        restored["metadata"].as_object_mut().unwrap().remove(field);
    }
    story.server.delete("Secret", "web", "public-tyk");
    story.server.create(restored);
    story.pass(Duration::from_secs(10)).await;
    let secret = story.get("Secret", "public-tyk");
    assert_eq!(secret["metadata"]["labels"]["team"], "shop");
    assert_eq!(secret["data"]["TYK_AUTH"], "bmV3");
}

#[tokio::test(start_paused = true)]
async fn a_secret_that_loses_its_labels_gets_them_back_and_keeps_its_credentials() {
    let mut story = serving().await;
    let mut own = story.get("Secret", "public-tyk")["metadata"]["labels"].take();
    own.as_object_mut().unwrap().remove("team");
    story.edit(
        "Gateway",
        "public",
        json!({"spec": {"infrastructure": {"labels": {"team": "shop"}}}}),
    );
    story.settle().await;
    story.edit(
        "Secret",
        "public-tyk",
        json!({"metadata": {"labels": null}, "data": {"TYK_AUTH": "bmV3"}}),
    );
    story.pass(Duration::from_secs(10)).await;
    let secret = story.get("Secret", "public-tyk");
    assert_eq!(secret["metadata"]["labels"]["team"], "shop");
    assert_eq!(secret["data"]["TYK_AUTH"], "bmV3");
    // A restored label still goes when the plan drops it.
    story.edit("Gateway", "public", json!({"spec": {"infrastructure": null}}));
    story.pass(Duration::from_secs(10)).await;
    assert_eq!(story.get("Secret", "public-tyk")["metadata"]["labels"], own);
}
