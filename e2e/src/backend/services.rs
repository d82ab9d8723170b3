//! Freezes, restarts and replaces the programs of kind's control plane.

use std::time::Duration;

use super::kind::Kind;
use crate::base::error::Result;
use crate::base::sh;
use crate::base::wait::PATIENCE;
use crate::tools::{KUBERNETES, Part, Tools, image};

/// One of the node's own processes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Service {
    /// Container runtime.
    Containerd,
    /// Store.
    Etcd,
    /// API server.
    Apiserver,
    /// Controller manager.
    ControllerManager,
    /// Scheduler.
    Scheduler,
    /// Kubelet.
    Kubelet,
    /// kube-proxy.
    Proxy,
}

impl Service {
    fn program(self) -> &'static str {
        match self {
            Self::Containerd => "containerd",
            Self::Etcd => "etcd",
            Self::Apiserver => "kube-apiserver",
            Self::ControllerManager => "kube-controller-manager",
            Self::Scheduler => "kube-scheduler",
            Self::Kubelet => "kubelet",
            Self::Proxy => "kube-proxy",
        }
    }
}

impl Kind {
    /// Returns the process id inside the node.
    fn find_process(&self, service: Service) -> Result<String> {
        Ok(self.exec(["pidof", "-s", service.program()])?.trim().to_owned())
    }

    /// Stops or resumes a service. Its connections stay open.
    ///
    /// # Errors
    /// When the service does not run.
    pub fn set_frozen(&self, service: Service, is_frozen: bool) -> Result<()> {
        let signal = if is_frozen { "-STOP" } else { "-CONT" };
        self.exec(["kill", signal, &self.find_process(service)?])
            .map(drop)
    }

    /// Kills a service, and waits until the node has started it again and the API server is ready.
    ///
    /// # Errors
    /// When the service does not come back.
    pub fn restart(&self, service: Service) -> Result<()> {
        let old = self.find_process(service)?;
        self.exec(["kill", "-KILL", &old])?;
        self.wait_for_successor(service, &old)
    }

    /// Restarts the API server in the minor version of [`KUBERNETES`]. Builds that version if the node image has another.
    ///
    /// # Errors
    /// When the API server cannot be built, or does not come back.
    pub fn restart_as_newest_api_server(&self, tools: &Tools) -> Result<()> {
        if self
            .kubectl("get --raw /version")?
            .contains(KUBERNETES.trim_end_matches(char::is_numeric))
        {
            return self.restart(Service::Apiserver);
        }
        self.load(&image::of_part(tools, Part::ApiServer)?)?;
        let old = self.find_process(Service::Apiserver)?;
        let edit = format!("s#image: .*#image: {}#", image::API_SERVER);
        self.exec([
            "sed",
            "-i",
            &edit,
            "/etc/kubernetes/manifests/kube-apiserver.yaml",
        ])?;
        self.wait_for_successor(Service::Apiserver, &old)
    }

    fn wait_for_successor(&self, service: Service, old: &str) -> Result<()> {
        sh::wait_for(service.program(), PATIENCE, Duration::from_millis(300), || {
            let new = self.find_process(service).ok().filter(|new| new != old);
            new.ok_or_else(|| "no new process".to_owned())
        })?;
        self.wait_api()
    }

    /// Waits until the API server says that it is ready.
    ///
    /// # Errors
    /// When it does not in time.
    pub fn wait_api(&self) -> Result<()> {
        self.wait_for_path("/readyz")
    }
}
