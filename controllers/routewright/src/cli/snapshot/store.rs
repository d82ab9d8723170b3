//! The questions that a command can ask, and the replies so far. Pure.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
};

use jiff::Timestamp;
use routewright_tyk::objects::Key;
use serde_json::Value;

use super::kinds::ObjectKind;

/// One question to the API server, or to a service that an object names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Query {
    /// One object.
    Object(ObjectKind, Key),
    /// Objects of a kind, as an array.
    List {
        /// The kind.
        kind: ObjectKind,
        /// Empty for all namespaces.
        namespace: String,
        /// A label selector; may be empty.
        labels: String,
        /// A field selector; may be empty.
        fields: String,
        /// Reads one page of this size. `None` reads all pages.
        limit: Option<u32>,
    },
    /// The text at a path of the API server, as a string.
    Text(String),
    /// Whether a permission is granted, as a boolean.
    Permission {
        /// The ServiceAccount; `None` for the caller.
        account: Option<Key>,
        /// The RBAC verb.
        verb: &'static str,
        /// The API group.
        group: &'static str,
        /// `resource` or `resource/subresource`.
        resource: &'static str,
        /// Empty for all namespaces.
        namespace: String,
    },
    /// Asks Tyk with the credential of a context. The reply has `url`, `isDashboard`, `version`, `found` and `missing`.
    Tyk {
        /// The OperatorContext of a GatewayClass.
        context: Key,
        /// The annotation of a route, whose APIs are looked up; may be empty.
        recorded: String,
    },
    /// Reads the configuration of the open-source gateway of a context, which must have `enable_config_inspection`.
    TykConfiguration(Key),
    /// Asks Garage with the token of a GarageCluster, given as JSON. The reply is a message.
    Garage(String),
    /// The time on this machine, in RFC 3339.
    Time,
    /// Sends a GET for a URL to an address. The reply is the status code.
    Website {
        /// Gives the scheme, the `Host` header, the port and the path.
        url: String,
        /// The IP address or name to connect to.
        address: String,
    },
    /// The first certificate of a Secret, and never its key. The reply has `der`, `names`, and `notBefore` and
    /// `notAfter` in Unix seconds.
    StoredCertificate(Key),
    /// Begins a TLS handshake. The reply is like that to [`Query::StoredCertificate`].
    ServedCertificate {
        /// The name to ask for.
        host: String,
        /// The IP address or name to connect to.
        address: String,
        /// The port to connect to.
        port: u16,
    },
}

/// The reason why a query has no reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Gap {
    /// The query was not sent yet.
    #[error("not read yet")]
    Unread,
    /// The object does not exist.
    #[error("not found")]
    NotFound,
    /// The API server does not serve the kind.
    #[error("its CRD is not installed")]
    NotServed,
    /// The caller lacks a permission.
    #[error("{0}")]
    Forbidden(String),
    /// This machine got no usable answer, which says nothing about the operator's view.
    #[error("{0}")]
    Failed(String),
    /// A probe was sent, and this machine did not reach the service.
    #[error("{0}")]
    Unanswered(String),
    /// A service answered and refused.
    #[error("{message}")]
    Refused {
        /// The reason, as a condition would name it.
        reason: &'static str,
        /// The service's answer.
        message: String,
    },
}

/// The replies to a command's queries.
#[derive(Debug, Default)]
pub struct Snapshot {
    replies: BTreeMap<Query, Result<Value, Gap>>,
    unread: RefCell<BTreeSet<Query>>,
}

impl Snapshot {
    /// Returns the reply to a query. Records a new query, and returns [`Gap::Unread`] for it.
    pub fn ask(&self, query: Query) -> Result<&Value, Gap> {
        match self.replies.get(&query) {
            Some(reply) => reply.as_ref().map_err(Gap::clone),
            None => {
                self.unread.borrow_mut().insert(query);
                Err(Gap::Unread)
            }
        }
    }

    /// Returns one object.
    pub fn get(&self, kind: ObjectKind, key: &Key) -> Result<&Value, Gap> {
        self.ask(Query::Object(kind, key.clone()))
    }

    /// Returns all objects of a kind in a namespace, or in all namespaces if the name is empty.
    pub fn list(&self, kind: ObjectKind, namespace: &str) -> Result<&[Value], Gap> {
        self.select(kind, namespace, ("", ""), None)
    }

    /// Returns the objects that match a label selector and a field selector.
    pub fn select(
        &self,
        kind: ObjectKind,
        namespace: &str,
        (labels, fields): (&str, &str),
        limit: Option<u32>,
    ) -> Result<&[Value], Gap> {
        let reply = self.ask(Query::List {
            kind,
            namespace: if kind.is_namespaced { namespace } else { "" }.to_owned(),
            labels: labels.to_owned(),
            fields: fields.to_owned(),
            limit,
        })?;
        Ok(reply.as_array().map_or(&[], Vec::as_slice))
    }

    /// Returns the text at a path of the API server.
    pub fn read_text(&self, path: String) -> Result<&str, Gap> {
        Ok(self.ask(Query::Text(path))?.as_str().unwrap_or_default())
    }

    /// Returns the version of Kubernetes, such as `v1.36.3`.
    pub fn read_version(&self) -> Result<String, Gap> {
        let parsed: Value = serde_json::from_str(self.read_text("/version".to_owned())?).unwrap_or_default();
        let version = parsed.get("gitVersion").and_then(Value::as_str);
        version
            .map(str::to_owned)
            .ok_or_else(|| Gap::Failed("/version does not answer like Kubernetes".to_owned()))
    }

    /// Returns the time on this machine.
    pub fn read_time(&self) -> Option<Timestamp> {
        self.ask(Query::Time).ok()?.as_str()?.parse().ok()
    }

    /// Whether every query so far had a reply. Expensive work and probes wait for this.
    pub fn is_complete(&self) -> bool {
        self.unread.borrow().is_empty()
    }

    /// Stores a reply.
    pub fn insert(&mut self, query: Query, reply: Result<Value, Gap>) {
        self.replies.insert(query, reply);
    }

    /// Returns the recorded queries, and forgets them.
    pub fn take_unread(&mut self) -> BTreeSet<Query> {
        self.unread.take()
    }
}
