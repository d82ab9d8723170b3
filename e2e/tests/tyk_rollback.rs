//! A managed Gateway through the first revisions of its release, with Tyk Gateway and Valkey. The cluster lacks Tyk's CRDs, so
//! revision 1 has the context of the class as a hook. No request may fail, and no step may leave an API behind.

mod hosts;
mod leftovers;

use futures::FutureExt as _;
use routewright_e2e::Result;
use routewright_e2e::backend::keeper::Options;
use routewright_e2e::install::tyk::Which;
use routewright_e2e::install::tyk_managed::load_images;
use routewright_e2e::scenario::context::scenario_alone;
use routewright_e2e::scenario::stage::Stage;
use routewright_e2e::tools::programs::binary;
use routewright_e2e::tools::released::Released;
use serde_json::{Value, json};

use self::hosts::Hosts;
use crate::chart::release::{Release, blocking};
use crate::tyk_managed::traffic::{HOST, Visitor};
use crate::tyk_managed::{Site, route};
use crate::tyk_week::{load_previous, play, publish};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a cluster and a Tyk Gateway"]
async fn no_request_fails_from_this_chart() {
    go_back_and_forth("no_request_fails_from_this_chart", "rw-back", None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a cluster and a Tyk Gateway"]
async fn no_request_fails_from_the_released_chart() {
    let released = blocking(Released::last).await.unwrap();
    go_back_and_forth(
        "no_request_fails_from_the_released_chart",
        "rw-back-old",
        Some(released),
    )
    .await;
}

/// `source` has the chart and the operator of revision 1, unless those are the ones of this checkout.
async fn go_back_and_forth(name: &'static str, cluster: &'static str, source: Option<Released>) {
    scenario_alone(name, Options::named(cluster), async |s| {
        // Given a Gateway of revision 1
        let cluster = s.cluster;
        cluster.own_node()?;
        cluster.gateway_crds("standard").await?;
        let (program, templates) = Which::require()?;
        let settings = load_images(cluster, Which::Real { program, templates }).await?;
        let home = cluster.namespace("operator").await?;
        let tyk =
            json!({"extensions": ["all", "grpc-routes"], "sessions": {"enabled": true}, "managed": {"enabled": true, "settings": settings}});
        let mut site = Site {
            cluster,
            stage: Stage::new(&s).await?,
            release: Release::new(cluster, "routewright", home.name())?,
            values: json!({"tyk": tyk}),
        };
        let mut first = site.release.clone();
        if let Some(source) = &source {
            load_previous(cluster, source).await?;
            first = first.of(&source.chart, "previous");
        }
        first.install(site.values.clone()).await?;
        let hooks = first.helm(&["get", "hooks", "routewright"]).await?;
        assert!(hooks.contains("kind: OperatorContext"), "{hooks}");
        let made = rcgen::generate_simple_self_signed([HOST.to_owned()]).unwrap();
        site.set_certificate(&made).await?;
        let address = publish(&site).await?;
        let visitor = Visitor::new(cluster, address, [80, 443], &[&made.cert.pem()])?;
        let hosts = Hosts::publish(&site, address).await?;
        // When the release is upgraded, rolled back and upgraded again, then no request fails and no API is left behind
        site.values["logLevel"] = json!("debug");
        let upgrade = async |step: &str| {
            site.release.install(site.values.clone()).await?;
            settle(&site, step).await
        };
        let roll_back = async {
            let words = ["rollback", "routewright", "1", "--wait", "--timeout", "300s"];
            site.release.helm(&words).await?;
            settle(&site, "rolled-back").await
        };
        let present = blocking(binary).await?;
        let of_revision_1 = source.as_ref().map_or(&present, |source| &source.program);
        for (what, step, operator) in [
            ("the upgrade", upgrade("upgraded").boxed_local(), &present),
            ("the rollback", roll_back.boxed_local(), of_revision_1),
            ("the next upgrade", upgrade("upgraded-again").boxed_local(), &present),
        ] {
            let whole = async {
                step.await?;
                leftovers::expect_none(&site, what, operator).await
            };
            hosts.watch(what, play(what, &visitor, whole)).await?;
            hosts.expect_copy(&site, what).await?;
        }
        Ok(())
    })
    .await;
}

/// Waits until only the operator of the present revision runs, has served a new route, and has replaced the Pods of Tyk.
async fn settle(site: &Site, step: &str) -> Result<()> {
    site.cluster
        .rollout(&site.release.ns, "deploy/routewright")
        .await?;
    let rule = json!({"matches": [{"path": {"value": format!("/{step}")}}], "backendRefs": [{"name": "echo", "port": 80}]});
    site.stage.apply(route(step, "http-80", rule)).await?;
    let is_accepted = |route: &Value| {
        let mut conditions = route.pointer("/status/parents/0/conditions")?.as_array()?.iter();
        conditions
            .any(|c| c["type"] == "Accepted" && c["status"] == "True")
            .then_some(())
    };
    site.stage
        .until("accepted", "HTTPRoute", step, is_accepted)
        .await?;
    site.cluster.rollout(site.stage.ns(), "deploy/public-tyk").await?;
    site.wait_for_programmed("public", None).await.map(drop)
}
