//! The requests that empty a bucket, as data. `objects` sends them.

use super::{BucketId, Call, Credentials, Endpoint};

/// The S3 API of a Garage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct S3Api {
    /// Its URL.
    pub endpoint: Endpoint,
    /// The region in signatures.
    pub region: String,
}

/// One bucket, as one key reaches it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct S3Bucket {
    /// The API that serves the bucket.
    pub api: S3Api,
    /// The key that signs.
    pub credentials: Credentials,
    /// The key's local alias of the bucket.
    pub alias: &'static str,
}

/// One call about the contents of a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectRequest<'a> {
    /// Lists one page of the names after the given one. Only this request has names in its answer.
    List(&'a S3Bucket, Option<&'a str>),
    /// Deletes the objects with these names.
    Delete(&'a S3Bucket, &'a [String]),
    /// Aborts all unfinished uploads. Garage deletes a bucket in spite of them, and keeps their parts.
    AbortUploads(&'a BucketId),
}

impl ObjectRequest<'_> {
    /// Returns the name of the call.
    #[must_use]
    pub fn call(self) -> Call {
        match self {
            Self::List(..) => Call::ListObjectsV2,
            Self::Delete(..) => Call::DeleteObjects,
            Self::AbortUploads(_) => Call::CleanupIncompleteUploads,
        }
    }
}
