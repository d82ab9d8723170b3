//! An object that names the bucket of a deleted one inherits it, and a stranger neither gets it nor delays its end.

use routewright_garage::admin::BucketId;
use serde_json::{Value, json};

use super::{
    adoption::grant,
    emptying::*,
    emptying_doubts::assert_held,
    way_back::{TENANT, build_site},
    world::*,
};
use crate::support::*;

const SAME_ADDRESS: &str = "http://garage.example.com:3903";
/// Leads to the same Garage.
const SECOND_ADDRESS: &str = "http://nas.example.com:3903";

fn build_journal(namespace: &str, id: &BucketId) -> Value {
    let mut site = build_site(namespace, Some(id.as_str()), "Delete");
    site["metadata"]["name"] = json!("journal");
    site["spec"]["globalAlias"] = json!("blog");
    site
}

/// Creates the journal with a GarageCluster of its own.
fn claim_through(story: &Story, namespace: &str, address: &str, id: &BucketId) {
    let (mut cluster, mut journal) = (handle(), build_journal(namespace, id));
    cluster["metadata"] = json!({"namespace": namespace, "name": "second"});
    cluster["spec"]["connectTo"]["adminApiEndpoint"] = json!(address);
    journal["spec"]["clusterRef"] = json!({"name": "second"});
    put(&story.server, cluster);
    put(&story.server, journal);
}

fn correct_journal(story: &Story, spec: &Value) {
    let change = json!({"spec": spec});
    story.server.edit("GarageBucket", "web", "journal", change);
}

fn give_token(story: &Story, namespace: &str) {
    let mut secret = token(TOKEN);
    secret["metadata"]["namespace"] = json!(namespace);
    put(&story.server, secret);
}

async fn assert_inherited(world: &World, story: &mut Story, namespace: &str) {
    after(story, 5).await;
    let [heir] = &story.server.list("GarageBucket", "")[..] else {
        panic!("the old object stays")
    };
    assert!(ready_of(Some(heir)).starts_with("True/"), "{heir}");
    assert!(events(story, namespace, "BucketInherited")[0].contains("/journal"));
    assert_untouched(world, story).await;
}

#[tokio::test(start_paused = true)]
async fn a_renamed_site_keeps_its_pages_and_its_route_also_if_the_prune_comes_first() {
    let mut options = flags();
    options.enable_gateway_api = true;
    for namespace in ["web", TENANT] {
        for (is_emptied, is_pruned_first) in [(true, false), (true, true), (false, false), (false, true)] {
            let (world, server) = (World::new(), server(true));
            let mut site = build_site(namespace, None, "Delete");
            site["spec"]["emptyOnDelete"] = json!(is_emptied);
            for object in [
                token(TOKEN),
                handle(),
                grant("plain", TENANT, json!([{"kind": "GarageCluster"}])),
                site,
            ] {
                put(&server, object);
            }
            let mut story = Story::beside(server, &options, Some(world.access())).await;
            let journal = build_journal(namespace, &fill(&world).await);
            let route = story.server.get("HTTPRoute", namespace, "blog-website").unwrap();
            if is_pruned_first {
                story.server.delete("GarageBucket", namespace, "blog");
                after(&mut story, NOTICE - 10).await;
                put(&story.server, journal);
            } else {
                put(&story.server, journal);
                story.settle().await;
                story.server.delete("GarageBucket", namespace, "blog");
            }
            assert_inherited(&world, &mut story, namespace).await;
            let renamed = story
                .server
                .get("HTTPRoute", namespace, "journal-website")
                .unwrap();
            assert_eq!(renamed["spec"], route["spec"]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_object_inherits_through_another_cluster_however_that_spells_the_address() {
    for namespace in ["web", TENANT] {
        for address in [SAME_ADDRESS, SECOND_ADDRESS] {
            let (world, mut story, id) = begin(preview()).await;
            give_token(&story, TENANT);
            claim_through(&story, namespace, address, &id);
            after(&mut story, 5).await;
            delete(&story);
            assert_inherited(&world, &mut story, "web").await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn another_tenant_inherits_only_with_consent_and_delays_nothing_without_it() {
    for has_consent in [true, false] {
        let (world, mut story, id) = begin(preview()).await;
        let listed = if has_consent {
            id.to_string()
        } else {
            "ab".repeat(32)
        };
        put(
            &story.server,
            grant(
                "ids",
                TENANT,
                json!([{"kind": "GarageCluster", "bucketIds": [listed]}]),
            ),
        );
        put(&story.server, build_journal(TENANT, &id));
        story.settle().await;
        delete(&story);
        if has_consent {
            assert_inherited(&world, &mut story, "web").await;
        } else {
            assert_nothing_left(&world, &story, &id).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_strangers_cluster_without_the_token_or_of_another_garage_delays_nothing() {
    for address in [SAME_ADDRESS, ELSEWHERE] {
        let (world, mut story, id) = begin(preview()).await;
        if address == ELSEWHERE {
            give_token(&story, TENANT);
        }
        claim_through(&story, TENANT, address, &id);
        story.settle().await;
        delete(&story);
        assert_nothing_left(&world, &story, &id).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_successor_with_a_slip_keeps_the_pages_until_it_is_deleted() {
    for cluster in [
        json!({"name": "garag"}),
        json!({"name": "garage", "namespace": TENANT}),
    ] {
        let (world, mut story, id) = begin(preview()).await;
        let mut journal = build_journal("web", &id);
        journal["spec"]["clusterRef"] = cluster;
        put(&story.server, journal);
        delete(&story);
        assert_held(&world, &mut story, "GarageBucket web/journal names this bucket").await;
        story.server.delete("GarageBucket", "web", "journal");
        assert_nothing_left(&world, &story, &id).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_rename_with_a_missing_or_mistyped_id_keeps_the_pages_until_it_is_corrected() {
    let slips: [fn(&str) -> Value; 6] = [
        |id| json!({"bucketId": id[..16]}),
        |id| json!({"bucketId": id.to_uppercase()}),
        |id| json!({"bucketId": format!("{}0", &id[1..])}),
        |_| json!({"globalAlias": "blog", "bucketId": "ab".repeat(32)}),
        |id| json!({"globalAlias": "blog", "bucketID": id}),
        |_| json!({"globalAlias": "blog"}),
    ];
    for slip in slips {
        let (world, mut story, id) = begin(preview()).await;
        let mut journal = blog_with(slip(id.as_str()));
        journal["metadata"]["name"] = json!("journal");
        put(&story.server, journal);
        delete(&story);
        assert_held(&world, &mut story, &format!("give it spec.bucketId: {id}")).await;
        correct_journal(&story, &json!({"bucketId": id.as_str()}));
        assert_inherited(&world, &mut story, "web").await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_strangers_wish_for_the_alias_and_an_unrelated_neighbour_delay_nothing() {
    for (namespace, alias) in [(TENANT, "blog"), ("web", "journal")] {
        let (world, story, id) = begin(preview()).await;
        let mut journal = build_journal(namespace, &BucketId::parse(&"ab".repeat(32)).unwrap());
        journal["spec"]["globalAlias"] = json!(alias);
        put(&story.server, journal);
        delete(&story);
        assert_nothing_left(&world, &story, &id).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_private_site_passes_only_to_an_object_that_protects_it_or_opens_it_on_purpose() {
    let mut options = flags();
    options.enable_gateway_api = true;
    let open = build_site("web", None, "Delete")["spec"]["websiteExposure"].take();
    let (mut login, mut filtered, mut opened) = (open.clone(), open.clone(), open);
    login["private"] = json!(true);
    login["backendRef"] = json!({"name": "login", "port": 4180});
    filtered["gateway"]["filters"] = json!([{"type": "ExtensionRef",
        "extensionRef": {"group": "traefik.io", "kind": "Middleware", "name": "login"}}]);
    opened["private"] = json!(false);
    for (old, corrected) in [(&login, &login), (&filtered, &filtered), (&login, &opened)] {
        for (is_emptied, policy) in [(true, "Delete"), (false, "Delete"), (false, "Retain")] {
            let (world, mut story, id) = begin(blog_with(
                json!({"emptyOnDelete": is_emptied, "deletionPolicy": policy, "websiteExposure": old}),
            ))
            .await;
            story.restart(&options).await;
            put(&story.server, build_journal("web", &id));
            delete(&story);
            assert_untouched(&world, &mut story).await;
            assert!(ready(&story).contains("web/journal names this bucket and would publish"));
            assert_eq!(story.server.get("HTTPRoute", "web", "journal-website"), None);
            correct_journal(&story, &json!({"websiteExposure": corrected}));
            assert_inherited(&world, &mut story, "web").await;
        }
    }
}
