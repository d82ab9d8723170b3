//! Finds traces among the received spans, and draws one for the manual. Pure.

use std::fmt::Write as _;

use opentelemetry_proto::tonic::common::v1::{KeyValue, any_value::Value};
use opentelemetry_proto::tonic::trace::v1::{Span, status::StatusCode};

/// Returns the text of an attribute, or an empty one.
pub(super) fn read_attribute(attributes: &[KeyValue], name: &str) -> String {
    let found = attributes.iter().find(|one| one.key == name);
    match found.and_then(|one| one.value.as_ref()?.value.as_ref()) {
        Some(Value::StringValue(text)) => text.clone(),
        _ => String::new(),
    }
}

/// Returns the cause of a failed span.
pub(super) fn read_failure(span: &Span) -> Option<&str> {
    let status = span.status.as_ref()?;
    (status.code() == StatusCode::Error).then_some(&status.message)
}

/// Lists the traces of the objects of a namespace, the newest first.
pub(super) fn list_traces<'a>(spans: &'a [Span], namespace: &str) -> impl Iterator<Item = Vec<&'a Span>> {
    let roots = spans.iter().rev().filter(move |span| {
        span.name == "reconcile" && read_attribute(&span.attributes, "k8s.namespace.name") == namespace
    });
    roots.map(|root| {
        spans
            .iter()
            .filter(|span| span.trace_id == root.trace_id)
            .collect()
    })
}

/// Returns the newest trace of a namespace that has spans of all these names.
pub(super) fn find_trace(spans: &[Span], namespace: &str, names: &[&str]) -> Option<Vec<Span>> {
    let found = list_traces(spans, namespace).find(|trace| {
        names
            .iter()
            .all(|name| trace.iter().any(|span| span.name == *name))
    })?;
    Some(found.into_iter().cloned().collect())
}

/// Returns the descendants of a span as a viewer orders them, each with its depth.
fn list_below<'a>(trace: &'a [Span], parent: &[u8], depth: usize) -> Vec<(usize, &'a Span)> {
    let mut children: Vec<_> = trace
        .iter()
        .filter(|span| span.parent_span_id == parent)
        .collect();
    children.sort_by_key(|span| span.start_time_unix_nano);
    children
        .into_iter()
        .flat_map(|span| [vec![(depth, span)], list_below(trace, &span.span_id, depth + 1)].concat())
        .collect()
}

pub(super) fn draw_trace(trace: &[Span]) -> String {
    let rows = list_below(trace, &[], 0);
    let (root, height) = (rows[0].1, 22 * rows.len() + 16);
    let (start, whole) = (
        root.start_time_unix_nano,
        root.end_time_unix_nano - root.start_time_unix_nano,
    );
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 960 {height}\" font-family=\"sans-serif\" font-size=\"13\" fill=\"#e6e9ed\">\n\
         <rect width=\"960\" height=\"{height}\" fill=\"#14171c\"/>\n"
    );
    for ((depth, span), y) in rows.into_iter().zip((24..).step_by(22)) {
        let took = span.end_time_unix_nano - span.start_time_unix_nano;
        let (x, width) = (
            340 + 540 * (span.start_time_unix_nano - start) / whole,
            1 + 540 * took / whole,
        );
        let detail = ["tyk.context", "tyk.pod"]
            .map(|name| read_attribute(&span.attributes, name))
            .concat();
        writeln!(
            svg,
            "<text x=\"{}\" y=\"{y}\">{} <tspan fill=\"#9aa3ad\">{detail}</tspan></text>\
             <rect x=\"{x}\" y=\"{}\" width=\"{width}\" height=\"12\" fill=\"#5794f2\"/><text x=\"{}\" y=\"{y}\">{} ms</text>",
            10 + 16 * depth, span.name, y - 11, x + width + 6, took / 1_000_000
        ).unwrap();
    }
    svg + "</svg>\n"
}
