//! The parts of messages by which `why` tells apart the faults of one reason. The plugin also reads the statuses of older
//! operators, so a new wording gives those the general next step.

/// The whole message for a cluster without the CRD of HTTPRoute.
pub const INSTALL_GATEWAY_API: &str = "the API server does not serve gateway.networking.k8s.io/v1 HTTPRoute: install the Gateway API CRDs; \
     the operator notices without a restart";
/// Another client deletes the child again and again.
pub const KEEPS_DELETING: &str = "keeps deleting";
/// Another client edits the child again and again.
pub const KEEPS_CHANGING: &str = "keeps changing";
/// A finalizer holds the child.
pub const BEING_DELETED: &str = "is being deleted";
/// The Service of the website is missing or unusable.
pub const BACKEND_SERVICE: &str = "the backend Service";
/// Another owner's object has the child's name.
pub const FOREIGN_CHILD: &str = "is not this bucket's";
/// The operator's flags forbid a name.
pub const NOT_ALLOWED: &str = "is not allowed here";
/// A grant is missing.
pub const MAY_NOT_USE: &str = "may not use";
/// The class of an Ingress does not exist.
pub const NO_CONTROLLER: &str = "so no controller serves it yet";
/// The default class is newer than the Ingress.
pub const DEFAULT_CAME_LATE: &str = "is filled in only when an Ingress is created";
