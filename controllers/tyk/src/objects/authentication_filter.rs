//! AuthenticationFilter, with the checks that its schema cannot make. A manifest or another CRD may lack the schema's own checks,
//! so those that protect a document are repeated.

use std::collections::BTreeSet;

use routewright_crds::authentication::{
    ApiKeyAuthentication, AuthenticationFilterSpec, JwtAuthentication, RequiredClaim,
};
use serde_json::Value;

use super::{
    DecodeError, Meta, Problem, Scope,
    field::Field,
    text,
    unknown_fields::{FILTER_FIELDS, read_strictly},
};

/// The header of a token, and by default of a key.
pub(crate) const AUTHORIZATION: &str = "Authorization";
/// The claims in which providers name the client that got a token.
pub(crate) const CLIENT_CLAIMS: [&str; 4] = ["azp", "client_id", "appid", "cid"];
/// The most entries of each list.
const MAX_ENTRIES: usize = 16;

/// An AuthenticationFilter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuthenticationFilter {
    /// Metadata.
    pub meta: Meta,
    /// The spec; not to be trusted if there are problems.
    pub spec: Box<AuthenticationFilterSpec>,
    /// Why no rule can use the filter.
    pub problems: Vec<Problem>,
}

impl AuthenticationFilter {
    /// Whether the rules that name the filter are open on purpose.
    pub(crate) fn is_anonymous(&self) -> bool {
        self.spec.anonymous.is_some()
    }

    /// Lists the headers in which the backend learns who the client is.
    pub(crate) fn list_identity_headers(&self) -> impl Iterator<Item = &str> {
        let claims = self
            .spec
            .jwt
            .iter()
            .flat_map(|jwt| jwt.claims_to_headers.iter().flatten());
        let owner = self.spec.api_key.iter().flat_map(|key| &key.owner_header);
        claims.map(|one| &one.header).chain(owner).map(String::as_str)
    }

    /// Reads an AuthenticationFilter.
    pub fn decode(value: &Value) -> Result<Self, DecodeError> {
        let (spec, problems) = read_strictly(&FILTER_FIELDS, value, read_spec);
        Ok(Self {
            meta: Meta::decode(value, Scope::Namespaced)?,
            spec: Box::new(spec),
            problems,
        })
    }
}

fn read_spec(at: Field<'_>) -> AuthenticationFilterSpec {
    let spec: AuthenticationFilterSpec = at.decode_strict();
    match (&spec.jwt, &spec.api_key, &spec.anonymous) {
        (Some(jwt), None, None) => check_jwt(jwt, at.field("jwt")),
        (None, Some(key), None) => check_key(key, at.field("apiKey")),
        (None, None, Some(_)) => {}
        _ => at.refuse("must have exactly one of jwt, apiKey and anonymous, such as anonymous: {}"),
    }
    spec
}

fn check_text(at: Field<'_>) {
    match at.text() {
        None | Some("") => at.refuse("must be set"),
        Some(value) => _ = at.accept(text::check_safe(value)),
    }
}

/// Checks a list of alternatives. Tyk skips the check for an empty one.
fn check_alternatives(at: Field<'_>) {
    if !(1..=MAX_ENTRIES).contains(&at.items().len()) {
        at.refuse(format!("must have 1 to {MAX_ENTRIES} entries"));
    }
    at.items().for_each(check_text);
}

fn is_word(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-".contains(&byte);
    (1..=256).contains(&text.len()) && text.bytes().all(is_plain)
}

fn check_word(at: Field<'_>) {
    if !at.text().is_some_and(is_word) {
        at.refuse("must have 1 to 256 letters, digits, hyphens or underscores");
    }
}

/// Checks the name of a header that Tyk writes. `taken` has the lower-case names that are in use.
fn check_header(at: Field<'_>, taken: &mut BTreeSet<String>) {
    check_word(at);
    let name = at.text().unwrap_or_default();
    if text::header_name(name).is_some_and(|name| text::FRAMING.contains(&name.as_str())) {
        at.refuse("belongs to the transport of the request; choose another header");
    }
    if !taken.insert(name.to_ascii_lowercase().replace('_', "-")) {
        at.refuse("already holds the credential or another value; choose another header");
    }
}

fn check_jwt(jwt: &JwtAuthentication, at: Field<'_>) {
    check_text(at.field("issuer"));
    if !jwt.audiences.is_empty() || at.field("audiences").is_set() {
        check_alternatives(at.field("audiences"));
    } else if !requires_value(jwt, &CLIENT_CLAIMS) {
        at.field("audiences").refuse(
            "must be set, unless requiredClaims has oneOf for the client's id in azp, client_id, appid or cid",
        );
    }
    let places = ["query", "cookie"].map(|name| at.field(name));
    places.into_iter().filter(Field::is_set).for_each(check_word);
    check_text(at.field("jwksURI"));
    let url = reqwest::Url::parse(&jwt.jwks_uri);
    if !url.is_ok_and(|url| matches!(url.scheme(), "http" | "https") && url.password().is_none()) {
        at.field("jwksURI").refuse(
            "must be an http or https URL without a password; see jwks_uri in the issuer's configuration",
        );
    }
    if !matches!(jwt.signing_method.as_deref(), None | Some("RSA" | "ECDSA")) {
        at.field("signingMethod").refuse("must be RSA or ECDSA");
    }
    if let Some(seconds) = jwt.jwks_cache_seconds {
        at.field("jwksCacheSeconds")
            .check_range::<u32>(seconds, 1..=86_400);
    }
    if let Some(limit) = jwt.limit {
        for (name, number) in [("rate", limit.rate), ("per", limit.per)] {
            at.field("limit")
                .field(name)
                .check_range::<u32>(number, 1..=i32::MAX);
        }
    }
    if jwt.scopes.is_some() {
        check_scopes(at.field("scopes").field("anyOf"));
    }
    at.limit("requiredClaims", MAX_ENTRIES);
    at.limit("claimsToHeaders", MAX_ENTRIES);
    let mut names = BTreeSet::new();
    for (claim, at) in jwt
        .required_claims
        .iter()
        .flatten()
        .zip(at.field("requiredClaims").items())
    {
        check_claim(claim, at);
        if !names.insert(split_claim_name(&claim.name).ok_or(&claim.name)) {
            at.field("name")
                .refuse("stands twice, and Tyk has one check for each claim; merge the entries");
        }
    }
    let mut taken = BTreeSet::from([AUTHORIZATION.to_ascii_lowercase()]);
    for at in at.field("claimsToHeaders").items() {
        check_word(at.field("claim"));
        check_header(at.field("header"), &mut taken);
    }
}

fn check_scopes(at: Field<'_>) {
    check_alternatives(at);
    for scope in at
        .items()
        .filter(|scope| scope.text().is_some_and(|text| text.contains(' ')))
    {
        scope.refuse("must be one scope; give each scope an entry of its own");
    }
}

/// Whether a token needs a certain value in one of these claims.
pub(crate) fn requires_value(jwt: &JwtAuthentication, names: &[&str]) -> bool {
    let mut claims = jwt.required_claims.iter().flatten();
    claims.any(|claim| claim.one_of.is_some() && names.contains(&claim.name.as_str()))
}

/// Splits the name of a required claim into the keys that lead to it; `None` if it is not valid.
pub(crate) fn split_claim_name(name: &str) -> Option<Vec<String>> {
    let keys: Vec<String> = if name.contains("://") {
        vec![name.replace(r"\.", ".")]
    } else {
        let marked = name.replace(r"\.", "\n");
        marked.split('.').map(|key| key.replace('\n', ".")).collect()
    };
    let is_valid = name.len() <= 256 && !name.contains('\n') && keys.iter().all(|key| is_claim_key(key));
    is_valid.then_some(keys)
}

/// A number would also be an index into a list.
fn is_claim_key(key: &str) -> bool {
    key.bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b"_-:/.".contains(&byte))
        && !key.bytes().all(|byte| byte.is_ascii_digit())
}

fn check_claim(claim: &RequiredClaim, at: Field<'_>) {
    if split_claim_name(&claim.name).is_none() {
        at.field("name").refuse(
            r"must be a URL, or names joined by dots; a name has letters, digits and _ - : /, and \. for a dot of its own",
        );
    }
    match (&claim.one_of, &claim.contains) {
        (Some(_), Some(_)) => at.refuse("takes oneOf or contains, not both"),
        (Some(_), None) => check_alternatives(at.field("oneOf")),
        (None, Some(_)) => check_alternatives(at.field("contains")),
        (None, None) => {}
    }
}

fn check_key(key: &ApiKeyAuthentication, at: Field<'_>) {
    let places = ["header", "query", "cookie"].map(|name| at.field(name));
    let places: Vec<Field<'_>> = places.into_iter().filter(Field::is_set).collect();
    if places.len() > 1 {
        at.refuse("takes one of header, query and cookie");
    }
    let mut taken = BTreeSet::new();
    match (places.first(), &key.header) {
        (None, _) => _ = taken.insert(AUTHORIZATION.to_ascii_lowercase()),
        (Some(header), Some(_)) => check_header(*header, &mut taken),
        (Some(other), None) => check_word(*other),
    }
    if key.owner_header.is_some() {
        check_header(at.field("ownerHeader"), &mut taken);
    }
}
