//! A controller's report about an object: conditions, status fields and events. Data only; `reporter` writes it.

use serde_json::{Map, Value};

pub use crate::events::Note;
use crate::outcome::Outcome;
use crate::status::condition::{Condition, ConditionStatus};
use crate::status::contract::OwnedField;

/// The status, the events and the requeue after one reconcile.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// Conditions to state. A type of the status contract that is not named here is removed, unless `keep_conditions`.
    pub conditions: Vec<Condition>,
    /// Leave every condition of the contract that is not named above as it is.
    pub keep_conditions: bool,
    /// Top-level fields of `status` in the contract. A contract field that is not named here is kept as it is.
    pub fields: Vec<(&'static str, StatusField)>,
    /// Write nothing at all to status.
    pub untouched: bool,
    /// Extra events, each published once until its text changes.
    pub notes: Vec<Note>,
    /// When to look again.
    pub outcome: Outcome,
}

/// A top-level field of `status`.
#[derive(Clone, Debug, PartialEq)]
pub enum StatusField {
    /// Should be this value.
    Set(Value),
    /// Should not be there.
    Clear,
    /// A list of our entries, each with conditions, to merge into the live list.
    Entries(Entries),
}

/// Our entries of a status list. The entries of other controllers keep their content and position.
#[derive(Clone, Debug, PartialEq)]
pub struct Entries {
    /// Which entries are ours: those with this value under this key, e.g. `("controllerName", "example.org/us")`; the
    /// key is written with them. `None`: the whole list is ours.
    pub ours: Option<(&'static str, String)>,
    /// The key that tells our entries apart, e.g. `parentRef` or `name`. Its values are compared as they stand: spell
    /// out what the API server fills in.
    pub identity: &'static str,
    /// Our entries. Our live entries that are not named here are removed, as are duplicates of one identity. New entries are
    /// appended in this order. If we have no entries and had no entries before, nothing is written.
    pub entries: Vec<Entry>,
    /// The limits of the list's schema.
    pub limits: Limits,
}

/// The limits of a list's schema. Our excess entries are omitted from the end, because the API server would refuse the
/// whole list. The entries of other controllers always stay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Entries of the list, those of others included.
    pub entries: usize,
    /// Conditions of one entry.
    pub conditions: usize,
}

impl Default for Limits {
    /// No limit.
    fn default() -> Self {
        Self {
            entries: usize::MAX,
            conditions: usize::MAX,
        }
    }
}

/// One of our entries in a status list.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    /// Value under [`Entries::identity`].
    pub identity: Value,
    /// Every other key of the entry, besides its conditions. A live key that is not named here goes.
    pub rest: Map<String, Value>,
    /// The entry's conditions. A condition of a contract type that is not named here is removed; other types belong to other
    /// controllers and stay. Transitions are logged; the report must add notes to publish events about them.
    pub conditions: Vec<Condition>,
}

impl Report {
    /// Returns the fields that are lists of entries.
    pub(super) fn lists(&self) -> impl Iterator<Item = (&'static str, &Entries)> {
        self.fields.iter().filter_map(|(name, field)| match field {
            StatusField::Entries(entries) => Some((*name, entries)),
            _ => None,
        })
    }

    /// Returns the reason of the first False condition, or else of the first one. Entries count only if the object has none.
    pub(crate) fn find_deciding_reason(&self) -> Option<&'static str> {
        let entries = self
            .lists()
            .filter(|_| self.conditions.is_empty())
            .flat_map(|(_, list)| &list.entries);
        let all = self
            .conditions
            .iter()
            .chain(entries.flat_map(|entry| &entry.conditions));
        all.min_by_key(|condition| condition.status != ConditionStatus::False)
            .map(|condition| condition.reason)
    }

    /// Returns the cause of [`Outcome::Failed`]: the message of the first condition that is not True, or else of a warning.
    pub(crate) fn describe_failure(&self) -> Option<&str> {
        if !matches!(self.outcome, Outcome::Failed { .. }) {
            return None;
        }
        let entries = self.lists().flat_map(|(_, list)| &list.entries);
        let conditions = self
            .conditions
            .iter()
            .chain(entries.flat_map(|entry| &entry.conditions));
        let faults = conditions.filter(|condition| condition.status != ConditionStatus::True);
        let warnings = self.notes.iter().filter(|note| note.warning);
        faults
            .map(|condition| condition.message.as_str())
            .chain(warnings.map(|note| note.message.as_str()))
            .find(|message| !message.is_empty())
    }

    /// Creates a report that leaves the status as it is.
    pub fn untouched(outcome: Outcome) -> Self {
        Self {
            untouched: true,
            keep_conditions: true,
            ..Self::new(outcome)
        }
    }

    /// Creates a report that has no condition and keeps every field.
    pub fn new(outcome: Outcome) -> Self {
        Self {
            conditions: Vec::new(),
            keep_conditions: false,
            fields: Vec::new(),
            untouched: false,
            notes: Vec::new(),
            outcome,
        }
    }

    /// Adds a condition.
    #[must_use]
    pub fn condition(mut self, condition: Condition) -> Self {
        self.conditions.push(condition);
        self
    }

    /// Adds a status field.
    #[must_use]
    pub fn field(mut self, name: &'static str, value: StatusField) -> Self {
        self.fields.push((name, value));
        self
    }

    /// Sets a field of the contract to a plain value. `None` removes the field.
    #[must_use]
    pub fn set(self, field: OwnedField, value: impl Into<Value>) -> Self {
        match value.into() {
            Value::Null => self.field(field.0, StatusField::Clear),
            value => self.field(field.0, StatusField::Set(value)),
        }
    }

    /// Adds an event.
    #[must_use]
    pub fn note(mut self, warning: bool, reason: &'static str, message: impl Into<String>) -> Self {
        self.notes.push(Note {
            warning,
            reason: reason.into(),
            message: message.into(),
        });
        self
    }
}
