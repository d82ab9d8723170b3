//! The manual's page on deploys from CI, with builds of VitePress, a throttled rclone and a visitor.

use std::fs;
use std::path::Path;

use routewright_e2e::base::sh;
use routewright_e2e::pages::steps::Step;
use routewright_e2e::tools::prebuilt::Prebuilt;

use super::{follow, read, read_page};
use crate::prebuilt::Demo;

const PAGES: [&str; 8] = [
    "index",
    "about",
    "faq",
    "news",
    "guide/index",
    "guide/install",
    "guide/use",
    "guide/end",
];
/// The paths that a plain upload serves too.
const PATHS: [&str; 4] = ["/", "/about.html", "/guide/", "/guide/use.html"];
/// A distant job without access to the cluster.
const JOB: &str = "export KUBECONFIG=/dev/null RCLONE_TPSLIMIT=20";

/// Writes `build-EDITION`. Each edition changes every page and the styles, and has one page of its own.
fn build_site(folder: &Path, edition: usize) {
    let source = folder.join(format!("source-{edition}"));
    let theme = source.join(".vitepress/theme");
    fs::create_dir_all(&theme).unwrap();
    fs::create_dir(source.join("guide")).unwrap();
    let own = format!("only-{edition}");
    for page in PAGES.into_iter().chain([own.as_str()]) {
        fs::write(
            source.join(format!("{page}.md")),
            format!("# Edition {edition} of {page}\n"),
        )
        .unwrap();
    }
    fs::write(theme.join("own.css"), format!("h1 {{margin: {edition}px}}")).unwrap();
    fs::write(
        theme.join("index.js"),
        "import './own.css'\nexport {default} from 'vitepress/theme'\n",
    )
    .unwrap();
    let modules = Prebuilt::open().unwrap().fetch_vitepress().unwrap();
    std::os::unix::fs::symlink(&modules, source.join("node_modules")).unwrap();
    let mut command = sh::command(modules.join(".bin/vitepress"), ["build", "--outDir"]);
    command
        .arg(folder.join(format!("build-{edition}")))
        .current_dir(source);
    sh::run(command).unwrap();
}

/// A browser without a cache.
struct Visitor<'a> {
    folder: &'a Path,
    port: String,
}

impl Visitor<'_> {
    fn fetch(&self, paths: &[&str]) -> Result<String, String> {
        let flags = "--silent --show-error --fail --fail-early --compressed --noproxy * --cacert tls.crt --connect-to";
        let mut curl = sh::command("curl", flags.split(' '));
        curl.arg(format!(":443:127.0.0.1:{}", self.port))
            .current_dir(self.folder);
        curl.args(paths.iter().map(|path| format!("https://www.example.com{path}")));
        sh::run(curl).map_err(|error| error.to_string())
    }

    fn load_assets(&self, page: &str) -> Result<(), String> {
        let assets: Vec<_> = page
            .split('"')
            .filter(|text| text.starts_with("/assets/"))
            .collect();
        assert!(assets.len() >= 4, "{page}");
        self.fetch(&assets).map(drop)
    }

    fn view(&self, path: &str) -> Result<(), String> {
        self.load_assets(&self.fetch(&[path])?)
    }

    /// Views the pages in turn while `work` runs, and returns the errors of the broken views.
    fn watch(&self, what: &str, paths: &[&str], work: impl FnOnce() + Send) -> Vec<String> {
        let views: Vec<_> = std::thread::scope(|scope| {
            let job = scope.spawn(work);
            let turns = paths.iter().cycle().take_while(|_| !job.is_finished());
            turns.map(|path| self.view(path)).collect()
        });
        let broken: Vec<_> = views.iter().filter_map(|view| view.clone().err()).collect();
        sh::say(format!(
            "{what}: {} of {} page views were broken",
            broken.len(),
            views.len()
        ));
        assert!(views.len() >= 2 * paths.len());
        broken
    }
}

/// Runs a command on a build, with the variables that the page's step of the deploy sets before its last line.
fn run_job(demo: &Demo, deploy: &Step, edition: usize, command: &str) {
    let mut variables = deploy.clone();
    variables.commands.pop();
    let checkout = Step::of_command(&format!("{JOB}; rm -rf dist; cp -R build-{edition} dist"));
    follow(demo, &[checkout, variables, Step::of_command(command)]);
}

#[test]
#[ignore = "needs programs from conda-forge, and npm"]
fn two_deploys_by_the_page_break_no_page_view_and_a_plain_sync_does() {
    // Given the page's route, key and script, and the first build
    let demo = Demo::keep("deploys", "website");
    let folder = Path::new(demo.read_after("KUBECONFIG=")).parent().unwrap();
    let [route, key, script, deploy, check, prune] = read_page("deploy-from-ci.md").try_into().unwrap();
    let (upload, prune) = (deploy.commands.last().unwrap(), prune.commands.join("\n"));
    follow(&demo, &read_page("https-site.md")[..2]);
    follow(&demo, &[route, key, script]);
    for edition in 1..=3 {
        build_site(folder, edition);
    }
    run_job(&demo, &deploy, 1, upload);
    let port = read(&demo, "gateway site", ".spec.listeners[1].port");
    let visitor = Visitor { folder, port };
    let open_tab = visitor.fetch(&["/only-1"]).unwrap();

    // When two more builds are deployed, then no view breaks, and the last build has replaced the others
    let paths = [&PATHS[..], &["/about", "/guide/use"]].concat();
    let broken = visitor.watch("the page's script", &paths, || {
        for edition in [2, 3] {
            run_job(&demo, &deploy, edition, upload);
        }
    });
    assert_eq!(broken, [""; 0]);
    for path in ["/only-1", "/only-2.html"] {
        assert!(visitor.fetch(&[path]).unwrap_err().contains("error: 404"));
    }

    // When a job has a failed build, or prunes by another build, then it fails, and an old tab still works
    run_job(&demo, &deploy, 2, &format!("if {prune}; then exit 1; fi"));
    let failed_build = format!("find dist -type f -delete; if {upload} || ({prune}); then exit 1; fi");
    run_job(&demo, &deploy, 3, &failed_build);
    visitor.load_assets(&open_tab).unwrap();

    // When the old assets are removed, then the present pages keep theirs
    run_job(&demo, &deploy, 3, &prune);
    visitor.load_assets(&open_tab).unwrap_err();
    for path in paths {
        assert!(visitor.fetch(&[path]).unwrap().contains("Edition 3"));
        visitor.view(path).unwrap();
    }
    follow(&demo, &[check]);

    // And the same visitor notices the harm of a plain sync
    let broken = visitor.watch("a plain sync", &PATHS, || {
        for edition in [1, 2] {
            run_job(&demo, &deploy, edition, "rclone sync dist :s3:site");
        }
    });
    assert!(
        broken.iter().any(|error| error.contains("error: 404")),
        "{broken:?}"
    );
}
