//! The shipped allocator. No other test needs the feature `jemalloc`, so CI builds only this program with it.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used)]

use std::process::Command;

#[test]
fn the_allocator_has_its_settings_without_any_help_of_the_build() {
    let output = Command::new(env!("CARGO_BIN_EXE_routewright"))
        .arg("version")
        .env_clear()
        .env("_RJEM_MALLOC_CONF", "confirm_conf:true")
        .output()
        .unwrap();
    let told = String::from_utf8(output.stderr).unwrap();
    assert!(
        told.contains("global variable malloc_conf): \"narenas:1,tcache_max:1024,dirty_decay_ms:1000\""),
        "{told}"
    );
}
