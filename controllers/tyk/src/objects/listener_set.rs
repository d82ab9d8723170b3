//! ListenerSet: listeners that a team adds to a Gateway. The model decides whether the Gateway takes them.

use serde_json::Value;

use super::{
    DecodeError, GATEWAY_GROUP, Key, Meta, Problem, Scope,
    field::{Field, non_empty},
    gateway::Listener,
    meta::requires_authentication,
};

/// A ListenerSet of any Gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListenerSet {
    /// Metadata.
    pub meta: Meta,
    /// The Gateway of spec.parentRef; `None` if the reference names another kind or does not decode.
    pub gateway: Option<Key>,
    pub(crate) listeners: Vec<Listener>,
    /// Fields that do not decode, except those of a listener.
    pub(crate) problems: Vec<Problem>,
    /// It carries the demand for authentication, which has no effect here.
    pub(crate) has_stray_demand: bool,
}

impl ListenerSet {
    /// Reads a ListenerSet.
    pub fn decode(value: &Value) -> Result<Self, DecodeError> {
        let meta = Meta::decode(value, Scope::Namespaced)?;
        let ((gateway, listeners), problems) = Field::root(value, "spec").collect(|spec| {
            let gateway = read_parent(spec.field("parentRef"), &meta.key.namespace);
            (gateway, Listener::read_list(spec.field("listeners"), value))
        });
        Ok(Self {
            meta,
            gateway,
            listeners,
            problems,
            has_stray_demand: requires_authentication(value),
        })
    }
}

fn read_parent(at: Field<'_>, own_namespace: &str) -> Option<Key> {
    let text = |name| at.field(name).decode::<Option<String>>();
    let is_gateway = text("group").is_none_or(|group| group == GATEWAY_GROUP)
        && non_empty(text("kind")).is_none_or(|kind| kind == "Gateway");
    let namespace = non_empty(text("namespace")).unwrap_or_else(|| own_namespace.to_owned());
    let name = at.require("name", text("name").unwrap_or_default())?;
    (is_gateway && !at.has_problems()).then(|| Key::new(namespace, name))
}
