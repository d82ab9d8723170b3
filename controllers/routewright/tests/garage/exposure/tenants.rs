//! Many tenants: the operator refuses and names a value that the installation does not allow, and reports two buckets that
//! share a hostname.

use routewright::app::Options;
use routewright_garage::facts::guards::Guards;
use serde_json::{Value, json};

use crate::support::*;

fn only(suffix: &str) -> Options {
    Options {
        guards: Guards {
            hostname_suffixes: vec![suffix.to_owned()],
            ..Guards::default()
        },
        ..both()
    }
}

#[tokio::test(start_paused = true)]
async fn a_hostname_that_is_not_allowed_makes_no_object() {
    for exposure in [by_ingress(), by_route()] {
        let mut story = Story::begin(true, &only("example.org"), [cluster(), bucket(exposure)]).await;
        assert_eq!(
            story.settle().await,
            [
                "APPLY garagebuckets/status blog -> 200",
                "EVENT Warning ReconcileFailed"
            ]
        );
        assert_eq!(
            story.says(),
            "False/ReconcileFailed: GarageBucket web/blog: spec.websiteExposure.hostnames is not set, and the default \
             hostname \"blog.site.test\" is not allowed here: use example.org or a name below"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_limit_that_comes_later_leaves_what_stands_and_says_so() {
    // given: a site that stands
    let mut story = Story::exposed(by_ingress()).await;
    assert_eq!(story.hosts(), ["blog.site.test"]);
    // when: the operator is started with a limit that the site does not keep
    assert_eq!(
        story.restart(&only("example.org")).await,
        [
            "APPLY garagebuckets/status blog -> 200",
            "EVENT Warning ReconcileFailed"
        ]
    );
    // then: it stands, and the message says what it serves
    assert_eq!(story.hosts(), ["blog.site.test"]);
    assert!(
        story
            .says()
            .ends_with("; until then Ingress web/blog-website goes on serving blog.site.test"),
        "{}",
        story.says()
    );
    // and: a limit that it keeps makes it whole again without a write to the object
    assert_eq!(
        story.restart(&only("site.test")).await,
        ["APPLY garagebuckets/status blog -> 200", "EVENT Normal Exposed"]
    );
}

#[tokio::test(start_paused = true)]
async fn an_annotation_that_is_not_allowed_is_refused_by_its_key() {
    let mut options = both();
    options.guards.ingress_annotation_prefixes = vec!["cert-manager.io/".into()];
    let mut exposure = by_ingress();
    exposure["ingress"]["annotations"] = json!({"nginx.ingress.kubernetes.io/server-snippet": "return 200;"});
    let mut story = Story::begin(true, &options, [cluster(), bucket(exposure)]).await;
    story.settle().await;
    assert!(story.ingress().is_none());
    assert!(
        story.says().contains(
            "spec.websiteExposure.ingress.annotations \"nginx.ingress.kubernetes.io/server-snippet\""
        ),
        "{}",
        story.says()
    );
    // An annotation that is allowed makes the object.
    let mut exposure = by_ingress();
    exposure["ingress"]["annotations"] = json!({"cert-manager.io/cluster-issuer": "public"});
    story.expose(exposure);
    story.settle().await;
    assert!(story.says().starts_with("True/Exposed"), "{}", story.says());
}

/// A bucket `web/shop` with an alias of its own, and this hostname.
fn shop(exposure: Value) -> Value {
    let mut shop = bucket(exposure);
    shop["metadata"]["name"] = json!("shop");
    shop["status"]["globalAlias"] = json!("shop");
    shop["status"]["bucketId"] = json!("b2");
    shop
}

fn listing(mut exposure: Value, host: &str) -> Value {
    exposure["hostnames"] = json!([host]);
    exposure
}

fn told(story: &Story) -> Vec<String> {
    let mut events = story.events();
    events.retain(|event| event.contains("HostnameShared"));
    events
}

#[tokio::test(start_paused = true)]
async fn a_bucket_of_another_namespace_is_not_named() {
    let shared = || listing(by_route(), "www.example.org");
    let mut elsewhere = shop(shared());
    elsewhere["metadata"]["namespace"] = json!("storage");
    elsewhere["metadata"]["name"] = json!("a-shop");
    let mut there = cluster();
    there["metadata"]["namespace"] = json!("storage");
    let mut story = Story::begin(true, &both(), [there, cluster(), elsewhere]).await;
    story.settle().await;
    put(&story.server, bucket(shared()));
    story.settle().await;
    let says = story.says();
    assert!(
        says.ends_with("; www.example.org is also exposed by an older GarageBucket of another namespace"),
        "{says}"
    );
    assert!(!says.contains("storage") && !told(&story).concat().contains("storage"));
}

/// The rewritten hostname of both is the same one; the object that Kubernetes made first has it first.
#[tokio::test(start_paused = true)]
async fn two_buckets_with_one_hostname_are_told_once_on_the_younger_one() {
    // given: two buckets, the older one (by name, as both are of one second) not exposed
    let shared = || listing(by_route(), "www.example.org");
    let mut story = Story::begin(true, &both(), [cluster(), bucket(Value::Null), shop(shared())]).await;
    story.settle().await;
    assert_eq!(told(&story), [""; 0]);
    // when: the older one is exposed under the hostname of the younger one
    story.expose(shared());
    story.settle().await;
    // then: the younger one has an event and says it, and the older one does not
    let text = "www.example.org is also exposed by GarageBucket web/blog, which is older";
    assert_eq!(told(&story), [format!("Warning HostnameShared: {text}")]);
    let (_, reason, message) = condition(&story.server, "shop").unwrap();
    assert_eq!(reason, "NotReady");
    assert!(message.ends_with(&format!("; {text}")), "{message}");
    assert!(!story.says().contains("also exposed"), "{}", story.says());
    // and: a restart writes nothing
    assert_eq!(story.restart(&both()).await, NOTHING);
    assert_eq!(told(&story).len(), 1);
    // and: when the older bucket is no longer exposed, the message disappears
    story.expose(Value::Null);
    story.settle().await;
    let (_, _, message) = condition(&story.server, "shop").unwrap();
    assert!(!message.contains("also exposed"), "{message}");
    assert_eq!(told(&story).len(), 1);
}

fn require_labels() -> Options {
    let mut options = both();
    options.guards.requires_hostname_labels = true;
    options
}

async fn set_label(story: &mut Story, suffix: &str, value: Option<&str>) {
    let labels = json!({format!("hostnames.routewright.dev/{suffix}"): value});
    (story.server).edit("Namespace", "", "web", json!({"metadata": {"labels": labels}}));
    story.settle().await;
}

#[tokio::test(start_paused = true)]
async fn the_labels_of_a_namespace_decide_its_hostnames_also_in_a_scoped_installation() {
    use reconcile_kit::cache::Scope;
    for scope in [Scope::All, Scope::Namespaces(vec!["web".into()])] {
        // A label on the bucket, which the tenant can write, allows nothing.
        let mut bucket = bucket(by_route());
        bucket["metadata"]["labels"] = json!({"hostnames.routewright.dev/site.test": "true"});
        let mut story = Story::begin(
            true,
            &Options {
                scope,
                ..require_labels()
            },
            [cluster(), bucket],
        )
        .await;
        story.settle().await;
        assert_eq!(
            story.says(),
            "False/ReconcileFailed: GarageBucket web/blog: spec.websiteExposure.hostnames is not set, and the default \
             hostname \"blog.site.test\" is not allowed here: ask an administrator for the label \
             hostnames.routewright.dev/<domain>=true on Namespace web"
        );
        assert!(story.route().is_none());
        let hosts = |story: &Story| story.route().unwrap()["spec"]["hostnames"].clone();
        set_label(&mut story, "site.test", Some("true")).await;
        assert_eq!(hosts(&story), json!(["blog.site.test"]));

        story.edit(json!({"spec": {"websiteExposure": {"hostnames": ["a.site.test", "www.bank.test"]}}}));
        story.settle().await;
        let refusal = "hostnames[1] \"www.bank.test\" is not allowed here: use site.test or a name below";
        assert!(story.says().contains(refusal), "{}", story.says());
        assert_eq!(hosts(&story), json!(["blog.site.test"]));
        set_label(&mut story, "bank.test", Some("true")).await;
        assert_eq!(hosts(&story), json!(["a.site.test", "www.bank.test"]));

        // A withdrawn label keeps the route, and a deleted route does not come back.
        set_label(&mut story, "bank.test", None).await;
        assert!(
            story
                .says()
                .ends_with("goes on serving a.site.test, www.bank.test"),
            "{}",
            story.says()
        );
        story.server.delete("HTTPRoute", "web", "blog-website");
        story.settle().await;
        assert!(story.route().is_none());
    }
}

#[tokio::test(start_paused = true)]
async fn a_label_cannot_widen_the_limit_of_the_installation() {
    let mut options = only("example.org");
    options.guards.requires_hostname_labels = true;
    let mut story = Story::begin(true, &options, [cluster(), bucket(by_ingress())]).await;
    set_label(&mut story, "site.test", Some("true")).await;
    assert!(story.says().contains("use example.org") && story.ingress().is_none());
}

#[tokio::test(start_paused = true)]
async fn without_the_right_on_namespaces_the_guard_allows_nothing_and_names_the_right() {
    let server = server(true);
    put(&server, cluster());
    put(&server, bucket(by_ingress()));
    let denials = ["list", "watch"].map(|verb| server.deny(OPERATOR, verb, "namespaces"));
    let mut story = Story::on(server, &require_labels()).await;
    set_label(&mut story, "site.test", Some("true")).await;
    story.pass(std::time::Duration::from_secs(20)).await;
    assert!(
        story
            .says()
            .ends_with("needs the right to list and watch namespaces"),
        "{}",
        story.says()
    );
    assert!(story.ingress().is_none());
    for denial in denials {
        story.server.undeny(denial);
    }
    story.pass(std::time::Duration::from_secs(120)).await;
    assert_eq!(story.hosts(), ["blog.site.test"]);
}

#[tokio::test(start_paused = true)]
async fn namespaces_are_watched_only_while_the_guard_is_on() {
    for (options, is_watched) in [(both(), false), (require_labels(), true)] {
        let mut story = Story::begin(true, &options, [cluster(), bucket(by_ingress())]).await;
        story.settle().await;
        let calls = story.pass(std::time::Duration::from_secs(900)).await;
        assert_eq!(calls.iter().any(|call| call.resource == "namespaces"), is_watched);
    }
}
