//! Gives finished spans the form that viewers expect, whichever library has opened them. Pure; runs on the exporter's thread.

use opentelemetry::{
    KeyValue, SpanId,
    trace::{SpanContext, Status},
};
use opentelemetry_sdk::trace::SpanData;

const STATUS_CODE: &str = "http.response.status_code";
/// kube's name for the same. kube records an unsigned number, which arrives as a text.
const OLD_STATUS_CODE: &str = "http.status_code";
/// Becomes the description of the status.
const MESSAGE: &str = "error.message";

/// Returns the span in its final form, followed by the span that names its controller.
pub(super) fn complete_span(mut span: SpanData) -> impl Iterator<Item = SpanData> {
    if let Some(code) = read_attribute(&span, OLD_STATUS_CODE).and_then(|text| text.parse::<i64>().ok()) {
        span.attributes
            .extend([OLD_STATUS_CODE, STATUS_CODE].map(|name| KeyValue::new(name, code)));
    }
    explain_failure(&mut span);
    // A call that is repeated records its answer again. The last value counts.
    span.attributes.reverse();
    span.attributes.sort_by(|a, b| a.key.cmp(&b.key));
    span.attributes.dedup_by(|a, b| a.key == b.key);
    span.attributes.retain(|one| one.key.as_str() != MESSAGE);
    let named = name_controller(&span);
    std::iter::once(span).chain(named)
}

fn read_attribute(span: &SpanData, name: &str) -> Option<String> {
    let found = span.attributes.iter().rfind(|one| one.key.as_str() == name)?;
    Some(found.value.to_string())
}

fn explain_failure(span: &mut SpanData) {
    if !matches!(span.status, Status::Error { .. }) {
        return;
    }
    let code = read_attribute(span, STATUS_CODE);
    let class = read_attribute(span, "error.class").or_else(|| code.clone());
    let class = class.unwrap_or_else(|| "_OTHER".to_owned());
    let cause = read_attribute(span, MESSAGE)
        .or_else(|| code.map(|code| format!("the answer has the status {code}")))
        .or_else(|| span.events.last().map(|event| event.name.to_string()));
    span.status = Status::error(cause.unwrap_or_else(|| class.clone()));
    span.attributes.push(KeyValue::new("error.type", class));
}

/// Viewers select by the name of any span, and saved queries rely on the name of the root. So a copy below the root has the
/// controller in its name.
fn name_controller(root: &SpanData) -> Option<SpanData> {
    let controller = read_attribute(root, "controller").filter(|_| root.parent_span_id == SpanId::INVALID)?;
    let context = &root.span_context;
    let id = SpanId::from_bytes(context.span_id().to_bytes().map(|byte| !byte));
    Some(SpanData {
        name: format!("{} {controller}", root.name).into(),
        parent_span_id: context.span_id(),
        span_context: SpanContext::new(
            context.trace_id(),
            id,
            context.trace_flags(),
            false,
            context.trace_state().clone(),
        ),
        events: Default::default(),
        ..root.clone()
    })
}
