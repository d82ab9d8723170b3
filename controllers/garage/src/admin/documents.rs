//! The bodies of requests and responses. Data only.

use std::fmt;

use serde::{Deserialize, Serialize, Serializer, ser::SerializeMap as _};

use super::rules::{CorsRule, LifecycleRule, RoutingRule};

/// The most global aliases of one bucket: as a list they take eight times the memory of their text.
const ALIASES_CAP: usize = 4096;

/// The id of a bucket in Garage: 64 lower-case hexadecimal digits.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
#[serde(try_from = "String")]
pub struct BucketId(String);

impl TryFrom<String> for BucketId {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Self::parse(&text).ok_or("not a bucket id of 64 hexadecimal digits")
    }
}

impl BucketId {
    /// Returns `None` unless the text is 64 lower-case hexadecimal digits.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let hex = |b: u8| b.is_ascii_digit() || (b'a'..=b'f').contains(&b);
        (text.len() == 64 && text.bytes().all(hex)).then(|| Self(text.to_owned()))
    }

    /// The id as Garage writes it.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for BucketId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The response of `GetClusterHealth`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterHealth {
    /// `healthy`, `degraded` or `unavailable`.
    pub status: String,
    /// Partitions of the layout; 0 before a layout was applied.
    #[serde(default)]
    pub partitions: u64,
    /// Partitions that can be written.
    #[serde(default)]
    pub partitions_quorum: u64,
}

/// The documents of a website.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WebsiteDocuments {
    /// Served for `/` and `…/`.
    pub index_document: String,
    /// Served instead of a missing object.
    #[serde(default)]
    pub error_document: Option<String>,
    /// Garage's answer gives `None` for no rules, and before 2.3. In an update, `None` leaves the rules as they are.
    #[serde(
        default,
        deserialize_with = "read_routing_rules",
        skip_serializing_if = "Option::is_none"
    )]
    pub routing_rules: Option<Vec<RoutingRule>>,
}

fn read_routing_rules<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Vec<RoutingRule>>, D::Error> {
    Ok(Option::<Vec<_>>::deserialize(deserializer)?.filter(|rules| !rules.is_empty()))
}

/// The quotas of a bucket. `None` means unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BucketQuotas {
    /// Bytes.
    #[serde(default)]
    pub max_size: Option<u64>,
    /// Number of objects.
    #[serde(default)]
    pub max_objects: Option<u64>,
}

/// The fields of a bucket in Garage that Routewright uses.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BucketInfo {
    /// Its id.
    pub id: BucketId,
    /// Its global aliases, sorted.
    #[serde(deserialize_with = "read_aliases")]
    pub global_aliases: Vec<String>,
    /// Whether it is served as a website.
    #[serde(default)]
    pub website_access: bool,
    /// The website's documents; absent while it is not a website.
    #[serde(default)]
    pub website_config: Option<WebsiteDocuments>,
    /// Its lifecycle rules; absent if it has none, and before Garage 2.3.
    #[serde(default)]
    pub lifecycle_rules: Option<Vec<LifecycleRule>>,
    /// Its CORS rules; absent if it has none, and before Garage 2.3.
    #[serde(default)]
    pub cors_rules: Option<Vec<CorsRule>>,
    /// Objects in it.
    #[serde(default)]
    pub objects: u64,
    /// Bytes in it.
    #[serde(default)]
    pub bytes: u64,
    /// Unfinished uploads in it.
    #[serde(default)]
    pub unfinished_uploads: i64,
    /// Its quotas.
    #[serde(default)]
    pub quotas: BucketQuotas,
    /// When it was created, RFC 3339.
    #[serde(default)]
    pub created: Option<String>,
}

fn read_aliases<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    let aliases = Vec::deserialize(deserializer)?;
    match aliases.len() {
        ..=ALIASES_CAP => Ok(aliases),
        _ => Err(serde::de::Error::custom("too many aliases")),
    }
}

impl BucketInfo {
    /// Whether `alias` is one of its global aliases.
    #[must_use]
    pub fn has_alias(&self, alias: &str) -> bool {
        self.global_aliases.iter().any(|a| a == alias)
    }
}

/// A change of the website.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WebsiteUpdate {
    /// Serve it with these documents.
    Enable(WebsiteDocuments),
    /// Stop serving it. Sends no documents: Garage answers 400 to documents with `enabled: false`.
    Disable,
}

/// The body of `UpdateBucket`. A part that is `None` stays as it is in Garage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct BucketUpdate {
    /// The website.
    #[serde(rename = "websiteAccess", skip_serializing_if = "Option::is_none")]
    pub website: Option<WebsiteUpdate>,
    /// Both quotas; Garage replaces them as a pair.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quotas: Option<BucketQuotas>,
    /// All lifecycle rules; an empty list removes them.
    #[serde(rename = "lifecycleRules", skip_serializing_if = "Option::is_none")]
    pub lifecycle_rules: Option<Vec<LifecycleRule>>,
    /// All CORS rules; an empty list removes them.
    #[serde(rename = "corsRules", skip_serializing_if = "Option::is_none")]
    pub cors_rules: Option<Vec<CorsRule>>,
}

impl Serialize for WebsiteUpdate {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_map(None)?;
        fields.serialize_entry("enabled", &(*self != Self::Disable))?;
        if let Self::Enable(documents) = self {
            fields.serialize_entry("indexDocument", &documents.index_document)?;
            if let Some(name) = &documents.error_document {
                fields.serialize_entry("errorDocument", name)?;
            }
            if let Some(rules) = &documents.routing_rules {
                fields.serialize_entry("routingRules", rules)?;
            }
        }
        fields.end()
    }
}
