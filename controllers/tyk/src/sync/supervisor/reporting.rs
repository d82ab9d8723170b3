//! Tells the conditions, the metrics and the probe of the URL how the Pods of a fleet are.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;

use crate::{
    metrics::ReplicaGauges,
    sync::{
        FleetReport,
        fleet::Fleet,
        member::{Arrival, Member},
        roster::{Roster, Standing},
    },
};

/// A member is behind once a sibling has served a change for this long. A hang shows sooner, as such.
const MAX_LAG: Duration = Duration::from_secs(10);
/// A new Pod of a rollout is no trouble for this long.
const START: Duration = Duration::from_secs(30);

pub(super) struct Reporter {
    /// Whether a ready member answered, as last announced.
    was_up: Option<bool>,
    gauges: ReplicaGauges,
}

/// Whether a sibling has long finished the oldest work of a member.
fn is_late(member: &Member, siblings: &[Arc<Member>], now: Instant) -> bool {
    let oldest = member.progress().agenda.oldest();
    let is_ahead = |other: &Arc<Member>| {
        other.is_up()
            && other
                .progress()
                .agenda
                .oldest()
                .is_none_or(|since| Some(since) > oldest)
    };
    let lagging = oldest.filter(|_| siblings.iter().any(is_ahead));
    let mut progress = member.progress();
    let known = progress.lag.filter(|(since, _)| Some(*since) == oldest);
    progress.lag = known.or(lagging.map(|since| (since, now)));
    progress.lag.is_some_and(|(_, seen_at)| now >= seen_at + MAX_LAG)
}

impl Reporter {
    pub(super) fn new(fleet: &Fleet) -> Self {
        Self {
            was_up: None,
            gauges: fleet.seams.settings.meter.replicas(),
        }
    }

    /// Tells the probe of the URL when its answer is likely to change.
    pub(super) fn announce_health(&mut self, fleet: &Fleet, members: &[Arc<Member>]) {
        let pods: Vec<_> = members.iter().filter(|member| member.replica.is_some()).collect();
        let is_up = pods
            .iter()
            .any(|pod| pod.standing() == Standing::Ready && pod.is_up());
        let is_known = is_up || (!pods.is_empty() && pods.iter().all(|pod| pod.health().is_some()));
        let now = is_known.then_some(is_up);
        if std::mem::replace(&mut self.was_up, now) != now && is_known {
            fleet.seams.announce_link(&fleet.latest(), is_up);
        }
    }

    /// `is_direct`: the Pods are reached at their own addresses.
    pub(super) fn publish(
        &mut self,
        fleet: &Fleet,
        members: &[Arc<Member>],
        roster: &Roster,
        is_direct: bool,
    ) {
        let now = Instant::now();
        let state = fleet.state();
        let (is_complete, spared) = (state.desired.is_complete(), state.desired.count_spared());
        drop(state);
        // A Pod that starts beside ready ones is left out, so that a healthy rollout causes no Warning.
        let has_ready = members.iter().any(|member| member.standing() == Standing::Ready);
        let is_shown = |member: &&Arc<Member>| match member.standing() {
            Standing::Ready => true,
            Standing::Unready => {
                !(has_ready && member.arrival == Arrival::Newcomer && now < member.joined_at + START)
            }
            Standing::Leaving => false,
        };
        let describe = |member: &Arc<Member>| {
            let name = member.replica.as_ref()?.name.clone();
            let state = member.state(is_complete, is_late(member, members, now), now);
            Some(state.map(|state| (state, name)))
        };
        let pods: Vec<_> = members.iter().filter(is_shown).filter_map(describe).collect();
        let Some(pods) = pods.into_iter().collect::<Option<Vec<_>>>() else {
            return;
        };
        // A fleet outlives a change of its URL while it has APIs to remove, and its Pods may be those of the new one.
        let is_current = fleet
            .seams
            .routes()
            .is_none_or(|routes| routes.leads_to(&fleet.latest()));
        let labels = pods
            .iter()
            .filter(|_| is_current)
            .map(|(state, name)| (name.as_str(), state.label()));
        let namespace = roster.service.as_ref().map(|service| &*service.namespace);
        self.gauges.set(namespace.unwrap_or_default(), labels);
        let has_several = roster.replicas.len() > 1;
        let has_marker = members.iter().any(|member| member.wants_marker);
        let report = match roster.service.clone() {
            Some(service) if has_several && !is_direct => FleetReport::NotAddressable(service),
            Some(service) if is_direct && (has_several || has_marker || spared > 0) => {
                FleetReport::Replicas {
                    service,
                    pods,
                    spared,
                }
            }
            _ => FleetReport::Single,
        };
        let before = std::mem::replace(&mut fleet.state().report, report.clone());
        if let Some(listener) = fleet
            .seams
            .outside
            .report_listener
            .get()
            .filter(|_| before != report)
        {
            listener();
        }
    }
}
