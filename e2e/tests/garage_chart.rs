//! The manual's page for Garage's Helm chart, from its first command to a page over HTTPS.

use std::fs;
use std::net::IpAddr;
use std::path::Path;

use routewright_e2e::backend::keeper::Options;
use routewright_e2e::base::env::repository;
use routewright_e2e::base::skip::report_skip;
use routewright_e2e::install::garage::chart;
use routewright_e2e::install::neighbours::acme::{CertManager, on_node::Issuer};
use routewright_e2e::install::{operator_image, traefik};
use routewright_e2e::pages::steps::{self, Step};
use routewright_e2e::pages::{self, bare};
use routewright_e2e::scenario::context::scenario_alone;
use routewright_e2e::{Cluster, Result, scenario};
use serde_json::json;

const PAGE: &str = "<h1>It works</h1>";
/// Reads the page as a Pod would, with nothing but the key's Secret.
const READ_BY_SECRET: &str = r#"curl -fsS --aws-sigv4 "aws:amz:$(entry region):s3" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
    --user "$(entry access-key-id):$(entry secret-access-key)" "$(entry endpoint)/www.example.com/index.html""#;

fn read_page() -> Vec<Step> {
    steps::parse(&fs::read_to_string(repository().join("docs/src/how-to/garage-chart.md")).unwrap())
}

/// Follows the steps with a curl that finds the site at `ingress`, and trusts `root`.
async fn follow(cluster: &'static Cluster, page: Vec<Step>, ingress: IpAddr, root: &Path) -> Result<()> {
    pages::link_programs(cluster).await?;
    operator_image::load(cluster, &pages::chart_image(cluster)?).await?;
    let curl = format!(
        "curl() {{ command curl --noproxy '*' --connect-to :443:{ingress}: --cacert '{}' \"$@\"; }}",
        root.display()
    );
    let all = [
        vec![Step::of_command(&curl)],
        page,
        vec![Step::of_command(READ_BY_SECRET)],
    ]
    .concat();
    let session = bare::follow(cluster, &all).await.inspect_err(|_| {
        cluster.evidence("garage_chart", &[chart::NAME, "routewright"].map(str::to_owned));
    })?;
    let last: Vec<_> = session
        .iter()
        .flat_map(|step| &step.outputs)
        .rev()
        .take(2)
        .collect();
    assert_eq!(last, [PAGE, PAGE], "through S3 and through HTTPS");
    Ok(())
}

/// Fills the certificate's Secret in place of cert-manager, and follows the steps.
async fn follow_self_signed(cluster: &'static Cluster, page: Vec<Step>, ingress: IpAddr) -> Result<()> {
    let made = rcgen::generate_simple_self_signed(["www.example.com".to_owned()]).unwrap();
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "www-tls", "namespace": chart::NAME},
        "type": "kubernetes.io/tls", "stringData": {"tls.crt": made.cert.pem(), "tls.key": made.signing_key.serialize_pem()}});
    cluster.apply(&secret.to_string())?;
    let root = cluster.scratch().join("www.crt");
    fs::write(&root, made.cert.pem()).unwrap();
    follow(cluster, page, ingress, &root).await
}

#[test]
fn publishing_takes_five_commands_and_two_objects() {
    let before_upload = read_page()
        .into_iter()
        .take_while(|step| !step.mentions("kind: GarageKey"));
    let commands: Vec<_> = before_upload.flat_map(|step| step.commands).collect();
    assert_eq!(commands.len(), 5);
    assert_eq!(commands.concat().matches("\nkind: ").count(), 2);
}

#[tokio::test]
#[ignore = "needs a cluster and Garage's chart"]
async fn the_chart_with_its_defaults_serves_a_page_over_https() {
    let name = "the_chart_with_its_defaults_serves_a_page_over_https";
    let Some(folder) = chart::find() else {
        return report_skip(name, "GARAGE_CHART");
    };
    scenario_alone(name, Options::named("rw-chart"), async |s| {
        // Given a cluster with only the page's prerequisites
        s.cluster.own_node()?;
        let ingress = traefik::share(s.cluster).await?;
        chart::install(s.cluster, &folder).await?;
        let Some(build) = CertManager::given() else {
            return follow_self_signed(s.cluster, read_page(), ingress).await;
        };
        let issuer = Issuer::start(s.cluster, &build, traefik::NAME, &[]).await?;
        issuer.set_dns(ingress)?;
        // When a reader follows the page, then the site has the upload and a trusted certificate
        follow(s.cluster, read_page(), ingress, &issuer.root).await
    })
    .await;
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn a_pod_with_the_charts_names_serves_a_page_over_https() {
    scenario(
        "a_pod_with_the_charts_names_serves_a_page_over_https",
        async |s| {
            // Given a shared cluster, in which the release must leave the CRDs and the other namespaces alone
            s.cluster.own_node()?;
            chart::imitate(s.cluster).await?;
            s.cluster.product_crds().await?;
            let mut page = read_page();
            page[0].commands[0].push_str(" --set 'watchNamespaces={garage}'");
            // When a reader follows the page, then the site has the upload
            follow_self_signed(s.cluster, page, traefik::share(s.cluster).await?).await
        },
    )
    .await;
}
