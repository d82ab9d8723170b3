//! Hands the documents of a SecurityPolicy to sync, removes those that it no longer wants, and posts the result.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::future::join_all;
use jiff::Timestamp;
use kube::ResourceExt as _;
use reconcile_kit::{Effects, ErrorClass, Outcome, OwnerPatch, ReconcileError, Request, Undone};
use routewright_crds::SecurityPolicy;
use tokio::time::{Instant, timeout};

use super::{
    board::{PolicyBoard, PolicyCopy, PolicyResult},
    cached::CachedPolicy,
    places::{AccessPlaces, Recorder, describe_error},
    policy::{PolicyDone, PolicyGoal, PolicyPlan, SecurityPolicyController},
};
use crate::{
    access::{
        AccessFault,
        admission::Admitted,
        last_valid::LastValid,
        policy::{self, Granted, NamedRoute, POLICY_ID, PolicyState, RouteApi},
        record::{AccessRecord, Written, name_marker},
    },
    annotation::TykPlace,
    client::TykError,
    objects::Key,
    sync::{Done, Job, PackedApi, Trouble, Untouched},
    translate::Owner,
    verdict::{Connection, Mode},
};

/// The longest wait of one reconcile for Tyk. Sync goes on, and a Pod that hangs must not hold back the next edit.
const PATIENCE: Duration = Duration::from_secs(2);
/// The longest wait before a failed removal or read is tried again.
const RETRY: Duration = Duration::from_secs(10);

/// The longest wait for the routes of a policy, before its status names them.
const ROUTE_WAIT: Duration = Duration::from_secs(30);

/// The work in one Tyk.
struct PolicyTask {
    connection: Arc<Connection>,
    job: Job,
}

/// The APIs of a policy's routes.
#[derive(Default)]
struct Survey {
    apis: Vec<RouteApi>,
    /// The Tyks in which a route has APIs that cannot be read now. The policy stays there as it is.
    unread: BTreeSet<String>,
    /// The routes that have APIs only in a Tyk that nothing leads to, each with its context.
    unreached: BTreeMap<Key, Key>,
    faults: Vec<AccessFault>,
}

/// Learns that the result of a policy has changed.
pub(super) type ResultListener = Box<dyn Fn(&Key) + Send + Sync>;

pub(super) struct PolicyEffects {
    places: AccessPlaces,
    board: PolicyBoard,
    finalizer: String,
    on_result: Vec<ResultListener>,
}

impl PolicyEffects {
    pub(super) fn new(places: AccessPlaces, board: PolicyBoard, on_result: Vec<ResultListener>) -> Self {
        Self {
            finalizer: name_marker(&places.controller).into_owned(),
            places,
            board,
            on_result,
        }
    }

    /// Asks Tyk whether an id in a route's annotation is an API of that route: any user can write an id there.
    async fn verify(&self, owner: &Owner, api: RouteApi) -> Result<Option<RouteApi>, TykError> {
        let shown = self
            .places
            .sync
            .find_client(&api.connection)
            .await?
            .get(&api.id)
            .await?;
        let is_own = |found: Owner| {
            (&found.cluster, &found.controller, &found.route)
                == (&owner.cluster, &owner.controller, &api.route)
        };
        let own = shown.filter(|document| Owner::of(document).is_some_and(is_own));
        Ok(own.map(|document| RouteApi {
            admission: Admitted::of(&document),
            ..api
        }))
    }

    /// Lists the planned APIs, and then those that the routes still have: the old ones during a change, and the kept ones.
    async fn survey(&self, key: &Key, owner: &Owner, plan: &PolicyPlan) -> Result<Survey, ReconcileError> {
        let known = self
            .board
            .postings
            .borrow()
            .get(key)
            .map(|posting| posting.apis.clone())
            .unwrap_or_default();
        let mut survey = Survey {
            apis: policy::list_planned(&plan.routes),
            ..Survey::default()
        };
        for (route, _) in &plan.routes {
            for (place, ids) in self.places.index.list_recorded(route).places() {
                let found = self.places.find_connection(place).await;
                let Ok(Some(connection)) = found else {
                    survey.unread.insert(place.tyk.clone());
                    if found.is_err() {
                        survey.unreached.insert(route.clone(), place.context.clone());
                    }
                    continue;
                };
                for id in ids {
                    let is_same = |api: &&RouteApi| {
                        api.id == *id && api.route == *route && api.connection.tyk() == connection.tyk()
                    };
                    if survey.apis.iter().any(|api| is_same(&api)) || survey.unread.contains(&place.tyk) {
                        continue;
                    }
                    let before = known.iter().find(is_same).map(|api| api.admission.clone());
                    let api = RouteApi {
                        route: route.clone(),
                        connection: Arc::clone(&connection),
                        id: id.clone(),
                        admission: before.clone().unwrap_or(Admitted::Open),
                    };
                    if before.is_some() || connection.mode == Mode::Dashboard {
                        survey.apis.push(api);
                        continue;
                    }
                    match self.verify(owner, api).await {
                        Ok(api) => survey.apis.extend(api),
                        Err(error) => {
                            survey.faults.push(describe_error(&connection, &error)?);
                            survey.unread.insert(place.tyk.clone());
                        }
                    }
                }
            }
        }
        let apis = &survey.apis;
        survey
            .unreached
            .retain(|route, _| apis.iter().all(|api| api.route != *route));
        Ok(survey)
    }

    /// Returns the annotation's entries, and those that sync knows although a user has removed them there.
    fn recall(&self, owner: &Owner, recorded: &AccessRecord) -> AccessRecord {
        let mut all = recorded.clone();
        for (connection, ids) in self.places.sync.known_ids(&owner.route) {
            let place = TykPlace::of(&connection);
            for id in ids.iter().filter_map(|id| id.strip_prefix(POLICY_ID)) {
                if !recorded
                    .0
                    .iter()
                    .any(|entry| entry.place.tyk == place.tyk && entry.id == id)
                {
                    all.0.insert(Written {
                        place: place.clone(),
                        id: id.to_owned(),
                    });
                }
            }
        }
        all
    }

    /// Adds the removal of an entry to the task of its Tyk.
    async fn plan_removal(
        &self,
        owner: &Owner,
        entry: &Written,
        tasks: &mut Vec<PolicyTask>,
    ) -> Result<(), AccessFault> {
        let is_there = |task: &PolicyTask| task.connection.digest() == entry.place.tyk;
        if !tasks.iter().any(is_there) {
            let connection = self.places.resolve(&entry.place).await?;
            let gateway = connection.filter(|connection| connection.mode == Mode::OpenSource);
            tasks.extend(gateway.map(|connection| PolicyTask {
                connection,
                job: Job::new(owner.clone()),
            }));
        }
        if let Some(task) = tasks.iter_mut().find(|task| is_there(task)) {
            task.job.remove.push(format!("{POLICY_ID}{}", entry.id));
        }
        Ok(())
    }

    /// Submits the jobs, tells the waiting routes, and returns the answers that come in time.
    async fn submit(
        &self,
        key: &Key,
        plan: &PolicyPlan,
        apis: Vec<RouteApi>,
        tasks: &[PolicyTask],
    ) -> Vec<Option<Done>> {
        let submit = async |task: &PolicyTask| {
            timeout(
                PATIENCE,
                self.places.sync.submit(&task.connection, task.job.clone()),
            )
            .await
            .ok()
        };
        let answers = join_all(tasks.iter().map(submit));
        // A job takes effect when it is first polled.
        let post = async {
            self.board.post(key, |posting| {
                (posting.routes, posting.apis) = (plan.routes.clone(), apis)
            })
        };
        futures::join!(answers, post).0
    }

    /// Returns a fault for each route that Tyk does not serve as planned; `None` while that may be a matter of a reload.
    fn check_routes(&self, key: &Key, plan: &PolicyPlan) -> Option<Vec<AccessFault>> {
        let check = |(index, (route, named)): (usize, &(Key, NamedRoute))| {
            let lags = matches!(named, NamedRoute::Ours(verdict) if !self.places.index.has_confirmed(route, verdict));
            let describe = || {
                format!(
                    "spec.access_rights_array[{index}]: Tyk does not serve {} as its spec says; see its status",
                    route.route_title()
                )
            };
            lags.then(|| AccessFault::new("RouteNotServed", describe()))
        };
        let faults: Vec<_> = plan.routes.iter().enumerate().filter_map(check).collect();
        let mut is_early = false;
        self.board.post(key, |posting| {
            posting.ahead_since =
                (!faults.is_empty()).then(|| posting.ahead_since.unwrap_or_else(Instant::now));
            is_early = posting
                .ahead_since
                .is_some_and(|since| since.elapsed() < ROUTE_WAIT);
        });
        (!is_early).then_some(faults)
    }

    fn post_result(&self, key: &Key, result: PolicyResult) {
        if self.board.find_result(key).as_ref() != Some(&result) {
            self.board.post(key, |posting| posting.result = Some(result));
            self.on_result.iter().for_each(|listener| listener(key));
        }
    }
}

fn build_tasks(
    valid: &SecurityPolicy,
    owner: &Owner,
    granted: &Granted,
    rate_changed_at: i64,
    unread: &BTreeSet<String>,
) -> Vec<PolicyTask> {
    let grants = granted
        .grants
        .iter()
        .filter(|grant| !unread.contains(&grant.connection.digest()));
    let build = |grant: &policy::Grant| {
        let document = policy::build_document(valid, &granted.id, grant);
        let document = policy::date_document(document, rate_changed_at);
        PolicyTask {
            connection: Arc::clone(&grant.connection),
            job: Job {
                apis: vec![Arc::new(PackedApi::from(document))],
                ..Job::new(owner.clone())
            },
        }
    };
    grants.map(build).collect()
}

/// Whether Tyk has answered, and does not have the policy.
fn is_unstored(trouble: &Trouble) -> bool {
    trouble.is_refusal() || matches!(trouble, Trouble::Foreign { .. })
}

impl PolicyTask {
    fn find_written(&self) -> Option<Written> {
        Some(Written {
            place: TykPlace::of(&self.connection),
            id: self.job.apis.first()?.id.strip_prefix(POLICY_ID)?.to_owned(),
        })
    }

    /// Lists the faults of an answer, and returns the entries that are still to be removed.
    fn judge(&self, done: &Done, faults: &mut Vec<AccessFault>) -> Result<Vec<Written>, ReconcileError> {
        let remaining = done
            .remaining
            .iter()
            .filter(|(_, trouble)| !matches!(trouble, Trouble::Foreign { .. }));
        for trouble in done
            .troubled
            .values()
            .chain(remaining.clone().map(|(_, trouble)| trouble))
        {
            faults.push(match trouble {
                Trouble::Failed(error) => describe_error(&self.connection, error)?,
                Trouble::Foreign { .. } => AccessFault::new("Conflict", "Tyk has a policy with this id that Routewright did not write; delete it there, or rename this one"),
                other => AccessFault::new("TykFailed", other.to_string()),
            });
        }
        let ids = remaining.filter_map(|(id, _)| id.strip_prefix(POLICY_ID));
        Ok(ids
            .map(|id| Written {
                place: TykPlace::of(&self.connection),
                id: id.to_owned(),
            })
            .collect())
    }
}

/// One reconcile of a policy.
struct PolicyRun {
    granted: Option<Granted>,
    /// The faults of calls, which another try may end.
    failures: Vec<AccessFault>,
    /// The entries that no job changes, and those whose removal is not confirmed.
    left: BTreeSet<Written>,
    copies: Vec<PolicyCopy>,
    is_answered: bool,
    is_unstored: bool,
}

impl PolicyEffects {
    /// Decides about a valid policy. While one of its routes has no API, it stays in each Tyk that has it: its keys would go with
    /// it, and their spent quotas too.
    async fn grant(
        &self,
        valid: &SecurityPolicy,
        plan: &PolicyPlan,
        survey: &Survey,
        recorded: &BTreeSet<Written>,
    ) -> Granted {
        let apis = &survey.apis;
        let mut granted = policy::grant(valid, &plan.routes, apis);
        for (route, context) in &survey.unreached {
            granted.report_unreached(&plan.routes, route, context);
        }
        let is_away = |(route, _): &(Key, NamedRoute)| !apis.iter().any(|api| api.route == *route);
        if plan.routes.iter().any(is_away) {
            for entry in recorded {
                if let Ok(Some(connection)) = self.places.find_connection(&entry.place).await
                    && connection.mode == Mode::OpenSource
                {
                    granted.include_tyk(&connection);
                }
            }
        }
        granted
    }

    async fn run(
        &self,
        object: &SecurityPolicy,
        plan: &PolicyPlan,
        recorder: &mut Recorder<'_>,
    ) -> Result<PolicyRun, ReconcileError> {
        let key = Key::of(object);
        let owner = Owner {
            cluster: self.places.find_cluster()?,
            controller: self.places.controller.clone(),
            route: key.to_policy_owner(),
            uid: object.uid().unwrap_or_default(),
        };
        let recorded = self.recall(&owner, &recorder.record).0;
        let (mut survey, mut granted, mut tasks) = (Survey::default(), None, Vec::new());
        if let PolicyGoal::Serve(valid) = &plan.goal {
            survey = self.survey(&key, &owner, plan).await?;
            let last = LastValid::renew(valid, &owner.controller, Timestamp::now().as_millisecond());
            let decided = granted.insert(self.grant(valid, plan, &survey, &recorded).await);
            tasks = build_tasks(valid, &owner, decided, last.rate_changed_at, &survey.unread);
            recorder.valid = last.format();
        }
        let wanted: BTreeSet<Written> = tasks.iter().filter_map(PolicyTask::find_written).collect();
        if plan.goal != PolicyGoal::Remove {
            recorder
                .write(AccessRecord(recorded.union(&wanted).cloned().collect()))
                .await?;
        }
        let mut run = PolicyRun {
            granted,
            failures: survey.faults,
            left: BTreeSet::new(),
            copies: Vec::new(),
            is_answered: true,
            is_unstored: false,
        };
        let mut kept = Vec::new();
        let is_wanted = |entry: &Written| {
            wanted
                .iter()
                .any(|one| one.place.tyk == entry.place.tyk && one.id == entry.id)
        };
        for entry in recorded.into_iter().filter(|entry| !is_wanted(entry)) {
            if plan.goal == PolicyGoal::Keep || survey.unread.contains(&entry.place.tyk) {
                kept.push((entry.place.tyk.clone(), format!("{POLICY_ID}{}", entry.id)));
                run.copies.push(PolicyCopy {
                    place: entry.place.clone(),
                    id: entry.id.clone(),
                    is_loaded: true,
                });
                run.left.insert(entry);
            } else if let Err(fault) = self.plan_removal(&owner, &entry, &mut tasks).await {
                run.failures.push(fault);
                run.left.insert(entry);
            }
        }
        self.places.sync.keep(&Untouched {
            owner,
            kept,
            busy: tasks.iter().map(|task| Arc::clone(&task.connection)).collect(),
            is_held: false,
        });
        let answers = self.submit(&key, plan, survey.apis, &tasks).await;
        for (task, done) in tasks.iter().zip(answers) {
            let Some(done) = done else {
                run.is_answered = false;
                continue;
            };
            run.left.extend(task.judge(&done, &mut run.failures)?);
            run.is_unstored |= done.troubled.values().any(is_unstored);
            let is_loaded = done.troubled.is_empty();
            run.copies
                .extend(
                    task.find_written()
                        .map(|Written { place, id }| PolicyCopy { place, id, is_loaded }),
                );
        }
        run.left.extend(wanted);
        Ok(run)
    }
}

impl Effects<SecurityPolicyController> for PolicyEffects {
    fn finalizer(&self) -> Option<&str> {
        Some(&self.finalizer)
    }

    // The finalizer comes with the annotation, in one patch.
    fn wants_finalizer(_: &CachedPolicy) -> bool {
        false
    }

    fn on_gone(&self, namespace: &str, name: &str) {
        let key = Key::new(namespace, name);
        self.places.sync.forget(&key.to_policy_owner());
        self.board
            .postings
            .send_modify(|postings| drop(postings.remove(&key)));
        self.on_result.iter().for_each(|listener| listener(&key));
    }

    async fn perform(
        &self,
        request: &Request<CachedPolicy>,
        plan: &PolicyPlan,
        owner: &OwnerPatch,
    ) -> Result<PolicyDone, ReconcileError> {
        let object: &SecurityPolicy = &request.object;
        let mut recorder = Recorder::new(object, &self.places.controller, owner);
        let mut run = self.run(object, plan, &mut recorder).await?;
        let Some(of_routes) = self
            .check_routes(&Key::of(object), plan)
            .filter(|_| run.is_answered)
        else {
            return Ok(PolicyDone::Silent(Outcome::Waiting {
                reason: "tyk",
                retry: Duration::from_millis(250),
            }));
        };
        run.failures.extend(of_routes);
        let is_over = run.left.is_empty() && matches!(plan.goal, PolicyGoal::Remove | PolicyGoal::Release);
        // The framework removes the finalizer of a deleted policy.
        if !(is_over && request.deleting) {
            recorder.write(AccessRecord(run.left)).await?;
        }
        let outcome = match run.failures.is_empty() {
            true => Outcome::Done,
            false => Outcome::Failed {
                class: ErrorClass::Transient,
                retry: Some(RETRY),
            },
        };
        let mut faults = run.failures;
        faults.extend(plan.faults.iter().cloned());
        // The entries of an earlier spec have other numbers.
        let granted = run.granted.iter().filter(|_| plan.faults.is_empty());
        faults.extend(granted.flat_map(|granted| granted.faults.iter().cloned()));
        let served = match &plan.goal {
            PolicyGoal::Serve(valid) => valid,
            _ => object,
        };
        let result = PolicyResult {
            state: PolicyState {
                is_claimed: plan.goal != PolicyGoal::Release,
                is_ready: faults.is_empty() && !is_over,
                ..PolicyState::of(served, run.granted.as_ref())
            },
            copies: run.copies,
            is_unstored: run.is_unstored,
        };
        let was_claimed = self
            .board
            .find_result(&Key::of(object))
            .is_some_and(|old| old.state.is_claimed);
        self.post_result(&Key::of(object), result);
        Ok(match is_over {
            true if was_claimed || object.finalizers().contains(&self.finalizer) => PolicyDone::Withdrawn,
            true => PolicyDone::Silent(Outcome::Done),
            false => PolicyDone::Judged {
                granted: run.granted,
                faults,
                outcome,
            },
        })
    }

    async fn undo(
        &self,
        request: &Request<CachedPolicy>,
        plan: &PolicyPlan,
        owner: &OwnerPatch,
    ) -> Result<Undone<PolicyDone>, ReconcileError> {
        Ok(match self.perform(request, plan, owner).await? {
            PolicyDone::Withdrawn => Undone::Released,
            pending => Undone::Pending(pending),
        })
    }
}
