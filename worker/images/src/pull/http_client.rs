//! Sends the requests of one endpoint: picks TLS settings and a proxy for each origin, and follows redirects.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use proto::error_chain::full_chain;
use proto::http_proxy::ProxyConfig;
use proto::image_reference::CLUSTER_REGISTRY;
use reqwest::header::{CONTENT_LENGTH, CONTENT_TYPE, HeaderName};
use reqwest::redirect::Policy;
use reqwest::{Client, Method, Proxy, Response, Url};
use rustls::pki_types::CertificateDer;
use tokio::sync::Mutex;

use super::PullOptions;
use super::certs_dir;
use super::registry_auth::RequestAuth;
use super::request_error::{ConnectionFailure, RequestError, causes};
use super::response::{IDLE_TIMEOUT, authority, connection_error, location, redacted, timed_out};
use super::tls::{self, ClientCertificates, Trust};
use super::upload::{ReadError, STALL_TIMEOUT, Upload};
use crate::rules::transport::{is_insecure, is_listed};

/// How long a connection may take, including the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// The most redirects that one request follows.
const MAX_REDIRECTS: usize = 10;
const USER_AGENT: &str = concat!("shoal/", env!("CARGO_PKG_VERSION"));

/// A request that can be sent more than once.
pub(crate) struct Request {
    pub method: Method,
    pub url: Url,
    pub headers: Vec<(HeaderName, String)>,
    pub body: RequestBody,
}

pub(crate) enum RequestBody {
    Empty,
    Bytes(Bytes),
    /// A URL-encoded form, which must not follow a redirect to another origin.
    Credentials(String),
    Blob(Upload),
}

impl Request {
    pub(crate) fn new(method: Method, url: Url) -> Self {
        Self { method, url, headers: Vec::new(), body: RequestBody::Empty }
    }
}

/// Reaches a registry or mirror, and the token servers and storage that it refers to.
pub(crate) struct HttpClient {
    settings: Arc<Settings>,
    /// By origin.
    hosts: Mutex<HashMap<String, Arc<Host>>>,
    has_responded: AtomicBool,
}

struct Settings {
    /// The registry or mirror, as `HOST[:PORT]`. As in Docker, its TLS settings also apply to the hosts that it refers to.
    endpoint: String,
    insecure: Vec<String>,
    certs_dirs: Vec<PathBuf>,
    proxies: ProxyConfig,
    system_certificates: OnceLock<Vec<CertificateDer<'static>>>,
}

/// The connection pool for one origin.
struct Host {
    client: Client,
    /// As `HOST[:PORT]`.
    proxy: Option<String>,
    client_certificates: Arc<ClientCertificates>,
    has_responded: AtomicBool,
}

impl HttpClient {
    pub(crate) fn new(endpoint: &str, options: &PullOptions) -> Self {
        let settings = Settings {
            endpoint: endpoint.to_owned(),
            insecure: options.insecure.clone(),
            certs_dirs: options.certs_dirs.clone(),
            proxies: options.proxies.clone(),
            system_certificates: OnceLock::new(),
        };
        Self { settings: Arc::new(settings), hosts: Mutex::default(), has_responded: AtomicBool::new(false) }
    }

    /// Reads the certificates for an origin, so that the first request to it does not have to.
    pub(crate) async fn prepare(&self, url: &Url) -> Result<(), RequestError> {
        self.host(url).await.map(drop)
    }

    /// Sends a request and follows its redirects. `auth` is sent only to the origin of `trusted`.
    pub(crate) async fn send(
        &self,
        request: &Request,
        auth: &RequestAuth,
        trusted: &Url,
    ) -> Result<Response, RequestError> {
        let mut url = request.url.clone();
        for _ in 0..=MAX_REDIRECTS {
            let is_trusted = url.origin() == trusted.origin();
            if !is_trusted && matches!(request.body, RequestBody::Credentials(_)) {
                let (from, to) = (redacted(trusted), authority(&url));
                return Err(RequestError::Invalid(format!(
                    "{from} redirects to {to}, which must not receive the credentials: correct the registry's token realm"
                )));
            }
            let response = self.send_once(request, &url, is_trusted.then_some(auth)).await?;
            match response.status().as_u16() {
                // A write keeps its method: as a GET it would succeed without writing anything.
                301 | 302 | 307 | 308 => url = location(&response)?,
                303 if request.method.is_safe() => url = location(&response)?,
                _ => return Ok(response),
            }
        }
        Err(RequestError::Invalid(format!(
            "{} redirects more than {MAX_REDIRECTS} times",
            redacted(&request.url)
        )))
    }

    async fn send_once(
        &self,
        request: &Request,
        url: &Url,
        auth: Option<&RequestAuth>,
    ) -> Result<Response, RequestError> {
        let host = self.host(url).await?;
        let mut builder = host.client.request(request.method.clone(), url.clone());
        for (name, value) in &request.headers {
            builder = builder.header(name.clone(), value.as_str());
        }
        if let Some(auth) = auth {
            builder = auth.apply(builder);
        }
        builder = match &request.body {
            RequestBody::Empty if request.method.is_safe() => builder,
            RequestBody::Empty => builder.header(CONTENT_LENGTH, "0"),
            RequestBody::Bytes(bytes) => builder.body(bytes.clone()),
            RequestBody::Credentials(form) => {
                builder.header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(form.clone())
            }
            RequestBody::Blob(upload) => builder.header(CONTENT_LENGTH, upload.size).body(upload.body()),
        };
        let stalled = async {
            if let RequestBody::Blob(upload) = &request.body {
                upload.stalled().await;
                STALL_TIMEOUT
            } else {
                tokio::time::sleep(IDLE_TIMEOUT).await;
                IDLE_TIMEOUT
            }
        };
        // Dropping the request closes its connection.
        let response = tokio::select! {
            sent = builder.send() => sent.map_err(|error| self.failure(&host, url, error))?,
            after = stalled => return Err(timed_out(url, after)),
        };
        host.has_responded.store(true, Ordering::Relaxed);
        self.has_responded.store(true, Ordering::Relaxed);
        Ok(response)
    }

    fn failure(&self, host: &Host, url: &Url, error: reqwest::Error) -> RequestError {
        let error = error.without_url();
        if let Some(unreadable) = causes(&error).find(|cause| cause.is::<ReadError>()) {
            return RequestError::Invalid(full_chain(unreadable));
        }
        if error.is_builder() {
            return RequestError::Invalid(format!(
                "invalid request to {}: {}",
                redacted(url),
                full_chain(&error)
            ));
        }
        let may_reject_client =
            host.client_certificates.was_requested() && !host.has_responded.load(Ordering::Relaxed);
        let kind = match ConnectionFailure::of(&error, host.proxy.as_deref()) {
            // The alert of a server that rejects the client is often unspecific, or lost in a TCP reset.
            ConnectionFailure::Interrupted | ConnectionFailure::Handshake if may_reject_client => {
                ConnectionFailure::ClientCertificate
            }
            kind => kind,
        };
        let is_transient = kind.is_transient(self.has_responded.load(Ordering::Relaxed));
        connection_error(url, kind, is_transient, error)
    }

    async fn host(&self, url: &Url) -> Result<Arc<Host>, RequestError> {
        // Every request passes here, including redirects and those to token servers.
        if url.host_str().is_some_and(|host| host.trim_end_matches('.') == CLUSTER_REGISTRY) {
            return Err(RequestError::ClusterRegistry);
        }
        let origin = url.origin().ascii_serialization();
        let mut hosts = self.hosts.lock().await;
        if let Some(host) = hosts.get(&origin) {
            return Ok(host.clone());
        }
        let (settings, url) = (self.settings.clone(), url.clone());
        let built = tokio::task::spawn_blocking(move || settings.build_host(&url)).await;
        let host = Arc::new(built.map_err(|error| setup_error(&error))??);
        hosts.insert(origin, host.clone());
        Ok(host)
    }
}

impl Settings {
    /// Blocks while it reads certificates.
    fn build_host(&self, url: &Url) -> Result<Host, RequestError> {
        let (name, port) =
            (url.host_str().unwrap_or_default(), url.port_or_known_default().unwrap_or_default());
        let with_port = format!("{name}:{port}");
        let mut names = vec![authority(url), with_port.clone()];
        names.dedup();
        if !names.contains(&self.endpoint) {
            names.push(self.endpoint.clone());
        }
        let configured = certs_dir::load(&self.certs_dirs, &names)?;
        // A registry on loopback is not exposed to the network, but the remote hosts that it refers to are.
        let trust = if is_listed(&self.endpoint, &self.insecure) || is_insecure(&with_port, &self.insecure) {
            Trust::Any
        } else {
            let system = self.system_certificates.get_or_init(tls::system_certificates);
            Trust::Only(system.iter().cloned().chain(configured.trusted).collect())
        };
        let client_certificates = Arc::new(ClientCertificates::new(configured.clients));
        let tls =
            tls::client_config(trust, client_certificates.clone()).map_err(|error| setup_error(&error))?;
        let mut builder = Client::builder()
            .tls_backend_preconfigured(tls)
            .redirect(Policy::none())
            .no_proxy()
            .connect_timeout(CONNECT_TIMEOUT)
            .tcp_user_timeout(IDLE_TIMEOUT)
            .user_agent(USER_AGENT);
        let proxy = self.proxies.proxy_for(url.scheme(), name, port);
        let proxy = proxy.map(|proxy| parse_proxy(proxy, url.scheme())).transpose()?;
        if let Some(proxy) = &proxy {
            builder =
                builder.proxy(Proxy::all(proxy.clone()).map_err(|error| setup_error(&error.without_url()))?);
        }
        let client = builder.build().map_err(|error| setup_error(&error))?;
        Ok(Host {
            client,
            proxy: proxy.as_ref().map(authority),
            client_certificates,
            has_responded: AtomicBool::new(false),
        })
    }
}

/// The error does not quote the value, which can contain a password.
fn parse_proxy(proxy: &str, scheme: &str) -> Result<Url, RequestError> {
    let is_supported = |url: &Url| url.has_host() && matches!(url.scheme(), "http" | "https" | "socks5h");
    Url::parse(proxy).ok().filter(is_supported).ok_or_else(|| {
        RequestError::Invalid(format!(
            "invalid {}_PROXY: expected [http|https|socks5://][USER:PASSWORD@]HOST[:PORT], with special characters \
             percent-encoded",
            scheme.to_uppercase()
        ))
    })
}

fn setup_error(error: &dyn std::error::Error) -> RequestError {
    RequestError::Invalid(format!("cannot create an HTTP client: {}", full_chain(error)))
}
