//! oauth2-proxy as a process on loopback.

use std::net::{Ipv4Addr, SocketAddr, TcpStream};

use crate::backend::processes::Processes;
use crate::base::error::{IoContext, Result};
use crate::base::sh;
use crate::tools::prebuilt::{OAUTH2_PROXY, Prebuilt};

/// What a Pod would give the proxy.
#[derive(Default)]
pub struct ProxySettings {
    /// Its arguments, without the address.
    pub arguments: Vec<String>,
    /// Its environment.
    pub variables: Vec<(String, String)>,
    /// The names and texts of the files in its working folder.
    pub files: Vec<(String, String)>,
}

/// A running proxy. It ends when it is dropped.
pub struct LoginProxy {
    _processes: Processes,
    /// Its plain HTTP.
    pub address: SocketAddr,
}

impl LoginProxy {
    /// Starts the proxy on a free port of an address of loopback, and waits until it listens.
    ///
    /// # Errors
    /// When it cannot be fetched, or ends.
    pub fn start(ip: Ipv4Addr, settings: &ProxySettings) -> Result<Self> {
        let processes = Processes::new()?;
        let address = SocketAddr::from((ip, processes.take_address()?.port()));
        for (name, text) in &settings.files {
            processes.write(name, text)?;
        }
        let program = Prebuilt::open()?.program(OAUTH2_PROXY, "oauth2-proxy")?;
        let mut command = sh::command(program, &settings.arguments);
        command.arg(format!("--http-address={address}"));
        processes.start("oauth2-proxy", command.envs(settings.variables.iter().cloned()))?;
        processes.wait_for("oauth2-proxy", || {
            TcpStream::connect(address).at("connect to", address.to_string())
        })?;
        Ok(Self {
            _processes: processes,
            address,
        })
    }
}
