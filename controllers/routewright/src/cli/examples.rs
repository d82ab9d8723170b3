//! The examples that `--help` shows for each command.

use clap::Command;

/// Each example is a command with its arguments, and its purpose.
#[rustfmt::skip]
const EXAMPLES: &[(&str, &str)] = &[
    ("status", "Count the buckets and routes by reason"),
    ("status -n shop --watch", "Follow one namespace during a repair"),
    ("why https://shop.example.com/orders", "Follow a URL to its backend"),
    ("why garagebucket/docs -n storage", "Explain a bucket and its website"),
    ("check --pre", "Check a cluster before the installation"),
    ("check", "Check an installation"),
    ("graph -n shop -o svg > shop.svg", "Draw one namespace"),
    ("collect --file support.tar.gz", "Write an archive for a bug report"),
    ("run --enable-garage-buckets --enable-ingress", "Manage buckets, and expose them by Ingress"),
    ("crds | kubectl apply --server-side -f -", "Install the CRDs without the chart"),
    ("cleanup --dry-run", "Count what a clean-up would change"),
    ("cleanup --tyk --enable-tyk-managed", "Delete the APIs from Tyk, after you have stopped the operator"),
    ("translate -f manifests/ -o table", "Preview manifests without a cluster"),
    ("translate --from-cluster -f route.yaml -o table", "Preview a change of the cluster"),
    ("completions bash > routewright.bash", "Write a script for bash to source"),
    ("version -o json", "Describe this build for a script"),
];

/// Puts a command's examples before the text that ends its help.
pub(super) fn add_examples(command: Command, program: &str) -> Command {
    let examples: Vec<String> = EXAMPLES
        .iter()
        .filter(|(words, _)| words.split(' ').next() == Some(command.get_name()))
        .map(|(words, purpose)| format!("  # {purpose}\n  {program} {words}"))
        .collect();
    if examples.is_empty() {
        return command;
    }
    let mut parts = vec![format!("Examples:\n{}", examples.join("\n"))];
    parts.extend(command.get_after_help().map(ToString::to_string));
    command.after_help(parts.join("\n\n"))
}
