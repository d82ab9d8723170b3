//! The shapes of mirrors, sessions, TLS to backends and GRPCRoutes.

use std::borrow::Cow;

use super::{
    corpus,
    crossing::{Family, play_families},
    definitions::KEY,
    request::Request,
    scenario::{NEIGHBOURS, Scenario},
    stage::Stage,
    tally::Tally,
};

const SESSION: &str = "[{matches: [{APP}], TO_A, filters: [TRACK], sessionPersistence: {sessionName: cart}}]";
const KNOWN_SESSION: &str = "session-known";
const SESSIONS: [(&str, &str); 2] = [("session-new", SESSION), (KNOWN_SESSION, SESSION)];

/// The stand-in runs no script, and speaks no TLS to a backend.
const ON_TYK: [(&str, &str); 4] = [
    (
        "mirror-share",
        "[{matches: [{APP}], TO_A, filters: [TRACK, {type: RequestMirror, requestMirror: {backendRef: {name: b, port: 80}, percent: 50}}]}]",
    ),
    (
        "mirror",
        "[{matches: [{APP}], TO_A, filters: [{type: RequestMirror, requestMirror: {backendRef: {name: b, port: 80}}}]}]",
    ),
    (
        "tls",
        "[{matches: [{APP}], backendRefs: [{name: safe, port: 80}]}]",
    ),
    (
        "tls-split",
        "[{matches: [{APP}], backendRefs: [{name: safe, port: 80}, {name: a, port: 80}]}]",
    ),
];

/// The fields of a GRPCRoute's rule that matches the call `/app/x`.
const CALLS: [(&str, &str); 5] = [
    ("grpc-any", "matches: [{}]"),
    ("grpc-service", "matches: [{method: {service: app}}]"),
    ("grpc-method", "matches: [{method: {method: x}}]"),
    (
        "grpc-header",
        "matches: [{method: {service: app, method: x}, CANARY}]",
    ),
    ("grpc-filter", "matches: [{CANARY}], filters: [TRACK]"),
];

/// Adds the cookie of a session to the requests, if the scenario is about a known session.
pub(super) fn join_session<'a>(
    stage: &Stage,
    scenario: &Scenario,
    requests: &'a [Request],
) -> Cow<'a, [Request]> {
    if !scenario.name.starts_with(KNOWN_SESSION) || requests.is_empty() {
        return requests.into();
    }
    let answer = stage
        .send(&scenario.host(), &Request::new("session", "GET /app"))
        .unwrap();
    let mut cookies = answer.header("set-cookie").unwrap().split(['|', ';']);
    let cookie = cookies.find(|one| one.starts_with("cart=")).unwrap();
    let join = |request: &Request| {
        let mut request = request.clone();
        // A client sends all its cookies in one line.
        match request.headers.iter_mut().find(|(name, _)| *name == "Cookie") {
            Some((_, line)) => *line = format!("{line}; {cookie}"),
            None => request = request.with_header("Cookie", cookie),
        }
        request
    };
    requests.iter().map(join).collect()
}

fn list_calls() -> Vec<Request> {
    let call = |type_: &str| {
        let mut call = corpus::build_duplex_call().with_header("x-canary", "1");
        call.headers[0].1 = format!("application/grpc{type_}");
        call
    };
    ["", "+proto", "+json"].map(call).into()
}

pub(super) fn play(stage: &Stage, tally: &mut Tally) {
    let (is_real, mut families) = (stage.is_real(), Vec::new());
    let requests = || {
        Vec::from_iter(
            corpus::list_requests()
                .into_iter()
                .step_by(if is_real { 1 } else { 4 }),
        )
    };
    for shape in SESSIONS.into_iter().chain(ON_TYK.into_iter().filter(|_| is_real)) {
        families.extend(Family::new(shape, None, &NEIGHBOURS[..2], requests()));
        if shape.0 != KNOWN_SESSION {
            families.extend(Family::new(shape, Some(&KEY), &NEIGHBOURS[..1], Vec::new()));
        }
    }
    for (name, fields) in CALLS.into_iter().filter(|_| is_real) {
        let rules = format!("[{{{fields}, backendRefs: [{{name: calls, port: 80}}]}}]");
        families
            .extend(Family::new((name, &rules), None, &NEIGHBOURS[..1], list_calls()).map(Family::into_grpc));
    }
    if !is_real {
        tally.record_skipped(
            "the stand-in has no scripts, TLS to backends or streams",
            ON_TYK.len() + CALLS.len(),
        );
    }
    play_families(stage, families, tally);
}
