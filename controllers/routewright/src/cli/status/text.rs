//! Renders the summary of a cluster for people. Decides nothing.

use std::collections::BTreeMap;

use super::summary::{ClusterSummary, OperatorSummary, ReasonCount};
use crate::cli::{
    diagnosis::{
        demands::{HEADING, RuleDemands},
        link::Health,
        operator::PartState,
    },
    output::render_table,
};

/// Renders the summary. `why` is the command line that starts a diagnosis.
pub(super) fn render_summary(summary: &ClusterSummary, is_verbose: bool, why: &str) -> String {
    let list_kinds = |is_served: bool| {
        let kinds = summary.served.iter().filter(|(_, served)| **served == is_served);
        kinds.map(|(kind, _)| *kind).collect::<Vec<_>>().join(", ")
    };
    let mut blocks = vec![render_fields(
        "",
        &[
            ("Cluster", summary.cluster.clone()),
            ("Kubernetes", summary.kubernetes.clone()),
            ("Client", summary.client_version.to_owned()),
            ("Served kinds", list_kinds(true)),
            ("Not served", list_kinds(false)),
        ],
    )];
    blocks.extend(
        summary
            .operators
            .iter()
            .map(|operator| render_operator(operator, is_verbose)),
    );
    blocks.push(summary.notes.iter().map(|note| note.render("", true)).collect());
    let scope = match summary.namespace.as_str() {
        "" => "all namespaces".to_owned(),
        namespace => format!("namespace {namespace}"),
    };
    blocks.push(
        match render_table(
            "KIND REASON COUNT EXAMPLES",
            summary.objects.iter().map(format_count),
        ) {
            Some(table) => format!("Objects in {scope}\n{table}"),
            None => format!("No buckets or routes in {scope}.\n"),
        },
    );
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

fn format_count(count: &ReasonCount) -> Vec<String> {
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
    ]
}
