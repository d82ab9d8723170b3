//! In any order of deletion, the operator removes its APIs from Tyk, and nothing stays Terminating.

use routewright_e2e::scenario;

use crate::tyk::world::{GATEWAY, World, route};

#[tokio::test]
#[ignore = "needs a cluster"]
async fn a_route_goes_after_its_class_and_gateway() {
    scenario("a_route_goes_after_its_class_and_gateway", async |s| {
        let world = World::new(&s).await?;
        world.echo("echo").await?;
        world
            .stage
            .apply(route("site", "site.removal.test", "/", "echo"))
            .await?;
        world.accepted("site", "True", "Accepted").await?;
        world.documents(1).await?;
        world
            .stage
            .until("held", "GatewayClass", &world.class, |class| {
                let held = class["metadata"]["finalizers"].as_array()?;
                (!held.is_empty()).then_some(())
            })
            .await?;
        // When the class is deleted, then it waits for its Gateways
        world.stage.delete("GatewayClass", &world.class).await?;
        let class = world.stage.there("GatewayClass", &world.class).await?;
        assert!(class["metadata"]["deletionTimestamp"].is_string(), "{class}");
        // When the Gateway is deleted, then both go, and so does what was served through it
        world.stage.delete("Gateway", GATEWAY).await?;
        world.stage.gone("Gateway", GATEWAY).await?;
        world.stage.gone("GatewayClass", &world.class).await?;
        world.documents(0).await?;
        // When the route is deleted, then nothing keeps it
        world.stage.delete("HTTPRoute", "site").await?;
        world.stage.gone("HTTPRoute", "site").await
    })
    .await;
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn a_route_goes_by_the_last_connection_while_the_credential_is_missing() {
    scenario(
        "a_route_goes_by_the_last_connection_while_the_credential_is_missing",
        async |s| {
            let world = World::new(&s).await?;
            world.echo("echo").await?;
            world
                .stage
                .apply(route("site", "site.removal.test", "/", "echo"))
                .await?;
            world.accepted("site", "True", "Accepted").await?;
            world.documents(1).await?;
            // When the Secret with the credential goes first, and then the route
            world.stage.delete("Secret", "tyk").await?;
            world.accepted("site", "False", "EnvironmentUnresolved").await?;
            world.documents(1).await?;
            world.stage.delete("HTTPRoute", "site").await?;
            // Then the API goes, and the route
            world.stage.gone("HTTPRoute", "site").await?;
            world.documents(0).await
        },
    )
    .await;
}
