//! The table of Tyk's fields in `fields.txt`, and the search for the field that a key resembles. Reads no document.

use std::{collections::BTreeMap, sync::LazyLock};

use serde_json::Value;

/// The type of a field, in the notation of the table.
#[derive(Clone, Copy, Debug)]
pub(super) struct FieldType(pub(super) &'static str);

impl FieldType {
    /// Returns the type of the items of a list.
    pub(super) fn find_item(self) -> Option<Self> {
        self.0.strip_prefix('[')?.strip_suffix(']').map(Self)
    }

    /// Returns the type of the entries of a map.
    pub(super) fn find_entry(self) -> Option<Self> {
        self.0.strip_prefix('{')?.strip_suffix('}').map(Self)
    }

    /// Returns the fields of a fixed object.
    pub(super) fn find_fields(self) -> Option<&'static [KnownField]> {
        OBJECTS.get(self.0).map(Vec::as_slice)
    }

    /// Returns the type in words if a value is not of it. Does not look into lists and objects.
    pub(super) fn find_mismatch(self, value: &Value) -> Option<String> {
        let whole = value.as_f64().filter(|number| number.fract() == 0.0);
        let (fits, wanted) = match self.0 {
            "any" => return None,
            "bool" => (value.is_boolean(), "true or false, without quotes"),
            "text" => (value.is_string(), "a text"),
            "number" => (value.is_number(), "a number"),
            "int" => (whole.is_some(), "a whole number"),
            "count" => (whole.is_some_and(|number| number >= 0.0), "a whole number from 0"),
            list if list.starts_with('[') => (value.is_array(), "a list"),
            choice if choice.contains('|') => {
                let fits = choice.split('|').any(|one| *value == one);
                return (!fits).then(|| format!("one of {}", choice.replace('|', ", ")));
            }
            _ => (value.is_object(), "an object"),
        };
        (!fits).then(|| wanted.to_owned())
    }
}

/// A field of a fixed object.
#[derive(Debug)]
pub(super) struct KnownField {
    pub(super) key: &'static str,
    pub(super) type_: FieldType,
    /// The field belongs to the authentication, and its key means nothing else.
    pub(super) is_protective: bool,
    /// Null switches a check off.
    pub(super) needs_value: bool,
    /// The check holds only for the object that has it.
    pub(super) is_local: bool,
    /// The key, as [`simplify`] returns it.
    simple: String,
}

static OBJECTS: LazyLock<BTreeMap<&'static str, Vec<KnownField>>> = LazyLock::new(|| {
    let lines = include_str!("fields.txt").lines();
    let words = lines
        .filter(|line| !line.starts_with('#'))
        .flat_map(str::split_whitespace);
    let (mut objects, mut object) = (BTreeMap::<_, Vec<_>>::new(), "");
    for word in words {
        let Some((marked, type_)) = word.split_once('=') else {
            object = word.trim_end_matches(':');
            continue;
        };
        let key = marked.trim_end_matches(['*', '!', '^']);
        objects.entry(object).or_default().push(KnownField {
            key,
            type_: FieldType(type_),
            is_protective: key != marked,
            needs_value: marked.contains('!'),
            is_local: marked.ends_with('^'),
            simple: simplify(key),
        });
    }
    objects
});

static PROTECTIVE: LazyLock<Vec<&'static KnownField>> = LazyLock::new(|| {
    let fields = OBJECTS.values().flatten();
    fields.filter(|field| field.is_protective).collect()
});

fn simplify(key: &str) -> String {
    key.replace(['_', '-', ' '], "").to_lowercase()
}

/// Counts the edits between a simplified key and a field, unless they are too many for a typing error.
fn count_edits(simple: &str, field: &KnownField) -> Option<usize> {
    let most = match field.simple.len() {
        0..=3 => 0,
        4..=8 => 1,
        9..=13 => 2,
        _ => 3,
    };
    if simple.len().abs_diff(field.simple.len()) > most {
        return None;
    }
    Some(strsim::osa_distance(simple, &field.simple)).filter(|edits| *edits <= most)
}

/// Returns the field that a key misspells or abbreviates, as `audience` does `allowedAudiences`.
pub(super) fn find_meant(key: &str, fields: &'static [KnownField]) -> Option<&'static KnownField> {
    let simple = simplify(key);
    let near = fields
        .iter()
        .filter_map(|field| Some((count_edits(&simple, field)?, field)));
    let is_shortened = |field: &&KnownField| match simple.len() {
        0..=3 => false,
        6.. if field.is_protective => field.simple.contains(&simple),
        _ => field.simple.starts_with(&simple),
    };
    let nearest = near.min_by_key(|(edits, _)| *edits).map(|(_, field)| field);
    nearest.or_else(|| fields.iter().find(is_shortened))
}

/// Returns the field of the authentication that a key and its value resemble, wherever they stand.
pub(super) fn find_protective(key: &str, value: &Value) -> Option<&'static KnownField> {
    let simple = simplify(key);
    PROTECTIVE.iter().copied().find(|field| {
        count_edits(&simple, field).is_some()
            && (*value == true || field.type_.find_mismatch(value).is_none())
    })
}

fn split_words(key: &str) -> Vec<String> {
    let (mut spaced, mut is_after_lower) = (String::new(), false);
    for letter in key.chars() {
        spaced.extend((is_after_lower && letter.is_uppercase()).then_some(' '));
        spaced.extend(letter.to_lowercase());
        is_after_lower = letter.is_lowercase();
    }
    spaced.split(['_', '-', ' ']).map(str::to_owned).collect()
}

/// Returns the check of a JWT scheme that a key stands for in other products. `is_in_authentication` admits words that mean
/// other things elsewhere.
pub(super) fn find_synonym(key: &str, is_in_authentication: bool) -> Option<&'static str> {
    split_words(key).iter().find_map(|word| match word.as_str() {
        "aud" | "audience" | "audiences" => Some("allowedAudiences"),
        "iss" | "issuer" | "issuers" => Some("allowedIssuers"),
        "azp" | "client" | "clients" | "resource" if is_in_authentication => Some("allowedAudiences"),
        "authority" | "realm" | "provider" | "tenant" if is_in_authentication => Some("allowedIssuers"),
        _ => None,
    })
}

/// Whether a key speaks of a check in the words of a token or of another product, as `aud` and `validIssuers` do.
pub(super) fn names_check(key: &str) -> bool {
    const WORDS: [&str; 5] = ["aud", "iss", "sub", "jti", "scp"];
    const STEMS: [&str; 8] = [
        "audience", "issuer", "subject", "claim", "scope", "role", "require", "allow",
    ];
    let simple = simplify(key);
    split_words(key).iter().any(|word| WORDS.contains(&word.as_str()))
        || STEMS.iter().any(|stem| simple.contains(stem))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_type_of_the_table_is_defined_and_every_object_is_used() {
        let mut used = BTreeSet::from(["Root", "Key", "Jwt", "Basic", "OAuth"]);
        for field in OBJECTS.values().flatten() {
            let name = field.type_.0.trim_matches(['[', ']', '{', '}']);
            let plain = ["any", "bool", "text", "number", "int", "count", "Scheme"];
            if !plain.contains(&name) && !name.contains('|') {
                used.insert(name);
            }
        }
        assert_eq!(used, OBJECTS.keys().copied().collect());
    }
}
