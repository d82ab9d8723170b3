//! Reads everything that Kubernetes, Tyk and Garage store, and compares two such states.

use std::collections::{BTreeMap, BTreeSet};

use routewright_e2e::Result;
use routewright_e2e::install::operator::Operator;
use routewright_e2e::install::tyk::ORG;
use serde_json::{Value, json};

use crate::upgrade::site::{NAMESPACES, Site};

/// Stored things by name: `KIND NAMESPACE/NAME` in Kubernetes, `api ID`, `certificate ID`, `policy ID` and
/// `session NAMESPACE/NAME` in Tyk, `bucket ALIAS` and `key ID` in Garage.
pub(crate) type State = BTreeMap<String, Value>;

/// Replaces the operator's namespace, whose name differs in each run.
pub(crate) const OPERATOR_NAMESPACE: &str = "OPERATOR";

/// A kind of the recorded objects.
#[derive(Clone, Copy)]
pub(crate) struct Kind {
    pub(crate) name: &'static str,
    pub(crate) api_version: &'static str,
    pub(crate) plural: &'static str,
    pub(crate) has_conditions: bool,
}

const fn kind(
    name: &'static str,
    api_version: &'static str,
    plural: &'static str,
    has_conditions: bool,
) -> Kind {
    Kind {
        name,
        api_version,
        plural,
        has_conditions,
    }
}

const GARAGE: &str = "garage.rajsingh.info/v1beta1";
const GATEWAY: &str = "gateway.networking.k8s.io/v1";
const TYK: &str = "tyk.tyk.io/v1alpha1";

pub(crate) const KINDS: [Kind; 22] = [
    kind("Namespace", "v1", "namespaces", false),
    kind("ConfigMap", "v1", "configmaps", false),
    kind("Secret", "v1", "secrets", false),
    kind("Service", "v1", "services", false),
    kind("Deployment", "apps/v1", "deployments", false),
    kind("NetworkPolicy", "networking.k8s.io/v1", "networkpolicies", false),
    kind("PodDisruptionBudget", "policy/v1", "poddisruptionbudgets", false),
    kind("Lease", "coordination.k8s.io/v1", "leases", false),
    kind("Ingress", "networking.k8s.io/v1", "ingresses", false),
    kind(
        "GarageCluster",
        "garage.rajsingh.info/v1beta2",
        "garageclusters",
        true,
    ),
    kind("GarageReferenceGrant", GARAGE, "garagereferencegrants", false),
    kind("GarageBucket", GARAGE, "garagebuckets", true),
    kind("GarageKey", GARAGE, "garagekeys", true),
    kind("OperatorContext", TYK, "operatorcontexts", false),
    kind("TykOasApiDefinition", TYK, "tykoasapidefinitions", true),
    kind("GatewayClass", GATEWAY, "gatewayclasses", true),
    kind("Gateway", GATEWAY, "gateways", true),
    kind("ListenerSet", GATEWAY, "listenersets", true),
    kind("HTTPRoute", GATEWAY, "httproutes", true),
    kind("SecurityPolicy", TYK, "securitypolicies", true),
    kind("TykSession", TYK, "tyksessions", true),
    kind(
        "AuthenticationFilter",
        "routewright.dev/v1alpha1",
        "authenticationfilters",
        true,
    ),
];

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Returns the entries of one kind, without the kind in their names.
pub(crate) fn select<'a>(state: &'a State, kind: &'a str) -> impl Iterator<Item = (&'a str, &'a Value)> {
    let entries = state.iter();
    entries.filter_map(move |(name, value)| Some((name.strip_prefix(kind)?.strip_prefix(' ')?, value)))
}

pub(crate) async fn read(site: &Site, operator: &Operator) -> Result<State> {
    let mut state = read_objects(site, &KINDS, operator.ns()).await?;
    for (id, mut document) in site.tyk.apis().await? {
        // Tyk adds its own address there.
        document.as_object_mut().unwrap().remove("servers");
        state.insert(format!("api {id}"), document);
    }
    let listed = site
        .tyk
        .rest("GET", &format!("/tyk/certs?org_id={ORG}"), None)
        .await?;
    for id in items(&serde_json::from_slice::<Value>(&listed.body).unwrap()["certs"]) {
        state.insert(format!("certificate {}", text(id)), json!({}));
    }
    let listed = site.tyk.rest("GET", "/tyk/policies", None).await?;
    for policy in items(&serde_json::from_slice(&listed.body).unwrap()) {
        state.insert(format!("policy {}", text(&policy["id"])), policy.clone());
    }
    let mut sessions = State::new();
    for (name, object) in select(&state, "TykSession") {
        let session = read_session(site, object).await?;
        sessions.extend(session.map(|session| (format!("session {name}"), session)));
    }
    state.extend(sessions);
    state.extend(read_garage(site).await?);
    Ok(state)
}

/// Returns the hash under which the only Tyk of a TykSession has its key.
pub(crate) fn find_key_hash(object: &Value) -> &str {
    let record = text(&object["metadata"]["annotations"]["routewright.dev/tyk-access"]);
    record.split_once('=').unwrap().1.split_once('.').unwrap().0
}

pub(crate) async fn read_session(site: &Site, object: &Value) -> Result<Option<Value>> {
    let path = format!("/tyk/keys/{}?hashed=true", find_key_hash(object));
    let answer = site.tyk.rest("GET", &path, None).await?;
    assert!([200, 404].contains(&answer.status), "{}", answer.text());
    Ok((answer.status == 200).then(|| serde_json::from_slice(&answer.body).unwrap()))
}

/// Garage 2.2 does not list routing rules, and later versions list none as an empty list.
pub(crate) fn drop_empty_rules(bucket: &mut Value) {
    if let Some(Value::Object(website)) = bucket.get_mut("websiteConfig") {
        website.retain(|field, value| field != "routingRules" || *value != json!([]));
    }
}

/// Reads the objects of some kinds. Of the operator's namespace, only what the operator itself created counts.
pub(crate) async fn read_objects(site: &Site, kinds: &[Kind], operator_namespace: &str) -> Result<State> {
    let mut state = State::new();
    for kind in kinds {
        let root = if kind.api_version == "v1" { "api" } else { "apis" };
        let request = http::Request::get(format!("/{root}/{}/{}", kind.api_version, kind.plural));
        let list: Value = site.client.request(request.body(Vec::new()).unwrap()).await?;
        for mut object in items(&list["items"]).iter().cloned() {
            (object["apiVersion"], object["kind"]) = (json!(kind.api_version), json!(kind.name));
            // The API server fills this default in when it reads an object that was stored without a status.
            if object["status"] == json!({"observedGeneration": -1}) {
                object.as_object_mut().unwrap().remove("status");
            }
            let metadata = object["metadata"].as_object_mut().unwrap();
            metadata.remove("resourceVersion");
            let name = text(&metadata["name"]).to_owned();
            let mut managers = metadata.get("managedFields").into_iter().flat_map(items);
            let is_written = managers.any(|entry| text(&entry["manager"]).starts_with("routewright"));
            let path = match metadata.get("namespace").map(text) {
                None if kind.name != "Namespace" || name == "kube-system" => name,
                Some(ns) if NAMESPACES.contains(&ns) => format!("{ns}/{name}"),
                Some(ns) if ns == operator_namespace && is_written => {
                    metadata["namespace"] = json!(OPERATOR_NAMESPACE);
                    format!("{OPERATOR_NAMESPACE}/{name}")
                }
                _ => continue,
            };
            state.insert(format!("{} {path}", kind.name), object);
        }
    }
    state.retain(|name, _| !site.own.contains(name));
    Ok(state)
}

async fn read_garage(site: &Site) -> Result<State> {
    let get = async |call: &str| site.garage.admin("GET", &format!("/v2/{call}"), None).await;
    let pick = |value: &Value, fields: &str| -> Value {
        let fields = fields.split(' ').filter(|field| !value[field].is_null());
        fields.map(|field| (field, value[field].clone())).collect()
    };
    let (mut state, mut aliases) = (State::new(), BTreeMap::new());
    for listed in items(&get("ListBuckets").await?) {
        let id = text(&listed["id"]).to_owned();
        let mut bucket = get(&format!("GetBucketInfo?id={id}")).await?;
        drop_empty_rules(&mut bucket);
        let alias = bucket["globalAliases"][0].as_str().unwrap_or(&id).to_owned();
        let fields = "id globalAliases websiteConfig quotas lifecycleRules corsRules";
        state.insert(format!("bucket {alias}"), pick(&bucket, fields));
        aliases.insert(id, alias);
    }
    for listed in items(&get("ListKeys").await?) {
        let id = text(&listed["id"]);
        let found = get(&format!("GetKeyInfo?id={id}&showSecretKey=true")).await?;
        let mut key = pick(&found, "name secretAccessKey expiration permissions");
        // Garage sorts these by the ids that it assigned.
        let access = items(&found["buckets"]).iter().map(|bucket| {
            (
                aliases[text(&bucket["id"])].clone(),
                pick(bucket, "permissions localAliases"),
            )
        });
        key["buckets"] = access.collect();
        state.insert(format!("key {id}"), key);
    }
    Ok(state)
}

/// Lists the differences as lines `adds NAME`, `deletes NAME` and `changes NAME: FIELD`. Ignores the Lease, which the leader renews.
pub(crate) fn compare(old: &State, new: &State) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for name in old
        .keys()
        .chain(new.keys())
        .filter(|name| !name.starts_with("Lease "))
    {
        match (old.get(name), new.get(name)) {
            (Some(old), Some(new)) => {
                let fields = find_changes(old, new, "");
                lines.extend(fields.iter().map(|field| format!("changes {name}: {field}")));
            }
            (Some(_), None) => lines.extend([format!("deletes {name}")]),
            (None, _) => lines.extend([format!("adds {name}")]),
        }
    }
    lines
}

/// Gives an API of the stand-in the form in which Tyk Gateway returns it: with sorted targets, and the defaults of a JWT scheme.
pub(crate) fn normalize_api(stored: &mut Value) {
    let Some(api) = stored.get_mut("x-tyk-api-gateway") else {
        return;
    };
    if let Some(Value::Array(targets)) = api.pointer_mut("/upstream/loadBalancing/targets") {
        targets.sort_by(|a, b| text(&a["url"]).cmp(text(&b["url"])));
    }
    if let Some(Value::Object(scheme)) = api.pointer_mut("/server/authentication/securitySchemes/filter")
        && let Some(claim) = scheme.get("identityBaseField").cloned()
    {
        scheme.entry("subjectClaims").or_insert(json!([claim]));
        scheme.entry("jtiValidation").or_insert(json!({"enabled": false}));
    }
}

fn find_changes(old: &Value, new: &Value, path: &str) -> Vec<String> {
    // A document repeats its middleware for each method.
    let below = |key: &dyn std::fmt::Display| match path.ends_with(".operations") {
        true => format!("{path}.*"),
        false => format!("{path}.{key}"),
    };
    match (old, new) {
        _ if old == new => Vec::new(),
        // Every write changes these, and the audit log shows the writes.
        _ if path == ".metadata.managedFields" => Vec::new(),
        (Value::Object(a), Value::Object(b)) => {
            let keys: BTreeSet<&String> = a.keys().chain(b.keys()).collect();
            let changes = |key: &String| find_changes(&old[key], &new[key], &below(key));
            keys.into_iter().flat_map(changes).collect()
        }
        (Value::Array(a), Value::Array(b)) if a.len() == b.len() => (0..a.len())
            .flat_map(|n| find_changes(&a[n], &b[n], &below(&n)))
            .collect(),
        _ => vec![path.to_owned()],
    }
}

/// The operator records a slow answer of Tyk for the next leader, with or without an upgrade. Removes only those effects.
pub(crate) fn omit_slow_answers(effects: &mut BTreeSet<String>, after: &State) {
    let name = format!("{OPERATOR_NAMESPACE}/routewright-tyk-places");
    let record = after.get(&format!("ConfigMap {name}"));
    let data = record.and_then(|record| record["data"].as_object());
    let Some(data) = data.filter(|data| data.contains_key("lost")) else {
        return;
    };
    effects.remove(&format!("changes ConfigMap {name}: .data.lost"));
    effects.remove(&format!("writes Kubernetes: patch configmaps {name}"));
    if data.len() == 1 {
        effects.remove(&format!("adds ConfigMap {name}"));
    }
}
