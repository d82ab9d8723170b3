//! `e2e`: scenarios, and the test cluster by hand. Parses the command line; everything else is in the library.

use std::io::Write as _;
use std::process::{ExitCode, Stdio};
use std::time::{Duration, Instant};

use clap::{Parser, Subcommand};
use routewright_e2e::backend::addresses::hand_out_addresses;
use routewright_e2e::backend::engine::Engine;
use routewright_e2e::backend::external;
use routewright_e2e::backend::keeper::{Options, clean_stale};
use routewright_e2e::backend::kind::{Kind, OUTSIDE};
use routewright_e2e::backend::services::Service;
use routewright_e2e::base::env::read_variable;
use routewright_e2e::base::sh::{self, say};
use routewright_e2e::base::wait::PATIENCE;
use routewright_e2e::cluster::{Cluster, reset};
use routewright_e2e::demo::{self, Chapter, local};
use routewright_e2e::install::tyk::Which;
use routewright_e2e::run::{jobs, suite};
use routewright_e2e::run::{proof, transparency};
use routewright_e2e::tools::{Part, Tools, prebuilt};
use routewright_e2e::{Error, Result, bench, conformance, pages};

/// Tests and demos on real clusters, and a kind cluster to use by hand. Without a command: `test cluster`.
#[derive(Parser)]
#[command(name = "e2e", version)]
struct Cli {
    /// Name of the cluster.
    #[arg(long, global = true, default_value = "routewright")]
    name: String,
    #[command(subcommand)]
    command: Option<What>,
}

#[derive(Subcommand)]
enum What {
    /// Run parts of the suite, or scenarios by name, and count the tests.
    ///
    /// `test` runs every part, `test unit fake-api` these two, and `test unit NAME` such tests of that part. `test NAME` runs the
    /// scenarios with that part of a name, or of the module e2e/tests/NAME. The last lines are `PART: N passed, N failed, N
    /// skipped`; the exit code is 0 only if every part ran, passed something and failed nothing.
    Test(suite::Arguments),
    /// List the scenarios, each with the parts of the suite that run it.
    Scenarios,
    /// The main job on a cluster of its own: a request that fails, then comes back through an Ingress and an HTTPRoute.
    ///
    /// `demo tyk`: an HTTPRoute that the stand-in for Tyk serves, and one that is refused. Both need no root and no Go.
    /// `TYK_GATEWAY_BIN` with `TYK_GATEWAY_TEMPLATES` gives a real Tyk Gateway, and `E2E_KUBECONFIG` or `E2E_CLUSTER=kind`
    /// another cluster; each implies --pods.
    Demo {
        /// Which part of the product.
        #[arg(value_enum, default_value_t = Chapter::Website)]
        chapter: Chapter,
        /// Leave the cluster running.
        #[arg(long)]
        keep: bool,
        /// End the cluster that --keep has left.
        #[arg(long, conflicts_with_all = ["keep", "pods"])]
        stop: bool,
        /// Run Pods and the Helm chart, on kind. Needs Docker or root.
        #[arg(long)]
        pods: bool,
        /// The version of Kubernetes: 1.33 or 1.34.
        #[arg(long, default_value = "1.34", value_name = "VERSION", conflicts_with = "pods")]
        kubernetes: String,
        /// The version of Garage.
        #[arg(long, default_value = "2.2", value_name = "VERSION", conflicts_with = "pods")]
        garage: local::GarageVersion,
    },
    /// The application of the demo of Tyk.
    #[command(hide = true)]
    Echo { address: std::net::SocketAddr },
    /// Play histories of the whole operator in simulated time: `sim --seeds 10000 --from 1`, `sim --seed 7` replays one and
    /// tells it line by line, `sim --proof [NAME]` puts known faults back, one by one, and finds them. `sim --help` lists the rest.
    #[command(disable_help_flag = true)]
    Sim {
        /// Arguments of the simulator.
        #[arg(value_name = "ARGUMENT", trailing_var_arg = true, allow_hyphen_values = true)]
        words: Vec<String>,
    },
    /// Measure the operator; results in target/bench. Numbers: against raw writes of the same objects, with this many
    /// buckets. `tyk`: Gateway API on Tyk, compared with Envoy Gateway; `tyk-alone`: without Envoy Gateway. `keys`:
    /// buckets and keys, against raw calls of Garage's Admin API.
    Bench {
        /// How many buckets, one measurement each; or `tyk` or `tyk-alone`, then any of the parts `race`, `edits`, `growth`,
        /// `served`, `requests`, `kinds` and `sites`, and numbers of routes in place of the usual ones; or `keys`, then a number (1000).
        #[arg(value_name = "WHAT", default_values_t = ["1000".to_owned(), "10000".to_owned()])]
        what: Vec<String>,
    },
    /// The conformance suite of Gateway API, unmodified: against the stand-in for Tyk, and against a Tyk Gateway if
    /// `TYK_GATEWAY_BIN` and `TYK_GATEWAY_TEMPLATES` give one. Reports go to docs/conformance.
    Conformance {
        /// Only against this one.
        #[arg(long, value_enum)]
        against: Option<Against>,
        /// Enable every extension of Gateway API on Tyk, and skip no test.
        #[arg(long)]
        extensions: bool,
        /// Let Routewright run a Tyk for each Gateway; implies --extensions.
        #[arg(long)]
        managed: bool,
        /// Only these tests of the suite, without a report.
        #[arg(long, value_name = "TEST", num_args = 1.., value_delimiter = ',')]
        test: Vec<String>,
    },
    /// Check on a real Tyk Gateway that requests come through unchanged, or that the route's status says otherwise.
    ///
    /// Needs `TYK_GATEWAY_BIN` and `TYK_GATEWAY_TEMPLATES`, and no cluster. `ROUTEWRIGHT_BINARY` selects another operator.
    Transparency {
        /// Only the tests whose names start with this, such as `requests`, `requests_without`, `edits` or `listeners`.
        #[arg(default_value = "", hide_default_value = true)]
        part: String,
        /// Only the scenarios whose name, `shape/definition/neighbour`, matches this regular expression.
        #[arg(long, value_name = "PATTERN")]
        only: Option<String>,
    },
    /// Fetch or build what kind needs, or everything, into the cache.
    Tools {
        /// Also Helm, Contour, Envoy, Garage, Lua, echo servers, the conformance suite and the peers of the benchmarks.
        #[arg(long)]
        all: bool,
        /// Only these tools.
        #[arg(value_name = "TOOL", conflicts_with = "all", value_parser = Part::ALL.map(Part::name))]
        names: Vec<String>,
    },
    /// Start a kind cluster that stays, until `down` or the end of its time.
    Up {
        /// Hours after which it ends by itself.
        #[arg(long, default_value_t = 8)]
        hours: u64,
        /// With what the quick start needs: Contour and Envoy, the images of Garage and of the operator, Helm.
        #[arg(long)]
        furnished: bool,
        /// The number of nodes. With several, the first one runs only the control plane.
        #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=8))]
        nodes: u8,
    },
    /// Run a program in the cluster's network, e.g. `e2e exec -- kubectl get pods -A`.
    Exec {
        /// The program and its arguments.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        words: Vec<String>,
    },
    /// Load image archives.
    Import {
        /// OCI archives.
        #[arg(required = true)]
        archives: Vec<std::path::PathBuf>,
    },
    /// Kill one of the control plane's services, and wait for its return.
    Restart {
        /// The service.
        service: Service,
    },
    /// End the cluster and remove everything of it.
    Down,
    /// Start a kind cluster that lives no longer than this process.
    #[command(hide = true)]
    Hold,
    /// Serve a kept cluster: a port to its API server, addresses for LoadBalancer Services. Ends with the cluster.
    #[command(hide = true)]
    Attend,
}

/// The gateway that serves the routes of the suite.
#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Against {
    /// The stand-in for Tyk.
    StandIn,
    /// The given Tyk Gateway.
    TykGateway,
}

fn provide_tools(all: bool, names: &[String]) -> Result<()> {
    let tools = Tools::open()?;
    let mut parts = Part::ALL.to_vec();
    parts.retain(|part| all || names.iter().any(|name| name == part.name()));
    if parts.is_empty() {
        parts.extend(Engine::choose()?.parts());
    }
    for part in parts {
        say(format!("{}: {}", part.name(), tools.part(part)?.display()));
    }
    Ok(())
}

fn main() -> ExitCode {
    match run(Cli::parse()) {
        Ok(code) => code,
        Err(e) => {
            say(e.to_string());
            ExitCode::FAILURE
        }
    }
}

fn run(cli: Cli) -> Result<ExitCode> {
    match cli.command.unwrap_or(What::Test(suite::Arguments {
        words: vec!["cluster".to_owned()],
        ..suite::Arguments::default()
    })) {
        What::Test(arguments) => {
            arguments.check()?;
            let passed = suite::run(&arguments);
            return Ok(if passed {
                ExitCode::SUCCESS
            } else {
                ExitCode::FAILURE
            });
        }
        What::Scenarios => {
            let lines = jobs::describe_scenarios()?.join("\n");
            // A closed pipe is the reader's decision.
            let _ = writeln!(std::io::stdout(), "{lines}");
        }
        What::Demo { stop: true, .. } => local::stop(&cli.name)?,
        What::Demo { chapter, keep, .. } if external::is_selected() => {
            return show_on_external(chapter, keep);
        }
        What::Demo {
            chapter,
            keep,
            pods,
            kubernetes,
            garage,
            ..
        } => {
            if pods
                || read_variable("E2E_CLUSTER").is_some_and(|name| name != "node")
                || (chapter == Chapter::Tyk && Which::given()?.is_some())
            {
                return show(chapter, keep);
            }
            let kubernetes = prebuilt::find_kubernetes(&kubernetes)?;
            runtime()?.block_on(local::show(
                &cli.name,
                chapter,
                local::Versions { kubernetes, garage },
                keep,
            ))?;
        }
        What::Echo { address } => local::tyk::serve_echo(address)?,
        What::Sim { words } => {
            if let [first, rest @ ..] = words.as_slice()
                && first == "--proof"
            {
                let found = proof::run(rest.first().map_or("", String::as_str))?;
                return Ok(if found {
                    ExitCode::SUCCESS
                } else {
                    ExitCode::FAILURE
                });
            }
            return status(&mut jobs::simulator(&words));
        }
        What::Bench { what } => return measure(&what),
        What::Conformance {
            against,
            extensions,
            managed,
            test: tests,
        } => {
            let extensions = extensions || managed;
            return conform(
                against,
                &conformance::RunOptions {
                    extensions,
                    managed,
                    tests,
                },
            );
        }
        What::Transparency { part, only } => {
            return Ok(ExitCode::from(u8::from(!transparency::run(
                &part,
                only.as_deref(),
            )?)));
        }
        What::Tools { all, names } => provide_tools(all, &names)?,
        What::Up {
            hours,
            furnished,
            nodes,
        } => {
            let kind = up(&cli.name, hours, usize::from(nodes - 1))?;
            if furnished {
                furnish(&cli.name)?;
                say(
                    "`cargo e2e exec -- bash` is a shell in it, with kubectl and helm: docs/src/quick-start.md",
                );
            }
            say(format!(
                "export KUBECONFIG={}",
                kind.state().join(OUTSIDE).display()
            ));
            say("`cargo e2e exec -- kubectl get pods -A`; `cargo e2e down` ends it");
            say(format!("logs in {}", kind.state().join("log").display()));
        }
        What::Exec { words } => {
            let kind = Kind::attach(&cli.name)?;
            return status(kind.enter(words).stdin(Stdio::inherit()));
        }
        What::Import { archives } => {
            let kind = Kind::attach(&cli.name)?;
            archives.iter().try_for_each(|archive| kind.load(archive))?;
        }
        What::Restart { service } => Kind::attach(&cli.name)?.restart(service)?,
        What::Down => match Kind::attach(&cli.name) {
            Ok(kind) => kind.keeper.end()?,
            Err(_) => clean_stale()?,
        },
        What::Hold => {
            let _kind = Kind::up(
                &Tools::open()?,
                &Options {
                    name: cli.name,
                    ..Options::named("rw")
                },
            )?;
            loop {
                std::thread::park();
            }
        }
        What::Attend => {
            let kind = Kind::attach(&cli.name)?;
            let _forward = kind.publish_api(OUTSIDE)?;
            let keeper = kind.keeper.process();
            hand_out_addresses(kind.state().join(OUTSIDE), move || keeper.alive());
            while keeper.alive() {
                std::thread::sleep(Duration::from_millis(500));
            }
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn status(c: &mut std::process::Command) -> Result<ExitCode> {
    let status = c.status().map_err(|source| Error::Io {
        what: format!("start {}", sh::shown(c)),
        source,
    })?;
    Ok(ExitCode::from(
        u8::try_from(status.code().unwrap_or(1)).unwrap_or(1),
    ))
}

/// Starts a kept cluster and the process that attends to it.
fn up(name: &str, hours: u64, workers: usize) -> Result<Kind> {
    use std::os::unix::process::CommandExt as _;
    let ttl = Duration::from_secs(hours * 3600);
    let options = Options {
        name: name.to_owned(),
        ttl,
        workers,
        keep: true,
        ..Options::named("rw")
    };
    let kind = Kind::up(&Tools::open()?, &options)?;
    let io = |source| Error::Io {
        what: "start the attendant".to_owned(),
        source,
    };
    let log = std::fs::File::create(kind.state().join("log/attend.log")).map_err(io)?;
    let mut c = sh::command(std::env::current_exe().map_err(io)?, ["--name", name, "attend"]);
    c.stdin(Stdio::null())
        .stdout(log.try_clone().map_err(io)?)
        .stderr(log);
    c.process_group(0).spawn().map_err(io)?;
    let kubeconfig = kind.state().join(OUTSIDE);
    sh::wait_for(
        "port to the API server",
        PATIENCE,
        Duration::from_millis(20),
        || {
            if kubeconfig.exists() {
                Ok(())
            } else {
                Err("no kubeconfig".to_owned())
            }
        },
    )?;
    Ok(kind)
}

/// Puts what a reader of the documentation needs on a kept cluster.
fn furnish(name: &str) -> Result<()> {
    let cluster: &'static Cluster = Box::leak(Box::new(Cluster::attach(name)?));
    let runtime = runtime()?;
    let address = runtime.block_on(pages::furnish(cluster))?;
    say(format!(
        "Contour's Envoy answers on {address}, inside of the node"
    ));
    Ok(())
}

fn runtime() -> Result<tokio::runtime::Runtime> {
    tokio::runtime::Runtime::new().map_err(|source| Error::Io {
        what: "start the runtime".to_owned(),
        source,
    })
}

/// A cluster for this process alone; it lives until it is taken down.
fn create_cluster(name: &str) -> Result<&'static Cluster> {
    Ok(Box::leak(Box::new(Cluster::create(&Options::named(name))?)))
}

fn measure(what: &[String]) -> Result<ExitCode> {
    const PROFILE: &str = "E2E_PROFILE";
    let keys = bench::keys::parse_size(what)?;
    let tyk = bench::tyk::Selection::parse(what)?;
    let unknown = |w: &String| {
        Error::other(format!(
            "{w:?} is neither a number of buckets nor keys, tyk or tyk-alone"
        ))
    };
    let sizes: Vec<usize> = match tyk {
        Some(_) => Vec::new(),
        None if keys.is_some() => Vec::new(),
        None => what
            .iter()
            .map(|w| w.parse().map_err(|_| unknown(w)))
            .collect::<Result<_>>()?,
    };
    let measures_operator = tyk.as_ref().is_none_or(bench::tyk::Selection::measures_operator);
    if measures_operator && std::env::var_os(PROFILE).is_none() {
        // Figures are of the release build: this program again, with the profile set.
        let program = std::env::current_exe().map_err(|source| Error::Io {
            what: "find this program".to_owned(),
            source,
        })?;
        let mut c = sh::command(program, std::env::args_os().skip(1));
        return status(c.env(PROFILE, "release"));
    }
    if let Some(selection) = &tyk
        && let Some(folder) = bench::tyk::run_without_cluster(selection)?
    {
        say(format!("results in {}", folder.display()));
        return Ok(ExitCode::SUCCESS);
    }
    let cluster = create_cluster("routewright-bench")?;
    let runtime = runtime()?;
    let done = if let Some(selection) = &tyk {
        runtime.block_on(bench::tyk::run(cluster, selection))
    } else if let Some(size) = keys {
        runtime.block_on(bench::keys::run(cluster, size))
    } else {
        runtime.block_on(bench::exposure::run(cluster, &sizes))
    };
    cluster.down()?;
    let folder = done?;
    if tyk.is_none() && keys.is_none() {
        bench::exposure::stack(&folder)?;
    }
    say(format!("results in {}", folder.display()));
    Ok(ExitCode::SUCCESS)
}

/// Runs the suite on a cluster of its own for each Tyk. Success only if everything that must pass passes.
fn conform(against: Option<Against>, options: &conformance::RunOptions) -> Result<ExitCode> {
    let mut all = Vec::new();
    if against != Some(Against::TykGateway) {
        all.push(Which::Double);
    }
    if against != Some(Against::StandIn) {
        match Which::given()? {
            Some(which) => all.push(which),
            None if against.is_some() => {
                return Err(Error::Missing(
                    "TYK_GATEWAY_BIN and TYK_GATEWAY_TEMPLATES: a Tyk Gateway and its templates".to_owned(),
                ));
            }
            None => say("no Tyk Gateway is given (TYK_GATEWAY_BIN): the stand-in alone"),
        }
    }
    let mut good = true;
    for which in all {
        let cluster = create_cluster("rw-conformance")?;
        let runtime = runtime()?;
        let ran = runtime.block_on(conformance::run(cluster, which.clone(), options.clone()));
        let wrong = match &ran {
            Ok(outcome) if options.tests.is_empty() => outcome.wrong(),
            Ok(outcome) => outcome.wrong_among(&options.tests),
            Err(e) => vec![e.to_string()],
        };
        if !wrong.is_empty() {
            say(format!(
                "evidence in {}",
                cluster.evidence("conformance", &[]).display()
            ));
        }
        cluster.down()?;
        let outcome = ran?;
        if options.tests.is_empty() {
            say(format!(
                "report in {}",
                conformance::keep(&which, &outcome)?.display()
            ));
        }
        for line in &wrong {
            say(line);
        }
        good &= wrong.is_empty();
    }
    Ok(if good {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Shows a demo on an external cluster. Refuses to touch objects that exist, and removes its own unless `keep` is set.
fn show_on_external(chapter: Chapter, keep: bool) -> Result<ExitCode> {
    let begun = Instant::now();
    if keep && std::env::var_os("E2E_KUBECONFIG").is_none_or(|file| file.is_empty()) {
        return Err(Error::other(
            "--keep needs a cluster that stays: create one with kind, and set E2E_KUBECONFIG",
        ));
    }
    let (namespaces, class): (&[&str], _) = match chapter {
        Chapter::Website => (&[demo::website::NAMESPACE], None),
        Chapter::Tyk => (
            &[demo::tyk::PLATFORM, demo::tyk::NAMESPACE],
            Some("gatewayclass/tyk"),
        ),
    };
    match chapter {
        Chapter::Website => demo::website::prepare()?,
        Chapter::Tyk => demo::tyk::prepare()?,
    }
    demo::announce_cluster();
    let (started, runtime) = (Instant::now(), runtime()?);
    let cluster = runtime.block_on(Cluster::shared())?;
    let objects = namespaces.iter().map(|name| format!("namespace/{name}"));
    for object in objects.chain(class.map(str::to_owned)) {
        if cluster.kubectl(["get", &object]).is_ok() {
            return Err(Error::other(format!(
                "the demo creates {object}, which exists: delete it, or use another cluster"
            )));
        }
    }
    let shown = match chapter {
        Chapter::Website => runtime
            .block_on(demo::website::run(cluster, started, keep))
            .map(drop),
        Chapter::Tyk => runtime.block_on(demo::tyk::run(cluster, started, keep)).map(drop),
    };
    let mut removed = Ok(());
    if !keep {
        if let Some(class) = class {
            // After an early failure, the class or its kind does not exist.
            let _ = cluster.kubectl(["delete", class, "--wait=false"]);
            let _ = cluster.kubectl([
                "patch",
                class,
                "--type=merge",
                "-p",
                r#"{"metadata":{"finalizers":null}}"#,
            ]);
        }
        removed = runtime.block_on(reset::remove_namespaces(cluster, namespaces));
        cluster.down()?;
    }
    shown.and(removed)?;
    let fate = if keep { "Kept" } else { "Removed" };
    let (took, names) = (demo::seconds(begun), namespaces.join(", "));
    demo::tell(format!(
        "\nDone in {took}. {fate}: the operator, and the namespaces of the demo ({names})."
    ));
    Ok(ExitCode::SUCCESS)
}

fn show(chapter: Chapter, keep: bool) -> Result<ExitCode> {
    let (name, begun) = (demo::NODE, Instant::now());
    if Kind::attach(name).is_ok() {
        return Err(Error::other(format!(
            "a demo runs already: `cargo e2e --name {name} down` ends it"
        )));
    }
    match chapter {
        Chapter::Website => demo::website::prepare()?,
        Chapter::Tyk => demo::tyk::prepare()?,
    }
    demo::announce_cluster();
    let started = Instant::now();
    let cluster = if keep {
        up(name, 8, 0)?;
        Cluster::attach(name)?
    } else {
        // Ends with this process, also when that is interrupted.
        Cluster::create(&Options {
            name: name.to_owned(),
            ..Options::named("rw")
        })?
    };
    // For the rest of the process: what the demo makes refers to it.
    let cluster: &'static Cluster = Box::leak(Box::new(cluster));
    let runtime = runtime()?;
    let (shown, ns, get, edit) = match chapter {
        Chapter::Website => {
            let address = runtime.block_on(demo::website::run(cluster, started, keep));
            let curl = address.map(|ip| format!("curl -s -H 'Host: {}' http://{ip}/", demo::website::HOST));
            (
                curl,
                demo::website::NAMESPACE,
                "garagebuckets -o wide",
                "garagebucket hello",
            )
        }
        Chapter::Tyk => (
            runtime.block_on(demo::tyk::run(cluster, started, keep)),
            demo::tyk::NAMESPACE,
            "httproute shop -o yaml",
            "httproute shop",
        ),
    };
    if keep {
        let e2e = format!("cargo e2e --name {name}");
        demo::tell("\nThe cluster stays, for 8 hours at most. To play with:");
        if let Ok(curl) = &shown {
            demo::tell(format!("  {e2e} exec -- {curl}"));
        }
        demo::tell(format!("  {e2e} exec -- kubectl -n {ns} get {get}"));
        demo::tell(format!("  {e2e} exec -- kubectl -n {ns} edit {edit}"));
        demo::tell(format!("  {e2e} down"));
    } else {
        cluster.down()?;
    }
    shown?;
    let left = if keep {
        ""
    } else {
        " Everything that was started has ended."
    };
    demo::tell(format!("\nDone in {}.{left}", demo::seconds(begun)));
    Ok(ExitCode::SUCCESS)
}
