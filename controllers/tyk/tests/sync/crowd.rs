//! Many routes at once, by a clock of the test: how long they wait for one another before Tyk is asked to reload, and for
//! how long a Tyk is asked that does not answer.

use std::{
    collections::HashMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use futures::future::join_all;
use routewright_tyk::{
    client::{Bundle, Listed, StoredCertificate, TykClient, TykError, TykErrorClass},
    objects::{Fingerprint, Key},
    sync::{Connector, Fleets, SyncSettings},
    translate::OasApi,
    verdict::{CertificateUse, Connection, Mode},
};
use serde_json::Value;
use tokio::time::{Instant, sleep, sleep_until};

use super::stage::{api, id, job, name_versions, removal, version, with_timeout};

/// A gateway that loads what it was given at the next tick of a second, as Tyk does.
#[derive(Default)]
struct Ticking {
    began: Option<Instant>,
    files: Mutex<HashMap<String, Value>>,
    loaded: Mutex<HashMap<String, Value>>,
    reloads: AtomicUsize,
    /// The time that a reload takes for each file, after its tick.
    load_time: Mutex<Duration>,
    /// The time of each write.
    write_time: Duration,
    /// If set: a call for a reload is cut off after 30 s, and the files are loaded at this time.
    loads_at: Mutex<Option<Instant>>,
    /// If set: another client edits every document before the next reload, and later reloads fail at once.
    is_edited: Mutex<bool>,
    /// If set: a call for a reload fails with this class after this time, and loads nothing.
    refusal: Mutex<Option<(TykErrorClass, Duration)>>,
    /// Reads of these ids get no answer for 30 s.
    hanging: Mutex<Vec<String>>,
    /// Drops `upstream.enforceTimeout` from each written document, as Tyk 5.13 does.
    drops_timeouts: AtomicBool,
    /// The time that a new client takes.
    connect_time: Mutex<Duration>,
}

#[async_trait]
impl TykClient for Ticking {
    fn mode(&self) -> Mode {
        Mode::OpenSource
    }
    async fn get(&self, id: &str) -> Result<Option<Value>, TykError> {
        if self.hanging.lock().unwrap().iter().any(|other| other == id) {
            sleep(Duration::from_secs(30)).await;
            return Err(TykError::new(TykErrorClass::Unreachable, "no answer"));
        }
        let is_due = |at: &mut Instant| *at <= Instant::now();
        if self.loads_at.lock().unwrap().as_mut().is_some_and(is_due) {
            *self.loaded.lock().unwrap() = self.files.lock().unwrap().clone();
        }
        Ok(self.loaded.lock().unwrap().get(id).cloned())
    }
    async fn list(&self) -> Result<Vec<Listed>, TykError> {
        Ok(Vec::new())
    }
    async fn write_document(&self, id: &str, document: &Value, _: bool) -> Result<(), TykError> {
        if !self.write_time.is_zero() {
            sleep(self.write_time).await;
        }
        let mut document = document.clone();
        if self.drops_timeouts.load(Ordering::SeqCst) {
            let upstream = document["x-tyk-api-gateway"]["upstream"].as_object_mut();
            upstream.unwrap().remove("enforceTimeout");
        }
        self.files.lock().unwrap().insert(id.to_owned(), document);
        Ok(())
    }
    async fn delete(&self, id: &str) -> Result<bool, TykError> {
        self.files.lock().unwrap().remove(id);
        Ok(false)
    }
    async fn reload(&self) -> Result<(), TykError> {
        self.reloads.fetch_add(1, Ordering::SeqCst);
        let refusal = *self.refusal.lock().unwrap();
        if let Some((class, after)) = refusal {
            sleep(after).await;
            return Err(TykError::new(class, "no reload"));
        }
        if *self.is_edited.lock().unwrap() {
            for document in self.files.lock().unwrap().values_mut() {
                document["x-tyk-api-gateway"]["upstream"]["url"] = "http://elsewhere".into();
            }
            *self.refusal.lock().unwrap() = Some((TykErrorClass::Failing, Duration::ZERO));
        }
        if self.loads_at.lock().unwrap().is_some() {
            sleep(Duration::from_secs(30)).await;
            return Err(TykError::new(TykErrorClass::Unreachable, "connection closed"));
        }
        let began = self.began.unwrap();
        sleep_until(began + Duration::from_secs(began.elapsed().as_secs() + 1)).await;
        let load_time =
            *self.load_time.lock().unwrap() * u32::try_from(self.files.lock().unwrap().len()).unwrap();
        sleep(load_time).await;
        *self.loaded.lock().unwrap() = self.files.lock().unwrap().clone();
        Ok(())
    }
    async fn certificate(&self, _: &str) -> Result<Option<StoredCertificate>, TykError> {
        Ok(None)
    }
    async fn upload(&self, _: &str, _: &Bundle) -> Result<String, TykError> {
        panic!("there are no certificates")
    }
    async fn replace(&self, _: &str, _: &Bundle) -> Result<String, TykError> {
        panic!("there are no certificates")
    }
}

struct Reached(Arc<Ticking>);

#[async_trait]
impl Connector for Reached {
    async fn connect(&self, _: &Connection) -> Result<Arc<dyn TykClient>, TykError> {
        let time = *self.0.connect_time.lock().unwrap();
        if !time.is_zero() {
            sleep(time).await;
        }
        Ok(Arc::clone(&self.0) as Arc<dyn TykClient>)
    }
    async fn bundle(&self, _: &CertificateUse) -> Result<Bundle, TykError> {
        panic!("there are no certificates")
    }
}

fn connection() -> Arc<Connection> {
    Arc::new(Connection {
        url: "http://tyk".to_owned(),
        org: "org1".to_owned(),
        mode: Mode::OpenSource,
        context: Key::new("tyk", "main"),
        fingerprint: Fingerprint("f".into()),
        fleet: Default::default(),
    })
}

/// The times at which one route was submitted and answered, measured from the start.
#[derive(Debug)]
struct Answered {
    handed_in: Duration,
    answered: Duration,
}

/// Routes that come one after the other, `apart`; how long each took, and how often Tyk was asked to reload since.
async fn crowd(routes: u32, apart: Duration) -> (Vec<Answered>, usize) {
    let tyk = Arc::new(Ticking {
        began: Some(Instant::now()),
        ..Ticking::default()
    });
    let actors = Fleets::new(
        Arc::new(Reached(Arc::clone(&tyk))),
        Arc::new(|_| ()),
        Arc::new(|| true),
        SyncSettings::default(),
    );
    let connection = connection();
    // given a member that has been at work before: the first batch of a process reloads once more
    let done = actors
        .submit(&connection, job("first", vec![api(0, "/first")]))
        .await;
    assert!(done.is_clean(), "{done:?}");
    let (before, began) = (tyk.reloads.load(Ordering::SeqCst), Instant::now());
    // when they come
    let waits = (1..=routes).map(|n| {
        let (actors, connection) = (&actors, Arc::clone(&connection));
        async move {
            sleep(apart * n).await;
            let handed_in = began.elapsed();
            let job = job(&format!("r{n}"), vec![api(n, &format!("/p{n}"))]);
            let done = actors.submit(&connection, job).await;
            assert!(done.is_clean(), "{done:?}");
            Answered {
                handed_in,
                answered: began.elapsed(),
            }
        }
    });
    let answered = join_all(waits).await;
    // then all of them are served
    assert_eq!(tyk.loaded.lock().unwrap().len(), routes as usize + 1);
    (answered, tyk.reloads.load(Ordering::SeqCst) - before)
}

#[tokio::test(start_paused = true)]
async fn a_route_alone_waits_for_nobody() {
    let (answered, reloads) = crowd(1, Duration::from_millis(500)).await;
    assert_eq!(reloads, 1);
    // It came in the middle between two ticks, and was there for the next.
    assert!(answered[0].answered < Duration::from_millis(1050), "{answered:?}");
}

#[tokio::test(start_paused = true)]
async fn a_crowd_that_trickles_in_shares_one_reload() {
    let (answered, reloads) = crowd(25, Duration::from_millis(10)).await;
    assert_eq!(reloads, 1, "{answered:?}");
}

#[tokio::test(start_paused = true)]
async fn a_crowd_without_end_does_not_hold_up_who_came_first() {
    // given routes that come for four seconds, without a pause
    let (answered, reloads) = crowd(235, Duration::from_millis(17)).await;
    // then each tick serves some jobs, and no job waits longer than the rest of a tick, the gathering and another tick
    assert!((4..=6).contains(&reloads), "{reloads} reloads");
    for one in &answered {
        let took = one.answered - one.handed_in;
        assert!(took < Duration::from_millis(2350), "{one:?}");
    }
}

/// Returns a gateway that serves API 0 of route `first`, and its actors.
async fn start_serving(write_time: Duration) -> (Arc<Ticking>, Fleets) {
    let tyk = Arc::new(Ticking {
        began: Some(Instant::now()),
        write_time,
        ..Ticking::default()
    });
    let connector = Arc::new(Reached(Arc::clone(&tyk)));
    let actors = Fleets::new(
        connector,
        Arc::new(|_| ()),
        Arc::new(|| true),
        SyncSettings::default(),
    );
    let done = actors
        .submit(&connection(), job("first", vec![api(0, "/first")]))
        .await;
    assert!(done.is_clean(), "{done:?}");
    tyk.reloads.store(0, Ordering::SeqCst);
    (tyk, actors)
}

/// Submits 1 000 routes within two seconds, and waits until Tyk serves them.
async fn submit_burst(actors: &Fleets) {
    let waits = (1..=1_000).map(async |n| {
        sleep(Duration::from_millis(2) * n).await;
        let job = job(&format!("r{n}"), vec![api(n, &format!("/p{n}"))]);
        let done = actors.submit(&connection(), job).await;
        assert!(done.is_clean(), "{done:?}");
    });
    join_all(waits).await;
}

#[tokio::test(start_paused = true)]
async fn the_first_route_of_a_burst_waits_for_one_reload_and_slow_reloads_make_the_batches_grow() {
    let (tyk, actors) = start_serving(Duration::from_millis(32)).await;
    *tyk.load_time.lock().unwrap() = Duration::from_millis(4);
    let first = async {
        assert!(
            actors
                .submit(&connection(), job("early", vec![api(5_000, "/early")]))
                .await
                .is_clean()
        );
        tyk.reloads.load(Ordering::SeqCst)
    };
    let (reloads, ()) = tokio::join!(first, submit_burst(&actors));
    assert!(reloads <= 2, "{reloads}");
    assert_eq!(
        (
            tyk.loaded.lock().unwrap().len(),
            tyk.reloads.load(Ordering::SeqCst)
        ),
        (1_002, 3)
    );
}

#[tokio::test(start_paused = true)]
async fn a_route_among_many_waits_for_its_own_reload_only() {
    let (tyk, actors) = start_serving(Duration::ZERO).await;
    *tyk.load_time.lock().unwrap() = Duration::from_millis(4);
    submit_burst(&actors).await;
    for n in 2_000..2_003 {
        let began = Instant::now();
        assert!(
            actors
                .submit(
                    &connection(),
                    job(&format!("r{n}"), vec![api(n, &format!("/p{n}"))])
                )
                .await
                .is_clean()
        );
        // A tick, and four seconds for the files.
        assert!(
            began.elapsed() < Duration::from_millis(5_100),
            "{:?}",
            began.elapsed()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_burst_of_new_routes_does_not_keep_a_deleted_or_changed_api_served() {
    for change in ["removal", "orphan", "update", "second job"] {
        let (tyk, actors) = start_serving(Duration::ZERO).await;
        let submit = async |job| assert!(actors.submit(&connection(), job).await.is_clean());
        // given new routes that come for ten seconds
        let burst = join_all((1..=1_000).map(async |n| {
            sleep(Duration::from_millis(10) * n).await;
            submit(job(&format!("r{n}"), vec![api(n, &format!("/p{n}"))])).await;
        }));
        // when another route loses its API, or one of the new routes does
        let changing = async {
            sleep(Duration::from_secs(3)).await;
            match change {
                "removal" => submit(removal("first", &[0])).await,
                "orphan" => actors.forget(&Key::new("shop", "first")),
                "update" => submit(job("first", vec![api(0, "/second")])).await,
                _ => submit(removal("r200", &[200])).await,
            }
        };
        // then Tyk stops serving it with the next batch
        let checking = async {
            let (n, path) = if change == "second job" {
                (200, "/p200")
            } else {
                (0, "/first")
            };
            sleep(Duration::from_millis(5_100)).await;
            let served = tyk.loaded.lock().unwrap().get(&id(n)).map(Value::to_string);
            assert!(served.is_none_or(|text| !text.contains(path)), "{change}");
            assert!(tyk.loaded.lock().unwrap().contains_key(&id(250)), "{change}");
        };
        tokio::join!(burst, changing, checking);
    }
}

#[tokio::test(start_paused = true)]
async fn hanging_documents_delay_another_route_by_one_batch() {
    let (tyk, actors) = start_serving(Duration::ZERO).await;
    *tyk.hanging.lock().unwrap() = vec![id(1), id(2)];
    // given two routes whose reads hang in turns, and that retry as a controller does
    let retry = async |n: u32| {
        sleep(Duration::from_secs(5) * n).await;
        for failures in 0..8 {
            let job = job(&format!("r{n}"), vec![api(n, &format!("/p{n}"))]);
            assert!(!actors.submit(&connection(), job).await.is_clean());
            sleep(Duration::from_secs(1 << failures)).await;
        }
    };
    // when a third route is deleted while one of them hangs
    let removing = async {
        sleep(Duration::from_secs(70)).await;
        let began = Instant::now();
        let done = actors.submit(&connection(), removal("first", &[0])).await;
        assert!(done.is_clean(), "{done:?}");
        began.elapsed()
    };
    let ((), (), took) = tokio::join!(retry(1), retry(2), removing);
    assert!(took < Duration::from_secs(35), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn a_job_that_is_abandoned_while_its_batch_connects_is_not_written() {
    let (tyk, actors) = start_serving(Duration::ZERO).await;
    let before = tyk.files.lock().unwrap().clone();
    // given a new credential that takes long to read, and a reconcile that gives up meanwhile
    *tyk.connect_time.lock().unwrap() = Duration::from_secs(20);
    let rotated = Arc::new(Connection {
        fingerprint: Fingerprint("g".into()),
        ..(*connection()).clone()
    });
    let submit = |n| actors.submit(&rotated, job("first", vec![version(0, "/first", n)]));
    tokio::time::timeout(Duration::from_secs(5), submit(2))
        .await
        .unwrap_err();
    // when the user reverts the route, then Tyk keeps that version
    assert!(submit(1).await.is_clean());
    sleep(Duration::from_secs(60)).await;
    assert_eq!(*tyk.files.lock().unwrap(), before);
}

/// Returns API `n`, which names the APIs `targets` as a dispatcher does.
fn dispatch_to(n: u32, targets: &[u32]) -> OasApi {
    name_versions(api(n, &format!("/p{n}")), targets)
}

#[tokio::test(start_paused = true)]
async fn a_replaced_api_and_the_neighbour_that_names_it_change_in_one_reload() {
    let jobs = [
        removal("first", &[0]),
        job("second", vec![api(1, "/second")]),
        job("neighbour", vec![dispatch_to(9, &[1])]),
    ];
    // Each case gives the seconds after which these jobs arrive. The new API alone may come early.
    for arrivals in [[0, 1, 2], [0, 2, 1], [1, 2, 0], [2, 0, 1], [0, 2, 0]] {
        let (tyk, actors) = start_serving(Duration::ZERO).await;
        let submit = async |job| assert!(actors.submit(&connection(), job).await.is_clean());
        submit(job("neighbour", vec![dispatch_to(9, &[0])])).await;
        join_all(jobs.iter().zip(arrivals).map(async |(job, seconds)| {
            sleep(Duration::from_secs(seconds)).await;
            submit(job.clone()).await;
            let loaded = tyk.loaded.lock().unwrap();
            let named = loaded[&id(9)].pointer("/x-tyk-api-gateway/info/versioning/versions/0/id");
            let named = named.unwrap().as_str().unwrap().to_lowercase();
            assert!(loaded.contains_key(&named), "{arrivals:?}: {named}");
        }))
        .await;
        assert!(!tyk.loaded.lock().unwrap().contains_key(&id(0)));
    }
}

#[tokio::test(start_paused = true)]
async fn a_neighbour_that_never_changes_keeps_a_deleted_api_for_seconds_only() {
    let (tyk, actors) = start_serving(Duration::ZERO).await;
    let submit = async |job| assert!(actors.submit(&connection(), job).await.is_clean());
    submit(job("neighbour", vec![dispatch_to(9, &[0])])).await;
    let began = Instant::now();
    submit(removal("first", &[0])).await;
    assert!(began.elapsed() < Duration::from_secs(5), "{:?}", began.elapsed());
    assert!(!tyk.loaded.lock().unwrap().contains_key(&id(0)));
}

#[tokio::test(start_paused = true)]
async fn a_dropped_field_is_written_again_after_ten_minutes() {
    let (tyk, actors) = start_serving(Duration::ZERO).await;
    let submit = async || {
        actors
            .submit(&connection(), job("r", vec![with_timeout(api(1, "/a"))]))
            .await
    };
    tyk.drops_timeouts.store(true, Ordering::SeqCst);
    assert!(!submit().await.is_clean());
    // when Tyk is upgraded
    tyk.drops_timeouts.store(false, Ordering::SeqCst);
    sleep(Duration::from_secs(590)).await;
    assert!(!submit().await.is_clean());
    sleep(Duration::from_secs(10)).await;
    assert!(submit().await.is_clean());
    assert!(
        tyk.loaded.lock().unwrap()[&id(1)]
            .to_string()
            .contains("enforceTimeout")
    );
    assert!(submit().await.is_clean());
}

#[tokio::test(start_paused = true)]
async fn a_route_that_returns_while_a_large_batch_deletes_its_api_waits_for_the_reload() {
    for is_orphan in [false, true] {
        let (tyk, actors) = start_serving(Duration::from_millis(32)).await;
        let connection = connection();
        // given a large batch that has deleted an API, which the gateway still shows
        let removing = async {
            match is_orphan {
                true => actors.forget(&Key::new("shop", "first")),
                false => drop(actors.submit(&connection, removal("first", &[0])).await),
            }
        };
        // when its route wants the same document again
        let returning = async {
            sleep(Duration::from_millis(700)).await;
            assert!(!tyk.files.lock().unwrap().contains_key(&id(0)));
            assert!(tyk.loaded.lock().unwrap().contains_key(&id(0)));
            actors
                .submit(&connection, job("first", vec![api(0, "/first")]))
                .await
        };
        let ((), (), done) = tokio::join!(submit_burst(&actors), removing, returning);
        // then the document is written again
        assert!(done.is_clean(), "{done:?}");
        assert!(
            tyk.files.lock().unwrap().contains_key(&id(0)),
            "orphan: {is_orphan}"
        );
        assert_eq!(tyk.loaded.lock().unwrap().len(), 1_001);
    }
}

#[tokio::test(start_paused = true)]
async fn a_reload_that_outlasts_its_call_is_over_when_the_written_api_is_served() {
    for (seconds, is_served) in [(200, true), (100_000, false)] {
        let (tyk, actors) = start_serving(Duration::ZERO).await;
        *tyk.loads_at.lock().unwrap() = Some(Instant::now() + Duration::from_secs(seconds));
        let done = actors.submit(&connection(), job("r", vec![api(1, "/a")])).await;
        assert_eq!(done.is_clean(), is_served, "{done:?}");
        assert_eq!(tyk.loaded.lock().unwrap().contains_key(&id(1)), is_served);
    }
}

#[tokio::test(start_paused = true)]
async fn the_mark_of_an_edited_document_does_not_prove_the_reload_of_its_repair() {
    let (tyk, actors) = start_serving(Duration::ZERO).await;
    *tyk.is_edited.lock().unwrap() = true;
    let done = actors
        .submit(&connection(), job("first", vec![api(0, "/second")]))
        .await;
    assert!(!done.is_clean(), "{done:?}");
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_asks_for_a_pause_is_not_asked_for_a_reload_every_second() {
    let (tyk, actors) = start_serving(Duration::ZERO).await;
    *tyk.refusal.lock().unwrap() = Some((TykErrorClass::Busy, Duration::from_secs(6)));
    let done = actors.submit(&connection(), job("r", vec![api(1, "/a")])).await;
    assert!(!done.is_clean(), "{done:?}");
    assert_eq!(tyk.reloads.load(Ordering::SeqCst), 1);
}

/// A connector whose Tyk is always unreachable. Counts the attempts.
struct FailingConnector(AtomicUsize);

#[async_trait]
impl Connector for FailingConnector {
    async fn connect(&self, _: &Connection) -> Result<Arc<dyn TykClient>, TykError> {
        self.0.fetch_add(1, Ordering::SeqCst);
        Err(TykError::new(TykErrorClass::Unreachable, "no such host"))
    }
    async fn bundle(&self, _: &CertificateUse) -> Result<Bundle, TykError> {
        panic!("there are no certificates")
    }
}

#[tokio::test(start_paused = true)]
async fn a_tyk_that_nobody_wants_any_more_is_not_asked_for_ever() {
    let failing = Arc::new(FailingConnector(AtomicUsize::new(0)));
    let connector: Arc<dyn Connector> = failing.clone();
    let actors = Fleets::new(
        connector,
        Arc::new(|_| ()),
        Arc::new(|| true),
        SyncSettings::default(),
    );
    let route = Key::new("shop", "r");
    // given a route that wants a Tyk which never answers: it is asked for as long as the route comes back
    for _ in 0..10 {
        actors.reach(&connection(), &route).await.unwrap_err();
        sleep(Duration::from_secs(300)).await;
    }
    let asked = failing.0.load(Ordering::SeqCst);
    assert!(asked >= 40, "{asked} questions in 50 minutes");
    // when the route's connection is corrected and leads elsewhere, then the probes end
    sleep(Duration::from_secs(1800)).await;
    let asked = failing.0.load(Ordering::SeqCst);
    sleep(Duration::from_secs(3600)).await;
    assert_eq!(failing.0.load(Ordering::SeqCst), asked);
}
