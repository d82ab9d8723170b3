//! A route without a demand beside each protected one. Its canary on `/a` must be closed while the protected route exists, and
//! its redirect needs the Gateway's shared API. Draws and judges those routes.

use serde_json::{Value, json};

use super::NAMESPACE;
use crate::{
    history::{Action, Target},
    oracle::Judgement,
    random::Random,
    world::World,
};

/// Begins the name of a neighbour, and is followed by that of the protected route.
pub(super) const PREFIX: &str = "beside-";
/// The canary's port of the backend.
pub(super) const PORT: u16 = 8003;

/// Lists the steps that make the platform ready for neighbours.
pub(super) fn prepare() -> [Action; 2] {
    let (user, metadata) = ("user", json!({"namespace": NAMESPACE, "name": "public"}));
    let object = json!({"apiVersion": "routewright.dev/v1alpha1", "kind": "AuthenticationFilter", "metadata": metadata, "spec": {"anonymous": {}}});
    let (target, patch) = (
        Target::new("OperatorContext", "tyk", "main"),
        json!({"spec": {"gateway": {"javascript": true}}}),
    );
    [
        Action::Create { user, object },
        Action::Edit { user, target, patch },
    ]
}

/// Creates, edits or deletes the neighbour of a route.
pub(super) fn draw_change(random: &mut Random, route: &str) -> Vec<Action> {
    let name = format!("{PREFIX}{route}");
    let (user, target) = ("user", Target::new("HTTPRoute", NAMESPACE, &name));
    if random.chance(1, 4) {
        return vec![Action::Delete { user, target }];
    }
    let reference = json!({"group": "routewright.dev", "kind": "AuthenticationFilter", "name": "public"});
    let filter = random
        .chance(1, 3)
        .then(|| json!({"type": "ExtensionRef", "extensionRef": reference}));
    let prefix = |path: &str| json!({"type": "PathPrefix", "value": path});
    let canary = json!({"matches": [{"path": prefix("/a"), "headers": [{"name": "X-Canary", "value": "1"}]}],
        "filters": Vec::from_iter(filter), "backendRefs": [{"name": "backend", "port": PORT}]});
    let redirect = json!({"matches": [{"path": prefix("/old")}], "filters": [{"type": "RequestRedirect", "requestRedirect": {"scheme": "https"}}]});
    let rules: Value = [canary]
        .into_iter()
        .chain(random.chance(1, 2).then_some(redirect))
        .collect();
    let spec = json!({"parentRefs": [{"name": "edge"}], "hostnames": [format!("{route}.example.com")], "rules": rules});
    let object = json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
        "metadata": {"namespace": NAMESPACE, "name": name}, "spec": spec});
    let patch = json!({"spec": spec});
    // One of the two fails, depending on whether the route exists.
    vec![
        Action::Edit { user, target, patch },
        Action::Create { user, object },
    ]
}

/// Whether a document answers 500, and only another API leads to it.
fn is_closed_leaf(document: &Value) -> bool {
    let settings = &document["x-tyk-api-gateway"];
    settings["info"]["state"]["internal"] == true
        && settings["info"]["versioning"].is_null()
        && settings["upstream"]["url"] == routewright_tyk::translate::UNRESOLVED
}

/// Judges a quiet world: exactly the open canaries beside a route are closed, and the shared API lasts as long as a redirect.
pub(super) fn judge_neighbours(world: &World, documents: &[Value], judgement: &mut Judgement) {
    let mut has_redirect = false;
    for route in world.server.list("HTTPRoute", NAMESPACE) {
        let name = route["metadata"]["name"].as_str().unwrap_or_default();
        let Some(protected) = name.strip_prefix(PREFIX) else {
            continue;
        };
        has_redirect |= !route["spec"]["rules"][1].is_null();
        let is_due = route["spec"]["rules"][0]["filters"][0].is_null()
            && world.server.get("HTTPRoute", NAMESPACE, protected).is_some();
        let mut own = documents
            .iter()
            .filter(|one| one["x-routewright-owner"]["route"]["name"] == name);
        let is_closed = own.any(is_closed_leaf);
        judgement.check("protection.closure", name, is_closed == is_due, is_due, is_closed);
    }
    let engines = documents
        .iter()
        .filter(|one| one.to_string().contains("virtualEndpoint"))
        .count();
    let wanted = usize::from(has_redirect);
    judgement.check(
        "protection.shared",
        "redirects",
        engines == wanted,
        wanted,
        engines,
    );
}
