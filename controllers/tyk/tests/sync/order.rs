//! The order of writes and deletions in one batch.

use routewright_tyk::{sync::Job, translate::OasApi};
use routewright_tyk_double::{Double, Fault};
use serde_json::json;

use super::stage::{BOTH, Stage, api, id, job, name_versions, removal, version};

/// Returns each change since the last call, such as `write 1`.
fn take_changes(stage: &Stage) -> Vec<String> {
    let requests = stage.tyk().requests();
    stage.tyk().forget_requests();
    let changes = requests
        .iter()
        .filter(|asked| asked.method != "GET")
        .map(|asked| {
            let text = format!("{asked:?}");
            let n = (1..=9).find(|n| text.contains(&id(*n))).unwrap();
            let verb = if asked.method == "DELETE" {
                "delete"
            } else {
                "write"
            };
            format!("{verb} {n}")
        });
    changes.collect()
}

/// Returns selector 1, dispatcher 2 and a leaf. The last two are internal, and share their path.
fn chain(leaf: u32) -> Vec<OasApi> {
    let internal = |n| {
        let mut api = api(n, "/");
        let extension = &mut api.document["x-tyk-api-gateway"];
        extension["info"]["state"]["internal"] = json!(true);
        extension["server"]["customDomain"]["name"] = json!(format!("{}.invalid", id(n)));
        api
    };
    let mut selector = version(1, "/a", leaf);
    selector.document["x-tyk-api-gateway"]["upstream"]["url"] = json!(format!("tyk://{}", id(2)));
    vec![selector, name_versions(internal(2), &[leaf]), internal(leaf)]
}

fn replacing(n: u32, job: Job) -> Job {
    Job {
        remove: vec![id(n)],
        ..job
    }
}

#[tokio::test(start_paused = true)]
async fn a_public_api_stays_public_until_its_successor_is_written() {
    let stage = Stage::new(BOTH[0]).await;
    stage.clean(job("a", vec![api(3, "/a")])).await;
    // When the dispatcher cannot be written, then the leaf is not hidden behind it
    stage
        .tyk()
        .inject(Fault::on("POST", "/tyk/apis").always().status(400, "no"));
    take_changes(&stage);
    assert!(!stage.submit(job("a", chain(3))).await.is_clean());
    assert!(!take_changes(&stage).contains(&"write 3".to_owned()));
    stage.tyk().clear_faults();
    let next = stage.again();
    next.clean(job("a", chain(3))).await;
    assert_eq!(take_changes(&stage), ["write 2", "write 1", "write 3"]);
}

#[tokio::test(start_paused = true)]
async fn an_internal_api_keeps_its_entrance_until_it_is_public() {
    let stage = Stage::new(BOTH[0]).await;
    stage.clean(job("a", chain(3))).await;
    let publish = || Job {
        remove: vec![id(1), id(2)],
        ..job("a", vec![api(3, "/b")])
    };
    stage
        .tyk()
        .inject(Fault::on("POST", "/tyk/apis").always().status(400, "no"));
    assert_eq!(stage.submit(publish()).await.remaining.len(), 2);
    assert_eq!(stage.tyk().files().len(), 3);
    stage.tyk().clear_faults();
    stage.again().clean(publish()).await;
    assert_eq!(Vec::from_iter(stage.tyk().files().into_keys()), [id(3)]);
}

#[tokio::test(start_paused = true)]
async fn a_forwarder_keeps_its_whole_path_until_its_leaf_is_public() {
    for mode in BOTH {
        let stage = Stage::new(mode).await;
        let leaf = chain(3).pop().unwrap();
        stage
            .clean(job("a", vec![name_versions(api(1, "/a"), &[3]), leaf]))
            .await;
        let narrow = || job("a", vec![api(1, "/a/b"), api(3, "/a/")]);
        for method in ["POST", "PUT"] {
            stage
                .tyk()
                .inject(Fault::on(method, "/").always().status(400, "no"));
        }
        take_changes(&stage);
        assert_eq!(stage.submit(narrow()).await.troubled.len(), 2);
        assert_eq!(take_changes(&stage), ["write 3"], "{mode:?}");
        stage.tyk().clear_faults();
        stage.again().clean(narrow()).await;
        assert_eq!(take_changes(&stage), ["write 3", "write 1"], "{mode:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_document_is_there_for_as_long_as_another_names_it() {
    for mode in BOTH {
        let stage = Stage::new(mode).await;
        stage.clean(job("a", chain(3))).await;
        assert_eq!(
            take_changes(&stage),
            ["write 3", "write 2", "write 1"],
            "{mode:?}"
        );
        stage.clean(replacing(3, job("a", chain(4)))).await;
        assert_eq!(
            take_changes(&stage),
            ["write 4", "write 2", "delete 3"],
            "{mode:?}"
        );
        // A new process learns the order from the documents.
        stage.again().clean(removal("a", &[4, 2, 1])).await;
        assert_eq!(
            take_changes(&stage),
            ["delete 1", "delete 2", "delete 4"],
            "{mode:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_deletion_comes_first_only_if_a_write_needs_its_place_or_cannot_replace_it() {
    for mode in BOTH {
        let stage = Stage::new(mode).await;
        stage.clean(job("a", vec![api(1, "/a")])).await;
        take_changes(&stage);
        stage.clean(replacing(1, job("a", vec![api(2, "/a/b")]))).await;
        assert_eq!(take_changes(&stage), ["write 2", "delete 1"], "{mode:?}");
        let next = stage.again();
        next.clean(replacing(2, job("a", vec![api(3, "/a/b")]))).await;
        assert_eq!(take_changes(&stage), ["delete 2", "write 3"], "{mode:?}");
        tokio::join!(
            next.clean(job("b", vec![api(4, "/b")])),
            next.clean(removal("a", &[3]))
        );
        assert_eq!(take_changes(&stage), ["delete 3", "write 4"], "{mode:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_path_moves_to_another_host_in_a_dashboard_that_wants_unique_paths() {
    let stage = Stage::of(Double::dashboard().duplicate_slugs(false)).await;
    stage.clean(job("a", vec![api(1, "/a")])).await;
    let mut moved = api(2, "/a");
    moved.document["x-tyk-api-gateway"]["server"]["customDomain"]["name"] = json!("b.example.com");
    stage.clean(replacing(1, job("a", vec![moved]))).await;
    assert_eq!(take_changes(&stage), ["write 1", "delete 1", "write 2"]);
}

#[tokio::test(start_paused = true)]
async fn a_dispatcher_outlasts_its_selector_by_one_reload_only_if_its_leaf_stays() {
    for (ids, wanted) in [
        (&[1, 2][..], "delete reload delete reload"),
        (&[1, 2, 3], "delete delete delete reload"),
    ] {
        let stage = Stage::new(BOTH[0]).await;
        stage.clean(job("a", chain(3))).await;
        stage.tyk().forget_requests();
        stage.clean(removal("a", ids)).await;
        let requests = stage.tyk().requests();
        let steps = requests.iter().filter_map(|asked| {
            if asked.method == "DELETE" {
                Some("delete")
            } else {
                format!("{asked:?}")
                    .contains("/tyk/reload/group")
                    .then_some("reload")
            }
        });
        assert_eq!(Vec::from_iter(steps).join(" "), wanted);
        assert_eq!(take_changes(&stage)[..2], ["delete 1", "delete 2"]);
    }
}
