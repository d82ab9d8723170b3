//! Which API gets a request: by port, then hosts before no host, then the longest listen path. The literal start of a
//! listen path is looked up by text, so that thousands of APIs cost no more than a few. No request is changed here.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use crate::{
    document::text,
    pattern::{HostPattern, without_port},
    state::{Api, State},
    switches::Switches,
    url::as_host,
};

/// A way to an API: its listen path, or `/<id>/`.
struct Entrance {
    api: Arc<Api>,
    by_id: bool,
    /// Place in Tyk's order.
    rank: usize,
}

/// Entrances of one host, by the text with which their paths start.
type Group = HashMap<String, Vec<Entrance>>;

/// The public APIs of one port.
#[derive(Default)]
struct Router {
    hosts: HashMap<String, Group>,
    patterns: HashMap<String, (HostPattern, Group)>,
    anywhere: Group,
}

/// All loaded APIs. Immutable: a load makes a new one.
#[derive(Default)]
pub(crate) struct Plane {
    /// By port; `None` is the gateway's own.
    routers: HashMap<Option<u16>, Router>,
    /// The protocol of each further port: that of its first API, which may be an internal one.
    pub(crate) ports: BTreeMap<u16, String>,
    by_id: HashMap<String, Arc<Api>>,
    /// By the name as a host, in lower case.
    by_name: HashMap<String, Arc<Api>>,
}

impl Plane {
    pub(crate) fn of(state: &State, switches: Switches, own_port: u16) -> Self {
        let has_domain = |api: &Api| switches.custom_domains && !api.file.definition.domain.is_empty();
        let mut apis: Vec<&Arc<Api>> = state.loaded.values().collect();
        apis.sort_by_key(|api| (!has_domain(api), Reverse(api.listen.length)));
        let mut plane = Self::default();
        for (rank, api) in apis.into_iter().enumerate() {
            let definition = &api.file.definition;
            if definition.path.contains(' ') {
                continue;
            }
            plane.by_id.insert(definition.id.clone(), Arc::clone(api));
            let name = as_host(text(&definition.extension, "/info/name"));
            plane.by_name.insert(name.to_lowercase(), Arc::clone(api));
            let port = definition.port.filter(|port| *port != own_port);
            let protocol = match port {
                Some(port) => plane
                    .ports
                    .entry(port)
                    .or_insert_with(|| definition.protocol.clone()),
                None => "http",
            };
            if definition.internal || definition.protocol != protocol {
                continue;
            }
            let domain = if has_domain(api) {
                definition.domain.as_str()
            } else {
                ""
            };
            let group = plane.routers.entry(port).or_default().group(domain);
            let prefixes = [
                (format!("/{}/", definition.id), true),
                (api.listen.literal_prefix().to_owned(), false),
            ];
            for (prefix, by_id) in prefixes {
                let api = Arc::clone(api);
                group
                    .entry(prefix)
                    .or_default()
                    .push(Entrance { api, by_id, rank });
            }
        }
        plane
    }

    /// Returns an API for `tyk://` or a version, whether it is internal or not and whichever its port is.
    pub(crate) fn by_id(&self, id: &str) -> Option<&Arc<Api>> {
        // Tyk also finds an API by its name in any case.
        self.by_id
            .get(id)
            .or_else(|| self.by_name.get(&id.to_lowercase()))
    }

    /// Returns the API for a host (as sent) and a decoded path.
    pub(crate) fn find(
        &self,
        port: Option<u16>,
        host: &str,
        path: &str,
        switches: Switches,
    ) -> Option<&Arc<Api>> {
        let router = self.routers.get(&port)?;
        let patterns = router
            .patterns
            .values()
            .filter(|(pattern, _)| pattern.is_match(host));
        let groups = patterns
            .map(|(_, group)| group)
            .chain(router.hosts.get(without_port(host)))
            .chain([&router.anywhere]);
        let prefixes = || {
            path.char_indices()
                .filter_map(|(at, c)| path.get(..at + c.len_utf8()))
        };
        let Entrance { api, by_id, .. } = groups
            .flat_map(|group| prefixes().filter_map(|prefix| group.get(prefix)).flatten())
            .filter(|entrance| entrance.by_id || entrance.api.listen.rest(path).is_some())
            .min_by_key(|entrance| (entrance.rank, !entrance.by_id))?;
        // A longer word is not below the path, and the router tries no other API.
        let exempt = *by_id || api.listen.is_template() || api.listen.text.ends_with('/');
        let is_below = |rest: &str| rest.is_empty() || rest.starts_with('/');
        (exempt || !switches.strict_routes || api.listen.rest(path).is_some_and(is_below)).then_some(api)
    }
}

impl Router {
    fn group(&mut self, domain: &str) -> &mut Group {
        if domain.is_empty() {
            &mut self.anywhere
        } else if domain.contains(['{', ':']) {
            let entry = self.patterns.entry(domain.to_owned());
            &mut entry
                .or_insert_with(|| (HostPattern::new(domain), Group::new()))
                .1
        } else {
            self.hosts.entry(domain.to_owned()).or_default()
        }
    }
}
