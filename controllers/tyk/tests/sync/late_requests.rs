//! Writes and deletions that reach Tyk after their caller has given up, and after a later request.

use routewright_tyk::{objects::Key, sync::LostRequest, translate::stamp, verdict::Mode};
use routewright_tyk_double::{Fault, Handle};
use serde_json::Value;
use tokio::time::sleep;

use super::{
    replicas::{Process, READY, list_routes, route, seconds, start_pods},
    stage::{Stage, api, deliver, id, job, owner, removal, version},
};

/// The client repeats a request itself, so one lost attempt ends in a success.
const LOST_ATTEMPTS: [usize; 2] = [1, 100];

/// Delivers a request that was under way, without a reload.
async fn arrive(pod: &Handle, method: reqwest::Method, path: &str, body: &Value) {
    let mut request = reqwest::Request::new(method, format!("http://pod{path}").parse().unwrap());
    request
        .headers_mut()
        .insert("x-tyk-authorization", "secret".parse().unwrap());
    *request.body_mut() = Some(body.to_string().into());
    assert_eq!(deliver(pod.clone(), request).await.unwrap().status(), 200);
}

/// Returns the document that a Pod serves for API 1. The placeholder before a deletion is internal.
fn find_served(pod: &Handle) -> Option<Value> {
    let loaded = pod.loaded().remove(&id(1));
    loaded.filter(|document| document["x-tyk-api-gateway"]["info"]["state"]["internal"] != true)
}

/// Changes another route, which reloads the Pod, and checks all the while what the Pod serves for API 1.
async fn reload_beside(process: &Process, pod: &Handle, wanted: Option<Value>) {
    let watching = async {
        for _ in 0..100 {
            assert_eq!(find_served(pod), wanted);
            sleep(seconds(1) / 10).await;
        }
    };
    let (done, ()) = tokio::join!(process.submit(job("r2", vec![version(2, "/p2", 2)])), watching);
    assert!(done.is_clean(), "{done:?}");
}

/// Has the second Pod lose a write of API 1. Returns that write.
async fn lose_write(process: &Process, pods: &[Handle; 2], attempts: usize) -> Value {
    sleep(seconds(20)).await;
    pods[1].inject(Fault::on("POST", "/tyk/apis").times(attempts).hang());
    process.submit(job("r1", vec![version(1, "/p1", 5)])).await;
    pods[1].clear_faults();
    pods[0].files()[&id(1)].clone()
}

#[tokio::test(start_paused = true)]
async fn a_late_write_never_replaces_a_newer_one() {
    for attempts in LOST_ATTEMPTS {
        let running = start_pods(2);
        let pods = [0, 1].map(|n| running[n].handle());
        let process = Process::start(&running, &READY, &[1, 2], false);
        let late = lose_write(&process, &pods, attempts).await;
        assert!(process.submit(route(1)).await.is_clean());
        let wanted = find_served(&pods[1]);
        arrive(&pods[1], reqwest::Method::POST, "/tyk/apis/oas", &late).await;
        reload_beside(&process, &pods[1], wanted).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_write_does_not_bring_a_deleted_api_back() {
    for attempts in LOST_ATTEMPTS {
        let running = start_pods(2);
        let pods = [0, 1].map(|n| running[n].handle());
        let process = Process::start(&running, &READY, &[2], false);
        let late = lose_write(&process, &pods, attempts).await;
        assert!(process.submit(removal("r1", &[1])).await.is_clean());
        process.fleets.forget(&Key::new("shop", "r1"));
        arrive(&pods[1], reqwest::Method::POST, "/tyk/apis/oas", &late).await;
        reload_beside(&process, &pods[1], None).await;
        // Without any other change, the file does not wait for a restart either.
        sleep(seconds(600)).await;
        arrive(&pods[1], reqwest::Method::POST, "/tyk/apis/oas", &late).await;
        sleep(seconds(400)).await;
        assert_eq!(Vec::from_iter(pods[1].files().into_keys()), [id(2)]);
        // and the repetitions end
        let writes = pods[1].counts().writes;
        sleep(seconds(3_600)).await;
        assert_eq!(pods[1].counts().writes, writes);
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_write_of_the_previous_leader_does_not_bring_a_deleted_api_back() {
    for is_deleted_first in [false, true] {
        let running = start_pods(2);
        let pods = [0, 1].map(|n| running[n].handle());
        let previous = Process::start(&running, &READY, &[1, 2], false);
        let late = lose_write(&previous, &pods, 100).await;
        if is_deleted_first {
            assert!(previous.submit(removal("r1", &[1])).await.is_clean());
        }
        let lines = Vec::from_iter(
            previous
                .fleets
                .list_lost()
                .unwrap()
                .iter()
                .map(LostRequest::format),
        );
        drop(previous);
        let process = Process::start(&running, &READY, &[2], false);
        process.fleets.recall_deleted(vec![owner("r1").uid]);
        process
            .fleets
            .recall_lost(lines.iter().filter_map(|line| LostRequest::parse(line)).collect());
        sleep(seconds(10)).await;
        arrive(&pods[1], reqwest::Method::POST, "/tyk/apis/oas", &late).await;
        reload_beside(&process, &pods[1], None).await;
        sleep(seconds(1_000)).await;
        assert_eq!(Vec::from_iter(pods[1].files().into_keys()), [id(2)]);
        assert_eq!(process.fleets.list_lost(), Some(Vec::new()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_deletion_does_not_remove_a_new_api() {
    for attempts in LOST_ATTEMPTS {
        let running = start_pods(2);
        let pod = running[1].handle();
        let process = Process::start(&running, &READY, &[1, 2], false);
        sleep(seconds(20)).await;
        pod.inject(Fault::on("DELETE", "/tyk/apis").times(attempts).hang());
        process.submit(removal("r1", &[1])).await;
        pod.clear_faults();
        assert!(process.submit(route(1)).await.is_clean());
        let wanted = find_served(&pod);
        assert!(wanted.is_some());
        arrive(
            &pod,
            reqwest::Method::DELETE,
            &format!("/tyk/apis/oas/{}", id(1)),
            &Value::Null,
        )
        .await;
        reload_beside(&process, &pod, wanted).await;
    }
}

/// A request that arrives in the second before a reload is served, so the repetitions must cause none.
#[tokio::test(start_paused = true)]
async fn repetitions_cause_no_reload_while_a_request_can_still_arrive() {
    for (last, files) in [(route(1), vec![id(1), id(2)]), (removal("r1", &[1]), vec![id(2)])] {
        let running = start_pods(2);
        let pods = [0, 1].map(|n| running[n].handle());
        let process = Process::start(&running, &READY, &[1, 2], false);
        let late = lose_write(&process, &pods, 1).await;
        assert!(process.submit(last).await.is_clean());
        let reloads = pods[1].counts().reloads;
        arrive(&pods[1], reqwest::Method::POST, "/tyk/apis/oas", &late).await;
        sleep(seconds(890)).await;
        assert_eq!(pods[1].counts().reloads, reloads);
        assert_ne!(pods[1].files()[&id(1)], late);
        sleep(seconds(60)).await;
        assert_eq!(Vec::from_iter(pods[1].files().into_keys()), files);
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_write_of_the_wanted_version_is_not_repeated() {
    let running = start_pods(2);
    let pods = [0, 1].map(|n| running[n].handle());
    let process = Process::start(&running, &READY, &[1], false);
    lose_write(&process, &pods, 1).await;
    let writes = pods[1].counts().writes;
    sleep(seconds(3_600)).await;
    assert_eq!(pods[1].counts().writes, writes);
}

#[tokio::test(start_paused = true)]
async fn the_late_write_of_an_earlier_leader_goes_with_the_last_sweep() {
    let running = start_pods(2);
    let _process = Process::start(&running, &READY, &[2], false);
    sleep(seconds(400)).await;
    let late = stamp(api(1, "/p1"), &owner("r1")).document;
    arrive(
        &running[1].handle(),
        reqwest::Method::POST,
        "/tyk/apis/oas",
        &late,
    )
    .await;
    sleep(seconds(520)).await;
    running[1].handle().load();
    assert_eq!(list_routes(&running[1]), [id(2)]);
}

#[tokio::test(start_paused = true)]
async fn the_last_sweep_notices_the_late_deletion_that_its_reload_has_loaded() {
    let running = start_pods(2);
    let _process = Process::start(&running, &READY, &[1, 2], false);
    sleep(seconds(400)).await;
    let path = format!("/tyk/apis/oas/{}", id(1));
    arrive(&running[1].handle(), reqwest::Method::DELETE, &path, &Value::Null).await;
    sleep(seconds(508)).await;
    assert!(find_served(&running[1].handle()).is_some());
}

#[tokio::test(start_paused = true)]
async fn a_dashboard_loses_an_api_again_that_a_late_write_has_created() {
    let stage = Stage::with(Mode::Dashboard, routewright_tyk::sync::SyncSettings::default()).await;
    stage.tyk().inject(Fault::on("POST", "/api/apis").hang());
    stage.clean(job("a", vec![api(1, "/a")])).await;
    let late = stage.tyk().loaded()[&id(1)].clone();
    stage.clean(removal("a", &[1])).await;
    stage.actors.forget(&Key::new("shop", "a"));
    stage.tyk().create(late);
    sleep(seconds(40)).await;
    assert_eq!(stage.tyk().loaded().len(), 0);
}
