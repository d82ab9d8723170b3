//! The Tyk operator as it ships, on the in-process API server. Only the network to Tyk is replaced, so the clock can be paused.
//! No assertion about the product.

use std::time::Duration;

use fake_apiserver::{ApiServer, Call, Mark};
use reconcile_kit::run::leadership::Leadership;
use routewright::app::{App, Options};
use routewright_tyk::{client::http::Wire, controllers::NewReach, sync::SyncSettings};

use crate::{support, tyks::Tyks};

/// The operator is quiet after this time without a request.
const QUIET: Duration = Duration::from_secs(2);

pub(crate) struct TykOperator {
    pub(crate) server: ApiServer,
    pub(crate) tyk: Tyks,
    /// The flags of the next process.
    pub(crate) options: Options,
    /// Its network, which leads to `tyk` by default.
    pub(crate) wire: Wire,
    /// Its timings, which are those of the product by default.
    pub(crate) timings: SyncSettings,
    process: Option<App>,
    mark: Mark,
}

impl TykOperator {
    /// Prepares an operator that does not run yet.
    pub(crate) fn new(server: ApiServer, tyk: Tyks, options: Options) -> Self {
        Self {
            mark: server.mark(),
            wire: tyk.wire(),
            server,
            tyk,
            options,
            timings: SyncSettings::default(),
            process: None,
        }
    }

    pub(crate) fn build_reach(&self) -> NewReach {
        support::reach_tyk(support::lead_through(self.wire.clone()), self.timings.clone())
    }

    pub(crate) fn start(&mut self) {
        self.start_with(Leadership::fixed(true), self.build_reach());
    }

    pub(crate) fn start_with(&mut self, leadership: Leadership, reach: NewReach) {
        assert!(self.process.is_none(), "a process runs already");
        self.process = Some(support::start_before_tyk(
            &self.server,
            leadership,
            &self.options,
            reach,
        ));
    }

    pub(crate) fn app(&self) -> &App {
        self.process.as_ref().expect("a process")
    }

    /// Ends the process, which writes nothing from this call on.
    pub(crate) async fn stop(&mut self) {
        if let Some(process) = self.process.take() {
            process.context.leadership.set(false);
            process.shutdown().await;
        }
        self.server.revive();
        self.tyk.revive();
    }

    pub(crate) async fn restart(&mut self) {
        self.stop().await;
        self.start();
    }

    /// Returns the value of a series, which is named without the operator's prefix.
    pub(crate) fn metric(&self, series: &str) -> Option<f64> {
        let text = self.app().context.metrics.encode();
        let mut lines = text
            .lines()
            .map(|line| line.strip_prefix("test_").unwrap_or(line));
        lines.find_map(|line| line.strip_prefix(series)?.trim().parse().ok())
    }

    /// A route that waits for Tyk sends no request to the API server.
    fn is_reconciling(&self) -> bool {
        let workers = r#"controller_runtime_active_workers{controller="tyk-httproute"}"#;
        self.process.is_some() && self.metric(workers) > Some(0.0)
    }

    /// Waits until the operator stops sending requests.
    pub(crate) async fn await_quiet(&self) {
        for _ in 0..100 {
            let mark = self.server.mark();
            tokio::time::sleep(QUIET).await;
            if self.server.calls_since(mark).is_empty() && !self.is_reconciling() {
                return;
            }
        }
        panic!(
            "no end: {:?}",
            support::lines(&self.server.calls_since(self.mark))
        );
    }

    /// Lets time pass, and returns the requests to the API server that no call has returned yet.
    pub(crate) async fn pass(&mut self, time: Duration) -> Vec<Call> {
        tokio::time::sleep(time).await;
        self.take_calls()
    }

    /// Waits until the operator is quiet, and returns the reads and writes among those requests.
    pub(crate) async fn quiet(&mut self) -> Vec<String> {
        self.await_quiet().await;
        support::lines(&self.take_calls())
    }

    pub(crate) fn take_calls(&mut self) -> Vec<Call> {
        let since = std::mem::replace(&mut self.mark, self.server.mark());
        self.server.calls_since(since)
    }
}

/// Gives a set of helpers the fields and methods of the operator that it wraps.
macro_rules! around_operator {
    ($name:ident) => {
        impl std::ops::Deref for $name {
            type Target = $crate::operator::TykOperator;

            fn deref(&self) -> &Self::Target {
                &self.0
            }
        }

        impl std::ops::DerefMut for $name {
            fn deref_mut(&mut self) -> &mut Self::Target {
                &mut self.0
            }
        }
    };
}
pub(crate) use around_operator;
