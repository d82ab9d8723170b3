//! Holds the operations and schemas of a prepared document, and tells where an operation lies below a rule.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{
    operations::name_operation,
    paths::{begins_with, join, shorten},
    references::collect_schema_names,
};
use crate::objects::{document::Document, route::Method};

/// A part of a document, as text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Fragment {
    pub(super) text: Document,
    /// The schemas that it refers to.
    schemas: Vec<String>,
}

impl From<Value> for Fragment {
    fn from(value: Value) -> Self {
        let mut schemas = Vec::new();
        collect_schema_names(&value, &mut schemas);
        Self {
            text: value.into(),
            schemas,
        }
    }
}

/// What the middleware of an operation needs of its path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Duty {
    None,
    /// Only `spec.openAPI` validates it.
    Automatic,
    /// It has only [lists](super::settings::LISTS).
    Listed,
    Written,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PreparedOperation {
    pub(super) path: String,
    pub(super) method: Method,
    pub(super) duty: Duty,
    pub(super) is_shield: bool,
    /// The document also has the method for the path with, or without, a trailing slash.
    pub(super) has_both_spellings: bool,
    /// Tyk parses a body of any size to validate it.
    pub(super) has_unbounded_body: bool,
    pub(super) details: Fragment,
    /// The size of its entries in the outline.
    pub(super) outline_bytes: usize,
}

/// The bulk of a prepared document. The planners read only its outline, and each API gets the part that it uses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contract {
    /// The paths are whole. Otherwise they lie below the path of each rule.
    pub(super) has_whole_paths: bool,
    /// The path of the document's server, or an empty text.
    pub(super) server: String,
    pub(super) operations: Vec<PreparedOperation>,
    pub(super) schemas: BTreeMap<String, Fragment>,
    /// Each API gets all schemas, because people read them.
    pub(super) is_described: bool,
    /// The request headers that the document names as credentials or parameters.
    pub(super) headers: BTreeSet<String>,
}

/// The requests that one API takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mount<'a> {
    /// The path of the rule.
    pub path: &'a str,
    /// The prefix that the backend gets in its place.
    pub replacement: Option<&'a str>,
}

/// An operation whose middleware misses requests.
pub(crate) struct Unreached {
    pub(crate) description: String,
    /// A route often publishes only a part of a generated document.
    pub(crate) is_expected: bool,
}

fn are_related(one: &str, other: &str) -> bool {
    begins_with(one, other) || begins_with(other, one)
}

impl Contract {
    pub(crate) fn has_whole_paths(&self) -> bool {
        self.has_whole_paths
    }

    pub(crate) fn list_headers(&self) -> impl Iterator<Item = &str> + Clone {
        self.headers.iter().map(String::as_str)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.operations.is_empty() && self.schemas.is_empty() && self.headers.is_empty()
    }

    /// Returns the beginning of the whole paths that belong to an API. A document has the paths that the backend gets, unless
    /// its server names the prefix that the rule replaces.
    fn find_prefix<'a>(&self, mount: Mount<'a>) -> &'a str {
        match mount.replacement {
            _ if !self.has_whole_paths => "",
            Some(new) if are_related(&self.server, new) || !are_related(&self.server, mount.path) => new,
            _ => mount.path,
        }
    }

    /// Returns the path of an operation below the listen path of an API.
    pub(super) fn locate<'a>(&self, operation: &'a PreparedOperation, mount: Mount<'_>) -> Option<&'a str> {
        shorten(&operation.path, self.find_prefix(mount))
    }

    pub(crate) fn count_operations(&self, mount: Mount<'_>) -> usize {
        self.operations
            .iter()
            .filter_map(|one| self.locate(one, mount))
            .count()
    }

    pub(crate) fn parses_unbounded_bodies(&self, mount: Mount<'_>) -> bool {
        self.operations
            .iter()
            .any(|one| one.has_unbounded_body && self.locate(one, mount).is_some())
    }

    /// Lists the schemas that these fragments need.
    pub(super) fn list_schemas<'a>(
        &'a self,
        mut open: Vec<&'a Fragment>,
    ) -> BTreeMap<&'a String, &'a Fragment> {
        if self.is_described {
            return self.schemas.iter().collect();
        }
        let mut found = BTreeMap::new();
        while let Some(fragment) = open.pop() {
            for (name, schema) in fragment
                .schemas
                .iter()
                .filter_map(|name| self.schemas.get_key_value(name))
            {
                if found.insert(name, schema).is_none() {
                    open.push(schema);
                }
            }
        }
        found
    }

    /// Estimates the size of an API's part of the document, with each operation in one spelling.
    pub(crate) fn measure(&self, outline: &Document, mount: Mount<'_>) -> usize {
        let (own, others): (Vec<_>, Vec<_>) = self
            .operations
            .iter()
            .partition(|one| self.locate(one, mount).is_some());
        let details: Vec<&Fragment> = own.iter().map(|one| &one.details).collect();
        let fragments = self.list_schemas(details.clone()).into_values().chain(details);
        let bytes = outline.bytes() + fragments.map(|fragment| fragment.text.bytes()).sum::<usize>();
        let bytes = bytes + self.list_headers().map(str::len).sum::<usize>();
        bytes.saturating_sub(others.iter().map(|one| one.outline_bytes).sum())
    }

    /// Lists the operations whose middleware misses the requests that they describe. `mounts` has the APIs of a route.
    pub(crate) fn list_unreached(&self, mounts: &BTreeMap<Method, Vec<Mount<'_>>>) -> Vec<Unreached> {
        let active = self.operations.iter().filter(|one| one.duty != Duty::None);
        let mut unreached = Vec::new();
        for operation in active.clone() {
            let mounts = mounts.get(&operation.method).map_or(&[][..], Vec::as_slice);
            let is_served = mounts
                .iter()
                .any(|mount| self.locate(operation, *mount).is_some());
            let cause = if is_served {
                self.explain_miss(operation, mounts)
            } else {
                Some("matches no rule".to_owned())
            };
            unreached.extend(cause.map(|cause| Unreached {
                description: format!("{} {cause}", name_operation(operation.method, &operation.path)),
                is_expected: !is_served && operation.duty == Duty::Automatic,
            }));
        }
        if unreached.len() == active.count() {
            unreached.iter_mut().for_each(|one| one.is_expected = false);
        }
        unreached.sort_by_key(|one| one.is_expected);
        unreached
    }

    /// Explains that an API has an operation at another path than its author is likely to mean.
    fn explain_miss(&self, operation: &PreparedOperation, mounts: &[Mount<'_>]) -> Option<String> {
        self.explain_side_entrance(operation, mounts)
            .or_else(|| self.explain_wrong_start(operation, mounts))
    }

    /// A rule that removes the server's path shows that the backend has the operation without it. Another rule may lead there.
    fn explain_side_entrance(&self, operation: &PreparedOperation, mounts: &[Mount<'_>]) -> Option<String> {
        let (removing, others): (Vec<Mount<'_>>, Vec<_>) = mounts.iter().partition(|mount| {
            self.has_whole_paths
                && mount
                    .replacement
                    .is_some_and(|new| new != self.find_prefix(**mount))
        });
        let inner = removing
            .iter()
            .find_map(|mount| Some(join(mount.replacement?, self.locate(operation, *mount)?)))?;
        let other = others
            .iter()
            .find(|mount| shorten(&inner, self.find_prefix(**mount)).is_some())?;
        Some(format!(
            "is unchecked through the rule for {}, if that has the same backend",
            other.path
        ))
    }

    fn explain_wrong_start(&self, operation: &PreparedOperation, mounts: &[Mount<'_>]) -> Option<String> {
        mounts.iter().find_map(|mount| {
            let public = join(mount.path, self.locate(operation, *mount)?);
            let is_unshortened = self.find_prefix(*mount).trim_end_matches('/').is_empty();
            // Tyk also compares a list with the whole path.
            let is_listed = operation.duty == Duty::Listed;
            if is_unshortened && !is_listed && begins_with(&operation.path, mount.path) {
                return Some(format!(
                    "counts from the rule's path {}, which it repeats",
                    mount.path
                ));
            }
            if self.has_whole_paths {
                return None;
            }
            if mount.replacement.is_none()
                && shorten(&self.server, mount.path).is_some_and(|rest| rest != "/")
                && mounts.iter().all(|other| other.path != self.server)
            {
                return Some("lacks the path of servers".to_owned());
            }
            let mut longer = mounts.iter().filter(|other| other.path.len() > mount.path.len());
            let taker = longer.find(|other| shorten(&public, other.path).is_some())?;
            (!is_listed || mount.path != "/")
                .then(|| format!("lies below the longer rule for {}", taker.path))
        })
    }
}
