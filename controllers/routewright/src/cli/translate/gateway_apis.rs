//! The APIs that belong to a Gateway and to no route, as `translate` prints them. Pure.

use routewright_tyk::{translate::translate, verdict::ApiPlan};
use serde::Serialize;
use serde_json::Value;

/// The API that keeps a port open, and holds its certificates.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PortApi {
    /// The id of the API in Tyk.
    pub id: String,
    /// `namespace/name` of the Gateway.
    pub gateway: String,
    /// The port of Tyk; left out for its main port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// The Tyk OAS document. The name of a Secret replaces each embedded certificate.
    pub document: Value,
}

/// An API that all routes of a Gateway share.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct SharedApi {
    /// The id of the API in Tyk.
    pub id: String,
    /// `namespace/name` of the Gateway.
    pub gateway: String,
    /// `redirector` or `mirror`.
    pub role: &'static str,
    /// The Tyk OAS document.
    pub document: Value,
}

impl SharedApi {
    pub(super) fn of(plan: &ApiPlan) -> Option<Self> {
        let api = translate(plan).ok()?;
        Some(Self {
            id: api.id,
            gateway: plan.gateway.to_string(),
            role: plan.ranked.as_ref()?.role.name(),
            document: api.document,
        })
    }
}
