//! The way to a daemon: its socket, a port with or without TLS, or ssh.

use crate::certify::CertifyError;
use crate::contexts::Context;
use crate::host::{Certificates, Host, HostError, port};
use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, InvalidDnsNameError, PrivateKeyDer, ServerName, pem, pem::PemObject},
};
use std::{
    io,
    path::{Path, PathBuf},
    process::Stdio,
    sync::Arc,
    time::SystemTime,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpStream, UnixStream},
    process::Command,
};
use tokio_rustls::TlsConnector;

/// Bytes both ways.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// Says why no daemon can be reached.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// Not an address.
    #[error(transparent)]
    Host(#[from] HostError),
    /// The daemon or the cluster is too old for this client.
    #[error(transparent)]
    Outdated(#[from] proto::feature_level::OutdatedPeer),
    /// The token was not exchanged for a certificate.
    #[error("cannot log in with SHOAL_TOKEN")]
    Login(#[from] CertifyError),
    /// Nothing listens.
    #[error("no daemon is listening at {}: {}", places(tried), crate::node_only::NO_DAEMON_HINT)]
    NoDaemon {
        /// The sockets that were tried.
        tried: Vec<PathBuf>,
    },
    /// The socket belongs to others.
    #[error("permission denied on the daemon socket {}: it requires root, so run this with sudo", path.display())]
    Denied {
        /// The socket.
        path: PathBuf,
    },
    /// The user was not here for long.
    #[error(
        "the certificate of context `{name}` has expired: remove the context, and create it again with your token, or a new token from an admin"
    )]
    Expired {
        /// The context.
        name: String,
    },
    /// The root was rotated meanwhile.
    #[error(
        "the cluster's root CA was rotated since context `{name}` was last used: remove the context, and create it \
         again with a new token from an admin"
    )]
    LeftBehind {
        /// The context.
        name: String,
    },
    /// Something else is wrong on the way.
    #[error("cannot connect to the daemon at {host}")]
    Broken {
        /// The daemon.
        host: Host,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// A certificate can't be used.
    #[error("cannot use the certificates for {host}: `{path}` contains no valid certificate or key")]
    Certificate {
        /// The daemon.
        host: Host,
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: CertificateError,
    },
    /// What listens does not speak our language.
    #[error("the server at {host} is not a shoal daemon")]
    Greeting {
        /// The daemon.
        host: Host,
        /// Why.
        #[source]
        source: tonic::transport::Error,
    },
}

/// Says what is wrong with a certificate.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// The file can't be read.
    #[error(transparent)]
    File(#[from] pem::Error),
    /// It does not fit its key.
    #[error(transparent)]
    Unusable(#[from] rustls::Error),
    /// Nobody can have a certificate for such a name.
    #[error(transparent)]
    Name(#[from] InvalidDnsNameError),
}

fn places(tried: &[PathBuf]) -> String {
    tried.iter().map(|path| path.display().to_string()).collect::<Vec<_>>().join(", ")
}

/// Opens a connection to a daemon.
pub async fn open(host: &Host) -> Result<Box<dyn Stream>, ConnectError> {
    let broken = |source| ConnectError::Broken { host: host.clone(), source };
    match host {
        Host::Usual | Host::Unix(_) | Host::Run(_) => first_that_answers(host).await,
        Host::Tcp { name, port: given, tls } => {
            let connecting = TcpStream::connect((name.as_str(), port(*given, tls.is_some())));
            let stream = connecting.await.map_err(broken)?;
            stream.set_nodelay(true).map_err(broken)?;
            let Some(certificates) = tls else { return Ok(Box::new(stream)) };
            let unusable = |(path, source): (&Path, _)| ConnectError::Certificate {
                host: host.clone(),
                path: path.to_owned(),
                source,
            };
            let connector = connector(certificates).map_err(unusable)?;
            let name = ServerName::try_from(name.clone())
                .map_err(|error| unusable((&certificates.ca, error.into())))?;
            Ok(Box::new(connector.connect(name, stream).await.map_err(broken)?))
        }
        Host::Cluster(context) => Ok(open_as_user(context).await?.stream),
        Host::Token(login) => Ok(open_as_user(&login.context().await?).await?.stream),
        Host::Ssh { user, name, port } => {
            let mut command = ssh(user.as_deref(), name, *port);
            command.args(["shoal", "system", "dial-stdio"]);
            let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().map_err(broken)?;
            // It ends with its standard input.
            match (child.stdout.take(), child.stdin.take()) {
                (Some(from), Some(to)) => Ok(Box::new(tokio::io::join(from, to))),
                _ => Err(broken(io::ErrorKind::BrokenPipe.into())),
            }
        }
    }
}

/// Returns the user's ssh client with all arguments except the remote command.
pub fn ssh(user: Option<&str>, name: &str, port: Option<u16>) -> Command {
    let mut command = Command::new("ssh");
    command.args(user.into_iter().flat_map(|user| ["-l", user]));
    command.args(port.iter().flat_map(|port| ["-p".to_owned(), port.to_string()]));
    command.args(["-T", "--", name]);
    command
}

/// A connection to a manager.
pub struct UserConnection {
    /// The TLS stream.
    pub stream: Box<dyn Stream>,
    /// The manager's `HOST:PORT`.
    pub addr: String,
    /// Whether the certificate must be renewed because the root CA is being rotated.
    pub is_outdated: bool,
}

/// Connects to the first manager of a context that responds, unless the certificate has expired.
pub async fn open_as_user(context: &Context) -> Result<UserConnection, ConnectError> {
    if context.ends_at().is_none_or(|end| end <= SystemTime::now()) {
        return Err(ConnectError::Expired { name: context.name.to_string() });
    }
    let material = context.material();
    let mut failed = io::Error::from(io::ErrorKind::NotFound);
    for addr in context.addresses() {
        match pki::transport::open_as_person(&addr, &material).await {
            Ok(connection) => {
                let is_outdated = connection.is_outdated;
                return Ok(UserConnection { stream: Box::new(connection.into_stream()), addr, is_outdated });
            }
            Err(error) => failed = error,
        }
    }
    Err(ConnectError::Broken { host: Host::Cluster(Box::new(context.clone())), source: failed })
}

/// Sockets nobody listens at are passed over; anything else that is wrong is told.
async fn first_that_answers(host: &Host) -> Result<Box<dyn Stream>, ConnectError> {
    let tried = host.sockets();
    for path in &tried {
        match UnixStream::connect(path).await {
            Ok(stream) => return Ok(Box::new(stream)),
            Err(source) => match source.kind() {
                io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused => {}
                io::ErrorKind::PermissionDenied => return Err(ConnectError::Denied { path: path.clone() }),
                _ => return Err(ConnectError::Broken { host: Host::Unix(path.clone()), source }),
            },
        }
    }
    Err(ConnectError::NoDaemon { tried })
}

/// Shows the client's certificate, and takes only a daemon whose own the authority has signed.
fn connector(files: &Certificates) -> Result<TlsConnector, (&Path, CertificateError)> {
    fn at<'a, E: Into<CertificateError>>(path: &'a Path) -> impl Fn(E) -> (&'a Path, CertificateError) {
        move |error| (path, error.into())
    }
    let certificates =
        |path| -> Result<Vec<_>, pem::Error> { CertificateDer::pem_file_iter(path)?.collect() };
    let mut authorities = RootCertStore::empty();
    authorities.add_parsable_certificates(certificates(&files.ca).map_err(at(&files.ca))?);
    let key = PrivateKeyDer::from_pem_file(&files.key).map_err(at(&files.key))?;
    let config = ClientConfig::builder_with_provider(proto::tls::provider())
        .with_safe_default_protocol_versions()
        .map_err(at(&files.ca))?
        .with_root_certificates(authorities)
        .with_client_auth_cert(certificates(&files.cert).map_err(at(&files.cert))?, key)
        .map_err(at(&files.cert))?;
    Ok(TlsConnector::from(Arc::new(config)))
}
