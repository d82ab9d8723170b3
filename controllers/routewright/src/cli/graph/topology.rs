//! Builds the graph of classes, Gateways, routes, APIs, backends and buckets from a snapshot. Pure; draws nothing.

use std::collections::{BTreeMap, BTreeSet};

use routewright_tyk::{annotation::RecordedIds, installation::markers::ANNOTATION, objects::Key};
use serde_json::Value;

use crate::cli::{
    diagnosis::{conditions::NO_STATUS, count_ready, extensions::list_if_relevant, link::Health},
    output::count_noun,
    snapshot::{Fields, Gap, ObjectKind, Snapshot, kinds},
    status::summary::{Relevance, judge_object},
};

/// The identity of a node. The order is that of the picture: by column, then by name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NodeId {
    pub(super) column: usize,
    pub(super) name: String,
    pub(super) kind: String,
}

/// The state of a node, and a third line for its label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NodeState {
    pub(super) health: Health,
    pub(super) detail: String,
}

/// Nodes, and edges in the direction of requests.
#[derive(Debug, Default)]
pub(super) struct Topology {
    pub(super) nodes: BTreeMap<NodeId, NodeState>,
    pub(super) edges: BTreeSet<(NodeId, NodeId)>,
    /// The lists that the user may not read.
    pub(super) unseen: Vec<String>,
}

fn identify(kind: &str, name: impl ToString) -> NodeId {
    let column = match kind {
        "GatewayClass" | "IngressClass" => 0,
        "Gateway" => 1,
        "ListenerSet" => 2,
        "HTTPRoute" | "GRPCRoute" | "Ingress" => 3,
        "Tyk" => 4,
        "GarageBucket" => 6,
        "GarageCluster" => 7,
        _ => 5,
    };
    NodeId {
        column,
        name: name.to_string(),
        kind: kind.to_owned(),
    }
}

/// Builds the graph of the routes and buckets of a namespace, or of all if the name is empty.
pub(super) fn build_topology(snapshot: &Snapshot, namespace: &str) -> Topology {
    let mut topology = Topology::default();
    let mut list = |kind: ObjectKind, namespace: &str| match list_if_relevant(snapshot, kind, namespace) {
        Err(gap @ (Gap::Forbidden(_) | Gap::Failed(_))) => {
            topology.unseen.push(gap.to_string());
            None
        }
        found => Some(found.unwrap_or_default()),
    };
    let own = [kinds::BUCKET, kinds::ROUTE, kinds::GRPC_ROUTE]
        .map(|kind| list(kind, namespace).unwrap_or_default());
    // In the order in which one refers to the next.
    let shared = [
        kinds::LISTENER_SET,
        kinds::GATEWAY,
        kinds::GATEWAY_CLASS,
        kinds::GARAGE_CLUSTER,
    ]
    .map(|kind| (kind, list(kind, "")));
    let relevance = Relevance::of(snapshot);
    let backends = [kinds::SERVICE, kinds::ENDPOINT_SLICE].map(|kind| snapshot.list(kind, namespace));
    if !snapshot.is_complete() {
        return topology;
    }
    let [buckets, routes, grpc_routes] = own;
    buckets.iter().for_each(|bucket| topology.add_bucket(bucket));
    for route in routes.iter().chain(grpc_routes) {
        if relevance.covers(route)
            || topology
                .nodes
                .contains_key(&identify(route.text("kind"), route.key()))
        {
            topology.add_route(route);
        }
    }
    if let [Ok(services), Ok(slices)] = backends {
        topology.judge_services(services, slices, namespace);
    }
    for (kind, objects) in shared {
        let Some(objects) = objects else { continue };
        // A reference leads nowhere unless the loop below finds its object.
        for (_, state) in topology.nodes.iter_mut().filter(|(id, _)| id.kind == kind.name) {
            *state = NodeState {
                health: Health::Broken,
                detail: "NotFound".to_owned(),
            };
        }
        for object in objects {
            let is_in_scope = namespace.is_empty() || object.text("metadata.namespace") == namespace;
            if (is_in_scope && relevance.covers(object))
                || topology.nodes.contains_key(&identify(kind.name, object.key()))
            {
                topology.add_parent(object);
            }
        }
    }
    topology
}

impl Topology {
    fn add_object(&mut self, object: &Value) -> NodeId {
        let id = identify(object.text("kind"), object.key());
        let (health, reason) = judge_object(object);
        let detail = if health == Health::Ok { "" } else { reason }.to_owned();
        let health = if reason == NO_STATUS {
            Health::Warning
        } else {
            health
        };
        self.nodes.insert(id.clone(), NodeState { health, detail });
        id
    }

    /// Adds an edge, and a node of unknown state for an end that has none.
    fn connect(&mut self, from: &NodeId, to: &NodeId) {
        for id in [from, to] {
            self.nodes.entry(id.clone()).or_insert(NodeState {
                health: Health::Unknown,
                detail: String::new(),
            });
        }
        self.edges.insert((from.clone(), to.clone()));
    }

    fn add_bucket(&mut self, bucket: &Value) {
        let (id, namespace) = (self.add_object(bucket), bucket.text("metadata.namespace"));
        self.connect(
            &id,
            &identify("GarageCluster", bucket.at("spec.clusterRef").target(namespace)),
        );
        let exposure = bucket.at("status.websiteExposure");
        if !exposure.text("name").is_empty() {
            let child = identify(exposure.text("type"), Key::new(namespace, exposure.text("name")));
            self.connect(&child, &id);
            let class = bucket.text("spec.websiteExposure.ingress.ingressClassName");
            if !class.is_empty() {
                self.connect(&identify("IngressClass", class), &child);
            }
        }
    }

    fn add_route(&mut self, route: &Value) {
        let (id, namespace) = (self.add_object(route), route.text("metadata.namespace"));
        for parent in route.items("spec.parentRefs") {
            self.connect(
                &identify(parent.text_or("kind", "Gateway"), parent.target(namespace)),
                &id,
            );
        }
        // Each installation has an annotation of its own, and all begin alike.
        let annotations = route.at("metadata.annotations").as_object().into_iter().flatten();
        let recorded = annotations
            .filter(|(name, _)| name.starts_with(ANNOTATION))
            .filter_map(|(_, value)| value.as_str());
        let apis: usize = recorded.map(|text| RecordedIds::parse(text).len()).sum();
        let mut sender = id.clone();
        if apis > 0 {
            // Routes of both kinds may share a name.
            let suffix = if id.kind == kinds::GRPC_ROUTE.name {
                " (gRPC)"
            } else {
                ""
            };
            sender = identify("Tyk", format!("{}{suffix}", route.key()));
            self.nodes.insert(
                sender.clone(),
                NodeState {
                    health: Health::Unknown,
                    detail: count_noun(apis, "API"),
                },
            );
            self.connect(&id, &sender);
        }
        for backend in route.backends() {
            self.connect(
                &sender,
                &identify(backend.text_or("kind", "Service"), backend.target(namespace)),
            );
        }
    }

    /// Judges the backends of a namespace, or of all if the name is empty, by their endpoints.
    fn judge_services(&mut self, services: &[Value], slices: &[Value], namespace: &str) {
        let served = slices
            .iter()
            .filter(|slice| count_ready(slice) > 0)
            .filter_map(|slice| {
                let service = slice
                    .at("metadata.labels")
                    .get("kubernetes.io/service-name")?
                    .as_str()?;
                Some(Key::new(slice.text("metadata.namespace"), service).to_string())
            });
        let served: BTreeSet<String> = served.collect();
        let services: BTreeMap<String, &Value> =
            services.iter().map(|one| (one.key().to_string(), one)).collect();
        for (id, state) in self
            .nodes
            .iter_mut()
            .filter(|(id, _)| id.kind == kinds::SERVICE.name)
        {
            let (health, detail) = match services.get(&id.name) {
                None if namespace.is_empty() || id.name.split('/').next() == Some(namespace) => {
                    (Health::Broken, "NotFound")
                }
                Some(_) if served.contains(&id.name) => (Health::Ok, ""),
                None => continue,
                Some(service) if service.text("spec.type") == "ExternalName" => continue,
                // Only a request can tell whether the gateway reaches such a Service.
                Some(service) if service.at("spec.selector").is_null() => (Health::Warning, "NoEndpoints"),
                Some(_) => (Health::Broken, "NoEndpoints"),
            };
            (state.health, state.detail) = (health, detail.to_owned());
        }
    }

    fn add_parent(&mut self, object: &Value) {
        let id = self.add_object(object);
        match object.text("kind") {
            "Gateway" => self.connect(
                &identify("GatewayClass", object.text("spec.gatewayClassName")),
                &id,
            ),
            "ListenerSet" => self.connect(
                &identify(
                    "Gateway",
                    object
                        .at("spec.parentRef")
                        .target(object.text("metadata.namespace")),
                ),
                &id,
            ),
            _ => {}
        }
    }
}
