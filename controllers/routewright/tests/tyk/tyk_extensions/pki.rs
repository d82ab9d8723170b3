//! CAs, certificates, and the two ends of a TLS connection, for the stories about TLS. Asserts nothing about routes.

use std::{
    io::{BufRead, BufReader, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
};
use rustls::{
    ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection, SignatureScheme,
    StreamOwned,
    client::{ResolvesClientCert, Resumption},
    crypto::{CryptoProvider, aws_lc_rs},
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    server::WebPkiClientVerifier,
    sign::CertifiedKey,
};
use serde_json::{Value, json};

use super::wire;

pub(crate) struct Authority(CertifiedIssuer<'static, KeyPair>);

/// A certificate and its key, as PEM.
pub(crate) struct Identity {
    pub(crate) certificate: String,
    pub(crate) key: String,
}

fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

fn build_object(kind: &str, key: &str) -> Value {
    let (namespace, name) = key.split_once('/').unwrap();
    json!({"apiVersion": "v1", "kind": kind, "metadata": {"namespace": namespace, "name": name}})
}

impl Authority {
    pub(crate) fn new(name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    pub(crate) fn pem(&self) -> String {
        self.0.pem()
    }

    pub(crate) fn to_config_map(&self, key: &str) -> Value {
        let mut map = build_object("ConfigMap", key);
        map["data"] = json!({"ca.crt": self.pem()});
        map
    }

    pub(crate) fn issue_server(&self, names: &[&str]) -> Identity {
        self.issue(names, ExtendedKeyUsagePurpose::ServerAuth)
    }

    pub(crate) fn issue_client(&self) -> Identity {
        self.issue(&["client.test"], ExtendedKeyUsagePurpose::ClientAuth)
    }

    fn issue(&self, names: &[&str], usage: ExtendedKeyUsagePurpose) -> Identity {
        let mut params =
            CertificateParams::new(names.iter().map(ToString::to_string).collect::<Vec<_>>()).unwrap();
        params.distinguished_name.push(DnType::CommonName, names[0]);
        params.extended_key_usages = vec![usage];
        let key = KeyPair::generate().unwrap();
        Identity {
            certificate: params.signed_by(&key, &self.0).unwrap().pem(),
            key: key.serialize_pem(),
        }
    }

    fn to_roots(&self) -> Arc<RootCertStore> {
        let mut roots = RootCertStore::empty();
        roots.add(self.0.der().clone()).unwrap();
        Arc::new(roots)
    }
}

impl Identity {
    pub(crate) fn to_secret(&self, key: &str) -> Value {
        let mut secret = build_object("Secret", key);
        secret["type"] = json!("kubernetes.io/tls");
        secret["stringData"] = json!({"tls.crt": self.certificate, "tls.key": self.key});
        secret
    }

    fn to_der(&self) -> (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>) {
        let chain = vec![CertificateDer::from_pem_slice(self.certificate.as_bytes()).unwrap()];
        (chain, PrivateKeyDer::from_pem_slice(self.key.as_bytes()).unwrap())
    }
}

/// Has no certificate, and records that it was asked for one.
#[derive(Debug, Default)]
struct Witness(AtomicBool);

impl ResolvesClientCert for Witness {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.0.store(true, Ordering::Relaxed);
        None
    }

    fn has_certs(&self) -> bool {
        false
    }
}

/// A client that opens a connection for each request.
pub(crate) struct TlsClient(Arc<ClientConfig>);

impl TlsClient {
    pub(crate) fn new(servers: &Authority, own: Option<&Identity>) -> Self {
        let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
        let builder = builder.unwrap().with_root_certificates(servers.to_roots());
        Self(Arc::new(match own.map(Identity::to_der) {
            Some((chain, key)) => builder.with_client_auth_cert(chain, key).unwrap(),
            None => builder.with_no_client_auth(),
        }))
    }

    /// Whether a server asks for a certificate in the handshake.
    pub(crate) fn is_asked(&self, port: u16, server: &str) -> bool {
        let (witness, mut config) = (Arc::new(Witness::default()), (*self.0).clone());
        (config.client_auth_cert_resolver, config.resumption) = (witness.clone(), Resumption::disabled());
        Self(Arc::new(config)).ask(port, server, &format!("{server}/"));
        witness.0.load(Ordering::Relaxed)
    }

    /// Returns the backend's name, the status code, or `refused`. An IP address as `server` sends no server name.
    pub(crate) fn ask(&self, port: u16, server: &str, url: &str) -> String {
        let answer = self.send(port, server, url, "");
        answer.map_or("refused".to_owned(), |answer| answer.name_backend())
    }

    /// Sends a GET with further header `lines`, each with its line break.
    pub(crate) fn send(&self, port: u16, server: &str, url: &str, lines: &str) -> Option<wire::Answer> {
        let (host, target) = url.split_at(url.find('/').unwrap());
        let socket = TcpStream::connect(SocketAddr::from(([127, 0, 0, 1], port))).ok()?;
        socket.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        let session = ClientConnection::new(Arc::clone(&self.0), server.to_owned().try_into().unwrap());
        let mut stream = StreamOwned::new(session.unwrap(), socket);
        let request = format!("GET {target} HTTP/1.1\r\nHost: {host}\r\n{lines}Connection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).ok()?;
        wire::read_answer(&mut BufReader::new(stream), false)
    }
}

/// Starts a backend that answers 202, or 201 to a client with a certificate of `clients`. Returns its port.
pub(crate) fn start_tls_backend(own: &Identity, clients: &Authority) -> u16 {
    let verifier = WebPkiClientVerifier::builder_with_provider(clients.to_roots(), provider());
    let builder = ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let builder = builder
        .unwrap()
        .with_client_cert_verifier(verifier.allow_unauthenticated().build().unwrap());
    let (chain, key) = own.to_der();
    let config = Arc::new(builder.with_single_cert(chain, key).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let mut stream = StreamOwned::new(ServerConnection::new(Arc::clone(&config)).unwrap(), socket);
            let mut lines = BufReader::new(&mut stream).lines().map_while(Result::ok);
            if lines.any(|line| line.is_empty()) {
                let status = if stream.conn.peer_certificates().is_some() {
                    201
                } else {
                    202
                };
                let _ = write!(
                    stream,
                    "HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"
                );
            }
        }
    });
    port
}
