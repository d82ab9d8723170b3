//! A seed that is replayed tells the same history, to the last line. Some histories with keys are played here too.
#![allow(clippy::unwrap_used)] // test code: a panic is a failed test

use std::process::{Child, Command, Stdio};

/// Processes that tell one seed. What differs between two of them (addresses, for one) has few ways to matter, so that two
/// alone are often the same by chance.
const TELLERS: usize = 8;

#[test]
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

#[test]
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

/// These seeds lie beyond those that the tier plays. In 5012, a tenant removes the conditions of a paused bucket. In the
/// others, two parents of one route lead to one Gateway.
#[test]
fn histories_that_once_broke_a_rule_pass() {
    for seed in [676, 912, 3904, 5012, 5668, 7900, 8739, 10_144] {
        let output = Command::new(env!("CARGO_BIN_EXE_sim"))
            .args(["--counts", "--seed", &seed.to_string()])
            .output()
            .unwrap();
        let counts: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        assert!(output.status.success(), "{}", counts["text"]);
    }
}
