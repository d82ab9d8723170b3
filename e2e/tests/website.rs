//! The main job on kind, from prebuilt programs: the chart, the Dockerfile's image, Garage and Traefik.

use routewright_e2e::base::{env::repository, wait};
use routewright_e2e::install::garage::{Garage, GarageOptions, PAGE};
use routewright_e2e::install::{operator::Operator, traefik};
use routewright_e2e::scenario;
use serde_json::json;

#[tokio::test]
#[ignore = "needs a cluster"]
async fn the_bucket_of_the_readme_becomes_a_page() {
    scenario("the_bucket_of_the_readme_becomes_a_page", async |s| {
        // Given Traefik, the operator, and the Garage that the sample cluster names
        s.cluster.require_disposable()?;
        let kubectl = |words: &str| s.cluster.kubectl(["-n", "storage"].into_iter().chain(words.split(' ')));
        let read = |file| std::fs::read_to_string(repository().join(file)).unwrap();
        kubectl("create namespace storage")?;
        let options = GarageOptions { root_domain: Some(".web.example.com".to_owned()), gateway: false };
        let values = json!({"garageBuckets": {"enabled": true}, "ingress": {"enabled": true}, "watchNamespaces": ["storage"]});
        let address = traefik::share(s.cluster).await?;
        let garage = Garage::deploy(s.cluster, "storage", "garage", &options).await?;
        let _operator = Operator::pod(s.cluster, values).await?;
        kubectl(&format!("create secret generic garage-admin --from-literal=admin-token={}", garage.token()))?;
        s.cluster.apply(&read("samples/garage-cluster.yaml"))?;
        // When the README's bucket replaces that of the quick start, each with the class of Traefik, and gets a page
        let readme = read("README.md");
        let printed = readme.split("```yaml\n").nth(1).unwrap().split("```").next().unwrap();
        for bucket in [&read("samples/bucket-ingress.yaml"), printed] {
            assert!(bucket.contains("ingressClassName: contour"), "{bucket}");
            s.cluster.apply(&bucket.replace("contour", "traefik"))?;
            kubectl("wait garagebucket/docs --for=condition=WebsiteExposed --timeout=180s")?;
        }
        garage.put_page("docs", "<h1>docs</h1>").await?;
        // Then its host serves the page, and no other host does
        let fetch = |host| s.cluster.fetch(host, address, 80, "/");
        wait::eventually("the page", PAGE, || async {
            let text = fetch("docs.web.example.com").await.map_err(|e| e.to_string())?.text();
            (text == "<h1>docs</h1>").then_some(()).ok_or(text)
        })
        .await?;
        assert_eq!(fetch("other.web.example.com").await?.status, 404);
        Ok(())
    })
    .await;
}
