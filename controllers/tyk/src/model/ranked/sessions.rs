//! Plans the two hops of a rule with session persistence. The first sends a request with a known cookie to its Pod, and
//! balances all others over the second, which sets the cookie. Used with extensions only.

use std::{collections::BTreeSet, sync::Arc};

use crate::{
    model::route::backend::Resolved,
    objects::{
        Meta,
        digest::hash_fields,
        route::{SessionCookie, ValueMatch},
    },
    verdict::{
        Target,
        ranked::{Leaf, NewSessions, RequestCheck, Way},
    },
};

/// Ends the key of the hop that sets the cookie.
pub(in crate::model) const NEW_SESSIONS: &str = "sessions";
/// An estimate of the bytes that one Pod adds to the two documents.
const BYTES_PER_POD: usize = 3_200;

/// The token and the address of each Pod of a rule's backends.
#[derive(Clone, Debug)]
pub(in crate::model) struct SessionPods(Arc<[(String, Target)]>);

impl SessionPods {
    /// A token depends on no other Pod, so sessions outlast changes of Pods and weights. The uid keeps clients from guessing
    /// the address.
    pub(in crate::model) fn of(route: &Meta, resolved: &[Resolved]) -> Self {
        let addresses: BTreeSet<&String> = resolved.iter().flatten().flatten().flatten().collect();
        let pod = |address: &String| {
            let target = Target {
                authority: Some(address.clone()),
                weight: 1,
            };
            (hash_fields([&route.uid, address], 8), target)
        };
        Self(addresses.into_iter().map(pod).collect())
    }

    pub(in crate::model) fn estimate_bytes(&self) -> usize {
        self.0.len() * BYTES_PER_POD
    }

    /// Returns the targets and the settings of the first hop, and the settings of the second, whose address is `second`.
    pub(in crate::model) fn plan_hops(
        &self,
        (targets, leaf): (&[Target], &Leaf),
        (cookie, attributes): (String, String),
        second: &str,
    ) -> (Vec<Target>, [Leaf; 2]) {
        let way = |(token, pod): &(String, Target)| Way {
            method: None,
            checks: vec![RequestCheck::Header(ValueMatch {
                name: "Cookie".to_owned(),
                value: format!("(?:.*; *)?{}={token}(?:;.*)?", regex_syntax::escape(&cookie)),
                is_regex: true,
            })],
            target: Some(pod.clone()),
        };
        let others = Way {
            method: None,
            checks: Vec::new(),
            target: None,
        };
        let redirect = |target: &Target| {
            let pod = self.0.iter().find(|(_, pod)| pod.authority == target.authority);
            Target {
                authority: pod.map(|(token, _)| format!("{second}/{token}")),
                weight: target.weight,
            }
        };
        let first = Leaf {
            ways: self.0.iter().map(way).chain([others]).collect(),
            ..leaf.clone()
        };
        let sessions = NewSessions {
            cookie,
            attributes,
            pods: self.0.to_vec(),
        };
        let second = Leaf {
            sessions: Some(sessions.into()),
            ..leaf.clone()
        };
        (targets.iter().map(redirect).collect(), [first, second])
    }
}

/// Returns the name and the attributes of a rule's cookie. `rule` tells the rule from all others.
///
/// The cookie has no `SameSite`. With `Strict`, a client that returns from a login page on another site would send no cookie, and
/// the new one would move its session to another Pod.
pub(in crate::model) fn describe_cookie(
    cookie: &SessionCookie,
    rule: [&str; 3],
    is_secure: bool,
) -> (String, String) {
    let name = cookie
        .name
        .clone()
        .unwrap_or_else(|| format!("rw-{}", hash_fields(rule, 6)));
    let lifetime = cookie.max_age.map(|seconds| format!("; Max-Age={seconds}"));
    let path = cookie.path.as_deref().unwrap_or("/");
    let secure = if is_secure { "; Secure" } else { "" };
    (
        name,
        format!("Path={path}; HttpOnly{secure}{}", lifetime.unwrap_or_default()),
    )
}
