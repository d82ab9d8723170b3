//! Chooses the files of a support archive from a snapshot. Pure. Never asks for a Secret or a ConfigMap.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::redact::Redactor;
use crate::cli::{
    check::{CheckScope, run_checks},
    diagnosis::operator::{CONTAINER, Installation, find_installations},
    failure::Failure,
    output::to_yaml,
    snapshot::{Fields, Gap, Snapshot, kinds},
    status::summary::summarize_cluster,
};

const MAX_LOG_LINES: u32 = 5_000;

/// The files of an archive, before redaction.
#[derive(Debug, Default)]
pub(super) struct ArchiveContents {
    objects: BTreeMap<String, Vec<Value>>,
    texts: BTreeMap<String, String>,
    status: Value,
    /// One line for each part that could not be read.
    pub(super) unseen: Vec<String>,
}

/// Gathers the objects of a namespace, or of all if the name is empty, and the state of the operator.
pub(super) fn gather_contents(snapshot: &Snapshot, cluster: &str, namespace: &str) -> ArchiveContents {
    let mut contents = ArchiveContents {
        status: json!(summarize_cluster(snapshot, cluster.to_owned(), namespace, false)),
        ..ArchiveContents::default()
    };
    let scope = CheckScope {
        namespace: Some(namespace),
        ..CheckScope::default()
    };
    contents.texts.insert(
        "check.txt".to_owned(),
        run_checks(snapshot, cluster.to_owned(), scope).render(),
    );
    let diagnosed = kinds::DIAGNOSED.iter().map(|(kind, _)| *kind);
    let mut lists: Vec<_> = diagnosed
        .chain([kinds::GRANT, kinds::GARAGE_GRANT, kinds::INGRESS_CLASS])
        .map(|kind| (kind, snapshot.list(kind, namespace)))
        .collect();
    let generated = routewright_garage::exposure::names::BUCKET_LABEL;
    lists.push((
        kinds::INGRESS,
        snapshot.select(kinds::INGRESS, namespace, (generated, ""), None),
    ));
    lists.push((
        kinds::EVENT,
        snapshot.select(kinds::EVENT, namespace, ("", "type=Warning"), None),
    ));
    match find_installations(snapshot) {
        Ok(found) => found.iter().for_each(|one| contents.add_operator(snapshot, one)),
        Err(gap) => contents.record_gap("operator", &gap),
    }
    if !snapshot.is_complete() {
        return contents;
    }
    let is_relevant = |object: &&Value| {
        object.text("kind") != kinds::EVENT.name
            || kinds::DIAGNOSED
                .iter()
                .any(|(kind, _)| kind.name == object.text("involvedObject.kind"))
    };
    for (kind, list) in lists {
        let path = format!("objects/{}.yaml", kind.plural);
        match list {
            Ok(objects) => drop(
                contents
                    .objects
                    .insert(path, objects.iter().filter(is_relevant).cloned().collect()),
            ),
            Err(gap) => contents.record_gap(&path, &gap),
        }
    }
    contents
}

impl ArchiveContents {
    fn record_gap(&mut self, path: &str, gap: &Gap) {
        if *gap != Gap::NotServed {
            self.unseen.push(format!("{path}: {gap}"));
        }
    }

    /// Whether no list of objects could be read.
    pub(super) fn is_empty(&self) -> bool {
        self.objects.is_empty()
    }

    fn add_operator(&mut self, snapshot: &Snapshot, one: &Installation<'_>) {
        let folder = format!("operator/{}", one.deployment.key());
        let pods = one
            .find_pods(snapshot)
            .inspect_err(|gap| self.record_gap(&folder, gap))
            .unwrap_or_default();
        let objects = std::iter::once(one.deployment).chain(pods.iter().copied());
        self.objects
            .insert(format!("{folder}/workload.yaml"), objects.cloned().collect());
        for pod in pods {
            let key = pod.key();
            let log = format!(
                "{}/{}/log?container={CONTAINER}&tailLines={MAX_LOG_LINES}",
                kinds::POD.collection_path(&key.namespace),
                key.name
            );
            let mut texts = vec![
                ("log.txt", snapshot.read_text(log.clone())),
                (
                    "readyz.txt",
                    one.read_endpoint(snapshot, pod, "probes", "/readyz?verbose"),
                ),
                (
                    "metrics.txt",
                    one.read_endpoint(snapshot, pod, "metrics", "/metrics"),
                ),
            ];
            let mut containers = pod.items("status.containerStatuses").iter();
            if containers
                .any(|container| container.text("name") == CONTAINER && *container.at("restartCount") != 0)
            {
                texts.push(("previous-log.txt", snapshot.read_text(log + "&previous=true")));
            }
            for (file, text) in texts {
                let path = format!("{folder}/{}/{file}", key.name);
                match text {
                    Ok(text) => drop(self.texts.insert(path, text.to_owned())),
                    Err(gap) => self.record_gap(&path, &gap),
                }
            }
        }
    }

    /// Returns the redacted files by path.
    pub(super) fn into_files(mut self) -> Result<BTreeMap<String, String>, Failure> {
        let mut redactor = Redactor::new();
        self.objects
            .values_mut()
            .flatten()
            .for_each(|object| redactor.redact_object(object));
        let scrubber = redactor.into_scrubber()?;
        if !self.unseen.is_empty() {
            self.texts
                .insert("not-collected.txt".to_owned(), self.unseen.join("\n") + "\n");
        }
        let mut files: BTreeMap<_, _> = self
            .texts
            .into_iter()
            .map(|(path, text)| (path, scrubber.scrub_text(&text)))
            .collect();
        let lists = self.objects.into_iter().filter(|(_, items)| !items.is_empty());
        let lists = lists.map(|(path, items)| {
            (
                path,
                Value::from_iter([
                    ("apiVersion", "v1".into()),
                    ("kind", "List".into()),
                    ("items", Value::Array(items)),
                ]),
            )
        });
        for (path, mut value) in lists.chain([("status.yaml".to_owned(), self.status)]) {
            scrubber.scrub_value(&mut value);
            files.insert(path, to_yaml(&value)?);
        }
        Ok(files)
    }
}
