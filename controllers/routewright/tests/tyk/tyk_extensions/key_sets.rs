//! The status of a filter whose key set Tyk cannot use, and the lifetime of keys in Tyk, with the whole operator.

use std::{
    io::Write as _,
    net::TcpListener,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use serde_json::{Value, json};

use super::{
    access::build_rules,
    operated::{Operated, Tyk, await_text, on_each_tyk},
    pages_beyond_routes::{build_key_set, start_server},
    protection::{Issuer, build_filter, name_filter},
};
use crate::{skip, tyk_gateway::Given};

/// A word of the provider's answers that no status may repeat.
const PRIVATE: &str = "confidential";

fn serve(status: u16, body: &'static str) -> String {
    let authority = start_server(move |_, stream| {
        let _ = write!(
            stream.get_mut(),
            "HTTP/1.1 {status} {PRIVATE}\r\nConnection: close\r\n\r\n{body}"
        );
    });
    format!("http://{authority}/keys")
}

fn protect(site: &Operated, name: &str, spec: Value) {
    site.server.create(build_filter(&format!("shop/{name}"), spec));
    let mut rules = build_rules(&[&format!("/{name}")]);
    rules[0]["filters"] = name_filter(name);
    site.add_rules(name, rules);
}

#[track_caller]
fn await_keys(site: &Operated, name: &str, wanted: &str) {
    await_text(wanted, || {
        let status = &site.server.get("AuthenticationFilter", "shop", name).unwrap()["status"];
        assert!(!status.to_string().contains(PRIVATE), "{status}");
        let mut conditions = status["conditions"].as_array().into_iter().flatten();
        let found = conditions.find(|one| one["type"] == "KeysAvailable");
        found.map_or("none".to_owned(), |one| {
            format!("{} {}", one["status"], one["reason"]).replace('"', "")
        })
    });
}

/// Starts a server whose certificate no client trusts.
fn serve_untrusted(site: &Operated) -> String {
    let (acceptor, _) = crate::tls::self_signed();
    let listener = site
        .runtime
        .block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))
        .unwrap();
    let url = format!("https://{}/keys", listener.local_addr().unwrap());
    site.runtime.spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let _ = acceptor.accept(socket).await;
        }
    });
    url
}

#[test]
fn a_filter_names_the_kind_of_fault_of_its_key_set_and_nothing_of_the_answer() {
    const ODD_CURVE: &str =
        r#"{"keys": [{"kty": "EC", "crv": "secp256k1", "kid": "confidential", "x": "AA", "y": "AA"}]}"#;
    let issuer = Issuer::new();
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    on_each_tyk(&json!({}), |site| {
        let mut cases = vec![
            (issuer.url.clone(), "True Fetched"),
            ("http://127.0.0.1:1/keys".to_owned(), "False Unreachable"),
            (serve(404, "<p>confidential"), "False ErrorAnswer"),
            (serve(429, r#"{"error": "confidential"}"#), "False ErrorAnswer"),
            (serve(200, "<p>confidential"), "False UnreadableKeys"),
            (
                serve(200, r#"{"issuer": "confidential", "jwks_uri": "x"}"#),
                "False NoKeys",
            ),
        ];
        if matches!(site.tyk, Tyk::Real(..)) {
            cases.extend([
                (serve(200, ODD_CURVE), "False UnreadableKeys"),
                (serve_untrusted(site), "False UntrustedCertificate"),
                (
                    format!("http://{}/keys", silent.local_addr().unwrap()),
                    if crate::tyk_gateway::is_5_13() {
                        "Unknown NotChecked"
                    } else {
                        "False TimedOut"
                    },
                ),
            ]);
        }
        for (number, (url, _)) in cases.iter().enumerate() {
            let mut spec = issuer.build_spec("{}");
            spec["jwt"]["jwksURI"] = json!(url);
            protect(site, &format!("f{number}"), spec);
        }
        for (number, (_, wanted)) in cases.iter().enumerate() {
            await_keys(site, &format!("f{number}"), wanted);
        }
        let change = |name, jwt: Value| {
            site.server.edit(
                "AuthenticationFilter",
                "shop",
                name,
                json!({"spec": {"jwt": jwt}}),
            )
        };
        change("f1", json!({"jwksURI": issuer.url}));
        await_keys(site, "f1", "True Fetched");
        change("f0", json!({"signingMethod": "ECDSA"}));
        await_keys(site, "f0", "False NoKeys");
        change("f2", json!({"audiences": null}));
        await_keys(site, "f2", "none");
    });
}

#[test]
fn many_filters_of_one_issuer_share_one_check() {
    let issuer = Issuer::new();
    on_each_tyk(&json!({}), |site| {
        let names = ["a", "b", "c", "d"];
        let began = Instant::now();
        names
            .iter()
            .for_each(|name| protect(site, name, issuer.build_spec("{}")));
        names
            .iter()
            .for_each(|name| await_keys(site, name, "True Fetched"));
        let series = site.list_series("tyk_requests_total");
        let traces = series.iter().filter(|line| line.contains("\"trace\""));
        let traces: u64 = traces
            .map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap())
            .sum();
        assert!(
            (2..=2 + 2 * (began.elapsed().as_secs() / 60)).contains(&traces),
            "{series:?}"
        );
    });
}

#[test]
#[ignore = "needs a Tyk Gateway, and takes five minutes"]
fn a_long_cache_bridges_an_outage_beyond_four_minutes_and_the_status_shows_it() {
    let Ok(given) = Given::to_start().inspect_err(|why| skip::report(why)) else {
        return;
    };
    let (issuer, is_down) = (Issuer::new(), Arc::new(AtomicBool::new(false)));
    let (keys, seen) = (build_key_set(&issuer.key), Arc::clone(&is_down));
    let authority = start_server(move |_, stream| {
        let answer = if seen.load(Ordering::SeqCst) {
            "503 No\r\n\r\n".to_owned()
        } else {
            format!("200 OK\r\n\r\n{keys}")
        };
        let _ = write!(stream.get_mut(), "HTTP/1.0 {answer}");
    });
    let shipped = routewright_tyk::data_plane::tyk_settings::TYK_SETTINGS.iter();
    let cache = shipped.filter(|setting| setting.path == "jwks.cache.timeout");
    let variables = cache
        .map(|setting| (setting.variable.to_owned(), setting.value.to_owned()))
        .collect();
    let site = Operated::begin_with_variables(Some(&given), &json!({}), &|_| (), &variables);
    for (name, fields) in [("long", "{jwksCacheSeconds: 3600}"), ("usual", "{}")] {
        let mut spec = issuer.build_spec(fields);
        spec["jwt"]["jwksURI"] = json!(format!("http://{authority}/keys"));
        protect(&site, name, spec);
        site.await_condition(name, "Accepted", "Accepted");
    }
    let ask = |path| {
        site.get_path(path, &[("Authorization", &issuer.sign("{}"))])
            .status
    };
    assert_eq!(["/long", "/usual"].map(ask), [200; 2]);
    is_down.store(true, Ordering::SeqCst);
    let end = Instant::now() + Duration::from_secs(260);
    await_keys(&site, "long", "False ErrorAnswer");
    await_text("401", || ask("/usual").to_string());
    while Instant::now() < end {
        assert_eq!(ask("/long"), 200);
        std::thread::sleep(Duration::from_millis(500));
    }
    is_down.store(false, Ordering::SeqCst);
    await_keys(&site, "long", "True Fetched");
    assert_eq!(ask("/usual"), 200);
}
