//! Decodes the objects of the input as the operator would, and adds the routes of buckets. Pure.

use std::collections::BTreeMap;

use routewright_tyk::objects::{Key, Kind, Object};
use serde_json::{Value, json};

use super::{
    access::AccessObjects,
    buckets::{Buckets, Exposed},
    input::{Found, Place},
};
use crate::cli::snapshot::Fields;

/// The decoded objects of the input.
#[derive(Debug, Default)]
pub(super) struct Input {
    pub(super) objects: BTreeMap<(Kind, Key), (Object, Value)>,
    places: BTreeMap<String, Place>,
    pub(super) buckets: Buckets,
    pub(super) access: AccessObjects,
    pub(super) bundles: Option<BTreeMap<String, Option<String>>>,
    pub(super) unhandled: BTreeMap<String, usize>,
    /// The routes of other kinds, by title, each with a Gateway that it names.
    pub(super) other_routes: Vec<(String, Key)>,
    pub(super) notes: Vec<String>,
    pub(super) errors: Vec<String>,
}

/// Shown where the API server would allocate an address.
const ALLOCATED: &str = "<allocated by the cluster>";

impl Input {
    pub(super) fn add_object(&mut self, Found { place, mut value }: Found) {
        apply_defaults(&mut value);
        match Object::decode(&value) {
            Ok(Some(object)) => {
                let (kind, key) = object.id();
                let id = (kind, key.clone());
                self.record_place(&format!("{kind} {key}"), place);
                if kind == Kind::Service {
                    self.buckets.add_service(&value);
                }
                self.objects.insert(id, (object, value));
            }
            Err(error) => self.errors.push(format!("{place}: {error}")),
            Ok(None) => {
                let text = |name: &str| value.get(name).and_then(Value::as_str).unwrap_or_default();
                let (api_version, kind) = (text("apiVersion").to_owned(), text("kind").to_owned());
                if (api_version.as_str(), kind.as_str())
                    == ("apiextensions.k8s.io/v1", "CustomResourceDefinition")
                {
                    return self.read_bundle_version(&value);
                }
                if api_version.starts_with(routewright_tyk::objects::GATEWAY_GROUP) && kind.ends_with("Route")
                {
                    self.record_other_route(&value);
                }
                let added = self.access.add_object(&value);
                match added.or_else(|| self.buckets.add_object(&api_version, &kind, value)) {
                    Some(Ok(name)) => self.record_place(&format!("{kind} {name}"), place),
                    Some(Err(error)) => self.errors.push(format!("{place}: {error}")),
                    None => *self.unhandled.entry(format!("{api_version} {kind}")).or_default() += 1,
                }
            }
        }
    }

    /// Adds a note for each kind that the operator does not read.
    pub(super) fn note_unhandled(&mut self) {
        for (kind, count) in &self.unhandled {
            let objects = if *count == 1 { "object" } else { "objects" };
            let mut note = format!("{kind} is not handled: {count} {objects} passed over");
            if kind == "networking.k8s.io/v1 Ingress" {
                note.push_str(
                    "; convert an Ingress with `ingress2gateway print`, which drops its login: \
                     see \"Migrate from ingress-nginx\" in the manual",
                );
            }
            self.notes.push(note);
        }
    }

    fn record_other_route(&mut self, route: &Value) {
        let namespace = route.text_or("metadata.namespace", "default");
        let parents = route.items("spec.parentRefs").iter();
        let gateways = parents.filter(|parent| parent.text_or("kind", "Gateway") == "Gateway");
        self.other_routes
            .extend(gateways.map(|parent| (route.title(), parent.target(namespace))));
    }

    /// Records the position of an object, and adds a note if the object is a duplicate.
    fn record_place(&mut self, name: &str, place: Place) {
        if let Some(before) = self.places.insert(name.to_owned(), place.clone()) {
            self.notes.push(format!(
                "{name} stands twice, in {before} and in {place}: the later one counts"
            ));
        }
    }

    /// Reads the release of a Gateway API CRD, as the operator does in a cluster.
    fn read_bundle_version(&mut self, value: &Value) {
        let group = value.pointer("/spec/group").and_then(Value::as_str);
        let name = value.pointer("/metadata/name").and_then(Value::as_str);
        let (Some(routewright_tyk::objects::GATEWAY_GROUP), Some(name)) = (group, name) else {
            let kind = "apiextensions.k8s.io/v1 CustomResourceDefinition";
            *self.unhandled.entry(kind.to_owned()).or_default() += 1;
            return;
        };
        let version = value
            .pointer("/metadata/annotations/gateway.networking.k8s.io~1bundle-version")
            .and_then(Value::as_str)
            .map(str::to_owned);
        self.bundles
            .get_or_insert_default()
            .insert(name.to_owned(), version);
    }

    /// Plans the exposure of every bucket; the HTTPRoutes join the input.
    pub(super) fn expose(&mut self) -> Vec<Exposed> {
        let namespaces = self
            .objects
            .values()
            .filter_map(|(object, _)| match object {
                Object::Namespace(namespace) => Some((namespace.key.name.clone(), namespace.labels.clone())),
                _ => None,
            })
            .collect();
        let routes = self
            .objects
            .iter()
            .filter(|((kind, _), _)| *kind == Kind::HttpRoute)
            .map(|((_, key), (_, value))| (key.clone(), value.clone()))
            .collect();
        let exposed = self.buckets.plan(namespaces, routes);
        self.notes
            .extend(exposed.iter().flat_map(|one| one.assumed.clone()));
        for child in exposed.iter().flat_map(|one| &one.children) {
            if let Ok(Some(object)) = Object::decode(child) {
                let (kind, key) = object.id();
                let id = (kind, key.clone());
                // Other controllers have reported on a route that stands already.
                let status = self.objects.get(&id).and_then(|(_, live)| live.get("status"));
                let mut child = child.clone();
                if let (Some(fields), Some(status)) = (child.as_object_mut(), status) {
                    fields.insert("status".to_owned(), status.clone());
                }
                self.objects.insert(id, (object, child));
            }
        }
        exposed
    }
}

/// Adds the API server's defaults, as far as the answer depends on them.
fn apply_defaults(value: &mut Value) {
    let service = value.get("kind").and_then(Value::as_str) == Some("Service")
        && value.get("apiVersion").and_then(Value::as_str) == Some("v1");
    if let Some(metadata) = value.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.entry("generation").or_insert_with(|| json!(1));
    }
    if service && let Some(spec) = value.get_mut("spec").and_then(Value::as_object_mut) {
        let external = spec.get("type").and_then(Value::as_str) == Some("ExternalName");
        let empty = spec
            .get("clusterIP")
            .is_none_or(|address| address.is_null() || address.as_str() == Some(""));
        if empty && !external {
            spec.insert("clusterIP".to_owned(), json!(ALLOCATED));
        }
    }
}
