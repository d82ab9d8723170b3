//! The fields of a bucket's status, and the damping of its usage figures. Conditions belong to `report`.

use std::{collections::BTreeMap, time::Duration};

use reconcile_kit::StatusField;
use routewright_crds::{WebsiteConfigStatus, bucket::QuotaUsage};
use serde_json::Value;

use super::{KeptSettings, rules::RulesOutcome};
use crate::{
    admin::{BucketId, BucketInfo, WebsiteDocuments},
    facts::bucket::RECORDS,
};

reconcile_kit::named_enum! {
    /// status.phase of a GarageBucket.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Phase {
        /// Its cluster cannot be used yet.
        Pending,
        /// Not in Garage yet.
        Creating,
        /// The bucket matches the spec.
        Ready,
        /// Being deleted.
        Deleting,
        /// Refused until the user changes something.
        Failed,
    }
}

/// The status of a bucket that matches its spec.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatusProjection {
    /// status.bucketId
    pub bucket_id: BucketId,
    /// status.globalAlias: the wanted alias, which Garage has
    pub global_alias: String,
    /// status.phase
    pub phase: Phase,
    /// status.websiteEnabled
    pub website_enabled: bool,
    /// status.websiteUrl; empty when there is no website or no root domain
    pub website_url: String,
    /// status.websiteConfig
    pub website_config: Option<WebsiteDocuments>,
    /// status.lifecycleRules, and the problem of the rules
    pub rules: RulesOutcome,
    /// The settings from before the adoption.
    pub kept: KeptSettings,
    /// status.records
    pub records: BTreeMap<&'static str, String>,
    /// status.quotaUsage
    pub usage: Usage,
    /// status.createdAt, RFC 3339
    pub created_at: Option<String>,
}

impl StatusProjection {
    /// Returns the top-level fields of `status`.
    pub(super) fn fields(&self) -> Vec<(&'static str, StatusField)> {
        let created_at = self.created_at.as_deref().and_then(truncate_to_seconds);
        let text = |text: &str| match text {
            "" => StatusField::Clear,
            text => StatusField::Set(Value::from(text)),
        };
        let config = self.website_config.as_ref().map(|documents| WebsiteConfigStatus {
            index_document: Some(documents.index_document.clone()),
            error_document: documents.error_document.clone(),
        });
        vec![
            ("bucketId", text(self.bucket_id.as_str())),
            ("globalAlias", text(&self.global_alias)),
            ("phase", text(self.phase.as_str())),
            ("createdAt", text(&created_at.unwrap_or_default())),
            ("websiteEnabled", StatusField::Set(self.website_enabled.into())),
            ("websiteUrl", text(&self.website_url)),
            ("websiteConfig", to_field(config.as_ref())),
            ("quotaUsage", to_field(Some(&self.usage.to_status()))),
            ("size", text(&self.usage.size())),
            (RECORDS, to_records_field(&self.records)),
        ]
    }
}

pub(super) fn to_records_field(records: &BTreeMap<&'static str, String>) -> StatusField {
    if records.is_empty() {
        return StatusField::Clear;
    }
    StatusField::Set(serde_json::json!(records))
}

fn to_field<T: serde::Serialize>(value: Option<&T>) -> StatusField {
    value
        .and_then(|v| serde_json::to_value(v).ok())
        .map_or(StatusField::Clear, StatusField::Set)
}

/// Drops the milliseconds of Garage's times, as Kubernetes does.
fn truncate_to_seconds(time: &str) -> Option<String> {
    let time: jiff::Timestamp = time.parse().ok()?;
    Some(time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string())
}

reconcile_kit::named_enum! {
    /// A quota that needs attention. The name is the reason of an event and a label of a metric.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum QuotaState {
        /// At least 90 % are used. Garage already refuses an object that is larger than the rest.
        NearlyFull = "QuotaNearlyFull",
        /// Garage refuses new objects.
        Full = "QuotaFull",
    }
}

impl QuotaState {
    /// Judges the used share of a quota, in per cent.
    pub fn of(percent: u64) -> Option<Self> {
        match percent {
            ..90 => None,
            90..100 => Some(Self::NearlyFull),
            100.. => Some(Self::Full),
        }
    }

    /// Names the effect and the remedy.
    pub fn describe(self) -> &'static str {
        match self {
            Self::NearlyFull => {
                "the bucket has used 90 % of a quota, and larger uploads may get 403; raise spec.quotas or delete objects"
            }
            Self::Full => {
                "the bucket has used up a quota, so uploads get 403; raise spec.quotas or delete objects"
            }
        }
    }
}

/// How much a bucket holds and may hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Bytes in it.
    pub size_bytes: u64,
    /// Bytes allowed; `None` for no limit.
    pub size_limit: Option<u64>,
    /// Objects in it.
    pub object_count: u64,
    /// Objects allowed; `None` for no limit.
    pub object_limit: Option<u64>,
}

impl Usage {
    pub(super) fn of(info: &BucketInfo) -> Self {
        Self {
            size_bytes: info.bytes,
            size_limit: info.quotas.max_size,
            object_count: info.objects,
            object_limit: info.quotas.max_objects,
        }
    }

    /// Share of the size limit in per cent, rounded down.
    pub(super) fn size_percent(&self) -> Option<u32> {
        self.size_limit
            .map(|limit| compute_percent(self.size_bytes, limit))
    }

    /// Share of the object limit in per cent, rounded down.
    pub(super) fn object_percent(&self) -> Option<u32> {
        self.object_limit
            .map(|limit| compute_percent(self.object_count, limit))
    }

    /// Judges the fuller one of the two quotas.
    pub(super) fn judge_quotas(&self) -> Option<QuotaState> {
        QuotaState::of(self.size_percent().max(self.object_percent())?.into())
    }

    /// Converts to the status type. Figures that do not fit saturate.
    pub(super) fn to_status(self) -> QuotaUsage {
        let wide = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
        let narrow = |n: u32| i32::try_from(n).unwrap_or(i32::MAX);
        QuotaUsage {
            size_bytes: Some(wide(self.size_bytes)),
            size_limit: self.size_limit.map(wide),
            size_percent: self.size_percent().map(narrow),
            object_count: Some(wide(self.object_count)),
            object_limit: self.object_limit.map(wide),
            object_percent: self.object_percent().map(narrow),
        }
    }

    /// Reads the figures of a status, if it has any.
    pub(super) fn from_status(shown: &QuotaUsage) -> Option<Self> {
        let count = |n: i64| u64::try_from(n).ok();
        Some(Self {
            size_bytes: shown.size_bytes.and_then(count)?,
            size_limit: shown.size_limit.and_then(count),
            object_count: shown.object_count.and_then(count)?,
            object_limit: shown.object_limit.and_then(count),
        })
    }

    /// `size_bytes` for people: `0 B`, `1.5 MiB`.
    pub fn size(&self) -> String {
        const UNITS: [&str; 6] = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
        let mut tenths = u128::from(self.size_bytes) * 10;
        let mut unit = None;
        for name in UNITS {
            if tenths < 10 * 1024 {
                break;
            }
            tenths /= 1024;
            unit = Some(name);
        }
        match unit {
            None => format!("{} B", self.size_bytes),
            Some(unit) => format!("{}.{} {unit}", tenths / 10, tenths % 10),
        }
    }
}

fn compute_percent(used: u64, limit: u64) -> u32 {
    if limit == 0 {
        // Nothing is allowed, so whatever there is fills it.
        return 100;
    }
    u32::try_from(u128::from(used) * 100 / u128::from(limit)).unwrap_or(u32::MAX)
}

/// Usage figures change the status at most this often.
pub(super) const USAGE_INTERVAL: Duration = Duration::from_secs(15 * 60);

/// Chooses the figures for the status: a new limit or [`QuotaState`] immediately, new counts only when one of them moved by at least 1 %
/// of the shown count, and no sooner than [`USAGE_INTERVAL`] after the last change.
///
/// `since_shown` is the time since the shown figures were written; `None` when this process does not know it.
pub(super) fn usage_to_publish(shown: Option<Usage>, since_shown: Option<Duration>, fresh: Usage) -> Usage {
    let Some(shown) = shown else { return fresh };
    if (shown.size_limit, shown.object_limit) != (fresh.size_limit, fresh.object_limit)
        || shown.judge_quotas() != fresh.judge_quotas()
    {
        return fresh;
    }
    let moved = |from: u64, to: u64| {
        let by = from.abs_diff(to);
        by > 0 && u128::from(by) * 100 >= u128::from(from)
    };
    let worth_it = moved(shown.size_bytes, fresh.size_bytes) || moved(shown.object_count, fresh.object_count);
    let due = since_shown.is_none_or(|since| since >= USAGE_INTERVAL);
    if worth_it && due { fresh } else { shown }
}
