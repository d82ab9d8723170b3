//! What one installation of the operator has chosen by its flags, and the names that follow from that. Plain data.

pub mod extension;
pub mod markers;

/// The flags that affect the model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// `--tyk-controller-name`: GatewayClasses with another controllerName are not ours.
    pub controller_name: String,
    /// `--cluster-domain`: the DNS domain of Services, without dots at its ends.
    pub cluster_domain: String,
    /// `--tyk-extensions`: none by default.
    pub extensions: extension::Extensions,
    /// `--enable-tyk-managed`: `spec.managed` of a class's context counts.
    pub manages_data_planes: bool,
    /// `--enable-tyk-policies`: a definition may name SecurityPolicies.
    pub has_policies: bool,
}

/// Default of `--tyk-controller-name`.
pub const CONTROLLER_NAME: &str = "routewright.dev/tyk";

impl Default for Settings {
    fn default() -> Self {
        Self {
            controller_name: CONTROLLER_NAME.to_owned(),
            cluster_domain: "cluster.local".to_owned(),
            extensions: extension::Extensions::default(),
            manages_data_planes: false,
            has_policies: false,
        }
    }
}
