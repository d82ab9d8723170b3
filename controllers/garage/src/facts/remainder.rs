//! The part of a key or cluster that its type drops: unknown fields, and fields that only the schema has. The
//! released types cannot gain a field, so a second watch of the kind keeps this part. It keeps nothing else.

use std::{borrow::Cow, fmt::Debug, marker::PhantomData, sync::LazyLock};

use kube::{
    Resource,
    core::{NamespaceResourceScope, ObjectMeta},
};
use reconcile_kit::{
    Context, Controller, Note, Report,
    cache::{Cached, Change, Found, Handle, Selector},
    operator::ControllerBuilder,
};
use routewright_crds::{
    GarageCluster, GarageKey,
    unknown_fields::{KnownFields, UNKNOWN_FIELD, describe_problems},
};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use super::{
    foreign::has_foreign_finalizer,
    key::CachedKey,
    reference::{name_of, namespace_of},
    retained::RetainedSites,
};

/// Selects every object, since no name is `-`. It tells the second watch from the first in metrics and logs.
pub(super) const EVERY_NAME: &str = "metadata.name!=-";

/// A kind whose spec is open.
pub(crate) trait OpenKind: Cached + Resource<DynamicType = ()> {
    /// Describes the parts of a spec that have no effect.
    fn describe_ignored(object: &Value) -> Option<String>;
}

impl OpenKind for CachedKey {
    fn describe_ignored(object: &Value) -> Option<String> {
        static KNOWN: LazyLock<KnownFields> = LazyLock::new(KnownFields::of::<GarageKey>);
        describe_problems(&KNOWN.find_unknown(object), Vec::new())
    }
}

impl OpenKind for GarageCluster {
    fn describe_ignored(object: &Value) -> Option<String> {
        static KNOWN: LazyLock<KnownFields> = LazyLock::new(KnownFields::of::<GarageCluster>);
        let mut unknown = KNOWN.find_unknown(object);
        let spec = object.get("spec")?;
        // The operator that runs the tiers has many more fields.
        if ["storage", "gateway"]
            .iter()
            .any(|tier| spec.get(tier).is_some_and(Value::is_object))
        {
            unknown.retain(|field| field.is_misspelt || !field.path.starts_with("spec."));
        }
        let scheme = read_scheme(spec).filter(|scheme| !matches!(scheme.as_str(), Some("http" | "https")));
        let scheme = scheme.map(|_| "spec.webApi.scheme is neither http nor https".to_owned());
        describe_problems(&unknown, scheme.into_iter().collect())
    }
}

fn read_scheme(spec: &Value) -> Option<&Value> {
    spec.pointer("/webApi/scheme")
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

/// The remainder of one object.
#[derive(Clone, Debug)]
pub(crate) struct Remainder<K> {
    /// Identity and version only.
    metadata: ObjectMeta,
    ignored: Option<String>,
    /// `spec.webApi.scheme` of a cluster is `https`.
    pub is_https: bool,
    /// The entries of a key's Secret for URLs of the website.
    pub url_entries: Vec<UrlEntry>,
    /// `status.retainedSites` of a cluster.
    pub retained: RetainedSites,
    kind: PhantomData<K>,
}

impl<'de, K: OpenKind> Deserialize<'de> for Remainder<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct Untyped {
            metadata: ObjectMeta,
            #[serde(default)]
            spec: Value,
            #[serde(default)]
            status: Value,
        }
        let object = Value::deserialize(deserializer)?;
        let Untyped {
            metadata,
            spec,
            status,
        } = Untyped::deserialize(&object).map_err(serde::de::Error::custom)?;
        let is_foreign = has_foreign_finalizer(&metadata);
        Ok(Self {
            metadata: ObjectMeta {
                namespace: metadata.namespace,
                name: metadata.name,
                uid: metadata.uid,
                resource_version: metadata.resource_version,
                ..ObjectMeta::default()
            },
            ignored: K::describe_ignored(&object).filter(|_| !is_foreign),
            is_https: read_scheme(&spec).is_some_and(|scheme| scheme == "https"),
            url_entries: read_url_entries(&spec),
            retained: RetainedSites::read(&status),
            kind: PhantomData,
        })
    }
}

impl<K: OpenKind> Resource for Remainder<K> {
    type DynamicType = ();
    type Scope = NamespaceResourceScope;

    fn kind((): &()) -> Cow<'_, str> {
        K::kind(&())
    }
    fn group((): &()) -> Cow<'_, str> {
        K::group(&())
    }
    fn version((): &()) -> Cow<'_, str> {
        K::version(&())
    }
    fn plural((): &()) -> Cow<'_, str> {
        K::plural(&())
    }
    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }
    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

/// The remainders of all objects of a kind. The watch runs only for a controller that asks for it.
#[derive(Clone)]
pub(crate) struct Remainders<K: OpenKind>(pub Handle<Remainder<K>>);

impl<K: OpenKind> Remainders<K> {
    pub(crate) fn new(context: &Context) -> Self {
        Self(context.hub.typed(context.scope(), &Selector::fields(EVERY_NAME)))
    }

    /// Lets the controller of the kind reconcile an object whose ignored fields change.
    pub(crate) fn watch<C: Controller<Object = K>>(
        &self,
        builder: ControllerBuilder<C>,
    ) -> ControllerBuilder<C> {
        let queue = builder.queue();
        let on_change = move |change: &Change<Remainder<K>>| {
            if let Change::Applied { old, new } = change
                && old
                    .as_ref()
                    .map_or((&None, &[][..]), |old| (&old.ignored, &old.url_entries))
                    != (&new.ignored, &new.url_entries)
            {
                queue.push_name(Some(namespace_of(&new.metadata)), name_of(&new.metadata));
            }
        };
        builder.watches_cache(&self.0, Box::new(on_change))
    }

    /// Applies [`note_ignored`] to the report of an object.
    pub(crate) fn amend_report(&self, object: &K, report: Report) -> Report {
        let metadata = object.meta();
        match self.0.find(namespace_of(metadata), name_of(metadata)) {
            Found::Present(found) if found.metadata.uid == metadata.uid => {
                note_ignored(report, found.ignored.as_deref())
            }
            _ => report,
        }
    }
}

/// Names the ignored fields in a Warning, and in the report's conditions, which outlast an event.
pub(crate) fn note_ignored(mut report: Report, ignored: Option<&str>) -> Report {
    let Some(ignored) = ignored else {
        return report;
    };
    let note = warn_of_ignored(ignored);
    for condition in &mut report.conditions {
        condition.message = format!("{}. {}", condition.message, note.message);
    }
    report.notes.push(note);
    report
}

pub(crate) fn warn_of_ignored(ignored: &str) -> Note {
    Note {
        warning: true,
        reason: UNKNOWN_FIELD.into(),
        message: format!("Routewright ignores a part of the spec: {ignored}"),
    }
}
