//! Decodes one match of a rule: its path, method, headers and query parameters.

use gateway_api::httproutes::{self as api, HttpRouteRulesMatchesPathType as PathType};

use super::{Match, Method, Refinement, ValueMatch, needs::Needs};
use crate::{
    installation::extension::Extension,
    objects::{
        field::Field,
        pattern::check_pattern,
        text::{self, PathUse},
    },
};

/// The most headers, and the most query parameters, that the CRD allows in a match.
const MAX_VALUES: usize = 16;

pub(super) fn read_match(at: Field<'_>, needs: &Needs) -> Option<Match> {
    let written: api::HttpRouteRulesMatches = at.decode_strict();
    let mut refinement = Refinement::default();
    if written.headers.is_some_and(|list| !list.is_empty()) {
        let why = "matching by header is not supported; match by path and method";
        needs.record(Extension::HeaderMatch, at.field("headers"), why);
        refinement.headers = read_headers(at);
    }
    if written.query_params.is_some_and(|list| !list.is_empty()) {
        let why = "matching by query parameter is not supported; match by path and method";
        needs.record(Extension::QueryMatch, at.field("queryParams"), why);
        refinement.query = read_values(at, "queryParams", check_parameter_name);
    }
    let path = read_path(
        written.path.unwrap_or_default(),
        at.field("path"),
        needs,
        &mut refinement,
    );
    let method = read_method(at.field("method"));
    Some(Match {
        path: path?,
        method,
        refinement: (refinement != Refinement::default()).then(|| refinement.into()),
    })
}

fn read_path(
    path: api::HttpRouteRulesMatchesPath,
    at: Field<'_>,
    needs: &Needs,
    refinement: &mut Refinement,
) -> Option<String> {
    let (type_, value_at) = (at.field("type"), at.field("value"));
    if type_.is_refused() {
        return type_.refuse_value("use PathPrefix");
    }
    let value = path.value.as_deref().unwrap_or("/");
    match path.r#type.unwrap_or(PathType::PathPrefix) {
        PathType::PathPrefix => {
            value_at.accept(text::check_path(value, PathUse::Match))?;
            Some(text::trim_path(value))
        }
        PathType::Exact => {
            needs.record(
                Extension::ExactPath,
                type_,
                "Exact is not supported; use PathPrefix",
            );
            value_at.accept(text::check_path(value, PathUse::Match))?;
            refinement.is_exact = true;
            Some(value.to_owned())
        }
        PathType::RegularExpression => {
            let why = "RegularExpression is not supported; use PathPrefix";
            needs.record(Extension::RegexPath, type_, why);
            refinement.regex = Some(value.to_owned());
            value_at.accept(find_folder(value))
        }
    }
}

/// Checks a pattern for a path, and returns the literal folder that all its matches lie in.
pub(super) fn find_folder(pattern: &str) -> Result<String, String> {
    let beginning = check_pattern(pattern)?;
    let folder = beginning.rsplit_once('/').map_or("", |(folder, _)| folder);
    let is_path = text::check_path(folder, PathUse::Match).is_ok();
    Ok(text::trim_path(if is_path { folder } else { "/" }))
}

fn read_method(at: Field<'_>) -> Option<Method> {
    let written = at.text()?;
    let is_meant = |method: &Method| method.as_str().eq_ignore_ascii_case(written) && !at.is_refused();
    let method = Method::ALL.into_iter().find(is_meant);
    method.or_else(|| at.refuse_value("use one of DELETE, GET, HEAD, OPTIONS, PATCH, POST, PUT and TRACE"))
}

pub(super) fn read_headers(at: Field<'_>) -> Vec<ValueMatch> {
    read_values(at, "headers", check_header_name)
}

/// Reads the list `name` of a match, sorted by name. The first of two equal names counts.
fn read_values(
    at: Field<'_>,
    name: &str,
    check_name: fn(&str) -> Result<String, &'static str>,
) -> Vec<ValueMatch> {
    at.limit(name, MAX_VALUES);
    let mut values = at.field(name).read_each(|at| {
        let (name_at, value_at) = (at.field("name"), at.field("value"));
        let name = name_at.accept(text::check_safe(name_at.text().unwrap_or_default()))?;
        let name = name_at.accept(check_name(name))?;
        let value = at.require("value", value_at.text().unwrap_or_default().to_owned())?;
        let is_regex = at.field("type").text() == Some("RegularExpression");
        let checked = value_at.accept(match is_regex {
            true => check_pattern(&value).map(drop),
            false => text::check_safe(&value).map(drop),
        });
        // Any value covers a refused one.
        Some(ValueMatch {
            name,
            value: checked.map_or_else(|| ".*".to_owned(), |()| value),
            is_regex: is_regex || checked.is_none(),
        })
    });
    values.sort_by(|a, b| a.name.cmp(&b.name));
    values.dedup_by(|later, first| later.name == first.name);
    values
}

fn check_header_name(name: &str) -> Result<String, &'static str> {
    text::header_name(name).ok_or("is no name of a header")
}

fn check_parameter_name(name: &str) -> Result<String, &'static str> {
    // The CRD allows the same characters as in a header's name, but case matters.
    let checked = text::header_name(name).map(|_| name.to_owned());
    checked.ok_or("is no name of a query parameter")
}
