//! Reads the requests of a bucket to keys: `spec.keyPermissions` and `spec.localAliases`. Pure.
//!
//! Only the controller of keys carries out a request, so that each permission and alias has one writer.

use std::collections::BTreeSet;

use routewright_crds::{
    GarageBucket,
    access::{KeyPermission, ServedRequest},
};

use super::check_alias;
use crate::{
    admin::Permissions,
    facts::{
        grant::Reference,
        reference::{name_of, namespace_of, non_empty},
    },
};

/// The most buckets whose requests one key serves. Both limits keep a key readable, and so its permissions revocable.
pub(crate) const MOST_REQUESTS: usize = 256;
/// The most local aliases of one bucket for one key.
pub(super) const MOST_ALIASES: usize = 4;

/// Namespace and name of a GarageKey.
pub(crate) type KeyName<'a> = (&'a str, &'a str);

/// The valid entries of one bucket about one key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct BucketRequest {
    /// `None` if only `spec.localAliases` names the key.
    pub permissions: Option<Permissions>,
    pub aliases: BTreeSet<String>,
}

impl BucketRequest {
    pub(crate) fn of(bucket: &GarageBucket, key: KeyName<'_>) -> Self {
        let entries = bucket.spec.key_permissions.iter().flatten();
        let permissions = entries
            .filter(|entry| resolve_key(bucket, entry) == Some(key))
            .map(|entry| Permissions::from_fields(entry.read, entry.write, entry.owner));
        let aliases = list_aliases(bucket, key).filter(|alias| check_alias(alias).is_ok());
        Self {
            permissions: permissions.reduce(|all, one| all | one),
            aliases: aliases.take(MOST_ALIASES).map(str::to_owned).collect(),
        }
    }

    /// Builds the entry of the key's status that confirms this request of the bucket `namespace/name`.
    pub(crate) fn confirm(
        &self,
        bucket: &str,
        bucket_id: &str,
        taken_alias: Option<String>,
    ) -> ServedRequest {
        let Permissions { read, write, owner } = self.permissions.unwrap_or_default();
        ServedRequest {
            bucket: bucket.to_owned(),
            bucket_id: bucket_id.to_owned(),
            read,
            write,
            owner,
            local_aliases: (!self.aliases.is_empty()).then(|| self.aliases.iter().cloned().collect()),
            taken_alias,
        }
    }
}

/// Returns `namespace/name`.
pub(crate) fn qualify_name(bucket: &GarageBucket) -> String {
    format!("{}/{}", namespace_of(&bucket.metadata), name_of(&bucket.metadata))
}

pub(super) fn resolve_key<'a>(bucket: &'a GarageBucket, entry: &'a KeyPermission) -> Option<KeyName<'a>> {
    let reference = entry.key_ref.as_ref()?;
    let namespace = non_empty(&reference.namespace).unwrap_or_else(|| namespace_of(&bucket.metadata));
    Some((namespace, &reference.name))
}

/// Lists the aliases for a key, valid or not. A key of another namespace never gets one.
pub(super) fn list_aliases<'a>(bucket: &'a GarageBucket, key: KeyName<'a>) -> impl Iterator<Item = &'a str> {
    let entries = bucket.spec.local_aliases.iter().flatten();
    entries
        .filter(move |entry| {
            (namespace_of(&bucket.metadata), non_empty(&entry.key_ref)) == (key.0, Some(key.1))
        })
        .map(|entry| entry.alias.as_deref().unwrap_or_default())
}

/// Lists the keys that a bucket names, each with the list and the index of the entry. A key may repeat.
pub(crate) fn list_named_keys(
    bucket: &GarageBucket,
) -> impl Iterator<Item = (&'static str, usize, KeyName<'_>)> {
    let permissions = bucket.spec.key_permissions.iter().flatten().enumerate();
    let aliases = bucket.spec.local_aliases.iter().flatten().enumerate();
    let namespace = namespace_of(&bucket.metadata);
    permissions
        .filter_map(move |(index, entry)| Some(("keyPermissions", index, resolve_key(bucket, entry)?)))
        .chain(aliases.filter_map(move |(index, entry)| {
            Some(("localAliases", index, (namespace, non_empty(&entry.key_ref)?)))
        }))
}

pub(crate) fn is_key_named(bucket: &GarageBucket, key: KeyName<'_>) -> bool {
    list_named_keys(bucket).any(|(.., named)| named == key)
}

/// The reference from a bucket of this namespace to a key, as grants see it.
pub(crate) fn build_key_reference<'a>(from_namespace: &'a str, key: KeyName<'a>) -> Reference<'a> {
    Reference {
        from_kind: "GarageBucket",
        from_namespace,
        to_kind: "GarageKey",
        to_namespace: key.0,
        to_name: key.1,
    }
}
