//! The client of one batch. The session checks the lease before every call, connects once more if Tyk refuses the credential,
//! and stops calling once Tyk is clearly down. A failed call about one document counts against that document as long as Tyk
//! answers a probe.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::reload::{Witness, await_reload};
use crate::{
    client::{TykClient, TykError, TykErrorClass, UNKNOWN_ID},
    phrases::NO_ANSWER,
    sync::shared::Seams,
    verdict::Connection,
};

/// After this many consecutive documents fail with 5xx, assume that the fault is in Tyk, not in the documents.
const MAX_FAILURES: u32 = 3;

/// The longest wait for the answer that tells a failure of one document from one of the connection.
pub(in crate::sync) const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

pub(in crate::sync) fn fenced_error() -> TykError {
    let message = "Tyk was not asked: this process does not hold the lease";
    TykError::new(TykErrorClass::Fenced, message)
}

/// The error of work that panicked.
pub(in crate::sync) fn internal_error() -> TykError {
    TykError::new(
        TykErrorClass::Failing,
        "an internal error; see the log of the operator",
    )
}

/// Whether an error is about the connection and not about one document.
pub(in crate::sync) fn is_link_error(error: &TykError) -> bool {
    use TykErrorClass::{Busy, Denied, NoConnection, Unreachable};
    matches!(error.class, Unreachable | Busy | Denied | NoConnection)
}

/// Whether one document alone may have caused a link error. That is never so when Tyk is busy.
fn needs_probe(error: &TykError) -> bool {
    is_link_error(error) && error.class != TykErrorClass::Busy
}

async fn answers_probe(api: &Arc<dyn TykClient>) -> bool {
    matches!(
        tokio::time::timeout(PROBE_TIMEOUT, api.get(UNKNOWN_ID)).await,
        Ok(Ok(_))
    )
}

/// Turns a link error into an error of one document if Tyk answers a probe.
pub(in crate::sync) async fn classify_error(api: &Arc<dyn TykClient>, error: TykError) -> TykError {
    match needs_probe(&error) && answers_probe(api).await {
        true => TykError::new(TykErrorClass::Failing, error.message),
        false => error,
    }
}

pub(super) struct Session<'a> {
    seams: &'a Seams,
    pub(super) connection: &'a Connection,
    api: Mutex<Arc<dyn TykClient>>,
    has_reconnected: tokio::sync::Mutex<bool>,
    broken: Mutex<Option<TykError>>,
    failing: AtomicU32,
    probing: tokio::sync::Mutex<()>,
    answered_at: Mutex<Instant>,
}

impl<'a> Session<'a> {
    pub(super) fn new(seams: &'a Seams, connection: &'a Connection, api: Arc<dyn TykClient>) -> Self {
        Self {
            seams,
            connection,
            api: Mutex::new(api),
            has_reconnected: tokio::sync::Mutex::new(false),
            broken: Mutex::new(None),
            failing: AtomicU32::new(0),
            probing: tokio::sync::Mutex::default(),
            answered_at: Mutex::new(Instant::now()),
        }
    }

    /// Returns the current client, which a reconnect replaces.
    pub(super) fn api(&self) -> Arc<dyn TykClient> {
        Arc::clone(&self.api.lock())
    }

    /// Returns the error that stopped further calls, if any.
    pub(super) fn broken(&self) -> Option<TykError> {
        self.broken.lock().clone()
    }

    /// Makes a call about one document or certificate.
    pub(super) async fn call<R, F>(&self, ask: impl Fn(Arc<dyn TykClient>) -> F) -> Result<R, TykError>
    where
        F: Future<Output = Result<R, TykError>>,
    {
        self.call_guarded(ask, false).await
    }

    pub(super) async fn reload(&self, witness: Option<&Witness>) -> Result<(), TykError> {
        let settings = &self.seams.settings;
        let reload = |api: Arc<dyn TykClient>| async move { await_reload(&*api, witness, settings).await };
        self.call_guarded(reload, true).await
    }

    /// Makes a call unless the session is broken. `for_all`: no single document can be the cause of a failure.
    async fn call_guarded<R, F>(
        &self,
        ask: impl Fn(Arc<dyn TykClient>) -> F,
        for_all: bool,
    ) -> Result<R, TykError>
    where
        F: Future<Output = Result<R, TykError>>,
    {
        if let Some(error) = self.broken() {
            return Err(error);
        }
        if !(self.seams.may_write)() {
            let error = fenced_error();
            *self.broken.lock() = Some(error.clone());
            return Err(error);
        }
        let used = self.api();
        let mut answer = tokio::select! {
            biased;
            answer = ask(Arc::clone(&used)) => answer,
            error = self.detect_hang() => return Err(error),
        };
        if matches!(&answer, Err(error) if error.class == TykErrorClass::Denied) {
            answer = match self.connect_again(&used).await {
                Ok(Some(api)) => ask(api).await,
                Ok(None) => answer,
                Err(error) => Err(error),
            };
        }
        match &answer {
            Err(error) if !for_all && needs_probe(error) => self.probe_link(error).await,
            Err(error) if is_link_error(error) || error.class == TykErrorClass::Fenced => {
                self.break_off(error)
            }
            Err(error) if error.class == TykErrorClass::Failing => {
                if self.failing.fetch_add(1, Ordering::Relaxed) + 1 >= MAX_FAILURES {
                    match for_all {
                        true => self.break_off(error),
                        false => self.probe_link(error).await,
                    }
                }
            }
            _ => self.record_answer(),
        }
        answer
    }

    fn record_answer(&self) {
        self.failing.store(0, Ordering::Relaxed);
        *self.answered_at.lock() = Instant::now();
    }

    /// Returns once Tyk answers neither calls nor a probe, and has then stopped all further calls.
    async fn detect_hang(&self) -> TykError {
        let Some(silence) = self.seams.settings.probe_after else {
            return std::future::pending().await;
        };
        loop {
            sleep(silence).await;
            let _one = self.probing.lock().await;
            if let Some(error) = self.broken() {
                return error;
            }
            if self.answered_at.lock().elapsed() < silence {
                continue;
            }
            // Any other end of the probe leaves the verdict to the call.
            let api = self.api();
            match tokio::time::timeout(PROBE_TIMEOUT, api.get(UNKNOWN_ID)).await {
                Ok(_) => *self.answered_at.lock() = Instant::now(),
                Err(_) => {
                    let message = format!("{}: {NO_ANSWER} {PROBE_TIMEOUT:?}", api.describe());
                    let error = TykError::new(TykErrorClass::Unreachable, message);
                    self.break_off(&error);
                    return error;
                }
            }
        }
    }

    /// Stops all further calls.
    fn break_off(&self, error: &TykError) {
        self.broken.lock().get_or_insert_with(|| error.clone());
    }

    /// A call about one document failed: finds out whether the connection fails.
    async fn probe_link(&self, error: &TykError) {
        let _one = self.probing.lock().await;
        if self.broken().is_some() {
            return;
        }
        if answers_probe(&self.api()).await {
            self.record_answer();
        } else {
            self.break_off(error);
        }
    }

    /// Connects again, because the credential may have changed. Returns `None` if the session has done so before.
    async fn connect_again(&self, used: &Arc<dyn TykClient>) -> Result<Option<Arc<dyn TykClient>>, TykError> {
        let mut has_reconnected = self.has_reconnected.lock().await;
        let now = self.api();
        if !Arc::ptr_eq(used, &now) {
            return Ok(Some(now));
        }
        if *has_reconnected {
            return Ok(None);
        }
        *has_reconnected = true;
        let api = self.seams.connector.connect(self.connection).await?;
        *self.api.lock() = Arc::clone(&api);
        Ok(Some(api))
    }
}
