//! Each kind of restore, for a tenant's key with a grant and for a key with `allBuckets` that created a bucket.

use routewright_e2e::base::s3::Key;
use routewright_e2e::install::garage::{Garage, GarageOptions};
use routewright_e2e::install::operator::Operator;
use routewright_e2e::scenario::stage::Stage;
use routewright_e2e::{Result, scenario};
use serde_json::{Value, json};

use crate::restore::objects::*;

/// What a backup brings back besides the specs.
#[derive(Clone, Copy)]
struct Backup {
    /// Begins the names of its objects.
    name: &'static str,
    has_status: bool,
    secrets: Secrets,
}

#[derive(Clone, Copy, PartialEq)]
enum Secrets {
    Lost,
    WithoutOwner,
    /// The garbage collector and the operator race for such a Secret.
    WithStaleOwner,
}

#[rustfmt::skip]
const BACKUPS: [Backup; 6] = [
    Backup { name: "whole", has_status: true, secrets: Secrets::WithoutOwner },
    Backup { name: "secrets", has_status: false, secrets: Secrets::WithoutOwner },
    Backup { name: "status", has_status: true, secrets: Secrets::Lost },
    Backup { name: "stale", has_status: true, secrets: Secrets::WithStaleOwner },
    Backup { name: "dump", has_status: false, secrets: Secrets::WithStaleOwner },
    Backup { name: "gitops", has_status: false, secrets: Secrets::Lost },
];

/// The namespace of the cluster and the buckets, and that of a tenant.
struct Site {
    garage: Garage,
    home: Stage,
    team: Stage,
}

impl Backup {
    /// Whether the restored objects can prove their keys without the consent of the cluster's owner.
    fn has_proof(self) -> bool {
        self.has_status || self.secrets == Secrets::WithoutOwner
    }

    /// The stage and kind of each object, in the order of a restore. All have the backup's name.
    fn list_objects(site: &Site) -> [(&Stage, &'static str); 6] {
        [
            (&site.home, "Secret"),
            (&site.team, "Secret"),
            (&site.home, "GarageReferenceGrant"),
            (&site.home, "GarageBucket"),
            (&site.home, "GarageKey"),
            (&site.team, "GarageKey"),
        ]
    }

    /// Returns the keys of the administrator and of the tenant.
    async fn create(self, site: &Site) -> Result<[Key; 2]> {
        let (Site { garage, home, team }, name) = (site, self.name);
        let cluster = json!({"name": "garage", "namespace": home.ns()});
        let grant = json!({
            "from": [{"kind": "GarageKey", "namespace": team.ns()}], "to": [{"kind": "GarageBucket", "name": name}],
        });
        home.apply(object("GarageReferenceGrant", name, grant)).await?;
        home.apply(object("GarageBucket", name, json!({"clusterRef": cluster})))
            .await?;
        await_ready(home, "GarageBucket", name).await?;
        let spec = json!({
            "clusterRef": cluster, "allBuckets": {"write": true}, "permissions": {"createBucket": true},
            "rotation": {"overlap": "0s"},
        });
        home.apply(object("GarageKey", name, spec)).await?;
        let entry = json!({"bucketRef": {"name": name, "namespace": home.ns()}, "read": true, "write": true});
        team.apply(object(
            "GarageKey",
            name,
            json!({"clusterRef": cluster, "bucketPermissions": [entry]}),
        ))
        .await?;
        let keys = [await_key(home, name).await?, await_key(team, name).await?];
        let made = garage.s3_put(&format!("/{name}-made"), &keys[0], b"").await?;
        assert_eq!(made.status, 200, "{}", made.text());
        Ok(keys)
    }

    /// Saves the objects and removes them. The operator must be stopped.
    async fn lose(self, site: &Site) -> Result<Vec<Value>> {
        let mut saved = Vec::new();
        for (stage, kind) in Self::list_objects(site) {
            saved.push(stage.there(kind, self.name).await?);
            stage
                .merge(kind, self.name, json!({"metadata": {"finalizers": null}}))
                .await?;
            stage.delete(kind, self.name).await?;
            stage.gone(kind, self.name).await?;
        }
        Ok(saved)
    }

    async fn restore(self, site: &Site, saved: Vec<Value>) -> Result<()> {
        for ((stage, kind), mut object) in Self::list_objects(site).into_iter().zip(saved) {
            let metadata = object["metadata"].as_object_mut().unwrap();
            for field in [
                "uid",
                "resourceVersion",
                "creationTimestamp",
                "generation",
                "managedFields",
            ] {
                metadata.remove(field);
            }
            match (kind, self.secrets) {
                ("Secret", Secrets::Lost) => continue,
                ("Secret", Secrets::WithoutOwner) => drop(metadata.remove("ownerReferences")),
                (_, Secrets::Lost) if !self.has_status => metadata.retain(|field, _| field == "name"),
                _ => {}
            }
            let status = object.as_object_mut().unwrap().remove("status");
            stage.post("backup-tool", &object).await?;
            if let Some(status) = status.filter(|_| self.has_status) {
                stage.merge_status(kind, self.name, status).await?;
            }
        }
        Ok(())
    }

    async fn check(self, Site { garage, home, team }: &Site, [admin, tenant]: [Key; 2]) -> Result<()> {
        let (name, made) = (self.name, format!("{}-made", self.name));
        // Then the Secrets hold the old credentials, which work
        for (stage, key) in [(home, &admin), (team, &tenant)] {
            let found = await_key(stage, name).await?;
            assert!(
                found.id == key.id && found.secret == key.secret,
                "{name}: {found:?}, not {key:?}"
            );
            garage.put(name, "probe", key, b"probe").await?;
        }
        let bucket = await_ready(home, "GarageBucket", name).await?;
        assert_eq!(bucket["status"]["bucketId"], garage.bucket_id(name).await?);
        // and a permission can be removed, given again, and lost with its grant
        for (write, status) in [(false, 403), (true, 200)] {
            let entry =
                json!({"bucketRef": {"name": name, "namespace": home.ns()}, "read": true, "write": write});
            team.merge("GarageKey", name, json!({"spec": {"bucketPermissions": [entry]}}))
                .await?;
            await_put(garage, name, &tenant, status).await?;
        }
        home.delete("GarageReferenceGrant", name).await?;
        await_put(garage, name, &tenant, 403).await?;
        // and a rotation keeps allBuckets and the bucket that the old key created
        let request = json!({"metadata": {"annotations": {"routewright.dev/rotate": "1"}}});
        home.merge("GarageKey", name, request).await?;
        await_put(garage, name, &admin, 403).await?;
        let rotated = await_key(home, name).await?;
        garage.put(name, "probe", &rotated, b"probe").await?;
        garage.put(&made, "probe", &rotated, b"probe").await?;
        home.merge("GarageKey", name, json!({"spec": {"allBuckets": null}}))
            .await?;
        await_put(garage, name, &rotated, 403).await?;
        for stage in [home, team] {
            stage.delete("GarageKey", name).await?;
            stage.gone("GarageKey", name).await?;
        }
        home.merge(
            "GarageBucket",
            name,
            json!({"spec": {"deletionPolicy": "Retain"}}),
        )
        .await?;
        home.delete("GarageBucket", name).await?;
        home.gone("GarageBucket", name).await
    }
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn after_each_kind_of_restore_a_client_keeps_working_until_it_is_revoked() {
    let _turn = TURN.lock().await;
    scenario("after_each_kind_of_restore_a_client_keeps_working_until_it_is_revoked", async |s| {
        let namespace = s.cluster.namespace("team").await?;
        let site = Site {
            garage: Garage::deploy(s.cluster, s.ns(), "store", &GarageOptions::default()).await?,
            home: Stage::new(&s).await?,
            team: Stage::in_namespace(&s, namespace.name()).await?,
        };
        let (home, team) = (&site.home, &site.team);
        let values = json!({
            "garageBuckets": {"enabled": true}, "garageKeys": {"enabled": true}, "watchNamespaces": [home.ns(), team.ns()],
        });
        let mut operator = Operator::process(s.cluster, values).await?;
        let grant = json!({
            "from": [{"kind": "GarageKey", "namespace": team.ns()}], "to": [{"kind": "GarageCluster", "name": "garage"}],
        });
        let [token, cluster] = connect(&site.garage);
        for object in [token, cluster.clone(), object("GarageReferenceGrant", "cluster", grant)] {
            home.apply(object).await?;
        }
        for has_proof in [true, false] {
            let backups = BACKUPS.into_iter().filter(|backup| backup.has_proof() == has_proof);
            // Given buckets and keys that work
            let mut created = Vec::new();
            for backup in backups {
                created.push((backup, backup.create(&site).await?));
            }
            // When all objects are lost and come back. Only those without a proof of their own get consent
            operator.terminate()?;
            home.delete("GarageCluster", "garage").await?;
            let (mut cluster, mut aliases) = (cluster.clone(), Vec::new());
            for (backup, _) in &created {
                backup.restore(&site, backup.lose(&site).await?).await?;
                aliases.extend((!backup.has_status).then(|| format!("{}/{}", home.ns(), backup.name)));
            }
            cluster["metadata"]["annotations"] = json!({
                "routewright.dev/restore-buckets": aliases.join(","),
                "routewright.dev/restore-keys": if has_proof { String::new() } else { format!("{},{}", home.ns(), team.ns()) },
            });
            home.apply(cluster).await?;
            operator.restart()?;
            operator.ready().await?;
            for (backup, keys) in created {
                backup.check(&site, keys).await?;
            }
            // and the deletion of the objects leaves no key
            assert_eq!(count(&site.garage, "ListKeys").await?, 0);
        }
        assert_eq!(count(&site.garage, "ListBuckets").await?, 2 * BACKUPS.len());
        Ok(())
    })
    .await;
}
