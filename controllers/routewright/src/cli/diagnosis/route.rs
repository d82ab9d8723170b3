//! Walks from a route to its traffic: parents, the APIs in Tyk, backends, a request. Works for any Gateway controller.

use std::collections::BTreeSet;

use routewright_tyk::{annotation::RecordedIds, markers, model::intersect_hosts, objects::Key};
use serde_json::Value;

use super::{
    chain::{Chain, build_reference_grant},
    conditions::{explain_conditions, find_condition, find_observed_generation, summarize},
    gateway::{
        Attachment, Entrance, find_class_context, is_managed, read_scheme, walk_gateway, walk_listener_set,
    },
    link::{Health, Link},
    remedies::{CONNECTION, add_step, build_kubectl, explain_pause},
    request::{Request, build_url},
    traffic::{add_backend, add_probe},
};
use crate::cli::{
    output::count_noun,
    snapshot::{Fields, Gap, Query, is_object_name, kinds},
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

/// Walks a route. `if_not_found` is the remedy for a 404 at its URL.
pub(super) fn walk_route<'a>(chain: &mut Chain<'a>, route: &'a Value, if_not_found: &str) {
    let references = route.items("spec.parentRefs");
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
    for class in entrances.iter().filter_map(|entrance| entrance.class) {
        add_documents(chain, route, class);
    }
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
    if route.text("kind") == kinds::GRPC_ROUTE.name {
        if chain.may_probe() {
            let link = Link::unknown(
                format!("Call to {}", route.title()),
                "a call needs the service's schema",
            );
            chain.push(link.with_remedy("Call a method through the Gateway, for example with grpcurl."));
        }
        return;
    }
    let request = entrances.iter().find_map(|entrance| {
        let url = match &chain.request {
            Some(request) => place_request(request, entrance),
            None => choose_url(route, entrance),
        };
        Some((url?, entrance.address))
    });
    if let Some((url, address)) = request {
        add_probe(chain, &url, address, if_not_found);
    } else if chain.may_probe() {
        let why = "no plain GET matches the route at a known address";
        let link = Link::unknown(format!("Request to {}", route.title()), why);
        chain.push(link.with_remedy("Send a request that the route matches to the Gateway."));
    }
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
    let attachment = Some(Attachment { reference, message });
    let remedy = format!(
        "Correct parentRefs, or create the {kind}. A parentRef without a namespace means the route's own."
    );
    let parent_kind = [kinds::GATEWAY, kinds::LISTENER_SET]
        .into_iter()
        .find(|known| known.name == kind)?;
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
                    "{} serves {found} of {}",
                    reply.text("url"),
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
        Err(Gap::Refused { reason, message }) => add_step(
            Link::new(Health::Warning, subject, reason, message),
            CONNECTION,
            class,
        ),
        Err(gap) => Link::unknown(subject, gap),
    };
    chain.push(link);
}

/// Returns the URL of the user's request, if a listener of the entrance takes it.
fn place_request(request: &Request, entrance: &Entrance<'_>) -> Option<String> {
    let mut listeners = entrance.listeners.iter().filter(|_| !entrance.address.is_empty());
    let listener = listeners.find(|listener| {
        listener.at("port").as_i64() == request.port && request.rank_host(listener.text("hostname")).is_some()
    })?;
    Some(request.build_url(&read_scheme(listener), request.port?))
}

/// Chooses a URL that a plain GET should match.
fn choose_url(route: &Value, entrance: &Entrance<'_>) -> Option<String> {
    let is_plain = |one: &&Value| {
        one.text_or("method", "GET") == "GET"
            && one.text("path.type") != "RegularExpression"
            && one.items("headers").is_empty()
            && one.items("queryParams").is_empty()
    };
    let path = route
        .items("spec.rules")
        .iter()
        .find_map(|rule| match rule.items("matches") {
            [] => Some("/"),
            matches => matches
                .iter()
                .find(is_plain)
                .map(|one| one.text_or("path.value", "/")),
        })?;
    let mut listeners = entrance.listeners.iter().filter(|_| !entrance.address.is_empty());
    listeners.find_map(|listener| {
        let scheme = Some(read_scheme(listener)).filter(|scheme| scheme == "http" || scheme == "https")?;
        let own = listener.text("hostname");
        let host = match route.items("spec.hostnames") {
            [] => listener.text_or("hostname", entrance.address),
            hosts => hosts
                .iter()
                .filter_map(Value::as_str)
                .find_map(|host| match own {
                    "" => Some(host),
                    own => intersect_hosts(host, own),
                })?,
        };
        Some(build_url(&scheme, host, listener.at("port").as_i64()?, path))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_probe_uses_a_host_of_the_listener_and_a_match_that_a_plain_get_meets() {
        let listener = json!({"protocol": "HTTPS", "port": 8443, "hostname": "*.shop.test"});
        let entrance = Entrance {
            address: "10.0.0.1",
            listeners: vec![&listener],
            class: None,
        };
        let matches = json!([{"method": "POST", "path": {"value": "/pay"}}, {"path": {"value": "/list"}}]);
        for (hostnames, url) in [
            (
                json!(["other.test", "a.shop.test"]),
                Some("https://a.shop.test:8443/list"),
            ),
            (json!(["*.test"]), Some("https://probe.shop.test:8443/list")),
            (json!([]), Some("https://probe.shop.test:8443/list")),
            (json!(["other.test"]), None),
        ] {
            let route = json!({"spec": {"hostnames": hostnames, "rules": [{"matches": matches}]}});
            assert_eq!(choose_url(&route, &entrance).as_deref(), url);
        }
        let only_post = json!({"spec": {"rules": [{"matches": [matches[0]]}]}});
        assert_eq!(choose_url(&only_post, &entrance), None);
    }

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
