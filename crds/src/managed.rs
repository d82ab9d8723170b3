//! The schema of `spec.managed` of an OperatorContext. The field has no Rust type: a new field of the spec's struct would break
//! the programs that build one.

use serde_json::{Value, json};

/// Adds `managed` to the schema of the spec.
pub(crate) fn add_managed(schema: &mut schemars::Schema) {
    if let Some(fields) = schema.get_mut("properties").and_then(Value::as_object_mut) {
        fields.insert("managed".to_owned(), build_schema());
    }
}

fn text(description: &str) -> Value {
    json!({"description": description, "type": "string", "maxLength": 512})
}

fn open(description: &str) -> Value {
    json!({"description": description, "type": "object", "x-kubernetes-preserve-unknown-fields": true})
}

fn build_schema() -> Value {
    json!({
        "description": "Gives each Gateway of the class its own Tyk. Needs `--enable-tyk-managed`, and excludes `env`, \
                        `secretRef`, `dataPlane` and `dataPlanes`. Counts only in the context of a GatewayClass.",
        "type": "object",
        "nullable": true,
        "properties": {
            "image": text("Image of Tyk Gateway 5.14 or newer."),
            "replicas": {
                "description": "Pods of each Gateway. When left out, an autoscaler may set the number.",
                "type": "integer", "format": "int32", "minimum": 1, "maximum": 1000,
            },
            "resources": open("Requests and limits of Tyk's container."),
            "serviceType": {
                "description": "Type of each Gateway's Service; `LoadBalancer` when left out.",
                "type": "string", "enum": ["LoadBalancer", "NodePort", "ClusterIP"],
            },
            "javascript": {
                "description": "Tyk runs scripts: those of redirects, and those of TykOasApiDefinitions. True when left out.",
                "type": "boolean",
            },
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
                    "image": text("Image of Valkey or Redis."),
                    "resources": open("Requests and limits of its container."),
                },
            },
        },
    })
}
