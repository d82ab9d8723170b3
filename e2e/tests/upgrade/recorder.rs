//! Leads an operator through the life of the folder `life`, and records what it stored. The operator and its CRDs are those of
//! the checkout, unless `ROUTEWRIGHT_BINARY` names another binary and `RECORD_CRDS` a folder with its CRDs. With
//! `E2E_GARAGE=2.2`, the buckets have no lifecycle, CORS or routing rules.

use routewright_e2e::base::env::repository;
use routewright_e2e::base::sh;
use routewright_e2e::install::garage::is_prebuilt;
use routewright_e2e::install::operator::{self, Operator};
use routewright_e2e::install::tyk_managed::load_images;
use routewright_e2e::{Result, tools};
use serde_json::{Value, json};

use crate::upgrade::record::{Record, remove_rules};
use crate::upgrade::site::Site;
use crate::upgrade::state;

/// Writes the record `VERSION`, and `VERSION-extensions` and `VERSION-managed` if that version has those features.
pub(crate) async fn record_version(site: &Site, version: &str) -> Result<()> {
    if let Ok(folder) = std::env::var("RECORD_CRDS") {
        site.cluster
            .kubectl(["apply", "--server-side", "--force-conflicts", "-f", &folder])?;
        site.cluster.established()?;
    }
    let help = sh::run(sh::command(operator::binary()?, ["run", "--help"]))?;
    let on = json!({"enabled": true});
    let mut base = json!({"ingress": on, "gatewayAPI": on, "garageBuckets": on, "tyk": on});
    if help.contains("--enable-tyk-sessions") {
        base["tyk"]["sessions"] = on.clone();
    }
    let mut values = base.clone();
    if help.contains("--enable-garage-keys") {
        values["garageKeys"] = on;
    }
    record(site, version, version, values).await?;
    if help.contains("--tyk-extensions") {
        let mut values = base;
        values["tyk"]["extensions"] = json!(["all"]);
        record(site, &format!("{version}-extensions"), version, values).await?;
    }
    if help.contains("--enable-tyk-managed") {
        let values = json!({"tyk": {"enabled": true, "managed": {"enabled": true, "className": ""}}});
        record(site, &format!("{version}-managed"), version, values).await?;
    }
    Ok(())
}

async fn record(site: &Site, name: &str, version: &str, values: Value) -> Result<()> {
    let mut operator = Operator::process(site.cluster, values.clone()).await?;
    create_objects(site, &values).await?;
    site.settle(&operator).await?;
    if values["tyk"].get("managed").is_none() {
        edit_objects(site, &values).await?;
        site.settle(&operator).await?;
    }
    operator.terminate()?;
    let about = format!(
        "Routewright {version} with Garage {} and {}. All credentials are throw-away values.",
        if is_prebuilt()? {
            "2.2.0, which keeps no rules,"
        } else {
            tools::GARAGE
        },
        site.tyk.which.name()
    );
    let stored = state::read(site, &operator).await?;
    Record {
        about,
        values,
        stored,
    }
    .write(name);
    operator.restart()?;
    site.delete_managed().await?;
    site.clear(&state::read(site, &operator).await?).await
}

async fn create_objects(site: &Site, values: &Value) -> Result<()> {
    let apply = |file: &str| apply_file(site, file);
    let apply_secret = |ns: &str, name: &str, kind: &str, data: Value| {
        let metadata = json!({"name": name, "namespace": ns});
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": kind, "stringData": data});
        site.cluster.apply(&secret.to_string())
    };
    // rcgen's certificates are valid until the year 4096.
    let tls = rcgen::generate_simple_self_signed(["shop.example.com".to_owned()]).unwrap();
    let pair = json!({"tls.crt": tls.cert.pem(), "tls.key": tls.signing_key.serialize_pem()});
    apply_secret("tyk", "certificate", "kubernetes.io/tls", pair)?;
    if values["tyk"].get("managed").is_some() {
        load_images(site.cluster, site.tyk.which.clone()).await?;
        return apply("managed.yaml");
    }
    apply("base.yaml")?;
    if values.get("garageKeys").is_some() {
        let key = site.garage.create_key("made by hand").await?;
        let credentials = json!({"access-key-id": key.id, "secret-access-key": key.secret});
        apply_secret("storage", "handed-over", "Opaque", credentials)?;
        apply("keys.yaml")?;
        if sh::run(sh::command(operator::binary()?, ["crds"]))?.contains("redirectHostnames") {
            create_site(site).await?;
        }
        if sh::run(sh::command(operator::binary()?, ["crds"]))?.contains("emptyOnDelete") {
            apply("login.yaml")?;
        }
    }
    if values["tyk"].get("sessions").is_some() {
        apply("access.yaml")?;
        if sh::run(sh::command(operator::binary()?, ["crds"]))?.contains("AuthenticationFilter") {
            apply("filters.yaml")?;
            let rights =
                ["members", "intranet-website"].map(|name| json!({"kind": "HTTPRoute", "name": name}));
            let edit = json!({"spec": {"access_rights_array": rights}});
            site.storage.merge("SecurityPolicy", "members", edit).await?;
        }
    }
    if values["tyk"].get("extensions").is_some() {
        apply("extensions.yaml")?;
    }
    Ok(())
}

fn apply_file(site: &Site, file: &str) -> Result<()> {
    let path = repository().join("e2e/tests/upgrade/life").join(file);
    let mut objects: Vec<Value> =
        serde_saphyr::from_multiple(&std::fs::read_to_string(path).unwrap()).unwrap();
    if is_prebuilt()? {
        objects.iter_mut().for_each(remove_rules);
    }
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    site.cluster.apply(&list.to_string()).map(drop)
}

/// Creates a site with both redirects, and adopts a bucket that has settings of its own.
async fn create_site(site: &Site) -> Result<()> {
    apply_file(site, "site.yaml")?;
    for route in ["www-website", "www-website-hosts", "www-website-https"] {
        site.storage.accept(route).await?;
    }
    let id = site.garage.create_website("legacy").await?;
    let website = json!({"enabled": true, "indexDocument": "home.html", "errorDocument": "404.html"});
    let settings = json!({"websiteAccess": website, "quotas": {"maxObjects": 10}});
    site.garage
        .admin("POST", &format!("/v2/UpdateBucket?id={id}"), Some(settings))
        .await?;
    let adopter = json!({
        "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageBucket", "metadata": {"name": "legacy"},
        "spec": {"clusterRef": {"name": "garage"}, "bucketId": id},
    });
    site.storage.apply(adopter).await.map(drop)
}

/// Renames a bucket, moves a route, deletes one of each, and rotates a key.
async fn edit_objects(site: &Site, values: &Value) -> Result<()> {
    let (storage, shop) = (&site.storage, &site.shop);
    storage
        .merge("GarageBucket", "docs", json!({"spec": {"globalAlias": "docs"}}))
        .await?;
    shop.merge(
        "HTTPRoute",
        "pages",
        json!({"spec": {"hostnames": ["www.example.com"]}}),
    )
    .await?;
    site.await_free_alias("drafts").await?;
    for (stage, kind) in [(storage, "GarageBucket"), (shop, "HTTPRoute")] {
        stage.delete(kind, "short-lived").await?;
        stage.gone(kind, "short-lived").await?;
    }
    if values.get("garageKeys").is_some() {
        let rotate = json!({"metadata": {"annotations": {"routewright.dev/rotate": "1"}}});
        storage.merge("GarageKey", "author", rotate).await?;
        let has_overlap = |key: &Value| key.pointer("/status/overlapEndsAt").map(drop);
        storage
            .until("rotated", "GarageKey", "author", has_overlap)
            .await?;
    }
    Ok(())
}
