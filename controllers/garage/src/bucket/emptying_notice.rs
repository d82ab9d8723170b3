//! Announces the destruction of a bucket's contents. `emptying` waits for the end of the notice.

use std::{sync::Arc, time::Duration};

use k8s_openapi::api::core::v1::ObjectReference;
use kube::Resource as _;
use reconcile_kit::{Note, events::EventSink};

use crate::{
    admin::BucketInfo,
    facts::{
        Bucket, CachedCluster,
        metadata::{name_of, namespace_of},
    },
};

/// The time between the announcement and the first deletion. A new process announces again, and waits again.
pub(super) const NOTICE: Duration = Duration::from_secs(60);

/// Writes the log line and the Warnings.
pub(super) struct Announcer {
    pub events: Arc<dyn EventSink>,
    /// The events of a Namespace go to `default`, where an operator for some namespaces may have no rights.
    pub watches_all_namespaces: bool,
}

impl Announcer {
    pub(super) async fn announce(&self, bucket: &Bucket, cluster: Option<&CachedCluster>, info: &BucketInfo) {
        let (namespace, name) = (namespace_of(&bucket.metadata), name_of(&bucket.metadata));
        let message = format!(
            "GarageBucket {namespace}/{name} is deleted with spec.emptyOnDelete: in a minute, Routewright destroys {} objects and \
             {} unfinished uploads of bucket {} (alias {}). To keep them, set spec.deletionPolicy: Retain",
            info.objects,
            info.unfinished_uploads,
            info.id,
            info.global_aliases.join(", "),
        );
        tracing::warn!(namespace, name, "{message}");
        let note = Note {
            warning: true,
            reason: "EmptyingAnnounced".into(),
            message,
        };
        self.events.publish(&bucket.object_ref(&()), &note).await;
        if let Some(lasting) = self.find_lasting_subject(namespace, cluster) {
            self.events.publish(&lasting, &note).await;
        }
    }

    /// Returns an object whose events outlast the bucket's namespace.
    fn find_lasting_subject(
        &self,
        namespace: &str,
        cluster: Option<&CachedCluster>,
    ) -> Option<ObjectReference> {
        if let Some(cluster) = cluster.filter(|cluster| namespace_of(&cluster.metadata) != namespace) {
            return Some(cluster.object_ref(&()));
        }
        self.watches_all_namespaces.then(|| ObjectReference {
            api_version: Some("v1".to_owned()),
            kind: Some("Namespace".to_owned()),
            name: Some(namespace.to_owned()),
            ..ObjectReference::default()
        })
    }
}
