//! Rules of one route, put together by path: one API holds one upstream and one operation per method. A rule that does
//! not go with an earlier one of its path is dropped whole.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    installation::extension::Extensions,
    model::route::{
        closed_rules::{self, Closing, DroppedRule},
        redirect::{Entrances, Origin},
    },
    objects::{
        HttpRoute,
        route::{BackendRef, Filters, HeaderEdit, Match, Method, PathRewrite, Redirect, Rule},
    },
    phrases::ENABLE_EXTENSION,
    translate,
    verdict::{OperationPlan, StaticRedirect, Target},
};

/// The merged rules of one path.
#[derive(Debug, Default)]
pub(in crate::model) struct Group<'a> {
    /// Indices of its rules.
    pub(in crate::model) rules: Vec<usize>,
    /// The rule whose backends count (all of them agree); none if there are only redirects.
    pub(in crate::model) backends: Option<usize>,
    /// ReplacePrefixMatch, if it changes anything.
    pub(in crate::model) prefix: Option<String>,
    pub(in crate::model) operations: BTreeMap<Method, OperationPlan>,
    filters: BTreeMap<Method, &'a Filters>,
    /// The rule that decided `prefix`.
    prefixed_by: Option<usize>,
}

impl Group<'_> {
    /// About how many bytes the document of the path has, without targets and what is attached: not less than half of it,
    /// and seldom more than twice.
    pub(in crate::model) fn bytes(&self, path: &str) -> usize {
        /// The fixed part of a document, including the owner.
        const FRAME: usize = 1_500;
        /// The fixed part of an operation.
        const OPERATION: usize = 120;
        /// Pattern and target of a rewrite, without the texts of the route.
        const REWRITE: usize = 600;
        /// A fixed answer, without its location.
        const ANSWER: usize = 180;
        /// A character of a path in a pattern, as itself or percent-encoded.
        const ENCODED: usize = 10;
        let mut operations = self.operations.values();
        let rewritten = operations.any(|operation| operation.full_path.is_some());
        let operation = |operation: &OperationPlan| {
            let rewrite = match (rewritten, &operation.full_path, &self.prefix) {
                (true, None, Some(prefix)) => REWRITE + path.len() * (ENCODED + 1) + prefix.len(),
                (true, ..) => REWRITE + path.len(),
                (false, ..) => 0,
            };
            let full = operation.full_path.as_ref().map_or(0, String::len);
            let redirect = operation
                .redirect
                .as_ref()
                .map_or(0, |redirect| ANSWER + redirect.location.len());
            OPERATION + rewrite + full + redirect
        };
        let operations: usize = self.operations.values().map(operation).sum();
        let edits = edits(
            self.operations
                .values()
                .map(|operation| &operation.request_headers),
        ) + edits(
            self.operations
                .values()
                .map(|operation| &operation.response_headers),
        );
        FRAME + path.len() * 2 + operations + edits
    }
}

/// Estimates the bytes of a leaf's document, with the padding of its listen path and without an attached definition.
pub(in crate::model) fn estimate_leaf(path: &str, operation: &OperationPlan, targets: &[Target]) -> usize {
    const PADDING: usize = 1_500;
    const TARGET: usize = 40;
    let group = Group {
        operations: Method::ALL.map(|method| (method, operation.clone())).into(),
        ..Group::default()
    };
    let target = |target: &Target| target.authority.as_ref().map_or(0, String::len) + path.len() + TARGET;
    group.bytes(path) + PADDING + targets.iter().map(target).sum::<usize>()
}

/// Estimates the bytes of header changes, which appear only once if all methods share them.
fn edits<'a>(edits: impl Iterator<Item = &'a Arc<HeaderEdit>> + Clone) -> usize {
    let mut others = edits.clone();
    let first = others.next();
    if first.is_some_and(|first| others.all(|edit| Arc::ptr_eq(first, edit) || first == edit)) {
        return first.map_or(0, |edit| bytes(edit));
    }
    edits.map(|edit| bytes(edit)).sum()
}

fn bytes(edit: &HeaderEdit) -> usize {
    /// Braces, keys and quotes of one header.
    const FRAME: usize = 24;
    let set = edit
        .set
        .iter()
        .chain(&edit.add)
        .map(|(name, value)| name.len() + value.len() + FRAME);
    let removed = edit.remove.iter().map(|name| name.len() + FRAME);
    set.chain(removed).sum()
}

/// Rules by path, and what was dropped.
#[derive(Debug, Default)]
pub(in crate::model) struct Rules<'a> {
    pub(in crate::model) groups: BTreeMap<&'a str, Group<'a>>,
    pub(in crate::model) dropped: Vec<DroppedRule>,
    /// The indices of the rules that are not dropped by themselves.
    pub(super) served: BTreeSet<usize>,
}

impl Rules<'_> {
    /// Whether some API does more than answer 500 in place of a dropped rule.
    pub(in crate::model) fn is_serving(&self) -> bool {
        let mut rules = self.groups.values().flat_map(|group| &group.rules);
        rules.any(|index| self.served.contains(index))
    }
}

/// Where a redirect leads: is it HTTPS, the port, the host.
pub(in crate::model) type Destination<'a> = (bool, u16, &'a str);

/// Groups the rules of a route by path. `back`: whether a redirect to a destination reaches the route's APIs again.
pub(in crate::model) fn group<'a>(
    route: &'a HttpRoute,
    entrances: &Entrances,
    back: &dyn Fn(Destination<'_>) -> bool,
    closing: Closing<'_>,
) -> Rules<'a> {
    let namespace = route.meta.key.namespace.as_str();
    let mut all = Rules::default();
    for (index, rule) in route
        .rules
        .iter()
        .enumerate()
        .filter(|_| !closing.is_route_refused)
    {
        if let Some(why) = closing.refuse_rule(index, rule, Extensions::default()) {
            all.dropped.push(DroppedRule::new(index, why));
            continue;
        }
        match admit(&all.groups, route, namespace, rule, entrances, back) {
            Ok(operation) => {
                add_rule(&mut all.groups, index, rule, &operation);
                all.served.insert(index);
            }
            Err(why) => all
                .dropped
                .push(DroppedRule::new(index, format!("spec.rules[{index}].{why}"))),
        }
    }
    let served_paths: BTreeSet<&str> = all.groups.keys().copied().collect();
    // The route's API for the same path has the definition. A part of `/` must not take a whole host offline.
    let is_spared = |one: &Match| {
        let path = find_prefix(one);
        served_paths.contains(path) || (path == "/" && one.refinement.is_some())
    };
    for (index, rule) in route.rules.iter().enumerate() {
        if all.served.contains(&index) {
            continue;
        }
        for matched in closing.list_matches(index, rule, is_spared) {
            close_path(&mut all, index, matched);
            closed_rules::note_rule(&mut all.dropped, index);
        }
    }
    all
}

/// Returns the prefix that all requests of a match lie in.
fn find_prefix(matched: &Match) -> &str {
    match matched.path.trim_end_matches('/') {
        "" => "/",
        path => path,
    }
}

/// Keeps the requests of a protected match from every backend. One API serves a path, so the whole path answers 500, unless
/// its API already answers 404 to those requests.
fn close_path<'a>(all: &mut Rules<'a>, index: usize, matched: &'a Match) {
    let path = find_prefix(matched);
    if let Some(group) = all.groups.get(path) {
        let is_open = |rule: &usize| all.served.contains(rule);
        let takes_requests = match matched.method {
            Some(method) => group.operations.contains_key(&method),
            // A match with a method comes before a plain prefix.
            None => matched.refinement.is_some() || group.operations.len() == Method::ALL.len(),
        };
        if !takes_requests || !group.rules.iter().any(is_open) {
            return;
        }
        all.dropped.extend(group.rules.iter().map(|other| {
            let why = format!(
                "spec.rules[{other}].matches: path {path} answers 500, because a filter of spec.rules[{index}] might \
                 protect a part of it; remove that filter, or {ENABLE_EXTENSION} precedence"
            );
            DroppedRule::new(*other, why)
        }));
    }
    let closed = Group {
        rules: vec![index],
        operations: Method::ALL
            .map(|method| (method, OperationPlan::default()))
            .into(),
        ..Group::default()
    };
    all.groups.insert(path, closed);
}

/// Returns the operation of a rule, or why the rule conflicts with earlier ones.
fn admit(
    groups: &BTreeMap<&str, Group<'_>>,
    route: &HttpRoute,
    namespace: &str,
    rule: &Rule,
    entrances: &Entrances,
    back: &dyn Fn(Destination<'_>) -> bool,
) -> Result<OperationPlan, String> {
    if rule.matches.is_empty() {
        return Err("matches: none".to_owned());
    }
    let redirect = match &rule.filters.redirect {
        Some(redirect) => Some(locate(rule, redirect, entrances, back)?),
        None => None,
    };
    for Match { path, method, .. } in &rule.matches {
        let Some(group) = groups.get(path.as_str()) else {
            check_captures(&Group::default(), rule, path)?;
            continue;
        };
        check_captures(group, rule, path)?;
        let methods = method.as_ref().map_or(&Method::ALL[..], std::slice::from_ref);
        let other = methods.iter().find_map(|method| {
            Some((
                *method,
                group.filters.get(method).filter(|f| **f != &*rule.filters)?,
            ))
        });
        if let Some((method, _)) = other {
            let of = group.rules.iter().find(|i| serves(route, **i, path, method));
            return Err(format!(
                "filters: not the same as those of spec.rules[{}], which also matches path {path} with method {}",
                of.copied().unwrap_or_default(),
                method.as_str().to_uppercase()
            ));
        }
        if rule.filters.redirect.is_some() {
            continue;
        }
        if let Some(earlier) = group.backends {
            let theirs = route.rules.get(earlier).map(|rule| shares(rule, namespace));
            if theirs.as_ref() != Some(&shares(rule, namespace)) {
                return Err(format!(
                    "backendRefs: not the same as those of spec.rules[{earlier}], which also matches path {path}; \
                     rules of one path need the same backends"
                ));
            }
        }
        if let (Some(earlier), Some(prefix)) = (group.prefixed_by, prefix(rule, path))
            && group.prefix.as_deref() != prefix
        {
            return Err(format!(
                "{}.path.replacePrefixMatch: not the same as in spec.rules[{earlier}], which also matches path {path}; it \
                 counts for every method of a path",
                rewrite_of(rule)
            ));
        }
    }
    Ok(operation(&rule.filters, redirect))
}

/// A method whose full path is replaced makes every method of the path a rewrite of Tyk's, where `$1` is what was
/// captured; so neither the path nor what replaces it as a prefix may hold such.
fn check_captures(group: &Group<'_>, rule: &Rule, path: &str) -> Result<(), String> {
    let full = |rewrite: &Option<PathRewrite>| matches!(rewrite, Some(PathRewrite::Full(_)));
    let whole = (rule.filters.redirect.is_none() && full(&rule.filters.rewrite))
        || group
            .operations
            .values()
            .any(|operation| operation.full_path.is_some());
    if !whole {
        return Ok(());
    }
    if translate::has_group_reference(path) {
        return Err(format!(
            "{}.path.replaceFullPath: path {path} holds `$` followed by a digit, which Tyk would read as a captured group",
            rewrite_of(rule)
        ));
    }
    let replaced = match (&group.prefix, &rule.filters.rewrite) {
        (Some(prefix), _) => Some(prefix),
        (None, Some(PathRewrite::Prefix(prefix))) if rule.filters.redirect.is_none() => Some(prefix),
        _ => None,
    };
    match replaced.filter(|prefix| translate::has_group_reference(prefix)) {
        Some(prefix) => Err(format!(
            "{}.path: {prefix} holds `$` followed by a digit, which Tyk would read as a captured group beside the \
             replaceFullPath of another method of path {path}; write one of them without",
            rewrite_of(rule)
        )),
        None => Ok(()),
    }
}

/// Field path of a rule's URLRewrite; of the filters, if it has none.
fn rewrite_of(rule: &Rule) -> String {
    match rule.filters.rewrite {
        Some(_) => format!("filters[{}].urlRewrite", rule.filter_at.rewrite),
        None => "filters: urlRewrite".to_owned(),
    }
}

fn serves(route: &HttpRoute, rule: usize, path: &str, method: Method) -> bool {
    route.rules.get(rule).is_some_and(|rule| {
        rule.matches
            .iter()
            .any(|m| m.path == path && m.method.is_none_or(|m| m == method))
    })
}

fn add_rule<'a>(
    groups: &mut BTreeMap<&'a str, Group<'a>>,
    index: usize,
    rule: &'a Rule,
    operation: &OperationPlan,
) {
    for Match { path, method, .. } in &rule.matches {
        let group = groups.entry(path).or_default();
        if group.rules.last() != Some(&index) {
            group.rules.push(index);
        }
        if rule.filters.redirect.is_none() {
            group.backends.get_or_insert(index);
            if group.prefixed_by.is_none()
                && let Some(prefix) = prefix(rule, path)
            {
                group.prefixed_by = Some(index);
                group.prefix = prefix.map(str::to_owned);
            }
        }
        let methods = method.as_ref().map_or(&Method::ALL[..], std::slice::from_ref);
        for method in methods {
            group.filters.entry(*method).or_insert(&rule.filters);
            group
                .operations
                .entry(*method)
                .or_insert_with(|| operation.clone());
        }
    }
}

/// Returns a rule's replacement prefix: `None` if it replaces the full path, `Some(None)` if it keeps the path.
fn prefix<'a>(rule: &'a Rule, path: &str) -> Option<Option<&'a str>> {
    match &rule.filters.rewrite {
        None => Some(None),
        Some(PathRewrite::Prefix(prefix)) => Some((prefix != path).then_some(prefix)),
        Some(PathRewrite::Full(_)) => None,
    }
}

/// Backends for comparison: without weight 0, in order, weights reduced.
fn shares<'a>(
    rule: &'a Rule,
    namespace: &'a str,
) -> BTreeMap<(&'a str, &'a str, &'a str, &'a str, Option<u16>), u128> {
    let mut shares = BTreeMap::new();
    for backend in rule.backends.iter().filter(|backend| backend.weight > 0) {
        let BackendRef {
            group,
            kind,
            namespace: own,
            name,
            port,
            weight,
            ..
        } = backend;
        let key = (
            group.as_str(),
            kind.as_str(),
            own.as_deref().unwrap_or(namespace),
            name.as_str(),
            *port,
        );
        *shares.entry(key).or_insert(0) += u128::from(*weight);
    }
    crate::model::route::weights::reduce(&mut shares);
    shares
}

fn operation(filters: &Filters, redirect: Option<StaticRedirect>) -> OperationPlan {
    let full_path = match &filters.rewrite {
        Some(PathRewrite::Full(path)) if redirect.is_none() => Some(path.clone()),
        _ => None,
    };
    OperationPlan {
        // A redirect is answered before anything reaches a backend.
        request_headers: if redirect.is_none() {
            filters.request_headers.clone().into()
        } else {
            Default::default()
        },
        response_headers: filters.response_headers.clone().into(),
        full_path,
        redirect,
    }
}

/// Returns the fixed location of a redirect. `back`: whether a destination reaches the route's APIs again.
fn locate(
    rule: &Rule,
    redirect: &Redirect,
    entrances: &Entrances,
    back: &dyn Fn(Destination<'_>) -> bool,
) -> Result<StaticRedirect, String> {
    let at = rule.filter_at.redirect;
    let (Some(hostname), Some(PathRewrite::Full(path))) = (&redirect.hostname, &redirect.path) else {
        return Err(format!(
            "filters[{at}].requestRedirect: needs the extension redirect-path"
        ));
    };
    let origin = Origin::of(redirect, at, entrances)?;
    let location = origin.format_url(hostname, path);
    // The longest listen path gets a request: a path of its own is in no other's way.
    let is_own = |matched: &Match| matched.path.trim_end_matches('/') == path.trim_end_matches('/');
    if rule.matches.iter().any(is_own) && back((origin.is_secure, origin.port, hostname)) {
        return Err(format!(
            "filters[{at}].requestRedirect: {location} comes back to this rule, since Tyk serves a hostname and path on every \
             port: an endless loop; redirect to another hostname or path, or leave the redirect from http to https to what \
             is in front of Tyk, such as the load balancer"
        ));
    }
    let status = redirect.status;
    Ok(StaticRedirect { location, status })
}
