//! `status.supportedFeatures` of a GatewayClass. A feature is listed only if all its conformance tests can pass, so a feature
//! also needs the extensions that its tests combine it with.

use crate::{
    installation::extension::{Extension, Extensions},
    model::engine::facts::Abilities,
};

/// Returns the supported features, sorted. `websockets` is `spec.gateway.websockets` of the class's context.
pub(in crate::model) fn list_supported(
    extensions: Extensions,
    abilities: Abilities,
    websockets: bool,
    is_managed: bool,
) -> Vec<&'static str> {
    let has = |extension| extensions.has(extension);
    let adds_headers = has(Extension::HeaderAdd) && abilities.raw_header_names;
    let (redirects, ports) = (has(Extension::RedirectPath), has(Extension::DataPlanes));
    let mirrors = has(Extension::Mirrors) && abilities.can_mirror() && adds_headers;
    // Only a managed class gives every Gateway ports of its own.
    let clients = has(Extension::ClientCertificates) && is_managed && abilities.has_no_default_certificate;
    let features = [
        ("GRPCRoute", has(Extension::GrpcRoutes)),
        ("GRPCRouteNamedRouteRule", has(Extension::GrpcRoutes)),
        (
            "GRPCRouteRequestHeaderModifier",
            has(Extension::GrpcRoutes) && adds_headers,
        ),
        ("Gateway", true),
        ("GatewayAddressEmpty", has(Extension::StaticAddresses)),
        ("GatewayFrontendClientCertificateValidation", clients),
        (
            "GatewayFrontendClientCertificateValidationInsecureFallback",
            clients,
        ),
        ("GatewayHTTPListenerIsolation", ports),
        ("GatewayInfrastructure", is_managed),
        ("GatewayPort8080", ports),
        ("GatewayStaticAddresses", has(Extension::StaticAddresses)),
        ("HTTPRoute", true),
        ("HTTPRoute303RedirectStatusCode", redirects),
        ("HTTPRoute307RedirectStatusCode", redirects),
        ("HTTPRoute308RedirectStatusCode", redirects),
        ("HTTPRouteBackendProtocolH2C", has(Extension::BackendProtocols)),
        (
            "HTTPRouteBackendProtocolWebSocket",
            has(Extension::BackendProtocols) && websockets,
        ),
        (
            "HTTPRouteBackendRequestHeaderModification",
            has(Extension::BackendFilters) && adds_headers,
        ),
        ("HTTPRouteBackendTimeout", has(Extension::Timeouts)),
        ("HTTPRouteCORS", has(Extension::Cors)),
        ("HTTPRouteDestinationPortMatching", ports),
        (
            "HTTPRouteHostRewrite",
            has(Extension::HostRewrite) && abilities.hop_port.is_some() && adds_headers,
        ),
        ("HTTPRouteMethodMatching", has(Extension::HeaderMatch)),
        ("HTTPRouteNamedRouteRule", true),
        ("HTTPRouteParentRefPort", ports),
        ("HTTPRoutePathRedirect", redirects),
        ("HTTPRoutePathRewrite", adds_headers),
        ("HTTPRoutePortRedirect", redirects),
        (
            "HTTPRouteQueryParamMatching",
            has(Extension::QueryMatch) && has(Extension::HeaderMatch),
        ),
        ("HTTPRouteRequestMirror", mirrors),
        ("HTTPRouteRequestMultipleMirrors", mirrors),
        ("HTTPRouteRequestPercentageMirror", mirrors),
        ("HTTPRouteRequestTimeout", has(Extension::Timeouts)),
        ("HTTPRouteResponseHeaderModification", adds_headers),
        ("HTTPRouteSchemeRedirect", redirects),
        ("ListenerSet", has(Extension::ListenerSets)),
        ("ReferenceGrant", true),
    ];
    let supported = features.into_iter().filter(|(_, is_supported)| *is_supported);
    supported.map(|(name, _)| name).collect()
}
