//! Guards the public API of the library crates against the last release.
//!
//! The guard reads sources and needs no build. So it cannot see auto traits such as `Send`, whether a trait works as
//! `dyn`, or the version of a dependency whose types are part of the API.

mod macros;
mod names;
mod spelling;
mod surface;

use std::{fs, path::Path};

use routewright_fixtures::listing::{Listing, assert_unbroken, assert_verdict, locate, read_released};

const CRATES: [(&str, &str); 3] = [
    ("reconcile-kit", "framework"),
    ("fake-apiserver", "framework/fake-apiserver"),
    ("routewright-crds", "crds"),
];

/// Lists the API and the features of a crate. `read` gets paths below its folder.
fn list_crate(read: &dyn Fn(&Path) -> Option<String>) -> Listing {
    let mut listing = surface::list_surface(&names::Crate::read(&|file| read(&Path::new("src").join(file))));
    let manifest = read(Path::new("Cargo.toml")).unwrap();
    let features = manifest.lines().skip_while(|line| *line != "[features]").skip(1);
    let features = features
        .take_while(|line| !line.starts_with('['))
        .filter(|line| !line.starts_with('#'));
    for (name, enabled) in features.filter_map(|line| line.split_once(" = ")) {
        let enabled = enabled
            .split('"')
            .skip(1)
            .step_by(2)
            .filter(|name| !name.contains([':', '/']));
        listing.add(format!("feature {name}"), enabled.map(str::to_owned));
    }
    listing
}

/// Lists a crate of the repository, after `edit` has changed the text of each file.
fn list_edited(folder: &str, edit: impl Fn(String) -> String) -> Listing {
    let folder = locate(folder);
    list_crate(&|file| fs::read_to_string(folder.join(file)).ok().map(&edit))
}

#[test]
fn the_crates_keep_their_released_api() {
    let mut breaks = Vec::new();
    for (name, folder) in CRATES {
        let now = list_edited(folder, |text| text);
        let found = read_released(name, || now.clone()).find_breaks(&now);
        breaks.extend(found.iter().map(|found| format!("{name}: {found}")));
    }
    assert_unbroken(&breaks);
}

#[test]
fn a_break_planted_in_each_crate_is_found() {
    #[rustfmt::skip]
    let rows = [
        ("framework", "pub leader: Gauge", "leader: Gauge", "Metrics: lost `leader: "),
        ("framework/fake-apiserver", "pub use store::Gc;", "", "::Gc: is gone"),
        ("crds", "pub key_ref: Option<String>", "pub key_ref: String", "LocalAlias: lost `key_ref: Option<String>`"),
    ];
    for (folder, from, to, expected) in rows {
        let planted = list_edited(folder, |text| text.replace(from, to));
        assert_verdict(
            from,
            &list_edited(folder, |text| text).find_breaks(&planted),
            expected,
        );
    }
}

const SAMPLE: &str = r#"[features]
default = ["server"]
server = []
---
mod inner {
    use std::time::Duration;
    type Wait = Option<Duration>;
    #[derive(Clone, Debug)]
    pub struct Open { pub wait: Wait }
    pub struct Guarded<K> { pub name: String, secret: K }
    impl<K: Clone + Send> Guarded<K> {
        pub fn get(&self, key: &str) -> K { todo!() }
        fn helper(&self) {}
    }
    impl<K> Iterator for Guarded<K> { type Item = u8; }
    pub enum Closed { A, B { x: u8 } }
    #[non_exhaustive]
    pub enum Growing { One }
    pub trait Plugin: Send { type Out: Clone; fn run(&self); fn stop(&self) {} }
    pub const fn start(limit: Duration) {}
    struct Private;
    pin_project! { pub struct Pinned<F> { #[pin] inner: F } }
    #[kube(kind = "Site", status = "Open")]
    pub struct SiteSpec {}
}
pub mod api { pub use crate::inner::{Closed, Open as Settings}; }
pub use inner::*;
pub use api::Settings;
#[macro_export]
macro_rules! shout { ($text:expr) => {}; }
"#;

fn judge_sample(from: &str, to: &str) -> Vec<String> {
    let list = |text: &str| {
        let (manifest, code) = text.split_once("---").unwrap();
        list_crate(&|file| {
            Some(
                if file.ends_with("Cargo.toml") {
                    manifest
                } else {
                    code
                }
                .to_owned(),
            )
        })
    };
    assert!(SAMPLE.contains(from), "{from}");
    list(SAMPLE).find_breaks(&list(&SAMPLE.replace(from, to)))
}

#[test]
fn each_kind_of_break_is_found() {
    #[rustfmt::skip]
    let rows = [
        ("pub const fn start", "pub(crate) const fn start", "::start: is gone"),
        ("pub const fn start", "pub fn start", "::start: lost `const`"),
        ("pub use api::Settings;", "", "::Settings: is gone"),
        ("Open as Settings", "Growing as Settings", "::Settings: lost `Open`"),
        ("pub use inner::*;", "", "::Plugin: is gone"),
        ("pub mod api", "#[cfg(feature = \"server\")] pub mod api", "::api: now demands `cfg("),
        ("std::time::Duration", "jiff::SignedDuration as Duration", "::start: lost `fn(std::time::Duration)`"),
        ("Option<Duration>", "Duration", "Open: lost `wait: "),
        ("key: &str", "key: String", "Guarded<K>::get: lost `fn("),
        ("get(&self", "get(&mut self", "Guarded<K>::get: lost `fn("),
        ("-> K {", "-> K where K: Sync {", "Guarded<K>::get: now demands `K: Sync`"),
        ("Clone + Send>", "Clone + Send + 'static>", "Guarded<K>::get: now demands `K: 'static`"),
        ("pub name:", "name:", "Guarded: lost `name: String`"),
        ("pub wait: Wait", "pub wait: Wait, pub more: u8", "Open: lost `exactly {wait}`"),
        ("pub wait: Wait", "pub wait: Wait, hidden: u8", "Open: lost `exactly {wait}`"),
        ("A, B", "A, C, B", "Closed: lost `exactly A | B`"),
        ("x: u8", "x: u8, y: u8", "Closed::B: lost `exactly {x}`"),
        ("pub enum Closed", "#[non_exhaustive] pub enum Closed", "Closed: lost `exactly"),
        ("{ One }", "{ Two }", "Growing::One: is gone"),
        ("Clone, Debug", "Debug", "Open: lost `impl Clone`"),
        ("type Item = u8", "type Item = u16", "impl Iterator: lost `Item = u8`"),
        ("impl<K> Iterator", "impl<K: Ord> Iterator", "impl Iterator: now demands `K: Ord`"),
        ("fn run(&self);", "fn run(&self); fn more(&self);", "Plugin: now demands `implement more`"),
        ("fn stop(&self) {}", "fn stop(&self);", "Plugin: now demands `implement stop`"),
        ("Plugin: Send", "Plugin: Send + Sync", "Plugin: now demands `Self: Sync`"),
        ("type Out: Clone", "type Out", "Plugin::Out: lost `Clone`"),
        ("Pinned<F>", "Pinned<F, G>", "Pinned: lost `struct<F>`"),
        ("status = \"Open\"", "status = \"Closed\"", "Site: lost `status: Option<Open>`"),
        ("$text:expr", "$text:ident", "::shout!: lost"),
        ("default = [\"server\"]", "default = []", "feature default: lost `server`"),
    ];
    for (from, to, expected) in rows {
        assert_verdict(to, &judge_sample(from, to), expected);
    }
}

#[test]
fn additions_and_private_changes_pass() {
    #[rustfmt::skip]
    let rows = [
        ("struct Private;", "pub struct New; pub fn more() {} impl Default for Open {}"),
        ("fn helper(&self) {}", "pub fn helper(&self) where K: Ord {}"),
        ("secret: K", "other: Vec<K>, pub more: u8"),
        ("struct Guarded<K>", "struct Guarded<K, S = ()>"),
        ("{ One }", "{ One, Two }"),
        ("fn stop(&self) {}", "fn stop(&self) {} fn pause(&self) {}"),
        ("fn run(&self);", "fn run(&self) {}"),
        ("Clone + Send>", "Clone>"),
        ("impl<K: Clone + Send> Guarded<K>", "impl<K> Guarded<K> where K: Send, K: Clone"),
        ("limit: Duration", "most: std::time::Duration"),
        ("inner", "moved"),
        ("Wait", "Pause"),
        ("#[derive(Clone, Debug)]", "impl Clone for Open {} #[derive(Debug, Default)]"),
        ("server = []", "server = []\nhttp = []"),
    ];
    for (from, to) in rows {
        assert_verdict(to, &judge_sample(from, to), "");
    }
}
