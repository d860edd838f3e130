//! TLS to tasks, for `protocol=https`.
//!
//! The task's certificate is not verified. It is commonly self-signed, and the proxy connects to an address that the cluster has
//! assigned to the task.

use proto::tls::AnyCertificate;
use rustls::{ClientConfig, pki_types::ServerName};
use std::{
    io,
    net::Ipv4Addr,
    sync::{Arc, LazyLock},
};
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client::TlsStream};

static CONNECTOR: LazyLock<TlsConnector> = LazyLock::new(|| {
    let mut config = ClientConfig::builder_with_provider(proto::tls::provider())
        .with_safe_default_protocol_versions()
        .expect("ring supports the default versions")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyCertificate))
        .with_no_client_auth();
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    TlsConnector::from(Arc::new(config))
});

/// Performs the handshake. It has no server name, because the routes of several hosts share the connection.
pub(crate) async fn connect(address: Ipv4Addr, socket: TcpStream) -> io::Result<TlsStream<TcpStream>> {
    CONNECTOR.connect(ServerName::from(address), socket).await
}
