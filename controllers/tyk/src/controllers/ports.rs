//! `tyk-ports`: writes the port APIs and the shared APIs of each Gateway to Tyk. Writes nothing to Kubernetes: the results go to
//! [`Handshakes`].

use std::{collections::BTreeMap, sync::Arc};

use futures::{FutureExt as _, future::try_join};
use parking_lot::Mutex;
use reconcile_kit::{
    Controller, Effects, End, ErrorClass, Outcome, OwnerPatch, Plan, ReconcileError, Report, Request, Undone,
    status::{StatusContract, StatusMode},
};
use tokio::time::{Instant, sleep};

use super::{
    gateway_apis::{CLOSING, Leftovers, judge_job, list_leftovers},
    handshakes::{CertificateFault, Handshakes},
    report::{outdated_error, report_without_status},
    shared_apis::SharedWriter,
};
use crate::{
    client::{TykError, TykErrorClass},
    index::{Answer, Index, WatchedGateway},
    objects::{Key, parse_keyless},
    sync::{Done, Fleets, Job, PackedApi, Trouble, Untouched},
    translate::{Owner, certificate_id, identify_port, list_embedded, translate_port},
    verdict::{CertificateUse, Connection, GatewayPorts, PortDemand},
};

pub(super) const CONTRACT: StatusContract = StatusContract {
    manager: "routewright-tyk-ports",
    conditions: &[],
    fields: &[],
    mode: StatusMode::Force,
};

pub(super) struct PortController(pub Index);

impl Controller for PortController {
    type Object = WatchedGateway;
    type Plan = Answer<PortDemand>;
    type Done = Outcome;
    const NAME: &'static str = "tyk-ports";

    async fn plan(&self, request: &Request<WatchedGateway>) -> Result<Plan<Self::Plan>, ReconcileError> {
        Ok(Plan::new(self.0.ports(&request.object.key())))
    }

    fn report(&self, _: &WatchedGateway, end: End<'_, Self>) -> Report {
        match end {
            End::Settled {
                plan: Answer::None | Answer::Known(_),
                done,
                ..
            } => Report::untouched(done.clone()),
            end => report_without_status(end),
        }
    }
}

/// Certificates with their keys, as PEM. A certificate without its key has the last good pair of its Secret, or no text.
type Bundles = BTreeMap<CertificateUse, Arc<str>>;

#[derive(Clone)]
pub(super) struct PortEffects {
    index: Index,
    sync: Arc<Fleets>,
    handshakes: Handshakes,
    shared: SharedWriter,
    controller: String,
    /// The embedded certificates of each Gateway, so that a change of one listener reads only its own Secret.
    bundles: Arc<Mutex<BTreeMap<Key, Bundles>>>,
}

impl PortEffects {
    pub(super) fn new(index: Index, sync: Arc<Fleets>, handshakes: Handshakes, controller: String) -> Self {
        Self {
            shared: SharedWriter::new(index.clone(), Arc::clone(&sync)),
            index,
            sync,
            handshakes,
            controller,
            bundles: Arc::default(),
        }
    }

    async fn read_bundles(&self, ports: &GatewayPorts) -> Result<Bundles, TykError> {
        let known = self.bundles.lock().get(&ports.gateway).cloned();
        let mut bundles = Bundles::new();
        let embedded = ports.list_certificates().filter(|_| ports.is_embedded);
        let (whole, keyless): (Vec<_>, Vec<_>) = embedded.partition(|used| used.certificate.has_key());
        for used in whole {
            let bundle = match known
                .as_ref()
                .and_then(|known| known.get(used))
                .or(bundles.get(used))
            {
                Some(bundle) => Arc::clone(bundle),
                None => String::from_utf8_lossy(&self.sync.read_bundle(used).await?.0).into(),
            };
            bundles.insert(used.clone(), bundle);
        }
        for used in keyless {
            let last = match &known {
                Some(known) => known
                    .iter()
                    .find(|(old, _)| old.secret == used.secret)
                    .map(|(_, last)| Arc::clone(last)),
                None => self.recover_bundle(ports, used, &bundles).await?,
            };
            bundles.insert(used.clone(), last.unwrap_or_default());
        }
        self.bundles.lock().insert(ports.gateway.clone(), bundles.clone());
        Ok(bundles)
    }

    /// Finds the certificate that an earlier process embedded for a Secret: of those that no other Secret explains, the one that
    /// shares the most names with the Secret's present certificate.
    async fn recover_bundle(
        &self,
        ports: &GatewayPorts,
        used: &CertificateUse,
        others: &Bundles,
    ) -> Result<Option<Arc<str>>, TykError> {
        let mut answers = Vec::new();
        for plan in ports.plans.iter().filter(|plan| plan.certificates.contains(used)) {
            let id = identify_port(ports, plan);
            answers.extend(self.sync.read_copies(&ports.connection, &id).await);
        }
        let shown: Vec<_> = answers.iter().flatten().flatten().collect();
        if let Some(Err(error)) = answers.iter().find(|answer| shown.is_empty() && answer.is_err()) {
            return Err(error.clone());
        }
        let embedded = shown.into_iter().flat_map(list_embedded);
        let unexplained = embedded.filter(|bundle| others.values().all(|other| **other != **bundle));
        let ranked = unexplained.filter_map(|bundle| {
            let names = parse_keyless(bundle.as_bytes())?.names;
            let shared = names.iter().filter(|name| used.certificate.is_for(name)).count();
            (shared > 0).then_some((shared, names == used.certificate.names, bundle))
        });
        Ok(ranked.max().map(|(.., bundle)| bundle.into()))
    }

    /// Tyk closes a port with its last API, and a connection of HTTP/2 then keeps the routes that the port had before. So the
    /// routes go first.
    async fn await_routes(&self, connection: &Connection) {
        let end = Instant::now() + CLOSING.1;
        while Instant::now() < end && self.index.find_unsettled_route(connection, None).is_some() {
            sleep(CLOSING.0).await;
        }
    }

    /// Leaves the removal of all port APIs of a Gateway to sync, which retries it in the background.
    async fn retire(&self, gateway: &Key) {
        let owner = gateway.to_port_owner();
        for (connection, _) in self.sync.known_ids(&owner) {
            self.await_routes(&connection).await;
        }
        // A Gateway of the same name may have come meanwhile.
        if !matches!(self.index.ports(gateway), Answer::Known(PortDemand::Serve(_))) {
            self.sync.forget(&owner);
            self.bundles.lock().remove(gateway);
            self.handshakes.forget_ports(gateway);
        }
    }

    async fn serve(&self, owner: &Owner, ports: &Arc<GatewayPorts>) -> Result<Outcome, TykError> {
        let bundles = self.read_bundles(ports).await?;
        let embed = |used: &CertificateUse| bundles.get(used).map(ToString::to_string).unwrap_or_default();
        let apis = ports.plans.iter().map(|plan| translate_port(ports, plan, embed));
        let stored = ports.list_certificates().filter(|_| !ports.is_embedded);
        let with_id = |used: &CertificateUse| {
            (
                certificate_id(&ports.connection.org, &used.certificate),
                used.clone(),
            )
        };
        let job = Job {
            apis: apis.map(|api| Arc::new(PackedApi::from(api))).collect(),
            certificates: stored.map(with_id).collect(),
            ..Job::new(owner.clone())
        };
        let done = self.sync.submit(&ports.connection, job.clone()).await;
        if let Some(fenced) = done
            .list_errors()
            .find(|error| error.class == TykErrorClass::Fenced)
        {
            return Err(fenced.clone());
        }
        self.handshakes.record_ports(ports, list_faults(ports, &done));
        // A Tyk that the Gateway has left keeps its ports until the new one serves.
        if done.troubled.is_empty() && !self.remove_unwanted(&ports.connection, &job).await {
            return Ok(Outcome::Waiting {
                reason: "removal",
                retry: CLOSING.1,
            });
        }
        Ok(judge_job(&done))
    }

    async fn converge(
        &self,
        owner: &Owner,
        gateway: &Key,
        plan: &Answer<PortDemand>,
    ) -> Result<Outcome, TykError> {
        match plan {
            Answer::Pending(..) => {}
            Answer::Known(PortDemand::Keep) => self.sync.keep(&Untouched {
                owner: owner.clone(),
                kept: Vec::new(),
                busy: Vec::new(),
                is_held: false,
            }),
            Answer::Known(PortDemand::Serve(ports)) => return self.serve(owner, ports).await,
            Answer::None | Answer::Known(PortDemand::None) => self.retire(gateway).await,
        }
        Ok(Outcome::Done)
    }

    /// Returns whether all port APIs are gone that the Gateway's job for its own Tyk does not write.
    async fn remove_unwanted(&self, own: &Connection, written: &Job) -> bool {
        let mut is_done = true;
        for Leftovers { connection, job } in list_leftovers(&self.sync, &self.index, own, written) {
            self.await_routes(&connection).await;
            is_done &= self.sync.submit(&connection, job).await.remaining.is_empty();
        }
        is_done
    }
}

fn has_changed<T: PartialEq>(planned: &Answer<T>, now: &Answer<T>) -> bool {
    now != planned && !matches!(now, Answer::Pending(..))
}

/// Lists the certificates that Tyk does not serve after a job.
fn list_faults(ports: &GatewayPorts, done: &Done) -> Vec<CertificateFault> {
    let mut faults = Vec::new();
    for plan in &ports.plans {
        let id = identify_port(ports, plan);
        let of_api = done.troubled.get(&id).map(|trouble| match trouble {
            Trouble::Failed(error) => error.message.clone(),
            other => format!("{id}: {other}"),
        });
        for used in &plan.certificates {
            let stored = certificate_id(&ports.connection.org, &used.certificate);
            let of_upload = done.certificates.get(&stored).map(|error| error.message.clone());
            faults.extend(of_upload.or(of_api.clone()).map(|why| CertificateFault {
                gateway: ports.gateway.clone(),
                used: used.clone(),
                why,
            }));
        }
    }
    faults
}

impl Effects<PortController> for PortEffects {
    fn finalizer(&self) -> Option<&str> {
        None
    }

    fn on_gone(&self, namespace: &str, name: &str) {
        let effects = self.clone();
        let gateway = Key::new(namespace, name);
        tokio::spawn(async move { tokio::join!(effects.retire(&gateway), effects.shared.retire(&gateway)) });
    }

    async fn perform(
        &self,
        request: &Request<WatchedGateway>,
        plan: &Answer<PortDemand>,
        _: &OwnerPatch,
    ) -> Result<Outcome, ReconcileError> {
        let gateway = request.object.key();
        let unknown = || ReconcileError::new(ErrorClass::NotReady, "the cluster's id is not known yet");
        let owner = Owner {
            cluster: self.index.cluster().ok_or_else(unknown)?,
            controller: self.controller.clone(),
            route: gateway.to_port_owner(),
            uid: String::new(),
        };
        let shared = self.index.shared(&gateway);
        let is_outdated = || {
            has_changed(plan, &self.index.ports(&gateway))
                || has_changed(&shared, &self.index.shared(&gateway))
        };
        let both = try_join(
            self.converge(&owner, &gateway, plan),
            self.shared.converge(&owner, &gateway, &shared).map(Ok),
        );
        let served = tokio::select! {
            biased;
            served = both => served,
            () = self.index.await_outdated(&owner.route, is_outdated) => return Err(outdated_error()),
        };
        match served {
            Ok((Outcome::Done, outcome) | (outcome, _)) => Ok(outcome),
            Err(error) => {
                let class = match error.class {
                    TykErrorClass::Fenced => ErrorClass::Shutdown,
                    // The Secret has changed, and the index is about to read it.
                    TykErrorClass::NoConnection => ErrorClass::NotReady,
                    _ => ErrorClass::Transient,
                };
                Err(ReconcileError::new(class, error.message))
            }
        }
    }

    async fn undo(
        &self,
        _: &Request<WatchedGateway>,
        _: &Answer<PortDemand>,
        _: &OwnerPatch,
    ) -> Result<Undone<Outcome>, ReconcileError> {
        Ok(Undone::Released)
    }
}
