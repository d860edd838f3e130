//! Builds responses, all with the same security headers.

use bytes::Bytes;
use futures::{Stream, TryStreamExt};
use http_body_util::{BodyExt, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::{StatusCode, body::Frame, header::HeaderValue};
use maud::Html;
use tonic::{Code, Status};

pub const TEXT: &str = "text/plain; charset=utf-8";
/// The content security policy. It ends with `style-src`, which the terminal's page extends.
pub const POLICY: &str = "default-src 'none'; script-src 'self'; connect-src 'self'; img-src 'self'; \
    base-uri 'self'; form-action 'self'; frame-ancestors 'none'; style-src 'self'";

pub type Body = UnsyncBoxBody<Bytes, Status>;

pub struct Response(pub hyper::Response<Body>);

impl Response {
    fn new(content_type: &str, body: Body) -> Self {
        Self(hyper::Response::new(body))
            .header("content-type", content_type)
            .header("content-security-policy", POLICY)
            .header("x-content-type-options", "nosniff")
            // With `no-referrer`, forms would be posted with `Origin: null`.
            .header("referrer-policy", "same-origin")
            .header("cross-origin-opener-policy", "same-origin")
            .header("cross-origin-resource-policy", "same-origin")
            .header("cache-control", "no-store")
    }

    pub fn bytes(content_type: &str, body: impl Into<Bytes>) -> Self {
        Self::new(content_type, Full::new(body.into()).map_err(|never| match never {}).boxed_unsync())
    }

    pub fn empty(status: StatusCode) -> Self {
        Self::bytes(TEXT, "").status(status)
    }

    pub fn html(markup: Html) -> Self {
        Self::bytes("text/html; charset=utf-8", markup.into_string())
    }

    /// Streams a body. An error aborts it, so that the client does not take it for complete.
    pub fn stream(
        content_type: &str,
        chunks: impl Stream<Item = Result<String, Status>> + Send + 'static,
    ) -> Self {
        let frames = chunks.map_ok(|chunk| Frame::data(Bytes::from(chunk)));
        Self::new(content_type, StreamBody::new(frames).boxed_unsync())
    }

    pub fn redirect(location: &str) -> Self {
        Self::empty(StatusCode::SEE_OTHER).header("location", location)
    }

    /// Has htmx load another page.
    pub fn navigate(location: &str) -> Self {
        Self::empty(StatusCode::OK).header("hx-redirect", location)
    }

    pub fn status(mut self, status: StatusCode) -> Self {
        *self.0.status_mut() = status;
        self
    }

    /// Sets the HTTP status that corresponds to an error.
    pub fn failed(self, error: &Status) -> Self {
        self.status(match error.code() {
            Code::InvalidArgument => StatusCode::BAD_REQUEST,
            Code::Unauthenticated => StatusCode::UNAUTHORIZED,
            Code::PermissionDenied => StatusCode::FORBIDDEN,
            Code::NotFound => StatusCode::NOT_FOUND,
            Code::Aborted | Code::AlreadyExists | Code::FailedPrecondition => StatusCode::CONFLICT,
            Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        })
    }

    /// Sets a header. Users' text in the value must be percent-encoded.
    pub fn header(mut self, name: &'static str, value: &str) -> Self {
        let value = HeaderValue::from_str(value).expect("encoded text has no control characters");
        self.0.headers_mut().insert(name, value);
        self
    }
}
