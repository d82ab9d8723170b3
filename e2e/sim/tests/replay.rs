//! A seed that is replayed tells the same history, to the last line. Some histories of each family are played here too.
#![allow(clippy::unwrap_used)] // test code: a panic is a failed test

use std::process::{Child, Command, Stdio};

/// Processes that tell one seed. What differs between two of them (addresses, for one) has few ways to matter, so that two
/// alone are often the same by chance.
const TELLERS: usize = 8;

#[test]
#[ignore = "needs minutes without optimisation"]
fn one_seed_is_one_history() {
    for seed in [4, 11] {
        let tellers: Vec<Child> = (0..TELLERS)
            .map(|_| {
                Command::new(env!("CARGO_BIN_EXE_sim"))
                    .args(["--seed", &seed.to_string()])
                    .stdout(Stdio::piped())
                    .spawn()
                    .unwrap()
            })
            .collect();
        let mut told = tellers
            .into_iter()
            .map(|teller| String::from_utf8(teller.wait_with_output().unwrap().stdout).unwrap());
        let one = told.next().unwrap();
        assert!(one.lines().count() > 20, "{one}");
        for other in told {
            assert_eq!(difference(one.lines(), other.lines()), None, "seed {seed}");
        }
    }
}

/// The first line in which two stories differ.
fn difference<'a>(
    mut one: impl Iterator<Item = &'a str>,
    mut other: impl Iterator<Item = &'a str>,
) -> Option<(Option<&'a str>, Option<&'a str>)> {
    loop {
        match (one.next(), other.next()) {
            (None, None) => return None,
            (one, other) if one == other => {}
            differ => return Some(differ),
        }
    }
}

/// The part `histories` plays only these, on every commit. Each pair must make the oracle judge the subject of its family.
#[test]
#[ignore = "needs minutes without optimisation"]
fn two_histories_of_each_family_break_no_rule() {
    use routewright_sim::{fleet, keys, previews, protection};
    for (first, subjects) in [
        (1, &["exposure.", "tyk."][..]),
        (keys::FIRST_SEED, &["keys.permissions"]),
        (keys::FIRST_ACCIDENT_SEED, &["keys.restore."]),
        (fleet::FIRST_FLEET_SEED, &["fleet.routes"]),
        (fleet::FIRST_PROTOCOL_SEED, &["fleet.authority"]),
        (protection::FIRST_PROTECTION_SEED, &["protection.open"]),
        (previews::FIRST_PREVIEW_SEED, &["previews.held"]),
    ] {
        let output = Command::new(env!("CARGO_BIN_EXE_sim"))
            .args(["--seeds", "2", "--from", &first.to_string(), "--shorten", "0"])
            .output()
            .unwrap();
        let told = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success() && told.contains("2 passed"), "{told}");
        let (_, judged) = told.split_once("the oracle judged").unwrap();
        let (judged, _) = judged.split_once("the oracle skipped").unwrap();
        for subject in subjects {
            assert!(judged.contains(subject), "{subject} is not judged: {told}");
        }
    }
}

#[test]
#[ignore = "needs minutes without optimisation"]
fn histories_with_websites_and_routes_break_no_rule() {
    let output = Command::new(env!("CARGO_BIN_EXE_sim"))
        .args(["--seeds", "14", "--shorten", "0"])
        .output()
        .unwrap();
    let told = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success() && told.contains("14 passed"), "{told}");
}

#[test]
#[ignore = "needs minutes without optimisation"]
fn histories_with_backends_and_logins_break_no_rule() {
    let from = routewright_sim::bucket_steps::BACKEND_SEEDS.start.to_string();
    let output = Command::new(env!("CARGO_BIN_EXE_sim"))
        .args(["--seeds", "30", "--from", &from, "--shorten", "0"])
        .output()
        .unwrap();
    let told = String::from_utf8(output.stdout).unwrap();
    assert!(
        output.status.success() && told.contains("exposure.private"),
        "{told}"
    );
}

#[test]
#[ignore = "needs minutes without optimisation"]
fn histories_with_rare_windows_break_no_rule() {
    let from = routewright_sim::windows::WINDOW_SEEDS.start.to_string();
    let output = Command::new(env!("CARGO_BIN_EXE_sim"))
        .args(["--seeds", "20", "--from", &from, "--shorten", "0"])
        .output()
        .unwrap();
    let told = String::from_utf8(output.stdout).unwrap();
    assert!(
        output.status.success() && told.contains("exposure.class"),
        "{told}"
    );
}

#[test]
#[ignore = "needs minutes without optimisation"]
fn histories_with_keys_break_no_rule() {
    let from = routewright_sim::keys::FIRST_SEED.to_string();
    let output = Command::new(env!("CARGO_BIN_EXE_sim"))
        .args(["--seeds", "8", "--from", &from, "--shorten", "0"])
        .output()
        .unwrap();
    let told = String::from_utf8(output.stdout).unwrap();
    assert!(
        output.status.success() && told.contains("keys.permissions"),
        "{told}"
    );
}

#[test]
#[ignore = "needs minutes without optimisation"]
fn histories_with_restores_a_wrong_garage_and_stale_reads_break_no_rule() {
    let from = routewright_sim::keys::FIRST_ACCIDENT_SEED.to_string();
    let output = Command::new(env!("CARGO_BIN_EXE_sim"))
        .args(["--seeds", "8", "--from", &from, "--shorten", "0"])
        .output()
        .unwrap();
    let told = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{told}");
    for rule in [
        "keys.restore.credentials",
        "keys.restore.permissions",
        "keys.mistake.credentials",
        "keys.bucket.alias",
    ] {
        assert!(told.contains(rule), "{rule} is not judged: {told}");
    }
}

#[test]
#[ignore = "needs minutes without optimisation"]
fn histories_with_fleets_break_no_rule() {
    let from = routewright_sim::fleet::FIRST_FLEET_SEED.to_string();
    let output = Command::new(env!("CARGO_BIN_EXE_sim"))
        .args(["--seeds", "20", "--from", &from, "--shorten", "0"])
        .output()
        .unwrap();
    let told = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success() && told.contains("fleet.routes"), "{told}");
}

#[test]
#[ignore = "needs minutes without optimisation"]
fn histories_with_grpc_routes_and_client_certificates_break_no_rule() {
    let from = routewright_sim::fleet::FIRST_PROTOCOL_SEED.to_string();
    let output = Command::new(env!("CARGO_BIN_EXE_sim"))
        .args(["--seeds", "10", "--from", &from, "--shorten", "0"])
        .output()
        .unwrap();
    let told = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{told}");
    for rule in ["fleet.authority", "fleet.endpoints", "fleet.rivals"] {
        assert!(told.contains(rule), "{rule} is not judged: {told}");
    }
}

#[test]
#[ignore = "needs minutes without optimisation"]
fn histories_with_authentication_filters_break_no_rule() {
    let from = routewright_sim::protection::FIRST_PROTECTION_SEED.to_string();
    let output = Command::new(env!("CARGO_BIN_EXE_sim"))
        .args(["--seeds", "10", "--from", &from, "--shorten", "0"])
        .output()
        .unwrap();
    let told = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{told}");
    for rule in [
        "protection.open",
        "protection.filter",
        "protection.demand",
        "protection.policy",
        "protection.closure",
        "protection.networks",
        "protection.shared",
        "protection.login",
    ] {
        assert!(told.contains(rule), "{rule} is not judged: {told}");
    }
}

#[test]
#[ignore = "needs minutes without optimisation"]
fn histories_with_previews_break_no_rule() {
    let from = routewright_sim::previews::FIRST_PREVIEW_SEED.to_string();
    let output = Command::new(env!("CARGO_BIN_EXE_sim"))
        .args(["--seeds", "30", "--from", &from, "--shorten", "0"])
        .output()
        .unwrap();
    let told = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{told}");
    for subject in ["DeleteObjects", "previews.held", "previews.return"] {
        assert!(told.contains(subject), "{subject} is missing: {told}");
    }
}

/// These seeds lie beyond those that the part `sim` plays. In 5012, a tenant removes the conditions of a paused bucket. In 4262, a
/// cached status vouches for APIs that were just removed. In the others below 20 000, two parents of one route lead to one
/// Gateway. The rest have restored keys that lack a bucket, aliases and permissions that a node shows late, a key whose
/// buckets are gone, a backup of a half-made bucket, Pods that restart empty, a Pod that misses a new route, and Pods
/// that miss a removal, also under an earlier leader or while a route of that name comes and goes unseen. Two have
/// a CA that is gone for less than a second, and rivals of one second.
/// In 240, the child of the former kind loses its label.
/// In 1641, a bucket is lost while its exposure names both kinds. In 4 000 000 360 and 4 000 001 401, a late write revives an API.
#[test]
#[ignore = "needs minutes without optimisation"]
fn histories_that_once_broke_a_rule_pass() {
    let early = [
        240_u64, 286, 650, 676, 912, 1641, 3904, 4262, 5012, 5668, 7900, 8739, 10_144,
    ];
    let later = [
        2_000_000_057,
        2_000_000_068,
        2_000_000_125,
        2_000_000_380,
        2_000_000_748,
        2_000_001_100,
        2_000_001_995,
        3_000_000_042,
        3_000_000_057,
        3_000_000_064,
        3_000_000_151,
        3_000_000_200,
        3_000_000_302,
        3_000_000_530,
        3_000_000_632,
        3_000_000_649,
        3_000_000_686,
        3_000_000_756,
        3_000_000_798,
        3_000_000_830,
        3_000_000_923,
        3_000_001_001,
        3_000_001_068,
        3_000_001_097,
        3_000_001_314,
        3_000_001_321,
        3_000_001_635,
        3_000_001_674,
        3_000_001_957,
        4_000_000_360,
        4_000_000_748,
        4_000_001_146,
        4_000_001_154,
        4_000_001_210,
        4_000_001_227,
        4_000_001_401,
    ];
    for seed in early.into_iter().chain(later) {
        let output = Command::new(env!("CARGO_BIN_EXE_sim"))
            .args(["--counts", "--seed", &seed.to_string()])
            .output()
            .unwrap();
        let counts: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        assert!(output.status.success(), "{}", counts["text"]);
    }
}
