//! A connection to a task or to a socket of the daemon.

use crate::{body::RequestBody, limits::BUFFER_BYTES_MAX};
use http::{Request, Response};
use hyper::{
    body::Incoming,
    client::conn::{TrySendError, http1, http2},
};
use hyper_util::rt::{TokioExecutor, TokioIo};
use proto::model::{BuiltinServer, RouteProtocol};
use std::{
    io::{self, IoSlice},
    net::{Ipv4Addr, SocketAddr},
    path::PathBuf,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{TcpStream, UnixStream},
    task::coop::has_budget_remaining,
};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

/// The streams on one HTTP/2 connection, beyond which another is opened. Servers should allow at least 100 (RFC 9113, 6.5.2).
pub(crate) const HTTP2_STREAMS_MAX: usize = 100;

/// The receive window of a stream. The connection's covers all its streams, so that slow clients cannot block the others.
const STREAM_WINDOW_BYTES: u32 = 512 << 10;

/// The address of a backend.
#[derive(PartialEq, Eq)]
pub(crate) enum Address {
    /// A task in the ingress network.
    Task(Ipv4Addr),
    /// The daemon's socket for a built-in server.
    Builtin(BuiltinServer, PathBuf),
}

/// The handle of an open connection. The connection closes once its handles are dropped and its requests have ended.
pub(crate) enum Sender {
    Http1(http1::SendRequest<RequestBody>),
    Http2(Arc<http2::SendRequest<RequestBody>>),
}

impl Sender {
    /// Sends a request. The error has the request if none of it was written.
    pub async fn send(
        &mut self,
        request: Request<RequestBody>,
    ) -> Result<Response<Incoming>, TrySendError<Request<RequestBody>>> {
        match self {
            Self::Http1(sender) => sender.try_send_request(request).await,
            Self::Http2(shared) => {
                let mut sender = (**shared).clone();
                sender.try_send_request(request).await
            }
        }
    }
}

/// Opens a connection, which fails instead of waiting once `lost` is cancelled.
pub(crate) async fn connect(
    address: &Address,
    port: u16,
    protocol: RouteProtocol,
    lost: CancellationToken,
) -> io::Result<Sender> {
    let lost = Box::pin(lost.cancelled_owned());
    let stream = match address {
        Address::Task(address) => {
            let socket = TcpStream::connect(SocketAddr::from((*address, port))).await?;
            socket.set_nodelay(true)?;
            Stream { socket: Box::new(socket), lost }
        }
        Address::Builtin(_, path) => {
            let socket = UnixStream::connect(path.clone()).await?;
            Stream { socket: Box::new(socket), lost }
        }
    };
    // The errors of a connection reach its requests, so the result of its task is not needed.
    match protocol {
        RouteProtocol::Http => {
            let mut builder = http1::Builder::new();
            builder.max_buf_size(BUFFER_BYTES_MAX);
            let (sender, connection) =
                builder.handshake::<_, RequestBody>(TokioIo::new(stream)).await.map_err(io::Error::other)?;
            tokio::spawn(connection.with_upgrades());
            Ok(Sender::Http1(sender))
        }
        RouteProtocol::H2c => {
            let mut builder = http2::Builder::new(TokioExecutor::new());
            builder
                .initial_stream_window_size(STREAM_WINDOW_BYTES)
                .initial_connection_window_size(STREAM_WINDOW_BYTES * HTTP2_STREAMS_MAX as u32)
                .max_header_list_size(BUFFER_BYTES_MAX as u32)
                .max_send_buf_size(BUFFER_BYTES_MAX);
            let (sender, connection) =
                builder.handshake::<_, RequestBody>(TokioIo::new(stream)).await.map_err(io::Error::other)?;
            tokio::spawn(connection);
            Ok(Sender::Http2(Arc::new(sender)))
        }
    }
}

trait Socket: AsyncRead + AsyncWrite + Unpin + Send {}

impl Socket for TcpStream {}
impl Socket for UnixStream {}

/// A socket that does not wait for a lost task, whose node may never send a FIN. Data that has arrived is still read.
struct Stream {
    socket: Box<dyn Socket>,
    lost: Pin<Box<WaitForCancellationFutureOwned>>,
}

impl Stream {
    fn unless_lost<T>(&mut self, cx: &mut Context<'_>, polled: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        // Without budget, Tokio reports a socket as pending even if it has data, and polls again later.
        if polled.is_pending() && has_budget_remaining() && self.lost.as_mut().poll(cx).is_ready() {
            return Poll::Ready(Err(io::Error::new(
                io::ErrorKind::ConnectionAborted,
                "the task is no longer running",
            )));
        }
        polled
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let polled = Pin::new(&mut this.socket).poll_read(cx, buffer);
        this.unless_lost(cx, polled)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let polled = Pin::new(&mut this.socket).poll_write_vectored(cx, slices);
        this.unless_lost(cx, polled)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_shutdown(cx)
    }
}
