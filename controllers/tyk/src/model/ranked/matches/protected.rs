//! Tells the search for bypasses about the matches of a route, and plans the closures that it has decided.

use std::sync::Arc;

use super::{Front, HostPlan, Matching};
use crate::{
    model::{
        common::hostname,
        precedence::presences::{Access, Presence, RuleMatch},
        ranked::{
            closures::{ClosedPart, list_closed_parts},
            isolation::Door,
            plans::derive_plan,
            rule_match::{Choice, name_on_port},
            selectors::name_fronts,
        },
        route::{
            draft::DraftGateway,
            parent::Parents,
            presence::{build_presence, describe_match},
            protection::Protection,
        },
    },
    verdict::ranked::{Entrance, Leaf, Role, Scopes, TykPort},
};

/// Returns the key of the leaf that answers for the closures of a host.
fn name_closed_leaf(port: Option<TykPort>) -> String {
    name_on_port("closed", port)
}

impl Matching<'_> {
    pub(super) fn list_presences(&self, protection: &Protection<'_>) -> Vec<Arc<Presence>> {
        // A rule is served on all ports or on none.
        let choices = self
            .doors
            .keys()
            .take(1)
            .flat_map(|port| self.list_all_choices(*port));
        let matches: Arc<[RuleMatch]> = choices
            .map(|choice| {
                let is_served = !self.closed.contains_key(&choice.position.0);
                describe_match(self.route, protection, choice.position, choice.matched, is_served)
            })
            .collect();
        let mut presences = Vec::new();
        for (port, door) in &self.doors {
            for host in &door.reach {
                let served = door.hosts.get(host);
                let parents = Parents::from(served.unwrap_or(&door.parents).as_slice());
                let guarded = door.guards.keys();
                let foreign = guarded.filter(|name| hostname::covers(host.as_deref(), name));
                presences.push(Arc::new(Presence {
                    port: *port,
                    entrance: door.entrances.first().copied().unwrap_or_default(),
                    foreign_hosts: foreign.map(|name| (*name).into()).collect(),
                    is_served: served.is_some(),
                    is_ranked: true,
                    ..build_presence(self.route, self.gateway, host.as_deref(), parents, &matches)
                }));
            }
        }
        presences
    }

    fn list_closed_parts(&self, choice: &Choice<'_>, host: Option<&str>) -> Vec<ClosedPart> {
        let own = self.closures.iter().copied().filter(|one| {
            (one.open.port, one.open.host.as_deref(), one.open.position)
                == (choice.port, host, choice.position)
        });
        list_closed_parts(choice.matched, own, self.closures.len())
    }

    /// Offers the closed parts of the matches on one host, and plans the leaf that answers for them.
    pub(super) fn plan_closures(
        &self,
        draft: &mut DraftGateway,
        choices: &[Choice<'_>],
        host: &HostPlan<'_>,
    ) {
        let (name, mut closed_leaf) = (host.frame.host.as_deref(), None);
        for choice in choices {
            for (number, part) in (0..=u8::MAX).zip(self.list_closed_parts(choice, name)) {
                let key = closed_leaf.get_or_insert_with(|| name_closed_leaf(choice.port));
                let narrowed = Choice {
                    matched: &part.matched,
                    ..*choice
                };
                let branch =
                    narrowed.build_branch(&part.checks, self.identify(name, key).into(), Scopes::None);
                let is_conditional = !branch.is_unconditional();
                let (claimed, front) = ((&narrowed, host.claim(choice)), Some(Front::Selector));
                self.offer(draft, host, claimed, (vec![branch], is_conditional), front);
                if let Some(offer) = draft.offers.last_mut() {
                    let contribution = Arc::make_mut(&mut offer.contribution);
                    (contribution.specificity, contribution.closure) = (choice.specificity(), Some(number));
                    (contribution.access, contribution.restriction) = (Access::Protected, None);
                }
            }
        }
        if let Some(key) = closed_leaf {
            let leaf = Leaf {
                keeps_path: true,
                ..Leaf::default()
            };
            let plan = derive_plan(&host.frame, &key, Entrance::Internal, Role::Leaf(Arc::new(leaf)));
            draft.guards.push((plan, Arc::clone(&host.parents)));
        }
    }

    /// Keeps the APIs of the closures while the connection is missing.
    pub(super) fn keep_closures(&self, draft: &mut DraftGateway, choice: &Choice<'_>, door: &Door<'_>) {
        for (host, parents) in &door.hosts {
            for part in self.list_closed_parts(choice, host.as_deref()) {
                let narrowed = Choice {
                    matched: &part.matched,
                    ..*choice
                };
                let keys = name_fronts(&narrowed.name_front()).into_iter();
                let ids = keys
                    .chain([name_closed_leaf(choice.port)])
                    .map(|key| self.identify(host.as_deref(), &key));
                draft
                    .unplanned
                    .extend(ids.map(|id| (parents.as_slice().into(), id, None)));
            }
        }
    }
}
