//! Schedules reads of the Secrets and ConfigMaps that verdicts refer to, once per version. Their metadata is watched; their
//! content is read by GET and not kept. No I/O, no clock.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use reconcile_kit::backoff::{Jitter, doubled};
use tokio::time::Instant;

use crate::objects::{Event, Key, Kind, Object};

/// First wait after a read that failed, and the longest one.
const RETRY_DELAYS: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(30));
/// The retry delay after a 403. Long, because an administrator must grant the permission.
const FORBIDDEN: Duration = Duration::from_secs(60);

/// The result of a read.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Read {
    /// The object and its resourceVersion.
    Found(Box<Object>, String),
    /// The API server knows no such object.
    NotFound,
    /// The permission is missing; holds the API server's message.
    Forbidden(String),
    /// A transient error.
    Failed(String),
}

#[derive(Debug, Default)]
struct ContentState {
    /// The version that the model knows, or that may not be read.
    version: Option<String>,
    /// The model knows its content, or why it has none.
    known: bool,
    /// Another process may have acted on a later version: the known one must not be used.
    is_withdrawn: bool,
    tried: bool,
    running: bool,
    failures: u32,
    due: Option<Instant>,
    forbidden: bool,
}

/// Updates that the feed must apply to the model.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Steps {
    pub(super) events: Vec<Event>,
    /// Objects to mark (`true`) or unmark as existing but unread.
    pub(super) unknown: Vec<(Kind, Key, bool)>,
}

/// Tracks which Secrets and ConfigMaps to read, and when.
#[derive(Debug)]
pub(super) struct Contents {
    entries: BTreeMap<(Kind, Key), ContentState>,
    jitter: Jitter,
}

/// Returns the resource name of a Secret or ConfigMap.
pub(super) fn plural(kind: Kind) -> &'static str {
    match kind {
        Kind::Secret => "secrets",
        _ => "configmaps",
    }
}

/// Whether `a` is older than `b`; unknown counts as older.
fn is_older(a: &str, b: &str) -> bool {
    match (a.parse::<u128>(), b.parse::<u128>()) {
        (Ok(a), Ok(b)) => a < b,
        _ => a != b,
    }
}

impl Contents {
    pub(super) fn new(jitter: Jitter) -> Self {
        Self {
            entries: BTreeMap::new(),
            jitter,
        }
    }

    /// Whether a verdict refers to the object.
    pub(super) fn is_referenced(&self, kind: Kind, key: &Key) -> bool {
        self.entries.contains_key(&(kind, key.clone()))
    }

    pub(super) fn named(&self) -> impl Iterator<Item = &(Kind, Key)> {
        self.entries.keys()
    }

    /// Replaces the set of referenced objects. `announced` returns the watched resourceVersion, or `None` if not found.
    pub(super) fn set_named(
        &mut self,
        named: &BTreeSet<(Kind, Key)>,
        announced: impl Fn(Kind, &Key) -> Option<String>,
        now: Instant,
    ) -> Steps {
        let mut steps = Steps::default();
        self.entries.retain(|(kind, key), entry| {
            let wanted = named.contains(&(*kind, key.clone()));
            if !wanted {
                if entry.known {
                    steps.events.push(Event::Gone(*kind, key.clone()));
                }
                steps.unknown.push((*kind, key.clone(), false));
            }
            wanted
        });
        for (kind, key) in named {
            if !self.is_referenced(*kind, key) {
                self.entries.insert((*kind, key.clone()), ContentState::default());
                let more = self.record_version(*kind, key, announced(*kind, key), now);
                steps.events.extend(more.events);
                steps.unknown.extend(more.unknown);
            }
        }
        steps
    }

    /// Records the resourceVersion in the watched metadata; `None` if the object was deleted.
    pub(super) fn record_version(
        &mut self,
        kind: Kind,
        key: &Key,
        version: Option<String>,
        now: Instant,
    ) -> Steps {
        let mut steps = Steps::default();
        let Some(entry) = self.entries.get_mut(&(kind, key.clone())) else {
            return steps;
        };
        match version {
            None => {
                if entry.known {
                    steps.events.push(Event::Gone(kind, key.clone()));
                }
                steps.unknown.push((kind, key.clone(), false));
                // `finish_read` handles the result of a read that is still running.
                *entry = ContentState {
                    running: entry.running,
                    ..ContentState::default()
                };
            }
            Some(version) => {
                let news = entry
                    .version
                    .as_ref()
                    .is_none_or(|known| is_older(known, &version));
                if news {
                    steps
                        .unknown
                        .push((kind, key.clone(), !entry.known || entry.is_withdrawn));
                    entry.due = Some(entry.due.map_or(now, |due| due.min(now)));
                }
            }
        }
        steps
    }

    /// Makes answers wait for every content whose latest version has not been read yet.
    pub(super) fn withdraw_outdated(&mut self) -> Steps {
        let mut steps = Steps::default();
        for ((kind, key), entry) in &mut self.entries {
            if entry.version.is_some() && (entry.running || entry.due.is_some()) {
                entry.is_withdrawn = true;
                steps.unknown.push((*kind, key.clone(), true));
            }
        }
        steps
    }

    /// Returns the reads that are due. The caller reports each result to [`Contents::finish_read`].
    pub(super) fn begin(&mut self, now: Instant) -> Vec<(Kind, Key)> {
        let due = self
            .entries
            .iter_mut()
            .filter(|(_, entry)| !entry.running && entry.due.is_some_and(|due| due <= now));
        due.map(|((kind, key), entry)| {
            entry.running = true;
            entry.due = None;
            (*kind, key.clone())
        })
        .collect()
    }

    /// When the next read is due.
    pub(super) fn next(&self) -> Option<Instant> {
        let idle = self.entries.values().filter(|entry| !entry.running);
        idle.filter_map(|entry| entry.due).min()
    }

    /// Whether the first read of some existing object is still outstanding.
    pub(super) fn has_untried_reads(&self) -> bool {
        self.entries
            .values()
            .any(|entry| !entry.tried && (entry.running || entry.due.is_some()))
    }

    /// Records the result of a read. `version` is the current resourceVersion in the watched metadata.
    pub(super) fn finish_read(
        &mut self,
        kind: Kind,
        key: &Key,
        read: Read,
        version: Option<String>,
        now: Instant,
    ) -> Steps {
        let mut steps = Steps::default();
        let Some(entry) = self.entries.get_mut(&(kind, key.clone())) else {
            return steps;
        };
        entry.running = false;
        entry.tried = true;
        let Some(announced) = version else {
            // The object was deleted during the read.
            entry.due = None;
            return steps;
        };
        let name = kind.as_str();
        match read {
            Read::Found(object, version) => {
                entry.is_withdrawn &= is_older(&version, &announced);
                if is_older(&version, &announced) {
                    // The object changed during the read.
                    entry.due = Some(now);
                }
                if std::mem::take(&mut entry.forbidden) || entry.failures > 0 {
                    tracing::info!(kind = name, object = %key, "the object can be read again");
                }
                (entry.version, entry.known, entry.failures) = (Some(version), true, 0);
                steps.events.push(Event::Seen(object));
                steps.unknown.push((kind, key.clone(), entry.is_withdrawn));
            }
            Read::Forbidden(message) => {
                let (namespace, plural) = (&key.namespace, plural(kind));
                if !std::mem::replace(&mut entry.forbidden, true) {
                    tracing::warn!(kind = name, object = %key, "the object may not be read and counts as missing: {message}");
                }
                (entry.version, entry.known, entry.is_withdrawn) = (None, true, false);
                entry.failures = entry.failures.saturating_add(1);
                entry.due = Some(now + self.jitter.around(FORBIDDEN, 0.2));
                let why = format!(
                    "cannot be read: the operator lacks the right get on {plural} in namespace {namespace}"
                );
                steps.events.push(Event::Unreadable(kind, key.clone(), why));
                steps.unknown.push((kind, key.clone(), false));
            }
            Read::NotFound | Read::Failed(_) => {
                if entry.failures == 0 {
                    let message = match &read {
                        Read::Failed(message) => message.as_str(),
                        // The watch still shows the object: either the watch or the read is stale.
                        _ => "not found, though it was announced",
                    };
                    tracing::warn!(kind = name, object = %key, "reading the object failed and will be retried: {message}");
                }
                let wait = doubled(RETRY_DELAYS.0, RETRY_DELAYS.1, entry.failures);
                entry.failures = entry.failures.saturating_add(1);
                entry.due = Some(now + self.jitter.around(wait, 0.2));
            }
        }
        steps
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::Secret;

    fn key() -> Key {
        Key::new("team", "login")
    }
    fn named() -> BTreeSet<(Kind, Key)> {
        [(Kind::Secret, key())].into()
    }
    fn found(version: &str) -> Read {
        let secret = Secret {
            key: key(),
            ..Secret::default()
        };
        Read::Found(Box::new(Object::Secret(secret)), version.to_owned())
    }
    fn at(version: &str) -> Option<String> {
        Some(version.to_owned())
    }
    fn contents() -> (Contents, Instant) {
        (Contents::new(Jitter::seeded(1)), Instant::now())
    }
    fn unknown(steps: &Steps) -> Option<bool> {
        steps.unknown.last().map(|(.., is)| *is)
    }

    #[tokio::test]
    async fn each_version_of_what_is_named_is_read_once() {
        // Given a Secret that is there and that an answer names
        let (mut contents, now) = contents();
        let steps = contents.set_named(&named(), |_, _| at("5"), now);
        // then nothing is known of it, and it is read at once
        assert_eq!(unknown(&steps), Some(true));
        assert!(contents.has_untried_reads());
        assert_eq!(contents.begin(now), [(Kind::Secret, key())]);
        assert_eq!(contents.begin(now), [], "one read at a time");
        // when it was read, then the model gets an event
        let steps = contents.finish_read(Kind::Secret, &key(), found("5"), at("5"), now);
        assert_eq!((steps.events.len(), unknown(&steps)), (1, Some(false)));
        assert!(!contents.has_untried_reads());
        // and neither the same version nor being named again reads it once more
        contents.record_version(Kind::Secret, &key(), at("5"), now);
        contents.set_named(&named(), |_, _| at("5"), now);
        assert_eq!((contents.begin(now), contents.next()), (vec![], None));
        // but a new version does, and what was known stays known meanwhile
        assert_eq!(
            unknown(&contents.record_version(Kind::Secret, &key(), at("6"), now)),
            Some(false)
        );
        assert_eq!(contents.begin(now).len(), 1);
        // even if it brings one that is announced later only
        contents.finish_read(Kind::Secret, &key(), found("8"), at("6"), now);
        contents.record_version(Kind::Secret, &key(), at("8"), now);
        assert_eq!(contents.begin(now), []);
    }

    #[tokio::test]
    async fn what_changed_while_it_was_read_is_read_again() {
        let (mut contents, now) = contents();
        contents.set_named(&named(), |_, _| at("5"), now);
        contents.begin(now);
        // Given a change during the read, when an old answer comes, then it is used and read again
        contents.record_version(Kind::Secret, &key(), at("9"), now);
        assert_eq!(contents.begin(now), [], "one at a time");
        let steps = contents.finish_read(Kind::Secret, &key(), found("5"), at("9"), now);
        assert_eq!(steps.events.len(), 1);
        assert_eq!(contents.begin(now).len(), 1);
        // Given that it goes during the read, then the answer is dropped and nothing is known
        let steps = contents.record_version(Kind::Secret, &key(), None, now);
        assert_eq!(steps.events, [Event::Gone(Kind::Secret, key())]);
        let steps = contents.finish_read(Kind::Secret, &key(), found("9"), None, now);
        assert_eq!(steps, Steps::default());
        assert_eq!(contents.next(), None);
    }

    #[tokio::test]
    async fn a_failed_read_keeps_what_was_known_and_is_tried_again() {
        let (mut contents, now) = contents();
        contents.set_named(&named(), |_, _| at("5"), now);
        contents.begin(now);
        // Given a first read that fails, then nothing is known, and it is due later
        let steps = contents.finish_read(Kind::Secret, &key(), Read::Failed("broke".into()), at("5"), now);
        assert_eq!(steps, Steps::default());
        assert!(
            !contents.has_untried_reads(),
            "readiness does not wait for the second try"
        );
        let next = contents.next().unwrap();
        assert!(next > now);
        assert_eq!(contents.begin(now), []);
        // when it is not found though announced, then the same, and later
        contents.begin(next);
        contents.finish_read(Kind::Secret, &key(), Read::NotFound, at("5"), next);
        assert!(contents.next().unwrap() - next > next - now);
        // when it is found, then a later failure leaves the model as it is
        let later = contents.next().unwrap();
        contents.begin(later);
        contents.finish_read(Kind::Secret, &key(), found("5"), at("5"), later);
        let steps = contents.record_version(Kind::Secret, &key(), at("6"), later);
        assert_eq!((steps.events.len(), unknown(&steps)), (0, Some(false)));
        contents.begin(later);
        let steps = contents.finish_read(Kind::Secret, &key(), Read::Failed("broke".into()), at("6"), later);
        assert_eq!(steps, Steps::default());
    }

    #[tokio::test]
    async fn without_the_right_it_counts_as_missing_and_the_right_is_named() {
        let (mut contents, now) = contents();
        contents.set_named(&named(), |_, _| at("5"), now);
        contents.begin(now);
        let steps = contents.finish_read(Kind::Secret, &key(), Read::Forbidden("no".into()), at("5"), now);
        let [Event::Unreadable(Kind::Secret, _, why)] = &steps.events[..] else {
            panic!("{steps:?}")
        };
        assert!(why.contains("get on secrets in namespace team"), "{why}");
        assert_eq!(unknown(&steps), Some(false));
        // It is tried again after a minute or so, and works then.
        let next = contents.next().unwrap();
        assert!(next - now > Duration::from_secs(40));
        contents.begin(next);
        let steps = contents.finish_read(Kind::Secret, &key(), found("5"), at("5"), next);
        assert!(matches!(steps.events[..], [Event::Seen(_)]));
    }

    #[tokio::test]
    async fn what_nobody_names_any_more_is_forgotten() {
        let (mut contents, now) = contents();
        contents.set_named(&named(), |_, _| at("5"), now);
        contents.begin(now);
        contents.finish_read(Kind::Secret, &key(), found("5"), at("5"), now);
        let steps = contents.set_named(&BTreeSet::new(), |_, _| None, now);
        assert_eq!(steps.events, [Event::Gone(Kind::Secret, key())]);
        contents.record_version(Kind::Secret, &key(), at("6"), now);
        assert_eq!((contents.begin(now), contents.named().count()), (vec![], 0));
    }
}
