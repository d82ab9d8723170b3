//! Asks Tyk and Garage whether they accept a credential, with the operator's own clients. Their write fence is closed.

use std::{sync::Arc, time::Duration};

use futures::{FutureExt, future::try_join_all};
use kube::Client;
use reqwest::Url;
use routewright_crds::GarageCluster;
use routewright_garage::{
    admin::{AdminErrorClass, AdminHttp},
    admin_access::{Access, HttpAccess},
    connect_only::HandleReason,
};
use routewright_tyk::{
    annotation::RecordedIds,
    client::{
        TykClient, TykError, TykErrorClass,
        http::{Limits, Pools, Wire},
    },
    contexts::{KubeConnector, KubeContexts},
    metrics::TykMeter,
    objects::Key,
    sync::{Connector, Contexts, Secrets},
    verdict::{Connection, Mode},
};
use serde_json::{Value, json};

use super::{fields::Fields, store::Gap, transport::exchange};

const LIMIT: Duration = Duration::from_secs(3);
/// Bounds the requests for a route with many APIs.
const MAX_LOOKUPS: usize = 8;
/// A lookup of an API that does not exist still needs a valid credential.
const ABSENT_ID: &str = "gwapi-00000000000000000000";

/// Returns the Service and port of a URL with a host such as `name.namespace.svc`.
pub fn parse_service_url(url: &str) -> Option<(Key, u16)> {
    let url = Url::parse(url).ok()?;
    match url.host_str()?.split('.').collect::<Vec<_>>().as_slice() {
        [name, namespace, "svc", ..] => Some((Key::new(*namespace, *name), url.port_or_known_default()?)),
        _ => None,
    }
}

fn unusable(error: TykError) -> Gap {
    Gap::Failed(error.message)
}

/// Returns the connection of a context, a client for it, and Tyk's version if that is known.
async fn connect_tyk(
    client: &Client,
    context: &Key,
) -> Result<(Arc<Connection>, Arc<dyn TykClient>, String), Gap> {
    let connection = KubeContexts(client.clone())
        .connection(context, Secrets::Anywhere)
        .await;
    let connection = connection.map_err(|error| match error.class {
        TykErrorClass::NoConnection => Gap::Refused {
            reason: "InvalidParameters",
            message: error.message,
        },
        _ => unusable(error),
    })?;
    let limits = Limits {
        connect: LIMIT,
        attempt: LIMIT,
        operation: LIMIT,
        attempts: 1,
        ..Limits::default()
    };
    let mut pools = Pools::new(None, limits).map_err(unusable)?;
    let mut version = String::new();
    if let Some(proxy) = find_proxy_path(&connection) {
        version = read_gateway_version(client, &proxy, &connection.url).await?;
        pools = pools.through(build_proxy_wire(client.clone(), proxy));
    }
    let connector = KubeConnector::new(
        client.clone(),
        Arc::new(pools),
        Arc::new(|| false),
        TykMeter::default(),
    );
    let tyk = connector.connect(&connection).await.map_err(unusable)?;
    Ok((connection, tyk, version))
}

pub(super) async fn read_tyk_configuration(client: &Client, context: &Key) -> Result<Value, Gap> {
    let (_, tyk, _) = connect_tyk(client, context).await?;
    tyk.read_configuration().await.map_err(unusable)
}

/// Looks up the recorded APIs of a route, or an absent API, in the Tyk of a context.
pub(super) async fn ask_tyk(client: &Client, context: &Key, recorded: &str) -> Result<Value, Gap> {
    let (connection, tyk, version) = connect_tyk(client, context).await?;
    let recorded = RecordedIds::parse(recorded);
    let here = recorded
        .places()
        .filter(|(place, _)| place.tyk == connection.digest());
    let ids: Vec<&str> = here
        .flat_map(|(_, ids)| ids)
        .map(String::as_str)
        .take(MAX_LOOKUPS)
        .collect();
    let asked = if ids.is_empty() {
        &[ABSENT_ID][..]
    } else {
        &ids[..]
    };
    let documents = try_join_all(asked.iter().map(|id| tyk.get(id))).await;
    let documents = documents.map_err(|error| match error.class {
        TykErrorClass::Denied => Gap::Refused {
            reason: "Unauthorized",
            message: error.message,
        },
        TykErrorClass::Refused => Gap::Refused {
            reason: "UnexpectedResponse",
            message: error.message,
        },
        _ => Gap::Unanswered(error.message),
    })?;
    let missing: Vec<_> = ids
        .iter()
        .zip(documents)
        .filter(|(_, found)| found.is_none())
        .map(|(id, _)| id)
        .collect();
    Ok(json!({
        "url": connection.url, "isDashboard": connection.mode == Mode::Dashboard, "version": version,
        "found": ids.len() - missing.len(), "missing": missing,
    }))
}

/// Returns the API server's proxy to a gateway inside the cluster. The proxy cannot serve a Dashboard, whose credential
/// needs the header `Authorization`. It is not used for HTTPS, because it verifies no certificate.
fn find_proxy_path(connection: &Connection) -> Option<String> {
    let (service, port) = parse_service_url(&connection.url)?;
    let (namespace, name) = (&service.namespace, &service.name);
    (connection.mode == Mode::OpenSource && connection.url.starts_with("http://"))
        .then(|| format!("/api/v1/namespaces/{namespace}/services/{name}:{port}/proxy"))
}

/// Asks `/hello` without a credential. This also tells the API server's refusals from Tyk's.
async fn read_gateway_version(client: &Client, proxy: &str, url: &str) -> Result<String, Gap> {
    let request = http::Request::get(format!("{proxy}/hello")).body(Vec::new());
    let request = request.map_err(|error| Gap::Failed(error.to_string()))?;
    let (status, body) = exchange(client, request, LIMIT).await.map_err(Gap::Unanswered)?;
    let answer: Value = serde_json::from_slice(&body).unwrap_or_default();
    let message = format!("{url}: {}", answer.text("message"));
    match (answer.text("kind"), status) {
        ("Status", 403) => Err(Gap::Forbidden("you may not get services/proxy".to_owned())),
        ("Status", 404) => Err(Gap::Refused {
            reason: "Unreachable",
            message,
        }),
        ("Status", _) if message.contains("no endpoints") || message.contains("no service port") => {
            Err(Gap::Refused {
                reason: "Unreachable",
                message,
            })
        }
        ("Status", _) => Err(Gap::Unanswered(message)),
        _ => Ok(answer.text("version").to_owned()),
    }
}

fn build_proxy_wire(client: Client, proxy: String) -> Wire {
    Arc::new(move |request: reqwest::Request| {
        let mut forwarded = http::Request::get(format!("{proxy}{}", request.url().path()));
        for (name, value) in request.headers() {
            forwarded = forwarded.header(name, value);
        }
        let client = client.clone();
        async move {
            let answer = match forwarded.body(Vec::new()) {
                Ok(request) => exchange(&client, request, LIMIT).await,
                Err(error) => Err(error.to_string()),
            };
            let (status, body) = answer.unwrap_or_else(|why| (502, why.into_bytes()));
            let mut response = http::Response::new(body);
            *response.status_mut() = status.try_into().unwrap_or(http::StatusCode::BAD_GATEWAY);
            Ok(response.into())
        }
        .boxed()
    })
}

/// Asks the Admin API of a GarageCluster, given as JSON, for a bucket.
pub(super) async fn ask_garage(client: &Client, cluster: &str) -> Result<Value, Gap> {
    let cluster: GarageCluster =
        serde_json::from_str(cluster).map_err(|error| Gap::Failed(error.to_string()))?;
    let http = AdminHttp::new(None).map_err(|error| Gap::Failed(error.to_string()))?;
    let access = HttpAccess::new(client.clone(), http, "cluster.local", Arc::new(|| false));
    let admin = access
        .admin(&cluster, true)
        .await
        .map_err(|verdict| match verdict.reason {
            HandleReason::TokenUnreadable => Gap::Failed(verdict.message),
            reason => Gap::Refused {
                reason: reason.as_str(),
                message: verdict.message,
            },
        })?;
    // Every token that is good for buckets may look one up; not every token may ask for the cluster's health.
    let lookup = tokio::time::timeout(LIMIT, admin.bucket_by_alias("routewright-check")).await;
    let error = match lookup.map_err(|_| Gap::Failed("the Admin API does not answer in time".to_owned()))? {
        Err(error) if error.class() != AdminErrorClass::NotFound => error,
        _ => return Ok("the Admin API accepts the token".into()),
    };
    let message = error.to_string();
    Err(match error.class() {
        AdminErrorClass::Unauthorized => Gap::Refused {
            reason: HandleReason::Unauthorized.as_str(),
            message,
        },
        AdminErrorClass::Garbage | AdminErrorClass::Redirect => Gap::Refused {
            reason: HandleReason::NotGarage.as_str(),
            message,
        },
        _ => Gap::Failed(message),
    })
}
