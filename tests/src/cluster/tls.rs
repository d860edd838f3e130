//! A blocking TLS client.

use super::SOON;
use anyhow::{Context, Result, ensure};
use rustls::{
    ClientConfig, ClientConnection, RootCertStore, StreamOwned,
    client::Resumption,
    pki_types::{CertificateDer, ServerName, pem::PemObject},
};
use std::{
    net::{SocketAddr, TcpStream},
    path::Path,
    sync::Arc,
};

/// A connection whose handshake is complete.
pub type TlsStream = StreamOwned<ClientConnection, TcpStream>;

/// A client that trusts only the given roots. It offers no ALPN protocol, so servers speak HTTP/1.1.
#[derive(Debug, Clone)]
pub struct TlsClient(Arc<ClientConfig>);

impl TlsClient {
    /// Returns a client that trusts these certificates.
    pub fn new(roots_pem: &str) -> Result<Self> {
        let mut roots = RootCertStore::empty();
        for root in CertificateDer::pem_slice_iter(roots_pem.as_bytes()) {
            roots.add(root?)?;
        }
        ensure!(!roots.is_empty(), "no certificate in: {roots_pem}");
        let mut config = ClientConfig::builder_with_provider(proto::tls::provider())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        // Every connection verifies the certificate that is served now.
        config.resumption = Resumption::disabled();
        Ok(Self(Arc::new(config)))
    }

    /// Connects from a network namespace to the server of `host` at `addr`.
    pub fn connect(&self, namespace: &Path, addr: SocketAddr, host: &str) -> Result<TlsStream> {
        let stream = super::inside(namespace, || TcpStream::connect_timeout(&addr, SOON))?;
        let stream = stream.with_context(|| format!("cannot connect to {addr}"))?;
        stream.set_read_timeout(Some(SOON))?;
        stream.set_nodelay(true)?;
        self.handshake(stream, host)
    }

    /// Starts TLS on a connection to the server of `host`.
    pub fn handshake(&self, mut stream: TcpStream, host: &str) -> Result<TlsStream> {
        let mut connection = ClientConnection::new(self.0.clone(), ServerName::try_from(host.to_owned())?)?;
        while connection.is_handshaking() {
            connection.complete_io(&mut stream).with_context(|| format!("TLS handshake for {host}"))?;
        }
        Ok(StreamOwned::new(connection, stream))
    }
}
