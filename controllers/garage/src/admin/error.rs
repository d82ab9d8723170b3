//! Classifies and describes failed calls. Messages must not vary between retries.

use std::fmt;

use reconcile_kit::{ErrorClass, ReconcileError, error::bounded, http::one_line};
use reqwest::{StatusCode, Url};
use serde::Deserialize;

use super::Call;

/// The longest text of an error that is kept, in bytes.
pub(super) const ERROR_TEXT_CAP: usize = 500;
/// The longest message of Garage that is quoted, in bytes.
const QUOTE_CAP: usize = 200;

/// Garage's error document.
#[derive(Deserialize)]
pub(super) struct ErrorDocument {
    pub code: String,
    #[serde(default)]
    pub message: String,
}

reconcile_kit::named_enum! {
    /// The kind of a failure. The labels are stable: they appear in metrics and conditions.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum AdminErrorClass {
        /// Garage itself says that the bucket or key does not exist. A 404 of anything else is [`Self::Garbage`].
        NotFound = "not_found",
        /// The name is taken (creating).
        Conflict = "conflict",
        /// The alias belongs to another bucket (adding an alias).
        AliasTaken = "alias_taken",
        /// The bucket still holds objects (deleting).
        NotEmpty = "not_empty",
        /// The token is missing, wrong, expired or not allowed to make this call.
        Unauthorized = "unauthorized",
        /// Garage refuses the request as wrong.
        Invalid = "invalid",
        /// Garage cannot answer now: 5xx, 429, quorum lost, layout not ready.
        Unavailable = "unavailable",
        /// No whole answer in time. The call may have taken effect.
        Timeout = "timeout",
        /// An answer that is not Garage's.
        Garbage = "garbage",
        /// An answer over the size limit.
        TooLarge = "too_large",
        /// A redirect. The client follows none, because that would forward the token.
        Redirect = "redirect",
        /// No connection, or it broke. The call may have taken effect.
        Connect = "connect",
        /// Not sent: this process may not write now.
        Fenced = "fenced",
    }
}

/// A call that failed. Says which call, at which endpoint, and why; never holds the token.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Garage {} API {endpoint}: {call}: {detail}", if .call.is_s3() { "S3" } else { "Admin" })]
pub struct AdminError {
    class: AdminErrorClass,
    call: Call,
    endpoint: String,
    detail: String,
}

impl AdminError {
    /// Reduces `detail` to one line of at most 500 bytes.
    #[must_use]
    pub fn new(class: AdminErrorClass, call: Call, endpoint: impl fmt::Display, detail: &str) -> Self {
        Self {
            class,
            call,
            endpoint: endpoint.to_string(),
            detail: make_printable(detail),
        }
    }

    /// The kind of the failure.
    #[must_use]
    pub fn class(&self) -> AdminErrorClass {
        self.class
    }

    /// The call that failed.
    #[must_use]
    pub fn call(&self) -> Call {
        self.call
    }

    /// The message without call and endpoint.
    #[must_use]
    pub fn detail(&self) -> &str {
        &self.detail
    }
}

/// One line of at most [`ERROR_TEXT_CAP`] bytes.
fn make_printable(text: &str) -> String {
    bounded(&one_line(text, ERROR_TEXT_CAP), ERROR_TEXT_CAP).into_owned()
}

/// The error codes of Garage's Admin API. Messages with other codes are not quoted: a tenant chooses the endpoint, and
/// must not read another server's responses in a condition.
const GARAGE_CODES: [&str; 13] = [
    "AccessDenied",
    "BucketAlreadyExists",
    "BucketNotEmpty",
    "InternalError",
    "InvalidBucketName",
    "InvalidRequest",
    "KeyAlreadyExists",
    "MissingContentLength",
    "NoSuchAccessKey",
    "NoSuchBucket",
    "NoSuchKey",
    "NotImplemented",
    "ServiceUnavailable",
];

/// Describes a failure by its status and Garage's error code. Quotes the message only if the request is at fault:
/// messages about server errors count nodes and answers, so they change with each retry.
pub(super) fn describe_failure(status: StatusCode, document: Option<&ErrorDocument>) -> String {
    match document {
        Some(document) if GARAGE_CODES.contains(&document.code.as_str()) => {
            let code = &document.code;
            if status.is_server_error() || document.message.is_empty() {
                return format!("{status} {code}");
            }
            let message = make_printable(&document.message);
            format!("{status} {code}: {}", bounded(&message, QUOTE_CAP))
        }
        _ => status.to_string(),
    }
}

/// Describes the target of a redirect without quoting the server.
pub(super) fn describe_redirect(from: &Url, location: Option<&str>) -> &'static str {
    let Some(to) = location.and_then(|text| from.join(text).ok()) else {
        return "nowhere";
    };
    match (to.host_str() == from.host_str(), to.scheme()) {
        (true, "https") if from.scheme() != "https" => "https on the same host",
        (true, _) => "another address on the same host",
        (false, _) => "another host",
    }
}

pub(super) fn classify(call: Call, status: StatusCode, code: Option<&str>) -> AdminErrorClass {
    match (status.as_u16(), code) {
        (401 | 403, _) => AdminErrorClass::Unauthorized,
        (300..=399, _) => AdminErrorClass::Redirect,
        (429 | 500..=599, _) => AdminErrorClass::Unavailable,
        (404, Some("NoSuchBucket")) => AdminErrorClass::NotFound,
        (404, Some("NoSuchAccessKey")) => match call {
            // For these calls, not found means the bucket. The key vanished since the lookup.
            Call::AllowBucketKey | Call::DenyBucketKey | Call::AddBucketAlias | Call::RemoveBucketAlias => {
                AdminErrorClass::Conflict
            }
            _ if call.is_about_keys() => AdminErrorClass::NotFound,
            _ => AdminErrorClass::Invalid,
        },
        (409, Some("BucketNotEmpty")) => AdminErrorClass::NotEmpty,
        (409, Some(_)) => AdminErrorClass::Conflict,
        (400, Some("InvalidRequest")) if call == Call::AddBucketAlias => AdminErrorClass::AliasTaken,
        (400..=499, Some(_)) => AdminErrorClass::Invalid,
        _ => AdminErrorClass::Garbage,
    }
}

impl From<&AdminError> for ReconcileError {
    fn from(error: &AdminError) -> Self {
        let class = match error.class {
            AdminErrorClass::Unavailable | AdminErrorClass::Connect | AdminErrorClass::Garbage => {
                ErrorClass::Transient
            }
            AdminErrorClass::Timeout => ErrorClass::Timeout,
            AdminErrorClass::Unauthorized => ErrorClass::Forbidden,
            AdminErrorClass::NotFound => ErrorClass::NotFound,
            AdminErrorClass::Conflict | AdminErrorClass::NotEmpty => ErrorClass::Conflict,
            AdminErrorClass::AliasTaken => ErrorClass::Foreign,
            AdminErrorClass::Invalid | AdminErrorClass::Redirect | AdminErrorClass::TooLarge => {
                ErrorClass::Invalid
            }
            AdminErrorClass::Fenced => ErrorClass::Shutdown,
        };
        Self::new(class, error.to_string())
    }
}
