//! The certificates of an HTTPS listener: its references to Secrets, and what it serves while one of them is wrong.

use std::collections::BTreeSet;

use super::{
    listener_conflicts::{ListenerOwner, can_conflict, protocol_fault},
    reference_grants,
};
use crate::{
    model::{
        common::{hostname, messages},
        engine::{facts::Fault, view::View},
    },
    objects::{Key, Kind, Secret, assume_keyless, gateway::Listener, gateway_tls::CertificateRef},
    verdict::CertificateUse,
};

/// The certificates of an HTTPS listener; or what is wrong with them, the denied reference first.
fn certificates(
    view: &View<'_>,
    owner: &ListenerOwner<'_>,
    listener: &Listener,
) -> Result<Vec<CertificateUse>, Fault> {
    let refs = listener
        .tls
        .as_ref()
        .map_or(&[][..], |tls| tls.certificates.as_slice());
    if refs.is_empty() {
        return Err((
            "InvalidCertificateRef",
            "tls.certificateRefs: an HTTPS listener needs a certificate".to_owned(),
        ));
    }
    let mut found = BTreeSet::new();
    let (mut denied, mut invalid) = (Vec::new(), Vec::new());
    for (index, reference) in refs.iter().enumerate() {
        let place = format!("tls.certificateRefs[{index}]");
        match resolve_certificate(view, (owner.kind(), owner.key), reference) {
            Ok(use_) => {
                found.insert(use_);
            }
            Err(("RefNotPermitted", why)) => denied.push(format!("{place}: {why}")),
            Err((_, why)) => invalid.push(format!("{place}: {why}")),
        }
    }
    if !denied.is_empty() {
        return Err(("RefNotPermitted", messages::list(denied)));
    }
    if !invalid.is_empty() {
        return Err(("InvalidCertificateRef", messages::list(invalid)));
    }
    Ok(found.into_iter().collect())
}

/// Returns the certificates that a listener serves with, and the fault of its references.
pub(super) fn judge_certificates(
    view: &View<'_>,
    owner: &ListenerOwner<'_>,
    listener: &Listener,
) -> (Vec<CertificateUse>, Option<Fault>) {
    if listener.protocol != "HTTPS" || protocol_fault(listener).is_some() {
        return Default::default();
    }
    match certificates(view, owner, listener) {
        Ok(certificates) => (certificates, None),
        Err(fault) => (
            hold_certificates(view, owner, listener).unwrap_or_default(),
            Some(fault),
        ),
    }
}

/// Returns the certificates of a listener if only the content of their Secrets is at fault. Such a listener keeps its routes, and
/// Tyk keeps the certificates that it had in their place.
fn hold_certificates(
    view: &View<'_>,
    owner: &ListenerOwner<'_>,
    listener: &Listener,
) -> Option<Vec<CertificateUse>> {
    let resolve = |reference: &CertificateRef| {
        let secret = find_secret(view, (owner.kind(), owner.key), reference).ok()?;
        let valid = secret.tls.clone().and_then(Result::ok);
        let assumed = listener
            .was_served
            .then(|| assume_keyless(listener.hostname.as_ref()));
        Some(CertificateUse {
            certificate: valid.or_else(|| secret.keyless.clone()).or(assumed)?,
            secret: secret.key.clone(),
        })
    };
    let all: Option<BTreeSet<_>> = listener.tls.as_ref()?.certificates.iter().map(resolve).collect();
    all.map(Vec::from_iter)
}

fn find_secret<'a>(
    view: &View<'a>,
    (kind, owner): (Kind, &Key),
    reference: &CertificateRef,
) -> Result<&'a Secret, Fault> {
    let invalid = |why: String| ("InvalidCertificateRef", why);
    if !reference.group.is_empty() || reference.kind != "Secret" {
        return Err(invalid("must refer to a Secret of the core group".to_owned()));
    }
    let key = Key::new(
        reference.namespace.as_ref().unwrap_or(&owner.namespace),
        &reference.name,
    );
    reference_grants::require_grant(view, (kind.as_str(), &owner.namespace), ("", "Secret", &key))?;
    let secret = view.secret(&key).ok_or_else(|| {
        let why = view.absence(Kind::Secret, &key);
        invalid(format!("Secret {key} {why}"))
    })?;
    if secret.type_ != "kubernetes.io/tls" {
        return Err(invalid(format!("Secret {key} is not of type kubernetes.io/tls")));
    }
    Ok(secret)
}

/// Resolves a reference of a Gateway or ListenerSet to a TLS Secret.
pub(in crate::model) fn resolve_certificate(
    view: &View<'_>,
    owner: (Kind, &Key),
    reference: &CertificateRef,
) -> Result<CertificateUse, Fault> {
    let invalid = |why: String| ("InvalidCertificateRef", why);
    let secret = find_secret(view, owner, reference)?;
    let key = secret.key.clone();
    match &secret.tls {
        Some(Ok(certificate)) => Ok(CertificateUse {
            certificate: certificate.clone(),
            secret: key,
        }),
        Some(Err(why)) => Err(invalid(format!("Secret {key}: {why}"))),
        None => Err(invalid(format!("Secret {key} holds no certificate"))),
    }
}

/// Reports mismatches between hostnames and certificate names: Tyk chooses a certificate by its names alone.
pub(super) fn check_certificate_names(
    listener: &Listener,
    owner: &ListenerOwner<'_>,
    certificates: &[CertificateUse],
) -> Vec<String> {
    let mut messages = Vec::new();
    if let Some(host) = listener.hostname.as_deref()
        && !certificates.is_empty()
        && !certificates.iter().any(|used| used.certificate.is_for(host))
    {
        messages.push(format!(
            "no certificate is for {host}: Tyk answers it with another one; name a Secret whose certificate has the hostname"
        ));
    }
    let known = |name: &str| {
        let mut listeners = owner.listeners.iter().filter(|listener| can_conflict(listener));
        listeners.any(|listener| {
            let of = |host: &str| hostname::intersect(host, name).is_some();
            listener.hostname.as_deref().is_none_or(of)
        })
    };
    for used in certificates {
        let foreign: Vec<String> = used
            .certificate
            .names
            .iter()
            .filter(|name| !known(name))
            .cloned()
            .collect();
        if !foreign.is_empty() {
            messages.push(format!(
                "the certificate of Secret {} is also for {}, which no listener of this {} has: Tyk uses it for every \
                 API of these names; take them out of the certificate unless they are meant",
                used.secret,
                messages::list(foreign),
                owner.kind()
            ));
        }
    }
    messages
}
