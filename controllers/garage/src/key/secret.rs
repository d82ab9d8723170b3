//! Lays out, builds and reads the Secret of a key. Pure.

use std::collections::BTreeMap;

use k8s_openapi::{ByteString, api::core::v1::Secret};
use reconcile_kit::{ApiKind, Child, Desired};
use routewright_crds::{GarageKey, PREFIX, key::SecretTemplate};
use serde_json::json;

use super::problem::{KeyProblem, KeyReason};
use crate::{
    admin::{Credentials, KeyId, SecretKey},
    connect_only::S3Address,
    exposure::names::{is_label_value, is_metadata_key, is_subdomain},
    facts::{metadata::name_of, reference::non_empty},
};

pub(super) const SECRETS: ApiKind = ApiKind::new("", "v1", "Secret", "secrets");
const ID_ENTRY: &str = "access-key-id";
const SECRET_ENTRY: &str = "secret-access-key";

/// The values of a Secret apart from the credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct S3Location {
    pub address: S3Address,
    pub bucket: Option<String>,
    /// The name and value of each entry with a URL of the website.
    pub website: Vec<(String, String)>,
}

fn is_word(text: &str) -> bool {
    text.len() <= 253
        && text
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b))
}

fn is_entry_name(name: &str) -> bool {
    is_word(name) && !matches!(name, "" | ".") && !name.starts_with("..")
}

/// The template of a key with its defaults.
pub(super) struct SecretLayout<'a> {
    key: &'a GarageKey,
    template: SecretTemplate,
}

impl<'a> SecretLayout<'a> {
    pub(super) fn of(key: &'a GarageKey) -> Self {
        Self {
            key,
            template: key.spec.secret_template.as_deref().cloned().unwrap_or_default(),
        }
    }

    pub(super) fn name(&self) -> &str {
        non_empty(&self.template.name).unwrap_or_else(|| name_of(&self.key.metadata))
    }

    pub(super) fn includes_bucket(&self) -> bool {
        self.template.include_bucket_name == Some(true)
    }

    /// Lists names and values of the entries. The names do not depend on the arguments.
    fn list_entries(&self, (id, secret): (&str, &str), s3: &S3Location) -> Vec<(&str, String)> {
        let template = &self.template;
        let (scheme, rest) = s3.address.endpoint.split_once("://").unwrap_or_default();
        let host = rest.split('/').next().unwrap_or_default();
        let profile = non_empty(&template.credentials_file_profile).unwrap_or("default");
        let file = format!("[{profile}]\naws_access_key_id = {id}\naws_secret_access_key = {secret}\n");
        let has_endpoint = template.include_endpoint != Some(false);
        let has_file = template.include_credentials_file == Some(true);
        let entries = [
            (true, &template.access_key_id_key, ID_ENTRY, id),
            (true, &template.secret_access_key_key, SECRET_ENTRY, secret),
            (
                has_endpoint,
                &template.endpoint_key,
                "endpoint",
                &s3.address.endpoint,
            ),
            (has_endpoint, &template.host_key, "host", host),
            (has_endpoint, &template.scheme_key, "scheme", scheme),
            (
                template.include_region != Some(false),
                &template.region_key,
                "region",
                &s3.address.region,
            ),
            (
                self.includes_bucket(),
                &template.bucket_name_key,
                "bucket",
                s3.bucket.as_deref().unwrap_or_default(),
            ),
            (has_file, &template.credentials_file_key, "credentials", &file),
        ];
        let included = entries.into_iter().filter(|(is_included, ..)| *is_included);
        let named =
            included.map(|(_, name, default, value)| (non_empty(name).unwrap_or(default), value.to_owned()));
        let additional = template.additional_data.iter().flatten();
        named
            .chain(additional.map(|(name, value)| (name.as_str(), value.clone())))
            .collect()
    }

    pub(super) fn may_add_entry(&self, name: &str) -> bool {
        let entries = self.list_entries(("", ""), &S3Location::default());
        is_entry_name(name) && entries.iter().all(|(taken, _)| *taken != name)
    }

    pub(super) fn validate(&self) -> Result<(), KeyProblem> {
        let template = &self.template;
        let refuse = |text: String| Err(KeyReason::InvalidSpec.because(format!("spec.secretTemplate{text}")));
        if !is_subdomain(self.name()) {
            return refuse(".name: is not a valid name; use lower-case letters, digits, '-' and '.'".into());
        }
        // Kubernetes fills or trusts Secrets of other types, such as tokens of service accounts.
        if non_empty(&template.type_).is_some_and(|type_| type_ != "Opaque") {
            return refuse(".type: only Opaque is allowed; remove the field".into());
        }
        for (field, map) in [
            ("labels", &template.labels),
            ("annotations", &template.annotations),
        ] {
            for (key, value) in map.iter().flatten() {
                let is_reserved = key.split_once('/').is_some_and(|(prefix, _)| prefix == PREFIX);
                if is_reserved || !is_metadata_key(key) || (field == "labels" && !is_label_value(value)) {
                    return refuse(format!(
                        ".{field}: {key:?} is invalid or begins with {PREFIX}/; correct or remove it"
                    ));
                }
            }
        }
        if !non_empty(&template.credentials_file_profile).is_none_or(is_word) {
            return refuse(".credentialsFileProfile: use only letters, digits, '-', '_' and '.'".into());
        }
        let mut names = std::collections::BTreeSet::new();
        for (name, _) in self.list_entries(("", ""), &S3Location::default()) {
            if !is_entry_name(name) {
                return refuse(format!(
                    ": {name:?} cannot name an entry; use letters, digits, '-', '_' and '.'"
                ));
            }
            if !names.insert(name) {
                return refuse(format!(": two entries have the name {name:?}; rename one"));
            }
        }
        Ok(())
    }

    /// Builds the Secret; `None` while the name of the bucket is needed and unknown.
    pub(super) fn build(&self, credentials: &Credentials, s3: &S3Location) -> Option<Desired> {
        if self.includes_bucket() && s3.bucket.is_none() {
            return None;
        }
        let entries = self.list_entries((credentials.id.as_str(), credentials.secret.expose()), s3);
        let data: BTreeMap<_, _> = entries
            .into_iter()
            .chain(s3.website.iter().map(|(name, url)| (name.as_str(), url.clone())))
            .map(|(name, value)| (name, ByteString(value.into())))
            .collect();
        let mut desired = Desired::new(SECRETS, self.key, json!({"type": "Opaque", "data": data}));
        self.name().clone_into(&mut desired.name);
        desired.labels = self.template.labels.clone().unwrap_or_default();
        desired.annotations = self.template.annotations.clone().unwrap_or_default();
        Some(desired)
    }

    /// Reads the credentials in a Secret that the key controls.
    pub(super) fn read(&self, live: &Child) -> Option<Credentials> {
        live.controller()
            .filter(|owner| Some(&owner.uid) == self.key.metadata.uid.as_ref())?;
        self.read_entries(live)
    }

    /// Reads the credentials in a Secret that has no controller, or an earlier GarageKey of this name.
    pub(super) fn read_restored(&self, live: &Child) -> Option<Credentials> {
        let meta = &self.key.metadata;
        let is_orphan = live.controller().is_none_or(|owner| {
            owner.kind == "GarageKey" && owner.name == name_of(meta) && Some(&owner.uid) != meta.uid.as_ref()
        });
        self.read_entries(live)
            .filter(|_| is_orphan && !live.terminating())
    }

    fn read_entries(&self, live: &Child) -> Option<Credentials> {
        let secret = Secret {
            data: serde_json::from_value(live.part("data")).ok()?,
            ..Secret::default()
        };
        read_credentials(
            &secret,
            &self.template.access_key_id_key,
            &self.template.secret_access_key_key,
        )
        .ok()
    }
}

/// Reads credentials from two entries of a Secret. The error names the entry and never its value.
pub(super) fn read_credentials(
    secret: &Secret,
    id_entry: &Option<String>,
    secret_entry: &Option<String>,
) -> Result<Credentials, String> {
    let text = |name: &str| {
        std::str::from_utf8(&secret.data.as_ref()?.get(name)?.0)
            .ok()
            .map(str::trim)
    };
    let id_entry = non_empty(id_entry).unwrap_or(ID_ENTRY);
    let secret_entry = non_empty(secret_entry).unwrap_or(SECRET_ENTRY);
    // The id goes into the status. Without the prefix, an import could publish any entry of any Secret there.
    let id = text(id_entry)
        .filter(|id| id.starts_with("GK"))
        .and_then(KeyId::parse);
    Ok(Credentials {
        id: id.ok_or_else(|| {
            format!("its entry {id_entry:?} must hold an access key id that begins with GK")
        })?,
        secret: text(secret_entry).and_then(SecretKey::parse).ok_or_else(|| {
            format!("its entry {secret_entry:?} must hold 16 to 256 visible ASCII characters")
        })?,
    })
}
