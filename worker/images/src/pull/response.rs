//! Reads responses, with bounds on their size and on the time between their chunks.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use reqwest::header::{AsHeaderName, DATE, LOCATION, RETRY_AFTER};
use reqwest::{Response, Url};
use serde::Deserialize;
use tokio::time::timeout;

use super::request_error::{ConnectionFailure, RequestError};
use crate::rules::retry;

/// How long a server may send nothing, before or during its response.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The most that is read of an error response, in bytes.
const ERROR_BYTES: u64 = 64 << 10;
/// The most that is shown of a server's error message, in characters.
const SHOWN_CHARS: usize = 300;

/// The error format of the distribution spec.
#[derive(Deserialize)]
struct Errors {
    errors: Vec<ErrorEntry>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ErrorEntry {
    code: String,
    message: String,
}

/// Returns the next chunk of the body, or `None` at its end.
pub(crate) async fn chunk(response: &mut Response) -> Result<Option<Bytes>, RequestError> {
    match timeout(IDLE_TIMEOUT, response.chunk()).await {
        Ok(Ok(chunk)) => Ok(chunk),
        Ok(Err(error)) => {
            Err(connection_error(response.url(), ConnectionFailure::Interrupted, true, error.without_url()))
        }
        Err(_) => Err(timed_out(response.url(), IDLE_TIMEOUT)),
    }
}

/// Reads the body, and stops once it exceeds `limit` bytes.
pub(crate) async fn read(response: &mut Response, limit: u64) -> Result<Vec<u8>, RequestError> {
    let mut bytes = Vec::new();
    while bytes.len() as u64 <= limit
        && let Some(chunk) = chunk(response).await?
    {
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}

/// Returns a response with a 2xx status, and turns any other into an error.
pub(crate) async fn successful(response: Response) -> Result<Response, RequestError> {
    if response.status().is_success() { Ok(response) } else { Err(status_error(response).await) }
}

/// Turns a response into an error.
pub(crate) async fn status_error(mut response: Response) -> RequestError {
    let retry_after = header(&response, RETRY_AFTER)
        .and_then(|value| retry::retry_after(value, header(&response, DATE), SystemTime::now()));
    // The status is enough if the body cannot be read.
    let body = read(&mut response, ERROR_BYTES).await.unwrap_or_default();
    let (code, message) = match serde_json::from_slice::<Errors>(&body) {
        Ok(Errors { errors }) => {
            let messages: Vec<&str> = errors.iter().map(|error| error.message.trim()).collect();
            (errors.first().map(|error| error.code.clone()).unwrap_or_default(), messages.join("; "))
        }
        Err(_) => (String::new(), String::from_utf8_lossy(&body).into_owned()),
    };
    let printable = |char: char| if char.is_control() { ' ' } else { char };
    let message = message.trim().chars().take(SHOWN_CHARS).map(printable).collect();
    let (url, status) = (redacted(response.url()), response.status().as_u16());
    RequestError::Status { url, status, code, message, retry_after }
}

pub(crate) fn header(response: &Response, name: impl AsHeaderName) -> Option<&str> {
    response.headers().get(name)?.to_str().ok()
}

/// Resolves the `Location` header against the URL that responded.
pub(crate) fn location(response: &Response) -> Result<Url, RequestError> {
    let url = header(response, LOCATION).and_then(|location| response.url().join(location).ok());
    url.filter(|url| matches!(url.scheme(), "http" | "https")).ok_or_else(|| {
        let (url, status) = (redacted(response.url()), response.status().as_u16());
        RequestError::Invalid(format!("{url} returned status {status} without a valid Location header"))
    })
}

/// Formats a URL without its user and query, which can grant access.
pub(crate) fn redacted(url: &Url) -> String {
    format!("{}://{}{}", url.scheme(), authority(url), url.path())
}

/// Returns `HOST[:PORT]`, without the scheme's default port.
pub(crate) fn authority(url: &Url) -> String {
    let host = url.host_str().unwrap_or_default();
    url.port().map_or_else(|| host.to_owned(), |port| format!("{host}:{port}"))
}

pub(crate) fn timed_out(url: &Url, after: Duration) -> RequestError {
    connection_error(
        url,
        ConnectionFailure::Interrupted,
        true,
        format!("timed out after {} s", after.as_secs()),
    )
}

pub(crate) fn connection_error(
    url: &Url,
    kind: ConnectionFailure,
    is_transient: bool,
    source: impl Into<Box<dyn std::error::Error + Send + Sync>>,
) -> RequestError {
    let scheme = if url.scheme() == "https" { "https" } else { "http" };
    RequestError::Connection { host: authority(url), scheme, kind, is_transient, source: source.into() }
}
