//! The keys of the Garage in memory. `tests/garage_real` sends the same requests to a real Garage and compares the answers.

use std::collections::BTreeMap;

use jiff::Timestamp;
use reconcile_kit::hex::hex;
use sha2::{Digest, Sha256};

use super::{FakeGarage, FakeState, garage_takes, lock, refuse};
use crate::admin::{
    AdminError, AdminErrorClass, BucketId, Credentials, KeyAnswer, KeyId, KeyInfo, KeyRequest, KeyRights,
    KeySettings, ListedBucket, ListedKey, SecretKey,
};

impl FakeGarage {
    /// Returns every key, without an entry in the log.
    #[must_use]
    pub fn all_keys(&self) -> Vec<KeyInfo> {
        let mut state = lock(&self.0);
        state.forget_deleted_buckets();
        state.keys.values().flatten().cloned().collect()
    }
}

fn build_key(credentials: Credentials, settings: &KeySettings) -> KeyInfo {
    KeyInfo {
        access_key_id: credentials.id,
        secret_access_key: credentials.secret,
        name: settings.name.clone(),
        expiration: settings.expiration,
        permissions: KeyRights {
            create_bucket: settings.create_bucket,
        },
        buckets: Vec::new(),
    }
}

impl FakeState {
    fn forget_deleted_buckets(&mut self) {
        for key in self.keys.values_mut().flatten() {
            key.buckets.retain(|bucket| self.buckets.contains_key(&bucket.id));
        }
    }

    fn list_keys(&self) -> Vec<ListedKey> {
        let seconds: BTreeMap<_, _> = self.key_order.iter().zip(0..).collect();
        let list = |key: &KeyInfo| ListedKey {
            id: key.access_key_id.to_string(),
            name: key.name.clone(),
            created: seconds
                .get(&key.access_key_id)
                .and_then(|second| Timestamp::from_second(*second).ok()),
        };
        self.keys.values().flatten().map(list).collect()
    }

    fn generate_credentials(&mut self) -> Option<Credentials> {
        self.made += 1;
        let digest = |salt: &str| Sha256::digest(format!("{salt}{}", self.made));
        Some(Credentials {
            id: KeyId::parse(&format!("GK{}", hex(digest("id").iter().take(12))))?,
            secret: SecretKey::parse(&hex(&digest("secret")))?,
        })
    }

    pub(super) fn answer_key_request(&mut self, request: &KeyRequest) -> Result<KeyAnswer, AdminError> {
        use AdminErrorClass::{AliasTaken, Conflict, Garbage, Invalid, NotFound, Unavailable};
        use KeyRequest::{
            AddAlias, Allow, Create, Delete, Deny, Get, Import, List, ListBuckets, RemoveAlias, Update,
        };
        let call = request.call();
        let mut key = request.key().and_then(|id| self.keys.get_mut(id)?.as_mut());
        if let Some(key) = &mut key {
            key.buckets.retain(|bucket| self.buckets.contains_key(&bucket.id));
        }
        match (request, key) {
            (List, _) => return Ok(KeyAnswer::List(self.list_keys())),
            (ListBuckets, _) => {
                let list = |id: &BucketId| ListedBucket { id: id.clone() };
                return Ok(KeyAnswer::Buckets(self.buckets.keys().map(list).collect()));
            }
            (AddAlias(.., alias), _) if !garage_takes(alias) => {
                return refuse(Invalid, call, "400 InvalidBucketName");
            }
            (Create(settings), _) => {
                let Some(credentials) = self.generate_credentials() else {
                    return refuse(Garbage, call, "no credentials");
                };
                let key = build_key(credentials, settings);
                self.key_order.push(key.access_key_id.clone());
                self.keys.insert(key.access_key_id.clone(), Some(key.clone()));
                return Ok(KeyAnswer::Key(Box::new(key)));
            }
            (Import(credentials, name), _) => {
                if self.keys.contains_key(&credentials.id) {
                    return refuse(Conflict, call, "409 KeyAlreadyExists");
                }
                let settings = KeySettings {
                    name: name.clone(),
                    ..KeySettings::default()
                };
                self.keys.insert(
                    credentials.id.clone(),
                    Some(build_key(credentials.clone(), &settings)),
                );
            }
            (Allow(..) | Deny(..) | AddAlias(..) | RemoveAlias(..), None) => {
                return refuse(Conflict, call, "404 NoSuchAccessKey");
            }
            (_, None) => return refuse(NotFound, call, "404 NoSuchAccessKey"),
            (
                Allow(_, bucket, _) | Deny(_, bucket, _) | AddAlias(_, bucket, _) | RemoveAlias(_, bucket, _),
                _,
            ) if !self.buckets.contains_key(bucket) => {
                return refuse(NotFound, call, "404 NoSuchBucket");
            }
            (Get(_), Some(key)) => return Ok(KeyAnswer::Key(Box::new(key.clone()))),
            (Update(_, settings), Some(key)) => {
                *key = KeyInfo {
                    buckets: key.buckets.clone(),
                    ..build_key(key.credentials(), settings)
                };
            }
            (AddAlias(_, bucket, alias), Some(key)) => match key.resolve_alias(alias) {
                Some(other) if other != bucket => return refuse(AliasTaken, call, "400 InvalidRequest"),
                _ => key.set_alias(bucket, alias, true),
            },
            (RemoveAlias(_, bucket, alias), Some(key)) => match key.resolve_alias(alias) == Some(bucket) {
                true => key.set_alias(bucket, alias, false),
                false => return refuse(Unavailable, call, "500 InternalError"),
            },
            (Delete(id), Some(_)) => drop(self.keys.insert(id.clone(), None)),
            (Allow(_, bucket, added), Some(key)) => {
                key.set_permissions(bucket, key.permissions_on(bucket) | *added)
            }
            (Deny(_, bucket, removed), Some(key)) => {
                key.set_permissions(bucket, key.permissions_on(bucket) - *removed)
            }
        }
        Ok(KeyAnswer::Done)
    }
}
