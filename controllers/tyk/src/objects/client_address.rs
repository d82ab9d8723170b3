//! `spec.clientAddress` of an OperatorContext: where Tyk learns a client's address.

use serde_json::{Value, json};

use super::field::Field;

const MAX_PROXIES: i32 = 8;

/// The source of a client's address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AddressSource {
    /// The client's own headers, which reach the backend.
    #[default]
    Claimed,
    /// The connection.
    Peer,
    /// `X-Forwarded-For`, to which this number of trusted proxies append.
    Proxies(u8),
}

impl AddressSource {
    pub(super) fn read(at: Field<'_>) -> Self {
        if !at.is_set() {
            return Self::Claimed;
        }
        at.check_type(
            at.value.as_object(),
            "must be an object, such as {trustedProxies: 0}",
        );
        let at = at.field("trustedProxies");
        match at.check_range(at.decode::<Option<i32>>().unwrap_or(0), 0..=MAX_PROXIES) {
            None | Some(0) => Self::Peer,
            Some(count) => Self::Proxies(count),
        }
    }

    /// Returns the number of trusted proxies, if there are any.
    pub(crate) fn count_proxies(self) -> Option<u8> {
        match self {
            Self::Proxies(count) => Some(count),
            Self::Claimed | Self::Peer => None,
        }
    }

    /// Adds the field to the spec of a context.
    pub(crate) fn add_to(self, mut spec: Value) -> Value {
        if let Some(fields) = spec.as_object_mut().filter(|_| self != Self::Claimed) {
            let count = self.count_proxies().unwrap_or(0);
            fields.insert("clientAddress".to_owned(), json!({"trustedProxies": count}));
        }
        spec
    }
}
