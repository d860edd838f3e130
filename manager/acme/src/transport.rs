//! HTTPS for `instant-acme`, and the classification of its errors.
//!
//! The library's errors have neither the status nor `Retry-After`, so those of the last response are kept here. Each job has its own
//! transport, and sends one request at a time.

use crate::{
    chain::{ChainError, add_roots},
    job::Stop,
};
use bytes::Bytes;
use futures::future::BoxFuture;
use http::{
    HeaderValue, Method, Request, Response, StatusCode, Uri,
    header::{RETRY_AFTER, USER_AGENT},
};
use http_body_util::BodyExt;
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient, Problem};
use manager_core::certificates::{FailureCause, FailureKind};
use proto::{error_chain::Chain, http_proxy::ProxyConfig, model::AcmeSpec};
use reqwest::{Client, ClientBuilder, Proxy, redirect::Policy};
use rustls::ClientConfig;
use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, SystemTime},
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The time for a request and its whole response. Some CAs sign while they respond to the finalization.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum size of a response body. A chain has a few KiB.
const BODY_BYTES_MAX: usize = 256 << 10;
/// The longest `Retry-After` that is passed to the library, which panics if adding it to the time overflows.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(365 * 24 * 3600);
/// The `Retry-After` of renewal information that has none, which the library would reject.
const RENEWAL_INFO_DELAY: Duration = Duration::from_secs(6 * 3600);
const PROBLEM_PREFIX: &str = "urn:ietf:params:acme:error:";

/// An HTTPS client for one job. Clones share it.
#[derive(Clone)]
pub(crate) struct Transport {
    client: Client,
    /// `None` if the last request got no complete response.
    last: Arc<Mutex<Option<Head>>>,
}

#[derive(Debug, Clone, Copy)]
struct Head {
    status: StatusCode,
    retry_after: Option<Duration>,
}

impl Transport {
    /// Returns a client that trusts the system's roots and those of the settings.
    pub(crate) async fn new(spec: &AcmeSpec) -> Result<Self, Stop> {
        let rejected = |error: String| Stop::failed(FailureKind::Rejected, error);
        // The library panics on an invalid URL.
        if let Err(error) = spec.directory().parse::<Uri>() {
            return Err(rejected(format!("cannot use the URL of --acme-directory: {error}")));
        }
        let ca_pem = spec.ca_pem.clone();
        let built = tokio::task::spawn_blocking(move || client(ca_pem.as_deref())).await;
        let client = built.unwrap_or_else(|error| Err(format!("cannot create the ACME client: {error}")));
        Ok(Self { client: client.map_err(rejected)?, last: Arc::default() })
    }

    /// Returns the `Retry-After` of the last response.
    pub(crate) fn retry_after(&self) -> Option<Duration> {
        self.lock().and_then(|head| head.retry_after)
    }

    /// Returns the status of the last response.
    pub(crate) fn status(&self) -> Option<StatusCode> {
        self.lock().map(|head| head.status)
    }

    /// Classifies the error of the last request. `action` completes "cannot".
    pub(crate) fn failure(&self, action: &str, error: &Error) -> Stop {
        let head = *self.lock();
        classify(action, error, head)
    }

    async fn send(&self, request: Request<BodyWrapper<Bytes>>) -> Result<BytesResponse, String> {
        *self.lock() = None;
        let (mut parts, body) = request.into_parts();
        let Ok(body) = body.collect().await;
        // The client's own names both Shoal and the library (RFC 8555, 6.1).
        parts.headers.remove(USER_AGENT);
        let mut builder =
            self.client.request(parts.method.clone(), parts.uri.to_string()).headers(parts.headers);
        if parts.method == Method::POST {
            builder = builder.body(body.to_bytes());
        }
        let mut response = builder.send().await.map_err(describe)?;
        let (status, mut headers, mut body) = (response.status(), response.headers().clone(), Vec::new());
        while let Some(chunk) = response.chunk().await.map_err(describe)? {
            body.extend_from_slice(&chunk);
            if body.len() > BODY_BYTES_MAX {
                return Err(format!("the response exceeds {} KiB", BODY_BYTES_MAX >> 10));
            }
        }
        let is_get = parts.method == Method::GET;
        if is_get && has_invalid_nonce_url(&body) {
            return Err("its newNonce URL is invalid".to_owned());
        }
        let retry_after =
            headers.remove(RETRY_AFTER).and_then(|value| parse_retry_after(&value, SystemTime::now()));
        if let Some(delay) = retry_after.or(is_get.then_some(RENEWAL_INFO_DELAY)) {
            headers.insert(RETRY_AFTER, HeaderValue::from(delay.as_secs()));
        }
        *self.lock() = Some(Head { status, retry_after });
        let (mut parts, ()) = Response::new(()).into_parts();
        (parts.status, parts.headers) = (status, headers);
        Ok(BytesResponse { parts, body: Box::new(Bytes::from(body)) })
    }

    fn lock(&self) -> MutexGuard<'_, Option<Head>> {
        // Nothing panics under the lock.
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl HttpClient for Transport {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        let this = self.clone();
        Box::pin(async move { this.send(request).await.map_err(|error| Error::Other(error.into())) })
    }
}

/// Configures a client that uses the daemon's proxy, follows no redirects, and trusts `ca_pem` in addition to the
/// system's roots, which it reads from the disk.
pub fn client_builder(ca_pem: Option<&str>) -> Result<ClientBuilder, ChainError> {
    let mut roots = proto::tls::system_roots();
    if let Some(pem) = ca_pem {
        add_roots(&mut roots, pem)?;
    }
    let tls = ClientConfig::builder_with_provider(proto::tls::provider())
        .with_safe_default_protocol_versions()
        .expect("ring supports the default versions")
        .with_root_certificates(roots)
        .with_no_client_auth();
    let proxy = Proxy::custom(|url| {
        ProxyConfig::of_process().proxy_for(url.scheme(), url.host_str()?, url.port_or_known_default()?)
    });
    // An ACME request is signed for its URL, so it cannot follow a redirect.
    Ok(Client::builder().tls_backend_preconfigured(tls).redirect(Policy::none()).proxy(proxy))
}

fn client(ca_pem: Option<&str>) -> Result<Client, String> {
    client_builder(ca_pem)
        .map_err(|error| format!("cannot use --acme-ca: {error}"))?
        .https_only(true)
        .connect_timeout(CONNECT_TIMEOUT)
        .timeout(REQUEST_TIMEOUT)
        .user_agent(concat!("shoal/", env!("CARGO_PKG_VERSION"), " instant-acme"))
        .build()
        .map_err(|error| format!("cannot create the ACME client: {}", Chain(&error)))
}

fn describe(error: reqwest::Error) -> String {
    let message = Chain(&error.without_url()).to_string();
    if message.contains("UnknownIssuer") {
        format!(
            "{message}; install the system's CA certificates, or pass the server's root with `shoal swarm update --acme-ca`"
        )
    } else {
        message
    }
}

/// Returns whether a body is a directory on which the library would panic.
fn has_invalid_nonce_url(body: &[u8]) -> bool {
    let Ok(directory) = serde_json::from_slice::<serde_json::Value>(body) else { return false };
    directory["newNonce"].as_str().is_some_and(|url| url.parse::<Uri>().is_err())
}

/// Parses seconds or an HTTP date (RFC 9110, 10.2.3).
pub fn parse_retry_after(value: &HeaderValue, now: SystemTime) -> Option<Duration> {
    let text = value.to_str().ok()?.trim();
    let delay = match text.parse() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => httpdate::parse_http_date(text).ok()?.duration_since(now).unwrap_or_default(),
    };
    Some(delay.min(RETRY_AFTER_MAX))
}

/// Returns the type of the server's problem document (RFC 8555, 6.7), without its prefix.
pub(crate) fn problem_type(error: &Error) -> Option<&str> {
    let Error::Api(problem) = error else { return None };
    problem.r#type.as_deref()?.strip_prefix(PROBLEM_PREFIX)
}

/// Formats a problem document as `DETAIL (TYPE)`.
pub(crate) fn describe_problem(problem: &Problem) -> String {
    let mut message = problem.detail.clone().unwrap_or_else(|| "the server gave no reason".to_owned());
    for detail in problem.subproblems.iter().filter_map(|subproblem| subproblem.detail.as_deref()) {
        message.extend([": ", detail]);
    }
    if let Some(kind) = &problem.r#type {
        message.extend([" (", kind.strip_prefix(PROBLEM_PREFIX).unwrap_or(kind), ")"]);
    }
    message
}

fn classify(action: &str, error: &Error, head: Option<Head>) -> Stop {
    let status = head.map(|head| head.status);
    let kind = match (problem_type(error), status) {
        (Some("rateLimited"), _) | (_, Some(StatusCode::TOO_MANY_REQUESTS)) => FailureKind::RateLimited,
        (Some("badNonce" | "serverInternal"), _) | (_, None | Some(StatusCode::REQUEST_TIMEOUT)) => {
            FailureKind::Transient
        }
        (_, Some(status)) if status.is_server_error() => FailureKind::Transient,
        (_, Some(_)) => FailureKind::Rejected,
    };
    let unsuccessful = head.filter(|head| !head.status.is_success());
    let reason = match (error, unsuccessful) {
        (Error::Api(problem), _) if problem.r#type.is_some() || problem.detail.is_some() => {
            describe_problem(problem)
        }
        (_, Some(head)) => format!("the server responded with {}", head.status),
        (Error::Json(error), None) => format!("the response is not valid ACME: {error}"),
        (error, None) => error.to_string(),
    };
    let mut cause = FailureCause::new(kind, format!("cannot {action}: {reason}"));
    cause.retry_after = unsuccessful.and_then(|head| head.retry_after);
    match problem_type(error) {
        Some("accountDoesNotExist") => return Stop::AccountGone(cause),
        Some("externalAccountRequired") => {
            cause.error.push_str("; set one with `shoal swarm update --acme-eab-id --acme-eab-secret`");
        }
        _ => {}
    }
    Stop::Failed(cause)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::UNIX_EPOCH;

    fn problem(kind: &str) -> Error {
        let json = format!(r#"{{"type": "{PROBLEM_PREFIX}{kind}", "detail": "no"}}"#);
        Error::Api(serde_json::from_str(&json).unwrap())
    }

    fn cause(error: &Error, status: Option<u16>) -> FailureCause {
        let retry_after = Some(Duration::from_secs(7));
        let head = status.map(|status| Head { status: StatusCode::from_u16(status).unwrap(), retry_after });
        classify("order", error, head).into_cause().unwrap()
    }

    #[test]
    fn errors_are_classified_by_problem_type_and_status() {
        let empty_body = || Error::Json(serde_json::from_str::<u8>("").unwrap_err());
        for (error, status, kind) in [
            (Error::Other("connection refused".into()), None, FailureKind::Transient),
            (empty_body(), Some(502), FailureKind::Transient),
            (problem("badNonce"), Some(400), FailureKind::Transient),
            (problem("rateLimited"), Some(503), FailureKind::RateLimited),
            (empty_body(), Some(429), FailureKind::RateLimited),
            (problem("rejectedIdentifier"), Some(400), FailureKind::Rejected),
            (empty_body(), Some(404), FailureKind::Rejected),
        ] {
            assert_eq!(cause(&error, status).kind, kind, "{error} {status:?}");
        }
        assert_eq!(cause(&problem("caa"), Some(403)).error, "cannot order: no (caa)");
        assert_eq!(
            cause(&empty_body(), Some(404)).error,
            "cannot order: the server responded with 404 Not Found"
        );
    }

    #[test]
    fn retry_after_is_seconds_or_a_date_and_is_bounded() {
        let seconds = |text: &'static str| {
            let now = UNIX_EPOCH + Duration::from_secs(60);
            parse_retry_after(&HeaderValue::from_static(text), now).map(|delay| delay.as_secs())
        };
        assert_eq!(seconds("120"), Some(120));
        assert_eq!(seconds("Thu, 01 Jan 1970 00:03:00 GMT"), Some(120));
        assert_eq!(seconds("Thu, 01 Jan 1970 00:00:00 GMT"), Some(0));
        assert_eq!(seconds("18446744073709551615"), Some(RETRY_AFTER_MAX.as_secs()));
        assert_eq!(seconds("soon"), None);
    }

    #[test]
    fn only_a_directory_with_an_invalid_nonce_url_is_withheld_from_the_library() {
        let bodies =
            [r#"{"newNonce": "not a URL"}"#, r#"{"newNonce": "https://ca.test/nonce"}"#, "[]", "<html>"];
        assert_eq!(bodies.map(|body| has_invalid_nonce_url(body.as_bytes())), [true, false, false, false]);
    }
}
