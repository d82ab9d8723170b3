//! The variables with which Tyk sends metrics and traces by OTLP. `translate` writes what they read from the documents. Pure.

use serde_json::{Value, json};

use crate::objects::{
    Key,
    observation::{GATEWAY_LABELS, REPLACED_CODES, ROUTE_LABELS, SPAN_TEXT, STATUS_HEADER, name_data_key},
    telemetry::TelemetrySettings,
};

const REQUESTS: &str = "tyk_route_requests_total";
const DURATION: &str = "tyk_route_request_duration_seconds";

/// Lists the name and the value of each variable; none without an endpoint. `tyk` names the Deployment.
pub(super) fn list_variables(settings: &TelemetrySettings, tyk: &Key) -> Vec<(String, String)> {
    let Some(endpoint) = settings.find_endpoint() else {
        return Vec::new();
    };
    // Tyk drops the path of its own setting. The library takes it from here.
    let mut variables = vec![("OTEL_EXPORTER_OTLP_ENDPOINT".to_owned(), endpoint.to_owned())];
    let mut enable = |signal: &str, own: &[(&str, &str)]| {
        let (is_secure, service) = (endpoint.starts_with("https:").to_string(), tyk.to_string());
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
            ("APIMETRICS", &list_instruments().to_string()),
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

/// Defines Tyk's metrics of requests. No label comes from the client, who could otherwise create series at will.
fn list_instruments() -> Value {
    let labels = GATEWAY_LABELS.into_iter().chain(ROUTE_LABELS);
    let names: Vec<Value> = labels
        .map(|label| json!({"source": "config_data", "key": name_data_key(label), "label": label}))
        .collect();
    let count = |name: &str, code: Value, codes: Vec<String>| {
        let dimensions = [
            names.clone(),
            vec![json!({"source": "metadata", "key": "api_id"}), code],
        ]
        .concat();
        json!({
            "name": name, "type": "counter", "description": "Requests by route and status",
            "dimensions": dimensions, "filters": {"status_codes": codes},
        })
    };
    let errors = (400..600).filter(|code| !REPLACED_CODES.contains(code));
    let kept = ["2xx", "3xx", "1xx"].map(str::to_owned).into_iter();
    let mut instruments = vec![count(
        REQUESTS,
        json!({"source": "metadata", "key": "response_code", "label": "code"}),
        kept.chain(errors.map(|code| code.to_string())).collect(),
    )];
    for (index, code) in REPLACED_CODES
        .map(|code| code.to_string())
        .into_iter()
        .enumerate()
    {
        // Tyk refuses a name twice, and OpenTelemetry takes names that differ only in case for one instrument.
        let (first, rest) = REQUESTS.split_at(index + 1);
        let status =
            json!({"source": "response_header", "key": STATUS_HEADER, "label": "code", "default": code});
        instruments.push(count(&(first.to_uppercase() + rest), status, vec![code]));
    }
    // The duration of a WebSocket is no latency.
    instruments.push(json!({
        "name": DURATION, "type": "histogram", "description": "Time from a request's arrival to the end of its answer",
        "histogram_source": "total", "dimensions": names, "filters": {"status_codes": ["2xx", "3xx", "4xx", "5xx"]},
    }));
    instruments.into()
}
