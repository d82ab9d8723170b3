//! Binds each global alias for one bucket at a time. Garage locks an alias per node only: two nodes accept it for two
//! buckets, both buckets then list it, and it leads to one of them. Nothing here is persisted.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::pending_creates::GRACE;
use crate::admin::{AdminError, AdminErrorClass, BucketId, BucketInfo, Call, CanonicalEndpoint, GarageAdmin};

/// An alias of one Garage. The address is part of it, so that a slow Garage delays no bucket of another one.
pub(super) type AliasKey = (Option<CanonicalEndpoint>, String);

/// The bucket that last got an alias, and the time. The lock is held during the call.
type LastBind = Arc<tokio::sync::Mutex<Option<(BucketId, Instant)>>>;

/// The running and the recent calls that bind an alias.
#[derive(Debug, Default)]
pub(super) struct AliasBinds(Mutex<BindTable>);

#[derive(Debug, Default)]
struct BindTable {
    by_alias: HashMap<AliasKey, LastBind>,
    pruned_at: Option<Instant>,
}

fn is_recent((_, at): &(BucketId, Instant)) -> bool {
    at.elapsed() < GRACE
}

impl AliasBinds {
    /// Binds the alias after all earlier calls for it have ended.
    pub(super) async fn bind(
        &self,
        admin: &dyn GarageAdmin,
        key: AliasKey,
        id: &BucketId,
    ) -> Result<BucketInfo, AdminError> {
        let alias = key.1.clone();
        let last = Arc::clone(self.0.lock().by_alias.entry(key).or_default());
        let mut last = last.lock().await;
        if last.as_ref().is_some_and(|bind| bind.0 != *id && is_recent(bind)) {
            // A node that lacks the earlier write would accept this one, and take the alias from the other bucket.
            let (class, detail) = match admin.bucket_by_alias(&alias).await {
                Ok(info) if info.id == *id => return Ok(info),
                Ok(_) => (AdminErrorClass::AliasTaken, "another bucket has the alias"),
                Err(error) if error.class() == AdminErrorClass::NotFound => (
                    AdminErrorClass::Unavailable,
                    "another bucket has just got the alias, and this node of Garage does not show it",
                ),
                Err(error) => return Err(error),
            };
            return Err(AdminError::new(class, Call::AddBucketAlias, "(not sent)", detail));
        }
        let info = admin.add_alias(id, &alias).await?;
        *last = Some((id.clone(), Instant::now()));
        Ok(info)
    }

    /// Frees an alias that the bucket with this id no longer has.
    pub(super) fn release(&self, key: &AliasKey, id: &str) {
        if let Some(last) = self.0.lock().by_alias.get(key)
            && let Ok(mut last) = last.try_lock()
        {
            last.take_if(|(bound, _)| bound.as_str() == id);
        }
    }

    /// Drops the old entries, at most once per [`GRACE`].
    pub(super) fn prune(&self) {
        let mut table = self.0.lock();
        if table.pruned_at.is_some_and(|at| at.elapsed() < GRACE) {
            return;
        }
        table.pruned_at = Some(Instant::now());
        table.by_alias.retain(|_, last| {
            Arc::strong_count(last) > 1
                || last
                    .try_lock()
                    .is_ok_and(|last| last.as_ref().is_some_and(is_recent))
        });
        table.by_alias.shrink_to_fit();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{FakeGarage, Fault};

    fn key() -> AliasKey {
        (None, "site".to_owned())
    }

    async fn two_buckets() -> (FakeGarage, BucketId, BucketId) {
        let garage = FakeGarage::new();
        let one = garage.create_bucket("one").await.unwrap().id;
        let two = garage.create_bucket("two").await.unwrap().id;
        garage.clear_log();
        (garage, one, two)
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_waits_for_the_running_call_about_its_alias_only() {
        let (binds, (garage, one, two)) = (AliasBinds::default(), two_buckets().await);
        garage.fail(Call::AddBucketAlias, Fault::Hang);
        let mut first = Box::pin(binds.bind(&garage, key(), &one));
        let mut second = Box::pin(binds.bind(&garage, key(), &two));
        assert!(futures::poll!(&mut first).is_pending());
        assert!(futures::poll!(&mut second).is_pending());
        binds.prune();
        assert_eq!(binds.0.lock().by_alias.len(), 1);
        assert_eq!(garage.writes(), [Call::AddBucketAlias]);
        binds.bind(&garage, (None, "other".into()), &two).await.unwrap();
        drop(first);
        assert!(second.await.unwrap().has_alias("site"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_is_behind_is_not_asked_to_bind_an_alias_again() {
        let (binds, (garage, one, two)) = (AliasBinds::default(), two_buckets().await);
        binds.bind(&garage, key(), &one).await.unwrap();
        garage.fail(Call::GetBucketInfo, Fault::Before(AdminErrorClass::NotFound));
        for class in [AdminErrorClass::Unavailable, AdminErrorClass::AliasTaken] {
            assert_eq!(binds.bind(&garage, key(), &two).await.unwrap_err().class(), class);
        }
        assert_eq!(garage.writes(), [Call::AddBucketAlias]);

        garage.lose(&one);
        binds.release(&key(), one.as_str());
        binds.bind(&garage, key(), &two).await.unwrap();
        tokio::time::advance(GRACE).await;
        binds.prune();
        assert!(binds.0.lock().by_alias.is_empty());
    }
}
