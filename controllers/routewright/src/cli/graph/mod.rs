//! `routewright graph`: prints how Gateways, routes, APIs, backends and buckets are connected.

mod draw;
mod topology;

use clap::{Args, ValueEnum};

use super::{
    connect::{KubeFlags, Session},
    diagnosis::absence::check_namespace,
    failure::Failure,
    output::{print, print_note},
    snapshot::evaluate,
    status::summary::choose_namespace,
};

/// The formats of a graph.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum GraphFormat {
    /// A flowchart for Markdown on GitHub or GitLab.
    #[default]
    Mermaid,
    /// Input for Graphviz.
    Dot,
    /// A picture for a browser. Needs no other tool.
    Svg,
}

/// Arguments of `graph`.
#[derive(Args, Clone, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct GraphArgs {
    /// Format of the output.
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub output: GraphFormat,

    /// Look at all namespaces. That is the default; the flag is kubectl's.
    #[arg(short = 'A', long, conflicts_with = "namespace")]
    pub all_namespaces: bool,

    /// The cluster.
    #[command(flatten)]
    pub kube: KubeFlags,
}

const AFTER_HELP: &str = "\
With --namespace, draws the routes and buckets of that namespace, with the Gateways and clusters that they use.

Exit codes:
  0  the graph was printed
  2  wrong usage, or a kubeconfig that cannot be used
  3  the API server cannot be reached, or the graph is empty because you may not list the objects";

/// Runs the command and returns its exit code.
pub async fn run(args: &GraphArgs) -> Result<u8, Failure> {
    let session = Session::open(&args.kube).await?;
    let (topology, warning) = evaluate(&session, |snapshot| {
        let namespace = choose_namespace(
            snapshot,
            args.kube.namespace.as_deref(),
            &session.default_namespace,
        );
        (
            topology::build_topology(snapshot, namespace),
            check_namespace(snapshot, namespace),
        )
    })
    .await?;
    if let Some(warning) = warning {
        print_note(&format!("{}: {}.", warning.subject, warning.message));
    }
    match (topology.nodes.is_empty(), topology.unseen.first()) {
        (true, Some(why)) => {
            return Err(Failure::no_access(format!(
                "nothing to draw: {why}; choose a namespace with --namespace"
            )));
        }
        (true, None) => print_note("The graph is empty: there are no Gateways, routes or buckets."),
        (false, Some(_)) => print_note(&format!(
            "The graph is incomplete: {}.",
            topology.unseen.join("; ")
        )),
        (false, None) => {}
    }
    print(&match args.output {
        GraphFormat::Mermaid => draw::draw_mermaid(&topology),
        GraphFormat::Dot => draw::draw_dot(&topology),
        GraphFormat::Svg => draw::draw_svg(&topology),
    });
    Ok(0)
}
