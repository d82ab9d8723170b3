//! Copies the records in a bucket's annotations to its status, and finds those that `kubectl replace` has dropped. Pure.
//!
//! The annotations decide. Every bound bucket has [`ALIASES_ANNOTATION`], so only its absence shows a loss. A user may
//! remove another one on purpose.

use std::collections::BTreeMap;

use kube::ResourceExt as _;
use reconcile_kit::{Report, StatusField};

use super::{
    ALIASES_ANNOTATION, KEPT_ANNOTATION, KeptSettings, Known, RULES_ANNOTATION, RuleRecord,
    inputs::recorded_id, parse_aliases,
};
use crate::facts::{
    Bucket,
    alias::is_reservation,
    bucket::RECORDS,
    reference::{name_wanted_alias, non_empty},
};

const KEYS: [&str; 3] = [ALIASES_ANNOTATION, KEPT_ANNOTATION, RULES_ANNOTATION];

/// Values of annotations, by key.
pub(super) type Records = BTreeMap<&'static str, String>;

/// Lists the records that only the status still has.
pub(super) fn list_lost(bucket: &Bucket) -> Records {
    let annotations = bucket.annotations();
    if annotations.contains_key(ALIASES_ANNOTATION) || recorded_id(bucket).is_none() {
        return Records::new();
    }
    let mut lost = select(&bucket.additions().shown_records);
    lost.retain(|key, _| !annotations.contains_key(*key));
    // A single alias has no copy. The state machine records the wanted one by itself.
    let wanted = name_wanted_alias(bucket);
    let shown = bucket
        .status
        .as_ref()
        .and_then(|status| non_empty(&status.global_alias));
    if let Some(old) = shown.filter(|shown| *shown != wanted && !is_reservation(shown)) {
        lost.entry(ALIASES_ANNOTATION).or_insert_with(|| old.to_owned());
    }
    lost
}

fn select(all: &BTreeMap<String, String>) -> Records {
    let found = KEYS
        .into_iter()
        .filter_map(|key| Some((key, all.get(key)?.clone())));
    found.collect()
}

impl Known {
    /// Adds the records that the object has lost.
    pub(super) fn with_lost(mut self, lost: &Records) -> Self {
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
        let values = [
            (self.aliases.len() > 1).then(|| self.aliases.join(",")),
            self.kept.to_annotation(),
            self.rules.annotated.to_annotation(),
        ];
        let pairs = KEYS.into_iter().zip(values);
        pairs.filter_map(|(key, value)| Some((key, value?))).collect()
    }
}

pub(super) fn to_field(records: &Records) -> StatusField {
    if records.is_empty() {
        return StatusField::Clear;
    }
    StatusField::Set(serde_json::json!(records))
}

/// Adds the copy to the report of a run that has not reached its end.
pub(super) fn add_records(report: Report, bucket: &Bucket) -> Report {
    if report.conditions.is_empty() || report.fields.iter().any(|(name, _)| *name == RECORDS) {
        return report;
    }
    let known = Known::of(bucket).with_lost(&list_lost(bucket));
    report.field(RECORDS, to_field(&known.copy_records()))
}
