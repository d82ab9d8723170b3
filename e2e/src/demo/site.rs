//! The cluster and the gateway that a demo tells its story on, with Pods or without.

use std::net::SocketAddr;

use serde_json::Value;

use crate::backend::control_plane::ControlPlane;
use crate::base::error::Result;
use crate::base::net::{self, Answer};
use crate::base::wait::{self, PATIENCE};
use crate::cluster::Cluster;

/// The kind of cluster.
#[derive(Clone, Copy)]
pub(crate) enum Venue<'a> {
    Pods(&'static Cluster),
    Local(&'a ControlPlane),
}

pub(crate) struct Site<'a> {
    pub(crate) venue: Venue<'a>,
    /// Where the gateway answers.
    pub(crate) address: SocketAddr,
}

impl Site<'_> {
    pub(crate) fn kubectl(&self, words: &[&str]) -> Result<String> {
        match self.venue {
            Venue::Pods(cluster) => cluster.kubectl(words),
            Venue::Local(plane) => plane.kubectl(words),
        }
    }

    pub(crate) fn apply(&self, manifest: &str) -> Result<String> {
        match self.venue {
            Venue::Pods(cluster) => cluster.apply(manifest),
            Venue::Local(plane) => plane.apply(manifest),
        }
    }

    /// Sends a GET to any address of the cluster.
    pub(crate) async fn request(
        &self,
        to: SocketAddr,
        path: &str,
        headers: &[(&str, &str)],
    ) -> Result<Answer> {
        let Venue::Pods(cluster) = self.venue else {
            return net::request_here(to, "GET", path, headers, &[]);
        };
        let owned = headers
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let headers: Vec<_> = owned.collect();
        cluster
            .request(to.ip(), to.port(), "GET", path, &headers, Vec::new())
            .await
    }

    /// Sends a GET to the gateway.
    pub(crate) async fn fetch(&self, host: &str, path: &str) -> Result<Answer> {
        self.request(self.address, path, &[("Host", host)]).await
    }

    /// Waits until an object, named as `KIND/NAME`, is as wanted. A failure shows its status.
    pub(crate) async fn until(
        &self,
        what: &str,
        (namespace, object): (&str, &str),
        done: impl Fn(&Value) -> bool,
    ) -> Result<()> {
        wait::eventually(what, PATIENCE, || async {
            let text = self.kubectl(&["-n", namespace, "get", object, "-o", "json"]);
            let found: Value =
                serde_json::from_str(&text.map_err(|e| e.to_string())?).map_err(|e| e.to_string())?;
            let status = found.get("status").map(Value::to_string).unwrap_or_default();
            done(&found).then_some(()).ok_or(status)
        })
        .await
    }
}
