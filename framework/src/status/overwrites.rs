//! Backs off when another client keeps overwriting a status. Distinguishes an overwrite from a change in our own report, and
//! computes the delay of the next rewrite. Without this, two operators that disagree about one object would write in turns
//! endlessly. State is in memory, only for objects whose status was written; no I/O, and the caller supplies the time.

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    time::Duration,
};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition as MetaCondition;
use serde_json::Value;
use tokio::time::Instant;

use super::{
    change::LiveStatus,
    condition::{Transition, find},
    contract::StatusContract,
};
use crate::backoff::doubled;
use crate::per_object::PerObject;
use crate::request::ObjectId;
use crate::status::report::{Report, StatusField};

/// The number of overwrites that are corrected without delay, because they may be a mistake by a user or a tool.
const FREE_REWRITES: u32 = 2;
/// The next one waits this long since the last write, each further one twice as long.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(600);
/// The back-off resets once a write has survived this long, and twice the current pause. Twice, because each of two writers
/// with the same back-off sees its write survive about one pause.
const CALM: Duration = Duration::from_secs(60);
/// The number of our latest decisions that are remembered for one generation.
const DECISIONS: usize = 4;

/// Parts of status, each by name with a hash of its content: conditions, and the fields that a report names.
pub(crate) type PartHashes = Box<[(&'static str, u64)]>;

/// A report that is about to be written.
#[derive(Clone, Debug)]
pub(crate) struct PendingReport {
    /// Hash of the report.
    decision: u64,
    /// The live content of the parts that the report names.
    live: PartHashes,
}

/// The status after a write.
#[derive(Debug)]
pub(crate) struct WrittenStatus<'a> {
    pub(crate) parts: PartHashes,
    /// See [`hash_conditions`].
    pub(crate) conditions: Box<[Option<u64>]>,
    pub(crate) version: &'a str,
}

/// Whether and when a report may be written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Permit {
    pub(crate) wait: Option<Duration>,
    /// We wrote this report before, and another client has overwritten it since.
    pub(crate) is_rewrite: bool,
    /// Set once per contest.
    pub(crate) should_warn: bool,
    /// Our last report for each condition type of the contract; set if another client has written since.
    pub(crate) conditions: Option<Box<[Option<u64>]>>,
}

/// The write histories of all objects of one contract.
// The map gets an empty uid: each object has a record, and the hash in the record is an eighth of the size. Boxed,
// or each spare slot would have the size of a record.
#[derive(Clone, Debug, Default)]
pub(crate) struct Overwrites(PerObject<Box<WriteHistory>>);

#[derive(Debug)]
struct WriteHistory {
    uid: u64,
    generation: Option<i64>,
    /// The latest decisions about this generation; the last one is what we wrote last.
    decisions: Vec<u64>,
    /// The status after our last write.
    left: PartHashes,
    version: u64,
    conditions: Box<[Option<u64>]>,
    written: Instant,
    /// When the uncorrected overwrite was first seen.
    seen: Option<Instant>,
    /// Corrections since the last reset.
    rewrites: u32,
    has_warned: bool,
}

pub(super) fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// The delay before the next rewrite, given the number of rewrites so far.
fn compute_pause(rewrites: u32) -> Duration {
    match rewrites.checked_sub(FREE_REWRITES) {
        None => Duration::ZERO,
        Some(n) => doubled(FIRST_PAUSE, LONGEST_PAUSE, n),
    }
}

impl PendingReport {
    pub(crate) fn new(contract: &StatusContract, report: &Report, live: &LiveStatus) -> Self {
        let content = (&report.conditions, report.keep_conditions, &report.fields);
        Self {
            decision: hash(format!("{content:?}")),
            live: hash_parts(contract, report, live),
        }
    }
}

/// Hashes the parts of a status that a report names.
pub(crate) fn hash_parts(contract: &StatusContract, report: &Report, live: &LiveStatus) -> PartHashes {
    let ours = contract
        .conditions
        .iter()
        .filter_map(|type_| find(&live.conditions, type_));
    let conditions: Vec<_> = ours
        .map(|c| (&c.type_, &c.status, &c.reason, &c.message, c.observed_generation))
        .collect();
    let fields = report.fields.iter().map(|(name, field)| {
        let content = match (live.fields.get(name), field) {
            (Some(Value::Array(list)), StatusField::Entries(entries)) => {
                Some(strip_times(&entries.share(list, contract.conditions)))
            }
            (value, _) => value.cloned(),
        };
        (*name, hash(content.map(|c| c.to_string())))
    });
    std::iter::once(("conditions", hash(conditions)))
        .chain(fields)
        .collect()
}

/// Hashes the condition of each type in the contract.
pub(crate) fn hash_conditions(contract: &StatusContract, conditions: &[MetaCondition]) -> Box<[Option<u64>]> {
    let types = contract.conditions.iter();
    let conditions =
        types.map(|type_| find(conditions, type_).map(|c| hash((c.status.as_str(), c.reason.as_str()))));
    conditions.collect()
}

/// Keeps only transitions from our own last report, not those from another client's overwrite.
pub(crate) fn keep_own(
    contract: &StatusContract,
    conditions: &[Option<u64>],
    transitions: &mut Vec<Transition>,
) {
    transitions.retain(|t| {
        let place = contract.conditions.iter().position(|type_| *type_ == t.type_);
        let before = place.and_then(|place| conditions.get(place).copied().flatten());
        before
            != t.status
                .as_ref()
                .map(|status| hash((status.as_str(), t.reason.as_str())))
    });
}

/// A status body without its transition times.
pub(crate) fn strip_times(body: &Value) -> Value {
    match body {
        Value::Object(map) => {
            let kept = map.iter().filter(|(key, _)| *key != "lastTransitionTime");
            let kept = kept.map(|(key, value)| (key.clone(), strip_times(value)));
            Value::Object(kept.collect())
        }
        Value::Array(list) => list.iter().map(strip_times).collect(),
        other => other.clone(),
    }
}

impl WriteHistory {
    fn ask_permit(&mut self, generation: Option<i64>, pending: &PendingReport, now: Instant) -> Permit {
        if self.generation != generation {
            self.generation = generation;
            self.decisions.clear();
            self.reset_backoff();
        }
        let live = |name| pending.live.iter().find(|(other, _)| *other == name);
        let overwritten = self
            .left
            .iter()
            .any(|(name, left)| live(*name).is_some_and(|(_, now)| now != left));
        let conditions = overwritten.then(|| self.conditions.clone());
        // A new report never waits, nor does a change of a status that is still our own.
        let is_last = self.decisions.last() == Some(&pending.decision);
        if !self.decisions.contains(&pending.decision) || !(overwritten || is_last) {
            return Permit {
                conditions,
                ..Permit::default()
            };
        }
        let due = self.written + compute_pause(self.rewrites);
        // An old overwrite that we never had to correct was undone by its author.
        let seen = self
            .seen
            .filter(|seen| now <= due.max(*seen) + CALM)
            .unwrap_or(now);
        self.seen = Some(seen);
        if seen.duration_since(self.written) >= CALM.max(2 * compute_pause(self.rewrites)) {
            self.reset_backoff();
        }
        let wait = (self.written + compute_pause(self.rewrites)).saturating_duration_since(now);
        let should_warn = self.rewrites >= FREE_REWRITES && !self.has_warned;
        self.has_warned |= should_warn;
        Permit {
            wait: (!wait.is_zero()).then_some(wait),
            is_rewrite: true,
            should_warn,
            conditions,
        }
    }

    fn reset_backoff(&mut self) {
        (self.rewrites, self.has_warned) = (0, false);
    }
}

impl Overwrites {
    fn find<R>(&self, id: ObjectId<'_>, visit: impl FnOnce(&mut WriteHistory) -> R) -> Option<R> {
        let visit = |record: &mut Box<WriteHistory>| (record.uid == hash(id.uid)).then(|| visit(record));
        self.0.with(id.namespace, id.name, "", visit)?
    }

    pub(crate) fn ask_permit(&self, id: ObjectId<'_>, pending: &PendingReport, now: Instant) -> Permit {
        self.find(id, |record| record.ask_permit(id.generation, pending, now))
            .unwrap_or_default()
    }

    /// Whether our last report is stored although it compares as different: the API server normalises a value or adds a
    /// default, or the cached type loses a field. `version` is the cached one; at the version of our write, any content is
    /// ours.
    pub(crate) fn is_stored(&self, id: ObjectId<'_>, pending: &PendingReport, version: Option<&str>) -> bool {
        let is_stored = self.find(id, |record| {
            if record.generation != id.generation || record.decisions.last() != Some(&pending.decision) {
                return false;
            }
            if version.is_some_and(|version| hash(version) == record.version) {
                record.left.clone_from(&pending.live);
            }
            record.left == pending.live
        });
        is_stored == Some(true)
    }

    pub(crate) fn record_write(
        &self,
        id: ObjectId<'_>,
        pending: &PendingReport,
        is_rewrite: bool,
        left: WrittenStatus,
        now: Instant,
    ) {
        let mut new = WriteHistory {
            uid: hash(id.uid),
            generation: id.generation,
            decisions: vec![pending.decision],
            left: left.parts,
            version: hash(left.version),
            conditions: left.conditions,
            written: now,
            seen: None,
            rewrites: 0,
            has_warned: false,
        };
        let replaced = self.find(id, |old| {
            old.decisions.retain(|decisions| *decisions != pending.decision);
            if old.decisions.len() >= DECISIONS {
                old.decisions.remove(0);
            }
            new.decisions = [old.decisions.as_slice(), &[pending.decision]].concat();
            new.rewrites = old.rewrites.saturating_add(u32::from(is_rewrite));
            (new.generation, new.has_warned) = (old.generation, old.has_warned);
            std::mem::swap(old, &mut new);
        });
        if replaced.is_none() {
            self.0.insert(id.namespace, id.name, "", Box::new(new));
        }
    }

    pub(crate) fn forget(&self, namespace: &str, name: &str) {
        self.0.remove(namespace, name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ABOUT: ObjectId<'_> = ObjectId {
        namespace: "ns",
        name: "n",
        uid: "u",
        generation: Some(1),
    };

    /// A process that reports on one object. The live status is a number: the decision that was written last.
    struct Process {
        contests: Overwrites,
        now: Instant,
    }

    impl Process {
        fn begin() -> Self {
            Self {
                contests: Overwrites::default(),
                now: Instant::now(),
            }
        }
        fn pending(decision: u64, live: u64) -> PendingReport {
            PendingReport {
                decision,
                live: Box::new([("conditions", live)]),
            }
        }
        fn ask_permit(&self, decision: u64, live: u64) -> Permit {
            self.contests
                .ask_permit(ABOUT, &Self::pending(decision, live), self.now)
        }
        /// Says it, waiting as long as has to be; how long that was, in seconds, and what was judged first.
        fn say(&mut self, decision: u64, live: u64) -> (u64, Permit) {
            let first = self.ask_permit(decision, live);
            let begun = self.now;
            let mut judged = first.clone();
            while let Some(wait) = judged.wait {
                self.now += wait;
                judged = self.ask_permit(decision, live);
            }
            let left = WrittenStatus {
                parts: Box::new([("conditions", decision)]),
                conditions: Box::new([Some(decision)]),
                version: "7",
            };
            let pending = Self::pending(decision, live);
            self.contests
                .record_write(ABOUT, &pending, judged.is_rewrite, left, self.now);
            ((self.now - begun).as_secs(), first)
        }
        fn pass(&mut self, seconds: u64) {
            self.now += Duration::from_secs(seconds);
        }
    }

    const THEIRS: u64 = 99;

    #[test]
    fn two_overwritings_are_mended_at_once_and_the_third_is_told_and_waits_twice_as_long_each_time() {
        let mut us = Process::begin();
        assert_eq!(us.say(1, 0), (0, Permit::default()));
        let conditions: Vec<_> = (0..14).map(|_| us.say(1, THEIRS)).collect();
        let waits: Vec<u64> = conditions.iter().map(|(wait, _)| *wait).collect();
        assert_eq!(waits, [0, 0, 1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 600, 600]);
        let has_warned: Vec<usize> = (0..14).filter(|n| conditions[*n].1.should_warn).collect();
        assert_eq!(has_warned, [2], "once");
        assert!(conditions.iter().all(|(_, judged)| judged.is_rewrite));
    }

    #[test]
    fn a_change_of_our_own_mind_is_never_held_back_however_quick() {
        let mut us = Process::begin();
        us.say(1, 0);
        for round in 0..50_u64 {
            // what stands is what we said last
            let (decision, live) = (1 + (round + 1) % 2, 1 + round % 2);
            assert_eq!(us.say(decision, live), (0, Permit::default()), "round {round}");
        }
    }

    #[test]
    fn news_go_out_at_once_even_in_a_contest_and_do_not_end_it() {
        let mut us = Process::begin();
        us.say(1, 0);
        for _ in 0..6 {
            us.say(1, THEIRS);
        }
        let (wait, judged) = us.say(2, THEIRS);
        assert_eq!((wait, judged.is_rewrite), (0, false));
        assert_eq!(
            judged.conditions,
            Some(Box::from([Some(1)])),
            "compared with our own last word"
        );
        assert_eq!(us.say(2, THEIRS).0, 16, "the pause goes on");
        assert_eq!(us.say(1, THEIRS).0, 32, "a word that was said before is no news");
    }

    #[test]
    fn a_word_stands_in_the_servers_spelling_and_in_no_other() {
        let mut us = Process::begin();
        let is_stored = |us: &Process, decision, live, version| {
            us.contests
                .is_stored(ABOUT, &Process::pending(decision, live), version)
        };
        us.say(1, 0);
        assert!(
            is_stored(&us, 1, 1, None) && !is_stored(&us, 1, THEIRS, None) && !is_stored(&us, 2, 1, None)
        );
        // At the version of our write, what stands is ours; from then on so it is at others.
        assert!(is_stored(&us, 1, 5, Some("7")) && is_stored(&us, 1, 5, Some("8")));
        assert!(!is_stored(&us, 1, 1, Some("8")));
        let id = ObjectId {
            generation: Some(2),
            ..ABOUT
        };
        assert!(!us.contests.is_stored(id, &Process::pending(1, 5), None));
    }

    #[test]
    fn a_new_generation_begins_anew() {
        let mut us = Process::begin();
        us.say(1, 0);
        for _ in 0..6 {
            us.say(1, THEIRS);
        }
        let pending = Process::pending(1, THEIRS);
        let id = ObjectId {
            generation: Some(2),
            ..ABOUT
        };
        let judged = us.contests.ask_permit(id, &pending, us.now);
        assert_eq!((judged.wait, judged.is_rewrite), (None, false));
        let another = ObjectId { uid: "v", ..ABOUT };
        assert_eq!(
            us.contests.ask_permit(another, &pending, us.now),
            Permit::default()
        );
    }

    #[test]
    fn what_stood_long_enough_is_calm_again() {
        let mut us = Process::begin();
        us.say(1, 0);
        let mistake = |us: &mut Process| {
            us.pass(60);
            us.say(1, THEIRS)
        };
        for _ in 0..10 {
            let (wait, judged) = mistake(&mut us);
            assert_eq!(
                (wait, judged.should_warn),
                (0, false),
                "now and then is no contest"
            );
        }
        for _ in 0..9 {
            us.say(1, THEIRS);
        }
        // The present pause is 256 s now.
        us.pass(511);
        assert!(us.ask_permit(1, THEIRS).wait.is_none() && !us.ask_permit(1, THEIRS).should_warn);
        us.say(1, THEIRS);
        us.pass(1024);
        let (wait, judged) = us.say(1, THEIRS);
        assert_eq!((wait, judged.should_warn), (0, false));
        assert_eq!(us.say(1, THEIRS).0, 0, "counted from the start");
        assert!(us.say(1, THEIRS).1.should_warn, "and told again");
    }

    #[test]
    fn an_overwriting_that_was_undone_by_whoever_did_it_is_not_counted_as_seen_for_ever() {
        let mut us = Process::begin();
        us.say(1, 0);
        for _ in 0..4 {
            us.say(1, THEIRS);
        }
        assert!(us.ask_permit(1, THEIRS).wait.is_some());
        // It was taken back before the pause was over, so nothing was written; an hour later a user errs.
        us.pass(3600);
        let (wait, judged) = us.say(1, THEIRS);
        assert_eq!((wait, judged.should_warn), (0, false));
        assert_eq!(us.say(1, THEIRS).0, 0);
    }

    #[test]
    fn a_field_that_only_one_of_two_words_names_is_not_compared() {
        let contests = Overwrites::default();
        let now = Instant::now();
        let pending = |decision, live: &[(&'static str, u64)]| PendingReport {
            decision,
            live: live.into(),
        };
        let say = |pending: &PendingReport, left: &[(&'static str, u64)]| {
            let judged = contests.ask_permit(ABOUT, pending, now);
            let left = WrittenStatus {
                parts: left.into(),
                conditions: Box::default(),
                version: "",
            };
            contests.record_write(ABOUT, pending, judged.is_rewrite, left, now);
            judged
        };
        say(
            &pending(1, &[("conditions", 0), ("parents", 0)]),
            &[("conditions", 1), ("parents", 1)],
        );
        say(&pending(2, &[("conditions", 1)]), &[("conditions", 2)]);
        let back = say(
            &pending(1, &[("conditions", 2), ("parents", 7)]),
            &[("conditions", 1)],
        );
        assert_eq!(back, Permit::default());
    }

    #[test]
    fn who_is_gone_is_forgotten() {
        let mut us = Process::begin();
        us.say(1, 0);
        us.contests.forget("ns", "n");
        assert_eq!(us.contests.0.count(), 0);
    }
}
