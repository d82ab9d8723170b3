//! Plans the APIs on the hop port that carry the copies of a mirrored request. Used with extensions only.

use crate::{
    model::route::{backend::Resolved, weights},
    objects::route::{Mirror, Rule},
    verdict::{
        Target,
        ranked::{Leaf, Mirroring, Transport},
    },
};

/// The longest time in milliseconds that a client waits for one mirror. A copy is lost if it has not reached the relay by then.
const CLIENT_WAIT: u32 = 50;
/// The milliseconds that a mirror has for its answer. Tyk ends a script after five seconds.
const MIRROR_WAIT: u32 = 4_000;
/// An estimate of the bytes that a script adds to a document.
pub(in crate::model) const SCRIPT_BYTES: usize = 2_000;

/// Ends the key of the hop that runs the script for a sample of the requests.
pub(in crate::model) const SAMPLE: &str = "mirror-sample";
/// The longest period of a sample. Tyk expands the weights of a load balancer to a list.
const MAX_PERIOD: u32 = 1_000;

const DETACH: &str = "mirror-detach";
const RELAY: &str = "mirror-relay";

/// A mirror that gets copies.
#[derive(Clone, Debug)]
pub(in crate::model) struct LiveMirror {
    /// Its position among the mirrors of its rule.
    position: usize,
    share: (u32, u32),
    pub(in crate::model) targets: Vec<Target>,
    transport: Transport,
}

/// One API on the hop port.
pub(in crate::model) struct MirrorHop {
    /// Ends the API's key.
    pub(in crate::model) word: String,
    pub(in crate::model) targets: Vec<Target>,
    pub(in crate::model) leaf: Leaf,
}

fn name_sink(position: usize) -> String {
    format!("mirror-{position}")
}

/// Lists the last words in the keys of all APIs that the mirrors of a rule may have.
pub(in crate::model) fn list_words(rule: &Rule) -> Vec<String> {
    let count = rule.filters.mirrors.len();
    let shared = [DETACH, RELAY]
        .into_iter()
        .filter(|_| count > 0)
        .map(str::to_owned);
    shared.chain((0..count).map(name_sink)).collect()
}

/// Lists the mirrors of a rule that have a share and an address. Gateway API drops an invalid mirror, and serves the rule.
pub(in crate::model) fn list_live(
    rule: &Rule,
    resolved: &[Resolved],
    find_transport: impl Fn(&Mirror) -> Option<Transport>,
) -> Vec<LiveMirror> {
    let all = rule
        .filters
        .mirrors
        .iter()
        .zip(resolved.iter().skip(rule.backends.len()));
    let live = all.enumerate().map(|(position, (mirror, found))| LiveMirror {
        position,
        share: mirror.share,
        targets: weights::targets_of([(&mirror.backend, found)]),
        transport: find_transport(mirror).unwrap_or_default(),
    });
    live.filter(|one| one.share.0 > 0 && one.targets.iter().any(Target::has_endpoints))
        .collect()
}

/// Returns the largest `n` for which every `n`-th request suffices for each mirror's share. The script costs Tyk about ten times
/// as much as a plain request, even if it copies nothing.
pub(in crate::model) fn find_period(mirrors: &[LiveMirror]) -> u32 {
    let periods = mirrors
        .iter()
        .filter_map(|one| one.share.1.checked_div(one.share.0));
    periods.min().unwrap_or(1).clamp(1, MAX_PERIOD)
}

/// Returns the setting for the hops that send the copies, and the APIs that carry them. `locate` gives the path for a word.
/// The script gets one request in `period`.
pub(in crate::model) fn plan_hops(
    mirrors: &[LiveMirror],
    period: u32,
    port: u16,
    locate: impl Fn(&str) -> String,
) -> (Option<Mirroring>, Vec<MirrorHop>) {
    if mirrors.is_empty() {
        return (None, Vec::new());
    }
    let address = |word: &str| format!("127.0.0.1:{port}{}", locate(word));
    let leaf = |timeout: Option<u32>, mirroring: Option<Mirroring>| Leaf {
        keeps_path: true,
        timeout,
        mirroring,
        ..Leaf::default()
    };
    let detach = MirrorHop {
        word: DETACH.to_owned(),
        targets: weights::targets(&[(1, vec![Some(address(RELAY))])]),
        leaf: leaf(Some(CLIENT_WAIT), None),
    };
    let relay = MirrorHop {
        word: RELAY.to_owned(),
        targets: Vec::new(),
        leaf: leaf(None, Some(Mirroring::Relay(port))),
    };
    let sink = |mirror: &LiveMirror| MirrorHop {
        word: name_sink(mirror.position),
        targets: mirror.targets.clone(),
        leaf: Leaf {
            transport: mirror.transport,
            ..leaf(Some(MIRROR_WAIT), Some(Mirroring::Sink))
        },
    };
    let entry = |mirror: &LiveMirror| {
        let (part, whole) = mirror.share;
        (locate(&name_sink(mirror.position)), (part * period, whole))
    };
    let source = Mirroring::Source {
        relay: format!("http://{}", address(DETACH)),
        sinks: mirrors.iter().map(entry).collect(),
    };
    let hops = [detach, relay].into_iter().chain(mirrors.iter().map(sink));
    (Some(source), hops.collect())
}
