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
        metadata::{name_of, namespace_of},
        reference::non_empty,
    },
};

/// The most buckets whose requests one key serves. Both limits keep a key readable, and so its permissions revocable.
pub(crate) const MOST_REQUESTS: usize = 256;
/// The most local aliases of one bucket for one key.
const MOST_ALIASES: usize = 4;
/// The most entries of each list of one bucket that take effect. The schema sets no limit.
const MOST_ENTRIES: usize = 256;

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
        let entries = list_within_limit(&bucket.spec.key_permissions);
        let permissions = entries
            .filter(|entry| resolve_key(bucket, entry) == Some(key))
            .map(|entry| Permissions::from_fields(entry.read, entry.write, entry.owner));
        let aliases = list_aliases(bucket, key).filter(|alias| check_alias(alias).is_ok());
        Self {
            permissions: permissions.reduce(|all, one| all | one),
            aliases: aliases.take(MOST_ALIASES).map(str::to_owned).collect(),
        }
    }

    /// Adds an earlier request. Its aliases come first, so that a new alias cannot displace one.
    pub(crate) fn keep(self, mut earlier: Self) -> Self {
        for alias in self.aliases {
            if earlier.aliases.len() < MOST_ALIASES {
                earlier.aliases.insert(alias);
            }
        }
        let permissions = self.permissions.into_iter().chain(earlier.permissions);
        Self {
            permissions: permissions.reduce(|all, one| all | one),
            aliases: earlier.aliases,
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

fn list_within_limit<T>(list: &Option<Vec<T>>) -> impl Iterator<Item = &T> {
    list.iter().flatten().take(MOST_ENTRIES)
}

/// Whether a text has the length of an object's name. Messages repeat the name, so it must be short.
fn is_name(text: &str) -> bool {
    (1..=253).contains(&text.len())
}

fn resolve_key<'a>(bucket: &'a GarageBucket, entry: &'a KeyPermission) -> Option<KeyName<'a>> {
    let reference = entry.key_ref.as_ref().filter(|key| is_name(&key.name))?;
    let namespace = non_empty(&reference.namespace).unwrap_or_else(|| namespace_of(&bucket.metadata));
    is_name(namespace).then_some((namespace, &reference.name))
}

/// Lists the aliases for a key, valid or not. A key of another namespace never gets one.
fn list_aliases<'a>(bucket: &'a GarageBucket, key: KeyName<'a>) -> impl Iterator<Item = &'a str> {
    let entries = list_within_limit(&bucket.spec.local_aliases);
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
    let permissions = list_within_limit(&bucket.spec.key_permissions).enumerate();
    let aliases = list_within_limit(&bucket.spec.local_aliases).enumerate();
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

/// Describes the first unusable entry and its remedy. The schema admits any object as an entry.
///
/// Such an entry may be a mistyped form of one that is in effect, so the bucket revokes nothing while it has one.
pub(crate) fn find_invalid_entry(bucket: &GarageBucket) -> Option<String> {
    let spec = &bucket.spec;
    for (list, length) in [
        (
            "keyPermissions",
            spec.key_permissions.as_ref().map_or(0, Vec::len),
        ),
        ("localAliases", spec.local_aliases.as_ref().map_or(0, Vec::len)),
    ] {
        if length > MOST_ENTRIES {
            return Some(format!(
                "spec.{list}: has {length} entries, and the limit is {MOST_ENTRIES}; remove some"
            ));
        }
    }
    find_invalid_permission(bucket).or_else(|| find_invalid_alias(bucket))
}

fn find_invalid_permission(bucket: &GarageBucket) -> Option<String> {
    let mut entries = list_within_limit(&bucket.spec.key_permissions).enumerate();
    let (index, entry) = entries.find(|(_, entry)| resolve_key(bucket, entry).is_none())?;
    // An entry with a permission that is no boolean decodes as an empty one.
    Some(if *entry == KeyPermission::default() {
        format!(
            "spec.keyPermissions[{index}]: set keyRef.name, and write read, write and owner as true or false without quotes"
        )
    } else {
        format!("spec.keyPermissions[{index}].keyRef: must name a GarageKey; set keyRef.name")
    })
}

fn find_invalid_alias(bucket: &GarageBucket) -> Option<String> {
    let mut counted = BTreeSet::new();
    let mut entries = list_within_limit(&bucket.spec.local_aliases).enumerate();
    entries.find_map(|(index, entry)| {
        let Some(key) = entry.key_ref.as_deref().filter(|key| is_name(key)) else {
            return Some(format!(
                "spec.localAliases[{index}].keyRef: must name a GarageKey of this namespace; set it to the name as text"
            ));
        };
        let Some(alias) = &entry.alias else {
            return Some(format!(
                "spec.localAliases[{index}].alias: is missing or no text; set it to the key's name for the bucket"
            ));
        };
        if let Err(why) = check_alias(alias) {
            return Some(format!("spec.localAliases[{index}].alias: {why}; choose another alias"));
        }
        let aliases = list_aliases(bucket, (namespace_of(&bucket.metadata), key));
        (counted.insert(key) && aliases.count() > MOST_ALIASES).then(|| {
            format!("spec.localAliases: has more than {MOST_ALIASES} entries for the key {key}; remove some")
        })
    })
}
