//! Decodes the filters of a rule, and refuses those that Tyk cannot apply or that are unsafe in a document.

use gateway_api::httproutes::{
    self as api, HttpRouteRulesFiltersRequestRedirectPathType as RedirectType,
    HttpRouteRulesFiltersUrlRewritePathType as RewriteType,
};

use super::{FilterIndices, Filters, HeaderEdit, PathRewrite, Redirect};
use crate::objects::{
    field::Field,
    problem::Quoted,
    text::{self, PathUse},
};

/// Merges the filters of a rule.
pub(super) fn read_filters(list: Field<'_>) -> (Filters, FilterIndices) {
    let (mut filters, mut places) = (Filters::default(), FilterIndices::default());
    let mut seen = Vec::new();
    for (index, at) in list.items().enumerate() {
        let type_: String = at.field("type").decode();
        let Some(name) = find_settings(&type_, at) else {
            continue;
        };
        at.forbid_unknown(&["type", name]);
        if seen.contains(&name) {
            at.field("type")
                .refuse(format!("{type_} may stand once in a rule; merge the two filters"));
            continue;
        }
        seen.push(name);
        let settings = at.field(name);
        match name {
            _ if !settings.is_set() => settings.refuse(format!("must be set for {type_}")),
            "requestHeaderModifier" => filters.request_headers = read_headers(settings, true),
            "responseHeaderModifier" => filters.response_headers = read_headers(settings, false),
            "requestRedirect" => (filters.redirect, places.redirect) = (read_redirect(settings), index),
            _ => (filters.rewrite, places.rewrite) = (read_rewrite(settings), index),
        }
    }
    if seen.contains(&"requestRedirect") && seen.contains(&"urlRewrite") {
        list.refuse("RequestRedirect and URLRewrite exclude each other; keep one of them");
    }
    (filters, places)
}

/// Returns the field that configures a supported filter, and refuses any other filter. The type is a string, because the
/// crate's enum lacks the experimental types.
fn find_settings(type_: &str, at: Field<'_>) -> Option<&'static str> {
    let refuse = |name: &str, remedy: &str| {
        at.field(name).fail(format!(
            "{} is not supported; remove the filter{remedy}",
            Quoted(type_)
        ))
    };
    match type_ {
        "RequestHeaderModifier" => Some("requestHeaderModifier"),
        "ResponseHeaderModifier" => Some("responseHeaderModifier"),
        "RequestRedirect" => Some("requestRedirect"),
        "URLRewrite" => Some("urlRewrite"),
        "RequestMirror" => refuse("requestMirror", ""),
        "CORS" => refuse("cors", " and set CORS in an attached TykOasApiDefinition"),
        "ExternalAuth" => refuse(
            "externalAuth",
            " and set authentication in an attached TykOasApiDefinition",
        ),
        "ExtensionRef" => refuse("extensionRef", " and attach a TykOasApiDefinition to the route"),
        "" => at.field("type").fail("must be set"),
        _ => refuse("type", ""),
    }
}

/// Reads a header modifier. Names become canonical; the first of two equal names counts, and `set` beats `remove`.
fn read_headers(at: Field<'_>, is_request: bool) -> HeaderEdit {
    // The crate's type for responses is a copy of this one.
    let modifier: api::HttpRouteRulesFiltersRequestHeaderModifier = at.decode_strict();
    if modifier.add.is_some_and(|list| !list.is_empty()) {
        let why = "adding headers is not supported, because Tyk holds one value for each name; use set";
        at.forbid("add", why);
    }
    let mut edit = HeaderEdit::default();
    for (header, at) in modifier.set.into_iter().flatten().zip(at.field("set").items()) {
        let name = at.require("name", header.name);
        let name = name.and_then(|name| check_header_name(&name, is_request, at.field("name")));
        let value = at.field("value");
        if !value.is_set() {
            value.refuse("must be set");
        } else if let (Some(name), Some(_)) = (name, value.accept(text::check_safe(&header.value))) {
            edit.set.entry(name).or_insert(header.value);
        }
    }
    for (name, at) in modifier.remove.iter().flatten().zip(at.field("remove").items()) {
        let name = check_header_name(name, is_request, at).filter(|name| !edit.set.contains_key(name));
        edit.remove.extend(name);
    }
    edit
}

fn check_header_name(written: &str, is_request: bool, at: Field<'_>) -> Option<String> {
    match text::header_name(at.accept(text::check_safe(written))?) {
        None => at.fail("is no name of a header"),
        Some(name) if is_request && name == "Host" => {
            at.fail("Host cannot be changed, because Tyk ignores it; the Host of the request is forwarded")
        }
        name => name,
    }
}

fn read_rewrite(at: Field<'_>) -> Option<PathRewrite> {
    let rewrite: api::HttpRouteRulesFiltersUrlRewrite = at.decode_strict();
    at.forbid(
        "hostname",
        "rewriting the hostname is not supported; remove the field, the Host of the request is forwarded",
    );
    let (path, at) = (rewrite.path?, at.field("path"));
    let type_ = at.field("type");
    match path.r#type {
        _ if type_.is_refused() => type_.refuse_value("use ReplacePrefixMatch or ReplaceFullPath"),
        RewriteType::ReplaceFullPath => {
            let value = check_full_path(path.replace_full_path, at)?;
            if text::has_group(&value) {
                let why = "must not hold $ followed by a digit, because Tyk reads it as a captured group";
                return at.field("replaceFullPath").fail(why);
            }
            Some(PathRewrite::Full(value))
        }
        RewriteType::ReplacePrefixMatch => {
            at.forbid("replaceFullPath", "must not be set for ReplacePrefixMatch");
            let at = at.field("replacePrefixMatch");
            let value = path.replace_prefix_match.or_else(|| at.fail("must be set"))?;
            // An empty prefix means the root, as `/` does.
            if !value.is_empty() {
                at.accept(text::check_path(&value, PathUse::Url))?;
            }
            if value.to_ascii_lowercase().contains("%2f") {
                return at.fail("must not hold %2F, which Tyk decodes; use ReplaceFullPath");
            }
            Some(PathRewrite::Prefix(text::trim_path(&value)))
        }
    }
}

/// Checks a path modifier of type ReplaceFullPath.
fn check_full_path(value: Option<String>, at: Field<'_>) -> Option<String> {
    at.forbid("replacePrefixMatch", "must not be set for ReplaceFullPath");
    let value = at.require("replaceFullPath", value.unwrap_or_default())?;
    at.field("replaceFullPath")
        .accept(text::check_path(&value, PathUse::Url))?;
    Some(value)
}

fn read_redirect(at: Field<'_>) -> Option<Redirect> {
    let redirect: api::HttpRouteRulesFiltersRequestRedirect = at.decode_strict();
    let hostname = at.field("hostname").accept(match redirect.hostname {
        Some(name) => text::parse_hostname(&name, false),
        None => Err("must be set: a redirect must be the same for every request"),
    });
    let path = reduce_redirect_path(redirect.path, at.field("path"));
    let port = at.check_port(redirect.port);
    let status = match redirect.status_code.unwrap_or(302) {
        code @ (301..=303 | 307 | 308) => u16::try_from(code).ok(),
        _ => at
            .field("statusCode")
            .overrule("must be one of 301, 302, 303, 307 and 308"),
    };
    (!at.has_problems()).then_some(Redirect {
        scheme: at.field("scheme").decode(),
        hostname: hostname?,
        port,
        path: path?,
        status: status?,
    })
}

fn reduce_redirect_path(
    path: Option<api::HttpRouteRulesFiltersRequestRedirectPath>,
    at: Field<'_>,
) -> Option<String> {
    let Some(path) = path else {
        return at
            .fail("must be set with type ReplaceFullPath: a redirect must be the same for every request");
    };
    let type_ = at.field("type");
    if type_.is_refused() || path.r#type != RedirectType::ReplaceFullPath {
        return type_.overrule(format!(
            "{} is not supported in a redirect, which must be the same for every request; use ReplaceFullPath",
            Quoted(type_.text()?)
        ));
    }
    check_full_path(path.replace_full_path, at)
}
