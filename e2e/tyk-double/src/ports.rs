//! Listeners for the ports that APIs name. They open and close during a load; serving their connections is not done here.

use std::{
    collections::BTreeMap,
    future::poll_fn,
    io,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex, PoisonError},
    task::Poll,
};

use tokio::{
    net::{TcpListener, TcpStream},
    runtime,
    sync::{mpsc, watch},
};

use crate::tls::Served;

/// One open port.
pub(crate) struct Port {
    pub(crate) number: u16,
    /// The certificates of a port that speaks TLS.
    pub(crate) certificates: Option<Arc<Served>>,
    pub(crate) closed: watch::Sender<bool>,
    /// Closing takes the socket out, so the port is free when the load ends.
    listener: Mutex<Option<TcpListener>>,
}

impl Port {
    /// Waits for a connection. Returns `None` once the port is closed.
    pub(crate) async fn accept(&self) -> Option<io::Result<(TcpStream, SocketAddr)>> {
        let mut closed = self.closed.subscribe();
        let accepted =
            poll_fn(
                |context| match &*self.listener.lock().unwrap_or_else(PoisonError::into_inner) {
                    Some(listener) => listener.poll_accept(context).map(Some),
                    None => Poll::Ready(None),
                },
            );
        tokio::select! {
            accepted = accepted => accepted,
            _ = closed.wait_for(|closed| *closed) => None,
        }
    }

    fn close(&self) {
        self.listener
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        self.closed.send_replace(true);
    }
}

/// All open ports.
pub(crate) struct Ports {
    address: IpAddr,
    /// A test may load documents from a thread outside the runtime.
    runtime: runtime::Handle,
    opened: mpsc::UnboundedSender<Arc<Port>>,
    open: Mutex<BTreeMap<u16, Arc<Port>>>,
}

impl Ports {
    /// Returns the empty set, and the channel that gets each port that opens. Needs a current runtime.
    pub(crate) fn new(address: IpAddr) -> (Self, mpsc::UnboundedReceiver<Arc<Port>>) {
        let (opened, receiver) = mpsc::unbounded_channel();
        let ports = Self {
            address,
            runtime: runtime::Handle::current(),
            opened,
            open: Mutex::default(),
        };
        (ports, receiver)
    }

    /// Makes exactly these ports listen, those with certificates by TLS. Returns the ports that did not open.
    pub(crate) fn update(&self, wanted: BTreeMap<u16, Option<Served>>) -> Vec<(u16, io::Error)> {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        open.retain(|number, port| {
            let stays = wanted.get(number).map(Option::is_some) == Some(port.certificates.is_some());
            if !stays {
                port.close();
            }
            stays
        });
        let mut failures = Vec::new();
        for (number, certificates) in wanted {
            if let Some(port) = open.get(&number) {
                if let (Some(old), Some(new)) = (&port.certificates, certificates) {
                    old.replace(new);
                }
                continue;
            }
            match self.bind(number) {
                Ok(listener) => {
                    let port = Arc::new(Port {
                        number,
                        certificates: certificates.map(Arc::new),
                        closed: watch::Sender::new(false),
                        listener: Mutex::new(Some(listener)),
                    });
                    // The receiver is gone after the stand-in has stopped; the port then closes again.
                    if self.opened.send(Arc::clone(&port)).is_ok() {
                        open.insert(number, port);
                    }
                }
                Err(error) => failures.push((number, error)),
            }
        }
        failures
    }

    fn bind(&self, number: u16) -> io::Result<TcpListener> {
        let listener = std::net::TcpListener::bind((self.address, number))?;
        listener.set_nonblocking(true)?;
        let _inside = self.runtime.enter();
        TcpListener::from_std(listener)
    }
}
