//! Several Pods of Tyk behind one Service, under steady traffic: each has every route, and none is ready before.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Instant;

use routewright_e2e::base::sh::{Process, say};
use routewright_e2e::base::wait;
use routewright_e2e::install::tyk::{HTTP, Setup, Which};
use routewright_e2e::install::tyk_fleet::{self, choose_pod_port};
use routewright_e2e::scenario::stage::SOON;
use routewright_e2e::{Result, Scenario, scenario};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::tyk::world::{GATEWAY, WATCHED, World, condition, controller, route};

const ROUTES: usize = 20;
/// The least number of requests during each event.
const REQUESTS: usize = 2_000;
const IN_SYNC: &str = "routewright.dev/ReplicasInSync";

fn host(n: usize) -> String {
    format!("host-{n}.fleet.test")
}

async fn start(s: &Scenario) -> Result<World> {
    World::with_setup(
        s,
        Setup {
            prefers_chart: true,
            ..Setup::default()
        },
    )
    .await
}

/// Applies the routes, and one without a hostname that would answer any probe.
async fn apply_routes(world: &World) -> Result<()> {
    world.echo("echo").await?;
    let mut any = route("any", "", "/routewright-ready", "echo");
    any["spec"]["hostnames"] = json!([]);
    world.stage.apply(any).await?;
    for n in 0..ROUTES {
        world
            .stage
            .apply(route(&format!("r{n}"), &host(n), "/", "echo"))
            .await?;
    }
    world.attached(ROUTES + 1).await?;
    for n in 0..ROUTES {
        world.accepted(&format!("r{n}"), "True", "Accepted").await?;
    }
    world.tyk.answers(&host(0), "/", 200, "").await.map(drop)
}

fn kubectl(world: &World, words: &[&str]) -> Result<String> {
    world.cluster.kubectl([&["-n", world.stage.ns()], words].concat())
}

fn use_marker(world: &World) -> Result<()> {
    let controller = controller(&world.class);
    tyk_fleet::use_marker(world.cluster, &world.tyk, (&world.class, &controller), 3)
}

async fn list_pods(world: &World) -> Result<BTreeMap<String, (IpAddr, bool)>> {
    tyk_fleet::list_pods(world.cluster, &world.tyk).await
}

/// Waits until the Deployment has settled with this many Pods, and no other Pod is left.
async fn settle(world: &World, count: usize) -> Result<()> {
    let settled = |deployment: &Value| {
        let status = &deployment["status"];
        let is_current = status["observedGeneration"] == deployment["metadata"]["generation"];
        let counts = ["replicas", "updatedReplicas", "readyReplicas"];
        (is_current && counts.iter().all(|name| status[name] == count)).then_some(())
    };
    world
        .stage
        .until("settled", "Deployment", world.tyk.deployment(), settled)
        .await?;
    wait::eventually("only ready Pods", SOON, || async {
        let pods = list_pods(world).await.map_err(|e| e.to_string())?;
        let is_settled = pods.len() == count && pods.values().all(|(_, is_ready)| *is_ready);
        is_settled.then_some(()).ok_or(format!("{pods:?}"))
    })
    .await
}

/// Waits until the Gateway's condition about the replicas has this reason and this text.
async fn reports(world: &World, reason: &str, text: &str) -> Result<()> {
    let says = |gateway: &Value| {
        let found = condition(&gateway["status"]["conditions"], IN_SYNC)?;
        (found["reason"] == reason && found["message"].as_str()?.contains(text)).then_some(())
    };
    world
        .stage
        .until(&format!("{reason}: {text}"), "Gateway", GATEWAY, says)
        .await
}

async fn pod_answers(world: &World, pod: IpAddr, host: &str, status: u16) -> Result<()> {
    wait::eventually(&format!("{status} for {host} from {pod}"), SOON, || async {
        let answer = world
            .cluster
            .fetch(host, pod, choose_pod_port(&world.tyk), "/")
            .await;
        let got = answer.map_err(|e| e.to_string())?.status;
        (got == status).then_some(()).ok_or(got.to_string())
    })
    .await
}

/// Sends requests through the Service while `event` runs. Returns the number of each outcome other than 200; 0 stands for no
/// answer. The last route is left out, for events that delete it.
async fn under_traffic(
    world: &World,
    event: impl Future<Output = Result<()>>,
) -> Result<BTreeMap<u16, usize>> {
    let (is_over, sent) = (Cell::new(false), Cell::new(0));
    let client = async || {
        let mut failed = Vec::new();
        while !is_over.get() || sent.get() < REQUESTS {
            let host = host(sent.replace(sent.get() + 1) % (ROUTES - 1));
            let answer = world.cluster.fetch(&host, world.tyk.address, HTTP, "/").await;
            let answer = answer.inspect_err(|error| say(format!("no answer for {host}: {error}")));
            failed.extend(Some(answer.map_or(0, |answer| answer.status)).filter(|status| *status != 200));
            // Paces the client: the node needs the processor too.
            tokio::time::sleep(std::time::Duration::from_millis(if is_over.get() {
                0
            } else {
                10
            }))
            .await;
        }
        failed
    };
    let event = async {
        let outcome = event.await;
        is_over.set(true);
        outcome
    };
    let (outcome, one, two) = tokio::join!(event, client(), client());
    outcome?;
    let mut counts = BTreeMap::new();
    for status in one.into_iter().chain(two) {
        *counts.entry(status).or_default() += 1;
    }
    say(format!("{} requests, failed: {counts:?}", sent.get()));
    Ok(counts)
}

/// Returns the resourceVersion of each route.
fn route_versions(world: &World) -> Result<String> {
    kubectl(
        world,
        &[
            "get",
            "httproutes",
            "-o",
            "jsonpath={.items[*].metadata.resourceVersion}",
        ],
    )
}

async fn restart(world: &World) -> Result<()> {
    kubectl(
        world,
        &["rollout", "restart", "deployment", world.tyk.deployment()],
    )?;
    settle(world, 3).await
}

async fn scale(world: &World, count: usize) -> Result<()> {
    kubectl(
        world,
        &[
            "scale",
            "deployment",
            world.tyk.deployment(),
            &format!("--replicas={count}"),
        ],
    )?;
    settle(world, count).await
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn no_request_fails_while_pods_come_and_go() {
    scenario("no_request_fails_while_pods_come_and_go", async |s| {
        s.cluster.own_node()?;
        let world = start(&s).await?;
        apply_routes(&world).await?;
        use_marker(&world)?;
        settle(&world, 3).await?;
        reports(&world, "InSync", "is in sync").await?;
        // Given a paused route, whose API only the Pods have
        let annotate = |name: &str, value: &str| json!({"metadata": {"annotations": {name: value}}});
        world
            .stage
            .merge(
                "Gateway",
                GATEWAY,
                annotate("routewright.dev/allow-pause", "true"),
            )
            .await?;
        world
            .stage
            .merge("HTTPRoute", "r1", annotate("routewright.dev/reconcile", "paused"))
            .await?;
        world.accepted("r1", "True", "Paused").await?;
        let versions = route_versions(&world)?;
        // When all Pods are replaced
        assert_eq!(under_traffic(&world, restart(&world)).await?, BTreeMap::new());
        // When the fleet shrinks and grows
        let resize = async {
            scale(&world, 1).await?;
            scale(&world, 3).await
        };
        assert_eq!(under_traffic(&world, resize).await?, BTreeMap::new());
        // When a Pod is killed, then only its own connections break
        let victim = list_pods(&world).await?.pop_first().unwrap().0;
        let kill = async {
            Process::of_pod(&victim, program(&world))?.signal(Signal::KILL)?;
            kubectl(&world, &["delete", "pod", &victim, "--now", "--wait=false"])?;
            world.stage.gone("Pod", &victim).await?;
            settle(&world, 3).await
        };
        let failed = under_traffic(&world, kill).await?;
        assert!(failed.keys().all(|status| *status == 0), "{failed:?}");
        // Then no route's status has flapped, and the idle fleet costs the API server nothing
        assert_eq!(route_versions(&world)?, versions);
        reports(&world, "InSync", "is in sync").await?;
        world.looked().await?;
        let mark = world.stage.mark()?;
        wait::throughout("no request", WATCHED, || async {
            let asked = world
                .stage
                .asked(&world.operator, mark)
                .map_err(|e| e.to_string())?;
            asked.is_empty().then_some(()).ok_or(format!("{asked:?}"))
        })
        .await
    })
    .await;
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn a_restarted_container_is_not_ready_with_the_routes_of_its_folder() {
    scenario(
        "a_restarted_container_is_not_ready_with_the_routes_of_its_folder",
        async |s| {
            s.cluster.own_node()?;
            let mut world = start(&s).await?;
            apply_routes(&world).await?;
            use_marker(&world)?;
            settle(&world, 3).await?;
            reports(&world, "InSync", "is in sync").await?;
            // Given a container that is killed while no operator runs, and a route that goes meanwhile
            let (victim, (address, _)) = list_pods(&world).await?.pop_first().unwrap();
            let last = ROUTES - 1;
            world.looked().await?;
            world.operator.kill()?;
            Process::of_pod(&victim, program(&world))?.signal(Signal::KILL)?;
            world.stage.delete("HTTPRoute", &format!("r{last}")).await?;
            let has_restarted = |pod: &Value| {
                let mut containers = pod["status"]["containerStatuses"].as_array()?.iter();
                containers
                    .find(|one| one["restartCount"] == 1 && one["state"]["running"].is_object())
                    .map(drop)
            };
            world
                .stage
                .until("a restart", "Pod", &victim, has_restarted)
                .await?;
            // When the new process has loaded the old folder, then the Pod stays out of the Service
            if world.tyk.chart.is_some() {
                pod_answers(&world, address, &host(last), 200).await?;
            }
            wait::throughout("the Pod is not ready", WATCHED, || async {
                let pods = list_pods(&world).await.map_err(|e| e.to_string())?;
                (!pods[&victim].1).then_some(()).ok_or(format!("{pods:?}"))
            })
            .await?;
            // and it returns only without the route
            world.operator.restart()?;
            settle(&world, 3).await?;
            let answer = world
                .cluster
                .fetch(&host(last), address, choose_pod_port(&world.tyk), "/")
                .await?;
            assert_eq!(answer.status, 404);
            pod_answers(&world, address, &host(0), 200).await
        },
    )
    .await;
}

/// The name of the gateway's process.
fn program(world: &World) -> &'static str {
    match world.tyk.which {
        Which::Double => "tyk-double",
        Which::Real { .. } => "tyk",
    }
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn a_hanging_pod_and_a_killed_operator_delay_no_other_pod() {
    scenario(
        "a_hanging_pod_and_a_killed_operator_delay_no_other_pod",
        async |s| {
            s.cluster.own_node()?;
            let mut world = start(&s).await?;
            apply_routes(&world).await?;
            use_marker(&world)?;
            settle(&world, 3).await?;
            // When the operator dies during a rollout, then no new Pod gets ready, although a route would answer its probe
            let old: BTreeSet<String> = list_pods(&world).await?.into_keys().collect();
            world.operator.kill()?;
            let stalled = async {
                kubectl(
                    &world,
                    &["rollout", "restart", "deployment", world.tyk.deployment()],
                )?;
                let surge = if world.tyk.chart.is_some() { 1 } else { 2 };
                let has_new =
                    |deployment: &Value| (deployment["status"]["replicas"] == 3 + surge).then_some(());
                world
                    .stage
                    .until("the new Pods", "Deployment", world.tyk.deployment(), has_new)
                    .await?;
                wait::throughout("only the old Pods are ready", WATCHED, || async {
                    let pods = list_pods(&world).await.map_err(|e| e.to_string())?;
                    let is_right = pods
                        .iter()
                        .all(|(name, (_, is_ready))| *is_ready == old.contains(name));
                    is_right.then_some(()).ok_or(format!("{pods:?}"))
                })
                .await
            };
            assert_eq!(under_traffic(&world, stalled).await?, BTreeMap::new());
            // and the next leader finishes the rollout
            world.operator.restart()?;
            assert_eq!(under_traffic(&world, settle(&world, 3)).await?, BTreeMap::new());
            // When a route is deleted while a Pod hangs, then the others drop it, and the route goes
            let mut pods = list_pods(&world).await?;
            let (hanging, (address, _)) = pods.pop_first().unwrap();
            let (process, last) = (Process::of_pod(&hanging, program(&world))?, ROUTES - 1);
            process.freeze()?;
            world.stage.delete("HTTPRoute", &format!("r{last}")).await?;
            for (other, _) in pods.values() {
                pod_answers(&world, *other, &host(last), 404).await?;
            }
            world.stage.gone("HTTPRoute", &format!("r{last}")).await?;
            let named = reports(&world, "ReplicaUnreachable", &hanging);
            // The Service lets the Pod go a moment after the operator does, so each of the two clients may reach it once.
            let mut failed = under_traffic(&world, named).await?;
            assert!(
                failed.remove(&0).unwrap_or(0) <= 2 && failed.is_empty(),
                "{failed:?}"
            );
            let series = format!(r#"tyk_pod="{hanging}",state="unreachable"}} 1"#);
            assert!(world.operator.metrics().await?.contains(&series));
            // and so does the hanging Pod, before it returns to the Service
            process.signal(Signal::CONT)?;
            wait::eventually("the Pod is ready again", SOON, || async {
                let pods = list_pods(&world).await.map_err(|e| e.to_string())?;
                pods[&hanging].1.then_some(()).ok_or(format!("{pods:?}"))
            })
            .await?;
            let port = choose_pod_port(&world.tyk);
            assert_eq!(
                world.cluster.fetch(&host(last), address, port, "/").await?.status,
                404
            );
            pod_answers(&world, address, &host(0), 200).await?;
            reports(&world, "InSync", &hanging).await
        },
    )
    .await;
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn without_the_marker_every_pod_gets_and_loses_each_route() {
    scenario(
        "without_the_marker_every_pod_gets_and_loses_each_route",
        async |s| {
            s.cluster.own_node()?;
            let world = start(&s).await?;
            apply_routes(&world).await?;
            // When the only Pod is replaced, then the new one is filled
            let old = list_pods(&world).await?.pop_first().unwrap().0;
            kubectl(&world, &["delete", "pod", &old, "--wait=false"])?;
            let address = wait::eventually("a new Pod answers", SOON, || async {
                let mut pods = list_pods(&world).await.map_err(|e| e.to_string())?;
                pods.remove(&old);
                let (_, (address, _)) = pods.pop_first().ok_or("no new Pod")?;
                let answer = world
                    .cluster
                    .fetch(&host(0), address, choose_pod_port(&world.tyk), "/")
                    .await;
                answer.map(|_| address).map_err(|e| e.to_string())
            })
            .await?;
            let first_answer = Instant::now();
            for n in 0..ROUTES {
                pod_answers(&world, address, &host(n), 200).await?;
            }
            say(format!(
                "all routes {:.1?} after the Pod's first answer",
                first_answer.elapsed()
            ));
            // When two Pods join, then the Gateway says when they have every route
            scale(&world, 3).await?;
            let pods = list_pods(&world).await?;
            for name in pods.keys() {
                reports(&world, "InSync", name).await?;
            }
            assert_eq!(under_traffic(&world, async { Ok(()) }).await?, BTreeMap::new());
            // When a route is accepted, then every Pod serves it; when it is gone, then none does
            let statuses = async || -> Result<Vec<u16>> {
                let mut statuses = Vec::new();
                for (address, _) in pods.values() {
                    statuses.push(
                        world
                            .cluster
                            .fetch("new.fleet.test", *address, choose_pod_port(&world.tyk), "/")
                            .await?
                            .status,
                    );
                }
                Ok(statuses)
            };
            world
                .stage
                .apply(route("new", "new.fleet.test", "/", "echo"))
                .await?;
            world.accepted("new", "True", "Accepted").await?;
            assert_eq!(statuses().await?, [200; 3]);
            world.stage.delete("HTTPRoute", "new").await?;
            world.stage.gone("HTTPRoute", "new").await?;
            assert_eq!(statuses().await?, [404; 3]);
            // When the operator is gone and `cleanup` runs, then no Pod keeps an API
            world.operator.terminate()?;
            let name = format!("--tyk-controller-name={}", controller(&world.class));
            let binary = routewright_e2e::install::operator::binary()?;
            let script = format!("{} cleanup --tyk --yes {name}", binary.display());
            routewright_e2e::base::sh::run(world.cluster.shell_command(&script)?)?;
            for (address, _) in pods.values() {
                assert_eq!(
                    world
                        .cluster
                        .fetch(&host(0), *address, choose_pod_port(&world.tyk), "/")
                        .await?
                        .status,
                    404
                );
            }
            Ok(())
        },
    )
    .await;
}
