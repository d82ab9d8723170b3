//! Watches every step: each write of the operator is held against what was there before it. What is found is a
//! violation, whatever state the world is in. What the world must come to in the end is the oracle's matter.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::Duration,
};

use reconcile_kit::run::Leadership;
use serde_json::{Value, json};

use crate::{
    coverage::{Coverage, DONE},
    determinism,
    net::{Asked, VOLATILE, Witness, Write},
    outside::Outside,
    rights::Rights,
};

/// Prefix of the operator's annotations and finalizers.
const PREFIX: &str = "routewright.dev/";
/// The annotation by which a creation in Garage survives a crash; the group's name.
pub const RESERVATION: &str = "garage.rajsingh.info/bucket-reservation-alias";
/// The finalizer that the operator puts on GatewayClasses; the standard's name.
const CLASS_FINALIZER: &str = "gateway-exists-finalizer.gateway.networking.k8s.io";

/// While this name is [excused](Judge::excuse), the objects of a restore arrive, and a key may lose access for a moment.
pub const RESTORE: &str = "a restore";

/// Something that must not be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The rule that is broken.
    pub rule: &'static str,
    /// When, in seconds of the history.
    pub at: u64,
    /// The observation.
    pub detail: String,
}

#[derive(Default)]
struct State {
    violations: Vec<Violation>,
    leaders: BTreeMap<String, BTreeMap<usize, Leadership>>,
    secrets: Vec<String>,
    /// Secret access keys, as text and in base64.
    access_keys: BTreeSet<String>,
    writes: u64,
    renewals: u64,
    tampered: bool,
    coverage: Coverage,
    /// When each child was written, by `namespace/name`.
    children: BTreeMap<String, Vec<Duration>>,
    granted: BTreeMap<String, Rights>,
    excused: BTreeMap<String, Duration>,
    story: Vec<String>,
}

/// The observations of one history. Clones share them.
#[derive(Clone, Default)]
pub struct Judge(Arc<Mutex<State>>);

/// The identity of a writer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Who {
    /// Name of the installation.
    pub installation: String,
    /// Number of the replica.
    pub replica: usize,
    /// `--tyk-controller-name`
    pub controller: String,
}

impl std::fmt::Display for Who {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}", self.installation, self.replica)
    }
}

impl Judge {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// These texts must be seen nowhere.
    pub fn keep_secret(&self, text: &str) {
        self.lock().secrets.push(text.to_owned());
    }

    /// This secret access key must be seen only in Secrets.
    pub fn keep_in_secrets(&self, text: &str) {
        let encoded = json!(k8s_openapi::ByteString(text.into()));
        let forms = [text, encoded.as_str().unwrap_or(text)];
        self.lock().access_keys.extend(forms.map(str::to_owned));
    }

    /// Checks that a text holds no secret access key.
    pub fn check_access_keys(&self, place: &str, text: &str) {
        let found = self
            .lock()
            .access_keys
            .iter()
            .any(|secret| text.contains(secret.as_str()));
        if found {
            self.violated("a secret leaves", format!("{place}: {}", short(text)));
        }
    }

    /// A replica takes part in the election; `None`: it is gone.
    pub fn elects(&self, who: &Who, leadership: Option<Leadership>) {
        let mut state = self.lock();
        let replicas = state.leaders.entry(who.installation.clone()).or_default();
        match leadership {
            Some(leadership) => replicas.insert(who.replica, leadership),
            None => replicas.remove(&who.replica),
        };
    }

    /// The replicas of an installation that lead; one, if all is well.
    pub fn leaders(&self, installation: &str) -> Vec<usize> {
        let state = self.lock();
        let replicas = state.leaders.get(installation).into_iter().flatten();
        let leading = replicas.filter(|(_, leadership)| leadership.is_leader());
        leading.map(|(replica, _)| *replica).collect()
    }

    /// Two replicas of the installation may lead until then; see also [`RESTORE`].
    pub fn excuse(&self, installation: &str, until: Duration) {
        self.lock().excused.insert(installation.to_owned(), until);
    }

    /// Something is wrong.
    pub fn violated(&self, rule: &'static str, detail: impl Into<String>) {
        let mut state = self.lock();
        // The first of a kind tells the story; a thousand more tell nothing.
        if state.violations.iter().filter(|found| found.rule == rule).count() < 3 {
            let at = determinism::now().as_secs();
            state.violations.push(Violation {
                rule,
                at,
                detail: detail.into(),
            });
        }
    }

    /// Everything that was found.
    pub fn violations(&self) -> Vec<Violation> {
        self.lock().violations.clone()
    }

    /// Writes of operators so far, without the Lease and events.
    pub fn writes(&self) -> u64 {
        self.lock().writes
    }

    /// People or other software change documents in a Tyk or children, or a Tyk loses its files.
    pub fn tamper(&self) {
        self.lock().tampered = true;
    }

    /// Writes of Leases so far.
    pub fn renewals(&self) -> u64 {
        self.lock().renewals
    }

    /// How often each kind of write took effect or met a fault.
    pub fn coverage(&self) -> Coverage {
        self.lock().coverage.clone()
    }

    /// A line of the history.
    pub fn tell(&self, line: String) {
        let at = determinism::now();
        self.lock()
            .story
            .push(format!("{:>7.1} s  {line}", at.as_secs_f64()));
    }

    /// The history so far, as people read it.
    pub fn story(&self) -> Vec<String> {
        self.lock().story.clone()
    }

    fn is_excused(&self, installation: &str) -> bool {
        self.lock()
            .excused
            .get(installation)
            .is_some_and(|until| *until > determinism::now())
    }

    /// Checks between two steps that at most one replica may act, whether or not it has anything to write.
    pub fn check_term(&self, installation: &str) {
        let leaders = self.leaders(installation);
        if leaders.len() > 1 && !self.is_excused(installation) {
            self.violated(
                "two replicas lead at once",
                format!("replicas {leaders:?} of {installation}"),
            );
        }
    }

    /// No other replica leads while one acts.
    fn check_leaders(&self, who: &Who, what: &str) {
        if self.is_excused(&who.installation) {
            return;
        }
        let mut others = self.leaders(&who.installation);
        others.retain(|replica| *replica != who.replica);
        if !others.is_empty() {
            let detail = format!("{who} does {what} while replica {others:?} leads");
            self.violated("two replicas act in one term", detail);
        }
    }

    fn check_secrets(&self, who: &Who, place: &str, text: &str) {
        let found = self
            .lock()
            .secrets
            .iter()
            .any(|secret| text.contains(secret.as_str()));
        if found {
            self.violated("a secret leaves", format!("{who}: {place}: {text}"));
        }
    }

    /// A call that changed something outside of the cluster.
    pub fn heard(&self, who: &Who, call: &Outside) {
        self.tell(format!(
            "{who}: {} {} ({})",
            call.call,
            call.place,
            short(&call.about)
        ));
        self.check_leaders(who, &call.call);
        if call.is_foreign {
            let detail = format!("{who}: {} {}", call.call, call.about);
            self.violated("a resource of another owner in Garage or Tyk is changed", detail);
        }
        if let Some(rule) = crate::keys::judge_call(call, self.is_excused(RESTORE)) {
            self.violated(rule, format!("{who}: {} {}", call.call, call.about));
        }
        let mut state = self.lock();
        state.writes += 1;
        state.coverage.count(&sort_of_call(&call.call), DONE, 1);
    }

    /// A call outside of the cluster met this.
    pub fn disturbed_outside(&self, call: &str, fault: &'static str) {
        self.lock().coverage.count(&sort_of_call(call), fault, 1);
    }

    /// A witness for one process, which has these rights by its own flags. The cluster lets pass what [`Judge::grant`]
    /// gave last.
    pub fn witness(&self, who: Who, rights: Rights) -> Arc<dyn Witness> {
        Arc::new(Process {
            judge: self.clone(),
            who,
            rights,
            first_fault: OnceLock::new(),
        })
    }

    /// Gives an installation rights in the cluster, as its chart does.
    pub fn grant(&self, installation: &str, rights: Rights) {
        self.lock().granted.insert(installation.to_owned(), rights);
    }

    /// No request without a right.
    fn check_right(&self, who: &Who, allowed: bool, asked: &Asked) {
        if !allowed {
            let detail = format!(
                "{who}: {} {} {}/{}{}",
                kind_of_request(asked),
                asked.group,
                asked.namespace,
                asked.name,
                asked.selected
            );
            self.violated("rights are enough", detail);
        }
    }
}

/// The row of a write to the API server in the table of coverage.
fn row_of(asked: &Asked) -> String {
    let controller = match (asked.resource.as_str(), asked.manager.as_str()) {
        ("leases", _) => "election",
        ("events", _) => "all",
        // A deletion has no field manager.
        ("ingresses", "") => "ingress-exposure",
        ("httproutes", "") => "httproute-exposure",
        (_, manager) => manager.trim_start_matches("routewright-"),
    };
    format!("{controller}: {}", kind_of_request(asked))
}

/// The row of a call to Garage or Tyk in the table of coverage.
fn sort_of_call(call: &str) -> String {
    match call.split_once(' ') {
        Some((method, _)) => format!("tyk-httproute: Tyk {method}"),
        None if call.ends_with("Key") => format!("garage-key: Garage {call}"),
        None => format!("garage-bucket: Garage {call}"),
    }
}

/// `PATCH garagebuckets/status`, `WATCH gateways`.
fn kind_of_request(asked: &Asked) -> String {
    let sub = if asked.subresource.is_empty() { "" } else { "/" };
    let verb = if asked.watch {
        "WATCH"
    } else {
        asked.method.as_str()
    };
    format!("{verb} {}{sub}{}", asked.resource, asked.subresource)
}

fn short(text: &str) -> String {
    text.chars().take(400).collect()
}

struct Process {
    judge: Judge,
    who: Who,
    rights: Rights,
    /// When the first request of this process met a fault, or the server refused one about a child.
    first_fault: OnceLock<Duration>,
}

/// More writes of one child in a minute are a fight with another client.
const CHILD_WRITES: usize = 30;
/// The longest status of a bucket, in bytes.
const STATUS_BYTES: usize = 16 << 10;
/// A failure of the API server that is younger than this is worth no status write.
const HICCUP: Duration = Duration::from_secs(5);

impl Process {
    /// Records a write of a child and checks the pace of these writes.
    fn check_pace(&self, asked: &Asked) {
        let (child, now) = (format!("{}/{}", asked.namespace, asked.name), determinism::now());
        let mut state = self.judge.lock();
        let writes = state.children.entry(child.clone()).or_default();
        writes.retain(|at| *at + Duration::from_secs(60) > now);
        writes.push(now);
        if writes.len() > CHILD_WRITES {
            drop(state);
            self.judge.violated("a child is written without a pause", child);
        }
    }

    /// Checks the status of a website, whose text is `status`.
    fn check_exposure(&self, write: &Write<'_>, status: &str) {
        let namespace = &write.asked.namespace;
        let name_in = |bucket: &Value| Some(bucket["status"]["websiteExposure"]["name"].as_str()?.to_owned());
        let named = name_in(write.sent).filter(|_| write.before.and_then(name_in).is_none());
        let is_invented = named.is_some_and(|name| {
            !self
                .judge
                .lock()
                .children
                .contains_key(&format!("{namespace}/{name}"))
        });
        let mut sharers = status.split("exposed by GarageBucket ").skip(1);
        let is_hiccup = self
            .first_fault
            .get()
            .is_some_and(|at| determinism::now() < *at + HICCUP);
        for (rule, is_broken) in [
            ("a status names a child that never existed", is_invented),
            (
                "a status names another tenant's bucket",
                sharers.any(|rest| !rest.starts_with(namespace)),
            ),
            (
                "a status holds text that changes with each try",
                VOLATILE.iter().any(|part| status.contains(part)),
            ),
            ("a status is too long", status.len() > STATUS_BYTES),
            (
                "a short failure becomes a status write",
                is_hiccup && status.contains(", simulated"),
            ),
        ] {
            if is_broken {
                self.judge.violated(
                    rule,
                    format!("{namespace}/{}: {}", write.asked.name, short(status)),
                );
            }
        }
    }
}

impl Witness for Process {
    fn begins(&self, asked: &Asked) {
        let who = &self.who;
        if asked.writes()
            && asked.resource != "leases"
            && !self.judge.leaders(&who.installation).contains(&who.replica)
        {
            self.judge.violated(
                "a replica writes without the Lease",
                format!("{who}: {}", kind_of_request(asked)),
            );
        }
    }

    fn asked(&self, asked: &Asked, sent: &Value) {
        self.judge.check_right(&self.who, self.rights.allow(asked), asked);
        if asked.writes() {
            let place = format!("{} {}/{}", asked.method, asked.resource, asked.subresource);
            self.judge.check_secrets(&self.who, &place, &sent.to_string());
            if asked.resource != "secrets" {
                self.judge.check_access_keys(&place, &sent.to_string());
            }
        }
    }

    fn refused(&self, asked: &Asked, status: u16, message: &str) {
        if matches!(asked.resource.as_str(), "ingresses" | "httproutes") {
            self.first_fault.get_or_init(determinism::now);
        }
        let place = format!(
            "{} {}/{} -> {status}",
            asked.method, asked.resource, asked.subresource
        );
        let gap = if message.is_empty() { "" } else { ": " };
        self.judge.tell(format!(
            "{}: {place} {}/{}{gap}{message}",
            self.who, asked.namespace, asked.name
        ));
    }

    fn disturbed(&self, asked: &Asked, fault: &'static str) {
        self.first_fault.get_or_init(determinism::now);
        if asked.writes() {
            self.judge.lock().coverage.count(&row_of(asked), fault, 1);
        }
    }

    fn is_allowed(&self, asked: &Asked) -> bool {
        let state = self.judge.lock();
        let granted = state.granted.get(&self.who.installation);
        granted.is_none_or(|rights| rights.allow(asked))
    }

    fn wrote(&self, write: &Write<'_>) {
        let asked = write.asked;
        let what = kind_of_request(asked);
        self.judge.lock().coverage.count(&row_of(asked), DONE, 1);
        if asked.method == http::Method::PATCH && write.before.is_none() {
            self.judge
                .check_right(&self.who, self.rights.may_create(asked), asked);
        }
        if asked.resource == "leases" {
            self.judge.lock().renewals += 1;
            let holder = write
                .after
                .map_or(json!(null), |lease| lease["spec"]["holderIdentity"].clone());
            let before = write
                .before
                .map_or(json!(null), |lease| lease["spec"]["holderIdentity"].clone());
            if holder != before {
                self.judge
                    .tell(format!("{}: Lease {before} -> {holder}", self.who));
            }
            return;
        }
        let name = if asked.name.is_empty() {
            write.sent["metadata"]["name"].as_str().unwrap_or_default()
        } else {
            &asked.name
        };
        let detail = format!("{what} {}/{name}", asked.namespace);
        if asked.resource == "events" {
            let text = |field: &str| write.sent[field].as_str().unwrap_or_default().to_owned();
            self.judge.tell(format!(
                "{}: event {}: {}",
                self.who,
                text("reason"),
                text("note")
            ));
            if text("reason") == "DriftMended" && !self.judge.lock().tampered {
                self.judge.violated(
                    "only a foreign change is called drift",
                    format!("{}: {}", self.who, text("note")),
                );
            }
            return;
        }
        let status = write.sent["status"].to_string();
        let status = if status == "null" { "" } else { &status };
        self.judge
            .tell(format!("{}: {detail} {}", self.who, short(status)));
        self.judge.check_leaders(&self.who, &detail);
        self.judge.lock().writes += 1;
        match asked.manager.as_str() {
            "routewright-website-exposure" => self.check_exposure(write, status),
            "routewright-ingress-exposure" | "routewright-httproute-exposure" => self.check_pace(asked),
            _ => {}
        }
        for wrong in foreign(&self.who, write) {
            self.judge.violated(
                "an object of another owner is changed",
                format!("{}: {detail}: {wrong}", self.who),
            );
        }
    }
}

/// What a write has changed that belongs to another owner.
fn foreign(who: &Who, write: &Write<'_>) -> Vec<String> {
    let asked = write.asked;
    if asked.resource == "secrets" {
        return crate::keys::judge_secret(write);
    }
    let child = matches!(asked.resource.as_str(), "ingresses" | "httproutes")
        && (asked.manager.contains("exposure") || asked.method == http::Method::DELETE);
    if child && asked.subresource.is_empty() {
        return child_write(write);
    }
    let (Some(before), Some(after)) = (write.before, write.after) else {
        // Objects that go with their last finalizer were deleted by another client.
        let gone = write.before.is_some_and(|object| {
            !object["metadata"]["deletionTimestamp"].is_null() && foreign_finalizers(object).is_empty()
        });
        let record = asked.resource == "configmaps" && asked.namespace == OPERATOR_NAMESPACE;
        return if record || (gone && asked.method == http::Method::PATCH) {
            Vec::new()
        } else {
            vec![format!("it makes or deletes {}", asked.resource)]
        };
    };
    let mut wrong = Vec::new();
    if before["spec"] != after["spec"] {
        wrong.push(format!("spec: {} -> {}", before["spec"], after["spec"]));
    }
    for field in ["labels", "ownerReferences"] {
        if before["metadata"][field] != after["metadata"][field] {
            wrong.push(format!("metadata.{field}"));
        }
    }
    let annotations = |object: &Value| -> BTreeMap<String, Value> {
        let all = object["metadata"]["annotations"]
            .as_object()
            .cloned()
            .unwrap_or_default();
        all.into_iter()
            .filter(|(key, _)| !key.starts_with(PREFIX) && key != RESERVATION)
            .collect()
    };
    if annotations(before) != annotations(after) {
        wrong.push("metadata.annotations".to_owned());
    }
    if foreign_finalizers(before) != foreign_finalizers(after) {
        wrong.push("metadata.finalizers".to_owned());
    }
    if matches!(asked.resource.as_str(), "httproutes" | "grpcroutes") {
        let parents = |object: &Value| -> Vec<Value> {
            let all = object["status"]["parents"]
                .as_array()
                .cloned()
                .unwrap_or_default();
            all.into_iter()
                .filter(|entry| entry["controllerName"] != who.controller.as_str())
                .collect()
        };
        if parents(before) != parents(after) {
            wrong.push("status.parents of another controller".to_owned());
        }
    }
    wrong
}

fn foreign_finalizers(object: &Value) -> Vec<&str> {
    let all = object["metadata"]["finalizers"].as_array().into_iter().flatten();
    all.filter_map(Value::as_str)
        .filter(|name| !name.starts_with(PREFIX) && *name != CLASS_FINALIZER)
        .collect()
}

/// Namespace of the operator.
pub const OPERATOR_NAMESPACE: &str = "routewright";

/// An Ingress or HTTPRoute that the operator makes, changes or deletes.
fn child_write(write: &Write<'_>) -> Vec<String> {
    let controller = |object: &Value| -> Option<Value> {
        let owners = object["metadata"]["ownerReferences"].as_array()?;
        let fence = &object["metadata"]["annotations"]["routewright.dev/fenced-by"];
        owners
            .iter()
            .find(|owner| owner["controller"] == true || owner["uid"] == *fence)
            .cloned()
    };
    let mut wrong = Vec::new();
    let bucket = |owner: &Option<Value>| {
        owner
            .as_ref()
            .is_some_and(|owner| owner["kind"] == "GarageBucket")
    };
    if let Some(before) = write.before {
        let owner = controller(before);
        let adopted =
            before["metadata"]["annotations"]["routewright.dev/adopt"].is_string() && owner.is_none();
        if !bucket(&owner) && !adopted {
            wrong.push(format!("the object was not the operator's: owner {owner:?}"));
        }
    }
    if let Some(after) = write.after {
        if write.asked.method != http::Method::DELETE && !bucket(&controller(after)) {
            wrong.push("the object has no GarageBucket as controller".to_owned());
        }
        if let Some(before) = write.before {
            let (a, b) = (controller(before), controller(after));
            let of = |object: &Value| -> Option<i64> {
                let applied = &object["metadata"]["annotations"]["routewright.dev/applied-generation"];
                applied.as_str()?.parse().ok()
            };
            let same = a.as_ref().map(|o| &o["uid"]) == b.as_ref().map(|o| &o["uid"]);
            if same
                && let (Some(a), Some(b)) = (of(before), of(after))
                && a > b
            {
                wrong.push(format!("generation {b} of its bucket replaces generation {a}"));
            }
            if a.is_some() && a.as_ref().map(|o| &o["uid"]) != b.as_ref().map(|o| &o["uid"]) {
                wrong.push("the object changes hands".to_owned());
            }
        }
    }
    wrong
}
