//! The manual's migration from ingress-nginx under traffic, with ingress2gateway, cert-manager and a Tyk Gateway.
//! Traefik serves the Ingresses by the annotations of ingress-nginx.

mod edits;
mod visitors;

use std::fs;
use std::net::IpAddr;

use routewright_e2e::base::env::{read_variable, repository};
use routewright_e2e::base::sh::say;
use routewright_e2e::base::skip::report_skip;
use routewright_e2e::base::wait::{self, PATIENCE};
use routewright_e2e::install::neighbours::acme::{CertManager, on_node::Issuer};
use routewright_e2e::install::tyk::Which;
use routewright_e2e::install::{traefik, tyk_managed};
use routewright_e2e::pages::bare;
use routewright_e2e::pages::steps::{self, Step};
use routewright_e2e::tools::{image, programs};
use routewright_e2e::{Cluster, Result, Scenario, scenario};
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::chart::release::Release;
use visitors::{Entrance, visit};

const PUBLIC: &str = "https://shop.example.com/";
const PROTECTED: [&str; 2] = [
    "https://shop.example.com/admin/users",
    "https://staff.example.com/",
];
const REDIRECTED: [&str; 2] = ["http://shop.example.com/admin/users", "http://staff.example.com/"];
/// Stands in for `cmctl -n NAMESPACE renew NAME`, which sets this condition.
const CMCTL: &str = r#"cmctl() { kubectl "$1" "$2" patch certificate "$4" --subresource=status --type=json \
    -p '[{"op": "add", "path": "/status/conditions/-", "value": {"type": "Issuing", "status": "True"}}]'; }"#;

struct Migration {
    cluster: &'static Cluster,
    issuer: Issuer,
    page: String,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a cluster, ingress2gateway, cert-manager and a Tyk Gateway"]
async fn the_public_site_answers_the_login_stays_closed_and_the_certificate_renews() {
    let name = "the_public_site_answers_the_login_stays_closed_and_the_certificate_renews";
    let given = (
        read_variable("INGRESS2GATEWAY_BIN"),
        CertManager::given(),
        Which::given().unwrap(),
    );
    let (Some(converter), Some(build), Some(tyk)) = given else {
        return report_skip(
            name,
            "INGRESS2GATEWAY_BIN, CERT_MANAGER_BIN, CERT_MANAGER_CRDS and TYK_GATEWAY_BIN",
        );
    };
    scenario(name, async |s| {
        // Given Ingresses, and a cert-manager that deletes a Secret with its Certificate
        let cluster = s.cluster;
        cluster.own_node()?;
        cluster.gateway_crds("standard").await?;
        let flags = ["--enable-gateway-api", "--enable-certificate-owner-ref"];
        let issuer = Issuer::start(cluster, &build, "nginx", &flags).await?;
        let address = deploy_old_controller(&s).await?;
        issuer.set_dns(address)?;
        cluster.apply(&include_str!("before.yaml").replace("IMAGE", image::TESTAPP))?;
        // And the page's prerequisites
        let settings = tyk_managed::load_images(cluster, tyk).await?;
        let home = cluster.namespace("operator").await?;
        let values = json!({"tyk": {"managed": {"enabled": true, "settings": settings}, "policies": {"enabled": true}}});
        Release::new(cluster, "routewright", home.name())?.install(values).await?;
        for (name, program) in [("ingress2gateway", converter.into()), ("kubectl-routewright", programs::binary()?)] {
            std::os::unix::fs::symlink(program, cluster.kind()?.state().join("bin").join(name)).unwrap();
        }
        let page = fs::read_to_string(repository().join("docs/src/tyk/migration.md")).unwrap();
        let migration = Migration { cluster, issuer, page };
        migration.play(address).await.inspect_err(|_| {
            cluster.evidence("tyk_migration", &["shop", home.name()].map(str::to_owned));
        })
    })
    .await;
}

async fn deploy_old_controller(s: &Scenario) -> Result<IpAddr> {
    let address = traefik::deploy(s.cluster, s.ns()).await?;
    let patch = ["httpEntryPoint=web", "httpsEntryPoint=websecure"].map(|setting| {
        json!({"op": "add", "path": "/spec/template/spec/containers/0/args/-", "value": format!("--providers.kubernetesIngressNGINX.{setting}")})
    });
    s.cluster.kubectl([
        "-n",
        s.ns(),
        "patch",
        "deploy/traefik",
        "--type=json",
        "-p",
        &json!(patch).to_string(),
    ])?;
    s.cluster.rollout(s.ns(), "deploy/traefik").await?;
    Ok(address)
}

impl Migration {
    async fn play(&self, address: IpAddr) -> Result<()> {
        let old = Entrance::open(self.cluster, address, &self.issuer.root)?;
        old.await_status(&[PUBLIC, "https://staff:test@staff.example.com/"], 200)
            .await?;
        old.await_status(&PROTECTED, 401).await?;
        let first = old.read_certificate(PUBLIC).await.unwrap();
        // Customers follow the DNS records. Strangers turn to the Gateway as soon as it has an address.
        let (dns, newest) = (watch::Sender::new(old.clone()), watch::Sender::new(old.clone()));
        let customers = tokio::spawn(visit(dns.subscribe(), vec![PUBLIC]));
        let strangers = tokio::spawn(visit(newest.subscribe(), [PROTECTED, REDIRECTED].concat()));

        // When the reader converts and applies, then the protected paths are closed until they get a filter
        let mut objects = self.convert().await?;
        let (_, address) = tokio::try_join!(self.follow("3."), async {
            let address = self.cluster.address("shop", "nginx-tyk").await?;
            newest.send_replace(Entrance::open(self.cluster, address, &self.issuer.root)?);
            Ok(address)
        })?;
        let new = newest.borrow().clone();
        new.await_status(&PROTECTED, 500).await?;
        edits::protect(&mut objects, &self.read_annotations());
        self.write_routes(&objects);
        self.follow("3.").await?;
        new.await_status(&PROTECTED, 401).await?;
        new.await_status(&REDIRECTED, 308).await?;

        // When the reader moves the records and finishes, then the Gateway owns the certificate and serves its renewal
        self.issuer.set_dns(address)?;
        dns.send_replace(new.clone());
        self.follow("4.").await?;
        assert_eq!(new.read_certificate(PUBLIC).await.unwrap(), first);
        self.follow("5.").await?;
        wait::eventually("a renewed certificate", 2 * PATIENCE, || async {
            let is_renewed = new.read_certificate(PUBLIC).await? != first;
            is_renewed.then_some(()).ok_or("the first one".to_owned())
        })
        .await?;
        let owners =
            "-n shop get ingresses,certificates -o jsonpath={.items[*].kind}/{..ownerReferences[*].kind}";
        assert_eq!(
            self.cluster.kubectl(owners.split(' '))?.trim(),
            "Certificate/Gateway"
        );

        // And every customer got the site, and no stranger got in
        drop((dns, newest));
        let (customers, strangers) = (customers.await.unwrap(), strangers.await.unwrap());
        say(format!("customers: {customers:?}\nstrangers: {strangers:?}"));
        assert_eq!(Vec::from_iter(customers.into_keys()), [Ok(200)]);
        assert!(strangers.contains_key(&Ok(401)));
        assert!(
            strangers
                .keys()
                .flatten()
                .all(|status| [308, 401, 404, 500].contains(status))
        );
        Ok(())
    }

    /// Runs the commands below the heading with this number, and returns their output.
    async fn follow(&self, number: &str) -> Result<String> {
        let (folder, root) = (self.cluster.scratch().display(), self.issuer.root.display());
        let shell = format!("cd '{folder}'; export no_proxy='*' CURL_CA_BUNDLE='{root}'; {CMCTL}");
        // The preview exits with 1 while a rule is closed, which ends a script but does not stop a reader.
        let mut section = steps::parse(&self.page.replace("-o table\n", "-o table || [ $? = 1 ]\n"));
        section.retain(|step| step.heading.starts_with(number));
        assert!(!section.is_empty(), "the page has no step {number}");
        section.insert(0, Step::of_command(&shell));
        let finished = bare::follow(self.cluster, &section).await?;
        let output = Vec::from_iter(finished.into_iter().flat_map(|step| step.outputs)).join("\n");
        println!("step {number}{output}");
        Ok(output)
    }

    /// Follows the first two steps, and returns the objects of the edited file.
    async fn convert(&self) -> Result<Vec<Value>> {
        let listed = self.follow("1.").await?;
        self.follow("2.").await?;
        let converted = fs::read_to_string(self.cluster.scratch().join("routes.yaml")).unwrap();
        let objects = edits::separate_protected(
            serde_saphyr::from_multiple(&converted).unwrap(),
            &Vec::from_iter(listed.split_whitespace()),
            &self.read_annotations(),
        );
        self.write_routes(&objects);
        Ok(objects)
    }

    fn read_annotations(&self) -> Value {
        let block = self
            .page
            .split("```")
            .find_map(|block| block.strip_prefix("yaml"));
        serde_saphyr::from_str::<Value>(block.unwrap()).unwrap()["metadata"]["annotations"].take()
    }

    fn write_routes(&self, objects: &[Value]) {
        let documents = Vec::from_iter(objects.iter().map(|object| format!("---\n{object}\n")));
        fs::write(self.cluster.scratch().join("routes.yaml"), documents.concat()).unwrap();
    }
}
