//! The stand-in for Tyk as a process beside a control plane.

use std::net::{SocketAddr, TcpStream};

use crate::backend::control_plane::ControlPlane;
use crate::base::error::{IoContext, Result};
use crate::base::sh;
use crate::base::token::random_token;
use crate::install::tyk::double;

/// The ways to one Tyk. Its secret is never printed.
#[derive(Clone)]
pub struct TykEndpoints {
    /// The URL of the REST API, as the operator reaches it.
    pub url: String,
    /// The credential of the REST API.
    pub secret: String,
    /// The data plane without TLS.
    pub http: SocketAddr,
    /// The data plane with TLS.
    pub https: SocketAddr,
}

impl std::fmt::Debug for TykEndpoints {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TykEndpoints")
            .field("url", &self.url)
            .finish_non_exhaustive()
    }
}

/// Starts a stand-in that ends with the control plane, and waits until it listens.
///
/// # Errors
/// When it cannot be built, or ends.
pub fn start(plane: &ControlPlane) -> Result<TykEndpoints> {
    let processes = &plane.processes;
    let take = || processes.take_address();
    let (control, http, https, secret) = (take()?, take()?, take()?, random_token()?);
    let flags = format!("--listen {control} --data {http} --tls {https} --raw-header-names");
    let mut command = sh::command(double()?, flags.split(' '));
    let name = format!("tyk-{}", control.port());
    processes.start(&name, command.env("TYK_DOUBLE_SECRET", &secret))?;
    let connect = || TcpStream::connect(control).at("connect to", control.to_string());
    processes.wait_for("the stand-in", connect)?;
    Ok(TykEndpoints {
        url: format!("http://{control}"),
        secret,
        http,
        https,
    })
}
