//! The Valkey in each Pod of Tyk that holds cached answers. No policy of eviction tells an answer from a key that expires or
//! from the counter of a quota, so answers must stay out of the generated Redis. Pure.

use reconcile_kit::Child;
use serde_json::{Value, json};

use crate::verdict::{CacheUse, ManagedPlane};

const NAME: &str = "cache";
/// A socket in the Pod's folder `/tmp` takes no port of a listener, and no route can lead to it.
pub(super) const SOCKET: &str = "/tmp/cache.sock";

/// Whether the Pods of Tyk get the container. A Gateway without a cache pays nothing for it.
pub(super) fn needs_store(plane: &ManagedPlane, live_tyk: Option<&Child>) -> bool {
    let mut variables = plane.settings.env.iter();
    let has_own = plane.settings.redis_secret.is_some()
        || variables.any(|(name, _)| name == "TYK_GW_ENABLESEPERATECACHESTORE");
    !has_own
        && match plane.cache {
            CacheUse::Unused => false,
            CacheUse::Unknown => live_tyk.is_some_and(has_store),
            CacheUse::Used => true,
        }
}

fn has_store(deployment: &Child) -> bool {
    let spec = deployment.part("spec");
    let containers = spec
        .pointer("/template/spec/initContainers")
        .and_then(Value::as_array);
    containers
        .into_iter()
        .flatten()
        .any(|one| one.get("name").is_some_and(|name| name == NAME))
}

/// Builds the container without its image. As a sidecar, it starts before Tyk and ends after it.
pub(super) fn build_container() -> Value {
    json!({
        "name": NAME,
        "restartPolicy": "Always",
        "args": [
            "--save", "", "--appendonly", "no", "--port", "0", "--unixsocket", SOCKET, "--unixsocketperm", "770",
            "--maxmemory", "32mb", "--maxmemory-policy", "allkeys-lru", "--proto-max-bulk-len", "2mb",
        ],
        // The entrypoint of some Valkey images refuses a folder that it cannot write.
        "workingDir": "/tmp",
        "volumeMounts": [{"name": "tmp", "mountPath": "/tmp"}],
        "resources": {"requests": {"cpu": "10m", "memory": "48Mi"}, "limits": {"memory": "192Mi"}},
    })
}

#[cfg(test)]
mod tests {
    use super::{
        super::plan_tests::{find, plan, plane},
        *,
    };

    #[test]
    fn only_a_gateway_with_a_cache_gets_the_store_and_its_redis_keeps_running() {
        let with = |cache| ManagedPlane {
            cache,
            ..plane(json!({}))
        };
        let [plain, cached] = [CacheUse::Unused, CacheUse::Used].map(|cache| plan(&with(cache)));
        let redis = "Deployment public-tyk-redis";
        assert_eq!(find(&plain, redis).body, find(&cached, redis).body);
        for (plan, has_one) in [(plain, false), (cached, true)] {
            let spec = &find(&plan, "Deployment public-tyk").body["spec"];
            assert_eq!(
                spec["template"]["spec"]["containers"][0]["env"]
                    .to_string()
                    .contains(SOCKET),
                has_one
            );
            let live = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "a"}, "spec": spec});
            let live: Child = serde_json::from_str(&live.to_string()).unwrap();
            assert_eq!(needs_store(&with(CacheUse::Unknown), Some(&live)), has_one);
            assert!(!needs_store(&with(CacheUse::Unused), Some(&live)));
        }
    }
}
