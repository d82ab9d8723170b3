//! GarageKeys as test objects, and readers of their Secrets. No assertion about the product.
#![allow(dead_code)]

use fake_apiserver::ApiServer;
use k8s_openapi::ByteString;
use routewright::app::Options;
use routewright_garage::admin::{Credentials, KeyId, Permissions, SecretKey};
use serde_json::{Value, json};

pub(crate) const READ: Permissions = Permissions::new(true, false, false);
pub(crate) const READ_WRITE: Permissions = Permissions::new(true, true, false);

/// Buckets and keys on.
pub(crate) fn key_flags() -> Options {
    Options {
        enable_garage_buckets: true,
        enable_garage_keys: true,
        ..super::support::options()
    }
}

/// The key `app` of a namespace, with read and write on the bucket `web/blog` unless `spec` says otherwise.
pub(crate) fn key_in(namespace: &str, spec: Value) -> Value {
    let mut key = json!({
        "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageKey",
        "metadata": {"namespace": namespace, "name": "app"},
        "spec": {
            "clusterRef": {"name": "garage", "namespace": "web"},
            "bucketPermissions": [{"bucketRef": {"name": "blog", "namespace": "web"}, "read": true, "write": true}],
        },
    });
    for (field, value) in spec.as_object().unwrap() {
        key["spec"][field] = value.clone();
    }
    key
}

/// Credentials that differ by `n`.
pub(crate) fn credentials(n: usize) -> Credentials {
    Credentials {
        id: KeyId::parse(&format!("GK{n:024x}")).unwrap(),
        secret: SecretKey::parse(&format!("5ec2e7{n:058x}")).unwrap(),
    }
}

/// The Secret `source` with these credentials.
pub(crate) fn source_in(namespace: &str, credentials: &Credentials) -> Value {
    let bytes = |text: &str| ByteString(text.as_bytes().to_vec());
    json!({
        "apiVersion": "v1", "kind": "Secret", "type": "Opaque", "metadata": {"namespace": namespace, "name": "source"},
        "data": {"access-key-id": bytes(credentials.id.as_str()), "secret-access-key": bytes(credentials.secret.expose())},
    })
}

/// A spec that imports from the Secret `source`.
pub(crate) fn importing() -> Value {
    json!({"importKey": {"secretRef": {"name": "source"}}})
}

/// A change that requests a rotation.
pub(crate) fn rotation_request(value: &str) -> Value {
    json!({"metadata": {"annotations": {"routewright.dev/rotate": value}}})
}

/// Decodes one entry of a Secret.
pub(crate) fn read_entry(secret: &Value, name: &str) -> Option<String> {
    let bytes: ByteString = serde_json::from_value(secret["data"].get(name)?.clone()).ok()?;
    String::from_utf8(bytes.0).ok()
}

/// The credentials in the Secret `app` of a namespace.
pub(crate) fn published(server: &ApiServer, namespace: &str) -> Option<Credentials> {
    let secret = server.get("Secret", namespace, "app")?;
    Some(Credentials {
        id: KeyId::parse(&read_entry(&secret, "access-key-id")?)?,
        secret: SecretKey::parse(&read_entry(&secret, "secret-access-key")?)?,
    })
}
