//! The documents and statuses of the recommended mode: a managed data plane with every extension.
//!
//! Each manifest in `recommended/stories` follows `platform.yaml` and `gateway.yaml`, and replaces their objects of the same name.
//! The `.txt` file beside it holds the result. `UPDATE_GOLDEN=1 cargo test -p routewright --test pure translate` writes these anew.

use std::{
    collections::BTreeSet,
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
};

use routewright::cli::translate::{Output, answer::Answer, answer_for, render};
use routewright_tyk::{Settings, installation::extension::Extensions};

use super::{Pair, read_source};

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/pure/translate/recommended")
}

fn list_stories() -> Vec<PathBuf> {
    let entries = fs::read_dir(folder().join("stories")).unwrap();
    let files = entries.map(|entry| entry.unwrap().path());
    files.filter(|file| file.extension().unwrap() == "yaml").collect()
}

fn answer(story: &Path, pair: &Pair, extensions: Extensions) -> Answer {
    let settings = Settings {
        extensions,
        manages_data_planes: true,
        has_policies: true,
        ..Settings::default()
    };
    let files = [
        &folder().join("platform.yaml"),
        &folder().join("gateway.yaml"),
        story,
    ];
    answer_for(&files.map(|file| read_source(file, pair)), &settings).unwrap()
}

/// Renders the tables, which show every status that is not plain, and then each document.
fn describe(answer: &Answer) -> String {
    let mut text = render(answer, Output::Table).unwrap();
    let of_routes = answer.apis.iter().map(|api| (&api.id, api.role, &api.document));
    let of_ports = answer
        .port_apis
        .iter()
        .map(|api| (&api.id, Some("port"), &api.document));
    let shared = answer.shared_apis.iter();
    let shared = shared.map(|api| (&api.id, Some(api.role), &api.document));
    for (id, role, document) in of_routes.chain(of_ports).chain(shared) {
        let document = serde_saphyr::to_string(document).unwrap();
        write!(text, "\n=== {id}: {}\n{document}", role.unwrap_or_default()).unwrap();
    }
    let statuses = answer.statuses.iter().filter(|one| one["kind"] != "GatewayClass");
    let statuses = serde_saphyr::to_string(&statuses.collect::<Vec<_>>()).unwrap();
    text + "\n=== statuses\n" + &statuses
}

#[test]
fn every_story_gives_the_documents_and_statuses_beside_it() {
    let pair = Pair::new();
    let mut different = Vec::new();
    for story in list_stories() {
        let text = describe(&answer(&story, &pair, Extensions::known()));
        let (text, file) = (
            text.replace(&pair.fingerprint, "<fingerprint>"),
            story.with_extension("txt"),
        );
        assert!(!text.contains("not-shown") && !text.contains("PRIVATE KEY"));
        if std::env::var_os("UPDATE_GOLDEN").is_some() {
            fs::write(&file, &text).unwrap();
        } else if fs::read_to_string(&file).unwrap_or_default() != text {
            different.push(file);
        }
    }
    assert!(
        different.is_empty(),
        "UPDATE_GOLDEN=1 writes these anew, and `git diff` then shows the change: {different:#?}"
    );
}

#[test]
fn the_stories_cover_each_role() {
    let pair = Pair::new();
    let stories = list_stories().into_iter();
    let apis = stories.flat_map(|story| answer(&story, &pair, Extensions::known()).apis);
    let roles: BTreeSet<&str> = apis.filter_map(|api| api.role).collect();
    let all = [
        "dispatcher",
        "forwarder",
        "gate",
        "guard",
        "leaf",
        "limiter",
        "preflight",
        "selector",
        "shortcut",
    ];
    assert_eq!(roles, all.into());
}

#[test]
fn each_extension_changes_some_story() {
    let (pair, stories) = (Pair::new(), list_stories());
    let describe_all = |extensions: Extensions| -> Vec<String> {
        let answers = stories.iter().map(|story| answer(story, &pair, extensions));
        answers.map(|answer| describe(&answer)).collect()
    };
    let complete = describe_all(Extensions::known());
    // Every other extension enables the first one.
    for extension in Extensions::known().iter().skip(1) {
        let others = Extensions::known().iter().filter(|other| *other != extension);
        assert!(describe_all(others.collect()) != complete, "{extension}");
    }
}
