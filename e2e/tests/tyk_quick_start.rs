//! The guides for Tyk, command by command on an empty cluster. The stand-in takes the place of Tyk, unless `TYK_GATEWAY_BIN`
//! gives a gateway for the quick start, and `TYK_OSS_CHART` also names Tyk's chart for the guide for an existing Tyk.

use std::fs;

use routewright_e2e::base::env::repository;
use routewright_e2e::base::sh;
use routewright_e2e::install::operator::chart;
use routewright_e2e::pages::bare;
use routewright_e2e::pages::steps::{self, Step};
use routewright_e2e::tools::{Part, Tools};

fn read(page: &str) -> String {
    fs::read_to_string(repository().join("docs/src/tyk").join(page)).unwrap()
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn the_tyk_quick_start_leads_to_a_route_with_https_and_a_key() {
    let name = "the_tyk_quick_start_leads_to_a_route_with_https_and_a_key";
    bare::scenario(name, async |s| {
        // Given a cluster with nothing but images
        let page = read("quick-start.md");
        bare::load_operator(s.cluster, &page).await?;
        bare::load_for_managed(s.cluster).await?;
        assert_eq!(s.cluster.kubectl(["get", "crd", "-o", "name"])?, "");
        // When a reader follows the quick start, replaces its route with that of the README, and cleans up
        let mut session = steps::parse(&page);
        let clean_up = session.pop().unwrap();
        assert!(clean_up.mentions("helm uninstall"), "{clean_up:?}");
        let promised: Vec<String> = session.iter().flat_map(|step| step.promised.clone()).collect();
        session.extend([build_readme_step(), build_redirect_step(), clean_up]);
        // Then each step prints what its page promises
        bare::follow(s.cluster, &session).await?;
        for line in [r#" "path": "/orders","#, "401", "200", "403"] {
            let is_promised = promised.iter().any(|one| one == line);
            assert!(is_promised, "the page does not promise {line:?}");
        }
        // And nothing of the release is left
        let left = ["get", "clusterrole,clusterrolebinding,gatewayclass", "-o", "name"];
        let left = s.cluster.kubectl(left)?;
        assert!(
            !left.contains("routewright") && !left.contains("tyk-managed"),
            "{left}"
        );
        Ok(())
    })
    .await;
}

/// Creates the README's route as it is printed, and expects that it is accepted and serves only the key of the quick start.
fn build_readme_step() -> Step {
    let readme = fs::read_to_string(repository().join("README.md")).unwrap();
    let mut blocks = readme.split("```yaml\n").skip(1);
    let route = blocks.find(|block| block.starts_with("apiVersion: gateway.networking.k8s.io/"));
    let (route, _) = route.unwrap().split_once("```").unwrap();
    let wait = |condition: &str| {
        let status = format!(r#"{{.status.parents[0].conditions[?(@.type=="{condition}")].status}}"#);
        format!("kubectl -n shop wait httproute/shop --timeout=1m --for=jsonpath='{status}'=True")
    };
    Step {
        heading: "the route of the README".to_owned(),
        commands: vec![
            "kubectl -n shop delete httproute shop".to_owned(),
            format!("kubectl apply -f - <<'ROUTE'\n{route}ROUTE"),
            wait("Accepted"),
            wait("ResolvedRefs"),
            "kubectl -n shop wait tyksession/ada --for=condition=Ready --timeout=1m".to_owned(),
            r#"ask -H "Authorization: $key""#.to_owned(),
            "ask".to_owned(),
        ],
        promised: vec!["200".to_owned(), "401".to_owned()],
    }
}

/// Runs the commands of the redirect that the quick start recommends, and expects that the route still demands its key.
fn build_redirect_step() -> Step {
    let page = read("routes.md");
    let (_, section) = page.split_once("## Serve HTTPS, and redirect from HTTP").unwrap();
    let is_code = |line: &&str| line.starts_with("    ");
    let block = section
        .lines()
        .skip_while(|line| !is_code(line))
        .take_while(is_code);
    let accepted = "--for=jsonpath='{.status.parents[0].conditions[0].status}'=True";
    Step {
        heading: "the redirect to HTTPS".to_owned(),
        commands: vec![
            Vec::from_iter(block.map(|line| &line[4..])).join("\n"),
            format!("kubectl -n shop wait httproute/to-https --timeout=1m {accepted}"),
            r#"ask -H "Authorization: $key""#.to_owned(),
            "ask; kubectl -n shop delete httproute to-https".to_owned(),
        ],
        promised: vec!["200".to_owned(), "401".to_owned()],
    }
}

#[test]
fn the_quick_start_shows_its_gateway_as_the_sample_has_it() {
    let sample = fs::read_to_string(repository().join("samples/tyk-managed/gateway.yaml")).unwrap();
    let object = &sample[sample.find("apiVersion").unwrap()..];
    assert!(read("quick-start.md").contains(object), "{object}");
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn the_guide_for_an_existing_tyk_and_the_page_about_authentication_work() {
    let name = "the_guide_for_an_existing_tyk_and_the_page_about_authentication_work";
    bare::scenario(name, async |s| {
        // Given a cluster with nothing but images
        bare::load_operator(s.cluster, &read("quick-start.md")).await?;
        bare::load_for_tyk(s.cluster).await?;
        assert_eq!(s.cluster.kubectl(["get", "crd", "-o", "name"])?, "");
        // When a reader follows the guide, attaches authentication, and cleans up
        let start = steps::parse(&read("existing.md"));
        let [way @ .., delete_route, uninstall] = start.as_slice() else {
            panic!("the page has too few steps");
        };
        assert!(uninstall.mentions("helm uninstall"), "{uninstall:?}");
        let authentication = steps::parse(&read("definitions.md"));
        let checks = [
            Step::of_command(
                r"kubectl -n shop get httproute shop -o jsonpath='{.metadata.annotations.routewright\.dev/tyk-apis}'",
            ),
            delete_route.clone(),
            Step::of_command(r#"for _ in $(seq 60); do if [ "$(ask)" = 404 ]; then break; fi; sleep 1; done; ask"#),
            uninstall.clone(),
        ];
        // Then each step prints what its page promises
        let finished = bare::follow(s.cluster, &[way, &authentication, &checks].concat()).await?;
        let promised = |steps: &[Step]| -> Vec<String> {
            steps.iter().flat_map(|step| step.promised.clone()).collect()
        };
        let of_start = promised(way);
        assert!(of_start.len() >= 5, "found only {of_start:?}");
        assert!(of_start.iter().any(|line| line.contains("\"/orders\"")), "{of_start:?}");
        // And Tyk gives no other answer than the page about authentication shows
        let (of_authentication, of_checks) = finished[way.len()..].split_at(authentication.len());
        let outputs = of_authentication.iter().flat_map(|step| step.outputs.clone());
        let printed = outputs.collect::<Vec<_>>().join("\n");
        let is_status = |line: &&str| line.len() == 3 && line.parse::<u16>().is_ok();
        let statuses: Vec<&str> = printed.lines().filter(is_status).collect();
        assert_eq!(statuses, promised(&authentication), "{printed}");
        for status in ["200", "401", "403"] {
            assert!(statuses.contains(&status), "{statuses:?}");
        }
        // And the preview has named the ids that the APIs got
        let annotation = &of_checks[0].outputs[0];
        let (ids, _) = annotation.split_once(';').expect("ids and a digest");
        let (_, ids) = ids.split_once('=').expect("a connection and ids");
        for id in ids.split(',') {
            assert!(printed.contains(&format!("gwapi-{id}")), "{annotation} is not in:\n{printed}");
        }
        // And Tyk serves nothing of the deleted route, and nothing of the release is left
        assert_eq!(of_checks[2].outputs, ["404"]);
        let left = ["get", "clusterrole,clusterrolebinding,gatewayclass", "-o", "name"];
        let left = s.cluster.kubectl(left)?;
        assert!(
            !left.contains("routewright") && !left.contains("gatewayclass.gateway.networking.k8s.io/tyk"),
            "{left}"
        );
        Ok(())
    })
    .await;
}

#[test]
#[ignore = "needs Helm"]
fn the_notes_of_the_chart_name_the_crds_that_are_missing() {
    // Given no cluster, and so no CRD of anybody
    let helm = Tools::open().unwrap().program(Part::Helm, "helm").unwrap();
    let notes = |sets: &[&str]| {
        let chart = chart().display().to_string();
        let mut words = vec!["install", "rw", &chart, "--dry-run=client"];
        words.extend(sets.iter().flat_map(|set| ["--set", *set]));
        let mut c = sh::command(&helm, &words);
        c.env("KUBECONFIG", "/nowhere");
        sh::run(c).unwrap()
    };
    let (gateway_api, tyk) = (
        "Gateway API is not installed",
        "The CRDs of tyk.tyk.io are not installed",
    );
    // Then the notes tell a user who enables Tyk what is missing and how to get it
    let said = notes(&["tyk.enabled=true"]);
    assert!(said.contains(gateway_api) && said.contains(tyk), "{said}");
    let said = notes(&["tyk.enabled=true", "crds.tyk.enabled=true"]);
    assert!(said.contains(gateway_api) && !said.contains(tyk), "{said}");
    // And without Tyk the notes omit that advice
    let said = notes(&["ingress.enabled=true"]);
    assert!(!said.contains(gateway_api) && !said.contains(tyk), "{said}");
}
