//! Both quick starts with a real Tyk, on clusters whose network is not kind's default. The pages in this folder continue them in
//! the same shell, and each step must print what its page promises.

use std::fs;

use routewright_e2e::backend::engine::Engine;
use routewright_e2e::backend::keeper::Options;
use routewright_e2e::backend::network::{IpFamily, Network};
use routewright_e2e::base::{env::repository, jwt::SignedToken, sh::say, skip::report_skip};
use routewright_e2e::install::tyk::Which;
use routewright_e2e::pages::bare;
use routewright_e2e::pages::steps::{self, Step};
use routewright_e2e::scenario::context::scenario_alone;
use routewright_e2e::tools::Part;
use serde_json::json;

const FOLDER: &str = "e2e/tests/odd_clusters";
const QUICK_STARTS: [&str; 2] = ["docs/src/quick-start.md", "docs/src/tyk/quick-start.md"];

/// Only spreads the load.
static ALONE: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

/// A cluster, and the pages of this folder that run on it.
struct Story {
    name: &'static str,
    network: Network,
    workers: usize,
    more_images: &'static [Part],
    before_quick_starts: &'static [&'static str],
    after_quick_starts: &'static [&'static str],
    after_clean_up: &'static [&'static str],
}

#[tokio::test]
#[ignore = "needs a cluster and TYK_GATEWAY_BIN"]
async fn the_quick_starts_work_with_only_ipv6() {
    play(Story {
        name: "the_quick_starts_work_with_only_ipv6",
        network: Network {
            family: IpFamily::Ipv6,
            ..Network::default()
        },
        workers: 0,
        more_images: &[],
        before_quick_starts: &[],
        after_quick_starts: &["routes", "telemetry", "ipv6"],
        after_clean_up: &[],
    })
    .await;
}

#[tokio::test]
#[ignore = "needs a cluster and TYK_GATEWAY_BIN"]
async fn the_quick_starts_work_with_another_domain_a_wildcard_and_enforced_policies() {
    play(Story {
        name: "the_quick_starts_work_with_another_domain_a_wildcard_and_enforced_policies",
        network: Network {
            family: IpFamily::Dual,
            domain: "corp.test",
            search_domain: Some("home.test"),
        },
        workers: 1,
        more_images: &[Part::PolicyEnforcer],
        before_quick_starts: &["network"],
        after_quick_starts: &["routes", "policies", "telemetry", "names", "host-network"],
        after_clean_up: &["wildcard"],
    })
    .await;
}

async fn play(story: Story) {
    if !matches!(Which::given().unwrap(), Some(Which::Real { .. })) {
        return report_skip(story.name, "TYK_GATEWAY_BIN");
    }
    if Engine::choose().unwrap() != Engine::Private {
        return report_skip(story.name, "the private engine (E2E_CLUSTER=node)");
    }
    let _alone = ALONE.lock().await;
    let options = Options {
        has_load_balancer: false,
        network: story.network,
        workers: story.workers,
        ..Options::named("rw-odd")
    };
    scenario_alone(story.name, options, async |s| {
        // Given a cluster with nothing but images
        bare::load_operator(s.cluster, &read(QUICK_STARTS[0])).await?;
        bare::load_for_managed(s.cluster).await?;
        for part in [Part::PrebuiltGarage, Part::Traefik, Part::TestApp]
            .iter()
            .chain(story.more_images)
        {
            s.cluster.load_part(*part).await?;
        }
        // When a reader follows the pages, then each step prints what its page promises
        let finished = bare::follow(s.cluster, &list_steps(&story)).await?;
        say(steps::record(&finished[1..]));
        Ok(())
    })
    .await;
}

fn read(path: &str) -> String {
    fs::read_to_string(repository().join(path)).unwrap()
}

fn parse_own(pages: &[&str]) -> Vec<Step> {
    pages
        .iter()
        .flat_map(|page| steps::parse(&read(&format!("{FOLDER}/{page}.md"))))
        .collect()
}

fn list_steps(story: &Story) -> Vec<Step> {
    let claims = json!({"iss": "https://login.test", "aud": "shop", "sub": "ada", "exp": u32::MAX});
    let SignedToken { key_set, credential } = SignedToken::new(claims).unwrap();
    let domain = story.network.domain;
    let start = format!(
        "here={FOLDER} domain={domain} key_set='{key_set}' token='{credential}'; . $here/functions.sh"
    );
    let [mut garage, mut tyk] = QUICK_STARTS.map(|page| steps::parse(&read(page)));
    // The two guides share a release, which the second one uninstalls.
    let mut clean_up = vec![garage.pop().unwrap(), tyk.pop().unwrap()];
    clean_up[0]
        .commands
        .retain(|command| !command.contains("routewright"));
    // The port-forward may have ended with its Pod.
    clean_up[1]
        .commands
        .retain(|command| !command.starts_with("kill "));
    use_prebuilt_programs(&mut garage);
    [
        vec![Step::of_command(&start)],
        parse_own(story.before_quick_starts),
        garage,
        tyk,
        parse_own(story.after_quick_starts),
        clean_up,
        parse_own(story.after_clean_up),
    ]
    .concat()
}

/// Puts Traefik in the place of Contour, and Garage 2.2 in that of 2.5.
fn use_prebuilt_programs(steps: &mut [Step]) {
    let contour = steps.iter_mut().find(|step| step.mentions("contour=")).unwrap();
    *contour = parse_own(&["traefik"]).remove(0);
    let mut commands = steps.iter_mut().flat_map(|step| &mut step.commands);
    let apply = commands
        .find(|command| command.ends_with("garage-to-try.yaml"))
        .unwrap();
    "start_prebuilt_garage".clone_into(apply);
}
