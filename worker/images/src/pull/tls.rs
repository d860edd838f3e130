//! TLS settings for registries: verification of the server, and the choice of a client certificate.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ResolvesClientCert, verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use tracing::debug;
use x509_parser::parse_x509_certificate;

/// Selects the server certificates to accept.
pub(crate) enum Trust {
    /// Any certificate, as for an insecure registry.
    Any,
    /// These certificates, and those that they have issued.
    Only(Vec<CertificateDer<'static>>),
}

/// Reads the system's trust store, or `SSL_CERT_FILE` and `SSL_CERT_DIR` if they are set. Blocks.
pub(crate) fn system_certificates() -> Vec<CertificateDer<'static>> {
    let loaded = rustls_native_certs::load_native_certs();
    for error in &loaded.errors {
        debug!(%error, "cannot read part of the system's trust store");
    }
    loaded.certs
}

/// Builds the settings for connections to one host.
pub(crate) fn client_config(trust: Trust, clients: Arc<ClientCertificates>) -> Result<ClientConfig, Error> {
    let provider = proto::tls::provider();
    let verifier: Arc<dyn ServerCertVerifier> = match trust {
        Trust::Any => Arc::new(proto::tls::AnyCertificate),
        Trust::Only(trusted) => {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(trusted.iter().cloned());
            Arc::new(Verifier { trusted, roots, algorithms: provider.signature_verification_algorithms })
        }
    };
    Ok(ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_client_cert_resolver(clients))
}

/// Verifies as webpki does, and also accepts a server certificate that is itself trusted, as Go does. webpki rejects such a
/// certificate if it has `CA:TRUE`, which `openssl req -x509` sets.
#[derive(Debug)]
struct Verifier {
    trusted: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(leaf)?;
        if self.trusted.iter().any(|known| known.as_ref() == leaf.as_ref()) {
            check_validity_and_purpose(leaf, now)?;
        } else {
            let algorithms = self.algorithms.all;
            verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, algorithms)
                // webpki reports `CA:TRUE` first, although trusting the certificate is what fixes it.
                .map_err(
                    |error| if is_self_issued(leaf) { CertificateError::UnknownIssuer.into() } else { error },
                )?;
        }
        verify_server_name(&parsed, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, leaf, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, leaf, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn check_validity_and_purpose(leaf: &[u8], now: UnixTime) -> Result<(), CertificateError> {
    let (_, leaf) = parse_x509_certificate(leaf).map_err(|_| CertificateError::BadEncoding)?;
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    if now < leaf.validity().not_before.timestamp() {
        return Err(CertificateError::NotValidYet);
    }
    if now > leaf.validity().not_after.timestamp() {
        return Err(CertificateError::Expired);
    }
    match leaf.extended_key_usage().map_err(|_| CertificateError::BadEncoding)? {
        Some(usage) if !usage.value.server_auth && !usage.value.any => Err(CertificateError::InvalidPurpose),
        _ => Ok(()),
    }
}

fn is_self_issued(certificate: &[u8]) -> bool {
    parse_x509_certificate(certificate)
        .is_ok_and(|(_, parsed)| parsed.issuer().as_raw() == parsed.subject().as_raw())
}

/// The client certificates that can be offered to a host.
#[derive(Debug)]
pub(crate) struct ClientCertificates {
    candidates: Vec<Arc<CertifiedKey>>,
    was_requested: AtomicBool,
}

impl ClientCertificates {
    pub(crate) fn new(candidates: Vec<Arc<CertifiedKey>>) -> Self {
        Self { candidates, was_requested: AtomicBool::new(false) }
    }

    /// Reports whether the host has asked for a certificate.
    pub(crate) fn was_requested(&self) -> bool {
        self.was_requested.load(Ordering::Relaxed)
    }
}

impl ResolvesClientCert for ClientCertificates {
    /// Prefers a certificate from one of the issuers that the server names.
    fn resolve(&self, issuers: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.was_requested.store(true, Ordering::Relaxed);
        let has_named_issuer = |certificate: &CertificateDer<'_>| {
            parse_x509_certificate(certificate)
                .is_ok_and(|(_, parsed)| issuers.iter().any(|issuer| **issuer == *parsed.issuer().as_raw()))
        };
        let usable =
            || self.candidates.iter().filter(|candidate| candidate.key.choose_scheme(schemes).is_some());
        usable()
            .find(|candidate| candidate.cert.iter().any(has_named_issuer))
            .or_else(|| usable().next())
            .cloned()
    }

    fn has_certs(&self) -> bool {
        !self.candidates.is_empty()
    }
}
