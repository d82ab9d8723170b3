//! Decides whether a site is served, probed, kept or removed. The first rule that applies gives the fate, and no later step
//! changes it.

use std::{collections::BTreeSet, time::Duration};

use reconcile_kit::ReconcileError;

use super::{
    claims::ClaimAnswer,
    fate::{Blockage, Cause, Fate, Reach, Serving, Surplus, Surroundings},
    hazards::{is_bridge, lacks_protection, may_stay},
    memory::ExposureMemory,
    resolve::{backend::find_dead_end, wanted::resolve_wanted},
};
use crate::{
    exposure::{
        ExposureKind,
        httproute::{filters::check_field_kept, live::read_readiness, probe::list_probed_parents},
        ingress::{
            class::IngressClasses,
            staging::{check_backend_kept, check_class_kept},
        },
        observe::{
            live_child::{ChildContent, LiveChild},
            live_site::LiveSite,
            lookup::ExposureFacts,
            sharing::SharedHostname,
        },
        site::{
            blocked::{Blocked, ChildEffect},
            condition::{Reason, find_shown_addresses, has_reason_now},
            resolved::{Backend, Resolved, Via},
            selection::Selection,
        },
    },
    facts::{
        Bucket, NotReady,
        metadata::{name_of, namespace_of},
    },
};

/// How soon a route that gains its protection is looked at again, in case the write is refused.
const PROTECTION_CHECK: Duration = Duration::from_secs(1);

type Decided = Result<Fate, ReconcileError>;

/// Everything that the decision depends on.
pub(crate) struct Situation<'a> {
    pub bucket: &'a Bucket,
    pub site: &'a LiveSite,
    pub reach: Reach,
    pub facts: &'a dyn ExposureFacts,
    /// `None` for a preview, which claims no hostname, stages no change and knows no outage.
    pub memory: Option<&'a ExposureMemory>,
}

impl Situation<'_> {
    pub(crate) fn decide(&self) -> Decided {
        let selection = Selection::of(self.bucket);
        let is_reporter = selection.reporter() == self.site.kind;
        let other_kind = Cause::OtherKind {
            is_left_behind: false,
        };
        match selection.wanted {
            Ok(wanted) if is_reporter => {
                match resolve_wanted(self.bucket, &wanted, self.site, self.facts.garage())? {
                    Ok(resolved) => self.decide_resolved(resolved),
                    Err(blocked) => self.decide_blocked(blocked.into()),
                }
            }
            // After a switch, the old child serves until the new one is ready.
            Ok(_) if self.reach == Reach::Full && self.find_bridge().is_some() => {
                Ok(self.keep(other_kind, Surplus::Nothing))
            }
            Ok(_) | Err(Blocked::Unset | Blocked::Deleting) => self.decide_unwanted(is_reporter),
            Err(blocked @ Blocked::Ambiguous { .. }) if is_reporter => {
                self.decide_ambiguous(Cause::Blocked(Box::new(blocked.into())))
            }
            Err(Blocked::Ambiguous { .. }) => self.decide_ambiguous(other_kind),
            Err(blocked @ Blocked::Paused) if is_reporter => {
                Ok(self.keep(Cause::Blocked(Box::new(blocked.into())), Surplus::Nothing))
            }
            Err(_) => Ok(self.keep(Cause::SetAside, Surplus::Nothing)),
        }
    }

    /// Serves a valid spec, unless that would open the site, take a hostname, or end a service that works.
    fn decide_resolved(&self, resolved: Resolved) -> Decided {
        let (bucket, live) = (self.bucket, self.site.child.as_ref());
        self.site.check_visible()?;
        if let Err(blocked) = check_field_kept(bucket, live.map(|live| &*live.object)) {
            return self.decide_blocked(blocked.into());
        }
        let is_unprotected = live.is_some_and(|live| lacks_protection(live, bucket, self.facts.garage()));
        // The write was refused. The deletion triggers the next attempt, which then starts from a closed site.
        if is_unprotected && has_reason_now(bucket, Reason::ReconcileFailed) {
            return self.remove(Cause::Unprotected);
        }
        let mut around = self.look_around(&resolved.hostnames, &resolved.backend);
        if let hostnames @ [_, ..] = resolved.redirect_hostnames() {
            around.shared.extend(self.facts.find_shared(bucket, hostnames));
        }
        if let Some(claims) = self.memory.and_then(|memory| memory.claims.as_ref()) {
            match claims.claim(&resolved, &around.classes)? {
                ClaimAnswer::Granted(with_rival) => add_rivals(&mut around.shared, with_rival),
                ClaimAnswer::Taken { hostname, free_in } => {
                    let taken = Blocked::HostnameTaken(hostname.to_owned());
                    return self.decide_blocked(Blockage {
                        ends_in: free_in,
                        ..taken.into()
                    });
                }
            }
        }
        let (held, wait) = self.hold_addresses().unzip();
        around.held_addresses = held;
        let recheck = wait
            .into_iter()
            .chain(is_unprotected.then_some(PROTECTION_CHECK))
            .min();
        self.decide_change(Serving {
            resolved,
            around,
            follows_probe: false,
            recheck,
        })
    }

    /// Lets the change of a served child wait until it is known to work.
    fn decide_change(&self, mut serving: Serving) -> Decided {
        let (bucket, site) = (self.bucket, self.site);
        let Serving { resolved, around, .. } = &serving;
        let served = if self.memory.is_some() {
            self.find_bridge()
        } else {
            None
        };
        match (&resolved.via, served.map(LiveChild::content)) {
            (Via::Ingress(settings), Some(ChildContent::Ingress(live))) => {
                let checked = check_class_kept(bucket, live, settings, &around.classes).and_then(|()| {
                    check_backend_kept(bucket, live, around.dead_end.as_deref(), |backend| {
                        find_dead_end(backend, bucket, self.facts.garage()).is_none()
                    })
                });
                if let Err(blocked) = checked {
                    return self.decide_blocked(blocked.into());
                }
            }
            (Via::HttpRoute(settings), Some(ChildContent::HttpRoute(live))) => {
                let [to_https, probe] =
                    [&site.https_redirect, &site.probe].map(|route| route.as_ref()?.as_route());
                let parents = list_probed_parents(bucket, resolved, settings, live, to_https);
                if !parents.is_empty() && !read_readiness(probe, &parents).ready() {
                    let resolved = Box::new(serving.resolved);
                    return Ok(Fate::Probe { resolved, parents });
                }
                serving.follows_probe = !parents.is_empty();
            }
            _ => {}
        }
        Ok(Fate::Serve(Box::new(serving)))
    }

    /// Keeps the child through a block, unless the block or a hazard forbids that.
    fn decide_blocked(&self, mut blockage: Blockage) -> Decided {
        let is_away = matches!(blockage.blocked, Blocked::ClusterUnavailable { .. });
        if is_away && self.memory.is_some() {
            blockage.outage = Some(self.look_around_live().unwrap_or_default());
        }
        if self.has_hazard(is_away) || blockage.blocked.effect().child == ChildEffect::Removed {
            return self.remove(Cause::Blocked(Box::new(blockage)));
        }
        blockage.serving = self.site.list_served_hostnames();
        // The deletion of the route takes the whole site offline, so its redirects go too.
        let surplus = if self.site.child.is_none() && !is_away {
            Surplus::ProbeAndRedirects
        } else {
            Surplus::Probe
        };
        Ok(self.keep(Cause::Blocked(Box::new(blockage)), surplus))
    }

    /// A spec with both kinds or neither keeps the children of both controllers, as long as they lead to the bucket.
    fn decide_ambiguous(&self, cause: Cause) -> Decided {
        if self.reach == Reach::Full && self.has_hazard(false) {
            return self.remove(cause);
        }
        Ok(self.keep(cause, Surplus::Nothing))
    }

    /// Removes a child that the bucket does not ask for, as far as the controller can.
    fn decide_unwanted(&self, is_reporter: bool) -> Decided {
        let is_left_behind = self.reach == Reach::FlagOff && self.site.is_recorded;
        let cause = if is_reporter {
            Cause::Unwanted { is_left_behind }
        } else {
            Cause::OtherKind { is_left_behind }
        };
        match self.reach {
            Reach::Unknown => Err(NotReady(self.site.kind.as_str()).into()),
            // A missing right to read the kind matters only if the status records a child.
            Reach::Full if self.site.is_recorded || self.site.check_visible().is_ok() => self.remove(cause),
            Reach::Full | Reach::FlagOff | Reach::NotServed => Ok(self.keep(cause, Surplus::Nothing)),
        }
    }

    fn keep(&self, cause: Cause, surplus: Surplus) -> Fate {
        if let Some(memory) = self.memory
            && self.reach == Reach::Full
            && self.site.child.is_some()
        {
            memory.remember_kept(self.bucket);
        }
        Fate::Keep { cause, surplus }
    }

    fn remove(&self, cause: Cause) -> Decided {
        self.site.check_visible()?;
        let was_kept = self.memory.is_some_and(|memory| memory.forget_kept(self.bucket));
        Ok(Fate::Remove {
            cause,
            verify: was_kept || self.site.is_recorded,
        })
    }

    fn has_hazard(&self, is_cluster_away: bool) -> bool {
        let live = self.site.child.as_ref();
        live.is_some_and(|live| !may_stay(live, self.bucket, self.facts.garage(), is_cluster_away))
    }

    fn find_bridge(&self) -> Option<&LiveChild> {
        let live = self.site.child.as_ref();
        live.filter(|live| is_bridge(live, self.bucket, self.facts.garage()))
    }

    fn look_around(&self, hostnames: &[String], backend: &Backend) -> Surroundings {
        Surroundings {
            classes: match self.site.kind {
                ExposureKind::Ingress => self.facts.ingress_classes(),
                ExposureKind::HttpRoute => IngressClasses::default(),
            },
            dead_end: find_dead_end(backend, self.bucket, self.facts.garage()),
            shared: self.facts.find_shared(self.bucket, hostnames),
            held_addresses: None,
        }
    }

    fn look_around_live(&self) -> Option<Surroundings> {
        let live = self.site.child.as_ref()?;
        Some(Surroundings {
            held_addresses: find_shown_addresses(self.bucket).map(<[String]>::to_vec),
            ..self.look_around(live.hostnames(), live.backend()?)
        })
    }

    /// Delays load-balancer addresses that change too fast.
    fn hold_addresses(&self) -> Option<(Vec<String>, Duration)> {
        let (pace, meta) = (&self.memory?.pace, &self.bucket.metadata);
        let live = self.site.child.as_ref()?.as_ingress()?;
        let uid = meta.uid.as_deref().unwrap_or_default();
        pace.hold(namespace_of(meta), name_of(meta), uid, &live.addresses)
    }
}

/// Adds the hostnames that a child of another namespace already serves too.
fn add_rivals(shared: &mut Vec<SharedHostname>, hostnames: BTreeSet<&str>) {
    for hostname in hostnames {
        if shared.iter().all(|known| known.hostname != hostname) {
            shared.push(SharedHostname {
                hostname: hostname.to_owned(),
                ..SharedHostname::default()
            });
        }
    }
}
