//! Lower-case hexadecimal encoding, for every digest and identity.
//!
//! ```
//! assert_eq!(reconcile_kit::hex::hex(&[0x0a, 0xff]), "0aff");
//! ```

/// Returns two digits for each byte. Takes an iterator, so that a caller can shorten a digest.
pub fn hex<'a>(bytes: impl IntoIterator<Item = &'a u8>) -> String {
    ::hex::encode(bytes.into_iter().copied().collect::<Vec<u8>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_lower_case_digits_for_each_byte() {
        assert_eq!(hex(&[0x00, 0x0a, 0xff]), "000aff");
        assert_eq!(hex(&[]), "");
    }
}
