//! Writes the APIs that the routes of a Gateway share, before the first route that uses one, and removes them after the last.
//! `tyk-ports` and the reconciles of those routes both call this. Writes nothing to Kubernetes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use reconcile_kit::Outcome;
use tokio::time::{Instant, sleep};

use super::gateway_apis::{CLOSING, judge_job, list_leftovers};
use crate::{
    client::{TykError, TykErrorClass},
    index::{Answer, Index},
    objects::Key,
    sync::{Done, Fleets, Job, PackedApi, Trouble, Untouched},
    translate::{Owner, identity, translate},
    verdict::{
        ApiPlan, Connection, RouteVerdict,
        shared::{SharedApis, SharedDemand},
    },
};

/// An unused API only costs memory, so its removal is in no hurry.
const AWAIT_USERS: Outcome = Outcome::Waiting {
    reason: "removal",
    retry: Duration::from_secs(3),
};

#[derive(Clone)]
pub(super) struct SharedWriter {
    index: Index,
    sync: Arc<Fleets>,
    packed: Arc<Mutex<Vec<PackedDemand>>>,
}

/// The documents of one demand, which each reconcile of a redirect or a mirror submits.
struct PackedDemand {
    source: Weak<SharedApis>,
    apis: Vec<Arc<PackedApi>>,
}

/// Returns the owner of a Gateway's shared APIs, in the installation of another owner.
fn derive_owner(other: &Owner, gateway: &Key) -> Owner {
    Owner {
        route: gateway.to_shared_owner(),
        uid: String::new(),
        ..other.clone()
    }
}

/// Words the trouble of a shared API for a route. Tyk has refused none of the route's own documents.
fn blame_shared(id: &str, trouble: &Trouble) -> Trouble {
    let class = match trouble {
        Trouble::Failed(error) if error.class != TykErrorClass::Refused => return trouble.clone(),
        _ => TykErrorClass::Failing,
    };
    let message =
        format!("the API {id}, which the Gateway's redirects or mirrors need, is not served: {trouble}");
    Trouble::Failed(TykError::new(class, message))
}

impl SharedWriter {
    pub(super) fn new(index: Index, sync: Arc<Fleets>) -> Self {
        Self {
            index,
            sync,
            packed: Arc::default(),
        }
    }

    fn build_job(&self, owner: Owner, shared: &Arc<SharedApis>) -> Job {
        Job {
            apis: self.pack_once(shared),
            ..Job::new(owner)
        }
    }

    fn pack_once(&self, shared: &Arc<SharedApis>) -> Vec<Arc<PackedApi>> {
        let (mut packed, source) = (self.packed.lock(), Arc::downgrade(shared));
        if let Some(known) = packed.iter().find(|one| one.source.ptr_eq(&source)) {
            return known.apis.clone();
        }
        packed.retain(|one| one.source.strong_count() > 0);
        // A plan without a definition and without a user's text has a document.
        let documents = shared.plans.iter().filter_map(|plan| translate(plan).ok());
        let apis: Vec<_> = documents.map(|api| Arc::new(PackedApi::from(api))).collect();
        packed.push(PackedDemand {
            source,
            apis: apis.clone(),
        });
        apis
    }

    /// Waits until a Tyk serves the shared APIs that a route uses there. Returns the route's APIs that lack one.
    pub(super) async fn serve_route(
        &self,
        route: &Owner,
        verdict: &RouteVerdict,
        tyk: &Connection,
    ) -> BTreeMap<String, Trouble> {
        let all = verdict.apis.iter();
        let users: Vec<&ApiPlan> = all
            .filter(|plan| plan.find_shared_use().is_some() && plan.connection.tyk() == tyk.tyk())
            .collect();
        let mut lacking = BTreeMap::new();
        for gateway in BTreeSet::from_iter(users.iter().map(|plan| &plan.gateway)) {
            // The route's verdict may be out of date, and must not bring back the APIs of a deleted Gateway.
            let Some(SharedDemand::Serve(shared)) = self.index.peek_shared(gateway) else {
                continue;
            };
            let done = self
                .submit(&shared, self.build_job(derive_owner(route, gateway), &shared))
                .await;
            if let Some((id, trouble)) = done.troubled.first_key_value() {
                let own = users.iter().filter(|plan| plan.gateway == *gateway);
                lacking.extend(own.map(|plan| (identity(plan), blame_shared(id, trouble))));
            }
        }
        lacking
    }

    async fn submit(&self, shared: &SharedApis, job: Job) -> Done {
        if job.apis.is_empty() {
            return Done::default();
        }
        self.sync.submit(&shared.connection, job).await
    }

    /// Brings Tyk in line with the demand of a Gateway. `ports` is the owner of its port APIs.
    pub(super) async fn converge(
        &self,
        ports: &Owner,
        gateway: &Key,
        demand: &Answer<SharedDemand>,
    ) -> Outcome {
        let owner = derive_owner(ports, gateway);
        match demand {
            Answer::Known(SharedDemand::Serve(shared)) => return self.serve(owner, gateway, shared).await,
            Answer::Pending(..) => {}
            Answer::Known(SharedDemand::Keep) => self.sync.keep(&Untouched {
                owner,
                kept: Vec::new(),
                busy: Vec::new(),
                is_held: false,
            }),
            _ if self.is_in_use(gateway) => return AWAIT_USERS,
            Answer::None | Answer::Known(SharedDemand::None) => self.sync.forget(&owner.route),
        }
        Outcome::Done
    }

    fn is_in_use(&self, gateway: &Key) -> bool {
        !self.sync.known_ids(&gateway.to_shared_owner()).is_empty() && self.index.has_unsettled_user(gateway)
    }

    async fn serve(&self, owner: Owner, gateway: &Key, shared: &Arc<SharedApis>) -> Outcome {
        let job = self.build_job(owner.clone(), shared);
        let done = self.submit(shared, job.clone()).await;
        // A route may just have written an API that this demand lacks.
        let is_current =
            || matches!(self.index.peek_shared(gateway), Some(SharedDemand::Serve(now)) if now == *shared);
        if !is_current() {
            return AWAIT_USERS;
        }
        let leftovers = list_leftovers(&self.sync, &self.index, &shared.connection, &job);
        let kept = leftovers.iter().flat_map(|one| {
            let ids = one.job.remove.iter();
            ids.map(|id| (one.connection.digest(), id.clone()))
        });
        let busy = Vec::from_iter((!job.apis.is_empty()).then(|| Arc::clone(&shared.connection)));
        self.sync.keep(&Untouched {
            owner,
            kept: kept.collect(),
            busy,
            is_held: false,
        });
        if !done.is_clean() || shared.has_kept_routes {
            return judge_job(&done);
        }
        for one in leftovers {
            if !is_current()
                || self.index.has_unsettled_user(gateway)
                || !self
                    .sync
                    .submit(&one.connection, one.job)
                    .await
                    .remaining
                    .is_empty()
            {
                return AWAIT_USERS;
            }
        }
        Outcome::Done
    }

    /// Leaves the removal of a deleted Gateway's shared APIs to sync, once its routes have gone.
    pub(super) async fn retire(&self, gateway: &Key) {
        let end = Instant::now() + CLOSING.1;
        while Instant::now() < end && self.is_in_use(gateway) {
            sleep(CLOSING.0).await;
        }
        // A Gateway of the same name may have come meanwhile.
        if self.index.peek_shared(gateway).is_none() {
            self.sync.forget(&gateway.to_shared_owner());
        }
    }
}
