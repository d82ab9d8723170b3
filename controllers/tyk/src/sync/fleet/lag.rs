//! Finds the members that answer, but take much longer for a job than a sibling did.

use std::{convert::Infallible, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{sync::Notify, time::sleep};

/// A member is behind once a sibling has served a change for this long. A hang shows sooner, as such.
const MAX_LAG: Duration = Duration::from_secs(10);

/// A member is late while a clone of its token exists.
#[derive(Clone, Debug, Default)]
pub(super) struct LagToken(Arc<()>);

impl LagToken {
    pub(super) fn is_held(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }
}

/// Follows one job on all members.
pub(super) struct LagWatch<'a> {
    /// The token of each member without an answer, and its clone once that member is late.
    open: Mutex<Vec<(&'a LagToken, Option<LagToken>)>>,
    served: Notify,
    supervisor: &'a Notify,
}

impl<'a> LagWatch<'a> {
    pub(super) fn new(members: impl Iterator<Item = &'a LagToken>, supervisor: &'a Notify) -> Self {
        Self {
            open: Mutex::new(members.map(|member| (member, None)).collect()),
            served: Notify::new(),
            supervisor,
        }
    }

    /// Records that the job waits for this member no longer.
    pub(super) fn record_end(&self, member: &LagToken, is_served: bool) {
        self.open
            .lock()
            .retain(|(other, _)| !std::ptr::eq(*other, member));
        if is_served {
            self.served.notify_one();
        }
        self.supervisor.notify_one();
    }

    /// Marks the late members. Never returns.
    pub(super) async fn run(&self) -> Infallible {
        self.served.notified().await;
        sleep(MAX_LAG).await;
        for (member, token) in self.open.lock().iter_mut() {
            *token = Some(LagToken::clone(member));
        }
        self.supervisor.notify_one();
        std::future::pending().await
    }
}

/// The reconcile may be cancelled while a member is late.
impl Drop for LagWatch<'_> {
    fn drop(&mut self) {
        if self.open.get_mut().drain(..).any(|(_, token)| token.is_some()) {
            self.supervisor.notify_one();
        }
    }
}
