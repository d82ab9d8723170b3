//! Fields that Tyk accepts and drops.

use std::sync::Arc;

use routewright_tyk::{
    client::{TykError, TykErrorClass},
    objects::Key,
    sync::{Job, PackedApi, Trouble},
};
use routewright_tyk_double::Double;
use serde_json::json;

use super::stage::{Stage, api, id, job, trusted, with_timeout};

#[tokio::test(start_paused = true)]
async fn a_dropped_setting_of_the_route_is_reported_and_its_api_is_served() {
    let message = "Tyk serves the API without x-tyk-api-gateway.upstream.enforceTimeout: the field needs Tyk 5.14 or newer; \
                   upgrade Tyk, or remove the setting from the route";
    let reported = Trouble::Failed(TykError::new(TykErrorClass::Refused, message));
    for double in [Double::gateway(), Double::dashboard()] {
        let stage = Stage::of(double.unknown_field("/upstream/enforceTimeout")).await;
        let apis = || vec![with_timeout(api(1, "/a"))];
        // The second job costs no write.
        for _ in 0..2 {
            let done = stage.submit(job("a", apis())).await;
            assert_eq!(
                (&done.troubled[&id(1)], stage.tyk().counts().writes),
                (&reported, 2)
            );
        }
        // A process that trusts the status of an earlier version finds it out, and calls it no repair.
        let next = stage.again();
        let first = next.submit(trusted("a", apis())).await;
        next.eventually("told", || {
            !first.is_clean() || next.told() == [Key::new("shop", "a")]
        })
        .await;
        let done = next.submit(trusted("a", apis())).await;
        assert_eq!((&done.troubled[&id(1)], done.repaired.len()), (&reported, 0));
        assert_eq!(stage.tyk().listen_path(&id(1)).as_deref(), Some("/a"));
        next.clean(job("a", vec![api(1, "/a")])).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_dropped_setting_of_an_attached_definition_is_no_trouble() {
    let stage = Stage::of(Double::gateway().unknown_field("/upstream/enforceTimeout")).await;
    let api = with_timeout(api(1, "/a"));
    let limit = &api.document["x-tyk-api-gateway"]["upstream"]["enforceTimeout"];
    let attached = json!({"x-tyk-api-gateway": {"upstream": {"enforceTimeout": limit}}});
    let apis = vec![Arc::new(
        PackedApi::from(api).with_attached(Some(attached.into())),
    )];
    stage
        .clean(Job {
            apis,
            ..job("a", Vec::new())
        })
        .await;
    assert!(
        !stage.tyk().loaded()[&id(1)]
            .to_string()
            .contains("enforceTimeout")
    );
}
