//! Decodes `sessionPersistence` of a rule. Tyk keeps no state for a session, so only the browser can end one.

use super::SessionCookie;
use crate::objects::{
    field::Field,
    text::{check_safe, header_name, parse_duration},
};

pub(super) fn read_session(at: Field<'_>) -> Option<SessionCookie> {
    at.forbid(
        "idleTimeout",
        "Tyk cannot tell when a session is idle; remove the field",
    );
    at.forbid_unknown(&[
        "sessionName",
        "type",
        "absoluteTimeout",
        "cookieConfig",
        "idleTimeout",
    ]);
    let (type_, name, settings) = (
        at.field("type"),
        at.field("sessionName"),
        at.field("cookieConfig"),
    );
    if type_.text().is_some_and(|text| text != "Cookie") {
        type_.refuse_value::<()>("use Cookie");
    }
    settings.forbid_unknown(&["lifetimeType"]);
    let (lifetime, timeout) = (settings.field("lifetimeType"), at.field("absoluteTimeout"));
    let max_age = match (lifetime.text().unwrap_or("Session"), timeout.text()) {
        ("Session", None) => None,
        ("Session", Some(_)) => {
            timeout.fail("only a browser can end a session; set cookieConfig.lifetimeType: Permanent")
        }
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
        max_age,
    };
    (!at.has_problems()).then_some(cookie)
}

/// A cookie's name has the characters of a header's name.
fn check_name(text: &str) -> Result<String, String> {
    let name = header_name(check_safe(text)?).map(|_| text.to_owned());
    name.ok_or_else(|| "is no name of a cookie; use letters, digits, - and _".to_owned())
}
