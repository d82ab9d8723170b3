//! Guards the exit codes: those that each command's help lists, and those that the program returns without a cluster.

use std::{fs, path::Path, process::Stdio};

use clap::{Command, CommandFactory};
use routewright::cli::{Cli, Failure};

use super::listing::{Listing, assert_unbroken, assert_verdict, read_released};

const READERS: [&str; 7] = [
    "status",
    "why bucket/a",
    "check",
    "graph",
    "collect",
    "cleanup --garage --dry-run",
    "translate --from-cluster",
];

fn list_documented(program: &Command) -> Listing {
    let mut listing = Listing::default();
    for command in program.get_subcommands() {
        let help = command
            .get_after_help()
            .map(ToString::to_string)
            .unwrap_or_default();
        let table = help.lines().skip_while(|line| *line != "Exit codes:");
        let codes = table.filter_map(|line| line.split_whitespace().next()?.parse::<u8>().ok());
        listing.add(
            format!("help of {}", command.get_name()),
            codes.map(|code| code.to_string()),
        );
    }
    listing
}

fn add_returned(listing: &mut Listing) {
    for (class, failure) in [
        ("other", Failure::other("")),
        ("usage", Failure::usage("")),
        ("no access", Failure::no_access("")),
        ("not found", Failure::not_found("")),
    ] {
        listing.add(format!("failure: {class}"), [failure.code.to_string()]);
    }
    // A port that is bound and does not listen refuses every connection, and no other process can take it.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let folder = std::env::temp_dir().join(format!("routewright-exit-codes-{}", std::process::id()));
    fs::create_dir_all(&folder).unwrap();
    let config = serde_json::json!({
        "current-context": "x", "contexts": [{"name": "x", "context": {"cluster": "c"}}],
        "clusters": [{"name": "c", "cluster": {"server": format!("http://{}", socket.local_addr().unwrap())}}],
    });
    fs::write(folder.join("unreachable"), config.to_string()).unwrap();
    fs::write(folder.join("broken"), "[").unwrap();
    let others = [
        "version",
        "crds",
        "--help",
        "--wrong",
        "run",
        "translate -f absent.yaml",
        "cleanup --garage",
    ];
    let cases = READERS.iter().chain(&others).map(|line| (line, "broken"));
    for (line, kubeconfig) in cases.chain(READERS.iter().map(|line| (line, "unreachable"))) {
        let code = run(&folder, line, kubeconfig);
        listing.add(format!("{line}, kubeconfig {kubeconfig}"), [code.to_string()]);
    }
    fs::remove_dir_all(folder).unwrap();
}

fn run(folder: &Path, line: &str, kubeconfig: &str) -> i32 {
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_routewright"));
    command
        .args(line.split(' '))
        .current_dir(folder)
        .stdin(Stdio::null());
    command.env_clear().env("KUBECONFIG", folder.join(kubeconfig));
    command.envs(["METRICS_ADDR", "PROBE_ADDR"].map(|name| (name, "127.0.0.1:0")));
    command.output().unwrap().status.code().unwrap()
}

#[test]
fn the_program_keeps_its_released_exit_codes() {
    let mut now = list_documented(&Cli::command());
    add_returned(&mut now);
    assert_unbroken(&read_released("exit-codes", || now.clone()).find_breaks(&now));
}

#[test]
fn a_changed_exit_code_is_found_and_a_new_one_passes() {
    let released = list_documented(&Cli::command());
    for (to, expected) in [("\n  5  ", "help of why: lost `4`"), ("\n  5  new\n  4  ", "")] {
        let planted = Cli::command().mut_subcommand("why", |why| {
            let help = why.get_after_help().unwrap().to_string();
            why.after_help(help.replace("\n  4  ", to))
        });
        assert_verdict(to, &released.find_breaks(&list_documented(&planted)), expected);
    }
}
