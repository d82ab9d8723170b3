//! Writes the hop that begins sessions. One API serves all Pods, so that a rollout creates and deletes no API.

use serde_json::{Value, json};

use super::{
    api::{RESPONSE_HEADERS, Refusal},
    edit::{JsonMap, find_global, find_operation, set_header},
    rewrite::ABSOLUTE,
    token_free::TOKEN_FREE,
    triggers::match_variable,
    upstream::format_url,
};
use crate::{
    objects::route::Method,
    verdict::{
        Target,
        ranked::{NewSessions, Transport},
    },
};

/// The variable in which the first trigger captures the token: the first segment of the path that looks like one.
const TOKEN: &str = "trigger-0-session-0";

/// `listen` is the hop's path. Tyk strips it from the rewritten URL too.
pub(super) fn apply_sessions(
    extension: &mut JsonMap,
    sessions: &NewSessions,
    transport: Transport,
    listen: &str,
) -> Result<(), Refusal> {
    let locate = |target: &Target| format_url(target, transport, &format!("{listen}$1"));
    let trigger = |rules: Value, target: &Target| json!({"condition": "all", "rules": rules, "rewriteTo": locate(target)});
    let nowhere = Target::unresolved();
    let capture =
        json!([{"in": "path", "name": "session", "pattern": "^[0-9a-f]+$"}, match_variable("never", "a^")]);
    let choose =
        |(token, pod): &(String, Target)| trigger(json!([match_variable(TOKEN, &format!("^{token}$"))]), pod);
    let triggers: Value = [trigger(capture, &nowhere)]
        .into_iter()
        .chain(sessions.pods.iter().map(choose))
        .collect();
    let pattern = format!("{ABSOLUTE}{listen}/[0-9a-f]+({}).*$", *TOKEN_FREE);
    let rewrite =
        json!({"enabled": true, "pattern": pattern, "rewriteTo": locate(&nowhere), "triggers": triggers});
    for method in Method::ALL {
        find_operation(extension, method)?.insert("urlRewrite".to_owned(), rewrite.clone());
    }
    // In lower case, the header stands beside the cookies of the backend.
    let cookie = format!(
        "{}=$tyk_context.{TOKEN}; {}",
        sessions.cookie, sessions.attributes
    );
    set_header(find_global(extension, RESPONSE_HEADERS)?, "set-cookie", &cookie);
    Ok(())
}
