//! The two APIs of the readiness marker. The *guard* is written before any route and answers the probe with 503, so that no
//! route can answer it. The *marker* is written after all routes, wins by its longer listen path and answers 200. Pure.
//!
//! No route can name their host: Gateway API allows no underscore, and a wildcard needs a dot.

use std::sync::Arc;

use serde_json::json;

use crate::{
    objects::Key,
    sync::{
        Job, PackedApi,
        batch::{GUARD_ID, MARKER_ID},
    },
    translate::{EVERY_PATH, EXTENSION, OasApi, Owner},
};

/// The header `Host` of the readiness probe.
pub const MARKER_HOST: &str = "routewright_ready";
/// The path of the readiness probe.
pub const MARKER_PATH: &str = "/routewright-ready";

/// One of the two APIs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MarkerPart {
    Guard,
    Marker,
}

impl MarkerPart {
    pub(super) fn id(self) -> &'static str {
        match self {
            Self::Guard => GUARD_ID,
            Self::Marker => MARKER_ID,
        }
    }

    /// The owner's "route". It has no namespace, so no HTTPRoute can have its name.
    pub(super) fn key(self) -> Key {
        Key::cluster(self.id())
    }

    pub(super) fn build_job(self, (cluster, controller): (String, String), org: &str) -> Job {
        let id = self.id();
        // Tyk counts a variable as no characters when it orders listen paths.
        let (path, code) = match self {
            Self::Guard => (format!("/{{guard:{}}}", MARKER_PATH.trim_start_matches('/')), 503),
            Self::Marker => (MARKER_PATH.to_owned(), 200),
        };
        let answer = json!({"mockResponse": {"enabled": true, "code": code, "body": id}});
        let get = json!({"get": {"operationId": "probe", "responses": {"200": {"description": "ready"}}}});
        let mut document = json!({
            "openapi": "3.0.3", "info": {"title": id, "version": "1"}, "paths": {EVERY_PATH: get},
            EXTENSION: {
                "info": {"id": id, "name": id, "state": {"active": true}},
                "server": {
                    "listenPath": {"value": path, "strip": true},
                    "customDomain": {"enabled": true, "name": MARKER_HOST}},
                "middleware": {"operations": {"probe": answer}},
                "upstream": {"url": "http://127.0.0.1:1"}}});
        let info = document.get_mut(EXTENSION).and_then(|it| it.get_mut("info"));
        if let Some(info) = info.and_then(|it| it.as_object_mut()).filter(|_| !org.is_empty()) {
            info.insert("orgId".to_owned(), json!(org));
        }
        let id = id.to_owned();
        let owner = Owner {
            cluster,
            controller,
            route: self.key(),
            uid: String::new(),
        };
        Job {
            apis: vec![Arc::new(PackedApi::from(OasApi { id, document }))],
            ..Job::new(owner)
        }
    }
}

/// Whether a key is that of an HTTPRoute, and not of the marker.
pub(super) fn is_route(key: &Key) -> bool {
    !key.namespace.is_empty()
}
