//! Turns Tyk's metrics from OTLP into the text that Prometheus scrapes, because no prebuilt Prometheus receives OTLP.
//! `tyk_production` tests Prometheus's own receiver. The messages have only the fields that this needs.

use std::collections::BTreeMap;

use opentelemetry_proto::tonic::common::v1::KeyValue;
use prost::Message;

use super::traces::read_attribute;

#[derive(Message)]
struct Export {
    #[prost(message, repeated, tag = "1")]
    senders: Vec<Sender>,
}

#[derive(Message)]
struct Sender {
    #[prost(message, repeated, tag = "2")]
    scopes: Vec<Scope>,
}

#[derive(Message)]
struct Scope {
    #[prost(message, repeated, tag = "2")]
    metrics: Vec<Metric>,
}

#[derive(Message)]
struct Metric {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, required, tag = "7")]
    sum: Sum,
    #[prost(message, required, tag = "9")]
    histogram: Histogram,
}

#[derive(Message)]
struct Sum {
    #[prost(message, repeated, tag = "1")]
    points: Vec<Count>,
}

#[derive(Message)]
struct Count {
    #[prost(sfixed64, tag = "6")]
    value: i64,
    #[prost(message, repeated, tag = "7")]
    attributes: Vec<KeyValue>,
}

#[derive(Message)]
struct Histogram {
    #[prost(message, repeated, tag = "1")]
    points: Vec<Buckets>,
}

#[derive(Message)]
struct Buckets {
    #[prost(fixed64, repeated, tag = "6")]
    counts: Vec<u64>,
    #[prost(double, repeated, tag = "7")]
    bounds: Vec<f64>,
    #[prost(message, repeated, tag = "9")]
    attributes: Vec<KeyValue>,
}

fn format_labels(attributes: &[KeyValue]) -> String {
    let labels = attributes
        .iter()
        .map(|one| format!("{}={:?},", one.key, read_attribute(attributes, &one.key)));
    labels.collect()
}

/// Returns the value of each series of routes in one export.
pub(super) fn read_samples(body: &[u8]) -> BTreeMap<String, u64> {
    let scopes = Export::decode(body)
        .unwrap()
        .senders
        .into_iter()
        .flat_map(|sender| sender.scopes);
    let mut samples = BTreeMap::new();
    for metric in scopes.flat_map(|scope| scope.metrics) {
        let name = metric.name;
        if !name.starts_with("tyk_route_") {
            continue;
        }
        for point in metric.sum.points {
            let labels = format_labels(&point.attributes);
            samples.insert(format!("{name}{{{labels}}}"), point.value.unsigned_abs());
        }
        for point in metric.histogram.points {
            let labels = format_labels(&point.attributes);
            let mut total = 0;
            for (count, bound) in point
                .counts
                .iter()
                .zip(point.bounds.iter().chain(&[f64::INFINITY]))
            {
                total += count;
                samples.insert(format!("{name}_bucket{{{labels}le=\"{bound}\"}}"), total);
            }
        }
    }
    samples
}
