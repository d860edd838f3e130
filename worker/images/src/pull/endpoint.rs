//! One place that an image comes from: its registry, or a mirror of that.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use oci_client::errors::OciDistributionError;
use reqwest::header::{ACCEPT, CONTENT_RANGE, LINK, RANGE};
use reqwest::{Client, Method, RequestBuilder, Response, StatusCode, Url};
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::answer::{broken, read, refusal};
use super::registry_auth::{RequestAuth, obtain};
use super::{BasicAuth, PullError, fault};
use crate::rules::digest::Digest;
use crate::rules::document::{ACCEPTED, DocumentError, MAX_DOCUMENT};
use crate::rules::mirror::Mirror;
use crate::rules::reference::Reference;
use crate::rules::transport::is_plain_http;

/// The registry that goes by the name of `docker.io`.
const HUB: &str = "registry-1.docker.io";
/// Where registries say what they send.
const DIGEST: &str = "docker-content-digest";
/// How long a mirror may take to greet before the registry itself is asked. Mirrors are near.
const MIRROR_PATIENCE: Duration = Duration::from_secs(1);

/// Is a place to ask, and what it wants to see.
pub(crate) struct Endpoint {
    client: Client,
    reference: Reference,
    scheme: &'static str,
    host: String,
    login: Option<BasicAuth>,
    /// What it let this program in with; `None` before it was greeted.
    pass: Mutex<Option<RequestAuth>>,
    is_mirror: bool,
    is_silent: AtomicBool,
}

/// Is a blob on its way.
pub(crate) struct Arriving {
    response: Response,
    /// Where in the blob it begins: registries may send all of it again.
    pub from: u64,
}

impl Arriving {
    /// Returns the next piece, `None` at the end.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, OciDistributionError> {
        self.response.chunk().await.map_err(broken)
    }
}

impl Endpoint {
    /// The registry itself.
    pub(crate) fn own(
        client: Client,
        reference: &Reference,
        insecure: &[String],
        login: Option<BasicAuth>,
    ) -> Self {
        let registry = reference.registry();
        let host = if registry == "docker.io" { HUB } else { registry }.to_owned();
        let scheme = if is_plain_http(registry, insecure) { "http" } else { "https" };
        let (reference, pass, is_silent) = (reference.clone(), Mutex::default(), AtomicBool::default());
        Self { client, reference, scheme, host, login, pass, is_mirror: false, is_silent }
    }

    /// A mirror. The registry's login is none of its business.
    pub(crate) fn mirror(client: Client, reference: &Reference, mirror: &Mirror) -> Self {
        let own = Self::own(client, reference, &[], None);
        Self { scheme: mirror.scheme, host: mirror.host.clone(), is_mirror: true, ..own }
    }

    /// Whether it has not answered at all.
    pub(crate) fn is_silent(&self) -> bool {
        self.is_silent.load(Ordering::Relaxed)
    }

    /// Returns who is asked, for people.
    pub(crate) fn name(&self) -> String {
        if self.is_mirror { self.host.clone() } else { self.reference.registry().to_owned() }
    }

    /// Gets a manifest or index: the one with the given digest, else the one that was asked for.
    pub(crate) async fn manifest(&self, digest: Option<Digest>) -> Result<Vec<u8>, PullError> {
        let mut response = self.ask_for_manifest(Method::GET, digest).await?;
        let announced = response.content_length().unwrap_or(0);
        let bytes = match announced {
            0..=MAX_DOCUMENT => {
                read(&mut response, MAX_DOCUMENT).await.map_err(|error| self.explain(error))?
            }
            _ => Vec::new(),
        };
        let size = announced.max(bytes.len() as u64);
        if size > MAX_DOCUMENT {
            let source = DocumentError::TooLarge { what: "the manifest".to_owned(), size };
            return Err(PullError::Document { reference: Box::new(self.reference.clone()), source });
        }
        Ok(bytes)
    }

    /// Says what the tag stands for, without getting it; nothing if the answer does not say.
    pub(crate) async fn digest(&self) -> Result<Option<Digest>, PullError> {
        let response = self.ask_for_manifest(Method::HEAD, None).await?;
        Ok(response.headers().get(DIGEST).and_then(|digest| digest.to_str().ok()?.parse().ok()))
    }

    async fn ask_for_manifest(&self, method: Method, digest: Option<Digest>) -> Result<Response, PullError> {
        let digest = digest.or(self.reference.digest()).map(|digest| digest.to_string());
        let which = digest.as_deref().or(self.reference.tag());
        let which = which.expect("a reference without a digest has a tag");
        let accepted = ACCEPTED.join(", ");
        let change = |request: RequestBuilder| request.header(ACCEPT, &accepted);
        let response = self.ask(method, &format!("manifests/{which}"), change).await;
        response.map_err(|error| self.explain(error))
    }

    /// Gets a page of the image's tags, with the link to the next one.
    pub(crate) async fn tags(&self, query: &str) -> Result<(Vec<u8>, Option<String>), PullError> {
        let response = self.ask(Method::GET, &format!("tags/list?{query}"), |request| request).await;
        let mut response = response.map_err(|error| self.explain(error))?;
        let link = response.headers().get(LINK).and_then(|link| link.to_str().ok()).map(str::to_owned);
        let page = read(&mut response, MAX_DOCUMENT).await.map_err(|error| self.explain(error))?;
        Ok((page, link))
    }

    /// Starts to get a blob, from a place in it on. Its reader checks what it is.
    pub(crate) async fn blob(&self, blob: Digest, from: u64) -> Result<Arriving, PullError> {
        // Only ever from here: a manifest may name other places, and those are not ours to visit.
        let path = format!("blobs/{blob}");
        let part = |request: RequestBuilder| match from {
            0 => request,
            _ => request.header(RANGE, format!("bytes={from}-")),
        };
        let response = match self.ask(Method::GET, &path, part).await {
            // Who sends no parts may still send all of it.
            Err(error) if from > 0 && may_refuse_parts(&error) => {
                self.ask(Method::GET, &path, |request| request).await
            }
            response => response,
        };
        let response = response.map_err(|error| self.explain(error))?;
        let from = if response.status() == StatusCode::PARTIAL_CONTENT {
            begin(&response).unwrap_or(from)
        } else {
            0
        };
        Ok(Arriving { response, from })
    }

    /// Says whether it takes the login.
    pub(crate) async fn check_login(&self) -> Result<(), PullError> {
        let greeting = self.url("");
        let checked = async {
            let response = self.client.get(&greeting).send().await.map_err(broken)?;
            let pass = obtain(&self.client, response.headers(), self.login.as_ref(), "").await?;
            let response = pass.show(self.client.get(&greeting)).send().await.map_err(broken)?;
            match (pass, response.status()) {
                // Who gives tokens out has looked at the password.
                (RequestAuth::Token(_), _) => Ok(()),
                (_, status) if status.is_success() => Ok(()),
                _ => Err(refusal(response).await),
            }
        };
        checked.await.map_err(|error| self.explain(error))
    }

    /// Gets what has to be shown to send something.
    pub(crate) async fn pass_to_push(&self) -> Result<RequestAuth, PullError> {
        let scope = format!("{},push", self.scope());
        let passed = async {
            let response = self.client.get(self.url("")).send().await.map_err(broken)?;
            obtain(&self.client, response.headers(), self.login.as_ref(), &scope).await
        };
        passed.await.map_err(|error| self.explain(error))
    }

    /// Asks for something of the repository.
    async fn ask(
        &self,
        method: Method,
        path: &str,
        change: impl Fn(RequestBuilder) -> RequestBuilder,
    ) -> Result<Response, OciDistributionError> {
        let mut url = self.url(&format!("{}/{path}", self.reference.repository()));
        if self.is_mirror {
            // Some have copies of several registries.
            url.push_str(&format!("?ns={}", self.reference.registry()));
        }
        let request =
            |pass: &RequestAuth| pass.show(change(self.client.request(method.clone(), &url))).send();
        let mut response = request(&self.greet().await?).await.map_err(broken)?;
        if response.status() == StatusCode::UNAUTHORIZED && is_from(response.url(), &url) {
            // Tokens run out, and some registries say only now what they want to see.
            let pass = obtain(&self.client, response.headers(), self.login.as_ref(), &self.scope()).await?;
            response = request(&pass).await.map_err(broken)?;
            *self.pass.lock().await = Some(pass);
        }
        if response.status().is_success() { Ok(response) } else { Err(refusal(response).await) }
    }

    /// Says hello, once, which tells what is to be shown from then on.
    async fn greet(&self) -> Result<RequestAuth, OciDistributionError> {
        let mut known = self.pass.lock().await;
        if let Some(pass) = &*known {
            return Ok(pass.clone());
        }
        let greeting = self.client.get(self.url("")).send();
        let response = if self.is_mirror {
            let greeted = timeout(MIRROR_PATIENCE, greeting).await;
            self.is_silent.store(!matches!(greeted, Ok(Ok(_))), Ordering::Relaxed);
            greeted.map_err(|_| OciDistributionError::IoError(std::io::ErrorKind::TimedOut.into()))?
        } else {
            greeting.await
        };
        let response = response.map_err(broken)?;
        let pass = obtain(&self.client, response.headers(), self.login.as_ref(), &self.scope()).await?;
        Ok(known.insert(pass).clone())
    }

    fn scope(&self) -> String {
        format!("repository:{}:pull", self.reference.repository())
    }

    fn url(&self, path: &str) -> String {
        format!("{}://{}/v2/{path}", self.scheme, self.host)
    }

    fn explain(&self, error: OciDistributionError) -> PullError {
        fault::explain(error, &self.reference, self.name(), self.scheme)
    }
}

/// Whether an answer comes from where it was asked for: storage that a request is passed on to must not say who gets the login.
fn is_from(answered: &Url, asked: &str) -> bool {
    Url::parse(asked).is_ok_and(|asked| asked.origin() == answered.origin())
}

/// Whether it may be the range that was refused. Refusals in the registry's own words have no status any more.
fn may_refuse_parts(error: &OciDistributionError) -> bool {
    use OciDistributionError::{RegistryError, ServerError};
    matches!(error, ServerError { code: 400 | 416, .. } | RegistryError { .. })
}

/// Where in a blob a part of it begins.
fn begin(part: &Response) -> Option<u64> {
    let range = part.headers().get(CONTENT_RANGE)?.to_str().ok()?;
    range.strip_prefix("bytes ")?.split('-').next()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_registry_itself_says_who_gets_the_login() {
        let asked = "https://r.example/v2/app/blobs/x";
        let is_own = |answered: &str| is_from(&answered.parse().unwrap(), asked);
        assert!(is_own("https://r.example:443/elsewhere?a=b"));
        for other in ["https://storage.example/x", "http://r.example/x", "https://r.example:444/x"] {
            assert!(!is_own(other), "{other}");
        }
    }
}
