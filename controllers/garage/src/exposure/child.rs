//! The child of a bucket, of either kind: its desired form, its live form and its removal. `plan` chooses among them.

use std::{fmt, sync::Arc};

use reconcile_kit::{Child, ChildPlan, Desired, ErrorClass, ReconcileError, children::plan::ApplyOptions};
use routewright_crds::{GarageBucket, PREFIX};
use serde_json::{Value, json};

use super::{
    ExposureKind,
    condition::recorded_kind,
    httproute, ingress,
    lookup::ExposureFacts,
    names::child_name,
    redirects::{HOSTS_SUFFIX, HTTPS_SUFFIX, PROBE_SUFFIX},
    resolved::{Parent, Redirect, Resolved, Via},
};
use crate::facts::metadata::{name_of, namespace_of};

/// Identifies the child that a bucket has or would have.
pub(super) struct ChildRef<'a> {
    pub kind: ExposureKind,
    /// Whether the bucket's status names this child.
    pub is_recorded: bool,
    namespace: &'a str,
    name: String,
    owner_uid: Option<&'a str>,
}

impl<'a> ChildRef<'a> {
    pub(super) fn new(kind: ExposureKind, bucket: &'a GarageBucket) -> Self {
        Self {
            kind,
            is_recorded: recorded_kind(bucket) == Some(kind),
            namespace: namespace_of(&bucket.metadata),
            name: child_name(name_of(&bucket.metadata)),
            owner_uid: bucket.metadata.uid.as_deref(),
        }
    }

    /// Returns the live child, if the bucket controls it.
    pub(super) fn find_owned(&self, facts: &dyn ExposureFacts) -> Option<Arc<Child>> {
        self.find_of_kind(self.kind, facts)
    }

    /// Lists the live child, and that of the other kind during a switch.
    pub(super) fn list_both_kinds(&self, facts: &dyn ExposureFacts) -> impl Iterator<Item = Arc<Child>> {
        let both = [self.kind, self.kind.other()].map(|kind| self.find_of_kind(kind, facts));
        both.into_iter().flatten()
    }

    fn find_of_kind(&self, kind: ExposureKind, facts: &dyn ExposureFacts) -> Option<Arc<Child>> {
        let child = facts.child(kind, self.namespace, &self.name)?;
        (child.controller()?.uid == self.owner_uid?).then_some(child)
    }

    /// Returns the bucket's live route whose name ends in `suffix`.
    pub(super) fn find_beside(&self, suffix: &str, facts: &dyn ExposureFacts) -> Option<Arc<Child>> {
        let route = Self {
            name: [&self.name, suffix].concat(),
            ..*self
        };
        route.find_owned(facts)
    }

    /// Lists the hostnames that the bucket's live route for other hostnames redirects.
    pub(super) fn list_redirected(&self, facts: &dyn ExposureFacts) -> Vec<String> {
        let live = self.find_beside(HOSTS_SUFFIX, facts);
        live.map_or_else(Vec::new, |live| hostnames_of(self.kind, &live))
    }

    /// Plans the removal of the bucket's probe, and of its redirects that are not `wanted`.
    pub(super) fn plan_surplus(self, wanted: &[Redirect], facts: &dyn ExposureFacts) -> Vec<ChildPlan> {
        self.plan_removals(&[HOSTS_SUFFIX, HTTPS_SUFFIX, PROBE_SUFFIX], wanted, facts)
    }

    pub(super) fn plan_probe_removal(self, facts: &dyn ExposureFacts) -> Vec<ChildPlan> {
        self.plan_removals(&[PROBE_SUFFIX], &[], facts)
    }

    fn plan_removals(
        mut self,
        suffixes: &[&str],
        wanted: &[Redirect],
        facts: &dyn ExposureFacts,
    ) -> Vec<ChildPlan> {
        let mut removals = Vec::new();
        let length = self.name.len();
        for suffix in suffixes.iter().filter(|_| self.kind == ExposureKind::HttpRoute) {
            self.name.replace_range(length.., suffix);
            let is_wanted = wanted.iter().any(|redirect| redirect.name == self.name);
            if !is_wanted && self.find_owned(facts).is_some() {
                removals.push(ChildPlan::Gone {
                    kind: self.kind.api(),
                    namespace: self.namespace.to_owned(),
                    name: self.name.clone(),
                    verify: false,
                });
            }
        }
        removals
    }

    /// Fails if the operator may not list the child's kind: waiting for a cache that never syncs would report nothing.
    pub(super) fn check_visible(&self, facts: &dyn ExposureFacts) -> Result<(), ReconcileError> {
        let Some(why) = facts.find_refusal(self.kind, self.namespace) else {
            return Ok(());
        };
        let message = format!("watch {self}: {why}");
        Err(ReconcileError::new(ErrorClass::Forbidden, message))
    }

    pub(super) fn plan_removal(&self, facts: &dyn ExposureFacts) -> Result<ChildPlan, ReconcileError> {
        self.check_visible(facts)?;
        Ok(ChildPlan::Gone {
            kind: self.kind.api(),
            namespace: self.namespace.to_owned(),
            name: self.name.clone(),
            // If the cache does not show a recorded child, another client may have stripped its labels.
            verify: self.is_recorded,
        })
    }
}

impl fmt::Display for ChildRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}/{}", self.kind.as_str(), self.namespace, self.name)
    }
}

/// Builds the child. The framework adds the owner reference and the operator's own labels.
pub(super) fn build_desired(resolved: &Resolved, owner_uid: &str) -> Desired {
    let mut options = ApplyOptions::default();
    let body = match &resolved.via {
        Via::Ingress(settings) => {
            options.tolerate = Some(ingress::tolerate_acme_solver);
            options.keep = Some(ingress::keep_acme_solver);
            options.whole = ingress::WHOLE;
            json!({ "spec": ingress::build_spec(resolved, settings) })
        }
        Via::HttpRoute(settings) => {
            options.whole = httproute::WHOLE;
            httproute::build_body(resolved, settings)
        }
    };
    let desired = describe_child(resolved, &resolved.name, body, options);
    if resolved.is_protected() {
        // A release without filters would write the route again, and open the site.
        return desired.fenced(PREFIX, owner_uid);
    }
    desired
}

pub(super) fn build_redirect(resolved: &Resolved, redirect: &Redirect) -> Desired {
    let body = json!({ "spec": httproute::build_redirect_spec(redirect) });
    describe_route(resolved, &redirect.name, body)
}

pub(super) fn build_probe(resolved: &Resolved, parents: &[Parent], owner_uid: &str) -> Desired {
    let body = httproute::build_probe_body(resolved, parents, &format!("/routewright-probe-{owner_uid}"));
    let mut probe = describe_route(resolved, &[&resolved.name, PROBE_SUFFIX].concat(), body);
    // external-dns would send visitors to a Gateway that does not serve them yet.
    let (key, value) = ("external-dns.alpha.kubernetes.io/controller", "none");
    probe.annotations.insert(key.to_owned(), value.to_owned());
    probe
}

fn describe_route(resolved: &Resolved, name: &str, body: Value) -> Desired {
    let options = ApplyOptions {
        whole: httproute::WHOLE,
        ..ApplyOptions::default()
    };
    describe_child(resolved, name, body, options)
}

/// Returns the end of a message about a child that stays.
pub(super) fn describe_serving(child: &ChildRef<'_>, hostnames: &[String]) -> String {
    format!("; until then {child} goes on serving {}", hostnames.join(", "))
}

fn describe_child(resolved: &Resolved, name: &str, body: Value, options: ApplyOptions) -> Desired {
    Desired {
        kind: resolved.kind().api(),
        namespace: resolved.namespace.clone(),
        name: name.to_owned(),
        labels: resolved.labels.clone(),
        annotations: resolved.annotations.clone(),
        body,
        options,
    }
}

/// The hostnames that a live child serves, each once.
pub(super) fn hostnames_of(kind: ExposureKind, child: &Child) -> Vec<String> {
    let spec = child.part("spec");
    let hosts = |list: Option<&Value>, host: fn(&Value) -> Option<&str>| -> Vec<String> {
        let entries = list.and_then(Value::as_array).into_iter().flatten();
        let mut found: Vec<String> = Vec::new();
        for host in entries.filter_map(host) {
            if !found.iter().any(|known| known == host) {
                found.push(host.to_owned());
            }
        }
        found
    };
    match kind {
        ExposureKind::Ingress => hosts(spec.get("rules"), |rule| rule.get("host").and_then(Value::as_str)),
        ExposureKind::HttpRoute => hosts(spec.get("hostnames"), Value::as_str),
    }
}
