//! A node as a reader of the documentation wants one: with a gateway, the images that its commands name (a node of
//! ours pulls none), and Helm. And the commands themselves, taken out of a page. Their expected results are not here.
//! The quick starts get a [`bare`] node instead.

pub mod bare;
pub mod steps;

use std::fs;
use std::net::IpAddr;
use std::path::Path;

use crate::base::error::{Error, IoContext, Result};
use crate::base::sh;
use crate::base::wait::blocking;
use crate::cluster::Cluster;
use crate::install::operator::{binary, chart};
use crate::install::{contour, operator_image};
use crate::tools::Part;

/// The image that the chart names when no value is set.
///
/// # Errors
/// When the chart does not render, or renders no image.
pub fn chart_image(cluster: &Cluster) -> Result<String> {
    let mut c = cluster.helm_command(["template", "routewright"])?;
    c.arg(chart());
    let rendered = sh::run(c)?;
    let named = rendered.lines().find_map(|l| {
        let l = l.trim().trim_start_matches("- ");
        l.strip_prefix("image:")
            .map(|i| i.trim().trim_matches('"').to_owned())
    });
    named.ok_or_else(|| Error::other("the chart renders no image"))
}

/// Puts Contour with Envoy on the node, loads the images of Garage and of the operator under the names that samples
/// and chart give them, and adds `helm` and `routewright` to the programs of [`crate::backend::kind::Kind::enter`]. Returns the
/// gateway's address.
///
/// # Errors
/// When a build fails.
pub async fn furnish(cluster: &'static Cluster) -> Result<IpAddr> {
    if cluster.kind().is_ok() {
        link_programs(cluster).await?;
    }
    let address = contour::install(cluster).await?;
    cluster.load_part(Part::Garage).await?;
    operator_image::load(cluster, &chart_image(cluster)?).await?;
    Ok(address)
}

/// Adds `helm` and `routewright` to the programs of [`crate::backend::kind::Kind::enter`].
///
/// # Errors
/// On other clusters than kind, and when a program cannot be had.
pub async fn link_programs(cluster: &'static Cluster) -> Result<()> {
    let kind = cluster.kind()?;
    let helm = blocking(move || cluster.tools().program(Part::Helm, "helm")).await?;
    for (name, program) in [("helm", helm), ("routewright", blocking(binary).await?)] {
        let link = kind.state().join("bin").join(name);
        if !link.exists() {
            std::os::unix::fs::symlink(&program, &link).at("link", &link)?;
        }
    }
    Ok(())
}

/// The shell commands of a page: its fenced `sh` blocks, each with the number of its first line. A block of another
/// kind, or of indented lines, is text.
///
/// # Errors
/// When the page cannot be read or a block is not closed.
pub fn blocks(page: &Path) -> Result<Vec<(usize, String)>> {
    enum Open {
        Shell(usize, String),
        Other,
    }
    let text = fs::read_to_string(page).at("read", page)?;
    let (mut found, mut open) = (Vec::new(), None);
    for (number, line) in text.lines().enumerate() {
        let fence = line.starts_with("```");
        open = match open {
            None if line.trim_end() == "```sh" => Some(Open::Shell(number + 2, String::new())),
            None => fence.then_some(Open::Other),
            Some(Open::Shell(first, commands)) if fence => {
                found.push((first, commands));
                None
            }
            Some(Open::Shell(first, commands)) => Some(Open::Shell(first, commands + line + "\n")),
            Some(Open::Other) => (!fence).then_some(Open::Other),
        };
    }
    match open {
        None => Ok(found),
        Some(_) => Err(Error::other(format!("{}: a block is not closed", page.display()))),
    }
}

/// Runs commands of a page in one shell ([`Cluster::shell_command`]), in a folder; says where each block begins. What they
/// printed.
///
/// # Errors
/// When one fails, with what was said until then.
pub async fn follow(cluster: &'static Cluster, folder: &Path, blocks: &[(usize, String)]) -> Result<String> {
    // A background job that a block left running would hold the output open.
    let mut script = format!(
        "cd '{}'\ntrap 'kill $(jobs -p) 2>/dev/null || :' EXIT\n",
        folder.display()
    );
    for (line, commands) in blocks {
        script.push_str(&format!("echo '== line {line}' >&2\n{commands}"));
    }
    let c = cluster.shell_command(&script)?;
    blocking(move || sh::run(c)).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_the_shell_blocks_of_a_page_and_nothing_else() {
        let file = std::env::temp_dir().join(format!("routewright-reader-{}.md", std::process::id()));
        let page = "# T\n\n```sh\none \\\n  two\n```\n\n    not this\n\n```yaml\nnor: this\n```\n\n```sh\nthree\n```\n";
        fs::write(&file, page).unwrap();
        let found = blocks(&file).unwrap();
        assert_eq!(
            found,
            [(4, "one \\\n  two\n".to_owned()), (15, "three\n".to_owned())]
        );
        fs::write(&file, "```sh\nopen\n").unwrap();
        assert!(blocks(&file).is_err());
        fs::remove_file(&file).unwrap();
    }
}
