//! Listeners on ports of their own: the backend learns the protocol, and the routes of common tools work in full.

use std::collections::BTreeMap;

use serde_json::json;

use super::{
    crossing::{Family, play_families},
    definitions::{KEY, create_key},
    judge::Outcome,
    oracle::{Case, select},
    request::{Exchange, FORM, Request},
    scenario::{NEIGHBOURS, SHAPES, Scenario, parse_rules},
    stage::Stage,
    tally::Tally,
};

const CHALLENGE: &str = "/.well-known/acme-challenge/Qm9_x-7";

fn list_protocol_requests() -> Vec<Request> {
    let mut requests = Vec::new();
    for (listener, other) in [("http", "https"), ("https", "http")] {
        let new = |line| Request::new("forwarded protocol", line).with_listener(listener);
        requests.extend([
            new("GET /app/x"),
            new("GET /app/x")
                .with_header("X-Canary", "1")
                .with_header("X-Forwarded-Proto", other),
            new("POST /app/x")
                .with_header("x-forwarded-proto", other)
                .with_header("X-Forwarded-Proto", other),
            new("GET /app/x")
                .with_header("X-Neighbour", "1")
                .with_header("X-Forwarded-Proto", other),
        ]);
    }
    requests
}

/// Builds the routes of one host from pairs of a listener's name and rules.
fn build_story(name: &str, routes: &[(&str, &str)]) -> Scenario {
    let mut scenario = Scenario::new(name, json!([]), None, "alone");
    scenario.routes.clear();
    for (listener, rules) in routes {
        scenario.add_route("red", parse_rules(rules))["parentRefs"][0]["sectionName"] = json!(listener);
    }
    scenario
}

/// cert-manager answers the first challenge of a site that has no certificate yet, and that redirects to HTTPS.
fn build_solver_story(stage: &Stage) -> (Scenario, Vec<Request>) {
    let redirect =
        "[{filters: [{type: RequestRedirect, requestRedirect: {scheme: https, statusCode: 301}}]}]";
    let solver = format!("[{{matches: [{{path: {{type: Exact, value: {CHALLENGE}}}}}], TO_B}}]");
    let scenario = build_story(
        "solver",
        &[("http", redirect), ("pending", "[{TO_A}]"), ("http", &solver)],
    );
    let (challenge, longer) = (format!("GET {CHALLENGE}"), format!("GET {CHALLENGE}8"));
    let mut lines = vec![challenge.as_str(), &longer, "GET /", "GET /cart/"];
    // An exact redirect needs JavaScript, which the stand-in lacks.
    if stage.is_real() {
        lines.extend(["GET /login?next=%2Fcart&a", "GET /a%20b/c%2Fd/50%25"]);
    }
    let requests = lines
        .iter()
        .map(|line| Request::new("cert-manager", line).with_listener("http"));
    (scenario, requests.collect())
}

/// Harbor sends four prefixes with a final slash to its core, and the rest to its portal.
fn build_registry_story() -> (Scenario, Vec<Request>) {
    let matches = ["/api/", "/service/", "/v2/", "/c/"].map(|prefix| json!({"path": {"value": prefix}}));
    let rules = format!("[{{matches: {}, TO_A}}, {{TO_B}}]", json!(matches));
    let new = |line| Request::new("Harbor", line).with_listener("https");
    let requests = vec![
        new("GET /"),
        new("GET /config.json"),
        new("GET /common.4f2e.js"),
        new("GET /api-docs"),
        new("GET /v2/"),
        new("HEAD /v2/team/app/blobs/sha256:0a1b"),
        new("GET /service/token?scope=repository%3Ateam%2Fapp%3Apull&service=registry"),
        new("GET /api/v2.0/projects/team/repositories/group%252Fapp"),
        new("POST /c/login").with_body(FORM, "principal=ann&password=a%26b"),
        new("PATCH /v2/team/app/blobs/uploads/7?_state=a%3D%3D")
            .with_body("application/octet-stream", [0x8b; 100_000])
            .with_exchange(Exchange::Chunked),
    ];
    (build_story("registry", &[("https", &rules)]), requests)
}

/// Keycloak lives below `/auth/`, and builds its URLs from the forwarded protocol.
fn build_identity_story() -> (Scenario, Vec<Request>) {
    let new = |line| Request::new("Keycloak", line).with_listener("https");
    let requests = vec![
        new("GET /auth"),
        new("GET /auth/"),
        new("GET /authors"),
        new("GET /auth/admin/").with_header("X-Forwarded-Proto", "http"),
        new(
            "GET /auth/realms/my%20team/protocol/openid-connect/auth?state=1&redirect_uri=https%3A%2F%2Fpage.test%2F",
        ),
        new("POST /auth/realms/team/protocol/openid-connect/token")
            .with_body(FORM, "grant_type=password&a=%2B"),
        new("GET /auth/").with_listener("http"),
    ];
    (
        build_story(
            "identity",
            &[("https", "[{matches: [{path: {value: /auth/}}], TO_A}]")],
        ),
        requests,
    )
}

/// A route with a definition, on both listeners.
fn build_keyed_story() -> (Scenario, Vec<Request>) {
    let scenario = Scenario::new(
        "keyed",
        parse_rules("[{matches: [{APP}], TO_A}]"),
        Some(&KEY),
        "header",
    );
    (scenario, list_protocol_requests())
}

/// Neither a refusal nor a declared limit excuses a difference in a story.
fn play_stories(stage: &Stage, tally: &mut Tally) {
    let mut stories = vec![
        build_solver_story(stage),
        build_registry_story(),
        build_identity_story(),
        build_keyed_story(),
    ];
    stories.retain(|(scenario, _)| scenario.is_wanted());
    let translation = stage.translate(stories.iter().map(|(scenario, _)| scenario));
    stage.load(&BTreeMap::new(), &translation.documents);
    for (scenario, requests) in stories {
        let (host, ids) = (&scenario.host(), translation.list_ids(&scenario.routes[0]));
        let key = scenario.definition.map(|_| create_key(stage, ids, json!({})));
        for mut request in requests {
            request
                .headers
                .extend(key.clone().map(|key| ("Authorization", key)));
            let selection = select(&scenario.routes, &request, &request.method);
            let case = Case {
                host,
                request: &request,
                selection,
                direct: None,
            };
            let differences = case.list_differences(stage.send(host, &request).as_ref());
            let outcome = if differences.is_empty() {
                Outcome::Same
            } else {
                Outcome::Silent(differences)
            };
            tally.record(&scenario, &request, &outcome);
        }
    }
}

pub(super) fn play(stage: &Stage, tally: &mut Tally) {
    play_stories(stage, tally);
    let shapes = SHAPES
        .into_iter()
        .filter(|(name, _)| !name.starts_with("redirect"));
    let shapes = shapes.step_by(if stage.is_real() { 1 } else { 2 });
    let families =
        shapes.filter_map(|shape| Family::new(shape, None, &NEIGHBOURS[..2], list_protocol_requests()));
    play_families(stage, families.collect(), tally);
}
