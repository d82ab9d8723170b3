//! The stand-in for Tyk and an application beside a control plane, for the demo of Tyk.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::json;

use crate::backend::control_plane::{ControlPlane, build_namespace, build_service};
use crate::base::error::{IoContext, Result};
use crate::base::sh;
use crate::base::token::random_token;
use crate::demo::site::{Site, Venue};
use crate::demo::tyk::{ControlApi, HOST, NAMESPACE, PATH, PLATFORM};
use crate::demo::{self, note, seconds, step};
use crate::install::tyk;

/// The demo's application: answers each request with its first line.
///
/// # Errors
/// When the address is taken.
pub fn serve_echo(address: SocketAddr) -> Result<()> {
    let answer = |stream: TcpStream| {
        stream.set_read_timeout(Some(Duration::from_secs(10)))?;
        let lines = BufReader::new(&stream).lines().map_while(Result::ok);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let body = format!(
            "The application got: {}\n",
            head.first().map_or("", String::as_str)
        );
        let length = body.len();
        write!(
            &stream,
            "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
        )
    };
    let listener = TcpListener::bind(address).at("listen on", address.to_string())?;
    for stream in listener.incoming().flatten() {
        std::thread::spawn(move || answer(stream));
    }
    Ok(())
}

fn wait_until_listening(plane: &ControlPlane, address: SocketAddr) -> Result<()> {
    let connect = || {
        TcpStream::connect(address)
            .map(drop)
            .at("connect to", address.to_string())
    };
    plane.processes.wait_for("a process that listens", connect)
}

/// Starts the application behind the Service `web`.
fn start_application(plane: &ControlPlane, address: SocketAddr) -> Result<()> {
    let own = std::env::current_exe().at("find", "this program")?;
    plane
        .processes
        .start("application", &sh::command(own, ["echo", &address.to_string()]))?;
    let service = build_service(NAMESPACE, "web", &json!({"ports": [{"port": address.port()}]}));
    plane.apply_all(&[build_namespace(NAMESPACE), service])?;
    wait_until_listening(plane, address)
}

/// Shows the demo from its third step on. Returns the URL of the route.
pub(crate) async fn show(
    plane: &ControlPlane,
    operator: &Path,
    stand_in: &Path,
    keep: bool,
) -> Result<String> {
    step(
        3,
        "Tyk, and an application",
        "The stand-in that the tests use: it takes the same calls as an open-source gateway, and serves what was written.\n\
         With TYK_GATEWAY_BIN, the demo runs a real gateway in a Pod.",
    );
    let (begun, processes) = (Instant::now(), &plane.processes);
    let (control, address, backend) = (
        processes.take_address()?,
        processes.take_address()?,
        processes.take_address()?,
    );
    let api = ControlApi {
        address: control,
        url: format!("http://{control}"),
        secret: random_token()?,
    };
    let mut command = sh::command(
        stand_in,
        ["--listen", &control.to_string(), "--data", &address.to_string()],
    );
    processes.start("tyk", command.env("TYK_DOUBLE_SECRET", &api.secret))?;
    plane.publish(PLATFORM, tyk::NAME, address)?;
    start_application(plane, backend)?;
    wait_until_listening(plane, address)?;
    note(format!(
        "serves on {address}, with no APIs, after {}",
        seconds(begun)
    ));

    // There is no DNS here, and names below `localhost` lead to loopback.
    let flags = ["--enable-tyk", "--cluster-domain", "localhost"];
    step(
        4,
        "Routewright",
        &format!("$ routewright run {}", flags.join(" ")),
    );
    let begun = Instant::now();
    plane.start_operator(operator, &flags)?;
    note(format!("ready after {}", seconds(begun)));

    let site = Site {
        venue: Venue::Local(plane),
        address,
    };
    demo::tyk::story(&site, &api, backend.port(), keep).await?;
    Ok(format!("http://{HOST}:{}{PATH}", address.port()))
}
