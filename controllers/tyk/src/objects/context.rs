//! OperatorContext: the connection to Tyk and the data plane. No credential is kept.

use std::sync::Arc;

use indexmap::IndexSet;
use routewright_crds::tyk::Environment;
use serde_json::Value;

use super::{
    DecodeError, Fingerprint, Key, Meta, Problem, Scope,
    client_address::AddressSource,
    data_planes::{DataPlaneEntry, GatewaySettings, read_reference},
    field::{Field, non_empty},
    managed::ManagedSettings,
    text::check_safe,
    unknown_fields::{prune_context, refuse_address_slips, refuse_entry_slips, refuse_service_slips},
};

/// An OperatorContext. The connection counts only in a GatewayClass's context; in a Gateway's own context `env`,
/// `secret_ref` and `connection_problems` are ignored, and so is a part of `managed`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OperatorContext {
    pub(crate) key: Key,
    pub(crate) env: Option<ConnectionFields>,
    /// spec.secretRef: name, and namespace if written (default: the context's own).
    pub(crate) secret_ref: Option<(String, Option<String>)>,
    pub(crate) data_plane: Option<DataPlane>,
    /// spec.keepAccepted
    pub(crate) keeps_accepted: bool,
    /// spec.clientAddress
    pub(crate) address_source: AddressSource,
    /// It carries the demand for authentication, which has no effect here.
    pub(crate) has_stray_demand: bool,
    /// Fields that do not decode, except those of the connection. Any of them makes the context unreadable.
    pub(crate) problems: Vec<Problem>,
    /// Fields of the connection (`env`, `secret_ref`) that do not decode. Any of them makes a class's context unreadable.
    pub(crate) connection_problems: Vec<Problem>,
    /// spec.gateway
    pub(crate) gateway: GatewaySettings,
    /// Fields of `spec.gateway` that do not decode. They count only while an extension is enabled.
    pub(crate) gateway_problems: Vec<Problem>,
    /// spec.dataPlanes
    pub(crate) entries: Vec<DataPlaneEntry>,
    /// Fields of `spec.dataPlanes` that do not decode. They count only while `data-planes` is enabled.
    pub(crate) entry_problems: Vec<Problem>,
    /// spec.managed
    pub(crate) managed: Option<Arc<ManagedSettings>>,
    /// Fields of `spec.managed` that do not decode. They count only while managed data planes are enabled.
    pub(crate) managed_problems: Vec<Problem>,
}

/// Fields of a connection, from `spec.env` or from a Secret's `TYK_…` keys. A Secret's value beats that of `env`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConnectionFields {
    /// `ce` or `pro`, as written.
    pub(crate) mode: Option<String>,
    /// Base URL, as written: of the gateway for `ce`, of the Dashboard for `pro`. Never with a user name, a password, a
    /// query or a fragment: those may hold credentials, and the URL is logged.
    pub(crate) url: Option<String>,
    /// The credential, as a fingerprint. `None` when absent or empty.
    pub(crate) auth: Option<Fingerprint>,
    /// Organisation id.
    pub(crate) org: Option<String>,
    /// Certificates of the API are not verified.
    pub(crate) insecure_skip_verify: Option<bool>,
    /// Dashboard users that own the created APIs.
    pub(crate) user_owners: Vec<String>,
    /// Dashboard groups that own the created APIs.
    pub(crate) user_group_owners: Vec<String>,
    /// Invalid fields, e.g. an organisation id that Tyk would replace. Any makes the connection unreadable; a
    /// value that has a problem is left out. Paths are those of the object that the fields were read from.
    pub(crate) problems: Vec<Problem>,
}

/// Which gateways serve, and where they are reached.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DataPlane {
    /// Service of the gateways: name, and namespace if written (default: the context's own).
    pub(crate) service_ref: Option<(String, Option<String>)>,
    /// Segment tags, in the order written, without duplicates. `None` when the field is left out, so that a Gateway's
    /// context which sets only `serviceRef` keeps the tags of the class.
    pub(crate) tags: Option<Vec<String>>,
}

impl OperatorContext {
    /// Reads an OperatorContext.
    pub fn decode(value: &Value) -> Result<Self, DecodeError> {
        let mut context = Self {
            key: Meta::decode(value, Scope::Namespaced)?.key,
            has_stray_demand: super::meta::requires_authentication(value),
            ..Self::default()
        };
        ((), context.problems) = Field::root(&prune_context(value), "spec").collect(|spec| {
            context.env = ConnectionFields::from_env(spec.field("env"));
            let (secret_ref, problems) = spec.field("secretRef").collect(read_reference);
            let env_problems = context.env.iter().flat_map(|env| env.problems.clone());
            context.connection_problems = env_problems.chain(problems).collect();
            context.secret_ref = secret_ref;
            context.keeps_accepted = spec.field("keepAccepted").decode::<Option<bool>>() == Some(true);
            context.address_source = AddressSource::read(spec.field("clientAddress"));
            let plane = spec.field("dataPlane");
            context.data_plane = plane.is_set().then(|| DataPlane {
                service_ref: read_reference(plane.field("serviceRef")),
                tags: read_tags(plane.field("tags")),
            });
            (context.gateway, context.gateway_problems) =
                spec.field("gateway").collect(GatewaySettings::read);
            let read_entries = |list: Field<'_>| list.items().map(DataPlaneEntry::read).collect();
            (context.entries, context.entry_problems) = spec.field("dataPlanes").collect(read_entries);
            let read_managed = |at: Field<'_>| ManagedSettings::read(at).map(Arc::new);
            (context.managed, context.managed_problems) = spec.field("managed").collect(read_managed);
        });
        context.problems.extend(refuse_address_slips(value));
        context.entry_problems.extend(refuse_entry_slips(value));
        context.managed_problems.extend(refuse_service_slips(value));
        Ok(context)
    }

    /// Returns the contexts that `spec.dataPlanes` names.
    pub fn named_contexts(&self) -> impl Iterator<Item = Key> {
        let names = self
            .entries
            .iter()
            .filter_map(|entry| entry.context_name.as_ref());
        names.map(|name| Key::new(&self.key.namespace, name))
    }
}

fn read_tags(list: Field<'_>) -> Option<Vec<String>> {
    let tags = list
        .items()
        .filter_map(|at| match at.accept(check_safe(at.text()?))? {
            tag if tag.trim().is_empty() => at.fail("must not be empty"),
            tag => Some(tag.to_owned()),
        });
    let unique: IndexSet<String> = tags.collect();
    list.is_set().then(|| unique.into_iter().collect())
}

impl ConnectionFields {
    fn from_env(at: Field<'_>) -> Option<Self> {
        let (env, problems) = at.collect(|at| at.decode::<Option<Environment>>());
        let env = env?;
        let fields = Self {
            mode: non_empty(env.mode),
            url: non_empty(env.url),
            auth: non_empty(env.auth.map(|auth| auth.0)).map(|auth| Fingerprint::of(auth.as_bytes())),
            org: non_empty(env.org),
            insecure_skip_verify: env.insecure_skip_verify,
            user_owners: env.user_owners.unwrap_or_default(),
            user_group_owners: env.user_group_owners.unwrap_or_default(),
            problems,
        };
        Some(fields.remove_unsafe("spec.env.url", "spec.env.org"))
    }

    /// Reads the `TYK_…` keys of a Secret.
    pub(super) fn from_secret(value: impl Fn(&str) -> Option<String>) -> Self {
        let filled = |key: &str| {
            value(key)
                .map(|text| text.trim().to_owned())
                .filter(|text| !text.is_empty())
        };
        let listed = |key: &str| -> Vec<String> {
            let text = filled(key).unwrap_or_default();
            let items = text.split(',').map(str::trim).filter(|item| !item.is_empty());
            items.map(str::to_owned).collect()
        };
        let fields = Self {
            mode: filled("TYK_MODE"),
            url: filled("TYK_URL"),
            auth: filled("TYK_AUTH").map(|auth| Fingerprint::of(auth.as_bytes())),
            org: filled("TYK_ORG"),
            insecure_skip_verify: filled("TYK_TLS_INSECURE_SKIP_VERIFY")
                .map(|text| text.eq_ignore_ascii_case("true") || text == "1"),
            user_owners: listed("TYK_USER_OWNERS"),
            user_group_owners: listed("TYK_USER_GROUP_OWNERS"),
            problems: Vec::new(),
        };
        fields.remove_unsafe("data.TYK_URL", "data.TYK_ORG")
    }

    /// Replaces an unsafe URL or organisation with a problem at the given path.
    fn remove_unsafe(mut self, url_path: &str, org_path: &str) -> Self {
        // The URL is shown and logged. It is checked as text, because a malformed URL may hold a password too.
        if let Some(url) = self.url.take_if(|url| url.contains(['@', '?', '#'])) {
            let why = if url.contains('@') {
                "must not hold a user name or password; the credential is auth (TYK_AUTH)"
            } else {
                "must not have a query or a fragment"
            };
            self.problems.push(Problem::new(url_path, why));
        }
        // The organisation is written into every document.
        if let Some(Err(why)) = self.org.as_deref().map(check_safe) {
            self.problems.push(Problem::new(org_path, why));
            self.org = None;
        }
        self
    }
}
