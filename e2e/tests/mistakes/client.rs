//! The clients of one installation: one with a valid key, and one without. A website's key is an S3 key.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;

use routewright_e2e::Result;
use routewright_e2e::base::net::Forward;
use routewright_e2e::base::s3::{self, Key};
use routewright_e2e::install::garage::{REGION, S3};

use super::manifests::{Manifests, Piece, Setup};
use super::venue::{ANSWER, LIMIT, Venue};
use crate::tyk_access::decode;

const PAGE: &str = "<h1>page</h1>";

/// The body of an answer with the status 200, or what came instead.
type Visit = Result<String, String>;

pub(crate) struct Client<'a> {
    venue: &'a Venue,
    site: Manifests<'a>,
    /// Where the client has last found the gateway.
    address: Cell<Option<SocketAddr>>,
    /// The way of HTTPS requests into the cluster, and the address that it leads to.
    forward: RefCell<Option<(SocketAddr, Forward)>>,
    /// Clients that trust the listener's certificate. The first shows a certificate of its own.
    known: reqwest::Client,
    stranger: reqwest::Client,
    s3_key: RefCell<Option<Key>>,
}

fn judge(status: u16, body: String) -> Visit {
    if status == 200 {
        Ok(body)
    } else {
        Err(format!("{status} {:.80}", body.replace('\n', " ")))
    }
}

fn expect(visit: Visit, wanted: &str) -> Result<(), String> {
    visit.and_then(|body| {
        if body == wanted {
            Ok(())
        } else {
            Err(format!("200 {body:.80}"))
        }
    })
}

fn prepare_https(venue: &Venue, host: &str) -> reqwest::ClientBuilder {
    let trusted = reqwest::Certificate::from_pem(venue.around.certificate.cert.pem().as_bytes());
    reqwest::Client::builder()
        .no_proxy()
        .pool_max_idle_per_host(0)
        .timeout(LIMIT)
        .tls_certs_only(trusted)
        .resolve(host, ([127, 0, 0, 1], 0).into())
}

impl<'a> Client<'a> {
    pub(crate) fn new(venue: &'a Venue, site: Manifests<'a>) -> Self {
        let own = &venue.around.certificate;
        let pem = own.cert.pem() + &own.signing_key.serialize_pem();
        let identity = reqwest::Identity::from_pem(pem.as_bytes()).unwrap();
        let address = match site.setup {
            setup if setup.is_managed() => None,
            setup if setup.is_ingress() => Some(venue.traefik),
            Setup::Https => Some(site.tyk.https),
            _ => Some(site.tyk.http),
        };
        Self {
            venue,
            address: address.into(),
            forward: RefCell::default(),
            known: prepare_https(venue, &site.host())
                .identity(identity)
                .build()
                .unwrap(),
            stranger: prepare_https(venue, &site.host()).build().unwrap(),
            site,
            s3_key: RefCell::default(),
        }
    }

    /// Returns the port of loopback that leads to an address.
    fn reach(&self, to: SocketAddr) -> Result<u16> {
        let Ok(node) = self.venue.cluster.own_node() else {
            return Ok(to.port());
        };
        let mut known = self.forward.borrow_mut();
        let forward = match known.take().filter(|(old, _)| *old == to) {
            Some((_, forward)) => forward,
            None => Forward::open(&node.netns()?, 0, to)?,
        };
        Ok(known.insert((to, forward)).1.local().port())
    }

    /// Looks up what a new client would: the address of a managed Gateway, and the S3 key, with which it uploads the page.
    pub(crate) async fn refresh(&self, site: &Manifests<'_>) -> Result<()> {
        if site.setup.is_managed() {
            let service = self
                .venue
                .read(&site.build(Piece::PlaneService))
                .await?
                .unwrap_or_default();
            let ip = service["spec"]["clusterIP"]
                .as_str()
                .and_then(|ip| ip.parse().ok());
            let port = if site.setup.is_https() { 443 } else { 80 };
            self.address.set(ip.map(|ip| SocketAddr::new(ip, port)));
        }
        if site.is_website()
            && let Some(secret) = self.venue.read(&site.build(Piece::KeySecret)).await?
        {
            let [id, secret] =
                ["access-key-id", "secret-access-key"].map(|entry| decode(&secret["data"][entry]));
            let key = Key { id, secret };
            self.venue
                .garage
                .put(&site.alias(), "index.html", &key, PAGE.as_bytes())
                .await?;
            self.s3_key.replace(Some(key));
        }
        Ok(())
    }

    async fn ask_gateway(
        &self,
        client: &reqwest::Client,
        method: &str,
        path: &str,
        key: Option<String>,
    ) -> Visit {
        let mut headers = vec![("Host".to_owned(), self.site.host())];
        headers.extend(key.map(|key| ("Authorization".to_owned(), key)));
        if self.site.setup == Setup::Grpc {
            headers.push(("Content-Type".to_owned(), "application/grpc".to_owned()));
        }
        let to = self.address.get().ok_or("no address")?;
        if self.site.setup.is_https() {
            let port = self.reach(to).map_err(|e| e.to_string())?;
            let request = client.post(format!("https://{}:{port}{path}", self.site.host()));
            let request = headers
                .iter()
                .fold(request, |request, (name, value)| request.header(name, value));
            let answer = request.send().await.map_err(|e| format!("{e:?}"))?;
            return judge(
                answer.status().as_u16(),
                answer.text().await.map_err(|e| e.to_string())?,
            );
        }
        let answer = self
            .venue
            .cluster
            .request(to.ip(), to.port(), method, path, &headers, Vec::new())
            .await;
        answer
            .map_err(|e| e.to_string())
            .and_then(|answer| judge(answer.status, answer.text()))
    }

    async fn ask_application(&self, client: &reqwest::Client, key: Option<String>) -> Result<(), String> {
        expect(
            self.ask_gateway(client, "POST", "/test.Echo/Ping", key).await,
            ANSWER,
        )
    }

    async fn ask_s3(&self, key: Option<Key>) -> Result<(), String> {
        let (garage, path) = (&self.venue.garage, format!("/{}/index.html", self.site.alias()));
        let host = garage.address(S3).to_string();
        let headers = key.map(|key| s3::sign(&key, REGION, "GET", &host, &path, b"", &s3::stamp()));
        let answer = garage
            .http(S3, "GET", &path, &headers.unwrap_or_default(), Vec::new())
            .await;
        expect(
            answer
                .map_err(|e| e.to_string())
                .and_then(|answer| judge(answer.status, answer.text())),
            PAGE,
        )
    }

    /// Succeeds if the client with the key is served, and so is the visitor of a website.
    pub(crate) async fn visit(&self) -> Result<(), String> {
        if self.site.setup == Setup::Anonymous {
            let answer = self
                .ask_gateway(&self.stranger, "POST", "/test.Login/Ping", None)
                .await;
            expect(answer, ANSWER)?;
        }
        if !self.site.is_website() {
            return self.ask_application(&self.known, Some(self.site.key())).await;
        }
        let key = self.site.setup.is_private().then(|| self.site.key());
        expect(self.ask_gateway(&self.stranger, "GET", "/", key).await, PAGE)?;
        let key = self.s3_key.borrow().clone().ok_or("no S3 key")?;
        self.ask_s3(Some(key)).await
    }

    /// Whether a client without a key or certificate gets what needs one.
    pub(crate) async fn is_open(&self) -> bool {
        if self.site.is_website() {
            let is_private = self.site.setup.is_private();
            return (is_private && self.ask_gateway(&self.stranger, "GET", "/", None).await.is_ok())
                || self.ask_s3(None).await.is_ok();
        }
        let demands_certificate = self.site.setup == Setup::ClientCertificates;
        // A closed listener leaves its Service, and each request then waits for its timeout.
        let (without_certificate, without_key) = tokio::join!(
            async {
                let key = Some(self.site.key());
                demands_certificate && self.ask_application(&self.stranger, key).await.is_ok()
            },
            self.ask_application(&self.known, None),
        );
        without_certificate || without_key.is_ok()
    }
}
