//! Lets each Tyk try each key set once a minute, however many filters name it. `access::key_sets` builds and reads the requests.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{sync::OnceCell, time::Instant};

use crate::{
    access::key_sets::{KeyCheck, KeyFault, KeySource, has_timed_out},
    sync::Fleets,
    verdict::Connection,
};

/// The time between two checks.
const INTERVAL: Duration = Duration::from_secs(60);
/// The same after Tyk did not answer, as while its first Pod starts.
const RETRY: Duration = Duration::from_secs(10);

/// A check, and the time for the next one.
#[derive(Clone, Copy)]
pub(super) struct TimedCheck {
    pub(super) check: KeyCheck,
    pub(super) next: Instant,
}

type SharedCheck = Arc<OnceCell<TimedCheck>>;

pub(super) struct KeySetChecker {
    sync: Arc<Fleets>,
    /// By the digest of a Tyk and the keys. Filters that come during a check wait for it.
    checks: Mutex<BTreeMap<(String, KeySource), SharedCheck>>,
}

impl KeySetChecker {
    pub(super) fn new(sync: Arc<Fleets>) -> Self {
        Self {
            sync,
            checks: Mutex::default(),
        }
    }

    /// Returns the latest check, and makes one if that is due.
    pub(super) async fn check(&self, connection: &Arc<Connection>, source: &KeySource) -> TimedCheck {
        let cell = {
            let (mut checks, now) = (self.checks.lock(), Instant::now());
            checks.retain(|_, cell| {
                cell.get()
                    .map_or(Arc::strong_count(cell) > 1, |known| known.next > now)
            });
            Arc::clone(checks.entry((connection.digest(), source.clone())).or_default())
        };
        let timed = cell.get_or_init(|| async {
            let check = self.ask(connection, source).await;
            TimedCheck {
                check: check.unwrap_or(KeyCheck::NotAsked),
                next: Instant::now() + if check.is_some() { INTERVAL } else { RETRY },
            }
        });
        *timed.await
    }

    async fn ask(&self, connection: &Arc<Connection>, source: &KeySource) -> Option<KeyCheck> {
        let client = self.sync.find_client(connection).await.ok()?;
        let direct = client.trace(&source.build_direct_trace()?).await.ok()?;
        if has_timed_out(&direct) {
            return Some(KeyCheck::Failed(KeyFault::TimedOut));
        }
        let with_token = client.trace(&source.build_token_trace()).await.ok()?;
        let fault = source.judge(&direct, &with_token).err();
        Some(fault.map_or(KeyCheck::Available, KeyCheck::Failed))
    }
}
