//! Redirects, retries, uploads, proxies and tag pagination.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use proto::error_chain::full_chain;
use proto::http_proxy::ProxyConfig;

use super::scripted::{Seen, Server, image, reply, reply_with_tags};
use crate::{BasicAuth, Digest, ImageStore, PullOptions, Reference, RetryPolicy, list_tags, log_in};

/// `me:secret`.
const BASIC: &str = "Basic bWU6c2VjcmV0";

/// Options with credentials and the full retry budget, but without its delays.
fn options() -> PullOptions {
    let auth = Some(BasicAuth { username: "me".to_owned(), password: "secret".to_owned() });
    let retry = RetryPolicy { first_delay: Duration::from_millis(1), ..RetryPolicy::default() };
    PullOptions { auth, retry, ..PullOptions::default() }
}

pub async fn pull(reference: &Reference, options: &PullOptions) -> Result<(), String> {
    let dir = tempfile::tempdir().unwrap();
    let store = ImageStore::open(dir.path()).await.unwrap();
    let pulled = store.pull(reference, options, |_| {}).await.map_err(|error| full_chain(&*error))?;
    assert_eq!(pulled.id, image().id());
    Ok(())
}

pub async fn push(reference: &Reference, options: &PullOptions) -> Result<(), String> {
    let (dir, source) = (tempfile::tempdir().unwrap(), Server::start(|_| None).await);
    let store = ImageStore::open(dir.path()).await.unwrap();
    store.pull(&source.reference(), &PullOptions::default(), |_| {}).await.unwrap();
    store.tag(&image().id().to_string(), reference).await.unwrap();
    store.push(reference, options, |_| {}).await.map(drop).map_err(|error| full_chain(&error))
}

fn require_login(request: &Seen) -> Option<Vec<u8>> {
    let challenge = reply(401, &["WWW-Authenticate: Basic realm=\"r\""], b"");
    challenge.filter(|_| request.header("authorization") != Some(BASIC))
}

fn redirect(status: u16, location: &str) -> Option<Vec<u8>> {
    reply(status, &[&format!("Location: {location}")], b"")
}

fn assert_no_credentials(server: &Server) {
    let seen = server.seen("");
    assert!(!seen.is_empty() && seen.iter().all(|request| request.header("authorization").is_none()));
}

#[tokio::test]
async fn credentials_follow_redirects_within_the_registry_only() {
    let storage = Server::start(|request| redirect(302, request.target.strip_prefix("/edge")?)).await;
    let edge = format!("http://{}/edge", storage.address);
    let registry = Server::start(move |request| {
        require_login(request).or_else(|| match request.target.strip_prefix("/moved") {
            Some(path) => redirect(307, &format!("{edge}{path}")),
            None => redirect(301, &format!("/moved{}", request.target)).filter(|_| request.target != "/v2/"),
        })
    })
    .await;
    pull(&registry.reference(), &options()).await.unwrap();
    assert_no_credentials(&storage);
}

#[tokio::test]
async fn an_upload_location_at_another_origin_gets_the_blob_but_no_credentials() {
    let storage = Server::start(|request| redirect(307, request.target.strip_prefix("/edge")?)).await;
    let location = format!("http://{}/edge/upload", storage.address);
    let registry = Server::start(move |request| {
        require_login(request).or_else(|| redirect(202, &location).filter(|_| request.method == "POST"))
    })
    .await;
    push(&registry.reference(), &options()).await.unwrap();
    assert_no_credentials(&storage);
    assert!(storage.seen("PUT /upload")[0].body == image().layers[0]);
}

#[tokio::test]
async fn other_origins_cannot_obtain_credentials_by_a_challenge_or_from_the_token_server() {
    let other = Server::start(|request| {
        let challenge =
            format!("WWW-Authenticate: Bearer realm=\"http://{}/token\"", request.header("host")?);
        reply(401, &[&challenge], b"")
    })
    .await;
    let address = other.address;
    let redirecting =
        Server::start(move |request| redirect(307, &format!("http://{address}{}", request.target))).await;
    assert!(pull(&redirecting.reference(), &options()).await.unwrap_err().contains("denied access"));
    let challenge = format!("WWW-Authenticate: Bearer realm=\"http://{}/token\"", redirecting.address);
    let registry = Server::start(move |_| reply(401, &[&challenge], b"")).await;
    pull(&registry.reference(), &options()).await.unwrap_err();
    let auth = Some(BasicAuth { username: "<token>".to_owned(), password: "secret".to_owned() });
    let error = pull(&registry.reference(), &PullOptions { auth, ..options() }).await.unwrap_err();
    assert!(error.contains("must not receive the credentials"), "{error}");
    assert_no_credentials(&other);
    assert!(other.seen("POST").is_empty());
}

#[tokio::test]
async fn a_redirect_loop_fails() {
    let registry = Server::start(|request| redirect(302, &request.target)).await;
    let error = pull(&registry.reference(), &options()).await.unwrap_err();
    assert!(error.contains("redirects more than 10 times"), "{error}");
}

#[tokio::test]
async fn each_blob_is_pushed_in_one_request() {
    let registry = Server::start(|_| None).await;
    push(&registry.reference(), &options()).await.unwrap();
    let image = image();
    let upload = |blob: &Vec<u8>| {
        let target =
            format!("/v2/app/blobs/uploads/1?state=a%2Fb&digest=sha256%3A{}", Digest::of(blob).hex());
        (target, Digest::of(blob))
    };
    let manifest = ("/v2/app/manifests/1".to_owned(), Digest::of(&image.manifest()));
    let sent: Vec<_> =
        registry.seen("PUT").into_iter().map(|put| (put.target, Digest::of(&put.body))).collect();
    assert_eq!(sent, [upload(&image.layers[0]), upload(&image.config), manifest]);
    assert!(registry.seen("PATCH").is_empty());
    assert!(registry.seen("POST").iter().all(|post| post.header("content-length") == Some("0")));
}

#[tokio::test]
async fn every_request_of_a_pull_a_push_and_a_login_survives_transient_failures() {
    let attempts = Mutex::new(BTreeMap::<String, u32>::new());
    let registry = Server::start(move |request| {
        let mut attempts = attempts.lock().unwrap();
        let attempt = attempts.entry(format!("{} {}", request.method, request.target)).or_default();
        *attempt += 1;
        let challenge =
            format!("WWW-Authenticate: Bearer realm=\"http://{}/token\"", request.header("host")?);
        match *attempt {
            1 => reply(503, &[], b""),
            2 => reply(429, &["Retry-After: 0"], b""),
            // The connection closes without a response.
            3 => Some(Vec::new()),
            _ if request.target.starts_with("/token") => reply(200, &[], br#"{"token":"t"}"#),
            _ if request.header("authorization") != Some("Bearer t") => reply(401, &[&challenge], b""),
            _ => None,
        }
    })
    .await;
    pull(&registry.reference(), &options()).await.unwrap();
    push(&registry.reference(), &options()).await.unwrap();
    log_in(&registry.address.to_string(), &options()).await.unwrap();
    assert!(registry.seen("PUT /v2/app/blobs")[3].body == image().layers[0]);
    assert_eq!(registry.seen("scope=repository%3Aapp%3Apull%2Cpush").len(), 4);
}

#[tokio::test]
async fn permanent_errors_and_long_waits_are_not_retried() {
    for (status, header, expected) in [
        (400, "X: x", "returned status 400: no"),
        (403, "X: x", "denied access"),
        (404, "X: x", "not found"),
        (429, "Retry-After: 3600", "rate limit"),
        (503, "Retry-After: Fri, 01 Jan 2100 00:00:00 GMT", "returned status 503"),
    ] {
        let registry = Server::start(move |request| {
            reply(status, &[header], b"no").filter(|_| request.target != "/v2/")
        })
        .await;
        let error = pull(&registry.reference(), &options()).await.unwrap_err();
        assert!(error.contains(expected), "{error}");
        assert_eq!(registry.seen("/manifests/").len(), 1, "{status}");
    }
}

#[tokio::test]
async fn a_failing_mirror_is_not_retried_and_a_mirror_can_have_a_path() {
    let failing = Server::start(|request| reply(503, &[], b"").filter(|_| request.target != "/v2/")).await;
    let (mirror, registry) = (Server::start(|_| None).await, Server::start(|_| None).await);
    let urls = [failing.address.to_string(), format!("{}/repository/hub/", mirror.address)];
    let mirrors =
        urls.map(|url| format!("{}=http://{url}", registry.address).parse::<crate::Mirror>().unwrap()).into();
    pull(&registry.reference(), &PullOptions { mirrors, ..options() }).await.unwrap();
    assert_eq!(failing.seen("/manifests/").len(), 1);
    assert_eq!(mirror.seen("GET /repository/hub/v2/app/").len(), 3);
    assert!(registry.seen("").is_empty());
}

#[tokio::test]
async fn a_proxy_is_used_for_every_host_but_loopback() {
    let (proxy, local) = (Server::start(|_| None).await, Server::start(|_| None).await);
    let options = PullOptions { insecure: vec!["registry.test".to_owned()], ..proxy.as_proxy() };
    pull(&local.reference(), &options).await.unwrap();
    assert!(proxy.seen("").is_empty());
    let remote = "registry.test:5000/app:1".parse().unwrap();
    pull(&remote, &options).await.unwrap();
    assert_eq!(proxy.seen("")[0].method, "CONNECT", "TLS is tried first");
    assert_eq!(proxy.seen("GET http://registry.test:5000/v2/app/").len(), 3);

    for (url, expected) in
        [("eve:hunter2@127.0.0.1:1", "the proxy 127.0.0.1:1"), ("ftp://eve:hunter2@p", "invalid HTTPS_PROXY")]
    {
        let proxies = ProxyConfig::from_variables(|name| (name == "HTTPS_PROXY").then(|| url.to_owned()));
        let error = pull(&remote, &PullOptions { proxies, ..PullOptions::default() }).await.unwrap_err();
        assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
    }
}

#[tokio::test]
async fn tags_are_paged_without_a_link_header() {
    for (count, page_size, honors_last) in
        [(1202, 1000, true), (2000, 1000, true), (250, 100, true), (1202, 5000, false)]
    {
        let tags: Vec<String> = (0..count).map(|number| format!("{number:04}")).collect();
        let all = tags.clone();
        let registry = Server::start(move |request| {
            let last =
                request.target.split_once("last=").filter(|_| honors_last).map_or("", |(_, last)| last);
            let page: Vec<String> =
                all.iter().filter(|tag| tag.as_str() > last).take(page_size).cloned().collect();
            reply_with_tags(&page)
        })
        .await;
        assert_eq!(list_tags(&registry.reference(), &options()).await.unwrap(), tags);
    }
    let strict = Server::start(|request| {
        if request.target.contains("last=") {
            reply(400, &[], b"")
        } else {
            reply_with_tags(&["1".to_owned()])
        }
    })
    .await;
    assert_eq!(list_tags(&strict.reference(), &options()).await.unwrap(), ["1"]);
}
