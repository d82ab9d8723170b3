//! The Admin API as a trait, and the write fence around it. Knows no HTTP.

use async_trait::async_trait;
use reconcile_kit::http::MayWrite;

use super::{
    AdminError, AdminErrorClass, BucketId, BucketInfo, BucketUpdate, Call, ClusterHealth, KeyAnswer,
    KeyRequest, ObjectRequest,
};

/// The used part of Garage's Admin API. One call is one request: no implementation retries.
#[async_trait]
pub trait GarageAdmin: Send + Sync {
    /// Whether the API answers and accepts the token.
    async fn health(&self) -> Result<ClusterHealth, AdminError>;
    /// The bucket with this id.
    async fn bucket_by_id(&self, id: &BucketId) -> Result<BucketInfo, AdminError>;
    /// The bucket that has this global alias.
    async fn bucket_by_alias(&self, alias: &str) -> Result<BucketInfo, AdminError>;
    /// Makes a bucket with one global alias.
    async fn create_bucket(&self, alias: &str) -> Result<BucketInfo, AdminError>;
    /// Changes website, quotas and rules.
    async fn update_bucket(&self, id: &BucketId, update: &BucketUpdate) -> Result<BucketInfo, AdminError>;
    /// Gives a bucket a further global alias. Nothing happens if it has it already.
    async fn add_alias(&self, id: &BucketId, alias: &str) -> Result<BucketInfo, AdminError>;
    /// Takes a global alias from a bucket. Garage refuses to take the last one.
    async fn remove_alias(&self, id: &BucketId, alias: &str) -> Result<BucketInfo, AdminError>;
    /// Removes an empty bucket with its aliases.
    async fn delete_bucket(&self, id: &BucketId) -> Result<(), AdminError>;
    /// Makes one call about the contents of a bucket. A name that XML cannot carry takes a request of its own.
    async fn send_object_request(&self, request: ObjectRequest<'_>) -> Result<Vec<String>, AdminError>;
    /// Makes one call about keys.
    async fn send_key_request(&self, request: &KeyRequest) -> Result<KeyAnswer, AdminError>;
}

/// Refuses writes while `may_write` is false, so that a leader stops when it loses its lease.
pub struct Fenced<A> {
    inner: A,
    may_write: MayWrite,
}

impl<A> Fenced<A> {
    /// Puts the fence before `inner`.
    pub fn new(inner: A, may_write: MayWrite) -> Self {
        Self { inner, may_write }
    }

    fn check(&self, call: Call) -> Result<(), AdminError> {
        if (self.may_write)() {
            return Ok(());
        }
        Err(AdminError::new(
            AdminErrorClass::Fenced,
            call,
            "(not sent)",
            "this process does not hold the lease",
        ))
    }
}

#[async_trait]
impl<A: GarageAdmin> GarageAdmin for Fenced<A> {
    async fn health(&self) -> Result<ClusterHealth, AdminError> {
        self.inner.health().await
    }
    async fn bucket_by_id(&self, id: &BucketId) -> Result<BucketInfo, AdminError> {
        self.inner.bucket_by_id(id).await
    }
    async fn bucket_by_alias(&self, alias: &str) -> Result<BucketInfo, AdminError> {
        self.inner.bucket_by_alias(alias).await
    }
    async fn create_bucket(&self, alias: &str) -> Result<BucketInfo, AdminError> {
        self.check(Call::CreateBucket)?;
        self.inner.create_bucket(alias).await
    }
    async fn update_bucket(&self, id: &BucketId, update: &BucketUpdate) -> Result<BucketInfo, AdminError> {
        self.check(Call::UpdateBucket)?;
        self.inner.update_bucket(id, update).await
    }
    async fn add_alias(&self, id: &BucketId, alias: &str) -> Result<BucketInfo, AdminError> {
        self.check(Call::AddBucketAlias)?;
        self.inner.add_alias(id, alias).await
    }
    async fn remove_alias(&self, id: &BucketId, alias: &str) -> Result<BucketInfo, AdminError> {
        self.check(Call::RemoveBucketAlias)?;
        self.inner.remove_alias(id, alias).await
    }
    async fn delete_bucket(&self, id: &BucketId) -> Result<(), AdminError> {
        self.check(Call::DeleteBucket)?;
        self.inner.delete_bucket(id).await
    }
    async fn send_object_request(&self, request: ObjectRequest<'_>) -> Result<Vec<String>, AdminError> {
        if request.call().writes() {
            self.check(request.call())?;
        }
        self.inner.send_object_request(request).await
    }
    async fn send_key_request(&self, request: &KeyRequest) -> Result<KeyAnswer, AdminError> {
        if request.call().writes() {
            self.check(request.call())?;
        }
        self.inner.send_key_request(request).await
    }
}
