//! The input of a managed data plane: `spec.managed` of an OperatorContext, and the parts of a Gateway that concern its Pods.

use std::{collections::BTreeMap, ops::RangeInclusive};

use serde_json::{Map, Value};

use super::{
    field::{Field, non_empty},
    managed_service::{ServiceSettings, read_type},
    telemetry::TelemetrySettings,
};
use crate::objects::observation::ObservationLevel;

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

/// The fields of `spec.managed` that only the context of a class may set. No other field chooses what a Pod runs or may read.
/// `serviceType` is among them so that a value which never had an effect takes no Gateway's address.
const CLASS_FIELDS: [&str; 8] = [
    "image",
    "serviceType",
    "javascript",
    "caConfigMapName",
    "env",
    "pod",
    "platformAssignsUser",
    "redis",
];

/// The fields of `spec.managed.redis` that only the context of a class may set.
const CLASS_REDIS_FIELDS: [&str; 3] = ["image", "resources", "secretName"];

/// `spec.managed` of an OperatorContext. The API server validates the parts that are copied into a Pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ManagedSettings {
    pub(crate) tyk: ContainerSettings,
    /// `None` and zero leave the number to an autoscaler.
    pub(crate) replicas: Option<u16>,
    /// `serviceType`, the default of `service.type`.
    pub(crate) service_type: Option<&'static str>,
    pub(crate) service: ServiceSettings,
    pub(crate) drain_seconds: Option<u16>,
    /// `accessLogs`; `None` if left out.
    pub(crate) logs_requests: Option<bool>,
    pub(crate) telemetry: TelemetrySettings,
    /// Zero means no limit.
    pub(crate) max_request_bytes: Option<u32>,
    /// The Pods name no user or group.
    pub(crate) platform_assigns_user: bool,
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
    /// `redis.persistent`; `None` if left out.
    is_redis_persistent: Option<bool>,
    /// The paths of the fields that are set, and count only in the context of a class.
    pub(crate) class_only: Vec<String>,
}

/// The largest body of a request that Tyk takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UploadBound {
    None,
    Bytes(u64),
    /// A variable takes the bound from a ConfigMap or a Secret.
    Unknown,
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
        let pod = at.field("pod");
        pod.forbid_unknown(&POD_FIELDS);
        let redis = at.field("redis");
        let of_top = at
            .entries()
            .filter(|(name, _)| CLASS_FIELDS.contains(name) && *name != "redis");
        let of_redis = redis
            .entries()
            .filter(|(name, _)| CLASS_REDIS_FIELDS.contains(name));
        let telemetry = at.field("telemetry");
        let of_telemetry = telemetry.entries().filter(|(name, _)| *name == "credential");
        let copy = |(name, field): (&str, Field<'_>)| (name.to_owned(), field.value.clone());
        Some(Self {
            tyk: ContainerSettings::read(at),
            replicas: read_number(at.field("replicas"), 0..=1000),
            service_type: read_type(at.field("serviceType")),
            service: ServiceSettings::read(at.field("service")),
            drain_seconds: read_number(at.field("drainSeconds"), 1..=3600),
            logs_requests: read_switch(at.field("accessLogs")),
            telemetry: TelemetrySettings::read(at.field("telemetry")),
            max_request_bytes: read_number(at.field("maxRequestBytes"), 0..=i32::MAX),
            platform_assigns_user: read_switch(at.field("platformAssignsUser")) == Some(true),
            runs_scripts: read_switch(at.field("javascript")) != Some(false),
            authorities: non_empty(at.field("caConfigMapName").decode()),
            env: read_variables(at.field("env")),
            pod: pod.entries().map(copy).collect(),
            redis: ContainerSettings::read(redis),
            redis_secret: non_empty(redis.field("secretName").decode()),
            is_redis_persistent: read_switch(redis.field("persistent")),
            class_only: of_top
                .chain(of_redis)
                .chain(of_telemetry)
                .map(|(_, field)| field.to_string())
                .collect(),
        })
    }

    /// Reads the settings of a Gateway from the OperatorContext of its class and its `own`. `None` unless the class is managed.
    pub fn of_contexts(class: &Value, own: &Value) -> Option<Self> {
        let [class, own] = [class, own].map(|context| {
            Field::root(context, "spec")
                .collect(|spec| Self::read(spec.field("managed")))
                .0
        });
        Some(class?.override_with(&own.unwrap_or_default()))
    }

    /// Whether the container of Tyk has a memory limit.
    pub fn has_memory_limit(&self) -> bool {
        self.tyk.find_memory_limit().is_some()
    }

    /// Whether Tyk refuses a body above some size.
    pub fn bounds_uploads(&self) -> bool {
        self.find_upload_bound() != UploadBound::None
    }

    /// A variable in `env` wins over `maxRequestBytes`.
    pub(crate) fn find_upload_bound(&self) -> UploadBound {
        let mut variables = self.env.iter();
        let bytes = match variables.find(|(name, _)| name == "TYK_GW_HTTPSERVEROPTIONS_MAXREQUESTBODYSIZE") {
            Some((_, variable)) => variable
                .get("value")
                .and_then(|value| value.as_str()?.parse().ok()),
            None => Some(i64::from(self.max_request_bytes.unwrap_or_default())),
        };
        match bytes {
            None => UploadBound::Unknown,
            Some(..=0) => UploadBound::None,
            Some(bytes) => UploadBound::Bytes(bytes.unsigned_abs()),
        }
    }

    /// Whether API keys outlive the Pod of the generated Redis.
    pub fn keeps_keys(&self) -> bool {
        self.has_redis_volume() || self.redis_secret.is_some()
    }

    /// Returns these settings of a class with the fields that the `own` context of a Gateway may override.
    pub(crate) fn override_with(&self, own: &Self) -> Self {
        let class = self.clone();
        Self {
            tyk: ContainerSettings {
                image: class.tyk.image,
                resources: own.tyk.resources.clone().or(class.tyk.resources),
            },
            replicas: own.replicas.or(class.replicas),
            service: own.service.clone().or(class.service),
            drain_seconds: own.drain_seconds.or(class.drain_seconds),
            logs_requests: own.logs_requests.or(class.logs_requests),
            telemetry: own.telemetry.clone().or(class.telemetry),
            max_request_bytes: own.max_request_bytes.or(class.max_request_bytes),
            is_redis_persistent: own.is_redis_persistent.or(class.is_redis_persistent),
            ..class
        }
    }

    /// Returns what the documents of the Gateway's routes must support.
    pub(crate) fn choose_observation(&self) -> ObservationLevel {
        if self.telemetry.find_trace_percent().is_some() {
            ObservationLevel::Traced
        } else if self.telemetry.find_endpoint().is_some() {
            ObservationLevel::Measured
        } else if self.logs_requests == Some(true) {
            ObservationLevel::Logged
        } else {
            ObservationLevel::None
        }
    }

    /// Whether the generated Redis keeps its data in a PersistentVolumeClaim.
    pub(crate) fn has_redis_volume(&self) -> bool {
        self.is_redis_persistent == Some(true)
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
        for (_, amounts) in resources.entries() {
            for (_, amount) in amounts.entries().filter(|(_, amount)| !is_quantity(amount.value)) {
                amount.refuse(
                    "is no quantity; write a number with a unit of Kubernetes, such as 500m, 512Mi or 1Gi",
                );
            }
        }
        Self {
            image: non_empty(at.field("image").decode()),
            resources: (resources.is_set() && !resources.has_problems()).then(|| resources.value.clone()),
        }
    }

    /// Returns the memory limit in bytes. Kubernetes takes zero for no limit.
    pub(crate) fn find_memory_limit(&self) -> Option<u64> {
        let bytes = read_quantity(self.resources.as_ref()?.pointer("/limits/memory")?)?;
        Some(bytes as u64).filter(|bytes| *bytes > 0)
    }
}

/// The API server answers any other value with an internal error that names no field.
fn is_quantity(value: &Value) -> bool {
    value.is_null() || read_quantity(value).is_some()
}

fn read_quantity(value: &Value) -> Option<f64> {
    const DECIMAL: [&str; 10] = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"];
    const BINARY: [&str; 6] = ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];
    let Some(text) = value.as_str().map(str::trim) else {
        return value.as_f64();
    };
    let decimal = DECIMAL.into_iter().zip((-3..).map(|power| 1000_f64.powi(power)));
    let binary = BINARY.into_iter().zip((1..).map(|power| 1024_f64.powi(power)));
    decimal.chain(binary).find_map(|(unit, factor)| {
        let number: f64 = text.strip_suffix(unit)?.parse().ok()?;
        number.is_finite().then_some(number * factor)
    })
}

fn read_switch(at: Field<'_>) -> Option<bool> {
    at.check_type(at.value.as_bool(), "must be true or false")
}

fn read_number<T: TryFrom<i32>>(at: Field<'_>, range: RangeInclusive<i32>) -> Option<T> {
    let number = at.decode::<Option<i32>>()?;
    at.check_range(number, range)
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
