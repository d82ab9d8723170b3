//! The script of the guide for CI refuses a folder that is no build, before its first upload.

use std::{fs, path::Path, process::Command};

/// Runs the script on a folder with these files. Returns the calls of rclone, or the refusal.
fn deploy(case: &str, files: &[&str]) -> Result<String, String> {
    let guide = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/src/how-to/deploy-from-ci.md");
    let guide = fs::read_to_string(guide).unwrap();
    let (_, rest) = guide.split_once("cat > deploy.sh <<'END'\n").unwrap();
    let (script, _) = rest.split_once("\nEND\n").unwrap();
    let folder = std::env::temp_dir().join(format!("deploy-{}-{case}", std::process::id()));
    for file in files {
        let path = folder.join(file);
        if file.ends_with('/') {
            fs::create_dir_all(path).unwrap();
        } else {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "content").unwrap();
        }
    }
    let output = Command::new("sh")
        .args([
            "-c",
            &format!("rclone() {{ echo \"$@\"; }}\n{script}"),
            "deploy.sh",
        ])
        .arg(&folder)
        .arg("site")
        .env("RCLONE_S3_ENDPOINT", "unused")
        .output()
        .unwrap();
    fs::remove_dir_all(folder).unwrap();
    let calls = String::from_utf8(output.stdout).unwrap();
    if output.status.success() {
        return Ok(calls);
    }
    assert_eq!(calls, "", "{files:?}");
    Err(String::from_utf8(output.stderr).unwrap())
}

#[test]
fn a_build_is_uploaded() {
    let calls = deploy("build", &["index.html", "assets/a.js"]).unwrap();
    assert!(calls.contains("sync . :s3:site"), "{calls}");
}

#[test]
fn a_checkout_or_an_unfinished_build_uploads_nothing() {
    for (files, text) in [
        (&["assets/a.js"][..], "has no index.html"),
        (&["index.html"], "assets is empty"),
        (&["index.html", "assets/"], "assets is empty"),
        (&["index.html", "assets/a.js", ".git/"], "holds .git"),
        (&["index.html", "assets/a.js", ".env"], "holds .env"),
        (&["index.html", "assets/a.js", "ci.env"], "holds ci.env"),
        (
            &["index.html", "assets/a.js", "package.json"],
            "holds package.json",
        ),
    ] {
        let refusal = deploy("refused", files).unwrap_err();
        assert!(refusal.contains(text), "{files:?}: {refusal}");
    }
}
