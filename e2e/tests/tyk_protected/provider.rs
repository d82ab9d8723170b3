//! An OpenID provider in a Pod, and a user who logs in there. The provider is the example server of the library zitadel/oidc, with
//! its own users and clients. It makes a new signing key at each start.

use std::net::SocketAddr;

use reqwest::{RequestBuilder, Url, redirect::Policy};
use routewright_e2e::base::{net::Forward, wait};
use routewright_e2e::scenario::stage::SOON;
use routewright_e2e::tools::{Part, image};
use routewright_e2e::{Cluster, Result};
use serde_json::Value;

const PORT: u16 = 9_998;
/// The test reads the code from the redirect to this address, and sends nothing there.
const CALLBACK: &str = "http://localhost:9999/auth/callback";
/// The login names of the subjects `id1` and `id2`.
pub(super) const USERS: [&str; 2] = ["test-user@localhost", "test-user2"];

pub(super) struct Provider {
    cluster: &'static Cluster,
    namespace: String,
    entrance: Forward,
    client: reqwest::Client,
    pub(super) issuer: String,
    /// The URL of its keys inside the cluster.
    pub(super) jwks_uri: String,
}

async fn send(request: RequestBuilder) -> Result<reqwest::Response, String> {
    let answer = request.send().await.and_then(reqwest::Response::error_for_status);
    answer.map_err(|error| error.to_string())
}

impl Provider {
    pub(super) async fn start(cluster: &'static Cluster, namespace: &str) -> Result<Self> {
        cluster.load_part(Part::OpenIdProvider).await?;
        let kubectl = |words: &str| cluster.kubectl(["-n", namespace].into_iter().chain(words.split(' ')));
        kubectl(&format!(
            "create deployment login --image={} --port={PORT}",
            image::OPENID_PROVIDER
        ))?;
        kubectl("expose deployment login")?;
        cluster.rollout(namespace, "deploy/login").await?;
        let address = kubectl("get service login -o jsonpath={.spec.clusterIP}")?
            .trim()
            .parse()
            .unwrap();
        let client = reqwest::Client::builder()
            .no_proxy()
            .redirect(Policy::none())
            .pool_max_idle_per_host(0)
            .timeout(SOON / 10);
        let mut provider = Self {
            cluster,
            namespace: namespace.to_owned(),
            entrance: Forward::open(&cluster.own_node()?.netns()?, 0, SocketAddr::new(address, PORT))?,
            client: client.build().unwrap(),
            issuer: String::new(),
            jwks_uri: String::new(),
        };
        let described = provider.fetch("/.well-known/openid-configuration").await?;
        let keys = Url::parse(described["jwks_uri"].as_str().unwrap()).unwrap();
        provider.issuer = described["issuer"].as_str().unwrap().to_owned();
        provider.jwks_uri = format!("http://login.{namespace}.svc:{PORT}{}", keys.path());
        Ok(provider)
    }

    fn locate(&self, target: &str) -> String {
        format!("http://{}{target}", self.entrance.local())
    }

    async fn fetch(&self, target: &str) -> Result<Value> {
        wait::eventually(target, SOON, || async {
            let answer = send(self.client.get(self.locate(target))).await?;
            answer.json().await.map_err(|error| error.to_string())
        })
        .await
    }

    fn post_form(&self, target: &str, form: String) -> RequestBuilder {
        let request = self.client.post(self.locate(target)).body(form);
        request.header("Content-Type", "application/x-www-form-urlencoded")
    }

    /// Returns the value of a parameter in the redirect that answers a request.
    async fn read_redirect(request: RequestBuilder, parameter: &str) -> Result<String, String> {
        let answer = send(request).await?;
        let location = answer
            .headers()
            .get("Location")
            .and_then(|text| text.to_str().ok());
        let target = location.and_then(|text| answer.url().join(text).ok());
        let found = target.and_then(|url| {
            Some(
                url.query_pairs()
                    .find(|(name, _)| name == parameter)?
                    .1
                    .into_owned(),
            )
        });
        found.ok_or_else(|| format!("no redirect with {parameter}: {answer:?}"))
    }

    /// Runs the flow with an authorization code, and returns the ID token as a credential. Its audience is `application`, which is
    /// `web` or `api`.
    pub(super) async fn log_in(&self, user: &str, application: &str) -> Result<String> {
        wait::eventually("a login", SOON, || async {
            let query =
                format!("client_id={application}&response_type=code&scope=openid&redirect_uri={CALLBACK}");
            let start = self.client.get(self.locate(&format!("/auth?{query}")));
            let id = Self::read_redirect(start, "authRequestID").await?;
            let login = self.post_form(
                "/login/username",
                format!("id={id}&username={user}&password=verysecure"),
            );
            let id = Self::read_redirect(login, "id").await?;
            let end = self.client.get(self.locate(&format!("/auth/callback?id={id}")));
            let code = Self::read_redirect(end, "code").await?;
            let exchange = self.post_form(
                "/oauth/token",
                format!("grant_type=authorization_code&code={code}&redirect_uri={CALLBACK}"),
            );
            let answer = send(exchange.basic_auth(application, Some("secret"))).await?;
            let tokens: Value = answer.json().await.map_err(|error| error.to_string())?;
            Ok(format!(
                "Bearer {}",
                tokens["id_token"].as_str().ok_or("no ID token")?
            ))
        })
        .await
    }

    /// Returns when the provider publishes another key in place of the present one.
    pub(super) async fn replace_key(&self) -> Result<()> {
        let old = self.fetch("/keys").await?;
        self.cluster
            .kubectl(["-n", &self.namespace, "delete", "pods", "-l", "app=login"])?;
        assert_ne!(self.fetch("/keys").await?, old);
        Ok(())
    }
}
