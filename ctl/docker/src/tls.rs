//! TLS as docker has it: clients show a certificate that one authority has signed, or are not let in.

use rustls::{
    RootCertStore, ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    server::{VerifierBuilderError, WebPkiClientVerifier},
};
use std::{
    path::{Path, PathBuf},
    sync::Arc,
};
use tokio_rustls::TlsAcceptor;

/// The files of the server, in PEM.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsFiles {
    /// The authority that signs the certificates of clients.
    pub ca: PathBuf,
    /// The server's certificate, and those between it and its authority.
    pub cert: PathBuf,
    /// The key of that certificate.
    pub key: PathBuf,
}

/// Says why the server can't speak TLS.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file can't be read, or holds something else.
    #[error("cannot read the {what} for the Docker API port from `{path}`")]
    File {
        /// What it is to hold.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: rustls::pki_types::pem::Error,
    },
    /// The authority is none.
    #[error("`{path}` contains no usable CA certificate to verify clients")]
    Authority {
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: VerifierBuilderError,
    },
    /// They don't fit each other.
    #[error("the certificate in `{path}` cannot be used with its key")]
    Certificate {
        /// The file of the certificate.
        path: PathBuf,
        /// Why.
        #[source]
        source: rustls::Error,
    },
}

/// What takes connections of clients that have a certificate.
pub fn acceptor(files: &TlsFiles) -> Result<TlsAcceptor, TlsError> {
    let unusable = |source| TlsError::Certificate { path: files.cert.clone(), source };
    let mut authorities = RootCertStore::empty();
    authorities.add_parsable_certificates(certificates("CA certificate", &files.ca)?);
    let provider = proto::tls::provider();
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(authorities), provider.clone())
        .build()
        .map_err(|source| TlsError::Authority { path: files.ca.clone(), source })?;
    let key = PrivateKeyDer::from_pem_file(&files.key).map_err(|source| TlsError::File {
        what: "key",
        path: files.key.clone(),
        source,
    })?;
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(unusable)?
        .with_client_cert_verifier(verifier)
        .with_single_cert(certificates("certificate", &files.cert)?, key)
        .map_err(unusable)?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}

fn certificates(what: &'static str, path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    CertificateDer::pem_file_iter(path).and_then(Iterator::collect).map_err(|source| TlsError::File {
        what,
        path: path.to_owned(),
        source,
    })
}
