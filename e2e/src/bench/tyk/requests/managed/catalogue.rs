//! Reads the kinds of routes from `kinds.yaml`, and builds the manifests and the request of each host.

use std::collections::BTreeMap;
use std::fs;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::certificates::WILDCARDS;
use super::client::Probe;
use crate::base::env::repository;
use crate::base::error::{Error, IoContext, Result};
use crate::bench::tyk::requests::places::Layout;

const FILE: &str = "e2e/src/bench/tyk/requests/managed/kinds.yaml";

/// One entry of the file. Its comment describes the placeholders.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct RouteKind {
    pub(super) name: String,
    /// The golden stories that have this kind of route.
    pub(super) stories: Vec<String>,
    /// The rules of each host's HTTPRoute. Without rules, a host has only its `objects`.
    rules: Vec<Value>,
    /// Replaces the hostname of that route.
    hostname: Option<String>,
    /// Whether the route attaches to the HTTPS listener.
    pub(super) is_secure: bool,
    /// Further objects of each host.
    objects: Vec<Value>,
    /// Objects that all hosts share.
    pub(super) shared: Vec<Value>,
    /// Further fields of the Gateway's spec.
    pub(super) gateway: Map<String, Value>,
    /// `spec.clientAddress`
    pub(super) client_address: Option<Value>,
    /// The fields of `spec.managed`.
    pub(super) managed: Map<String, Value>,
    /// Extensions beyond `all`.
    pub(super) extensions: Vec<String>,
    /// The variables that a managed Pod has in addition, because of this kind.
    pub(super) variables: BTreeMap<String, String>,
    /// Whether the route `rN` needs the key `$KEY-rN`.
    pub(super) needs_keys: bool,
    /// Whether the second backend must get copies.
    pub(super) is_mirrored: bool,
    /// Divides the number of routes, for a kind whose cost grows faster than that.
    divisor: Option<usize>,
    /// The fields of a [`Probe`].
    request: Map<String, Value>,
}

/// The objects and the request of one host.
pub(super) struct Host {
    pub(super) objects: Vec<Value>,
    pub(super) probe: Probe,
}

pub(super) struct Catalogue(pub(super) Vec<RouteKind>);

impl Catalogue {
    /// Reads the file, with these values for its placeholders.
    pub(super) fn read(values: &[(&str, String)]) -> Result<Self> {
        let path = repository().join(FILE);
        let text = fs::read_to_string(&path).at("read", &path)?;
        let text = (values.iter()).fold(text, |text, (name, value)| text.replace(name, value));
        let kinds = serde_saphyr::from_str(&text);
        kinds.map(Self).map_err(|e| Error::other(format!("{FILE}: {e}")))
    }

    pub(super) fn find(&self, name: &str) -> Result<&RouteKind> {
        let found = self.0.iter().find(|kind| kind.name == name);
        found.ok_or_else(|| Error::other(format!("{FILE} has no kind {name:?}")))
    }
}

/// Returns hostnames of 15 to 50 bytes, which take turns in the domains of the listener's certificates.
pub(super) fn list_hostnames(count: usize) -> Vec<String> {
    let places = Layout::MixedHosts.list_places(count).into_iter();
    places
        .zip(WILDCARDS.iter().cycle())
        .map(|(place, wildcard)| place.host.replace("example.com", wildcard.domain))
        .collect()
}

impl RouteKind {
    pub(super) fn count_routes(&self, size: usize) -> usize {
        size.div_ceil(self.divisor.unwrap_or(1))
    }

    /// Builds a host. `number` makes the names of its objects unique.
    pub(super) fn build_host(&self, number: usize, hostname: &str) -> Result<Host> {
        let listener = if self.is_secure { "https" } else { "http" };
        let route = json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": {"namespace": "shop", "name": "r$N"},
            "spec": {
                "parentRefs": [{"namespace": "infra", "name": "edge", "sectionName": listener}],
                "hostnames": [self.hostname.as_deref().unwrap_or("$HOST")], "rules": self.rules,
            },
        });
        let mut objects = self.objects.clone();
        objects.extend((!self.rules.is_empty()).then_some(route));
        let mut request = self.request.clone();
        request.entry("host").or_insert(json!("$HOST"));
        let mut probe: Probe = self.fill(&json!(request), number, hostname)?;
        probe.is_secure = self.is_secure;
        let objects = self.fill(&json!(objects), number, hostname)?;
        Ok(Host { objects, probe })
    }

    pub(super) fn build_hosts(&self, count: usize) -> Result<Vec<Host>> {
        let hostnames = list_hostnames(count).into_iter().enumerate();
        hostnames.map(|(n, name)| self.build_host(n, &name)).collect()
    }

    fn fill<T: DeserializeOwned>(&self, template: &Value, number: usize, hostname: &str) -> Result<T> {
        let text = template.to_string().replace("$HOST", hostname);
        serde_json::from_str(&text.replace("$N", &number.to_string()))
            .map_err(|e| Error::other(format!("{FILE}: {}: {e}", self.name)))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_golden_story_with_a_route_has_a_kind() {
        let folder = repository().join("controllers/routewright/tests/pure/translate/recommended/stories");
        let files = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
        let stories: BTreeSet<String> = files
            .filter(|file| file.extension().is_some_and(|ending| ending == "yaml"))
            .filter(|file| fs::read_to_string(file).unwrap().contains("Route\n"))
            .map(|file| file.file_stem().unwrap().to_string_lossy().into_owned())
            .collect();
        let kinds = Catalogue::read(&[]).unwrap().0;
        assert!(kinds.iter().all(|kind| kind.build_hosts(1).is_ok()));
        let measured = kinds.into_iter().flat_map(|kind| kind.stories);
        assert_eq!(BTreeSet::from_iter(measured), stories, "{FILE}");
    }
}
