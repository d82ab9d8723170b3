//! The S3 endpoint in the Secret of a key, compared with the Services.

use super::*;

#[tokio::test(start_paused = true)]
async fn an_endpoint_that_leads_nowhere_is_named_until_its_service_has_the_port() {
    let mut keys = Keys::with([key(json!({}))]).await;
    let flawless = keys.ready("web");
    let address = json!({"spec": {"connectTo": {"adminApiEndpoint": "http://store-admin.web.svc:3903"}}});
    keys.story.server.edit("GarageCluster", "web", "garage", address);
    keys.story.settle().await;
    assert!(
        keys.ready("web")
            .contains("Service web/store-admin does not exist"),
        "{}",
        keys.ready("web")
    );

    let mut admin = garage_service("web", "store-admin", &[("admin", 3903)]);
    let written = keys.add([admin.clone()]).await;
    assert!(
        written.contains(&"EVENT Warning S3EndpointMissing".to_owned()),
        "{written:?}"
    );
    assert!(
        keys.ready("web").contains("has no port 3900"),
        "{}",
        keys.ready("web")
    );

    keys.delete("Service", "web", "store-admin").await;
    admin["spec"]["clusterIP"] = json!("None");
    keys.add([admin]).await;
    assert_eq!(keys.ready("web"), flawless);

    keys.world.calls();
    assert_eq!(
        keys.add([garage_service("web", "shop", &[("http", 80)])]).await,
        NOTHING
    );
    assert!(keys.world.calls().is_empty());
}
