//! Puts a record back into Garage, Tyk and Kubernetes.
//!
//! Objects go straight into etcd, because the API server would assign new uids, generations and managedFields, and the operator
//! stores uids under digests. Only Garage's bucket ids and creation times cannot be restored; the objects get the new values.

use k8s_openapi::ByteString;
use routewright_e2e::Result;
use routewright_e2e::install::operator::Operator;
use routewright_e2e::install::tyk::ORG;
use serde_json::{Value, json};

use crate::upgrade::access::restore_key;
use crate::upgrade::site::Site;
use crate::upgrade::state::{KINDS, Kind, OPERATOR_NAMESPACE, State, items, select, text};

/// Restores the state, and returns it with the new ids and times of the buckets, and this Tyk's hash of the key.
pub(crate) async fn restore(site: &Site, operator: &Operator, stored: State) -> Result<State> {
    let stored = restore_buckets(site, stored).await?;
    restore_keys(site, &stored).await?;
    restore_tyk(site, &stored).await?;
    let stored = restore_key(site, stored).await?;
    let mut objects: Vec<(&Kind, &Value)> = KINDS
        .iter()
        .flat_map(|kind| select(&stored, kind.name).map(move |(_, object)| (kind, object)))
        .collect();
    // The garbage collector deletes a child that arrives before its owner.
    objects.sort_by_key(|(_, object)| object.pointer("/metadata/ownerReferences").is_some());
    for (kind, object) in objects {
        let mut object = object.clone();
        if object["metadata"]["namespace"] == OPERATOR_NAMESPACE {
            object["metadata"]["namespace"] = json!(operator.ns());
        }
        put_into_etcd(site, kind, &object)?;
    }
    Ok(stored)
}

async fn post(site: &Site, call: &str, body: Value) -> Result<Value> {
    site.garage
        .admin("POST", &format!("/v2/{call}"), Some(body))
        .await
}

async fn restore_buckets(site: &Site, mut stored: State) -> Result<State> {
    let mut buckets: Vec<Value> = select(&stored, "bucket")
        .map(|(_, bucket)| bucket.clone())
        .collect();
    let mut new = Vec::new();
    for _ in &buckets {
        new.push(post(site, "CreateBucket", json!({})).await?);
    }
    // The lists in a key's status are sorted by bucket id, so the new ids must keep the order of the old ones.
    for list in [&mut buckets, &mut new] {
        list.sort_by(|a, b| text(&a["id"]).cmp(text(&b["id"])));
    }
    for (bucket, created) in buckets.iter().zip(&new) {
        let id = text(&created["id"]);
        for alias in items(&bucket["globalAliases"]) {
            post(
                site,
                "AddBucketAlias",
                json!({"bucketId": id, "globalAlias": alias}),
            )
            .await?;
        }
        let mut settings = json!({
            "quotas": bucket["quotas"], "lifecycleRules": bucket["lifecycleRules"], "corsRules": bucket["corsRules"],
        });
        if let Some(website) = bucket.get("websiteConfig") {
            settings["websiteAccess"] = website.clone();
            settings["websiteAccess"]["enabled"] = json!(true);
        }
        post(site, &format!("UpdateBucket?id={id}"), settings).await?;
        let replaced = json!(stored).to_string().replace(text(&bucket["id"]), id);
        stored = serde_json::from_str(&replaced).unwrap();
        let time: jiff::Timestamp = text(&created["created"]).parse().unwrap();
        for object in stored
            .values_mut()
            .filter(|object| object["status"]["bucketId"] == id)
        {
            object["status"]["createdAt"] = json!(format!("{time:.0}"));
        }
    }
    Ok(stored)
}

async fn restore_keys(site: &Site, stored: &State) -> Result<()> {
    for (id, key) in select(stored, "key") {
        let credentials =
            json!({"accessKeyId": id, "secretAccessKey": key["secretAccessKey"], "name": key["name"]});
        post(site, "ImportKey", credentials).await?;
        let settings = json!({"expiration": key["expiration"], "allow": key["permissions"]});
        post(site, &format!("UpdateKey?id={id}"), settings).await?;
        for (alias, access) in key["buckets"].as_object().unwrap() {
            let bucket = &stored[&format!("bucket {alias}")]["id"];
            let allowed =
                json!({"bucketId": bucket, "accessKeyId": id, "permissions": access["permissions"]});
            post(site, "AllowBucketKey", allowed).await?;
            for local in items(&access["localAliases"]) {
                let named = json!({"bucketId": bucket, "accessKeyId": id, "localAlias": local});
                post(site, "AddBucketAlias", named).await?;
            }
        }
    }
    Ok(())
}

async fn restore_tyk(site: &Site, stored: &State) -> Result<()> {
    let has_certificates = select(stored, "certificate").next().is_some();
    // Tyk returns no private key, so each certificate comes from its Secret.
    for (_, secret) in select(stored, "Secret")
        .filter(|(_, secret)| has_certificates && secret["type"] == "kubernetes.io/tls")
    {
        let decode = |key| {
            serde_json::from_value::<ByteString>(secret["data"][key].clone())
                .unwrap()
                .0
        };
        let bundle = ["tls.crt", "tls.key"].map(decode).concat();
        let answer = site
            .tyk
            .send("POST", &format!("/tyk/certs?org_id={ORG}"), bundle)
            .await?;
        assert_eq!(answer.status, 200, "{}", answer.text());
    }
    for (kind, path) in [("api", "/tyk/apis/oas"), ("policy", "/tyk/policies")] {
        for (id, document) in select(stored, kind) {
            let answer = site.tyk.rest("POST", path, Some(document)).await?;
            assert_eq!(answer.status, 200, "{id}: {}", answer.text());
        }
    }
    let answer = site.tyk.rest("GET", "/tyk/reload/?block=true", None).await?;
    assert_eq!(answer.status, 200, "{}", answer.text());
    Ok(())
}

/// Writes through etcd's JSON gateway. The API server reads JSON for every kind, also where it writes protobuf.
fn put_into_etcd(site: &Site, kind: &Kind, object: &Value) -> Result<()> {
    let folder = match (kind.name, kind.api_version.split_once('/')) {
        ("Service", _) => "services/specs".to_owned(),
        ("Ingress", _) => "ingress".to_owned(),
        ("Lease" | "Deployment" | "NetworkPolicy" | "PodDisruptionBudget", _) | (_, None) => {
            kind.plural.to_owned()
        }
        (_, Some((group, _))) => format!("{group}/{}", kind.plural),
    };
    let metadata = &object["metadata"];
    let path: Vec<&str> = ["namespace", "name"]
        .iter()
        .filter_map(|part| metadata[part].as_str())
        .collect();
    let key = format!("/registry/{folder}/{}", path.join("/"));
    let body = json!({"key": ByteString(key.into()), "value": ByteString(object.to_string().into())});
    let curl = r#"cd /etc/kubernetes/pki/etcd && curl -fsS --noproxy '*' --cacert ca.crt --cert peer.crt --key peer.key -d "$0" "$1""#;
    site.cluster
        .kind()?
        .exec([
            "sh",
            "-c",
            curl,
            &body.to_string(),
            "https://127.0.0.1:2379/v3/kv/put",
        ])
        .map(drop)
}
