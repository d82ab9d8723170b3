//! The programs and files that the system must provide.

use std::path::Path;

use crate::base::error::{Error, Result};
use crate::base::sh::{self, say};

/// A program or file of the system, and the Debian package that has it.
#[derive(Debug)]
pub struct Need {
    /// A program in PATH, or an absolute path.
    pub what: &'static str,
    /// Debian package; empty when Debian's is of no use.
    pub package: &'static str,
    /// How to get it otherwise.
    pub hint: &'static str,
}

impl Need {
    pub(super) const CARGO: Need = Need {
        what: "cargo",
        package: "",
        hint: "install Rust by rustup",
    };
    pub(super) const GCC: Need = Need {
        what: "gcc",
        package: "gcc",
        hint: "a C compiler",
    };
    pub(super) const STRIP: Need = Need {
        what: "strip",
        package: "binutils",
        hint: "binutils",
    };
    pub(super) const PIP: Need = Need {
        what: "pip",
        package: "python3-pip",
        hint: "pip for Python 3",
    };
    pub(super) const LIBC_A: Need = Need {
        what: "libc.a",
        package: "libc6-dev",
        hint: "the static C library",
    };

    pub(crate) const APT: Need = Need {
        what: "apt-get",
        package: "",
        hint: "a node image is assembled from Debian's packages; elsewhere, install Docker",
    };

    fn present(&self) -> bool {
        if self.what.starts_with('/') {
            return Path::new(self.what).exists();
        }
        if let Some(file) = self.what.strip_suffix(".a").map(|_| self.what) {
            let asked = sh::run(sh::command("gcc", [format!("-print-file-name={file}")])).unwrap_or_default();
            return Path::new(asked.trim()).is_absolute();
        }
        sh::which(self.what).is_some()
    }
}

/// Makes sure of what the system must give; installs Debian packages when that is possible.
///
/// # Errors
/// [`Error::Missing`] with one line: what is missing and how to get it.
pub fn require(needs: &[Need]) -> Result<()> {
    let missing = |needs: &[Need]| {
        needs
            .iter()
            .filter(|n| !n.present())
            .map(|n| n.what)
            .collect::<Vec<_>>()
    };
    let first = missing(needs);
    if first.is_empty() {
        return Ok(());
    }
    let absent: Vec<&Need> = needs.iter().filter(|n| first.contains(&n.what)).collect();
    let packages: Vec<&str> = absent
        .iter()
        .map(|n| n.package)
        .filter(|p| !p.is_empty())
        .collect();
    if is_root() && sh::which("apt-get").is_some() && !packages.is_empty() {
        say(format!("installing {} (apt-get)", packages.join(" ")));
        let install = || {
            let mut c = sh::command("apt-get", ["install", "-y", "-q", "--no-install-recommends"]);
            c.args(&packages).env("DEBIAN_FRONTEND", "noninteractive");
            sh::run(c)
        };
        if install().is_err() {
            sh::run(sh::command("apt-get", ["update", "-q"]))?;
            install()?;
        }
    }
    let left = missing(needs);
    if left.is_empty() {
        return Ok(());
    }
    let lines: Vec<String> = needs
        .iter()
        .filter(|n| left.contains(&n.what))
        .map(|n| match n.package {
            "" => format!("{} ({})", n.what, n.hint),
            package => format!("{} ({}; Debian: apt-get install {package})", n.what, n.hint),
        })
        .collect();
    Err(Error::Missing(lines.join(", ")))
}

/// Whether this is root.
pub fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}
