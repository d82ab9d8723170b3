//! Both ends of the traffic: `wrk` as the client, and a backend that costs almost nothing.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;

use rustix::process::{Resource, getrlimit, setrlimit};
use serde::Serialize;

use super::gateway::Gateway;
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
function done(summary)
  local e = summary.errors
  print("totals", summary.requests, summary.duration, e.connect + e.read + e.write + e.status + e.timeout)
end
"#;

/// The ports of two backends on loopback, which answer every request without a body. They live until the process ends.
pub(super) struct Backend {
    /// By the number that the backend gives in the header `X-Backend`.
    pub(super) port: [u16; 2],
}

impl Backend {
    pub(super) fn start() -> Result<Self> {
        // Tyk keeps idle connections for each API, so a backend has thousands of sockets and threads.
        let mut files = getrlimit(Resource::Nofile);
        files.current = files.maximum;
        setrlimit(Resource::Nofile, files)
            .map_err(|e| Error::other(format!("raise the limit of open files: {e}")))?;
        let listen = |number: usize| {
            let listener = TcpListener::bind("127.0.0.1:0")?;
            let port = listener.local_addr()?.port();
            std::thread::spawn(move || {
                for stream in listener.incoming().flatten() {
                    let thread = std::thread::Builder::new().stack_size(64 << 10);
                    drop(thread.spawn(move || serve(number, &stream)));
                }
            });
            Ok(port)
        };
        let port = [
            listen(0).at("bind", "127.0.0.1")?,
            listen(1).at("bind", "127.0.0.1")?,
        ];
        Ok(Self { port })
    }
}

fn serve(number: usize, mut stream: &TcpStream) -> std::io::Result<()> {
    let answer = format!("HTTP/1.1 200 OK\r\nX-Backend: {number}\r\nContent-Length: 2\r\n\r\nok");
    for line in BufReader::new(stream).lines() {
        if line?.is_empty() {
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

/// The sums of several runs of `wrk`.
#[derive(Debug, Default, Serialize)]
pub(super) struct Sample {
    requests: f64,
    seconds: f64,
    cpu_seconds: f64,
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
        let script = folder.join("tyk-requests.lua");
        fs::write(&script, SCRIPT).at("write", &script)?;
        let list = folder.join("tyk-requests.txt");
        let lines = places
            .iter()
            .map(|place| [&row.locate(place), " ", &place.host, "\n"].concat());
        fs::write(&list, String::from_iter(lines)).at("write", &list)?;
        let mut wrk = sh::command(
            "wrk",
            ["--threads=1", "--connections=8", "--duration=1s", "--script"],
        );
        let (url, (name, value)) = (format!("http://{}", gateway.address), row.header);
        wrk.arg(script)
            .args([&url, "--", &format!("{name}: {value}")])
            .arg(list);
        let before = gateway.read_cpu()?;
        let printed = sh::run(wrk)?;
        self.cpu_seconds += gateway.read_cpu()?.saturating_sub(before).as_secs_f64();
        let (requests, seconds) = parse_totals(&printed).ok_or_else(|| {
            Error::other(format!("{}: requests failed or none ended:\n{printed}", row.name))
        })?;
        self.requests += requests;
        self.seconds += seconds;
        Ok(())
    }

    pub(super) fn cpu_micros_per_request(&self) -> f64 {
        self.cpu_seconds * 1e6 / self.requests
    }

    pub(super) fn rate(&self) -> f64 {
        self.requests / self.seconds
    }
}

/// Returns the requests and the seconds of a run that had answers and no errors.
fn parse_totals(printed: &str) -> Option<(f64, f64)> {
    let line = printed.lines().find_map(|line| line.strip_prefix("totals"))?;
    let mut numbers = line.split_whitespace().map(|word| word.parse::<u32>().ok());
    let (requests, micros, errors) = (numbers.next()??, numbers.next()??, numbers.next()??);
    (requests > 0 && errors == 0).then(|| (f64::from(requests), f64::from(micros) / 1e6))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_with_errors_or_without_answers_gives_no_figure() {
        assert_eq!(
            parse_totals("Running\ntotals\t300\t1500000\t0\n"),
            Some((300.0, 1.5))
        );
        assert_eq!(parse_totals("totals\t300\t1500000\t1\n"), None);
        assert_eq!(parse_totals("totals\t0\t1500000\t0\n"), None);
    }
}
