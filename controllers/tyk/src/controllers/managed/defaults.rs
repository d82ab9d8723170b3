//! The defaults that all data planes take from the operator's own installation. Pure.

use std::net::IpAddr;

use reconcile_kit::{Child, Desired};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    data_plane::tyk_settings::{NDOTS, join_search_domains},
    objects::{managed::ManagedSettings, text::is_object_name},
};

/// Records on the Deployment of Redis where its image comes from.
const ANNOTATION: &str = "routewright.dev/image-source";

/// The defaults of every data plane.
#[derive(Clone, Debug, Default)]
pub struct PlaneDefaults {
    /// The cluster's domain, as the operator found it in its own Pod. A setting could be wrong, and would cut Tyk off from Redis.
    pub search_domain: Option<String>,
    /// The cluster's name server, if it has the same address on every node.
    pub dns_service: Option<IpAddr>,
    /// `--tyk-image-registry` and `--tyk-image-pull-secrets`
    pub images: ImageSource,
}

impl PlaneDefaults {
    /// Builds the fields of Tyk's Pod that configure its resolver. A Tyk without cgo reads no variable for that, and the kubelet
    /// leaves out the node's search domains only for a Pod that names its name server.
    pub(super) fn build_dns(&self, namespace: &str) -> Value {
        let options = json!([{"name": "ndots", "value": NDOTS.to_string()}]);
        let (Some(server), Some(domain)) = (self.dns_service, &self.search_domain) else {
            return json!({"dnsConfig": {"options": options}});
        };
        let domains = join_search_domains(namespace, domain);
        let searches = Vec::from_iter(domains.split(' '));
        json!({"dnsPolicy": "None", "dnsConfig": {"nameservers": [server], "searches": searches, "options": options}})
    }
}

/// The registry of the default images, and further pull secrets. By default Docker Hub, without any.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ImageSource {
    registry: Option<String>,
    pull_secrets: Vec<String>,
}

impl ImageSource {
    /// Checks the values of the flags.
    ///
    /// # Errors
    /// The message names the flag whose value no Pod can use.
    pub fn new(registry: Option<&str>, pull_secrets: &[String]) -> Result<Self, String> {
        let registry = registry
            .map(|text| text.trim_end_matches('/'))
            .filter(|text| !text.is_empty());
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._:/[]".contains(c);
        if registry.is_some_and(|text| text.contains("//") || !text.chars().all(is_plain)) {
            return Err("--tyk-image-registry: must be a host with an optional port and path, such as mirror.example.com/hub".to_owned());
        }
        let pull_secrets = Vec::from_iter(pull_secrets.iter().filter(|name| !name.is_empty()).cloned());
        if let Some(name) = pull_secrets.iter().find(|name| !is_object_name(name)) {
            return Err(format!(
                "--tyk-image-pull-secrets: {name:?} is not the name of a Secret"
            ));
        }
        Ok(Self {
            registry: registry.map(str::to_owned),
            pull_secrets,
        })
    }

    /// Returns the full name of an image of Docker Hub.
    pub(super) fn locate(&self, image: &str) -> String {
        match (&self.registry, image.strip_prefix("docker.io/")) {
            (Some(registry), Some(path)) => format!("{registry}/{path}"),
            _ => image.to_owned(),
        }
    }

    /// Lists the pull secrets of the context, and then these.
    pub(super) fn list_pull_secrets(&self, settings: &ManagedSettings) -> Value {
        let given = settings
            .pod
            .get("imagePullSecrets")
            .filter(|list| !list.is_null());
        let mut all = given.cloned().unwrap_or_else(|| json!([]));
        for secret in self.pull_secrets.iter().map(|name| json!({"name": name})) {
            if let Some(list) = all.as_array_mut().filter(|list| !list.contains(&secret)) {
                list.push(secret);
            }
        }
        all
    }

    /// Returns the source for Redis. A restart erases the API keys, so a live Deployment keeps its source while that works.
    pub(super) fn choose_for_redis(&self, live: Option<&Child>, lacks_image: bool) -> Self {
        let Some(live) = live.filter(|_| !lacks_image) else {
            return self.clone();
        };
        let recorded = live.annotations.get(ANNOTATION);
        recorded
            .and_then(|text| serde_json::from_str(text).ok())
            .unwrap_or_default()
    }

    /// Writes this source into the Deployment of Redis.
    pub(super) fn record(&self, mut deployment: Desired) -> Desired {
        if *self != Self::default() {
            deployment
                .annotations
                .insert(ANNOTATION.to_owned(), json!(self).to_string());
        }
        deployment
    }
}
