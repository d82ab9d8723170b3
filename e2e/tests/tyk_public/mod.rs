//! A Gateway for the public: the README installs the chart with `values-production.yaml`, and Tyk Gateway meets large uploads,
//! forged addresses and a rollout.

mod addresses;
mod uploads;

use std::net::IpAddr;
use std::time::Duration;

use routewright_e2e::base::env::repository;
use routewright_e2e::base::sh::say;
use routewright_e2e::base::wait;
use routewright_e2e::install::{operator_image, tyk::Which};
use routewright_e2e::pages::steps::{self, Step};
use routewright_e2e::pages::{self, bare};
use routewright_e2e::tools::{Part, image};
use routewright_e2e::{Cluster, Result, scenario};

use crate::chart::release::SOON;
use crate::tyk_managed::traffic::{Protocol, Visitor};

const FILES_HOST: &str = "files.example.test";

/// The Gateway `tyk/public` with the routes of `shop.yaml`.
#[derive(Clone, Copy)]
struct PublicGateway {
    cluster: &'static Cluster,
    address: IpAddr,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a cluster and a Tyk Gateway"]
async fn the_production_values_keep_a_public_gateway_serving() {
    scenario("the_production_values_keep_a_public_gateway_serving", async |s| {
        // Given the installation of the README, and a neighbour whose backend follows the guide to routes
        install_as_printed(s.cluster).await?;
        let gateway = PublicGateway::publish(s.cluster).await?;
        if std::env::var_os("E2E_MEASURE_UPLOADS").is_some() {
            uploads::measure_capacity(gateway).await?;
        }
        let guide = read_steps(
            "docs/src/tyk/routes.md",
            "Roll out a backend without a failed request",
        );
        let [prepare, roll_out] = <[Step; 2]>::try_from(guide).unwrap();
        bare::follow(s.cluster, &[prepare]).await?;
        gateway.await_single_backend().await?;
        let neighbour = Visitor::new(s.cluster, gateway.address, [80, 443], &[])?;
        neighbour.wait_until_served(Protocol::Http).await?;
        let stream = neighbour.start_stream(Protocol::Http, Duration::from_millis(25));

        // When its namespace loses the hostname's label, its backend rolls out, and another team meets large bodies and false addresses
        gateway.kubectl("label namespace shop hostnames.routewright.dev/shop.example.test-")?;
        bare::follow(s.cluster, &[roll_out]).await?;
        gateway.await_single_backend().await?;
        uploads::meet_the_bound(gateway).await?;
        addresses::forge_headers(gateway).await?;
        addresses::leave_the_list_blank(gateway)?;

        // Then the neighbour has lost no request, Tyk has not restarted, and the Gateway does not warn
        let (sent, failures) = stream.stop().await;
        say(format!(
            "the neighbour: {sent} requests, {} failed",
            failures.len()
        ));
        assert!(sent > 100 && failures.is_empty(), "of {sent}: {failures:#?}");
        assert_eq!(
            gateway.read_pods("status.containerStatuses[0].restartCount")?,
            ["0", "0"]
        );
        let status = gateway.kubectl("-n tyk get gateway public -o jsonpath={.status.conditions}")?;
        assert!(!status.contains("MemoryLow"), "{status}");
        Ok(())
    })
    .await;
}

fn read_steps(page: &str, heading: &str) -> Vec<Step> {
    let mut found = steps::parse(&std::fs::read_to_string(repository().join(page)).unwrap());
    found.retain(|step| step.heading == heading);
    found
}

/// The cluster reaches no registry. So `docker` only prints its arguments, and the node has the image that it would push.
async fn install_as_printed(cluster: &'static Cluster) -> Result<()> {
    const IMAGE: &str = "registry.test/team/routewright:dev";
    cluster.own_node()?;
    Which::require()?;
    pages::link_programs(cluster).await?;
    operator_image::load(cluster, IMAGE).await?;
    bare::load_data_plane(cluster).await?;
    cluster.load_part(Part::TestApp).await?;
    let shell = Step::of_command(r#"REGISTRY=registry.test/team; docker() { echo "$@"; }"#);
    let mut install = read_steps("README.md", "Install").remove(0);
    install.promised = vec![format!("build -t {IMAGE} ."), format!("push {IMAGE}")];
    bare::follow(cluster, &[shell, install]).await.map(drop)
}

impl PublicGateway {
    async fn publish(cluster: &'static Cluster) -> Result<Self> {
        cluster.kubectl(["create", "namespace", "tyk"])?;
        for team in ["shop", "files"] {
            for words in [
                format!("create namespace {team}"),
                format!("label namespace {team} hostnames.routewright.dev/{team}.example.test=true"),
                format!("-n {team} create deployment web --image={}", image::TESTAPP),
                format!("-n {team} set env deployment/web PORT=3000"),
                format!("-n {team} expose deployment web --port=80 --target-port=3000"),
            ] {
                cluster.kubectl(words.split(' '))?;
            }
            cluster.rollout(team, "deploy/web").await?;
        }
        cluster.apply(include_str!("shop.yaml"))?;
        cluster.kubectl("-n tyk wait gateway/public --for=condition=Programmed --timeout=5m".split(' '))?;
        cluster.rollout("tyk", "deploy/public-tyk").await?;
        let address = cluster.address("tyk", "public-tyk").await?;
        let gateway = Self { cluster, address };
        gateway.await_accepted("shop", "web")?;
        gateway.await_accepted("files", "files")?;
        Ok(gateway)
    }

    fn kubectl(self, words: &str) -> Result<String> {
        self.cluster.kubectl(words.split(' '))
    }

    fn await_accepted(self, namespace: &str, route: &str) -> Result<()> {
        let status = r#"{.status.parents[0].conditions[?(@.type=="Accepted")].status}"#;
        self.kubectl(&format!(
            "-n {namespace} wait httproute/{route} --timeout=3m --for=jsonpath={status}=True"
        ))
        .map(drop)
    }

    /// Reads one field of each Pod of Tyk.
    fn read_pods(self, field: &str) -> Result<Vec<String>> {
        let words = format!(
            "-n tyk get pods -l routewright.dev/data-plane=public-tyk -o jsonpath={{.items[*].{field}}}"
        );
        Ok(self
            .kubectl(&words)?
            .split_whitespace()
            .map(str::to_owned)
            .collect())
    }

    /// A rollout counts as finished while its old Pod still terminates.
    async fn await_single_backend(self) -> Result<()> {
        wait::eventually("the end of the old Pod", SOON, || async {
            let pods = self
                .kubectl("-n shop get pods -o name")
                .map_err(|e| e.to_string())?;
            (pods.lines().count() == 1).then_some(()).ok_or(pods)
        })
        .await
    }
}
