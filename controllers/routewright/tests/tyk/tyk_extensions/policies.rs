//! The limits of SecurityPolicies hold as written, also through edits, refusals and an upgrade, with the whole operator.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use serde_json::{Value, json};

use super::{
    access::{ask, build, build_policy, build_rules},
    operated::{Operated, SECRET, await_text, on_each_tyk},
    site::{service, yaml},
    wire::{self, Echo},
};
use crate::{skip, tyk_gateway::Given};

/// A period whose fixed window does not end during a test.
const LONG: u64 = 1_000_000_000;

impl Operated {
    #[track_caller]
    fn add_policy(&self, key: &str, routes: &[&str], mut spec: Value) {
        spec["access_rights_array"] = build_policy(key, routes)["spec"]["access_rights_array"].take();
        self.server.create(build("SecurityPolicy", key, spec));
        self.await_ready("SecurityPolicy", key, "Ready:");
    }

    #[track_caller]
    pub(super) fn edit_policy(&self, name: &str, spec: Value, start: &str) {
        self.server
            .edit("SecurityPolicy", "shop", name, json!({"spec": spec}));
        self.await_ready("SecurityPolicy", &format!("shop/{name}"), start);
    }

    #[track_caller]
    fn edit_key(&self, policies: &[&str], start: &str) {
        let policies: Value = policies.iter().map(|name| json!({"name": name})).collect();
        self.server.edit(
            "TykSession",
            "shop",
            "ada",
            json!({"spec": {"policies": policies}}),
        );
        self.await_ready("TykSession", "shop/ada", start);
    }

    /// Like [`Self::open_shop`], with limits.
    fn open_limited(&self, limits: Value) -> String {
        self.protect_with_keys("shop/keys");
        self.add_policy("shop/gold", &["keys"], limits);
        self.add_generated("ada")
    }

    fn spend<const N: usize>(&self, route: &str, credential: &str) -> [u16; N] {
        [(); N].map(|()| ask(self.http, &format!("{route}.test/a"), credential))
    }

    /// Waits until `reason: message` of ResolvedRefs of `shop/tokens` has this reason and this part.
    #[track_caller]
    fn await_resolved(&self, reason: &str, part: &str) {
        await_text(&format!("{reason} true"), || {
            let route = self.server.get("HTTPRoute", "shop", "tokens").unwrap();
            let mut conditions = route["status"]["parents"][0]["conditions"]
                .as_array()
                .into_iter()
                .flatten();
            let found = conditions
                .find(|one| one["type"] == "ResolvedRefs")
                .cloned()
                .unwrap_or_default();
            format!(
                "{} {} {found}",
                found["reason"].as_str().unwrap_or_default(),
                found.to_string().contains(part)
            )
        });
    }

    /// Replaces the scheme in the document of a route in `shop`, and the policies of its definition.
    fn edit_scheme(&self, name: &str, declared: Option<Value>, edit: impl Fn(&mut Value), policies: &[&str]) {
        let map = self.server.get("ConfigMap", "shop", name).unwrap();
        let mut document: Value = serde_json::from_str(map["data"]["oas"].as_str().unwrap()).unwrap();
        edit(&mut document["x-tyk-api-gateway"]["server"]["authentication"]["securitySchemes"]["one"]);
        if let Some(declared) = declared {
            document["components"]["securitySchemes"]["one"] = declared;
        }
        self.server.edit(
            "ConfigMap",
            "shop",
            name,
            json!({"data": {"oas": document.to_string()}}),
        );
        let references: Vec<Value> = policies.iter().map(|name| json!({"name": name})).collect();
        let named = (!references.is_empty()).then(|| json!({"defaultPoliciesRef": references}));
        self.server.edit(
            "TykOasApiDefinition",
            "shop",
            name,
            json!({"spec": {"jwtAuth": named}}),
        );
    }

    fn post(&self, target: &str, body: &Value) {
        let headers = [("x-tyk-authorization", SECRET)];
        let answer = wire::send(
            self.address(),
            "POST",
            target,
            &headers,
            body.to_string().as_bytes(),
        );
        assert_eq!(answer.status, 200, "{}", answer.body);
    }

    fn read_metadata(&self) -> Value {
        let session = self.server.get("TykSession", "shop", "ada").unwrap();
        let hash = session["status"]["keyHash"].as_str().unwrap();
        self.control("GET", &format!("/tyk/keys/{hash}?hashed=true"))["meta_data"].take()
    }
}

#[test]
fn two_tenants_count_the_same_subject_apart() {
    on_each_tyk(&json!({}), |site| {
        for object in service("infra/echo", &Echo::start("echo").authority) {
            site.server.create(object);
        }
        let shop = site.protect_with_tokens("shop/tokens", "users");
        let infra = site.protect_with_tokens("infra/staff", "users");
        // The name of a counter stays in the subject's session, and must not reach the other tenant.
        let metadata = json!({"rate_limit_pattern": "all$tyk_meta.team"});
        site.add_policy(
            "shop/users",
            &["tokens"],
            json!({"rate": 1_000, "per": LONG, "meta_data": metadata}),
        );
        site.add_policy("infra/users", &["staff"], json!({"rate": 3, "per": LONG}));
        assert_eq!(site.spend("staff", &infra), [200]);
        assert_eq!(site.spend("tokens", &shop), [200; 10]);
        assert_eq!(site.spend("staff", &infra), [200, 200, 429]);
        site.edit_policy("users", json!({"meta_data": null}), "Ready:");
        assert_eq!(site.spend("tokens", &shop), [200; 10]);
        assert_eq!(site.spend("staff", &infra), [429]);
    });
}

#[test]
fn a_key_reports_policies_that_lift_each_others_limits_and_routes_that_take_no_key() {
    on_each_tyk(&json!({}), |site| {
        let key = site.open_limited(json!({"rate": 3, "per": LONG}));
        site.add_policy(
            "shop/quota",
            &["keys"],
            json!({"quota_max": 3, "quota_renewal_rate": 3_600}),
        );
        site.edit_key(
            &["gold", "quota"],
            "OverlappingPolicies: spec.policies[1]: the SecurityPolicies shop/gold and shop/quota",
        );
        assert_eq!(site.spend("keys", &key), [200; 6]);
        site.protect_with_keys("shop/other");
        site.edit_policy(
            "quota",
            json!({"access_rights_array": [{"kind": "HTTPRoute", "name": "other"}]}),
            "Ready:",
        );
        site.await_ready("TykSession", "shop/ada", "Ready:");
        assert_eq!(site.spend("keys", &key), [200, 200, 200, 429]);
        assert_eq!(site.spend("other", &key), [200, 200, 200, 403]);
        site.edit_scheme(
            "other",
            Some(yaml("{type: http, scheme: basic}")),
            |scheme| scheme["header"] = yaml("{enabled: true, name: Authorization}"),
            &[],
        );
        site.await_ready(
            "TykSession",
            "shop/ada",
            "UnsupportedAuthentication: spec.policies[1]",
        );
        site.await_ready("SecurityPolicy", "shop/quota", "Ready:");
    });
}

#[test]
fn a_route_is_resolved_only_while_its_valid_tokens_pass() {
    on_each_tyk(&json!({}), |site| {
        let token = site.protect_with_tokens("shop/tokens", "users");
        let expect = |reason: &str, part: &str, passes: bool| {
            site.await_resolved(reason, part);
            await_text(&passes.to_string(), || {
                (site.spend("tokens", &token) == [200]).to_string()
            });
        };
        let mut policy = build_policy("shop/users", &["tokens"]);
        policy["spec"]["rate"] = json!(100);
        site.server.create(policy);
        expect("TokensRejected", "has an invalid spec", false);
        site.edit_policy("users", json!({"per": 1}), "Ready:");
        expect("ResolvedRefs", "", true);
        site.edit_policy("users", json!({"active": false}), "Ready:");
        expect("TokensRejected", "rejects every client", false);
        site.edit_policy("users", json!({"active": true}), "Ready:");
        site.edit_policy("users", json!({"per": null}), "InvalidSpec");
        expect("ResolvedRefs", "", true);

        site.open_shop();
        site.edit_policy(
            "gold",
            build_policy("shop/gold", &["tokens", "keys"])["spec"].take(),
            "MixedAuthentication",
        );
        site.edit_scheme("tokens", None, |_| (), &["gold"]);
        expect("TokensRejected", "shop/gold leaves this route out", false);
        // Only another route changes, and with it the kind of the policy.
        site.server.delete("HTTPRoute", "shop", "keys");
        expect("ResolvedRefs", "", true);
        site.edit_scheme("tokens", None, |_| (), &["gold", "users"]);
        expect("OverlappingPolicies", "shop/gold and shop/users", true);
        site.edit_scheme("tokens", None, |_| (), &[]);
        expect("TokensRejected", "they get no policy", false);
        site.edit_scheme(
            "tokens",
            None,
            |scheme| scheme["signingMethod"] = json!("RS256"),
            &["gold"],
        );
        site.await_condition("tokens", "Accepted", "BaseDocumentInvalid");
        await_text("[500]", || format!("{:?}", site.spend::<1>("tokens", &token)));
    });
}

#[test]
fn a_key_keeps_its_routes_and_its_spent_quota_while_other_things_move() {
    on_each_tyk(&json!({}), |site| {
        let key = site.open_limited(
            json!({"quota_max": 6, "quota_renewal_rate": 3_600, "meta_data": {"plan": "gold"}}),
        );
        assert_eq!(site.spend("keys", &key), [200; 2]);
        // The only route goes and returns.
        site.server.delete("HTTPRoute", "shop", "keys");
        site.await_gone("HTTPRoute", "keys");
        site.await_ready("TykSession", "shop/ada", "PolicyNotReady");
        let mut route = crate::tyk_objects::route_named("keys", "keys.test", &[]);
        route["metadata"] = json!({"namespace": "shop", "name": "keys"});
        route["spec"]["rules"] = build_rules(&["/a"]);
        site.server.create(route);
        site.await_ready("TykSession", "shop/ada", "Ready:");
        assert_eq!(site.spend("keys", &key), [200]);
        // A first route comes, and moves to JWTs.
        site.protect_with_keys("shop/first");
        site.edit_policy(
            "gold",
            build_policy("shop/gold", &["first", "keys"])["spec"].take(),
            "Ready:",
        );
        let declared = yaml("{type: http, scheme: bearer, bearerFormat: JWT}");
        site.edit_scheme(
            "first",
            Some(declared),
            |scheme| scheme["header"] = yaml("{enabled: true, name: Authorization}"),
            &[],
        );
        site.await_ready(
            "SecurityPolicy",
            "shop/gold",
            "MixedAuthentication: spec.access_rights_array[0]",
        );
        assert_eq!(site.spend("keys", &key), [200]);
        // The policy loses its metadata.
        assert_eq!(site.read_metadata()["plan"], "gold");
        site.edit_policy("gold", json!({"meta_data": null}), "MixedAuthentication");
        await_text("null", || site.read_metadata()["plan"].to_string());
        assert_eq!(site.spend("keys", &key), [200, 200, 403]);
    });
}

#[test]
fn a_tyk_that_has_lost_a_refused_policy_gets_its_last_valid_state() {
    on_each_tyk(&json!({}), |site| {
        let key = site.open_limited(json!({"rate": 3, "per": LONG}));
        let spec = json!({"rate": 100, "meta_data": {"rate_limit_pattern": "$secret_env.of_the_test"}});
        site.edit_policy(
            "gold",
            spec,
            "InvalidSpec: spec.meta_data.rate_limit_pattern: must not hold",
        );
        site.stop();
        let id = site.list_policies()[0]["id"].take();
        site.control("DELETE", &format!("/tyk/policies/{}", id.as_str().unwrap()));
        site.control("GET", "/tyk/reload/?block=true");
        assert_eq!(site.spend("keys", &key), [403]);
        site.start();
        await_text("1", || site.list_policies().len().to_string());
        assert_eq!(site.spend("keys", &key), [200, 200, 200, 429]);
    });
}

#[test]
fn a_policy_opens_the_keys_of_a_route_and_leaves_the_tokens_of_its_filter_alone() {
    on_each_tyk(&json!({}), |site| {
        let keys = format!("http://{}/keys", Echo::start("keys").authority);
        let jwt = json!({"jwt": {"issuer": "https://login.test", "audiences": ["shop"], "jwksURI": keys}});
        let mut rules = build_rules(&["/0", "/a"]);
        for (number, (name, spec)) in [("token", jwt), ("key", json!({"apiKey": {}}))]
            .into_iter()
            .enumerate()
        {
            let mut filter = build("AuthenticationFilter", &format!("shop/{name}"), spec);
            filter["apiVersion"] = json!("routewright.dev/v1alpha1");
            site.server.create(filter);
            let reference = json!({"group": "routewright.dev", "kind": "AuthenticationFilter", "name": name});
            rules[number]["filters"] = json!([{"type": "ExtensionRef", "extensionRef": reference}]);
        }
        let mut route = crate::tyk_objects::route_named("both", "both.test", &[]);
        route["spec"]["rules"] = rules.clone();
        site.server.create(route);
        site.add_policy("shop/gold", &["both"], json!({}));
        let key = site.add_generated("ada");
        assert_eq!(
            ["both.test/a", "both.test/0"].map(|url| ask(site.http, url, &key)),
            [200, 401]
        );
        site.server.edit(
            "HTTPRoute",
            "shop",
            "both",
            json!({"spec": {"rules": [rules[0]]}}),
        );
        let start =
            "MixedAuthentication: spec.access_rights_array[0]: HTTPRoute shop/both takes only the JWTs";
        site.await_ready("SecurityPolicy", "shop/gold", start);
    });
}

#[test]
fn a_policy_tells_a_closed_route_from_an_open_one() {
    let mut site = Operated::begin(None, &json!({}));
    site.stop();
    site.protect_with_keys("shop/keys");
    site.server.delete("ConfigMap", "shop", "keys");
    site.server.create(build_policy("shop/gold", &["keys"]));
    site.start();
    site.await_ready("SecurityPolicy", "shop/gold", "RouteNotServed");
    site.server.delete("TykOasApiDefinition", "shop", "keys");
    site.await_ready("SecurityPolicy", "shop/gold", "RouteNotProtected");
}

#[test]
fn keys_of_the_last_release_keep_their_spent_quotas_and_learn_their_names() {
    on_each_tyk(&json!({}), |site| {
        let key = site.open_limited(json!({"quota_max": 5, "quota_renewal_rate": 3_600}));
        let owner = site.read_metadata()["routewright-session"].take();
        site.stop();
        // The policy and the key, as that release wrote them
        let shown = site.list_policies().remove(0);
        let mut stamp: Value =
            serde_json::from_str(shown["meta_data"]["routewright-policy"].as_str().unwrap()).unwrap();
        stamp["x-routewright-hash"] = json!("0".repeat(64));
        let apis = shown["access_rights"].as_object().unwrap().keys();
        let rights: Value = apis
            .map(|api| (api, json!({"api_id": api, "versions": ["Default"]})))
            .collect();
        site.post("/tyk/policies", &json!({
            "id": shown["id"], "name": "shop/gold", "org_id": "o1", "active": true, "is_inactive": false, "access_rights": rights,
            "rate": -1, "per": -1, "quota_max": 5, "quota_renewal_rate": 3_600, "throttle_interval": -1, "throttle_retry_limit": -1,
            "tags": [], "meta_data": {"routewright-policy": stamp.to_string()},
        }));
        site.control("GET", "/tyk/reload/?block=true");
        site.post(&format!("/tyk/keys/{key}?suppress_reset=1"), &json!({
            "org_id": "o1", "apply_policies": [shown["id"]], "alias": "shop/ada", "expires": 0, "meta_data": {"routewright-session": owner},
        }));
        let annotations = json!({"routewright.dev/tyk-policy": null});
        site.server.edit(
            "SecurityPolicy",
            "shop",
            "gold",
            json!({"metadata": {"annotations": annotations}}),
        );
        assert_eq!(site.spend("keys", &key), [200; 3]);

        site.start();
        await_text("\"shop/ada\"", || {
            site.read_metadata()["routewright-client"].to_string()
        });
        await_text("\"1", || site.list_policies()[0]["last_updated"].to_string());
        assert_eq!(site.spend("keys", &key), [200, 200, 403]);
    });
}

/// Gives the policy `admin` to a key and takes it away, while clients use the key with this pause between their requests.
fn take_policy_from_used_key(site: &Operated, clients: usize, pause: Duration, times: usize) {
    let key = site.open_limited(json!({"quota_max": 100_000_000, "quota_renewal_rate": 3_600}));
    site.protect_with_keys("shop/admin");
    site.add_policy("shop/admin", &["admin"], json!({}));
    let (is_over, port) = (AtomicBool::new(false), site.http);
    std::thread::scope(|scope| {
        for _ in 0..clients {
            scope.spawn(|| {
                while !is_over.load(Ordering::SeqCst) {
                    assert_eq!(ask(port, "keys.test/a", &key), 200);
                    std::thread::sleep(pause);
                }
            });
        }
        let story = std::panic::AssertUnwindSafe(|| {
            for (policies, wanted) in [(&["gold", "admin"][..], "[200]"), (&["gold"], "[403]")].repeat(times)
            {
                site.edit_key(policies, "Ready:");
                // The next check for drift comes after this wait has ended.
                await_text(wanted, || format!("{:?}", site.spend::<1>("admin", &key)));
            }
        });
        let outcome = std::panic::catch_unwind(story);
        is_over.store(true, Ordering::SeqCst);
        outcome.unwrap();
    });
}

#[test]
fn a_busy_key_gains_and_loses_a_policy() {
    on_each_tyk(&json!({}), |site| {
        take_policy_from_used_key(site, 4, Duration::ZERO, 5)
    });
}

/// Runs a story on a Tyk Gateway with its own limiter and its cache of sessions.
fn on_a_default_tyk(story: impl Fn(&Operated)) {
    match Given::to_start() {
        Ok(given) => story(&Operated::begin_with(Some(&given), &json!({}), &|config| {
            config["enable_fixed_window_rate_limiter"] = json!(false);
            config["local_session_cache"] = json!({});
        })),
        Err(why) => skip::report(&why),
    }
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn a_key_in_tyks_cache_gains_and_loses_a_policy() {
    on_a_default_tyk(|site| take_policy_from_used_key(site, 1, Duration::from_millis(500), 1));
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn a_lower_rate_reaches_a_key_in_use_under_tyks_default_limiter() {
    on_a_default_tyk(|site| {
        let key = site.open_limited(json!({"rate": 100, "per": 600}));
        site.protect_with_keys("shop/other");
        site.add_policy("shop/later", &["other"], json!({}));
        site.edit_key(&["gold", "later"], "Ready:");
        assert_eq!(site.spend("keys", &key), [200; 3]);
        site.edit_policy("gold", json!({"rate": 2}), "Ready:");
        assert_eq!(site.spend("keys", &key), [200, 200, 429]);
        // Another edit hands out no new allowance.
        site.edit_policy("gold", json!({"name": "Gold"}), "Ready:");
        assert_eq!(site.spend("keys", &key), [429]);
    });
}
