//! One history from start to verdict, and what is done with a bad one: it is shortened to what is needed, and told.

use std::{collections::BTreeMap, time::Duration};

use http::Method;
use serde_json::{Value, json};

use crate::{
    bucket_steps, cluster,
    coverage::Coverage,
    determinism,
    history::{Action, BucketEdit, History, Step, Target},
    judge::Violation,
    keys, oracle, others,
    outside::Mood,
    universe,
    world::World,
};

/// The result of a history.
#[derive(Debug)]
pub struct Verdict {
    /// Its seed.
    pub seed: u64,
    /// The violations of rules.
    pub violations: Vec<Violation>,
    /// The events, line by line.
    pub story: Vec<String>,
    /// Simulated time.
    pub simulated: Duration,
    /// Writes of the operators.
    pub writes: u64,
    /// Writes and the faults that they met.
    pub coverage: Coverage,
    /// The oracle's judgement; empty if the world never came to rest.
    pub judgement: oracle::Judgement,
}

/// Nothing is written for so long: the world is quiet. Usage figures follow a bucket after 15 minutes, and a look at it.
const QUIET: Duration = Duration::from_secs(1_300);
/// It must be quiet after so long.
const LIMIT: Duration = Duration::from_secs(45 * 60);
/// After the last fault, every replica runs again and one of them leads within this time.
const RECOVERY: Duration = Duration::from_secs(60);
/// The time after the last write in which no other write may follow.
const REST: Duration = Duration::from_secs(3_600);
/// Every bucket is compared with Garage within this time.
const DRIFT_CHECK: Duration = Duration::from_secs(400);
/// Requests of all replicas in a minute while everything goes wrong: more is a hot loop.
const REQUESTS: u64 = 3_000;

const STACK: usize = 16 << 20;

/// Plays a history. Only the first one of a process is repeatable: lazy statics and task ids outlive a history.
pub fn play(history: &History) -> Verdict {
    let history = history.clone();
    let seed = history.seed;
    let played = std::thread::Builder::new()
        .stack_size(STACK)
        .spawn(move || {
            determinism::enter(history.seed);
            run(&history)
        })
        .expect("a thread can be started")
        .join();
    played.unwrap_or_else(|panic| {
        let text = panic
            .downcast_ref::<String>()
            .cloned()
            .or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()))
            .unwrap_or_default();
        Verdict {
            seed,
            violations: vec![Violation {
                rule: "something panics",
                at: 0,
                detail: text,
            }],
            story: Vec::new(),
            simulated: Duration::ZERO,
            writes: 0,
            coverage: Coverage::default(),
            judgement: oracle::Judgement::default(),
        }
    })
}

fn run(history: &History) -> Verdict {
    let mut world = World::begin(history.seed, history.installations.clone());
    let _log = keys::watch_log(&world);
    let mut later: Vec<(Duration, Later)> = Vec::new();
    let mut old: BTreeMap<String, Value> = BTreeMap::new();
    let mut at = Duration::ZERO;
    for step in &history.steps {
        at += step.after;
        pass(&mut world, at, &mut later);
        world.judge.tell(format!("* {}", step.action));
        if cuts_buckets_off(&step.action) {
            world.abandon_creations();
        }
        world.has_lost_records |= bucket_steps::may_lose_record(&step.action);
        if let Action::Create { object, .. } = &step.action {
            universe::install_optional(&world.server, object["kind"].as_str().unwrap_or_default());
        }
        act(&mut world, &step.action, &mut later, &mut old);
        // An accident takes its time.
        at = at.max(world.now());
    }
    // A shortened history may lack the end of its accident.
    keys::end_accident(&mut world);
    at = at.max(world.now());
    // Everything that is to pass has passed; whatever was broken works again.
    later.sort_by_key(|(at, _)| *at);
    let end = later.last().map_or(at, |(end, _)| (*end).max(at)) + Duration::from_secs(1);
    pass(&mut world, end, &mut later);
    world.calm();
    cluster::mend(&mut world);
    crate::fleet::mend(&mut world);
    world.judge.tell("* everything works again".to_owned());
    let judgement = come_to_rest(&mut world);
    // The process ends with the history, which frees the memory faster.
    let world = std::mem::ManuallyDrop::new(world);
    let judge = &world.judge;
    Verdict {
        seed: history.seed,
        violations: judge.violations(),
        story: judge.story(),
        simulated: world.now(),
        writes: judge.writes(),
        coverage: judge.coverage(),
        judgement,
    }
}

/// Whether an action may take the cluster, the finalizer or the recorded id from a GarageBucket.
fn cuts_buckets_off(action: &Action) -> bool {
    match action {
        Action::Edit { target, patch, .. } if target.kind == "GarageBucket" => {
            ["/metadata", "/spec/clusterRef", "/spec/deletionPolicy"]
                .iter()
                .any(|part| patch.pointer(part).is_some())
        }
        Action::Edit { target, .. } | Action::Delete { target, .. } => target.kind == "GarageCluster",
        Action::PutOld { target } | Action::Steal { target, .. } => target.kind.starts_with("Garage"),
        Action::Other(others::Event::GitOps { object, .. }) => object["kind"] == "GarageBucket",
        Action::Cluster(cluster::Event::NamespaceDeleted { .. }) => true,
        _ => false,
    }
}

/// An action that is due later, usually the end of a fault.
enum Later {
    Allow(fake_apiserver::RuleId),
    Serve,
    Cut((usize, usize), &'static str),
    Cluster(cluster::Then),
    Other(others::Then),
    /// This Garage answers again.
    Garage(usize),
    /// This Tyk answers again.
    Tyk(usize),
}

/// Lets time pass, taking back on the way what is due, and counts requests.
fn pass(world: &mut World, until: Duration, later: &mut Vec<(Duration, Later)>) {
    loop {
        later.sort_by_key(|(at, _)| *at);
        let next = later.first().map_or(until, |(at, _)| (*at).min(until));
        walk(world, next);
        if later.first().is_none_or(|(at, _)| *at > until) {
            break;
        }
        match later.remove(0).1 {
            Later::Allow(rule) => {
                world.server.undeny(rule);
            }
            Later::Serve => {
                finish_deletions(world);
                universe::install_gateway_api(&world.server);
            }
            Later::Cluster(then) => cluster::follow(world, &then),
            Later::Other(then) => others::follow(world, &then),
            Later::Garage(site) => {
                if let Some(site) = world.sites.garage(site) {
                    site.set_mood(Mood::Well);
                }
            }
            Later::Tyk(site) => {
                if let Some(site) = world.sites.tyk(site) {
                    site.set_mood(Mood::Well);
                }
            }
            Later::Cut(who, resource) => {
                if let Some((net, _)) = world.net(who.0, who.1) {
                    net.cut(resource);
                }
            }
        }
    }
}

/// Takes the finalizers off the objects that keep a deleted CRD, as an impatient administrator does.
fn finish_deletions(world: &mut World) {
    for kind in ["HTTPRoute", "Gateway", "ReferenceGrant"] {
        for object in world.server.list(kind, "") {
            if object["metadata"]["deletionTimestamp"].is_null() {
                continue;
            }
            let (kind, namespace, name) = universe::id_of(&object);
            let target = Target {
                kind,
                namespace,
                name,
            };
            if let Some(path) = path(&target, "") {
                world.merge("user", &path, &json!({"metadata": {"finalizers": null}}));
            }
        }
    }
}

fn walk(world: &mut World, until: Duration) {
    while world.now() < until {
        let next = until.min(world.now() + Duration::from_secs(60));
        let before = world.requests();
        world.run_until(next);
        let requests = world.requests().saturating_sub(before);
        if requests > REQUESTS {
            let detail = format!("{requests} requests in a minute");
            world.judge.violated("requests are bounded", detail);
        }
    }
}

fn come_to_rest(world: &mut World) -> oracle::Judgement {
    let begun = world.now();
    walk(world, begun + RECOVERY);
    cluster::divert_leases(world);
    world.is_resting = true;
    let mut quiet_since = world.now();
    let mut writes = world.judge.writes();
    while world.now() - quiet_since < QUIET {
        if world.now() - begun > LIMIT {
            let detail = format!("writes go on for {} minutes", LIMIT.as_secs() / 60);
            world.judge.violated("the world comes to rest", detail);
            return oracle::Judgement::default();
        }
        let next = world.now() + Duration::from_secs(20);
        walk(world, next);
        if world.judge.writes() != writes {
            writes = world.judge.writes();
            quiet_since = world.now();
        }
    }
    world.judge.tell("* the world is quiet".to_owned());
    world.check_outside();
    cluster::judge_leaders(world);
    let has_previews = world.seed >= crate::previews::FIRST_PREVIEW_SEED;
    let mut judgement = match keys::has_keys(world) {
        true => keys::judge_end(world),
        false if has_previews => crate::previews::judge_end(world),
        false if crate::protection::has_filters(world) => crate::protection::judge_end(world),
        false if world.fleet.is_some() => crate::fleet::judge_end(world),
        false => oracle::judge(&world.snapshot()),
    };
    for found in &judgement.violations {
        world.judge.violated(found.rule, found.to_string());
    }
    walk(world, quiet_since + REST);
    let more = world.judge.writes() - writes;
    if more > 0 {
        let story = world.judge.story();
        let last: Vec<&str> = story.iter().rev().take(3).map(String::as_str).collect();
        let detail = format!("{more} writes in an hour; the last: {}", last.join("; "));
        world
            .judge
            .violated("nothing is written while nothing changes", detail);
    }
    // Histories with keys have an oracle of their own, and no rules.
    let has_rules = world.installations.iter().any(|one| one.flags.buckets) && !keys::has_keys(world);
    if judgement.violations.is_empty() && has_rules && !has_previews {
        judge_client_rules(world, &mut judgement);
    }
    judgement
}

/// Lets an S3 client replace all lifecycle and CORS rules, and judges the world after the next check for drift.
fn judge_client_rules(world: &mut World, judgement: &mut oracle::Judgement) {
    world
        .judge
        .tell("* an S3 client replaces the rules of every bucket".to_owned());
    bucket_steps::overwrite_rules(world);
    walk(world, world.now() + DRIFT_CHECK);
    let mut snapshot = world.snapshot();
    snapshot.has_client_rules = true;
    let again = oracle::judge(&snapshot);
    for found in &again.violations {
        world.judge.violated(found.rule, found.to_string());
    }
    for (rule, count) in again.judged {
        judgement.judged.entry(rule).or_insert(count);
    }
}

fn act(
    world: &mut World,
    action: &Action,
    later: &mut Vec<(Duration, Later)>,
    old: &mut BTreeMap<String, Value>,
) {
    const JSON: &str = "application/json";
    let now = world.now();
    match action {
        Action::Create { user, object } => {
            let (kind, namespace, _) = universe::id_of(object);
            if let Some(kind) = universe::kind_of(&kind) {
                let path = format!("{}?fieldManager={user}", universe::path(kind, &namespace, ""));
                world.ask(user, Method::POST, &path, JSON, Some(object));
            }
        }
        Action::Edit { user, target, patch } => {
            remember(world, target, old);
            if let Some(path) = path(target, "") {
                world.merge(user, &path, patch);
            }
        }
        Action::EditStatus { user, target, patch } => {
            if patch["status"].get("websiteExposure").is_some_and(Value::is_null) {
                world
                    .unrecorded
                    .insert(format!("{}/{}", target.namespace, target.name));
            }
            if let Some(path) = path(target, "/status") {
                world.merge(user, &path, patch);
            }
        }
        Action::Delete { user, target } => {
            remember(world, target, old);
            if let Some(path) = path(target, "") {
                world.ask(user, Method::DELETE, &path, JSON, None);
            }
        }
        Action::Copy {
            target,
            namespace,
            name,
            status,
        } => {
            // An object that is gone comes from the backup.
            let live = world.server.get(&target.kind, &target.namespace, &target.name);
            if let Some(object) = live.or_else(|| old.get(&target.to_string()).cloned()) {
                world.copy(object, namespace, name, *status);
            }
        }
        Action::Forge {
            target,
            victim,
            place,
        } => forge(world, target, victim, place.as_deref()),
        Action::Steal { target, victim } => {
            let victim = world.server.get(&victim.kind, &victim.namespace, &victim.name);
            let id = victim.map(|victim| victim["status"]["bucketId"].clone());
            if let (Some(id), Some(path)) = (id.filter(Value::is_string), path(target, "/status")) {
                world.merge("tenant", &path, &json!({"status": {"bucketId": id}}));
            }
        }
        Action::PutOld { target } => {
            if let Some(object) = old.get(&target.to_string()) {
                world.put("gitops", object.clone());
            }
        }
        Action::Disturb {
            who,
            which,
            how,
            times,
            seconds,
        } => {
            if let Some((net, instant)) = world.net(who.0, who.1) {
                net.disturb(
                    which.clone(),
                    *how,
                    *times,
                    instant + Duration::from_secs(*seconds),
                );
            }
        }
        Action::Stick {
            who,
            resource,
            seconds,
            cut,
        } => {
            let time = Duration::from_secs(*seconds);
            if let Some((net, instant)) = world.net(who.0, who.1) {
                net.stick(resource, instant + time);
                if *cut {
                    later.push((now + time, Later::Cut(*who, resource)));
                }
            }
        }
        Action::Compact => {
            world.server.compact();
        }
        Action::CutWatches { resource } => {
            world.server.cut_watches(resource);
        }
        Action::Deny {
            installation,
            verb,
            resource,
            seconds,
        } => {
            let instance = &world.installations[*installation].flags.instance;
            let user = format!(
                "system:serviceaccount:{}:{instance}",
                crate::judge::OPERATOR_NAMESPACE
            );
            let rule = world.server.deny(&user, verb, resource);
            later.push((now + Duration::from_secs(*seconds), Later::Allow(rule)));
        }
        Action::LoseGatewayApi { plural, seconds } => {
            let crd = format!("{plural}.gateway.networking.k8s.io");
            if let Some(path) = path(
                &Target {
                    kind: "CustomResourceDefinition".into(),
                    namespace: String::new(),
                    name: crd,
                },
                "",
            ) {
                world.ask("user", Method::DELETE, &path, JSON, None);
            }
            later.push((now + Duration::from_secs(*seconds), Later::Serve));
        }
        Action::Kill { who, kill } => {
            if let Some((net, _)) = world.net(who.0, who.1) {
                net.kill(*kill);
            }
        }
        Action::PowerOff { who, seconds, skew } => {
            world.power_off(who.0, who.1, Duration::from_secs(*seconds), *skew);
        }
        Action::Freeze { who, seconds } => world.freeze(who.0, who.1, Duration::from_secs(*seconds)),
        Action::Stop { who } => world.stop(who.0, who.1),
        Action::Garage { site, mood, seconds } => {
            if let Some(site) = world.sites.garage(*site) {
                site.set_mood(*mood);
            }
            if let Some(seconds) = seconds {
                let then = Later::Garage(*site);
                later.push((now + Duration::from_secs(*seconds), then));
            }
        }
        Action::Tyk { site, mood, seconds } => {
            if let Some(site) = world.sites.tyk(*site) {
                site.set_mood(*mood);
            }
            if let Some(seconds) = seconds {
                let then = Later::Tyk(*site);
                later.push((now + Duration::from_secs(*seconds), then));
            }
        }
        Action::TykLosesFiles { site } => {
            world.judge.tamper();
            if let Some(site) = world.sites.tyk(*site) {
                site.lose_files();
            }
        }
        Action::TykRestarts { site } => {
            if let Some(site) = world.sites.tyk(*site) {
                site.handle.restart();
            }
        }
        Action::Fleet(event) => event.perform(world),
        Action::Cluster(event) => {
            let follows = cluster::act(world, event).into_iter();
            later.extend(follows.map(|(at, then)| (at, Later::Cluster(then))));
        }
        Action::Other(event) => {
            let follows = others::act(world, event).into_iter();
            later.extend(follows.map(|(at, then)| (at, Later::Other(then))));
        }
        Action::KeyEdited(edit) => edit.perform(world),
        Action::Preview(event) => {
            if let Some(request) = event.perform(world) {
                act(world, &request, later, old);
            }
        }
        Action::Accident(accident) => accident.perform(world),
        Action::TykEdited { site, nth, removed } => {
            world.judge.tamper();
            if let Some(site) = world.sites.tyk(*site)
                && let Some(id) = site.own_document(*nth)
            {
                if *removed {
                    site.handle.remove(&id);
                } else {
                    site.handle
                        .edit(&id, |document| document["info"]["title"] = json!("edited"));
                }
            }
        }
        Action::GarageEdited { site, nth, what } => {
            if let Some(site) = world.sites.garage(*site)
                && let Some(bucket) = site.own_bucket(*nth)
            {
                match what {
                    BucketEdit::Lost => site.garage.lose(&bucket.id),
                    BucketEdit::Filled => site.garage.set_content(&bucket.id, 3, 3_000),
                    BucketEdit::Emptied => site.garage.set_content(&bucket.id, 0, 0),
                }
            }
        }
    }
}

fn path(target: &Target, sub: &str) -> Option<String> {
    let kind = universe::kind_of(&target.kind)?;
    Some(format!(
        "{}{sub}",
        universe::path(kind, &target.namespace, &target.name)
    ))
}

fn remember(world: &World, target: &Target, old: &mut BTreeMap<String, Value>) {
    if let Some(object) = world.server.get(&target.kind, &target.namespace, &target.name) {
        old.entry(target.to_string()).or_insert(object);
    }
}

const APIS: &str = "routewright.dev/tyk-apis";

fn forge(world: &mut World, target: &Target, victim: &Target, place: Option<&str>) {
    let victim = world.server.get(&victim.kind, &victim.namespace, &victim.name);
    let named = victim
        .as_ref()
        .and_then(|route| route["metadata"]["annotations"][APIS].as_str())
        .unwrap_or("tyk/main@00000000=0123456789abcdef0123");
    let forged = match (place, named.split_once('=')) {
        (Some(place), Some((_, ids))) => format!("{place}={ids}"),
        _ => named.to_owned(),
    };
    let patch = json!({"metadata": {"annotations": {APIS: forged}}});
    if let Some(path) = path(target, "") {
        world.merge("tenant", &path, &patch);
    }
}

/// Returns the numbers of the steps that a bad history needs to stay bad. `is_bad` plays a selection of the steps.
pub fn shorten(steps: usize, is_bad: impl Fn(&[usize]) -> bool) -> Vec<usize> {
    let mut best: Vec<usize> = (0..steps).collect();
    let mut chunk = steps.div_ceil(4);
    while chunk > 0 {
        // From the end: later steps depend on earlier ones.
        let mut end = best.len();
        while end > 0 {
            let start = end.saturating_sub(chunk);
            let shorter = [&best[..start], &best[end..]].concat();
            if is_bad(&shorter) {
                best = shorter;
            }
            end = start;
        }
        chunk /= 2;
    }
    best
}

/// The steps of a history, as people read them.
pub fn tell(history: &History) -> String {
    let mut at = Duration::ZERO;
    let mut text = format!(
        "seed {}, installations {:?}\n",
        history.seed, history.installations
    );
    for Step { after, action } in &history.steps {
        at += *after;
        text.push_str(&format!("{:>8.1} s  {action}\n", at.as_secs_f64()));
    }
    text
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_history_is_shortened_to_the_steps_that_it_needs() {
        let needed = [0, 17, 18, 40];
        let is_bad = |steps: &[usize]| needed.iter().all(|step| steps.contains(step));
        assert_eq!(super::shorten(41, is_bad), needed);
    }
}
