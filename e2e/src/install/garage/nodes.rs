//! A Garage of three processes on the loopback, with a delay between them and one address for their Admin APIs. Asserts nothing.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use serde_json::{Value, json};

use super::{ADMIN, Garage, Place, config_in_cluster, free_ports, relay::Relay, start_local};
use crate::base::error::{Error, IoContext, Result};
use crate::base::token::random_token;
use crate::base::wait::{self, PATIENCE};
use crate::cluster::Cluster;
use crate::tools::Part;

/// The time that a message takes from one node to another.
const DELAY: Duration = Duration::from_millis(10);

/// Three nodes that each hold all data. They end when this value is dropped.
#[derive(Debug)]
pub struct GarageNodes {
    program: PathBuf,
    /// Each node, and the relay through which the other nodes reach it.
    nodes: Vec<(Garage, Relay)>,
    front: Relay,
}

impl GarageNodes {
    /// Starts the nodes and applies a layout. `consistency` is Garage's `consistency_mode`: with `consistent` a read asks
    /// two nodes, with `degraded` one.
    ///
    /// # Errors
    /// When the cluster is not the test node, or Garage does not get ready.
    pub async fn start(cluster: &'static Cluster, consistency: &str) -> Result<Self> {
        let inside = cluster.own_node()?.netns()?;
        let program =
            crate::base::wait::blocking(move || cluster.tools().program(Part::Garage, "garage")).await?;
        let token = random_token()?;
        let nodes = (0..3).map(|_| start_node(&program, &token, consistency));
        let nodes = nodes.collect::<Result<Vec<_>>>()?;
        let targets = nodes.iter().map(|(node, _)| node.address(ADMIN)).collect();
        let front = inside
            .listen()
            .and_then(|listener| Relay::open(listener, targets, Duration::ZERO))
            .at("listen in", "the test node")?;
        let garage = Self {
            program,
            nodes,
            front,
        };
        let ids = garage.connect().await?;
        let role = |id| json!({"id": id, "zone": "test", "capacity": 1 << 30, "tags": []});
        let roles: Vec<Value> = ids.iter().map(role).collect();
        for (call, body) in [
            ("/v2/UpdateClusterLayout", json!({"roles": roles})),
            ("/v2/ApplyClusterLayout", json!({"version": 1})),
        ] {
            garage.node(0)?.admin("POST", call, Some(body)).await?;
        }
        garage.await_health().await?;
        Ok(garage)
    }

    /// The URL that spreads connections over the running nodes. Only processes in the test node reach it.
    pub fn admin_url(&self) -> String {
        format!("http://{}", self.front.address)
    }

    /// The connections that each node has accepted through [`Self::admin_url`].
    pub fn count_connections(&self) -> Vec<usize> {
        self.front.count_connections()
    }

    /// One node, counted from 0.
    ///
    /// # Errors
    /// When there is no such node.
    pub fn node(&self, index: usize) -> Result<&Garage> {
        let found = self.nodes.get(index).map(|(node, _)| node);
        found.ok_or_else(|| Error::other(format!("no Garage node {index}")))
    }

    /// Kills a node. Its data stay.
    ///
    /// # Errors
    /// When there is no such node.
    pub fn kill(&mut self, index: usize) -> Result<()> {
        let Some(Place::Local { child, dir, .. }) =
            self.nodes.get_mut(index).map(|(node, _)| &mut node.place)
        else {
            return Err(Error::other(format!("no Garage node {index}")));
        };
        child
            .kill()
            .and_then(|()| child.wait())
            .at("kill Garage in", &*dir)
            .map(drop)
    }

    /// Starts a killed node again, and waits until its Admin API answers.
    ///
    /// # Errors
    /// When there is no such node, or it does not answer.
    pub async fn revive(&mut self, index: usize) -> Result<()> {
        if let Some((node, _)) = self.nodes.get_mut(index)
            && let Place::Local { child, dir, .. } = &mut node.place
        {
            *child = start_local(&self.program, dir, &node.token, &[])?;
        }
        read_id(self.node(index)?).await.map(drop)
    }

    /// Connects each node to the others, and returns their ids. All nodes must run.
    ///
    /// # Errors
    /// When a node does not answer.
    pub async fn connect(&self) -> Result<Vec<String>> {
        let (mut ids, mut peers) = (Vec::new(), Vec::new());
        for (node, relay) in &self.nodes {
            let id = read_id(node).await?;
            node.admin("POST", "/v2/ConnectClusterNodes", Some(json!(peers)))
                .await?;
            peers.push(format!("{id}@{}", relay.address));
            ids.push(id);
        }
        Ok(ids)
    }

    /// Waits until each node sees all nodes.
    ///
    /// # Errors
    /// [`Error::Timeout`].
    pub async fn await_health(&self) -> Result<()> {
        for (node, _) in &self.nodes {
            wait::eventually("a healthy Garage node", PATIENCE, || async {
                match node.admin("GET", "/v2/GetClusterHealth", None).await {
                    Ok(health) if health.get("storageNodesUp") == Some(&json!(3)) => Ok(()),
                    other => Err(format!("{other:?}")),
                }
            })
            .await?;
        }
        Ok(())
    }
}

async fn read_id(node: &Garage) -> Result<String> {
    wait::eventually("the id of a Garage node", PATIENCE, || async {
        let info = node.admin("GET", "/v2/GetNodeInfo?node=self", None).await;
        let info = info.map_err(|error| error.to_string())?;
        let ids = info.get("success").and_then(Value::as_object);
        ids.and_then(|ids| ids.keys().next().cloned())
            .ok_or_else(|| info.to_string())
    })
    .await
}

fn start_node(program: &std::path::Path, token: &str, consistency: &str) -> Result<(Garage, Relay)> {
    // Each node has its own loopback address, so no other test takes its ports while it is down.
    static NEXT: AtomicU8 = AtomicU8::new(2);
    let [.., high, low] = std::process::id().to_be_bytes();
    let ip = Ipv4Addr::new(127, high, low, NEXT.fetch_add(1, Ordering::Relaxed));
    let ports = free_ports()?;
    let relay = TcpListener::bind((ip, 0))
        .and_then(|listener| Relay::open(listener, vec![SocketAddr::from((ip, ports.rpc))], DELAY))
        .at("listen on", ip.to_string())?;
    let dir = std::env::temp_dir().join(format!("routewright-garage-{}", random_token()?));
    fs::create_dir_all(&dir).at("create", &dir)?;
    let cluster = format!(
        "replication_factor = 3\nconsistency_mode = \"{consistency}\"\nrpc_public_addr = \"{}\"",
        relay.address
    );
    let config = config_in_cluster(
        &dir.display().to_string(),
        ".web.test",
        &ip.to_string(),
        ports,
        &cluster,
    );
    let file = dir.join("garage.toml");
    fs::write(&file, config).at("write", &file)?;
    let child = start_local(program, &dir, token, &[])?;
    let node = Garage {
        place: Place::Local {
            child,
            dir,
            ip,
            ports,
        },
        name: "local".to_owned(),
        namespace: String::new(),
        token: token.to_owned(),
    };
    Ok((node, relay))
}
