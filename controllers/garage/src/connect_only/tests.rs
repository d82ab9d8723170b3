//! The verdict for each spec, token and answer to a probe.

use std::collections::BTreeMap;

use routewright_crds::GarageCluster;

use super::{spec::*, *};
use crate::admin::{AdminError, AdminErrorClass, Call, ClusterHealth, TokenError};

fn spec() -> HandleSpec {
    HandleSpec {
        endpoint: Some("http://garage.example.com:3903".into()),
        token: Some(TokenRef {
            name: "garage-admin".into(),
            key: None,
        }),
    }
}

fn health(status: &str, partitions: u64) -> Result<ClusterHealth, AdminError> {
    Ok(ClusterHealth {
        status: status.into(),
        partitions,
        partitions_quorum: partitions,
    })
}

fn failed(class: AdminErrorClass) -> Result<ClusterHealth, AdminError> {
    Err(AdminError::new(
        class,
        Call::GetClusterHealth,
        "http://garage.example.com:3903",
        "why",
    ))
}

#[test]
fn a_spec_that_lacks_something_is_pending_and_names_the_field() {
    let endpoint = |text: &str| HandleSpec {
        endpoint: Some(text.into()),
        ..spec()
    };
    for (spec, says) in [
        (
            HandleSpec {
                endpoint: None,
                ..spec()
            },
            "spec.connectTo.adminApiEndpoint: is needed",
        ),
        (endpoint("  "), "spec.connectTo.adminApiEndpoint: is needed"),
        (endpoint("garage:3903:x"), "spec.connectTo.adminApiEndpoint: "),
        (endpoint("ftp://garage"), "must be http or https, not ftp"),
        (endpoint("http://u:p@garage"), "user or password"),
        (endpoint("http://garage/?token=x"), "query or fragment"),
        (
            HandleSpec {
                token: None,
                ..spec()
            },
            "spec.connectTo.adminTokenSecretRef: is needed",
        ),
    ] {
        let verdict = validate_spec(&spec).unwrap_err();
        assert_eq!(
            (verdict.phase, verdict.reason),
            (HandlePhase::Pending, HandleReason::InvalidSpec)
        );
        assert!(verdict.message.contains(says), "{}", verdict.message);
        assert!(!verdict.message.contains("u:p"), "{}", verdict.message);
    }
}

#[test]
fn only_a_cluster_without_tiers_is_a_handle() {
    let cluster = |spec: serde_json::Value| -> GarageCluster {
        serde_json::from_value(serde_json::json!({
            "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
            "metadata": { "name": "nas", "namespace": "team" }, "spec": spec,
        }))
        .unwrap()
    };
    let connect = serde_json::json!({
        "adminApiEndpoint": "http://garage.example.com:3903", "adminTokenSecretRef": { "name": "garage-admin" },
    });
    let handle = cluster(serde_json::json!({ "connectTo": connect }));
    assert_eq!(HandleSpec::of(&handle), Some(spec()));
    for other in [
        serde_json::json!({ "storage": {} }),
        serde_json::json!({ "gateway": {}, "connectTo": connect }),
        serde_json::json!({ "storage": {}, "connectTo": connect }),
    ] {
        assert_eq!(HandleSpec::of(&cluster(other)), None);
    }
}

#[test]
fn every_state_of_the_token_has_its_reason() {
    for (state, reason, says) in [
        (
            TokenState::SecretMissing,
            HandleReason::TokenNotFound,
            "Secret garage-admin does not exist",
        ),
        (
            TokenState::KeyMissing,
            HandleReason::TokenNotFound,
            "has no key admin-token",
        ),
        (
            TokenState::Unreadable("forbidden".into()),
            HandleReason::TokenUnreadable,
            "cannot be read: forbidden",
        ),
        (
            TokenState::Bad(TokenError::Empty),
            HandleReason::InvalidToken,
            "the admin token is empty",
        ),
    ] {
        let verdict = require_token(&validate_spec(&spec()).unwrap(), state).unwrap_err();
        assert_eq!((verdict.phase, verdict.reason), (HandlePhase::Pending, reason));
        assert!(verdict.message.contains(says), "{}", verdict.message);
        assert_eq!(verdict.retry, HANDLE_INTERVAL);
    }
}

#[test]
fn every_answer_to_the_probe_has_its_phase() {
    use AdminErrorClass as E;
    use HandlePhase::{Pending, Running};
    use HandleReason as R;
    for (probe, phase, reason, says) in [
        (health("healthy", 256), Running, R::AdminAPIReachable, "answers"),
        (health("degraded", 256), Running, R::AdminAPIReachable, "degraded"),
        (
            health("unavailable", 256),
            Running,
            R::AdminAPIReachable,
            "no quorum",
        ),
        (
            health("unavailable", 0),
            Running,
            R::AdminAPIReachable,
            "no layout",
        ),
        (
            failed(E::Unauthorized),
            Pending,
            R::Unauthorized,
            "GetClusterHealth: why",
        ),
        (failed(E::Connect), Pending, R::AdminAPIUnreachable, "why"),
        (failed(E::Timeout), Pending, R::AdminAPIUnreachable, "why"),
        (failed(E::Unavailable), Pending, R::AdminAPIUnreachable, "why"),
        (failed(E::Garbage), Pending, R::NotGarage, "why"),
        (failed(E::TooLarge), Pending, R::NotGarage, "why"),
        (failed(E::Redirect), Pending, R::NotGarage, "why"),
        (failed(E::Invalid), Pending, R::NotGarage, "why"),
    ] {
        let verdict = judge_probe(&validate_spec(&spec()).unwrap().endpoint, &probe);
        assert_eq!((verdict.phase, verdict.reason), (phase, reason), "{probe:?}");
        assert!(verdict.message.contains(says), "{}", verdict.message);
        assert!(
            verdict.message.contains("http://garage.example.com:3903"),
            "{}",
            verdict.message
        );
    }
}

#[test]
fn the_token_is_taken_from_the_named_key_and_never_shown() {
    let data = BTreeMap::from([
        ("admin-token".to_owned(), b"first-secret\n".to_vec()),
        ("other".to_owned(), b"second.secret".to_vec()),
        ("binary".to_owned(), vec![0xff, 0xfe]),
        ("blank".to_owned(), b" \n".to_vec()),
    ]);
    let state = |key: Option<&str>| {
        extract_token(
            Some(&data),
            &TokenRef {
                name: "s".into(),
                key: key.map(str::to_owned),
            },
        )
    };
    assert!(matches!(state(None), TokenState::Usable(_)));
    assert!(matches!(state(Some("")), TokenState::Usable(_)));
    assert!(
        matches!(state(Some("other")), TokenState::Usable(_)),
        "a table token has a dot"
    );
    assert!(matches!(state(Some("none")), TokenState::KeyMissing));
    assert!(matches!(
        state(Some("binary")),
        TokenState::Bad(TokenError::NotVisibleAscii)
    ));
    assert!(matches!(state(Some("blank")), TokenState::Bad(TokenError::Empty)));
    let absent: Option<&BTreeMap<String, Vec<u8>>> = None;
    assert!(matches!(
        extract_token(
            absent,
            &TokenRef {
                name: "s".into(),
                key: None
            }
        ),
        TokenState::SecretMissing
    ));
    assert!(!format!("{:?}", state(None)).contains("first-secret"));
}
