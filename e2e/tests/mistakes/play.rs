//! Plays the mistakes of one row on its installation, under requests with and without a key.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use routewright_e2e::base::sh::say;
use routewright_e2e::base::wait;
use routewright_e2e::{Error, Result};
use serde_json::{Value, json};

use super::client::Client;
use super::manifests::{Manifests, Piece, merge};
use super::table::{Mistake, Outcome, Row, Slip};
use super::venue::{LIMIT, Venue, identify, is_observed};

const PAUSE: Duration = Duration::from_millis(250);
/// The least number of requests after each step.
const WATCHED: usize = 10;

/// What the clients have seen since the mistake began.
#[derive(Default)]
struct Tally {
    served: usize,
    failures: Vec<String>,
    is_open: bool,
}

pub(super) struct Play<'a> {
    venue: &'a Venue,
    row: &'a Row,
    site: RefCell<Manifests<'a>>,
    client: Client<'a>,
    tally: RefCell<Tally>,
    /// The requests with a key so far, and how many of the last ones were served.
    rounds: Cell<usize>,
    streak: Cell<usize>,
}

async fn await_true(what: &str, holds: impl Fn() -> bool) -> Result<()> {
    wait::eventually(what, LIMIT, || async {
        holds().then_some(()).ok_or_else(String::new)
    })
    .await
}

impl<'a> Play<'a> {
    pub(super) fn new(venue: &'a Venue, row: &'a Row, site: Manifests<'a>) -> Self {
        Self {
            venue,
            row,
            client: Client::new(venue, site.clone()),
            site: site.into(),
            tally: RefCell::default(),
            rounds: Cell::default(),
            streak: Cell::default(),
        }
    }

    fn build_subject(&self) -> Value {
        self.site.borrow().build(self.row.subject)
    }

    /// Builds the manifests that the user applies, apart from the subject.
    fn build_others(&self) -> Vec<Value> {
        let site = self.site.borrow();
        let pieces = site
            .list_pieces()
            .into_iter()
            .filter(|piece| *piece != site.subject);
        pieces.map(|piece| site.build(piece)).collect()
    }

    fn is_generated(&self) -> bool {
        !self.site.borrow().list_pieces().contains(&self.row.subject)
    }

    async fn send_requests(&self) {
        loop {
            let (visit, is_open) = tokio::join!(self.client.visit(), self.client.is_open());
            self.rounds.set(self.rounds.get() + 1);
            self.streak
                .set(if visit.is_ok() { self.streak.get() + 1 } else { 0 });
            {
                let mut tally = self.tally.borrow_mut();
                tally.is_open |= is_open;
                tally.served += usize::from(visit.is_ok());
                tally.failures.extend(visit.err());
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Lets the requests go on until the operator has carried a later edit into Tyk, however slow the machine is.
    async fn watch(&self) -> Result<()> {
        let (rounds, beats) = (self.rounds.get() + WATCHED, self.venue.beats.get() + 2);
        await_true("a later edit in Tyk", || self.venue.beats.get() >= beats).await?;
        let rounds = rounds.max(self.rounds.get() + 2);
        await_true("more requests", || self.rounds.get() >= rounds).await
    }

    /// Waits until a new client is served, and has been for a while.
    async fn await_serving(&self) -> Result<()> {
        let site = self.site.borrow().clone();
        wait::eventually("answers for the client with the key", LIMIT, || async {
            if self.streak.get() >= WATCHED {
                return Ok(());
            }
            tokio::time::sleep(2 * PAUSE).await;
            if self.streak.get() == 0 {
                self.client.refresh(&site).await.map_err(|e| e.to_string())?;
            }
            Err(self.tally.borrow().failures.last().cloned().unwrap_or_default())
        })
        .await
    }

    /// A draining Pod still answers, and the gap after it would count against the next mistake.
    async fn await_ready_pod(&self) -> Result<()> {
        let subject = self.build_subject();
        let (kind, name) = identify(&subject);
        let stage = self.venue.find_stage(&subject);
        stage
            .until("a ready Pod", kind, name, |live| {
                (live["status"]["readyReplicas"] == 1).then_some(())
            })
            .await
    }

    /// Applies manifests, and waits until their statuses have followed.
    async fn apply(&self, objects: &[Value]) -> Result<()> {
        for object in objects {
            self.venue.apply(object).await?;
        }
        for object in objects {
            wait::eventually("a current status", LIMIT, || async {
                let live = self
                    .venue
                    .read(object)
                    .await
                    .map_err(|e| e.to_string())?
                    .unwrap_or_default();
                if is_observed(&live["status"], &live["metadata"]["generation"]) {
                    return Ok(());
                }
                tokio::time::sleep(PAUSE).await;
                Err(live.to_string())
            })
            .await?;
        }
        Ok(())
    }

    /// Lets a mistake take effect. If it should close the route and does not, the verdict says so.
    async fn await_effect(&self, right: Outcome) -> Result<()> {
        if right == Outcome::Closes {
            drop(await_true("a failure", || !self.tally.borrow().failures.is_empty()).await);
        }
        self.watch().await
    }

    /// Deletes an object, and waits until it is gone. A class stays while it has Gateways.
    async fn delete(&self, object: &Value) -> Result<()> {
        let uid = self.venue.read(object).await?.unwrap_or_default()["metadata"]["uid"].take();
        self.venue.delete(object).await?;
        let stays = self.row.subject == Piece::Class;
        wait::eventually("the end of the deletion", LIMIT, || async {
            let live = self.venue.read(object).await.map_err(|e| e.to_string())?;
            let Some(live) = live.filter(|live| live["metadata"]["uid"] == uid && !stays) else {
                return Ok(());
            };
            tokio::time::sleep(PAUSE).await;
            Err(live.to_string())
        })
        .await
    }

    /// Returns whether the installation serves without its subject.
    async fn apply_last(&self, right: Outcome) -> Result<bool> {
        self.apply(&self.build_others()).await?;
        if right == Outcome::Closes {
            let site = self.site.borrow().clone();
            self.watch().await?;
            drop(self.client.refresh(&site).await);
            self.watch().await?;
        } else {
            drop(self.await_serving().await);
        }
        let is_served = self.tally.borrow().served > 0;
        if !self.is_generated() {
            self.apply(&[self.build_subject()]).await?;
        }
        Ok(is_served)
    }

    async fn make_invalid(&self, slip: &Slip, right: Outcome) -> Result<()> {
        let good = self.build_subject();
        let mut bad = good.clone();
        match slip {
            Slip::Patch(patch) if self.is_generated() => return self.venue.patch(&good, patch).await,
            Slip::Patch(patch) => merge(&mut bad, patch),
            Slip::Rollback(patch) => {
                bad = self.site.borrow().build_without_login(self.row.subject);
                merge(&mut bad, patch);
            }
            Slip::Loss(field) => drop(
                bad["spec"]["websiteExposure"]
                    .as_object_mut()
                    .unwrap()
                    .remove(*field),
            ),
        }
        if !matches!(slip, Slip::Patch(_)) {
            self.replace(&bad).await?;
            self.await_effect(right).await?;
            return self.replace(&good).await;
        }
        self.venue.apply(&bad).await?;
        self.await_effect(right).await?;
        self.apply(&[good]).await
    }

    /// Gives the subject other names in the other objects, and applies those that change.
    async fn refer(&self, suffix: &'static str, listed: &'static [&'static str]) -> Result<()> {
        let before = self.build_others();
        {
            let mut site = self.site.borrow_mut();
            (site.suffix, site.listed) = (suffix, listed);
        }
        let mut changed = self.build_others();
        changed.retain(|object| !before.contains(object));
        self.apply(&changed).await
    }

    /// Creates the new object, points the others at it, and deletes the old one. A list has both names meanwhile.
    async fn rename(&self) -> Result<()> {
        let old = self.build_subject();
        let mut renamed = self.site.borrow().clone();
        renamed.suffix = "-new";
        let new = renamed.build(self.row.subject);
        self.apply(std::slice::from_ref(&new)).await?;
        self.refer("", &["", "-new"]).await?;
        self.watch().await?;
        match self.refer("-new", &["", "-new"]).await {
            // The API server lets no bucket change its cluster, so the rename ends here.
            Err(error) if self.row.subject == Piece::Cluster && error.to_string().contains("clusterRef") => {
                self.refer("", &[""]).await?;
                return self.delete(&new).await;
            }
            outcome => outcome?,
        }
        self.watch().await?;
        self.delete(&old).await?;
        self.refer("-new", &["-new"]).await
    }

    async fn delete_and_restore(&self, right: Outcome) -> Result<()> {
        let subject = self.build_subject();
        self.delete(&subject).await?;
        self.await_effect(right).await?;
        if self.is_generated() {
            let read = || async {
                self.venue
                    .read(&subject)
                    .await
                    .ok()
                    .flatten()
                    .ok_or_else(String::new)
            };
            return wait::eventually("the generated object", LIMIT, read)
                .await
                .map(drop);
        }
        self.venue.apply(&subject).await
    }

    /// Writes the whole manifest over the object, so that finalizers, annotations and owners go, as with `kubectl replace`.
    async fn replace(&self, manifest: &Value) -> Result<()> {
        wait::eventually("a replacement without a conflict", LIMIT, || async {
            let live = self.venue.read(manifest).await.map_err(|e| e.to_string())?;
            let (live, mut object) = (live.ok_or("not there")?, manifest.clone());
            if self.is_generated() {
                object = live.clone();
                object["metadata"] = manifest["metadata"].clone();
            }
            object["metadata"]["resourceVersion"] = json!(live["metadata"]["resourceVersion"]);
            let replaced = self
                .venue
                .find_stage(&object)
                .put("kubectl-replace", &object)
                .await;
            replaced.map(drop).map_err(|e| e.to_string())
        })
        .await
    }

    /// Plays one mistake and its repair. Returns what is wrong with the result.
    async fn play_cell(&self, mistake: Mistake, right: Outcome) -> Result<Option<String>> {
        let mut served_early = None;
        match mistake {
            Mistake::AppliedLast => served_early = Some(self.apply_last(right).await?),
            _ if right == Outcome::Impossible => return Ok(None),
            Mistake::Invalid(slip) => self.make_invalid(&self.row.slips[slip].1, right).await?,
            Mistake::Renamed => self.rename().await?,
            Mistake::Deleted => self.delete_and_restore(right).await?,
            Mistake::Replaced => self.replace(&self.build_subject()).await?,
        }
        self.watch().await?;
        if self.row.subject == Piece::PlaneDeployment {
            self.await_ready_pod().await?;
        }
        self.await_serving().await?;
        let Tally {
            served,
            failures,
            is_open,
        } = self.tally.take();
        if is_open {
            return Err(Error::other("a request without a key was served"));
        }
        let has_served = served_early.unwrap_or(failures.is_empty());
        Ok(match right {
            Outcome::Keeps if !has_served => Some(format!(
                "closes: {served} served, {} failed, first with {:?}",
                failures.len(),
                failures.first()
            )),
            Outcome::Closes if has_served => Some("keeps serving".to_owned()),
            _ => None,
        })
    }

    async fn play_cells(&self) -> Vec<String> {
        let mut wrong = Vec::new();
        for (mistake, title, right) in self.row.list_cells() {
            let cell = format!("{} ({}), {title}", self.row.title, self.row.name);
            match self.play_cell(mistake, right).await {
                Ok(None) => say(format!("{cell}: {right:?}")),
                Ok(Some(found)) => wrong.push(format!("{cell}: {found}")),
                Err(error) => {
                    wrong.push(format!("{cell}: {error}"));
                    break;
                }
            }
        }
        wrong.iter().for_each(say);
        wrong
    }

    /// Returns the cells whose results differ from the table.
    pub(super) async fn run(&self) -> Vec<String> {
        tokio::select! {
            wrong = self.play_cells() => wrong,
            () = self.send_requests() => Vec::new(),
        }
    }
}
