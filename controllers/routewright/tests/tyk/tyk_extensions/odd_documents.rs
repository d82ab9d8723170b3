//! Stories of the whole operator about documents that Tyk refuses, that would end it, or that strangers wrote.

use std::{fs, net::TcpStream};

use routewright_fixtures::skip;
use routewright_tyk::openapi::is_hazardous;
use serde_json::{Value, json};

use super::{
    generated::{ZOO, attach},
    operated::{Operated, SECRET, await_text, count_answers_during, on_each_tyk},
    ports::{put, set_listeners},
    site::yaml,
    wire,
};
use crate::{tyk_gateway::Given, tyk_objects::route_named};

fn publish(site: &Operated, name: &str) {
    let mut route = route_named(name, &format!("{name}.test"), &["/"]);
    route["spec"]["rules"][0]["backendRefs"][0]["name"] = json!("echo");
    put(site, route);
}

fn ask(port: u16, name: &str) -> String {
    if TcpStream::connect(("127.0.0.1", port)).is_err() {
        return "refused".to_owned();
    }
    let host = format!("{name}.test");
    wire::send(
        ([127, 0, 0, 1], port).into(),
        "GET",
        "/no/operation/has/this/very/long/path",
        &[("Host", &host)],
        b"",
    )
    .name_backend()
}

fn serve(site: &Operated, names: &[&str]) {
    set_listeners(site, "[{name: http, port: 80, protocol: HTTP}]");
    names.iter().for_each(|name| publish(site, name));
    names
        .iter()
        .for_each(|name| await_text("echo", || ask(site.http, name)));
}

/// Returns `status reason: message` of Accepted, or `pending`.
fn read_accepted(site: &Operated, kind: &str, name: &str) -> String {
    let status = &site.server.get(kind, "shop", name).unwrap()["status"];
    let conditions = status
        .pointer("/parents/0/conditions")
        .unwrap_or(&status["conditions"]);
    let found = conditions
        .as_array()
        .and_then(|all| all.iter().find(|one| one["type"] == "Accepted"));
    found.map_or("pending".to_owned(), |one| {
        format!("{} {}: {}", one["status"], one["reason"], one["message"]).replace('"', "")
    })
}

#[test]
fn stored_documents_that_no_read_survives_are_replaced_and_removed() {
    let refer = |n: usize| json!({"$ref": format!("#/components/schemas/s{n}")});
    let doubling = (0..17).map(|n| {
        (
            format!("s{n}"),
            json!({"properties": {"a": refer(n + 1), "b": refer(n + 1)}}),
        )
    });
    let doubling: Value = doubling.chain([("s17".to_owned(), json!({}))]).collect();
    on_each_tyk(&json!({}), |site| {
        serve(site, &["cycle", "doubling", "deleted", "neighbour"]);
        site.stop();
        for mut document in site.list_documents() {
            document["components"]["schemas"] =
                match document["x-routewright-owner"]["route"]["name"].as_str() {
                    Some("cycle" | "deleted") => json!({"s0": {"properties": {"next": refer(0)}}}),
                    Some("doubling") => doubling.clone(),
                    _ => continue,
                };
            document["x-routewright-hash"] = json!("0".repeat(64));
            let body = document.to_string();
            let answer = wire::send(
                site.address(),
                "POST",
                "/tyk/apis/oas",
                &[("x-tyk-authorization", SECRET)],
                body.as_bytes(),
            );
            assert_eq!(answer.status, 200, "{answer:?}");
        }
        site.control("GET", "/tyk/reload/?block=true");
        assert_eq!(
            site.list_documents()
                .iter()
                .filter(|one| is_hazardous(one))
                .count(),
            3
        );
        site.server.delete("HTTPRoute", "shop", "deleted");
        site.start();
        await_text("3 routes", || {
            format!("{} routes", site.server.list("HTTPRoute", "shop").len())
        });
        await_text("false", || {
            site.list_documents().iter().any(is_hazardous).to_string()
        });
        for (name, wanted) in [
            ("cycle", "echo"),
            ("doubling", "echo"),
            ("deleted", "404"),
            ("neighbour", "echo"),
        ] {
            assert_eq!(ask(site.http, name), wanted);
        }
    });
}

#[test]
fn a_definition_is_not_accepted_while_tyk_refuses_its_document() {
    on_each_tyk(&json!({}), |site| {
        serve(site, &["zoo"]);
        let mut refused = yaml(ZOO);
        refused["colour"] = json!("blue");
        for (text, wanted) in [
            (
                refused.to_string(),
                "False DocumentInvalid: Tyk refuses the document for HTTPRoute shop/zoo",
            ),
            (ZOO.to_owned(), "True Attached"),
        ] {
            attach("shop/zoo", &text, "{}")
                .into_iter()
                .for_each(|object| put(site, object));
            await_text(wanted, || read_accepted(site, "TykOasApiDefinition", "zoo"));
        }
        await_text("True", || read_accepted(site, "HTTPRoute", "zoo"));
    });
}

/// Attaches each text to a route of its own, removes the routes again, and returns their verdicts.
fn try_documents(site: &Operated, first: usize, texts: &[String]) -> Vec<String> {
    let names = Vec::from_iter((first..first + texts.len()).map(|n| format!("d{n}")));
    for (name, text) in names.iter().zip(texts) {
        attach(&format!("shop/{name}"), text, "{}")
            .into_iter()
            .for_each(|object| put(site, object));
    }
    for name in &names {
        await_text("true", || {
            let verdict = read_accepted(site, "TykOasApiDefinition", name);
            ["False NotAttached", "False DocumentInvalid"]
                .iter()
                .any(|read| verdict.starts_with(read))
                .to_string()
        });
        publish(site, name);
    }
    let verdicts = Vec::from_iter(names.iter().map(|name| {
        await_text("false", || {
            (read_accepted(site, "HTTPRoute", name) == "pending").to_string()
        });
        let verdict = read_accepted(site, "HTTPRoute", name);
        if verdict.starts_with("True") {
            await_text("echo", || ask(site.http, name));
        } else {
            await_text("False DocumentInvalid: ", || {
                read_accepted(site, "TykOasApiDefinition", name)
            });
        }
        verdict
    }));
    for name in &names {
        site.server.delete("HTTPRoute", "shop", name);
    }
    verdicts
}

#[test]
#[ignore = "needs a Tyk Gateway, and public documents"]
fn public_documents_are_served_and_none_harms_a_neighbour() {
    let (Ok(folder), Ok(given)) = (std::env::var("OPENAPI_DOCUMENTS"), Given::to_start()) else {
        return skip::report(
            "needs TYK_GATEWAY_BIN, and in OPENAPI_DOCUMENTS a folder with one folder for each generator",
        );
    };
    let generators = Vec::from_iter(fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()));
    let files = generators.iter().flat_map(|folder| fs::read_dir(folder).unwrap());
    let files = Vec::from_iter(files.map(|entry| entry.unwrap().path()));
    assert!(generators.len() >= 3 && files.len() >= 300);
    let texts = Vec::from_iter(files.iter().map(|file| fs::read_to_string(file).unwrap()));
    let site = Operated::begin(Some(&given), &json!({}));
    serve(&site, &["neighbour"]);
    let (port, mut verdicts) = (site.http, Vec::new());
    let answers = count_answers_during(
        || {
            std::thread::sleep(std::time::Duration::from_millis(100));
            ask(port, "neighbour")
        },
        || {
            texts
                .chunks(100)
                .for_each(|batch| verdicts.extend(try_documents(&site, verdicts.len(), batch)))
        },
    );
    for (file, verdict) in files
        .iter()
        .zip(&verdicts)
        .filter(|(_, verdict)| !verdict.starts_with("True"))
    {
        println!("{}: {verdict}", file.display());
    }
    let served = verdicts
        .iter()
        .filter(|verdict| verdict.starts_with("True"))
        .count();
    let current = verdicts
        .iter()
        .filter(|verdict| !verdict.contains("is Swagger 2"))
        .count();
    println!(
        "{} documents, {current} in OpenAPI 3, {served} served; the neighbour: {answers:?}",
        files.len()
    );
    assert_eq!(Vec::from_iter(answers.keys()), ["echo"]);
    assert!(served * 100 >= current * 95);
}
