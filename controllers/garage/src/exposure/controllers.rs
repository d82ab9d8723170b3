//! Defines and registers the two exposure controllers. Their decisions live in `plan` and `status`.

use std::{marker::PhantomData, sync::Arc};

use kube::ResourceExt;
use reconcile_kit::{
    Context, Controller, End, Operator, Plan, ReconcileError, Report, Request, Requirements, Verdict,
    cache::{ApiState, Origin, presence::PresenceSnapshot},
    operator::ControllerBuilder,
};
use routewright_crds::GarageBucket;

use super::{
    ExposureKind,
    alias_use::is_managed,
    blocked::Blocked,
    caches::{ExposureCaches, on_class, on_service, status_matters},
    child::ChildRef,
    claims::{ClaimAnswer, HostClaims},
    condition::CONTRACT,
    filters::check_adoption,
    former_ingress::keep_served_ingress,
    former_kind::{UnnamedChildren, mention_former, on_former_gone, on_replacement},
    ingress::read_addresses,
    lookup::ExposureFacts,
    metrics::count_exposures,
    outage::judge_live_children,
    ownerless::OwnerlessChildren,
    pace::AddressPace,
    plan::{ExposurePlan, Reach, plan, plan_blocked},
    probe::await_probe,
    selection::Selection,
    sharing::SharedHostname,
    status,
};
use crate::facts::{Bucket, alias::AliasUsers, caches::Caches, triggers::watch_facts};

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

/// `ingress-exposure`: also reports on buckets that select no kind or both.
#[derive(Debug)]
pub struct IngressExposer;

impl Exposer for IngressExposer {
    const KIND: ExposureKind = ExposureKind::Ingress;
    const NAME: &'static str = "ingress-exposure";
    const FEATURE: &'static str = "enable-ingress";
}

/// `httproute-exposure`.
#[derive(Debug)]
pub struct HttpRouteExposer;

impl Exposer for HttpRouteExposer {
    const KIND: ExposureKind = ExposureKind::HttpRoute;
    const NAME: &'static str = "httproute-exposure";
    const FEATURE: &'static str = "enable-gateway-api";
}

/// An exposure controller.
pub struct ExposureController<E> {
    facts: Arc<dyn ExposureFacts>,
    is_enabled: bool,
    presence: Arc<dyn PresenceSnapshot>,
    pace: AddressPace,
    /// `None` if no cache of children feeds them.
    claims: Option<HostClaims>,
    ownerless: OwnerlessChildren,
    unnamed: UnnamedChildren,
    exposer: PhantomData<fn() -> E>,
}

impl<E: Exposer> ExposureController<E> {
    /// Creates the controller; `is_enabled` is its feature flag.
    pub fn new(
        facts: Arc<dyn ExposureFacts>,
        is_enabled: bool,
        presence: Arc<dyn PresenceSnapshot>,
        pace: AddressPace,
    ) -> Self {
        Self {
            facts,
            is_enabled,
            presence,
            pace,
            claims: None,
            ownerless: OwnerlessChildren::default(),
            unnamed: UnnamedChildren::default(),
            exposer: PhantomData,
        }
    }

    /// Blocks an exposure with a hostname of another namespace, and notes the hostnames that both already serve.
    fn claim_hostnames(&self, bucket: &Bucket, plan: &mut Plan<ExposurePlan>) -> Result<(), ReconcileError> {
        let (
            Some(claims),
            Verdict::Planned(ExposurePlan::Exposed {
                resolved,
                classes,
                shared,
                ..
            }),
        ) = (&self.claims, &mut plan.verdict)
        else {
            return Ok(());
        };
        match claims.claim(resolved, classes)? {
            ClaimAnswer::Granted(mut with_rival) => {
                with_rival.retain(|hostname| shared.iter().all(|known| known.hostname != *hostname));
                shared.extend(with_rival.into_iter().map(|hostname| SharedHostname {
                    hostname: hostname.to_owned(),
                    ..SharedHostname::default()
                }));
            }
            ClaimAnswer::Taken { hostname, free_in } => {
                let blocked = Blocked::HostnameTaken(hostname.to_owned());
                *plan = plan_blocked(
                    bucket,
                    ChildRef::new(E::KIND, bucket),
                    blocked,
                    self.facts.as_ref(),
                )?;
                plan.requeue = free_in;
            }
        }
        Ok(())
    }

    /// Delays load-balancer addresses that change too fast.
    fn hold_addresses(&self, bucket: &GarageBucket, plan: &mut Plan<ExposurePlan>) {
        let Verdict::Planned(ExposurePlan::Exposed { resolved, held, .. }) = &mut plan.verdict else {
            return;
        };
        let (namespace, uid) = (&resolved.namespace, bucket.uid().unwrap_or_default());
        let Some(live) = ChildRef::new(E::KIND, bucket).find_owned(self.facts.as_ref()) else {
            return;
        };
        if let Some((shown, wait)) =
            self.pace
                .hold(namespace, &bucket.name_any(), &uid, &read_addresses(&live.rest()))
        {
            *held = Some(shown);
            plan.requeue = Some(plan.requeue.map_or(wait, |before| before.min(wait)));
        }
    }
}

impl<E: Exposer> Controller for ExposureController<E> {
    type Object = Bucket;
    type Plan = ExposurePlan;
    type Done = ();
    const NAME: &'static str = E::NAME;

    async fn plan(&self, request: &Request<Bucket>) -> Result<Plan<ExposurePlan>, ReconcileError> {
        let reach = match self.presence.presence(&E::KIND.api()) {
            _ if !self.is_enabled => Reach::FlagOff,
            ApiState::Served => Reach::Full,
            ApiState::Absent => Reach::NotServed,
            ApiState::Unknown => Reach::Unknown,
        };
        let mut plan = plan(E::KIND, &request.object, reach, self.facts.as_ref())?;
        self.claim_hostnames(&request.object, &mut plan)?;
        if reach == Reach::Full {
            self.unnamed
                .track(E::KIND, &request.object, &mut plan, self.facts.as_ref());
        }
        if E::KIND == ExposureKind::Ingress {
            self.hold_addresses(&request.object, &mut plan);
        }
        let plan = await_probe(&request.object, plan, self.facts.as_ref());
        keep_served_ingress(&request.object, plan, self.facts.as_ref())
    }

    fn requirements(&self, bucket: &Bucket) -> Requirements {
        match Selection::of(bucket).wanted {
            Ok(wanted) if wanted.via.kind() == E::KIND => E::REQUIREMENTS,
            _ => Requirements::default(),
        }
    }

    fn report(&self, bucket: &Bucket, end: End<'_, Self>) -> Report {
        let report = match end {
            End::Held(reason) => status::report_hold(E::KIND, bucket, reason),
            End::Settled { plan, children, .. } => {
                let mut report = status::report(E::KIND, bucket, plan, children);
                if let ExposurePlan::Blocked {
                    blocked: away @ Blocked::ClusterUnavailable { .. },
                    ..
                } = plan
                {
                    report = judge_live_children(report, E::KIND, bucket, away, self.facts.as_ref());
                }
                self.ownerless.warn(report, E::KIND, bucket, children)
            }
            End::Failed(error) => status::report_error(E::KIND, bucket, error),
        };
        let report = status::add_reconciling(report);
        mention_former(report, E::KIND.other(), bucket, self.facts.as_ref())
    }
}

/// Registers both controllers. A controller whose flag is off still runs, and names the flag on buckets that need it.
pub fn register(mut operator: Operator, caches: &Caches, ingress: bool, gateway_api: bool) -> Operator {
    let context = operator.context();
    let own = Arc::new(ExposureCaches::new(&context, caches.clone(), ingress));
    if ingress {
        operator = operator.presence(Origin::Builtin, &[ExposureKind::Ingress.api()]);
    }
    if gateway_api {
        operator = operator.presence(Origin::Crd, &[ExposureKind::HttpRoute.api()]);
    }
    let queues = vec![
        context.queue::<ExposureController<IngressExposer>>(),
        context.queue::<ExposureController<HttpRouteExposer>>(),
    ];
    operator = operator
        .listens(&caches.buckets, count_exposures(&context.metrics))
        .listens(&caches.buckets, own.shared.follow(queues));
    operator = register_kind::<IngressExposer>(operator, &own, ingress);
    register_kind::<HttpRouteExposer>(operator, &own, gateway_api)
}

/// Returns a view of the children for the controller of buckets. It starts no watch.
pub(crate) fn view_children(context: &Context, caches: &Caches) -> Box<dyn AliasUsers> {
    Box::new(ExposureCaches::new(context, caches.clone(), false))
}

fn register_kind<E: Exposer>(operator: Operator, own: &Arc<ExposureCaches>, is_enabled: bool) -> Operator {
    let (operator, controller) = build_controller::<E>(operator, own, is_enabled);
    let builder = operator.controller(controller).feature(E::FEATURE, is_enabled);
    let on_class = on_class(&own.garage, builder.queue());
    let on_service = on_service(&own.garage, builder.queue());
    let watches_classes = E::KIND == ExposureKind::Ingress && own.watches_classes;
    let builder = follow_switches(builder, own)
        .predicate(status_matters)
        .when(E::KIND == ExposureKind::HttpRoute, |c| c.adopt_if(check_adoption))
        .force_status_if(is_managed)
        .when(is_enabled, |c| c.owns_kind(E::KIND.api(), |_, _| true))
        .when(is_enabled, |c| c.watches_cache(&own.garage.services, on_service))
        .when(watches_classes, |c| c.watches_cache(&own.classes, on_class));
    watch_facts(builder, &own.garage).status(CONTRACT)
}

/// Lets each of the two controllers hear what the other does during a switch of kind.
fn follow_switches<E: Exposer>(
    builder: ControllerBuilder<ExposureController<E>>,
    own: &Arc<ExposureCaches>,
) -> ControllerBuilder<ExposureController<E>> {
    let queue = builder.queue();
    builder
        .listens(
            &own.garage.buckets,
            on_replacement(E::KIND, own.clone(), queue.clone()),
        )
        .listens(own.children(E::KIND.other()), on_former_gone(queue))
}

/// Returns the controller, and the operator with the listeners that keep the controller's memory of the children.
fn build_controller<E: Exposer>(
    operator: Operator,
    own: &Arc<ExposureCaches>,
    is_enabled: bool,
) -> (Operator, ExposureController<E>) {
    let (context, claims) = (operator.context(), HostClaims::default());
    let queue = context.queue::<ExposureController<E>>();
    let follow = claims.follow(E::KIND, own.garage.buckets.clone(), queue.clone());
    let pace = AddressPace(context.per_object::<ExposureController<E>, _>());
    let controller = ExposureController {
        claims: Some(claims),
        unnamed: UnnamedChildren(context.per_object::<ExposureController<E>, _>()),
        ..ExposureController::new(own.clone(), is_enabled, Arc::new(context.presence), pace)
    };
    let operator = operator
        .listens(own.children(E::KIND), follow)
        .listens(own.children(E::KIND), controller.ownerless.follow(queue));
    (operator, controller)
}
