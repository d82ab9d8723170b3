//! The operator before a class, a Gateway and its Tyk, with readers of the route `shop/r`.

use std::time::Duration;

use fake_apiserver::{Call, Verb};
use routewright_tyk::{
    controllers,
    installation::markers::{ANNOTATION, FINALIZER},
    objects::{Fingerprint, Key},
    verdict::{Connection, Mode},
};
use serde_json::{Value, json};

use crate::{
    operator::{TykOperator, around_operator},
    support,
    tyks::Tyks,
};
pub(crate) use crate::{
    places::Kind,
    support::{NOTHING, OPERATOR},
    tyk_objects::*,
};

/// Where another Tyk is.
pub(crate) const OTHER: &str = "http://other.tyk.svc:8080";
/// The ConfigMap in `routewright` that records where contexts led.
pub(crate) const RECORD: &str = "routewright-tyk-places";

pub(crate) struct Bench(TykOperator);
around_operator!(Bench);

impl Bench {
    /// Tyk in memory, class, Gateway and Services; no route yet.
    pub(crate) async fn new() -> Self {
        Self::at(&Kind::Unbound).await
    }

    /// The same with another kind of Tyk.
    pub(crate) async fn at(place: &Kind) -> Self {
        let server = installed();
        server.namespace("routewright");
        server.edit(
            "OperatorContext",
            "tyk",
            "main",
            json!({"spec": {"env": {"mode": place.mode()}}}),
        );
        let options = support::tyk_options(controllers::Options {
            definitions: true,
            record: Some(Key::new("routewright", RECORD)),
            ..Default::default()
        });
        let mut operator = TykOperator::new(server, Tyks::start(place, URL).await, options);
        // No check for drift but those that a story waits for.
        operator.timings.check_every = Duration::from_secs(3_600);
        operator.timings.canary = Duration::from_secs(3_600);
        if matches!(place, Kind::Tyk(_)) {
            operator.timings.backoff.1 = Duration::from_secs(6);
        }
        operator.start();
        Self(operator)
    }

    /// With these routes, and what followed is past.
    pub(crate) async fn with(routes: impl IntoIterator<Item = Value>) -> Self {
        Self::at_with(&Kind::Unbound, routes).await
    }

    pub(crate) async fn at_with(place: &Kind, routes: impl IntoIterator<Item = Value>) -> Self {
        let mut bench = Self::at(place).await;
        for route in routes {
            bench.server.create(route);
        }
        bench.settle().await;
        bench.tyk.writes();
        bench.tyk.reads();
        bench
    }

    /// A further context that leads to a Tyk of the same kind.
    pub(crate) fn add_context(&self, name: &str, url: &str) {
        self.server.create(self.context(name, url));
    }

    pub(crate) fn context(&self, name: &str, url: &str) -> Value {
        let mut context = context(name, url);
        context["spec"]["env"]["mode"] = json!(self.tyk.kind().mode());
        context
    }

    /// From here on it is the process of another installation, beside the same Tyks.
    pub(crate) async fn become_(&mut self, controller: &str) {
        self.options.tyk.settings.controller_name = controller.to_owned();
        self.restart().await;
    }

    /// Waits until the operator is quiet, and returns its reads and writes of routes since the last call. A route whose retry
    /// is some seconds away keeps waiting.
    pub(crate) async fn settle(&mut self) -> Vec<String> {
        self.await_quiet().await;
        self.observe(Duration::ZERO).await
    }

    /// The same after a fixed time, for a story about timing.
    pub(crate) async fn observe(&mut self, time: Duration) -> Vec<String> {
        let mut calls = self.pass(time).await;
        calls
            .retain(|call| call.resource == "httproutes" && (call.verb.is_write() || call.verb == Verb::Get));
        lines(&calls)
    }

    /// Waits for the planted death of the process.
    pub(crate) async fn until_dead(&mut self) {
        support::eventually(&self.server, "the kill point", || {
            (self.server.is_killed() || self.tyk.is_dead()).then_some(())
        })
        .await;
        self.stop().await;
    }

    /// Waits for the longest delay of a retry, and settles. A real Tyk needs the real clock, and gets only the first retries.
    pub(crate) async fn retry(&mut self) -> Vec<String> {
        let seconds = if matches!(self.tyk.kind(), Kind::Tyk(_)) {
            10
        } else {
            360
        };
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        self.settle().await
    }

    /// Counts the reconciles of routes that have failed with this class.
    pub(crate) fn count_failures(&self, class: &str) -> f64 {
        let series = format!(
            r#"controller_runtime_reconcile_errors_total{{controller="tyk-httproute",class="{class}"}}"#
        );
        self.metric(&series).unwrap_or_default()
    }

    /// Whether no route is reconciled again by a timer.
    pub(crate) async fn has_no_retry(&mut self) -> bool {
        let series = r#"controller_runtime_reconcile_time_seconds_count{controller="tyk-httproute"}"#;
        let before = self.metric(series).unwrap();
        self.retry().await;
        self.metric(series) == Some(before)
    }

    /// Returns the expected annotation for these APIs in the first Tyk.
    pub(crate) fn remembers(&self, paths: &[&str]) -> Option<String> {
        let found = ids(paths);
        let short: Vec<&str> = found.iter().map(|id| id.trim_start_matches("gwapi-")).collect();
        let tyk = Connection {
            url: URL.into(),
            org: "o1".into(),
            mode: match self.tyk.kind().mode() {
                "pro" => Mode::Dashboard,
                _ => Mode::OpenSource,
            },
            context: Key::default(),
            fingerprint: Fingerprint(String::new()),
            fleet: Default::default(),
        }
        .digest();
        (!short.is_empty()).then(|| format!("tyk/main@{tyk}={}", short.join(",")))
    }

    pub(crate) fn edit(&self, change: Value) {
        self.server.edit("HTTPRoute", "shop", "r", change);
    }

    /// The route `shop/r`.
    pub(crate) fn route(&self) -> Option<Value> {
        self.server.get("HTTPRoute", "shop", "r")
    }

    /// `True/Accepted: message` of the n-th own entry; `-` without one.
    pub(crate) fn said(&self, type_: &str, n: usize) -> String {
        let route = self.route().unwrap_or_default();
        let own = route["status"]["parents"].as_array().cloned().unwrap_or_default();
        let own: Vec<Value> = own
            .into_iter()
            .filter(|entry| entry["controllerName"] == "routewright.dev/tyk")
            .collect();
        let conditions = own.get(n).and_then(|entry| entry["conditions"].as_array());
        let found = conditions.into_iter().flatten().find(|c| c["type"] == type_);
        found.map_or("-".to_owned(), |c| {
            let text = |field: &str| c[field].as_str().unwrap_or_default().to_owned();
            format!("{}/{}: {}", text("status"), text("reason"), text("message"))
        })
    }

    pub(crate) fn accepted(&self) -> String {
        self.said("Accepted", 0)
    }

    /// attachedRoutes of the first listener of `infra/edge`.
    pub(crate) fn attached(&self) -> u64 {
        let gateway = self.server.get("Gateway", "infra", "edge").unwrap();
        gateway["status"]["listeners"][0]["attachedRoutes"]
            .as_u64()
            .unwrap()
    }

    /// The places and ids in the annotation.
    pub(crate) fn annotation(&self) -> Option<String> {
        let text = self.whole_annotation()?;
        Some(text.split(";#").next().unwrap_or_default().to_owned())
    }

    /// The annotation with the digest of the documents behind it.
    pub(crate) fn whole_annotation(&self) -> Option<String> {
        let route = self.route()?;
        route["metadata"]["annotations"][ANNOTATION]
            .as_str()
            .map(str::to_owned)
    }

    pub(crate) fn has_finalizer(&self) -> bool {
        let route = self.route().unwrap_or_default();
        let list = route["metadata"]["finalizers"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        list.contains(&json!(FINALIZER))
    }

    /// Events about routes so far, `Warning Reason: note`.
    pub(crate) fn events(&self) -> Vec<String> {
        let text = |event: &Value, field: &str| event[field].as_str().unwrap_or_default().to_owned();
        let mut events = self.server.list("Event", "");
        events.retain(|event| event["regarding"]["kind"] == "HTTPRoute");
        let line = |e: &Value| format!("{} {}: {}", text(e, "type"), text(e, "reason"), text(e, "note"));
        events.iter().map(line).collect()
    }

    pub(crate) fn event(&self, reason: &str) -> Vec<String> {
        let of = |line: &String| {
            line.split_once(' ')
                .is_some_and(|(_, rest)| rest.starts_with(reason))
        };
        self.events().into_iter().filter(of).collect()
    }
}

/// The operator's writes and reads besides events, `PATCH(merge) httproutes/status r -> 200`.
pub(crate) fn lines(calls: &[Call]) -> Vec<String> {
    let own = calls
        .iter()
        .filter(|call| call.user == OPERATOR && call.resource != "events");
    own.map(|call| {
        let sub = match call.subresource.as_str() {
            "" => String::new(),
            sub => format!("/{sub}"),
        };
        let code = call.code().map_or("-".to_owned(), |code| code.to_string());
        format!("{} {}{sub} {} -> {code}", call.verb, call.resource, call.name)
    })
    .collect()
}

/// The id of an API of `shop/r` on `infra/edge`.
pub(crate) fn id(path: &str) -> String {
    let (route, gateway) = (Key::new("shop", "r"), Key::new("infra", "edge"));
    routewright_tyk::translate::identity_of(&route, &gateway, Some("a.example.com"), path)
}

/// Sorted ids of `shop/r`.
pub(crate) fn ids(paths: &[&str]) -> Vec<String> {
    let mut ids: Vec<String> = paths.iter().map(|p| id(p)).collect();
    ids.sort();
    ids
}
