//! The end of a site, on a real API server and the Garage of `E2E_GARAGE`, with the manifest and the commands of the guide.
//! `E2E_KUBERNETES=1.34` runs this without Pods, and `E2E_PREVIEWS` with another number of previews.

use std::time::{Duration, Instant};

use routewright_e2e::base::env::read_variable;
use routewright_e2e::base::s3::{self, Key};
use routewright_e2e::base::wait;
use routewright_e2e::install::garage::{ADMIN, Garage, GarageOptions, S3};
use routewright_e2e::install::operator::Operator;
use routewright_e2e::scenario::stage::Stage;
use routewright_e2e::{Result, Scenario, scenario};
use serde_json::{Value, json};

const GUIDE: &str = include_str!("../../docs/src/how-to/move-or-end-a-site.md");
const PREVIEWS: usize = 50;
const ROOT: &str = ".web.example.test";
/// Names as they stand in a URL. The last one ends a page, and so becomes the start of the next list.
#[rustfmt::skip]
const AWKWARD: [&str; 17] = [
    "a%20b%2Bc", "%20", "100%25", "%2541", "%3C%26%22%27%3E%5D%5D%3E", "%3F%23", "d/", "/lead", "a//b", ".", "..", "../up",
    "line%0D%0Abreak%09", "../%00%01/./x", "docs/page%20", "%EF%BF%BF", "%F0%9F%8C%8D%20%2B%26%3D",
];

struct Platform {
    garage: Garage,
    home: Stage,
    operator: Operator,
}

impl Platform {
    /// Starts an operator with a limit for tenants, and a Garage that every namespace may use.
    async fn start(s: &Scenario) -> Result<Self> {
        let garage = if s.cluster.control_plane().is_some() {
            Garage::local(ROOT).await?
        } else {
            let options = GarageOptions {
                root_domain: Some(ROOT.to_owned()),
                gateway: false,
            };
            Garage::deploy(s.cluster, s.ns(), "store", &options).await?
        };
        let on = json!({"enabled": true});
        let guards = json!({"allowedHostnameSuffixes": ["example.test"], "allowEmptyOnDelete": true});
        let values = json!({"garageBuckets": on, "garageKeys": on, "gatewayAPI": on, "guards": guards});
        let platform = Self {
            garage,
            home: Stage::new(s).await?,
            operator: Operator::process(s.cluster, values).await?,
        };
        platform.add_handle(&platform.home).await?;
        let from = ["GarageBucket", "GarageKey"].map(|kind| json!({"kind": kind, "namespaceSelector": {}}));
        let grant = json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageReferenceGrant", "metadata": {"name": "all"},
            "spec": {"from": from, "to": [{"kind": "GarageCluster", "name": "garage"}]}});
        platform.home.apply(grant).await?;
        Ok(platform)
    }

    fn url(&self, port: u16) -> String {
        format!("http://{}", self.garage.address(port))
    }

    async fn add_handle(&self, stage: &Stage) -> Result<()> {
        let connect_to = json!({"adminApiEndpoint": self.url(ADMIN), "s3ApiEndpoint": self.url(S3), "adminTokenSecretRef": {"name": "token"}});
        for object in [
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "token"}, "stringData": {"admin-token": self.garage.token()}}),
            json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": {"name": "garage"},
                "spec": {"connectTo": connect_to, "webApi": {"rootDomain": ROOT}}}),
        ] {
            stage.apply(object).await?;
        }
        Ok(())
    }

    /// Uploads a page and one part of a larger file, with the GarageKey of the namespace.
    async fn publish(&self, stage: &Stage) -> Result<Key> {
        await_status(stage, "GarageKey", "KeyReady").await?;
        stage.there("HTTPRoute", "site-website").await?;
        let secret = stage.there("Secret", "site").await?;
        let key = Key {
            id: read_entry(&secret, "access-key-id"),
            secret: read_entry(&secret, "secret-access-key"),
        };
        let alias = stage.ns();
        self.garage
            .put(alias, "index.html", &key, alias.as_bytes())
            .await?;
        let (host, path) = (
            self.garage.address(S3).to_string(),
            format!("/{alias}/video?uploads="),
        );
        let headers = s3::sign(&key, "garage", "POST", &host, &path, b"", &s3::stamp());
        let answer = self
            .garage
            .http(S3, "POST", &path, &headers, Vec::new())
            .await?
            .text();
        let upload = answer
            .split("UploadId>")
            .nth(1)
            .expect(&answer)
            .trim_end_matches("</");
        self.garage
            .put(
                alias,
                &format!("video?partNumber=1&uploadId={upload}"),
                &key,
                b"part",
            )
            .await?;
        self.expect_page(alias).await?;
        Ok(key)
    }

    async fn expect_page(&self, alias: &str) -> Result<()> {
        assert_eq!(
            self.garage.web(&format!("{alias}{ROOT}"), "/").await?.text(),
            alias
        );
        Ok(())
    }

    async fn expect_no_bucket_or_key(&self) -> Result<()> {
        for list in ["/v2/ListBuckets", "/v2/ListKeys"] {
            assert_eq!(self.garage.admin("GET", list, None).await?, json!([]), "{list}");
        }
        assert!(!self.operator.logs()?.contains("X-Amz-Signature"));
        Ok(())
    }

    /// Garage shows the versions of an object also after the deletion of its bucket.
    async fn has_upload(&self, id: &str) -> Result<bool> {
        let object = self
            .garage
            .admin("GET", &format!("/v2/InspectObject?bucketId={id}&key=video"), None)
            .await?;
        Ok(object["versions"]
            .as_array()
            .unwrap()
            .iter()
            .any(|version| version["uploading"] == true))
    }
}

fn read_entry(secret: &Value, name: &str) -> String {
    let bytes: k8s_openapi::ByteString = serde_json::from_value(secret["data"][name].clone()).unwrap();
    String::from_utf8(bytes.0).unwrap()
}

/// Returns the guide's bucket, with the name of its namespace as alias.
fn build_site(stage: &Stage, cluster: &Stage) -> Value {
    let (_, rest) = GUIDE.split_once("```yaml\n").unwrap();
    let manifest = rest.split_once("```").unwrap().0;
    serde_saphyr::from_str(
        &manifest
            .replace("pr-42", stage.ns())
            .replace("storage", cluster.ns()),
    )
    .unwrap()
}

async fn deploy(stage: &Stage, site: &Value) -> Result<()> {
    stage.apply(site.clone()).await?;
    let key = json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageKey", "metadata": {"name": "site"},
        "spec": {"clusterRef": site["spec"]["clusterRef"], "bucketPermissions": [{"bucketRef": {"name": "site"}, "write": true}]}});
    stage.apply(key).await.map(drop)
}

/// Waits until the condition Ready of the object `site` holds a text, and returns its message.
async fn await_status(stage: &Stage, kind: &str, text: &str) -> Result<String> {
    stage
        .until(text, kind, "site", |object| {
            let ready = object["status"]["conditions"]
                .as_array()?
                .iter()
                .find(|one| one["type"] == "Ready")?;
            ready
                .to_string()
                .contains(text)
                .then_some(ready["message"].as_str()?.to_owned())
        })
        .await
}

async fn await_end(stage: &Stage) -> Result<()> {
    wait::eventually("the end of the namespace", Duration::from_secs(600), || async {
        match stage.get("Namespace", stage.ns()).await {
            Ok(None) => Ok(()),
            _ => Err(format!("{:?}", stage.get("GarageBucket", "site").await)),
        }
    })
    .await
}

async fn delete_previews(s: &Scenario, platform: &Platform) -> Result<()> {
    // Given previews, of which each fifth has a GarageCluster and a token of its own
    let (mut previews, mut ids) = (Vec::new(), Vec::new());
    let count = read_variable("E2E_PREVIEWS").map_or(PREVIEWS, |text| text.parse().unwrap());
    for number in 0..count {
        let namespace = s.cluster.namespace("preview").await?;
        let stage = Stage::in_namespace(s, namespace.name()).await?;
        let mut cluster = &platform.home;
        if number % 5 == 4 {
            platform.add_handle(&stage).await?;
            cluster = &stage;
        }
        deploy(&stage, &build_site(&stage, cluster)).await?;
        // A burst of Admin calls can keep Garage from answering an upload in time.
        if number % 5 == 4 {
            await_status(&stage, "GarageKey", "KeyReady").await?;
        }
        previews.push((stage, namespace));
    }
    for (number, (stage, _)) in previews.iter().enumerate() {
        let key = platform.publish(stage).await?;
        let names: Vec<String> = match number {
            0 => (0..1_100).map(|page| format!("pages/{page}")).collect(),
            1 => AWKWARD.map(str::to_owned).into(),
            _ => Vec::new(),
        };
        for name in names {
            platform.garage.put(stage.ns(), &name, &key, b"x").await?;
        }
        ids.push(platform.garage.bucket_id(stage.ns()).await?);
        assert!(platform.has_upload(&ids[number]).await?);
    }
    // When their namespaces are deleted
    let begun = Instant::now();
    for (stage, _) in &previews {
        stage.delete("Namespace", stage.ns()).await?;
    }
    // Then nothing is left of them
    for (stage, _) in &previews {
        await_end(stage).await?;
    }
    let log = platform.operator.logs()?;
    let warnings = s.cluster.kubectl([
        "get",
        "events",
        "-A",
        "--field-selector",
        "reason=EmptyingAnnounced",
    ])?;
    for ((stage, _), id) in previews.iter().zip(&ids) {
        let record = format!("of bucket {id} (alias {})", stage.ns());
        assert!(
            log.contains(&record) && warnings.contains(&record),
            "{record}: {warnings}"
        );
        assert!(!platform.has_upload(id).await?);
        assert!(platform.garage.bucket_id(stage.ns()).await.is_err());
    }
    println!("{count} previews ended in {:.0?}", begun.elapsed());
    platform.expect_no_bucket_or_key().await
}

async fn resume_after_faults(s: &Scenario, platform: &mut Platform) -> Result<()> {
    let namespace = s.cluster.namespace("faults").await?;
    let stage = Stage::in_namespace(s, namespace.name()).await?;
    deploy(&stage, &build_site(&stage, &platform.home)).await?;
    platform.publish(&stage).await?;
    let set_s3 = |url: String, region: &str| json!({"spec": {"connectTo": {"s3ApiEndpoint": url}, "s3Api": {"region": region}}});
    let right = platform.url(S3);
    // The port speaks no TLS, so no connection comes about.
    platform
        .home
        .merge(
            "GarageCluster",
            "garage",
            set_s3(right.replace("http", "https"), "garage"),
        )
        .await?;
    stage.delete("Namespace", stage.ns()).await?;
    println!(
        "{}",
        await_status(&stage, "GarageBucket", "Garage S3 API https://").await?
    );
    platform
        .home
        .merge("GarageCluster", "garage", set_s3(right.clone(), "elsewhere"))
        .await?;
    println!(
        "{}",
        await_status(&stage, "GarageBucket", "AuthorizationHeaderMalformed").await?
    );
    platform.operator.kill()?;
    platform
        .home
        .merge("GarageCluster", "garage", set_s3(right, "garage"))
        .await?;
    platform.operator.restart()?;
    await_end(&stage).await?;
    platform.expect_no_bucket_or_key().await
}

async fn bring_site_back(s: &Scenario, platform: &Platform) -> Result<()> {
    let namespace = s.cluster.namespace("pruned").await?;
    let stage = Stage::in_namespace(s, namespace.name()).await?;
    let mut site = build_site(&stage, &platform.home);
    site["spec"]["emptyOnDelete"] = json!(false);
    deploy(&stage, &site).await?;
    platform.publish(&stage).await?;
    stage.delete("GarageBucket", "site").await?;
    let steps = await_status(&stage, "GarageBucket", "The website is offline").await?;
    stage.gone("HTTPRoute", "site-website").await?;

    let patch = GUIDE.split_once("-p '").unwrap().1.split_once('\'').unwrap().0;
    stage
        .merge("GarageBucket", "site", serde_json::from_str(patch).unwrap())
        .await?;
    stage.gone("GarageBucket", "site").await?;
    // A GitOps tool may be faster than the user.
    stage.apply(site.clone()).await?;
    await_status(&stage, "GarageBucket", "AliasTaken").await?;
    site["spec"]["bucketId"] = json!(steps.split_once("spec.bucketId: ").unwrap().1);
    site["spec"]["deletionPolicy"] = json!("Retain");
    stage.apply(site).await?;
    await_status(&stage, "GarageBucket", "BucketReady").await?;
    stage.there("HTTPRoute", "site-website").await?;
    platform.expect_page(stage.ns()).await?;
    stage.delete("Namespace", stage.ns()).await?;
    await_end(&stage).await
}

/// A tenant renames its preview, and the prune comes first.
async fn rename_site(s: &Scenario, platform: &Platform) -> Result<()> {
    let namespace = s.cluster.namespace("renamed").await?;
    let stage = Stage::in_namespace(s, namespace.name()).await?;
    let mut site = build_site(&stage, &platform.home);
    deploy(&stage, &site).await?;
    platform.publish(&stage).await?;
    stage.delete("GarageBucket", "site").await?;
    await_status(&stage, "GarageBucket", "EmptyingScheduled").await?;
    site["metadata"]["name"] = json!("journal");
    site["spec"]["bucketId"] = json!(platform.garage.bucket_id(stage.ns()).await?);
    site["spec"]["deletionPolicy"] = json!("Retain");
    stage.apply(site).await?;
    stage.gone("GarageBucket", "site").await?;
    stage.there("HTTPRoute", "journal-website").await?;
    platform.expect_page(stage.ns()).await?;
    stage.delete("Namespace", stage.ns()).await?;
    await_end(&stage).await
}

/// Server-side apply keeps a misplaced or misspelt field of protection, before and after the site is live.
async fn misplace_protection(s: &Scenario, platform: &Platform) -> Result<()> {
    let namespace = s.cluster.namespace("slips").await?;
    let stage = Stage::in_namespace(s, namespace.name()).await?;
    let site = build_site(&stage, &platform.home);
    for is_live in [false, true] {
        for (parent, name) in [
            ("/spec", "private"),
            ("/spec/clusterRef", "private"),
            ("/spec/websiteExposure", "privat"),
            ("/spec/websiteExposure/backendRef", "private"),
            ("/spec/websiteExposure/gateway", "filter"),
            ("/spec/websiteExposure/gateway/parentRefs/0", "filters"),
        ] {
            let mut slip = site.clone();
            slip.pointer_mut(parent).unwrap()[name] = json!(true);
            stage.apply(slip).await?;
            let path = parent[1..].replace("/0", "[0]").replace('/', ".");
            stage
                .says("site", "ReconcileFailed", &format!("{path}.{name} is unknown"))
                .await?;
            assert_eq!(stage.get("HTTPRoute", "site-website").await?.is_some(), is_live);
        }
        stage.apply(site.clone()).await?;
        stage.there("HTTPRoute", "site-website").await?;
    }
    stage.delete("Namespace", stage.ns()).await?;
    await_end(&stage).await
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn previews_end_with_their_namespaces_and_a_pruned_site_comes_back() {
    scenario(
        "previews_end_with_their_namespaces_and_a_pruned_site_comes_back",
        async |s| {
            let mut platform = Platform::start(&s).await?;
            misplace_protection(&s, &platform).await?;
            resume_after_faults(&s, &mut platform).await?;
            delete_previews(&s, &platform).await?;
            rename_site(&s, &platform).await?;
            bring_site_back(&s, &platform).await
        },
    )
    .await;
}
