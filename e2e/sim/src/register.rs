//! A Lease as a compare-and-swap register, for the quiet end of a history. Nine in ten requests of that hour concern the Lease,
//! and the API server's field management would take most of the simulator's time. No fault and no other client comes here.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use serde_json::{Value, json};

/// One Lease and its text. Clones share both.
#[derive(Clone)]
pub struct Register(Arc<Mutex<(Value, Bytes)>>);

impl Register {
    /// Takes the Lease over from the API server.
    pub fn holding(lease: &Value) -> Self {
        let metadata = &lease["metadata"];
        let lease = json!({"metadata": {"uid": metadata["uid"], "resourceVersion": metadata["resourceVersion"]},
                           "spec": lease["spec"]});
        let text = lease.to_string().into();
        Self(Arc::new(Mutex::new((lease, text))))
    }

    /// Answers a merge patch of the spec, or a read if `sent` is empty. Returns status and body.
    pub fn answer(&self, sent: &[u8]) -> (u16, Bytes) {
        let (lease, text) = &mut *self.0.lock().expect("a panic ends the history");
        if sent.is_empty() {
            return (200, text.clone());
        }
        let mut patch: Value = serde_json::from_slice(sent).expect("a patch is JSON");
        let version = &mut lease["metadata"]["resourceVersion"];
        let expected = &patch["metadata"]["resourceVersion"];
        if !expected.is_null() && expected != version {
            let conflict = json!({"kind": "Status", "status": "Failure", "code": 409, "reason": "Conflict"});
            return (409, conflict.to_string().into());
        }
        let number: u64 = version
            .as_str()
            .and_then(|text| text.parse().ok())
            .expect("a version is a number");
        *version = (number + 1).to_string().into();
        for (field, value) in patch["spec"].as_object_mut().into_iter().flatten() {
            lease["spec"][field] = value.take();
        }
        *text = serde_json::to_vec(lease).expect("a value can be written").into();
        (200, text.clone())
    }
}

#[cfg(test)]
mod tests {
    use http::Method;

    use super::*;
    use crate::world::World;

    #[test]
    fn the_register_answers_as_the_api_server_does() {
        let mut world = World::begin(1, Vec::new());
        let lease = world.server.create(json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
            "metadata": {"namespace": "web", "name": "l"}, "spec": {"holderIdentity": "a", "leaseTransitions": 1}}));
        let register = Register::holding(&lease);
        let path = "/apis/coordination.k8s.io/v1/namespaces/web/leases/l";
        for (holder, expected) in [("b", 200), ("c", 409)] {
            let patch = json!({"metadata": {"resourceVersion": lease["metadata"]["resourceVersion"]},
                               "spec": {"holderIdentity": holder}});
            let (status, _) = world.ask(
                "user",
                Method::PATCH,
                path,
                "application/merge-patch+json",
                Some(&patch),
            );
            assert_eq!(
                (status, register.answer(patch.to_string().as_bytes()).0),
                (expected, expected)
            );
            let read: Value = serde_json::from_slice(&register.answer(b"").1).unwrap();
            assert_eq!(
                read["spec"],
                world.server.get("Lease", "web", "l").unwrap()["spec"]
            );
        }
    }
}
