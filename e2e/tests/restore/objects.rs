//! The objects of these scenarios, and the waits for them and for Garage's answers.

use k8s_openapi::ByteString;
use routewright_e2e::Result;
use routewright_e2e::base::s3::Key;
use routewright_e2e::base::wait;
use routewright_e2e::install::garage::{ADMIN, Garage};
use routewright_e2e::scenario::stage::{SOON, Stage};
use serde_json::{Value, json};

/// One scenario runs an operator for all namespaces, which would manage the objects of the other too.
pub(crate) static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

pub(crate) fn object(kind: &str, name: &str, spec: Value) -> Value {
    let version = if kind == "GarageCluster" {
        "v1beta2"
    } else {
        "v1beta1"
    };
    json!({
        "apiVersion": format!("garage.rajsingh.info/{version}"), "kind": kind, "metadata": {"name": name}, "spec": spec,
    })
}

/// The Secret `token`, and the GarageCluster `garage` that uses it.
pub(crate) fn connect(garage: &Garage) -> [Value; 2] {
    let connect_to = json!({
        "adminApiEndpoint": format!("http://{}", garage.address(ADMIN)),
        "adminTokenSecretRef": {"name": "token", "key": "token"},
    });
    [
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "token"}, "stringData": {"token": garage.token()}}),
        object("GarageCluster", "garage", json!({"connectTo": connect_to})),
    ]
}

/// Waits until the present generation is ready.
pub(crate) async fn await_ready(stage: &Stage, kind: &str, name: &str) -> Result<Value> {
    let is_ready = |object: &Value| {
        let conditions = object.pointer("/status/conditions")?.as_array()?;
        let ready = conditions.iter().find(|condition| condition["type"] == "Ready")?;
        (ready["status"] == "True" && ready["observedGeneration"] == object["metadata"]["generation"])
            .then(|| object.clone())
    };
    stage.until("ready", kind, name, is_ready).await
}

pub(crate) fn read_key(secret: &Value) -> Key {
    let read = |entry: &str| {
        let bytes: ByteString = serde_json::from_value(secret["data"][entry].clone()).unwrap();
        String::from_utf8(bytes.0).unwrap()
    };
    Key {
        id: read("access-key-id"),
        secret: read("secret-access-key"),
    }
}

/// Waits until the key is ready and controls its Secret. Returns the credentials.
pub(crate) async fn await_key(stage: &Stage, name: &str) -> Result<Key> {
    let uid = stage.there("GarageKey", name).await?["metadata"]["uid"].clone();
    let read_owned =
        |secret: &Value| (secret["metadata"]["ownerReferences"][0]["uid"] == uid).then(|| read_key(secret));
    let key = stage
        .until("owned by its key", "Secret", name, read_owned)
        .await?;
    await_ready(stage, "GarageKey", name).await?;
    Ok(key)
}

/// Waits until Garage answers PutObject with this status.
pub(crate) async fn await_put(garage: &Garage, bucket: &str, key: &Key, status: u16) -> Result<()> {
    wait::eventually(
        &format!("PutObject in {bucket} answers {status}"),
        SOON,
        || async {
            let answer = garage.s3_put(&format!("/{bucket}/probe"), key, b"probe").await;
            match answer.map_err(|error| error.to_string())? {
                answer if answer.status == status => Ok(()),
                answer => Err(format!("{} {}", answer.status, answer.text())),
            }
        },
    )
    .await
}

/// Counts the keys or the buckets in Garage.
pub(crate) async fn count(garage: &Garage, call: &str) -> Result<usize> {
    let list = garage.admin("GET", &format!("/v2/{call}"), None).await?;
    Ok(list.as_array().unwrap().len())
}
