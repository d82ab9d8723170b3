//! Plans the APIs of a route that serve no request: they keep requests away from its other APIs, or shape handshakes. Used with extensions only.

use std::{collections::BTreeSet, sync::Arc};

use super::{
    isolation::{Door, Guard},
    plans::derive_plan,
    rule_match::name_on_port,
};
use crate::model::precedence::presences::Access;
use crate::{
    model::{
        precedence::{claims::Claimant, decision_lists::Contribution, place::Place},
        route::{
            draft::{Offer, certificates},
            parent::Parents,
        },
    },
    objects::HttpRoute,
    verdict::{
        ApiPlan,
        ranked::{Entrance, PathKind, PublicEntrance, Role, TykPort},
    },
};

/// Offers the guard that keeps a route away from the hostname of another listener.
pub(in crate::model) fn offer_guard(
    (host, Guard { parents, .. }): (&str, &Guard),
    frame: &ApiPlan,
    port: Option<TykPort>,
    site: &Arc<str>,
    claimant: &Arc<Claimant>,
) -> Offer {
    // Another spelling of the host must not get past the guard.
    let entrance = Entrance::Public(PublicEntrance {
        path: PathKind::Rest,
        port,
        is_any_case: true,
    });
    let mut guard = derive_plan(frame, &name_guard(port), entrance, Role::Guard);
    (guard.host, guard.certificates) = (Some(host.to_owned()), Vec::new());
    let contribution = Arc::new(build_contribution(site, host, claimant));
    Offer {
        contribution,
        parents: parents.iter().copied().collect(),
        claim: None,
        front: Some(guard),
    }
}

fn build_contribution(site: &Arc<str>, host: &str, claimant: &Arc<Claimant>) -> Contribution {
    Contribution {
        place: Place::new(site, Some(host), "/", PathKind::Rest),
        claimant: Arc::clone(claimant),
        position: (0, 0),
        specificity: Default::default(),
        branches: Vec::new(),
        is_conditional: false,
        has_selector: false,
        is_server_name: false,
        closure: None,
        access: Access::Harmless,
        restriction: None,
        pattern: None,
    }
}

/// Offers the API that spares the handshakes of a host the patterns of all other hosts. Tyk asks for no client certificate if a
/// domain equals the server name. So a port that asks has no such API, and neither has Tyk's main port, where others may ask.
pub(in crate::model) fn offer_server_name(
    frame: &ApiPlan,
    port: Option<TykPort>,
    site: &Arc<str>,
    claimant: &Arc<Claimant>,
    parents: &Parents,
) -> Option<Offer> {
    let host = frame.host.as_deref().filter(|host| !host.starts_with('*'))?;
    let number = port
        .filter(|port| port.is_secure && !port.has_client_guard())?
        .number;
    let contribution = Contribution {
        is_server_name: true,
        ..build_contribution(site, host, claimant)
    };
    let plan = derive_plan(
        frame,
        &name_server_name(port),
        Entrance::Internal,
        Role::ServerName(number),
    );
    Some(Offer {
        contribution: Arc::new(contribution),
        parents: Arc::clone(parents),
        claim: None,
        front: Some(plan),
    })
}

pub(in crate::model) fn name_server_name(port: Option<TykPort>) -> String {
    name_on_port("server-name", port)
}

pub(in crate::model) fn name_guard(port: Option<TykPort>) -> String {
    name_on_port("guard", port)
}

/// Returns the key of the guard that asks for client certificates and the parents that need it, if a door has one.
pub(in crate::model) fn name_client_guard(
    port: Option<TykPort>,
    door: &Door<'_>,
) -> Option<(String, Parents)> {
    let parents: BTreeSet<usize> = door.hosts.values().flatten().copied().collect();
    let is_needed = port.is_some_and(TykPort::has_client_guard) && !parents.is_empty();
    is_needed.then(|| (name_on_port("clients", port), parents.into_iter().collect()))
}

/// Plans the guard that demands client certificates. Each route has its own, so that the demand lasts as long as the route.
pub(in crate::model) fn plan_client_guard(
    route: &HttpRoute,
    (port, door): (Option<TykPort>, &Door<'_>),
    frame: &ApiPlan,
) -> Option<(ApiPlan, Parents)> {
    let (key, parents) = name_client_guard(port, door)?;
    let entrance = Entrance::Public(PublicEntrance {
        path: PathKind::Rest,
        port,
        is_any_case: false,
    });
    let role = Role::ClientGuard(door.find_authorities().cloned().unwrap_or_default());
    let of_hosts = certificates(route, door.listeners.iter().copied())
        .into_values()
        .flatten();
    let open = door
        .listeners
        .iter()
        .filter(|one| one.hostname.is_none() && door.hosts.contains_key(&None));
    let all: BTreeSet<_> = of_hosts
        .chain(open.flat_map(|one| one.certificates.clone()))
        .collect();
    let guard = ApiPlan {
        certificates: all
            .into_iter()
            .filter(|_| door.find_authorities().is_some())
            .collect(),
        ..derive_plan(frame, &key, entrance, role)
    };
    Some((guard, parents))
}
