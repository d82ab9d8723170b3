//! Guards the command line, the metrics, the chart's values and the CRDs against the last release. The guard of the
//! library crates is in `e2e/structure`.

mod exit_codes;
mod flags;
mod manifests;
mod metrics;
mod schema;
mod variables;

use std::{fs, path::Path};

use routewright_fixtures::listing;

fn read(path: &str) -> String {
    fs::read_to_string(listing::locate(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Reads the source files of the operator that contain `word`, each without its module of tests.
fn read_sources_with(word: &str) -> Vec<String> {
    fn collect(path: &Path, texts: &mut Vec<String>) {
        let name = path.to_string_lossy();
        if path.is_dir() && !path.ends_with("tests") {
            for entry in fs::read_dir(path).unwrap() {
                collect(&entry.unwrap().path(), texts);
            }
        } else if name.ends_with(".rs") && !name.ends_with("tests.rs") {
            let text = fs::read_to_string(path).unwrap();
            texts.extend(text.split("#[cfg(test)]\nmod tests {").next().map(str::to_owned));
        }
    }
    let mut texts = Vec::new();
    for folder in [
        "framework",
        "controllers/garage",
        "controllers/tyk",
        "controllers/routewright",
    ] {
        collect(&listing::locate(folder).join("src"), &mut texts);
    }
    texts.retain(|text| text.contains(word));
    texts
}
