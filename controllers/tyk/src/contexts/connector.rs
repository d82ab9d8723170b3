//! From a connection to a client: the context and its Secret are read again when a client is made, so that a credential
//! is held by clients alone; and TLS Secrets are read when a certificate is uploaded. Nothing is cached but connections.

use std::sync::Arc;

use async_trait::async_trait;
use kube::Client;

use super::reader::{ContextReader, SecretData, no_connection};
use crate::{
    client::{
        Bundle, TykClient, TykError, TykErrorClass,
        dashboard::Dashboard,
        gateway::GatewayClient,
        http::{Access, Dial, MayWrite, Pools},
    },
    metrics::TykMeter,
    model::connection_of,
    objects::write_bundle,
    sync::{Connector, Secrets},
    verdict::{CertificateUse, Connection, Mode},
};

/// [`Connector`] by the API server and HTTP.
pub struct KubeConnector {
    reader: ContextReader,
    pools: Arc<Pools>,
    may_write: MayWrite,
    meter: TykMeter,
}

impl KubeConnector {
    /// Contexts and Secrets are read through `client`; `may_write` is asked before every write to Tyk.
    pub fn new(client: Client, pools: Arc<Pools>, may_write: MayWrite, meter: TykMeter) -> Self {
        Self {
            reader: ContextReader {
                client,
                if_not_served: TykErrorClass::Failing,
            },
            pools,
            may_write,
            meter,
        }
    }
}

/// The text of a Secret's key, without blanks around it; `None` when empty.
fn read_text(data: Option<&SecretData>, key: &str) -> Option<String> {
    let bytes = &data?.get(key)?.0;
    let text = std::str::from_utf8(bytes).ok()?.trim();
    (!text.is_empty()).then(|| text.to_owned())
}

impl KubeConnector {
    async fn build_client(
        &self,
        connection: &Connection,
        dial: Option<&Dial>,
    ) -> Result<Arc<dyn TykClient>, TykError> {
        let key = &connection.context;
        let (context, raw, secret) = self.reader.read_context(key, Secrets::Anywhere).await?;
        let (decoded, data) = secret.unzip();
        let env = context.env.clone().unwrap_or_default();
        let insecure = decoded
            .as_ref()
            .and_then(|secret| secret.connection.insecure_skip_verify)
            .or(env.insecure_skip_verify)
            .unwrap_or_default();
        let owners = |given: Option<&Vec<String>>, own: &Vec<String>| {
            let given = given.filter(|given| !given.is_empty());
            given.unwrap_or(own).clone()
        };
        let fields = decoded.as_ref().map(|secret| &secret.connection);
        let users = owners(fields.map(|fields| &fields.user_owners), &env.user_owners);
        let groups = owners(
            fields.map(|fields| &fields.user_group_owners),
            &env.user_group_owners,
        );
        let today = connection_of(context, decoded).map_err(no_connection)?;
        if today != *connection {
            return Err(no_connection(format!(
                "OperatorContext {key} or its Secret has changed meanwhile; what it says now is used next"
            )));
        }
        let credential = read_text(data.as_ref(), "TYK_AUTH")
            .or_else(|| Some(raw.pointer("/spec/env/auth")?.as_str()?.to_owned()))
            .ok_or_else(|| no_connection(format!("OperatorContext {key}: no credential (auth, TYK_AUTH)")))?;
        let access = Access {
            url: connection.url.clone(),
            org: connection.org.clone(),
            credential,
            insecure,
        };
        let (may_write, meter) = (Arc::clone(&self.may_write), self.meter.clone());
        Ok(match connection.mode {
            Mode::OpenSource => {
                let gateway = GatewayClient::new(&self.pools, &access, may_write, meter)?;
                Arc::new(match dial {
                    Some(dial) => gateway.dial(&self.pools, &access, dial)?,
                    None => gateway,
                })
            }
            Mode::Dashboard => {
                let dashboard = Dashboard::new(&self.pools, &access, may_write, meter)?;
                Arc::new(dashboard.owned_by(users, groups))
            }
        })
    }
}

#[async_trait]
impl Connector for KubeConnector {
    async fn connect(&self, connection: &Connection) -> Result<Arc<dyn TykClient>, TykError> {
        self.build_client(connection, None).await
    }

    async fn connect_to(&self, connection: &Connection, dial: &Dial) -> Result<Arc<dyn TykClient>, TykError> {
        self.build_client(connection, Some(dial)).await
    }

    async fn bundle(&self, used: &CertificateUse) -> Result<Bundle, TykError> {
        let key = &used.secret;
        if !used.certificate.has_key() {
            let why = format!(
                "Secret {key} has no certificate with a key that fits; Tyk keeps the one that it had, if any"
            );
            return Err(TykError::new(TykErrorClass::Refused, why));
        }
        let found = self.reader.read_secret(key).await?;
        let (decoded, data) = found.ok_or_else(|| no_connection(format!("Secret {key} does not exist")))?;
        match decoded.tls {
            Some(Ok(certificate)) if certificate == used.certificate => {}
            Some(Err(why)) => return Err(no_connection(format!("Secret {key}: {why}"))),
            _ => {
                return Err(no_connection(format!(
                    "Secret {key} has changed meanwhile; what it holds now is used next"
                )));
            }
        }
        // The certificate was parsed from these two values, so both exist.
        let [chain, private] =
            ["tls.crt", "tls.key"].map(|name| data.get(name).map_or(&[][..], |bytes| &bytes.0));
        let pem = write_bundle(chain, private)
            .ok_or_else(|| no_connection(format!("Secret {key} is no valid PEM")))?;
        Ok(Bundle(pem.into_bytes()))
    }
}
