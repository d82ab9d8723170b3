//! Deletes documents and confirms that they are gone. `inspect` has checked their owner before.

use std::{collections::BTreeSet, sync::Arc};

use futures::{StreamExt as _, stream};
use serde_json::Value;

use super::{Batch, read::Occupant};
use crate::{
    access::policy::POLICY_ID,
    sync::{Trouble, diff::Removal, document::Summary, observed::PLACEHOLDER_MARK},
    translate::{EXTENSION, Owner},
    verdict::{Connection, Mode},
};

/// A removal that Tyk accepted, and whether Tyk's answer proves that the document is gone.
pub(super) type SentRemoval = (Removal, bool);

fn placeholder_path(id: &str) -> String {
    format!("/{id}-removed/")
}

pub(super) fn is_placeholder(id: &str, document: &Summary) -> bool {
    document.is_internal && document.path == placeholder_path(id)
}

/// Builds a document that loads, serves no requests and can be deleted; `None` if no file can hide under the id.
pub(in crate::sync) fn build_placeholder(connection: &Connection, id: &str, owner: &Owner) -> Option<Value> {
    // Tyk deletes the file of a policy whether it is loaded or not.
    if connection.mode == Mode::Dashboard || id.starts_with(POLICY_ID) {
        return None;
    }
    let document = serde_json::json!({
        "openapi": "3.0.3", "info": {"title": id, "version": "1"}, "paths": {},
        EXTENSION: {
            "info": {"id": id, "orgId": connection.org, "name": id,
                "state": {"active": false, "internal": true}},
            "server": {"listenPath": {"value": placeholder_path(id), "strip": true}},
            "upstream": {"url": "http://removed.invalid"}}});
    let api = crate::translate::OasApi {
        id: id.to_owned(),
        document,
    };
    Some(crate::translate::stamp(api, owner).document)
}

impl Batch<'_> {
    /// Returns the accepted removals, and the ids that give up their host and path with the next reload.
    pub(super) async fn delete_documents(
        &mut self,
        removals: Vec<Removal>,
    ) -> (Vec<SentRemoval>, BTreeSet<Arc<str>>) {
        let (mut deleted, mut going) = (Vec::new(), BTreeSet::new());
        let answers: Vec<_> = stream::iter(removals)
            .map(|removal| async {
                let (id, session) = (&*removal.id, self.session);
                self.record_sending(&removal.id);
                let answer = match self.placeholder(&removal) {
                    // Tyk deletes only what is loaded.
                    Some(placeholder) => {
                        let placeholder = &placeholder;
                        let put = session
                            .call(|api| async move { api.write_document(id, placeholder, true).await });
                        put.await.map(|()| false)
                    }
                    None => session.call(|api| async move { api.delete(id).await }).await,
                };
                self.record_doubt(&removal.id, removal.unloadable.then_some(PLACEHOLDER_MARK));
                (removal, answer)
            })
            .buffer_unordered(self.settings.parallel)
            .collect()
            .await;
        for (mut removal, answer) in answers {
            match answer {
                Ok(_) if removal.repeats => deleted.push((removal, false)),
                Ok(sure) => {
                    self.changes += 1;
                    self.wrote |= !sure;
                    self.shared.observed().loading.record_write();
                    if removal.unloadable {
                        removal.unloadable = false;
                    } else {
                        going.insert(Arc::clone(&removal.id));
                    }
                    deleted.push((removal, sure));
                }
                Err(error) => {
                    self.record_possible_write(&error);
                    self.fail_removal(&removal, error);
                }
            }
        }
        (deleted, going)
    }

    fn placeholder(&self, removal: &Removal) -> Option<Value> {
        let build = || build_placeholder(self.session.connection, &removal.id, &removal.owner);
        removal.unloadable.then(build).flatten()
    }

    /// Adds the removals whose documents Tyk still shows to those that are `left` for the next round, and returns them all.
    pub(super) async fn confirm_deletions(
        &mut self,
        removals: Vec<SentRemoval>,
        mut left: Vec<Removal>,
    ) -> Vec<Removal> {
        let (sure, unsure): (Vec<_>, Vec<_>) = removals.into_iter().partition(|(_, sure)| *sure);
        let asked = unsure.into_iter().map(|(removal, _)| removal).collect();
        let mut gone: Vec<Removal> = sure.into_iter().map(|(removal, _)| removal).collect();
        for (removal, answer) in self.read_ids(asked, |removal| &removal.id).await {
            match Occupant::of(answer, &removal.owner) {
                Ok(Occupant::Nothing) => gone.push(removal),
                Ok(Occupant::Own(document)) if removal.repeats && is_placeholder(&removal.id, &document) => {
                    gone.push(removal)
                }
                Ok(Occupant::Own(_)) => left.push(Removal {
                    unloadable: false,
                    repeats: false,
                    ..removal
                }),
                Ok(Occupant::Foreign(owner)) => self.report_remaining(&removal, Trouble::Foreign { owner }),
                Err(error) => self.fail_removal(&removal, error),
            }
        }
        // A further round reloads again, which would load a late write unseen.
        if !left.is_empty() {
            let observed = self.shared.observed();
            let doubted = gone.extract_if(.., |removal| observed.doubts.contradicts(&removal.id, None));
            let repeats = self.mode == Mode::OpenSource;
            left.extend(doubted.map(|removal| Removal {
                unloadable: repeats,
                repeats,
                ..removal
            }));
        }
        for removal in gone {
            if !removal.repeats {
                self.log_change("removed", removal.entry, &removal.id, &removal.owner.route);
            }
            self.shared.observed().record_gone(&removal.id, &removal.owner);
        }
        left
    }
}
