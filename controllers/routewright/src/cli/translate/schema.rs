//! Finds what the API server would refuse in a manifest, before the operator's tolerant decoders pass over it: a wrong
//! version, a misspelt kind or field, a wrong type, a missing field. `rules` has the limits on values. Messages never quote a value. Pure.

use std::sync::LazyLock;

use gateway_api::{
    backendtlspolicies::BackendTlsPolicySpec, gatewayclasses::GatewayClassSpec, gateways::GatewaySpec,
    grpcroutes::GrpcRouteSpec, httproutes::HttpRouteSpec, listenersets::ListenerSetSpec,
    referencegrants::ReferenceGrantSpec,
};
use k8s_openapi::{
    api::{
        core::v1::{ConfigMap, Namespace, Secret, Service},
        discovery::v1::EndpointSlice,
        networking::v1::IngressClass,
    },
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use kube::CustomResourceExt;
use kube_cel::CompiledSchema;
use routewright_crds::{
    AuthenticationFilter, GarageBucket, GarageCluster, GarageKey, GarageReferenceGrant, LimitFilter,
    SecurityPolicy, TykSession,
    tyk::{OperatorContext, TykOasApiDefinition},
};
use routewright_tyk::objects::Kind;
use schemars::{JsonSchema, generate::SchemaSettings};
use serde_json::{Map, Value, json};

use super::{
    input::Found,
    rules::{check_limits, check_metadata, check_rules, find_missing_ports},
};
use crate::cli::{
    nearest::{find_meant, find_nearest, measure_typo},
    snapshot::{Fields, ObjectKind, kinds},
};

/// The most faults of one object that are named.
const MAX_FAULTS: usize = 10;
/// The most characters of a user's name that a message repeats.
const MAX_QUOTED: usize = 63;
/// Kinds of Gateway API whose names are near those that are read.
const OTHER_KINDS: [&str; 5] = ["GRPCRoute", "TCPRoute", "TLSRoute", "UDPRoute", "XListenerSet"];

/// A kind that the command reads.
struct KnownKind {
    kind: ObjectKind,
    /// The OpenAPI schema of the whole object.
    schema: Value,
    /// The CEL rules of a CRD of Routewright. Only these kinds have exactly the API server's schema.
    rules: Option<CompiledSchema>,
}

/// What is wrong with objects. Each line has its position.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// The API server refuses these.
    pub faults: Vec<String>,
    /// Unknown fields that the API server stores, and that have no effect.
    pub ignored: Vec<String>,
    /// One of those is probably a misspelling.
    pub has_misspelling: bool,
}

fn describe<T: JsonSchema>() -> Value {
    let settings = SchemaSettings::openapi3().with(|settings| settings.inline_subschemas = true);
    settings.into_generator().into_root_schema_for::<T>().to_value()
}

impl KnownKind {
    fn built_in<T: JsonSchema>(kind: ObjectKind) -> Self {
        Self {
            kind,
            schema: describe::<T>(),
            rules: None,
        }
    }

    fn with_spec(kind: ObjectKind, spec: &Value, rules: Option<CompiledSchema>) -> Self {
        let fields = json!({"apiVersion": {}, "kind": {}, "metadata": describe::<ObjectMeta>(), "spec": spec, "status": {}});
        Self {
            kind,
            schema: json!({ "properties": fields }),
            rules,
        }
    }

    fn standard<Spec: JsonSchema>(kind: ObjectKind) -> Self {
        Self::with_spec(kind, &describe::<Spec>(), None)
    }

    fn own<K: CustomResourceExt>(kind: ObjectKind) -> Self {
        let crd = json!(routewright_crds::crd::<K>().ok());
        let root = crd
            .pointer("/spec/versions/0/schema/openAPIV3Schema")
            .unwrap_or_default();
        Self::with_spec(
            kind,
            root.at("properties.spec"),
            Some(kube_cel::compile_schema(root)),
        )
    }

    fn is_read(&self, api_version: &str, name: &str) -> bool {
        name == self.kind.name
            && (api_version == self.kind.api_version || Kind::of(api_version, name).is_some())
    }

    /// Returns the correction for an `apiVersion` and `kind` that are probably meant as this kind.
    fn correct(&self, api_version: &str, name: &str) -> Option<String> {
        let (group, _) = api_version.rsplit_once('/').unwrap_or_default();
        let (wanted, own_group) = (self.kind.name, self.kind.group());
        let is_near = strsim::osa_distance(&quote(group), own_group) <= own_group.len() / 5;
        let has_group = is_near || (!group.is_empty() && own_group.ends_with(group));
        if name == wanted && (has_group || group.is_empty()) {
            let right = self.kind.api_version;
            return Some(format!(
                "apiVersion: {} is not read; use {right}",
                quote(api_version)
            ));
        }
        (has_group && !OTHER_KINDS.contains(&name) && measure_typo(name, wanted).is_some())
            .then(|| format!("kind: is unknown; did you mean {wanted}?"))
    }
}

static KNOWN: LazyLock<Vec<KnownKind>> = LazyLock::new(|| {
    vec![
        KnownKind::standard::<GatewayClassSpec>(kinds::GATEWAY_CLASS),
        KnownKind::standard::<GatewaySpec>(kinds::GATEWAY),
        KnownKind::standard::<ListenerSetSpec>(kinds::LISTENER_SET),
        KnownKind::standard::<HttpRouteSpec>(kinds::ROUTE),
        KnownKind::standard::<GrpcRouteSpec>(kinds::GRPC_ROUTE),
        KnownKind::standard::<BackendTlsPolicySpec>(kinds::TLS_POLICY),
        KnownKind::standard::<ReferenceGrantSpec>(kinds::GRANT),
        KnownKind::own::<OperatorContext>(kinds::CONTEXT),
        KnownKind::own::<TykOasApiDefinition>(kinds::DEFINITION),
        KnownKind::own::<SecurityPolicy>(kinds::SECURITY_POLICY),
        KnownKind::own::<TykSession>(kinds::SESSION),
        KnownKind::own::<AuthenticationFilter>(kinds::FILTER),
        KnownKind::own::<LimitFilter>(kinds::LIMIT_FILTER),
        KnownKind::own::<GarageBucket>(kinds::BUCKET),
        KnownKind::own::<GarageCluster>(kinds::GARAGE_CLUSTER),
        KnownKind::own::<GarageKey>(kinds::KEY),
        KnownKind::own::<GarageReferenceGrant>(kinds::GARAGE_GRANT),
        KnownKind::built_in::<Service>(kinds::SERVICE),
        KnownKind::built_in::<EndpointSlice>(kinds::ENDPOINT_SLICE),
        KnownKind::built_in::<Secret>(kinds::SECRET),
        KnownKind::built_in::<ConfigMap>(kinds::CONFIG_MAP),
        KnownKind::built_in::<Namespace>(kinds::NAMESPACE),
        KnownKind::built_in::<IngressClass>(kinds::INGRESS_CLASS),
    ]
});

fn quote(text: &str) -> String {
    text.chars()
        .take(MAX_QUOTED)
        .flat_map(char::escape_debug)
        .collect()
}

impl Findings {
    /// Adds the findings about an object. Returns whether the API server takes it.
    pub(super) fn examine(&mut self, Found { place, value }: &Found) -> bool {
        let (api_version, name) = (value.text("apiVersion"), value.text("kind"));
        let mut own = Self::default();
        match KNOWN.iter().find(|known| known.is_read(api_version, name)) {
            Some(known) => known.check_object(value, &mut own),
            // The decoder names these.
            None if api_version.is_empty() || name.is_empty() => {}
            None => own
                .faults
                .extend(KNOWN.iter().find_map(|known| known.correct(api_version, name))),
        }
        let title = format!("{} {}", quote(name), quote(&value.key().to_string()));
        let locate = |line: &String| format!("{place}: {title}: {line}");
        self.faults.extend(own.faults.iter().take(MAX_FAULTS).map(locate));
        self.ignored
            .extend(own.ignored.iter().take(MAX_FAULTS).map(locate));
        self.has_misspelling |= own.has_misspelling;
        own.faults.is_empty()
    }
}

/// Describes a value of the wrong type.
fn check_type(value: &Value, schema: &Value) -> Option<&'static str> {
    if schema.get("x-kubernetes-int-or-string").is_some() || schema.text("format") == "int-or-string" {
        return (!value.is_string() && !value.is_i64()).then_some("must be a whole number or a text");
    }
    match (schema.text("type"), value) {
        ("integer", Value::Number(number)) => number
            .is_f64()
            .then_some("must be a whole number, without a decimal point"),
        ("integer" | "number", Value::String(_)) => {
            Some("must be a number, but is a text; remove the quotes")
        }
        ("integer", _) => Some("must be a whole number"),
        ("boolean", Value::String(_)) => Some("must be true or false, but is a text; remove the quotes"),
        ("boolean", _) if !value.is_boolean() => Some("must be true or false"),
        ("string", Value::Number(_) | Value::Bool(_)) => Some("must be a text; put it in quotes"),
        ("string", _) if !value.is_string() => Some("must be a text"),
        ("array", _) if !value.is_array() => Some("must be a list; begin each item with a dash"),
        ("object", _) if !value.is_object() => Some("must be an object"),
        _ => None,
    }
}

/// Whether a schema has a field of this name at any depth.
fn declares(schema: &Value, name: &str) -> bool {
    let fields = schema.get("items").unwrap_or(schema).get("properties");
    let mut fields = fields.and_then(Value::as_object).into_iter().flatten();
    fields.any(|(known, below)| known == name || declares(below, name))
}

impl KnownKind {
    fn check_object(&self, object: &Value, found: &mut Findings) {
        self.check(object, &self.schema, "", found);
        // A wrong type or a misspelt field would break a rule too.
        if found.faults.is_empty() {
            found.faults = check_metadata(object.at("metadata"));
            found.faults.extend(match &self.rules {
                Some(_) if object.at("spec").is_null() => vec!["spec: must be set".to_owned()],
                Some(rules) => check_rules(object, rules),
                None => find_missing_ports(object),
            });
        }
    }

    fn check(&self, value: &Value, schema: &Value, path: &str, found: &mut Findings) {
        let is_exact = self.rules.is_some();
        let is_absent = value.is_null() && !(is_exact && path.ends_with(']'));
        if is_absent || found.faults.len() >= MAX_FAULTS || path == "status" {
            return;
        }
        let fault = check_type(value, schema).map(str::to_owned);
        if let Some(fault) = fault.or_else(|| is_exact.then(|| check_limits(value, schema))?) {
            return found.faults.push(format!("{path}: {fault}"));
        }
        if let (Some(items), Some(of)) = (value.as_array(), schema.get("items")) {
            for (index, item) in items.iter().enumerate() {
                self.check(item, of, &format!("{path}[{index}]"), found);
            }
        }
        if let Some(given) = value.as_object() {
            self.check_fields(given, schema, path, found);
        }
    }

    fn check_fields(&self, given: &Map<String, Value>, schema: &Value, path: &str, found: &mut Findings) {
        let below = |name: &str| {
            // Where the space after a colon is missing, the name holds the value too.
            let name = quote(name.split_inclusive([':', '=']).next().unwrap_or_default());
            match path {
                "" => name,
                _ => format!("{path}.{name}"),
            }
        };
        let declared = schema.at("properties");
        // The root is open only so that the operator can report a misplaced field.
        let is_open = self.rules.is_some()
            && !path.is_empty()
            && *schema.at("x-kubernetes-preserve-unknown-fields") == true;
        // Other operators have many more fields in the other open kinds.
        let has_all_fields = [kinds::BUCKET.name, kinds::KEY.name].contains(&self.kind.name);
        let mut misspelt = Vec::new();
        for (name, field) in given {
            if let Some(of) = declared.get(name).or(schema.get("additionalProperties")) {
                self.check(field, of, &below(name), found);
                continue;
            }
            let Some(names) = declared.as_object() else {
                continue;
            };
            let unused = names.keys().filter(|known| !given.contains_key(*known));
            let meant = if has_all_fields {
                find_meant(name, unused.map(String::as_str))
            } else {
                find_nearest(name, unused.map(String::as_str))
            };
            match (meant, is_open) {
                (Some(meant), true) => {
                    found.has_misspelling = true;
                    found.ignored.push(format!(
                        "{}: is unknown, and has no effect; did you mean {meant}?",
                        below(name)
                    ));
                }
                (Some(meant), false) => {
                    misspelt.push(meant);
                    found
                        .faults
                        .push(format!("{}: is unknown; did you mean {meant}?", below(name)));
                }
                (None, true) if has_all_fields || self.is_stray(path, name) => {
                    found
                        .ignored
                        .push(format!("{}: is unknown, and has no effect", below(name)));
                }
                (None, false) if self.is_misplaced(path, name) => {
                    found
                        .faults
                        .push(format!("{}: is unknown here; check its indentation", below(name)));
                }
                (None, _) => {}
            }
        }
        for name in schema.items("required").iter().filter_map(Value::as_str) {
            let field = given.get(name).unwrap_or_default();
            // The derived schemas lack the defaults and the minimum lengths. The core group has no name, and a value may be empty.
            let is_missing = match self.rules {
                Some(_) => field.is_null(),
                None => {
                    name != "group"
                        && (field.is_null() || (field == "" && name.to_lowercase().ends_with("name")))
                }
            };
            let has_default = declared.get(name).is_some_and(|of| of.get("default").is_some());
            if is_missing && !has_default && !misspelt.contains(&name) {
                found.faults.push(format!("{}: must be set", below(name)));
            }
        }
    }

    /// Whether an unknown field of an open object cannot be one of Tyk Operator's.
    fn is_stray(&self, path: &str, name: &str) -> bool {
        self.kind.name == kinds::CONTEXT.name
            || ([kinds::DEFINITION.name, kinds::SESSION.name].contains(&self.kind.name)
                && (path != "spec" || declares(self.schema.at("properties.spec"), name)))
    }

    /// Whether an unknown field of a closed object is a mistake. Otherwise it may be of a newer version.
    fn is_misplaced(&self, path: &str, name: &str) -> bool {
        self.rules.is_some()
            || matches!(path, "" | "metadata")
            || declares(self.schema.at("properties.spec"), name)
    }
}
