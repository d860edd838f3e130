//! A connection to a task or to a socket of the daemon.

use crate::{
    body::RequestBody,
    limits::{BUFFER_BYTES_MAX, HEADERS_MAX},
    upstream_tls,
};
use http::{Request, Response};
use hyper::{
    body::Incoming,
    client::conn::{TrySendError, http1, http2},
};
use hyper_util::rt::{TokioExecutor, TokioIo};
use proto::model::{BuiltinServer, RouteProtocol};
use std::{
    io::{self, ErrorKind, IoSlice},
    net::{Ipv4Addr, SocketAddr},
    path::PathBuf,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{TcpStream, UnixStream},
    runtime::{self, Handle},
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
    Http1(Http1),
    Http2(Arc<http2::SendRequest<RequestBody>>),
}

/// The handle of an HTTP/1.1 connection.
pub(crate) struct Http1 {
    pub sender: http1::SendRequest<RequestBody>,
    pub is_tls: bool,
    /// The runtime that polls its socket.
    pub runtime: runtime::Id,
}

impl Sender {
    /// Sends a request. The error has the request if none of it was written.
    pub async fn send(
        &mut self,
        request: Request<RequestBody>,
    ) -> Result<Response<Incoming>, TrySendError<Request<RequestBody>>> {
        match self {
            Self::Http1(connection) => connection.sender.try_send_request(request).await,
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
    let is_tls = protocol == RouteProtocol::Https;
    let socket: Box<dyn Socket> = match address {
        Address::Task(address) => {
            let socket = TcpStream::connect(SocketAddr::from((*address, port))).await?;
            socket.set_nodelay(true)?;
            if is_tls { Box::new(upstream_tls::connect(*address, socket).await?) } else { Box::new(socket) }
        }
        Address::Builtin(_, path) => Box::new(UnixStream::connect(path.clone()).await?),
    };
    let stream = Stream { socket, lost: Box::pin(lost.cancelled_owned()), closed: None };
    // The errors of a connection reach its requests, so the result of its task is not needed.
    match protocol {
        RouteProtocol::Http | RouteProtocol::Https => {
            let mut builder = http1::Builder::new();
            // Lenient parsing is safe here, because the head is written again in normal form.
            builder
                .max_buf_size(BUFFER_BYTES_MAX)
                .max_headers(HEADERS_MAX)
                .allow_spaces_after_header_name_in_responses(true)
                .allow_obsolete_multiline_headers_in_responses(true)
                .ignore_invalid_headers_in_responses(true)
                .preserve_header_case(true)
                .title_case_headers(true);
            let (sender, connection) =
                builder.handshake::<_, RequestBody>(TokioIo::new(stream)).await.map_err(io::Error::other)?;
            tokio::spawn(connection.with_upgrades());
            Ok(Sender::Http1(Http1 { sender, is_tls, runtime: Handle::current().id() }))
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

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Socket for S {}

/// A socket that does not wait for a lost task, whose node may never send a FIN. Data that has arrived is still read.
struct Stream {
    socket: Box<dyn Socket>,
    lost: Pin<Box<WaitForCancellationFutureOwned>>,
    /// The error of the write that found the connection closed.
    closed: Option<ErrorKind>,
}

impl Stream {
    /// Writes, or returns `discarded` once the task has closed the connection. It may have sent an early response to an upload,
    /// which hyper would not read after a failed write.
    fn write<T>(
        &mut self,
        cx: &mut Context<'_>,
        discarded: T,
        write: impl FnOnce(Pin<&mut Box<dyn Socket>>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if self.closed.is_none() {
            match write(Pin::new(&mut self.socket), cx) {
                Poll::Ready(Err(error))
                    if matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::ConnectionReset) =>
                {
                    self.closed = Some(error.kind());
                }
                polled => return self.unless_lost(cx, polled),
            }
        }
        Poll::Ready(Ok(discarded))
    }

    fn unless_lost<T>(&mut self, cx: &mut Context<'_>, polled: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        // Without budget, Tokio reports a socket as pending even if it has data, and polls again later.
        if polled.is_pending() && has_budget_remaining() && self.lost.as_mut().poll(cx).is_ready() {
            return Poll::Ready(Err(io::Error::new(
                ErrorKind::ConnectionAborted,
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
        let filled = buffer.filled().len();
        let polled = Pin::new(&mut this.socket).poll_read(cx, buffer);
        match ready!(this.unless_lost(cx, polled)) {
            // Many servers close TLS without `close_notify`.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => {}
            read => read?,
        }
        // The kernel reports a reset only once. A body that it has truncated must not look complete.
        let is_reset = buffer.filled().len() == filled && this.closed == Some(ErrorKind::ConnectionReset);
        Poll::Ready(if is_reset { Err(ErrorKind::ConnectionReset.into()) } else { Ok(()) })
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
        let length = slices.iter().map(|slice| slice.len()).sum();
        self.get_mut().write(cx, length, |socket, cx| socket.poll_write_vectored(cx, slices))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().write(cx, (), |socket, cx| socket.poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_shutdown(cx)
    }
}
