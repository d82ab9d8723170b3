//! `routewright collect`: writes a support archive. `contents` chooses its files, and `redact` removes secrets.

mod contents;
mod redact;

use std::{
    collections::BTreeMap,
    fs::File,
    io,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use clap::Args;
use flate2::{Compression, write::GzEncoder};
use jiff::Timestamp;

use super::{
    connect::{KubeFlags, Session},
    failure::Failure,
    output::{count_noun, print, print_note},
    snapshot::evaluate,
    status::summary::choose_namespace,
};

/// Arguments of `collect`.
#[derive(Args, Clone, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct CollectArgs {
    /// The archive to create. Default: routewright-TIME.tar.gz in the current folder.
    #[arg(short, long, value_name = "PATH")]
    pub file: Option<PathBuf>,

    /// The cluster.
    #[command(flatten)]
    pub kube: KubeFlags,
}

const AFTER_HELP: &str = "\
The archive holds the output of status and check, the objects with their Warning events, and the operator's logs and \
metrics. Secrets and ConfigMaps are never read. Credentials, header values, environment values and foreign annotations are \
replaced by <redacted>. Names, hostnames and addresses stay.

Exit codes:
  0  the archive was written; its not-collected.txt lists what you may not read
  1  the archive cannot be written, or the file exists
  2  wrong usage, or a kubeconfig that cannot be used
  3  the API server cannot be reached, or you may list none of the kinds";

/// Runs the command and returns its exit code.
pub async fn run(args: &CollectArgs) -> Result<u8, Failure> {
    let session = Session::open(&args.kube).await?;
    let contents = evaluate(&session, |snapshot| {
        let namespace = choose_namespace(
            snapshot,
            args.kube.namespace.as_deref(),
            &session.default_namespace,
        );
        contents::gather_contents(snapshot, &session.describe(), namespace)
    })
    .await?;
    let unseen = contents.unseen.len();
    if let Some(why) = contents
        .unseen
        .iter()
        .find(|line| line.starts_with("objects/"))
        .filter(|_| contents.is_empty())
    {
        return Err(Failure::no_access(format!(
            "nothing to collect: {why}; choose a namespace with --namespace"
        )));
    }
    let (files, now) = (contents.into_files()?, Timestamp::now());
    let name = format!("routewright-{}", now.strftime("%Y%m%d-%H%M%S"));
    let path = args
        .file
        .clone()
        .unwrap_or_else(|| format!("{name}.tar.gz").into());
    write_archive(&path, &name, &files, now).map_err(|error| {
        Failure::other(format!(
            "cannot write {}: {error}; choose another --file",
            path.display()
        ))
    })?;
    print(&format!(
        "Wrote {} with {}.\nThe archive holds no Secrets, but it names your objects and hosts. Read it before you share it.\n",
        path.display(),
        count_noun(files.len(), "file")
    ));
    if unseen > 0 {
        print_note(&format!(
            "{} could not be read: see not-collected.txt in the archive.",
            count_noun(unseen, "part")
        ));
    }
    Ok(0)
}

fn write_archive(
    path: &Path,
    folder: &str,
    files: &BTreeMap<String, String>,
    now: Timestamp,
) -> io::Result<()> {
    let file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    let mut archive = tar::Builder::new(GzEncoder::new(file, Compression::default()));
    for (name, text) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(now.as_second().unsigned_abs());
        archive.append_data(&mut header, format!("{folder}/{name}"), text.as_bytes())?;
    }
    archive.into_inner()?.finish().map(drop)
}
