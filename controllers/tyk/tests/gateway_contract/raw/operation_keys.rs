//! Keys of `paths` as patterns: what they match with and without anchors, and which of them comes first.

use serde_json::json;

use super::api::{ANY_PATH, Api, served_by, setting, story, url};
use crate::{Backends, Case, gateway::Switches};

pub(super) fn raw_keys_match_in_tyks_order(backends: &Backends) -> Case {
    let keys = [
        ("any", ANY_PATH),
        ("slash", "/{rw}?/$"),
        ("word", "/word"),
        ("pet", "/pets/{id}"),
        ("mine", "/pets/my"),
        ("star", "/a/*/b"),
    ];
    let add = |api: Api, (id, key): (&str, &str)| {
        api.operation(
            key,
            "get",
            id,
            json!({"transformRequestHeaders": setting(&[("X-Api", id)])}),
        )
    };
    let api = keys
        .into_iter()
        .fold(Api::new("keys", "/raw-keys", &url(&backends.a)), add);
    story([api], |gateway| {
        for (path, anchored, loose) in [
            ("", "any", "any"),
            ("/x/y/z%0A", "any", "any"),
            ("/word", "word", "word"),
            ("/x/words", "any", "word"),
            ("/pets/7", "pet", "pet"),
            ("/pets/my", "mine", "mine"),
            ("/pets/7/toys", "any", "pet"),
            ("/a/x/b", "star", "star"),
            ("/a/x/y/b", "any", "any"),
            // The listen path is stripped for the comparison although `strip` is off.
            ("/x/", "slash", "slash"),
            ("/", "any", "any"),
            ("/x/y/", "any", "slash"),
        ] {
            let wanted = if gateway.switches == Switches::Off {
                loose
            } else {
                anchored
            };
            assert_eq!(
                served_by(&gateway.ask("GET", &format!("/raw-keys{path}"))),
                wanted,
                "{path}"
            );
        }
        gateway.clean(&["keys".to_owned()]);
    })
}
