//! `routewright cleanup --tyk`: deletes the operator's APIs from Tyk, and takes its traces off routes, GatewayClasses,
//! Gateways, ListenerSets, policies, OperatorContexts and definitions, so that nothing waits for an operator that is gone.
//!
//! An API that cannot be deleted is reported and blocks nothing. The calls to Tyk belong to `tyk_apis`.

use std::collections::BTreeSet;

use kube::{Client, Resource, ResourceExt, api::DynamicObject};
use reconcile_kit::status::progress::RECONCILING;
pub use routewright_tyk::controllers::gatewayclass::FINALIZER as CLASS_FINALIZER;
use routewright_tyk::{
    annotation::TykPlace,
    controllers::{
        connectivity::{CONNECTED, is_own_condition},
        definition::owns_accepted,
        last_served::RECONCILED,
    },
    installation::{
        extension::{Extension, Extensions},
        markers,
    },
    model::{INSECURE_MODE, MEMORY_LOW},
    objects::{Key, KeyKind, ListenerSet, TYK_GROUP, managed::DATA_PLANE_READY},
    sync::REPLICAS_IN_SYNC,
};
use serde_json::{Map, Value, json};
use tokio::time::Instant;

use super::{
    objects::{Objects, key_of, status_list, text_at},
    other_installations::find_their_definitions,
    tyk_access::HeldObjects,
    tyk_apis::{DeletionPass, SettledIds, delete_apis, drop_settled, list_named_contexts, parse_recorded},
};
pub use super::{
    report::{RemainingApi, Report},
    tyk_apis::TykAccess,
};

/// Cleans up after the operator with this controllerName. Without `access`, removes only the finalizers: APIs, annotations
/// and statuses stay.
///
/// # Errors
/// A list request fails. The report holds the failures of single objects.
pub async fn clean(
    client: &Client,
    controller: &str,
    access: Option<&TykAccess>,
) -> Result<Report, kube::Error> {
    clean_with(client, controller, access, Extensions::default()).await
}

/// Cleans up like [`clean`] after an operator with extensions. ListenerSets are listed only with `listener-sets`.
///
/// # Errors
/// A list request fails.
pub async fn clean_with(
    client: &Client,
    controller: &str,
    access: Option<&TykAccess>,
    extensions: Extensions,
) -> Result<Report, kube::Error> {
    let mut report = Report::default();
    let routes = Objects::of_routes(client, extensions);
    let policies = HeldObjects::list(client, "SecurityPolicy", controller).await?;
    let sessions = HeldObjects::list(client, "TykSession", controller).await?;
    let mut revoked = None;
    let mut settled = None;
    if let Some(access) = access {
        let named = list_named_contexts(client, controller).await?;
        let pass = DeletionPass::new(access, &named, Instant::now() + access.limit);
        let connect = async |place: &TykPlace| pass.find_connection(place).await;
        revoked = Some(sessions.revoke_keys(access, &connect, &mut report).await);
        settled = Some(
            delete_apis(
                client,
                &routes,
                &policies.objects,
                &named,
                controller,
                access,
                &mut report,
            )
            .await?,
        );
    }
    sessions.release_sessions(revoked.as_ref(), &mut report).await;
    policies.release_policies(settled.as_ref(), &mut report).await;
    for apis in [&mut report.left, &mut report.foreign] {
        apis.sort_by(|a, b| {
            (&a.route, &a.id, &a.context, &a.why).cmp(&(&b.route, &b.id, &b.context, &b.why))
        });
        // A route records an API once for each URL that its context has had.
        apis.dedup();
    }
    let mut cleaner = Cleaner {
        client,
        controller,
        keeps_apis: access.is_none(),
        settled: settled.unwrap_or_default(),
        foreign_contexts: BTreeSet::new(),
        report,
    };
    for kind in &routes {
        cleaner.release_routes(kind).await?;
    }
    let classes = cleaner.release_classes().await?;
    if !cleaner.keeps_apis {
        let gateways = cleaner.reset_gateways(&classes).await?;
        if extensions.has(Extension::ListenerSets) {
            cleaner.reset_listener_sets(&gateways).await?;
        }
        cleaner
            .reset_policies(extensions.has(Extension::BackendTls))
            .await?;
        cleaner.reset_definitions(&routes).await?;
        cleaner.reset_contexts().await?;
    }
    Ok(cleaner.report)
}

struct Cleaner<'a> {
    client: &'a Client,
    controller: &'a str,
    keeps_apis: bool,
    settled: SettledIds,
    /// The OperatorContexts that the classes of other controllers name.
    foreign_contexts: BTreeSet<Key>,
    report: Report,
}

impl Cleaner<'_> {
    async fn release_routes(&mut self, api: &Objects<'_>) -> Result<(), kube::Error> {
        api.for_each_page(async |page| {
            for route in page {
                let release = async |route| self.release_route(api, route).await;
                let result = api.update_object(route, release).await;
                self.report.refused.extend(result.err());
            }
        })
        .await
    }

    /// Removes the finalizer, the settled ids and the operator's entries of status.
    async fn release_route(&mut self, api: &Objects<'_>, route: DynamicObject) -> Result<(), kube::Error> {
        let key = api.name_route(&route);
        let finalizer = markers::finalizer(self.controller);
        let annotation = markers::annotation(self.controller);
        let held = route.finalizers().iter().any(|f| *f == finalizer);
        let before = route.annotations().get(annotation.as_ref()).cloned();
        let mut ids = parse_recorded(&route, &annotation);
        drop_settled(&mut ids, &key, &self.settled);
        let after = if self.keeps_apis {
            before.clone()
        } else {
            ids.text()
        };
        let mut version = route.resource_version();
        if held || before != after {
            let rest: Vec<&String> = route.finalizers().iter().filter(|f| **f != finalizer).collect();
            let mut metadata = Map::from_iter([("resourceVersion".to_owned(), json!(version))]);
            if held {
                metadata.insert("finalizers".to_owned(), json!(rest));
            }
            if before != after {
                metadata.insert("annotations".to_owned(), json!({annotation.as_ref(): after}));
            }

            version = api.patch_metadata(&key, metadata.into()).await?;
            match key.kind {
                KeyKind::GrpcRoute => self.report.grpc_routes += usize::from(held),
                _ => self.report.routes += usize::from(held),
            }
            // A deleted route is gone with its last finalizer.
            if route.meta().deletion_timestamp.is_some() && rest.is_empty() {
                return Ok(());
            }
        }
        self.remove_entries(api, &route, "parents", version).await
    }

    /// Removes the operator's entries from a list of the status.
    async fn remove_entries(
        &mut self,
        api: &Objects<'_>,
        object: &DynamicObject,
        list: &str,
        version: Option<String>,
    ) -> Result<(), kube::Error> {
        let entries = status_list(object, list);
        let is_foreign = |entry: &&Value| text_at(entry, "/controllerName") != self.controller;
        let foreign: Vec<&Value> = entries.iter().filter(is_foreign).collect();
        if self.keeps_apis || foreign.len() == entries.len() {
            return Ok(());
        }
        // The list is atomic: without the version, the patch could drop another controller's new entry.
        api.patch_status(&key_of(object), version, json!({ list: foreign }))
            .await?;
        self.report.entries += entries.len() - foreign.len();
        Ok(())
    }

    async fn reset_policies(&mut self, is_served: bool) -> Result<(), kube::Error> {
        let api = Objects::of_gateway_api(self.client, "BackendTLSPolicy").optional_unless(is_served);
        api.for_each_page(async |page| {
            for policy in page {
                let reset = async |policy: DynamicObject| {
                    self.remove_entries(&api, &policy, "ancestors", policy.resource_version())
                        .await
                };
                let result = api.update_object(policy, reset).await;
                self.report.refused.extend(result.err());
            }
        })
        .await
    }

    /// Returns the names of the operator's classes.
    async fn release_classes(&mut self) -> Result<BTreeSet<String>, kube::Error> {
        let api = Objects::of_gateway_api(self.client, "GatewayClass");
        let mut names = BTreeSet::new();
        api.for_each_page(async |page| {
            for class in page {
                if text_at(&class.data, "/spec/controllerName") == self.controller {
                    names.insert(class.name_any());
                    let release = async |class| self.release_class(&api, class).await;
                    let result = api.update_object(class, release).await;
                    self.report.refused.extend(result.err());
                } else if text_at(&class.data, "/spec/parametersRef/kind") == "OperatorContext" {
                    let field = |name| text_at(&class.data, &format!("/spec/parametersRef/{name}"));
                    self.foreign_contexts
                        .insert(Key::new(field("namespace"), field("name")));
                }
            }
        })
        .await?;
        Ok(names)
    }

    async fn release_class(&mut self, api: &Objects<'_>, class: DynamicObject) -> Result<(), kube::Error> {
        let key = key_of(&class);
        let mut version = class.resource_version();
        let finalizers = class.finalizers();
        if finalizers.iter().any(|f| f == CLASS_FINALIZER) {
            let rest: Vec<&String> = finalizers.iter().filter(|f| *f != CLASS_FINALIZER).collect();
            let metadata = json!({"resourceVersion": version, "finalizers": rest});
            version = api.patch_metadata(&key, metadata).await?;
            self.report.classes += 1;
            if class.meta().deletion_timestamp.is_some() && rest.is_empty() {
                return Ok(());
            }
        }
        let status = build_withdrawal(
            &class,
            &["Accepted", "SupportedVersion", CONNECTED, REPLICAS_IN_SYNC],
            &["supportedFeatures"],
        );
        if let Some(status) = status.filter(|_| !self.keeps_apis) {
            api.patch_status(&key, version, status).await?;
            self.report.withdrawn += 1;
        }
        Ok(())
    }

    /// Restores the initial status of the Gateways of these classes, and returns those Gateways.
    async fn reset_gateways(&mut self, classes: &BTreeSet<String>) -> Result<BTreeSet<Key>, kube::Error> {
        let mut gateways = BTreeSet::new();
        let api = Objects::of_gateway_api(self.client, "Gateway");
        let patch = |gateway: &DynamicObject| {
            let has_sets = gateway.data.pointer("/status/attachedListenerSets").is_some();
            let fields = ["listeners", "addresses"]
                .into_iter()
                .chain(has_sets.then_some("attachedListenerSets"));
            build_withdrawal(
                gateway,
                &[
                    "Accepted",
                    "Programmed",
                    "ResolvedRefs",
                    INSECURE_MODE,
                    MEMORY_LOW,
                    REPLICAS_IN_SYNC,
                    DATA_PLANE_READY,
                    RECONCILED,
                ],
                &fields.collect::<Vec<_>>(),
            )
        };
        api.for_each_page(async |page| {
            for gateway in page {
                if classes.contains(text_at(&gateway.data, "/spec/gatewayClassName")) {
                    gateways.insert(key_of(&gateway));
                    self.withdraw_status(&api, gateway, patch).await;
                }
            }
        })
        .await?;
        Ok(gateways)
    }

    /// Restores the initial status of the ListenerSets of these Gateways.
    async fn reset_listener_sets(&mut self, gateways: &BTreeSet<Key>) -> Result<(), kube::Error> {
        let api = Objects::of_gateway_api(self.client, "ListenerSet");
        let patch = |set: &DynamicObject| {
            build_withdrawal(set, &["Accepted", "Programmed", RECONCILED], &["listeners"])
        };
        api.for_each_page(async |page| {
            for set in page {
                let decoded = serde_json::to_value(&set)
                    .ok()
                    .and_then(|set| ListenerSet::decode(&set).ok());
                if decoded
                    .and_then(|set| set.gateway)
                    .is_some_and(|gateway| gateways.contains(&gateway))
                {
                    self.withdraw_status(&api, set, patch).await;
                }
            }
        })
        .await
    }

    /// Withdraws each Accepted that the operator wrote, unless another installation reports on the definition.
    async fn reset_definitions(&mut self, routes: &[Objects<'_>; 2]) -> Result<(), kube::Error> {
        let api = Objects::new(self.client, TYK_GROUP, "v1alpha1", "TykOasApiDefinition");
        let patch = |definition: &DynamicObject| {
            build_withdrawal(definition, &["Accepted", RECONCILING], &[])
                .filter(|_| owns_accepted(definition.managed_fields()))
        };
        let mut written = Vec::new();
        api.for_each_page(async |page| written.extend(page.into_iter().filter(|d| patch(d).is_some())))
            .await?;
        let theirs = find_their_definitions(self.client, routes, self.controller, &written).await?;
        for definition in written {
            if !theirs.contains(&key_of(&definition)) {
                self.withdraw_status(&api, definition, patch).await;
            }
        }
        Ok(())
    }

    /// Withdraws Connected from the OperatorContexts, except from those that another installation reports on.
    async fn reset_contexts(&mut self) -> Result<(), kube::Error> {
        let api = Objects::new(self.client, TYK_GROUP, "v1alpha1", "OperatorContext");
        let is_own = |c: &Value| is_own_condition(text_at(c, "/type"), text_at(c, "/message"));
        let patch = |context: &DynamicObject| {
            build_withdrawal(context, &[CONNECTED, RECONCILING], &[])
                .filter(|_| status_list(context, "conditions").iter().any(is_own))
        };
        api.for_each_page(async |page| {
            for context in page {
                if !self.foreign_contexts.contains(&key_of(&context)) {
                    self.withdraw_status(&api, context, patch).await;
                }
            }
        })
        .await
    }

    async fn withdraw_status(
        &mut self,
        api: &Objects<'_>,
        object: DynamicObject,
        patch: impl Fn(&DynamicObject) -> Option<Value>,
    ) {
        let withdraw = async |object: DynamicObject| {
            if let Some(status) = patch(&object) {
                api.patch_status(&key_of(&object), object.resource_version(), status)
                    .await?;
                self.report.withdrawn += 1;
            }
            Ok(())
        };
        let result = api.update_object(object, withdraw).await;
        self.report.refused.extend(result.err());
    }
}

/// A status patch that takes out conditions of these types and these lists; `None` if there is nothing but what the CRD
/// gives by default.
fn build_withdrawal(object: &DynamicObject, types: &[&str], lists: &[&str]) -> Option<Value> {
    let ours = |condition: &&Value| types.contains(&text_at(condition, "/type"));
    let untouched = |c: &Value| text_at(c, "/status") == "Unknown" && text_at(c, "/reason") == "Pending";
    let conditions = status_list(object, "conditions");
    let full = lists.iter().any(|list| !status_list(object, list).is_empty());
    if !full && conditions.iter().filter(ours).all(untouched) {
        return None;
    }
    let foreign: Vec<&Value> = conditions.iter().filter(|c| !ours(c)).collect();
    // Null removes the field, and the API server restores the CRD's default.
    let left = json!((!foreign.is_empty()).then_some(foreign));
    let mut status = Map::from_iter([("conditions".to_owned(), left)]);
    status.extend(lists.iter().map(|list| ((*list).to_owned(), Value::Null)));
    Some(Value::Object(status))
}
