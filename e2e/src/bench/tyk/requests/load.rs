//! Both ends of the traffic: `wrk` as the client, and a backend that costs almost nothing.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use rustix::process::{Resource, getrlimit, setrlimit};
use serde::Serialize;

use super::gateway::{Gateway, Running};
use super::places::Place;
use super::route_shapes::Row;
use crate::base::error::{Error, IoContext, Result};
use crate::base::{net, sh};

/// Sends each request in turn, and prints the totals in one line. Its arguments are a header line, and a file with a path and a
/// host on each line.
const SCRIPT: &str = r#"
local requests, last = {}, 0
function init(args)
  for line in io.lines(args[2]) do
    local path, host = line:match("(%S+) (%S+)")
    table.insert(requests, string.format("GET %s HTTP/1.1\r\nHost: %s\r\n%s\r\n\r\n", path, host, args[1]))
  end
end
function request()
  -- A prime step spreads even a short run over the whole list of APIs.
  last = last + 7919
  return requests[last % #requests + 1]
end
function done(summary, latency)
  local e = summary.errors
  print("totals", summary.requests, summary.duration, e.connect + e.read + e.write + e.status + e.timeout,
    latency:percentile(50), latency:percentile(99))
end
"#;

/// The ports of two backends on loopback, which answer every request without a body. They live until the process ends.
pub(super) struct Backend {
    /// By the number that the backend gives in the header `X-Backend`.
    pub(super) port: [u16; 2],
    requests: [Arc<AtomicUsize>; 2],
}

impl Backend {
    pub(super) fn start() -> Result<Self> {
        // Tyk keeps idle connections for each API, so a backend has thousands of sockets and threads.
        let mut files = getrlimit(Resource::Nofile);
        files.current = files.maximum;
        setrlimit(Resource::Nofile, files)
            .map_err(|e| Error::other(format!("raise the limit of open files: {e}")))?;
        let requests: [Arc<AtomicUsize>; 2] = Default::default();
        let [first, second] = requests.clone();
        let listen = |number: usize, count: Arc<AtomicUsize>| {
            let listener = TcpListener::bind("127.0.0.1:0")?;
            let port = listener.local_addr()?.port();
            std::thread::spawn(move || {
                for stream in listener.incoming().flatten() {
                    let thread = std::thread::Builder::new().stack_size(64 << 10);
                    let count = Arc::clone(&count);
                    drop(thread.spawn(move || serve(number, &count, &stream)));
                }
            });
            Ok(port)
        };
        let port = [
            listen(0, first).at("bind", "127.0.0.1")?,
            listen(1, second).at("bind", "127.0.0.1")?,
        ];
        Ok(Self { port, requests })
    }

    /// Returns the requests that the backend with this number has got so far.
    pub(super) fn count_requests(&self, number: usize) -> usize {
        self.requests
            .get(number)
            .map_or(0, |count| count.load(Ordering::Relaxed))
    }
}

fn serve(number: usize, count: &AtomicUsize, mut stream: &TcpStream) -> std::io::Result<()> {
    let answer = format!("HTTP/1.1 200 OK\r\nX-Backend: {number}\r\nContent-Length: 2\r\n\r\nok");
    for line in BufReader::new(stream).lines() {
        if line?.is_empty() {
            count.fetch_add(1, Ordering::Relaxed);
            stream.write_all(answer.as_bytes())?;
        }
    }
    Ok(())
}

/// Asks every route once: Tyk then has its connections, and each request is known to reach its backend.
pub(super) fn warm_up(gateway: &Gateway, row: &Row, places: &[Place]) -> Result<()> {
    let ask = |place: &Place| {
        let (headers, path) = ([("Host", &*place.host), row.header], row.locate(place));
        let answer =
            net::request_here(gateway.address, "GET", &path, &headers, b"").map_err(|e| e.to_string())?;
        match answer.header("x-backend") {
            Some(found) if found == row.backend.to_string() => Ok(()),
            found => Err(format!(
                "{}: {}{path} got {} from backend {found:?}",
                row.name, place.host, answer.status
            )),
        }
    };
    places.iter().try_for_each(ask).map_err(Error::other)
}

pub(super) fn require_wrk() -> Result<()> {
    let missing = "wrk in PATH, as the load generator (Debian: apt-get install wrk)";
    sh::which("wrk")
        .map(drop)
        .ok_or_else(|| Error::Missing(missing.to_owned()))
}

/// One run of `wrk`.
pub(super) struct Load {
    /// The scheme and the address of the proxy.
    pub(super) url: String,
    /// A header line of each request.
    pub(super) header: String,
    /// The path and the host of each request, with a space between them.
    pub(super) targets: Vec<String>,
    pub(super) seconds: u32,
}

/// The sums of several runs of `wrk`.
#[derive(Debug, Default, Serialize)]
pub(super) struct Sample {
    requests: f64,
    seconds: f64,
    cpu_seconds: f64,
    /// The 50th and the 99th percentile of each run.
    latency_millis: Vec<[f64; 2]>,
}

impl Sample {
    /// Loads the gateway for one second, and adds the result.
    pub(super) fn add_second(
        &mut self,
        gateway: &Gateway,
        row: &Row,
        places: &[Place],
        folder: &Path,
    ) -> Result<()> {
        let (name, value) = row.header;
        let targets = places
            .iter()
            .map(|place| format!("{} {}", row.locate(place), place.host));
        let load = Load {
            url: format!("http://{}", gateway.address),
            header: format!("{name}: {value}"),
            targets: targets.collect(),
            seconds: 1,
        };
        let outcome = self.add_run(&gateway.process, &load, folder);
        outcome.map_err(|e| Error::other(format!("{}: {e}", row.name)))
    }

    /// Loads a proxy, and adds the result. The files of `wrk` go to `folder`.
    pub(super) fn add_run(&mut self, proxy: &Running, load: &Load, folder: &Path) -> Result<()> {
        let script = folder.join("tyk-requests.lua");
        fs::write(&script, SCRIPT).at("write", &script)?;
        let list = folder.join("tyk-requests.txt");
        fs::write(&list, load.targets.join("\n")).at("write", &list)?;
        let mut wrk = sh::command("wrk", ["--threads=1", "--connections=8", "--timeout=10s"]);
        wrk.arg(format!("--duration={}s", load.seconds))
            .arg("--script")
            .arg(script);
        wrk.args([&load.url, "--", &load.header]).arg(list);
        let before = proxy.read_cpu()?;
        let printed = sh::run(wrk)?;
        self.cpu_seconds += proxy.read_cpu()?.saturating_sub(before).as_secs_f64();
        let totals = parse_totals(&printed)
            .ok_or_else(|| Error::other(format!("requests failed or none ended:\n{printed}")))?;
        self.requests += totals.requests;
        self.seconds += totals.seconds;
        self.latency_millis.push(totals.latency_millis);
        Ok(())
    }

    /// Returns the medians of the runs' 50th and 99th percentiles.
    pub(super) fn find_latency_millis(&self) -> [f64; 2] {
        let both: (Vec<f64>, Vec<f64>) = self.latency_millis.iter().map(|&[p50, p99]| (p50, p99)).unzip();
        <[Vec<f64>; 2]>::from(both).map(|mut runs| {
            runs.sort_by(f64::total_cmp);
            runs.get(runs.len() / 2).copied().unwrap_or_default()
        })
    }

    pub(super) fn cpu_micros_per_request(&self) -> f64 {
        self.cpu_seconds * 1e6 / self.requests
    }

    pub(super) fn rate(&self) -> f64 {
        self.requests / self.seconds
    }
}

#[derive(Debug, PartialEq)]
struct Totals {
    requests: f64,
    seconds: f64,
    latency_millis: [f64; 2],
}

/// Returns the totals of a run that had answers and no errors.
fn parse_totals(printed: &str) -> Option<Totals> {
    let line = printed.lines().find_map(|line| line.strip_prefix("totals"))?;
    let numbers: Option<Vec<u32>> = line.split_whitespace().map(|word| word.parse().ok()).collect();
    let [requests, micros, errors, p50, p99] = <[u32; 5]>::try_from(numbers?).ok()?;
    (requests > 0 && errors == 0).then(|| Totals {
        requests: f64::from(requests),
        seconds: f64::from(micros) / 1e6,
        latency_millis: [p50, p99].map(|micros| f64::from(micros) / 1e3),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_with_errors_or_without_answers_gives_no_figure() {
        assert_eq!(
            parse_totals("Running\ntotals\t300\t1500000\t0\t500\t4000\n"),
            Some(Totals {
                requests: 300.0,
                seconds: 1.5,
                latency_millis: [0.5, 4.0]
            })
        );
        assert_eq!(parse_totals("totals\t300\t1500000\t1\t500\t4000\n"), None);
        assert_eq!(parse_totals("totals\t0\t1500000\t0\t0\t0\n"), None);
    }
}
