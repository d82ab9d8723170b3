//! Checks that each Garage and each Tyk accepts its credential. Pure.

use routewright_tyk::objects::Key;
use serde_json::Value;

use super::{listed_settings::parse_version, tyk_settings::check_settings};
use crate::cli::{
    diagnosis::{
        conditions::{explain_conditions, is_unreported},
        find_class_context, is_managed,
        link::{Health, Link},
        remedies::{CONNECTION, add_step},
        report_unknown_settings,
    },
    snapshot::{Fields, Gap, Query, Snapshot, kinds},
};

/// Bounds the requests and the output.
const MAX_OBJECTS: u32 = 50;
const OLDEST_TYK: (u32, u32) = (5, 13);

/// Checks the GarageClusters of `namespace`, or of all if it is empty. A tenant chooses the URL and the Secret of a
/// GarageCluster, so the user's rights read a token only in the `trusted` namespace.
pub(super) fn check_garage(
    snapshot: &Snapshot,
    namespace: &str,
    trusted: Option<&str>,
    allows_probes: bool,
) -> Vec<Link> {
    let clusters = match snapshot.select(kinds::GARAGE_CLUSTER, namespace, ("", ""), Some(MAX_OBJECTS)) {
        Ok(clusters) => clusters,
        Err(Gap::NotServed) => return Vec::new(),
        Err(gap) => return vec![Link::unknown("GarageClusters", gap)],
    };
    let check = |cluster: &Value| match cluster.items("status.conditions") {
        // The operator asks every minute, and from the network that counts.
        conditions @ [_, ..] => {
            explain_conditions(&cluster.title(), kinds::GARAGE_CLUSTER.name, cluster, conditions)
        }
        [] if !allows_probes || cluster.text("spec.connectTo.adminApiEndpoint").is_empty() => {
            vec![Link::unknown(cluster.title(), "it has no conditions")]
        }
        [] if trusted != Some(cluster.text("metadata.namespace")) => {
            let remedy = format!(
                "If you trust its spec.connectTo, add --namespace {}. The command then reads the Secret with your permissions and sends the token to that URL.",
                cluster.text("metadata.namespace")
            );
            let why = "it has no conditions, and you did not name its namespace";
            vec![Link::unknown(cluster.title(), why).with_remedy(remedy)]
        }
        [] => vec![match snapshot.ask(Query::Garage(cluster.to_string())) {
            Ok(message) => Link::ok(cluster.title(), message.as_str().unwrap_or_default()),
            Err(gap) => explain_gap(cluster.title(), gap, kinds::GARAGE_CLUSTER.name, cluster),
        }],
    };
    clusters.iter().flat_map(check).collect()
}

fn explain_gap(subject: String, gap: Gap, table: &str, object: &Value) -> Link {
    match gap {
        Gap::Refused { reason, message } => add_step(Link::broken(subject, reason, message), table, object),
        gap => Link::unknown(subject, format!("from this machine: {gap}")),
    }
}

pub(super) fn check_tyk(snapshot: &Snapshot, allows_probes: bool) -> Vec<Link> {
    let classes = match snapshot.select(kinds::GATEWAY_CLASS, "", ("", ""), Some(MAX_OBJECTS)) {
        Ok(classes) => classes,
        Err(Gap::NotServed) => return Vec::new(),
        Err(gap) => return vec![Link::unknown("GatewayClasses", gap)],
    };
    let mut links = Vec::new();
    for (class, context) in classes
        .iter()
        .filter_map(|class| Some((class, find_class_context(class)?)))
    {
        if !class.at("metadata.deletionTimestamp").is_null() {
            let link = Link::warning(class.title(), "Deleting", "the class goes with its last Gateway");
            links.push(link.with_remedy(
                "Leave its finalizer while you need the Gateways. Create the class again once it is gone.",
            ));
        }
        let conditions = class.items("status.conditions");
        if !is_unreported(conditions) {
            let found = explain_conditions(&class.title(), kinds::GATEWAY_CLASS.name, class, conditions);
            let is_broken = found.iter().any(|link| link.state == Health::Broken);
            links.extend(found);
            if is_broken {
                continue;
            }
        }
        let subject = format!("Tyk of OperatorContext {context}");
        if is_managed(snapshot, &context) {
            links.push(Link::ok(subject, "managed; each Gateway reports its own"));
            links.extend(
                snapshot
                    .get(kinds::CONTEXT, &context)
                    .ok()
                    .and_then(report_unknown_settings),
            );
            continue;
        }
        let reply = allows_probes.then(|| {
            snapshot.ask(Query::Tyk {
                context: context.clone(),
                recorded: String::new(),
            })
        });
        let (mut url, mut version) = ("", "");
        match reply {
            Some(Ok(reply)) => {
                if *reply.at("isDashboard") != true {
                    (url, version) = (reply.text("url"), reply.text("version"));
                }
                links.push(Link::ok(
                    subject,
                    format!("{} accepts the credential", reply.text("url")),
                ));
                let spec = snapshot
                    .get(kinds::CONTEXT, &context)
                    .map(|object| object.at("spec"));
                links.extend(check_tyk_version(
                    &context,
                    spec.unwrap_or_default(),
                    reply.text("version"),
                ));
            }
            Some(Err(gap)) => links.push(explain_gap(subject, gap, CONNECTION, class)),
            None => {}
        }
        // Several classes can share their gateways.
        let mut settings = check_settings(snapshot, &context, url, version);
        settings.retain(|link| !links.contains(link));
        links.extend(settings);
    }
    links
}

fn check_tyk_version(context: &Key, spec: &Value, version: &str) -> Option<Link> {
    let found = parse_version(version)?;
    let subject = format!("Version of the Tyk of {context}");
    if found <= OLDEST_TYK && *spec.at("gateway.embedCertificates") == true {
        let message = format!(
            "with spec.gateway.embedCertificates, {version} fails every handshake and logs the private key"
        );
        return Some(
            Link::broken(subject, "TooOld", message)
                .with_remedy("Remove the field or upgrade Tyk to 5.14, and replace the keys."),
        );
    }
    Some(match found >= OLDEST_TYK {
        true if found == OLDEST_TYK => Link::ok(
            subject,
            format!("{version}; timeouts, mirrors, scopes and client certificates need 5.14"),
        ),
        true => Link::ok(subject, version),
        false => Link::warning(
            subject,
            "TooOld",
            format!("{version} answers 403 in place of 404 for a method that no rule matches"),
        )
        .with_remedy(format!(
            "Upgrade Tyk to {}.{} or newer.",
            OLDEST_TYK.0, OLDEST_TYK.1
        )),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_is_judged_by_what_routes_need() {
        let link = check_tyk_version(&Key::new("tyk", "tyk"), &Value::Null, "v5.13.1");
        assert_eq!(
            link,
            Some(Link::ok(
                "Version of the Tyk of tyk/tyk",
                "v5.13.1; timeouts, mirrors, scopes and client certificates need 5.14"
            ))
        );
        let judge = |spec: &Value, version| {
            check_tyk_version(&Key::new("tyk", "tyk"), spec, version).map(|link| link.state)
        };
        assert_eq!(
            ["v5.8.1", "5.14.0", ""].map(|version| judge(&Value::Null, version)),
            [Some(Health::Warning), Some(Health::Ok), None]
        );
        let embedding = serde_json::json!({"gateway": {"embedCertificates": true}});
        assert_eq!(
            ["v5.13.1", "5.14.0"].map(|version| judge(&embedding, version)),
            [Some(Health::Broken), Some(Health::Ok)]
        );
    }
}
