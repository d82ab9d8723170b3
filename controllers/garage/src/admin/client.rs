//! The Admin API over HTTP. Never retries: the framework retries the reconcile.

use std::{fmt, time::Duration};

use async_trait::async_trait;
use reconcile_kit::http::{
    BodyError, Credential, LimitedBody, build_client, describe_error, parse_ca_bundle, redirect_target,
};
use reqwest::header::{ACCEPT, AUTHORIZATION};
use reqwest::{Client, Method, RequestBuilder, StatusCode};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;
use tokio::time::timeout;
use tracing::Instrument as _;

use super::{
    AdminError, AdminErrorClass, BucketId, BucketInfo, BucketUpdate, Call, ClusterHealth, Endpoint,
    GarageAdmin, KeyAnswer, KeyInfo, KeyRequest, ObjectRequest, Token, TokenError,
    error::{ErrorDocument, classify, describe_failure, describe_redirect},
    objects::S3Call,
};

/// The longest that one call may take, from connecting to the last byte of the answer.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(15);
/// The largest answer that is read, in bytes. A longer one is refused, not cut. A tenant chooses the endpoint, and dozens of
/// calls run concurrently; a bucket with 2 000 keys fits.
const BODY_CAP: usize = 1024 * 1024;
/// A list may be this many times larger: 10 000 keys or buckets fit.
const LIST_FACTOR: usize = 4;
const NO_BODY: Option<()> = None;

type Query<'a> = &'a [(&'a str, &'a str)];

/// Why [`AdminHttp`] could not be built.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct HttpError(String);

/// The connections, trusted certificates and limits that the clients of all Garage clusters share.
#[derive(Clone, Debug)]
pub struct AdminHttp {
    pub(super) client: Client,
    pub(super) timeout: Duration,
    pub(super) body_cap: usize,
}

impl AdminHttp {
    /// `extra_ca` is a PEM bundle to trust in addition to the system's certificates.
    ///
    /// # Errors
    /// The bundle holds no certificate or a broken one.
    pub fn new(extra_ca: Option<&[u8]>) -> Result<Self, HttpError> {
        let extra = parse_ca_bundle(extra_ca).map_err(|error| HttpError(error.to_string()))?;
        let client = build_client(&extra, |builder| builder.pool_max_idle_per_host(4)).map_err(|error| {
            let with = extra_ca.map_or("", |_| " with the extra CA bundle");
            HttpError(format!("HTTP client{with}: {}", describe_error(&error)))
        })?;
        Ok(Self {
            client,
            timeout: CALL_TIMEOUT,
            body_cap: BODY_CAP,
        })
    }

    /// Replaces the time limit of a call and the size limit of an answer, in bytes.
    #[must_use]
    pub fn with_limits(mut self, timeout: Duration, body_cap: usize) -> Self {
        self.timeout = timeout;
        self.body_cap = body_cap;
        self
    }
}

/// The Admin API of one Garage cluster over HTTP.
#[derive(Clone)]
pub struct AdminClient {
    http: AdminHttp,
    endpoint: Endpoint,
    pub(super) token: Token,
    pub(super) authorization: Credential,
}

impl fmt::Debug for AdminClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "AdminClient({})", self.endpoint)
    }
}

impl AdminClient {
    /// A client for `endpoint`. Connects only when a call is made.
    ///
    /// # Errors
    /// Never for a [`Token`] that its constructors made.
    pub fn new(http: AdminHttp, endpoint: Endpoint, token: Token) -> Result<Self, TokenError> {
        let authorization =
            Credential::new("Bearer ", &token.0, "(token)").ok_or(TokenError::NotVisibleAscii)?;
        Ok(Self {
            http,
            endpoint,
            token,
            authorization,
        })
    }

    async fn send(
        &self,
        call: Call,
        query: Query<'_>,
        body: Option<impl Serialize>,
    ) -> Result<Vec<u8>, AdminError> {
        let method = if call.writes() { Method::POST } else { Method::GET };
        // The name of the call and nothing of its query, body or headers: a trace is read by more people than a Secret.
        let span = tracing::info_span!(
            "garage",
            otel.name = call.as_str(),
            otel.kind = "client",
            http.request.method = method.as_str(),
            server.address = self.endpoint.0.host_str().unwrap_or_default(),
            http.response.status_code = tracing::field::Empty,
            error.class = tracing::field::Empty,
            error.message = tracing::field::Empty,
            otel.status_code = tracing::field::Empty,
        );
        let mut request = self
            .http
            .client
            .request(method, self.endpoint.url_of(call, query))
            .header(AUTHORIZATION, self.authorization.header())
            .header(ACCEPT, "application/json");
        if let Some(body) = body {
            request = request.json(&body);
        }
        let exchange = self.exchange(call, request).instrument(span.clone());
        let answer = timeout(self.http.timeout, exchange).await.unwrap_or_else(|_| {
            let detail = format!("no whole answer within {} ms", self.http.timeout.as_millis());
            Err(self.build_error(AdminErrorClass::Timeout, call, &detail))
        });
        if let Err(error) = &answer {
            span.record("error.class", error.class().as_str());
            // A lookup that finds no bucket is not a failure.
            if error.class() != AdminErrorClass::NotFound {
                span.record("otel.status_code", "ERROR");
                span.record("error.message", tracing::field::display(error));
            }
        }
        answer
    }

    async fn exchange(&self, call: Call, request: RequestBuilder) -> Result<Vec<u8>, AdminError> {
        let response = request
            .send()
            .await
            .map_err(|e| self.build_transport_error(call, &e))?;
        let status = response.status();
        tracing::Span::current().record("http.response.status_code", i64::from(status.as_u16()));
        if status.is_redirection() {
            let target = describe_redirect(&self.endpoint.0, redirect_target(&response));
            let detail = format!(
                "answers {status} with a redirect to {target}; redirects are not followed, give the address \
                 itself as endpoint"
            );
            return Err(self.build_error(AdminErrorClass::Redirect, call, &detail));
        }
        let factor = if matches!(call, Call::ListKeys | Call::ListBuckets) {
            LIST_FACTOR
        } else {
            1
        };
        match LimitedBody::new(response, self.http.body_cap.saturating_mul(factor))
            .read_all()
            .await
        {
            Ok(bytes) if status.is_success() => Ok(bytes),
            Ok(bytes) => Err(self.build_status_error(call, status, &bytes)),
            Err(BodyError::Transport(error)) => Err(self.build_transport_error(call, &error)),
            Err(too_large) => Err(self.build_error(AdminErrorClass::TooLarge, call, &too_large.to_string())),
        }
    }

    async fn read<T: DeserializeOwned>(
        &self,
        call: Call,
        query: Query<'_>,
        body: Option<impl Serialize>,
    ) -> Result<T, AdminError> {
        let bytes = self.send(call, query, body).await?;
        let mut json = serde_json::Deserializer::from_slice(&bytes);
        serde_path_to_error::deserialize(&mut json).map_err(|e| {
            // Name the path and never the value: a tenant chooses the endpoint.
            let at = match e.path().to_string() {
                path if path == "." => String::new(),
                path => format!(" at {path}"),
            };
            let what = if e.inner().is_data() {
                "another form"
            } else {
                "no JSON"
            };
            let detail =
                format!("the answer is not what Garage's Admin API v2 sends: {what}{at}; check the endpoint");
            self.build_error(AdminErrorClass::Garbage, call, &detail)
        })
    }

    /// Like [`Self::read`], for calls about one bucket. Rejects a response that describes another bucket.
    async fn read_bucket(
        &self,
        call: Call,
        id: &BucketId,
        query: Query<'_>,
        body: Option<impl Serialize>,
    ) -> Result<BucketInfo, AdminError> {
        let info: BucketInfo = self.read(call, query, body).await?;
        if info.id == *id {
            return Ok(info);
        }
        let detail = "the answer is about another bucket than asked";
        Err(self.build_error(AdminErrorClass::Garbage, call, detail))
    }

    fn build_status_error(&self, call: Call, status: StatusCode, bytes: &[u8]) -> AdminError {
        let document: Option<ErrorDocument> = serde_json::from_slice(bytes).ok();
        let class = classify(call, status, document.as_ref().map(|d| d.code.as_str()));
        let scrubbed = document.map(|document| ErrorDocument {
            message: match call {
                // The message may quote the request, which holds a secret access key.
                Call::ImportKey => String::new(),
                _ => self.authorization.scrub(&document.message),
            },
            ..document
        });
        let text = describe_failure(status, scrubbed.as_ref());
        let hint = match class {
            AdminErrorClass::Unauthorized if self.token.has_dot() => format!(
                "; the token contains '.', so Garage looks it up among those made with `garage admin-token create`: it is \
                 wrong, expired, or its scope lacks {call}; as static admin_token one with a dot never works"
            ),
            AdminErrorClass::Unauthorized => {
                format!(
                    "; the token is wrong, expired, or its scope lacks {call}; a Garage without an admin_token needs a token from `garage admin-token create`"
                )
            }
            AdminErrorClass::Garbage => {
                "; this does not look like Garage's Admin API v2, check the endpoint".to_owned()
            }
            _ => String::new(),
        };
        self.build_error(class, call, &(text + &hint))
    }

    fn build_transport_error(&self, call: Call, error: &reqwest::Error) -> AdminError {
        let class = if error.is_timeout() {
            AdminErrorClass::Timeout
        } else {
            AdminErrorClass::Connect
        };
        self.build_error(class, call, &describe_error(error))
    }

    fn build_error(&self, class: AdminErrorClass, call: Call, detail: &str) -> AdminError {
        AdminError::new(class, call, &self.endpoint, &self.authorization.scrub(detail))
    }
}

#[async_trait]
impl GarageAdmin for AdminClient {
    async fn health(&self) -> Result<ClusterHealth, AdminError> {
        self.read(Call::GetClusterHealth, &[], NO_BODY).await
    }
    async fn bucket_by_id(&self, id: &BucketId) -> Result<BucketInfo, AdminError> {
        self.read_bucket(Call::GetBucketInfo, id, &[("id", id.as_str())], NO_BODY)
            .await
    }
    async fn bucket_by_alias(&self, alias: &str) -> Result<BucketInfo, AdminError> {
        self.read(Call::GetBucketInfo, &[("globalAlias", alias)], NO_BODY)
            .await
    }
    async fn create_bucket(&self, alias: &str) -> Result<BucketInfo, AdminError> {
        let body = json!({ "globalAlias": alias });
        self.read(Call::CreateBucket, &[], Some(body)).await
    }
    async fn update_bucket(&self, id: &BucketId, update: &BucketUpdate) -> Result<BucketInfo, AdminError> {
        self.read_bucket(Call::UpdateBucket, id, &[("id", id.as_str())], Some(update))
            .await
    }
    async fn add_alias(&self, id: &BucketId, alias: &str) -> Result<BucketInfo, AdminError> {
        let body = json!({ "bucketId": id.as_str(), "globalAlias": alias });
        self.read_bucket(Call::AddBucketAlias, id, &[], Some(body)).await
    }
    async fn remove_alias(&self, id: &BucketId, alias: &str) -> Result<BucketInfo, AdminError> {
        let body = json!({ "bucketId": id.as_str(), "globalAlias": alias });
        self.read_bucket(Call::RemoveBucketAlias, id, &[], Some(body))
            .await
    }
    async fn delete_bucket(&self, id: &BucketId) -> Result<(), AdminError> {
        self.send(Call::DeleteBucket, &[("id", id.as_str())], NO_BODY)
            .await
            .map(drop)
    }
    async fn send_object_request(&self, request: ObjectRequest<'_>) -> Result<Vec<String>, AdminError> {
        let call = request.call();
        match request {
            ObjectRequest::List(bucket, after) => {
                return S3Call::new(
                    &self.http.client,
                    self.http.timeout,
                    self.http.body_cap,
                    call,
                    bucket,
                )?
                .list(after)
                .await;
            }
            ObjectRequest::Delete(bucket, names) => {
                S3Call::new(
                    &self.http.client,
                    self.http.timeout,
                    self.http.body_cap,
                    call,
                    bucket,
                )?
                .delete(names)
                .await?
            }
            ObjectRequest::AbortUploads(id) => {
                let body = json!({ "bucketId": id.as_str(), "olderThanSecs": 0 });
                self.send(call, &[], Some(body)).await?;
            }
        }
        Ok(Vec::new())
    }
    async fn send_key_request(&self, request: &KeyRequest) -> Result<KeyAnswer, AdminError> {
        let (call, query, body) = (request.call(), request.query(), request.body());
        match request {
            KeyRequest::List => self.read(call, &query, body).await.map(KeyAnswer::List),
            KeyRequest::ListBuckets => self.read(call, &query, body).await.map(KeyAnswer::Buckets),
            KeyRequest::Get(_) | KeyRequest::Create(_) => {
                let info: Box<KeyInfo> = self.read(call, &query, body).await?;
                if request.key().is_some_and(|id| *id != info.access_key_id) {
                    let detail = "the answer is about another key than asked";
                    return Err(self.build_error(AdminErrorClass::Garbage, call, detail));
                }
                Ok(KeyAnswer::Key(info))
            }
            _ => self.send(call, &query, body).await.map(|_| KeyAnswer::Done),
        }
    }
}
