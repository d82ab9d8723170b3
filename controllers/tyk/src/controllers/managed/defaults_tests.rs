//! The planned objects with a mirror, another domain, two IP families and a receiver's credential.

use reconcile_kit::{Child, ChildPlan, Plan};
use serde_json::{Value, json};

use super::{
    children::Blueprint,
    credentials::{Credentials, Seed},
    defaults::{ImageSource, PlaneDefaults},
    metadata::Names,
    plan_tests::{find, plane},
    redis_run::RedisRuns,
    service::build_service,
    telemetry::list_credential_variables,
};
use crate::objects::{Key, OperatorContext};

const TYK: &str = "Deployment public-tyk";
const REDIS: &str = "Deployment public-tyk-redis";

fn plan_with(
    registry: Option<&str>,
    settings: Value,
    live_redis: Option<&Child>,
    redis_lacks_image: bool,
) -> Vec<ChildPlan> {
    let blueprint = Blueprint {
        gateway: &Key::new("web", "public"),
        plane: &plane(settings),
        credentials: &Credentials::choose(&Seed::generate(), "uid", None).unwrap(),
        redis_runs: RedisRuns::default(),
        live_secret: None,
        live_redis,
        live_tyk: None,
        live_service: None,
        redis_lacks_image,
        defaults: &PlaneDefaults {
            search_domain: Some("corp.test".to_owned()),
            dns_service: Some([10, 96, 0, 10].into()),
            images: ImageSource::new(registry, registry.map(|_| "pull".to_owned()).as_slice()).unwrap(),
        },
        operator_namespace: None,
    };
    blueprint.add_children(Plan::new(())).children
}

fn find_pod(plan: &[ChildPlan], deployment: &str) -> Value {
    find(plan, deployment).body["spec"]["template"]["spec"].take()
}

#[test]
fn a_mirror_serves_the_default_images_and_adds_its_pull_secret() {
    let plan = plan_with(Some("mirror.test/hub/"), json!({}), None, false);
    for (deployment, start) in [
        (TYK, "mirror.test/hub/tykio/"),
        (REDIS, "mirror.test/hub/valkey/"),
    ] {
        let pod = find_pod(&plan, deployment);
        assert!(
            pod["containers"][0]["image"].as_str().unwrap().starts_with(start),
            "{pod}"
        );
        assert_eq!(pod["imagePullSecrets"], json!([{"name": "pull"}]));
    }
    let secrets = json!([{"name": "pull"}, {"name": "own"}]);
    let given = json!({"image": "docker.io/own/tyk:1", "pod": {"imagePullSecrets": secrets}});
    let pod = find_pod(&plan_with(Some("mirror.test"), given, None, false), TYK);
    assert_eq!(pod["containers"][0]["image"], "docker.io/own/tyk:1");
    assert_eq!(pod["imagePullSecrets"], secrets);
    assert!(ImageSource::new(Some("https://mirror.test"), &[]).is_err());
    assert!(ImageSource::new(None, &["No name".to_owned()]).is_err());
}

#[test]
fn another_mirror_restarts_only_a_redis_that_lacks_its_image() {
    for (old, new) in [
        (None, Some("b.test")),
        (Some("a.test"), Some("b.test")),
        (Some("a.test"), None),
    ] {
        let first = find(&plan_with(old, json!({}), None, false), REDIS);
        let live = json!({"metadata": {"annotations": first.annotations}, "spec": first.body["spec"]});
        let live = Child::from_value(live).unwrap();
        for (lacks_image, wanted) in [(false, old), (true, new)] {
            let planned = plan_with(new, json!({}), Some(&live), lacks_image);
            let wanted = plan_with(wanted, json!({}), None, false);
            assert_eq!(find_pod(&planned, REDIS), find_pod(&wanted, REDIS));
            assert_eq!(
                find(&planned, REDIS).annotations,
                find(&wanted, REDIS).annotations
            );
        }
    }
}

#[test]
fn tyk_searches_only_the_clusters_domains_unless_the_context_names_others() {
    let default = json!({"name": "LOCALDOMAIN", "value": "web.svc.corp.test svc.corp.test corp.test"});
    let own = json!({"name": "LOCALDOMAIN", "value": "home.test"});
    for (settings, wanted) in [(json!({}), &default), (json!({"env": [own]}), &own)] {
        let pod = find_pod(&plan_with(None, settings, None, false), TYK);
        let env = pod["containers"][0]["env"].as_array().unwrap().iter();
        assert_eq!(
            Vec::from_iter(env.filter(|one| one["name"] == "LOCALDOMAIN")),
            [wanted]
        );
    }
}

#[test]
fn only_the_pods_of_tyk_name_the_dns_service() {
    let plan = plan_with(None, json!({}), None, false);
    let tyk = find_pod(&plan, TYK);
    assert_eq!(tyk["dnsPolicy"], "None");
    assert_eq!(tyk["dnsConfig"]["nameservers"], json!(["10.96.0.10"]));
    assert_eq!(
        tyk["dnsConfig"]["searches"],
        json!(["web.svc.corp.test", "svc.corp.test", "corp.test"])
    );
    assert_eq!(find_pod(&plan, REDIS)["dnsPolicy"], Value::Null);
}

#[test]
fn a_new_service_has_both_families_unless_a_setting_names_one() {
    let (both, one) = (Some("PreferDualStack"), Some("SingleStack"));
    for (service, live, wanted) in [
        (json!({}), None, both),
        (json!({}), both, both),
        (json!({}), one, None),
        (json!({"ipFamilyPolicy": both}), one, both),
        (json!({"ipFamilies": ["IPv6"]}), None, one),
        (json!({"loadBalancerSourceRanges": ["192.0.2.0/24"]}), both, one),
        (
            json!({"loadBalancerSourceRanges": ["192.0.2.0/24", "2001:db8::/32"]}),
            None,
            both,
        ),
    ] {
        let live = live.map(|policy| Child::from_value(json!({"spec": {"ipFamilyPolicy": policy}})).unwrap());
        let names = Names::of(&Key::new("web", "public"));
        let planned = build_service(&names, &plane(json!({"service": service})), live.as_ref());
        assert_eq!(planned["spec"]["ipFamilyPolicy"].as_str(), wanted, "{service}");
    }
}

#[test]
fn a_service_has_the_families_of_the_addresses_that_metallb_is_asked_for() {
    for (prefix, addresses, wanted) in [
        ("metallb.io", "192.0.2.10", "SingleStack"),
        ("metallb.universe.tf", "192.0.2.10", "SingleStack"),
        ("metallb.io", "192.0.2.10,2001:db8::1", "PreferDualStack"),
    ] {
        let mut plane = plane(json!({}));
        plane.infrastructure.annotations =
            [(format!("{prefix}/loadBalancerIPs"), addresses.to_owned())].into();
        let planned = build_service(&Names::of(&Key::new("web", "public")), &plane, None);
        assert_eq!(planned["spec"]["ipFamilyPolicy"], wanted, "{addresses}");
    }
}

#[test]
fn a_gateways_context_neither_redirects_the_receivers_credential_nor_chooses_a_secret() {
    let credential = json!({"secretName": "otlp", "header": "X-Key"});
    let class = plane(json!({"telemetry": {"endpoint": "http://ours", "credential": credential}})).settings;
    let sent = list_credential_variables(&class.telemetry);
    assert_eq!(sent[0]["valueFrom"]["secretKeyRef"]["name"], "otlp");
    assert_eq!(
        [&sent[1]["value"], &sent[2]["value"]],
        ["X-Key:$(OTLP_CREDENTIAL)"; 2]
    );
    for (telemetry, wanted) in [
        (json!({"tracePercent": 5}), &sent[..]),
        (json!({"credential": {"secretName": "other"}}), &sent[..]),
        (json!({"endpoint": "http://theirs"}), &[][..]),
        (
            json!({"endpoint": "http://theirs", "credential": credential}),
            &[][..],
        ),
    ] {
        let own = plane(json!({"telemetry": telemetry})).settings;
        assert_eq!(
            list_credential_variables(&class.override_with(&own).telemetry),
            wanted,
            "{telemetry}"
        );
        assert_eq!(own.class_only.is_empty(), telemetry.get("credential").is_none());
    }
}

#[test]
fn a_credential_needs_the_names_of_a_secret_and_of_a_header() {
    for credential in [
        json!({}),
        json!({"secretName": "a/b"}),
        json!({"secretName": "a", "header": "$(TYK_GW_SECRET)"}),
    ] {
        let context = json!({"metadata": {"name": "class"}, "spec": {"managed": {"telemetry": {"credential": credential}}}});
        assert_eq!(
            OperatorContext::decode(&context).unwrap().managed_problems.len(),
            1,
            "{credential}"
        );
    }
}
