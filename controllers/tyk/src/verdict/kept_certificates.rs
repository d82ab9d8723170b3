//! The certificates that kept APIs must name. Only Tyk has the rest of their documents.

use std::sync::Arc;

use super::{ApiPlan, CertificateUse, Connection};
use crate::objects::Key;

/// The present certificates of some kept APIs of one host.
#[derive(Clone, Debug, PartialEq)]
pub struct KeptCertificates {
    pub(crate) ids: Vec<String>,
    pub(crate) gateway: Key,
    pub(crate) connection: Arc<Connection>,
    /// Empty if the port APIs embed them.
    pub(crate) certificates: Vec<CertificateUse>,
}

impl KeptCertificates {
    /// Takes the certificates of a plan. Returns `None` if it has none, or one without its key: the last good one stays then.
    pub(crate) fn of(plan: &ApiPlan, ids: impl IntoIterator<Item = String>) -> Option<Self> {
        let all = &plan.certificates;
        let is_usable = !all.is_empty() && all.iter().all(|used| used.certificate.has_key());
        is_usable.then(|| Self {
            ids: ids.into_iter().collect(),
            gateway: plan.gateway.clone(),
            connection: Arc::clone(&plan.connection),
            certificates: all.clone(),
        })
    }
}
