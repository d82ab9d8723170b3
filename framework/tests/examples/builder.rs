//! The promises of the builder: mistakes are errors, and each call brings its wiring.

use std::time::Duration;

use fake_apiserver::ApiServer;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{ResourceExt, runtime::reflector::ObjectRef};
use reconcile_kit::{PerObject, prelude::*};
use serde_json::{Value, json};

use super::common::{MAP, Site};

const READY: StatusContract = StatusContract::apply("sites-status", &["Ready"]);

/// Plans one ConfigMap and counts its reconciles. `N` chooses the name.
#[derive(Default)]
struct Counting<const N: usize>(PerObject<u32>);

impl<const N: usize> Controller for Counting<N> {
    const NAME: &'static str = ["first", "second", "Not a label"][N];
    type Object = Site;
    type Plan = ();
    type Done = ();

    async fn plan(&self, request: &Request<Site>) -> Result<Plan<()>, ReconcileError> {
        self.0.update("default", "home", "", |count| *count += 1);
        Ok(Plan::new(()).with(Desired::of(request.object.as_ref(), &ConfigMap::default())?))
    }

    fn report(&self, _: &Site, end: End<'_, Self>) -> Report {
        let End::Settled { children, .. } = end else {
            return Report::untouched(Outcome::Done);
        };
        let (reason, message) = children.problem().unwrap_or(("Fine", String::new()));
        Report::new(Outcome::Done).condition(Condition::new("Ready", reason == "Fine", reason, message))
    }
}

fn prepare() -> (ApiServer, Operator) {
    let server = ApiServer::new();
    server.serve(fake_apiserver::ResourceDef::custom(
        "example.org",
        "v1",
        "Site",
        "sites",
    ));
    server.create(json!({"apiVersion": "example.org/v1", "kind": "Site", "metadata": {"namespace": "default", "name": "home"}, "spec": {}}));
    let operator = Operator::builder("sites", "example.org").connect(server.client_as("sites"));
    (server, operator.unwrap())
}

/// Lets the paused clock run, and returns the site's condition.
async fn settle(server: &ApiServer) -> Value {
    tokio::time::sleep(Duration::from_secs(30)).await;
    server.get("Site", "default", "home").unwrap_or_default()["status"]["conditions"][0].clone()
}

#[tokio::test(start_paused = true)]
async fn a_mistake_in_the_wiring_is_an_error_before_any_request() {
    let refuse = async |add: fn(Operator) -> Operator| {
        let (server, operator) = prepare();
        let operator = add(operator.controller(Counting::<0>::default()).status(READY));
        let error = operator.start().err().expect("the start fails");
        settle(&server).await;
        assert!(server.calls().iter().all(|call| call.user != "sites"));
        error
    };
    let error = refuse(|o| o.controller(Counting::<0>::default()).status(READY)).await;
    assert!(matches!(error, StartError::DuplicateName("first")), "{error}");
    let error = refuse(|o| o.controller(Counting::<2>::default()).status(READY)).await;
    assert!(matches!(error, StartError::InvalidName(_)), "{error}");
    let error = refuse(|o| {
        o.controller(Counting::<1>::default())
            .status(StatusContract::apply(READY.manager, &["Other"]))
    })
    .await;
    assert!(matches!(error, StartError::SharedManager(..)), "{error}");
    let error = refuse(|o| {
        o.controller(Counting::<1>::default())
            .requires(&[MAP])
            .status(READY)
    })
    .await;
    assert!(matches!(error, StartError::NotFollowed(_, MAP)), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_child_without_owns_is_reported_and_not_created() {
    let (server, operator) = prepare();
    let _running = operator
        .controller(Counting::<0>::default())
        .status(READY)
        .start();
    assert_eq!(settle(&server).await["reason"], "Failed");
    assert_eq!(server.get("ConfigMap", "default", "home"), None);
}

#[tokio::test(start_paused = true)]
async fn a_disabled_controller_sends_no_request() {
    let (server, operator) = prepare();
    let builder = operator.controller(Counting::<0>::default()).owns::<ConfigMap>();
    let _running = builder.enabled_by("sites", false).status(READY).start().unwrap();
    settle(&server).await;
    assert!(server.calls().iter().all(|call| call.user != "sites"));
}

#[tokio::test(start_paused = true)]
async fn watches_and_predicates_decide_the_triggers_and_state_goes_with_its_object() {
    let (server, operator) = prepare();
    let counts = operator.context().per_object::<Counting<0>, u32>();
    let take_count = || counts.update("default", "home", "", std::mem::take);
    let _running = operator
        .controller(Counting::<0>(counts.clone()))
        .owns_kind(MAP, |_, _| false)
        .watches(|secret: &Secret| vec![ObjectRef::new(&secret.name_any()).within("default")])
        .status(READY)
        .start();
    assert_eq!(settle(&server).await["reason"], "Fine");
    take_count();

    server.edit("ConfigMap", "default", "home", json!({"data": {"a": "b"}}));
    settle(&server).await;
    assert_eq!(take_count(), 0, "the predicate drops the update");

    server.create(
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": "default", "name": "home"}}),
    );
    settle(&server).await;
    assert_eq!(take_count(), 1, "the watched kind triggers");

    server.set_status("Site", "default", "home", json!({"conditions": []}));
    assert_eq!(settle(&server).await["reason"], "Fine");
    assert_eq!(take_count(), 1, "the repair's own echo does not trigger");

    server.delete("Site", "default", "home");
    settle(&server).await;
    assert_eq!(counts.count(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_watched_kind_that_syncs_late_and_empty_triggers_a_reconcile() {
    let ((server, operator), counts) = (prepare(), PerObject::default());
    let denial = server.deny("sites", "list", "secrets");
    let builder = operator
        .controller(Counting::<0>(counts.clone()))
        .owns::<ConfigMap>();
    let _running = builder.watches(|_: &Secret| Vec::new()).status(READY).start();
    assert_eq!(settle(&server).await["reason"], "Fine");
    counts.remove("default", "home");
    server.undeny(denial);
    tokio::time::sleep(Duration::from_secs(600)).await;
    assert_eq!(counts.count(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_failed_run_releases_the_lease() {
    let (server, _) = prepare();
    let builder = Operator::builder("sites", "example.org").leader_election("default");
    let operator = builder.connect(server.client()).unwrap();
    let holder = || server.get("Lease", "default", "sites-leader").unwrap()["spec"]["holderIdentity"].clone();
    settle(&server).await;
    assert!(holder().is_string());
    let operator = operator.controller(Counting::<2>::default()).status(READY);
    operator.run(std::future::pending::<()>()).await.unwrap_err();
    assert_eq!(holder().as_str().unwrap_or_default(), "");
}

const TOYS: ApiKind = ApiKind::new("toys.example.org", "v1", "Toy", "toys");

/// Requires a kind that it neither owns nor watches, and has a finalizer.
struct Playing;

impl Controller for Playing {
    const NAME: &'static str = "playing";
    type Object = Site;
    type Plan = ();
    type Done = ();

    fn requirements(&self, _: &Site) -> Requirements {
        Requirements {
            features: &[],
            apis: &[TOYS],
        }
    }

    async fn plan(&self, _: &Request<Site>) -> Result<Plan<()>, ReconcileError> {
        Ok(Plan::new(()))
    }

    fn report(&self, _: &Site, end: End<'_, Self>) -> Report {
        let is_ready = matches!(end, End::Settled { .. });
        Report::new(Outcome::Done).condition(Condition::new("Ready", is_ready, "Checked", ""))
    }
}

impl Effects<Playing> for Playing {
    fn finalizer(&self) -> Option<&str> {
        Some("example.org/toy")
    }

    async fn perform(&self, _: &Request<Site>, (): &(), _: &OwnerPatch) -> Result<(), ReconcileError> {
        Ok(())
    }

    async fn undo(&self, _: &Request<Site>, (): &(), _: &OwnerPatch) -> Result<Undone<()>, ReconcileError> {
        Ok(Undone::Released)
    }
}

#[tokio::test(start_paused = true)]
async fn a_missing_requirement_ends_when_its_kind_appears_and_keeps_no_finalizer() {
    for is_installed in [true, false] {
        let (server, operator) = prepare();
        let builder = operator.presence(Origin::Builtin, &[TOYS]).controller(Playing);
        let _running = builder.effects(Playing).status(READY).start();
        assert_eq!(settle(&server).await["status"], "False");
        if is_installed {
            server.serve(fake_apiserver::ResourceDef::custom(
                TOYS.group, "v1", "Toy", "toys",
            ));
            settle(&server).await;
            assert_eq!(settle(&server).await["status"], "True");
        }
        server.delete("Site", "default", "home");
        settle(&server).await;
        assert_eq!(server.get("Site", "default", "home"), None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_start_reconciles_once_although_a_followed_kind_syncs_with_it() {
    // The order in which tokio wakes the waiters of a cache is random.
    for _ in 0..30 {
        let (server, first) = prepare();
        let count_reconciles = async |operator: Operator| {
            let counts = PerObject::default();
            let operator = operator.presence(Origin::Builtin, &[MAP, ApiKind::of::<Secret>()]);
            let builder = operator
                .controller(Counting::<0>(counts.clone()))
                .owns::<ConfigMap>();
            let running = builder.watches(|_: &Secret| Vec::new()).status(READY).start();
            settle(&server).await;
            running.unwrap().shutdown().await;
            counts.with("default", "home", "", |count| *count)
        };
        count_reconciles(first).await;
        let second = Operator::builder("sites", "example.org").connect(server.client());
        assert_eq!(count_reconciles(second.unwrap()).await, Some(1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_disabled_controller_builds_no_stack_and_starts_no_task() {
    let (_server, operator) = prepare();
    let count_tasks = || tokio::runtime::Handle::current().metrics().num_alive_tasks();
    let before = count_tasks();
    let builder = operator.controller(Counting::<0>::default());
    let running = builder.enabled_by("sites", false).status(READY).start().unwrap();
    assert_eq!(count_tasks(), before);
    let metrics = running.context.metrics.encode();
    assert!(!metrics.contains("reconcile_total{"), "{metrics}");
    assert_eq!(running.supervisor.status()[0].features, ["sites"]);
}

#[tokio::test(start_paused = true)]
async fn a_kind_that_appears_enqueues_every_object_once() {
    type Builder = reconcile_kit::operator::ControllerBuilder<Counting<0>>;
    type Follow = fn(Builder) -> Builder;
    let ways: [(Follow, u32); 3] = [
        (|builder| builder.owns_kind(TOYS, |_, _| true), 1),
        (|builder| builder.watches_presence(&[TOYS]), 1),
        (|builder| builder, 0),
    ];
    // The order in which tokio wakes the waiters of a cache is random.
    for (follow, expected) in [ways; 10].into_iter().flatten() {
        let ((server, operator), counts) = (prepare(), PerObject::default());
        let operator = operator.presence(Origin::Builtin, &[TOYS]);
        let builder = operator.controller(Counting::<0>(counts.clone()));
        let _running = follow(builder.owns::<ConfigMap>()).status(READY).start();
        assert_eq!(settle(&server).await["reason"], "Fine");
        counts.remove("default", "home");
        server.serve(fake_apiserver::ResourceDef::custom(
            TOYS.group, "v1", "Toy", "toys",
        ));
        settle(&server).await;
        settle(&server).await;
        assert_eq!(counts.update("default", "home", "", |count| *count), expected);
    }
}
