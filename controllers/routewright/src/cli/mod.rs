//! The command line. Each command has a file; `main` only parses and dispatches.

pub mod cleanup;
pub mod connect;
pub mod crds;
mod failure;
pub mod logging;
pub mod namespaces;
pub mod probe;
mod proxy;
pub mod run;
pub mod translate;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand, error::ErrorKind};

pub use failure::Failure;

/// Website exposure for Garage buckets, and Gateway API on Tyk.
#[derive(Debug, Parser)]
#[command(
    name = "routewright",
    version,
    about,
    propagate_version = true,
    disable_help_subcommand = true
)]
pub struct Cli {
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run the operator.
    Run(Box<run::RunArgs>),
    /// Print the CustomResourceDefinitions, ready for `kubectl apply --server-side -f -`.
    Crds,
    /// Take back what would keep objects from being deleted without the operator; the chart does on uninstall.
    Cleanup(cleanup::CleanupArgs),
    /// Print what Tyk would serve for manifests, and the statuses that they would get. Needs no cluster.
    Translate(translate::TranslateArgs),
    /// Fail unless every replica at an address is ready and has its CRDs; `helm test` runs this.
    #[command(hide = true)]
    Probe(probe::ProbeArgs),
    /// Print a completion script for a shell, e.g. `source <(routewright completions bash)`.
    Completions {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Print version and the API versions that this build knows.
    Version,
}

/// Parses the command line. Help and version end the process; wrong usage becomes a one-line failure.
pub fn parse(words: impl IntoIterator<Item = std::ffi::OsString>) -> Result<Cli, Failure> {
    let mut command = build_command();
    let matches = command.try_get_matches_from_mut(words);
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
        let lines = lines.join(" ");
        Failure::usage(format!("{}; try --help", lines.trim_start_matches("error: ")))
    })
}

/// The commands and their flags. A variable that is set to nothing counts as left out, so that the flag has its default:
/// templates write such variables.
fn build_command() -> clap::Command {
    Cli::command().mut_subcommands(|command| {
        command.mut_args(|flag| {
            let value = flag.get_env().and_then(std::env::var_os);
            match value.is_some_and(|value| value.is_empty()) {
                true => flag.env(clap::builder::Resettable::Reset),
                false => flag,
            }
        })
    })
}

/// `routewright version`
#[allow(clippy::print_stdout)]
pub fn print_version() {
    println!("routewright {}", env!("CARGO_PKG_VERSION"));
    println!(
        "garage.rajsingh.info: GarageBucket v1beta1, GarageCluster v1beta2, GarageReferenceGrant v1beta1"
    );
    println!("networking.k8s.io/v1 Ingress, gateway.networking.k8s.io/v1 HTTPRoute");
    println!("tyk.tyk.io: OperatorContext v1alpha1, TykOasApiDefinition v1alpha1");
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
