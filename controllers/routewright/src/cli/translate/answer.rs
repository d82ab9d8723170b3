//! Computes a cluster's answer to manifests with the operator's own decoders, plans, model and translation. Pure.

use std::{collections::BTreeSet, fmt, sync::Arc};

use reconcile_kit::{Condition, ConditionStatus, Outcome, Report};
use serde::Serialize;
use serde_json::{Map, Value, json};

pub use super::gateway_apis::{PortApi, SharedApi};
use super::{
    access::AccessVerdict,
    buckets::Exposed,
    input::Found,
    managed::{assume_data_planes, list_missing},
    objects::Input,
    status::{format_class, format_conditions, format_gateway, format_listener_set, format_policy},
};
use crate::cli::{
    diagnosis::demands::{RuleDemands, list_demands},
    snapshot::Fields,
};
use routewright_tyk::{
    Settings,
    access::{
        filter_policies::list_policies,
        policy::{NamedRoute, POLICY},
    },
    controllers::httproute::format_parent_ref,
    installation::extension::Extension,
    model::{Model, judge_filter, judge_limit_filter, warn_of_filter},
    objects::{Event, Key, KeyKind, Kind, Object, route::ParentRef},
    translate::{translate, translate_port},
    verdict::{Notice, ParentVerdict, PortDemand, RouteVerdict},
};

/// Everything that is printed.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Answer {
    /// The APIs that Tyk would serve.
    pub apis: Vec<Api>,
    /// The APIs that belong to a Gateway's port, and to no route.
    #[serde(rename = "portApis", skip_serializing_if = "Vec::is_empty")]
    pub port_apis: Vec<PortApi>,
    /// The APIs that the redirects and mirrors of a Gateway share.
    #[serde(rename = "sharedApis", skip_serializing_if = "Vec::is_empty")]
    pub shared_apis: Vec<SharedApi>,
    /// The policies that Tyk would get for filters.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub policies: Vec<Value>,
    /// What each served rule demands. The statuses say the same, so only the table prints this.
    #[serde(skip)]
    pub rules: Vec<RuleDemands>,
    /// Ingresses and HTTPRoutes that the exposure controllers would write for buckets.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub generated: Vec<Value>,
    /// Status of every object that the operator would write one for: `apiVersion`, `kind`, `metadata`, `status`.
    pub statuses: Vec<Value>,
    /// Events that the operator would publish.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<ObjectEvent>,
    /// The objects that the input lacks, each with a remedy.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<String>,
    /// Assumptions and skipped objects, for standard error.
    #[serde(skip)]
    pub notes: Vec<String>,
    /// The controllerName whose entries in the status of a route are the operator's.
    #[serde(skip)]
    pub controller: String,
    /// A route, a rule or a bucket's exposure was rejected, or could not be judged for what the input lacks.
    #[serde(skip)]
    pub rejected: bool,
}

/// One API and its origin.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Api {
    /// The id of the API in Tyk.
    pub id: String,
    /// `namespace/name` of the route.
    pub route: String,
    /// `GRPCRoute`; left out for an HTTPRoute.
    #[serde(rename = "routeKind", skip_serializing_if = "Option::is_none")]
    pub route_kind: Option<&'static str>,
    /// `namespace/name` of the Gateway.
    pub gateway: String,
    /// Effective hostname; left out for any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// Path of the match.
    pub path: String,
    /// With extensions: leaf, shortcut, forwarder, preflight, selector, dispatcher, guard or server-name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<&'static str>,
    /// Methods that are served, in upper case.
    pub methods: Vec<String>,
    /// The Tyk OAS document.
    pub document: Value,
}

/// An event.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct ObjectEvent {
    /// `Kind namespace/name`.
    pub object: String,
    /// `Warning` or `Normal`.
    #[serde(rename = "type")]
    pub type_: &'static str,
    /// CamelCase reason.
    pub reason: String,
    /// The text of the event.
    pub message: String,
}

/// The answer, or every object that could not be read.
pub fn answer(found: Vec<Found>, settings: &Settings) -> Result<Answer, Vec<String>> {
    let mut input = Input::default();
    for one in found {
        input.add_object(one);
    }
    if !input.errors.is_empty() {
        return Err(input.errors);
    }
    let mut answer = Answer {
        controller: settings.controller_name.clone(),
        ..Answer::default()
    };
    let exposed = input.expose();
    for bucket in &exposed {
        answer.missing.extend(bucket.missing.iter().cloned());
        answer.generated.extend(bucket.children.clone());
    }
    let mut model = Model::new(settings.clone());
    let bundles = input.bundles.take().map(Event::Bundles);
    let seen = input
        .objects
        .values()
        .map(|(object, _)| Event::Seen(Box::new(object.clone())));
    model.apply_all(bundles.into_iter().chain(seen));
    assume_data_planes(&mut input, &mut model);
    answer.read_verdicts(&input, &model, settings);
    answer.record_access(&input, &model, settings);
    for bucket in &exposed {
        answer.record_bucket(bucket, &input, &model, settings);
    }
    for (route, gateway) in &input.other_routes {
        if model.gateway(gateway).is_some() {
            answer.rejected = true;
            answer.notes.push(format!(
                "{route} is not served: Gateway {gateway} does not take this kind"
            ));
        }
    }
    answer.notes.extend(input.buckets.review_grants());
    answer.events.sort();
    answer.missing.sort();
    input.note_unhandled();
    let mut seen = BTreeSet::new();
    input.notes.retain(|note| seen.insert(note.clone()));
    answer.notes.append(&mut input.notes);
    Ok(answer)
}

fn find_route(input: &Input, model: &Model, route: &Key) -> NamedRoute {
    let kind = Kind::of_route(route);
    match model.route(route) {
        Some(verdict) => NamedRoute::Ours(Arc::new(verdict.clone())),
        None if input.objects.contains_key(&(kind, route.clone())) => NamedRoute::Foreign,
        None => NamedRoute::Missing,
    }
}

impl Answer {
    fn read_verdicts(&mut self, input: &Input, model: &Model, settings: &Settings) {
        let mut unanswered: Vec<(Kind, Key)> = Vec::new();
        for ((kind, key), (object, value)) in &input.objects {
            let generation = read_generation(value);
            let status = match object {
                Object::GatewayClass(_) => model
                    .class(&key.name)
                    .map(|verdict| format_class(verdict, generation)),
                Object::Gateway(_) => model.gateway(key).map(|verdict| {
                    self.record_notices(*kind, key, &verdict.notices);
                    self.translate_ports(&verdict.ports);
                    self.shared_apis
                        .extend(verdict.shared.list_plans().iter().filter_map(SharedApi::of));
                    format_gateway(verdict, generation)
                }),
                Object::ListenerSet(_) => model
                    .listener_set(key)
                    .map(|verdict| format_listener_set(verdict, generation)),
                Object::HttpRoute(route) if route.meta.deleting => {
                    self.notes.push(format!(
                        "{kind} {key} is being deleted: its APIs are removed from Tyk, and its status stays as it is"
                    ));
                    continue;
                }
                Object::HttpRoute(_) => model.route(key).map(|verdict| {
                    let changed = input
                        .access
                        .check_route(key, verdict, |route| find_route(input, model, route));
                    let verdict = changed.as_ref().unwrap_or(verdict);
                    self.record_notices(*kind, key, &verdict.notices);
                    self.translate_route(key, verdict);
                    self.rejected |= verdict.parents.iter().any(is_refusing);
                    let mut entries = find_foreign_parents(value, settings);
                    let own = format_parents(verdict, generation, settings);
                    self.rules
                        .extend(own.iter().flat_map(|entry| list_demands(value, entry)));
                    entries.extend(own);
                    json!({ "parents": entries })
                }),
                Object::BackendTlsPolicy(_) => model.policy(key).map(|verdict| {
                    self.rejected |= verdict
                        .conditions
                        .iter()
                        .any(|one| one.status != ConditionStatus::True);
                    format_policy(verdict, generation, &settings.controller_name)
                }),
                Object::TykOasApiDefinition(_) => model.definition(key).map(|verdict| {
                    self.record_notices(*kind, key, &verdict.notices);
                    json!({"conditions": format_conditions([&verdict.condition], generation)})
                }),
                Object::AuthenticationFilter(filter) if settings.has_policies => {
                    self.rejected |= !filter.problems.is_empty();
                    self.record_notices(*kind, key, warn_of_filter(filter).as_slice());
                    Some(json!({"conditions": format_conditions([&judge_filter(filter)], generation)}))
                }
                Object::LimitFilter(filter) if settings.has_policies => {
                    self.rejected |= !filter.problems.is_empty();
                    Some(json!({"conditions": format_conditions([&judge_limit_filter(filter)], generation)}))
                }
                _ => continue,
            };
            match status {
                Some(status) => self.record_status(value, key, status),
                None => unanswered.push((*kind, key.clone())),
            }
        }
        let missing = list_missing(input, model);
        self.missing.extend(
            missing
                .iter()
                .map(|(kind, key)| describe_remedy(*kind, key, settings)),
        );
        for (kind, key) in unanswered {
            self.explain_unanswered((kind, &key), input, model, &missing, settings);
        }
    }

    fn record_access(&mut self, input: &Input, model: &Model, settings: &Settings) {
        for AccessVerdict {
            kind,
            key,
            status,
            is_refused,
        } in input.access.judge(|route| find_route(input, model, route))
        {
            let Some(status) = status.filter(|_| settings.has_policies) else {
                self.notes
                    .push(format!("{} {key} is left alone: it leads to no route of Routewright, or tyk.policies.enabled is off", kind.name));
                continue;
            };
            self.rejected |= is_refused;
            self.record_status(
                &json!({"apiVersion": kind.api_version, "kind": kind.name}),
                &key,
                status,
            );
        }
    }

    fn record_event(&mut self, object: String, is_warning: bool, reason: &str, message: String) {
        self.events.push(ObjectEvent {
            object,
            type_: if is_warning { "Warning" } else { "Normal" },
            reason: reason.to_owned(),
            message,
        });
    }

    fn record_notices(&mut self, kind: Kind, key: &Key, notices: &[Notice]) {
        for one in notices {
            self.record_event(
                format!("{kind} {key}"),
                one.warning,
                one.reason,
                one.message.clone(),
            );
        }
    }

    fn translate_ports(&mut self, demand: &PortDemand) {
        let Some(ports) = demand.find_served() else { return };
        for plan in &ports.plans {
            let api = translate_port(ports, plan, |used| {
                format!("(the content of Secret {})", used.secret)
            });
            self.port_apis.push(PortApi {
                id: api.id,
                gateway: ports.gateway.to_string(),
                port: plan.number,
                document: api.document,
            });
        }
    }

    fn translate_route(&mut self, key: &Key, verdict: &RouteVerdict) {
        let policies = list_policies(verdict).into_iter();
        self.policies
            .extend(policies.filter_map(|policy| policy.document.document.get(POLICY).cloned()));
        for plan in &verdict.apis {
            match translate(plan) {
                Ok(api) => self.apis.push(Api {
                    id: api.id,
                    route: plan.route.to_string(),
                    route_kind: (key.kind == KeyKind::GrpcRoute).then(|| key.owner_kind()),
                    gateway: plan.gateway.to_string(),
                    host: plan.host.clone(),
                    path: plan.path.clone(),
                    role: plan.ranked.as_ref().map(|ranked| ranked.role.name()),
                    methods: plan
                        .operations
                        .keys()
                        .map(|method| method.as_str().to_uppercase())
                        .collect(),
                    document: api.document,
                }),
                // The controller reports the same before it writes.
                Err(refusal) => {
                    self.rejected = true;
                    let route = key.route_title();
                    self.record_event(route, true, "TranslationFailed", refusal.to_string());
                }
            }
        }
    }

    fn record_status(&mut self, value: &Value, key: &Key, status: Value) {
        let mut metadata = Map::new();
        metadata.insert("name".to_owned(), json!(key.name));
        if !key.namespace.is_empty() {
            metadata.insert("namespace".to_owned(), json!(key.namespace));
        }
        self.statuses.push(json!({
            "apiVersion": value.get("apiVersion"),
            "kind": value.get("kind"),
            "metadata": metadata,
            "status": status,
        }));
    }

    /// Explains why an object gets no status: it belongs to another controller, or the input lacks the objects that would
    /// assign it to a controller.
    fn explain_unanswered(
        &mut self,
        (kind, key): (Kind, &Key),
        input: &Input,
        model: &Model,
        missing: &BTreeSet<(Kind, Key)>,
        settings: &Settings,
    ) {
        let ours = &settings.controller_name;
        match input.objects.get(&(kind, key.clone())).map(|(object, _)| object) {
            Some(Object::GatewayClass(class)) => self.notes.push(format!(
                "GatewayClass {key} is left to its controller {:?}: --tyk-controller-name is {ours:?}",
                class.controller_name
            )),
            Some(Object::Gateway(gateway)) => {
                if missing.contains(&(Kind::GatewayClass, Key::cluster(&gateway.class))) {
                    self.rejected = true;
                } else {
                    self.notes.push(format!(
                        "Gateway {key} is left to the controller of its class {:?}; {CLASS_ADVICE}",
                        gateway.class
                    ));
                }
            }
            Some(Object::ListenerSet(_)) => self.notes.push(match settings.extensions.has(Extension::ListenerSets) {
                true => format!("ListenerSet {key} is left alone: its parent is no Gateway of the input with a class of {ours:?}"),
                false => format!("ListenerSet {key} is ignored: enable the extension listener-sets"),
            }),
            Some(Object::BackendTlsPolicy(_)) => self.notes.push(match settings.extensions.has(Extension::BackendTls) {
                true => format!("{kind} {key} gets no status: no route of the input uses its Service"),
                false => format!("{kind} {key} is ignored, so its Service gets plain text: enable the extension backend-tls"),
            }),
            Some(Object::HttpRoute(route)) if key.kind == KeyKind::GrpcRoute && !settings.extensions.has(Extension::GrpcRoutes) => {
                let mut gateways = route.parents.iter().filter_map(|parent| gateway_of(parent, key, input));
                self.rejected |= gateways.any(|gateway| model.gateway(&gateway).is_some());
                self.notes.push(format!("{kind} {key} is not served: enable the extension grpc-routes"));
            }
            Some(Object::HttpRoute(route)) => {
                let lacks_set = |parent: &ParentRef| parent.listener_set(key).is_some_and(|set| missing.contains(&(Kind::ListenerSet, set)));
                let lacks = route
                    .parents
                    .iter()
                    .filter_map(|parent| gateway_of(parent, key, input))
                    .any(|gateway| {
                        missing.contains(&(Kind::Gateway, gateway.clone()))
                            || self.is_unjudged(&gateway, input, missing)
                    });
                if lacks || route.parents.iter().any(lacks_set) {
                    self.rejected = true;
                } else if route.parents.is_empty() {
                    self.rejected = true;
                    self.notes.push(format!("{kind} {key} is not served: name a Gateway in spec.parentRefs"));
                } else {
                    self.notes.push(format!(
                        "{kind} {key} is left alone: none of its parents is a Gateway of a class of {ours:?}"
                    ));
                }
            }
            Some(Object::TykOasApiDefinition(_)) => self.notes.push(format!(
                "TykOasApiDefinition {key} is left to Tyk Operator: it has no targetRefs"
            )),
            _ => {}
        }
    }

    /// Whether a Gateway of the input has a class that the input lacks.
    fn is_unjudged(&self, gateway: &Key, input: &Input, missing: &BTreeSet<(Kind, Key)>) -> bool {
        match input.objects.get(&(Kind::Gateway, gateway.clone())) {
            Some((Object::Gateway(gateway), _)) => {
                missing.contains(&(Kind::GatewayClass, Key::cluster(&gateway.class)))
            }
            _ => false,
        }
    }

    /// Adds the status of a bucket, given the status of its HTTPRoutes.
    fn record_bucket(&mut self, bucket: &Exposed, input: &Input, model: &Model, settings: &Settings) {
        let mut live = bucket.children.clone();
        let mut unjudged = None;
        for route in live.iter_mut().filter(|child| child.text("kind") == "HTTPRoute") {
            let key = route.key();
            let Some((_, stored)) = input.objects.get(&(Kind::HttpRoute, key.clone())) else {
                continue;
            };
            let mut parents = find_foreign_parents(stored, settings);
            let own = model.route(&key).into_iter();
            parents
                .extend(own.flat_map(|verdict| format_parents(verdict, read_generation(stored), settings)));
            if parents.is_empty() {
                unjudged.get_or_insert(key);
            }
            if let Some(fields) = route.as_object_mut() {
                fields.insert("status".to_owned(), json!({ "parents": parents }));
            }
        }
        let mut report = input
            .buckets
            .report(bucket, live)
            .unwrap_or_else(|| Report::new(Outcome::Done));
        for condition in &mut report.conditions {
            if let (Some(key), "NotReady") = (&unjudged, condition.reason) {
                condition.status = ConditionStatus::Unknown;
                condition.message =
                    format!("not judged: HTTPRoute {key} is for no Gateway of Routewright in the input");
            }
        }
        if let Some(refusal) = &bucket.refusal {
            report = report.condition(Condition::new(
                "Ready",
                false,
                refusal.reason.as_str(),
                &refusal.message,
            ));
        }
        if report.conditions.is_empty() && report.fields.is_empty() {
            return;
        }
        let mut status = Map::new();
        status.insert(
            "conditions".to_owned(),
            format_conditions(&report.conditions, bucket.generation()),
        );
        for (name, field) in report.fields {
            if let reconcile_kit::StatusField::Set(value) = field {
                status.insert(name.to_owned(), value);
            }
        }
        self.rejected |= report
            .conditions
            .iter()
            .any(|condition| condition.status.as_str() == "False" && condition.reason != "NotReady");
        for note in report.notes {
            let object = format!("GarageBucket {}", bucket.key);
            self.record_event(object, note.warning, &note.reason, note.message);
        }
        self.record_status(&bucket.value, &bucket.key, status.into());
    }
}

/// The Gateway that a parentRef names, directly or through a ListenerSet of the input.
fn gateway_of(parent: &ParentRef, route: &Key, input: &Input) -> Option<Key> {
    let set = parent
        .listener_set(route)
        .and_then(|set| input.objects.get(&(Kind::ListenerSet, set)));
    match set {
        Some((Object::ListenerSet(set), _)) => set.gateway.clone(),
        _ => parent.gateway(route),
    }
}

/// Whether a parent takes less than the whole route.
fn is_refusing(parent: &ParentVerdict) -> bool {
    let is = |type_: &str, status: &str| {
        parent
            .conditions
            .iter()
            .any(|condition| condition.type_ == type_ && condition.status.as_str() == status)
    };
    !is("Accepted", "True") || is("PartiallyInvalid", "True")
}

const CLASS_ADVICE: &str = "to let Routewright run Tyk, set the Gateway's gatewayClassName to tyk-managed";

/// Returns the remedy for a missing object.
fn describe_remedy(kind: Kind, key: &Key, settings: &Settings) -> String {
    let what = match kind {
        Kind::GatewayClass => format!(
            "its Gateways and their routes are not judged: add it, with spec.controllerName {:?} and a parametersRef to \
             an OperatorContext; or, {CLASS_ADVICE}",
            settings.controller_name
        ),
        Kind::Gateway | Kind::ListenerSet => {
            "the routes that name it are not judged by it: add it".to_owned()
        }
        Kind::OperatorContext => "add it: it holds the connection to Tyk or the data plane".to_owned(),
        Kind::Secret => "add it; its values may be invented".to_owned(),
        Kind::Service => "add it, or what refers to it cannot be resolved".to_owned(),
        Kind::EndpointSlice => "add it, or its Service has no address".to_owned(),
        Kind::ConfigMap => {
            "add it: it holds the document of a definition, or the CAs of a Gateway".to_owned()
        }
        Kind::AuthenticationFilter | Kind::LimitFilter => {
            "add it, or the rules that name it answer 500".to_owned()
        }
        Kind::HttpRoute
        | Kind::GrpcRoute
        | Kind::BackendTlsPolicy
        | Kind::TykOasApiDefinition
        | Kind::ReferenceGrant
        | Kind::Namespace => "add it, or what refers to it refers to nothing".to_owned(),
    };
    format!("{kind} {key} is not in the input: {what}")
}

fn read_generation(value: &Value) -> i64 {
    value
        .pointer("/metadata/generation")
        .and_then(Value::as_i64)
        .unwrap_or(1)
}

/// Entries of other controllers in `status.parents`, which stay as they are.
fn find_foreign_parents(route: &Value, settings: &Settings) -> Vec<Value> {
    let entries = route.pointer("/status/parents").and_then(Value::as_array);
    let foreign = |entry: &&Value| {
        entry.get("controllerName").and_then(Value::as_str) != Some(settings.controller_name.as_str())
    };
    entries.into_iter().flatten().filter(foreign).cloned().collect()
}

/// Entries for `status.parents`.
fn format_parents(verdict: &RouteVerdict, generation: i64, settings: &Settings) -> Vec<Value> {
    verdict
        .parents
        .iter()
        .map(|parent| {
            json!({
                "parentRef": format_parent_ref(&parent.parent),
                "controllerName": settings.controller_name,
                "conditions": format_conditions(&parent.conditions, generation),
            })
        })
        .collect()
}

impl fmt::Display for ObjectEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {} {}: {}",
            self.type_, self.object, self.reason, self.message
        )
    }
}
