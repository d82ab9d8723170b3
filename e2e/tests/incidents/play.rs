//! Plays one row: the fault, the alert, the plugin, the trace, the runbook, and the end of the alert.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use routewright_e2e::Result;
use routewright_e2e::base::sh::{Process, say};
use routewright_e2e::base::{env::repository, wait};
use serde_json::{Value, json};

use super::prometheus::list_queries;
use super::table::{Fault, Incident, Repair};
use super::tenant::{Setup, Tenant};
use super::traces::{list_traces, read_failure};
use super::{EDIT_ROUTE, HOME, Platform};
use crate::chart::{release::SOON, signals::read_dashboard};

const CRITICAL_WITHIN: Duration = Duration::from_secs(120);
/// Longer than each wait and each window of the table's alerts.
const SLOWEST_RULE: Duration = Duration::from_secs(18 * 60);

pub(super) struct Play<'a> {
    pub platform: &'a Platform,
    pub tenant: Tenant,
    pub row: Incident,
}

impl Play<'_> {
    pub(super) async fn run(&self) -> Result<()> {
        let (
            Incident {
                name,
                alert,
                severity,
                ..
            },
            prometheus,
        ) = (self.row, &self.platform.prometheus);
        let labels = self.row.labels.replace("NAMESPACE", name);
        let firing = format!(
            r#"ALERTS{{alertname="Routewright{alert}",alertstate="firing",severity="{severity}",namespace="{HOME}",{labels}}}"#
        );
        let turn = match self.row.fault {
            Fault::Revoke { .. } => Some(self.platform.role.lock().await),
            _ => None,
        };
        self.cause_fault().await?;
        let began = Instant::now();
        if self.row.trace.is_some() && self.row.setup != Setup::Website {
            self.tenant.run(EDIT_ROUTE).await?;
        }
        if severity == "critical" {
            prometheus
                .await_series(&firing, CRITICAL_WITHIN.saturating_sub(began.elapsed()))
                .await?;
            self.check_panel().await?;
        } else {
            prometheus.await_series(&firing, SLOWEST_RULE).await?;
        }
        say(format!("{name}: {alert} fires after {:.0?}", began.elapsed()));
        self.check_plugin().await?;
        self.check_trace().await?;
        self.follow_runbook().await?;
        drop(turn);
        prometheus
            .await_series(&format!("absent({firing})"), SLOWEST_RULE)
            .await?;
        self.await_output("status", |text| !text.contains(self.row.reason))
            .await?;
        say(format!("{name}: over after {:.0?}", began.elapsed()));
        Ok(())
    }

    async fn cause_fault(&self) -> Result<()> {
        match self.row.fault {
            Fault::Script(script) => self.tenant.run(script).await.map(drop),
            Fault::Freeze => {
                let pod = self
                    .tenant
                    .run("k get pods -l routewright.dev/data-plane=shop-tyk -o jsonpath={..metadata.name}")
                    .await?;
                Process::of_pod(&pod, "tyk")?.freeze()
            }
            Fault::Revoke {
                resource,
                verbs,
                then,
            } => {
                let role = format!("clusterrole/{}", self.platform.release.wide());
                let rules = self
                    .tenant
                    .run(&format!("k get {role} -o jsonpath={{.rules}}"))
                    .await?;
                let patch =
                    json!({"rules": remove_verbs(serde_json::from_str(&rules).unwrap(), resource, verbs)});
                self.tenant
                    .run(&format!("k patch {role} -p '{patch}'\n{then}"))
                    .await
                    .map(drop)
            }
        }
    }

    /// The first panel of a dashboard is its only green one, and turns red above zero.
    async fn check_panel(&self) -> Result<()> {
        let name = if self.row.setup == Setup::Website {
            "garage"
        } else {
            "tyk"
        };
        let query = list_queries(&read_dashboard(name)["panels"][0]).concat();
        // The outages of other rows must not count.
        let own = format!(r#"{{{}}}"#, self.row.labels.replace("NAMESPACE", self.row.name));
        let own = query.replace(
            ") by (",
            &format!(" and on (gateway_namespace, garage_namespace) ALERTS{own}) by ("),
        );
        self.platform
            .prometheus
            .await_series(&format!("({own}) > 0"), SOON)
            .await
    }

    async fn await_output(&self, words: &str, fits: impl Fn(&str) -> bool) -> Result<String> {
        let command = format!("kubectl routewright {words} -n {}", self.row.name);
        wait::eventually(&command, SOON, || async {
            let text = self.tenant.ask(&command).await.map_err(|e| e.to_string())?;
            if fits(&text) { Ok(text) } else { Err(text) }
        })
        .await
    }

    async fn check_plugin(&self) -> Result<()> {
        let (row, why) = (self.row, format!("why {}", self.row.object));
        let (brief, status) = tokio::try_join!(
            self.await_output(&why, |text| is_brief(text, row.cause)),
            self.await_output("status", |text| shows_fault(text, row.reason)),
        )?;
        say(format!(
            "{}:\n{brief}{}",
            row.name,
            status.split("Cluster: ").next().unwrap()
        ));
        self.await_output(&format!("{why} -v"), |text| text.contains('✓'))
            .await
            .map(drop)
    }

    async fn check_trace(&self) -> Result<()> {
        let Some(cause) = self.row.trace else {
            return Ok(());
        };
        wait::eventually(&format!("a failed span with {cause:?}"), SOON, || async {
            self.platform.collector.read_spans(|spans| {
                let causes: BTreeSet<_> = list_traces(spans, self.row.name)
                    .flatten()
                    .filter_map(read_failure)
                    .collect();
                causes
                    .iter()
                    .any(|one| one.contains(cause))
                    .then_some(())
                    .ok_or(format!("{causes:?}"))
            })
        })
        .await
    }

    /// Runs the first block of the alert's runbook, and the block for this row's cause.
    async fn follow_runbook(&self) -> Result<()> {
        let (mark, deployment) = match self.row.repair {
            Repair::Block(mark) => (mark, ""),
            Repair::Start(deployment) => ("scale deployment", deployment),
            Repair::Script(_) => ("", ""),
        };
        let values = [
            ("NAMESPACE", self.row.name),
            ("DEPLOYMENT", deployment),
            ("NAME", "shop"),
            ("CONTEXT", "shop"),
            ("SECRET", "shop"),
            ("KEY", "token"),
        ];
        for printed in read_commands(self.row.alert, mark) {
            let command = values
                .iter()
                .fold(printed, |text, (name, value)| text.replace(name, value));
            if command.starts_with("kubectl routewright") {
                self.tenant.ask(&command).await?;
            } else {
                self.tenant.run(&command).await?;
            }
        }
        if let Repair::Script(script) = self.row.repair {
            self.tenant.run(script).await?;
        }
        Ok(())
    }
}

fn read_commands(alert: &str, mark: &str) -> Vec<String> {
    let page = std::fs::read_to_string(repository().join("docs/src/runbooks.md")).unwrap();
    let section = page
        .split("\n## ")
        .find(|section| section.starts_with(&format!("Routewright{alert}\n")))
        .unwrap();
    let blocks: Vec<_> = section
        .split("\n\n")
        .filter(|block| block.starts_with("    "))
        .collect();
    let chosen = BTreeSet::from([0, blocks.iter().position(|block| block.contains(mark)).unwrap()]);
    chosen
        .into_iter()
        .flat_map(|index| blocks[index].lines())
        .map(|line| line.trim().to_owned())
        .collect()
}

fn remove_verbs(rules: Vec<Value>, resource: &str, verbs: &[&str]) -> Vec<Value> {
    let mut kept = Vec::new();
    for rule in &rules {
        for name in rule["resources"].as_array().unwrap() {
            let mut single = rule.clone();
            single["resources"] = json!([name]);
            single["verbs"]
                .as_array_mut()
                .unwrap()
                .retain(|verb| name != resource || verbs.iter().all(|lost| verb != lost));
            kept.extend((single["verbs"] != json!([])).then_some(single));
        }
    }
    kept
}

/// Whether `why` leads with the cause, has one command, fits eight lines of 120 columns, and repeats none.
fn is_brief(text: &str, cause: &str) -> bool {
    let lines: Vec<_> = text.lines().collect();
    lines.iter().take(3).any(|line| line.contains(cause))
        && lines.iter().filter(|line| line.starts_with("  kubectl ")).count() == 1
        && lines.len() <= 8
        && lines
            .iter()
            .all(|line| line.chars().count() <= 120 && text.matches(line.trim()).count() == 1)
}

/// Whether `status` opens with a bad verdict, and has the reason with an age. The operator's own faults have no age.
fn shows_fault(text: &str, reason: &str) -> bool {
    let mut lines = text.lines().filter(|line| line.contains(reason));
    text.starts_with(['✗', '!'])
        && lines.any(|line| line.ends_with(['s', 'm']) || line.starts_with("  ✗ Watch"))
}
