//! The distribution API of one registry or mirror, with authentication and retries.

use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use reqwest::header::{ACCEPT, CONTENT_RANGE, CONTENT_TYPE, HeaderName, LINK, RANGE};
use reqwest::{Method, Response, StatusCode, Url};
use tokio::sync::Mutex;

use super::backoff::retry;
use super::http_client::{HttpClient, Request, RequestBody};
use super::ping::{Pong, ping, ping_insecure, ping_mirror};
use super::registry_auth::{RequestAuth, obtain};
use super::request_error::RequestError;
use super::response::{chunk, header, location, read, status_error, successful};
use super::upload::Upload;
use super::{BasicAuth, PullError, PullOptions, fault};
use crate::rules::digest::Digest;
use crate::rules::document::{ACCEPTED, DocumentError, MAX_DOCUMENT};
use crate::rules::mirror::Mirror;
use crate::rules::reference::Reference;
use crate::rules::retry::{RetryPolicy, is_transient_status};
use crate::rules::transport::is_insecure;

/// The host of the registry named `docker.io`.
const HUB: &str = "registry-1.docker.io";
/// The header with the digest of a manifest.
const DIGEST: &str = "docker-content-digest";

/// One repository at a registry or mirror.
pub(crate) struct Endpoint {
    http: HttpClient,
    reference: Reference,
    kind: Kind,
    login: Option<BasicAuth>,
    /// The scope of the tokens to request; empty for a login check.
    scope: String,
    retry: RetryPolicy,
    /// `None` until the first ping succeeds.
    session: Mutex<Option<Session>>,
    is_down: AtomicBool,
}

enum Kind {
    Secure,
    Insecure,
    Mirror(Mirror),
}

/// The purpose of the requests to a registry.
#[derive(Clone, Copy)]
pub(crate) enum Access {
    Login,
    Pull,
    Push,
}

#[derive(Clone)]
struct Session {
    /// Ends in `/v2/`. Only its origin receives `auth`.
    base: Url,
    auth: RequestAuth,
}

/// The body of a blob download.
pub(crate) struct Arriving {
    response: Response,
    /// The offset at which the body starts, in bytes. A registry can ignore the requested range.
    pub from: u64,
}

impl Arriving {
    /// Returns the next chunk, or `None` at the end.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, RequestError> {
        chunk(&mut self.response).await
    }
}

impl Endpoint {
    /// Addresses the registry of `reference`.
    pub(crate) fn own(reference: &Reference, options: &PullOptions, access: Access) -> Self {
        let (registry, repository) = (reference.registry(), reference.repository());
        Self {
            http: HttpClient::new(registry, options),
            reference: reference.clone(),
            kind: if is_insecure(registry, &options.insecure) { Kind::Insecure } else { Kind::Secure },
            login: options.auth.clone(),
            scope: match access {
                Access::Login => String::new(),
                Access::Pull => format!("repository:{repository}:pull"),
                Access::Push => format!("repository:{repository}:pull,push"),
            },
            retry: options.retry,
            session: Mutex::default(),
            is_down: AtomicBool::default(),
        }
    }

    /// Addresses a mirror. It receives no credentials, and is not retried because the next endpoint can serve the request.
    pub(crate) fn mirror(reference: &Reference, options: &PullOptions, mirror: &Mirror) -> Self {
        Self {
            http: HttpClient::new(&mirror.host, options),
            kind: Kind::Mirror(mirror.clone()),
            login: None,
            retry: RetryPolicy::NONE,
            ..Self::own(reference, options, Access::Pull)
        }
    }

    /// Reports whether a request has failed without a response.
    pub(crate) fn is_down(&self) -> bool {
        self.is_down.load(Ordering::Relaxed)
    }

    /// Returns the name to show in errors.
    pub(crate) fn name(&self) -> String {
        match &self.kind {
            Kind::Mirror(mirror) => format!("{}{}", mirror.host, mirror.path),
            Kind::Secure | Kind::Insecure => self.reference.registry().to_owned(),
        }
    }

    /// Gets the manifest or index with the given digest, or else that of the reference.
    pub(crate) async fn manifest(&self, digest: Option<Digest>) -> Result<Vec<u8>, PullError> {
        let attempt = || async move {
            let mut response = self.request_manifest(Method::GET, digest).await?;
            let announced = response.content_length().unwrap_or(0);
            let bytes =
                if announced > MAX_DOCUMENT { Vec::new() } else { read(&mut response, MAX_DOCUMENT).await? };
            Ok((announced.max(bytes.len() as u64), bytes))
        };
        let (size, bytes) = self.retrying(attempt).await?;
        if size > MAX_DOCUMENT {
            let source = DocumentError::TooLarge { what: "the manifest".to_owned(), size };
            return Err(PullError::Document { reference: Box::new(self.reference.clone()), source });
        }
        Ok(bytes)
    }

    /// Resolves the tag with a HEAD request. Returns `None` if the response has no digest.
    pub(crate) async fn digest(&self) -> Result<Option<Digest>, PullError> {
        let response = self.retrying(|| self.request_manifest(Method::HEAD, None)).await?;
        Ok(header(&response, DIGEST).and_then(|digest| digest.parse().ok()))
    }

    async fn request_manifest(
        &self,
        method: Method,
        digest: Option<Digest>,
    ) -> Result<Response, RequestError> {
        self.fetch(method, &self.manifest_path(digest), vec![(ACCEPT, ACCEPTED.join(", "))]).await
    }

    fn manifest_path(&self, digest: Option<Digest>) -> String {
        let digest = digest.or(self.reference.digest()).map(|digest| digest.to_string());
        let which = digest.as_deref().or(self.reference.tag());
        format!("manifests/{}", which.expect("a reference without a digest has a tag"))
    }

    /// Gets a page of tags, and its `Link` headers joined by commas.
    pub(crate) async fn tags(&self, query: &str) -> Result<(Vec<u8>, String), PullError> {
        let attempt = || async move {
            let mut response = self.fetch(Method::GET, &format!("tags/list?{query}"), Vec::new()).await?;
            let page = read(&mut response, MAX_DOCUMENT).await?;
            let links: Vec<&str> =
                response.headers().get_all(LINK).iter().filter_map(|link| link.to_str().ok()).collect();
            Ok((page, links.join(",")))
        };
        self.retrying(attempt).await
    }

    /// Starts to download a blob at the offset `from`. The caller verifies the content.
    pub(crate) async fn blob(&self, blob: Digest, from: u64) -> Result<Arriving, PullError> {
        let attempt = || async move {
            // The URLs that a manifest can list for a layer are never used.
            let path = format!("blobs/{blob}");
            if from > 0 {
                match self.fetch(Method::GET, &path, vec![(RANGE, format!("bytes={from}-"))]).await {
                    // A server that rejects ranges may still send the whole blob.
                    Err(error) if matches!(error.status(), Some(400 | 405 | 416 | 501)) => {}
                    result => return result,
                }
            }
            self.fetch(Method::GET, &path, Vec::new()).await
        };
        let response = self.retrying(attempt).await?;
        let is_partial = response.status() == StatusCode::PARTIAL_CONTENT;
        let from = if is_partial { range_start(&response).unwrap_or(from) } else { 0 };
        Ok(Arriving { response, from })
    }

    /// Reports whether the repository has a blob.
    pub(crate) async fn has_blob(&self, blob: Digest) -> Result<bool, PullError> {
        let attempt = || async move {
            match self.fetch(Method::HEAD, &format!("blobs/{blob}"), Vec::new()).await {
                Err(error) if error.status() == Some(404) => Ok(false),
                result => result.map(|_| true),
            }
        };
        self.writing(attempt).await
    }

    /// Uploads a blob in one request, because no chunk size suits all registries. A retry opens a new upload session.
    pub(crate) async fn put_blob(&self, blob: Digest, upload: &Upload) -> Result<(), PullError> {
        let attempt = || async move {
            let opened = self.fetch(Method::POST, "blobs/uploads/", Vec::new()).await?;
            let mut url = location(&opened)?;
            url.query_pairs_mut().append_pair("digest", &blob.to_string());
            let headers = vec![(CONTENT_TYPE, "application/octet-stream".to_owned())];
            let body = RequestBody::Blob(upload.clone());
            self.send(&Request { method: Method::PUT, url, headers, body }).await.map(drop)
        };
        self.writing(attempt).await
    }

    /// Stores a manifest under the reference's digest or tag.
    pub(crate) async fn put_manifest(&self, manifest: &[u8], media_type: &str) -> Result<(), PullError> {
        let attempt = || async move {
            let url = self.url(&self.manifest_path(None)).await?;
            let headers = vec![(CONTENT_TYPE, media_type.to_owned())];
            let body = RequestBody::Bytes(Bytes::copy_from_slice(manifest));
            self.send(&Request { method: Method::PUT, url, headers, body }).await.map(drop)
        };
        self.writing(attempt).await
    }

    /// Verifies the credentials.
    pub(crate) async fn check_login(&self) -> Result<(), PullError> {
        let attempt = || async move {
            match self.session().await? {
                // The token server has checked them.
                Session { auth: RequestAuth::Token(_), .. } => Ok(()),
                Session { base, .. } => self.send(&Request::new(Method::GET, base)).await.map(drop),
            }
        };
        self.retrying(attempt).await
    }

    async fn retrying<T, F>(&self, attempt: impl Fn() -> F) -> Result<T, PullError>
    where
        F: Future<Output = Result<T, RequestError>>,
    {
        retry(self.retry, attempt).await.map_err(|error| {
            self.is_down.fetch_or(error.connection_failure().is_some(), Ordering::Relaxed);
            fault::of_pull(error, &self.reference, self.name())
        })
    }

    async fn writing<T, F>(&self, attempt: impl Fn() -> F) -> Result<T, PullError>
    where
        F: Future<Output = Result<T, RequestError>>,
    {
        retry(self.retry, attempt).await.map_err(|error| fault::of_push(error, &self.reference, self.name()))
    }

    /// Sends a request without a body for a path in the repository.
    async fn fetch(
        &self,
        method: Method,
        path: &str,
        headers: Vec<(HeaderName, String)>,
    ) -> Result<Response, RequestError> {
        let url = self.url(path).await?;
        self.send(&Request { method, url, headers, body: RequestBody::Empty }).await
    }

    async fn url(&self, path: &str) -> Result<Url, RequestError> {
        let base = self.session().await?.base;
        let mut url = Url::parse(&format!("{base}{}/{path}", self.reference.repository()))
            .map_err(|error| RequestError::Invalid(format!("invalid URL below {base}: {error}")))?;
        if matches!(self.kind, Kind::Mirror(_)) {
            // One mirror can serve several registries.
            url.set_query(Some(&format!("ns={}", self.reference.registry())));
        }
        Ok(url)
    }

    /// Sends a request, and once more with new authorization after a 401: tokens expire, and some registries challenge only
    /// requests for a repository. The challenge of another origin is ignored, since it would choose who gets the credentials.
    async fn send(&self, request: &Request) -> Result<Response, RequestError> {
        let Session { base, auth } = self.session().await?;
        let mut response = Box::pin(self.http.send(request, &auth, &base)).await?;
        if response.status() == StatusCode::UNAUTHORIZED && response.url().origin() == base.origin() {
            let auth =
                Box::pin(obtain(&self.http, response.headers(), self.login.as_ref(), &self.scope)).await?;
            *self.session.lock().await = Some(Session { base: base.clone(), auth: auth.clone() });
            response = Box::pin(self.http.send(request, &auth, &base)).await?;
        }
        successful(response).await
    }

    /// Returns the session, which the first caller opens while the others wait.
    async fn session(&self) -> Result<Session, RequestError> {
        let mut known = self.session.lock().await;
        if let Some(session) = &*known {
            return Ok(session.clone());
        }
        let session = Box::pin(self.open_session()).await?;
        Ok(known.insert(session).clone())
    }

    async fn open_session(&self) -> Result<Session, RequestError> {
        let registry = self.reference.registry();
        let host = if registry == "docker.io" { HUB } else { registry };
        let Pong { base, response } = match &self.kind {
            Kind::Secure => ping(&self.http, &format!("https://{host}/v2/")).await?,
            Kind::Insecure => ping_insecure(&self.http, host).await?,
            Kind::Mirror(mirror) => ping_mirror(&self.http, &mirror.api_root()).await?,
        };
        if is_transient_status(response.status().as_u16()) {
            return Err(status_error(response).await);
        }
        let auth = if response.url().origin() == base.origin() {
            obtain(&self.http, response.headers(), self.login.as_ref(), &self.scope).await?
        } else {
            RequestAuth::Anonymous
        };
        Ok(Session { base, auth })
    }
}

/// Returns the offset of a partial response, in bytes.
fn range_start(response: &Response) -> Option<u64> {
    header(response, CONTENT_RANGE)?.strip_prefix("bytes ")?.split('-').next()?.trim().parse().ok()
}
