//! Checks that the API server refuses a slip, or that a status or a Warning names it together with the right field.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use routewright_e2e::base::{sh::say, wait};
use routewright_e2e::{Cluster, Result};
use serde_json::{Value, json};

use super::cases::{Schema, Slip, split};
use super::kubectl::{self, MODES};

const LIMIT: Duration = Duration::from_secs(120);
/// Each look lists hundreds of objects.
const PAUSE: Duration = Duration::from_millis(500);

fn name_object(mut object: Value, namespace: &str, name: &str) -> Value {
    object["metadata"] = json!({"namespace": namespace, "name": name});
    object
}

/// A refusal proves nothing unless the API server accepts the manifest without its slip.
fn check_sound(cluster: &Cluster, namespace: &str, schema: &Schema, slips: &[Slip]) -> Result<()> {
    let fields = BTreeSet::from_iter(slips.iter().map(|slip| &slip.right));
    let objects = Vec::from_iter(
        fields
            .iter()
            .enumerate()
            .map(|(index, field)| name_object(schema.build_sound(field), namespace, &index.to_string())),
    );
    let accepted = kubectl::apply(cluster, "--dry-run=server", &objects)?;
    for (index, field) in fields.iter().enumerate() {
        let is_forbidden = field.ends_with("/kubeConfigSecretRef");
        assert_eq!(
            accepted.contains(&index.to_string()),
            !is_forbidden,
            "{}",
            objects[index]
        );
    }
    Ok(())
}

/// Several objects may declare a field of one name, so the suggestion may lead to any of them.
fn is_named(slip: &Slip, text: &str) -> bool {
    let path = slip.wrong[1..].replace("/0", "[0]").replace('/', ".");
    let start = format!("{path} is unknown (nearest known field: ");
    let Some((suggestion, _)) = text.split_once(&start).and_then(|(_, rest)| rest.split_once(')')) else {
        return false;
    };
    let (parent, name) = split(&slip.right);
    if parent == split(&slip.wrong).0 {
        suggestion == name
    } else {
        suggestion.ends_with(&format!(".{name}"))
    }
}

/// Reads the status and the Warnings of each object of a kind, by its name.
fn read_reports(cluster: &Cluster, namespace: &str, kind: &str) -> Result<BTreeMap<String, String>> {
    let mut reports = BTreeMap::<String, String>::new();
    for item in kubectl::list(cluster, namespace, &format!("{kind},events"))? {
        let (about, report) = match item["type"].as_str() {
            Some("Warning") => (&item["involvedObject"], &item["message"]),
            _ => (&item["metadata"], &item["status"]),
        };
        *reports
            .entry(about["name"].as_str().unwrap().to_owned())
            .or_default() += &report.to_string();
    }
    Ok(reports)
}

async fn play_kind(cluster: &Cluster, namespace: &str, schema: &Schema, step: usize) -> Result<Vec<String>> {
    let kind = &schema.kind;
    let slips = MODES.map(|mode| Vec::from_iter(schema.list_slips(mode).into_iter().step_by(step)));
    check_sound(cluster, namespace, schema, &slips.concat())?;
    let mut stored = BTreeMap::new();
    for (round, mode) in MODES.into_iter().enumerate() {
        let mut named = BTreeMap::from_iter(
            slips[round]
                .iter()
                .enumerate()
                .map(|(index, slip)| (format!("slip-{round}-{index}"), slip)),
        );
        let objects = Vec::from_iter(named.iter().map(|(name, slip)| {
            name_object(
                schema.make_slip(schema.build_sound(&slip.right), slip).unwrap(),
                namespace,
                name,
            )
        }));
        let accepted = kubectl::apply(cluster, mode, &objects)?;
        named.retain(|name, _| accepted.contains(name));
        stored.extend(named);
    }
    let unnamed = RefCell::new(stored.clone());
    let outcome = wait::eventually("a report on each slip", LIMIT, || async {
        tokio::time::sleep(PAUSE).await;
        let reports = read_reports(cluster, namespace, kind).map_err(|e| e.to_string())?;
        let mut unnamed = unnamed.borrow_mut();
        unnamed.retain(|name, slip| !is_named(slip, &reports[name]));
        unnamed
            .keys()
            .next()
            .map_or(Ok(()), |name| Err(reports[name].clone()))
    });
    if let Err(error) = outcome.await {
        say(error.to_string());
    }
    let (all, lost) = (slips.concat().len(), unnamed.take());
    say(format!(
        "{kind}: {all} slips, {} refused, {} named, {} lost",
        all - stored.len(),
        stored.len() - lost.len(),
        lost.len()
    ));
    Ok(Vec::from_iter(
        lost.iter().map(|(name, slip)| format!("{kind} {name}: {slip:?}")),
    ))
}

/// Lists the slips that are neither refused nor named.
pub(super) async fn list_lost(cluster: &Cluster, step: usize) -> Result<Vec<String>> {
    let (mut lost, mut namespaces) = (Vec::new(), Vec::new());
    for schema in Schema::list() {
        let namespace = cluster.namespace("slips").await?;
        lost.extend(play_kind(cluster, namespace.name(), &schema, step).await?);
        // Deleting the objects now would slow the next kind.
        namespaces.push(namespace);
    }
    Ok(lost)
}
