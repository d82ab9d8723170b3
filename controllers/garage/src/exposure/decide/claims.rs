//! Gives a hostname on one Gateway or IngressClass to one namespace. The live children are the record, so nothing is stored.
//! Memory of one process; sends no request.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher as _},
    ops::RangeInclusive,
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use reconcile_kit::{
    Child,
    cache::{Change, Handle, Listener},
    run::WorkQueue,
};
use tokio::time::Instant;

use crate::{
    exposure::{
        ExposureKind,
        ingress::{class::IngressClasses, live::CLASS_ANNOTATION},
        observe::live_child::{ChildContent, LiveChild},
        site::{
            hostname::may_mean,
            resolved::{Parent, Resolved, Via},
        },
    },
    facts::{Bucket, NotReady, metadata::namespace_of, reference::name_wanted_alias},
};

/// How long a namespace keeps a hostname without a child in the cache. That covers a child on its way there, one that
/// another client has deleted, and a bucket that is renamed.
const RESERVATION: Duration = Duration::from_secs(15);

/// Where the requests for a hostname arrive.
#[derive(Clone, Copy, Hash)]
enum Entrance<'a> {
    /// Group, kind, namespace and name. The listeners of one parent are not told apart.
    Parent([&'a str; 4]),
    Class(&'a str),
    /// Every Ingress has this entrance too, for the buckets whose class is not known.
    AnyClass,
}

impl<'a> Entrance<'a> {
    fn of_parent(parent: &'a Parent) -> Self {
        Self::Parent([&parent.group, &parent.kind, &parent.namespace, &parent.name])
    }
}

/// The claim of a namespace to a hostname at an entrance. Digests take no allocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct HostClaim {
    place: u64,
    namespace: u64,
}

fn digest(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl HostClaim {
    fn new(namespace: &str, hostname: &str, entrance: Entrance<'_>) -> Self {
        Self {
            place: digest((hostname, entrance)),
            namespace: digest(namespace),
        }
    }

    /// Returns the range of the claims of all namespaces to the same place.
    fn of_all(self) -> RangeInclusive<Self> {
        Self { namespace: 0, ..self }..=Self {
            namespace: u64::MAX,
            ..self
        }
    }
}

/// Whether the spec of a bucket asks for a hostname.
fn asks_for(bucket: &Bucket, hostname: &str) -> bool {
    bucket.spec.website_exposure.as_ref().is_some_and(|exposure| {
        let listed = exposure.hostnames.as_deref().unwrap_or_default();
        let mut named = listed.iter().chain(&bucket.extra.additions().redirect_hostnames);
        named.any(|one| one == hostname)
            || (listed.is_empty() && may_mean(hostname, name_wanted_alias(bucket)))
    })
}

/// Lists the claims of a child whose hostnames its bucket has removed from the spec.
fn list_given_up(child: &LiveChild, buckets: &Handle<Bucket>) -> BTreeSet<HostClaim> {
    let owner = (child.object.controller()).and_then(|owner| {
        buckets
            .store()
            .get(namespace_of(&child.object.metadata), &owner.name)
    });
    owner.map_or_else(BTreeSet::new, |bucket| {
        list_held(child, |hostname| !asks_for(&bucket, hostname))
    })
}

/// Lists the claims that a live child holds to the hostnames that `selects` chooses.
fn list_held(child: &LiveChild, selects: impl Fn(&str) -> bool) -> BTreeSet<HostClaim> {
    let namespace = namespace_of(&child.object.metadata);
    let parents;
    let entrances: Vec<Entrance<'_>> = match child.content() {
        ChildContent::Ingress(ingress) => {
            let class = ingress.class.as_deref().or(ingress.annotated_class.as_deref());
            class
                .map(Entrance::Class)
                .into_iter()
                .chain([Entrance::AnyClass])
                .collect()
        }
        ChildContent::HttpRoute(route) => {
            parents = route.list_parents();
            parents.iter().map(Entrance::of_parent).collect()
        }
    };
    let mut held = BTreeSet::new();
    for hostname in child.hostnames().iter().filter(|hostname| selects(hostname)) {
        held.extend(
            entrances
                .iter()
                .map(|entrance| HostClaim::new(namespace, hostname, *entrance)),
        );
    }
    held
}

/// Lists the claims that the children of an exposure would hold, each with its hostname.
fn list_wanted<'a>(
    resolved: &'a Resolved,
    classes: &'a IngressClasses,
) -> impl Iterator<Item = (&'a str, HostClaim)> + Clone {
    let (class, parents) = match &resolved.via {
        Via::HttpRoute(settings) => (None, settings.parents.as_slice()),
        Via::Ingress(settings) => {
            let named = settings
                .class
                .as_ref()
                .or(resolved.annotations.get(CLASS_ANNOTATION));
            let class = named.map(String::as_str).or_else(|| classes.find_default());
            (Some(class.map_or(Entrance::AnyClass, Entrance::Class)), &[][..])
        }
    };
    let redirects = resolved
        .redirects
        .iter()
        .map(|one| (&one.hostnames, one.parents.as_slice()));
    let children = std::iter::once((&resolved.hostnames, parents)).chain(redirects);
    children.flat_map(move |(hostnames, parents)| {
        let entrances = class.into_iter().chain(parents.iter().map(Entrance::of_parent));
        entrances.flat_map(move |entrance| {
            let claim = move |hostname: &'a String| {
                (
                    hostname.as_str(),
                    HostClaim::new(&resolved.namespace, hostname, entrance),
                )
            };
            hostnames.iter().map(claim)
        })
    })
}

/// The answer to the claims of an exposure.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ClaimAnswer<'a> {
    /// The children may be written. Another namespace already serves the listed hostnames too.
    Granted(BTreeSet<&'a str>),
    /// Another namespace has this hostname.
    Taken {
        hostname: &'a str,
        /// When its reservation ends; `None` if it has a child.
        free_in: Option<Duration>,
    },
}

#[derive(Debug, Default)]
struct ClaimTable {
    is_ready: bool,
    /// The number of live children with each claim.
    held: BTreeMap<HostClaim, u32>,
    /// When each reservation ends.
    reserved: BTreeMap<HostClaim, Instant>,
    /// The claims that were refused since their place last changed hands.
    waiting: BTreeSet<HostClaim>,
    next_pruning: Option<Instant>,
}

impl ClaimTable {
    fn find_reservation_left(&self, claim: &HostClaim, now: Instant) -> Option<Duration> {
        Some(self.reserved.get(claim)?.duration_since(now)).filter(|left| !left.is_zero())
    }

    fn has_rival(&self, claim: HostClaim) -> bool {
        self.held.range(claim.of_all()).any(|(other, _)| *other != claim)
    }

    fn reserve(&mut self, claim: HostClaim, now: Instant) {
        if self.next_pruning.is_none_or(|due| due <= now) {
            self.reserved.retain(|_, end| *end > now);
            self.next_pruning = Some(now + RESERVATION);
        }
        self.reserved.insert(claim, now + RESERVATION);
    }

    /// Grants all claims or none.
    fn decide<'a>(
        &mut self,
        wanted: impl Iterator<Item = (&'a str, HostClaim)> + Clone,
        now: Instant,
    ) -> ClaimAnswer<'a> {
        for (hostname, claim) in wanted.clone() {
            if self.held.contains_key(&claim) || self.find_reservation_left(&claim, now).is_some() {
                continue;
            }
            let has_rival = self.has_rival(claim);
            let reservations = self.reserved.range(claim.of_all());
            let free_in = reservations
                .filter_map(|(other, _)| self.find_reservation_left(other, now))
                .max();
            if has_rival || free_in.is_some() {
                self.waiting.insert(claim);
                let free_in = if has_rival { None } else { free_in };
                return ClaimAnswer::Taken { hostname, free_in };
            }
        }
        let mut shared = BTreeSet::new();
        for (hostname, claim) in wanted {
            if self.has_rival(claim) {
                shared.insert(hostname);
            } else if !self.held.contains_key(&claim) {
                self.reserve(claim, now);
            }
        }
        ClaimAnswer::Granted(shared)
    }

    /// Records the change of a child. Returns the digests of the other namespaces that hold or await a changed place.
    fn replace(
        &mut self,
        old: &BTreeSet<HostClaim>,
        new: &BTreeSet<HostClaim>,
        given_up: &BTreeSet<HostClaim>,
        now: Instant,
    ) -> BTreeSet<u64> {
        let mut concerned = BTreeSet::new();
        for claim in old.symmetric_difference(new).copied() {
            let count = self.held.remove(&claim).unwrap_or_default();
            let count = if new.contains(&claim) {
                count + 1
            } else {
                count.saturating_sub(1)
            };
            if count > 0 {
                self.held.insert(claim, count);
                self.reserved.remove(&claim);
            } else if !given_up.contains(&claim) {
                self.reserve(claim, now);
            }
            let waiting = self.waiting.extract_if(claim.of_all(), |_| true);
            let holding = self.held.range(claim.of_all()).map(|(other, _)| *other);
            let others = waiting.chain(holding).filter(|other| *other != claim);
            concerned.extend(others.map(|other| other.namespace));
        }
        concerned
    }
}

/// The claims of the children of one kind.
#[derive(Clone, Debug, Default)]
pub(crate) struct HostClaims(Arc<Mutex<ClaimTable>>);

impl HostClaims {
    /// Answers the claims of an exposure, and reserves those that it grants. Fails until all children are known.
    pub(crate) fn claim<'a>(
        &self,
        resolved: &'a Resolved,
        classes: &'a IngressClasses,
    ) -> Result<ClaimAnswer<'a>, NotReady> {
        let mut table = self.0.lock();
        if !table.is_ready {
            return Err(NotReady(resolved.kind().as_str()));
        }
        Ok(table.decide(list_wanted(resolved, classes), Instant::now()))
    }

    /// Follows the children, and enqueues the buckets of each namespace that a change concerns.
    pub(crate) fn follow(
        &self,
        kind: ExposureKind,
        buckets: Handle<Bucket>,
        queue: WorkQueue<Bucket>,
    ) -> Listener<Child> {
        let this = self.clone();
        Box::new(move |change| {
            let (before, after) = match change {
                Change::Applied { old, new } => (old.as_ref(), Some(new)),
                Change::Deleted { old } => (Some(old), None),
                Change::Ready => return this.0.lock().is_ready = true,
                Change::Stopped => return *this.0.lock() = ClaimTable::default(),
            };
            let [before, after] = [before, after].map(|child| Some(LiveChild::new(kind, Arc::clone(child?))));
            let [old, new] = [&before, &after].map(|child| {
                child
                    .as_ref()
                    .map_or_else(BTreeSet::new, |child| list_held(child, |_| true))
            });
            let given_up = match &before {
                Some(child) if !old.is_subset(&new) => list_given_up(child, &buckets),
                _ => BTreeSet::new(),
            };
            let concerned = this.0.lock().replace(&old, &new, &given_up, Instant::now());
            if !concerned.is_empty() {
                queue.push_matching(&buckets.store(), |bucket| {
                    concerned.contains(&digest(namespace_of(&bucket.metadata)))
                });
            }
        })
    }
}
