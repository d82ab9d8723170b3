//! Crosses shapes, neighbours, definitions and requests. Every scenario has its own host in one gateway.

use std::collections::BTreeMap;

use super::{
    corpus,
    definitions::{CORPUS, Definition, KEY, OTHERS, Player, Step},
    judge::{Judge, Outcome},
    protocols,
    request::Request,
    scenario::{NEIGHBOURS, SHAPES, Scenario, find_prefix, parse_rules},
    stage::{Mode, Stage},
    tally::Tally,
    translation::Translation,
};

/// The shapes that get every definition. The stand-in gets the first three.
const WITH_DEFINITIONS: [&str; 10] = [
    "plain",
    "header",
    "method-only",
    "root",
    "prefix-rewrite",
    "host-rewrite",
    "cors",
    "split",
    "rate",
    "websocket",
];

/// One shape with one definition: alone, and then with each neighbour.
pub(super) struct Family {
    prefix: &'static str,
    scenarios: Vec<Scenario>,
    /// Empty with a definition, whose script has the requests.
    requests: Vec<Request>,
}

impl Family {
    /// Returns `None` if `TRANSPARENCY_ONLY` selects no scenario of the family.
    pub(super) fn new(
        (shape, rules): (&str, &str),
        definition: Option<&'static Definition>,
        neighbours: &[&str],
        requests: Vec<Request>,
    ) -> Option<Self> {
        let rules = parse_rules(rules);
        let mut all = neighbours
            .iter()
            .map(|name| Scenario::new(shape, rules.clone(), definition, name));
        let mut scenarios = Vec::from_iter(all.next());
        scenarios.extend(all.filter(Scenario::is_wanted));
        let prefix = find_prefix(shape);
        scenarios.iter().any(Scenario::is_wanted).then_some(Self {
            prefix,
            scenarios,
            requests,
        })
    }

    /// Makes the routes GRPCRoutes.
    pub(super) fn into_grpc(mut self) -> Self {
        let routes = self
            .scenarios
            .iter_mut()
            .flat_map(|scenario| &mut scenario.routes);
        routes.for_each(|route| route["kind"] = "GRPCRoute".into());
        self
    }

    fn definition(&self) -> Option<&'static Definition> {
        self.scenarios[0].definition
    }

    /// Returns the label of the API that has the family's definition without a route.
    fn name_direct_api(&self) -> Option<String> {
        Some(format!(
            "direct-{}-{}",
            self.definition()?.name,
            self.prefix.len()
        ))
    }

    fn play_script(&self, stage: &Stage, label: &str, ids: &[String]) -> Vec<Step> {
        let Some(definition) = self.definition() else {
            return Vec::new();
        };
        let (topic, prefix, steps) = (definition.name, self.prefix, Vec::new());
        let mut player = Player {
            stage,
            topic,
            label,
            prefix,
            ids,
            steps,
        };
        (definition.script)(&mut player);
        player.steps
    }
}

fn list_families(stage: &Stage, tally: &mut Tally) -> Vec<Family> {
    let mut families = Vec::new();
    let is_real = stage.is_real();
    let with_definitions = &WITH_DEFINITIONS[..if is_real { WITH_DEFINITIONS.len() } else { 3 }];
    for (number, shape @ (name, _)) in SHAPES.into_iter().enumerate() {
        let mut requests = corpus::list_requests();
        // A port that declares WebSockets asks for the offers of other upgrades too.
        requests.retain(|one| name != "websocket" || one.header("upgrade") != Some("TLS/1.2"));
        // CI has seconds for the stand-in, so most shapes get a part of the corpus there, and each another part.
        if !is_real && name != "plain" {
            requests = requests.into_iter().skip(number % 4).step_by(4).collect();
        }
        if is_real && ["plain", "header"].contains(&name) {
            requests.push(corpus::build_large_form());
        }
        let neighbours = if name == "plain" {
            &NEIGHBOURS
        } else {
            &NEIGHBOURS[..2]
        };
        families.extend(Family::new(
            shape,
            None,
            if is_real { &NEIGHBOURS } else { neighbours },
            requests,
        ));
        if is_real && ["plain", "header", "prefix-rewrite", "rate"].contains(&name) {
            families.extend(Family::new(shape, Some(&CORPUS), &NEIGHBOURS[..2], Vec::new()));
        }
        // Gateway API does not say how a CORS filter combines with a definition's CORS.
        let fits =
            |one: &&Definition| with_definitions.contains(&name) && (name, one.name) != ("cors", "cors");
        for definition in OTHERS.iter().chain([&KEY]).filter(fits) {
            let neighbours = if is_real { neighbours } else { &NEIGHBOURS[..2] };
            families.extend(Family::new(shape, Some(definition), neighbours, Vec::new()));
        }
    }
    for (name, filters) in [("h2c", ""), ("h2c-host-rewrite", "NEW_HOST")] {
        let backend = format!("{{name: rpc, port: {}}}", stage.rpc_port);
        let rules = format!("[{{matches: [{{APP}}], filters: [{filters}], backendRefs: [{backend}]}}]");
        if is_real {
            let requests = vec![corpus::build_duplex_call()];
            families.extend(Family::new((name, &rules), None, &NEIGHBOURS[..2], requests));
        } else {
            tally.record_skipped("the stand-in has no bidirectional streams", 2);
        }
    }
    families
}

pub(super) fn play(stage: &Stage, tally: &mut Tally) {
    let families = list_families(stage, tally);
    play_families(stage, families, tally);
}

/// Loads each definition into Tyk directly, and plays its script. Returns the steps by the API's label.
fn play_directly(stage: &Stage, families: &[Family]) -> BTreeMap<String, Vec<Step>> {
    let labelled = families
        .iter()
        .filter_map(|family| Some((family.name_direct_api()?, family)));
    let labelled: BTreeMap<String, &Family> = labelled.collect();
    let mut documents = BTreeMap::new();
    for (label, family) in &labelled {
        let definition = family.definition().unwrap();
        definition.write_policy(stage, label, std::slice::from_ref(label));
        documents.insert(
            label.clone(),
            definition.build_direct_api(label, family.prefix, &stage.backend),
        );
    }
    stage.load(&BTreeMap::new(), &documents);
    let play = |(label, family): (&String, &&Family)| {
        (
            label.clone(),
            family.play_script(stage, label, std::slice::from_ref(label)),
        )
    };
    labelled.iter().map(play).collect()
}

fn find_broken_step(steps: &[Step]) -> Option<&Step> {
    steps.iter().find(|step| {
        let status = step.answer.as_ref().map(|answer| answer.status);
        status.is_none() || step.status.is_some_and(|wanted| Some(wanted) != status)
    })
}

pub(super) fn play_families(stage: &Stage, mut families: Vec<Family>, tally: &mut Tally) {
    let direct = play_directly(stage, &families);
    let find_direct = |family: &Family| family.name_direct_api().map_or(&[][..], |label| &direct[&label]);
    families.retain(|family| {
        let steps = find_direct(family);
        let Some(Step {
            request,
            answer,
            status,
        }) = find_broken_step(steps)
        else {
            return true;
        };
        let name = family.definition().unwrap().name;
        assert!(
            !stage.is_real(),
            "{name}, loaded directly: {request} must get {status:?}: {answer:?}"
        );
        let what = format!("the stand-in cannot play the definition {name}");
        tally.record_skipped(&what, steps.len() * family.scenarios.len());
        false
    });
    let scenarios = || families.iter().flat_map(|family| &family.scenarios);
    let translation = stage.translate(scenarios());
    for scenario in scenarios() {
        match scenario.definition {
            Some(definition) => {
                definition.write_policy(stage, &scenario.label, translation.list_ids(&scenario.routes[0]));
            }
            // Otherwise an operator that refuses everything would pass.
            None if matches!(stage.mode, Mode::Full | Mode::OwnPorts) => {
                assert_eq!(
                    translation.find_refusal(scenario, 0, Some(0)),
                    None,
                    "{}",
                    scenario.name
                );
            }
            None => {}
        }
    }
    for policy in &translation.policies {
        stage.post("/tyk/policies", policy);
    }
    stage.load(&BTreeMap::new(), &translation.documents);
    for family in &families {
        play_family(stage, &translation, family, find_direct(family), tally);
    }
}

/// Whether a scenario gets the request at this index. The last three neighbours take turns, except for the shape `plain`.
fn is_in_turn(scenario: &Scenario, index: usize) -> bool {
    let turn = NEIGHBOURS[2..]
        .iter()
        .position(|name| scenario.name.ends_with(name));
    scenario.name.starts_with("plain/") || turn.is_none_or(|turn| index % 3 == turn)
}

fn play_family(
    stage: &Stage,
    translation: &Translation,
    family: &Family,
    direct: &[Step],
    tally: &mut Tally,
) {
    let mut alone: Vec<Outcome> = Vec::new();
    for (position, scenario) in family.scenarios.iter().enumerate() {
        let judge = Judge {
            mode: stage.mode,
            translation,
            scenario,
        };
        let mut outcomes = Vec::new();
        let requests = protocols::join_session(stage, scenario, &family.requests);
        let requests = requests.iter().enumerate();
        for (index, request) in requests.filter(|(index, _)| is_in_turn(scenario, *index)) {
            let outcome = judge.find_plain_refusal(request).unwrap_or_else(|| {
                let answer = stage.send(&scenario.host(), request);
                judge.decide(request, answer.as_ref(), None, alone.get(index))
            });
            tally.record(scenario, request, &outcome);
            outcomes.push(outcome);
        }
        let steps = family.play_script(stage, &scenario.label, translation.list_ids(&scenario.routes[0]));
        for (index, (step, direct)) in steps.iter().zip(direct).enumerate() {
            let outcome = judge.decide(
                &step.request,
                step.answer.as_ref(),
                direct.answer.as_ref(),
                alone.get(index),
            );
            tally.record(scenario, &step.request, &outcome);
            outcomes.push(outcome);
        }
        if position == 0 {
            alone = outcomes;
        }
    }
}
