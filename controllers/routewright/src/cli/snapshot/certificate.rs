//! Describes the certificate of a Secret, and the one that an address serves. No private key leaves this file, and no
//! certificate is judged here.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use k8s_openapi::ByteString;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject},
};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{net::TcpStream, time::timeout};
use tokio_rustls::TlsConnector;
use x509_parser::extensions::GeneralName;

use super::{
    fields::Fields,
    store::Gap,
    website::{ANSWER_LIMIT, CONNECT_LIMIT, Phase, classify_failure, report_timeout, resolve_address},
};

/// Returns the facts of the first certificate in `tls.crt`.
pub(super) fn describe_secret(secret: &Value) -> Result<Value, Gap> {
    let encoded = secret.at("data").get("tls.crt").unwrap_or_default();
    let bundle = ByteString::deserialize(encoded).unwrap_or_default();
    let text = String::from_utf8_lossy(&bundle.0);
    let leaf = CertificateDer::from_pem_slice(text.trim_start_matches('\u{feff}').as_bytes());
    let facts = leaf.ok().and_then(|leaf| describe_certificate(&leaf));
    facts.ok_or_else(|| Gap::Failed("its tls.crt holds no certificate".to_owned()))
}

fn describe_certificate(encoded: &[u8]) -> Option<Value> {
    let (_, parsed) = x509_parser::parse_x509_certificate(encoded).ok()?;
    let extension = parsed.subject_alternative_name().ok()?;
    let names = extension.iter().flat_map(|found| &found.value.general_names);
    let names: Vec<String> = names.filter_map(format_name).collect();
    Some(json!({
        "der": ByteString(encoded.to_vec()),
        "names": names,
        "notBefore": parsed.validity().not_before.timestamp(),
        "notAfter": parsed.validity().not_after.timestamp(),
    }))
}

fn format_name(name: &GeneralName<'_>) -> Option<String> {
    let address = match name {
        GeneralName::DNSName(name) => return Some(name.to_ascii_lowercase()),
        GeneralName::IPAddress(bytes) => match <[u8; 4]>::try_from(*bytes) {
            Ok(short) => std::net::IpAddr::from(short),
            Err(_) => <[u8; 16]>::try_from(*bytes).ok()?.into(),
        },
        _ => return None,
    };
    Some(address.to_string())
}

/// Returns the facts of the certificate that `address` shows for `host`. Uses no proxy, which could show its own.
pub(super) async fn read_served(host: &str, address: &str, port: u16) -> Result<Value, Gap> {
    let name = ServerName::try_from(host.to_owned()).map_err(|error| Gap::Failed(error.to_string()))?;
    let recorder = Arc::new(CertificateRecorder::default());
    let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| Gap::Failed(error.to_string()))?
        .dangerous()
        .with_custom_certificate_verifier(recorder.clone())
        .with_no_client_auth();
    let addresses = resolve_address(address, port).await?;
    let stream = limit(CONNECT_LIMIT, Phase::Connecting, TcpStream::connect(&*addresses)).await?;
    let handshake = TlsConnector::from(Arc::new(config)).connect(name, stream);
    let outcome = limit(ANSWER_LIMIT, Phase::Connected, handshake).await;
    let Some(leaf) = recorder.0.get() else {
        return outcome.and(Err(Gap::Failed("no certificate was served".to_owned())));
    };
    describe_certificate(leaf).ok_or_else(|| Gap::Failed("the certificate cannot be decoded".to_owned()))
}

async fn limit<T>(
    duration: Duration,
    phase: Phase,
    step: impl Future<Output = std::io::Result<T>>,
) -> Result<T, Gap> {
    let outcome = timeout(duration, step).await.map_err(|_| report_timeout(phase))?;
    outcome.map_err(|error| classify_failure(&error, phase))
}

/// Keeps the server's certificate and then rejects it, so that no data can travel on an unverified connection.
#[derive(Debug, Default)]
struct CertificateRecorder(OnceLock<Vec<u8>>);

fn reject<T>() -> Result<T, rustls::Error> {
    Err(CertificateError::ApplicationVerificationFailure.into())
}

impl ServerCertVerifier for CertificateRecorder {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.0.get_or_init(|| leaf.to_vec());
        reject()
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        reject()
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        reject()
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let algorithms = aws_lc_rs::default_provider().signature_verification_algorithms;
        algorithms.supported_schemes()
    }
}
