//! Walks from a Gateway to Tyk: Gateway, listeners, GatewayClass, OperatorContext, Pods. Judges no route.

use routewright_tyk::objects::{Key, TYK_GROUP};
use serde_json::Value;

use super::{
    chain::{Chain, build_reference_grant},
    conditions::{explain_conditions, find_condition, is_unreported},
    data_plane::add_data_plane,
    entrance::{Entrance, read_address},
    link::{Health, Link},
    operator::Needed,
    remedies::LISTENER,
};
use crate::cli::snapshot::{Fields, Gap, Snapshot, kinds};

/// A route's view of its parent.
#[derive(Clone, Copy)]
pub(super) struct Attachment<'a> {
    pub(super) route: &'a Value,
    /// The parentRef.
    pub(super) reference: &'a Value,
    /// The message of the route's condition Accepted, which names the listeners that serve nothing.
    pub(super) message: &'a str,
}

impl Attachment<'_> {
    /// Whether a fault of a listener fails the requests that the user asks about.
    fn needs_listener(self, chain: &Chain<'_>, entrance: &Entrance<'_>, listener: &Value) -> bool {
        if let Some(url) = chain.find_url() {
            return entrance.takes_url(listener, url);
        }
        let named = format!("listener {} of", listener.text("name"));
        self.message.contains(&named) || entrance.takes_route(listener, self.route, chain.request.as_ref())
    }
}

/// Returns the OperatorContext that a GatewayClass names.
pub fn find_class_context(class: &Value) -> Option<Key> {
    let parameters = class.at("spec.parametersRef");
    (parameters.text("group") == TYK_GROUP).then(|| parameters.target(""))
}

/// Whether a class's context asks for managed data planes, and so names no Tyk. The commands do not follow the generated
/// contexts: a tenant can edit those, and would choose where the user's rights send a Secret.
pub fn is_managed(snapshot: &Snapshot, context: &Key) -> bool {
    let found = snapshot.get(kinds::CONTEXT, context);
    found.is_ok_and(|context| !context.at("spec.managed").is_null())
}

/// Whether a GatewayClass is meant for Routewright, under any controllerName.
pub fn is_tyk_class(class: &Value) -> bool {
    find_class_context(class).is_some() || class.text("spec.controllerName").starts_with("routewright.dev/")
}

pub(super) fn walk_gateway<'a>(
    chain: &mut Chain<'a>,
    gateway: &'a Value,
    attachment: Option<Attachment<'_>>,
) -> Entrance<'a> {
    add_gateway_status(chain, gateway, attachment.is_some());
    let entrance = add_listeners(chain, gateway, attachment);
    let class = follow_class(chain, gateway);
    // Only an event tells that the keys of a route are lost.
    let context = class.and_then(find_class_context);
    if attachment.is_some() && context.is_some_and(|context| is_managed(chain.snapshot, &context)) {
        chain.add_events(gateway);
    }
    Entrance {
        gateway,
        class,
        ..entrance
    }
}

pub(super) fn walk_listener_set<'a>(
    chain: &mut Chain<'a>,
    set: &'a Value,
    attachment: Option<Attachment<'_>>,
) -> Entrance<'a> {
    add_own_status(chain, set);
    let entrance = add_listeners(chain, set, attachment);
    let key = set.at("spec.parentRef").target(set.text("metadata.namespace"));
    let Some(gateway) = chain.find(
        kinds::GATEWAY,
        &key,
        "Correct spec.parentRef of the ListenerSet, or create the Gateway.",
    ) else {
        return entrance;
    };
    add_gateway_status(chain, gateway, true);
    Entrance {
        gateway,
        class: follow_class(chain, gateway),
        ..entrance
    }
}

/// Adds the conditions of a Gateway or ListenerSet, except one that repeats the fault of a single listener.
fn add_own_status(chain: &mut Chain<'_>, owner: &Value) {
    chain.add_status(owner);
    let subject = owner.title();
    for listener in owner.items("status.listeners") {
        let programmed = find_condition(listener.items("conditions"), "Programmed").unwrap_or_default();
        let repeated = format!(
            "listener {}: {}",
            listener.text("name"),
            programmed.text("message")
        );
        chain
            .links
            .retain(|link| link.subject != subject || link.message != repeated);
    }
}

fn add_gateway_status(chain: &mut Chain<'_>, gateway: &Value, is_parent: bool) {
    let first = chain.links.len();
    chain.gateways.insert(gateway.key());
    add_own_status(chain, gateway);
    for link in chain.links.iter_mut().skip(first) {
        // Tyk serves the routes of a Gateway whose address is unknown.
        if is_parent
            && link.condition == "Programmed=False"
            && matches!(link.reason.as_str(), "UnsupportedAddress" | "AddressNotUsable")
        {
            link.state = Health::Warning;
        }
    }
}

/// Whether a parentRef selects a listener of its parent.
pub(super) fn selects_listener(reference: &Value, listener: &Value) -> bool {
    let matches = |field, wanted: &Value| wanted.is_null() || wanted == listener.at(field);
    matches("name", reference.at("sectionName")) && matches("port", reference.at("port"))
}

/// Adds the listeners that a route selects, or all. Returns their entrance, without its Gateway and class.
fn add_listeners<'a>(
    chain: &mut Chain<'a>,
    owner: &'a Value,
    attachment: Option<Attachment<'_>>,
) -> Entrance<'a> {
    let is_selected =
        |listener: &&Value| attachment.is_none_or(|to| selects_listener(to.reference, listener));
    let (mut entrance, mut found) = (Entrance::new(owner), Vec::new());
    for listener in owner.items("spec.listeners").iter().filter(is_selected) {
        let name = listener.text("name");
        let Some(status) = owner
            .items("status.listeners")
            .iter()
            .find(|one| one.text("name") == name)
        else {
            continue;
        };
        let subject = format!(
            "Listener {name} of {} ({}, port {})",
            owner.key(),
            listener.text("protocol"),
            listener.at("port")
        );
        let links = explain_conditions(&subject, LISTENER, owner, status.items("conditions"));
        if links.iter().all(|link| link.state != Health::Broken) {
            entrance.listeners.push(listener);
        }
        found.push((listener, links));
    }
    for (listener, links) in found {
        let matters = entrance.listeners.is_empty()
            || attachment.is_none_or(|to| to.needs_listener(chain, &entrance, listener));
        if matters && !entrance.listeners.contains(&listener) {
            entrance.broken.push(listener);
        }
        chain.extend(links.into_iter().map(|mut link| {
            if !matters {
                link.state = link.state.min(Health::Warning);
            }
            match link.reason.as_str() {
                "RefNotPermitted" if !link.message.contains("caCertificateRefs") => {
                    let command = build_reference_grant(
                        &link,
                        owner,
                        "Secret",
                        listener.items("tls.certificateRefs").iter(),
                    );
                    link.with_command(command)
                }
                _ => link,
            }
        }));
    }
    entrance
}

/// Adds the class, the data plane and the address of a Gateway. Returns the class.
fn follow_class<'a>(chain: &mut Chain<'a>, gateway: &'a Value) -> Option<&'a Value> {
    let key = Key::cluster(gateway.text("spec.gatewayClassName"));
    let class = chain.find(
        kinds::GATEWAY_CLASS,
        &key,
        "Correct spec.gatewayClassName of the Gateway, or create the GatewayClass.",
    );
    if let Some(class) = class {
        walk_class(chain, class);
    }
    if class.is_none_or(is_tyk_class) {
        add_data_plane(chain, gateway, class.and_then(find_class_context).as_ref());
    }
    // A Pod that is not ready may wait for the operator.
    if let Some(class) = class.filter(|class| is_tyk_class(class)) {
        chain.add_operator(Needed::Tyk(class.text("spec.controllerName")));
    }
    let address = read_address(gateway);
    if !address.is_empty() {
        chain.push(Link::ok(format!("Address of {}", gateway.title()), address));
    }
    class
}

pub(super) fn walk_class(chain: &mut Chain<'_>, class: &Value) {
    let controller = class.text("spec.controllerName");
    if !is_tyk_class(class) && is_unreported(class.items("status.conditions")) {
        let link = Link::broken(
            class.title(),
            "NoController",
            format!("the controller {controller} has not accepted the class"),
        );
        let remedy = format!(
            "Install or start that controller. A class for Tyk needs the controllerName {}.",
            routewright_tyk::CONTROLLER_NAME
        );
        return chain.push(link.with_remedy(remedy));
    }
    chain.add_status(class);
    if let Some(key) = find_class_context(class) {
        let subject = format!("{} {key}", kinds::CONTEXT.name);
        match chain.snapshot.get(kinds::CONTEXT, &key) {
            Ok(context) => add_context(chain, context),
            // The class reports a context that does not exist.
            Err(Gap::NotFound | Gap::NotServed) => {}
            Err(gap) => chain.push(Link::unknown(subject, gap)),
        }
    }
    if is_tyk_class(class) {
        chain.add_operator(Needed::Tyk(controller));
    }
}

/// Adds the conditions of an OperatorContext. Its CRD may be Tyk Operator's, which has none.
pub(super) fn add_context(chain: &mut Chain<'_>, context: &Value) {
    match context.items("status.conditions") {
        [] => chain.push(Link::ok(context.title(), "exists")),
        _ => chain.add_status(context),
    }
    chain.extend(report_unknown_settings(context));
}

/// Names the chart's settings that have no effect in the context of the managed class.
pub fn report_unknown_settings(context: &Value) -> Option<Link> {
    let names = context.annotation("routewright.dev/unknown-settings");
    (!names.is_empty()).then(|| {
        Link::warning(
            context.title(),
            "UnknownSettings",
            format!("these values of the chart have no effect: {names}"),
        )
        .with_remedy("Correct or remove them in the Helm release.")
    })
}
