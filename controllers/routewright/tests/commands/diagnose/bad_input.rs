//! Bad input to each command gets one line that names it, and the documented exit code.

use fake_apiserver::{Fault, Matcher, Times};

use super::terminal::{Printed, Terminal};
use crate::tyk_objects::route;

const COMMANDS: [&str; 9] = [
    "status",
    "why shop/r",
    "why http://a.example.com/",
    "why route/r -n shop",
    "check",
    "graph",
    "collect",
    "translate --from-cluster",
    "cleanup --tyk --dry-run",
];

#[track_caller]
fn assert_one_line(printed: &Printed, code: i32, parts: &[&str]) {
    assert_eq!(
        (printed.code, printed.out.as_str(), printed.error.lines().count()),
        (code, "", 1),
        "{printed:?}"
    );
    for part in parts {
        assert!(printed.error.contains(part), "no {part:?} in {}", printed.error);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_command_names_a_cluster_that_cannot_be_used() {
    let terminal = Terminal::new().await;
    terminal.folder.file("broken", "a: [b");
    let good = std::fs::read_to_string(&terminal.kubeconfig).unwrap();
    terminal
        .folder
        .file("dead", &good.replace(&terminal.url, "http://127.0.0.1:9"));
    for command in COMMANDS {
        for (flags, code, parts) in [
            ("--kubeconfig broken", 2, ["--kubeconfig broken", "line 1"]),
            ("--kubeconfig absent", 2, ["--kubeconfig absent", "No such file"]),
            (
                "--context prod",
                2,
                ["no context is named \"prod\"", "it has [x]"],
            ),
            (
                "--kubeconfig dead",
                3,
                [
                    "cannot reach cluster x (http://127.0.0.1:9)",
                    "Connection refused",
                ],
            ),
        ] {
            assert_one_line(&terminal.run(&format!("{command} {flags}")).await, code, &parts);
        }
        for (status, part) in [(401, "rejects your credentials"), (403, "you may not")] {
            let fault = terminal
                .server
                .fault(Matcher::any(), Fault::Status(status), Times::Always);
            assert_one_line(&terminal.run(command).await, 3, &[part]);
            terminal.server.unfault(fault);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unknown_object_or_a_wrong_word_is_named() {
    let terminal = Terminal::new().await;
    terminal.server.create(route(&["/"]));
    terminal.folder.file("taken.tar.gz", "");
    let cases: [(&str, i32, &[&str]); 10] = [
        (
            "why route/r",
            4,
            &["HTTPRoute default/r does not exist", "--namespace"],
        ),
        ("why class other", 4, &["GatewayClass other does not exist"]),
        (
            "why listenerset/a",
            4,
            &["no CRD listenersets.gateway.networking.k8s.io"],
        ),
        ("why pod/a", 2, &["unknown kind \"pod\"", "httproute"]),
        ("why shop", 2, &["not KIND/NAME"]),
        ("why route/shop/r/x", 2, &["\"r/x\"", "NAMESPACE/NAME"]),
        ("status -n ../x", 2, &["--namespace", "lower-case"]),
        ("graph -o png", 2, &["mermaid, dot, svg"]),
        ("collect -f taken.tar.gz", 1, &["taken.tar.gz", "exists"]),
        (
            "translate -f taken.tar.gz --context x",
            2,
            &["need --from-cluster"],
        ),
    ];
    for (line, code, parts) in cases {
        assert_one_line(&terminal.run(line).await, code, parts);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_api_server_that_never_answers_is_given_up() {
    let terminal = Terminal::new().await;
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    terminal
        .folder
        .kubeconfig(&format!("http://{}", silent.local_addr().unwrap()));
    assert_one_line(
        &terminal.run("status --request-timeout 1s").await,
        3,
        &["no answer within 1 s"],
    );
}
