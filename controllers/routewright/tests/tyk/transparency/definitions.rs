//! The attached definitions, each with a script of requests that shows what it allows and what it stops.

use hmac::{Hmac, KeyInit as _, Mac as _};
use k8s_openapi::ByteString;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Map, Value, json};
use sha2::Sha256;

use super::{
    corpus::{self, ORIGIN},
    oracle::CACHED,
    request::{FORM, Request},
    site::yaml,
    stage::Stage,
    translation::text,
    wire::Answer,
};

const SIGNING_KEY: &str = "signing-key-of-the-test";

pub(super) struct Definition {
    pub(super) name: &'static str,
    /// The parts of the document, as YAML. They have no top-level key in common.
    parts: &'static [&'static str],
    pub(super) script: fn(&mut Player<'_>),
}

const TOKEN: &str = "
components: {securitySchemes: {key: {type: apiKey, in: header, name: Authorization}}}
security: [{key: []}]
x-tyk-api-gateway: {server: {authentication: {enabled: true, securitySchemes: {key: {enabled: true}}}}}";

/// Short paths, one of them with a parameter.
const PETS: &str = "
paths:
  /pets:
    get: {operationId: list, responses: {default: {description: ''}}}
    post:
      operationId: add
      requestBody: {required: true, content: {application/json: {schema: {type: object, required: [name]}}}}
      responses: {default: {description: ''}}
  /pets/{id}:
    parameters: [{name: id, in: path, required: true, schema: {type: integer}}]
    get: {operationId: show, responses: {default: {description: ''}}}
    delete: {operationId: remove, responses: {default: {description: ''}}}";

pub(super) static KEY: Definition = Definition {
    name: "key",
    parts: &[TOKEN],
    script: play_key,
};

/// Plays the whole corpus with a key.
pub(super) static CORPUS: Definition = Definition {
    name: "corpus",
    parts: &[TOKEN],
    script: play_corpus,
};

pub(super) static OTHERS: [Definition; 12] = [
    Definition {
        name: "basic",
        parts: &["
components: {securitySchemes: {user: {type: http, scheme: basic}}}
security: [{user: []}]
x-tyk-api-gateway:
  server:
    authentication: {enabled: true, securitySchemes: {user: {enabled: true, header: {enabled: true, name: Authorization}}}}"],
        script: play_basic,
    },
    Definition {
        name: "jwt",
        parts: &["
components: {securitySchemes: {token: {type: http, scheme: bearer, bearerFormat: JWT}}}
security: [{token: []}]
x-tyk-api-gateway: {server: {authentication: {enabled: true, securitySchemes: {token: JWT_SETTINGS}}}}"],
        script: play_jwt,
    },
    Definition {
        name: "hmac",
        parts: &["
x-tyk-api-gateway:
  server:
    authentication:
      enabled: true
      hmac: {enabled: true, header: {enabled: true, name: Authorization}, allowedAlgorithms: [hmac-sha256]}"],
        script: play_hmac,
    },
    Definition {
        name: "oauth",
        parts: &["
components: {securitySchemes: {oauth: {type: oauth2, flows: {clientCredentials: {tokenUrl: /oauth/token, scopes: {}}}}}}
security: [{oauth: []}]
x-tyk-api-gateway:
  server:
    authentication:
      enabled: true
      securitySchemes:
        oauth: {enabled: true, header: {enabled: true, name: Authorization}, allowedAuthorizeTypes: [token]}"],
        script: play_oauth,
    },
    Definition {
        name: "scopes",
        parts: &["
components:
  securitySchemes:
    token: {type: http, scheme: bearer, bearerFormat: JWT}
    scopes: {type: oauth2, flows: {clientCredentials: {tokenUrl: 'https://login.test/token', scopes: {admin: ''}}}}
security: [{token: []}]
paths:
  /pets/{id}:
    parameters: [{name: id, in: path, required: true, schema: {type: string}}]
    delete: {operationId: remove, security: [{scopes: [admin]}], responses: {default: {description: ''}}}
x-tyk-api-gateway:
  server:
    authentication:
      enabled: true
      securitySchemes: {token: JWT_SETTINGS, scopes: {enabled: true, scopeCheck: {enabled: true}}}
  middleware: {operations: {remove: {scopeCheck: {enabled: true}}}}"],
        script: play_scopes,
    },
    Definition {
        name: "validation",
        parts: &[PETS, "
x-tyk-api-gateway:
  middleware: {operations: {add: {validateRequest: {enabled: true}}, show: {validateRequest: {enabled: true}}}}"],
        script: play_validation,
    },
    Definition {
        name: "mock",
        parts: &[PETS, "
x-tyk-api-gateway:
  middleware:
    operations:
      list: {mockResponse: {enabled: true, code: 200, body: all, headers: [{name: X-Mock, value: list}]}}
      show: {mockResponse: {enabled: true, code: 202, body: one, headers: [{name: X-Mock, value: show}]}}"],
        script: |player| player.play_lines(&[("GET /pets", 200), ("GET /pets/7", 202), ("DELETE /pets/7", 200)]),
    },
    Definition {
        name: "cors",
        parts: &["
x-tyk-api-gateway:
  middleware: {global: {cors: {enabled: true, allowedOrigins: ['https://page.test'], allowedMethods: [GET, PUT]}}}"],
        script: play_cors,
    },
    Definition {
        name: "limit",
        parts: &["x-tyk-api-gateway: {upstream: {rateLimit: {enabled: true, rate: 3, per: 1h}}}"],
        script: play_limit,
    },
    Definition {
        name: "cache",
        parts: &["
x-tyk-api-gateway: {middleware: {global: {cache: {enabled: true, timeout: 3600, cacheAllSafeRequests: true}}}}"],
        script: play_cache,
    },
    Definition {
        name: "block",
        parts: &[PETS, "x-tyk-api-gateway: {middleware: {operations: {remove: {block: {enabled: true}}}}}"],
        script: |player| player.play_lines(&[("DELETE /pets/7", 403), ("DELETE /p%65ts/7", 403), ("GET /pets/7?method=DELETE", 200)]),
    },
    Definition {
        name: "internal",
        parts: &[PETS, "x-tyk-api-gateway: {middleware: {operations: {list: {internal: {enabled: true}}}}}"],
        script: |player| player.play_lines(&[("GET /pets", 403), ("GET /pets?method=POST", 403), ("POST /pets", 200)]),
    },
];

impl Definition {
    /// `policy`: the id of the policy that tokens get.
    pub(super) fn build_document(&self, policy: &str) -> Value {
        let jwt = json!({
            "enabled": true, "header": {"enabled": true, "name": "Authorization"}, "signingMethod": "hmac",
            "source": encode_base64(SIGNING_KEY), "identityBaseField": "sub", "defaultPolicies": [policy],
        });
        let mut document =
            json!({"openapi": "3.0.3", "info": {"title": self.name, "version": "1"}, "paths": {}});
        for part in self.parts {
            let part = yaml(&part.replace("JWT_SETTINGS", &jwt.to_string()));
            document
                .as_object_mut()
                .unwrap()
                .extend(part.as_object().unwrap().clone());
        }
        document
    }

    /// Builds the API that a user would write by hand for the host `LABEL.site.test`.
    pub(super) fn build_direct_api(&self, label: &str, prefix: &str, backend: &str) -> Value {
        let mut document = self.build_document(label);
        let extension = &mut document["x-tyk-api-gateway"];
        extension["info"] = json!({"id": label, "name": label, "state": {"active": true}});
        extension["server"]["listenPath"] = json!({"value": if prefix.is_empty() { "/" } else { prefix }});
        extension["server"]["customDomain"] = json!({"enabled": true, "name": format!("{label}.site.test")});
        extension["upstream"]["url"] = json!(format!("http://{backend}"));
        extension["upstream"]["preserveHostHeader"] = json!({"enabled": true});
        document
    }

    /// Writes the policy of a definition with tokens. Tyk loads the policy with the next reload.
    pub(super) fn write_policy(&self, stage: &Stage, label: &str, ids: &[String]) {
        if ["jwt", "oauth", "scopes"].contains(&self.name) {
            stage.post(
                "/tyk/policies",
                &grant_access(ids, json!({"id": label, "active": true})),
            );
        }
    }
}

/// Completes a key or a policy with access to these APIs.
pub(super) fn grant_access(ids: &[String], mut holder: Value) -> Value {
    let rights = ids.iter().map(|id| {
        (
            id.clone(),
            json!({"api_id": id, "api_name": id, "versions": ["Default"]}),
        )
    });
    holder["access_rights"] = rights.collect::<Map<_, _>>().into();
    for (field, value) in [("rate", 1_000_000), ("per", 1), ("quota_max", -1)] {
        holder[field] = json!(value);
    }
    holder
}

pub(super) fn create_key(stage: &Stage, ids: &[String], session: Value) -> String {
    text(&stage.post("/tyk/keys", &grant_access(ids, session))["key"]).to_owned()
}

fn encode_base64(bytes: impl AsRef<[u8]>) -> String {
    text(&json!(ByteString(bytes.as_ref().to_vec()))).to_owned()
}

fn sign(message: &str) -> String {
    let mac = Hmac::<Sha256>::new_from_slice(SIGNING_KEY.as_bytes()).unwrap();
    encode_base64(mac.chain_update(message).finalize().into_bytes())
}

fn sign_token(subject: &str, scope: &str) -> String {
    let for_url = |base64: String| base64.replace('+', "-").replace('/', "_").replace('=', "");
    let claims = json!({"sub": format!("{subject}-{scope}"), "scope": scope, "exp": 4_000_000_000_u64});
    let parts = [json!({"alg": "HS256", "typ": "JWT"}), claims];
    let signed = parts
        .map(|part| for_url(encode_base64(part.to_string())))
        .join(".");
    format!("Bearer {signed}.{}", for_url(sign(&signed)))
}

/// A request of a script, with its answer.
pub(super) struct Step {
    pub(super) request: Request,
    pub(super) answer: Option<Answer>,
    /// The status that shows a working definition, where the script knows it. It checks only the directly loaded API.
    pub(super) status: Option<u16>,
}

/// Plays a script against the APIs of one host.
pub(super) struct Player<'a> {
    pub(super) stage: &'a Stage,
    pub(super) topic: &'static str,
    pub(super) label: &'a str,
    pub(super) prefix: &'a str,
    pub(super) ids: &'a [String],
    pub(super) steps: Vec<Step>,
}

impl Player<'_> {
    /// Builds a request whose path is below the prefix.
    fn build(&self, line: &str) -> Request {
        Request::new(self.topic, &line.replacen(' ', &format!(" {}", self.prefix), 1))
    }

    fn send(&self, request: &Request) -> Option<Answer> {
        self.stage.send(&format!("{}.site.test", self.label), request)
    }

    fn play(&mut self, request: Request, status: impl Into<Option<u16>>) {
        let (answer, status) = (self.send(&request), status.into());
        self.steps.push(Step {
            request,
            answer,
            status,
        });
    }

    /// Plays a request for the default rule, and again for the canary rule of a route that has one.
    fn play_twice(&mut self, request: Request, status: impl Into<Option<u16>> + Copy) {
        self.play(request.clone(), status);
        self.play(request.with_header("X-Canary", "1"), status);
    }

    fn play_lines(&mut self, lines: &[(&str, u16)]) {
        for (line, status) in lines {
            self.play_twice(self.build(line), *status);
        }
    }

    fn play_as(&mut self, credentials: &str, line: &str, status: impl Into<Option<u16>> + Copy) {
        self.play_twice(self.build(line).with_header("Authorization", credentials), status);
    }
}

fn play_key(player: &mut Player<'_>) {
    let key = create_key(player.stage, player.ids, json!({}));
    player.play_lines(&[
        ("GET /pets", 401),
        ("PROPFIND /pets", 401),
        ("OPTIONS /pets", 401),
    ]);
    player.play_as("unknown", "GET /pets", 403);
    player.play_as(&key, "GET /pets?b=2&a=1", 200);
    player.play_as(&key, "GET /", 200);
    player.play(player.build("GET /pets").with_header("X-Neighbour", "1"), 401);
}

fn play_corpus(player: &mut Player<'_>) {
    let key = create_key(player.stage, player.ids, json!({}));
    for request in corpus::list_requests() {
        player.play(request.with_header("Authorization", &key), None);
    }
}

fn play_basic(player: &mut Player<'_>) {
    let user = player.label;
    let session = grant_access(player.ids, json!({"basic_auth_data": {"password": "right"}}));
    player.stage.post(&format!("/tyk/keys/{user}"), &session);
    player.play_lines(&[("GET /pets", 401)]);
    for (password, status) in [("wrong", 401), ("right", 200)] {
        let credentials = format!("Basic {}", encode_base64(format!("{user}:{password}")));
        player.play_as(&credentials, "GET /pets", status);
    }
}

fn play_jwt(player: &mut Player<'_>) {
    let token = sign_token(player.label, "read");
    player.play_lines(&[("GET /pets", 400)]);
    player.play_as(&format!("{token}AAAA"), "GET /pets", 403);
    player.play_as(&token, "GET /pets", 200);
}

fn play_hmac(player: &mut Player<'_>) {
    const DATE: &str = "Thu, 01 Jan 2026 00:00:00 GMT";
    let key = create_key(
        player.stage,
        player.ids,
        json!({"hmac_enabled": true, "hmac_string": SIGNING_KEY}),
    );
    player.play_lines(&[("GET /pets", 400)]);
    for (signed, sent, status) in [
        ("/pets", "/pets", 200),
        ("/pets", "/pets/7", 400),
        ("/", "/", 200),
    ] {
        let (prefix, label) = (player.prefix, player.label);
        let signature = sign(&format!("(request-target): get {prefix}{signed}\ndate: {DATE}"));
        let signature = utf8_percent_encode(&signature, NON_ALPHANUMERIC);
        let credentials = format!(
            r#"Signature keyId="{key}",algorithm="hmac-sha256",headers="(request-target) date",signature="{signature}""#
        );
        let request = player
            .build(&format!("GET {sent}?for={label}"))
            .with_header("Date", DATE);
        player.play_twice(request.with_header("Authorization", &credentials), status);
    }
}

fn play_oauth(player: &mut Player<'_>) {
    let client = player.label;
    // A user cannot tell which id of a route authenticates, so the script registers the client for each.
    for id in player.ids {
        let body = json!({"client_id": client, "secret": "right", "api_id": id, "policy_id": client, "redirect_uri": ORIGIN});
        player.stage.post("/tyk/oauth/clients/create", &body);
    }
    for (secret, status) in [("wrong", 403), ("right", 200)] {
        let credentials = format!("Basic {}", encode_base64(format!("{client}:{secret}")));
        let request = player
            .build("POST /oauth/token")
            .with_body(FORM, "grant_type=client_credentials");
        player.play(request.with_header("Authorization", &credentials), status);
    }
    let issued = player
        .steps
        .last()
        .and_then(|step| step.answer.as_ref()?.body.parse::<Value>().ok());
    let token = format!(
        "Bearer {}",
        issued.unwrap_or_default()["access_token"]
            .as_str()
            .unwrap_or("none")
    );
    player.play_lines(&[("GET /pets", 400)]);
    player.play_as(&token, "GET /pets", 200);
}

fn play_scopes(player: &mut Player<'_>) {
    let [read, admin] = ["read", "admin"].map(|scope| sign_token(player.label, scope));
    player.play_as(&read, "DELETE /pets/7", 403);
    player.play_as(&admin, "DELETE /pets/7", 200);
    player.play_as(&read, "GET /pets/7?method=DELETE&a=1", 200);
    for path in [
        "/pets/7?method=GET",
        "/pets/a%2Fb",
        "/pets/50%25",
        "/pets/a%20b",
        "/p%65ts/7",
    ] {
        player.play_as(&read, &format!("DELETE {path}"), None);
    }
}

fn play_validation(player: &mut Player<'_>) {
    for (body, status) in [("{}", 422), (r#"{"name": "Rex"}"#, 200)] {
        player.play_twice(
            player.build("POST /pets").with_body("application/json", body),
            status,
        );
    }
    player.play_lines(&[("GET /pets/7", 200), ("GET /other", 200)]);
    player.play_twice(player.build("GET /pets/seven"), None);
}

fn play_cors(player: &mut Player<'_>) {
    for origin in [ORIGIN, "https://other.test"] {
        let mut preflight = corpus::build_preflight(&format!("{}/pets", player.prefix), origin);
        preflight.topic = player.topic;
        player.play(preflight, 204);
        player.play_twice(player.build("PUT /pets").with_header("Origin", origin), 200);
    }
}

fn play_limit(player: &mut Player<'_>) {
    for status in [200, 200, 200, 429, 429, 429] {
        player.play(player.build("GET /pets"), status);
    }
    player.play_lines(&[("POST /pets", 429), ("GET /pets?check_limits=false", 429)]);
}

fn play_cache(player: &mut Player<'_>) {
    let request = player.build("GET /pets?a=1");
    player.play(request.clone(), 200);
    // Tyk stores an answer in the background, so the script waits for the first hit.
    let is_hit = |answer: &Answer| answer.header(CACHED).is_some();
    let hit = (0..200).find_map(|_| player.send(&request).filter(is_hit));
    // No answer has the status 0: a gateway without a cache fails the check of the directly loaded API.
    let status = Some(if hit.is_some() { 200 } else { 0 });
    let answer = hit.or_else(|| player.send(&request));
    player.steps.push(Step {
        request,
        answer,
        status,
    });
    player.play(player.build("GET /pets?a=2"), 200);
    player.play(player.build("POST /pets?a=1"), 200);
}
