//! Keys, policies, rate limits, uploads, logs and TLS on real gateways that have the variables and volumes of a managed Pod.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    fs,
    io::{Read as _, Write as _},
    net::TcpStream,
    path::Path,
    thread::sleep,
    time::Duration,
};

use serde_json::{Value, json};

use super::managed::serving;
use crate::{
    skip,
    tyk_gateway::{Given, Switches, TykGateway, allowed_port},
    wire::{self, Echo},
};

const SECRET: &str = "secret-of-the-test";

/// Returns the variables of the Pod, without those about its network and image. Its empty volumes move below `root`.
fn read_variables(pod: &Value, root: &Path) -> BTreeMap<String, String> {
    let container = &pod["containers"][0];
    let is_writable = |path: &str| {
        let mut mounts = container["volumeMounts"].as_array().unwrap().iter();
        let mut volumes = pod["volumes"].as_array().unwrap().iter();
        let mount = mounts.find(|mount| mount["mountPath"] == path);
        mount.is_some_and(|mount| {
            volumes.any(|one| one["name"] == mount["name"] && one["emptyDir"].is_object())
        })
    };
    let mut variables = BTreeMap::new();
    for variable in container["env"].as_array().unwrap() {
        let name = variable["name"].as_str().unwrap();
        let Some(value) = variable["value"].as_str() else {
            continue;
        };
        if is_writable(value) {
            let folder = root.join(name);
            fs::create_dir_all(&folder).unwrap();
            variables.insert(name.to_owned(), folder.display().to_string());
        } else if !value.starts_with('/') && !name.ends_with("PORT") && !name.contains("STORAGE") {
            variables.insert(name.to_owned(), value.to_owned());
        }
    }
    variables
}

fn load_api(gateway: &TykGateway, backend: &Echo) {
    gateway.post(&json!({
        "openapi": "3.0.3", "info": {"title": "shop", "version": "1"}, "paths": {},
        "components": {"securitySchemes": {"key": {"type": "apiKey", "in": "header", "name": "Authorization"}}},
        "security": [{"key": []}],
        "x-tyk-api-gateway": {
            "info": {"id": "shop", "name": "shop", "state": {"active": true}},
            "upstream": {"url": format!("http://{}", backend.authority)},
            "server": {
                "listenPath": {"value": "/"},
                "authentication": {"enabled": true, "securitySchemes": {"key": {"enabled": true}}},
            },
        },
    }));
    gateway.reload();
}

/// Creates a key or a policy for the API, and returns Tyk's answer.
fn create(gateway: &TykGateway, target: &str, mut body: Value) -> Value {
    body["access_rights"] = json!({"shop": {"api_id": "shop", "versions": ["Default"]}});
    serde_json::from_str(&gateway.control("POST", target, body.to_string().as_bytes()).body).unwrap()
}

fn ask(gateway: &TykGateway, created: &Value) -> u16 {
    let key = created["key"].as_str().unwrap_or_default();
    wire::send(gateway.address, "GET", "/", &[("Authorization", key)], b"").status
}

/// Returns the answers to a key with a quota, before and after its deletion.
fn revoke(gateway: &TykGateway) -> [u16; 2] {
    let key = create(
        gateway,
        "/tyk/keys",
        json!({"quota_max": 100, "quota_renewal_rate": 3600}),
    );
    let before = ask(gateway, &key);
    let target = format!("/tyk/keys/{}?hashed=true", key["key_hash"].as_str().unwrap());
    assert_eq!(gateway.control("DELETE", &target, b"").status, 200);
    [before, ask(gateway, &key)]
}

/// Sends at most twice the allowed rate for five seconds or longer, and counts the requests that pass.
fn exceed_rate(pods: &[TykGateway]) -> usize {
    let key = create(&pods[0], "/tyk/keys", json!({"rate": 5, "per": 1}));
    let turns = pods
        .iter()
        .cycle()
        .take(50)
        .inspect(|_| sleep(Duration::from_millis(100)));
    turns.filter(|pod| ask(pod, &key) == 200).count()
}

#[tokio::test(start_paused = true)]
#[ignore = "needs a Tyk Gateway"]
async fn managed_pods_keep_older_keys_and_serve_policies_revocation_and_rate_limits() {
    let Ok(given) = Given::to_start().inspect_err(|why| skip::report(why)) else {
        return;
    };
    let deployment = serving().await.get("Deployment", "public-tyk");
    let backend = Echo::start("a");
    let storage = RefCell::new(Value::Null);
    let older = TykGateway::start_with(&given, Switches::On, SECRET, &|config| {
        config["hash_keys"] = json!(true);
        storage.replace(config["storage"].clone());
    });
    load_api(&older, &backend);
    let older_keys =
        ["/tyk/keys", "/tyk/keys/a-chosen-value"].map(|target| create(&older, target, json!({})));
    let root = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("managed-{}", std::process::id()));
    let pods = ["one", "two"].map(|name| {
        let variables = read_variables(&deployment["spec"]["template"]["spec"], &root.join(name));
        let adjust = |config: &mut Value| {
            config["storage"] = storage.borrow().clone();
            config["policies"] = json!({});
        };
        let pod = TykGateway::start_with_variables(&given, Switches::Off, SECRET, &adjust, &variables);
        load_api(&pod, &backend);
        pod
    });
    let [pod, other] = &pods;
    create(pod, "/tyk/policies", json!({"id": "users", "active": true}));
    pod.reload();
    let new = create(pod, "/tyk/keys", json!({}));
    let chosen = create(pod, "/tyk/keys/another-value", json!({}));
    let passed = exceed_rate(&pods);
    let found = json!({
        "older keys": older_keys.map(|key| ask(pod, &key)),
        "new key": [ask(other, &new), ask(&older, &new)],
        "bits": new["key_hash"].as_str().unwrap().len() * 4,
        "chosen value, as returned and bare": [ask(pod, &chosen), ask(pod, &json!({"key": "another-value"}))],
        "policy": ask(pod, &create(pod, "/tyk/keys", json!({"apply_policies": ["users"]}))),
        "list": pod.control("GET", "/tyk/keys", b"").status,
        "revocation": revoke(pod),
        "the allowed rate passes": passed >= 20,
    });
    fs::remove_dir_all(root).unwrap();
    let wanted = json!({
        "older keys": [200, 200], "new key": [200, 200], "bits": 256, "chosen value, as returned and bare": [200, 403],
        "policy": 200, "list": 200, "revocation": [200, 403], "the allowed rate passes": true,
    });
    assert_eq!(found, wanted, "{passed} of 50 requests passed");
}

#[tokio::test(start_paused = true)]
#[ignore = "needs a Tyk Gateway"]
async fn a_managed_pod_refuses_a_large_body_and_logs_requests_without_their_key() {
    let Ok(given) = Given::to_start().inspect_err(|why| skip::report(why)) else {
        return;
    };
    let mut story = serving().await;
    let managed = json!({"maxRequestBytes": 1000, "accessLogs": true});
    story.edit("OperatorContext", "tyk", json!({"spec": {"managed": managed}}));
    story.settle().await;
    let root = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("uploads-{}", std::process::id()));
    let variables = read_variables(
        &story.get("Deployment", "public-tyk")["spec"]["template"]["spec"],
        &root,
    );
    let pod = TykGateway::start_with_variables(&given, Switches::Off, SECRET, &|_| (), &variables);
    load_api(&pod, &Echo::start("a"));
    let created = create(&pod, "/tyk/keys", json!({}));
    let key = created["key"].as_str().unwrap();
    let upload = |size| {
        wire::send(
            pod.address,
            "PUT",
            "/upload",
            &[("Authorization", key)],
            &vec![b'a'; size],
        )
    };
    let statuses = [1000, 1001].map(|size| upload(size).status);
    let log = pod.read_log().unwrap();
    fs::remove_dir_all(root).unwrap();
    assert_eq!(statuses, [200, 413]);
    assert!(
        log.lines()
            .any(|line| line.contains("access-log") && line.contains("/upload")),
        "{log}"
    );
    assert!(!log.contains(key));
}

/// Whether a port answers a hello of TLS 1.2 that offers one suite with a hello of its own.
fn accepts_suite(port: u16, suite: u16) -> bool {
    let sized = |body: &[u8]| [&u16::try_from(body.len()).unwrap().to_be_bytes(), body].concat();
    // The curve P-256, uncompressed points, and signatures by RSA with SHA-256.
    let extensions = [
        0, 10, 0, 4, 0, 2, 0, 23, 0, 11, 0, 2, 1, 0, 0, 13, 0, 4, 0, 2, 4, 1,
    ];
    let hello = [
        &[3, 3][..],
        &[7; 32],
        &[0],
        &sized(&suite.to_be_bytes()),
        &[1, 0],
        &sized(&extensions),
    ]
    .concat();
    let handshake = [&[1, 0][..], &sized(&hello)].concat();
    let mut socket = TcpStream::connect(("127.0.0.1", port)).unwrap();
    socket
        .write_all(&[&[22, 3, 3][..], &sized(&handshake)].concat())
        .unwrap();
    let mut record_type = [0];
    socket.read_exact(&mut record_type).unwrap();
    record_type == [22]
}

#[tokio::test(start_paused = true)]
#[ignore = "needs a Tyk Gateway"]
async fn a_managed_pod_demands_forward_secrecy_and_refuses_3des_unless_env_undoes_that() {
    // With ECDHE: AES-GCM, AES-CBC and 3DES. With the key exchange by RSA: AES-GCM, AES-CBC and 3DES.
    const SUITES: [u16; 6] = [0xc02f, 0xc013, 0xc012, 0x009c, 0x002f, 0x000a];
    let Ok(given) = Given::to_start().inspect_err(|why| skip::report(why)) else {
        return;
    };
    let root = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("suites-{}", std::process::id()));
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_RSA_SHA256).unwrap();
    let certificate = rcgen::CertificateParams::new(["shop.test".to_owned()])
        .unwrap()
        .self_signed(&key);
    let file = root.join("server.pem");
    fs::create_dir_all(&root).unwrap();
    fs::write(&file, certificate.unwrap().pem() + &key.serialize_pem()).unwrap();
    let mut story = serving().await;
    let mut found = Vec::new();
    for env in [
        json!([]),
        json!([{"name": "TYK_GW_HTTPSERVEROPTIONS_CIPHERS", "value": ""}]),
    ] {
        story.edit(
            "OperatorContext",
            "tyk",
            json!({"spec": {"managed": {"env": env}}}),
        );
        story.settle().await;
        let template = story.get("Deployment", "public-tyk")["spec"]["template"].take();
        let variables = read_variables(&template["spec"], &root.join(found.len().to_string()));
        let adjust = |config: &mut Value| {
            config["http_server_options"]["certificates"] =
                json!([{"domain_name": "*", "cert_file": file, "key_file": file}]);
        };
        let pod = TykGateway::start_with_variables(&given, Switches::Off, SECRET, &adjust, &variables);
        let port = allowed_port();
        pod.post(&json!({
            "openapi": "3.0.3", "info": {"title": "shop", "version": "1"}, "paths": {},
            "x-tyk-api-gateway": {
                "info": {"id": "shop", "name": "shop", "state": {"active": true}},
                "upstream": {"url": "http://127.0.0.1:1"},
                "server": {"listenPath": {"value": "/"}, "protocol": "https", "port": port},
            },
        }));
        pod.reload();
        found.push(SUITES.map(|suite| accepts_suite(port, suite)));
    }
    fs::remove_dir_all(root).unwrap();
    assert_eq!(found, [[true, true, false, false, false, false], [true; 6]]);
}
