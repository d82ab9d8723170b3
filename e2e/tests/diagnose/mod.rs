//! `kubectl routewright` on a real cluster, with one installation for both halves: each command before a good and a broken
//! set-up, and the next step of each cause. Bad input and large clusters are in controllers/routewright/tests/commands/diagnose.

mod causes;
mod reasons;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use routewright_e2e::base::audit::Mark;
use routewright_e2e::base::{sh, wait};
use routewright_e2e::cluster::workbench::Workbench;
use routewright_e2e::install::garage::{Garage, GarageOptions};
use routewright_e2e::install::operator::{self, Operator};
use routewright_e2e::install::tyk::{Tyk, Which};
use routewright_e2e::scenario::stage::{SOON, Stage};
use routewright_e2e::tools::Part;
use routewright_e2e::{Cluster, Result, scenario};
use serde_json::{Value, json};

use crate::diagnose::causes::{Cause, DOMAIN, Site, Step};

/// A user inside the cluster's network, with the plugin in `PATH`.
struct User {
    cluster: &'static Cluster,
    workbench: Workbench,
    kubeconfig: PathBuf,
}

impl User {
    /// Creates a ServiceAccount in a namespace, and binds a role to it with these words of `kubectl create`.
    async fn new(
        cluster: &'static Cluster,
        workbench: &Workbench,
        ns: &str,
        name: &str,
        binding: &[&str],
    ) -> Result<Self> {
        cluster.kubectl(["-n", ns, "create", "serviceaccount", name])?;
        cluster.kubectl(
            [
                &["-n", ns, "create"],
                binding,
                &[&format!("--serviceaccount={ns}:{name}")],
            ]
            .concat(),
        )?;
        Ok(Self {
            cluster,
            workbench: workbench.clone(),
            kubeconfig: workbench.write_kubeconfig(ns, name).await?,
        })
    }

    /// Returns the exit code and the output of `kubectl routewright`.
    fn run(&self, line: &str) -> (i32, String) {
        let script = format!(
            "PATH={}:$PATH KUBECONFIG={} kubectl routewright {line}",
            self.cluster.scratch().display(),
            self.kubeconfig.display()
        );
        let output = sh::output(self.workbench.command(["sh", "-c", &script]).unwrap()).unwrap();
        let code = output.status.code().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        // `kubectl exec` adds this line on an external cluster.
        (
            code,
            text.replace(&format!("command terminated with exit code {code}\n"), ""),
        )
    }

    /// Waits until a command exits with a code and prints every part.
    async fn sees(&self, line: &str, code: i32, parts: &[&str]) -> Result<String> {
        let text = wait::eventually(
            &format!("{line}: exit code {code} and {parts:?}"),
            SOON,
            || async {
                match self.run(line) {
                    (seen, text) if seen == code && parts.iter().all(|part| text.contains(part)) => Ok(text),
                    (seen, text) => {
                        tokio::time::sleep(Duration::from_millis(300)).await;
                        Err(format!("exit code {seen}:\n{text}"))
                    }
                }
            },
        )
        .await?;
        println!("$ kubectl routewright {line}\n{text}");
        Ok(text)
    }
}

fn apply(cluster: &Cluster, objects: impl IntoIterator<Item = Value>) -> Result<()> {
    let items: Vec<Value> = objects.into_iter().collect();
    cluster
        .apply(&json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string())
        .map(drop)
}

/// Whether a value holds a condition with the reason and the message of a link.
fn has_condition(value: &Value, link: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(|item| has_condition(item, link)),
        Value::Object(fields) => {
            (value["reason"] == link["reason"] && value["message"] == link["message"])
                || fields.values().any(|field| has_condition(field, link))
        }
        _ => false,
    }
}

fn build_why(cause: &Cause) -> String {
    let text = |pointer| {
        cause.objects[0]
            .pointer(pointer)
            .and_then(Value::as_str)
            .unwrap_or("default")
    };
    format!(
        "why -v {}/{} -n {} --no-probe",
        text("/kind"),
        text("/metadata/name"),
        text("/metadata/namespace")
    )
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn every_command_explains_a_good_and_a_broken_cluster() {
    scenario("every_command_explains_a_good_and_a_broken_cluster", async |s| {
        s.cluster.require_disposable()?;
        let (cluster, shop, other) = (s.cluster, s.cluster.namespace("shop").await?, s.cluster.namespace("other").await?);
        let ns = shop.name();
        let (plugin, kubectl) = (operator::binary()?, cluster.tools().program(Part::Kubectl, "kubectl")?);
        let workbench = Workbench::start(cluster, s.ns(), vec![plugin.clone(), kubectl.clone()]).await?;
        for (program, name) in [(plugin, "kubectl-routewright"), (kubectl, "kubectl")] {
            sh::run(workbench.command([Path::new("ln"), Path::new("-s"), &program, &cluster.scratch().join(name)])?)?;
        }
        let admin = User::new(cluster, &workbench, ns, "admin", &["clusterrolebinding", ns, "--clusterrole=cluster-admin"]).await?;
        cluster.kubectl(["-n", ns, "create", "role", "tenant", "--verb=get,list", "--resource=services,events,endpointslices.discovery.k8s.io"])?;
        let tenant = User::new(cluster, &workbench, ns, "tenant", &["rolebinding", "tenant", "--role=tenant"]).await?;

        // Before the installation, an administrator may install and a tenant may not
        admin.sees("check --pre", 0, &["the chart can install it", "! Gateway API: NotInstalled", "needed permissions are granted"]).await?;
        tenant.sees("check --pre", 1, &["not allowed: create clusterrolebindings"]).await?;
        admin.sees("check", 1, &["Operator: NotInstalled", "kubectl routewright check --pre"]).await?;

        cluster.gateway_crds("standard").await?;
        let values = json!({"gatewayAPI": {"enabled": true}, "garageBuckets": {"enabled": true}, "tyk": {"enabled": true}, "logLevel": "info",
                            "extraEnv": [{"name": "SOME_TOKEN", "value": "PLANTED-env"}]});
        let options = GarageOptions { root_domain: Some(format!(".{DOMAIN}")), gateway: false };
        let (operator, garage, tyk) = tokio::try_join!(
            Operator::pod(cluster, values),
            Garage::deploy(cluster, ns, "garage", &options),
            Tyk::deploy(cluster, ns, Which::given()?.unwrap_or(Which::Double)),
        )?;
        let site = Site { ns, other: other.name(), tyk_url: tyk.url() };
        tyk.class("tyk", "routewright.dev/tyk")?;
        apply(cluster, [site.gateway("public", &format!("*.{DOMAIN}")), site.handle("garage"), site.website("docs")])?;
        show_good_cluster(&admin, &tenant, &garage, ns).await?;
        show_causes(&admin, &site).await?;
        show_archive(&admin, &garage, ns)?;
        show_broken_operator(&admin, &operator, ns).await?;
        let no_pods = || async { cluster.kubectl(["-n", operator.ns(), "get", "pods", "-o", "name"]).ok().filter(String::is_empty).ok_or_else(|| "a Pod runs".to_owned()) };
        wait::eventually("the operator has stopped", SOON, no_pods).await?;
        reasons::show_every_reason(&admin, &site)?;
        reasons::time_commands(&admin, &Stage::in_namespace(&s, ns).await?, &site).await?;

        // No command has written: an access review stores nothing
        for name in ["admin", "tenant"] {
            let requests = cluster.audit()?.of_account(Mark::START, ns, name)?;
            let writes: Vec<_> = requests.iter().filter(|one| one.is_write() && !one.resource.ends_with("accessreviews")).collect();
            assert!(requests.len() > 10 && writes.is_empty(), "{writes:?}");
        }
        cluster.kubectl(["delete", "clusterrolebinding", ns]).map(drop)
    })
    .await;
}

async fn show_good_cluster(admin: &User, tenant: &User, garage: &Garage, ns: &str) -> Result<()> {
    let why = format!("why -v bucket/docs -n {ns}");
    admin
        .sees(
            &why,
            0,
            &["the answer is 404", "Next step: Upload the index document"],
        )
        .await?;
    garage.put_page("docs", "hello").await?;
    admin
        .sees(
            &why,
            0,
            &[
                &format!("✓ GET http://docs.{DOMAIN}/ at "),
                ": 200",
                "serves 1 of 1 recorded API",
                "✓ Tyk of Gateway",
                "✓ Leader: routewright-",
                "Every link holds",
            ],
        )
        .await?;
    admin
        .sees(
            "status -v",
            0,
            &[
                "1 of 1 replicas ready",
                "✓ Leader: routewright-",
                "tyk-httproute",
                "HTTPRoute.gateway",
                "Exposed",
            ],
        )
        .await?;
    admin
        .sees(
            "check",
            0,
            &[
                "Gateway API: v1.",
                "needed permissions are granted",
                "accepts the credential",
                "0 failed",
            ],
        )
        .await?;
    admin.sees("graph", 0, &["GarageBucket<br/>", "Tyk<br/>"]).await?;
    admin
        .sees(
            "translate --from-cluster -o table",
            0,
            &[&format!("docs.{DOMAIN}")],
        )
        .await?;
    admin
        .sees(
            "cleanup --tyk --garage --dry-run",
            0,
            &["DELETE 1 API", "1 GarageBucket ", "still runs"],
        )
        .await?;
    // A tenant without rights is refused; with rights in one namespace, the tenant learns what is hidden
    tenant
        .sees(&why, 3, &["you may not get garagebuckets in namespace"])
        .await?;
    let resources = "--resource=garagebuckets,garageclusters,httproutes,gateways";
    admin
        .cluster
        .kubectl(["-n", ns, "create", "role", "routes", "--verb=get,list", resources])?;
    admin.cluster.kubectl([
        "-n",
        ns,
        "create",
        "rolebinding",
        "routes",
        "--role=routes",
        &format!("--serviceaccount={ns}:tenant"),
    ])?;
    tenant
        .sees(
            &why,
            0,
            &[
                "? GatewayClass tyk: not checked: you may not get gatewayclasses",
                ": 200",
            ],
        )
        .await?;
    tenant
        .sees(
            &format!("status -n {ns}"),
            0,
            &["? Operator: not checked", "Exposed"],
        )
        .await
        .map(drop)
}

async fn show_causes(admin: &User, site: &Site<'_>) -> Result<()> {
    let cluster = admin.cluster;
    let secret = cluster.kubectl(["-n", site.ns, "get", "secret", "tyk", "-o", "json"])?;
    let causes = site.list_causes(&serde_json::from_str(&secret).unwrap());
    assert!(causes.iter().filter(|cause| cause.is_condition).count() >= 20);
    // Secrets first: the operator looks at a missing token again only after a minute.
    let mut objects: Vec<Value> = causes.iter().flat_map(|cause| cause.objects.clone()).collect();
    objects.sort_by_key(|object| object["kind"] != "Secret");
    apply(cluster, objects)?;
    let mut found = Vec::new();
    for cause in &causes {
        let line = format!("{} -o json", build_why(cause));
        let link = wait::eventually(
            &format!("{line}: {} and {:?}", cause.reason, cause.advice),
            SOON,
            || async {
                let (code, text) = admin.run(&line);
                let link = serde_json::from_str::<Value>(&text).unwrap_or_default()["cause"].clone();
                let is_advised = link["remedy"]["text"]
                    .as_str()
                    .is_some_and(|text| text.contains(cause.advice));
                (code == 1 && link["reason"] == cause.reason && is_advised)
                    .then_some(link)
                    .ok_or(text)
            },
        )
        .await?;
        println!(
            "{}: {}\n    {}\n    {}",
            link["subject"], link["reason"], link["message"], link["remedy"]
        );
        found.push(link);
    }
    // Each cause is that of a condition, word for word
    let live = cluster.kubectl([
        "get",
        "-A",
        "-o",
        "json",
        "httproutes,gateways,gatewayclasses,garagebuckets,garageclusters",
    ])?;
    let live: Value = serde_json::from_str(&live).unwrap();
    for (cause, link) in causes.iter().zip(&found) {
        assert_eq!(has_condition(&live, link), cause.is_condition, "{link}");
    }
    admin
        .sees(
            "status",
            0,
            &[
                "BackendNotFound",
                "AliasTaken",
                "PortUnavailable",
                "Next step: kubectl routewright why",
            ],
        )
        .await?;
    admin
        .sees("check --no-probe", 1, &["TokenNotFound", "InvalidParameters"])
        .await?;
    admin.sees("graph -o dot", 0, &["BackendNotFound"]).await?;
    admin
        .sees("translate --from-cluster -o table", 1, &["BackendNotFound"])
        .await?;
    admin
        .sees(
            &format!("why -v route/far -n {}", site.ns),
            1,
            &["kind: ReferenceGrant"],
        )
        .await?;
    admin
        .sees(
            &format!("why -v route/shop -n {}", site.ns),
            1,
            &["edit httproute shop"],
        )
        .await?;
    // When the user takes each next step, then no link is broken
    let mut steps = Vec::new();
    for (cause, link) in causes.iter().zip(&found) {
        match &cause.step {
            Step::RunCommand => {
                sh::run(cluster.shell_command(link["remedy"]["command"].as_str().unwrap())?)?;
            }
            Step::Apply(object) => steps.push(object.clone()),
        }
    }
    apply(cluster, steps)?;
    for cause in &causes {
        admin.sees(&build_why(cause), 0, &["Next step"]).await?;
    }
    Ok(())
}

fn show_archive(admin: &User, garage: &Garage, ns: &str) -> Result<()> {
    let archive = admin.cluster.scratch().join("support.tar.gz");
    let (code, text) = admin.run(&format!("collect -f {}", archive.display()));
    assert!(code == 0 && !text.contains("could not be read"), "{text}");
    admin.workbench.download(&archive)?;
    let tar = |flags: &str| sh::run(sh::command("tar", [Path::new(flags), &archive]));
    let (names, all) = (tar("-tzf")?, tar("-xzOf")?);
    println!("{text}{names}");
    for part in [
        "routewright starts",
        "readyz: ok",
        "routewright_leader 1",
        "SOME_TOKEN",
        "BucketNotFound",
    ] {
        assert!(all.contains(part), "no {part:?} in {names}");
    }
    let credential = admin.cluster.kubectl([
        "-n",
        ns,
        "get",
        "secret",
        "tyk",
        "-o",
        "go-template={{.data.TYK_AUTH | base64decode}}",
    ])?;
    for secret in ["PLANTED", garage.token(), credential.trim()] {
        assert!(!all.contains(secret), "the archive holds {secret}");
    }
    Ok(())
}

async fn show_broken_operator(admin: &User, operator: &Operator, ns: &str) -> Result<()> {
    let cluster = admin.cluster;
    cluster.kubectl([
        "delete",
        "clusterrolebinding",
        &format!("routewright.{}", operator.ns()),
    ])?;
    admin
        .sees("check --no-probe", 1, &["Forbidden", "patch httproutes/status"])
        .await?;
    cluster.kubectl([
        "-n",
        operator.ns(),
        "scale",
        "deployment/routewright",
        "--replicas=0",
    ])?;
    admin
        .sees(
            &format!("why -v gateway/public -n {ns}"),
            0,
            &["! Deployment", "ScaledToZero"],
        )
        .await?;
    apply(
        cluster,
        [Site {
            ns,
            other: "",
            tyk_url: String::new(),
        }
        .route("unseen")],
    )?;
    admin
        .sees(
            &format!("why -v route/unseen -n {ns}"),
            1,
            &["NoStatus", "ScaledToZero", "--replicas=1"],
        )
        .await
        .map(drop)
}
