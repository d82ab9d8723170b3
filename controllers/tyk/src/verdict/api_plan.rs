//! The plan of one API, which translation turns into a document. Plain data.

use std::{
    collections::BTreeMap,
    ops::{Deref, DerefMut},
    sync::{Arc, LazyLock},
};

use super::{BaseDocument, Connection, Target, ranked::Role};
use crate::objects::{
    Key, KeyKind,
    client_address::AddressSource,
    core::Certificate,
    observation::ObservationLevel,
    route::{HeaderEdit, Method},
};
use crate::openapi::Mount;

/// The plan of one Tyk OAS API: all inputs of its document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiPlan {
    /// The route that it serves.
    pub route: Key,
    /// Its parent Gateway.
    pub gateway: Key,
    /// The Tyk to write the API to.
    pub connection: Arc<Connection>,
    /// Effective hostname, lower-cased, maybe `*.…`; `None` for any.
    pub host: Option<String>,
    /// Path value of the match (normalised).
    pub path: String,
    /// dataPlane.tags
    pub tags: Arc<[String]>,
    /// How closely the Gateway's requests are observed.
    pub observation: ObservationLevel,
    /// Where Tyk learns a client's address.
    pub address_source: AddressSource,
    /// Certificates of the listeners that yielded the host, sorted; empty without a host.
    pub certificates: Vec<CertificateUse>,
    /// The Gateway's certificate for backends that speak TLS.
    pub client_certificate: Option<Arc<CertificateUse>>,
    /// Where requests go. Empty: nothing (a 500, or only redirects).
    pub targets: Vec<Target>,
    /// ReplacePrefixMatch: the replacement for `path`; `None` keeps the path.
    pub prefix: Option<String>,
    /// One per matched method.
    pub operations: Operations,
    /// The attached definition's document.
    pub base: Option<Arc<BaseDocument>>,
    /// The API's entrance and role; `None` without extensions.
    pub ranked: Option<Box<crate::verdict::ranked::RankedApi>>,
}

impl ApiPlan {
    pub(crate) fn mount(&self) -> Mount<'_> {
        Mount {
            path: &self.path,
            replacement: self.prefix.as_deref(),
        }
    }

    /// Whether Tyk caches the API's answers. Its cache ignores the host, so an API for several hosts has none.
    pub(crate) fn caches(&self) -> bool {
        self.base.as_ref().is_some_and(|base| base.caches)
            && self.host.as_ref().is_some_and(|host| !host.starts_with('*'))
            && !self.shares_session()
    }

    /// Whether Tyk parses forms for the claims that the API passes on, so that a rewrite must refuse those without a length.
    pub(crate) fn refuses_damaged_forms(&self) -> bool {
        self.route.kind != KeyKind::GrpcRoute
            && !self.targets.is_empty()
            && self.base.as_ref().is_some_and(|base| base.document.has_claims())
    }

    /// Returns the certificate that this API shows to its targets.
    pub fn find_client_certificate(&self) -> Option<&CertificateUse> {
        match &self.ranked.as_ref()?.role {
            Role::Leaf(leaf) if leaf.transport.is_tls() => self.client_certificate.as_deref(),
            _ => None,
        }
    }
}

/// The operations of an API by method: a map that clones share until one of them changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Operations(Arc<BTreeMap<Method, OperationPlan>>);

impl From<BTreeMap<Method, OperationPlan>> for Operations {
    fn from(operations: BTreeMap<Method, OperationPlan>) -> Self {
        // All rules without methods and filters share one map.
        static PLAIN: LazyLock<Operations> = LazyLock::new(|| {
            let plain = Method::ALL.map(|method| (method, OperationPlan::default()));
            Operations(Arc::new(plain.into()))
        });
        match operations == *PLAIN.0 {
            true => PLAIN.clone(),
            false => Self(Arc::new(operations)),
        }
    }
}

impl FromIterator<(Method, OperationPlan)> for Operations {
    fn from_iter<I: IntoIterator<Item = (Method, OperationPlan)>>(operations: I) -> Self {
        BTreeMap::from_iter(operations).into()
    }
}

impl Deref for Operations {
    type Target = BTreeMap<Method, OperationPlan>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl DerefMut for Operations {
    fn deref_mut(&mut self) -> &mut Self::Target {
        Arc::make_mut(&mut self.0)
    }
}

/// A certificate, and the Secret to upload it from.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct CertificateUse {
    /// The certificate's digest and names.
    pub certificate: Certificate,
    /// The Secret that holds the certificate.
    pub secret: Key,
}

/// The behaviour of one method of an API.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct OperationPlan {
    /// Changes to request headers; shared by the methods of a rule.
    pub request_headers: Arc<HeaderEdit>,
    /// Changes to response headers; shared by the methods of a rule.
    pub response_headers: Arc<HeaderEdit>,
    /// ReplaceFullPath
    pub full_path: Option<String>,
    /// A redirect instead of a backend.
    pub redirect: Option<StaticRedirect>,
}

/// A redirect with everything decided.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct StaticRedirect {
    /// Value of the Location header; empty for an answer without a fixed one.
    pub location: String,
    /// Status code.
    pub status: u16,
}
