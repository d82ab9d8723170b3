//! `spec.managed.telemetry` of an OperatorContext: where a managed Tyk sends metrics and traces.

use super::field::Field;

const BAD_ENDPOINT: &str = "must be the base URL of an OTLP/HTTP receiver, such as http://collector.monitoring:4318, without a \
                            user, a query or /v1/metrics";

/// The fields of `telemetry`; `None` if left out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TelemetrySettings {
    /// Without a slash at its end. An empty one switches telemetry off.
    endpoint: Option<String>,
    trace_percent: Option<u8>,
}

impl TelemetrySettings {
    pub(super) fn read(at: Field<'_>) -> Self {
        at.forbid_unknown(&["endpoint", "tracePercent"]);
        let (endpoint, percent) = (at.field("endpoint"), at.field("tracePercent"));
        let number = percent.decode::<Option<i32>>();
        Self {
            endpoint: endpoint
                .text()
                .and_then(|text| endpoint.accept(check_endpoint(text).ok_or(BAD_ENDPOINT))),
            trace_percent: number.and_then(|number| percent.check_range(number, 0..=100)),
        }
    }

    /// Takes each field that is left out from `defaults`.
    pub(super) fn or(self, defaults: Self) -> Self {
        Self {
            endpoint: self.endpoint.or(defaults.endpoint),
            trace_percent: self.trace_percent.or(defaults.trace_percent),
        }
    }

    /// Returns the URL to send to; `None` if Tyk sends nothing.
    pub(crate) fn find_endpoint(&self) -> Option<&str> {
        self.endpoint.as_deref().filter(|url| !url.is_empty())
    }

    /// Returns the share of requests to trace; `None` if Tyk sends no traces.
    pub(crate) fn find_trace_percent(&self) -> Option<u8> {
        self.find_endpoint()?;
        self.trace_percent.filter(|percent| *percent > 0)
    }
}

/// Admits few characters: a password must not reach the Deployment, and Kubernetes would replace `$(NAME)` by Tyk's secret.
fn check_endpoint(text: &str) -> Option<String> {
    if text.is_empty() {
        return Some(String::new());
    }
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._~:/[]".contains(c);
    let url = text.trim_end_matches('/');
    let uri: http::Uri = url.parse().ok()?;
    let (host, authority) = (uri.host()?, uri.authority()?);
    let is_valid = url.chars().all(is_plain)
        && (url.starts_with("http://") || url.starts_with("https://"))
        && !host.is_empty()
        && (authority == host || uri.port_u16().is_some_and(|port| port > 0))
        && !(url.ends_with("/v1/metrics") || url.ends_with("/v1/traces"));
    is_valid.then(|| url.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_is_a_plain_base_url() {
        for (text, wanted) in [
            ("http://collector:4318/", "http://collector:4318"),
            (
                "https://[fd00::1]:9090/api/v1/otlp",
                "https://[fd00::1]:9090/api/v1/otlp",
            ),
            ("https://otlp.example.com", "https://otlp.example.com"),
            ("", ""),
        ] {
            assert_eq!(check_endpoint(text).as_deref(), Some(wanted));
        }
        for text in [
            "collector:4317",
            "grpc://collector:4317",
            "http://",
            "http://:4318",
            "http://collector:otlp",
            "http://collector:99999",
            "http://user:secret@collector",
            "http://collector/?token=1",
            "http://collector/$(TYK_GW_SECRET)",
            "http://collector:4318/v1/metrics",
            " http://collector",
        ] {
            assert_eq!(check_endpoint(text), None, "{text}");
        }
    }
}
