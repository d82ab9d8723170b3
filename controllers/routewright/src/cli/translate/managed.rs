//! Supplies what manifests lack for a managed class: the chart's class and settings, and the data plane of each Gateway. Pure.

use std::collections::BTreeSet;

use routewright_tyk::{
    Settings,
    controllers::managed::{PREVIEW_ADDRESS, preview_objects},
    data_plane::managed::name_objects,
    installation::extension::Extensions,
    model::Model,
    objects::{Event, Key, Kind, Object, managed::DATA_PLANE_READY},
    verdict::PlaneDemand,
};
use serde_json::{Value, json};

use super::{
    input::{Found, Place},
    objects::Input,
};
use crate::cli::{
    diagnosis::{conditions::find_condition, find_class_context, operator::Installation},
    snapshot::{Fields, kinds},
};

/// The default of the chart value `tyk.managed.className`.
const CHART_CLASS: &str = "tyk-managed";

/// Takes the settings that the user has left at their defaults from an installation.
pub(super) fn complete_settings(given: &Settings, installed: Settings) -> Settings {
    fn choose<T: PartialEq + Clone>(given: &T, default: T, installed: T) -> T {
        if *given == default {
            installed
        } else {
            given.clone()
        }
    }
    let default = Settings::default();
    Settings {
        controller_name: choose(
            &given.controller_name,
            default.controller_name,
            installed.controller_name,
        ),
        cluster_domain: choose(
            &given.cluster_domain,
            default.cluster_domain,
            installed.cluster_domain,
        ),
        extensions: choose(&given.extensions, default.extensions, installed.extensions),
        ..installed
    }
}

/// Returns the settings for manifests. If these have a managed class, or a Gateway of the chart's class, the settings are
/// those of the operator's Deployment among them, or else those of `tyk.managed.enabled=true`.
pub(super) fn assume_chart(found: &mut Vec<Found>, given: &Settings, notes: &mut Vec<String>) -> Settings {
    let uses_chart_class = list_kind(found, kinds::GATEWAY.name)
        .any(|gateway| gateway.text("spec.gatewayClassName") == CHART_CLASS);
    if uses_chart_class
        && list_kind(found, kinds::GATEWAY_CLASS.name).all(|class| class.text("metadata.name") != CHART_CLASS)
    {
        found.extend(build_chart_class(&given.controller_name));
        notes.push(format!(
            "GatewayClass {CHART_CLASS} is not in the input: assumed as the chart creates it; add the output of `helm template` for your own values"
        ));
    }
    if !list_kind(found, kinds::GATEWAY_CLASS.name).any(|class| is_managed(found, class)) {
        return given.clone();
    }
    for deployment in list_kind(found, kinds::DEPLOYMENT.name) {
        if let Some(installed) = Installation::of(deployment).and_then(|one| one.read_tyk_settings()) {
            notes.push(format!(
                "the operator's settings are those of {}",
                deployment.title()
            ));
            return complete_settings(given, installed);
        }
    }
    if given.extensions == Extensions::default() {
        notes.push("a managed class is judged with the extensions of `all`, as the chart installs it; --extensions names others".to_owned());
    }
    let chart = Settings {
        extensions: Extensions::all(),
        manages_data_planes: true,
        has_policies: given.has_policies,
        ..Settings::default()
    };
    complete_settings(given, chart)
}

fn list_kind<'a>(found: &'a [Found], kind: &'a str) -> impl Iterator<Item = &'a Value> {
    let objects = found.iter().map(|one| &one.value);
    objects.filter(move |object| object.text("kind") == kind)
}

/// A context that also has a connection serves by that connection, as long as managed data planes are off.
fn is_managed(found: &[Found], class: &Value) -> bool {
    let key = find_class_context(class);
    list_kind(found, kinds::CONTEXT.name).any(|context| {
        let has = |path| !context.at(path).is_null();
        Some(context.at("metadata").target("default")) == key
            && has("spec.managed")
            && !has("spec.env")
            && !has("spec.secretRef")
    })
}

fn build_chart_class(controller: &str) -> [Found; 2] {
    let (kind, namespace, name) = (kinds::CONTEXT, "routewright", "routewright-managed");
    let context = json!({
        "apiVersion": kind.api_version, "kind": kind.name, "metadata": {"namespace": namespace, "name": name},
        "spec": {"managed": {}},
    });
    let parameters = json!({"group": kind.group(), "kind": kind.name, "namespace": namespace, "name": name});
    let class = json!({
        "apiVersion": kinds::GATEWAY_CLASS.api_version, "kind": kinds::GATEWAY_CLASS.name, "metadata": {"name": CHART_CLASS},
        "spec": {"controllerName": controller, "parametersRef": parameters},
    });
    let place = Place {
        source: "the chart".to_owned(),
        document: 1,
        line: None,
        item: None,
    };
    [context, class].map(|value| Found {
        place: place.clone(),
        value,
    })
}

/// Gives the model a running data plane for each managed Gateway. The objects and the status in the input come first.
pub(super) fn assume_data_planes(input: &mut Input, model: &mut Model) {
    for ((kind, key), (_, gateway)) in &input.objects {
        let verdict = model.gateway(key).filter(|_| *kind == Kind::Gateway);
        let Some(PlaneDemand::Deploy(plane)) = verdict.map(|verdict| &verdict.demand) else {
            continue;
        };
        let reported = find_condition(gateway.items("status.conditions"), DATA_PLANE_READY);
        if reported.is_some_and(|condition| condition.text("status") != "True") {
            continue;
        }
        let is_missing = |object: &Object| {
            let (kind, key) = object.id();
            !input.objects.contains_key(&(kind, key.clone()))
        };
        let generated = preview_objects(key, plane);
        let mut assumed: Vec<Object> = generated.iter().filter_map(decode).filter(is_missing).collect();
        assumed.extend(reported.is_none().then(|| mark_ready(gateway)).flatten());
        if !assumed.is_empty() {
            input.notes.push(format!(
                "Gateway {key}: its managed data plane is assumed to be ready; {PREVIEW_ADDRESS} stands for an address that the cluster assigns"
            ));
            model.apply_all(assumed.into_iter().map(|object| Event::Seen(Box::new(object))));
        }
    }
}

fn decode(object: &Value) -> Option<Object> {
    Object::decode(object).ok().flatten()
}

fn mark_ready(gateway: &Value) -> Option<Object> {
    let mut ready = gateway.clone();
    let status = json!({"conditions": [{"type": DATA_PLANE_READY, "status": "True"}]});
    ready.as_object_mut()?.insert("status".to_owned(), status);
    decode(&ready)
}

/// Lists the objects that the input lacks, except those that the operator generates for a Gateway.
pub(super) fn list_missing(input: &Input, model: &Model) -> BTreeSet<(Kind, Key)> {
    let mut missing = model.missing();
    for (_, key) in input.objects.keys().filter(|(kind, _)| *kind == Kind::Gateway) {
        if model
            .gateway(key)
            .is_some_and(|verdict| verdict.demand != PlaneDemand::None)
        {
            for kind in [Kind::OperatorContext, Kind::Secret, Kind::Service] {
                missing.remove(&(kind, name_objects(key)));
            }
        }
    }
    missing
}
