//! Writes every documented reason of a failure into a status while the operator is stopped, and asks `why`. Also times the
//! commands on a large cluster. Causes that the running operator reports live in `causes`.

use std::time::Instant;

use futures::{TryStreamExt as _, stream};
use routewright_e2e::Result;
use routewright_e2e::base::env::repository;
use routewright_e2e::scenario::stage::Stage;
use serde_json::{Value, json};

use crate::diagnose::{User, apply, causes::Site};

/// A condition's type, status and reason.
const GARAGE: &str = "reference/garage-conditions.md";

type Row = [String; 3];

/// Returns the cells of the table rows between two marks of a page.
fn read_table(page: &str, begin: &str, end: &str) -> Vec<Vec<String>> {
    let page = std::fs::read_to_string(repository().join("docs/src").join(page)).unwrap();
    let text = page.split_once(begin).unwrap().1.split_once(end).unwrap().0;
    let rows = text
        .lines()
        .filter(|line| line.starts_with("| ") && line.contains('`'));
    let cells = |row: &str| {
        row.split('|')
            .skip(1)
            .map(|cell| cell.trim().trim_matches('`').to_owned())
            .collect()
    };
    rows.map(cells).collect()
}

fn list_tyk_rows(mark: &str) -> Vec<Row> {
    let rows = read_table("tyk/conditions.md", &format!("reasons:{mark}:begin"), ":end");
    let is_negative =
        |type_: &str| ["Conflicted", "PartiallyInvalid", "OverlappingTLSConfig"].contains(&type_);
    let failures = rows
        .into_iter()
        .filter(|row| row[1] != "True" || is_negative(&row[0]));
    failures.map(|row| [0, 1, 2].map(|at| row[at].clone())).collect()
}

/// The first row of these tables is the healthy one.
fn list_ready_rows(page: &str, mark: &str) -> Vec<Row> {
    let rows = read_table(page, &format!("{mark}-reasons:begin"), ":end")
        .into_iter()
        .skip(1);
    rows.map(|row| ["Ready", "False", &row[0]].map(str::to_owned))
        .collect()
}

fn list_exposure_rows() -> Vec<Row> {
    let rows = read_table(GARAGE, "## The condition `WebsiteExposed`", "\n#").into_iter();
    let failures = rows.filter(|row| row[0] == "False");
    failures
        .map(|row| ["WebsiteExposed", "False", &row[1]].map(str::to_owned))
        .collect()
}

/// Checks that `why` names each reason with its message and a next step.
pub(crate) fn show_every_reason(admin: &User, site: &Site<'_>) -> Result<()> {
    let listeners = json!([{"name": "extra", "protocol": "HTTP", "port": 80}]);
    let set = json!({"parentRef": {"name": "public"}, "listeners": listeners});
    let key = json!({"clusterRef": {"name": "garage"}});
    apply(
        admin.cluster,
        [
            site.object("gateway.networking.k8s.io/v1", "ListenerSet", "extra", set),
            site.object("garage.rajsingh.info/v1beta1", "GarageKey", "author", key),
        ],
    )?;
    let (mut count, mut misses) = (0, Vec::new());
    for (object, place, rows) in [
        ("gatewayclass/tyk", "", list_tyk_rows("gatewayclass")),
        ("gateway/public", "", list_tyk_rows("gateway")),
        ("gateway/public", "/listeners/0", list_tyk_rows("listener")),
        ("listenerset/extra", "", list_tyk_rows("listenerset")),
        ("httproute/shop", "/parents/0", list_tyk_rows("httproute")),
        ("tykoasapidefinition/keyed", "", list_tyk_rows("definition")),
        ("garagecluster/garage", "", list_ready_rows(GARAGE, "handle")),
        ("garagebucket/docs", "", list_ready_rows(GARAGE, "bucket")),
        ("garagebucket/docs", "", list_exposure_rows()),
        ("garagekey/author", "", list_ready_rows(GARAGE, "key")),
    ] {
        let live = read_object(admin, site.ns, object)?;
        let write = |status: &Value| {
            let patch = json!({"status": status}).to_string();
            admin.cluster.kubectl([
                "-n",
                site.ns,
                "patch",
                object,
                "--subresource=status",
                "--type=merge",
                "-p",
                &patch,
            ])
        };
        for [type_, status, reason] in rows {
            let message = format!("the message of {type_} {reason}");
            let mut changed = json!(live["status"].as_object().cloned().unwrap_or_default());
            let conditions = &mut changed.pointer_mut(place).unwrap()["conditions"];
            let others = conditions
                .as_array()
                .into_iter()
                .flatten()
                .filter(|one| one["type"] != type_ && one["reason"] != "Pending")
                .cloned();
            *conditions = others.chain([json!({
                "type": type_, "status": status, "reason": reason, "message": message,
                "observedGeneration": live["metadata"]["generation"], "lastTransitionTime": "2026-01-01T00:00:00Z",
            })]).collect();
            write(&changed)?;
            let (_, text) = admin.run(&format!("why -v {object} -n {} --no-probe -o json", site.ns));
            let cause = &serde_json::from_str::<Value>(&text).unwrap_or_default()["cause"];
            if cause["reason"] != reason
                || cause["message"] != message
                || !cause["remedy"]["text"].is_string()
            {
                misses.push(format!("{object}{place} {type_} {reason}: {cause}"));
            }
            count += 1;
        }
        if live["status"].is_object() {
            write(&live["status"])?;
        }
    }
    assert!(misses.is_empty() && count > 100, "{count} reasons; {misses:#?}");
    println!("`why` named {count} reasons");
    Ok(())
}

fn read_object(admin: &User, ns: &str, object: &str) -> Result<Value> {
    let text = admin.cluster.kubectl(["-n", ns, "get", object, "-o", "json"])?;
    Ok(serde_json::from_str(&text).unwrap())
}

/// Adds `DIAGNOSE_ROUTES` copies of a served route with its status, and prints the time of each command. Asserts no time.
pub(crate) async fn time_commands(admin: &User, stage: &Stage, site: &Site<'_>) -> Result<()> {
    let Some(count) = std::env::var("DIAGNOSE_ROUTES")
        .ok()
        .map(|text| text.parse::<usize>().unwrap())
    else {
        return Ok(());
    };
    let served = read_object(admin, site.ns, "httproute/shop")?;
    let mut status = served["status"].clone();
    for condition in status["parents"][0]["conditions"].as_array_mut().unwrap() {
        condition["observedGeneration"] = json!(1);
    }
    let add_route = async |number: usize| {
        let name = format!("many-{number}");
        let mut route = site.route(&name);
        route["metadata"]["annotations"] = served["metadata"]["annotations"].clone();
        stage.apply(route).await?;
        stage
            .merge_status("HTTPRoute", &name, status.clone())
            .await
            .map(drop)
    };
    stream::iter((0..count).map(Ok))
        .try_for_each_concurrent(16, add_route)
        .await?;
    let why = format!("why -v route/shop -n {}", site.ns);
    let archive = std::env::temp_dir().join(format!("{}.tar.gz", site.ns));
    let collect = format!("collect -f {}", archive.display());
    for line in [
        &why,
        &collect,
        "status",
        "check",
        "graph",
        "translate --from-cluster -o table",
        "cleanup --tyk --dry-run",
    ] {
        let times = [(); 3].map(|()| {
            let start = Instant::now();
            assert!(admin.run(line).0 < 2, "{line}");
            let elapsed = start.elapsed();
            // `collect` refuses to overwrite its archive.
            assert_eq!(std::fs::remove_file(&archive).is_ok(), line == collect);
            elapsed
        });
        println!("{count} routes: {line}: {times:.2?}");
    }
    Ok(())
}
