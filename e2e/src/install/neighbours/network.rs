//! Stands in for the Pods and the DNS of a cluster: one server is the application, the solver of ACME challenges, and the SOCKS
//! proxy by which a Tyk Gateway reaches a Service. Every Service listens on loopback, at its own port.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;

use crate::backend::control_plane::ControlPlane;
use crate::base::error::{IoContext, Result};
use crate::base::sh;

/// The body of the application's answers.
pub const APPLICATION: &str = "the application";
const SOLVER: &str = "cm-acme-http-solver-";
const SOCKS: u8 = 5;

#[derive(Clone)]
struct Network {
    kubectl: PathBuf,
    kubeconfig: PathBuf,
}

impl Network {
    fn serve(&self, client: &TcpStream) -> io::Result<()> {
        let mut first = [0];
        client.peek(&mut first)?;
        if first != [SOCKS] {
            return answer(client, |_| APPLICATION.to_owned());
        }
        let (host, port) = accept_tunnel(client)?;
        if host.starts_with(SOLVER) {
            return answer(client, |path| self.solve(path));
        }
        let backend = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
        std::thread::scope(|scope| {
            scope.spawn(|| relay(client, &backend));
            relay(&backend, client)
        })
    }

    /// Returns what cert-manager's solver would answer.
    fn solve(&self, path: &str) -> String {
        let token = path.rsplit('/').next().unwrap_or_default();
        let key = format!("jsonpath={{.items[?(@.spec.token==\"{token}\")].spec.key}}");
        let mut command = sh::command(&self.kubectl, ["get", "challenges", "-A", "-o", &key]);
        command.env("KUBECONFIG", &self.kubeconfig);
        sh::run(command).unwrap_or_default()
    }
}

/// Answers one request with the body for its path.
fn answer(mut client: &TcpStream, body: impl Fn(&str) -> String) -> io::Result<()> {
    let lines = BufReader::new(client).lines().map_while(Result::ok);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let body = body(
        head.first()
            .and_then(|line| line.split(' ').nth(1))
            .unwrap_or_default(),
    );
    write!(
        client,
        "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )
}

fn relay(mut from: &TcpStream, mut to: &TcpStream) -> io::Result<()> {
    io::copy(&mut from, &mut to)?;
    to.shutdown(Shutdown::Write)
}

/// Reads a field that ends a head of `head` bytes, whose last one is its length.
fn read_sized(mut client: &TcpStream, head: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; head];
    client.read_exact(&mut bytes)?;
    let mut field = vec![0; bytes.last().copied().unwrap_or_default().into()];
    client.read_exact(&mut field).map(|()| field)
}

/// Plays the handshake of SOCKS 5 without authentication, and returns the name and port that the client asks for.
fn accept_tunnel(mut client: &TcpStream) -> io::Result<(String, u16)> {
    read_sized(client, 2)?;
    client.write_all(&[SOCKS, 0])?;
    let (host, mut port) = (read_sized(client, 5)?, [0; 2]);
    client.read_exact(&mut port)?;
    client.write_all(&[SOCKS, 0, 0, 1, 0, 0, 0, 0, 0, 0])?;
    Ok((
        String::from_utf8_lossy(&host).into_owned(),
        u16::from_be_bytes(port),
    ))
}

/// Starts the server, which ends with this process.
pub(super) fn start(plane: &ControlPlane) -> Result<SocketAddr> {
    let address = plane.processes.take_address()?;
    let listener = TcpListener::bind(address).at("listen on", address.to_string())?;
    let network = Network {
        kubectl: plane.kubectl.clone(),
        kubeconfig: plane.kubeconfig.clone(),
    };
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let network = network.clone();
            std::thread::spawn(move || network.serve(&client));
        }
    });
    Ok(address)
}
