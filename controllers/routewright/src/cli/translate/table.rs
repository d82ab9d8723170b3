//! Renders the answer as tables. Decides nothing.

use serde_json::Value;

use super::answer::{Answer, Api, ObjectEvent};
use crate::cli::{
    diagnosis::demands::{HEADING, RuleDemands},
    output::render_table,
    snapshot::Fields,
};

/// Renders the tables that have rows, with an empty line between them.
pub(super) fn render(answer: &Answer) -> String {
    let of = |kind: &'static str| {
        answer
            .statuses
            .iter()
            .filter(move |one| read_text(one, "kind") == kind)
    };
    let buckets_with = |type_: &'static str| {
        let has_it = move |one: &&Value| {
            one.items("status.conditions")
                .iter()
                .any(|c| c.text("type") == type_)
        };
        of("GarageBucket")
            .filter(has_it)
            .map(move |one| format_condition(one, type_))
    };
    let tables = [
        render_table(
            "API ROUTE GATEWAY HOST PATH METHODS UPSTREAM",
            answer.apis.iter().map(format_api),
        ),
        render_port_apis(answer),
        render_shared_apis(answer),
        render_table(
            "GATEWAYCLASS ACCEPTED REASON MESSAGE",
            of("GatewayClass").map(format_class),
        ),
        render_table(
            "GATEWAY ACCEPTED PROGRAMMED ADDRESSES MESSAGE",
            of("Gateway").map(format_gateway),
        ),
        render_table(
            "LISTENERSET ACCEPTED MESSAGE",
            of("ListenerSet").map(|one| format_condition(one, "Accepted")),
        ),
        render_table(
            "LISTENER ROUTES ACCEPTED RESOLVED PROGRAMMED MESSAGE",
            of("Gateway").chain(of("ListenerSet")).flat_map(format_listeners),
        ),
        render_table(
            "HTTPROUTE PARENT ACCEPTED RESOLVED MESSAGE",
            of("HTTPRoute").flat_map(|route| format_parents(route, &answer.controller)),
        ),
        render_table(
            "GRPCROUTE PARENT ACCEPTED RESOLVED MESSAGE",
            of("GRPCRoute").flat_map(|route| format_parents(route, &answer.controller)),
        ),
        render_table(
            "BACKENDTLSPOLICY ACCEPTED MESSAGE",
            of("BackendTLSPolicy").map(format_policy),
        ),
        render_table(
            "LIMITED PARENT LIMIT",
            of("HTTPRoute")
                .chain(of("GRPCRoute"))
                .flat_map(|route| format_limits(route, &answer.controller)),
        ),
        render_condition(answer, "TykOasApiDefinition", "Accepted"),
        render_condition(answer, "AuthenticationFilter", "Accepted"),
        render_condition(answer, "LimitFilter", "Accepted"),
        render_table(HEADING, answer.rules.iter().map(RuleDemands::to_row)),
        render_condition(answer, "SecurityPolicy", "Ready"),
        render_condition(answer, "TykSession", "Ready"),
        render_table("GARAGEBUCKET EXPOSED MESSAGE", buckets_with("WebsiteExposed")),
        render_table("GARAGEBUCKET READY MESSAGE", buckets_with("Ready")),
        render_table(
            "EVENT OBJECT REASON MESSAGE",
            answer.events.iter().map(format_event),
        ),
    ];
    let mut text = tables.into_iter().flatten().collect::<Vec<_>>().join("\n");
    if text.is_empty() {
        text.push_str("nothing to serve and nothing to say\n");
    }
    text
}

fn render_condition(answer: &Answer, kind: &str, type_: &str) -> Option<String> {
    let statuses = answer
        .statuses
        .iter()
        .filter(|one| read_text(one, "kind") == kind);
    let heading = format!("{kind} {type_} MESSAGE").to_uppercase();
    render_table(&heading, statuses.map(|one| format_condition(one, type_)))
}

fn render_port_apis(answer: &Answer) -> Option<String> {
    let rows = answer.port_apis.iter().map(|api| {
        let port = api.port.map_or("main".to_owned(), |port| port.to_string());
        vec![api.id.clone(), api.gateway.clone(), port]
    });
    render_table("PORTAPI GATEWAY PORT", rows)
}

fn render_shared_apis(answer: &Answer) -> Option<String> {
    let apis = answer.shared_apis.iter();
    let rows = apis.map(|api| vec![api.id.clone(), api.gateway.clone(), api.role.to_owned()]);
    render_table("SHAREDAPI GATEWAY ROLE", rows)
}

fn format_api(api: &Api) -> Vec<String> {
    vec![
        api.id.clone(),
        match api.route_kind {
            Some(_) => format!("{} (gRPC)", api.route),
            None => api.route.clone(),
        },
        api.gateway.clone(),
        api.host.clone().unwrap_or_else(|| "*".to_owned()),
        api.path.clone(),
        match (api.methods.len(), api.role) {
            (8, _) | (_, Some("dispatcher" | "forwarder" | "guard")) => "all".to_owned(),
            _ => api.methods.join(","),
        },
        match api.role {
            None | Some("leaf" | "shortcut") => format_upstream(&api.document),
            Some("guard")
                if api
                    .document
                    .pointer("/x-tyk-api-gateway/server/clientCertificates/enabled")
                    == Some(&Value::Bool(true)) =>
            {
                "(guard: client certificates)".to_owned()
            }
            Some("guard")
                if api
                    .document
                    .pointer("/x-tyk-api-gateway/server/authentication")
                    .is_some() =>
            {
                "(guard: optional client certificates)".to_owned()
            }
            Some("guard") => "(guard: 404)".to_owned(),
            Some(role) => format!("({role})"),
        },
    ]
}

fn format_class(class: &Value) -> Vec<String> {
    let accepted = find_condition(class.get("status"), "Accepted");
    vec![
        format_name(class),
        accepted.status,
        accepted.reason,
        accepted.message,
    ]
}

fn format_gateway(gateway: &Value) -> Vec<String> {
    let status = gateway.get("status");
    let conditions = ["Accepted", "Programmed"].map(|type_| find_condition(status, type_));
    let addresses: Vec<&str> = read_items(status, "addresses")
        .filter_map(|address| address.get("value")?.as_str())
        .collect();
    let mut row = vec![format_name(gateway)];
    row.extend(conditions.iter().map(ConditionText::short));
    row.extend([addresses.join(","), pick_message(&conditions.each_ref())]);
    row
}

fn format_listeners(gateway: &Value) -> impl Iterator<Item = Vec<String>> {
    read_items(gateway.get("status"), "listeners").map(|listener| {
        let conditions =
            ["Accepted", "ResolvedRefs", "Programmed"].map(|type_| find_condition(Some(listener), type_));
        let routes = listener.get("attachedRoutes").map(Value::to_string);
        let name = format!("{} {}", format_name(gateway), read_text(listener, "name"));
        let mut row = vec![name, routes.unwrap_or_default()];
        row.extend(conditions.iter().map(ConditionText::short));
        row.push(pick_message(&conditions.each_ref()));
        row
    })
}

fn format_parents(route: &Value, controller: &str) -> impl Iterator<Item = Vec<String>> {
    let is_ours = move |parent: &&Value| read_text(parent, "controllerName") == controller;
    let parents = read_items(route.get("status"), "parents").filter(is_ours);
    parents.map(|parent| {
        let of = |type_| find_condition(Some(parent), type_);
        let (accepted, resolved, partial) = (of("Accepted"), of("ResolvedRefs"), of("PartiallyInvalid"));
        let message = match (accepted.status.as_str(), partial.status.as_str()) {
            ("True", "True") => partial.message.clone(),
            _ => pick_message(&[&accepted, &resolved]),
        };
        let shown = match partial.status.as_str() {
            "True" => "Partially".to_owned(),
            _ => accepted.short(),
        };
        let parent = format_parent(parent, route);
        vec![format_name(route), parent, shown, resolved.short(), message]
    })
}

fn format_limits(route: &Value, controller: &str) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    let parents = read_items(route.get("status"), "parents");
    for parent in parents.filter(|parent| read_text(parent, "controllerName") == controller) {
        let message = find_condition(Some(parent), routewright_tyk::model::LIMITED).message;
        let row = |limit: &str| vec![format_name(route), format_parent(parent, route), limit.to_owned()];
        rows.extend(message.split_terminator("; ").map(row));
    }
    rows
}

fn format_condition(object: &Value, type_: &str) -> Vec<String> {
    let found = find_condition(object.get("status"), type_);
    vec![format_name(object), found.short(), found.message]
}

/// All Gateways have the same verdict.
fn format_policy(policy: &Value) -> Vec<String> {
    let found = find_condition(policy.pointer("/status/ancestors/0"), "Accepted");
    vec![format_name(policy), found.short(), found.message]
}

fn format_event(event: &ObjectEvent) -> Vec<String> {
    let cells = [event.type_, &event.object, &event.reason, &event.message];
    cells.map(str::to_owned).into()
}

/// The content of one condition; empty if the condition is absent.
#[derive(Default)]
struct ConditionText {
    status: String,
    reason: String,
    message: String,
}

impl ConditionText {
    /// The status, and the reason unless it says the same.
    fn short(&self) -> String {
        match self.status.as_str() {
            "True" | "" => self.status.clone(),
            status => format!("{status}/{}", self.reason),
        }
    }
}

fn find_condition(of: Option<&Value>, type_: &str) -> ConditionText {
    read_items(of, "conditions")
        .find(|condition| read_text(condition, "type") == type_)
        .map(|condition| ConditionText {
            status: read_text(condition, "status"),
            reason: read_text(condition, "reason"),
            message: read_text(condition, "message"),
        })
        .unwrap_or_default()
}

/// The message of the first condition that is not True, or of the first.
fn pick_message(conditions: &[&ConditionText]) -> String {
    conditions
        .iter()
        .find(|one| one.status != "True" && !one.status.is_empty())
        .or(conditions.first())
        .map(|one| one.message.clone())
        .unwrap_or_default()
}

fn read_items<'a>(of: Option<&'a Value>, name: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    of.and_then(|value| value.get(name))
        .and_then(Value::as_array)
        .into_iter()
        .flatten()
}

fn read_text(value: &Value, name: &str) -> String {
    value
        .get(name)
        .and_then(Value::as_str)
        .unwrap_or_default()
        .to_owned()
}

fn read_metadata(object: &Value, field: &str) -> String {
    read_text(object.get("metadata").unwrap_or(&Value::Null), field)
}

fn format_name(object: &Value) -> String {
    match read_metadata(object, "namespace").as_str() {
        "" => read_metadata(object, "name"),
        namespace => format!("{namespace}/{}", read_metadata(object, "name")),
    }
}

fn format_parent(parent: &Value, route: &Value) -> String {
    let reference = parent.get("parentRef").unwrap_or(&Value::Null);
    let namespace = match read_text(reference, "namespace").as_str() {
        "" => read_metadata(route, "namespace"),
        namespace => namespace.to_owned(),
    };
    let section = match read_text(reference, "sectionName").as_str() {
        "" => String::new(),
        section => format!(" {section}"),
    };
    let port = match reference.get("port") {
        Some(port) => format!(":{port}"),
        None => String::new(),
    };
    format!("{namespace}/{}{section}{port}", read_text(reference, "name"))
}

/// Where an API sends its requests, in short.
fn format_upstream(document: &Value) -> String {
    let upstream = document
        .pointer("/x-tyk-api-gateway/upstream")
        .unwrap_or(&Value::Null);
    let targets: Vec<String> = read_items(upstream.get("loadBalancing"), "targets")
        .map(|target| {
            let weight = target.get("weight").map(Value::to_string).unwrap_or_default();
            format!("{} ×{weight}", read_text(target, "url"))
        })
        .collect();
    if targets.is_empty() {
        read_text(upstream, "url")
    } else {
        targets.join(", ")
    }
}
