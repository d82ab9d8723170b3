//! Settings of the gateway that change how the data plane treats a request. Addresses and times do not live here.

/// Settings of the gateway that change how requests are matched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Switches {
    /// `enable_custom_domains`: without it hosts are not looked at.
    pub custom_domains: bool,
    /// `enable_strict_routes`: `/a` does not match `/ab`.
    pub strict_routes: bool,
    /// `enable_path_prefix_matching`: patterns of operations are anchored at the start.
    pub prefix_matching: bool,
    /// `enable_path_suffix_matching`: and at the end.
    pub suffix_matching: bool,
    /// `enable_websockets`: without it an upgrade is dropped.
    pub websockets: bool,
    /// `skip_url_cleaning`: `//` and dots are not answered with 301.
    pub skip_cleaning: bool,
    /// `ignore_canonical_mime_header_key`: a header that is set in another spelling than `X-Name` adds a line.
    pub raw_header_names: bool,
    /// As from Tyk 5.15: `//`, `.` and `..` in a listen path are resolved, also inside a pattern.
    pub cleans_listen_paths: bool,
    /// As up to Tyk 5.15, and later with `apply_strip_listen_path_to_url_rewrite`: a rewritten URL loses the listen path too.
    pub strips_rewrites: bool,
}

impl Switches {
    /// Custom domains, strict routes, prefix and suffix matching, as Tyk's charts have it.
    pub const ON: Self = Self {
        custom_domains: true,
        strict_routes: true,
        prefix_matching: true,
        suffix_matching: true,
        websockets: false,
        skip_cleaning: false,
        raw_header_names: false,
        cleans_listen_paths: false,
        strips_rewrites: true,
    };
    /// [`Self::ON`] with raw header names and WebSockets. Ports are allowed by [`Double::ports`](crate::Double::ports).
    pub const EXTENDED: Self = Self {
        websockets: true,
        raw_header_names: true,
        ..Self::ON
    };
    /// None of them, as the bare program has it.
    pub const OFF: Self = Self {
        custom_domains: false,
        strict_routes: false,
        prefix_matching: false,
        suffix_matching: false,
        websockets: false,
        skip_cleaning: false,
        raw_header_names: false,
        cleans_listen_paths: false,
        strips_rewrites: true,
    };

    /// Returns these settings on Tyk 5.16. `has_opt_out` is `apply_strip_listen_path_to_url_rewrite`.
    #[must_use]
    pub const fn on_tyk_5_16(self, has_opt_out: bool) -> Self {
        Self {
            cleans_listen_paths: true,
            strips_rewrites: has_opt_out,
            ..self
        }
    }
}
