//! A signed JWT, and the key set that a provider would publish for it.

use k8s_openapi::ByteString;
use rcgen::{KeyPair, PKCS_RSA_SHA256, SigningKey as _};
use serde_json::{Value, json};

use crate::base::error::{Error, Result};

/// A token of a key that has signed nothing else.
#[derive(Debug)]
pub struct SignedToken {
    /// The JWKS with the public key.
    pub key_set: Value,
    /// The value of the header `Authorization`.
    pub credential: String,
}

fn encode(bytes: &[u8]) -> String {
    let standard = json!(ByteString(bytes.to_vec()));
    let standard = standard.as_str().unwrap_or_default().trim_end_matches('=');
    standard.replace('+', "-").replace('/', "_")
}

impl SignedToken {
    /// Signs the claims with a new RSA key.
    ///
    /// # Errors
    /// When no key can be made.
    pub fn new(claims: Value) -> Result<Self> {
        let fail = |error: rcgen::Error| Error::other(format!("sign a token: {error}"));
        let key = KeyPair::generate_for(&PKCS_RSA_SHA256).map_err(fail)?;
        // The DER of a 2048-bit key has 9 bytes before the modulus.
        let modulus = encode(key.public_key_raw().get(9..9 + 256).unwrap_or_default());
        let parts = [json!({"alg": "RS256", "kid": "one"}), claims];
        let signed = parts.map(|part| encode(part.to_string().as_bytes())).join(".");
        let signature = encode(&key.sign(signed.as_bytes()).map_err(fail)?);
        Ok(Self {
            key_set: json!({"keys": [{"kty": "RSA", "kid": "one", "n": modulus, "e": "AQAB"}]}),
            credential: format!("Bearer {signed}.{signature}"),
        })
    }
}
