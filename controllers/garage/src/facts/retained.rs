//! The record of the websites that tenants have retained, in the status of their GarageCluster. Pure.
//!
//! An entry lets its namespace adopt the bucket again. The entry hides the id, so a later user of the namespace's name cannot.

use std::collections::BTreeMap;

use reconcile_kit::hex::hex;
use serde::Deserialize as _;
use serde_json::{Map, Value};
use sha2::{Digest as _, Sha256};

/// The field of the status.
pub(crate) const RETAINED_SITES: &str = "retainedSites";
/// Keeps the GarageCluster small.
const MOST_SITES: usize = 256;

/// `TIME NAMESPACE` of each deletion, by a digest of the bucket's id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RetainedSites(BTreeMap<String, String>);

fn digest_id(id: &str) -> String {
    hex(Sha256::digest(id).iter().take(16))
}

fn read_namespace(entry: &str) -> &str {
    entry.rsplit(' ').next().unwrap_or_default()
}

impl RetainedSites {
    pub(crate) fn read(status: &Value) -> Self {
        let entries = status
            .get(RETAINED_SITES)
            .and_then(|field| BTreeMap::deserialize(field).ok());
        Self(entries.unwrap_or_default())
    }

    /// Returns the namespace that has retained this bucket.
    pub(crate) fn find_namespace(&self, id: &str) -> Option<&str> {
        self.0.get(&digest_id(id)).map(|entry| read_namespace(entry))
    }

    /// Returns the merge patch that adds an entry. The namespace with the most entries makes room, with its oldest one.
    pub(crate) fn plan_addition(
        &self,
        id: &str,
        namespace: &str,
        time: jiff::Timestamp,
    ) -> Map<String, Value> {
        let mut newest_first: Vec<_> = self.0.iter().collect();
        newest_first.sort_by(|one, other| other.1.cmp(one.1));
        let mut counts = BTreeMap::from([(namespace, 1)]);
        let mut ranked = Vec::new();
        for (digest, entry) in newest_first {
            let count = counts.entry(read_namespace(entry)).or_insert(0_usize);
            *count += 1;
            ranked.push((*count, digest));
        }
        ranked.sort_by_key(|(rank, _)| *rank);
        let dropped = ranked.into_iter().skip(MOST_SITES - 1);
        let mut patch: Map<_, _> = dropped.map(|(_, digest)| (digest.clone(), Value::Null)).collect();
        patch.insert(digest_id(id), format!("{time} {namespace}").into());
        patch
    }

    /// Returns the merge patch that removes an entry.
    pub(crate) fn plan_removal(id: &str) -> Map<String, Value> {
        Map::from_iter([(digest_id(id), Value::Null)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_that_fills_the_record_loses_only_its_own_oldest_entries() {
        let mut sites = RetainedSites::default();
        for second in 0..300 {
            let namespace = if second < 2 { "quiet" } else { "busy" };
            let time = jiff::Timestamp::from_second(second).unwrap();
            for (digest, entry) in sites.plan_addition(&second.to_string(), namespace, time) {
                match entry {
                    Value::String(entry) => sites.0.insert(digest, entry),
                    _ => sites.0.remove(&digest),
                };
            }
        }
        assert_eq!(sites.0.len(), MOST_SITES);
        assert_eq!(
            ["0", "45", "46", "299"].map(|id| sites.find_namespace(id)),
            [Some("quiet"), None, Some("busy"), Some("busy")]
        );
    }
}
