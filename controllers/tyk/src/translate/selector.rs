//! Writes a decision list as the triggers of a selector, and as the versions of its dispatcher.
//!
//! A rewrite to `tyk://` would re-encode the query and obey a client's `?method=`. So the selector only puts the leaf's name in
//! front of the path, and the dispatcher's versioning takes the name off again.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{
    api::{ID, Refusal, object},
    edit::{JsonMap, build_versioning, enable_variables, find_operation},
    rewrite::{ABSOLUTE, match_url},
    token_free::{TOKEN_FREE, TOKEN_FREE_PATH},
    triggers,
};
use crate::{
    objects::{digest::hash_fields, route::Method},
    verdict::{
        ApiPlan,
        ranked::{RequestCheck, Scopes, Selector},
    },
};

/// The listen path of a dispatcher. It takes the whole of a path that no selector has rewritten, so such a request names no
/// version and gets the default one.
pub(super) const DISPATCHER_PATH: &str = "/{rest:(?:[^r]|r[^w]|rw[^-])(?s:.*)|rw?$}";

/// Returns the beginning of the name of every version. A method outside OpenAPI skips the rewrite and could name a leaf in its
/// own path, so the mark depends on the credential for Tyk.
pub(super) fn name_mark(plan: &ApiPlan) -> String {
    format!(
        "rw-{}",
        hash_fields([plan.connection.fingerprint.0.as_str(), "selector"], 8)
    )
}

fn name_version(mark: &str, id: &str) -> String {
    format!("{mark}{}", id.trim_start_matches(ID))
}

pub(super) fn apply_selector(
    extension: &mut JsonMap,
    plan: &ApiPlan,
    selector: &Selector,
) -> Result<(), Refusal> {
    let mut checks = selector.branches.iter().flat_map(|branch| &branch.checks);
    if checks.any(RequestCheck::needs_variables) {
        enable_variables(extension)?;
    }
    let mark = name_mark(plan);
    for method in selector.list_rewritten(&plan.path) {
        let rewrite = build_rewrite(selector, &mark, method);
        find_operation(extension, method)?.insert("urlRewrite".to_owned(), rewrite);
    }
    Ok(())
}

fn build_rewrite(selector: &Selector, mark: &str, method: Method) -> Value {
    let (mut entries, mut fallback) = (Vec::new(), format!("/{mark}$1"));
    let branches = selector.branches.iter();
    for branch in branches.filter(|branch| branch.method.is_none_or(|only| only == method)) {
        let target = match branch.scopes {
            Scopes::None => format!("/{}$1", name_version(mark, &branch.target)),
            // The second group spoils the name. Tyk replaces it first, so a `$2` in the URL stays.
            Scopes::Checked => format!("/{}$2$1", name_version(mark, &branch.target)),
            Scopes::Ambiguous => format!("/{mark}$1"),
        };
        if branch.checks.is_empty() {
            fallback = target;
            break;
        }
        entries.push((branch.checks.as_slice(), target));
    }
    let pattern = match selector.branches.iter().any(|one| one.scopes == Scopes::Checked) {
        true => format!("{ABSOLUTE}((?:{}%(2)[5Ff])?{}).*$", *TOKEN_FREE_PATH, *TOKEN_FREE),
        false => match_url(),
    };
    triggers::build_rewrite(&pattern, &entries, &fallback)
}

/// Builds `info.versioning` of a dispatcher. It has no fallback: the requests of a missing leaf must reach no other one.
pub(super) fn build_versions(plan: &ApiPlan, selector: &Selector) -> Value {
    let mark = name_mark(plan);
    let default = selector
        .find_default()
        .map_or_else(|| "self".to_owned(), |branch| name_version(&mark, &branch.target));
    let settings = json!({
        "name": mark, "default": default, "location": "url", "urlVersioningPattern": format!("^{mark}"),
        "stripVersioningData": true,
    });
    let ids: BTreeSet<&str> = selector.branches.iter().map(|branch| &*branch.target).collect();
    build_versioning(settings, ids.into_iter().map(|id| (name_version(&mark, id), id)))
}

/// Lets Tyk find the operations of a definition behind a selector too, where it looks under `/<dispatcher>/<version>/<path>`.
pub(super) fn add_servers(root: &mut JsonMap, plan: &ApiPlan) -> Result<(), Refusal> {
    let path = plan.path.trim_end_matches('/');
    let variables = json!({"dispatcher": {"default": "0"}, "leaf": {"default": "0"}});
    let behind = |mark: &str| json!({"url": format!("/{ID}{{dispatcher}}/{mark}{{leaf}}{path}"), "variables": variables});
    // A listen path for `/` that takes the first letter along makes the last form.
    let servers = json!([{"url": plan.path}, behind("rw-"), behind("w-")]);
    let items = object(root, "paths")?.iter_mut();
    for (_, item) in items.filter(|(key, _)| key.starts_with('/')) {
        if let Some(item) = item.as_object_mut() {
            item.insert("servers".to_owned(), servers.clone());
        }
    }
    Ok(())
}
