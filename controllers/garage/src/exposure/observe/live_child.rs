//! One version of a live Ingress or HTTPRoute, with the questions that both kinds answer.

use std::{
    fmt,
    sync::{Arc, OnceLock},
};

use reconcile_kit::Child;

use crate::{
    exposure::{
        ExposureKind, httproute::live::LiveRoute, ingress::live::LiveIngress, site::resolved::Backend,
    },
    facts::metadata::{name_of, namespace_of},
};

/// A live child. The cache holds it as text, which is decoded at the first question.
#[derive(Clone, Debug)]
pub(crate) struct LiveChild {
    pub kind: ExposureKind,
    pub object: Arc<Child>,
    /// Boxed, because a reconcile carries room for five children.
    content: OnceLock<Box<ChildContent>>,
}

#[derive(Clone, Debug)]
pub(crate) enum ChildContent {
    Ingress(LiveIngress),
    HttpRoute(LiveRoute),
}

impl LiveChild {
    pub(crate) fn new(kind: ExposureKind, object: Arc<Child>) -> Self {
        Self {
            kind,
            object,
            content: OnceLock::new(),
        }
    }

    pub(crate) fn name(&self) -> &str {
        name_of(&self.object.metadata)
    }

    pub(crate) fn content(&self) -> &ChildContent {
        self.content.get_or_init(|| {
            Box::new(match self.kind {
                ExposureKind::Ingress => ChildContent::Ingress(LiveIngress::read(&self.object)),
                ExposureKind::HttpRoute => ChildContent::HttpRoute(LiveRoute::read(&self.object)),
            })
        })
    }

    pub(crate) fn as_ingress(&self) -> Option<&LiveIngress> {
        match self.content() {
            ChildContent::Ingress(ingress) => Some(ingress),
            ChildContent::HttpRoute(_) => None,
        }
    }

    pub(crate) fn as_route(&self) -> Option<&LiveRoute> {
        match self.content() {
            ChildContent::Ingress(_) => None,
            ChildContent::HttpRoute(route) => Some(route),
        }
    }

    /// Returns the hostnames that the child serves, each once.
    pub(crate) fn hostnames(&self) -> &[String] {
        match self.content() {
            ChildContent::Ingress(ingress) => &ingress.hostnames,
            ChildContent::HttpRoute(route) => &route.hostnames,
        }
    }

    pub(crate) fn backend(&self) -> Option<&Backend> {
        match self.content() {
            ChildContent::Ingress(ingress) => ingress.backend.as_ref(),
            ChildContent::HttpRoute(route) => route.backend.as_ref(),
        }
    }

    /// Lists the values of `Host` with which the requests reach Garage.
    pub(crate) fn list_sent_hosts(&self) -> Vec<String> {
        match self.as_route().and_then(LiveRoute::find_rewritten_host) {
            Some(host) => vec![host.to_owned()],
            None => self.hostnames().to_vec(),
        }
    }
}

/// The metadata holds the version.
impl PartialEq for LiveChild {
    fn eq(&self, other: &Self) -> bool {
        self.kind == other.kind && self.object.metadata == other.object.metadata
    }
}

impl fmt::Display for LiveChild {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {}/{}",
            self.kind.as_str(),
            namespace_of(&self.object.metadata),
            self.name()
        )
    }
}
