//! JSON Web Tokens: whether a scheme takes one, and which policies its subject gets. `jwks` has the cryptography.

use std::time::{Duration, Instant};

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use crate::{
    document::{flag, list, text},
    handle::Shared,
    jwks,
    visit::Refusal,
};

/// How long Tyk keeps a key set without `cacheTimeout`.
const USUAL_CACHE: Duration = Duration::from_secs(240);
pub(crate) const NO_POLICY: Refusal = (403, "key not authorized: no matching policy found");
const NO_TOKEN: Refusal = (400, "Authorization field missing");
const UNVERIFIED: Refusal = (403, "Key not authorized");
const EXPIRED: Refusal = (401, "Key not authorized: token has expired");
const EARLY: Refusal = (401, "Key not authorized: token is not valid yet");
const FOREIGN: Refusal = (401, "Key not authorized: invalid issuer, audience or subject");
const UNMET_RULE: Refusal = (401, "Key not authorized: claim is missing or invalid");

fn read_part(token: &str, number: usize) -> Option<Value> {
    serde_json::from_slice(&jwks::decode(token.split('.').nth(number)?)?).ok()
}

/// Returns the claims of a token without looking at its signature.
pub(crate) fn read_claims(token: &str) -> Option<Value> {
    read_part(token, 1)
}

/// Returns the key set of one entry of `jwksURIs`. An unknown key causes no new fetch.
fn find_set(shared: &Shared, api: &str, entry: &Value) -> Option<Value> {
    let name = (api.to_owned(), text(entry, "/url").to_owned());
    let cached = shared.state().key_sets.get(&name).cloned();
    if let Some((set, _)) = cached.filter(|(_, end)| Instant::now() < *end) {
        return Some(set);
    }
    let set = jwks::fetch(&name.1)?;
    let kept = text(entry, "/cacheTimeout")
        .parse()
        .map_or(USUAL_CACHE, |time: SignedDuration| time.unsigned_abs());
    shared
        .state()
        .key_sets
        .insert(name, (set.clone(), Instant::now() + kept));
    Some(set)
}

fn verify(shared: &Shared, api: &str, scheme: &Value, token: &str) -> Option<Value> {
    let head = read_part(token, 0)?;
    let listed = list(scheme, "/jwksURIs").find_map(|entry| {
        let set = find_set(shared, api, entry)?;
        jwks::read_listed(list(&set, "/keys").find(|key| key.get("kid") == head.get("kid"))?)
    });
    let method = text(scheme, "/signingMethod");
    let key = listed.or_else(|| jwks::read_inline(text(scheme, "/source"), method))?;
    jwks::verify(token, method, &key)?;
    read_claims(token)
}

/// Follows a path of names and indexes with dots between them. A backslash keeps the next character as it is.
fn find_claim<'a>(claims: &'a Value, path: &str) -> Option<&'a Value> {
    // The one query of GJSON that is known here selects a member of an object that it has built.
    let wrapped = path.strip_prefix(r#"{_[?(@=~ /]],"v":"#);
    if let Some((inner, rest)) = wrapped.and_then(|rest| rest.split_once(",_[((]/)].}.v")) {
        return find_claim(claims, &format!("{inner}{rest}"));
    }
    let mut names = vec![String::new()];
    let mut characters = path.chars();
    while let Some(character) = characters.next() {
        match character {
            '.' => names.push(String::new()),
            '\\' => names.last_mut()?.extend(characters.next()),
            other => names.last_mut()?.push(other),
        }
    }
    names.iter().try_fold(claims, |at, name| match at {
        Value::Array(items) => items.get(name.parse::<usize>().ok()?),
        _ => at.get(name),
    })
}

/// Judges one entry of `customClaimValidation`.
fn meets_rule(claim: Option<&Value>, rule: &Value) -> bool {
    let mut allowed = list(rule, "/allowedValues");
    let is_met = match (text(rule, "/type"), claim) {
        (_, None | Some(Value::Null)) => false,
        ("contains", Some(Value::String(whole))) => {
            allowed.filter_map(Value::as_str).any(|part| whole.contains(part))
        }
        ("contains", Some(Value::Array(items))) => allowed.any(|one| items.contains(one)),
        ("contains" | "exact_match", Some(value)) => allowed.any(|one| one == value),
        _ => true,
    };
    is_met || flag(rule, "/nonBlocking")
}

fn is_allowed(scheme: &Value, field: &str, claim: Option<&Value>) -> bool {
    let has =
        |one: &Value| claim.is_some_and(|claim| claim == one || list(claim, "").any(|item| item == one));
    list(scheme, field).next().is_none() || list(scheme, field).any(has)
}

/// Returns the claims of a token that the scheme takes.
pub(crate) fn authenticate(
    shared: &Shared,
    api: &str,
    scheme: &Value,
    token: &str,
) -> Result<Value, Refusal> {
    if token.is_empty() {
        return Err(NO_TOKEN);
    }
    let claims = verify(shared, api, scheme, token).ok_or(UNVERIFIED)?;
    check_times(scheme, &claims)?;
    let is_valid = is_allowed(scheme, "/allowedIssuers", claims.get("iss"))
        && is_allowed(scheme, "/allowedAudiences", claims.get("aud"))
        && is_allowed(scheme, "/allowedSubjects", claims.get("sub"));
    if !is_valid {
        return Err(FOREIGN);
    }
    let rules = scheme.get("customClaimValidation").and_then(Value::as_object);
    let mut rules = rules.into_iter().flatten();
    if !rules.all(|(path, rule)| meets_rule(find_claim(&claims, path), rule)) {
        return Err(UNMET_RULE);
    }
    Ok(claims)
}

fn check_times(scheme: &Value, claims: &Value) -> Result<(), Refusal> {
    let now = Timestamp::now().as_second();
    if claims
        .get("exp")
        .and_then(Value::as_i64)
        .is_some_and(|end| end < now)
    {
        return Err(EXPIRED);
    }
    for (claim, field) in [
        ("iat", "issuedAtValidationSkew"),
        ("nbf", "notBeforeValidationSkew"),
    ] {
        let skew = scheme.get(field).and_then(Value::as_i64).unwrap_or_default();
        if claims.get(claim).and_then(Value::as_i64) > Some(now.saturating_add(skew)) {
            return Err(EARLY);
        }
    }
    Ok(())
}

/// Returns Tyk's flag for the refusal of a token; empty for another refusal.
pub(crate) fn find_flag(refusal: (u16, &str)) -> &'static str {
    match refusal {
        NO_TOKEN => "AMF",
        UNVERIFIED => "TKI",
        EXPIRED => "TKE",
        EARLY | FOREIGN | UNMET_RULE => "TCV",
        _ => "",
    }
}

/// Lists the names in a field with one, and in the field with several that replaces it.
fn list_names<'a>(scheme: &'a Value, several: &'a str, one: &'a str) -> impl Iterator<Item = &'a str> {
    list(scheme, several)
        .chain(scheme.pointer(one))
        .filter_map(Value::as_str)
}

/// Returns the name by which Tyk tells clients apart.
pub(crate) fn find_subject<'a>(scheme: &Value, claims: &'a Value) -> Result<&'a str, Refusal> {
    let mut names = list_names(scheme, "/subjectClaims", "/identityBaseField").chain(["sub"]);
    let subject = names.find_map(|name| find_claim(claims, name)?.as_str());
    subject.ok_or((403, "no suitable claims for user ID were found"))
}

/// Lists the ids of a token's policies. Scopes replace the default policies.
pub(crate) fn list_policies<'a>(scheme: &'a Value, claims: &Value) -> Vec<&'a str> {
    let mut names = list_names(scheme, "/scopes/claims", "/scopes/claimName").chain(["scope"]);
    let claim = names.find_map(|name| claims.get(name)).unwrap_or(&Value::Null);
    let listed = list(claim, "").filter_map(Value::as_str);
    let scopes: Vec<&str> = text(claim, "").split_whitespace().chain(listed).collect();
    let mapping: Vec<&Value> = list(scheme, "/scopes/scopeToPolicyMapping").collect();
    if mapping.is_empty() || scopes.is_empty() {
        return list(scheme, "/defaultPolicies")
            .filter_map(Value::as_str)
            .collect();
    }
    let granted = mapping
        .into_iter()
        .filter(|entry| scopes.contains(&text(entry, "/scope")));
    granted.map(|entry| text(entry, "/policyId")).collect()
}
