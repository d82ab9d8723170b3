//! Copies the records in a bucket's annotations to its status, and finds those that `kubectl replace` has dropped. Pure.
//!
//! The annotations decide. Every bound bucket has [`ALIASES_ANNOTATION`], so only its absence shows a loss. A user may
//! remove another one on purpose, except the mark of a private website. The reservation has a copy only until the bucket is
//! bound, because `status.creationRecord` then implies it.

use std::collections::BTreeMap;

use kube::ResourceExt as _;
use reconcile_kit::Report;

use super::{
    ALIASES_ANNOTATION, KEPT_ANNOTATION, KeptSettings, Known, RESERVATION_ANNOTATION, RULES_ANNOTATION,
    RuleRecord,
    emptying_run::{EMPTYING_ANNOTATION, is_marked},
    inputs::recorded_id,
    parse_aliases, reservation_alias,
    status::to_records_field,
};
use crate::facts::{
    Bucket,
    alias::is_reservation,
    bucket::RECORDS,
    metadata::{name_of, namespace_of},
    protection::{LOGIN_ANNOTATION, PRIVATE_ANNOTATION, needs_login, needs_mark},
    reference::non_empty,
};

/// The records of a bound bucket that are restored together.
const KEYS: [&str; 4] = [
    EMPTYING_ANNOTATION,
    ALIASES_ANNOTATION,
    KEPT_ANNOTATION,
    RULES_ANNOTATION,
];

/// Values of annotations, by key.
pub(super) type Records = BTreeMap<&'static str, String>;

/// Lists the records that only the status still has.
pub(super) fn list_lost(bucket: &Bucket) -> Records {
    if recorded_id(bucket).is_none() {
        return select_lost(bucket, &[RESERVATION_ANNOTATION]);
    }
    if bucket.annotations().contains_key(ALIASES_ANNOTATION) {
        return Records::new();
    }
    let mut lost = select_lost(bucket, &KEYS);
    if bucket.extra.is_creator() && !bucket.annotations().contains_key(RESERVATION_ANNOTATION) {
        let meta = &bucket.metadata;
        let alias = reservation_alias(
            namespace_of(meta),
            name_of(meta),
            meta.uid.as_deref().unwrap_or_default(),
        );
        lost.insert(RESERVATION_ANNOTATION, alias);
    }
    // A single alias has no copy, because the status shows it.
    let shown = bucket
        .status
        .as_ref()
        .and_then(|status| non_empty(&status.global_alias));
    if let Some(old) = shown.filter(|shown| !is_reservation(shown)) {
        lost.entry(ALIASES_ANNOTATION).or_insert_with(|| old.to_owned());
    }
    lost
}

fn select_lost(bucket: &Bucket, keys: &[&'static str]) -> Records {
    let copies = &bucket.extra.additions().shown_records;
    let absent = keys
        .iter()
        .filter(|key| !bucket.annotations().contains_key(**key));
    absent
        .filter_map(|key| Some((*key, copies.get(*key)?.clone())))
        .collect()
}

impl Known {
    /// Reads the records on the object, with those that it has lost.
    pub(super) fn recall(bucket: &Bucket) -> Self {
        let known = Self {
            is_private: needs_mark(bucket),
            has_login: needs_login(bucket),
            is_emptying: is_marked(bucket),
            ..Self::of(bucket)
        };
        known.with_lost(&list_lost(bucket))
    }

    fn with_lost(mut self, lost: &Records) -> Self {
        if let Some(reservation) = lost.get(RESERVATION_ANNOTATION) {
            self.reservation = Some(reservation.clone());
        }
        if let Some(aliases) = lost.get(ALIASES_ANNOTATION) {
            self.aliases = parse_aliases(aliases);
        }
        if let kept @ Some(_) = lost.get(KEPT_ANNOTATION) {
            self.kept = KeptSettings::parse(kept);
        }
        if let rules @ Some(_) = lost.get(RULES_ANNOTATION) {
            self.rules.annotated = RuleRecord::parse(rules).annotated;
        }
        self
    }

    /// Returns `status.records`. It leaves out a single alias, which `status.globalAlias` shows.
    pub(super) fn copy_records(&self) -> Records {
        let reservation = self.reservation.as_ref().filter(|_| self.bucket_id.is_none());
        let pairs = [
            (
                ALIASES_ANNOTATION,
                (self.aliases.len() > 1).then(|| self.aliases.join(",")),
            ),
            (EMPTYING_ANNOTATION, self.is_emptying.then(|| "true".to_owned())),
            (KEPT_ANNOTATION, self.kept.to_annotation()),
            (RULES_ANNOTATION, self.rules.annotated.to_annotation()),
            (RESERVATION_ANNOTATION, reservation.cloned()),
            (PRIVATE_ANNOTATION, self.is_private.then(|| "true".to_owned())),
            (LOGIN_ANNOTATION, self.has_login.then(|| "true".to_owned())),
        ];
        pairs
            .into_iter()
            .filter_map(|(key, value)| Some((key, value?)))
            .collect()
    }
}

/// Adds the copy to the report of a run that has not reached its end. `bucket` does not show a `new_reservation` of that run.
pub(super) fn add_records(report: Report, bucket: &Bucket, new_reservation: Option<String>) -> Report {
    if report.conditions.is_empty() || report.fields.iter().any(|(name, _)| *name == RECORDS) {
        return report;
    }
    let mut known = Known::recall(bucket);
    known.reservation = new_reservation.or(known.reservation);
    report.field(RECORDS, to_records_field(&known.copy_records()))
}
