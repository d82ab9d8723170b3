//! The right result of each mistake with each kind of object, and the table of the manual. Pure.

use serde_json::{Value, json};

use super::manifests::{Piece, Setup};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mistake {
    AppliedLast,
    /// By the row's slip with this index.
    Invalid(usize),
    Renamed,
    Replaced,
    Deleted,
}

/// In the order of the columns, which is also the order of play.
const MISTAKES: [(Mistake, &str); 5] = [
    (Mistake::AppliedLast, "applied last"),
    (Mistake::Invalid(0), "made invalid"),
    (Mistake::Renamed, "renamed"),
    (Mistake::Replaced, "replaced"),
    (Mistake::Deleted, "deleted and restored"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// No request of a valid client fails.
    Keeps,
    /// Requests fail, and work again after the repair.
    Closes,
    /// Requests may fail until the operator has repaired the object.
    Returns,
    /// A user cannot do this with a generated object.
    Impossible,
}

use Outcome::{Closes, Impossible, Keeps, Returns};

/// A way to make an object invalid.
pub(super) enum Slip {
    /// The user applies the manifest with this merge patch.
    Patch(Value),
    /// The user replaces the object by its manifest from before the login, with this merge patch.
    Rollback(Value),
    /// The user replaces the object by its manifest without this field of `spec.websiteExposure`.
    Loss(&'static str),
}

pub(super) struct Row {
    /// Begins the names of its objects.
    pub(super) name: &'static str,
    pub(super) title: &'static str,
    pub(super) setup: Setup,
    pub(super) subject: Piece,
    /// Each with its words. They play in turn, and have the same outcome.
    pub(super) slips: Vec<(&'static str, Slip)>,
    pub(super) outcomes: [Outcome; 5],
}

impl Row {
    /// Lists the mistakes in the order of play, each with its words and its outcome.
    pub(super) fn list_cells(&self) -> Vec<(Mistake, &'static str, Outcome)> {
        let mut cells = Vec::new();
        for ((mistake, title), right) in MISTAKES.into_iter().zip(self.outcomes) {
            if let Mistake::Invalid(_) = mistake {
                let slips = self.slips.iter().enumerate();
                cells.extend(slips.map(|(index, (what, _))| (Mistake::Invalid(index), *what, right)));
            } else {
                cells.push((mistake, title, right));
            }
        }
        cells
    }
}

#[rustfmt::skip]
fn list_login_rows() -> Vec<Row> {
    let row = |name, title, setup, subject, slips, outcomes| Row { name, title, setup, subject, slips, outcomes };
    let annotate = |name: &str, value: &str| json!({"metadata": {"annotations": {format!("routewright.dev/{name}"): value}}});
    let expose = |exposure: Value| json!({"spec": {"websiteExposure": exposure}});
    let older = || ("replaced by the manifest from before the login", Slip::Rollback(json!({})));
    let of_site = || vec![("no `backendRef`", Slip::Loss("backendRef")), older(), ("names Garage", Slip::Rollback(expose(json!({"private": true}))))];
    let foreign = Slip::Patch(expose(json!({"backendRef": {"namespace": "default"}})));
    let site = [Closes, Keeps, Returns, Keeps, Closes];
    let withdrawn = [Closes, Closes, Keeps, Keeps, Closes];
    vec![
        row("l-site", "GarageBucket with a login", Setup::LoginWebsite, Piece::Bucket, of_site(), site),
        row("l-ingress", "the same on an Ingress", Setup::LoginIngress, Piece::Bucket, of_site(), site),
        row("l-mark", "the same with other slips", Setup::LoginWebsite, Piece::Bucket, vec![("no `private`", Slip::Loss("private")), ("another tenant's login", foreign)], site),
        row("l-service", "Service of a site's login", Setup::LoginWebsite, Piece::Login,
            vec![("another port", Slip::Patch(json!({"spec": {"ports": [{"name": "typo", "port": 81}]}})))], withdrawn),
        row("l-route", "HTTPRoute with a login", Setup::Login, Piece::Route, vec![
            ("leads to the application", Slip::Rollback(annotate("login-service", "l-route-login"))),
            ("the annotation names another tenant's Service", Slip::Patch(annotate("login-service", "default/l-route-login"))),
            older(),
        ], withdrawn),
        row("l-consent", "Gateway that allows logins", Setup::Login, Piece::Gateway,
            vec![("the annotation says yes", Slip::Patch(annotate("allow-login-services", "yes")))], withdrawn),
    ]
}

#[rustfmt::skip]
pub(super) fn list_rows() -> Vec<Row> {
    let row = |name, title, setup, subject, (what, patch), outcomes| Row { name, title, setup, subject, slips: vec![(what, Slip::Patch(patch))], outcomes };
    let spec = |what, spec: Value| (what, json!({"spec": spec}));
    let entry = |what, key: &str, text: &str| (what, json!({"stringData": {key: text}}));
    let no_context = || spec("names a missing context", json!({"parametersRef": {"name": "typo"}}));
    let no_protocol = || spec("an unknown protocol", json!({"listeners": [{"name": "web", "port": 80, "protocol": "HTP"}]}));
    let no_backend = || spec("names a missing backend", json!({"rules": [{"backendRefs": [{"name": "typo", "port": 80}]}]}));
    let no_port = || spec("another port", json!({"ports": [{"name": "typo", "port": 81}]}));
    let other_key = rcgen::KeyPair::generate().unwrap().serialize_pem();
    let lasting = [Closes, Keeps, Keeps, Keeps, Keeps];
    let withdrawn = [Closes, Closes, Keeps, Keeps, Closes];
    let revoked = [Closes, Keeps, Keeps, Keeps, Closes];
    let generated = [Impossible, Returns, Impossible, Keeps, Returns];
    let mut rows = vec![
        row("class", "GatewayClass", Setup::OwnTyk, Piece::Class, no_context(), lasting),
        row("context", "OperatorContext of a class", Setup::OwnTyk, Piece::Context, spec("no URL", json!({"env": {"url": "tyk"}})), lasting),
        row("credential", "Secret of a context", Setup::OwnTyk, Piece::Credential, entry("a wrong credential", "TYK_AUTH", "typo"), lasting),
        row("entrance", "Service in `serviceRef`, for clients that reach Tyk by another way", Setup::OwnTyk, Piece::Entrance, no_port(), [Keeps; 5]),
        row("gateway", "Gateway", Setup::Filter, Piece::Gateway, no_protocol(), withdrawn),
        row("plane", "OperatorContext of a Gateway", Setup::Filter, Piece::GatewayContext, spec("names no Service", json!({"dataPlane": {"serviceRef": {"name": "typo"}}})), lasting),
        row("set", "ListenerSet", Setup::ListenerSet, Piece::ListenerSet, no_protocol(), withdrawn),
        row("certificate", "Secret of a certificate", Setup::Https, Piece::Certificate, entry("another key", "tls.key", &other_key), revoked),
        row("route", "HTTPRoute", Setup::Filter, Piece::Route, no_backend(), withdrawn),
        row("grpc", "GRPCRoute", Setup::Grpc, Piece::Route, no_backend(), withdrawn),
        row("backend", "Service of a backend", Setup::Filter, Piece::Backend, no_port(), withdrawn),
        row("grant", "ReferenceGrant", Setup::Filter, Piece::Grant, spec("names another Service", json!({"to": [{"group": "", "kind": "Service", "name": "typo"}]})), withdrawn),
        row("filter", "AuthenticationFilter", Setup::Filter, Piece::Filter, spec("an unknown field", json!({"apiKey": {"heder": "X-Key"}})), withdrawn),
        row("anonymous", "AuthenticationFilter with `anonymous`", Setup::Anonymous, Piece::AnonymousFilter, spec("an unknown field", json!({"anonymous": {"paths": ["/"]}})), withdrawn),
        row("allowance", "Gateway that allows such filters", Setup::Anonymous, Piece::Gateway, ("the annotation says yes", json!({"metadata": {"annotations": {"routewright.dev/allow-anonymous": "yes"}}})), withdrawn),
        row("limit", "LimitFilter", Setup::Filter, Piece::LimitFilter, spec("an invalid network", json!({"allow": ["192.0.2.1/2"]})), withdrawn),
        row("definition", "TykOasApiDefinition", Setup::Definition, Piece::Definition, spec("names a missing entry", json!({"tykOAS": {"configmapRef": {"keyName": "typo"}}})), revoked),
        row("document", "ConfigMap of a definition", Setup::Definition, Piece::Document, ("no YAML", json!({"data": {"oas": "{"}})), lasting),
        row("options", "TykOasApiDefinition with `openAPI`", Setup::Generated, Piece::Definition, spec("a misspelt option", json!({"openAPI": {"validate": true}})), revoked),
        row("swagger", "ConfigMap with a generated document", Setup::Generated, Piece::Document, ("Swagger 2", json!({"data": {"oas": "swagger: '2.0'"}})), lasting),
        row("policy", "SecurityPolicy", Setup::Filter, Piece::Policy, spec("an unsupported field", json!({"partitions": {"quota": true}})), revoked),
        row("session", "TykSession", Setup::Filter, Piece::Session, spec("names a missing policy", json!({"policies": [{"name": "typo"}]})), [Closes, Closes, Returns, Keeps, Closes]),
        row("value", "Secret of a TykSession", Setup::Filter, Piece::Value, entry("too short a value", "key", "short"), [Closes, Closes, Keeps, Keeps, Closes]),
        row("m-class", "managed: GatewayClass", Setup::Managed, Piece::Class, no_context(), lasting),
        row("m-context", "managed: OperatorContext of a class", Setup::BackendTls, Piece::Context, spec("a refused variable", json!({"managed": {"env": [{"name": "TYK_GW_SECRET", "value": "typo"}]}})), lasting),
        row("m-gateway", "managed: Gateway", Setup::Managed, Piece::Gateway, no_protocol(), [Closes, Closes, Closes, Keeps, Closes]),
        row("m-plane", "managed: OperatorContext of a Gateway", Setup::Managed, Piece::GatewayContext, spec("an invalid IP range", json!({"managed": {"service": {"loadBalancerSourceRanges": ["typo"]}}})), lasting),
        row("m-tls", "managed: BackendTLSPolicy", Setup::BackendTls, Piece::BackendPolicy, spec("another hostname", json!({"validation": {"hostname": "typo.test"}})), withdrawn),
        row("m-clients", "managed: ConfigMap with the clients' CA", Setup::ClientCertificates, Piece::ClientAuthority, ("no PEM", json!({"data": {"ca.crt": "typo"}})), withdrawn),
        row("m-otlp", "managed: Secret of a receiver", Setup::Managed, Piece::ReceiverSecret, entry("a wrong credential", "credential", "typo"), lasting),
        row("m-pods", "managed: generated Deployment", Setup::Managed, Piece::PlaneDeployment, spec("no replicas", json!({"replicas": 0})), generated),
        row("m-service", "managed: generated Service", Setup::Managed, Piece::PlaneService, spec("another selector", json!({"selector": {"routewright.dev/data-plane": "typo"}})), generated),
        row("m-secret", "managed: generated Secret", Setup::Managed, Piece::PlaneSecret, entry("another credential", "TYK_AUTH", "typo"), generated),
        row("cluster", "GarageCluster", Setup::Website, Piece::Cluster, spec("a wrong port", json!({"connectTo": {"adminApiEndpoint": "http://127.0.0.1:1"}})), lasting),
        row("token", "Secret of a GarageCluster", Setup::Website, Piece::Token, entry("a wrong token", "token", "typo"), lasting),
        row("consent", "GarageReferenceGrant", Setup::Website, Piece::GarageGrant, spec("names another cluster", json!({"to": [{"kind": "GarageCluster", "name": "typo"}]})), withdrawn),
        row("bucket", "GarageBucket", Setup::Website, Piece::Bucket, spec("an invalid label", json!({"websiteExposure": {"gateway": {"labels": {"team": "no label"}}}})), [Closes, Keeps, Returns, Keeps, Closes]),
        row("author", "GarageKey", Setup::Website, Piece::GarageKey, spec("names a missing bucket", json!({"bucketPermissions": [{"bucketRef": {"name": "typo"}, "read": true}]})), [Closes, Closes, Closes, Keeps, Closes]),
        row("s3", "generated Secret of a GarageKey", Setup::Website, Piece::KeySecret, entry("another secret", "secret-access-key", "typo"), [Impossible, Keeps, Impossible, Keeps, Keeps]),
        row("web", "Service of a website", Setup::Website, Piece::Backend, no_port(), withdrawn),
        row("child", "generated HTTPRoute", Setup::Website, Piece::WebsiteRoute, no_backend(), generated),
        row("private", "GarageBucket with filters", Setup::PrivateWebsite, Piece::Bucket, spec("names a missing Gateway", json!({"websiteExposure": {"gateway": {"parentRefs": [{"name": "typo"}]}}})), [Closes, Keeps, Returns, Keeps, Closes]),
        row("login", "AuthenticationFilter of a website", Setup::PrivateWebsite, Piece::Filter, spec("an unknown field", json!({"apiKey": {"heder": "X-Key"}})), withdrawn),
        row("office", "LimitFilter of a website", Setup::PrivateWebsite, Piece::LimitFilter, spec("an unknown field", json!({"alow": ["192.0.2.1"]})), withdrawn),
        row("ingress", "generated Ingress", Setup::Ingress, Piece::WebsiteIngress, spec("names a missing class", json!({"ingressClassName": "typo"})), generated),
        row("door", "IngressClass", Setup::Ingress, Piece::IngressClass, spec("names missing parameters", json!({"parameters": {"kind": "Typo", "name": "typo"}})), revoked),
    ];
    rows.extend(list_login_rows());
    for (name, what, slip) in list_misplaced_fields() {
        rows.iter_mut().find(|row| row.name == name).unwrap().slips.push((what, slip));
    }
    rows
}

/// Lists further slips, each with the name of its row.
#[rustfmt::skip]
fn list_misplaced_fields() -> Vec<(&'static str, &'static str, Slip)> {
    let spec = |spec: Value| Slip::Patch(json!({"spec": spec}));
    let target = json!({"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "definition-route", "sectionName": "a"});
    let login = json!({"spec": {"private": true, "backendRef": {"name": "l-mark-login"}}});
    vec![
        ("context", "a misplaced field", spec(json!({"gateway": {"keepAccepted": true}}))),
        ("context", "a misplaced selector", spec(json!({"dataPlanes": [{"matchLabels": {"team": "a"}}]}))),
        ("context", "a misspelt `clientAddress`", spec(json!({"clientAdress": {"trustedProxies": 0}}))),
        ("limit", "a misplaced field", spec(json!({"by": "Route"}))),
        ("filter", "a misplaced field", spec(json!({"ownerHeader": "X-Owner"}))),
        ("definition", "a misplaced field", spec(json!({"tykOAS": {"configmapRef": {"categories": ["a"]}}}))),
        ("definition", "a target with `sectionName`", spec(json!({"targetRefs": [target]}))),
        ("l-mark", "a misplaced login", Slip::Rollback(login)),
    ]
}

/// Renders the table of the manual.
pub(super) fn render(rows: &[Row]) -> String {
    let titles = MISTAKES.map(|(_, title)| title).join(" | ");
    let mut text = format!("| object | {titles} |\n|---|---|---|---|---|---|\n");
    for row in rows {
        let cells = MISTAKES.iter().zip(row.outcomes).map(|((mistake, _), outcome)| {
            let result = match outcome {
                Keeps => "keeps serving",
                Closes => "closes",
                Returns => "closes for a moment",
                Impossible => "–",
            };
            match mistake {
                Mistake::Invalid(_) => format!(
                    "{result} ({})",
                    Vec::from_iter(row.slips.iter().map(|slip| slip.0)).join("; ")
                ),
                _ => result.to_owned(),
            }
        });
        text += &format!("| {} | {} |\n", row.title, Vec::from_iter(cells).join(" | "));
    }
    text
}
