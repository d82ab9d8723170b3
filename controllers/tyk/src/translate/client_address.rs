//! Keeps a client from choosing the address, host or scheme that Tyk and the backend see.
//!
//! A leaf that removes `X-Forwarded-For` by its header middleware sends none at all. So that header goes in an earlier API, or
//! else by versioning, which can strip one header before any middleware runs.

use serde_json::Value;

use super::{
    api::{REQUEST_HEADERS, Refusal, object},
    base,
    edit::{JsonMap, build_versioning, choose_by_header, find_global, remove_header, set_header},
};
use crate::{
    objects::client_address::AddressSource,
    openapi::find_enabled,
    verdict::{
        ApiPlan,
        ranked::{Entrance, Role},
    },
};

const FORWARDED_FOR: &str = "X-Forwarded-For";
pub(super) const FORWARDED_PROTO: &str = "X-Forwarded-Proto";
/// Tyk believes this header before any other.
const REAL_IP: &str = "X-Real-IP";
/// The key of a versioning that reads nothing. No header has a colon in its name.
pub(super) const NO_HEADER: &str = "rw:none";

/// The other headers that servers take from a proxy. Tyk removes no names by a pattern, and many servers read `_` as `-`.
#[rustfmt::skip]
const CLAIMS: [&str; 27] = [
    REAL_IP, "Forwarded", "Client-IP", "True-Client-IP", "X-Client-IP", "X-Original-Forwarded-For",
    "X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Prefix", "X-Forwarded-Path", "X-Forwarded-Uri", "X-Forwarded-Method",
    "X-Forwarded-Scheme", "X-Forwarded-Protocol", "X-Forwarded-Ssl", "X-Forwarded-Server", "X-Forwarded-By",
    "X-Forwarded-Client-Cert", "X-Forwarded-User", "X-Forwarded-Email", "X-Forwarded-Groups", "X-Forwarded-Preferred-Username",
    "X-Forwarded-Access-Token", "X_Real_IP", "X_Forwarded_For", "X_Forwarded_Host", "X_Forwarded_Proto",
];

pub(super) fn remove_claims(extension: &mut JsonMap, plan: &ApiPlan) -> Result<(), Refusal> {
    let (source, ranked) = (plan.address_source, plan.ranked.as_deref());
    let is_peer = source == AddressSource::Peer;
    match ranked.map(|ranked| (&ranked.role, &ranked.entrance)) {
        // A LimitFilter believes no client, even where the context does.
        Some((Role::Gate(gate), _)) if source == AddressSource::Claimed && gate.limits.is_some() => {
            remove_all(extension, [REAL_IP, FORWARDED_FOR])
        }
        _ if source == AddressSource::Claimed => Ok(()),
        Some((Role::Gate(_) | Role::Selector(_), _)) => remove_all(
            extension,
            list_claims(source).chain(is_peer.then_some(FORWARDED_FOR)),
        ),
        Some((Role::Forwarder(_), _)) if is_peer => strip_by_versioning(extension),
        None | Some((Role::Leaf(_), Entrance::Public(_) | Entrance::Internal))
            if plan.find_gating().is_none() =>
        {
            remove_all(extension, list_claims(source))?;
            if is_peer {
                replace_address(extension, plan)
            } else {
                Ok(())
            }
        }
        _ => Ok(()),
    }
}

fn list_claims(source: AddressSource) -> impl Iterator<Item = &'static str> {
    CLAIMS
        .into_iter()
        .chain((source == AddressSource::Peer).then_some(FORWARDED_PROTO))
}

fn remove_all(extension: &mut JsonMap, names: impl IntoIterator<Item = &'static str>) -> Result<(), Refusal> {
    let transform = find_global(extension, REQUEST_HEADERS)?;
    names.into_iter().for_each(|name| remove_header(transform, name));
    Ok(())
}

fn find_versioning(extension: &JsonMap) -> Option<&Value> {
    find_enabled(extension.get("info")?, "versioning")
}

/// Drops the client's `X-Forwarded-For` for a leaf without a gate.
fn replace_address(extension: &mut JsonMap, plan: &ApiPlan) -> Result<(), Refusal> {
    let ranked = plan.ranked.as_deref();
    let has_preflights = ranked
        .and_then(|one| one.role.as_leaf())
        .is_some_and(|leaf| leaf.preflight.is_some());
    if has_preflights || find_versioning(extension).is_some() {
        // Versioning is in use, so the true address follows a word that claims none.
        let transform = find_global(extension, REQUEST_HEADERS)?;
        let lists = ["add", "remove"]
            .into_iter()
            .filter_map(|list| transform.get(list)?.as_array());
        if !lists
            .flatten()
            .filter_map(base::header)
            .any(|name| name.eq_ignore_ascii_case(FORWARDED_FOR))
        {
            set_header(transform, FORWARDED_FOR, "unknown");
        }
    } else if ranked.is_none_or(|one| one.entrance != Entrance::Internal) {
        strip_by_versioning(extension)?;
    }
    Ok(())
}

/// Does nothing if the API's versioning reads another header.
fn strip_by_versioning(extension: &mut JsonMap) -> Result<(), Refusal> {
    let idle = choose_by_header(NO_HEADER, "self");
    let versioning = find_versioning(extension)
        .cloned()
        .unwrap_or_else(|| build_versioning(idle, []));
    if let Value::Object(mut fields) = versioning
        && fields.get("key").is_some_and(|key| key == NO_HEADER)
    {
        fields.insert("key".to_owned(), FORWARDED_FOR.into());
        fields.insert("stripVersioningData".to_owned(), true.into());
        // Tyk would otherwise match operations without the first segment too, so that an open `/health` opens `/admin/health`.
        fields.insert("urlVersioningPattern".to_owned(), "a^".into());
        object(extension, "info")?.insert("versioning".to_owned(), fields.into());
    }
    Ok(())
}
