//! Context variables of a request, and references such as `$tyk_context.path` in header values and rewritten URLs.

use std::{
    collections::BTreeMap,
    sync::{
        LazyLock,
        atomic::{AtomicU64, Ordering},
    },
};

use regex::Regex;
use sha2::{Digest as _, Sha256};

use crate::{
    headers::Lines,
    url::{self, Url},
};

const ENVIRONMENT: &str = "$secret_env.";
const CONTEXT: &str = "$tyk_context.";
/// In the order in which Tyk replaces them. A value is searched only for the kinds that follow its own.
const KINDS: [&str; 7] = [
    "$secret_conf.",
    ENVIRONMENT,
    "$secret_vault.",
    "$secret_consul.",
    "$secret_file.",
    CONTEXT,
    "$tyk_meta.",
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

/// The context variables that are text. They stay with a request from one API to the next.
#[derive(Debug, Default)]
pub(crate) struct Variables(pub(crate) BTreeMap<String, String>);

impl Variables {
    /// Collects the variables of a request. `form`: the body, if it is a form; its values precede those of the query.
    pub(crate) fn of(host: &str, url: &Url, headers: &Lines, form: &str) -> Self {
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
        Self(all)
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
                    CONTEXT => self.0.get(name).map(|value| {
                        if in_url && !value.starts_with("http") {
                            form_urlencoded::byte_serialize(value.as_bytes()).collect()
                        } else {
                            value.clone()
                        }
                    }),
                    _ => None,
                };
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
