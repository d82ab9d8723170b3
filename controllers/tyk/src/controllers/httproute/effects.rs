//! The effects of both route controllers. This file holds their order: the finalizer and the ids are on the route before an API
//! is created in Tyk, and an id leaves the route only after its confirmed deletion. Status belongs to `controller`.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use reconcile_kit::{
    Effects, ErrorClass, Outcome, OwnerPatch, ReconcileError, Request, Undone,
    events::{EventSink, reference},
    slot::Slot,
};

use super::{
    controller::{RouteController, RouteDone, RouteKind, RoutePlan},
    jobs::{build_removal_job, build_task_job, list_untouched, redact_errors},
    metadata::RouteMetadata,
    outcome::SyncResult,
    renewals::{self, Renewer},
    standbys::{self, DueStandbys},
    succession,
    sync_plan::{Leftover, SyncPlan, TykTask, WantedApi},
    unplanned::RecordedTyks,
    waiting::WaitingRoom,
};
use crate::{
    annotation::{RecordedIds, TykPlace},
    client::TykError,
    contexts::Record,
    controllers::{
        access::PolicyBoard,
        handshakes::{CERTIFICATE_RETRY, Handshakes},
        report::outdated_error,
        shared_apis::SharedWriter,
        tyk_finder::{FoundTyk, TykFinder, moved_error},
    },
    index::{Answer, Index, Watched},
    installation::markers,
    objects::Key,
    sync::{Contexts, Done, Fleets, Job},
    verdict::{Connection, PortDemand, partner::Partner},
};

/// After this many failed reconciles, a server error counts as lasting. etcd refuses an object that is too large that way.
const PATIENCE: u32 = 4;

/// The error of each task whose Tyk has never answered, by the task's position.
type Unreached = BTreeMap<usize, TykError>;

/// Brings Tyk in line with the plan of a route.
pub struct RouteEffects {
    finalizer: Cow<'static, str>,
    sync: Arc<Fleets>,
    finder: TykFinder,
    shared: SharedWriter,
    index: Index,
    events: Arc<dyn EventSink>,
    room: WaitingRoom,
    handshakes: Handshakes,
    policies: Option<PolicyBoard>,
}

impl RouteEffects {
    /// Creates the effects of the installation with this controllerName.
    pub fn new(
        sync: Arc<Fleets>,
        contexts: Arc<dyn Contexts>,
        record: Arc<dyn Record>,
        index: Index,
        events: Arc<dyn EventSink>,
        controller_name: &str,
    ) -> Self {
        Self {
            finalizer: markers::finalizer(controller_name),
            finder: TykFinder::new(index.clone(), Arc::clone(&sync), contexts, record),
            shared: SharedWriter::new(index.clone(), Arc::clone(&sync)),
            sync,
            index,
            events,
            room: WaitingRoom::new(),
            handshakes: Handshakes::default(),
            policies: None,
        }
    }

    pub(in crate::controllers) fn with_handshakes(self, handshakes: Handshakes) -> Self {
        Self { handshakes, ..self }
    }

    pub(in crate::controllers) fn with_policies(self, policies: Option<PolicyBoard>) -> Self {
        Self { policies, ..self }
    }

    /// Tells the controllers of other kinds what has failed for a route. `failing` has its Gateways that do not serve it.
    fn share_faults(&self, route: &Key, result: &SyncResult, failing: BTreeSet<Key>) {
        self.index.report_refused(route, result.refused_document.clone());
        self.index.report_failing(route, failing);
        self.finder.set_blockers(route, &result.blocked_on);
        self.handshakes
            .record_faults(route, result.certificate_faults.clone());
    }

    /// Lets the port APIs come first: the route's present documents may be the only ones that name a certificate.
    async fn await_port_apis(&self, plan: &RoutePlan) {
        let gateways: BTreeSet<&Key> = plan.wanted.apis.iter().map(|api| &api.gateway).collect();
        for gateway in gateways {
            if matches!(self.index.ports(gateway), Answer::Known(PortDemand::Serve(ports)) if ports.is_embedded)
            {
                self.handshakes.await_embedded(gateway).await;
            }
        }
    }

    /// Returns the routes that wait for a changed context. Their next reconcile resolves the context afresh.
    pub(crate) fn unblock_routes(&self, has_changed: impl Fn(&Key) -> bool) -> BTreeSet<Key> {
        self.finder.evict_blockers(has_changed)
    }

    /// Returns the ids in the route's annotation, plus those of its APIs that are known to exist but are not listed there.
    /// So a user who replaces the whole route or removes the annotation leaves no APIs behind. Ids in a Tyk that nothing
    /// leads to now are not restored: a user who removed those from the annotation wants the APIs left there.
    async fn recall_ids(&self, plan: &RoutePlan) -> RecordedIds {
        let mut recorded = plan.recorded.clone();
        for (connection, ids) in self.sync.known_ids(&plan.owner.route) {
            let there = connection.digest();
            let apis = &plan.wanted.apis;
            let is_there = |api: &WantedApi| api.connection.digest() == there;
            let forgotten: Vec<String> = ids
                .into_iter()
                .filter(|id| {
                    !recorded.has_at_tyk(&there, id) && !apis.iter().any(|api| api.id == *id && is_there(api))
                })
                .collect();
            if forgotten.is_empty() {
                continue;
            }
            let mut place = TykPlace::of(&connection);
            if self.index.is_plane_gone(&place.context, &there) {
                continue;
            }
            if !apis.iter().any(is_there) {
                let Ok(FoundTyk::Present(current)) = self.finder.find_tyk(&place).await else {
                    continue;
                };
                place = TykPlace::of(&current);
            }
            for id in forgotten {
                recorded.add(&place, id);
            }
        }
        recorded
    }

    /// Keeps a route from recording ids for a Tyk that has never answered: ids recorded under a mistyped URL would block the
    /// route after the user corrects the URL. Returns the error for each task that is skipped.
    async fn probe_new_tyks(&self, route: &Key, sync_plan: &mut SyncPlan, known: &RecordedIds) -> Unreached {
        let mut unreached = BTreeMap::new();
        for (number, task) in sync_plan.tasks.iter().enumerate() {
            let new = |id: &&str| !known.has_at_tyk(&task.place.tyk, id);
            let new: Vec<&str> = task.ids().filter(new).collect();
            if new.is_empty() {
                continue;
            }
            if let Err(error) = self.sync.reach(&task.connection, route).await {
                for id in new {
                    sync_plan.before.remove(&task.place, id);
                }
                unreached.insert(number, error);
            }
        }
        unreached
    }

    /// Records the contexts that the work uses, and returns the skipped tasks. `known` has the ids that the route had.
    async fn prepare_tasks(
        &self,
        plan: &RoutePlan,
        sync_plan: &mut SyncPlan,
        known: &RecordedIds,
    ) -> Unreached {
        let unreached = self.probe_new_tyks(&plan.owner.route, sync_plan, known).await;
        for (number, task) in sync_plan.tasks.iter().enumerate() {
            if !unreached.contains_key(&number) {
                self.finder.record.add(&task.connection).await;
            }
        }
        self.sync.keep(&list_untouched(plan, sync_plan));
        unreached
    }

    /// Fails if a sweep has found further APIs of the route since the plan. They must go before the status or the finalizer
    /// says that the work is done.
    async fn check_finds(&self, plan: &RoutePlan, known: &RecordedIds) -> Result<(), ReconcileError> {
        let now = self.recall_ids(plan).await;
        let mut places = now.places();
        match places.all(|(place, ids)| ids.iter().all(|id| known.has_at_tyk(&place.tyk, id))) {
            true => Ok(()),
            false => Err(ReconcileError::new(
                ErrorClass::NotReady,
                "a replica of Tyk has further APIs of this route",
            )),
        }
    }

    /// Limits the work to the APIs that the annotation lists or that this process knows to exist.
    fn drop_unrecorded(&self, plan: &RoutePlan, sync_plan: &mut SyncPlan) {
        let known = self.sync.known_ids(&plan.owner.route);
        sync_plan.drop_new_apis(|tyk, id| {
            plan.recorded.has_at_tyk(tyk, id)
                || known
                    .iter()
                    .any(|(there, ids)| ids.contains(id) && there.digest() == tyk)
        });
    }

    /// Returns a connection to the Tyk of a leftover, `None` if that Tyk has ended, or the error of each context.
    async fn find_connection(
        &self,
        plan: &RoutePlan,
        leftover: &Leftover,
    ) -> Result<Option<Arc<Connection>>, Vec<(Key, TykError)>> {
        let mut errors = Vec::new();
        for context in &leftover.contexts {
            let place = TykPlace {
                context: context.clone(),
                tyk: leftover.tyk.clone(),
            };
            match self.finder.find_tyk(&place).await {
                // A wrong URL must not take a route out of the Tyk that has its traffic.
                Ok(FoundTyk::Former(_)) if !plan.wanted.apis.is_empty() => {
                    errors.push((place.context, moved_error()))
                }
                Ok(found) => return Ok(found.into_connection()),
                Err(error) => errors.push((place.context, error)),
            }
        }
        Err(errors)
    }

    /// Completes when the model wants other APIs than the plan. A Pod that hangs must not keep those from its siblings.
    async fn await_outdated(&self, plan: &RoutePlan) {
        let route = &plan.owner.route;
        let is_outdated = || match self.index.route(route) {
            // The plan of a route that is being deleted is final.
            _ if plan.verdict.parents.is_empty() => false,
            Answer::Known(verdict) => {
                !Arc::ptr_eq(&verdict, &plan.verdict) && !verdict.has_same_apis(&plan.verdict)
            }
            Answer::None => true,
            Answer::Pending(..) => false,
        };
        self.index.await_outdated(route, is_outdated).await;
    }

    /// Returns the routes whose changes must share the reload of this one.
    async fn find_partners<K>(
        &self,
        request: &Request<K>,
        plan: &RoutePlan,
        sync_plan: &SyncPlan,
    ) -> Result<Vec<Partner>, ReconcileError> {
        let mut found = succession::find(&self.index, plan, sync_plan);
        if found.lacks_heir {
            let later = succession::linger(&self.index, plan, sync_plan);
            found = tokio::select! {
                biased;
                () = self.await_outdated(plan), if succession::may_start_over(request.failing_since) => return Err(outdated_error()),
                found = self.room.wait(&request.slot, sync_plan.before.len(), later) => found,
            };
        }
        Ok(succession::drop_failing(
            &self.index,
            found.partners,
            request.failing_since,
        ))
    }

    /// Runs the tasks concurrently, removes the leftovers one by one, and renews the certificates of kept APIs.
    async fn run_jobs(
        &self,
        slot: &Slot,
        plan: &RoutePlan,
        sync_plan: &SyncPlan,
        unreached: &Unreached,
        digest: &str,
        partners: &[Partner],
    ) -> SyncResult {
        let uses_shared = plan
            .verdict
            .apis
            .iter()
            .any(|api| api.find_shared_use().is_some());
        let tasks = sync_plan.tasks.iter().enumerate().map(async |(number, task)| {
            // The job goes on without them, because it may also close or protect a path.
            let mut lacking = BTreeMap::new();
            if uses_shared && !unreached.contains_key(&number) {
                lacking = Box::pin(
                    self.shared
                        .serve_route(&plan.owner, &plan.verdict, &task.connection),
                )
                .await;
            }
            let job = Job {
                partners: succession::select(partners, &task.connection),
                ..build_task_job(plan, sync_plan, task, digest)
            };
            let mut done = match unreached.get(&number) {
                Some(error) => job.fail(error),
                None => self.sync.submit(&task.connection, job).await,
            };
            lacking.append(&mut done.troubled);
            Done {
                troubled: lacking,
                ..done
            }
        });
        let done = self
            .room
            .wait(slot, sync_plan.before.len(), futures::future::join_all(tasks))
            .await;
        let mut result = SyncResult::new(sync_plan);
        for (task, done) in sync_plan.tasks.iter().zip(&done) {
            result.record_task(task, done);
            if !done.troubled.is_empty() {
                Box::pin(self.close_refused(plan, task, done, &mut result)).await;
            }
        }
        for leftover in &sync_plan.leftovers {
            Box::pin(self.remove_leftover(slot, plan, leftover, partners, &mut result)).await;
        }
        let kept = renewals::list_kept(&self.index, plan, &result);
        if !kept.is_empty() {
            let renewer = Renewer {
                sync: &self.sync,
                handshakes: &self.handshakes,
                plan,
                sync_plan,
            };
            let renewal = Box::pin(renewer.renew(kept, &mut result));
            self.room.wait(slot, sync_plan.before.len(), renewal).await;
        }
        result
    }

    /// Replaces the open APIs whose protected documents Tyk has refused.
    async fn close_refused(&self, plan: &RoutePlan, task: &TykTask, done: &Done, result: &mut SyncResult) {
        let refused = standbys::list_refused(&plan.verdict, task, done);
        let mut due = standbys::find_due(&self.sync, &refused).await;
        if !due.apis.is_empty() {
            let job = Job {
                apis: due.list_documents(),
                certificates: task.certificates.clone(),
                ..Job::new(plan.owner.clone())
            };
            let troubled = self.sync.submit(&task.connection, job).await.troubled;
            due.is_unsure |= due.apis.iter().any(|api| troubled.contains_key(&api.id));
        }
        result.record_standbys(&due);
    }

    /// Returns the plan with the standbys that replace open APIs among the kept ones; `None` without standbys.
    async fn close_kept(&self, plan: &RoutePlan) -> Option<Box<(RoutePlan, DueStandbys)>> {
        if plan.verdict.standbys.is_empty() && plan.verdict.unplanned.is_none() {
            return None;
        }
        let mut due = standbys::find_due(&self.sync, &plan.verdict.standbys).await;
        if let Some(leaves) = &plan.verdict.unplanned {
            let tyks = RecordedTyks {
                recorded: &self.recall_ids(plan).await,
                sync: &self.sync,
                finder: &self.finder,
            };
            tyks.add_closed(leaves, &mut due).await;
        }
        let mut plan = plan.clone();
        plan.wanted
            .keep
            .retain(|id| due.apis.iter().all(|api| api.id != *id));
        plan.wanted.apis.extend(due.apis.iter().cloned());
        Some(Box::new((plan, due)))
    }

    async fn publish_events<M: RouteKind>(&self, route: &Watched<M>, result: &SyncResult) {
        let about = reference(route);
        for event in &result.events {
            if event.warning {
                tracing::warn!(route = %route.key(), reason = %event.reason, "{}", event.message);
            }
            self.events.publish(&about, event).await;
        }
    }

    async fn remove_leftover(
        &self,
        slot: &Slot,
        plan: &RoutePlan,
        leftover: &Leftover,
        partners: &[Partner],
        result: &mut SyncResult,
    ) {
        let is_gone = |context| self.index.is_plane_gone(context, &leftover.tyk);
        if leftover.contexts.iter().any(is_gone) {
            // The APIs end with the Pods, and no Tyk will confirm that.
            return result.record_leftover(leftover, &leftover.remove, &Done::default());
        }
        // An API that moves stays in the old Tyk until the new Tyk serves it.
        let asked: BTreeSet<String> = leftover.remove.difference(&result.troubled).cloned().collect();
        if asked.is_empty() {
            return;
        }
        let connection = match self.find_connection(plan, leftover).await {
            Ok(Some(connection)) => connection,
            Ok(None) => return result.record_leftover(leftover, &asked, &Done::default()),
            Err(errors) => return result.record_blocked(leftover, &asked, &errors),
        };
        let job = Job {
            partners: succession::select(partners, &connection),
            ..build_removal_job(plan, &connection.digest(), asked.clone())
        };
        let mut done = self
            .room
            .wait(slot, result.recorded.len(), self.sync.submit(&connection, job))
            .await;
        if !self.index.is_context_in_use(&connection.context) {
            redact_errors(&mut done);
        }
        result.record_leftover(leftover, &asked, &done);
    }
}

/// Whether a patch of the route will probably keep failing. After a conflict, the plan itself is out of date.
fn is_lasting(error: &ReconcileError, attempt: u32) -> bool {
    match error.class {
        ErrorClass::Invalid | ErrorClass::Forbidden => true,
        ErrorClass::Transient => attempt >= PATIENCE,
        _ => false,
    }
}

/// Records the ids on the route before the first write to Tyk. `digest` covers the wanted documents.
async fn record_ahead(
    metadata: &mut RouteMetadata<'_>,
    plan: &RoutePlan,
    sync_plan: &SyncPlan,
    digest: &str,
) -> Result<(), ReconcileError> {
    let is_new = sync_plan.before != plan.recorded || !metadata.has_finalizer();
    let has_changed = plan.recorded_digest.as_ref().is_some_and(|old| old != digest);
    let has_jobs = !(sync_plan.tasks.is_empty() && sync_plan.leftovers.is_empty());
    // Another object's change can be undone. Status and digest would then vouch for documents that this run replaces.
    let is_misleading = plan.is_observed && has_changed && has_jobs;
    if !sync_plan.before.is_empty() && (is_new || is_misleading) {
        // A changed digest waits for Tyk if the status would confirm it at once.
        let is_safe = !plan.is_confirmed || !has_changed;
        let digest = is_safe.then(|| digest.to_owned());
        metadata.write_ids(&sync_plan.before, digest).await?;
    }
    Ok(())
}

impl<M: RouteKind> Effects<RouteController<M>> for RouteEffects {
    fn finalizer(&self) -> Option<&str> {
        Some(&self.finalizer)
    }

    // The finalizer comes with the annotation, in one patch.
    fn wants_finalizer(_: &Watched<M>) -> bool {
        false
    }

    fn on_gone(&self, namespace: &str, name: &str) {
        let route = M::KIND.name_object(namespace, name);
        self.sync.forget(&route);
        self.index.report_confirmed(&route, None);
        self.index.report_refused(&route, None);
        self.index.report_failing(&route, BTreeSet::new());
        self.handshakes.record_faults(&route, Vec::new());
        self.finder.set_blockers(&route, &BTreeSet::new());
    }

    async fn perform(
        &self,
        request: &Request<Watched<M>>,
        plan: &RoutePlan,
        owner: &OwnerPatch,
    ) -> Result<RouteDone, ReconcileError> {
        let closed = Box::pin(self.close_kept(plan)).await;
        let plan = closed.as_deref().map_or(plan, |(plan, _)| plan);
        let known = Box::pin(self.recall_ids(plan)).await;
        let (mut sync_plan, deferral) = succession::plan_work(&self.index, plan, &known);
        let plan = deferral.as_deref().map_or(plan, |deferral| &deferral.plan);
        let (route, digest) = (&plan.owner.route, plan.wanted.digest(&plan.owner));
        // Many reconciles wait for Tyk at once. The other steps are boxed, so that they take no memory meanwhile.
        let unreached = Box::pin(self.prepare_tasks(plan, &mut sync_plan, &known)).await;
        if !known.is_empty() && plan.recorded_digest.as_ref() != Some(&digest) {
            Box::pin(self.await_port_apis(plan)).await;
        }
        if let Some(policies) = &self.policies
            && !plan.wanted.apis.is_empty()
            && plan.recorded_digest.as_ref() != Some(&digest)
        {
            Box::pin(policies.await_policies(route, &plan.verdict)).await;
        }
        let mut metadata = RouteMetadata::new(&request.object, plan, owner);
        let mut refusal = None;
        if !request.deleting
            && let Err(error) = Box::pin(record_ahead(&mut metadata, plan, &sync_plan, &digest)).await
        {
            if !is_lasting(&error, request.attempt) {
                return Err(error);
            }
            // A tenant can make every patch of its route fail, and must not keep a revoked host or backend that way.
            self.drop_unrecorded(plan, &mut sync_plan);
            refusal = Some(Box::new(error));
        }
        let partners = Box::pin(self.find_partners(request, plan, &sync_plan)).await?;
        let mut result = tokio::select! {
            biased;
            result = self.run_jobs(&request.slot, plan, &sync_plan, &unreached, &digest, &partners) => result,
            () = succession::await_outdated(&self.index, &partners) => return Err(outdated_error()),
            () = self.await_outdated(plan) => return Err(outdated_error()),
        };
        if let Some((_, due)) = closed.as_deref() {
            result.record_standbys(due);
        }
        if let Some(deferral) = &deferral {
            result.record_deferral(&deferral.heir);
        }
        Box::pin(self.publish_events(&request.object, &result)).await;
        if result.is_fenced {
            let message = "this process does not lead";
            return Err(ReconcileError::new(ErrorClass::Shutdown, message));
        }
        if let Some(error) = refusal {
            return Err(*error);
        }
        Box::pin(self.check_finds(plan, &known)).await?;
        let failing = result.failing_gateways();
        // The framework removes the finalizer of a released route.
        if !(request.deleting && result.recorded.is_empty()) {
            // A route without documents keeps its last APIs, and their digest.
            let is_synced = !plan.wanted.apis.is_empty() && unreached.is_empty() && failing.is_empty();
            let digest = is_synced.then_some(digest).or_else(|| metadata.digest.clone());
            Box::pin(metadata.write_ids(&result.recorded, digest)).await?;
        }
        if failing.is_empty() && result.failure().is_none() {
            let verdict = Some(&plan.verdict).filter(|_| !result.recorded.is_empty());
            self.index.report_confirmed(route, verdict);
        }
        self.share_faults(route, &result, failing);
        // The Retry layer counts the failures and picks the delay.
        let retry = result.awaits_store.then_some(CERTIFICATE_RETRY);
        let success = result.recheck.map_or(Outcome::Done, Outcome::RequeueAfter);
        let outcome = result
            .failure()
            .map_or(success, |class| Outcome::Failed { class, retry });
        Ok(RouteDone { result, outcome })
    }

    // The plan of a deleted route wants no API, so performing it removes them all.
    async fn undo(
        &self,
        request: &Request<Watched<M>>,
        plan: &RoutePlan,
        owner: &OwnerPatch,
    ) -> Result<Undone<RouteDone>, ReconcileError> {
        let done = self.perform(request, plan, owner).await?;
        if !done.result.recorded.is_empty() {
            return Ok(Undone::Pending(done));
        }
        if self.sync.owes_removal(&plan.owner.route) {
            self.finder.record.add_deleted(&plan.owner.uid).await;
        }
        Ok(Undone::Released)
    }
}
