//! The input of a managed data plane: `spec.managed` of an OperatorContext, and the parts of a Gateway that concern its Pods.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::field::{Field, non_empty};

/// The condition of a Gateway that the controller `tyk-managed` writes, and from which the model derives Programmed.
pub const DATA_PLANE_READY: &str = "routewright.dev/DataPlaneReady";

/// The variables on which the Services, the probes, the connection or an extension depend.
const FIXED_VARIABLES: [&str; 12] = [
    "TYK_GW_LISTENPORT",
    "TYK_GW_CONTROLAPIPORT",
    "TYK_GW_SECRET",
    "TYK_GW_APPPATH",
    "TYK_GW_PORTWHITELIST",
    "TYK_GW_USEDBAPPCONFIGS",
    "TYK_GW_ENABLECUSTOMDOMAINS",
    "TYK_GW_ENABLEJSVM",
    "TYK_GW_IGNORECANONICALMIMEHEADERKEY",
    "TYK_GW_HTTPSERVEROPTIONS_USESSL",
    "TYK_GW_HTTPSERVEROPTIONS_ENABLESTRICTROUTES",
    "TYK_GW_HTTPSERVEROPTIONS_ENABLEWEBSOCKETS",
];

/// The fields of a PodSpec that `spec.managed.pod` may set. None of them gives a Pod a right.
const POD_FIELDS: [&str; 6] = [
    "affinity",
    "imagePullSecrets",
    "nodeSelector",
    "priorityClassName",
    "tolerations",
    "topologySpreadConstraints",
];

/// `spec.managed` of an OperatorContext. The API server validates the parts that are copied into a Pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ManagedSettings {
    pub(crate) tyk: ContainerSettings,
    /// `None` leaves the number to an autoscaler.
    pub(crate) replicas: Option<u16>,
    pub(crate) service_type: Option<String>,
    /// `javascript`; true when left out.
    pub(crate) runs_scripts: bool,
    /// A ConfigMap in each Gateway's namespace with further CAs for backends.
    pub(crate) authorities: Option<String>,
    /// Further variables of Tyk, each with its name.
    pub(crate) env: Vec<(String, Value)>,
    pub(crate) pod: Map<String, Value>,
    pub(crate) redis: ContainerSettings,
    /// A Secret in each Gateway's namespace that leads to the user's Redis.
    pub(crate) redis_secret: Option<String>,
}

/// The image and the resources of a container; `None` for the default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContainerSettings {
    pub(crate) image: Option<String>,
    pub(crate) resources: Option<Value>,
}

/// `spec.infrastructure.labels` and `spec.infrastructure.annotations` of a Gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Infrastructure {
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) annotations: BTreeMap<String, String>,
}

/// The condition [`DATA_PLANE_READY`] in the status of a Gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReportedReadiness {
    pub(crate) is_ready: bool,
    pub(crate) message: String,
}

impl ManagedSettings {
    /// Returns `None` if the field is left out.
    pub(super) fn read(at: Field<'_>) -> Option<Self> {
        at.is_set().then_some(())?;
        at.forbid_unknown(&[
            "image",
            "replicas",
            "resources",
            "serviceType",
            "javascript",
            "caConfigMapName",
            "env",
            "pod",
            "redis",
        ]);
        let (pod, redis, replicas) = (at.field("pod"), at.field("redis"), at.field("replicas"));
        pod.forbid_unknown(&POD_FIELDS);
        redis.forbid_unknown(&["image", "resources", "secretName"]);
        let service_type = at.field("serviceType");
        let copy = |(name, field): (&str, Field<'_>)| (name.to_owned(), field.value.clone());
        Some(Self {
            tyk: ContainerSettings::read(at),
            replicas: Some(replicas)
                .filter(Field::is_set)
                .and_then(|at| at.check_range(at.decode(), 1..=1000)),
            service_type: match service_type.text() {
                known @ (None | Some("LoadBalancer" | "NodePort" | "ClusterIP")) => known.map(str::to_owned),
                Some(_) => service_type.refuse_value("use LoadBalancer, NodePort or ClusterIP"),
            },
            runs_scripts: at.field("javascript").decode::<Option<bool>>() != Some(false),
            authorities: non_empty(at.field("caConfigMapName").decode()),
            env: read_variables(at.field("env")),
            pod: pod.entries().map(copy).collect(),
            redis: ContainerSettings::read(redis),
            redis_secret: non_empty(redis.field("secretName").decode()),
        })
    }

    /// Whether a variable gives Tyk a certificate that belongs to no API.
    pub(crate) fn has_default_certificate(&self) -> bool {
        let names = [
            "TYK_GW_HTTPSERVEROPTIONS_CERTIFICATES",
            "TYK_GW_HTTPSERVEROPTIONS_SSLCERTIFICATES",
        ];
        self.env.iter().any(|(name, _)| names.contains(&name.as_str()))
    }
}

impl ContainerSettings {
    fn read(at: Field<'_>) -> Self {
        let resources = at.field("resources");
        resources.forbid_unknown(&["requests", "limits"]);
        Self {
            image: non_empty(at.field("image").decode()),
            resources: resources.is_set().then(|| resources.value.clone()),
        }
    }
}

fn read_variables(list: Field<'_>) -> Vec<(String, Value)> {
    let mut variables: Vec<(String, Value)> = Vec::new();
    for at in list.items() {
        at.forbid_unknown(&["name", "value", "valueFrom"]);
        at.field("value").text();
        let field = at.field("name");
        match at.require("name", field.decode()) {
            Some(name) if FIXED_VARIABLES.contains(&name.as_str()) => {
                field.refuse(format!("Routewright sets {name} itself; remove the entry"));
            }
            Some(name) if variables.iter().any(|(known, _)| *known == name) => {
                field.refuse("is listed twice; remove one entry");
            }
            name => variables.extend(name.map(|name| (name, at.value.clone()))),
        }
    }
    variables
}

impl Infrastructure {
    /// Returns `None` for a Gateway without labels and annotations. Values of another type are left out.
    pub(super) fn read(gateway: &Value) -> Option<Box<Self>> {
        let spec = Field::root(gateway, "spec");
        let at = spec.field("infrastructure");
        let [labels, annotations] = ["labels", "annotations"].map(|name| {
            let map = at.field(name);
            let copy = |(key, value): (&str, Field<'_>)| Some((key.to_owned(), value.text()?.to_owned()));
            map.entries().filter_map(copy).collect::<BTreeMap<_, _>>()
        });
        (!labels.is_empty() || !annotations.is_empty()).then(|| Box::new(Self { labels, annotations }))
    }
}

impl ReportedReadiness {
    pub(super) fn read(gateway: &Value) -> Option<Box<Self>> {
        let conditions = gateway.pointer("/status/conditions")?.as_array()?;
        let text = |condition: &Value, name| Some(condition.get(name)?.as_str()?.to_owned());
        let is_ours = |condition: &&Value| text(condition, "type").as_deref() == Some(DATA_PLANE_READY);
        let condition = conditions.iter().find(is_ours)?;
        Some(Box::new(Self {
            is_ready: text(condition, "status")? == "True",
            message: text(condition, "message").unwrap_or_default(),
        }))
    }
}
