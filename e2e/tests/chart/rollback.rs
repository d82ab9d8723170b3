//! The context of the managed class through the revisions of a release, with both Helms. Needs no Pods.

use std::path::{Path, PathBuf};

use routewright_e2e::base::env::repository;
use routewright_e2e::base::sh;
use routewright_e2e::install::operator::chart;
use routewright_e2e::tools::Part;
use routewright_e2e::tools::prebuilt::{HELM_3, Prebuilt};
use routewright_e2e::{Cluster, Result, Scenario, scenario};

use crate::chart::TURN;
use crate::chart::release::tyk_crds;

/// Commits whose chart stores the context as a hook without `keep`.
const EARLIER: [&str; 2] = ["54a45a7d", "af57f84b"];
const INSTALL: &str = "--set tyk.managed.enabled=true,replicaCount=0,tyk.cleanupOnUninstall=false";

/// Unpacks the chart of a commit from the history of this checkout.
pub(crate) fn unpack_chart(cluster: &Cluster, commit: &str) -> Result<PathBuf> {
    let folder = cluster.scratch().join(commit);
    let script = r#"mkdir -p "$1" && git archive "$2" charts/routewright | tar -x -C "$1""#;
    let mut unpack = sh::command("sh", ["-c", script, "sh", folder.to_str().unwrap(), commit]);
    unpack.current_dir(repository());
    sh::run(unpack).map(|_| folder.join("charts/routewright"))
}

struct Helm<'a> {
    scenario: &'a Scenario,
    program: PathBuf,
}

impl Helm<'_> {
    fn run(&self, words: &str) -> Result<String> {
        let words = words.split(' ').chain(["-n", self.scenario.ns()]);
        let mut command = sh::command(&self.program, words);
        command.env("KUBECONFIG", self.scenario.cluster.kubeconfig());
        sh::run(command)
    }

    fn kubectl(&self, words: &str) -> Result<String> {
        let words = words.split(' ').chain(["-n", self.scenario.ns()]);
        self.scenario.cluster.kubectl(words)
    }

    /// Installs a chart together with Tyk's CRDs, and upgrades the release once. Takes the step that the notes name, if any.
    /// Returns whether they named one.
    fn install_and_upgrade(&self, first: &Path) -> Result<bool> {
        for crd in tyk_crds() {
            let name = crd["metadata"]["name"].as_str().unwrap();
            self.kubectl(&format!("delete crd {name} --ignore-not-found"))?;
        }
        self.run(&format!("install routewright {} {INSTALL}", first.display()))?;
        let notes = self.upgrade("tyk.managed.replicas=5")?;
        let step = notes.lines().find(|line| line.contains("kubectl annotate"));
        if let Some(step) = step {
            self.kubectl(step.trim().trim_start_matches("kubectl "))?;
        }
        Ok(step.is_some())
    }

    fn upgrade(&self, values: &str) -> Result<String> {
        let chart = chart();
        self.run(&format!(
            "upgrade routewright {} --reset-then-reuse-values --set {values}",
            chart.display()
        ))
    }

    fn read_context(&self, field: &str) -> Result<String> {
        self.kubectl(&format!("get operatorcontexts -o jsonpath={{.items[*].{field}}}"))
    }
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn the_context_outlasts_a_rollback_and_goes_with_its_class() {
    scenario(
        "the_context_outlasts_a_rollback_and_goes_with_its_class",
        async |s| {
            let _turn = TURN.lock().await;
            s.cluster.require_disposable()?;
            s.cluster.gateway_crds("standard").await?;
            let programs = [
                (true, Prebuilt::open()?.program(HELM_3, "helm")?),
                (false, s.cluster.tools().program(Part::Helm, "helm")?),
            ];
            let mut charts = vec![chart()];
            for commit in EARLIER {
                charts.push(unpack_chart(s.cluster, commit)?);
            }
            for (is_helm_3, program) in programs {
                let helm = Helm {
                    scenario: &s,
                    program,
                };
                for first in &charts {
                    let case = format!("{} from {}", helm.program.display(), first.display());
                    // Given a release whose first revision has the context as a hook
                    let has_step = helm.install_and_upgrade(first)?;
                    assert_eq!(has_step, is_helm_3 && *first != chart(), "{case}");
                    // When it is rolled back to that revision, then the context is there; today's chart restores its settings too
                    helm.run("rollback routewright 1")?;
                    let replicas = helm.read_context("spec.managed.replicas")?;
                    assert!(
                        replicas == "2" || replicas == "5" && *first != chart(),
                        "{case}: {replicas}"
                    );
                    // And later upgrades change it
                    helm.upgrade("logLevel=info")?;
                    helm.upgrade("tyk.managed.replicas=3")?;
                    assert_eq!(helm.read_context("spec.managed.replicas")?, "3", "{case}");
                    // When an upgrade drops the class, then the context goes
                    helm.upgrade("tyk.managed.className=")?;
                    assert_eq!(helm.read_context("metadata.name")?, "", "{case}");
                    // When the release has it again and is uninstalled, then it goes too
                    helm.upgrade("tyk.managed.className=again")?;
                    assert_eq!(
                        helm.read_context("metadata.name")?,
                        "routewright-managed",
                        "{case}"
                    );
                    helm.run("uninstall routewright --no-hooks")?;
                    assert_eq!(helm.read_context("metadata.name")?, "", "{case}");
                }
            }
            Ok(())
        },
    )
    .await;
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn an_upgrade_leaves_out_a_class_that_a_rollback_has_deleted() {
    scenario("an_upgrade_leaves_out_a_class_that_a_rollback_has_deleted", async |s| {
        const HOLD: &str = r#"patch gatewayclass tyk-managed --type=merge -p {"metadata":{"finalizers":["example.org/gateways"]}}"#;
        const READ: &str = "get gatewayclass tyk-managed -o jsonpath={.metadata.deletionTimestamp}";
        let _turn = TURN.lock().await;
        s.cluster.require_disposable()?;
        s.cluster.gateway_crds("standard").await?;
        let helm = Helm { scenario: &s, program: s.cluster.tools().program(Part::Helm, "helm")? };
        // Given a class with Gateways, and a rollback to a revision without it
        helm.run(&format!("install routewright {} {INSTALL},tyk.managed.className=", chart().display()))?;
        helm.upgrade("tyk.managed.className=tyk-managed")?;
        helm.kubectl(HOLD)?;
        helm.run("rollback routewright 1")?;
        // When the release goes forward, then Helm has no class to wait for
        helm.upgrade("tyk.managed.className=tyk-managed")?;
        assert_ne!(helm.kubectl(READ)?, "");
        assert!(!helm.run("get manifest routewright")?.contains("\nkind: GatewayClass"));
        // And a limit to namespaces still reaches the class
        helm.upgrade("tyk.managed.gatewayNamespaces={edge}")?;
        assert!(helm.kubectl("get gatewayclass tyk-managed -o yaml")?.contains("gateway-namespaces: edge"));
        // When the class has gone with its last Gateway, then an upgrade creates it again
        helm.kubectl(&HOLD.replace(r#""example.org/gateways""#, ""))?;
        helm.upgrade("logLevel=info")?;
        assert_eq!(helm.kubectl(READ)?, "");
        helm.run("uninstall routewright --no-hooks").map(drop)
    })
    .await;
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn a_null_in_the_settings_restores_the_default() {
    scenario("a_null_in_the_settings_restores_the_default", async |s| {
        let _turn = TURN.lock().await;
        s.cluster.require_disposable()?;
        s.cluster.gateway_crds("standard").await?;
        let fields = [
            ("image", "tyk"),
            ("service.type", "ClusterIP"),
            ("redis.image", "valkey"),
            ("resources.limits.memory", "1Gi"),
            ("pod.nodeSelector.pool", "edge"),
        ];
        let set = fields.map(|(field, value)| format!("tyk.managed.settings.{field}={value}"));
        let unset = fields.map(|(field, _)| format!("tyk.managed.settings.{field}=null"));
        for program in [
            Prebuilt::open()?.program(HELM_3, "helm")?,
            s.cluster.tools().program(Part::Helm, "helm")?,
        ] {
            let helm = Helm {
                scenario: &s,
                program,
            };
            helm.install_and_upgrade(&chart())?;
            for flag in ["--reset-then-reuse-values", "--reset-values"] {
                // Given a context with settings
                helm.upgrade(&set.join(","))?;
                assert_eq!(helm.read_context("spec.managed.redis.image")?, "valkey");
                // When an upgrade sets them to null, then the context loses them
                let values = format!("{INSTALL},tyk.managed.replicas=3,{}", unset.join(","));
                helm.run(&format!(
                    "upgrade routewright {} {flag} {values}",
                    chart().display()
                ))?;
                let case = format!("{} {flag}", helm.program.display());
                assert_eq!(helm.read_context("spec.managed")?, r#"{"replicas":3}"#, "{case}");
            }
            // And the last setting can go too
            helm.upgrade("tyk.managed.replicas=0")?;
            assert_eq!(helm.read_context("spec.managed")?, r#"{"replicas":0}"#);
            helm.run("uninstall routewright --no-hooks")?;
        }
        Ok(())
    })
    .await;
}
