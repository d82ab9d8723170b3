//! Uploads certificates. This step comes first, because an API whose certificate is missing serves another certificate.

use std::{collections::BTreeMap, sync::Arc};

use tracing::info;

use super::Batch;
use crate::{
    client::{ORG_REMEDY, TykError, TykErrorClass},
    sync::{
        diff::{DueCertificate, Write},
        document::{self, PackedApi, Summary, WantedVersion},
    },
    verdict::CertificateUse,
};

impl Batch<'_> {
    /// Returns whether any certificate was uploaded.
    pub(super) async fn store_certificates(&mut self, certificates: Vec<(usize, DueCertificate)>) -> bool {
        let mut uploaded = false;
        let mut tried: BTreeMap<Arc<str>, Result<(), TykError>> = BTreeMap::new();
        for (entry, (id, used)) in certificates {
            let outcome = match tried.get(&id) {
                Some(outcome) => outcome.clone(),
                None => {
                    let outcome = self.upload_if_needed(&id, &used).await.map(|new| {
                        uploaded |= new;
                        let mut observed = self.shared.observed();
                        observed.certificates.record_chain(&id, &used, new);
                        observed.record_certificate_stored(&id, self.settings);
                    });
                    tried.insert(Arc::clone(&id), outcome.clone());
                    outcome
                }
            };
            if let Err(error) = outcome {
                self.shared.observed().record_certificate_missing(&id);
                if let Some(done) = self.done.get_mut(entry) {
                    done.certificates.insert(id.to_string(), error);
                }
            }
        }
        uploaded
    }

    /// Returns the document of a write with its present certificates, if the new ones are not stored.
    pub(super) fn find_fallback(&self, write: &Write, shown: &Summary) -> Option<PackedApi> {
        let missing = self.done.get(write.entry).map(|done| &done.certificates);
        let missing = missing.filter(|missing| !missing.is_empty())?;
        document::keep_certificates(&write.api, shown, |id| missing.contains_key(id))
    }

    /// Returns the write of such a document; `None` if Tyk serves it already. The next batch finds the difference, and tries again.
    pub(super) fn write_fallback(&mut self, write: Write, api: PackedApi, shown: &Summary) -> Option<Write> {
        let write = Write {
            wanted: WantedVersion::of(&api, &write.owner, &self.shared.here, shown.nonce),
            api: Arc::new(api),
            exists: true,
            repeats: false,
            ..write
        };
        if shown.mark != Some(write.wanted.hash) {
            return Some(write);
        }
        let next = self.settings.next_check_at();
        self.shared
            .observed()
            .record_served(&write.id, write.wanted, shown.digest, next);
        None
    }

    async fn upload_if_needed(&self, id: &str, used: &CertificateUse) -> Result<bool, TykError> {
        // Tyk's answer about a certificate does not show whether the chain has changed.
        let outdated = self.shared.observed().certificates.is_outdated(id, used);
        if !outdated {
            let known = self
                .session
                .call(|api| async move { api.certificate(id).await })
                .await?;
            if known.is_some_and(|stored| stored.has_private) {
                return Ok(false);
            }
        }
        let bundle = self.shared.seams.connector.bundle(used).await?;
        let bundle = &bundle;
        let got = self
            .session
            .call(|api| async move {
                match outdated {
                    true => api.replace(id, bundle).await,
                    false => api.upload(id, bundle).await,
                }
            })
            .await?;
        if got != id {
            let message = format!(
                "certificate of Secret {}: Tyk gave it the id {got} instead of {id}; {ORG_REMEDY}",
                used.secret
            );
            return Err(TykError::new(TykErrorClass::Refused, message));
        }
        self.settings.meter.changed(self.mode, "uploaded");
        info!(certificate = id, secret = %used.secret, tyk = %self.session.connection.url, "Tyk certificate uploaded");
        Ok(true)
    }
}
