//! Shows the work of the members in the trace of each reconcile that waits for it. Decides nothing.
//!
//! A batch serves many routes, so each of them gets its own copy of the steps. The spans live here and not in the batch:
//! an open span keeps its parent open, and a Pod that hangs must not hold back the trace of a reconcile that no longer waits for it.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;
use tracing::{Span, debug_span, field::Empty};

use super::{Done, desired::Entry};
use crate::{
    metrics::{TRACE_TARGET, mark_span_failed},
    objects::Key,
    verdict::Connection,
};

/// Creates the span of a wait for one Tyk.
pub(super) fn create_span(name: &'static str, connection: &Connection, apis: usize, removals: usize) -> Span {
    let span = debug_span!(
        target: TRACE_TARGET, "tyk",
        otel.name = name, otel.kind = "client", server.address = Empty, tyk.context = %connection.context,
        tyk.apis = apis as i64, tyk.removals = removals as i64, tyk.slowest_pod = Empty,
        otel.status_code = Empty, error.class = Empty, error.message = Empty,
    );
    if !span.is_disabled()
        && let Ok(url) = reqwest::Url::parse(&connection.url)
    {
        span.record("server.address", url.host_str());
    }
    span
}

/// Marks a span with the first problem of a job, and returns its text.
pub(super) fn record_result(span: &Span, done: &Done) -> Option<String> {
    let class = done.trouble().filter(|_| !span.is_disabled())?;
    let apis = done.troubled.iter().chain(&done.remaining);
    let certificates = done.certificates.values().map(ToString::to_string);
    let message = apis
        .map(|(id, trouble)| format!("{id}: {trouble}"))
        .chain(certificates)
        .next()?;
    mark_span_failed(span, class, &message);
    Some(message)
}

/// The open spans of one member. The step ends first.
struct MemberSpans {
    step: Span,
    whole: Span,
}

struct JobSpans {
    members: BTreeMap<String, MemberSpans>,
    last_finished: Option<String>,
    submit: Span,
}

impl JobSpans {
    fn begin_step(&mut self, member: &str, step: &'static str, routes: Option<usize>) {
        let spans = self
            .members
            .entry(member.to_owned())
            .or_insert_with(|| MemberSpans {
                step: Span::none(),
                whole: debug_span!(
                    target: TRACE_TARGET, parent: &self.submit, "replica",
                    tyk.pod = member, otel.status_code = Empty, error.class = Empty, error.message = Empty,
                ),
            });
        let routes = routes.map(|count| count as i64);
        spans.step = debug_span!(target: TRACE_TARGET, parent: &spans.whole, "step", otel.name = step, tyk.batch.jobs = routes);
    }
}

/// The traced jobs of one fleet, by route. Take no other lock while holding this one.
#[derive(Default)]
pub(super) struct JobTraces(Mutex<BTreeMap<Key, JobSpans>>);

impl JobTraces {
    /// Adds the work for a route below `submit`, until the result is dropped. Returns `None` without traces.
    pub(super) fn follow<'a>(&'a self, route: &'a Key, submit: &Span) -> Option<FollowedJob<'a>> {
        if submit.is_disabled() {
            return None;
        }
        let spans = JobSpans {
            members: BTreeMap::new(),
            last_finished: None,
            submit: submit.clone(),
        };
        self.0.lock().insert(route.clone(), spans);
        Some(FollowedJob { traces: self, route })
    }
}

/// Ends the spans of a job when it is dropped.
pub(super) struct FollowedJob<'a> {
    traces: &'a JobTraces,
    route: &'a Key,
}

impl FollowedJob<'_> {
    /// Shows that the job waits for a member, unless that one works on it already.
    pub(super) fn record_wait(&self, member: &str) {
        if let Some(job) = self.traces.0.lock().get_mut(self.route)
            && !job.members.contains_key(member)
        {
            job.begin_step(member, "queue", None);
        }
    }
}

impl Drop for FollowedJob<'_> {
    fn drop(&mut self) {
        if let Some(mut job) = self.traces.0.lock().remove(self.route) {
            let slowest = job.members.keys().next().or(job.last_finished.as_ref());
            job.submit.record("tyk.slowest_pod", slowest);
            job.members.clear();
            // A span that was entered, as for a log line, ends with its last exit.
            drop(job.submit.enter());
        }
    }
}

/// The traces that one batch of one member appears in.
#[derive(Clone, Copy)]
pub(super) struct BatchTrace<'a> {
    pub(super) traces: &'a JobTraces,
    pub(super) member: &'a str,
    pub(super) entries: &'a [Arc<Entry>],
}

impl BatchTrace<'_> {
    /// Ends the present step in each trace, and begins the next.
    pub(super) fn begin_step(self, step: &'static str) {
        let mut jobs = self.traces.0.lock();
        for entry in self.entries {
            if let Some(job) = jobs.get_mut(entry.route()) {
                job.begin_step(self.member, step, Some(self.entries.len()));
            }
        }
    }

    /// Returns the span for a log line about a route.
    pub(super) fn find_span(self, route: &Key) -> Span {
        let jobs = self.traces.0.lock();
        jobs.get(route).map_or_else(Span::none, |job| job.submit.clone())
    }

    /// Ends the member's spans with the result of each entry. Returns the span for a log line about the whole batch.
    pub(super) fn finish(self, results: &[Done]) -> Span {
        let (mut jobs, mut first) = (self.traces.0.lock(), None);
        for (entry, done) in self.entries.iter().zip(results) {
            if let Some(job) = jobs.get_mut(entry.route())
                && let Some((member, spans)) = job.members.remove_entry(self.member)
            {
                record_result(&spans.whole, done);
                job.last_finished = Some(member);
                first.get_or_insert_with(|| job.submit.clone());
            }
        }
        first.unwrap_or_else(Span::none)
    }
}
