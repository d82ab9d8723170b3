//! The edits that the page asks its reader to make by hand in the converted file.

use serde_json::{Value, json};

/// Moves the rules whose host and path are `listed` into routes of their own, with these annotations.
pub(super) fn separate_protected(objects: Vec<Value>, listed: &[&str], annotations: &Value) -> Vec<Value> {
    let (routes, mut edited): (Vec<_>, Vec<_>) = objects
        .into_iter()
        .partition(|object| object["kind"] == "HTTPRoute");
    for mut route in routes {
        let host = route["spec"]["hostnames"][0].as_str().unwrap();
        let rules = route["spec"]["rules"].as_array().unwrap().iter().cloned();
        let (protected, public): (Vec<_>, Vec<_>) = rules.partition(|rule| {
            let path = rule["matches"][0]["path"]["value"].as_str().unwrap();
            listed.contains(&format!("{host}{path}").as_str())
        });
        if !public.is_empty() {
            route["spec"]["rules"] = json!(public);
            edited.push(route.clone());
        }
        if !protected.is_empty() {
            route["spec"]["rules"] = json!(protected);
            route["metadata"]["name"] = json!(format!(
                "{}-protected",
                route["metadata"]["name"].as_str().unwrap()
            ));
            route["metadata"]["annotations"] = annotations.clone();
            edited.push(route);
        }
    }
    edited
}

/// Demands an API key wherever a route with these annotations has a backend.
pub(super) fn protect(objects: &mut Vec<Value>, annotations: &Value) {
    let reference = json!({"group": "routewright.dev", "kind": "AuthenticationFilter", "name": "keys"});
    let routes = objects
        .iter_mut()
        .filter(|object| object["metadata"]["annotations"] == *annotations);
    let rules = routes.flat_map(|route| route["spec"]["rules"].as_array_mut().unwrap());
    for rule in rules.filter(|rule| rule["backendRefs"].is_array()) {
        rule["filters"] = json!([{"type": "ExtensionRef", "extensionRef": reference}]);
    }
    objects.push(
        json!({"apiVersion": "routewright.dev/v1alpha1", "kind": "AuthenticationFilter",
        "metadata": {"name": "keys", "namespace": "shop"}, "spec": {"apiKey": {}}}),
    );
}
