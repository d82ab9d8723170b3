//! Guards the names of the metrics, and their labels.
//!
//! The registry knows a label only once a series has it. So the labels come from the reference page, and count only if
//! the sources declare exactly that set of labels.

use std::collections::BTreeSet;

use regex::Regex;
use routewright::telemetry::metric_names;

use super::{
    listing::{Listing, assert_unbroken, assert_verdict, read_released},
    read, read_sources_with,
};

/// Finds the fields of each struct that derives `EncodeLabelSet`, and the names in each array of pairs.
fn list_label_sets(sources: &str) -> BTreeSet<BTreeSet<&str>> {
    let mut sets = BTreeSet::new();
    for (set, label) in [
        (
            r"EncodeLabelSet\)\][^{]*\{(?s:.*?)\n\}",
            r"(?m)^\s*(?:pub\S* )?(\w+):",
        ),
        (r#"\[\s*\("[^\]]*\]"#, r#"[\[,]\s*\("(\w+)","#),
    ] {
        let label = Regex::new(label).unwrap();
        for set in Regex::new(set).unwrap().find_iter(sources) {
            let labels = label.captures_iter(set.as_str());
            sets.insert(labels.map(|found| found.get(1).unwrap().as_str()).collect());
        }
    }
    sets
}

/// Lists the metrics, after `edit` has changed the names, the page and the sources.
fn list_metrics(edit_names: Edit, edit_page: Edit, edit_sources: Edit) -> Listing {
    let page = edit_page(read("docs/src/reference/metrics.md"));
    let sources = edit_sources(read_sources_with("prometheus_client").concat());
    let (declared, mut listing) = (list_label_sets(&sources), Listing::default());
    for name in metric_names().into_iter().map(edit_names) {
        let row = page
            .lines()
            .find_map(|line| line.strip_prefix(&format!("| `{name}` | ")));
        let cell = row.unwrap_or_default().split(" |").next().unwrap();
        let labels: BTreeSet<&str> = cell.split(", ").collect();
        let labels = declared.get(&labels).into_iter().flatten();
        listing.add(name, labels.map(|label| (*label).to_owned()));
    }
    listing
}

type Edit = fn(String) -> String;
const SAME: Edit = |text| text;

#[test]
fn the_operator_keeps_its_released_metrics() {
    let now = list_metrics(SAME, SAME, SAME);
    assert_unbroken(&read_released("metrics", || now.clone()).find_breaks(&now));
}

#[test]
fn a_renamed_metric_or_label_is_found_and_a_new_label_passes() {
    let rename: Edit = |text| text.replace("routewright_leader", "routewright_leading");
    let drift: Edit = |text| {
        text.replace("(\"drift\"", "(\"kind\"")
            .replace("mode, drift", "mode, kind")
    };
    #[rustfmt::skip]
    let rows: [(Edit, Edit, Edit, &str); 4] = [
        (rename, rename, SAME, "routewright_leader: is gone"),
        (SAME, drift, drift, "routewright_tyk_drifts_total: lost `drift`"),
        (SAME, SAME, |text| text.replace("pub selector:", "pub filter:"), "routewright_cache_objects: lost `selector`"),
        (SAME, |text| text.replace("kind, selector", "kind, selector, scope"), |text| text.replace("pub selector:", "scope: u8,\npub selector:"), ""),
    ];
    let released = list_metrics(SAME, SAME, SAME);
    for (names, page, sources, expected) in rows {
        assert_verdict(
            "metrics",
            &released.find_breaks(&list_metrics(names, page, sources)),
            expected,
        );
    }
}
