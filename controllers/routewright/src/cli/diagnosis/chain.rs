//! Collects the links from an object to its traffic. Holds the steps that all kinds share, and no walk of a single kind.

use std::collections::BTreeSet;

use routewright_tyk::{
    objects::{Key, managed::DATA_PLANE_READY},
    phrases::{NO_ANSWER, TIMED_OUT},
};
use serde_json::Value;

use super::{
    conditions::{NO_STATUS, OUTDATED, explain_conditions, find_condition, is_unreported},
    link::{Health, Link},
    operator::{Needed, check_leader, check_upkeep, explain_silence},
    remedies::{EVENT, adapt_to_managed, add_step, has_step},
    request::Request,
};
use crate::cli::snapshot::{Fields, Gap, ObjectKind, Snapshot, is_object_name, kinds};

const MAX_EVENTS: u32 = 50;
/// The reason of a data plane without a ready Pod.
pub(super) const TYK_NOT_READY: &str = "TykNotReady";
/// The reason of a data plane that serves, and has a Pod that only the operator can make ready.
pub(super) const TYK_POD_WAITING: &str = "TykPodWaiting";
/// The reason of a Gateway's namespace that is being deleted.
pub(super) const TERMINATING: &str = "Terminating";

/// The links so far.
pub(super) struct Chain<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) links: Vec<Link>,
    /// The request that the user asks about. Without one, the probe sends a request that the object matches.
    pub(super) request: Option<Request>,
    /// Whether the user gave the scheme of that request.
    pub(super) has_scheme: bool,
    /// The Gateways on the way, including those that do not exist.
    pub(super) gateways: BTreeSet<Key>,
    /// The findings about an operator that no link waits for. They come last, so that they hide no other next step.
    upkeep: Vec<Link>,
    pub(super) allows_probes: bool,
}

impl<'a> Chain<'a> {
    pub(super) fn new(snapshot: &'a Snapshot, allows_probes: bool) -> Self {
        Self {
            snapshot,
            links: Vec::new(),
            request: None,
            has_scheme: false,
            gateways: BTreeSet::new(),
            upkeep: Vec::new(),
            allows_probes,
        }
    }

    /// Returns the request if it is a whole URL. Only the listener of that URL then counts.
    pub(super) fn find_url(&self) -> Option<&Request> {
        self.request.as_ref().filter(|_| self.has_scheme)
    }

    /// Adds links, except those that another path has added: two parents can share a Gateway.
    pub(super) fn extend(&mut self, links: impl IntoIterator<Item = Link>) {
        for link in links {
            if !self.links.contains(&link) {
                self.links.push(link);
            }
        }
    }

    pub(super) fn push(&mut self, link: Link) {
        self.extend([link]);
    }

    /// Whether a request to Tyk or to the URL can tell something new: every link so far is known, and none is broken.
    pub(super) fn may_probe(&self) -> bool {
        self.may_probe_despite(|_| false)
    }

    /// Like [`Self::may_probe`], but an answer could refute the broken links that pass `is_doubtful`.
    pub(super) fn may_probe_despite(&self, is_doubtful: impl Fn(&Link) -> bool) -> bool {
        let holds = |link: &Link| link.state != Health::Broken || is_doubtful(link);
        self.allows_probes && self.snapshot.is_complete() && self.links.iter().all(holds)
    }

    /// Returns a referenced object, or adds a link that explains its absence.
    pub(super) fn find(&mut self, kind: ObjectKind, key: &Key, remedy: &str) -> Option<&'a Value> {
        let subject = format!("{} {key}", kind.name);
        self.gateways
            .extend((kind == kinds::GATEWAY).then(|| key.clone()));
        let link = match self.snapshot.get(kind, key) {
            Ok(object) => return Some(object),
            Err(Gap::NotFound) => {
                Link::broken(subject, "NotFound", "the object does not exist").with_remedy(remedy)
            }
            Err(Gap::NotServed) => {
                Link::broken(subject, "NotServed", "the API server does not serve this kind")
                    .with_remedy(format!("Install the CRD {}.", kind.crd_name()))
            }
            Err(gap) => Link::unknown(subject, gap),
        };
        self.push(link);
        None
    }

    /// Adds the links for `status.conditions` of an object.
    pub(super) fn add_status(&mut self, object: &Value) {
        let conditions = object.items("status.conditions");
        match is_unreported(conditions) {
            true => self.add_unreported(&object.title(), "Check that the controller of this object runs."),
            false => self.extend(explain_conditions(
                &object.title(),
                object.text("kind"),
                object,
                conditions,
            )),
        }
    }

    pub(super) fn add_unreported(&mut self, subject: &str, remedy: &str) {
        let link = Link::broken(subject, NO_STATUS, "no controller has reported on it");
        self.push(link.with_remedy(remedy).into_symptom());
    }

    /// Looks at the operator. Its faults are broken links if a link so far waits for it, and otherwise warnings.
    pub(super) fn add_operator(&mut self, needed: Needed<'_>) {
        let waits =
            |link: &Link| [NO_STATUS, OUTDATED, "Deleting", TYK_NOT_READY].contains(&link.reason.as_str());
        if self.links.iter().any(waits) {
            self.extend(explain_silence(self.snapshot, needed));
        } else if self.links.iter().any(|link| link.reason == TYK_POD_WAITING) {
            self.extend(check_leader(self.snapshot, needed));
        } else {
            self.upkeep.extend(check_upkeep(self.snapshot, needed));
        }
    }

    /// Adds the namespace of each broken Gateway, if that namespace is being deleted. Its objects then fail in any order.
    pub(super) fn add_terminating_namespaces(&mut self) {
        for gateway in self.gateways.clone() {
            let mut broken = self.links.iter().filter(|link| link.state == Health::Broken);
            if !broken.any(|link| has_word(&link.subject, &gateway.to_string())) {
                continue;
            }
            let found = self
                .snapshot
                .get(kinds::NAMESPACE, &Key::cluster(&gateway.namespace));
            if let Ok(namespace) = found
                && !namespace.at("metadata.deletionTimestamp").is_null()
            {
                let message = format!("the namespace is being deleted, and Gateway {gateway} with it");
                self.push(Link::broken(namespace.title(), TERMINATING, message).with_remedy(
                    "Wait until the namespace is gone, and then create it and the Gateway again. Or attach the routes to another Gateway.",
                ));
            }
        }
    }

    /// Whether Routewright runs the Tyk of every Gateway on the way. The condition shows that to a user who may not read the class.
    fn is_managed(&self) -> bool {
        let has_data_plane = |key: &Key| {
            let gateway = self.snapshot.get(kinds::GATEWAY, key);
            gateway
                .is_ok_and(|one| find_condition(one.items("status.conditions"), DATA_PLANE_READY).is_some())
        };
        !self.gateways.is_empty() && self.gateways.iter().all(has_data_plane)
    }

    /// Returns all links.
    pub(super) fn finish(mut self) -> Vec<Link> {
        if self.is_managed() {
            self.links.iter_mut().for_each(adapt_to_managed);
        }
        blame_stopped_tyk(&mut self.links);
        for link in self.upkeep {
            if self.links.iter().all(|known| known.subject != link.subject) {
                self.links.push(link);
            }
        }
        let absences = ["NotInstalled", "ScaledToZero", "NoLeader", "LeaseExpired"];
        let is_absence = |link: &Link| {
            absences.contains(&link.reason.as_str())
                || (link.subject == "Operator" && link.reason == "NotRunning")
        };
        if self.links.iter().any(is_absence) {
            // This condition names Pods, which come and go without a change of the spec.
            let names_pods =
                |link: &&mut Link| link.state == Health::Ok && link.message.contains("/ReplicasInSync");
            for link in self.links.iter_mut().filter(names_pods) {
                *link = Link::unknown(
                    &link.subject,
                    format!("no operator updates this status. It was: {}", link.message),
                );
            }
        }
        self.links
    }

    /// Adds a link if the object waits for its finalizers.
    pub(super) fn add_deletion(&mut self, object: &Value) {
        if object.at("metadata.deletionTimestamp").is_null() {
            return;
        }
        let finalizers: Vec<_> = object
            .items("metadata.finalizers")
            .iter()
            .filter_map(Value::as_str)
            .collect();
        let link = Link::broken(
            object.title(),
            "Deleting",
            format!("the deletion waits for {}", finalizers.join(", ")),
        );
        let remedy = match object.text("kind") {
            "GatewayClass" => {
                "Delete the Gateways of this class only if their traffic should end. After a mistake or a Helm rollback, leave the class and its finalizer as they are."
            }
            _ => {
                "Wait for the controller that owns the finalizer. If Routewright was uninstalled, run `routewright cleanup`."
            }
        };
        self.push(link.with_remedy(remedy).into_symptom());
    }

    /// Adds the Warning events of an object that no condition repeats. An event can be an hour old, so it breaks the chain
    /// only while it holds up a deletion.
    pub(super) fn add_events(&mut self, object: &Value) {
        let fields = format!("involvedObject.uid={},type=Warning", object.text("metadata.uid"));
        let namespace = object.text_or("metadata.namespace", "default");
        let events = match self
            .snapshot
            .select(kinds::EVENT, namespace, ("", &fields), Some(MAX_EVENTS))
        {
            Ok(events) => events,
            Err(gap @ Gap::Forbidden(_)) => {
                return self.push(Link::unknown(format!("Events of {}", object.title()), gap));
            }
            Err(_) => return,
        };
        let is_deleting = !object.at("metadata.deletionTimestamp").is_null();
        let mut events: Vec<&Value> = events
            .iter()
            .filter(|event| has_step(EVENT, event.text("reason")))
            .collect();
        events.sort_by_key(|event| {
            std::cmp::Reverse((event.text("reason"), event.text("metadata.creationTimestamp")))
        });
        events.dedup_by_key(|event| event.text("reason"));
        for event in events {
            let reason = event.text("reason");
            let holds_deletion =
                is_deleting && matches!(reason, "CleanupBlocked" | "DeletionFailed" | "DeletionHeld");
            let state = if holds_deletion {
                Health::Broken
            } else {
                Health::Warning
            };
            let subject = format!(
                "Event of {} at {}",
                object.title(),
                event.text("metadata.creationTimestamp")
            );
            let link = Link::new(state, subject, reason, event.text("message"));
            self.push(add_step(link.into_event(), EVENT, object));
        }
    }
}

/// While Tyk has no ready Pod, a failed write only follows from that, and a failed connection leads to the Pods.
/// To its Deployment, a Pod that hangs looks like one that starts.
fn blame_stopped_tyk(links: &mut [Link]) {
    let Some(stopped) = links.iter().find(|link| link.reason == TYK_NOT_READY) else {
        return;
    };
    let command = stopped.remedy.as_ref().and_then(|remedy| remedy.command.clone());
    let hangs = links.iter().any(|link| link.reason == "Starting")
        && links.iter().any(|link| {
            link.reason == "ReplicaUnreachable"
                && [NO_ANSWER, TIMED_OUT]
                    .iter()
                    .any(|part| link.message.contains(part))
        });
    for link in links {
        match (link.reason.as_str(), &mut link.remedy) {
            ("TranslationFailed", _) => link.is_symptom = true,
            ("Starting", _) if hangs => link.is_symptom = true,
            ("ReplicaUnreachable", Some(remedy)) if hangs => {
                link.state = Health::Broken;
                "Delete the Pod if it hangs, or else let the operator reach it.".clone_into(&mut remedy.text);
                remedy.command.clone_from(&command);
            }
            ("Unreachable", Some(remedy)) if remedy.command.is_none() => remedy.command.clone_from(&command),
            _ => {}
        }
    }
}

/// Returns a command that creates a grant, or `None` if a name is not safe in a shell. `from` and `to` are YAML fields.
pub(super) fn build_grant_command(
    grant: ObjectKind,
    (from, namespace): (&str, &str),
    (to, target): (&str, &Key),
) -> Option<String> {
    let (api_version, kind) = (grant.api_version, grant.name);
    let (there, name) = (&target.namespace, &target.name);
    [namespace, there, name].into_iter().all(is_object_name).then(|| {
        format!(
            "kubectl create -f - <<EOF\napiVersion: {api_version}\nkind: {kind}\n\
             metadata: {{name: \"{namespace}-to-{name}\", namespace: \"{there}\"}}\nspec:\n  \
             from: [{{{from}, namespace: \"{namespace}\"}}]\n  to: [{{{to}, name: \"{name}\"}}]\nEOF"
        )
    })
}

/// Whether a message has a name as a whole word: `b/web-v2` does not name `b/web`.
fn has_word(message: &str, name: &str) -> bool {
    let mut words = message.split_whitespace();
    words.any(|word| word.trim_matches(|c: char| c.is_ascii_punctuation()) == name)
}

/// Returns a command that creates a ReferenceGrant for the first of `references` that the link's message names, or else
/// for the first one into another namespace.
pub(super) fn build_reference_grant<'v>(
    link: &Link,
    from: &Value,
    to: &str,
    references: impl Iterator<Item = &'v Value>,
) -> Option<String> {
    let namespace = from.text("metadata.namespace");
    let references = references.filter(|reference| reference.text_or("kind", to) == to);
    let targets: Vec<Key> = references
        .map(|reference| reference.target(namespace))
        .filter(|key| key.namespace != namespace)
        .collect();
    let target = targets
        .iter()
        .find(|key| has_word(&link.message, &key.to_string()))
        .or(targets.first())?;
    let from = format!("group: {}, kind: {}", kinds::ROUTE.group(), from.text("kind"));
    build_grant_command(
        kinds::GRANT,
        (&from, namespace),
        (&format!("group: \"\", kind: {to}"), target),
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_grant_is_for_the_denied_target_and_not_for_one_with_a_shorter_name() {
        let link = Link::broken("route", "RefNotPermitted", "may not use Service b/web-v2; more");
        let route = json!({"kind": "HTTPRoute", "metadata": {"namespace": "a"}});
        let references = ["web", "web-v2"].map(|name| json!({"namespace": "b", "name": name}));
        let command = build_reference_grant(&link, &route, "Service", references.iter()).unwrap();
        assert!(command.contains("a-to-web-v2"), "{command}");
    }
}
