//! Advises on what managed Gateways lack for production. Every finding is a warning at most, so no exit code depends on it. Pure.

use routewright_tyk::{
    model::MEMORY_LOW,
    objects::{Key, managed::ManagedSettings},
};
use serde_json::Value;

use crate::cli::{
    diagnosis::{conditions::find_condition, find_class_context, link::Link, operator::Installation},
    output::count_noun,
    snapshot::{Fields, Gap, Snapshot, kinds},
};

/// Bounds the requests.
const MAX_OBJECTS: u32 = 200;
/// The most Gateways that a finding names.
const MAX_NAMED: usize = 10;

/// `spec.managed` of the contexts of one Gateway.
struct GatewayContexts<'a> {
    gateway: Key,
    settings: ManagedSettings,
    /// The Gateway's condition while its routes or uploads may exhaust its memory.
    memory_low: Option<&'a Value>,
}

/// A setting that a Gateway should have.
struct Advice {
    subject: &'static str,
    is_followed: fn(&ManagedSettings) -> bool,
    reason: &'static str,
    risk: &'static str,
    remedy: &'static str,
}

const ADVICE: [Advice; 3] = [
    Advice {
        subject: "Memory limit",
        is_followed: ManagedSettings::has_memory_limit,
        reason: "NoMemoryLimit",
        risk: "Tyk can use up the memory of its node",
        remedy: "Set spec.managed.resources.limits.memory of the OperatorContext (chart: tyk.managed.settings).",
    },
    Advice {
        subject: "Bound on uploads",
        is_followed: ManagedSettings::bounds_uploads,
        reason: "UnboundedUploads",
        risk: "one large upload can end a Pod of Tyk",
        remedy: "Set spec.managed.maxRequestBytes of the OperatorContext (chart: tyk.managed.settings), unless clients stream by gRPC.",
    },
    Advice {
        subject: "Durable keys",
        is_followed: ManagedSettings::keeps_keys,
        reason: "KeysInMemory",
        risk: "API keys, quotas and rate counters are lost with the Pod of Valkey",
        remedy: "Create the claim NAME-tyk-redis and set spec.managed.redis.persistent, or bring a Redis with spec.managed.redis.secretName.",
    },
];

/// Advises on the managed Gateways of a namespace, or of all if the name is empty.
pub(super) fn check_production(
    snapshot: &Snapshot,
    installations: &[Installation<'_>],
    namespace: &str,
) -> Vec<Link> {
    let operators: Vec<_> = installations
        .iter()
        .filter(|one| one.is_enabled("ENABLE_TYK_MANAGED"))
        .collect();
    if operators.is_empty() {
        return Vec::new();
    }
    let gateways = match list_managed(snapshot, namespace) {
        Ok(gateways) if !gateways.is_empty() => gateways,
        Ok(_) | Err(Gap::NotServed) => return Vec::new(),
        Err(gap) => return vec![Link::unknown("Managed Gateways", gap)],
    };
    let of_operators = operators.into_iter().map(judge_replicas);
    of_operators
        .chain(ADVICE.iter().map(|advice| advise(advice, &gateways)))
        .chain(gateways.iter().filter_map(warn_of_memory).take(MAX_NAMED))
        .collect()
}

/// Leaves out a Gateway whose class or context does not exist: its status says so.
fn list_managed<'a>(snapshot: &'a Snapshot, namespace: &str) -> Result<Vec<GatewayContexts<'a>>, Gap> {
    let read_context = |key: Key| match snapshot.get(kinds::CONTEXT, &key) {
        Ok(context) => Ok(Some(context)),
        Err(Gap::NotFound) => Ok(None),
        Err(gap) => Err(gap),
    };
    let classes = snapshot.list(kinds::GATEWAY_CLASS, "")?;
    let mut found = Vec::new();
    for gateway in snapshot.select(kinds::GATEWAY, namespace, ("", ""), Some(MAX_OBJECTS))? {
        let class = classes
            .iter()
            .find(|class| class.text("metadata.name") == gateway.text("spec.gatewayClassName"));
        let Some(context) = class.and_then(find_class_context) else {
            continue;
        };
        let own = match gateway.text("spec.infrastructure.parametersRef.name") {
            "" => context.clone(),
            name => Key::new(gateway.text("metadata.namespace"), name),
        };
        if let Some(class) = read_context(context)?.filter(|class| !class.at("spec.managed").is_null())
            && let Some(own) = read_context(own)?
            && let Some(settings) = ManagedSettings::of_contexts(class, own)
        {
            found.push(GatewayContexts {
                gateway: gateway.key(),
                settings,
                memory_low: find_condition(gateway.items("status.conditions"), MEMORY_LOW),
            });
        }
    }
    Ok(found)
}

fn warn_of_memory(contexts: &GatewayContexts<'_>) -> Option<Link> {
    let subject = format!("Memory of Gateway {}", contexts.gateway);
    // The advice on the bound names all such Gateways in one finding.
    let low = contexts
        .memory_low
        .filter(|low| low.text("reason") != "UnboundedUploads")?;
    Some(Link::warning(subject, low.text("reason"), low.text("message")))
}

fn judge_replicas(operator: &Installation<'_>) -> Link {
    let subject = format!("Second operator of {}", operator.deployment.key());
    match operator.deployment.at("spec.replicas").as_i64().unwrap_or(1) {
        replicas @ 2.. => Link::ok(subject, format!("{replicas} replicas")),
        _ => Link::warning(
            subject,
            "SingleOperator",
            "no new Pod of Tyk becomes ready while the operator is down",
        )
        .with_remedy("Upgrade the Helm release with --set replicaCount=2."),
    }
}

fn advise(advice: &Advice, gateways: &[GatewayContexts<'_>]) -> Link {
    let lacking = gateways.iter().filter(|one| !(advice.is_followed)(&one.settings));
    let mut names: Vec<String> = lacking.map(|one| one.gateway.to_string()).collect();
    if names.is_empty() {
        return Link::ok(
            advice.subject,
            format!("set for {}", count_noun(gateways.len(), "managed Gateway")),
        );
    }
    let count = count_noun(names.len(), "Gateway");
    if names.len() > MAX_NAMED {
        names.truncate(MAX_NAMED);
        names.push("…".to_owned());
    }
    let message = format!("{}; not set for {count}: {}", advice.risk, names.join(", "));
    Link::warning(advice.subject, advice.reason, message).with_remedy(advice.remedy)
}
