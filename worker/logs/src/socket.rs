//! A way to a receiver: a stream, or datagrams.

use crate::tls::{self, TlsError};
use futures::FutureExt;
use nix::{
    errno::Errno,
    fcntl::{FcntlArg, SealFlag, fcntl},
    sys::{
        memfd::{MFdFlags, memfd_create},
        socket::{ControlMessage, MsgFlags, UnixAddr, sendmsg},
    },
};
use proto::model::log::{HostPort, LogAddress, TlsFiles};
use std::{
    fs::File,
    io::{self, Write},
    net::{IpAddr, SocketAddr},
    os::fd::{AsRawFd, OwnedFd},
    path::Path,
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, Interest},
    net::{TcpStream, UdpSocket, UnixDatagram, UnixStream, lookup_host},
    time::timeout,
};

/// How long a receiver may take to let itself be reached, or to take what it is sent.
const PATIENCE: Duration = Duration::from_secs(10);

/// A stream that can be read as well.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// A way to a receiver.
pub(crate) enum Socket {
    Stream(Box<dyn Stream>),
    Udp(UdpSocket),
    Unix(UnixDatagram),
}

/// Says why a receiver can't be reached.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// The way to it.
    #[error(transparent)]
    Socket(#[from] io::Error),
    /// What TLS takes.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

impl Socket {
    /// Opens the way to an address.
    pub async fn connect(address: &LogAddress, tls: &TlsFiles) -> Result<Self, ConnectError> {
        let connect = async {
            Ok::<_, ConnectError>(match address {
                LogAddress::Udp(to) => Self::Udp(udp(to).await?),
                LogAddress::Tcp(to) => Self::Stream(Box::new(tcp(to).await?)),
                LogAddress::Tls(to) => {
                    let connector = tls::connector(tls.clone()).await?;
                    let name = tls::server_name(&to.host)?;
                    Self::Stream(Box::new(connector.connect(name, tcp(to).await?).await?))
                }
                LogAddress::Unix(path) => match UnixStream::connect(path).await {
                    Ok(stream) => Self::Stream(Box::new(stream)),
                    // As most that are called /dev/log.
                    Err(error) if error.raw_os_error() == Some(Errno::EPROTOTYPE as i32) => {
                        Self::Unix(datagrams_to(path)?)
                    }
                    Err(error) => return Err(error.into()),
                },
                LogAddress::Unixgram(path) => Self::Unix(datagrams_to(path)?),
            })
        };
        patiently(connect).await
    }

    /// Whether the other side has gone. What it may have said is passed over.
    pub fn has_ended(&mut self) -> bool {
        let Self::Stream(stream) = self else { return false };
        let mut said = [0; 256];
        loop {
            match stream.read(&mut said).now_or_never() {
                None => return false,
                Some(Ok(0) | Err(_)) => return true,
                Some(Ok(_)) => {}
            }
        }
    }

    /// Sends all of this, or one datagram.
    pub async fn send(&mut self, message: &[u8]) -> io::Result<()> {
        let send = async {
            match self {
                Self::Stream(stream) => {
                    stream.write_all(message).await?;
                    stream.flush().await
                }
                Self::Udp(socket) => socket.send(message).await.map(drop),
                Self::Unix(socket) => match socket.send(message).await {
                    Err(error) if is_too_long(&error) => send_as_file(socket, message).await,
                    sent => sent.map(drop),
                },
            }
        };
        patiently(send).await
    }

    /// What became of datagrams that were sent before: where nobody listens the kernel says so afterwards.
    pub fn late_error(&self) -> Option<io::Error> {
        match self {
            Self::Udp(socket) => socket.take_error().ok().flatten(),
            Self::Stream(_) | Self::Unix(_) => None,
        }
    }

    /// Reads what the receiver says until `read` makes something of it.
    pub async fn answer<T>(&mut self, read: impl Fn(&[u8]) -> Option<T>) -> io::Result<T> {
        const ANSWER_BYTES_MAX: usize = 4096;
        let Self::Stream(stream) = self else { return Err(io::ErrorKind::Unsupported.into()) };
        let wait = async {
            let mut answer = Vec::new();
            loop {
                if let Some(made) = read(&answer) {
                    return Ok(made);
                }
                if answer.len() > ANSWER_BYTES_MAX {
                    return Err(io::Error::new(io::ErrorKind::InvalidData, "invalid response"));
                }
                if stream.read_buf(&mut answer).await? == 0 {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
            }
        };
        patiently(wait).await
    }
}

async fn patiently<T, E: From<io::Error>>(work: impl Future<Output = Result<T, E>>) -> Result<T, E> {
    timeout(PATIENCE, work).await.unwrap_or_else(|_| Err(io::Error::from(io::ErrorKind::TimedOut).into()))
}

async fn tcp(to: &HostPort) -> io::Result<TcpStream> {
    let stream = TcpStream::connect((to.host.as_str(), to.port)).await?;
    check_route(stream.local_addr()?.ip(), stream.peer_addr()?.ip())?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

async fn udp(to: &HostPort) -> io::Result<UdpSocket> {
    let mut found = lookup_host((to.host.as_str(), to.port)).await?;
    let to = found
        .next()
        .ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "the hostname resolves to no address"))?;
    let any: SocketAddr = if to.is_ipv4() { ([0_u8; 4], 0).into() } else { ([0_u16; 8], 0).into() };
    let socket = UdpSocket::bind(any).await?;
    socket.connect(to).await?;
    check_route(socket.local_addr()?.ip(), to.ip())?;
    Ok(socket)
}

/// Rejects a connection over the host's route to a standalone container, which also reaches its unpublished ports.
fn check_route(local: IpAddr, peer: IpAddr) -> io::Result<()> {
    if proto::host_interfaces::is_route_to_container(local, peer) {
        let reason =
            format!("{peer} is a container's address: publish its port, and use an address of the node");
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, reason));
    }
    Ok(())
}

fn datagrams_to(path: &Path) -> io::Result<UnixDatagram> {
    let socket = UnixDatagram::unbound()?;
    socket.connect(path)?;
    Ok(socket)
}

fn is_too_long(error: &io::Error) -> bool {
    let errno = error.raw_os_error().map(Errno::from_raw);
    matches!(errno, Some(Errno::EMSGSIZE | Errno::ENOBUFS))
}

/// Hands a message over as a file in memory that nobody can change any more, as the journal takes long ones.
async fn send_as_file(socket: &UnixDatagram, message: &[u8]) -> io::Result<()> {
    let file: OwnedFd = memfd_create("log-entry", MFdFlags::MFD_CLOEXEC | MFdFlags::MFD_ALLOW_SEALING)?;
    let mut file = File::from(file);
    file.write_all(message)?;
    let seals =
        SealFlag::F_SEAL_SHRINK | SealFlag::F_SEAL_GROW | SealFlag::F_SEAL_WRITE | SealFlag::F_SEAL_SEAL;
    fcntl(&file, FcntlArg::F_ADD_SEALS(seals))?;
    let files = [file.as_raw_fd()];
    let send = || {
        let with = [ControlMessage::ScmRights(&files)];
        sendmsg::<UnixAddr>(socket.as_raw_fd(), &[], &with, MsgFlags::MSG_DONTWAIT, None)?;
        Ok(())
    };
    socket.async_io(Interest::WRITABLE, send).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::{
        cmsg_space,
        sys::socket::{ControlMessageOwned, recvmsg},
    };
    use std::{fs, io::IoSliceMut, os::fd::RawFd};

    #[tokio::test]
    async fn what_is_too_long_for_a_datagram_comes_as_a_sealed_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("socket");
        let journal = std::os::unix::net::UnixDatagram::bind(&path).unwrap();
        // Also where the address does not say that it takes datagrams.
        let mut socket = Socket::connect(&LogAddress::Unix(path), &TlsFiles::default()).await.unwrap();
        socket.send(b"short").await.unwrap();
        let long = vec![b'x'; 4 << 20];
        socket.send(&long).await.unwrap();
        let mut datagram = [0; 100];
        assert_eq!(journal.recv(&mut datagram).unwrap(), 5);
        let (mut buffers, mut space) = ([IoSliceMut::new(&mut datagram)], cmsg_space!(RawFd));
        let fd = journal.as_raw_fd();
        let received = recvmsg::<UnixAddr>(fd, &mut buffers, Some(&mut space), MsgFlags::empty()).unwrap();
        let files: Vec<RawFd> = received
            .cmsgs()
            .unwrap()
            .flat_map(
                |with| if let ControlMessageOwned::ScmRights(files) = with { files } else { Vec::new() },
            )
            .collect();
        assert_eq!((received.bytes, files.len()), (0, 1));
        let file = format!("/proc/self/fd/{}", files[0]);
        assert!(fs::read(&file).unwrap() == long);
        let mut sealed = fs::OpenOptions::new().write(true).open(file).unwrap();
        assert!(sealed.write_all(b"y").is_err(), "nobody can change it any more");
    }

    #[test]
    fn only_the_route_to_a_container_is_rejected() {
        let is_allowed =
            |local: &str, peer: &str| check_route(local.parse().unwrap(), peer.parse().unwrap()).is_ok();
        assert!(!is_allowed("169.254.8.1", "172.18.0.2"));
        assert!(!is_allowed("::ffff:169.254.8.1", "::ffff:172.18.0.2"));
        assert!(is_allowed("169.254.8.1", "169.254.8.2"));
        assert!(is_allowed("192.0.2.1", "192.0.2.7"));
    }
}
