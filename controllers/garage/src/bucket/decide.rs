//! Picks the next step of the state machine. Pure: no client and no clock.

use super::{
    Creation, Deletion, Doubt, End, KeptSettings, Known, Phase, Refusal, RefusalReason, StatusProjection,
    Unsupported, Usage, WantedBucket,
    hazards::plan_hazard_removal,
    rules::{RuleStep, pick_rule_step},
    step::{Lookup, Observed, Question, Step},
    values::{reservation_alias, wanted_alias, wanted_quotas, website_url},
};
use crate::{
    admin::{BucketId, BucketInfo, BucketQuotas},
    facts::alias::{RESERVATION_PREFIX, is_reservation},
};

pub(super) fn next_step(wanted: &WantedBucket, known: &Known, observed: &Observed) -> Step {
    if let Some(step) = pick_hazard_step(wanted, known, observed) {
        return step;
    }
    let step = match wanted.deletion {
        Some(deletion) => next_deleting(wanted, known, observed, deletion),
        None => next_living(wanted, known, observed),
    };
    step.unwrap_or_else(|refusal| Step::End(End::Refuse(refusal)))
}

/// Comes before all other steps: neither a refused spec nor a waiting deletion may leave Garage in danger.
fn pick_hazard_step(wanted: &WantedBucket, known: &Known, observed: &Observed) -> Option<Step> {
    let is_own = known.claimed_by.is_none() && wanted.deletion != Some(Deletion::Retain);
    let recorded = known.bucket_id.as_deref().filter(|_| is_own)?;
    match &observed.by_id {
        // A refused spec causes no lookup by itself.
        Lookup::Unknown if known.shows_hazard => Some(Step::Look(Question::Id(BucketId::parse(recorded)?))),
        Lookup::Found(info) if info.id.as_str() == recorded => {
            plan_hazard_removal(info).map(|removal| Step::RemoveHazards(info.id.clone(), removal))
        }
        _ => None,
    }
}

fn next_living(wanted: &WantedBucket, known: &Known, observed: &Observed) -> Result<Step, Refusal> {
    if let Some(Unsupported { field, why }) = &wanted.unsupported {
        return Err(Refusal::new(RefusalReason::Unsupported, field, why));
    }
    let alias = wanted_alias(wanted)?;
    let quotas = wanted_quotas(wanted)?;
    let recorded = recorded_id(known)?;
    let detail = "must be the bucket's whole id, 64 lower-case hexadecimal digits";
    let asked_for = parse_id(wanted.bucket_id.as_deref(), "spec.bucketId", detail)?;
    match (recorded, asked_for) {
        (Some(recorded), Some(asked_for)) if recorded != asked_for => Err(Refusal::new(
            RefusalReason::BucketIdChanged,
            "spec.bucketId",
            "differs from status.bucketId; this object keeps the bucket it has, \
             create another GarageBucket to adopt another one",
        )),
        (Some(id), _) => {
            if let Some(other) = &known.claimed_by {
                return Err(Refusal::new(
                    RefusalReason::BucketClaimed,
                    "status.bucketId",
                    &format!(
                        "the older GarageBucket {other} has this bucket too and keeps it; this object \
                         changes nothing in Garage. Delete it, which leaves the bucket alone, or delete the other one"
                    ),
                ));
            }
            next_recorded(wanted, known, observed, &id, alias, quotas)
        }
        (None, Some(id)) => next_adopting(wanted, known, observed, id, alias),
        (None, None) => next_creating(wanted, known, observed, alias),
    }
}

fn recorded_id(known: &Known) -> Result<Option<BucketId>, Refusal> {
    let detail = "is not a bucket id; only this operator may write the status";
    parse_id(known.bucket_id.as_deref(), "status.bucketId", detail)
}

fn parse_id(text: Option<&str>, field: &'static str, detail: &str) -> Result<Option<BucketId>, Refusal> {
    let invalid = || Refusal::new(RefusalReason::InvalidBucketId, field, detail);
    let text = text.filter(|text| !text.is_empty());
    text.map(|text| BucketId::parse(text).ok_or_else(invalid))
        .transpose()
}

/// Returns this object's reservation alias, and whether it is recorded. An annotation with another alias is ignored:
/// a user could take the bucket of another object with it.
fn own_reservation(wanted: &WantedBucket, known: &Known) -> (String, bool) {
    let own = reservation_alias(&wanted.namespace, &wanted.name, &wanted.uid);
    let written = known.reservation.as_deref() == Some(own.as_str());
    (own, written)
}

fn next_creating(
    wanted: &WantedBucket,
    known: &Known,
    observed: &Observed,
    alias: &str,
) -> Result<Step, Refusal> {
    let (own, written) = own_reservation(wanted, known);
    if written {
        match &observed.by_reservation {
            Lookup::Unknown => return Ok(Step::Look(Question::Reservation(own))),
            Lookup::Found(info) => return Ok(Step::PersistBucketId(info.id.clone())),
            Lookup::Absent => {}
        }
    }
    match &observed.by_alias {
        Lookup::Unknown => Ok(Step::Look(Question::Alias(alias.to_owned()))),
        Lookup::Found(_) => Err(alias_taken(wanted, alias)),
        Lookup::Absent if written => Ok(Step::Create(own)),
        Lookup::Absent => Ok(Step::PersistReservation(own)),
    }
}

fn next_adopting(
    wanted: &WantedBucket,
    known: &Known,
    observed: &Observed,
    id: BucketId,
    alias: &str,
) -> Result<Step, Refusal> {
    if let Some(other) = &known.claimed_by {
        return Err(Refusal::new(
            RefusalReason::BucketClaimed,
            "spec.bucketId",
            &format!("GarageBucket {other} already has this bucket"),
        ));
    }
    // An earlier run may have created a bucket before the object asked for another one.
    let (own, written) = own_reservation(wanted, known);
    if written {
        match &observed.by_reservation {
            Lookup::Unknown => return Ok(Step::Look(Question::Reservation(own))),
            Lookup::Found(_) if observed.not_empty => {
                return Err(Refusal::new(
                    RefusalReason::BucketNotEmpty,
                    "spec.bucketId",
                    &format!(
                        "the bucket that was created for this object before (alias {own}) \
                         holds objects; empty it, or remove spec.bucketId to keep it"
                    ),
                ));
            }
            Lookup::Found(info) if info.id != id => return Ok(Step::DiscardReserved(info.id.clone())),
            Lookup::Found(_) | Lookup::Absent => {}
        }
    }
    match &observed.by_id {
        Lookup::Unknown => Ok(Step::Look(Question::Id(id))),
        Lookup::Found(info) => {
            if let Some(step) = inherit_reservation(known, info, &own, alias)? {
                return Ok(step);
            }
            // The settings come first: a bucket with a recorded id and no such record gets exactly its spec.
            Ok(match KeptSettings::find(wanted, info) {
                kept if kept == known.kept => Step::PersistBucketId(id),
                kept => Step::PersistKept(kept),
            })
        }
        Lookup::Absent => Err(Refusal::new(
            RefusalReason::BucketNotFound,
            "spec.bucketId",
            "Garage has no bucket with this id",
        )),
    }
}

/// Records the reservation that an earlier object has left on an adopted bucket, so that a later step removes it.
fn inherit_reservation(
    known: &Known,
    info: &BucketInfo,
    own: &str,
    alias: &str,
) -> Result<Option<Step>, Refusal> {
    let mut others = info
        .global_aliases
        .iter()
        .filter(|other| is_reservation(other) && *other != own);
    let Some(other) = others.next() else {
        return Ok(None);
    };
    let is_recorded = known.reservation.as_ref() == Some(other);
    // A backup can date from between the binding of the alias and the removal of the reservation.
    let is_restored = is_recorded && info.has_alias(alias);
    let is_abandoned = other.starts_with(RESERVATION_PREFIX) && !known.rival_reservations.contains(other);
    if (is_restored || is_abandoned) && others.next().is_none() {
        return Ok((!is_recorded).then(|| Step::PersistReservation(other.clone())));
    }
    Err(Refusal::new(
        RefusalReason::BucketClaimed,
        "spec.bucketId",
        "this bucket is being created for another object (it has a reservation \
         alias); if that object is gone, remove the reservation alias in Garage",
    ))
}

fn next_recorded(
    wanted: &WantedBucket,
    known: &Known,
    observed: &Observed,
    id: &BucketId,
    alias: &str,
    quotas: BucketQuotas,
) -> Result<Step, Refusal> {
    let is_bound = known.aliases.iter().any(|a| a == alias);
    let info = match &observed.by_id {
        // If the alias leads to the bucket, one answer shows both.
        Lookup::Unknown if is_bound && observed.by_alias == Lookup::Unknown => {
            return Ok(Step::Look(Question::Alias(alias.to_owned())));
        }
        Lookup::Unknown => return Ok(Step::Look(Question::Id(id.clone()))),
        Lookup::Found(info) => info,
        Lookup::Absent => {
            return Err(Refusal::new(
                RefusalReason::BucketLost,
                "status.bucketId",
                "Garage does not have the bucket, and nothing is created in its place; check the address in the \
                 GarageCluster and the data of Garage. If the bucket is lost, delete this GarageBucket and create it \
                 again for a new, empty one",
            ));
        }
    };
    let id = id.clone();
    if let Some(step) = pick_alias_step(wanted, known, observed, info, alias)? {
        return Ok(step);
    }
    let kept = known.kept.without_named(wanted);
    if kept != known.kept {
        return Ok(Step::PersistKept(kept));
    }
    if let Some(update) = kept.compute_update(info, wanted, quotas) {
        return Ok(Step::Update(id, update));
    }
    let rules = match pick_rule_step(&wanted.rules, known.rules, info, observed.has_written_rules) {
        RuleStep::Persist(kinds) => return Ok(Step::PersistRuleKinds(kinds)),
        RuleStep::Write(update) => return Ok(Step::UpdateRules(id, update)),
        RuleStep::End(outcome) => outcome,
    };
    if known.creation == Creation::Late {
        let (own, _) = own_reservation(wanted, known);
        match &observed.by_reservation {
            Lookup::Unknown => return Ok(Step::Look(Question::Reservation(own))),
            // The object has a second bucket, from a create that finished after the controller stopped waiting.
            Lookup::Found(stray) if stray.id != id && !observed.not_empty => {
                return Ok(Step::DiscardReserved(stray.id.clone()));
            }
            Lookup::Found(_) | Lookup::Absent => {}
        }
    }
    Ok(Step::End(End::Done(Box::new(StatusProjection {
        bucket_id: id,
        global_alias: alias.to_owned(),
        phase: rules.problem.as_ref().map_or(Phase::Ready, |_| Phase::Failed),
        rules,
        kept,
        records: known.copy_records(),
        website_enabled: info.website_access,
        website_url: website_url(info, alias, wanted.web_root.as_deref(), wanted.is_https),
        website_config: info.website_config.clone().filter(|_| info.website_access),
        usage: Usage::of(info),
        created_at: info.created.clone(),
    }))))
}

/// Returns `None` once the wanted alias leads to the bucket, and the object's earlier aliases do not, unless they are held.
fn pick_alias_step(
    wanted: &WantedBucket,
    known: &Known,
    observed: &Observed,
    info: &BucketInfo,
    alias: &str,
) -> Result<Option<Step>, Refusal> {
    let id = info.id.clone();
    let mut kept = known.aliases.clone();
    kept.retain(|a| a == alias || (info.has_alias(a) && !observed.lost_aliases.contains(a)));
    if !kept.iter().any(|a| a == alias) {
        // Record the alias before binding it, so that a later change of the spec finds it.
        kept.push(alias.to_owned());
        return Ok(Some(Step::PersistAliases(kept)));
    }
    match &observed.by_alias {
        _ if observed.alias_taken => return Err(alias_taken(wanted, alias)),
        Lookup::Found(other) if other.id != id => return Err(alias_taken(wanted, alias)),
        Lookup::Found(_) if info.has_alias(alias) => {}
        Lookup::Unknown if info.has_alias(alias) => {
            return Ok(Some(Step::Look(Question::Alias(alias.to_owned()))));
        }
        _ => return Ok(Some(Step::AddAlias(id, alias.to_owned()))),
    }
    let is_removable = |a: &String| {
        info.has_alias(a) && !observed.lost_aliases.contains(a) && !observed.dangling_aliases.contains(a)
    };
    let (own, _) = own_reservation(wanted, known);
    if is_removable(&own) {
        return Ok(Some(Step::DropReservation(id, own)));
    }
    // A half-made bucket that was restored or retained has the reservation of the earlier object.
    if let Some(earlier) = known
        .reservation
        .as_ref()
        .filter(|a| is_reservation(a) && is_removable(a))
    {
        return Ok(Some(Step::DropReservation(id, earlier.clone())));
    }
    if let Some(old) = kept
        .iter()
        .find(|a| *a != alias && is_removable(a) && !known.held_aliases.contains(a))
    {
        return Ok(Some(Step::RemoveOldAlias(id, old.clone())));
    }
    Ok((kept != known.aliases).then_some(Step::PersistAliases(kept)))
}

fn next_deleting(
    wanted: &WantedBucket,
    known: &Known,
    observed: &Observed,
    deletion: Deletion,
) -> Result<Step, Refusal> {
    if deletion == Deletion::Retain || known.claimed_by.is_some() {
        return Ok(Step::End(End::Gone));
    }
    if observed.not_empty || matches!(&observed.by_id, Lookup::Found(info) if info.objects > 0) {
        let offer = if wanted.wants_emptying {
            ""
        } else {
            "set emptyOnDelete to destroy them, "
        };
        return Ok(Step::End(End::Stay(Refusal::new(
            RefusalReason::BucketNotEmpty,
            "spec.deletionPolicy",
            &format!(
                "the bucket still holds objects and is kept; empty it, {offer}or set deletionPolicy: Retain"
            ),
        ))));
    }
    if let Some(id) = recorded_id(known)? {
        let wait = |doubt| Ok(Step::End(End::Stay(describe_doubt(doubt))));
        match observed.by_id {
            Lookup::Unknown if known.has_held_objects => return Ok(Step::Look(Question::Id(id))),
            Lookup::Found(_) if known.doubts.contains(&Doubt::Empty) => return wait(Doubt::Empty),
            Lookup::Unknown | Lookup::Found(_) => return Ok(Step::Delete(id)),
            Lookup::Absent if known.doubts.contains(&Doubt::Absent) && !observed.has_deleted => {
                return wait(Doubt::Absent);
            }
            Lookup::Absent => {}
        }
    }
    // A run may have been killed after creating a bucket and before recording it, and a creation that was given up
    // may have happened late.
    let (own, written) = own_reservation(wanted, known);
    Ok(match &observed.by_reservation {
        // A replace drops the annotation of a bound bucket, but not the memory of an unanswered creation.
        _ if !written && known.creation == Creation::Settled => Step::End(End::Gone),
        Lookup::Unknown => Step::Look(Question::Reservation(own)),
        Lookup::Absent if known.creation == Creation::Open => Step::End(End::Stay(Refusal::new(
            RefusalReason::CreationUnanswered,
            "status.bucketId",
            "the creation of a bucket was not answered, so one may still appear in Garage; it \
             is looked for once more before this object goes",
        ))),
        Lookup::Absent => Step::End(End::Gone),
        Lookup::Found(info) => Step::Delete(info.id.clone()),
    })
}

fn describe_doubt(doubt: Doubt) -> Refusal {
    let answer = match doubt {
        Doubt::Absent => "does not find the bucket",
        Doubt::Empty => "shows the bucket as empty now",
    };
    let detail = format!(
        "Garage {answer}, but the node that answers may be behind; the deletion goes on when Garage has a \
         quorum and repeats this after half a minute. Or set deletionPolicy: Retain"
    );
    Refusal::new(RefusalReason::DeletionUnconfirmed, "status.bucketId", &detail)
}

/// Returns the answer that a refusal waits to hear again.
pub(super) fn find_doubt(refusal: &Refusal) -> Option<Doubt> {
    [Doubt::Absent, Doubt::Empty]
        .into_iter()
        .find(|doubt| describe_doubt(*doubt) == *refusal)
}

fn alias_taken(wanted: &WantedBucket, alias: &str) -> Refusal {
    let field = if wanted.global_alias.as_deref().is_some_and(|a| !a.is_empty()) {
        "spec.globalAlias"
    } else {
        "metadata.name"
    };
    // The message omits the other bucket's id: a user who knows the id can adopt that bucket.
    let adoption = match wanted.bucket_id.as_deref() {
        None | Some("") => {
            ". If that bucket is yours, set spec.bucketId, or after a restore ask for the annotation routewright.dev/restore-buckets on the GarageCluster"
        }
        Some(_) => ", such as an alias that the bucket of spec.bucketId has",
    };
    Refusal {
        reason: RefusalReason::AliasTaken,
        field,
        message: format!(
            "{field}: the alias {alias:?} belongs to another bucket in Garage; choose another spec.globalAlias{adoption}"
        ),
    }
}
