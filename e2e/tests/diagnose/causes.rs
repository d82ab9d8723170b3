//! The broken set-ups: for each, the object to ask about, the expected cause, and the user's next step. Data only.

use serde_json::{Value, json};

pub(crate) const DOMAIN: &str = "cli.test";
const GATEWAY_API: &str = "gateway.networking.k8s.io/v1";

/// The user's action after reading the next step.
pub(crate) enum Step {
    /// Runs the command that `why` prints.
    RunCommand,
    /// Applies an object.
    Apply(Value),
}

pub(crate) struct Cause {
    /// The objects to apply. `why` is asked about the first.
    pub(crate) objects: Vec<Value>,
    pub(crate) reason: &'static str,
    /// Whether a condition has this reason.
    pub(crate) is_condition: bool,
    /// A part of the next step, which says what `step` does.
    pub(crate) advice: &'static str,
    pub(crate) step: Step,
}

/// The names of the set-up.
pub(crate) struct Site<'a> {
    pub(crate) ns: &'a str,
    pub(crate) other: &'a str,
    pub(crate) tyk_url: String,
}

/// Returns an object with one value replaced or added.
pub(crate) fn with(object: &Value, pointer: &str, value: Value) -> Value {
    let (mut changed, (parent, field)) = (object.clone(), pointer.rsplit_once('/').unwrap());
    changed.pointer_mut(parent).unwrap()[field] = value;
    changed
}

/// A good object with one wrong value; the step applies the good object.
fn wrong_field(
    good: Value,
    pointer: &str,
    value: Value,
    reason: &'static str,
    advice: &'static str,
) -> Cause {
    Cause {
        objects: vec![with(&good, pointer, value)],
        reason,
        is_condition: true,
        advice,
        step: Step::Apply(good),
    }
}

fn needs(objects: Vec<Value>, reason: &'static str, advice: &'static str, step: Step) -> Cause {
    Cause {
        objects,
        reason,
        is_condition: true,
        advice,
        step,
    }
}

/// A cause that no condition can report.
fn unreported(cause: Cause) -> Cause {
    Cause {
        is_condition: false,
        ..cause
    }
}

impl Site<'_> {
    pub(crate) fn object(&self, api_version: &str, kind: &str, name: &str, spec: Value) -> Value {
        let mut object = json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": name, "namespace": self.ns}});
        if !spec.is_null() {
            object["spec"] = spec;
        }
        object
    }

    pub(crate) fn gateway(&self, name: &str, hostname: &str) -> Value {
        let listener = json!({"name": "http", "protocol": "HTTP", "port": 80, "hostname": hostname});
        self.object(
            GATEWAY_API,
            "Gateway",
            name,
            json!({"gatewayClassName": "tyk", "listeners": [listener]}),
        )
    }

    fn own_gateway(&self, name: &str) -> Value {
        self.gateway(name, &format!("{name}.gateways.test"))
    }

    pub(crate) fn route(&self, name: &str) -> Value {
        let rule = json!({"matches": [{"path": {"type": "PathPrefix", "value": "/"}}], "backendRefs": [{"name": "garage", "port": 3902}]});
        self.object(GATEWAY_API, "HTTPRoute", name, json!({"parentRefs": [{"name": "public"}], "hostnames": [format!("{name}.{DOMAIN}")], "rules": [rule]}))
    }

    fn route_on(&self, name: &str) -> Value {
        with(
            &with(&self.route(name), "/spec/parentRefs/0/name", json!(name)),
            "/spec/hostnames",
            json!([]),
        )
    }

    pub(crate) fn handle(&self, name: &str) -> Value {
        let connect = json!({"adminApiEndpoint": format!("http://garage.{}.svc:3903", self.ns), "adminTokenSecretRef": {"name": "garage-admin-token", "key": "token"}});
        self.object(
            "garage.rajsingh.info/v1beta2",
            "GarageCluster",
            name,
            json!({"connectTo": connect, "webApi": {"rootDomain": format!(".{DOMAIN}")}}),
        )
    }

    fn bucket(&self, name: &str) -> Value {
        self.object(
            "garage.rajsingh.info/v1beta1",
            "GarageBucket",
            name,
            json!({"clusterRef": {"name": "garage"}, "website": {"enabled": true}}),
        )
    }

    pub(crate) fn website(&self, name: &str) -> Value {
        let exposure = json!({"backendRef": {"name": "garage", "port": 3902}, "gateway": {"parentRefs": [{"name": "public"}]}});
        with(&self.bucket(name), "/spec/websiteExposure", exposure)
    }

    /// A Service without a selector, and its ready endpoint.
    fn backend(&self, name: &str, namespace: &str) -> [Value; 2] {
        let metadata =
            json!({"name": name, "namespace": namespace, "labels": {"kubernetes.io/service-name": name}});
        [
            json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {"ports": [{"port": 3902}]}}),
            json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata, "addressType": "IPv4",
                   "ports": [{"port": 3902}], "endpoints": [{"addresses": ["192.0.2.1"], "conditions": {"ready": true}}]}),
        ]
    }

    fn secret(&self, name: &str, data: Value) -> Value {
        with(
            &self.object("v1", "Secret", name, Value::Null),
            "/stringData",
            data,
        )
    }

    fn class(&self, name: &str, secret: &str) -> [Value; 2] {
        let parameters =
            json!({"group": "tyk.tyk.io", "kind": "OperatorContext", "name": name, "namespace": self.ns});
        [
            json!({"apiVersion": GATEWAY_API, "kind": "GatewayClass", "metadata": {"name": name},
                   "spec": {"controllerName": "routewright.dev/tyk", "parametersRef": parameters}}),
            self.object(
                "tyk.tyk.io/v1alpha1",
                "OperatorContext",
                name,
                json!({"secretRef": {"name": secret}, "dataPlane": {"serviceRef": {"name": "tyk"}}}),
            ),
        ]
    }

    pub(crate) fn list_causes(&self, tyk_secret: &Value) -> Vec<Cause> {
        [
            self.route_causes(),
            self.platform_causes(tyk_secret),
            self.garage_causes(),
        ]
        .into_iter()
        .flatten()
        .collect()
    }

    fn route_causes(&self) -> Vec<Cause> {
        const BACKEND: &str = "/spec/rules/0/backendRefs/0";
        let to = |name: &str| with(&self.route(name), &format!("{BACKEND}/name"), json!(name));
        let ([far, far_slice], [grpc, grpc_slice], [idle, idle_slice]) = (
            self.backend("far", self.other),
            self.backend("grpc", self.ns),
            self.backend("idle", self.ns),
        );
        let closed =
            json!({"namespaces": {"from": "Selector", "selector": {"matchLabels": {"team": "other"}}}});
        let definition = json!({"tykOAS": {"configmapRef": {"name": "keyed", "keyName": "oas"}},
                                "targetRefs": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "keyed"}]});
        let document = json!({"openapi": "3.0.3", "info": {"title": "t", "version": "1"}, "paths": {}, "x-tyk-api-gateway": {"info": {"name": "t", "state": {"active": true}}}});
        let config_map = with(
            &self.object("v1", "ConfigMap", "keyed", Value::Null),
            "/data",
            json!({"oas": document.to_string()}),
        );
        vec![
            wrong_field(
                self.route("shop"),
                &format!("{BACKEND}/name"),
                json!("wbe"),
                "BackendNotFound",
                "correct its name",
            ),
            wrong_field(
                self.route("kind"),
                &format!("{BACKEND}/kind"),
                json!("Pod"),
                "InvalidKind",
                "Point backendRefs at a Service",
            ),
            wrong_field(
                self.route("section"),
                "/spec/parentRefs/0/sectionName",
                json!("web"),
                "NoMatchingParent",
                "or remove them",
            ),
            wrong_field(
                self.route("host"),
                "/spec/hostnames",
                json!(["elsewhere.test"]),
                "NoMatchingListenerHostname",
                "Use a hostname",
            ),
            wrong_field(
                self.route("exact"),
                "/spec/rules/0/matches/0/path/type",
                json!("Exact"),
                "UnsupportedValue",
                "the message names",
            ),
            unreported(wrong_field(
                self.route("typo"),
                "/spec/parentRefs/0/name",
                json!("pubilc"),
                "NotFound",
                "Correct parentRefs",
            )),
            needs(
                vec![
                    with(&to("far"), &format!("{BACKEND}/namespace"), json!(self.other)),
                    far,
                    far_slice,
                ],
                "RefNotPermitted",
                "Create a ReferenceGrant",
                Step::RunCommand,
            ),
            needs(
                vec![
                    to("grpc"),
                    with(&grpc, "/spec/ports/0/appProtocol", json!("mqtt")),
                    grpc_slice,
                ],
                "UnsupportedProtocol",
                "appProtocol",
                Step::Apply(grpc),
            ),
            unreported(needs(
                vec![to("idle"), idle],
                "NoEndpoints",
                "an EndpointSlice",
                Step::Apply(idle_slice),
            )),
            needs(
                vec![
                    self.route_on("closed"),
                    with(
                        &self.own_gateway("closed"),
                        "/spec/listeners/0/allowedRoutes",
                        closed,
                    ),
                ],
                "NotAllowedByListeners",
                "allowedRoutes",
                Step::Apply(self.own_gateway("closed")),
            ),
            needs(
                vec![
                    self.route("keyed"),
                    self.object("tyk.tyk.io/v1alpha1", "TykOasApiDefinition", "keyed", definition),
                ],
                "BaseDocumentUnresolved",
                "Create the ConfigMap",
                Step::Apply(config_map),
            ),
        ]
    }

    fn platform_causes(&self, tyk_secret: &Value) -> Vec<Cause> {
        const LISTENER: &str = "/spec/listeners/0";
        let gateway = |name, field: &str, value, reason, advice| {
            wrong_field(self.own_gateway(name), field, value, reason, advice)
        };
        let made = rcgen::generate_simple_self_signed(["tls.gateways.test".to_owned()]).unwrap();
        let certificate = self.secret(
            "tls",
            json!({"tls.crt": made.cert.pem(), "tls.key": made.signing_key.serialize_pem()}),
        );
        let https = json!([{"name": "https", "protocol": "HTTPS", "port": 443, "hostname": "tls.gateways.test", "tls": {"certificateRefs": [{"name": "tls"}]}}]);
        let parameters =
            json!({"parametersRef": {"group": "tyk.tyk.io", "kind": "OperatorContext", "name": "absent"}});
        let connection = |name| {
            with(
                &self.object("v1", "Secret", name, Value::Null),
                "/data",
                tyk_secret["data"].clone(),
            )
        };
        let at = |url: &str| with(&connection("down"), "/stringData", json!({"TYK_URL": url}));
        let [down_class, down_context] = self.class("down", "down");
        let down = vec![
            self.route_on("down"),
            with(&self.own_gateway("down"), "/spec/gatewayClassName", json!("down")),
            down_class,
            down_context,
            at("http://127.0.0.1:9"),
        ];
        vec![
            gateway(
                "port",
                &format!("{LISTENER}/port"),
                json!(81),
                "PortUnavailable",
                "Set the listener's port",
            ),
            gateway(
                "tcp",
                &format!("{LISTENER}/protocol"),
                json!("example.org/mail"),
                "UnsupportedProtocol",
                "protocol to HTTP",
            ),
            gateway(
                "kinds",
                &format!("{LISTENER}/allowedRoutes"),
                json!({"kinds": [{"kind": "GRPCRoute"}]}),
                "InvalidRouteKinds",
                "only HTTPRoute",
            ),
            gateway(
                "parameters",
                "/spec/infrastructure",
                parameters,
                "InvalidParameters",
                "spec.infrastructure.parametersRef",
            ),
            unreported(gateway(
                "class",
                "/spec/gatewayClassName",
                json!("tky"),
                "NotFound",
                "Correct spec.gatewayClassName",
            )),
            needs(
                vec![with(&self.own_gateway("tls"), "/spec/listeners", https)],
                "InvalidCertificateRef",
                "Secret of type kubernetes.io/tls",
                Step::Apply(with(&certificate, "/type", json!("kubernetes.io/tls"))),
            ),
            needs(
                self.class("second", "second").into(),
                "InvalidParameters",
                "Create or complete the Secret",
                Step::Apply(connection("second")),
            ),
            needs(
                down,
                "TranslationFailed",
                "TYK_URL",
                Step::Apply(at(&self.tyk_url)),
            ),
        ]
    }

    fn garage_causes(&self) -> Vec<Cause> {
        const TOKEN: &str = "/spec/connectTo/adminTokenSecretRef/name";
        const ENDPOINT: &str = "/spec/connectTo/adminApiEndpoint";
        let mut refused = wrong_field(
            self.handle("refused"),
            TOKEN,
            json!("stale"),
            "Unauthorized",
            "correct adminTokenSecretRef",
        );
        refused
            .objects
            .insert(1, self.secret("stale", json!({"token": "PLANTED-stale-token"})));
        let guest = with(
            &with(&self.bucket("guest"), "/metadata/namespace", json!(self.other)),
            "/spec/clusterRef/namespace",
            json!(self.ns),
        );
        let early = with(&self.bucket("early"), "/spec/clusterRef/name", json!("late"));
        let mut ingress = self.website("ingress");
        ingress["spec"]["websiteExposure"] =
            json!({"backendRef": {"name": "garage", "port": 3902}, "ingress": {"ingressClassName": "any"}});
        let paused = with(
            &self.website("paused"),
            "/metadata/annotations",
            json!({"routewright.dev/reconcile": "paused"}),
        );
        vec![
            wrong_field(
                self.handle("token"),
                TOKEN,
                json!("absent"),
                "TokenNotFound",
                "correct adminTokenSecretRef",
            ),
            refused,
            wrong_field(
                self.handle("dead"),
                ENDPOINT,
                json!("http://127.0.0.1:9"),
                "AdminAPIUnreachable",
                "adminApiEndpoint",
            ),
            wrong_field(
                self.handle("web"),
                ENDPOINT,
                json!(format!("http://garage.{}.svc:3902", self.ns)),
                "NotGarage",
                "port 3903",
            ),
            needs(
                vec![guest],
                "GrantDenied",
                "Create a GarageReferenceGrant",
                Step::RunCommand,
            ),
            unreported(needs(
                vec![early],
                "NotFound",
                "Create the GarageCluster",
                Step::Apply(self.handle("late")),
            )),
            wrong_field(
                with(&self.bucket("alias"), "/spec/globalAlias", json!("alias")),
                "/spec/globalAlias",
                json!("ab"),
                "InvalidAlias",
                "Set spec.globalAlias",
            ),
            wrong_field(
                with(&self.bucket("twin"), "/spec/globalAlias", json!("twin")),
                "/spec/globalAlias",
                json!("docs"),
                "AliasTaken",
                "another spec.globalAlias",
            ),
            wrong_field(
                self.bucket("adopted"),
                "/spec/bucketId",
                json!("a".repeat(64)),
                "BucketNotFound",
                "remove the field",
            ),
            needs(
                vec![ingress],
                "IngressDisabled",
                "use spec.websiteExposure.gateway",
                Step::Apply(self.website("ingress")),
            ),
            wrong_field(
                with(
                    &self.website("backend"),
                    "/spec/websiteExposure/private",
                    json!(false),
                ),
                "/spec/websiteExposure/private",
                json!(true),
                "ReconcileFailed",
                "field of spec.websiteExposure",
            ),
            wrong_field(
                self.website("port"),
                "/spec/websiteExposure/backendRef/port",
                json!(81),
                "BackendNotFound",
                "edit spec.websiteExposure of the bucket",
            ),
            needs(vec![paused], "Paused", "Resume the bucket", Step::RunCommand),
        ]
    }
}
