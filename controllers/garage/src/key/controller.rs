//! Joins the plan, the Secret and the report of a key to the framework. No decision about Garage lives here.

use std::sync::Arc;

use reconcile_kit::{
    Child, ChildPlan, Context, Controller, End, Outcome, PerObject, Plan, ReconcileError, Report, Request,
    cache::Handle,
};
use routewright_crds::GarageKey;

use super::{
    absences::Absences,
    buckets::BucketJudge,
    endpoint::find_dead_endpoint,
    inputs::Goal,
    plan::{KeyPlan, plan_key},
    report::{DOUBT_RETRY, KeyState, report_error, report_flaw, report_key},
    secret::{SECRETS, SecretLayout},
};
use crate::{
    admin::Credentials,
    bucket::ownership::Rivals,
    facts::{
        caches::Caches,
        ignored::note_ignored,
        key::CachedKey,
        metadata::{name_of, namespace_of},
    },
};

/// Credentials that Garage confirmed to this process.
#[derive(Clone)]
pub(super) struct VerifiedKey {
    pub credentials: Credentials,
    /// The generation of the object at that time.
    pub generation: Option<i64>,
}

/// Returns namespace, name and uid.
pub(super) fn identify_key(key: &GarageKey) -> (&str, &str, &str) {
    let meta = &key.metadata;
    (
        namespace_of(meta),
        name_of(meta),
        meta.uid.as_deref().unwrap_or_default(),
    )
}

/// Reconciles GarageKeys with the keys in Garage and their Secrets.
pub(crate) struct KeyController {
    caches: Caches,
    rivals: Rivals,
    /// Only the Secrets with the labels of this installation.
    secrets: Handle<Child>,
    cluster_domain: String,
    pub(super) verified: PerObject<VerifiedKey>,
    pub(super) absences: PerObject<Absences>,
}

impl KeyController {
    pub(crate) fn new(context: &Context, caches: &Caches, cluster_domain: &str) -> Self {
        Self {
            caches: caches.clone(),
            rivals: Rivals::new(caches, cluster_domain),
            secrets: context.children(SECRETS),
            cluster_domain: cluster_domain.to_owned(),
            verified: context.per_object::<Self, _>(),
            absences: context.per_object::<Self, _>(),
        }
    }

    fn find_secret(&self, key: &GarageKey) -> Option<Arc<Child>> {
        let store = self.secrets.store();
        store.get(namespace_of(&key.metadata), SecretLayout::of(key).name())
    }

    /// Returns the credentials in the cached Secret.
    fn read_published(&self, key: &GarageKey) -> Option<Credentials> {
        SecretLayout::of(key).read(self.find_secret(key)?.as_ref())
    }
}

impl Controller for KeyController {
    type Object = CachedKey;
    type Plan = KeyPlan;
    type Done = KeyState;
    const NAME: &'static str = "garage-key";

    async fn plan(&self, request: &Request<CachedKey>) -> Result<Plan<KeyPlan>, ReconcileError> {
        let key = request.object.as_ref();
        let judge = BucketJudge {
            caches: &self.caches,
            rivals: &self.rivals,
            key,
        };
        let mut work = match plan_key(&judge, self.find_secret(key).as_deref(), &self.cluster_domain)? {
            KeyPlan::Work(work) => work,
            other => return Ok(Plan::new(other)),
        };
        let ((namespace, name, uid), layout) = (identify_key(key), SecretLayout::of(key));
        let verified = self
            .verified
            .with(namespace, name, uid, |verified| verified.credentials.clone());
        // After a restart the Secret is the best guess, and the effects check it.
        work.credentials = verified.or_else(|| work.wanted.published.clone());
        let credentials = work
            .credentials
            .as_ref()
            .filter(|_| work.wanted.goal == Goal::Serve);
        let Some(secret) = credentials.and_then(|credentials| layout.build(credentials, &work.s3)) else {
            return Ok(Plan::new(KeyPlan::Work(work)));
        };
        let plan = Plan::new(KeyPlan::Work(work)).with(secret);
        let earlier = key.status.as_ref().and_then(|status| status.secret_ref.as_ref());
        Ok(match earlier.filter(|earlier| earlier.name != layout.name()) {
            None => plan,
            Some(earlier) => plan.then().with(ChildPlan::Gone {
                kind: SECRETS,
                namespace: namespace.to_owned(),
                name: earlier.name.clone(),
                verify: false,
            }),
        })
    }

    fn report(&self, key: &CachedKey, end: End<'_, Self>) -> Report {
        let report = match end {
            End::Settled {
                plan, done, children, ..
            } => {
                let (mut report, (namespace, name, uid)) =
                    (report_key(key, done, children), identify_key(key));
                if self
                    .absences
                    .with(namespace, name, uid, |absences| absences.is_open())
                    == Some(true)
                {
                    report.outcome = report.outcome.no_later_than(Some(DOUBT_RETRY));
                }
                match plan {
                    KeyPlan::Work(work) => {
                        let report =
                            report_flaw(report, "WebsiteUrlMissing", work.website_problem.as_deref());
                        let dead_endpoint = find_dead_endpoint(key, &work.s3.address.endpoint, &self.caches);
                        report_flaw(report, "S3EndpointMissing", dead_endpoint.as_deref())
                    }
                    _ => report,
                }
            }
            End::Held(_) => Report::untouched(Outcome::Done),
            End::Failed(error) => {
                let published = self.read_published(key).map(|credentials| credentials.id);
                report_error(key, published.as_ref(), error)
            }
        };
        note_ignored(report, key.extra.ignored.as_deref()).observing(&key.metadata)
    }
}
