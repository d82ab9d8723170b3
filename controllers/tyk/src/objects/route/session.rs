//! Decodes `sessionPersistence` of a rule. Tyk keeps no state for a session, so only the browser can end one.
//!
//! Gateway API 1.7 has `cookie` in place of `sessionName` and `cookieConfig`. Both forms are read.

use super::SessionCookie;
use crate::objects::{
    field::Field,
    text::{check_safe, header_name, parse_duration},
};

/// The longest path of a cookie, as the CRD has it.
const MAX_PATH: usize = 1_024;

pub(super) fn read_session(at: Field<'_>) -> Option<SessionCookie> {
    at.forbid(
        "idleTimeout",
        "Tyk cannot tell when a session is idle; remove the field",
    );
    let has_cookie = at.field("cookie").is_set();
    let settings = at.field(if has_cookie { "cookie" } else { "cookieConfig" });
    let name = if has_cookie {
        at.forbid_unknown(&["type", "absoluteTimeout", "cookie"]);
        settings.forbid_unknown(&["name", "path", "lifetimeType"]);
        settings.field("name")
    } else {
        at.forbid_unknown(&["type", "absoluteTimeout", "sessionName", "cookieConfig"]);
        settings.forbid_unknown(&["lifetimeType"]);
        at.field("sessionName")
    };
    let (type_, path) = (at.field("type"), settings.field("path"));
    if type_.text().is_some_and(|text| text != "Cookie") {
        type_.refuse_value::<()>("use Cookie");
    }
    let (lifetime, timeout) = (settings.field("lifetimeType"), at.field("absoluteTimeout"));
    let max_age = match (lifetime.text().unwrap_or("Session"), timeout.text()) {
        ("Session", None) => None,
        ("Session", Some(_)) => timeout.fail(format!(
            "only a browser can end a session; set {lifetime}: Permanent"
        )),
        ("Permanent", text) => {
            let seconds = text
                .and_then(parse_duration)
                .map(|milliseconds| milliseconds / 1_000);
            let why = "must be a duration from 1s to 1000h for a Permanent cookie";
            timeout.accept(seconds.filter(|seconds| *seconds > 0).ok_or(why))
        }
        _ => lifetime.refuse_value("use Session or Permanent"),
    };
    let cookie = SessionCookie {
        name: name.text().and_then(|text| name.accept(check_name(text))),
        path: path.text().and_then(|text| path.accept(check_path(text))),
        max_age,
    };
    (!at.has_problems()).then_some(cookie)
}

/// A cookie's name has the characters of a header's name.
fn check_name(text: &str) -> Result<String, String> {
    let name = header_name(check_safe(text)?).map(|_| text.to_owned());
    name.ok_or_else(|| "is no name of a cookie; use letters, digits, - and _".to_owned())
}

/// A semicolon would begin another attribute of the cookie.
fn check_path(text: &str) -> Result<String, String> {
    let is_plain = check_safe(text)?
        .bytes()
        .all(|byte| byte.is_ascii_graphic() && byte != b';');
    match text.starts_with('/') && text.len() <= MAX_PATH && is_plain {
        true => Ok(text.to_owned()),
        false => Err(format!(
            "must start with /, and have at most {MAX_PATH} characters of ASCII without spaces or semicolons"
        )),
    }
}
