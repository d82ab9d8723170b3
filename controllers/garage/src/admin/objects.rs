//! Sends the requests that empty a bucket to the S3 API. No error quotes a URL or the name of an object: the
//! URLs are signed.

use std::time::Duration;

use jiff::Timestamp;
use reconcile_kit::http::{BodyError, LimitedBody, describe_error};
use reqwest::{Client, RequestBuilder, StatusCode};
use rusty_s3::{
    S3Action as _, UrlStyle,
    actions::{DeleteObjectsResponse, ListObjectsV2, ObjectIdentifier},
};

use super::{
    AdminError, AdminErrorClass, Call, Credentials, Endpoint, S3Api, S3Bucket,
    object_url::{VALIDITY, sign_deletion, sign_plain_slashes},
};

/// The most names in one answer. Garage deletes them in turn, within the time of one call.
pub(crate) const PAGE: usize = 250;
/// The error codes that are quoted. A tenant chooses the endpoint, and must not read another server's answers.
const CODES: [&str; 4] = [
    "AccessDenied",
    "AuthorizationHeaderMalformed",
    "InvalidRequest",
    "NoSuchBucket",
];

/// One call to the S3 API.
pub(super) struct S3Call<'a> {
    client: &'a Client,
    body_cap: usize,
    call: Call,
    endpoint: &'a Endpoint,
    bucket: rusty_s3::Bucket,
    key: rusty_s3::Credentials,
    deadline: tokio::time::Instant,
}

impl<'a> S3Call<'a> {
    pub(super) fn new(
        client: &'a Client,
        timeout: Duration,
        body_cap: usize,
        call: Call,
        target: &'a S3Bucket,
    ) -> Result<Self, AdminError> {
        let S3Api { endpoint, region } = &target.api;
        let Credentials { id, secret } = &target.credentials;
        let bucket = rusty_s3::Bucket::new(endpoint.0.clone(), UrlStyle::Path, target.alias, region.clone())
            .map_err(|error| AdminError::new(AdminErrorClass::Invalid, call, endpoint, &error.to_string()))?;
        Ok(Self {
            client,
            body_cap,
            call,
            endpoint,
            bucket,
            key: rusty_s3::Credentials::new(id.as_str(), secret.expose()),
            deadline: tokio::time::Instant::now() + timeout,
        })
    }

    pub(super) async fn list(&self, after: Option<&str>) -> Result<Vec<String>, AdminError> {
        let mut action = self.bucket.list_objects_v2(Some(&self.key));
        action.with_max_keys(PAGE);
        if let Some(name) = after {
            action.with_start_after(name);
        }
        let answer = self.send(self.client.get(action.sign(VALIDITY))).await?;
        let page = ListObjectsV2::parse_response(&answer).map_err(|_| self.reject_answer())?;
        Ok(page.contents.into_iter().map(|object| object.key).collect())
    }

    pub(super) async fn delete(&self, names: &[String]) -> Result<(), AdminError> {
        let mut batch = Vec::new();
        for name in names {
            if fits_xml(name) {
                batch.push(ObjectIdentifier::new(name.clone()));
            } else {
                self.delete_by_url(name).await?;
            }
        }
        if batch.is_empty() {
            return Ok(());
        }
        let mut action = self.bucket.delete_objects(Some(&self.key), batch.iter());
        action.set_quiet(true);
        let request = self.client.post(action.sign(VALIDITY));
        let (body, digest) = action.body_with_md5();
        let answer = self
            .send(request.header("content-md5", digest).body(body))
            .await?;
        let result = DeleteObjectsResponse::parse(&answer).map_err(|_| self.reject_answer())?;
        if result.errors.iter().any(|error| error.code != "NoSuchKey") {
            return Err(self.build_error(
                AdminErrorClass::Unavailable,
                "Garage could not delete some objects",
            ));
        }
        Ok(())
    }

    async fn delete_by_url(&self, name: &str) -> Result<(), AdminError> {
        let url = sign_deletion(&self.bucket, &self.key, name, Timestamp::now());
        if let Some(plain) = sign_plain_slashes(&url, &self.key) {
            match self.send(self.client.delete(plain)).await {
                Err(error) if error.class() == AdminErrorClass::Unauthorized => {}
                answer => return answer.map(drop),
            }
        }
        self.send(self.client.delete(url)).await.map(drop)
    }

    async fn send(&self, request: RequestBuilder) -> Result<String, AdminError> {
        let answer = tokio::time::timeout_at(self.deadline, self.exchange(request)).await;
        answer.unwrap_or_else(|_| Err(self.build_error(AdminErrorClass::Timeout, "no whole answer in time")))
    }

    async fn exchange(&self, request: RequestBuilder) -> Result<String, AdminError> {
        let response = request
            .send()
            .await
            .map_err(|error| self.build_transport_error(error))?;
        let status = response.status();
        let text = match LimitedBody::new(response, self.body_cap).read_all().await {
            Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
            Err(BodyError::Transport(error)) => return Err(self.build_transport_error(error)),
            Err(too_large) => return Err(self.build_error(AdminErrorClass::TooLarge, &too_large.to_string())),
        };
        let class = match status {
            _ if status.is_success() => return Ok(text),
            StatusCode::FORBIDDEN | StatusCode::NOT_FOUND => AdminErrorClass::Unauthorized,
            _ if status.is_server_error() => AdminErrorClass::Unavailable,
            _ => AdminErrorClass::Invalid,
        };
        let code = CODES
            .into_iter()
            .find(|code| text.contains(&format!("<Code>{code}</Code>")));
        Err(self.build_error(class, format!("{status} {}", code.unwrap_or_default()).trim_end()))
    }

    fn reject_answer(&self) -> AdminError {
        self.build_error(AdminErrorClass::Garbage, "the answer is not that of an S3 API")
    }

    fn build_transport_error(&self, error: reqwest::Error) -> AdminError {
        self.build_error(AdminErrorClass::Connect, &describe_error(&error.without_url()))
    }

    fn build_error(&self, class: AdminErrorClass, detail: &str) -> AdminError {
        AdminError::new(class, self.call, self.endpoint, detail)
    }
}

/// Whether every XML parser returns the name unchanged.
fn fits_xml(name: &str) -> bool {
    name.trim() == name && !name.contains(|c: char| c.is_control() || matches!(c, '\u{fffe}' | '\u{ffff}'))
}
