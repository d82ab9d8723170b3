//! Reads the documents of a batch and tells whose they are. The callers decide what follows.

use std::sync::Arc;

use futures::{StreamExt as _, stream};
use serde_json::Value;

use super::Batch;
use crate::{
    client::TykError,
    sync::{
        compare,
        diff::{Removal, Write},
        document::{self, Summary},
        dropped,
    },
    translate::Owner,
    verdict::Mode,
};

/// Tyk's answer about one id.
pub(super) type SummaryResult = Result<Option<Summary>, TykError>;

/// The document under an id, as one owner sees it.
pub(super) enum Occupant {
    Nothing,
    Own(Box<Summary>),
    Foreign(String),
}

impl Occupant {
    pub(super) fn of(answer: SummaryResult, owner: &Owner) -> Result<Self, TykError> {
        Ok(match answer? {
            Some(document) if document.belongs_to(owner) => Self::Own(Box::new(document)),
            Some(document) => Self::Foreign(document.owner_text()),
            None => Self::Nothing,
        })
    }
}

impl Batch<'_> {
    pub(super) async fn read_ids<T>(
        &self,
        items: Vec<T>,
        id: fn(&T) -> &Arc<str>,
    ) -> Vec<(T, SummaryResult)> {
        self.read_summaries(items, id, |_, document| Summary::of(document))
            .await
    }

    /// Makes sure of the ids that a Dashboard did not show: their routes are about to forget them.
    pub(super) async fn confirm_missing(
        &self,
        answers: Vec<(Removal, SummaryResult)>,
    ) -> Vec<(Removal, SummaryResult)> {
        if self.mode != Mode::Dashboard {
            return answers;
        }
        stream::iter(answers)
            .map(|(removal, answer)| async move {
                let id = &*removal.id;
                let answer = match answer {
                    Ok(None) => {
                        let confirmed = self
                            .session
                            .call(|api| async move { api.confirm_absent(id).await });
                        confirmed.await.map(|()| None)
                    }
                    answer => answer,
                };
                (removal, answer)
            })
            .buffer_unordered(self.settings.parallel)
            .collect()
            .await
    }

    /// Reads the documents under the ids of writes, and compares each with its write.
    pub(super) async fn read_and_compare(&self, writes: Vec<Write>) -> Vec<(Write, SummaryResult)> {
        let compare = |write: &Write, document: &Value| {
            let nonce = document::nonce(document);
            let sent = document::render(&write.api, &write.owner, &self.shared.here, nonce);
            let mut summary = Summary::of(document);
            summary.is_as_sent = compare::contains_sent(document, &sent);
            if !summary.is_as_sent {
                summary.dropped = dropped::find_dropped(document, &sent, &write.api.read_attached());
            }
            summary
        };
        self.read_summaries(writes, |write| &write.id, compare).await
    }

    /// Reads a few documents at a time and drops each at once: together they may not fit in memory.
    async fn read_summaries<T>(
        &self,
        items: Vec<T>,
        id: fn(&T) -> &Arc<str>,
        summarise: impl Fn(&T, &Value) -> Summary + Copy,
    ) -> Vec<(T, SummaryResult)> {
        stream::iter(items)
            .map(|item| async move {
                let id = &**id(&item);
                let answer = self.session.call(|api| async move { api.get(id).await }).await;
                if let Ok(Some(_)) = &answer {
                    self.shared.observed().loading.record_shown();
                }
                let answer = answer.map(|found| found.map(|document| summarise(&item, &document)));
                (item, answer)
            })
            .buffer_unordered(self.settings.parallel)
            .collect()
            .await
    }
}
