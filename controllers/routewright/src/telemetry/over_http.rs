//! Sends spans by OTLP over HTTP, with the client that also reaches Garage and Tyk. Reads no variable.

use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue, header::CONTENT_TYPE};
use opentelemetry_proto::{
    tonic::collector::trace::v1::ExportTraceServiceRequest,
    transform::{
        common::tonic::ResourceAttributesWithSchema, trace::tonic::group_spans_by_resource_and_scope,
    },
};
use opentelemetry_sdk::{
    Resource,
    error::{OTelSdkError, OTelSdkResult},
    trace::{SpanData, SpanExporter},
};
use percent_encoding::percent_decode_str;
use prost::Message as _;
use reconcile_kit::http::{build_client, describe_error, parse_ca_bundle};
use reqwest::{Client, Identity, Url};
use tokio::runtime::Handle;

use super::channel::TlsFiles;

#[derive(Debug)]
pub(super) struct HttpExporter {
    client: Client,
    url: Url,
    resource: ResourceAttributesWithSchema,
    /// The thread of the batch processor has no runtime of its own.
    runtime: Handle,
}

impl HttpExporter {
    /// Must be called inside the runtime.
    pub(super) fn new(
        url: &str,
        headers: &HeaderMap,
        tls: &TlsFiles,
        timeout: Duration,
    ) -> Result<Self, String> {
        let url = Url::parse(url)
            .ok()
            .filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or("must be a URL that begins with http:// or https://")?;
        let mut trusted = Vec::new();
        for pem in &tls.authorities {
            trusted.extend(parse_ca_bundle(Some(pem)).map_err(|error| error.to_string())?);
        }
        let identity = tls.identity.as_deref().map(Identity::from_pem).transpose();
        let identity =
            identity.map_err(|error| format!("the client certificate: {}", describe_error(&error)))?;
        let client = build_client(&trusted, |builder| {
            let builder = builder
                .no_proxy()
                .timeout(timeout)
                .default_headers(headers.clone());
            match identity.clone() {
                Some(identity) => builder.identity(identity),
                None => builder,
            }
        });
        Ok(Self {
            client: client.map_err(|error| describe_error(&error))?,
            url,
            resource: ResourceAttributesWithSchema::default(),
            runtime: Handle::current(),
        })
    }
}

impl SpanExporter for HttpExporter {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let resource_spans = group_spans_by_resource_and_scope(batch, &self.resource);
        let request = self
            .client
            .post(self.url.clone())
            .header(CONTENT_TYPE, "application/x-protobuf")
            .body(ExportTraceServiceRequest { resource_spans }.encode_to_vec());
        let failure = match self.runtime.spawn(async { request.send().await }).await {
            Ok(Ok(answer)) if answer.status().is_success() => return Ok(()),
            Ok(Ok(answer)) => format!("the collector answered {}", answer.status()),
            Ok(Err(error)) => describe_error(&error.without_url()),
            Err(error) => error.to_string(),
        };
        Err(OTelSdkError::InternalFailure(failure))
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.resource = resource.into();
    }
}

/// Parses `name=value,…` with percent-encoded values; `None` if an entry has another form.
pub(super) fn parse_headers(text: &str) -> Option<HeaderMap> {
    let entries = text.split(',').filter(|entry| !entry.trim().is_empty());
    entries
        .map(|entry| {
            let (name, value) = entry.split_once('=')?;
            let mut value = HeaderValue::try_from(Vec::from_iter(percent_decode_str(value.trim()))).ok()?;
            value.set_sensitive(true);
            Some((HeaderName::try_from(name.trim()).ok()?, value))
        })
        .collect()
}
