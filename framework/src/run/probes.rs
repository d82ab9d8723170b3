//! HTTP endpoints of the process: `/livez`, `/healthz`, `/readyz` (with `?verbose`) and `/metrics`. They report and decide
//! nothing.

use std::{
    fmt::Write as _,
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
};

use axum::{
    Router,
    extract::{RawQuery, State},
    http::{StatusCode, header},
    response::{IntoResponse, Response},
    routing::get,
};
use tokio::net::{TcpListener, TcpSocket};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

use super::{
    leadership::Leadership,
    supervisor::Supervisor,
    unit::{UnitState, UnitStatus},
};
use crate::cache::WatchHub;
use crate::error::ErrorClass;
use crate::metrics::Metrics;

/// After this many consecutive restarts of a controller, the liveness probe fails.
const RESTARTS_MEAN_DEAD: u32 = 10;
/// How many connections may wait to be accepted.
const BACKLOG: u32 = 128;

/// An endpoint could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// Another process uses the port.
    #[error("{what}: the address {address} is in use; choose another one or stop the process that has it")]
    InUse {
        /// The purpose of the endpoint.
        what: &'static str,
        /// The requested address.
        address: SocketAddr,
    },
    /// Anything else.
    #[error("{what}: cannot listen on {address}: {source}")]
    Other {
        /// The purpose of the endpoint.
        what: &'static str,
        /// The requested address.
        address: SocketAddr,
        /// The error of the operating system.
        source: std::io::Error,
    },
}

/// The sources of the probes.
#[derive(Clone)]
pub struct Probes {
    /// The controllers.
    pub supervisor: Supervisor,
    /// The watches.
    pub hub: WatchHub,
    /// The leadership of this process.
    pub leadership: Leadership,
}

/// One opened endpoint; closed when dropped.
#[derive(Debug)]
pub struct Server {
    /// The bound address, with the actual port if port 0 was requested.
    pub address: SocketAddr,
    _task: AbortOnDropHandle<()>,
}

/// The probes as a router, to be merged with others on one address.
pub fn probe_router(probes: Probes) -> Router {
    Router::new()
        .route("/livez", get(livez))
        .route("/healthz", get(livez))
        .route("/readyz", get(readyz))
        .with_state(Arc::new(probes))
}

/// The metrics as a router.
pub fn metrics_router(metrics: Metrics) -> Router {
    Router::new().route("/metrics", get(scrape)).with_state(metrics)
}

/// An address that is held and does not answer yet: a port in use is known before anything else starts.
#[derive(Debug)]
pub struct Endpoint {
    what: &'static str,
    /// The bound address, with the actual port if port 0 was requested.
    pub address: SocketAddr,
    listener: TcpListener,
}

impl Endpoint {
    /// Binds the address. `what` names the endpoint in errors.
    ///
    /// `[::]` stands for every address of both families, and for `0.0.0.0` on a machine without IPv6.
    pub async fn open(what: &'static str, address: SocketAddr) -> Result<Self, ServeError> {
        let failed = |source: std::io::Error| match source.kind() {
            std::io::ErrorKind::AddrInUse => ServeError::InUse { what, address },
            _ => ServeError::Other {
                what,
                address,
                source,
            },
        };
        let listener = listen(address, TcpSocket::new_v6).await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        Ok(Self {
            what,
            address,
            listener,
        })
    }

    /// Answers from now on, until `stop`.
    pub fn serve(self, router: Router, stop: CancellationToken) -> Server {
        let (what, address) = (self.what, self.address);
        let task = tokio::spawn(async move {
            // Handlers may read the peer address.
            let router = router.into_make_service_with_connect_info::<SocketAddr>();
            let served = axum::serve(self.listener, router).with_graceful_shutdown(stop.cancelled_owned());
            if let Err(error) = served.await {
                tracing::error!(%address, "the {what} endpoint ended: {error}");
            }
        });
        Server {
            address,
            _task: AbortOnDropHandle::new(task),
        }
    }
}

/// `open_ipv6` is a parameter, so that a test can play a kernel without IPv6.
async fn listen(address: SocketAddr, open_ipv6: fn() -> io::Result<TcpSocket>) -> io::Result<TcpListener> {
    if address.ip() != Ipv6Addr::UNSPECIFIED {
        return TcpListener::bind(address).await;
    }
    match open_ipv6().and_then(|socket| listen_on_both_families(socket, address)) {
        Err(error) if error.kind() != io::ErrorKind::AddrInUse => {
            tracing::info!(%address, "IPv6 is not available, so the endpoint serves only IPv4: {error}");
            TcpListener::bind((Ipv4Addr::UNSPECIFIED, address.port())).await
        }
        listener => listener,
    }
}

fn listen_on_both_families(socket: TcpSocket, address: SocketAddr) -> io::Result<TcpListener> {
    // The default comes from net.ipv6.bindv6only, which a Pod in the node's network inherits.
    socket2::SockRef::from(&socket).set_only_v6(false)?;
    // As in `TcpListener::bind`. On Windows, the option would let the socket take a port that is in use.
    socket.set_reuseaddr(cfg!(unix))?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

async fn livez(State(probes): State<Arc<Probes>>) -> Response {
    let broken: Vec<_> = probes
        .supervisor
        .status()
        .into_iter()
        .filter(|u| u.restarts_in_a_row >= RESTARTS_MEAN_DEAD)
        .map(|u| u.name)
        .collect();
    if broken.is_empty() {
        return "ok\n".into_response();
    }
    let text = format!("controllers that fail again and again: {}\n", broken.join(", "));
    (StatusCode::SERVICE_UNAVAILABLE, text).into_response()
}

/// Waiting for an API or for the lease counts as ready.
fn is_unit_ready(unit: &UnitStatus) -> bool {
    match unit.state {
        UnitState::Disabled | UnitState::WaitingForApi | UnitState::WaitingForLease | UnitState::Running => {
            true
        }
        UnitState::Syncing | UnitState::Stopping | UnitState::Restarting => false,
    }
}

async fn readyz(State(probes): State<Arc<Probes>>, RawQuery(query): RawQuery) -> Response {
    let units = probes.supervisor.status();
    let watches = probes.hub.status();
    let running = watches.iter().filter(|w| w.running);
    // A watch that has synced once keeps its store through failures; a watch that never synced blocks its readers. The probe
    // reports a missing permission and does not wait for it: a controller that needs that cache is itself not ready.
    let is_warm = running
        .clone()
        .filter(|w| !w.ready)
        .map(|w| w.problem.as_ref().map(|p| p.class))
        .all(|class| matches!(class, Some(ErrorClass::Forbidden | ErrorClass::NotServed)));
    let ready = is_warm && units.iter().all(is_unit_ready) && !probes.supervisor.stopping().is_cancelled();
    let status = if ready {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    let verbose = query
        .as_deref()
        .is_some_and(|q| q.split('&').any(|p| p == "verbose" || p.starts_with("verbose=")));
    if !verbose {
        return (status, if ready { "ok\n" } else { "not ready\n" }).into_response();
    }
    let mut text = String::new();
    // Writing to a String cannot fail.
    let _ = writeln!(text, "leader: {}", probes.leadership.is_leader());
    for unit in &units {
        let _ = write!(text, "controller {}: {}", unit.name, unit.state);
        for kind in &unit.missing {
            let _ = write!(text, ", missing {kind}");
        }
        if unit.restarts > 0 {
            let _ = write!(text, ", restarts {}", unit.restarts);
        }
        if !unit.features.is_empty() {
            let _ = write!(text, " ({})", unit.features.join(", "));
        }
        text.push('\n');
    }
    for watch in running {
        let state = if watch.ready { "ready" } else { "syncing" };
        let _ = write!(text, "watch {}", watch.kind);
        if !watch.selector.is_empty() {
            let _ = write!(text, " [{}]", watch.selector);
        }
        let _ = write!(text, ": {state}, objects {}", watch.objects);
        if watch.undecodable > 0 {
            let _ = write!(text, ", undecodable {}", watch.undecodable);
        }
        if let Some(problem) = &watch.problem {
            let _ = write!(text, ", {}: {}", problem.class.label(), problem.message);
        }
        text.push('\n');
    }
    let _ = writeln!(text, "readyz: {}", if ready { "ok" } else { "not ready" });
    (status, text).into_response()
}

async fn scrape(State(metrics): State<Metrics>) -> Response {
    const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    ([(header::CONTENT_TYPE, OPEN_METRICS)], metrics.encode()).into_response()
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    /// Returns whether IPv4 and IPv6 reach this listener over loopback.
    fn try_families(listener: &TcpListener) -> [bool; 2] {
        let port = listener.local_addr().unwrap().port();
        let addresses: [IpAddr; 2] = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
        addresses.map(|ip| std::net::TcpStream::connect((ip, port)).is_ok())
    }

    fn open_for_ipv6_only() -> io::Result<TcpSocket> {
        let socket = TcpSocket::new_v6()?;
        socket2::SockRef::from(&socket).set_only_v6(true)?;
        Ok(socket)
    }

    #[tokio::test]
    async fn the_unspecified_address_of_ipv6_serves_both_families_and_others_keep_their_own() {
        let has_ipv6 = std::net::TcpListener::bind("[::1]:0").is_ok();
        for (address, expected) in [
            ("[::]:0", [true, has_ipv6]),
            ("0.0.0.0:0", [true, false]),
            ("127.0.0.1:0", [true, false]),
        ] {
            let listener = listen(address.parse().unwrap(), open_for_ipv6_only).await;
            assert_eq!(try_families(&listener.unwrap()), expected, "{address}");
        }
    }

    #[tokio::test]
    async fn a_kernel_without_ipv6_serves_ipv4() {
        let refuse = || Err(rustix::io::Errno::AFNOSUPPORT.into());
        let listener = listen("[::]:0".parse().unwrap(), refuse).await.unwrap();
        assert_eq!(listener.local_addr().unwrap().ip(), Ipv4Addr::UNSPECIFIED);
        assert_eq!(try_families(&listener), [true, false]);
    }

    #[tokio::test]
    async fn a_port_that_one_family_uses_is_in_use() {
        let holder = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = (Ipv6Addr::UNSPECIFIED, holder.local_addr().unwrap().port());
        let error = Endpoint::open("probes", address.into()).await.unwrap_err();
        assert!(matches!(error, ServeError::InUse { .. }), "{error}");
    }
}
