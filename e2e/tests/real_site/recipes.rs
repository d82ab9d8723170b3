//! The recipes of the page in headless Chromium: three on Traefik, and the private site on Tyk.

use routewright_e2e::base::env::repository;
use routewright_e2e::base::sh;
use routewright_e2e::install::garage::WEB;
use routewright_e2e::install::neighbours::{NAMESPACE, Platform};
use routewright_e2e::install::traefik::{self, EntryPoints};
use routewright_e2e::tools::{Need, Part, Tools, require};
use serde_json::json;

use crate::contests::{apply, furnish, until};

/// The flags with which Chromium prints one page.
pub(crate) const HEADLESS: &str = "--headless --no-sandbox --disable-gpu --no-proxy-server --disable-background-networking \
    --disable-component-update --disable-features=HttpsUpgrades,HttpsFirstBalancedModeAutoEnable --dump-dom";

pub(crate) const CHROMIUM: Need = Need {
    what: "chromium",
    package: "chromium",
    hint: "the browser",
};

/// Shows the status and the text of a file, as a page's script sees them.
const READER: &str = "<body><script>
const request = new XMLHttpRequest();
request.open('GET', location.search.slice(1) || '/assets/app.js', false);
request.send();
document.body.textContent = `${location.pathname} read ${request.status} ${request.responseText}`;
</script>";

/// One profile of Chromium, in which every name leads to the gateways or nowhere.
struct Browser {
    flags: Vec<String>,
}

impl Browser {
    /// Creates the Gateway `site` with a certificate that only this browser trusts.
    fn beside(platform: &Platform, traefik: EntryPoints) -> Self {
        let folder = platform.kubeconfig().parent().unwrap();
        let script =
            "openssl req -x509 -newkey rsa:2048 -nodes -keyout site.key -out site.crt -subj /CN=example.com \
            -addext 'subjectAltName=DNS:*.example.com,DNS:example.com' 2>/dev/null
            openssl pkey -in site.key -pubout -outform der | openssl dgst -sha256 -binary | base64";
        let mut shell = sh::command("sh", ["-ec", script]);
        shell.current_dir(folder);
        let digest = sh::run(shell).unwrap();
        let read = |name| std::fs::read_to_string(folder.join(name)).unwrap();
        let metadata = json!({"namespace": NAMESPACE, "name": "site"});
        let listener = json!({"name": "https", "protocol": "HTTPS", "port": traefik.https.port(), "tls": {"certificateRefs": [{"name": "site"}]}});
        apply(
            platform,
            [
                json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": "kubernetes.io/tls",
                    "stringData": {"tls.crt": read("site.crt"), "tls.key": read("site.key")}}),
                json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway", "metadata": metadata,
                    "spec": {"gatewayClassName": traefik::NAME, "listeners": [listener]}}),
            ],
        );
        let (https, tyk) = (traefik.https, platform.tyk.public);
        let mut flags = Vec::from_iter(HEADLESS.split_whitespace().map(str::to_owned));
        flags.extend([
            format!("--user-data-dir={}", folder.join("profile").display()),
            format!("--ignore-certificate-errors-spki-list={}", digest.trim()),
            format!(
                "--host-resolver-rules=MAP *example.com:443 {https}, MAP *example.com:{} {https}, \
                 MAP intranet.example.com:80 {tyk}, MAP * ~NOTFOUND",
                https.port()
            ),
        ]);
        Self { flags }
    }

    /// Returns the document after its scripts have run.
    fn open(&self, url: &str) -> String {
        let mut command = sh::command("chromium", &self.flags);
        command.arg(url);
        String::from_utf8(sh::output(command).unwrap().stdout).unwrap()
    }

    #[track_caller]
    fn expect(&self, url: &str, words: &str) {
        let page = self.open(url);
        assert!(page.contains(words), "{url}: {page:.600}");
    }
}

/// Applies the manifests below a heading of the page, with the addresses of the platform, and uploads files to their bucket.
async fn cook(platform: &Platform, heading: &str, bucket: &str, files: &[(&str, &str)]) {
    let page = ["https-site.md", "private-site.md"]
        .map(|name| std::fs::read_to_string(repository().join("docs/src/how-to").join(name)).unwrap())
        .concat();
    let section = page.split_once(&format!("# {heading}\n")).unwrap().1;
    let manifests = section.split("```").nth(1).unwrap().strip_prefix("yaml").unwrap();
    let backend = format!("name: loopback, port: {}", platform.garage.address(WEB).port());
    let manifests = manifests
        .replace("name: garage, port: 3902", &backend)
        .replace("{name: public, namespace: tyk}", "{name: public}")
        .replace("namespace: storage", &format!("namespace: {NAMESPACE}"));
    platform.plane.apply(&manifests).unwrap();
    await_ready(platform, bucket);
    let alias = read(
        platform,
        &format!("gb/{bucket}"),
        "jsonpath={.status.globalAlias}",
    );
    upload(platform, &alias, files).await;
}

pub(crate) async fn upload(platform: &Platform, alias: &str, files: &[(&str, &str)]) {
    let garage = &platform.garage;
    let key = garage.create_key(alias).await.unwrap();
    garage
        .allow(&garage.bucket_id(alias).await.unwrap(), &key)
        .await
        .unwrap();
    for (name, text) in files {
        garage.put(alias, name, &key, text.as_bytes()).await.unwrap();
    }
}

fn read(platform: &Platform, object: &str, format: &str) -> String {
    platform
        .plane
        .kubectl(&["-n", NAMESPACE, "get", object, "-o", format])
        .unwrap()
}

fn await_ready(platform: &Platform, bucket: &str) {
    for condition in ["--for=condition=Ready", "--for=condition=WebsiteExposed"] {
        let words = ["-n", NAMESPACE, "wait", "gb", bucket, condition, "--timeout=60s"];
        let waited = platform.plane.kubectl(&words);
        assert!(
            waited.is_ok(),
            "{}",
            read(platform, &format!("gb/{bucket}"), "yaml")
        );
    }
}

/// Waits for a page that the gateway may not have loaded yet.
fn await_page(browser: &Browser, url: &str, words: &str) {
    until(url, || {
        let page = browser.open(url);
        page.contains(words).then_some(()).ok_or(format!("{page:.600}"))
    });
}

async fn check_application(platform: &Platform, browser: &Browser) {
    let files = [
        ("index.html", READER),
        ("assets/app.js", "the script"),
        ("404.html", "missing"),
    ];
    cook(platform, "A single-page application", "app", &files).await;
    await_page(
        browser,
        "https://app.example.com/orders/42",
        "/orders/42 read 200 the script",
    );
    browser.expect("https://app.example.com/?/assets/old.js", "/ read 404 missing");

    // With the code 302, a returning visitor survives an exchange of the two hostnames.
    browser.expect("https://example.com/cart", "/cart read 200");
    let exchange = json!({"spec": {"websiteExposure": {"hostnames": ["example.com"], "redirectHostnames": ["app.example.com"]}}});
    let words = [
        "-n",
        NAMESPACE,
        "patch",
        "gb",
        "app",
        "--type=merge",
        "-p",
        &exchange.to_string(),
    ];
    platform.plane.kubectl(&words).unwrap();
    await_ready(platform, "app");
    await_page(browser, "https://app.example.com/cart", "/cart read 200");
    browser.expect("https://example.com/cart", "/cart read 200");
}

async fn check_versions(platform: &Platform, browser: &Browser) {
    let files = [
        ("v1/index.html", "the first"),
        ("v2/index.html", "the second"),
        ("v2/guide/install/index.html", "install it"),
    ];
    cook(platform, "Documentation in several versions", "manual", &files).await;
    await_page(browser, "https://manual.example.com/latest/", "the second");
    browser.expect("https://manual.example.com/latest/guide/install/", "install it");
    browser.expect("https://manual.example.com/v1/", "the first");
}

async fn check_caching(platform: &Platform, browser: &Browser) {
    cook(
        platform,
        "Long caching and HSTS",
        "static",
        &[("a.1.html", "first text"), ("b.1.html", "by HSTS")],
    )
    .await;
    // Nothing answers plain HTTP, so only a browser that has learnt HSTS gets this file.
    let plain = "http://static.example.com/b.1.html";
    assert!(!browser.open(plain).contains("by HSTS"));
    await_page(browser, "https://static.example.com/a.1.html", "first text");
    browser.expect(plain, "by HSTS");
    upload(platform, "static", &[("a.1.html", "second text")]).await;
    browser.expect("https://static.example.com/a.1.html", "first text");
    browser.expect("https://static.example.com/a.1.html?anew", "second text");
}

async fn check_private_site(platform: &Platform, browser: &Browser) {
    let files = [("index.html", READER), ("assets/app.js", "for staff")];
    cook(platform, "A private site on Tyk", "intranet", &files).await;
    let url = "http://intranet.example.com/";
    browser.expect(url, "Authorization field missing");
    browser.expect(&format!("{url}assets/app.js"), "Authorization field missing");

    let words = [
        "-n",
        NAMESPACE,
        "wait",
        "tyksession/ada",
        "--for=condition=Ready",
        "--timeout=60s",
    ];
    platform.plane.kubectl(&words).unwrap();
    let key = read(
        platform,
        "secret/ada-tyk-key",
        "go-template={{.data.token|base64decode}}",
    );
    let login = format!(
        "<script>document.cookie = 'staff={key}; domain=example.com; path=/; max-age=600'; location = '{url}'</script>"
    );
    upload(platform, "manual", &[("login.html", &login)]).await;
    browser.open("https://manual.example.com/login.html");
    browser.expect(url, "/ read 200 for staff");
}

#[tokio::test]
#[ignore = "needs programs from conda-forge and Chromium, and builds Garage"]
async fn the_recipes_are_true_in_a_browser() {
    require(&[CHROMIUM]).unwrap();
    let garage = Tools::open().unwrap().program(Part::Garage, "garage").unwrap();
    let mut platform = Platform::start_with(&garage).await.unwrap();
    let browser = Browser::beside(&platform, traefik::start(&platform.plane).unwrap());
    furnish(&platform);
    platform.start_operator().unwrap();
    check_application(&platform, &browser).await;
    check_versions(&platform, &browser).await;
    check_caching(&platform, &browser).await;
    check_private_site(&platform, &browser).await;
}
