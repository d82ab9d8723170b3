//! Decodes the parts of a GRPCRoute's rule that differ from an HTTPRoute's. A call is a request for `/service/method`.

use gateway_api::grpcroutes as api;
use regex_syntax::escape;

use super::{
    Match, Refinement,
    matches::{find_folder, read_headers},
};
use crate::objects::{field::Field, pattern::remove_anchors};

/// Stands for a service or method that the match leaves out.
const ANY_NAME: &str = "[^/]+";

/// Refuses the fields and filters that only an HTTPRoute can have.
pub(super) fn refuse_others(rule: Field<'_>) {
    rule.forbid_unknown(&["name", "matches", "filters", "backendRefs"]);
    for filter in rule.field("filters").items() {
        let type_ = filter.field("type");
        if !matches!(
            type_.text(),
            Some("RequestHeaderModifier" | "ResponseHeaderModifier" | "ExtensionRef")
        ) {
            filter.refuse(
                "only header modifiers and ExtensionRef are supported in a GRPCRoute; remove the filter",
            );
        }
    }
}

/// Reads a match. Paths rank as GRPCRoute demands: a service before a method, and both before headers.
pub(super) fn read_call_match(at: Field<'_>) -> Option<Match> {
    let written: api::GrpcRouteRulesMatches = at.decode_strict();
    let mut refinement = Refinement {
        headers: read_headers(at),
        ..Refinement::default()
    };
    let path = match written.method {
        Some(_) => read_method(at.field("method"), &mut refinement)?,
        None => "/".to_owned(),
    };
    Some(Match {
        path,
        method: None,
        refinement: (refinement != Refinement::default()).then(|| refinement.into()),
    })
}

fn read_method(at: Field<'_>, refinement: &mut Refinement) -> Option<String> {
    let is_regex = at.field("type").text() == Some("RegularExpression");
    let [service, method] = ["service", "method"].map(|name| {
        let field = at.field(name);
        let text = field.text().filter(|text| !text.is_empty())?;
        field.accept(if is_regex {
            to_pattern(text)
        } else {
            check_name(text)
        })
    });
    let regex = match (service, method) {
        _ if at.has_problems() => return None,
        (None, None) => return at.fail("must name a service or a method"),
        (Some(service), method) if !is_regex => {
            refinement.is_exact = method.is_some();
            return Some(format!(
                "/{service}{}",
                method.map(|name| format!("/{name}")).unwrap_or_default()
            ));
        }
        (service, method) => {
            let method = method.map(|name| if is_regex { name } else { escape(&name) });
            let [service, method] = [service, method].map(|part| part.unwrap_or_else(|| ANY_NAME.to_owned()));
            format!("/{service}/{method}")
        }
    };
    let folder = at.accept(find_folder(&regex));
    refinement.regex = Some(regex);
    folder
}

/// A service may be written with a leading dot, which a call does not have.
fn check_name(text: &str) -> Result<String, String> {
    let name = text.strip_prefix('.').unwrap_or(text);
    let is_word =
        |word: &str| !word.is_empty() && word.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_');
    match name.split('.').all(is_word) {
        true => Ok(name.to_owned()),
        false => {
            Err("must be a name of letters, digits and underscores, with dots between its parts".to_owned())
        }
    }
}

/// Returns a pattern for one part of the path. A plain name stays outside a group, so that it can be a literal folder.
fn to_pattern(text: &str) -> Result<String, String> {
    let pattern = remove_anchors(text)?;
    let is_literal = escape(&pattern.replace(r"\.", ".")) == pattern;
    Ok(if is_literal {
        pattern.to_owned()
    } else {
        format!("(?:{pattern})")
    })
}
