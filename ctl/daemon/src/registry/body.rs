//! Response construction, and streaming of blobs between connections and files.

use super::error::{ApiError, Code};
use bytes::Bytes;
use futures::stream;
use http::{HeaderValue, Response, StatusCode};
use http_body_util::{BodyExt, Empty, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::body::{Frame, Incoming};
use std::{fs::File, io, ops::Range, os::unix::fs::FileExt, sync::Arc, time::Duration};
use tokio::{task::spawn_blocking, time::timeout};
use worker_images::Upload;

/// The bytes that one blocking read or write transfers.
const CHUNK_BYTES: usize = 256 << 10;
/// How long a transfer may make no progress in either direction.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) type Body = UnsyncBoxBody<Bytes, io::Error>;
pub(super) type Reply = Response<Body>;
/// Lowercase names with their values, which must be printable ASCII.
pub(super) type Headers = Vec<(&'static str, String)>;

pub(super) fn reply(status: StatusCode, headers: Headers, body: Body) -> Reply {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    for (name, value) in headers {
        if let Ok(value) = HeaderValue::try_from(value) {
            response.headers_mut().insert(name, value);
        }
    }
    response
}

/// Returns a 200 with a JSON body and an optional `Link` header.
pub(super) fn json(value: &serde_json::Value, link: Option<String>) -> Reply {
    let mut headers = vec![("content-type", "application/json".to_owned())];
    headers.extend(link.map(|link| ("link", link)));
    reply(StatusCode::OK, headers, full(value.to_string()))
}

pub(super) fn empty() -> Body {
    Empty::<Bytes>::new().map_err(|never| match never {}).boxed_unsync()
}

pub(super) fn full(text: String) -> Body {
    Full::new(Bytes::from(text)).map_err(|never| match never {}).boxed_unsync()
}

/// Streams a range of a file. A file that is too short aborts the response.
pub(super) fn of_file(file: File, range: Range<u64>) -> Body {
    let (file, end) = (Arc::new(file), range.end);
    let frames = stream::try_unfold(range.start, move |offset| read_frame(file.clone(), offset..end));
    StreamBody::new(frames).boxed_unsync()
}

/// Reads the start of a range. Returns it with the offset of the rest.
async fn read_frame(file: Arc<File>, range: Range<u64>) -> io::Result<Option<(Frame<Bytes>, u64)>> {
    if range.is_empty() {
        return Ok(None);
    }
    let (offset, length) = (range.start, (range.end - range.start).min(CHUNK_BYTES as u64));
    let mut chunk = vec![0; length as usize];
    let chunk = spawn_blocking(move || file.read_exact_at(&mut chunk, offset).map(|()| chunk)).await??;
    Ok(Some((Frame::data(chunk.into()), offset + length)))
}

/// Reads until the body ends or at least `limit` bytes have arrived. `code` is reported if the transfer fails.
pub(super) async fn read_up_to(body: &mut Incoming, limit: usize, code: Code) -> Result<Vec<u8>, ApiError> {
    let mut bytes = Vec::new();
    while bytes.len() < limit {
        let cause = match timeout(STALL_TIMEOUT, body.frame()).await {
            Ok(None) => break,
            Ok(Some(Ok(frame))) => {
                if let Some(data) = frame.data_ref() {
                    bytes.extend_from_slice(data);
                }
                continue;
            }
            Ok(Some(Err(error))) => error.to_string(),
            Err(_) => format!("no data for {STALL_TIMEOUT:?}"),
        };
        return Err(ApiError::new(code, format!("the upload was interrupted ({cause}): start it again")));
    }
    Ok(bytes)
}

/// Appends a request's body to an upload, receiving each chunk while the previous one is hashed and written. After an error
/// the upload is deleted.
pub(super) async fn append(mut upload: Upload, mut body: Incoming) -> Result<Upload, ApiError> {
    let mut received = read_up_to(&mut body, CHUNK_BYTES, Code::BlobUploadInvalid).await;
    loop {
        let chunk = match received {
            Ok(chunk) => chunk,
            Err(error) => {
                discard(upload).await;
                return Err(error);
            }
        };
        if chunk.is_empty() {
            return Ok(upload);
        }
        let is_last = chunk.len() < CHUNK_BYTES;
        let writing = spawn_blocking(move || upload.write(&chunk).map(|()| upload));
        received = if is_last {
            Ok(Vec::new())
        } else {
            read_up_to(&mut body, CHUNK_BYTES, Code::BlobUploadInvalid).await
        };
        upload = writing.await??;
    }
}

/// Drops uploads on a blocking thread, because deleting a large file is slow.
pub(super) async fn discard(uploads: impl Send + 'static) {
    // If the runtime is stopping, it drops them itself.
    let _ = spawn_blocking(move || drop(uploads)).await;
}
