//! LimitFilter, with its networks and its period parsed.

use std::{net::IpAddr, sync::Arc};

use ipnet::IpNet;
use jiff::SignedDuration;
use routewright_crds::limit_filter::{LimitFilterSpec, RequestRate};
use serde_json::Value;

use super::{
    DecodeError, Key, Meta, Problem, Scope,
    digest::hash_fields,
    field::Field,
    unknown_fields::{LIMIT_FIELDS, read_strictly},
};

const MAX_NETWORKS: usize = 256;
const MAX_SECONDS: i64 = 24 * 3_600;

/// A LimitFilter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LimitFilter {
    /// Metadata.
    pub meta: Meta,
    /// The spec; not to be trusted if there are problems.
    pub limits: Arc<RuleLimits>,
    /// Why no rule can use the filter.
    pub problems: Vec<Problem>,
}

/// The clients that a rule admits.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RuleLimits {
    pub(crate) filter: Key,
    /// Sorted CIDR ranges; empty for all.
    pub(crate) allow: Vec<String>,
    pub(crate) deny: Vec<String>,
    pub(crate) rate: Option<Rate>,
}

/// A number of requests in a period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rate {
    pub(crate) requests: u32,
    pub(crate) seconds: i64,
    pub(crate) is_per_address: bool,
}

impl RuleLimits {
    pub(crate) fn has_networks(&self) -> bool {
        !(self.allow.is_empty() && self.deny.is_empty())
    }

    pub(crate) fn counts_addresses(&self) -> bool {
        self.rate.is_some_and(|rate| rate.is_per_address)
    }

    /// Returns a digest of both lists; `None` without any.
    pub(crate) fn digest_networks(&self) -> Option<String> {
        self.has_networks()
            .then(|| hash_fields([self.allow.join(" "), self.deny.join(" ")], 8))
    }
}

impl LimitFilter {
    /// Reads a LimitFilter.
    pub fn decode(value: &Value) -> Result<Self, DecodeError> {
        let meta = Meta::decode(value, Scope::Namespaced)?;
        let (limits, problems) = read_strictly(&LIMIT_FIELDS, value, |at| {
            if has_blank_list(value) {
                at.field("allow")
                    .refuse("must have an entry; remove the field to admit every address");
            }
            read_spec(at, &meta.key)
        });
        Ok(Self {
            meta,
            limits: Arc::new(limits),
            problems,
        })
    }
}

/// Whether `allow` is written without entries. Tyk takes an empty list for no list. A patch with a bare `allow:` removes the field,
/// which then shows only in kubectl's copy of the manifest.
fn has_blank_list(object: &Value) -> bool {
    const ALLOW: &str = "/spec/allow";
    if let Some(list) = object.pointer(ALLOW) {
        return list.is_null() || list.as_array().is_some_and(Vec::is_empty);
    }
    let copy = object.pointer("/metadata/annotations/kubectl.kubernetes.io~1last-applied-configuration");
    let applied = copy.and_then(|text| text.as_str()?.parse::<Value>().ok());
    applied.is_some_and(|manifest| manifest.pointer(ALLOW) == Some(&Value::Null))
}

fn read_spec(at: Field<'_>, filter: &Key) -> RuleLimits {
    let spec: LimitFilterSpec = at.decode_strict();
    if spec == LimitFilterSpec::default() && !at.has_problems() {
        at.refuse("must have allow, deny or rate");
    }
    RuleLimits {
        filter: filter.clone(),
        allow: read_networks(at, "allow"),
        deny: read_networks(at, "deny"),
        rate: spec.rate.and_then(|rate| read_rate(&rate, at.field("rate"))),
    }
}

fn read_networks(spec: Field<'_>, name: &str) -> Vec<String> {
    spec.limit(name, MAX_NETWORKS);
    let mut networks = spec
        .field(name)
        .read_each(|at| at.accept(parse_network(at.text().unwrap_or_default())));
    networks.sort();
    networks.dedup();
    networks.iter().map(IpNet::to_string).collect()
}

fn parse_network(text: &str) -> Result<IpNet, String> {
    const INVALID: &str = "must be one address or CIDR range, such as 192.0.2.0/24 or 2001:db8::/32";
    let text = text.trim();
    // The standard library refuses leading zeros, which some programs read as octal.
    let written = text.split('/').next().unwrap_or_default();
    let address: IpAddr = written.parse().map_err(|_| INVALID)?;
    if address.to_canonical() != address {
        return Err(format!(
            "must be written as IPv4, such as {}",
            address.to_canonical()
        ));
    }
    let network: IpNet = if written == text {
        address.into()
    } else {
        text.parse().map_err(|_| INVALID)?
    };
    // A lost digit in the length must not admit a quarter of the internet.
    if network.trunc() != network {
        return Err(format!(
            "has bits beyond its prefix; write {} for the whole range, or {address} for one address",
            network.trunc()
        ));
    }
    Ok(network)
}

fn read_rate(rate: &RequestRate, at: Field<'_>) -> Option<Rate> {
    let requests = at.field("requests").check_range(rate.requests, 1..=i32::MAX);
    let period = rate.per.parse::<SignedDuration>().ok();
    let seconds = period
        .filter(|period| period.subsec_nanos() == 0)
        .map(|period| period.as_secs())
        .filter(|seconds| (1..=MAX_SECONDS).contains(seconds))
        .or_else(|| at.field("per").fail("must be from 1s to 24h, such as 10s or 5m"));
    let is_per_address = match rate.by.as_str() {
        "Address" => true,
        "Route" => false,
        _ => at.field("by").fail("must be Address or Route")?,
    };
    Some(Rate {
        requests: requests?,
        seconds: seconds?,
        is_per_address,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode(fields: &str) -> LimitFilter {
        let text = format!("{{metadata: {{namespace: a, name: b}}, {fields}}}");
        LimitFilter::decode(&serde_saphyr::from_str(&text).unwrap()).unwrap()
    }

    #[test]
    fn networks_get_one_spelling_and_order() {
        let found = decode("spec: {allow: ['2001:DB8:0::/32', ' 192.0.2.7', 192.0.2.7/32], deny: []}");
        assert_eq!(found.problems, []);
        assert_eq!(found.limits.allow, ["192.0.2.7/32", "2001:db8::/32"]);
    }

    #[test]
    fn each_mistake_is_refused_with_its_field() {
        for (fields, wanted) in [
            ("spec: {}", "spec: must have allow"),
            ("spec: {allow: []}", "spec.allow: must have an entry"),
            ("spec: {allow: null, deny: []}", "spec.allow: must have an entry"),
            ("spec: {allow: 192.0.2.0/24}", "spec.allow: "),
            ("spec: {alow: [192.0.2.0/24], deny: []}", "spec.alow: is unknown"),
            ("spec: {deny: []}, allow: [192.0.2.0/24]", "allow: is unknown"),
            (
                "spec: {allow: ['192.0.2.1,192.0.2.2']}",
                "spec.allow[0]: must be one",
            ),
            ("spec: {allow: [010.0.0.0/8]}", "spec.allow[0]: must be one"),
            ("spec: {allow: [null]}", "spec.allow[0]: "),
            ("spec: {allow: [192.0.2.0/2]}", "write 192.0.0.0/2 for the whole"),
            ("spec: {deny: ['::ffff:192.0.2.1']}", "such as 192.0.2.1"),
            (
                "spec: {rate: {requests: 0, per: 1s, by: Route}}",
                "spec.rate.requests: ",
            ),
            (
                "spec: {rate: {requests: 1, per: 25h, by: Route}}",
                "spec.rate.per: ",
            ),
            ("spec: {rate: {requests: 1, per: 1s, by: IP}}", "spec.rate.by: "),
            (
                "spec: {rate: {requests: 1, per: 1s, by: Route, allow: []}}",
                "spec.rate.allow: is unknown",
            ),
        ] {
            let found = Vec::from_iter(decode(fields).problems.iter().map(ToString::to_string));
            assert!(found.concat().contains(wanted), "{fields}: {found:?}");
        }
    }
}
