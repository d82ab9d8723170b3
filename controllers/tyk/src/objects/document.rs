//! Documents of attached definitions, out of the values of a ConfigMap: JSON or YAML, parsed only where it looks like an
//! OpenAPI document. Errors give a place and never quote content.
//!
//! Every document is bounded in bytes and in depth. As a parsed value it takes up to a hundred times the memory of its
//! text, and each API of a route is made from it: so the text is what is kept, and it is parsed where an API is made.

use std::{fmt, sync::Arc};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::Value;

use super::{problem::Quoted, text::token};

/// The most bytes of a text that is parsed, which is all that a ConfigMap holds.
const MOST_TEXT: usize = 1 << 20;
/// The most parts that the aliases of a YAML document may repeat.
const MOST_REPLAYS: usize = 64 << 10;
/// How many times larger than its text a YAML document may become through aliases.
const MOST_GROWTH: usize = 8;
/// How deep objects and lists may be nested.
const MOST_DEPTH: usize = 64;

/// A document as canonical JSON, shared by all that is made from it.
#[derive(Clone, PartialEq, Eq)]
pub struct Document(Arc<str>);

impl Document {
    /// Parses the text; null if it is not JSON, which [`From`] rules out.
    pub fn value(&self) -> Value {
        serde_json::from_str(&self.0).unwrap_or_default()
    }

    /// Whether it passes a claim to the backend.
    pub(crate) fn has_claims(&self) -> bool {
        self.mentions(CLAIM)
    }

    pub(crate) fn mentions(&self, text: &str) -> bool {
        self.0.contains(text)
    }

    /// Its size in bytes.
    pub fn bytes(&self) -> usize {
        self.0.len()
    }
}

impl From<Value> for Document {
    fn from(value: Value) -> Self {
        Self(canonical(&value).into())
    }
}

// A document may hold credentials, so its content is never shown.
impl fmt::Debug for Document {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Document({} bytes)", self.bytes())
    }
}

/// JSON without white space and with sorted keys, whatever order the map type keeps.
pub fn canonical(value: &Value) -> String {
    if has_sorted_keys(value) {
        // `Display` would pass each piece through a formatter. A `Value` always serializes.
        return serde_json::to_string(value).unwrap_or_default();
    }
    // Another crate has enabled serde_json's `preserve_order`.
    let mut sorted = value.clone();
    sorted.sort_all_objects();
    sorted.to_string()
}

fn has_sorted_keys(value: &Value) -> bool {
    match value {
        Value::Object(map) => map.keys().is_sorted() && map.values().all(has_sorted_keys),
        Value::Array(items) => items.iter().all(has_sorted_keys),
        _ => true,
    }
}

fn depth(value: &Value) -> usize {
    match value {
        Value::Object(map) => 1 + map.values().map(depth).max().unwrap_or_default(),
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or_default(),
        _ => 0,
    }
}

/// The key that makes an OpenAPI document a Tyk OAS document.
pub const EXTENSION: &str = "x-tyk-api-gateway";

/// A key as Tyk compares it with the fields of a fixed object: two letters outside of ASCII, the long s and the Kelvin sign,
/// fold into it.
pub(crate) fn fold_key(key: &str) -> String {
    key.chars()
        .map(|c| match c {
            '\u{17f}' => 's',
            '\u{212a}' => 'k',
            c => c.to_ascii_lowercase(),
        })
        .collect()
}

/// Parses a text as a document. The error says why the text is not a document.
pub(super) fn parse(text: &str) -> Result<Document, String> {
    let text = text.trim_start_matches('\u{feff}');
    if [EXTENSION, "openapi", "swagger"]
        .iter()
        .all(|key| !text.contains(key))
    {
        return Err(format!("has no {EXTENSION} object, and is no OpenAPI document"));
    }
    if text.len() > MOST_TEXT {
        return Err(format!(
            "has {} bytes, {MOST_TEXT} are the most that are read: make the document smaller",
            text.len()
        ));
    }
    let value: Value = if is_json(text) {
        parse_json(text)?
    } else {
        parse_yaml(text)?
    };
    if !value.is_object() {
        return Err("is no object".to_owned());
    }
    if value.get("swagger").is_some() {
        return Err("is Swagger 2, and Tyk takes only OpenAPI 3.0 and 3.1: generate one of those, or convert the document".to_owned());
    }
    // A token in a description is harmless, so the other parts are checked once they are prepared.
    check_tokens(&Value::from_iter(
        value.get(EXTENSION).map(|own| (EXTENSION, own.clone())),
    ))?;
    if depth(&value) > MOST_DEPTH {
        return Err(format!("is nested more than {MOST_DEPTH} levels deep"));
    }
    Ok(value.into())
}

/// Parses a value of `binaryData`. kubectl puts a file in UTF-16 there, as Windows PowerShell writes it.
pub(super) fn parse_binary(encoded: &str) -> Result<Document, String> {
    let bytes = STANDARD.decode(encoded).unwrap_or_default();
    let text = bytes.strip_prefix(&[0xff, 0xfe]).and_then(|rest| {
        let units = rest.as_chunks().0.iter().copied().map(u16::from_le_bytes);
        char::decode_utf16(units).collect::<Result<String, _>>().ok()
    });
    parse(&text.ok_or("is binary, not a JSON or YAML document: save it as UTF-8")?)
}

/// Refuses a document with a substitution token, and names its place.
pub(crate) fn check_tokens(document: &Value) -> Result<(), String> {
    let Some((path, token)) = find_forbidden_token(document) else {
        return Ok(());
    };
    let hint = if token == "$tyk_" { PASSED_HINT } else { "" };
    Err(format!(
        "{path} must not hold {token:?}, which Tyk replaces by a value of its own{hint}"
    ))
}

/// Tells JSON from YAML in flow style. A text whose first key has quotes is meant as JSON, and YAML would hide its mistakes.
fn is_json(text: &str) -> bool {
    let text = text.trim_start();
    text.starts_with('{') && text.trim_start_matches('{').trim_start().starts_with('"')
}

fn parse_json(text: &str) -> Result<Value, String> {
    serde_json::from_str(text).map_err(|error| {
        format!(
            "is no valid JSON (line {}, column {})",
            error.line(),
            error.column()
        )
    })
}

fn parse_yaml(text: &str) -> Result<Value, String> {
    serde_saphyr::from_str_with_options(text, choose_options(text)).map_err(|error| explain_yaml(&error))
}

/// Bounds the expansion of aliases in a text.
fn choose_options(text: &str) -> serde_saphyr::Options {
    let most = MOST_GROWTH * text.len();
    serde_saphyr::options! {
        // Generators write the names `y` and `n` without quotes, and people write `enabled: yes`.
        strict_booleans: !text.contains(EXTENSION),
        budget: serde_saphyr::budget! {
            max_events: MOST_TEXT, max_nodes: MOST_TEXT, max_depth: MOST_DEPTH, max_total_scalar_bytes: most.min(MOST_TEXT)
        },
        alias_limits: serde_saphyr::alias_limits! { max_total_replayed_events: most.min(MOST_REPLAYS) },
    }
}

/// Names the place of a YAML error without quoting the text.
fn explain_yaml(error: &serde_saphyr::Error) -> String {
    use serde_saphyr::Error::{AliasError, AliasReplayLimitExceeded, Budget};
    let place = error
        .location()
        .map(|place| format!(" (line {}, column {})", place.line(), place.column()));
    let hint = match error.without_snippet() {
        AliasError { .. } | AliasReplayLimitExceeded { .. } | Budget { .. } => format!(
            ": aliases may make a document {MOST_GROWTH} times as large and {MOST_DEPTH} levels deep at most"
        ),
        _ => String::new(),
    };
    format!("is no valid YAML{}{hint}", place.unwrap_or_default())
}

/// The first substitution token in a document, keys included, and its field path.
pub fn find_token(value: &Value) -> Option<(String, &'static str)> {
    // The path is built on the way back, because most documents have no token.
    fn below(value: &Value) -> Option<(String, &'static str)> {
        let bare = |text: &str| token(text).map(|found| (String::new(), found));
        match value {
            Value::String(text) => bare(text),
            Value::Array(items) => items.iter().enumerate().find_map(|(index, item)| {
                below(item).map(|(rest, found)| (format!("[{index}]{rest}"), found))
            }),
            // A key with a token is not repeated.
            Value::Object(map) => map.iter().find_map(|(key, item)| {
                bare(key)
                    .or_else(|| below(item).map(|(rest, found)| (format!(".{}{rest}", Quoted(key)), found)))
            }),
            Value::Null | Value::Bool(_) | Value::Number(_) => None,
        }
    }
    let (path, token) = below(value)?;
    let path = path.strip_prefix('.').unwrap_or(&path);
    Some((if path.is_empty() { "the root" } else { path }.to_owned(), token))
}

/// The beginning of the variable for a claim of the client's token.
pub(crate) const CLAIM: &str = "$tyk_context.jwt_claims_";
/// The beginning of the variable for an entry in the metadata of the client's key.
const METADATA: &str = "$tyk_meta.";
/// The entry in which Tyk keeps the name of a subject's session. That name works as a key.
const SESSION: &str = "TykJWTSessionID";
const PASSED_HINT: &str =
    "; only a value in transformRequestHeaders.add may hold a claim (jwt_claims_NAME) or metadata of a key";

/// Lists the `transformRequestHeaders` of a document: the global one, and those of its operations.
pub(crate) fn list_request_transforms(document: &mut Value) -> Vec<&mut Value> {
    let middleware = document
        .get_mut(EXTENSION)
        .and_then(|extension| extension.get_mut("middleware")?.as_object_mut());
    let mut holders = Vec::new();
    for (key, value) in middleware.into_iter().flatten() {
        match (key.as_str(), value) {
            ("global", global) => holders.push(global),
            ("operations", Value::Object(operations)) => holders.extend(operations.values_mut()),
            _ => {}
        }
    }
    holders
        .into_iter()
        .filter_map(|holder| holder.get_mut("transformRequestHeaders"))
        .collect()
}

/// Like [`find_token`], but admits claims and a key's metadata in the values of added request headers.
///
/// Tyk resolves the references to its secrets before it inserts either, so an inserted text cannot name a secret.
pub fn find_forbidden_token(document: &Value) -> Option<(String, &'static str)> {
    find_token(document)?;
    let mut rest = document.clone();
    let lists = list_request_transforms(&mut rest).into_iter();
    let headers = lists.filter_map(|transform| transform.get_mut("add")?.as_array_mut());
    for header in headers.flatten() {
        if let Some(Value::String(value)) = header.get_mut("value").filter(|value| !names_session(value)) {
            // The name stays, because Tyk would also find a token that begins in it.
            *value = value.replace(CLAIM, "-").replace(METADATA, "-");
        }
    }
    find_token(&rest)
}

fn names_session(value: &Value) -> bool {
    value.as_str().is_some_and(|text| text.contains(SESSION))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn json_and_yaml_give_the_same_document() {
        let yaml = "openapi: 3.0.3\npaths:\n  /a:\n    get:\n      responses:\n        200: {description: ok}\nx-tyk-api-gateway:\n  middleware: {}\n";
        let document = parse(yaml).unwrap();
        let value = document.value();
        assert_eq!(
            value["paths"]["/a"]["get"]["responses"]["200"]["description"],
            "ok"
        );
        assert_eq!(value["openapi"], "3.0.3");
        assert_eq!(parse(&value.to_string()).unwrap(), document);
        assert_eq!(
            parse(&value.to_string().replacen("\"openapi\":", "openapi: ", 1)).unwrap(),
            document
        );
    }

    #[test]
    fn what_is_no_document_is_told_with_its_place_and_without_its_content() {
        for (text, says) in [
            ("hello", "has no x-tyk-api-gateway object"),
            ("swagger: '2.0'", "is Swagger 2"),
            (
                "{\"x-tyk-api-gateway\": {},\n\"password\" \"hunter2\"}",
                "is no valid JSON (line 2, column 12)",
            ),
            ("x-tyk-api-gateway: {}\nfoo: [hunter2\n", "is no valid YAML (line"),
            ("[x-tyk-api-gateway]", "is no object"),
            (
                r#"{"x-tyk-api-gateway": {"a": [{"b": "x env://HOME"}]}}"#,
                r#"x-tyk-api-gateway.a[0].b must not hold "env://""#,
            ),
            (
                r#"{"x-tyk-api-gateway": {"$secret_env.x": 1}}"#,
                r#"x-tyk-api-gateway must not hold "$secret_""#,
            ),
        ] {
            let said = parse(text).unwrap_err();
            assert!(said.starts_with(says), "{said}");
            assert!(!said.contains("hunter2") && !said.contains("HOME"), "{said}");
        }
    }

    #[test]
    fn only_added_request_headers_may_hold_claims_and_metadata() {
        let build = |middleware: Value| parse(&json!({EXTENSION: {"middleware": middleware}}).to_string());
        let add = |name: &str, value: &str| json!({"add": [{"name": name, "value": value}]});
        for (value, is_allowed) in [
            ("$tyk_context.jwt_claims_sub", true),
            ("$tyk_meta.routewright-session", true),
            ("user=$tyk_context.jwt_claims_sub; plan=$tyk_meta.plan", true),
            ("$tyk_context.token", false),
            ("$tyk_context.headers_Authorization", false),
            ("$tyk_context.jwt_claims_sub $tyk_context.token", false),
            ("$tyk_meta.TykJWTSessionID", false),
            ("$TYK_META.plan", false),
            ("$tyk_meta.plan$secret_env.key", false),
            ("$tyk_meta.env://HOME", false),
            ("$tyk_context.jwt_claims_file:///etc/passwd", false),
        ] {
            let holder = json!({"transformRequestHeaders": add("X-User", value)});
            for middleware in [json!({"global": holder}), json!({"operations": {"list": holder}})] {
                assert_eq!(build(middleware).is_ok(), is_allowed, "{value}");
            }
            for elsewhere in [
                json!({"transformRequestHeaders": add(value, "1")}),
                json!({"transformResponseHeaders": add("X-User", value)}),
                json!({"urlRewrite": {"rewriteTo": value}}),
            ] {
                assert!(build(json!({"global": elsewhere})).is_err(), "{elsewhere}");
            }
        }
    }

    #[test]
    fn a_document_is_bounded_in_bytes_and_depth() {
        let of = |pad: usize| format!("{{\"x-pad\":\"{}\",\"x-tyk-api-gateway\":{{}}}}", "a".repeat(pad));
        let frame = of(0).len();
        assert_eq!(parse(&of(MOST_TEXT - frame)).unwrap().bytes(), MOST_TEXT);
        let said = parse(&of(MOST_TEXT - frame + 1)).unwrap_err();
        assert!(
            said.ends_with("1048576 are the most that are read: make the document smaller"),
            "{said}"
        );
        let nested = |depth: usize| {
            let (open, close) = ("[".repeat(depth), "]".repeat(depth));
            parse(&format!("{{\"x-tyk-api-gateway\":{{}},\"x\":{open}{close}}}"))
        };
        assert!(nested(MOST_DEPTH - 1).is_ok());
        assert_eq!(
            nested(MOST_DEPTH).unwrap_err(),
            "is nested more than 64 levels deep"
        );
        assert!(nested(10_000).unwrap_err().starts_with("is no valid JSON"));
        let deep = format!(
            "x-tyk-api-gateway: {{}}\nx: {}{}",
            "[".repeat(10_000),
            "]".repeat(10_000)
        );
        assert!(parse(&deep).unwrap_err().starts_with("is no valid YAML"));
    }

    #[test]
    fn aliases_of_long_texts_are_refused_before_they_expand() {
        let document = |length: usize, times: usize| {
            let (text, a, b) = ("x".repeat(length), "*a,".repeat(times), "*b,".repeat(times));
            parse(&format!(
                "x-tyk-api-gateway: {{}}\na: &a {text}\nb: &b [{a}]\nc: [{b}]\n"
            ))
        };
        assert!(document(1_000, 2).is_ok());
        for length in [100, 100_000] {
            let reason = document(length, 24).unwrap_err();
            assert!(
                reason.contains("aliases may make a document 8 times as large"),
                "{reason}"
            );
        }
    }

    #[test]
    fn the_documents_of_one_config_map_are_bounded_in_sum() {
        // 100 texts of 10 kB fit a ConfigMap, and each expands to 50 kB.
        let text = format!(
            "x-tyk-api-gateway: {{}}\na: &a {}\nb: [*a,*a,*a,*a]\n",
            "x".repeat(10_000)
        );
        let data: Value = (0..100).map(|n| (format!("{n:02}"), text.as_str())).collect();
        let map = json!({"metadata": {"namespace": "ns", "name": "many"}, "data": data});
        let documents = crate::objects::ConfigMap::decode(&map).unwrap().documents;
        let bytes: usize = documents.values().flatten().map(Document::bytes).sum();
        assert!(bytes.abs_diff(2 << 20) <= 64 << 10, "{bytes}");
        let reason = documents["99"].as_ref().unwrap_err();
        assert!(reason.ends_with("move it to another ConfigMap"), "{reason}");
    }

    #[test]
    fn an_alias_bomb_is_refused() {
        let mut text = "x-tyk-api-gateway: {}\na0: &a0 [x,x,x,x,x,x,x,x,x,x]\n".to_owned();
        for n in 1..12 {
            let p = n - 1;
            text.push_str(&format!(
                "a{n}: &a{n} [*a{p},*a{p},*a{p},*a{p},*a{p},*a{p},*a{p},*a{p},*a{p}]\n"
            ));
        }
        assert!(parse(&text).unwrap_err().starts_with("is no valid YAML"));
        let found = find_token(&json!({"a": "b"}));
        assert_eq!(found, None);
    }
}
