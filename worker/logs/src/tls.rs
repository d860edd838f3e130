//! TLS with a server, by files of the node.

use proto::{
    model::log::TlsFiles,
    tls::{AnyCertificate, system_roots},
};
use rustls::{
    ClientConfig, RootCertStore,
    client::WantsClientCert,
    pki_types::{CertificateDer, InvalidDnsNameError, PrivateKeyDer, ServerName, pem, pem::PemObject},
};
use std::sync::Arc;
use tokio_rustls::TlsConnector;

/// Says why TLS can't be spoken.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file can't be read.
    #[error("cannot read `{path}`: specify a PEM file on the container's node")]
    File {
        /// Which.
        path: String,
        /// Why.
        #[source]
        source: pem::Error,
    },
    /// What is in them does not go together.
    #[error("invalid certificates")]
    Config(#[from] rustls::Error),
    /// The server has no name that a certificate could have.
    #[error("invalid TLS server name `{name}`")]
    Name {
        /// What was given.
        name: String,
        /// Why.
        #[source]
        source: InvalidDnsNameError,
    },
}

/// The name that a server's certificate must have.
pub fn server_name(host: &str) -> Result<ServerName<'static>, TlsError> {
    let named = ServerName::try_from(host.to_owned());
    named.map_err(|source| TlsError::Name { name: host.to_owned(), source })
}

/// Builds a connector. The files are read each time, because certificates are renewed.
pub async fn connector(files: TlsFiles) -> Result<TlsConnector, TlsError> {
    let config = proto::blocking(move || config(&files)).await?;
    Ok(TlsConnector::from(Arc::new(config)))
}

fn config(files: &TlsFiles) -> Result<ClientConfig, TlsError> {
    let provider = proto::tls::provider();
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    let builder = match files.skip_verify {
        true => builder.dangerous().with_custom_certificate_verifier(Arc::new(AnyCertificate)),
        false => builder.with_root_certificates(roots(files.ca.as_deref())?),
    };
    with_own(builder, files)
}

fn roots(ca: Option<&str>) -> Result<RootCertStore, TlsError> {
    let Some(path) = ca else { return Ok(system_roots()) };
    let mut roots = RootCertStore::empty();
    for certificate in certificates(path)? {
        roots.add(certificate)?;
    }
    Ok(roots)
}

fn with_own(
    builder: rustls::ConfigBuilder<ClientConfig, WantsClientCert>,
    files: &TlsFiles,
) -> Result<ClientConfig, TlsError> {
    let (Some(cert), Some(key)) = (&files.cert, &files.key) else { return Ok(builder.with_no_client_auth()) };
    let own = PrivateKeyDer::from_pem_file(key);
    let own = own.map_err(|source| TlsError::File { path: key.clone(), source })?;
    Ok(builder.with_client_auth_cert(certificates(cert)?, own)?)
}

fn certificates(path: &str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let read = CertificateDer::pem_file_iter(path).and_then(Iterator::collect);
    read.map_err(|source| TlsError::File { path: path.to_owned(), source })
}
