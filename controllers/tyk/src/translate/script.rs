//! Adds one of Routewright's own scripts to a document. A user's text goes into the script's data, never into its code.

use k8s_openapi::ByteString;
use serde_json::{Value, json};

use super::{
    api::{EXTENSION, Refusal, object},
    edit::{JsonMap, find_global},
};

/// Drops the libraries that Tyk loads into every engine. Tyk copies the whole engine for each request.
const PRELUDE: &str = "_ = TykJS = undefined;\n";

/// Runs the function `rw` of a script for every method, after all other middleware. Tyk reads plugins from files only, but an
/// API has one engine for all its scripts, so a virtual endpoint on a path that nothing matches defines the plugin.
pub(super) fn add_script(root: &mut JsonMap, script: &str, data: Value) -> Result<(), Refusal> {
    let carrier = json!({"get": {"operationId": "script", "responses": {"default": {"description": ""}}}});
    object(root, "paths")?.insert("/a^".to_owned(), carrier);
    let extension = object(root, EXTENSION)?;
    let body = json!(ByteString([PRELUDE, script].concat().into()));
    let endpoint = json!({"virtualEndpoint": {"enabled": true, "functionName": "none", "body": body}});
    object(object(extension, "middleware")?, "operations")?.insert("script".to_owned(), endpoint);
    let settings = find_global(extension, "pluginConfig")?;
    settings.insert("driver".to_owned(), "otto".into());
    if !data.is_null() {
        settings.insert("data".to_owned(), json!({"enabled": true, "value": data}));
    }
    let plugins = json!([{"enabled": true, "functionName": "rw"}]);
    object(object(extension, "middleware")?, "global")?.insert("postPlugins".to_owned(), plugins);
    Ok(())
}
