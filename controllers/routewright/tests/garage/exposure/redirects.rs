//! The public URL of a website, and the routes that redirect other hostnames and plain HTTP.

use routewright::app::Options;
use routewright_garage::facts::guards::Guards;
use serde_json::{Value, json};

use super::switches::{accept, change, list_routes};
use crate::support::*;

const HOSTS: &str = "blog-website-hosts";
const HTTPS: &str = "blog-website-https";

fn whole_site() -> Value {
    json!({"hostnames": ["www.shop.test"], "redirectHostnames": ["shop.test"], "gateway": {
        "parentRefs": [{"name": "public", "sectionName": "https"}],
        "httpsRedirect": {"parentRefs": [{"name": "public", "sectionName": "http"}]},
    }})
}

pub(super) async fn serve_whole_site() -> Story {
    let mut story = Story::exposed(whole_site()).await;
    for name in ["blog-website", HOSTS, HTTPS] {
        accept(&mut story, name).await;
    }
    story
}

#[tokio::test(start_paused = true)]
async fn a_served_redirect_to_https_moves_only_to_a_listener_that_has_accepted_a_probe() {
    let mut story = serve_whole_site().await;
    let before = story.server.get("HTTPRoute", "web", HTTPS);
    for parent in [
        json!({"name": "pubilc"}),
        json!({"name": "public", "sectionName": "plain"}),
    ] {
        change(
            &mut story,
            json!({"gateway": {"httpsRedirect": {"parentRefs": [parent]}}}),
        )
        .await;
        assert!(
            story
                .says()
                .starts_with("False/NotReady: HTTPRoute web/blog-website-probe"),
            "{}",
            story.says()
        );
        assert_eq!(story.server.get("HTTPRoute", "web", HTTPS), before);
    }
    assert_eq!(
        accept(&mut story, "blog-website-probe").await[..2],
        [
            "APPLY httproutes blog-website-https -> 200",
            "DELETE httproutes blog-website-probe -> 200"
        ]
    );
    accept(&mut story, HTTPS).await;
    assert_eq!(story.says(), "True/Exposed: HTTPRoute web/blog-website");
}

#[tokio::test(start_paused = true)]
async fn a_site_is_exposed_only_once_its_redirects_are_served() {
    let mut story = Story::exposed(whole_site()).await;
    let describe = |name| {
        let spec = &story.server.get("HTTPRoute", "web", name).unwrap()["spec"];
        json!([
            spec["hostnames"],
            spec["parentRefs"][0]["sectionName"],
            spec["rules"][0]["filters"][0]["requestRedirect"]
        ])
    };
    assert_eq!(
        describe(HOSTS),
        json!([["shop.test"], null, {"hostname": "www.shop.test", "scheme": "https", "statusCode": 301}])
    );
    assert_eq!(
        describe(HTTPS),
        json!([["www.shop.test"], "http", {"scheme": "https", "statusCode": 301}])
    );
    assert_eq!(story.block()["url"], "https://www.shop.test");
    assert_eq!(story.block()["redirectHostnames"], json!(["shop.test"]));
    for name in ["blog-website", HOSTS, HTTPS] {
        let waiting = format!("False/NotReady: HTTPRoute web/{name}: ");
        assert!(story.says().starts_with(&waiting), "{}", story.says());
        accept(&mut story, name).await;
    }
    assert_eq!(story.says(), "True/Exposed: HTTPRoute web/blog-website");
    assert_eq!(story.restart(&both()).await, NOTHING);
}

#[tokio::test(start_paused = true)]
async fn a_redirect_goes_with_its_field_or_its_website_also_while_no_operator_runs() {
    for (change, left) in [
        (
            json!({"websiteExposure": {"redirectHostnames": null}}),
            vec!["blog-website", HTTPS],
        ),
        (
            json!({"websiteExposure": {"gateway": {"httpsRedirect": null}}}),
            vec!["blog-website", HOSTS],
        ),
        (
            json!({"websiteExposure": {"redirectHostnames": null, "gateway": null, "ingress": {}, "hostnames": null}}),
            vec![],
        ),
        (json!({"websiteExposure": null}), vec![]),
        (json!({"website": {"enabled": false}}), vec![]),
    ] {
        let mut story = Story::exposed(whole_site()).await;
        story.stop().await;
        story.edit(json!({"spec": change}));
        story.restart(&both()).await;
        assert_eq!(list_routes(&story), left, "{change}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_redirect_that_cannot_work_or_is_not_allowed_names_its_field_and_makes_no_route() {
    let mut guarded = Options {
        guards: Guards::default(),
        ..both()
    };
    guarded.guards.hostname_suffixes = vec!["shop.test".into(), "site.test".into()];
    for (field, value, words) in [
        (
            "redirectHostnames",
            json!(["bank.test"]),
            "redirectHostnames[0] \"bank.test\" is not allowed here",
        ),
        (
            "redirectHostnames",
            json!(["shop.test", "www.shop.test"]),
            "redirectHostnames[1] \"www.shop.test\" serves the website",
        ),
        (
            "redirectHostnames",
            json!(["shop.test", "shop.test"]),
            "redirectHostnames[1] \"shop.test\" is listed twice",
        ),
        ("scheme", json!("http"), "scheme is http, but"),
        (
            "gateway",
            json!({"parentRefs": [{"name": "public", "port": 80}], "httpsRedirect": {"parentRefs": [{"name": "public", "port": 443}]}}),
            "HTTPS would redirect to itself",
        ),
        (
            "gateway",
            json!({"parentRefs": [{"name": "public"}], "httpsRedirect": {"parentRefs": [{"name": "public", "port": 80}]}}),
            "httpsRedirect.parentRefs[0] may share listeners of Gateway web/public",
        ),
        (
            "gateway",
            json!({"parentRefs": [{"name": "public", "port": 80}], "httpsRedirect": {"parentRefs": [{"name": "public", "sectionName": "http"}]}}),
            "both by sectionName or both by port",
        ),
    ] {
        let mut exposure = whole_site();
        exposure[field] = value;
        let story = Story::begin(true, &guarded, [cluster(), bucket(exposure)]).await;
        assert!(
            story.says().starts_with("False/ReconcileFailed") && story.says().contains(words),
            "{}",
            story.says()
        );
        assert!(list_routes(&story).is_empty());
    }
    let story = Story::exposed(json!({"redirectHostnames": ["shop.test"], "ingress": {}})).await;
    assert!(
        story
            .says()
            .contains("redirectHostnames is not possible with an Ingress"),
        "{}",
        story.says()
    );
}

#[tokio::test(start_paused = true)]
async fn a_refused_site_names_its_redirects_and_loses_them_with_its_route() {
    let mut story = Story::exposed(whole_site()).await;
    story.edit(json!({"spec": {"websiteExposure": {"scheme": "http"}}}));
    story.settle().await;
    assert!(
        story.says().ends_with("goes on serving www.shop.test, shop.test"),
        "{}",
        story.says()
    );
    story.server.delete("HTTPRoute", "web", "blog-website");
    story.settle().await;
    assert!(list_routes(&story).is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_redirect_that_keeps_the_scheme_stays_on_the_listener_of_the_site() {
    let gateway = json!({"parentRefs": [{"name": "public", "sectionName": "front"}]});
    let story = Story::exposed(json!({"redirectHostnames": ["shop.test"], "gateway": gateway})).await;
    let route = story.server.get("HTTPRoute", "web", HOSTS).unwrap();
    assert_eq!(route["spec"]["parentRefs"][0]["sectionName"], "front");
}

#[tokio::test(start_paused = true)]
async fn the_url_has_the_scheme_that_the_spec_shows() {
    let on = |port: u16| json!([{"name": "public", "port": port}]);
    for (exposure, url) in [
        (by_ingress(), "http://blog.site.test"),
        (
            json!({"ingress": {"tlsSecretName": "tls"}}),
            "https://blog.site.test",
        ),
        (
            json!({"ingress": {}, "scheme": "https"}),
            "https://blog.site.test",
        ),
        (by_route(), "http://blog.site.test"),
        (
            json!({"gateway": {"parentRefs": [{"name": "public", "sectionName": "https"}]}}),
            "https://blog.site.test",
        ),
        (
            json!({"gateway": {"parentRefs": on(443)}}),
            "https://blog.site.test",
        ),
        (
            json!({"gateway": {"parentRefs": on(8443), "httpsRedirect": {"parentRefs": on(80), "port": 8443}}}),
            "https://blog.site.test:8443",
        ),
    ] {
        assert_eq!(Story::exposed(exposure).await.block()["url"], url);
    }
}

#[tokio::test(start_paused = true)]
async fn a_hostname_that_an_older_bucket_redirects_is_reported_as_shared() {
    let mut story = Story::exposed(whole_site()).await;
    let mut other =
        bucket(json!({"hostnames": ["shop.test"], "gateway": {"parentRefs": [{"name": "public"}]}}));
    other["metadata"]["name"] = json!("other");
    put(&story.server, other);
    story.settle().await;
    let (_, _, message) = condition(&story.server, "other").unwrap();
    assert!(
        message.contains("shop.test is also exposed by GarageBucket web/blog"),
        "{message}"
    );
}

#[tokio::test(start_paused = true)]
async fn both_redirects_take_the_status_code_of_the_spec() {
    let mut exposure = whole_site();
    exposure["redirectStatusCode"] = json!(302);
    let story = Story::exposed(exposure).await;
    for name in [HOSTS, HTTPS] {
        let route = story.server.get("HTTPRoute", "web", name).unwrap();
        assert_eq!(
            route["spec"]["rules"][0]["filters"][0]["requestRedirect"]["statusCode"],
            302
        );
    }
}
