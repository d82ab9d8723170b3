//! A release with keys alone, against a real Garage: the life of a key needs every right of the release, and no other.

use routewright_e2e::base::s3::Key;
use routewright_e2e::base::wait;
use routewright_e2e::install::garage::{ADMIN, Garage, GarageOptions};
use routewright_e2e::scenario::stage::{GARAGE, Kind, Stage};
use routewright_e2e::{Result, scenario};
use serde_json::{Value, json};

use crate::chart::TURN;
use crate::chart::release::{Release, SOON, without_crds};

fn object(kind: &str, name: &str, spec: Value) -> Value {
    let version = if kind == "GarageCluster" {
        "v1beta2"
    } else {
        "v1beta1"
    };
    json!({"apiVersion": format!("garage.rajsingh.info/{version}"), "kind": kind, "metadata": {"name": name}, "spec": spec})
}

async fn await_reason(stage: &Stage, wanted: &str) -> Result<()> {
    let has_reason = |key: &Value| (key.pointer("/status/conditions/0/reason")? == wanted).then_some(());
    stage.until(wanted, "GarageKey", "app", has_reason).await
}

/// Waits until the Secret holds another key than `old`.
async fn await_key(stage: &Stage, name: &str, old: &str) -> Result<Key> {
    let read = |secret: &Value| {
        let text = |entry: &str| {
            let bytes: k8s_openapi::ByteString =
                serde_json::from_value(secret["data"][entry].clone()).ok()?;
            String::from_utf8(bytes.0).ok()
        };
        let key = Key {
            id: text("access-key-id")?,
            secret: text("secret-access-key")?,
        };
        (key.id != old).then_some(key)
    };
    stage.until("a new key", "Secret", name, read).await
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn a_release_for_keys_uses_exactly_its_rights() {
    scenario("a_release_for_keys_uses_exactly_its_rights", async |s| {
        let _turn = TURN.lock().await;
        without_crds(s.cluster).await?;
        // Given a release for keys alone, and a bucket that another operator reports
        let garage = Garage::deploy(s.cluster, s.ns(), "garage", &GarageOptions::default()).await?;
        let release = Release::new(s.cluster, "keys", s.ns())?;
        release.install(json!({"garageKeys": {"enabled": true}, "watchNamespaces": [s.ns()]})).await?;
        s.cluster.established()?;
        let stage = Stage::new(&s).await?;
        let connect_to = json!({
            "adminApiEndpoint": format!("http://{}", garage.address(ADMIN)),
            "adminTokenSecretRef": {"name": "garage-admin-token", "key": "token"},
        });
        stage.apply(object("GarageCluster", GARAGE, json!({"connectTo": connect_to}))).await?;
        let from = json!({"from": [{"kind": "GarageKey", "namespaceSelector": {"matchLabels": {"team": "none"}}}]});
        stage.apply(object("GarageReferenceGrant", "by-label", from)).await?;
        stage.new_bucket("files", &Kind::Ingress.exposure(&[], json!({}))).await?;
        let status = json!({"status": {"bucketId": garage.create_website("files").await?, "globalAlias": "files"}});
        let words = ["-n", s.ns(), "patch", "garagebucket", "files", "--subresource=status", "--type=merge", "-p"];
        s.cluster.kubectl(words.into_iter().chain([status.to_string().as_str()]))?;
        // When a key wants the name of a foreign Secret, then it waits
        stage.apply(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "app"}})).await?;
        let spec = json!({
            "clusterRef": {"name": GARAGE}, "rotation": {"overlap": "0s"},
            "bucketPermissions": [{"bucketRef": {"name": "files"}, "write": true}],
        });
        stage.apply(object("GarageKey", "app", spec)).await?;
        await_reason(&stage, "SecretNotWritten").await?;
        // When the name is free, then the Secret's key can write
        stage.delete("Secret", "app").await?;
        await_reason(&stage, "KeyReady").await?;
        let first = await_key(&stage, "app", "").await?;
        garage.put("files", "one", &first, b"1").await?;
        // And the API server refuses what cannot change
        for (spec, message) in [
            (json!({"clusterRef": {"name": "other"}}), "spec.clusterRef cannot change"),
            (json!({"importKey": {}, "rotation": null}), "spec.importKey cannot be added"),
            (json!({"expiresAt": "2100-01-01T00:00:00Z", "neverExpires": true}), "exclude each other"),
        ] {
            let refused = stage.merge("GarageKey", "app", json!({"spec": spec})).await.unwrap_err();
            assert!(refused.to_string().contains(message), "{refused}");
        }
        // When the key is rotated and its Secret renamed, then only the new key and the new Secret remain
        let change = json!({
            "metadata": {"annotations": {"routewright.dev/rotate": "1"}}, "spec": {"secretTemplate": {"name": "s3"}},
        });
        stage.merge("GarageKey", "app", change).await?;
        let second = await_key(&stage, "s3", &first.id).await?;
        stage.gone("Secret", "app").await?;
        let is_retired = |key: &Value| key.pointer("/status/previousAccessKeyId").is_none().then_some(());
        stage.until("the end of the overlap", "GarageKey", "app", is_retired).await?;
        garage.put("files", "two", &second, b"2").await?;
        assert!(garage.put("files", "three", &first, b"3").await.is_err());
        // Then the rights that were used are those that were granted
        assert_eq!(release.refused()?, Vec::<String>::new());
        let granted = release.granted(&[s.ns()])?;
        wait::eventually("rights used = rights granted", SOON, || async {
            let used = release.used().map_err(|e| e.to_string())?;
            let differing: Vec<_> = granted.symmetric_difference(&used).collect();
            if differing.is_empty() { Ok(()) } else { Err(format!("{differing:?}")) }
        })
        .await?;
        // When the release is removed, then the object is free, and the key still works
        release.uninstall().await?;
        let key = stage.there("GarageKey", "app").await?;
        assert!(key["metadata"].get("finalizers").is_none(), "{key}");
        garage.put("files", "four", &second, b"4").await?;
        stage.delete("GarageKey", "app").await?;
        stage.delete("GarageBucket", "files").await
    })
    .await;
}
