//! Replaces the certificates in a document that only Tyk has, and leaves the rest of it as it is. Pure.

use std::sync::Arc;

use serde_json::{Value, json};

use super::document::{
    NONCE, PackedApi, is_internal, is_owned_by, list_certificates, part, remove_additions,
};
use crate::translate::{
    EXTENSION, OasApi, Owner,
    stamp::{HASH, OWNER},
};

const AMBIGUOUS: &str =
    "the replicas of Tyk have different versions of it; edit them alike, or resume or repair the route";
const UNSTAMPED: &str = "it has lost its key x-routewright-owner; put that back";

/// What the replicas' copies of one kept API need.
#[derive(Debug, PartialEq)]
pub(crate) enum Renewal {
    Needless,
    /// Every replica gets this document.
    Due(Arc<PackedApi>),
    /// A write could undo an edit. Has the reason and the remedy.
    Blocked(&'static str),
}

/// `wanted` has the sorted ids of the certificates in Tyk's store.
pub(crate) fn renew_copies(id: &str, mut shown: Vec<Value>, owner: &Owner, wanted: &[String]) -> Renewal {
    if shown
        .iter()
        .any(|document| Owner::of(document).is_none() && is_outdated(document, wanted))
    {
        return Renewal::Blocked(UNSTAMPED);
    }
    shown.retain(|document| is_owned_by(document, owner));
    if !shown.iter().any(|document| is_outdated(document, wanted)) {
        return Renewal::Needless;
    }
    shown.iter_mut().for_each(|document| renew(document, wanted));
    shown.dedup();
    let id = id.to_owned();
    match <[Value; 1]>::try_from(shown) {
        Ok([document]) => Renewal::Due(Arc::new(OasApi { id, document }.into())),
        Err(_) => Renewal::Blocked(AMBIGUOUS),
    }
}

fn is_outdated(document: &Value, wanted: &[String]) -> bool {
    let named = list_certificates(document);
    // On another port than the main one, the port API supplies a certificate that no route names.
    let needs_own = !is_internal(document)
        && part(document, "/server/customDomain").is_some()
        && part(document, "/server/port").is_none_or(|port| *port == 0);
    named != wanted && (needs_own || !named.is_empty())
}

fn renew(document: &mut Value, wanted: &[String]) {
    remove_additions(document);
    if let Some(root) = document.as_object_mut() {
        // The write stamps the document again.
        root.retain(|key, _| ![HASH, NONCE, OWNER].contains(&key.as_str()));
    }
    if let Some(Value::Object(domain)) = document.pointer_mut(&format!("/{EXTENSION}/server/customDomain")) {
        domain.remove("certificates");
        domain.extend((!wanted.is_empty()).then(|| ("certificates".to_owned(), json!(wanted))));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{objects::Key, translate::stamp};

    fn owner(route: &str) -> Owner {
        Owner {
            cluster: "c".into(),
            controller: "c".into(),
            route: Key::new("shop", route),
            uid: "1".into(),
        }
    }

    fn build(port: u16, certificates: &[&str], url: &str) -> OasApi {
        let server = json!({"port": port, "customDomain": {"name": "a.test", "certificates": certificates}});
        let document = json!({EXTENSION: {"server": server, "upstream": {"url": url}}});
        OasApi {
            id: "id".into(),
            document,
        }
    }

    fn judge(route: &str, copies: &[OasApi]) -> Renewal {
        let shown = copies
            .iter()
            .map(|api| stamp(api.clone(), &owner(route)).document);
        renew_copies("id", shown.collect(), &owner("r"), &["new".into()])
    }

    #[test]
    fn copies_are_renewed_only_if_that_changes_nothing_else() {
        let [old, new] = ["old", "new"].map(|id| build(0, &[id], "a"));
        let due = Renewal::Due(Arc::new(new.clone().into()));
        let edited = build(0, &["new"], "b");
        assert_eq!(judge("r", &[new.clone(), old.clone()]), due);
        assert_eq!(
            judge("r", &[old.clone(), edited.clone()]),
            Renewal::Blocked(AMBIGUOUS)
        );
        assert_eq!(judge("r", &[new, edited]), Renewal::Needless);
        let unstamped = renew_copies("id", vec![old.document.clone()], &owner("r"), &["new".into()]);
        assert_eq!(unstamped, Renewal::Blocked(UNSTAMPED));
        assert_eq!(judge("stranger", &[old]), Renewal::Needless);
        assert_eq!(judge("r", &[]), Renewal::Needless);
        assert_eq!(judge("r", &[build(0, &[], "a")]), due);
        assert_eq!(judge("r", &[build(9000, &[], "a")]), Renewal::Needless);
    }
}
