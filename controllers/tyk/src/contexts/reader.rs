//! Resolves an OperatorContext to its current connection, with two uncached GETs to the API server. A route needs this for
//! the APIs that it recorded in a Tyk that its Gateways no longer lead to.

use std::{collections::BTreeMap, sync::Arc};

use async_trait::async_trait;
use k8s_openapi::{ByteString, api::core::v1::Secret as KubeSecret};
use kube::{
    Api, Client, Resource,
    api::DynamicObject,
    core::{ApiResource, NamespaceResourceScope},
};
use reconcile_kit::{ErrorClass, error::classify};
use serde::Deserialize;
use serde_json::Value;

use crate::{
    client::{TykError, TykErrorClass},
    index::cached::WatchedContext,
    model::connection_of,
    objects::{Key, OperatorContext, Secret},
    sync::{Contexts, Secrets},
    verdict::Connection,
};

pub(super) type SecretData = BTreeMap<String, ByteString>;

/// Reads OperatorContexts and their Secrets from the API server.
#[derive(Clone)]
pub struct KubeContexts(pub Client);

/// The only code that reads an OperatorContext without a cache.
pub(super) struct ContextReader {
    pub client: Client,
    /// The class of the error while the CRD is missing.
    pub if_not_served: TykErrorClass,
}

impl ContextReader {
    /// Returns the decoded context, its JSON, which can hold a credential, and its Secret.
    pub(super) async fn read_context(
        &self,
        context: &Key,
        secrets: Secrets,
    ) -> Result<(OperatorContext, Value, Option<(Secret, SecretData)>), TykError> {
        let raw = self
            .get::<WatchedContext>(context)
            .await?
            .ok_or_else(|| no_connection(format!("OperatorContext {context} does not exist")))?;
        let found = OperatorContext::decode(&raw)
            .map_err(|error| no_connection(format!("OperatorContext {context} cannot be read: {error}")))?;
        let secret = match &found.secret_ref {
            None => None,
            Some((name, namespace)) => {
                let key = Key::new(namespace.as_ref().unwrap_or(&context.namespace), name);
                if secrets == Secrets::OwnNamespace && key.namespace != context.namespace {
                    return Err(no_connection(format!(
                        "OperatorContext {context}: spec.secretRef names another namespace, which is followed only \
                         while a GatewayClass names the context"
                    )));
                }
                self.read_secret(&key).await?
            }
        };
        Ok((found, raw, secret))
    }

    /// Returns the conclusions from a Secret, and its values.
    pub(super) async fn read_secret(&self, key: &Key) -> Result<Option<(Secret, SecretData)>, TykError> {
        let Some(raw) = self.get::<KubeSecret>(key).await? else {
            return Ok(None);
        };
        if let (Ok(decoded), Ok(typed)) = (Secret::decode(&raw), KubeSecret::deserialize(&raw)) {
            return Ok(Some((decoded, typed.data.unwrap_or_default())));
        }
        // The decoder's own message can quote a value.
        let why = format!("Secret {key} cannot be read: it does not fit its type; create it again");
        Err(TykError::new(TykErrorClass::Failing, why))
    }

    async fn get<K>(&self, key: &Key) -> Result<Option<Value>, TykError>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
    {
        let resource = ApiResource::erase::<K>(&());
        let kind = resource.kind.clone();
        let api: Api<DynamicObject> = Api::namespaced_with(self.client.clone(), &key.namespace, &resource);
        match api.get(&key.name).await {
            Ok(found) => Ok(serde_json::to_value(found).ok()),
            Err(error) => match classify(&error) {
                (ErrorClass::NotFound, _) => Ok(None),
                (ErrorClass::NotServed, _) => {
                    Err(TykError::new(self.if_not_served, format!("{kind} is not served")))
                }
                (_, why) => Err(TykError::new(
                    TykErrorClass::Failing,
                    format!("{kind} {key} cannot be read: {why}"),
                )),
            },
        }
    }
}

pub(super) fn no_connection(why: impl Into<String>) -> TykError {
    TykError::new(TykErrorClass::NoConnection, why)
}

#[async_trait]
impl Contexts for KubeContexts {
    async fn connection(&self, context: &Key, secrets: Secrets) -> Result<Arc<Connection>, TykError> {
        let reader = ContextReader {
            client: self.0.clone(),
            if_not_served: TykErrorClass::NoConnection,
        };
        let (found, _, secret) = reader.read_context(context, secrets).await?;
        connection_of(found, secret.map(|(decoded, _)| decoded))
            .map(Arc::new)
            .map_err(no_connection)
    }
}
