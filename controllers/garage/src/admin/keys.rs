//! The requests and answers about access keys. Data only; no `Debug` output here may show a secret access key.

use std::{
    collections::BTreeSet,
    fmt,
    ops::{BitAnd, BitOr, Sub},
};

use jiff::Timestamp;
use serde::{Deserialize, Deserializer, Serialize, de::Error as _};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{BucketId, Call};

/// The id of an access key: 8 to 128 letters, digits, `-`, `_` and `.`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
#[serde(try_from = "String")]
pub struct KeyId(String);

impl TryFrom<String> for KeyId {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Self::parse(&text).ok_or("not an access key id")
    }
}

impl KeyId {
    /// Returns `None` unless the text has the form of an id.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let fits = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.');
        ((8..=128).contains(&text.len()) && text.bytes().all(fits)).then(|| Self(text.to_owned()))
    }

    /// The id as Garage writes it.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A secret access key: 16 to 256 visible ASCII characters. `Debug` hides it.
#[derive(Clone, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct SecretKey(String);

impl TryFrom<String> for SecretKey {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Self::parse(&text).ok_or("not a secret access key")
    }
}

impl SecretKey {
    /// Returns `None` unless the text has the form of a secret access key.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let fits = (16..=256).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_graphic());
        fits.then(|| Self(text.to_owned()))
    }

    /// Returns the text, for a Secret or a request to Garage.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl PartialEq for SecretKey {
    // Compares digests, so that the duration reveals no common prefix of a guess.
    fn eq(&self, other: &Self) -> bool {
        Sha256::digest(&self.0) == Sha256::digest(&other.0)
    }
}

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretKey(hidden)")
    }
}

/// The two values with which a client signs its requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credentials {
    /// The access key id.
    pub id: KeyId,
    /// The secret access key.
    pub secret: SecretKey,
}

/// A set of permissions on one bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Permissions {
    /// List and read objects.
    pub read: bool,
    /// Write and delete objects.
    pub write: bool,
    /// Configure and delete the bucket.
    pub owner: bool,
}

impl Permissions {
    /// The empty set.
    pub const NONE: Self = Self::new(false, false, false);
    /// The full set.
    pub const ALL: Self = Self::new(true, true, true);

    /// Creates a set from its members.
    #[must_use]
    pub const fn new(read: bool, write: bool, owner: bool) -> Self {
        Self { read, write, owner }
    }

    /// Creates a set from the fields of a spec, where a missing field means no.
    #[must_use]
    pub fn from_fields(read: Option<bool>, write: Option<bool>, owner: Option<bool>) -> Self {
        Self::new(read == Some(true), write == Some(true), owner == Some(true))
    }

    fn combine(self, other: Self, keep: fn(bool, bool) -> bool) -> Self {
        Self::new(
            keep(self.read, other.read),
            keep(self.write, other.write),
            keep(self.owner, other.owner),
        )
    }
}

impl BitOr for Permissions {
    type Output = Self;
    fn bitor(self, other: Self) -> Self {
        self.combine(other, |a, b| a || b)
    }
}

impl BitAnd for Permissions {
    type Output = Self;
    fn bitand(self, other: Self) -> Self {
        self.combine(other, |a, b| a && b)
    }
}

impl Sub for Permissions {
    type Output = Self;
    fn sub(self, other: Self) -> Self {
        self.combine(other, |a, b| a && !b)
    }
}

/// The permissions and local aliases of a key on one bucket.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KeyBucket {
    /// The bucket.
    pub id: BucketId,
    /// The permissions.
    pub permissions: Permissions,
    /// The names under which only this key reaches the bucket.
    #[serde(default)]
    pub local_aliases: BTreeSet<String>,
}

/// The permissions of a key that belong to no bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct KeyRights {
    /// Create buckets through S3.
    pub create_bucket: bool,
}

/// The fields of a key in Garage that Routewright uses.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KeyInfo {
    /// Its id.
    pub access_key_id: KeyId,
    /// Its secret.
    pub secret_access_key: SecretKey,
    /// Its name. Names need not be unique.
    pub name: String,
    /// The time from which Garage refuses the key.
    #[serde(default, deserialize_with = "read_time")]
    pub expiration: Option<Timestamp>,
    /// Its permissions apart from buckets.
    pub permissions: KeyRights,
    /// Its permissions on buckets.
    pub buckets: Vec<KeyBucket>,
}

fn read_time<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Timestamp>, D::Error> {
    let text = Option::<String>::deserialize(deserializer)?;
    text.map(|text| KeySettings::parse_expiration(&text).ok_or_else(|| D::Error::custom("not a time")))
        .transpose()
}

impl KeyInfo {
    /// Returns id and secret.
    #[must_use]
    pub fn credentials(&self) -> Credentials {
        Credentials {
            id: self.access_key_id.clone(),
            secret: self.secret_access_key.clone(),
        }
    }

    /// Returns the part that [`KeyRequest::Update`] replaces.
    #[must_use]
    pub fn settings(&self) -> KeySettings {
        KeySettings {
            name: self.name.clone(),
            expiration: self.expiration,
            create_bucket: self.permissions.create_bucket,
        }
    }

    /// Returns the permissions on one bucket.
    #[must_use]
    pub fn permissions_on(&self, bucket: &BucketId) -> Permissions {
        let found = self.buckets.iter().find(|entry| entry.id == *bucket);
        found.map_or(Permissions::NONE, |entry| entry.permissions)
    }

    /// Returns the bucket that a local alias names.
    #[must_use]
    pub fn resolve_alias(&self, alias: &str) -> Option<&BucketId> {
        let found = self
            .buckets
            .iter()
            .find(|entry| entry.local_aliases.contains(alias));
        found.map(|entry| &entry.id)
    }

    /// Replaces the permissions on one bucket.
    pub fn set_permissions(&mut self, bucket: &BucketId, permissions: Permissions) {
        self.edit_bucket(bucket, |entry| entry.permissions = permissions);
    }

    /// Adds or removes a local alias.
    pub fn set_alias(&mut self, bucket: &BucketId, alias: &str, is_present: bool) {
        self.edit_bucket(bucket, |entry| {
            entry.local_aliases.remove(alias);
            entry.local_aliases.extend(is_present.then(|| alias.to_owned()));
        });
    }

    /// Like Garage, lists no bucket without a permission or an alias.
    fn edit_bucket(&mut self, bucket: &BucketId, edit: impl FnOnce(&mut KeyBucket)) {
        let mut entry = match self.buckets.iter().position(|entry| entry.id == *bucket) {
            Some(index) => self.buckets.remove(index),
            None => KeyBucket {
                id: bucket.clone(),
                permissions: Permissions::NONE,
                local_aliases: BTreeSet::new(),
            },
        };
        edit(&mut entry);
        if entry.permissions != Permissions::NONE || !entry.local_aliases.is_empty() {
            self.buckets.push(entry);
        }
    }
}

/// One entry of `ListKeys`. The id is plain text, so that one foreign id of an unknown form does not fail the list.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct ListedKey {
    /// Its id.
    pub id: String,
    /// Its name.
    pub name: String,
    /// The time of its creation; absent for a key of Garage 1.
    #[serde(default, deserialize_with = "read_time")]
    pub created: Option<Timestamp>,
}

/// One entry of `ListBuckets`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct ListedBucket {
    /// Its id.
    pub id: BucketId,
}

/// The properties of a key apart from its buckets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeySettings {
    /// Its name.
    pub name: String,
    /// The time from which Garage refuses the key.
    pub expiration: Option<Timestamp>,
    /// Whether the key may create buckets.
    pub create_bucket: bool,
}

impl KeySettings {
    /// Reads a time of RFC 3339. The last hours of the year 9999 are beyond [`Timestamp`] and give its maximum.
    pub(crate) fn parse_expiration(text: &str) -> Option<Timestamp> {
        text.parse().ok().or_else(|| {
            let year_before = format!("9998{}", text.strip_prefix("9999")?);
            year_before.parse::<Timestamp>().is_ok().then_some(Timestamp::MAX)
        })
    }
}

/// One call about keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyRequest {
    /// Reads a key with its secret. Answered by [`KeyAnswer::Key`].
    Get(KeyId),
    /// Lists all keys. Answered by [`KeyAnswer::List`].
    List,
    /// Creates a key; each call creates another one. Answered by [`KeyAnswer::Key`].
    Create(KeySettings),
    /// Stores existing credentials under a name. Garage refuses an id that it has or once had.
    Import(Credentials, String),
    /// Replaces the settings of a key.
    Update(KeyId, KeySettings),
    /// Deletes a key with its permissions.
    Delete(KeyId),
    /// Adds permissions.
    Allow(KeyId, BucketId, Permissions),
    /// Removes permissions.
    Deny(KeyId, BucketId, Permissions),
    /// Adds a local alias. Garage refuses one that the key uses for another bucket.
    AddAlias(KeyId, BucketId, String),
    /// Removes a local alias. Garage refuses to remove the last name of a bucket.
    RemoveAlias(KeyId, BucketId, String),
    /// Lists all buckets. Answered by [`KeyAnswer::Buckets`].
    ListBuckets,
}

/// The answer to a [`KeyRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyAnswer {
    /// One key.
    Key(Box<KeyInfo>),
    /// All keys.
    List(Vec<ListedKey>),
    /// All buckets.
    Buckets(Vec<ListedBucket>),
    /// The change is made.
    Done,
}

impl KeyRequest {
    /// Returns the name of the call.
    #[must_use]
    pub fn call(&self) -> Call {
        match self {
            Self::Get(_) => Call::GetKeyInfo,
            Self::List => Call::ListKeys,
            Self::Create(_) => Call::CreateKey,
            Self::Import(..) => Call::ImportKey,
            Self::Update(..) => Call::UpdateKey,
            Self::Delete(_) => Call::DeleteKey,
            Self::Allow(..) => Call::AllowBucketKey,
            Self::Deny(..) => Call::DenyBucketKey,
            Self::AddAlias(..) => Call::AddBucketAlias,
            Self::RemoveAlias(..) => Call::RemoveBucketAlias,
            Self::ListBuckets => Call::ListBuckets,
        }
    }

    /// Returns the key that the call is about.
    #[must_use]
    pub fn key(&self) -> Option<&KeyId> {
        match self {
            Self::List | Self::ListBuckets | Self::Create(_) => None,
            Self::Import(Credentials { id, .. }, _)
            | Self::Get(id)
            | Self::Update(id, _)
            | Self::Delete(id)
            | Self::Allow(id, ..)
            | Self::Deny(id, ..)
            | Self::AddAlias(id, ..)
            | Self::RemoveAlias(id, ..) => Some(id),
        }
    }

    pub(super) fn query(&self) -> Vec<(&str, &str)> {
        match self {
            Self::Get(id) => vec![("id", id.as_str()), ("showSecretKey", "true")],
            Self::Update(id, _) | Self::Delete(id) => vec![("id", id.as_str())],
            _ => Vec::new(),
        }
    }

    pub(super) fn body(&self) -> Option<Value> {
        Some(match self {
            Self::Get(_) | Self::List | Self::ListBuckets | Self::Delete(_) => return None,
            Self::Create(settings) | Self::Update(_, settings) => json!({
                "name": settings.name,
                "expiration": settings.expiration,
                "neverExpires": settings.expiration.is_none(),
                "allow": {"createBucket": settings.create_bucket},
                "deny": {"createBucket": !settings.create_bucket},
            }),
            Self::Import(Credentials { id, secret }, name) => {
                json!({"accessKeyId": id.as_str(), "secretAccessKey": secret.expose(), "name": name})
            }
            Self::Allow(id, bucket, permissions) | Self::Deny(id, bucket, permissions) => {
                json!({"accessKeyId": id.as_str(), "bucketId": bucket.as_str(), "permissions": permissions})
            }
            Self::AddAlias(id, bucket, alias) | Self::RemoveAlias(id, bucket, alias) => {
                json!({"accessKeyId": id.as_str(), "bucketId": bucket.as_str(), "localAlias": alias})
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_expires_at_the_end_of_the_year_9999_is_read() {
        let read = |expiration: Value| {
            let key = json!({
                "accessKeyId": "GK12345678", "secretAccessKey": "0123456789abcdef", "name": "by hand",
                "expiration": expiration, "permissions": {}, "buckets": [],
            });
            serde_json::from_value::<KeyInfo>(key)
                .map(|key| key.expiration)
                .ok()
        };
        assert_eq!(read(json!("9999-12-31T23:59:59Z")), Some(Some(Timestamp::MAX)));
        assert_eq!(read(Value::Null), Some(None));
        assert_eq!(read(json!("9999-13-31T23:59:59Z")), None);
    }
}
