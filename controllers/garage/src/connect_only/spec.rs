//! Validates the endpoint and the token that a cluster declares. Pure: `admin_access` reads the Secret.

use std::collections::BTreeMap;

use routewright_crds::GarageCluster;

use super::{HandleReason, HandleVerdict};
use crate::admin::{Endpoint, Token, TokenError};

/// The key of the token's Secret when the spec names none.
const DEFAULT_TOKEN_KEY: &str = "admin-token";

/// The endpoint and the token that a spec declares.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HandleSpec {
    /// spec.connectTo.adminApiEndpoint
    pub endpoint: Option<String>,
    /// spec.connectTo.adminTokenSecretRef
    pub token: Option<TokenRef>,
}

impl HandleSpec {
    /// The spec of `cluster`, if it is a handle: connectTo alone, without tiers.
    #[must_use]
    pub fn of(cluster: &GarageCluster) -> Option<Self> {
        let spec = &cluster.spec;
        let connect = spec.connect_to.as_ref()?;
        (spec.storage.is_none() && spec.gateway.is_none()).then(|| Self {
            endpoint: connect.admin_api_endpoint.clone(),
            token: connect.admin_token_secret_ref.as_ref().map(|r| TokenRef {
                name: r.name.clone(),
                key: r.key.clone(),
            }),
        })
    }
}

/// The location of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenRef {
    /// Name of a Secret in the handle's namespace.
    pub name: String,
    /// The key in the Secret; `admin-token` when absent or empty.
    pub key: Option<String>,
}

impl TokenRef {
    fn key(&self) -> &str {
        self.key
            .as_deref()
            .filter(|k| !k.is_empty())
            .unwrap_or(DEFAULT_TOKEN_KEY)
    }
}

/// A validated [`HandleSpec`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct HandleTarget {
    pub endpoint: Endpoint,
    pub token: TokenRef,
}

/// Validates a spec. The error names the field.
pub(super) fn validate_spec(spec: &HandleSpec) -> Result<HandleTarget, HandleVerdict> {
    let invalid = |message: String| HandleVerdict::pending(HandleReason::InvalidSpec, message);
    let endpoint = spec
        .endpoint
        .as_deref()
        .filter(|e| !e.trim().is_empty())
        .ok_or_else(|| {
            invalid(
                "spec.connectTo.adminApiEndpoint: is needed, e.g. http://garage.example.com:3903; or name a \
                 GarageCluster of this namespace in spec.connectTo.clusterRef"
                    .to_owned(),
            )
        })?;
    let endpoint =
        Endpoint::parse(endpoint).map_err(|e| invalid(format!("spec.connectTo.adminApiEndpoint: {e}")))?;
    let token = spec.token.clone().filter(|t| !t.name.is_empty()).ok_or_else(|| {
        invalid(
            "spec.connectTo.adminTokenSecretRef: is needed; it names the Secret with the admin token"
                .to_owned(),
        )
    })?;
    Ok(HandleTarget { endpoint, token })
}

/// The result of reading the token's Secret.
#[derive(Clone, Debug)]
pub(super) enum TokenState {
    SecretMissing,
    KeyMissing,
    /// The text gives the cause and holds no secret.
    Unreadable(String),
    Bad(TokenError),
    Usable(Token),
}

/// Takes the token out of a Secret's data, `None` meaning that there is no such Secret.
pub(super) fn extract_token<B: AsRef<[u8]>>(
    data: Option<&BTreeMap<String, B>>,
    reference: &TokenRef,
) -> TokenState {
    let Some(data) = data else {
        return TokenState::SecretMissing;
    };
    let Some(bytes) = data.get(reference.key()) else {
        return TokenState::KeyMissing;
    };
    match std::str::from_utf8(bytes.as_ref()) {
        Err(_) => TokenState::Bad(TokenError::NotVisibleAscii),
        Ok(text) => match Token::new(text) {
            Ok(token) => TokenState::Usable(token),
            Err(fault) => TokenState::Bad(fault),
        },
    }
}

/// Returns the token, or a verdict that names the Secret and its problem.
pub(super) fn require_token(target: &HandleTarget, token: TokenState) -> Result<Token, HandleVerdict> {
    use HandleReason::{InvalidToken, TokenNotFound, TokenUnreadable};
    let (name, key) = (&target.token.name, target.token.key());
    let (reason, problem) = match token {
        TokenState::Usable(token) => return Ok(token),
        TokenState::SecretMissing => (
            TokenNotFound,
            format!("Secret {name} does not exist in this namespace"),
        ),
        TokenState::KeyMissing => (TokenNotFound, format!("Secret {name} has no key {key}")),
        TokenState::Unreadable(why) => (TokenUnreadable, format!("Secret {name} cannot be read: {why}")),
        TokenState::Bad(fault) => (InvalidToken, format!("key {key} of Secret {name}: {fault}")),
    };
    let message = format!("spec.connectTo.adminTokenSecretRef: {problem}");
    Err(HandleVerdict::pending(reason, message))
}
