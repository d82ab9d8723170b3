//! The incidents. Data only: each row has a namespace of its name, in which the Gateway, the route and the bucket are `shop`.

use super::tenant::Setup::{self, Managed, OwnTyk, Website};

#[derive(Clone, Copy)]
pub(super) enum Fault {
    /// Commands, in which `k` is kubectl for the row's namespace.
    Script(&'static str),
    /// Stops the process of the managed Tyk.
    Freeze,
    /// Takes verbs on a resource out of the operator's role, and then runs commands.
    Revoke {
        resource: &'static str,
        verbs: &'static [&'static str],
        then: &'static str,
    },
}

#[derive(Clone, Copy)]
pub(super) enum Repair {
    /// The runbook's block of commands that has this text.
    Block(&'static str),
    /// The runbook's block that starts this Deployment.
    Start(&'static str),
    /// Commands for a step that the runbook gives in words.
    Script(&'static str),
}

#[derive(Clone, Copy)]
pub(super) struct Incident {
    pub name: &'static str,
    pub setup: Setup,
    pub fault: Fault,
    /// The alert without its prefix.
    pub alert: &'static str,
    pub severity: &'static str,
    /// The matchers that select this row's alert.
    pub labels: &'static str,
    /// The target of `why`.
    pub object: &'static str,
    /// A part of the first three lines of `why`.
    pub cause: &'static str,
    /// The reason in `status`.
    pub reason: &'static str,
    /// A part of the status of a failed span.
    pub trace: Option<&'static str>,
    pub repair: Repair,
}

const GATEWAY: &str = r#"gateway_namespace="NAMESPACE",gateway="shop""#;
const ROUTE: &str = "httproute/shop";
const BUCKET: &str = "garagebucket/shop";

#[rustfmt::skip]
pub(super) const INCIDENTS: [Incident; 13] = [
    Incident {
        name: "tyk-oom", setup: Managed,
        fault: Fault::Script(r#"old=$(k get replicasets -l routewright.dev/data-plane=shop-tyk -o name)
            k patch operatorcontext shop --type merge -p '{"spec":{"managed":{"resources":{"limits":{"memory":"20Mi"}}}}}'
            k wait deployment/shop-tyk --for=jsonpath={.status.replicas}=2 --timeout=2m
            k delete $old"#),
        alert: "GatewayDown", severity: "critical", labels: GATEWAY,
        object: ROUTE, cause: "(OOMKilled)", reason: "CrashLoop", trace: Some("shop-tyk"), repair: Repair::Block("patch operatorcontext"),
    },
    Incident {
        name: "tyk-frozen", setup: Managed, fault: Fault::Freeze,
        alert: "GatewayDown", severity: "critical", labels: GATEWAY,
        object: ROUTE, cause: "ReplicaUnreachable", reason: "Starting", trace: Some("no answer within"), repair: Repair::Block("delete pods"),
    },
    // The application's program ends at once with Valkey's arguments.
    Incident {
        name: "redis-down", setup: Managed,
        fault: Fault::Script("k set image pods -l routewright.dev/data-plane=shop-tyk-redis redis=$(k get deployment app -o jsonpath={..image})"),
        alert: "GatewayRedisDown", severity: "critical", labels: GATEWAY,
        object: "httproute/keys", cause: "Deployment shop-tyk-redis", reason: "CrashLoop", trace: None, repair: Repair::Block("delete pods"),
    },
    Incident {
        name: "own-tyk", setup: OwnTyk, fault: Fault::Script("k scale deployment/tyk --replicas=0; k wait pods -l app=tyk --for=delete"),
        alert: "GatewayUnreachable", severity: "critical", labels: GATEWAY,
        object: ROUTE, cause: "does not answer", reason: "Unreachable", trace: Some("shop-tyk"), repair: Repair::Start("tyk"),
    },
    Incident {
        name: "own-redis", setup: OwnTyk, fault: Fault::Script("k scale deployment/redis --replicas=0"),
        alert: "GatewayRedisUnreachable", severity: "critical", labels: GATEWAY,
        object: "httproute/keys", cause: "cannot reach its Redis", reason: "RedisUnreachable", trace: None, repair: Repair::Start("redis"),
    },
    Incident {
        name: "certificate-expired", setup: Managed,
        fault: Fault::Script("k create secret tls shop --cert=expired.crt --key=tls.key --dry-run=client -o yaml | k replace -f -"),
        alert: "CertificateExpired", severity: "critical", labels: GATEWAY,
        object: "https://shop.test", cause: "expired at", reason: "CertificateExpired", trace: None, repair: Repair::Block("create secret"),
    },
    Incident {
        name: "certificate-deleted", setup: Managed, fault: Fault::Script("k delete secret shop"),
        alert: "CertificateLost", severity: "critical", labels: r#"gateway_namespace="NAMESPACE",listener="https""#,
        object: "https://shop.test", cause: "InvalidCertificateRef", reason: "InvalidCertificateRef", trace: None, repair: Repair::Block("create secret"),
    },
    Incident {
        name: "backend", setup: Managed, fault: Fault::Script("k scale deployment/app --replicas=0"),
        alert: "RouteErrors", severity: "warning", labels: r#"route_namespace="NAMESPACE",route="shop""#,
        object: ROUTE, cause: "Service backend/app: NoEndpoints", reason: "NoEndpoints", trace: None, repair: Repair::Start("app"),
    },
    // The Pod stays, and so does the volume with Garage's data.
    Incident {
        name: "garage-down", setup: Website, fault: Fault::Script("k set image pods --all garage=routewright.test/absent:1"),
        alert: "GarageUnreachable", severity: "critical", labels: r#"garage_namespace="NAMESPACE",garage_cluster="shop""#,
        object: BUCKET, cause: "AdminAPIUnreachable", reason: "AdminAPIUnreachable", trace: Some("GetClusterHealth"),
        repair: Repair::Script("k set image pods --all garage=$(k get deployment shop -o jsonpath={..image})"),
    },
    Incident {
        name: "wrong-token", setup: Website, fault: Fault::Script(r#"k patch secret shop -p '{"stringData":{"token":"a-token-that-is-wrong"}}'"#),
        alert: "GarageUnusable", severity: "warning", labels: r#"reason="Unauthorized""#,
        object: BUCKET, cause: "Unauthorized", reason: "Unauthorized", trace: Some("token"), repair: Repair::Block("create secret"),
    },
    Incident {
        name: "full-quota", setup: Website, fault: Fault::Script(r#"k patch garagebucket shop --type merge -p '{"spec":{"quotas":{"maxObjects":1}}}'"#),
        alert: "QuotasFull", severity: "warning", labels: r#"state="QuotaFull""#,
        object: BUCKET, cause: "QuotaFull", reason: "QuotaFull", trace: None, repair: Repair::Block("patch garagebucket"),
    },
    Incident {
        name: "right-to-write", setup: Website,
        fault: Fault::Revoke { resource: "ingresses", verbs: &["create", "patch"], then: "k delete ingress shop-website" },
        alert: "Forbidden", severity: "warning", labels: r#"controller="ingress-exposure""#,
        object: BUCKET, cause: "forbidden", reason: "ReconcileFailed", trace: Some("forbidden"), repair: Repair::Block("helm upgrade"),
    },
    Incident {
        name: "right-to-watch", setup: Website,
        fault: Fault::Revoke { resource: "garagekeys", verbs: &["list", "watch"], then: r#"
            until [[ $(routewright status) == *"Watch GarageKey"* ]] || ((SECONDS > 600)); do sleep 10; done
            k patch garagekey deploy --type merge -p '{"spec":{"bucketPermissions":[]}}'"# },
        alert: "WatchFails", severity: "warning", labels: r#"kind=~"GarageKey.*""#,
        object: "garagekey/deploy", cause: "Watch GarageKey", reason: "Forbidden", trace: None, repair: Repair::Block("helm upgrade"),
    },
];
