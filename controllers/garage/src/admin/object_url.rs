//! Signs the URL that deletes one object of any name. Pure.

use std::{iter::empty, time::Duration};

use hmac::{Hmac, KeyInit as _, Mac as _};
use jiff::Timestamp;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::Url;
use rusty_s3::{Bucket, Credentials, Method, signing::sign};
use sha2::{Digest as _, Sha256};

/// The life of a signature. It covers clocks that differ.
pub(super) const VALIDITY: Duration = Duration::from_secs(15 * 60);
/// With encoded slashes, no client or proxy resolves the `..` in a name.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');
const SIGNATURE: &str = "&X-Amz-Signature=";

/// Signs the path as it is sent, which is what Garage 2.2 checks.
pub(super) fn sign_deletion(bucket: &Bucket, key: &Credentials, name: &str, now: Timestamp) -> Url {
    let mut url = bucket.base_url().clone();
    url.set_path(&format!("{}{}", url.path(), utf8_percent_encode(name, ENCODED)));
    sign(
        &now,
        Method::Delete,
        url,
        key.key(),
        key.secret(),
        None,
        bucket.region(),
        VALIDITY.as_secs(),
        empty(),
        empty(),
    )
}

/// Gives a URL of [`sign_deletion`] the signature of its path with plain slashes, which is what Garage 2.5 checks. Returns
/// `None` for a name without a slash. The library signs only a [`Url`], whose path cannot hold `/../`.
pub(super) fn sign_plain_slashes(signed: &Url, key: &Credentials) -> Option<Url> {
    let path = signed.path().replace("%2F", "/");
    if path == signed.path() {
        return None;
    }
    let (query, _) = signed.query()?.split_once(SIGNATURE)?;
    let (_, time) = signed.query_pairs().find(|(name, _)| name == "X-Amz-Date")?;
    let (_, credential) = signed
        .query_pairs()
        .find(|(name, _)| name == "X-Amz-Credential")?;
    let (_, scope) = credential.split_once('/')?;
    let host = signed.authority();
    let request = format!("DELETE\n{path}\n{query}\nhost:{host}\n\nhost\nUNSIGNED-PAYLOAD");
    let digest = hex::encode(Sha256::digest(request));
    let text = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{digest}");
    // Each part of the scope derives the next key, and the last key signs the text.
    let mut signature = format!("AWS4{}", key.secret()).into_bytes();
    for part in scope.split('/').chain([text.as_str()]) {
        let mac = Hmac::<Sha256>::new_from_slice(&signature).ok()?;
        signature = mac.chain_update(part).finalize().into_bytes().to_vec();
    }
    let mut url = signed.clone();
    url.set_query(Some(&format!("{query}{SIGNATURE}{}", hex::encode(signature))));
    Some(url)
}

#[cfg(test)]
mod tests {
    use rusty_s3::{S3Action as _, UrlStyle};

    use super::*;

    #[test]
    fn plain_slashes_get_the_signature_that_the_library_gives_them() {
        let (key, now) = (Credentials::new("GK1", "secret"), Timestamp::UNIX_EPOCH);
        for endpoint in [
            "http://garage:3900",
            "https://s3.test:443/below/",
            "http://[::1]:3900",
        ] {
            let bucket = Bucket::new(endpoint.parse().unwrap(), UrlStyle::Path, "site", "garage").unwrap();
            for name in ["docs/page ", "a//%2F\n"] {
                let sent = sign_deletion(&bucket, &key, name, now);
                let plain = sign_plain_slashes(&sent, &key).unwrap();
                let action = bucket.delete_object(Some(&key), name);
                assert_eq!(plain.query(), action.sign_with_time(VALIDITY, &now).query());
                assert_eq!(plain.path(), sent.path());
            }
            let flat = sign_deletion(&bucket, &key, "page ", now);
            assert_eq!(sign_plain_slashes(&flat, &key), None);
        }
    }
}
