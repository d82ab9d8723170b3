//! The hosts and prefixes of the measured routes.

const WORDS: [&str; 11] = [
    "api",
    "eu",
    "billing",
    "shop",
    "notifications",
    "docs",
    "identity",
    "pay",
    "inventory",
    "staging",
    "media",
];

/// The host and the path prefix of one route.
pub(super) struct Place {
    pub(super) host: String,
    pub(super) prefix: String,
}

/// How the routes of one gateway differ from each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Layout {
    /// By hostnames of 15 to 50 bytes.
    MixedHosts,
    /// By hostnames of one length, none of which Tyk's router can skip for being too long.
    EqualHosts,
    OneHost,
}

impl Layout {
    pub(super) fn list_places(self, routes: usize) -> Vec<Place> {
        (0..routes).map(|n| self.locate(n)).collect()
    }

    fn locate(self, n: usize) -> Place {
        let (host, prefix) = match self {
            Self::MixedHosts => (format!("{}.example.com", name_service(n)), "app".to_owned()),
            Self::EqualHosts => (format!("h{n:05}.example.com"), "app".to_owned()),
            Self::OneHost => ("api.example.com".to_owned(), name_service(n)),
        };
        let prefix = format!("/{prefix}");
        Place { host, prefix }
    }
}

/// Joins one to three words and the number.
fn name_service(n: usize) -> String {
    let words = WORDS.iter().cycle().skip(n % WORDS.len()).step_by(1 + n % 7);
    let words: Vec<&str> = words.take(1 + n % 3).copied().collect();
    format!("{}{n}", words.join("-"))
}
