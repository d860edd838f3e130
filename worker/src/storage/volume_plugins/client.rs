//! Asking a plugin: HTTP over a socket, one question a connection.

use http::{Request, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper::{body::Bytes, client::conn::http1};
use hyper_util::rt::TokioIo;
use nix::{
    fcntl::{OFlag, open},
    sys::stat::Mode,
};
use proto::model::log::TlsFiles;
use serde_json::Value;
use std::{
    io,
    os::fd::AsRawFd,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpStream, UnixStream},
    runtime::Builder,
    time::{sleep, timeout},
};
use worker_logs::tls;

/// Asks for all volumes of a plugin.
pub(super) const LIST: &str = "/VolumeDriver.List";
/// More than plugins have to say of one volume, or of themselves.
const ANSWER_BYTES_MAX: usize = 1 << 20;
/// More than they have to say of all their volumes: enough for some hundred thousand.
const LIST_BYTES_MAX: usize = 1 << 26;
/// The kind of texts that plugins take.
const ACCEPT: &str = "application/vnd.docker.plugins.v1.2+json";
/// How soon a plugin is called again that takes no callers at the moment.
const CALL_AGAIN: Duration = Duration::from_millis(10);

/// Where a plugin listens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Address {
    /// At a file.
    Unix(PathBuf),
    /// At a file, once the plugin has come up: the node starts it itself.
    Own(PathBuf),
    /// At a host's port.
    Tcp(String, u16),
    /// There as well, with TLS.
    Tls(String, u16, TlsFiles),
}

/// A connection to a plugin.
trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

/// Sends a request and returns the status and body of the response, all within `limit`. Blocking.
pub(super) fn post(
    address: &Address,
    call: &str,
    about: &Value,
    limit: Duration,
) -> io::Result<(u16, Vec<u8>)> {
    block_on(within(limit, async { exchange(dial(address).await?, call, about).await }))
}

/// Like [`post`], with a separate timeout for connecting. `before_send` runs once the plugin is connected; a request has
/// reached the plugin only if it ran and succeeded.
pub(super) fn post_tracked(
    address: &Address,
    call: &str,
    about: &Value,
    (connect_timeout, response_timeout): (Duration, Duration),
    before_send: impl FnOnce() -> io::Result<()>,
) -> io::Result<(u16, Vec<u8>)> {
    block_on(async {
        let stream = within(connect_timeout, dial(address)).await?;
        before_send()?;
        within(response_timeout, exchange(stream, call, about)).await
    })
}

fn block_on<T>(work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let done = runtime.block_on(work);
    // A DNS lookup may still be running.
    runtime.shutdown_background();
    done
}

async fn within<T>(limit: Duration, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let late = |_| io::Error::new(io::ErrorKind::TimedOut, format!("timed out after {limit:?}"));
    timeout(limit, work).await.map_err(late)?
}

async fn dial(address: &Address) -> io::Result<Box<dyn Stream>> {
    let stream: Box<dyn Stream> = match address {
        Address::Unix(path) => Box::new(connect(path, false).await?),
        Address::Own(path) => Box::new(connect(path, true).await?),
        Address::Tcp(host, port) => Box::new(TcpStream::connect((host.as_str(), *port)).await?),
        Address::Tls(host, port, files) => {
            let connector = tls::connector(files.clone()).await.map_err(io::Error::other)?;
            let name = tls::server_name(host).map_err(io::Error::other)?;
            let stream = TcpStream::connect((host.as_str(), *port)).await?;
            Box::new(connector.connect(name, stream).await?)
        }
    };
    Ok(stream)
}

async fn connect(path: &Path, is_own: bool) -> io::Result<UnixStream> {
    loop {
        let connected = if is_own { connect_own(path).await } else { UnixStream::connect(path).await };
        match connected.map_err(|error| (error.kind(), error)) {
            // So many wait already that the kernel takes no more.
            Err((io::ErrorKind::WouldBlock, _)) => sleep(CALL_AGAIN).await,
            Err((io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused, _)) if is_own => {
                sleep(CALL_AGAIN).await;
            }
            connected => return connected.map_err(|(_, error)| error),
        }
    }
}

/// Calls a plugin in a folder where it can put what it likes: a link there would lead to any socket of the node.
async fn connect_own(path: &Path) -> io::Result<UnixStream> {
    let socket = open(path, OFlag::O_PATH | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC, Mode::empty())?;
    UnixStream::connect(format!("/proc/self/fd/{}", socket.as_raw_fd())).await
}

async fn exchange(stream: Box<dyn Stream>, call: &str, about: &Value) -> io::Result<(u16, Vec<u8>)> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
    tokio::spawn(connection);
    let body = if about.is_null() { String::new() } else { about.to_string() };
    let question = Request::post(call)
        .header(header::HOST, "plugin")
        .header(header::ACCEPT, ACCEPT)
        .header(header::CONTENT_TYPE, ACCEPT)
        .header(header::CONTENT_LENGTH, body.len())
        .body(Full::<Bytes>::from(body))
        .map_err(io::Error::other)?;
    let answer = sender.send_request(question).await.map_err(io::Error::other)?;
    let status = answer.status().as_u16();
    let bytes_max = if call == LIST { LIST_BYTES_MAX } else { ANSWER_BYTES_MAX };
    let text = Limited::new(answer.into_body(), bytes_max).collect().await;
    Ok((status, text.map_err(io::Error::other)?.to_bytes().to_vec()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::sys::socket::{Backlog, listen};
    use rustls::{ServerConfig, ServerConnection, StreamOwned, pki_types::PrivateKeyDer};
    use std::{
        fs,
        io::{Read, Write},
        net::TcpListener,
        os::unix::net::UnixListener,
        sync::Arc,
        thread,
    };

    /// How long a plugin that answers may take.
    const PATIENCE: Duration = Duration::from_secs(30);

    #[test]
    fn a_plugin_that_hangs_is_waited_for_only_so_long() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("hung.sock");
        let listener = UnixListener::bind(&path).unwrap();
        listen(&listener, Backlog::new(0).unwrap()).unwrap();
        let address = Address::Unix(path);
        // The first caller stays in its queue, which the others find full.
        for _ in 0..3 {
            let late =
                post(&address, "/Plugin.Activate", &Value::Null, Duration::from_millis(20)).unwrap_err();
            assert_eq!(late.kind(), io::ErrorKind::TimedOut, "{late}");
        }
    }

    #[test]
    fn a_link_that_a_plugin_has_for_its_socket_leads_to_no_other() {
        let folder = tempfile::tempdir().unwrap();
        let (socket, link) = (folder.path().join("socket"), folder.path().join("link"));
        let listener = UnixListener::bind(&socket).unwrap();
        listener.set_nonblocking(true).unwrap();
        std::os::unix::fs::symlink(&socket, &link).unwrap();
        for (path, is_called) in [(link, false), (socket, true)] {
            post(&Address::Own(path), LIST, &Value::Null, Duration::from_millis(20)).unwrap_err();
            assert_eq!(listener.accept().is_ok(), is_called);
        }
    }

    #[test]
    fn a_plugin_with_tls_is_asked_only_if_its_authority_is_the_right_one() {
        let own = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let key = PrivateKeyDer::try_from(own.signing_key.serialize_der()).unwrap();
        let config = ServerConfig::builder_with_provider(proto::tls::provider());
        let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let config = Arc::new(config.with_single_cert(vec![own.cert.der().clone()], key).unwrap());
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        thread::spawn(move || {
            for stream in listener.incoming() {
                let connection = ServerConnection::new(config.clone()).unwrap();
                let mut stream = StreamOwned::new(connection, stream.unwrap());
                // Nothing comes from who does not like the certificate.
                if stream.read(&mut [0; 4096]).is_ok_and(|length| length > 0) {
                    stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}").unwrap();
                }
            }
        });
        let folder = tempfile::tempdir().unwrap();
        let ca = folder.path().join("ca.pem");
        let files = TlsFiles { ca: Some(ca.display().to_string()), ..TlsFiles::default() };
        let ask = || {
            let address = Address::Tls("localhost".into(), port, files.clone());
            post(&address, "/Plugin.Activate", &Value::Null, PATIENCE)
        };
        fs::write(&ca, own.cert.pem()).unwrap();
        assert_eq!(ask().unwrap(), (200, b"{}".to_vec()));
        let other = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        fs::write(&ca, other.cert.pem()).unwrap();
        let refused = ask().unwrap_err().to_string();
        assert!(refused.contains("certificate"), "{refused}");
    }
}
