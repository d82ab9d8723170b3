//! A user's terminal before a cluster: runs the program and returns what it printed.

use std::{
    fs::File,
    io::Write,
    path::PathBuf,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use fake_apiserver::{ApiServer, ResourceDef, Schema};
use serde_json::{Value, json};

use crate::{
    process::{Folder, LIMIT, on_a_socket, program},
    tyk_objects::installed,
};

pub(crate) struct Terminal {
    pub(crate) server: ApiServer,
    pub(crate) folder: Folder,
    pub(crate) url: String,
    pub(crate) kubeconfig: PathBuf,
}

#[derive(Debug)]
pub(crate) struct Printed {
    pub(crate) code: i32,
    pub(crate) out: String,
    pub(crate) error: String,
}

impl Printed {
    #[track_caller]
    pub(crate) fn has(&self, code: i32, parts: &[&str]) -> &Self {
        assert_eq!(self.code, code, "{}{}", self.out, self.error);
        for part in parts {
            assert!(
                self.out.contains(part),
                "no {part:?} in:\n{}{}",
                self.out,
                self.error
            );
        }
        self
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.out).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }
}

pub(crate) async fn run_command(mut command: Command, input: &'static str) -> Printed {
    command.stdin(Stdio::piped());
    run_to_end(command, input).await
}

/// Runs a command whose standard input is a terminal on which the user has typed a line.
pub(crate) async fn run_on_terminal(mut command: Command, line: &str) -> Printed {
    // The master side of a new pseudoterminal is a terminal too, and it reads the echo of what it writes.
    let mut terminal = File::options().read(true).write(true).open("/dev/ptmx").unwrap();
    writeln!(terminal, "{line}").unwrap();
    command.stdin(terminal);
    run_to_end(command, "").await
}

async fn run_to_end(mut command: Command, input: &'static str) -> Printed {
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let run = move || {
        let mut child = command.spawn().unwrap();
        if let Some(mut pipe) = child.stdin.take() {
            let _ = pipe.write_all(input.as_bytes());
        }
        child.wait_with_output().unwrap()
    };
    let output = tokio::task::spawn_blocking(run).await.unwrap();
    Printed {
        code: output.status.code().unwrap(),
        out: String::from_utf8(output.stdout).unwrap(),
        error: String::from_utf8(output.stderr).unwrap(),
    }
}

/// Lets a kind store any field, with its status as part of the object.
pub(crate) fn with_any_field(kind: ResourceDef) -> ResourceDef {
    let open = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    kind.without_status()
        .with_schema(Schema::from_openapi(&open).open())
}

impl Terminal {
    /// A cluster with the platform of `tyk_objects`, and without an operator.
    pub(crate) async fn new() -> Self {
        let server = installed();
        server.serve(with_any_field(ResourceDef::custom(
            "apps",
            "v1",
            "Deployment",
            "deployments",
        )));
        server.serve(with_any_field(ResourceDef::custom("", "v1", "Pod", "pods")));
        let (folder, url) = (Folder::new(), format!("http://{}", on_a_socket(&server).await));
        let kubeconfig = folder.kubeconfig(&url);
        Self {
            server,
            folder,
            url,
            kubeconfig,
        }
    }

    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = program(Some(&self.kubeconfig), &line.split(' ').collect::<Vec<_>>());
        command.current_dir(&self.folder.0);
        command
    }

    /// Runs a command, and `why` with its whole chain.
    pub(crate) async fn run(&self, line: &str) -> Printed {
        let flag = if line.starts_with("why ") { " -v" } else { "" };
        self.run_as_typed(&format!("{line}{flag}")).await
    }

    pub(crate) async fn run_as_typed(&self, line: &str) -> Printed {
        run_command(self.command(line), "").await
    }

    /// Runs a command until its output has a text.
    pub(crate) async fn run_until(&self, line: &str, part: &str) -> Printed {
        let end = Instant::now() + LIMIT;
        loop {
            let printed = self.run(line).await;
            if printed.out.contains(part) {
                return printed;
            }
            assert!(
                Instant::now() < end,
                "no {part:?} in:\n{}{}",
                printed.out,
                printed.error
            );
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    /// Adds the Deployment of a stopped operator with these variables.
    pub(crate) fn add_deployment(&self, env: Value) {
        let labels = json!({"app.kubernetes.io/name": "routewright"});
        self.server.create(json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"namespace": "tyk", "name": "rw", "labels": labels},
            "spec": {"replicas": 0, "selector": {"matchLabels": labels},
                     "template": {"spec": {"containers": [{"name": "routewright", "image": "routewright:dev", "env": env}]}}},
        }));
    }

    /// Adds a ready replica of an application in namespace `tyk`, with these variables.
    pub(crate) fn add_pod(&self, name: &str, application: &str, env: Value) {
        let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": application, "uid": "1"});
        self.server.create(json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"namespace": "tyk", "name": name, "labels": {"app.kubernetes.io/name": application}, "ownerReferences": [owner]},
            "spec": {"containers": [{"name": application, "env": env}]},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
        }));
    }

    /// Gives the backend `shop/web` and Tyk's Service `tyk/gateway` a ready endpoint each.
    pub(crate) fn add_endpoint(&self) {
        for (namespace, service) in [("shop", "web"), ("tyk", "gateway")] {
            self.server.create(json!({
                "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
                "metadata": {"namespace": namespace, "name": format!("{service}-1"), "labels": {"kubernetes.io/service-name": service}},
                "endpoints": [{"addresses": ["10.1.0.1"], "conditions": {"ready": true}}],
            }));
        }
    }

    /// Adds the Lease of a leading operator.
    pub(crate) fn add_lease(&self) {
        self.server.create(json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
            "metadata": {"namespace": "tyk", "name": "routewright-leader"}, "spec": {"holderIdentity": "rw-1-abc"}}));
    }
}
