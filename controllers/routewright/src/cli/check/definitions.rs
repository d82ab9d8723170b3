//! Names the routes that this version closes because of their TykOasApiDefinition, so that a user can correct them before an
//! upgrade. The model of this program judges the documents, whatever version runs in the cluster. Pure.

use std::collections::BTreeMap;

use routewright_tyk::{
    Settings,
    model::{AppliedDefinition, Model},
    objects::{Event, Key, KeyKind, Object},
};
use serde_json::Value;

use crate::cli::{
    diagnosis::{extensions::list_if_relevant, link::Link, operator::Installation},
    snapshot::{Fields, Gap, Snapshot, is_object_name, kinds},
};

const SUBJECT: &str = "Definitions of routes";

/// The objects that decide which document a route gets.
#[derive(Default)]
struct Attachments<'a> {
    routes: Vec<&'a Value>,
    others: Vec<&'a Value>,
    /// The definitions whose ConfigMap this user cannot read.
    unread: BTreeMap<Key, Gap>,
}

/// Checks the routes of `namespace`, or of all if it is empty. No finding is a failure.
pub(super) fn check_definitions(
    snapshot: &Snapshot,
    installations: &[Installation<'_>],
    namespace: &str,
) -> Vec<Link> {
    let input = match read_attachments(snapshot, namespace) {
        Ok(input) if !input.routes.is_empty() && snapshot.is_complete() => input,
        Ok(_) | Err(Gap::NotServed) => return Vec::new(),
        Err(gap) => return vec![Link::unknown(SUBJECT, gap)],
    };
    let mut all: Vec<Settings> = installations
        .iter()
        .filter_map(Installation::read_tyk_settings)
        .collect();
    if all.is_empty() {
        all.push(Settings {
            has_policies: true,
            ..Settings::default()
        });
    }
    let mut links: Vec<Link> = all
        .into_iter()
        .flat_map(|settings| judge_routes(&input, settings))
        .collect();
    let unread = input.unread.iter();
    links.extend(unread.map(|(key, gap)| Link::unknown(format!("TykOasApiDefinition {key}"), gap)));
    if links.is_empty() {
        links.push(Link::ok(SUBJECT, "this version closes no route for its document"));
    }
    links
}

fn read_attachments<'a>(snapshot: &'a Snapshot, namespace: &str) -> Result<Attachments<'a>, Gap> {
    let mut input = Attachments::default();
    for definition in snapshot.list(kinds::DEFINITION, "")? {
        if definition.items("spec.targetRefs").is_empty() {
            continue;
        }
        input.others.push(definition);
        let name = definition.text("spec.tykOAS.configmapRef.name");
        if !is_object_name(name) {
            continue;
        }
        match snapshot.get(
            kinds::CONFIG_MAP,
            &Key::new(definition.text("metadata.namespace"), name),
        ) {
            Ok(map) => input.others.push(map),
            Err(Gap::NotFound) => {}
            Err(gap) => _ = input.unread.insert(definition.key(), gap),
        }
    }
    if input.others.is_empty() {
        return Ok(input);
    }
    let list = |kind, namespace| match list_if_relevant(snapshot, kind, namespace) {
        Err(Gap::NotServed) => Ok(&[][..]),
        other => other,
    };
    for kind in [kinds::GATEWAY_CLASS, kinds::GATEWAY, kinds::LISTENER_SET] {
        input.others.extend(list(kind, "")?);
    }
    for kind in [kinds::ROUTE, kinds::GRPC_ROUTE] {
        input.routes.extend(list(kind, namespace)?);
    }
    Ok(input)
}

fn judge_routes(input: &Attachments<'_>, settings: Settings) -> Vec<Link> {
    let controller = settings.controller_name.clone();
    let mut model = Model::new(settings);
    let objects = input.others.iter().chain(&input.routes);
    let objects = objects.filter_map(|object| Object::decode(object).ok()?);
    model.apply_all(objects.map(|object| Event::Seen(Box::new(object))));
    let mut links = Vec::new();
    for route in &input.routes {
        let key = Key::of_kind(
            KeyKind::of(route.text("kind")),
            route.text("metadata.namespace"),
            route.text("metadata.name"),
        );
        let applied = model.list_definitions_of(&key).into_iter();
        let readable = applied.filter(|one| !input.unread.contains_key(&one.definition));
        links.extend(readable.filter_map(|one| judge_route(route, &controller, &one)));
    }
    links
}

/// Returns the message with which the running operator reports that a route's document did not reach Tyk.
fn find_refusal<'a>(route: &'a Value, controller: &str) -> Option<&'a str> {
    let parents = route.items("status.parents").iter();
    let own = parents.filter(|parent| parent.text("controllerName") == controller);
    let mut conditions = own.flat_map(|parent| parent.items("conditions"));
    let refusal =
        conditions.find(|one| ["TranslationFailed", "AttachmentConflict"].contains(&one.text("reason")))?;
    Some(refusal.text("message"))
}

fn judge_route(route: &Value, controller: &str, applied: &AppliedDefinition) -> Option<Link> {
    let cause = match &applied.fault {
        Some(fault) => fault.as_str(),
        None => find_refusal(route, controller).filter(|_| applied.asks_authentication)?,
    };
    let (reason, effect) = if applied.has_slip {
        (
            "WouldClose",
            "This version answers the route's requests with 500.",
        )
    } else {
        (
            "MayClose",
            "This version answers the route's requests with 500, unless its APIs in Tyk already demand authentication.",
        )
    };
    let message = format!("TykOasApiDefinition {}: {cause}", applied.definition);
    Some(
        Link::warning(route.title(), reason, message)
            .with_remedy(format!("{effect} Correct the definition before you upgrade.")),
    )
}
