//! Checks that each Garage and each Tyk accepts its credential, and the settings of Tyk that routes depend on. Pure.

use routewright_tyk::objects::Key;
use serde_json::Value;

use crate::cli::{
    diagnosis::{
        conditions::{explain_conditions, is_unreported},
        find_class_context,
        link::{Health, Link},
        operator::{find_variable, format_selector, is_true},
        remedies::{CONNECTION, add_step},
    },
    snapshot::{Fields, Gap, Query, Snapshot, kinds, parse_service_url},
};

/// Bounds the requests and the output.
const MAX_OBJECTS: u32 = 50;
const OLDEST_TYK: (u32, u32) = (5, 13);

/// Each setting that must be true, its variable, and the consequence if it is not.
const TYK_SETTINGS: [(&str, &str, &str); 2] = [
    (
        "enable_custom_domains",
        "TYK_GW_ENABLECUSTOMDOMAINS",
        "Tyk ignores the hostnames of routes",
    ),
    (
        "enable_strict_routes",
        "TYK_GW_HTTPSERVEROPTIONS_ENABLESTRICTROUTES",
        "the path /orders also matches /orders-archive",
    ),
];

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
        let reply = allows_probes.then(|| {
            snapshot.ask(Query::Tyk {
                context: context.clone(),
                recorded: String::new(),
            })
        });
        let mut url = "";
        match reply {
            Some(Ok(reply)) => {
                url = if *reply.at("isDashboard") == true {
                    ""
                } else {
                    reply.text("url")
                };
                links.push(Link::ok(
                    subject,
                    format!("{} accepts the credential", reply.text("url")),
                ));
                links.extend(check_tyk_version(&context, reply.text("version")));
            }
            Some(Err(gap)) => links.push(explain_gap(subject, gap, CONNECTION, class)),
            None => {}
        }
        // Several classes can share their gateways.
        let mut settings = check_settings(snapshot, &context, url);
        settings.retain(|link| !links.contains(link));
        links.extend(settings);
    }
    links
}

fn check_tyk_version(context: &Key, version: &str) -> Option<Link> {
    let mut numbers = version.trim_start_matches('v').split('.').map(str::parse::<u32>);
    let found = (numbers.next()?.ok()?, numbers.next()?.ok()?);
    let subject = format!("Version of the Tyk of {context}");
    Some(match found >= OLDEST_TYK {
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

/// Reads the environment of a gateway's Pod, because Tyk's API does not show its settings by default. `gateway_url` is the
/// URL of an open-source gateway, or empty.
fn check_settings(snapshot: &Snapshot, context: &Key, gateway_url: &str) -> Vec<Link> {
    let plane = snapshot
        .get(kinds::CONTEXT, context)
        .map(|found| found.at("spec.dataPlane.serviceRef").target(&context.namespace));
    let service = plane
        .ok()
        .filter(|key| !key.name.is_empty())
        .or(parse_service_url(gateway_url).map(|(key, _)| key));
    let unknown = |why: String| vec![Link::unknown(format!("Settings of the Tyk of {context}"), why)];
    let Some(service) = service else {
        return unknown("the context names no Service of the gateways".to_owned());
    };
    let pods = snapshot.get(kinds::SERVICE, &service).and_then(|found| {
        match format_selector(found.at("spec.selector")) {
            selector if selector.is_empty() => Ok(&[][..]),
            selector => snapshot.select(
                kinds::POD,
                &service.namespace,
                (&selector, "status.phase=Running"),
                Some(MAX_OBJECTS),
            ),
        }
    });
    let (pod, replicas) = match pods {
        Ok(pods @ [pod, ..]) => (pod, pods.len()),
        Ok([]) => return unknown(format!("Service {service} selects no running Pod")),
        Err(gap) => return unknown(format!("Service {service}: {gap}")),
    };
    let mut links = judge_settings(pod, &service);
    if replicas > 1 && !gateway_url.is_empty() {
        let message = format!("{replicas} open-source gateways run, and each write reaches only one");
        let link = Link::warning(format!("Service {service}"), "SeveralReplicas", message);
        links.push(link.with_remedy("Mount one shared volume at app_path, or run one replica."));
    }
    links
}

fn judge_settings(pod: &Value, service: &Key) -> Vec<Link> {
    let judge = |(setting, variable, consequence): (&str, &str, &str)| {
        let subject = format!("{setting} of {service}");
        match pod
            .items("spec.containers")
            .iter()
            .find_map(|container| find_variable(container, variable))
        {
            Some(value) if is_true(value) => Link::ok(subject, "true"),
            Some(_) => Link::broken(subject, "SettingDisabled", consequence)
                .with_remedy(format!("Set {variable}=true on the Tyk gateway.")),
            None => Link::unknown(subject, format!("the Pod does not set {variable}")).with_remedy(format!(
                "Check that Tyk's configuration file sets it to true. Otherwise {consequence}."
            )),
        }
    };
    TYK_SETTINGS.into_iter().map(judge).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_setting_is_judged_only_where_the_environment_shows_it() {
        for (value, state) in [
            (json!("true"), Health::Ok),
            (json!("false"), Health::Broken),
            (Value::Null, Health::Unknown),
        ] {
            let pod =
                json!({"spec": {"containers": [{"env": [{"name": TYK_SETTINGS[0].1, "value": value}]}]}});
            assert_eq!(
                judge_settings(&pod, &Key::new("tyk", "gateway"))[0].state,
                state,
                "{value}"
            );
        }
        let state = |version| check_tyk_version(&Key::new("tyk", "tyk"), version).map(|link| link.state);
        assert_eq!(
            ["v5.8.1", "5.14.0", ""].map(state),
            [Some(Health::Warning), Some(Health::Ok), None]
        );
    }
}
