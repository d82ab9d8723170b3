//! `routewright status`: prints a summary of the cluster, once or whenever it changes. `summary` decides its content.

mod findings;
pub mod summary;
mod text;

use std::{io::IsTerminal, time::Duration};

use clap::Args;
use jiff::Timestamp;

use self::summary::{ClusterSummary, choose_namespace, summarize_cluster};
use super::{
    connect::{KubeFlags, Session},
    failure::Failure,
    output::{OutputFlags, OutputFormat, print, print_note},
    snapshot::evaluate,
};

/// Arguments of `status`.
#[derive(Args, Clone, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct StatusArgs {
    /// List every controller and watch of the operator.
    #[arg(short, long)]
    pub verbose: bool,

    /// Keep running, and print the status again when it changes.
    #[arg(short, long)]
    pub watch: bool,

    /// With --watch: the seconds between two reads of the cluster.
    #[arg(long, value_name = "SECONDS", default_value_t = 5, requires = "watch", value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub interval: u64,

    /// Look at all namespaces. That is the default; the flag is kubectl's.
    #[arg(short = 'A', long, conflicts_with = "namespace")]
    pub all_namespaces: bool,

    /// The format.
    #[command(flatten)]
    pub output: OutputFlags,

    /// The cluster.
    #[command(flatten)]
    pub kube: KubeFlags,
}

const AFTER_HELP: &str = "\
Without --namespace, counts the objects of all namespaces. If you may not list those, counts the namespace of the context.

Exit codes:
  0  the status was printed, whatever it says
  2  wrong usage, or a kubeconfig that cannot be used
  3  the API server cannot be reached, or you may list none of the kinds";

const CLEAR_SCREEN: &str = "\u{1b}[H\u{1b}[2J";

/// Runs the command and returns its exit code.
pub async fn run(args: &StatusArgs) -> Result<u8, Failure> {
    let mut session = Session::open(&args.kube).await?;
    // The summary is useful without the answer of the operator's Pod, so it waits only briefly.
    session.proxy_timeout = args.kube.request_timeout.unwrap_or(Duration::from_secs(1));
    let (first, start) = (read_status(args, &session).await?, Timestamp::now());
    let mut shown = format_status(args, &session, &first, start)?;
    let mut is_open = print(&shown);
    let separator = match args.output.output {
        OutputFormat::Table if std::io::stdout().is_terminal() => CLEAR_SCREEN,
        OutputFormat::Table => "\n",
        OutputFormat::Json => "",
        OutputFormat::Yaml => "---\n",
    };
    while args.watch && is_open {
        tokio::time::sleep(Duration::from_secs(args.interval)).await;
        match read_status(args, &session).await {
            Ok(summary) => {
                // A growing age is no change, so the comparison uses one time.
                let compared = format_status(args, &session, &summary, start)?;
                if compared != shown {
                    let text = format_status(args, &session, &summary, Timestamp::now())?;
                    is_open = print(&format!("{separator}{text}"));
                    shown = compared;
                }
            }
            Err(failure) => {
                print_note(&format!("routewright: {failure}; trying again"));
                shown.clear();
            }
        }
    }
    Ok(0)
}

async fn read_status(args: &StatusArgs, session: &Session) -> Result<ClusterSummary, Failure> {
    let mut summary = evaluate(session, |snapshot| {
        let namespace = choose_namespace(
            snapshot,
            args.kube.namespace.as_deref(),
            &session.default_namespace,
        );
        summarize_cluster(snapshot, session.describe(), namespace, true)
    })
    .await?;
    if !summary.served.values().any(|served| *served)
        && summary.operators.is_empty()
        && let Some(note) = summary.notes.iter().find(|note| note.subject != "Operator")
    {
        let why = note.message.trim_start_matches("not checked: ");
        return Err(Failure::no_access(format!(
            "cannot read {session}: {why}; choose a namespace with --namespace"
        )));
    }
    let operators = summary
        .operators
        .iter_mut()
        .flat_map(|operator| &mut operator.health);
    operators
        .chain(&mut summary.notes)
        .for_each(|link| link.adapt_command(|command| session.adapt_command(command)));
    Ok(summary)
}

fn format_status(
    args: &StatusArgs,
    session: &Session,
    summary: &ClusterSummary,
    now: Timestamp,
) -> Result<String, Failure> {
    let why = session.adapt_command("routewright why");
    args.output.format(summary, |summary| {
        text::render_summary(summary, args.verbose, &why, now)
    })
}
