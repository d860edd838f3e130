//! A received body that fails if it is truncated.
//!
//! hyper ends a body without an error when its HTTP/2 stream is reset with `NO_ERROR`. That code only follows a complete response
//! (RFC 9113, 8.1), so a body without `END_STREAM` must not be forwarded as complete.

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use std::{
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{runtime::Handle, time::timeout};

/// Error for a body that was not received in full.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BodyError {
    /// hyper searches the sources for the code of a reset, and forwards it.
    #[error("cannot read the body")]
    Read(#[source] hyper::Error),
    #[error("the stream was reset before the end of the body")]
    Truncated,
    #[error("cannot compress the body")]
    Compress(#[from] std::io::Error),
}

/// The body of a client's request or of a task's response.
pub(crate) struct CheckedIncoming {
    /// `None` only while this is dropped.
    body: Option<Incoming>,
    is_http2: bool,
    /// The time for which an unread rest is discarded after a drop.
    linger: Option<Duration>,
}

impl CheckedIncoming {
    /// Wraps a task's body. Dropping it cancels the response.
    pub fn of_response(body: Incoming, is_http2: bool) -> Self {
        Self { body: Some(body), is_http2, linger: None }
    }

    /// Wraps a client's body.
    ///
    /// An HTTP/2 stream is reset if its response ends before its request. RFC 9113, 8.1 forbids a client to discard the response
    /// then, but curl 7.88 does. So the client has `linger` to finish, as it has before an HTTP/1.1 connection closes.
    pub fn of_request(body: Incoming, is_http2: bool, linger: Duration) -> Self {
        Self { body: Some(body), is_http2, linger: is_http2.then_some(linger) }
    }

    /// Returns whether a body that has ended has neither `END_STREAM` nor its declared length.
    fn is_truncated(&self) -> bool {
        self.is_http2 && !self.is_end_stream() && self.size_hint().exact() != Some(0)
    }
}

impl Drop for CheckedIncoming {
    fn drop(&mut self) {
        // The stream stays open meanwhile, so the limit on a connection's streams also bounds these tasks.
        if let Some(linger) = self.linger
            && let Some(mut body) = self.body.take().filter(|body| !body.is_end_stream())
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(timeout(linger, async move { while let Some(Ok(_)) = body.frame().await {} }));
        }
    }
}

impl Body for CheckedIncoming {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let this = self.get_mut();
        let Some(body) = &mut this.body else { return Poll::Ready(None) };
        Poll::Ready(match ready!(Pin::new(body).poll_frame(cx)) {
            Some(frame) => Some(frame.map_err(BodyError::Read)),
            None => this.is_truncated().then_some(Err(BodyError::Truncated)),
        })
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.as_ref().map(Body::size_hint).unwrap_or_default()
    }
}
