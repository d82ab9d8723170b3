//! Decodes the CORS filter of a rule.

use gateway_api::httproutes as api;

use super::Cors;
use crate::objects::{field::Field, text};

/// The most entries that the CRD allows in each list.
const MAX_ENTRIES: usize = 64;

pub(super) fn read_cors(at: Field<'_>) -> Cors {
    let written: api::HttpRouteRulesFiltersCors = at.decode_strict();
    let read_list = |name: &str, check: fn(&str) -> Result<String, &'static str>| {
        at.limit(name, MAX_ENTRIES);
        at.field(name).read_each(|at| {
            let entry = at.accept(text::check_safe(at.text()?))?;
            at.accept(check(entry))
        })
    };
    let max_age = written.max_age.unwrap_or(5);
    Cors {
        origins: read_list("allowOrigins", check_origin),
        methods: read_list("allowMethods", check_name),
        headers: read_list("allowHeaders", check_name),
        exposed: read_list("exposeHeaders", check_name),
        allows_credentials: written.allow_credentials == Some(true),
        max_age: at.field("maxAge").check_range(max_age, 1..=i32::MAX).unwrap_or(0),
    }
}

fn check_name(name: &str) -> Result<String, &'static str> {
    let checked = text::header_name(name).map(|_| name.to_owned());
    checked.ok_or("must be a name or *")
}

/// Returns an origin as browsers send it: in lower case, and without the scheme's default port.
fn check_origin(origin: &str) -> Result<String, &'static str> {
    const FORM: &str = "must be * or an origin such as https://*.example.com:8443";
    if origin == "*" {
        return Ok(origin.to_owned());
    }
    let (scheme, authority) = origin.split_once("://").ok_or(FORM)?;
    let default_port = match scheme {
        "http" => ":80",
        "https" => ":443",
        _ => return Err(FORM),
    };
    let authority = authority.strip_suffix(default_port).unwrap_or(authority);
    let (host, port) = authority.split_once(':').unwrap_or((authority, "1"));
    let host = host.to_ascii_lowercase();
    let is_host = host == "*" || text::is_object_name(host.strip_prefix("*.").unwrap_or(&host));
    if !is_host || port.parse::<u16>().is_err() {
        return Err(FORM);
    }
    Ok(format!("{scheme}://{}", authority.to_ascii_lowercase()))
}
