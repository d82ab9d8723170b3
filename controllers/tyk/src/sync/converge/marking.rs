//! Decides when a member gets the guard, the marker and the gate. `apply` writes them.

use std::sync::Arc;

use tokio::time::Instant;
use tracing::warn;

use crate::{
    client::{TykError, TykErrorClass},
    sync::{
        Done,
        apply::{BatchOutcome, Readiness},
        desired::{Desired, Entry},
        fleet::FleetState,
        marker::{GUARD_ID, MARKER_ID, MarkerPart, Markers},
        member::{Gate, Member, Progress},
        roster::Standing,
    },
};

/// What the next batch does for the probes.
#[derive(Default)]
pub(super) struct MarkingPlan {
    /// The guard or the marker.
    pub(super) entry: Option<Arc<Entry>>,
    /// The batch may make the Pod ready.
    pub(super) marks: bool,
    /// The work must not wait for a batch of routes.
    pub(super) is_urgent: bool,
    /// The gate after a success.
    pub(super) gate: Option<Gate>,
    pub(super) readiness: Readiness,
    /// The end of a back-off.
    pub(super) wake_at: Option<Instant>,
}

impl MarkingPlan {
    pub(super) fn is_empty(&self) -> bool {
        self.entry.is_none() && self.gate.is_none()
    }
}

/// Whether the desired state names all that a Pod must have and must not have. A sibling's sweep may still add a kept API.
pub(super) fn is_fleet_ready(state: &FleetState, now: Instant) -> bool {
    let is_sweeping = |member: &Arc<Member>| member.is_up() && member.progress().sweep.is_under_way(now);
    state.desired.is_complete() && !state.members.iter().any(is_sweeping)
}

/// Plans the next step. `is_last`: after this batch, the member has the whole desired state.
pub(super) fn plan(
    member: &Member,
    progress: &mut Progress,
    desired: &Desired,
    is_last: bool,
    now: Instant,
) -> MarkingPlan {
    let mut plan = MarkingPlan::default();
    let routes = member.shared.seams.routes().filter(|_| member.wants_marker);
    let Some(installation) = routes.and_then(|routes| routes.installation()) else {
        return plan;
    };
    let markers = Markers {
        installation,
        org: &desired.latest.org,
        here: &member.shared.here,
    };
    let observed = member.shared.observed();
    let is_unready = progress.standing == Standing::Unready;
    let has_guard = observed.serves(GUARD_ID);
    plan.readiness.needs_guard = has_guard;
    plan.readiness.losses = observed.losses;
    plan.wake_at = progress
        .marking
        .setback
        .as_ref()
        .map(|(_, at)| *at)
        .filter(|at| *at > now);
    if plan.wake_at.is_some() {
        return plan;
    }
    let must_open = is_unready && progress.marking.gate != Gate::Open;
    // No route waits for a terminating Pod, so it must not begin to pass its probe.
    let may_mark = is_last && progress.standing < Standing::Leaving && !progress.agenda.holds_marker();
    if !has_guard {
        plan.entry = Some(markers.build_entry(MarkerPart::Guard));
        plan.is_urgent = progress.standing != Standing::Ready;
    } else if may_mark && (must_open || !observed.serves(MARKER_ID)) {
        plan.entry = Some(markers.build_entry(MarkerPart::Marker));
        plan.marks = true;
        plan.gate = must_open.then_some(Gate::Open);
        plan.readiness.open_gate = must_open.then(|| markers.build_gate(MarkerPart::OpenGate));
    } else if progress.standing == Standing::Ready && progress.marking.gate != Gate::Closed {
        plan.gate = Some(Gate::Closed);
        plan.is_urgent = true;
        plan.readiness.closed_gate = Some(markers.build_gate(MarkerPart::ClosedGate));
    }
    plan
}

/// Records the result of a plan. `done` is that of its entry.
pub(super) fn record(
    member: &Member,
    progress: &mut Progress,
    plan: &MarkingPlan,
    done: &[Done],
    outcome: &BatchOutcome,
    now: Instant,
) {
    let marking = &mut progress.marking;
    marking.is_under_way = false;
    if plan.is_empty() {
        return;
    }
    let left = &outcome.readiness;
    let is_written = left.open_gate.is_none() && left.closed_gate.is_none() && outcome.link.is_ok();
    if let Some(gate) = plan.gate {
        let has_same_folder = member.shared.observed().losses == left.losses;
        marking.gate = if is_written && has_same_folder {
            gate
        } else {
            Gate::Unknown
        };
    }
    let trouble = done.iter().flat_map(|done| done.troubled.values()).next();
    let of_entry = trouble.map(|trouble| {
        let message = format!("the readiness marker could not be written: {trouble}");
        TykError::new(TykErrorClass::Failing, message)
    });
    // The link has a back-off of its own.
    match of_entry.or(left.error.clone()).filter(|_| outcome.link.is_ok()) {
        None => (marking.failures, marking.setback) = (0, None),
        Some(error) => {
            warn!(tyk = %member.shared.url, %error, "an API for the probes of a Pod is tried again");
            marking.setback = Some((error, now + member.shared.settings().retry_wait(marking.failures)));
            marking.failures = marking.failures.saturating_add(1);
        }
    }
}
