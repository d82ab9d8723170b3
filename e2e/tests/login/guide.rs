//! Follows the page on a login on a platform without Pods. Only names and addresses differ from the page.

use std::net::Ipv4Addr;

use routewright_e2e::base::env::repository;
use routewright_e2e::base::sh;
use routewright_e2e::install::garage::WEB;
use routewright_e2e::install::neighbours::login_proxy::{LoginProxy, ProxySettings};
use routewright_e2e::install::neighbours::{NAMESPACE, Platform};
use routewright_e2e::tools::prebuilt::{KUBECTL, Prebuilt};
use serde_json::{Value, json};

use crate::contests::apply;
use crate::tyk_access::decode;

/// The password of each user, and the secret of the client.
pub(super) const SECRET: &str = "only-for-this-test";

pub(super) struct Guide<'a> {
    pub(super) platform: &'a Platform,
    page: String,
}

impl<'a> Guide<'a> {
    pub(super) fn read(platform: &'a Platform, issuer: &str) -> Self {
        let page = std::fs::read_to_string(repository().join("docs/src/how-to/login.md")).unwrap();
        let page = page
            .replace("storage", NAMESPACE)
            .replace("gateways", NAMESPACE)
            .replace("gateway public", "gateway secure")
            .replace("https://login.example.com", issuer)
            .replace("garage:3902", &platform.garage.address(WEB).to_string())
            .replace("web:80", &format!("127.0.0.1:{}", platform.application));
        Self { platform, page }
    }

    pub(super) fn run(&self, script: &str) -> String {
        let tools = Prebuilt::open().unwrap().fetch(KUBECTL).unwrap();
        let script = format!("PATH={}/bin:$PATH\n{script}", tools.display());
        let (mut shell, kubeconfig) = (
            sh::command("bash", ["-euo", "pipefail", "-c", &script]),
            self.platform.kubeconfig(),
        );
        shell
            .current_dir(kubeconfig.parent().unwrap())
            .env("KUBECONFIG", kubeconfig);
        shell.envs([("password", SECRET), ("client_secret", SECRET)]);
        sh::run(shell).unwrap()
    }

    /// Runs the block of commands that has this word.
    pub(super) fn follow(&self, word: &str) {
        let mut blocks = self.page.split("\n\n");
        self.run(
            blocks
                .find(|one| one.starts_with("    ") && one.contains(word))
                .unwrap(),
        );
    }

    /// Returns the code within a sentence that begins like this.
    pub(super) fn find_code(&self, start: &str) -> &str {
        self.page.split('`').find(|one| one.starts_with(start)).unwrap()
    }

    /// Returns the manifest of a kind, with `port` for that of the login.
    pub(super) fn find_manifest(&self, kind: &str, port: u16) -> Value {
        let page = self
            .page
            .replace(":4180\n", &format!(":{port}\n"))
            .replace("port: 4180", &format!("port: {port}"));
        let blocks = page.split("```").filter_map(|one| one.strip_prefix("yaml"));
        let mut all = blocks
            .flat_map(|one| one.split("---\n"))
            .map(|one| serde_saphyr::from_str::<Value>(one).unwrap());
        all.find(|one| one["kind"] == kind).unwrap()
    }

    fn read_secret(&self, name: &Value) -> Vec<(String, String)> {
        let text = self.run(&format!(
            "kubectl -n {NAMESPACE} get secret {name} --ignore-not-found -o json"
        ));
        let secret: Value = serde_json::from_str(&text).unwrap_or_default();
        let entries = secret["data"].as_object().into_iter().flatten();
        entries.map(|(key, value)| (key.clone(), decode(value))).collect()
    }

    /// Applies the Deployment and its Service, and starts the container as a kubelet would.
    pub(super) fn start_proxy(&self, upstream: Option<&str>) -> LoginProxy {
        let deployment = self.find_manifest("Deployment", 4180);
        let pod = &deployment["spec"]["template"]["spec"];
        let container = &pod["containers"][0];
        let mut settings = ProxySettings {
            files: self.read_secret(&pod["volumes"][0]["secret"]["secretName"]),
            ..ProxySettings::default()
        };
        for argument in container["args"]
            .as_array()
            .unwrap()
            .iter()
            .filter_map(Value::as_str)
        {
            let own = upstream.filter(|_| argument.starts_with("--upstream="));
            settings.arguments.push(own.unwrap_or(argument).to_owned());
        }
        settings.arguments.retain(|one| one != "--http-address=:4180");
        let source = &container["envFrom"][0];
        let mount = container["volumeMounts"][0]["mountPath"].as_str().unwrap();
        for (name, value) in self.read_secret(&source["secretRef"]["name"]) {
            let name = format!("{}{name}", source["prefix"].as_str().unwrap());
            settings.variables.push((name, value.replace(mount, ".")));
        }
        let proxy = LoginProxy::start(Ipv4Addr::LOCALHOST, &settings).unwrap();
        let mut service = self.find_manifest("Service", proxy.address.port());
        service["spec"]["clusterIP"] = json!(proxy.address.ip());
        let range = json!({"apiVersion": "networking.k8s.io/v1", "kind": "ServiceCIDR", "metadata": {"name": "loopback"}, "spec": {"cidrs": ["127.0.0.0/30"]}});
        apply(self.platform, [range, deployment, service]);
        proxy
    }
}
