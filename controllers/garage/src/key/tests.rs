//! The rows of the decision about keys.

use jiff::{SignedDuration, Timestamp};
use serde_json::json;

use super::{
    decide::{GRACE, KeySituation},
    inputs::*,
    permissions::add_access,
    problem::KeyReason,
    record::KeyRecord,
    step::*,
};
use crate::admin::*;

const OWN: &str = "app [routewright team/app new-uid]";
const PREDECESSOR: &str = "app [routewright team/app old-uid]";
const READ: Permissions = Permissions::new(true, false, false);
const NOW: Timestamp = Timestamp::constant(1_800_000_000, 0);

fn at(seconds: i64) -> Timestamp {
    NOW + SignedDuration::from_secs(seconds)
}

fn id(n: u8) -> KeyId {
    KeyId::parse(&format!("GK00000{n}")).unwrap()
}

fn credentials(n: u8) -> Credentials {
    Credentials {
        id: id(n),
        secret: SecretKey::parse(&format!("secret-of-the-key-{n}")).unwrap(),
    }
}

fn bucket() -> BucketId {
    BucketId::parse(&"b".repeat(64)).unwrap()
}

/// The inputs of one decision. At first the object is served: key 1 exists, is published, and may read the bucket.
struct Row {
    wanted: WantedKey,
    record: KeyRecord,
    observed: KeyObservations,
}

impl Row {
    fn served() -> Self {
        let object = json!({
            "metadata": {"namespace": "team", "name": "app", "uid": "new-uid"}, "spec": {"clusterRef": {"name": "garage"}},
        });
        let mut row = Self {
            wanted: WantedKey::of(&serde_json::from_value(object).unwrap()),
            record: KeyRecord::default(),
            observed: KeyObservations::default(),
        };
        row.wanted.access.push(WantedAccess {
            bucket: "team/site".into(),
            locator: BucketLocator::Id(bucket()),
            permissions: READ,
            is_requested: false,
        });
        (row.wanted.published, row.wanted.witnesses) = (Some(credentials(1)), vec![bucket()]);
        (row.wanted.absences.now, row.wanted.restore.began_at) = (NOW, NOW);
        (row.record.current, row.record.created_at) = (Some(id(1)), Some(at(-100)));
        add_access(&mut row.record.managed.buckets, &bucket(), "team/site", READ);
        row.has(1, OWN);
        row
    }

    /// Garage has this key, with read on the bucket.
    fn has(&mut self, n: u8, name: &str) -> &mut Self {
        let mut key = KeyInfo {
            access_key_id: id(n),
            secret_access_key: credentials(n).secret,
            name: name.into(),
            expiration: None,
            permissions: KeyRights::default(),
            buckets: Vec::new(),
        };
        key.set_permissions(&bucket(), READ);
        self.observed.keys.insert(id(n), Some(key));
        self
    }

    fn key(&mut self, n: u8) -> &mut KeyInfo {
        self.observed.keys.get_mut(&id(n)).unwrap().as_mut().unwrap()
    }

    /// Garage first gave the present answers `seconds` ago.
    fn answers_since(&mut self, seconds: i64) -> &mut Self {
        self.wanted.absences.now = at(-seconds);
        self.wanted.absences.update(&self.record, &self.observed, false);
        self.wanted.absences.now = NOW;
        self
    }

    /// Garage denies this key, and first did so `seconds` ago.
    fn denies(&mut self, n: u8, seconds: i64) -> &mut Self {
        self.observed.keys.insert(id(n), None);
        self.answers_since(seconds)
    }

    fn witness(&mut self, exists: bool) -> &mut Self {
        self.observed.witnesses.insert(bucket(), exists);
        self
    }

    /// Garage lists the keys that it has, the highest number as the newest.
    fn lists(&mut self) -> &mut Self {
        let keys = self.observed.keys.values().flatten().zip(0..);
        let listed = keys.map(|(key, age)| ListedKey {
            id: key.access_key_id.to_string(),
            name: key.name.clone(),
            created: Some(at(age)),
        });
        self.observed.listed = Some(listed.collect());
        self
    }

    /// The record holds a local alias that the buckets have dropped. Garage has hidden that alias for `seconds`.
    fn hides_alias(&mut self, seconds: i64) -> &mut Self {
        self.record.managed.aliases.insert(super::record::RecordedAlias {
            id: bucket(),
            source: "GarageBucket team/site".into(),
            alias: "data".into(),
        });
        self.answers_since(seconds)
    }

    /// The spec dropped `allBuckets` `seconds` ago, and Garage shows nothing of it.
    fn drops_all_buckets(&mut self, seconds: i64) -> &mut Self {
        self.record.managed.all_buckets = READ;
        self.wanted.absences.now = at(-seconds);
        self.wanted.absences.withdraw(READ);
        self.wanted.absences.now = NOW;
        self
    }

    fn new_object(&mut self) -> &mut Self {
        (self.record, self.wanted.published) = (KeyRecord::default(), None);
        self
    }

    /// Key 0 is the previous key, and its overlap of an hour ends in `seconds`.
    fn overlaps(&mut self, seconds: i64) -> &mut Self {
        self.wanted.rotation.overlap = SignedDuration::from_hours(1);
        self.record.previous = Some(id(0));
        (self.record.replaced_at, self.record.overlap_ends_at) =
            (Some(at(seconds - 3600)), Some(at(seconds)));
        self.has(0, OWN)
    }

    fn imports(&mut self) -> &mut Self {
        (self.wanted.is_imported, self.wanted.import) = (true, Some(credentials(1)));
        self
    }

    fn goal(&mut self, goal: Goal) -> &mut Self {
        self.wanted.goal = goal;
        self
    }

    fn loses_grant(&mut self) -> &mut Self {
        self.wanted.access.clear();
        self.goal(Goal::Restrict(KeyReason::GrantDenied.because("no grant")))
    }

    fn requests_rotation(&mut self) -> &mut Self {
        self.wanted.rotation.request = Some("now".into());
        self
    }

    fn receipt(&mut self) -> &mut Self {
        self.record.import_proof = Some(self.wanted.prove_import(&credentials(1)));
        self
    }

    /// Describes the next step. Keys appear as their numbers, and a record as `current/previous` and its count of buckets.
    fn decide(&self) -> String {
        let situation = KeySituation {
            wanted: &self.wanted,
            record: &self.record,
            observed: &self.observed,
            now: NOW,
        };
        let number = |id: Option<&KeyId>| {
            id.map_or("-", |id| id.as_str().trim_start_matches("GK00000"))
                .to_owned()
        };
        match situation.next_step() {
            KeyStep::Send(request) => format!("{} {}", request.call(), number(request.key())),
            KeyStep::FindBucket(alias) => format!("find {alias}"),
            KeyStep::FindWitness(_) => "find a witness".into(),
            KeyStep::DeleteStray(id) => format!("delete stray {}", number(Some(&id))),
            KeyStep::Announce(time) => format!("announce {}", time == NOW + GRACE),
            KeyStep::Persist(record, change) => format!(
                "{} {}/{} {}",
                change.map_or("record", KeyChange::as_str),
                number(record.current.as_ref()),
                number(record.previous.as_ref()),
                record.managed.buckets.len()
            ),
            KeyStep::End(end) => match *end {
                KeyEnd::Served(served) => served
                    .problem
                    .map_or("served", |problem| problem.reason.as_str())
                    .into(),
                KeyEnd::Refused(problem) => format!("refused {}", problem.reason.as_str()),
                KeyEnd::Gone { unverified } => format!("gone, leaves {}", number(unverified.as_ref())),
            },
        }
    }
}

type Table<'a> = &'a [(&'a str, fn(&mut Row), &'a str)];

#[track_caller]
fn check(table: Table<'_>) {
    let differences = table.iter().filter_map(|(name, change, expected)| {
        let mut row = Row::served();
        change(&mut row);
        let found = row.decide();
        (found != *expected).then(|| format!("{name}: {found}, not {expected}"))
    });
    assert_eq!(differences.collect::<Vec<_>>(), Vec::<String>::new());
}

#[test]
#[rustfmt::skip]
fn a_key_is_announced_created_recorded_and_aligned() {
    check(&[
        ("new", |r| _ = r.new_object(), "announce true"),
        ("announced", |r| r.new_object().observed.announced = Some(None), "CreateKey -"),
        ("created", |r| (r.new_object().observed.announced, r.observed.created) = (Some(None), Some(id(1))), "KeyCreated 1/- 0"),
        ("an earlier creation got no answer", |r| r.new_object().record.sweep_after = Some(at(9)), "ListKeys -"),
        ("not looked up", |r| r.observed.keys.clear(), "GetKeyInfo 1"),
        ("in order", |_| {}, "served"),
        ("changed in Garage", |r| r.key(1).permissions.create_bucket = true, "UpdateKey 1"),
        ("renamed in Garage", |r| _ = r.has(1, "by hand"), "refused KeyNotOwned"),
        ("a permission is recorded first", |r| (r.record.managed, r.key(1).buckets) = Default::default(), "record 1/- 1"),
        ("and then given", |r| r.key(1).buckets.clear(), "AllowBucketKey 1"),
        ("too much", |r| r.key(1).set_permissions(&bucket(), Permissions::ALL), "DenyBucketKey 1"),
        ("no longer wanted", |r| r.wanted.access.clear(), "DenyBucketKey 1"),
        ("revoked", |r| { r.wanted.access.clear(); r.key(1).buckets.clear(); r.observed.denied.insert((id(1), bucket()), READ); }, "record 1/- 0"),
        ("held", |r| r.wanted.access[0].locator = BucketLocator::Held, "served"),
        ("by alias", |r| r.wanted.access[0].locator = BucketLocator::Alias("site".into()), "find site"),
        ("all buckets", |r| (r.wanted.all_buckets, r.record.managed.all_buckets) = (READ, READ), "ListBuckets -"),
        ("expired", |r| (r.wanted.settings.expiration, r.key(1).expiration) = (Some(NOW), Some(NOW)), "KeyExpired"),
        ("no grant", |r| _ = r.loses_grant(), "DenyBucketKey 1"),
        ("no grant and nothing given", |r| r.new_object().loses_grant().observed.keys.clear(), "refused GrantDenied"),
    ]);
}

#[test]
#[rustfmt::skip]
fn a_rotation_overlaps_and_a_sweep_spares_the_keys_in_use() {
    fn created_by_old_key(row: &mut Row) -> &mut Row {
        let made = BucketId::parse(&"c".repeat(64)).unwrap();
        row.key(0).set_permissions(&made, Permissions::ALL);
        row.key(0).set_alias(&made, "data", true);
        row
    }
    check(&[
        ("requested", |r| _ = r.requests_rotation().lists(), "announce true"),
        ("request already served", |r| r.requests_rotation().record.rotation_request = Some("now".into()), "served"),
        ("old enough", |r| r.lists().wanted.rotation.every = Some(SignedDuration::from_secs(100)), "announce true"),
        ("too young", |r| r.wanted.rotation.every = Some(SignedDuration::from_secs(101)), "served"),
        ("no Secret yet", |r| r.requests_rotation().wanted.published = None, "served"),
        ("a bucket is held", |r| r.requests_rotation().wanted.access[0].locator = BucketLocator::Held, "served"),
        ("created", |r| r.has(2, OWN).observed.created = Some(id(2)), "KeyRotated 2/1 1"),
        ("during an overlap", |r| _ = r.overlaps(1).requests_rotation(), "served"),
        ("the Secret has the old key", |r| r.overlaps(0).wanted.published = Some(credentials(0)), "served"),
        ("the overlap ends", |r| _ = r.overlaps(0), "DeleteKey 0"),
        ("the old key is deleted", |r| _ = r.overlaps(0).denies(0, 0).observed.deleted.insert(id(0)), "record 1/- 1"),
        ("the old key is another's", |r| _ = r.overlaps(9).has(0, "by hand"), "record 1/- 1"),
        ("the old key created a bucket", |r| _ = created_by_old_key(r.overlaps(0)), "AllowBucketKey 1"),
        ("a sweep is not due", |r| r.has(2, OWN).lists().record.sweep_after = Some(at(1)), "served"),
        ("a sweep checks the record first", |r| r.has(2, OWN).lists().record.sweep_after = Some(NOW), "record 1/- 1"),
        ("a stray", |r| (r.has(2, OWN).lists().record.sweep_after, r.observed.is_record_fresh) = (Some(NOW), true), "delete stray 2"),
        ("no stray: in the Secret", |r| { (r.has(2, OWN).lists().record.sweep_after, r.observed.is_record_fresh) = (Some(NOW), true); r.wanted.published = Some(credentials(2)); }, "record 1/- 1"),
        ("no stray: another uid", |r| (r.has(2, PREDECESSOR).lists().record.sweep_after, r.observed.is_record_fresh) = (Some(NOW), true), "record 1/- 1"),
    ]);
}

#[test]
#[rustfmt::skip]
fn a_key_that_garage_denies_needs_time_and_a_witness() {
    check(&[
        ("denied", |r| _ = r.denies(1, 0), "find a witness"),
        ("once", |r| _ = r.denies(1, 19).witness(true), "refused KeyLost"),
        ("by another Garage", |r| _ = r.denies(1, 9999).witness(false), "refused KeyLost"),
        ("without any witness", |r| r.denies(1, 9999).wanted.witnesses.clear(), "refused KeyLost"),
        ("once after another Garage", |r| r.denies(1, 9999).witness(true).wanted.absences.is_unwitnessed = true, "refused KeyLost"),
        ("confirmed", |r| _ = r.denies(1, 20).witness(true).lists(), "announce true"),
        ("confirmed by the user", |r| _ = r.denies(1, 20).requests_rotation().lists(), "announce true"),
        ("the replaced id stays", |r| (r.denies(1, 20).has(2, OWN).observed.announced, r.observed.created) = (Some(None), Some(id(2))), "KeyReplaced 2/1 1"),
        ("an import is not copied", |r| _ = r.imports().denies(1, 9999).witness(false), "refused KeyLost"),
        ("the record of a permission stays", |r| _ = r.loses_grant().denies(1, 9999), "refused GrantDenied"),
        ("a permission that Garage does not show", |r| { r.wanted.access.clear(); r.key(1).buckets.clear(); }, "DenyBucketKey 1"),
        ("an alias, once", |r| { r.wanted.access[0].locator = BucketLocator::Alias("site".into()); r.observed.aliases.insert("site".into(), None); }, "BucketNotFound"),
        ("a local alias that Garage does not show", |r| _ = r.hides_alias(19), "served"),
        ("a local alias, confirmed", |r| _ = r.hides_alias(20), "record 1/- 1"),
        ("all buckets, just dropped", |r| _ = r.drops_all_buckets(19), "served"),
        ("all buckets, dropped a while ago", |r| _ = r.drops_all_buckets(20), "record 1/- 1"),
        ("the old key, once", |r| _ = r.overlaps(0).denies(0, 0), "served"),
        ("the old key, confirmed", |r| _ = r.overlaps(0).denies(0, 20), "record 1/- 1"),
        ("both keys", |r| _ = r.overlaps(0).denies(0, 99).denies(1, 99).witness(false), "refused KeyLost"),
    ]);
}

#[test]
#[rustfmt::skip]
fn an_import_needs_the_secret_and_never_changes_a_foreign_key() {
    check(&[
        ("Garage lacks it", |r| _ = r.new_object().imports().denies(1, 0), "ImportKey 1"),
        ("Garage once had it", |r| r.new_object().imports().denies(1, 0).observed.is_id_taken = true, "refused ImportFailed"),
        ("malformed", |r| r.new_object().imports().denies(1, 0).observed.is_import_malformed = true, "refused ImportFailed"),
        ("another secret", |r| r.new_object().imports().key(1).secret_access_key = credentials(2).secret, "refused ImportFailed"),
        ("claimed", |r| r.new_object().imports().has(1, PREDECESSOR).wanted.is_claimed = true, "refused KeyClaimed"),
        ("foreign", |r| _ = r.new_object().imports().has(1, "by hand"), "KeyImported 1/- 0"),
        ("foreign, with an expiry", |r| r.imports().has(1, "by hand").receipt().wanted.settings.expiration = Some(at(9)), "Unsupported"),
    ]);
}

#[test]
#[rustfmt::skip]
fn a_takeover_needs_the_name_and_a_proof() {
    fn restored(row: &mut Row) -> &mut Row {
        row.new_object().has(1, PREDECESSOR).lists()
    }
    fn with_secret(row: &mut Row) -> &mut Row {
        restored(row).wanted.restore.secret = Some(credentials(1));
        row
    }
    fn with_obstacle(row: &mut Row) -> &mut Row {
        with_secret(row).wanted.restore.obstacle = Some(KeyReason::BucketNotFound.because("not yet"));
        row
    }
    check(&[
        ("no proof", |r| _ = restored(r), "announce true"),
        ("the Secret", |r| _ = with_secret(r), "KeyRestored 1/- 0"),
        ("a guessed secret", |r| with_secret(r).key(1).secret_access_key = credentials(2).secret, "announce true"),
        ("the status", |r| r.has(1, PREDECESSOR).lists().wanted.published = None, "KeyRestored 1/- 1"),
        ("an import", |r| _ = restored(r).imports(), "KeyRestored 1/- 0"),
        ("consent takes the newest", |r| restored(r).has(2, PREDECESSOR).lists().wanted.restore.has_consent = true, "KeyRestored 2/1 0"),
        ("another namespace", |r| with_secret(r).has(1, "app [routewright tea/app old-uid]").lists().wanted.restore.has_consent = true, "announce true"),
        ("another name", |r| _ = with_secret(r).has(1, "app [routewright team/app-2 old-uid]"), "announce true"),
        ("a marker in spec.name", |r| with_secret(r).has(1, "a [routewright team/app x] [routewright evil/app y]").lists().wanted.restore.has_consent = true, "announce true"),
        ("the rest has not arrived", |r| _ = with_obstacle(r), "refused BucketNotFound"),
        ("the rest never arrives", |r| with_obstacle(r).wanted.restore.began_at = at(-120), "KeyRestored 1/- 0"),
        ("the old key is renamed first", |r| _ = r.overlaps(9).has(0, PREDECESSOR).has(1, PREDECESSOR).lists().receipt(), "UpdateKey 0"),
        ("the current key last", |r| _ = r.overlaps(9).has(1, PREDECESSOR).lists().receipt(), "UpdateKey 1"),
        ("an import that an earlier version left foreign", |r| { r.imports().has(1, PREDECESSOR).receipt().record.managed = Default::default(); r.wanted.restore.buckets.push(NamedBucket { id: bucket(), source: "team/site".into(), permissions: READ, aliases: [].into() }); }, "KeyRestored 1/- 1"),
        ("the receipt waits for the Secret", |r| r.receipt().wanted.published = None, "served"),
        ("the receipt goes", |r| _ = r.receipt(), "record 1/- 1"),
        ("a copy took the key", |r| _ = r.has(1, PREDECESSOR), "refused KeyNotOwned"),
        ("the status forgot the key", |r| r.lists().record = KeyRecord::default(), "KeyRestored 1/- 0"),
        ("the Secret's key is denied", |r| _ = with_secret(r).denies(1, 9999).witness(false), "refused KeyLost"),
    ]);
}

#[test]
#[rustfmt::skip]
fn a_deletion_removes_only_marked_keys_and_waits_for_a_doubtful_one() {
    fn deleted(row: &mut Row) -> &mut Row {
        row.goal(Goal::Delete)
    }
    check(&[
        ("own", |r| _ = deleted(r), "DeleteKey 1"),
        ("then the strays", |r| _ = deleted(r).denies(1, 0).observed.deleted.insert(id(1)), "ListKeys -"),
        ("done", |r| _ = deleted(r).denies(1, 0).lists().observed.deleted.insert(id(1)), "gone, leaves -"),
        ("another's", |r| _ = deleted(r).has(1, PREDECESSOR).lists(), "gone, leaves 1"),
        ("denied and listed", |r| _ = deleted(r).lists().denies(1, 0), "DeleteKey 1"),
        ("denied once", |r| _ = deleted(r).denies(1, 0).lists().witness(true), "refused KeyLost"),
        ("denied twice", |r| _ = deleted(r).denies(1, 20).lists().witness(true), "gone, leaves -"),
        ("denied by another Garage", |r| _ = deleted(r).denies(1, 299).lists().witness(false), "refused KeyLost"),
        ("for five minutes", |r| _ = deleted(r).denies(1, 300).lists().witness(false), "gone, leaves 1"),
        ("a creation may still happen", |r| deleted(r).new_object().denies(1, 0).lists().record.sweep_after = Some(at(1)), "refused CreationUnanswered"),
        ("a released import", |r| _ = r.imports().goal(Goal::Release), "DenyBucketKey 1"),
        ("that may create buckets", |r| r.imports().goal(Goal::Release).key(1).permissions.create_bucket = true, "UpdateKey 1"),
        ("a foreign one keeps that right", |r| r.imports().has(1, "by hand").goal(Goal::Release).key(1).permissions.create_bucket = true, "DenyBucketKey 1"),
    ]);
}
