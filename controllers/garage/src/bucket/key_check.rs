//! Checks whether the keys that a bucket names have served its requests. Reads caches and never calls Garage.

use std::{collections::BTreeSet, time::Duration};

use reconcile_kit::{
    Condition, Context, Outcome, Report,
    cache::{Found, Handle},
    operator::ControllerBuilder,
};
use routewright_crds::{GarageBucket, GarageKey, access::ServedRequest};

use super::{
    inputs::recorded_id,
    key_requests::{
        BucketRequest, KeyName, MOST_REQUESTS, build_key_reference, find_invalid_entry, is_key_named,
        list_named_keys, qualify_name,
    },
};
use crate::facts::{
    Bucket, Grant, NotReady,
    caches::{Caches, KEYS},
    foreign_key::is_foreign,
    key::CachedKey,
    metadata::{name_of, namespace_of},
    reference::{cluster_of, cluster_of_key, find_missing_grant},
};

const WAITING_RETRY: Duration = Duration::from_secs(60);

reconcile_kit::named_enum! {
    /// Why an entry of `spec.keyPermissions` or `spec.localAliases` is not in effect. The bucket itself works.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum UnservedReason {
        /// The entry has an unusable value.
        InvalidSpec,
        /// No grant lets the bucket name the key.
        GrantDenied,
        /// The GarageKey does not exist.
        KeyNotFound,
        /// The GarageKey has not confirmed the entry, or cannot be seen.
        KeyNotReady,
        /// The key uses the alias for another bucket.
        LocalAliasTaken,
    }
}

/// The first entry of a bucket that is not in effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnservedEntry {
    reason: UnservedReason,
    message: String,
}

impl UnservedEntry {
    /// Replaces the condition in the report of a working bucket. The other fields stay, because keys and exposure need them.
    pub(super) fn amend_report(&self, mut report: Report) -> Report {
        report.conditions = vec![Condition::new(
            "Ready",
            false,
            self.reason.as_str(),
            self.message.clone(),
        )];
        if matches!(
            self.reason,
            UnservedReason::KeyNotFound | UnservedReason::KeyNotReady
        ) {
            report.outcome = Outcome::Waiting {
                reason: "key",
                retry: WAITING_RETRY,
            };
        }
        report
    }
}

/// The caches behind the check. Exists only while the controller of keys is enabled.
#[derive(Clone)]
pub(crate) struct KeyCheck {
    caches: Caches,
    keys: Handle<CachedKey>,
}

impl KeyCheck {
    pub(crate) fn new(context: &Context, caches: &Caches) -> Self {
        Self {
            caches: caches.clone(),
            keys: context.cache(),
        }
    }

    pub(super) fn find_unserved(&self, bucket: &GarageBucket) -> Result<Option<UnservedEntry>, NotReady> {
        if let Some(problem) = find_invalid_entry(bucket) {
            let message = format!("{problem}. Until then, keys keep the access that this bucket gave them");
            let reason = UnservedReason::InvalidSpec;
            return Ok(Some(UnservedEntry { reason, message }));
        }
        let mut checked = BTreeSet::new();
        for (list, index, key) in list_named_keys(bucket).filter(|(.., key)| checked.insert(*key)) {
            if let Some(unserved) = self.check_key(bucket, &format!("spec.{list}[{index}].keyRef"), key)? {
                return Ok(Some(unserved));
            }
        }
        Ok(None)
    }

    fn check_key(
        &self,
        bucket: &GarageBucket,
        field: &str,
        named: KeyName<'_>,
    ) -> Result<Option<UnservedEntry>, NotReady> {
        use UnservedReason::{GrantDenied, InvalidSpec, KeyNotFound, KeyNotReady, LocalAliasTaken};
        let unserved = |reason, message| Ok(Some(UnservedEntry { reason, message }));
        // The grant comes first, so that a tenant learns nothing about another namespace.
        let reference = build_key_reference(namespace_of(&bucket.metadata), named);
        if let Some(missing) = find_missing_grant(reference, &self.caches)? {
            return unserved(GrantDenied, format!("{field}: {}", missing.message));
        }
        let (namespace, name) = named;
        let blame =
            |reason, why: &str| unserved(reason, format!("{field}: GarageKey {namespace}/{name} {why}"));
        let key = match self.keys.find(namespace, name).or_last() {
            Found::Present(key) => key,
            Found::Absent => return blame(KeyNotFound, "does not exist; create it or correct the name"),
            Found::Unknown if self.caches.is_served(&KEYS)? => return Err(NotReady(KEYS.kind)),
            _ => {
                let why =
                    "cannot be read; check its CRD, its fields, and the namespaces and rights of Routewright";
                return blame(KeyNotReady, why);
            }
        };
        if cluster_of_key(&key) != cluster_of(bucket) {
            return blame(
                InvalidSpec,
                "belongs to another GarageCluster; use the same spec.clusterRef in both",
            );
        }
        let (served, request) = (list_served(&key), BucketRequest::of(bucket, named));
        let (own_name, id) = (qualify_name(bucket), recorded_id(bucket).unwrap_or_default());
        match served.iter().find(|entry| entry.bucket == own_name) {
            Some(entry) if *entry == request.confirm(&own_name, id, entry.taken_alias.clone()) => {
                let Some(alias) = entry
                    .taken_alias
                    .as_ref()
                    .filter(|alias| request.aliases.contains(*alias))
                else {
                    return Ok(None);
                };
                let why = "for another bucket; choose another alias, or remove it from that bucket";
                unserved(
                    LocalAliasTaken,
                    format!("spec.localAliases: GarageKey {namespace}/{name} uses {alias:?} {why}"),
                )
            }
            None if served.len() >= MOST_REQUESTS => blame(
                KeyNotReady,
                &format!("serves {MOST_REQUESTS} other GarageBuckets, which is the limit; use another key"),
            ),
            _ => blame(
                KeyNotReady,
                "has not confirmed this entry; see its condition Ready, and check that Routewright manages that key",
            ),
        }
    }

    /// Lets the controller of buckets follow the keys that they name, and the grants next to those keys.
    pub(crate) fn watch_keys<C: reconcile_kit::Controller<Object = Bucket>>(
        check: Option<&Self>,
        builder: ControllerBuilder<C>,
    ) -> ControllerBuilder<C> {
        let Some(check) = check else {
            return builder;
        };
        let on_key = builder.enqueue_affected(is_same_key, |key, bucket| {
            is_key_named(bucket, (namespace_of(&key.metadata), name_of(&key.metadata)))
        });
        let on_grant = builder.enqueue_affected(
            |old: &Grant, new| old.spec == new.spec,
            |grant, bucket| {
                let there = namespace_of(&grant.metadata);
                there != namespace_of(&bucket.metadata)
                    && list_named_keys(bucket).any(|(.., key)| key.0 == there)
            },
        );
        builder
            .listens(&check.keys, on_key)
            .listens(&check.caches.grants, on_grant)
    }
}

/// Returns the confirmed requests. Those of a foreign or deleted key may be stale, and do not count.
fn list_served(key: &GarageKey) -> &[ServedRequest] {
    let is_managed = !is_foreign(key) && key.metadata.deletion_timestamp.is_none();
    let status = key.status.as_ref().filter(|_| is_managed);
    status
        .and_then(|status| status.served_requests.as_deref())
        .unwrap_or_default()
}

fn is_same_key(old: &CachedKey, new: &CachedKey) -> bool {
    old.spec.cluster_ref == new.spec.cluster_ref && list_served(old) == list_served(new)
}
