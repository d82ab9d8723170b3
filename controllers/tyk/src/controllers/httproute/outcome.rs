//! Evaluates Tyk's answers to a sync plan: which ids to record, which parents report trouble, which events are due, and
//! when to retry. Pure.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use reconcile_kit::{Condition, ErrorClass, Note};

use super::{
    standbys::DueStandbys,
    sync_plan::{Leftover, Refused, SyncPlan, TykTask},
};
use crate::annotation::{RecordedIds, TykPlace};
use crate::{
    access::demands::{AUTHENTICATION, LIMIT_FILTER},
    client::{TykError, TykErrorClass},
    controllers::handshakes::CertificateFault,
    index::RefusedDocument,
    objects::Key,
    phrases::PROTECTED_PATH,
    sync::{Done, Trouble, refuses_document},
    verdict::{KeptCertificates, ParentVerdict},
};

/// Warning: a certificate is not in Tyk's store.
pub const CERT_UPLOAD_FAILED: &str = "CertUploadFailed";
/// Warning: an API could not be deleted, or is not ours to delete.
pub const DELETION_FAILED: &str = "DeletionFailed";
/// Warning: nothing leads to the Tyk where APIs wait for their deletion.
pub const CLEANUP_BLOCKED: &str = "CleanupBlocked";
/// Warning: APIs answer 500, because their documents in Tyk lack the protection that the route now has.
pub const PATHS_CLOSED: &str = "PathsClosed";
/// Warning: a kept API names an old certificate, which Tyk may show for other routes too.
pub const RENEWAL_BLOCKED: &str = "RenewalBlocked";
/// Normal: an API that Tyk had lost or changed is restored.
pub const DRIFT_MENDED: &str = "DriftMended";

/// How many things of a kind a message names before it counts the rest.
const NAMED: usize = 3;

/// The accumulated results of one sync plan.
#[derive(Debug, Default)]
pub(super) struct SyncResult {
    /// The ids to keep in the annotation.
    pub(super) recorded: RecordedIds,
    /// The reason and the messages of Accepted=False, by Gateway.
    troubles: BTreeMap<Key, (&'static str, Vec<String>)>,
    /// Ids that Tyk does not serve as wanted.
    pub(super) troubled: BTreeSet<String>,
    /// The Gateways on which an API is known to be missing or wrong.
    unserved: BTreeSet<Key>,
    /// The message about the APIs that answer 500 in place of kept ones, by Gateway.
    closed: BTreeMap<Key, String>,
    notes: Vec<Note>,
    /// Places that no context leads to, each with the number of APIs to delete and the cause.
    blocked: Vec<(TykPlace, usize, String)>,
    /// One-time events. In contrast, `notes` describe a lasting state.
    pub(super) events: Vec<Note>,
    /// Contexts that must change before the deletions can succeed.
    pub(super) blocked_on: BTreeSet<Key>,
    failures: Vec<ErrorClass>,
    /// The certificates that Tyk answered about, and did not store.
    pub(super) certificate_faults: Vec<CertificateFault>,
    /// Ids whose new document Tyk has refused, and whose last one may go on serving.
    pub(super) refused_ids: BTreeSet<String>,
    pub(super) refused_document: Option<RefusedDocument>,
    /// Tyk's store of certificates fails for now.
    pub(super) awaits_store: bool,
    /// When the route must run again although nothing has failed.
    pub(super) recheck: Option<Duration>,
    /// This process has lost the right to write.
    pub(super) is_fenced: bool,
}

impl SyncResult {
    pub(super) fn new(sync_plan: &SyncPlan) -> Self {
        let mut result = Self {
            recorded: sync_plan.before.clone(),
            ..Self::default()
        };
        for (gateway, label, Refused { reason, message }) in &sync_plan.refused {
            result.reject_parent(gateway, reason, format!("{label}: {message}"));
        }
        result
    }

    fn reject_parent(&mut self, gateway: &Key, reason: &'static str, message: String) {
        let known = self
            .troubles
            .entry(gateway.clone())
            .or_insert_with(|| (reason, Vec::new()));
        // As a reason, a conflict takes precedence over a failure.
        if reason == "AttachmentConflict" {
            known.0 = reason;
        }
        known.1.push(message);
    }

    pub(super) fn record_failure(&mut self, error: &TykError) {
        self.is_fenced |= error.class == TykErrorClass::Fenced;
        self.failures.push(classify_error(error.class));
    }

    pub(super) fn record_task(&mut self, task: &TykTask, done: &Done) {
        for write in &task.apis {
            let Some(trouble) = done.troubled.get(&*write.api.id) else {
                continue;
            };
            self.troubled.insert(write.api.id.to_string());
            self.refused_ids
                .extend(trouble.is_refusal().then(|| write.api.id.to_string()));
            if !matches!(trouble, Trouble::Failed(_)) {
                self.unserved.insert(write.gateway.clone());
            }
            let why = match trouble {
                Trouble::Foreign { owner } => {
                    self.failures.push(ErrorClass::Foreign);
                    format!(
                        "the id {} is taken by an API of {owner}, which is not touched; delete it in Tyk if it is unused",
                        write.api.id
                    )
                }
                Trouble::Renamed { path } => {
                    self.failures.push(ErrorClass::Foreign);
                    format!(
                        "Tyk serves it under {path}, because another API has its listen path; remove that one from Tyk"
                    )
                }
                Trouble::NotLoaded => {
                    self.failures.push(ErrorClass::Transient);
                    format!(
                        "Tyk took {} and does not serve it; the log of the gateway says why",
                        write.api.id
                    )
                }
                Trouble::Failed(error) => {
                    self.record_failure(error);
                    if let (Some(base), true) = (write.api.find_base(), refuses_document(error)) {
                        self.refused_document.get_or_insert_with(|| RefusedDocument {
                            base: Arc::clone(base),
                            answer: error.message.clone(),
                        });
                    }
                    match error.class {
                        // The connection is at fault, not the document, so the message names the context.
                        TykErrorClass::Unreachable
                        | TykErrorClass::Failing
                        | TykErrorClass::Busy
                        | TykErrorClass::Denied => {
                            format!("OperatorContext {}: {}", task.place.context, error.message)
                        }
                        _ => error.message.clone(),
                    }
                }
            };
            self.reject_parent(
                &write.gateway,
                "TranslationFailed",
                format!("{}: {why}", write.label),
            );
        }
        self.record_removals(&task.place, &task.remove, done);
        self.record_certificates(task, done);
        if !done.repaired.is_empty() {
            let ids: Vec<String> = done.repaired.iter().cloned().collect();
            self.events.push(Note {
                warning: false,
                reason: DRIFT_MENDED.into(),
                message: format!(
                    "{} changed or lost in Tyk, now restored: {}",
                    count_apis(ids.len()),
                    abbreviate(&ids, NAMED)
                ),
            });
        }
    }

    /// Whether an API on this Gateway is known to be missing, wrong or closed.
    pub(super) fn is_unserved(&self, gateway: &Key) -> bool {
        self.unserved.contains(gateway) || self.closed.contains_key(gateway)
    }

    pub(super) fn record_standbys(&mut self, due: &DueStandbys) {
        self.failures
            .extend(due.is_unsure.then_some(ErrorClass::Transient));
        self.refused_ids
            .retain(|id| due.apis.iter().all(|api| api.id != *id));
        let labels: BTreeSet<String> = due.apis.iter().map(|api| api.label.clone()).collect();
        if !labels.is_empty() {
            let message = format!(
                "{}: answers 500 until the route can be written, because Tyk has no document with its present protection; \
                 see the condition Accepted",
                abbreviate(&Vec::from_iter(labels), NAMED)
            );
            self.closed
                .extend(due.apis.iter().map(|api| (api.gateway.clone(), message.clone())));
            self.notes.push(build_warning(PATHS_CLOSED, message));
        }
    }

    pub(super) fn record_held_renewal(&mut self, kept: &KeptCertificates, id: &str, route: &Key, why: &str) {
        self.failures.push(ErrorClass::Transient);
        let message = format!(
            "{} keeps the API {id} with an old certificate, which other routes' hosts may show too: {why}",
            route.route_title()
        );
        self.certificate_faults
            .extend(kept.certificates.iter().map(|used| CertificateFault {
                gateway: kept.gateway.clone(),
                used: used.clone(),
                why: message.clone(),
            }));
        if self.notes.iter().all(|note| note.reason != RENEWAL_BLOCKED) {
            self.notes.push(build_warning(RENEWAL_BLOCKED, message));
        }
    }

    pub(super) fn record_deferral(&mut self, heir: &Key) {
        self.failures.push(ErrorClass::Transient);
        let message = format!(
            "no API of this route is deleted yet: {} may take over a {PROTECTED_PATH}, and waits for the repair of their \
             Gateway; repair that, or delete the waiting route",
            heir.route_title()
        );
        self.notes.push(build_warning("CleanupBlocked", message));
    }

    fn record_certificates(&mut self, task: &TykTask, done: &Done) {
        for (id, used) in &task.certificates {
            let Some(error) = done.certificates.get(id) else {
                continue;
            };
            self.record_failure(error);
            self.awaits_store |= error.class == TykErrorClass::Failing;
            if matches!(error.class, TykErrorClass::Failing | TykErrorClass::Refused) {
                let gateways: BTreeSet<&Key> = task.apis.iter().map(|write| &write.gateway).collect();
                let faults = gateways.into_iter().map(|gateway| CertificateFault {
                    gateway: gateway.clone(),
                    used: used.clone(),
                    why: error.message.clone(),
                });
                self.certificate_faults.extend(faults);
            }
            let message = format!(
                "the certificate of Secret {} is not in Tyk's store, so that HTTPS does not serve it; the APIs are \
                 written: {}",
                used.secret, error.message
            );
            self.notes.push(build_warning(CERT_UPLOAD_FAILED, message));
        }
    }

    pub(super) fn record_leftover(&mut self, leftover: &Leftover, asked: &BTreeSet<String>, done: &Done) {
        for (n, context) in leftover.contexts.iter().enumerate() {
            let place = &TykPlace {
                context: context.clone(),
                tyk: leftover.tyk.clone(),
            };
            if n == 0 {
                self.record_removals(place, asked, done);
            } else {
                self.drop_removed_ids(place, asked, done);
            }
        }
    }

    /// Records that no context leads to a leftover.
    pub(super) fn record_blocked(
        &mut self,
        leftover: &Leftover,
        asked: &BTreeSet<String>,
        why: &[(Key, TykError)],
    ) {
        self.blocked_on.extend(leftover.contexts.iter().cloned());
        let is_transient = why
            .iter()
            .any(|(_, error)| error.class != TykErrorClass::NoConnection);
        self.failures.push(if is_transient {
            ErrorClass::Transient
        } else {
            ErrorClass::NotFound
        });
        for (context, error) in why {
            let place = TykPlace {
                context: context.clone(),
                tyk: leftover.tyk.clone(),
            };
            self.blocked.push((place, asked.len(), error.message.clone()));
        }
    }

    /// One event for all places: a route may name many.
    fn describe_blocked(&self, annotation: &str) -> Option<Note> {
        let (place, count, why) = self.blocked.first()?;
        let mut message = format!(
            "{} of this route cannot be deleted from the Tyk of OperatorContext {}: {why}. It is tried again and goes on \
             when the context leads there; to leave what stands there, take {place} out of the annotation {annotation}",
            count_apis(*count),
            place.context
        );
        if self.blocked.len() > 1 {
            let others: Vec<String> = self
                .blocked
                .iter()
                .skip(1)
                .map(|(place, ..)| place.to_string())
                .collect();
            message.push_str(&format!("; the same of {}", abbreviate(&others, NAMED)));
        }
        Some(build_warning(CLEANUP_BLOCKED, message))
    }

    fn record_removals(&mut self, place: &TykPlace, asked: &BTreeSet<String>, done: &Done) {
        self.drop_removed_ids(place, asked, done);
        let (mut foreign, mut failed) = (Vec::new(), Vec::new());
        for id in asked {
            match done.remaining.get(id) {
                None => {}
                // The route's API is gone or never existed. The event must not reveal the other owner.
                Some(Trouble::Foreign { owner }) => {
                    tracing::info!(api = %id, context = %place.context, %owner, "an HTTPRoute names an API that is not its own");
                    foreign.push(id.clone());
                }
                Some(Trouble::Failed(error)) => {
                    self.record_failure(error);
                    // Only a change of the context helps, so that change triggers the retry.
                    if matches!(error.class, TykErrorClass::Denied | TykErrorClass::NoConnection) {
                        self.blocked_on.insert(place.context.clone());
                    }
                    failed.push(error.message.clone());
                }
                Some(Trouble::NotLoaded | Trouble::Renamed { .. }) => {
                    self.failures.push(ErrorClass::Transient);
                    failed.push(format!("{id} still stands"));
                }
            }
        }
        if !foreign.is_empty() {
            let message = format!(
                "{} that this route remembers at OperatorContext {} are not its own and were left alone: {}",
                count_apis(foreign.len()),
                place.context,
                abbreviate(&foreign, NAMED)
            );
            // The id leaves the annotation, so the event occurs once.
            self.events.push(build_warning(DELETION_FAILED, message));
        }
        if !failed.is_empty() {
            let count = failed.len();
            failed.sort();
            failed.dedup();
            let message = format!(
                "{} of this route could not be deleted from the Tyk of OperatorContext {}; it is tried again: {}",
                count_apis(count),
                place.context,
                abbreviate(&failed, NAMED)
            );
            self.notes.push(build_warning(DELETION_FAILED, message));
        }
    }

    fn drop_removed_ids(&mut self, place: &TykPlace, asked: &BTreeSet<String>, done: &Done) {
        for id in asked {
            if matches!(done.remaining.get(id), None | Some(Trouble::Foreign { .. })) {
                self.recorded.remove(place, id);
            }
        }
    }

    pub(super) fn failing_gateways(&self) -> BTreeSet<Key> {
        self.troubles.keys().cloned().collect()
    }

    /// Returns the events that describe a lasting state. `annotation` is the annotation's name.
    pub(super) fn notes(&self, annotation: &str) -> Vec<Note> {
        self.notes
            .iter()
            .cloned()
            .chain(self.describe_blocked(annotation))
            .collect()
    }

    /// The class that is tried again soonest; `None` when nothing is left to do.
    pub(super) fn failure(&self) -> Option<ErrorClass> {
        let soon = |class: &ErrorClass| match class {
            ErrorClass::Transient => 0,
            ErrorClass::RateLimited(_) => 1,
            ErrorClass::NotFound => 2,
            _ => 3,
        };
        self.failures.iter().copied().min_by_key(soon)
    }

    /// Returns the conditions of a parent. A paused route is accepted, so its closed APIs need a condition of their own.
    pub(super) fn conditions(&self, parent: &ParentVerdict) -> Vec<Condition> {
        let mut conditions = self.apply_troubles(parent);
        if let Some(message) = self.closed.get(&parent.gateway) {
            conditions.retain(|one| one.type_ != AUTHENTICATION);
            conditions.push(Condition::new(
                AUTHENTICATION,
                false,
                PATHS_CLOSED,
                message.clone(),
            ));
        }
        conditions
    }

    /// Returns the conditions of the model, unless the parent's APIs have trouble in Tyk.
    fn apply_troubles(&self, parent: &ParentVerdict) -> Vec<Condition> {
        let accepted = |c: &&Condition| c.type_ == "Accepted" && c.status == true.into();
        let Some((reason, troubles)) = self.troubles.get(&parent.gateway) else {
            return parent.conditions.clone();
        };
        if !parent.conditions.iter().any(|c| accepted(&c)) {
            return parent.conditions.clone();
        }
        let message = abbreviate(troubles, 1);
        parent
            .conditions
            .iter()
            // These describe the new documents, which Tyk does not serve.
            .filter(|c| !matches!(c.type_, "PartiallyInvalid" | AUTHENTICATION | LIMIT_FILTER))
            .map(|c| match c.type_ {
                "Accepted" => Condition::new("Accepted", false, reason, message.clone()),
                _ => c.clone(),
            })
            .collect()
    }
}

/// The class decides the retry delay.
fn classify_error(class: TykErrorClass) -> ErrorClass {
    match class {
        TykErrorClass::Unreachable | TykErrorClass::Failing => ErrorClass::Transient,
        TykErrorClass::Busy => ErrorClass::RateLimited(None),
        TykErrorClass::Denied => ErrorClass::Forbidden,
        TykErrorClass::Refused => ErrorClass::Invalid,
        TykErrorClass::NoConnection => ErrorClass::NotFound,
        TykErrorClass::Fenced => ErrorClass::Shutdown,
    }
}

fn build_warning(reason: &'static str, message: String) -> Note {
    Note {
        warning: true,
        reason: reason.into(),
        message,
    }
}

fn count_apis(count: usize) -> String {
    match count {
        1 => "1 API".to_owned(),
        many => format!("{many} APIs"),
    }
}

/// Joins the first `limit` items and counts the rest.
fn abbreviate(items: &[String], limit: usize) -> String {
    let mut text = items.get(..limit).unwrap_or(items).join("; ");
    let more = items.len().saturating_sub(limit);
    if more > 0 {
        text.push_str(&format!("; and {more} more"));
    }
    text
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::{
        controllers::httproute::sync_plan::{WantedApi, WantedApis, plan_sync},
        installation::markers::ANNOTATION,
    };
    use crate::{
        objects::{Fingerprint, core::Certificate, route::ParentRef},
        translate::OasApi,
        verdict::{CertificateUse, Connection, Mode},
    };

    fn connection(url: &str) -> Arc<Connection> {
        Arc::new(Connection {
            url: url.into(),
            org: "o".into(),
            mode: Mode::OpenSource,
            context: Key::new("tyk", "main"),
            fingerprint: Fingerprint("f".into()),
            fleet: Default::default(),
        })
    }

    fn id(n: u8) -> String {
        format!("gwapi-{n:020x}")
    }

    fn made(n: u8, gateway: &str, connection: &Arc<Connection>) -> WantedApi {
        WantedApi {
            id: id(n),
            gateway: Key::new("infra", gateway),
            label: format!("any host, path /{n}"),
            connection: Arc::clone(connection),
            document: Ok(Arc::new(
                OasApi {
                    id: id(n),
                    document: serde_json::json!({}),
                }
                .into(),
            )),
            certificates: vec![CertificateUse {
                certificate: Certificate {
                    leaf: Fingerprint("ab".into()),
                    ..certificate()
                },
                secret: Key::new("infra", "cert"),
            }],
        }
    }

    fn certificate() -> Certificate {
        Certificate {
            leaf: Fingerprint(String::new()),
            bundle: Fingerprint(String::new()),
            expires: None,
            is_ed25519: false,
            names: Default::default(),
        }
    }

    fn parent(gateway: &str, accepted: bool) -> ParentVerdict {
        ParentVerdict {
            may_stay_accepted: false,
            has_login: false,
            parent: ParentRef::default(),
            gateway: Key::new("infra", gateway),
            conditions: vec![
                Condition::new(
                    "Accepted",
                    accepted,
                    if accepted { "Accepted" } else { "UnsupportedValue" },
                    "1 API",
                ),
                Condition::new("ResolvedRefs", true, "ResolvedRefs", ""),
                Condition::new("PartiallyInvalid", true, "UnsupportedValue", "Dropped Rule 1"),
            ],
        }
    }

    fn unreachable() -> TykError {
        TykError::new(TykErrorClass::Unreachable, "no answer")
    }

    fn said(result: &SyncResult, gateway: &str) -> (Vec<&'static str>, String) {
        let conditions = result.conditions(&parent(gateway, true));
        let message = conditions[0].message.clone();
        (conditions.iter().map(|c| c.reason).collect(), message)
    }

    /// Two APIs on Gateway `edge`, one on `other`; ids 8 and 9 go.
    fn tale() -> (SyncPlan, TykPlace) {
        let tyk = connection("http://tyk");
        let place = TykPlace::of(&tyk);
        let wanted = WantedApis {
            apis: vec![
                made(1, "edge", &tyk),
                made(2, "edge", &tyk),
                made(3, "other", &tyk),
            ],
            ..WantedApis::default()
        };
        let mut recorded = RecordedIds::default();
        recorded.add(&place, id(8));
        recorded.add(&place, id(9));
        (plan_sync(&wanted, recorded), place)
    }

    #[test]
    fn what_is_done_is_said_as_the_model_says_it_and_what_is_gone_is_forgotten() {
        let (sync_plan, place) = tale();
        let mut result = SyncResult::new(&sync_plan);
        result.record_task(&sync_plan.tasks[0], &Done::default());
        assert_eq!(
            result.conditions(&parent("edge", true)),
            parent("edge", true).conditions
        );
        assert_eq!(
            (result.recorded.len(), result.recorded.has(&place, &id(8))),
            (3, false)
        );
        assert_eq!(
            (
                result.notes(ANNOTATION).len(),
                result.events.len(),
                result.failure()
            ),
            (0, 0, None)
        );
    }

    #[test]
    fn translation_failed_names_the_first_trouble_and_counts_the_rest_on_its_gateway_only() {
        let (sync_plan, _) = tale();
        let mut result = SyncResult::new(&sync_plan);
        let failed = |n| (id(n), Trouble::Failed(unreachable()));
        let done = Done {
            troubled: [failed(1), failed(2)].into(),
            ..Done::default()
        };
        result.record_task(&sync_plan.tasks[0], &done);
        let (reasons, message) = said(&result, "edge");
        assert_eq!(reasons, ["TranslationFailed", "ResolvedRefs"]);
        let context = &sync_plan.tasks[0].place.context;
        assert_eq!(
            message,
            format!("any host, path /1: OperatorContext {context}: no answer; and 1 more")
        );
        assert_eq!(
            said(&result, "other").0,
            ["Accepted", "ResolvedRefs", "UnsupportedValue"]
        );
        // a parent that is refused anyway keeps its reason
        assert_eq!(
            result.conditions(&parent("edge", false)),
            parent("edge", false).conditions
        );
        assert_eq!(result.failing_gateways(), [Key::new("infra", "edge")].into());
        assert_eq!(result.failure(), Some(ErrorClass::Transient));
    }

    #[test]
    fn every_trouble_has_words_and_a_class() {
        for (trouble, words, class) in [
            (
                Trouble::Foreign {
                    owner: "HTTPRoute a/b".into(),
                },
                "is taken by an API of HTTPRoute a/b",
                ErrorClass::Foreign,
            ),
            (
                Trouble::Renamed { path: "/x-1".into() },
                "serves it under /x-1",
                ErrorClass::Foreign,
            ),
            (Trouble::NotLoaded, "does not serve it", ErrorClass::Transient),
            (
                Trouble::Failed(TykError::new(TykErrorClass::Refused, "400")),
                "400",
                ErrorClass::Invalid,
            ),
            (
                Trouble::Failed(TykError::new(TykErrorClass::Denied, "403")),
                "403",
                ErrorClass::Forbidden,
            ),
            (
                Trouble::Failed(TykError::new(TykErrorClass::Busy, "429")),
                "429",
                ErrorClass::RateLimited(None),
            ),
        ] {
            let (sync_plan, _) = tale();
            let mut result = SyncResult::new(&sync_plan);
            let done = Done {
                troubled: [(id(1), trouble)].into(),
                ..Done::default()
            };
            result.record_task(&sync_plan.tasks[0], &done);
            let (_, message) = said(&result, "edge");
            assert!(message.contains(words), "{message}");
            assert_eq!(result.failure(), Some(class));
        }
    }

    #[test]
    fn of_several_failures_the_one_that_passes_soonest_decides() {
        let (sync_plan, _) = tale();
        let mut result = SyncResult::new(&sync_plan);
        let done = Done {
            troubled: [
                (
                    id(1),
                    Trouble::Failed(TykError::new(TykErrorClass::Refused, "400")),
                ),
                (id(2), Trouble::Failed(unreachable())),
            ]
            .into(),
            ..Done::default()
        };
        result.record_task(&sync_plan.tasks[0], &done);
        assert_eq!(result.failure(), Some(ErrorClass::Transient));
    }

    #[test]
    fn what_cannot_be_deleted_is_remembered_and_what_is_foreign_is_let_go() {
        let (sync_plan, place) = tale();
        let mut result = SyncResult::new(&sync_plan);
        let owner = "HTTPRoute a/b".to_owned();
        let done = Done {
            remaining: [
                (id(8), Trouble::Foreign { owner }),
                (id(9), Trouble::Failed(unreachable())),
            ]
            .into(),
            ..Done::default()
        };
        result.record_task(&sync_plan.tasks[0], &done);
        assert_eq!(
            (
                result.recorded.has(&place, &id(8)),
                result.recorded.has(&place, &id(9))
            ),
            (false, true)
        );
        let [events] = result.events.as_slice() else {
            panic!()
        };
        assert_eq!(events.reason, DELETION_FAILED);
        assert!(
            events.message.contains(&id(8)) && !events.message.contains("a/b"),
            "{}",
            events.message
        );
        let notes = result.notes(ANNOTATION);
        let [note] = &notes[..] else { panic!() };
        assert_eq!(note.reason, DELETION_FAILED);
        assert!(
            note.message.contains("1 API of this route could not be deleted"),
            "{}",
            note.message
        );
        // the parents do not suffer for what goes
        assert!(result.failing_gateways().is_empty());
        assert_eq!(result.failure(), Some(ErrorClass::Transient));
    }

    #[test]
    fn a_certificate_that_is_not_there_is_an_event_that_names_its_secret() {
        let (sync_plan, _) = tale();
        let mut result = SyncResult::new(&sync_plan);
        let refused = TykError::new(TykErrorClass::Refused, "certificate is expired");
        let done = Done {
            certificates: [("oab".to_owned(), refused)].into(),
            ..Done::default()
        };
        result.record_task(&sync_plan.tasks[0], &done);
        let notes = result.notes(ANNOTATION);
        let [note] = &notes[..] else {
            panic!("{:?}", result.notes(ANNOTATION))
        };
        assert_eq!(note.reason, CERT_UPLOAD_FAILED);
        for part in [
            "Secret infra/cert",
            "certificate is expired",
            "the APIs are written",
        ] {
            assert!(note.message.contains(part), "{}", note.message);
        }
        assert!(result.failing_gateways().is_empty(), "the API stands");
        assert!(result.failure().is_some(), "it is tried again");
    }

    #[test]
    fn a_leftover_without_a_way_is_remembered_and_names_context_count_and_way_out() {
        let old = connection("http://old");
        let mut recorded = RecordedIds::default();
        recorded.add(&TykPlace::of(&old), id(1));
        recorded.add(&TykPlace::of(&old), id(2));
        let sync_plan = plan_sync(&WantedApis::default(), recorded.clone());
        let leftover = &sync_plan.leftovers[0];
        let mut result = SyncResult::new(&sync_plan);
        let context = Key::new("tyk", "main");
        let why = [(
            context.clone(),
            TykError::new(
                TykErrorClass::NoConnection,
                "OperatorContext tyk/main does not exist",
            ),
        )];
        result.record_blocked(leftover, &leftover.remove, &why);
        assert_eq!(result.recorded, recorded);
        let notes = result.notes(ANNOTATION);
        let [note] = &notes[..] else { panic!() };
        assert_eq!(note.reason, CLEANUP_BLOCKED);
        for part in [
            "2 APIs",
            "OperatorContext tyk/main",
            "does not exist",
            &TykPlace::of(&old).to_string(),
            ANNOTATION,
        ] {
            assert!(note.message.contains(part), "{} lacks {part}", note.message);
        }
        assert_eq!(
            (result.failure(), result.blocked_on.len()),
            (Some(ErrorClass::NotFound), 1)
        );
        // and when there is a way, all is forgotten
        let mut result = SyncResult::new(&sync_plan);
        result.record_leftover(leftover, &leftover.remove, &Done::default());
        assert!(result.recorded.is_empty());
    }

    #[test]
    fn a_lost_lease_is_no_trouble_of_the_route() {
        let (sync_plan, _) = tale();
        let mut result = SyncResult::new(&sync_plan);
        let done = Done {
            troubled: [(id(1), Trouble::Failed(TykError::new(TykErrorClass::Fenced, "")))].into(),
            ..Done::default()
        };
        result.record_task(&sync_plan.tasks[0], &done);
        assert!(result.is_fenced);
    }
}
