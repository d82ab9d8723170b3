//! The health of a watch, as plain data for probes, logs and conditions.

use crate::error::ErrorClass;

/// The health of the watch of one namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceStatus {
    /// The namespace; `None` is all of them.
    pub namespace: Option<String>,
    /// Its first list is complete.
    pub synced: bool,
    /// The API server has refused it more than once in a row: a permission is missing.
    pub refused: bool,
    /// The current failure, if any.
    pub problem: Option<Problem>,
}

impl SourceStatus {
    /// Returns the API server's refusal of the namespace, if any.
    pub fn refusal(&self) -> Option<&Problem> {
        self.problem.as_ref().filter(|_| self.refused)
    }
}

/// The current failure of a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// `Forbidden` is a missing permission, `NotServed` an absent kind; most others pass.
    pub class: ErrorClass,
    /// The API server's message.
    pub message: String,
}

/// An object that does not fit its type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Undecodable {
    /// Its namespace, if it has one.
    pub namespace: Option<String>,
    /// Its name.
    pub name: String,
    /// The field and the reason of the decoding error.
    pub error: String,
}

/// The health and size of a watch.
#[derive(Clone, Debug)]
pub struct WatchStatus {
    /// `Ingress.networking.k8s.io/v1`.
    pub kind: String,
    /// Selector; empty for everything.
    pub selector: String,
    /// At least one caller wants the watch to run.
    pub running: bool,
    /// Its first full list is in the store.
    pub ready: bool,
    /// Objects in the store.
    pub objects: usize,
    /// Objects that do not fit their type.
    pub undecodable: usize,
    /// The current failure, if any.
    pub problem: Option<Problem>,
}
