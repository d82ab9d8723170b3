//! Looks children up in the watch caches. Sends no request, and keeps no store: a store comes and goes with its kind.

use std::{collections::HashMap, sync::Arc};

use crate::cache::{Child, Found, Handle};
use crate::kind::ApiKind;

/// The result of looking a child up.
#[derive(Clone, Debug)]
pub enum ChildLookup {
    /// The child exists.
    Present(Arc<Child>),
    /// The cache is complete and it is not there.
    Absent,
    /// There is no complete cache of this kind (yet).
    NotReady,
    /// The controller has no watch of this kind: a bug of the operator, which no retry cures.
    Unwatched,
}

/// Caches of children, by kind. No API call.
pub trait ChildCache: Send + Sync + 'static {
    /// The child of this name, as cached.
    fn child(&self, kind: &ApiKind, namespace: &str, name: &str) -> ChildLookup;

    /// Why the cache of this kind is not complete, where that is known.
    fn problem(&self, _kind: &ApiKind) -> Option<String> {
        None
    }
}

/// One watch per kind of child. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct ChildCaches(Arc<HashMap<ApiKind, Handle<Child>>>);

impl ChildCaches {
    /// Takes watches that select the labels which every child carries.
    pub fn new(watches: impl IntoIterator<Item = (ApiKind, Handle<Child>)>) -> Self {
        Self(Arc::new(watches.into_iter().collect()))
    }
}

impl ChildCache for ChildCaches {
    fn child(&self, kind: &ApiKind, namespace: &str, name: &str) -> ChildLookup {
        match self.0.get(kind).map(|watch| watch.find(namespace, name)) {
            Some(Found::Present(child)) => ChildLookup::Present(child),
            Some(Found::Absent) => ChildLookup::Absent,
            // The child may exist, but its content is unknown.
            Some(_) => ChildLookup::NotReady,
            None => ChildLookup::Unwatched,
        }
    }

    fn problem(&self, kind: &ApiKind) -> Option<String> {
        self.0.get(kind)?.problem().map(|problem| problem.message)
    }
}
