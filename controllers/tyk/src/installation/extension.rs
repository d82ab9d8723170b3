//! The names of the extensions, and the set that `--tyk-extensions` enables. Their behaviour lives in `objects`, `model` and
//! `translate`.

use std::{fmt, str::FromStr};

/// A feature of Gateway API that is off by default, because it changes the documents in Tyk or needs a gateway setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Extension {
    /// Routes a request as Gateway API ranks hosts, paths and methods. Every other extension enables this one.
    Precedence,
    /// Path matches of type `Exact`.
    ExactPath,
    /// Path matches of type `RegularExpression`.
    RegexPath,
    /// Matches by header.
    HeaderMatch,
    /// Matches by query parameter.
    QueryMatch,
    /// `add` in header modifiers.
    HeaderAdd,
    /// Redirects that keep the request's host or path.
    RedirectPath,
    /// `hostname` in URLRewrite.
    HostRewrite,
    /// Hostnames match in any case.
    HostCase,
    /// Weighted backends take turns, instead of each getting its share in one block.
    EvenWeights,
    /// Header modifiers on a backend reference.
    BackendFilters,
    /// Services with appProtocol `kubernetes.io/h2c` or `kubernetes.io/ws`.
    BackendProtocols,
    /// `timeouts` of a rule.
    Timeouts,
    /// The CORS filter.
    Cors,
    /// `spec.dataPlanes` of the class's OperatorContext: a connection or ports per Gateway.
    DataPlanes,
    /// ListenerSets.
    ListenerSets,
    /// `spec.addresses` of a Gateway.
    StaticAddresses,
    /// The RequestMirror filter.
    Mirrors,
    /// `spec.tls.frontend` of a Gateway.
    ClientCertificates,
    /// GRPCRoutes.
    GrpcRoutes,
    /// Services with appProtocol `https`, BackendTLSPolicies, and `spec.tls.backend` of a Gateway.
    BackendTls,
    /// `sessionPersistence` of a rule.
    SessionPersistence,
}

/// The extensions that `all` leaves out. They need a right, or a watch of all EndpointSlices, that an installation may lack.
const BY_NAME_ONLY: [Extension; 3] = [
    Extension::GrpcRoutes,
    Extension::BackendTls,
    Extension::SessionPersistence,
];

const NAMES: [(Extension, &str); 22] = [
    (Extension::Precedence, "precedence"),
    (Extension::ExactPath, "exact-path"),
    (Extension::RegexPath, "regex-path"),
    (Extension::HeaderMatch, "header-match"),
    (Extension::QueryMatch, "query-match"),
    (Extension::HeaderAdd, "header-add"),
    (Extension::RedirectPath, "redirect-path"),
    (Extension::HostRewrite, "host-rewrite"),
    (Extension::HostCase, "host-case"),
    (Extension::EvenWeights, "even-weights"),
    (Extension::BackendFilters, "backend-filters"),
    (Extension::BackendProtocols, "backend-protocols"),
    (Extension::Timeouts, "timeouts"),
    (Extension::Cors, "cors"),
    (Extension::DataPlanes, "data-planes"),
    (Extension::ListenerSets, "listener-sets"),
    (Extension::StaticAddresses, "static-addresses"),
    (Extension::Mirrors, "mirrors"),
    (Extension::ClientCertificates, "client-certificates"),
    (Extension::GrpcRoutes, "grpc-routes"),
    (Extension::BackendTls, "backend-tls"),
    (Extension::SessionPersistence, "session-persistence"),
];

impl Extension {
    /// Returns the name that flags and messages use.
    pub fn name(self) -> &'static str {
        let found = NAMES.into_iter().find(|(extension, _)| *extension == self);
        found.map_or("", |(_, name)| name)
    }

    fn bit(self) -> u32 {
        1 << self as u32
    }
}

impl fmt::Display for Extension {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The enabled extensions. The default has none. Parses from names separated by commas, or from `all`.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Extensions(u32);

impl Extensions {
    /// Returns the set that `all` stands for.
    pub fn all() -> Self {
        let known = Self::known().iter();
        known.filter(|one| !BY_NAME_ONLY.contains(one)).collect()
    }

    /// Returns the set of every extension.
    pub fn known() -> Self {
        NAMES.into_iter().map(|(extension, _)| extension).collect()
    }

    /// Whether some routes reach the Pods of any Service one by one.
    pub fn reaches_pods(self) -> bool {
        self.has(Extension::GrpcRoutes) || self.has(Extension::SessionPersistence)
    }

    /// Whether an extension is enabled.
    pub fn has(self, extension: Extension) -> bool {
        self.0 & extension.bit() != 0
    }

    /// Iterates over the enabled extensions.
    pub fn iter(self) -> impl Iterator<Item = Extension> {
        let known = NAMES.into_iter().map(|(extension, _)| extension);
        known.filter(move |extension| self.has(*extension))
    }
}

impl FromIterator<Extension> for Extensions {
    fn from_iter<I: IntoIterator<Item = Extension>>(extensions: I) -> Self {
        let bits = extensions.into_iter().map(Extension::bit);
        Self(bits.fold(0, |set, bit| set | bit | Extension::Precedence.bit()))
    }
}

impl FromStr for Extensions {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut enabled = Vec::new();
        for name in text.split(',').map(str::trim).filter(|name| !name.is_empty()) {
            match NAMES.into_iter().find(|(_, known)| name == *known) {
                Some((extension, _)) => enabled.push(extension),
                None if name == "all" => enabled.extend(Self::all().iter()),
                None => {
                    let known = Self::known();
                    return Err(format!(
                        "{name:?} is not an extension; use all, or some of {known}"
                    ));
                }
            }
        }
        Ok(enabled.into_iter().collect())
    }
}

impl fmt::Display for Extensions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.iter().map(Extension::name).collect::<Vec<_>>().join(","))
    }
}

impl fmt::Debug for Extensions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{self}]")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_extension_enables_precedence() {
        let parse = |text: &str| text.parse::<Extensions>().unwrap();
        assert_eq!(
            parse(" cors, exact-path,").to_string(),
            "precedence,exact-path,cors"
        );
        assert_eq!(parse(""), Extensions::default());
        assert_eq!(parse("cors,all"), Extensions::all());
        assert_eq!(parse(&Extensions::all().to_string()), Extensions::all());
    }

    #[test]
    fn all_leaves_out_what_needs_a_right_or_a_wider_watch() {
        let all: Extensions = "all".parse().unwrap();
        assert!(
            all.has(Extension::ClientCertificates) && !all.has(Extension::BackendTls) && !all.reaches_pods()
        );
        let named = "all,grpc-routes,backend-tls,session-persistence";
        assert_eq!(named.parse(), Ok(Extensions::known()));
    }

    #[test]
    fn an_unknown_name_is_refused_with_the_known_names() {
        let error = "cors,exact".parse::<Extensions>().unwrap_err();
        assert!(error.starts_with("\"exact\" is not an extension") && error.contains("exact-path"));
    }
}
