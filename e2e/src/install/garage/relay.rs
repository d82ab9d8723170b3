//! A TCP relay that spreads connections over its targets, as a Service does, and delays their bytes. Knows no protocol.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

/// Accepts connections until it is dropped.
#[derive(Debug)]
pub(super) struct Relay {
    pub(super) address: SocketAddr,
    /// The connections that each target has accepted.
    counts: Arc<[AtomicUsize]>,
}

impl Relay {
    /// Each connection goes to the next target that accepts it. `delay` applies in each direction.
    pub(super) fn open(listener: TcpListener, targets: Vec<SocketAddr>, delay: Duration) -> io::Result<Self> {
        let address = listener.local_addr()?;
        // No connection from here can wake a listener in another network namespace, so the thread polls.
        listener.set_nonblocking(true)?;
        let counts: Arc<[AtomicUsize]> = targets.iter().map(|_| AtomicUsize::new(0)).collect();
        let alive = Arc::downgrade(&counts);
        thread::spawn(move || {
            let mut turns = (0..targets.len()).cycle();
            while alive.strong_count() > 0 {
                let (Ok((client, _)), Some(counts)) = (listener.accept(), alive.upgrade()) else {
                    thread::sleep(Duration::from_millis(10));
                    continue;
                };
                let server = turns.by_ref().take(targets.len()).find_map(|at| {
                    let server = TcpStream::connect(targets.get(at)?).ok()?;
                    counts.get(at)?.fetch_add(1, Ordering::Relaxed);
                    Some(server)
                });
                if let Some(server) = server {
                    let (client, server) = (Arc::new(client), Arc::new(server));
                    copy_late(Arc::clone(&client), Arc::clone(&server), delay);
                    copy_late(server, client, delay);
                }
            }
        });
        Ok(Self { address, counts })
    }

    pub(super) fn count_connections(&self) -> Vec<usize> {
        self.counts.iter().map(|n| n.load(Ordering::Relaxed)).collect()
    }
}

/// Reads and writes in separate threads, so that the delay adds latency and does not limit the rate.
fn copy_late(from: Arc<TcpStream>, to: Arc<TcpStream>, delay: Duration) {
    let _ = to.set_nodelay(true);
    let (sender, parts) = mpsc::channel();
    thread::spawn(move || {
        let mut buffer = vec![0u8; 32 * 1024];
        while let Ok(n @ 1..) = (&*from).read(&mut buffer) {
            let part = buffer.get(..n).unwrap_or_default().to_vec();
            if sender.send((Instant::now() + delay, part)).is_err() {
                break;
            }
        }
    });
    thread::spawn(move || {
        for (due, part) in parts {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            if (&*to).write_all(&part).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Both);
    });
}
