//! The answers of Tyk Dashboard that have several meanings.

use routewright_tyk::{
    client::{TykError, TykErrorClass},
    sync::{Done, Trouble},
    verdict::Mode,
};
use routewright_tyk_double::{Double, Fault};
use serde_json::json;

use super::stage::{Stage, api, id, job, name_versions, owner, removal, version};

const UNKNOWN: &str = "Could not retrieve API detail.";

fn path() -> String {
    format!("/api/apis/oas/{}", id(1))
}

/// Asserts the class and some words of the error about API 1.
fn assert_error(done: &Done, wanted: TykErrorClass, words: &str) {
    let trouble = done.troubled.get(&id(1)).or(done.remaining.get(&id(1)));
    let Some(Trouble::Failed(TykError { class, message })) = trouble else {
        panic!("{done:?}")
    };
    assert_eq!(*class, wanted, "{message}");
    assert!(message.contains(words), "{message}");
}

fn set_owner(stage: &Stage, user: &str) {
    stage.given.owners.lock().unwrap().0 = vec![user.to_owned()];
}

#[tokio::test(start_paused = true)]
async fn a_route_lives_in_a_dashboard_that_answers_401_for_unknown_ids() {
    let stage = Stage::of(Double::dashboard().user("me").denies_unknown_ids(true)).await;
    set_owner(&stage, "me");
    stage
        .actors
        .reach(&stage.connection, &owner("a").route)
        .await
        .unwrap();
    stage.clean(job("a", vec![api(1, "/a")])).await;
    stage.clean(job("a", vec![version(1, "/a", 2)])).await;
    assert_eq!(stage.tyk().listen_path(&id(1)).as_deref(), Some("/a"));
    stage.clean(removal("a", &[1, 2])).await;
    assert!(stage.tyk().files().is_empty());
    // A wrong key is still a wrong key.
    let next = stage.again();
    *next.given.credential.lock().unwrap() = "wrong".to_owned();
    assert_error(
        &next.submit(job("a", vec![api(1, "/a")])).await,
        TykErrorClass::Denied,
        "TYK_AUTH",
    );
}

#[tokio::test(start_paused = true)]
async fn an_api_of_other_users_is_not_blamed_on_the_credential() {
    const WORDS: &str = "owned by other Dashboard users";
    for is_old in [false, true] {
        let stage = Stage::of(Double::dashboard().user("me").denies_unknown_ids(is_old)).await;
        set_owner(&stage, "another");
        let submit = || stage.submit(job("a", vec![api(1, "/a")]));
        let (first, second) = (submit().await, submit().await);
        if is_old {
            assert_error(&second, TykErrorClass::Failing, WORDS);
            continue;
        }
        for done in [first, second, stage.submit(removal("a", &[1])).await] {
            assert_error(&done, TykErrorClass::Refused, WORDS);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn owners_go_with_those_of_the_context_and_owners_set_by_hand_stay() {
    let stage = Stage::new(Mode::Dashboard).await;
    set_owner(&stage, "u1");
    stage.clean(job("a", vec![api(1, "/a")])).await;
    let next = stage.again();
    next.clean(job("a", vec![version(1, "/a", 2)])).await;
    assert_eq!(
        stage.tyk().owners(&id(1)),
        Some(json!({"userIds": [], "userGroupIds": []}))
    );
    stage.tyk().forget_requests();
    next.clean(job("a", vec![version(1, "/a", 3)])).await;
    assert!(
        !next.log().iter().any(|line| line.ends_with("/access")),
        "{:?}",
        next.log()
    );
}

#[tokio::test(start_paused = true)]
async fn a_failure_in_the_words_for_an_unknown_id_is_no_deletion() {
    for (method, status) in [("GET", 400), ("DELETE", 404)] {
        let stage = Stage::new(Mode::Dashboard).await;
        stage.clean(job("a", vec![api(1, "/a")])).await;
        stage
            .tyk()
            .inject(Fault::on(method, &path()).status(status, UNKNOWN));
        assert_error(
            &stage.submit(removal("a", &[1])).await,
            TykErrorClass::Failing,
            "lists the API",
        );
        stage.clean(removal("a", &[1])).await;
        assert!(stage.tyk().files().is_empty());
    }
    // The database fails for the list too.
    let stage = Stage::new(Mode::Dashboard).await;
    stage
        .tyk()
        .inject(Fault::on("GET", "/api/apis?").status(400, "Could not retrieve APIs."));
    assert_error(
        &stage.submit(removal("a", &[1])).await,
        TykErrorClass::Failing,
        "Could not retrieve APIs",
    );
}

#[tokio::test(start_paused = true)]
async fn a_failed_deletion_and_an_update_of_a_deleted_api_may_pass() {
    let access = format!("/api/apis/{}/access", id(1));
    for (method, path, status, answer, words) in [
        (
            "DELETE",
            path(),
            400,
            "Could not delete the API.",
            "Could not delete",
        ),
        (
            "PUT",
            path(),
            404,
            "API definition does not exist",
            "deleted a moment ago",
        ),
        ("PUT", access, 404, "API not found", "deleted a moment ago"),
    ] {
        let stage = Stage::new(Mode::Dashboard).await;
        set_owner(&stage, "u1");
        stage.clean(job("a", vec![api(1, "/a")])).await;
        stage
            .tyk()
            .inject(Fault::on(method, &path).status(status, answer));
        let change = match method {
            "DELETE" => removal("a", &[1]),
            _ => job("a", vec![version(1, "/a", 2)]),
        };
        assert_error(&stage.submit(change.clone()).await, TykErrorClass::Failing, words);
        stage.clean(change).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_refusal_of_version_ids_names_the_extensions() {
    let unknown = format!("no API {}", id(2).to_uppercase());
    for (status, answer, is_about_versions) in [
        (403, "Could not retrieve detail of apiID 1 in org 2.", true),
        (400, "invalid version", true),
        (400, &unknown, true),
        (400, "Couldn't read body.", false),
    ] {
        let stage = Stage::new(Mode::Dashboard).await;
        stage
            .tyk()
            .inject(Fault::on("POST", "/api/apis").status(status, answer));
        let done = stage
            .submit(job("a", vec![name_versions(api(1, "/a"), &[2])]))
            .await;
        assert_error(&done, TykErrorClass::Refused, answer);
        assert_eq!(
            format!("{done:?}").contains("disable the extensions"),
            is_about_versions,
            "{done:?}"
        );
    }
}
