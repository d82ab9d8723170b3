//! What both controllers share: the way from an annotation to a Tyk, the annotation's write, and the status of Tyk Operator.

use std::{collections::BTreeMap, sync::Arc};

use kube::ResourceExt;
use reconcile_kit::{
    Condition, ErrorClass, Outcome, OwnerPatch, ReconcileError, Report, StatusField, owner::OwnerWrite,
};
use serde_json::json;

use crate::{
    access::{
        AccessFault,
        last_valid::name_annotation,
        record::{AccessRecord, name_marker},
    },
    annotation::TykPlace,
    client::{TykError, TykErrorClass},
    contexts::{Record, follow_context},
    controllers::report::report_failure,
    index::Index,
    sync::{Contexts, Fleets},
    verdict::Connection,
};

/// The status field in which Tyk Operator reports. Its CRD of SecurityPolicy has no conditions.
pub(super) const TRANSACTION: &str = "latestTransaction";

#[derive(Clone)]
pub(in crate::controllers) struct AccessPlaces {
    pub index: Index,
    pub sync: Arc<Fleets>,
    pub contexts: Arc<dyn Contexts>,
    pub record: Arc<dyn Record>,
    /// The controllerName of this installation.
    pub controller: String,
}

impl AccessPlaces {
    pub(super) fn find_cluster(&self) -> Result<String, ReconcileError> {
        let unknown = || ReconcileError::new(ErrorClass::NotReady, "the cluster's id is not known yet");
        self.index.cluster().ok_or_else(unknown)
    }

    /// Returns the connection with which a class leads to a Tyk now.
    pub(super) fn find_led(&self, place: &TykPlace) -> Option<Arc<Connection>> {
        let connections = self.index.connections().into_iter();
        let led = connections.filter(|connection| connection.digest() == place.tyk);
        led.min_by_key(|connection| connection.context != place.context)
    }

    /// Returns a connection to a Tyk that may hold something to remove; `None` if that Tyk has ended with its Gateway.
    pub(super) async fn resolve(&self, place: &TykPlace) -> Result<Option<Arc<Connection>>, AccessFault> {
        let context = &place.context;
        if let Some(connection) = self.find_led(place) {
            return Ok(Some(connection));
        }
        if self.index.is_plane_gone(context, &place.tyk) {
            return Ok(None);
        }
        let is_named = self.index.is_context_in_use(context);
        let why = match follow_context(&*self.contexts, &*self.record, is_named, context).await {
            Ok(found) if found.digest() == place.tyk => return Ok(Some(found)),
            // The same Tyk under a new URL: what stands there is known by that name now.
            Ok(found) if self.sync.is_same_tyk(&found, &place.tyk) => return Ok(None),
            Ok(_) => "it leads to another Tyk now".to_owned(),
            Err(error) => error.describe_for_tenant(context).message,
        };
        let annotation = name_marker(&self.controller);
        let message = format!(
            "nothing can be removed from the Tyk of OperatorContext {context}: {why}. Restore that context, or take {place} out of the annotation {annotation}"
        );
        Err(AccessFault::new("CleanupBlocked", message))
    }
}

/// Describes a failed call. A process without the lease must report nothing.
pub(super) fn describe_error(
    connection: &Connection,
    error: &TykError,
) -> Result<AccessFault, ReconcileError> {
    match error.class {
        TykErrorClass::Fenced => Err(ReconcileError::new(ErrorClass::Shutdown, error.message.clone())),
        _ => Ok(AccessFault::new(
            "TykFailed",
            format!("OperatorContext {}: {error}", connection.context),
        )),
    }
}

/// The annotations and the finalizer of an object, which come and go together.
pub(super) struct Recorder<'a> {
    owner: &'a OwnerPatch,
    marker: String,
    finalizers: Vec<String>,
    /// Includes the writes of this reconcile.
    pub(super) record: AccessRecord,
    valid_name: String,
    stored_valid: Option<String>,
    /// The last valid spec of a policy, for the next write.
    pub(super) valid: Option<String>,
}

impl<'a> Recorder<'a> {
    pub(super) fn new(object: &impl ResourceExt, controller: &str, owner: &'a OwnerPatch) -> Self {
        let valid_name = name_annotation(controller).into_owned();
        let valid = object.annotations().get(&valid_name).cloned();
        Self {
            owner,
            valid_name,
            stored_valid: valid.clone(),
            valid,
            marker: name_marker(controller).into_owned(),
            finalizers: object.finalizers().to_vec(),
            record: AccessRecord::of(object, controller),
        }
    }

    pub(super) async fn write(&mut self, record: AccessRecord) -> Result<(), ReconcileError> {
        let is_held = !record.0.is_empty();
        let valid = self.valid.clone().filter(|_| is_held);
        if record == self.record
            && valid == self.stored_valid
            && is_held == self.finalizers.contains(&self.marker)
        {
            return Ok(());
        }
        self.finalizers.retain(|finalizer| *finalizer != self.marker);
        self.finalizers.extend(is_held.then(|| self.marker.clone()));
        let mut annotations = BTreeMap::from([(self.marker.clone(), record.format())]);
        if valid != self.stored_valid {
            annotations.insert(self.valid_name.clone(), valid.clone());
        }
        let finalizers = Some(self.finalizers.clone());
        self.owner
            .write(&OwnerWrite::Metadata {
                finalizers,
                annotations,
            })
            .await?;
        (self.record, self.stored_valid) = (record, valid);
        Ok(())
    }
}

/// Reports a failed reconcile. One that came before its inputs is no news.
pub(super) fn report_error(error: &ReconcileError) -> Report {
    match error.class {
        ErrorClass::NotReady => Report::untouched(Outcome::Done),
        _ => report_failure(error),
    }
}

/// Reports `Ready`, and the same in the words of Tyk Operator.
pub(super) fn report_ready(ready: Condition, outcome: Outcome) -> Report {
    let transaction = match ready.status == true.into() {
        true => json!({"status": "Successful"}),
        false => json!({"status": "Failed", "error": ready.message}),
    };
    Report::new(outcome)
        .condition(ready)
        .field(TRANSACTION, StatusField::Set(transaction))
}
