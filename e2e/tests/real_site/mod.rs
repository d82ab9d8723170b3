//! The manual's page on a real site, on the cluster of `cargo demo --keep`: Garage, Traefik, rclone and curl.

mod clients;
mod deploys;
pub(crate) mod recipes;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use routewright_e2e::base::env::repository;
use routewright_e2e::base::{net, sh};
use routewright_e2e::pages::steps::{self, FinishedStep, Step};
use routewright_e2e::tools::prebuilt::{Prebuilt, RCLONE};
use serde_json::{Value, json};

use crate::prebuilt::Demo;

const SEPARATOR: &str = "-- next step --";
const RENAMES: usize = 50;

fn read_page(name: &str) -> Vec<Step> {
    steps::parse(&std::fs::read_to_string(repository().join("docs/src/how-to").join(name)).unwrap())
}

/// Runs the steps in one shell, and checks what the page says that they print.
fn follow(demo: &Demo, steps: &[Step]) {
    let rclone = Prebuilt::open().unwrap().fetch(RCLONE).unwrap();
    let mut script = format!(
        "source {}\nPATH={}/bin:$PATH\ncd \"${{KUBECONFIG%/*}}\"\n",
        demo.read_after("source "),
        rclone.display()
    );
    for step in steps {
        script += &format!("{}\necho; echo '{SEPARATOR}'\n", step.commands.join("\n"));
    }
    let mut shell = sh::command("bash", ["-euo", "pipefail", "-c", &script]);
    shell.env("no_proxy", "*").env_remove("AWS_CA_BUNDLE");
    let printed = sh::run(shell).unwrap_or_else(|error| {
        panic!(
            "{error}\n{}",
            demo.kubectl("get gb,gk,httproute,gateway -A -o yaml")
        )
    });
    for (step, output) in steps.iter().cloned().zip(printed.split(SEPARATOR)) {
        let finished = FinishedStep {
            step,
            outputs: vec![output.to_owned()],
        };
        assert_eq!(finished.find_broken_promise(), None, "{output}");
    }
}

fn read(demo: &Demo, object: &str, path: &str) -> String {
    demo.kubectl(&format!("-n demo get {object} -o jsonpath={{{path}}}"))
}

fn patch(demo: &Demo, spec: &Value) {
    demo.kubectl(&format!(
        "-n demo patch garagebucket site --type=merge -p {}",
        json!({"spec": spec})
    ));
}

#[test]
#[ignore = "needs programs from conda-forge, and builds Garage"]
fn the_page_leads_to_a_site_with_https_redirects_and_a_fallback() {
    let demo = Demo::keep("site", "--garage 2.5");
    follow(&demo, &read_page("https-site.md"));
    demo.expect(
        "translate --from-cluster",
        true,
        &["site-website-hosts", "url: https://www.example.com"],
    );
    demo.expect("status", true, &["✓ GarageBucket"]);
}

#[test]
#[ignore = "needs programs from conda-forge"]
fn garage_2_2_serves_the_site_without_its_rules_and_renames_show_no_other_page() {
    // Given the page's site on the demo's usual Garage, which keeps no rules
    let demo = Demo::keep("renames", "website");
    let page = read_page("https-site.md");
    let rules = page
        .iter()
        .position(|step| step.mentions("routingRules"))
        .unwrap();
    follow(&demo, &page[..rules]);
    demo.expect(
        "why -v garagebucket/demo/site",
        true,
        &[
            "! Service demo/garage",
            "Not checked from this machine",
            "Next step: Use a certificate",
        ],
    );
    patch(&demo, &json!({"website": {"fallbackDocument": "index.html"}}));
    demo.expect(
        "why -v garagebucket/demo/site",
        false,
        &["RulesNotKept", "upgrade Garage to 2.3"],
    );
    let plain = json!({"httpsRedirect": null, "parentRefs": [{"name": "site", "sectionName": "http"}]});
    patch(
        &demo,
        &json!({"website": {"fallbackDocument": null}, "websiteExposure": {"gateway": plain}}),
    );
    let gateway: SocketAddr = format!(
        "127.0.0.1:{}",
        read(&demo, "gateway site", ".spec.listeners[0].port")
    )
    .parse()
    .unwrap();
    let fetch = || match net::request_here(gateway, "GET", "/", &[("Host", "www.example.com")], &[]) {
        Ok(answer) if answer.status == 200 && answer.text().contains("Home") => Ok(()),
        answer => Err(format!(
            "{:?}",
            answer.map(|answer| (answer.status, answer.text()))
        )),
    };
    wait("the site without HTTPS", fetch);

    // And a second tenant with a page, who binds each old alias as soon as Garage lets it
    let admin = read(&demo, "garagecluster garage", ".spec.connectTo.adminApiEndpoint");
    let admin: SocketAddr = admin.trim_start_matches("http://").parse().unwrap();
    let token =
        demo.kubectl("-n demo get secret garage-admin-token -o go-template={{.data.token|base64decode}}");
    let stranger = read(&demo, "garagebucket hello", ".status.bucketId");
    let take = |alias: &String| {
        let body = json!({"bucketId": stranger, "globalAlias": alias}).to_string();
        let headers = [("Host", "garage"), ("Authorization", &format!("Bearer {token}"))];
        net::request_here(admin, "POST", "/v2/AddBucketAlias", &headers, body.as_bytes())
            .unwrap()
            .status
            == 200
    };

    // When the bucket is renamed under traffic, then every request gets its page, and every old alias is free in the end
    let is_over = AtomicBool::new(false);
    let answers = std::thread::scope(|scope| {
        let visitor = scope.spawn(|| {
            let ticks = (0..30_000).take_while(|_| !is_over.load(Ordering::Relaxed));
            Vec::from_iter(
                ticks
                    .inspect(|_| std::thread::sleep(Duration::from_millis(20)))
                    .map(|_| fetch()),
            )
        });
        let mut old = Vec::new();
        for number in 0..RENAMES {
            old.push(read(&demo, "garagebucket site", ".status.globalAlias"));
            patch(&demo, &json!({"globalAlias": format!("name-{number}")}));
            wait("the route's new host", || {
                old.retain(|alias| !take(alias));
                let host = read(
                    &demo,
                    "httproute site-website",
                    ".spec.rules[0].filters[0].urlRewrite.hostname",
                );
                host.starts_with(&format!("name-{number}."))
                    .then_some(())
                    .ok_or(host)
            });
        }
        wait("the release of the old aliases", || {
            old.retain(|alias| !take(alias));
            old.is_empty().then_some(()).ok_or(old.join(" "))
        });
        let taken = std::time::Instant::now();
        wait("traffic after the last release", || {
            (taken.elapsed().as_secs() >= 2)
                .then_some(())
                .ok_or(String::new())
        });
        is_over.store(true, Ordering::Relaxed);
        visitor.join().unwrap()
    });
    let failed: Vec<_> = answers
        .iter()
        .filter_map(|answer| answer.as_ref().err())
        .collect();
    println!(
        "{RENAMES} renames, {} requests, {} failed",
        answers.len(),
        failed.len()
    );
    assert!(failed.is_empty() && answers.len() > 1000, "{failed:?}");
}

fn wait(what: &str, probe: impl FnMut() -> Result<(), String>) {
    sh::wait_for(what, Duration::from_secs(360), Duration::from_millis(200), probe).unwrap();
}
