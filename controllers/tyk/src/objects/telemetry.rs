//! `spec.managed.telemetry` of an OperatorContext: where a managed Tyk sends metrics and traces.

use super::{field::Field, text::is_object_name};

const BAD_ENDPOINT: &str = "must be the base URL of an OTLP/HTTP receiver, such as http://collector.monitoring:4318, without a \
                            user, a query or /v1/metrics";

/// The fields of `telemetry`; `None` if left out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TelemetrySettings {
    /// Without a slash at its end. An empty one switches telemetry off.
    endpoint: Option<String>,
    trace_percent: Option<u8>,
    credential: Option<ReceiverCredential>,
}

/// `telemetry.credential`, which counts only in the context of a class.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReceiverCredential {
    /// A Secret in each Gateway's namespace.
    pub secret: String,
    pub header: String,
}

impl ReceiverCredential {
    fn read(at: Field<'_>) -> Option<Self> {
        at.is_set().then_some(())?;
        let (secret, header) = (at.field("secretName"), at.field("header"));
        let secret_name = secret.text().filter(|name| is_object_name(name));
        let header_name = Some(header.text().unwrap_or("Authorization")).filter(|name| {
            !name.is_empty()
                && name
                    .chars()
                    .all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
        });
        Some(Self {
            secret: secret
                .accept(secret_name.ok_or("must be the name of a Secret in each Gateway's namespace"))?
                .to_owned(),
            header: header
                .accept(header_name.ok_or("must be the name of a header, such as X-Api-Key"))?
                .to_owned(),
        })
    }
}

impl TelemetrySettings {
    pub(super) fn read(at: Field<'_>) -> Self {
        let (endpoint, percent) = (at.field("endpoint"), at.field("tracePercent"));
        let number = percent.decode::<Option<i32>>();
        Self {
            endpoint: endpoint
                .text()
                .and_then(|text| endpoint.accept(check_endpoint(text).ok_or(BAD_ENDPOINT))),
            trace_percent: number.and_then(|number| percent.check_range(number, 0..=100)),
            credential: ReceiverCredential::read(at.field("credential")),
        }
    }

    /// Takes each field that is left out from `defaults`. Their credential goes to no other receiver than theirs.
    pub(super) fn or(self, defaults: Self) -> Self {
        let is_same_receiver = self.endpoint.is_none() || self.endpoint == defaults.endpoint;
        Self {
            credential: defaults.credential.filter(|_| is_same_receiver),
            endpoint: self.endpoint.or(defaults.endpoint),
            trace_percent: self.trace_percent.or(defaults.trace_percent),
        }
    }

    /// Returns the URL to send to; `None` if Tyk sends nothing.
    pub(crate) fn find_endpoint(&self) -> Option<&str> {
        self.endpoint.as_deref().filter(|url| !url.is_empty())
    }

    /// Returns the credential of the receiver; `None` also if Tyk sends nothing.
    pub(crate) fn find_credential(&self) -> Option<&ReceiverCredential> {
        self.find_endpoint().and(self.credential.as_ref())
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
