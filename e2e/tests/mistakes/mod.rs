//! Every kind of object of a serving installation meets every mistake. Each row of `table` has an installation of its own, and
//! the rows play side by side. `E2E_KUBERNETES=1.34` runs this on the stand-in without Pods, and so without the managed rows.
//!
//!     MISTAKES_ROWS=route,policy cargo e2e test mistakes
//!     UPDATE_DOCS=1 cargo e2e test mistakes the_manual

pub(crate) mod client;
mod logins;
pub(crate) mod manifests;
mod play;
mod table;
pub(crate) mod venue;

use futures::stream::{self, StreamExt as _};
use routewright_e2e::base::env::repository;
use routewright_e2e::base::sh::say;
use routewright_e2e::install::tyk_local::TykEndpoints;
use routewright_e2e::scenario;

use manifests::{Manifests, PLATFORM, Piece, SHARED, Setup};
use play::Play;
use table::{Row, list_rows};
use venue::Venue;

/// With more rows at once, two processors do not start their Pods in time.
const AT_ONCE_WITH_PODS: usize = 8;

fn describe<'a>(venue: &'a Venue, tyk: &'a TykEndpoints, row: Option<&Row>) -> Manifests<'a> {
    Manifests {
        around: &venue.around,
        tyk,
        name: row.map_or(SHARED, |row| row.name),
        setup: row.map_or(Setup::OwnTyk, |row| row.setup),
        subject: row.map_or(Piece::Class, |row| row.subject),
        suffix: "",
        listed: &[""],
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a cluster"]
async fn each_mistake_keeps_serving_or_closes() {
    scenario("mistakes", async |s| {
        // Given an installation for each row
        let venue = Venue::open(&s).await?;
        let mut rows = list_rows();
        if let Ok(names) = std::env::var("MISTAKES_ROWS") {
            rows.retain(|row| names.split(',').any(|name| name == row.name));
        }
        for row in rows.extract_if(.., |row| row.setup.is_managed() && !venue.has_pods()) {
            say(format!("{}: not played, because it needs Pods", row.title));
        }
        for row in rows.extract_if(.., |row| row.setup.has_login() && venue.has_pods()) {
            say(format!("{}: not played, because its login is no Pod", row.title));
        }
        assert!(!rows.is_empty());
        let shared = venue.start_tyk().await?;
        for piece in PLATFORM {
            venue.apply(&describe(&venue, &shared, None).build(piece)).await?;
        }
        let mut tyks = Vec::new();
        for row in &rows {
            tyks.push(match row.setup {
                Setup::OwnTyk => venue.start_tyk().await?,
                _ => shared.clone(),
            });
        }
        let mut plays = Vec::new();
        for (row, tyk) in rows.iter().zip(&tyks) {
            plays.push(Play::new(&venue, row, describe(&venue, tyk, Some(row))));
        }
        // When each meets its mistakes, then the clients see what the table says
        let sentinel = describe(&venue, &shared, None);
        let at_once = if venue.has_pods() {
            AT_ONCE_WITH_PODS
        } else {
            plays.len()
        };
        let played = stream::iter(&plays).map(Play::run).buffer_unordered(at_once);
        let wrong = tokio::select! {
            wrong = played.concat() => wrong,
            failure = venue.move_sentinel(&sentinel) => return failure,
        };
        assert!(wrong.is_empty(), "{wrong:#?}");
        Ok(())
    })
    .await;
}

#[test]
fn the_manual_has_the_table() {
    let (rows, file) = (list_rows(), repository().join("e2e/tests/mistakes/README.md"));
    let page = std::fs::read_to_string(&file).unwrap();
    let (head, rest) = page.split_once("<!-- mistakes:begin -->\n").unwrap();
    let (_, tail) = rest.split_once("<!-- mistakes:end -->").unwrap();
    let wanted = format!(
        "{head}<!-- mistakes:begin -->\n{}<!-- mistakes:end -->{tail}",
        table::render(&rows)
    );
    if std::env::var_os("UPDATE_DOCS").is_some() {
        return std::fs::write(&file, wanted).unwrap();
    }
    assert!(
        page == wanted,
        "the table of mistakes is out of date; UPDATE_DOCS=1 writes it again"
    );
}
