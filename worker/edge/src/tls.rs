//! TLS: certificates by server name, and the TLS-ALPN-01 challenge (RFC 8737).

use crate::{Error, shared::Shared, table::Validation};
use proto::model::KeyedChain;
use rcgen::{CertificateParams, CustomExtension, DnType, KeyPair};
use ring::digest::{SHA256, digest};
use rustls::{
    ServerConfig,
    client::verify_server_name,
    crypto::ring::{Ticketer, sign::any_supported_type},
    pki_types::{
        CertificateDer, PrivateKeyDer, ServerName,
        pem::{self, PemObject},
    },
    server::{ClientHello, ParsedCertificate, ResolvesServerCert},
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

/// The TLS configurations of all hosts.
pub(crate) struct Acceptors {
    /// A handshake fails unless its server name is that of a site with TLS.
    strict: TlsAcceptor,
    /// For load balancers, which may send any server name or none.
    lenient: TlsAcceptor,
}

impl Acceptors {
    pub fn new(shared: &Arc<Shared>) -> Result<Arc<Self>, Error> {
        let placeholder = placeholder().map_err(|error| Error::Placeholder(error.into()))?;
        let acceptor = |is_lenient| {
            acceptor(Resolver { shared: shared.clone(), placeholder: placeholder.clone(), is_lenient })
                .map_err(Error::Tls)
        };
        Ok(Arc::new(Self { strict: acceptor(false)?, lenient: acceptor(true)? }))
    }

    pub fn for_peer(&self, is_trusted: bool) -> &TlsAcceptor {
        if is_trusted { &self.lenient } else { &self.strict }
    }
}

fn acceptor(resolver: Resolver) -> Result<TlsAcceptor, rustls::Error> {
    let mut config = ServerConfig::builder_with_provider(proto::tls::provider())
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(resolver));
    config.alpn_protocols =
        vec![HTTP2_PROTOCOL.to_vec(), b"http/1.1".to_vec(), b"http/1.0".to_vec(), ACME_PROTOCOL.to_vec()];
    config.ticketer = Ticketer::new()?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}

/// Creates the self-signed certificate for hosts that have none yet. With it, a CDN that forces HTTPS can pass the first challenge.
fn placeholder() -> Result<Arc<CertifiedKey>, CertificateError> {
    let mut params = CertificateParams::new(vec!["placeholder.invalid".to_owned()])?;
    params.distinguished_name.push(DnType::CommonName, "Shoal placeholder certificate");
    self_signed(&params)
}

/// Returns whether a certificate is valid for a host name.
pub(crate) fn covers(certificate: &CertifiedKey, host: &str) -> bool {
    let leaf = certificate.end_entity_cert().and_then(ParsedCertificate::try_from);
    leaf.is_ok_and(|leaf| {
        ServerName::try_from(host).is_ok_and(|name| verify_server_name(&leaf, &name).is_ok())
    })
}

/// Parses a chain and its key, and checks that they belong together.
pub(crate) fn load(source: &KeyedChain) -> Result<Arc<CertifiedKey>, CertificateError> {
    let chain: Result<Vec<CertificateDer<'static>>, pem::Error> =
        CertificateDer::pem_slice_iter(source.chain_pem.as_bytes()).collect();
    let chain = chain.map_err(|_| CertificateError::Pem("chain"))?;
    let key =
        PrivateKeyDer::from_pem_slice(source.key_pem.as_bytes()).map_err(|_| CertificateError::Pem("key"))?;
    Ok(Arc::new(CertifiedKey::from_der(chain, key, &proto::tls::provider())?))
}

/// Creates the self-signed certificate that responds to a TLS-ALPN-01 challenge.
pub(crate) fn validation_certificate(
    host: &str,
    authorization: &str,
) -> Result<Arc<CertifiedKey>, CertificateError> {
    let mut params = CertificateParams::new(vec![host.to_owned()])?;
    params
        .custom_extensions
        .push(CustomExtension::new_acme_identifier(digest(&SHA256, authorization.as_bytes()).as_ref()));
    self_signed(&params)
}

fn self_signed(params: &CertificateParams) -> Result<Arc<CertifiedKey>, CertificateError> {
    let key = KeyPair::generate()?;
    let chain = vec![params.self_signed(&key)?.der().clone()];
    let signer = any_supported_type(&PrivateKeyDer::Pkcs8(key.serialize_der().into()))?;
    // `from_der` would parse the certificate, and reject the critical extension of a challenge.
    Ok(Arc::new(CertifiedKey::new(chain, signer)))
}

struct Resolver {
    shared: Arc<Shared>,
    placeholder: Arc<CertifiedKey>,
    is_lenient: bool,
}

impl ResolvesServerCert for Resolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let table = self.shared.table.load();
        let site = hello.server_name().and_then(|name| table.sites.find(name));
        if !hello.alpn().is_some_and(|protocols| protocols.eq([ACME_PROTOCOL])) {
            let own = site.and_then(|site| site.certificate.as_ref()).map(|certificate| &certificate.key);
            let is_served = self.is_lenient || site.is_some_and(|site| site.has_tls());
            return own.or(is_served.then_some(&self.placeholder)).cloned();
        }
        match &site?.validation {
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
