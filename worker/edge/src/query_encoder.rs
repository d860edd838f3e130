//! Applies [`worker_core::edge::raw_query`] between an HTTP/1 client and hyper.

use bytes::Bytes;
use http::{Method, Request, header::UPGRADE};
use http_body::Body;
use std::{
    io::{self, IoSlice},
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    task::{Context, Poll, ready},
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use worker_core::edge::raw_query::{Position, UNKNOWN_LENGTH, encode_line};

/// The body length of the request that hyper has just parsed. If hyper reads on before it is set, it is unknown.
#[derive(Clone)]
pub(crate) struct BodyLength(Arc<AtomicU64>);

impl BodyLength {
    pub fn set(&self, request: &Request<impl Body>) {
        let may_upgrade = request.headers().contains_key(UPGRADE) || request.method() == Method::CONNECT;
        let length = request.body().size_hint().exact().filter(|_| !may_upgrade);
        self.0.store(length.unwrap_or(UNKNOWN_LENGTH), Relaxed);
    }

    fn take(&self) -> u64 {
        self.0.swap(UNKNOWN_LENGTH, Relaxed)
    }
}

/// A client's stream, with its queries encoded. No read crosses the end of a head that it has scanned.
pub(crate) struct QueryEncoder<S> {
    stream: S,
    position: Position,
    body_length: BodyLength,
    /// The rest of the last read from `stream`.
    held: Bytes,
}

impl<S> QueryEncoder<S> {
    pub fn new(stream: S) -> (Self, BodyLength) {
        let length = BodyLength(Arc::new(UNKNOWN_LENGTH.into()));
        (
            Self { stream, position: Position::default(), body_length: length.clone(), held: Bytes::new() },
            length,
        )
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for QueryEncoder<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { stream, position, body_length, held } = self.get_mut();
        let mut advance = |bytes: &[u8]| position.advance(bytes, || body_length.take());
        let start = buffer.filled().len();
        if held.is_empty() {
            ready!(Pin::new(stream).poll_read(cx, buffer))?;
            let end = start + advance(&buffer.filled()[start..]);
            *held = Bytes::copy_from_slice(&buffer.filled()[end..]);
            buffer.set_filled(end);
        }
        while buffer.filled().len() == start && buffer.remaining() > 0 && !held.is_empty() {
            match advance(&held[..held.len().min(buffer.remaining())]) {
                0 => *held = encode_line(held).into(),
                length => buffer.put_slice(&held.split_to(length)),
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for QueryEncoder<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
