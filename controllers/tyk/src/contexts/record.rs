//! Decides which Tyks an annotation may lead to. Any author of a route can write its annotation, so a context in it is only
//! a claim. The operator follows the context while one of its GatewayClasses names it, or if the record shows that one did
//! when the context led to the same Tyk. The record is a ConfigMap in the operator's namespace. Nothing here calls Tyk.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{
    Api, Client,
    api::{Patch, PatchParams, PostParams},
};
use parking_lot::Mutex;
use reconcile_kit::{ErrorClass, error::classify};
use serde_json::json;
use tokio::time::Instant;
use tracing::{debug, warn};

use crate::{
    client::{TykError, TykErrorClass},
    objects::{Key, digest::hash_fields},
    sync::{Contexts, LostRequest, Secrets},
    verdict::{Connection, Mode},
};

/// Field manager of the record.
const MANAGER: &str = "routewright-tyk-places";
/// The key of the ConfigMap that holds the record: a line for each place.
const KEY: &str = "places";
/// The key with the uids of the last routes that were deleted while a Pod lagged.
const DELETED: &str = "deleted";
const MAX_DELETED: usize = 1024;
/// The key with the requests that may still reach a Tyk.
const LOST: &str = "lost";
const MAX_LOST: usize = 512;
const MAX_PLACES: usize = 256;
/// Applies to a context that the record lacks, and after a failed read or write.
const REREAD_AFTER: Duration = Duration::from_secs(60);
/// Attempts of a write that conflicts.
const TRIES: usize = 3;

/// The name of the record of an installation.
pub fn record_name(instance: &str) -> String {
    format!("{instance}-tyk-places")
}

/// Messages for the events of a route. They must not reveal which objects exist in other namespaces.
const UNNAMED: &str = "no GatewayClass of this operator names it, and the operator has no record that one did; let a \
                       GatewayClass name it";
const ELSEWHERE: &str = "no GatewayClass of this operator names it now, and it does not lead to the Tyk that it led to \
                         when one did; let a GatewayClass name it";
const UNUSABLE: &str = "it cannot be used: it or its Secret does not exist, or a value is missing (a Secret of another \
                        namespace counts only while a GatewayClass of this operator names the OperatorContext)";
const UNREAD: &str = "the API server does not answer for it";

/// Records the Tyks that contexts led to while a GatewayClass of this installation named them.
#[async_trait]
pub trait Record: Send + Sync + 'static {
    /// Returns the [`hash_tyk`] of each Tyk that a context led to.
    async fn places(&self, context: &Key) -> Result<BTreeSet<String>, String>;

    /// Records the Tyk of a context, before a route names it. A failure is only logged: its only cost is that the context
    /// is not followed once no class names it.
    async fn add(&self, connection: &Connection);

    /// Returns what earlier leaders have left for this one; nothing if the record cannot be read.
    async fn read_handover(&self) -> Handover {
        Handover::default()
    }

    /// Records a deleted route that some Pod may still serve, so that the next leader does not wait for its restore. A failure is
    /// only logged.
    async fn add_deleted(&self, _uid: &str) {}

    /// Replaces the lines of [`Handover::lost`].
    async fn set_lost(&self, _lines: &BTreeSet<String>) -> Result<(), String> {
        Ok(())
    }
}

/// What the next leader cannot learn from the routes or from Tyk.
#[derive(Debug, Default)]
pub struct Handover {
    /// The uids of [`Record::add_deleted`].
    pub deleted: Vec<String>,
    /// The requests that may still reach a Tyk.
    pub lost: Vec<LostRequest>,
}

/// Digest of a Tyk's URL, organisation and kind: all of SHA-256, so that no second address with it can be made up.
pub fn hash_tyk(connection: &Connection) -> String {
    let (url, org) = connection.tyk();
    let mode = match connection.mode {
        Mode::OpenSource => "ce",
        Mode::Dashboard => "pro",
    };
    hash_fields([mode, url, org], 32)
}

/// Why a context is not followed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FollowError {
    /// No class names the context, and the record lacks it.
    Unnamed,
    /// No class names it, and it leads to another Tyk than when one did.
    Elsewhere,
    /// No class names the context, and the record cannot be read.
    Unrecorded(String),
    /// The context is incomplete or cannot be read.
    Unusable(TykError),
}

impl FollowError {
    /// Hides the details from the author of a route. The status of the class has them, for users who may read classes.
    pub(crate) fn describe_for_tenant(self, context: &Key) -> TykError {
        match self {
            Self::Unusable(error) => {
                debug!(%context, %error, "an OperatorContext cannot be used");
                let why = match error.class {
                    TykErrorClass::NoConnection => UNUSABLE,
                    _ => UNREAD,
                };
                TykError::new(error.class, why)
            }
            other => other.describe_for_admin(),
        }
    }

    /// Keeps the details.
    pub fn describe_for_admin(self) -> TykError {
        let none = |why: &str| TykError::new(TykErrorClass::NoConnection, why);
        match self {
            Self::Unnamed => none(UNNAMED),
            Self::Elsewhere => none(ELSEWHERE),
            Self::Unrecorded(why) => none(&format!(
                "no GatewayClass of this operator names it, and the record of earlier ones cannot be read: {why}"
            )),
            Self::Unusable(error) => error,
        }
    }
}

/// Resolves a context if it may be followed. `is_named`: a GatewayClass of this installation names it now.
///
/// # Errors
/// The context may not be followed, is incomplete, or cannot be read.
pub async fn follow_context(
    contexts: &dyn Contexts,
    record: &dyn Record,
    is_named: bool,
    context: &Key,
) -> Result<Arc<Connection>, FollowError> {
    if is_named {
        let found = contexts.connection(context, Secrets::Anywhere).await;
        return found.map_err(FollowError::Unusable);
    }
    let places = record.places(context).await.map_err(FollowError::Unrecorded)?;
    if places.is_empty() {
        return Err(FollowError::Unnamed);
    }
    let found = contexts.connection(context, Secrets::OwnNamespace).await;
    let found = found.map_err(FollowError::Unusable)?;
    match places.contains(&hash_tyk(&found)) {
        true => Ok(found),
        false => Err(FollowError::Elsewhere),
    }
}

/// Returns the record in this ConfigMap, or one in memory.
pub fn open_record(client: &Client, config_map: Option<Key>) -> Arc<dyn Record> {
    match config_map {
        Some(key) => Arc::new(KubeRecord::new(client.clone(), key)),
        None => Arc::new(InMemory::default()),
    }
}

type Places = BTreeMap<Key, BTreeSet<String>>;

/// A record that lives as long as the process.
#[derive(Clone, Debug, Default)]
pub struct InMemory(Arc<Mutex<Places>>);

#[async_trait]
impl Record for InMemory {
    async fn places(&self, context: &Key) -> Result<BTreeSet<String>, String> {
        Ok(self.0.lock().get(context).cloned().unwrap_or_default())
    }

    async fn add(&self, connection: &Connection) {
        let mut places = self.0.lock();
        let of = places.entry(connection.context.clone()).or_default();
        of.insert(hash_tyk(connection));
    }
}

/// The record in a ConfigMap.
pub struct KubeRecord {
    client: Client,
    key: Key,
    cached: tokio::sync::Mutex<CachedRecord>,
}

#[derive(Default)]
struct CachedRecord {
    /// The last resourceVersion seen; `None` if the ConfigMap was not found.
    version: Option<String>,
    places: Places,
    read: Option<Instant>,
    failed: Option<(Instant, String)>,
}

impl KubeRecord {
    /// Sends no request yet.
    pub fn new(client: Client, key: Key) -> Self {
        Self {
            client,
            key,
            cached: tokio::sync::Mutex::default(),
        }
    }

    fn api(&self) -> Api<ConfigMap> {
        Api::namespaced(self.client.clone(), &self.key.namespace)
    }

    fn record_failure(&self, cached: &mut CachedRecord, error: &kube::Error) -> String {
        let why = format!("ConfigMap {}: {}", self.key, classify(error).1);
        cached.failed = Some((Instant::now(), why.clone()));
        why
    }

    /// Reads the ConfigMap, unless a request failed recently.
    async fn read(&self, cached: &mut CachedRecord) -> Result<(), String> {
        if let Some((at, why)) = &cached.failed
            && at.elapsed() < REREAD_AFTER
        {
            return Err(why.clone());
        }
        let found = match self.api().get_opt(&self.key.name).await {
            Ok(found) => found,
            Err(error) => return Err(self.record_failure(cached, &error)),
        };
        cached.failed = None;
        cached.read = Some(Instant::now());
        cached.version = found
            .as_ref()
            .and_then(|map| map.metadata.resource_version.clone());
        let data = found.and_then(|map| map.data).unwrap_or_default();
        cached.places = data.get(KEY).map(|text| parse_places(text)).unwrap_or_default();
        Ok(())
    }

    /// Changes the lines of a key that is not cached.
    async fn edit_lines(&self, key: &str, edit: impl FnOnce(&mut Vec<String>)) -> Result<(), String> {
        let mut cached = self.cached.lock().await;
        cached.read = None;
        let explain = |error: kube::Error| classify(&error).1;
        let map = self.api().get_opt(&self.key.name).await.map_err(explain)?;
        let map = map.unwrap_or_default();
        let before: Vec<String> = list_lines(&map, key).map(str::to_owned).collect();
        let mut lines = before.clone();
        edit(&mut lines);
        if lines != before {
            let version = map.metadata.resource_version.as_deref();
            self.write(version, key, lines.join("\n"))
                .await
                .map_err(explain)?;
        }
        Ok(())
    }

    /// Writes one key, and returns the new version. Without `version`, creates the ConfigMap.
    async fn write(
        &self,
        version: Option<&str>,
        key: &str,
        text: String,
    ) -> Result<Option<String>, kube::Error> {
        let data = json!({ key: text });
        let written = match version {
            None => {
                let map = json!({
                    "metadata": {
                        "name": self.key.name, "namespace": self.key.namespace,
                        "labels": {"app.kubernetes.io/managed-by": routewright_crds::MANAGED_BY},
                    },
                    "data": data,
                });
                let map = serde_json::from_value(map).map_err(kube::Error::SerdeError)?;
                let params = PostParams {
                    field_manager: Some(MANAGER.to_owned()),
                    ..PostParams::default()
                };
                self.api().create(&params, &map).await?
            }
            Some(version) => {
                let patch = json!({"metadata": {"resourceVersion": version}, "data": data});
                let params = PatchParams {
                    field_manager: Some(MANAGER.to_owned()),
                    ..PatchParams::default()
                };
                self.api()
                    .patch(&self.key.name, &params, &Patch::Merge(patch))
                    .await?
            }
        };
        Ok(written.metadata.resource_version)
    }
}

#[async_trait]
impl Record for KubeRecord {
    async fn read_handover(&self) -> Handover {
        let map = self.api().get(&self.key.name).await.unwrap_or_default();
        Handover {
            deleted: list_lines(&map, DELETED).map(str::to_owned).collect(),
            lost: list_lines(&map, LOST).filter_map(LostRequest::parse).collect(),
        }
    }

    async fn add_deleted(&self, uid: &str) {
        let add = |uids: &mut Vec<String>| {
            uids.retain(|other| other != uid);
            uids.insert(0, uid.to_owned());
            uids.truncate(MAX_DELETED);
        };
        if let Err(why) = self.edit_lines(DELETED, add).await {
            warn!(record = %self.key, why, "a deleted route cannot be recorded, so a restart may keep its APIs for a restore");
        }
    }

    async fn set_lost(&self, lines: &BTreeSet<String>) -> Result<(), String> {
        let replace = |old: &mut Vec<String>| *old = lines.iter().take(MAX_LOST).cloned().collect();
        self.edit_lines(LOST, replace).await
    }

    async fn places(&self, context: &Key) -> Result<BTreeSet<String>, String> {
        let mut cached = self.cached.lock().await;
        let stale = cached.read.is_none_or(|at| at.elapsed() >= REREAD_AFTER);
        if stale && !cached.places.contains_key(context) {
            self.read(&mut cached).await?;
        }
        Ok(cached.places.get(context).cloned().unwrap_or_default())
    }

    async fn add(&self, connection: &Connection) {
        let (context, place) = (&connection.context, hash_tyk(connection));
        let mut cached = self.cached.lock().await;
        let has = |cached: &CachedRecord| {
            let of = cached.places.get(context);
            of.is_some_and(|of| of.contains(&place))
        };
        for _ in 0..TRIES {
            if has(&cached) {
                return;
            }
            // A write replaces the whole record, so it needs a current read.
            if (cached.read.is_none() || cached.failed.is_some()) && self.read(&mut cached).await.is_err() {
                return;
            }
            if has(&cached) {
                return;
            }
            let mut places = cached.places.clone();
            if places.values().map(BTreeSet::len).sum::<usize>() >= MAX_PLACES {
                warn!(record = %self.key, "the record of OperatorContexts is full: delete the lines of those that are out of use");
                cached.failed = Some((Instant::now(), format!("ConfigMap {} is full", self.key)));
                return;
            }
            places.entry(context.clone()).or_default().insert(place.clone());
            let error = match self
                .write(cached.version.as_deref(), KEY, format_places(&places))
                .await
            {
                Ok(version) => {
                    cached.version = version;
                    cached.places = places;
                    return;
                }
                Err(error) => error,
            };
            match classify(&error).0 {
                // Another client has written or deleted it.
                ErrorClass::Conflict | ErrorClass::NotFound => cached.read = None,
                _ => {
                    let why = self.record_failure(&mut cached, &error);
                    warn!(%context, %why, "the Tyk of an OperatorContext cannot be recorded: its APIs cannot be deleted once no GatewayClass names it");
                    return;
                }
            }
        }
    }
}

fn list_lines<'a>(map: &'a ConfigMap, key: &str) -> std::str::Lines<'a> {
    let text = map.data.as_ref().and_then(|data| data.get(key));
    text.map_or("", String::as_str).lines()
}

/// Reads the lines of a record and skips all others.
fn parse_places(text: &str) -> Places {
    let mut places = Places::new();
    for line in text.lines() {
        let Some((context, digest)) = line.trim().split_once('@') else {
            continue;
        };
        let Some((namespace, name)) = context.split_once('/') else {
            continue;
        };
        let of = places.entry(Key::new(namespace, name)).or_default();
        of.insert(digest.to_owned());
    }
    places
}

fn format_places(places: &Places) -> String {
    let mut text = String::new();
    for (context, digests) in places {
        for digest in digests {
            text.push_str(&format!("{context}@{digest}\n"));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::Fingerprint;

    fn connection(url: &str, mode: Mode) -> Connection {
        Connection {
            url: url.into(),
            org: "o".into(),
            mode,
            context: Key::new("tyk", "main"),
            fingerprint: Fingerprint("f".into()),
            fleet: Default::default(),
        }
    }

    /// A context that leads somewhere, with a Secret of another namespace or of its own.
    struct Leading(Connection, bool);

    #[async_trait]
    impl Contexts for Leading {
        async fn connection(&self, _: &Key, secrets: Secrets) -> Result<Arc<Connection>, TykError> {
            match (self.1, secrets) {
                (true, Secrets::OwnNamespace) => Err(TykError::new(
                    TykErrorClass::NoConnection,
                    "the Secret tyk/credential of another namespace",
                )),
                _ => Ok(Arc::new(self.0.clone())),
            }
        }
    }

    #[tokio::test]
    async fn a_context_is_followed_while_a_class_names_it_or_where_one_did() {
        let here = connection("http://tyk", Mode::OpenSource);
        let record = InMemory::default();
        let ask = async |connection: &Connection, far: bool, is_named: bool| {
            let leading = Leading(connection.clone(), far);
            let found = follow_context(&leading, &record, is_named, &connection.context).await;
            found
                .map(drop)
                .map_err(|error| error.describe_for_tenant(&connection.context).message)
        };
        // before anything is recorded, only a class leads there
        assert_eq!(ask(&here, true, true).await, Ok(()));
        assert_eq!(ask(&here, false, false).await, Err(UNNAMED.to_owned()));
        // then what was recorded, and nothing else
        record.add(&here).await;
        assert_eq!(ask(&here, false, false).await, Ok(()));
        for other in [
            connection("http://evil", Mode::OpenSource),
            connection("http://tyk", Mode::Dashboard),
        ] {
            assert_eq!(ask(&other, false, false).await, Err(ELSEWHERE.to_owned()));
        }
        // and a Secret of another namespace is not read, nor told of
        assert_eq!(ask(&here, true, false).await, Err(UNUSABLE.to_owned()));
    }

    #[test]
    fn a_record_is_read_as_it_was_written_and_garbage_is_passed_over() {
        let mut places = Places::new();
        for (context, digest) in [("b", "02"), ("a", "01"), ("a", "00")] {
            let of = places.entry(Key::new("tyk", context)).or_default();
            of.insert(digest.to_owned());
        }
        let written = format_places(&places);
        assert_eq!(written, "tyk/a@00\ntyk/a@01\ntyk/b@02\n");
        assert_eq!(parse_places(&format!("\nx\n@\ny@z\n  {written}")), places);
    }
}
