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
    controllers::{report::report_failure, tyk_finder::TykFinder},
    index::Index,
    phrases::NOTHING_REMOVABLE,
    sync::Fleets,
    verdict::Connection,
};

/// The status field in which Tyk Operator reports. Its CRD of SecurityPolicy has no conditions.
pub(super) const TRANSACTION: &str = "latestTransaction";

#[derive(Clone)]
pub(in crate::controllers) struct AccessPlaces {
    pub index: Index,
    pub sync: Arc<Fleets>,
    pub finder: Arc<TykFinder>,
    /// The controllerName of this installation.
    pub controller: String,
}

impl AccessPlaces {
    pub(super) fn find_cluster(&self) -> Result<String, ReconcileError> {
        let unknown = || ReconcileError::new(ErrorClass::NotReady, "the cluster's id is not known yet");
        self.index.cluster().ok_or_else(unknown)
    }

    /// Returns a connection to the Tyk of a place; `None` if that Tyk has ended, or is recorded under a new URL now.
    pub(super) async fn find_connection(
        &self,
        place: &TykPlace,
    ) -> Result<Option<Arc<Connection>>, TykError> {
        let found = self.finder.find_tyk(place).await?.into_connection();
        Ok(found.filter(|connection| connection.digest() == place.tyk))
    }

    /// The same for a Tyk that may hold something to remove.
    pub(super) async fn resolve(&self, place: &TykPlace) -> Result<Option<Arc<Connection>>, AccessFault> {
        self.find_connection(place).await.map_err(|error| {
            let (context, why) = (&place.context, error.message);
            let annotation = name_marker(&self.controller);
            let message = format!(
                "{NOTHING_REMOVABLE} from the Tyk of OperatorContext {context}: {why}. Restore that context, or take {place} out of the annotation {annotation}"
            );
            AccessFault::new("CleanupBlocked", message)
        })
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
