//! Traces over OTLP, set up by the variables that OpenTelemetry's specification names. One trace per reconcile; its
//! children are the calls to the API server, Garage and Tyk. Nothing is installed where no endpoint is named.

use std::{
    error::Error as _,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use opentelemetry::{
    Context, KeyValue, TraceId,
    trace::{Link, SpanKind, TraceContextExt, TracerProvider},
};
use opentelemetry_otlp::{OTEL_EXPORTER_OTLP_TIMEOUT_DEFAULT, SpanExporter as OtlpExporter, WithTonicConfig};
use opentelemetry_sdk::{
    Resource,
    error::OTelSdkResult,
    resource::{EnvResourceDetector, TelemetryResourceDetector},
    trace::{
        BatchSpanProcessor, Config, SamplingDecision, SamplingResult, SdkTracer, SdkTracerProvider,
        ShouldSample, SpanData, SpanExporter,
    },
};
use tracing::{Subscriber, level_filters::LevelFilter};
use tracing_opentelemetry::OpenTelemetrySpanExt;
use tracing_subscriber::{Layer, filter::Targets, registry::LookupSpan};

use super::{
    channel::{TlsFiles, open_channel},
    conventions::complete_span,
    over_http::{HttpExporter, parse_headers},
};

/// Name of the span that every trace begins with.
const ROOT: &str = "reconcile";
/// Each also exists with the prefix `parentbased_`.
const SAMPLERS: [&str; 3] = ["always_on", "always_off", "traceidratio"];
/// The time limit of the last flush.
const FLUSH_LIMIT: Duration = Duration::from_secs(3);

/// An environment variable by its name; `None` also where it is empty, as the specification wants.
pub type Env<'a> = &'a dyn Fn(&str) -> Option<String>;

/// The environment of the process.
pub fn environment(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Returns the collector's endpoint, or `None` if traces are disabled.
///
/// # Errors
/// A variable has an unsupported value.
pub fn endpoint(env: Env<'_>) -> Result<Option<String>, String> {
    if env("OTEL_SDK_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        return Ok(None);
    }
    match env("OTEL_TRACES_EXPORTER").as_deref() {
        None | Some("otlp") => {}
        Some("none") => return Ok(None),
        Some(other) => {
            return Err(format!(
                "OTEL_TRACES_EXPORTER {other:?}: otlp and none are what there is"
            ));
        }
    }
    let Some((name, endpoint)) = find_variable(env, "ENDPOINT") else {
        return Ok(None);
    };
    if !uses_http(env)? {
        return Ok(Some(endpoint));
    }
    let scheme = match endpoint.split_once("://") {
        Some(_) => "",
        None if is_encrypted(&endpoint, env) => "https://",
        None => "http://",
    };
    // The variable of all signals holds a base URL.
    Ok(Some(if name == "OTEL_EXPORTER_OTLP_ENDPOINT" {
        format!("{scheme}{}/v1/traces", endpoint.trim_end_matches('/'))
    } else {
        format!("{scheme}{endpoint}")
    }))
}

/// Returns the name and the value of the exporter's variable for traces, or else of that for all signals.
fn find_variable(env: Env<'_>, suffix: &str) -> Option<(String, String)> {
    let names = ["TRACES_", ""].map(|signal| format!("OTEL_EXPORTER_OTLP_{signal}{suffix}"));
    names
        .into_iter()
        .find_map(|name| env(&name).map(|value| (name, value)))
}

fn uses_http(env: Env<'_>) -> Result<bool, String> {
    let Some((name, protocol)) = find_variable(env, "PROTOCOL") else {
        return Ok(false);
    };
    match protocol.to_ascii_lowercase().as_str() {
        "grpc" => Ok(false),
        "http/protobuf" | "http/json" => Ok(true),
        _ => Err(format!("{name} {protocol:?}: use grpc or http/protobuf")),
    }
}

/// Describes each variable whose value has no effect.
fn list_ignored(env: Env<'_>) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Some(sampler) = env("OTEL_TRACES_SAMPLER")
        && !SAMPLERS.contains(&sampler.strip_prefix("parentbased_").unwrap_or(&sampler))
    {
        let known = SAMPLERS.join(", ");
        warnings.push(format!(
            "OTEL_TRACES_SAMPLER {sampler:?} is unknown, so every reconcile is traced; use one of {known}"
        ));
    }
    if let Some(ratio) = env("OTEL_TRACES_SAMPLER_ARG")
        && !ratio.parse().is_ok_and(|ratio: f64| (0.0..=1.0).contains(&ratio))
    {
        warnings.push(format!(
            "OTEL_TRACES_SAMPLER_ARG {ratio:?} must be a number from 0 to 1"
        ));
    }
    if let Some((name, _)) = find_variable(env, "PROTOCOL").filter(|(_, value)| value == "http/json") {
        warnings.push(format!(
            "{name} is http/json; traces go to the same URL as http/protobuf"
        ));
    }
    if let Err(why) = read_identity(env) {
        warnings.push(format!("{why}; traces are sent without a client certificate"));
    }
    warnings
}

/// Whether the exporter uses TLS. Without a scheme it does, unless the variable `INSECURE` is true.
fn is_encrypted(endpoint: &str, env: Env<'_>) -> bool {
    match endpoint.split_once("://") {
        Some((scheme, _)) => scheme.eq_ignore_ascii_case("https"),
        None => !env("OTEL_EXPORTER_OTLP_TRACES_INSECURE")
            .or_else(|| env("OTEL_EXPORTER_OTLP_INSECURE"))
            .is_some_and(|value| value.eq_ignore_ascii_case("true")),
    }
}

fn read_timeout(env: Env<'_>) -> Duration {
    let names = ["OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", "OTEL_EXPORTER_OTLP_TIMEOUT"];
    let given = names.into_iter().find_map(|name| env(name)?.parse().ok());
    given.map_or(OTEL_EXPORTER_OTLP_TIMEOUT_DEFAULT, Duration::from_millis)
}

/// User and password of an address do not belong into a log.
fn strip_user(endpoint: &str) -> String {
    let (scheme, rest) = endpoint
        .split_once("://")
        .map_or(("", endpoint), |(scheme, rest)| (scheme, rest));
    let host = rest.rsplit_once('@').map_or(rest, |(_, host)| host);
    let between = if scheme.is_empty() { "" } else { "://" };
    format!("{scheme}{between}{host}")
}

/// The running exporter. Dropping it without [`Traces::flush`] loses the queued spans.
pub struct Traces {
    provider: SdkTracerProvider,
    tracer: SdkTracer,
    /// The collector's endpoint, for the log.
    pub endpoint: String,
    /// The variables without effect, for the log, which starts later.
    pub warnings: Vec<String>,
}

impl Traces {
    /// Starts traces if the environment asks for them. `extra_ca`: PEM certificates that are trusted besides the system's.
    /// Must be called inside the runtime: the connection lives in it.
    ///
    /// # Errors
    /// A variable that cannot be used.
    pub fn start(env: Env<'_>, extra_ca: Option<&[u8]>) -> Result<Option<Self>, String> {
        let Some(endpoint) = endpoint(env)? else {
            return Ok(None);
        };
        let redacted = strip_user(&endpoint);
        let tls = is_encrypted(&endpoint, env)
            .then(|| read_tls_files(env, extra_ca))
            .transpose()?;
        let processor = start_export(env, &endpoint, tls)
            .map_err(|why| format!("OTEL_EXPORTER_OTLP_*: {redacted}: {why}"))?;
        let provider = SdkTracerProvider::builder()
            .with_sampler(OnlyReconciles(Config::default().sampler))
            .with_resource(describe_process(env))
            .with_span_processor(processor)
            .build();
        Ok(Some(Self {
            tracer: provider.tracer("routewright"),
            provider,
            endpoint: redacted,
            warnings: list_ignored(env),
        }))
    }

    /// Returns the tracing layer. It has its own filter, so a trace is complete at any log level.
    pub fn layer<S>(&self) -> impl Layer<S> + Send + Sync + use<S>
    where
        S: Subscriber + for<'a> LookupSpan<'a> + Send + Sync,
    {
        // The spans of kube_client are the API calls.
        let wanted = Targets::new()
            .with_target("reconcile_kit", LevelFilter::INFO)
            .with_target("routewright", LevelFilter::INFO)
            .with_target(routewright_tyk::metrics::TRACE_TARGET, LevelFilter::DEBUG)
            // The rest of kube_client logs bodies of answers, and those may be Secrets.
            .with_target("kube_client::client::builder", LevelFilter::DEBUG);
        tracing_opentelemetry::layer()
            .with_tracer(self.tracer.clone())
            .with_location(false)
            .with_threads(false)
            .with_target(false)
            .with_level(false)
            .with_tracked_inactivity(false)
            .with_context_activation(false)
            .with_filter(wanted)
    }

    /// Sends the queued spans, for a few seconds at most, and stops the exporter.
    pub async fn flush(self) {
        let provider = self.provider;
        let ended = tokio::task::spawn_blocking(move || provider.shutdown_with_timeout(FLUSH_LIMIT)).await;
        if let Ok(Err(error)) = ended {
            tracing::warn!(endpoint = %self.endpoint, "the last traces could not be sent: {error}");
        }
    }
}

fn start_export(env: Env<'_>, endpoint: &str, tls: Option<TlsFiles>) -> Result<BatchSpanProcessor, String> {
    let timeout = read_timeout(env);
    if uses_http(env)? {
        let (name, text) = find_variable(env, "HEADERS").unwrap_or_default();
        let headers =
            parse_headers(&text).ok_or_else(|| format!("{name} must have the form name=value,name=value"))?;
        let exporter = HttpExporter::new(endpoint, &headers, &tls.unwrap_or_default(), timeout)?;
        return Ok(start_batching(exporter, endpoint));
    }
    let channel = open_channel(endpoint, tls.as_ref(), timeout)
        .map_err(|error| error.source().unwrap_or(&error).to_string())?;
    // This exporter reads the headers itself.
    let exporter = OtlpExporter::builder().with_tonic().with_channel(channel).build();
    Ok(start_batching(
        exporter.map_err(|error| error.to_string())?,
        endpoint,
    ))
}

/// The processor has its own thread, and drops spans when its queue is full.
fn start_batching(inner: impl SpanExporter + 'static, endpoint: &str) -> BatchSpanProcessor {
    let exporter = Telling {
        inner,
        endpoint: strip_user(endpoint),
        broken: AtomicBool::new(false),
    };
    BatchSpanProcessor::builder(exporter).build()
}

fn read_file((name, path): (String, String)) -> Result<Vec<u8>, String> {
    std::fs::read(&path).map_err(|error| format!("{name} {path}: {error}"))
}

fn read_identity(env: Env<'_>) -> Result<Option<Vec<u8>>, String> {
    let [certificate, key] = ["CERTIFICATE", "KEY"].map(|part| find_variable(env, &format!("CLIENT_{part}")));
    match (certificate, key) {
        (Some(certificate), Some(key)) => Ok(Some([read_file(certificate)?, read_file(key)?].join(&b'\n'))),
        (Some((name, _)), None) | (None, Some((name, _))) => {
            Err(format!("{name}: set both the client's certificate and its key"))
        }
        (None, None) => Ok(None),
    }
}

fn read_tls_files(env: Env<'_>, extra_ca: Option<&[u8]>) -> Result<TlsFiles, String> {
    let names = [
        "OTEL_EXPORTER_OTLP_TRACES_CERTIFICATE",
        "OTEL_EXPORTER_OTLP_CERTIFICATE",
    ];
    let named = names
        .into_iter()
        .find_map(|name| Some(read_file((name.to_owned(), env(name)?))));
    Ok(TlsFiles {
        authorities: extra_ca
            .map(Vec::from)
            .into_iter()
            .chain(named.transpose()?)
            .collect(),
        identity: read_identity(env).unwrap_or_default(),
    })
}

/// Describes this process. The environment overrides our defaults.
fn describe_process(env: Env<'_>) -> Resource {
    let mut ours = vec![
        KeyValue::new("service.name", "routewright"),
        KeyValue::new("service.version", env!("CARGO_PKG_VERSION")),
    ];
    for (variable, attributes) in [
        ("POD_NAME", ["k8s.pod.name", "service.instance.id"].as_slice()),
        ("POD_NAMESPACE", &["k8s.namespace.name"]),
    ] {
        if let Some(value) = env(variable) {
            ours.extend(attributes.iter().map(|name| KeyValue::new(*name, value.clone())));
        }
    }
    let resource = Resource::builder_empty().with_attributes(ours).with_detectors(&[
        Box::new(TelemetryResourceDetector),
        Box::new(EnvResourceDetector::new()),
    ]);
    match env("OTEL_SERVICE_NAME") {
        Some(name) => resource.with_service_name(name).build(),
        None => resource.build(),
    }
}

/// Samples whole reconciles and nothing else: a watch, a list or a renewal of the lease belongs to none, and would be a
/// trace of its own. Which reconciles is decided by the sampler of the environment.
#[derive(Clone, Debug)]
struct OnlyReconciles(Box<dyn ShouldSample>);

impl ShouldSample for OnlyReconciles {
    fn should_sample(
        &self,
        parent: Option<&Context>,
        trace_id: TraceId,
        name: &str,
        kind: &SpanKind,
        attributes: &[KeyValue],
        links: &[Link],
    ) -> SamplingResult {
        let child = parent.is_some_and(|parent| parent.span().span_context().is_valid());
        if child || name == ROOT {
            return self
                .0
                .should_sample(parent, trace_id, name, kind, attributes, links);
        }
        SamplingResult {
            decision: SamplingDecision::Drop,
            attributes: Vec::new(),
            trace_state: Default::default(),
        }
    }
}

/// Completes the spans. Logs once when the collector fails, and once when it recovers.
#[derive(Debug)]
struct Telling<E> {
    inner: E,
    endpoint: String,
    broken: AtomicBool,
}

impl<E: SpanExporter> SpanExporter for Telling<E> {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let batch = batch.into_iter().flat_map(complete_span).collect();
        let result = self.inner.export(batch).await;
        let was_broken = self.broken.swap(result.is_err(), Ordering::AcqRel);
        match &result {
            Err(error) if !was_broken => tracing::warn!(
                endpoint = %self.endpoint,
                "traces cannot be sent and are dropped; nothing else depends on them: {error}"
            ),
            Ok(()) if was_broken => tracing::info!(endpoint = %self.endpoint, "traces are sent again"),
            _ => {}
        }
        result
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.inner.shutdown_with_timeout(timeout)
    }

    fn force_flush(&self) -> OTelSdkResult {
        self.inner.force_flush()
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.inner.set_resource(resource);
    }
}

/// The trace that the present span is a part of, if it is sent.
pub fn current_trace_id() -> Option<TraceId> {
    let context = tracing::Span::current().context();
    let span = context.span();
    let span = span.span_context();
    span.is_sampled().then(|| span.trace_id())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with<'a>(variables: &'a [(&'a str, &'a str)]) -> impl Fn(&str) -> Option<String> + 'a {
        |name| {
            let found = variables.iter().find(|(variable, _)| *variable == name);
            found.map(|(_, value)| (*value).to_owned())
        }
    }

    #[test]
    fn traces_are_off_unless_an_endpoint_is_named() {
        let at = ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://collector:4317");
        for (variables, wanted) in [
            (vec![], None),
            (vec![("OTEL_SERVICE_NAME", "x")], None),
            (vec![("OTEL_TRACES_EXPORTER", "otlp")], None),
            (vec![at], Some("http://collector:4317")),
            (
                vec![at, ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "http://traces:4317")],
                Some("http://traces:4317"),
            ),
            (vec![at, ("OTEL_SDK_DISABLED", "True")], None),
            (
                vec![at, ("OTEL_SDK_DISABLED", "1")],
                Some("http://collector:4317"),
            ),
            (vec![at, ("OTEL_TRACES_EXPORTER", "none")], None),
            (
                vec![at, ("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc")],
                Some("http://collector:4317"),
            ),
        ] {
            assert_eq!(
                endpoint(&with(&variables)).unwrap().as_deref(),
                wanted,
                "{variables:?}"
            );
        }
    }

    #[test]
    fn what_is_not_built_in_is_refused_by_its_variable() {
        let at = ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://user:hidden@collector:4318");
        for (variable, value, said) in [
            ("OTEL_TRACES_EXPORTER", "zipkin", "otlp and none"),
            ("OTEL_EXPORTER_OTLP_PROTOCOL", "thrift", "grpc or http/protobuf"),
            (
                "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL",
                "http",
                "grpc or http/protobuf",
            ),
        ] {
            let error = endpoint(&with(&[at, (variable, value)])).unwrap_err();
            assert!(
                error.contains(variable) && error.contains(value) && error.contains(said),
                "{error}"
            );
            assert!(!error.contains("hidden"), "{error}");
        }
    }

    #[test]
    fn the_environment_has_the_last_word_on_who_sends() {
        let name = |variables: &[(&str, &str)]| {
            let resource = describe_process(&with(variables));
            resource
                .get(&"service.name".into())
                .map(|value| value.to_string())
        };
        assert_eq!(name(&[]).as_deref(), Some("routewright"));
        assert_eq!(name(&[("OTEL_SERVICE_NAME", "sites")]).as_deref(), Some("sites"));
        let resource = describe_process(&with(&[("POD_NAME", "rw-0"), ("POD_NAMESPACE", "ops")]));
        for (attribute, value) in [("k8s.pod.name", "rw-0"), ("k8s.namespace.name", "ops")] {
            assert_eq!(
                resource.get(&attribute.into()).map(|v| v.to_string()).as_deref(),
                Some(value)
            );
        }
    }
}
