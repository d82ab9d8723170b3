//! Keys and tokens with their policies: which of them pass, what the backend learns of them, and which counter a request spends.

use std::{io::Write as _, net::TcpListener};

use k8s_openapi::ByteString;
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_RSA_SHA256, SigningKey as _};
use serde_json::{Value, json};

use super::api::{Api, load, on, setting, url};
use crate::{
    Backends, Case,
    gateway::Gateway,
    wire::{self, Answer},
};

/// A period whose fixed window does not end during a test.
const LONG: u64 = 1_000_000_000;

fn encode(bytes: &[u8]) -> String {
    let standard = json!(ByteString(bytes.to_vec()));
    let standard = standard.as_str().unwrap().trim_end_matches('=');
    standard.replace('+', "-").replace('/', "_")
}

/// Turns the two numbers of a signature in DER into 32 bytes each.
fn flatten(der: &[u8]) -> Vec<u8> {
    let (first, second) = der[4..].split_at(der[3].into());
    let pad = |number: &[u8]| [&[0; 32], number].concat().split_off(number.len());
    [pad(first), pad(&second[2..])].concat()
}

/// Publishes the keys `RS256` and `ES256`.
struct Provider {
    rsa: KeyPair,
    curve: KeyPair,
    url: String,
}

impl Provider {
    fn start() -> Self {
        let [rsa, curve] =
            [&PKCS_RSA_SHA256, &PKCS_ECDSA_P256_SHA256].map(|kind| KeyPair::generate_for(kind).unwrap());
        let (x, y) = curve.public_key_raw()[1..].split_at(32);
        // The DER of a 2048-bit key has 9 bytes before the modulus.
        let set = json!({"keys": [
            {"kty": "RSA", "kid": "RS256", "n": encode(&rsa.public_key_raw()[9..9 + 256]), "e": "AQAB"},
            {"kty": "EC", "kid": "ES256", "crv": "P-256", "x": encode(x), "y": encode(y)},
        ]});
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/keys", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                wire::read_request(&stream);
                let _ = write!(stream, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{set}");
            }
        });
        Self { rsa, curve, url }
    }

    /// Signs the usual claims with these changes, in which null removes a claim.
    fn sign(&self, algorithm: &str, changes: Value) -> String {
        let mut claims =
            json!({"iss": "login", "aud": ["shop", "mail"], "sub": "ada", "exp": 4_000_000_000_u64});
        let all = claims.as_object_mut().unwrap();
        all.extend(changes.as_object().unwrap().clone());
        all.retain(|_, value| !value.is_null());
        let parts = [json!({"alg": algorithm, "kid": algorithm}), claims];
        let signed = parts.map(|part| encode(part.to_string().as_bytes())).join(".");
        let signature = match algorithm {
            "ES256" => flatten(&self.curve.sign(signed.as_bytes()).unwrap()),
            _ => self.rsa.sign(signed.as_bytes()).unwrap(),
        };
        format!("Bearer {signed}.{}", encode(&signature))
    }

    /// An API for the host `<id>.test`, whose tokens get the policy `<id>`. `changes` go into the scheme.
    fn guard(&self, id: &str, backend: &str, changes: Value) -> Api {
        let scheme = json!({
            "enabled": true, "header": {"enabled": true, "name": "Authorization"}, "signingMethod": "rsa",
            "jwksURIs": [{"url": self.url, "cacheTimeout": "45s"}], "allowedIssuers": ["login"], "allowedAudiences": ["shop"],
            "subjectClaims": ["sub"], "defaultPolicies": [id],
        });
        let settings = |scheme| json!({"server": {"authentication": {"enabled": true, "securitySchemes": {"token": scheme}}}});
        let mut api = Api::site(id, backend)
            .with(settings(scheme))
            .with(settings(changes));
        api.0["components"] = json!({"securitySchemes": {"token": {"type": "http", "scheme": "bearer", "bearerFormat": "JWT"}}});
        api.0["security"] = json!([{"token": []}]);
        api
    }
}

fn stripping(api: Api) -> Api {
    api.with(json!({"server": {"authentication": {"stripAuthorizationData": true}}}))
}

fn write_policy(gateway: &Gateway, id: &str, apis: &[&str], fields: Value) {
    let rights = apis
        .iter()
        .map(|id| (*id, json!({"api_id": id, "versions": ["Default"]})));
    let mut policy = json!({"id": id, "org_id": "org1", "active": true, "rate": -1, "per": -1, "quota_max": -1, "access_rights": rights.collect::<Value>()});
    policy
        .as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    let answer = gateway.control("POST", "/tyk/policies", policy.to_string().as_bytes());
    assert_eq!(answer.status, 200, "{}", answer.body);
}

fn write_key(gateway: &Gateway, target: &str, policies: &[&str]) -> String {
    let session =
        json!({"org_id": "org1", "apply_policies": policies, "meta_data": {"own-name": "shop/ada"}});
    let answer = gateway.control(
        "POST",
        &format!("/tyk/keys{target}"),
        session.to_string().as_bytes(),
    );
    let stored: Value = serde_json::from_str(&answer.body).unwrap();
    stored["key"].as_str().expect(&answer.body).to_owned()
}

fn visit(gateway: &Gateway, id: &str, target: &str, headers: &[(&str, &str)]) -> Answer {
    let host = format!("{id}.test");
    gateway.ask_with("GET", target, &[&[("Host", host.as_str())], headers].concat())
}

fn ask(gateway: &Gateway, id: &str, credential: &str) -> u16 {
    visit(gateway, id, "/", &[("Authorization", credential)]).status
}

pub(super) fn raw_tokens_need_their_key_claims_and_policy(backends: &Backends) -> Case {
    let (provider, stranger, backend) = (Provider::start(), Provider::start(), url(&backends.a));
    let rules = json!({
        "realm.roles": {"type": "contains", "allowedValues": ["staff"]},
        "tier": {"type": "exact_match", "allowedValues": ["gold", "silver"]},
        "mail": {"type": "required"},
    });
    let scopes =
        json!({"claims": ["scope", "scp"], "scopeToPolicyMapping": [{"scope": "read", "policyId": "jwt"}]});
    let apis = [
        ("jwt", json!({})),
        (
            "jwt-curve",
            json!({"signingMethod": "ecdsa", "defaultPolicies": ["jwt"]}),
        ),
        (
            "jwt-rules",
            json!({"customClaimValidation": rules, "defaultPolicies": ["jwt"]}),
        ),
        ("jwt-scopes", json!({"scopes": scopes, "defaultPolicies": []})),
        ("jwt-unnamed", json!({"defaultPolicies": ["jwt"]})),
        ("jwt-missing", json!({})),
        ("jwt-none", json!({"defaultPolicies": []})),
        (
            "jwt-method",
            json!({"signingMethod": "RS256", "defaultPolicies": ["jwt"]}),
        ),
    ]
    .map(|(id, changes)| provider.guard(id, &backend, changes));
    Case::new([], move |gateway| {
        let named = [
            "jwt",
            "jwt-curve",
            "jwt-rules",
            "jwt-scopes",
            "jwt-none",
            "jwt-method",
        ];
        write_policy(gateway, "jwt", &named, json!({}));
        load(gateway, &apis);
        let staff = json!({"roles": ["staff", "other"]});
        for (id, changes, wanted) in [
            ("jwt", json!({}), 200),
            ("jwt", json!({"aud": "shop"}), 200),
            ("jwt", json!({"aud": "bank"}), 401),
            ("jwt", json!({"aud": null}), 401),
            ("jwt", json!({"iss": "other"}), 401),
            ("jwt", json!({"exp": 1_000_000_000}), 401),
            ("jwt", json!({"sub": null}), 403),
            ("jwt-curve", json!({}), 403),
            (
                "jwt-rules",
                json!({"realm": staff, "tier": "gold", "mail": "a"}),
                200,
            ),
            (
                "jwt-rules",
                json!({"realm": {"roles": ["staffer"]}, "tier": "gold", "mail": "a"}),
                401,
            ),
            (
                "jwt-rules",
                json!({"realm": staff, "tier": "golden", "mail": "a"}),
                401,
            ),
            ("jwt-rules", json!({"realm": staff, "tier": "gold"}), 401),
            ("jwt-scopes", json!({"scope": "write read"}), 200),
            ("jwt-scopes", json!({"scp": ["read"]}), 200),
            ("jwt-scopes", json!({"scope": "write"}), 403),
            ("jwt-scopes", json!({}), 403),
            ("jwt-unnamed", json!({}), 403),
            ("jwt-missing", json!({"sub": "new"}), 500),
            ("jwt-none", json!({}), 403),
            ("jwt-method", json!({}), 403),
        ] {
            assert_eq!(
                ask(gateway, id, &provider.sign("RS256", changes.clone())),
                wanted,
                "{id} {changes}"
            );
        }
        assert_eq!(ask(gateway, "jwt-curve", &provider.sign("ES256", json!({}))), 200);
        assert_eq!(ask(gateway, "jwt-curve", &stranger.sign("ES256", json!({}))), 403);
        assert_eq!(ask(gateway, "jwt", &stranger.sign("RS256", json!({}))), 403);
    })
}

pub(super) fn raw_the_backend_gets_claims_and_metadata_in_place_of_the_credential(
    backends: &Backends,
) -> Case {
    let (provider, backend) = (Provider::start(), url(&backends.a));
    let claims = setting(&[
        ("X-Sub", "$tyk_context.jwt_claims_sub"),
        ("X-Groups", "$tyk_context.jwt_claims_groups"),
        ("X-Age", "$tyk_context.jwt_claims_age"),
        ("X-Absent", "$tyk_context.jwt_claims_absent"),
        // With raw header names, another spelling leaves the client's line in place.
        ("X-ID", "$tyk_context.jwt_claims_sub"),
    ]);
    let with_claims = stripping(provider.guard("told", &backend, json!({}))).variables();
    let mut apis = vec![with_claims.global(json!({"transformRequestHeaders": claims}))];
    for place in ["header", "query", "cookie"] {
        let metadata = setting(&[("X-Client", "$tyk_meta.own-name"), ("X-Plan", "$tyk_meta.plan")]);
        let mut api = stripping(Api::site(&format!("told-{place}"), &backend).keyed());
        api.0["components"]["securitySchemes"]["key"] =
            json!({"type": "apiKey", "in": place, "name": "Secret"});
        apis.push(api.global(json!({"transformRequestHeaders": metadata, "contextVariables": on()})));
    }
    Case::new([], move |gateway| {
        write_policy(gateway, "told", &["told"], json!({}));
        write_policy(
            gateway,
            "told-keys",
            &["told-header", "told-query", "told-cookie"],
            json!({"meta_data": {"plan": "gold"}}),
        );
        load(gateway, &apis);
        let token = provider.sign("RS256", json!({"groups": ["a b", "c"], "age": 7}));
        let sent = [
            ("Authorization", token.as_str()),
            ("X-Sub", "root"),
            ("X-Absent", "forged"),
            ("X-Id", "root"),
        ];
        let got = visit(gateway, "told", "/", &sent).echo()["headers"].take();
        assert_eq!(
            json!(["x-sub", "x-groups", "x-age", "x-absent", "x-id", "authorization"].map(|name| &got[name])),
            json!(["ada", "a+b,c", "7", "", "ada|root", null])
        );
        let key = "told-0123456789abcdef";
        write_key(gateway, &format!("/{key}"), &["told-keys"]);
        let (query, cookies) = (format!("/?a=1&Secret={key}"), format!("b=2; Secret={key}"));
        for (id, target, header) in [
            ("told-header", "/?a=1", ("Secret", key)),
            ("told-query", query.as_str(), ("X-Client", "forged")),
            ("told-cookie", "/?a=1", ("Cookie", cookies.as_str())),
        ] {
            let got = visit(gateway, id, target, &[header]).echo();
            assert_eq!(
                json!([
                    got["target"],
                    got["headers"]["x-client"],
                    got["headers"]["x-plan"]
                ]),
                json!(["/?a=1", "shop/ada", "gold"])
            );
            assert!(!got.to_string().contains(key), "{got}");
            assert_eq!(ask(gateway, id, key), 401, "{id}");
        }
    })
}

pub(super) fn raw_a_subject_has_one_counter_unless_its_policy_is_per_api(backends: &Backends) -> Case {
    let (provider, backend) = (Provider::start(), url(&backends.a));
    let ids = ["joint-a", "joint-b", "apart-a", "apart-b"];
    let mut apis = Vec::from(ids.map(|id| provider.guard(id, &backend, json!({}))));
    apis.push(provider.guard("apart-second", &backend, json!({"defaultPolicies": ["apart-a"]})));
    Case::new([], move |gateway| {
        for id in ids {
            let fields = json!({"rate": 2, "per": LONG, "partitions": {"per_api": id.starts_with("apart")}});
            write_policy(gateway, id, &[id, "apart-second"], fields);
        }
        load(gateway, &apis);
        let [eve, bob] = ["eve", "bob"].map(|name| provider.sign("RS256", json!({"sub": name})));
        assert_eq!(
            ["joint-a", "joint-b", "joint-b"].map(|id| ask(gateway, id, &eve)),
            [200, 200, 429]
        );
        let order = [
            "apart-a",
            "apart-second",
            "apart-a",
            "apart-b",
            "apart-b",
            "apart-b",
        ];
        assert_eq!(
            order.map(|id| ask(gateway, id, &eve)),
            [200, 200, 429, 200, 200, 429]
        );
        assert_eq!(ask(gateway, "apart-a", &bob), 200);
    })
}

pub(super) fn raw_a_key_gets_the_most_generous_limits_of_its_policies(backends: &Backends) -> Case {
    let apis = ["spent-a", "spent-b"].map(|id| Api::site(id, &url(&backends.a)).keyed());
    Case::new([], move |gateway| {
        let quota = json!({"quota_max": 2, "quota_renewal_rate": 3_600});
        write_policy(
            gateway,
            "spent-rate",
            &["spent-a"],
            json!({"rate": 2, "per": LONG}),
        );
        write_policy(gateway, "spent-quota", &["spent-a"], quota.clone());
        write_policy(gateway, "spent-other", &["spent-b"], quota);
        load(gateway, &apis);
        let spend = |id: &str, key: &str| [(); 3].map(|()| ask(gateway, id, key));
        let create = |policies: &[&str]| write_key(gateway, "", policies);
        assert_eq!(spend("spent-a", &create(&["spent-rate"])), [200, 200, 429]);
        assert_eq!(
            spend("spent-a", &create(&["spent-rate", "spent-quota"])),
            [200; 3]
        );
        let key = create(&["spent-quota", "spent-other"]);
        assert_eq!(
            ["spent-a", "spent-b"].map(|id| spend(id, &key)),
            [[200, 200, 403]; 2]
        );
        let key = write_key(gateway, "/spent-0123456789abcdef", &["spent-quota"]);
        assert_eq!(spend("spent-a", &key), [200, 200, 403]);
        write_key(
            gateway,
            "/spent-0123456789abcdef?suppress_reset=1",
            &["spent-quota"],
        );
        assert_eq!(spend("spent-a", &key), [403; 3]);
    })
}
