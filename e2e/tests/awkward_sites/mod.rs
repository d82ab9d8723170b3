//! One tenant writes awkward specs, and visitors send awkward requests. The real Garage of `E2E_GARAGE` must answer each of
//! them, and the page of a second tenant too. `E2E_KUBERNETES=1.34` runs this without Pods.

mod specs;

use std::collections::BTreeMap;

use routewright_e2e::base::env::read_variable;
use routewright_e2e::base::s3::Key;
use routewright_e2e::base::sh;
use routewright_e2e::install::garage::{ADMIN, Garage, GarageOptions, WEB};
use routewright_e2e::install::operator::Operator;
use routewright_e2e::scenario::stage::Stage;
use routewright_e2e::{Error, Result, Scenario, scenario};
use serde_json::{Value, json};

/// The specs that must pass the API server, and so reach the operator. `E2E_AWKWARD_SPECS` gives another number.
const SPECS: usize = 500;
/// The specs replace each other in this many buckets.
const BUCKETS: usize = 25;
const ROOT: &str = ".web.example.test";
const PAGES: [&str; 3] = ["index.html", "404.html", "d/index.html"];

#[rustfmt::skip]
const PATHS: [&str; 16] = [
    "/", "/favicon.ico", "/d", "/d/", "//", "/../d", "/%00", "/%ff", "/%zz", "/a%20b%3C%60?q=%0a", "/old/", "/old/d",
    "/old/%0d%0aX:%20y", "/old/%7f", "/old/%c3%a4%20/", "/old/index.html",
];
/// Each of these goes to a page and to a missing file.
#[rustfmt::skip]
const VARIANTS: [(&str, &[(&str, &str)]); 6] = [
    ("HEAD", &[]),
    ("POST", &[]),
    ("GET", &[("Range", "bytes=900-")]),
    ("GET", &[("If-Match", "\"other\""), ("If-Modified-Since", "soon")]),
    ("GET", &[("Origin", "https://ä.example.test")]),
    ("OPTIONS", &[("Origin", "https://a.example.test"), ("Access-Control-Request-Method", "GET"), ("Access-Control-Request-Headers", "x-a,,")]),
];

struct Tenants {
    garage: Garage,
    stage: Stage,
    key: Key,
    operator: Operator,
}

impl Tenants {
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
        garage.create_website("neighbour").await?;
        garage.put_page("neighbour", "next door").await?;
        let values = json!({"garageBuckets": {"enabled": true}, "watchNamespaces": [s.ns()]});
        let operator = Operator::process(s.cluster, values).await?;
        let stage = Stage::new(s).await?;
        let connect_to = json!({
            "adminApiEndpoint": format!("http://{}", garage.address(ADMIN)),
            "adminTokenSecretRef": {"name": "token", "key": "token"},
        });
        for object in [
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "token"}, "stringData": {"token": garage.token()}}),
            json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": {"name": "garage"},
                "spec": {"connectTo": connect_to}}),
        ] {
            stage.apply(object).await?;
        }
        Ok(Self {
            key: garage.create_key("author").await?,
            garage,
            stage,
            operator,
        })
    }

    async fn create(&self, name: &str, mut spec: Value) -> Result<()> {
        spec["clusterRef"] = json!({"name": "garage"});
        let bucket = json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageBucket", "metadata": {"name": name}, "spec": spec});
        self.stage.apply(bucket).await.map(drop)
    }

    /// Returns false if the API server refuses the spec. An apply is read as YAML, which cannot carry every character.
    async fn edit(&self, name: &str, spec: &Value) -> Result<bool> {
        match self
            .stage
            .merge("GarageBucket", name, json!({"spec": spec}))
            .await
        {
            Err(Error::Kube(kube::Error::Api(status))) if status.code == 422 => Ok(false),
            answer => answer.map(|_| true),
        }
    }

    /// Waits until the operator has judged the present spec. Returns the reason of `Ready`, and the alias.
    async fn await_verdict(&self, name: &str) -> Result<[String; 2]> {
        let read = |bucket: &Value| {
            let conditions = bucket.pointer("/status/conditions")?.as_array()?;
            let ready = conditions.iter().find(|c| c["type"] == "Ready")?;
            let (reason, alias) = (
                ready["reason"].as_str()?,
                bucket["status"]["globalAlias"].as_str()?,
            );
            let is_fresh = ready["observedGeneration"] == bucket["metadata"]["generation"];
            is_fresh.then(|| [reason, alias].map(str::to_owned))
        };
        self.stage.until("judged", "GarageBucket", name, read).await
    }

    async fn upload_pages(&self, alias: &str) -> Result<()> {
        self.garage
            .allow(&self.garage.bucket_id(alias).await?, &self.key)
            .await?;
        for page in PAGES {
            self.garage.put(alias, page, &self.key, page.as_bytes()).await?;
        }
        Ok(())
    }

    /// Sends every awkward request to a site, and then visits the neighbour. Counts the statuses.
    async fn visit(&self, alias: &str, about: &str, tally: &mut BTreeMap<String, usize>) {
        let long = format!("/old/{}", "%c3%a4".repeat(900));
        let plain = PATHS
            .into_iter()
            .chain([long.as_str()])
            .map(|path| ("GET", path, &[][..]));
        let varied = (VARIANTS.into_iter())
            .flat_map(|(method, headers)| ["/", "/old/x"].map(|path| (method, path, headers)));
        for (method, path, headers) in plain.chain(varied) {
            let mut headers: Vec<_> = (headers.iter())
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect();
            headers.push(("Host".to_owned(), format!("{alias}{ROOT}")));
            match self.garage.http(WEB, method, path, &headers, Vec::new()).await {
                Ok(answer) => *tally.entry(answer.status.to_string()).or_default() += 1,
                // The harness takes the missing body of an answer to HEAD for a cut one.
                Err(_) if method == "HEAD" => {}
                Err(error) => panic!("Garage has ended at {method} {path}: {error}\n{about}"),
            }
        }
        let page = self.garage.web(&format!("neighbour{ROOT}"), "/").await;
        assert_eq!(page.unwrap().text(), "next door", "{about}");
    }

    /// Garage 2.2 takes routing rules only through S3, so the rules that the operator has accepted go that way.
    async fn put_accepted_rules(&self, alias: &str, website: Option<&Value>) -> Result<bool> {
        let body = specs::build_website_xml(website.unwrap_or(&Value::Null));
        let path = format!("/{alias}?website=");
        Ok(self
            .garage
            .s3_put(&path, &self.key, body.as_bytes())
            .await?
            .status
            == 200)
    }

    /// Gives each bucket a new spec, and visits it.
    async fn play_round(
        &self,
        seeds: &mut impl Iterator<Item = u64>,
        tally: &mut BTreeMap<String, usize>,
    ) -> Result<()> {
        let mut applied = Vec::new();
        for name in list_names() {
            for seed in seeds.by_ref() {
                let spec = specs::draw(seed, &name);
                if self.edit(&name, &spec).await? {
                    applied.push((name, seed, spec));
                    break;
                }
            }
        }
        for (name, seed, spec) in applied {
            let [reason, alias] = self.await_verdict(&name).await?;
            let about = format!("seed {seed}, {reason}: {spec}");
            self.visit(&alias, &about, tally).await;
            // The reason names only the first fault, so it vouches for the routing rules only if they are the only rules.
            let has_only_routing = spec["cors"].is_null() && spec["lifecycle"].is_null();
            if reason == "RulesNotKept"
                && has_only_routing
                && self.put_accepted_rules(&alias, spec.get("website")).await?
            {
                self.visit(&alias, &about, tally).await;
                assert!(self.put_accepted_rules(&alias, None).await?);
                *tally.entry("rules through S3".to_owned()).or_default() += 1;
            }
            *tally.entry(reason).or_default() += 1;
        }
        Ok(())
    }
}

/// An adopted site loses an error document that would end Garage, and keeps serving.
async fn check_adoption(tenants: &Tenants) -> Result<()> {
    let garage = &tenants.garage;
    let id = garage.create_website("legacy").await?;
    tenants.upload_pages("legacy").await?;
    let website = json!({"enabled": true, "indexDocument": "404.html", "errorDocument": "not found.html"});
    let update = json!({"websiteAccess": website});
    garage
        .admin("POST", &format!("/v2/UpdateBucket?id={id}"), Some(update))
        .await?;
    tenants.create("legacy", json!({"bucketId": id})).await?;
    assert_eq!(tenants.await_verdict("legacy").await?[0], "BucketReady");
    tenants
        .visit("legacy", "the adopted site", &mut BTreeMap::new())
        .await;
    assert_eq!(
        garage.web(&format!("legacy{ROOT}"), "/").await?.text(),
        "404.html"
    );
    Ok(())
}

/// The adopted site keeps serving under a refused error document, and then without an operator.
async fn check_refusal_and_outage(tenants: &Tenants) -> Result<()> {
    let host = format!("legacy{ROOT}");
    for (document, reason) in [("index.html", "BucketReady"), ("not found.html", "InvalidRules")] {
        let website = json!({"enabled": true, "indexDocument": "404.html", "errorDocument": document});
        assert!(tenants.edit("legacy", &json!({"website": website})).await?);
        assert_eq!(tenants.await_verdict("legacy").await?[0], reason);
        assert_eq!(tenants.garage.web(&host, "/").await?.text(), "404.html");
        assert_eq!(tenants.garage.web(&host, "/missing").await?.text(), "index.html");
    }
    tenants.operator.pause()?;
    let answer = tenants.garage.web(&host, "/").await;
    tenants.operator.resume()?;
    assert_eq!(answer?.text(), "404.html");
    Ok(())
}

fn list_names() -> impl Iterator<Item = String> {
    (0..BUCKETS).map(|number| format!("site-{number:02}"))
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn no_spec_ends_garage_or_the_site_of_a_neighbour() {
    scenario("no_spec_ends_garage_or_the_site_of_a_neighbour", async |s| {
        // Given sites with pages
        let tenants = Tenants::start(&s).await?;
        for name in list_names() {
            tenants.create(&name, specs::build_ordinary(&name)).await?;
        }
        for name in list_names() {
            assert_eq!(tenants.await_verdict(&name).await?[0], "BucketReady");
            tenants.upload_pages(&name).await?;
        }
        // When their specs change, then Garage answers every request
        let (mut seeds, mut tally) = (0.., BTreeMap::new());
        let specs = read_variable("E2E_AWKWARD_SPECS").map_or(SPECS, |text| text.parse().unwrap());
        let rounds = specs.div_ceil(BUCKETS);
        for _ in 0..rounds {
            tenants.play_round(&mut seeds, &mut tally).await?;
        }
        sh::say(format!(
            "{specs} of {} specs were admitted: {tally:?}",
            seeds.start
        ));
        // And the specs and requests have reached each kind of answer
        for outcome in [
            "BucketReady",
            "InvalidRules",
            "200",
            "301",
            "302",
            "400",
            "404",
            "416",
        ] {
            assert!(tally.get(outcome) >= Some(&rounds), "{outcome}: {tally:?}");
        }
        // And an adoption brings no such value along
        check_adoption(&tenants).await?;
        check_refusal_and_outage(&tenants).await
    })
    .await;
}
