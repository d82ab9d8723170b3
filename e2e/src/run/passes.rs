//! Remembers in the cache which parts have passed on which sources, so that a run can resume.

use std::fs;
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};

use super::counts::Count;
use crate::base::env::{cache_folder, repository};
use crate::base::error::{IoContext, Result};
use crate::base::sh;

/// The beginnings of the variables that select tests, or the programs that they run.
const SELECTING: [&str; 18] = [
    "BYPASS_",
    "CERT_MANAGER_",
    "CONFORMITY_",
    "DIAGNOSE_",
    "E2E_",
    "FAKE_APISERVER_",
    "FUZZ_",
    "GARAGE_",
    "INGRESS2GATEWAY_",
    "MANY_SITES_",
    "MISTAKES_",
    "RECORD",
    "REPLAY",
    "ROUTEWRIGHT_",
    "TRANSPARENCY_",
    "TYK_",
    "UPDATE_",
    "VERDICT_",
];
const NOT_SELECTING: [&str; 3] = ["E2E_LANES", "E2E_TIMES", "ROUTEWRIGHT_BOOK"];

/// The passes on one state of a checkout.
#[derive(Debug)]
pub(super) struct Passes {
    checkout: PathBuf,
    /// Its name holds the digest of the sources.
    folder: PathBuf,
    sources: String,
    commit: String,
}

impl Passes {
    /// Reads the present state of this checkout, which must be a repository.
    pub(super) fn open() -> Result<Self> {
        let variables = std::env::vars_os()
            .map(|(name, value)| format!("{}={}", name.to_string_lossy(), value.to_string_lossy()));
        Self::open_at(&repository(), &cache_folder()?, variables.collect())
    }

    /// Each variable is `NAME=VALUE`.
    fn open_at(checkout: &Path, cache: &Path, mut variables: Vec<String>) -> Result<Self> {
        let is_among =
            |starts: &[&str], variable: &str| starts.iter().any(|start| variable.starts_with(start));
        variables.retain(|variable| is_among(&SELECTING, variable) && !is_among(&NOT_SELECTING, variable));
        variables.sort();
        let sources = digest_sources(checkout)?;
        let mut commit = run_git(checkout, "rev-parse --short=8 HEAD")?.trim().to_owned();
        if !run_git(checkout, "--no-optional-locks status --porcelain")?.is_empty() {
            commit.push_str(" with uncommitted changes");
        }
        let key = Sha256::digest(format!("{sources}\0{}", variables.join("\0")));
        Ok(Self {
            checkout: checkout.to_owned(),
            folder: cache.join("passes").join(hex::encode(key)),
            sources,
            commit,
        })
    }

    /// Returns the counts and the commit of the part's last run on these sources, if that run passed.
    pub(super) fn find(&self, part: &str) -> Option<String> {
        let line = fs::read_to_string(self.folder.join(part)).ok();
        line.filter(|line| !line.is_empty())
    }

    /// Records a whole run of a part. A failure erases an earlier pass, and a pass counts only if no source changed meanwhile.
    pub(super) fn record(&self, part: &str, count: &Count) -> Result<()> {
        let file = self.folder.join(part);
        if !count.is_good() {
            return if file.exists() {
                fs::remove_file(&file).at("remove", &file)
            } else {
                Ok(())
            };
        }
        if digest_sources(&self.checkout)? != self.sources {
            return Ok(());
        }
        fs::create_dir_all(&self.folder).at("create", &self.folder)?;
        fs::write(&file, format!("{} on {}", count.line(part), self.commit)).at("write", &file)
    }
}

fn run_git(checkout: &Path, words: &str) -> Result<String> {
    let mut git = sh::command("git", words.split(' '));
    git.current_dir(checkout);
    sh::run(git)
}

/// Covers the name and the content of each file that Git does not ignore.
fn digest_sources(checkout: &Path) -> Result<String> {
    let listed = run_git(checkout, "ls-files -z --cached --others --exclude-standard")?;
    let mut names: Vec<&str> = listed.split_terminator('\0').collect();
    names.sort_unstable();
    let mut digest = Sha256::new();
    for name in names {
        // Git also lists deleted files, and links to folders.
        if let Ok(content) = fs::read(checkout.join(name)) {
            digest.update(format!("{name}\0{}\0", content.len()));
            digest.update(content);
        }
    }
    Ok(hex::encode(digest.finalize()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_holds_for_the_same_sources_and_variables() {
        // Given a part that passed on a commit
        let root = std::env::temp_dir().join(format!("routewright-passes-{}", std::process::id()));
        let (checkout, cache) = (root.join("checkout"), root.join("cache"));
        fs::create_dir_all(&checkout).unwrap();
        let git = |words: &str| run_git(&checkout, words).unwrap();
        let write = |name: &str, text: &str| fs::write(checkout.join(name), text).unwrap();
        let open = |variable: &str| Passes::open_at(&checkout, &cache, vec![variable.to_owned()]).unwrap();
        let commit = "-c user.name=test -c user.email=test@example.test -c commit.gpgsign=false commit --allow-empty -m test";
        write(".gitignore", "built");
        write("source", "one");
        for words in ["init", "add .", commit] {
            git(words);
        }
        let (mut count, first) = (Count::default(), git("rev-parse --short=8 HEAD"));
        count.passed = 3;
        open("").record("unit", &count).unwrap();
        let line = Some(format!("unit: 3 passed, 0 failed, 0 skipped on {}", first.trim()));

        // Then it holds on another commit with the same files, and only for that part and that selection
        git(commit);
        write("built", "ignored");
        assert_eq!(open("E2E_LANES=1").find("unit"), line);
        assert_eq!(open("").find("smoke"), None);
        assert_eq!(open("REPLAY=one").find("unit"), None);

        // When a file changes or comes, then it does not hold, nor does a pass that began before the change
        for name in ["source", "new"] {
            let before = open("");
            write(name, "two");
            before.record("smoke", &count).unwrap();
            assert_eq!((open("").find("unit"), before.find("smoke")), (None, None));
            write("source", "one");
        }

        // When the part fails on the first sources, then the pass is gone
        fs::remove_file(checkout.join("new")).unwrap();
        assert_eq!(open("").find("unit"), line);
        count.failed = 1;
        open("").record("unit", &count).unwrap();
        assert_eq!(open("").find("unit"), None);
        fs::remove_dir_all(root).unwrap();
    }
}
