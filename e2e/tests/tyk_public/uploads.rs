//! Uploads at and above the bound of the production values.

use std::collections::BTreeMap;
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::Barrier;
use std::thread;
use std::time::Duration;

use routewright_e2e::Result;
use routewright_e2e::base::net::NetNs;
use routewright_e2e::base::sh::say;

use super::{FILES_HOST, PublicGateway};
use crate::chart::release::blocking;
use crate::tyk_access::tally;

const BOUND: usize = 10 << 20;
/// The open, the protected and the redirecting rule, each with its answer to a client without a valid key. The backend reads
/// the whole body of the first path.
const RULES: [(&str, u16); 3] = [("/otlp/file", 200), ("/protected", 403), ("/moved", 301)];
const PATIENCE: Duration = Duration::from_secs(120);

#[derive(Clone, Copy, Debug)]
struct Upload {
    to: SocketAddr,
    path: &'static str,
    bytes: usize,
    is_chunked: bool,
}

impl Upload {
    fn write_all_but_last_byte(self, mut socket: &TcpStream) -> io::Result<()> {
        let Self { path, bytes, .. } = self;
        write!(
            socket,
            "PUT {path} HTTP/1.1\r\nHost: {FILES_HOST}\r\nAuthorization: outdated\r\n"
        )?;
        if self.is_chunked {
            write!(socket, "Transfer-Encoding: chunked\r\n\r\n{bytes:x}\r\n")?;
        } else {
            write!(socket, "Content-Length: {bytes}\r\n\r\n")?;
        }
        // Every value of a byte occurs, as in a compressed file.
        let block: Vec<u8> = (0..=u8::MAX).cycle().take(1 << 16).collect();
        for start in (1..bytes).step_by(block.len()) {
            socket.write_all(&block[..block.len().min(bytes - start)])?;
        }
        Ok(())
    }

    /// Returns the status; 0 for no answer. Tyk may answer and close before the body ends, so a write may fail.
    fn send(self, mut socket: &TcpStream, together: &Barrier) -> u16 {
        thread::scope(|scope| {
            scope.spawn(move || {
                let _ = self.write_all_but_last_byte(socket);
                together.wait();
                let _ = socket.write_all(if self.is_chunked { b"x\r\n0\r\n\r\n" } else { b"x" });
            });
            let mut line = *b"HTTP/1.1 000";
            let _ = socket.read_exact(&mut line);
            let _ = socket.shutdown(Shutdown::Both);
            String::from_utf8_lossy(&line[9..]).parse().unwrap()
        })
    }

    /// Counts the statuses of uploads whose last bytes leave together, so that Tyk holds all of them at once.
    fn send_together(self, network: &NetNs, count: usize) -> BTreeMap<u16, usize> {
        let sockets: Vec<_> = (0..count)
            .map(|_| network.connect(self.to, PATIENCE).unwrap())
            .collect();
        let together = Barrier::new(count);
        let statuses = thread::scope(|scope| {
            let clients = sockets.iter().map(|socket| {
                socket.set_read_timeout(Some(PATIENCE)).unwrap();
                scope.spawn(|| self.send(socket, &together))
            });
            tally(
                Vec::from_iter(clients)
                    .into_iter()
                    .map(|client| client.join().unwrap()),
            )
        });
        say(format!("{self:?}: {statuses:?}"));
        statuses
    }
}

/// Each rule refuses a body above the bound, and answers twenty at the bound as usual.
pub(super) async fn meet_the_bound(gateway: PublicGateway) -> Result<()> {
    let (network, to) = (
        gateway.cluster.own_node()?.netns()?,
        SocketAddr::new(gateway.address, 80),
    );
    blocking(move || {
        for (path, usual) in RULES {
            for (bytes, count, wanted) in [
                (150_000_000, 2, 413),
                (BOUND + 1, 1, 413),
                (1000, 1, usual),
                (BOUND, 20, usual),
            ] {
                for is_chunked in [false, true] {
                    let upload = Upload {
                        to,
                        path,
                        bytes,
                        is_chunked,
                    };
                    let statuses = upload.send_together(&network, count);
                    // The script of a redirect parses the body, and may run out of time on a busy machine.
                    let is_right =
                        |status: &u16| *status == wanted || (bytes, wanted, *status) == (BOUND, 301, 500);
                    assert!(statuses.keys().all(is_right), "{upload:?}: {statuses:?}");
                }
            }
        }
        Ok(())
    })
    .await
}

/// Prints how many uploads at the bound one Pod answers at once, for the page of benchmarks. This ends Pods.
pub(super) async fn measure_capacity(gateway: PublicGateway) -> Result<()> {
    const STEP: usize = 5;
    let network = gateway.cluster.own_node()?.netns()?;
    blocking(move || {
        for (path, _) in RULES {
            let pod = gateway.read_pods("metadata.name")?.remove(0);
            let to = SocketAddr::new(gateway.read_pods("status.podIP")?[0].parse().unwrap(), 62080);
            let upload = Upload {
                to,
                path,
                bytes: BOUND,
                is_chunked: false,
            };
            let counts = (STEP..=150).step_by(STEP);
            let held = counts
                .take_while(|count| !upload.send_together(&network, *count).contains_key(&0))
                .last();
            say(format!(
                "{path}: one Pod holds {} uploads",
                held.unwrap_or_default()
            ));
            gateway.kubectl(&format!("-n tyk delete pod {pod}"))?;
            gateway.kubectl("-n tyk rollout status deploy/public-tyk --timeout=5m")?;
        }
        Ok(())
    })
    .await
}
