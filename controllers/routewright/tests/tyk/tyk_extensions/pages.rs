//! The book's task pages: their manifests are accepted with the extensions that they name, and their tables of requests hold.

use std::net::TcpListener;

use serde_json::{Value, json};

use super::{
    site::{Site, context, edge, object, on_each_gateway, service, yaml},
    wire::Echo,
};
use crate::tyk_gateway::allowed_port;

/// Returns the pieces of a text that stand in backticks.
fn list_code(text: &str) -> Vec<&str> {
    text.split('`').skip(1).step_by(2).collect()
}

/// Returns the section of a page below a second-level heading.
pub(crate) fn read_section(name: &str, heading: &str) -> String {
    let page = read_page(name);
    let (_, rest) = page.split_once(&format!("\n## {heading}\n")).unwrap();
    rest.split("\n## ").next().unwrap().to_owned()
}

fn read_page(name: &str) -> String {
    std::fs::read_to_string(format!(
        "{}/../../docs/src/tyk/{name}.md",
        env!("CARGO_MANIFEST_DIR")
    ))
    .unwrap()
}

/// Returns the first fenced block of a language.
pub(crate) fn find_block<'a>(page: &'a str, language: &str) -> &'a str {
    let (_, rest) = page.split_once(&format!("```{language}\n")).unwrap();
    rest.split_once("```").unwrap().0
}

/// Returns each row of a page's table, with the code in each cell.
pub(crate) fn list_rows(page: &str) -> Vec<(&str, Vec<Vec<&str>>)> {
    let rows = page.lines().filter(|line| line.starts_with("| `"));
    let rows: Vec<_> = rows
        .map(|row| (row, row.split('|').skip(1).map(list_code).collect()))
        .collect();
    assert!(!rows.is_empty(), "no table in:\n{page}");
    rows
}

/// Applies the manifests of a page, and asserts that all routes are served in full.
pub(crate) fn apply_manifests(site: &mut Site, page: &str) {
    site.apply(find_block(page, "yaml").split("\n---\n").map(yaml));
    assert_eq!(site.cluster.list_troubles(), [""; 0], "{page}");
}

/// Asserts that each `name: value` is among the headers, and that each bare name is not.
fn assert_headers<'a>(pieces: &[&str], find: impl Fn(&str) -> Option<&'a str>, row: &str) {
    for piece in pieces {
        match piece.split_once(": ") {
            Some((name, value)) => assert_eq!(find(name), Some(value), "{row}"),
            None => assert_eq!(find(piece), None, "{row}"),
        }
    }
}

/// Creates what the pages take for granted, and returns the port of the plain listener.
pub(crate) fn furnish(site: &mut Site, has_ports: bool) -> u16 {
    let mut gateway = edge(yaml("[{name: http, port: 80, protocol: HTTP}]"));
    gateway["metadata"] = json!({"namespace": "tyk", "name": "public"});
    let signed = rcgen::generate_simple_self_signed(vec!["shop.example.com".to_owned()]).unwrap();
    let mut secret = object("v1", "Secret", "tyk/shop", 0, Value::Null);
    secret["type"] = json!("kubernetes.io/tls");
    secret["stringData"] =
        json!({"tls.crt": signed.cert.pem(), "tls.key": signed.signing_key.serialize_pem()});
    site.cluster.set([gateway, secret]);
    for name in ["web", "web-next"] {
        site.cluster
            .set(service(&format!("shop/{name}"), &Echo::start(name).authority));
    }
    if !has_ports {
        return site.gateway.address().port();
    }
    let plain = allowed_port();
    let ports = json!([
        {"port": 80, "protocol": "HTTP", "targetPort": plain},
        {"port": 443, "protocol": "HTTPS", "targetPort": allowed_port()},
    ]);
    site.cluster
        .set([context(json!({"dataPlanes": [{"ports": ports}]}))]);
    plain
}

#[test]
fn every_task_page_does_what_its_table_says() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    for (name, heading) in [
        ("routes", "Change headers"),
        ("routes", "Rewrite and redirect"),
        ("routes", "Release a canary"),
        ("routes", "Allow requests from other origins (CORS)"),
        ("routes", "Limit the time of a request"),
        ("enable-extensions", "Redirect on a Tyk of your own"),
    ] {
        let page = read_section(name, heading);
        let (_, named) = page.split_once("Extensions: ").unwrap();
        let extensions = if named.starts_with("none") {
            ""
        } else {
            list_code(named)[0]
        };
        if extensions == "timeouts" && super::skips_on_5_13() {
            continue;
        }
        on_each_gateway(extensions, |site| {
            let port = furnish(site, extensions.contains("data-planes"));
            site.cluster
                .set(service("shop/silent", &silent.local_addr().unwrap().to_string()));
            apply_manifests(site, &page);
            for (row, cells) in list_rows(&page) {
                let headers: Vec<_> = cells[1]
                    .iter()
                    .map(|header| header.split_once(": ").unwrap())
                    .collect();
                let answer = site.ask_at(port, cells[0][0], &headers);
                if row.contains("` gets `") {
                    let got = &answer.echo()["headers"];
                    let arrived = format!("{}{}", got["host"].as_str().unwrap(), answer.target());
                    assert_eq!(cells[2][..2], [answer.name_backend(), arrived], "{row}");
                    assert_headers(&cells[2][2..], |name| got[name].as_str(), row);
                    continue;
                }
                assert_eq!(answer.status.to_string(), cells[2][0], "{row}");
                assert_headers(&cells[2][1..], |name| answer.header(name), row);
            }
        });
    }
}
