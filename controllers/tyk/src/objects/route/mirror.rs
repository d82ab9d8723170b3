//! Decodes a RequestMirror filter.

use gateway_api::httproutes as api;

use super::{BackendRef, Mirror, backend::check_namespace};
use crate::objects::field::{Field, non_empty};

pub(super) fn read_mirror(at: Field<'_>, index: usize) -> Option<Mirror> {
    let written: api::HttpRouteRulesFiltersRequestMirror = at.decode_strict();
    let share = match (written.percent, written.fraction) {
        (Some(_), Some(_)) => at.field("fraction").fail("must not be set together with percent"),
        (Some(percent), None) => at.field("percent").check_range(percent, 0..=100).zip(Some(100)),
        (None, Some(fraction)) => read_fraction(at.field("fraction"), &fraction),
        (None, None) => Some((1, 1)),
    };
    let (target, written) = (at.field("backendRef"), written.backend_ref);
    let backend = BackendRef {
        group: written.group.unwrap_or_default(),
        kind: non_empty(written.kind).unwrap_or_else(|| "Service".into()),
        namespace: non_empty(written.namespace),
        name: target.require("name", written.name)?,
        port: target.check_port(written.port),
        weight: 1,
        filters: None,
    };
    Some(Mirror {
        index,
        backend: check_namespace(backend, target)?,
        share: share?,
    })
}

fn read_fraction(
    at: Field<'_>,
    written: &api::HttpRouteRulesFiltersRequestMirrorFraction,
) -> Option<(u32, u32)> {
    let whole = written.denominator.unwrap_or(100);
    let denominator = at.field("denominator").check_range(whole, 1..=i32::MAX)?;
    let numerator = at.field("numerator").check_range(written.numerator, 0..=whole)?;
    Some((numerator, denominator))
}
