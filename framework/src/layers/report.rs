//! Turns a settled plan or an error into an outcome: asks the controller for its report and hands it to the [`Reporter`].
//! A failure appears on the object and then passes on to the retry layer. No status logic lives here.

use std::{sync::Arc, time::Duration};

use prometheus_client::metrics::counter::Counter;
use tokio::time::Instant;
use tower::Service;

use super::{plan::Boxed, retry::delay};
use crate::children::{ChildState, Children};
use crate::controller::{Controller, End};
use crate::error::{ErrorClass, ReconcileError};
use crate::metrics::{ControllerLabel, Metrics};
use crate::middleware::{Middleware, impl_layer};
use crate::outcome::Outcome;
use crate::plan::Settled;
use crate::request::Request;
use crate::status::Reporter;

/// Writes the controller's report to the object's status and publishes events on transitions.
pub struct ReportLayer<C>(Arc<ReportParts<C>>);

impl_layer!(ReportLayer<C>);

struct ReportParts<C> {
    reporter: Arc<Reporter>,
    rewrites: Counter,
    controller: Arc<C>,
}

impl<C: Controller> ReportLayer<C> {
    /// Creates a layer that writes the controller's reports through `reporter`. `metrics` counts how often a status is
    /// rewritten because another client changed it.
    pub fn new(controller: Arc<C>, reporter: Arc<Reporter>, metrics: &Metrics) -> Self {
        let label = ControllerLabel::new(C::NAME);
        Self(Arc::new(ReportParts {
            reporter,
            rewrites: metrics.status_rewrites.get_or_create_owned(&label),
            controller,
        }))
    }
}

/// The number of consecutive conflicts before the status reports one. The next reconcile usually resolves a conflict.
const QUIET_CONFLICTS: u32 = 3;
/// A failure that usually passes appears on the object after this time: a hiccup of an API server is no status write, no
/// event and no alert, least of all while the server is overloaded.
const QUIET_FOR: Duration = Duration::from_secs(10);

impl<C, S> Middleware<S, Request<C::Object>> for ReportLayer<C>
where
    C: Controller,
    S: Service<Request<C::Object>, Response = Settled<C::Plan, C::Done>, Error = ReconcileError>,
    S::Future: Send + 'static,
{
    type Response = Outcome;
    type Future = Boxed<Outcome>;

    fn wrap_call(&self, inner: &mut S, request: Request<C::Object>) -> Self::Future {
        let object = Arc::clone(&request.object);
        let (attempt, patches) = (request.attempt, request.patches.clone());
        let since = request.failing_since.unwrap_or_else(Instant::now);
        let inner = inner.call(request);
        let shared = Arc::clone(&self.0);
        Box::pin(async move {
            let (controller, reporter) = (&shared.controller, &shared.reporter);
            let (report, failure, of_api_server) = match inner.await {
                Ok(Settled::Released) => return Ok(Outcome::Done),
                Ok(Settled::Held(reason)) => (controller.report(&object, End::Held(&reason)), None, true),
                Ok(Settled::Applied(settled, ref done)) => {
                    let (plan, children) = (&settled.plan, &settled.children);
                    let mut report = controller.report(&object, End::Settled { plan, children, done });
                    report.outcome = report.outcome.no_later_than(settled.requeue);
                    children.add_retries(&mut report);
                    let mut failure = find_deciding_failure(&settled.children);
                    if let Some(error) = &mut failure {
                        error.no_later_than = report.outcome.retry();
                    }
                    (report, failure, true)
                }
                Err(error) => {
                    let mut report = controller.report(&object, End::Failed(&error));
                    report.keep_conditions = true;
                    let of_api_server = error.of_api_server;
                    (report, Some(error), of_api_server)
                }
            };
            if let Some(error) = &failure
                && is_quiet(error.class, of_api_server, attempt, since.elapsed())
            {
                return Err(error.clone());
            }
            if let Some(reason) = report.find_deciding_reason() {
                tracing::Span::current().record("condition.reason", reason);
            }
            let outcome = report.outcome.clone();
            let cause = report.describe_failure().map(Box::<str>::from);
            let paced = failure.is_none();
            // However the run ended, the status write must use the version that the run's own patches produced.
            let patched = patches.latest();
            let reported = reporter
                .write_report(C::NAME, &*object, report, patched, paced)
                .await?;
            if reported.is_rewrite {
                shared.rewrites.inc();
            }
            // The retry layer records the message of an error.
            if let Some(cause) = cause.filter(|_| failure.is_none()) {
                tracing::Span::current().record("error.message", &*cause);
            }
            match failure {
                Some(error) => Err(error),
                None => Ok(outcome.no_later_than(reported.requeue)),
            }
        })
    }
}

/// Whether a failure that has `lasted` this long stays off the object. A failure of an external system appears at once.
fn is_quiet(class: ErrorClass, of_api_server: bool, attempt: u32, lasted: Duration) -> bool {
    match class {
        ErrorClass::Shutdown => true,
        ErrorClass::NotReady => lasted < QUIET_FOR,
        ErrorClass::Transient | ErrorClass::RateLimited(_) | ErrorClass::Timeout => {
            of_api_server && lasted < QUIET_FOR
        }
        ErrorClass::Conflict => attempt < QUIET_CONFLICTS,
        _ => false,
    }
}

/// Returns the child's failure with the shortest retry, unless a server asked for a pause.
fn find_deciding_failure(children: &Children) -> Option<ReconcileError> {
    let urgency = |class: &ErrorClass| match class {
        ErrorClass::Shutdown => (0, Duration::ZERO),
        ErrorClass::RateLimited(Some(wait)) => (1, Duration::MAX.saturating_sub(*wait)),
        class => (2, delay(*class, 1).unwrap_or_default()),
    };
    let failures = children.0.iter().filter_map(|child| match &child.state {
        ChildState::Failed(class, message) => Some((class, message)),
        _ => None,
    });
    let (class, message) = failures.min_by_key(|(class, _)| urgency(class))?;
    Some(ReconcileError::new(*class, message.clone()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::Target;
    use crate::children::state::{BLOCKED_RETRY, SettledChild};
    use crate::controller::{Effects, Undone};
    use crate::events::{EventSink, Note};
    use crate::layers::effects::EffectsLayer;
    use crate::layers::panic::CatchPanicLayer;
    use crate::layers::tests::{OwnerLog, TOY_API, Toy, applied, object};
    use crate::layers::timeout::TimeoutLayer;
    use crate::owner::OwnerPatch;
    use crate::plan::Applied;
    use crate::status::change::StatusChange;
    use crate::status::leftovers::find_leftovers;
    use crate::status::reporter::{MAX_CUTS, REFUSED_RETRY};
    use crate::status::writer::{StatusAnswer, StatusError, StatusWriter};
    use crate::status::{Report, StatusContract, StatusMode};
    use async_trait::async_trait;
    use k8s_openapi::api::core::v1::{ConfigMap, ObjectReference};
    use k8s_openapi::{
        apimachinery::pkg::apis::meta::v1::{Condition as MetaCondition, Time},
        jiff::Timestamp,
    };
    use serde_json::{Map, Value, json};
    use std::{collections::VecDeque, sync::Mutex};
    use tower::Layer;
    use tower::{ServiceBuilder, ServiceExt, service_fn};

    /// Answers with `answers` in turn, then with success; records bodies and events.
    #[derive(Clone, Default)]
    struct Seam {
        answers: Arc<Mutex<VecDeque<StatusError>>>,
        written: Arc<Mutex<Vec<(String, Value)>>>,
        events: Arc<Mutex<Vec<Note>>>,
        left: Arc<Mutex<Vec<&'static str>>>,
        removed: Arc<Mutex<Vec<String>>>,
    }
    #[async_trait]
    impl StatusWriter for Seam {
        async fn apply(
            &self,
            _: &StatusContract,
            _: Target<'_>,
            version: &str,
            body: &Value,
        ) -> Result<StatusAnswer, StatusError> {
            self.written
                .lock()
                .unwrap()
                .push((version.to_owned(), body.clone()));
            match self.answers.lock().unwrap().pop_front() {
                Some(error) => Err(error),
                None => Ok(StatusAnswer {
                    version: (version.parse::<u64>().unwrap() + 1).to_string(),
                    conditions: self
                        .left
                        .lock()
                        .unwrap()
                        .iter()
                        .map(|type_| of_type(type_))
                        .chain(
                            serde_json::from_value::<Vec<_>>(body["conditions"].clone()).unwrap_or_default(),
                        )
                        .collect(),
                    fields: Map::new(),
                }),
            }
        }
        async fn remove(
            &self,
            _: &StatusContract,
            _: Target<'_>,
            version: &str,
            paths: &[String],
        ) -> Result<StatusAnswer, StatusError> {
            self.removed.lock().unwrap().extend(paths.iter().cloned());
            self.left.lock().unwrap().clear();
            Ok(StatusAnswer {
                version: version.to_owned(),
                ..StatusAnswer::default()
            })
        }
    }
    #[async_trait]
    impl EventSink for Seam {
        async fn publish(&self, _: &ObjectReference, note: &Note) {
            self.events.lock().unwrap().push(note.clone());
        }
    }
    impl Seam {
        fn failing(answers: impl IntoIterator<Item = StatusError>) -> Self {
            let seam = Self::default();
            seam.answers.lock().unwrap().extend(answers);
            seam
        }
        fn bodies(&self) -> Vec<Value> {
            self.written
                .lock()
                .unwrap()
                .iter()
                .map(|(_, body)| body.clone())
                .collect()
        }
        fn reasons(&self) -> Vec<String> {
            self.events
                .lock()
                .unwrap()
                .iter()
                .map(|n| format!("{} {}", n.reason, n.warning))
                .collect()
        }
    }

    fn of_type(type_: &'static str) -> MetaCondition {
        crate::Condition::new(type_, true, "R", "").stamped(None, None, &Time(Timestamp::UNIX_EPOCH))
    }

    type Answer = Result<Applied<u32>, ReconcileError>;
    type Stack = tower::util::BoxCloneSyncService<Request<ConfigMap>, Outcome, ReconcileError>;

    const CONTRACT: StatusContract = StatusContract {
        manager: "kit",
        conditions: &["Ready"],
        fields: &["size"],
        mode: StatusMode::Apply,
    };

    /// The layer alone around an inner service that always answers this.
    fn stack(seam: &Seam, answer: impl Fn() -> Answer + Send + Sync + Clone + 'static) -> Stack {
        let reporter = Reporter::new(CONTRACT, Arc::new(seam.clone()), Arc::new(seam.clone()));
        Stack::new(
            ServiceBuilder::new()
                .layer(ReportLayer::new(
                    Arc::new(Toy),
                    Arc::new(reporter),
                    &Default::default(),
                ))
                .service(service_fn(move |_| {
                    let answer = answer();
                    async move { answer.map(|applied| Settled::Applied(applied, ())) }
                })),
        )
    }
    fn fine() -> Answer {
        Ok(applied(7))
    }
    #[tokio::test]
    async fn a_failure_is_written_to_the_version_that_the_run_left_behind() {
        let seam = Seam::default();
        let failed = || Err(ReconcileError::new(ErrorClass::Invalid, "no"));
        let request = object("n");
        request.patches.note("41", Map::new());
        stack(&seam, failed).oneshot(request).await.unwrap_err();
        let versions: Vec<String> = seam.written.lock().unwrap().iter().map(|w| w.0.clone()).collect();
        assert_eq!(versions, ["41"]);
    }

    #[tokio::test]
    async fn a_field_that_the_run_set_itself_is_kept_though_the_cache_does_not_show_it_yet() {
        for fails in [false, true] {
            let seam = Seam::default();
            let answer = move || match fails {
                true => Err(ReconcileError::new(ErrorClass::Invalid, "no")),
                false => fine(),
            };
            let request = object("n");
            let set = serde_json::from_value(json!({"size": "7", "foreign": "x"})).unwrap();
            request.patches.note("41", set);
            let _ = stack(&seam, answer).oneshot(request).await;
            let body = seam.bodies().remove(0);
            assert_eq!(
                (&body["size"], &body["foreign"]),
                (&json!("7"), &Value::Null),
                "fails: {fails}"
            );
        }
    }

    #[tokio::test]
    async fn a_failure_keeps_the_conditions_that_its_report_does_not_name() {
        let failed = Err(ReconcileError::new(ErrorClass::Invalid, "no"));
        for (answer, kept) in [(failed, json!(of_type("Other"))), (Ok(7), Value::Null)] {
            // given a status with a second condition of the contract
            let seam = Seam::default();
            seam.left.lock().unwrap().push("Other");
            let contract = StatusContract::apply("kit", &["Ready", "Other"]);
            let reporter = Reporter::new(contract, Arc::new(seam.clone()), Arc::new(seam.clone()));
            let other = Report::new(Outcome::Done).condition(crate::Condition::new("Other", true, "R", ""));
            reporter
                .write_report("toy", &*object("n").object, other, None, true)
                .await
                .unwrap();
            // when a report names only Ready, then a failure keeps the other condition and a success drops it
            let inner =
                service_fn(|_| std::future::ready(answer.clone().map(|n| Settled::Applied(applied(n), ()))));
            let _ = ReportLayer::new(Arc::new(Toy), Arc::new(reporter), &Default::default())
                .layer(inner)
                .oneshot(object("n"))
                .await;
            assert_eq!(seam.bodies()[1]["conditions"][1], kept);
        }
    }

    /// Records a field of status on the owner, and then ends in this way.
    struct Ending(&'static str);
    impl Effects<Toy> for Ending {
        fn finalizer(&self) -> Option<&str> {
            None
        }
        async fn perform(
            &self,
            _: &Request<ConfigMap>,
            _: &u32,
            owner: &OwnerPatch,
        ) -> Result<(), ReconcileError> {
            owner.status(json!({"size": "7"})).await?;
            match self.0 {
                "slow" => std::future::pending().await,
                "panic" => panic!("as the story wants it"),
                _ => Err(ReconcileError::new(ErrorClass::Invalid, "no")),
            }
        }
        async fn undo(
            &self,
            _: &Request<ConfigMap>,
            _: &u32,
            _: &OwnerPatch,
        ) -> Result<Undone<()>, ReconcileError> {
            Ok(Undone::Released)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn however_a_run_ends_its_failure_is_said_on_top_of_what_the_run_wrote() {
        for how in ["error", "slow", "panic"] {
            let seam = Seam::default();
            let reporter = Reporter::new(CONTRACT, Arc::new(seam.clone()), Arc::new(seam.clone()));
            let stack = ServiceBuilder::new()
                .layer(ReportLayer::new(
                    Arc::new(Toy),
                    Arc::new(reporter),
                    &Default::default(),
                ))
                .layer(TimeoutLayer(Duration::from_secs(60)))
                .layer(CatchPanicLayer)
                .layer(EffectsLayer::<Toy, _>::new(
                    Arc::new(Ending(how)),
                    Arc::new(OwnerLog::default()),
                    "kit",
                ))
                .service(service_fn(|_: Request<ConfigMap>| async {
                    Ok(Settled::Applied(applied(7), ()))
                }));
            stack.oneshot(object("n")).await.unwrap_err();
            let (version, body) = seam.written.lock().unwrap().remove(0);
            assert_eq!((version.as_str(), &body["size"]), ("6", &json!("7")), "{how}");
        }
    }

    fn with_child(state: ChildState) -> Answer {
        let child = SettledChild {
            kind: TOY_API,
            namespace: "ns".into(),
            name: "n".into(),
            state,
            live: None,
        };
        fine().map(|settled| Applied {
            children: Children(vec![child]),
            ..settled
        })
    }

    #[tokio::test]
    async fn a_report_is_written_once_though_the_cache_lags() {
        let seam = Seam::default();
        let stack = stack(&seam, fine);
        assert_eq!(stack.clone().oneshot(object("n")).await, Ok(Outcome::Done));
        // The same object again: the cache has not seen the write, and no event is repeated.
        assert_eq!(stack.clone().oneshot(object("n")).await, Ok(Outcome::Done));
        assert_eq!(seam.bodies().len(), 1);
        assert_eq!(seam.bodies()[0]["conditions"][0]["reason"], "Fine");
        assert_eq!(seam.reasons(), ["Fine false"]);
    }

    #[tokio::test]
    async fn what_keeps_an_object_that_is_deleted_is_said_again_after_a_start() {
        let (lives, goes) = (false, true);
        let stories: [(&[bool], usize); 4] = [
            // The first look after a start: it was said before.
            (&[lives, lives], 0),
            (&[lives, goes], 0),
            (&[goes], 1),
            (&[goes, goes, goes], 1),
        ];
        for (looks, said) in stories {
            let seam = Seam::default();
            let reporter = Reporter::new(CONTRACT, Arc::new(seam.clone()), Arc::new(seam.clone()));
            for going in looks {
                let mut object = ConfigMap::clone(&object("n").object);
                object.metadata.deletion_timestamp = going.then_some(Time(Timestamp::UNIX_EPOCH));
                let held = Note {
                    warning: true,
                    reason: "CleanupFailed".into(),
                    message: "by what is left elsewhere".into(),
                };
                reporter.events.publish(&object, &[held], &[], false).await;
            }
            assert_eq!(seam.reasons(), vec!["CleanupFailed true"; said], "{looks:?}");
        }
    }

    #[tokio::test]
    async fn a_failure_is_said_on_the_object_and_passed_on() {
        let seam = Seam::default();
        let error = ReconcileError::new(ErrorClass::Panic, "too slow");
        let failing = error.clone();
        let result = stack(&seam, move || Err(failing.clone()))
            .oneshot(object("n"))
            .await;
        assert_eq!(result, Err(error));
        assert_eq!(seam.bodies()[0]["conditions"][0]["message"], "too slow");
        assert_eq!(seam.reasons(), ["Failed true"]);
    }

    #[tokio::test]
    async fn a_failed_child_is_said_and_its_class_passed_on() {
        let seam = Seam::default();
        let answer = || with_child(ChildState::Failed(ErrorClass::Forbidden, "no right".into()));
        let error = stack(&seam, answer).oneshot(object("n")).await.unwrap_err();
        assert_eq!(error, ReconcileError::new(ErrorClass::Forbidden, "no right"));
        assert_eq!(seam.bodies().len(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn what_the_next_look_mends_is_not_said_and_what_lasts_is() {
        let seconds = Duration::from_secs;
        let limited = ErrorClass::RateLimited(None);
        for (class, attempt, lasted, said) in [
            (ErrorClass::Conflict, 0, 99, 0),
            (ErrorClass::Conflict, 3, 1, 1),
            (ErrorClass::NotReady, 9, 9, 0),
            (ErrorClass::NotReady, 9, 11, 1),
            (ErrorClass::Transient, 3, 9, 0),
            (ErrorClass::Transient, 4, 15, 1),
            (limited, 0, 0, 0),
            (limited, 4, 15, 1),
            (ErrorClass::Timeout, 0, 0, 0),
            (ErrorClass::Forbidden, 0, 0, 1),
            (ErrorClass::Shutdown, 9, 99, 0),
        ] {
            let seam = Seam::default();
            let mut request = object("n");
            request.attempt = attempt;
            request.failing_since = Some(Instant::now());
            tokio::time::advance(seconds(lasted)).await;
            let answer = move || with_child(ChildState::Failed(class, "x".into()));
            assert!(stack(&seam, answer).oneshot(request).await.is_err());
            assert_eq!(seam.bodies().len(), said, "{class:?} {attempt} {lasted}");
        }
    }

    #[tokio::test]
    async fn what_an_external_system_answers_is_said_at_once_and_what_the_api_server_answers_is_not() {
        for (of_api_server, said) in [(false, 1), (true, 0)] {
            let seam = Seam::default();
            let answer = move || {
                Err(ReconcileError {
                    of_api_server,
                    ..ReconcileError::new(ErrorClass::Transient, "no")
                })
            };
            assert!(stack(&seam, answer).oneshot(object("n")).await.is_err());
            assert_eq!(seam.bodies().len(), said);
        }
    }

    #[test]
    fn of_children_that_failed_the_one_that_passes_first_decides_and_patience_that_was_asked_for_is_kept() {
        let limited = |s| ErrorClass::RateLimited(Some(Duration::from_secs(s)));
        for (failed, decides) in [
            (
                vec![ErrorClass::Forbidden, ErrorClass::Transient],
                ErrorClass::Transient,
            ),
            (vec![ErrorClass::Forbidden, limited(5)], limited(5)),
            (vec![ErrorClass::Transient, limited(5), limited(30)], limited(30)),
            (
                vec![ErrorClass::Invalid, ErrorClass::Foreign],
                ErrorClass::Invalid,
            ),
            (vec![limited(5), ErrorClass::Shutdown], ErrorClass::Shutdown),
        ] {
            let children = failed.iter().map(|class| SettledChild {
                kind: TOY_API,
                namespace: "ns".into(),
                name: "n".into(),
                state: ChildState::Failed(*class, "x".into()),
                live: None,
            });
            let decided = find_deciding_failure(&Children(children.collect())).unwrap();
            assert_eq!(decided.class, decides, "{failed:?}");
        }
    }

    #[tokio::test]
    async fn a_plan_that_polls_does_so_while_a_child_fails() {
        let seam = Seam::default();
        let answer = || {
            with_child(ChildState::Failed(ErrorClass::Forbidden, "no right".into())).map(|settled| Applied {
                requeue: Some(Duration::from_secs(60)),
                ..settled
            })
        };
        let error = stack(&seam, answer).oneshot(object("n")).await.unwrap_err();
        assert_eq!(error.no_later_than, Some(Duration::from_secs(60)));
    }

    #[tokio::test]
    async fn what_stands_in_the_way_of_a_child_is_looked_at_again_whatever_the_report_says() {
        for state in [
            ChildState::Foreign {
                owner: "no object".into(),
            },
            ChildState::Waiting,
        ] {
            let seam = Seam::default();
            let outcome = stack(&seam, move || with_child(state.clone()))
                .oneshot(object("n"))
                .await;
            assert_eq!(outcome, Ok(Outcome::RequeueAfter(BLOCKED_RETRY)));
        }
    }

    #[tokio::test]
    async fn a_report_outside_of_its_contract_is_one_clear_error() {
        let seam = Seam::default();
        let contract = StatusContract {
            conditions: &["Other"],
            ..CONTRACT
        };
        let reporter = Arc::new(Reporter::new(
            contract,
            Arc::new(seam.clone()),
            Arc::new(seam.clone()),
        ));
        let stack = Stack::new(
            ServiceBuilder::new()
                .layer(ReportLayer::new(Arc::new(Toy), reporter, &Default::default()))
                .service(service_fn(|_| async { Ok(Settled::Applied(applied(7), ())) })),
        );
        for _ in 0..3 {
            let error = stack.clone().oneshot(object("n")).await.unwrap_err();
            assert_eq!(error.class, ErrorClass::Invalid);
            assert!(
                error
                    .message
                    .contains("controller toy reports the condition Ready"),
                "{error}"
            );
        }
        assert_eq!(seam.bodies().len(), 0);
        assert_eq!(seam.reasons(), ["ReportOutsideContract true"], "said once");
    }

    #[tokio::test]
    async fn a_kind_without_the_status_subresource_is_said_and_an_error() {
        let seam = Seam::failing([StatusError::NoSubresource, StatusError::NoSubresource]);
        let stack = stack(&seam, fine);
        for _ in 0..2 {
            let error = stack.clone().oneshot(object("n")).await.unwrap_err();
            assert_eq!(error.class, ErrorClass::Invalid);
            assert!(error.message.contains("has no status subresource"), "{error}");
        }
        assert_eq!(seam.reasons(), ["StatusNotWritten true"], "said once");
    }

    #[tokio::test]
    async fn a_schema_that_refuses_again_and_again_is_an_error_and_no_silence() {
        let refused = (0..99).map(|n| StatusError::Undeclared(vec![format!(".status.size.{n}")]));
        let seam = Seam::failing(refused);
        let error = stack(&seam, fine).oneshot(object("n")).await.unwrap_err();
        assert_eq!(error.class, ErrorClass::Invalid);
        assert_eq!(seam.bodies().len(), MAX_CUTS + 1);
    }

    #[tokio::test]
    async fn the_write_must_find_the_version_that_was_planned_from_or_patched_to() {
        let seam = Seam::default();
        stack(&seam, fine).oneshot(object("n")).await.unwrap();
        let request = object("n");
        request.patches.note("9", Map::new());
        stack(&seam, fine).oneshot(request).await.unwrap();
        let versions: Vec<_> = seam
            .written
            .lock()
            .unwrap()
            .iter()
            .map(|(v, _)| v.clone())
            .collect();
        assert_eq!(versions, ["5", "9"]);
    }

    #[tokio::test]
    async fn each_refusal_of_the_write_has_its_end() {
        let end = |error| async move {
            let seam = Seam::failing([error]);
            let result = stack(&seam, fine).oneshot(object("n")).await.map_err(|e| e.class);
            (result, seam.reasons())
        };
        assert_eq!(end(StatusError::Stale).await, (Err(ErrorClass::Conflict), vec![]));
        assert_eq!(end(StatusError::Gone).await, (Ok(Outcome::Done), vec![]));
        let failed = StatusError::Failed(ReconcileError::new(ErrorClass::Transient, "x"));
        assert_eq!(end(failed).await, (Err(ErrorClass::Transient), vec![]));
        let (result, reasons) = end(StatusError::OwnedByAnother("them".into())).await;
        assert_eq!(
            (result, reasons),
            (
                Ok(Outcome::RequeueAfter(REFUSED_RETRY)),
                vec!["StatusOwnedByAnother true".to_owned()]
            )
        );
    }

    #[tokio::test]
    async fn an_unknown_field_never_costs_the_condition() {
        let seam = Seam::failing([StatusError::Undeclared(vec![".status.size.x".into()])]);
        assert_eq!(stack(&seam, fine).oneshot(object("n")).await, Ok(Outcome::Done));
        assert_eq!(seam.bodies().len(), 2);
    }

    #[tokio::test]
    async fn a_field_that_cannot_be_left_out_is_an_error_and_no_endless_try() {
        let unknown = || StatusError::Undeclared(vec![".status.conditions[type=\"Ready\"].x".into()]);
        let seam = Seam::failing([unknown(), unknown(), unknown()]);
        let error = stack(&seam, fine).oneshot(object("n")).await.unwrap_err();
        assert_eq!(error.class, ErrorClass::Invalid);
        assert!(error.message.contains("upgrade the CRD"), "{error}");
        assert_eq!(seam.bodies().len(), 2);
    }

    #[tokio::test]
    async fn a_refused_write_is_not_sent_again_until_something_changed() {
        let refused = || StatusError::OwnedByAnother("them".into());
        let seam = Seam::failing([refused(), refused()]);
        let stack = stack(&seam, fine);
        for _ in 0..3 {
            stack.clone().oneshot(object("n")).await.unwrap();
        }
        assert_eq!(seam.bodies().len(), 1);
        assert_eq!(seam.reasons(), ["StatusOwnedByAnother true"]);
        let mut request = object("n");
        let changed = Arc::get_mut(&mut request.object).unwrap();
        changed.metadata.resource_version = Some("6".into());
        stack.oneshot(request).await.unwrap();
        assert_eq!(seam.bodies().len(), 2, "the object changed");
        assert_eq!(seam.reasons(), ["StatusOwnedByAnother true"], "said once");
    }

    #[tokio::test]
    async fn what_an_older_manager_holds_back_is_removed_from_the_end() {
        let contract = StatusContract {
            manager: "kit",
            conditions: &["Ready", "Old"],
            fields: &["size"],
            mode: StatusMode::Apply,
        };
        let list = ["Theirs", "Old", "Ready"].map(of_type);
        let answer = StatusAnswer {
            version: "9".into(),
            conditions: list.into(),
            fields: Map::from_iter(["size", "theirs"].map(|name| (name.to_owned(), json!(1)))),
        };
        let change = StatusChange {
            body: json!({}),
            conditions: vec![],
            fields: Default::default(),
            transitions: vec![],
            entry_transitions: vec![],
        };
        assert_eq!(
            find_leftovers(&contract, &Report::new(Outcome::Done), &change, &answer),
            ["conditions/2", "conditions/1", "size"]
        );
        let seam = Seam::default();
        seam.left.lock().unwrap().push("Ready");
        let quiet = || Ok(applied(0));
        stack(&seam, quiet).oneshot(object("n")).await.unwrap();
        assert_eq!(
            seam.removed.lock().unwrap().len(),
            0,
            "named in the report: it stays"
        );
    }

    #[tokio::test]
    async fn what_was_said_of_an_object_goes_with_it() {
        let seam = Seam::default();
        let reporter = Reporter::new(
            StatusContract {
                manager: "kit",
                conditions: &["Ready"],
                fields: &[],
                mode: StatusMode::Apply,
            },
            Arc::new(seam.clone()),
            Arc::new(seam.clone()),
        );
        let object = object("n").object;
        let report = Report::new(Outcome::Done).condition(crate::Condition::new("Ready", true, "Fine", ""));
        reporter
            .write_report("toy", &*object, report.clone(), None, true)
            .await
            .unwrap();
        assert_eq!(reporter.events.last.count(), 1);
        reporter.forget("ns", "n");
        assert_eq!(reporter.events.last.count(), 0);
    }

    #[tokio::test]
    async fn a_contest_is_an_event_and_a_slow_retry() {
        let seam = Seam::default();
        let answer = || {
            let retry = std::time::Duration::from_secs(300);
            with_child(ChildState::Contested {
                manager: "them".into(),
                retry,
            })
        };
        let outcome = stack(&seam, answer).oneshot(object("n")).await.unwrap();
        assert_eq!(
            outcome,
            Outcome::RequeueAfter(std::time::Duration::from_secs(300))
        );
        assert!(seam.reasons().contains(&"ContestedField true".to_owned()));
    }
}
