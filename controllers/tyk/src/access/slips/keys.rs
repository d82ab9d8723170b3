//! Compares the keys and types of a document with the table of Tyk's fields. `meaning` judges the values.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::{
    fields::{FieldType, KnownField, find_meant, find_protective, find_synonym, names_check},
    findings::Inspection,
};
use crate::{
    access::schemes::{SchemeKind, Schemes, list_entries, read},
    objects::{
        Quoted,
        document::{EXTENSION, fold_key},
    },
};

/// The weight of a mistake in one part of a document.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Zone {
    /// A mistake is a slip only if Tyk loses a part of the authentication with it.
    Plain,
    /// A part of the authentication.
    Guarded,
    /// A part of the authentication that the author has switched off.
    Disabled,
}

#[derive(Clone)]
struct Spot {
    path: String,
    zone: Zone,
}

impl Spot {
    fn join(&self, rest: impl std::fmt::Display) -> String {
        let dot = if self.path.is_empty() { "" } else { "." };
        format!("{}{dot}{rest}", self.path)
    }

    fn enter(&self, key: &str) -> Self {
        let path = self.join(Quoted(key));
        Self { path, ..*self }
    }
}

/// A key that Tyk does not know at its place.
struct Stray<'a> {
    spot: Spot,
    key: &'a str,
    value: &'a Value,
    /// The field of the same object that the key resembles.
    meant: Option<&'static KnownField>,
}

/// A value that Tyk reads.
struct Setting<'a> {
    value: &'a Value,
    /// The beginning of every path in the object that has it.
    prefix: String,
    is_local: bool,
}

struct Walk<'a, 'b> {
    schemes: &'b Schemes<'a>,
    found: &'b mut Inspection,
    strays: Vec<Stray<'a>>,
    /// The values that Tyk reads in the authentication, by key. A stray copy of one loses nothing.
    present: BTreeMap<&'static str, Vec<Setting<'a>>>,
    /// The folded keys that an object of Tyk's authentication could have, and lacks.
    vacant: BTreeSet<String>,
}

pub(super) fn inspect_keys<'a>(document: &'a Value, schemes: &Schemes<'a>, found: &mut Inspection) {
    let mut walk = Walk {
        schemes,
        found,
        strays: Vec::new(),
        present: BTreeMap::new(),
        vacant: BTreeSet::new(),
    };
    let root = Spot {
        path: String::new(),
        zone: Zone::Plain,
    };
    if document.is_object() {
        walk.visit(document, FieldType("Root"), &root);
    }
    for stray in std::mem::take(&mut walk.strays) {
        walk.judge_stray(&stray);
    }
}

fn is_disabled(value: &Value) -> bool {
    *read(value, &["enabled"]) == false
}

/// Whether Tyk would do the same without a value.
fn is_idle(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty() || is_disabled(value),
        _ => false,
    }
}

/// Whether a key is one of the extensions that OpenAPI allows everywhere, and not a misplaced one of Tyk's.
fn is_foreign(key: &str) -> bool {
    key.starts_with("x-") && !key.starts_with("x-tyk")
}

impl<'a> Walk<'a, '_> {
    fn visit(&mut self, value: &'a Value, type_: FieldType, spot: &Spot) {
        if let Some(wanted) = type_.find_mismatch(value) {
            let is_slip = match spot.zone {
                Zone::Plain => self.find_lost_below(value, spot).is_some(),
                zone => zone == Zone::Guarded,
            };
            let message = format!("Tyk does not read a value of this kind; write {wanted}");
            return self.found.record(is_slip, &spot.path, &message);
        }
        if let (Some(type_), Some(items)) = (type_.find_item(), value.as_array()) {
            for (index, item) in items.iter().enumerate() {
                let path = format!("{}[{index}]", spot.path);
                self.visit(item, type_, &Spot { path, ..*spot });
            }
        } else if let Some(type_) = type_.find_entry() {
            for (name, entry) in list_entries(value) {
                let type_ = self.choose_type(type_, name, entry);
                self.visit(entry, type_, &spot.enter(name));
            }
        } else if let (Some(fields), Some(object)) = (type_.find_fields(), value.as_object()) {
            let mut spot = spot.clone();
            if spot.zone == Zone::Guarded && is_disabled(value) {
                spot.zone = Zone::Disabled;
            }
            self.visit_object(object, fields, &spot);
        }
    }

    /// Returns the type of one entry of a map.
    fn choose_type(&self, entries: FieldType, name: &'a str, entry: &Value) -> FieldType {
        FieldType(match entries.0 {
            "Scheme" => match self.schemes.find(name).kind() {
                SchemeKind::ApiKey => "Key",
                SchemeKind::Jwt => "Jwt",
                SchemeKind::Basic => "Basic",
                SchemeKind::OAuth | SchemeKind::Scopes => "OAuth",
                // Tyk reads none of its fields, which `meaning` reports.
                SchemeKind::Unsupported if read(entry, &["enabled"]).is_boolean() => "any",
                SchemeKind::Unsupported => "Key",
            },
            "Path" if is_foreign(name) => "any",
            other => other,
        })
    }

    fn visit_object(&mut self, object: &'a Map<String, Value>, fields: &'static [KnownField], spot: &Spot) {
        let mut seen = BTreeMap::new();
        for (key, value) in object {
            let folded = fold_key(key);
            let is_meant = |field: &&KnownField| field.key.eq_ignore_ascii_case(&folded);
            let Some(field) = fields.iter().find(is_meant) else {
                if !is_foreign(key) {
                    let (spot, meant) = (spot.enter(key), find_meant(key, fields));
                    self.strays.push(Stray {
                        spot,
                        key,
                        value,
                        meant,
                    });
                }
                continue;
            };
            let below = Spot {
                zone: self.choose_zone(spot, field),
                ..spot.enter(key)
            };
            if seen.insert(field.key, value).is_some_and(|other| other != value) {
                let message = format!("Tyk takes two keys here for {}; remove one of them", field.key);
                self.found
                    .record(below.zone == Zone::Guarded, &below.path, &message);
            }
            if below.zone == Zone::Guarded {
                let prefix = spot.join("");
                self.present.entry(field.key).or_default().push(Setting {
                    value,
                    prefix,
                    is_local: field.is_local,
                });
                if field.needs_value && value.as_array().is_some_and(Vec::is_empty) {
                    let message = "is empty, so Tyk admits every value; list the values, or remove the key";
                    self.found.record(false, &below.path, message);
                }
            }
            if !value.is_null() || field.needs_value || field.key == "enabled" {
                self.visit(value, field.type_, &below);
            }
        }
        if spot.zone != Zone::Guarded || !spot.path.starts_with(EXTENSION) {
            return;
        }
        for field in fields.iter().filter(|field| !seen.contains_key(field.key)) {
            self.vacant.insert(fold_key(field.key));
            if field.key == "enabled" && !object.is_empty() {
                let message =
                    "is missing, so Tyk does not use the settings around it; set it to true or false";
                self.found.record(true, &spot.enter(field.key).path, message);
            }
        }
    }

    fn choose_zone(&self, parent: &Spot, field: &KnownField) -> Zone {
        if parent.zone != Zone::Plain || !field.is_protective {
            return parent.zone;
        }
        // Without Tyk's authentication, the schemes of OpenAPI may describe the backend's own check.
        if parent.path.starts_with(EXTENSION) || self.schemes.is_enabled() {
            Zone::Guarded
        } else {
            Zone::Plain
        }
    }

    /// Whether Tyk reads this value at a place where it also holds for `spot`.
    fn is_present(&self, key: &str, value: &Value, spot: &Spot) -> bool {
        // Tyk reads the `security` of an operation only for its scopes.
        let is_for_scopes = key == "security" && self.present.contains_key("scopeCheck");
        let mut settings = self.present.get(key).into_iter().flatten();
        settings.any(|one| {
            (!(one.is_local || is_for_scopes) || spot.path.starts_with(&one.prefix)) && one.value == value
        })
    }

    /// Whether Tyk compares tokens with a text or a list, so that a stray copy of it is only a note.
    fn is_checked_elsewhere(&self, value: &Value) -> bool {
        let checks = ["allowedIssuers", "allowedAudiences", "allowedSubjects"].into_iter();
        let values = checks.filter_map(|key| self.present.get(key)).flatten();
        let mut lists = values.filter_map(|one| one.value.as_array());
        lists.any(|list| Some(list) == value.as_array() || list.as_slice() == std::slice::from_ref(value))
    }

    /// Returns the field of the authentication that a key resembles, unless Tyk reads the same value at the right place.
    fn find_lost(&self, key: &str, value: &Value, spot: &Spot) -> Option<&'static KnownField> {
        find_protective(key, value)
            .filter(|field| !is_idle(value) && !self.is_present(field.key, value, spot))
    }

    /// Searches a value that Tyk drops for a field of the authentication.
    fn find_lost_below(&self, value: &Value, spot: &Spot) -> Option<&'static KnownField> {
        let mut open = vec![value];
        while let Some(value) = open.pop() {
            open.extend(value.as_array().into_iter().flatten());
            for (key, below) in list_entries(value).filter(|(_, below)| !is_idle(below)) {
                match self.find_lost(key, below, spot) {
                    Some(field) => return Some(field),
                    None => open.push(below),
                }
            }
        }
        None
    }

    /// Returns the check that a key of the extension, or one below it, stands for, and that an enabled scheme lacks.
    fn find_missing_check(&self, stray: &Stray<'a>) -> Option<&'static str> {
        let mut open = Vec::from_iter(
            stray
                .spot
                .path
                .starts_with(EXTENSION)
                .then_some((stray.key, stray.value)),
        );
        while let Some((key, value)) = open.pop() {
            let check = find_synonym(key, stray.spot.zone == Zone::Guarded);
            if check.is_some_and(|check| !is_idle(value) && self.vacant.contains(&fold_key(check))) {
                return check;
            }
            open.extend(list_entries(value).map(|(key, below)| (key.as_str(), below)));
        }
        None
    }

    fn judge_stray(&mut self, stray: &Stray<'a>) {
        let Stray {
            spot,
            key,
            value,
            meant,
        } = stray;
        let counts = spot.zone != Zone::Disabled && !is_idle(value);
        let is_guarded = spot.zone == Zone::Guarded;
        let (is_slip, message) = if let Some(field) = meant {
            let is_lost = (is_guarded || field.is_protective) && !self.is_present(field.key, value, spot);
            (
                is_lost
                    || self.find_lost(key, value, spot).is_some()
                    || self.find_lost_below(value, spot).is_some()
                    || self.find_missing_check(stray).is_some(),
                format!("Tyk does not know this key; write {}, or remove it", field.key),
            )
        } else if self.find_lost(key, value, spot).is_some()
            || (is_guarded && self.vacant.contains(&fold_key(key)))
        {
            let message =
                "Tyk does not read this key of the authentication here; move it to its place, or remove it";
            (true, message.to_owned())
        } else if let Some(field) = self.find_lost_below(value, spot) {
            let message = format!(
                "Tyk does not know this key, and so does not read the {} below it; correct the key",
                field.key
            );
            (true, message)
        } else if let Some(check) = self.find_missing_check(stray) {
            (
                true,
                format!(
                    "Tyk does not know this key, and the scheme has no {check}; write that there, or remove the key"
                ),
            )
        } else if is_guarded && spot.path.starts_with(EXTENSION) && names_check(key) {
            let message = "Tyk does not know this key, and makes no such check; write allowedIssuers, allowedAudiences, \
                           allowedSubjects or customClaimValidation in a JWT scheme, or remove the key";
            (!self.is_checked_elsewhere(value), message.to_owned())
        } else {
            (
                false,
                "Tyk does not know this key; correct or remove it".to_owned(),
            )
        };
        self.found.record(is_slip && counts, &spot.path, &message);
    }
}
