//! One namespace with a Gateway or a website, and the shell of the person on call.

use std::{fs, path::PathBuf, time::Duration};

use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use routewright_e2e::base::{env::repository, sh};
use routewright_e2e::install::garage::{Garage, GarageOptions};
use routewright_e2e::install::tyk_managed::IMAGES;
use routewright_e2e::tools::image;
use routewright_e2e::{Cluster, Result};

use crate::chart::release::blocking;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Setup {
    Managed,
    OwnTyk,
    Website,
}

pub(super) struct Tenant {
    pub cluster: &'static Cluster,
    pub namespace: &'static str,
    /// Holds the files that the runbooks name.
    folder: PathBuf,
}

impl Tenant {
    /// Returns once everything in the new namespace is ready.
    pub(super) async fn open(
        cluster: &'static Cluster,
        namespace: &'static str,
        setup: Setup,
    ) -> Result<Self> {
        let folder = cluster.scratch().join(namespace);
        fs::create_dir_all(&folder).unwrap();
        std::os::unix::fs::symlink(repository().join("charts"), folder.join("charts")).unwrap();
        let this = Self {
            cluster,
            namespace,
            folder,
        };
        this.run(&format!("k create namespace {namespace}")).await?;
        match setup {
            Setup::Website => return this.publish_website().await.map(|()| this),
            Setup::Managed => {
                this.issue_certificates();
                this.run("k create secret tls shop --cert=tls.crt --key=tls.key")
                    .await?;
                this.apply("managed").await?;
            }
            Setup::OwnTyk => {
                this.apply("own-tyk").await?;
                this.run("k wait deployments --all --for=condition=Available --timeout=5m")
                    .await?;
                this.apply("own-gateway").await?;
            }
        }
        this.run("k wait gateway/shop --for=condition=Programmed --timeout=5m")
            .await?;
        this.apply("routes").await?;
        this.run("k wait tyksession/ada --for=condition=Ready --timeout=5m; k rollout status deployment/app --timeout=5m").await?;
        Ok(this)
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.folder.join(name), text).unwrap();
    }

    fn issue_certificates(&self) {
        let key = KeyPair::generate().unwrap();
        self.write("tls.key", &key.serialize_pem());
        for (name, year) in [("tls.crt", 2200), ("expired.crt", 2020)] {
            let mut wanted = CertificateParams::new(["shop.test".to_owned()]).unwrap();
            wanted.not_after = date_time_ymd(year, 1, 1);
            self.write(name, &wanted.self_signed(&key).unwrap().pem());
        }
    }

    async fn publish_website(&self) -> Result<()> {
        let options = GarageOptions {
            root_domain: Some(format!(".{}.test", self.namespace)),
            gateway: false,
        };
        self.cluster.reserve_cpu(self.namespace)?;
        let garage = Garage::deploy(self.cluster, self.namespace, "shop", &options).await?;
        self.write("token", garage.token());
        self.run("k create secret generic shop --from-file=token").await?;
        self.apply("website").await?;
        self.run(
            r#"k wait garagekey/deploy --for=condition=Ready --timeout=5m
            k wait garagebucket/shop --for=condition=WebsiteExposed --timeout=5m"#,
        )
        .await?;
        garage.put_page("shop", "welcome").await
    }

    async fn apply(&self, name: &str) -> Result<String> {
        let manifest = fs::read_to_string(repository().join(format!("e2e/tests/incidents/{name}.yaml")))
            .unwrap()
            .replace("$NAMESPACE", self.namespace)
            .replace("$APP_IMAGE", image::TESTAPP)
            .replace("$REDIS_IMAGE", image::VALKEY)
            .replace("$TYK_IMAGE", IMAGES[0]);
        self.write(name, &manifest);
        self.run(&format!("k apply -f {name}")).await
    }

    /// Runs commands, in which `k` is kubectl for this namespace.
    pub(super) async fn run(&self, script: &str) -> Result<String> {
        let script = format!("k() {{ kubectl -n {} \"$@\"; }}\n{script}", self.namespace);
        let mut shell = self.cluster.shell_command(&script)?;
        shell.current_dir(&self.folder);
        blocking(move || sh::run(shell)).await
    }

    /// Runs a command of the plugin, which ends with 1 if it finds a fault.
    pub(super) async fn ask(&self, command: &str) -> Result<String> {
        self.run(&format!("{command} || [ $? = 1 ]")).await
    }

    /// Never ends. Sends requests without a key to both routes, if the namespace has a Tyk.
    pub(super) async fn send_traffic<T>(&self) -> T {
        let Ok(address) = self.cluster.cluster_ip(self.namespace, "shop-tyk").await else {
            return std::future::pending().await;
        };
        loop {
            for host in ["shop.test", "keys.test"] {
                drop(self.cluster.fetch(host, address, 80, "/").await);
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        }
    }
}
