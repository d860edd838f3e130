//! TLS with a server, by files of the node.

use proto::model::log::TlsFiles;
use rustls::{
    ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
    client::{
        WantsClientCert,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{CryptoProvider, ring, verify_tls12_signature, verify_tls13_signature},
    pki_types::{
        CertificateDer, InvalidDnsNameError, PrivateKeyDer, ServerName, UnixTime, pem, pem::PemObject,
    },
};
use std::sync::Arc;
use tokio::task::spawn_blocking;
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

/// What speaks TLS. The files are read anew each time: certificates are replaced before they end.
pub async fn connector(files: TlsFiles) -> Result<TlsConnector, TlsError> {
    let made = spawn_blocking(move || config(&files)).await;
    // Never aborted: it can only have panicked.
    let config = made.unwrap_or_else(|failed| std::panic::resume_unwind(failed.into_panic()))?;
    Ok(TlsConnector::from(Arc::new(config)))
}

fn config(files: &TlsFiles) -> Result<ClientConfig, TlsError> {
    let provider = Arc::new(ring::default_provider());
    let builder =
        ClientConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions()?;
    let builder = match files.skip_verify {
        true => builder.dangerous().with_custom_certificate_verifier(Arc::new(AnyServer(provider))),
        false => builder.with_root_certificates(roots(files.ca.as_deref())?),
    };
    with_own(builder, files)
}

fn roots(ca: Option<&str>) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    match ca {
        Some(path) => {
            for certificate in certificates(path)? {
                roots.add(certificate)?;
            }
        }
        // Some that can't be read are no reason to trust none.
        None => {
            let _ = roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        }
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

/// Takes any server for the right one, as somebody has asked for.
#[derive(Debug)]
struct AnyServer(Arc<CryptoProvider>);

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, cert, signed, &self.0.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, cert, signed, &self.0.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
