//! Hashes a list of fields. API ids and stored records depend on these bytes, so the format must never change.

use sha2::{Digest as _, Sha256};

use reconcile_kit::hex::hex;

/// Returns the first `bytes` bytes (32 at most) of a SHA-256 in hexadecimal digits. Each field follows its length, so that
/// no two lists give the same input.
pub(crate) fn hash_fields(fields: impl IntoIterator<Item = impl AsRef<[u8]>>, bytes: usize) -> String {
    let mut digest = Sha256::new();
    for field in fields {
        digest.update((field.as_ref().len() as u64).to_be_bytes());
        digest.update(field);
    }
    hex(digest.finalize().iter().take(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_fixed_and_tells_lists_apart() {
        // printf '\0\0\0\0\0\0\0\2ab\0\0\0\0\0\0\0\1c' | sha256sum
        assert_eq!(hash_fields(["ab", "c"], 8), "601d5476e2ccfe2c");
        assert_ne!(hash_fields(["ab", "c"], 8), hash_fields(["a", "bc"], 8));
    }
}
