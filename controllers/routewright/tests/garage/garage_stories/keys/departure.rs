//! Stories of a key and a bucket that go together with their cluster and its token, as in the deletion of a namespace.

use super::*;

const OBJECTS: [(&str, &str); 4] = [
    ("GarageCluster", "garage"),
    ("Secret", "garage-admin"),
    ("GarageBucket", "blog"),
    ("GarageKey", "app"),
];

impl Keys {
    async fn delete_all(&mut self, order: [usize; 4], pause: u64) {
        for (kind, name) in order.map(|index| OBJECTS[index]) {
            self.delete(kind, "web", name).await;
            after(&mut self.story, pause).await;
        }
    }

    fn count_objects(&self) -> usize {
        let found = OBJECTS
            .iter()
            .filter_map(|(kind, name)| self.story.server.get(kind, "web", name));
        found.count()
    }
}

#[tokio::test(start_paused = true)]
async fn no_order_of_deletions_leaves_a_key_or_an_empty_bucket() {
    let orders = (0..256).map(|n: usize| [n % 4, n / 4 % 4, n / 16 % 4, n / 64]);
    for order in orders.filter(|order| BTreeSet::from(*order).len() == 4) {
        let mut keys = Keys::with([key(json!({"allBuckets": {"write": true}}))]).await;
        // Longer than the cache of tokens lasts.
        keys.delete_all(order, 60).await;
        let garage = &keys.world.garage;
        assert_eq!(
            (keys.count_objects(), garage.all_keys(), garage.all_buckets()),
            (0, vec![], vec![]),
            "{order:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_bucket_with_objects_stays_and_holds_nothing_back() {
    let mut keys = Keys::with([key(json!({}))]).await;
    keys.world.garage.set_content(&keys.blog, 1, 1);
    keys.delete_all([0, 1, 2, 3], 0).await;
    let garage = &keys.world.garage;
    assert_eq!(
        (
            keys.count_objects(),
            garage.all_keys(),
            garage.all_buckets().len()
        ),
        (0, vec![], 1)
    );
}

#[tokio::test(start_paused = true)]
async fn a_bucket_whose_status_shows_objects_stays_although_a_node_finds_it_empty() {
    let mut keys = Keys::with([key(json!({}))]).await;
    keys.world.garage.set_content(&keys.blog, 1, 1);
    after(&mut keys.story, 4000).await;
    keys.world.garage.set_content(&keys.blog, 0, 0);
    keys.delete_all([0, 1, 2, 3], 0).await;
    assert_eq!(
        (keys.count_objects(), keys.world.garage.all_buckets().len()),
        (0, 1)
    );
}

#[tokio::test(start_paused = true)]
async fn a_garage_that_goes_with_the_namespace_holds_no_finalizer_and_the_key_is_counted() {
    let mut keys = Keys::with([key(json!({}))]).await;
    keys.world.shut(true);
    keys.delete_all([0, 1, 2, 3], 0).await;
    after(&mut keys.story, 150).await;
    assert_eq!(keys.count_objects(), 0);
    assert!(keys.story.metrics().contains("garage_keys_left_total 1"));
}

/// With `watchNamespaces`, the namespace controller may take the Role away first.
#[tokio::test(start_paused = true)]
async fn a_key_whose_namespace_lost_its_role_needs_only_the_right_to_patch_keys() {
    let mut keys = Keys::with([key(json!({}))]).await;
    for (verb, resource) in [
        ("get", "*"),
        ("create", "*"),
        ("patch", "garagekeys/status"),
        ("patch", "events"),
    ] {
        keys.story.server.deny_in("web", OPERATOR, verb, resource);
    }
    after(&mut keys.story, 60).await;
    keys.delete_all([3, 1, 0, 2], 0).await;
    assert_eq!((keys.count_objects(), keys.world.garage.all_keys()), (0, vec![]));
}
