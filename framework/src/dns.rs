//! Validates DNS labels. Rules for whole hostnames belong to the controllers.
//!
//! ```
//! assert!(!reconcile_kit::dns::is_dns_label("example.org"));
//! ```

/// Whether the text is a lower-case RFC 1123 label, as Kubernetes requires of a namespace name.
pub fn is_dns_label(text: &str) -> bool {
    let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
    (1..=63).contains(&text.len()) && text.bytes().all(is_allowed) && text.trim_matches('-') == text
}
