//! Starts this checkout's operator on what released operators stored. `records/NAME.json` holds the state that one of them left
//! in Kubernetes, Tyk and Garage; `records/NAME.announced` lists what an upgrade from there may write.
//!
//! `RECORD=VERSION cargo e2e test upgrade` adds the records of a version instead (see `recorder`).
//! `REPLAY=NAME,NAME` replays only the records whose names begin with one of these.

mod access;
mod managed;
mod record;
mod recorder;
mod replay;
mod restore;
mod site;
mod state;

use routewright_e2e::base::sh::say;
use routewright_e2e::scenario;
use routewright_e2e::tools::released::LAST_RELEASE;

#[tokio::test]
#[ignore = "needs a cluster"]
async fn the_operator_keeps_what_every_released_version_stored() {
    scenario(
        "the_operator_keeps_what_every_released_version_stored",
        async |s| {
            let site = site::Site::start(&s).await?;
            if let Ok(version) = std::env::var("RECORD") {
                recorder::record_version(&site, &version).await?;
                return Ok(());
            }
            // The records share their names and the cluster's id, so they take turns.
            let names = record::list_names();
            assert!(
                names.len() >= 15 && names.contains(LAST_RELEASE),
                "a released record is missing: {names:?}"
            );
            let start = std::env::var("REPLAY").unwrap_or_default();
            let names: Vec<_> = names
                .iter()
                .filter(|name| start.split(',').any(|one| name.starts_with(one)))
                .collect();
            assert!(!names.is_empty(), "REPLAY={start} selects no record");
            // A run takes minutes, so it shows the surprises of all records.
            let mut failed = Vec::new();
            for name in names {
                let surprises = if name.ends_with("-managed") {
                    managed::upgrade_from(&site, name).await?
                } else {
                    replay::upgrade_from(&site, name).await?
                };
                if !surprises.is_empty() {
                    say(format!("the record {name}: {surprises:#?}"));
                    failed.push(name);
                }
            }
            assert!(
                failed.is_empty(),
                "these records have the surprises above: {failed:?}"
            );
            Ok(())
        },
    )
    .await;
}
