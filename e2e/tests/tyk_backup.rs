//! The page on backups, as printed: a protected route moves to a new cluster, where its old key still works.

use std::path::{Path, PathBuf};

use routewright_e2e::backend::keeper::Options;
use routewright_e2e::base::env::repository;
use routewright_e2e::base::wait;
use routewright_e2e::cluster::Cluster;
use routewright_e2e::install::tyk::Which;
use routewright_e2e::install::tyk_managed::load_images;
use routewright_e2e::scenario::context::{Scenario, scenario_alone};
use routewright_e2e::tools::{Part, image};
use routewright_e2e::{Result, pages};
use serde_json::json;

use crate::chart::release::{SOON, load};
use crate::tyk_access::{Shop, TYK_API};

const NAME: &str = "a_restored_route_takes_its_old_key";

/// What outlasts the first cluster, apart from the files.
struct Memory {
    namespace: String,
    key: String,
}

/// Runs the blocks of the page that have these words.
async fn follow(cluster: &'static Cluster, folder: &Path, words: &str) -> Result<String> {
    let mut blocks = pages::blocks(&repository().join("docs/src/how-to/backup-restore.md"))?;
    blocks.retain(|(_, commands)| commands.contains(words));
    assert!(!blocks.is_empty(), "{words}");
    let helm = PathBuf::from(cluster.helm_command([""; 0])?.get_program());
    blocks.insert(
        0,
        (0, format!("PATH={}:$PATH\n", helm.parent().unwrap().display())),
    );
    pages::follow(cluster, folder, &blocks).await
}

async fn save(s: &Scenario, folder: &Path) -> Result<Memory> {
    s.cluster.kubectl(["create", "namespace", "routewright"])?;
    let shop = Shop::open(s, "routewright").await?;
    let filter = json!({"group": "routewright.dev", "kind": "AuthenticationFilter", "name": "keys"});
    let rule = json!({"filters": [{"type": "ExtensionRef", "extensionRef": filter}], "backendRefs": [{"name": "echo", "port": 80}]});
    let route = json!({"parentRefs": [{"name": "public"}], "hostnames": ["shop.test"], "rules": [rule]});
    let rights = json!({"access_rights_array": [{"kind": "HTTPRoute", "name": "shop"}]});
    shop.apply(
        "routewright.dev/v1alpha1",
        "AuthenticationFilter",
        "keys",
        json!({"apiKey": {}}),
    )
    .await?;
    shop.apply("gateway.networking.k8s.io/v1", "HTTPRoute", "shop", route)
        .await?;
    shop.apply(TYK_API, "SecurityPolicy", "keys", rights).await?;
    let memory = Memory {
        namespace: s.ns().to_owned(),
        key: shop.add_key("ada").await?,
    };
    await_answers(s.cluster, &memory).await?;
    follow(s.cluster, folder, ">routewright-tyk.json").await?;
    Ok(memory)
}

/// Gives the cluster its images, the CRDs of Gateway API and the application, and then follows the page.
async fn restore(cluster: &'static Cluster, folder: &Path, memory: &Memory) -> Result<()> {
    let (program, templates) = Which::require()?;
    load_images(cluster, Which::Real { program, templates }).await?;
    load(cluster, "dev").await?;
    cluster.load_part(Part::TestApp).await?;
    cluster.gateway_crds("standard").await?;
    let namespace = &memory.namespace;
    for words in [
        format!("create namespace {namespace}"),
        format!("-n {namespace} run echo --image={}", image::TESTAPP),
        format!("-n {namespace} expose pod echo --port=80 --target-port=8080"),
    ] {
        cluster.kubectl(words.split(' '))?;
    }
    follow(cluster, folder, "-f routewright-values.json").await?;
    await_answers(cluster, memory).await
}

/// Waits until the key gets through. A request without it never may.
async fn await_answers(cluster: &'static Cluster, Memory { namespace, key }: &Memory) -> Result<()> {
    let words = format!("-n {namespace} get service public-tyk -o jsonpath={{.spec.clusterIP}}");
    let address = cluster.kubectl(words.split(' '))?.trim().parse().unwrap();
    let ask = async |key: &str| {
        let headers =
            [("Host", "shop.test"), ("Authorization", key)].map(|(name, value)| (name.into(), value.into()));
        let answer = cluster
            .request(address, 80, "GET", "/", &headers, Vec::new())
            .await;
        answer.map_or(0, |answer| answer.status)
    };
    wait::eventually("the answers of the route", SOON, || async {
        let statuses = [ask("").await, ask(key).await];
        assert_ne!(statuses[0], 200);
        (statuses == [401, 200])
            .then_some(())
            .ok_or(format!("{statuses:?}"))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a cluster and a Tyk Gateway"]
async fn a_restored_route_takes_its_old_key() {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("backup-{}", std::process::id()));
    std::fs::create_dir_all(&folder).unwrap();
    std::os::unix::fs::symlink(repository().join("charts"), folder.join("charts")).unwrap();
    let mut saved = None;
    scenario_alone(NAME, Options::named("rw-lost"), async |s| {
        saved = Some(save(&s, &folder).await?);
        Ok(())
    })
    .await;
    if let Some(memory) = saved {
        scenario_alone(NAME, Options::named("rw-new"), async |s| {
            restore(s.cluster, &folder, &memory).await
        })
        .await;
    }
    std::fs::remove_dir_all(folder).unwrap();
}
