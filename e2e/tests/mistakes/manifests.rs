//! The objects of one serving installation, as its user writes them. Pure.

use routewright_e2e::install::tyk::ORG;
use routewright_e2e::install::tyk_local::TykEndpoints;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::logins::{AUTHORIZATION, INGRESS_SERVICE};

const GATEWAY_GROUP: &str = "gateway.networking.k8s.io";
const GATEWAY_API: &str = "gateway.networking.k8s.io/v1";
const TYK_API: &str = "tyk.tyk.io/v1alpha1";
const GARAGE_API: &str = "garage.rajsingh.info/v1beta1";
pub(crate) const DOMAIN: &str = ".mistakes.test";
/// The name of the installation whose class all others without a Tyk of their own use.
pub(crate) const SHARED: &str = "shared";

/// The shape of an installation. Each route demands a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Setup {
    /// A filter protects one path, and `/` is open.
    Filter,
    /// A definition protects the route, which demands that.
    Definition,
    /// The same with `spec.openAPI`, and an operation with a recursive schema.
    Generated,
    /// Like `Filter`. The Gateway demands authentication, and the client also needs the rule that is open on purpose.
    Anonymous,
    ListenerSet,
    Https,
    Grpc,
    /// Like `Filter`, with a class and a Tyk of its own.
    OwnTyk,
    /// Like `OwnTyk`, and the operator runs that Tyk.
    Managed,
    /// Like `Managed`, and the backend speaks only TLS.
    BackendTls,
    /// Like `Managed`, and the listener demands a client certificate.
    ClientCertificates,
    /// A bucket behind Tyk, and an S3 key.
    Website,
    /// The same behind Traefik.
    Ingress,
    /// Like `Website`, and a filter demands a key of Tyk.
    PrivateWebsite,
    /// A route leads to a login before the application. The Gateway demands authentication, and allows logins.
    Login,
    /// Like `Website`, behind a login. The Gateway demands nothing, so only the bucket keeps the site private.
    LoginWebsite,
    /// The same behind Traefik.
    LoginIngress,
}

impl Setup {
    pub(crate) fn has_login(self) -> bool {
        matches!(self, Self::Login | Self::LoginWebsite | Self::LoginIngress)
    }

    pub(crate) fn is_private(self) -> bool {
        self == Self::PrivateWebsite || self.has_login()
    }

    pub(crate) fn is_ingress(self) -> bool {
        matches!(self, Self::Ingress | Self::LoginIngress)
    }

    pub(crate) fn is_managed(self) -> bool {
        matches!(self, Self::Managed | Self::BackendTls | Self::ClientCertificates)
    }

    pub(crate) fn is_https(self) -> bool {
        matches!(self, Self::Https | Self::ClientCertificates)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Piece {
    Credential,
    Entrance,
    Context,
    Class,
    GatewayContext,
    Certificate,
    ClientAuthority,
    BackendAuthority,
    BackendPolicy,
    ReceiverSecret,
    Gateway,
    ListenerSet,
    Backend,
    Login,
    Grant,
    Filter,
    AnonymousFilter,
    /// Joins `Filter` if it is the subject.
    LimitFilter,
    Document,
    Definition,
    Route,
    Policy,
    Value,
    Session,
    Token,
    Cluster,
    GarageGrant,
    IngressClass,
    Bucket,
    GarageKey,
    PlaneDeployment,
    PlaneService,
    PlaneSecret,
    KeySecret,
    WebsiteRoute,
    WebsiteIngress,
}

pub(crate) const PLATFORM: [Piece; 4] = [Piece::Credential, Piece::Entrance, Piece::Context, Piece::Class];

/// What the manifests need to know about the cluster.
pub(crate) struct Surroundings {
    /// The namespaces of the application team and of the platform team.
    pub(crate) apps: String,
    pub(crate) platform: String,
    /// The specs of the Services that lead to the application and to Garage's web port.
    pub(crate) application: Value,
    pub(crate) web: Value,
    /// The logins behind Tyk and behind Traefik; empty with Pods.
    pub(crate) logins: Vec<std::net::SocketAddr>,
    pub(crate) admin_url: String,
    pub(crate) admin_token: String,
    /// `spec.managed` with the images; null without Pods.
    pub(crate) managed: Value,
    /// The certificate of each HTTPS listener. Clients show it too.
    pub(crate) certificate: rcgen::CertifiedKey<rcgen::KeyPair>,
    /// The application's certificate, as PEM.
    pub(crate) backend_certificate: String,
}

#[derive(Clone)]
pub(crate) struct Manifests<'a> {
    pub(crate) around: &'a Surroundings,
    pub(crate) tyk: &'a TykEndpoints,
    pub(crate) name: &'static str,
    pub(crate) setup: Setup,
    pub(crate) subject: Piece,
    /// The suffix of the subject's name in a field that holds one name, and the suffixes in a list of names.
    pub(crate) suffix: &'static str,
    pub(crate) listed: &'static [&'static str],
}

/// Applies a JSON merge patch without nulls.
pub(crate) fn merge(object: &mut Value, patch: &Value) {
    match patch
        .as_object()
        .filter(|fields| !fields.is_empty() || object.is_object())
    {
        Some(fields) => fields
            .iter()
            .for_each(|(name, value)| merge(&mut object[name], value)),
        None => *object = patch.clone(),
    }
}

impl Manifests<'_> {
    pub(crate) fn host(&self) -> String {
        format!("{}-site{DOMAIN}", self.name)
    }

    pub(crate) fn alias(&self) -> String {
        format!("{}-site", self.name)
    }

    /// The value of the client's key for Tyk, or its password for a login.
    pub(crate) fn key(&self) -> String {
        if self.setup.has_login() {
            return AUTHORIZATION.to_owned();
        }
        hex::encode(Sha256::digest(self.name))
    }

    pub(crate) fn is_website(&self) -> bool {
        matches!(
            self.setup,
            Setup::Website
                | Setup::Ingress
                | Setup::PrivateWebsite
                | Setup::LoginWebsite
                | Setup::LoginIngress
        )
    }

    /// Lists the objects that the user applies.
    pub(crate) fn list_pieces(&self) -> Vec<Piece> {
        use Piece::*;
        let (edge, clients) = ([Gateway, Backend, Grant], [Route, Policy, Value, Session]);
        let garage = [Token, Cluster, Bucket, GarageKey];
        let optional = Vec::from_iter(
            [GatewayContext, LimitFilter]
                .into_iter()
                .filter(|piece| *piece == self.subject),
        );
        let own: &[Piece] = match self.setup {
            Setup::Website => return [&edge[..], &[GarageGrant], &garage].concat(),
            Setup::PrivateWebsite => {
                return [
                    &edge[..],
                    &optional,
                    &[GarageGrant, Filter],
                    &garage,
                    &clients[1..],
                ]
                .concat();
            }
            Setup::Ingress | Setup::LoginIngress => return [&[IngressClass][..], &garage].concat(),
            Setup::Login => return [&edge[..], &[Login, Route]].concat(),
            Setup::LoginWebsite => return [&edge[..], &[GarageGrant, Login], &garage].concat(),
            Setup::Definition | Setup::Generated => &[Document, Definition],
            Setup::Anonymous => &[AnonymousFilter, Filter],
            Setup::ListenerSet => &[ListenerSet, Filter],
            Setup::Https => &[Certificate, Filter],
            Setup::OwnTyk => &[Credential, Entrance, Context, Class, Filter],
            Setup::Managed if self.subject == ReceiverSecret => &[ReceiverSecret, Context, Class, Filter],
            Setup::Managed => &[Context, Class, Filter],
            Setup::BackendTls => &[BackendAuthority, Context, Class, BackendPolicy, Filter],
            Setup::ClientCertificates => &[Context, Class, Certificate, ClientAuthority, Filter],
            Setup::Filter | Setup::Grpc => &[Filter],
        };
        [&optional, own, &edge, &clients].concat()
    }

    fn name_with(&self, piece: Piece, suffix: &str) -> String {
        let is_shared = PLATFORM.contains(&piece) && self.setup != Setup::OwnTyk && !self.setup.is_managed();
        let owner = if is_shared { SHARED } else { self.name };
        let suffix = if piece == self.subject { suffix } else { "" };
        format!("{owner}-{piece:?}{suffix}").to_lowercase()
    }

    pub(crate) fn name(&self, piece: Piece) -> String {
        match piece {
            Piece::PlaneDeployment | Piece::PlaneService | Piece::PlaneSecret => {
                self.name(Piece::Gateway) + "-tyk"
            }
            Piece::WebsiteRoute | Piece::WebsiteIngress => self.name(Piece::Bucket) + "-website",
            Piece::Login if self.setup.is_ingress() => INGRESS_SERVICE.to_owned(),
            Piece::KeySecret => self.name(Piece::GarageKey),
            _ => self.name_with(piece, self.suffix),
        }
    }

    /// Builds a list with one copy of `entry` for each name of a piece. `pointer` leads to the name in it.
    fn list(&self, piece: Piece, entry: Value, pointer: &str) -> Value {
        let suffixes = if piece == self.subject { self.listed } else { &[""] };
        let build = |suffix: &&str| {
            let mut entry = entry.clone();
            *entry.pointer_mut(pointer).unwrap() = json!(self.name_with(piece, suffix));
            entry
        };
        suffixes.iter().map(build).collect()
    }

    fn route_kind(&self) -> &'static str {
        if self.setup == Setup::Grpc {
            "GRPCRoute"
        } else {
            "HTTPRoute"
        }
    }

    fn describe(&self, piece: Piece) -> (&'static str, &'static str) {
        use Piece::*;
        match piece {
            Credential | Certificate | Value | Token | PlaneSecret | KeySecret | ReceiverSecret => {
                ("v1", "Secret")
            }
            Entrance | Backend | Login | PlaneService => ("v1", "Service"),
            Context | GatewayContext => (TYK_API, "OperatorContext"),
            Class => (GATEWAY_API, "GatewayClass"),
            Gateway => (GATEWAY_API, "Gateway"),
            ListenerSet => (GATEWAY_API, "ListenerSet"),
            Grant => ("gateway.networking.k8s.io/v1beta1", "ReferenceGrant"),
            Filter | AnonymousFilter => ("routewright.dev/v1alpha1", "AuthenticationFilter"),
            LimitFilter => ("routewright.dev/v1alpha1", "LimitFilter"),
            Document | ClientAuthority | BackendAuthority => ("v1", "ConfigMap"),
            BackendPolicy => (GATEWAY_API, "BackendTLSPolicy"),
            Definition => (TYK_API, "TykOasApiDefinition"),
            Route | WebsiteRoute => (GATEWAY_API, self.route_kind()),
            Policy => (TYK_API, "SecurityPolicy"),
            Session => (TYK_API, "TykSession"),
            Cluster => ("garage.rajsingh.info/v1beta2", "GarageCluster"),
            GarageGrant => (GARAGE_API, "GarageReferenceGrant"),
            Bucket => (GARAGE_API, "GarageBucket"),
            GarageKey => (GARAGE_API, "GarageKey"),
            IngressClass => ("networking.k8s.io/v1", "IngressClass"),
            WebsiteIngress => ("networking.k8s.io/v1", "Ingress"),
            PlaneDeployment => ("apps/v1", "Deployment"),
        }
    }

    /// Builds a manifest. That of a generated object has only its kind and name.
    pub(crate) fn build(&self, piece: Piece) -> Value {
        let mut object = self.build_without_login(piece);
        if self.setup == Setup::Generated && piece == Piece::Definition {
            object["spec"]["openAPI"] = json!({"validateRequests": true});
        }
        if self.setup.has_login() {
            self.add_login(piece, &mut object);
        }
        object
    }

    /// Builds the manifest from before the installation had a login. It leads straight to Garage or to the application.
    pub(crate) fn build_without_login(&self, piece: Piece) -> Value {
        use Piece::*;
        let (api, kind) = self.describe(piece);
        let mut object = json!({"apiVersion": api, "kind": kind, "metadata": {"name": self.name(piece)}});
        let is_platform = matches!(
            piece,
            Credential | Entrance | Context | Backend | BackendPolicy | Grant | Token | Cluster | GarageGrant
        );
        if !matches!(piece, Class | IngressClass) {
            let is_there = is_platform || self.setup.is_ingress();
            object["metadata"]["namespace"] = json!(if is_there {
                &self.around.platform
            } else {
                &self.around.apps
            });
        }
        if piece == Gateway && self.setup == Setup::Anonymous {
            object["metadata"]["annotations"] = json!({"routewright.dev/require-authentication": "true", "routewright.dev/allow-anonymous": "true"});
        }
        let parts = [
            Self::build_tls,
            Self::build_edge,
            Self::build_access,
            Self::build_storage,
        ];
        if let Some(body) = parts.into_iter().find_map(|part| part(self, piece)) {
            merge(&mut object, &body);
        }
        object
    }

    fn add_login(&self, piece: Piece, object: &mut Value) {
        let address = self.around.logins[usize::from(self.setup.is_ingress())];
        let (name, ports) = (
            self.name(Piece::Login),
            json!([{"name": "web", "port": address.port()}]),
        );
        let backend = json!({"name": name, "port": address.port()});
        match piece {
            Piece::Cluster => {
                object["spec"]["webApi"]["bindPort"] = self.around.web["ports"][0]["port"].clone()
            }
            Piece::Login => object["spec"] = json!({"ports": ports}),
            Piece::Gateway if self.setup == Setup::Login => {
                object["metadata"]["annotations"] = json!({"routewright.dev/require-authentication": "true", "routewright.dev/allow-login-services": "true"});
            }
            Piece::Route => {
                object["metadata"]["annotations"] = json!({"routewright.dev/login-service": name});
                object["spec"]["rules"][0]["backendRefs"] = json!([backend]);
            }
            Piece::Bucket => {
                let exposure = &mut object["spec"]["websiteExposure"];
                (exposure["private"], exposure["backendRef"]) = (json!(true), backend);
            }
            _ => {}
        }
    }

    fn build_listeners(&self) -> Value {
        let mut listener = json!({"name": "web", "protocol": "HTTP", "port": 80, "hostname": self.host()});
        if self.setup.is_https() {
            let tls = json!({"certificateRefs": [{"name": self.name(Piece::Certificate)}]});
            merge(
                &mut listener,
                &json!({"protocol": "HTTPS", "port": 443, "tls": tls}),
            );
        }
        json!([listener])
    }

    fn build_gateway(&self) -> Value {
        let mut spec =
            json!({"gatewayClassName": self.name(Piece::Class), "listeners": self.build_listeners()});
        if self.subject == Piece::GatewayContext {
            spec["infrastructure"]["parametersRef"] = json!({"group": "tyk.tyk.io", "kind": "OperatorContext", "name": self.name(Piece::GatewayContext)});
        }
        if self.setup == Setup::ClientCertificates {
            let entry = json!({"group": "", "kind": "ConfigMap", "name": ""});
            spec["tls"]["frontend"]["default"]["validation"]["caCertificateRefs"] =
                self.list(Piece::ClientAuthority, entry, "/name");
        }
        if self.setup == Setup::ListenerSet {
            spec["allowedListeners"] = json!({"namespaces": {"from": "Same"}});
            spec["listeners"][0]["hostname"] = json!(format!("other-{}", self.host()));
        }
        spec
    }

    fn build_tls(&self, piece: Piece) -> Option<Value> {
        let (around, backend) = (self.around, self.name(Piece::Backend));
        let has_tls = self.setup == Setup::BackendTls;
        Some(match piece {
            Piece::ClientAuthority => json!({"data": {"ca.crt": around.certificate.cert.pem()}}),
            Piece::BackendAuthority => json!({"data": {"ca.crt": around.backend_certificate}}),
            Piece::BackendPolicy => json!({"spec": {
                "targetRefs": [{"group": "", "kind": "Service", "name": backend}],
                "validation": {"wellKnownCACertificates": "System", "hostname": format!("{backend}.{}.svc", around.platform)}}}),
            Piece::Backend if has_tls => {
                let mut spec = around.application.clone();
                spec["ports"][0]["targetPort"] = json!(8443);
                json!({"spec": spec})
            }
            Piece::Context if has_tls => {
                let mut managed = around.managed.clone();
                managed["caConfigMapName"] = json!(self.name(Piece::BackendAuthority));
                json!({"spec": {"managed": managed}})
            }
            _ => return None,
        })
    }

    fn build_edge(&self, piece: Piece) -> Option<Value> {
        let (around, is_managed) = (self.around, self.setup.is_managed());
        let spec = match piece {
            Piece::Credential => return Some(json!({"stringData": {"TYK_AUTH": self.tyk.secret}})),
            Piece::Certificate => {
                let (chain, key) = (
                    around.certificate.cert.pem(),
                    around.certificate.signing_key.serialize_pem(),
                );
                return Some(
                    json!({"type": "kubernetes.io/tls", "stringData": {"tls.crt": chain, "tls.key": key}}),
                );
            }
            Piece::Entrance => {
                json!({"ports": [{"name": "http", "port": 80}, {"name": "https", "port": 443}]})
            }
            Piece::ReceiverSecret => return Some(json!({"stringData": {"credential": "Bearer right"}})),
            Piece::Context if self.subject == Piece::ReceiverSecret => {
                let mut managed = around.managed.clone();
                managed["telemetry"] = json!({"endpoint": "http://127.0.0.1:1", "credential": {"secretName": self.name(self.subject)}});
                json!({"managed": managed})
            }
            Piece::Context if is_managed => json!({"managed": around.managed}),
            Piece::Context => json!({
                "env": {"mode": "ce", "url": self.tyk.url, "org": ORG}, "secretRef": {"name": self.name(Piece::Credential)},
                "dataPlane": {"serviceRef": {"name": self.name(Piece::Entrance)}}, "gateway": {"rawHeaderNames": true}}),
            Piece::Class => json!({"controllerName": "routewright.dev/tyk", "parametersRef": {
                "group": "tyk.tyk.io", "kind": "OperatorContext", "namespace": around.platform, "name": self.name(Piece::Context)}}),
            Piece::GatewayContext if is_managed => json!({"managed": {"drainSeconds": 20}}),
            Piece::GatewayContext => json!({"dataPlane": {"tags": [self.name]}}),
            Piece::Gateway => self.build_gateway(),
            Piece::ListenerSet => {
                json!({"parentRef": {"name": self.name(Piece::Gateway)}, "listeners": self.build_listeners()})
            }
            Piece::Backend if self.is_website() => around.web.clone(),
            Piece::Backend => around.application.clone(),
            Piece::Grant => json!({
                "from": [{"group": GATEWAY_GROUP, "kind": self.route_kind(), "namespace": around.apps}],
                "to": self.list(Piece::Backend, json!({"group": "", "kind": "Service", "name": ""}), "/name")}),
            _ => return None,
        };
        Some(json!({"spec": spec}))
    }

    fn refer_to(&self, filter: Piece) -> Value {
        let filter =
            json!({"group": "routewright.dev", "kind": "AuthenticationFilter", "name": self.name(filter)});
        let limits = (self.subject == Piece::LimitFilter).then(
            || json!({"group": "routewright.dev", "kind": "LimitFilter", "name": self.name(self.subject)}),
        );
        let all = [filter].into_iter().chain(limits);
        all.map(|one| json!({"type": "ExtensionRef", "extensionRef": one}))
            .collect()
    }

    fn build_route(&self) -> Value {
        let port = &self.around.application["ports"][0]["port"];
        let backend =
            json!({"name": self.name(Piece::Backend), "namespace": self.around.platform, "port": port});
        let open = json!({"backendRefs": [backend]});
        let matched = match self.setup {
            Setup::Grpc => json!({"method": {"service": "test.Echo"}}),
            _ => json!({"path": {"value": "/test.Echo"}}),
        };
        let protected =
            json!({"matches": [matched], "filters": self.refer_to(Piece::Filter), "backendRefs": [backend]});
        let parents = match self.setup {
            Setup::ListenerSet => self.list(
                Piece::ListenerSet,
                json!({"kind": "ListenerSet", "name": ""}),
                "/name",
            ),
            _ => json!([{"name": self.name(Piece::Gateway)}]),
        };
        let mut route =
            json!({"spec": {"parentRefs": parents, "hostnames": [self.host()], "rules": [protected, open]}});
        if self.setup == Setup::Anonymous {
            route["spec"]["rules"][1]["filters"] = self.refer_to(Piece::AnonymousFilter);
        }
        if self.setup == Setup::Login {
            route["spec"]["rules"] = json!([open]);
        }
        if matches!(self.setup, Setup::Definition | Setup::Generated) {
            route["spec"]["rules"] = json!([open]);
            route["metadata"] = json!({"annotations": {"routewright.dev/require-authentication": "true"}});
        }
        route
    }

    fn build_access(&self, piece: Piece) -> Option<Value> {
        let spec = match piece {
            Piece::Route => return Some(self.build_route()),
            Piece::Value => return Some(json!({"stringData": {"key": self.key()}})),
            Piece::Document => {
                let mut document = json!({
                    "openapi": "3.0.3", "info": {"title": "keys", "version": "1"}, "paths": {}, "security": [{"key": []}],
                    "components": {"securitySchemes": {"key": {"type": "apiKey", "in": "header", "name": "Authorization"}}},
                    "x-tyk-api-gateway": {"server": {"authentication": {"enabled": true, "securitySchemes": {"key": {"enabled": true}}}}},
                });
                if self.setup == Setup::Generated {
                    let tree = json!({"$ref": "#/components/schemas/Tree"});
                    document["components"]["schemas"]["Tree"]["items"] = tree.clone();
                    document["paths"]["/{any}"]["post"]["requestBody"]["content"]["application/json"]["schema"] =
                        tree;
                }
                return Some(json!({"data": {"oas": document.to_string()}}));
            }
            Piece::Filter => json!({"apiKey": {"header": "Authorization"}}),
            Piece::LimitFilter => {
                json!({"deny": ["192.0.2.0/24"], "rate": {"requests": 1000, "per": "1s", "by": "Address"}})
            }
            Piece::AnonymousFilter => json!({"anonymous": {}}),
            Piece::Definition => json!({
                "tykOAS": {"configmapRef": {"name": self.name(Piece::Document), "keyName": "oas"}},
                "targetRefs": [{"group": GATEWAY_GROUP, "kind": "HTTPRoute", "name": self.name(Piece::Route)}]}),
            Piece::Policy if self.is_website() => {
                let mut routes = self.list(Piece::Bucket, json!({"kind": "HTTPRoute", "name": ""}), "/name");
                for route in routes.as_array_mut().unwrap() {
                    route["name"] = json!(format!("{}-website", route["name"].as_str().unwrap()));
                }
                json!({"access_rights_array": routes})
            }
            Piece::Policy => {
                json!({"access_rights_array": self.list(Piece::Route, json!({"kind": self.route_kind(), "name": ""}), "/name")})
            }
            Piece::Session => json!({
                "policies": self.list(Piece::Policy, json!({"name": ""}), "/name"),
                "credentialSecretRef": {"name": self.name(Piece::Value), "keyName": "key"}}),
            _ => return None,
        };
        Some(json!({"spec": spec}))
    }

    fn build_storage(&self, piece: Piece) -> Option<Value> {
        let around = self.around;
        let cluster = json!({"name": self.name(Piece::Cluster), "namespace": around.platform});
        let spec = match piece {
            Piece::Token => return Some(json!({"stringData": {"token": around.admin_token}})),
            Piece::Cluster => {
                let token = json!({"name": self.name(Piece::Token), "key": "token"});
                return Some(json!({
                    "metadata": {"annotations": {"routewright.dev/restore-buckets": format!("*/{}", self.alias())}},
                    "spec": {"connectTo": {"adminApiEndpoint": around.admin_url, "adminTokenSecretRef": token}, "webApi": {"rootDomain": DOMAIN}}}));
            }
            Piece::GarageGrant => json!({
                "from": (["GarageBucket", "GarageKey"].map(|kind| json!({"kind": kind, "namespace": around.apps}))),
                "to": self.list(Piece::Cluster, json!({"kind": "GarageCluster", "name": ""}), "/name")}),
            Piece::IngressClass => json!({"controller": "traefik.io/ingress-controller"}),
            Piece::Bucket => {
                let port = &around.web["ports"][0]["port"];
                let mut exposure = match self.setup {
                    Setup::Ingress | Setup::LoginIngress => {
                        json!({"backendRef": {"name": SHARED, "port": port}, "ingress": {"ingressClassName": self.name(Piece::IngressClass)}})
                    }
                    _ => json!({
                        "backendRef": {"name": self.name(Piece::Backend), "namespace": around.platform, "port": port},
                        "gateway": {"parentRefs": [{"name": self.name(Piece::Gateway)}]}}),
                };
                if self.setup == Setup::PrivateWebsite {
                    exposure["gateway"]["filters"] = self.refer_to(Piece::Filter);
                }
                json!({"clusterRef": cluster, "globalAlias": self.alias(), "deletionPolicy": "Retain",
                    "website": {"enabled": true}, "websiteExposure": exposure})
            }
            Piece::GarageKey => {
                let permission = json!({"bucketRef": {"name": ""}, "read": true, "write": true});
                json!({"clusterRef": cluster, "bucketPermissions": self.list(Piece::Bucket, permission, "/bucketRef/name")})
            }
            _ => return None,
        };
        Some(json!({"spec": spec}))
    }
}
