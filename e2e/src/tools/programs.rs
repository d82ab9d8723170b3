//! Builds and runs the test programs of the workspace. One call of Cargo builds them with the features of the whole
//! workspace, so that no library is built twice for two selections of packages. Each program runs as Cargo
//! would run it.

use std::ffi::OsString;
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::base::env::{read_variable, repository, target_folder};
use crate::base::error::{Error, IoContext, Result};
use crate::base::sh::{self, say};

/// The features with which the workspace is built.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Features {
    /// Those that ship.
    All,
    /// Without jemalloc, whose build is the longest step of a first demo. Only the operator's own crate differs.
    Lean,
}

impl Features {
    /// The arguments of Cargo.
    pub(crate) fn arguments(self) -> &'static [&'static str] {
        match self {
            Self::All => &["--workspace", "--all-features"],
            Self::Lean => &[
                "--workspace",
                "--no-default-features",
                "--features=routewright/cli",
            ],
        }
    }
}

/// A built test program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Program {
    /// Folder of its package in the repository.
    pub folder: String,
    /// Name of the target.
    pub name: String,
    /// `test` if it lies in the package's folder `tests`; `lib` or `bin` if it holds the tests of a library or of a program.
    pub kind: String,
    /// The executable.
    pub path: PathBuf,
}

impl Program {
    /// Reads Cargo's message about an artifact; `None` unless the artifact is a test program.
    fn of(message: &Value) -> Option<Self> {
        let path = message.get("executable")?.as_str()?;
        if message.pointer("/profile/test") != Some(&Value::Bool(true)) {
            return None;
        }
        let manifest = Path::new(message.get("manifest_path")?.as_str()?).parent()?;
        let folder = manifest.strip_prefix(repository()).ok()?.to_str()?.to_owned();
        Some(Self {
            folder,
            name: message.pointer("/target/name")?.as_str()?.to_owned(),
            kind: message.pointer("/target/kind/0")?.as_str()?.to_owned(),
            path: path.into(),
        })
    }

    /// Its name in output and in the table of times, unique in the workspace.
    pub fn label(&self) -> String {
        let folder = self.folder.rsplit('/').next().unwrap_or_default();
        match self.kind.as_str() {
            "test" => format!("{folder}/{}", self.name),
            kind => format!("{folder} ({kind})"),
        }
    }

    /// Lists the tests that these arguments select, ignored or not.
    pub(crate) fn list(&self, arguments: &[String]) -> Result<Vec<String>> {
        let mut command = self.command(arguments);
        command.args((!arguments.iter().any(|word| word == "--list")).then_some("--list"));
        Ok(sh::run(command)?
            .lines()
            .filter_map(|line| line.strip_suffix(": test"))
            .map(str::to_owned)
            .collect())
    }

    /// Its process, as Cargo starts it: in the folder of its package.
    pub fn command(&self, filter: &[String]) -> Command {
        let folder = repository().join(&self.folder);
        let mut c = sh::command(&self.path, filter);
        c.current_dir(&folder).env("CARGO_MANIFEST_DIR", folder);
        c
    }
}

/// Builds the test programs of these targets (`--lib`, `--test NAME`) in every package that has such a target.
///
/// # Errors
/// A package does not build; Cargo's message is on standard error.
pub fn build(targets: &[&str], features: Features) -> Result<Vec<Program>> {
    let mut c = sh::command("cargo", ["test", "--no-run"]);
    c.args(targets);
    Ok(run_cargo(c, features)?.iter().filter_map(Program::of).collect())
}

/// The operator's binary: `ROUTEWRIGHT_BINARY`, else built by Cargo ([`built`]).
///
/// # Errors
/// When the build fails.
pub fn binary() -> Result<PathBuf> {
    built("ROUTEWRIGHT_BINARY", "routewright", "routewright")
}

/// Returns the command that builds a program. It shares the libraries of this process, which has the features of the whole
/// workspace. With `E2E_PROFILE`, the program gets only its own features, as in a release.
pub(crate) fn prepare_build(package: &str, program: &str) -> Command {
    let mut c = sh::command("cargo", ["build", "--bin", program]);
    match read_variable("E2E_PROFILE") {
        Some(profile) => c.args(["--profile", &profile, "-p", package]),
        None => c.args(Features::Lean.arguments()),
    };
    c.current_dir(repository());
    c
}

/// A program of the workspace: the one that the environment variable names, else built by Cargo: in the `dev` profile,
/// whose dependencies the tests have built already, or the one that `E2E_PROFILE` names; figures want `release`.
///
/// # Errors
/// When the build fails.
pub fn built(variable: &str, package: &str, program: &str) -> Result<PathBuf> {
    if let Some(path) = read_variable(variable).map(PathBuf::from) {
        return path.canonicalize().at("find", &path);
    }
    let mut c = prepare_build(package, program);
    say(sh::shown(&c));
    c.args(["--message-format", "json-render-diagnostics"]);
    let text = sh::run(c)?;
    let artifact = text
        .lines()
        .filter_map(|l| serde_json::from_str::<Value>(l).ok())
        .filter_map(|v| v.get("executable")?.as_str().map(PathBuf::from))
        .find(|p| p.file_name().is_some_and(|n| n == program));
    artifact.ok_or_else(|| Error::other(format!("cargo built no program named {program}")))
}

/// The binaries that scenarios run, each with the variable that names it.
const SUBJECTS: [(&str, &str); 2] = [
    ("ROUTEWRIGHT_BINARY", "routewright"),
    ("TYK_DOUBLE_BINARY", "tyk-double"),
];

/// Builds the operator and the stand-in for Tyk, so that no scenario calls Cargo, and returns the variables that name them.
/// The caller's own variables and `E2E_PROFILE` take precedence.
///
/// # Errors
/// A binary does not build, or cannot be copied.
pub fn build_subjects(test: &Program, features: Features) -> Result<Vec<(&'static str, OsString)>> {
    static BUILT: std::sync::OnceLock<Vec<(&str, OsString)>> = std::sync::OnceLock::new();
    if let Some(variables) = BUILT.get() {
        return Ok(variables.clone());
    }
    let is_set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let mut wanted = SUBJECTS.to_vec();
    wanted.retain(|(variable, _)| !is_set(variable) && !is_set("E2E_PROFILE"));
    if wanted.is_empty() {
        return Ok(Vec::new());
    }
    // With a test among the targets, Cargo selects the features that the test programs were built with.
    let mut c = sh::command("cargo", ["build", "--test", &test.name]);
    c.args(wanted.iter().flat_map(|(_, name)| ["--bin", name]));
    let messages = run_cargo(c, features)?;
    let built = messages
        .iter()
        .filter_map(|message| message.get("executable")?.as_str());
    let folder = target_folder().join("e2e-programs");
    fs::create_dir_all(&folder).at("create", &folder)?;
    let mut variables = Vec::new();
    for (variable, name) in wanted {
        let found = built.clone().find(|path| Path::new(path).ends_with(name));
        let found = found.ok_or_else(|| Error::other(format!("cargo built no program named {name}")))?;
        // Each node packs, hashes and unpacks the binary, half of which is symbols.
        let (partial, copy) = (
            folder.join(format!("{name}.{}", std::process::id())),
            folder.join(name),
        );
        let mut strip = sh::command("strip", ["--strip-all", found, "-o"]);
        strip.arg(&partial);
        sh::run(strip)?;
        fs::rename(&partial, &copy).at("rename", &partial)?;
        variables.push((variable, copy.into()));
    }
    Ok(BUILT.get_or_init(|| variables).clone())
}

/// Runs a build with the features of the whole workspace, and returns Cargo's messages.
fn run_cargo(mut c: Command, features: Features) -> Result<Vec<Value>> {
    c.args(features.arguments())
        .args(["--message-format", "json-render-diagnostics"]);
    c.current_dir(repository());
    let mut child = c.stdout(Stdio::piped()).spawn().at("start", "cargo")?;
    let mut messages = Vec::new();
    if let Some(pipe) = child.stdout.take() {
        for line in BufReader::new(pipe).lines() {
            messages.push(serde_json::from_str(&line.at("read", "cargo")?).unwrap_or_default());
        }
    }
    let status = child.wait().at("wait for", "cargo")?;
    if !status.success() {
        return Err(Error::other(format!(
            "the test programs do not build ({status}); Cargo's message is above"
        )));
    }
    Ok(messages)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_artifact_with_tests_is_a_program() {
        let mut message = json!({
            "reason": "compiler-artifact",
            "manifest_path": repository().join("controllers/Cargo.toml"), "target": {"kind": ["test"], "name": "exposure"},
            "profile": {"test": true}, "executable": "/x/target/debug/deps/exposure-1",
        });
        let program = Program::of(&message).unwrap();
        assert_eq!(
            (program.folder.as_str(), program.name.as_str()),
            ("controllers", "exposure")
        );
        message["profile"]["test"] = json!(false);
        assert_eq!(Program::of(&message), None, "the program itself");
        assert_eq!(Program::of(&json!({"reason": "build-finished"})), None);
    }
}
