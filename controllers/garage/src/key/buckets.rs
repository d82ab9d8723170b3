//! Decides which buckets of a spec the key may use. Reads caches and never calls Garage.

use kube::ResourceExt as _;
use reconcile_kit::cache::Found;
use routewright_crds::{
    GarageBucket, GarageKey,
    key::{BucketPermission, NamedReference},
};

use super::{
    inputs::{BucketLocator, REQUEST_PREFIX, WantedAccess},
    problem::{KeyProblem, KeyReason},
    record::KeyRecord,
    validate::require_cluster_namespace,
};
use crate::{
    admin::{BucketId, Permissions},
    bucket::{RESERVATION_ANNOTATION, check_alias, ownership::Rivals, reservation_alias},
    facts::{
        NotReady,
        alias::is_reservation,
        caches::{BUCKETS, Caches},
        grant::Reference,
        key::CachedKey,
        metadata::{name_of, namespace_of},
        reference::{build_grant_reference, cluster_of, cluster_of_key, find_missing_grant, non_empty},
    },
};

/// Limits the lookups that one missing key causes.
const MOST_WITNESSES: usize = 8;

pub(super) fn read_bucket_id(bucket: &GarageBucket) -> Option<BucketId> {
    BucketId::parse(bucket.status.as_ref()?.bucket_id.as_deref()?)
}

/// Whether the object has found its bucket in Garage, and never set out to create one.
fn is_adopted(bucket: &GarageBucket) -> bool {
    let (metadata, uid) = (&bucket.metadata, bucket.uid().unwrap_or_default());
    let own = reservation_alias(namespace_of(metadata), name_of(metadata), &uid);
    bucket.annotations().get(RESERVATION_ANNOTATION) != Some(&own)
}

/// The permitted part of `spec.bucketPermissions`.
#[derive(Debug, Default)]
pub(super) struct PermittedBuckets {
    pub access: Vec<WantedAccess>,
    /// The global alias of the last usable bucket.
    pub alias: Option<String>,
    /// The first entry that is refused or held.
    pub problem: Option<KeyProblem>,
}

/// The verdict on one entry.
pub(super) enum EntryVerdict {
    /// The bucket and its global alias.
    Usable(BucketLocator, Option<String>),
    /// Existing permissions stay.
    Held(KeyProblem),
    /// Existing permissions are revoked.
    Refused(KeyProblem),
}

/// Returns namespace and name of a referenced GarageBucket.
pub(super) fn resolve_reference<'a>(key: &'a GarageKey, reference: &'a NamedReference) -> (&'a str, &'a str) {
    (
        non_empty(&reference.namespace).unwrap_or_else(|| namespace_of(&key.metadata)),
        &reference.name,
    )
}

/// The caches behind the verdicts.
pub(super) struct BucketJudge<'a> {
    pub caches: &'a Caches,
    pub rivals: &'a Rivals,
    pub key: &'a CachedKey,
}

impl BucketJudge<'_> {
    pub(super) fn judge_entries(&self) -> Result<PermittedBuckets, NotReady> {
        let mut permitted = PermittedBuckets::default();
        for (index, entry) in self.key.spec.bucket_permissions.iter().flatten().enumerate() {
            let (bucket, verdict) = self.judge_entry(&format!("spec.bucketPermissions[{index}]"), entry)?;
            let (locator, problem) = match verdict {
                EntryVerdict::Usable(locator, alias) => {
                    permitted.alias = alias;
                    (Some(locator), None)
                }
                EntryVerdict::Held(problem) => (Some(BucketLocator::Held), Some(problem)),
                EntryVerdict::Refused(problem) => (None, Some(problem)),
            };
            let permissions = Permissions::from_fields(entry.read, entry.write, entry.owner);
            permitted.access.extend(locator.map(|locator| WantedAccess {
                bucket,
                locator,
                permissions,
                is_requested: false,
            }));
            permitted.problem = permitted.problem.or(problem);
        }
        Ok(permitted)
    }

    /// Returns buckets that identify the key's Garage: its own, or else the oldest of its cluster and the adopted ones that
    /// it names. Any other one may have been created in a wrong Garage.
    pub(super) fn list_witnesses(&self, record: &KeyRecord) -> Vec<BucketId> {
        let (store, recorded) = (self.caches.buckets.store(), &record.managed.buckets);
        let mut witnesses: Vec<_> = recorded.keys().take(MOST_WITNESSES).cloned().collect();
        let is_in_use = |id: &BucketId| {
            recorded[id].keys().any(|name| {
                // An alias or an id has no slash, and no object.
                let reference = name.trim_start_matches(REQUEST_PREFIX).split_once('/');
                reference.is_none_or(|(namespace, name)| {
                    let bucket = store.get(namespace, name);
                    bucket.and_then(|bucket| read_bucket_id(&bucket)).as_ref() == Some(id)
                })
            })
        };
        if !witnesses.iter().any(is_in_use) {
            let buckets = store.filter(|bucket| cluster_of(bucket) == cluster_of_key(self.key));
            let dated = buckets
                .iter()
                .filter_map(|bucket| Some((&bucket.metadata.creation_timestamp, read_bucket_id(bucket)?)));
            witnesses.extend(dated.min().map(|(_, id)| id));
            let adopted = buckets
                .iter()
                .filter(|bucket| self.names(bucket) && is_adopted(bucket));
            witnesses.extend(
                adopted
                    .filter_map(|bucket| read_bucket_id(bucket))
                    .take(MOST_WITNESSES),
            );
        }
        witnesses
    }

    fn names(&self, bucket: &GarageBucket) -> bool {
        let entries = self.key.spec.bucket_permissions.iter().flatten();
        entries
            .filter_map(|entry| entry.bucket_ref.as_ref())
            .any(|reference| {
                resolve_reference(self.key, reference)
                    == (namespace_of(&bucket.metadata), name_of(&bucket.metadata))
            })
    }

    fn judge_entry(&self, field: &str, entry: &BucketPermission) -> Result<(String, EntryVerdict), NotReady> {
        let invalid =
            |why: &str| EntryVerdict::Refused(KeyReason::InvalidSpec.because(format!("{field}{why}")));
        let (name, kind, verdict) = match (
            &entry.bucket_ref,
            non_empty(&entry.bucket_id),
            non_empty(&entry.global_alias),
        ) {
            (Some(reference), None, None) => {
                let (namespace, name) = resolve_reference(self.key, reference);
                let verdict = self.judge_reference(&format!("{field}.bucketRef"), namespace, name)?;
                return Ok((format!("{namespace}/{name}"), verdict));
            }
            (None, Some(id), None) => (
                id,
                "bucketId",
                match BucketId::parse(id) {
                    Some(id) => EntryVerdict::Usable(BucketLocator::Id(id), None),
                    None => invalid(".bucketId: must be the whole id, 64 lower-case hexadecimal digits"),
                },
            ),
            (None, None, Some(alias)) => (
                alias,
                "globalAlias",
                match check_alias(alias) {
                    Ok(()) => {
                        EntryVerdict::Usable(BucketLocator::Alias(alias.to_owned()), Some(alias.to_owned()))
                    }
                    Err(why) => invalid(&format!(".globalAlias: {why}")),
                },
            ),
            _ => {
                return Ok((
                    String::new(),
                    invalid(": set exactly one of bucketRef, bucketId and globalAlias"),
                ));
            }
        };
        let permitted = require_cluster_namespace(self.key, &format!("{field}.{kind}"), "use bucketRef");
        Ok((
            name.to_owned(),
            permitted.map_or_else(EntryVerdict::Refused, |()| verdict),
        ))
    }

    fn judge_reference(&self, field: &str, namespace: &str, name: &str) -> Result<EntryVerdict, NotReady> {
        let reference = Reference {
            from_kind: "GarageKey",
            from_namespace: namespace_of(&self.key.metadata),
            to_kind: "GarageBucket",
            to_namespace: namespace,
            to_name: name,
        };
        // The grant comes first, so that a tenant learns nothing about another namespace.
        if let Some(missing) = find_missing_grant(reference, self.caches)? {
            let problem = KeyReason::GrantDenied.because(format!("{field}: {}", missing.message));
            return Ok(match missing.is_certain {
                true => EntryVerdict::Refused(problem),
                false => EntryVerdict::Held(problem),
            });
        }
        let subject = format!("{field}: GarageBucket {namespace}/{name}");
        Ok(match self.caches.buckets.find(namespace, name).or_last() {
            Found::Present(bucket) => self.judge_bucket(&subject, &bucket)?,
            Found::Absent => EntryVerdict::Refused(
                KeyReason::BucketNotFound.because(format!("{subject} does not exist; create it or correct the name")),
            ),
            Found::Unknown if self.caches.is_served(&BUCKETS)? => return Err(NotReady(BUCKETS.kind)),
            _ => EntryVerdict::Held(KeyReason::BucketNotReady.because(format!(
                "{subject} cannot be read; check its CRD, its fields, and the namespaces and rights of Routewright"
            ))),
        })
    }

    pub(super) fn judge_bucket(
        &self,
        subject: &str,
        bucket: &GarageBucket,
    ) -> Result<EntryVerdict, NotReady> {
        let hold =
            |reason: KeyReason, why| Ok(EntryVerdict::Held(reason.because(format!("{subject} {why}"))));
        if cluster_of(bucket) != cluster_of_key(self.key) {
            let message =
                format!("{subject} belongs to another GarageCluster; use the same spec.clusterRef in both");
            return Ok(EntryVerdict::Refused(KeyReason::InvalidSpec.because(message)));
        }
        let status = bucket.status.as_ref();
        let id = read_bucket_id(bucket);
        let alias = status
            .and_then(|status| non_empty(&status.global_alias))
            .filter(|a| !is_reservation(a));
        let may_use_cluster = find_missing_grant(build_grant_reference(bucket), self.caches)?.is_none();
        let (Some(id), Some(alias), true) = (id, alias, may_use_cluster) else {
            return hold(KeyReason::BucketNotReady, "is not ready; see its condition Ready");
        };
        if self.rivals.is_contested(bucket) {
            let why =
                "records the same bucket as an object of another namespace; delete the wrong one of the two";
            return hold(KeyReason::BucketClaimed, why);
        }
        Ok(EntryVerdict::Usable(
            BucketLocator::Id(id),
            Some(alias.to_owned()),
        ))
    }
}
