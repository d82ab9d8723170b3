//! A request on its way through the APIs, and what Tyk remembers about it. No middleware lives here.

use std::net::IpAddr;

use bytes::Bytes;
use http::Method;

use crate::{headers::Lines, url::Url, variables::Variables};

/// A request as the APIs see and change it.
pub(crate) struct Call {
    pub(crate) peer: IpAddr,
    pub(crate) method: Method,
    pub(crate) host: String,
    pub(crate) url: Url,
    pub(crate) headers: Lines,
    pub(crate) body: Bytes,
    pub(crate) memory: Memory,
}

/// State that stays with a request from one API to the next.
#[derive(Default)]
pub(crate) struct Memory {
    pub(crate) variables: Variables,
    /// The first versioned API reads the name; later ones use the same name.
    pub(crate) version: Option<String>,
    /// An operation had `ignoreAuthentication`, which also opens all later APIs.
    pub(crate) open: bool,
    /// A rewrite named another host.
    pub(crate) absolute: bool,
    /// The path before the last rewrite. It selects the operation that changes the response.
    pub(crate) path_before_rewrite: Option<String>,
    /// The last API has rewritten the URL.
    pub(crate) is_rewritten: bool,
    /// The number of rewrites to `tyk://` so far.
    pub(crate) loops: usize,
    /// The last of them lacked `check_limits=true`.
    pub(crate) skips_limits: bool,
    /// The path that the last `tyk://` upstream recorded. The OpenAPI router takes it for the request's path.
    pub(crate) redirect_target: Option<String>,
    /// Headers that CORS has set. Every answer gets them, also an error.
    pub(crate) cors_headers: Lines,
    /// The form in the body, once an API has read it.
    pub(crate) form: Option<String>,
    /// The body is shorter than its `Content-Length` says, so that no backend can be called.
    pub(crate) lacks_bytes: bool,
}

impl Call {
    /// Whether a browser asks for permission to send another request.
    pub(crate) fn is_preflight(&self) -> bool {
        let asked = self.headers.first("Access-Control-Request-Method");
        self.method == Method::OPTIONS && asked.is_some_and(|method| !method.is_empty())
    }
}
