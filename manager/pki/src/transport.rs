//! Dialling other nodes.

use crate::{
    explained::{Explained, explain},
    issue::{MANAGER_NAME, node_name},
    key_id::{issuer_key_id, issuer_key_id_of},
    material::{Credentials, Material, MaterialError, provider, root_store},
};
use hyper_util::rt::TokioIo;
use proto::{h2_coalesce::CoalescingStream, model::NodeId};
use rustls::{
    ClientConfig, DigitallySignedStruct, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature},
    pki_types::{CertificateDer, ServerName, UnixTime},
};
use socket2::{SockRef, TcpKeepalive};
use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};
use tokio_rustls::{TlsConnector, client::TlsStream};
use tonic::transport::{Channel, Endpoint, Uri};

/// The default TCP port of a node's cluster API.
pub const DEFAULT_PORT: u16 = 2377;
/// The timeout of the TCP handshake, and again of the TLS handshake. Each takes a round trip, so a link on which keepalives
/// succeed can also reconnect.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(5);
/// A silent connection is probed this often, so that one cut without a word is noticed.
const KEEPALIVE_PERIOD: Duration = Duration::from_secs(2);
/// A probe not answered in this time ends the connection.
const KEEPALIVE_TIME_MAX: Duration = Duration::from_secs(3);
/// The kernel sends so many in that time, since one may be lost.
const PROBES: u32 = 3;

/// The longest `HOST:PORT`: a name as in DNS, and a port.
const ADDR_BYTES_MAX: usize = 255 + 6;

/// How much of one call may be on its way, in bytes, until whoever reads it has taken some.
pub const STREAM_WINDOW: u32 = 1 << 20;
/// The same of all calls of a connection together. A call that nobody reads from for long, such as the output of a container
/// on a terminal that was paused, must not hold up the others, heartbeats among them.
pub const CONNECTION_WINDOW: u32 = 1 << 30;

/// Whom a caller wants to reach: the other end must show a certificate that says so.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Peer {
    /// This node and no other, wherever it may be now.
    Node(NodeId),
    /// Any manager of the cluster.
    AnyManager,
}

/// The node's own cluster port. Behind NAT without hairpinning, a node cannot connect to its public address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnListener {
    /// The address on this host.
    pub local: SocketAddr,
    /// The advertised `HOST:PORT`, if no interface of this host has it.
    pub translated: Option<String>,
}

/// How the other end is checked.
enum Trust {
    /// By this node's credentials, which it shows as well.
    Mutual(Credentials),
    /// By these settings, showing none of its own.
    OneWay(Arc<ClientConfig>),
}

impl Trust {
    /// Returns the address to connect to: the local one if the peer is this node.
    fn destination(&self, addr: &str, peer: Peer) -> String {
        let Trust::Mutual(credentials) = self else { return addr.to_owned() };
        let is_own = |own: &Arc<OwnListener>| match peer {
            Peer::Node(node) => node == credentials.identity().node,
            Peer::AnyManager => own.translated.as_deref() == Some(addr),
        };
        credentials.own_listener().filter(is_own).map_or_else(|| addr.to_owned(), |own| own.local.to_string())
    }

    fn config(&self) -> Arc<ClientConfig> {
        match self {
            Trust::Mutual(credentials) => credentials.client(),
            Trust::OneWay(config) => {
                let mut config = ClientConfig::clone(config);
                config.alpn_protocols = vec![b"h2".to_vec()];
                Arc::new(config)
            }
        }
    }
}

/// Says why a node could not be dialled.
#[derive(Debug, thiserror::Error)]
pub enum DialError {
    /// Not `HOST:PORT`.
    #[error("invalid address `{addr}`: expected HOST:PORT, such as 10.0.0.5:2377")]
    Address {
        /// As it was given.
        addr: String,
    },
    /// The root certificate can't be used.
    #[error("the root certificate cannot be used")]
    Root(#[source] MaterialError),
}

/// A channel to a node, mutually authenticated. It connects when first used, and again whenever the
/// connection is lost, with the credentials of that moment.
pub fn channel(addr: &str, peer: Peer, credentials: &Credentials) -> Result<Channel, DialError> {
    dial(addr, peer, Trust::Mutual(credentials.clone()), Duration::ZERO)
}

/// The same for who is to be heard once in a period: it takes the other end for lost no sooner than that would take it for lost. In
/// clusters with long periods thousands of nodes may call, and answers take long when all of them have something to say.
pub fn patient_channel(
    addr: &str,
    peer: Peer,
    credentials: &Credentials,
    period: Duration,
) -> Result<Channel, DialError> {
    dial(addr, peer, Trust::Mutual(credentials.clone()), period)
}

/// How long connections of [`patient_channel`] are silent before the other end is probed, and how long that may take to answer.
pub fn patience(period: Duration) -> (Duration, Duration) {
    (KEEPALIVE_PERIOD.max(period), KEEPALIVE_TIME_MAX.max(period * 2))
}

/// A channel to a manager for a node that has no certificate yet but knows the root.
pub fn channel_to_root(addr: &str, root_pem: &str) -> Result<Channel, DialError> {
    let roots = root_store(root_pem).map_err(DialError::Root)?;
    let config = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| DialError::Root(MaterialError::Tls(error)))?
        .with_root_certificates(roots)
        .with_no_client_auth();
    dial(addr, Peer::AnyManager, Trust::OneWay(Arc::new(config)), Duration::ZERO)
}

/// A channel to whoever is at an address, to ask for the root certificate. Nothing it says may be
/// believed unless the join token's digest confirms it.
pub fn channel_to_stranger(addr: &str) -> Result<Channel, DialError> {
    dial(addr, Peer::AnyManager, Trust::OneWay(Arc::new(between_strangers()?)), Duration::ZERO)
}

/// How to connect without knowing who is there, and without showing anything.
pub(crate) fn between_strangers() -> Result<ClientConfig, DialError> {
    Ok(ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| DialError::Root(MaterialError::Tls(error)))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyCertificate(
            provider().signature_verification_algorithms,
        )))
        .with_no_client_auth())
}

/// A connection to any manager, opened with a person's certificate.
pub struct PersonConnection {
    stream: Explained,
    /// Whether another root has signed the manager's certificate than the person's, as while the root is rotated: then the
    /// person's is to be renewed.
    pub is_outdated: bool,
}

impl PersonConnection {
    /// What is said over it.
    pub fn into_stream(self) -> impl AsyncRead + AsyncWrite + Send + Unpin + 'static {
        self.stream
    }
}

/// Opens a connection to any manager, with a person's certificate.
pub async fn open_as_person(addr: &str, material: &Material) -> io::Result<PersonConnection> {
    let unusable = |error: &dyn std::error::Error| {
        io::Error::new(io::ErrorKind::InvalidData, format!("the certificate cannot be used: {error}"))
    };
    let config = material.client_config().map_err(|error| unusable(&error))?;
    let name = ServerName::try_from(MANAGER_NAME).map_err(|error| unusable(&error))?;
    let stream = connect(addr, name, Arc::new(config)).await?;
    let shown = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first());
    let is_outdated = shown.map(issuer_key_id_of) != Some(issuer_key_id(&material.cert_pem));
    Ok(PersonConnection { stream: Explained(stream), is_outdated })
}

/// Validates a manager's address, `HOST[:PORT]`, and adds the default port if it has none.
pub fn manager_addr(given: &str) -> Result<String, String> {
    let with_port = match given.parse::<IpAddr>() {
        Ok(ip) => SocketAddr::new(ip, DEFAULT_PORT).to_string(),
        Err(_) if given.contains(':') => given.to_owned(),
        Err(_) => format!("{given}:{DEFAULT_PORT}"),
    };
    match check_addr(&with_port) {
        Ok(()) => Ok(with_port),
        Err(_) => Err(format!(
            "invalid address `{given}`: expected HOST[:PORT], such as 10.0.0.5 or managers.example.com"
        )),
    }
}

/// Whether a text is `HOST:PORT`.
pub fn check_addr(addr: &str) -> Result<(), DialError> {
    uri(addr).map(|_| ())
}

fn uri(addr: &str) -> Result<Uri, DialError> {
    let refuse = || DialError::Address { addr: addr.to_owned() };
    let uri: Uri = format!("http://{addr}").parse().map_err(|_| refuse())?;
    // Nothing but the two may be there, such as a path.
    let whole = uri.authority().is_some_and(|authority| authority.as_str() == addr && !addr.contains('@'));
    match whole
        && addr.len() <= ADDR_BYTES_MAX
        && uri.port_u16().is_some_and(|port| port > 0)
        && uri.host().is_some_and(|host| !host.is_empty())
    {
        true => Ok(uri),
        false => Err(refuse()),
    }
}

fn dial(addr: &str, peer: Peer, trust: Trust, period: Duration) -> Result<Channel, DialError> {
    let refuse = || DialError::Address { addr: addr.to_owned() };
    let uri = uri(addr)?;
    let name = match peer {
        Peer::Node(node) => node_name(node),
        Peer::AnyManager => MANAGER_NAME.to_owned(),
    };
    let name = ServerName::try_from(name).map_err(|_| refuse())?;
    let trust = Arc::new(trust);
    let addr = addr.to_owned();
    let (silence, answer) = patience(period);
    let connect = tower::service_fn(move |_: Uri| {
        let (addr, name, trust) = (trust.destination(&addr, peer), name.clone(), trust.clone());
        async move {
            let stream = connect(&addr, name, trust.config()).await?;
            have_kernel_probe(stream.get_ref().0, silence, answer)?;
            io::Result::Ok(TokioIo::new(CoalescingStream::new(Explained(stream))))
        }
    });
    let endpoint = endpoint(uri).http2_keep_alive_interval(silence).keep_alive_timeout(answer);
    Ok(endpoint.keep_alive_while_idle(false).connect_with_connector_lazy(connect))
}

/// While nobody waits for an answer it is enough to know that the other machine still has the connection, and the kernels tell each
/// other that without waking a daemon (tcp(7)). Whether its program goes on is asked as long as a call is under way.
fn have_kernel_probe(stream: &TcpStream, silence: Duration, answer: Duration) -> io::Result<()> {
    // The kernel counts whole seconds, and no more than these.
    let seconds = |span: Duration| span.clamp(Duration::from_secs(1), Duration::from_secs(32_767));
    let probes = TcpKeepalive::new().with_time(seconds(silence)).with_interval(seconds(answer / PROBES));
    SockRef::from(stream).set_tcp_keepalive(&probes.with_retries(PROBES))
}

/// How connections to other nodes are kept, whatever carries them.
pub fn endpoint(uri: Uri) -> Endpoint {
    Endpoint::from(uri)
        .http2_keep_alive_interval(KEEPALIVE_PERIOD)
        .keep_alive_timeout(KEEPALIVE_TIME_MAX)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
}

pub(crate) async fn with_timeout<T>(handshake: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    tokio::time::timeout(CONNECT_TIME_MAX, handshake).await.map_err(|_| {
        io::Error::new(io::ErrorKind::TimedOut, format!("connection timed out after {CONNECT_TIME_MAX:?}"))
    })?
}

/// Resolves `HOST:PORT`, IPv4 first. A worker's data path takes the family of its connection, and clusters prefer IPv4.
pub async fn resolve(addr: &str) -> io::Result<Vec<SocketAddr>> {
    let mut addrs: Vec<SocketAddr> = tokio::net::lookup_host(addr).await?.collect();
    addrs.sort_by_key(SocketAddr::is_ipv6);
    Ok(addrs)
}

pub(crate) async fn connect(
    addr: &str,
    name: ServerName<'static>,
    config: Arc<ClientConfig>,
) -> io::Result<TlsStream<TcpStream>> {
    let stream = with_timeout(async { TcpStream::connect(resolve(addr).await?.as_slice()).await }).await?;
    stream.set_nodelay(true)?;
    with_timeout(TlsConnector::from(config).connect(name, stream)).await.map_err(|error| {
        match error.get_ref() {
            Some(cause) if matches!(cause.downcast_ref(), Some(rustls::Error::InvalidMessage(_))) => {
                io::Error::new(io::ErrorKind::InvalidData, "the peer is not a shoal manager")
            }
            _ => explain(error),
        }
    })
}

/// Accepts any certificate, as long as its holder has the key.
#[derive(Debug)]
struct AnyCertificate(WebPkiSupportedAlgorithms);

impl ServerCertVerifier for AnyCertificate {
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
        verify_tls12_signature(message, cert, signed, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, cert, signed, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_kernel_gives_a_silent_connection_up_when_the_program_would() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        for (period, expected) in [(0, (2, 1)), (30, (30, 20)), (1_000_000, (32_767, 32_767))] {
            let (silence, answer) = patience(Duration::from_secs(period));
            have_kernel_probe(&stream, silence, answer).unwrap();
            let socket = SockRef::from(&stream);
            let (first, next) =
                (socket.tcp_keepalive_time().unwrap(), socket.tcp_keepalive_interval().unwrap());
            assert_eq!((first.as_secs(), next.as_secs()), expected);
            assert!(socket.keepalive().unwrap() && socket.tcp_keepalive_retries().unwrap() == PROBES);
        }
    }

    #[test]
    fn an_address_is_a_host_and_a_port_and_nothing_else() {
        for good in ["10.0.0.1:2377", "[fd00::1]:2377", "manager.example:2377"] {
            assert!(check_addr(good).is_ok(), "{good}");
        }
        for bad in [
            "",
            "10.0.0.1",
            "10.0.0.1:0",
            "10.0.0.1:99999",
            ":2377",
            "fd00::1",
            "a:1/x",
            "me@a:1",
            "http://a:1",
            &format!("{}:1", "a".repeat(300)),
        ] {
            let error = check_addr(bad).unwrap_err().to_string();
            assert!(error.contains("expected HOST:PORT"), "{bad}: {error}");
        }
    }

    #[test]
    fn managers_are_looked_for_at_names_too() {
        for (given, read) in [
            ("10.0.0.1", "10.0.0.1:2377"),
            ("fd00::1", "[fd00::1]:2377"),
            ("[fd00::1]:99", "[fd00::1]:99"),
            ("managers.example.com", "managers.example.com:2377"),
            ("managers.example.com:99", "managers.example.com:99"),
        ] {
            assert_eq!(manager_addr(given).unwrap(), read);
        }
        for wrong in ["", "a b", "host:0", "host:x", "http://host"] {
            assert!(manager_addr(wrong).unwrap_err().contains("expected HOST[:PORT]"), "{wrong}");
        }
    }
}
