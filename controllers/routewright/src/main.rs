//! The binary: parses flags, dispatches, and turns a failure into one line and an exit code.

use std::process::ExitCode;

use routewright::cli::{self, Command, Failure};

// glibc does not return memory to the operating system after a relist; jemalloc does.
#[cfg(all(target_os = "linux", feature = "jemalloc"))]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// jemalloc keeps one arena instead of one per thread, caches only small blocks, and returns freed pages after a second.
/// `_RJEM_MALLOC_CONF` overrides this at run time. As a symbol, the settings hold however the binary is built.
#[cfg(all(target_os = "linux", feature = "jemalloc"))]
#[allow(
    unsafe_code,
    reason = "replaces jemalloc's weak symbol, a pointer to a C string"
)]
#[unsafe(export_name = "_rjem_malloc_conf")]
static ALLOCATOR_SETTINGS: &[u8; 46] = b"narenas:1,tcache_max:1024,dirty_decay_ms:1000\0";

fn main() -> ExitCode {
    if cli::plugin::is_completer() {
        cli::print_plugin_completions();
        return ExitCode::SUCCESS;
    }
    let result = cli::parse(std::env::args_os()).and_then(|cli| match cli.command {
        Command::Status(args) => run_to_end(cli::status::run(&args)),
        Command::Why(args) => run_to_end(cli::why::run(&args)),
        Command::Check(args) => run_to_end(cli::check::run(&args)),
        Command::Graph(args) => run_to_end(cli::graph::run(&args)),
        Command::Collect(args) => run_to_end(cli::collect::run(&args)),
        Command::Run(args) => {
            to_exit_code(build_runtime().and_then(|runtime| runtime.block_on(cli::run::run(*args))))
        }
        Command::Cleanup(args) => {
            to_exit_code(build_runtime().and_then(|runtime| runtime.block_on(cli::cleanup::run(args))))
        }
        Command::Crds => to_exit_code(cli::crds::print()),
        Command::Translate(args) => run_to_end(cli::translate::run(&args)),
        Command::Probe(args) => {
            to_exit_code(build_runtime().and_then(|runtime| runtime.block_on(cli::probe::run(args))))
        }
        Command::Completions { shell } => {
            cli::print_completions(shell);
            Ok(0)
        }
        Command::Version { output } => to_exit_code(cli::print_version_as(output)),
    });
    match result {
        Ok(code) => ExitCode::from(code),
        Err(failure) => {
            cli::print_failure(&failure);
            ExitCode::from(failure.code)
        }
    }
}

/// The exit code of a command that knows only success and failure.
fn to_exit_code(result: Result<(), Failure>) -> Result<u8, Failure> {
    result.map(|()| 0)
}

/// Runs a command that reads a cluster. A DNS lookup that has timed out must not delay the exit.
fn run_to_end(command: impl Future<Output = Result<u8, Failure>>) -> Result<u8, Failure> {
    let runtime = build_runtime()?;
    let result = runtime.block_on(command);
    runtime.shutdown_background();
    result
}

fn build_runtime() -> Result<tokio::runtime::Runtime, Failure> {
    tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::other(format!("runtime: {error}")))
}
