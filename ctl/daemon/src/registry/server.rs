//! The registry's listener: TLS, and limits on the number and the idle time of connections.

use super::{
    Origin, Registry,
    body::{STALL_TIMEOUT, discard},
    proxied,
};
use crate::{
    config::registry::{RegistryConfig, RegistryTls},
    node::Node,
};
use hyper::{server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use nix::sys::socket::{setsockopt, sockopt::TcpUserTimeout};
use pki::ConnectionLimit;
use proto::aligned_timer::nap;
use rustls::{
    ServerConfig,
    pki_types::{
        CertificateDer, PrivateKeyDer,
        pem::{self, PemObject},
    },
};
use std::{
    convert::Infallible,
    io,
    net::{IpAddr, SocketAddr},
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream, UnixStream},
    sync::mpsc,
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_rustls::TlsAcceptor;
use tracing::{debug, warn};

/// Connections from one address. [`ConnectionLimit`] also bounds the total.
const CONNECTIONS_PER_CLIENT_MAX: usize = 128;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a connection may be idle or take to send the headers of a request.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
pub(super) const HEADER_BYTES_MAX: usize = 32 << 10;
/// How long input is discarded before a connection is closed.
const LINGER: Duration = Duration::from_secs(2);
/// The pause after `accept` fails, for example because there are too many open files.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// The interval of the check for abandoned uploads.
const EXPIRY_PERIOD: Duration = Duration::from_secs(60);

/// A failure to start the registry.
#[derive(Debug, thiserror::Error)]
pub enum ListenError {
    /// The address cannot be bound.
    #[error("cannot listen for registry clients on {addr}")]
    Port {
        /// The address.
        addr: SocketAddr,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// A PEM file is missing or invalid.
    #[error("cannot read the registry's TLS {what} from `{path}`")]
    File {
        /// `certificate` or `key`.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: pem::Error,
    },
    /// The certificate is invalid or does not match the key.
    #[error("the registry's certificate in `{path}` cannot be used with its key")]
    Certificate {
        /// The certificate's file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: rustls::Error,
    },
}

/// The bound port of the registry.
pub(crate) struct Listener {
    pub tcp: TcpListener,
    tls: Option<TlsAcceptor>,
}

/// Reads the TLS files and binds the port.
pub(crate) async fn bind(config: &RegistryConfig) -> Result<Listener, ListenError> {
    let (addr, tls) = (config.addr, config.tls.as_ref().map(acceptor).transpose()?);
    let tcp = TcpListener::bind(addr).await.map_err(|source| ListenError::Port { addr, source })?;
    Ok(Listener { tcp, tls })
}

fn acceptor(files: &RegistryTls) -> Result<TlsAcceptor, ListenError> {
    let chain: Vec<CertificateDer<'static>> = CertificateDer::pem_file_iter(&files.cert)
        .and_then(Iterator::collect)
        .map_err(|source| ListenError::File { what: "certificate", path: files.cert.clone(), source })?;
    let key = PrivateKeyDer::from_pem_file(&files.key).map_err(|source| ListenError::File {
        what: "key",
        path: files.key.clone(),
        source,
    })?;
    let config = ServerConfig::builder_with_provider(proto::tls::provider())
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key))
        .map_err(|source| ListenError::Certificate { path: files.cert.clone(), source })?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}

/// Serves the registry on its port, if it has one, and to the node's edge proxies. Dropping the future closes all connections and
/// deletes the open uploads.
pub(crate) async fn serve(
    listener: Option<Listener>,
    mut from_proxies: mpsc::Receiver<UnixStream>,
    node: Node,
) {
    // An unused registry has no timer.
    let first = if listener.is_none() { from_proxies.recv().await } else { None };
    let registry = Arc::new(Registry::new(node));
    let port = async {
        if let Some(listener) = &listener {
            accept(listener, &registry).await;
        }
    };
    tokio::join!(port, proxied::accept(first, from_proxies, &registry), expire_uploads(&registry));
}

async fn expire_uploads(registry: &Registry) {
    loop {
        nap(EXPIRY_PERIOD).await;
        let expired = registry.sessions.expire(Instant::now());
        if !expired.is_empty() {
            discard(expired).await;
        }
    }
}

async fn accept(listener: &Listener, registry: &Arc<Registry>) {
    let (limit, mut connections) = (ConnectionLimit::new(CONNECTIONS_PER_CLIENT_MAX), JoinSet::new());
    loop {
        let accepted = tokio::select! {
            accepted = listener.tcp.accept() => accepted,
            Some(_) = connections.join_next() => continue,
        };
        let (stream, client) = match accepted {
            Ok((stream, addr)) => (stream, addr.ip()),
            Err(error) => {
                warn!(%error, "cannot accept a registry connection");
                sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            }
        };
        let Some(permit) = limit.enter(client) else {
            debug!(%client, "too many registry connections");
            continue;
        };
        let (registry, tls) = (registry.clone(), listener.tls.clone());
        connections.spawn(async move {
            if let Err(error) = connection(stream, client, tls, registry).await {
                debug!(%client, %error, "registry connection failed");
            }
            drop(permit);
        });
    }
}

async fn connection(
    stream: TcpStream,
    client: IpAddr,
    tls: Option<TlsAcceptor>,
    registry: Arc<Registry>,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    // The kernel closes the connection of a client that stops reading a response.
    setsockopt(&stream, TcpUserTimeout, &(STALL_TIMEOUT.as_millis() as u32))?;
    let stream: Box<dyn Stream> = match tls {
        Some(tls) => Box::new(timeout(HANDSHAKE_TIMEOUT, tls.accept(stream)).await??),
        None => Box::new(stream),
    };
    requests(stream, client, registry).await
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

async fn requests(mut stream: Box<dyn Stream>, client: IpAddr, registry: Arc<Registry>) -> io::Result<()> {
    let service = service_fn(move |request| {
        let registry = registry.clone();
        async move { Ok::<_, Infallible>(registry.respond(Origin::Port, client, request).await) }
    });
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(IDLE_TIMEOUT).max_header_size(HEADER_BYTES_MAX);
    builder.serve_connection(TokioIo::new(&mut stream), service).await.map_err(io::Error::other)?;
    linger(&mut stream).await;
    Ok(())
}

/// Discards input for a while. Closing with unread input resets the connection, and a client that is still sending would lose the
/// error response.
pub(crate) async fn linger(stream: &mut (impl AsyncRead + Unpin)) {
    let _ = timeout(LINGER, tokio::io::copy(stream, &mut tokio::io::sink())).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test]
    async fn a_node_outside_a_cluster_responds_with_503_and_limits_connections() {
        let dir = tempfile::tempdir().unwrap();
        let node = Node::offline(dir.path());
        let listener = bind(&RegistryConfig { addr: ([127, 0, 0, 1], 0).into(), tls: None }).await.unwrap();
        let addr = listener.tcp.local_addr().unwrap();
        let server = tokio::spawn(serve(Some(listener), mpsc::channel(1).1, node));
        let mut clients = Vec::new();
        for _ in 0..=CONNECTIONS_PER_CLIENT_MAX {
            clients.push(TcpStream::connect(addr).await.unwrap());
        }
        assert_eq!(clients[CONNECTIONS_PER_CLIENT_MAX].read(&mut [0]).await.unwrap(), 0);

        let mut response = String::new();
        clients[0].write_all(b"GET /v2/ HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").await.unwrap();
        clients[0].read_to_string(&mut response).await.unwrap();
        assert!(response.starts_with("HTTP/1.1 503") && response.contains("shoal swarm init"), "{response}");
        server.abort();
    }

    #[tokio::test]
    async fn an_unreadable_certificate_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let tls = Some(RegistryTls { cert: dir.path().join("cert.pem"), key: dir.path().join("key.pem") });
        let error = bind(&RegistryConfig { addr: ([127, 0, 0, 1], 0).into(), tls }).await.err().unwrap();
        assert!(
            error.to_string().contains("TLS certificate from") && error.to_string().contains("cert.pem"),
            "{error}"
        );
    }
}
