//! Reads one file from a `multipart/form-data` upload.

use std::convert::Infallible;

use bytes::Bytes;
use futures::{FutureExt as _, stream};

/// Returns the content of the first part whose name is one of `names`.
pub(crate) fn part(content_type: &str, body: &[u8], names: &[&str]) -> Option<Bytes> {
    let whole = stream::iter([Ok::<_, Infallible>(Bytes::copy_from_slice(body))]);
    let mut form = multer::Multipart::new(whole, multer::parse_boundary(content_type).ok()?);
    let find = async {
        loop {
            let field = form.next_field().await.ok()??;
            if field.name().is_some_and(|name| names.contains(&name)) {
                return field.bytes().await.ok();
            }
        }
    };
    // The whole body is in memory, so the parser never waits.
    find.now_or_never()?
}

#[cfg(test)]
mod tests {
    use super::part;

    #[test]
    fn the_named_part_is_found() {
        let body = b"--x\r\nContent-Disposition: form-data; name=\"other\"\r\n\r\n1\r\n--x\r\n\
            Content-Disposition: form-data; name=\"cert\"; filename=\"cert.pem\"\r\nContent-Type: text/plain\r\n\r\na\r\nb\r\n--x--\r\n";
        let kind = "multipart/form-data; boundary=x";
        assert_eq!(
            part(kind, body, &["file", "cert"]).as_deref(),
            Some(&b"a\r\nb"[..])
        );
        assert_eq!(part(kind, body, &["none"]), None);
        assert_eq!(part("text/plain", body, &["cert"]), None);
    }
}
