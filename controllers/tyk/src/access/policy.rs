//! Turns a SecurityPolicy and the APIs of its routes into one policy of Tyk for each gateway.

use std::{collections::BTreeSet, sync::Arc};

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use kube::ResourceExt as _;
use routewright_crds::{SecurityPolicy, tyk_access::AccessRight};
use serde_json::{Map, Value, json};

use super::{AccessFault, authentication::Authentication, refuse_foreign, refuse_unknown};
use crate::{
    digest::hash_fields,
    objects::{Key, Quoted, text::is_object_name},
    translate::{OasApi, identity},
    verdict::{Connection, Mode, RouteVerdict},
};

/// Begins the id under which sync knows a policy. Tyk's id follows.
pub const POLICY_ID: &str = "gwapi-policy-";
/// The root key of such a document, whose value is the policy.
pub const POLICY: &str = "x-tyk-policy";
/// Begins the metadata of policies and keys that Routewright keeps for itself.
pub(crate) const RESERVED: &str = "routewright-";

/// Tyk admits a client without any rights to every API, so a policy without APIs names this one.
const NO_API: &str = "routewright-no-api";
const MAX_ROUTES: usize = 256;
/// The most bytes of tags and metadata, which Tyk copies into every session.
const MAX_LABEL_BYTES: usize = 4096;

/// Returns the id that a definition gives to the policy of its tokens: that of Tyk Operator, unless it is too long for a file.
pub fn identify_jwt_policy(policy: &Key) -> String {
    let id = BASE64_URL_SAFE_NO_PAD.encode(policy.to_string());
    match id.len() <= 200 {
        true => id,
        false => hash_fields([policy.to_string().as_str()], 20),
    }
}

/// Returns the SecurityPolicy behind an id of [`identify_jwt_policy`], if the id shows it.
pub fn find_jwt_policy(id: &str) -> Option<Key> {
    let text = String::from_utf8(BASE64_URL_SAFE_NO_PAD.decode(id).ok()?).ok()?;
    let (namespace, name) = text.split_once('/')?;
    is_object_name(name).then(|| Key::new(namespace, name))
}

/// Returns the id of a policy for keys. Whoever knows it can mint a key through a JWT route of their own, so it ends in the uid,
/// which other tenants cannot see.
pub fn identify_key_policy(policy: &SecurityPolicy) -> String {
    let uid = policy.uid().unwrap_or_else(|| "UID".to_owned());
    format!("{}.{uid}", identify_jwt_policy(&Key::of(policy)))
}

/// Returns the route that an entry names, in whichever namespace.
fn find_route(entry: &AccessRight, own: &str) -> Option<Key> {
    let namespace = entry
        .namespace
        .as_deref()
        .filter(|namespace| !namespace.is_empty());
    let kind = entry
        .kind
        .as_deref()
        // A misspelt kind must lead to a fault, and not hand the policy to Tyk Operator.
        .filter(|kind| kind.to_ascii_lowercase().contains("route"))?;
    Some(Key::of_route(
        kind == "GRPCRoute",
        namespace.unwrap_or(own),
        &entry.name,
    ))
}

fn list_entries(policy: &SecurityPolicy) -> &[AccessRight] {
    policy.spec.access_rights_array.as_deref().unwrap_or_default()
}

/// Lists the routes that a policy names, in the order of its entries.
pub fn list_routes(policy: &SecurityPolicy) -> Vec<Key> {
    let own = policy.metadata.namespace.as_deref().unwrap_or_default();
    list_entries(policy)
        .iter()
        .take(MAX_ROUTES)
        .filter_map(|entry| find_route(entry, own))
        .collect()
}

/// What the cluster has under the name of a route.
#[derive(Clone, Debug, PartialEq)]
pub enum NamedRoute {
    /// No route.
    Missing,
    /// A route without a Gateway of this installation.
    Foreign,
    /// A route of this installation.
    Ours(Arc<RouteVerdict>),
}

/// Whether this installation manages a policy: it names one of our routes, or only routes that nobody has created yet.
pub fn is_claimed(policy: &SecurityPolicy, routes: &[(Key, NamedRoute)]) -> bool {
    let is_waiting = !routes.is_empty()
        && routes.len() == list_entries(policy).len()
        && routes.iter().all(|(_, route)| *route == NamedRoute::Missing)
        && !policy.spec.other.contains_key("contextRef");
    is_waiting
        || routes
            .iter()
            .any(|(_, route)| matches!(route, NamedRoute::Ours(_)))
}

fn check_entry(index: usize, entry: &AccessRight, own: &str) -> Vec<AccessFault> {
    let path = format!("spec.access_rights_array[{index}]");
    let mut faults = refuse_unknown(&path, &entry.other);
    faults.extend(refuse_foreign(&path, entry.namespace.as_deref(), own));
    let mut refuse = |text: &str| faults.push(AccessFault::invalid(format!("{path}.{text}")));
    if !matches!(entry.kind.as_deref(), Some("HTTPRoute" | "GRPCRoute")) {
        refuse("kind: must be HTTPRoute or GRPCRoute; move other entries to a policy of their own");
    }
    if !is_object_name(&entry.name) {
        refuse("name: is no name of a route; correct it");
    }
    if entry
        .versions
        .iter()
        .flatten()
        .any(|version| version != "Default")
    {
        refuse("versions: a route has no versions; remove the field");
    }
    faults
}

/// Lists the faults of the spec alone. With any, Tyk keeps the policy as it was last written.
pub fn check_policy(policy: &SecurityPolicy) -> Vec<AccessFault> {
    let spec = &policy.spec;
    let own = policy.metadata.namespace.as_deref().unwrap_or_default();
    let mut faults = refuse_unknown("spec", &spec.other);
    let entries = list_entries(policy).iter().take(MAX_ROUTES).enumerate();
    faults.extend(entries.flat_map(|(index, entry)| check_entry(index, entry, own)));
    let mut refuse = |text: String| faults.push(AccessFault::invalid(format!("spec.{text}")));
    if list_entries(policy).len() > MAX_ROUTES {
        refuse(format!(
            "access_rights_array: must have at most {MAX_ROUTES} entries; split the policy"
        ));
    }
    for (field, _) in [("rate", spec.rate), ("quota_max", spec.quota_max)]
        .into_iter()
        .filter(|(_, limit)| limit.is_some_and(|limit| limit < -1))
    {
        refuse(format!(
            "{field}: must not be below -1; remove the field for no limit"
        ));
    }
    if spec.rate > Some(0) && spec.per <= Some(0) {
        refuse("per: must be at least 1 when rate is set; give the period in seconds".to_owned());
    }
    for (name, _) in spec
        .meta_data
        .iter()
        .flatten()
        .filter(|(name, _)| name.starts_with(RESERVED))
    {
        refuse(format!(
            "meta_data.{}: names that begin with {RESERVED} are reserved; rename it",
            Quoted(name)
        ));
    }
    if json!([spec.name, spec.tags, spec.meta_data]).to_string().len() > MAX_LABEL_BYTES {
        refuse(format!(
            "meta_data: must have at most {MAX_LABEL_BYTES} bytes, with name and tags; shorten them"
        ));
    }
    faults
}

/// One API of a route in one Tyk.
#[derive(Clone, Debug, PartialEq)]
pub struct RouteApi {
    /// The route.
    pub route: Key,
    /// The Tyk.
    pub connection: Arc<Connection>,
    /// The id of the API.
    pub id: String,
    /// The credential that it demands.
    pub authentication: Authentication,
}

/// Lists the APIs that the verdicts of these routes ask for.
pub fn list_planned(routes: &[(Key, NamedRoute)]) -> Vec<RouteApi> {
    let mut apis = Vec::new();
    for (route, named) in routes {
        let NamedRoute::Ours(verdict) = named else {
            continue;
        };
        // The APIs of a route mostly share one definition, which is parsed once.
        let mut last = (None, Authentication::Open);
        for plan in &verdict.apis {
            if let Some(base) = plan.base.as_ref().filter(|base| last.0 != Some(*base)) {
                last = (Some(base), Authentication::of(&base.document.value()));
            }
            apis.push(RouteApi {
                route: route.clone(),
                connection: Arc::clone(&plan.connection),
                id: identity(plan),
                authentication: plan.base.as_ref().map_or(Authentication::Open, |_| last.1),
            });
        }
    }
    apis
}

/// The policy for one Tyk.
#[derive(Clone, Debug, PartialEq)]
pub struct Grant {
    /// The Tyk.
    pub connection: Arc<Connection>,
    /// The APIs that the policy opens there.
    pub apis: BTreeSet<String>,
}

/// All that a valid policy asks for.
#[derive(Clone, Debug, PartialEq)]
pub struct Granted {
    /// The id of the policy in Tyk.
    pub id: String,
    /// The policy is one for tokens.
    pub is_jwt: bool,
    /// One for each open-source gateway that serves one of the routes.
    pub grants: Vec<Grant>,
    /// The routes that the policy opens.
    pub routes: Vec<Key>,
    /// The entries that open nothing. The other entries hold.
    pub faults: Vec<AccessFault>,
}

/// Explains why an entry opens nothing, or not all of its route. `kind` is the credential of the policy.
fn judge_entry(
    named: &NamedRoute,
    apis: &[&RouteApi],
    kind: Option<Authentication>,
) -> Option<(&'static str, &'static str)> {
    let mut demands = apis
        .iter()
        .map(|api| api.authentication)
        .filter(|one| *one != Authentication::Open);
    Some(match named {
        NamedRoute::Missing => ("RouteNotFound", "does not exist; create it, or remove the entry"),
        NamedRoute::Foreign => (
            "RouteNotFound",
            "has no Gateway of this operator; correct its parentRefs",
        ),
        _ if apis.is_empty() => ("RouteNotServed", "has no API in Tyk; see its status"),
        _ if apis.iter().any(|api| api.connection.mode == Mode::Dashboard) => (
            "UnsupportedConnection",
            "is served through Tyk Dashboard; create the policy there",
        ),
        _ if demands.clone().next().is_none() => (
            "RouteNotProtected",
            "admits everybody; attach a TykOasApiDefinition with authentication",
        ),
        // Tyk would take the hash of a token's subject for a key.
        _ if demands.any(|one| Some(one) != kind) => (
            "MixedAuthentication",
            "is left out, because one policy must not open both JWTs and keys; give each kind its own routes and policy",
        ),
        _ => return None,
    })
}

/// Decides about a policy without faults in its spec. `apis` are those of its routes: first the planned ones, then older ones
/// that Tyk still serves.
pub fn grant(policy: &SecurityPolicy, routes: &[(Key, NamedRoute)], apis: &[RouteApi]) -> Granted {
    let is_single = |one: &Authentication| matches!(one, Authentication::Key | Authentication::Jwt);
    let kind = apis.iter().map(|api| api.authentication).find(is_single);
    let is_jwt = kind == Some(Authentication::Jwt);
    let mut granted = Granted {
        id: match is_jwt {
            true => identify_jwt_policy(&Key::of(policy)),
            false => identify_key_policy(policy),
        },
        is_jwt,
        grants: Vec::new(),
        routes: Vec::new(),
        faults: Vec::new(),
    };
    for (index, (route, named)) in routes.iter().enumerate() {
        let own: Vec<&RouteApi> = apis.iter().filter(|api| api.route == *route).collect();
        match judge_entry(named, &own, kind) {
            None => granted.routes.push(route.clone()),
            Some((reason, why)) => {
                let message = format!("spec.access_rights_array[{index}]: {} {why}", route.route_title());
                granted.faults.push(AccessFault::new(reason, message));
            }
        }
    }
    for api in apis.iter().filter(|api| api.connection.mode == Mode::OpenSource) {
        let is_there = |grant: &Grant| grant.connection.tyk() == api.connection.tyk();
        if !granted.grants.iter().any(is_there) {
            let connection = Arc::clone(&api.connection);
            let apis = BTreeSet::new();
            granted.grants.push(Grant { connection, apis });
        }
        let grant = granted.grants.iter_mut().find(|grant| is_there(grant));
        if let Some(grant) = grant.filter(|_| Some(api.authentication) == kind) {
            grant.apis.insert(api.id.clone());
        }
    }
    granted
}

/// What the keys of a policy need to know about it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PolicyState {
    /// This installation manages the policy.
    pub is_claimed: bool,
    /// It has no fault.
    pub is_ready: bool,
    /// It rejects every client.
    pub is_inactive: bool,
    /// It is one for tokens.
    pub is_jwt: bool,
}

/// Whether the policy rejects every client.
pub fn is_inactive(policy: &SecurityPolicy) -> bool {
    let spec = &policy.spec;
    spec.is_inactive == Some(true) || spec.active == Some(false) || spec.state.as_deref() == Some("deny")
}

/// Builds the document of a policy for one Tyk.
pub fn build_document(policy: &SecurityPolicy, id: &str, grant: &Grant) -> OasApi {
    let spec = &policy.spec;
    let apis = grant
        .apis
        .iter()
        .map(String::as_str)
        .chain(grant.apis.is_empty().then_some(NO_API));
    let rights: Map<String, Value> = apis
        .map(|api| (api.to_owned(), json!({"api_id": api, "versions": ["Default"]})))
        .collect();
    let limit = |value: Option<i64>| value.filter(|value| *value > 0).unwrap_or(-1);
    let document = json!({POLICY: {
        "id": id,
        "name": spec.name.clone().unwrap_or_else(|| Key::of(policy).to_string()),
        "org_id": grant.connection.org,
        // A gateway ignores `active` and `state`.
        "active": true,
        "is_inactive": is_inactive(policy),
        "access_rights": rights,
        "rate": limit(spec.rate),
        "per": limit(spec.per.filter(|_| spec.rate > Some(0))),
        "quota_max": limit(spec.quota_max),
        "quota_renewal_rate": limit(spec.quota_renewal_rate),
        "throttle_interval": limit(spec.throttle_interval),
        "throttle_retry_limit": limit(spec.throttle_retry_limit),
        "tags": spec.tags.clone().unwrap_or_default(),
        "meta_data": spec.meta_data.clone().unwrap_or_default(),
    }});
    let id = format!("{POLICY_ID}{id}");
    OasApi { id, document }
}
