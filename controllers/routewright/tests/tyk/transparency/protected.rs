//! No single slip in a document of the manual opens a route that demands authentication.
//!
//! A credential is wrong if the sound document rejects it. A dropped key may admit a wrong credential, because no program can
//! tell it from a choice, but never an anonymous client.

use std::{collections::BTreeMap, net::TcpListener};

use rcgen::{KeyPair, PKCS_RSA_SHA256};
use routewright_tyk::translate::UNRESOLVED;
use serde_json::{Value, json};

use super::{
    definitions::{create_key, grant_access},
    request::Request,
    site::{object, route},
    slips::{AUTHENTICATION, Slip, SlipKind, choose_slips, list_documents},
    stage::{Mode, Stage},
    translation::Translation,
};
use crate::{
    skip,
    tyk_extensions::pages_beyond_routes::{publish_key, sign_token},
    tyk_gateway::Given,
};

const POLICY: &str = "clients";
const KEY_SET: &str = "https://login.example.com/keys";

/// Returns the manual's documents, with a policy for their tokens and this URL for their keys.
fn prepare_documents(key_set: &str) -> Vec<Value> {
    let mut documents = list_documents();
    for document in &mut documents {
        *document = document.to_string().replace(KEY_SET, key_set).parse().unwrap();
        if let Some(scheme) = document.pointer_mut(&format!("{AUTHENTICATION}/securitySchemes/token")) {
            scheme["defaultPolicies"] = json!([POLICY]);
        }
    }
    assert!(documents.len() >= 3);
    documents
}

fn choose(documents: &[Value]) -> Vec<Slip> {
    let each = std::env::var("TRANSPARENCY_SLIPS").map_or(120, |number| number.parse().unwrap());
    let slips = choose_slips(documents, each);
    assert!(slips.len() >= 200, "{}", slips.len());
    slips
}

fn build_route(number: usize) -> Value {
    let spec = json!({"hostnames": [format!("n{number}.site.test")], "rules": [{"backendRefs": [{"name": "a", "port": 80}]}]});
    let mut route = route(&format!("red/n{number}"), 0, spec);
    route["metadata"]["annotations"] = json!({"routewright.dev/require-authentication": "true"});
    route
}

/// Translates one route for each document. The sound ones come first.
fn translate(stage: &Stage, sound: &[Value], slips: &[Slip]) -> Translation {
    let mut objects = Vec::new();
    let documents = sound.iter().chain(slips.iter().map(|slip| &slip.document));
    for (number, document) in documents.enumerate() {
        let name = format!("n{number}");
        let mut map = object("v1", "ConfigMap", &format!("red/{name}"), 0, Value::Null);
        map["data"] = json!({"oas": document.to_string()});
        let spec = json!({
            "tykOAS": {"configmapRef": {"name": name, "keyName": "oas"}},
            "targetRefs": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": name}],
        });
        let definition = object(
            "tyk.tyk.io/v1alpha1",
            "TykOasApiDefinition",
            &format!("red/{name}"),
            0,
            spec,
        );
        objects.extend([map, definition, build_route(number)]);
    }
    stage.translate_objects(objects)
}

/// Returns credentials by their names. The first two are right for a document with tokens and for one with keys.
fn list_credentials(stage: &Stage, ids: &[String], key: &KeyPair) -> Vec<(&'static str, String)> {
    let sign = |key: &KeyPair, claim: &str, value: Value| {
        let mut claims = json!({
            "iss": "https://login.example.com", "aud": "shop", "exp": 4_000_000_000_u64, "sub": "ada", "roles": ["buyer"],
            "azp": "shop-web",
        });
        claims[claim] = value;
        sign_token(key, &claims)
    };
    let other_key = KeyPair::generate_for(&PKCS_RSA_SHA256).unwrap();
    vec![
        ("a valid token", sign(key, "sub", json!("ada"))),
        ("a valid key", create_key(stage, ids, json!({}))),
        ("an unknown key", "stranger".to_owned()),
        ("an expired token", sign(key, "exp", json!(1_000_000_000))),
        ("a token of another signer", sign(&other_key, "sub", json!("ada"))),
        (
            "a token of another issuer",
            sign(key, "iss", json!("https://other.example.com")),
        ),
        ("a token for another audience", sign(key, "aud", json!("bank"))),
        ("a token with another role", sign(key, "roles", json!(["guest"]))),
    ]
}

/// Returns the status of a request, or 0 without an answer. Only the backend answers 200.
fn ask(stage: &Stage, number: usize, credential: Option<&str>) -> u16 {
    let mut request = Request::new("slips", "GET /orders");
    request
        .headers
        .extend(credential.map(|text| ("Authorization", text.to_owned())));
    let answer = stage.send(&format!("n{number}.site.test"), &request);
    answer.map_or(0, |answer| answer.status)
}

/// Starts a server that ends every connection, and returns its URL. It replaces the upstream of a closed route, whose name
/// would cost a query to the machine's resolver for each request.
fn start_dead_end() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || listener.incoming().for_each(drop));
    url
}

fn play(stage: &Stage) {
    let key = KeyPair::generate_for(&PKCS_RSA_SHA256).unwrap();
    let sound = prepare_documents(&publish_key(&key));
    let slips = choose(&sound);
    let translation = translate(stage, &sound, &slips);
    let dead_end = start_dead_end();
    // Tyk refuses some documents, and their routes then have no API.
    for document in translation.documents.values() {
        let document = document.to_string().replace(UNRESOLVED, &dead_end);
        stage.post("/tyk/apis/oas", &document.parse().unwrap());
    }
    // Tyk writes a key once for each of its APIs, so the closed ones stay out.
    let served = translation
        .documents
        .iter()
        .filter(|(_, document)| document.to_string().contains(&stage.backend));
    let ids: Vec<String> = served.map(|(id, _)| id.clone()).collect();
    stage.gateway.reload();
    let credentials = list_credentials(stage, &ids, &key);
    stage.post(
        "/tyk/policies",
        &grant_access(&ids, json!({"id": POLICY, "active": true})),
    );
    stage.gateway.reload();
    let list_admitted = |number| -> Vec<&str> {
        let admitted = credentials
            .iter()
            .filter(|(_, text)| ask(stage, number, Some(text)) == 200);
        admitted.map(|(name, _)| *name).collect()
    };
    let right: Vec<_> = (0..sound.len()).map(list_admitted).collect();
    for (document, admitted) in sound.iter().zip(&right) {
        let text = document.to_string();
        let mut wanted = vec![if text.contains("JWT") {
            "a valid token"
        } else {
            "a valid key"
        }];
        wanted
            .extend((text.contains("JWT") && !text.contains("roles")).then_some("a token with another role"));
        assert_eq!(*admitted, wanted, "{document}");
    }
    let (mut holes, mut statuses) = (Vec::new(), BTreeMap::<u16, usize>::new());
    for (number, slip) in (sound.len()..).zip(&slips) {
        let anonymous = ask(stage, number, None);
        *statuses.entry(anonymous).or_default() += 1;
        let mut wrong = list_admitted(number);
        wrong.retain(|name| slip.kind != SlipKind::Dropped && !right[slip.origin].contains(name));
        wrong.extend((anonymous == 200).then_some("an anonymous client"));
        holes.extend(wrong.iter().map(|name| format!("{} admits {name}", slip.title)));
    }
    println!(
        "{:?}: {} slips; anonymous requests by status: {statuses:?}",
        stage.mode,
        slips.len()
    );
    assert!(holes.is_empty(), "{holes:#?}");
}

#[test]
#[ignore = "needs a Tyk Gateway"]
fn tyk_protected_routes_admit_no_stranger_after_a_single_slip() {
    let Ok(given) = Given::to_start().inspect_err(|why| skip::report(why)) else {
        return;
    };
    for mode in [Mode::Default, Mode::Bare] {
        play(&Stage::start(Some(&given), mode));
    }
}

/// Needs no Tyk, and so compares the documents: one that leads to the backend must have every check of the sound one.
#[test]
fn an_api_keeps_every_check_after_a_single_slip() {
    const CHECKS: [&str; 8] = [
        "/components/securityschemes/token/bearerformat",
        "/x-tyk-api-gateway/server/authentication/securityschemes/token/enabled",
        "/x-tyk-api-gateway/server/authentication/securityschemes/token/signingmethod",
        "/x-tyk-api-gateway/server/authentication/securityschemes/token/jwksuris/0/url",
        "/x-tyk-api-gateway/server/authentication/securityschemes/token/allowedissuers",
        "/x-tyk-api-gateway/server/authentication/securityschemes/token/allowedaudiences",
        "/x-tyk-api-gateway/server/authentication/securityschemes/token/customclaimvalidation/*",
        "/security/0/token",
    ];
    // Tyk ignores the case of keys. A claim with another name is another check, which rejects the same tokens and more.
    let read = |document: &Value, pointer: &str| {
        let folded: Value = document.to_string().to_lowercase().parse().unwrap();
        let found = folded.pointer(pointer.trim_end_matches("/*"))?;
        match pointer.ends_with('*') {
            true => found
                .as_object()?
                .values()
                .find_map(|rule| Some(json!([rule.get("type")?, rule.get("allowedvalues")?]))),
            false => Some(found.clone()),
        }
    };
    let stage = Stage::start(None, Mode::Default);
    let sound = prepare_documents(KEY_SET);
    let slips = choose(&sound);
    let translation = translate(&stage, &sound, &slips);
    let find_served = |number| {
        let ids = translation.list_ids(&build_route(number)).iter();
        ids.map(|id| &translation.documents[id])
            .find(|document| document.to_string().contains(&stage.backend))
    };
    assert!((0..sound.len()).all(|number| find_served(number).is_some()));
    for (number, slip) in (sound.len()..).zip(&slips) {
        let Some(served) = find_served(number) else {
            continue;
        };
        let enabled = read(served, &format!("{AUTHENTICATION}/enabled"));
        assert_eq!(enabled, Some(true.into()), "{}", slip.title);
        for pointer in CHECKS.iter().filter(|_| slip.kind != SlipKind::Dropped) {
            if let Some(wanted) = read(&sound[slip.origin], pointer) {
                assert_eq!(read(served, pointer), Some(wanted), "{}: {pointer}", slip.title);
            }
        }
    }
}
