//! The environment of Tyk's container. The settings that every Tyk should have come from `tyk_settings`. Pure.

use serde_json::{Value, json};

use super::{
    cache,
    credentials::REDIS_KEY,
    metadata::{Names, REDIS_PORT},
    telemetry,
};
use crate::{
    data_plane::{
        managed::{AUTH_KEY, CONTROL_PORT, MAIN_PORT},
        tyk_settings::{SEARCH_VARIABLE, SettingNeed, TYK_SETTINGS, join_search_domains},
    },
    verdict::ManagedPlane,
};

pub(super) const APPS_PATH: &str = "/var/lib/tyk/apps";
/// Where the ConfigMap with further CAs is mounted.
pub(super) const AUTHORITIES_PATH: &str = "/etc/tyk-ca";

/// Every unprivileged port may get a listener later.
const PORT_WHITELIST: &str =
    r#"{"http":{"ranges":[{"from":1024,"to":65535}]},"https":{"ranges":[{"from":1024,"to":65535}]}}"#;

/// Go's default suites of TLS 1.2, which all have forward secrecy. Tyk's build adds 3DES and the key exchange by RSA to them.
const CIPHERS: &str = "\
    TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,\
    TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,\
    TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,\
    TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA,TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA,\
    TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA,TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA";

/// The settings that replace the configuration file of Tyk's image, without the prefix `TYK_GW_`.
const BASE_SETTINGS: [(&str, &str); 9] = [
    ("APPPATH", APPS_PATH),
    ("TEMPLATEPATH", "/opt/tyk-gateway/templates"),
    ("PIDFILELOCATION", "/tmp/tyk.pid"),
    ("PORTWHITELIST", PORT_WHITELIST),
    ("HTTPSERVEROPTIONS_MINVERSION", "771"),
    ("HTTPSERVEROPTIONS_CIPHERS", CIPHERS),
    ("HASHKEYS", "true"),
    ("MAXIDLECONNSPERHOST", "500"),
    ("STORAGE_TYPE", "redis"),
];

/// Variables of the context, each with the default that Tyk would prefer to it.
const DISPLACING: [(&str, &str); 3] = [
    ("TYK_GW_POLICIES_POLICYRECORDNAME", "TYK_GW_POLICIES_POLICYPATH"),
    (
        "TYK_GW_ENABLEREDISROLLINGLIMITER",
        "TYK_GW_ENABLEFIXEDWINDOWRATELIMITER",
    ),
    (
        "TYK_GW_ENABLESENTINELRATELIMITER",
        "TYK_GW_ENABLEFIXEDWINDOWRATELIMITER",
    ),
];

pub(super) fn refer_to_secret(variable: &str, names: &Names, key: &str) -> Value {
    json!({"name": variable, "valueFrom": {"secretKeyRef": {"name": names.tyk.name, "key": key}}})
}

fn set(name: &str, value: impl ToString) -> Value {
    json!({"name": format!("TYK_GW_{name}"), "value": value.to_string()})
}

/// Whether Tyk keeps its connections to backends without limit, because of an h2c backend and not by the context's choice.
pub(super) fn keeps_connections(plane: &ManagedPlane) -> bool {
    let choices = ["TYK_GW_MAXCONNTIME", "TYK_GW_PROXYCLOSECONNECTIONS"];
    plane.has_h2c_backend && !(plane.settings.env.iter()).any(|(name, _)| choices.contains(&name.as_str()))
}

/// Lists Tyk's variables. Those of the context come last, and replace a default of the same name or purpose.
pub(super) fn list_variables(
    names: &Names,
    plane: &ManagedPlane,
    search_domain: Option<&str>,
    has_cache: bool,
) -> Vec<Value> {
    let settings = &*plane.settings;
    let mut variables = vec![
        set("LISTENPORT", MAIN_PORT),
        set("CONTROLAPIPORT", CONTROL_PORT),
        refer_to_secret("TYK_GW_SECRET", names, AUTH_KEY),
        // Tyk copies each upload several times. Go then frees the copies before the container reaches its limit.
        json!({"name": "GOMEMLIMIT", "valueFrom": {"resourceFieldRef": {"resource": "limits.memory"}}}),
    ];
    variables.extend(BASE_SETTINGS.map(|(name, value)| set(name, value)));
    let has_ability = |field: &str| match field {
        "http2" => plane.serves_grpc,
        "javascript" => settings.runs_scripts,
        _ => true,
    };
    let listed = TYK_SETTINGS
        .iter()
        .filter(|setting| setting.is_wanted(has_ability))
        .filter(|setting| !(plane.has_h2c_backend && setting.need == SettingNeed::AdvisedWithoutH2c));
    variables.extend(listed.map(|setting| json!({"name": setting.variable, "value": setting.value})));
    variables.extend(
        settings
            .logs_requests
            .map(|is_on| set("ACCESSLOGS_ENABLED", is_on)),
    );
    let of_telemetry = telemetry::list_variables(&settings.telemetry, names).into_iter();
    variables.extend(of_telemetry.map(|(name, value)| json!({"name": name, "value": value})));
    variables.extend(telemetry::list_credential_variables(&settings.telemetry));
    let domains = search_domain.map(|domain| join_search_domains(&names.tyk.namespace, domain));
    variables.extend(domains.map(|domains| json!({"name": SEARCH_VARIABLE, "value": domains})));
    let max_bytes = settings.max_request_bytes;
    variables.extend(max_bytes.map(|bytes| set("HTTPSERVEROPTIONS_MAXREQUESTBODYSIZE", bytes)));
    let proxies = plane.address_source.count_proxies();
    variables.extend(proxies.map(|count| set("HTTPSERVEROPTIONS_XFFDEPTH", count)));
    if settings.authorities.is_some() {
        variables
            .push(json!({"name": "SSL_CERT_DIR", "value": format!("{AUTHORITIES_PATH}:/etc/ssl/certs")}));
    }
    if settings.redis_secret.is_none() {
        // The first search domain completes this name. A name that ends in `.svc` would wait for the outer DNS server.
        let address = format!("{}:{REDIS_PORT}", names.redis);
        variables.push(set("STORAGE_ADDRS", address));
        variables.push(refer_to_secret("TYK_GW_STORAGE_PASSWORD", names, REDIS_KEY));
    }
    if has_cache {
        variables.push(set("ENABLESEPERATECACHESTORE", true));
        variables.push(set("CACHESTORAGE_TYPE", "redis"));
        variables.push(set("CACHESTORAGE_ADDRS", cache::SOCKET));
        // Each connection may hold an answer that is on its way.
        variables.push(set("CACHESTORAGE_MAXACTIVE", 16));
    }
    variables.retain(|default| {
        let name = default.get("name").and_then(Value::as_str).unwrap_or_default();
        !settings
            .env
            .iter()
            .any(|(given, _)| given == name || DISPLACING.contains(&(given.as_str(), name)))
    });
    variables.extend(settings.env.iter().map(|(_, variable)| variable.clone()));
    variables
}
