//! The metrics of the framework and a tower layer that counts API requests. Metrics that controller-runtime and client-go
//! also have keep their names, so that dashboards fit; the rest has the product's prefix. No object name is ever a label.
//!
//! ```
//! let metrics = reconcile_kit::metrics::Metrics::new("pages");
//! metrics.register(|r| r.register("files", "Files on disk", <prometheus_client::metrics::gauge::Gauge>::default()));
//! assert!(metrics.encode().contains("pages_files 0"));
//! ```

use std::sync::{Arc, atomic::AtomicU64};

use http::{Request, Response};
use kube::client::Body;
use parking_lot::Mutex;

use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{
        MetricType,
        counter::Counter,
        family::Family,
        gauge::Gauge,
        histogram::{Histogram, exponential_buckets},
    },
    registry::{Metric, Registry},
};
use tower::Service;

use crate::{
    kind::ApiKind,
    middleware::{Middleware, Then, impl_layer},
};

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
pub(crate) struct ControllerLabel {
    controller: String,
}

impl ControllerLabel {
    pub(crate) fn new(controller: &str) -> Self {
        let controller = controller.to_owned();
        Self { controller }
    }
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
pub(crate) struct ResultLabel {
    pub controller: String,
    /// `success`, `requeue_after`, `waiting`, `skipped` or `error`.
    pub result: &'static str,
}

/// Label of a queue, as client-go writes it.
#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
pub(crate) struct QueueLabel {
    pub name: String,
    /// Equals `name`: controller-runtime has both.
    pub controller: String,
}

/// Label of a request, as client-go writes it.
#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
pub(crate) struct CodeLabel {
    /// HTTP status code, or `<error>` when no answer came.
    pub code: String,
    pub method: String,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
pub(crate) struct ClassLabel {
    pub controller: String,
    pub class: &'static str,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
pub(crate) struct StateLabel {
    pub controller: String,
    /// One of the supervisor's states.
    pub state: &'static str,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
pub(crate) struct WatchLabel {
    /// `Ingress.networking.k8s.io/v1`.
    pub kind: String,
    /// Label or field selector; empty for everything.
    pub selector: String,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
pub(crate) struct KindLabel {
    /// `Ingress.networking.k8s.io/v1`.
    pub kind: String,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
pub(crate) struct ApplyLabel {
    pub kind: ApiKind,
    /// `unchanged`, `created`, `updated`, `foreign`, `noop` and so on.
    pub result: &'static str,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
pub(crate) struct RequestLabel {
    /// The operation: `get`, `list`, `watch`, `patch`, `patch_status` and so on.
    pub verb: &'static str,
    /// Plural resource name, empty for requests that are about none.
    pub kind: String,
    /// HTTP status code, or `error` when no answer came.
    pub code: String,
}

/// A gauge of a point in time or another fraction.
pub type FloatGauge = Gauge<f64, AtomicU64>;

/// Histograms of durations in seconds, by label.
pub type Durations<L> = Family<L, Histogram, fn() -> Histogram>;

/// Defines [`Metrics`] from one row per metric, so that no metric can stay unregistered.
macro_rules! define_metrics {
    ($($vis:vis $field:ident: $type:ty = $new:expr, $register:ident($name:literal, $help:literal);)*) => {
        /// All metrics of the framework. Cheap to clone; all clones count into the same registry.
        #[derive(Clone)]
        pub struct Metrics {
            registry: Arc<Mutex<Registered>>,
            $(#[doc = $help] $vis $field: $type,)*
        }

        impl Metrics {
            /// Creates the metrics. Names that controller-runtime lacks start with `prefix` and an underscore.
            pub fn new(prefix: &str) -> Self {
                let registry = Registered { prefix: prefix.to_owned(), ..Registered::default() };
                let metrics = Self { registry: Arc::new(Mutex::new(registry)), $($field: $new,)* };
                $(metrics.register(|r| r.$register($name, $help, metrics.$field.clone()));)*
                metrics
            }
        }
    };
}

define_metrics! {
    pub(crate) reconciles: Family<ResultLabel, Counter> = Family::default(),
        register_as("controller_runtime_reconcile", "Finished reconciles");
    pub(crate) reconcile_errors: Family<ClassLabel, Counter> = Family::default(),
        register_as("controller_runtime_reconcile_errors", "Failed reconciles by error class");
    pub(crate) reconcile_panics: Family<ControllerLabel, Counter> = Family::default(),
        register_as("controller_runtime_reconcile_panics", "Reconciles that panicked");
    pub(crate) reconcile_duration: Durations<ControllerLabel> = Durations::new_with_constructor(durations),
        register_as("controller_runtime_reconcile_time_seconds", "Duration of reconciles");
    pub(crate) reconcile_active: Family<ControllerLabel, Gauge> = Family::default(),
        register_as("controller_runtime_active_workers", "Reconciles that run now");
    pub(crate) max_concurrent: Family<ControllerLabel, Gauge> = Family::default(),
        register_as("controller_runtime_max_concurrent_reconciles", "Reconciles that may run at once");
    queue_depth: Family<QueueLabel, Gauge> = Family::default(),
        register_as("workqueue_depth", "Objects that wait for a reconcile");
    queue_adds: Family<QueueLabel, Counter> = Family::default(),
        register_as("workqueue_adds", "Objects that were put in the queue");
    queue_retries: Family<QueueLabel, Counter> = Family::default(),
        register_as("workqueue_retries", "Reconciles that failed and are tried again");
    queue_wait: Durations<QueueLabel> = Durations::new_with_constructor(durations),
        register_as("workqueue_queue_duration_seconds", "How long an object waited for its reconcile");
    queue_work: Durations<QueueLabel> = Durations::new_with_constructor(durations),
        register_as("workqueue_work_duration_seconds", "How long an object was worked at");
    requests: Family<CodeLabel, Counter> = Family::default(),
        register_as("rest_client_requests", "Requests to the API server by status code and method");
    pub(crate) api_requests: Family<RequestLabel, Counter> = Family::default(),
        register("api_requests", "Requests to the API server by what they were for");
    pub(crate) last_success: Family<ControllerLabel, FloatGauge> = Family::default(),
        register("last_success_timestamp_seconds", "Time of the last reconcile that succeeded");
    pub(crate) status_rewrites: Family<ControllerLabel, Counter> = Family::default(),
        register("status_rewrites", "Statuses that were written again after another client overwrote them");
    pub(crate) child_apply: Family<ApplyLabel, Counter> = Family::default(),
        register("child_apply", "Owned children applied, by result");
    pub(crate) cache_objects: Family<WatchLabel, Gauge> = Family::default(),
        register("cache_objects", "Objects in a cache");
    pub(crate) cache_undecodable: Family<WatchLabel, Gauge> = Family::default(),
        register("cache_undecodable", "Objects that do not fit their type");
    pub(crate) watch_errors: Family<WatchLabel, Counter> = Family::default(),
        register("watch_errors", "Failures of a watch");
    pub(crate) watch_last_event: Family<WatchLabel, FloatGauge> = Family::default(),
        register("watch_last_event_timestamp_seconds", "Time of the last event of a watch");
    pub(crate) controller_state: Family<StateLabel, Gauge> = Family::default(),
        register("controller_state", "1 for the state that a controller is in");
    pub(crate) controller_restarts: Family<ControllerLabel, Counter> = Family::default(),
        register("controller_restarts", "Restarts of a controller that ended or panicked");
    pub(crate) api_served: Family<KindLabel, Gauge> = Family::default(),
        register("api_served", "1 if a kind is served");
    pub leader: Gauge = Gauge::default(),
        register("leader", "1 while this process leads");
}

#[derive(Default)]
struct Registered {
    registry: Registry,
    prefix: String,
    names: Vec<String>,
}

impl std::fmt::Debug for Metrics {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Metrics").finish_non_exhaustive()
    }
}

/// Adds metrics to a registry and keeps their names, so that documentation can be compared with them.
pub struct Registrar<'a>(&'a mut Registered);

impl Registrar<'_> {
    /// Registers a metric under the product's prefix.
    pub fn register(&mut self, name: &str, help: &str, metric: impl Metric) {
        let name = format!("{}_{name}", self.0.prefix);
        self.register_as(&name, help, metric);
    }

    /// Registers a metric under an established name, without the prefix.
    pub fn register_as(&mut self, name: &str, help: &str, metric: impl Metric) {
        // The encoder adds this.
        let suffix = match metric.metric_type() {
            MetricType::Counter => "_total",
            _ => "",
        };
        self.0.names.push(format!("{name}{suffix}"));
        self.0.registry.register(name, help, metric);
    }
}

fn durations() -> Histogram {
    // 1 ms to 65 s
    Histogram::new(exponential_buckets(0.001, 2.0, 17))
}

impl Metrics {
    /// Adds metrics of a product to the same registry.
    pub fn register(&self, add: impl FnOnce(&mut Registrar<'_>)) {
        add(&mut Registrar(&mut self.registry.lock()));
    }

    /// The names of all metrics, also of those that have no series yet, as a scrape shows them (a histogram without its
    /// suffixes).
    pub fn names(&self) -> Vec<String> {
        self.registry.lock().names.clone()
    }

    /// The text that a scrape gets (OpenMetrics).
    pub fn encode(&self) -> String {
        let mut text = String::new();
        // Writing to a String cannot fail.
        let _ = prometheus_client::encoding::text::encode(&mut text, &self.registry.lock().registry);
        text
    }

    /// A layer for kube's client stack that counts requests.
    pub fn api_layer(&self) -> ApiMetricsLayer {
        ApiMetricsLayer {
            requests: self.api_requests.clone(),
            codes: self.requests.clone(),
        }
    }

    /// The counters of one controller's queue.
    pub fn queue(&self, controller: &str) -> Queue {
        let label = QueueLabel {
            name: controller.to_owned(),
            controller: controller.to_owned(),
        };
        let controller = ControllerLabel::new(controller);
        Queue {
            depth: self.queue_depth.get_or_create_owned(&label),
            adds: self.queue_adds.get_or_create_owned(&label),
            retries: self.queue_retries.get_or_create_owned(&label),
            wait: self.queue_wait.get_or_create_owned(&label),
            work: self.queue_work.get_or_create_owned(&label),
            max_concurrent: self.max_concurrent.get_or_create_owned(&controller),
        }
    }
}

/// The metrics of one controller's work queue.
#[derive(Clone, Debug)]
pub struct Queue {
    /// Objects that wait.
    pub depth: Gauge,
    /// Objects that began to wait.
    pub adds: Counter,
    /// Reconciles that failed and are tried again.
    pub retries: Counter,
    /// How long objects waited.
    pub wait: Histogram,
    /// How long objects were worked at.
    pub work: Histogram,
    /// Reconciles at once.
    pub max_concurrent: Gauge,
}

impl Default for Queue {
    /// Creates metrics that no registry exports.
    fn default() -> Self {
        Metrics::default().queue("")
    }
}

impl Default for Metrics {
    /// For tests: a registry of its own.
    fn default() -> Self {
        Self::new("test")
    }
}

/// Counts the requests of a kube client.
#[derive(Clone, Debug)]
pub struct ApiMetricsLayer {
    requests: Family<RequestLabel, Counter>,
    codes: Family<CodeLabel, Counter>,
}

impl_layer!(ApiMetricsLayer);

impl<S, B> Middleware<S, Request<Body>> for ApiMetricsLayer
where
    S: Service<Request<Body>, Response = Response<B>>,
{
    type Response = S::Response;
    type Future = Then<S::Future, (Self, http::Method, &'static str, String), Result<S::Response, S::Error>>;

    fn wrap_call(&self, inner: &mut S, request: Request<Body>) -> Self::Future {
        // kube names the operation in an extension; raw requests have only their method.
        let named = request.extensions().get::<&'static str>().copied();
        let verb = named.unwrap_or_else(|| verb_of(request.method()));
        let kind = parse_resource(request.uri().path()).to_owned();
        let call = (self.clone(), request.method().clone(), verb, kind);
        Then::new(inner.call(request), call, |answer, (this, method, verb, kind)| {
            let code = answer.as_ref().ok().map(|response| response.status());
            let code = code.as_ref().map(http::StatusCode::as_str);
            let by_code = CodeLabel {
                code: code.unwrap_or("<error>").to_owned(),
                method: method.as_str().to_owned(),
            };
            this.codes.get_or_create(&by_code).inc();
            let by_purpose = RequestLabel {
                verb,
                kind: std::mem::take(kind),
                code: code.unwrap_or("error").to_owned(),
            };
            this.requests.get_or_create(&by_purpose).inc();
            answer
        })
    }
}

fn verb_of(method: &http::Method) -> &'static str {
    match *method {
        http::Method::GET => "get",
        http::Method::POST => "create",
        http::Method::PUT => "replace",
        http::Method::PATCH => "patch",
        http::Method::DELETE => "delete",
        _ => "other",
    }
}

/// The plural resource name in an API path, with its subresource; empty for discovery and the like.
fn parse_resource(path: &str) -> &str {
    let mut parts = path.trim_start_matches('/').split('/');
    match parts.next() {
        Some("api") => {}
        Some("apis") => {
            parts.next();
        }
        _ => return "",
    }
    parts.next();
    match (parts.next(), parts.next(), parts.next()) {
        (Some("namespaces"), Some(_), Some(resource)) => resource,
        (Some(resource), _, _) => resource,
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tower::Layer;

    #[test]
    fn the_resource_is_read_from_the_path() {
        for (path, want) in [
            (
                "/apis/networking.k8s.io/v1/namespaces/a/ingresses/x/status",
                "ingresses",
            ),
            ("/apis/networking.k8s.io/v1/ingresses", "ingresses"),
            ("/api/v1/namespaces/a/secrets/x", "secrets"),
            ("/api/v1/namespaces/a", "namespaces"),
            ("/api/v1/nodes", "nodes"),
            ("/apis/networking.k8s.io/v1", ""),
            ("/version", ""),
        ] {
            assert_eq!(parse_resource(path), want, "{path}");
        }
    }

    #[tokio::test]
    async fn requests_are_counted_by_verb_resource_and_code() {
        let metrics = Metrics::new("op");
        let api = tower::service_fn(|request: Request<Body>| async move {
            if request.uri().path().ends_with("gone") {
                return Err(tower::BoxError::from("connection refused"));
            }
            Ok(Response::builder().status(404).body(Body::empty())?)
        });
        let mut service = metrics.api_layer().layer(api);
        for path in [
            "/api/v1/namespaces/a/secrets/x",
            "/api/v1/namespaces/a/secrets/gone",
        ] {
            let request = Request::get(path).body(Body::empty()).unwrap();
            let _ = service.call(request).await;
        }
        let text = metrics.encode();
        assert!(
            text.contains(r#"op_api_requests_total{verb="get",kind="secrets",code="404"} 1"#),
            "{text}"
        );
        assert!(
            text.contains(r#"op_api_requests_total{verb="get",kind="secrets",code="error"} 1"#),
            "{text}"
        );
        for line in [
            r#"rest_client_requests_total{code="404",method="GET"} 1"#,
            r#"rest_client_requests_total{code="<error>",method="GET"} 1"#,
        ] {
            assert!(text.contains(line), "{line} not in\n{text}");
        }
    }

    #[test]
    fn names_are_known_before_there_is_a_series() {
        let metrics = Metrics::new("op");
        metrics.register(|r| r.register("things", "Things", Counter::<u64>::default()));
        let names = metrics.names();
        for name in [
            "controller_runtime_reconcile_total",
            "workqueue_depth",
            "op_leader",
            "op_things_total",
        ] {
            assert!(names.iter().any(|n| n == name), "{name} not in {names:?}");
        }
        assert!(metrics.encode().contains("op_things_total 0"));
    }
}
