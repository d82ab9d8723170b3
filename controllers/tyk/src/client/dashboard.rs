//! The API of Tyk Dashboard. POST creates, PUT updates, and the Dashboard notifies its gateways. The code follows the
//! published description and other clients; it has never run against a real Dashboard.

use std::io::Read;

use async_trait::async_trait;
use futures::TryStreamExt as _;
use reqwest::{
    Method,
    header::AUTHORIZATION,
    multipart::{Form, Part},
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    super::{
        translate::{EXTENSION, ID, stamp::HASH},
        verdict::Mode,
    },
    Bundle, Listed, Signed, StoredCertificate, TykClient, TykError,
    TykErrorClass::{Failing, Refused},
    UNKNOWN_ID,
    call::{Call, HttpReply},
    certificates::CertificateStore,
    http::{Access, Deadline, Http, MayWrite, Pools},
};
use crate::metrics::TykMeter;

const APIS: &str = "/api/apis/oas";
const ALL: &str = "/api/apis";
const CERTIFICATES: &str = "/api/certs";

/// Root key of a document whose owners come from its context. Owners that a user has set in the Dashboard have no such key.
pub(crate) const HAS_OWNERS: &str = "x-routewright-has-owners";

const OTHER_OWNERS: &str = "the API is owned by other Dashboard users: add the user of the key to its owners in the Dashboard, and to \
                            user_owners or user_group_owners of the OperatorContext";

const DELETED: &str = "; the API was deleted a moment ago and is created again";

/// A client of a Dashboard, for the organisation of its user.
pub struct Dashboard {
    http: Http,
    /// Users and groups.
    owners: (Vec<String>, Vec<String>),
}

/// The attempts of a create whose response is lost.
const CREATE_ATTEMPTS: u32 = 3;

impl Dashboard {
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
        Ok(Self {
            http: Http::new(pools, access, AUTHORIZATION, Mode::Dashboard, may_write, meter)?,
            owners: <_>::default(),
        })
    }

    /// Gives each written API to the users and groups with these ids. Without any, all users own it.
    #[must_use]
    pub fn owned_by(mut self, users: Vec<String>, groups: Vec<String>) -> Self {
        self.owners = (users, groups);
        self
    }

    fn store(&self) -> CertificateStore<'_> {
        CertificateStore {
            http: &self.http,
            path: CERTIFICATES,
            query: None,
            // The Dashboard answers a duplicate with 404.
            is_duplicate: |answer| answer.contains("already exists"),
        }
    }

    fn has_owners(&self) -> bool {
        !(self.owners.0.is_empty() && self.owners.1.is_empty())
    }

    /// Sets [`HAS_OWNERS`] as the context says, whatever an attached definition holds.
    fn mark_owners(&self, document: &Value) -> Value {
        let mut document = document.clone();
        if let Some(root) = document.as_object_mut() {
            root.remove(HAS_OWNERS);
            root.extend(
                self.has_owners()
                    .then(|| (HAS_OWNERS.to_owned(), Value::Bool(true))),
            );
        }
        document
    }

    /// Replaces the owners of an API by the users and groups of the context. A document has no place for them.
    async fn set_owners(&self, id: &str, until: Deadline) -> Result<(), TykError> {
        let (users, groups) = &self.owners;
        let body = json!({"userIds": users, "userGroupIds": groups}).to_string();
        let call = Call::new("access", Method::PUT, format!("{ALL}/{id}/access"))
            .body("application/json", body.as_bytes());
        let answer = self.http.call(&call, until).await?;
        if answer.is_success() {
            return Ok(());
        }
        if answer.is_not_found() && answer.contains("API not found") {
            return Err(self.http.quote(Failing, &call, &answer, DELETED));
        }
        let hint = "; user_owners and user_group_owners of the OperatorContext could not be set: they are ids, and ownership has to be enabled in the Dashboard";
        Err(self.http.quote(Refused, &call, &answer, hint))
    }

    async fn fetch(&self, id: &str, until: Deadline) -> Result<Option<Value>, TykError> {
        let call = Call::new("get", Method::GET, format!("{APIS}/{id}"));
        let answer = self.http.call(&call, until).await?;
        if answer.status == 401 {
            return match self.is_owned_by_others(id, until).await? {
                true => Err(self
                    .http
                    .quote(Refused, &call, &answer, &format!("; {OTHER_OWNERS}"))),
                false => Ok(None),
            };
        }
        match answer.is_unknown_id() {
            true => Ok(None),
            false => self.http.read_document(&call, &answer).map(Some),
        }
    }

    /// Finds the cause of a 401 for an id. Fails if the key is wrong. Before 5.13.1 and 5.8.15, a user who is no admin also gets
    /// 401 for an unknown id; there an API of other users looks absent, and its creation meets a 409.
    async fn is_owned_by_others(&self, id: &str, until: Deadline) -> Result<bool, TykError> {
        if self.is_listed(id, until).await? {
            return Ok(true);
        }
        if id == UNKNOWN_ID {
            return Ok(false);
        }
        let call = Call::new("get", Method::GET, format!("{APIS}/{UNKNOWN_ID}"));
        let answer = self.http.call(&call, until).await?;
        match answer.status == 401 || answer.is_unknown_id() {
            true => Ok(answer.status != 401),
            false => Err(self.http.classify(&call, &answer)),
        }
    }

    /// Searches the list by name, which equals the id.
    async fn is_listed(&self, id: &str, until: Deadline) -> Result<bool, TykError> {
        let listed = self.fetch_list(&[("q", id), ("p", "-2")], until).await?;
        Ok(listed.iter().any(|listed| listed.id == id))
    }

    /// Page -2 is everything. A list shows the definitions behind the documents, which have no owner key.
    async fn fetch_list(&self, query: &[(&str, &str)], until: Deadline) -> Result<Vec<Listed>, TykError> {
        let call = Call::new("list", Method::GET, ALL).query(query);
        self.http.fetch_list(call, read_list, "APIs", until).await
    }

    /// Creates an API. After an ambiguous failure, reads the id before the next attempt.
    async fn create(&self, id: &str, wanted: &Value, until: Deadline) -> Result<(), TykError> {
        let body = wanted.to_string();
        let mut call = Call::new("create", Method::POST, APIS)
            .changing(id)
            .body("application/json", body.as_bytes());
        call.repeat = false;
        let mut tries = 0;
        loop {
            tries += 1;
            match self.http.call(&call, until).await {
                Ok(answer) if answer.is_success() => return self.verify_id(id, &call, &answer, until).await,
                Ok(answer) if answer.status == 409 => {
                    return match self.fetch(id, until).await? {
                        Some(found) if has_same_hash(&found, wanted) => Ok(()),
                        None => {
                            let hint =
                                format!("; the id is taken and cannot be read, so probably {OTHER_OWNERS}");
                            Err(self.http.quote(Failing, &call, &answer, &hint))
                        }
                        Some(_) => Err(self.http.quote(
                            Failing,
                            &call,
                            &answer,
                            "; it was not there a moment ago and is looked at again",
                        )),
                    };
                }
                Ok(answer) => return Err(self.explain_refusal(&call, &answer, wanted)),
                Err(error) if !error.is_transient() || tries >= CREATE_ATTEMPTS => return Err(error),
                Err(error) => match self.fetch(id, until).await {
                    Ok(None) => {}
                    Ok(Some(found)) if has_same_hash(&found, wanted) => return Ok(()),
                    // Another document has the id; `sync` checks its owner.
                    Ok(Some(_)) | Err(_) => return Err(error),
                },
            }
        }
    }

    /// Checks that the Dashboard kept the requested id. Old versions assign their own.
    async fn verify_id(
        &self,
        id: &str,
        call: &Call<'_>,
        answer: &HttpReply,
        until: Deadline,
    ) -> Result<(), TykError> {
        let value = self.http.json(call, answer)?;
        let given = |key: &str| value.get(key).and_then(Value::as_str);
        if given("ID") == Some(id) || given("Meta") == Some(id) || self.fetch(id, until).await?.is_some() {
            return Ok(());
        }
        if let Some(other) = given("ID").or(given("Meta")).filter(|other| is_path_safe(other)) {
            let remove = Call::new("delete", Method::DELETE, format!("{APIS}/{other}"));
            self.http.call(&remove, until).await?;
        }
        let hint = format!("; the API got another id than {id}: this Dashboard is too old");
        Err(self.http.quote(Refused, call, answer, &hint))
    }

    async fn update(&self, id: &str, wanted: &Value, found: &Value, until: Deadline) -> Result<(), TykError> {
        // Set the owners first: an interrupted update is retried.
        if self.has_owners() || found.get(HAS_OWNERS).is_some() {
            self.set_owners(id, until).await?;
        }
        let body = carry_over(wanted, found).to_string();
        let call = Call::new("update", Method::PUT, format!("{APIS}/{id}"))
            .changing(id)
            .body("application/json", body.as_bytes());
        let answer = self.http.call(&call, until).await?;
        if answer.is_success() {
            return Ok(());
        }
        if answer.is_not_found() {
            return Err(self.http.quote(Failing, &call, &answer, DELETED));
        }
        if answer.status == 401 {
            // The new owners may exclude the user of the key, and a read says so.
            self.fetch(id, until).await?;
        }
        Err(self.explain_refusal(&call, &answer, wanted))
    }

    fn explain_refusal(&self, call: &Call<'_>, answer: &HttpReply, wanted: &Value) -> TykError {
        if refuses_versions(answer, wanted) {
            let hint = "; the Dashboard refuses the APIs that info.versioning names. Extensions name internal APIs that way, by ids in \
                        upper case, and were never run with a Dashboard: disable the extensions, or use an open-source gateway";
            return self.http.quote(Refused, call, answer, hint);
        }
        if answer.status == 403 && answer.contains("same url") {
            let hint = "; set enable_duplicate_slugs to true in the Dashboard's configuration: routes of several \
                        hosts share a path";
            return self.http.quote(Refused, call, answer, hint);
        }
        self.http.classify(call, answer)
    }
}

/// Whether a refusal is about versions that name Routewright's APIs. The Dashboard's words for that are not published.
fn refuses_versions(answer: &HttpReply, wanted: &Value) -> bool {
    let versions = wanted
        .get(EXTENSION)
        .and_then(|part| part.pointer("/info/versioning/versions")?.as_array());
    let ids = versions
        .into_iter()
        .flatten()
        .filter_map(|version| version.get("id")?.as_str());
    let mut ids = ids.filter(|id| id.starts_with(&ID.to_ascii_uppercase()));
    let is_about_versions = answer.contains("version") || answer.contains("could not retrieve");
    answer.status != 401 && ids.any(|id| is_about_versions || answer.contains(id))
}

fn is_path_safe(id: &str) -> bool {
    !id.is_empty()
        && id
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
}

fn has_same_hash(found: &Value, wanted: &Value) -> bool {
    let hash = |value: &Value| value.get(HASH).and_then(Value::as_str).map(str::to_owned);
    hash(found).is_some() && hash(found) == hash(wanted)
}

/// Copies the fields that the Dashboard filled in and may expect in an update: its database id and the organisation.
fn carry_over(wanted: &Value, found: &Value) -> Value {
    let mut whole = wanted.clone();
    let info = |value: &Value, key: &str| value.get(EXTENSION)?.get("info")?.get(key).cloned();
    for key in ["dbId", "orgId"] {
        let Some(value) = info(found, key) else {
            continue;
        };
        let place = whole
            .get_mut(EXTENSION)
            .and_then(|extension| extension.get_mut("info"))
            .and_then(Value::as_object_mut);
        if let Some(info) = place {
            info.entry(key).or_insert(value);
        }
    }
    whole
}

/// The used fields of a list.
#[derive(Deserialize)]
struct Page {
    apis: Option<Vec<PageItem>>,
}

#[derive(Deserialize)]
struct PageItem {
    #[serde(rename = "api_definition")]
    definition: Option<Definition>,
}

#[derive(Deserialize)]
struct Definition {
    #[serde(rename = "api_id")]
    id: Option<String>,
}

fn read_list(list: &mut dyn Read) -> Result<Vec<Listed>, serde_json::Error> {
    let page: Page = serde_json::from_reader(list)?;
    let ids = page
        .apis
        .into_iter()
        .flatten()
        .filter_map(|api| api.definition?.id);
    let listed = |id| Listed {
        id,
        signed: Signed::NotShown,
        hazard: None,
    };
    Ok(ids.map(listed).collect())
}

#[async_trait]
impl TykClient for Dashboard {
    fn mode(&self) -> Mode {
        Mode::Dashboard
    }

    async fn get(&self, id: &str) -> Result<Option<Value>, TykError> {
        self.fetch(id, self.http.deadline()).await
    }

    async fn confirm_absent(&self, id: &str) -> Result<(), TykError> {
        if !self.is_listed(id, self.http.deadline()).await? {
            return Ok(());
        }
        let call = Call::new("get", Method::GET, format!("{APIS}/{id}"));
        let detail = "the Dashboard lists the API and does not find it; its log says why";
        Err(self.http.error(Failing, &call, detail))
    }

    async fn list(&self) -> Result<Vec<Listed>, TykError> {
        self.fetch_list(&[("p", "-2")], self.http.deadline()).await
    }

    async fn write_document(&self, id: &str, document: &Value, exists: bool) -> Result<(), TykError> {
        let (wanted, until) = (self.mark_owners(document), self.http.deadline());
        if exists && let Some(found) = self.fetch(id, until).await? {
            return self.update(id, &wanted, &found, until).await;
        }
        self.create(id, &wanted, until).await?;
        if !self.has_owners() {
            return Ok(());
        }
        let handed = self.set_owners(id, until).await;
        if handed.is_err() {
            // No later sync checks the owners of an up-to-date API, so the API must not exist without them.
            let remove = Call::new("delete", Method::DELETE, format!("{APIS}/{id}")).changing(id);
            self.http.call(&remove, until).await?;
        }
        handed
    }

    async fn delete(&self, id: &str) -> Result<bool, TykError> {
        let call = Call::new("delete", Method::DELETE, format!("{APIS}/{id}")).changing(id);
        let answer = self.http.call(&call, self.http.deadline()).await?;
        if answer.is_unknown_id() {
            return self.confirm_absent(id).await.map(|()| true);
        }
        match answer.status {
            _ if answer.is_success() => Ok(true),
            // The Dashboard's answer to any deletion that fails.
            400 => Err(self.http.quote(Failing, &call, &answer, "")),
            // A read tells the causes of a 401 apart.
            401 if self.get(id).await?.is_none() => Ok(true),
            _ => Err(self.http.classify(&call, &answer)),
        }
    }

    fn take_lost_request(&self, id: &str) -> bool {
        self.http.take_lost_request(id)
    }

    async fn reload(&self) -> Result<(), TykError> {
        Ok(())
    }

    async fn certificate(&self, id: &str) -> Result<Option<StoredCertificate>, TykError> {
        self.store().read(id, self.http.deadline()).await
    }

    async fn replace(&self, id: &str, bundle: &Bundle) -> Result<String, TykError> {
        self.store().delete(id, self.http.deadline()).await?;
        self.upload(id, bundle).await
    }

    async fn upload(&self, id: &str, bundle: &Bundle) -> Result<String, TykError> {
        let failed = |error| {
            TykError::new(
                Failing,
                format!("the upload of certificate {id} cannot be built: {error}"),
            )
        };
        let (content_type, body) = build_form(&bundle.0).await.map_err(failed)?;
        self.store().upload(id, &content_type, &body).await
    }
}

/// Returns the content type and the bytes of a form with one file. A retry needs bytes: a stream can be sent only once.
async fn build_form(pem: &[u8]) -> reqwest::Result<(String, Vec<u8>)> {
    let file = Part::bytes(pem.to_vec()).file_name("cert.pem");
    let form = Form::new().part("cert", file.mime_str("application/octet-stream")?);
    let content_type = format!("multipart/form-data; boundary={}", form.boundary());
    let chunks: Vec<_> = form.into_stream().try_collect().await?;
    Ok((content_type, chunks.concat()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_dashboard_filled_in_is_carried_and_nothing_else() {
        let wanted = json!({EXTENSION: {"info": {"id": "gwapi-1", "orgId": "mine"}}});
        let found =
            json!({EXTENSION: {"info": {"id": "gwapi-1", "dbId": "66", "orgId": "theirs", "name": "x"}}});
        assert_eq!(
            carry_over(&wanted, &found),
            json!({EXTENSION: {"info": {"id": "gwapi-1", "orgId": "mine", "dbId": "66"}}})
        );
    }
}
