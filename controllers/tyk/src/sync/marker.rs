//! The three APIs that answer the probes of a Pod. Pure.
//!
//! The *guard* is written before any route and answers the readiness probe with 503, so that no route can answer it. The
//! *marker* is written after all routes, wins by its longer listen path and answers 200. Both vouch for a folder.
//!
//! A container that restarts keeps its folder, so the *gate* vouches for the process: it answers the startup probe with 200 only
//! until the Pod is ready. Then its file is replaced by one that answers 503, which is what the next process loads.
//!
//! No route can name their hosts: Gateway API allows no underscore, and a wildcard needs a dot.

use std::sync::Arc;

use serde_json::{Value, json};

use super::{PackedApi, desired::Entry};
use crate::{
    objects::Key,
    translate::{EVERY_PATH, EXTENSION, OasApi, Owner, stamp},
};

/// The ids lack the prefix of a route's API, so no sweep takes them for orphans.
pub(super) const GUARD_ID: &str = "routewright-not-ready";
pub(super) const MARKER_ID: &str = "routewright-ready";
pub(super) const GATE_ID: &str = "routewright-started";

/// The header `Host` of the startup probe.
pub const GATE_HOST: &str = "routewright_started";
/// The header `Host` of the readiness probe.
pub const MARKER_HOST: &str = "routewright_ready";
/// The path of both probes.
pub const MARKER_PATH: &str = "/routewright-ready";

/// One of the APIs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MarkerPart {
    Guard,
    Marker,
    OpenGate,
    ClosedGate,
}

/// Builds the APIs for one Tyk.
pub(super) struct Markers<'a> {
    /// The cluster and the controllerName.
    pub(super) installation: (String, String),
    pub(super) org: &'a str,
    pub(super) here: &'a str,
}

impl Markers<'_> {
    fn build_api(&self, part: MarkerPart) -> OasApi {
        // Tyk counts a variable as no characters when it orders listen paths.
        let shorter = format!("/{{guard:{}}}", MARKER_PATH.trim_start_matches('/'));
        let (id, host, path, code) = match part {
            MarkerPart::Guard => (GUARD_ID, MARKER_HOST, shorter.as_str(), 503),
            MarkerPart::Marker => (MARKER_ID, MARKER_HOST, MARKER_PATH, 200),
            MarkerPart::OpenGate => (GATE_ID, GATE_HOST, MARKER_PATH, 200),
            MarkerPart::ClosedGate => (GATE_ID, GATE_HOST, MARKER_PATH, 503),
        };
        let answer = json!({"mockResponse": {"enabled": true, "code": code, "body": id}});
        let get = json!({"get": {"operationId": "probe", "responses": {"200": {"description": "ready"}}}});
        let mut document = json!({
            "openapi": "3.0.3", "info": {"title": id, "version": "1"}, "paths": {EVERY_PATH: get},
            EXTENSION: {
                "info": {"id": id, "name": id, "state": {"active": true}},
                "server": {
                    "listenPath": {"value": path, "strip": true},
                    "customDomain": {"enabled": true, "name": host}},
                "middleware": {"operations": {"probe": answer}},
                "upstream": {"url": "http://127.0.0.1:1"}}});
        let info = document.get_mut(EXTENSION).and_then(|it| it.get_mut("info"));
        if let Some(info) = info
            .and_then(|it| it.as_object_mut())
            .filter(|_| !self.org.is_empty())
        {
            info.insert("orgId".to_owned(), json!(self.org));
        }
        let id = id.to_owned();
        OasApi { id, document }
    }

    /// The owner's "route" has no namespace, so no HTTPRoute can have its name.
    fn build_owner(&self, api: &OasApi) -> Owner {
        let (cluster, controller) = self.installation.clone();
        Owner {
            cluster,
            controller,
            route: Key::cluster(&api.id),
            uid: String::new(),
        }
    }

    /// Builds the entry of the guard or the marker, which a batch treats like that of a route.
    pub(super) fn build_entry(&self, part: MarkerPart) -> Arc<Entry> {
        let api = self.build_api(part);
        let mut entry = Entry::new(self.build_owner(&api));
        entry.serve(&Arc::new(PackedApi::from(api)), self.here);
        Arc::new(entry)
    }

    pub(super) fn build_gate(&self, part: MarkerPart) -> Value {
        let api = self.build_api(part);
        let owner = self.build_owner(&api);
        stamp(api, &owner).document
    }
}

/// Whether a key is that of a route, and not of one of these APIs.
pub(super) fn is_route(key: &Key) -> bool {
    !key.namespace.is_empty()
}
