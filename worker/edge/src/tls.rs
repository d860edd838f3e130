//! TLS: certificates by server name, and the TLS-ALPN-01 challenge (RFC 8737).

use crate::{shared::Shared, table::Validation};
use proto::model::KeyedChain;
use rcgen::{CertificateParams, CustomExtension, KeyPair};
use ring::digest::{SHA256, digest};
use rustls::{
    ServerConfig,
    crypto::ring::{Ticketer, default_provider, sign::any_supported_type},
    pki_types::{
        CertificateDer, PrivateKeyDer,
        pem::{self, PemObject},
    },
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};
use std::{fmt, sync::Arc};
use tokio_rustls::TlsAcceptor;

/// The ALPN name of HTTP/2.
pub(crate) const HTTP2_PROTOCOL: &[u8] = b"h2";
/// The ALPN name of a validation, which ends with the handshake.
pub(crate) const ACME_PROTOCOL: &[u8] = b"acme-tls/1";

/// Error for a certificate that cannot be served. It never quotes the input, which has a private key.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CertificateError {
    #[error("the {0} is not valid PEM")]
    Pem(&'static str),
    #[error(transparent)]
    Key(#[from] rustls::Error),
    #[error(transparent)]
    Generate(#[from] rcgen::Error),
}

/// Returns the acceptor for all hosts. A handshake fails if its server name is missing or has no certificate.
pub(crate) fn acceptor(shared: Arc<Shared>) -> Result<TlsAcceptor, rustls::Error> {
    let mut config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(Resolver(shared)));
    config.alpn_protocols =
        vec![HTTP2_PROTOCOL.to_vec(), b"http/1.1".to_vec(), b"http/1.0".to_vec(), ACME_PROTOCOL.to_vec()];
    config.ticketer = Ticketer::new()?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}

/// Parses a chain and its key, and checks that they belong together.
pub(crate) fn load(source: &KeyedChain) -> Result<Arc<CertifiedKey>, CertificateError> {
    let chain: Result<Vec<CertificateDer<'static>>, pem::Error> =
        CertificateDer::pem_slice_iter(source.chain_pem.as_bytes()).collect();
    let chain = chain.map_err(|_| CertificateError::Pem("chain"))?;
    let key =
        PrivateKeyDer::from_pem_slice(source.key_pem.as_bytes()).map_err(|_| CertificateError::Pem("key"))?;
    Ok(Arc::new(CertifiedKey::from_der(chain, key, &default_provider())?))
}

/// Creates the self-signed certificate that responds to a TLS-ALPN-01 challenge.
pub(crate) fn validation_certificate(
    host: &str,
    authorization: &str,
) -> Result<Arc<CertifiedKey>, CertificateError> {
    let key = KeyPair::generate()?;
    let mut params = CertificateParams::new(vec![host.to_owned()])?;
    params
        .custom_extensions
        .push(CustomExtension::new_acme_identifier(digest(&SHA256, authorization.as_bytes()).as_ref()));
    let chain = vec![params.self_signed(&key)?.der().clone()];
    let signer = any_supported_type(&PrivateKeyDer::Pkcs8(key.serialize_der().into()))?;
    // `from_der` would parse the certificate, and reject its critical extension.
    Ok(Arc::new(CertifiedKey::new(chain, signer)))
}

struct Resolver(Arc<Shared>);

impl ResolvesServerCert for Resolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let table = self.0.table.load();
        let site = table.sites.find(hello.server_name()?)?;
        if !hello.alpn().is_some_and(|protocols| protocols.eq([ACME_PROTOCOL])) {
            return site.certificate.as_ref().map(|certificate| certificate.key.clone());
        }
        match &site.validation {
            Some(Validation::TlsAlpn(certificate)) => Some(certificate.clone()),
            Some(Validation::Http { .. }) | None => None,
        }
    }
}

impl fmt::Debug for Resolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Resolver")
    }
}
