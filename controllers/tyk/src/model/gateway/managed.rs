//! Managed data planes: the Gateways of a class with `spec.managed` each have their own Tyk, ports and Service. The
//! controller `tyk-managed` deploys what this stage asks for.

use std::{net::IpAddr, sync::Arc};

use reconcile_kit::Condition;
use serde_json::json;

use super::connection;
use crate::{
    data_plane::managed::{self, FEATURE, HOP_PORT},
    installation::extension::Extension,
    model::{
        common::messages,
        engine::{
            facts::{Abilities, ClassFacts, ListenerFacts, PlaneEntry, Unusable},
            view::View,
        },
    },
    objects::{
        Gateway, Key, Kind, OperatorContext, managed::ManagedSettings, observation::ObservationLevel,
        unknown_fields::is_slip,
    },
    verdict::{Connection, ManagedPlane, PlaneDemand},
};

const NOT_DEPLOYED: &str = "the data plane is not deployed yet";

/// Turns the facts of a class into those of a managed class, if its context asks for that.
pub(in crate::model) fn adopt_class(view: &View<'_>, context: &OperatorContext, facts: &mut ClassFacts) {
    let Some(settings) = &context.managed else {
        return;
    };
    let name = format!("spec.parametersRef: OperatorContext {}", context.key);
    let has_connection = context.env.is_some() || context.secret_ref.is_some();
    let fault = if !view.settings.manages_data_planes {
        if has_connection {
            return;
        }
        format!("{name}: spec.managed needs --{FEATURE} (chart: tyk.managed.enabled)")
    } else if !context.managed_problems.is_empty() {
        let problems = messages::list(context.managed_problems.iter().map(ToString::to_string));
        format!("{name} is not valid: {problems}")
    } else if has_connection || context.data_plane.is_some() || !context.entries.is_empty() {
        format!(
            "{name}: spec.managed excludes spec.env, spec.secretRef, spec.dataPlane and spec.dataPlanes; remove those \
             fields, or spec.managed"
        )
    } else {
        make_managed(view, settings, facts);
        return;
    };
    facts.connection = Err(Unusable::Unreadable(fault));
}

fn make_managed(view: &View<'_>, settings: &Arc<ManagedSettings>, facts: &mut ClassFacts) {
    facts.managed = Some(Arc::clone(settings));
    facts.keeps_accepted = true;
    facts.abilities = Abilities {
        raw_header_names: true,
        embeds_certificates: true,
        hop_port: Some(HOP_PORT),
        runs_scripts: settings.runs_scripts,
        has_http2: view.settings.extensions.has(Extension::GrpcRoutes),
        has_no_default_certificate: !settings.has_default_certificate(),
    };
    facts.connection = Err(Unusable::Environment(NOT_DEPLOYED.to_owned()));
}

/// Returns the facts of a managed class in place of unreadable ones, if the Gateway has a data plane from before. Its generated
/// context tells all that routes need. The other settings are unknown, so nothing may be deployed from these facts.
fn recall_class(view: &View<'_>, gateway: &Gateway, class: &ClassFacts) -> Option<ClassFacts> {
    if !view.settings.manages_data_planes || !matches!(class.connection, Err(Unusable::Unreadable(_))) {
        return None;
    }
    let objects = managed::name_objects(&gateway.meta.key);
    let generated = view.context(&objects)?;
    if *generated.env.as_ref()?.url.as_ref()? != managed::locate_tyk(&objects).url {
        return None;
    }
    let (mut settings, mut facts) = (ManagedSettings::default(), class.clone());
    settings.runs_scripts = generated.gateway.javascript;
    facts.address_source = generated.address_source;
    make_managed(view, &Arc::new(settings), &mut facts);
    Some(facts)
}

/// Returns the data plane of a Gateway of a managed class, in the form of an entry of `spec.dataPlanes`.
pub(in crate::model) fn build_entry(
    view: &View<'_>,
    gateway: &Gateway,
    class: &ClassFacts,
) -> Option<PlaneEntry> {
    let recalled = recall_class(view, gateway, class);
    let class = recalled.as_ref().unwrap_or(class);
    let runs_scripts = class.managed.as_ref()?.runs_scripts;
    let objects = managed::name_objects(&gateway.meta.key);
    let connection = resolve_connection(view, &objects, runs_scripts).map_err(Unusable::Environment);
    Some(PlaneEntry {
        origin: format!("OperatorContext {objects}: spec.dataPlane"),
        selection: Default::default(),
        class: ClassFacts {
            connection: connection.map(Arc::new),
            ..class.clone()
        },
        service: Some(objects),
        ports: Vec::new(),
        exposed_ports: Default::default(),
    })
}

/// Takes only the credential from the cluster. The users of the Gateway's namespace can edit the context and the Secret, and
/// must not send the operator elsewhere that way.
fn resolve_connection(view: &View<'_>, objects: &Key, runs_scripts: bool) -> Result<Connection, String> {
    // A client reads the context again.
    view.context(objects).ok_or(NOT_DEPLOYED)?;
    let metadata = json!({"namespace": objects.namespace, "name": objects.name});
    let planned = json!({"metadata": metadata, "spec": managed::build_context_spec(objects, runs_scripts)});
    let context = OperatorContext::decode(&planned).map_err(|error| error.to_string())?;
    let find_secret = |key: &Key| view.secret(key).ok_or_else(|| view.absence(Kind::Secret, key));
    let connection = connection::resolve(&context, find_secret)?;
    match managed::is_managed(&connection) {
        true => Ok(connection),
        false => Err(format!(
            "Secret {objects} leads to another Tyk; delete the Secret, and Routewright generates it again"
        )),
    }
}

/// Explains why the Pods of a managed Gateway do not serve as planned; `None` if they do, and for any other Gateway.
pub(in crate::model) fn find_fault<'a>(gateway: &'a Gateway, class: &ClassFacts) -> Option<&'a str> {
    class.managed.as_ref()?;
    match &gateway.readiness {
        Some(reported) => (!reported.is_ready).then_some(&reported.message),
        None => Some(NOT_DEPLOYED),
    }
}

/// Puts the fault of the data plane into Programmed, unless the Gateway itself is invalid.
pub(in crate::model) fn report_fault(fault: Option<&str>, programmed: &mut Condition) {
    if let Some(why) = fault.filter(|_| programmed.reason != "Invalid") {
        *programmed = Condition::new("Programmed", false, "Pending", why);
    }
}

/// Returns the Gateway's own context if it overrides the settings of a managed class.
fn find_overrides<'a>(class: &ClassFacts, own: Option<&'a OperatorContext>) -> Option<&'a OperatorContext> {
    own.filter(|own| class.managed.is_some() && class.context.as_ref() != Some(&own.key))
}

/// Returns the settings of a Gateway's data plane; `None` unless its class is managed.
fn merge_settings(class: &ClassFacts, own: Option<&OperatorContext>) -> Option<Arc<ManagedSettings>> {
    let settings = class.managed.as_ref()?;
    let overrides = find_overrides(class, own).and_then(|own| own.managed.as_ref());
    Some(overrides.map_or_else(
        || Arc::clone(settings),
        |own| Arc::new(settings.override_with(own)),
    ))
}

/// Returns how closely a Gateway's requests are observed.
pub(in crate::model) fn find_observation(
    class: &ClassFacts,
    own: Option<&OperatorContext>,
) -> ObservationLevel {
    merge_settings(class, own).map_or(ObservationLevel::None, |settings| settings.choose_observation())
}

/// Whether a Gateway's managed Tyk refuses a body above some size.
pub(in crate::model) fn bounds_uploads(class: &ClassFacts, own: Option<&OperatorContext>) -> bool {
    merge_settings(class, own).is_some_and(|settings| settings.bounds_uploads())
}

/// Refuses a Gateway's own context with a mistake in `spec.managed.service`. The class's Service might admit more clients.
pub(in crate::model) fn check_overrides<'a>(
    class: &ClassFacts,
    own: &'a OperatorContext,
) -> Result<&'a OperatorContext, String> {
    let problems = find_overrides(class, Some(own))
        .into_iter()
        .flat_map(|own| &own.managed_problems);
    let mut of_service = problems.filter(|problem| {
        let rest = problem.path.strip_prefix("spec.managed.service");
        is_slip(problem) || rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
    });
    match of_service.next() {
        Some(problem) => Err(format!(
            "spec.infrastructure.parametersRef: OperatorContext {} is not valid: {problem}",
            own.key
        )),
        None => Ok(own),
    }
}

/// Names the fields of a Gateway's own context that have no effect.
fn describe_ignored(own: &OperatorContext) -> Option<String> {
    let class_only = &own.managed.as_ref()?.class_only;
    let misplaced = class_only.iter().map(|path| match path.as_str() {
        "spec.managed.serviceType" => format!("{path}: use spec.managed.service.type"),
        _ => format!("{path}: set it in the context of the GatewayClass"),
    });
    let invalid = own.managed_problems.iter().map(ToString::to_string);
    let ignored: Vec<String> = misplaced.chain(invalid).collect();
    let has_any = !ignored.is_empty();
    has_any.then(|| {
        format!(
            "OperatorContext {} has ignored fields: {}",
            own.key,
            messages::list(ignored)
        )
    })
}

/// Decides what to deploy for a Gateway. A mistake in the class or the Gateway must not remove Pods that serve.
pub(in crate::model) fn find_demand(
    view: &View<'_>,
    gateway: &Gateway,
    class: &ClassFacts,
    own: Option<&OperatorContext>,
    is_refused: bool,
    listeners: &[ListenerFacts],
) -> PlaneDemand {
    let Some(settings) = merge_settings(class, own) else {
        let is_unclear = view.settings.manages_data_planes && class.connection.is_err();
        return match is_unclear {
            true => PlaneDemand::Keep,
            false => PlaneDemand::None,
        };
    };
    let accepted = listeners.iter().filter(|listener| listener.is_accepted);
    let ports = accepted.filter_map(|listener| Some((listener.port, (listener.tyk_port?, listener.secure))));
    let own = find_overrides(class, own);
    let plane = ManagedPlane {
        class: gateway.class.clone(),
        settings,
        ignored: own.and_then(describe_ignored),
        infrastructure: gateway.infrastructure.as_deref().cloned().unwrap_or_default(),
        ports: ports.collect(),
        serves_grpc: class.abilities.has_http2,
        has_h2c_backend: false,
        address_source: class.address_source,
        cache: Default::default(),
        strict_ports: listeners
            .iter()
            .filter(|one| one.authorities.is_some())
            .map(|one| one.port)
            .collect(),
        uses_store: gateway.client_certificate.is_some(),
        address: find_requested_ip(gateway)
            .filter(|_| view.settings.extensions.has(Extension::StaticAddresses)),
    };
    match is_refused || plane.ports.is_empty() {
        true => PlaneDemand::Keep,
        false => PlaneDemand::Deploy(Arc::new(plane)),
    }
}

/// A Service can ask its load balancer for one address only.
fn find_requested_ip(gateway: &Gateway) -> Option<IpAddr> {
    match gateway.addresses.as_slice() {
        [(_, value)] => value.parse().ok(),
        _ => None,
    }
}
