//! Remembers writes until the cache shows them, versions that compared equal, and recent reverts of outside edits. Sends no
//! request; bounded by the number of children.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use tokio::time::Instant;

use super::compare::Fingerprint;
use crate::cache::{Change, Child, Listener};
use crate::kind::ApiKind;
use crate::per_object::PerObject;
use crate::request::is_older;

/// A write that never shows up in the cache is believed for this long.
const BELIEVED: Duration = Duration::from_secs(30);
/// More reverts than this within [`CONTEST_WINDOW`] make a contest.
const CONTEST_REVERTS: usize = 5;
/// See [`CONTEST_REVERTS`].
const CONTEST_WINDOW: Duration = Duration::from_secs(600);
/// Pause between two reverts of a contested child.
const CONTEST_PAUSE: Duration = Duration::from_secs(300);

/// The children of one owner, by kind and name. A list, because most owners have one child.
type OfOwner = Vec<(ApiKind, Box<str>, Remembered)>;

/// Remembers the writes to children. All reconciles of a controller share it.
// By owner, with an empty uid: a recreated owner must know of the writes that the cache does not show yet.
#[derive(Clone, Debug, Default)]
pub struct WriteMemory(PerObject<OfOwner>);

/// One child, from the side of one owner: two owners that want the same name share nothing here.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct ChildKey {
    pub kind: ApiKind,
    /// Namespace, of the child and of its owner.
    pub namespace: String,
    pub name: String,
    /// Name of the owner.
    pub owner: String,
}

/// The memory about one child.
#[derive(Clone, Debug, Default)]
pub(super) struct Remembered {
    /// The response to our last write, kept until the cache has caught up.
    pub written: Option<Box<Written>>,
    /// The uid that was deleted by us, while the cache still shows it, and for a while after.
    pub removed: Option<Box<Removed>>,
    /// The last version that matched the intent.
    pub equal: Option<Arc<Equal>>,
    /// The owner's uid, if another client removed the child and we have not recreated it.
    pub vanished: Option<String>,
    /// A removal failed, so the child may exist although no cache shows it.
    pub is_unremoved: bool,
    /// The owner's uid when the child last vanished.
    bereft: Option<String>,
    /// Times of reverts within the window: of edits, and of deletions.
    reverts: VecDeque<Instant>,
    /// The other field manager of a contest, once known.
    pub opponent: Option<String>,
}

/// A version of a child that matches an intent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Equal {
    pub uid: String,
    pub version: String,
    /// Hash of the intent.
    pub hash: Fingerprint,
    /// Hash of what the API server made of the intent (see [`rendering`](super::decide::rendering)), if it is known:
    /// the server spells some values in its own way.
    pub rendering: Option<Fingerprint>,
}

impl Remembered {
    /// Whether this object had this intent before.
    pub(super) fn has_applied(&self, uid: &str, hash: Fingerprint) -> bool {
        self.equal
            .as_ref()
            .is_some_and(|e| e.uid == uid && e.hash == hash)
    }

    /// Whether no write or removal still waits for the cache.
    fn is_settled(&self) -> bool {
        let recent = |at: Instant| at.elapsed() <= BELIEVED;
        !self.written.as_ref().is_some_and(|w| recent(w.at))
            && !self.removed.as_ref().is_some_and(|r| recent(r.at))
    }
}

/// An answer to a write.
#[derive(Clone, Debug)]
pub(super) struct Written {
    /// The object as the server returned it.
    pub live: Arc<Child>,
    /// Hash of the intent that was written.
    pub hash: Fingerprint,
    at: Instant,
}

/// An answer to a delete.
#[derive(Clone, Debug)]
pub(super) struct Removed {
    uid: String,
    at: Instant,
}

fn find_position(children: &OfOwner, key: &ChildKey) -> Option<usize> {
    children
        .iter()
        .position(|(kind, name, _)| **name == key.name && *kind == key.kind)
}

impl WriteMemory {
    fn find<R>(&self, key: &ChildKey, visit: impl FnOnce(&mut Remembered) -> R) -> Option<R> {
        self.0.with(&key.namespace, &key.owner, "", |children| {
            let position = find_position(children, key)?;
            Some(visit(&mut children.get_mut(position)?.2))
        })?
    }

    fn update(&self, key: &ChildKey, change: impl FnOnce(&mut Remembered)) {
        self.0.update(&key.namespace, &key.owner, "", |children| {
            let known = find_position(children, key).map(|position| children.swap_remove(position));
            let mut child =
                known.unwrap_or_else(|| (key.kind, key.name.as_str().into(), Remembered::default()));
            change(&mut child.2);
            children.reserve_exact(1);
            children.push(child);
        });
    }

    /// Returns the memory about a child, after dropping the writes that the cache has caught up with.
    pub(super) fn recall(&self, key: &ChildKey, cached: Option<&Child>) -> Remembered {
        let known = self.find(key, |entry| {
            if entry.written.as_ref().is_some_and(|w| {
                // Our version or a later one. An older version is the cache's past, whatever its uid.
                cached.is_some_and(|c| !is_older(c.version(), w.live.version())) || w.at.elapsed() > BELIEVED
            }) {
                entry.written = None;
            }
            if entry.removed.as_ref().is_some_and(|removed| {
                cached.is_some_and(|c| c.uid() != removed.uid) || removed.at.elapsed() > BELIEVED
            }) {
                entry.removed = None;
            }
            entry.clone()
        });
        known.unwrap_or_default()
    }

    pub(super) fn record_write(
        &self,
        key: &ChildKey,
        live: Arc<Child>,
        hash: Fingerprint,
        rendering: Option<Fingerprint>,
    ) {
        self.update(key, |entry| {
            entry.equal = Some(Arc::new(Equal {
                uid: live.uid().to_owned(),
                version: live.version().to_owned(),
                hash,
                rendering,
            }));
            (entry.removed, entry.vanished) = (None, None);
            entry.written = Some(Box::new(Written {
                live,
                hash,
                at: Instant::now(),
            }));
        });
    }

    /// Replaces the answer to a write by the cache's copy of the same version. In a burst, all writes precede the reconciles
    /// that forget them, and each child would be in memory twice.
    pub(super) fn share_cached(&self, key: &ChildKey, cached: &Arc<Child>) {
        self.find(key, |entry| {
            if let Some(written) = &mut entry.written
                && written.live.version() == cached.version()
            {
                written.live = Arc::clone(cached);
            }
        });
    }

    pub(super) fn record_equal(&self, key: &ChildKey, child: &Child, hash: Fingerprint) {
        self.update(key, |entry| {
            let before = entry.equal.take();
            let before = before.filter(|e| e.uid == child.uid() && e.hash == hash);
            entry.equal = Some(Arc::new(Equal {
                uid: child.uid().to_owned(),
                version: child.version().to_owned(),
                hash,
                rendering: before.and_then(|e| e.rendering),
            }));
        });
    }

    pub(super) fn record_removal(&self, key: &ChildKey, uid: &str) {
        let removed = Removed {
            uid: uid.to_owned(),
            at: Instant::now(),
        };
        self.update(key, |entry| {
            *entry = Remembered::default();
            entry.removed = Some(Box::new(removed));
        });
    }

    /// Records a failed removal: the next one asks the API server if the cache shows no child.
    pub(super) fn record_unremoved(&self, key: &ChildKey) {
        self.update(key, |entry| entry.is_unremoved = true);
    }

    /// Returns how long the next revert must wait, if the child is contested. A contest ends after [`CONTEST_WINDOW`]
    /// without a revert.
    pub(super) fn find_contest_pause(&self, key: &ChildKey) -> Option<Duration> {
        let now = Instant::now();
        self.find(key, |entry| {
            let since = |at: Option<&Instant>| at.map(|at| now.duration_since(*at));
            if since(entry.reverts.back()).is_some_and(|since| since > CONTEST_WINDOW) {
                entry.reverts.clear();
            }
            if entry.reverts.len() >= CONTEST_REVERTS {
                let waited = since(entry.reverts.back())?;
                return (waited < CONTEST_PAUSE).then(|| CONTEST_PAUSE - waited);
            }
            while since(entry.reverts.front()).is_some_and(|since| since > CONTEST_WINDOW) {
                entry.reverts.pop_front();
            }
            entry.opponent = None;
            None
        })?
    }

    /// Records that an outside edit or deletion was reverted. A failed write does not count: an API server outage is not a
    /// competing writer.
    pub(super) fn record_revert(&self, key: &ChildKey) {
        self.update(key, |entry| {
            entry.reverts.push_back(Instant::now());
            if entry.reverts.len() > CONTEST_REVERTS {
                entry.reverts.pop_front();
            }
        });
    }

    pub(super) fn set_opponent(&self, key: &ChildKey, manager: &str) {
        self.update(key, |entry| entry.opponent = Some(manager.to_owned()));
    }

    pub(super) fn forget(&self, key: &ChildKey) {
        self.0.remove_if(&key.namespace, &key.owner, |_, children| {
            children.retain(|(kind, name, _)| **name != key.name || *kind != key.kind);
            children.is_empty()
        });
    }

    /// Forgets children of this owner that its plan no longer names, once the cache has caught up with them: names that
    /// change with the spec would pile up for as long as the owner lives. `planned` is how many children the plan has.
    pub(super) fn keep_planned(
        &self,
        namespace: &str,
        owner: &str,
        planned: usize,
        is_planned: impl Fn(&ApiKind, &str) -> bool,
    ) {
        self.0.remove_if(namespace, owner, |_, children| {
            if children.len() > planned {
                children.retain(|(kind, name, entry)| is_planned(kind, name) || !entry.is_settled());
            }
            children.is_empty()
        });
    }

    pub(super) fn forget_owner(&self, namespace: &str, owner: &str) {
        self.0.remove(namespace, owner);
    }

    /// A listener for the watch of a child kind; add it **before** the one that triggers owners. Without it a child that
    /// vanishes before its owner was looked at again would be believed in (no cache shows it, and it was written), and
    /// nothing would ever look again.
    pub fn follow(&self, kind: ApiKind) -> Listener<Child> {
        let memory = self.clone();
        Box::new(move |change| {
            let (Change::Deleted { old: child } | Change::Applied { new: child, .. }) = change else {
                return;
            };
            let Some(owner) = child.controller() else { return };
            let key = ChildKey {
                kind,
                namespace: child.metadata.namespace.clone().unwrap_or_default(),
                name: child.metadata.name.clone().unwrap_or_default(),
                owner: owner.name.clone(),
            };
            if matches!(change, Change::Applied { .. }) {
                return memory.share_cached(&key, child);
            }
            // Keep the record of a child that we have recreated since; the cache is behind.
            let later = |e: &Remembered| e.written.as_ref().is_some_and(|w| w.live.uid() != child.uid());
            // Our own delete has completed, so the controller need not confirm it with the API server.
            let ours = |e: &Remembered| e.removed.as_ref().is_some_and(|r| r.uid == child.uid());
            memory.find(&key, |entry| {
                if later(entry) || ours(entry) {
                    return;
                }
                // A recreated owner does not inherit the contest.
                let same = entry.bereft.as_ref().is_none_or(|uid| *uid == owner.uid);
                let reverts = std::mem::take(&mut entry.reverts);
                *entry = Remembered {
                    vanished: Some(owner.uid.clone()),
                    bereft: Some(owner.uid.clone()),
                    reverts: if same { reverts } else { VecDeque::new() },
                    ..Remembered::default()
                };
            });
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    impl WriteMemory {
        fn len(&self) -> usize {
            ["o", "other"]
                .iter()
                .filter_map(|owner| self.0.with("ns", owner, "", |children| children.len()))
                .sum()
        }
        fn is_empty(&self) -> bool {
            self.0.count() == 0
        }
    }

    fn child(uid: &str, version: &str) -> Arc<Child> {
        Arc::new(Child::from_value(json!({"metadata": {"uid": uid, "resourceVersion": version}})).unwrap())
    }
    fn key() -> ChildKey {
        ChildKey {
            kind: ApiKind::new("g", "v1", "K", "ks"),
            namespace: "ns".into(),
            name: "n".into(),
            owner: "o".into(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_end_of_what_we_deleted_is_known_and_that_of_others_is_not() {
        let memory = WriteMemory::default();
        let kind = key().kind;
        let gone = |uid: &str| {
            let owner =
                json!([{"apiVersion": "g/v1", "kind": "O", "name": "o", "uid": "x", "controller": true}]);
            let old =
                json!({"metadata": {"namespace": "ns", "name": "n", "uid": uid, "ownerReferences": owner}});
            memory.follow(kind)(&Change::Deleted {
                old: Arc::new(Child::from_value(old).unwrap()),
            });
            memory.recall(&key(), None).removed.is_some()
        };
        memory.record_removal(&key(), "u");
        assert!(gone("u"), "no request is needed");
        assert!(!gone("other"));
        memory.record_removal(&key(), "u");
        tokio::time::advance(BELIEVED + Duration::from_secs(1)).await;
        assert!(memory.recall(&key(), None).removed.is_none(), "for a while only");
    }

    #[tokio::test(start_paused = true)]
    async fn a_write_is_believed_until_the_cache_shows_it_or_time_is_up() {
        let memory = WriteMemory::default();
        let remembered = |cached: Option<&Child>| memory.recall(&key(), cached).written.is_some();
        memory.record_write(&key(), child("u", "10"), [0; 16], None);
        assert!(remembered(None), "not in the cache yet");
        assert!(remembered(Some(&child("u", "9"))), "the cache is older");
        assert!(!remembered(Some(&child("u", "10"))), "the cache has caught up");
        memory.record_write(&key(), child("u", "10"), [0; 16], None);
        assert!(!remembered(Some(&child("u", "11"))), "the cache is newer");
        memory.record_write(&key(), child("u", "10"), [0; 16], None);
        assert!(
            remembered(Some(&child("predecessor", "3"))),
            "the cache still shows the one before"
        );
        assert!(
            !remembered(Some(&child("successor", "12"))),
            "replaced by another object"
        );
        memory.record_write(&key(), child("u", "10"), [0; 16], None);
        tokio::time::advance(BELIEVED + Duration::from_secs(1)).await;
        assert!(!remembered(None));
    }

    #[tokio::test(start_paused = true)]
    async fn the_sixth_revert_within_ten_minutes_waits() {
        let memory = WriteMemory::default();
        for _ in 0..CONTEST_REVERTS {
            assert_eq!(memory.find_contest_pause(&key()), None);
            memory.record_revert(&key());
            tokio::time::advance(Duration::from_secs(10)).await;
        }
        let wait = memory.find_contest_pause(&key()).expect("contested");
        assert_eq!(wait, CONTEST_PAUSE - Duration::from_secs(10));
        tokio::time::advance(wait).await;
        assert_eq!(
            memory.find_contest_pause(&key()),
            None,
            "one more revert after the pause"
        );
        memory.record_revert(&key());
        assert!(memory.find_contest_pause(&key()).is_some());
        tokio::time::advance(CONTEST_WINDOW + Duration::from_secs(1)).await;
        assert_eq!(
            memory.find_contest_pause(&key()),
            None,
            "a quiet window ends the contest"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_revert_that_never_happened_makes_no_contest() {
        let memory = WriteMemory::default();
        for _ in 0..20 {
            assert_eq!(memory.find_contest_pause(&key()), None);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn what_we_deleted_counts_as_gone_while_the_cache_still_shows_it() {
        let memory = WriteMemory::default();
        let removed = |cached: Option<&Child>| memory.recall(&key(), cached).removed.is_some();
        memory.record_removal(&key(), "u");
        assert!(removed(Some(&child("u", "10"))));
        assert!(!removed(Some(&child("successor", "12"))));
        memory.record_removal(&key(), "u");
        tokio::time::advance(BELIEVED + Duration::from_secs(1)).await;
        assert!(!removed(Some(&child("u", "10"))), "the delete did not take");
    }

    fn deleted(uid: &str) -> Change<Child> {
        let old = json!({"metadata": {"uid": uid, "resourceVersion": "9", "namespace": "ns", "name": "n",
            "ownerReferences": [{"apiVersion": "g/v1", "kind": "O", "name": "o", "uid": "U", "controller": true}]}});
        Change::Deleted {
            old: Arc::new(Child::from_value(old).unwrap()),
        }
    }

    #[tokio::test]
    async fn a_child_that_vanished_is_not_believed_in_and_a_later_one_is() {
        let memory = WriteMemory::default();
        let listener = memory.follow(key().kind);
        memory.record_write(&key(), child("u", "10"), [0; 16], None);
        listener(&deleted("predecessor"));
        assert!(memory.recall(&key(), None).written.is_some());
        listener(&deleted("u"));
        let known = memory.recall(&key(), None);
        assert!(known.written.is_none() && known.equal.is_none());
        assert_eq!(known.vanished.as_deref(), Some("U"));
        memory.record_write(&key(), child("v", "12"), [0; 16], None);
        assert!(memory.recall(&key(), None).vanished.is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn who_deletes_a_child_again_and_again_is_an_opponent_like_one_who_edits_it() {
        let memory = WriteMemory::default();
        let listener = memory.follow(key().kind);
        for n in 0..CONTEST_REVERTS {
            memory.record_write(&key(), child("u", &n.to_string()), [0; 16], None);
            listener(&deleted("u"));
            assert_eq!(memory.find_contest_pause(&key()), None, "deletion {n}");
            memory.record_revert(&key());
        }
        memory.record_write(&key(), child("u", "99"), [0; 16], None);
        listener(&deleted("u"));
        assert_eq!(memory.find_contest_pause(&key()), Some(CONTEST_PAUSE));
    }

    #[tokio::test(start_paused = true)]
    async fn names_that_the_plan_no_longer_has_are_forgotten_once_the_cache_knows() {
        let memory = WriteMemory::default();
        let named = |name: usize| ChildKey {
            name: name.to_string(),
            ..key()
        };
        for n in 0..100 {
            memory.record_write(&named(n), child("u", "10"), [0; 16], None);
            memory.record_removal(&named(n.saturating_sub(1)), "u");
            memory.keep_planned("ns", "o", 1, |_, name| name == n.to_string());
            tokio::time::advance(Duration::from_secs(20)).await;
        }
        assert!(memory.len() <= 3, "{} names", memory.len());
        memory.keep_planned("ns", "another", 0, |_, _| false);
        assert!(!memory.is_empty());
        tokio::time::advance(BELIEVED + Duration::from_secs(1)).await;
        memory.keep_planned("ns", "o", 0, |_, _| false);
        assert!(memory.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_contest_that_goes_on_stays_one_and_needs_no_second_burst() {
        let memory = WriteMemory::default();
        let mut reverts = 0;
        for _ in 0..3_600 {
            if memory.find_contest_pause(&key()).is_none() {
                memory.record_revert(&key());
                reverts += 1;
            }
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        assert!(reverts <= CONTEST_REVERTS + 12, "{reverts} in an hour");
    }

    #[tokio::test]
    async fn an_owner_that_went_takes_its_children_out_of_memory() {
        let memory = WriteMemory::default();
        let other = ChildKey {
            owner: "other".into(),
            ..key()
        };
        memory.record_write(&key(), child("u", "10"), [0; 16], None);
        memory.record_write(&other, child("v", "11"), [0; 16], None);
        memory.forget_owner("ns", "o");
        assert_eq!(memory.len(), 1);
        assert!(memory.recall(&other, None).written.is_some());
    }
}
