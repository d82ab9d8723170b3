//! Reads the value of a key from its Secret, and creates a generated one. No Secret is ever changed or deleted here: the Secret is
//! the truth, and a generated one goes with its owner.

use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::{Api, Client, Resource as _, ResourceExt as _, api::PostParams, core::ObjectMeta};
use reconcile_kit::{
    Context, ErrorClass, PerObject, ReconcileError,
    cache::{Handle, Scope, Selector},
    error::classify,
};
use routewright_crds::TykSession;

use super::session::SessionController;
use crate::{
    access::{
        AccessFault,
        session::{KeySource, KeyValue},
    },
    index::cached::WatchedSecret,
    objects::{Key, hex},
};

/// A value, and the state of the Secret that it came from.
struct ReadValue {
    source: KeySource,
    version: Option<String>,
    value: KeyValue,
}

pub(super) struct KeySecrets {
    client: Client,
    /// The index watches the metadata of all Secrets.
    pub(super) metadata: Handle<WatchedSecret>,
    /// Lets all keys return to an empty Redis without a request to the API server.
    values: PerObject<ReadValue>,
}

fn build_secret(session: &TykSession, source: &KeySource) -> Result<Secret, ReconcileError> {
    let mut bytes = [0_u8; 24];
    let random = rustls::crypto::aws_lc_rs::default_provider().secure_random;
    random
        .fill(&mut bytes)
        .map_err(|_| ReconcileError::new(ErrorClass::Transient, "the system gives no random bytes"))?;
    let mut owner = session.controller_owner_ref(&());
    // Blocking needs a further right where the API server checks owner references.
    owner
        .iter_mut()
        .for_each(|owner| owner.block_owner_deletion = None);
    Ok(Secret {
        metadata: ObjectMeta {
            name: Some(source.secret.name.clone()),
            owner_references: owner.map(|owner| vec![owner]),
            ..ObjectMeta::default()
        },
        data: Some([(source.entry.clone(), ByteString(hex(bytes.iter()).into()))].into()),
        ..Secret::default()
    })
}

fn read_entry(session: &TykSession, source: &KeySource, secret: &Secret) -> Result<KeyValue, AccessFault> {
    let mut owners = secret.owner_references().iter();
    // The Secret of a deleted namesake holds a revoked value until Kubernetes collects it.
    if source.is_generated
        && owners
            .any(|owner| owner.controller == Some(true) && Some(&owner.uid) != session.metadata.uid.as_ref())
    {
        return Err(source.refuse_secret(
            "Conflict",
            "belongs to another object; choose another name, or remove its ownerReferences",
        ));
    }
    let missing = || {
        source.refuse_secret(
            "SecretNotFound",
            &format!("has no entry {:?}; add it", source.entry),
        )
    };
    let entry = secret
        .data
        .as_ref()
        .and_then(|data| data.get(&source.entry))
        .ok_or_else(missing)?;
    KeyValue::parse(&entry.0).map_err(|why| source.refuse_value("InvalidValue", why))
}

impl KeySecrets {
    pub(super) fn new(context: &Context) -> Self {
        Self {
            client: context.client.clone(),
            metadata: context.hub.metadata_as(&Scope::All, &Selector::default()),
            values: context.per_object::<SessionController, _>(),
        }
    }

    /// Returns the value, or the reason why the Secret holds none. Fails if the API server does not tell.
    pub(super) async fn read(
        &self,
        session: &TykSession,
    ) -> Result<Result<KeyValue, AccessFault>, ReconcileError> {
        let own = Key::of(session);
        let uid = session.uid().unwrap_or_default();
        let source = KeySource::of(session);
        let name = &source.secret.name;
        let cached = self
            .metadata
            .store()
            .get(&own.namespace, name)
            .and_then(|secret| secret.resource_version());
        let is_current =
            |read: &ReadValue| read.source == source && cached.is_some() && read.version == cached;
        let known = self.values.with(&own.namespace, &own.name, &uid, |read| {
            is_current(read).then(|| read.value.clone())
        });
        if let Some(value) = known.flatten() {
            return Ok(Ok(value));
        }
        // The decoder's own message can quote a value.
        let fail = |verb: &str, error: kube::Error| match error {
            kube::Error::Api(_) => {
                ReconcileError::from_kube(&format!("{verb} Secret {}", source.secret), &error)
            }
            _ => ReconcileError::new(
                classify(&error).0,
                format!("{verb} Secret {}: no readable answer", source.secret),
            ),
        };
        let api: Api<Secret> = Api::namespaced(self.client.clone(), &own.namespace);
        let secret = match api.get_opt(name).await.map_err(|error| fail("read", error))? {
            Some(secret) => secret,
            None if source.is_generated => {
                let secret = build_secret(session, &source)?;
                api.create(&PostParams::default(), &secret)
                    .await
                    .map_err(|error| fail("create", error))?
            }
            None => {
                return Ok(Err(
                    source.refuse_secret("SecretNotFound", "does not exist; create it")
                ));
            }
        };
        Ok(read_entry(session, &source, &secret).inspect(|value| {
            let read = ReadValue {
                source: source.clone(),
                version: secret.resource_version(),
                value: value.clone(),
            };
            self.values.insert(&own.namespace, &own.name, &uid, read);
        }))
    }
}
