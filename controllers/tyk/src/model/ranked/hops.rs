//! Plans the APIs on the hop port that one match needs behind its leaf. Used with extensions only.

use std::sync::Arc;

use super::{
    actions::Hop,
    leaf_group::GroupMember,
    mirrors::{self, MirrorHop, SharedSteps},
    plans::derive_plan,
    rule_match::{Choice, DIGEST_BYTES},
    sessions::{self, NEW_SESSIONS},
};
use crate::{
    model::route::weights,
    objects::{
        digest::hash_fields,
        observation::{ObservationLevel, SPAN_TEXT},
        route::Method,
    },
    translate::identity_of,
    verdict::{
        ApiPlan, OperationPlan, Target,
        ranked::{Entrance, HOP_PATH, Leaf, Mirroring, Role, Transport},
    },
};

/// Plans the hops of one member of a leaf, on one host.
#[derive(Clone, Copy)]
pub(super) struct HopPlanner<'a> {
    pub(super) member: &'a GroupMember<'a>,
    pub(super) frame: &'a ApiPlan,
    pub(super) port: u16,
}

impl HopPlanner<'_> {
    /// Returns the path on which the leaf calls a hop.
    pub(super) fn locate_entry(self, hop: &Hop) -> String {
        let key = self.name_hop(hop);
        if self.member.action.mirrors.is_empty() || self.precedes_source(hop) {
            locate_hop(&key, self.frame)
        } else {
            self.locate_source(hop, &key)
        }
    }

    pub(super) fn plan_hops(self) -> Vec<ApiPlan> {
        let mut plans = Vec::new();
        for hop in &self.member.action.hops {
            if self.member.action.mirrors.is_empty() {
                self.plan_unmirrored(hop, &mut plans);
            } else {
                self.plan_mirrored(hop, &mut plans);
            }
        }
        for MirrorHop { word, targets, leaf } in mirrors::plan_sinks(&self.member.action.mirrors) {
            plans.push(self.plan(&self.name(&word), &OperationPlan::default(), targets, leaf));
        }
        plans
    }

    fn plan_unmirrored(self, hop: &Hop, plans: &mut Vec<ApiPlan>) {
        let (mut targets, mut leaf) = (hop.targets.clone(), hop.leaf.clone());
        let cookie = describe_cookie(&self.member.choice, self.frame);
        if let Some((pods, cookie)) = hop.sessions.as_ref().zip(cookie) {
            let key = self.name(NEW_SESSIONS);
            let address = self.format_address(&locate_hop(&key, self.frame));
            let second;
            (targets, [leaf, second]) = pods.plan_hops((&hop.targets, &hop.leaf), cookie, &address);
            plans.push(self.plan(&key, &OperationPlan::default(), Vec::new(), second));
        }
        plans.push(self.plan(&self.name_hop(hop), &hop.operation, targets, leaf));
    }

    fn plan_mirrored(self, hop: &Hop, plans: &mut Vec<ApiPlan>) {
        let transport = mirrors::find_source_transport(hop.leaf.transport);
        let mut last = Leaf {
            mirroring: Some(Mirroring::Original(transport)),
            ..hop.leaf.clone()
        };
        if !self.precedes_source(hop) {
            return plans.push(self.plan(&self.name_hop(hop), &hop.operation, hop.targets.clone(), last));
        }
        let key = self.name(&mirrors::name_original(hop.backend));
        let source = Some(self.format_address(&self.locate_source(hop, &key)));
        let mut shares = vec![(1, vec![source])];
        if let unsampled @ 1.. = self.find_period() - 1 {
            let backends = hop.targets.iter().map(|target| target.authority.clone());
            shares.insert(0, (unsampled, backends.collect()));
        }
        let first = Leaf {
            interleaves: false,
            transport,
            ..hop.leaf.clone()
        };
        last.timeout = None;
        plans.push(self.plan(&key, &OperationPlan::default(), hop.targets.clone(), last));
        plans.push(self.plan(
            &self.name_hop(hop),
            &hop.operation,
            weights::targets(&shares),
            first,
        ));
    }

    /// Whether a hop must act before the copy is made: a copy has the hop's headers, and the hop draws the sample.
    fn precedes_source(self, hop: &Hop) -> bool {
        !hop.operation.request_headers.is_empty() || self.find_period() > 1
    }

    /// The hop's load balancer speaks one protocol, and would serve several targets in long runs.
    fn find_period(self) -> u32 {
        match &self.member.action.hops[..] {
            [hop] if hop.targets.len() == 1 && hop.leaf.transport == Transport::Http => {
                mirrors::find_period(&self.member.action.mirrors)
            }
            _ => 1,
        }
    }

    /// Returns the path that leads through the Gateway's source to the hop with this key.
    fn locate_source(self, hop: &Hop, key: &str) -> String {
        let steps = SharedSteps {
            gateway: &self.frame.gateway,
            port: self.port,
        };
        steps.locate_source(
            mirrors::find_source_transport(hop.leaf.transport),
            &locate_hop(key, self.frame),
            &self.member.action.mirrors,
            self.find_period(),
            |word| locate_hop(&self.name(word), self.frame),
        )
    }

    fn format_address(self, path: &str) -> String {
        format!("127.0.0.1:{}{path}", self.port)
    }

    fn name(self, word: &str) -> String {
        self.member.choice.name_helper(&self.member.action.label, word)
    }

    fn name_hop(self, hop: &Hop) -> String {
        self.member
            .choice
            .name_hop(&self.member.action.label, hop.backend)
    }

    fn plan(self, key: &str, operation: &OperationPlan, targets: Vec<Target>, leaf: Leaf) -> ApiPlan {
        let entrance = Entrance::Hop(self.port, locate_hop(key, self.frame).into());
        ApiPlan {
            path: self.member.choice.matched.path.clone(),
            targets,
            operations: Method::ALL
                .into_iter()
                .map(|method| (method, operation.clone()))
                .collect(),
            ..derive_plan(self.frame, key, entrance, Role::Leaf(Arc::new(leaf)))
        }
    }
}

/// Returns the cookie of a match's rule. Its default name follows from the rule's first match, and not from its position.
fn describe_cookie(choice: &Choice<'_>, frame: &ApiPlan) -> Option<(String, String)> {
    let (cookie, route) = (choice.rule.session.as_ref()?, &frame.route);
    let first = Choice {
        matched: choice.rule.matches.first()?,
        port: None,
        ..*choice
    };
    let is_secure = choice.port.is_some_and(|port| port.is_secure);
    Some(sessions::describe_cookie(
        cookie,
        [&route.namespace, &route.name, &first.name_match()],
        is_secure,
    ))
}

/// Returns the path of the hop with this key. A hop skips authentication, so its path depends on the credential for Tyk.
fn locate_hop(key: &str, frame: &ApiPlan) -> String {
    let id = identity_of(&frame.route, &frame.gateway, frame.host.as_deref(), key);
    let digest = hash_fields([frame.connection.fingerprint.0.as_str(), &id], DIGEST_BYTES);
    // The URL of a hop behind a rewritten host has no port that could be padded.
    let width = if frame.observation == ObservationLevel::Traced {
        SPAN_TEXT
    } else {
        0
    };
    format!("{HOP_PATH}{digest:0>width$}")
}
