//! The allocations of the decisions in one reconcile of a plain website that needs no change. `framework/benches/noop.rs`
//! counts those of the layers.
#![allow(
    unsafe_code,
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::print_stdout
)]

use std::{
    alloc::{GlobalAlloc, Layout, System},
    cell::Cell,
    collections::BTreeMap,
    sync::Arc,
};

use futures::FutureExt as _;
use reconcile_kit::{
    Child, ChildPlan, ChildState, Children, Object as _, StatusField, Verdict, children::state::SettledChild,
};
use routewright_garage::{
    bucket::{self, BucketState, End, Known, WantedBucket},
    exposure::{
        ExposureKind, Reach,
        lookup::ExposureFacts,
        preview::{plan, report},
    },
    facts::{Bucket, Facts, FoundCluster, FoundService, Grant, NotReady},
    testing::{FakeGarage, FakeOwner},
};
use serde_json::{Value, from_value, json};

struct Counting;

thread_local!(static COUNT: Cell<usize> = const { Cell::new(0) });

unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        COUNT.set(COUNT.get() + 1);
        unsafe { System.alloc(layout) }
    }
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe { System.dealloc(block, layout) }
    }
}

#[global_allocator]
static GLOBAL: Counting = Counting;

/// Counts the second run, because the first one fills statics.
fn count(run: impl Fn()) -> usize {
    run();
    let before = COUNT.get();
    run();
    COUNT.get() - before
}

struct World(FoundCluster, FoundService);

impl Facts for World {
    fn cluster(&self, _: &str, _: &str) -> Result<FoundCluster, NotReady> {
        Ok(self.0.clone())
    }
    fn service(&self, _: &str, _: &str) -> FoundService {
        self.1.clone()
    }
    fn grants(&self, _: &str) -> Result<Vec<Arc<Grant>>, NotReady> {
        Ok(Vec::new())
    }
    fn namespace_labels(&self, _: &str) -> Result<Option<BTreeMap<String, String>>, NotReady> {
        Ok(None)
    }
}

impl ExposureFacts for World {
    fn garage(&self) -> &dyn Facts {
        self
    }
    fn child(&self, _: ExposureKind, _: &str, _: &str) -> Option<Arc<Child>> {
        None
    }
    fn find_refusal(&self, _: ExposureKind, _: &str) -> Option<String> {
        None
    }
}

fn build_bucket(exposure: &Value, block: &Value) -> Bucket {
    let spec =
        json!({"clusterRef": {"name": "garage"}, "website": {"enabled": true}, "websiteExposure": exposure});
    let status = json!({"bucketId": "b1", "globalAlias": "blog", "websiteExposure": block});
    from_value(
        json!({"metadata": {"namespace": "web", "name": "blog", "uid": "u"}, "spec": spec, "status": status}),
    )
    .unwrap()
}

fn count_exposure(kind: ExposureKind, exposure: &Value) -> usize {
    let cluster = json!({"metadata": {"namespace": "web", "name": "garage"}, "spec": {"storage": {}}, "status": {"phase": "Running"}});
    let service = json!({"spec": {"ports": [{"name": "web", "port": 3902}]}});
    let world = World(
        FoundCluster::Found(Arc::new(from_value(cluster).unwrap())),
        FoundService::Found(Arc::new(from_value(service).unwrap())),
    );
    let bucket = build_bucket(exposure, &Value::Null);
    let Some(ChildPlan::Want(desired)) = plan(kind, &bucket, Reach::Full, &world).unwrap().children.pop()
    else {
        unreachable!("the bucket is valid");
    };
    let good = |type_| json!({"type": type_, "status": "True", "observedGeneration": 1});
    let parents =
        json!([{"parentRef": {"name": "public"}, "conditions": [good("Accepted"), good("ResolvedRefs")]}]);
    let live = json!({"metadata": {"namespace": "web", "name": desired.name, "generation": 1}, "spec": desired.body["spec"], "status": {"parents": parents}});
    let children = Children(vec![SettledChild {
        kind: kind.api(),
        namespace: desired.namespace,
        name: desired.name,
        state: ChildState::Unchanged,
        live: Some(Arc::new(Child::from_value(live).unwrap())),
    }]);
    let reconcile = |bucket: &Bucket| {
        let Verdict::Planned(planned) = plan(kind, bucket, Reach::Full, &world).unwrap().verdict else {
            unreachable!("nothing holds the plan");
        };
        match report(bucket, &planned, &children).fields.pop() {
            Some((_, StatusField::Set(block))) => block,
            _ => Value::Null,
        }
    };
    let bucket = build_bucket(exposure, &reconcile(&bucket));
    count(|| assert_eq!(bucket.status_field("websiteExposure"), Some(reconcile(&bucket))))
}

fn count_bucket() -> usize {
    let object = build_bucket(&Value::Null, &Value::Null);
    let garage = FakeGarage::new();
    let owner = FakeOwner::new();
    count(|| {
        let wanted = WantedBucket::of(&object, Some("site.test"));
        let mut known: Known = owner.known();
        let Some(Ok(End::Done(status))) = bucket::drive(&garage, &owner, &wanted, &mut known).now_or_never()
        else {
            unreachable!("the fake answers at once");
        };
        bucket::report(&object, &BucketState::Ready(status));
        garage.clear_log();
    })
}

#[test]
fn a_plain_website_needs_no_more_allocations_than_in_the_last_release() {
    let counts = [
        count_exposure(
            ExposureKind::Ingress,
            &json!({"ingress": {"ingressClassName": "public"}}),
        ),
        count_exposure(
            ExposureKind::HttpRoute,
            &json!({"gateway": {"parentRefs": [{"name": "public"}]}}),
        ),
        count_bucket(),
    ];
    println!("{counts:?}");
    assert!(
        counts
            .iter()
            .zip([261, 287, 70])
            .all(|(count, limit)| *count <= limit),
        "{counts:?}"
    );
}
