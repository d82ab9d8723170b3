//! Decodes the parts of a route outside of its rules. A problem here refuses the whole route.

use std::borrow::Cow;

use gateway_api::httproutes::HttpRouteParentRefs;
use serde_json::Value;

use super::{HttpRoute, ParentRef, Rule, rule::read_rule};
use crate::installation::markers::{PAUSE, SHARE_WITH};
use crate::objects::{
    DecodeError, GATEWAY_GROUP, KeyKind, Meta, Scope,
    field::{Field, non_empty},
    meta::{has_annotation, own_annotations, requires_authentication},
    text::parse_hostname,
};

/// Most entries of each list in a route, as the CRD has them.
const MAX_HOSTNAMES: usize = 16;
const MAX_RULES: usize = 16;
const MAX_PARENTS: usize = 32;
const MAX_MATCHES: usize = 128;

impl HttpRoute {
    /// Reads an HTTPRoute, rule by rule.
    pub fn decode(value: &Value) -> Result<Self, DecodeError> {
        Ok(Self::decode_with(value, Meta::decode(value, Scope::Namespaced)?))
    }

    /// Reads a GRPCRoute.
    pub fn decode_grpc(value: &Value) -> Result<Self, DecodeError> {
        let mut meta = Meta::decode(value, Scope::Namespaced)?;
        meta.key = meta.key.with_kind(KeyKind::GrpcRoute);
        Ok(Self::decode_with(value, meta))
    }

    fn decode_with(value: &Value, meta: Meta) -> Self {
        let mut route = Self {
            meta,
            ..Self::default()
        };
        route.is_paused = has_annotation(value, PAUSE);
        route.requires_authentication = requires_authentication(value);
        let metadata = Field::root(value, "metadata");
        route.shared_with = metadata
            .field("annotations")
            .field(SHARE_WITH)
            .text()
            .map(Into::into);
        if route.meta.deleting {
            route.held_by = metadata.field("finalizers").decode();
        }
        ((), route.problems) = Field::root(value, "spec").collect(|spec| route.read(spec));
        route.read_login(value);
        let marks = own_annotations(value);
        // Any rule may have a gate, and then the annotation lists several ids.
        let has_several = marks.iter().any(|mark| mark.1.contains(','));
        if route.meta.deleting || has_several || route.rules.iter().any(Rule::may_split) {
            route.marks = marks.into_iter().collect();
        }
        route
    }

    fn read(&mut self, spec: Field<'_>) {
        spec.forbid_unknown(&["parentRefs", "hostnames", "rules"]);
        self.parents = spec.field("parentRefs").read_each(read_parent);
        let (hostnames, rules) = (spec.field("hostnames"), spec.field("rules"));
        for (name, at) in hostnames.decode::<Vec<String>>().iter().zip(hostnames.items()) {
            let name = at.accept(parse_hostname(name, true));
            self.hostnames
                .extend(name.filter(|name| !self.hostnames.contains(name)));
        }
        // The cache keeps the list, and most routes have one hostname.
        self.hostnames.shrink_to_fit();
        let kind = self.meta.key.kind;
        self.rules = rules.items().map(|at| read_rule(at, kind)).collect();
        if !rules.is_set() && kind != KeyKind::GrpcRoute {
            // The CRD's default is one empty rule: it matches every request and has no backend.
            self.rules = vec![read_rule(rules, kind)];
        }
        spec.limit("parentRefs", MAX_PARENTS);
        spec.limit("hostnames", MAX_HOSTNAMES);
        spec.limit("rules", MAX_RULES);
        if self.rules.iter().map(|rule| rule.matches.len()).sum::<usize>() > MAX_MATCHES {
            rules.refuse(format!("must have at most {MAX_MATCHES} matches together"));
        }
    }
}

fn read_parent(at: Field<'_>) -> Option<ParentRef> {
    let parent: HttpRouteParentRefs = at.decode_strict();
    Some(ParentRef {
        group: share_default(parent.group, GATEWAY_GROUP),
        kind: share_default(non_empty(parent.kind), "Gateway"),
        namespace: non_empty(parent.namespace),
        name: at.require("name", parent.name)?,
        section_name: non_empty(parent.section_name),
        port: at.check_port(parent.port),
    })
}

/// Keeps no copy of the default, which the API server writes into nearly every reference.
fn share_default(written: Option<String>, default: &'static str) -> Cow<'static, str> {
    written
        .filter(|text| text != default)
        .map_or(Cow::Borrowed(default), Cow::Owned)
}
