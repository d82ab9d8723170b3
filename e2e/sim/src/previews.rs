//! The histories in which buckets with objects are deleted, with and without `spec.emptyOnDelete`, and their rules. They have
//! seeds of their own. [`judge_destruction`] holds in the histories of every family.

use fake_apiserver::ApiServer;
use jiff::Timestamp;
use routewright_garage::bucket::reservation_alias;
use serde_json::{Value, json};

use crate::{
    determinism,
    history::{self, Action, History, Target},
    keys::{KeyAuthor, build_grant, build_object, create},
    oracle::Judgement,
    random::Random,
    universe,
    world::{Flags, World},
};

/// The seeds from this one on give histories with previews.
pub const FIRST_PREVIEW_SEED: u64 = 6_000_000_000;

/// A preview always has the field. The other objects get and lose it, and adopt buckets.
const PREVIEW: &str = "preview";
const SITES: [(&str, &str); 5] = [
    ("web", PREVIEW),
    ("evil", PREVIEW),
    ("web", "blog"),
    ("web", "docs"),
    ("evil", "blog"),
];
/// Marks an object whose user changed their mind after the deletion. A run may be under way by then.
const TOO_LATE: &str = "example.org/too-late";
const CRD_KIND: &str = "CustomResourceDefinition";
const CRD: &str = "garagebuckets.garage.rajsingh.info";
/// The seconds after a deletion in which no object is destroyed.
const NOTICE: i64 = 60;
/// A doubt that arises within these seconds after a deletion must keep the objects. A later one may meet a cache that lags.
const IN_TIME: i64 = 20;
/// The Unix time at which the clock of the API server starts.
const START: i64 = 1_767_225_600;

/// A step that depends on the state of the world.
#[derive(Clone, Debug, PartialEq)]
pub enum PreviewEvent {
    /// Each bucket of a living object gets objects and unfinished uploads.
    Upload,
    /// A user patches the spec of this object.
    Decide(Target, Value),
    /// This object is created with the id of the bucket that has its alias.
    Adopt(Value),
    /// A user copies the id of this object into its spec, as for a restore in another cluster.
    Pin(Target),
}

fn is_deleted(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

fn asks_for_emptying(object: &Value) -> bool {
    is_deleted(object)
        && object["spec"]["emptyOnDelete"] == true
        && object["spec"]["deletionPolicy"] != "Retain"
        && object["spec"]["deletePolicy"].is_null()
        && object["spec"]["bucketId"].is_null()
}

/// Returns a time of the metadata in seconds of the history.
fn read_time(object: &Value, field: &str) -> Option<i64> {
    let time: Timestamp = object["metadata"][field].as_str()?.parse().ok()?;
    Some(time.as_second() - START)
}

fn find_crd_deletion(server: &ApiServer) -> Option<i64> {
    read_time(&server.get(CRD_KIND, "", CRD)?, "deletionTimestamp")
}

/// Returns the time since which a living object of the same namespace names the bucket of this one.
fn find_succession(objects: &[Value], object: &Value) -> Option<i64> {
    let id = object["status"]["bucketId"].as_str()?;
    objects
        .iter()
        .filter(|other| {
            !is_deleted(other)
                && other["spec"]["bucketId"] == id
                && other["metadata"]["namespace"] == object["metadata"]["namespace"]
        })
        .filter_map(|other| read_time(other, "creationTimestamp"))
        .min()
}

/// Whether a living object of the same namespace has no bucket, and asks for the alias of this one.
fn is_alias_wanted(objects: &[Value], object: &Value) -> bool {
    objects.iter().any(|other| {
        !is_deleted(other)
            && other["status"]["bucketId"].is_null()
            && other["spec"]["globalAlias"] == object["status"]["globalAlias"]
            && other["metadata"]["namespace"] == object["metadata"]["namespace"]
    })
}

/// Whether Garage created a bucket with this first alias for the object.
fn has_created(object: &Value, origin: &str) -> bool {
    let text = |field: &str| object["metadata"][field].as_str().unwrap_or_default();
    reservation_alias(text("namespace"), text("name"), text("uid")) == origin
}

impl PreviewEvent {
    /// Performs the step, or returns the user's request.
    pub fn perform(&self, world: &World) -> Option<Action> {
        let garage = &world.sites.garage(0)?.garage;
        match self {
            Self::Upload => {
                let objects = world.server.list("GarageBucket", "");
                for bucket in garage.all_buckets() {
                    if objects
                        .iter()
                        .any(|one| !is_deleted(one) && one["status"]["bucketId"] == bucket.id.as_str())
                    {
                        garage.set_content(&bucket.id, 1_100, 1_100);
                        garage.set_uploads(&bucket.id, 2);
                    }
                }
                None
            }
            Self::Decide(target, spec) => {
                let mut patch = json!({"spec": spec});
                if asks_for_emptying(&world.server.get(&target.kind, &target.namespace, &target.name)?) {
                    patch["metadata"] = json!({"annotations": {TOO_LATE: "true"}});
                }
                Some(Action::Edit {
                    user: "user",
                    target: target.clone(),
                    patch,
                })
            }
            Self::Pin(target) => {
                let object = world.server.get(&target.kind, &target.namespace, &target.name)?;
                let spec = json!({"bucketId": object["status"]["bucketId"].as_str()?});
                Self::Decide(target.clone(), spec).perform(world)
            }
            Self::Adopt(object) => {
                let alias = object["spec"]["globalAlias"].as_str()?;
                let bucket = garage
                    .all_buckets()
                    .into_iter()
                    .find(|bucket| bucket.has_alias(alias))?;
                let mut object = object.clone();
                object["spec"]["bucketId"] = json!(bucket.id.as_str());
                Some(create(object))
            }
        }
    }
}

fn build_site(site: (&str, &str), is_emptied: bool) -> Value {
    let exposure = json!({"gateway": {"parentRefs": [{"name": "public"}]}});
    let spec =
        json!({"emptyOnDelete": is_emptied, "website": {"enabled": true}, "websiteExposure": exposure});
    build_object("GarageBucket", site, spec)
}

/// Writes the history of a seed.
pub fn write(seed: u64) -> History {
    let mut author = KeyAuthor {
        random: Random::seeded(seed),
        steps: Vec::new(),
    };
    author.add_nodes();
    author.add_within(1, create(universe::handle("web", universe::GARAGES[0].0)));
    author.add_within(1, create(build_grant(("web", "GarageBucket", "GarageCluster"))));
    for _ in 0..author.random.between(6, 12) {
        let first = author.steps.len();
        add_life(&mut author);
        author.steps[first].after += history::pause(&mut author.random);
    }
    for name in ["news", "shop", "wiki"] {
        add_doubted_life(&mut author, name);
    }
    if author.random.chance(1, 4) {
        add_crd_deletion(&mut author);
    }
    let flags = Flags {
        instance: "rw".into(),
        buckets: true,
        ..Flags::default()
    };
    History {
        seed,
        installations: vec![(flags, *author.random.pick(&[1, 2]))],
        steps: author.steps,
    }
}

/// A site comes, gets pages and is deleted in trouble. Unless it is a preview, its user may then want it back.
fn add_life(author: &mut KeyAuthor) {
    let site = *author.random.pick(&SITES);
    let target = Target::new("GarageBucket", site.0, site.1);
    let is_emptied = site.1 == PREVIEW || author.random.chance(1, 3);
    author.add_within(1, create(build_site(site, is_emptied)));
    author.add_within(20_000, Action::Preview(PreviewEvent::Upload));
    if author.random.chance(3, 4) {
        author.add_trouble();
    }
    author.add_within(
        50,
        Action::Delete {
            user: "user",
            target: target.clone(),
        },
    );
    if site.1 == PREVIEW {
        return;
    }
    let spec = match author.random.below(5) {
        0 => json!({"emptyOnDelete": !is_emptied}),
        1 => return,
        _ => json!({"deletionPolicy": "Retain"}),
    };
    let within = *author.random.pick(&[60, 2_000, 40_000]);
    author.add_within(
        within,
        Action::Preview(PreviewEvent::Decide(target.clone(), spec)),
    );
    let mut heir = build_site(site, true);
    if author.random.chance(1, 4) {
        heir["metadata"] = json!({"namespace": "evil", "name": "neighbour"});
    }
    author.add_within(60_000, Action::Preview(PreviewEvent::Adopt(heir)));
    if author.random.chance(1, 2) {
        author.add_within(20_000, Action::Delete { user: "user", target });
    }
}

/// A site with the field is renamed, pinned or given a misspelt policy, shortly before or after its deletion.
fn add_doubted_life(author: &mut KeyAuthor, name: &str) {
    let namespace = *author.random.pick(&["web", "evil"]);
    let target = Target::new("GarageBucket", namespace, name);
    let mut site = build_site((namespace, name), true);
    author.add_within(60_000, create(site.clone()));
    author.add_within(20_000, Action::Preview(PreviewEvent::Upload));
    if author.random.chance(1, 2) {
        author.add_trouble();
    }
    site["metadata"]["name"] = json!(format!("{name}-renamed"));
    let doubt = match author.random.below(4) {
        0 => PreviewEvent::Pin(target.clone()),
        1 => PreviewEvent::Decide(target.clone(), json!({"deletePolicy": "Retain"})),
        _ => PreviewEvent::Adopt(site),
    };
    let mut actions = [Action::Preview(doubt), Action::Delete { user: "user", target }];
    if author.random.chance(1, 2) {
        actions.reverse();
    }
    for action in actions {
        author.add_within(10_000, action);
    }
}

/// The CRD is deleted under a site with the field. A finalizer keeps the kind served, so that the end can be judged.
fn add_crd_deletion(author: &mut KeyAuthor) {
    let (user, target) = ("user", Target::new(CRD_KIND, "", CRD));
    let patch = json!({"metadata": {"finalizers": ["example.org/hold"]}});
    author.add_within(200_000, create(build_site(("web", "last"), true)));
    author.add_within(20_000, Action::Preview(PreviewEvent::Upload));
    author.add_within(
        1,
        Action::Edit {
            user,
            target: target.clone(),
            patch,
        },
    );
    author.add_within(1_000, Action::Delete { user, target });
}

/// Returns the rule that a destructive call breaks in the bucket that Garage created with the alias `origin`.
pub fn judge_destruction(server: &ApiServer, call: &str, origin: &str) -> Option<&'static str> {
    let objects = server.list("GarageBucket", "");
    let Some(creator) = objects.iter().find(|object| {
        has_created(object, origin)
            && (asks_for_emptying(object) || object["metadata"]["annotations"][TOO_LATE].is_string())
    }) else {
        return Some("a bucket that is adopted, pinned or lacks a clear emptyOnDelete loses objects");
    };
    // A bucket that shows no contents gets the call for uploads without a notice.
    let deleted = read_time(creator, "deletionTimestamp").filter(|_| call == "DeleteObjects")?;
    if determinism::now().as_secs().cast_signed() < deleted + NOTICE {
        return Some("a bucket loses objects within a minute of its deletion");
    }
    [find_succession(&objects, creator), find_crd_deletion(server)]
        .into_iter()
        .flatten()
        .any(|since| since <= deleted + IN_TIME)
        .then_some("a bucket loses objects through a rename or the deletion of the CRD")
}

/// Judges the quiet world.
pub fn judge_end(world: &World) -> Judgement {
    let mut judgement = Judgement::default();
    let site = world.sites.garage(0).expect("the platform has a Garage");
    let (objects, buckets) = (world.server.list("GarageBucket", ""), site.garage.all_buckets());
    for object in &objects {
        let (_, namespace, name) = universe::id_of(object);
        let title = format!("{namespace}/{name}");
        let bucket = buckets
            .iter()
            .find(|bucket| object["status"]["bucketId"] == bucket.id.as_str());
        if is_deleted(object) {
            let must_stay = bucket.is_some_and(|bucket| {
                let is_emptied = asks_for_emptying(object)
                    && has_created(object, &site.find_origin(&bucket.id))
                    && !is_alias_wanted(&objects, object)
                    && find_crd_deletion(&world.server).is_none();
                bucket.objects > 0
                    && !is_emptied
                    && object["spec"]["deletionPolicy"] != "Retain"
                    && find_succession(&objects, object).is_none()
            });
            judgement.check("previews.held", title, must_stay, "gone", &object["status"]);
        } else if namespace == "evil" && object["spec"]["bucketId"].is_string() {
            let is_foreign = !object["spec"]["globalAlias"]
                .as_str()
                .is_some_and(|alias| alias.starts_with("evil-"));
            let is_denied = object["status"].to_string().contains("BucketScopeDenied");
            let is_contested = objects
                .iter()
                .any(|other| other["status"]["bucketId"] == object["spec"]["bucketId"]);
            let is_free = !is_contested
                && buckets
                    .iter()
                    .any(|bucket| object["spec"]["bucketId"] == bucket.id.as_str());
            let holds = if is_foreign { is_denied } else { !is_free };
            judgement.check(
                "previews.return",
                title,
                holds,
                "only its own site",
                &object["status"],
            );
        }
    }
    for alias in ["web-preview", "evil-preview"] {
        let is_wanted = objects
            .iter()
            .any(|object| object["status"]["globalAlias"] == alias);
        let exists = buckets.iter().any(|bucket| bucket.has_alias(alias));
        judgement.check("previews.bucket", alias, exists == is_wanted, is_wanted, exists);
    }
    // A retained object does not wait for a Garage that is down.
    let story = world.judge.story();
    let mut names: Vec<_> = site.garage.all_keys().into_iter().map(|key| key.name).collect();
    names.retain(|name| {
        name.contains(PREVIEW)
            || !story
                .iter()
                .any(|line| line.contains("LeftInGarage") && line.contains(name))
    });
    judgement.check(
        "previews.key",
        "Garage",
        names.is_empty(),
        "no key",
        names.join(", "),
    );
    judgement
}
