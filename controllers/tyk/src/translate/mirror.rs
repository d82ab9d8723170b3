//! Writes the steps on the way of a mirrored request. Each step is a script in the folder `mirror`.

use serde_json::{Value, json};

use super::{
    api::{EXTENSION, RESPONSE_HEADERS, Refusal, object},
    edit::{JsonMap, build_own_proxy, find_global, set_header},
    script::add_script,
};
use crate::verdict::ranked::Mirroring;

pub(super) fn apply_step(root: &mut JsonMap, step: &Mirroring) -> Result<(), Refusal> {
    match step {
        Mirroring::Source { relay, sinks } => {
            let sink = |(path, (part, whole)): &(String, (u32, u32))| json!({"path": path, "part": part, "whole": whole});
            let data = json!({"relay": relay, "sinks": sinks.iter().map(sink).collect::<Value>()});
            add_script(root, include_str!("mirror/source.js"), data)
        }
        Mirroring::Relay(port) => {
            // A script's calls use the proxy of its API.
            object(object(root, EXTENSION)?, "upstream")?.insert("proxy".to_owned(), build_own_proxy(*port));
            add_script(root, include_str!("mirror/relay.js"), Value::Null)
        }
        Mirroring::Sink => {
            // The relay would follow a redirect, and would hold the whole answer in memory.
            let answer = find_global(object(root, EXTENSION)?, RESPONSE_HEADERS)?;
            set_header(answer, "Content-Length", "0");
            answer.insert("remove".to_owned(), json!(["Location"]));
            add_script(root, include_str!("mirror/sink.js"), Value::Null)
        }
    }
}
