//! One API at work on a request: what it can see of the gateway, and which of its operations a path means.

use std::{collections::BTreeMap, sync::Arc};

use http::Method;

use crate::{
    compiled_api::Program, data_plane::Plane, handle::Shared, operations::Operation, state::Api,
    switches::Switches,
};

/// The parts of the gateway that a request depends on.
pub(crate) struct Surroundings<'a> {
    pub(crate) plane: &'a Plane,
    pub(crate) switches: Switches,
    pub(crate) environment: &'a BTreeMap<String, String>,
    /// Has the keys, policies and counters.
    pub(crate) shared: &'a Shared,
}

/// Status and message of an error of the gateway.
pub(crate) type Refusal = (u16, &'static str);

/// An API and its surroundings.
pub(crate) struct Visit<'a> {
    pub(crate) around: &'a Surroundings<'a>,
    pub(crate) api: &'a Api,
    pub(crate) program: &'a Arc<Program>,
}

impl<'a> Visit<'a> {
    /// Returns the operations of every method that match a path with or without the listen path, in Tyk's order.
    pub(crate) fn operations_on(&self, path: &str) -> impl Iterator<Item = &'a Operation> + use<'a> {
        let stripped = self.api.listen.strip(path);
        let versions = self.program.versions.as_ref();
        let unversioned = versions.and_then(|versions| versions.without_name(&stripped));
        let forms = [Some(path.to_owned()), Some(stripped), unversioned];
        let all = self.program.operations.iter();
        all.filter(move |one| forms.iter().flatten().any(|form| one.pattern.is_match(form)))
    }

    pub(crate) fn operations(&self, method: &Method, path: &str) -> Vec<&'a Operation> {
        self.operations_on(path)
            .filter(|one| one.method == method.as_str())
            .collect()
    }
}
