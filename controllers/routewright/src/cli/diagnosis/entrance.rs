//! Chooses the visits to the listeners of a Gateway or ListenerSet. Sends none.

use routewright_tyk::{model::intersect_hosts, objects::Key};
use serde_json::Value;

use super::{request::Request, visit::Visit};
use crate::cli::snapshot::Fields;

/// The place where a parent takes requests.
pub(super) struct Entrance<'a> {
    /// The Gateway or ListenerSet that has the listeners.
    pub(super) owner: &'a Value,
    /// Null if the user may not see the Gateway of a ListenerSet.
    pub(super) gateway: &'a Value,
    /// The specs of the selected listeners that work.
    pub(super) listeners: Vec<&'a Value>,
    /// The specs of the selected listeners that the chain reports as broken.
    pub(super) broken: Vec<&'a Value>,
    /// The GatewayClass, if the user may see it.
    pub(super) class: Option<&'a Value>,
}

pub(super) fn read_scheme(listener: &Value) -> String {
    listener.text("protocol").to_lowercase()
}

/// Returns the first address of a Gateway; may be empty.
pub(super) fn read_address(gateway: &Value) -> &str {
    let first = gateway.items("status.addresses").first();
    first.map_or("", |address| address.text("value"))
}

/// Keeps the items that pass a test, unless none does.
pub(super) fn prefer<T>(items: &mut Vec<T>, is_better: impl Fn(&T) -> bool) {
    if items.iter().any(&is_better) {
        items.retain(is_better);
    }
}

/// Lists the listeners of a Gateway or ListenerSet that can take the request, each with the rank of its hostname.
pub(super) fn list_listeners<'a>(owner: &'a Value, request: &Request) -> Vec<(&'a Value, usize)> {
    let has_scheme = |listener: &&Value| match &request.scheme {
        Some(scheme) => read_scheme(listener) == *scheme,
        None => matches!(listener.text("protocol"), "HTTP" | "HTTPS"),
    };
    let listeners = owner.items("spec.listeners").iter().filter(has_scheme);
    let mut found: Vec<_> = listeners
        .filter_map(|listener| Some((listener, request.rank_host(listener.text("hostname"))?)))
        .collect();
    // A load balancer or a forwarded port may stand in front, so another port counts if no listener has this one.
    prefer(&mut found, |(listener, _)| {
        listener.at("port").as_i64() == request.port
    });
    found
}

/// Returns the hosts that a listener shares with a hostname. An empty hostname means every host.
fn narrow_hostname<'a>(listener: &'a Value, hostname: &'a str) -> Option<&'a str> {
    match (listener.text("hostname"), hostname) {
        ("", only) | (only, "") => Some(only),
        (own, _) => intersect_hosts(hostname, own),
    }
}

/// Lists the host of the request, or else the hostnames of the route.
fn list_visited_hostnames<'a>(route: &'a Value, request: Option<&'a Request>) -> Vec<&'a str> {
    match (request, route.items("spec.hostnames")) {
        (Some(request), _) => vec![&request.host],
        (None, []) => vec![""],
        (None, names) => names.iter().filter_map(Value::as_str).collect(),
    }
}

/// Chooses a path that a plain GET should match.
fn choose_path(route: &Value) -> Option<&str> {
    let is_plain = |one: &&Value| {
        one.text_or("method", "GET") == "GET"
            && one.text("path.type") != "RegularExpression"
            && one.items("headers").is_empty()
            && one.items("queryParams").is_empty()
    };
    let mut rules = route.items("spec.rules").iter();
    rules.find_map(|rule| match rule.items("matches") {
        [] => Some("/"),
        matches => Some(matches.iter().find(is_plain)?.text_or("path.value", "/")),
    })
}

impl<'a> Entrance<'a> {
    /// Begins the entrance of a Gateway or ListenerSet, before any of its listeners is judged.
    pub(super) fn new(owner: &'a Value) -> Self {
        Self {
            owner,
            gateway: Default::default(),
            listeners: Vec::new(),
            broken: Vec::new(),
            class: None,
        }
    }

    /// Whether a listener would get requests for a hostname. On one port, the closest hostname takes them.
    fn takes_hostname(&self, listener: &Value, hostname: &str) -> bool {
        let shared = narrow_hostname(listener, hostname).zip(listener.at("port").as_i64());
        let closest = shared.and_then(|(hostname, port)| self.find_closest(hostname, port));
        closest.is_some_and(|closest| closest.text("hostname") == listener.text("hostname"))
    }

    /// Whether a URL arrives at a listener.
    pub(super) fn takes_url(&self, listener: &Value, url: &Request) -> bool {
        let mut possible = list_listeners(self.owner, url).into_iter();
        possible.any(|(one, _)| one == listener) && self.takes_hostname(listener, &url.host)
    }

    /// Whether a listener would get requests for a route; only those for one host if a request is given.
    pub(super) fn takes_route(&self, listener: &Value, route: &Value, request: Option<&Request>) -> bool {
        let mut hostnames = list_visited_hostnames(route, request).into_iter();
        self.has_routes(listener)
            && self.may_admit(listener, route)
            && hostnames.any(|hostname| self.takes_hostname(listener, hostname))
    }

    /// Whether a working or broken listener covers a hostname, with a scheme if one is given.
    pub(super) fn covers_hostname(&self, hostname: &str, scheme: Option<&str>) -> bool {
        self.listeners.iter().chain(&self.broken).any(|listener| {
            narrow_hostname(listener, hostname).is_some()
                && scheme.is_none_or(|scheme| read_scheme(listener) == scheme)
        })
    }

    /// Whether a listener has routes. Tyk neither opens a port nor loads a certificate without one.
    fn has_routes(&self, listener: &Value) -> bool {
        let mut statuses = self.owner.items("status.listeners").iter();
        !statuses.any(|one| one.text("name") == listener.text("name") && *one.at("attachedRoutes") == 0)
    }

    /// Whether `allowedRoutes` can admit a route. A selector counts as a match.
    fn may_admit(&self, listener: &Value, route: &Value) -> bool {
        let kinds = listener.items("allowedRoutes.kinds");
        let is_local = route.text("metadata.namespace") == self.owner.text("metadata.namespace");
        (is_local || listener.text_or("allowedRoutes.namespaces.from", "Same") != "Same")
            && (kinds.is_empty() || kinds.iter().any(|one| one.text("kind") == route.text("kind")))
    }

    /// Plans one handshake for each listener with routes.
    pub(super) fn plan_handshakes(&self) -> Vec<Visit<'a>> {
        let used = self.listeners.iter().filter(|listener| self.has_routes(listener));
        used.filter_map(|listener| self.plan_visit(listener, "", None))
            .collect()
    }

    /// Plans the user's request, or else one visit for each hostname of the route on each of its listeners.
    pub(super) fn plan_route(&self, route: &Value, request: Option<&Request>) -> Vec<Visit<'a>> {
        let mut listeners = self.listeners.clone();
        listeners.retain(|listener| request.is_none_or(|one| listener.at("port").as_i64() == one.port));
        prefer(&mut listeners, |listener| {
            self.has_routes(listener) && self.may_admit(listener, route)
        });
        let target = request.map_or_else(|| choose_path(route), |request| Some(&request.target));
        let target = target.filter(|_| route.text("kind") != "GRPCRoute");
        let mut visits = Vec::new();
        for hostname in list_visited_hostnames(route, request) {
            for visit in listeners
                .iter()
                .filter_map(|one| self.plan_visit(one, hostname, target))
            {
                if !visits.contains(&visit) {
                    visits.push(visit);
                }
            }
        }
        visits
    }

    fn plan_visit(&self, listener: &Value, hostname: &str, target: Option<&str>) -> Option<Visit<'a>> {
        let hostname = narrow_hostname(listener, hostname)?;
        let port = listener.at("port").as_i64()?;
        Some(Visit {
            address: Some(read_address(self.gateway)).filter(|address| !address.is_empty())?,
            scheme: Some(read_scheme(listener)).filter(|scheme| scheme == "http" || scheme == "https")?,
            hostname: hostname.to_owned(),
            port,
            target: target.map(str::to_owned),
            secrets: self.list_secrets(hostname, port),
            demands_certificate: self.demands_certificate(port),
        })
    }

    /// Finds the listener of a port that names a hostname most closely.
    fn find_closest(&self, hostname: &str, port: i64) -> Option<&'a Value> {
        let listeners = self.owner.items("spec.listeners").iter();
        let covering = listeners
            .filter(|one| *one.at("port") == port && narrow_hostname(one, hostname) == Some(hostname));
        covering.max_by_key(|one| (one.text("hostname") == hostname, one.text("hostname").len()))
    }

    /// Lists the Secrets of the listener that takes the handshake.
    fn list_secrets(&self, hostname: &str, port: i64) -> Vec<Key> {
        let closest = self.find_closest(hostname, port);
        let references = closest.unwrap_or_default().items("tls.certificateRefs").iter();
        references
            .filter(|reference| reference.text_or("kind", "Secret") == "Secret")
            .map(|reference| reference.target(self.owner.text("metadata.namespace")))
            .collect()
    }

    fn demands_certificate(&self, port: i64) -> bool {
        let frontend = self.gateway.at("spec.tls.frontend");
        let of_port = frontend
            .items("perPort")
            .iter()
            .find(|one| *one.at("port") == port);
        let validation = of_port.map_or(frontend.at("default.validation"), |one| one.at("tls.validation"));
        !validation.is_null() && validation.text("mode") != "AllowInsecureFallback"
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn plan(listeners: Value, route: Value) -> Vec<String> {
        let gateway = json!({"metadata": {"namespace": "a"}, "spec": {"listeners": listeners}, "status": {"addresses": [{"value": "10.0.0.1"}]}});
        let entrance = Entrance {
            gateway: &gateway,
            listeners: gateway.items("spec.listeners").iter().collect(),
            ..Entrance::new(&gateway)
        };
        let describe = |visit: Visit<'_>| {
            let secrets: String = visit.secrets.iter().map(|key| format!(" {key}")).collect();
            let target = visit.target.unwrap_or_default();
            format!(
                "{}://{}:{}{target}{secrets}",
                visit.scheme, visit.hostname, visit.port
            )
        };
        entrance
            .plan_route(&route, None)
            .into_iter()
            .map(describe)
            .collect()
    }

    #[test]
    fn the_probe_uses_a_host_of_the_listener_and_a_match_that_a_plain_get_meets() {
        let listeners = json!([{"protocol": "HTTPS", "port": 8443, "hostname": "*.shop.test"}]);
        let matches = json!([{"method": "POST", "path": {"value": "/pay"}}, {"path": {"value": "/list"}}]);
        for (hostnames, urls) in [
            (
                json!(["other.test", "a.shop.test"]),
                &["https://a.shop.test:8443/list"][..],
            ),
            (json!(["*.test"]), &["https://*.shop.test:8443/list"]),
            (json!([]), &["https://*.shop.test:8443/list"]),
            (json!(["other.test"]), &[]),
        ] {
            let route = json!({"spec": {"hostnames": hostnames, "rules": [{"matches": matches}]}});
            assert_eq!(plan(listeners.clone(), route), urls);
        }
        let only_post = json!({"spec": {"rules": [{"matches": [matches[0]]}]}});
        assert_eq!(plan(listeners, only_post), ["https://*.shop.test:8443"]);
    }

    #[test]
    fn each_host_expects_the_secret_of_its_closest_listener_and_a_closed_listener_is_left_out() {
        let secure = |hostname, secret| {
            json!({"protocol": "HTTPS", "port": 443, "hostname": hostname, "tls": {"certificateRefs": [{"name": secret}]},
                   "allowedRoutes": {"namespaces": {"from": "All"}}})
        };
        let listeners =
            json!([{"protocol": "HTTP", "port": 80}, secure("a.test", "own"), secure("*.test", "wide")]);
        let route = json!({"metadata": {"namespace": "b"}, "spec": {"hostnames": ["a.test", "b.test"], "rules": [{}]}});
        assert_eq!(
            plan(listeners, route),
            ["https://a.test:443/ a/own", "https://b.test:443/ a/wide"]
        );
    }
}
