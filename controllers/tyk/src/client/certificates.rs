//! Tyk's certificate store, which the gateway and the Dashboard expose almost alike. Reads no Secret.

use reqwest::Method;
use serde_json::Value;

use super::{
    ORG_REMEDY, StoredCertificate, TykError,
    TykErrorClass::{Failing, Refused},
    call::{Call, HttpReply},
    http::{Deadline, Http},
};

pub(super) struct CertificateStore<'a> {
    pub http: &'a Http,
    pub path: &'static str,
    /// The query parameter of each write.
    pub query: Option<(&'a str, &'a str)>,
    /// Whether an upload found the id taken.
    pub is_duplicate: fn(&HttpReply) -> bool,
}

impl CertificateStore<'_> {
    pub(super) async fn read(
        &self,
        id: &str,
        until: Deadline,
    ) -> Result<Option<StoredCertificate>, TykError> {
        let call = Call::new("get_certificate", Method::GET, format!("{}/{id}", self.path));
        let answer = self.http.call(&call, until).await?;
        if answer.is_success() {
            let has_private = self.http.json(&call, &answer)?.get("has_private") == Some(&Value::Bool(true));
            return Ok(Some(StoredCertificate { has_private }));
        }
        if answer.is_not_found() {
            return Ok(None);
        }
        Err(self.classify(&call, &answer))
    }

    pub(super) async fn delete(&self, id: &str, until: Deadline) -> Result<(), TykError> {
        let path = format!("{}/{id}", self.path);
        let call = Call::new("delete_certificate", Method::DELETE, path).query(self.query.as_slice());
        let answer = self.http.call(&call, until).await?;
        if answer.is_success() {
            return Ok(());
        }
        if !answer.is_not_found() {
            return Err(self.classify(&call, &answer));
        }
        // The Dashboard also answers 404 when the deletion fails.
        match self.read(id, until).await? {
            None => Ok(()),
            Some(_) => Err(self
                .http
                .quote(Failing, &call, &answer, "; the certificate is still there")),
        }
    }

    /// Classifies an unexpected answer about one id, which begins with the organisation.
    fn classify(&self, call: &Call<'_>, answer: &HttpReply) -> TykError {
        match answer.contains("non-owned") {
            true => self.http.quote(Refused, call, answer, &format!("; {ORG_REMEDY}")),
            false => self.http.classify(call, answer),
        }
    }

    /// Returns the id that Tyk gave the certificate.
    pub(super) async fn upload(&self, id: &str, content_type: &str, body: &[u8]) -> Result<String, TykError> {
        let (http, until) = (self.http, self.http.deadline());
        let call = Call::new("upload_certificate", Method::POST, self.path)
            .query(self.query.as_slice())
            .body(content_type, body);
        let mut has_deleted = false;
        loop {
            let answer = http.call(&call, until).await?;
            if answer.is_success() {
                return match http.json(&call, &answer)?.get("id") {
                    Some(Value::String(id)) => Ok(id.clone()),
                    _ => Err(http.quote(Failing, &call, &answer, "; there is no id in it")),
                };
            }
            if !(self.is_duplicate)(&answer) {
                return Err(explain_refusal(http, &call, &answer));
            }
            let stored = self.read(id, until).await?;
            if stored.is_some_and(|stored| stored.has_private) {
                return Ok(id.to_owned());
            }
            if has_deleted {
                return Err(http.classify(&call, &answer));
            }
            // The stored certificate has no key: it is useless and blocks the upload of the complete one.
            self.delete(id, until).await?;
            has_deleted = true;
        }
    }
}

/// Explains a refused certificate by the text of the reply, because every refusal has the same code.
pub(super) fn explain_refusal(http: &Http, call: &Call<'_>, answer: &HttpReply) -> TykError {
    if [
        "redis",
        "storage:",
        "dial tcp",
        "i/o timeout",
        "connection re",
        "eof",
    ]
    .iter()
    .any(|words| answer.contains(words))
    {
        let detail = "answered that its Redis fails; check Redis, or on Tyk 5.14 and newer set spec.gateway.embedCertificates";
        return http.error(Failing, call, detail);
    }
    let hint = if answer.contains("private key type does not match")
        || answer.contains("private key does not match")
    {
        "; tls.key does not belong to the first certificate of tls.crt"
    } else if answer.contains("expired") {
        "; renew the certificate in the Secret"
    } else if answer.contains("failed to decode certificate") || answer.contains("PEM") {
        "; tls.crt and tls.key must be PEM"
    } else if answer.contains("x509:") || answer.contains("tls:") || answer.contains("asn1:") {
        "; it is about what tls.crt and tls.key hold"
    } else if answer.is_not_found() && answer.contains("could not create certificate") {
        "; check tls.crt and tls.key, and the log of the Dashboard"
    } else {
        return http.classify(call, answer);
    };
    http.quote(Refused, call, answer, hint)
}
