//! One request to Tyk and its reply. Sends nothing.

use reqwest::Method;
use serde_json::Value;

use super::{Listed, list::Parse};

/// A request and its retry policy. Has no `Debug`, which would show a key.
pub(super) struct Call<'a> {
    /// For metrics and traces.
    pub(super) verb: &'static str,
    pub(super) method: Method,
    /// The path after the base URL. Routewright generates the ids, so they need no escaping.
    pub(super) path: String,
    /// The last segment of the path, which no message or trace shows.
    pub(super) key: Option<&'a str>,
    pub(super) query: &'a [(&'a str, &'a str)],
    /// Content type and bytes.
    pub(super) body: Option<(&'a str, &'a [u8])>,
    /// The call changes Tyk, so each attempt needs the lease.
    pub(super) writes: bool,
    /// The request has no credential.
    pub(super) is_anonymous: bool,
    /// The id of the document that the call changes.
    pub(super) changes: Option<&'a str>,
    /// One attempt may take as long as the whole operation.
    pub(super) long: bool,
    /// A retry after a lost response or a 5xx does no harm.
    pub(super) repeat: bool,
    /// A 5xx with this text is a reply, not a failure.
    pub(super) tolerated: Option<&'static str>,
    /// Parses a successful response as a list while it arrives.
    pub(super) parse: Option<Parse>,
}

impl<'a> Call<'a> {
    pub(super) fn new(verb: &'static str, method: Method, path: impl Into<String>) -> Self {
        Self {
            verb,
            writes: method != Method::GET,
            method,
            path: path.into(),
            key: None,
            query: &[],
            body: None,
            is_anonymous: false,
            changes: None,
            long: false,
            repeat: true,
            tolerated: None,
            parse: None,
        }
    }

    pub(super) fn body(mut self, content_type: &'a str, bytes: &'a [u8]) -> Self {
        self.body = Some((content_type, bytes));
        self
    }

    pub(super) fn about_key(mut self, key: &'a str) -> Self {
        self.key = Some(key);
        self
    }

    /// Removes the key from a text, which may be an error with the URL or the answer of a proxy.
    pub(super) fn scrub(&self, text: &str) -> String {
        self.key
            .map_or_else(|| text.to_owned(), |key| text.replace(key, "(key)"))
    }

    pub(super) fn changing(mut self, id: &'a str) -> Self {
        self.changes = Some(id);
        self
    }

    pub(super) fn query(mut self, query: &'a [(&'a str, &'a str)]) -> Self {
        self.query = query;
        self
    }
}

/// A response that the caller interprets: 2xx, 4xx or a tolerated 5xx.
#[derive(Debug)]
pub(super) struct HttpReply {
    pub(super) status: u16,
    pub(super) body: Vec<u8>,
    /// The result of [`Call::parse`], if it ran and succeeded.
    pub(super) listed: Option<Vec<Listed>>,
}

impl HttpReply {
    pub(super) fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// Whether Tyk itself answered 404. The 404 of a proxy without a route says nothing about Tyk's contents. Some proxies
    /// send a message too, but only Tyk adds the status `error`.
    pub(super) fn is_not_found(&self) -> bool {
        let is_from_tyk = |value: Value| {
            let text = |keys: [&str; 2]| keys.iter().find_map(|key| value.get(*key)?.as_str());
            let status = text(["status", "Status"]);
            status.is_some_and(|status| status.eq_ignore_ascii_case("error"))
                && text(["message", "Message"]).is_some()
        };
        self.status == 404 && serde_json::from_slice(&self.body).is_ok_and(is_from_tyk)
    }

    /// Like [`Self::is_not_found`], but also accepts the 400 that the Dashboard sends instead.
    pub(super) fn is_unknown_id(&self) -> bool {
        self.is_not_found() || (self.status == 400 && self.contains("could not retrieve"))
    }

    /// Whether the body contains these words, ignoring case.
    pub(super) fn contains(&self, words: &str) -> bool {
        String::from_utf8_lossy(&self.body)
            .to_ascii_lowercase()
            .contains(&words.to_ascii_lowercase())
    }
}
