//! The kind cluster itself: what a scenario may do to it, and that nothing of it stays.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::process::CommandExt as _;
use std::time::Duration;

use routewright_e2e::backend::engine::Engine;
use routewright_e2e::backend::{keeper::Options, kind::Kind, services::Service};
use routewright_e2e::base::net::{Forward, NetNs};
use routewright_e2e::base::sh::{self, wait_for};
use routewright_e2e::base::{skip::report_skip, wait};
use routewright_e2e::scenario::context::scenario_alone;
use routewright_e2e::tools::Tools;
use routewright_e2e::tools::{Part, image, is_root};
use rustix::process::{Pid, Signal, kill_process_group};

const LIMIT: Duration = Duration::from_secs(300);
const EVERY: Duration = Duration::from_millis(500);

/// Ends a cluster, and checks that no process, file, mount, cgroup or container of it is left.
fn assert_nothing_stays(kind: &Kind, end: impl FnOnce()) {
    let groups = fs::read_to_string(kind.state().join("cgroups")).unwrap_or_default();
    let engine = kind.keeper.engine();
    end();
    kind.keeper.process().wait_gone(LIMIT).unwrap();
    assert!(!kind.state().exists());
    assert!(!fs::read_to_string("/proc/mounts").unwrap().contains(kind.name()));
    if let Some(engine) = engine {
        // A cgroup can be removed only after its last process.
        assert!(!engine.alive() && !groups.is_empty());
        assert_eq!(groups.lines().find(|group| fs::exists(group).unwrap()), None);
    } else {
        let filter = format!("--filter=label=io.x-k8s.kind.cluster={}", kind.name());
        assert_eq!(
            sh::run(sh::command("docker", ["ps", "-aq", &filter])).unwrap(),
            ""
        );
    }
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn services_can_be_frozen_killed_and_restarted_and_nothing_stays() {
    let name = "services_can_be_frozen_killed_and_restarted_and_nothing_stays";
    scenario_alone(name, Options::named("rw-services"), async |s| {
        // When the API server is frozen, then it does not answer; and goes on afterwards
        let kind = s.cluster.kind()?;
        kind.set_frozen(Service::Apiserver, true)?;
        assert!(
            s.cluster
                .kubectl(["get", "--raw=/version", "--request-timeout=1s"])
                .is_err()
        );
        kind.set_frozen(Service::Apiserver, false)?;
        kind.wait_api()?;
        // When etcd and the API server are killed, then what was stored is there
        s.cluster.kubectl(["create", "configmap", "kept"])?;
        kind.restart(Service::Etcd)?;
        kind.restart(Service::Apiserver)?;
        s.cluster.kubectl(["get", "configmap", "kept"])?;
        // When the cluster is taken down with a frozen service, then nothing is left
        kind.set_frozen(Service::Kubelet, true)?;
        assert_nothing_stays(kind, || s.cluster.down().unwrap());
        Ok(())
    })
    .await;
}

#[test]
#[ignore = "needs a cluster"]
fn a_node_ends_with_its_owner_however_that_ends() {
    if routewright_e2e::backend::external::is_selected() {
        return report_skip(
            "a_node_ends_with_its_owner_however_that_ends",
            "a kind cluster of its own",
        );
    }
    for part in Engine::choose().unwrap().parts() {
        Tools::open().unwrap().part(*part).unwrap();
    }
    for (purpose, signal) in [("rw-kill", Signal::KILL), ("rw-interrupt", Signal::INT)] {
        // Given a process whose cluster runs its first Pods. A background job would ignore SIGINT.
        let name = Options::named(purpose).name;
        let words = [
            "--default-signal=INT",
            env!("CARGO_BIN_EXE_e2e"),
            "--name",
            &name,
            "hold",
        ];
        let mut owner = sh::command("env", words).process_group(0).spawn().unwrap();
        let find = || Kind::attach(&name).and_then(|kind| kind.exec(["pidof", "etcd"]).map(|_| kind));
        let kind = wait_for("etcd", LIMIT, EVERY, || find().map_err(|e| e.to_string()));
        // When its whole group gets the signal, as by Ctrl-C, then the cluster goes
        let end = || kill_process_group(Pid::from_child(&owner), signal).unwrap();
        assert_nothing_stays(&kind.inspect_err(|_| end()).unwrap(), end);
        owner.wait().unwrap();
    }
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn a_pod_leaves_a_drained_node_and_dies_with_a_stopped_one() {
    let options = Options {
        workers: 2,
        ..Options::named("rw-three")
    };
    scenario_alone(
        "a_pod_leaves_a_drained_node_and_dies_with_a_stopped_one",
        options,
        async |s| {
            // Given a Pod on one of two workers, which answers on the third node
            s.cluster.own_node()?;
            let kind = s.cluster.kind()?;
            let kubectl = |words: &str| {
                s.cluster
                    .kubectl(["-n", s.ns()].into_iter().chain(words.split(' ')))
            };
            s.cluster.load_part(Part::TestApp).await?;
            kubectl(&format!("create deployment echo --image={}", image::TESTAPP))?;
            kubectl("expose deployment echo --port=8080")?;
            let address = s.cluster.cluster_ip(s.ns(), "echo").await?;
            let fetch = || async {
                s.cluster
                    .fetch("echo", address, 8080, "/")
                    .await
                    .map_err(|e| e.to_string())
            };
            let find_serving_node = async || {
                assert_eq!(wait::eventually("an answer", LIMIT, fetch).await?.status, 200);
                kubectl("get pods -o jsonpath={.items[*].spec.nodeName}")
            };
            let first = find_serving_node().await?;
            // When its node is drained, then the other worker serves
            kind.drain(&first)?;
            let second = find_serving_node().await?;
            assert_ne!(first, second);
            // When that node stops, then nothing answers until it is back
            kind.stop_node(&second)?;
            assert!(fetch().await.is_err());
            kind.start_node(&second)?;
            assert_eq!(find_serving_node().await?, second);
            Ok(())
        },
    )
    .await;
}

#[test]
#[ignore = "needs root"]
fn a_forwarded_port_carries_both_ways_and_closes() {
    if !is_root() {
        return report_skip("a_forwarded_port_carries_both_ways_and_closes", "root");
    }
    // Given a server that answers when its client has finished speaking, in this very namespace
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let to = server.local_addr().unwrap();
    std::thread::spawn(move || {
        for s in server.incoming() {
            let (mut s, mut text) = (s.unwrap(), String::new());
            s.read_to_string(&mut text).unwrap();
            s.write_all(text.to_uppercase().as_bytes()).unwrap();
        }
    });
    let ns = NetNs::open("/proc/self/ns/net".as_ref()).unwrap();
    // When a client speaks through the forwarded port, then it gets the whole answer
    let forward = Forward::open(&ns, 0, to).unwrap();
    let local = forward.local();
    let mut client = TcpStream::connect(local).unwrap();
    client.write_all(&b"hello ".repeat(100_000)).unwrap();
    client.shutdown(Shutdown::Write).unwrap();
    let mut text = String::new();
    client.read_to_string(&mut text).unwrap();
    assert_eq!(text, "HELLO ".repeat(100_000));
    // When it is dropped, then the port closes
    drop(forward);
    wait_for(
        "closed port",
        Duration::from_secs(5),
        Duration::from_millis(10),
        || match TcpStream::connect_timeout(&local, Duration::from_millis(200)) {
            Ok(_) => Err("still open".to_owned()),
            Err(_) => Ok(()),
        },
    )
    .unwrap();
}
