//! Alerts, runbooks and dashboards as text. No cluster. The pictures of the dashboards are written by:
//!
//!     UPDATE_DOCS=1 cargo e2e test signals

use std::fmt::Write as _;
use std::fs;

use routewright_e2e::base::env::repository;
use serde_json::{Value, json};

use crate::chart::text::render;

const DASHBOARDS: [&str; 4] = ["operator", "garage", "tyk", "traffic"];

fn read(path: &str) -> String {
    fs::read_to_string(repository().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

pub(crate) fn read_dashboard(name: &str) -> Value {
    serde_json::from_str(&read(&format!("charts/routewright/files/dashboards/{name}.json"))).unwrap()
}

/// Returns the query of a panel's target, with a value for each of Grafana's variables.
pub(crate) fn fill_query(target: &Value) -> String {
    let values = [
        ("$__rate_interval", "5m"),
        ("$cluster", ".*"),
        ("$installation", "ns1/routewright"),
        ("$gateway_namespace", ".*"),
        ("$gateway", ".*"),
        ("$route_namespace", ".*"),
        ("$route", ".*"),
    ];
    let query = target["expr"].as_str().unwrap().to_owned();
    values
        .iter()
        .fold(query, |query, (name, value)| query.replace(name, value))
}

/// Returns the panels of all dashboards.
pub(crate) fn read_panels() -> Vec<Value> {
    let panels = |name| read_dashboard(name)["panels"].as_array().unwrap().clone();
    DASHBOARDS.into_iter().flat_map(panels).collect()
}

fn render_kind(kind: &str, sets: &[&str]) -> Value {
    render(sets)
        .unwrap()
        .into_iter()
        .find(|o| o["kind"] == kind)
        .unwrap()
}

/// Returns the alerts of the chart with these values.
pub(crate) fn render_rules(sets: &[&str]) -> Vec<Value> {
    let object = render_kind(
        "PrometheusRule",
        &[&["prometheusRule.enabled=true"], sets].concat(),
    );
    object["spec"]["groups"][0]["rules"].as_array().unwrap().clone()
}

#[test]
#[ignore = "needs Helm"]
fn every_alert_links_to_its_runbook_and_every_runbook_has_its_alert() {
    let page = read("docs/src/runbooks.md");
    let sections: Vec<&str> = page.lines().filter_map(|line| line.strip_prefix("## ")).collect();
    let rules = render_rules(&[]);
    let alerts: Vec<&str> = rules.iter().map(|rule| rule["alert"].as_str().unwrap()).collect();
    assert_eq!(alerts, sections);
    assert!(read("docs/src/SUMMARY.md").contains("](runbooks.md)"));
    for (rule, section) in rules.iter().zip(sections) {
        let link = format!(
            "https://routewright.github.io/routewright/runbooks.html#{}",
            section.to_lowercase()
        );
        assert_eq!(rule["annotations"]["runbook_url"], link);
    }
}

#[test]
#[ignore = "needs Helm"]
fn an_alert_can_be_changed_or_disabled() {
    let defaults = render_rules(&[]);
    let rules = render_rules(&[
        "prometheusRule.runbookUrl=https://wiki.example.com/operator",
        "prometheusRule.selector=cluster=\"a\"",
        "prometheusRule.alertLabels.team=web",
        "prometheusRule.alerts.RoutewrightPanics.enabled=false",
        "prometheusRule.alerts.RoutewrightDown.for=1h",
        "prometheusRule.alerts.RoutewrightDown.labels.severity=page",
        "prometheusRule.alerts.RoutewrightDown.annotations.summary=Gone",
        "prometheusRule.alerts.RoutewrightQueueGrows.expr=count($release) > 9",
    ]);
    let find = |name: &str| rules.iter().find(|rule| rule["alert"] == name);
    assert_eq!(
        (find("RoutewrightPanics"), rules.len()),
        (None, defaults.len() - 1)
    );
    let down = find("RoutewrightDown").unwrap();
    assert_eq!(down["for"], "1h");
    assert_eq!(
        down["labels"],
        json!({"severity": "page", "team": "web", "namespace": "ns1", "installation": "ns1/routewright"})
    );
    assert_eq!(down["annotations"]["summary"], "Gone");
    assert_eq!(
        down["annotations"]["runbook_url"],
        "https://wiki.example.com/operator#routewrightdown"
    );
    let queue = find("RoutewrightQueueGrows").unwrap();
    assert_eq!(
        queue["expr"],
        r#"count(routewright_build_info{installation="ns1/routewright",cluster="a"}) > 9"#
    );
    assert_eq!(
        queue["labels"],
        json!({"severity": "warning", "team": "web", "namespace": r#"{{ or $labels.namespace "ns1" }}"#,
            "installation": r#"{{ or $labels.installation "ns1/routewright" }}"#})
    );
    for (set, words) in [
        (
            "prometheusRule.alerts.Down.enabled=false",
            "prometheusRule.alerts.Down: the chart has no such alert",
        ),
        ("prometheusRule.alerts.RoutewrightDown.severity=page", "severity"),
    ] {
        let refusal = render(&["prometheusRule.enabled=true", set]).unwrap_err();
        assert!(refusal.contains(words), "{refusal}");
    }
}

#[test]
#[ignore = "needs Helm"]
fn a_release_has_the_dashboards_of_its_features() {
    let on = "grafanaDashboard.enabled=true";
    for (features, names) in [
        ("ingress.enabled=true", &["garage", "operator"][..]),
        ("garageKeys.enabled=true", &["garage", "operator"]),
        ("tyk.enabled=true", &["operator", "tyk"]),
        ("tyk.managed.enabled=true", &["operator", "traffic", "tyk"]),
        (
            "tyk.enabled=true,garageBuckets.enabled=true",
            &["garage", "operator", "tyk"],
        ),
    ] {
        let map = render_kind("ConfigMap", &[on, features]);
        let parse = |(key, text): (&String, &Value)| {
            (key.clone(), serde_json::from_str(text.as_str().unwrap()).unwrap())
        };
        let found: Vec<(String, Value)> = map["data"].as_object().unwrap().iter().map(parse).collect();
        let expected = names
            .iter()
            .map(|name| (format!("routewright-{name}.json"), read_dashboard(name)));
        assert_eq!(found, expected.collect::<Vec<_>>());
        assert_eq!(map["metadata"]["namespace"], "ns1");
    }
    let placed = "grafanaDashboard.namespace=grafana,grafanaDashboard.annotations.grafana_folder=Edge";
    let metadata = &render_kind("ConfigMap", &[on, placed])["metadata"];
    assert_eq!(metadata["namespace"], "grafana");
    assert_eq!(metadata["annotations"]["grafana_folder"], "Edge");
}

#[test]
fn every_metric_of_keys_has_a_panel_and_an_alert() {
    let (page, alerts) = (
        read("docs/src/reference/metrics.md"),
        read("charts/routewright/files/alerts.yaml"),
    );
    let names = page
        .lines()
        .filter_map(|line| line.strip_prefix("| `")?.split('`').next());
    let names: Vec<&str> = names
        .filter(|name| name.starts_with("routewright_garage_key"))
        .collect();
    assert!(!names.is_empty());
    let dashboard = read_dashboard("garage").to_string();
    for name in names {
        assert!(dashboard.contains(name) && alerts.contains(name), "{name}");
    }
}

/// Returns x, y, width and height in Grafana's grid.
fn read_position(panel: &Value) -> [u64; 4] {
    ["x", "y", "w", "h"].map(|key| panel["gridPos"][key].as_u64().unwrap())
}

#[test]
fn every_panel_has_a_place_a_unit_and_the_chosen_installation() {
    for name in DASHBOARDS {
        let (mut cells, mut ids) = (
            std::collections::BTreeSet::new(),
            std::collections::BTreeSet::new(),
        );
        for panel in read_dashboard(name)["panels"].as_array().unwrap() {
            let [x, y, width, height] = read_position(panel);
            let mut own = (x..x + width).flat_map(|x| (y..y + height).map(move |y| (x, y)));
            assert!(x + width <= 24 && own.all(|cell| cells.insert(cell)), "{panel}");
            assert!(ids.insert(panel["id"].as_u64().unwrap()), "{panel}");
            assert!(
                panel["fieldConfig"]["defaults"]["unit"].is_string() && panel["description"].is_string(),
                "{panel}"
            );
            for target in panel["targets"].as_array().unwrap() {
                // Tyk's own series belong to a Gateway, and know no installation.
                let own = match name {
                    "traffic" => {
                        r#"{gateway_namespace=~"$gateway_namespace",gateway=~"$gateway",cluster=~"$cluster""#
                    }
                    _ => r#"routewright_build_info{installation="$installation",cluster=~"$cluster"}"#,
                };
                assert!(target["expr"].as_str().unwrap().contains(own), "{target}");
            }
        }
    }
}

#[test]
fn missing_data_and_unknown_reasons_are_never_green() {
    for panel in read_panels() {
        let defaults = &panel["fieldConfig"]["defaults"];
        // Grafana gives a panel without data the colour of the first step.
        assert_ne!(defaults["thresholds"]["steps"][0]["color"], "green", "{panel}");
        let legend = panel["targets"][0]["legendFormat"].as_str().unwrap();
        if ["{{reason}}", "{{state}}", "{{class}}"]
            .iter()
            .any(|label| legend.contains(label))
        {
            assert_eq!(defaults["color"]["fixedColor"], "red", "{panel}");
        }
    }
}

/// A route stays accepted and a website exposed while their servers are down.
#[test]
fn only_the_counts_of_outages_can_show_traffic_as_green() {
    let dashboards = ["garage", "tyk", "traffic"].map(read_dashboard);
    let panels = dashboards
        .iter()
        .flat_map(|one| one["panels"].as_array().unwrap());
    let green = panels.filter(|panel| panel["fieldConfig"].to_string().contains("green"));
    assert_eq!(
        Vec::from_iter(green.map(|panel| &panel["title"])),
        ["Garages down", "Gateways down"]
    );
}

/// Draws the place, title, type, unit and series of each panel. The picture shows no data.
fn draw_layout(dashboard: &Value) -> String {
    const COLUMN: u64 = 40;
    const ROW: u64 = 17;
    const TOP: u64 = 40;
    let text = |value: &Value| value.as_str().unwrap().replace('&', "&amp;").replace('<', "&lt;");
    let panels = dashboard["panels"].as_array().unwrap();
    let rows = panels
        .iter()
        .map(read_position)
        .map(|[_, y, _, height]| y + height);
    let (width, height) = (24 * COLUMN + 6, TOP + rows.max().unwrap() * ROW);
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" font-family=\"sans-serif\" font-size=\"11\" fill=\"#9aa3ad\">\n\
         <rect width=\"{width}\" height=\"{height}\" fill=\"#14171c\"/>\n\
         <text x=\"8\" y=\"25\" font-size=\"16\" fill=\"#e6e9ed\">{}</text>\n\
         <text x=\"{}\" y=\"25\" text-anchor=\"end\">Layout drawn from the dashboard's JSON, not a screenshot</text>\n",
        text(&dashboard["title"]),
        width - 8
    );
    for panel in panels {
        let [x, y, width, height] = read_position(panel);
        let (x, y, width, height) = (
            6 + x * COLUMN,
            TOP + y * ROW,
            width * COLUMN - 6,
            height * ROW - 6,
        );
        writeln!(
            svg,
            r##"<rect x="{x}" y="{y}" width="{width}" height="{height}" rx="3" fill="#20252d"/>"##
        )
        .unwrap();
        let (x, title) = (x + 8, text(&panel["title"]));
        writeln!(
            svg,
            r##"<text x="{x}" y="{}" font-size="13" fill="#e6e9ed">{title}</text>"##,
            y + 19
        )
        .unwrap();
        let kind = format!(
            "{}, unit {}",
            text(&panel["type"]),
            text(&panel["fieldConfig"]["defaults"]["unit"])
        );
        let series = panel["targets"].as_array().unwrap().iter();
        let series = series.map(|target| {
            text(&target["legendFormat"])
                .replace("{{", "‹")
                .replace("}}", "›")
        });
        for (line, at) in std::iter::once(kind).chain(series).zip((y + 36..).step_by(15)) {
            writeln!(svg, r#"<text x="{x}" y="{at}">{line}</text>"#).unwrap();
        }
    }
    svg + "</svg>\n"
}

#[test]
fn the_pictures_show_the_dashboards_of_the_chart() {
    for name in DASHBOARDS {
        let (path, picture) = (
            format!("docs/src/dashboards/{name}.svg"),
            draw_layout(&read_dashboard(name)),
        );
        if std::env::var_os("UPDATE_DOCS").is_some() {
            fs::write(repository().join(&path), &picture).unwrap();
        }
        assert!(
            read(&path) == picture,
            "{path} is out of date: UPDATE_DOCS=1 cargo e2e test signals"
        );
        assert!(read("docs/src/reference/metrics.md").contains(&format!("(../dashboards/{name}.svg)")));
    }
}
