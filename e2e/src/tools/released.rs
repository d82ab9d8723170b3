//! The last release, and operators that are built outside the checkout.
//!
//! These builds share one folder of the cache, so the libraries are compiled once for all of them.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::Tools;
use super::cache::{nice, remove};
use crate::base::env::repository;
use crate::base::error::{Error, IoContext, Result};
use crate::base::sh::{self, say};

/// The tag or commit of the last release. It also names that release's records in `e2e/tests/upgrade/records`.
pub const LAST_RELEASE: &str = "3f323397";

/// The operator and the chart of a release.
#[derive(Debug, Clone)]
pub struct Released {
    /// The operator's binary.
    pub program: PathBuf,
    /// The folder of the chart.
    pub chart: PathBuf,
}

impl Released {
    /// Returns the last release from the cache of tools. The first call builds it from the history of this checkout.
    ///
    /// # Errors
    /// When the history lacks the commit, or the build fails.
    pub fn last() -> Result<Self> {
        Self::of(LAST_RELEASE)
    }

    /// Like [`Self::last`], for the release with this tag or commit.
    ///
    /// # Errors
    /// As [`Self::last`].
    pub fn of(release: &str) -> Result<Self> {
        let folder = Tools::open()?.root().join(format!("release-{release}"));
        if !folder.is_dir() {
            let workshop = Workshop::open()?;
            // Another process may have built it while this one waited.
            if !folder.is_dir() {
                workshop.build_commit(release, &folder)?;
            }
        }
        Ok(Self {
            program: folder.join("routewright"),
            chart: folder.join("chart"),
        })
    }
}

/// The shared folder of the builds outside the checkout. One process has it at a time.
#[derive(Debug)]
pub struct Workshop {
    folder: PathBuf,
    _lock: File,
}

impl Workshop {
    /// Waits until the folder is free.
    ///
    /// # Errors
    /// When the cache cannot be written.
    pub fn open() -> Result<Self> {
        let folder = Tools::open()?.root().join("outside");
        fs::create_dir_all(&folder).at("create", &folder)?;
        let lock = File::create(folder.join("lock")).at("create a lock in", &folder)?;
        lock.lock().at("lock", &folder)?;
        // A package has no profiles. With other ones than the workspace's, Cargo would build most libraries again.
        let manifest = repository().join("Cargo.toml");
        let text = fs::read_to_string(&manifest).at("read", &manifest)?;
        let profiles = text.lines().skip_while(|line| !line.starts_with("[profile."));
        let profiles: String = profiles.flat_map(|line| [line, "\n"]).collect();
        fs::write(folder.join("profiles.toml"), profiles).at("write into", &folder)?;
        Ok(Self { folder, _lock: lock })
    }

    /// Installs the operator from the packages that `cargo package --workspace` makes of this checkout. Returns the binary.
    ///
    /// # Errors
    /// When a crate cannot be packaged, or its package does not build.
    pub fn install_from_packages(&self) -> Result<PathBuf> {
        let (packed, unpacked) = (self.empty("packed")?, self.empty("unpacked")?);
        let mut package = sh::command("cargo", ["package", "--workspace", "--locked", "--no-verify"]);
        package
            .args(["--offline", "--allow-dirty", "--target-dir"])
            .arg(&packed);
        package.current_dir(repository());
        sh::run(package)?;

        // The packages name each other as crates of the registry, so a patch leads Cargo to the unpacked ones.
        let suffix = format!("-{}.crate", env!("CARGO_PKG_VERSION"));
        let mut patches = "[patch.crates-io]\n".to_owned();
        for archive in fs::read_dir(packed.join("package"))
            .at("read", &packed)?
            .flatten()
        {
            let file = archive.file_name();
            if let Some(name) = file.to_string_lossy().strip_suffix(&suffix) {
                let folder = unpacked.join(name);
                unpack(&archive.path(), &folder, 1)?;
                patches.push_str(&format!("{name} = {{ path = {folder:?} }}\n"));
            }
        }
        let config = unpacked.join("patches.toml");
        fs::write(&config, patches).at("write", &config)?;
        let mut install = self.prepare_cargo("install");
        install.arg("--config").arg(config);
        install.arg("--path").arg(unpacked.join("routewright"));
        self.install(install, "from-packages")
    }

    /// Installs the operator from the git URL of this checkout, and so without uncommitted changes. Returns the binary.
    ///
    /// # Errors
    /// When the checkout is no repository, or the build fails.
    pub fn install_from_git(&self) -> Result<PathBuf> {
        let mut git = sh::command("git", ["rev-parse", "HEAD"]);
        git.current_dir(repository());
        let (url, commit) = (format!("file://{}", repository().display()), sh::run(git)?);
        let mut install = self.prepare_cargo("install");
        install.args(["--git", &url, "--rev", commit.trim(), "routewright"]);
        self.install(install, "from-git")
    }

    fn install(&self, mut install: Command, name: &str) -> Result<PathBuf> {
        let root = self.empty(name)?;
        install.args(["--debug", "--root"]).arg(&root);
        say(sh::shown(&install));
        sh::run(install).map(|_| root.join("bin/routewright"))
    }

    /// Creates `folder` with the stripped operator and the chart of a commit.
    fn build_commit(&self, commit: &str, folder: &Path) -> Result<()> {
        say(format!("building the release {commit} (once, some minutes)"));
        let (work, result) = (self.empty("release")?, self.empty("result")?);
        let (archive, sources) = (work.join("sources.tar"), work.join("sources"));
        let mut git = sh::command("git", ["archive", commit, "--output"]);
        git.arg(&archive).current_dir(repository());
        sh::run(git).map_err(|error| Error::Missing(format!("the history up to {commit}: {error}")))?;
        unpack(&archive, &sources, 0)?;
        // Without jemalloc, which takes minutes to compile.
        let mut build = self.prepare_cargo("build");
        build.args(["--package=routewright", "--no-default-features", "--features=cli"]);
        build.current_dir(&sources);
        sh::run(build)?;
        let mut strip = sh::command("strip", ["--strip-all", "-o"]);
        strip.arg(result.join("routewright"));
        strip.arg(self.folder.join("target/debug/routewright"));
        sh::run(strip)?;
        fs::rename(sources.join("charts/routewright"), result.join("chart"))
            .at("move the chart of", &sources)?;
        fs::rename(&result, folder).at("rename", &result)?;
        remove(&work)
    }

    fn prepare_cargo(&self, verb: &str) -> Command {
        let mut cargo = nice("cargo");
        cargo.args([verb, "--locked", "--quiet"]);
        cargo.arg("--config").arg(self.folder.join("profiles.toml"));
        cargo.arg("--target-dir").arg(self.folder.join("target"));
        cargo.current_dir(&self.folder);
        cargo.envs([("CARGO_INCREMENTAL", "0"), ("EXTRA_CFLAGS", "-g0")]);
        cargo
    }

    fn empty(&self, name: &str) -> Result<PathBuf> {
        let folder = self.folder.join(name);
        remove(&folder)?;
        fs::create_dir(&folder).at("create", &folder)?;
        Ok(folder)
    }
}

/// Unpacks an archive without its first `levels` of folders. The files get the present time, because Cargo would take an
/// earlier build for that of old files.
fn unpack(archive: &Path, folder: &Path, levels: usize) -> Result<()> {
    fs::create_dir_all(folder).at("create", folder)?;
    let mut tar = sh::command(
        "tar",
        ["--extract", "--touch", &format!("--strip-components={levels}")],
    );
    tar.arg("--file").arg(archive).current_dir(folder);
    sh::run(tar).map(drop)
}
