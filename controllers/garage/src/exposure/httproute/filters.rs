//! The filters of a website's route: validates those of the spec, and compares them with a live route's. Pure.
//!
//! A child never loses an ExtensionRef by accident.

use std::collections::BTreeSet;

use reconcile_kit::{Child, Desired};
use routewright_crds::site_filter::SiteFilter;
use serde_json::Value;

use crate::{
    exposure::site::blocked::{Blocked, blame_bucket},
    facts::{
        Bucket,
        guards::Guards,
        protection::{PRIVATE_ANNOTATION, is_extension, is_marked},
    },
};

const FIELD: &str = "spec.websiteExposure.gateway.filters";
const HEADERS: &str = "ResponseHeaderModifier";
const CORS: &str = "CORS";
const EXTENSION: &str = "ExtensionRef";
/// A rule has at most 16 filters, and one may rewrite the host.
const MOST_FILTERS: usize = 15;
/// The API server's default for `cors.maxAge`, in seconds.
const DEFAULT_MAX_AGE: i32 = 5;
/// The most characters of a message that quotes an object.
const QUOTE_LIMIT: usize = 600;

/// Returns the filters of the spec, with the API server's defaults.
pub(crate) fn resolve_filters(bucket: &Bucket, guards: &Guards) -> Result<Vec<SiteFilter>, Blocked> {
    let Some(open) = &bucket.extra.additions().filters else {
        return Ok(Vec::new());
    };
    let mut filters: Vec<SiteFilter> = serde_path_to_error::deserialize(Value::from(open.clone()))
        .map_err(|error| blame_bucket(bucket, FIELD, shorten(&format!("cannot be read: {error}"))))?;
    if filters.len() > MOST_FILTERS {
        let reason = format!(
            "has {} entries: at most {MOST_FILTERS} are possible",
            filters.len()
        );
        return Err(blame_bucket(bucket, FIELD, reason));
    }
    for (index, filter) in filters.iter().enumerate() {
        let is_repeated = filters
            .iter()
            .take(index)
            .any(|other| other.type_ == filter.type_);
        if let Some(reason) = find_fault(filter, is_repeated, guards) {
            return Err(blame_bucket(bucket, &format!("{FIELD}[{index}]"), reason));
        }
    }
    for cors in filters.iter_mut().filter_map(|filter| filter.cors.as_mut()) {
        cors.max_age.get_or_insert(DEFAULT_MAX_AGE);
    }
    Ok(filters)
}

fn shorten(text: &str) -> String {
    text.chars().take(QUOTE_LIMIT).collect()
}

fn find_fault(filter: &SiteFilter, is_repeated: bool, guards: &Guards) -> Option<String> {
    let fields = [
        (
            HEADERS,
            "responseHeaderModifier",
            filter.response_header_modifier.is_some(),
        ),
        (CORS, "cors", filter.cors.is_some()),
        (EXTENSION, "extensionRef", filter.extension_ref.is_some()),
    ];
    let Some((type_, field, _)) = fields.iter().find(|(type_, ..)| *type_ == filter.type_) else {
        return Some(format!(
            "has a type that a website cannot use: write {HEADERS}, {CORS} or {EXTENSION}"
        ));
    };
    if fields
        .iter()
        .any(|(other, _, is_set)| *is_set != (other == type_))
    {
        return Some(format!("has the type {type_}: set {field}, and no other field"));
    }
    let modifier = filter.response_header_modifier.iter();
    let mut headers = modifier.flat_map(|one| [&one.set, &one.add]).flatten().flatten();
    if let Some(header) = headers.find(|header| header.value.contains(|c: char| c.is_control() && c != '\t'))
    {
        return Some(format!(
            "has a line break or another control character in the value of {:?}: write one line, in YAML also with >-",
            shorten(&header.name)
        ));
    }
    let Some(reference) = &filter.extension_ref else {
        return is_repeated.then(|| format!("repeats the type {type_}: merge the two entries"));
    };
    let kind = format!("{}.{}", reference.kind, reference.group);
    (!guards.allows_filter(&kind)).then(|| {
        format!(
            "names the kind {:?}, which needs consent here: ask the administrator to add it to --allowed-filter-kinds \
             (chart value guards.allowedFilterKinds)",
            shorten(&kind)
        )
    })
}

/// Fails if the spec of a protected site has lost the whole field, as through a misspelling or an older CRD.
pub(crate) fn check_field_kept(bucket: &Bucket, live: Option<&Child>) -> Result<(), Blocked> {
    let was_private = is_marked(bucket, PRIVATE_ANNOTATION) || live.and_then(Child::fenced_by).is_some();
    let has_route =
        (bucket.spec.website_exposure.as_ref()).is_some_and(|exposure| exposure.gateway.is_some());
    if bucket.extra.additions().filters.is_some() || !was_private || !has_route {
        return Ok(());
    }
    let reason = format!(
        "is not set, and the website had an {EXTENSION} that may protect it: restore the field, or write \
         filters: [] to remove every filter"
    );
    Err(blame_bucket(bucket, FIELD, reason))
}

fn list_items(list: Option<&Value>) -> impl Iterator<Item = &Value> {
    list.and_then(Value::as_array).into_iter().flatten()
}

/// Lists the filters of the rules of a route, and of their backends.
fn list_filters(spec: &Value) -> impl Iterator<Item = &Value> {
    list_items(spec.get("rules"))
        .flat_map(|rule| std::iter::once(rule).chain(list_items(rule.get("backendRefs"))))
        .flat_map(|part| list_items(part.get("filters")))
}

fn read_text<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

pub(crate) fn list_extensions(spec: &Value) -> Vec<&Value> {
    list_filters(spec).filter(|filter| is_extension(filter)).collect()
}

/// Lists the filters of a route that its user has written.
pub(crate) fn list_written(spec: &Value) -> Vec<&Value> {
    list_filters(spec)
        .filter(|filter| read_text(filter, "/type") != "URLRewrite")
        .collect()
}

/// Names the effects of a filter. Quotes no value of a header, which may be a secret.
fn name_effects(filter: &Value) -> Vec<String> {
    match read_text(filter, "/type") {
        // Routewright decides which host Garage sees.
        "URLRewrite" if filter.pointer("/urlRewrite/path").is_none() => Vec::new(),
        EXTENSION => {
            let [kind, name] = ["/extensionRef/kind", "/extensionRef/name"].map(|at| read_text(filter, at));
            vec![format!("{EXTENSION} to {kind} {name}")]
        }
        HEADERS => ["set", "add", "remove"]
            .into_iter()
            .flat_map(|action| {
                list_items(
                    filter
                        .get("responseHeaderModifier")
                        .and_then(|all| all.get(action)),
                )
            })
            .map(|header| header.as_str().unwrap_or_else(|| read_text(header, "/name")))
            .map(|name| format!("{HEADERS} for {}", name.to_ascii_lowercase()))
            .collect(),
        other => vec![other.to_owned()],
    }
}

fn list_effects(spec: &Value) -> BTreeSet<String> {
    list_filters(spec).flat_map(name_effects).collect()
}

/// Refuses to adopt a route that has a filter which the spec lacks.
///
/// # Errors
/// The filters that would be dropped, and the remedy.
pub fn check_adoption(desired: &Desired, live: &Child) -> Result<(), String> {
    let wanted = desired.body.get("spec").map(list_effects).unwrap_or_default();
    let mut dropped = list_effects(&live.part("spec"));
    dropped.retain(|effect| !wanted.contains(effect));
    if dropped.is_empty() {
        return Ok(());
    }
    Err(format!(
        "that would drop its filters {}; copy them to {FIELD}, or remove them from the route",
        shorten(&Vec::from_iter(dropped).join(", "))
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::facts::guards::UNLIMITED;

    /// Another operator's CRD may let these through.
    #[test]
    fn no_filter_that_changes_the_request_is_taken() {
        let host = json!({"set": [{"name": "Host", "value": "other.test"}]});
        for filter in [
            json!({"type": "URLRewrite"}),
            json!({"type": "URLRewrite", "urlRewrite": {"hostname": "other.test"}}),
            json!({"type": "RequestHeaderModifier", "requestHeaderModifier": host}),
            json!({"type": "CORS", "cors": {}, "requestHeaderModifier": host}),
        ] {
            let gateway = json!({"parentRefs": [], "filters": [filter]});
            let spec = json!({"clusterRef": {"name": "garage"}, "websiteExposure": {"gateway": gateway}});
            let bucket = serde_json::from_value(json!({"metadata": {}, "spec": spec})).unwrap();
            let refusal = resolve_filters(&bucket, &UNLIMITED).unwrap_err().to_string();
            assert!(refusal.contains(FIELD), "{refusal}");
        }
    }
}
