//! Reads the documents of a batch and tells whose they are. The callers decide what follows.

use std::sync::Arc;

use futures::{StreamExt as _, stream};
use serde_json::Value;

use super::Batch;
use crate::{
    client::TykError,
    sync::{
        compare,
        document::{self, Summary},
        state::Write,
    },
    translate::Owner,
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
        self.read_summaries(items, id, |_, _| false).await
    }

    /// Reads the documents under the ids of writes, and compares each with its write.
    pub(super) async fn read_and_compare(&self, writes: Vec<Write>) -> Vec<(Write, SummaryResult)> {
        let is_as_sent = |write: &Write, document: &Value| {
            let nonce = document::nonce(document);
            let sent = document::render(&write.api, &write.owner, &self.shared.here, nonce);
            compare::contains_sent(document, &sent)
        };
        self.read_summaries(writes, |write| &write.id, is_as_sent).await
    }

    /// Reads a few documents at a time and drops each at once: together they may not fit in memory.
    async fn read_summaries<T>(
        &self,
        items: Vec<T>,
        id: fn(&T) -> &Arc<str>,
        is_as_sent: impl Fn(&T, &Value) -> bool + Copy,
    ) -> Vec<(T, SummaryResult)> {
        stream::iter(items)
            .map(|item| async move {
                let id = &**id(&item);
                let answer = self.session.call(|api| async move { api.get(id).await }).await;
                if let Ok(Some(_)) = &answer {
                    self.shared.state().loading.record_shown();
                }
                let summarise = |document| Summary::of(&document, is_as_sent(&item, &document));
                let answer = answer.map(|document| document.map(summarise));
                (item, answer)
            })
            .buffer_unordered(self.settings.parallel)
            .collect()
            .await
    }
}
