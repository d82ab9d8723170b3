//! Applies many manifests with one `kubectl`, which goes on after a refusal.

use std::collections::BTreeSet;

use routewright_e2e::base::sh;
use routewright_e2e::{Cluster, Result};
use serde_json::Value;

/// Asks for the validation that Helm 3 gets: the API server drops an undeclared field with a warning.
pub(super) const LENIENT: &str = "--validate=warn";
pub(super) const MODES: [&str; 3] = ["--server-side=false", "--server-side=true", LENIENT];
/// The words by which the API server refuses a manifest for its content.
const REFUSALS: [&str; 3] = [
    " is invalid",
    "strict decoding error",
    "failed to create typed patch object",
];

/// Returns the names of the accepted objects. Panics if another object fails for any reason but its content.
pub(super) fn apply(cluster: &Cluster, flag: &str, objects: &[Value]) -> Result<BTreeSet<String>> {
    let file = std::env::temp_dir().join(format!("field-slips-{}.json", std::process::id()));
    std::fs::write(&file, String::from_iter(objects.iter().map(Value::to_string))).unwrap();
    let output =
        sh::output(cluster.kubectl_command(["apply", flag, "-o=name", "-f", file.to_str().unwrap()])?);
    std::fs::remove_file(file).unwrap();
    let output = output?;
    let [names, errors] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    let accepted = BTreeSet::from_iter(
        names
            .lines()
            .map(|line| line.split_once('/').unwrap().1.to_owned()),
    );
    let refusals = errors
        .lines()
        .filter(|line| REFUSALS.iter().any(|words| line.contains(words)));
    assert_eq!(accepted.len() + refusals.count(), objects.len(), "{errors}");
    Ok(accepted)
}

pub(super) fn list(cluster: &Cluster, namespace: &str, kind: &str) -> Result<Vec<Value>> {
    let mut list: Value =
        serde_json::from_str(&cluster.kubectl(["get", kind, "-n", namespace, "-o=json"])?).unwrap();
    Ok(serde_json::from_value(list["items"].take()).unwrap())
}
