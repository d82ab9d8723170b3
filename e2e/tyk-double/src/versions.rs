//! `info.versioning`: which version a request names, and which API stands for that version.

use std::{collections::HashMap, sync::Arc};

use regex::Regex;
use serde_json::Value;

use crate::{
    document::{flag, list, text},
    headers::Lines,
    pattern::{ListenPath, cached},
    url::Url,
};

/// The versions of an API.
#[derive(Debug)]
pub(crate) struct Versions {
    /// Name of the API's own version.
    name: String,
    default: String,
    location: String,
    key: String,
    pattern: Option<Arc<Regex>>,
    strip: bool,
    fallback: bool,
    ids: HashMap<String, String>,
}

impl Versions {
    pub(crate) fn of(extension: &Value) -> Option<Self> {
        let value = extension
            .pointer("/info/versioning")
            .filter(|value| flag(value, "/enabled"))?;
        let own = |value: &Value, pointer: &str| text(value, pointer).to_owned();
        Some(Self {
            name: own(value, "/name"),
            default: own(value, "/default"),
            location: own(value, "/location"),
            key: own(value, "/key"),
            pattern: cached(text(value, "/urlVersioningPattern")),
            strip: flag(value, "/stripVersioningData"),
            fallback: flag(value, "/fallbackToDefault"),
            ids: list(value, "/versions")
                .map(|one| (own(one, "/name"), own(one, "/id")))
                .collect(),
        })
    }

    /// Reads the name of the version, which may be empty. `stripVersioningData` removes the name from the request.
    pub(crate) fn take_name(&self, listen: &ListenPath, url: &mut Url, headers: &mut Lines) -> String {
        match self.location.as_str() {
            "header" => {
                let name = headers.first(&self.key);
                if self.strip {
                    headers.remove(&self.key);
                }
                name.unwrap_or_default()
            }
            "url-param" => {
                let name = url.parameters().into_iter().find(|(key, _)| *key == self.key);
                if self.strip {
                    url.remove_parameters(&[&self.key]);
                }
                name.map(|(_, name)| name).unwrap_or_default()
            }
            "url" => {
                let rest = listen.strip(&url.path);
                let name = rest
                    .split('/')
                    .find(|piece| !piece.is_empty())
                    .unwrap_or_default();
                // The pattern decides only whether the segment goes; the segment names a version in any case.
                let fits = self.pattern.as_ref().is_none_or(|pattern| pattern.is_match(name));
                if self.strip && fits && !name.is_empty() {
                    url.edit_path(|path| path.replacen(&format!("{name}/"), "", 1));
                }
                name.to_owned()
            }
            _ => String::new(),
        }
    }

    /// Returns a path without its first segment, if that could be a version to strip. Operations match this form too.
    pub(crate) fn without_name(&self, path: &str) -> Option<String> {
        let name = path.trim_matches('/').split('/').next()?;
        let fits = self.pattern.as_ref().is_none_or(|pattern| pattern.is_match(name));
        (self.strip && fits).then(|| path.replacen(&format!("/{name}/"), "/", 1))
    }

    /// Returns the API that `find` gives for the id of a version, or `None` if the versioned API serves the request
    /// itself. The error is status and message of Tyk's answer.
    pub(crate) fn choose<T>(
        &self,
        name: &str,
        find: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>, (u16, &'static str)> {
        let name = if name.is_empty() { &self.default } else { name };
        let is_own = |name: &str| name == "self" || name == self.name;
        let api = |name: &str| find(self.ids.get(name)?);
        if is_own(name) {
            return Ok(None);
        }
        if name.is_empty() {
            return Err((403, "Version information not found"));
        }
        match api(name) {
            Some(api) => Ok(Some(api)),
            None if !self.fallback => Err((404, "This API version does not seem to exist")),
            None if is_own(&self.default) => Ok(None),
            None => api(&self.default).map(Some).ok_or((500, "Internal Server Error")),
        }
    }
}
