//! Given these objects, then this status: every condition and reason of the page "Conditions, reasons, events", through
//! all controllers to what is written. The rows and the tables of the page are compared, so that neither can have a
//! reason that the other lacks; that the page has what the program can say is shown by `controllers/routewright/tests/pure/docs.rs`.

use std::sync::Arc;

use fake_apiserver::ApiServer;
use routewright::app::Options;
use routewright_tyk::{client::http::Wire, controllers};
use serde_json::{Value, json};

use super::{contents::certificate, world::*};
use crate::support;
use objects::*;

mod around;
mod extended;
mod objects;
mod page;
mod platform;
mod protocols;
mod routes;

/// Where a status is read: the kind and name of an object, and the part of its status.
#[derive(Clone, Copy)]
enum At {
    Class(&'static str),
    Gateway(&'static str),
    Listener(&'static str, &'static str),
    ListenerSet(&'static str),
    /// The n-th own entry of `status.parents`.
    Parent(&'static str, usize),
    Definition(&'static str),
}

impl At {
    /// The table of the page that has its rows.
    fn table(self) -> &'static str {
        match self {
            Self::Class(_) => "gatewayclass",
            Self::Gateway(_) => "gateway",
            Self::Listener(..) => "listener",
            Self::ListenerSet(_) => "listenerset",
            Self::Parent(..) => "httproute",
            Self::Definition(_) => "definition",
        }
    }

    fn status(self, server: &ApiServer) -> Value {
        let get = |kind: &str, namespace: &str, name: &str| {
            let object = server.get(kind, namespace, name);
            object.unwrap_or_else(|| panic!("no {kind} {name}"))["status"].clone()
        };
        match self {
            Self::Class(name) => get("GatewayClass", "", name),
            Self::Gateway(name) => get("Gateway", "web", name),
            Self::ListenerSet(name) => get("ListenerSet", "web", name),
            Self::Definition(name) => get("TykOasApiDefinition", "web", name),
            Self::Listener(gateway, listener) => {
                let status = get("Gateway", "web", gateway);
                let list = status["listeners"].as_array().cloned().unwrap_or_default();
                let found = list.into_iter().find(|entry| entry["name"] == listener);
                found.unwrap_or_default()
            }
            Self::Parent(route, n) => get("HTTPRoute", "web", route)["parents"][n].clone(),
        }
    }
}

/// A row: given these objects beside the platform, then the status at this place says exactly this, and the message of
/// its first condition that is out of order holds these words: object, field, way out.
struct Row {
    given: Vec<Value>,
    at: At,
    says: &'static [&'static str],
    words: &'static [&'static str],
}

fn row(
    given: impl IntoIterator<Item = Value>,
    at: At,
    says: &'static [&'static str],
    words: &'static [&'static str],
) -> Row {
    Row {
        given: given.into_iter().collect(),
        at,
        says,
        words,
    }
}

/// The condition that a row's words are about: the first that says that something is the matter.
fn remarkable(says: &[&str]) -> Option<String> {
    let fine = |said: &&&str| {
        let (type_, rest) = said.split_once(' ').unwrap();
        rest.split_once('/').unwrap().1 == type_ && rest.starts_with("True")
    };
    let found = says.iter().find(|said| !fine(said))?;
    Some(found.split(' ').next().unwrap().to_owned())
}

const FINE: [&str; 3] = [
    "Accepted True/Accepted",
    "ResolvedRefs True/ResolvedRefs",
    "Programmed True/Programmed",
];
const SERVED: [&str; 2] = ["Accepted True/Accepted", "ResolvedRefs True/ResolvedRefs"];

/// Leads to a Tyk that refuses the document of one route.
fn refuse_one_route(tyk: Wire) -> Wire {
    Arc::new(move |request: reqwest::Request| {
        let body = request
            .body()
            .and_then(reqwest::Body::as_bytes)
            .unwrap_or_default();
        if !String::from_utf8_lossy(body).contains("r-refused-by-tyk") {
            return tyk(request);
        }
        let refusal = http::Response::builder()
            .status(400)
            .body(r#"{"status":"error","message":"what Tyk says"}"#);
        Box::pin(std::future::ready(Ok(refusal.unwrap().into())))
    })
}

/// Starts the operator on these objects and waits until it has said all; then the rows hold.
async fn hold(server: ApiServer, options: &Options, rows: &[Row]) {
    server.create(certificate("web", "good"));
    server.create(certificate("storage", "good"));
    for object in rows.iter().flat_map(|row| &row.given) {
        server.create(object.clone());
    }
    let mut story = Story::new(server.clone(), options.clone()).await;
    story.wire = refuse_one_route(story.tyk.wire());
    story.start();
    story.await_quiet().await;
    let mut wrong = Vec::new();
    for row in rows {
        let status = row.at.status(&server);
        let mut said = conditions(&status);
        // Nearly every prefix meets a limit, so only the row about limits names that condition.
        said.retain(|one| {
            !one.starts_with(routewright_tyk::model::LIMITED) || row.says.contains(&one.as_str())
        });
        if said != row.says {
            wrong.push(format!("{status:#}\nsays {said:?}\nnot  {:?}", row.says));
            continue;
        }
        let Some(type_) = remarkable(row.says).or(row.words.first().map(|_| "Accepted".to_owned())) else {
            continue;
        };
        assert!(!row.words.is_empty(), "{:?}: no word about {type_}", row.says);
        let message = message(&status, &type_);
        for word in row.words.iter().filter(|word| !message.contains(**word)) {
            wrong.push(format!("{type_}: {message:?} lacks {word:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
    story.stop().await;
}

/// All rows of the world in which Gateway API on Tyk is on.
fn served_rows() -> Vec<Row> {
    [
        platform::classes(),
        platform::gateways(),
        platform::listeners(),
        routes::routes(),
        routes::definitions(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn unknown_bundle_rows() -> Vec<Row> {
    vec![row(
        [],
        At::Class("tyk"),
        &[
            "Accepted True/Accepted",
            "SupportedVersion False/UnsupportedVersion",
            "Connected True/Connected",
        ],
        &[
            "gateways.gateway.networking.k8s.io: v1.99.0",
            "known are v1.2 to v1.7",
        ],
    )]
}

fn switched_off_rows() -> Vec<Row> {
    vec![row(
        [without_map("d-off", route_target("r"))],
        At::Definition("d-off"),
        &["Accepted Unknown/GatewayAPIUnavailable"],
        &["--enable-tyk"],
    )]
}

#[tokio::test(start_paused = true)]
async fn given_these_objects_then_this_status() {
    hold(ready(), &on(), &served_rows()).await;
}

#[tokio::test(start_paused = true)]
async fn given_extensions_then_this_status() {
    let server = ready();
    install_listener_sets(&server);
    hold(server, &with_extensions("all"), &extended::rows()).await;
}

#[tokio::test(start_paused = true)]
async fn given_tls_settings_or_a_grpc_route_then_this_status() {
    let server = ready();
    super::protocols::install_kinds(&server);
    hold(
        server,
        &with_extensions("all,grpc-routes,backend-tls"),
        &protocols::rows(),
    )
    .await;
}

#[tokio::test(start_paused = true)]
async fn given_a_bundle_that_is_not_known_then_this_status() {
    let server = ready();
    let bundle =
        json!({"metadata": {"annotations": {"gateway.networking.k8s.io/bundle-version": "v1.99.0"}}});
    let crd = "gateways.gateway.networking.k8s.io";
    server.edit("CustomResourceDefinition", "", crd, bundle);
    hold(server, &on(), &unknown_bundle_rows()).await;
}

#[tokio::test(start_paused = true)]
async fn given_gateway_api_on_tyk_switched_off_then_this_status() {
    let options = Options {
        tyk: controllers::Options {
            definitions: true,
            ..Default::default()
        },
        ..support::options()
    };
    hold(ready(), &options, &switched_off_rows()).await;
}
