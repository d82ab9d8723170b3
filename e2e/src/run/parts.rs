//! The named parts of the full suite. `quick`, `unit` and `fake-api` divide the tests without `#[ignore]`, and the rows of
//! the other parts select the rest. docs/src/testing.md says what each part needs.

use super::lanes::Load;
use crate::tools::prebuilt::VERSION_VARIABLE;
use crate::tools::programs::Program;

/// The program of `e2e/tests`.
pub(super) const SCENARIOS: &str = "scenarios";
/// The program with only the scenarios of `cargo test-fast`.
const LOCAL: &str = "local";
/// Stands for every part with real programs, except that with a Tyk Gateway.
pub(super) const CLUSTER: &str = "cluster";
pub(super) const REAL_TYK: &str = "real-tyk";
/// Also takes the ignored scenarios that no row selects.
pub(super) const REMAINDER: &str = "outages";

#[derive(Debug, PartialEq, Eq)]
pub(super) struct SuitePart {
    pub(super) name: &'static str,
    pub(super) about: &'static str,
    pub(super) members: Members,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Members {
    /// The tests of [`QUICK`], without the slow ones.
    Quick,
    /// The tests in `src`, the doc tests, and the rest of [`UNIT_PROGRAMS`]. The simulator's crate belongs to other parts.
    Unit,
    /// The rest of all other programs.
    FakeApi,
    /// The optimised simulator, and these rows.
    Simulator(&'static [Row]),
    /// The longest row comes first.
    Rows(&'static [Row]),
}

const UNIT_PROGRAMS: [&str; 7] = [
    "pure",
    "translate",
    "decisions",
    "tyk_size",
    "crds",
    SCENARIOS,
    LOCAL,
];

/// `cargo test-fast` builds only these programs and [`LOCAL`].
#[rustfmt::skip]
pub(super) static QUICK: [Row; 4] = [
    tests("framework", ""),
    tests("pure", ""),
    tests("garage", ""),
    tests("tyk", "tyk_resources:: tyk_route:: tyk_extensions::matching:: tyk_extensions::filters:: tyk_extensions::protection::"),
];
/// These words in a name mark the sweeps, the bursts and the tests of size, which `quick` leaves to the next two parts.
const SLOW: [&str; 7] = [
    "crash", "killed", "burst", "hundred", "thousand", "grid::", "fuzz::",
];

/// Returns the row of [`QUICK`] for a program.
pub(super) fn find_quick_row(program: &Program) -> Option<&'static Row> {
    QUICK
        .iter()
        .find(|row| program.kind == "test" && row.program == program.name)
}

impl Members {
    /// Returns the part that runs the tests of a program, except those of `quick`.
    pub(super) fn of_program(program: &Program) -> Self {
        if program.kind != "test" || UNIT_PROGRAMS.contains(&program.name.as_str()) {
            Self::Unit
        } else {
            Self::FakeApi
        }
    }

    /// Returns the one part that runs a test without `#[ignore]`.
    pub(super) fn of_test(program: &Program, test: &str) -> Self {
        let is_slow = SLOW.iter().any(|word| test.contains(word));
        if !is_slow && find_quick_row(program).is_some_and(|row| row.selects(test)) {
            Self::Quick
        } else {
            Self::of_program(program)
        }
    }
}

/// Whether a program runs the operator's binary on a cluster.
pub(super) fn has_scenarios(program: &str) -> bool {
    [SCENARIOS, LOCAL].contains(&program)
}

/// One process of a test program, and so one cluster.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Row {
    /// The name of a test program, or `routewright_NAME` for the tests in that library.
    pub(super) program: &'static str,
    /// The beginnings of the tests' names, with spaces between them. Empty selects the whole program.
    pub(super) prefixes: &'static str,
    /// Whether it also takes the ignored tests that no prefix selects.
    pub(super) has_all_ignored: bool,
    pub(super) variables: &'static [(&'static str, &'static str)],
    pub(super) load: Load,
}

impl Row {
    pub(super) fn selects(&self, test: &str) -> bool {
        self.prefixes.split(' ').any(|prefix| test.starts_with(prefix))
    }

    const fn with(self, variables: &'static [(&'static str, &'static str)]) -> Self {
        Self { variables, ..self }
    }

    const fn with_all_ignored(self) -> Self {
        Self {
            has_all_ignored: true,
            ..self
        }
    }

    const fn busy(self) -> Self {
        Self {
            load: Load::Busy,
            ..self
        }
    }

    const fn large(self) -> Self {
        Self {
            load: Load::LargeCluster,
            ..self
        }
    }
}

const fn tests(program: &'static str, prefixes: &'static str) -> Row {
    Row {
        program,
        prefixes,
        has_all_ignored: false,
        variables: &[],
        load: Load::Cluster,
    }
}

const fn scenarios(prefixes: &'static str) -> Row {
    tests(SCENARIOS, prefixes)
}

const WITHOUT_PODS: &str =
    "contract::foreign contract::hostile contract::requests contract::rights contract::conditions";
/// The other stories of this program never start a Tyk Gateway.
const ON_A_GATEWAY: Row = tests(
    "tyk",
    "tyk_extensions:: transparency:: tyk_route::real:: tyk_route::orphans:: tyk_route::second_tyk::",
)
.with_all_ignored();
const PREBUILT_GARAGE: &[(&str, &str)] = &[("E2E_GARAGE", "2.2")];
/// For scenarios that each start several servers, which miss their deadlines side by side on two processors.
const IN_TURN: &[(&str, &str)] = &[("RUST_TEST_THREADS", "1")];

/// From cheap to dear.
#[rustfmt::skip]
pub(super) static PARTS: [SuitePart; 20] = [
    SuitePart { name: "quick", about: "the main stories of the framework, Garage and Tyk, on servers inside the process", members: Members::Quick },
    SuitePart { name: "unit", about: "pure functions, doc tests, the fuzzer and the tests of size", members: Members::Unit },
    SuitePart { name: "fake-api", about: "the commands, Tyk's extensions, crash sweeps and bursts, on servers inside the process", members: Members::FakeApi },
    SuitePart { name: "local", about: "a bucket becomes a page through a real API server, Garage and Traefik", members: Members::Rows(&[
        tests(LOCAL, WITHOUT_PODS).with(&[(VERSION_VARIABLE, "1.34")]),
        tests(LOCAL, "prebuilt::a_website_is_exposed_by_traefik_on_kubernetes_1_34 prebuilt::the_demo prebuilt::an_interrupted"),
    ]) },
    SuitePart { name: "render", about: "the chart's renderings, the alerts, the release script and the book", members: Members::Rows(&[
        scenarios("chart::assets chart::documents chart::queries chart::settings chart::signals chart::text").busy(),
        scenarios("prebuilt::helm samples::the_health_check tyk_quick_start::the_notes").busy(),
        tests("crds", "book::").busy(),
    ]) },
    SuitePart { name: "histories", about: "two simulated histories of each family, and the simulator's own tests", members: Members::Rows(&[
        tests("replay", "two_histories").busy(),
        tests("routewright_sim", "").busy(),
    ]) },
    SuitePart { name: "mistakes", about: "the table of mistakes under traffic, on the stand-in for Tyk", members: Members::Rows(&[
        scenarios("mistakes::each").with(&[(VERSION_VARIABLE, "1.34"), ("E2E_GARAGE", "2.2")]),
        scenarios("field_slips::no_slip").with(&[(VERSION_VARIABLE, "1.34"), ("E2E_GARAGE", "2.2"), ("E2E_SLIP_STEP", "17")]),
        scenarios("field_slips::each_slip").with(&[(VERSION_VARIABLE, "1.34"), ("E2E_GARAGE", "2.2"), ("E2E_SLIP_STEP", "17")]),
    ]) },
    SuitePart { name: "smoke", about: "the chart, a website, a managed Gateway and the upgrade records on kind", members: Members::Rows(&[
        scenarios("upgrade::").with(PREBUILT_GARAGE),
        scenarios("tyk_managed::"),
        scenarios("website:: garage_chart::a_pod operator:: cluster::admission cluster::the_audit").with(PREBUILT_GARAGE),
    ]) },
    SuitePart { name: "sim", about: "hundreds of simulated histories, and every seed of the model", members: Members::Simulator(&[
        tests("routewright_tyk", "model::tests::incremental::").with(&[("TYK_MODEL_SEQUENCES", "10000")]).busy(),
        tests("tyk", "tyk_extensions::bypass_sets::").with(&[("BYPASS_SETS", "2000")]).busy(),
        tests("tyk", "tyk_extensions::differential::").with(&[("TYK_DIFFERENTIAL_SETS", "200")]).busy(),
    ]) },
    SuitePart { name: "packages", about: "the operator from `cargo install` of the packages", members: Members::Rows(&[
        scenarios("installed::an_operator_from_the_packages").busy(),
    ]) },
    SuitePart { name: "git-url", about: "the operator from `cargo install` of a git URL", members: Members::Rows(&[
        scenarios("installed::an_operator_from_a_git_url").busy(),
    ]) },
    SuitePart { name: "storage", about: "buckets, keys, restores and upgrades on Garage 2.5", members: Members::Rows(&[
        tests("garage_real", ""),
        scenarios("restore::"),
        scenarios("upgrade::"),
        scenarios("garage_nodes::").with(IN_TURN),
        scenarios("awkward_sites::").with(&[(VERSION_VARIABLE, "1.34")]),
        scenarios("awkward_sites::").with(&[(VERSION_VARIABLE, "1.34"), ("E2E_GARAGE", "2.2"), ("E2E_AWKWARD_SPECS", "50")]),
        scenarios("previews::").with(&[(VERSION_VARIABLE, "1.34")]),
        scenarios("previews::").with(&[(VERSION_VARIABLE, "1.34"), ("E2E_GARAGE", "2.2"), ("E2E_PREVIEWS", "5")]),
        scenarios("buckets:: cluster::garage"),
        scenarios("garage_operator::"),
    ]) },
    SuitePart { name: "websites", about: "exposure with Contour and on Kubernetes 1.33, a real site, and `translate` beside an API server", members: Members::Rows(&[
        scenarios("contract::"),
        scenarios("real_site::"),
        scenarios("contests::"),
        scenarios("login::on_traefik"),
        scenarios("site_changes::a_switch"),
        scenarios("traffic::"),
        scenarios("exposure::"),
        scenarios("verdicts::"),
        scenarios(WITHOUT_PODS).with(&[(VERSION_VARIABLE, "1.33")]),
        scenarios("prebuilt::a_website_is_exposed_by_traefik_on_kubernetes_1_33"),
    ]) },
    SuitePart { name: "install", about: "installs, upgrades and uninstalls by Helm", members: Members::Rows(&[
        scenarios("chart::combinations"),
        scenarios("chart::life"),
        scenarios("chart::admission chart::pipelines chart::tyk chart::keys"),
        scenarios("field_slips::no_slip").with(&[(VERSION_VARIABLE, "1.34"), ("E2E_GARAGE", "2.2")]).busy(),
        scenarios("field_slips::each_slip").with(&[(VERSION_VARIABLE, "1.34"), ("E2E_GARAGE", "2.2")]).busy(),
        scenarios("chart::hostname_owners").with(&[(VERSION_VARIABLE, "1.34")]),
        scenarios("chart::rollback").with(&[(VERSION_VARIABLE, "1.34")]),
    ]) },
    SuitePart { name: "neighbours", about: "Helm's wait, Argo CD and cert-manager, on a control plane without Pods", members: Members::Rows(&[
        scenarios("neighbours::"),
    ]) },
    SuitePart { name: "guides", about: "the quick starts, the samples and the kubectl plugin", members: Members::Rows(&[
        scenarios("samples::the_quick_starts"),
        scenarios("diagnose::"),
        scenarios("tyk_quick_start::the_tyk"),
        scenarios("tyk_quick_start::the_guide"),
        scenarios("garage_chart::the_chart"),
        scenarios("samples::every_sample"),
    ]) },
    SuitePart { name: "gateways", about: "routes and replicas of Tyk, and the conformance suite on its stand-in", members: Members::Rows(&[
        scenarios("tyk_fleet::").with(IN_TURN),
        scenarios("conformance_extensions::"),
        scenarios("tyk::"),
        scenarios("conformance::"),
    ]) },
    SuitePart { name: REMAINDER, about: "lost nodes, a frozen API server and a killed operator", members: Members::Rows(&[
        scenarios("disturbed::kills disturbed::outages"),
        scenarios("disturbed::kinds disturbed::example"),
    ]) },
    SuitePart { name: "api-server", about: "the in-process API server against Kubernetes 1.36", members: Members::Rows(&[
        scenarios("disturbed::conformity"),
    ]) },
    SuitePart { name: REAL_TYK, about: "documents and requests on the Tyk Gateway in TYK_GATEWAY_BIN", members: Members::Rows(&[
        scenarios("incidents::").with(PREBUILT_GARAGE).large(),
        scenarios("tyk_week::").large(),
        scenarios("tyk_rollback::").large(),
        scenarios("tyk_many_sites::").with(PREBUILT_GARAGE).large(),
        scenarios("site_changes::a_rollback"),
        scenarios("tyk_documents::").with(IN_TURN),
        scenarios("tyk_protected::"),
        scenarios("tyk_providers::"),
        scenarios("login::on_tyk"),
        scenarios("mistakes::each").with(PREBUILT_GARAGE),
        scenarios("tyk_access::"),
        scenarios("tyk_backup::"),
        scenarios("odd_clusters::"),
        scenarios("tyk_migration::"),
        scenarios("tyk_production::"),
        scenarios("tyk_public::"),
        ON_A_GATEWAY.busy(),
        tests("sync", "real::"),
        tests("gateway_contract", ""),
        scenarios("tyk_managed::"),
    ]) },
];

impl SuitePart {
    pub(super) fn rows(&self) -> &'static [Row] {
        match self.members {
            Members::Rows(rows) | Members::Simulator(rows) => rows,
            _ => &[],
        }
    }

    /// Whether a word of the command line asks for this part.
    pub(super) fn is_named(&self, word: &str) -> bool {
        word == self.name
            || word == CLUSTER
                && self.name != REAL_TYK
                && self.rows().iter().any(|row| has_scenarios(row.program))
    }
}

/// Whether the part with a Tyk Gateway runs this program. The other parts then run it on the stand-in alone.
pub(super) fn is_repeated_on_tyk(program: &str) -> bool {
    let mut rows = PARTS
        .iter()
        .filter(|part| part.name == REAL_TYK)
        .flat_map(SuitePart::rows);
    rows.any(|row| row.program == program)
}

/// Returns the parts with a row that selects a scenario.
pub(super) fn find_parts(scenario: &str) -> Vec<&'static str> {
    let selects = |row: &Row| has_scenarios(row.program) && row.selects(scenario);
    PARTS
        .iter()
        .filter(|part| part.rows().iter().any(selects))
        .map(|part| part.name)
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::base::env::repository;

    #[test]
    fn a_release_needs_every_part() {
        let read =
            |name: &str| std::fs::read_to_string(repository().join(".github/workflows").join(name)).unwrap();
        let suite: Value = serde_saphyr::from_str(&read("suite.yaml")).unwrap();
        let names: Vec<_> = PARTS.iter().map(|part| part.name).collect();
        assert_eq!(suite["jobs"]["part"]["strategy"]["matrix"]["part"], json!(names));
        let release: Value = serde_saphyr::from_str(&read("release.yaml")).unwrap();
        assert_eq!(release["jobs"]["suite"]["uses"], "./.github/workflows/suite.yaml");
        assert_eq!(release["jobs"]["gates"]["needs"], json!(["suite"]));
    }

    #[test]
    fn ci_runs_the_fast_command_and_the_other_parts_up_to_smoke() {
        let read_after = |file: &str, start: &str| {
            let text = std::fs::read_to_string(repository().join(file)).unwrap();
            let (_, rest) = text.split_once(start).unwrap();
            rest.split(['"', '}', '\n']).next().unwrap().to_owned()
        };
        assert!(read_after(".ci/run", "\n    cargo test-fast").starts_with(" 2>&1"));
        let fast = read_after(".cargo/config.toml", "test --lean ");
        let further = read_after(".ci/run", "cargo test-all --lean ${CI_TIERS:-");
        let mut named: Vec<_> = fast.split(' ').chain(further.split(' ')).collect();
        let names = PARTS.iter().map(|part| part.name);
        let mut expected: Vec<_> = names.take_while(|name| *name != "sim").collect();
        named.sort_unstable();
        expected.sort_unstable();
        assert_eq!(named, expected);
    }

    #[test]
    fn a_test_that_is_not_quick_stays_in_the_part_of_its_program() {
        for (kind, name, test, part) in [
            ("test", "garage", "exposure::routes::serves", Members::Quick),
            ("test", "garage", "exposure::crash::recovers", Members::FakeApi),
            ("test", "tyk", "new::serves", Members::FakeApi),
            ("test", "pure", "fuzz::holds", Members::Unit),
            ("test", "new", "serves", Members::FakeApi),
            ("lib", "garage", "decides", Members::Unit),
        ] {
            let program = Program {
                folder: String::new(),
                name: name.to_owned(),
                kind: kind.to_owned(),
                path: name.into(),
            };
            assert_eq!(Members::of_test(&program, test), part, "{name} {test}");
        }
    }

    #[test]
    fn real_tyk_selects_each_file_whose_stories_can_use_a_gateway() {
        let mut grep = crate::base::sh::command("grep", ["-rlE", r"on_each_tyk|\bReal::", "."]);
        grep.current_dir(repository().join("controllers/routewright/tests/tyk"));
        for file in crate::base::sh::run(grep).unwrap().lines() {
            let module = file
                .trim_start_matches("./")
                .replace(".rs", "/")
                .replace('/', "::");
            assert!(ON_A_GATEWAY.selects(&module), "add {module} to ON_A_GATEWAY");
        }
    }

    #[test]
    fn a_row_selects_by_the_beginning_of_a_name() {
        assert_eq!(find_parts("chart::tyk::goes"), ["install"]);
        assert_eq!(find_parts("contract::conditions::waits"), ["local", "websites"]);
        assert_eq!(find_parts("new::tyk::serves"), [""; 0]);
    }
}
