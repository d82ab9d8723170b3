//! The clients of the process: kube's own retry is off (back-off is the hub's and the Retry layer's), requests are
//! counted, writes pass the guard.

use std::time::Duration;

use http::{Request, Response};
use kube::{
    Client, Config,
    client::{Body, ClientBuilder},
};
use tower::util::BoxService;

use super::{
    transport::{build_probing, limit_reads},
    write_guard::WriteGuard,
};
use crate::{metrics::Metrics, refusal::RetryAfterLayer};

/// A server that does not go on reading for this long is given up.
const WRITE_LIMIT: Duration = Duration::from_secs(15);
const CONNECT_LIMIT: Duration = Duration::from_secs(5);

/// Clients for watches and discovery, and for everything else. The lease has its own, see
/// [`super::leadership::lease_client`].
#[derive(Clone)]
pub struct Clients {
    /// For the hub and for presence.
    pub watch: Client,
    /// For reads and guarded writes.
    pub api: Client,
}

/// One client for both, e.g. of an API server inside a test.
impl From<Client> for Clients {
    fn from(client: Client) -> Self {
        Self {
            watch: client.clone(),
            api: client,
        }
    }
}

impl Clients {
    /// Counts and guards the requests of an existing client.
    pub fn around(client: Client, metrics: &Metrics, guard: &WriteGuard) -> Self {
        let counted = rebuild(client)
            .with_layer(&RetryAfterLayer)
            .with_layer(&metrics.api_layer());
        guard
            .pause_writes(counted.with_layer(&guard.layer()).build())
            .into()
    }

    /// Clients of one configuration.
    ///
    /// # Errors
    /// A configuration that gives no client.
    pub fn new(config: &Config, metrics: &Metrics, guard: &WriteGuard) -> Result<Self, kube::Error> {
        let mut config = config.clone();
        config.default_retry = false;
        config.connect_timeout = Some(CONNECT_LIMIT);
        config.write_timeout = Some(WRITE_LIMIT);
        config.read_timeout = None;
        // First, because kube's builder installs the TLS provider of the process.
        let api = ClientBuilder::try_from(config.clone())?.with_layer(&tower::layer::layer_fn(limit_reads));
        let [api, watch] = [api, build_probing(config)?].map(|client| {
            let counted = client
                .with_layer(&RetryAfterLayer)
                .with_layer(&metrics.api_layer());
            // Outermost, so that a refused write is not counted.
            counted.with_layer(&guard.layer()).build()
        });
        let api = guard.pause_writes(api);
        Ok(Self { watch, api })
    }
}

/// Starts a client that sends through an existing one.
pub(crate) fn rebuild(
    client: Client,
) -> ClientBuilder<BoxService<Request<Body>, Response<Body>, kube::Error>> {
    let namespace = client.default_namespace().to_owned();
    let send = tower::service_fn(move |request| {
        let client = client.clone();
        async move { client.send(request).await }
    });
    ClientBuilder::new(BoxService::new(send), namespace)
}

#[cfg(test)]
mod tests {
    use std::sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    };

    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::{Api, api::PostParams};
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::run::{Leadership, probes, transport::READ_LIMIT};

    #[tokio::test]
    async fn a_write_into_a_silent_connection_ends() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let config = Config::new(
            format!("http://{}", listener.local_addr().unwrap())
                .parse()
                .unwrap(),
        );
        let guard = WriteGuard::new(Leadership::fixed(true));
        let clients = Clients::new(&config, &Metrics::new("op"), &guard).unwrap();
        let api: Api<ConfigMap> = Api::namespaced(clients.api, "ns");
        let write =
            tokio::spawn(async move { api.create(&PostParams::default(), &ConfigMap::default()).await });
        let (connection, _) = listener.accept().await.unwrap();
        connection.readable().await.unwrap();
        tokio::time::pause();
        let ended = tokio::time::timeout(2 * READ_LIMIT, write).await;
        assert!(matches!(ended, Ok(Ok(Err(_)))), "{ended:?}");
    }

    #[tokio::test]
    async fn a_failing_request_is_asked_once_counted_once_and_a_refused_write_not_at_all() {
        let asked = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&asked);
        let router = axum::Router::new().fallback(move || {
            count.fetch_add(1, Ordering::Relaxed);
            async { axum::http::StatusCode::SERVICE_UNAVAILABLE }
        });
        let stop = CancellationToken::new();
        let server = probes::Endpoint::open("test", ([127, 0, 0, 1], 0).into())
            .await
            .unwrap()
            .serve(router, stop);
        let config = Config::new(format!("http://{}", server.address).parse().unwrap());
        let (metrics, leadership) = (Metrics::new("op"), Leadership::fixed(true));
        let clients = Clients::new(&config, &metrics, &WriteGuard::new(leadership.clone())).unwrap();
        for client in [&clients.watch, &clients.api] {
            let api: Api<ConfigMap> = Api::namespaced(client.clone(), "ns");
            leadership.set(true);
            api.get("a").await.unwrap_err();
            api.create(&PostParams::default(), &ConfigMap::default())
                .await
                .unwrap_err();
            leadership.set(false);
            api.get("a").await.unwrap_err();
            api.create(&PostParams::default(), &ConfigMap::default())
                .await
                .unwrap_err();
        }
        assert_eq!(asked.load(Ordering::Relaxed), 6);
        let text = metrics.encode();
        assert!(
            text.contains(r#"op_api_requests_total{verb="get",kind="configmaps",code="503"} 4"#),
            "{text}"
        );
        assert!(
            text.contains(r#"op_api_requests_total{verb="create",kind="configmaps",code="503"} 2"#),
            "{text}"
        );
    }
}
