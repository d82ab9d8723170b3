//! `routewright check`: runs the checks before or after an installation, and prints them by section.

mod closures;
mod cluster;
mod connections;
mod definitions;
mod grants;
mod listed_settings;
mod name_lookup;
mod network;
mod permissions;
mod production;
mod tyk_settings;

use clap::Args;
use serde::Serialize;

use super::{
    connect::{KubeFlags, Session},
    diagnosis::{
        absence::report_no_deployment,
        link::{Health, Link},
        lookalikes::separate_lookalikes,
        operator::Installation,
    },
    failure::Failure,
    output::{OutputFlags, count_noun, print},
    snapshot::{Fields, Gap, Snapshot, evaluate, kinds},
};

/// Arguments of `check`.
#[derive(Args, Clone, Debug)]
#[command(after_help = AFTER_HELP)]
pub struct CheckArgs {
    /// Check whether Routewright can be installed, instead of checking an installation.
    #[arg(long)]
    pub pre: bool,

    /// Ask only the API server: read no Secret, and send no request to Garage or Tyk.
    #[arg(long)]
    pub no_probe: bool,

    /// The format.
    #[command(flatten)]
    pub output: OutputFlags,

    /// The cluster.
    #[command(flatten)]
    pub kube: KubeFlags,
}

const AFTER_HELP: &str = "\
With --pre, --namespace is the namespace to install into (default: routewright). Otherwise it limits the GarageClusters, grants, routes and managed Gateways.
The token of a GarageCluster without conditions is tried only in the namespace that you name.

Marks: ✓ passed, ✗ failed, ! warning, ? not checked

Exit codes:
  0  no check failed
  1  a check failed
  2  wrong usage, or a kubeconfig that cannot be used
  3  the API server cannot be reached, or you may not look for the operator";

/// The result of `check`.
#[derive(Clone, Debug, Serialize)]
pub struct Checklist {
    /// The context and the address of the API server.
    pub cluster: String,
    /// The worst state of a check.
    pub state: Health,
    /// The checks by topic.
    pub sections: Vec<CheckSection>,
}

/// The checks of one topic.
#[derive(Clone, Debug, Serialize)]
pub struct CheckSection {
    /// The topic.
    pub name: &'static str,
    /// The findings.
    pub checks: Vec<Link>,
}

/// The choice of checks.
#[derive(Clone, Copy, Debug, Default)]
pub struct CheckScope<'a> {
    /// Checks the preconditions instead of an installation.
    pub is_before_install: bool,
    /// Sends requests to Garage and Tyk.
    pub allows_probes: bool,
    /// `--namespace`
    pub namespace: Option<&'a str>,
}

/// Runs the command and returns its exit code.
pub async fn run(args: &CheckArgs) -> Result<u8, Failure> {
    let session = Session::open(&args.kube).await?;
    let scope = CheckScope {
        is_before_install: args.pre,
        allows_probes: !args.no_probe,
        namespace: args.kube.namespace.as_deref(),
    };
    let found = evaluate(&session, |snapshot| match separate_lookalikes(snapshot) {
        // A check that cannot see the operator must not pass in a script.
        Err(gap @ (Gap::Forbidden(_) | Gap::Failed(_))) if !args.pre => Err(gap),
        _ => Ok(run_checks(snapshot, session.describe(), scope)),
    });
    let mut checklist = found.await?.map_err(|gap| {
        Failure::no_access(format!(
            "cannot look for the operator: {gap}; `why` and `status` work with fewer permissions"
        ))
    })?;
    for link in checklist
        .sections
        .iter_mut()
        .flat_map(|section| &mut section.checks)
    {
        link.adapt_command(|command| session.adapt_command(command));
    }
    print(&args.output.format(&checklist, Checklist::render)?);
    Ok(u8::from(checklist.state == Health::Broken))
}

/// Runs the checks on a snapshot. Pure.
pub fn run_checks(snapshot: &Snapshot, cluster: String, scope: CheckScope<'_>) -> Checklist {
    let (found, lookalikes) = match separate_lookalikes(snapshot) {
        Ok((found, lookalikes)) => (Ok(found), lookalikes),
        Err(gap) => (Err(gap), Vec::new()),
    };
    let installations = found.as_deref().unwrap_or_default();
    let mut crds = cluster::check_crds(snapshot, installations);
    crds.push(cluster::check_gateway_api(snapshot, installations));
    let (operator, permissions, namespace) = match (scope.is_before_install, &found) {
        (true, _) => {
            let present = installations.iter().map(|one| {
                Link::warning(
                    one.deployment.title(),
                    "AlreadyInstalled",
                    format!("version {} is installed", one.version()),
                )
            });
            (
                present.collect(),
                permissions::check_installer(snapshot, scope.namespace.unwrap_or("routewright")),
                None,
            )
        }
        (false, Err(gap)) => (
            vec![Link::unknown(kinds::DEPLOYMENT.name, gap)],
            Vec::new(),
            scope.namespace,
        ),
        (false, Ok(found)) if found.is_empty() => {
            (vec![report_no_deployment(snapshot)], Vec::new(), scope.namespace)
        }
        (false, Ok(found)) => (
            found
                .iter()
                .flat_map(|one| check_installation(snapshot, one))
                .collect(),
            found
                .iter()
                .flat_map(|one| permissions::check_operator(snapshot, one))
                .collect(),
            scope.namespace,
        ),
    };
    let namespace = namespace.unwrap_or_default();
    let sections = [
        ("Kubernetes", vec![cluster::check_kubernetes(snapshot)]),
        ("CRDs", crds),
        ("Operator", [operator, lookalikes].concat()),
        ("Permissions", permissions),
        (
            "Garage",
            connections::check_garage(snapshot, namespace, scope.namespace, scope.allows_probes),
        ),
        ("Grants", grants::check_grants(snapshot, namespace)),
        ("Tyk", connections::check_tyk(snapshot, scope.allows_probes)),
        (
            "Routes",
            Vec::from_iter(
                definitions::check_definitions(snapshot, installations, namespace)
                    .into_iter()
                    .chain(closures::check_closures(snapshot, namespace)),
            ),
        ),
        (
            "Network",
            network::check_network(snapshot, installations, namespace),
        ),
        (
            "Production",
            production::check_production(snapshot, installations, namespace),
        ),
    ];
    Checklist::new(cluster, sections)
}

fn check_installation(snapshot: &Snapshot, one: &Installation<'_>) -> Vec<Link> {
    let mut links = one.judge(snapshot);
    let own = env!("CARGO_PKG_VERSION");
    links.push(match one.version() {
        version if version == own => Link::ok("Version", format!("{own}, the same as this program")),
        version => Link::warning(
            "Version",
            "VersionSkew",
            format!("the operator is {version}, and this program is {own}"),
        )
        .with_remedy("Use the program of the operator's version."),
    });
    links.push(match one.features() {
        features if features.is_empty() => Link::warning("Features", "NothingEnabled", "every feature is disabled")
            .with_remedy("Upgrade the Helm release with ingress.enabled, gatewayAPI.enabled, garageBuckets.enabled, garageKeys.enabled or tyk.enabled."),
        features => Link::ok("Features", features.join(", ")),
    });
    links
}

impl Checklist {
    /// Leaves out the sections without a finding.
    fn new(cluster: String, sections: impl IntoIterator<Item = (&'static str, Vec<Link>)>) -> Self {
        let sections = sections.into_iter().filter(|(_, checks)| !checks.is_empty());
        let sections: Vec<_> = sections
            .map(|(name, checks)| CheckSection { name, checks })
            .collect();
        let checks = sections.iter().flat_map(|section| &section.checks);
        Self {
            cluster,
            state: checks.map(|link| link.state).max().unwrap_or(Health::Unknown),
            sections,
        }
    }

    /// Returns the text for people.
    pub fn render(&self) -> String {
        let mut text = format!("Cluster: {}\n", self.cluster);
        for section in &self.sections {
            text += &format!("\n{}\n", section.name);
            text.extend(section.checks.iter().map(|link| link.render("  ", true)));
        }
        let count = |state| {
            self.sections
                .iter()
                .flat_map(|section| &section.checks)
                .filter(|link| link.state == state)
                .count()
        };
        let mark = if self.state == Health::Broken {
            Health::Broken
        } else {
            Health::Ok
        }
        .mark();
        let (passed, failed, unknown) = (count(Health::Ok), count(Health::Broken), count(Health::Unknown));
        text + &format!(
            "\nThese checks cover the installation. The command `status` shows broken routes, Gateways and buckets.\n{mark} {passed} passed, {failed} failed, {}, {unknown} not checked\n",
            count_noun(count(Health::Warning), "warning")
        )
    }
}
