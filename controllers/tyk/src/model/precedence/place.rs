//! The host and path of a match, and how such places enclose each other. Used with extensions only.

use std::{collections::BTreeMap, ops::Bound, sync::Arc};

use crate::{model::common::hostname, verdict::ranked::PathKind};

/// A host and path on one port of one Tyk.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::model) struct Place {
    pub(super) site: Arc<str>,
    /// Reversed, so that the hosts under a wildcard are neighbours. Empty for any host.
    pub(in crate::model) host: Box<str>,
    pub(in crate::model) path: Box<str>,
    pub(in crate::model) kind: PathKind,
}

fn reverse(text: &str) -> String {
    text.chars().rev().collect()
}

impl Place {
    pub(in crate::model) fn new(site: &Arc<str>, host: Option<&str>, path: &str, kind: PathKind) -> Self {
        Self {
            site: Arc::clone(site),
            host: reverse(host.unwrap_or_default()).into(),
            path: path.into(),
            kind,
        }
    }

    fn with_path(&self, path: &str, kind: PathKind) -> Self {
        Self {
            path: path.into(),
            kind,
            ..self.clone()
        }
    }

    /// Lists the same path on each host that covers this host, the most specific first.
    pub(in crate::model) fn list_wider_hosts(&self) -> Vec<Self> {
        if self.host.is_empty() {
            return Vec::new();
        }
        let wildcards = hostname::covering_wildcards(&reverse(&self.host));
        let hosts = wildcards
            .iter()
            .map(|wildcard| Some(wildcard.as_str()))
            .chain([None]);
        hosts
            .map(|host| Self::new(&self.site, host, &self.path, self.kind))
            .collect()
    }

    /// Lists this place and those of its host that take all its requests, by precedence.
    pub(in crate::model) fn list_enclosing(&self) -> Vec<Self> {
        let mut places = Vec::new();
        if self.kind == PathKind::Exact {
            places.push(self.clone());
        }
        let mut path = self.path.trim_end_matches('/');
        while let Some((parent, _)) = path.rsplit_once('/') {
            places.push(self.with_path(path, PathKind::Prefix));
            path = parent;
        }
        places.extend([PathKind::Prefix, PathKind::Rest].map(|kind| self.with_path("/", kind)));
        places
    }

    /// Lists the prefixes that outrank an expression of this place for the paths that begin with `text`. An expression for any
    /// case has no literal folder, so it stands at `/`.
    pub(in crate::model) fn list_prefixes_above(&self, text: &str) -> Vec<Self> {
        let mut places = self.with_path(text, PathKind::Prefix).list_enclosing();
        places.retain(|place| place.path.len() > self.path.len());
        places
    }

    /// Returns the prefix `/` of the same host.
    pub(in crate::model) fn to_root(&self) -> Self {
        self.with_path("/", PathKind::Prefix)
    }

    /// Whether this place takes all paths of `other`. Ignores hosts.
    pub(in crate::model) fn encloses(&self, other: &Self) -> bool {
        match self.kind {
            PathKind::Exact => other.kind == PathKind::Exact && other.path == self.path,
            _ => {
                let rest = other.path.strip_prefix(self.path.trim_end_matches('/'));
                rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
            }
        }
    }

    /// Finds the other places of this host whose paths lie inside of this place.
    pub(in crate::model) fn find_enclosed<'a, T>(
        &self,
        places: &'a BTreeMap<Self, T>,
    ) -> impl Iterator<Item = &'a Self> {
        let later = places.range((Bound::Excluded(self), Bound::Unbounded));
        let near = later.map(|(place, _)| place).take_while(move |place| {
            (&place.site, &place.host) == (&self.site, &self.host)
                && self.kind != PathKind::Exact
                && place.path.starts_with(&*self.path)
        });
        near.filter(move |place| self.encloses(place))
    }

    /// Finds the places of more specific hosts that share requests with this place.
    pub(in crate::model) fn find_on_narrower_hosts<'a, T>(
        &self,
        places: &'a BTreeMap<Self, T>,
    ) -> impl Iterator<Item = &'a Self> {
        let suffix = self.host.strip_suffix('*').or(self.host.is_empty().then_some(""));
        // No host character sorts before `+` but `*`, so the range starts behind this host's own places.
        let start = suffix.map(|suffix| {
            Self::new(
                &self.site,
                Some(&reverse(&format!("{suffix}+"))),
                "",
                PathKind::Rest,
            )
        });
        let later = start.into_iter().flat_map(|start| places.range(start..));
        let under = later.map(|(place, _)| place).take_while(move |place| {
            place.site == self.site && suffix.is_some_and(|suffix| place.host.starts_with(suffix))
        });
        under.filter(move |place| self.encloses(place) || place.encloses(self))
    }
}
