//! Decides what an unknown field of one of Routewright's own kinds means. Pure.
//!
//! A closed schema drops such a field, so a manifest in use may have one. The decoders therefore get those parts without it,
//! unless it may be meant to limit who reaches a route.

use std::sync::LazyLock;

use routewright_crds::{
    AuthenticationFilter, LimitFilter, OperatorContext, TykOasApiDefinition,
    unknown_fields::{KnownFields, WrittenField, describe_problems, is_similar, list_root_fields},
};
use serde_json::{Value, json};

use super::{Problem, field::Field};

pub(crate) static CONTEXT_FIELDS: LazyLock<KnownFields> = LazyLock::new(KnownFields::of::<OperatorContext>);
pub(crate) static DEFINITION_FIELDS: LazyLock<KnownFields> =
    LazyLock::new(KnownFields::of::<TykOasApiDefinition>);
pub(crate) static FILTER_FIELDS: LazyLock<KnownFields> =
    LazyLock::new(KnownFields::of::<AuthenticationFilter>);
pub(crate) static LIMIT_FIELDS: LazyLock<KnownFields> = LazyLock::new(KnownFields::of::<LimitFilter>);

const SLIP: &str = "and may be meant to limit access; correct, move or remove it";
const TARGETS: &str = "targetRefs";
/// Without one of these, an entry of `spec.dataPlanes` selects more Gateways, or serves them on a shared port.
const ENTRY_LIMITS: [&str; 7] = [
    "gateways",
    "selector",
    "namespaceSelector",
    "matchLabels",
    "matchExpressions",
    "ports",
    "contextName",
];
/// Without one of these, the Service of a managed Gateway may be public.
const SERVICE_LIMITS: [&str; 3] = ["serviceType", "loadBalancerClass", "loadBalancerSourceRanges"];

/// The unknown fields of one object, as messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnknownFields {
    all: String,
    /// Only those that resemble a known field.
    slips: Option<String>,
}

impl UnknownFields {
    pub(crate) fn find(known: &KnownFields, object: &Value) -> Option<Box<Self>> {
        let all = describe_problems(&known.find_unknown(object), Vec::new())?;
        let slips = known.find_unknown_where(object, &|field| known.resembles(field.name));
        Some(Box::new(Self {
            all,
            slips: describe_problems(&slips, Vec::new()),
        }))
    }

    /// An object of Tyk Operator has further fields. A slip counts there too, because it may be why the object looks foreign.
    pub(crate) fn describe(&self, is_ours: bool) -> Option<&str> {
        if is_ours {
            Some(&self.all)
        } else {
            self.slips.as_deref()
        }
    }
}

/// Copies the spec of a context without its unknown fields.
pub(super) fn prune_context(object: &Value) -> Value {
    let mut spec = object.get("spec").cloned().unwrap_or_default();
    CONTEXT_FIELDS.prune(&mut spec);
    json!({"spec": spec})
}

/// Copies the spec of a definition without the unknown fields of its targets. Misspelt or misplaced targets count as targets,
/// because their routes would otherwise be served without the definition's authentication.
pub(super) fn prune_definition(object: &Value) -> Value {
    let mut spec = object.get("spec").cloned().unwrap_or_default();
    let written = spec
        .get(TARGETS)
        .or_else(|| find_stray_targets("spec", &spec))
        .or_else(|| list_root_fields(object).find_map(|field| find_stray_targets(field.name, field.value)));
    if let Some(mut targets) = written.cloned()
        && let Some(known) = DEFINITION_FIELDS.find_below(TARGETS)
        && let Some(fields) = spec.as_object_mut()
    {
        known.prune(&mut targets);
        if targets.is_object() && !fields.contains_key(TARGETS) {
            targets = json!([targets]);
        }
        fields.insert(TARGETS.to_owned(), targets);
    }
    json!({"spec": spec})
}

fn find_stray_targets<'a>(name: &str, value: &'a Value) -> Option<&'a Value> {
    if is_similar(name, TARGETS) {
        return Some(value);
    }
    value
        .as_object()?
        .iter()
        .find_map(|(name, below)| find_stray_targets(name, below))
}

/// Refuses every field outside of the spec, for a kind whose spec admits no unknown field either.
pub(super) fn refuse_root_fields(known: &KnownFields, object: &Value) -> Vec<Problem> {
    refuse_where(known, object, |field| field.is_at_root())
}

/// Reads the spec of a filter, in which every unknown field is a problem.
pub(super) fn read_strictly<T>(
    known: &KnownFields,
    object: &Value,
    read: impl FnOnce(Field<'_>) -> T,
) -> (T, Vec<Problem>) {
    let (spec, mut problems) = Field::root(object, "spec").collect(read);
    // Removing a misspelt check would be the wrong remedy.
    for problem in &mut problems {
        if problem.message.starts_with("is not supported") {
            problem.message = "is unknown; correct its spelling or its indentation".to_owned();
        }
    }
    problems.extend(refuse_root_fields(known, object));
    (spec, problems)
}

/// Refuses the unknown fields that may be meant to say where a client's address comes from.
pub(super) fn refuse_address_slips(object: &Value) -> Vec<Problem> {
    refuse_where(&CONTEXT_FIELDS, object, |field| {
        field.parent == "spec.clientAddress" || field.resembles_any(&["clientAddress", "trustedProxies"])
    })
}

/// Refuses the unknown fields that may be meant to choose the routes of a definition.
pub(super) fn refuse_target_slips(object: &Value) -> Vec<Problem> {
    refuse_where(&DEFINITION_FIELDS, object, |field| {
        !field.is_at_root() && field.resembles_any(&[TARGETS, "sectionName"])
    })
}

/// Refuses the unknown fields that may be meant to keep the Gateways of `spec.dataPlanes` apart.
pub(super) fn refuse_entry_slips(object: &Value) -> Vec<Problem> {
    refuse_where(&CONTEXT_FIELDS, object, |field| {
        let is_in_selector = field.parent.to_lowercase().contains("selector");
        field.parent.starts_with("spec.dataPlanes") && (is_in_selector || field.resembles_any(&ENTRY_LIMITS))
    })
}

/// Refuses the unknown fields that may be meant to limit the clients of a managed Gateway's Service.
pub(super) fn refuse_service_slips(object: &Value) -> Vec<Problem> {
    refuse_where(&CONTEXT_FIELDS, object, |field| {
        // Deeper in an unrelated value, `type` is too common a name.
        let is_type = is_similar(field.name, "type")
            || (is_similar(field.name, "service") && field.resembles_any(&["type"]));
        field.parent.starts_with("spec.managed") && (is_type || field.resembles_any(&SERVICE_LIMITS))
    })
}

/// Whether a problem is an unknown field that may be meant to limit access.
pub(crate) fn is_slip(problem: &Problem) -> bool {
    problem.message.ends_with(SLIP)
}

fn refuse_where(known: &KnownFields, object: &Value, counts: fn(WrittenField<'_>) -> bool) -> Vec<Problem> {
    known
        .find_unknown_where(object, &|field| !field.value.is_null() && counts(field))
        .into_iter()
        .map(|field| Problem {
            path: field.path,
            message: format!("is unknown (nearest known field: {}), {SLIP}", field.nearest),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::{OperatorContext, TykOasApiDefinition};

    fn build_context() -> Value {
        json!({"metadata": {"name": "a"}, "spec": {
            "gateway": {"http2": true}, "secretRef": {"name": "a"},
            "dataPlanes": [{"selector": {}, "ports": [{"port": 80, "protocol": "HTTP", "targetPort": 81}]}],
            "managed": {"redis": {}, "service": {"nodePorts": [{"port": 80, "nodePort": 30080}]}, "telemetry": {"credential": {"secretName": "a"}}}}})
    }

    fn build_definition() -> Value {
        json!({"metadata": {"name": "a"}, "spec": {
            "tykOAS": {"configmapRef": {"name": "a"}}, "targetRefs": [{"group": "g", "kind": "HTTPRoute", "name": "a"}]}})
    }

    fn add_field(mut object: Value, pointer: &str, value: Value) -> Value {
        let (parent, name) = pointer.rsplit_once('/').unwrap();
        object["spec"].pointer_mut(parent).unwrap()[name] = value;
        object
    }

    #[test]
    fn a_field_that_a_closed_schema_drops_changes_nothing() {
        for pointer in [
            "/gateway/websocket",
            "/secretRef/key",
            "/dataPlanes/0/name",
            "/dataPlanes/0/ports/0/name",
            "/managed/accesLogs",
            "/managed/nodeSelector",
            "/managed/redis/persistant",
            "/managed/service/externalIPs",
            "/managed/service/nodePorts/0/name",
            "/managed/telemetry/url",
            "/managed/telemetry/credential/key",
        ] {
            let written = add_field(build_context(), pointer, json!("a"));
            assert_eq!(
                OperatorContext::decode(&written).unwrap(),
                OperatorContext::decode(&build_context()).unwrap(),
                "{pointer}"
            );
        }
        for pointer in ["/targetRefs/0/namespace", "/tykOAS/configmapRef/key"] {
            let written = add_field(build_definition(), pointer, json!("a"));
            assert_eq!(
                TykOasApiDefinition::decode(&written).unwrap(),
                TykOasApiDefinition::decode(&build_definition()).unwrap(),
                "{pointer}"
            );
        }
    }

    #[test]
    fn a_field_that_may_limit_access_is_refused() {
        for (pointer, value) in [
            ("/dataPlanes/0/gateway", json!(["a/b"])),
            ("/dataPlanes/0/matchLabels", json!({})),
            ("/managed/service/loadBalancerSourceRange", json!([])),
            ("/managed/type", json!("ClusterIP")),
            ("/managed/servce", json!({"type": "ClusterIP"})),
        ] {
            let context = OperatorContext::decode(&add_field(build_context(), pointer, value)).unwrap();
            let problems = [context.entry_problems, context.managed_problems].concat();
            assert!(
                problems.len() == 1 && is_slip(&problems[0]),
                "{pointer}: {problems:?}"
            );
        }
    }

    #[test]
    fn stray_targets_get_an_invalid_definition() {
        let mut sound = build_definition();
        let targets = sound["spec"].as_object_mut().unwrap().remove(TARGETS).unwrap();
        for (pointer, value) in [("/targetRef", &targets[0]), ("/tykOAS/targetRefs", &targets)] {
            let found =
                TykOasApiDefinition::decode(&add_field(sound.clone(), pointer, value.clone())).unwrap();
            assert_eq!((found.targets.len(), found.problems.len()), (1, 1), "{pointer}");
        }
        sound[TARGETS] = targets;
        let found = TykOasApiDefinition::decode(&sound).unwrap();
        assert_eq!((found.targets.len(), found.problems.len()), (1, 1));
    }
}
