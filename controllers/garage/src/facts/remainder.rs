//! The part of a bucket, key or cluster that its type drops: unknown fields, and fields that only the schema has. The
//! released types cannot gain a field, so a second watch of the kind keeps this part. It keeps nothing else.

use std::{borrow::Cow, fmt::Debug, marker::PhantomData, sync::LazyLock};

use kube::{
    Resource,
    core::{NamespaceResourceScope, ObjectMeta},
};
use reconcile_kit::{
    Context, Controller, Report,
    cache::{Cached, Change, Found, Handle, Selector},
    operator::ControllerBuilder,
};
use routewright_crds::{GarageBucket, GarageCluster, GarageKey};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use super::{
    reference::{name_of, namespace_of},
    unknown_fields::{KnownFields, describe_problems},
};

/// The reason of the Warning event.
pub(crate) const UNKNOWN_FIELD: &str = "UnknownField";
/// Selects every object, since no name is `-`. It tells the second watch from the first in metrics and logs.
const EVERY_NAME: &str = "metadata.name!=-";
/// The end of garage-operator's finalizers. That operator knows the fields of its own objects.
const FOREIGN_FINALIZERS: &str = ".garage.rajsingh.info/finalizer";

/// A kind whose spec is open.
pub(crate) trait OpenKind: Cached + Resource<DynamicType = ()> {
    /// Describes the parts of a spec that have no effect.
    fn describe_ignored(spec: &Value) -> Option<String>;
}

impl OpenKind for GarageBucket {
    fn describe_ignored(spec: &Value) -> Option<String> {
        // An unknown field in a rule is refused as InvalidRules.
        static KNOWN: LazyLock<KnownFields> = LazyLock::new(|| {
            KnownFields::of::<GarageBucket>()
                .declare(&["lifecycle"], &[])
                .declare(&["cors"], &[])
                .declare(&["keyPermissions", "keyRef"], &["name", "namespace"])
        });
        describe_problems(&KNOWN.find_unknown(spec), Vec::new())
    }
}

impl OpenKind for GarageKey {
    fn describe_ignored(spec: &Value) -> Option<String> {
        static KNOWN: LazyLock<KnownFields> = LazyLock::new(KnownFields::of::<GarageKey>);
        describe_problems(&KNOWN.find_unknown(spec), Vec::new())
    }
}

impl OpenKind for GarageCluster {
    fn describe_ignored(spec: &Value) -> Option<String> {
        static KNOWN: LazyLock<KnownFields> = LazyLock::new(KnownFields::of::<GarageCluster>);
        let mut unknown = KNOWN.find_unknown(spec);
        // The operator that runs the tiers has many more fields.
        if ["storage", "gateway"]
            .iter()
            .any(|tier| spec.get(tier).is_some_and(Value::is_object))
        {
            unknown.retain(|field| field.is_misspelt);
        }
        let scheme = read_scheme(spec).filter(|scheme| !matches!(scheme.as_str(), Some("http" | "https")));
        let scheme = scheme.map(|_| "spec.webApi.scheme is neither http nor https".to_owned());
        describe_problems(&unknown, scheme.into_iter().collect())
    }
}

fn read_scheme(spec: &Value) -> Option<&Value> {
    spec.pointer("/webApi/scheme")
}

fn read_website_entry(spec: &Value) -> Option<String> {
    let template = spec.get("secretTemplate")?;
    let name = template
        .get("websiteUrlKey")
        .and_then(Value::as_str)
        .filter(|name| !name.is_empty());
    (template.get("includeWebsiteUrl")? == true).then(|| name.unwrap_or("website-url").to_owned())
}

/// The remainder of one object.
#[derive(Clone, Debug)]
pub(crate) struct Remainder<K> {
    /// Identity and version only.
    metadata: ObjectMeta,
    ignored: Option<String>,
    /// `spec.webApi.scheme` of a cluster is `https`.
    pub is_https: bool,
    /// The entry of a key's Secret for the URL of the website, if `spec.secretTemplate` asks for it.
    pub website_entry: Option<String>,
    kind: PhantomData<K>,
}

impl<'de, K: OpenKind> Deserialize<'de> for Remainder<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct Untyped {
            metadata: ObjectMeta,
            #[serde(default)]
            spec: Value,
        }
        let Untyped { metadata, spec } = Untyped::deserialize(deserializer)?;
        let is_foreign = metadata
            .finalizers
            .iter()
            .flatten()
            .any(|name| name.ends_with(FOREIGN_FINALIZERS));
        Ok(Self {
            metadata: ObjectMeta {
                namespace: metadata.namespace,
                name: metadata.name,
                uid: metadata.uid,
                resource_version: metadata.resource_version,
                ..ObjectMeta::default()
            },
            ignored: K::describe_ignored(&spec).filter(|_| !is_foreign),
            is_https: read_scheme(&spec).is_some_and(|scheme| scheme == "https"),
            website_entry: read_website_entry(&spec),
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
                    .map_or((&None, &None), |old| (&old.ignored, &old.website_entry))
                    != (&new.ignored, &new.website_entry)
            {
                queue.push_name(Some(namespace_of(&new.metadata)), name_of(&new.metadata));
            }
        };
        builder.watches_cache(&self.0, Box::new(on_change))
    }

    /// Names the ignored fields in a Warning, and in the report's conditions, which outlast an event.
    pub(crate) fn amend_report(&self, object: &K, mut report: Report) -> Report {
        let metadata = object.meta();
        let Found::Present(found) = self.0.find(namespace_of(metadata), name_of(metadata)) else {
            return report;
        };
        let Some(ignored) = found
            .ignored
            .as_ref()
            .filter(|_| found.metadata.uid == metadata.uid)
        else {
            return report;
        };
        let message = format!("Routewright ignores a part of the spec: {ignored}");
        for condition in &mut report.conditions {
            condition.message = format!("{}. {message}", condition.message);
        }
        report.note(true, UNKNOWN_FIELD, message)
    }
}
