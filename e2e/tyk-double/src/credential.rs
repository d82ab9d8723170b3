//! Where an API looks for the credential of a client, and how it takes that out of the request. Nothing is verified here.

use serde_json::Value;

use crate::{
    call::Call,
    document::{flag, text},
};

/// The places of a credential, each by its name.
#[derive(Debug)]
pub(crate) struct Places {
    header: Option<String>,
    query: Option<String>,
    cookie: Option<String>,
    /// The name of a header that is not enabled.
    unused_header: Option<String>,
}

impl Places {
    /// `declared` is OpenAPI's part of a scheme, and `scheme` is Tyk's.
    pub(crate) fn of(declared: &Value, scheme: &Value) -> Self {
        let find = |place: &str| {
            let own = scheme.get(place).filter(|own| flag(own, "/enabled"));
            let named = (text(declared, "/in") == place).then_some(declared).or(own)?;
            let name = Some(text(named, "/name")).filter(|name| !name.is_empty());
            Some(name.unwrap_or("Authorization").to_owned())
        };
        Self {
            header: find("header"),
            query: find("query"),
            cookie: find("cookie"),
            unused_header: scheme
                .pointer("/header/name")
                .and_then(Value::as_str)
                .map(str::to_owned),
        }
    }

    /// The place of an API without a usable scheme.
    pub(crate) fn usual() -> Self {
        Self {
            header: Some("Authorization".to_owned()),
            query: None,
            cookie: None,
            unused_header: None,
        }
    }

    /// Returns the credential without `Bearer`. A cookie counts before the query, and the query before a header.
    pub(crate) fn read(&self, call: &Call) -> String {
        let cookies = call.headers.all("Cookie").join(";");
        let in_cookie = self.cookie.as_ref().and_then(|name| {
            let mut pairs = cookies.split(';').filter_map(|pair| pair.trim().split_once('='));
            Some(pairs.find(|(other, _)| other == name)?.1.to_owned())
        });
        let in_query = self.query.as_ref().and_then(|name| {
            let mut pairs = call.url.parameters().into_iter();
            Some(pairs.find(|(other, _)| other == name)?.1)
        });
        let in_header = self.header.as_ref().and_then(|name| call.headers.first(name));
        let mut found = [in_cookie, in_query, in_header].into_iter().flatten();
        let value = found.find(|value| !value.is_empty()).unwrap_or_default();
        let token = value
            .strip_prefix("Bearer ")
            .or_else(|| value.strip_prefix("bearer "));
        token.unwrap_or(&value).to_owned()
    }

    /// Removes the credential. Tyk removes a header and a cookie even if it looks for neither.
    pub(crate) fn strip(&self, call: &mut Call) {
        if let Some(name) = &self.query {
            call.url.remove_parameters(&[name.as_str()]);
        }
        let header = self.header.as_ref().or(self.unused_header.as_ref());
        let header = header.map_or("Authorization", String::as_str);
        call.headers.remove(header);
        let name = self.cookie.as_deref().unwrap_or(header);
        let line = call.headers.first("Cookie").unwrap_or_default();
        let mut cookies: Vec<&str> = line.split(';').collect();
        if let Some(at) = cookies.iter().position(|one| one.trim().starts_with(name)) {
            cookies.remove(at);
            call.headers.set("Cookie", &cookies.join(";"));
        }
    }
}
