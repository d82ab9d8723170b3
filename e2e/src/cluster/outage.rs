//! Takes the API server away from an operator process. On kind, the real process is killed or frozen. On any
//! other cluster, a TCP proxy cuts or freezes the operator's connections, and the cluster's other clients notice nothing.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serde_json::{Value, json};

use crate::backend::kind::Kind;
use crate::backend::services::Service;
use crate::base::error::{Error, IoContext, Result};

/// How long the proxy refuses connections in place of a restart.
const RESTART: Duration = Duration::from_secs(3);

/// The API server as an operator process sees it. [`crate::Cluster::control_api_server`] returns it.
#[derive(Debug)]
pub enum ApiServer<'a> {
    /// The process on kind's node.
    Process(&'a Kind),
    /// A proxy in front of an external cluster.
    Proxied(&'a ApiProxy),
}

impl ApiServer<'_> {
    /// Cuts every connection, and returns when new connections succeed again.
    ///
    /// # Errors
    /// When the API server does not come back.
    pub fn restart(&self) -> Result<()> {
        match self {
            Self::Process(kind) => kind.restart(Service::Apiserver),
            Self::Proxied(proxy) => {
                proxy.links.is_closed.store(true, Ordering::SeqCst);
                proxy.links.cut_all();
                std::thread::sleep(RESTART);
                proxy.links.is_closed.store(false, Ordering::SeqCst);
                Ok(())
            }
        }
    }

    /// Stops or resumes all answers. Connections stay open.
    ///
    /// # Errors
    /// When the API server's process has ended.
    pub fn set_frozen(&self, is_frozen: bool) -> Result<()> {
        match self {
            Self::Process(kind) => kind.set_frozen(Service::Apiserver, is_frozen),
            Self::Proxied(proxy) => {
                proxy.links.is_frozen.store(is_frozen, Ordering::SeqCst);
                Ok(())
            }
        }
    }
}

/// Forwards a port of the loopback to an API server until the process ends. TLS passes through.
#[derive(Debug)]
pub struct ApiProxy {
    local: SocketAddr,
    host: String,
    links: Arc<Links>,
}

#[derive(Debug, Default)]
struct Links {
    is_frozen: AtomicBool,
    is_closed: AtomicBool,
    streams: Mutex<Vec<Arc<TcpStream>>>,
}

impl ApiProxy {
    /// Opens a proxy for the server at this URL.
    pub(crate) fn open(server: &str) -> Result<Self> {
        let uri = server.trim().parse::<http::Uri>().ok();
        let (host, port) = uri
            .as_ref()
            .and_then(|uri| Some((uri.host()?.trim_matches(['[', ']']), uri.port_u16())))
            .ok_or_else(|| Error::other(format!("the kubeconfig's server {server:?} is no URL")))?;
        let listener = TcpListener::bind("127.0.0.1:0").at("listen on", "127.0.0.1")?;
        let proxy = Self {
            local: listener.local_addr().at("listen on", "127.0.0.1")?,
            host: host.to_owned(),
            links: Arc::default(),
        };
        let (links, to) = (Arc::clone(&proxy.links), (host.to_owned(), port.unwrap_or(443)));
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                if let Ok(server) = TcpStream::connect(&to) {
                    links.connect(Arc::new(client), Arc::new(server));
                }
            }
        });
        Ok(proxy)
    }

    /// Points a kubeconfig with one cluster at the proxy. The client still verifies the server's own name.
    pub(crate) fn redirect(&self, kubeconfig: &str) -> Result<String> {
        let mut config: Value = serde_json::from_str(kubeconfig).unwrap_or_default();
        let cluster = config.pointer_mut("/clusters/0/cluster");
        let cluster = cluster
            .and_then(Value::as_object_mut)
            .ok_or_else(|| Error::other("the current context of the kubeconfig has no cluster"))?;
        cluster.insert("server".to_owned(), json!(format!("https://{}", self.local)));
        cluster.entry("tls-server-name").or_insert(json!(self.host));
        Ok(config.to_string())
    }
}

impl Links {
    fn connect(self: &Arc<Self>, client: Arc<TcpStream>, server: Arc<TcpStream>) {
        let mut streams = self.streams.lock().unwrap_or_else(PoisonError::into_inner);
        if self.is_closed.load(Ordering::SeqCst) {
            return;
        }
        // Only the list still holds a connection that has ended.
        streams.retain(|stream| Arc::strong_count(stream) > 1);
        for (from, to) in [(&client, &server), (&server, &client)] {
            let _ = from.set_nodelay(true);
            streams.push(Arc::clone(from));
            let (links, from, to) = (Arc::clone(self), Arc::clone(from), Arc::clone(to));
            std::thread::spawn(move || links.copy(&from, &to));
        }
    }

    fn copy(&self, mut from: &TcpStream, mut to: &TcpStream) {
        let mut buffer = vec![0; 32 * 1024];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            while self.is_frozen.load(Ordering::SeqCst) {
                std::thread::sleep(Duration::from_millis(20));
            }
            if to.write_all(buffer.get(..length).unwrap_or_default()).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Both);
    }

    fn cut_all(&self) {
        let mut streams = self.streams.lock().unwrap_or_else(PoisonError::into_inner);
        for stream in streams.drain(..) {
            let _ = stream.shutdown(Shutdown::Both);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_proxy_holds_bytes_while_frozen_and_a_restart_cuts_connections() {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = ApiProxy::open(&format!("https://{}", server.local_addr().unwrap())).unwrap();
        let api = ApiServer::Proxied(&proxy);
        let mut client = TcpStream::connect(proxy.local).unwrap();
        let (mut accepted, mut byte) = (server.accept().unwrap().0, [0]);
        // When the proxy is frozen, then a byte arrives only after the thaw
        api.set_frozen(true).unwrap();
        client.write_all(b"a").unwrap();
        accepted
            .set_read_timeout(Some(Duration::from_millis(200)))
            .unwrap();
        assert!(accepted.read(&mut byte).is_err());
        api.set_frozen(false).unwrap();
        accepted.set_read_timeout(None).unwrap();
        assert_eq!((accepted.read(&mut byte).unwrap(), &byte), (1, b"a"));
        // When it restarts, then the connection ends, and a new one works
        api.restart().unwrap();
        assert_eq!(client.read(&mut byte).unwrap(), 0);
        let mut client = TcpStream::connect(proxy.local).unwrap();
        server.accept().unwrap().0.write_all(b"b").unwrap();
        assert_eq!((client.read(&mut byte).unwrap(), &byte), (1, b"b"));
    }
}
