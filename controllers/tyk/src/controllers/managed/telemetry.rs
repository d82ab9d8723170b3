//! The variables with which Tyk sends metrics and traces by OTLP. `translate` writes what they read from the documents. Pure.

use serde_json::{Value, json};

use super::metadata::Names;
use crate::{
    objects::{
        observation::{
            GATEWAY_LABELS, REDIRECT_CODE, REDIRECT_LABELS, REPLACED_CODES, ROUTE_LABELS, SPAN_TEXT,
            STATUS_HEADER, name_data_key,
        },
        telemetry::TelemetrySettings,
    },
    translate::identify_redirector,
};

const REQUESTS: &str = "tyk_route_requests_total";
const DURATION: &str = "tyk_route_request_duration_seconds";

/// Lists the name and the value of each variable; none without an endpoint.
pub(super) fn list_variables(settings: &TelemetrySettings, names: &Names) -> Vec<(String, String)> {
    let Some(endpoint) = settings.find_endpoint() else {
        return Vec::new();
    };
    // Tyk drops the path of its own setting. The library takes it from here.
    let mut variables = vec![("OTEL_EXPORTER_OTLP_ENDPOINT".to_owned(), endpoint.to_owned())];
    let mut enable = |signal: &str, own: &[(&str, &str)]| {
        let (is_secure, service) = (endpoint.starts_with("https:").to_string(), names.tyk.to_string());
        let common = [
            ("ENABLED", "true"),
            ("EXPORTER", "http"),
            ("ENDPOINT", endpoint),
            ("TLS_ENABLE", &is_secure),
            ("CONNECTIONTIMEOUT", "5"),
            ("RESOURCENAME", &service),
        ];
        for (name, value) in common.iter().chain(own) {
            variables.push((
                format!("TYK_GW_OPENTELEMETRY_{signal}_{name}"),
                (*value).to_owned(),
            ));
        }
    };
    enable(
        "METRICS",
        &[
            ("EXPORTINTERVAL", "15"),
            // A receiver that is down must not hold up a rollout.
            ("SHUTDOWNTIMEOUT", "5"),
            // Tyk's default of 2 000 series for each metric would lose the names of a few hundred routes.
            ("CARDINALITYLIMIT", "100000"),
            (
                "APIMETRICS",
                &list_instruments(&identify_redirector(&names.gateway)).to_string(),
            ),
        ],
    );
    if let Some(percent) = settings.find_trace_percent() {
        let rate = (f64::from(percent) / 100.0).to_string();
        enable(
            "TRACES",
            &[
                ("SAMPLING_TYPE", "TraceIDRatioBased"),
                ("SAMPLING_RATE", &rate),
                ("SAMPLING_PARENTBASED", "true"),
            ],
        );
        variables.push((
            "OTEL_SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT".to_owned(),
            SPAN_TEXT.to_string(),
        ));
    }
    variables
}

/// Lists the variables that send the receiver's credential with both signals. The kubelet inserts it, so no object shows it.
pub(super) fn list_credential_variables(settings: &TelemetrySettings) -> Vec<Value> {
    let Some(credential) = settings.find_credential() else {
        return Vec::new();
    };
    let reference = json!({"name": credential.secret, "key": "credential"});
    let header = format!("{}:$(OTLP_CREDENTIAL)", credential.header);
    vec![
        json!({"name": "OTLP_CREDENTIAL", "valueFrom": {"secretKeyRef": reference}}),
        json!({"name": "TYK_GW_OPENTELEMETRY_METRICS_HEADERS", "value": header}),
        json!({"name": "TYK_GW_OPENTELEMETRY_TRACES_HEADERS", "value": header}),
    ]
}

/// Defines Tyk's metrics of requests. No label comes from the client, who could otherwise create series at will.
fn list_instruments(redirector: &str) -> Value {
    let names = Vec::from_iter(GATEWAY_LABELS.into_iter().chain(ROUTE_LABELS).map(read_data));
    let of_api = [
        names.clone(),
        vec![json!({"source": "metadata", "key": "api_id"})],
    ]
    .concat();
    let errors = (400..600).filter(|code| *code != REDIRECT_CODE);
    let kept = errors.clone().filter(|code| !REPLACED_CODES.contains(code));
    let mut instruments = vec![build_counter(
        0,
        &of_api,
        json!({"source": "metadata", "key": "response_code", "label": "code"}),
        filter_codes(&["2xx", "3xx", "1xx"], kept),
    )];
    for (index, code) in REPLACED_CODES.into_iter().enumerate() {
        instruments.push(build_counter(
            index + 1,
            &of_api,
            read_status(code),
            filter_codes(&[], [code]),
        ));
    }
    // The duration of a WebSocket is no latency.
    let timed = filter_codes(&["2xx", "3xx", "4xx"], errors.filter(|code| *code >= 500));
    instruments.push(build_histogram(0, &names, timed));
    // One API answers the redirects of all routes, and its script puts the route into headers.
    let of_route =
        REDIRECT_LABELS.map(|(label, key)| json!({"source": "header", "key": key, "label": label}));
    let of_redirect = Vec::from_iter(GATEWAY_LABELS.map(read_data).into_iter().chain(of_route));
    let filters = json!({"api_ids": [redirector], "status_codes": [REDIRECT_CODE.to_string()]});
    let (spelling, status) = (REPLACED_CODES.len() + 1, read_status(REDIRECT_CODE));
    instruments.push(build_counter(spelling, &of_redirect, status, filters.clone()));
    let without_id = of_redirect.get(..names.len()).unwrap_or_default();
    instruments.push(build_histogram(1, without_id, filters));
    instruments.into()
}

fn read_data(label: &str) -> Value {
    json!({"source": "config_data", "key": name_data_key(label), "label": label})
}

fn read_status(original: u16) -> Value {
    json!({"source": "response_header", "key": STATUS_HEADER, "label": "code", "default": original.to_string()})
}

fn filter_codes(classes: &[&str], codes: impl IntoIterator<Item = u16>) -> Value {
    let classes = classes.iter().map(|class| (*class).to_owned());
    let all: Value = classes
        .chain(codes.into_iter().map(|code| code.to_string()))
        .collect();
    json!({"status_codes": all})
}

/// Returns a spelling of a name. Tyk refuses a name twice, and OpenTelemetry takes names that differ only in case for one instrument.
fn spell(name: &str, spelling: usize) -> String {
    let mut spelt = name.to_owned();
    let letters = name.match_indices(char::is_alphabetic);
    if let Some((end, _)) = letters.take(spelling).last()
        && let Some(first) = spelt.get_mut(..=end)
    {
        first.make_ascii_uppercase();
    }
    spelt
}

fn build_counter(spelling: usize, labels: &[Value], code: Value, filters: Value) -> Value {
    json!({
        "name": spell(REQUESTS, spelling), "type": "counter", "description": "Requests by route and status",
        "dimensions": ([labels, &[code]].concat()), "filters": filters,
    })
}

fn build_histogram(spelling: usize, labels: &[Value], filters: Value) -> Value {
    json!({
        "name": spell(DURATION, spelling), "type": "histogram", "description": "Time from a request's arrival to the end of its answer",
        "histogram_source": "total", "dimensions": labels, "filters": filters,
    })
}
