//! Lets an annotation lead to a managed data plane. Such a Tyk needs no line in the record, where it would outlast its
//! Gateway: its address follows from the name of its context.

use std::{collections::BTreeSet, sync::Arc};

use async_trait::async_trait;

use super::record::{Record, hash_tyk};
use crate::{data_plane::managed, objects::Key, verdict::Connection};

/// A record that also knows the one Tyk that each generated OperatorContext may lead to.
struct WithGenerated(Arc<dyn Record>);

/// Adds the managed data planes to a record, if they are enabled.
pub fn with_managed_planes(record: Arc<dyn Record>, is_enabled: bool) -> Arc<dyn Record> {
    match is_enabled {
        true => Arc::new(WithGenerated(record)),
        false => record,
    }
}

#[async_trait]
impl Record for WithGenerated {
    async fn places(&self, context: &Key) -> Result<BTreeSet<String>, String> {
        let mut places = self.0.places(context).await?;
        if managed::is_generated_name(&context.name) {
            places.insert(hash_tyk(&managed::locate_tyk(context)));
        }
        Ok(places)
    }

    async fn set_lost(&self, lines: &BTreeSet<String>) -> Result<(), String> {
        self.0.set_lost(lines).await
    }

    async fn read_handover(&self) -> super::Handover {
        self.0.read_handover().await
    }

    async fn add_deleted(&self, uid: &str) {
        self.0.add_deleted(uid).await;
    }

    async fn add(&self, connection: &Connection) {
        if !managed::is_managed(connection) {
            self.0.add(connection).await;
        }
    }
}
