//! The operator as `cargo install` builds it outside the checkout. Each installation must serve the page of the demo.

use std::path::Path;

use routewright_e2e::base::sh;
use routewright_e2e::tools::released::Workshop;

/// The demo fails unless its page comes back through an Ingress and through an HTTPRoute.
fn serve_page(name: &str, program: &Path) {
    let name = format!("{name}-{}", std::process::id());
    let mut demo = sh::command(env!("CARGO_BIN_EXE_e2e"), ["--name", &name, "demo"]);
    demo.env("ROUTEWRIGHT_BINARY", program);
    demo.env_remove("E2E_KUBECONFIG").env_remove("E2E_CLUSTER");
    let told = sh::run(demo).unwrap();
    assert!(told.contains("HTTP 200 <h1>Hello from a bucket</h1>"), "{told}");
}

#[test]
#[ignore = "needs programs from conda-forge, and builds the operator"]
fn an_operator_from_the_packages_serves_a_page() {
    let workshop = Workshop::open().unwrap();
    serve_page("packages", &workshop.install_from_packages().unwrap());
}

#[test]
#[ignore = "needs programs from conda-forge, and builds the operator"]
fn an_operator_from_a_git_url_serves_a_page() {
    let workshop = Workshop::open().unwrap();
    serve_page("git", &workshop.install_from_git().unwrap());
}
