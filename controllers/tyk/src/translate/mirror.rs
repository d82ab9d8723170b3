//! Writes the steps on the way of a mirrored request. Their scripts are in the folder `mirror`.

use serde_json::{Value, json};

use super::{
    api::{EXTENSION, RESPONSE_HEADERS, Refusal, object},
    edit::{JsonMap, build_own_proxy, find_global, set_header},
    script::add_script,
};
use crate::verdict::ranked::Mirroring;

pub(super) fn apply_step(root: &mut JsonMap, step: &Mirroring) -> Result<(), Refusal> {
    match step {
        Mirroring::Source { relay, decoder } => {
            let data = json!({"relay": relay, "decoder": decoder});
            add_script(root, include_str!("mirror/source.js"), data)
        }
        Mirroring::Original(_) | Mirroring::Detach => Ok(()),
        Mirroring::Decoder => add_script(root, include_str!("mirror/decoder.js"), Value::Null),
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
            Ok(())
        }
    }
}
