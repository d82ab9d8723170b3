//! `routewright cleanup`: removes everything that would block deletions once the operator is gone. The chart runs it on
//! uninstall. It deletes APIs in Tyk, but never buckets in Garage.

mod confirmation;
mod garage;
mod objects;
mod other_installations;
mod preview;
mod report;
pub mod stop;
pub mod tyk;
mod tyk_access;
mod tyk_apis;

use std::{io::IsTerminal, path::PathBuf, sync::Arc, time::Duration};

use clap::Args;
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, Client};
use reconcile_kit::{cache::WatchHub, metrics::Metrics};

pub use garage::{release_buckets, release_keys};

use super::{
    connect::{self, KubeFlags, KubeconfigFlags, Session},
    failure::Failure,
    namespaces::WatchNamespaces,
    output::print,
    snapshot::{Gap, evaluate, kinds},
};
use routewright_garage::bucket::FINALIZER;
use routewright_tyk::{
    CONTROLLER_NAME,
    client::http::{Limits, Pools},
    contexts::{open_record, record_name, with_managed_planes},
    controllers::{Reach, build_reach},
    installation::extension::Extensions,
    objects::Key,
    sync::SyncSettings,
};

/// Flags of `cleanup`.
#[derive(Args, Clone, Debug)]
#[command(after_help = AFTER_HELP, group = clap::ArgGroup::new("what").required(true).multiple(true).args(["garage", "tyk", "dry_run"]))]
pub struct CleanupArgs {
    /// Take the operator's finalizer off GarageBuckets and GarageKeys. Buckets and keys in Garage stay as they are. Stop the operator first.
    #[arg(long)]
    pub garage: bool,

    /// With --garage: release only this kind.
    #[arg(long, help_heading = FOR_JOBS, env = "GARAGE_ONLY", value_name = "KIND", value_parser = ["buckets", "keys"])]
    pub garage_only: Option<String>,

    /// Delete the operator's APIs, policies and keys from Tyk, so that their routes are served no more, and take its finalizers,
    /// annotations and statuses off all objects. Stop the operator first.
    #[arg(long)]
    pub tyk: bool,

    /// With --tyk: leave the APIs, policies and keys in Tyk, with annotation and status. Only what keeps objects from being deleted is taken off.
    #[arg(long, requires = "tyk")]
    pub keep_apis: bool,

    /// Name the cluster and count what would change, and change nothing. Alone, it counts for --garage and --tyk.
    #[arg(long)]
    pub dry_run: bool,

    /// Do not ask for confirmation, and do not read standard input.
    #[arg(short, long)]
    pub yes: bool,

    /// With --garage: where buckets are looked at.
    #[command(flatten)]
    pub namespaces: WatchNamespaces,

    /// With --tyk: the operator's controllerName. The command leaves the entries of other controllers alone.
    #[arg(long, env = "TYK_CONTROLLER_NAME", default_value = CONTROLLER_NAME, value_name = "NAME")]
    pub tyk_controller_name: String,

    /// With --tyk: the operator's extensions. With listener-sets, the status of ListenerSets is reset too.
    #[arg(
        long,
        env = "TYK_EXTENSIONS",
        value_name = "NAMES",
        default_value = "",
        hide_default_value = true
    )]
    pub tyk_extensions: Extensions,

    /// With --tyk: the operator ran managed data planes, whose APIs are deleted too. Their Pods stay with their Gateways.
    #[arg(long, env = "ENABLE_TYK_MANAGED")]
    pub enable_tyk_managed: bool,

    /// With --tyk: the operator's name of the cluster, in the owner of its APIs. Empty: the uid of the namespace kube-system.
    #[arg(long, env = "TYK_CLUSTER_ID", default_value = "", value_name = "ID")]
    pub tyk_cluster_id: String,

    /// With --tyk: the DNS suffix of the cluster, to recognise a URL that names a Service.
    #[arg(
        long,
        env = "CLUSTER_DOMAIN",
        default_value = "cluster.local",
        value_name = "DOMAIN"
    )]
    pub cluster_domain: String,

    /// With --tyk: file with PEM certificates that are trusted besides the system's.
    #[arg(long, env = "EXTRA_CA_FILE", value_name = "FILE")]
    pub extra_ca_file: Option<PathBuf>,

    /// With --tyk: how long deleting APIs is tried, in seconds. The command then names the remaining APIs and continues.
    #[arg(long, default_value_t = 90, value_name = "SECONDS")]
    pub tyk_timeout: u64,

    /// Do nothing and fail while this Deployment is there with the feature on: for a Job that must only run on uninstall. In
    /// the namespace of --namespace.
    #[arg(
        long, help_heading = FOR_JOBS,
        value_name = "NAME",
        requires = "namespace",
        conflicts_with = "stop_deployment"
    )]
    pub unless_deployed: Option<String>,

    /// Scale this Deployment to 0 before. In the namespace of --namespace.
    #[arg(long, help_heading = FOR_JOBS, value_name = "NAME", requires = "namespace")]
    pub stop_deployment: Option<String>,

    /// With --stop-deployment: do nothing and fail if the Deployment does not belong to this Helm release:
    /// NAME, or NAMESPACE/NAME.
    #[arg(long, help_heading = FOR_JOBS, value_name = "RELEASE", requires = "stop_deployment")]
    pub helm_release: Option<String>,

    /// Wait before until no Pod with these labels runs, for 90 s at most. In the namespace of --namespace.
    #[arg(long, help_heading = FOR_JOBS, value_name = "SELECTOR", requires = "namespace")]
    pub after_pods: Option<String>,

    /// Where the operator runs. This does not limit the cleanup to a namespace.
    #[arg(
        long,
        visible_alias = "operator-namespace",
        env = "POD_NAMESPACE",
        value_name = "NAMESPACE"
    )]
    pub namespace: Option<String>,

    /// With --tyk: name of the operator's installation. With --namespace, OperatorContexts that its GatewayClasses named
    /// earlier are found in the ConfigMap NAME-tyk-places there.
    #[arg(long, env = "INSTANCE", value_name = "NAME", default_value = "routewright")]
    pub instance: String,

    /// The cluster.
    #[command(flatten)]
    pub cluster: KubeconfigFlags,
}

impl CleanupArgs {
    /// The features that are cleaned up.
    fn features(&self) -> Vec<stop::Feature> {
        let garage = self.releases("buckets").then_some(stop::Feature::GarageBuckets);
        let keys = self.releases("keys").then_some(stop::Feature::GarageKeys);
        let tyk = self.tyk.then_some(stop::Feature::Tyk);
        garage.into_iter().chain(keys).chain(tyk).collect()
    }

    /// Whether the command releases this value of `--garage-only`.
    fn releases(&self, kind: &str) -> bool {
        self.garage && self.garage_only.as_deref().is_none_or(|only| only == kind)
    }
}

const FOR_JOBS: &str = "For the chart's Jobs";

const AFTER_HELP: &str = "\
On a terminal, names the cluster, counts what would change, and asks before it acts, unless you pass --yes. Without a \
terminal, a piped answer other than yes cancels, and the command acts if no input comes within two seconds. With --tyk it also speaks \
to each Tyk, under the url of its OperatorContext: run it where that name resolves. An operator that still runs puts \
everything back.

Exit codes:
  0  nothing that the objects record is left; it may be run again at any time
  1  an API is left in Tyk, or the API server refused something; standard error names each; or no uninstall is under way
     (--unless-deployed, --helm-release) or you answered no, and nothing was changed
  2  wrong usage, a kubeconfig that cannot be used, or the terminal gave no answer
  3  the API server cannot be reached, or you may not list the objects to count them";

/// Prints what the cleanup would change.
async fn print_preview(args: &CleanupArgs) -> Result<(), Failure> {
    // Only --dry-run may come without a feature.
    let is_for_all = !args.garage && !args.tyk;
    let args = &CleanupArgs {
        garage: args.garage || is_for_all,
        tyk: args.tyk || is_for_all,
        ..args.clone()
    };
    let session = Session::open(&KubeFlags {
        cluster: args.cluster.clone(),
        ..KubeFlags::default()
    })
    .await?;
    let found = evaluate(&session, |snapshot| {
        let (mut lines, mut variables) = (Vec::new(), Vec::new());
        lines.extend(
            args.stop_deployment
                .iter()
                .map(|name| format!("scale Deployment {name} to 0")),
        );
        for (name, kind, finalizer, variable) in [
            ("buckets", kinds::BUCKET, FINALIZER, "ENABLE_GARAGE_BUCKETS"),
            (
                "keys",
                kinds::KEY,
                routewright_garage::key::FINALIZER,
                "ENABLE_GARAGE_KEYS",
            ),
        ] {
            if args.releases(name) {
                lines.extend(preview::preview_garage(
                    snapshot,
                    kind,
                    finalizer,
                    &args.namespaces.named(),
                )?);
                variables.push(variable);
            }
        }
        if args.tyk {
            lines.extend(preview::preview_tyk(
                snapshot,
                &args.tyk_controller_name,
                args.keep_apis,
            )?);
            lines.extend(preview::preview_access(
                snapshot,
                &args.tyk_controller_name,
                args.keep_apis,
            )?);
            variables.push("ENABLE_TYK");
        }
        Ok::<_, Gap>((lines, preview::find_running_operators(snapshot, &variables)))
    });
    let (lines, running) = found
        .await?
        .map_err(|gap| Failure::no_access(format!("cleanup: nothing was changed: {gap}")))?;
    let heading = if lines.is_empty() {
        "There is nothing to clean up."
    } else {
        "The cleanup would:"
    };
    let mut text = format!("Cluster: {}\n{heading}\n", session.describe());
    text.extend(lines.iter().map(|line| format!("  - {line}\n")));
    if args.stop_deployment.is_none() {
        text.extend(running.iter().map(|name| {
            format!("Warning: {name} still runs. Scale it to 0 first, or it undoes the cleanup.\n")
        }));
    }
    print(&text);
    Ok(())
}

/// In the other commands, `--namespace` selects objects. The chart's Jobs set the variable, and need no explanation.
fn explain_namespace(args: &CleanupArgs) {
    let is_typed = |namespace: &&String| std::env::var("POD_NAMESPACE").as_ref() != Ok(*namespace);
    if let Some(namespace) = args.namespace.as_ref().filter(is_typed) {
        print(&format!(
            "Note: {namespace} is where the operator runs. The cleanup is not limited to that namespace; only \
             --watch-namespaces limits --garage.\n"
        ));
    }
}

/// Prints the preview, and fails unless the user or the script lets the cleanup go on.
async fn confirm(args: &CleanupArgs, cluster: &str) -> Result<(), Failure> {
    let preview = print_preview(args).await;
    if std::io::stdin().is_terminal() {
        return preview.and_then(|()| confirmation::ask_on_terminal());
    }
    // A script needs no right that only the preview uses.
    if preview.is_err() {
        print(&format!("Cluster: {cluster}\n"));
    }
    confirmation::obey_piped_answer()
}

/// Runs the command and prints the counts.
#[allow(clippy::print_stdout, clippy::print_stderr)]
pub async fn run(args: CleanupArgs) -> Result<(), Failure> {
    let failed = |error: kube::Error| Failure::other(format!("cleanup: {}", connect::one_line(&error)));
    let (config, cluster) = connect::load(&args.cluster).await?;
    explain_namespace(&args);
    if args.dry_run {
        print_preview(&args).await?;
        println!("Dry run: nothing was changed.");
        return Ok(());
    } else if args.yes {
        println!("Cluster: {cluster}");
    } else {
        confirm(&args, &cluster).await?;
    }
    let client = Client::try_from(config).map_err(failed)?;
    let operator = args.namespace.as_deref().unwrap_or_default();
    if let Some(name) = &args.unless_deployed {
        stop::refuse_while_deployed(&client, operator, name, &args.features()).await?;
    }
    if let Some(name) = &args.stop_deployment {
        if let Some(release) = &args.helm_release {
            stop::refuse_unless_released(&client, operator, name, release).await?;
        }
        stop::scale_down(&client, operator, name).await?;
    }
    if let Some(labels) = &args.after_pods {
        stop::wait_for_pods(&client, operator, labels).await?;
    }
    if args.garage {
        let named = args.namespaces.named();
        let namespaces: Vec<&str> = named.iter().map(String::as_str).collect();
        if args.releases("buckets") {
            let freed = release_buckets(&client, &namespaces).await.map_err(failed)?;
            println!("GarageBuckets freed of {FINALIZER}: {freed}");
        }
        if args.releases("keys") {
            let freed = release_keys(&client, &namespaces).await.map_err(failed)?;
            println!(
                "GarageKeys freed of {}: {freed}",
                routewright_garage::key::FINALIZER
            );
        }
    }
    if args.tyk {
        let access = if args.keep_apis {
            None
        } else {
            Some(build_tyk_access(&args, &client).await?)
        };
        let report = tyk::clean_with(
            &client,
            &args.tyk_controller_name,
            access.as_ref(),
            args.tyk_extensions,
        )
        .await
        .map_err(failed)?;
        println!("{report}");
        for not_ours in &report.foreign {
            let (why, id, route) = (&not_ours.why, &not_ours.id, not_ours.route.route_title());
            eprintln!("not deleted, since {why}: {id} of {route}");
        }
        for left in &report.left {
            eprintln!("{left}");
        }
        for refused in report.unlisted.iter().chain(&report.refused) {
            eprintln!("not done: {refused}");
        }
        if !report.is_clean() {
            return Err(Failure::other(format!(
                "cleanup: APIs left in Tyk: {}, objects not cleaned up: {}; remove the causes above, and run it again",
                report.left.len(),
                report.unlisted.len() + report.refused.len()
            )));
        }
    }
    Ok(())
}

/// Accesses Tyk as the operator does, but without a Lease.
async fn build_tyk_access(args: &CleanupArgs, client: &Client) -> Result<tyk::TykAccess, Failure> {
    let extra_ca = args.extra_ca_file.as_deref().map(std::fs::read).transpose();
    let extra_ca = extra_ca.map_err(|error| Failure::usage(format!("--extra-ca-file: {error}")))?;
    let pools = Pools::new(extra_ca.as_deref(), Limits::default())
        .map_err(|error| Failure::usage(format!("--extra-ca-file: {error}")))?;
    let cluster = if args.tyk_cluster_id.is_empty() {
        let namespaces: Api<Namespace> = Api::all(client.clone());
        let found = namespaces.get_metadata("kube-system").await;
        let found =
            found.map_err(|error| Failure::other(format!("cleanup: namespace kube-system: {error}")))?;
        found.metadata.uid.unwrap_or_default()
    } else {
        args.tyk_cluster_id.clone()
    };
    let Reach { sync, contexts } = build_reach(
        (
            client,
            &WatchHub::new(client.clone(), Metrics::default()),
            &args.cluster_domain,
        ),
        Arc::new(pools),
        Arc::new(|| true),
        // No controller runs during cleanup, so notifications are dropped.
        Arc::new(|_| {}),
        SyncSettings::default(),
    );
    let to_key = |namespace| Key::new(namespace, record_name(&args.instance));
    let record = open_record(client, args.namespace.as_ref().map(to_key));
    let record = with_managed_planes(record, args.enable_tyk_managed);
    Ok(tyk::TykAccess {
        sync,
        contexts,
        record,
        cluster,
        limit: Duration::from_secs(args.tyk_timeout),
    })
}
