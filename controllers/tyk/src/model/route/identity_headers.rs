//! Keeps the headers true in which a filter tells the backend who the client is. Edits the header filters of a route's rules
//! before they are planned.

use std::{borrow::Cow, collections::BTreeSet, sync::Arc};

use super::protection::{is_acme_challenge, reaches_backend};
use crate::{
    model::engine::view::View,
    objects::{
        HttpRoute, Key,
        route::{HeaderEdit, Rule},
        text,
    },
    verdict::Notice,
};

/// A route whose rules neither pass on a client's identity header, nor change a filter's.
pub(in crate::model) struct GuardedRoute<'a> {
    pub(in crate::model) route: Cow<'a, HttpRoute>,
    /// One for each header filter that has no effect.
    pub(in crate::model) notices: Vec<Notice>,
}

/// Lists the identity headers of a rule's filter, also of an invalid one. Many servers read `X_User` as `X-User`.
fn list_headers(view: &View<'_>, route: &Key, rule: &Rule) -> BTreeSet<String> {
    let name = rule
        .filters
        .authentication
        .as_deref()
        .filter(|_| view.settings.has_policies);
    let filter = name.and_then(|name| view.filter(&Key::new(&route.namespace, name)));
    let headers = filter
        .into_iter()
        .flat_map(|filter| filter.list_identity_headers());
    let spellings = headers.flat_map(|name| [name.replace('_', "-"), name.replace('-', "_")]);
    let names = spellings.filter(|name| text::check_safe(name).is_ok());
    let names = names.filter_map(|name| text::header_name(&name));
    names
        .filter(|name| !text::FRAMING.contains(&name.as_str()))
        .collect()
}

/// Drops the edits of the headers that a filter writes. Returns the names that had a value.
fn drop_edits(edit: &mut HeaderEdit, written: &BTreeSet<String>) -> Vec<String> {
    edit.remove.retain(|name| !written.contains(name));
    let mut dropped = written.iter().cloned().collect::<Vec<_>>();
    dropped.retain(|name| edit.set.remove(name).or(edit.add.remove(name)).is_some());
    dropped
}

pub(in crate::model) fn guard_identity<'a>(view: &View<'_>, route: &'a HttpRoute) -> GuardedRoute<'a> {
    let mut guarded = GuardedRoute {
        route: Cow::Borrowed(route),
        notices: Vec::new(),
    };
    let rules = route.rules.iter();
    let all: BTreeSet<String> = rules
        .flat_map(|rule| list_headers(view, &route.meta.key, rule))
        .collect();
    if all.is_empty() {
        return guarded;
    }
    for (index, rule) in guarded.route.to_mut().rules.iter_mut().enumerate() {
        if !reaches_backend(rule) || is_acme_challenge(rule) {
            continue;
        }
        let written = list_headers(view, &route.meta.key, rule);
        let edit = &mut Arc::make_mut(&mut rule.filters).request_headers;
        let mut dropped = drop_edits(edit, &written);
        let forgeable = all
            .difference(&written)
            .filter(|name| !edit.set.contains_key(*name));
        edit.remove.extend(forgeable.cloned());
        for filters in rule
            .backends
            .iter_mut()
            .filter_map(|backend| backend.filters.as_mut())
        {
            dropped.extend(drop_edits(&mut filters.request_headers, &written));
        }
        guarded.notices.extend(dropped.first().map(|name| {
            let message = format!(
                "spec.rules[{index}]: the value for the header {name} has no effect, because the rule's AuthenticationFilter \
                 writes that header; remove the value, or choose another header"
            );
            Notice::warning("HeaderIgnored", message)
        }));
    }
    guarded
}
