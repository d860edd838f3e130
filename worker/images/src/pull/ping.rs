//! The first request to an endpoint, `GET /v2/`, which finds its scheme and its authentication challenge.

use std::time::Duration;

use reqwest::{Method, Response, StatusCode, Url};
use tokio::time::timeout;

use super::http_client::{HttpClient, Request};
use super::registry_auth::RequestAuth;
use super::request_error::{ConnectionFailure, RequestError};
use super::response::timed_out;

/// How long a mirror may take to respond before it is skipped.
const MIRROR_TIMEOUT: Duration = Duration::from_secs(1);

/// The root of an endpoint's API, and its response to an anonymous request.
pub(crate) struct Pong {
    /// Ends in `/v2/`.
    pub base: Url,
    pub response: Response,
}

/// Pings `base`, the URL of an API root.
pub(crate) async fn ping(http: &HttpClient, base: &str) -> Result<Pong, RequestError> {
    let base = parse(base)?;
    let response =
        http.send(&Request::new(Method::GET, base.clone()), &RequestAuth::Anonymous, &base).await?;
    Ok(Pong { base, response })
}

/// Pings a mirror, with a short timeout.
pub(crate) async fn ping_mirror(http: &HttpClient, base: &str) -> Result<Pong, RequestError> {
    let url = parse(base)?;
    http.prepare(&url).await?;
    timeout(MIRROR_TIMEOUT, ping(http, base)).await.unwrap_or_else(|_| Err(timed_out(&url, MIRROR_TIMEOUT)))
}

/// Pings an insecure registry over TLS, and then over plain HTTP. If both fail, returns the result that explains more.
pub(crate) async fn ping_insecure(http: &HttpClient, host: &str) -> Result<Pong, RequestError> {
    let tls = ping(http, &format!("https://{host}/v2/")).await;
    let is_final = match &tls {
        // Without a port in the name, port 443 can belong to another server than the registry on port 80.
        Ok(pong) => is_registry(pong) || pong.base.port().is_some(),
        Err(error) => error.connection_failure().is_none(),
    };
    if is_final {
        return tls;
    }
    let plain = ping(http, &format!("http://{host}/v2/")).await;
    let prefers_tls = match (tls.as_ref().map_err(RequestError::connection_failure), &plain) {
        (_, Ok(pong)) if is_registry(pong) => false,
        (Ok(_), _) => true,
        (Err(Some(failure)), _) if failure.proves_tls() => true,
        // A TLS server that failed for a moment responds to plain HTTP with 400.
        (Err(failure), Ok(pong)) => {
            pong.response.status() == StatusCode::BAD_REQUEST && failure != Some(&ConnectionFailure::NotTls)
        }
        (Err(_), Err(_)) => false,
    };
    if prefers_tls { tls } else { plain }
}

fn is_registry(pong: &Pong) -> bool {
    pong.response.status().is_success() || pong.response.status() == StatusCode::UNAUTHORIZED
}

fn parse(base: &str) -> Result<Url, RequestError> {
    Url::parse(base).map_err(|error| RequestError::Invalid(format!("invalid URL {base}: {error}")))
}
