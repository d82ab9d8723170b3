//! AuthenticationFilters, the demand for authentication and faulty first definitions, from manifests to requests, with the whole
//! operator.

use std::net::SocketAddr;

use rcgen::{KeyPair, PKCS_RSA_SHA256};
use serde_json::{Value, json};

use super::{
    access::{build, build_policy, build_rules},
    operated::{Operated, await_text, on_each_tyk},
    pages::read_section,
    pages_beyond_routes::{publish_key, sign_token},
    site::{Cluster, context, route, yaml},
    wire::{self, Answer},
};
use crate::tyk_objects;

pub(super) const DEMAND: &str = "routewright.dev/require-authentication";
pub(super) const KEYS: &str = "{components: {securitySchemes: {key: {type: apiKey, in: header, name: Authorization}}}, security: [{key: []}],
    x-tyk-api-gateway: {server: {authentication: {enabled: true, securitySchemes: {key: {enabled: true}}}}}}";
const LIMIT_ONLY: &str = "{x-tyk-api-gateway: {upstream: {rateLimit: {enabled: true, rate: 1000, per: 1s}}}}";

pub(super) fn build_filter(key: &str, spec: Value) -> Value {
    let mut filter = build("AuthenticationFilter", key, spec);
    filter["apiVersion"] = json!("routewright.dev/v1alpha1");
    filter
}

pub(super) fn name_filter(name: &str) -> Value {
    let reference = json!({"group": "routewright.dev", "kind": "AuthenticationFilter", "name": name});
    json!([{"type": "ExtensionRef", "extensionRef": reference}])
}

pub(super) fn build_definition(key: &str, kind: &str, target: &str) -> Value {
    let (_, name) = key.split_once('/').unwrap();
    let spec = json!({"tykOAS": {"configmapRef": {"name": name, "keyName": "oas"}},
        "targetRefs": [{"group": "gateway.networking.k8s.io", "kind": kind, "name": target}]});
    build("TykOasApiDefinition", key, spec)
}

pub(super) fn build_config_map(key: &str, document: &Value) -> Value {
    let (namespace, name) = key.split_once('/').unwrap();
    let metadata = json!({"namespace": namespace, "name": name});
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"oas": document.to_string()}})
}

/// An issuer whose keys Tyk can fetch.
pub(super) struct Issuer {
    pub(super) key: KeyPair,
    pub(super) url: String,
}

impl Issuer {
    pub(super) fn new() -> Self {
        let key = KeyPair::generate_for(&PKCS_RSA_SHA256).unwrap();
        let url = publish_key(&key);
        Self { key, url }
    }

    pub(super) fn build_spec(&self, more: &str) -> Value {
        let mut jwt = yaml(more);
        (jwt["issuer"], jwt["audiences"]) = (json!("https://login.example.com"), json!(["shop"]));
        jwt["jwksURI"] = json!(self.url);
        json!({"jwt": jwt})
    }

    pub(super) fn sign(&self, more: &str) -> String {
        let mut claims =
            yaml("{iss: 'https://login.example.com', aud: shop, azp: shop-web, sub: ada, exp: 4000000000}");
        claims
            .as_object_mut()
            .unwrap()
            .extend(yaml(more).as_object().unwrap().clone());
        sign_token(&self.key, &claims)
    }
}

impl Operated {
    pub(super) fn add_rules(&self, name: &str, rules: Value) {
        let mut route = tyk_objects::route_named(name, "shop.test", &[]);
        route["spec"]["rules"] = rules;
        self.server.create(route);
    }

    pub(super) fn get_path(&self, path: &str, headers: &[(&str, &str)]) -> Answer {
        let port = if self.extensions.is_empty() {
            self.address().port()
        } else {
            self.http
        };
        let headers = [&[("Host", "shop.test")], headers].concat();
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        await_text("true", || {
            std::net::TcpStream::connect(address).is_ok().to_string()
        });
        wire::send(address, "GET", path, &headers, b"")
    }

    #[track_caller]
    pub(super) fn await_anonymous(&self, path: &str, wanted: u16) {
        await_text(&wanted.to_string(), || {
            self.get_path(path, &[]).status.to_string()
        });
    }

    #[track_caller]
    pub(super) fn await_warning(&self, reason: &str, kind: &str, part: &str) {
        await_text("true", || {
            let events = self.server.list("Event", "shop");
            let mut warnings = events
                .iter()
                .filter(|event| event["type"] == "Warning" && event["reason"] == reason);
            warnings
                .any(|event| event["regarding"]["kind"] == kind && event["note"].to_string().contains(part))
                .to_string()
        });
    }

    /// Waits until a condition of a route has `reason: message` like this, for the present generation.
    #[track_caller]
    pub(super) fn await_condition(&self, name: &str, type_: &str, start: &str) {
        await_text(start, || {
            let route = self.server.get("HTTPRoute", "shop", name).unwrap();
            let mut all = route["status"]["parents"][0]["conditions"]
                .as_array()
                .into_iter()
                .flatten();
            let found = all.find(|one| {
                one["type"] == type_ && one["observedGeneration"] == route["metadata"]["generation"]
            });
            found.map_or(route["status"].to_string(), |one| {
                format!("{}: {}", one["reason"], one["message"]).replace('"', "")
            })
        });
    }

    pub(super) fn pause(&self, name: &str) {
        self.annotate(
            "Gateway",
            "infra/edge",
            json!({"routewright.dev/allow-pause": "true"}),
        );
        self.annotate(
            "HTTPRoute",
            &format!("shop/{name}"),
            json!({"routewright.dev/reconcile": "paused"}),
        );
        self.await_condition(name, "Accepted", "Paused");
    }

    pub(super) fn annotate(&self, kind: &str, key: &str, annotations: Value) {
        let (namespace, name) = key.split_once('/').unwrap();
        self.server.edit(
            kind,
            namespace,
            name,
            json!({"metadata": {"annotations": annotations}}),
        );
    }
}

/// Runs a story with all extensions and with none, on each Tyk.
pub(super) fn with_each_planner(story: impl Fn(&mut Operated)) {
    for extensions in ["all", ""] {
        on_each_tyk(&json!({}), |site| {
            println!("with the extensions {extensions:?}");
            site.stop();
            site.extensions = extensions;
            site.start();
            story(site);
        });
    }
}

#[test]
fn the_filter_of_the_manual_protects_one_rule_and_closes_it_while_it_is_missing_or_invalid() {
    let issuer = Issuer::new();
    let page =
        read_section("authentication", "Demand a JWT").replace("https://login.example.com/keys", &issuer.url);
    let (_, block) = page.split_once("```yaml\n").unwrap();
    let (filter, route) = block.split_once("```").unwrap().0.split_once("---\n").unwrap();
    assert!(filter.lines().count() <= 15);
    let rules = yaml(&route.replace("name: web", "name: echo"))["spec"]["rules"].clone();
    with_each_planner(|site| {
        site.add_rules("shop", rules.clone());
        site.await_condition(
            "shop",
            "ResolvedRefs",
            "FilterNotFound: spec.rules[0].filters: AuthenticationFilter shop/login",
        );
        assert_eq!(
            ["/api", "/health"].map(|path| site.get_path(path, &[]).status),
            [500, 200]
        );
        site.server.create(yaml(filter));
        let demands = "Enforced: rule 0: a JWT (AuthenticationFilter shop/login); rule 1: nothing";
        site.await_condition("shop", "routewright.dev/Authentication", demands);
        let ask = |claims: &str| {
            let headers = [
                ("Authorization", &*issuer.sign(claims)),
                ("X-User", "root"),
                ("X_User", "root"),
            ];
            site.get_path("/api", &headers)
        };
        let got = ask("{}").echo()["headers"].clone();
        assert_eq!(got["x-user"], "ada");
        assert!(got["x_user"].is_null() && got["authorization"].is_null(), "{got}");
        assert_eq!(
            ["{aud: bank}", "{iss: other}", "{exp: 1}"].map(|claims| ask(claims).status),
            [401; 3]
        );
        assert_eq!(
            ["/api", "/health"].map(|path| site.get_path(path, &[]).status),
            [401, 200]
        );
        site.server.edit(
            "AuthenticationFilter",
            "shop",
            "login",
            yaml("{spec: {jwt: {requiredClaim: [{name: email}]}}}"),
        );
        site.await_condition("shop", "ResolvedRefs", "InvalidFilter");
        site.await_ready(
            "AuthenticationFilter",
            "shop/login",
            "InvalidFilter: spec.jwt.requiredClaim: is unknown",
        );
        assert_eq!(ask("{}").status, 500);
        assert_eq!(site.list_policies(), [Value::Null; 0]);
    });
}

#[test]
fn each_route_counts_a_subject_for_itself_and_takes_its_policy_along() {
    let issuer = Issuer::new();
    on_each_tyk(&json!({}), |site| {
        site.server.create(build_filter(
            "shop/login",
            issuer.build_spec("{limit: {rate: 2, per: 3600}}"),
        ));
        for name in ["a", "b"] {
            let mut rules = build_rules(&[&format!("/{name}")]);
            rules[0]["filters"] = name_filter("login");
            site.add_rules(name, rules);
            site.await_condition(name, "Accepted", "Accepted");
        }
        let ask = |(path, claims): (&str, &str)| {
            site.get_path(path, &[("Authorization", &issuer.sign(claims))])
                .status
        };
        let ada = ("/a", "{}");
        assert_eq!(
            [ada, ada, ada, ("/b", "{}"), ("/a", "{sub: bob}")].map(ask),
            [200, 200, 429, 200, 200]
        );
        // The annotation must lead the next operator to the policies.
        site.stop();
        for name in ["a", "b"] {
            site.server.delete("HTTPRoute", "shop", name);
        }
        site.start();
        for name in ["a", "b"] {
            site.await_gone("HTTPRoute", name);
        }
        assert_eq!(site.list_policies(), [Value::Null; 0]);
    });
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn scopes_and_claims_admit_only_whole_values_and_a_missing_claim_cannot_be_forged() {
    let issuer = Issuer::new();
    let given = crate::tyk_gateway::Given::to_start().unwrap();
    let site = Operated::begin(Some(&given), &json!({}));
    let spec = issuer.build_spec(
        "{scopes: {anyOf: [read]}, claimsToHeaders: [{claim: team, header: X-Team}], requiredClaims:
          [{name: email}, {name: verified, oneOf: ['true']}, {name: realm.roles, contains: [admin]}]}",
    );
    site.server.create(build_filter("shop/login", spec));
    let mut rules = build_rules(&["/"]);
    rules[0]["filters"] = name_filter("login");
    site.add_rules("shop", rules);
    site.await_condition("shop", "Accepted", "Accepted");
    let ask = |change: &str| {
        let mut claims =
            yaml("{scope: openid read, email: a, verified: true, realm: {roles: [user, admin]}}");
        claims
            .as_object_mut()
            .unwrap()
            .extend(yaml(change).as_object().unwrap().clone());
        claims
            .as_object_mut()
            .unwrap()
            .retain(|_, value| !value.is_null());
        site.get_path(
            "/",
            &[
                ("Authorization", &issuer.sign(&claims.to_string())),
                ("X-Team", "root"),
            ],
        )
    };
    assert_eq!(
        ask("{}").echo()["headers"]["x-team"].as_str().unwrap_or_default(),
        ""
    );
    for (change, status) in [
        ("{scope: null, scp: [read]}", 200),
        ("{scope: unread}", 403),
        ("{scope: null}", 403),
        ("{scope: null, sub: new}", 403),
        ("{email: null}", 403),
        ("{verified: false}", 403),
        ("{realm: {roles: [no-admin]}}", 403),
        ("{realm: {roles: no-admin}}", 403),
        ("{}", 200),
    ] {
        assert_eq!(ask(change).status, status, "{change}");
    }
}

#[test]
fn a_filter_for_keys_names_the_owner_and_replaces_the_authentication_of_a_definition() {
    with_each_planner(|site| {
        let mut document = yaml(KEYS);
        document["x-tyk-api-gateway"]["middleware"] =
            yaml("{global: {transformRequestHeaders: {enabled: true, add: [{name: X-Edge, value: tyk}]}}}");
        site.server.create(build_config_map("shop/own", &document));
        site.server
            .create(build_definition("shop/own", "HTTPRoute", "shop"));
        site.server.create(build_filter(
            "shop/keys",
            yaml("{apiKey: {header: X-Key, ownerHeader: X-Client}}"),
        ));
        let mut rules = build_rules(&["/filter", "/definition"]);
        rules[0]["filters"] = name_filter("keys");
        site.add_rules("shop", rules);
        site.server.create(build_policy("shop/gold", &["shop"]));
        let key = site.add_generated("ada");
        let got = site
            .get_path("/filter", &[("X-Key", &key), ("X-Client", "root")])
            .echo()["headers"]
            .clone();
        assert_eq!(
            [&got["x-client"], &got["x-edge"], &got["x-key"]],
            [&json!("shop/ada"), &json!("tyk"), &Value::Null]
        );
        let statuses =
            ["/filter", "/definition"].map(|path| site.get_path(path, &[("Authorization", &key)]).status);
        assert_eq!(statuses, [401, 200]);
    });
}

#[test]
fn a_first_definition_that_cannot_be_read_closes_its_route_and_a_later_fault_does_not() {
    with_each_planner(|site| {
        site.add_rules("home", build_rules(&["/"]));
        site.add_rules("old", build_rules(&["/old"]));
        site.await_condition("old", "Accepted", "Accepted");
        for name in ["old", "new"] {
            site.server
                .create(build_definition(&format!("shop/{name}"), "HTTPRoute", name));
        }
        site.await_condition("old", "Accepted", "BaseDocumentUnresolved");
        site.add_rules("new", build_rules(&["/new"]));
        for (name, document, status) in [("old", KEYS, 401), ("new", LIMIT_ONLY, 200)] {
            let path = format!("/{name}");
            site.await_condition(name, "Accepted", "BaseDocumentUnresolved");
            let closed = site.get_path(&path, &[]).status;
            assert!(
                closed == 500 || (closed == 404 && name == "new"),
                "{name}: {closed}"
            );
            site.server
                .create(build_config_map(&format!("shop/{name}"), &yaml(document)));
            site.await_condition(name, "Accepted", "Accepted");
            // The last good document stays, also for an operator that has never seen it.
            site.stop();
            site.server.delete("ConfigMap", "shop", name);
            assert_eq!(
                site.get_path(&path, &[]).status,
                status,
                "{name}, without an operator"
            );
            site.start();
            site.await_condition(name, "Accepted", "BaseDocumentUnresolved");
            assert_eq!(site.get_path(&path, &[]).status, status, "{name}");
        }
        // Another definition is a first one again.
        site.server
            .create(build_definition("shop/next", "HTTPRoute", "new"));
        site.server.delete("TykOasApiDefinition", "shop", "new");
        site.await_anonymous("/new", 500);
        assert_eq!(site.get_path("/", &[]).status, 200);
    });
}

#[test]
fn a_first_definition_that_tyk_refuses_closes_its_route() {
    with_each_planner(|site| {
        site.add_rules("shop", build_rules(&["/"]));
        site.await_condition("shop", "Accepted", "Accepted");
        let mut document = yaml(KEYS);
        // Only Tyk refuses an unknown key at the root.
        document["colour"] = json!("blue");
        site.server.create(build_config_map("shop/own", &document));
        site.server
            .create(build_definition("shop/own", "HTTPRoute", "shop"));
        site.await_condition("shop", "Accepted", "TranslationFailed");
        assert_eq!(site.get_path("/", &[]).status, 500);
        site.await_warning("PathsClosed", "HTTPRoute", "answers 500");
        site.server.edit(
            "ConfigMap",
            "shop",
            "own",
            json!({"data": {"oas": yaml(KEYS).to_string()}}),
        );
        site.await_anonymous("/", 401);
    });
}

#[test]
fn an_edit_that_is_invalid_or_that_tyk_refuses_keeps_the_last_good_documents() {
    with_each_planner(|site| {
        site.server.create(build_config_map("shop/own", &yaml(KEYS)));
        site.server
            .create(build_definition("shop/own", "HTTPRoute", "shop"));
        site.add_rules("shop", build_rules(&["/"]));
        site.await_anonymous("/", 401);
        let mut refused = yaml(KEYS);
        refused["colour"] = json!("blue");
        for (text, reason) in [
            ("{".to_owned(), "BaseDocumentInvalid"),
            (refused.to_string(), "TranslationFailed"),
        ] {
            site.server
                .edit("ConfigMap", "shop", "own", json!({"data": {"oas": text}}));
            site.await_condition("shop", "Accepted", reason);
            assert_eq!(site.get_path("/", &[]).status, 401, "{reason}");
        }
    });
}

#[test]
fn the_demand_of_a_gateway_closes_open_rules_also_of_a_paused_route_and_spares_acme_challenges() {
    const CHALLENGE: &str = "/.well-known/acme-challenge/token-1";
    on_each_tyk(&json!({}), |site| {
        let mut solver = build_rules(&[CHALLENGE]);
        solver[0]["matches"][0]["path"]["type"] = json!("Exact");
        site.add_rules("solver", solver);
        site.add_rules("app", build_rules(&["/"]));
        site.add_rules("paused", build_rules(&["/paused"]));
        for name in ["solver", "app", "paused"] {
            site.await_condition(name, "Accepted", "Accepted");
        }
        site.pause("paused");
        site.annotate("Gateway", "infra/edge", json!({DEMAND: "true"}));
        for path in ["/", "/paused", CHALLENGE] {
            site.await_anonymous(path, 500);
        }
        site.annotate(
            "Gateway",
            "infra/edge",
            json!({"routewright.dev/allow-acme-challenges": "true"}),
        );
        site.server.create(build_config_map("infra/all", &yaml(KEYS)));
        site.server
            .create(build_definition("infra/all", "Gateway", "edge"));
        site.await_anonymous("/", 401);
        site.await_anonymous(CHALLENGE, 200);
        site.await_condition("paused", "Accepted", "Paused");
        let others = [
            "/paused",
            "/.well-known/acme-challenge/other",
            "/.well-known/acme-challenge/token-1/x",
        ];
        assert_eq!(
            others.map(|path| site.get_path(path, &[]).status),
            [500, 401, 401]
        );
    });
}

/// Returns the conditions of a route with these rules and annotations, beside the filter `keys`.
fn judge(cluster: &mut Cluster, rules: &str, annotations: Value) -> String {
    let filter = name_filter("keys").to_string();
    let rules = yaml(
        &rules
            .replace("FILTER", &filter)
            .replace("WEB", "[{name: web, port: 80}]"),
    );
    let mut route = route("shop/shop", 1, json!({"rules": rules}));
    route["metadata"]["annotations"] = annotations;
    cluster.set([route, build_filter("shop/keys", yaml("{apiKey: {}}"))]);
    cluster.assert_equal_to_scratch();
    cluster.conditions("shop/shop")
}

#[test]
fn the_status_tells_what_each_rule_demands_and_why_it_is_closed() {
    let two = "[{matches: [{path: {value: /a}}], filters: FILTER, backendRefs: WEB}, {matches: [{path: {value: /b}}], backendRefs: WEB}]";
    let shared = "[{matches: [{method: POST}], filters: FILTER, backendRefs: WEB}, {backendRefs: WEB}, {matches: [{path: {value: /b}}], backendRefs: WEB}]";
    let redirect = "[{filters: [{type: RequestRedirect, requestRedirect: {hostname: b.test, path: {type: ReplaceFullPath, replaceFullPath: /new}}}]}]";
    let wrong_kind =
        "[{type: ExtensionRef, extensionRef: {group: routewright.dev, kind: Authentication, name: keys}}]";
    let equal = shared.replace("matches: [{method: POST}], ", "");
    let clash = "rule 0: closed; rule 1: closed; rule 2: nothing";
    for (extensions, on_one_path) in [
        ("all", "shop/keys); rule 1: nothing; rule 2: nothing"),
        ("", clash),
    ] {
        for (rules, annotations, wanted) in [
            (
                two,
                json!({}),
                "rule 0: a key (AuthenticationFilter shop/keys); rule 1: nothing",
            ),
            (two, json!({DEMAND: "false"}), "rule 1: nothing"),
            (two, json!({DEMAND: "true"}), "rule 1: closed"),
            (two, json!({DEMAND: "ture"}), "rule 1: closed"),
            (
                two,
                json!({"routewright.dev/require-authentification": "true"}),
                "rule 1: closed",
            ),
            (
                two,
                json!({"routewright.dev/require-auth": "true"}),
                "rule 1: closed",
            ),
            (
                two,
                json!({"routewright.io/authentication-required": "yes"}),
                "rule 1: closed",
            ),
            (
                two,
                json!({"example.com/require-authentication": "true"}),
                "rule 1: nothing",
            ),
            (
                &two.replace("FILTER", wrong_kind),
                json!({}),
                "rule 0: closed; rule 1: nothing",
            ),
            (shared, json!({}), on_one_path),
            (&equal, json!({}), clash),
            (
                &equal,
                json!({}),
                "spec.rules[1] has path / too, and another authentication",
            ),
            (redirect, json!({DEMAND: "true"}), "Accepted=Accepted"),
        ] {
            let found = judge(&mut Cluster::new(extensions), rules, annotations);
            assert!(found.contains(wanted), "{wanted} is not in {found}");
        }
    }
    let mut dashboard = context(json!({}));
    (dashboard["spec"]["env"]["mode"], dashboard["spec"]["env"]["org"]) = (json!("pro"), json!("o1"));
    let mut cluster = Cluster::new("");
    cluster.set([dashboard]);
    assert!(judge(&mut cluster, two, json!({})).contains("needs an open-source gateway"));
}

#[test]
fn the_definition_of_a_shared_gateway_names_the_policy_beside_each_route() {
    let document = yaml(
        "{components: {securitySchemes: {t: {type: http, scheme: bearer, bearerFormat: JWT}}}, security: [{t: []}],
          x-tyk-api-gateway: {server: {authentication: {enabled: true, securitySchemes: {t: {enabled: true,
            header: {enabled: true, name: Authorization}, signingMethod: rsa, jwksURIs: [{url: 'https://login.test/keys'}]}}}}}}",
    );
    let mut definition = build_definition("infra/all", "Gateway", "edge");
    definition["spec"]["jwtAuth"] = yaml("{defaultPoliciesRef: [{name: users}]}");
    let mut cluster = Cluster::new("all");
    cluster.set([definition, build_config_map("infra/all", &document)]);
    for namespace in ["red", "blue"] {
        let key = format!("{namespace}/app");
        cluster.set([route(
            &key,
            1,
            json!({"hostnames": [format!("{namespace}.test")]}),
        )]);
        let document = cluster.verdict(&key).apis[0]
            .base
            .as_ref()
            .unwrap()
            .document
            .value();
        let policy = routewright_tyk::objects::Key::new(namespace, "users");
        let wanted = routewright_tyk::access::policy::identify_jwt_policy(&policy);
        assert_eq!(
            routewright_tyk::access::authentication::list_jwt_policies(&document),
            [wanted]
        );
    }
}

#[test]
fn a_protected_rule_that_an_open_expression_of_its_route_hides_is_bypassed() {
    let rules = "[{matches: [{path: {type: RegularExpression, value: '(?i)/.*'}}], backendRefs: WEB},
        {matches: [{path: {type: RegularExpression, value: '(?i)/api'}}], filters: FILTER, backendRefs: WEB}]";
    let found = judge(&mut Cluster::new("all"), rules, json!({}));
    assert!(
        found.contains("Authentication=Bypassed: rule 0: nothing; rule 1: dropped; GET "),
        "{found}"
    );
}
