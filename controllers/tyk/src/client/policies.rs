//! The policies of an open-source gateway, in the form in which sync handles documents. Tyk drops the fields of a policy that
//! it does not know, so the stamp travels in its metadata.

use std::io::Read;

use reqwest::Method;
use serde_json::{Map, Value};

use super::{Listed, Signed, TykError, TykErrorClass, call::Call, http::Http};
use crate::{
    access::policy::{POLICY, POLICY_ID},
    translate::Owner,
};

const POLICIES: &str = "/tyk/policies";
/// The metadata that holds the root keys of the document, as JSON.
const STAMP: &str = "routewright-policy";

fn wrap(mut policy: Value) -> Value {
    let stamp = policy
        .get_mut("meta_data")
        .and_then(|data| data.as_object_mut()?.remove(STAMP));
    let root = stamp.and_then(|stamp| serde_json::from_str(stamp.as_str()?).ok());
    let mut root: Map<String, Value> = root.unwrap_or_default();
    root.insert(POLICY.to_owned(), policy);
    Value::Object(root)
}

fn unwrap(document: &Value) -> Value {
    let mut root = document.as_object().cloned().unwrap_or_default();
    let mut policy = root.remove(POLICY).unwrap_or_default();
    if let Some(data) = policy.get_mut("meta_data").and_then(Value::as_object_mut) {
        data.insert(STAMP.to_owned(), Value::Object(root).to_string().into());
    }
    policy
}

fn read_list(list: &mut dyn Read) -> Result<Vec<Listed>, serde_json::Error> {
    let shown: Option<Vec<Value>> = serde_json::from_reader(list)?;
    let describe = |policy: Value| {
        let id = format!("{POLICY_ID}{}", policy.get("id")?.as_str()?);
        let signed = Owner::of(&wrap(policy)).map_or(Signed::Not, Signed::By);
        Some(Listed {
            id,
            signed,
            hazard: None,
        })
    };
    Ok(shown.into_iter().flatten().filter_map(describe).collect())
}

/// The calls about one policy.
pub(super) struct PolicyApi<'a> {
    http: &'a Http,
    /// The id in sync.
    id: &'a str,
    path: String,
}

impl<'a> PolicyApi<'a> {
    /// Returns `None` for the id of an API.
    pub(super) fn of(http: &'a Http, id: &'a str) -> Option<Self> {
        let path = format!("{POLICIES}/{}", id.strip_prefix(POLICY_ID)?);
        Some(Self { http, id, path })
    }

    pub(super) async fn list(http: &Http) -> Result<Vec<Listed>, TykError> {
        let call = Call::new("list_policies", Method::GET, POLICIES);
        http.fetch_list(call, read_list, "policies", http.deadline())
            .await
    }

    pub(super) async fn get(&self) -> Result<Option<Value>, TykError> {
        let call = Call::new("get_policy", Method::GET, &self.path);
        let answer = self.http.call(&call, self.http.deadline()).await?;
        match answer.is_not_found() {
            true => Ok(None),
            false => self.http.read_document(&call, &answer).map(wrap).map(Some),
        }
    }

    pub(super) async fn write(&self, document: &Value) -> Result<(), TykError> {
        let body = unwrap(document).to_string();
        let mut call = Call::new("write_policy", Method::POST, POLICIES)
            .changing(self.id)
            .body("application/json", body.as_bytes());
        call.tolerated = Some("policy storage");
        let answer = self.http.call(&call, self.http.deadline()).await?;
        let hint = "; set policies.policy_path of the gateway to a folder that exists and is writable";
        match answer.status {
            200..300 => Ok(()),
            500.. => Err(self.http.quote(TykErrorClass::Refused, &call, &answer, hint)),
            _ => Err(self.http.classify(&call, &answer)),
        }
    }

    /// Tyk answers 500 for a policy that has no file, so only a read after the reload tells the result.
    pub(super) async fn delete(&self) -> Result<(), TykError> {
        let mut call = Call::new("delete_policy", Method::DELETE, &self.path).changing(self.id);
        call.tolerated = Some("delete failed");
        let answer = self.http.call(&call, self.http.deadline()).await?;
        match answer.is_success() || answer.status >= 500 {
            true => Ok(()),
            false => Err(self.http.classify(&call, &answer)),
        }
    }
}
