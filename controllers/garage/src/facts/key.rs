//! A GarageKey as the controllers cache it: the released type, and the fields that only the schema has.

use std::sync::LazyLock;

use reconcile_kit::{Object as _, status::progress::OBSERVED_GENERATION};
use routewright_crds::{
    GarageKey,
    extended::{Extended, Extra},
    unknown_fields::{KnownFields, describe_problems},
};
use serde_json::Value;

use super::foreign::has_foreign_finalizer;

/// A GarageKey with all fields that Routewright reads.
pub(crate) type CachedKey = Extended<GarageKey, KeyExtra>;

/// The parts of a key that [`GarageKey`] drops.
#[derive(Clone, Debug)]
pub(crate) struct KeyExtra {
    /// Describes the unknown fields.
    pub ignored: Option<String>,
    /// The entries of the Secret for URLs of the website.
    pub url_entries: Vec<UrlEntry>,
    observed_generation: Option<i64>,
}

impl Extra<GarageKey> for KeyExtra {
    fn read(object: &Value, typed: &mut GarageKey) -> Result<Self, String> {
        static KNOWN: LazyLock<KnownFields> = LazyLock::new(KnownFields::of::<GarageKey>);
        Ok(Self {
            ignored: if has_foreign_finalizer(&typed.metadata) {
                None
            } else {
                describe_problems(&KNOWN.find_unknown(object), Vec::new())
            },
            url_entries: read_url_entries(object.get("spec").unwrap_or_default()),
            observed_generation: object
                .pointer("/status/observedGeneration")
                .and_then(Value::as_i64),
        })
    }

    fn status_field(&self, typed: &GarageKey, field: &str) -> Option<Value> {
        match field {
            OBSERVED_GENERATION => self.observed_generation.map(Value::from),
            _ => typed.status_field(field),
        }
    }
}

/// A URL of a bucket's website that a key's Secret can hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WebsiteUrl {
    /// `status.websiteUrl`
    InGarage,
    /// `status.websiteExposure.url`
    Public,
}

impl WebsiteUrl {
    /// The field of `spec.secretTemplate` that asks for the entry.
    pub(crate) fn switch(self) -> &'static str {
        match self {
            Self::InGarage => "includeWebsiteUrl",
            Self::Public => "includePublicUrl",
        }
    }

    /// The field of `spec.secretTemplate` that names the entry.
    pub(crate) fn name_field(self) -> &'static str {
        match self {
            Self::InGarage => "websiteUrlKey",
            Self::Public => "publicUrlKey",
        }
    }
}

/// An entry with a URL that `spec.secretTemplate` asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UrlEntry {
    pub url: WebsiteUrl,
    pub name: String,
}

fn read_url_entries(spec: &Value) -> Vec<UrlEntry> {
    let read = |(url, default): (WebsiteUrl, &str)| {
        let template = spec.get("secretTemplate")?;
        let name = template.get(url.name_field()).and_then(Value::as_str);
        let name = name.filter(|name| !name.is_empty()).unwrap_or(default).to_owned();
        (template.get(url.switch())? == true).then_some(UrlEntry { url, name })
    };
    let defaults = [
        (WebsiteUrl::InGarage, "website-url"),
        (WebsiteUrl::Public, "public-url"),
    ];
    defaults.into_iter().filter_map(read).collect()
}
