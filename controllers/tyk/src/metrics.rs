//! Metrics of Gateway API on Tyk: requests, reloads, batches, changes, drift and states. The connection is not a label: their
//! number is unbounded, and their URLs do not belong in a dashboard.

use std::collections::BTreeSet;

use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{
        counter::Counter,
        family::Family,
        gauge::Gauge,
        histogram::{Histogram, exponential_buckets},
    },
};
use reconcile_kit::metrics::{FloatGauge, Metrics};

use crate::verdict::Mode;

/// The target of the spans that exist only for traces. They have the level DEBUG, so they cost nothing without a collector.
pub const TRACE_TARGET: &str = "routewright_tyk::traces";

/// Marks a span as failed. The span must declare the fields `otel.status_code`, `error.class` and `error.message`.
pub fn mark_span_failed(span: &tracing::Span, class: &'static str, message: &str) {
    span.record("error.message", message);
    span.record("otel.status_code", "ERROR");
    span.record("error.class", class);
}

/// Labels of a request to Tyk.
#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq, EncodeLabelSet)]
struct RequestLabel {
    /// `ce` or `pro`.
    mode: &'static str,
    /// The client's operation: `get`, `create`, `update`, `delete`, `reload`, `get_certificate` and so on.
    verb: &'static str,
    /// HTTP status code; 0 when no answer came.
    code: u16,
}

/// The label `mode` and one more, as (name, value).
type ModeLabels = [(&'static str, &'static str); 2];

/// The labels `tyk_namespace`, `tyk_pod` and `state`. A scrape adds its own `namespace` and `pod`.
type ReplicaLabels = [(&'static str, String); 3];

fn label(mode: Mode) -> &'static str {
    match mode {
        Mode::OpenSource => "ce",
        Mode::Dashboard => "pro",
    }
}

/// The counters. Cheap to clone; all clones count into the same.
#[derive(Clone, Debug)]
pub struct TykMeter {
    requests: Family<RequestLabel, Counter>,
    changes: Family<ModeLabels, Counter>,
    drifts: Family<ModeLabels, Counter>,
    orphans: Family<ModeLabels, Counter>,
    apis: Family<ModeLabels, Gauge>,
    connections: Family<ModeLabels, Gauge>,
    replicas: Family<ReplicaLabels, Gauge>,
    last_sync: Family<[(&'static str, &'static str); 1], FloatGauge>,
    reloads: Histogram,
    batches: Histogram,
}

impl Default for TykMeter {
    /// Creates metrics that no registry exports.
    fn default() -> Self {
        Self {
            requests: Family::default(),
            changes: Family::default(),
            drifts: Family::default(),
            orphans: Family::default(),
            apis: Family::default(),
            connections: Family::default(),
            replicas: Family::default(),
            last_sync: Family::default(),
            // 10 ms to 41 s
            reloads: Histogram::new(exponential_buckets(0.01, 2.0, 13)),
            // 1 to 4096
            batches: Histogram::new(exponential_buckets(1.0, 2.0, 13)),
        }
    }
}

impl TykMeter {
    /// Registers the counters.
    pub fn new(metrics: &Metrics) -> Self {
        let this = Self::default();
        metrics.register(|r| {
            r.register(
                "tyk_requests",
                "Requests to Tyk by what they were for and status code",
                this.requests.clone(),
            );
            r.register(
                "tyk_changes",
                "Documents and certificates that were written to Tyk or removed",
                this.changes.clone(),
            );
            r.register(
                "tyk_drifts",
                "Documents in Tyk that were found otherwise than written",
                this.drifts.clone(),
            );
            r.register(
                "tyk_orphans",
                "APIs that were removed from Tyk because their HTTPRoute is gone",
                this.orphans.clone(),
            );
            r.register("tyk_apis", "APIs in Tyk by how they stand", this.apis.clone());
            r.register(
                "tyk_connections",
                "Connections to Tyk by whether they work",
                this.connections.clone(),
            );
            r.register(
                "tyk_replicas",
                "Pods of open-source gateways by whether they have all routes",
                this.replicas.clone(),
            );
            r.register(
                "tyk_last_sync_timestamp_seconds",
                "Time at which Tyk last confirmed the APIs of a route",
                this.last_sync.clone(),
            );
            r.register(
                "tyk_reload_seconds",
                "Duration of blocking reloads",
                this.reloads.clone(),
            );
            r.register("tyk_batch_size", "Writes per batch", this.batches.clone());
        });
        this
    }

    /// Counts a request; `code` is 0 without a response.
    pub(crate) fn request(&self, mode: Mode, verb: &'static str, code: u16) {
        let mode = label(mode);
        self.requests
            .get_or_create(&RequestLabel { mode, verb, code })
            .inc();
    }

    /// Counts a change to a document or certificate: `created`, `updated`, `removed` or `uploaded`.
    pub(crate) fn changed(&self, mode: Mode, change: &'static str) {
        let labels = [("mode", label(mode)), ("change", change)];
        self.changes.get_or_create(&labels).inc();
    }

    /// Counts a drifted document: `lost`, `changed`, `renamed` or `foreign`.
    pub(crate) fn drifted(&self, mode: Mode, drift: &'static str) {
        let labels = [("mode", label(mode)), ("drift", drift)];
        self.drifts.get_or_create(&labels).inc();
    }

    /// Counts a removed orphan: `forgotten` if its deleted route left it behind, `swept` if a list showed it.
    pub(crate) fn orphan(&self, mode: Mode, found: &'static str) {
        let labels = [("mode", label(mode)), ("found", found)];
        self.orphans.get_or_create(&labels).inc();
    }

    /// Records that a job succeeded, or that a check found a document unchanged.
    pub(crate) fn record_sync(&self, mode: Mode) {
        let now = jiff::Timestamp::now().as_duration().as_secs_f64();
        self.last_sync.get_or_create(&[("mode", label(mode))]).set(now);
    }

    pub(crate) fn reloaded(&self, seconds: f64) {
        self.reloads.observe(seconds);
    }

    pub(crate) fn batch(&self, writes: usize) {
        self.batches
            .observe(u32::try_from(writes).map_or(f64::MAX, f64::from));
    }

    /// Creates the gauges of one fleet.
    pub(crate) fn replicas(&self) -> ReplicaGauges {
        ReplicaGauges {
            family: self.replicas.clone(),
            last: BTreeSet::new(),
        }
    }

    /// Creates one connection's share of the gauges.
    pub(crate) fn share(&self, mode: Mode) -> Share {
        Share {
            meter: self.clone(),
            mode: label(mode),
            last: StateCounts::default(),
        }
    }
}

/// One series for each Pod of a fleet; removed when dropped.
#[derive(Debug)]
pub(crate) struct ReplicaGauges {
    family: Family<ReplicaLabels, Gauge>,
    last: BTreeSet<ReplicaLabels>,
}

impl ReplicaGauges {
    /// Replaces the series. `pods` has the name and the state of each Pod.
    pub(crate) fn set<'a>(&mut self, namespace: &str, pods: impl IntoIterator<Item = (&'a str, &'a str)>) {
        let label = |(pod, state)| {
            [("tyk_namespace", namespace), ("tyk_pod", pod), ("state", state)]
                .map(|(name, value)| (name, value.to_owned()))
        };
        let now: BTreeSet<ReplicaLabels> = pods.into_iter().map(label).collect();
        for labels in self.last.difference(&now) {
            self.family.remove(labels);
        }
        for labels in &now {
            self.family.get_or_create(labels).set(1);
        }
        self.last = now;
    }
}

impl Drop for ReplicaGauges {
    fn drop(&mut self) {
        self.set("", []);
    }
}

/// The number of APIs and links of one connection, by state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct StateCounts {
    /// APIs that were verified to be as written.
    pub(crate) served: i64,
    /// APIs that are assumed to be as written.
    pub(crate) unverified: i64,
    /// APIs that differ or whose state is unknown.
    pub(crate) troubled: i64,
    pub(crate) up: i64,
    pub(crate) down: i64,
}

/// One connection's part of the gauges; taken off when dropped.
#[derive(Debug)]
pub(crate) struct Share {
    meter: TykMeter,
    mode: &'static str,
    last: StateCounts,
}

impl Share {
    /// Replaces this connection's contribution.
    pub(crate) fn set(&mut self, now: StateCounts) {
        let mode = self.mode;
        let add = |family: &Family<ModeLabels, Gauge>, state, by: i64| {
            if by != 0 {
                family
                    .get_or_create(&[("mode", mode), ("state", state)])
                    .inc_by(by);
            }
        };
        let (meter, last) = (&self.meter, self.last);
        add(&meter.apis, "standing", now.served - last.served);
        add(&meter.apis, "unverified", now.unverified - last.unverified);
        add(&meter.apis, "troubled", now.troubled - last.troubled);
        add(&meter.connections, "up", now.up - last.up);
        add(&meter.connections, "down", now.down - last.down);
        self.last = now;
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.set(StateCounts::default());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_goes_with_its_owner() {
        let metrics = Metrics::new("op");
        let meter = TykMeter::new(&metrics);
        let mut one = meter.share(Mode::OpenSource);
        let mut other = meter.share(Mode::OpenSource);
        let line = |n: i64| format!(r#"op_tyk_apis{{mode="ce",state="standing"}} {n}"#);
        one.set(StateCounts {
            served: 3,
            ..StateCounts::default()
        });
        other.set(StateCounts {
            served: 2,
            ..StateCounts::default()
        });
        assert!(metrics.encode().contains(&line(5)), "{}", metrics.encode());
        drop(one);
        assert!(metrics.encode().contains(&line(2)), "{}", metrics.encode());
    }
}
