//! The first steps of a new user: the examples of `--help`, inputs of other controllers, and the migration's advice.

use clap::{CommandFactory, Parser};
use routewright::cli::Cli;

use super::program;

const SITES: &str = "
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: nginx, namespace: shop}
spec: {gatewayClassName: nginx, listeners: [{name: http, protocol: HTTP, port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {ports: [{port: 80}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: www, namespace: shop}
spec: {parentRefs: [{name: nginx}], hostnames: [www.test], rules: [{backendRefs: [{name: web, port: 80}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
spec: {parentRefs: [{name: nginx}], hostnames: [admin.test], rules: [{backendRefs: [{name: web, port: 80}]}]}
metadata:
  name: admin
  namespace: shop
";

fn translate(manifests: &str) -> (i32, String, String) {
    program(
        &["translate", "-f", "-", "-o", "table"],
        Some(manifests.as_bytes()),
    )
}

#[test]
fn the_help_of_each_command_has_examples_that_parse() {
    for command in Cli::command().get_subcommands().filter(|one| !one.is_hide_set()) {
        let (_, help, _) = program(&[command.get_name(), "--help"], None);
        let start = format!("  routewright {}", command.get_name());
        let examples = Vec::from_iter(help.lines().filter(|line| line.starts_with(&start)));
        assert!(!examples.is_empty(), "{help}");
        for example in examples {
            let words = example.split_whitespace();
            let parsed = Cli::try_parse_from(words.take_while(|word| !["|", ">"].contains(word)));
            assert!(parsed.is_ok(), "{example}: {parsed:?}");
        }
    }
}

#[test]
fn an_ingress_leads_to_its_converter() {
    let (code, _, errors) =
        translate("{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: shop}}");
    assert_eq!(code, 0);
    assert!(errors.contains("ingress2gateway print"), "{errors}");
}

#[test]
fn a_gateway_of_another_class_leads_to_the_managed_class() {
    let class = "{apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: nginx}, \
                 spec: {controllerName: example.com/nginx}}";
    for manifests in [SITES.to_owned(), format!("{SITES}---\n{class}")] {
        let (_, _, errors) = translate(&manifests);
        assert!(errors.contains("gatewayClassName to tyk-managed"), "{errors}");
    }
}

#[test]
fn the_annotation_of_the_migration_closes_the_login_and_leaves_the_public_site() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/src/tyk/migration.md");
    let page = std::fs::read_to_string(path).unwrap();
    let annotations = page.lines().find(|line| line.contains(" annotations: {"));
    let moved = SITES.replace("gatewayClassName: nginx", "gatewayClassName: tyk-managed");
    let reaches_backend = |manifests: &str| {
        let (_, table, _) = translate(manifests);
        ["www.test", "admin.test"].map(|host| {
            let mut rows = table.lines();
            rows.any(|row| row.contains(host) && row.contains("http://web.shop"))
        })
    };
    assert_eq!(reaches_backend(&moved), [true, true]);
    let annotated = format!("{moved}  {}\n", annotations.unwrap().trim());
    assert_eq!(reaches_backend(&annotated), [true, false]);
}
