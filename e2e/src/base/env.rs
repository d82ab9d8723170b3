//! Reads the surroundings of a run: variables, and the folders of the checkout.

use std::path::{Path, PathBuf};

use crate::base::error::{Error, Result};

/// Returns a variable that is set and not empty.
pub fn read_variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Cargo's build directory.
pub(crate) fn target_folder() -> PathBuf {
    // A relative name would otherwise depend on the folder in which a test runs.
    repository().join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()))
}

/// The root of the repository.
pub fn repository() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.parent().unwrap_or(here).to_path_buf()
}

/// Returns this user's cache of tools.
pub(crate) fn cache_folder() -> Result<PathBuf> {
    let below = |name, path| read_variable(name).map(|root| Path::new(&root).join(path));
    below("ROUTEWRIGHT_TOOLS", "")
        .or_else(|| below("XDG_CACHE_HOME", "routewright/tools"))
        .or_else(|| below("HOME", ".cache/routewright/tools"))
        .and_then(|folder| std::path::absolute(folder).ok())
        .ok_or_else(|| Error::Missing("a cache folder: set ROUTEWRIGHT_TOOLS".to_owned()))
}
