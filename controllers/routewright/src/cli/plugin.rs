//! Lets the binary act as a kubectl plugin, by the name under which it is started. Runs no command.

use std::{ffi::OsString, path::Path};

use clap::Command;

/// kubectl runs a program of this name for `kubectl routewright`.
const PLUGIN: &str = "kubectl-routewright";
/// kubectl runs a program of this name to complete the plugin's arguments.
const COMPLETER: &str = "kubectl_complete-routewright";
const KUBE_FLAGS: [&str; 5] = [
    "-n",
    "--namespace",
    "--context",
    "--kubeconfig",
    "--request-timeout",
];

fn is_started_as(name: &str) -> bool {
    std::env::args_os()
        .next()
        .is_some_and(|program| Path::new(&program).file_name().is_some_and(|file| file == name))
}

/// Returns the program's name as the user types it.
pub fn program_name() -> &'static str {
    if is_started_as(PLUGIN) {
        "kubectl routewright"
    } else {
        "routewright"
    }
}

/// Whether kubectl asks for completions.
pub fn is_completer() -> bool {
    is_started_as(COMPLETER)
}

/// Moves the command before leading kube flags, because kubectl users write `-n shop why …` too.
pub fn move_command_first(mut words: Vec<OsString>) -> Vec<OsString> {
    let mut index = 1;
    while let Some(word) = words.get(index).and_then(|word| word.to_str()) {
        index += match word.split_once('=') {
            None if KUBE_FLAGS.contains(&word) => 2,
            Some((flag, _)) if KUBE_FLAGS.contains(&flag) => 1,
            _ => break,
        };
    }
    if let Some(leading) = words.get_mut(1..=index) {
        leading.rotate_right(1);
    }
    words
}

/// Completes the last word, in kubectl's protocol: one candidate per line, then a directive for the shell. `kinds` are
/// the kinds that `why` takes.
pub fn complete(cli: &Command, kinds: &[&str], words: &[String]) -> String {
    /// The directives: offer no files, and add no space after the word.
    const NO_FILES: u8 = 4;
    const NO_SPACE: u8 = 2;
    let (last, before) = words
        .split_last()
        .map_or(("", words), |(last, before)| (last.as_str(), before));
    let command = before.iter().find_map(|word| cli.find_subcommand(word));
    let is_previous = |flag: &&clap::Arg| {
        let names = [
            flag.get_long().map(|long| format!("--{long}")),
            flag.get_short().map(|short| format!("-{short}")),
        ];
        flag.get_action().takes_values()
            && before
                .last()
                .is_some_and(|word| names.contains(&Some(word.clone())))
    };
    let (candidates, directive): (Vec<String>, u8) = match command {
        None => (
            cli.get_subcommands()
                .map(|command| command.get_name().to_owned())
                .collect(),
            NO_FILES,
        ),
        Some(command) => match command
            .get_arguments()
            .find(is_previous)
            .map(clap::Arg::get_possible_values)
        {
            Some(values) if values.is_empty() => (Vec::new(), 0),
            Some(values) => (
                values.iter().map(|value| value.get_name().to_owned()).collect(),
                NO_FILES,
            ),
            None if command.get_name() == "why" && !last.starts_with('-') => (
                kinds.iter().map(|kind| kind.to_lowercase() + "/").collect(),
                NO_FILES | NO_SPACE,
            ),
            None => {
                let flags = command.get_arguments().filter(|flag| !flag.is_hide_set());
                (
                    flags
                        .filter_map(|flag| Some(format!("--{}", flag.get_long()?)))
                        .collect(),
                    NO_FILES,
                )
            }
        },
    };
    let lines = candidates.iter().filter(|candidate| candidate.starts_with(last));
    lines
        .map(|candidate| format!("{candidate}\n"))
        .chain([format!(":{directive}\n")])
        .collect()
}
