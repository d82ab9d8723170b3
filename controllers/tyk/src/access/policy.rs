//! Turns a SecurityPolicy and the APIs of its routes into one policy of Tyk for each gateway.

use std::{collections::BTreeSet, sync::Arc};

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use kube::ResourceExt as _;
use routewright_crds::{SecurityPolicy, tyk_access::AccessRight};
use serde_json::{Map, Value, json};

use super::{
    AccessFault,
    admission::{Admitted, PolicyKind},
    refuse_foreign, refuse_unknown,
};
use crate::{
    data_plane::managed::locate_tyk,
    objects::{
        Key, KeyKind, Quoted,
        digest::hash_fields,
        text::{is_object_name, token},
    },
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
/// The metadata by which Tyk names the counters of a client.
pub(super) const COUNTER_NAME: &str = "rate_limit_pattern";
/// Tells Tyk what becomes of a subject's session when its last token ends. The counters of limits have their own lifetimes.
pub(super) const AFTER_EXPIRY: &str = "post_expiry_action";
/// The least time for which a session with a policy's metadata outlasts its last token: 30 days.
const METADATA_SECONDS: i64 = 30 * 24 * 3600;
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
    Some(Key::of_kind(
        KeyKind::of(kind),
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

fn check_metadata(name: &str, value: &str) -> Option<String> {
    // The variables of a request and of a session hold nothing of the gateway.
    let rest = value.replace("$tyk_context.", ".").replace("$tyk_meta.", ".");
    let why = if name.starts_with(RESERVED) {
        format!("names that begin with {RESERVED} are reserved; rename it")
    } else {
        format!(
            "must not hold {:?}, which Tyk replaces by a value of its own; remove it",
            token(&rest)?
        )
    };
    Some(format!("meta_data.{}: {why}", Quoted(name)))
}

/// Lists the faults of the spec alone. With any, Tyk keeps the last valid one.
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
    let metadata = spec.meta_data.iter().flatten();
    for text in metadata.filter_map(|(name, value)| check_metadata(name, value)) {
        refuse(text);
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
    /// The clients that it lets in.
    pub admission: Admitted,
}

/// Lists the APIs that the verdicts of these routes ask for.
pub fn list_planned(routes: &[(Key, NamedRoute)]) -> Vec<RouteApi> {
    let mut apis = Vec::new();
    for (route, named) in routes {
        let NamedRoute::Ours(verdict) = named else {
            continue;
        };
        // The APIs of a route mostly share one definition, which is parsed once.
        let mut last = (None, Admitted::Open);
        for plan in &verdict.apis {
            if let Some(base) = plan.base.as_ref().filter(|base| last.0 != Some(*base)) {
                last = (Some(base), Admitted::of(&base.document.value()));
            }
            apis.push(RouteApi {
                route: route.clone(),
                connection: Arc::clone(&plan.connection),
                id: identity(plan),
                admission: plan.base.as_ref().map_or(Admitted::Open, |_| last.1.clone()),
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
    /// One of these routes that a key alone does not pass.
    pub keyless: Option<Key>,
    /// The entries that open nothing. The other entries hold.
    pub faults: Vec<AccessFault>,
}

/// Explains why an entry opens nothing. `kind` is that of the policy.
fn judge_entry(
    named: &NamedRoute,
    apis: &[&RouteApi],
    kind: PolicyKind,
) -> Option<(&'static str, &'static str)> {
    let has = |admission: Admitted| apis.iter().any(|api| api.admission == admission);
    let has_kind = |kind| apis.iter().any(|api| api.admission.kind() == Some(kind));
    let verdict = match named {
        NamedRoute::Missing => {
            return Some(("RouteNotFound", "does not exist; create it, or remove the entry"));
        }
        NamedRoute::Foreign => {
            return Some((
                "RouteNotFound",
                "has no Gateway of this operator; correct its parentRefs",
            ));
        }
        NamedRoute::Ours(verdict) => verdict,
    };
    // Tyk would take the hash of a token's subject for a key.
    let mixed = (
        "MixedAuthentication",
        "is left out, because one policy must not open both JWTs and keys; give each kind its own routes and policy",
    );
    if apis.is_empty() {
        Some(("RouteNotServed", "has no API in Tyk; see its status"))
    } else if apis.iter().any(|api| api.connection.mode == Mode::Dashboard) {
        Some((
            "UnsupportedConnection",
            "is served through Tyk Dashboard; create the policy there",
        ))
    } else if has(Admitted::Mixed) {
        Some(mixed)
    } else if has_kind(kind) {
        None
    } else if has_kind(PolicyKind::Keys) || has_kind(PolicyKind::Tokens) {
        Some(mixed)
    } else if has(Admitted::FilterTokens) {
        Some((
            "MixedAuthentication",
            "takes only the JWTs of an AuthenticationFilter, which need no policy; remove the entry",
        ))
    } else if verdict.apis.iter().all(|plan| plan.targets.is_empty()) {
        Some(("RouteNotServed", "passes no request to a backend; see its status"))
    } else {
        Some((
            "RouteNotProtected",
            "has no rule that asks for a credential; give it an AuthenticationFilter, or a TykOasApiDefinition with authentication",
        ))
    }
}

/// Lists the planned APIs, and the older ones of the routes that plan none with a credential.
fn list_lasting<'a>(routes: &[(Key, NamedRoute)], apis: &'a [RouteApi]) -> Vec<&'a RouteApi> {
    let count = |(_, named): &(Key, NamedRoute)| match named {
        NamedRoute::Ours(verdict) => verdict.apis.len(),
        _ => 0,
    };
    let (planned, older) = apis.split_at(apis.len().min(routes.iter().map(count).sum()));
    let is_kept = |old: &&RouteApi| {
        !planned
            .iter()
            .any(|api| api.route == old.route && api.admission != Admitted::Open)
    };
    planned.iter().chain(older.iter().filter(is_kept)).collect()
}

/// Chooses between keys and tokens. A policy keeps its kind while one of its routes has that kind, so that the move of another
/// route locks no client out. Otherwise the first route decides.
fn choose_kind(policy: &SecurityPolicy, apis: &[&RouteApi]) -> PolicyKind {
    let jwt_id = identify_jwt_policy(&Key::of(policy));
    let reported = policy.status.as_ref().and_then(|status| status.pol_id.as_deref());
    let earlier = reported
        .filter(|id| !id.is_empty())
        .map(|id| match id.strip_prefix(&jwt_id) {
            Some("") => PolicyKind::Tokens,
            _ => PolicyKind::Keys,
        });
    let Some(first) = apis.iter().find(|api| api.admission.kind().is_some()) else {
        return earlier.unwrap_or(PolicyKind::Keys);
    };
    if let Some(kind) = earlier.filter(|kind| apis.iter().any(|api| api.admission.kind() == Some(*kind))) {
        return kind;
    }
    // On a route with both kinds, the tokens have the policies that their document names.
    let mut own = apis.iter().filter(|api| api.route == first.route);
    let is_named = own
        .clone()
        .any(|api| matches!(&api.admission, Admitted::Tokens(named) if named.contains(&jwt_id)));
    if !is_named && own.any(|api| api.admission.kind() == Some(PolicyKind::Keys)) {
        PolicyKind::Keys
    } else {
        PolicyKind::Tokens
    }
}

/// Whether a request that waits can never pass. The limiter of a managed data plane counts Tyk's trial before each repetition,
/// and at a rate of 1 the trial uses up the period.
fn is_throttling_futile(policy: &SecurityPolicy, connection: &Connection) -> bool {
    policy.spec.throttle_retry_limit > Some(0)
        && policy.spec.rate == Some(1)
        && locate_tyk(&connection.context).digest() == connection.digest()
}

/// Decides about a policy without faults in its spec. `apis` are those of its routes: first the planned ones, then older ones
/// that Tyk still serves.
pub fn grant(policy: &SecurityPolicy, routes: &[(Key, NamedRoute)], apis: &[RouteApi]) -> Granted {
    let kind = choose_kind(policy, &list_lasting(routes, apis));
    let mut granted = Granted {
        id: match kind {
            PolicyKind::Tokens => identify_jwt_policy(&Key::of(policy)),
            PolicyKind::Keys => identify_key_policy(policy),
        },
        is_jwt: kind == PolicyKind::Tokens,
        grants: Vec::new(),
        routes: Vec::new(),
        keyless: apis
            .iter()
            .find(|api| api.admission == Admitted::OtherSessions)
            .map(|api| api.route.clone()),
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
        granted.include_tyk(&api.connection);
        let mut grants = granted.grants.iter_mut();
        let grant = grants.find(|grant| grant.connection.tyk() == api.connection.tyk());
        if let Some(grant) = grant.filter(|_| api.admission.kind() == Some(kind)) {
            grant.apis.insert(api.id.clone());
        }
    }
    if granted
        .grants
        .iter()
        .any(|grant| is_throttling_futile(policy, &grant.connection))
    {
        granted.faults.push(AccessFault::new(
            "UnsupportedThrottling",
            "spec.throttle_retry_limit: a managed data plane cannot repeat a request at a rate of 1, and answers 429 at once; remove the field, or double rate and per",
        ));
    }
    granted
}

impl Granted {
    /// Replaces the faults of the entries for a route whose APIs are in a Tyk that nothing leads to.
    pub(crate) fn report_unreached(&mut self, routes: &[(Key, NamedRoute)], route: &Key, context: &Key) {
        // Each entry that opens nothing has one fault, in the order of the entries.
        let failed = routes
            .iter()
            .enumerate()
            .filter(|(_, (named, _))| !self.routes.contains(named));
        for ((index, (named, _)), fault) in failed.zip(&mut self.faults) {
            if named == route {
                let message = format!(
                    "spec.access_rights_array[{index}]: OperatorContext {context} gives no connection to the Tyk of {}, so that Tyk keeps the policy as it was; restore that context",
                    route.route_title()
                );
                *fault = AccessFault::new("TykFailed", message);
            }
        }
    }

    /// Gives the policy to a Tyk, even if it opens no API there.
    pub fn include_tyk(&mut self, connection: &Arc<Connection>) {
        if !self
            .grants
            .iter()
            .any(|grant| grant.connection.tyk() == connection.tyk())
        {
            let connection = Arc::clone(connection);
            let apis = BTreeSet::new();
            self.grants.push(Grant { connection, apis });
        }
    }
}

/// The limits of each client of a policy. A limit that is not set is -1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientLimits {
    rate: i64,
    per: i64,
    quota_max: i64,
    quota_renewal_rate: i64,
}

fn read_limit(value: Option<i64>) -> i64 {
    value.filter(|value| *value > 0).unwrap_or(-1)
}

impl ClientLimits {
    fn of(policy: &SecurityPolicy) -> Self {
        let spec = &policy.spec;
        Self {
            rate: read_limit(spec.rate),
            per: read_limit(spec.per.filter(|_| spec.rate > Some(0))),
            quota_max: read_limit(spec.quota_max),
            quota_renewal_rate: read_limit(spec.quota_renewal_rate.filter(|_| spec.quota_max > Some(0))),
        }
    }
}

/// What the keys and routes of a policy need to know about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyState {
    /// This installation manages the policy.
    pub is_claimed: bool,
    /// It has no fault.
    pub is_ready: bool,
    /// It rejects every client.
    pub is_inactive: bool,
    /// It is one for tokens.
    pub is_jwt: bool,
    /// The routes that it opens.
    pub routes: Vec<Key>,
    /// One of them that a key alone does not pass.
    pub keyless: Option<Key>,
    /// Its limits.
    pub limits: ClientLimits,
    /// Its tags and the names of its metadata, which Tyk copies into a key and never takes out.
    pub labels: Vec<String>,
}

impl PolicyState {
    /// Describes a policy of this installation. `granted` is `None` without a valid spec.
    pub fn of(policy: &SecurityPolicy, granted: Option<&Granted>) -> Self {
        let tags = policy.spec.tags.iter().flatten().map(|tag| format!("tag {tag}"));
        let names = policy
            .spec
            .meta_data
            .iter()
            .flatten()
            .map(|(name, _)| format!("name {name}"));
        Self {
            is_claimed: true,
            is_ready: granted.is_some_and(|granted| granted.faults.is_empty()),
            is_inactive: is_inactive(policy),
            is_jwt: granted.is_some_and(|granted| granted.is_jwt),
            routes: granted.map(|granted| granted.routes.clone()).unwrap_or_default(),
            keyless: granted.and_then(|granted| granted.keyless.clone()),
            limits: ClientLimits::of(policy),
            labels: tags.chain(names).collect(),
        }
    }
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
    let rights: Map<String, Value> = apis.map(build_right).collect();
    // A subject has one session for all tenants, in which the metadata of each policy stays.
    let is_jwt = id == identify_jwt_policy(&Key::of(policy));
    let mut metadata = spec.meta_data.clone().unwrap_or_default();
    if is_jwt {
        metadata.entry(COUNTER_NAME.to_owned()).or_default();
    }
    let limits = ClientLimits::of(policy);
    let retries = spec
        .throttle_retry_limit
        .filter(|_| !is_throttling_futile(policy, &grant.connection));
    let mut document = json!({POLICY: {
        "id": id,
        "name": spec.name.clone().unwrap_or_else(|| Key::of(policy).to_string()),
        "org_id": grant.connection.org,
        // A gateway ignores `active` and `state`.
        "active": true,
        "is_inactive": is_inactive(policy),
        "access_rights": rights,
        // This puts the policy's id into the names of its counters. Those of a key are its own already, and would start anew.
        "partitions": {"per_api": is_jwt},
        "rate": limits.rate,
        "per": limits.per,
        "quota_max": limits.quota_max,
        "quota_renewal_rate": limits.quota_renewal_rate,
        "throttle_interval": read_limit(spec.throttle_interval),
        "throttle_retry_limit": read_limit(retries),
        "tags": spec.tags.clone().unwrap_or_default(),
        "meta_data": metadata,
    }});
    if is_jwt && let Some(Value::Object(fields)) = document.get_mut(POLICY) {
        limit_sessions(fields, policy);
    }
    let id = format!("{POLICY_ID}{id}");
    OasApi { id, document }
}

/// Makes Redis drop the sessions of a policy for tokens. The request that creates a session lacks the policy's metadata, which
/// may name a counter, so such a session stays longer than the periods of the limits.
fn limit_sessions(fields: &mut Map<String, Value>, policy: &SecurityPolicy) {
    if policy.spec.meta_data.iter().flatten().next().is_none() {
        fields.insert(AFTER_EXPIRY.to_owned(), "delete".into());
        return;
    }
    let limits = ClientLimits::of(policy);
    // Tyk turns the seconds into nanoseconds, which a longer time could overflow.
    let seconds = limits
        .per
        .max(limits.quota_renewal_rate)
        .clamp(METADATA_SECONDS, i32::MAX.into());
    fields.insert(AFTER_EXPIRY.to_owned(), "retain".into());
    fields.insert("post_expiry_grace_period".to_owned(), seconds.into());
}

/// Builds the entry of `access_rights` that opens an API.
pub(super) fn build_right(api: &str) -> (String, Value) {
    (api.to_owned(), json!({"api_id": api, "versions": ["Default"]}))
}

/// Adds the time of the last change of the rate, in milliseconds since 1970. Tyk's default limiter keeps the old rate for a client
/// until this text sorts behind all earlier ones of its policies.
pub fn date_document(mut api: OasApi, rate_changed_at: i64) -> OasApi {
    if let Some(policy) = api.document.get_mut(POLICY).and_then(Value::as_object_mut) {
        policy.insert("last_updated".to_owned(), rate_changed_at.to_string().into());
    }
    api
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn throttling_is_left_out_and_reported_only_where_no_try_can_pass() {
        let managed = locate_tyk(&Key::new("shop", "public-tyk"));
        let other = Connection {
            url: "http://tyk.tyk:8080".to_owned(),
            ..managed.clone()
        };
        for (connection, rate, wanted) in [(&managed, 1, -1), (&managed, 2, 5), (&other, 1, 5)] {
            let spec = json!({"rate": rate, "per": 1, "throttle_interval": 1, "throttle_retry_limit": 5});
            let object = json!({"metadata": {"namespace": "shop", "name": "gold"}, "spec": spec});
            let policy: SecurityPolicy = serde_json::from_value(object).unwrap();
            let route = Key::new("shop", "web");
            let api = RouteApi {
                route: route.clone(),
                connection: Arc::new(connection.clone()),
                id: "api".to_owned(),
                admission: Admitted::Keys,
            };
            let granted = grant(&policy, &[(route, NamedRoute::Ours(Arc::default()))], &[api]);
            let document = build_document(&policy, &granted.id, &granted.grants[0]).document;
            assert_eq!(document[POLICY]["throttle_retry_limit"], wanted);
            let reasons: Vec<_> = granted.faults.iter().map(|fault| fault.reason).collect();
            assert_eq!(
                reasons,
                Vec::from_iter((wanted < 0).then_some("UnsupportedThrottling"))
            );
        }
    }
}
