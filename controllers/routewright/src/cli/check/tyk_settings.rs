//! Checks the settings of Tyk's gateways that routes depend on. Pure.

use routewright_tyk::objects::Key;
use serde_json::Value;

use super::{
    listed_settings::{INSPECTION, InspectedTyk, parse_version, read_image_version, read_variable},
    name_lookup::{judge_ndots, judge_search_domains},
};
use crate::cli::{
    diagnosis::{
        link::Link,
        operator::{find_variable, format_selector, is_true},
    },
    snapshot::{Fields, Query, Snapshot, kinds, parse_service_url},
};

/// Bounds the answer of the API server.
const MAX_PODS: u32 = 50;

/// Reads the configuration of an open-source gateway that shows it, or else the environment of a gateway's Pod.
/// `gateway_url` and `version` are those of an open-source gateway that accepts the credential, or empty.
pub(super) fn check_settings(
    snapshot: &Snapshot,
    context: &Key,
    gateway_url: &str,
    version: &str,
) -> Vec<Link> {
    let spec = snapshot
        .get(kinds::CONTEXT, context)
        .map_or(&Value::Null, |found| found.at("spec"));
    let service = Some(spec.at("dataPlane.serviceRef").target(&context.namespace))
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
                Some(MAX_PODS),
            ),
        }
    });
    let (pod, pods) = match pods {
        Ok(pods @ [pod, ..]) => (pod, pods),
        Ok([]) => return unknown(format!("Service {service} selects no running Pod")),
        Err(gap) => return unknown(format!("Service {service}: {gap}")),
    };
    let is_open_source = !gateway_url.is_empty();
    // Without the variable, a route may serve the path of the configuration, and its backend would get the credential.
    let is_shown = is_open_source
        && pods
            .iter()
            .all(|pod| read_variable(pod, INSPECTION).is_some_and(is_true));
    let (configuration, mut links) =
        match is_shown.then(|| snapshot.ask(Query::TykConfiguration(context.clone()))) {
            Some(Ok(configuration)) => (configuration, Vec::new()),
            Some(Err(gap)) => (&Value::Null, unknown(format!("from this machine: {gap}"))),
            None => (&Value::Null, Vec::new()),
        };
    let tyk = InspectedTyk {
        service: &service,
        configuration,
        pod,
        declared: spec.at("gateway"),
        is_open_source,
        version: parse_version(version).or_else(|| read_image_version(pod)),
    };
    links.extend(tyk.check_listed());
    links.extend([judge_ndots(pod, &service), judge_search_domains(pod, &service)]);
    links.extend(judge_configuration(
        configuration,
        spec.at("gateway.hopPort").as_u64(),
        &service,
    ));
    if *spec.at("gateway.noDefaultCertificate") == true {
        links.extend(find_default_certificate(configuration, pod, &service));
    }
    if pods.len() > 1 && is_open_source {
        links.extend(judge_replicas(
            spec.at("gateway"),
            gateway_url,
            &service,
            pods.len(),
        ));
    }
    links
}

/// Finds a certificate that the context denies. With it, Tyk completes handshakes while no API demands a client certificate.
fn find_default_certificate(configuration: &Value, pod: &Value, service: &Key) -> Option<Link> {
    let settings = [
        ("certificates", "TYK_GW_HTTPSERVEROPTIONS_CERTIFICATES"),
        ("ssl_certificates", "TYK_GW_HTTPSERVEROPTIONS_SSLCERTIFICATES"),
    ];
    let (setting, variable) = settings.into_iter().find(|(setting, variable)| {
        let mut values = pod
            .items("spec.containers")
            .iter()
            .filter_map(|one| find_variable(one, variable));
        !configuration.at("http_server_options").items(setting).is_empty()
            || values.any(|value| !matches!(value, "" | "[]"))
    })?;
    let message = "the context declares noDefaultCertificate, so clients without a certificate may pass";
    let link = Link::broken(format!("{setting} of {service}"), "SettingEnabled", message);
    Some(link.with_remedy(format!(
        "Remove {variable} or http_server_options.{setting} from the Tyk gateway."
    )))
}

/// Warns if the operator cannot find several open-source gateways, or cannot keep a new one out of traffic.
fn judge_replicas(gateway: &Value, url: &str, service: &Key, count: usize) -> Option<Link> {
    let subject = format!("Service {service}");
    if gateway.at("controlServiceRef").is_null() && parse_service_url(url).is_none() {
        let message = format!(
            "{count} open-source gateways run, and each write reaches only one unless the url names their Service"
        );
        let link = Link::warning(subject, "SeveralReplicas", message);
        return Some(
            link.with_remedy("Name their Service in spec.gateway.controlServiceRef of the OperatorContext."),
        );
    }
    (*gateway.at("readinessMarker") != true).then(|| {
        Link::warning(
            subject,
            "NoReadinessMarker",
            "a new Pod gets traffic before it has the routes",
        )
        .with_remedy(
            "Set spec.gateway.readinessMarker in the OperatorContext, and give the Pods the marker's probe.",
        )
    })
}

/// Names the other settings that a gateway's configuration shows to be wrong.
fn judge_configuration(configuration: &Value, hop_port: Option<u64>, service: &Key) -> Vec<Link> {
    let subject = |setting: &str| format!("{setting} of {service}");
    let mut links = Vec::new();
    if *configuration.at("use_db_app_configs") == true {
        let message = "the gateway takes its APIs from a Dashboard, and refuses writes";
        let link = Link::broken(subject("use_db_app_configs"), "SettingEnabled", message);
        links.push(link.with_remedy("Connect the OperatorContext to the Dashboard, with mode: pro."));
    }
    if let Some(port) = hop_port.filter(|port| is_port_refused(configuration, *port)) {
        let message = format!("Tyk does not open port {port}, the hopPort of the context");
        let link = Link::broken(subject("ports_whitelist"), "SettingMissing", message);
        links.push(link.with_remedy(format!(
            "Add {port} to ports_whitelist.http.ports of the Tyk gateway."
        )));
    }
    let port = configuration.at("control_api_port");
    if *port == 0 || (port.is_number() && port == configuration.at("listen_port")) {
        let message = "every client of the routes reaches the gateway's API";
        let link = Link::warning(subject("control_api_port"), "SettingMissing", message);
        links.push(
            link.with_remedy(
                "Set TYK_GW_CONTROLAPIPORT to a port of its own, and use it in the context's url.",
            ),
        );
    }
    if *configuration.at("security.private_certificate_encoding_secret") == "" {
        let message = "a change of the gateway's secret makes the keys of all stored certificates unreadable";
        let link = Link::warning(
            subject("private_certificate_encoding_secret"),
            "SettingMissing",
            message,
        );
        links.push(link.with_remedy(
            "Set TYK_GW_SECURITY_PRIVATECERTIFICATEENCODINGSECRET to the gateway's present secret.",
        ));
    }
    links
}

fn is_port_refused(configuration: &Value, port: u64) -> bool {
    let allowed = configuration.at("ports_whitelist.http");
    let covers = |range: &Value| (range.at("from").as_u64()..=range.at("to").as_u64()).contains(&Some(port));
    *configuration.at("disable_ports_whitelist") == false
        && !allowed.items("ports").iter().any(|one| *one == port)
        && !allowed.items("ranges").iter().any(covers)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn replicas_behind_an_external_url_need_the_name_of_their_service() {
        let judge = |gateway| judge_replicas(&gateway, "https://tyk.example.com", &Key::new("tyk", "gw"), 2);
        assert_eq!(judge(json!({})).unwrap().reason, "SeveralReplicas");
        assert!(judge(json!({"controlServiceRef": {"name": "gw"}, "readinessMarker": true})).is_none());
    }

    #[test]
    fn a_port_is_refused_only_by_a_whitelist_that_lacks_it() {
        let allowed = json!({"http": {"ports": [80], "ranges": [{"from": 9000, "to": 9001}]}});
        let mut configuration = json!({"disable_ports_whitelist": false, "ports_whitelist": allowed});
        let refused = [80, 8999, 9000, 9001, 9002].map(|port| is_port_refused(&configuration, port));
        assert_eq!(refused, [false, true, false, false, true]);
        configuration["disable_ports_whitelist"] = json!(true);
        assert!(!is_port_refused(&configuration, 1) && !is_port_refused(&Value::Null, 1));
    }
}
