//! Names the open rules that this version closes because another route demands authentication for their requests, so that a user
//! can correct them before an upgrade. The model of this program judges the routes, whatever version runs in the cluster. Pure.

use routewright_tyk::{Settings, access::demands::CLOSED_BY_DEMAND, objects::requires_authentication};

use crate::cli::{
    diagnosis::{extensions::list_if_relevant, link::Link},
    snapshot::{Snapshot, kinds},
    translate::{answer::answer, cluster::gather_input},
};

const SUBJECT: &str = "Open rules beside a demand";
const REMEDY: &str = "Before you upgrade, give the rule the AuthenticationFilter of the protected route, or redirect those paths. \
                      After the upgrade, a filter with anonymous opens it again.";

/// Checks the routes of `namespace`, or of all if it is empty. No finding is a failure.
pub(super) fn check_closures(snapshot: &Snapshot, namespace: &str) -> Vec<Link> {
    let lists = [kinds::ROUTE, kinds::GRPC_ROUTE].map(|kind| list_if_relevant(snapshot, kind, namespace));
    if !lists.into_iter().flatten().flatten().any(requires_authentication) {
        return Vec::new();
    }
    let input = gather_input(snapshot, namespace, &[]);
    if let Some(why) = input.unseen.first() {
        return vec![Link::unknown(SUBJECT, why)];
    }
    let scope = if input.settings.is_some() {
        ""
    } else {
        " without extensions; the operator's own are unknown"
    };
    let settings = input.settings.unwrap_or_else(|| Settings {
        has_policies: true,
        ..Settings::default()
    });
    let events = match answer(input.objects, &settings) {
        Ok(answer) => answer.events,
        Err(errors) => return vec![Link::unknown(SUBJECT, errors.join("; "))],
    };
    let closed = events
        .into_iter()
        .filter(|event| event.reason == CLOSED_BY_DEMAND);
    let mut links: Vec<Link> = closed
        .map(|event| Link::warning(event.object, "WouldClose", event.message).with_remedy(REMEDY))
        .collect();
    if links.is_empty() {
        links.push(Link::ok(SUBJECT, format!("this version closes none{scope}")));
    }
    links
}
