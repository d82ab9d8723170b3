//! Looks an object up in a cache and tells apart what "not in the cache" means: certainly absent, not watched, not
//! readable, not permitted, or not known yet. Only certain absence may let anything go. No decision.

use std::{fmt, sync::Arc};

use reconcile_kit::{
    ApiKind,
    cache::{
        ApiState, Handle,
        hub::{self, Cached, Coverage, Problem},
        presence::PresenceSnapshot,
    },
};

use super::plan::NotReady;

/// Why an object cannot be seen although it may exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unseen {
    /// Its namespace is not among those that are watched.
    NotWatched {
        /// The namespace.
        namespace: String,
    },
    /// It exists and does not fit its type.
    Undecodable {
        /// Where and how it does not fit.
        error: String,
    },
    /// The API server refuses to list its kind.
    Forbidden {
        /// The API server's message.
        message: String,
    },
}

impl Unseen {
    /// Whether the operator sees nothing of the whole namespace, grants included: then it cannot know whether a grant is missing.
    pub fn hides_grants(&self, unseen_grants: Option<&Self>) -> bool {
        match self {
            Self::NotWatched { .. } => true,
            Self::Forbidden { .. } => matches!(unseen_grants, Some(Self::Forbidden { .. })),
            Self::Undecodable { .. } => false,
        }
    }
}

impl fmt::Display for Unseen {
    /// What is wrong and what to do, after the name of the object.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotWatched { namespace } => write!(
                f,
                "namespace {namespace} is not watched: add it to --watch-namespaces (chart value watchNamespaces)"
            ),
            Self::Undecodable { error } => {
                write!(
                    f,
                    "exists and cannot be read, because a field does not fit: {error}; correct it"
                )
            }
            Self::Forbidden { message } => write!(f, "cannot be read, because a right is missing: {message}"),
        }
    }
}

/// What a cache says about an object.
#[derive(Clone, Debug)]
pub enum Found<K> {
    /// The API server does not serve its kind.
    NotServed,
    /// Certainly absent.
    Missing,
    /// It may exist.
    Unseen(Unseen),
    /// This one.
    Object(Arc<K>),
}

/// The caches of the installation as lookups see them.
#[derive(Clone)]
pub struct View {
    /// Which kinds are served.
    pub presence: Arc<dyn PresenceSnapshot>,
}

impl View {
    /// Why nothing of a namespace can be seen in this cache. `Ok(None)`: what the cache does not show does not exist.
    ///
    /// # Errors
    /// It is not known yet.
    pub fn blind_spot<K: Cached>(
        &self,
        kind: &ApiKind,
        handle: &Handle<K>,
        namespace: &str,
    ) -> Result<Option<Unseen>, NotReady> {
        match handle.coverage(namespace) {
            Coverage::Complete => Ok(None),
            Coverage::NotWatched => Ok(Some(not_watched(namespace))),
            Coverage::NotPermitted(problem) => Ok(Some(forbidden(problem))),
            Coverage::Unknown => Err(NotReady(kind.kind)),
        }
    }

    /// Looks one object up.
    ///
    /// # Errors
    /// It is not known yet.
    pub fn find<K: Cached>(
        &self,
        kind: &ApiKind,
        handle: &Handle<K>,
        namespace: &str,
        name: &str,
    ) -> Result<Found<K>, NotReady> {
        match self.presence.presence(kind) {
            ApiState::Absent => return Ok(Found::NotServed),
            ApiState::Unknown => return Err(NotReady(kind.kind)),
            ApiState::Served => {}
        }
        // An object that fitted its type before is still known as it was then.
        Ok(match handle.find(namespace, name).or_last() {
            hub::Found::Present(object) => Found::Object(object),
            hub::Found::NotDecodable { error, .. } => Found::Unseen(Unseen::Undecodable { error }),
            hub::Found::Absent => Found::Missing,
            hub::Found::NotWatched => Found::Unseen(not_watched(namespace)),
            hub::Found::NotPermitted(problem) => Found::Unseen(forbidden(problem)),
            hub::Found::Unknown => return Err(NotReady(kind.kind)),
        })
    }
}

fn not_watched(namespace: &str) -> Unseen {
    Unseen::NotWatched {
        namespace: namespace.to_owned(),
    }
}

fn forbidden(problem: Problem) -> Unseen {
    Unseen::Forbidden {
        message: problem.message,
    }
}
