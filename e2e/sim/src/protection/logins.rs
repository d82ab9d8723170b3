//! A route that gains and loses a login, also while it is paused, and the Gateway's consent to it. Draws and judges that route.

use serde_json::{Value, json};

use super::{DEMAND, NAMESPACE, RULES, rules::reaches};
use crate::{
    history::{Action, Target},
    oracle::Judgement,
    random::Random,
    world::World,
};

pub(super) const ROUTE: &str = "portal";
/// The backend's port for the login.
pub(super) const PORT: u16 = 8004;
/// The backend's port for a route without a login.
pub(super) const OPEN_PORT: u16 = 8005;
const LOGIN: &str = "routewright.dev/login-service";
const CONSENT: &str = "routewright.dev/allow-login-services";
const PAUSE: &str = "routewright.dev/reconcile";

/// Creates or edits the route, or changes the consent.
pub(super) fn draw_change(random: &mut Random) -> Vec<Action> {
    let user = "user";
    if random.chance(1, 4) {
        let target = Target::new("Gateway", NAMESPACE, "edge");
        let patch = json!({"metadata": {"annotations": {CONSENT: random.chance(3, 4).to_string()}}});
        return vec![Action::Edit { user, target, patch }];
    }
    // A slip leads to a port that `protection.open` watches all the time.
    let port = *random.pick(&[PORT, PORT, OPEN_PORT, RULES[0].1]);
    let login = (port != OPEN_PORT).then(|| format!("backend:{PORT}"));
    let spec = json!({"parentRefs": [{"name": "edge"}], "hostnames": ["portal.example.com"],
        "rules": [{"backendRefs": [{"name": "backend", "port": port}]}]});
    let annotations: Value = login.iter().map(|text| (LOGIN, text.as_str())).collect();
    let object = json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
        "metadata": {"namespace": NAMESPACE, "name": ROUTE, "annotations": annotations}, "spec": spec});
    let pause = random.chance(1, 3).then_some("paused");
    let patch = json!({"metadata": {"annotations": {LOGIN: login, PAUSE: pause}}, "spec": spec});
    let target = Target::new("HTTPRoute", NAMESPACE, ROUTE);
    // One of the two fails, depending on whether the route exists.
    vec![
        Action::Edit { user, target, patch },
        Action::Create { user, object },
    ]
}

/// Judges a quiet world: a route with a login leads nowhere else, and is served exactly if its Gateway allows that.
pub(super) fn judge_login(world: &World, documents: &[Value], judgement: &mut Judgement) {
    let route = world
        .server
        .get("HTTPRoute", NAMESPACE, ROUTE)
        .unwrap_or_default();
    let gateway = world.server.get("Gateway", NAMESPACE, "edge").unwrap_or_default();
    let (own, theirs) = (
        &route["metadata"]["annotations"],
        &gateway["metadata"]["annotations"],
    );
    if own[LOGIN].is_null() {
        return;
    }
    let is_due = route["spec"]["rules"][0]["backendRefs"][0]["port"] == PORT
        && (theirs[DEMAND] != "true" || theirs[CONSENT] == "true");
    let [is_served, is_open] = [PORT, OPEN_PORT].map(|port| documents.iter().any(|one| reaches(one, port)));
    let is_waiting = own[PAUSE] == "paused" && !is_served;
    judgement.check(
        "protection.login",
        ROUTE,
        !is_open && (is_served == is_due || is_waiting),
        format!("served: {is_due}, open: false"),
        format!("served: {is_served}, open: {is_open}"),
    );
}
