//! Finds the TykOasApiDefinitions that belong to another installation. The operator's model decides: this file must not
//! have a rule of its own.

use std::collections::BTreeSet;

use kube::{Client, api::DynamicObject};
use serde_json::Value;

use super::objects::{Objects, status_list, text_at};
use routewright_tyk::{
    Settings,
    installation::extension::Extension,
    model::Model,
    objects::{
        DecodeError, Event, GATEWAY_GROUP, Gateway, GatewayClass, HttpRoute, Key, KeyKind, Object, TYK_GROUP,
        TykOasApiDefinition,
    },
};

/// Returns those of the definitions on which another installation reports status. All installations use the same field
/// manager, so only the targets can decide. A definition whose targets belong to no installation does not count: every
/// installation reports the same on it. Lists a kind only if the answer can depend on it.
pub(super) async fn find_their_definitions(
    client: &Client,
    kinds: &[Objects<'_>; 2],
    controller: &str,
    definitions: &[DynamicObject],
) -> Result<BTreeSet<Key>, kube::Error> {
    let (mut keys, mut routes, mut objects) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
    for definition in decode_all(definitions, TykOasApiDefinition::decode).filter(|d| !d.targets.is_empty()) {
        for target in &definition.targets {
            if target.group == GATEWAY_GROUP && matches!(target.kind.as_str(), "HTTPRoute" | "GRPCRoute") {
                routes.insert(Key::of_kind(
                    KeyKind::of(&target.kind),
                    &definition.meta.key.namespace,
                    &target.name,
                ));
            }
        }
        keys.insert(definition.meta.key.clone());
        objects.push(Object::TykOasApiDefinition(definition));
    }
    let mut theirs = BTreeSet::new();
    if keys.is_empty() {
        return Ok(theirs);
    }
    let mut others = list_installations(client, &mut objects).await?;
    others.remove(controller);
    if others.is_empty() {
        return Ok(theirs);
    }
    Objects::of_gateway_api(client, "Gateway")
        .for_each_page(async |page| objects.extend(decode_all(&page, Gateway::decode).map(Object::Gateway)))
        .await?;
    for (api, kind) in kinds.iter().zip([KeyKind::Plain, KeyKind::GrpcRoute]) {
        if routes.iter().any(|route| route.kind == kind) {
            let decode = if kind == KeyKind::GrpcRoute {
                HttpRoute::decode_grpc
            } else {
                HttpRoute::decode
            };
            api.for_each_page(async |mut page| {
                page.retain(|route| routes.contains(&api.name_route(route)));
                objects.extend(decode_all(&page, decode).map(Object::HttpRoute));
            })
            .await?;
        }
    }
    for controller_name in others {
        let mut model = Model::new(Settings {
            controller_name,
            extensions: [Extension::GrpcRoutes].into_iter().collect(),
            ..Settings::default()
        });
        model.apply_all(objects.iter().map(|object| Event::Seen(Box::new(object.clone()))));
        let is_theirs = |key: &&Key| model.definition(key).is_some_and(|verdict| verdict.ours);
        theirs.extend(keys.iter().filter(is_theirs).cloned());
    }
    Ok(theirs)
}

/// Adds all GatewayClasses to `objects`. Returns the controllerNames of those that name an OperatorContext and have a status.
async fn list_installations(
    client: &Client,
    objects: &mut Vec<Object>,
) -> Result<BTreeSet<String>, kube::Error> {
    let mut names = BTreeSet::new();
    let api = Objects::of_gateway_api(client, "GatewayClass");
    api.for_each_page(async |page| {
        for found in page {
            let Ok(class) = GatewayClass::decode(&to_json(&found)) else {
                continue;
            };
            let to = class.parameters.as_ref();
            if to.is_some_and(|to| to.group == TYK_GROUP && to.kind == "OperatorContext")
                && has_status(&found)
            {
                names.insert(class.controller_name.clone());
            }
            objects.push(Object::GatewayClass(class));
        }
    })
    .await?;
    Ok(names)
}

/// Whether an installation has reported on the class. Cleanup resets a class to its initial status, so a removed
/// installation claims no definitions.
fn has_status(class: &DynamicObject) -> bool {
    let mut conditions = status_list(class, "conditions").iter();
    conditions.any(|c| text_at(c, "/type") == "Accepted" && text_at(c, "/status") != "Unknown")
}

fn to_json(object: &DynamicObject) -> Value {
    serde_json::to_value(object).unwrap_or_default()
}

/// Decodes a page of objects. Skips undecodable objects, because no installation can serve them.
fn decode_all<T>(
    page: &[DynamicObject],
    decode: fn(&Value) -> Result<T, DecodeError>,
) -> impl Iterator<Item = T> {
    page.iter().filter_map(move |found| decode(&to_json(found)).ok())
}
