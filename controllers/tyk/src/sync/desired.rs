//! What the routes want of one Tyk. Every member converges to this state. Pure.
//!
//! An id without an entry is unknown, never absent: only a route's job or the end of a route makes an API go.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use tokio::time::Instant;

use super::{Done, Job, PackedApi, Trouble, document::WantedVersion};
use crate::{
    objects::Key,
    translate::Owner,
    verdict::{CertificateUse, Connection, partner::Partner},
};

/// What is to become of one id.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Want {
    /// Every member serves this document, whose stamp has this mark.
    Present { api: Arc<PackedApi>, mark: u128 },
    /// The document stays as it is, and a member that lacks it gets a sibling's copy.
    Keep,
    /// A member has the document, and its route has not decided about it.
    Found,
    /// The document goes, and its route waits for that.
    Absent,
    /// The document goes, and no route waits: the members that count have removed it, or the route is gone.
    Owed,
    /// Every member has confirmed the removal, so asking for it again costs no request.
    Gone,
}

/// Whether the route's status vouches for the documents. It can do so only for the first job of a term: later, the cache may
/// show a status from before this process changed them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trust {
    Unasked,
    Vouched,
    Spent,
}

/// How the end of a route became known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OrphanOrigin {
    /// This process saw the deletion of the route, at this time.
    Forgotten(Instant),
    /// A list showed a document, and its route was not there.
    Swept,
}

impl OrphanOrigin {
    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Forgotten(_) => "forgotten",
            Self::Swept => "swept",
        }
    }
}

/// All that one route wants of one Tyk.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Entry {
    pub(super) owner: Arc<Owner>,
    /// The context whose credential does the work; `None` for any.
    pub(super) context: Option<Key>,
    /// Sorted by id. A map would take 500 bytes for one API.
    apis: Box<[(Arc<str>, Want)]>,
    /// See [`Job::certificates`].
    pub(super) certificates: Box<[(Arc<str>, CertificateUse)]>,
    /// See [`Job::wanted_elsewhere`].
    pub(super) wanted_elsewhere: Box<[(String, String)]>,
    /// See [`Job::partners`]. Few entries have any, so the others pay for one pointer.
    pub(super) partners: Option<Arc<Vec<Partner>>>,
    pub(super) trust: Trust,
    /// See [`Untouched::is_held`](super::Untouched::is_held). It outlasts the repair, until the route says what it wants now.
    pub(super) is_held: bool,
    /// Set while the route is missing.
    pub(super) orphan: Option<OrphanOrigin>,
}

impl Entry {
    pub(super) fn new(owner: Owner) -> Self {
        Self {
            owner: Arc::new(owner),
            context: None,
            apis: Box::default(),
            certificates: Box::default(),
            wanted_elsewhere: Box::default(),
            partners: None,
            trust: Trust::Unasked,
            is_held: false,
            orphan: None,
        }
    }

    pub(super) fn route(&self) -> &Key {
        &self.owner.route
    }

    pub(super) fn partners(&self) -> &[Partner] {
        self.partners.as_deref().map_or(&[], Vec::as_slice)
    }

    /// Lists the partners that take over requests of this route.
    pub(super) fn heirs(&self) -> impl Iterator<Item = &Key> {
        let heirs = self.partners().iter().filter(|partner| partner.wanted.is_some());
        heirs.map(|heir| &heir.route)
    }

    fn position(&self, id: &str) -> Result<usize, usize> {
        self.apis.binary_search_by(|(other, _)| (**other).cmp(id))
    }

    pub(super) fn get(&self, id: &str) -> Option<&Want> {
        Some(&self.apis.get(self.position(id).ok()?)?.1)
    }

    pub(super) fn set(&mut self, id: Arc<str>, want: Want) {
        match self.position(&id) {
            Ok(at) => {
                if let Some(slot) = self.apis.get_mut(at) {
                    *slot = (id, want);
                }
            }
            Err(at) => {
                let mut apis = Vec::from(std::mem::take(&mut self.apis));
                apis.reserve_exact(1);
                apis.insert(at, (id, want));
                self.apis = apis.into();
            }
        }
    }

    /// Replaces each want for which `change` returns another one.
    pub(super) fn update(&mut self, mut change: impl FnMut(&str, &Want) -> Option<Want>) {
        for (id, want) in &mut self.apis {
            if let Some(new) = change(id, want) {
                *want = new;
            }
        }
    }

    pub(super) fn wants(&self) -> impl Iterator<Item = (&Arc<str>, &Want)> {
        self.apis.iter().map(|(id, want)| (id, want))
    }

    pub(super) fn has(&self, want: &Want) -> bool {
        self.wants().any(|(_, other)| other == want)
    }

    /// Whether no member has anything to serve or to remove.
    pub(super) fn is_empty(&self) -> bool {
        self.wants().all(|(_, want)| *want == Want::Gone)
    }

    pub(super) fn present(&self) -> impl Iterator<Item = &Arc<PackedApi>> {
        self.wants().filter_map(|(_, want)| match want {
            Want::Present { api, .. } => Some(api),
            _ => None,
        })
    }

    pub(super) fn removals(&self) -> impl Iterator<Item = &Arc<str>> {
        let going = self
            .wants()
            .filter(|(_, want)| matches!(want, Want::Absent | Want::Owed));
        going.map(|(id, _)| id)
    }

    /// Wants a document in the Tyk `here`.
    pub(super) fn serve(&mut self, api: &Arc<PackedApi>, here: &str) {
        let mark = WantedVersion::of(api, &self.owner, here, 0).hash;
        let api = Arc::clone(api);
        self.set(Arc::clone(&api.id), Want::Present { api, mark });
    }

    /// Takes in a job. The ids that it does not name stay as they are, and unfinished removals go on.
    pub(super) fn apply_job(&mut self, job: &Job, connection: &Connection, here: &str) {
        let before = self.clone();
        let has_same_owner = *self.owner == job.owner;
        if !has_same_owner {
            self.owner = Arc::new(job.owner.clone());
        }
        let mut apis = Vec::from(std::mem::take(&mut self.apis));
        apis.retain(|(_, want)| *want != Want::Gone);
        self.apis = apis.into();
        self.update(|_, want| (*want == Want::Absent).then_some(Want::Owed));
        for id in &job.remove {
            let is_gone = before.get(id) == Some(&Want::Gone);
            self.set(
                id.as_str().into(),
                if is_gone { Want::Gone } else { Want::Absent },
            );
        }
        for api in &job.apis {
            match before.get(&api.id) {
                Some(Want::Present { api: old, mark }) if has_same_owner && old == api => {
                    // The old value would keep an old verdict in memory.
                    let (api, mark) = (Arc::clone(api), *mark);
                    self.set(Arc::clone(&old.id), Want::Present { api, mark });
                }
                _ => self.serve(api, here),
            }
        }
        if !job.apis.is_empty() || self.present().next().is_none() {
            let certificates = job.certificates.iter();
            self.certificates = certificates
                .map(|(id, used)| (id.as_str().into(), used.clone()))
                .collect();
        }
        let is_owed = |(_, id): &&(String, String)| self.get(id) == Some(&Want::Owed);
        let owed = before.wanted_elsewhere.iter().filter(is_owed);
        self.wanted_elsewhere = owed.chain(&job.wanted_elsewhere).cloned().collect();
        self.partners = (!job.partners.is_empty()).then(|| Arc::new(job.partners.clone()));
        self.context = Some(connection.context.clone());
        self.orphan = None;
        self.trust = match before.trust {
            Trust::Unasked if job.trusted => Trust::Vouched,
            Trust::Vouched if *self == before => Trust::Vouched,
            _ => Trust::Spent,
        };
    }

    /// Stops writing the documents, because the route has no job for this Tyk.
    pub(super) fn let_go(&mut self) {
        self.update(|_, want| match want {
            Want::Present { .. } => Some(Want::Keep),
            Want::Absent => Some(Want::Owed),
            _ => None,
        });
        self.certificates = Box::default();
        self.context = None;
        self.is_held = false;
    }

    /// Leaves the removals that the route need not ask for again to the background.
    pub(super) fn record_answer(&mut self, done: &Done) {
        let is_settled = |id: &str| matches!(done.remaining.get(id), None | Some(Trouble::Foreign { .. }));
        self.update(|id, want| (*want == Want::Absent && is_settled(id)).then_some(Want::Owed));
        self.partners.take_if(|_| done.is_clean());
    }

    /// Cuts a result down to the ids that the route has asked about.
    pub(super) fn select_asked(&self, mut done: Done) -> Done {
        done.troubled
            .retain(|id, _| matches!(self.get(id), Some(Want::Present { .. })));
        done.remaining.retain(|id, _| self.get(id) == Some(&Want::Absent));
        done
    }
}

/// The entries of all routes, and the connections that they use.
#[derive(Debug)]
pub(super) struct Desired {
    entries: BTreeMap<Key, Arc<Entry>>,
    /// The routes that are missing, or owe a removal.
    unfinished: BTreeSet<Key>,
    /// The routes whose entries may be incomplete: they have not been reconciled yet, or not since a document was found.
    pub(super) unplanned: BTreeSet<Key>,
    /// `unplanned` has received the routes of the cluster.
    pub(super) is_listed: bool,
    /// The present connection of each context. An older one no longer gets its credential.
    pub(super) connections: BTreeMap<Key, Arc<Connection>>,
    pub(super) latest: Arc<Connection>,
}

impl Desired {
    pub(super) fn new(connection: &Arc<Connection>) -> Self {
        Self {
            entries: BTreeMap::new(),
            unfinished: BTreeSet::new(),
            unplanned: BTreeSet::new(),
            is_listed: false,
            connections: [(connection.context.clone(), Arc::clone(connection))].into(),
            latest: Arc::clone(connection),
        }
    }

    pub(super) fn get(&self, route: &Key) -> Option<&Arc<Entry>> {
        self.entries.get(route)
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = &Arc<Entry>> {
        self.entries.values()
    }

    pub(super) fn list_unfinished(&self) -> Vec<Arc<Entry>> {
        let entries = self.unfinished.iter().filter_map(|route| self.get(route));
        entries.cloned().collect()
    }

    /// Whether every route has said what it wants.
    pub(super) fn is_complete(&self) -> bool {
        self.is_listed && self.unplanned.is_empty()
    }

    /// Stores an entry. That of a missing route ends with its last document.
    pub(super) fn store(&mut self, entry: Arc<Entry>) {
        let route = entry.route().clone();
        let is_over = entry.orphan.is_some() && entry.is_empty();
        if !is_over && (entry.orphan.is_some() || entry.has(&Want::Owed)) {
            self.unfinished.insert(route.clone());
        } else {
            self.unfinished.remove(&route);
        }
        match is_over {
            true => self.entries.remove(&route),
            false => self.entries.insert(route, entry),
        };
    }

    /// Counts the documents that wait for a restore of their routes.
    pub(super) fn count_spared(&self) -> usize {
        let unfinished = self.list_unfinished();
        let swept = unfinished
            .iter()
            .filter(|entry| entry.orphan == Some(OrphanOrigin::Swept));
        let wants = swept.flat_map(|entry| entry.wants());
        wants.filter(|(_, want)| **want == Want::Keep).count()
    }
}
