//! Edits routes under traffic. Every request has one key, issued before the first edit for all ids of its route.

use std::{collections::BTreeMap, thread};

use serde_json::json;

use super::{
    corpus::ORIGIN,
    definitions::{KEY, create_key},
    judge::{Judge, Outcome},
    oracle::Kind,
    request::Request,
    scenario::{Scenario, parse_rules},
    stage::Stage,
    tally::Tally,
    translation::Translation,
    wire::Answer,
};

/// Rounds of requests after a reload: enough to reach a backend that has a tenth of the weight.
const ROUNDS: usize = 15;

const PLAIN: &str = "[{matches: [{APP}], TO_A}]";
const WITH_CANARY: &str = "[{matches: [{APP}], TO_A}, {matches: [{APP, CANARY}], TO_B}]";

/// The name of each story, and its rules before the edits and after each of them.
const STORIES: [(&str, [&str; 3]); 6] = [
    (
        "edit-weights",
        [
            "[{matches: [{APP}], backendRefs: [{name: a, port: 80, weight: 100}, {name: b, port: 80, weight: 0, filters: [TRACK]}]}]",
            "[{matches: [{APP}], backendRefs: [{name: a, port: 80, weight: 90}, {name: b, port: 80, weight: 10, filters: [TRACK]}]}]",
            "[{matches: [{APP}], backendRefs: [{name: a, port: 80, weight: 0}, {name: b, port: 80, weight: 100, filters: [TRACK]}]}]",
        ],
    ),
    (
        "edit-method",
        [
            PLAIN,
            "[{matches: [{APP, method: GET}], TO_A}]",
            "[{matches: [{APP, method: GET}, {APP, method: PUT}], TO_A}]",
        ],
    ),
    (
        "edit-header",
        [
            WITH_CANARY,
            "[{matches: [{APP}], TO_A}, {matches: [{APP, headers: [{name: X-Canary, value: '2'}]}], TO_B}]",
            PLAIN,
        ],
    ),
    (
        "edit-canary",
        [
            PLAIN,
            WITH_CANARY,
            "[{matches: [{APP}], TO_A}, {matches: [{APP, CANARY}], TO_B, filters: [TRACK]}]",
        ],
    ),
    (
        "edit-cors",
        [PLAIN, "[{matches: [{APP}], TO_A, filters: [ALLOW_PAGE]}]", PLAIN],
    ),
    ("edit-neighbour", [PLAIN, PLAIN, PLAIN]),
];

fn build_scenarios(phase: usize) -> Vec<Scenario> {
    let build = |(name, rules): &(&str, [&str; 3])| {
        let mut scenario = Scenario::new(name, parse_rules(rules[phase]), Some(&KEY), "alone");
        if (*name, phase) == ("edit-neighbour", 1) {
            scenario.add_route("blue", parse_rules("[{matches: [{APP, NEIGHBOUR}], TO_C}]"));
        }
        scenario
    };
    STORIES.iter().map(build).filter(Scenario::is_wanted).collect()
}

fn list_requests(key: &str) -> [Request; 4] {
    let get = |line| Request::new("edit", line).with_header("Authorization", key);
    [
        get("GET /app/x"),
        get("GET /app/x").with_header("X-Canary", "1"),
        get("GET /app/x").with_header("X-Canary", "2"),
        get("PUT /app/x").with_header("Origin", ORIGIN),
    ]
}

/// The routes between two edits.
struct Phase {
    scenarios: Vec<Scenario>,
    translation: Translation,
}

fn rank(outcome: &Outcome) -> u8 {
    match outcome {
        Outcome::Same => 0,
        Outcome::Refused(_) => 1,
        Outcome::Declared(_) => 2,
        Outcome::Silent(_) => 3,
    }
}

/// Whether a request met the instant of a reload in which Tyk has the new listen paths and the old ids, or the reverse.
fn is_between_tables(answer: &Answer) -> bool {
    answer.status == 500 && answer.body.contains("detect target")
}

pub(super) fn play(stage: &Stage, tally: &mut Tally) {
    let phases = [0, 1, 2].map(build_scenarios).map(|scenarios| Phase {
        translation: stage.translate(&scenarios),
        scenarios,
    });
    let first = &phases[0];
    stage.load(&BTreeMap::new(), &first.translation.documents);
    let mut requests = Vec::new();
    for (story, scenario) in first.scenarios.iter().enumerate() {
        // A route that is refused at first has no id to issue a key for.
        if let Some(reason) = first.translation.find_refusal(scenario, 0, Some(0)) {
            tally.record(scenario, &list_requests("")[0], &Outcome::Refused(reason));
            continue;
        }
        let key = create_key(stage, first.translation.list_ids(&scenario.routes[0]), json!({}));
        requests.extend(list_requests(&key).map(|request| (story, request)));
    }
    for (old, new) in phases.iter().zip(&phases[1..]) {
        // A request counts once for each edit, with its worst outcome.
        let mut worst = vec![Outcome::Same; requests.len()];
        // Requests go one after the other, so only one of them can be between two APIs when the second one goes.
        let mut may_miss_hop = true;
        let mut play_round = |allowed: &[&Phase]| {
            for ((story, request), worst) in requests.iter().zip(&mut worst) {
                let answer = stage.send(&new.scenarios[*story].host(), request);
                let outcomes = allowed.iter().map(
                    |Phase {
                         scenarios,
                         translation,
                     }| {
                        let judge = Judge {
                            mode: stage.mode,
                            translation,
                            scenario: &scenarios[*story],
                        };
                        judge.decide(request, answer.as_ref(), None, None)
                    },
                );
                let outcome = match answer.as_ref().is_some_and(is_between_tables) && allowed.len() > 1 {
                    true => Outcome::Declared(vec![(
                        Kind::Status(500),
                        "met Tyk's switch of its tables".to_owned(),
                    )]),
                    false => outcomes.min_by_key(rank).unwrap(),
                };
                let is_missed = matches!(outcome, Outcome::Silent(_))
                    && allowed.len() > 1
                    && answer.as_ref().is_some_and(|answer| answer.status == 404);
                let outcome = match is_missed && std::mem::take(&mut may_miss_hop) {
                    true => Outcome::Declared(vec![(
                        Kind::Status(404),
                        "was between two APIs at the reload".to_owned(),
                    )]),
                    false => outcome,
                };
                if rank(&outcome) > rank(worst) {
                    *worst = outcome;
                }
            }
        };
        thread::scope(|scope| {
            let edit = scope.spawn(|| stage.load(&old.translation.documents, &new.translation.documents));
            while !edit.is_finished() {
                play_round(&[new, old]);
            }
        });
        (0..ROUNDS).for_each(|_| play_round(&[new]));
        for ((story, request), outcome) in requests.iter().zip(&worst) {
            tally.record(&new.scenarios[*story], request, outcome);
        }
    }
}
