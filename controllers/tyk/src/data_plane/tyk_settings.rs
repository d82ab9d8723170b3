//! The settings that Routewright wants of a Tyk Gateway. The managed Pod, `routewright check`, the sample values and the manual
//! follow this list. Ports, folders and credentials of one installation do not belong here.

/// A setting of Tyk's configuration.
#[derive(Clone, Copy, Debug)]
pub struct TykSetting {
    /// The path in Tyk's configuration file.
    pub path: &'static str,
    /// The environment variable, which overrides the file.
    pub variable: &'static str,
    /// The value that Routewright ships.
    pub value: &'static str,
    /// The values that serve as well.
    pub accepts: AcceptedValues,
    /// The installations that need the setting.
    pub need: SettingNeed,
    /// The field of `spec.gateway` with which a context promises the setting.
    pub declared_by: Option<&'static str>,
    /// Whether Tyk's chart `tyk-oss` gives an accepted value by default.
    pub is_in_chart: bool,
    /// The effect of another value, as a clause.
    pub consequence: &'static str,
}

/// The values of a setting that avoid its consequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcceptedValues {
    /// A spelling of true.
    True,
    /// A spelling of false, or no value.
    False,
    /// A number of seconds above this default of Tyk.
    SecondsAbove(u16),
    /// A number of seconds above zero.
    AnySeconds,
    /// One of these words.
    OneOf(&'static [&'static str]),
    /// The path of a folder.
    Folder,
}

/// The installations that need a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettingNeed {
    /// Routes do not work without the setting.
    Required,
    /// The same from this major and minor version of Tyk on. Older versions ignore the setting.
    RequiredFrom(u32, u32),
    /// Some applications or definitions fail without the setting.
    Advised,
    /// The same, but a Dashboard makes the setting needless.
    AdvisedForOpenSource,
    /// Advised, unless a backend speaks HTTP/2 without TLS: see [`H2C_CAVEAT`].
    AdvisedWithoutH2c,
    /// Only a context that declares the setting needs it.
    Declared,
}

/// The exception of [`SettingNeed::AdvisedWithoutH2c`], as a sentence.
pub const H2C_CAVEAT: &str = "Leave it out if a backend speaks HTTP/2 without TLS: Tyk never closes the old connections to such a backend.";

/// The resolver of Tyk tries a name with at least this many dots before the search domains. With more, a wildcard record in the
/// node's domain answers for `login.example.com`. With fewer, `web.shop` goes to the public domain of that name.
pub const NDOTS: u8 = 2;

/// The variable that replaces the search domains of a Pod, and so removes those of its node. A wildcard record there would answer
/// for `example.com` and for every name that does not exist. With the variable, Go leaves lookups to the C library, which reads it.
pub const SEARCH_VARIABLE: &str = "LOCALDOMAIN";

/// Returns the value of [`SEARCH_VARIABLE`] that keeps the cluster's own search domains.
pub fn join_search_domains(namespace: &str, cluster_domain: &str) -> String {
    format!("{namespace}.svc.{cluster_domain} svc.{cluster_domain} {cluster_domain}")
}

/// The folder of a managed Pod in which Tyk stores policies.
pub(crate) const POLICIES_PATH: &str = "/var/lib/tyk/policies";

const fn switch(path: &'static str, variable: &'static str, consequence: &'static str) -> TykSetting {
    TykSetting {
        path,
        variable,
        value: "true",
        accepts: AcceptedValues::True,
        need: SettingNeed::Advised,
        declared_by: None,
        is_in_chart: false,
        consequence,
    }
}

impl TykSetting {
    const fn with_value(mut self, value: &'static str, accepts: AcceptedValues) -> Self {
        self.value = value;
        self.accepts = accepts;
        self
    }

    const fn with_need(mut self, need: SettingNeed) -> Self {
        self.need = need;
        self
    }

    const fn with_field(mut self, field: &'static str) -> Self {
        self.declared_by = Some(field);
        self
    }

    const fn only_if_declared(self, field: &'static str) -> Self {
        self.with_field(field).with_need(SettingNeed::Declared)
    }

    const fn in_chart(mut self) -> Self {
        self.is_in_chart = true;
        self
    }

    /// Whether a gateway should have the setting, if its context declares the fields for which `declares` holds.
    pub fn is_wanted(&self, declares: impl Fn(&str) -> bool) -> bool {
        self.need != SettingNeed::Declared || self.declared_by.is_some_and(declares)
    }
}

/// Tyk has no value for an unlimited time.
const ONE_HOUR: &str = "3600";

/// All settings, in the order of the manual.
///
/// `skip_target_path_escaping` is left out on purpose: Tyk then fails to strip a listen path that a client spells with escapes.
pub const TYK_SETTINGS: &[TykSetting] = &[
    switch(
        "enable_custom_domains",
        "TYK_GW_ENABLECUSTOMDOMAINS",
        "Tyk ignores the hostnames of routes",
    )
    .with_need(SettingNeed::Required)
    .in_chart(),
    switch(
        "http_server_options.enable_strict_routes",
        "TYK_GW_HTTPSERVEROPTIONS_ENABLESTRICTROUTES",
        "the path /orders also matches /orders-archive",
    )
    .with_need(SettingNeed::Required)
    .in_chart(),
    // Older versions always strip the listen path from a rewritten URL, and no target means the same with and without that
    // if the client chooses a part of it.
    switch(
        "apply_strip_listen_path_to_url_rewrite",
        "TYK_GW_APPLYSTRIPLISTENPATHTOURLREWRITE",
        "a rewrite of /orders to /new reaches the backend as /orders/new",
    )
    .with_need(SettingNeed::RequiredFrom(5, 16)),
    switch(
        "http_server_options.enable_path_prefix_matching",
        "TYK_GW_HTTPSERVEROPTIONS_ENABLEPATHPREFIXMATCHING",
        "a definition's ignoreAuthentication on /public also opens /admin/public",
    )
    .in_chart(),
    switch(
        "http_server_options.enable_path_suffix_matching",
        "TYK_GW_HTTPSERVEROPTIONS_ENABLEPATHSUFFIXMATCHING",
        "a definition's ignoreAuthentication on /public also opens /publicity",
    )
    .in_chart(),
    switch(
        "http_server_options.skip_url_cleaning",
        "TYK_GW_HTTPSERVEROPTIONS_SKIPURLCLEANING",
        "a request for /public/../private can avoid the authentication of /private",
    )
    .with_value("false", AcceptedValues::False)
    .in_chart(),
    switch(
        "proxy_default_timeout",
        "TYK_GW_PROXYDEFAULTTIMEOUT",
        "an answer that begins after 30 s gets 504, whatever the route's timeout",
    )
    .with_value(ONE_HOUR, AcceptedValues::SecondsAbove(30)),
    switch(
        "http_server_options.read_timeout",
        "TYK_GW_HTTPSERVEROPTIONS_READTIMEOUT",
        "uploads and gRPC streams end after two minutes",
    )
    .with_value(ONE_HOUR, AcceptedValues::SecondsAbove(120)),
    switch(
        "http_server_options.write_timeout",
        "TYK_GW_HTTPSERVEROPTIONS_WRITETIMEOUT",
        "downloads and streams end after two minutes",
    )
    .with_value(ONE_HOUR, AcceptedValues::SecondsAbove(120)),
    // kube-proxy chooses a Pod only for a new connection.
    switch(
        "max_conn_time",
        "TYK_GW_MAXCONNTIME",
        "steady traffic stays on the same Pods of a Service, even on an unready one",
    )
    .with_value("5", AcceptedValues::AnySeconds)
    .with_need(SettingNeed::AdvisedWithoutH2c),
    switch(
        "http_server_options.enable_http2",
        "TYK_GW_HTTPSERVEROPTIONS_ENABLEHTTP2",
        "HTTPS listeners offer no HTTP/2, and refuse gRPC clients",
    )
    .with_field("http2"),
    switch(
        "proxy_enable_http2",
        "TYK_GW_PROXYENABLEHTTP2",
        "gRPC calls fail at backends with TLS",
    )
    .only_if_declared("http2"),
    switch(
        "http_server_options.enable_websockets",
        "TYK_GW_HTTPSERVEROPTIONS_ENABLEWEBSOCKETS",
        "Tyk drops the upgrade to a WebSocket",
    )
    .only_if_declared("websockets")
    .in_chart(),
    switch(
        "ignore_canonical_mime_header_key",
        "TYK_GW_IGNORECANONICALMIMEHEADERKEY",
        "`add` in a header modifier replaces the header",
    )
    .only_if_declared("rawHeaderNames"),
    switch("enable_jsvm", "TYK_GW_ENABLEJSVM", "redirects answer 500").only_if_declared("javascript"),
    // A key names its own function, so older keys stay valid.
    switch(
        "hash_key_function",
        "TYK_GW_HASHKEYFUNCTION",
        "Tyk compares only 32 bits of a hashed key; after the change, replace the older keys",
    )
    .with_value(
        "sha256",
        AcceptedValues::OneOf(&["sha256", "murmur128", "murmur64"]),
    )
    .in_chart(),
    switch(
        "enable_fixed_window_rate_limiter",
        "TYK_GW_ENABLEFIXEDWINDOWRATELIMITER",
        "several Pods can reject nearly all requests of a client that exceeds its rate",
    ),
    switch(
        "local_session_cache.disable_cached_session_state",
        "TYK_GW_LOCALSESSIONCACHE_DISABLECACHESESSIONSTATE",
        "on Tyk 5.14, one request brings back a deleted key that has a quota",
    ),
    // This selects a client that closes idle connections. It uses a proxy only if the environment names one.
    switch(
        "external_services.oauth.proxy.enabled",
        "TYK_GW_EXTERNALSERVICES_OAUTH_PROXY_ENABLED",
        "each fetch of the keys for JWTs leaves a connection open",
    ),
    switch(
        "jwks.cache.timeout",
        "TYK_GW_JWKS_CACHE_TIMEOUT",
        "Tyk drops the keys for JWTs after 240 s, whatever jwksCacheSeconds says",
    )
    .with_value("86400", AcceptedValues::SecondsAbove(240)),
    switch(
        "policies.policy_path",
        "TYK_GW_POLICIES_POLICYPATH",
        "Tyk's API stores no policy, and a valid JWT without its policy gets 500",
    )
    .with_value(POLICIES_PATH, AcceptedValues::Folder)
    .with_need(SettingNeed::AdvisedForOpenSource)
    .in_chart(),
    switch(
        "enable_hashed_keys_listing",
        "TYK_GW_ENABLEHASHEDKEYSLISTING",
        "you cannot list hashed keys to revoke one",
    )
    .with_need(SettingNeed::AdvisedForOpenSource),
];

/// `UPDATE_DOCS=1` makes these tests write the files.
#[cfg(test)]
mod tests {
    use std::{fs, path::PathBuf};

    use super::*;

    fn locate(file: &str) -> PathBuf {
        PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../..").join(file)
    }

    /// Compares the lines between the marks `settings:begin` and `settings:end`.
    fn assert_generated(file: &str, wanted: &str) {
        let text = fs::read_to_string(locate(file)).unwrap();
        let mut lines = text.split_inclusive('\n');
        let begin = lines.find(|line| line.contains("settings:begin")).unwrap();
        let found: String = lines.take_while(|line| !line.contains("settings:end")).collect();
        if std::env::var_os("UPDATE_DOCS").is_some() {
            let updated = text.replace(&format!("{begin}{found}"), &format!("{begin}{wanted}"));
            return fs::write(locate(file), updated).unwrap();
        }
        assert_eq!(found, wanted, "UPDATE_DOCS=1 writes {file}");
    }

    fn format_row(setting: &TykSetting) -> String {
        let value = match setting.accepts {
            AcceptedValues::Folder => "a folder that exists".to_owned(),
            AcceptedValues::OneOf(values) => format!("`{}`", values.join("` or `")),
            _ => format!("`{}`", setting.value),
        };
        let need = match (setting.need, setting.declared_by) {
            (SettingNeed::Required, _) => "required".to_owned(),
            (SettingNeed::RequiredFrom(major, minor), _) => format!("required from {major}.{minor}"),
            (SettingNeed::Advised, Some(field)) => format!("advised; required with `{field}`"),
            (SettingNeed::AdvisedForOpenSource, _) => "advised for open source".to_owned(),
            (SettingNeed::AdvisedWithoutH2c, _) => {
                "advised, [except with h2c](#connections-to-backends)".to_owned()
            }
            (_, Some(field)) => format!("required with `{field}`"),
            (_, None) => "advised".to_owned(),
        };
        let chart = if setting.is_in_chart { "yes" } else { "no" };
        format!(
            "| `{}`<br>`{}` | {value} | {need} | {chart} | {} |\n",
            setting.path, setting.variable, setting.consequence
        )
    }

    #[test]
    fn the_manual_lists_every_setting() {
        let head =
            "| setting and variable | value | need | in Tyk's chart | otherwise |\n|---|---|---|---|---|\n";
        let rows: String = TYK_SETTINGS.iter().map(format_row).collect();
        assert_generated("docs/src/tyk/settings.md", &format!("{head}{rows}"));
    }

    #[test]
    fn the_sample_values_add_every_setting_that_the_chart_lacks() {
        let file = "samples/tyk-oss.values";
        let platform = fs::read_to_string(locate("samples/tyk/platform.yaml")).unwrap();
        let declares = |field: &str| platform.contains(&format!("\n    {field}: true\n"));
        // The chart always sets this variable, and a Pod must not have it twice.
        let values = fs::read_to_string(locate(file)).unwrap();
        assert!(values.contains("\n    enableFixedWindowRateLimiter: true\n"));
        let entries = TYK_SETTINGS
            .iter()
            .filter(|setting| setting.is_wanted(declares) && !setting.is_in_chart)
            .filter(|setting| setting.path != "enable_fixed_window_rate_limiter")
            .map(|setting| {
                let caveat = match setting.need {
                    SettingNeed::AdvisedWithoutH2c => format!("      # {H2C_CAVEAT}\n"),
                    _ => String::new(),
                };
                format!(
                    "      # Without it, {}.\n{caveat}      - name: {}\n        value: \"{}\"\n",
                    setting.consequence, setting.variable, setting.value
                )
            });
        assert_generated(file, &entries.collect::<String>());
    }
}
