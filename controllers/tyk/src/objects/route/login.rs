//! Reads the annotation that names a route's login, and marks the rules that lead only there. `model::route::login` decides
//! whether that protects them.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{BackendRef, HttpRoute, Rule};
use crate::{
    installation::markers::LOGIN_SERVICE,
    objects::{
        Key,
        field::Field,
        meta::{is_near, list_marks},
    },
};

/// The value of the annotation: `[namespace/]name[:port]`.
struct LoginService<'a> {
    key: Key,
    port: Option<&'a str>,
}

impl<'a> LoginService<'a> {
    /// A text of another form equals no backend.
    fn parse(text: &'a str, route: &Key) -> Self {
        let (service, port) = (text.split_once(':')).map_or((text, None), |(name, port)| (name, Some(port)));
        let (namespace, name) = service.split_once('/').unwrap_or((&route.namespace, service));
        let key = Key::new(namespace, name);
        Self { key, port }
    }

    fn is_named_by(&self, backend: &BackendRef, route: &Key) -> bool {
        (backend.group.is_empty() && backend.kind == "Service")
            && backend.target(route) == self.key
            && (self.port).is_none_or(|port| port.parse().ok() == backend.port)
    }
}

impl HttpRoute {
    /// A slip must not open the route, so a similar name, a label and any value demand authentication too.
    pub(super) fn read_login(&mut self, object: &Value) {
        self.names_login = list_marks(object).any(|(name, _)| is_near(name, LOGIN_SERVICE));
        self.requires_authentication |= self.names_login;
        let metadata = Field::root(object, "metadata");
        let annotations = metadata.field("annotations");
        let Some(text) = annotations.field(LOGIN_SERVICE).text() else {
            return;
        };
        let route = &self.meta.key;
        let login = LoginService::parse(text, route);
        // The Service of a sidecar may have the application's port too, and only the annotation can tell the two apart.
        let ports: BTreeSet<_> = (self.rules.iter().flat_map(Rule::list_receivers))
            .filter(|one| login.is_named_by(one, route))
            .map(|one| one.port)
            .collect();
        for rule in &mut self.rules {
            let has_others = rule.list_receivers().any(|one| !login.is_named_by(one, route));
            rule.leads_to_login = ports.len() == 1 && !rule.backends.is_empty() && !has_others;
        }
    }
}
