//! The address that Tyk takes for a client's, and the lists that judge it.

use std::net::IpAddr;

use ipnet::IpNet;
use serde_json::Value;

use crate::{
    call::Call,
    document::{flag, list},
    visit::Refusal,
};

/// Tyk believes the request's headers before its connection.
pub(crate) fn find_client(call: &Call) -> IpAddr {
    let real = call.headers.first("X-Real-IP").and_then(|text| text.parse().ok());
    real.or_else(|| {
        call.headers
            .first("X-Forwarded-For")?
            .split(',')
            .next()?
            .trim()
            .parse()
            .ok()
    })
    .unwrap_or(call.peer)
}

/// `server.ipAccessControl`
#[derive(Debug)]
pub(crate) struct AddressLists {
    allowed: Vec<IpNet>,
    blocked: Vec<IpNet>,
}

fn read_networks(lists: &Value, pointer: &str) -> Vec<IpNet> {
    let texts = list(lists, pointer).filter_map(Value::as_str);
    texts
        .filter_map(|text| {
            text.parse()
                .ok()
                .or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from))
        })
        .collect()
}

impl AddressLists {
    pub(crate) fn of(extension: &Value) -> Option<Self> {
        let lists = extension.pointer("/server/ipAccessControl")?;
        flag(lists, "/enabled").then(|| Self {
            allowed: read_networks(lists, "/allow"),
            blocked: read_networks(lists, "/block"),
        })
    }

    pub(crate) fn check(&self, call: &Call) -> Result<(), Refusal> {
        let client = find_client(call).to_canonical();
        let [is_allowed, is_blocked] =
            [&self.allowed, &self.blocked].map(|all| all.iter().any(|one| one.contains(&client)));
        if is_blocked || !(is_allowed || self.allowed.is_empty()) {
            return Err((403, "access from this IP has been disallowed"));
        }
        Ok(())
    }
}
