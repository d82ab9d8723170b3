//! Plans the work for one route, Tyk by Tyk: which APIs to write, which to remove, which to leave untouched, and which ids
//! to record before the first write. Pure.
//!
//! The model decides which APIs are wanted and which may stay. This file compares that with the recorded ids.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};

use crate::{
    access::{
        filter_policies::{FilterPolicy, list_policies},
        policy::POLICY_ID,
    },
    annotation::{MAX_IDS, RecordedIds, TykPlace},
    objects::{Key, digest::hash_fields},
    sync::PackedApi,
    translate::{self, OasApi, Owner, attach, certificate_id, identity},
    verdict::{ApiPlan, CertificateUse, Connection, RouteVerdict},
};

/// An API that the model wants.
#[derive(Clone, PartialEq)]
pub(super) struct WantedApi {
    pub(super) id: String,
    pub(super) gateway: Key,
    /// Host and path, for messages.
    pub(super) label: String,
    pub(super) connection: Arc<Connection>,
    pub(super) document: Result<Arc<PackedApi>, Refused>,
    pub(super) certificates: Vec<CertificateUse>,
}

/// Formats the label of a [`WantedApi`].
pub(super) fn format_label(host: Option<&str>, path: &str) -> String {
    match host {
        Some(host) => format!("host {host}, path {path}"),
        None => format!("any host, path {path}"),
    }
}

// A document may hold the secrets of a definition.
impl fmt::Debug for WantedApi {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WantedApi")
            .field("id", &self.id)
            .field("label", &self.label)
            .field("refused", &self.document.as_ref().err())
            .finish_non_exhaustive()
    }
}

/// Why an API has no document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Refused {
    /// Reason of the condition Accepted.
    pub(super) reason: &'static str,
    pub(super) message: String,
}

/// The desired APIs of a route. The default is empty, which removes every API.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct WantedApis {
    pub(super) apis: Vec<WantedApi>,
    /// Ids that stay as they are if they are there.
    pub(super) keep: BTreeSet<String>,
}

impl WantedApis {
    pub(super) fn of(verdict: &Arc<RouteVerdict>) -> Self {
        let plans = verdict.apis.iter().enumerate();
        let apis =
            plans.map(|(index, plan)| translate_api(plan, |api| PackedApi::of_plan(&api, verdict, index)));
        Self {
            apis: apis
                .chain(list_policies(verdict).into_iter().map(want_policy))
                .collect(),
            keep: verdict.keep.values().flatten().cloned().collect(),
        }
    }

    /// A digest of the documents, with the owner that they are written for and the Tyk of each: eight hexadecimal digits,
    /// equal in every process.
    pub(super) fn digest(&self, owner: &Owner) -> String {
        let mut parts: Vec<(&str, String, String)> = self
            .apis
            .iter()
            .filter_map(|api| {
                let document = api.document.as_ref().ok()?;
                Some((
                    api.id.as_str(),
                    api.connection.digest(),
                    crate::objects::hex(document.digest.iter()),
                ))
            })
            .collect();
        parts.sort();
        let owner = [&owner.cluster, &owner.controller, &owner.uid].map(|text| &**text);
        let apis = parts
            .iter()
            .flat_map(|(id, tyk, document)| [*id, tyk.as_str(), document.as_str()]);
        hash_fields(owner.into_iter().chain(apis), 4)
    }
}

fn want_policy(policy: FilterPolicy<'_>) -> WantedApi {
    WantedApi {
        id: policy.document.id.clone(),
        gateway: policy.plan.gateway.clone(),
        label: format!("the policy of {} {}", policy.kind, policy.filter),
        connection: Arc::clone(&policy.plan.connection),
        document: Ok(Arc::new(policy.document.into())),
        certificates: Vec::new(),
    }
}

pub(super) fn translate_api(plan: &ApiPlan, pack: impl FnOnce(OasApi) -> PackedApi) -> WantedApi {
    // The model checks for conflicts too. This check ensures that no unchecked document is written.
    let document = match attach::conflict(plan) {
        Ok(Some(message)) => Err(Refused {
            reason: "AttachmentConflict",
            message,
        }),
        Ok(None) | Err(_) => translate::translate(plan)
            .map(|api| Arc::new(pack(api)))
            .map_err(|refusal| Refused {
                reason: "TranslationFailed",
                message: refusal.to_string(),
            }),
    };
    WantedApi {
        id: identity(plan),
        gateway: plan.gateway.clone(),
        label: format_label(plan.host.as_deref(), &plan.path),
        connection: Arc::clone(&plan.connection),
        document,
        certificates: plan
            .certificates
            .iter()
            .chain(plan.find_client_certificate())
            .cloned()
            .collect(),
    }
}

/// The work in one Tyk that a Gateway leads to.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct TykTask {
    pub(super) connection: Arc<Connection>,
    pub(super) place: TykPlace,
    pub(super) apis: Vec<ApiToWrite>,
    pub(super) remove: BTreeSet<String>,
    /// By Tyk's id.
    pub(super) certificates: BTreeMap<String, CertificateUse>,
}

impl TykTask {
    /// Returns the ids of the APIs to write.
    pub(super) fn ids(&self) -> impl Iterator<Item = &str> {
        self.apis.iter().map(|write| &*write.api.id)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct ApiToWrite {
    pub(super) gateway: Key,
    /// Host and path.
    pub(super) label: String,
    pub(super) api: Arc<PackedApi>,
}

/// Recorded APIs in a Tyk that the route's Gateways no longer lead to, and policies that its APIs no longer name. They are handled after the tasks.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Leftover {
    /// See [`Connection::digest`].
    pub(super) tyk: String,
    /// Contexts that led there once; any that still does will do.
    pub(super) contexts: BTreeSet<Key>,
    pub(super) remove: BTreeSet<String>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct SyncPlan {
    /// The ids to record before the first write.
    pub(super) before: RecordedIds,
    /// The tasks run first, concurrently.
    pub(super) tasks: Vec<TykTask>,
    pub(super) leftovers: Vec<Leftover>,
    /// Gateway, label and reason of each API without a document. Its last document stays in Tyk.
    pub(super) refused: Vec<(Key, String, Refused)>,
}

impl SyncPlan {
    /// Drops the writes of APIs that do not exist yet, by `exists(tyk, id)`. An API that was to move stays in its old Tyk.
    pub(super) fn drop_new_apis(&mut self, exists: impl Fn(&str, &str) -> bool) {
        for task in &mut self.tasks {
            let is_new = |write: &mut ApiToWrite| !exists(&task.place.tyk, &write.api.id);
            for dropped in task.apis.extract_if(.., is_new) {
                for leftover in &mut self.leftovers {
                    leftover.remove.remove(&*dropped.api.id);
                }
            }
        }
    }
}

/// Compares the wanted APIs with the recorded ids.
///
/// * An id that is wanted at the Tyk where it is recorded stays there, and is written again if it differs.
/// * An id that may be kept, or whose document is refused, stays wherever it is recorded; nothing is created from it.
/// * Every other id is removed where it is recorded.
pub(super) fn plan_sync(wanted: &WantedApis, recorded: RecordedIds) -> SyncPlan {
    let mut tasks = create_tasks(wanted);
    let mut before = recorded.regroup(|tyk| Some(tasks.get(tyk)?.place.context.clone()));
    let mut sync_plan = SyncPlan::default();
    let mut kept: BTreeSet<&str> = wanted.keep.iter().map(String::as_str).collect();
    for api in &wanted.apis {
        let Some(task) = tasks.get_mut(&api.connection.digest()) else {
            continue;
        };
        let full = || Refused {
            reason: "TranslationFailed",
            message: format!(
                "{} APIs of this route wait for their deletion in Tyk, and no more can be remembered: see the events of \
                 the route",
                before.len()
            ),
        };
        let document = match &api.document {
            Ok(_) if before.len() >= MAX_IDS && !before.has(&task.place, &api.id) => Err(full()),
            Ok(document) => Ok(document),
            Err(refused) => Err(refused.clone()),
        };
        match document {
            Ok(document) => {
                before.add(&task.place, api.id.as_str());
                // A certificate belongs to an organisation, and one gateway can serve several.
                let with_id = |used: &CertificateUse| {
                    (
                        certificate_id(&api.connection.org, &used.certificate),
                        used.clone(),
                    )
                };
                task.certificates.extend(api.certificates.iter().map(with_id));
                task.apis.push(ApiToWrite {
                    gateway: api.gateway.clone(),
                    label: api.label.clone(),
                    api: Arc::clone(document),
                });
            }
            Err(refused) => {
                kept.insert(&api.id);
                sync_plan
                    .refused
                    .push((api.gateway.clone(), api.label.clone(), refused));
            }
        }
    }
    sync_plan.leftovers = assign_removals(&before, &kept, &mut tasks);
    sync_plan.tasks = tasks
        .into_values()
        .filter(|task| !task.apis.is_empty() || !task.remove.is_empty())
        .collect();
    sync_plan.tasks.shrink_to_fit();
    sync_plan
        .tasks
        .iter_mut()
        .for_each(|task| task.apis.shrink_to_fit());
    sync_plan.before = before;
    sync_plan
}

/// Tasks by Tyk.
type Tasks = BTreeMap<String, TykTask>;

/// Two contexts may lead to one Tyk, and share the task of the first then.
fn create_tasks(wanted: &WantedApis) -> Tasks {
    let mut connections: Vec<&Arc<Connection>> = wanted.apis.iter().map(|api| &api.connection).collect();
    connections.sort_by_key(|connection| &connection.context);
    let mut tasks = Tasks::new();
    for connection in connections {
        tasks.entry(connection.digest()).or_insert_with(|| TykTask {
            place: TykPlace::of(connection),
            connection: Arc::clone(connection),
            apis: Vec::new(),
            remove: BTreeSet::new(),
            certificates: BTreeMap::new(),
        });
    }
    tasks
}

/// Hands each unwanted id to the task of its Tyk. Returns the policies, and the ids of Tyks without a task.
fn assign_removals(before: &RecordedIds, kept: &BTreeSet<&str>, tasks: &mut Tasks) -> Vec<Leftover> {
    let mut leftovers: BTreeMap<&str, Leftover> = BTreeMap::new();
    for (place, ids) in before.places() {
        let unwanted = ids.iter().filter(|id| !kept.contains(id.as_str()));
        let written: BTreeSet<&str> = tasks.get(&place.tyk).into_iter().flat_map(TykTask::ids).collect();
        let mut unwanted: Vec<String> = unwanted
            .filter(|id| !written.contains(id.as_str()))
            .cloned()
            .collect();
        if let Some(task) = tasks.get_mut(&place.tyk) {
            // A reload drops a policy before it replaces the APIs that name it, so policies go afterwards.
            task.remove
                .extend(unwanted.extract_if(.., |id| !id.starts_with(POLICY_ID)));
        }
        if !unwanted.is_empty() {
            let leftover = leftovers.entry(&place.tyk).or_insert_with(|| Leftover {
                tyk: place.tyk.clone(),
                contexts: BTreeSet::new(),
                remove: BTreeSet::new(),
            });
            leftover.contexts.insert(place.context.clone());
            leftover.remove.extend(unwanted);
        }
    }
    leftovers.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::translate::OasApi;
    use crate::{objects::Fingerprint, verdict::Mode};
    use serde_json::json;

    fn connection(context: &str, url: &str) -> Arc<Connection> {
        Arc::new(Connection {
            url: url.into(),
            org: "o".into(),
            mode: Mode::OpenSource,
            context: Key::new("tyk", context),
            fingerprint: Fingerprint("f".into()),
            fleet: Default::default(),
        })
    }

    fn id(n: u8) -> String {
        format!("gwapi-{n:020x}")
    }

    fn made(n: u8, connection: &Arc<Connection>) -> WantedApi {
        WantedApi {
            id: id(n),
            gateway: Key::new("infra", "edge"),
            label: format!("any host, path /{n}"),
            connection: Arc::clone(connection),
            document: Ok(Arc::new(
                OasApi {
                    id: id(n),
                    document: json!({ "n": n }),
                }
                .into(),
            )),
            certificates: Vec::new(),
        }
    }

    fn refused(n: u8, connection: &Arc<Connection>) -> WantedApi {
        WantedApi {
            document: Err(Refused {
                reason: "AttachmentConflict",
                message: "both".into(),
            }),
            ..made(n, connection)
        }
    }

    fn recorded(places: &[(&Arc<Connection>, &[u8])]) -> RecordedIds {
        let mut recorded = RecordedIds::default();
        for (connection, ids) in places {
            for n in *ids {
                recorded.add(&TykPlace::of(connection), id(*n));
            }
        }
        recorded
    }

    /// Of each task: what stands, what goes.
    fn tasks(sync_plan: &SyncPlan) -> Vec<(Vec<String>, Vec<String>)> {
        let of = |task: &TykTask| {
            let stand = task.apis.iter().map(|s| s.api.id.to_string()).collect();
            (stand, task.remove.iter().cloned().collect())
        };
        sync_plan.tasks.iter().map(of).collect()
    }

    fn goes(sync_plan: &SyncPlan) -> Vec<(Vec<String>, Vec<String>)> {
        let of = |leftover: &'_ Leftover| leftover.remove.iter().cloned().collect();
        let contexts = |leftover: &'_ Leftover| -> Vec<String> {
            leftover.contexts.iter().map(|c| c.name.clone()).collect()
        };
        sync_plan.leftovers.iter().map(|l| (contexts(l), of(l))).collect()
    }

    fn wanted(made: Vec<WantedApi>, keep: &[u8]) -> WantedApis {
        WantedApis {
            apis: made,
            keep: keep.iter().map(|n| id(*n)).collect(),
        }
    }

    #[test]
    fn what_is_wanted_is_remembered_before_it_is_written_and_the_rest_goes() {
        let tyk = connection("main", "http://tyk");
        let wanted = wanted(vec![made(1, &tyk), made(2, &tyk)], &[]);
        let sync_plan = plan_sync(&wanted, recorded(&[(&tyk, &[2, 3])]));
        assert_eq!(sync_plan.before, recorded(&[(&tyk, &[1, 2, 3])]));
        assert_eq!(tasks(&sync_plan), [(vec![id(1), id(2)], vec![id(3)])]);
        assert!(sync_plan.leftovers.is_empty());
    }

    #[test]
    fn the_digest_changes_with_every_document_and_with_nothing_else() {
        let tyk = connection("main", "http://tyk");
        let owner = |uid: &str| Owner {
            cluster: "c".into(),
            controller: "example.org/tyk".into(),
            route: Key::new("shop", "r"),
            uid: uid.into(),
        };
        let of = |made: Vec<WantedApi>| wanted(made, &[]).digest(&owner("1"));
        let digest = of(vec![made(1, &tyk), made(2, &tyk)]);
        assert_eq!(digest.len(), 8);
        // order, labels and another credential are no difference
        let mut rotated = (*tyk).clone();
        rotated.fingerprint = Fingerprint("other".into());
        let mut named = made(1, &Arc::new(rotated));
        named.label = "another".into();
        assert_eq!(of(vec![made(2, &tyk), named]), digest);
        // another document, one less, another Tyk, another owner are
        let mut other = made(1, &tyk);
        other.document = Ok(Arc::new(
            OasApi {
                id: id(1),
                document: json!({"n": 7}),
            }
            .into(),
        ));
        assert_ne!(of(vec![other, made(2, &tyk)]), digest);
        assert_ne!(of(vec![made(1, &tyk)]), digest);
        let far = connection("main", "http://far");
        assert_ne!(of(vec![made(1, &far), made(2, &tyk)]), digest);
        let again = wanted(vec![made(1, &tyk), made(2, &tyk)], &[]).digest(&owner("2"));
        assert_ne!(again, digest);
    }

    #[test]
    fn what_may_be_kept_stays_and_is_not_created() {
        let tyk = connection("main", "http://tyk");
        let sync_plan = plan_sync(&wanted(vec![], &[1, 2]), recorded(&[(&tyk, &[2, 3])]));
        assert_eq!(sync_plan.before, recorded(&[(&tyk, &[2, 3])]));
        assert!(sync_plan.tasks.is_empty(), "no Gateway leads there now");
        assert_eq!(goes(&sync_plan), [(vec!["main".to_owned()], vec![id(3)])]);
        // and with nothing to remove, the context is not resolved
        let sync_plan = super::plan_sync(&wanted(vec![], &[1, 2]), recorded(&[(&tyk, &[2])]));
        assert_eq!((sync_plan.tasks.len(), sync_plan.leftovers.len()), (0, 0));
    }

    #[test]
    fn a_refused_document_keeps_what_stands_and_creates_nothing() {
        let tyk = connection("main", "http://tyk");
        let both = vec![refused(1, &tyk), refused(2, &tyk), made(3, &tyk)];
        let sync_plan = plan_sync(&wanted(both, &[]), recorded(&[(&tyk, &[2, 4])]));
        assert_eq!(sync_plan.before, recorded(&[(&tyk, &[2, 3, 4])]));
        assert_eq!(tasks(&sync_plan), [(vec![id(3)], vec![id(4)])]);
        assert_eq!(sync_plan.refused.len(), 2);
    }

    #[test]
    fn nothing_wanted_removes_all() {
        let (one, two) = (connection("a", "http://one"), connection("b", "http://two"));
        let sync_plan = plan_sync(&WantedApis::default(), recorded(&[(&one, &[1]), (&two, &[2, 3])]));
        let mut all = goes(&sync_plan);
        all.sort();
        assert_eq!(
            all,
            [
                (vec!["a".to_owned()], vec![id(1)]),
                (vec!["b".to_owned()], vec![id(2), id(3)])
            ]
        );
        assert_eq!(
            super::plan_sync(&WantedApis::default(), RecordedIds::default()),
            SyncPlan::default()
        );
    }

    #[test]
    fn gateways_of_two_classes_are_two_tasks() {
        let (one, two) = (connection("a", "http://one"), connection("b", "http://two"));
        let sync_plan = plan_sync(
            &wanted(vec![made(1, &one), made(2, &two)], &[]),
            RecordedIds::default(),
        );
        let mut all = tasks(&sync_plan);
        all.sort();
        assert_eq!(all, [(vec![id(1)], vec![]), (vec![id(2)], vec![])]);
        assert_eq!(sync_plan.before, recorded(&[(&one, &[1]), (&two, &[2])]));
    }

    #[test]
    fn two_contexts_of_one_tyk_are_one_task_under_the_first() {
        let (a, b) = (connection("a", "http://tyk"), connection("b", "http://tyk"));
        for made in [vec![made(1, &a), made(2, &b)], vec![made(2, &b), made(1, &a)]] {
            let sync_plan = plan_sync(&wanted(made, &[]), recorded(&[(&b, &[2, 3])]));
            let [task] = sync_plan.tasks.as_slice() else {
                panic!("{sync_plan:?}");
            };
            assert_eq!((task.apis.len(), &task.connection), (2, &a));
            assert_eq!(task.remove, [id(3)].into());
            assert_eq!(sync_plan.before, recorded(&[(&a, &[1, 2, 3])]));
        }
    }

    #[test]
    fn two_organisations_of_one_gateway_share_one_task() {
        let a = connection("a", "http://tyk");
        let b = Arc::new(Connection {
            org: "other".into(),
            ..(*connection("b", "http://tyk")).clone()
        });
        for made in [vec![made(1, &a), made(2, &b)], vec![made(2, &b), made(1, &a)]] {
            // given what was remembered under either context
            let sync_plan = plan_sync(&wanted(made, &[]), recorded(&[(&b, &[2, 3]), (&a, &[1, 4])]));
            // then each is written as its organisation wants it, and what goes goes once
            let mut all = tasks(&sync_plan);
            all[0].0.sort();
            assert_eq!(all, [(vec![id(1), id(2)], vec![id(3), id(4)])]);
            assert!(sync_plan.tasks.iter().all(|task| task.place == TykPlace::of(&a)));
            assert_eq!(sync_plan.before, recorded(&[(&a, &[1, 2, 3, 4])]));
            assert!(sync_plan.leftovers.is_empty());
        }
    }

    #[test]
    fn a_context_that_was_replaced_by_another_of_the_same_tyk_moves_nothing() {
        let (old, new) = (connection("old", "http://tyk"), connection("new", "http://tyk"));
        let sync_plan = plan_sync(&wanted(vec![made(1, &new)], &[]), recorded(&[(&old, &[1])]));
        assert_eq!(tasks(&sync_plan), [(vec![id(1)], vec![])]);
        assert_eq!(sync_plan.before, recorded(&[(&new, &[1])]));
        assert!(sync_plan.leftovers.is_empty());
    }

    #[test]
    fn another_url_is_another_tyk_and_the_old_one_is_cleaned() {
        let (old, new) = (connection("main", "http://old"), connection("main", "http://new"));
        let sync_plan = plan_sync(&wanted(vec![made(1, &new)], &[]), recorded(&[(&old, &[1, 2])]));
        assert_eq!(tasks(&sync_plan), [(vec![id(1)], vec![])]);
        assert_eq!(goes(&sync_plan), [(vec!["main".to_owned()], vec![id(1), id(2)])]);
        assert_eq!(sync_plan.before, recorded(&[(&old, &[1, 2]), (&new, &[1])]));
    }

    #[test]
    fn what_is_kept_or_refused_stays_where_it_was_written() {
        let (old, new) = (connection("main", "http://old"), connection("main", "http://new"));
        let wanted = wanted(vec![refused(1, &new), made(2, &new)], &[3]);
        let sync_plan = plan_sync(&wanted, recorded(&[(&old, &[1, 2, 3, 4])]));
        assert_eq!(tasks(&sync_plan), [(vec![id(2)], vec![])]);
        assert_eq!(goes(&sync_plan), [(vec!["main".to_owned()], vec![id(2), id(4)])]);
    }

    #[test]
    fn a_full_memory_takes_nothing_new_and_says_so() {
        let (old, new) = (connection("main", "http://old"), connection("main", "http://new"));
        let mut full = RecordedIds::default();
        for n in 0..MAX_IDS {
            full.add(&TykPlace::of(&old), format!("gwapi-{n:020x}"));
        }
        full.remove(&TykPlace::of(&old), &id(0));
        full.add(&TykPlace::of(&new), id(0));
        let sync_plan = plan_sync(&wanted(vec![made(0, &new), made(1, &new)], &[]), full.clone());
        assert_eq!(sync_plan.before, full);
        assert_eq!(tasks(&sync_plan), [(vec![id(0)], vec![])]);
        let [(_, label, refused)] = sync_plan.refused.as_slice() else {
            panic!();
        };
        assert_eq!(label, "any host, path /1");
        assert!(refused.message.contains("2048 APIs"), "{}", refused.message);
    }

    #[test]
    fn nothing_of_a_document_is_shown() {
        let tyk = connection("main", "http://tyk");
        let mut api = made(1, &tyk);
        api.document = Ok(Arc::new(
            OasApi {
                id: id(1),
                document: json!({"header": "Authorization: s3cret"}),
            }
            .into(),
        ));
        let wanted = wanted(vec![api], &[]);
        let sync_plan = plan_sync(&wanted, RecordedIds::default());
        let shown = format!("{wanted:?} {sync_plan:?}");
        assert!(!shown.contains("s3cret"), "{shown}");
    }
}
