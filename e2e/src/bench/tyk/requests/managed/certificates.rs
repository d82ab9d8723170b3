//! A CA, and the certificates that it issues to the listener, the client and a backend.

use std::sync::Arc;

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, PKCS_ECDSA_P256_SHA256,
    PKCS_RSA_SHA256, SignatureAlgorithm,
};
use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::crypto::aws_lc_rs::default_provider;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use tokio_rustls::rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::client::Fault;

/// The wildcard certificates of the listener. The kind of key decides most of the cost of a handshake.
pub(super) const WILDCARDS: [Wildcard; 2] = [
    Wildcard {
        secret: "rsa-2048",
        domain: "example.com",
        algorithm: &PKCS_RSA_SHA256,
    },
    Wildcard {
        secret: "ecdsa-p256",
        domain: "example.org",
        algorithm: &PKCS_ECDSA_P256_SHA256,
    },
];

pub(super) struct Wildcard {
    pub(super) secret: &'static str,
    pub(super) domain: &'static str,
    algorithm: &'static SignatureAlgorithm,
}

/// A certificate and its key, in PEM.
pub(super) struct Bundle {
    pub(super) secret: &'static str,
    pub(super) certificate: String,
    pub(super) key: String,
}

pub(super) struct Certificates {
    /// The certificate of the CA, in PEM.
    pub(super) authority: String,
    /// In the order of [`WILDCARDS`].
    pub(super) of_listener: Vec<Bundle>,
    /// Shows a certificate if the server asks for one, and resumes no session.
    pub(super) connector: TlsConnector,
    /// For a backend on loopback.
    pub(super) acceptor: TlsAcceptor,
}

struct Issued {
    certificate: rcgen::Certificate,
    key: KeyPair,
}

impl Issued {
    fn new(
        name: &str,
        algorithm: &'static SignatureAlgorithm,
        authority: &CertifiedIssuer<'_, KeyPair>,
    ) -> Result<Self, Fault> {
        let key = KeyPair::generate_for(algorithm)?;
        let certificate = CertificateParams::new([name.to_owned()])?.signed_by(&key, authority)?;
        Ok(Self { certificate, key })
    }

    fn to_chain(&self) -> Vec<CertificateDer<'static>> {
        vec![self.certificate.der().clone()]
    }

    fn to_key(&self) -> PrivateKeyDer<'static> {
        PrivatePkcs8KeyDer::from(self.key.serialize_der()).into()
    }
}

impl Certificates {
    pub(super) fn generate() -> Result<Self, Fault> {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "benchmark");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let authority = CertifiedIssuer::self_signed(params, KeyPair::generate()?)?;
        let mut of_listener = Vec::new();
        for wildcard in &WILDCARDS {
            let issued = Issued::new(&format!("*.{}", wildcard.domain), wildcard.algorithm, &authority)?;
            of_listener.push(Bundle {
                secret: wildcard.secret,
                certificate: issued.certificate.pem(),
                key: issued.key.serialize_pem(),
            });
        }
        let mut roots = RootCertStore::empty();
        roots.add(authority.der().clone())?;
        let visitor = Issued::new("visitor.test", &PKCS_ECDSA_P256_SHA256, &authority)?;
        let mut client = ClientConfig::builder_with_provider(Arc::new(default_provider()))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_client_auth_cert(visitor.to_chain(), visitor.to_key())?;
        client.resumption = Resumption::disabled();
        let backend = Issued::new("127.0.0.1", &PKCS_ECDSA_P256_SHA256, &authority)?;
        let server = ServerConfig::builder_with_provider(Arc::new(default_provider()))
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(backend.to_chain(), backend.to_key())?;
        Ok(Self {
            authority: authority.pem(),
            of_listener,
            connector: Arc::new(client).into(),
            acceptor: Arc::new(server).into(),
        })
    }
}
