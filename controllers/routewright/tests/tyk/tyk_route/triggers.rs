//! The whole operator: watches, model, triggers and the controllers of Tyk side by side, with the stand-in for Tyk and a paused clock.

use std::{sync::Arc, time::Duration};

use fake_apiserver::{ApiServer, Call, Fault, Matcher, Times, Verb};
use reconcile_kit::{metrics::Metrics, run::leadership::Leadership};
use routewright::app::{App, Overrides};
use routewright_tyk::{
    Settings,
    client::TykErrorClass,
    contexts::KubeContexts,
    controllers::{self, Reach},
};
use serde_json::{Value, json};

use super::{
    bench::{
        self, OPERATOR, URL, class, context, gateway, id, ids, installed, paths, route, route_named, secret,
    },
    http::Tyks,
    tyks::Where,
};
use crate::support::{self, eventually};

struct Whole {
    server: ApiServer,
    tyk: Tyks,
    app: Option<App>,
    mark: fake_apiserver::Mark,
    settings: Settings,
}

impl Whole {
    async fn begin(routes: impl IntoIterator<Item = Value>) -> Self {
        let server = installed();
        for route in routes {
            server.create(route);
        }
        let mark = server.mark();
        let mut whole = Self {
            server,
            tyk: Tyks::start(&Where::Memory, URL).await,
            app: None,
            mark,
            settings: Settings::default(),
        };
        whole.start();
        whole.quiet().await;
        whole.tyk.writes();
        whole.tyk.reads();
        whole
    }

    fn start(&mut self) {
        self.start_as(Leadership::always());
    }

    fn start_as(&mut self, leadership: Leadership) {
        let options = support::tyk_options(controllers::Options {
            definitions: true,
            settings: self.settings.clone(),
            ..Default::default()
        });
        let tyk = self.tyk.clone();
        let overrides = Overrides {
            tyk: Some(Arc::new(move |context, drifted| Reach {
                sync: Arc::new(tyk.build_sync(context.client.clone(), drifted)),
                contexts: Arc::new(KubeContexts(context.client.clone())),
            })),
            ..Overrides::default()
        };
        let client = self.server.client_as(OPERATOR);
        let app = routewright::app::start(client, leadership, Metrics::default(), &options, overrides);
        self.app = Some(app.unwrap());
    }

    async fn restart(&mut self) -> Vec<String> {
        self.app.take().unwrap().shutdown().await;
        self.quiet().await;
        self.start();
        self.quiet().await
    }

    /// Waits until the operator asks for nothing for a while; its reads and writes besides watches, events and lists.
    async fn quiet(&mut self) -> Vec<String> {
        let mut seen = usize::MAX;
        loop {
            tokio::time::sleep(Duration::from_secs(2)).await;
            let calls = self.server.calls_since(self.mark);
            if calls.len() == seen {
                self.mark = self.server.mark();
                return support::lines(&calls);
            }
            seen = calls.len();
        }
    }

    /// Everything that the operator asks for in this time.
    async fn pass(&mut self, time: Duration) -> Vec<Call> {
        tokio::time::sleep(time).await;
        let calls = self.server.calls_since(self.mark);
        self.mark = self.server.mark();
        calls
    }

    fn accepted(&self, name: &str) -> String {
        let route = self.server.get("HTTPRoute", "shop", name).unwrap_or_default();
        let conditions = route["status"]["parents"][0]["conditions"].as_array().cloned();
        let found = conditions.into_iter().flatten().find(|c| c["type"] == "Accepted");
        found.map_or("-".into(), |c| {
            format!("{}: {}", c["reason"], c["message"]).replace('"', "")
        })
    }

    fn attached(&self) -> Value {
        let gateway = self.server.get("Gateway", "infra", "edge").unwrap();
        gateway["status"]["listeners"][0]["attachedRoutes"].clone()
    }

    fn events(&self, reason: &str) -> usize {
        let events = self.server.list("Event", "");
        events.iter().filter(|event| event["reason"] == reason).count()
    }
}

/// Lines about routes.
fn of_routes(lines: Vec<String>) -> Vec<String> {
    lines
        .into_iter()
        .filter(|line| line.contains("httproutes"))
        .collect()
}

#[tokio::test(start_paused = true)]
async fn a_route_lives_through_all_controllers_with_one_status_write_per_change() {
    let mut whole = Whole::begin([]).await;
    whole.server.create(route(&["/a"]));
    let lines = of_routes(whole.quiet().await);
    let (metadata, status) = (
        "PATCH(merge) httproutes shop/r -> 200",
        "PATCH(merge) httproutes/status shop/r -> 200",
    );
    assert_eq!(lines, [metadata, status]);
    assert_eq!(
        (whole.accepted("r"), whole.attached()),
        ("Accepted: 1 API".into(), json!(1))
    );
    // when it changes
    whole.server.edit("HTTPRoute", "shop", "r", paths(&["/a", "/b"]));
    assert_eq!(of_routes(whole.quiet().await), [metadata, status]);
    assert_eq!(whole.tyk.ids(URL), ids(&["/a", "/b"]));
    // when the Gateway lets it in no more, and again
    let listener = |from: &str| {
        json!({"spec": {"listeners": [{"name": "web", "protocol": "HTTP", "port": 80,
                                       "allowedRoutes": {"namespaces": {"from": from}}}]}})
    };
    whole.server.edit("Gateway", "infra", "edge", listener("Same"));
    whole.quiet().await;
    assert_eq!((whole.tyk.ids(URL), whole.attached()), (vec![], json!(0)));
    whole.server.edit("Gateway", "infra", "edge", listener("All"));
    whole.quiet().await;
    assert_eq!(
        (whole.tyk.ids(URL), whole.attached()),
        (ids(&["/a", "/b"]), json!(1))
    );
    // when it is deleted
    whole.server.delete("HTTPRoute", "shop", "r");
    assert_eq!(of_routes(whole.quiet().await), [metadata]);
    assert_eq!((whole.tyk.ids(URL), whole.attached()), (vec![], json!(0)));
}

#[tokio::test(start_paused = true)]
async fn a_restart_writes_nothing_and_an_hour_asks_the_cluster_for_nothing() {
    let routes = (0..20).map(|n| route_named(&format!("n{n}"), &format!("n{n}.example.com"), &["/", "/x"]));
    let mut whole = Whole::begin(routes).await;
    assert_eq!(whole.tyk.ids(URL).len(), 40);
    for _ in 0..2 {
        assert_eq!(
            whole
                .restart()
                .await
                .iter()
                .filter(|l| !l.starts_with("GET"))
                .count(),
            0
        );
        // The probes of sync and of the condition Connected, and one read of each API.
        assert_eq!((whole.tyk.writes(), whole.tyk.reads()), (vec![], 2 + 40));
    }
    let calls = whole.pass(Duration::from_secs(3_600)).await;
    let asked: Vec<&Call> = calls.iter().filter(|call| call.user == OPERATOR).collect();
    let watches = asked
        .iter()
        .filter(|call| !call.verb.is_write() && !call.verb.is_read());
    assert_eq!(asked.len(), watches.count(), "{asked:?}");
    assert_eq!(whole.tyk.writes(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn many_routes_at_once_are_one_status_write_each_and_few_of_their_gateway() {
    let mut whole = Whole::begin([]).await;
    whole.tyk.reloads_in(Duration::from_secs(1));
    for n in 0..200 {
        whole.server.create(route_named(
            &format!("n{n}"),
            &format!("n{n}.example.com"),
            &["/"],
        ));
    }
    let lines = whole.quiet().await;
    let count = |part: &str| lines.iter().filter(|line| line.contains(part)).count();
    assert_eq!((count("httproutes/status"), count("httproutes shop")), (200, 200));
    assert!(count("gateways/status") <= 20, "{}", count("gateways/status"));
    assert_eq!((whole.attached(), whole.tyk.writes().len()), (json!(200), 200));
    // The first reload shows what an earlier process left.
    assert!(whole.tyk.count_loads(URL) <= 4, "{}", whole.tyk.count_loads(URL));
}

#[tokio::test(start_paused = true)]
async fn a_route_that_changes_or_goes_while_it_waits_for_tyk_ends_as_its_last_spec_says() {
    // given two routes that wait for a reload
    let mut whole = Whole::begin([]).await;
    whole.tyk.reloads_in(Duration::from_secs(1));
    whole.server.create(route(&["/a"]));
    whole
        .server
        .create(route_named("gone", "gone.example.com", &["/"]));
    whole.pass(Duration::from_millis(500)).await;
    assert_eq!(whole.accepted("r"), "-");
    // when one is edited and the other is deleted
    whole.server.edit("HTTPRoute", "shop", "r", paths(&["/b"]));
    whole.server.delete("HTTPRoute", "shop", "gone");
    whole.pass(Duration::from_secs(30)).await;
    // then only the last API is left
    assert_eq!(whole.tyk.ids(URL), ids(&["/b"]));
    assert_eq!(whole.accepted("r"), "Accepted: 1 API");
    assert!(whole.server.get("HTTPRoute", "shop", "gone").is_none());
}

#[tokio::test(start_paused = true)]
async fn a_way_to_tyk_that_comes_back_wakes_whoever_waits_for_it() {
    for (kind, name, back) in [
        ("OperatorContext", "main", context("main", URL)),
        ("Secret", "credential", secret("credential")),
    ] {
        let mut whole = Whole::begin([route(&["/a"])]).await;
        whole.server.delete("HTTPRoute", "shop", "r");
        whole.server.delete(kind, "tyk", name);
        whole.server.delete("Gateway", "infra", "edge");
        whole.server.delete("GatewayClass", "", "tyk");
        // long enough for the retries to be minutes apart
        whole.pass(Duration::from_secs(1_500)).await;
        assert!(whole.server.get("HTTPRoute", "shop", "r").is_some(), "{kind}");
        assert_eq!(whole.events("CleanupBlocked"), 1, "{kind}");
        // when it is back, then the route does not wait for a timer
        whole.server.create(back);
        whole.pass(Duration::from_secs(5)).await;
        assert!(whole.server.get("HTTPRoute", "shop", "r").is_none(), "{kind}");
        assert_eq!(whole.tyk.ids(URL), Vec::<String>::new(), "{kind}");
    }
}

#[tokio::test(start_paused = true)]
async fn secrets_that_a_blocked_route_does_not_wait_for_wake_nobody() {
    let mut whole = Whole::begin([route(&["/a"])]).await;
    whole.server.delete("OperatorContext", "tyk", "main");
    whole.server.delete("HTTPRoute", "shop", "r");
    whole.pass(Duration::from_secs(1_500)).await;
    assert_eq!(whole.events("CleanupBlocked"), 1);
    // when Secrets come and change that have nothing to do with it
    let mut asked = Vec::new();
    for round in 0..2 {
        for n in 0..20 {
            whole.server.create(secret(&format!("other-{round}-{n}")));
        }
        let calls = support::lines(&whole.pass(Duration::from_secs(5)).await);
        asked.extend(calls.into_iter().filter(|line| line.contains("operatorcontexts")));
    }
    // then no request asks where its context leads, apart from the route's own retry, which one round at most can meet
    assert!(asked.len() <= 1, "{asked:?}");
    // and another context changes nothing, but its own does
    whole.server.create(context("second", bench::OTHER));
    whole.pass(Duration::from_secs(5)).await;
    assert!(whole.server.get("HTTPRoute", "shop", "r").is_some());
    whole.server.create(context("main", URL));
    whole.pass(Duration::from_secs(5)).await;
    assert!(whole.server.get("HTTPRoute", "shop", "r").is_none());
}

#[tokio::test(start_paused = true)]
async fn a_credential_that_is_replaced_wakes_a_route_that_it_kept_from_going() {
    let mut whole = Whole::begin([route(&["/a"])]).await;
    whole.tyk.breaks(Some(TykErrorClass::Denied));
    whole.server.delete("HTTPRoute", "shop", "r");
    // long enough for a second look at the timer, which is minutes apart
    whole.pass(Duration::from_secs(400)).await;
    assert!(whole.server.get("HTTPRoute", "shop", "r").is_some());
    assert_eq!(whole.events("DeletionFailed"), 1);
    // when the credential is replaced, then the route does not wait for a timer
    whole.tyk.breaks(None);
    let other = k8s_openapi::ByteString(b"another".to_vec());
    whole.server.edit(
        "Secret",
        "tyk",
        "credential",
        json!({"data": {"TYK_AUTH": other}}),
    );
    whole.pass(Duration::from_secs(10)).await;
    assert!(whole.server.get("HTTPRoute", "shop", "r").is_none());
    assert_eq!(whole.tyk.ids(URL), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn everything_deleted_in_one_moment_in_any_order_leaves_no_api_and_no_finalizer_behind() {
    let all = [
        ("GatewayClass", "", "tyk"),
        ("Gateway", "infra", "edge"),
        ("OperatorContext", "tyk", "main"),
        ("Secret", "tyk", "credential"),
        ("HTTPRoute", "shop", "r"),
    ];
    for turn in 0..all.len() {
        for backwards in [false, true] {
            let mut order = all.to_vec();
            order.rotate_left(turn);
            if backwards {
                order.reverse();
            }
            let mut whole = Whole::begin([route(&["/a", "/b"])]).await;
            for (kind, namespace, name) in &order {
                whole.server.delete(kind, namespace, name);
            }
            whole.pass(Duration::from_secs(30)).await;
            if whole.server.get("HTTPRoute", "shop", "r").is_some() {
                assert_eq!(whole.events("CleanupBlocked"), 1, "{order:?}");
                whole.server.create(secret("credential"));
                whole.server.create(context("main", URL));
                whole.pass(Duration::from_secs(5)).await;
            }
            assert!(whole.server.get("HTTPRoute", "shop", "r").is_none(), "{order:?}");
            assert_eq!(whole.tyk.ids(URL), Vec::<String>::new(), "{order:?}");
            assert!(whole.server.get("GatewayClass", "", "tyk").is_none(), "{order:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_route_learns_at_once_that_its_tyk_is_back() {
    let mut whole = Whole::begin([route(&["/a"])]).await;
    whole.tyk.breaks(Some(TykErrorClass::Unreachable));
    whole.server.edit("HTTPRoute", "shop", "r", paths(&["/a", "/b"]));
    whole.pass(Duration::from_secs(1_500)).await;
    assert!(
        whole.accepted("r").starts_with("TranslationFailed"),
        "{}",
        whole.accepted("r")
    );
    assert_eq!(whole.attached(), json!(0));
    // when the connection is back, then the route does not wait for a timer
    whole.tyk.breaks(None);
    whole.quiet().await;
    assert_eq!(
        (whole.accepted("r"), whole.attached()),
        ("Accepted: 2 APIs".into(), json!(1))
    );
}

#[tokio::test(start_paused = true)]
async fn a_class_that_appears_late_and_one_that_is_exchanged_find_their_routes() {
    let mut whole = Whole::begin([route(&["/a"])]).await;
    whole.server.create(context("second", bench::OTHER));
    whole.server.create(class("two", "second"));
    whole.server.create(gateway("far", "two"));
    let parents = json!([{"name": "far", "namespace": "infra"}]);
    whole
        .server
        .edit("HTTPRoute", "shop", "r", json!({"spec": {"parentRefs": parents}}));
    whole.quiet().await;
    assert_eq!(
        (whole.tyk.ids(URL).len(), whole.tyk.ids(bench::OTHER).len()),
        (0, 1)
    );
    assert_eq!(whole.attached(), json!(0));
    eventually(&whole.server, "an entry for the new Gateway", || {
        let route = whole.server.get("HTTPRoute", "shop", "r")?;
        (route["status"]["parents"][0]["parentRef"]["name"] == "far").then_some(())
    })
    .await;
    assert!(
        !whole.tyk.ids(bench::OTHER).contains(&id("/a")),
        "another Gateway, another id"
    );
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_writes_no_attached_document_that_it_knows_to_be_old() {
    let data = |rate: u32| {
        let document = json!({"openapi": "3.0.3", "info": {"title": "base", "version": "1"}, "paths": {},
            "x-tyk-api-gateway": {"upstream": {"rateLimit": {"enabled": true, "rate": rate, "per": "1s"}}}});
        json!({"oas.json": document.to_string()})
    };
    // given a follower that has read the first version of a document, and cannot read the second
    let mut whole = Whole::begin([]).await;
    whole.app.take().unwrap().shutdown().await;
    let (server, metadata) = (whole.server.clone(), json!({"namespace": "shop", "name": "base"}));
    server.create(route(&["/a"]));
    server.create(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data(1)}));
    server.create(
        json!({"apiVersion": "tyk.tyk.io/v1alpha1", "kind": "TykOasApiDefinition", "metadata": metadata,
        "spec": {"tykOAS": {"configmapRef": {"name": "base", "keyName": "oas.json"}},
                 "targetRefs": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "r"}]}}),
    );
    let leadership = Leadership::fixed(false);
    whole.start_as(leadership.clone());
    whole.quiet().await;
    let failing = server.fault(
        Matcher::verb(Verb::Get).resource("configmaps"),
        Fault::Status(503),
        Times::Always,
    );
    server.edit("ConfigMap", "shop", "base", json!({"data": data(2)}));
    whole.pass(Duration::from_secs(1)).await;
    // when it begins to lead, then the route waits
    leadership.set(true);
    whole.pass(Duration::from_secs(60)).await;
    assert_eq!(whole.tyk.writes().len(), 0);
    // until the second version can be read
    server.unfault(failing);
    whole.pass(Duration::from_secs(60)).await;
    assert_eq!(whole.tyk.writes().len(), 1, "{}", whole.accepted("r"));
}

#[tokio::test(start_paused = true)]
async fn an_entry_of_data_planes_moves_the_apis_of_a_gateway_to_another_tyk_and_back() {
    const SECOND: &str = "http://second.tyk.svc:8080";
    let mut whole = Whole::begin([route(&["/a"])]).await;
    let counts = |whole: &Whole| [URL, SECOND].map(|url| whole.tyk.ids(url).len());
    // Given an entry without its extension, then nothing moves, and an event names the extension
    whole.server.create(context("second", SECOND));
    let entries = json!([{"gateways": ["infra/edge"], "contextName": "second"}]);
    whole.server.edit(
        "OperatorContext",
        "tyk",
        "main",
        json!({"spec": {"dataPlanes": entries}}),
    );
    whole.quiet().await;
    assert_eq!((counts(&whole), whole.events("DataPlanesIgnored")), ([1, 0], 1));
    // when the extension is enabled, then the API moves
    whole.settings.extensions = "data-planes".parse().unwrap();
    whole.restart().await;
    assert_eq!(counts(&whole), [0, 1]);
    // when the entry is removed, then the API returns: the record leads to the Tyk that no class names now
    whole.server.edit(
        "OperatorContext",
        "tyk",
        "main",
        json!({"spec": {"dataPlanes": null}}),
    );
    whole.quiet().await;
    assert_eq!(counts(&whole), [1, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_tyk_that_hangs_does_not_keep_a_second_change_from_the_other() {
    let mut whole = Whole::begin([]).await;
    for object in [
        context("far", bench::OTHER),
        class("far", "far"),
        gateway("far", "far"),
    ] {
        whole.server.create(object);
    }
    let mut both = route(&["/a"]);
    both["spec"]["parentRefs"] = ["edge", "far"]
        .map(|name| json!({"namespace": "infra", "name": name}))
        .into();
    whole.server.create(both);
    whole.quiet().await;
    whole.tyk.freeze(bench::OTHER);
    for path in ["/b", "/c"] {
        whole.server.edit("HTTPRoute", "shop", "r", paths(&[path]));
        // The old path waits a second for another route to take it.
        whole.pass(Duration::from_secs(2)).await;
        assert_eq!(whole.tyk.ids(URL), ids(&[path]));
    }
}

#[tokio::test(start_paused = true)]
async fn a_policy_is_accepted_once_tyk_sends_no_more_plain_text() {
    let mut whole = Whole::begin([route(&["/a"])]).await;
    crate::tyk_resources::protocols::install_kinds(&whole.server);
    whole.settings.extensions = "all,backend-tls".parse().unwrap();
    whole.restart().await;
    let route = whole.server.get("HTTPRoute", "shop", "r").unwrap();
    let backend = route["spec"]["rules"][0]["backendRefs"][0]["name"]
        .as_str()
        .unwrap();
    let observe = |whole: &Whole| {
        let policy = whole.server.get("BackendTLSPolicy", "shop", "safe").unwrap();
        let is_plain = |document: &Value| document.to_string().contains(&format!("\"http://{backend}."));
        (
            policy["status"]["ancestors"][0]["conditions"][0]["reason"].clone(),
            whole.tyk.at(URL).values().any(is_plain),
        )
    };
    whole.tyk.refuse(URL);
    whole.server.create(json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "BackendTLSPolicy", "metadata": {"namespace": "shop", "name": "safe"},
        "spec": {
            "targetRefs": [{"group": "", "kind": "Service", "name": backend}],
            "validation": {"wellKnownCACertificates": "System", "hostname": format!("{backend}.shop.svc")},
        },
    }));
    whole.pass(Duration::from_secs(20)).await;
    assert_eq!(observe(&whole), (json!("Pending"), true));
    whole.tyk.breaks(None);
    whole.pass(Duration::from_secs(900)).await;
    assert_eq!(observe(&whole), (json!("Accepted"), false));
}
