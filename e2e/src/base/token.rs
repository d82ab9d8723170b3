//! Random tokens for throw-away credentials.

use std::fs;

use crate::base::error::{IoContext, Result};

/// 32 hexadecimal digits from the system's random source.
///
/// # Errors
/// When that cannot be read.
pub fn random_token() -> Result<String> {
    use std::io::Read as _;
    let mut bytes = [0u8; 16];
    let source = "/dev/urandom";
    fs::File::open(source)
        .and_then(|mut f| f.read_exact(&mut bytes))
        .at("read", source)?;
    Ok(hex::encode(bytes))
}
