//! A gateway with backends and a platform team's objects, in one mode of the operator. Judges nothing.

use std::{
    collections::BTreeMap,
    net::{SocketAddr, TcpStream},
    sync::Arc,
};

use k8s_openapi::ByteString;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned, crypto::aws_lc_rs};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::{
    duplex,
    request::{Exchange, PATIENCE, Request},
    scenario::{LIMIT_FILTERS, Scenario},
    site::{BACKENDS, context, edge, object, service, yaml},
    tally::Tally,
    translation::Translation,
    wire::{Answer, Echo},
};
use crate::{
    gateway::{Gateway, Given, Switches},
    tyk_gateway::{self, TykGateway, allowed_port},
};

/// The secret of the REST API. `Gateway` gives the stand-in the same one.
const SECRET: &str = "secret-of-the-test";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    /// No extensions.
    Default,
    /// All extensions, and a context that declares no setting of Tyk.
    Bare,
    /// All extensions, and every setting.
    Full,
    /// As `Full`, with an HTTP and an HTTPS listener on ports of their own.
    OwnPorts,
    /// As `Full`, with the extensions that `all` leaves out.
    Protocols,
    /// As `OwnPorts`, and the HTTPS listeners demand a client certificate.
    ClientCertificates,
}

/// Plays a part of the test in each mode, prints the reports, and fails on a silent difference.
pub(super) fn run(part: &str, is_real: bool, modes: &[Mode], play: fn(&Stage, &mut Tally)) {
    let given = match is_real.then(tyk_gateway::Given::to_start).transpose() {
        Ok(given) => given,
        Err(why) => return crate::skip::report(&why),
    };
    let mut silent = 0;
    for &mode in modes {
        let mut tally = Tally::default();
        play(&Stage::start(given.as_ref(), mode), &mut tally);
        println!("{}", tally.format_report(&format!("{part}, {mode:?}")));
        silent += tally.count_silent();
    }
    assert!(silent == 0, "{silent} silent differences");
}

/// Builds a Service whose port 81 declares WebSockets.
fn build_backend(key: &str, authority: &str) -> [Value; 2] {
    let [mut service, mut slice] = service(key, authority);
    service["spec"]["ports"] =
        yaml("[{name: http, port: 80}, {name: ws, port: 81, appProtocol: kubernetes.io/ws}]");
    let port = slice["ports"][0]["port"].take();
    slice["ports"] = json!([{"name": "http", "port": port}, {"name": "ws", "port": port}]);
    [service, slice]
}

pub(super) struct Stage {
    /// The mode whose limits apply: never `Protocols` or `ClientCertificates`.
    pub(super) mode: Mode,
    extensions: &'static str,
    pub(super) gateway: Gateway,
    /// The authority of the Service `a`.
    pub(super) backend: String,
    /// The port of the h2c Service `rpc`.
    pub(super) rpc_port: u16,
    platform: Vec<Value>,
    /// Tyk's ports by the name of the listener.
    ports: BTreeMap<&'static str, u16>,
    tls: Option<Arc<ClientConfig>>,
    runtime: Runtime,
    tyk: Option<TykGateway>,
}

impl Stage {
    pub(super) fn start(given: Option<&tyk_gateway::Given>, variant: Mode) -> Self {
        let (mode, extensions) = match variant {
            Mode::Default => (variant, ""),
            Mode::Protocols => (Mode::Full, "all,grpc-routes,backend-tls,session-persistence"),
            Mode::ClientCertificates => (Mode::OwnPorts, "all"),
            _ => (variant, "all"),
        };
        let has_settings = matches!(mode, Mode::Full | Mode::OwnPorts);
        // The stand-in has WebSockets only together with the other settings.
        let switches = if has_settings || given.is_none() {
            Switches::Extended
        } else {
            Switches::On
        };
        let adjust = |config: &mut Value| {
            config["enable_jsvm"] = json!(has_settings);
            config["http_server_options"]["enable_websockets"] = json!(true);
            // The default, bcrypt, would take most of the test's time.
            config["basic_auth_hash_key_function"] = json!("sha256");
        };
        let tyk = given.map(|given| TykGateway::start_with(given, switches, SECRET, &adjust));
        let given = tyk.as_ref().map_or(Given::Double, |tyk| {
            let (address, secret) = (tyk.address, tyk.secret.clone());
            Given::Tyk(tyk_gateway::Given::Url { address, secret })
        });
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let backends = BACKENDS.map(|name| (name, Echo::start_reporting(name).authority));
        let mut stage = Self {
            mode,
            extensions,
            gateway: Gateway::start(&given, switches),
            backend: backends[0].1.clone(),
            rpc_port: duplex::start_backend(&runtime),
            platform: Vec::new(),
            ports: BTreeMap::new(),
            tls: None,
            runtime,
            tyk,
        };
        for (name, authority) in &backends {
            for namespace in ["red", "blue"] {
                stage
                    .platform
                    .extend(build_backend(&format!("{namespace}/{name}"), authority));
            }
        }
        stage.platform.extend(LIMIT_FILTERS.map(|(name, spec)| {
            object(
                "routewright.dev/v1alpha1",
                "LimitFilter",
                &format!("red/{name}"),
                0,
                yaml(spec),
            )
        }));
        stage.add_platform(has_settings, variant);
        stage
    }

    fn add_platform(&mut self, has_settings: bool, variant: Mode) {
        let class = yaml(
            "{controllerName: routewright.dev/tyk,
              parametersRef: {group: tyk.tyk.io, kind: OperatorContext, namespace: infra, name: tyk}}",
        );
        let entrance = yaml("{clusterIP: 10.0.0.1, ports: [{port: 80}, {port: 443}]}");
        let rpc = json!({"clusterIP": "10.0.0.2", "ports": [{"port": self.rpc_port, "appProtocol": "kubernetes.io/h2c"}]});
        self.platform.extend([
            object("gateway.networking.k8s.io/v1", "GatewayClass", "tyk", 0, class),
            object("v1", "Service", "infra/tyk", 0, entrance),
            object("v1", "Service", "red/rpc", 0, rpc),
        ]);
        let mut spec = json!({});
        if has_settings {
            spec["gateway"] = json!({"rawHeaderNames": true, "hopPort": allowed_port()});
            let mut with_scripts = spec.clone();
            with_scripts["gateway"]["javascript"] = json!(true);
            let probe = [&self.platform[..], &[context(with_scripts.clone())]].concat();
            if self.is_real() && Translation::run(&probe, "all").is_ok_and(|found| found.is_class_accepted())
            {
                spec = with_scripts;
            }
        }
        let mut listeners = "[{name: http, port: 80, protocol: HTTP}]";
        if self.mode == Mode::OwnPorts {
            self.ports = ["http", "https"].map(|name| (name, allowed_port())).into();
            spec["dataPlanes"] = json!([{"ports": [
                {"port": 80, "protocol": "HTTP", "targetPort": self.ports["http"]},
                {"port": 443, "protocol": "HTTPS", "targetPort": self.ports["https"]},
            ]}]);
            listeners = "[{name: http, port: 80, protocol: HTTP},
                {name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}},
                {name: pending, port: 443, protocol: HTTPS, hostname: solver--none--alone.site.test,
                 tls: {certificateRefs: [{name: not-issued}]}}]";
            self.add_certificate(variant == Mode::ClientCertificates);
        }
        let mut gateway = edge(yaml(listeners));
        if variant == Mode::Protocols {
            spec["gateway"]["http2"] = json!(true);
            self.add_protocol_backends();
        } else if variant == Mode::ClientCertificates {
            spec["gateway"]["noDefaultCertificate"] = json!(true);
            spec["dataPlanes"][0]["gateways"] = json!(["infra/edge"]);
            gateway["spec"]["tls"] = yaml(
                "frontend: {default: {validation: {caCertificateRefs: [{group: '', kind: ConfigMap, name: clients}]}}}",
            );
        }
        self.platform.extend([context(spec), gateway]);
    }

    /// Adds the gRPC Service `calls`, and the Service `safe`, which speaks TLS.
    fn add_protocol_backends(&mut self) {
        let (acceptor, certificate) = crate::tls::self_signed();
        self.tyk.iter().for_each(|tyk| tyk.trust(&certificate));
        let listener = self
            .runtime
            .block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))
            .unwrap();
        let [mut safe, slice] = service("red/safe", &listener.local_addr().unwrap().to_string());
        safe["spec"]["ports"][0]["appProtocol"] = json!("https");
        self.platform.extend([safe, slice]);
        self.platform
            .extend(service("red/calls", &format!("127.0.0.1:{}", self.rpc_port)));
        let plain: SocketAddr = Echo::start_reporting("safe").authority.parse().unwrap();
        self.runtime.spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let handshake = acceptor.accept(socket);
                tokio::spawn(async move {
                    let mut backend = tokio::net::TcpStream::connect(plain).await?;
                    tokio::io::copy_bidirectional(&mut handshake.await?, &mut backend).await
                });
            }
        });
    }

    /// Puts a certificate for every scenario's host into the Secret `infra/site`, into Tyk and into the client.
    fn add_certificate(&mut self, is_mutual: bool) {
        let signed = rcgen::generate_simple_self_signed(["*.site.test".to_owned()]).unwrap();
        let (chain, key) = (signed.cert.pem(), signed.signing_key.serialize_pem());
        let answer = self
            .gateway
            .control("POST", "/tyk/certs", format!("{chain}{key}").as_bytes());
        assert_eq!(answer.status, 200, "{}", answer.body);
        let mut secret = object("v1", "Secret", "infra/site", 0, Value::Null);
        secret["type"] = json!("kubernetes.io/tls");
        secret["data"] = json!({"tls.crt": ByteString(chain.into()), "tls.key": ByteString(key.into())});
        self.platform.push(secret);
        let mut roots = RootCertStore::empty();
        roots.add(signed.cert.der().clone()).unwrap();
        let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
        let config = config.with_safe_default_protocol_versions().unwrap();
        let config = config.with_root_certificates(roots);
        let own = rcgen::generate_simple_self_signed(["client.test".to_owned()]).unwrap();
        self.tls = Some(Arc::new(if is_mutual {
            let mut map = object("v1", "ConfigMap", "infra/clients", 0, Value::Null);
            map["data"] = json!({"ca.crt": own.cert.pem()});
            self.platform.push(map);
            config
                .with_client_auth_cert(vec![own.cert.der().clone()], own.signing_key.into())
                .unwrap()
        } else {
            config.with_no_client_auth()
        }));
    }

    pub(super) fn is_real(&self) -> bool {
        self.tyk.is_some()
    }

    pub(super) fn translate<'a>(&self, scenarios: impl IntoIterator<Item = &'a Scenario>) -> Translation {
        self.translate_objects(scenarios.into_iter().flat_map(Scenario::list_objects))
    }

    pub(super) fn translate_objects(&self, own: impl IntoIterator<Item = Value>) -> Translation {
        let mut objects = self.platform.clone();
        objects.extend(own);
        let translation = Translation::run(&objects, self.extensions).unwrap();
        assert!(translation.is_class_accepted());
        translation
    }

    /// Replaces the documents `old` by `new`, with one reload.
    pub(super) fn load(&self, old: &BTreeMap<String, Value>, new: &BTreeMap<String, Value>) {
        for id in old.keys().filter(|id| !new.contains_key(*id)) {
            let answer = self
                .gateway
                .control("DELETE", &format!("/tyk/apis/oas/{id}"), b"");
            assert_eq!(answer.status, 200, "{}", answer.body);
        }
        for (_, document) in new.iter().filter(|(id, document)| old.get(*id) != Some(document)) {
            let answer = self
                .gateway
                .control("POST", "/tyk/apis/oas", document.to_string().as_bytes());
            assert_eq!(answer.status, 200, "{}\n{document}", answer.body);
        }
        self.gateway.reload();
    }

    /// Posts to Tyk's REST API. Returns null for an answer that is no JSON, and when Tyk drops the connection.
    pub(super) fn post(&self, target: &str, body: &Value) -> Value {
        let request = Request::new("control", &format!("POST {target}"))
            .with_header("X-Tyk-Authorization", SECRET)
            .with_body("application/json", body.to_string());
        let answer = self.send(&self.gateway.address().to_string(), &request);
        answer
            .and_then(|answer| answer.body.parse().ok())
            .unwrap_or_default()
    }

    /// Sends a request on a connection of its own. Returns `None` if no answer arrives.
    pub(super) fn send(&self, host: &str, request: &Request) -> Option<Answer> {
        let main = self.gateway.address();
        let to = request
            .listener
            .map_or(main, |name| SocketAddr::new(main.ip(), self.ports[name]));
        if request.exchange == Exchange::Duplex {
            return duplex::send(&self.runtime, to, host, request);
        }
        let stream = TcpStream::connect(to).ok()?;
        stream.set_nodelay(true).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream.set_write_timeout(Some(PATIENCE)).unwrap();
        if request.listener == Some("https") {
            let session =
                ClientConnection::new(self.tls.clone().unwrap(), host.to_owned().try_into().unwrap());
            return request.send(host, StreamOwned::new(session.unwrap(), stream));
        }
        request.send(host, stream)
    }
}
