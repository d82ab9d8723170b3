//! Writes a graph as Mermaid, DOT or SVG. Knows no kind of object.

use std::collections::BTreeMap;

use super::topology::{NodeId, NodeState, Topology};
use crate::cli::diagnosis::link::Health;

/// The sizes of the SVG, in pixels. Its font is monospaced, so a label's width follows from its length.
const CHAR_WIDTH: usize = 8;
const LINE_HEIGHT: usize = 16;
const NODE_HEIGHT: usize = 60;
const ROW_HEIGHT: usize = 80;
const COLUMN_GAP: usize = 60;
const MARGIN: usize = 20;

/// Returns the name of a style, its fill and its stroke.
fn choose_style(health: Health) -> (&'static str, &'static str, &'static str) {
    match health {
        Health::Ok => ("ok", "#e6f4ea", "#1e7e34"),
        Health::Unknown => ("plain", "#f4f4f5", "#71717a"),
        Health::Warning => ("warning", "#fff4d6", "#a16207"),
        Health::Broken => ("broken", "#fde8e8", "#c81e1e"),
    }
}

/// Returns the lines of a label. Replaces every character that a name cannot hold, so that no format needs escaping.
fn build_label(id: &NodeId, state: &NodeState) -> Vec<String> {
    let lines = [&id.kind, &id.name, &state.detail]
        .into_iter()
        .filter(|line| !line.is_empty());
    lines
        .map(|line| line.replace(|c: char| !c.is_ascii_alphanumeric() && !" ./-".contains(c), "_"))
        .collect()
}

fn number_edges(topology: &Topology) -> impl Iterator<Item = (usize, usize)> {
    let numbers: BTreeMap<&NodeId, usize> = topology.nodes.keys().zip(0..).collect();
    topology
        .edges
        .iter()
        .filter_map(move |(from, to)| Some((*numbers.get(from)?, *numbers.get(to)?)))
}

pub(super) fn draw_mermaid(topology: &Topology) -> String {
    let mut text = "flowchart LR\n".to_owned();
    for (number, (id, state)) in topology.nodes.iter().enumerate() {
        text += &format!(
            "  n{number}[\"{}\"]:::{}\n",
            build_label(id, state).join("<br/>"),
            choose_style(state.health).0
        );
    }
    text.extend(number_edges(topology).map(|(from, to)| format!("  n{from} --> n{to}\n")));
    for (name, fill, stroke) in
        [Health::Ok, Health::Unknown, Health::Warning, Health::Broken].map(choose_style)
    {
        text += &format!("  classDef {name} fill:{fill},stroke:{stroke},color:#000\n");
    }
    text
}

pub(super) fn draw_dot(topology: &Topology) -> String {
    let mut text =
        "digraph routewright {\n  rankdir=LR;\n  node [shape=box, style=\"rounded,filled\"];\n".to_owned();
    for (number, (id, state)) in topology.nodes.iter().enumerate() {
        let (label, (_, fill, stroke)) = (build_label(id, state).join("\\n"), choose_style(state.health));
        text += &format!("  n{number} [label=\"{label}\", fillcolor=\"{fill}\", color=\"{stroke}\"];\n");
    }
    text.extend(number_edges(topology).map(|(from, to)| format!("  n{from} -> n{to};\n")));
    text + "}\n"
}

/// Lays the nodes out in their columns. A node starts no higher than its first predecessor, which keeps edges short.
pub(super) fn draw_svg(topology: &Topology) -> String {
    let nodes: Vec<_> = topology.nodes.iter().collect();
    let edges: Vec<_> = number_edges(topology).collect();
    let predecessors: BTreeMap<usize, usize> = edges.iter().rev().map(|&(from, to)| (to, from)).collect();
    // The left, top and right of each node.
    let mut boxes: BTreeMap<usize, (usize, usize, usize)> = BTreeMap::new();
    let (mut shapes, mut left, mut height) = (String::new(), MARGIN, 2 * MARGIN);
    let numbered: Vec<_> = nodes.into_iter().enumerate().collect();
    for column in numbered.chunk_by(|(_, (one, _)), (_, (other, _))| one.column == other.column) {
        let lines = column.iter().flat_map(|(_, (id, state))| build_label(id, state));
        let width = lines.map(|line| line.len()).max().unwrap_or_default() * CHAR_WIDTH + MARGIN;
        let find_top = |number| {
            predecessors
                .get(number)
                .and_then(|from| boxes.get(from))
                .map_or(MARGIN, |(_, top, _)| *top)
        };
        let mut column: Vec<_> = column
            .iter()
            .map(|(number, node)| (find_top(number), *number, *node))
            .collect();
        column.sort_by_key(|(top, number, _)| (*top, *number));
        let mut free = MARGIN;
        for (wanted, number, (id, state)) in column {
            let top = wanted.max(free);
            free = top + ROW_HEIGHT;
            boxes.insert(number, (left, top, left + width));
            let (_, fill, stroke) = choose_style(state.health);
            shapes += &format!(
                "<rect x=\"{left}\" y=\"{top}\" width=\"{width}\" height=\"{NODE_HEIGHT}\" rx=\"6\" fill=\"{fill}\" stroke=\"{stroke}\"/>\n"
            );
            for (line, row) in build_label(id, state).iter().zip(1..) {
                shapes += &format!(
                    "<text x=\"{}\" y=\"{}\">{line}</text>\n",
                    left + MARGIN / 2,
                    top + 2 + row * LINE_HEIGHT
                );
            }
        }
        height = height.max(free);
        left += width + COLUMN_GAP;
    }
    let draw_edge = |(from, to): &(usize, usize)| {
        let ((_, y1, x1), (x2, y2, _)) = (boxes.get(from)?, boxes.get(to)?);
        let (y1, y2, middle) = (y1 + NODE_HEIGHT / 2, y2 + NODE_HEIGHT / 2, x1 + COLUMN_GAP / 2);
        Some(format!(
            "<path d=\"M{x1} {y1} C{middle} {y1} {middle} {y2} {x2} {y2}\" fill=\"none\" stroke=\"#71717a\" marker-end=\"url(#arrow)\"/>\n"
        ))
    };
    let paths: String = edges.iter().filter_map(draw_edge).collect();
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{left}\" height=\"{height}\" viewBox=\"0 0 {left} {height}\" font-family=\"monospace\" font-size=\"13\">\n\
         <defs><marker id=\"arrow\" markerWidth=\"8\" markerHeight=\"8\" refX=\"8\" refY=\"4\" orient=\"auto\"><polygon points=\"0,0 8,4 0,8\" fill=\"#71717a\"/></marker></defs>\n\
         <rect width=\"100%\" height=\"100%\" fill=\"#fff\"/>\n{paths}{shapes}</svg>\n"
    )
}
