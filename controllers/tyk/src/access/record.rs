//! The annotation in which a policy or a key records what it has written to each Tyk, or is about to write. An entry is a hint,
//! never a right: Tyk's copy names its owner.

use std::{borrow::Cow, collections::BTreeSet};

use kube::ResourceExt;

use crate::{annotation::TykPlace, installation::markers::qualify_name};

/// The parser ignores the entries beyond this number.
const MAX_ENTRIES: usize = 256;

/// Returns the name of both the annotation and the finalizer of an installation.
pub fn name_marker(controller: &str) -> Cow<'static, str> {
    qualify_name("routewright.dev/tyk-access", controller)
}

/// One policy or key in one Tyk.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Written {
    /// The Tyk.
    pub place: TykPlace,
    /// The id of a policy. For a key, its hash, a dot and a fingerprint of its value.
    pub id: String,
}

/// All entries of one object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccessRecord(pub BTreeSet<Written>);

impl AccessRecord {
    /// Reads the annotation and skips invalid entries, because any user may have written it.
    pub fn of(object: &impl ResourceExt, controller: &str) -> Self {
        let text = object.annotations().get(&*name_marker(controller));
        let parse = |entry: &str| {
            let (place, id) = entry.trim().split_once('=')?;
            // The id becomes a part of a request's path.
            let is_plain = id
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b));
            let place = TykPlace::parse(place)?;
            let id = id.to_owned();
            (is_plain && id.len() <= 250 && id.starts_with(char::is_alphanumeric))
                .then_some(Written { place, id })
        };
        let entries = text.into_iter().flat_map(|text| text.split(';'));
        Self(entries.filter_map(parse).take(MAX_ENTRIES).collect())
    }

    /// Returns the annotation's value; `None` without entries.
    pub fn format(&self) -> Option<String> {
        let entries: Vec<String> = self
            .0
            .iter()
            .map(|entry| format!("{}={}", entry.place, entry.id))
            .collect();
        (!entries.is_empty()).then(|| entries.join(";"))
    }
}
