//! Traefik on loopback with the routes of the benchmark of sites, from a file.

use std::fs;

use serde_json::{Map, Value, json};

use super::client::{Client, Probe};
use super::laboratory::Laboratory;
use crate::base::error::{IoContext, Result};
use crate::base::sh;
use crate::bench::tyk::requests::gateway::{Running, find_free_address, wait_until};
use crate::tools::prebuilt::{Prebuilt, TRAEFIK};

pub(super) struct Traefik {
    pub(super) process: Running,
    pub(super) client: Client,
}

/// Builds the routers and services. Like a route of Gateway API, each host has a service of its own.
fn describe_routes(lab: &Laboratory, hostnames: &[String], is_mirrored: fn(usize) -> bool) -> Value {
    let [web, next] = (lab.backend.port)
        .map(|port| json!({"loadBalancer": {"servers": [{"url": format!("http://127.0.0.1:{port}")}]}}));
    let (mut routers, mut services) = (Map::new(), Map::new());
    for (n, host) in hostnames.iter().enumerate() {
        let (mut service, copy) = (format!("web-{n}"), format!("next-{n}"));
        services.insert(service.clone(), web.clone());
        if is_mirrored(n) {
            let mirror =
                json!({"mirroring": {"service": service, "mirrors": [{"name": copy, "percent": 100}]}});
            service = format!("mirror-{n}");
            services.extend([(copy, next.clone()), (service.clone(), mirror)]);
        }
        let site = json!({"entryPoints": ["https"], "rule": format!("Host(`{host}`) && PathPrefix(`/app`)"), "service": service, "tls": {}});
        let redirect = json!({"entryPoints": ["http"], "rule": format!("Host(`{host}`)"), "service": "noop@internal", "middlewares": ["redirect"]});
        routers.extend([(format!("site-{n}"), site), (format!("redirect-{n}"), redirect)]);
    }
    let bundles = lab.certificates.of_listener.iter();
    let certificates = bundles.map(|bundle| json!({"certFile": bundle.certificate, "keyFile": bundle.key}));
    let redirect = json!({"redirectScheme": {"scheme": "https", "permanent": true}});
    json!({
        "http": {"routers": routers, "services": services, "middlewares": {"redirect": redirect}},
        "tls": {"certificates": Vec::from_iter(certificates)},
    })
}

impl Traefik {
    /// Returns when Traefik gives the right answer to `probe`.
    pub(super) fn start(
        lab: &Laboratory,
        hostnames: &[String],
        is_mirrored: fn(usize) -> bool,
        probe: &Probe,
    ) -> Result<Self> {
        let (program, folder) = (
            Prebuilt::open()?.program(TRAEFIK, "traefik")?,
            lab.folder.join("traefik"),
        );
        fs::create_dir_all(&folder).at("create", &folder)?;
        let (http, https) = (find_free_address()?, find_free_address()?);
        let config = json!({
            "global": {"checkNewVersion": false, "sendAnonymousUsage": false},
            "entryPoints": {"http": {"address": http}, "https": {"address": https}},
            "providers": {"file": {"filename": "routes.yaml", "watch": false}},
        });
        let routes = describe_routes(lab, hostnames, is_mirrored);
        for (name, content) in [("traefik.yaml", config), ("routes.yaml", routes)] {
            fs::write(folder.join(name), content.to_string()).at("write to", &folder)?;
        }
        let command = sh::command(program, ["--configFile", "traefik.yaml"]);
        let traefik = Self {
            process: Running::start(command, &folder, "traefik.log")?,
            client: lab.build_client(http.port(), https.port()),
        };
        wait_until("Traefik serves its routes", || {
            let outcome = lab.warm_up(&traefik.client, std::slice::from_ref(probe));
            outcome.map_err(|e| e.to_string())
        })?;
        Ok(traefik)
    }
}
