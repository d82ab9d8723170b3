//! The background reads of a member: probes of its links, the sweep, and drift checks at a bounded rate. The checker never
//! writes or deletes a document.

use std::{collections::BTreeMap, panic::AssertUnwindSafe, sync::Arc, time::Duration};

use futures::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use serde_json::Value;
use tokio::time::{Instant, timeout};
use tracing::{info, warn};

use super::{drift, sweep};
use crate::{
    client::{TykClient, TykError, TykErrorClass, UNKNOWN_ID},
    objects::Key,
    phrases::NO_ANSWER,
    sync::{
        apply::{PROBE_TIMEOUT, classify_error, internal_error, is_link_error},
        fleet::Fleet,
        handover::cover_inherited,
        member::{Link, Member, WorkingLink},
        observed::Check,
        roster::Standing,
        shared::Seams,
    },
    translate::Owner,
    verdict::Connection,
};

const MAX_CONCURRENT_READS: usize = 4;

enum ReadPurpose {
    Check(Check),
    Probe,
    Sweep,
}

enum Observation {
    /// The id, the version of its record when the check started, and Tyk's document.
    Document(Arc<str>, u64, Option<Box<Value>>),
    /// The gateway is starting: it says nothing about documents.
    Starting(Arc<str>),
    /// The id, and whether the store has the certificate with its key.
    Certificate(Arc<str>, bool),
    /// The client whose probe Tyk answered.
    Client(Arc<dyn TykClient>),
    /// The documents of this installation.
    Swept(BTreeMap<String, Owner>),
}

pub(super) struct FinishedRead {
    purpose: ReadPurpose,
    connection: Arc<Connection>,
    answer: Result<Observation, TykError>,
}

pub(super) struct Checker {
    fleet: Arc<Fleet>,
    member: Arc<Member>,
    reads: FuturesUnordered<BoxFuture<'static, FinishedRead>>,
    /// The rate limit allows no check before this time.
    next_check: Instant,
    last_check: Instant,
}

/// Reads the credential again, and returns a new client if Tyk answers it. A Pod that hangs is named within seconds.
pub(super) async fn probe(seams: &Seams, connection: &Connection) -> Result<Arc<dyn TykClient>, TykError> {
    let api = seams.connect(connection).await?;
    let limit = seams
        .settings
        .probe_after
        .map_or(Duration::MAX, |_| PROBE_TIMEOUT);
    let late = |_| {
        TykError::new(
            TykErrorClass::Unreachable,
            format!("{}: {NO_ANSWER} {limit:?}", api.describe()),
        )
    };
    timeout(limit, api.get(UNKNOWN_ID)).await.map_err(late)??;
    Ok(api)
}

/// Lists a member apart from its loop. The probe names a Pod that hangs before the limit of a reload ends.
pub(in crate::sync) async fn list_member(
    member: &Member,
    connection: &Connection,
    installation: &(String, String),
) -> Result<BTreeMap<String, Owner>, TykError> {
    if let Some(Err(error)) = member.health() {
        return Err(error);
    }
    let client = probe(&member.shared.seams, connection).await?;
    sweep::list_own(&member.shared, &*client, installation).await
}

/// Reads one document of a member apart from its loop.
pub(in crate::sync) async fn read_member(
    member: &Member,
    connection: &Connection,
    id: &str,
) -> Result<Option<serde_json::Value>, TykError> {
    if let Some(Err(error)) = member.health() {
        return Err(error);
    }
    let link = member
        .progress()
        .links
        .choose(Some(&connection.context))
        .and_then(|link| link.working());
    match link {
        Some(link) => link.client.get(id).await,
        None => probe(&member.shared.seams, connection).await?.get(id).await,
    }
}

impl Checker {
    pub(super) fn new(fleet: &Arc<Fleet>, member: &Arc<Member>) -> Self {
        Self {
            fleet: Arc::clone(fleet),
            member: Arc::clone(member),
            reads: FuturesUnordered::new(),
            next_check: Instant::now(),
            last_check: Instant::now(),
        }
    }

    /// Waits for a read to finish; returns `None` at once if no read runs. Cancel safe.
    pub(super) async fn next_finished(&mut self) -> Option<FinishedRead> {
        self.reads.next().await
    }

    /// Starts the reads that are due, and returns when the next one is.
    pub(super) fn start_due(&mut self, now: Instant) -> Option<Instant> {
        let is_needed = self.member.replica.is_some() || self.fleet.is_in_use();
        let mut progress = self.member.progress();
        // An unused Tyk is left to the probe of its context.
        if !is_needed && progress.sweep.due_at().is_none_or(|at| at > now) {
            return progress.sweep.due_at();
        }
        let probes = progress.links.take_due_probes(now);
        let probe_at = progress.links.next_probe_at();
        let link = progress.links.choose(None).and_then(Link::working);
        // No reload may come before the guard. That of a later sweep can wait until it would load no late request.
        let has_doubts = progress.sweep.is_done && self.member.shared.observed().doubts.next_at().is_some();
        let may_reload = !has_doubts && !self.member.is_unguarded(&progress);
        let sweep_at = progress.sweep.due_at().filter(|_| may_reload);
        drop(progress);
        for connection in probes {
            let member = Arc::clone(&self.member);
            let fleet = Arc::clone(&self.fleet);
            self.start_read(ReadPurpose::Probe, Arc::clone(&connection), async move {
                let client = probe(&member.shared.seams, &connection).await?;
                cover_inherited(&fleet, &member.shared, &connection, &*client).await?;
                Ok(Observation::Client(client))
            });
        }
        let Some(link) = link else {
            return probe_at;
        };
        if sweep_at.is_some_and(|at| at <= now) {
            self.start_sweep(&link);
        }
        let times = [
            probe_at,
            sweep_at.filter(|at| *at > now),
            self.start_check(link, now),
        ];
        times.into_iter().flatten().min()
    }

    fn start_read(
        &self,
        purpose: ReadPurpose,
        connection: Arc<Connection>,
        read: impl Future<Output = Result<Observation, TykError>> + Send + 'static,
    ) {
        let finished = AssertUnwindSafe(read).catch_unwind().map(|answer| FinishedRead {
            purpose,
            connection,
            answer: answer.unwrap_or_else(|_| Err(internal_error())),
        });
        self.reads.push(finished.boxed());
    }

    /// Starts the sweep, if a class leads here and the index knows all routes. Otherwise the supervisor's next tick asks again.
    fn start_sweep(&self, link: &WorkingLink) {
        // Any name shows whether the index knows all routes.
        let routes = self
            .fleet
            .seams
            .routes()
            .filter(|routes| routes.exists(&Key::default()).is_some());
        let led = routes.filter(|routes| routes.leads_to(&self.fleet.latest()));
        let Some(installation) = led.and_then(|routes| routes.installation()) else {
            return;
        };
        self.member.progress().sweep.begin();
        let (member, api) = (Arc::clone(&self.member), Arc::clone(&link.client));
        self.start_read(ReadPurpose::Sweep, Arc::clone(&link.connection), async move {
            match sweep::list_own(&member.shared, &*api, &installation).await {
                Ok(found) => Ok(Observation::Swept(found)),
                Err(error) => Err(classify_error(&api, error).await),
            }
        });
    }

    /// Starts a drift check if one is due, and returns when the next one may be.
    fn start_check(&mut self, link: WorkingLink, now: Instant) -> Option<Instant> {
        let settings = self.member.shared.settings();
        let mut observed = self.member.shared.observed();
        if self.reads.len() < MAX_CONCURRENT_READS
            && now >= self.next_check
            && let Some(check) = observed
                .schedule
                .take_due(now, self.last_check + settings.canary <= now)
        {
            let version = match &check {
                Check::Api(id) => observed.documents.get(id).map_or(0, |record| record.version),
                Check::Certificate(_) => 0,
            };
            self.last_check = now;
            self.next_check = now + Duration::from_secs(1) / settings.checks_per_second.max(1);
            let read = run_check(link.client, check.clone(), version);
            self.start_read(ReadPurpose::Check(check), link.connection, read);
        }
        let Some(due) = observed.schedule.next_at(now) else {
            self.last_check = now;
            return None;
        };
        let at = due.min(self.last_check + settings.canary).max(self.next_check);
        (self.reads.len() < MAX_CONCURRENT_READS).then_some(at)
    }

    pub(super) fn record(&self, read: FinishedRead) {
        let (fleet, shared) = (&self.fleet, &self.member.shared);
        match read.answer {
            Ok(Observation::Document(id, version, shown)) => {
                drift::record_document(fleet, shared, &id, version, shown.as_deref())
            }
            Ok(Observation::Starting(id)) => {
                shared.observed().recheck(&id, Instant::now(), shared.settings())
            }
            Ok(Observation::Certificate(id, is_stored)) => drift::record_certificate(shared, &id, is_stored),
            Ok(Observation::Client(client)) => self.record_up(WorkingLink {
                connection: read.connection,
                client,
            }),
            Ok(Observation::Swept(found)) => {
                fleet.notify(sweep::record_found(fleet, &self.member, found));
                fleet.announce();
            }
            Err(error) => self.record_failure(read.purpose, &read.connection, &error),
        }
    }

    fn record_failure(&self, purpose: ReadPurpose, connection: &Connection, error: &TykError) {
        let (shared, now) = (&self.member.shared, Instant::now());
        // A probe is about no document, so the cause of its failure affects every call.
        if is_link_error(error) || matches!(purpose, ReadPurpose::Probe) {
            self.record_down(connection, error);
        }
        match purpose {
            ReadPurpose::Probe => {}
            ReadPurpose::Check(check) => shared
                .observed()
                .schedule_check(check, shared.settings().next_check_at()),
            ReadPurpose::Sweep => {
                let is_lasting = error.class == TykErrorClass::Refused;
                if self
                    .member
                    .progress()
                    .sweep
                    .record_failure(is_lasting, shared.settings(), now)
                    && is_lasting
                {
                    warn!(tyk = %shared.url, %error, "APIs of HTTPRoutes that are gone could not be looked for");
                }
                self.fleet.announce();
            }
        }
    }

    pub(super) fn record_down(&self, connection: &Connection, error: &TykError) {
        let member = &self.member;
        let mut progress = member.progress();
        if progress
            .links
            .record_down(connection, error, member.shared.settings())
        {
            warn!(tyk = %connection.url, context = %connection.context, %error, "Tyk does not answer as it should; it is asked again until it does");
            // The process may be restarting, and the roster would not show that.
            if member.wants_marker && progress.standing == Standing::Unready {
                member.shared.observed().distrust_folder();
            }
        }
        drop(progress);
        self.announce_link(connection, false);
    }

    fn record_up(&self, link: WorkingLink) {
        let (connection, now) = (Arc::clone(&link.connection), Instant::now());
        let mut progress = self.member.progress();
        if let Some(Err(_)) = progress.links.record_up(link) {
            info!(tyk = %connection.url, context = %connection.context, "Tyk answers again");
            progress.agenda.hasten(now);
            progress.sweep.end_backoff(now);
            self.member.shared.observed().schedule.check_early();
        }
        drop(progress);
        self.announce_link(&connection, true);
    }

    /// Keeps the client that a batch ended with, which may have read a new credential.
    pub(super) fn replace_client(&self, link: WorkingLink) {
        let mut progress = self.member.progress();
        let known = progress.links.choose(Some(&link.connection.context));
        if known.and_then(Link::working).is_some() {
            progress.links.record_up(link);
        }
    }

    fn announce_link(&self, connection: &Connection, is_up: bool) {
        // The supervisor speaks for the Pods.
        if self.member.replica.is_none() {
            self.fleet.seams.announce_link(connection, is_up);
        }
        self.fleet.announce();
    }
}

async fn run_check(api: Arc<dyn TykClient>, check: Check, version: u64) -> Result<Observation, TykError> {
    Ok(match check {
        Check::Api(id) => match api.get(&id).await {
            Ok(None) if !api.ready().await => Observation::Starting(id),
            Ok(document) => Observation::Document(id, version, document.map(Box::new)),
            Err(error) => return Err(classify_error(&api, error).await),
        },
        Check::Certificate(id) => match api.certificate(&id).await {
            Ok(found) => Observation::Certificate(id, found.is_some_and(|found| found.has_private)),
            Err(error) => return Err(classify_error(&api, error).await),
        },
    })
}
