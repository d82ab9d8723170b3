//! Finds the parts of a grant that permit less or more than they seem to, for events, `check` and `translate`. Pure.

use routewright_crds::unknown_fields::UNKNOWN_FIELD;

use super::{
    Grant,
    grant_object::{GrantPart, GrantSpec},
};

const COVERS_ALL: &str = "GrantCoversAll";

/// One finding about a grant.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct GrantWarning {
    /// The reason of the event.
    pub reason: &'static str,
    /// The field, its effect and the remedy.
    pub message: String,
}

/// Lists the void parts of a grant, its ignored fields, and then the parts that cover every object of a kind.
pub fn list_warnings(grant: &Grant) -> Vec<GrantWarning> {
    let spec = &grant.spec;
    let void = spec
        .flaws
        .iter()
        .map(|(part, flaw)| format!("{part} permits nothing, because {flaw}; correct or remove the field"));
    let ignored = spec
        .ignored
        .iter()
        .map(|fields| format!("Routewright ignores a part of the spec: {fields}"));
    let unknown = void.chain(ignored).map(|message| GrantWarning {
        reason: UNKNOWN_FIELD,
        message,
    });
    let wide = describe_wide_parts(spec).into_iter().map(|message| GrantWarning {
        reason: COVERS_ALL,
        message,
    });
    unknown.chain(wide).collect()
}

/// The API server drops a field without a value, so an unset value of a template looks like an omitted field. An omission
/// counts if it opens every bucket to keys.
fn describe_wide_parts(spec: &GrantSpec) -> Vec<String> {
    if spec.flaws.contains_key(&GrantPart::Whole) {
        return Vec::new();
    }
    let admits_keys = spec.from.iter().any(|from| from.kind == "GarageKey");
    if spec.targets().is_empty() && (spec.to.is_some() || admits_keys) {
        let message = "spec.to lists no target, so it covers every GarageCluster and GarageBucket of this namespace; list \
                       the targets, unless you mean all of them";
        return vec![message.to_owned()];
    }
    let wide = spec.list_sound_targets().filter(|(_, to)| match &to.name {
        Some(name) => name.is_empty(),
        None => admits_keys && to.kind == "GarageBucket",
    });
    wide.map(|(index, to)| {
        let kind = &to.kind;
        format!("spec.to[{index}] has no name, so it covers every {kind} of this namespace; name one, unless you mean all of them")
    })
    .collect()
}
