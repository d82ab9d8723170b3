//! Limits the number and size of a route's APIs. Sizes are estimated; no document is built here.

use std::sync::Arc;

use crate::{model::common::messages, objects::Key, openapi::Mount, verdict::BaseDocument};

/// The most APIs that a route may make: 16 hostnames on one Gateway with a path in each of 16 rules. All their ids
/// must be remembered on the route, and a change of one backend is a change of all of them.
const MAX_APIS: usize = 256;

/// The most bytes that the documents of a route may have together, as estimated without making them. All of them are held
/// while they wait to be written, and Tyk parses all of them at each reload.
const MAX_BYTES: usize = 2 * 1024 * 1024;

/// The size of a route over all its Gateways.
#[derive(Debug, Default)]
pub(in crate::model) struct RouteSize {
    apis: usize,
    /// The estimated total of all documents.
    bytes: usize,
    /// The size and definition of the largest attached document.
    base: Option<(usize, Key)>,
}

impl RouteSize {
    /// Adds bytes that belong to no leaf.
    pub(in crate::model) fn add_bytes(&mut self, bytes: usize) {
        self.bytes = self.bytes.saturating_add(bytes);
    }

    /// Adds `copies` APIs that have `bytes` besides the attached document.
    pub(in crate::model) fn add_apis(&mut self, copies: usize, bytes: usize) {
        self.add_bytes(bytes.saturating_mul(copies));
        self.apis = self.apis.saturating_add(copies);
    }

    /// Adds the part of the attached document that `copies` APIs get.
    pub(in crate::model) fn add_document(
        &mut self,
        copies: usize,
        base: Option<&Arc<BaseDocument>>,
        mount: Mount<'_>,
    ) {
        let Some(base) = base else {
            return;
        };
        let attached = base.measure(mount);
        self.add_bytes(attached.saturating_mul(copies));
        if self.base.as_ref().is_none_or(|(bytes, _)| *bytes < attached) {
            self.base = Some((attached, base.definition.clone()));
        }
    }

    /// Explains which limit the route exceeds, if any.
    pub(in crate::model) fn excess(&self) -> Option<String> {
        let Self { apis, bytes, base } = self;
        if *apis > MAX_APIS {
            return Some(format!(
                "spec: comes to {apis} APIs, one for each Gateway, hostname and path; {MAX_APIS} are the most: split the \
                 route, or name fewer parents, hostnames or paths"
            ));
        }
        if *bytes <= MAX_BYTES {
            return None;
        }
        let attached = base.as_ref().map_or_else(String::new, |(bytes, definition)| {
            format!(", each with the {bytes} bytes of TykOasApiDefinition {definition}")
        });
        let smaller = base.as_ref().map_or("", |_| ", or attach a smaller document");
        Some(format!(
            "spec: comes to about {bytes} bytes of documents in Tyk, {MAX_BYTES} are the most: {}{attached}; split the \
             route, name fewer parents, hostnames, paths or headers{smaller}",
            messages::count(*apis, "API")
        ))
    }
}
