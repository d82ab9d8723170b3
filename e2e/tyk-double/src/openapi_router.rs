//! The router by which scopes and validation find an operation. Unlike the other middleware it reads a key of `paths` as
//! OpenAPI does: as literal text with parameters, behind the URL of a server.

use std::{cmp::Reverse, sync::Arc};

use regex::Regex;
use serde_json::Value;

use crate::{
    document::{list, text},
    pattern::{cached, expression},
    url::Url,
};

/// The path items of a document, each once per server.
#[derive(Debug, Default)]
pub(crate) struct OpenApiRouter(Vec<(Arc<Regex>, String)>);

/// An operation that the router found.
pub(crate) struct Found<'a> {
    pub(crate) key: &'a str,
    pub(crate) item: &'a Value,
    pub(crate) operation: &'a Value,
}

impl OpenApiRouter {
    /// Returns a router that finds nothing if one of the templates is broken.
    pub(crate) fn of(document: &Value, listen_path: &str) -> Self {
        Self::compile(document, listen_path).unwrap_or_default()
    }

    fn compile(document: &Value, listen_path: &str) -> Option<Self> {
        let mut items: Vec<_> = document.get("paths")?.as_object()?.iter().collect();
        items.sort_by_key(|&(key, _)| (key.matches('}').count(), Reverse(key)));
        let mut servers = vec![listen_path];
        let mut routes = Vec::new();
        for (key, item) in items {
            let own: Vec<&str> = list(item, "/servers").map(|one| text(one, "/url")).collect();
            // The servers of an item also count for the later items that have none.
            if !own.is_empty() {
                servers = own;
            }
            // A server with a host matches no request here.
            for server in servers.iter().filter(|url| !url.contains("://")) {
                let template = base_path(server)? + key;
                routes.push((cached(&(expression(&template, "[^/]+")? + "$"))?, key.clone()));
            }
        }
        Some(Self(routes))
    }

    /// Looks up a path with its escapes. The first item that matches ends the search, also if it lacks the method.
    pub(crate) fn find<'a>(&'a self, document: &'a Value, method: &str, path: &str) -> Option<Found<'a>> {
        let (_, key) = self.0.iter().find(|(pattern, _)| pattern.is_match(path))?;
        let item = document.get("paths")?.get(key)?;
        let operation = item.get(method.to_lowercase())?;
        Some(Found { key, item, operation })
    }
}

/// Reads a server as a URL. That escapes or cuts the patterns in a listen path, and spares only their braces.
fn base_path(server: &str) -> Option<String> {
    const OPEN: &str = "-open-brace-";
    const CLOSE: &str = "-close-brace-";
    let url = Url::parse(&server.replace('{', OPEN).replace('}', CLOSE))?;
    let path = url.escaped_path().replace(OPEN, "{").replace(CLOSE, "}");
    Some(path.strip_suffix('/').unwrap_or(&path).to_owned())
}
