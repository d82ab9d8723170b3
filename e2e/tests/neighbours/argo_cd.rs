//! Argo CD with the shipped health checks: the health of each kind, and the life of a protected route and of a site.

use std::fs;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use routewright_e2e::base::net::request_here;
use routewright_e2e::base::sh;
use routewright_e2e::install::garage::WEB;
use routewright_e2e::install::neighbours::argo_cd::ArgoCd;
use routewright_e2e::install::neighbours::{APPLICATION, Platform, ROOT_DOMAIN};
use serde_json::{Value, json};

use super::{BREAKABLE, TURN, build_values, kubectl, locate_chart, until};

const HOST: &str = "shop.example.org";
const PAGE: &str = "the page";
const OBJECTS: usize = 100;

fn await_health(argo: &ArgoCd<'_>, health: &str) {
    argo.await_status(health, |status| status["health"]["status"] == health)
        .unwrap();
}

/// Whether each object of our groups has its health: that of a broken one, or else Healthy.
fn has_health(status: &Value, is_broken: bool) -> bool {
    let groups = ["garage.rajsingh.info", "tyk.tyk.io", "routewright.dev"];
    let resources = status["resources"].as_array().into_iter().flatten();
    let ours: Vec<_> = resources
        .filter(|one| groups.iter().any(|group| one["group"] == *group))
        .collect();
    let is_right = |one: &&Value| {
        let row = BREAKABLE
            .iter()
            .find(|(_, name, _)| is_broken && one["name"] == *name);
        one["health"]["status"] == row.map_or("Healthy", |(.., health)| health)
    };
    ours.len() > BREAKABLE.len() && ours.iter().all(is_right)
}

#[tokio::test]
#[ignore = "needs micromamba or pip"]
async fn argo_cd_knows_the_health_of_each_kind() {
    let _turn = TURN.lock().await;
    let mut platform = Platform::start().await.unwrap();
    platform.start_operator().unwrap();
    let argo = ArgoCd::start(&platform.plane).unwrap();
    sh::run(sh::command(
        "cp",
        [
            "-r".as_ref(),
            locate_chart().join(".").as_path(),
            argo.repository(),
        ],
    ))
    .unwrap();
    for is_broken in [false, true, false] {
        fs::write(
            argo.repository().join("values.yaml"),
            build_values(&platform, is_broken).to_string(),
        )
        .unwrap();
        argo.sync().unwrap();
        let what = format!("the health of each object (broken: {is_broken})");
        argo.await_status(&what, |status| has_health(status, is_broken))
            .unwrap();
    }
    // The checks have joined the settings that Argo CD had.
    assert!(
        kubectl(&platform, "-n argocd get configmap argocd-cm -o yaml").contains("resourceTrackingMethod")
    );
}

fn build_site(platform: &Platform, alias: &str) -> Value {
    let exposure = json!({"gateway": {"parentRefs": [{"name": "public"}]},
        "backendRef": {"name": "garage", "port": platform.garage.address(WEB).port()}});
    json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageBucket", "metadata": {"name": "site"},
        "spec": {"clusterRef": {"name": "garage"}, "globalAlias": alias, "deletionPolicy": "Retain",
            "website": {"enabled": true}, "websiteExposure": exposure}})
}

/// Returns a route with its filter, policy and key, and a site. `name` is that of the route and the filter, and the site's alias.
fn build_shop(platform: &Platform, name: &str) -> Value {
    let filter = json!({"type": "ExtensionRef", "extensionRef": {"group": "routewright.dev", "kind": "AuthenticationFilter", "name": name}});
    // Argo CD compares a route with the defaults that the API server adds.
    let parent = json!({"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "public"});
    let backend =
        json!({"group": "", "kind": "Service", "name": "web", "port": platform.application, "weight": 1});
    let rule = json!({"matches": [{"path": {"type": "PathPrefix", "value": "/"}}], "filters": [filter], "backendRefs": [backend]});
    json!({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "routewright.dev/v1alpha1", "kind": "AuthenticationFilter", "metadata": {"name": name}, "spec": {"apiKey": {}}},
        {"apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": {"name": name},
            "spec": {"parentRefs": [parent], "hostnames": [HOST], "rules": [rule]}},
        {"apiVersion": "tyk.tyk.io/v1alpha1", "kind": "SecurityPolicy", "metadata": {"name": "customers"},
            "spec": {"access_rights_array": [{"kind": "HTTPRoute", "name": name}]}},
        {"apiVersion": "tyk.tyk.io/v1alpha1", "kind": "TykSession", "metadata": {"name": "ada"},
            "spec": {"policies": [{"name": "customers"}]}},
        build_site(platform, name),
    ]})
}

/// Returns the status and the body of a GET.
fn ask(tyk: SocketAddr, host: &str, key: Option<&str>) -> (u16, String) {
    let headers: Vec<_> = [("Host", host)]
        .into_iter()
        .chain(key.map(|key| ("Authorization", key)))
        .collect();
    let answer = request_here(tyk, "GET", "/", &headers, b"").unwrap();
    (answer.status, answer.text())
}

#[track_caller]
fn await_answer(tyk: SocketAddr, host: &str, key: Option<&str>, (status, part): (u16, &str)) {
    until(&format!("{status} from {host}"), || {
        let answer = ask(tyk, host, key);
        (answer.0 == status && answer.1.contains(part))
            .then_some(())
            .ok_or(format!("{answer:?}"))
    });
}

#[tokio::test]
#[ignore = "needs micromamba or pip"]
async fn argo_cd_syncs_renames_and_prunes_a_protected_route_and_a_site() {
    let _turn = TURN.lock().await;
    let mut platform = Platform::start().await.unwrap();
    platform.start_operator().unwrap();
    let (argo, tyk) = (ArgoCd::start(&platform.plane).unwrap(), platform.tyk.public);
    let file = argo.repository().join("shop.json");
    // Given a client without a key, which asks all the time
    let is_over = Arc::new(AtomicBool::new(false));
    let stop = Arc::clone(&is_over);
    let stranger = std::thread::spawn(move || {
        let mut statuses = Vec::new();
        while !stop.load(Ordering::Relaxed) {
            statuses.push(ask(tyk, HOST, None).0);
            std::thread::sleep(Duration::from_millis(20));
        }
        statuses
    });

    // When Argo CD has synced both and calls them healthy, then the key opens the route and the site serves
    fs::write(&file, build_shop(&platform, "first").to_string()).unwrap();
    argo.sync().unwrap();
    await_health(&argo, "Healthy");
    let key = kubectl(
        &platform,
        "get secret ada-tyk-key -o go-template={{.data.token|base64decode}}",
    );
    let key = Some(key.trim());
    assert_eq!(ask(tyk, HOST, key), (200, APPLICATION.to_owned()));
    platform.garage.put_page("first", PAGE).await.unwrap();
    let [first, second] = ["first", "second"].map(|alias| format!("{alias}{ROOT_DOMAIN}"));
    assert_eq!(ask(tyk, &first, None), (200, PAGE.to_owned()));

    // When a commit renames route, filter and site, then the same key and the same page work under the new names
    fs::write(&file, build_shop(&platform, "second").to_string()).unwrap();
    argo.sync().unwrap();
    await_health(&argo, "Healthy");
    await_answer(tyk, HOST, key, (200, APPLICATION));
    await_answer(tyk, &second, None, (200, PAGE));
    await_answer(tyk, &first, None, (404, ""));
    let left = kubectl(&platform, "get httproutes,authenticationfilters -o name");
    assert!(!left.contains("first"), "{left}");

    // When a commit removes everything, then Argo CD prunes it, and only the retained bucket stays
    fs::write(
        &file,
        json!({"apiVersion": "v1", "kind": "List", "items": []}).to_string(),
    )
    .unwrap();
    argo.sync().unwrap();
    until("the end of all objects", || {
        let left = kubectl(
            &platform,
            "get httproutes,authenticationfilters,securitypolicies,tyksessions,garagebuckets -o name",
        );
        left.trim().is_empty().then_some(()).ok_or(left)
    });
    assert_eq!([ask(tyk, HOST, key).0, ask(tyk, &second, None).0], [404, 404]);
    platform.garage.bucket_id("second").await.unwrap();

    // And the client without a key was refused, and never got through
    is_over.store(true, Ordering::Relaxed);
    let statuses = stranger.join().unwrap();
    let passed = statuses
        .iter()
        .filter(|status| ![401, 404, 500].contains(status))
        .count();
    sh::say(format!(
        "{passed} of {} requests without a key were not refused",
        statuses.len()
    ));
    assert!(passed == 0 && statuses.contains(&401), "{statuses:?}");
}

/// Asks for the page while `work` runs, and prints the number of failed requests.
fn count_failures(tyk: SocketAddr, host: &str, work: impl FnOnce() + Send) {
    let (mut requests, mut failures, mut outage) = (0, 0, Duration::ZERO);
    std::thread::scope(|scope| {
        let job = scope.spawn(work);
        while !job.is_finished() {
            let begun = Instant::now();
            let (status, text) = ask(tyk, host, None);
            std::thread::sleep(Duration::from_millis(20));
            requests += 1;
            if status == 200 {
                assert_eq!(text, PAGE);
            } else {
                failures += 1;
                outage += begun.elapsed();
            }
        }
    });
    sh::say(format!(
        "the rename failed {failures} of {requests} requests, for {outage:.1?}"
    ));
    assert!(outage < Duration::from_secs(30), "the site waited for a timer");
}

#[tokio::test]
#[ignore = "needs micromamba or pip"]
async fn argo_cd_renames_a_bucket_with_empty_on_delete_and_every_object_stays() {
    let _turn = TURN.lock().await;
    let mut platform = Platform::start().await.unwrap();
    platform.start_operator().unwrap();
    let (argo, tyk) = (ArgoCd::start(&platform.plane).unwrap(), platform.tyk.public);
    let (garage, host) = (&platform.garage, format!("blog{ROOT_DOMAIN}"));
    // Given a site whose deletion would destroy its objects
    let file = argo.repository().join("site.json");
    let mut site = build_site(&platform, "blog");
    site["spec"]["deletionPolicy"] = json!("Delete");
    site["spec"]["emptyOnDelete"] = json!(true);
    fs::write(&file, site.to_string()).unwrap();
    argo.sync().unwrap();
    await_health(&argo, "Healthy");
    assert!(!kubectl(&platform, "get garagebucket site -o yaml").contains("has no effect"));
    let id = garage.bucket_id("blog").await.unwrap();
    let key = garage.create_key("author").await.unwrap();
    garage.allow(&id, &key).await.unwrap();
    garage.put_page("blog", PAGE).await.unwrap();
    let names: Vec<_> = (0..OBJECTS).map(|number| format!("posts/{number}")).collect();
    for name in &names {
        garage.put("blog", name, &key, name.as_bytes()).await.unwrap();
    }

    // When one commit changes the name and adds the id
    site["metadata"]["name"] = json!("journal");
    site["spec"]["bucketId"] = json!(id);
    fs::write(&file, site.to_string()).unwrap();
    count_failures(tyk, &host, || {
        argo.sync().unwrap();
        await_health(&argo, "Healthy");
        await_answer(tyk, &host, None, (200, PAGE));
    });

    // Then only the new object is left, and its site serves every object
    let left = kubectl(
        &platform,
        "get garagebuckets,httproutes -o jsonpath={.items[*].metadata.name}",
    );
    assert_eq!(left.trim(), "journal journal-website");
    assert_eq!(garage.bucket_id("blog").await.unwrap(), id);
    for name in names {
        let answer = request_here(tyk, "GET", &format!("/{name}"), &[("Host", &host)], b"").unwrap();
        assert_eq!(answer.text(), name);
    }
}
