//! Plans the APIs on the hop port that carry the copies of a mirrored request: those of a route, and those that the routes of a
//! Gateway share. Used with extensions only.

use std::fmt::Write as _;

use crate::{
    model::route::{backend::Resolved, weights},
    objects::{
        Key,
        route::{Mirror, Rule},
    },
    translate::identity_of,
    verdict::{
        Target,
        ranked::{Leaf, Mirroring, Transport},
    },
};

/// The longest time in milliseconds that a client waits for one mirror. A copy is lost if it has not reached the relay by then.
const CLIENT_WAIT: u32 = 50;
/// The milliseconds that a mirror has for its answer. Tyk ends a script after five seconds.
const MIRROR_WAIT: u32 = 4_000;
/// An estimate of the bytes that a mirror adds to a route's documents.
pub(in crate::model) const MIRROR_BYTES: usize = 2_000;

/// The longest period of a sample. Tyk expands the weights of a load balancer to a list.
const MAX_PERIOD: u32 = 1_000;

const DETACH: &str = "mirror-detach";
const RELAY: &str = "mirror-relay";
const DECODER: &str = "mirror-decoder";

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

/// Returns the last word in the key of the hop behind the source, for the hop of a backend or of all backends.
pub(in crate::model) fn name_original(backend: Option<usize>) -> String {
    backend.map_or_else(
        || "mirror-sample".to_owned(),
        |index| format!("mirror-original-{index}"),
    )
}

/// Lists the last words in the keys of the APIs that may carry a rule's copies. In format 5, a rule has its own relay.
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

/// Returns the protocol in which a request passes the source on its way to a hop with this transport.
pub(in crate::model) fn find_source_transport(of_hop: Transport) -> Transport {
    if of_hop == Transport::H2c {
        Transport::H2c
    } else {
        Transport::Http
    }
}

/// Plans the hop of each mirror of a rule.
pub(in crate::model) fn plan_sinks(mirrors: &[LiveMirror]) -> impl Iterator<Item = MirrorHop> {
    mirrors.iter().map(|mirror| MirrorHop {
        word: name_sink(mirror.position),
        targets: mirror.targets.clone(),
        leaf: Leaf {
            transport: mirror.transport,
            ..plan_step(Some(MIRROR_WAIT), Mirroring::Sink)
        },
    })
}

fn plan_step(timeout: Option<u32>, step: Mirroring) -> Leaf {
    Leaf {
        keeps_path: true,
        timeout,
        mirroring: Some(step),
        ..Leaf::default()
    }
}

/// The APIs on one hop port that the mirrors of a Gateway share.
#[derive(Clone, Copy)]
pub(in crate::model) struct SharedSteps<'a> {
    pub(in crate::model) gateway: &'a Key,
    pub(in crate::model) port: u16,
}

impl SharedSteps<'_> {
    /// Returns the key of a step. With another hop port it is another API, so a paused route keeps its own.
    pub(in crate::model) fn name(&self, word: &str) -> String {
        format!("{word} :{}", self.port)
    }

    /// Returns the path of a step. A step leads only to paths of the hop port that its caller names, so this one is no secret,
    /// and outlasts a new credential.
    pub(in crate::model) fn locate(&self, word: &str) -> String {
        let owner = self.gateway.to_shared_owner();
        format!("/{}", identity_of(&owner, self.gateway, None, &self.name(word)))
    }

    fn name_source(transport: Transport) -> &'static str {
        if transport == Transport::H2c {
            "mirror-source-h2c"
        } else {
            "mirror-source"
        }
    }

    /// Returns the path on which a request passes the source, and then reaches the hop at `original`. `locate` gives the path
    /// for a word of the rule. The source gets one request in `period`.
    pub(in crate::model) fn locate_source(
        &self,
        transport: Transport,
        original: &str,
        mirrors: &[LiveMirror],
        period: u32,
        locate: impl Fn(&str) -> String,
    ) -> String {
        let mut path = self.locate(Self::name_source(transport)) + original;
        for mirror in mirrors {
            let (sink, (part, whole)) = (locate(&name_sink(mirror.position)), mirror.share);
            let _ = write!(
                path,
                "_{}.{}.{whole}",
                sink.trim_start_matches('/'),
                part * period
            );
        }
        path
    }

    fn build_targets(&self, path: &str) -> Vec<Target> {
        weights::targets(&[(1, vec![Some(format!("127.0.0.1:{}{path}", self.port))])])
    }

    pub(in crate::model) fn plan_source(&self, transport: Transport) -> MirrorHop {
        let step = Mirroring::Source {
            relay: format!("http://127.0.0.1:{}{}", self.port, self.locate(DETACH)),
            decoder: self.locate(DECODER),
        };
        MirrorHop {
            word: Self::name_source(transport).to_owned(),
            targets: self.build_targets(""),
            leaf: Leaf {
                transport,
                ..plan_step(None, step)
            },
        }
    }

    /// Plans the steps between the sources and the sinks.
    pub(in crate::model) fn plan_carriers(&self) -> [MirrorHop; 3] {
        [
            (
                DETACH,
                self.build_targets(&self.locate(RELAY)),
                plan_step(Some(CLIENT_WAIT), Mirroring::Detach),
            ),
            (RELAY, Vec::new(), plan_step(None, Mirroring::Relay(self.port))),
            (
                DECODER,
                self.build_targets(""),
                plan_step(None, Mirroring::Decoder),
            ),
        ]
        .map(|(word, targets, leaf)| MirrorHop {
            word: word.to_owned(),
            targets,
            leaf,
        })
    }
}
