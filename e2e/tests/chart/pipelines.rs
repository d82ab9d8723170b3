//! The ways to install besides `helm install` of this folder: each leaves an operator that works. Argo CD and Flux do not run
//! here; the scenario takes the steps that their documentation describes.

use std::fs;
use std::path::PathBuf;

use routewright_e2e::base::{sh, wait};
use routewright_e2e::install::operator::chart;
use routewright_e2e::scenario::stage::Stage;
use routewright_e2e::tools::image;
use routewright_e2e::tools::prebuilt::{HELM_3, Prebuilt};
use routewright_e2e::{Cluster, Result, Scenario, scenario};
use serde_json::{Value, json};

use crate::chart::TURN;
use crate::chart::assets::script;
use crate::chart::life::monitoring_crds;
use crate::chart::release::{SOON, blocking, load, without_crds};

/// One installation, with a namespace, a folder and a controller name of its own.
#[derive(Clone)]
struct Installation {
    cluster: &'static Cluster,
    ns: String,
    folder: PathBuf,
}

impl Installation {
    fn new(cluster: &'static Cluster, ns: &str) -> Self {
        let folder = cluster.scratch().join(ns);
        fs::create_dir_all(&folder).unwrap();
        Self {
            cluster,
            ns: ns.to_owned(),
            folder,
        }
    }

    fn controller(&self) -> String {
        format!("example.org/{}", self.ns)
    }

    /// Both controllers that have a clean-up Job are on. The CRDs come from the static manifests.
    fn values(&self) -> Value {
        let (repository, tag) = image::OPERATOR.rsplit_once(':').unwrap();
        json!({
            "fullnameOverride": "rw", "image": {"repository": repository, "tag": tag, "pullPolicy": "Never"},
            "garageBuckets": {"enabled": true}, "tyk": {"enabled": true, "controllerName": self.controller()},
            "crds": {"garage": {"enabled": false}}, "admissionPolicy": {"enabled": false},
        })
    }

    fn write(&self, name: &str, content: &Value) {
        fs::write(self.folder.join(name), content.to_string()).unwrap();
    }

    /// Runs a shell command in the folder, with `helm`, `kubectl`, `$NS` and `$CHART`.
    async fn run(&self, line: &str) -> Result<String> {
        let mut command = sh::command("bash", ["-euo", "pipefail", "-c", line]);
        let mut path = Vec::new();
        for tool in [
            self.cluster.helm_command([""; 0])?,
            self.cluster.kubectl_command([""; 0])?,
        ] {
            path.push(PathBuf::from(tool.get_program()).parent().unwrap().to_owned());
            command.envs(tool.get_envs().filter_map(|(name, value)| Some((name, value?))));
        }
        path.extend(std::env::split_paths(&std::env::var_os("PATH").unwrap()));
        command.env("PATH", std::env::join_paths(path).unwrap());
        command
            .env("NS", &self.ns)
            .env("CHART", chart())
            .current_dir(&self.folder);
        blocking(move || sh::run(command)).await
    }

    /// The operator leads and answers for a GatewayClass, and no Job has been created to stop it.
    async fn works(&self, stage: &Stage, deployment: &str, controller: &str) -> Result<()> {
        self.cluster
            .rollout(&self.ns, &format!("deploy/{deployment}"))
            .await?;
        let class = json!({
            "apiVersion": "gateway.networking.k8s.io/v1", "kind": "GatewayClass",
            "metadata": {"name": self.ns}, "spec": {"controllerName": controller},
        });
        stage.apply(class).await?;
        let is_judged = |class: &Value| {
            let conditions = class.pointer("/status/conditions")?.as_array()?;
            conditions
                .iter()
                .any(|condition| condition["reason"] == "InvalidParameters")
                .then_some(())
        };
        stage.until("judged", "GatewayClass", &self.ns, is_judged).await?;
        stage.delete("GatewayClass", &self.ns).await?;
        stage.gone("GatewayClass", &self.ns).await?;
        assert_eq!(self.run("kubectl -n $NS get jobs -o name").await?, "");
        assert_eq!(self.replicas(deployment).await?, "1");
        Ok(())
    }

    async fn replicas(&self, deployment: &str) -> Result<String> {
        self.run(&format!(
            "kubectl -n $NS get deploy {deployment} -o 'jsonpath={{.spec.replicas}}'"
        ))
        .await
    }

    /// Applies a rendering without hooks, checks the operator, and deletes the rendering.
    async fn apply_and_check(&self, stage: &Stage, render: &str, flags: &str) -> Result<()> {
        self.run(&format!("{render} | tee all.yaml | kubectl apply {flags} -f -"))
            .await?;
        self.works(stage, "rw", &self.controller()).await?;
        self.run("kubectl delete -f all.yaml").await.map(drop)
    }
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn every_way_to_install_leaves_an_operator_that_works() {
    scenario("every_way_to_install_leaves_an_operator_that_works", async |s| {
        let _turn = TURN.lock().await;
        let cluster = s.cluster;
        without_crds(cluster).await?;
        cluster.gateway_crds("standard").await?;
        monitoring_crds(cluster)?;
        load(cluster, "dev").await?;
        let stage = Stage::new(&s).await?;
        static_manifests(&s, &stage).await?;
        let mut namespaces = Vec::new();
        for name in ["kubectl", "kustomize", "parent", "argo", "flux"] {
            let namespace = cluster.namespace(name).await?;
            let restricted = "pod-security.kubernetes.io/enforce=restricted";
            cluster.kubectl(["label", "namespace", namespace.name(), restricted])?;
            namespaces.push(namespace);
        }
        let at = |index: usize| Installation::new(cluster, namespaces[index].name());
        tokio::try_join!(
            kubectl(at(0), &stage),
            kustomize(at(1), &stage),
            parent_chart(at(2), &stage, s.ns()),
            argo_cd(at(3), &stage),
            flux(at(4), &stage),
        )?;
        // The next scenario must not meet an operator that is still stopping.
        wait::eventually("operators gone", SOON, || async {
            let words = [
                "get",
                "pods",
                "-A",
                "-l",
                "app.kubernetes.io/instance in (piped,routewright,routewright-tyk)",
                "-o",
                "name",
            ];
            let pods = cluster.kubectl(words).map_err(|error| error.to_string())?;
            if pods.is_empty() { Ok(()) } else { Err(pods) }
        })
        .await
    })
    .await;
}

/// install.yaml and install-tyk.yaml of a release, on one cluster. Their CRDs stay for the other installations.
async fn static_manifests(s: &Scenario, stage: &Stage) -> Result<()> {
    let tyk = Installation::new(s.cluster, "routewright-tyk");
    sh::run(script(&tyk.folder, &["manifests"]))?;
    let released = concat!("ghcr.io/routewright/routewright:", env!("CARGO_PKG_VERSION"));
    let test_image = format!(
        "sed -i 's|{released}|{}|' install.yaml install-tyk.yaml",
        image::OPERATOR
    );
    // Forced, because an earlier scenario may have left the CRDs of Tyk.
    let apply = "kubectl apply --server-side --force-conflicts -f install.yaml -f install-tyk.yaml";
    tyk.run(&format!("{test_image}; {apply}")).await?;
    s.cluster.established()?;
    tyk.works(stage, "routewright-tyk", "routewright.dev/tyk").await?;
    s.cluster.rollout("routewright", "deploy/routewright").await?;
    stage.new_bucket("seen", &Value::Null).await?;
    let has_status = |bucket: &Value| bucket.pointer("/status/phase").map(drop);
    stage
        .until("reported", "GarageBucket", "seen", has_status)
        .await?;
    stage.delete("GarageBucket", "seen").await?;
    stage.gone("GarageBucket", "seen").await?;
    // As docs/src/how-to/install.md uninstalls.
    let remove = "kubectl delete namespace routewright routewright-tyk --wait=false; \
        kubectl delete clusterrole,clusterrolebinding,validatingadmissionpolicy,validatingadmissionpolicybinding \
        -l 'app.kubernetes.io/instance in (routewright,routewright-tyk)'";
    tyk.run(remove).await.map(drop)
}

async fn kubectl(at: Installation, stage: &Stage) -> Result<()> {
    at.write("values.json", &at.values());
    at.apply_and_check(stage, "helm template piped $CHART -n $NS -f values.json", "")
        .await
}

/// Also the way of a Flux Kustomization, which applies on the server's side.
async fn kustomize(at: Installation, stage: &Stage) -> Result<()> {
    let inflated = json!({"name": "routewright", "releaseName": "piped", "namespace": at.ns, "valuesInline": at.values()});
    at.write("kustomization.yaml", &json!({"helmCharts": [inflated]}));
    // The kustomize of kubectl 1.34 passes a flag that Helm 4 has dropped.
    let helm = Prebuilt::open()?.program(HELM_3, "helm")?;
    let render = format!(
        "mkdir charts; cp -r $CHART charts/; kubectl kustomize --enable-helm --helm-command '{}' .",
        helm.display()
    );
    at.apply_and_check(stage, &render, "--server-side").await
}

/// A subchart with a condition, in another namespace than its release, with the values that add to a Pod.
async fn parent_chart(at: Installation, stage: &Stage, home: &str) -> Result<()> {
    let mut values = at.values();
    let locked = json!({"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}});
    let more = json!({
        "enabled": true, "namespaceOverride": at.ns, "ingress": null,
        "commonLabels": {"team": "web"}, "commonAnnotations": {"owner": "web"},
        "extraArgs": ["--log-format=text"], "probes": {"startup": {"periodSeconds": 1, "failureThreshold": 300}},
        "extraObjects": [{
            "apiVersion": "v1", "kind": "Secret", "stringData": {"credentials": "me:password"},
            "metadata": {"name": "login", "namespace": "{{ include `routewright.namespace` . }}"},
        }],
        "extraVolumes": [{"name": "login", "secret": {"secretName": "login"}}],
        "extraVolumeMounts": [{"name": "login", "mountPath": "/login"}],
        "initContainers": [{"name": "first", "image": image::OPERATOR, "args": ["version"], "securityContext": locked}],
        // The proxy does not exist, so the API server must be reached directly.
        "proxy": {"url": "http://proxy.example.test:3128", "credentialsSecret": {"name": "login"}},
        "hostAliases": [{"ip": "192.0.2.1", "hostnames": ["garage.example.test"]}],
        "dnsConfig": {"options": [{"name": "ndots", "value": "4"}]},
        "networkPolicy": {"enabled": true}, "jobs": {"ttlSecondsAfterFinished": 600},
        "podMonitor": {"enabled": true, "scrapeTimeout": "5s", "metricRelabelings": [{"action": "labeldrop", "regex": "kind"}]},
    });
    values
        .as_object_mut()
        .unwrap()
        .extend(more.as_object().unwrap().clone());
    let (registry, name) = image::OPERATOR
        .split_once(':')
        .unwrap()
        .0
        .split_once('/')
        .unwrap();
    values["image"]["repository"] = json!(format!("unreachable.example.test/{name}"));
    at.write(
        "values.yaml",
        &json!({"global": {"imageRegistry": registry}, "routewright": values}),
    );
    let dependency = json!({"name": "routewright", "version": env!("CARGO_PKG_VERSION"), "condition": "routewright.enabled"});
    at.write(
        "Chart.yaml",
        &json!({"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": [dependency]}),
    );
    at.run(&format!(
        "mkdir charts; cp -r $CHART charts/; helm install piped . -n {home}"
    ))
    .await?;
    at.works(stage, "rw", &at.controller()).await?;
    let log = at.run("kubectl -n $NS logs deploy/rw -c routewright").await?;
    assert!(
        log.contains("routewright starts") && !log.starts_with('{'),
        "{log}"
    );
    // Both Jobs must succeed: one checks the release of the Deployment, and the other runs after the Secret is deleted.
    at.run(&format!("helm uninstall piped -n {home} --timeout 300s"))
        .await
        .map(drop)
}

/// Argo CD renders without a cluster, syncs all but the hooks, and runs those by phase on deletion. It ignores their weights.
async fn argo_cd(at: Installation, stage: &Stage) -> Result<()> {
    at.write("values.json", &at.values());
    let render = "helm template $CHART --name-template piped --namespace $NS --include-crds -f values.json --set hooksRunBy=argocd";
    let text = at.run(render).await?;
    let documents = text
        .split("\n---\n")
        .filter_map(|document| serde_saphyr::from_str::<Option<Value>>(document).unwrap());
    let mut objects: Vec<Value> = documents.collect();
    let annotation =
        |object: &Value, key: &str| object["metadata"]["annotations"][key].as_str().map(str::to_owned);
    // The worst order: each Job comes before its account and roles.
    objects.sort_by_key(|object| object["kind"] != "Job");
    for phase in [None, Some("pre-delete"), Some("post-delete")] {
        let of_phase = objects
            .iter()
            .filter(|object| annotation(object, "helm.sh/hook").as_deref() == phase);
        let list = json!({"apiVersion": "v1", "kind": "List", "items": of_phase.collect::<Vec<_>>()});
        at.write(&format!("{}.json", phase.unwrap_or("sync")), &list);
    }
    at.run("kubectl apply -f sync.json").await?;
    at.works(stage, "rw", &at.controller()).await?;
    let hook = |phase: &str| {
        format!(
            "kubectl apply -f {phase}.json; kubectl -n $NS wait job --all --for=condition=Complete --timeout=300s; \
             kubectl delete -f {phase}.json"
        )
    };
    at.run(&hook("pre-delete")).await?;
    assert_eq!(at.replicas("rw").await?, "0");
    at.run(&format!("kubectl delete -f sync.json; {}", hook("post-delete")))
        .await
        .map(drop)
}

/// Flux packages a chart from Git with the commit as build metadata, installs it with Helm, and runs its tests. The account
/// and its rights are the administrator's here.
async fn flux(at: Installation, stage: &Stage) -> Result<()> {
    let mut values = at.values();
    values["rbac"] = json!({"create": false});
    values["serviceAccount"] = json!({"create": false, "name": "existing"});
    values["garageBuckets"]["cleanupOnUninstall"] = json!(false);
    at.write("values.json", &values);
    let install = "kubectl -n $NS create serviceaccount existing; \
        kubectl create clusterrolebinding $NS --clusterrole cluster-admin --serviceaccount $NS:existing; \
        helm package $CHART --version 1.0.0+0123456789ab >&2; helm install piped routewright-*.tgz -n $NS -f values.json";
    let notes = at.run(install).await?;
    assert!(
        notes.contains("https://routewright.github.io/routewright/tyk/existing.html"),
        "{notes}"
    );
    at.works(stage, "rw", &at.controller()).await?;
    let tested = at.run("helm test piped -n $NS --timeout 300s").await?;
    assert!(
        tested.contains("rw-test") && tested.contains("Succeeded"),
        "{tested}"
    );
    // Without roles of its own, the chart still sees that a controller is turned off, and cleans up
    let off = "helm upgrade piped routewright-*.tgz -n $NS --reset-then-reuse-values --set tyk.enabled=false,replicaCount=0 \
        --timeout 300s; helm get hooks piped -n $NS";
    assert!(at.run(off).await?.contains("name: rw-tyk-cleanup"));
    at.run("helm uninstall piped -n $NS --no-hooks; kubectl delete clusterrolebinding $NS")
        .await
        .map(drop)
}
