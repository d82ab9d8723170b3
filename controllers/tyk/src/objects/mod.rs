//! Kubernetes objects as the model sees them: compact, decoded tolerantly, without secrets.
//!
//! Each file decodes a kind into the types of `gateway-api`, `k8s-openapi` or `routewright-crds` and reduces them to a
//! compact type. A fault that shows in one object alone, such as an unsupported filter, is a [`Problem`] of that object.
//! Verdicts that need several objects belong to `model`.

pub(crate) mod authentication_filter;
mod backend_tls;
pub mod class;
pub mod client_address;
pub mod context;
pub mod core;
pub mod data_planes;
pub mod decode;
pub mod definition;
mod deserializer;
pub(crate) mod digest;
pub mod document;
mod field;
pub mod gateway;
pub mod gateway_tls;
pub mod grant;
pub mod limit_filter;
pub mod listener_set;
pub mod managed;
pub mod managed_service;
mod meta;
pub mod observation;
pub(crate) mod pattern;
mod problem;
pub(crate) mod reported;
pub mod route;
pub mod telemetry;
pub mod text;
mod tls;
pub(crate) mod unknown_fields;

pub use self::core::{ConfigMap, EndpointSlice, Namespace, Secret, Service};
pub use authentication_filter::AuthenticationFilter;
pub use backend_tls::BackendTlsPolicy;
pub use class::GatewayClass;
pub use context::OperatorContext;
pub use decode::{Event, Kind, Object};
pub use definition::TykOasApiDefinition;
pub use gateway::Gateway;
pub use grant::ReferenceGrant;
pub use limit_filter::LimitFilter;
pub use listener_set::ListenerSet;
pub(crate) use meta::is_demand;
pub use meta::requires_authentication;
pub use meta::{GATEWAY_GROUP, Key, KeyKind, KeyParts, Meta, Scope};
pub(crate) use problem::Quoted;
pub use problem::{DecodeError, Problem};
pub(crate) use reconcile_kit::hex::hex;
pub use route::HttpRoute;
pub use routewright_crds::tyk::TYK_GROUP;
pub use tls::Fingerprint;
pub(crate) use tls::{assume_keyless, parse_keyless, write_bundle};
