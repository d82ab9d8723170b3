//! Removes possible secrets from objects and logs. A field that can hold free text is kept only if a list here names it.

use std::collections::BTreeSet;

use clap::Args;
use regex::{Regex, RegexBuilder};
use serde_json::Value;

use crate::cli::{diagnosis::operator::CONTAINER, failure::Failure, run::RunArgs, snapshot::Fields};

const REDACTED: &str = "<redacted>";
/// A shorter value, such as `true`, would match too much other text.
const MIN_SECRET_LENGTH: usize = 6;

/// The beginnings of annotations whose values Routewright or a known tool writes.
const KEPT_ANNOTATIONS: [&str; 5] = [
    "routewright.dev/",
    "meta.helm.sh/",
    "gateway.networking.k8s.io/",
    "kubernetes.io/ingress.class",
    "deployment.kubernetes.io/",
];

/// Maps that another operator's CRD may fill with credentials: the kind, the map, and the fields to keep.
const KEPT_FIELDS: [(&str, &str, &[&str]); 4] = [
    (
        "OperatorContext",
        "/spec/env",
        &["mode", "url", "org", "insecureSkipVerify"],
    ),
    ("GarageCluster", "/spec", &["connectTo", "webApi", "admin"]),
    ("TykOasApiDefinition", "/spec", &["tykOAS", "targetRefs"]),
    ("GarageKey", "/spec", &["clusterRef", "bucketPermissions"]),
];

/// Redacts objects, and remembers the removed values, because a message or a log line can quote one.
pub(super) struct Redactor {
    /// The variables of the operator's flags, which hold no secret.
    kept_variables: BTreeSet<String>,
    removed: BTreeSet<String>,
}

impl Redactor {
    pub(super) fn new() -> Self {
        let flags = RunArgs::augment_args(clap::Command::new("run"));
        let variables = flags.get_arguments().filter_map(|flag| flag.get_env()?.to_str());
        Self {
            kept_variables: variables.map(str::to_owned).collect(),
            removed: BTreeSet::new(),
        }
    }

    pub(super) fn redact_object(&mut self, object: &mut Value) {
        for path in ["spec.env.auth", "spec.importKey.secretAccessKey"] {
            self.removed.insert(object.text(path).to_owned());
        }
        for (kind, pointer, kept) in KEPT_FIELDS {
            if object.text("kind") == kind
                && let Some(Value::Object(fields)) = object.pointer_mut(pointer)
            {
                fields
                    .iter_mut()
                    .filter(|(name, _)| !kept.contains(&name.as_str()))
                    .for_each(|(_, value)| *value = REDACTED.into());
            }
        }
        self.redact_fields(object);
    }

    fn remove(&mut self, value: &mut Value) {
        if let Value::String(text) = std::mem::replace(value, REDACTED.into()) {
            self.removed.insert(text);
        }
    }

    fn redact_fields(&mut self, value: &mut Value) {
        let name = value.text("name").to_owned();
        match value {
            Value::Array(items) => items.iter_mut().for_each(|item| self.redact_fields(item)),
            Value::Object(fields) => {
                for (field, value) in fields {
                    match (field.as_str(), &mut *value) {
                        // A pair of name and value is an environment variable, a header or a query parameter.
                        ("value", _) if !name.is_empty() && !self.kept_variables.contains(&name) => {
                            self.remove(value)
                        }
                        ("args" | "command", _) if name != CONTAINER => *value = REDACTED.into(),
                        ("annotations" | "options", Value::Object(annotations)) => {
                            let is_kept =
                                |name: &str| KEPT_ANNOTATIONS.iter().any(|kept| name.starts_with(kept));
                            annotations
                                .iter_mut()
                                .filter(|(name, _)| !is_kept(name))
                                .for_each(|(_, value)| *value = REDACTED.into());
                        }
                        _ => self.redact_fields(value),
                    }
                }
            }
            _ => {}
        }
    }

    /// Returns the scrubber for the values that were removed so far.
    pub(super) fn into_scrubber(self) -> Result<Scrubber, Failure> {
        let mut values: Vec<&String> = self
            .removed
            .iter()
            .filter(|value| value.len() >= MIN_SECRET_LENGTH)
            .collect();
        values.sort_by_key(|value| std::cmp::Reverse(value.len()));
        let values: Vec<String> = values.into_iter().map(|value| regex::escape(value)).collect();
        // The error would quote the pattern.
        let build = |pattern: &str| {
            RegexBuilder::new(pattern)
                .size_limit(1 << 30)
                .build()
                .map_err(|_| Failure::other("too many values to redact; collect one --namespace at a time"))
        };
        Ok(Scrubber {
            values: (!values.is_empty())
                .then(|| build(&values.join("|")))
                .transpose()?,
            user_info: build(r#"://([^/\s"]+)@"#)?,
            query: build(r#"://[^\s"?]+\?([^\s"]+)"#)?,
        })
    }
}

/// Removes known secrets, and the passwords and queries of URLs, from free text.
pub(super) struct Scrubber {
    values: Option<Regex>,
    user_info: Regex,
    query: Regex,
}

impl Scrubber {
    pub(super) fn scrub_text(&self, text: &str) -> String {
        // All patterns see the original text, because one replacement could hide the match of another.
        let mut spans = Vec::new();
        let mut from = 0;
        while let Some(found) = self.values.as_ref().and_then(|values| values.find_at(text, from)) {
            spans.push((found.start(), found.end()));
            // Values can overlap.
            from = found.start() + found.as_str().chars().next().map_or(1, char::len_utf8);
        }
        for pattern in [&self.user_info, &self.query] {
            let parts = pattern.captures_iter(text).filter_map(|groups| groups.get(1));
            spans.extend(parts.map(|part| (part.start(), part.end())));
        }
        spans.sort_unstable();
        let (mut scrubbed, mut done) = (String::new(), 0);
        for (start, end) in spans {
            if start >= done {
                scrubbed.push_str(text.get(done..start).unwrap_or_default());
                scrubbed.push_str(REDACTED);
            }
            done = end.max(done);
        }
        scrubbed.push_str(text.get(done..).unwrap_or_default());
        scrubbed
    }

    pub(super) fn scrub_value(&self, value: &mut Value) {
        match value {
            Value::String(text) => *text = self.scrub_text(text),
            Value::Array(items) => items.iter_mut().for_each(|item| self.scrub_value(item)),
            Value::Object(fields) => fields.values_mut().for_each(|field| self.scrub_value(field)),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_removed_value_hides_no_other_secret_from_the_scrubber() {
        let mut redactor = Redactor::new();
        for value in ["http://", "abcdef", "defghi"] {
            redactor.redact_object(&mut json!({"name": "header", "value": value}));
        }
        let mut key =
            json!({"kind": "GarageKey", "spec": {"importKey": {"secretAccessKey": "inline-secret"}}});
        redactor.redact_object(&mut key);
        assert_eq!(key.text("spec.importKey"), REDACTED);
        let scrubber = redactor.into_scrubber().unwrap();
        for (text, scrubbed) in [
            (
                "http://me:word@tyk/?key=1 ok",
                "<redacted><redacted>@tyk/?<redacted> ok",
            ),
            ("ä abcdefghi ö", "ä <redacted> ö"),
            ("inline-secret is wrong", "<redacted> is wrong"),
        ] {
            assert_eq!(scrubber.scrub_text(text), scrubbed);
        }
    }
}
