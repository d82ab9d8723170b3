//! The values that fit the chart into a cluster, as text: each value has an effect, common settings reach every object, and
//! every Pod may work in a namespace that denies all traffic. No cluster.

use std::collections::BTreeSet;
use std::fs;

use routewright_e2e::base::env::repository;
use serde_json::{Value, json};

use crate::chart::documents::value_paths;
use crate::chart::text::{render, render_values};

fn read_cases() -> Vec<Value> {
    serde_saphyr::from_str(include_str!("value-cases.yaml")).unwrap()
}

fn set(values: &mut Value, path: &str, value: &Value) {
    *path.split('.').fold(values, |section, key| &mut section[key]) = value.clone();
}

/// Whether `whole` has every field and every element of `part`.
fn contains(whole: &Value, part: &Value) -> bool {
    match (whole, part) {
        (Value::Object(whole), Value::Object(part)) => part
            .iter()
            .all(|(key, inner)| whole.get(key).is_some_and(|found| contains(found, inner))),
        (Value::Array(whole), Value::Array(part)) => part
            .iter()
            .all(|inner| whole.iter().any(|found| contains(found, inner))),
        _ => whole == part,
    }
}

/// The Pod, or the template of the Pods, of an object.
fn pod_of(object: &Value) -> Option<&Value> {
    match object["kind"].as_str()? {
        "Pod" => Some(object),
        "Deployment" | "Job" => object.pointer("/spec/template"),
        _ => None,
    }
}

/// The value at a place of value-cases.yaml, for each object that the place covers.
fn find<'a>(objects: &'a [Value], place: &str) -> Vec<&'a Value> {
    let (which, pointer) = place.split_at(place.find('/').unwrap_or(place.len()));
    let root = |object: &'a Value| match (which, object["kind"].as_str().unwrap()) {
        ("pods", _) | ("operator", "Deployment") | ("jobs", "Job") | ("test", "Pod") => pod_of(object),
        (_, kind) => (which == kind || which == title(object)).then_some(object),
    };
    let roots = objects.iter().filter_map(root);
    roots
        .map(|root| root.pointer(pointer).unwrap_or(&Value::Null))
        .collect()
}

fn title(object: &Value) -> String {
    format!("{} {}", object["kind"], object["metadata"]["name"]).replace('"', "")
}

#[test]
#[ignore = "needs Helm"]
fn each_value_has_its_effect() {
    for group in read_cases() {
        let (mut values, cases) = (group["base"].clone(), group["values"].as_object().unwrap());
        let before = render_values(&values).unwrap();
        for (path, case) in cases {
            set(&mut values, path, &case["set"]);
        }
        let after = render_values(&values).unwrap();
        for (path, case) in cases {
            let holds = |found: &[&Value]| match case["absent"] == true {
                true => found.iter().all(|value| value.is_null()),
                false => {
                    let wanted = case.get("has").unwrap_or(&case["set"]);
                    !found.is_empty() && found.iter().all(|value| contains(value, wanted))
                }
            };
            let places = case["at"].as_array().filter(|places| !places.is_empty());
            for place in places.unwrap().iter().map(|place| place.as_str().unwrap()) {
                let found = find(&after, place);
                assert!(holds(&found), "{path}: {place} is {}", json!(found));
                assert!(!holds(&find(&before, place)), "{path}: {place} is so by default");
            }
        }
    }
}

#[test]
fn no_value_is_without_a_test() {
    // Given the values of value-cases.yaml, and those that a test of this program passes as `path=value`
    let cases = read_cases();
    let cased: BTreeSet<&String> = cases
        .iter()
        .flat_map(|group| group["values"].as_object().unwrap().keys())
        .collect();
    let files = fs::read_dir(repository().join("e2e/tests/chart")).unwrap();
    let sources: String = files
        .map(|entry| entry.unwrap().path())
        .filter(|file| file.extension().is_some_and(|extension| extension == "rs"))
        .map(|file| fs::read_to_string(file).unwrap())
        .collect();
    let is_passed = |path: &str| {
        let mut spellings = ["\"", ","]
            .into_iter()
            .flat_map(|before| ["=", ".", "["].map(|after| format!("{before}{path}{after}")));
        spellings.any(|spelling| sources.contains(&spelling))
    };
    // Then they are all the values of the chart
    let paths = value_paths();
    let untested: Vec<_> = paths
        .iter()
        .filter(|path| !cased.contains(path) && !is_passed(path))
        .collect();
    assert!(
        untested.is_empty(),
        "add {untested:?} to e2e/tests/chart/value-cases.yaml"
    );
}

/// Values that render every template.
fn everything() -> Value {
    let mut values = json!({"hooksRunBy": "argocd", "replicaCount": 2});
    set(
        &mut values,
        "tyk.hostnameOwners.gatewayNamespaces",
        &json!(["tyk"]),
    );
    let switches = value_paths()
        .into_iter()
        .filter(|path| path.ends_with(".enabled"));
    for path in switches.filter(|path| path != "podMonitor.enabled") {
        set(&mut values, &path, &json!(true));
    }
    values
}

#[test]
#[ignore = "needs Helm"]
fn common_settings_and_the_namespace_reach_every_object() {
    let mut wide = everything();
    wide["commonLabels"] = json!({"cost": "42"});
    wide["commonAnnotations"] = json!({"owner": "web"});
    wide["namespaceOverride"] = json!("other");
    wide["extraObjects"] = json!([{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "a"}}]);
    // Some objects exist only with watched namespaces, or in place of others.
    let mut narrow = wide.clone();
    narrow["watchNamespaces"] = json!(["team"]);
    for implying in ["managed", "policies", "sessions"] {
        narrow["tyk"][implying]["enabled"] = json!(false);
    }
    narrow["prometheusRule"]["selector"] = json!("job=\"a\"");
    for (section, enabled) in [("tyk", false), ("serviceMonitor", false), ("podMonitor", true)] {
        narrow[section]["enabled"] = json!(enabled);
    }
    for object in [wide, narrow]
        .iter()
        .flat_map(|values| render_values(values).unwrap())
    {
        let (title, metadata) = (title(&object), &object["metadata"]);
        assert_eq!(metadata["labels"]["cost"], "42", "{title}");
        assert_eq!(metadata["annotations"]["owner"], "web", "{title}");
        // The release's own namespace is in no name, subject, selector or query. Only the Job that checks the release names it.
        let text = object.to_string().replace("--helm-release=ns1/", "");
        assert!(
            !text.contains("ns1"),
            "{title}: use the template routewright.namespace"
        );
    }
}

#[test]
#[ignore = "needs Helm"]
fn every_pod_may_work_in_a_namespace_that_denies_all_traffic() {
    // The test cluster does not enforce NetworkPolicies, so this test evaluates them.
    let mut values = everything();
    values["proxy"] = json!({"url": "http://proxy.test:3128"});
    values["podLabels"] = json!({"app.kubernetes.io/name": "routewright", "team": "web"});
    let objects = render_values(&values).unwrap();
    let hook =
        |object: &Value, key: &str| object["metadata"]["annotations"][format!("helm.sh/{key}")].clone();
    let weight = |object: &Value| {
        hook(object, "hook-weight")
            .as_str()
            .map(|text| text.parse::<i32>().unwrap())
    };
    let selects =
        |selector: &Value, pod: &Value| contains(&pod["metadata"]["labels"], &selector["matchLabels"]);
    // The rules of the policies that exist when the object's Pod starts, and that select the Pod.
    let rules = |object: &Value, direction: &str| -> Vec<Value> {
        let policies = find(&objects, "NetworkPolicy").into_iter().filter(|policy| {
            let is_earlier = weight(policy).is_none() || weight(policy) < weight(object);
            let exists = hook(policy, "hook") == hook(object, "hook") && is_earlier;
            exists && selects(&policy["spec"]["podSelector"], pod_of(object).unwrap())
        });
        policies
            .flat_map(|policy| policy["spec"][direction].as_array().cloned().unwrap_or_default())
            .collect()
    };
    let operator = find(&objects, "Deployment")[0];
    let mut seen = BTreeSet::new();
    for object in objects.iter().filter(|object| pod_of(object).is_some()) {
        let expected: &[i64] = match title(object).as_str() {
            "Deployment routewright" => &[53, 443, 3000, 3128, 3903, 5353, 6443, 8080, 63096],
            "Job routewright-tyk-cleanup" => &[53, 443, 3000, 3128, 5353, 6443, 8080, 63096],
            "Pod routewright-test" => &[53, 5353, 8081],
            _ => &[53, 443, 5353, 6443],
        };
        let mut ports = BTreeSet::new();
        for rule in rules(object, "egress") {
            let peer = rule.pointer("/to/0/podSelector");
            assert!(
                peer.is_none_or(|peer| selects(peer, pod_of(operator).unwrap())),
                "{rule}"
            );
            ports.extend(
                rule["ports"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(|port| port["port"].as_i64().unwrap()),
            );
        }
        assert_eq!(Vec::from_iter(ports), expected, "{}", title(object));
        // No Service or disruption budget takes a hook's Pod for the operator.
        let is_operator = selects(&operator["spec"]["selector"], pod_of(object).unwrap());
        assert_eq!(is_operator, object == operator, "{}", title(object));
        seen.insert(title(object));
    }
    assert!(seen.len() >= 4, "{seen:?}");
    // And the operator accepts the Pod of `helm test`
    assert!(rules(operator, "ingress").contains(&json!({"ports": [{"protocol": "TCP", "port": 8081}]})));
}

#[test]
#[ignore = "needs Helm"]
fn the_jobs_inherit_nothing_that_keeps_them_from_running() {
    let mut values = everything();
    values["affinity"] = json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": []}});
    values["extraContainers"] = json!([{"name": "sidecar"}]);
    values["initContainers"] = json!([{"name": "first"}]);
    values["extraEnv"] =
        json!([{"name": "A", "valueFrom": {"secretKeyRef": {"name": "of-the-release", "key": "a"}}}]);
    values["extraVolumes"] = json!([{"name": "b", "configMap": {"name": "of-the-release"}}]);
    values["serviceAccount"] = json!({"create": false, "name": "existing"});
    let objects = render_values(&values).unwrap();
    for pod in find(&objects, "jobs/spec") {
        assert!(
            pod["affinity"].is_null() && pod["initContainers"].is_null(),
            "{pod}"
        );
        assert_eq!(pod["containers"].as_array().unwrap().len(), 1);
        assert_eq!(pod["serviceAccountName"], "existing");
    }
    // The Job that runs after the release's objects are deleted does not wait for them; the operator does.
    let optional = json!({
        "containers": [{"env": [{"valueFrom": {"secretKeyRef": {"optional": true}}}]}],
        "volumes": [{"configMap": {"optional": true}}],
    });
    assert!(contains(
        find(&objects, "Job routewright-cleanup/spec/template/spec")[0],
        &optional
    ));
    assert!(!find(&objects, "operator")[0].to_string().contains("optional"));
}

#[test]
#[ignore = "needs Helm"]
fn a_release_for_tyk_alone_has_no_object_of_garage() {
    let of_garage = |sets: &[&str]| -> Vec<String> {
        let objects = render(sets).unwrap();
        let named = objects
            .iter()
            .filter(|object| object.to_string().contains("garage.rajsingh.info"));
        named.map(title).collect()
    };
    assert_eq!(of_garage(&["tyk.enabled=true", "hooksRunBy=argocd"]), [""; 0]);
    assert_eq!(of_garage(&["tyk.definitions=true"]), [""; 0]);
    // The CRDs come with Garage's half, or when the user asks for them
    let crd = "CustomResourceDefinition garagebuckets.garage.rajsingh.info".to_owned();
    for set in ["ingress.enabled=true", "crds.garage.enabled=true"] {
        assert!(of_garage(&["tyk.enabled=true", set]).contains(&crd), "{set}");
    }
    // And a tool that prunes does not delete them when that half is turned off
    let objects =
        render_values(&json!({"commonAnnotations": {"argocd.argoproj.io/sync-options": "Replace=true"}}))
            .unwrap();
    let kept = json!({
        "argocd.argoproj.io/sync-options": "Prune=false,Delete=false,Replace=true",
        "kustomize.toolkit.fluxcd.io/prune": "disabled",
    });
    assert!(contains(
        find(&objects, &format!("{crd}/metadata/annotations"))[0],
        &kept
    ));
}

#[test]
#[ignore = "needs Helm"]
fn duplicates_and_contradictions_are_resolved_or_refused_by_name() {
    let twice = json!([{"name": "a"}, {"name": "a"}]);
    for (values, message) in [
        (json!({"ingress": {"enabled": "true"}}), "/ingress/enabled"),
        (json!({"rbac": {"create": 0}}), "/rbac/create"),
        (
            json!({"jobs": {"extraEnv": twice}}),
            "jobs.extraEnv: a is there twice",
        ),
        (json!({"extraVolumes": twice}), "extraVolumes: a is there twice"),
        (
            json!({"initContainers": [{"name": "routewright"}]}),
            "routewright is there twice",
        ),
        (
            json!({"commonLabels": {"app.kubernetes.io/name": "x"}}),
            "commonLabels: the label",
        ),
        (
            json!({"commonAnnotations": {"helm.sh/hook": "test"}}),
            "helm.sh/hook",
        ),
        (
            json!({"hooksRunBy": "argocd", "jobs": {"podLabels": {"app.kubernetes.io/name": "routewright"}}}),
            "jobs.podLabels: the label",
        ),
        (
            json!({"extraArgs": ["--tyk-cluster-id=x"]}),
            "would not reach the clean-up Jobs",
        ),
        (
            json!({"extraObjects": ["a: [b"]}),
            "extraObjects[0]: must be an object",
        ),
        (
            json!({"serviceAccount": {"create": false}}),
            "needs serviceAccount.name",
        ),
        (
            json!({"strategy": {"type": "RollingUpdate"}, "leaderElection": {"enabled": false}}),
            "strategy: a rolling update",
        ),
        (
            json!({"podMonitor": {"enabled": true}, "serviceMonitor": {"enabled": true}}),
            "choose one",
        ),
        (json!({"probes": {"port": 8080}}), "must differ"),
        (
            json!({"tyk": {"enabled": true}, "crds": {"keep": false}}),
            "needs crds.garage.enabled",
        ),
        (
            json!({"proxy": {"url": "http://me:password@proxy.test"}}),
            "/proxy/url",
        ),
        (
            json!({"proxy": {"credentialsSecret": {"name": "a"}}}),
            "needs proxy.url",
        ),
        (
            json!({"clusterDomain": ".Cluster.local."}),
            "clusterDomain: write a domain",
        ),
        (
            json!({"global": {"imageRegistry": "https://mirror.test"}}),
            "and no scheme",
        ),
    ] {
        let error = render_values(&values).unwrap_err();
        assert!(error.contains(message), "{values}: {error}");
    }
    // The parser of the renderings refuses a duplicate key.
    let objects = render_values(&json!({
        "commonLabels": {"team": "all", "helm.sh/chart": "x"}, "podLabels": {"team": "pod"},
        "commonAnnotations": {"owner": "all"}, "deploymentAnnotations": {"owner": ""},
        "imagePullSecrets": [{"name": "a"}], "global": {"imagePullSecrets": ["a"], "imageRegistry": "mirror.test"},
        "image": {"repository": "team/rw", "tag": "1"},
        "proxy": {"url": "http://proxy.test"}, "extraEnv": [{"name": "NO_PROXY", "value": "*"}], "hostNetwork": true,
    }))
    .unwrap();
    for (place, expected) in [
        ("operator/metadata/labels/team", json!("pod")),
        ("Deployment/metadata/labels/team", json!("all")),
        ("Deployment/metadata/annotations", json!({"owner": ""})),
        ("operator/spec/imagePullSecrets", json!([{"name": "a"}])),
        ("operator/spec/containers/0/image", json!("mirror.test/team/rw:1")),
        (
            "Deployment/spec/strategy/rollingUpdate",
            json!({"maxSurge": 0, "maxUnavailable": 1}),
        ),
    ] {
        assert_eq!(find(&objects, place), [&expected], "{place}");
    }
    let variables = find(&objects, "operator/spec/containers/0/env")[0]
        .as_array()
        .unwrap();
    let exceptions: Vec<&Value> = variables
        .iter()
        .filter(|variable| variable["name"] == "NO_PROXY")
        .collect();
    assert_eq!(exceptions, [&json!({"name": "NO_PROXY", "value": "*"})]);
}

#[test]
#[ignore = "needs Helm"]
fn the_managed_settings_lose_their_nulls_and_keep_the_empty_values_with_a_meaning() {
    let kept = json!({
        "replicas": 0, "javascript": false, "resources": {}, "telemetry": {"endpoint": ""},
        "pod": {"tolerations": [], "topologySpreadConstraints": [{"labelSelector": {}}]},
    });
    let mut settings = kept.clone();
    for path in [
        "image",
        "misspelt",
        "service.type",
        "redis.resources.limits",
        "pod.nodeSelector.pool",
    ] {
        set(&mut settings, path, &Value::Null);
    }
    let objects =
        render_values(&json!({"tyk": {"managed": {"enabled": true, "settings": settings}}})).unwrap();
    assert_eq!(find(&objects, "OperatorContext/spec/managed"), [&kept]);
    assert!(!json!(objects).to_string().contains("settings.misspelt"));
}
