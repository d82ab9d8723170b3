//! Names the finalizer and the annotation that an installation puts on routes. Installations with different controllerNames
//! can serve the same route, so each has its own names. Pure.

use std::borrow::Cow;

use reconcile_kit::hex::hex;
use routewright_crds::{RECONCILE_ANNOTATION, RECONCILE_PAUSED};
use sha2::{Digest, Sha256};

use super::CONTROLLER_NAME;

/// The finalizer of the default controllerName.
pub const FINALIZER: &str = "routewright.dev/tyk-httproute";

/// The annotation of the default controllerName, with the ids that a route remembers.
pub const ANNOTATION: &str = "routewright.dev/tyk-apis";

/// The annotation with which a user pauses a route, and its value. Every installation obeys it.
pub const PAUSE: (&str, &str) = (RECONCILE_ANNOTATION, RECONCILE_PAUSED);

/// The annotation with which the owner of a Gateway lets its routes pause, and its value.
pub const ALLOW_PAUSE: (&str, &str) = ("routewright.dev/allow-pause", "true");

/// The annotation with which a route, or a Gateway for all its routes, demands authentication.
pub const REQUIRE_AUTHENTICATION: &str = "routewright.dev/require-authentication";

/// The annotation with which the owner of a Gateway exempts ACME challenges from its demand and its definition, and its value.
pub const ALLOW_ACME: (&str, &str) = ("routewright.dev/allow-acme-challenges", "true");

/// The annotation with which the owner of a Gateway lets rules that are open on purpose meet its demand, and its value.
pub const ALLOW_ANONYMOUS: (&str, &str) = ("routewright.dev/allow-anonymous", "true");

/// The annotation with which a route names the Service that authenticates its clients.
pub const LOGIN_SERVICE: &str = "routewright.dev/login-service";

/// The annotation with which the owner of a Gateway lets such a Service meet its demand, and its value.
pub const ALLOW_LOGIN_SERVICES: (&str, &str) = ("routewright.dev/allow-login-services", "true");

/// The annotation with which a protected route lets rules of other namespaces take its requests: names between commas, or `*`.
pub const SHARE_WITH: &str = "routewright.dev/share-with-namespaces";

/// The finalizer that an installation puts on routes.
pub fn finalizer(controller: &str) -> Cow<'static, str> {
    qualify_name(FINALIZER, controller)
}

/// The annotation that an installation writes on routes.
pub fn annotation(controller: &str) -> Cow<'static, str> {
    qualify_name(ANNOTATION, controller)
}

/// A controllerName has a slash and up to 253 characters: a name of metadata holds its digest only.
pub(crate) fn qualify_name(name: &'static str, controller: &str) -> Cow<'static, str> {
    if controller == CONTROLLER_NAME {
        return Cow::Borrowed(name);
    }
    Cow::Owned(format!(
        "{name}-{}",
        hex(Sha256::digest(controller).iter().take(4))
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_has_the_short_names_and_each_other_installation_its_own() {
        assert_eq!(finalizer(CONTROLLER_NAME), "routewright.dev/tyk-httproute");
        assert_eq!(annotation(CONTROLLER_NAME), "routewright.dev/tyk-apis");
        // printf example.org/tyk | sha256sum
        assert_eq!(annotation("example.org/tyk"), ANNOTATION_OF_EXAMPLE);
        assert_ne!(finalizer("example.org/tyk"), finalizer("example.org/tyk2"));
        // And it is a name that the API server takes
        let long = finalizer(&format!("example.org/{}", "x".repeat(200)));
        assert!(long.split_once('/').unwrap().1.len() <= 63, "{long}");
    }

    const ANNOTATION_OF_EXAMPLE: &str = "routewright.dev/tyk-apis-157e5edb";
}
