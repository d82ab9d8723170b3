//! The terms on which the documents of a managed Gateway and the variables of its Tyk agree, so that Tyk reports requests
//! by route. Plain data.

/// How closely a Gateway's requests are observed. Each level includes the ones before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObservationLevel {
    /// The documents hold nothing for it.
    #[default]
    None,
    /// Tyk writes access logs.
    Logged,
    /// Tyk sends metrics.
    Measured,
    /// Tyk sends traces.
    Traced,
}

/// The labels that name a request's Gateway, as namespace and name.
pub(crate) const GATEWAY_LABELS: [&str; 2] = ["gateway_namespace", "gateway"];
/// The labels that name a request's route, as namespace, name and kind.
pub(crate) const ROUTE_LABELS: [&str; 3] = ["route_namespace", "route", "route_kind"];

/// Returns the key of a label in an API's `config_data`, which a definition's plugins use too.
pub(crate) fn name_data_key(label: &str) -> String {
    format!("routewright.dev/{label}")
}

/// The errors of Tyk that a document may turn into another status. Tyk's metrics count the original code, so the answer
/// repeats its status in [`STATUS_HEADER`].
pub(crate) const REPLACED_CODES: [u16; 4] = [403, 500, 400, 401];
/// The response header with the status of a replaced error.
pub(crate) const STATUS_HEADER: &str = "X-Routewright-Status";

/// The length at which Tyk cuts the attributes of a span. The span of a call to a backend has the whole URL, and no setting
/// removes its query. So the part before the request's path is made at least this long.
pub(crate) const SPAN_TEXT: usize = 100;

/// The error as which Tyk's metrics see an observed redirect. No standard assigns this status.
pub(crate) const REDIRECT_CODE: u16 = 587;
/// The labels that differ between the redirects of a Gateway, each with the request header that has its value.
pub(crate) const REDIRECT_LABELS: [(&str, &str); 4] = [
    (ROUTE_LABELS[0], "X-Routewright-Namespace"),
    (ROUTE_LABELS[1], "X-Routewright-Route"),
    (ROUTE_LABELS[2], "X-Routewright-Kind"),
    ("api_id", "X-Routewright-Api"),
];
