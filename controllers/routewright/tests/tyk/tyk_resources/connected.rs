//! The condition Connected and the gauges of statuses: the whole operator with its own actors and clients, and the stand-in
//! for Tyk without a network.

use std::{sync::Arc, time::Duration};

use fake_apiserver::{Fault as ApiFault, Matcher, Times};
use routewright::app::Options;
use routewright_tyk::client::http::Wire;
use routewright_tyk_double::Fault;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::world::*;
use crate::{places::CREDENTIAL, support};

const CRD: &str = "operatorcontexts.tyk.tyk.io";
pub(crate) const CONNECTED: &str = "Connected True/Connected";
const UNREACHABLE: &str = "Connected False/Unreachable";
const HOUR: Duration = Duration::from_secs(3600);
/// Longer than the longest back-off.
const RETRY: Duration = Duration::from_secs(80);

/// A key of the Secret, a wrong value, the condition that follows, and words of its message.
pub(crate) const MISTAKES: [(&str, &str, &str, &str); 4] = [
    (
        "TYK_URL",
        "http://typo.web:8080",
        UNREACHABLE,
        "http://typo.web:8080 does not answer",
    ),
    (
        "TYK_AUTH",
        "open barley",
        "Connected False/Unauthorized",
        "TYK_AUTH",
    ),
    (
        "TYK_URL",
        "http://shop.web",
        "Connected False/UnexpectedResponse",
        "TYK_MODE",
    ),
    (
        "TYK_URL",
        "http://login.web",
        "Connected False/InvalidConnection",
        "redirect",
    ),
];

/// Only `tyk.web` is a Tyk. Two other hosts answer like a web server and like a login proxy.
fn add_other_hosts(tyk: Wire) -> Wire {
    Arc::new(move |request: reqwest::Request| {
        let reply = |status: u16| {
            reqwest::Response::from(http::Response::builder().status(status).body("<html>").unwrap())
        };
        let answer = match request.url().host_str().unwrap() {
            "tyk.web" => return tyk(request),
            "shop.web" => Ok(reply(404)),
            "login.web" => Ok(reply(302)),
            // A status is the only error that a test can build.
            _ => reply(503).error_for_status(),
        };
        Box::pin(std::future::ready(answer))
    })
}

impl Story {
    /// Starts the operator among those hosts, and returns its requests.
    async fn connect(&mut self, mut options: Options) -> Vec<String> {
        options.tyk.cluster = Some("cluster-1".into());
        self.options = options;
        self.wire = add_other_hosts(self.tyk.wire());
        self.take_calls();
        self.start();
        self.quiet().await
    }

    async fn begin_connected() -> Self {
        let mut site = Self::new(ready(), on()).await;
        site.connect(on()).await;
        site
    }

    /// Lets time pass, and returns the number of requests to the API server, watches aside, and to Tyk.
    async fn count_requests(&self, time: Duration) -> (usize, usize) {
        let mark = self.server.mark();
        self.tyk.handle(URL).forget_requests();
        sleep(time).await;
        let calls = self.server.calls_since(mark);
        let asked = calls
            .iter()
            .filter(|call| call.verb.is_read() || call.verb.is_write());
        (asked.count(), self.tyk.handle(URL).requests().len())
    }

    async fn set_secret(&self, key: &str, value: &str) {
        let change = json!({"data": {key: encode(value)}});
        self.server.edit("Secret", "web", "connection", change);
        sleep(Duration::from_secs(5)).await;
    }

    fn stop_tyk(&self) {
        self.tyk
            .handle(URL)
            .inject(Fault::on("", "/").drop_before().always());
    }

    fn status(&self, kind: &str, name: &str) -> Value {
        let namespace = if kind == "GatewayClass" { "" } else { "web" };
        self.server.get(kind, namespace, name).unwrap()["status"].clone()
    }

    fn connected(&self, kind: &str, name: &str) -> String {
        let mut all = conditions(&self.status(kind, name)).into_iter();
        all.find(|one| one.starts_with("Connected")).unwrap_or_default()
    }

    /// Returns Connected of the class and of its context.
    fn both(&self) -> [String; 2] {
        ["GatewayClass", "OperatorContext"].map(|kind| self.connected(kind, "tyk"))
    }

    /// Returns the events about a kind since `mark`, as `Type Reason`.
    fn events_about(&self, kind: &str, mark: fake_apiserver::Mark) -> Vec<String> {
        let calls = self.server.calls_since(mark);
        let about =
            |call: &&fake_apiserver::Call| call.body.as_ref().is_some_and(|b| b["regarding"]["kind"] == kind);
        calls
            .iter()
            .filter(about)
            .map(|call| support::short(call).replace("EVENT ", ""))
            .collect()
    }

    fn count(&self, gauge: &str, said: &str) -> f64 {
        let (condition, rest) = said.split_once(' ').unwrap();
        let (status, reason) = rest.split_once('/').unwrap();
        let labels = format!(r#"condition="{condition}",status="{status}",reason="{reason}""#);
        self.metric(&format!("tyk_{gauge}{{{labels}}}"))
            .unwrap_or_default()
    }
}

#[tokio::test(start_paused = true)]
async fn an_accepted_class_probes_tyk_once_and_then_costs_nothing() {
    let mut site = Story::new(ready(), on()).await;
    let mut lines = site.connect(on()).await;
    lines.retain(|line| line.contains("operatorcontexts") || line.contains("Connected"));
    lines.sort();
    let expected = [
        "APPLY operatorcontexts/status plane -> 200",
        "APPLY operatorcontexts/status tyk -> 200",
        "EVENT Normal Connected",
        "EVENT Normal Connected",
        "GET operatorcontexts tyk -> 200",
    ];
    assert_eq!(lines, expected);
    assert_eq!(
        (site.both(), site.tyk.handle(URL).requests().len()),
        ([CONNECTED; 2].map(String::from), 1)
    );
    // The context of a Gateway has no connection.
    assert_eq!(
        site.status("OperatorContext", "plane"),
        json!({"observedGeneration": 1})
    );
    // After the sweep for orphans, neither server gets a request.
    sleep(HOUR).await;
    assert_eq!(site.count_requests(HOUR * 5).await, (0, 0));
    // A restart probes again, and writes nothing.
    site.stop().await;
    assert_eq!(writes(&site.connect(on()).await), [""; 0]);
    assert_eq!(site.tyk.handle(URL).requests().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn each_mistake_in_the_secret_is_named_and_ends_with_its_correction() {
    let site = Story::begin_connected().await;
    let gateway = site.status("Gateway", "public");
    for (key, wrong, said, words) in MISTAKES {
        let mark = site.server.mark();
        site.set_secret(key, wrong).await;
        assert_eq!(site.both(), [said; 2]);
        for kind in ["GatewayClass", "OperatorContext"] {
            let text = message(&site.status(kind, "tyk"), "Connected");
            assert!(
                text.starts_with("OperatorContext web/tyk: ") && text.contains(words),
                "{text}"
            );
            assert!(
                !text.contains("open ") && !text.contains(CREDENTIAL),
                "the credential: {text}"
            );
        }
        assert_eq!(
            conditions(&site.status("GatewayClass", "tyk"))[0],
            "Accepted True/Accepted"
        );
        assert_eq!(site.status("Gateway", "public"), gateway);
        assert_eq!(
            (site.count("classes", said), site.count("classes", CONNECTED)),
            (1.0, 0.0)
        );
        let right = if key == "TYK_URL" {
            "http://tyk.web:8080"
        } else {
            CREDENTIAL
        };
        site.set_secret(key, right).await;
        assert_eq!(site.both(), [CONNECTED; 2]);
        let warning = said.replace("Connected False/", "Warning ");
        for kind in ["GatewayClass", "OperatorContext"] {
            assert_eq!(
                site.events_about(kind, mark),
                [warning.as_str(), "Normal Connected"]
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_tyk_that_starts_late_is_found_with_back_off_and_without_further_writes() {
    let mut site = Story::new(ready(), on()).await;
    site.stop_tyk();
    site.connect(on()).await;
    assert_eq!(site.both(), [UNREACHABLE; 2]);
    // Until the sweep for orphans starts, only the probes ask: each with three attempts, after waits that double up to 60 s.
    let (api_server, tyk) = site.count_requests(Duration::from_secs(200)).await;
    assert!(api_server == 0 && (15..=30).contains(&tyk), "{api_server} {tyk}");
    let mark = site.server.mark();
    sleep(HOUR).await;
    assert!(site.server.writes_since(mark).is_empty());
    site.tyk.handle(URL).clear_faults();
    sleep(RETRY).await;
    assert_eq!(site.both(), [CONNECTED; 2]);
}

#[tokio::test(start_paused = true)]
async fn an_error_text_that_varies_is_written_once_and_a_lasting_one_replaces_it() {
    let mut site = Story::new(ready(), on()).await;
    // Each probe makes three attempts.
    for n in 0..12 {
        site.tyk.handle(URL).inject(
            Fault::on("GET", "/tyk/apis/oas/")
                .status(502, &format!("request {n}"))
                .times(3),
        );
    }
    site.tyk.handle(URL).inject(
        Fault::on("GET", "/tyk/apis/oas/")
            .status(500, "Redis is away")
            .always(),
    );
    site.connect(on()).await;
    let text = || message(&site.status("GatewayClass", "tyk"), "Connected");
    assert_eq!(site.count_requests(Duration::from_secs(200)).await.0, 0);
    assert!(text().ends_with("request 0"), "{}", text());
    sleep(HOUR).await;
    assert!(text().ends_with("Redis is away"), "{}", text());
}

#[tokio::test(start_paused = true)]
async fn the_condition_follows_what_the_drift_checks_find() {
    let site = Story::begin_connected().await;
    assert_eq!(site.metric(r#"tyk_last_sync_timestamp_seconds{mode="ce"}"#), None);
    site.server.create(route("shop"));
    sleep(RETRY).await;
    assert!(site.metric(r#"tyk_last_sync_timestamp_seconds{mode="ce"}"#) > Some(1e9));
    site.stop_tyk();
    sleep(RETRY).await;
    assert_eq!(site.both(), [UNREACHABLE; 2]);
    site.tyk.handle(URL).clear_faults();
    sleep(RETRY).await;
    assert_eq!(site.both(), [CONNECTED; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_tyk_that_fails_only_its_reloads_stays_connected() {
    let site = Story::begin_connected().await;
    let mark = site.server.mark();
    site.tyk
        .handle(URL)
        .inject(Fault::on("GET", "/tyk/reload").drop_before().always());
    site.server.create(route("shop"));
    sleep(Duration::from_secs(600)).await;
    assert_eq!(site.count("routes", "Accepted False/TranslationFailed"), 1.0);
    assert_eq!(site.events_about("GatewayClass", mark), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_failure_of_the_api_server_is_not_blamed_on_tyk() {
    let mut site = Story::new(ready(), on()).await;
    let reads = Matcher::verb(fake_apiserver::Verb::Get).resource("operatorcontexts");
    site.server.fault(reads, ApiFault::Status(503), Times::Always);
    let mark = site.server.mark();
    site.connect(on()).await;
    sleep(RETRY).await;
    assert_eq!(site.both(), ["", ""]);
    site.server.clear_faults();
    sleep(RETRY).await;
    assert_eq!(site.events_about("OperatorContext", mark), ["Normal Connected"]);
}

#[tokio::test(start_paused = true)]
async fn a_follower_never_probes_and_a_new_leader_does() {
    let site = Story::begin_connected().await;
    site.app().context.leadership.set(false);
    site.stop_tyk();
    assert_eq!(site.count_requests(HOUR).await.1, 0);
    site.app().context.leadership.set(true);
    sleep(RETRY).await;
    assert_eq!(site.both(), [UNREACHABLE; 2]);
}

#[tokio::test(start_paused = true)]
async fn the_condition_goes_with_its_cause() {
    let site = Story::begin_connected().await;
    let mark = site.server.mark();
    site.server.delete("Secret", "web", "connection");
    sleep(RETRY).await;
    assert_eq!(site.both(), ["", "Connected False/InvalidConnection"]);
    let text = message(&site.status("OperatorContext", "tyk"), "Connected");
    assert!(text.contains("Secret web/connection does not exist"), "{text}");
    assert!(
        site.events_about("GatewayClass", mark)
            .contains(&"Normal ConnectedRemoved".to_owned())
    );
    // When no class names the context, then only another controller's condition and fields stay.
    let theirs = json!({"type": "Theirs", "status": "True", "reason": "Theirs", "message": "",
                        "lastTransitionTime": "2026-01-01T00:00:00Z"});
    let mut status = site.status("OperatorContext", "tyk");
    status["conditions"].as_array_mut().unwrap().push(theirs.clone());
    status["linked_api_definitions"] = json!([{"name": "a"}]);
    site.server.set_status("OperatorContext", "web", "tyk", status);
    let elsewhere = json!({"spec": {"parametersRef": {"name": "elsewhere"}}});
    site.server.edit("GatewayClass", "", "tyk", elsewhere);
    sleep(RETRY).await;
    let rest =
        json!({"conditions": [theirs], "linked_api_definitions": [{"name": "a"}], "observedGeneration": 1});
    assert_eq!(site.status("OperatorContext", "tyk"), rest);
}

#[tokio::test(start_paused = true)]
async fn a_context_of_another_installation_keeps_its_condition() {
    let site = Story::begin_connected().await;
    site.set_secret("TYK_AUTH", "open barley").await;
    let mut other = class();
    other["metadata"]["name"] = json!("other");
    other["spec"]["controllerName"] = json!("example.org/second");
    site.server.create(other);
    sleep(RETRY).await;
    // Two installations share the context, so its message has no part in which they could differ.
    let shared = site.status("OperatorContext", "tyk");
    assert!(!message(&shared, "Connected").contains("Cause"), "{shared}");
    site.server.delete("Gateway", "web", "public");
    site.server.delete("GatewayClass", "", "tyk");
    sleep(RETRY).await;
    assert_eq!(site.status("OperatorContext", "tyk"), shared);
    site.server.delete("GatewayClass", "", "other");
    sleep(RETRY).await;
    assert_eq!(site.connected("OperatorContext", "tyk"), "");
}

#[tokio::test(start_paused = true)]
async fn a_crd_without_conditions_gets_events_and_no_status_write() {
    let mut site = Story::new(ready(), on()).await;
    let ours = site.server.get("CustomResourceDefinition", "", CRD).unwrap()["spec"].clone();
    let mut theirs = ours.clone();
    theirs["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["status"] = json!({"type": "object", "properties": {"linked_api_definitions": {"type": "array", "items": {"type": "string"}}}});
    site.server
        .edit("CustomResourceDefinition", "", CRD, json!({"spec": theirs}));
    let mark = site.server.mark();
    site.connect(on()).await;
    site.set_secret("TYK_AUTH", "open barley").await;
    sleep(HOUR).await;
    assert_eq!(site.both(), ["Connected False/Unauthorized", ""]);
    assert_eq!(
        site.events_about("OperatorContext", mark),
        ["Normal Connected", "Warning Unauthorized"]
    );
    let lines = support::lines(&site.server.calls_since(mark));
    assert!(
        !lines.iter().any(|line| line.contains("operatorcontexts/status")),
        "{lines:?}"
    );
    // When the CRD is replaced, then the condition follows without a restart.
    site.set_secret("TYK_AUTH", CREDENTIAL).await;
    site.server
        .edit("CustomResourceDefinition", "", CRD, json!({"spec": ours}));
    sleep(RETRY).await;
    assert_eq!(site.both(), [CONNECTED; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_class_shows_the_data_plane_that_fails() {
    let mut site = Story::new(ready(), on()).await;
    let env = json!({"mode": "ce", "url": "http://typo.web:8080", "auth": CREDENTIAL});
    site.server.create(context("second", json!({"env": env})));
    let planes = |list: Value| json!({"spec": {"dataPlanes": list}});
    let entry = json!([{"gateways": ["web/private"], "contextName": "second"}]);
    site.server.edit("OperatorContext", "web", "tyk", planes(entry));
    site.connect(with_extensions("data-planes")).await;
    assert_eq!(site.both(), [UNREACHABLE, CONNECTED]);
    assert_eq!(site.connected("OperatorContext", "second"), UNREACHABLE);
    let text = message(&site.status("GatewayClass", "tyk"), "Connected");
    assert!(text.starts_with("OperatorContext web/second"), "{text}");
    site.server
        .edit("OperatorContext", "web", "tyk", planes(Value::Null));
    sleep(RETRY).await;
    assert_eq!(site.both(), [CONNECTED; 2]);
    assert_eq!(site.connected("OperatorContext", "second"), "");
}

#[tokio::test(start_paused = true)]
async fn gauges_count_our_gateways_and_routes_by_reason() {
    let site = Story::begin_connected().await;
    let mut lost = route("lost");
    lost["spec"]["rules"][0]["backendRefs"][0]["name"] = json!("missing");
    // Another controller's Gateway and entry do not count.
    let mut theirs = gateway();
    theirs["metadata"]["name"] = json!("theirs");
    theirs["spec"]["gatewayClassName"] = json!("other");
    theirs["status"] = site.status("Gateway", "public");
    let mut foreign = route("foreign");
    foreign["spec"]["parentRefs"][0]["name"] = json!("theirs");
    foreign["status"] = json!({"parents": [{"controllerName": "example.org/other", "parentRef": {"name": "theirs"},
        "conditions": theirs["status"]["conditions"]}]});
    for object in [route("shop"), lost, theirs, foreign] {
        support::put(&site.server, object);
    }
    sleep(RETRY).await;
    let counts = || {
        [
            site.count("gateways", "Programmed True/Programmed"),
            site.count("routes", "Accepted True/Accepted"),
            site.count("routes", "ResolvedRefs False/BackendNotFound"),
        ]
    };
    assert_eq!(counts(), [1.0, 2.0, 1.0]);
    site.server.delete("HTTPRoute", "web", "lost");
    sleep(RETRY).await;
    assert_eq!(counts(), [1.0, 1.0, 0.0]);
    site.server.delete("Gateway", "web", "public");
    sleep(RETRY).await;
    assert_eq!(counts(), [0.0; 3]);
}
