//! The two kinds that expose a website. They live below exposure because the guards differ by kind.

use reconcile_kit::ApiKind;

/// The kind that exposes a website.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ExposureKind {
    /// `networking.k8s.io/v1` Ingress.
    Ingress,
    /// `gateway.networking.k8s.io/v1` HTTPRoute.
    HttpRoute,
}

impl ExposureKind {
    pub(crate) fn other(self) -> Self {
        match self {
            Self::Ingress => Self::HttpRoute,
            Self::HttpRoute => Self::Ingress,
        }
    }

    /// Spelling of the API: `Ingress`, `HTTPRoute`.
    pub fn as_str(self) -> &'static str {
        self.api().kind
    }

    /// Group, version, kind and plural.
    pub const fn api(self) -> ApiKind {
        match self {
            Self::Ingress => ApiKind::new("networking.k8s.io", "v1", "Ingress", "ingresses"),
            Self::HttpRoute => ApiKind::new("gateway.networking.k8s.io", "v1", "HTTPRoute", "httproutes"),
        }
    }
}
