//! The schema of `spec.managed` of an OperatorContext. The field has no Rust type: a new field of the spec's struct would break
//! the programs that build one.

use std::ops::RangeInclusive;

use serde_json::{Value, json};

const SERVICE_TYPES: [&str; 3] = ["LoadBalancer", "NodePort", "ClusterIP"];

/// Adds `managed` to the schema of the spec.
pub(crate) fn add_managed(schema: &mut schemars::Schema) {
    if let Some(fields) = schema.get_mut("properties").and_then(Value::as_object_mut) {
        fields.insert("managed".to_owned(), build_schema());
        let keep = "A route or Gateway whose generation Tyk serves stays Accepted during a fault, which goes into the condition `routewright.dev/Reconciled`. Managed data planes always do that. Counts only in the context of a GatewayClass.";
        let keep = json!({"description": keep, "type": "boolean", "nullable": true});
        fields.insert("keepAccepted".to_owned(), keep);
        fields.insert("clientAddress".to_owned(), build_address_schema());
    }
}

fn build_address_schema() -> Value {
    json!({
        "description": "Removes the headers by which a client could claim another address or host. Counts only in the \
                        context of a GatewayClass.",
        "type": "object",
        "nullable": true,
        "properties": {
            "trustedProxies": number(
                "The proxies in front of Tyk that append to `X-Forwarded-For`. None when 0 or left out.",
                0..=8
            ),
        },
    })
}

fn text(description: &str) -> Value {
    json!({"description": description, "type": "string", "maxLength": 512})
}

fn open(description: &str) -> Value {
    json!({"description": description, "type": "object", "x-kubernetes-preserve-unknown-fields": true})
}

fn switch(description: &str) -> Value {
    json!({"description": description, "type": "boolean"})
}

fn number(description: &str, range: RangeInclusive<i32>) -> Value {
    json!({"description": description, "type": "integer", "format": "int32", "minimum": range.start(), "maximum": range.end()})
}

fn word(description: &str, words: &[&str]) -> Value {
    json!({"description": description, "type": "string", "enum": words})
}

fn build_service_schema() -> Value {
    json!({
        "description": "Fields of the Gateway's Service. A Gateway's context overrides each of them.",
        "type": "object",
        "properties": {
            "type": word("Type of the Service; `serviceType` when left out.", &SERVICE_TYPES),
            "externalTrafficPolicy": word("`Local` keeps the client's address. `Cluster` when left out.", &["Cluster", "Local"]),
            "loadBalancerClass": text("Implementation of the load balancer. Kubernetes refuses a later change."),
            "loadBalancerSourceRanges": {
                "description": "CIDR ranges of the clients that the load balancer admits; all when empty.",
                "type": "array", "maxItems": 256, "items": {"type": "string", "maxLength": 64},
            },
            "ipFamilyPolicy": word("As in a Service.", &["SingleStack", "PreferDualStack", "RequireDualStack"]),
            "ipFamilies": {
                "description": "As in a Service. Kubernetes refuses a later change of the first family.",
                "type": "array", "maxItems": 2, "items": {"type": "string", "enum": ["IPv4", "IPv6"]},
            },
            "nodePorts": {
                "description": "Fixed node ports. Kubernetes chooses those of the other listeners.",
                "type": "array", "maxItems": 64,
                "items": {
                    "type": "object",
                    "required": ["port", "nodePort"],
                    "properties": {
                        "port": number("Port of a listener.", 1..=65535),
                        "nodePort": number("Port on each node.", 1..=65535),
                    },
                },
            },
        },
    })
}

fn build_schema() -> Value {
    json!({
        "description": "Gives each Gateway of the class its own Tyk. Needs `--enable-tyk-managed`, and excludes `env`, \
                        `secretRef`, `dataPlane` and `dataPlanes`. The context of a Gateway may override `replicas`, \
                        `resources`, `service`, `drainSeconds`, `accessLogs`, `telemetry`, `maxRequestBytes` and \
                        `redis.persistent`.",
        "type": "object",
        "nullable": true,
        "properties": {
            "image": text("Image of Tyk Gateway 5.14 or newer."),
            "replicas": number("Pods of each Gateway. When 0 or left out, an autoscaler may set the number.", 0..=1000),
            "resources": open("Requests and limits of Tyk's container."),
            "serviceType": word("Default of `service.type`; `LoadBalancer` when left out.", &SERVICE_TYPES),
            "service": build_service_schema(),
            "drainSeconds": number("Seconds for which a terminating Pod of Tyk keeps serving; 10 when left out.", 1..=3600),
            "accessLogs": switch("Tyk logs a line for each request. False when left out."),
            "telemetry": {
                "description": "Metrics and traces of requests. A Gateway's context overrides each field but `credential`.",
                "type": "object",
                "properties": {
                    "endpoint": text(
                        "Base URL of an OTLP/HTTP receiver, such as `http://collector.monitoring:4318`. Tyk sends nothing when \
                         it is empty or left out."
                    ),
                    "tracePercent": number("Share of the requests that Tyk traces. No traces when 0 or left out.", 0..=100),
                    "credential": {
                        "description": "Sent to the class's `endpoint`, and to no other.",
                        "type": "object",
                        "properties": {
                            "secretName": text("Secret in each Gateway's namespace. Its key `credential` holds the header's value."),
                            "header": text("Name of the header; `Authorization` when left out."),
                        },
                    },
                },
            },
            "maxRequestBytes": number(
                "Largest request body; a larger one gets 413. Any limit makes gRPC streams from the client hang. \
                 No limit when 0 or left out.",
                0..=i32::MAX
            ),
            "platformAssignsUser": switch("The Pods name no user or group, as OpenShift demands. False when left out."),
            "javascript": switch(
                "Tyk runs scripts: those of redirects, and those of TykOasApiDefinitions. True when left out."
            ),
            "caConfigMapName": text(
                "ConfigMap in each Gateway's namespace with PEM files of CAs that Tyk trusts for backends, beside the system's. \
                 Tyk reads it when a Pod starts."
            ),
            "env": {
                "description": "Further variables of Tyk's container, as in a Pod.",
                "type": "array", "maxItems": 256,
                "items": {"type": "object", "x-kubernetes-preserve-unknown-fields": true},
            },
            "pod": open(
                "`affinity`, `imagePullSecrets`, `nodeSelector`, `priorityClassName`, `tolerations` and \
                 `topologySpreadConstraints` of all Pods."
            ),
            "redis": {
                "description": "The Redis of each Gateway.",
                "type": "object",
                "properties": {
                    "secretName": text(
                        "Secret in each Gateway's namespace that leads to your Redis. When left out, Routewright runs one."
                    ),
                    "persistent": switch(
                        "The generated Redis keeps its data in the PersistentVolumeClaim `GATEWAY-tyk-redis`, which you create. \
                         False when left out."
                    ),
                    "image": text("Image of Valkey or Redis."),
                    "resources": open("Requests and limits of its container."),
                },
            },
        },
    })
}
