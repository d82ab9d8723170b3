//! GatewayClass: its context and the version of Gateway API. Says nothing about Gateways.

use std::{collections::BTreeMap, sync::Arc};

use reconcile_kit::Condition;

use super::{
    connection,
    data_planes::{self, PortPlan},
    features, managed,
};
use crate::{
    installation::extension::Extension,
    model::{
        common::messages,
        engine::{
            facts::{Abilities, ClassAnswer, ClassFacts, Plane, PlaneEntry, Unusable},
            store::is_context_ref,
            view::View,
        },
    },
    objects::{GatewayClass, Key, Kind, OperatorContext, Problem, TYK_GROUP, class::ParametersRef},
    phrases::DOES_NOT_EXIST,
    verdict::ClassVerdict,
};

/// Minors of Gateway API that are known; any patch of them is accepted.
const MINORS: std::ops::RangeInclusive<u32> = 2..=7;

/// The context that a reference names, or why it cannot be read. `namespace` is where it must be looked for.
pub(in crate::model) fn find_context<'a>(
    view: &View<'a>,
    field: &str,
    parameters: &ParametersRef,
    namespace: &str,
) -> Result<&'a OperatorContext, String> {
    if !is_context_ref(parameters) {
        return Err(format!(
            "{field}: must refer to group {TYK_GROUP}, kind OperatorContext"
        ));
    }
    find_by_key(view, field, &Key::new(namespace, &parameters.name))
}

fn find_by_key<'a>(view: &View<'a>, field: &str, key: &Key) -> Result<&'a OperatorContext, String> {
    let context = view
        .context(key)
        .ok_or_else(|| format!("{field}: OperatorContext {key} {DOES_NOT_EXIST}"))?;
    check_problems(field, key, &context.problems)?;
    Ok(context)
}

fn check_problems(field: &str, context: &Key, problems: &[Problem]) -> Result<(), String> {
    if problems.is_empty() {
        return Ok(());
    }
    Err(format!(
        "{field}: OperatorContext {context} is not valid: {}",
        messages::list(problems.iter().map(ToString::to_string))
    ))
}

/// Computes the verdict and facts of one of our classes.
pub(in crate::model) fn evaluate(
    view: &View<'_>,
    class: &GatewayClass,
    bundles: Option<&BTreeMap<String, Option<String>>>,
    in_use: bool,
) -> ClassAnswer {
    let (context, mut faults) = (class_context(view, class), Vec::new());
    let mut facts = resolve_context(view, class, context.clone(), &mut faults);
    if let Ok(context) = &context {
        facts.context = Some(context.key.clone());
        if view.settings.extensions.has(Extension::DataPlanes) {
            facts.entries = resolve_entries(view, class, context, &facts, &mut faults);
        } else {
            facts.ignores_entries = !context.entries.is_empty() || !context.entry_problems.is_empty();
        }
        managed::adopt_class(view, context, &mut facts);
    } else if view.settings.extensions.has(Extension::DataPlanes) {
        facts.entries = salvage_entries(view, class, &facts).unwrap_or_default();
    }
    let abilities = context.as_ref().map(|_| facts.abilities).unwrap_or_default();
    let is_managed = facts.managed.is_some();
    let accepted = match facts.connection.as_ref().err().filter(|_| !is_managed) {
        None => {
            // A fault of one data plane must not stop the Gateways of the others.
            let managed = format!("managed by {}", view.settings.controller_name);
            let message = messages::list(std::iter::once(managed).chain(faults));
            Condition::new("Accepted", true, "Accepted", message)
        }
        Some(Unusable::Unreadable(why) | Unusable::Environment(why)) => {
            Condition::new("Accepted", false, "InvalidParameters", why.clone())
        }
    };
    let websockets = is_managed || context.is_ok_and(|context| context.gateway.websockets);
    let verdict = ClassVerdict {
        conditions: std::iter::once(accepted)
            .chain(bundles.map(supported_version))
            .collect(),
        supported_features: features::list_supported(
            view.settings.extensions,
            abilities,
            websockets,
            is_managed,
        ),
        in_use,
        lacks_object: !is_managed && lacks_object(view, class, &facts),
    };
    ClassAnswer { verdict, facts }
}

/// Returns the facts that one context gives to the Gateways of a class, without the entries of `spec.dataPlanes`.
fn resolve_context(
    view: &View<'_>,
    class: &GatewayClass,
    context: Result<&OperatorContext, String>,
    faults: &mut Vec<String>,
) -> ClassFacts {
    let find_secret = |key: &Key| view.secret(key).ok_or_else(|| view.absence(Kind::Secret, key));
    let (connection, plane, abilities) = match context {
        Err(why) => (Err(Unusable::Unreadable(why)), None, Abilities::ASSUMED),
        Ok(context) => {
            let connection = connection::resolve(context, find_secret).map_err(Unusable::Environment);
            let abilities =
                data_planes::read_abilities(view.settings, context, connection.as_ref().ok(), faults);
            (connection, Plane::of(context), abilities)
        }
    };
    ClassFacts {
        connection: connection.map(Arc::new),
        plane,
        namespaces: class.gateway_namespaces.clone(),
        abilities,
        entries: Vec::new(),
        context: None,
        ignores_entries: false,
        keeps_accepted: find_unchecked(view, class).is_some_and(|context| context.keeps_accepted),
        address_source: find_unchecked(view, class)
            .map(|context| context.address_source)
            .unwrap_or_default(),
        stray_demand: find_stray_demand(view, class),
        managed: None,
    }
}

fn find_stray_demand(view: &View<'_>, class: &GatewayClass) -> Option<String> {
    if class.has_stray_demand {
        return Some(format!("GatewayClass {}", class.meta.key.name));
    }
    let context = find_unchecked(view, class).filter(|context| context.has_stray_demand)?;
    Some(format!("OperatorContext {}", context.key))
}

/// Resolves `spec.dataPlanes` of a class's context, and adds the contexts and ports that cannot be used to `faults`.
fn resolve_entries(
    view: &View<'_>,
    class: &GatewayClass,
    context: &OperatorContext,
    defaults: &ClassFacts,
    faults: &mut Vec<String>,
) -> Vec<PlaneEntry> {
    let namespace = &context.key.namespace;
    let mut plan = PortPlan::default();
    plan.add_context(context, defaults);
    let mut resolved = Vec::new();
    for (index, entry) in context.entries.iter().enumerate() {
        let origin = format!("OperatorContext {}: spec.dataPlanes[{index}]", context.key);
        let Some(key) = entry.context_name.as_ref().map(|name| Key::new(namespace, name)) else {
            resolved.push((entry, origin, context.key.clone(), defaults.clone()));
            continue;
        };
        let field = format!("{origin}.contextName");
        let named = find_by_key(view, &field, &key).and_then(|named| check_connection(view, &field, named));
        let mut facts = resolve_context(view, class, named.clone(), faults);
        facts.context.clone_from(&defaults.context);
        if let Err(Unusable::Unreadable(why) | Unusable::Environment(why)) = &facts.connection {
            faults.push(why.clone());
        }
        named.iter().for_each(|named| plan.add_context(named, &facts));
        resolved.push((entry, origin, key, facts));
    }
    let mut entries = Vec::new();
    for (index, (entry, origin, key, facts)) in resolved.into_iter().enumerate() {
        let mut ports = Vec::new();
        for (at, mapping) in entry.ports.iter().enumerate() {
            let fault = plan.assign(index, *mapping, (&key, &facts));
            let fault = fault.map(|why| format!("{origin}.ports[{at}].targetPort: {why}"));
            faults.extend(fault.clone());
            ports.push((*mapping, fault));
        }
        let service = entry.service_ref.as_ref();
        entries.push(PlaneEntry {
            origin,
            selection: entry.selection.clone(),
            class: facts,
            service: service.map(|(name, written)| Key::new(written.as_ref().unwrap_or(namespace), name)),
            ports,
            exposed_ports: BTreeMap::new(),
        });
    }
    for (index, entry) in entries.iter_mut().enumerate() {
        entry.exposed_ports = plan.list_exposed(index, entry);
    }
    entries
}

fn name_context(class: &GatewayClass) -> Option<Key> {
    let parameters = class.parameters.as_ref().filter(|found| is_context_ref(found))?;
    Some(Key::new(parameters.namespace.as_ref()?, &parameters.name))
}

/// Returns the context of a class, valid or not.
fn find_unchecked<'a>(view: &View<'a>, class: &GatewayClass) -> Option<&'a OperatorContext> {
    view.context(&name_context(class)?)
}

/// Whether the class has no connection because its context, or the Secret of that, does not exist.
fn lacks_object(view: &View<'_>, class: &GatewayClass, facts: &ClassFacts) -> bool {
    let Some(context) = find_unchecked(view, class) else {
        return name_context(class).is_some();
    };
    matches!(facts.connection, Err(Unusable::Environment(_)))
        && context.secret_ref.as_ref().is_some_and(|(name, namespace)| {
            view.lacks_secret(&Key::new(
                namespace.as_ref().unwrap_or(&context.key.namespace),
                name,
            ))
        })
}

/// Returns the entries of an invalid context as far as they can be read, each as unusable as the class. The ids of the APIs that
/// stay meanwhile depend on their ports.
fn salvage_entries(view: &View<'_>, class: &GatewayClass, unusable: &ClassFacts) -> Option<Vec<PlaneEntry>> {
    let context = find_unchecked(view, class)?;
    let mut entries = resolve_entries(view, class, context, unusable, &mut Vec::new());
    for entry in &mut entries {
        entry.class = unusable.clone();
    }
    Some(entries)
}

/// Checks the fields that count only in a context whose connection is used, which a Gateway's own context never is.
fn check_connection<'a>(
    view: &View<'_>,
    field: &str,
    context: &'a OperatorContext,
) -> Result<&'a OperatorContext, String> {
    check_problems(field, &context.key, &context.connection_problems)?;
    if view.settings.extensions.has(Extension::Precedence) {
        check_problems(field, &context.key, &context.gateway_problems)?;
    }
    Ok(context)
}

fn class_context<'a>(view: &View<'a>, class: &GatewayClass) -> Result<&'a OperatorContext, String> {
    let parameters = class.parameters.as_ref().ok_or(
        "spec.parametersRef: missing; it must refer to an OperatorContext with the connection to Tyk",
    )?;
    // Report a wrong kind before a missing namespace: adding a namespace does not help while the kind is wrong.
    let namespace = parameters.namespace.as_deref().unwrap_or_default();
    if namespace.is_empty() && is_context_ref(parameters) {
        return Err("spec.parametersRef.namespace: missing; an OperatorContext has a namespace".to_owned());
    }
    let context = find_context(view, "spec.parametersRef", parameters, namespace)?;
    if view.settings.extensions.has(Extension::DataPlanes) {
        check_problems("spec.parametersRef", &context.key, &context.entry_problems)?;
    }
    check_connection(view, "spec.parametersRef", context)
}

/// `1.6.3` → `6`, if the major is 1.
fn minor(version: &str) -> Option<u32> {
    let mut parts = version.trim_start_matches('v').splitn(3, '.');
    (parts.next()? == "1").then_some(())?;
    let minor = parts.next()?.parse().ok()?;
    // A third part must be there: `1.6` is no release.
    parts.next()?;
    Some(minor)
}

fn supported_version(bundles: &BTreeMap<String, Option<String>>) -> Condition {
    let known = format!("v1.{} to v1.{}", MINORS.start(), MINORS.end());
    let bad: Vec<String> = bundles
        .iter()
        .filter(|(_, version)| {
            !version
                .as_deref()
                .and_then(minor)
                .is_some_and(|minor| MINORS.contains(&minor))
        })
        .map(|(crd, version)| format!("{crd}: {}", version.as_deref().unwrap_or("no version")))
        .collect();
    if bundles.is_empty() {
        let message = format!("no CRD of Gateway API is installed; known are {known}");
        return Condition::new("SupportedVersion", false, "UnsupportedVersion", message);
    }
    if bad.is_empty() {
        let mut versions: Vec<_> = bundles.values().flatten().cloned().collect();
        versions.sort();
        versions.dedup();
        let message = format!("installed: {}", messages::list(versions));
        Condition::new("SupportedVersion", true, "SupportedVersion", message)
    } else {
        let message = format!(
            "not known: {}; known are {known}; what is there is used as far as it goes",
            messages::list(bad)
        );
        Condition::new("SupportedVersion", false, "UnsupportedVersion", message)
    }
}
