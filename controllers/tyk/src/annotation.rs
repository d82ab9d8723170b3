//! The annotation in which a route records, for each Tyk, the ids of the APIs that were written or are about to be. An id
//! is a hint, never a right: the owner key of a document decides who owns it. Pure.

use std::{collections::BTreeSet, fmt};

use crate::{objects::Key, verdict::Connection};

/// The most ids that a route records: eight times its limit of APIs. The parser ignores the rest.
pub const MAX_IDS: usize = 2_048;

/// A route has one place for each Tyk that its Gateways lead to or led to. The parser ignores the rest.
const MAX_PLACES: usize = 16;

/// The annotation omits this prefix of all ids.
const PREFIX: &str = crate::translate::ID;

/// Begins the id of a JWT filter's policy, which a route records like an API. Earlier versions pass it over.
const FILTER_POLICY: &str = "policy-routewright-filter-";

/// Begins the part of the annotation that holds a digest of the documents. It has no `=`: earlier versions pass it over.
const DIGEST: char = '#';

/// A Tyk, and the context that leads to it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TykPlace {
    /// The OperatorContext with the credential.
    pub context: Key,
    /// Which Tyk it led to: 8 hexadecimal digits over URL and (of a Dashboard) organisation.
    pub tyk: String,
}

impl TykPlace {
    /// Returns the place that a connection leads to.
    pub fn of(connection: &Connection) -> Self {
        Self {
            context: connection.context.clone(),
            tyk: connection.digest(),
        }
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (context, tyk) = text.split_once('@')?;
        let (namespace, name) = context.split_once('/')?;
        let named = |part: &str| {
            // It becomes a part of a request's path.
            let ends = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
            part.len() <= 253
                && part.starts_with(ends)
                && part.ends_with(ends)
                && part.chars().all(|c| ends(c) || c == '-' || c == '.')
        };
        (named(namespace) && named(name) && is_hex(tyk, 8)).then(|| Self {
            context: Key::new(namespace, name),
            tyk: tyk.to_owned(),
        })
    }
}

impl fmt::Display for TykPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.context, self.tyk)
    }
}

fn is_hex(text: &str, digits: usize) -> bool {
    text.len() == digits && text.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'))
}

/// API ids by place. No place is empty.
// A sorted list: nearly every route has one place, and the smallest tree has room for eleven.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordedIds(Vec<(TykPlace, BTreeSet<String>)>);

impl RecordedIds {
    /// Parses the annotation and skips invalid parts, because any user may have written it.
    pub fn parse(text: &str) -> Self {
        let mut recorded = Self::default();
        let mut left = MAX_IDS;
        for part in text.split(';').filter(|part| !part.trim().starts_with(DIGEST)) {
            let Some((place, ids)) = part.split_once('=') else {
                continue;
            };
            let Some(place) = TykPlace::parse(place.trim()) else {
                continue;
            };
            let ids = ids
                .split(',')
                .map(str::trim)
                .filter(|id| is_hex(id.strip_prefix(FILTER_POLICY).unwrap_or(id), 20));
            for id in ids {
                if left == 0 {
                    return recorded;
                }
                if recorded.0.len() >= MAX_PLACES && recorded.find_place(&place).is_err() {
                    break;
                }
                left -= usize::from(recorded.add(&place, format!("{PREFIX}{id}")));
            }
        }
        recorded
    }

    /// Returns the annotation's digest of the written documents: eight hexadecimal digits.
    pub(crate) fn parse_digest(text: &str) -> Option<String> {
        let mut parts = text
            .split(';')
            .filter_map(|part| part.trim().strip_prefix(DIGEST));
        parts.next().filter(|digest| is_hex(digest, 8)).map(str::to_owned)
    }

    /// Returns the annotation's value with a digest of the documents; `None` without ids.
    pub(crate) fn format_with_digest(&self, digest: Option<&str>) -> Option<String> {
        let text = self.text()?;
        Some(match digest {
            Some(digest) => format!("{text};{DIGEST}{digest}"),
            None => text,
        })
    }

    /// Whether no id is recorded.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Counts the ids.
    pub fn len(&self) -> usize {
        self.0.iter().map(|(_, ids)| ids.len()).sum()
    }

    /// Returns the places and their ids, sorted.
    pub fn places(&self) -> impl Iterator<Item = (&TykPlace, &BTreeSet<String>)> {
        self.0.iter().map(|(place, ids)| (place, ids))
    }

    /// Returns the position of a place, or the position where it belongs.
    fn find_place(&self, place: &TykPlace) -> Result<usize, usize> {
        self.0.binary_search_by(|(other, _)| other.cmp(place))
    }

    /// Whether an id is recorded at this place.
    pub fn has(&self, place: &TykPlace, id: &str) -> bool {
        self.places()
            .any(|(other, ids)| other == place && ids.contains(id))
    }

    /// Whether an id is recorded at some place.
    pub(crate) fn has_anywhere(&self, id: &str) -> bool {
        self.places().any(|(_, ids)| ids.contains(id))
    }

    /// Whether an id is recorded at this Tyk, under any context.
    pub fn has_at_tyk(&self, tyk: &str, id: &str) -> bool {
        let mut places = self.0.iter();
        places.any(|(place, ids)| place.tyk == tyk && ids.contains(id))
    }

    /// Records an id, and returns whether it is new.
    pub fn add(&mut self, place: &TykPlace, id: impl Into<String>) -> bool {
        let at = self.find_place(place).unwrap_or_else(|at| {
            self.0.reserve_exact(1);
            self.0.insert(at, (place.clone(), BTreeSet::new()));
            at
        });
        self.0.get_mut(at).is_some_and(|(_, ids)| ids.insert(id.into()))
    }

    /// Removes an id, and its place with the last one.
    pub fn remove(&mut self, place: &TykPlace, id: &str) {
        self.0
            .retain_mut(|(other, ids)| !(other == place && ids.remove(id) && ids.is_empty()));
    }

    /// Moves the ids of each Tyk under the context that `context` returns for it, if any.
    #[must_use]
    pub(crate) fn regroup(self, context: impl Fn(&str) -> Option<Key>) -> Self {
        let mut recorded = Self::default();
        for (mut place, ids) in self.0 {
            if let Some(known) = context(&place.tyk) {
                place.context = known;
            }
            for id in ids {
                recorded.add(&place, id);
            }
        }
        recorded
    }

    /// Returns the annotation's value, which is deterministic; `None` without ids.
    pub fn text(&self) -> Option<String> {
        (!self.is_empty()).then(|| self.to_string())
    }
}

impl fmt::Display for RecordedIds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (n, (place, ids)) in self.0.iter().enumerate() {
            if n > 0 {
                f.write_str(";")?;
            }
            write!(f, "{place}=")?;
            for (n, id) in ids.iter().enumerate() {
                if n > 0 {
                    f.write_str(",")?;
                }
                f.write_str(id.strip_prefix(PREFIX).unwrap_or(id))?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{objects::Fingerprint, verdict::Mode};
    use proptest::prelude::*;

    const A: &str = "0123456789abcdef0123";
    const B: &str = "1123456789abcdef0123";

    fn connection(url: &str, org: &str) -> Connection {
        Connection {
            url: url.into(),
            org: org.into(),
            mode: Mode::OpenSource,
            context: Key::new("tyk", "main"),
            fingerprint: Fingerprint("f".into()),
            fleet: Default::default(),
        }
    }

    fn place(context: &str, tyk: &str) -> TykPlace {
        TykPlace {
            context: Key::new("tyk", context),
            tyk: tyk.into(),
        }
    }

    #[test]
    fn one_spelling_sorted_and_short() {
        let mut recorded = RecordedIds::default();
        recorded.add(&place("z", "00000002"), format!("gwapi-{B}"));
        recorded.add(&place("a", "00000001"), format!("gwapi-{B}"));
        recorded.add(&place("a", "00000001"), format!("gwapi-{A}"));
        let text = recorded.text().unwrap();
        assert_eq!(text, format!("tyk/a@00000001={A},{B};tyk/z@00000002={B}"));
        assert_eq!(RecordedIds::parse(&text), recorded);
        assert_eq!((recorded.len(), RecordedIds::default().text()), (3, None));
    }

    #[test]
    fn url_and_organisation_tell_tyks_apart_and_the_credential_does_not() {
        let one = connection("http://tyk:8080", "o");
        let mut rotated = one.clone();
        rotated.fingerprint = Fingerprint("other".into());
        assert_eq!(TykPlace::of(&one), TykPlace::of(&rotated));
        assert_eq!(TykPlace::of(&one).tyk.len(), 8);
        let other = connection("http://tyk:8080", "p");
        assert_ne!(one.digest(), connection("http://tyk:8081", "o").digest());
        // An open-source gateway has the same ids for every organisation: it is one Tyk.
        let of = |mode| {
            let one = Connection { mode, ..one.clone() };
            let other = Connection {
                mode,
                ..other.clone()
            };
            one.digest() == other.digest()
        };
        assert!(of(Mode::OpenSource) && !of(Mode::Dashboard));
    }

    #[test]
    fn foreign_garbage_is_passed_over_and_what_stands_beside_it_is_read() {
        let good = format!("tyk/a@00000001={A}");
        for bad in [
            "",
            ";;;",
            "=",
            "tyk/a@00000001",
            "tyk/a@00000001=",
            "tyk/a@0000000=0123456789abcdef0123",
            "tyk/a@0000000G=0123456789abcdef0123",
            "tyk@00000001=0123456789abcdef0123",
            "/a@00000001=0123456789abcdef0123",
            "tyk/../../x@00000001=0123456789abcdef0123",
            "tyk/..@00000001=0123456789abcdef0123",
            "./a@00000001=0123456789abcdef0123",
            "tyk/a@00000001=gwapi-0123456789abcdef0123",
            "tyk/a@00000001=0123456789ABCDEF0123",
            "tyk/a@00000001=0123456789abcdef012",
            "{\"json\": true}",
            "ü/ü@ü=ü",
        ] {
            assert_eq!(RecordedIds::parse(bad), RecordedIds::default(), "{bad}");
            assert_eq!(
                RecordedIds::parse(&format!("{bad};{good}")).text(),
                Some(good.clone()),
                "{bad}"
            );
        }
        // blanks of a hand edit are no harm, and the next write takes them out
        let spaced = format!(" tyk/a@00000001 = {A} , {A},; ");
        assert_eq!(RecordedIds::parse(&spaced).text(), Some(good));
    }

    #[test]
    fn there_is_an_end_to_what_is_read() {
        let ids: Vec<String> = (0..9_999).map(|n| format!("{n:020x}")).collect();
        let recorded = RecordedIds::parse(&format!("tyk/a@00000001={};tyk/b@00000001={A}", ids.join(",")));
        assert_eq!(recorded.len(), MAX_IDS);
        // and it fits into an annotation
        assert!(recorded.text().unwrap().len() < 64 * 1024);
    }

    #[test]
    fn a_few_places_are_read_and_no_more() {
        let places: Vec<String> = (0..99).map(|n| format!("tyk/c{n}@{n:08x}={A},{B}")).collect();
        let recorded = RecordedIds::parse(&places.join(";"));
        assert_eq!(
            (recorded.places().count(), recorded.len()),
            (MAX_PLACES, 2 * MAX_PLACES)
        );
    }

    #[test]
    fn a_digest_stands_behind_the_ids_and_is_no_part_of_them() {
        let ids = format!("tyk/a@00000001={A}");
        let recorded = RecordedIds::parse(&ids);
        let text = recorded.format_with_digest(Some("89abcdef")).unwrap();
        assert_eq!(text, format!("{ids};#89abcdef"));
        assert_eq!(RecordedIds::parse(&text), recorded);
        assert_eq!(RecordedIds::parse_digest(&text).as_deref(), Some("89abcdef"));
        for none in [
            ids.as_str(),
            "",
            "#",
            "#89abcdeF",
            "#89abcde",
            "x#89abcdef",
            "#89abcdef=1",
        ] {
            assert_eq!(RecordedIds::parse_digest(none), None, "{none}");
        }
        assert_eq!(RecordedIds::default().format_with_digest(Some("89abcdef")), None);
    }

    #[test]
    fn ids_of_one_tyk_come_under_one_context() {
        let text = format!("tyk/a@00000001={A};tyk/b@00000001={A},{B};tyk/c@00000002={A}");
        let recorded =
            RecordedIds::parse(&text).regroup(|tyk| (tyk == "00000001").then(|| Key::new("tyk", "new")));
        let expected = format!("tyk/c@00000002={A};tyk/new@00000001={A},{B}");
        assert_eq!(recorded.text(), Some(expected));
    }

    #[test]
    fn the_last_id_takes_its_place_along() {
        let mut recorded = RecordedIds::parse(&format!("tyk/a@00000001={A}"));
        recorded.remove(&place("a", "00000001"), &format!("gwapi-{B}"));
        recorded.remove(&place("b", "00000001"), &format!("gwapi-{A}"));
        assert_eq!(recorded.len(), 1);
        recorded.remove(&place("a", "00000001"), &format!("gwapi-{A}"));
        assert!(recorded.is_empty());
    }

    proptest! {
        #[test]
        fn any_text_is_read_and_what_was_read_is_read_again(text in "[a-c/@=,;0-1 ü.-]{0,80}|tyk/a@0{8}=([01]{20},?){0,4};?") {
            let recorded = RecordedIds::parse(&text);
            let printed = recorded.text().unwrap_or_default();
            prop_assert_eq!(RecordedIds::parse(&printed), recorded);
        }
    }
}
