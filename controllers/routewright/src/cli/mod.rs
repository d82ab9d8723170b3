//! The command line. Each command has a file; `main` only parses and dispatches.

pub mod check;
pub mod cleanup;
mod cluster_domain;
pub mod collect;
pub mod connect;
pub mod crds;
pub mod diagnosis;
mod examples;
mod failure;
pub mod graph;
pub mod logging;
pub mod namespaces;
mod nearest;
pub mod output;
pub mod plugin;
pub mod probe;
mod proxy;
pub mod run;
pub mod snapshot;
pub mod status;
pub mod translate;
mod version;
pub mod why;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand, error::ErrorKind};

pub use failure::Failure;

/// Website exposure for Garage buckets, and Gateway API on Tyk.
#[derive(Debug, Parser)]
#[command(
    name = "routewright",
    version,
    about,
    after_help = "COMMAND --help shows examples. The manual is in docs/src of the repository.",
    propagate_version = true,
    disable_help_subcommand = true
)]
pub struct Cli {
    /// The subcommand.
    #[command(subcommand)]
    pub command: Command,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Show the operator, and the buckets and routes by reason.
    Status(status::StatusArgs),
    /// Explain why an object or a URL does or does not serve traffic, and name the next step.
    Why(why::WhyArgs),
    /// Check the cluster before (--pre) or after the installation.
    Check(check::CheckArgs),
    /// Draw Gateways, routes, APIs, backends and buckets as Mermaid, DOT or SVG.
    Graph(graph::GraphArgs),
    /// Write a support archive without secrets.
    Collect(collect::CollectArgs),
    /// Run the operator.
    Run(Box<run::RunArgs>),
    /// Print the CustomResourceDefinitions, ready for `kubectl apply --server-side -f -`.
    Crds,
    /// Remove the operator's finalizers, and its APIs from Tyk. The chart runs this on uninstall.
    Cleanup(cleanup::CleanupArgs),
    /// Print the Tyk APIs and the statuses for a set of manifests, or for a cluster.
    Translate(translate::TranslateArgs),
    /// Fail unless every replica at an address is ready and has its CRDs; `helm test` runs this.
    #[command(hide = true)]
    Probe(probe::ProbeArgs),
    /// Print a completion script for a shell, e.g. `source <(routewright completions bash)`.
    Completions {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Print the version, its stored format, and the API versions that this build knows.
    Version {
        /// Format of the output.
        #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
        output: output::OutputFormat,
    },
}

/// Parses the command line. Help and version end the process; wrong usage becomes a one-line failure.
pub fn parse(words: impl IntoIterator<Item = std::ffi::OsString>) -> Result<Cli, Failure> {
    let mut command = build_command();
    let matches = command.try_get_matches_from_mut(plugin::move_command_first(words.into_iter().collect()));
    let cli = matches.and_then(|matches| Cli::from_arg_matches(&matches).map_err(|e| e.format(&mut command)));
    cli.map_err(|error| {
        // Help and version: to standard output, a success.
        if !error.use_stderr() || error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
            error.exit();
        }
        let text = error.to_string();
        let lines: Vec<&str> = text
            .lines()
            .map(str::trim)
            .take_while(|line| !line.starts_with("Usage:") && !line.starts_with("For more"))
            .filter(|line| !line.is_empty())
            .collect();
        let lines = lines.join(" ").replace(" tip: ", "; ");
        Failure::usage(format!("{}; try --help", lines.trim_start_matches("error: ")))
    })
}

/// The commands and their flags. A variable that is set to nothing counts as left out, so that the flag has its default:
/// templates write such variables.
fn build_command() -> clap::Command {
    Cli::command()
        .bin_name(plugin::program_name())
        .mut_subcommands(|command| {
            let command = cluster_domain::set_default(command);
            examples::add_examples(command, plugin::program_name()).mut_args(|flag| {
                let value = flag.get_env().and_then(std::env::var_os);
                match value.is_some_and(|value| value.is_empty()) {
                    true => flag.env(clap::builder::Resettable::Reset),
                    false => flag,
                }
            })
        })
}

/// `routewright version` in a format.
pub fn print_version_as(format: output::OutputFormat) -> Result<(), Failure> {
    match format {
        output::OutputFormat::Table => print_version(),
        output::OutputFormat::Json => _ = output::print(&output::to_json(&version::describe_build()?)?),
        output::OutputFormat::Yaml => _ = output::print(&output::to_yaml(&version::describe_build()?)?),
    }
    Ok(())
}

/// Answers kubectl's request for completions.
pub fn print_plugin_completions() {
    let words: Vec<String> = std::env::args_os()
        .skip(1)
        .map(|word| word.to_string_lossy().into_owned())
        .collect();
    let kinds: Vec<&str> = why::list_kinds().map(|(kind, _)| kind.name).collect();
    output::print(&plugin::complete(&Cli::command(), &kinds, &words));
}

/// `routewright version`
#[allow(clippy::print_stdout)]
pub fn print_version() {
    println!("routewright {}", env!("CARGO_PKG_VERSION"));
    println!(
        "garage.rajsingh.info: GarageBucket v1beta1, GarageCluster v1beta2, GarageKey v1beta1, GarageReferenceGrant v1beta1"
    );
    println!("networking.k8s.io/v1 Ingress, gateway.networking.k8s.io/v1 HTTPRoute");
    println!(
        "tyk.tyk.io: OperatorContext v1alpha1, TykOasApiDefinition v1alpha1, SecurityPolicy v1alpha1, TykSession v1alpha1"
    );
    println!("routewright.dev: AuthenticationFilter v1alpha1, LimitFilter v1alpha1");
    println!("stored format {}", version::STORED_FORMAT);
}

/// `routewright completions`: a script for a shell, from the same definitions as the commands.
pub fn print_completions(shell: clap_complete::Shell) {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "routewright", &mut script);
    // A closed pipe is the reader's decision.
    let _ = std::io::Write::write_all(&mut std::io::stdout().lock(), &script);
}

/// Prints the last line of a failed command.
#[allow(clippy::print_stderr)]
pub fn print_failure(failure: &Failure) {
    eprintln!("routewright: {failure}");
}
