//! Lists the scenarios of `e2e/tests`, and those that an external cluster cannot run. Tests without a cluster are no scenarios.

use std::fs;
use std::path::{Path, PathBuf};

use crate::base::error::{IoContext, Result};

const GARAGE_NODES: &str = "a port inside the node that leads to three Garage processes";

/// The scenarios that only the harness's own node can run, and what each needs. Any other scenario fails on an external
/// cluster if it asks for the node.
const LEFT_OUT: [(&str, &str); 16] = [
    (
        "a_gateway_and_a_route_are_enough_to_be_served",
        "a cluster without the product's CRDs, whose network it enters for HTTPS",
    ),
    (
        "no_request_fails_while_pods_come_and_go",
        "to kill the process of a Pod",
    ),
    (
        "a_hanging_pod_and_a_killed_operator_delay_no_other_pod",
        "to freeze the process of a Pod",
    ),
    (
        "without_the_marker_every_pod_gets_and_loses_each_route",
        "to run `cleanup` inside the network of the Pods",
    ),
    (
        "a_node_ends_with_its_owner_however_that_ends",
        "a new node, because it tests the node itself",
    ),
    (
        "services_can_be_frozen_killed_and_restarted_and_nothing_stays",
        "a new node, because it tests the node itself",
    ),
    (
        "the_quick_starts_lead_from_an_empty_cluster_to_a_fetched_page_and_a_served_route",
        "a new node without a load balancer, with local images under public names",
    ),
    (
        "the_tyk_quick_start_and_the_page_about_authentication_work_on_an_empty_cluster",
        "a new node without a load balancer, with local images under public names",
    ),
    (
        "whatever_happens_to_the_leader_the_other_one_goes_on_and_nobody_writes_without_the_lease",
        "to freeze the process of a Pod and to drop its packets",
    ),
    (
        "an_api_server_without_its_store_is_not_hammered",
        "to freeze etcd",
    ),
    (
        "the_real_api_server_behaves_as_the_test_server_is_made_to",
        "to restart the API server, in the version whose answers were recorded",
    ),
    (
        "beside_the_real_garage_operator_no_bucket_is_lost_or_doubled",
        "a binary of garage-operator, which it starts inside the node",
    ),
    (
        "the_operator_keeps_what_every_released_version_stored",
        "to write recorded objects into etcd, with their uids",
    ),
    (
        "of_two_buckets_that_race_for_an_alias_exactly_one_is_ready",
        GARAGE_NODES,
    ),
    ("with_one_node_down_no_bucket_and_no_key_is_deleted", GARAGE_NODES),
    ("a_node_that_is_behind_does_not_end_a_deletion", GARAGE_NODES),
];

/// A test that needs a cluster.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ListedScenario {
    /// The test program.
    pub(crate) program: String,
    /// The name of the test function.
    pub(crate) name: String,
}

/// Returns what a scenario needs, if an external cluster cannot run it.
pub(crate) fn find_need(scenario: &str) -> Option<&'static str> {
    let found = LEFT_OUT.into_iter().find(|(name, _)| *name == scenario);
    found.map(|(_, need)| need)
}

/// Reads the scenarios from the sources, sorted by program and name.
pub(crate) fn list_scenarios() -> Result<Vec<ListedScenario>> {
    let mut found = Vec::new();
    for path in list_folder(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests"))? {
        let program = path.file_stem().unwrap_or_default().to_string_lossy();
        let files = match path.is_dir() {
            true => list_folder(&path)?,
            false => vec![path.clone()],
        };
        for file in files
            .iter()
            .filter(|file| file.extension().is_some_and(|e| e == "rs"))
        {
            let source = fs::read_to_string(file).at("read", file)?;
            found.extend(find_names(&source).map(|name| ListedScenario {
                program: program.to_string(),
                name: name.to_owned(),
            }));
        }
    }
    found.sort();
    Ok(found)
}

/// Describes each scenario in a line: its program, its name, and what it needs if only the test node can run it.
///
/// # Errors
/// When the sources cannot be read.
pub fn describe_scenarios() -> Result<Vec<String>> {
    let describe = |ListedScenario { program, name }| match find_need(&name) {
        Some(need) => format!("{program} {name} (test node only; needs {need})"),
        None => format!("{program} {name}"),
    };
    Ok(list_scenarios()?.into_iter().map(describe).collect())
}

fn list_folder(folder: &Path) -> Result<Vec<PathBuf>> {
    let entries = fs::read_dir(folder).at("read", folder)?;
    Ok(entries.flatten().map(|entry| entry.path()).collect())
}

/// Finds the test functions that ask for a cluster.
fn find_names(source: &str) -> impl Iterator<Item = &str> {
    let tests = source
        .split("#[tokio::test")
        .flat_map(|part| part.split("#[test]"));
    tests.skip(1).filter_map(|test| {
        let (name, rest) = test.split_once("fn ")?.1.split_once('(')?;
        let body = rest.split("\n}\n").next()?;
        (body.contains("scenario(") || body.contains("may_start_node(")).then_some(name)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tests_with_a_cluster_are_scenarios() {
        let source = "#[tokio::test(flavor = \"multi_thread\")]\n#[ignore]\nasync fn a() {\n    scenario(\"a\")\n}\n\
                      #[test]\nfn text() {\n    switched_on(\"text\")\n}\nfn helper() {\n    scenario(\"\")\n}\n\
                      #[test]\nfn b() {\n    may_start_node(\"b\")\n}\n";
        assert_eq!(find_names(source).collect::<Vec<_>>(), ["a", "b"]);
    }

    #[test]
    fn the_list_has_every_scenario_and_at_least_sixty_run_on_any_cluster() {
        let (left_out, portable): (Vec<_>, Vec<_>) = list_scenarios()
            .unwrap()
            .into_iter()
            .partition(|one| find_need(&one.name).is_some());
        assert_eq!(
            left_out.len(),
            LEFT_OUT.len(),
            "LEFT_OUT names a scenario that does not exist"
        );
        assert!(portable.len() >= 60, "{}", portable.len());
        let lines = describe_scenarios().unwrap();
        assert_eq!(lines.len(), portable.len() + left_out.len());
        assert_eq!(
            lines
                .iter()
                .filter(|line| line.contains("test node only"))
                .count(),
            left_out.len()
        );
    }
}
