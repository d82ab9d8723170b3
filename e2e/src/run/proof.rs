//! Shows that the simulator finds faults. One build of a copy of the sources holds every known fault (`e2e/sim/faults/*.patch`),
//! each behind a switch. With one switch on, the simulator must break a rule within a number of seeds; with none, the same
//! seed must pass. Prints a table of the first seed that finds each.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use crate::base::env::{repository, target_folder};
use crate::base::error::{Error, IoContext, Result};
use crate::base::sh::{self, say};

/// Histories in which a fault must be found.
const SEEDS: u32 = 2_000;

/// The variable that `e2e/sim/faults/switch.rs` reads.
const SWITCH: &str = "SIM_FAULT";
/// The file that gets the switch.
const SWITCHED: &str = "framework/src/lib.rs";

/// A fault that is put back.
struct Fault {
    name: String,
    patch: PathBuf,
}

/// Switches on every fault whose name holds `filter`, one after the other. True when each was found. The story of each goes
/// to `target/proof/NAME.txt`, shortened if the filter selects one fault.
///
/// # Errors
/// A patch does not apply, or the sources do not build.
pub fn run(filter: &str) -> Result<bool> {
    let wanted = faults(filter)?;
    if wanted.is_empty() {
        return Err(Error::other(format!(
            "no fault in e2e/sim/faults is called {filter}"
        )));
    }
    let folder = target_folder().join("proof");
    let program = build(&folder)?;
    let mut missed = 0;
    for fault in &wanted {
        let found = search(&program, fault, wanted.len() == 1)?;
        missed += usize::from(found.is_none());
        let found = found.unwrap_or_else(|| format!("not within {SEEDS} seeds | "));
        // A closed pipe is the reader's decision.
        let _ = writeln!(std::io::stdout(), "| `{}` | {found} |", fault.name);
    }
    say(format!(
        "faults: {} put back; {missed} not found; their stories are in {}",
        wanted.len(),
        folder.display()
    ));
    Ok(missed == 0)
}

fn faults(filter: &str) -> Result<Vec<Fault>> {
    let folder = repository().join("e2e/sim/faults");
    let mut all = Vec::new();
    for patch in fs::read_dir(&folder).at("read", &folder)?.flatten() {
        let patch = patch.path();
        let name = patch
            .file_stem()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        if patch.extension().is_none_or(|e| e != "patch") || !name.contains(filter) {
            continue;
        }
        all.push(Fault { name, patch });
    }
    all.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(all)
}

fn read_file(file: &Path) -> Result<Vec<u8>> {
    fs::read(file).at("read", file)
}

/// Leaves a file alone that has this content, so that Cargo does not build it again.
fn update_file(file: &Path, content: &[u8]) -> Result<()> {
    if fs::read(file).is_ok_and(|old| old == content) {
        return Ok(());
    }
    if let Some(folder) = file.parent() {
        fs::create_dir_all(folder).at("create", folder)?;
    }
    fs::write(file, content).at("write", file)
}

/// Applies all patches in the folder `scratch`, removes it, and returns the changed files by their paths in the repository.
fn patch_files(scratch: &Path) -> Result<BTreeMap<String, Vec<u8>>> {
    let mut files = BTreeSet::new();
    for fault in faults("")? {
        let text = fs::read_to_string(&fault.patch).at("read", &fault.patch)?;
        for file in text.lines().filter_map(|line| line.strip_prefix("+++ b/")) {
            if files.insert(file.to_owned()) {
                update_file(&scratch.join(file), &read_file(&repository().join(file))?)?;
            }
        }
        let mut c = sh::command("patch", ["-p1", "--force", "--silent", "--fuzz=0", "-i"]);
        c.arg(&fault.patch).current_dir(scratch);
        sh::run(c)?;
    }
    let mut patched = BTreeMap::new();
    for file in files {
        let content = read_file(&scratch.join(&file))?;
        patched.insert(file, content);
    }
    fs::remove_dir_all(scratch).at("remove", scratch)?;
    Ok(patched)
}

/// Builds the simulator with every fault in it, and returns the program.
fn build(folder: &Path) -> Result<PathBuf> {
    say("building the simulator with every fault behind a switch (some minutes)");
    let (root, sources) = (repository(), folder.join("sources"));
    let mut patched = patch_files(&folder.join("patched"))?;
    let mut list = sh::command(
        "git",
        ["ls-files", "-z", "--cached", "--others", "--exclude-standard"],
    );
    list.current_dir(&root);
    for file in sh::run(list)?
        .split('\0')
        .filter(|file| root.join(file).is_file())
    {
        let mut content = patched
            .remove(file)
            .map_or_else(|| read_file(&root.join(file)), Ok)?;
        if file == SWITCHED {
            content.extend(read_file(&root.join("e2e/sim/faults/switch.rs"))?);
        }
        update_file(&sources.join(file), &content)?;
    }
    let mut build = sh::command(
        "cargo",
        [
            "build",
            "--profile",
            "sim",
            "-p",
            "routewright-sim",
            "--bin",
            "sim",
        ],
    );
    // Cargo keeps the crates of a wrapper apart from the plain ones and shares their dependencies.
    build
        .env("RUSTC_WORKSPACE_WRAPPER", "env")
        .env("CARGO_TARGET_DIR", target_folder());
    build.current_dir(&sources);
    sh::run(build)?;
    let (built, program) = (target_folder().join("sim/sim"), folder.join("sim"));
    fs::copy(&built, &program).at("copy", &built)?;
    Ok(program)
}

/// `seed | rule` of the first history that breaks a rule, if one does.
fn search(program: &Path, fault: &Fault, shorten: bool) -> Result<Option<String>> {
    let play = |switch: &str, words: &[&str]| {
        let mut c = sh::command(program, words);
        c.env(SWITCH, switch);
        sh::output(c)
    };
    let text = fs::read_to_string(&fault.patch).at("read", &fault.patch)?;
    let mut from = find_first_seed(&text);
    let end = from + SEEDS;
    let (seed, rule) = loop {
        let (first, count) = (from.to_string(), (end - from).to_string());
        let searched = play(
            &fault.name,
            &[
                "--from",
                &first,
                "--seeds",
                &count,
                "--most",
                "1",
                "--shorten",
                "0",
            ],
        )?;
        let text = String::from_utf8_lossy(&searched.stdout);
        let Some((seed, rule)) = first_violation(&text) else {
            return Ok(None);
        };
        if play("", &["--seed", &seed.to_string()])?.status.success() {
            break (seed.to_string(), rule.to_owned());
        }
        say(format!(
            "seed {seed} breaks a rule without any fault, so it does not count: cargo e2e sim --seed {seed}"
        ));
        from = seed + 1;
    };
    let story = match shorten {
        true => play(&fault.name, &["--seeds", "1", "--from", &seed])?,
        false => play(&fault.name, &["--seed", &seed])?,
    };
    update_file(
        &program.with_file_name(format!("{}.txt", fault.name)),
        &story.stdout,
    )?;
    Ok(Some(format!("{seed} | {rule}")))
}

/// The search begins at seed 1, unless the second line of the patch is `First seed: N`.
fn find_first_seed(patch: &str) -> u32 {
    let line = patch.lines().nth(1).unwrap_or_default();
    let seed = line.strip_prefix("First seed: ");
    seed.and_then(|seed| seed.parse().ok()).unwrap_or(1)
}

/// The lowest seed that the simulator reports with a rule, and that rule. Histories end in any order.
fn first_violation(text: &str) -> Option<(u32, &str)> {
    let reports = text.lines().zip(text.lines().skip(1)).filter_map(|(head, next)| {
        let (seed, _) = head.strip_prefix("seed ")?.split_once(':')?;
        let (rule, _) = next.trim().split_once(" (at ")?;
        Some((seed.parse().ok()?, rule))
    });
    reports.min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fault_applies_to_the_sources_behind_its_own_switch() {
        let scratch = std::env::temp_dir().join(format!("routewright-proof-{}", std::process::id()));
        let patched = patch_files(&scratch).unwrap();
        let all = String::from_utf8(patched.into_values().flatten().collect()).unwrap();
        for Fault { name, .. } in faults("").unwrap() {
            assert!(
                all.contains(&format!("has_fault(\"{name}\")")),
                "{name} has no switch"
            );
        }
    }

    #[test]
    fn a_patch_can_name_the_first_seed_of_its_search() {
        assert_eq!(find_first_seed("A fault.\ndiff --git"), 1);
        assert_eq!(
            find_first_seed("A fault.\nFirst seed: 2000000000\ndiff --git"),
            2_000_000_000
        );
    }

    #[test]
    fn the_lowest_seed_with_a_rule_counts() {
        let text = "seed 9: bad\n  b (at 1 s): x\nseed 2: the process ended\nseed 8: bad\n  a (at 1 s): y\n";
        assert_eq!(first_violation(text), Some((8, "a")));
    }
}
