//! Runs the unmodified Gateway API conformance suite against Routewright and a Tyk, and counts the results. Lists the tests
//! that must pass, and the skipped tests with reasons. docs/conformance explains the results to users.

mod planes;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use serde_json::json;

use crate::base::env::repository;
use crate::base::error::{Error, IoContext, Result};
use crate::base::sh::{self, say};
use crate::base::wait::blocking;
use crate::cluster::Cluster;
use crate::cluster::workbench::Workbench;
use crate::install::operator::Operator;
use crate::install::tyk::{Tyk, Which};
use crate::tools::Part;

/// The GatewayClass of a run.
pub const CLASS: &str = "routewright";
/// Its controller.
pub const CONTROLLER: &str = "routewright.dev/tyk";
/// The profile of every run.
pub const PROFILE: &str = "GATEWAY-HTTP";
/// The further profile of a run with extensions, and its core tests.
const GRPC_PROFILE: &str = "GATEWAY-GRPC";
const GRPC_CORE: [&str; 5] = [
    "GRPCExactMethodMatching",
    "GRPCRouteHeaderMatching",
    "GRPCRouteListenerHostnameMatching",
    "GRPCRouteMultipleGateways",
    "GRPCRouteWeight",
];

/// The least number of extended features that a run with extensions must report.
pub const MIN_EXTENDED_FEATURES: usize = 24;
/// The same for a run on managed data planes.
const MIN_MANAGED_FEATURES: usize = 31;
/// An address of a documentation range, which no Service of the cluster has.
const UNUSABLE_ADDRESS: &str = "192.0.2.1";

/// The settings of a run.
#[derive(Debug, Clone, Default)]
pub struct RunOptions {
    /// Enables every extension and skips no test.
    pub extensions: bool,
    /// Routewright runs a Tyk for each Gateway. Needs `extensions`.
    pub managed: bool,
    /// Runs only these tests, without a report; empty for the whole suite.
    pub tests: Vec<String>,
}

/// The expected result of a core test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expected {
    /// It looks at status alone, and passes.
    Status,
    /// It sends requests, and passes.
    Traffic,
    /// It needs what Tyk Operator 1.6 leaves out: the heading and the words of its documentation that say so.
    LeftOut(&'static str, &'static str),
}

const EXACT: Expected = Expected::LeftOut(
    "Matches",
    "`path` with `type: Exact` or `RegularExpression`: not supported",
);
const HEADERS: Expected = Expected::LeftOut("Matches", "`headers`: not supported");

/// The core tests of the profile.
pub const CORE: [(&str, Expected); 40] = [
    ("GatewayClassObservedGenerationBump", Expected::Status),
    ("GatewayInvalidRouteKind", Expected::Status),
    ("GatewayInvalidTLSConfiguration", Expected::Status),
    ("GatewayListenerUnsupportedProtocol", Expected::Status),
    ("GatewayModifyListeners", Expected::Status),
    ("GatewayNameMaximumLength", Expected::Status),
    ("GatewayObservedGenerationBump", Expected::Status),
    ("GatewayPreserveForeignConditions", Expected::Status),
    ("GatewaySecretInvalidReferenceGrant", Expected::Status),
    ("GatewaySecretMissingReferenceGrant", Expected::Status),
    ("GatewaySecretReferenceGrantAllInNamespace", Expected::Status),
    ("GatewaySecretReferenceGrantSpecific", Expected::Status),
    ("GatewayWithAttachedRoutes", Expected::Status),
    ("HTTPRouteCrossNamespace", Expected::Traffic),
    ("HTTPRouteExactPathMatching", EXACT),
    ("HTTPRouteHTTPSListener", Expected::Traffic),
    ("HTTPRouteHeaderMatching", HEADERS),
    ("HTTPRouteHostnameIntersection", Expected::Traffic),
    ("HTTPRouteInvalidBackendRefUnknownKind", Expected::Traffic),
    ("HTTPRouteInvalidCrossNamespaceBackendRef", Expected::Traffic),
    ("HTTPRouteInvalidCrossNamespaceParentRef", Expected::Status),
    ("HTTPRouteInvalidNonExistentBackendRef", Expected::Traffic),
    (
        "HTTPRouteInvalidParentRefNotMatchingSectionName",
        Expected::Status,
    ),
    ("HTTPRouteInvalidReferenceGrant", Expected::Traffic),
    ("HTTPRouteListenerHostnameMatching", Expected::Traffic),
    ("HTTPRouteMatching", HEADERS),
    ("HTTPRouteMatchingAcrossRoutes", HEADERS),
    (
        "HTTPRouteMultipleGateways",
        Expected::LeftOut(
            "HTTPRoute Conditions",
            "`DataPlaneShared`: another parent Gateway already serves this route on the same hostname and data plane",
        ),
    ),
    ("HTTPRouteNoBackendRefs", EXACT),
    ("HTTPRouteObservedGenerationBump", Expected::Status),
    (
        "HTTPRoutePartiallyInvalidViaInvalidReferenceGrant",
        Expected::Traffic,
    ),
    ("HTTPRoutePathMatchOrder", EXACT),
    ("HTTPRoutePreserveForeignStatus", Expected::Status),
    (
        "HTTPRouteRedirectHostAndStatus",
        Expected::LeftOut(
            "Filters",
            "`RequestRedirect`: supported if `hostname` is set and `path.type` is `ReplaceFullPath`",
        ),
    ),
    ("HTTPRouteReferenceGrant", Expected::Traffic),
    (
        "HTTPRouteRequestHeaderModifier",
        Expected::LeftOut("Filters", "`RequestHeaderModifier`: `add` is not supported"),
    ),
    ("HTTPRouteRuleOrder", EXACT),
    ("HTTPRouteServiceTypes", EXACT),
    ("HTTPRouteSimpleSameNamespace", Expected::Traffic),
    ("HTTPRouteWeight", Expected::Traffic),
];

/// Extended tests of features that are not claimed as a whole, but that pass: a second run of the same program, without
/// a report, asks for exactly these.
pub const BESIDES: [&str; 2] = [
    "GatewayInvalidParametersRef",
    "HTTPRouteInvalidParentRefSectionNameNotMatchingPort",
];
const BESIDES_FEATURES: &str =
    "Gateway,HTTPRoute,ReferenceGrant,GatewayInfrastructure,HTTPRouteParentRefPort";

/// How a test ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// It passed.
    Passed,
    /// It failed.
    Failed,
    /// The suite left it out, by the list or by its features.
    Skipped,
}

/// The results of a run.
#[derive(Debug, Clone, Default)]
pub struct Outcome {
    /// Each test that ran or was left out, with seconds.
    pub tests: BTreeMap<String, (Verdict, f64)>,
    /// The suite's own report, unchanged.
    pub report: String,
    /// Every extension was enabled, so every core test must pass.
    pub extensions: bool,
    /// The data planes were managed.
    pub managed: bool,
}

impl std::fmt::Display for Verdict {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Passed => "passed",
            Self::Failed => "failed",
            Self::Skipped => "skipped",
        })
    }
}

impl Outcome {
    fn passed(&self, wanted: impl Fn(Expected) -> bool) -> (usize, usize) {
        let of = CORE.iter().filter(|(_, e)| wanted(*e));
        let names: Vec<&str> = of.map(|(name, _)| *name).collect();
        let good = |name: &&&str| self.tests.get(**name).is_some_and(|t| t.0 == Verdict::Passed);
        (names.iter().filter(good).count(), names.len())
    }

    /// Core tests that look at status alone: passed, of how many.
    pub fn status(&self) -> (usize, usize) {
        self.passed(|e| e == Expected::Status)
    }

    /// All core tests: passed, of how many.
    pub fn core(&self) -> (usize, usize) {
        self.passed(|_| true)
    }

    /// Returns the extended features that the report lists as supported in [`PROFILE`].
    pub fn extended_features(&self) -> Vec<&str> {
        let mut profiles = self.report.split("\n- core:");
        let own = profiles.find(|profile| profile.contains(&format!("name: {PROFILE}")));
        let lines = own.unwrap_or_default().lines().map(str::trim);
        let listed = lines.skip_while(|line| *line != "supportedFeatures:").skip(1);
        listed.map_while(|line| line.strip_prefix("- ")).collect()
    }

    /// The tests that failed, one line each.
    pub fn failed(&self) -> Vec<String> {
        let failed = self.tests.iter().filter(|(_, t)| t.0 == Verdict::Failed);
        failed.map(|(name, _)| format!("{name} failed")).collect()
    }

    /// Lists the failed tests, and those of `asked` that did not run.
    pub fn wrong_among(&self, asked: &[String]) -> Vec<String> {
        let has_run = |name: &String| self.tests.get(name).is_some_and(|t| t.0 != Verdict::Skipped);
        let absent = asked.iter().filter(|name| !has_run(name));
        let mut lines = self.failed();
        lines.extend(absent.map(|name| format!("{name} did not run")));
        lines
    }

    /// Lists the deviations, one line each: a failure, or a test that did not run and is not on the list.
    pub fn wrong(&self) -> Vec<String> {
        let mut lines = self.failed();
        for (name, expected) in CORE {
            let ran = self.tests.get(name).map(|t| t.0);
            let must = self.extensions || !matches!(expected, Expected::LeftOut(..));
            if must && !matches!(ran, Some(Verdict::Passed | Verdict::Failed)) {
                lines.push(format!("{name} did not run"));
            }
        }
        let has_run = |name: &&str| self.tests.get(*name).is_some_and(|t| t.0 != Verdict::Skipped);
        let of_grpc = GRPC_CORE.into_iter().filter(|_| self.extensions);
        let absent = BESIDES.into_iter().chain(of_grpc).filter(|name| !has_run(name));
        lines.extend(absent.map(|name| format!("{name} did not run")));
        let features = self.extended_features().len();
        let least = if self.managed {
            MIN_MANAGED_FEATURES
        } else {
            MIN_EXTENDED_FEATURES
        };
        if self.extensions && features < least {
            lines.push(format!(
                "the report has {features} extended features, fewer than {least}"
            ));
        }
        lines
    }

    /// The results as a table.
    pub fn table(&self) -> String {
        let mut text = String::from("| core test | kind | result |\n|---|---|---|\n");
        for (name, expected) in CORE {
            let kind = match expected {
                Expected::Status => "status",
                Expected::Traffic | Expected::LeftOut(..) => "traffic",
            };
            let result = match (self.tests.get(name), expected) {
                (Some((Verdict::Skipped, _)), Expected::LeftOut(heading, words)) if !self.extensions => {
                    format!("skipped: {words} ({heading})")
                }
                (Some((verdict, seconds)), _) if *verdict != Verdict::Skipped => {
                    format!("{verdict}, {seconds:.1} s")
                }
                (Some((verdict, _)), _) => verdict.to_string(),
                (None, _) => "did not run".to_owned(),
            };
            let _ = writeln!(text, "| {name} | {kind} | {result} |");
        }
        let core: Vec<&str> = CORE.iter().map(|(name, _)| *name).collect();
        for (name, (verdict, seconds)) in &self.tests {
            if *verdict != Verdict::Skipped && !core.contains(&name.as_str()) {
                let kind = if GRPC_CORE.contains(&name.as_str()) {
                    "gRPC core"
                } else {
                    "extended"
                };
                let _ = writeln!(text, "| {name} | {kind} | {verdict}, {seconds:.1} s |");
            }
        }
        text
    }

    /// The figures in a line.
    pub fn line(&self) -> String {
        let ((status, of_status), (core, of_core)) = (self.status(), self.core());
        let count = |v: Verdict| self.tests.values().filter(|t| t.0 == v).count();
        let features = match self.extensions {
            true => format!(", with {} extended features", self.extended_features().len()),
            false => String::new(),
        };
        format!(
            "{status} of {of_status} core tests of status and {core} of {of_core} core tests in all pass{features}; {} tests passed, {} failed",
            count(Verdict::Passed),
            count(Verdict::Failed)
        )
    }
}

/// Runs the suite against a Tyk in a namespace of its own, with the operator from its chart.
///
/// # Errors
/// When something does not get ready or the program cannot be started; never for a test that fails.
pub async fn run(cluster: &'static Cluster, which: Which, options: RunOptions) -> Result<Outcome> {
    // The suite's namespaces have fixed names.
    cluster.require_disposable()?;
    // The suite demands the CRDs of its own version. They upgrade the older bundle on which all other scenarios run.
    cluster.gateway_crds("standard").await?;
    let module = cluster
        .tools()
        .go_module("gateway-api", "sigs.k8s.io/gateway-api")?;
    cluster.apply_bundle(&module.join("config/crd/standard"))?;
    cluster.product_crds().await?;
    cluster.load_part(Part::GatewayApi).await?;
    cluster.load_part(Part::Pause).await?;
    let namespace = cluster.namespace("tyk").await?;
    let setup = crate::install::tyk::Setup {
        has_extensions: options.extensions,
        is_quick: true,
        requests_cpu: true,
        ..Default::default()
    };
    // A deletion that misses a batch takes two reloads, and Tyk Gateway reloads once a second.
    let isolation = if which == Which::Double { 2 } else { 4 };
    let against = which.name();
    let (usable, values) = if options.managed {
        planes::prepare_managed(cluster, which, CLASS).await?
    } else if options.extensions {
        let tyk = Tyk::start(cluster, namespace.name(), which, setup).await?;
        let usable = planes::apply(cluster, &tyk, CLASS, CONTROLLER).await?;
        (
            usable,
            json!({"tyk": {"enabled": true, "extensions": planes::EXTENSIONS}}),
        )
    } else {
        let tyk = Tyk::start(cluster, namespace.name(), which, setup).await?;
        tyk.class(CLASS, CONTROLLER)?;
        (tyk.address, json!({"tyk": {"enabled": true}}))
    };
    let operator = Operator::pod(cluster, values).await?;
    say(format!("the conformance suite against {against}"));
    let program = SuiteProgram::prepare(cluster, namespace.name()).await?;
    let outcome = blocking(move || suite(cluster, &program, &options, usable, isolation)).await;
    let kept = cluster.scratch().join("conformance-operator.log");
    let _ = fs::write(&kept, operator.logs().unwrap_or_default());
    let outcome = outcome?;
    for line in outcome.table().lines() {
        say(line);
    }
    say(outcome.line());
    Ok(outcome)
}

/// The suite's program on a workbench, because the suite sends requests to the Gateways' addresses.
struct SuiteProgram {
    path: PathBuf,
    workbench: Workbench,
    kubeconfig: PathBuf,
}

impl SuiteProgram {
    async fn prepare(cluster: &'static Cluster, namespace: &str) -> Result<Self> {
        let path = cluster.tools().program(Part::GatewayApi, "conformance.test")?;
        cluster.kubectl(["-n", namespace, "create", "serviceaccount", "suite"])?;
        let account = format!("--serviceaccount={namespace}:suite");
        cluster.kubectl([
            "create",
            "clusterrolebinding",
            namespace,
            "--clusterrole=cluster-admin",
            &account,
        ])?;
        // The label lets the next reset of an external cluster find the binding.
        cluster.kubectl([
            "label",
            "clusterrolebinding",
            namespace,
            "app.kubernetes.io/name=routewright",
        ])?;
        let workbench = Workbench::start(cluster, namespace, vec![path.clone()]).await?;
        let kubeconfig = workbench.write_kubeconfig(namespace, "suite").await?;
        Ok(Self {
            path,
            workbench,
            kubeconfig,
        })
    }
}

/// The program of the suite, twice: with the report, and for what is not claimed. `usable`: an address that a Gateway may
/// request. `isolation`: the seconds between two tests.
fn suite(
    cluster: &Cluster,
    program: &SuiteProgram,
    options: &RunOptions,
    usable: IpAddr,
    isolation: u8,
) -> Result<Outcome> {
    let log = cluster.scratch().join("conformance.log");
    let report = cluster.scratch().join("report.yaml");
    let mut outcome = Outcome {
        extensions: options.extensions,
        managed: options.managed,
        ..Outcome::default()
    };
    let mut args = vec![
        // A test takes the names of an earlier one's routes; while those wait for their finalizer, the suite would
        // overwrite what is being deleted, finalizer included. The suite's own setting leaves them the time.
        format!("-timeout-config-overrides=TestIsolation:{isolation}"),
        format!("-usable-address={usable}"),
        format!("-unusable-address={UNUSABLE_ADDRESS}"),
    ];
    if !options.tests.is_empty() {
        args.push(match options.tests.as_slice() {
            // This flag runs a test even if the class does not list its features.
            [only] => format!("-run-test={only}"),
            several => format!("-test.run=^TestConformance$/^({})$", several.join("|")),
        });
        go(program, &log, &args, &mut outcome)?;
        return Ok(outcome);
    }
    let left_out: Vec<&str> = CORE
        .iter()
        .filter(|(_, e)| !options.extensions && matches!(e, Expected::LeftOut(..)))
        .map(|(name, _)| *name)
        .collect();
    let version = operator_version();
    args.extend((!left_out.is_empty()).then(|| format!("-skip-tests={}", left_out.join(","))));
    args.extend(
        options
            .extensions
            .then(|| format!("-mode={}", name_mode(&outcome))),
    );
    args.extend([
        // No features are passed: the suite uses those that the GatewayClass lists, and the core of the profile.
        match options.extensions {
            true => format!("-conformance-profiles={PROFILE},{GRPC_PROFILE}"),
            false => format!("-conformance-profiles={PROFILE}"),
        },
        format!("-report-output={}", report.display()),
        "-organization=routewright".to_owned(),
        "-project=routewright".to_owned(),
        "-url=https://routewright.dev".to_owned(),
        format!("-version={version}"),
        "-contact=https://routewright.dev".to_owned(),
    ]);
    go(program, &log, &args, &mut outcome)?;
    program.workbench.download(&report)?;
    outcome.report = fs::read_to_string(&report).at("read", &report)?;
    let args = [
        format!("-supported-features={BESIDES_FEATURES}"),
        format!("-test.run=^TestConformance$/^({})$", BESIDES.join("|")),
    ];
    wait_for_settled_gateways(cluster)?;
    go(program, &log, &args, &mut outcome)?;
    Ok(outcome)
}

/// Waits until no Gateway has changed for five seconds. A run ends by deleting its Secrets, which changes statuses, and the
/// next run updates the Gateways without a retry on a conflict.
fn wait_for_settled_gateways(cluster: &Cluster) -> Result<()> {
    let mut previous = None;
    for _ in 0..24 {
        let versions = cluster.kubectl(["get", "gateways", "-A", "-o", "jsonpath={..resourceVersion}"])?;
        if previous.replace(versions.clone()) == Some(versions) {
            return Ok(());
        }
        std::thread::sleep(std::time::Duration::from_secs(5));
    }
    Err(Error::other(
        "the Gateways still change two minutes after a run of the suite",
    ))
}

/// Returns the mode that a report names: Gateway API takes one report for each mode of an implementation.
fn name_mode(outcome: &Outcome) -> &'static str {
    match (outcome.managed, outcome.extensions) {
        (true, _) => "managed",
        (false, true) => "extensions",
        (false, false) => "default",
    }
}

fn operator_version() -> String {
    format!("v{}", env!("CARGO_PKG_VERSION"))
}

fn go(suite: &SuiteProgram, log: &Path, args: &[String], outcome: &mut Outcome) -> Result<()> {
    let program = &suite.path;
    let mut words = vec![
        "env".to_owned(),
        format!("KUBECONFIG={}", suite.kubeconfig.display()),
        program.display().to_string(),
        "-test.v".to_owned(),
        "-test.timeout=40m".to_owned(),
        format!("-gateway-class={CLASS}"),
        // The node goes with the run, and an external cluster is reset before the next.
        "-cleanup-base-resources=false".to_owned(),
    ];
    if !args.iter().any(|a| a.starts_with("-test.run")) {
        words.push("-test.run=^TestConformance$".to_owned());
    }
    words.extend(args.iter().cloned());
    let mut c = suite.workbench.command(words)?;
    let file = File::options()
        .create(true)
        .append(true)
        .open(log)
        .at("open", log)?;
    let errors = file.try_clone().at("open", log)?;
    let mut child = c
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(errors)
        .spawn()
        .at("start", program)?;
    let mut file = std::io::BufWriter::new(file);
    let lines = child.stdout.take().map(|out| BufReader::new(out).lines());
    let mut seen = 0usize;
    for line in lines.into_iter().flatten() {
        let line = line.at("read", program)?;
        writeln!(file, "{line}").at("write", log)?;
        if let Some(name) = begun(&line) {
            say(name);
        }
        if let Some((name, verdict, seconds)) = result(&line) {
            seen += 1;
            if verdict != Verdict::Skipped {
                say(format!("{name}: {verdict} ({seconds:.1} s)"));
            }
            let known = outcome.tests.get(&name).is_some_and(|t| t.0 != Verdict::Skipped);
            if !(known && verdict == Verdict::Skipped) {
                outcome.tests.insert(name, (verdict, seconds));
            }
        }
    }
    file.flush().at("write", log)?;
    let status = child.wait().at("wait for", program)?;
    if seen == 0 {
        let text = fs::read_to_string(log).unwrap_or_default();
        return Err(Error::other(format!(
            "the suite ended ({status}) without a test:\n{}",
            sh::tail(&text, 25)
        )));
    }
    Ok(())
}

/// A line that says which test of the suite begins; those that are left out have none.
fn begun(line: &str) -> Option<&str> {
    let (_, rest) = line.split_once("Running ")?;
    rest.split_once(", relying on the following features")
        .map(|(name, _)| name)
}

/// A line that says how a test of the suite ended: `    --- PASS: TestConformance/NAME (1.23s)`.
fn result(line: &str) -> Option<(String, Verdict, f64)> {
    let (verdict, rest) = line
        .trim_start()
        .strip_prefix("--- ")?
        .split_once(": TestConformance/")?;
    let (name, seconds) = rest.split_once(" (")?;
    if name.contains('/') {
        return None;
    }
    let verdict = match verdict {
        "PASS" => Verdict::Passed,
        "FAIL" => Verdict::Failed,
        "SKIP" => Verdict::Skipped,
        _ => return None,
    };
    let seconds = seconds.trim_end_matches("s)").parse().ok()?;
    Some((name.to_owned(), verdict, seconds))
}

/// Writes report and table of a run into docs/conformance.
///
/// # Errors
/// When a file cannot be written.
pub fn keep(which: &Which, outcome: &Outcome) -> Result<PathBuf> {
    let name = match which {
        Which::Double => "stand-in",
        Which::Real { .. } => "tyk-gateway",
    };
    let folder = repository().join("docs/conformance").join(name);
    fs::create_dir_all(&folder).at("create", &folder)?;
    // Gateway API files a report by channel, version of the implementation, and mode.
    let report = format!(
        "standard-{}-{}-report.yaml",
        operator_version(),
        name_mode(outcome)
    );
    let results = match outcome.extensions {
        true => format!("results-{}.txt", name_mode(outcome)),
        false => "results.txt".to_owned(),
    };
    let text = format!("{}.\n\n{}", outcome.line(), outcome.table());
    for (file, text) in [(report.as_str(), &outcome.report), (results.as_str(), &text)] {
        let path = folder.join(file);
        fs::write(&path, text).at("write", &path)?;
    }
    Ok(folder)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_is_what_the_page_says() {
        let count = |wanted: fn(Expected) -> bool| CORE.iter().filter(|(_, e)| wanted(*e)).count();
        assert_eq!(count(|e| e == Expected::Status), 17);
        assert_eq!(count(|e| !matches!(e, Expected::LeftOut(..))), 29);
        let page = fs::read_to_string(repository().join("docs/conformance/README.md")).unwrap();
        for (name, expected) in CORE {
            if let Expected::LeftOut(heading, words) = expected {
                let row = page
                    .lines()
                    .find(|l| l.contains(&format!("| {name} |")))
                    .unwrap_or_default();
                assert!(
                    row.contains(words) && row.contains(heading),
                    "docs/conformance/README.md, row of {name}: {row:?}"
                );
            }
        }
    }

    #[test]
    fn a_line_of_the_suite_becomes_a_result() {
        let line = "    --- PASS: TestConformance/HTTPRouteWeight (12.30s)";
        assert_eq!(
            result(line),
            Some(("HTTPRouteWeight".to_owned(), Verdict::Passed, 12.3))
        );
        assert_eq!(
            result("        --- PASS: TestConformance/HTTPRouteWeight/Requests (1.00s)"),
            None
        );
        assert_eq!(result("--- FAIL: TestConformance (300.00s)"), None);
        assert_eq!(result("=== RUN   TestConformance/HTTPRouteWeight"), None);
    }

    #[test]
    fn with_extensions_every_core_test_must_run_and_features_are_counted() {
        let mut outcome = Outcome {
            extensions: true,
            report: "\n- core:\n    supportedFeatures:\n    - G\n  name: GATEWAY-GRPC\
                     \n- core:\n    supportedFeatures:\n    - A\n    - B\n    unsupportedFeatures:\n    - C\n  name: GATEWAY-HTTP"
                .to_owned(),
            ..Outcome::default()
        };
        for name in CORE.iter().map(|(name, _)| *name).chain(BESIDES).chain(GRPC_CORE) {
            outcome.tests.insert(name.to_owned(), (Verdict::Passed, 1.0));
        }
        outcome
            .tests
            .insert("HTTPRouteMatching".to_owned(), (Verdict::Skipped, 0.0));
        assert_eq!(
            outcome.wrong(),
            [
                "HTTPRouteMatching did not run",
                "the report has 2 extended features, fewer than 24"
            ]
        );
    }

    #[test]
    fn a_test_that_did_not_run_is_wrong_and_one_left_out_is_not() {
        // Given everything passed, but for what is left out
        let mut outcome = Outcome::default();
        let must = CORE.iter().filter(|(_, e)| !matches!(e, Expected::LeftOut(..)));
        for name in must.map(|(name, _)| *name).chain(BESIDES) {
            outcome.tests.insert(name.to_owned(), (Verdict::Passed, 1.0));
        }
        assert_eq!((outcome.status(), outcome.core()), ((17, 17), (29, 40)));
        assert_eq!(outcome.wrong(), Vec::<String>::new());
        // When one is missing and another one fails, then both are said
        outcome.tests.remove("HTTPRouteWeight");
        outcome
            .tests
            .insert("HTTPRouteMatching".to_owned(), (Verdict::Failed, 1.0));
        assert_eq!(
            outcome.wrong(),
            ["HTTPRouteMatching failed", "HTTPRouteWeight did not run"]
        );
    }
}
