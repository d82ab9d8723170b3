//! Makes a finished document report its requests in Tyk's access log, metrics and traces. Changes no request.
//!
//! Tyk records a request in the API that answers it or calls the backend, and not in those that hand it on within the process.
//! Only a hop gets a request a second time, so hops stay untracked.

use serde_json::{Value, json};

use super::{
    api::{Refusal, object},
    edit::{JsonMap, find_global},
};
use crate::{
    objects::observation::{
        GATEWAY_LABELS, ObservationLevel, ROUTE_LABELS, SPAN_TEXT, STATUS_HEADER, name_data_key,
    },
    verdict::{
        ApiPlan,
        ranked::{Entrance, Role},
    },
};

/// The value of each label.
type Labels = Vec<(&'static str, String)>;

pub(super) fn apply_observation(extension: &mut JsonMap, plan: &ApiPlan) -> Result<(), Refusal> {
    let role = plan.ranked.as_ref().map(|ranked| &ranked.role);
    if plan.observation == ObservationLevel::None || matches!(role, Some(Role::ServerName(_))) {
        return Ok(());
    }
    let labels = list_labels(plan);
    let entrance = plan.ranked.as_ref().map(|ranked| &ranked.entrance);
    if !matches!(entrance, Some(Entrance::Hop(..))) {
        track_requests(extension, &labels)?;
        if plan.observation >= ObservationLevel::Measured {
            repeat_statuses(extension);
        }
    }
    if plan.observation == ObservationLevel::Traced {
        // Spans have an API's tags, which mean nothing else to an open-source gateway.
        let own = labels.iter().map(|(label, value)| format!("{label}={value}"));
        let tags: Value = plan.tags.iter().cloned().chain(own).collect();
        object(extension, "server")?.insert("gatewayTags".to_owned(), json!({"enabled": true, "tags": tags}));
        hide_queries(extension);
    }
    Ok(())
}

/// Lets the closed copy of a document report its requests as the document in Tyk does.
pub(super) fn copy_observation(extension: &mut JsonMap, shown: &Value) -> Result<(), Refusal> {
    let data = shown.pointer("/middleware/global/pluginConfig/data/value");
    let read = |label| Some((label, data?.get(name_data_key(label))?.as_str()?.to_owned()));
    let labels: Labels = GATEWAY_LABELS
        .into_iter()
        .chain(ROUTE_LABELS)
        .filter_map(read)
        .collect();
    if labels.is_empty() {
        return Ok(());
    }
    hide_queries(extension);
    track_requests(extension, &labels)
}

/// An API that stands in front of several routes, or of none, names only its Gateway.
fn list_labels(plan: &ApiPlan) -> Labels {
    let (gateway, route) = (&plan.gateway, &plan.route);
    let is_shared = route.find_gateway().is_some()
        || matches!(
            plan.ranked.as_ref().map(|ranked| &ranked.role),
            Some(Role::Selector(_) | Role::Dispatcher(_) | Role::Guard | Role::ClientGuard(_))
        );
    let of_gateway = GATEWAY_LABELS
        .into_iter()
        .zip([gateway.namespace.as_str(), &gateway.name]);
    let of_route = ROUTE_LABELS
        .into_iter()
        .zip([route.namespace.as_str(), &route.name, route.owner_kind()]);
    let all = of_gateway.chain(of_route.filter(|_| !is_shared));
    all.map(|(label, value)| (label, value.to_owned())).collect()
}

/// Without `trafficLogs`, Tyk has no metrics for an API, and logs none of its own answers.
fn track_requests(extension: &mut JsonMap, labels: &Labels) -> Result<(), Refusal> {
    find_global(extension, "trafficLogs")?.insert("enabled".to_owned(), true.into());
    let data = object(find_global(extension, "pluginConfig")?, "data")?;
    if data.get("enabled") != Some(&Value::Bool(true)) {
        // Data that the definition disabled stay out of its plugins.
        data.clear();
        data.insert("enabled".to_owned(), true.into());
    }
    let entries = labels
        .iter()
        .map(|(label, value)| (name_data_key(label), value.as_str().into()));
    object(data, "value")?.extend(entries);
    Ok(())
}

/// Returns the values of an object, or the items of a list.
fn list_children(parent: Option<&mut Value>) -> Vec<&mut Value> {
    match parent {
        Some(Value::Object(fields)) => fields.values_mut().collect(),
        Some(Value::Array(items)) => items.iter_mut().collect(),
        _ => Vec::new(),
    }
}

/// Makes each rule of `errorOverrides` that sets a status repeat it in a header, where the metrics find it.
fn repeat_statuses(extension: &mut JsonMap) {
    let lists = extension
        .get_mut("errorOverrides")
        .and_then(|all| all.get_mut("value"));
    let rules = list_children(lists)
        .into_iter()
        .flat_map(|list| list_children(Some(list)));
    for response in rules.filter_map(|rule| rule.get_mut("response")?.as_object_mut()) {
        let status = response.get("statusCode").and_then(Value::as_u64);
        if let Some(status) = status.filter(|status| *status > 0)
            && let Ok(headers) = object(response, "headers")
        {
            headers.insert(STATUS_HEADER.to_owned(), status.to_string().into());
        }
    }
}

/// Pads the port of every backend, so that a span ends its URL before the path and the query: see [`SPAN_TEXT`].
fn hide_queries(extension: &mut JsonMap) {
    let Some(upstream) = extension.get_mut("upstream") else {
        return;
    };
    // Such an API sends the authority of its URL as Host. Its targets are hops, whose paths are long enough.
    if upstream.pointer("/preserveHostHeader/enabled") == Some(&Value::Bool(false)) {
        return;
    }
    edit_text(upstream, "url", pad_url);
    for target in list_children(upstream.pointer_mut("/loadBalancing/targets")) {
        edit_text(target, "url", pad_url);
    }
    // Tyk compares the port of a domain as text.
    for entry in list_children(upstream.pointer_mut("/mutualTLS/domainToCertificateMapping")) {
        edit_text(entry, "domain", pad_authority);
    }
    let operations = extension
        .get_mut("middleware")
        .and_then(|all| all.get_mut("operations"));
    for rewrite in list_children(operations)
        .into_iter()
        .filter_map(|one| one.get_mut("urlRewrite"))
    {
        edit_text(rewrite, "rewriteTo", pad_url);
        for trigger in list_children(rewrite.get_mut("triggers")) {
            edit_text(trigger, "rewriteTo", pad_url);
        }
    }
}

fn edit_text(parent: &mut Value, key: &str, edit: fn(&str) -> Option<String>) {
    if let Some(Value::String(text)) = parent.get_mut(key)
        && let Some(edited) = edit(text)
    {
        *text = edited;
    }
}

/// Returns `None` for an authority without a port.
fn pad_authority(authority: &str) -> Option<String> {
    let (host, port) = authority.rsplit_once(':')?;
    let port: u16 = port.parse().ok()?;
    Some(format!("{host}:{port:0SPAN_TEXT$}"))
}

/// Returns `None` for a path, for a loop within Tyk, and for a host that a variable completes.
fn pad_url(url: &str) -> Option<String> {
    let (scheme, rest) = url.split_once("://")?;
    let default_port = match scheme.to_ascii_lowercase().as_str() {
        "http" | "h2c" => 80,
        "https" => 443,
        _ => return None,
    };
    let (authority, tail) = rest.split_at(rest.find(['/', '?', '$']).unwrap_or(rest.len()));
    let padded = match pad_authority(authority) {
        Some(padded) => padded,
        None if tail.starts_with('$') => return None,
        None => pad_authority(&format!("{authority}:{default_port}"))?,
    };
    Some(format!("{scheme}://{padded}{tail}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_padded_url_means_the_same_and_is_longer_than_a_span_shows() {
        let zeros = "0".repeat(SPAN_TEXT - 3);
        for (url, wanted) in [
            ("http://a.b:808/x", "http://a.b:#808/x"),
            ("H2C://[fd00::1]:80$1", "H2C://[fd00::1]:#080$1"),
            ("http://[fd00::1]", "http://[fd00::1]:#080"),
            ("https://a.b?c=d:1", "https://a.b:#443?c=d:1"),
        ] {
            let padded = pad_url(url).unwrap();
            assert_eq!(padded, wanted.replace('#', &zeros));
            assert_eq!(pad_url(&padded), Some(padded));
        }
        for url in ["/x?to=http://a", "tyk://self/", "http://api-$1/x", "https://$1"] {
            assert_eq!(pad_url(url), None);
        }
    }
}
