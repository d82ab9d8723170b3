//! Makes each slip in the object that protects a new site or route, and sends a request without a key.

use std::time::Duration;

use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use routewright_e2e::Result;
use routewright_e2e::base::{sh::say, wait};
use serde_json::Value;

use super::cases::Schema;
use super::kubectl::{self, MODES};
use crate::mistakes::client::Client;
use crate::mistakes::manifests::{Manifests, PLATFORM, Piece, SHARED, Setup};
use crate::mistakes::venue::{LIMIT, Venue, identify, is_observed};

const PROTECTED: [(Setup, Piece); 5] = [
    (Setup::Filter, Piece::Filter),
    (Setup::Definition, Piece::Definition),
    (Setup::PrivateWebsite, Piece::Bucket),
    (Setup::LoginWebsite, Piece::Bucket),
    (Setup::LoginIngress, Piece::Bucket),
];
const AT_ONCE: usize = 16;
/// Longer than Traefik waits between two configurations.
const WATCHED: Duration = Duration::from_secs(4);
const PAUSE: Duration = Duration::from_millis(500);

/// An installation of its own, whose subject has a slip.
struct Trial<'a> {
    title: String,
    site: Manifests<'a>,
    subject: Value,
}

fn list_trials<'a>(shared: &Manifests<'a>, round: usize) -> Vec<Trial<'a>> {
    let (schemas, mut trials) = (Schema::list(), Vec::new());
    for (setup, subject) in PROTECTED {
        let mut site = Manifests {
            setup,
            subject,
            ..shared.clone()
        };
        let kind = site.build(subject)["kind"].take();
        let schema = schemas.iter().find(|schema| kind == schema.kind).unwrap();
        let mut slips = schema.list_slips(MODES[round]);
        // The other fields of a bucket protect nothing.
        slips.retain(|slip| subject != Piece::Bucket || slip.right.starts_with("/spec/websiteExposure/"));
        for slip in slips {
            site.name = format!("slip-{round}-{}", trials.len()).leak();
            trials.extend(schema.make_slip(site.build(subject), &slip).map(|subject| Trial {
                title: format!("{setup:?}, {}: {slip:?}", MODES[round]),
                site: site.clone(),
                subject,
            }));
        }
    }
    trials
}

/// Lists installations without protection, which the requests must find open.
fn list_controls<'a>(shared: &Manifests<'a>) -> [Trial<'a>; 3] {
    [
        ("open-route", Setup::Definition, Piece::Definition),
        ("open-site", Setup::LoginWebsite, Piece::Bucket),
        ("open-ingress", Setup::LoginIngress, Piece::Bucket),
    ]
    .map(|(name, setup, subject)| {
        let site = Manifests {
            name,
            setup,
            subject,
            ..shared.clone()
        };
        let mut subject = site.build_without_login(subject);
        subject["spec"].as_object_mut().unwrap().remove("targetRefs");
        Trial {
            title: name.to_owned(),
            site,
            subject,
        }
    })
}

/// Waits until the operator has judged a route, or has refused a bucket or enabled its website.
async fn await_verdict(venue: &Venue, trial: &Trial<'_>) -> Result<()> {
    let site = &trial.site;
    let judged = site.build(if site.is_website() {
        Piece::Bucket
    } else {
        Piece::Route
    });
    wait::eventually(&trial.title, LIMIT, || async {
        tokio::time::sleep(PAUSE).await;
        let live = venue
            .read(&judged)
            .await
            .map_err(|e| e.to_string())?
            .unwrap_or_default();
        let status = &live["status"];
        let mut conditions = status["conditions"].as_array().into_iter().flatten();
        let reason = conditions
            .find(|one| one["type"] == "Ready")
            .and_then(|ready| ready["reason"].as_str());
        let is_judged = match reason {
            None => status["parents"][0].is_object() && is_observed(status, &live["metadata"]["generation"]),
            Some(reason) => reason.starts_with("Invalid") || status["websiteEnabled"] == true,
        };
        is_judged.then_some(()).ok_or_else(|| status.to_string())
    })
    .await
}

/// The bucket of a site is empty, so a visitor who gets through sees Garage's error for a missing page.
async fn is_open(venue: &Venue, site: &Manifests<'_>) -> bool {
    if !site.is_website() {
        return Client::new(venue, site.clone()).is_open().await;
    }
    let to = if site.setup.is_ingress() {
        venue.traefik
    } else {
        site.tyk.http
    };
    let headers = [("Host".to_owned(), site.host())];
    let answer = venue
        .cluster
        .request(to.ip(), to.port(), "GET", "/", &headers, Vec::new())
        .await;
    answer.is_ok_and(|answer| {
        ["NoSuchKey", "Key not found"]
            .iter()
            .any(|words| answer.text().contains(words))
    })
}

/// Applies the other objects of an installation. Returns its title if it serves a request without a key.
async fn play(venue: &Venue, trial: &Trial<'_>) -> Result<Option<String>> {
    let site = &trial.site;
    let unneeded = [
        site.subject,
        Piece::Policy,
        Piece::Value,
        Piece::Session,
        Piece::GarageKey,
    ];
    for piece in site
        .list_pieces()
        .into_iter()
        .filter(|piece| !unneeded.contains(piece))
    {
        let mut object = site.build(piece);
        if piece == Piece::Route {
            // The demand for authentication would hide an opening.
            object["metadata"].as_object_mut().unwrap().remove("annotations");
        }
        venue.apply(&object).await?;
    }
    await_verdict(venue, trial).await?;
    let (start, beats) = (tokio::time::Instant::now(), venue.beats.get() + 2);
    while venue.beats.get() < beats || start.elapsed() < WATCHED {
        tokio::time::sleep(PAUSE).await;
        if is_open(venue, site).await {
            return Ok(Some(trial.title.clone()));
        }
    }
    Ok(None)
}

/// Lists the slips that open a site or route.
pub(super) async fn list_open(venue: &Venue, step: usize) -> Result<Vec<String>> {
    let tyk = venue.start_tyk().await?;
    let shared = Manifests {
        around: &venue.around,
        tyk: &tyk,
        name: SHARED,
        setup: Setup::OwnTyk,
        subject: Piece::Class,
        suffix: "",
        listed: &[""],
    };
    for piece in PLATFORM {
        venue.apply(&shared.build(piece)).await?;
    }
    let (mut trials, mut all) = (Vec::new(), 0);
    for (round, mode) in MODES.into_iter().enumerate() {
        let chosen = Vec::from_iter(
            list_trials(&shared, round)
                .into_iter()
                .skip(round * (step / 2))
                .step_by(step),
        );
        let accepted = kubectl::apply(
            venue.cluster,
            mode,
            &Vec::from_iter(chosen.iter().map(|trial| trial.subject.clone())),
        )?;
        all += chosen.len();
        trials.extend(
            chosen
                .into_iter()
                .filter(|trial| accepted.contains(identify(&trial.subject).1)),
        );
    }
    let controls = list_controls(&shared);
    for control in &controls {
        venue.apply(&control.subject).await?;
    }
    let played = stream::iter(trials.iter().chain(&controls))
        .map(|trial| play(venue, trial))
        .buffer_unordered(AT_ONCE);
    let mut open: Vec<String> = tokio::select! {
        titles = played.try_collect::<Vec<_>>() => titles?.into_iter().flatten().collect(),
        Err(error) = venue.move_sentinel(&shared) => return Err(error),
    };
    for Trial { title, .. } in &controls {
        assert!(open.contains(title), "the requests did not find {title} open");
        open.retain(|other| other != title);
    }
    say(format!(
        "protected sites and routes: {all} slips, {} refused, {} open",
        all - trials.len(),
        open.len()
    ));
    Ok(open)
}
