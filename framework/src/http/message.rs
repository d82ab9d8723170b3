//! Makes text from the network fit for a status: short, on one line, without secrets. Decides no wording.

use std::error::Error;

use reqwest::header::HeaderValue;

/// A secret that travels in a header. Implements neither `Debug` nor `Display`.
#[derive(Clone)]
pub struct Credential {
    secret: String,
    header: HeaderValue,
    placeholder: &'static str,
}

impl Credential {
    /// The header is `prefix` and `secret`; messages show `placeholder`. Returns `None` if no header can carry the text.
    pub fn new(prefix: &str, secret: &str, placeholder: &'static str) -> Option<Self> {
        let mut header = HeaderValue::from_str(&format!("{prefix}{secret}")).ok()?;
        header.set_sensitive(true);
        Some(Self {
            secret: secret.to_owned(),
            header,
            placeholder,
        })
    }

    /// Returns the header value, marked as sensitive.
    pub fn header(&self) -> HeaderValue {
        self.header.clone()
    }

    /// Replaces the secret in a text, because a server may echo a request.
    pub fn scrub(&self, text: &str) -> String {
        text.replace(&self.secret, self.placeholder)
    }
}

/// Reduces a text to one line of at most `limit` characters. A shortened text ends with an ellipsis.
pub fn one_line(text: &str, limit: usize) -> String {
    let words: Vec<&str> = text
        .split(|c: char| c.is_control() || c.is_whitespace())
        .filter(|word| !word.is_empty())
        .take(limit)
        .collect();
    let text = words.join(" ");
    if text.chars().nth(limit).is_none() {
        return text;
    }
    text.chars().take(limit.saturating_sub(1)).chain(['…']).collect()
}

/// Describes an error and its causes. Omits the URL, which the caller names.
pub fn describe_error(error: &reqwest::Error) -> String {
    let describe = |cause: &(dyn Error + 'static)| {
        let text = cause.to_string();
        match text.split_once(" for url ") {
            Some((start, _)) if cause.is::<reqwest::Error>() => start.to_owned(),
            _ => text,
        }
    };
    let causes = std::iter::successors(Some(error as &dyn Error), |&cause| cause.source());
    let mut parts: Vec<String> = causes.map(describe).collect();
    parts.dedup();
    parts.join(": ")
}
