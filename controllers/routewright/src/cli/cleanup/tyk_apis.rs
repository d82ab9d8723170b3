//! Deletes the APIs of an installation from Tyk: those that routes have recorded, and those that a list shows. An annotation
//! only says where to look: the owner key of a document decides whether it is deleted. Changes no Kubernetes object.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use futures::{StreamExt, future::join_all, stream};
use kube::{
    Api, Client, ResourceExt,
    api::{ApiResource, DynamicObject},
};
use parking_lot::Mutex;
use routewright_tyk::{
    access::{policy::POLICY_ID, record::AccessRecord},
    annotation::{RecordedIds, TykPlace},
    client::{TykError, TykErrorClass},
    contexts::{FollowError, Record, follow_context},
    data_plane::managed::name_objects,
    index::cached::WatchedContext,
    installation::markers,
    objects::{Key, OperatorContext, TYK_GROUP, managed::DATA_PLANE_READY},
    sync::{Contexts, Done, Fleets, Job, Listing, Trouble},
    translate::Owner,
    verdict::Connection,
};
use serde_json::Value;
use tokio::time::Instant;

use super::{
    objects::{Objects, PAUSE, key_of, status_list, text_at},
    report::{RemainingApi, Report},
};

const CONCURRENT_ROUTES: usize = 32;

/// The access of a cleanup to Tyk.
pub struct TykAccess {
    /// Runs the deletions.
    pub sync: Arc<Fleets>,
    /// Resolves the recorded contexts.
    pub contexts: Arc<dyn Contexts>,
    /// The Tyks that contexts led to while a GatewayClass named them.
    pub record: Arc<dyn Record>,
    /// Tells this cluster's APIs from those of others.
    pub cluster: String,
    /// The time limit of all deletions. After it, the cleanup reports the remaining APIs and continues.
    pub limit: Duration,
}

/// The ids that leave each route's annotation: their APIs are deleted or have another owner.
pub(super) type SettledIds = HashMap<Key, RecordedIds>;

pub(super) fn parse_recorded(object: &DynamicObject, annotation: &str) -> RecordedIds {
    object
        .annotations()
        .get(annotation)
        .map_or_else(RecordedIds::default, |text| RecordedIds::parse(text))
}

pub(super) fn drop_settled(recorded: &mut RecordedIds, route: &Key, settled: &SettledIds) {
    for (place, ids) in settled.get(route).into_iter().flat_map(RecordedIds::places) {
        ids.iter().for_each(|id| recorded.remove(place, id));
    }
}

/// Deletes the recorded APIs that belong to their routes. Retries transient failures until the time limit.
pub(super) async fn delete_apis(
    client: &Client,
    kinds: &[Objects<'_>],
    policies: &[DynamicObject],
    named: &BTreeSet<Key>,
    controller: &str,
    access: &TykAccess,
    report: &mut Report,
) -> Result<SettledIds, kube::Error> {
    let mut routes = Vec::new();
    let annotation = markers::annotation(controller);
    for api in kinds {
        api.for_each_page(async |page| {
            routes.extend(page.iter().filter_map(|route| {
                let recorded = parse_recorded(route, &annotation);
                (!recorded.is_empty()).then(|| RecordedRoute {
                    owner: Owner {
                        cluster: access.cluster.clone(),
                        controller: controller.to_owned(),
                        route: api.name_route(route),
                        uid: route.uid().unwrap_or_default(),
                    },
                    recorded,
                })
            }));
        })
        .await?;
    }
    routes.extend(
        policies
            .iter()
            .map(|policy| RecordedRoute::of_policy(policy, &access.cluster, controller)),
    );
    add_listed(client, controller, access, named, &mut routes, report).await?;
    let (mut ports, mut routes): (Vec<_>, Vec<_>) = routes
        .into_iter()
        .partition(|route| route.owner.route.find_gateway().is_some());
    let deadline = Instant::now() + access.limit;
    let mut settled = SettledIds::new();
    loop {
        let pass = DeletionPass::new(access, named, deadline);
        let mut done: Vec<Vec<ApiResult>> = Vec::new();
        // A connection that outlives its port keeps the routes that the port had last, so the routes go first.
        for owners in [&routes, &ports] {
            let deletions = stream::iter(owners).map(|route| pass.delete_route_apis(route));
            done.extend(
                deletions
                    .buffer_unordered(CONCURRENT_ROUTES)
                    .collect::<Vec<_>>()
                    .await,
            );
        }
        report.left.clear();
        let mut is_final = true;
        for result in done.into_iter().flatten() {
            match result.outcome {
                Deletion::Deleted => report.deleted += 1,
                Deletion::Foreign => report.foreign.push(result.left.clone()),
                Deletion::Failed { is_transient } => {
                    is_final &= !is_transient;
                    report.left.push(result.left);
                    continue;
                }
            }
            let known = settled.entry(result.left.route.clone()).or_default();
            known.add(&result.place, result.left.id);
        }
        for route in routes.iter_mut().chain(&mut ports) {
            drop_settled(&mut route.recorded, &route.owner.route, &settled);
        }
        routes.retain(|route| !route.recorded.is_empty());
        if is_final || Instant::now() + PAUSE >= deadline {
            return Ok(settled);
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Adds the APIs that the Tyks of the classes and the managed data planes list. No annotation records port APIs, or those of a
/// route that has vanished.
async fn add_listed(
    client: &Client,
    controller: &str,
    access: &TykAccess,
    named: &BTreeSet<Key>,
    routes: &mut Vec<RecordedRoute>,
    report: &mut Report,
) -> Result<(), kube::Error> {
    let mut contexts = named.clone();
    let gateways = Objects::of_gateway_api(client, "Gateway");
    gateways
        .for_each_page(async |page| {
            let is_managed = |one: &Value| text_at(one, "/type") == DATA_PLANE_READY;
            let managed = page
                .iter()
                .filter(|one| status_list(one, "conditions").iter().any(is_managed));
            contexts.extend(managed.map(|gateway| name_objects(&key_of(gateway))));
        })
        .await?;
    let list = async |context: &Key| {
        let connection = follow_context(
            &*access.contexts,
            &*access.record,
            named.contains(context),
            context,
        )
        .await;
        let connection = connection.ok()?;
        let listing = access
            .sync
            .list_apis(&connection, (access.cluster.clone(), controller.to_owned()));
        let listing = tokio::time::timeout(access.limit / 2, listing)
            .await
            .unwrap_or_else(|_| Listing {
                errors: vec![TykError::new(TykErrorClass::Unreachable, "no answer in time")],
                ..Listing::default()
            });
        Some((TykPlace::of(&connection), listing))
    };
    let mut positions: HashMap<Key, usize> = routes
        .iter()
        .map(|route| route.owner.route.clone())
        .zip(0..)
        .collect();
    for (place, listing) in join_all(contexts.iter().map(list)).await.into_iter().flatten() {
        let describe = |error| {
            format!(
                "the Tyk of OperatorContext {} lists no APIs, so some may stay: {error}",
                place.context
            )
        };
        report.unlisted.extend(listing.errors.iter().map(describe));
        for (id, owner) in listing.apis {
            let at = *positions.entry(owner.route.clone()).or_insert(routes.len());
            if at == routes.len() {
                let recorded = RecordedIds::default();
                routes.push(RecordedRoute { owner, recorded });
            }
            if let Some(route) = routes
                .get_mut(at)
                .filter(|route| !route.recorded.has_at_tyk(&place.tyk, &id))
            {
                route.recorded.add(&place, id);
            }
        }
    }
    Ok(())
}

/// Returns the OperatorContexts that the operator's classes name, directly or in `spec.dataPlanes` of their contexts. Other
/// contexts need a record, as in the operator.
pub(super) async fn list_named_contexts(
    client: &Client,
    controller: &str,
) -> Result<BTreeSet<Key>, kube::Error> {
    let mut named = BTreeSet::new();
    let api = Objects::of_gateway_api(client, "GatewayClass");
    api.for_each_page(async |page| {
        for class in page {
            let parameter = |field: &str| text_at(&class.data, &format!("/spec/parametersRef/{field}"));
            if text_at(&class.data, "/spec/controllerName") == controller
                && (parameter("group"), parameter("kind")) == (TYK_GROUP, "OperatorContext")
            {
                named.insert(Key::new(parameter("namespace"), parameter("name")));
            }
        }
    })
    .await?;
    let resource = ApiResource::erase::<WatchedContext>(&());
    for key in named.clone() {
        let api = Api::<DynamicObject>::namespaced_with(client.clone(), &key.namespace, &resource);
        // A context that cannot be read is reported when a route needs it.
        let found = api
            .get(&key.name)
            .await
            .ok()
            .and_then(|found| serde_json::to_value(found).ok());
        let context = found.and_then(|found| OperatorContext::decode(&found).ok());
        named.extend(context.iter().flat_map(OperatorContext::named_contexts));
    }
    Ok(named)
}

struct RecordedRoute {
    owner: Owner,
    recorded: RecordedIds,
}

impl RecordedRoute {
    /// A SecurityPolicy owns its documents as a route does.
    fn of_policy(policy: &DynamicObject, cluster: &str, controller: &str) -> Self {
        let mut recorded = RecordedIds::default();
        for entry in AccessRecord::of(policy, controller).0 {
            recorded.add(&entry.place, format!("{POLICY_ID}{}", entry.id));
        }
        let owner = Owner {
            cluster: cluster.to_owned(),
            controller: controller.to_owned(),
            route: key_of(policy).to_policy_owner(),
            uid: policy.uid().unwrap_or_default(),
        };
        Self { owner, recorded }
    }
}

enum Deletion {
    Deleted,
    Foreign,
    Failed { is_transient: bool },
}

struct ApiResult {
    place: TykPlace,
    left: RemainingApi,
    outcome: Deletion,
}

/// One pass over the routes. A context that fails is not tried again within the pass.
pub(super) struct DeletionPass<'a> {
    access: &'a TykAccess,
    /// Contexts that GatewayClasses of the operator name.
    named: &'a BTreeSet<Key>,
    deadline: Instant,
    known: Mutex<BTreeMap<Key, Result<Arc<Connection>, TykError>>>,
}

impl<'a> DeletionPass<'a> {
    pub(super) fn new(access: &'a TykAccess, named: &'a BTreeSet<Key>, deadline: Instant) -> Self {
        Self {
            access,
            named,
            deadline,
            known: Mutex::default(),
        }
    }

    pub(super) async fn find_connection(&self, place: &TykPlace) -> Result<Arc<Connection>, TykError> {
        let known = self.known.lock().get(&place.context).cloned();
        let found = match known {
            Some(found) => found,
            None => {
                let (access, context) = (self.access, &place.context);
                let named = self.named.contains(context);
                let found = follow_context(&*access.contexts, &*access.record, named, context).await;
                let found = found.map_err(FollowError::describe_for_admin);
                self.known.lock().insert(place.context.clone(), found.clone());
                found
            }
        }?;
        if found.digest() == place.tyk {
            return Ok(found);
        }
        Err(TykError::new(
            TykErrorClass::NoConnection,
            "it leads to another Tyk than when the API was written (its url or org is another)",
        ))
    }

    async fn delete_route_apis(&self, route: &RecordedRoute) -> Vec<ApiResult> {
        let mut results = Vec::new();
        for (place, ids) in route.recorded.places() {
            let done = match tokio::time::timeout_at(self.deadline, self.delete_ids(route, place, ids)).await
            {
                Ok(done) => done,
                Err(_) => Err(TykError::new(TykErrorClass::Unreachable, "no answer in time")),
            };
            results.extend(ids.iter().map(|id| evaluate_deletion(route, place, id, &done)));
        }
        results
    }

    async fn delete_ids(
        &self,
        route: &RecordedRoute,
        place: &TykPlace,
        ids: &BTreeSet<String>,
    ) -> Result<Done, TykError> {
        let connection = self.find_connection(place).await?;
        let job = Job {
            remove: ids.iter().cloned().collect(),
            ..Job::new(route.owner.clone())
        };
        let done = self.access.sync.submit(&connection, job).await;
        let dead = done.remaining.values().find_map(|trouble| match trouble {
            Trouble::Failed(error)
                if matches!(
                    error.class,
                    TykErrorClass::Unreachable | TykErrorClass::Denied | TykErrorClass::NoConnection
                ) =>
            {
                Some(error.clone())
            }
            _ => None,
        });
        if let Some(error) = dead {
            self.known.lock().insert(place.context.clone(), Err(error));
        }
        Ok(done)
    }
}

fn evaluate_deletion(
    route: &RecordedRoute,
    place: &TykPlace,
    id: &str,
    done: &Result<Done, TykError>,
) -> ApiResult {
    let failed = |error: &TykError| {
        let is_transient = error.is_transient();
        (Deletion::Failed { is_transient }, error.message.clone())
    };
    let (outcome, why) = match done {
        Err(error) => failed(error),
        Ok(done) => match done.remaining.get(id) {
            None => (Deletion::Deleted, String::new()),
            Some(Trouble::Failed(error)) => failed(error),
            Some(Trouble::Foreign { owner }) => (Deletion::Foreign, format!("it belongs to {owner}")),
            Some(Trouble::Renamed { .. } | Trouble::NotLoaded) => (
                Deletion::Failed { is_transient: true },
                "it is still there".to_owned(),
            ),
        },
    };
    ApiResult {
        place: place.clone(),
        left: RemainingApi {
            id: id.to_owned(),
            route: route.owner.route.clone(),
            context: place.context.clone(),
            why,
        },
        outcome,
    }
}
