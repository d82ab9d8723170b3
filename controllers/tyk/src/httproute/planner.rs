//! The planner of `tyk-httproute`: asks the model, builds the documents, and adds the ids that the route has recorded.
//! `intent` decides what to do with them; this module builds the final report.

use std::{fmt, sync::Arc};

use kube::{Resource, ResourceExt};
use reconcile_kit::{
    Condition, Controller, End, ErrorClass, Note, Object as _, Outcome, Plan, ReconcileError, Report,
    Request, StatusField,
    status::{StatusContract, StatusMode},
};

use super::{
    annotation::Memory,
    budget::{Budget, Reservation},
    entries::{self, FIELD},
    markers,
    sync_plan::Wanted,
};
use crate::{
    Settings,
    index::{Answer, Index, WatchedRoute},
    objects::{Key, route::ParentRef},
    sync::Routes,
    translate::Owner,
    verdict::{Connection, Notice, ParentVerdict, RouteVerdict},
};

/// What is ours in the status of a route. The list of parents is atomic and others write it too.
pub const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-tyk-httproute",
    conditions: &["Accepted", "ResolvedRefs", "PartiallyInvalid"],
    fields: &[FIELD],
    mode: StatusMode::Patch,
};

/// Event about anything that keeps a route from being looked at to the end.
pub const FAILED_REASON: &str = "ReconcileFailed";

/// What the planner and its effects ask of the model. A seam, so that both can be tested alone.
pub trait Known: Send + Sync + 'static {
    /// Tells this cluster's APIs from those of others; `None` while it is not known.
    fn cluster(&self) -> Option<String>;
    /// The model's answer for a route.
    fn route(&self, route: &Key) -> Answer<RouteVerdict>;
    /// Gateways some of whose APIs of the route do not stand: their listeners do not count it.
    fn failing(&self, route: &Key, gateways: std::collections::BTreeSet<Key>);
    /// Whether a GatewayClass of this installation names an OperatorContext now.
    fn names(&self, context: &Key) -> bool;
    /// The Secret that an OperatorContext names.
    fn secret_of(&self, context: &Key) -> Option<Key>;
}

impl Known for Index {
    fn cluster(&self) -> Option<String> {
        Index::cluster(self)
    }
    fn route(&self, route: &Key) -> Answer<RouteVerdict> {
        Index::route(self, route)
    }
    fn failing(&self, route: &Key, gateways: std::collections::BTreeSet<Key>) {
        Index::failing(self, route, gateways);
    }
    fn names(&self, context: &Key) -> bool {
        Index::names(self, context)
    }
    fn secret_of(&self, context: &Key) -> Option<Key> {
        Index::secret_of(self, context)
    }
}

/// The routes of the cluster, used to find APIs whose route is gone.
pub struct Present {
    /// Shows them.
    pub index: Index,
    /// controllerName of this installation.
    pub controller: String,
}

impl Routes for Present {
    fn installation(&self) -> Option<(String, String)> {
        Some((self.index.cluster()?, self.controller.clone()))
    }
    fn exists(&self, route: &Key) -> Option<bool> {
        self.index.exists(route)
    }
    fn leads_to(&self, connection: &Connection) -> bool {
        let same = |led: &Arc<Connection>| led.mode == connection.mode && led.tyk() == connection.tyk();
        self.index.names(&connection.context) || self.index.connections().iter().any(same)
    }
}

/// What a run needs.
#[derive(Clone, PartialEq)]
pub struct Work {
    /// The route as an owner of APIs.
    pub owner: Owner,
    /// What is wanted; of a route that is being deleted, nothing.
    pub wanted: Wanted,
    /// What its annotation remembers.
    pub memory: Memory,
    /// The digest of the documents that stood when the annotation was written.
    pub digest: Option<String>,
    /// The verdict for each of our parents, provided that Tyk serves all APIs.
    pub parents: Vec<ParentVerdict>,
    /// Events that hold while the route is like this.
    pub notices: Vec<Notice>,
    /// Status says that everything stands as it is wanted now.
    pub confirmed: bool,
    /// Status reports on the present generation, so any change of the documents comes from another object.
    pub is_observed: bool,
    /// Held for as long as the documents of `wanted`.
    reservation: Reservation,
}

// Without the documents.
impl fmt::Debug for Work {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Work")
            .field("route", &self.owner.route)
            .field("wanted", &self.wanted)
            .field("memory", &self.memory)
            .field("confirmed", &self.confirmed)
            .finish_non_exhaustive()
    }
}

/// The status and events to report for a route.
#[derive(Clone, Debug, PartialEq)]
pub struct Said {
    /// Value of controllerName in own entries.
    pub controller: String,
    /// Own parents with their conditions.
    pub parents: Vec<(ParentRef, Vec<Condition>)>,
    /// Events that hold while it is like this.
    pub notes: Vec<Note>,
    /// When to look again.
    pub outcome: Outcome,
}

/// The controller.
pub struct RouteController {
    index: Arc<dyn Known>,
    settings: Settings,
    budget: Budget,
}

impl RouteController {
    /// Asks this index.
    pub fn new(index: Arc<dyn Known>, settings: Settings) -> Self {
        Self {
            index,
            settings,
            budget: Budget::new(),
        }
    }

    fn look(&self, route: &WatchedRoute, deleting: bool) -> Result<Work, ReconcileError> {
        let key = route.key();
        let cluster = self
            .index
            .cluster()
            .ok_or_else(|| ReconcileError::new(ErrorClass::NotReady, "the cluster's id is not known yet"))?;
        let verdict = match deleting {
            // A route that is being deleted needs no verdict.
            true => None,
            false => match self.index.route(&key) {
                Answer::None => None,
                Answer::Known(verdict) => Some(verdict),
                Answer::Pending(kind, of) => {
                    let message = format!("{kind:?} {of} has not been read yet");
                    return Err(ReconcileError::new(ErrorClass::NotReady, message));
                }
            },
        };
        let controller = self.settings.controller_name.clone();
        let owner = Owner {
            cluster,
            controller: controller.clone(),
            uid: route.uid().unwrap_or_default(),
            route: key,
        };
        let annotation = route.annotation(&markers::annotation(&controller));
        let memory = annotation.map(Memory::parse).unwrap_or_default();
        let digest = annotation.and_then(Memory::digest);
        let (status, generation) = (route.status_field(FIELD), route.meta().generation);
        let is_observed = entries::is_observed(status.as_ref(), &controller, generation);
        let Some(verdict) = verdict else {
            return Ok(Work {
                owner,
                wanted: Wanted::default(),
                memory,
                digest,
                parents: Vec::new(),
                notices: Vec::new(),
                confirmed: false,
                is_observed,
                reservation: Reservation::default(),
            });
        };
        Ok(Work {
            owner,
            wanted: Wanted::of(&verdict, &self.settings),
            memory,
            digest,
            confirmed: entries::confirmed(status.as_ref(), &controller, &verdict.parents, generation),
            is_observed,
            parents: verdict.parents,
            notices: verdict.notices,
            reservation: Reservation::default(),
        })
    }
}

impl Controller for RouteController {
    type Object = WatchedRoute;
    type Plan = Box<Work>;
    type Done = Said;
    const NAME: &'static str = "tyk-httproute";

    async fn plan(&self, request: &Request<WatchedRoute>) -> Result<Plan<Box<Work>>, ReconcileError> {
        let deleting = request.deleting || request.object.meta().deletion_timestamp.is_some();
        let mut work = self.look(&request.object, deleting)?;
        while !work.reservation.covers(work.wanted.bytes()) {
            // The route waits without its documents, and may change meanwhile.
            let bytes = work.wanted.bytes();
            drop(work);
            let reservation = self
                .budget
                .reserve_bytes(&request.object.key().namespace, bytes)
                .await;
            work = Work {
                reservation,
                ..self.look(&request.object, deleting)?
            };
        }
        Ok(Plan::new(Box::new(work)))
    }

    fn report(&self, route: &WatchedRoute, end: End<'_, Self>) -> Report {
        let said = match end {
            End::Settled { done, .. } => done,
            End::Held(_) => return Report::untouched(Outcome::Done),
            End::Failed(error) => {
                return Report::untouched(Outcome::Done).note(true, FAILED_REASON, error.message.clone());
            }
        };
        let mut report = match route.meta().deletion_timestamp.is_some() {
            // A route that is being deleted needs no status; an event reports what blocks the deletion.
            true => Report::untouched(said.outcome.clone()),
            false => Report::new(said.outcome.clone()).field(
                FIELD,
                StatusField::Entries(entries::entries(&said.controller, said.parents.clone())),
            ),
        };
        report.notes.clone_from(&said.notes);
        report
    }
}
