//! Revokes the keys of TykSessions, and takes the operator's traces off both them and SecurityPolicies. `tyk_apis` deletes the
//! policies from Tyk, like APIs.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use futures::{StreamExt as _, stream};
use kube::{Client, ResourceExt as _, api::DynamicObject};
use routewright_tyk::{
    access::{
        READY,
        last_valid::name_annotation,
        policy::POLICY_ID,
        record::{AccessRecord, Written, name_marker},
        session::name_owner,
    },
    annotation::TykPlace,
    client::{TykError, TykErrorClass},
    controllers::access::revoke_key,
    objects::{Key, TYK_GROUP},
    verdict::Connection,
};
use serde_json::json;

use super::{
    objects::{Objects, key_of, status_list, text_at},
    report::Report,
    tyk_apis::{SettledIds, TykAccess},
};

const CONCURRENT_KEYS: usize = 32;

/// The objects of one kind that have the operator's finalizer or annotation.
pub(super) struct HeldObjects<'a> {
    api: Objects<'a>,
    controller: &'a str,
    pub(super) objects: Vec<DynamicObject>,
}

impl<'a> HeldObjects<'a> {
    /// Lists them. An installation without the kind has no right on it.
    pub(super) async fn list(
        client: &'a Client,
        kind: &str,
        controller: &'a str,
    ) -> Result<Self, kube::Error> {
        let api = Objects::new(client, TYK_GROUP, "v1alpha1", kind).optional_unless(false);
        let marker = name_marker(controller).into_owned();
        let is_held = |object: &DynamicObject| {
            object.finalizers().contains(&marker) || object.annotations().contains_key(&marker)
        };
        let mut objects = Vec::new();
        api.for_each_page(async |page| objects.extend(page.into_iter().filter(is_held)))
            .await?;
        Ok(Self {
            api,
            controller,
            objects,
        })
    }

    /// Removes the finalizers. With `is_gone`, also the statuses, and the entries of the annotations that it is true for.
    async fn release(self, is_gone: Option<impl Fn(&Key, &Written) -> bool>, report: &mut Report) {
        let marker = name_marker(self.controller);
        let release = async |object: DynamicObject| {
            let key = key_of(&object);
            let mut record = AccessRecord::of(&object, self.controller);
            record
                .0
                .retain(|entry| !is_gone.as_ref().is_some_and(|is_gone| is_gone(&key, entry)));
            let rest: Vec<&String> = object
                .finalizers()
                .iter()
                .filter(|name| **name != marker)
                .collect();
            let mut annotations = BTreeMap::from([(marker.clone(), record.format())]);
            annotations.extend(
                record
                    .0
                    .is_empty()
                    .then(|| (name_annotation(self.controller), None)),
            );
            let metadata = json!({"resourceVersion": object.resource_version(), "finalizers": rest, "annotations": annotations});
            let version = self.api.patch_metadata(&key, metadata).await?;
            if is_gone.is_none() {
                return Ok(());
            }
            let conditions = status_list(&object, "conditions").iter();
            let foreign: Vec<_> = conditions.filter(|one| text_at(one, "/type") != READY).collect();
            let status = json!({"conditions": foreign, "latestTransaction": null, "linked_apis": null, "keyHash": null});
            self.api.patch_status(&key, version, status).await
        };
        for object in self.objects {
            match self.api.update_object(object, release).await {
                Ok(()) => report.access_objects += 1,
                Err(error) => report.refused.push(error),
            }
        }
    }

    /// Releases SecurityPolicies. Without `settled`, only their finalizers go.
    pub(super) async fn release_policies(self, settled: Option<&SettledIds>, report: &mut Report) {
        let is_gone = |policy: &Key, entry: &Written| {
            let ids = settled.and_then(|settled| settled.get(&policy.to_policy_owner()));
            ids.is_some_and(|ids| ids.has_at_tyk(&entry.place.tyk, &format!("{POLICY_ID}{}", entry.id)))
        };
        self.release(settled.map(|_| is_gone), report).await;
    }

    /// Releases TykSessions. Without `revoked`, only their finalizers go.
    pub(super) async fn release_sessions(self, revoked: Option<&RevokedKeys>, report: &mut Report) {
        let is_gone = |session: &Key, entry: &Written| {
            revoked.is_some_and(|keys| keys.contains(&(session.clone(), entry.clone())))
        };
        self.release(revoked.map(|_| is_gone), report).await;
    }

    /// Revokes the keys of TykSessions. A key that a busy client brings back opens nothing, because its policies go next.
    pub(super) async fn revoke_keys(
        &self,
        access: &TykAccess,
        connect: &impl AsyncFn(&TykPlace) -> Result<Arc<Connection>, TykError>,
        report: &mut Report,
    ) -> RevokedKeys {
        let deadline = tokio::time::Instant::now() + access.limit / 2;
        let revoke = async |session: &Key, entry: &Written| {
            let client = access.sync.find_client(&connect(&entry.place).await?).await?;
            let Some(api) = client.keys() else { return Ok(()) };
            revoke_key(
                api,
                entry.hash(),
                &name_owner(&access.cluster, self.controller, session),
            )
            .await?;
            api.check_redis().await
        };
        let entries = self.objects.iter().flat_map(|object| {
            let record = AccessRecord::of(object, self.controller);
            record.0.into_iter().map(|entry| (key_of(object), entry))
        });
        let attempts = stream::iter(entries).map(async |(session, entry)| {
            let result = tokio::time::timeout_at(deadline, revoke(&session, &entry)).await;
            let late = |_| Err(TykError::new(TykErrorClass::Unreachable, "no answer in time"));
            (session, entry, result.unwrap_or_else(late))
        });
        let mut revoked = RevokedKeys::new();
        for (session, entry, result) in attempts.buffered(CONCURRENT_KEYS).collect::<Vec<_>>().await {
            match result {
                Ok(()) => drop(revoked.insert((session, entry))),
                Err(error) => report.refused.push(format!(
                    "TykSession {session}: its key stays in the Tyk of OperatorContext {}: {error}",
                    entry.place.context
                )),
            }
        }
        report.revoked = revoked.len();
        revoked
    }
}

/// The keys that are gone from Tyk, each with its TykSession.
pub(super) type RevokedKeys = BTreeSet<(Key, Written)>;
