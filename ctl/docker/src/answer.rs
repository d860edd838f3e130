//! What a client gets.

use bytes::Bytes;
use futures::{Stream, TryStreamExt};
use http::{HeaderValue, Response, StatusCode, header};
use http_body_util::{BodyExt, Empty, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::body::Frame;
use serde::Serialize;

/// Any failure while a body is read or written.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;
/// The body of a call or of an answer.
pub type Body = UnsyncBoxBody<Bytes, BoxError>;

/// An answer; the headers that every one has are added later.
#[derive(Debug)]
pub struct ApiResponse(pub Response<Body>);

impl ApiResponse {
    /// An object.
    pub fn json<T: Serialize + ?Sized>(status: StatusCode, object: &T) -> ApiResponse {
        match serde_json::to_vec(object) {
            Ok(mut text) => {
                text.push(b'\n');
                ApiResponse::new(status, "application/json", Full::new(text.into()).map_err(Into::into))
            }
            Err(error) => {
                tracing::error!(%error, "cannot encode response as JSON");
                ApiResponse::empty(StatusCode::INTERNAL_SERVER_ERROR)
            }
        }
    }

    /// An object that was asked for.
    pub fn ok<T: Serialize + ?Sized>(object: &T) -> ApiResponse {
        ApiResponse::json(StatusCode::OK, object)
    }

    /// A text.
    pub fn text(text: &'static str) -> ApiResponse {
        let body = Full::new(Bytes::from_static(text.as_bytes())).map_err(Into::into);
        ApiResponse::new(StatusCode::OK, "text/plain; charset=utf-8", body)
    }

    /// No body.
    pub fn empty(status: StatusCode) -> ApiResponse {
        let mut response = Response::new(Empty::new().map_err(Into::into).boxed_unsync());
        *response.status_mut() = status;
        ApiResponse(response)
    }

    /// Pieces that are sent as they come.
    pub fn stream(
        media_type: &'static str,
        pieces: impl Stream<Item = Result<Bytes, BoxError>> + Send + 'static,
    ) -> ApiResponse {
        ApiResponse::new(StatusCode::OK, media_type, StreamBody::new(pieces.map_ok(Frame::data)))
    }

    /// The same with another header.
    pub fn with_header(mut self, name: &'static str, value: &'static str) -> ApiResponse {
        self.0.headers_mut().insert(name, HeaderValue::from_static(value));
        self
    }

    fn new(
        status: StatusCode,
        media_type: &'static str,
        body: impl hyper::body::Body<Data = Bytes, Error = BoxError> + Send + 'static,
    ) -> ApiResponse {
        let mut response = Response::new(body.boxed_unsync());
        *response.status_mut() = status;
        ApiResponse(response).with_header(header::CONTENT_TYPE.as_str(), media_type)
    }
}
