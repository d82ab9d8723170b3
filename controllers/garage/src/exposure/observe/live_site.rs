//! The live children of one bucket. Only this file looks them up, so all steps of a reconcile see the same versions.

use std::{borrow::Cow, fmt, sync::Arc};

use reconcile_kit::{ErrorClass, ReconcileError, children::state::SettledChild};
use routewright_crds::GarageBucket;

use super::{live_child::LiveChild, lookup::ExposureFacts};
use crate::{
    exposure::{
        ExposureKind,
        httproute::redirects::{HOSTS_SUFFIX, HTTPS_SUFFIX, PROBE_SUFFIX},
        site::{condition::recorded_kind, hostname::list_distinct, names::child_name, selection::Selection},
    },
    facts::metadata::{name_of, namespace_of},
};

/// A website as the controller of one kind finds it. Displays as the name of its child: `Ingress ns/name`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LiveSite {
    pub kind: ExposureKind,
    pub namespace: String,
    /// The name that the child has or would have.
    pub name: String,
    /// Whether the bucket's status names the child.
    pub is_recorded: bool,
    /// The API server's message if it refuses to list the kind.
    refusal: Option<String>,
    pub child: Option<LiveChild>,
    /// The child of the other kind, during a switch.
    pub former: Option<LiveChild>,
    /// The route that redirects other hostnames.
    pub hosts_redirect: Option<LiveChild>,
    /// The route that redirects plain HTTP.
    pub https_redirect: Option<LiveChild>,
    pub probe: Option<LiveChild>,
}

impl LiveSite {
    /// Describes a website without children.
    pub(crate) fn empty(kind: ExposureKind, bucket: &GarageBucket) -> Self {
        Self {
            kind,
            namespace: namespace_of(&bucket.metadata).to_owned(),
            name: child_name(name_of(&bucket.metadata)),
            is_recorded: recorded_kind(bucket) == Some(kind),
            refusal: None,
            child: None,
            former: None,
            hosts_redirect: None,
            https_redirect: None,
            probe: None,
        }
    }

    /// Reads the children that the bucket controls.
    pub(crate) fn observe(kind: ExposureKind, bucket: &GarageBucket, facts: &dyn ExposureFacts) -> Self {
        let mut site = Self::empty(kind, bucket);
        site.refusal = facts.find_refusal(kind, &site.namespace);
        site.child = find_owned(kind, &site.name, bucket, facts);
        if Selection::of(bucket).kind == Some(kind) {
            site.former = find_owned(kind.other(), &site.name, bucket, facts);
        }
        if kind == ExposureKind::HttpRoute {
            let length = site.name.len();
            for (suffix, route) in [
                (HOSTS_SUFFIX, &mut site.hosts_redirect),
                (HTTPS_SUFFIX, &mut site.https_redirect),
                (PROBE_SUFFIX, &mut site.probe),
            ] {
                site.name.push_str(suffix);
                *route = find_owned(kind, &site.name, bucket, facts);
                site.name.truncate(length);
            }
        }
        site
    }

    /// Lists the child, and that of the other kind.
    pub(crate) fn list_both_kinds(&self) -> impl Iterator<Item = &LiveChild> {
        self.child.iter().chain(&self.former)
    }

    /// Lists the redirects and the probe.
    pub(crate) fn list_side_routes(&self) -> impl Iterator<Item = &LiveChild> {
        [&self.hosts_redirect, &self.https_redirect, &self.probe]
            .into_iter()
            .flatten()
    }

    /// Lists the hostnames that the child serves, and those that redirect to it.
    pub(crate) fn list_served_hostnames(&self) -> Vec<String> {
        let Some(child) = &self.child else {
            return Vec::new();
        };
        let redirected = self.hosts_redirect.iter().flat_map(LiveChild::hostnames);
        list_distinct(child.hostnames().iter().chain(redirected).map(String::as_str))
    }

    /// Returns a child as the framework has left it. The observed version is not decoded again.
    pub(crate) fn refresh(&self, settled: &SettledChild) -> Option<Cow<'_, LiveChild>> {
        let object = settled.live.as_ref()?;
        let mut observed = self.child.iter().chain(self.list_side_routes());
        Some(match observed.find(|live| Arc::ptr_eq(&live.object, object)) {
            Some(live) => Cow::Borrowed(live),
            None => Cow::Owned(LiveChild::new(self.kind, Arc::clone(object))),
        })
    }

    /// Fails if the operator may not list the child's kind: waiting for a cache that never syncs would report nothing.
    pub(crate) fn check_visible(&self) -> Result<(), ReconcileError> {
        match &self.refusal {
            Some(why) => Err(ReconcileError::new(
                ErrorClass::Forbidden,
                format!("watch {self}: {why}"),
            )),
            None => Ok(()),
        }
    }
}

fn find_owned(
    kind: ExposureKind,
    name: &str,
    bucket: &GarageBucket,
    facts: &dyn ExposureFacts,
) -> Option<LiveChild> {
    let object = facts.child(kind, namespace_of(&bucket.metadata), name)?;
    if object.controller()?.uid != bucket.metadata.uid.as_deref()? {
        return None;
    }
    Some(LiveChild::new(kind, object))
}

impl fmt::Display for LiveSite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}/{}", self.kind.as_str(), self.namespace, self.name)
    }
}
