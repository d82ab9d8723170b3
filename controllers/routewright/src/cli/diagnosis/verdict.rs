//! Starts the walk for a kind, and chooses the one next step from its links.

use routewright_tyk::{
    access::{
        demands::{BYPASSED, SOURCE_HIDDEN},
        key_sets::KEYS_AVAILABLE,
        session::MAX_POLICIES,
    },
    objects::Key,
};
use serde::Serialize;
use serde_json::Value;

use super::{
    bucket::{add_conditions, find_owning_bucket, follow_cluster, walk_bucket, walk_cluster},
    chain::{Chain, TERMINATING},
    conditions::{NO_STATUS, OUTDATED, is_unreported},
    expiry::find_ending_certificate,
    gateway::{add_context, walk_class, walk_gateway, walk_listener_set},
    ingress::walk_ingress,
    link::{Health, Link},
    operator::{Needed, list_controller_names},
    request::Request,
    route::walk_route,
    url::{NoDestination, find_destination},
    visit::{Content, add_visits},
};
use crate::cli::{
    cluster_domain,
    snapshot::{Fields, Gap, Snapshot, kinds},
};

/// Bounds the requests for one SecurityPolicy.
const MAX_POLICY_ROUTES: usize = 8;

/// The chain of one object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Diagnosis {
    /// `Kind namespace/name`.
    pub object: String,
    /// The worst state of a link.
    pub state: Health,
    /// The links from the object to its traffic.
    pub links: Vec<Link>,
    /// The link whose remedy is the next step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<Link>,
}

/// Diagnoses an object. Without `allows_probes`, asks only the API server.
pub fn diagnose(snapshot: &Snapshot, object: &Value, allows_probes: bool) -> Diagnosis {
    walk(Chain::new(snapshot, allows_probes), object)
}

/// Diagnoses the object that a request leads to, among those of a namespace, or of all if the name is empty.
pub fn diagnose_request(
    snapshot: &Snapshot,
    request: &Request,
    namespace: &str,
    allows_probes: bool,
) -> Result<Diagnosis, NoDestination> {
    let found = find_destination(snapshot, request, namespace)?;
    let mut chain = Chain::new(snapshot, allows_probes);
    (chain.links, chain.request) = (found.links, found.request);
    chain.has_scheme = request.scheme.is_some();
    Ok(walk(chain, found.object))
}

fn walk<'a>(mut chain: Chain<'a>, object: &'a Value) -> Diagnosis {
    let first = chain.links.len();
    chain.add_deletion(object);
    chain.add_events(object);
    let about_object = chain.links.len() - first;
    match object.text("kind") {
        "GarageBucket" => walk_bucket(&mut chain, object),
        "GarageCluster" => walk_cluster(&mut chain, object),
        "GatewayClass" => walk_class(&mut chain, object),
        "OperatorContext" => add_context(&mut chain, object),
        kind @ ("Gateway" | "ListenerSet") => {
            let entrance = match kind {
                "Gateway" => walk_gateway(&mut chain, object, None),
                _ => walk_listener_set(&mut chain, object, None),
            };
            if chain.allows_probes {
                chain.extend(find_ending_certificate(chain.snapshot, object).map(|ending| ending.to_link()));
            }
            add_visits(&mut chain, &entrance.plan_handshakes(), Content::Application);
        }
        "SecurityPolicy" | "TykSession" => walk_access(&mut chain, object),
        "BackendTLSPolicy" => walk_policy(&mut chain, object),
        "HTTPRoute" | "GRPCRoute" => walk_route(&mut chain, object, Content::Application),
        "Ingress" => match find_owning_bucket(chain.snapshot, object) {
            Some(bucket) => walk_bucket(&mut chain, bucket),
            None => walk_ingress(&mut chain, object, None),
        },
        "TykOasApiDefinition" if object.items("spec.targetRefs").is_empty() => {
            chain.push(Link::unknown(
                object.title(),
                "a definition without spec.targetRefs belongs to Tyk Operator",
            ));
        }
        "TykOasApiDefinition" => walk_definition(&mut chain, object),
        _ => walk_plain(&mut chain, object),
    }
    // No GatewayClass leads from these kinds to an installation.
    if matches!(
        object.text("kind"),
        "OperatorContext"
            | "BackendTLSPolicy"
            | "TykOasApiDefinition"
            | "SecurityPolicy"
            | "TykSession"
            | "AuthenticationFilter"
            | "LimitFilter"
    ) {
        for name in list_controller_names(chain.snapshot) {
            chain.add_operator(Needed::Tyk(name));
        }
    }
    let is_living = object.at("metadata.deletionTimestamp").is_null();
    // Any other object that waits for its deletion may itself hold up the namespace.
    if is_living || object.text("kind") == kinds::GATEWAY.name {
        chain.add_terminating_namespaces();
    }
    let mut links = chain.finish();
    // The events of a living object are history, and belong below its present state.
    if is_living {
        links.split_at_mut(first).1.rotate_left(about_object);
    }
    Diagnosis {
        object: object.title(),
        state: links
            .iter()
            .map(|link| link.state)
            .max()
            .unwrap_or(Health::Unknown),
        cause: choose_cause(&links).cloned(),
        links,
    }
}

/// Adds the verdict of each Gateway that uses the Service of a BackendTLSPolicy.
fn walk_policy(chain: &mut Chain<'_>, policy: &Value) {
    let entries = policy.items("status.ancestors");
    if entries.is_empty() {
        let link = Link::unknown(policy.title(), "no Gateway reports on it");
        chain.push(link.with_remedy(
            "Use its Service as the backend of a route, and add backend-tls to the chart value tyk.extensions.",
        ));
    }
    for entry in entries {
        let gateway = entry.at("ancestorRef").target(policy.text("metadata.namespace"));
        let subject = format!("{} on {gateway}", policy.title());
        add_conditions(chain, &subject, policy, entry.items("conditions"));
    }
}

/// Adds the conditions of a SecurityPolicy, or those of a TykSession and of its policies.
fn walk_access(chain: &mut Chain<'_>, object: &Value) {
    add_access_status(chain, object);
    for reference in object.items("spec.policies").iter().take(MAX_POLICIES) {
        let key = Key::new(object.text("metadata.namespace"), reference.text("name"));
        if let Ok(policy) = chain.snapshot.get(kinds::SECURITY_POLICY, &key) {
            add_access_status(chain, policy);
        }
    }
}

fn add_access_status(chain: &mut Chain<'_>, object: &Value) {
    let conditions = object.items("status.conditions");
    if is_unreported(conditions) {
        chain.add_unreported(
            &object.title(),
            "Set tyk.policies.enabled of the chart, or tyk.sessions.enabled for keys too. A policy must name a route of Routewright, and a key such a policy.",
        );
    } else {
        add_conditions(chain, &object.title(), object, conditions);
    }
    if chain.links.iter().any(is_route_missed) {
        add_missing_gateways(chain, object);
    }
}

/// Whether a link of a policy or key may follow from a route that has lost its Gateway.
fn is_route_missed(link: &Link) -> bool {
    [NO_STATUS, "RouteNotFound", "RouteNotServed", "PolicyNotFound"].contains(&link.reason.as_str())
}

/// Adds each missing Gateway of a policy's routes. Without a Gateway, a route belongs to no controller.
fn add_missing_gateways(chain: &mut Chain<'_>, policy: &Value) {
    let namespace = policy.text("metadata.namespace");
    for entry in policy
        .items("spec.access_rights_array")
        .iter()
        .take(MAX_POLICY_ROUTES)
    {
        let Some(route) = find_route(chain.snapshot, entry, namespace) else {
            continue;
        };
        let parents = route.items("spec.parentRefs").iter();
        for parent in parents.filter(|parent| parent.text_or("kind", "Gateway") == kinds::GATEWAY.name) {
            let key = parent.target(namespace);
            if chain.snapshot.get(kinds::GATEWAY, &key) == Err(Gap::NotFound) {
                chain
                    .links
                    .iter_mut()
                    .for_each(|link| link.is_symptom |= is_route_missed(link));
                let remedy = format!("Create the Gateway, or correct parentRefs of {}.", route.title());
                chain.find(kinds::GATEWAY, &key, &remedy);
            }
        }
    }
}

/// Returns the route of a reference with `kind` and `name`.
fn find_route<'a>(snapshot: &'a Snapshot, reference: &Value, namespace: &str) -> Option<&'a Value> {
    let kind = [kinds::ROUTE, kinds::GRPC_ROUTE]
        .into_iter()
        .find(|kind| kind.name == reference.text("kind"))?;
    snapshot
        .get(kind, &Key::new(namespace, reference.text("name")))
        .ok()
}

/// Adds the conditions of a definition, and those of each target route whose documents Tyk has refused.
fn walk_definition(chain: &mut Chain<'_>, definition: &Value) {
    walk_plain(chain, definition);
    for target in definition.items("spec.targetRefs") {
        let Some(route) = find_route(chain.snapshot, target, definition.text("metadata.namespace")) else {
            continue;
        };
        for conditions in route
            .items("status.parents")
            .iter()
            .map(|entry| entry.items("conditions"))
        {
            if conditions
                .iter()
                .any(|one| one.text("reason") == "TranslationFailed")
            {
                add_conditions(chain, &route.title(), route, conditions);
            }
        }
    }
}

/// Walks a kind that has conditions, and maybe a GarageCluster.
fn walk_plain(chain: &mut Chain<'_>, object: &Value) {
    match object.items("status.conditions") {
        [] => chain.add_status(object),
        conditions => add_conditions(chain, &object.title(), object, conditions),
    }
    if object.text("kind") == "GarageKey" {
        chain.add_operator(Needed::Keys(object.text("metadata.namespace")));
    }
    if !object.at("spec.clusterRef").is_null() {
        follow_cluster(chain, object);
    }
}

/// Whether a warning usually means wrong answers, which a request without a credential does not show.
pub(super) fn is_likely_cause(link: &Link) -> bool {
    let lacks_keys = link.condition.strip_suffix("=False") == Some(KEYS_AVAILABLE);
    !link.is_event
        && (lacks_keys || [BYPASSED, SOURCE_HIDDEN, cluster_domain::DIFFERS].contains(&link.reason.as_str()))
}

/// Chooses the first broken link that is no symptom. Among symptoms alone, the last one is the closest to the cause.
/// Among warnings, the present comes before an event.
fn choose_cause(links: &[Link]) -> Option<&Link> {
    let with = |state| {
        links
            .iter()
            .filter(move |link| link.state == state && link.remedy.is_some())
    };
    with(Health::Broken)
        .find(|link| link.reason == TERMINATING)
        .or_else(|| with(Health::Broken).find(|link| !link.is_symptom))
        .or_else(|| {
            // A deletion raises the generation, and a controller need not report on that generation.
            let outdated = with(Health::Broken).find(|link| link.reason == OUTDATED)?;
            let deleting = with(Health::Broken).find(|link| link.reason == "Deleting");
            deleting.or(Some(outdated))
        })
        .or_else(|| with(Health::Broken).next_back())
        .or_else(|| with(Health::Warning).find(|link| is_likely_cause(link)))
        .or_else(|| {
            let failed = links.iter().filter(|link| link.is_failed_request);
            failed.min_by_key(|link| link.is_beyond_this_machine)
        })
        .or_else(|| with(Health::Warning).min_by_key(|link| link.is_event))
        .or_else(|| with(Health::Unknown).next())
}

impl Diagnosis {
    /// Rewrites the commands, for example to name the user's context.
    pub fn adapt_commands(&mut self, adapt: impl Fn(&str) -> String) {
        self.links
            .iter_mut()
            .chain(&mut self.cause)
            .for_each(|link| link.adapt_command(&adapt));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_of_wrong_answers_comes_before_an_untrusted_certificate() {
        let untrusted = Link::warning("TLS", "Untrusted", "")
            .with_remedy("Trust it.")
            .into_impossible_request();
        for (reason, condition, is_likely) in [
            ("Unreachable", "KeysAvailable=False", true),
            ("Bypassed", "", true),
            ("ClusterDomainDiffers", "", true),
            ("ScaledToZero", "", false),
        ] {
            let mut warning = Link::warning("Subject", reason, "").with_remedy("Repair it.");
            warning.condition = condition.to_owned();
            let links = vec![untrusted.clone(), warning];
            let text = Diagnosis {
                object: String::new(),
                state: Health::Warning,
                cause: choose_cause(&links).cloned(),
                links,
            }
            .render(true);
            assert_eq!(text.contains("Likely cause: Subject"), is_likely, "{text}");
            assert_eq!(text.ends_with("Next step: Repair it.\n"), is_likely, "{text}");
        }
    }
}
