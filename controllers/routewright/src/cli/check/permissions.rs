//! Checks by access reviews that the user may install the chart, and that the operator may do its work. Pure.

use routewright_tyk::{
    installation::extension::Extension,
    objects::{GATEWAY_GROUP, Key, TYK_GROUP},
};

use crate::cli::{
    diagnosis::{extensions::has_extension, link::Link, operator::Installation},
    snapshot::{Query, Snapshot},
};

/// An API group, its resources, and the verbs on each.
type PermissionRule = (&'static str, &'static [&'static str], &'static [&'static str]);

const GARAGE: &str = routewright_crds::GROUP;
const READ: &[&str] = &["list", "watch"];
const MANAGE: &[&str] = &["list", "watch", "create", "patch", "delete"];
const BUCKETS: PermissionRule = (
    GARAGE,
    &["garagebuckets", "garageclusters", "garagereferencegrants"],
    READ,
);
const BUCKET_STATUS: PermissionRule = (GARAGE, &["garagebuckets/status"], &["patch"]);

/// The permissions that each feature cannot work without. The chart grants these and a few optional ones.
const FEATURE_RULES: [(&str, &[PermissionRule]); 7] = [
    (
        "ENABLE_INGRESS",
        &[
            BUCKETS,
            BUCKET_STATUS,
            ("networking.k8s.io", &["ingresses"], MANAGE),
        ],
    ),
    (
        "ENABLE_GATEWAY_API",
        &[BUCKETS, BUCKET_STATUS, (GATEWAY_GROUP, &["httproutes"], MANAGE)],
    ),
    (
        "ENABLE_GARAGE_BUCKETS",
        &[
            BUCKETS,
            BUCKET_STATUS,
            (GARAGE, &["garagebuckets", "garageclusters/status"], &["patch"]),
            ("", &["secrets"], &["get"]),
        ],
    ),
    (
        "ENABLE_GARAGE_KEYS",
        &[
            BUCKETS,
            (GARAGE, &["garagekeys"], &["list", "watch", "patch"]),
            (
                GARAGE,
                &["garagekeys/status", "garageclusters/status"],
                &["patch"],
            ),
            (
                "",
                &["secrets"],
                &["get", "list", "watch", "create", "patch", "delete"],
            ),
        ],
    ),
    (
        "ENABLE_TYK",
        &[
            (
                GATEWAY_GROUP,
                &["gatewayclasses", "gateways", "httproutes", "referencegrants"],
                READ,
            ),
            (
                GATEWAY_GROUP,
                &[
                    "gatewayclasses",
                    "httproutes",
                    "gatewayclasses/status",
                    "gateways/status",
                    "httproutes/status",
                ],
                &["patch"],
            ),
            (TYK_GROUP, &["operatorcontexts"], &["get", "list", "watch"]),
            (TYK_GROUP, &["operatorcontexts/status"], &["patch"]),
            ("", &["secrets", "configmaps"], &["get", "list", "watch"]),
            ("", &["services"], READ),
            ("discovery.k8s.io", &["endpointslices"], READ),
        ],
    ),
    (
        "ENABLE_TYK_POLICIES",
        &[
            (TYK_GROUP, &["securitypolicies"], &["list", "watch", "patch"]),
            (TYK_GROUP, &["securitypolicies/status"], &["patch"]),
        ],
    ),
    (
        "ENABLE_TYK_SESSIONS",
        &[
            (TYK_GROUP, &["tyksessions"], &["list", "watch", "patch"]),
            (TYK_GROUP, &["tyksessions/status"], &["patch"]),
            ("", &["secrets"], &["create"]),
        ],
    ),
];

/// The same for the extensions that `all` leaves out.
const EXTENSION_RULES: [(Extension, [PermissionRule; 2]); 2] = [
    (
        Extension::GrpcRoutes,
        [
            (GATEWAY_GROUP, &["grpcroutes"], &["list", "watch", "patch"]),
            (GATEWAY_GROUP, &["grpcroutes/status"], &["patch"]),
        ],
    ),
    (
        Extension::BackendTls,
        [
            (GATEWAY_GROUP, &["backendtlspolicies"], READ),
            (GATEWAY_GROUP, &["backendtlspolicies/status"], &["patch"]),
        ],
    ),
];

pub(super) fn check_installer(snapshot: &Snapshot, namespace: &str) -> Vec<Link> {
    let cluster_wide: [PermissionRule; 3] = [
        (
            "apiextensions.k8s.io",
            &["customresourcedefinitions"],
            &["create"],
        ),
        (
            "rbac.authorization.k8s.io",
            &["clusterroles", "clusterrolebindings"],
            &["create"],
        ),
        (
            "admissionregistration.k8s.io",
            &["validatingadmissionpolicies"],
            &["create"],
        ),
    ];
    let namespaced: [PermissionRule; 3] = [
        ("apps", &["deployments"], &["create"]),
        (
            "rbac.authorization.k8s.io",
            &["roles", "rolebindings"],
            &["create"],
        ),
        ("", &["serviceaccounts", "secrets"], &["create"]),
    ];
    let remedy = "Ask a cluster administrator to install the chart.";
    vec![
        review(
            snapshot,
            "Your cluster-wide permissions".to_owned(),
            None,
            "",
            &cluster_wide,
            remedy,
        ),
        review(
            snapshot,
            format!("Your permissions in namespace {namespace}"),
            None,
            namespace,
            &namespaced,
            remedy,
        ),
    ]
}

pub(super) fn check_operator(snapshot: &Snapshot, installation: &Installation<'_>) -> Vec<Link> {
    let enabled = FEATURE_RULES
        .iter()
        .filter(|(feature, _)| installation.is_enabled(feature));
    let mut rules: Vec<PermissionRule> = enabled.flat_map(|(_, rules)| rules.iter().copied()).collect();
    let extended = EXTENSION_RULES
        .into_iter()
        .filter(|(extension, _)| has_extension(installation, *extension));
    rules.extend(extended.flat_map(|(_, rules)| rules));
    let (account, mut namespaces) = (installation.account(), installation.namespaces());
    if namespaces.is_empty() {
        namespaces.push("");
    }
    let check = |namespace: &str| {
        let subject = match namespace {
            "" => format!("ServiceAccount {account}"),
            namespace => format!("ServiceAccount {account} in namespace {namespace}"),
        };
        review(
            snapshot,
            subject,
            Some(&account),
            namespace,
            &rules,
            "Restore the chart's roles and bindings, for example with `helm upgrade`. After a manual edit, Helm 4 needs `--force-conflicts`.",
        )
    };
    namespaces.into_iter().map(check).collect()
}

fn review(
    snapshot: &Snapshot,
    subject: String,
    account: Option<&Key>,
    namespace: &str,
    rules: &[PermissionRule],
    remedy: &str,
) -> Link {
    let mut asked = std::collections::BTreeMap::new();
    for &(group, resources, verbs) in rules {
        for (&resource, &verb) in resources
            .iter()
            .flat_map(|resource| verbs.iter().map(move |verb| (resource, verb)))
        {
            let query = Query::Permission {
                account: account.cloned(),
                verb,
                group,
                resource,
                namespace: namespace.to_owned(),
            };
            asked.insert((resource, verb), snapshot.ask(query));
        }
    }
    if let Some(gap) = asked.values().find_map(|reply| reply.as_ref().err()) {
        return Link::unknown(subject, gap);
    }
    let denied = asked
        .iter()
        .filter(|(_, reply)| reply.as_ref().is_ok_and(|allowed| **allowed != true));
    let denied: Vec<_> = denied
        .map(|((resource, verb), _)| format!("{verb} {resource}"))
        .collect();
    match denied.is_empty() {
        true => Link::ok(
            subject,
            format!("all {} needed permissions are granted", asked.len()),
        ),
        false => Link::broken(
            subject,
            "Forbidden",
            format!("not allowed: {}", denied.join(", ")),
        )
        .with_remedy(remedy),
    }
}
