//! Checks a TykSession and the value of its key, and describes the key as Tyk stores it.

use std::fmt;

use routewright_crds::TykSession;
use serde_json::{Value, json};

use super::{AccessFault, policy::PolicyState, record::Written, refuse_foreign, refuse_unknown};
use crate::{
    annotation::TykPlace,
    objects::{Key, Quoted, digest::hash_fields, text::is_object_name},
};

/// The entry of a generated Secret.
pub const TOKEN_ENTRY: &str = "token";
/// The metadata of a key that names its TykSession.
const OWNER: &str = "routewright-session";
/// The metadata that holds `NAMESPACE/NAME` of the TykSession, for a header.
pub const CLIENT: &str = "routewright-client";
/// The metadata that tells one write of a key from another.
const REVISION: &str = "routewright-revision";
/// The most policies of one key.
pub const MAX_POLICIES: usize = 16;
/// Tyk takes this many hexadecimal digits at the start of a value for an organisation.
const ORG_DIGITS: usize = 24;

/// The value of a key. `Debug` does not show it.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct KeyValue(String);

impl fmt::Debug for KeyValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeyValue(..)")
    }
}

impl KeyValue {
    /// Reads the entry of a Secret.
    ///
    /// # Errors
    /// Tyk could not store or find this value. The message does not show it.
    pub fn parse(bytes: &[u8]) -> Result<Self, &'static str> {
        if bytes.contains(&b'\n') {
            return Err("has a line break; store the value without one, for example with printf");
        }
        let is_plain = bytes
            .iter()
            .all(|b| b.is_ascii_alphanumeric() || b"-_.~+=".contains(b));
        match is_plain && (16..=256).contains(&bytes.len()) {
            true => Ok(Self(String::from_utf8_lossy(bytes).into_owned())),
            false => Err(
                "must have 16 to 256 letters, digits or characters of -_.~+= and no others; `openssl rand -hex 24` gives a good value",
            ),
        }
    }

    /// Returns the value itself, for Tyk and for its Secret.
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// Explains why a Tyk with this organisation would store the value and never find it.
    pub fn check_for(&self, org: &str) -> Option<&'static str> {
        let is_hex =
            self.0.len() > ORG_DIGITS && self.0.bytes().take(ORG_DIGITS).all(|b| b.is_ascii_hexdigit());
        let is_lost = match org {
            "" => !is_hex,
            // The second start is that of a key which Tyk has encoded.
            _ => self.0.starts_with(org) || self.0.starts_with("eyJ"),
        };
        is_lost.then_some("this Tyk would not recognise; use a value of hexadecimal digits, as `openssl rand -hex 24` gives")
    }

    /// Returns a short digest that tells the values of one TykSession apart.
    pub fn fingerprint(&self, session: &Key) -> String {
        hash_fields([session.to_string().as_str(), &self.0], 6)
    }
}

/// The Secret of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeySource {
    /// The Secret.
    pub secret: Key,
    /// The entry with the value.
    pub entry: String,
    /// Routewright creates the Secret while it is missing.
    pub is_generated: bool,
}

impl KeySource {
    /// Reads the references of a TykSession.
    pub fn of(session: &TykSession) -> Self {
        let own = Key::of(session);
        let supplied = session.spec.credential_secret_ref.as_ref();
        let chosen = session
            .spec
            .write_to_secret_ref
            .as_ref()
            .map(|secret| &secret.name);
        let name = supplied.map(|secret| &secret.name).or(chosen).cloned();
        Self {
            secret: Key::new(
                &own.namespace,
                name.unwrap_or_else(|| format!("{}-tyk-key", own.name)),
            ),
            entry: supplied.map_or(TOKEN_ENTRY, |secret| &secret.key_name).to_owned(),
            is_generated: supplied.is_none(),
        }
    }

    fn field(&self) -> &'static str {
        match self.is_generated {
            true => "spec.writeToSecretRef",
            false => "spec.credentialSecretRef",
        }
    }

    /// Describes a fault of the Secret.
    pub fn refuse_secret(&self, reason: &'static str, why: &str) -> AccessFault {
        AccessFault::new(reason, format!("{}: Secret {} {why}", self.field(), self.secret))
    }

    /// Describes a fault of the value.
    pub fn refuse_value(&self, reason: &'static str, why: &str) -> AccessFault {
        self.refuse_secret(
            reason,
            &format!("has a value in its entry {} that {why}", Quoted(&self.entry)),
        )
    }
}

/// Lists the policies of a key. One of another namespace is left out.
pub fn list_policies(session: &TykSession) -> Vec<Key> {
    let own = session.metadata.namespace.as_deref().unwrap_or_default();
    let references = session.spec.policies.iter().flatten().take(MAX_POLICIES);
    let allowed = references.filter(|policy| refuse_foreign("", policy.namespace.as_deref(), own).is_none());
    allowed.map(|policy| Key::new(own, &policy.name)).collect()
}

/// Lists the faults of the spec alone. With any, Tyk keeps the key as it was last written.
pub fn check_session(session: &TykSession) -> Vec<AccessFault> {
    let spec = &session.spec;
    let own = session.metadata.namespace.as_deref().unwrap_or_default();
    let mut faults = refuse_unknown("spec", &spec.other);
    let policies = spec.policies.as_deref().unwrap_or_default();
    for (index, policy) in policies.iter().take(MAX_POLICIES).enumerate() {
        faults.extend(refuse_foreign(
            &format!("spec.policies[{index}]"),
            policy.namespace.as_deref(),
            own,
        ));
    }
    let source = KeySource::of(session);
    let supplied = spec
        .credential_secret_ref
        .as_ref()
        .map(|secret| &secret.namespace);
    let namespace = supplied.or(spec.write_to_secret_ref.as_ref().map(|secret| &secret.namespace));
    faults.extend(refuse_foreign(
        source.field(),
        namespace.and_then(Option::as_deref),
        own,
    ));
    let checks = [
        (
            spec.type_.as_deref().is_some_and(|type_| type_ != "token"),
            "type: only token is supported; remove the field",
        ),
        (
            policies.len() > MAX_POLICIES,
            "policies: must have at most 16 entries; let one policy name more routes",
        ),
        (
            supplied.is_some() && spec.write_to_secret_ref.is_some(),
            "writeToSecretRef: the value is in credentialSecretRef already; remove one of the two",
        ),
        (
            spec.alias.as_ref().is_some_and(|alias| alias.len() > 253),
            "alias: must have at most 253 bytes; shorten it",
        ),
        (
            spec.expires > Some(253_402_300_799),
            "expires: is after the year 9999; give seconds since 1970, not milliseconds",
        ),
    ];
    let failed = checks.into_iter().filter(|(has_failed, _)| *has_failed);
    faults.extend(failed.map(|(_, text)| AccessFault::invalid(format!("spec.{text}"))));
    if !is_object_name(&source.secret.name) {
        faults.push(AccessFault::invalid(format!(
            "{}.name: give a valid name of a Secret",
            source.field()
        )));
    }
    faults
}

/// Whether this installation manages a key: it names one of our policies, or only policies that nobody has created yet.
pub fn is_session_claimed(session: &TykSession, policies: &[(Key, Option<PolicyState>)]) -> bool {
    let is_waiting = session.spec.policies.iter().flatten().next().is_some()
        && policies.iter().all(|(_, state)| state.is_none())
        && !session.spec.other.contains_key("contextRef");
    is_waiting
        || policies
            .iter()
            .any(|(_, state)| state.as_ref().is_some_and(|state| state.is_claimed))
}

/// Explains why a policy does not open all of its routes to a key. `result` is `None` for a missing policy.
fn judge_policy(result: Option<&PolicyState>) -> Option<(&'static str, &'static str)> {
    Some(match result {
        None => ("PolicyNotFound", "does not exist; create it, or remove the entry"),
        Some(result) if !result.is_claimed => (
            "PolicyNotFound",
            "names no route of this operator; correct its access_rights_array",
        ),
        Some(result) if result.is_jwt => (
            "MixedAuthentication",
            "is one for JWTs; name a policy whose routes take keys",
        ),
        Some(result) if result.is_inactive => (
            "PolicyInactive",
            "rejects every client, also on the routes of the other policies; see its active, state and is_inactive",
        ),
        Some(result) if !result.is_ready => ("PolicyNotReady", "is not ready; see its status"),
        Some(_) => return None,
    })
}

/// Finds an earlier policy of a key that limits a route of this one differently.
fn find_overlap<'a>(
    state: &'a PolicyState,
    earlier: &'a [(Key, Option<PolicyState>)],
) -> Option<(&'a Key, &'a Key)> {
    earlier.iter().find_map(|(name, other)| {
        let other = other
            .as_ref()
            .filter(|other| !other.is_jwt && other.limits != state.limits)?;
        Some((
            name,
            state.routes.iter().find(|route| other.routes.contains(route))?,
        ))
    })
}

/// Lists the policies of a key that do not open all of their routes to it, or whose limits do not hold.
pub fn judge_policies(policies: &[(Key, Option<PolicyState>)]) -> Vec<AccessFault> {
    let mut faults = Vec::new();
    for (index, (policy, state)) in policies.iter().enumerate() {
        let field = format!("spec.policies[{index}]");
        if let Some((reason, why)) = judge_policy(state.as_ref()) {
            faults.push(AccessFault::new(
                reason,
                format!("{field}: SecurityPolicy {policy} {why}"),
            ));
        }
        let Some(state) = state.as_ref().filter(|state| !state.is_jwt) else {
            continue;
        };
        if let Some(route) = &state.keyless {
            let message = format!(
                "{field}: SecurityPolicy {policy} opens {}, which wants another credential than a key; create its clients in Tyk, under a policy of their own",
                route.route_title()
            );
            faults.push(AccessFault::new("UnsupportedAuthentication", message));
        }
        if let Some((other, route)) = find_overlap(state, policies.get(..index).unwrap_or_default()) {
            faults.push(AccessFault::of_overlap(&field, [other, policy], route));
        }
    }
    faults
}

/// A key as Tyk is to store it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WantedKey {
    /// The installation and the TykSession.
    pub owner: String,
    /// The TykSession as `NAMESPACE/NAME`.
    pub client: String,
    /// The ids of its policies in Tyk.
    pub policies: Vec<String>,
    /// The [`PolicyState::labels`] of these. Only a new write rids a key of one.
    pub labels: Vec<String>,
    /// Its name in Tyk's logs.
    pub alias: String,
    /// Its end in seconds since 1970; 0 for none.
    pub expires: i64,
}

impl WantedKey {
    fn name_revision(&self) -> String {
        let end = self.expires.to_string();
        hash_fields(self.labels.iter().chain([&end]).map(String::as_str), 6)
    }

    fn is_revision_of(&self, shown: &Value) -> bool {
        read_metadata(shown, REVISION) == Some(self.name_revision().as_str())
    }

    /// Whether Tyk has stored this key without its end, as it does with an end that has passed by its own clock.
    pub fn has_lost_end(&self, shown: &Value) -> bool {
        self.expires > 0 && read_end(shown) == 0 && self.is_revision_of(shown)
    }

    /// Builds the session for Tyk's API.
    pub fn build(&self, org: &str) -> Value {
        json!({
            "org_id": org, "apply_policies": self.policies, "alias": self.alias, "expires": self.expires,
            "meta_data": {OWNER: self.owner, CLIENT: self.client, REVISION: self.name_revision()},
        })
    }

    /// Whether Tyk shows this key with the wanted settings.
    pub fn is_served_by(&self, shown: &Value) -> bool {
        shown.get("apply_policies") == Some(&json!(self.policies))
            && shown.get("alias").and_then(Value::as_str).unwrap_or_default() == self.alias
            && read_end(shown) == self.expires
            && read_metadata(shown, CLIENT) == Some(self.client.as_str())
            && self.is_revision_of(shown)
    }
}

fn read_metadata<'a>(shown: &'a Value, name: &str) -> Option<&'a str> {
    shown.get("meta_data")?.get(name)?.as_str()
}

/// Returns the end of a session. Tyk leaves the field out for a key without one.
fn read_end(shown: &Value) -> i64 {
    shown.get("expires").and_then(Value::as_i64).unwrap_or_default()
}

/// Names the owner of a key. The uid does not count, so a restored TykSession keeps its key.
pub fn name_owner(cluster: &str, controller: &str, session: &Key) -> String {
    format!("{session} {cluster} {controller}")
}

/// Whether a session in Tyk is the key of this owner.
pub fn is_owned_by(shown: &Value, owner: &str) -> bool {
    read_metadata(shown, OWNER) == Some(owner)
}

impl Written {
    /// Describes a key. With an empty `fingerprint`, it is one that must go.
    pub fn of_key(place: &TykPlace, hash: &str, fingerprint: &str) -> Self {
        Self {
            place: place.clone(),
            id: format!("{hash}.{fingerprint}"),
        }
    }

    /// Returns the hash of a key.
    pub fn hash(&self) -> &str {
        self.id.split('.').next().unwrap_or_default()
    }

    /// Whether this is the key with this fingerprint in this Tyk.
    pub fn is_key(&self, tyk: &str, fingerprint: &str) -> bool {
        self.place.tyk == tyk && self.id.split_once('.').is_some_and(|(_, own)| own == fingerprint)
    }
}
