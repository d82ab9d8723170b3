//! The API of an open-source gateway. POST creates and replaces; nothing is served, and nothing is shown by GET, before
//! a reload.

use std::io::Read;

use async_trait::async_trait;
use parking_lot::Mutex;
use reqwest::{Method, header::HeaderName};
use serde::Deserialize;
use serde_json::{Map, Value};
use tokio::sync::RwLock;

use super::{
    super::{
        translate::{EXTENSION, ID, Owner},
        verdict::Mode,
    },
    Bundle, IGNORES_SCOPES, KeyApi, Listed, Signed, StoredCertificate, TykClient, TykError,
    TykErrorClass::{Failing, Refused, Unreachable},
    UNKNOWN_ID,
    call::Call,
    certificates::CertificateStore,
    hazards::Hazards,
    http::{Access, Dial, Http, MayWrite, Pools},
    policies::PolicyApi,
};
use crate::{access::authentication::checks_scopes, metrics::TykMeter, openapi::is_hazardous};

const APIS: &str = "/tyk/apis/oas";
const CERTIFICATES: &str = "/tyk/certs";
/// The id of a certificate is its organisation and this many digits.
const DIGEST_LENGTH: usize = 64;

/// A client of one gateway, or of several behind one address.
pub struct GatewayClient {
    http: Http,
    hazards: Mutex<Hazards>,
    /// The search for hazards runs alone: Tyk edits each document that it shows, and takes no lock for that.
    reading: RwLock<()>,
}

impl GatewayClient {
    /// Connects when a call is made.
    ///
    /// # Errors
    /// `NoConnection`: the URL or the credential cannot be used.
    pub fn new(
        pools: &Pools,
        access: &Access,
        may_write: MayWrite,
        meter: TykMeter,
    ) -> Result<Self, TykError> {
        let header = HeaderName::from_static("x-tyk-authorization");
        Ok(Self {
            http: Http::new(pools, access, header, Mode::OpenSource, may_write, meter)?,
            hazards: Mutex::default(),
            reading: RwLock::default(),
        })
    }

    /// Sends all requests to one replica behind the URL.
    ///
    /// # Errors
    /// `NoConnection`: no HTTP client can be built.
    pub fn dial(mut self, pools: &Pools, access: &Access, dial: &Dial) -> Result<Self, TykError> {
        self.http.dial(pools, access.insecure, dial)?;
        Ok(self)
    }

    /// Answers a read from the list if the document is a hazard. Returns `None` if it can be read by its id.
    async fn read_hazard(&self, id: &str) -> Option<Result<Option<Value>, TykError>> {
        let _alone = self.reading.write().await;
        if !self.hazards.lock().needs_list(id) {
            return None;
        }
        match self.fetch_list().await {
            Ok(all) => {
                let hazard = all
                    .into_iter()
                    .find(|one| one.id == id)
                    .and_then(|one| one.hazard);
                self.hazards
                    .lock()
                    .has(id)
                    .then(|| Ok(hazard.map(|document| *document)))
            }
            Err(error) => {
                self.hazards.lock().record_failed_list();
                Some(Err(error))
            }
        }
    }

    async fn fetch_list(&self) -> Result<Vec<Listed>, TykError> {
        let call = Call::new("list", Method::GET, APIS);
        let listed = self
            .http
            .fetch_list(call, read_list, "Tyk OAS documents", self.http.deadline());
        listed.await.inspect(|all| self.hazards.lock().record_list(all))
    }

    /// Fails unless the gateway's schema has `scopeCheck`: an older gateway takes the document, and admits every valid token.
    /// A build from source knows no version. No answer is remembered, because a rollback of Tyk keeps its address.
    async fn require_scope_check(&self) -> Result<(), TykError> {
        let call = Call::new("schema", Method::GET, "/tyk/schema");
        let schema = self.http.call(&call, self.http.deadline()).await?;
        // Only Tyk's own denial concerns the whole connection. That of a proxy must not stop the other routes.
        if !schema.is_success() && schema.contains("administrative access") {
            return Err(self.http.classify(&call, &schema));
        }
        let detail = if !schema.is_success() || !schema.contains(EXTENSION) {
            "no schema shows that this Tyk knows scopeCheck; let this path through the proxy in front of Tyk"
        } else if !schema.contains("scopeCheck") {
            IGNORES_SCOPES
        } else {
            return Ok(());
        };
        Err(self.http.error(Refused, &call, detail))
    }

    fn store<'a>(&'a self, id: &'a str) -> CertificateStore<'a> {
        CertificateStore {
            http: &self.http,
            path: CERTIFICATES,
            query: Some(("org_id", find_org(id))),
            is_duplicate: |answer| answer.status == 403 && answer.contains("already exists"),
        }
    }
}

/// Returns the organisation of a certificate's id. One gateway can serve several.
fn find_org(id: &str) -> &str {
    id.get(..id.len().saturating_sub(DIGEST_LENGTH))
        .unwrap_or_default()
}

/// A document in a list. Only one at a time is whole in memory.
#[derive(Deserialize)]
#[serde(from = "Map<String, Value>")]
struct ListedDocument(Option<Listed>);

impl From<Map<String, Value>> for ListedDocument {
    fn from(root: Map<String, Value>) -> Self {
        let document = Value::Object(root);
        let id = document
            .get(EXTENSION)
            .and_then(|own| own.pointer("/info/id")?.as_str());
        Self(id.map(str::to_owned).map(|id| Listed {
            signed: Owner::of(&document).map_or(Signed::Not, Signed::By),
            hazard: (id.starts_with(ID) && is_hazardous(&document)).then(|| Box::new(document)),
            id,
        }))
    }
}

fn read_list(list: &mut dyn Read) -> Result<Vec<Listed>, serde_json::Error> {
    // Go encodes a nil slice as null.
    let shown: Option<Vec<ListedDocument>> = serde_json::from_reader(list)?;
    Ok(shown
        .into_iter()
        .flatten()
        .filter_map(|document| document.0)
        .collect())
}

#[async_trait]
impl TykClient for GatewayClient {
    fn mode(&self) -> Mode {
        Mode::OpenSource
    }

    fn describe(&self) -> String {
        self.http.describe_pod().unwrap_or_else(|| "Tyk".to_owned())
    }

    async fn get(&self, id: &str) -> Result<Option<Value>, TykError> {
        if let Some(policy) = PolicyApi::of(&self.http, id) {
            return policy.get().await;
        }
        let is_route = id.starts_with(ID) && id != UNKNOWN_ID;
        let needs_list = is_route && self.hazards.lock().needs_list(id);
        if needs_list && let Some(answer) = Box::pin(self.read_hazard(id)).await {
            return answer;
        }
        let call = Call::new("get", Method::GET, format!("{APIS}/{id}"));
        // A probe must not wait for a list.
        let _shared = if is_route {
            Some(self.reading.read().await)
        } else {
            None
        };
        let answer = self.http.call(&call, self.http.deadline()).await;
        if is_route && answer.as_ref().is_err_and(|error| error.class == Unreachable) {
            self.hazards.lock().record_lost_read();
        }
        let answer = answer?;
        match answer.is_not_found() {
            true => Ok(None),
            false => self.http.read_document(&call, &answer).map(Some),
        }
    }

    async fn list(&self) -> Result<Vec<Listed>, TykError> {
        let _shared = self.reading.read().await;
        self.fetch_list().await
    }

    async fn list_policies(&self) -> Result<Vec<Listed>, TykError> {
        PolicyApi::list(&self.http).await
    }

    fn keys(&self) -> Option<&dyn KeyApi> {
        Some(&self.http)
    }

    async fn write_document(&self, id: &str, document: &Value, exists: bool) -> Result<(), TykError> {
        if let Some(policy) = PolicyApi::of(&self.http, id) {
            return policy.write(document).await;
        }
        if checks_scopes(document) {
            Box::pin(self.require_scope_check()).await?;
        }
        // The copy of an API that a route keeps is not prepared again.
        if is_hazardous(document) {
            self.hazards.lock().add(id);
        }
        let body = document.to_string();
        let verb = if exists { "update" } else { "create" };
        let call = Call::new(verb, Method::POST, APIS)
            .changing(id)
            .body("application/json", body.as_bytes());
        let answer = self.http.require_success(&call, self.http.deadline()).await?;
        let value = self.http.json(&call, &answer)?;
        if value.get("key").and_then(Value::as_str) == Some(id) {
            return Ok(());
        }
        let hint = format!("; this is not about {id}");
        Err(self.http.quote(Failing, &call, &answer, &hint))
    }

    async fn delete(&self, id: &str) -> Result<bool, TykError> {
        if let Some(policy) = PolicyApi::of(&self.http, id) {
            return policy.delete().await.map(|()| false);
        }
        let mut call = Call::new("delete", Method::DELETE, format!("{APIS}/{id}")).changing(id);
        // Tyk answers this for an API that is deleted but still loaded, so a retry does not help.
        call.tolerated = Some("delete failed");
        let answer = self.http.call(&call, self.http.deadline()).await?;
        // A 404 is no proof either: the API may be stored and not loaded yet.
        if answer.is_success() || answer.is_not_found() || answer.status >= 500 {
            return Ok(false);
        }
        Err(self.http.classify(&call, &answer))
    }

    fn take_lost_request(&self, id: &str) -> bool {
        self.http.take_lost_request(id)
    }

    /// A starting gateway answers 503. So does a gateway without Redis, which serves its APIs and may lose them all the same.
    async fn ready(&self) -> bool {
        let mut call = Call::new("ready", Method::GET, "/ready");
        (call.repeat, call.tolerated) = (false, Some(""));
        let answer = self.http.call(&call, self.http.deadline()).await;
        !answer.is_ok_and(|answer| answer.status == 503 && !answer.contains("redis"))
    }

    /// Sends no credential: if the gateway has another `health_check_endpoint_name`, a route may serve this path.
    async fn reaches_redis(&self) -> Result<Option<bool>, TykError> {
        let mut call = Call::new("hello", Method::GET, "/hello");
        (call.repeat, call.is_anonymous, call.tolerated) = (false, true, Some("redis"));
        let answer = self.http.call(&call, self.http.deadline()).await?;
        let health: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        Ok(health
            .pointer("/details/redis/status")
            .map(|status| status != "fail"))
    }

    /// Notifies the other nodes through Redis, which answers at once, then asks this node to reload and waits for it. The
    /// node merges the requests within its one-second tick, so it reloads once. Replicas that get their own writes are not
    /// notified: they would load half of a batch.
    async fn reload(&self) -> Result<(), TykError> {
        if !self.http.has_siblings() {
            let mut group = Call::new("reload_group", Method::GET, "/tyk/reload/group");
            group.writes = true;
            self.http.require_success(&group, self.http.deadline()).await?;
        }
        let mut call = Call::new("reload", Method::GET, "/tyk/reload/").query(&[("block", "true")]);
        call.writes = true;
        call.long = true;
        let (began, until) = (tokio::time::Instant::now(), self.http.reload_deadline());
        let result = self.http.require_success(&call, until).await;
        self.hazards.lock().record_reload();
        match &result {
            Ok(_) => self.http.record_reload(began.elapsed()),
            Err(error) if error.class == Unreachable && tokio::time::Instant::now() >= until => {
                self.http.record_reload_timeout();
            }
            Err(_) => {}
        }
        result.map(drop)
    }

    async fn read_configuration(&self) -> Result<Value, TykError> {
        let call = Call::new("configuration", Method::GET, "/config");
        let answer = self.http.require_success(&call, self.http.deadline()).await?;
        self.http.json(&call, &answer)
    }

    async fn trace(&self, request: &Value) -> Result<Value, TykError> {
        let body = request.to_string();
        let mut call =
            Call::new("trace", Method::POST, "/tyk/debug").body("application/json", body.as_bytes());
        (call.writes, call.repeat) = (false, false);
        let answer = self.http.call(&call, self.http.deadline()).await?;
        let trace = serde_json::from_slice(&answer.body)
            .ok()
            .filter(|_| answer.is_success());
        trace.ok_or_else(|| self.http.error(Failing, &call, "the answer is no trace"))
    }

    async fn certificate(&self, id: &str) -> Result<Option<StoredCertificate>, TykError> {
        let Some(found) = self.store(id).read(id, self.http.deadline()).await? else {
            return Ok(None);
        };
        // That answer may come from the gateway's cache. Only the list of an organisation shows what Redis has.
        let org = find_org(id);
        if org.is_empty() {
            return Ok(Some(found));
        }
        let query = [("org_id", org)];
        let call = Call::new("list_certificates", Method::GET, CERTIFICATES).query(&query);
        let answer = self.http.require_success(&call, self.http.deadline()).await?;
        let list = self.http.json(&call, &answer)?;
        let mut ids = list.get("certs").and_then(Value::as_array).into_iter().flatten();
        Ok(ids.any(|one| one == id).then_some(found))
    }

    async fn replace(&self, id: &str, bundle: &Bundle) -> Result<String, TykError> {
        self.store(id).delete(id, self.http.deadline()).await?;
        self.upload(id, bundle).await
    }

    async fn upload(&self, id: &str, bundle: &Bundle) -> Result<String, TykError> {
        self.store(id)
            .upload(id, "application/x-pem-file", &bundle.0)
            .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::{call::HttpReply, certificates::explain_refusal};
    use serde_json::json;

    fn answer(status: u16, body: impl Into<Vec<u8>>) -> HttpReply {
        let (body, listed) = (body.into(), None);
        HttpReply { status, body, listed }
    }

    #[test]
    fn only_tyks_own_word_says_that_there_is_nothing() {
        for body in [
            json!({"status": "error", "message": "API not found"}),
            json!({"Status": "Error", "Message": "Not found", "Meta": null}),
        ] {
            assert!(answer(404, body.to_string()).is_not_found(), "{body}");
            assert!(!answer(400, body.to_string()).is_not_found(), "{body}");
        }
        for body in [
            // Proxies and clouds in front of it, without a route to it
            r#"{"message":"no Route matched with those values","request_id":"4f6c"}"#,
            r#"{"message":"Not Found"}"#,
            r#"{"status":404,"message":"default backend"}"#,
            r#"{"status":"error"}"#,
            r#"["error"]"#,
            "404 page not found",
            "",
        ] {
            assert!(!answer(404, body).is_not_found(), "{body}");
        }
    }

    #[test]
    fn a_certificate_that_tyk_cannot_read_says_nothing_about_the_credential() {
        let access = Access {
            url: "http://tyk".to_owned(),
            org: String::new(),
            credential: "c".to_owned(),
            insecure: false,
        };
        let pools = Pools::new(None, super::super::http::Limits::default()).unwrap();
        let may_write: MayWrite = std::sync::Arc::new(|| true);
        let gateway = GatewayClient::new(&pools, &access, may_write, TykMeter::default()).unwrap();
        let call = Call::new("upload_certificate", Method::POST, CERTIFICATES);
        let class = |message: &str| {
            let body = json!({"status": "error", "message": message}).to_string();
            explain_refusal(&gateway.http, &call, &answer(403, body)).class
        };
        // Anybody who may write a TLS Secret may bring these about, and all routes share the connection
        for message in [
            "x509: invalid authority key identifier",
            "x509: certificate signed by unknown authority",
            "tls: private key type does not match public key type",
            "certificate is expired",
            "the certificate authority is not known",
        ] {
            assert_eq!(class(message), Refused, "{message}");
        }
        for message in [
            "Attempted administrative access with invalid or missing key!",
            "Not authorised",
            "Unauthorized",
        ] {
            assert_eq!(class(message), super::super::TykErrorClass::Denied, "{message}");
        }
    }
}
