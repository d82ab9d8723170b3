//! Renders the summary of a cluster for people. Decides nothing.

use std::{cmp::Reverse, collections::BTreeMap};

use jiff::Timestamp;

use super::summary::{ClusterSummary, OperatorSummary, ReasonCount};
use crate::cli::{
    diagnosis::{
        demands::{HEADING, RuleDemands},
        link::Health,
        operator::PartState,
    },
    output::{count_noun, render_table},
};

/// Renders the summary. `why` is the command line that starts a diagnosis.
pub(super) fn render_summary(
    summary: &ClusterSummary,
    is_verbose: bool,
    why: &str,
    now: Timestamp,
) -> String {
    let list_kinds = |is_served: bool| {
        let kinds = summary.served.iter().filter(|(_, served)| **served == is_served);
        kinds.map(|(kind, _)| *kind).collect::<Vec<_>>().join(", ")
    };
    let mut blocks = vec![
        render_verdict(summary),
        render_objects(summary, now),
        render_fields(
            "",
            &[
                ("Cluster", summary.cluster.clone()),
                ("Kubernetes", summary.kubernetes.clone()),
                ("Client", summary.client_version.to_owned()),
                ("Served kinds", list_kinds(true)),
                ("Not served", list_kinds(false)),
            ],
        ),
    ];
    blocks.extend(
        summary
            .operators
            .iter()
            .map(|operator| render_operator(operator, is_verbose)),
    );
    blocks.push(summary.notes.iter().map(|note| note.render("", true)).collect());
    blocks.extend(render_rules(&summary.rules, is_verbose));
    if let Some(broken) = summary
        .objects
        .iter()
        .filter(|count| count.state >= Health::Warning)
        .rev()
        .max_by_key(|count| count.state)
        && let Some(example) = broken.examples.first()
    {
        let kind = broken.kind.to_lowercase();
        blocks.push(match example.split_once('/') {
            Some((namespace, name)) => format!("Next step: {why} {kind}/{name} -n {namespace}\n"),
            None => format!("Next step: {why} {kind}/{example}\n"),
        });
    }
    blocks.retain(|block| !block.is_empty());
    blocks.join("\n")
}

/// States the health in one line. A fault of the operator counts like one of an object.
fn render_verdict(summary: &ClusterSummary) -> String {
    let links = summary
        .operators
        .iter()
        .flat_map(|operator| &operator.health)
        .chain(&summary.notes);
    let states = links
        .clone()
        .map(|link| link.state)
        .chain(summary.objects.iter().map(|group| group.state));
    let worst = states.max().unwrap_or(Health::Ok);
    let groups = summary.objects.iter().filter(|group| group.state == worst);
    let affected: usize = groups.map(|group| group.count).sum();
    let total = count_noun(summary.objects.iter().map(|group| group.count).sum(), "object");
    let mut parts = Vec::from_iter((affected > 0).then(|| format!("{affected} of {total}")));
    parts.extend(
        links
            .filter(|link| link.state == worst)
            .take(1)
            .map(|link| link.headline()),
    );
    let verdict = match worst {
        Health::Ok => format!("Healthy: {total}"),
        Health::Unknown => format!("Healthy as far as checked: {total}"),
        Health::Warning => format!("Needs attention: {}", parts.join("; ")),
        Health::Broken => format!("Broken: {}", parts.join("; ")),
    };
    format!("{} {verdict}\n", worst.mark())
}

fn render_objects(summary: &ClusterSummary, now: Timestamp) -> String {
    let scope = match summary.namespace.as_str() {
        "" => "all namespaces".to_owned(),
        namespace => format!("namespace {namespace}"),
    };
    let mut groups: Vec<_> = summary.objects.iter().collect();
    groups.sort_by_key(|group| Reverse(group.state));
    match render_table(
        "KIND REASON COUNT EXAMPLES AGE",
        groups.iter().map(|group| format_count(group, now)),
    ) {
        Some(table) => format!("Objects in {scope}\n{table}"),
        None => format!("No buckets or routes in {scope}.\n"),
    }
}

fn format_age(since: Timestamp, now: Timestamp) -> String {
    match now.duration_since(since).as_secs().max(0) {
        seconds @ ..120 => format!("{seconds}s"),
        seconds @ 120..7_200 => format!("{}m", seconds / 60),
        seconds @ 7_200..172_800 => format!("{}h", seconds / 3_600),
        seconds => format!("{}d", seconds / 86_400),
    }
}

/// Renders every rule, or else the number of rules with each demand.
fn render_rules(rules: &[RuleDemands], is_verbose: bool) -> Option<String> {
    const MAX_EXAMPLES: usize = 3;
    if is_verbose {
        return render_table(HEADING, rules.iter().map(RuleDemands::to_row));
    }
    let mut by_demand: BTreeMap<&str, Vec<&RuleDemands>> = BTreeMap::new();
    for rule in rules {
        by_demand.entry(rule.kind()).or_default().push(rule);
    }
    let rows = by_demand.into_iter().map(|(demand, rules)| {
        let first = rules.iter().take(MAX_EXAMPLES);
        let mut examples: Vec<String> = first
            .map(|one| format!("{} rule {}", one.route, one.rule))
            .collect();
        examples.extend((rules.len() > MAX_EXAMPLES).then(|| "…".to_owned()));
        vec![demand.to_owned(), rules.len().to_string(), examples.join(", ")]
    });
    render_table("DEMANDS RULES EXAMPLES", rows)
}

fn render_fields(indent: &str, fields: &[(&str, String)]) -> String {
    let given = fields.iter().filter(|(_, value)| !value.is_empty());
    given
        .map(|(name, value)| {
            let value = value.replace(char::is_control, " ");
            format!("{indent}{:<14}{value}\n", format!("{name}:"))
        })
        .collect()
}

fn render_operator(operator: &OperatorSummary, is_verbose: bool) -> String {
    let join_or = |list: &[String], empty: &str| {
        if list.is_empty() {
            empty.to_owned()
        } else {
            list.join(", ")
        }
    };
    let mut text = format!("Operator {}\n", operator.name);
    text += &render_fields(
        "  ",
        &[
            ("Version", format!("{} ({})", operator.version, operator.image)),
            ("Features", join_or(&operator.features, "none")),
            ("Namespaces", join_or(&operator.namespaces, "all")),
        ],
    );
    text.extend(operator.health.iter().map(|link| link.render("  ", true)));
    if is_verbose {
        let to_row = |part: &PartState| vec![part.state.clone(), part.name.clone()];
        for (head, parts) in [
            ("STATE CONTROLLER", &operator.process.controllers),
            ("STATE WATCH", &operator.process.watches),
        ] {
            text.extend(render_table(head, parts.iter().map(to_row)).map(|table| format!("\n{table}")));
        }
    }
    text
}

fn format_count(count: &ReasonCount, now: Timestamp) -> Vec<String> {
    let more = if count.count > count.examples.len() {
        ", …"
    } else {
        ""
    };
    vec![
        format!("{} {}", count.state.mark(), count.kind),
        count.reason.clone(),
        count.count.to_string(),
        count.examples.join(", ") + more,
        count
            .since
            .as_ref()
            .map(|since| format_age(since.0, now))
            .unwrap_or_default(),
    ]
}
