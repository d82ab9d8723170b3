//! Bodies that context variables lose or cut, because Tyk reads a form for them.

use serde_json::json;

use super::{
    api::{Api, METHODS, rewrite, story, trigger, url},
    rewrites::rule,
};
use crate::{Backends, Case, gateway::Gateway};

const FORM: &str = "application/x-www-form-urlencoded";
const CHARSET: &str = "application/x-www-form-urlencoded; charset=UTF-8";
/// The bytes that Tyk reads of a form that is too long.
const READ: usize = (10 << 20) + 1;

/// Sends a body of this length, and returns the length that the backend got, or else the status.
fn arrives(
    gateway: &Gateway,
    host: &str,
    (method, kind, chunked, length): (&str, &str, bool, usize),
) -> Result<usize, u16> {
    let mut headers = vec![("Host", host), ("Content-Type", kind)];
    let mut body = "a".repeat(length);
    if chunked {
        // This header overrules the length that the client adds.
        headers.push(("Transfer-Encoding", "chunked"));
        body = format!("{length:x}\r\n{body}\r\n0\r\n\r\n");
    }
    let answer = gateway.send(method, "/", &headers, &body);
    match answer.status {
        200 => Ok(answer.echo()["body"].as_str().unwrap().len()),
        status => Err(status),
    }
}

pub(super) fn raw_context_variables_damage_forms(backends: &Backends) -> Case {
    let triggers = [trigger(
        "$1",
        &[rule("header", "a", "1"), rule("query", "a", "1")],
    )];
    let apis = [
        Api::site("forms", &url(&backends.a)).variables(),
        Api::site("forms-rules", &url(&backends.a))
            .operations(&METHODS, json!({"urlRewrite": rewrite("$1", &triggers)})),
    ];
    story(apis, |gateway| {
        for (request, wanted) in [
            (("POST", FORM, false, 9), Ok(9)),
            (("POST", FORM, true, 9), Ok(9)),
            (("POST", CHARSET, false, 9), Ok(9)),
            (("POST", CHARSET, true, 9), Ok(0)),
            (("PUT", CHARSET, true, 9), Ok(0)),
            (("POST", "application/json", true, 9), Ok(9)),
            (("DELETE", FORM, true, 9), Ok(0)),
            (("DELETE", CHARSET, true, 9), Ok(9)),
            (("DELETE", FORM, false, 9), Err(500)),
            (("GET", FORM, false, 9), Err(500)),
            (("POST", FORM, true, READ + 9), Ok(READ)),
            (("POST", CHARSET, true, READ + 9), Ok(9)),
            (("POST", FORM, false, READ + 9), Err(500)),
            (("POST", CHARSET, false, READ + 9), Err(500)),
        ] {
            assert_eq!(arrives(gateway, "forms.test", request), wanted, "{request:?}");
            if request.3 < READ {
                assert_eq!(
                    arrives(gateway, "forms-rules.test", request),
                    Ok(9),
                    "{request:?}"
                );
            }
        }
    })
}
