//! Collects the objects and logs that explain a failed scenario.

use std::fs;
use std::path::{Path, PathBuf};

use super::handle::Cluster;
use crate::base::env::target_folder;
use crate::base::error::Result;

impl Cluster {
    /// Writes what explains a failure into a folder and returns it: objects without Secrets, events, Pod logs, the
    /// node's logs.
    pub fn evidence(&self, scenario: &str, namespaces: &[String]) -> PathBuf {
        let folder = evidence_root().join(format!("{scenario}-{}", std::process::id()));
        let _ = fs::create_dir_all(&folder);
        let put = |name: &str, text: Result<String>| {
            let _ = fs::write(folder.join(name), text.unwrap_or_else(|e| e.to_string()));
        };
        put(
            "events.txt",
            self.kubectl(["get", "events", "-A", "--sort-by=.metadata.creationTimestamp"]),
        );
        put("pods.txt", self.kubectl(["get", "pods", "-A", "-o", "wide"]));
        let kinds = self.kubectl(["api-resources", "--verbs=list", "--namespaced", "-o", "name"]);
        let kinds: Vec<String> = kinds
            .unwrap_or_default()
            .lines()
            .filter(|k| !["secrets", "events", "events.events.k8s.io"].contains(k))
            .map(str::to_owned)
            .collect();
        for namespace in namespaces {
            let get = [
                "-n",
                namespace,
                "get",
                &kinds.join(","),
                "-o",
                "yaml",
                "--ignore-not-found",
            ];
            put(&format!("{namespace}.yaml"), self.kubectl(get));
            let pods = self
                .kubectl(["-n", namespace, "get", "pods", "-o", "name"])
                .unwrap_or_default();
            for pod in pods.lines() {
                let logs = ["-n", namespace, "logs", pod, "--all-containers", "--prefix"];
                put(
                    &format!("{namespace}-{}.log", pod.trim_start_matches("pod/")),
                    self.kubectl(logs),
                );
            }
        }
        if let Ok(kind) = self.kind() {
            copy_logs(&kind.state().join("log"), &folder);
            // The assembled image lacks crictl, for which kind reports a failure after it has written the logs.
            let _ = kind
                .command(["kind", "export", "logs"])
                .arg(folder.join("kind"))
                .output();
        }
        copy_logs(self.scratch(), &folder);
        folder
    }
}

fn copy_logs(from: &Path, to: &Path) {
    for entry in fs::read_dir(from).into_iter().flatten().flatten() {
        if entry.path().extension().is_some_and(|e| e == "log") {
            let _ = fs::copy(
                entry.path(),
                to.join(format!("node-{}", entry.file_name().to_string_lossy())),
            );
        }
    }
}

/// Where the evidence of failures goes: `E2E_EVIDENCE`, else a folder of the build directory.
fn evidence_root() -> PathBuf {
    std::env::var_os("E2E_EVIDENCE").map_or_else(|| target_folder().join("e2e-evidence"), PathBuf::from)
}
