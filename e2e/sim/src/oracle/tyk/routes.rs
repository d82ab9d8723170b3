//! HTTPRoutes: the verdict of each parent, in the order in which the reasons are asked.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{
    super::{
        Judgement, hosts,
        snapshot::{GATEWAY, Object, World, at, condition, list, text, texts},
    },
    Installation, Tri, backends,
    claims::Claims,
    definitions::{self, Attached},
    platform::{ClassState, Gateway, Platform, allows, judge_condition},
    rules::{self, Rule, Rules},
};

/// More APIs than these and the route is refused.
const MOST_APIS: usize = 256;
const FINALIZER: &str = "routewright.dev/tyk-httproute";
const MEMORY: &str = "routewright.dev/tyk-apis";
const DEFAULT_CONTROLLER: &str = "routewright.dev/tyk";

/// A host that a listener yields for a route.
pub(super) struct Yield {
    pub(super) listener: usize,
    /// `None` for Tyk's main port.
    pub(super) port: Option<i64>,
    pub(super) host: Option<String>,
    /// Whether APIs for the host are served through the listener.
    pub(super) valid: Tri,
    /// The hostnames of more specific listeners that the host covers. Empty without extensions.
    pub(super) narrower: Vec<String>,
}

/// The fate of the APIs of a parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Apis {
    Written,
    /// Stay as last written; none is made.
    Stay,
    Removed,
    Open,
}

/// A parentRef that names a Gateway of this installation.
pub(super) struct Parent<'a> {
    pub(super) reference: &'a Value,
    pub(super) gateway: usize,
    /// Reasons that `Accepted` may have.
    pub(super) accepted: Vec<&'static str>,
    pub(super) apis: Apis,
    pub(super) yields: Vec<Yield>,
    /// Why the parent cannot be judged.
    pub(super) open: Option<&'static str>,
    pub(super) definition: Attached,
}

/// A route with parents of this installation.
pub(super) struct Route<'a> {
    pub(super) object: Object<'a>,
    pub(super) rules: Rules<'a>,
    pub(super) parents: Vec<Parent<'a>>,
}

impl<'a> Route<'a> {
    /// Lists the rules that have APIs through a parent.
    pub(super) fn list_rules<'s>(
        &'s self,
        parent: &Parent<'_>,
    ) -> impl Iterator<Item = &'s Rule<'a>> + use<'s, 'a> {
        let has_definition = parent.definition != Attached::None;
        let closed = self.rules.closed.iter().filter(move |_| has_definition);
        self.rules.kept.iter().chain(closed)
    }

    /// Paths of a parent's APIs: those of its rules, and all that are written if the rules are open.
    pub(super) fn paths(&self, parent: &Parent<'_>) -> BTreeSet<String> {
        let paths = self.list_rules(parent).flat_map(|rule| rule.paths.keys());
        let mut paths: BTreeSet<String> = paths.cloned().collect();
        if self.rules.open.is_some() {
            paths.extend(self.rules.literal.iter().cloned());
        }
        paths
    }

    /// Returns a key that sorts the routes of one host by precedence: the closest hostname, then age and name.
    pub(super) fn rank(&self, host: Option<&str>) -> (usize, (&str, &str, &str)) {
        let names = texts(self.object.spec(), "/hostnames");
        let distance = |host: &str| {
            let covering = names.iter().filter(|name| hosts::covers(Some(name), host));
            let labels = |name: &str| name.split('.').filter(|label| *label != "*").count();
            covering.map(|name| labels(host) - labels(name)).min()
        };
        (
            host.and_then(distance).unwrap_or_default(),
            self.object.seniority(),
        )
    }

    /// Whether some of its APIs stay as last written.
    pub(super) fn is_kept(&self) -> bool {
        self.parents.iter().any(|parent| parent.apis == Apis::Stay)
    }

    /// Whether the oracle cannot tell which documents the route has, or the operator cannot reach them.
    pub(super) fn is_unknown(&self, platform: &Platform<'_>) -> bool {
        self.parents.iter().any(|parent| {
            let is_cut_off = platform.gateways[parent.gateway].connection.is_none();
            parent.open.is_some() || (is_cut_off && parent.apis != Apis::Removed)
        })
    }

    /// Lists the hosts that the route must not serve through a parent, because a more specific listener owns them.
    pub(super) fn list_guards<'p>(&self, parent: &'p Parent<'_>) -> Vec<(&'p Yield, &'p str)> {
        let is_served = |port, name: &str| {
            let same = self
                .parents
                .iter()
                .filter(|other| other.gateway == parent.gateway);
            let mut yields = same.flat_map(|other| &other.yields);
            yields.any(|one| one.valid != Tri::No && one.port == port && one.host.as_deref() == Some(name))
        };
        let valid = parent.yields.iter().filter(|one| one.valid != Tri::No);
        valid
            .flat_map(|one| one.narrower.iter().map(move |name| (one, name.as_str())))
            .filter(|(one, name)| !is_served(one.port, name))
            .collect()
    }
}

/// Every route with such a parent that is not being deleted.
pub(super) fn verdicts<'a>(
    world: &World<'a>,
    installation: &Installation<'_>,
    platform: &Platform<'a>,
) -> Vec<Route<'a>> {
    world
        .all(GATEWAY, "HTTPRoute")
        .into_iter()
        .filter(|route| !route.is_deleting())
        .filter_map(|object| verdict(world, installation, platform, object))
        .collect()
}

fn verdict<'a>(
    world: &World<'a>,
    installation: &Installation<'_>,
    platform: &Platform<'a>,
    object: Object<'a>,
) -> Option<Route<'a>> {
    let gateways = list(object.spec(), "/parentRefs").iter().filter_map(|reference| {
        let (gateway, _) = platform.find_parent(name_parent(object, reference)?)?;
        platform.gateways[gateway].state.context()
    });
    let settings: Vec<&Value> = gateways.map(|context| at(context.spec(), "/gateway")).collect();
    let rules = rules::rules(object, installation.tyk.extensions.then_some(&settings));
    let mut parents = Vec::new();
    for reference in list(object.spec(), "/parentRefs") {
        if let Some(gateway) = name_parent(object, reference).and_then(|name| platform.find_parent(name)) {
            parents.push(parent(
                world,
                installation,
                platform,
                object,
                &rules,
                reference,
                gateway,
            ));
        }
    }
    if parents.is_empty() {
        return None;
    }
    too_many_apis(&rules, &mut parents);
    shared_planes(platform, &mut parents);
    Some(Route {
        object,
        rules,
        parents,
    })
}

/// Kind, namespace and name of the object of Gateway API that a parentRef names.
fn name_parent<'a>(route: Object<'a>, reference: &'a Value) -> Option<(&'a str, &'a str, &'a str)> {
    let group = at(reference, "/group").as_str().unwrap_or(GATEWAY);
    let kind = text(reference, "/kind").unwrap_or("Gateway");
    let namespace = text(reference, "/namespace").unwrap_or(route.namespace());
    (group == GATEWAY).then_some((kind, namespace, text(reference, "/name").unwrap_or_default()))
}

/// The first reason that holds.
fn parent<'a>(
    world: &World<'a>,
    installation: &Installation<'_>,
    platform: &Platform<'a>,
    route: Object<'a>,
    rules: &Rules<'_>,
    reference: &'a Value,
    (index, set): (usize, Option<Object<'_>>),
) -> Parent<'a> {
    let gateway = &platform.gateways[index];
    let mut yields = yields(world, (gateway, set), route, reference);
    if let (Yields::Hosts(all), true) = (&mut yields, installation.tyk.extensions) {
        let attached: BTreeSet<usize> = all.iter().map(|one| one.listener).collect();
        for one in all {
            stand_in(gateway, &attached, one);
            isolate(gateway, one);
        }
    }
    let definition = definitions::of_route(world, installation, route, gateway.object);
    let mut parent = Parent {
        reference,
        gateway: index,
        accepted: Vec::new(),
        apis: Apis::Removed,
        yields: Vec::new(),
        open: gateway.open,
        definition,
    };
    let state = &gateway.state;
    let may_stay = !backends::has_denied(world, installation, route);
    let early: &[&'static str] = match (state, yields) {
        (ClassState::Unreadable, found) => hold(&mut parent, found, may_stay),
        // Lenient: without a connection and with a wrong context of its own, either may be the reason.
        (ClassState::NoConnection(_), _) if gateway.bad_context => {
            parent.apis = Apis::Open;
            &["NoMatchingParent", "EnvironmentUnresolved"]
        }
        (_, found) if gateway.bad_context => hold(&mut parent, found, may_stay),
        (ClassState::Open, _) => {
            parent.apis = Apis::Open;
            &["NoMatchingParent", "EnvironmentUnresolved"]
        }
        (_, Yields::NoListener) => &["NoMatchingParent"],
        (ClassState::NoConnection(_), found) => {
            parent.apis = Apis::Stay;
            parent.yields = found.into_all();
            &["EnvironmentUnresolved"]
        }
        (_, Yields::NotAllowed) => &["NotAllowedByListeners"],
        (_, Yields::NoHostname) => &["NoMatchingListenerHostname"],
        (_, Yields::Open(reason)) => {
            parent.open = Some(reason);
            &[]
        }
        (ClassState::Connected(..), found) => {
            parent.yields = found.into_all();
            &[]
        }
    };
    parent.accepted.extend(early);
    if early.is_empty() {
        let is_paused = route.annotation("routewright.dev/reconcile") == Some("paused")
            && gateway.object.annotation("routewright.dev/allow-pause") == Some("true")
            && !backends::has_denied(world, installation, route);
        late_reasons(rules, is_paused, &mut parent);
    }
    parent
}

/// A missing context withdraws nothing. The APIs stay wherever the route still attaches, while its backends are granted.
fn hold(parent: &mut Parent<'_>, found: Yields, may_stay: bool) -> &'static [&'static str] {
    match found {
        Yields::Open(reason) => parent.open = Some(reason),
        Yields::Hosts(all) if may_stay => (parent.apis, parent.yields) = (Apis::Stay, all),
        _ => {}
    }
    &["NoMatchingParent"]
}

/// Reasons that depend on rules and definition.
fn late_reasons(rules: &Rules<'_>, is_paused: bool, parent: &mut Parent<'_>) {
    if let Some(reason) = rules.open {
        parent.open = parent.open.or(Some(reason));
        parent.apis = Apis::Open;
        return;
    }
    if rules.kept.is_empty() {
        parent.accepted.push("UnsupportedValue");
        if parent.definition != Attached::None && !rules.closed.is_empty() {
            parent.apis = Apis::Written;
        }
        return;
    }
    let (reason, apis) = match parent.definition {
        _ if is_paused => ("+Paused", Apis::Stay),
        Attached::None | Attached::Good => ("Accepted", Apis::Written),
        Attached::Unresolved => ("BaseDocumentUnresolved", Apis::Stay),
        Attached::Invalid => ("BaseDocumentInvalid", Apis::Stay),
        Attached::Open => {
            parent.open = parent
                .open
                .or(Some("tyk: a definition that the oracle does not know"));
            parent.apis = Apis::Open;
            return;
        }
    };
    parent.accepted.push(reason);
    parent.apis = apis;
}

/// The result of matching a parentRef against the listeners of a Gateway.
enum Yields {
    NoListener,
    NotAllowed,
    NoHostname,
    Open(&'static str),
    Hosts(Vec<Yield>),
}

impl Yields {
    fn into_all(self) -> Vec<Yield> {
        match self {
            Self::Hosts(all) => all,
            _ => Vec::new(),
        }
    }
}

/// sectionName and port, then allowedRoutes, then hostnames. A listener's validity is not asked.
fn yields(
    world: &World<'_>,
    (gateway, set): (&Gateway<'_>, Option<Object<'_>>),
    route: Object<'_>,
    reference: &Value,
) -> Yields {
    let section = text(reference, "/sectionName");
    let port = at(reference, "/port").as_i64();
    let selected: Vec<usize> = (0..gateway.listeners.len())
        .filter(|&index| {
            let listener = &gateway.listeners[index];
            listener.belongs_to(set)
                && section.is_none_or(|section| section == listener.name)
                && port.is_none_or(|port| port == listener.port)
        })
        .collect();
    if selected.is_empty() {
        return Yields::NoListener;
    }
    let mut allowed = Vec::new();
    for index in selected {
        let listener = &gateway.listeners[index];
        // The CRD of Gateway API refuses it, and nothing says what becomes of it where it does not.
        if text(listener.value, "/hostname").is_some_and(|host| !hosts::is_gateway_host(host)) {
            return Yields::Open("tyk: a listener whose hostname is invalid");
        }
        match (
            listener.admits,
            allows(
                world,
                set.unwrap_or(gateway.object),
                listener.value,
                route.namespace(),
            ),
        ) {
            (Tri::No, _) | (_, Tri::No) => {}
            (Tri::Yes, Tri::Yes) => allowed.push(index),
            _ => return Yields::Open("tyk: a listener that may admit the route"),
        }
    }
    if allowed.is_empty() {
        return Yields::NotAllowed;
    }
    let hostnames = texts(route.spec(), "/hostnames");
    let mut all = Vec::new();
    for index in allowed {
        let listener = &gateway.listeners[index];
        for host in hosts::effective(&hostnames, listener.hostname.as_deref()) {
            all.push(Yield {
                listener: index,
                port: listener.tyk_port,
                host,
                valid: listener.valid,
                narrower: Vec::new(),
            });
        }
    }
    match all.is_empty() {
        true => Yields::NoHostname,
        false => Yields::Hosts(all),
    }
}

/// Lets a wider listener of the same parent serve the hosts of a broken one, unless a listener of others lies between them.
fn stand_in(gateway: &Gateway<'_>, attached: &BTreeSet<usize>, one: &mut Yield) {
    let own = &gateway.listeners[one.listener];
    let Some(name) = own.hostname.as_deref().filter(|_| own.holds_hostname()) else {
        return;
    };
    let all = gateway.listeners.iter().enumerate();
    let mut wider: Vec<_> = all
        .filter(|(_, other)| {
            other.port == own.port && other.hostname != own.hostname && other.holds_hostname()
        })
        .filter(|(_, other)| hosts::covers(other.hostname.as_deref(), name))
        .collect();
    wider.sort_by_key(|(_, other)| std::cmp::Reverse(other.hostname.as_ref().map(String::len)));
    for (_, other) in wider
        .into_iter()
        .take_while(|(index, _)| attached.contains(index))
    {
        let is_alike =
            other.tyk_port == own.tyk_port && at(other.value, "/protocol") == at(own.value, "/protocol");
        if is_alike && one.valid != Tri::Yes && other.valid != Tri::No {
            one.valid = other.valid;
        }
    }
}

/// Applies listener isolation: the most specific listener of a port owns a host. A refused listener of a ListenerSet owns none.
fn isolate(gateway: &Gateway<'_>, one: &mut Yield) {
    let own = &gateway.listeners[one.listener];
    let others = gateway.listeners.iter();
    let names = others
        .filter(|other| other.port == own.port && other.hostname != own.hostname)
        .filter(|other| other.holds_hostname())
        .filter_map(|other| other.hostname.as_deref())
        .filter(|name| hosts::covers(own.hostname.as_deref(), name));
    for name in names.chain(one.host.is_none().then_some(hosts::ID_HOST)) {
        if one
            .host
            .as_deref()
            .is_some_and(|host| hosts::covers(Some(name), host))
        {
            one.valid = Tri::No;
        } else if hosts::covers(one.host.as_deref(), name) {
            one.narrower.push(name.to_owned());
        }
    }
}

/// At most 256 APIs over all Gateways, listeners that are not valid included.
fn too_many_apis(rules: &Rules<'_>, parents: &mut [Parent<'_>]) {
    let mut places = BTreeSet::new();
    for parent in parents.iter() {
        places.extend(parent.yields.iter().map(|one| (parent.gateway, one.host.clone())));
    }
    if places.len() * rules.paths().len() <= MOST_APIS {
        return;
    }
    for parent in parents.iter_mut().filter(|parent| parent.apis != Apis::Removed) {
        if parent.accepted != ["NoMatchingParent"] {
            parent.accepted = vec!["UnsupportedValue"];
        }
        parent.apis = Apis::Removed;
    }
}

/// Between the parents of one route the first Gateway that serves a host keeps it; the other is DataPlaneShared.
fn shared_planes(platform: &Platform<'_>, parents: &mut [Parent<'_>]) {
    for index in 1..parents.len() {
        let (earlier, rest) = parents.split_at_mut(index);
        let parent = &mut rest[0];
        if parent.apis != Apis::Written {
            continue;
        }
        let keeps = |own: &Yield| {
            let mut keeps = Tri::No;
            for other in earlier.iter() {
                let shares = other.gateway != parent.gateway && platform.share(other.gateway, parent.gateway);
                let serves = other
                    .yields
                    .iter()
                    .any(|one| (one.port, &one.host) == (own.port, &own.host) && one.valid != Tri::No);
                match other.apis {
                    _ if !shares || !serves => {}
                    Apis::Written if other.accepted == ["Accepted"] => keeps = Tri::Yes,
                    Apis::Removed => {}
                    _ if keeps == Tri::No => keeps = Tri::Maybe,
                    _ => {}
                }
            }
            keeps
        };
        let served: Vec<&Yield> = parent.yields.iter().filter(|one| one.valid != Tri::No).collect();
        let taken: Vec<Tri> = served.iter().map(|one| keeps(one)).collect();
        if taken.iter().all(|taken| *taken == Tri::No) {
            continue;
        }
        if parent.accepted == ["UnsupportedValue"] {
            // The reason stays. Its APIs, which only answer 500, must not take the other Gateway's place.
            let is_lost = taken.iter().all(|taken| *taken == Tri::Yes);
            parent.apis = if is_lost { Apis::Removed } else { Apis::Open };
        } else if taken.iter().all(|taken| *taken == Tri::Yes) {
            parent.accepted = vec!["DataPlaneShared"];
            parent.apis = Apis::Removed;
        } else {
            // Lenient: a parent that loses some of its hosts may be accepted or not.
            parent.accepted = vec!["Accepted", "DataPlaneShared"];
            parent.apis = Apis::Open;
        }
    }
}

// ---- status ---------------------------------------------------------------------------------------------------------

/// Entries, conditions and finalizer of every route.
pub(super) fn judge_routes(
    world: &World<'_>,
    installation: &Installation<'_>,
    platform: &Platform<'_>,
    routes: &[Route<'_>],
    claims: &Claims,
    judgement: &mut Judgement,
) {
    for object in world.all(GATEWAY, "HTTPRoute") {
        if object.is_deleting() {
            judgement.skip("tyk: the route is being deleted");
        } else if !routes.iter().any(|route| route.object.uid() == object.uid()) {
            judge_no_entries(installation, object, judgement);
        }
    }
    for (index, route) in routes.iter().enumerate() {
        judge_entries(installation, route, judgement);
        for (number, parent) in route.parents.iter().enumerate() {
            match parent.open {
                Some(reason) => judgement.skip(reason),
                None => {
                    let place = (index, number);
                    judge_parent(
                        world,
                        installation,
                        platform,
                        (route, parent),
                        claims,
                        place,
                        judgement,
                    );
                }
            }
        }
        judge_finalizer(installation, index, route, claims, judgement);
    }
}

fn own_entries<'a>(installation: &Installation<'_>, route: Object<'a>) -> Vec<&'a Value> {
    let ours = |entry: &&Value| text(entry, "/controllerName") == Some(&installation.tyk.controller_name);
    list(route.status(), "/parents").iter().filter(ours).collect()
}

/// No entry for a Gateway that does not exist or is not ours.
fn judge_no_entries(installation: &Installation<'_>, route: Object<'_>, judgement: &mut Judgement) {
    let found = own_entries(installation, route).len();
    judgement.check("tyk.entries", route, found == 0, "no own entry", found);
}

/// The text of a parentRef that identifies its entry.
fn key(route: Object<'_>, reference: &Value) -> String {
    let (kind, namespace, name) = name_parent(route, reference).unwrap_or_default();
    let section = text(reference, "/sectionName").unwrap_or_default();
    format!(
        "{kind} {namespace}/{name} section {section:?} port {}",
        at(reference, "/port")
    )
}

/// One entry for each parentRef of this installation and no other.
fn judge_entries(installation: &Installation<'_>, route: &Route<'_>, judgement: &mut Judgement) {
    let mut found: Vec<String> = own_entries(installation, route.object)
        .iter()
        .map(|entry| key(route.object, at(entry, "/parentRef")))
        .collect();
    found.sort();
    let mut must: Vec<String> = Vec::new();
    let mut open = false;
    for parent in &route.parents {
        // Lenient: a Gateway that is being deleted may count as gone.
        open |= parent.open.is_some();
        must.push(key(route.object, parent.reference));
    }
    must.sort();
    let repeated = must.windows(2).any(|pair| pair[0] == pair[1]);
    let fits = match open || repeated {
        true => found.iter().all(|entry| must.contains(entry)),
        false => found == must,
    };
    judgement.check(
        "tyk.entries",
        route.object,
        fits,
        format!("{must:?}"),
        format!("{found:?}"),
    );
}

fn judge_parent(
    world: &World<'_>,
    installation: &Installation<'_>,
    platform: &Platform<'_>,
    (route, parent): (&Route<'_>, &Parent<'_>),
    claims: &Claims,
    (index, number): (usize, usize),
    judgement: &mut Judgement,
) {
    let wanted = key(route.object, parent.reference);
    let entries = own_entries(installation, route.object);
    let mut same = entries
        .iter()
        .filter(|entry| key(route.object, at(entry, "/parentRef")) == wanted);
    let Some(entry) = same.next() else {
        // Told by the rule about entries.
        return;
    };
    let gateway = &platform.gateways[parent.gateway];
    let mut accepted = parent.accepted.clone();
    if accepted == ["DataPlaneShared"] && claims.loses(index) {
        accepted.push("Accepted");
    }
    let answers = gateway.connection.as_ref().is_none_or(|c| claims.answers(&c.url));
    // With extensions, a paused route still writes the public APIs that it shares.
    let writes = accepted.contains(&"Accepted") || (accepted == ["+Paused"] && installation.tyk.extensions);
    if writes && (!answers || claims.is_crowded(index, number)) {
        accepted.push("TranslationFailed");
    }
    judge_condition(
        "tyk.route.accepted",
        route.object,
        (entry, "Accepted"),
        &accepted,
        judgement,
    );
    let resolved = backends::resolved_refs(world, installation, route.object, &route.rules);
    judge_condition(
        "tyk.route.resolved",
        route.object,
        (entry, "ResolvedRefs"),
        &resolved,
        judgement,
    );
    if accepted == ["Accepted"] {
        judge_partially(route, entry, claims, (index, number), judgement);
        judge_message(route, parent, entry, claims, (index, number), judgement);
    }
}

/// PartiallyInvalid: True while a rule is dropped or a place is lost, else absent; the message names the winner.
fn judge_partially(
    route: &Route<'_>,
    entry: &Value,
    claims: &Claims,
    (index, number): (usize, usize),
    judgement: &mut Judgement,
) {
    let lost = claims.lost(index, number);
    let expected = match (
        route.rules.dropped > 0 || !lost.is_empty(),
        claims.is_open(index, number),
    ) {
        (true, _) => Tri::Yes,
        (false, true) => Tri::Maybe,
        (false, false) => Tri::No,
    };
    let found = condition(entry, "PartiallyInvalid").unwrap_or(&Value::Null);
    let message = text(found, "/message").unwrap_or_default();
    let told = text(found, "/status") == Some("True")
        && text(found, "/reason") == Some("UnsupportedValue")
        && at(found, "/observedGeneration").as_i64() == Some(route.object.generation())
        && message.starts_with("Dropped Rule");
    let fits = match expected {
        Tri::Yes => told && lost.iter().take(1).all(|(_, _, winner)| message.contains(winner)),
        Tri::Maybe => told || found.is_null(),
        Tri::No => found.is_null(),
    };
    let shown = match expected {
        Tri::No => "no PartiallyInvalid".to_owned(),
        _ => format!(
            "PartiallyInvalid: {} rules dropped, lost {lost:?}",
            route.rules.dropped
        ),
    };
    judgement.check("tyk.route.partial", route.object, fits, shown, found);
}

/// The message of Accepted counts what the parent's own listeners serve, and says why if none of them serves.
fn judge_message(
    route: &Route<'_>,
    parent: &Parent<'_>,
    entry: &Value,
    claims: &Claims,
    (index, number): (usize, usize),
    judgement: &mut Judgement,
) {
    let serves_none = parent.yields.iter().all(|one| one.valid == Tri::No);
    // Lenient: `Claims` does not rank the Gateways of one route against each other.
    let has_rivals = route.parents.iter().any(|other| other.gateway != parent.gateway);
    if claims.is_open(index, number) || (has_rivals && !serves_none) {
        return;
    }
    let count = claims.count_served(index, number);
    let unit = if route.rules.is_extended { "match" } else { "API" };
    let accepted = condition(entry, "Accepted").unwrap_or(&Value::Null);
    let message = text(accepted, "/message").unwrap_or_default();
    let has_reason = ["serves nothing", "more specific listener"]
        .iter()
        .any(|reason| message.contains(reason));
    let serves_all = parent.yields.iter().all(|one| one.valid == Tri::Yes);
    let is_explained = if has_reason { !serves_all } else { !serves_none };
    judgement.check(
        "tyk.route.message",
        route.object,
        message.starts_with(&format!("{count} {unit}")) && is_explained,
        format!(
            "{}: the count {count}, and a reason only for a host that is not served",
            key(route.object, parent.reference)
        ),
        message,
    );
}

/// The finalizer holds a route that has APIs; a route without APIs and without memory has none.
fn judge_finalizer(
    installation: &Installation<'_>,
    index: usize,
    route: &Route<'_>,
    claims: &Claims,
    judgement: &mut Judgement,
) {
    if installation.tyk.controller_name != DEFAULT_CONTROLLER {
        return judgement.skip("tyk: marks of another controllerName");
    }
    let has = route
        .object
        .finalizers()
        .iter()
        .any(|finalizer| finalizer == FINALIZER);
    let remembers = route
        .object
        .annotation(MEMORY)
        .is_some_and(|memory| !memory.is_empty());
    let (sure, open) = claims.served(index);
    let answered = claims.all_answer(index);
    let fits = match (sure, open) {
        (true, _) => (has && remembers) || !answered,
        (false, true) => true,
        (false, false) => has == remembers,
    };
    judgement.check(
        "tyk.route.finalizer",
        route.object,
        fits,
        format!("APIs for sure: {sure}, perhaps: {open}"),
        format!("finalizer {has}, memory {remembers}"),
    );
}
