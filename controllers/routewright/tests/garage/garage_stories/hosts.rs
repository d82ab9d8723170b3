//! A host leads to its own bucket, or nowhere: through a rename, and after the loss of an alias or a bucket.

use routewright::app::Options;
use routewright_garage::admin::GarageAdmin as _;
use serde_json::{Value, json};

use super::world::*;
use crate::support::*;

/// Starts a story in which the blog is exposed under one hostname.
async fn expose(world: &World, mut exposure: Value, hostname: &str) -> Story {
    exposure["hostnames"] = json!([hostname]);
    exposure["backendRef"] = json!({"name": "garage", "port": 3902});
    let server = server(true);
    for object in [
        token(TOKEN),
        handle(),
        blog_with(json!({"websiteExposure": exposure})),
    ] {
        put(&server, object);
    }
    let mut story = Story::beside(server, &exposing(), Some(world.access())).await;
    story.settle().await;
    assert!(story.ingress().or(story.route()).is_some(), "{}", story.says());
    story
}

fn exposing() -> Options {
    Options {
        enable_garage_buckets: true,
        ..both()
    }
}

async fn rename(story: &mut Story, alias: &str) {
    story.edit(json!({"spec": {"globalAlias": alias}}));
    story.settle().await;
}

/// Lets another object ask for the alias `blog`, and returns its condition.
async fn add_stranger(story: &mut Story) -> String {
    let mut stranger = blog_with(json!({"globalAlias": "blog"}));
    stranger["metadata"]["name"] = json!("stranger");
    put(&story.server, stranger);
    story.settle().await;
    ready_of(story.server.get("GarageBucket", "web", "stranger").as_ref())
}

#[tokio::test(start_paused = true)]
async fn an_old_alias_stays_while_an_ingress_depends_on_it() {
    let world = World::new();
    let mut story = expose(&world, by_ingress(), "blog.site.test").await;
    rename(&mut story, "weblog").await;
    // Without its flag, the operator cannot see the Ingress.
    for options in [flags(), exposing()] {
        story.restart(&options).await;
        assert_eq!(after(&mut story, 1000).await, NOTHING);
        assert_eq!(world.buckets().await, [["blog", "weblog"]]);
    }
    assert_eq!(story.hosts(), ["blog.site.test"]);
    assert!(add_stranger(&mut story).await.starts_with("False/AliasTaken"));

    story.edit(json!({"spec": {"websiteExposure": {"hostnames": ["weblog.site.test"]}}}));
    after(&mut story, 450).await;
    assert_eq!(world.buckets().await, [["blog"], ["weblog"]]);
}

#[tokio::test(start_paused = true)]
async fn an_old_alias_outlasts_the_rewrite_of_its_route() {
    let world = World::new();
    let mut story = expose(&world, by_route(), "www.example.org").await;
    rename(&mut story, "weblog").await;
    assert!(
        story.route().unwrap()["spec"]
            .to_string()
            .contains("weblog.site.test")
    );
    after(&mut story, 25).await;
    assert_eq!(world.buckets().await, [["blog", "weblog"]]);
    for number in 1..=50 {
        rename(&mut story, &format!("blog-{number}")).await;
    }
    after(&mut story, 400).await;
    assert_eq!(world.buckets().await, [["blog-50"]]);
    assert_eq!(phase(&story), "Ready");
}

#[tokio::test(start_paused = true)]
async fn a_kept_ingress_goes_with_its_old_alias() {
    let world = World::new();
    let mut story = expose(&world, by_ingress(), "blog.site.test").await;
    rename(&mut story, "weblog").await;
    world
        .garage
        .remove_alias(&world.only().await.id, "blog")
        .await
        .unwrap();
    after(&mut story, 60).await;
    assert_eq!(story.ingress(), None);
    assert!(!story.says().contains("goes on serving"), "{}", story.says());
}

#[tokio::test(start_paused = true)]
async fn the_child_of_a_lost_bucket_goes_even_if_a_mistake_would_keep_it() {
    for hostname in ["blog.site.test", "not-resolved.example.org"] {
        let world = World::new();
        let mut story = expose(&world, by_ingress(), "blog.site.test").await;
        story.edit(json!({"spec": {"websiteExposure": {"hostnames": [hostname]}}}));
        story.settle().await;
        world.garage.lose(&world.only().await.id);
        for is_shut in [false, true] {
            world.shut(is_shut);
            after(&mut story, 340).await;
            assert_eq!(story.ingress(), None);
            assert!(
                story.says().starts_with("False/WaitingForAlias"),
                "{}",
                story.says()
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_child_of_a_bucket_that_was_lost_under_another_manager_goes() {
    for exposure in [by_ingress(), by_route()] {
        let world = World::new();
        let mut story = expose(&world, exposure, "blog.site.test").await;
        story.stop().await;
        let id = world.only().await.id;
        story.edit(json!({"metadata": {"annotations": null, "finalizers": null}}));
        let mut status = story.server.get("GarageBucket", "web", "blog").unwrap()["status"].take();
        status.as_object_mut().unwrap().remove("createdAt").unwrap();
        story.server.set_status("GarageBucket", "web", "blog", status);
        world.garage.lose(&id);
        story.restart(&exposing()).await;
        assert!(ready(&story).starts_with("False/BucketLost"), "{}", ready(&story));
        assert_eq!(story.ingress().or(story.route()), None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_route_goes_as_soon_as_another_object_gets_its_alias() {
    let world = World::new();
    let mut story = expose(&world, by_route(), "www.example.org").await;
    after(&mut story, 60).await;
    world.garage.lose(&world.only().await.id);
    assert!(add_stranger(&mut story).await.starts_with("True/"));
    assert_eq!(story.route(), None);
}

#[tokio::test(start_paused = true)]
async fn a_deleted_site_goes_offline_while_its_objects_hold_the_deletion() {
    let mut redirecting = by_route();
    redirecting["redirectHostnames"] = json!(["example.org"]);
    for (exposure, children) in [(by_ingress(), 1), (redirecting, 2)] {
        let world = World::new();
        let mut story = expose(&world, exposure, "blog.site.test").await;
        let count = |story: &Story| {
            story.server.list("Ingress", "web").len() + story.server.list("HTTPRoute", "web").len()
        };
        assert_eq!(count(&story), children);
        world.garage.set_content(&world.only().await.id, 1, 1);
        delete(&story);
        story.settle().await;
        assert!(
            ready(&story).starts_with("False/BucketNotEmpty"),
            "{}",
            ready(&story)
        );
        assert_eq!((count(&story), story.says().as_str()), (0, "–"));
        assert_eq!(
            writes(story.restart(&exposing()).await),
            ["EVENT Warning SiteOffline"]
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_kept_child_goes_when_a_new_root_domain_gives_its_host_another_meaning() {
    // Under the second root domain, the host means the free alias `blog.site.test`. The bare alias means the same as before.
    for (hostnames, stays) in [
        (json!(["blog.site.test"]), false),
        (json!(["blog", "blog.site.test"]), false),
        (json!(["blog"]), true),
    ] {
        let world = World::new();
        let mut story = expose(&world, by_ingress(), "blog.site.test").await;
        story.edit(json!({"spec": {"websiteExposure": {"hostnames": hostnames}}}));
        story.settle().await;
        story.edit(json!({"spec": {"websiteExposure": {"hostnames": ["typo.example.org"]}}}));
        story.settle().await;
        assert!(story.says().contains("goes on serving"), "{}", story.says());
        let change = json!({"spec": {"webApi": {"rootDomain": ".pages.test"}}});
        story.server.edit("GarageCluster", "web", "garage", change);
        story.settle().await;
        assert_eq!(story.ingress().is_some(), stays, "{hostnames}: {}", story.says());
    }
}

#[tokio::test(start_paused = true)]
async fn the_child_of_a_lost_bucket_goes_even_if_the_spec_names_both_kinds() {
    for exposure in [by_ingress(), by_route()] {
        let world = World::new();
        let mut story = expose(&world, exposure, "blog.site.test").await;
        let both = json!({"ingress": {}, "gateway": by_route()["gateway"]});
        story.edit(json!({"spec": {"websiteExposure": both}}));
        story.settle().await;
        assert!(story.ingress().or(story.route()).is_some(), "{}", story.says());
        world.garage.lose(&world.only().await.id);
        after(&mut story, 340).await;
        assert_eq!(story.ingress().or(story.route()), None);
        assert!(
            story.says().contains("both ingress and gateway"),
            "{}",
            story.says()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_alias_passes_on_at_once_unless_a_late_proxy_would_serve_its_heir_wrongly() {
    let mut login = by_ingress();
    login["ingress"]["annotations"] = json!({"example.org/login": "staff"});
    for (mut exposure, is_first, seconds) in [
        (by_ingress(), true, 0..5),
        (by_ingress(), false, 0..5),
        (login, true, 30..38),
        (by_route(), true, 30..38),
    ] {
        let world = World::new();
        let mut story = expose(&world, by_ingress(), "blog.site.test").await;
        exposure["backendRef"] = json!({"name": "garage", "port": 3902});
        let mut heir = blog_with(json!({"globalAlias": "blog", "websiteExposure": exposure}));
        heir["metadata"]["name"] = json!("heir");
        if is_first {
            put(&story.server, heir.clone());
        }
        after(&mut story, 60).await;
        story.edit(json!({"spec": {"globalAlias": "weblog", "websiteExposure": {"hostnames": null}}}));
        if !is_first {
            after(&mut story, 5).await;
            put(&story.server, heir);
        }
        let begun = tokio::time::Instant::now();
        eventually(&story.server, "the heir", || {
            ready_of(story.server.get("GarageBucket", "web", "heir").as_ref())
                .starts_with("True/")
                .then_some(())
        })
        .await;
        assert!(
            seconds.contains(&begun.elapsed().as_secs()),
            "{exposure}: {:?}",
            begun.elapsed()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_deletion_hands_over_an_old_alias_even_if_another_finalizer_keeps_the_object() {
    let world = World::new();
    let mut story = expose(&world, by_ingress(), "blog.site.test").await;
    rename(&mut story, "weblog").await;
    assert!(add_stranger(&mut story).await.starts_with("False/AliasTaken"));
    story.edit(json!({"metadata": {"finalizers": ["routewright.dev/garage-bucket", "example.org/hold"]}}));
    delete(&story);
    after(&mut story, 2).await;
    assert_eq!(world.buckets().await, [["blog"]]);
}
