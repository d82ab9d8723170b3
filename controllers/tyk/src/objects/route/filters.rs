//! Decodes the filters of a rule, and refuses those that Tyk cannot apply or that are unsafe in a document.

use gateway_api::httproutes as api;
use routewright_crds::ROUTEWRIGHT_GROUP;

use super::{
    FilterIndices, Filters, HeaderEdit, PathRewrite, Redirect, cors::read_cors, mirror::read_mirror,
    needs::Needs,
};
use crate::{
    installation::extension::Extension,
    objects::{
        field::Field,
        problem::Quoted,
        text::{self, PathUse},
    },
};

const LIMIT_KIND: &str = "LimitFilter";

/// Merges the filters of a rule.
pub(super) fn read_filters(list: Field<'_>, needs: &Needs) -> (Filters, FilterIndices) {
    let (mut filters, mut places) = (Filters::default(), FilterIndices::default());
    let mut seen = Vec::new();
    for (index, at) in list.items().enumerate() {
        let type_: String = at.field("type").decode();
        let Some(name) = find_settings(&type_, at) else {
            continue;
        };
        at.forbid_unknown(&["type", name]);
        let settings = at.field(name);
        let is_limit = name == "extensionRef" && settings.field("kind").text() == Some(LIMIT_KIND);
        let slot = if is_limit { LIMIT_KIND } else { name };
        if seen.contains(&slot) && name != "requestMirror" {
            let remedy = if is_limit {
                "put the networks and the rate into one LimitFilter"
            } else if name == "extensionRef" {
                "keep one of each kind, or give each a rule and a path of its own"
            } else {
                "merge the two filters"
            };
            at.field("type")
                .refuse(format!("{type_} may stand once in a rule; {remedy}"));
            continue;
        }
        seen.push(slot);
        if is_limit {
            needs.record(
                Extension::Precedence,
                settings,
                "LimitFilter is not supported; remove the filter",
            );
        }
        if name == "cors" {
            let why =
                "CORS is not supported; remove the filter and set CORS in an attached TykOasApiDefinition";
            needs.record(Extension::Cors, settings, why);
        }
        if name == "requestMirror" {
            let why = "RequestMirror is not supported; remove the filter";
            needs.record(Extension::Mirrors, settings, why);
        }
        match name {
            _ if !settings.is_set() => settings.refuse(format!("must be set for {type_}")),
            "requestHeaderModifier" => filters.request_headers = read_headers(settings, true, needs),
            "responseHeaderModifier" => filters.response_headers = read_headers(settings, false, needs),
            "requestRedirect" => {
                (filters.redirect, places.redirect) = (read_redirect(settings, needs), index)
            }
            "requestMirror" => filters.mirrors.extend(read_mirror(settings, index)),
            "extensionRef" if is_limit => filters.limit = read_extension(settings),
            "extensionRef" => filters.authentication = read_extension(settings),
            "cors" => filters.cors = Some(read_cors(settings).into()),
            _ => {
                (filters.host, filters.rewrite) = read_rewrite(settings, needs);
                places.rewrite = index;
            }
        }
    }
    if seen.contains(&"requestRedirect") && seen.contains(&"urlRewrite") {
        list.refuse("RequestRedirect and URLRewrite exclude each other; keep one of them");
    }
    if seen.contains(&"requestRedirect") && seen.contains(&"requestMirror") {
        list.refuse("a request that is redirected cannot be mirrored; keep RequestRedirect or RequestMirror");
    }
    (filters, places)
}

/// Whether a rule or one of its backends has a filter that may decide who gets access: ExternalAuth, ExtensionRef, or one of an
/// unknown type.
pub(super) fn might_protect(rule: Field<'_>) -> bool {
    let is_custom = |at: Field<'_>| {
        let settings = find_settings(&at.field("type").decode::<String>(), at);
        settings.is_none_or(|name| name == "extensionRef")
    };
    let has_custom = |owner: Field<'_>| owner.field("filters").items().any(is_custom);
    // Reading the filters reports the refusals.
    let (is_found, _) =
        rule.collect(|rule| has_custom(rule) || rule.field("backendRefs").items().any(has_custom));
    is_found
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
        "CORS" => Some("cors"),
        "RequestMirror" => Some("requestMirror"),
        "ExternalAuth" => refuse(
            "externalAuth",
            " and set authentication in an attached TykOasApiDefinition",
        ),
        "ExtensionRef" => Some("extensionRef"),
        "" => at.field("type").fail("must be set"),
        _ => refuse("type", ""),
    }
}

/// Returns the name of one of Routewright's filters, and refuses a reference to any other kind.
fn read_extension(at: Field<'_>) -> Option<Box<str>> {
    let reference: api::HttpRouteRulesFiltersExtensionRef = at.decode_strict();
    let kind = "AuthenticationFilter";
    if reference.group != ROUTEWRIGHT_GROUP || ![kind, LIMIT_KIND].contains(&reference.kind.as_str()) {
        return at.overrule(format!(
            "ExtensionRef is not supported for this group and kind; name the kind {kind} or {LIMIT_KIND} of the group \
             {ROUTEWRIGHT_GROUP}, or remove the filter"
        ));
    }
    if !text::is_object_name(&reference.name) {
        return at
            .field("name")
            .fail(format!("must be the name of the {}", reference.kind));
    }
    Some(reference.name.into())
}

/// Reads a header modifier. Names become canonical; the first of two equal names counts, and `set` beats `remove`.
fn read_headers(at: Field<'_>, is_request: bool, needs: &Needs) -> HeaderEdit {
    // The crate's type for responses is a copy of this one.
    let modifier: api::HttpRouteRulesFiltersRequestHeaderModifier = at.decode_strict();
    if modifier.add.is_some_and(|list| !list.is_empty()) {
        let why = "adding headers is not supported, because Tyk holds one value for each name; use set";
        needs.record(Extension::HeaderAdd, at.field("add"), why);
    }
    let mut edit = HeaderEdit::default();
    for (list, values) in [("set", &mut edit.set), ("add", &mut edit.add)] {
        for at in at.field(list).items() {
            match read_header(at, is_request) {
                Some((name, _)) if list == "add" && text::FRAMING.contains(&name.as_str()) => {
                    at.field("name")
                        .refuse(format!("{name} cannot have a second value"));
                }
                Some((name, value)) => _ = values.entry(name).or_insert(value),
                None => {}
            }
        }
    }
    for (name, at) in modifier.remove.iter().flatten().zip(at.field("remove").items()) {
        let name = check_header_name(name, is_request, at).filter(|name| !edit.set.contains_key(name));
        edit.remove.extend(name);
    }
    edit
}

fn read_header(at: Field<'_>, is_request: bool) -> Option<(String, String)> {
    let (name_at, value_at) = (at.field("name"), at.field("value"));
    let name = at.require("name", name_at.text().unwrap_or_default().to_owned());
    let name = name.and_then(|name| check_header_name(&name, is_request, name_at));
    let value = value_at.text().or_else(|| value_at.fail("must be set"))?;
    let value = value_at.accept(text::check_safe(value))?;
    Some((name?, value.to_owned()))
}

fn check_header_name(written: &str, is_request: bool, at: Field<'_>) -> Option<String> {
    match text::header_name(at.accept(text::check_safe(written))?) {
        None => at.fail("is no name of a header"),
        Some(name) if is_request && name == "Host" => {
            at.fail("Host cannot be changed here, because Tyk ignores it; set hostname in a filter of type URLRewrite")
        }
        name => name,
    }
}

/// Returns the new hostname and the change of the path.
fn read_rewrite(at: Field<'_>, needs: &Needs) -> (Option<Box<str>>, Option<PathRewrite>) {
    let rewrite: api::HttpRouteRulesFiltersUrlRewrite = at.decode_strict();
    let host = rewrite.hostname.and_then(|name| {
        let why =
            "rewriting the hostname is not supported; remove the field, the Host of the request is forwarded";
        needs.record(Extension::HostRewrite, at.field("hostname"), why);
        at.field("hostname").accept(text::parse_hostname(&name, false))
    });
    let at = at.field("path");
    let path = read_path_modifier(at).and_then(|path| match &path {
        PathRewrite::Full(value) if text::has_group(value) => at
            .field("replaceFullPath")
            .fail("must not hold $ followed by a digit, because Tyk reads it as a captured group"),
        PathRewrite::Prefix(value) if value.to_ascii_lowercase().contains("%2f") => at
            .field("replacePrefixMatch")
            .fail("must not hold %2F, which Tyk decodes; use ReplaceFullPath"),
        _ => Some(path),
    });
    (host.map(Into::into), path)
}

/// Reads the `path` of a rewrite or a redirect, after the filter was decoded strictly.
fn read_path_modifier(at: Field<'_>) -> Option<PathRewrite> {
    let type_ = at.field("type");
    if type_.is_refused() {
        return type_.refuse_value("use ReplacePrefixMatch or ReplaceFullPath");
    }
    if type_.text()? == "ReplaceFullPath" {
        at.forbid("replacePrefixMatch", "must not be set for ReplaceFullPath");
        let value_at = at.field("replaceFullPath");
        let value = at.require("replaceFullPath", value_at.text().unwrap_or_default().to_owned())?;
        value_at.accept(text::check_path(&value, PathUse::Url))?;
        return Some(PathRewrite::Full(value));
    }
    at.forbid("replaceFullPath", "must not be set for ReplacePrefixMatch");
    let at = at.field("replacePrefixMatch");
    let value = at.text().or_else(|| at.fail("must be set"))?;
    // An empty prefix means the root, as `/` does.
    if !value.is_empty() {
        at.accept(text::check_path(value, PathUse::Url))?;
    }
    Some(PathRewrite::Prefix(text::trim_path(value)))
}

fn read_redirect(at: Field<'_>, needs: &Needs) -> Option<Box<Redirect>> {
    let redirect: api::HttpRouteRulesFiltersRequestRedirect = at.decode_strict();
    let (hostname_at, path_at) = (at.field("hostname"), at.field("path"));
    let need = |at, why| needs.record(Extension::RedirectPath, at, why);
    if redirect.hostname.is_none() {
        need(
            hostname_at,
            "must be set: a redirect must be the same for every request",
        );
    }
    if redirect.path.is_none() {
        let why = "must be set with type ReplaceFullPath: a redirect must be the same for every request";
        need(path_at, why);
    } else if path_at.field("type").text() == Some("ReplacePrefixMatch") {
        let why = "ReplacePrefixMatch is not supported in a redirect, which must be the same for every request; use \
                   ReplaceFullPath";
        need(path_at.field("type"), why);
    }
    let hostname = redirect
        .hostname
        .and_then(|name| hostname_at.accept(text::parse_hostname(&name, false)));
    let path = read_path_modifier(path_at);
    let port = at.check_port(redirect.port);
    let status = match redirect.status_code.unwrap_or(302) {
        code @ (301..=303 | 307 | 308) => u16::try_from(code).ok(),
        _ => at
            .field("statusCode")
            .overrule("must be one of 301, 302, 303, 307 and 308"),
    };
    (!at.has_problems()).then_some(Box::new(Redirect {
        scheme: at.field("scheme").decode(),
        hostname,
        port,
        path,
        status: status?,
    }))
}
