//! The sweep: lists a Tyk once and finds the owner of each document that no job has named. `orphans` decides what to do with
//! these documents.

use std::{sync::Arc, time::Duration};

use crate::{
    client::{Signed, TykApi, TykError},
    translate::{ID, Owner},
};

/// Returns every document of this installation (cluster and controllerName) for which `unknown` is true, with its owner. If
/// the list shows no owners, reads each document, at most `per_second` a second.
pub(super) async fn sweep(
    api: &Arc<dyn TykApi>,
    (cluster, controller): (&str, &str),
    unknown: impl Fn(&str) -> bool,
    per_second: u32,
) -> Result<Vec<(String, Owner)>, TykError> {
    let mut found = Vec::new();
    let pause = Duration::from_secs(1) / per_second.max(1);
    // A gateway lists only what it has loaded: it may be starting, or an earlier process may have crashed between a write
    // and its reload.
    api.reload().await?;
    for listed in api.list().await? {
        // Our ids have this prefix. A document without it is foreign, even if it names us as its owner.
        if !listed.id.starts_with(ID) || !unknown(&listed.id) {
            continue;
        }
        let owner = match listed.signed {
            Signed::By(owner) => Some(owner),
            Signed::Not => None,
            Signed::NotShown => {
                tokio::time::sleep(pause).await;
                let document = api.get(&listed.id).await?;
                document.and_then(|document| Owner::of(&document))
            }
        };
        if let Some(owner) = owner.filter(|owner| owner.cluster == cluster && owner.controller == controller)
        {
            found.push((listed.id, owner));
        }
    }
    Ok(found)
}
