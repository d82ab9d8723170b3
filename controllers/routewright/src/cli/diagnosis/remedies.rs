//! The next step for every reason of a condition or a Warning event. Data only: the chains decide which step comes first.

use routewright_crds::RECONCILE_ANNOTATION;
use routewright_garage::{bucket::OFFLINE, phrases as garage};
use routewright_tyk::{
    controllers::{CERTIFICATE_EXPIRED, KEY_UNSUPPORTED},
    objects::Key,
    phrases as tyk,
};
use serde_json::Value;

use super::{expiry::describe_secret, link::Link};
use crate::cli::snapshot::{Fields, is_object_name};

/// The command that goes with a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StepAction {
    /// The step concerns another object, or no object.
    Plain,
    /// `kubectl edit` of the object.
    Edit,
    /// `kubectl patch` of the object with this merge patch.
    Patch(&'static str),
    /// `kubectl describe` of the Pods of the Deployment that the message names.
    Pods,
    /// `kubectl describe` of the Secret that the message names.
    Certificate,
    /// `kubectl edit` of the Secret with the GarageCluster's token.
    Token,
    /// The command that checks the operator's rights and connections.
    Check,
    /// `kubectl describe` of the object.
    Describe,
    /// Another link holds the cause, if the user may see it.
    Symptom,
}

use StepAction::{Certificate, Check, Describe, Edit, Patch, Plain, Pods, Symptom, Token};

/// A reason, a part of the message that selects the row (empty for any), the action and the step. The first match counts.
/// The part is the name of a field, kind or flag, or else a constant from which the operator builds the message.
type StepRow = (&'static str, &'static str, StepAction, &'static str);

/// The table for the conditions of a listener.
pub const LISTENER: &str = "Listener";
/// The table for events.
pub const EVENT: &str = "Event";
/// The table for answers that Tyk gave to the operator's or this program's probe.
pub const CONNECTION: &str = "OperatorContext";

pub(super) const CHECK: &str = "routewright check";

const DATA_PLANE: &str =
    "Repair the managed data plane. The state and the events of its Pods give the details.";
const GRANT: &str = "Create a GarageReferenceGrant in the cluster's namespace, or ask its owner to.";
const CLUSTER: &str = "Make the GarageCluster ready, or ask its owner to.";
const NAMESPACES: &str = "Let the operator's ServiceAccount list and watch namespaces.";
const FIELD: &str = "Correct the field that the message names.";
const LISTENERS: &str = "Correct the listeners that are not valid.";
const CLASS: &str = "Repair the OperatorContext of the GatewayClass, or ask the owner of the class to.";
const AUTHORITIES: &str =
    "Point caCertificateRefs at a ConfigMap with CA certificates as PEM in its key ca.crt.";
const SYSTEM_CAS: &str = "Add the CA to the system CAs of Tyk, and replace caCertificateRefs with wellKnownCACertificates: System.";
const HUNG_POD: &str =
    "Read the log of the Pod that the message names, or delete that Pod. Routewright retries.";
const MANAGED_TYK: &str = "Routewright runs this Tyk. Wait until its Pods are ready; if they stay unready, read their events and logs.";
const RESUME: &str = r#"{"metadata":{"annotations":{"routewright.dev/reconcile":null}}}"#;
const RETAIN: &str = r#"{"spec":{"deletionPolicy":"Retain"}}"#;

#[rustfmt::skip]
const BUCKET_STEPS: &[StepRow] = &[
    ("ClusterNotReady", "", Symptom, CLUSTER),
    ("ClusterNotVisible", "", Plain, "Let the operator see the GarageCluster, as the message says."),
    ("GrantDenied", "", Plain, GRANT),
    ("BucketScopeDenied", "", Plain, "Ask the owner of the GarageCluster for the grant that the message spells out, or remove spec.bucketId."),
    ("Paused", "", Patch(RESUME), "Resume the bucket: remove the annotation routewright.dev/reconcile."),
    ("InvalidSpec", "--require-hostname-labels", Plain, NAMESPACES),
    ("InvalidSpec", "", Edit, FIELD),
    ("Unsupported", "", Edit, "Remove the field that the message names, or upgrade the Helm release with --set garageKeys.enabled=true."),
    ("InvalidAlias", "", Edit, "Set spec.globalAlias to 3 to 63 lower-case letters, digits, dots and hyphens."),
    ("AliasTaken", "", Edit, "Choose another spec.globalAlias. If the existing bucket is yours, adopt it with spec.bucketId."),
    ("InvalidBucketId", "", Edit, "Set spec.bucketId to all 64 digits that `garage bucket info` shows, or remove the field."),
    ("BucketIdChanged", "", Edit, "Set spec.bucketId back to the value of status.bucketId."),
    ("BucketNotFound", "", Edit, "Correct spec.bucketId, or remove the field to get a new bucket."),
    ("BucketLost", "", Plain, "Restore Garage from a backup. For a new, empty bucket, delete the GarageBucket and create it again."),
    ("BucketClaimed", "", Plain, "Delete this GarageBucket, which leaves the bucket in Garage to the other one."),
    ("InvalidQuota", "", Edit, "Set the quota to a size such as 10Gi, or remove it."),
    ("InvalidRules", "", Edit, "Correct the rule or the document that the message names."),
    ("RulesNotKept", "", Plain, "Upgrade Garage to 2.3 or newer, or remove spec.lifecycle and spec.cors."),
    ("KeyNotFound", "", Edit, "Create the GarageKey that the message names, or correct its entry."),
    ("KeyNotReady", "", Plain, "Make the GarageKey that the message names ready."),
    ("LocalAliasTaken", "", Edit, "Choose another alias in spec.localAliases, or remove the alias from the other bucket."),
    ("EmptyingScheduled", "", Patch(RETAIN), "Wait: Routewright deletes the objects after a minute. To keep them, set spec.deletionPolicy: Retain now."),
    ("SuccessorUnprotected", "", Plain, "Give the GarageBucket that the message names the same protection or private: false, or delete it."),
    ("BucketDeleted", "", Plain, "Wait for the client that owns the remaining finalizer."),
    ("Emptying", "", Plain, "Wait: Routewright deletes the objects, and then the bucket."),
    ("EmptyingFailed", "", Plain, "Remove the cause that the message names. Routewright retries."),
    ("BucketNotEmpty", OFFLINE, Patch(RETAIN), "To bring the website back, set spec.deletionPolicy: Retain, and then apply its manifest with the spec.bucketId of the message. To end it, empty the bucket."),
    ("BucketNotEmpty", "", Patch(RETAIN), "Empty the bucket, or keep it in Garage with spec.deletionPolicy: Retain."),
    ("CreationUnanswered", "", Plain, "Wait a minute: Routewright looks for the bucket or key once more and then finishes the deletion."),
    ("DeletionUnconfirmed", "", Plain, "Wait a minute. If the object stays, restore the quorum of Garage's nodes, or set spec.deletionPolicy: Retain."),
    ("GarageUnavailable", "", Symptom, "Check that Garage runs and that the operator can reach its Admin API. Routewright retries."),
    ("WaitingForAlias", "", Symptom, "Wait until the bucket controller records status.globalAlias."),
    ("HostnameTaken", "", Edit, "Choose another hostname. If this one is yours, ask an administrator who else exposes it."),
    ("IngressDisabled", "", Plain, "Upgrade the Helm release with --set ingress.enabled=true, or use spec.websiteExposure.gateway."),
    ("GatewayAPIUnavailable", garage::INSTALL_GATEWAY_API, Plain, "Install the Gateway API CRDs. The operator needs no restart."),
    ("GatewayAPIUnavailable", "", Plain, "Upgrade the Helm release with --set gatewayAPI.enabled=true, or use spec.websiteExposure.ingress."),
    ("NotReady", garage::KEEPS_DELETING, Plain, "Find and stop the client that deletes the Ingress or HTTPRoute."),
    ("NotReady", garage::KEEPS_CHANGING, Plain, "Stop the client that changes the Ingress or HTTPRoute."),
    ("NotReady", garage::BEING_DELETED, Plain, "Repair the controller that owns the finalizer, or remove the finalizer."),
    ("NotReady", garage::BACKEND_SERVICE, Symptom, "Create the Service, or correct spec.websiteExposure.backendRef."),
    ("NotReady", "ResolvedRefs", Symptom, "Check that the backend's Service and each ExtensionRef exist. A Service in another namespace needs a ReferenceGrant there."),
    ("NotReady", "", Symptom, "Make the Gateway accept the HTTPRoute: check spec.websiteExposure.gateway.parentRefs, and the parentRefs of its httpsRedirect."),
    ("ReconcileFailed", "GarageReferenceGrant", Plain, GRANT),
    ("ReconcileFailed", "spec.website.enabled", Patch(r#"{"spec":{"website":{"enabled":true}}}"#), "Set spec.website.enabled to true."),
    ("ReconcileFailed", "spec.webApi.", Plain, "Correct spec.webApi of the GarageCluster, as the message says."),
    ("ReconcileFailed", garage::FOREIGN_CHILD, Plain, "Delete or rename the object that has the name, or let the bucket adopt it."),
    ("ReconcileFailed", "--require-hostname-labels", Plain, NAMESPACES),
    ("ReconcileFailed", garage::NOT_ALLOWED, Edit, "Use a name that the message allows, or ask the operator's administrator."),
    ("ReconcileFailed", "spec.websiteExposure", Edit, "Correct the field of spec.websiteExposure that the message names."),
    ("ReconcileFailed", "forbidden", Check, "Give the operator's ServiceAccount the permission that the message names."),
    ("ReconcileFailed", "GarageCluster", Symptom, CLUSTER),
    ("ReconcileFailed", "", Plain, "Remove the cause of the refusal that the message quotes. Routewright retries."),
];

#[rustfmt::skip]
const KEY_STEPS: &[StepRow] = &[
    ("Paused", "", Patch(RESUME), "Resume the key: remove the annotation routewright.dev/reconcile."),
    ("InvalidSpec", "", Edit, FIELD),
    ("Unsupported", "", Edit, "Change the field that the message names: list the buckets, and import credentials with importKey.secretRef."),
    ("NotPermitted", "", Edit, "Name each bucket with bucketRef, and remove the field that the message names."),
    ("GrantDenied", "", Plain, "Create the GarageReferenceGrant that the message describes, or ask the owner of that namespace to."),
    ("ClusterNotReady", "", Symptom, CLUSTER),
    ("ClusterNotVisible", "", Plain, "Let the operator see the GarageCluster, as the message says."),
    ("BucketNotFound", "", Edit, "Create the bucket, or correct its entry in spec.bucketPermissions."),
    ("BucketNotReady", "", Symptom, "Make the GarageBucket that the message names ready."),
    ("BucketClaimed", "", Plain, "Delete the wrong one of the two GarageBuckets that record this bucket."),
    ("ImportFailed", "", Plain, "Correct the Secret of spec.importKey.secretRef. Routewright retries."),
    ("KeyClaimed", "", Plain, "Import another key, or delete the other GarageKey with spec.deletionPolicy: Retain."),
    ("KeyNotOwned", "", Plain, "Restore the name of the key in Garage, or import the key with a new GarageKey."),
    ("KeyLost", "", Plain, "Check that the GarageCluster leads to the right Garage, and that Garage has its data."),
    ("KeyExpired", "", Edit, "Change or remove spec.expiresAt."),
    ("SecretNotWritten", "", Edit, "Remove the obstacle that the message names, or choose another spec.secretTemplate.name."),
    ("CreationUnanswered", "", Plain, "Wait three minutes: Routewright then finishes the deletion."),
    ("GarageUnavailable", "", Symptom, "Check that Garage runs and that the operator can reach its Admin API. Routewright retries."),
    ("ReconcileFailed", "", Plain, "Remove the cause of the refusal that the message quotes. Routewright retries."),
];

#[rustfmt::skip]
const GARAGE_CLUSTER_STEPS: &[StepRow] = &[
    ("InvalidSpec", "", Edit, FIELD),
    ("ClusterNotFound", "", Edit, "Correct spec.connectTo.clusterRef, or create that GarageCluster."),
    ("TokenNotFound", "", Edit, "Create the Secret with Garage's admin token, or correct adminTokenSecretRef."),
    ("TokenUnreadable", "", Plain, "Let the operator get Secrets in this namespace. The chart does with garageBuckets.enabled=true."),
    ("InvalidToken", "", Token, "Put Garage's admin token into the Secret, without quotes."),
    ("Unauthorized", "", Token, "Put a valid admin token into the Secret, or correct adminTokenSecretRef. Check its expiry and scope."),
    ("AdminAPIUnreachable", "", Edit, "Start Garage, or correct spec.connectTo.adminApiEndpoint."),
    ("NotGarage", "", Edit, "Point spec.connectTo.adminApiEndpoint at the Admin API (port 3903), not at the S3 or web port."),
];

#[rustfmt::skip]
const CONNECTION_STEPS: &[StepRow] = &[
    ("InvalidParameters", "", Plain, "Give the OperatorContext a mode, url and auth, in spec.env or in the Secret of spec.secretRef."),
    ("Unauthorized", "", Plain, "Put the gateway's secret, or a Dashboard user's API key, into TYK_AUTH (or spec.env.auth) of the OperatorContext."),
    ("UnexpectedResponse", "", Plain, "Read Tyk's log, and check TYK_URL and TYK_MODE (or spec.env) of the OperatorContext."),
    ("InvalidConnection", "", Plain, "Correct the URL or the credential of the OperatorContext, as the message says."),
    ("Unreachable", "", Plain, "Start Tyk, or correct TYK_URL and TYK_MODE (or spec.env) of the OperatorContext."),
];

#[rustfmt::skip]
const CLASS_STEPS: &[StepRow] = &[
    ("InvalidParameters", "spec.managed", Plain, "Correct spec.managed of the OperatorContext as the message says; for the chart's class, in the values tyk.managed. Running Gateways keep their APIs meanwhile."),
    ("InvalidParameters", "Secret", Plain, "Create or complete the Secret of the OperatorContext, with TYK_MODE, TYK_URL and TYK_AUTH."),
    ("InvalidParameters", tyk::DOES_NOT_EXIST, Edit, "Create that OperatorContext, or correct spec.parametersRef. `helm upgrade` restores the context of the chart's managed class."),
    ("InvalidParameters", "", Edit, "Point spec.parametersRef, with its namespace, at an OperatorContext that has spec.managed, or a mode, url and auth."),
    ("UnsupportedVersion", "", Plain, "Install a release of the Gateway API CRDs that the message lists, when you can."),
];

#[rustfmt::skip]
const REPLICA_STEPS: &[StepRow] = &[
    ("ReplicaBehind", "", Plain, "Wait a few seconds. If the Pod stays behind, read the log of the operator."),
    ("ReplicaUnreachable", "", Plain, "Wait for a Pod that is starting. Otherwise read its log, or delete it."),
    ("NoReplicas", "", Plain, "Start Tyk, or correct the selector of its Service or the port in TYK_URL."),
    ("ReplicasNotAddressable", "", Plain, "Let the operator reach the Pods of Tyk by address, or run one replica."),
];

#[rustfmt::skip]
const GATEWAY_STEPS: &[StepRow] = &[
    ("UnboundedUploads", "", Plain, "Set spec.managed.maxRequestBytes of the OperatorContext, as the chart's values-production.yaml does."),
    ("UploadsExceedMemory", "", Plain, "Raise spec.managed.resources.limits.memory of the OperatorContext, or lower its maxRequestBytes (chart: tyk.managed.settings)."),
    ("NearMemoryLimit", "", Plain, "Raise spec.managed.resources.limits.memory of the OperatorContext (chart: tyk.managed.settings)."),
    ("ListenersNotValid", "", Symptom, LISTENERS),
    ("Invalid", "gateway-namespaces", Plain, "Ask the owner of the GatewayClass to allow this namespace, or use another class."),
    ("Invalid", "", Symptom, "Correct the Gateway, or its GatewayClass, as the message says."),
    ("InvalidParameters", "", Edit, "Point spec.infrastructure.parametersRef at a valid OperatorContext in the Gateway's namespace."),
    ("UnsupportedAddress", "spec.addresses[", Edit, "Use only the types IPAddress and Hostname in spec.addresses."),
    ("UnsupportedAddress", "", Plain, "Set spec.dataPlane.serviceRef of the OperatorContext to the Service of the Tyk gateways."),
    ("InvalidClientCertificateRef", "", Edit, "Create a Secret of type kubernetes.io/tls, or correct spec.tls.backend.clientCertificateRef."),
    ("RefNotPermitted", "", Plain, "Create a ReferenceGrant in the Secret's namespace, or ask its owner to."),
    ("Pending", "spec.tls.frontend", Plain, "Wait a few seconds. If the condition stays, ask `why` about the route that the message names."),
    ("CrashLoop", "OOMKilled", Pods, "Raise the container's memory limit in the OperatorContext (chart: tyk.managed.settings)."),
    ("CrashLoop", "", Pods, DATA_PLANE),
    ("Starting", "", Pods, DATA_PLANE),
    ("Unschedulable", "", Pods, DATA_PLANE),
    ("ImageUnavailable", "", Pods, DATA_PLANE),
    ("ContainerNotCreated", "", Pods, DATA_PLANE),
    ("RedisUnreachable", "", Describe, "Start Redis, or let Tyk reach it. Tyk reconnects by itself. Rules without keys or rates still work."),
    ("Pending", "Deployment ", Pods, DATA_PLANE),
    ("Pending", "", Symptom, CLASS),
    ("AddressNotAssigned", "", Plain, "Give the Gateway's Service an address: install a load balancer provider, or use the type ClusterIP."),
    ("AddressNotUsable", "", Edit, "Remove the address from spec.addresses, or give it to the Service of the data plane."),
];

#[rustfmt::skip]
const LISTENER_STEPS: &[StepRow] = &[
    ("UnsupportedProtocol", "", Edit, "Set the listener's protocol to HTTP, or to HTTPS with tls.mode: Terminate."),
    ("UnsupportedValue", "", Edit, FIELD),
    ("PortUnavailable", tyk::CLIENT_CERTIFICATES, Plain, "Give the listener a port of Tyk that can demand client certificates, as the message says."),
    ("NoValidCACertificate", "", Symptom, AUTHORITIES),
    ("InvalidCACertificateRef", "", Edit, AUTHORITIES),
    ("InvalidCACertificateKind", "", Edit, AUTHORITIES),
    ("RefNotPermitted", "caCertificateRefs", Plain, "Create a ReferenceGrant in the ConfigMap's namespace, or ask its owner to."),
    ("PortUnavailable", "", Edit, "Set the listener's port to one that the message lists, or add the port to the Service."),
    ("ProtocolConflict", "", Edit, "Move one of the two listeners to another port."),
    ("HostnameConflict", "", Edit, "Remove one of the two listeners, or give it another hostname."),
    ("InvalidCertificateRef", "", Edit, "Create a Secret of type kubernetes.io/tls whose key fits its certificate, or correct tls.certificateRefs."),
    ("RefNotPermitted", "", Plain, "Create a ReferenceGrant in the Secret's namespace, or ask its owner to. The grant hands the private key to all Gateways of this namespace."),
    ("InvalidRouteKinds", "", Edit, "Leave only HTTPRoute in allowedRoutes.kinds. GRPCRoute needs grpc-routes in the chart value tyk.extensions."),
    ("Invalid", CERTIFICATE_EXPIRED, Certificate, "Renew the certificate in the listener's Secret. If cert-manager issues it, describe its Certificate."),
    ("Invalid", KEY_UNSUPPORTED, Certificate, "Issue the certificate in the listener's Secret again, with an RSA or ECDSA key."),
    ("Invalid", "", Symptom, "Correct the listener or its Gateway, as their other conditions say."),
    ("Pending", "", Symptom, CLASS),
    ("OverlappingHostnames", "", Edit, "Give the HTTPS listeners hostnames that do not overlap, unless the overlap is intended."),
];

#[rustfmt::skip]
const LISTENER_SET_STEPS: &[StepRow] = &[
    ("ListenersNotValid", "", Symptom, LISTENERS),
    ("NotAllowed", "", Plain, "Ask the Gateway's owner to admit this namespace in spec.allowedListeners."),
    ("Invalid", "", Edit, FIELD),
    ("ParentNotAccepted", "", Symptom, "Repair the Gateway, or ask its owner to."),
    ("ParentNotProgrammed", "", Symptom, "Repair the Gateway, or ask its owner to."),
];

#[rustfmt::skip]
const ROUTE_STEPS: &[StepRow] = &[
    ("NoMatchingParent", tyk::UNUSABLE_PARENT, Symptom, "Repair the Gateway, or ask its owner to."),
    ("NoMatchingParent", tyk::NO_LISTENER, Symptom, "Repair the ListenerSet, or ask its owner to."),
    ("NoMatchingParent", "", Edit, "Set sectionName and port in parentRefs to a listener of the Gateway, or remove them."),
    ("EnvironmentUnresolved", "", Symptom, CLASS),
    ("NotAllowedByListeners", "", Plain, "Admit this namespace in allowedRoutes of the Gateway's listener, or ask the Gateway's owner to."),
    ("NoMatchingListenerHostname", "", Edit, "Use a hostname that a listener of the Gateway covers."),
    ("UnsupportedValue", tyk::MEANT_TO_BE_OPEN, Edit, OPEN_RULE),
    ("UnsupportedValue", "allow-login-services", Plain, "Ask the Gateway's owner for the annotation that the message names."),
    ("UnsupportedValue", tyk::PAST_LOGIN, Edit, "Lead the rule to the Service and port of the login, and name both in the annotation routewright.dev/login-service."),
    ("UnsupportedValue", "login-service", Plain, "Attach a TykOasApiDefinition without the field that the message names."),
    ("UnsupportedValue", "allow-anonymous", Edit, "Name another AuthenticationFilter, or ask the Gateway's owner for the annotation that the message names."),
    ("UnsupportedValue", "require-authentication", Edit, "Name an AuthenticationFilter in each rule that the message lists, or attach a TykOasApiDefinition with authentication."),
    ("UnsupportedValue", tyk::FILTER_MISSING, Symptom, "Create the filter that the message names."),
    ("UnsupportedValue", "tyk.policies.enabled", Plain, "Set tyk.policies.enabled of the chart."),
    ("UnsupportedValue", tyk::FILTER_INVALID, Symptom, "Correct the filter that the message names."),
    ("FilterNotFound", "tyk.policies.enabled", Plain, "Set tyk.policies.enabled of the chart."),
    ("FilterNotFound", "", Plain, "Create the filter in the route's namespace, or correct its name in the route."),
    ("InvalidFilter", "", Plain, "Correct the field of the filter that the message names."),
    ("Bypassed", tyk::FOREIGN_RULE, Plain, "Have the other namespace's rule removed, or name that namespace in the protected route's annotation routewright.dev/share-with-namespaces."),
    ("Bypassed", "LimitFilter", Plain, "Give the rule that the message names the same LimitFilter, or one that allows 0.0.0.0/0 and ::/0."),
    ("SourceHidden", "", Plain, "Set externalTrafficPolicy: Local for the Gateway's Service, or spec.clientAddress.trustedProxies behind a proxy."),
    ("Bypassed", "", Plain, OPEN_RULE),
    ("AuthenticationRemoved", "", Plain, "Give the rule an AuthenticationFilter, with anonymous if it is meant to be open."),
    ("Outranked", "", Plain, "Delete the route that PartiallyInvalid names, or protect the path there."),
    ("PathsClosed", "", Symptom, "Remove the fault that the route's condition Accepted names, or end its pause."),
    ("UnsupportedValue", tyk::ENABLE_EXTENSION, Edit, "Remove the field that the message names, or add its extension to the chart value tyk.extensions."),
    ("UnsupportedValue", "", Edit, "Change or remove the rules that the message names."),
    ("BaseDocumentUnresolved", "", Plain, "Create the ConfigMap that the attached TykOasApiDefinition names."),
    ("BaseDocumentInvalid", "", Plain, "Correct the document of the attached TykOasApiDefinition, as the message says."),
    ("AttachmentConflict", "", Plain, "Remove the setting that the message names from the route or from the attached TykOasApiDefinition."),
    ("DataPlaneShared", "", Edit, "Keep only one of the two Gateways in parentRefs, or give the Gateways different tags."),
    ("TranslationFailed", tyk::NO_ANSWER, Plain, HUNG_POD),
    ("TranslationFailed", tyk::CHECK_CREDENTIAL, Plain, "Put the gateway's secret, or a Dashboard user's API key, into TYK_AUTH (or spec.env.auth) of the OperatorContext."),
    ("TranslationFailed", "TYK_URL", Plain, "Correct TYK_URL and TYK_MODE (or spec.env) of the OperatorContext."),
    ("TranslationFailed", "OperatorContext", Plain, "Start Tyk, or correct TYK_URL (or spec.env.url) of the OperatorContext. Routewright retries."),
    ("TranslationFailed", "", Plain, "Remove the cause of Tyk's refusal, which the message quotes. Routewright retries."),
    ("InvalidKind", "", Edit, "Point backendRefs at a Service with a port. The Service must not be an ExternalName."),
    ("RefNotPermitted", "", Plain, "Create a ReferenceGrant in the backend's namespace, or ask its owner to."),
    ("BackendNotFound", "requestMirror", Edit, "Create the Service, or correct the reference that the message names. A rule is served without its missing mirror."),
    ("BackendNotFound", "", Edit, "Create the Service, or correct its name and port in backendRefs."),
    ("UnsupportedProtocol", "BackendTLSPolicy", Plain, "Correct or delete the BackendTLSPolicy that the message names."),
    ("UnsupportedProtocol", "", Plain, "Set appProtocol of the Service's port to http, or remove it."),
    ("PolicyNotFound", "", Plain, "Create the SecurityPolicy that the message names, with this route in its access_rights_array."),
    ("TokensRejected", "", Plain, "Correct the definition or the SecurityPolicy, as the message says."),
    ("OverlappingPolicies", "", Plain, "Let the definition name one SecurityPolicy with all limits of this route."),
    ("HostnameConflict", "", Edit, "Give this route or the older route of the other kind another hostname."),
];

#[rustfmt::skip]
const OPEN_RULE: &str =
    "Give the open rule that the message names an AuthenticationFilter. If it is meant to be open, name one with anonymous: {}.";
const PROVIDER: &str =
    "Correct spec.jwt.jwksURI, or let Tyk's Pods reach the provider. Tyk tries again within a minute.";

#[rustfmt::skip]
const FILTER_STEPS: &[StepRow] = &[
    ("InvalidFilter", "", Edit, FIELD),
    ("UnknownHost", "", Edit, PROVIDER),
    ("Unreachable", "", Edit, PROVIDER),
    ("TimedOut", "", Edit, PROVIDER),
    ("ErrorAnswer", "", Edit, PROVIDER),
    ("UntrustedCertificate", "", Plain, "Give Tyk the provider's CA: by spec.managed.caConfigMapName, or by SSL_CERT_DIR for a Tyk of your own."),
    ("UnreadableKeys", "", Edit, "Set spec.jwt.jwksURI to jwks_uri of the provider, and remove keys on the curves Ed448 and secp256k1 there."),
    ("NoKeys", "", Edit, "Set spec.jwt.jwksURI to jwks_uri of the provider, and signingMethod to the kind of its keys."),
    ("NotChecked", "", Symptom, "Repair the connection to Tyk."),
];

#[rustfmt::skip]
const POLICY_STEPS: &[StepRow] = &[
    ("Invalid", "", Edit, FIELD),
    ("NoValidCACertificate", "", Edit, SYSTEM_CAS),
    ("InvalidCACertificateRef", "", Edit, SYSTEM_CAS),
    ("InvalidKind", "", Edit, SYSTEM_CAS),
    ("Conflicted", "", Plain, "Delete one of the two policies that have the same target."),
    ("TargetNotFound", "", Edit, "Create the Service, or correct spec.targetRefs."),
];

#[rustfmt::skip]
const DEFINITION_STEPS: &[StepRow] = &[
    ("NotAttached", "", Edit, "Point spec.targetRefs at a route or Gateway of this namespace that Routewright serves."),
    ("BaseDocumentUnresolved", "", Plain, "Create the ConfigMap that spec.tykOAS.configmapRef names."),
    ("DocumentInvalid", "", Plain, "Correct spec.tykOAS.configmapRef, or the document in the ConfigMap, as the message says."),
    ("AttachmentConflict", "", Plain, "Remove one of the definitions that have the same target."),
    ("UnsupportedTarget", "", Edit, "Use only HTTPRoute, GRPCRoute and Gateway of gateway.networking.k8s.io in spec.targetRefs."),
    ("GatewayAPIUnavailable", "", Plain, "Install the Gateway API CRDs, and upgrade the Helm release with --set tyk.enabled=true."),
];

#[rustfmt::skip]
const ACCESS_STEPS: &[StepRow] = &[
    ("InvalidSpec", "", Edit, FIELD),
    ("RefNotPermitted", "", Edit, "Name only objects of this namespace."),
    ("RouteNotFound", "", Edit, "Create the route on a Gateway of Routewright, or correct its entry in spec.access_rights_array."),
    ("RouteNotServed", "", Plain, "Ask `why` about the route that the message names."),
    ("RouteNotProtected", "", Plain, "Give the route an AuthenticationFilter, or a TykOasApiDefinition with authentication."),
    ("UnsupportedConnection", "", Plain, "Create the policy in Tyk Dashboard, and remove the entry."),
    ("MixedAuthentication", "", Edit, "Use one policy for the routes with JWTs, and another for the routes with keys."),
    ("PolicyNotFound", "", Edit, "Create the SecurityPolicy with a route of Routewright, or correct spec.policies."),
    ("UnsupportedThrottling", "", Edit, "Remove spec.throttle_retry_limit, or double spec.rate and spec.per."),
    ("UnsupportedAuthentication", "", Plain, "Move the route that the message names to a policy without TykSessions."),
    ("OverlappingPolicies", "", Plain, "Leave the route that the message names to one policy with all of its limits."),
    ("PolicyInactive", "", Plain, "Activate the SecurityPolicy that the message names."),
    ("PolicyNotReady", "", Symptom, "Make the SecurityPolicy that the message names ready."),
    ("SecretNotFound", "", Plain, "Create the Secret with the entry that the message names."),
    ("InvalidValue", "", Plain, "Put a value from `openssl rand -hex 24` into the Secret, without a line break."),
    ("Expired", "", Edit, "Set spec.expires to a later time, or remove the field."),
    ("Conflict", "", Plain, "Choose another name or value, as the message says."),
    ("TykFailed", "", Plain, "Check that Tyk and its Redis answer, and follow the message. Routewright retries."),
    ("CleanupBlocked", "", Plain, "Restore the OperatorContext and its Secret, or edit the annotation as the message says."),
    ("RevocationPending", "", Plain, "Switch off the session cache of the gateway, as the message says."),
    ("Revoked", "", Symptom, "Wait a quarter of a minute: Routewright checks that the key stays away."),
];

#[rustfmt::skip]
const EVENT_STEPS: &[StepRow] = &[
    ("RenewalBlocked", "", Plain, "Remove the cause that the message names. Routewright retries."),
    ("CertUploadFailed", "Redis", Plain, "Start Tyk's Redis, or let Tyk reach it. Routewright retries."),
    ("CertUploadFailed", "", Plain, "Renew the certificate, or delete its copy without a key from Tyk's store."),
    ("RedisDataLost", "", Plain, "Create the API keys that no TykSession holds again. If Redis has no volume yet, set spec.managed.redis.persistent."),
    ("DeletionFailed", tyk::NO_ANSWER, Plain, HUNG_POD),
    ("DeletionFailed", "", Plain, "Make Tyk reachable with the credential of the OperatorContext. Routewright retries."),
    ("CleanupBlocked", tyk::PROTECTED_PATH, Plain, "Repair the Gateway, as its conditions say. The waiting route then takes over."),
    ("CleanupBlocked", tyk::NOTHING_REMOVABLE, Plain, "Restore the OperatorContext and its Secret."),
    ("CleanupBlocked", "", Plain, "Restore the OperatorContext and its Secret. To give up the APIs, remove the route's annotation routewright.dev/tyk-apis."),
    ("DeletionHeld", "", Patch(RETAIN), "Let the operator see the GarageCluster, or keep the bucket with spec.deletionPolicy: Retain."),
    ("SiteOffline", "", Symptom, "To bring the website back, follow the steps of the message."),
    ("EmptyingAnnounced", "", Symptom, "To keep the objects, set spec.deletionPolicy: Retain on the GarageBucket that the message names."),
    ("SuccessorUnprotected", "", Symptom, "Give the GarageBucket that the message names the same protection."),
    ("BucketInherited", "", Symptom, "Look at the GarageBucket that the message names."),
    ("EmptyOnDeleteIgnored", "", Plain, "Follow the message, or remove spec.emptyOnDelete."),
    ("UnknownField", "", Edit, "Correct or remove the field that the message names."),
    ("StatusOwnedByAnother", "", Plain, "Let only one operator write this status."),
    ("StatusContested", "", Plain, "Let only one installation watch this object."),
    ("StatusNotWritten", "", Plain, "Install the CRD of this release, which has a status subresource."),
    ("StatusTruncated", "", Edit, "Remove the parentRefs or listeners that you do not need."),
    ("ReportOutsideContract", "", Plain, "Report this bug, with the archive of `routewright collect`."),
    ("ContestedField", "Deployment ", Plain, "To leave Tyk to an autoscaler, set spec.managed.replicas of the OperatorContext to 0. Stop any other client that changes the Deployment."),
    ("ContestedField", "", Plain, "Stop the client that changes the Ingress or HTTPRoute."),
    ("HostnameShared", "", Edit, "Give one of the two buckets another hostname."),
    ("LeftBehind", "", Plain, "Delete the Ingress or HTTPRoute that the message names."),
    ("CleanupFailed", "", Plain, "Remove the cause of the refusal that the message quotes. Routewright retries."),
    ("ReservedPath", "", Edit, "Use another path, or set control_api_port on the Tyk gateway."),
    ("TooManyMatches", "", Edit, "Add a rule without conditions for the host and path."),
    ("PauseIgnored", "", Plain, "Remove the annotation routewright.dev/reconcile, or the obstacle that the message names."),
    ("IsolationIncomplete", "", Edit, "Give the route hostnames."),
    ("OverlappingHosts", "", Edit, "Put the wildcard and the name below it into separate routes with the same paths."),
    ("PathsClosed", "", Symptom, "Remove the fault that the route's condition Accepted names, or end its pause."),
    ("UnreachedOperations", "", Plain, "Match the operations in the route, or correct spec.openAPI of the TykOasApiDefinition."),
    ("FieldsIgnored", "", Plain, "Correct or remove the fields that the message names."),
    ("DataPlanesIgnored", "", Plain, "Add data-planes to the chart value tyk.extensions, and set spec.dataPlanes in the context of the GatewayClass."),
];

fn find_table(name: &str) -> Vec<&'static [StepRow]> {
    match name {
        "GarageBucket" => vec![BUCKET_STEPS],
        "GarageKey" => vec![KEY_STEPS],
        "GarageCluster" => vec![GARAGE_CLUSTER_STEPS],
        "GatewayClass" => vec![CLASS_STEPS, CONNECTION_STEPS, REPLICA_STEPS],
        "Gateway" => vec![GATEWAY_STEPS, REPLICA_STEPS],
        "ListenerSet" => vec![LISTENER_SET_STEPS],
        "HTTPRoute" | "GRPCRoute" => vec![ROUTE_STEPS],
        "AuthenticationFilter" | "LimitFilter" => vec![FILTER_STEPS],
        "BackendTLSPolicy" => vec![POLICY_STEPS],
        "TykOasApiDefinition" => vec![DEFINITION_STEPS],
        "SecurityPolicy" | "TykSession" => vec![ACCESS_STEPS],
        CONNECTION => vec![CONNECTION_STEPS],
        LISTENER => vec![LISTENER_STEPS],
        EVENT => vec![EVENT_STEPS],
        _ => Vec::new(),
    }
}

fn find_row(table: &str, reason: &str, message: &str) -> Option<&'static StepRow> {
    let mut rows = find_table(table).into_iter().flatten();
    rows.find(|(known, part, ..)| *known == reason && message.contains(part))
}

/// Whether a table, which is named after a kind, has a step for a reason with any message.
pub fn has_step(table: &str, reason: &str) -> bool {
    find_row(table, reason, "").is_some()
}

/// Returns `kubectl VERB` for an object.
pub fn build_kubectl(verb: &str, object: &Value) -> String {
    let (kind, name) = (object.text("kind").to_lowercase(), object.text("metadata.name"));
    match object.text("metadata.namespace") {
        "" => format!("kubectl {verb} {kind} {name}"),
        namespace => format!("kubectl -n {namespace} {verb} {kind} {name}"),
    }
}

/// Builds the link for a paused object whose own conditions name no remedy. `noun` names the object's kind in the step.
pub fn explain_pause(subject: &str, object: &Value, noun: &str, effect: &str) -> Link {
    Link::broken(subject, "Paused", effect)
        .with_remedy(format!("Remove the annotation that pauses the {noun}."))
        .with_command(format!(
            "{} {RECONCILE_ANNOTATION}-",
            build_kubectl("annotate", object)
        ))
}

/// Adds the step for the link's reason. `object` is the object that the user would edit.
pub fn add_step(link: Link, table: &str, object: &Value) -> Link {
    let Some((_, _, action, text)) = find_row(table, &link.reason, &link.message) else {
        return link
            .with_remedy("Follow the message of the condition.")
            .with_command(build_kubectl("describe", object));
    };
    let command = build_command(*action, &link.message, object);
    let mut link = link.with_remedy(*text).with_command(command);
    link.is_symptom |= *action == Symptom;
    link
}

fn build_command(action: StepAction, message: &str, object: &Value) -> Option<String> {
    let namespace = object.text("metadata.namespace");
    match action {
        Plain | Symptom => None,
        Check => Some(CHECK.to_owned()),
        Describe => Some(build_kubectl("describe", object)),
        Edit => Some(build_kubectl("edit", object)),
        Patch(patch) => Some(format!(
            "{} --type merge -p '{patch}'",
            build_kubectl("patch", object)
        )),
        Pods => {
            let name = find_name(message, "Deployment").filter(|name| is_object_name(name))?;
            Some(format!(
                "kubectl -n {namespace} describe pods -l routewright.dev/data-plane={name}"
            ))
        }
        Certificate => {
            let (namespace, name) = find_name(message, "Secret")?.split_once('/')?;
            describe_secret(&Key::new(namespace, name))
        }
        Token => {
            let name = object.text("spec.connectTo.adminTokenSecretRef.name");
            is_object_name(name).then(|| format!("kubectl -n {namespace} edit secret {name}"))
        }
    }
}

/// Returns the word after a kind in a message.
fn find_name<'a>(message: &'a str, kind: &str) -> Option<&'a str> {
    message.split([' ', ':']).skip_while(|word| *word != kind).nth(1)
}

/// Replaces a step about the connection to Tyk. The user of a managed data plane has written no connection.
pub(super) fn adapt_to_managed(link: &mut Link) {
    if let Some(remedy) = &mut link.remedy
        && link.reason != "InvalidParameters"
        && (remedy.text == CLASS || remedy.text.contains("TYK_URL") || remedy.text.contains("TYK_AUTH"))
    {
        MANAGED_TYK.clone_into(&mut remedy.text);
        link.is_symptom = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TYK: &str = include_str!("../../../../../docs/src/tyk/conditions.md");
    const GARAGE: &str = include_str!("../../../../../docs/src/reference/garage-conditions.md");

    /// Returns the cells of the table rows between two marks.
    fn read_rows<'a>(page: &'a str, begin: &str, end: &str) -> Vec<Vec<&'a str>> {
        let text = page.split_once(begin).unwrap().1.split_once(end).unwrap().0;
        let rows = text
            .lines()
            .filter(|line| line.starts_with("| ") && line.contains('`'));
        rows.map(|row| {
            row.split('|')
                .skip(1)
                .map(|cell| cell.trim().trim_matches('`'))
                .collect()
        })
        .collect()
    }

    #[test]
    fn a_hanging_pod_and_a_missing_mirror_have_steps_of_their_own() {
        let step = |table, reason, message| find_row(table, reason, message).unwrap().3;
        let hung = "Tyk of OperatorContext tyk/tyk: Pod tyk-2 at 10.0.0.2:9696: no answer within 5s";
        assert_eq!(step("HTTPRoute", "TranslationFailed", hung), HUNG_POD);
        assert_eq!(step(EVENT, "DeletionFailed", hung), HUNG_POD);
        let missing = "spec.rules[0].filters[0].requestMirror.backendRef: Service a/b does not exist";
        assert!(step("HTTPRoute", "BackendNotFound", missing).contains("mirror"));
    }

    #[test]
    fn a_deleted_website_gets_the_way_back_before_the_advice_to_empty_it() {
        let message = format!("the bucket still holds objects. {OFFLINE}");
        let (.., action, step) = find_row("GarageBucket", "BucketNotEmpty", &message).unwrap();
        assert_eq!(*action, Patch(RETAIN));
        assert!(step.starts_with("To bring the website back"), "{step}");
    }

    #[test]
    fn an_upload_that_fails_without_redis_asks_for_no_renewal() {
        let (.., step) = find_row(EVENT, "CertUploadFailed", "403: Redis is either down").unwrap();
        assert!(step.starts_with("Start Tyk's Redis"), "{step}");
    }

    #[test]
    fn every_documented_reason_of_a_failure_has_a_next_step() {
        let mut reasons = Vec::new();
        for (mark, table) in [
            ("gatewayclass", "GatewayClass"),
            ("gateway", "Gateway"),
            ("listener", LISTENER),
            ("listenerset", "ListenerSet"),
            ("httproute", "HTTPRoute"),
            ("definition", "TykOasApiDefinition"),
            ("access", "TykSession"),
        ] {
            let rows = read_rows(TYK, &format!("reasons:{mark}:begin"), ":end");
            let is_negative =
                |type_| ["Conflicted", "PartiallyInvalid", "OverlappingTLSConfig"].contains(type_);
            let failures = rows.iter().filter(|row| row[1] != "True" || is_negative(&row[0]));
            reasons.extend(failures.map(|row| (table, row[2])));
        }
        // The first row of these tables is the healthy one.
        for (page, mark, table) in [
            (GARAGE, "bucket-reasons:begin", "GarageBucket"),
            (GARAGE, "key-reasons:begin", "GarageKey"),
            (GARAGE, "handle-reasons:begin", "GarageCluster"),
        ] {
            reasons.extend(
                read_rows(page, mark, ":end")
                    .iter()
                    .skip(1)
                    .map(|row| (table, row[0])),
            );
        }
        let exposure = read_rows(GARAGE, "## The condition `WebsiteExposed`", "\n#");
        reasons.extend(
            exposure
                .iter()
                .filter(|row| row[0] == "False")
                .map(|row| ("GarageBucket", row[1])),
        );
        assert!(reasons.len() > 80, "found only {reasons:?}");
        reasons.retain(|(table, reason)| !has_step(table, reason));
        assert_eq!(reasons, [], "these reasons need a row in this file");
    }

    #[test]
    fn no_row_is_selected_by_a_phrase_of_its_own() {
        let loose = regex::Regex::new(r#"(?m)^    \("\w+", "[^"]* [^"]+""#).unwrap();
        let found = loose.find(include_str!("remedies.rs"));
        assert_eq!(found, None, "share a constant of `phrases` with the operator");
    }

    #[test]
    fn no_row_hides_a_later_one() {
        let tables = [
            BUCKET_STEPS,
            GARAGE_CLUSTER_STEPS,
            CLASS_STEPS,
            GATEWAY_STEPS,
            LISTENER_STEPS,
            ROUTE_STEPS,
        ];
        for table in tables {
            for (index, (reason, part, ..)) in table.iter().enumerate() {
                let hides = |earlier: &StepRow| earlier.0 == *reason && part.contains(earlier.1);
                assert!(!table[..index].iter().any(hides), "{reason} {part:?}");
            }
        }
    }
}
