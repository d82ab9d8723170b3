//! The findings of `check` about Kubernetes, the CRDs and Tyk's Pods, and the installations that `check` and `status` show.

use axum::{Router, extract::Request, response::IntoResponse as _};
use fake_apiserver::ResourceDef;
use kube::client::Body;
use serde_json::{Value, json};
use tower::ServiceExt as _;

use super::{
    commands::{accept_platform, add_route, condition},
    terminal::{Terminal, with_any_field},
};

const CRD: &str = "CustomResourceDefinition";
const CONTEXTS: &str = "operatorcontexts.tyk.tyk.io";

/// Puts a front before the API server for the answers that it lacks: this version, the selection of running Pods (all
/// Pods here run) and of events, and the proxy to an open-source Tyk without APIs.
pub(super) async fn add_front(terminal: &Terminal, version: &'static str) {
    let service = terminal.server.service_as("operator");
    let router = Router::new().fallback(move |request: Request| {
        let service = service.clone();
        async move {
            let (mut head, _) = request.into_parts();
            let path = head.uri.path();
            if path == "/version" || path.ends_with("/proxy/hello") {
                return axum::Json(json!({"gitVersion": version, "version": "v5.14.0"})).into_response();
            }
            if path.ends_with("/proxy/config") {
                let configuration = json!({
                    "enable_custom_domains": false, "http_server_options": {"enable_strict_routes": true, "enable_websockets": false},
                    "use_db_app_configs": true, "control_api_port": 0, "disable_ports_whitelist": false,
                    "security": {"private_certificate_encoding_secret": ""},
                });
                return axum::Json(configuration).into_response();
            }
            if path.contains("/proxy/tyk/") {
                let absent = axum::Json(json!({"status": "error", "message": "API not found"}));
                return (http::StatusCode::NOT_FOUND, absent).into_response();
            }
            if path.ends_with("/events") {
                head.uri = path.parse().unwrap();
            }
            head.uri = head
                .uri
                .to_string()
                .replace("status.phase%3DRunning", "")
                .parse()
                .unwrap();
            let answer = service
                .oneshot(http::Request::from_parts(head, Body::empty()))
                .await;
            answer.unwrap().map(axum::body::Body::new)
        }
    });
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    terminal
        .folder
        .kubeconfig(&format!("http://{}", listener.local_addr().unwrap()));
    tokio::spawn(async move { axum::serve(listener, router).await });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn check_judges_the_version_of_kubernetes() {
    let terminal = Terminal::new().await;
    terminal.server.delete("GatewayClass", "", "tyk");
    for (version, code, line) in [
        ("v1.32.9", 1, "✗ Version: TooOld"),
        ("v1.33.0-eks-4096722", 0, "✓ Version: v1.33.0-eks-4096722"),
        ("v1.36.3+k3s1", 0, "✓ Version: v1.36.3+k3s1"),
        ("v1.37.0", 0, "! Version: Untested"),
    ] {
        add_front(&terminal, version).await;
        terminal.run("check --pre").await.has(code, &[line, version]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn check_names_the_owner_of_a_crd_that_does_not_fit() {
    let terminal = Terminal::new().await;
    let server = &terminal.server;
    server.delete("GatewayClass", "", "tyk");
    let check = "check --pre";
    let fits = "✓ OperatorContext: tyk.tyk.io/v1alpha1, written by test";
    terminal.run(check).await.has(0, &[fits]);
    // When another Helm release brings the CRD without a field, then that is a warning
    let mut crd = server.get(CRD, "", CONTEXTS).unwrap();
    crd["metadata"]["annotations"] =
        json!({"meta.helm.sh/release-name": "tyk-operator", "meta.helm.sh/release-namespace": "tyk"});
    let fields = "/spec/versions/0/schema/openAPIV3Schema/properties/spec";
    *crd.pointer_mut(fields).unwrap() = json!({"type": "object", "properties": {"env": {"type": "object"}}});
    let mut crd = server.update(crd);
    let lacks = "the CRD, owned by Helm release tyk/tyk-operator, has no spec.dataPlane";
    terminal
        .run(check)
        .await
        .has(0, &["! OperatorContext: FieldMissing", lacks]);
    // When an installation needs the CRD, then the check fails
    terminal.add_deployment(json!([{"name": "ENABLE_TYK", "value": "true"}]));
    terminal
        .run(check)
        .await
        .has(1, &["✗ OperatorContext: FieldMissing", lacks]);
    // When the CRD keeps unknown fields, then it fits
    *crd.pointer_mut(fields).unwrap() =
        json!({"type": "object", "properties": {}, "x-kubernetes-preserve-unknown-fields": true});
    let mut crd = server.update(crd);
    terminal.run(check).await.has(0, &["✓ OperatorContext: "]);
    // When an older CRD refuses a field further down, then the check names it
    let old = json!({"type": "object", "properties": {"name": {"type": "string"}}});
    crd.pointer_mut(fields).unwrap()["properties"]["secretRef"] = old;
    let mut crd = server.update(crd);
    terminal.run(check).await.has(
        0,
        &["! OperatorContext: FieldMissing", "spec.secretRef.namespace"],
    );
    crd["spec"]["versions"][0]["served"] = json!(false);
    server.update(crd);
    let parts = [
        "✗ OperatorContext: VersionNotServed",
        "does not serve tyk.tyk.io/v1alpha1",
    ];
    terminal.run(check).await.has(1, &parts);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn check_reads_the_settings_of_tyk_from_the_pods_of_the_context() {
    // Given a Pod behind the Service of the context, and an unrelated Pod
    let terminal = Terminal::new().await;
    add_front(&terminal, "v1.36.3").await;
    accept_platform(&terminal);
    let selector = json!({"spec": {"selector": {"app.kubernetes.io/name": "gateway"}}});
    terminal.server.edit("Service", "tyk", "gateway", selector);
    let env = json!([
        {"name": "TYK_GW_ENABLECUSTOMDOMAINS", "value": "true"},
        {"name": "TYK_GW_HTTPSERVEROPTIONS_ENABLESTRICTROUTES", "value": "false"},
        {"name": "TYK_GW_HTTPSERVEROPTIONS_ENABLEPATHSUFFIXMATCHING", "value": "false"},
    ]);
    terminal.add_pod("cache", "redis", json!([]));
    terminal.add_pod("gateway-1", "gateway", env.clone());
    let parts = [
        "accepts the credential",
        "✓ enable_custom_domains of tyk/gateway",
        "✗ enable_strict_routes of tyk/gateway: SettingDisabled",
        "Set TYK_GW_HTTPSERVEROPTIONS_ENABLESTRICTROUTES=true",
        "! enable_path_suffix_matching of tyk/gateway: SettingDisabled",
        "! ndots of tyk/gateway: SearchDomainsFirst",
        "RES_OPTIONS=ndots:2",
        "! Search domains of tyk/gateway: SearchDomainsInherited",
    ];
    let one = terminal.run("check --pre").await;
    assert!(
        !one.has(1, &parts).out.contains("! Service tyk/gateway"),
        "{}",
        one.out
    );
    terminal.add_pod("gateway-2", "gateway", env);
    // The url names a Service, so only the marker is missing
    terminal
        .run("check --pre")
        .await
        .has(1, &["! Service tyk/gateway: NoReadinessMarker"]);
    let declared = json!({"spec": {"gateway": {"readinessMarker": true, "javascript": true}}});
    terminal.server.edit("OperatorContext", "tyk", "main", declared);
    let marked = terminal.run("check --pre").await;
    marked.has(1, &["? enable_jsvm of tyk/gateway"]);
    assert!(!marked.out.contains("! Service tyk/gateway"), "{}", marked.out);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn check_reads_the_configuration_of_tyk_only_if_every_pod_shows_it() {
    let terminal = Terminal::new().await;
    add_front(&terminal, "v1.36.3").await;
    accept_platform(&terminal);
    let selector = json!({"spec": {"selector": {"app.kubernetes.io/name": "gateway"}}});
    terminal.server.edit("Service", "tyk", "gateway", selector);
    let declared = json!({"spec": {"gateway": {"websockets": true, "hopPort": 9000}}});
    terminal.server.edit("OperatorContext", "tyk", "main", declared);
    let env = json!([{"name": "TYK_GW_ENABLECONFIGINSPECTION", "value": "true"}]);
    terminal.add_pod("gateway-1", "gateway", env);
    let parts = [
        "✗ enable_custom_domains of tyk/gateway: SettingDisabled",
        "✓ enable_strict_routes of tyk/gateway",
        "✗ enable_websockets of tyk/gateway: SettingDisabled",
        "✗ use_db_app_configs of tyk/gateway: SettingEnabled",
        "✗ ports_whitelist of tyk/gateway: SettingMissing",
        "! control_api_port of tyk/gateway: SettingMissing",
        "! private_certificate_encoding_secret of tyk/gateway: SettingMissing",
    ];
    terminal.run("check --pre").await.has(1, &parts);
    // When one Pod would pass the request to a route, then the command does not ask
    terminal.add_pod("gateway-2", "gateway", json!([]));
    let parts = [
        "? enable_custom_domains of tyk/gateway",
        "TYK_GW_ENABLECONFIGINSPECTION=true",
    ];
    terminal.run("check --pre").await.has(0, &parts);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn check_warns_of_settings_that_weaken_keys_limits_and_paths() {
    let terminal = Terminal::new().await;
    add_front(&terminal, "v1.36.3").await;
    accept_platform(&terminal);
    let selector = json!({"spec": {"selector": {"app.kubernetes.io/name": "gateway"}}});
    terminal.server.edit("Service", "tyk", "gateway", selector);
    let settings = [
        ("hash_key_function", "HASHKEYFUNCTION", ["", "murmur128"]),
        ("policy_path", "POLICIES_POLICYPATH", ["", "/policies"]),
        (
            "enable_fixed_window_rate_limiter",
            "ENABLEFIXEDWINDOWRATELIMITER",
            ["false", "true"],
        ),
        (
            "enable_hashed_keys_listing",
            "ENABLEHASHEDKEYSLISTING",
            ["false", "true"],
        ),
        (
            "disable_cached_session_state",
            "LOCALSESSIONCACHE_DISABLECACHESESSIONSTATE",
            ["false", "true"],
        ),
        (
            "skip_url_cleaning",
            "HTTPSERVEROPTIONS_SKIPURLCLEANING",
            ["true", "false"],
        ),
        ("proxy_default_timeout", "PROXYDEFAULTTIMEOUT", ["30", "3600"]),
        ("read_timeout", "HTTPSERVEROPTIONS_READTIMEOUT", ["120", "3600"]),
        ("write_timeout", "HTTPSERVEROPTIONS_WRITETIMEOUT", ["0", "600"]),
        ("enable_http2", "HTTPSERVEROPTIONS_ENABLEHTTP2", ["false", "true"]),
    ];
    for (index, mark) in ["!", "✓"].into_iter().enumerate() {
        let env = settings
            .map(|(_, name, values)| json!({"name": format!("TYK_GW_{name}"), "value": values[index]}));
        terminal.add_pod("gateway-1", "gateway", json!(env));
        let printed = terminal.run("check --pre").await;
        for (setting, ..) in settings {
            printed.has(0, &[&format!("{mark} {setting} of tyk/gateway")]);
        }
        terminal.server.delete("Pod", "tyk", "gateway-1");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn check_and_translate_name_each_void_or_wide_entry_of_a_grant() {
    let terminal = Terminal::new().await;
    add_front(&terminal, "v1.36.3").await;
    accept_platform(&terminal);
    let grant = json!({
        "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageReferenceGrant",
        "metadata": {"namespace": "shop", "name": "teams"},
        "spec": {
            "from": [{"kind": "GarageKey", "namespace": "a"}, {"kind": "GarageKey", "namespace": "b", "group": "g"}],
            "to": [{"kind": "GarageCluster", "group": "g"}, {"kind": "GarageBucket", "name": ""}],
        },
    });
    std::fs::write(terminal.folder.0.join("grant.json"), grant.to_string()).unwrap();
    terminal.server.create(grant);
    for line in [
        "check --pre",
        "translate -f grant.json",
        "translate --from-cluster",
    ] {
        let printed = terminal.run(line).await;
        let text = format!("{}{}", printed.has(0, &[]).out, printed.error);
        for part in [
            "shop/teams",
            "spec.from[1] permits nothing",
            "spec.to[0] permits nothing",
            "spec.to[1] has no name",
        ] {
            assert!(text.contains(part), "{line}: no {part:?} in {text}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn check_asks_no_tyk_for_a_managed_class() {
    let terminal = Terminal::new().await;
    add_front(&terminal, "v1.36.3").await;
    accept_platform(&terminal);
    let managed = json!({"spec": {"managed": {}, "env": null, "secretRef": null, "dataPlane": null}});
    terminal.server.edit("OperatorContext", "tyk", "main", managed);
    terminal
        .run("check --pre")
        .await
        .has(0, &["✓ Tyk of OperatorContext tyk/main: managed"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_has_the_same_value_as_yaml_and_as_json() {
    let terminal = Terminal::new().await;
    accept_platform(&terminal);
    terminal.add_deployment(json!([{"name": "ENABLE_TYK", "value": "true"}]));
    // YAML reads this version as a number, and this reason as a boolean, unless they are quoted.
    let labels = json!({"metadata": {"labels": {"app.kubernetes.io/version": "1.10"}}});
    terminal.server.edit("Deployment", "tyk", "rw", labels);
    add_route(&terminal, 1, condition("Accepted", "False", "No", ""));
    let json = terminal.run("status -o json").await.json();
    assert_eq!(json["operators"][0]["version"], "1.10");
    let yaml = terminal.run("status -o yaml").await;
    yaml.has(0, &["\noperators:\n"]);
    assert_eq!(serde_saphyr::from_str::<Value>(&yaml.out).unwrap(), json);
}

/// Adds a Deployment without a ready replica. Its Pods would use the ServiceAccount `rw`.
fn add_installation(terminal: &Terminal, namespace: &str, label: &str) {
    let labels = json!({"app.kubernetes.io/name": label});
    let pod = json!({"serviceAccountName": "rw", "containers": [{"name": "routewright"}]});
    terminal.server.create(json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"namespace": namespace, "name": "rw", "labels": labels},
        "spec": {"replicas": 1, "selector": {"matchLabels": labels}, "template": {"spec": pod}},
    }));
}

fn add_binding(terminal: &Terminal, namespace: &str, label: &str) {
    terminal.server.create(json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding",
        "metadata": {"name": format!("{label}-{namespace}"), "labels": {"app.kubernetes.io/name": label}},
        "subjects": [{"kind": "ServiceAccount", "namespace": namespace, "name": "rw"}],
    }));
}

async fn list_operators(terminal: &Terminal) -> Vec<Value> {
    let status = terminal.run("status -o json").await.json();
    let operators = status["operators"].as_array().unwrap().iter();
    operators.map(|operator| operator["name"].clone()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tenants_lookalike_is_marked_and_neither_fails_nor_hides_an_installation() {
    // The second label is that of a release with nameOverride.
    for label in ["routewright", "edge"] {
        // Given an installation, and a lookalike whose ServiceAccount has a binding for another purpose
        let terminal = Terminal::new().await;
        let (server, group) = (&terminal.server, "rbac.authorization.k8s.io");
        let bindings = ResourceDef::custom(group, "v1", "ClusterRoleBinding", "clusterrolebindings");
        server.serve(with_any_field(bindings.cluster_scoped()));
        server.delete("GatewayClass", "", "tyk");
        add_installation(&terminal, "shop", "routewright");
        add_binding(&terminal, "shop", "metrics-reader");
        add_installation(&terminal, "tyk", label);
        add_binding(&terminal, "tyk", label);
        server.edit("Deployment", "tyk", "rw", json!({"status": {"readyReplicas": 1}}));
        server.deny("operator", "get", "leases");
        let parts = ["✓ Deployment tyk/rw", "! Deployment shop/rw: Unverified"];
        terminal.run("check").await.has(0, &parts);
        terminal.run("status").await.has(0, &parts);
        assert_eq!(list_operators(&terminal).await, ["tyk/rw"]);
        if label == "routewright" {
            // When the user may not list bindings, then the command judges both and says so
            let rule = server.deny("operator", "list", "clusterrolebindings");
            let parts = ["✗ Deployment shop/rw", "? Origin of the Deployments"];
            terminal.run("check").await.has(1, &parts);
            server.undeny(rule);
            // When an administrator installs the second one, then both count
            add_binding(&terminal, "shop", label);
            assert_eq!(list_operators(&terminal).await, ["shop/rw", "tyk/rw"]);
        }
    }
}
