//! `routewright probe`: asks the replicas of an operator for their state. `helm test` runs it, because the image has no other
//! HTTP client. Needs no Kubernetes credential.

use std::{collections::BTreeSet, net::SocketAddr, time::Duration};

use clap::Args;
use reconcile_kit::http::{build_client, describe_error, lookup_host};
use tokio::time::Instant;

use super::failure::Failure;

const PAUSE: Duration = Duration::from_secs(1);
const REQUEST_LIMIT: Duration = Duration::from_secs(5);

/// Flags of `probe`.
#[derive(Args, Clone, Debug)]
pub struct ProbeArgs {
    /// Host and port of the probes. Every address of the host is asked.
    #[arg(value_name = "HOST:PORT")]
    pub address: String,

    /// How long to retry, in seconds.
    #[arg(long, default_value_t = 60, value_name = "SECONDS")]
    pub timeout: u32,
}

/// Prints the state of each replica.
///
/// # Errors
/// After the timeout, a replica is unreachable or not ready, or one of its controllers waits for a CRD.
#[allow(clippy::print_stdout)]
pub async fn run(args: ProbeArgs) -> Result<(), Failure> {
    let end = Instant::now() + Duration::from_secs(args.timeout.into());
    loop {
        match ask_replicas(&args.address).await {
            Ok(states) => {
                print!("{states}");
                return Ok(());
            }
            Err(why) if Instant::now() >= end => return Err(Failure::other(format!("probe: {why}"))),
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    }
}

async fn find_replicas(address: &str) -> Result<BTreeSet<SocketAddr>, String> {
    if let Ok(literal) = address.parse() {
        return Ok([literal].into());
    }
    let (host, port) = address
        .rsplit_once(':')
        .and_then(|(host, port)| Some((host, port.parse().ok()?)))
        .ok_or("write HOST:PORT")?;
    let found = lookup_host(host, port).await.map_err(|error| error.to_string())?;
    Ok(found.into_iter().collect())
}

async fn ask_replicas(address: &str) -> Result<String, String> {
    let replicas = find_replicas(address)
        .await
        .map_err(|why| format!("no replica at {address}: {why}"))?;
    let client =
        build_client(&[], |builder| builder.timeout(REQUEST_LIMIT)).map_err(|e| describe_error(&e))?;
    let mut states = String::new();
    for replica in replicas {
        let failed = |error| format!("{replica}: {}", describe_error(&error));
        let request = client.get(format!("http://{replica}/readyz?verbose"));
        let response = request.send().await.map_err(failed)?;
        let is_ready = response.status().is_success();
        let text = response.text().await.map_err(failed)?;
        // A replica that waits for a CRD counts as ready, but does no work.
        if !is_ready || text.contains("WaitingForApi") {
            let lines: Vec<&str> = text.lines().collect();
            return Err(format!("{replica} does not work yet: {}", lines.join("; ")));
        }
        states.push_str(&format!("replica {replica}\n{text}"));
    }
    Ok(states)
}
