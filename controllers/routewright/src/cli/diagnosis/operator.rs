//! Finds the installations of Routewright in a cluster, and judges their Pods, leader, controllers and watches.

use reconcile_kit::dns::is_dns_label;
use routewright_tyk::{CONTROLLER_NAME, Settings, objects::Key};
use serde::Serialize;
use serde_json::Value;

use super::{
    absence::{is_lease_stale, report_no_deployment},
    link::{Health, Link},
    remedies::CHECK,
};
use crate::cli::{
    cluster_domain,
    snapshot::{Fields, Gap, Snapshot, kinds},
};

/// The name of the operator's container, also under `nameOverride`.
pub const CONTAINER: &str = "routewright";
pub(super) const NAME_LABEL: &str = "app.kubernetes.io/name";
const MAX_PODS: u32 = 20;
const MAX_DEPLOYMENTS: u32 = 500;

/// One Deployment of the operator.
#[derive(Clone, Copy, Debug)]
pub struct Installation<'a> {
    /// The Deployment.
    pub deployment: &'a Value,
    container: &'a Value,
}

/// The state of a controller or a watch, as the operator's `/readyz?verbose` gives it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PartState {
    /// The controller, or the watched kind with its selector.
    pub name: String,
    /// The state, with details.
    pub state: String,
}

/// The controllers and watches of one operator process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ProcessState {
    /// The controllers.
    pub controllers: Vec<PartState>,
    /// The watches.
    pub watches: Vec<PartState>,
}

/// Finds the Deployments of the operator in all namespaces.
pub fn find_installations(snapshot: &Snapshot) -> Result<Vec<Installation<'_>>, Gap> {
    match select_installations(snapshot, &format!("{NAME_LABEL}=routewright"))? {
        // The chart value nameOverride changes the label.
        found if found.is_empty() => select_installations(snapshot, NAME_LABEL),
        found => Ok(found),
    }
}

/// Returns the Deployments that match a label selector and have the operator's container.
pub(super) fn select_installations<'a>(
    snapshot: &'a Snapshot,
    labels: &str,
) -> Result<Vec<Installation<'a>>, Gap> {
    let deployments = snapshot.select(kinds::DEPLOYMENT, "", (labels, ""), Some(MAX_DEPLOYMENTS))?;
    Ok(deployments.iter().filter_map(Installation::of).collect())
}

/// Lists the controllerNames of the installations for Tyk, or else the default name.
pub(super) fn list_controller_names(snapshot: &Snapshot) -> Vec<&str> {
    let mut found = find_installations(snapshot).unwrap_or_default();
    found.retain(|one| one.is_enabled("ENABLE_TYK"));
    match found.is_empty() {
        true => vec![CONTROLLER_NAME],
        false => found.iter().map(Installation::controller_name).collect(),
    }
}

/// Returns the label selector that a map of labels stands for.
pub fn format_selector(labels: &Value) -> String {
    let pairs = labels.as_object().into_iter().flatten();
    let pairs: Vec<_> = pairs
        .map(|(name, value)| format!("{name}={}", value.as_str().unwrap_or_default()))
        .collect();
    pairs.join(",")
}

/// Finds the literal value of a container's environment variable.
pub fn find_variable<'a>(container: &'a Value, name: &str) -> Option<&'a str> {
    container
        .items("env")
        .iter()
        .rfind(|entry| entry.text("name") == name)?
        .at("value")
        .as_str()
}

/// Whether a text is a spelling of `true`.
pub fn is_true(text: &str) -> bool {
    ["true", "yes", "on", "1", "t", "y"].contains(&text.trim().to_ascii_lowercase().as_str())
}

fn is_ready(pod: &Value) -> bool {
    let mut conditions = pod.items("status.conditions").iter();
    conditions.any(|c| c.text("type") == "Ready" && c.text("status") == "True")
}

impl<'a> Installation<'a> {
    /// Returns `None` for a Deployment without the operator's container.
    pub fn of(deployment: &'a Value) -> Option<Self> {
        let mut containers = deployment.items("spec.template.spec.containers").iter();
        let container = containers.find(|container| container.text("name") == CONTAINER)?;
        Some(Self {
            deployment,
            container,
        })
    }

    /// Returns a setting by its variable. The flag of the same name wins, as in the operator.
    pub fn setting(&self, variable: &str) -> Option<&'a str> {
        let flag = format!("--{}", variable.to_ascii_lowercase().replace('_', "-"));
        let mut words = self.container.items("args").iter().filter_map(Value::as_str);
        while let Some(word) = words.next() {
            match word.split_once('=') {
                Some((name, value)) if name == flag => return Some(value),
                None if word == flag => {
                    return words
                        .next()
                        .filter(|next| !next.starts_with('-'))
                        .or(Some("true"));
                }
                _ => {}
            }
        }
        find_variable(self.container, variable).filter(|value| !value.is_empty())
    }

    /// Whether the switch with this variable is on.
    pub fn is_enabled(&self, variable: &str) -> bool {
        self.setting(variable).is_some_and(is_true)
    }

    /// Returns the enabled features by the names of their flags, such as `gateway-api`.
    pub fn features(&self) -> Vec<String> {
        let variables = self.container.items("env").iter().map(|entry| entry.text("name"));
        let enabled = variables
            .filter(|name| self.is_enabled(name))
            .filter_map(|name| name.strip_prefix("ENABLE_"));
        enabled
            .map(|name| name.to_ascii_lowercase().replace('_', "-"))
            .collect()
    }

    /// Returns the controllerName that the installation serves.
    pub fn controller_name(&self) -> &'a str {
        self.setting("TYK_CONTROLLER_NAME").unwrap_or(CONTROLLER_NAME)
    }

    /// Returns the settings of the model; `None` if Tyk is off, or an extension is unknown to this program.
    pub fn read_tyk_settings(&self) -> Option<Settings> {
        if !self.is_enabled("ENABLE_TYK") {
            return None;
        }
        Some(Settings {
            controller_name: self.controller_name().to_owned(),
            cluster_domain: self
                .setting("CLUSTER_DOMAIN")
                .unwrap_or("cluster.local")
                .to_owned(),
            extensions: self.setting("TYK_EXTENSIONS").unwrap_or_default().parse().ok()?,
            manages_data_planes: self.is_enabled("ENABLE_TYK_MANAGED"),
            has_policies: self.is_enabled("ENABLE_TYK_POLICIES"),
        })
    }

    /// Returns the watched namespaces; empty for all.
    pub fn namespaces(&self) -> Vec<&'a str> {
        let names = self.setting("WATCH_NAMESPACES").unwrap_or_default().split(',');
        names.map(str::trim).filter(|name| !name.is_empty()).collect()
    }

    /// Returns the version that the chart installed.
    pub fn version(&self) -> &'a str {
        let label = self
            .deployment
            .at("metadata.labels")
            .get("app.kubernetes.io/version");
        label.and_then(Value::as_str).unwrap_or("unknown")
    }

    /// Returns the operator's image.
    pub fn image(&self) -> &'a str {
        self.container.text("image")
    }

    /// Returns the operator's ServiceAccount.
    pub fn account(&self) -> Key {
        Key::new(
            self.namespace(),
            self.deployment
                .text_or("spec.template.spec.serviceAccountName", "default"),
        )
    }

    fn namespace(&self) -> &'a str {
        self.deployment.text("metadata.namespace")
    }

    /// Returns the operator's Pods, without those of the chart's Jobs.
    pub fn find_pods(&self, snapshot: &'a Snapshot) -> Result<Vec<&'a Value>, Gap> {
        let selector = format_selector(self.deployment.at("spec.selector.matchLabels"));
        let pods = snapshot.select(kinds::POD, self.namespace(), (&selector, ""), Some(MAX_PODS))?;
        let is_replica = |pod: &&Value| {
            pod.items("metadata.ownerReferences")
                .iter()
                .any(|owner| owner.text("kind") == "ReplicaSet")
        };
        Ok(pods.iter().filter(is_replica).collect())
    }

    /// Returns `None` for an installation without leader election.
    fn find_lease(&self, snapshot: &'a Snapshot) -> Option<Result<&'a Value, Gap>> {
        let name = format!("{}-leader", self.setting("INSTANCE").unwrap_or("routewright"));
        let elects = self.setting("LEADER_ELECT").is_none_or(is_true);
        elects.then(|| snapshot.get(kinds::LEASE, &Key::new(self.namespace(), name)))
    }

    /// Returns the Pod that holds the Lease, or the only Pod of an installation without leader election.
    pub fn find_leader(&self, snapshot: &'a Snapshot) -> Result<Option<&'a Value>, Gap> {
        let pods = self.find_pods(snapshot);
        let holder = match self.find_lease(snapshot) {
            None => return Ok(pods?.first().copied()),
            Some(Err(Gap::NotFound)) => "",
            Some(lease) => lease?.text("spec.holderIdentity"),
        };
        // The identity is the Pod's name and a random suffix.
        let name = holder.rsplit_once('-').map_or("", |(pod, _)| pod);
        Ok(pods?.into_iter().find(|pod| pod.text("metadata.name") == name))
    }

    /// Reads a path from a named port of a Pod, through the API server.
    pub fn read_endpoint(
        &self,
        snapshot: &'a Snapshot,
        pod: &Value,
        port: &str,
        path: &str,
    ) -> Result<&'a str, Gap> {
        let found = self
            .container
            .items("ports")
            .iter()
            .find(|one| one.text("name") == port);
        let number = found
            .ok_or_else(|| Gap::Failed(format!("the container has no port {port}")))?
            .at("containerPort");
        let pods = kinds::POD.collection_path(self.namespace());
        snapshot.read_text(format!(
            "{pods}/{}:{number}/proxy{path}",
            pod.text("metadata.name")
        ))
    }

    /// Reads the controllers and watches of the leader, or else of a running Pod. `None` without such a Pod.
    pub fn read_process(&self, snapshot: &'a Snapshot) -> Result<Option<ProcessState>, Gap> {
        let leader = match self.find_leader(snapshot) {
            Err(Gap::Unread) => return Err(Gap::Unread),
            leader => leader.ok().flatten(),
        };
        let mut pods = leader.into_iter().chain(self.find_pods(snapshot)?);
        let Some(pod) = pods.find(|pod| pod.text("status.phase") == "Running") else {
            return Ok(None);
        };
        let text = self.read_endpoint(snapshot, pod, "probes", "/readyz?verbose")?;
        let parse = |prefix| {
            let lines = text
                .lines()
                .filter_map(|line| line.strip_prefix(prefix)?.split_once(": "));
            lines
                .map(|(name, state)| PartState {
                    name: name.to_owned(),
                    state: state.to_owned(),
                })
                .collect()
        };
        Ok(Some(ProcessState {
            controllers: parse("controller "),
            watches: parse("watch "),
        }))
    }

    /// Reads the DNS domain that the leader has found in its Pod.
    pub fn read_cluster_domain(&self, snapshot: &'a Snapshot) -> Option<&'a str> {
        let pod = self.find_leader(snapshot).ok()??;
        let answer = self.read_endpoint(snapshot, pod, "probes", cluster_domain::PATH);
        answer.ok().filter(|domain| domain.split('.').all(is_dns_label))
    }

    fn judge_cluster_domain(&self, snapshot: &'a Snapshot) -> Option<Link> {
        let given = self.setting("CLUSTER_DOMAIN")?;
        let message = cluster_domain::describe_contradiction(given, self.read_cluster_domain(snapshot)?)?;
        Some(
            Link::warning("Cluster domain", cluster_domain::DIFFERS, message)
                .with_remedy(cluster_domain::REMEDY),
        )
    }

    /// Judges the replicas, the leader, the controllers and the watches.
    pub fn judge(&self, snapshot: &'a Snapshot) -> Vec<Link> {
        self.judge_to(snapshot, Depth::Process)
    }

    fn judge_to(&self, snapshot: &'a Snapshot, depth: Depth) -> Vec<Link> {
        let mut links = vec![self.judge_replicas(snapshot)];
        if *self.deployment.at("spec.replicas") == 0 {
            return links;
        }
        links.push(self.judge_leader(snapshot));
        links.extend(self.judge_cluster_domain(snapshot));
        if depth == Depth::Process {
            match self.read_process(snapshot) {
                Ok(process) => links.extend(process.iter().flat_map(judge_process)),
                Err(gap) => links.push(Link::unknown("Controllers and watches", gap)),
            }
        }
        links
    }

    fn judge_leader(&self, snapshot: &'a Snapshot) -> Link {
        let lease = self.find_lease(snapshot).and_then(Result::ok);
        let stale = lease.filter(|lease| is_lease_stale(snapshot, lease));
        let link = match (self.find_leader(snapshot), stale) {
            (Ok(None), _) => Link::broken("Leader", "NoLeader", "no Pod holds the Lease").with_remedy(
                "Wait a few seconds for the election. If no leader appears, read the operator's log.",
            ),
            (_, Some(lease)) => {
                let message = format!(
                    "the {} was last renewed at {}",
                    lease.title(),
                    lease.text("spec.renewTime")
                );
                Link::broken("Leader", "LeaseExpired", message)
                    .with_remedy("Check this machine's clock. If it is right, read the operator's log, and restart the operator.")
            }
            (Ok(Some(pod)), None) => Link::ok("Leader", pod.text("metadata.name")),
            (Err(gap), None) => Link::unknown("Leader", gap),
        };
        let name = self.deployment.text("metadata.name");
        link.with_command(format!("kubectl -n {} logs deployment/{name}", self.namespace()))
    }

    fn judge_replicas(&self, snapshot: &'a Snapshot) -> Link {
        let (subject, key) = (self.deployment.title(), self.deployment.key());
        let (namespace, name) = (&key.namespace, &key.name);
        let count = |path| self.deployment.at(path).as_i64().unwrap_or_default();
        let (wanted, ready) = (count("spec.replicas"), count("status.readyReplicas"));
        let message = format!("{ready} of {wanted} replicas ready");
        if wanted == 0 {
            return Link::broken(subject, "ScaledToZero", "the operator is stopped")
                .with_remedy("Start the operator.")
                .with_command(format!(
                    "kubectl -n {namespace} scale deployment/{name} --replicas=1"
                ));
        }
        let pods = self.find_pods(snapshot).unwrap_or_default();
        let unready = pods
            .into_iter()
            .find(|pod| !is_ready(pod) && pod.at("metadata.deletionTimestamp").is_null());
        if ready >= wanted && unready.is_none() {
            return Link::ok(subject, message);
        }
        let state = if ready == 0 {
            Health::Broken
        } else {
            Health::Warning
        };
        let containers = unready.map_or(&[][..], |pod| pod.items("status.containerStatuses"));
        let mut waiting = containers
            .iter()
            .map(|container| container.text("state.waiting.reason"));
        let reason = waiting.find(|reason| !reason.is_empty()).unwrap_or("NotReady");
        let remedy = match reason.contains("Image") {
            true => format!(
                "Make the image {} available to the nodes, or set image.repository and image.tag.",
                self.image()
            ),
            false => "Read the events and the log of the Pod.".to_owned(),
        };
        let target = unready.map_or(format!("deployment/{name}"), |pod| {
            format!("pod/{}", pod.text("metadata.name"))
        });
        Link::new(state, subject, reason, message)
            .with_remedy(remedy)
            .with_command(format!("kubectl -n {namespace} describe {target}"))
    }
}

fn judge_process(process: &ProcessState) -> Vec<Link> {
    let mut links = Vec::new();
    let mut running = 0;
    for PartState { name, state } in &process.controllers {
        let subject = format!("Controller {name}");
        match state.split([',', ' ']).next().unwrap_or_default() {
            "Running" => running += 1,
            "Disabled" | "WaitingForLease" => {}
            reason @ "WaitingForApi" => links.push(
                Link::broken(subject, reason, state)
                    .with_remedy("Install the missing CRDs. The operator needs no restart."),
            ),
            reason => links.push(
                Link::warning(subject, reason, state)
                    .with_remedy("If the state lasts, read the operator's log."),
            ),
        }
    }
    for PartState { name, state } in &process.watches {
        let subject = format!("Watch {name}");
        if state.contains("forbidden: ") {
            links.push(
                Link::broken(subject, "Forbidden", state)
                    .with_remedy("Give the operator's ServiceAccount the permission that the message names.")
                    .with_command(CHECK.to_owned()),
            );
        } else if state.contains(": ") || state.contains("undecodable") {
            links.push(
                Link::warning(subject, "WatchFailing", state)
                    .with_remedy("If the state lasts, read the operator's log."),
            );
        }
    }
    if links.is_empty() {
        links.push(Link::ok(
            "Controllers",
            format!("{running} running, with {} watches", process.watches.len()),
        ));
    }
    links
}

/// The installation that an object needs.
#[derive(Clone, Copy, Debug)]
pub(super) enum Needed<'a> {
    /// One that serves this controllerName.
    Tyk(&'a str),
    /// One that manages buckets in this namespace.
    Buckets(&'a str),
    /// One that manages keys in this namespace.
    Keys(&'a str),
    /// One that reports on GarageClusters in this namespace.
    Clusters(&'a str),
    /// One that reports on the exposure of buckets in this namespace.
    Exposure(&'a str),
}

/// How closely to look at an installation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Depth {
    /// The replicas and the Lease.
    Lease,
    /// Also the controllers and watches, which needs the API server's proxy to the Pod.
    Process,
}

/// Explains why an object waits for the operator.
pub(super) fn explain_silence(snapshot: &Snapshot, needed: Needed<'_>) -> Vec<Link> {
    judge_needed(snapshot, needed, Depth::Process)
}

/// Checks that an operator leads, which a new Pod of Tyk needs.
pub(super) fn check_leader(snapshot: &Snapshot, needed: Needed<'_>) -> Vec<Link> {
    judge_needed(snapshot, needed, Depth::Lease)
}

/// Checks that an operator keeps an object's status current. Traffic flows without one, so no finding is broken.
pub(super) fn check_upkeep(snapshot: &Snapshot, needed: Needed<'_>) -> Vec<Link> {
    let mut links = check_leader(snapshot, needed);
    // Another operator can have written the status of a Garage object.
    if !matches!(needed, Needed::Tyk(_)) {
        links.retain(|link| !matches!(link.reason.as_str(), "FeatureDisabled" | "NamespaceNotWatched"));
    }
    for link in links.iter_mut().filter(|link| link.state == Health::Broken) {
        link.state = Health::Warning;
        link.message += "; the statuses above can be out of date";
    }
    links
}

fn judge_needed(snapshot: &Snapshot, needed: Needed<'_>, depth: Depth) -> Vec<Link> {
    let mut found = match find_installations(snapshot) {
        Ok(found) if found.is_empty() => return vec![report_no_deployment(snapshot)],
        Ok(found) => found,
        Err(gap) => return vec![Link::unknown("Operator", gap)],
    };
    let (variables, value): (&[&str], _) = match needed {
        Needed::Tyk(_) => (&["ENABLE_TYK"], "tyk.enabled"),
        Needed::Buckets(_) => (&["ENABLE_GARAGE_BUCKETS"], "garageBuckets.enabled"),
        Needed::Keys(_) => (&["ENABLE_GARAGE_KEYS"], "garageKeys.enabled"),
        Needed::Clusters(_) => (
            &["ENABLE_GARAGE_BUCKETS", "ENABLE_GARAGE_KEYS"],
            "garageBuckets.enabled",
        ),
        Needed::Exposure(_) => (
            &["ENABLE_INGRESS", "ENABLE_GATEWAY_API", "ENABLE_GARAGE_BUCKETS"],
            "ingress.enabled",
        ),
    };
    found.retain(|one| variables.iter().any(|variable| one.is_enabled(variable)));
    if found.is_empty() {
        let other = match needed {
            Needed::Tyk(_) => " If Routewright runs your Tyk, set tyk.managed.enabled=true instead.",
            Needed::Keys(_) => " If another operator manages your keys, check that operator instead.",
            Needed::Buckets(_) | Needed::Clusters(_) => {
                " If another operator manages your buckets, check that operator instead."
            }
            Needed::Exposure(_) => " For an HTTPRoute, set gatewayAPI.enabled=true instead.",
        };
        let link = Link::broken(
            "Operator",
            "FeatureDisabled",
            format!("no installation runs with {value}"),
        );
        return vec![link.with_remedy(format!(
            "Upgrade the Helm release with --set {value}=true.{other}"
        ))];
    }
    judge_responsible(snapshot, &found, needed, depth)
}

/// Judges the one installation that is responsible, among those that have the feature.
fn judge_responsible(
    snapshot: &Snapshot,
    found: &[Installation<'_>],
    needed: Needed<'_>,
    depth: Depth,
) -> Vec<Link> {
    let is_responsible = |one: &&Installation<'_>| match needed {
        Needed::Tyk(name) => one.controller_name() == name,
        Needed::Buckets(namespace)
        | Needed::Keys(namespace)
        | Needed::Clusters(namespace)
        | Needed::Exposure(namespace) => one.namespaces().is_empty() || one.namespaces().contains(&namespace),
    };
    let responsible: Vec<&Installation<'_>> = found.iter().filter(is_responsible).collect();
    match (responsible.as_slice(), needed) {
        ([one], _) => one.judge_to(snapshot, depth),
        // Anybody who may create a Deployment can give it the operator's labels.
        ([_, _, ..], _) => {
            let names: Vec<String> = responsible
                .iter()
                .map(|one| one.deployment.key().to_string())
                .collect();
            let message = format!(
                "each of these Deployments could be responsible: {}",
                names.join(", ")
            );
            let link = Link::warning("Operator", "SeveralInstallations", message);
            vec![link.with_remedy("Find out which one your administrator installed. `routewright status` shows the state of each.")]
        }
        ([], Needed::Tyk(name)) => {
            let served: Vec<_> = found.iter().map(Installation::controller_name).collect();
            let message = format!(
                "the GatewayClass names {name}, and Routewright serves {}",
                served.join(", ")
            );
            vec![
                Link::broken("Operator", "OtherControllerName", message).with_remedy(
                    "Create the GatewayClass again with the operator's name in spec.controllerName.",
                ),
            ]
        }
        (
            [],
            Needed::Buckets(namespace)
            | Needed::Keys(namespace)
            | Needed::Clusters(namespace)
            | Needed::Exposure(namespace),
        ) => {
            let link = Link::broken(
                "Operator",
                "NamespaceNotWatched",
                format!("no installation watches namespace {namespace}"),
            );
            vec![link.with_remedy(format!("Add {namespace} to the chart value watchNamespaces."))]
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn no_installation_is_chosen_among_several() {
        let deployments = ["routewright", "tenant"].map(|namespace| {
        json!({"metadata": {"namespace": namespace, "name": "rw"}, "spec": {"template": {"spec": {"containers": [{"name": CONTAINER}]}}}})
    });
        let found: Vec<_> = deployments.iter().filter_map(Installation::of).collect();
        let links = judge_responsible(&Snapshot::default(), &found, Needed::Keys("shop"), Depth::Process);
        assert_eq!(links.len(), 1);
        assert!(
            links[0].message.ends_with("routewright/rw, tenant/rw"),
            "{links:?}"
        );
    }
}
