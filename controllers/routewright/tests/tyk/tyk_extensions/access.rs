//! SecurityPolicies and TykSessions, from manifests to requests, with the whole operator.

use std::{
    net::SocketAddr,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use k8s_openapi::ByteString;
use rcgen::{KeyPair, PKCS_RSA_SHA256};
use serde_json::{Value, json};

use super::{
    operated::{Operated, SECRET, await_text, on_each_tyk},
    pages_beyond_routes::sign_token,
    site::yaml,
    wire,
};
use crate::{support, tyk_objects};

const VALUE: &str = "0123456789abcdef0123456789abcdef0123456789abcdef";
const OTHER_VALUE: &str = "fedcba9876543210fedcba9876543210fedcba9876543210";

pub(super) fn build(kind: &str, key: &str, spec: Value) -> Value {
    let (namespace, name) = key.split_once('/').unwrap();
    json!({"apiVersion": "tyk.tyk.io/v1alpha1", "kind": kind, "metadata": {"namespace": namespace, "name": name}, "spec": spec})
}

pub(super) fn build_policy(key: &str, routes: &[&str]) -> Value {
    let rights: Vec<_> = routes
        .iter()
        .map(|name| json!({"kind": "HTTPRoute", "name": name}))
        .collect();
    build("SecurityPolicy", key, json!({"access_rights_array": rights}))
}

pub(super) fn build_rules(paths: &[&str]) -> Value {
    let rule =
        |path| json!({"matches": [{"path": {"value": path}}], "backendRefs": [{"name": "echo", "port": 80}]});
    paths.iter().map(rule).collect()
}

fn encode(text: &str) -> ByteString {
    ByteString(text.as_bytes().to_vec())
}

impl Operated {
    /// Creates a route for the host `NAME.test`, protected by `scheme` as `declared`.
    fn protect(&self, key: &str, declared: Value, scheme: Value, mut spec: Value) {
        let (namespace, name) = key.split_once('/').unwrap();
        let document = json!({
            "openapi": "3.0.3", "info": {"title": "t", "version": "1"}, "paths": {},
            "components": {"securitySchemes": {"one": declared}}, "security": [{"one": []}],
            "x-tyk-api-gateway": {"server": {"authentication": {"enabled": true, "securitySchemes": {"one": scheme}}}},
        });
        let metadata = json!({"namespace": namespace, "name": name});
        self.server.create(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"oas": document.to_string()}}));
        spec["tykOAS"] = json!({"configmapRef": {"name": name, "keyName": "oas"}});
        spec["targetRefs"] =
            json!([{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": name}]);
        self.server.create(build("TykOasApiDefinition", key, spec));
        let mut route = tyk_objects::route_named(name, &format!("{name}.test"), &[]);
        route["metadata"] = metadata;
        route["spec"]["rules"] = build_rules(&["/a"]);
        self.server.create(route);
    }

    pub(super) fn protect_with_keys(&self, key: &str) {
        self.protect(
            key,
            yaml("{type: apiKey, in: header, name: Authorization}"),
            json!({"enabled": true}),
            json!({}),
        );
    }

    /// Returns a valid token.
    pub(super) fn protect_with_tokens(&self, key: &str, policy: &str) -> String {
        let pair = KeyPair::generate_for(&PKCS_RSA_SHA256).unwrap();
        let mut scheme = yaml(
            "{enabled: true, header: {enabled: true, name: Authorization}, signingMethod: rsa, identityBaseField: sub}",
        );
        scheme["source"] = json!(encode(&pair.public_key_pem()));
        let spec = json!({"jwtAuth": {"defaultPoliciesRef": [{"name": policy}]}});
        self.protect(
            key,
            yaml("{type: http, scheme: bearer, bearerFormat: JWT}"),
            scheme,
            spec,
        );
        sign_token(&pair, &json!({"sub": "ada", "exp": 4_000_000_000_u64}))
    }

    /// Creates the route `shop/keys`, its policy `shop/gold`, and the key `shop/ada`, whose value it returns.
    pub(super) fn open_shop(&self) -> String {
        self.protect_with_keys("shop/keys");
        self.server.create(build_policy("shop/gold", &["keys"]));
        self.add_generated("ada")
    }

    pub(super) fn add_generated(&self, name: &str) -> String {
        let key = format!("shop/{name}");
        self.server
            .create(build("TykSession", &key, yaml("{policies: [{name: gold}]}")));
        self.await_ready("TykSession", &key, "Ready:");
        self.read_generated(name)
    }

    pub(super) fn read_generated(&self, name: &str) -> String {
        let secret = self
            .server
            .get("Secret", "shop", &format!("{name}-tyk-key"))
            .unwrap();
        let value: ByteString = serde_json::from_value(secret["data"]["token"].clone()).unwrap();
        String::from_utf8(value.0).unwrap()
    }

    fn add_supplied(&self, key: &str, value: &str) {
        let (namespace, name) = key.split_once('/').unwrap();
        let metadata = json!({"namespace": namespace, "name": name});
        self.server.create(json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {"key": encode(value)}}));
        let spec =
            json!({"policies": [{"name": "gold"}], "credentialSecretRef": {"name": name, "keyName": "key"}});
        self.server.create(build("TykSession", key, spec));
    }

    /// Waits until `reason: message` of Ready begins like this, for the present generation.
    #[track_caller]
    pub(super) fn await_ready(&self, kind: &str, key: &str, start: &str) {
        let (namespace, name) = key.split_once('/').unwrap();
        await_text(start, || {
            let object = self.server.get(kind, namespace, name).unwrap();
            let ready = &object["status"]["conditions"][0];
            match ready["observedGeneration"] == object["metadata"]["generation"] {
                true => format!("{}: {}", ready["reason"], ready["message"]).replace('"', ""),
                false => object.to_string(),
            }
        });
    }

    #[track_caller]
    pub(super) fn await_gone(&self, kind: &str, name: &str) {
        await_text("None", || format!("{:?}", self.server.get(kind, "shop", name)));
    }

    pub(super) fn list_policies(&self) -> Vec<Value> {
        self.control("GET", "/tyk/policies")
            .as_array()
            .cloned()
            .unwrap_or_default()
    }
}

/// Returns the status of a GET for `host/path`.
pub(super) fn ask(port: u16, url: &str, credential: &str) -> u16 {
    let (host, path) = url.split_at(url.find('/').unwrap());
    let headers = [("Host", host), ("Authorization", credential)];
    let headers = &headers[..1 + usize::from(!credential.is_empty())];
    wire::send(
        SocketAddr::from(([127, 0, 0, 1], port)),
        "GET",
        path,
        headers,
        b"",
    )
    .status
}

#[test]
fn a_generated_key_follows_its_route_and_policy_and_goes_with_its_object() {
    on_each_tyk(&json!({}), |site| {
        let key = site.open_shop();
        let port = site.http;
        assert_eq!(
            ["", "stranger", &key].map(|one| ask(port, "keys.test/a", one)),
            [401, 403, 200]
        );
        // A new path never rejects the key.
        site.server.edit(
            "HTTPRoute",
            "shop",
            "keys",
            json!({"spec": {"rules": build_rules(&["/a", "/b"])}}),
        );
        await_text("200", || {
            let statuses = ["keys.test/a", "keys.test/b"].map(|url| ask(port, url, &key));
            assert!(matches!(statuses, [200, 200 | 404]), "{statuses:?}");
            statuses[1].to_string()
        });
        let events = site.server.list("Event", "shop");
        assert!(
            events
                .iter()
                .all(|event| event["type"] != "Warning" || !event.to_string().contains("TykSession")),
            "{events:?}"
        );
        // A misspelt kind revokes nothing.
        for (kind, reason) in [
            ("HttpRoute", "InvalidSpec: spec.access_rights_array[0].kind"),
            ("HTTPRoute", "Ready:"),
        ] {
            let spec = json!({"access_rights_array": [{"kind": kind, "name": "keys"}]});
            site.edit_policy("gold", spec, reason);
            assert_eq!(ask(port, "keys.test/a", &key), 200);
        }
        for (active, reason, status) in [(false, "PolicyInactive", 403), (true, "Ready:", 200)] {
            site.server.edit(
                "SecurityPolicy",
                "shop",
                "gold",
                json!({"spec": {"active": active}}),
            );
            site.await_ready("TykSession", "shop/ada", reason);
            assert_eq!(ask(port, "keys.test/a", &key), status);
        }
        site.server.delete("TykSession", "shop", "ada");
        site.await_gone("TykSession", "ada");
        assert_eq!(ask(port, "keys.test/a", &key), 403);
        site.server.delete("SecurityPolicy", "shop", "gold");
        site.await_gone("SecurityPolicy", "gold");
        assert_eq!(site.list_policies(), [Value::Null; 0]);
    });
}

#[test]
fn a_supplied_key_is_replaced_with_its_secret_and_ends_on_time() {
    on_each_tyk(&json!({}), |site| {
        site.open_shop();
        site.add_supplied("shop/bob", VALUE);
        site.await_ready("TykSession", "shop/bob", "Ready:");
        let both = || {
            format!(
                "{:?}",
                [VALUE, OTHER_VALUE].map(|key| ask(site.http, "keys.test/a", key))
            )
        };
        assert_eq!(both(), "[200, 403]");
        site.server.edit(
            "Secret",
            "shop",
            "bob",
            json!({"data": {"key": encode(OTHER_VALUE)}}),
        );
        await_text("[403, 200]", both);
        let end = jiff::Timestamp::now().as_second() + 3;
        site.server
            .edit("TykSession", "shop", "bob", json!({"spec": {"expires": end}}));
        site.await_ready("TykSession", "shop/bob", "Expired: spec.expires");
        await_text("[403, 403]", both);
        site.server
            .edit("TykSession", "shop", "bob", json!({"spec": {"expires": null}}));
        site.await_ready("TykSession", "shop/bob", "Ready:");
        assert_eq!(both(), "[403, 200]");
        let shown = json!([site.server.list("TykSession", ""), site.server.list("Event", "")]).to_string();
        assert!(!shown.contains(VALUE) && !shown.contains(OTHER_VALUE), "{shown}");
    });
}

#[test]
fn keys_return_after_redis_has_lost_them() {
    on_each_tyk(&json!({}), |site| {
        let keys = [site.open_shop(), site.add_generated("bob")];
        let port = site.http;
        let both = || format!("{:?}", keys.each_ref().map(|key| ask(port, "keys.test/a", key)));
        site.empty_redis();
        await_text("[200, 200]", both);
        site.stop_redis();
        site.await_ready("TykSession", "shop/ada", "TykFailed");
        site.start_redis();
        await_text("[200, 200]", both);
        site.await_ready("TykSession", "shop/ada", "Ready:");
    });
}

#[test]
fn a_restart_and_an_idle_time_write_nothing_and_read_one_key_at_a_time() {
    on_each_tyk(&json!({}), |site| {
        // A front records the requests.
        let front = routewright_tyk_double::Double::gateway()
            .secret(SECRET)
            .before(site.address());
        let front = site.runtime.block_on(front.start()).unwrap();
        site.edit_context(json!({"env": {"url": front.url()}}));
        site.open_shop();
        (0..20).for_each(|number| drop(site.add_generated(&format!("key-{number}"))));
        site.stop();
        let tyk = front.handle();
        tyk.forget_requests();
        let mark = site.server.mark();
        site.start();
        let count_reads = || {
            tyk.requests()
                .iter()
                .filter(|one| one.path.starts_with("/tyk/keys"))
                .count()
        };
        await_text("true", || (count_reads() >= 21).to_string());
        std::thread::sleep(Duration::from_secs(6));
        let writes: Vec<_> = tyk
            .requests()
            .into_iter()
            .filter(|one| one.method != "GET")
            .collect();
        assert_eq!(
            (writes, support::lines(&site.server.writes_since(mark))),
            (vec![], vec![])
        );
        assert!(count_reads() <= 2 * 21 + 4, "{}", count_reads());
    });
}

#[test]
fn a_tenant_gains_neither_the_route_nor_the_key_of_another() {
    on_each_tyk(&json!({}), |site| {
        let key = site.open_shop();
        site.protect_with_keys("infra/own");
        // By a reference, by a forged record of APIs, and by the value of a key
        let mut foreign = build_policy("infra/foreign", &["keys"]);
        foreign["spec"]["access_rights_array"][0]["namespace"] = json!("shop");
        site.server.create(foreign);
        site.await_ready(
            "SecurityPolicy",
            "infra/foreign",
            "RefNotPermitted: spec.access_rights_array[0].namespace",
        );
        site.server.create(build_policy("infra/gold", &["own"]));
        let annotations = &site.server.get("HTTPRoute", "shop", "keys").unwrap()["metadata"]["annotations"];
        site.server.edit(
            "HTTPRoute",
            "infra",
            "own",
            json!({"metadata": {"annotations": annotations}}),
        );
        site.add_supplied("infra/honest", VALUE);
        site.await_ready("TykSession", "infra/honest", "Ready:");
        assert_eq!(ask(site.http, "keys.test/a", VALUE), 403);
        site.add_supplied("infra/copy", &key);
        site.await_ready("TykSession", "infra/copy", "Conflict: spec.credentialSecretRef");
        let record = &site.server.get("TykSession", "shop", "ada").unwrap()["metadata"]["annotations"];
        site.server.edit(
            "TykSession",
            "infra",
            "copy",
            json!({"metadata": {"annotations": record, "finalizers": ["routewright.dev/tyk-access"]}}),
        );
        site.server.delete("TykSession", "infra", "copy");
        await_text("None", || {
            format!("{:?}", site.server.get("TykSession", "infra", "copy"))
        });
        assert_eq!(
            ["keys.test/a", "own.test/a"].map(|url| ask(site.http, url, &key)),
            [200, 403]
        );
    });
}

#[test]
fn a_token_needs_its_policy_which_opens_no_route_with_keys() {
    on_each_tyk(&json!({}), |site| {
        let token = site.protect_with_tokens("shop/tokens", "users");
        let resolved = || {
            let route = site.server.get("HTTPRoute", "shop", "tokens").unwrap();
            let mut conditions = route["status"]["parents"][0]["conditions"]
                .as_array()
                .into_iter()
                .flatten();
            conditions
                .find(|one| one["type"] == "ResolvedRefs")
                .map_or_else(String::new, |one| one["reason"].to_string())
        };
        await_text("\"PolicyNotFound", resolved);
        site.protect_with_keys("shop/keys");
        site.server
            .create(build_policy("shop/users", &["tokens", "keys"]));
        site.await_ready(
            "SecurityPolicy",
            "shop/users",
            "MixedAuthentication: spec.access_rights_array[1]",
        );
        await_text("\"ResolvedRefs", resolved);
        assert_eq!(ask(site.http, "tokens.test/a", &token), 200);
        let opened = site.list_policies()[0]["access_rights"]
            .as_object()
            .unwrap()
            .clone();
        let names_keys = |api: &Value| {
            opened.contains_key(api["x-tyk-api-gateway"]["info"]["id"].as_str().unwrap())
                && api.to_string().contains("apiKey")
        };
        assert!(!site.list_documents().iter().any(names_keys), "{opened:?}");
    });
}

#[test]
fn a_managed_context_loses_the_fault_that_a_process_without_managed_planes_reported() {
    let mut site = Operated::begin(None, &json!({}));
    site.edit_context(json!({"managed": {}, "env": null, "secretRef": null, "dataPlane": null, "dataPlanes": null, "gateway": null}));
    let is_refused = |site: &Operated| {
        let context = site.server.get("OperatorContext", "tyk", "main").unwrap();
        context["status"]
            .to_string()
            .contains("InvalidConnection")
            .to_string()
    };
    await_text("true", || is_refused(&site));
    site.stop();
    site.manages_data_planes = true;
    site.start();
    await_text("false", || is_refused(&site));
}

#[test]
fn bad_input_names_its_field_and_objects_of_tyk_operator_get_no_verdict() {
    let site = Operated::begin(None, &json!({}));
    let theirs = [
        build(
            "SecurityPolicy",
            "shop/theirs",
            yaml("{access_rights_array: [{kind: ApiDefinition, name: api}]}"),
        ),
        build("TykSession", "shop/theirs", yaml("{policies: [{name: theirs}]}")),
    ]
    .map(|object| site.server.create(object));
    site.open_shop();
    for (name, value, start) in [
        (
            "newline",
            format!("{VALUE}\n"),
            "InvalidValue: spec.credentialSecretRef",
        ),
        (
            "slash",
            format!("{VALUE}/"),
            "InvalidValue: spec.credentialSecretRef",
        ),
    ] {
        site.add_supplied(&format!("shop/{name}"), &value);
        site.await_ready("TykSession", &format!("shop/{name}"), start);
    }
    let cases = [
        (
            "SecurityPolicy",
            "{access_rights_array: [{kind: HTTPRoute, name: none}]}",
            "RouteNotFound: spec.access_rights_array[0]",
        ),
        (
            "SecurityPolicy",
            "{access_rights_array: [{kind: HTTPRoute, name: keys}], partitions: {acl: true}}",
            "InvalidSpec: spec.partitions",
        ),
        (
            "SecurityPolicy",
            "{access_rights_array: [{kind: HTTPRoute, name: keys}], rate: 5}",
            "InvalidSpec: spec.per",
        ),
        (
            "TykSession",
            "{policies: [{name: none}]}",
            "PolicyNotFound: spec.policies[0]",
        ),
        (
            "TykSession",
            "{policies: [{name: gold}], rate: 5}",
            "InvalidSpec: spec.rate",
        ),
        (
            "TykSession",
            "{policies: [{name: gold}], credentialSecretRef: {name: none, keyName: key}}",
            "SecretNotFound: spec.credentialSecretRef",
        ),
    ];
    for (number, (kind, spec, start)) in cases.into_iter().enumerate() {
        let key = format!("shop/bad-{number}");
        site.server.create(build(kind, &key, yaml(spec)));
        site.await_ready(kind, &key, start);
    }
    assert_eq!(
        (site.list_policies().len(), ask(site.http, "keys.test/a", VALUE)),
        (1, 403)
    );
    for object in theirs {
        let kind = object["kind"].as_str().unwrap();
        let now = site.server.get(kind, "shop", "theirs").unwrap();
        // Routewright's CRD asks for the generation, or Helm would wait for it.
        assert_eq!(now["status"], json!({"observedGeneration": 1}));
        for part in ["/spec", "/metadata/annotations", "/metadata/finalizers"] {
            assert_eq!(now.pointer(part), object.pointer(part));
        }
    }
}

#[test]
fn a_busy_key_with_a_quota_stays_revoked() {
    on_each_tyk(&json!({}), |site| {
        let key = site.open_shop();
        site.server.edit(
            "SecurityPolicy",
            "shop",
            "gold",
            yaml("{spec: {quota_max: 10000000, quota_renewal_rate: 3600}}"),
        );
        site.await_ready("SecurityPolicy", "shop/gold", "Ready:");
        let is_over = AtomicBool::new(false);
        let port = site.http;
        let server = site.server.clone();
        let status = std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    while !is_over.load(Ordering::SeqCst) {
                        let pause = if ask(port, "keys.test/a", &key) == 200 {
                            0
                        } else {
                            20
                        };
                        std::thread::sleep(Duration::from_millis(pause));
                    }
                });
            }
            std::thread::sleep(Duration::from_millis(300));
            server.delete("TykSession", "shop", "ada");
            let gone = scope
                .spawn(|| {
                    await_text("None", || {
                        format!("{:?}", server.get("TykSession", "shop", "ada"))
                    })
                })
                .join();
            let status = gone.map(|()| ask(port, "keys.test/a", &key));
            is_over.store(true, Ordering::SeqCst);
            status
        });
        assert_eq!(status.unwrap(), 403);
    });
}

#[test]
fn cleanup_takes_policies_and_keys_out_of_tyk_and_frees_their_objects() {
    on_each_tyk(&json!({}), |site| {
        site.open_shop();
        let session = site.server.get("TykSession", "shop", "ada").unwrap();
        let key = format!(
            "/tyk/keys/{}?hashed=true",
            session["status"]["keyHash"].as_str().unwrap()
        );
        assert_eq!(site.control("GET", &key)["alias"], "shop/ada");
        site.stop();
        let address = site.runtime.block_on(crate::process::on_a_socket(&site.server));
        let folder = crate::process::Folder::new();
        let kubeconfig = folder.kubeconfig(&format!("http://{address}"));
        let run = |words: &[&str]| {
            let output = crate::process::command(env!("CARGO_BIN_EXE_routewright"), Some(&kubeconfig), words)
                .output()
                .unwrap();
            (
                output.status.code(),
                String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
            )
        };
        let (_, counted) = run(&["status"]);
        assert!(
            counted.contains("TykSession") && counted.contains("SecurityPolicy"),
            "{counted}"
        );
        site.server
            .edit("TykSession", "shop", "ada", json!({"spec": {"alias": "new"}}));
        let (_, why) = run(&["why", "-v", "session/shop/ada"]);
        assert!(
            why.contains("StatusOutdated") && why.contains("SecurityPolicy shop/gold"),
            "{why}"
        );
        let (code, text) = run(&["cleanup", "--tyk", "--yes", "--tyk-cluster-id=cluster-1"]);
        assert!(code == Some(0) && text.contains("keys revoked: 1"), "{text}");
        assert_eq!(
            (site.control("GET", &key)["alias"].take(), site.list_policies()),
            (Value::Null, vec![])
        );
        for (kind, name) in [("TykSession", "ada"), ("SecurityPolicy", "gold")] {
            let object = site.server.get(kind, "shop", name).unwrap().to_string();
            assert!(
                !object.contains("\"routewright.dev/tyk-access\"") && !object.contains("\"Ready\""),
                "{object}"
            );
        }
    });
}

#[test]
fn a_key_opens_its_route_without_an_operator_until_a_cleanup_deletes_the_apis() {
    on_each_tyk(&json!({}), |site| {
        let key = site.open_shop();
        site.stop();
        let address = site.runtime.block_on(crate::process::on_a_socket(&site.server));
        let folder = crate::process::Folder::new();
        let kubeconfig = folder.kubeconfig(&format!("http://{address}"));
        let clean = |flags: &[&str]| {
            let words = [&["cleanup", "--tyk", "--tyk-cluster-id=cluster-1"], flags].concat();
            let mut command =
                crate::process::command(env!("CARGO_BIN_EXE_routewright"), Some(&kubeconfig), &words);
            let output = command.output().unwrap();
            assert!(output.status.success(), "{output:?}");
        };
        let answers = || ["", &key].map(|one| ask(site.http, "keys.test/a", one));
        assert_eq!(answers(), [401, 200]);
        for flags in [&["--dry-run"][..], &["--yes", "--keep-apis"]] {
            clean(flags);
            assert_eq!(answers(), [401, 200], "{flags:?}");
        }
        // The command is safe to repeat. Tyk closes the port with its last API.
        for _ in 0..2 {
            clean(&["--yes"]);
            await_text("refused", || super::holds::visit(site.http, "keys", "/a"));
        }
    });
}
