//! Context variables of a request, and references such as `$tyk_context.path` in header values and rewritten URLs.

use std::{
    collections::BTreeMap,
    sync::{
        LazyLock,
        atomic::{AtomicU64, Ordering},
    },
};

use regex::Regex;
use serde_json::{Map, Value};
use sha2::{Digest as _, Sha256};

use crate::{
    headers::Lines,
    url::{self, Url},
};

const ENVIRONMENT: &str = "$secret_env.";
const CONTEXT: &str = "$tyk_context.";
const METADATA: &str = "$tyk_meta.";
/// In the order in which Tyk replaces them. A value is searched only for the kinds that follow its own.
const KINDS: [&str; 7] = [
    "$secret_conf.",
    ENVIRONMENT,
    "$secret_vault.",
    "$secret_consul.",
    "$secret_file.",
    CONTEXT,
    METADATA,
];

static REFERENCES: LazyLock<Vec<(&str, Regex)>> = LazyLock::new(|| {
    let compile = |kind: &'static str| {
        let is_path = ["vault", "consul", "file"].iter().any(|name| kind.contains(name));
        let slash = if is_path { "/" } else { "" };
        let regex = Regex::new(&format!("{}[A-Za-z0-9_.{slash}-]+", regex::escape(kind)));
        Some((kind, regex.ok()?))
    };
    KINDS.into_iter().filter_map(compile).collect()
});

/// The values of references. They stay with a request from one API to the next.
#[derive(Debug, Default)]
pub(crate) struct Variables {
    /// The context variables that are text.
    pub(crate) context: BTreeMap<String, String>,
    /// The metadata of the client's session.
    pub(crate) metadata: Map<String, Value>,
}

/// Collects the context variables of a request. `form`: the body, if it is a form; its values precede those of the query.
pub(crate) fn collect(host: &str, url: &Url, headers: &Lines, form: &str) -> BTreeMap<String, String> {
    let mut all = BTreeMap::from([
        ("headers_Host".to_owned(), host.to_owned()),
        ("path".to_owned(), url.path.clone()),
        ("request_id".to_owned(), request_id()),
    ]);
    for (name, value) in headers.firsts() {
        all.insert(format!("headers_{}", name.replace('-', "_")), value);
    }
    for (name, value) in url::form(form).into_iter().chain(url.parameters()) {
        let name = format!("request_data_{}", name.replace('-', "_"));
        all.entry(name).or_insert(value);
    }
    all
}

fn escape(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

/// Spells a value as Tyk does, which has no text for a truth value or an object.
fn spell(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Number(number) => number.to_string(),
        Value::Array(items) => {
            let texts = items.iter().map(spell).filter(|text| !text.is_empty());
            texts.map(|text| escape(&text)).collect::<Vec<_>>().join(",")
        }
        _ => String::new(),
    }
}

impl Variables {
    pub(crate) fn add_claims(&mut self, claims: &Value) {
        let claims = claims.as_object().into_iter().flatten();
        self.context
            .extend(claims.map(|(name, value)| (format!("jwt_claims_{name}"), spell(value))));
    }

    /// Replaces references; one without a value vanishes. Of the stores for secrets only `environment` has values.
    pub(crate) fn expand(&self, text: &str, environment: &BTreeMap<String, String>, in_url: bool) -> String {
        let mut text = text.to_owned();
        if !text.contains('$') {
            return text;
        }
        for (kind, regex) in REFERENCES.iter() {
            let before = text.clone();
            for reference in regex.find_iter(&before).map(|found| found.as_str()) {
                let name = reference.strip_prefix(kind).unwrap_or_default();
                let value = match *kind {
                    ENVIRONMENT => environment
                        .get(&format!("TYK_SECRET_{}", name.to_uppercase()))
                        .cloned(),
                    CONTEXT => self.context.get(name).cloned(),
                    METADATA => self.metadata.get(name).map(spell),
                    _ => None,
                };
                let is_escaped = |value: &str| in_url && *kind != ENVIRONMENT && !value.starts_with("http");
                let value = value.map(|value| if is_escaped(&value) { escape(&value) } else { value });
                // Like Tyk, this also hits a longer reference that starts with the same text.
                text = text.replace(reference, &value.unwrap_or_default());
            }
        }
        text
    }
}

/// Returns a UUID whose digits are evenly spread.
fn request_id() -> String {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let digits = hex::encode(Sha256::digest(NEXT.fetch_add(1, Ordering::Relaxed).to_be_bytes()));
    let part = |from: usize, to: usize| digits.get(from..to).unwrap_or_default();
    let parts = [part(0, 8), part(8, 12), part(13, 16), part(17, 20), part(20, 32)];
    let [a, b, c, d, e] = parts;
    format!("{a}-{b}-4{c}-8{d}-{e}")
}
