//! An operator and an API server in trouble: flow control, dead connections, slow lists, a Role that goes and comes back,
//! and a CRD that is upgraded.

use crate::common;

use std::{
    io::{PipeReader, Read as _},
    sync::Mutex,
    time::Duration,
};

use common::{SITE, Site, USER, of_operator, server, site};
use fake_apiserver::{ApiServer, Fault, Matcher, RuleId, Times, Verb};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Config};
use reconcile_kit::{
    cache::{Origin, Scope, Selector, WatchHub},
    metrics::Metrics,
    operator::Running,
    prelude::*,
    run::{Clients, Leadership, WriteGuard},
};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    time::sleep,
};
use tracing::subscriber::DefaultGuard;

const SECOND: Duration = Duration::from_secs(1);
const CONTRACT: StatusContract = StatusContract {
    fields: &["place"],
    ..StatusContract::apply("lab-status", &["Ready"])
};

/// Copies the text of a site into its status.
struct Echo;

impl Controller for Echo {
    const NAME: &'static str = "echo";
    type Object = Site;
    type Plan = ();
    type Done = ();

    async fn plan(&self, _: &Request<Site>) -> Result<Plan<()>, ReconcileError> {
        Ok(Plan::new(()))
    }

    fn report(&self, site: &Site, _: End<'_, Self>) -> Report {
        Report::new(Outcome::Done)
            .condition(Condition::new("Ready", true, "Fine", ""))
            .field(
                "place",
                StatusField::Set(json!({"text": site.spec.text, "kind": "K"})),
            )
    }
}

fn connect(server: &ApiServer) -> Operator {
    let operator = Operator::builder("lab", "example.org").connect(server.client_as(USER));
    operator.unwrap()
}

/// Starts an operator, and waits until it has reported on the site `a`.
async fn start(server: &ApiServer, operator: Operator) -> Running {
    server.create(site("a", "", "one"));
    let running = operator.controller(Echo).status(CONTRACT).start().unwrap();
    sleep(60 * SECOND).await;
    assert_eq!(place(server, "a")["kind"], "K");
    running
}

fn place(server: &ApiServer, name: &str) -> Value {
    server.get("Site", "shop", name).unwrap()["status"]["place"].clone()
}

fn set_text(server: &ApiServer, text: &str) {
    server.edit("Site", "shop", "a", json!({"spec": {"text": text}}));
}

/// The warnings of this thread, of all crates.
struct Warnings(PipeReader, DefaultGuard);

impl Warnings {
    fn start() -> Self {
        // With a single subscriber, tracing asks only the thread that first reaches a log call, which may be another test's.
        std::mem::forget(tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new()));
        let (reader, writer) = std::io::pipe().unwrap();
        let lines = tracing_subscriber::fmt().with_max_level(tracing::Level::WARN);
        let lines = lines.with_writer(Mutex::new(writer)).finish();
        Self(reader, tracing::subscriber::set_default(lines))
    }

    fn finish(self) -> Vec<String> {
        let Self(mut reader, guard) = self;
        tracing::warn!("end");
        drop(guard);
        // A span may keep the writer open, so the last line marks the end.
        let mut text = String::new();
        while !text.ends_with("end\n") {
            let mut part = [0; 4096];
            let length = reader.read(&mut part).unwrap();
            text.push_str(&String::from_utf8_lossy(&part[..length]));
        }
        let mut lines: Vec<_> = text.lines().map(str::to_owned).collect();
        lines.pop();
        lines
    }
}

#[tokio::test(start_paused = true)]
async fn each_kind_of_request_waits_as_long_as_flow_control_asks() {
    for verb in [Verb::Apply, Verb::List, Verb::Watch, Verb::Discovery, Verb::Get] {
        let server = server();
        server.create(site("a", "", "one"));
        let fault = Fault::TooManyRequests { retry_after: 30 };
        server.fault(Matcher::verb(verb), fault, Times::Always);
        let operator = Operator::builder("lab", "example.org").leader_election("shop");
        let operator = operator.connect(server.client_as(USER)).unwrap();
        let operator = operator.presence(Origin::Builtin, &[SITE]);
        let _running = operator.controller(Echo).status(CONTRACT).start().unwrap();
        sleep(50 * SECOND).await;
        let calls = server.calls();
        let asked = calls.iter().filter(|call| call.user == USER && call.verb == verb);
        assert_eq!(asked.count(), 2, "{verb:?}: {calls:#?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_error_answer_to_a_watch_is_a_problem_whatever_its_body() {
    for (code, body, class) in [
        (503, "", ErrorClass::Transient),
        (403, "<html>denied</html>", ErrorClass::Forbidden),
        (
            429,
            r#"{"error": "slow down"}"#,
            ErrorClass::RateLimited(Some(7 * SECOND)),
        ),
    ] {
        let proxy = tower::service_fn(move |request: http::Request<kube::client::Body>| async move {
            let (code, body) = match request.uri().to_string().contains("watch=true") {
                true => (code, body),
                false => (200, r#"{"metadata": {"resourceVersion": "1"}, "items": []}"#),
            };
            let answer = http::Response::builder().status(code).header("retry-after", "7");
            answer.body(body.to_owned())
        });
        let hub = WatchHub::new(kube::Client::new(proxy, "shop"), Metrics::default());
        let sites = hub.typed::<Site>(&Scope::All, &Selector::default());
        let _running = sites.start();
        sleep(3 * SECOND).await;
        assert_eq!(
            sites.problem().map(|problem| problem.class),
            Some(class),
            "{code}"
        );
    }
}

fn remove_role(server: &ApiServer) -> RuleId {
    server.deny(USER, "*", "*")
}

#[tokio::test(start_paused = true)]
async fn a_restored_role_acts_within_a_minute_also_if_the_watch_stayed_open() {
    for (seconds, is_cut) in [(10, false), (100, false), (100, true), (1_000, false)] {
        let server = server();
        let _running = start(&server, connect(&server)).await;
        let removed = remove_role(&server);
        set_text(&server, "two");
        sleep(SECOND).await;
        if is_cut {
            server.cut_watches("sites");
        }
        sleep(seconds * SECOND).await;
        assert_eq!(place(&server, "a")["text"], "one");
        server.undeny(removed);
        sleep(45 * SECOND).await;
        assert_eq!(
            place(&server, "a")["text"],
            "two",
            "after {seconds} s without a Role"
        );
        let mark = server.mark();
        sleep(200 * SECOND).await;
        assert_eq!(of_operator(&server, mark).len(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_missing_role_is_one_warning_per_watch() {
    let server = server();
    remove_role(&server);
    let warnings = Warnings::start();
    let _running = connect(&server)
        .controller(Echo)
        .status(CONTRACT)
        .start()
        .unwrap();
    sleep(600 * SECOND).await;
    let mut warnings = warnings.finish();
    warnings.retain(|line| line.contains("forbidden"));
    assert_eq!(warnings.len(), 1, "{warnings:#?}");
}

#[tokio::test(start_paused = true)]
async fn a_relist_gets_the_time_of_a_first_list_and_its_failure_is_counted_and_logged() {
    let (server, metrics) = (server(), Metrics::new("lab"));
    let hub = WatchHub::new(server.client_as(USER), metrics.clone());
    let sites = hub.typed::<Site>(&Scope::All, &Selector::default());
    let _running = sites.start();
    sites.ready().await;
    let warnings = Warnings::start();
    server.fault(Matcher::verb(Verb::List), Fault::Status(503), Times::Count(3));
    server.fault(
        Matcher::verb(Verb::List),
        Fault::Delay(20 * SECOND),
        Times::Always,
    );
    let mark = server.mark();
    sites.refresh();
    sleep(200 * SECOND).await;
    let lists = of_operator(&server, mark)
        .into_iter()
        .filter(|call| call.verb == Verb::List);
    let codes: Vec<_> = lists.map(|call| call.code()).collect();
    assert_eq!(codes, [503, 503, 503, 200].map(Some));
    let text = metrics.encode();
    let counted = |line: &str| line.starts_with("lab_watch_errors_total{") && line.ends_with(" 3");
    assert!(text.lines().any(counted), "{text}");
    let warnings = warnings.finish();
    assert!(
        matches!(&warnings[..], [line] if line.contains("a new list fails")),
        "{warnings:#?}"
    );
}

/// The CRD of sites. Its `status.place` has the field `kind`, and these.
fn crd(mut fields: Value) -> Value {
    fields["kind"] = json!({"type": "string"});
    let open = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let status = json!({"type": "object", "properties": {
        "conditions": {"type": "array", "items": open},
        "place": {"type": "object", "properties": fields},
    }});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "sites.example.org"},
        "spec": {
            "group": "example.org", "scope": "Namespaced",
            "names": {"plural": "sites", "singular": "site", "kind": "Site", "listKind": "SiteList"},
            "versions": [{
                "name": "v1", "served": true, "storage": true, "subresources": {"status": {}},
                "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": open, "status": status}}},
            }],
        },
    })
}

#[tokio::test(start_paused = true)]
async fn an_omitted_field_comes_within_seconds_of_the_upgrade_of_its_crd() {
    for (before, has_object) in [
        (json!({}), true),
        (json!({"text": {"type": "integer"}}), true),
        (json!({}), false),
    ] {
        let server = ApiServer::new();
        server.namespace("shop").create(crd(before));
        let _running = start(&server, connect(&server).presence(Origin::Crd, &[SITE])).await;
        assert_eq!(place(&server, "a"), json!({"kind": "K"}));
        if !has_object {
            server.delete("Site", "shop", "a");
        }
        let upgrade = json!({"spec": crd(json!({"text": {"type": "string"}}))["spec"]});
        server.edit("CustomResourceDefinition", "", "sites.example.org", upgrade);
        sleep(10 * SECOND).await;
        if !has_object {
            server.create(site("a", "", "one"));
            sleep(SECOND).await;
        }
        assert_eq!(place(&server, "a"), json!({"kind": "K", "text": "one"}));
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_selected_objects_get_their_status_by_force() {
    let server = server();
    for name in ["ours", "theirs"] {
        server.create(site(name, "", "one"));
        server.set_status("Site", "shop", name, json!({"place": {"text": "restored"}}));
    }
    let builder = connect(&server).controller(Echo);
    let builder = builder.force_status_if(|site| site.name.as_deref() == Some("ours"));
    let _running = builder.status(CONTRACT).start().unwrap();
    sleep(10 * SECOND).await;
    assert_eq!(place(&server, "ours")["text"], "one");
    assert_eq!(place(&server, "theirs")["text"], "restored");
}

/// Returns a socket on loopback, and the clients of an operator for it.
async fn listen() -> (TcpListener, Clients) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let config = Config::new(
        format!("http://{}", listener.local_addr().unwrap())
            .parse()
            .unwrap(),
    );
    let guard = WriteGuard::new(Leadership::always());
    (
        listener,
        Clients::new(&config, &Metrics::default(), &guard).unwrap(),
    )
}

async fn read_request(connection: &mut BufReader<TcpStream>) {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        assert_ne!(connection.read_line(&mut head).await.unwrap(), 0, "closed");
    }
}

/// Lets time pass at once. A clock that stayed paused would also skip the waits for a socket.
async fn skip(time: Duration) {
    tokio::time::pause();
    sleep(time).await;
    tokio::time::resume();
}

#[tokio::test]
async fn the_time_of_a_connection_in_the_pool_does_not_count_against_a_request() {
    let (listener, clients) = listen().await;
    let maps = Api::<ConfigMap>::namespaced(clients.api, "shop");
    let get = || {
        let maps = maps.clone();
        tokio::spawn(async move { maps.get("a").await })
    };
    let head = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n";
    let mut answer = get();
    let mut connection = BufReader::new(listener.accept().await.unwrap().0);
    for _ in 0..2 {
        read_request(&mut connection).await;
        skip(20 * SECOND).await;
        connection.write_all(&[head, &b"{}"[..]].concat()).await.unwrap();
        answer.await.unwrap().unwrap();
        skip(20 * SECOND).await;
        answer = get();
    }
    // An answer that stops half-way still ends.
    read_request(&mut connection).await;
    connection.write_all(head).await.unwrap();
    tokio::time::pause();
    let error = tokio::time::timeout(70 * SECOND, answer).await.unwrap().unwrap();
    let error = ReconcileError::from_kube("get", &error.unwrap_err());
    assert_eq!(error.detail.as_deref(), Some("no answer for 30 s"));
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn the_kernel_probes_the_connection_of_a_quiet_watch() {
    let (listener, clients) = listen().await;
    let hub = WatchHub::new(clients.watch, Metrics::default());
    let _running = hub.typed::<Site>(&Scope::All, &Selector::default()).start();
    let (connection, peer) = listener.accept().await.unwrap();
    let mut connection = BufReader::new(connection);
    read_request(&mut connection).await;
    // The answer acknowledges the request, which ends the timer for sending it again.
    connection.write_all(b"HTTP/1.1 200 OK\r\n").await.unwrap();
    let ends = [peer, listener.local_addr().unwrap()].map(|end| format!("0100007F:{:04X}", end.port()));
    let sockets = std::fs::read_to_string("/proc/net/tcp").unwrap();
    let socket = sockets
        .lines()
        .find(|line| line.contains(&ends.join(" ")))
        .unwrap();
    // Timer 2 is keep-alive; its time is in hundredths of a second.
    let (timer, left) = socket.split_whitespace().nth(5).unwrap().split_once(':').unwrap();
    assert_eq!(timer, "02", "{socket}");
    assert!(u32::from_str_radix(left, 16).unwrap() <= 3_000, "{socket}");
}

#[tokio::test(start_paused = true)]
async fn the_cause_of_a_failed_connection_is_logged_once_by_the_watch_the_lease_and_discovery() {
    let failing = tower::service_fn(|_: http::Request<kube::client::Body>| async {
        let now = tokio::time::Instant::now();
        let text = format!("invalid peer certificate: certificate expired: verification time {now:?}");
        Err::<http::Response<String>, _>(std::io::Error::other(text))
    });
    let warnings = Warnings::start();
    let operator = Operator::builder("lab", "example.org").leader_election("shop");
    let operator = operator.connect(kube::Client::new(failing, "shop")).unwrap();
    let operator = operator.presence(Origin::Crd, &[SITE]);
    let _running = operator.controller(Echo).status(CONTRACT).start().unwrap();
    sleep(600 * SECOND).await;
    let mut warnings = warnings.finish();
    warnings.retain(|line| line.contains("cannot be reached: invalid peer certificate: certificate expired"));
    for source in ["the watch fails", "the Lease cannot", "discovery fails"] {
        let lines = warnings.iter().filter(|line| line.contains(source));
        assert_eq!(lines.count(), 1, "{source}: {warnings:#?}");
    }
}
