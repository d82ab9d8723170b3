//! Walks from a route to its traffic: parents, the APIs in Tyk, backends, a request. Works for any Gateway controller.

use std::collections::BTreeSet;

use routewright_tyk::{
    access::key_sets::KEYS_AVAILABLE, annotation::RecordedIds, installation::markers, objects::Key,
};
use serde_json::Value;

use super::{
    chain::{Chain, build_reference_grant},
    conditions::{explain_conditions, find_condition, find_observed_generation, summarize},
    demands::list_demands,
    entrance::{Entrance, prefer},
    gateway::{
        Attachment, find_class_context, is_managed, is_tyk_class, selects_listener, walk_gateway,
        walk_listener_set,
    },
    link::{Health, Link},
    remedies::{CONNECTION, add_step, build_kubectl, explain_pause},
    traffic::{add_backend, add_tls_policies},
    visit::{Content, add_visits},
};
use crate::cli::{
    output::count_noun,
    snapshot::{Fields, Gap, ObjectKind, Query, is_object_name, kinds},
};

/// Bounds the requests for one route.
const MAX_BACKENDS: usize = 16;

/// Finds the entry of `status.parents` for a parentRef. Of the entries of several controllers, the newest counts, and
/// then the worst.
pub fn find_parent_entry<'a>(route: &'a Value, reference: &Value) -> Option<&'a Value> {
    let namespace = route.text("metadata.namespace");
    let entries = route.items("status.parents").iter().filter(|entry| {
        let known = entry.at("parentRef");
        known.text_or("namespace", namespace) == reference.text_or("namespace", namespace)
            && known.text_or("kind", "Gateway") == reference.text_or("kind", "Gateway")
            && ["name", "sectionName", "port"]
                .iter()
                .all(|field| known.get(field) == reference.get(field))
    });
    entries.max_by_key(|entry| {
        let conditions = entry.items("conditions");
        (find_observed_generation(conditions), summarize(conditions).0)
    })
}

/// Returns the kind of a parentRef, if that kind has listeners.
pub(super) fn find_parent_kind(reference: &Value) -> Option<ObjectKind> {
    let mut known = [kinds::GATEWAY, kinds::LISTENER_SET].into_iter();
    known.find(|kind| kind.name == reference.text_or("kind", "Gateway"))
}

/// Whether a parentRef selects the listener of the user's URL. True without a URL, and for a parent that cannot be read.
fn may_take_url(chain: &Chain<'_>, route: &Value, reference: &Value) -> bool {
    let key = reference.target(route.text("metadata.namespace"));
    let parent = find_parent_kind(reference).and_then(|kind| chain.snapshot.get(kind, &key).ok());
    chain.find_url().zip(parent).is_none_or(|(url, parent)| {
        let (entrance, mut listeners) = (Entrance::new(parent), parent.items("spec.listeners").iter());
        listeners.any(|one| selects_listener(reference, one) && entrance.takes_url(one, url))
    })
}

pub(super) fn walk_route<'a>(chain: &mut Chain<'a>, route: &'a Value, content: Content) {
    let mut references = Vec::from_iter(route.items("spec.parentRefs"));
    prefer(&mut references, |reference| may_take_url(chain, route, reference));
    if references.is_empty() {
        let link = Link::broken(route.title(), "NoParent", "spec.parentRefs is empty");
        chain.push(
            link.with_remedy("Name a Gateway in spec.parentRefs.")
                .with_command(build_kubectl("edit", route)),
        );
    }
    let entrances: Vec<Entrance<'a>> = references
        .iter()
        .filter_map(|reference| walk_parent(chain, route, reference))
        .collect();
    if entrances.len() == references.len() {
        add_unserved_hostnames(chain, route, &entrances, content);
    }
    for class in entrances.iter().filter_map(|entrance| entrance.class) {
        add_documents(chain, route, class);
    }
    add_demands(chain, route, &entrances);
    add_key_faults(chain, route);
    let namespace = route.text("metadata.namespace");
    let is_used =
        |backend: &&Value| backend.text_or("kind", "Service") == "Service" && *backend.at("weight") != 0;
    let backends: BTreeSet<Key> = list_backends(route)
        .filter(is_used)
        .map(|backend| backend.target(namespace))
        .collect();
    // No condition reports a Service that was deleted while the controller was down.
    let is_reported = chain.links.iter().any(|link| link.reason == "BackendNotFound");
    let if_missing = (!is_reported).then_some("Create the Service, or correct its name in backendRefs.");
    for key in backends.iter().take(MAX_BACKENDS) {
        add_backend(chain, key, if_missing);
    }
    add_requests(chain, route, &entrances, content);
    let has_server_error = chain.links.iter().any(|link| link.reason == "ServerError");
    if has_server_error || route.text("kind") == kinds::GRPC_ROUTE.name {
        add_tls_policies(chain, backends.iter().take(MAX_BACKENDS));
    }
}

/// Adds what the rules demand on each parent that Routewright serves.
fn add_demands(chain: &mut Chain<'_>, route: &Value, entrances: &[Entrance<'_>]) {
    let classes = entrances.iter().filter_map(|entrance| entrance.class);
    let ours: BTreeSet<&str> = classes
        .filter(|class| is_tyk_class(class))
        .map(|class| class.text("spec.controllerName"))
        .collect();
    let entries = route.items("status.parents").iter();
    let rules = entries
        .filter(|entry| ours.contains(entry.text("controllerName")))
        .flat_map(|entry| list_demands(route, entry));
    let mut seen = BTreeSet::new();
    for rule in rules.filter(|rule| seen.insert((rule.parent.clone(), rule.rule))) {
        let subject = format!(
            "Rule {} ({}) on {}",
            rule.rule,
            rule.paths.join(", "),
            rule.parent
        );
        chain.push(match rule.kind() {
            kind @ ("closed" | "dropped") => Link::ok(subject, format!("is {kind}")),
            _ => Link::ok(subject, format!("demands {}", rule.demands)),
        });
    }
}

/// Adds the filters of the route whose keys Tyk cannot use. The route's own status does not show that.
fn add_key_faults(chain: &mut Chain<'_>, route: &Value) {
    let filters = route
        .items("spec.rules")
        .iter()
        .flat_map(|rule| rule.items("filters"));
    let references = filters.map(|filter| filter.at("extensionRef"));
    let named =
        references.filter(|one| one.text("kind") == kinds::FILTER.name && is_object_name(one.text("name")));
    let keys: BTreeSet<Key> = named
        .map(|one| Key::new(route.text("metadata.namespace"), one.text("name")))
        .collect();
    for key in keys {
        let Ok(filter) = chain.snapshot.get(kinds::FILTER, &key) else {
            continue;
        };
        let condition = find_condition(filter.items("status.conditions"), KEYS_AVAILABLE);
        if let Some(fault) = condition.filter(|found| found.text("status") == "False") {
            chain.extend(explain_conditions(
                &filter.title(),
                kinds::FILTER.name,
                filter,
                std::slice::from_ref(fault),
            ));
        }
    }
}

/// Adds each hostname that no listener takes. A route is accepted as soon as one of its hostnames has a listener.
fn add_unserved_hostnames(
    chain: &mut Chain<'_>,
    route: &Value,
    entrances: &[Entrance<'_>],
    content: Content,
) {
    // Without a working listener, another link has the cause.
    if entrances.is_empty() || entrances.iter().any(|entrance| entrance.listeners.is_empty()) {
        return;
    }
    let asked = chain.request.clone();
    let scheme = match &asked {
        Some(request) => request.scheme.as_deref(),
        None => needs_https(route, entrances, content).then_some("https"),
    };
    let hostnames: Vec<&str> = match &asked {
        Some(request) => vec![&request.host],
        None => route
            .items("spec.hostnames")
            .iter()
            .filter_map(Value::as_str)
            .collect(),
    };
    // Gateway API lets a route list hostnames that are meant for other Gateways.
    let state = match (content, &asked) {
        (Content::Application, None) => Health::Warning,
        _ => Health::Broken,
    };
    for hostname in hostnames {
        if !entrances
            .iter()
            .any(|entrance| entrance.covers_hostname(hostname, scheme))
        {
            let protocol = scheme.map(|scheme| format!(" with {scheme}")).unwrap_or_default();
            let message = format!("no working listener of {} covers it{protocol}", route.title());
            let link = Link::new(state, format!("Hostname {hostname}"), "NoListener", message);
            chain.push(
                link.with_remedy("Add a listener for this hostname to the Gateway, or remove the hostname."),
            );
        }
    }
}

/// Whether the route redirects other hostnames of a website whose Gateway ends TLS. Visitors then come by HTTPS too.
fn needs_https(route: &Value, entrances: &[Entrance<'_>], content: Content) -> bool {
    let redirect = route
        .pointer("/spec/rules/0/filters/0/requestRedirect")
        .unwrap_or_default();
    let mut listeners = entrances.iter().flat_map(|entrance| &entrance.listeners);
    matches!(content, Content::Website)
        && redirect.text("scheme") == "https"
        && !redirect.text("hostname").is_empty()
        && listeners.any(|listener| listener.text("protocol") == "HTTPS")
}

/// Visits the route, and says so if no request can be sent.
fn add_requests(chain: &mut Chain<'_>, route: &Value, entrances: &[Entrance<'_>], content: Content) {
    let request = chain.request.as_ref();
    let visits: Vec<_> = entrances
        .iter()
        .flat_map(|entrance| entrance.plan_route(route, request))
        .collect();
    add_visits(chain, &visits, content);
    if !chain.may_probe() || visits.iter().any(|visit| visit.target.is_some()) {
        return;
    }
    chain.push(match route.text("kind") == kinds::GRPC_ROUTE.name {
        true => Link::unknown(
            format!("Call to {}", route.title()),
            "a call needs the service's schema",
        )
        .with_remedy("Call a method through the Gateway, for example with grpcurl."),
        false => Link::unknown(
            format!("Request to {}", route.title()),
            "no plain GET matches the route at a known address",
        )
        .with_remedy("Send a request that the route matches to the Gateway."),
    });
}

fn list_backends(route: &Value) -> impl Iterator<Item = &Value> {
    route
        .items("spec.rules")
        .iter()
        .flat_map(|rule| rule.items("backendRefs"))
}

fn walk_parent<'a>(chain: &mut Chain<'a>, route: &'a Value, reference: &'a Value) -> Option<Entrance<'a>> {
    let (kind, key) = (
        reference.text_or("kind", "Gateway"),
        reference.target(route.text("metadata.namespace")),
    );
    let subject = match (
        route.items("spec.parentRefs").len(),
        reference.text("sectionName"),
    ) {
        (1, _) => route.title(),
        (_, "") => format!("{} on {key}", route.title()),
        (_, section) => format!("{} on {key}, listener {section}", route.title()),
    };
    let conditions = find_parent_entry(route, reference).map_or(&[][..], |entry| entry.items("conditions"));
    if conditions.is_empty() {
        let mut remedy =
            format!("Check that {kind} {key} exists and that its controller runs, or ask its owner.");
        if route.text("kind") == kinds::GRPC_ROUTE.name {
            remedy += " Routewright needs grpc-routes in the chart value tyk.extensions.";
        }
        chain.add_unreported(&subject, &remedy);
    }
    for link in explain_conditions(&subject, kinds::ROUTE.name, route, conditions) {
        chain.push(adapt_remedy(link, route));
    }
    let message = find_condition(conditions, "Accepted").map_or("", |accepted| accepted.text("message"));
    if find_condition(conditions, "Accepted").is_some_and(|accepted| accepted.text("reason") == "Paused") {
        chain.push(explain_pause(
            &subject,
            route,
            "route",
            "changes of this route do not reach Tyk",
        ));
    }
    if message.starts_with("0 APIs") {
        let link = Link::broken(&subject, "NothingServed", message);
        chain.push(
            link.with_remedy("Repair the listener or the rules that the message names.")
                .into_symptom(),
        );
    }
    let attachment = Some(Attachment {
        route,
        reference,
        message,
    });
    let remedy = format!(
        "Correct parentRefs, or create the {kind}. A parentRef without a namespace means the route's own."
    );
    let parent_kind = find_parent_kind(reference)?;
    let parent = chain.find(parent_kind, &key, &remedy)?;
    Some(match parent_kind == kinds::GATEWAY {
        true => walk_gateway(chain, parent, attachment),
        false => walk_listener_set(chain, parent, attachment),
    })
}

/// Gives a missing grant its command, and points an edit of a generated route at the bucket.
fn adapt_remedy(mut link: Link, route: &Value) -> Link {
    if link.reason == "RefNotPermitted" {
        let command = build_reference_grant(&link, route, "Service", route.backends().into_iter());
        return link.with_command(command);
    }
    let mut owners = route.items("metadata.ownerReferences").iter();
    if let Some(owner) = owners.find(|owner| owner.text("kind") == kinds::BUCKET.name)
        && let Some(remedy) = &mut link.remedy
        && remedy.command == Some(build_kubectl("edit", route))
        && is_object_name(owner.text("name"))
    {
        remedy.text += " Routewright generates this route, so edit spec.websiteExposure of the bucket.";
        remedy.command = Some(format!(
            "kubectl -n {} edit garagebucket {}",
            route.text("metadata.namespace"),
            owner.text("name")
        ));
    }
    link
}

/// Adds the APIs that the route has recorded, and whether Tyk serves them.
fn add_documents(chain: &mut Chain<'_>, route: &Value, class: &Value) {
    let recorded = route.annotation(&markers::annotation(class.text("spec.controllerName")));
    let ids = RecordedIds::parse(recorded);
    let Some(context) = find_class_context(class).filter(|_| !ids.is_empty() && chain.may_probe()) else {
        return;
    };
    if is_managed(chain.snapshot, &context) {
        return;
    }
    let subject = "APIs in Tyk";
    let link = match chain.snapshot.ask(Query::Tyk {
        context,
        recorded: recorded.to_owned(),
    }) {
        Ok(reply) => match (
            reply.at("found").as_u64().unwrap_or_default(),
            reply.items("missing"),
        ) {
            (0, []) => Link::unknown(subject, "they are in another Tyk than that of the GatewayClass"),
            (found, []) => Link::ok(
                subject,
                format!(
                    "{} serves {found}{} of {}",
                    reply.text("url"),
                    if found < ids.len() as u64 { " in a sample" } else { "" },
                    count_noun(ids.len(), "recorded API")
                ),
            ),
            (_, missing) => {
                let missing: Vec<_> = missing.iter().filter_map(Value::as_str).collect();
                Link::broken(subject, "ApiMissing", format!("{} does not serve {}", reply.text("url"), missing.join(", ")))
                    .with_remedy("Wait until Routewright writes the APIs again. Keep the gateway's app_path on a volume, so that a restart loses none.")
            }
        },
        // The operator's own attempt decides, so this machine's result is only a warning.
        Err(Gap::Refused { reason, message }) => {
            let link = add_step(Link::warning(subject, reason, message), CONNECTION, class);
            match reason {
                "InvalidParameters" => link,
                _ => link.into_failed_request(),
            }
        }
        Err(gap @ Gap::Unanswered(_)) => Link::unknown(subject, gap)
            .with_remedy("Check that the API of Tyk answers, and that this machine reaches it. --no-probe skips the lookup.")
            .into_failed_request(),
        Err(gap) => Link::unknown(subject, gap),
    };
    chain.push(link);
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_newest_and_then_the_worst_entry_of_a_parent_counts() {
        let parent = json!({"name": "edge"});
        let entry = |(generation, status): (i64, &str)| json!({"parentRef": parent, "conditions": [{"type": "Accepted", "status": status, "observedGeneration": generation}]});
        for (entries, chosen) in [
            ([(1, "True"), (2, "False")], 1),
            ([(2, "True"), (1, "False")], 0),
            ([(2, "True"), (2, "False")], 1),
            ([(2, "False"), (2, "True")], 0),
        ] {
            let entries = entries.map(entry);
            let route = json!({"status": {"parents": entries}});
            assert_eq!(find_parent_entry(&route, &parent), Some(&entries[chosen]));
        }
    }
}
