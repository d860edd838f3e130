//! What a node shows and trusts in TLS, replaceable while connections are open.

use crate::{
    identity::{IdentityError, NodeIdentity},
    key_id::{issuer_key_id, key_ids},
    late::LateNodes,
    relay::Handler,
    transport::OwnListener,
};
use arc_swap::{ArcSwap, ArcSwapOption};
use rustls::{
    ClientConfig, RootCertStore, ServerConfig,
    crypto::CryptoProvider,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    server::WebPkiClientVerifier,
};
use std::sync::Arc;

/// A node's certificate and key, and the roots it trusts.
#[derive(Clone)]
pub struct Material {
    /// The node's certificate, and what is to be shown with it (PEM).
    pub cert_pem: String,
    /// Its private key (PKCS#8, PEM).
    pub key_pem: String,
    /// The cluster's root certificate (PEM); two while another one takes its place.
    pub root_pem: String,
}

impl Material {
    /// The key identifier of the root that has signed the certificate; empty if that is none of those trusted here, or the
    /// certificate does not say.
    pub fn issuer(&self) -> String {
        let issuer = issuer_key_id(&self.cert_pem);
        if key_ids(&self.root_pem).contains(&issuer) { issuer } else { String::new() }
    }

    /// What a client with this certificate shows and trusts.
    pub(crate) fn client_config(&self) -> Result<ClientConfig, MaterialError> {
        let mut client = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(MaterialError::Tls)?
            .with_root_certificates(root_store(&self.root_pem)?)
            .with_client_auth_cert(self.chain()?, self.key()?)
            .map_err(MaterialError::Tls)?;
        client.alpn_protocols = vec![b"h2".to_vec()];
        Ok(client)
    }

    pub(crate) fn chain(&self) -> Result<Vec<CertificateDer<'static>>, MaterialError> {
        certificates("certificate", &self.cert_pem)
    }

    pub(crate) fn key(&self) -> Result<PrivateKeyDer<'static>, MaterialError> {
        PrivateKeyDer::from_pem_slice(self.key_pem.as_bytes())
            .map_err(|source| MaterialError::Pem { what: "key", source })
    }
}

/// Says why a node's certificate can't be used.
#[derive(Debug, thiserror::Error)]
pub enum MaterialError {
    /// A PEM text is not what it should be.
    #[error("cannot read the node's {what}")]
    Pem {
        /// Which.
        what: &'static str,
        /// Why.
        #[source]
        source: rustls::pki_types::pem::Error,
    },
    /// The certificate names no node.
    #[error("the node's certificate has no valid identity")]
    Identity(#[source] IdentityError),
    /// rustls refuses the parts.
    #[error("the node's certificate, key and root certificate do not match")]
    Tls(#[source] rustls::Error),
    /// rustls refuses the root.
    #[error("the cluster's root certificate cannot be used to verify peers")]
    Verifier(#[source] rustls::client::VerifierBuilderError),
}

/// The TLS settings made from one [`Material`].
struct Loaded {
    identity: NodeIdentity,
    issuer: String,
    material: Material,
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
}

/// A node's present credentials. Clones share them: a renewed certificate serves the next connection
/// of every listener and dialler, and those that are open go on.
#[derive(Clone)]
pub struct Credentials {
    loaded: Arc<ArcSwap<Loaded>>,
    own_listener: Arc<ArcSwapOption<OwnListener>>,
    relay: Arc<ArcSwapOption<Handler>>,
}

impl Credentials {
    /// Takes up a node's certificate.
    pub fn new(material: Material) -> Result<Self, MaterialError> {
        Ok(Self {
            loaded: Arc::new(ArcSwap::from_pointee(Loaded::new(material)?)),
            own_listener: Arc::default(),
            relay: Arc::default(),
        })
    }

    /// Replaces the certificate with a renewed one.
    pub fn replace(&self, material: Material) -> Result<(), MaterialError> {
        self.loaded.store(Arc::new(Loaded::new(material)?));
        Ok(())
    }

    /// Who this node is.
    pub fn identity(&self) -> NodeIdentity {
        self.loaded.load().identity
    }

    /// The key identifier of the root that has signed the certificate, as [`Material::issuer`] tells it.
    pub fn issuer(&self) -> String {
        self.loaded.load().issuer.clone()
    }

    /// The certificate, key and roots in use.
    pub fn material(&self) -> Material {
        self.loaded.load().material.clone()
    }

    /// Makes this node's connections to itself local.
    pub fn set_own_listener(&self, listener: OwnListener) {
        self.own_listener.store(Some(Arc::new(listener)));
    }

    /// Makes this node's listeners pass [relay connections](crate::relay) to a handler, instead of closing them.
    pub fn set_relay_handler(&self, handler: Handler) {
        self.relay.store(Some(Arc::new(handler)));
    }

    pub(crate) fn relay_handler(&self) -> Option<Arc<Handler>> {
        self.relay.load_full()
    }

    pub(crate) fn own_listener(&self) -> Option<Arc<OwnListener>> {
        self.own_listener.load_full()
    }

    pub(crate) fn client(&self) -> Arc<ClientConfig> {
        self.loaded.load().client.clone()
    }

    pub(crate) fn server(&self) -> Arc<ServerConfig> {
        self.loaded.load().server.clone()
    }
}

impl Loaded {
    fn new(material: Material) -> Result<Self, MaterialError> {
        let identity = NodeIdentity::of_pem(&material.cert_pem).map_err(MaterialError::Identity)?;
        let client = material.client_config()?;
        let roots = Arc::new(root_store(&material.root_pem)?);
        // A node that joins has no certificate yet; every service but the CA's refuses it.
        let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider())
            .allow_unauthenticated()
            .build()
            .map_err(MaterialError::Verifier)?;
        let mut server = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(MaterialError::Tls)?
            .with_client_cert_verifier(Arc::new(LateNodes(verifier)))
            .with_single_cert(material.chain()?, material.key()?)
            .map_err(MaterialError::Tls)?;
        server.alpn_protocols = vec![b"h2".to_vec()];
        let issuer = material.issuer();
        Ok(Self { identity, issuer, client: Arc::new(client), server: Arc::new(server), material })
    }
}

/// The one crypto provider: ring, which needs no cmake and is in the tree anyway.
pub(crate) fn provider() -> Arc<CryptoProvider> {
    proto::tls::provider()
}

pub(crate) fn root_store(root_pem: &str) -> Result<RootCertStore, MaterialError> {
    let mut roots = RootCertStore::empty();
    for root in certificates("root certificate", root_pem)? {
        roots.add(root).map_err(MaterialError::Tls)?;
    }
    Ok(roots)
}

fn certificates(what: &'static str, pem: &str) -> Result<Vec<CertificateDer<'static>>, MaterialError> {
    CertificateDer::pem_slice_iter(pem.as_bytes())
        .collect::<Result<_, _>>()
        .map_err(|source| MaterialError::Pem { what, source })
}
