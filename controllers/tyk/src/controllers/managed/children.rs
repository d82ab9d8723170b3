//! Plans the objects of a data plane and their order. Pure.

use reconcile_kit::{ApiKind, Child, ChildPlan, Desired, Plan};
use serde_json::{Value, json};

use super::{
    cache::needs_store,
    credentials::Credentials,
    defaults::PlaneDefaults,
    kinds::{BUDGETS, CONTEXTS, DEPLOYMENTS, POLICIES, SECRETS, SERVICES},
    metadata::{Names, REDIS_PORT, SharedMetadata, select_pods},
    redis::{build_redis, find_used_template},
    redis_run::RedisRuns,
    scale::set_replicas,
    service::build_service,
    workloads::build_tyk,
};
use crate::{
    data_plane::managed::{self, CONTROL_PORT},
    objects::Key,
    verdict::ManagedPlane,
};

/// Everything that decides the objects of one data plane.
pub(super) struct Blueprint<'a> {
    pub gateway: &'a Key,
    pub plane: &'a ManagedPlane,
    pub credentials: &'a Credentials,
    pub redis_runs: RedisRuns,
    /// The Secret from which the credentials come, if it exists.
    pub live_secret: Option<&'a Child>,
    /// The Deployment of the generated Redis, if it exists.
    pub live_redis: Option<&'a Child>,
    /// The Deployment of Tyk, if it exists.
    pub live_tyk: Option<&'a Child>,
    /// The Service of the listeners, if it exists.
    pub live_service: Option<&'a Child>,
    /// A Pod of Redis cannot pull its image.
    pub redis_lacks_image: bool,
    pub defaults: &'a PlaneDefaults,
    /// The namespace whose Pods may call Tyk's API.
    pub operator_namespace: Option<&'a str>,
}

impl Blueprint<'_> {
    /// Adds the children to a plan. No Pod starts before its credentials and its NetworkPolicy are the Gateway's own, and no
    /// load balancer is requested before Tyk's Deployment is.
    pub(super) fn add_children<P>(&self, plan: Plan<P>) -> Plan<P> {
        let shared = SharedMetadata::new(self.gateway, &self.plane.class, &self.plane.infrastructure);
        let (names, settings) = (&shared.names, &self.plane.settings);
        let of_tyk = |kind, body| shared.build_child(kind, &names.tyk.name, body);
        let context = of_tyk(
            CONTEXTS,
            json!({"spec": self.plane.address_source.add_to(managed::build_context_spec(&names.tyk, settings.runs_scripts))}),
        );
        let control = build_inner_service(&names.tyk.name, "control", CONTROL_PORT);
        let secret = of_tyk(SECRETS, self.credentials.build_body());
        let mut plan = plan
            .with(keep_whole(context, &["/spec"]))
            .then()
            .with(shared.build_private_child(SERVICES, &names.control, control))
            .then()
            .with(keep_whole(secret, &["/data"]))
            .based_on(self.live_secret)
            .then()
            .with(of_tyk(POLICIES, self.build_tyk_policy(names)))
            .then();
        if settings.redis_secret.is_none() {
            let of_redis = |kind, body| shared.build_child(kind, &names.redis, body);
            plan = plan
                .with(of_redis(POLICIES, build_redis_policy(names)))
                .then()
                .with(shared.build_private_child(
                    SERVICES,
                    &names.redis,
                    build_inner_service(&names.redis, "redis", REDIS_PORT),
                ))
                .then()
                .with(self.plan_redis(&shared))
                .based_on(self.live_redis);
        }
        let tyk = of_tyk(
            DEPLOYMENTS,
            build_tyk(
                &shared,
                self.plane,
                self.defaults,
                &self.name_revision(),
                needs_store(self.plane, self.live_tyk),
            ),
        );
        let tyk = set_replicas(tyk, settings.replicas, self.live_tyk);
        let budget = json!({"spec": {
            "selector": {"matchLabels": select_pods(&names.tyk.name)},
            "maxUnavailable": 1,
            "unhealthyPodEvictionPolicy": "AlwaysAllow",
        }});
        plan = plan
            .with(self.redis_runs.record(tyk))
            .based_on(self.live_tyk)
            .then()
            .with(of_tyk(
                SERVICES,
                build_service(names, self.plane, self.live_service),
            ))
            .with(of_tyk(BUDGETS, budget));
        if settings.redis_secret.is_some() {
            plan.children.extend(remove_redis(names));
        }
        plan
    }

    fn plan_redis(&self, shared: &SharedMetadata) -> Desired {
        // A policy may admit only the images of the mirror.
        let used = self.live_redis.filter(|live| find_used_template(live).is_some());
        let images = self
            .defaults
            .images
            .choose_for_redis(used, self.redis_lacks_image);
        let body = build_redis(
            shared,
            &self.plane.settings,
            self.credentials,
            &images,
            self.live_redis,
        );
        images.record(shared.build_child(DEPLOYMENTS, &shared.names.redis, body))
    }

    /// Names what a running Tyk cannot follow, besides its credentials. Tyk checks client certificates only in a handshake, so
    /// connections from before the demand must end. Its cache hides a store that Redis has lost, and a new Pod shows the loss.
    fn name_revision(&self) -> String {
        let ports = self.plane.strict_ports.iter().map(u16::to_string);
        let run = self.redis_runs.find_last().filter(|_| self.plane.uses_store);
        let parts = std::iter::once(self.credentials.tyk_revision())
            .chain(ports)
            .chain(run.cloned());
        parts.collect::<Vec<_>>().join(" ")
    }

    /// Opens the ports of the listeners to everyone, and Tyk's API to the operator. The hop port stays closed.
    fn build_tyk_policy(&self, names: &Names) -> Value {
        let listeners = self.plane.ports.values().map(|(target, _)| allow_port(*target));
        let mut rules = vec![json!({"ports": listeners.collect::<Vec<_>>()})];
        rules.extend(self.operator_namespace.map(|namespace| {
            let peer =
                json!({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}}});
            json!({"from": [peer], "ports": [allow_port(CONTROL_PORT)]})
        }));
        build_policy(&names.tyk.name, rules)
    }
}

/// Lists the removal of every object of a data plane.
pub(super) fn remove_all(names: &Names) -> Vec<ChildPlan> {
    let kinds = [SERVICES, DEPLOYMENTS, BUDGETS, POLICIES, SECRETS, CONTEXTS];
    let of_tyk = kinds.map(|kind| remove(names, kind, &names.tyk.name));
    let control = remove(names, SERVICES, &names.control);
    of_tyk
        .into_iter()
        .chain([control])
        .chain(remove_redis(names))
        .collect()
}

fn remove_redis(names: &Names) -> [ChildPlan; 3] {
    [DEPLOYMENTS, SERVICES, POLICIES].map(|kind| remove(names, kind, &names.redis))
}

fn remove(names: &Names, kind: ApiKind, name: &str) -> ChildPlan {
    ChildPlan::Gone {
        kind,
        namespace: names.tyk.namespace.clone(),
        name: name.to_owned(),
        verify: false,
    }
}

/// A further field here would change the connection.
fn keep_whole(mut child: Desired, pointers: &'static [&'static str]) -> Desired {
    child.options.whole = pointers;
    child
}

fn build_inner_service(workload: &str, port_name: &str, port: u16) -> Value {
    json!({"spec": {
        "type": "ClusterIP",
        "selector": select_pods(workload),
        "ports": [{"name": port_name, "port": port, "targetPort": port, "protocol": "TCP"}],
    }})
}

fn allow_port(port: u16) -> Value {
    json!({"port": port, "protocol": "TCP"})
}

fn build_policy(workload: &str, rules: Vec<Value>) -> Value {
    json!({"spec": {
        "podSelector": {"matchLabels": select_pods(workload)},
        "policyTypes": ["Ingress"],
        "ingress": rules,
    }})
}

fn build_redis_policy(names: &Names) -> Value {
    let peer = json!({"podSelector": {"matchLabels": select_pods(&names.tyk.name)}});
    build_policy(
        &names.redis,
        vec![json!({"from": [peer], "ports": [allow_port(REDIS_PORT)]})],
    )
}
