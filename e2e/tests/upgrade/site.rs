//! The surroundings of every record: a node with fixed namespaces, a Garage and a Tyk. Their addresses are the same in each run,
//! because the operator stores digests of them.

use std::collections::BTreeSet;

use routewright_e2e::base::wait;
use routewright_e2e::install::garage::{Garage, GarageOptions};
use routewright_e2e::install::operator::Operator;
use routewright_e2e::install::tyk::{ORG, Setup, Tyk, Which};
use routewright_e2e::scenario::stage::{SOON, Stage};
use routewright_e2e::{Cluster, Result, Scenario};
use serde_json::{Value, json};

use crate::upgrade::state::{self, KINDS, State, text};

pub(crate) const NAMESPACES: [&str; 3] = ["storage", "tyk", "shop"];

/// Condition types whose healthy status is False.
const NEGATIVE: [&str; 2] = ["Conflicted", "PartiallyInvalid"];

pub(crate) struct Site {
    pub(crate) cluster: &'static Cluster,
    pub(crate) client: kube::Client,
    pub(crate) storage: Stage,
    pub(crate) shop: Stage,
    pub(crate) garage: Garage,
    pub(crate) tyk: Tyk,
    /// The names of the objects that belong to the surroundings, and so to no record.
    pub(crate) own: BTreeSet<String>,
}

impl Site {
    pub(crate) async fn start(s: &Scenario) -> Result<Self> {
        let cluster = s.cluster;
        cluster.own_node()?;
        cluster.gateway_crds("standard").await?;
        cluster.product_crds().await?;
        let namespaces = NAMESPACES
            .map(|name| json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}));
        cluster.apply(&json!({"apiVersion": "v1", "kind": "List", "items": namespaces}).to_string())?;
        let setup = Setup {
            has_extensions: true,
            ..Setup::default()
        };
        let options = GarageOptions::default();
        let (garage, tyk) = tokio::try_join!(
            Garage::deploy(cluster, "storage", "garage", &options),
            Tyk::start(cluster, "tyk", Which::given()?.unwrap_or(Which::Double), setup),
        )?;
        let connection = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "connection", "namespace": "tyk"},
            "stringData": {"TYK_MODE": "ce", "TYK_URL": tyk.url(), "TYK_AUTH": tyk.secret(), "TYK_ORG": ORG},
        });
        cluster.apply(&connection.to_string())?;
        let mut site = Self {
            cluster,
            client: s.client().await?,
            storage: Stage::in_namespace(s, "storage").await?,
            shop: Stage::in_namespace(s, "shop").await?,
            garage,
            tyk,
            own: NAMESPACES
                .map(|ns| format!("ConfigMap {ns}/kube-root-ca.crt"))
                .into(),
        };
        let objects = state::read_objects(&site, &KINDS, "").await?;
        site.own.extend(objects.into_keys());
        // Its uid is the cluster's id in Tyk's documents.
        site.own.remove("Namespace kube-system");
        Ok(site)
    }

    /// Installs an operator and stops it, so that its namespace and permissions exist before its first real start.
    pub(crate) async fn install_operator(&self, values: &Value) -> Result<Operator> {
        let operator = Operator::process(self.cluster, values.clone()).await?;
        operator.terminate()?;
        Ok(operator)
    }

    /// Waits until every condition is healthy at its object's generation, and the operator has stopped writing.
    pub(crate) async fn settle(&self, operator: &Operator) -> Result<()> {
        self.await_conditions().await?;
        self.storage.calm(operator).await?;
        self.await_conditions().await
    }

    async fn await_conditions(&self) -> Result<()> {
        for kind in KINDS.iter().filter(|kind| kind.has_conditions) {
            wait::eventually(&format!("every {} is healthy", kind.name), SOON, || async {
                let objects = state::read_objects(self, &[*kind], "").await;
                let objects = objects.map_err(|e| e.to_string())?;
                match objects.iter().find(|(_, object)| !is_healthy(object)) {
                    Some((name, object)) => Err(format!("{name}: {}", object["status"])),
                    None => Ok(()),
                }
            })
            .await?;
        }
        Ok(())
    }

    /// Waits until the operator has released the old alias of a renamed bucket.
    pub(crate) async fn await_free_alias(&self, alias: &str) -> Result<()> {
        wait::eventually(&format!("the alias {alias} is free"), SOON * 2, || async {
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
            self.garage.bucket_id(alias).await.map_or(Ok(()), Err)
        })
        .await
    }

    /// Deletes the objects of these kinds as a user does, and waits until the operator has released them.
    pub(crate) fn delete_all(&self, kinds: &str) -> Result<()> {
        let args = ["delete", kinds, "--all", "--all-namespaces", "--timeout=90s"];
        self.cluster.kubectl(args).map(drop)
    }

    /// Deletes every object that the operator manages, in the documented order.
    pub(crate) async fn delete_managed(&self) -> Result<()> {
        self.delete_all("garagekeys,tyksessions")?;
        self.delete_all("garagebuckets,securitypolicies,httproutes")?;
        self.delete_all("authenticationfilters,tykoasapidefinitions,listenersets,gateways,gatewayclasses")?;
        self.delete_all("operatorcontexts,garageclusters,garagereferencegrants")?;
        wait::eventually("the children are gone", SOON, || async {
            let left = state::read_objects(self, &KINDS, "").await;
            let mut left = left.map_err(|e| e.to_string())?.into_iter();
            let child = left.find(|(_, object)| object.pointer("/metadata/ownerReferences").is_some());
            child.map_or(Ok(()), |(name, _)| Err(name))
        })
        .await
    }

    /// Removes the remains of [`Self::delete_managed`], for the next record.
    pub(crate) async fn clear(&self, left: &State) -> Result<()> {
        for (name, value) in left {
            match name.split_once(' ').unwrap() {
                ("bucket", _) => {
                    let call = format!("/v2/DeleteBucket?id={}", text(&value["id"]));
                    self.garage.admin("POST", &call, None).await?;
                }
                ("key", id) => {
                    let call = format!("/v2/DeleteKey?id={id}");
                    self.garage.admin("POST", &call, None).await?;
                }
                ("certificate", id) => {
                    let path = format!("/tyk/certs/{id}?org_id={ORG}");
                    assert_eq!(self.tyk.rest("DELETE", &path, None).await?.status, 200);
                }
                (kind, path) => {
                    if let Some((ns, name)) = path.split_once('/').filter(|(ns, _)| NAMESPACES.contains(ns)) {
                        self.cluster.kubectl(["-n", ns, "delete", kind, name])?;
                    }
                }
            }
        }
        Ok(())
    }
}

fn is_healthy(object: &Value) -> bool {
    let status = &object["status"];
    let parts = ["parents", "listeners"]
        .iter()
        .filter_map(|part| status[part].as_array());
    let conditions: Vec<&Value> = std::iter::once(status)
        .chain(parts.flatten())
        .filter_map(|part| part["conditions"].as_array())
        .flatten()
        .collect();
    let is_good = |condition: &&Value| {
        let wanted = if NEGATIVE.contains(&text(&condition["type"])) {
            "False"
        } else {
            "True"
        };
        // The provider that the records name does not exist.
        (condition["status"] == wanted || condition["type"] == "KeysAvailable")
            && condition["observedGeneration"] == object["metadata"]["generation"]
    };
    !conditions.is_empty() && conditions.iter().all(is_good)
}
