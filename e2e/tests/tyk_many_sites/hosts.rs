//! The hosts of the scenario: their objects, their answers, and the edits.

use reqwest::Method;
use serde_json::{Value, json};

use super::browser::{Browser, DOMAIN, LISTENER, QUERY, expect_answer};
use crate::tyk_managed::route;

pub(super) const ISSUER: &str = "https://login.sites.test";
pub(super) const EDITS: usize = 20;
/// The header that an edited HTTPS route adds to its answers.
pub(super) const EDITION: &str = "x-edition";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Plain,
    Jwt,
    Garage,
    Mirror,
}

#[derive(Clone, Copy)]
pub(super) struct Host(pub(super) usize);

impl Host {
    /// Of 500 hosts, 20 have a JWT filter, 20 are sites in Garage, and 5 have a mirror.
    pub(super) fn kind(self) -> Kind {
        match (self.0 % 25, self.0 % 100) {
            (1, _) => Kind::Jwt,
            (24, _) => Kind::Garage,
            (_, 3) => Kind::Mirror,
            _ => Kind::Plain,
        }
    }

    pub(super) fn label(self) -> String {
        format!("site-{}", self.0)
    }

    pub(super) fn name(self) -> String {
        format!("{}{}.{DOMAIN}", "h".repeat(1 + self.0 % 20), self.0)
    }

    /// Whether the edit of this host changes its redirect, in place of its HTTPS route.
    pub(super) fn edits_redirect(self) -> bool {
        self.0 < EDITS && self.0 % 4 == 2
    }

    fn build_route(self, name: &str, listener: &str, rule: Value) -> Value {
        let mut route = route(name, listener, rule);
        route["spec"]["hostnames"] = json!([self.name()]);
        route
    }

    fn build_redirect(self, status: u16) -> Value {
        let filter =
            json!({"type": "RequestRedirect", "requestRedirect": {"scheme": "https", "statusCode": status}});
        self.build_route(
            &format!("to-https-{}", self.0),
            "http-80",
            json!({"filters": [filter]}),
        )
    }

    fn build_site(self, further: Option<Value>) -> Value {
        let echo = json!({"name": "echo", "port": 80});
        let reference =
            json!({"group": "routewright.dev", "kind": "AuthenticationFilter", "name": self.label()});
        let own = match self.kind() {
            Kind::Jwt => Some(json!({"type": "ExtensionRef", "extensionRef": reference})),
            Kind::Mirror => Some(json!({"type": "RequestMirror", "requestMirror": {"backendRef": echo}})),
            Kind::Plain | Kind::Garage => None,
        };
        let filters = Vec::from_iter(own.into_iter().chain(further));
        self.build_route(
            &self.label(),
            LISTENER,
            json!({"filters": filters, "backendRefs": [echo]}),
        )
    }

    /// The operator makes both routes of a site in Garage.
    pub(super) fn list_objects(self, jwks_uri: &str) -> Vec<Value> {
        let metadata = json!({"name": self.label()});
        if self.kind() == Kind::Garage {
            let [secure, plain] =
                [LISTENER, "http-80"].map(|name| json!([{"name": "public", "sectionName": name}]));
            let exposure = json!({
                "hostnames": [self.name()], "backendRef": {"name": "garage", "port": 3902},
                "gateway": {"parentRefs": secure, "httpsRedirect": {"parentRefs": plain}},
            });
            let spec = json!({"clusterRef": {"name": "garage"}, "website": {"enabled": true}, "websiteExposure": exposure});
            return vec![
                json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageBucket", "metadata": metadata, "spec": spec}),
            ];
        }
        let spec = json!({"jwt": {"issuer": ISSUER, "audiences": ["sites"], "jwksURI": jwks_uri}});
        let filter = json!({"apiVersion": "routewright.dev/v1alpha1", "kind": "AuthenticationFilter", "metadata": metadata, "spec": spec});
        let filter = (self.kind() == Kind::Jwt).then_some(filter);
        Vec::from_iter(
            filter
                .into_iter()
                .chain([self.build_site(None), self.build_redirect(301)]),
        )
    }

    /// Returns the route after its edit.
    pub(super) fn build_edited(self) -> Value {
        if self.edits_redirect() {
            return self.build_redirect(302);
        }
        let header = json!({"set": [{"name": EDITION, "value": "2"}]});
        self.build_site(Some(
            json!({"type": "ResponseHeaderModifier", "responseHeaderModifier": header}),
        ))
    }

    pub(super) async fn expect_redirect(self, browser: &Browser, statuses: &[u16]) -> Result<(), String> {
        let (host, path) = (self.name(), format!("/a%20b/{QUERY}"));
        let target = format!("https://{host}{path}");
        browser.expect_redirect(&host, &path, statuses, &target).await
    }

    /// Asks for the redirect and for the page, and for a protected page also without a token. Returns each outcome.
    pub(super) async fn visit(self, browser: &Browser, credential: &str) -> Vec<Result<(), String>> {
        let statuses: &[u16] = if self.edits_redirect() {
            &[301, 302]
        } else {
            &[301]
        };
        let mut outcomes = vec![self.expect_redirect(browser, statuses).await];
        let mut request = browser.build_secure(Method::GET, &self.name(), "/");
        if self.kind() == Kind::Jwt {
            outcomes.push(expect_answer(request.try_clone().unwrap(), 401, "").await);
            request = request.header("Authorization", credential);
        }
        // A page in Garage has its hostname, and the echo server repeats the request's.
        outcomes.push(expect_answer(request, 200, &format!("\"{}\"", self.name())).await);
        outcomes
    }
}
