//! The client of Garage's Admin API v2, and of two calls of S3. Only the protocol lives here: [`crate::bucket`] and [`crate::connect_only`] decide
//! when to call and interpret the answers.

mod api;
mod call;
mod client;
mod documents;
mod endpoint;
mod error;
mod keys;
mod object_requests;
mod object_url;
mod objects;
mod rules;
mod token;

pub use api::{Fenced, GarageAdmin};
pub use call::Call;
pub use client::{AdminClient, AdminHttp, CALL_TIMEOUT, HttpError};
pub use documents::{
    BucketId, BucketInfo, BucketQuotas, BucketUpdate, ClusterHealth, WebsiteDocuments, WebsiteUpdate,
};
pub(crate) use endpoint::CanonicalEndpoint;
pub use endpoint::{Endpoint, EndpointError};
pub use error::{AdminError, AdminErrorClass};
pub use keys::{
    Credentials, KeyAnswer, KeyBucket, KeyId, KeyInfo, KeyRequest, KeyRights, KeySettings, ListedBucket,
    ListedKey, Permissions, SecretKey,
};
pub use object_requests::{ObjectRequest, S3Api, S3Bucket};
#[cfg(any(test, feature = "testing"))]
pub(crate) use objects::PAGE;
pub use rules::{
    CorsRule, Expiration, LifecycleRule, RoutingCondition, RoutingRedirect, RoutingRule, RuleFilter,
    UploadExpiration,
};
pub use token::{Token, TokenError};

#[cfg(test)]
mod tests;
