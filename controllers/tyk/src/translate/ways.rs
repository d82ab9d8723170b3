//! Makes a leaf choose among the backends of its matches, by a rewrite to an absolute URL. No other API takes part.

use super::{
    api::Refusal,
    edit::{JsonMap, enable_variables, find_operation, refuse_other_methods},
    rewrite::{match_rest, match_url, without_root},
    triggers,
    upstream::format_url,
};
use crate::{
    objects::route::Method,
    verdict::{
        ApiPlan, Target,
        ranked::{Leaf, Way},
    },
};

/// Runs the leaf again with a method that its allow list refuses.
const NOT_FOUND: &str = "tyk://self/?method=NONE";

pub(super) fn apply_ways(extension: &mut JsonMap, plan: &ApiPlan, leaf: &Leaf) -> Result<(), Refusal> {
    // Tyk strips the listen path from a rewritten URL too, and adds the upstream URL's path to a relative one only.
    let (listen, prefix) = match leaf.keeps_path {
        true => ("", ""),
        false => (
            without_root(&plan.path),
            without_root(plan.prefix.as_deref().unwrap_or(&plan.path)),
        ),
    };
    let locate = |way: &Way| match &way.target {
        None => format!("{listen}$1"),
        Some(Target { authority, weight }) => {
            // The address of a hop has a path.
            let parts = authority
                .as_deref()
                .map(|text| text.split_at(text.find('/').unwrap_or(text.len())));
            let (authority, weight) = (parts.map(|(host, _)| host.to_owned()), *weight);
            let path = format!("{listen}{}{prefix}$1", parts.map_or("", |(_, path)| path));
            format_url(&Target { authority, weight }, leaf.transport, &path)
        }
    };
    if leaf.needs_variables() {
        enable_variables(extension)?;
    }
    for method in plan.operations.keys() {
        let (mut ways, is_total) = leaf.list_ways(*method);
        let rejects = leaf.rejects_misses && !is_total;
        if !rejects && ways.iter().all(|way| way.target.is_none()) {
            continue;
        }
        let last = if rejects { None } else { ways.pop() };
        let fallback = last.map_or_else(|| NOT_FOUND.to_owned(), locate);
        let entries: Vec<_> = ways
            .iter()
            .map(|way| (way.checks.as_slice(), locate(way)))
            .collect();
        let pattern = if leaf.keeps_path {
            match_url()
        } else {
            match_rest(listen, prefix)
        };
        let rewrite = triggers::build_rewrite(&pattern, &entries, &fallback);
        find_operation(extension, *method)?.insert("urlRewrite".to_owned(), rewrite);
    }
    // With fewer methods, the document has its allow list already.
    match leaf.rejects_misses && plan.operations.len() == Method::ALL.len() {
        true => refuse_other_methods(extension),
        false => Ok(()),
    }
}
