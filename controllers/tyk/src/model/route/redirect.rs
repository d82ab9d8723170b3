//! Decides the scheme and port of a redirect from the listeners, and words the refusal of a loop. Writes no document.

use std::collections::BTreeSet;

use crate::objects::route::Redirect;

/// Scheme (is it HTTPS?) and port of the listeners that admit the route.
pub(in crate::model) type Entrances = BTreeSet<(bool, u16)>;

/// The scheme and port that a redirect leads to.
#[derive(Clone, Copy, Debug)]
pub(in crate::model) struct Origin {
    pub(in crate::model) is_secure: bool,
    pub(in crate::model) port: u16,
}

impl Origin {
    /// Takes scheme and port from the listeners where they are not written. `at`: the redirect's index among the filters.
    pub(in crate::model) fn of(
        redirect: &Redirect,
        at: usize,
        entrances: &Entrances,
    ) -> Result<Self, String> {
        fn only<T: Ord>(values: impl Iterator<Item = T>) -> Option<T> {
            let mut values: BTreeSet<T> = values.collect();
            values.pop_first().filter(|_| values.is_empty())
        }
        let unset = |field: &str, what: &str| {
            format!(
                "filters[{at}].requestRedirect.{field}: must be set, because listeners of {what} admit the route"
            )
        };
        let is_secure = match &redirect.scheme {
            Some(scheme) => scheme == "https",
            None => only(entrances.iter().map(|(secure, _)| *secure))
                .ok_or_else(|| unset("scheme", "both schemes"))?,
        };
        let port = match (redirect.port, &redirect.scheme) {
            (Some(port), _) => port,
            (None, Some(_)) => default_port(is_secure),
            (None, None) => {
                only(entrances.iter().map(|(_, port)| *port)).ok_or_else(|| unset("port", "several ports"))?
            }
        };
        Ok(Self { is_secure, port })
    }

    pub(in crate::model) fn scheme(self) -> &'static str {
        if self.is_secure { "https" } else { "http" }
    }

    /// Returns the port unless it is the scheme's default.
    pub(in crate::model) fn explicit_port(self) -> Option<u16> {
        (self.port != default_port(self.is_secure)).then_some(self.port)
    }

    pub(in crate::model) fn format_url(self, host: &str, path: &str) -> String {
        let port = self.explicit_port().map(|port| format!(":{port}"));
        format!("{}://{host}{}{path}", self.scheme(), port.unwrap_or_default())
    }
}

fn default_port(is_secure: bool) -> u16 {
    if is_secure { 443 } else { 80 }
}
