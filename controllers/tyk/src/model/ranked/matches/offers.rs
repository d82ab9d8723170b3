//! Offers a planned match to the decision list of its place.

use std::sync::Arc;

use super::{
    ApiPlan, Branch, Choice, Claim, Contribution, DraftGateway, Entrance, FORWARDER, Front, HostPlan,
    Matching, Offer, Place, Role, append, derive_plan,
};

impl Matching<'_> {
    pub(super) fn offer(
        &self,
        draft: &mut DraftGateway,
        host: &HostPlan<'_>,
        (choice, claim): (&Choice<'_>, Claim),
        (branches, is_conditional): (Vec<Branch>, bool),
        front: Option<Front>,
    ) {
        let contribution = Contribution {
            place: Place::new(
                host.site,
                host.frame.host.as_deref(),
                &choice.matched.path,
                choice.kind(),
            ),
            claimant: Arc::clone(&host.claimant),
            position: choice.position,
            specificity: choice.specificity(),
            branches,
            is_conditional,
            has_selector: matches!(front, Some(Front::Selector)),
            is_server_name: false,
            closure: None,
            access: host.protection.find_access(choice.position.0),
            restriction: host.protection.find_restriction(choice.position.0),
            pattern: choice.find_pattern().map(Box::new),
        };
        let plan_front = |front: Front| {
            let (key, role) = match front {
                Front::Selector => (choice.name_front(), Role::Selector(Arc::default())),
                Front::Forwarder(role) => (append(&choice.name_place(), FORWARDER), role),
            };
            let entrance = Entrance::Public(self.build_entrance(choice.kind(), choice.port));
            ApiPlan {
                path: choice.matched.path.clone(),
                ..derive_plan(&host.frame, &key, entrance, role)
            }
        };
        draft
            .rules
            .insert(claim.place.path.to_string(), vec![choice.position.0]);
        draft.offers.push(Offer {
            contribution: Arc::new(contribution),
            parents: Arc::clone(&host.parents),
            claim: Some(claim),
            front: front.map(plan_front),
        });
    }
}
