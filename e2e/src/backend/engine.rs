//! Chooses the Docker engine and the node image of a kind cluster.

use crate::base::env::read_variable;
use crate::base::error::{Error, Result};
use crate::base::sh::{self, say};
use crate::tools::{self, Need, Part, prebuilt};

/// The default of the pinned version of kind.
const OFFICIAL_IMAGE: &str =
    "kindest/node:v1.36.1@sha256:3489c7674813ba5d8b1a9977baea8a6e553784dab7b84759d1014dbd78f7ebd5";
/// The name that `e2e/tools/node-image/assemble.sh` gives its result.
const ASSEMBLED_IMAGE: &str = "routewright.test/node:assembled";

/// A Docker engine that can run kind's nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Engine {
    /// The machine's Docker, which has this node image.
    Machine(String),
    /// An engine from packages, in namespaces of its own and without a route out.
    Private,
}

impl Engine {
    /// Prefers the machine's Docker. `E2E_CLUSTER=kind` or `E2E_NODE_IMAGE` demands it, and `E2E_CLUSTER=node` avoids it.
    ///
    /// # Errors
    /// [`Error::Missing`] says what the machine lacks.
    pub fn choose() -> Result<Self> {
        let image = read_variable("E2E_NODE_IMAGE");
        match (read_variable("E2E_CLUSTER").as_deref(), image.as_deref()) {
            (Some("node"), None) => check_private(),
            (Some("node"), Some(_)) => Err(Error::other(
                "E2E_NODE_IMAGE needs the machine's Docker, which E2E_CLUSTER=node avoids: unset one of them",
            )),
            (None, None) => check_machine(OFFICIAL_IMAGE).or_else(|_| check_private()),
            (None | Some("kind"), image) => check_machine(image.unwrap_or(OFFICIAL_IMAGE)),
            (Some(other), _) => Err(Error::other(format!(
                "E2E_CLUSTER={other} is unknown; it is node or kind"
            ))),
        }
    }

    /// The tools that a cluster on this engine needs.
    pub fn parts(&self) -> &'static [Part] {
        match self {
            Self::Machine(_) => &[Part::Kind, Part::Kubectl],
            Self::Private => &[Part::Kind, Part::Kubectl, Part::NodeImage],
        }
    }

    pub(super) fn node_image(&self) -> &str {
        match self {
            Self::Machine(image) => image,
            Self::Private => ASSEMBLED_IMAGE,
        }
    }
}

fn check_machine(image: &str) -> Result<Engine> {
    let docker = |need: &str, words: &[&str]| {
        let answer = sh::run(sh::command("docker", words));
        answer.map_err(|error| Error::Missing(format!("{need} ({error})").replace('\n', " ")))
    };
    docker("a running Docker", &["version"])?;
    docker("Docker's plugin buildx", &["buildx", "version"])?;
    if docker(image, &["image", "inspect", image]).is_err() {
        say(format!("pulling {image}"));
        docker(
            "the node image, which E2E_NODE_IMAGE can replace",
            &["pull", image],
        )?;
    }
    Ok(Engine::Machine(image.to_owned()))
}

fn check_private() -> Result<Engine> {
    let probe = ["--mount", "--pid", "--net", "--cgroup", "--fork", "true"];
    if !prebuilt::IS_SUPPORTED || !tools::is_root() || sh::run(sh::command("unshare", probe)).is_err() {
        return Err(Error::Missing(
            "for a cluster with Pods, either Docker with buildx and a registry, or root with CAP_SYS_ADMIN on amd64; \
             `cargo test-fast` and `cargo demo` need neither"
                .to_owned(),
        ));
    }
    tools::require(&[Need::APT])?;
    Ok(Engine::Private)
}
