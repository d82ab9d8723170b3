//! The document that the APIs of a rule are made from.

use std::sync::Arc;

use crate::{
    objects::{AuthenticationFilter, Key, document::Document},
    openapi::{Contract, Mount},
};

/// A definition's document, checked: it has an `x-tyk-api-gateway` object and sets nothing that the route sets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BaseDocument {
    /// The TykOasApiDefinition that it comes from, or the filter if there is no definition.
    pub definition: Key,
    /// The document, or its outline if there is a contract.
    pub document: Document,
    /// The details of its operations, and their schemas.
    pub contract: Option<Arc<Contract>>,
    /// The document enables Tyk's cache.
    pub caches: bool,
    /// The filter that its authentication comes from.
    pub filter: Option<Box<AuthenticationFilter>>,
}

impl BaseDocument {
    /// Estimates the bytes that one API gets of it.
    pub(crate) fn measure(&self, mount: Mount<'_>) -> usize {
        let contract = self.contract.as_ref();
        contract.map_or(self.document.bytes(), |contract| {
            contract.measure(&self.document, mount)
        })
    }

    /// Names the object that its authentication comes from.
    pub(crate) fn name_authentication(&self) -> String {
        match &self.filter {
            Some(filter) => format!("AuthenticationFilter {}", filter.meta.key),
            None => format!("TykOasApiDefinition {}", self.definition),
        }
    }
}
