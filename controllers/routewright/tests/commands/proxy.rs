//! The program behind a forward proxy on loopback: which connections use the proxy, and what the proxy can read. The names
//! below `example.test` resolve only in the proxy, so a request that arrives has passed through it.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use axum::http::{HeaderMap, StatusCode};
use fake_apiserver::ApiServer;
use k8s_openapi::ByteString;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};
use tokio_rustls::{TlsAcceptor, rustls};

use crate::process::{Folder, LIMIT, Running, on_a_socket, program};
use crate::tyk_objects;

const GARAGE_TOKEN: &str = "s3cret-of-garage";
const TYK_CREDENTIAL: &str = "s3cret-credential";
const NAMES: [&str; 5] = [
    "api.example.test",
    "garage.example.test",
    "tyk.example.test",
    "localhost",
    "127.0.0.1",
];

type Shared<T> = Arc<Mutex<T>>;

async fn listen<F>(serve: impl Fn(TcpStream) -> F + Send + 'static) -> SocketAddr
where
    F: Future<Output = std::io::Result<()>> + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream));
        }
    });
    address
}

/// A proxy that knows `CONNECT` and records everything that clients send.
#[derive(Clone, Default)]
struct Proxy {
    hosts: Shared<BTreeMap<String, SocketAddr>>,
    heads: Shared<Vec<String>>,
    tunnelled: Shared<Vec<u8>>,
}

impl Proxy {
    async fn serve(self, mut client: TcpStream) -> std::io::Result<()> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.push(client.read_u8().await?.into());
        }
        self.heads.lock().push(head.clone());
        let target = head
            .strip_prefix("CONNECT ")
            .and_then(|rest| rest.split(' ').next());
        let known = target.and_then(|target| self.hosts.lock().get(target).copied());
        let Some(upstream) = known else {
            return client.write_all(b"HTTP/1.1 502 Bad Gateway\r\n\r\n").await;
        };
        let (mut from_upstream, mut to_upstream) = TcpStream::connect(upstream).await?.into_split();
        client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
        let (mut from_client, mut to_client) = client.into_split();
        tokio::spawn(async move { tokio::io::copy(&mut from_upstream, &mut to_client).await });
        let mut buffer = vec![0; 4096];
        while let length @ 1.. = from_client.read(&mut buffer).await? {
            self.tunnelled.lock().extend(&buffer[..length]);
            to_upstream.write_all(&buffer[..length]).await?;
        }
        Ok(())
    }

    fn request_lines(&self) -> BTreeSet<String> {
        let heads = self.heads.lock();
        heads
            .iter()
            .map(|head| head.lines().next().unwrap().to_owned())
            .collect()
    }
}

/// A cluster, a proxy, and a certificate for [`NAMES`].
struct Network {
    server: ApiServer,
    folder: Folder,
    proxy: Proxy,
    proxy_url: String,
    tls: TlsAcceptor,
    ca_file: String,
}

impl Network {
    async fn start() -> Self {
        let signed = rcgen::generate_simple_self_signed(NAMES.map(str::to_owned)).unwrap();
        let key = rustls::pki_types::PrivatePkcs8KeyDer::from(signed.signing_key.serialize_der());
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = rustls::ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![signed.cert.der().clone()], key.into())
            .unwrap();
        let (folder, proxy) = (Folder::new(), Proxy::default());
        let serving = proxy.clone();
        let address = listen(move |client| serving.clone().serve(client)).await;
        let server = tyk_objects::installed();
        server.delete("OperatorContext", "tyk", "main");
        server.create(tyk_objects::route(&["/a"]));
        Self {
            server,
            proxy,
            proxy_url: format!("http://me:password@{address}"),
            tls: TlsAcceptor::from(Arc::new(config)),
            ca_file: folder.file("ca.pem", &signed.cert.pem()).display().to_string(),
            folder,
        }
    }

    /// Puts TLS in front of a plain server, and tells the proxy its name.
    async fn publish(&self, name: &str, plain: SocketAddr) -> SocketAddr {
        let tls = self.tls.clone();
        let address = listen(move |client| {
            let accept = tls.accept(client);
            async move {
                let (mut client, mut upstream) = (accept.await?, TcpStream::connect(plain).await?);
                tokio::io::copy_bidirectional(&mut client, &mut upstream)
                    .await
                    .map(drop)
            }
        })
        .await;
        self.proxy.hosts.lock().insert(format!("{name}:443"), address);
        address
    }

    fn connect_garage(&self, name: &str, endpoint: &str) {
        self.server.create(json!({
            "apiVersion": "v1", "kind": "Secret", "type": "Opaque", "metadata": {"namespace": "shop", "name": name},
            "data": {"admin-token": ByteString(GARAGE_TOKEN.into())},
        }));
        self.server.create(json!({
            "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
            "metadata": {"namespace": "shop", "name": name},
            "spec": {"connectTo": {"adminApiEndpoint": endpoint, "adminTokenSecretRef": {"name": name}}},
        }));
    }

    fn write_kubeconfig(&self, url: &str, proxy_url: Option<&str>) -> String {
        let mut cluster = json!({"server": url, "certificate-authority": self.ca_file});
        if let Some(proxy_url) = proxy_url {
            cluster["proxy-url"] = json!(proxy_url);
        }
        let config = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "x", "clusters": [{"name": "c", "cluster": cluster}],
            "users": [{"name": "u", "user": {"token": "s3cret-of-kubernetes"}}],
            "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}],
        });
        self.folder
            .file("tls-kubeconfig", &config.to_string())
            .display()
            .to_string()
    }

    fn start_operator(&self, kubeconfig: &str, variables: &[(&str, &str)]) -> Running {
        let own = [
            ("KUBECONFIG", kubeconfig),
            ("LEADER_ELECT", "false"),
            ("EXTRA_CA_FILE", &self.ca_file),
            ("TYK_CLUSTER_ID", "c"),
        ];
        let flags = ["--enable-tyk", "--enable-garage-buckets", "--log-level=debug"];
        Running::start_with(&self.folder, "http://unused", &flags, &[&own, variables].concat())
    }

    fn status(&self, kind: &str, name: &str) -> String {
        let object: Value = self.server.get(kind, "shop", name).unwrap_or_default();
        object["status"].to_string()
    }
}

/// A server that refuses every request and records its headers.
async fn start_recorder() -> (SocketAddr, Shared<String>) {
    let headers = Shared::<String>::default();
    let recorded = Arc::clone(&headers);
    let router = axum::Router::new().fallback(async move |sent: HeaderMap| {
        recorded.lock().push_str(&format!("{sent:?}"));
        StatusCode::FORBIDDEN
    });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, router).await });
    (address, headers)
}

async fn wait_for(part: &str, text: impl Fn() -> String) {
    let end = Instant::now() + LIMIT;
    while !text().contains(part) {
        assert!(Instant::now() < end, "no {part:?} in {:?}", text());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn garage_tyk_and_kubernetes_are_reached_through_tunnels_that_the_proxy_cannot_read() {
    // Given three servers whose names only the proxy knows
    let network = Network::start().await;
    let ((garage, to_garage), (tyk, to_tyk)) = (start_recorder().await, start_recorder().await);
    network
        .publish(NAMES[0], on_a_socket(&network.server).await)
        .await;
    network.publish(NAMES[1], garage).await;
    network.publish(NAMES[2], tyk).await;
    network.connect_garage("public", "https://garage.example.test");
    network
        .server
        .create(tyk_objects::context("main", "https://tyk.example.test"));
    // When the operator runs with HTTPS_PROXY
    let kubeconfig = network.write_kubeconfig("https://api.example.test", None);
    let mut operator = network.start_operator(&kubeconfig, &[("HTTPS_PROXY", &network.proxy_url)]);
    // Then Garage and Tyk get their credentials, and not that of the proxy
    for (credential, headers) in [(GARAGE_TOKEN, to_garage), (TYK_CREDENTIAL, to_tyk)] {
        wait_for(credential, || headers.lock().clone()).await;
        assert!(!headers.lock().contains("proxy-authorization"));
    }
    // And the proxy gets its own credential, and sees no other
    let tunnels = NAMES[..3]
        .iter()
        .map(|name| format!("CONNECT {name}:443 HTTP/1.1"));
    assert_eq!(network.proxy.request_lines(), tunnels.collect());
    for head in network.proxy.heads.lock().iter() {
        assert!(
            head.contains("Basic bWU6cGFzc3dvcmQ=") && !head.contains("s3cret"),
            "{head}"
        );
    }
    let tunnelled = String::from_utf8_lossy(&network.proxy.tunnelled.lock()).into_owned();
    assert!(!tunnelled.is_empty() && !tunnelled.contains("s3cret"));
    assert!(!operator.log().contains("me:password"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plain_internal_excepted_and_unverified_connections_never_use_the_proxy() {
    // Given an API server and a Garage on loopback, and Garages and a Tyk that must not be reached through the proxy
    let network = Network::start().await;
    let (garage, to_garage) = start_recorder().await;
    let api = network
        .publish(NAMES[0], on_a_socket(&network.server).await)
        .await;
    let near = network.publish(NAMES[1], garage).await;
    network.connect_garage("near", &format!("https://{near}"));
    let unreachable = [
        ("plain", "http://plain.example.test"),
        ("service", "https://garage.storage.svc:3903"),
        ("excepted", "https://garage.example.test"),
    ];
    for (name, endpoint) in unreachable {
        network.connect_garage(name, endpoint);
    }
    let mut context = tyk_objects::context("main", "https://tyk.example.test");
    context["spec"]["env"]["insecureSkipVerify"] = json!(true);
    network.server.create(context);
    // When the operator runs with every proxy variable
    let url = network.proxy_url.as_str();
    let variables = [
        ("https_proxy", url),
        ("HTTP_PROXY", url),
        ("ALL_PROXY", url),
        ("NO_PROXY", "garage.example.test"),
    ];
    let _operator = network.start_operator(
        &network.write_kubeconfig(&format!("https://{api}"), None),
        &variables,
    );
    // Then it has tried each address, and the proxy has seen no connection
    wait_for(GARAGE_TOKEN, || to_garage.lock().clone()).await;
    for (name, _) in unreachable {
        wait_for("AdminAPIUnreachable", || network.status("GarageCluster", name)).await;
    }
    wait_for("TranslationFailed", || network.status("HTTPRoute", "r")).await;
    assert_eq!(network.proxy.request_lines(), BTreeSet::new());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_proxy_of_a_kubeconfig_wins_over_the_variables() {
    let network = Network::start().await;
    network
        .publish(NAMES[0], on_a_socket(&network.server).await)
        .await;
    let kubeconfig = network.write_kubeconfig("https://api.example.test", Some(&network.proxy_url));
    let variables = [("HTTPS_PROXY", "http://127.0.0.1:9"), ("NO_PROXY", "*")];
    let _operator = network.start_operator(&kubeconfig, &variables);
    wait_for("Accepted", || network.status("HTTPRoute", "r")).await;
}

#[test]
fn an_unusable_proxy_ends_the_start_without_showing_its_password() {
    let folder = Folder::new();
    let mut command = program(Some(&folder.kubeconfig("http://127.0.0.1:9")), &["run"]);
    let output = command
        .env("HTTPS_PROXY", "ftp://me:s3cret@proxy")
        .output()
        .unwrap();
    let error = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{error}");
    assert!(
        error.contains("HTTPS_PROXY: must be") && !error.contains("s3cret"),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_probe_of_helm_test_fails_while_a_replica_is_away_or_lacks_a_crd() {
    let probe = async |address: SocketAddr, timeout: &str| {
        let mut command = program(None, &["probe", &address.to_string(), "--timeout", timeout]);
        let output = tokio::task::spawn_blocking(move || command.output().unwrap())
            .await
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        (output.status.code(), text)
    };
    // Given an operator that is ready, and waits for the CRDs of Garage
    let (folder, server) = (Folder::new(), ApiServer::new());
    let url = format!("http://{}", on_a_socket(&server).await);
    let mut operator = Running::start(&folder, &url, &["--enable-ingress"]);
    operator.tells(&["WaitingForApi", "readyz: ok"]).await;
    let (code, text) = probe(operator.probes, "0").await;
    assert!(code == Some(1) && text.contains("missing"), "{text}");
    // When the CRDs arrive, then the probe passes
    for crd in routewright_crds::all().unwrap() {
        server.create(json!(crd));
    }
    let (code, text) = probe(operator.probes, "100").await;
    assert!(code == Some(0) && text.contains("Running"), "{text}");
    // And fails without an operator
    assert_eq!(probe(([127, 0, 0, 1], 9).into(), "0").await.0, Some(1));
}
