//! The book's task pages: their manifests are accepted with the extensions that they name, and their tables of requests hold.

use std::net::TcpListener;

use serde_json::{Value, json};

use crate::{
    site::{Site, context, edge, name_backend, object, on_each_gateway, service, yaml},
    tyk_gateway::allowed_port,
    wire::Echo,
};

/// Returns the pieces of a text that stand in backticks.
fn list_code(text: &str) -> Vec<&str> {
    text.split('`').skip(1).step_by(2).collect()
}

/// Creates what the pages take for granted, and returns the port of the plain listener.
fn furnish(site: &mut Site, has_ports: bool) -> u16 {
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
    for name in ["https", "canary", "rewrites", "cors", "timeouts"] {
        let page = format!("{}/../../docs/src/tyk/{name}.md", env!("CARGO_MANIFEST_DIR"));
        let page = std::fs::read_to_string(page).unwrap();
        let extensions = list_code(page.split_once("Extensions: ").unwrap().1)[0];
        let manifests = page
            .split_once("```yaml\n")
            .unwrap()
            .1
            .split_once("```")
            .unwrap()
            .0;
        let rows: Vec<&str> = page.lines().filter(|line| line.starts_with("| `")).collect();
        assert!(!rows.is_empty(), "{name}");
        on_each_gateway(extensions, |site| {
            let port = furnish(site, extensions.contains("data-planes"));
            site.cluster
                .set(service("shop/silent", &silent.local_addr().unwrap().to_string()));
            site.apply(manifests.split("\n---\n").map(yaml));
            assert_eq!(site.cluster.list_troubles(), [""; 0], "{name}");
            for row in &rows {
                let cells: Vec<Vec<&str>> = row.split('|').skip(1).map(list_code).collect();
                let headers: Vec<_> = cells[1]
                    .iter()
                    .map(|header| header.split_once(": ").unwrap())
                    .collect();
                let answer = site.ask_at(port, cells[0][0], &headers);
                if row.contains("` gets `") {
                    let arrived = format!(
                        "{}{}",
                        answer.echo()["headers"]["host"].as_str().unwrap(),
                        answer.target()
                    );
                    assert_eq!(cells[2], [name_backend(&answer), arrived], "{row}");
                    continue;
                }
                assert_eq!(answer.status.to_string(), cells[2][0], "{row}");
                for (header, value) in cells[2].iter().filter_map(|piece| piece.split_once(": ")) {
                    assert_eq!(answer.header(header), Some(value), "{row}");
                }
            }
        });
    }
}
