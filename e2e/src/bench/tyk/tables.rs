//! Formats the figures as Markdown tables. Pure.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::changes::ChangeCosts;
use super::fleet::{Fill, Peaks};
use super::installation::Reloads;
use super::measure::{Burst, Edits, Growth, Served};
use super::peer::Peer;

const PEER_COLUMNS: &str = "Envoy Gateway, 50 requests/s (default) | Envoy Gateway, limit raised";

/// Formats one figure of both runs of the peer.
fn format_peer(theirs: Option<&Peer>, shown: impl Fn(&Burst) -> String) -> String {
    theirs.map_or("– | –".to_owned(), |peer| {
        format!("{} | {}", shown(&peer.default), shown(&peer.raised))
    })
}

pub(super) fn format_race(ours: &Burst, theirs: Option<&Peer>) -> String {
    let mut text = format!(
        "| {} routes at once on one Gateway | Routewright | {PEER_COLUMNS} | raised ÷ Routewright |\n|---|---|---|---|---|\n",
        ours.routes
    );
    let mut row = |what: &str, unit: &str, value: &dyn Fn(&Burst) -> f64| {
        let digits = if unit == " s" { 2 } else { 0 };
        let shown = |b: &Burst| format!("{:.digits$}{unit}", value(b));
        let ratio = theirs.filter(|_| value(ours) > 0.0);
        let ratio = ratio.map_or("–".to_owned(), |peer| {
            format!("{:.1}", value(&peer.raised) / value(ours))
        });
        let _ = writeln!(
            text,
            "| {what} | {} | {} | {ratio} |",
            shown(ours),
            format_peer(theirs, shown)
        );
    };
    let count = |n: usize| f64::from(u32::try_from(n).unwrap_or(u32::MAX));
    row("all POSTs", " s", &|b| b.create_seconds);
    row("last POST to the right count (goal ≤ 2 s)", " s", &|b| {
        b.attached_seconds
    });
    row("last POST to the last write (goal ≤ 7 s)", " s", &|b| {
        b.last_status_seconds
    });
    row("status writes of the Gateway (goal ≤ 20)", "", &|b| {
        count(b.gateway_status_writes)
    });
    row("status writes of routes (goal: 1 each)", "", &|b| {
        count(b.route_status_writes)
    });
    row("other writes", "", &|b| count(b.other_writes));
    row("writes of a restart (goal 0)", "", &|b| count(b.restart_writes));
    row("CPU time", " s", &|b| b.cpu_seconds);
    row("resident memory", " MiB", &|b| b.rss_mib);
    row("its peak", " MiB", &|b| b.peak_rss_mib);
    row("all DELETEs", " s", &|b| b.deletion.delete_seconds);
    row("last DELETE to a count of 0", " s", &|b| {
        b.deletion.detached_seconds
    });
    row("last DELETE to the last route gone (goal ≤ 4 s)", " s", &|b| {
        b.deletion.gone_seconds
    });
    let (creating, deleting) = ours.reloads.unwrap_or_default();
    for (what, reloads) in [("create (goal ≤ 2)", creating), ("delete", deleting)] {
        let _ = writeln!(
            text,
            "| reloads of Tyk to {what} | {} | – | – | – |",
            format_reloads(reloads)
        );
    }
    text + &format_totals(ours, theirs)
}

/// Formats the times from the first request. A busy API server can move time between the user's requests and the
/// controller's, but cannot hide it from these sums.
fn format_totals(ours: &Burst, theirs: Option<&Peer>) -> String {
    let Some(raw) = ours.raw else {
        return String::new();
    };
    let row = |what: &str, raw: f64, total: fn(&Burst) -> f64| {
        let peer = format_peer(theirs, |theirs| format!("{:.2} s", total(theirs)));
        let ours = total(ours);
        format!(
            "| {what} | {ours:.2} s | {raw:.2} s | {:.2} | {peer} |\n",
            ours / raw
        )
    };
    [
        format!("\n| in total | Routewright | its writes without it | ratio | {PEER_COLUMNS} |\n|---|---|---|---|---|---|\n"),
        row("first POST to the last write", raw.creation_seconds, |b| b.create_seconds + b.last_status_seconds),
        row("first DELETE to the last route gone", raw.deletion_seconds, |b| b.deletion.delete_seconds + b.deletion.gone_seconds),
    ]
    .concat()
}

fn format_reloads(reloads: Reloads) -> String {
    format!("{:.0} in {:.2} s", reloads.count, reloads.seconds)
}

pub(super) fn format_edits(edits: &Edits) -> String {
    let list = |requests: &BTreeMap<String, usize>| {
        let all: Vec<String> = requests.iter().map(|(k, n)| format!("{n} × {k}")).collect();
        if all.is_empty() {
            "none".to_owned()
        } else {
            all.join(", ")
        }
    };
    format!(
        "| {} routes, {} edits in a minute | Routewright |\n|---|---|\n\
         | last POST to the right count | {:.2} s |\n| CPU while edited (goal ≤ 0.10 cores) | {:.3} cores |\n\
         | resident memory (goal ≤ 70 MiB) | {:.0} MiB, peak {:.0} MiB |\n| requests for the edits | {} |\n\
         | CPU in the idle minute after it | {:.2} s |\n| requests in it | {} |\n",
        edits.routes,
        edits.edits,
        edits.attached_seconds,
        edits.cpu_cores,
        edits.rss_mib,
        edits.peak_rss_mib,
        list(&edits.requests),
        edits.idle_cpu_seconds,
        list(&edits.idle_requests)
    )
}

pub(super) fn format_growth(all: &[Growth]) -> String {
    let mut text = "| routes | extensions | all POSTs | last POST to the last write | reloads | CPU time | memory, peak | \
                    one edit | its reloads | idle requests | last DELETE to the last route gone | reloads | \
                    peak with the deletion |\n"
        .to_owned();
    let _ = writeln!(text, "{}|", "|---".repeat(13));
    for one in all {
        let (burst, (creating, deleting)) = (&one.burst, one.burst.reloads.unwrap_or_default());
        let cells = [
            burst.routes.to_string(),
            if one.has_extensions { "all" } else { "none" }.to_owned(),
            format!("{:.2} s", burst.create_seconds),
            format!("{:.2} s", burst.last_status_seconds),
            format_reloads(creating),
            format!("{:.2} s", burst.cpu_seconds),
            format!("{:.0} MiB, {:.0} MiB", burst.rss_mib, burst.peak_rss_mib),
            format!("{:.2} s", one.edit_seconds),
            format_reloads(one.edit_reloads),
            one.idle_requests.to_string(),
            format!("{:.2} s", burst.deletion.gone_seconds),
            format_reloads(deleting),
            format!("{:.0} MiB", one.final_peak_mib),
        ];
        let _ = writeln!(text, "| {} |", cells.join(" | "));
    }
    text
}

pub(super) fn format_served(all: &[Served]) -> String {
    let mut text = "| new routes on Tyk Gateway | all POSTs | first POST to the first route served | to the last route served | \
                    Tyk's reloads | their share |\n|---|---|---|---|---|---|\n"
        .to_owned();
    for one in all {
        let _ = writeln!(
            text,
            "| {} | {:.2} s | {:.2} s | {:.2} s | {} | {:.0} % |",
            one.routes,
            one.create_seconds,
            one.first_seconds,
            one.last_seconds,
            format_reloads(one.reloads),
            100.0 * one.reloads.seconds / one.last_seconds
        );
    }
    text
}

pub(super) fn format_changes(all: &[ChangeCosts]) -> String {
    let mut text = "| routes on Tyk Gateway | POST to the first answer, median | Tyk's reload in it | slowest | Tyk's reload in it | \
                    a reload of hand-written APIs | edits | requests meanwhile | failed |\n|---|---|---|---|---|---|---|---|---|\n"
        .to_owned();
    for one in all {
        let times = &one.first_answers;
        let [median, slowest] = [times.get(times.len() / 2), times.last()].map(|found| {
            let (total, reload) = found.copied().unwrap_or_default();
            format!("{total:.2} s | {reload:.2} s")
        });
        let _ = writeln!(
            text,
            "| {} | {median} | {slowest} | {:.2} s | {} | {} | {} |",
            one.routes, one.reload_by_hand, one.edits, one.requests, one.failures
        );
    }
    text
}

pub(super) fn format_peaks(few: Peaks, many: Peaks) -> String {
    let row = |what: &str, few: f64, many: f64| {
        format!("| {what} | {few:.1} MiB | {many:.1} MiB | {:.2} |\n", many / few)
    };
    format!(
        "| peak memory, {} routes | {} Pod | {} Pods | ratio |\n|---|---|---|---|\n{}{}",
        few.routes,
        few.replicas,
        many.replicas,
        row("after the creation", few.creation, many.creation),
        row("after a rollout", few.rollout, many.rollout)
    )
}

pub(super) fn format_fill(fill: &Fill) -> String {
    let Fill {
        routes,
        gateway,
        operator,
        raw,
    } = fill;
    format!(
        "| a new Pod of | routes | operator | raw calls | ratio |\n|---|---|---|---|---|\n\
         | {gateway} | {routes} | {operator:.1} s | {raw:.1} s | {:.2} |\n",
        operator / raw
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::tyk::raw::RawWrites;

    #[test]
    fn a_ratio_is_theirs_over_ours_and_none_without_them() {
        let ours = Burst {
            attached_seconds: 0.5,
            ..Burst::default()
        };
        let [default, raised] = [16.5, 2.0].map(|attached_seconds| Burst {
            attached_seconds,
            ..Burst::default()
        });
        let theirs = Peer { default, raised };
        let text = format_race(&ours, Some(&theirs));
        assert!(text.contains("| 0.50 s | 16.50 s | 2.00 s | 4.0 |"), "{text}");
        let text = format_race(&ours, None);
        assert!(text.contains("| 0.50 s | – | – | – |"), "{text}");
    }

    #[test]
    fn a_total_includes_the_requests_of_the_user_and_is_divided_by_the_raw_writes() {
        let mut ours = Burst::default();
        (ours.create_seconds, ours.last_status_seconds) = (4.0, 2.0);
        (ours.deletion.delete_seconds, ours.deletion.gone_seconds) = (2.0, 1.0);
        ours.raw = Some(RawWrites {
            creation_seconds: 5.0,
            deletion_seconds: 2.0,
        });
        let text = format_race(&ours, None);
        assert!(text.contains("write | 6.00 s | 5.00 s | 1.20 | – |"), "{text}");
        assert!(text.contains("gone | 3.00 s | 2.00 s | 1.50 | – |"), "{text}");
    }
}
