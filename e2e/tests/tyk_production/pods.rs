//! Changes of the backend's Pods and of Tyk's, under steady traffic.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::future::join_all;
use routewright_e2e::Result;
use routewright_e2e::base::sh::say;
use routewright_e2e::base::wait;
use routewright_e2e::tools::image;
use serde_json::{Value, json};

use super::{apply_route, list_tyk_pods, override_settings, read_tyk_logs};
use crate::chart::release::SOON;
use crate::tyk_access::Shop;

/// Each keeps a connection of Tyk to the backend busy. kube-proxy chooses a Pod by chance, so a share needs many.
const CLIENTS: usize = 24;
/// The time in which traffic must follow a change, and for which it is then counted.
const PERIOD: Duration = Duration::from_secs(10);

/// The start of each answered request, with the Pod that answered it.
type Answers = RefCell<Vec<(Instant, String)>>;

async fn ask(shop: &Shop) -> Result<String, String> {
    let answer = shop.build_request("app", "/?wait=500ms", "").send().await;
    let answer = answer.and_then(reqwest::Response::error_for_status);
    let echo: Value = answer
        .map_err(|e| format!("{e:?}"))?
        .json()
        .await
        .map_err(|e| e.to_string())?;
    Ok(echo["pod"].as_str().unwrap().to_owned())
}

async fn record_traffic(
    shop: &Shop,
    what: &str,
    answers: &Answers,
    event: impl Future<Output = Result<()>>,
) -> Result<()> {
    let (is_over, failures) = (Cell::new(false), RefCell::new(Vec::new()));
    let visit = async |_| {
        while !is_over.get() {
            let began = Instant::now();
            match ask(shop).await {
                Ok(pod) => answers.borrow_mut().push((began, pod)),
                Err(why) => failures
                    .borrow_mut()
                    .push(format!("{}: {why}", jiff::Timestamp::now())),
            }
        }
    };
    let event = async {
        let outcome = event.await;
        is_over.set(true);
        outcome
    };
    let (_, outcome) = tokio::join!(biased; join_all((0..CLIENTS).map(visit)), event);
    let (answered, failures) = (answers.borrow().len(), failures.take());
    say(format!("{what}: {answered} answers, {} failures", failures.len()));
    assert!(
        answered > 0 && failures.is_empty(),
        "{what}: {:#?}",
        &failures[..failures.len().min(10)]
    );
    outcome
}

/// Runs `event` while clients send requests, none of which may fail.
pub(super) async fn under_traffic(
    shop: &Shop,
    what: &str,
    event: impl Future<Output = Result<()>>,
) -> Result<()> {
    record_traffic(shop, what, &Answers::default(), event).await
}

fn start_pods(shop: &Shop, colour: &str, numbers: impl Iterator<Item = usize>) -> Result<()> {
    let container = json!({
        "name": "app", "image": image::TESTAPP,
        "readinessProbe": {"httpGet": {"path": "/readyz", "port": 8080}, "periodSeconds": 1, "timeoutSeconds": 10},
        "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}, "runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
    });
    let describe = |number| {
        let metadata = json!({"name": format!("{colour}-{number}"), "namespace": shop.site.stage.ns(), "labels": {"app": colour}});
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"containers": [container]}})
    };
    let list = json!({"apiVersion": "v1", "kind": "List", "items": numbers.map(describe).collect::<Value>()});
    shop.site.cluster.apply(&list.to_string()).map(drop)
}

fn select(shop: &Shop, colour: &str) -> Result<()> {
    let spec = json!({"selector": {"app": colour}, "ports": [{"port": 80, "targetPort": 8080}]});
    shop.site.create("v1", "Service", "app", spec)
}

async fn await_endpoints(shop: &Shop, wanted: &[&str]) -> Result<()> {
    let names = "{.items[*].endpoints[?(@.conditions.ready==true)].targetRef.name}";
    let words = format!("get endpointslices -l kubernetes.io/service-name=app -o jsonpath={names}");
    wait::eventually("the ready Pods", SOON, || async {
        let text = shop.site.kubectl(&words).map_err(|e| e.to_string())?;
        let ready: BTreeSet<&str> = text.split_whitespace().collect();
        ready.iter().eq(wanted).then_some(()).ok_or(text.clone())
    })
    .await
}

/// From ten seconds after the Service has these ready Pods, each of them gets requests, and no other Pod does.
async fn expect_shares(shop: &Shop, answers: &Answers, wanted: &[&str]) -> Result<()> {
    await_endpoints(shop, wanted).await?;
    let from = Instant::now() + PERIOD;
    tokio::time::sleep_until((from + PERIOD).into()).await;
    let mut shares = BTreeMap::<String, usize>::new();
    for (_, pod) in answers.borrow().iter().filter(|(began, _)| *began >= from) {
        *shares.entry(pod.clone()).or_default() += 1;
    }
    say(format!("requests by Pod: {shares:?}"));
    assert_eq!(Vec::from_iter(shares.keys()), wanted);
    Ok(())
}

fn count_reloads(shop: &Shop) -> Result<usize> {
    Ok(read_tyk_logs(shop)?.matches("API reload complete").count())
}

pub(super) async fn follow_backend(shop: &Shop) -> Result<()> {
    start_pods(shop, "blue", 1..2)?;
    start_pods(shop, "green", 1..3)?;
    select(shop, "blue")?;
    let rule = json!({"backendRefs": [{"name": "app", "port": 80}]});
    apply_route(shop, "app", "app", vec![rule]).await?;
    wait::eventually("the first Pod", SOON, || ask(shop)).await?;
    let reloads = count_reloads(shop)?;
    let open = shop
        .build_request("app", "/events", "")
        .timeout(Duration::from_secs(3_600));
    let mut stream = open.send().await.unwrap();
    let answers = Answers::default();
    let changes = async {
        start_pods(shop, "blue", 2..5)?;
        expect_shares(shop, &answers, &["blue-1", "blue-2", "blue-3", "blue-4"]).await?;
        shop.site
            .kubectl("exec blue-1 -- /app get http://127.0.0.1:8080/set?ready=0")?;
        expect_shares(shop, &answers, &["blue-2", "blue-3", "blue-4"]).await?;
        select(shop, "green")?;
        expect_shares(shop, &answers, &["green-1", "green-2"]).await
    };
    let read_events = async { while stream.chunk().await.is_ok_and(|chunk| chunk.is_some()) {} };
    tokio::select! {
        outcome = record_traffic(shop, "the backend's Pods", &answers, changes) => outcome?,
        () = read_events => panic!("the event stream has ended"),
    }
    assert!(
        stream
            .chunk()
            .await
            .unwrap()
            .unwrap()
            .starts_with(b"data: blue-1")
    );
    for (colour, status) in [("none", 503), ("green", 200)] {
        select(shop, colour)?;
        wait::eventually("the answer for the selector", SOON, || async {
            let found = shop.ask("app", "/", "").await;
            (found == status).then_some(()).ok_or(found.to_string())
        })
        .await?;
    }
    assert!(reloads > 0 && count_reloads(shop)? == reloads);
    Ok(())
}

/// Writes to `scale`, as a HorizontalPodAutoscaler does.
pub(super) async fn scale_tyk(shop: &Shop) -> Result<()> {
    let site = &shop.site;
    let read_since = async || {
        let gateway = site.wait_for_programmed("public", None).await?;
        let mut conditions = gateway["status"]["conditions"].as_array().unwrap().iter();
        Result::<_>::Ok(conditions.find(|c| c["type"] == "Programmed").unwrap()["lastTransitionTime"].clone())
    };
    let (since, first) = (read_since().await?, list_tyk_pods(shop)?);
    override_settings(shop, json!({})).await?;
    assert_eq!(list_tyk_pods(shop)?, first);
    for replicas in [4, 2] {
        site.kubectl(&format!("scale deploy/public-tyk --replicas={replicas}"))?;
        wait::eventually("the number of Pods", SOON, || async {
            let ready = site.kubectl("get deploy/public-tyk -o jsonpath={.status.readyReplicas}");
            let found = (ready.ok(), list_tyk_pods(shop).ok().map(|pods| pods.len()));
            (found == (Some(replicas.to_string()), Some(replicas)))
                .then_some(())
                .ok_or(format!("{found:?}"))
        })
        .await?;
    }
    assert_eq!(read_since().await?, since, "Programmed has changed");
    Ok(())
}
