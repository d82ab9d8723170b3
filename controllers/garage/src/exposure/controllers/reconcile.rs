//! The reconcile that both controllers run: observe, decide, report.

use std::{marker::PhantomData, sync::Arc};

use reconcile_kit::{
    Controller, End, Plan, ReconcileError, Report, Request, Requirements,
    cache::{ApiState, presence::PresenceSnapshot},
};

use crate::{
    exposure::{
        ExposureKind,
        decide::{
            fate::{Decision, Reach},
            hazards::is_bridge,
            memory::ExposureMemory,
            plan::build_plan,
            situation::Situation,
        },
        observe::{live_site::LiveSite, lookup::ExposureFacts},
        report::{
            ends::{judge_decision, judge_error, judge_hold},
            ownerless::OwnerlessChildren,
            render::render,
        },
        site::selection::Selection,
    },
    facts::Bucket,
};

/// One of the two exposure controllers.
pub trait Exposer: Send + Sync + 'static {
    /// The kind it owns.
    const KIND: ExposureKind;
    /// Its name: metric label and component of its children.
    const NAME: &'static str;
    /// The feature flag that lets it touch its kind.
    const FEATURE: &'static str;
    /// The requirements of a bucket that selects this kind.
    const REQUIREMENTS: Requirements = Requirements {
        features: &[Self::FEATURE],
        apis: &[Self::KIND.api()],
    };
}

/// An exposure controller.
pub struct ExposureController<E> {
    facts: Arc<dyn ExposureFacts>,
    is_enabled: bool,
    presence: Arc<dyn PresenceSnapshot>,
    memory: ExposureMemory,
    pub(super) ownerless: OwnerlessChildren,
    exposer: PhantomData<fn() -> E>,
}

impl<E: Exposer> ExposureController<E> {
    /// Creates the controller; `is_enabled` is its feature flag.
    pub fn new(
        facts: Arc<dyn ExposureFacts>,
        is_enabled: bool,
        presence: Arc<dyn PresenceSnapshot>,
        memory: ExposureMemory,
    ) -> Self {
        Self {
            facts,
            is_enabled,
            presence,
            memory,
            ownerless: OwnerlessChildren::default(),
            exposer: PhantomData,
        }
    }

    fn find_reach(&self) -> Reach {
        match self.presence.presence(&E::KIND.api()) {
            _ if !self.is_enabled => Reach::FlagOff,
            ApiState::Served => Reach::Full,
            ApiState::Absent => Reach::NotServed,
            ApiState::Unknown => Reach::Unknown,
        }
    }
}

impl<E: Exposer> Controller for ExposureController<E> {
    type Object = Bucket;
    type Plan = Decision;
    type Done = ();
    const NAME: &'static str = E::NAME;

    fn requirements(&self, bucket: &Bucket) -> Requirements {
        match Selection::of(bucket).wanted {
            Ok(wanted) if wanted.via.kind() == E::KIND => E::REQUIREMENTS,
            _ => Requirements::default(),
        }
    }

    async fn plan(&self, request: &Request<Bucket>) -> Result<Plan<Decision>, ReconcileError> {
        let (bucket, facts) = (request.object.as_ref(), self.facts.as_ref());
        let site = LiveSite::observe(E::KIND, bucket, facts);
        let situation = Situation {
            bucket,
            site: &site,
            reach: self.find_reach(),
            facts,
            memory: Some(&self.memory),
        };
        let fate = situation.decide()?;
        Ok(build_plan(fate, site, bucket))
    }

    fn report(&self, bucket: &Bucket, end: End<'_, Self>) -> Report {
        let site = match &end {
            End::Settled { plan, .. } => &plan.site,
            // These ends have no plan that could carry the site.
            End::Held(_) | End::Failed(_) => &LiveSite::observe(E::KIND, bucket, self.facts.as_ref()),
        };
        let findings = match end {
            End::Held(reason) => judge_hold(site, reason),
            End::Failed(error) => judge_error(bucket, site, error),
            End::Settled { plan, children, .. } => {
                self.ownerless
                    .add_warnings(judge_decision(bucket, plan, children), E::KIND, bucket, children)
            }
        };
        let former = site.former.as_ref();
        render(
            findings,
            former.filter(|live| is_bridge(live, bucket, self.facts.garage())),
        )
    }
}
