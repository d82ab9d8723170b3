//! The same actors before a real open-source gateway, if one is given: `TYK_GATEWAY_BIN` or `TYK_GATEWAY_URL`, as for the
//! suite `gateway_contract`. Says so when none is.

use std::sync::Arc;

use routewright_tyk::{
    client::TykClient,
    sync::{Connector as _, PackedApi, SyncSettings, Trouble},
    translate::stamp,
    verdict::Mode,
};
use serde_json::json;

use super::stage::{
    SECRET, Stage, api, document, id, job, name_versions, owner, removal, trusted, version, with_timeout,
};
use crate::tyk_gateway::{Given, Switches, TykGateway};

async fn served(client: &Arc<dyn TykClient>, n: u32) -> Option<String> {
    let found = client.get(&id(n)).await.unwrap()?;
    let path = found.pointer("/x-tyk-api-gateway/server/listenPath/value")?;
    Some(path.as_str()?.to_owned())
}

#[tokio::test]
#[ignore = "needs a Tyk Gateway"]
async fn a_life_in_a_real_gateway() {
    let Ok(given) = Given::from_environment().inspect_err(|why| crate::skip::report(why)) else {
        return;
    };
    let tyk = TykGateway::start(&given, Switches::On, SECRET);
    let (url, secret) = (tyk.url(), tyk.secret.clone());
    let stage = Stage::before(&url, &secret, SyncSettings::default()).await;
    let client = stage.given.connect(&stage.connection).await.unwrap();
    // created, updated
    stage.clean(job("a", vec![api(1, "/a"), api(2, "/b")])).await;
    assert_eq!(served(&client, 1).await.as_deref(), Some("/a"));
    stage
        .clean(job("a", vec![version(1, "/a", 2), api(2, "/b")]))
        .await;
    // the next process trusts and checks the documents: they are equal, so no route is notified
    let next = Stage::before(&url, &secret, SyncSettings::default()).await;
    next.clean(trusted("a", vec![version(1, "/a", 2), api(2, "/b")]))
        .await;
    // a path that moves between ids
    let mut moved = job("a", vec![api(3, "/a"), api(2, "/b")]);
    moved.remove = vec![id(1)];
    next.clean(moved).await;
    assert_eq!(
        (served(&client, 1).await, served(&client, 3).await.as_deref()),
        (None, Some("/a"))
    );
    assert!(next.told().is_empty());
    // another owner
    let mut other = owner("a");
    other.cluster = "cluster-2".to_owned();
    client
        .write_document(&id(4), &stamp(api(4, "/theirs"), &other).document, false)
        .await
        .unwrap();
    client.reload().await.unwrap();
    let done = next.submit(job("c", vec![api(4, "/theirs")])).await;
    assert!(
        matches!(done.troubled[&id(4)], Trouble::Foreign { .. }),
        "{done:?}"
    );
    // a collision with an API that is not ours, and the path back once it is gone
    client
        .write_document(
            "theirs",
            &document("theirs", "shop.example.com", "/p", "http://theirs"),
            false,
        )
        .await
        .unwrap();
    client.reload().await.unwrap();
    let done = next.submit(job("d", vec![api(5, "/p")])).await;
    assert!(
        matches!(done.troubled[&id(5)], Trouble::Renamed { .. }),
        "{done:?}"
    );
    client.delete("theirs").await.unwrap();
    let third = Stage::before(&url, &secret, SyncSettings::default()).await;
    third.clean(job("d", vec![api(5, "/p")])).await;
    assert_eq!(served(&client, 5).await.as_deref(), Some("/p"));
    // deleted and not reloaded by an earlier process
    client.delete(&id(5)).await.unwrap();
    let fourth = Stage::before(&url, &secret, SyncSettings::default()).await;
    fourth.clean(job("d", vec![api(5, "/p")])).await;
    // a certificate without its key is replaced
    crate::certificates::bare_then_whole(&fourth, &client).await;
    // fields that the gateway omits or respells, and an unknown one of an attached definition
    let mut odd = with_timeout(api(6, "/odd"));
    let upstream = &mut odd.document["x-tyk-api-gateway"]["upstream"];
    upstream["enforceTimeout"]["duration"] = json!("1500ms");
    upstream["preserveHostHeader"] = json!({"enabled": false});
    upstream["unheardOf"] = json!({"enabled": true});
    let attached = json!({"x-tyk-api-gateway": {"upstream": {"unheardOf": {"enabled": true}}}});
    let mut with_definition = job("e", Vec::new());
    with_definition.apis = vec![Arc::new(
        PackedApi::from(odd.clone()).with_attached(Some(attached.into())),
    )];
    fourth.clean(with_definition).await;
    // the same field as a setting of the route
    odd.document["info"]["version"] = json!("2");
    let done = fourth.submit(job("e", vec![odd])).await;
    assert!(
        format!("{done:?}").contains("without x-tyk-api-gateway.upstream.unheardOf"),
        "{done:?}"
    );
    assert_eq!(served(&client, 6).await.as_deref(), Some("/odd"));
    // a leaf is replaced under its dispatcher, and deleted after the writes
    fourth
        .clean(job("f", vec![name_versions(api(7, "/d"), &[8]), api(8, "/old")]))
        .await;
    let mut replaced = job("f", vec![name_versions(api(7, "/d"), &[9]), api(9, "/new")]);
    replaced.remove = vec![id(8)];
    fourth.clean(replaced).await;
    assert_eq!(
        (served(&client, 8).await, served(&client, 9).await.as_deref()),
        (None, Some("/new"))
    );
    // all gone
    for (route, ids) in [
        ("a", vec![1, 2, 3]),
        ("d", vec![5]),
        ("e", vec![6]),
        ("f", vec![7, 9]),
    ] {
        fourth.clean(removal(route, &ids)).await;
        for n in ids {
            assert_eq!(served(&client, n).await, None);
        }
    }
    client.delete(&id(4)).await.unwrap();
    client.reload().await.unwrap();
    assert_eq!(stage.mode, Mode::OpenSource);
}
