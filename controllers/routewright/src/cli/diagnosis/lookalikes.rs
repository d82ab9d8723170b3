//! Separates the installations from Deployments that only have the operator's labels. Judges no installation.
//!
//! A tenant can copy every field of a Deployment, but cannot create a ClusterRoleBinding.

use serde_json::Value;

use super::{
    link::Link,
    operator::{Installation, NAME_LABEL, find_installations, select_installations},
};
use crate::cli::snapshot::{Fields, Gap, Snapshot, kinds};

/// Returns the installations, and a finding for each Deployment that is left out.
///
/// A Deployment is left out if no ClusterRoleBinding of the chart names its ServiceAccount, while one names that of
/// another Deployment. An only installation stays, because its bindings may be lost or written by hand.
pub fn separate_lookalikes(snapshot: &Snapshot) -> Result<(Vec<Installation<'_>>, Vec<Link>), Gap> {
    let found = find_installations(snapshot)?;
    if found.is_empty() {
        return Ok((found, Vec::new()));
    }
    let bindings = match snapshot.select(kinds::CLUSTER_ROLE_BINDING, "", (NAME_LABEL, ""), None) {
        Ok(bindings) => bindings,
        Err(Gap::Unread) => return Err(Gap::Unread),
        Err(gap) => {
            let note = (found.len() > 1).then(|| Link::unknown("Origin of the Deployments", gap));
            return Ok((found, note.into_iter().collect()));
        }
    };
    let is_bound = |one: &Installation<'_>| bindings.iter().any(|binding| is_binding_of(binding, one));
    let candidates = match found.iter().any(is_bound) {
        true => found.clone(),
        // A lookalike must not hide an installation with nameOverride.
        false => select_installations(snapshot, NAME_LABEL)?,
    };
    let bound: Vec<_> = candidates.into_iter().filter(is_bound).collect();
    if bound.is_empty() {
        return Ok((found, Vec::new()));
    }
    let unbound = found.iter().filter(|one| !is_bound(one));
    Ok((bound, unbound.map(report_unverified).collect()))
}

fn is_binding_of(binding: &Value, one: &Installation<'_>) -> bool {
    let read_name = |object: &Value| object.at("metadata.labels").get(NAME_LABEL).cloned();
    let mut subjects = binding.items("subjects").iter();
    read_name(binding) == read_name(one.deployment)
        && subjects
            .any(|subject| subject.text("kind") == "ServiceAccount" && subject.target("") == one.account())
}

fn report_unverified(one: &Installation<'_>) -> Link {
    let message = format!(
        "it has the operator's labels, but no ClusterRoleBinding of the chart names ServiceAccount {}; it is not checked",
        one.account()
    );
    Link::warning(one.deployment.title(), "Unverified", message).with_remedy(format!(
        "Find out who created it. If it is your installation, restore its ClusterRoleBinding, with the label {NAME_LABEL} of the Deployment."
    ))
}
