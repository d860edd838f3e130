//! Certificates, the redirect to HTTPS, and ACME challenges.

use crate::harness::*;
use edge::Limits;
use proto::{
    model::{BasicAuth, Challenge, ChallengeKind, EdgeSite, Route, RouteProtocol},
    wire,
};
use ring::digest::{SHA256, digest};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use std::sync::Arc;
use tokio::io::AsyncWriteExt;

fn leaf(site: &EdgeSite) -> Vec<u8> {
    CertificateDer::from_pem_slice(site.certificate.as_ref().unwrap().chain_pem.as_bytes()).unwrap().to_vec()
}

/// Returns a site that denies every request and waits for its first certificate.
fn challenged(kind: ChallengeKind, task: &Task) -> EdgeSite {
    let challenge =
        Some(Challenge { kind, token: "token".to_owned(), authorization: "token.print".to_owned() });
    let route = Route { basic_auth: Some(BasicAuth::default()), ..secure(HOST, task) };
    EdgeSite { certificate: None, challenge, ..site(vec![route]) }
}

#[tokio::test]
async fn https_is_served_in_both_http_versions_and_http_is_redirected() {
    let task = Task::start();
    let proxy = Proxy::serving(vec![secure(HOST, &task)], &[&task]).await;
    for protocol in ["http/1.1", "h2"] {
        let response =
            Connection::tls(proxy.https, HOST, protocol).await.unwrap().fetch(post("/", text("hello"))).await;
        assert_eq!(
            [response.body().as_str(), header(&response, "seen-x-forwarded-proto")],
            ["hello", "https"]
        );
    }
    let response =
        proxy.fetch(get("/a?b", &[("host", "shop.test:80"), ("x-forwarded-proto", "https")])).await;
    assert_eq!((response.status().as_u16(), header(&response, "location")), (308, "https://shop.test/a?b"));
}

#[tokio::test]
async fn a_connection_serves_only_the_hosts_of_its_certificate() {
    let task = Task::start();
    let sites = ["*.shop.test", "own.shop.test", "blog.test"].map(|host| site(vec![secure(host, &task)]));
    let proxy = Proxy::with(Limits::default(), update(&sites), &[&task]).await;
    assert_eq!(Connection::certificate(proxy.https, "a.shop.test", "h2").await.unwrap(), leaf(&sites[0]));
    assert_eq!(Connection::certificate(proxy.https, "own.shop.test", "h2").await.unwrap(), leaf(&sites[1]));
    assert!(Connection::tls(proxy.https, "other.test", "h2").await.is_err());

    let mut connection = Connection::tls(proxy.https, "a.shop.test", "h2").await.unwrap();
    for (host, status) in [
        ("a.shop.test", 200),
        ("b.shop.test", 200),
        ("own.shop.test", 200),
        ("blog.test", 421),
        ("other.test", 404),
    ] {
        assert_eq!(connection.fetch(get("/", &[("host", host)])).await.status().as_u16(), status, "{host}");
    }
}

#[tokio::test]
async fn a_renewal_keeps_connections_and_an_invalid_certificate_is_not_used() {
    let task = Task::start();
    let mut proxy = Proxy::serving(vec![secure(HOST, &task)], &[&task]).await;
    let mut connection = proxy.connect_http2().await;
    let renewed = site(vec![secure(HOST, &task)]);
    let (expected, mut mismatched) = (leaf(&renewed), site(vec![secure(HOST, &task)]));
    mismatched.certificate.as_mut().unwrap().key_pem = renewed.certificate.clone().unwrap().key_pem;
    for next in [renewed, mismatched] {
        proxy.daemon.configure(update(&[next])).await;
        assert_eq!(Connection::certificate(proxy.https, HOST, "h2").await.unwrap(), expected);
        assert_eq!(connection.fetch(get("/", &[])).await.status(), 200);
    }
}

#[tokio::test]
async fn an_http_challenge_is_served_before_redirects_and_authentication() {
    let task = Task::start();
    let proxy = Proxy::with(Limits::default(), update(&[challenged(ChallengeKind::Http, &task)]), &[]).await;
    assert_eq!(proxy.fetch(get("/.well-known/acme-challenge/token", &[])).await.body(), "token.print");
    assert_eq!(proxy.status(get("/.well-known/acme-challenge/other", &[])).await, 308);
    assert!(Connection::certificate(proxy.https, HOST, "acme-tls/1").await.is_err());
}

#[tokio::test]
async fn a_tls_alpn_challenge_is_shown_only_to_a_validator() {
    let task = Task::start();
    let proxy =
        Proxy::with(Limits::default(), update(&[challenged(ChallengeKind::TlsAlpn, &task)]), &[]).await;
    let certificate = Connection::certificate(proxy.https, HOST, "acme-tls/1").await.unwrap();
    let contains = |part: &[u8]| certificate.windows(part.len()).any(|window| window == part);
    assert!(contains(digest(&SHA256, b"token.print").as_ref()) && contains(HOST.as_bytes()));
    assert_ne!(Connection::certificate(proxy.https, HOST, "h2").await.unwrap(), certificate);
}

#[tokio::test]
async fn a_host_without_a_certificate_serves_its_challenge_over_https_with_a_placeholder() {
    let task = Task::start();
    let off = site(vec![Route { host: "off.test".parse().unwrap(), ..plain("/", &task) }]);
    let proxy =
        Proxy::with(Limits::default(), update(&[challenged(ChallengeKind::Http, &task), off]), &[]).await;
    let response = proxy.connect_http2().await.fetch(get("/.well-known/acme-challenge/token", &[])).await;
    assert_eq!(response.body(), "token.print");
    for name in ["off.test", "127.0.0.1"] {
        assert!(Connection::tls(proxy.https, name, "h2").await.is_err(), "{name}");
    }
}

#[tokio::test]
async fn the_host_selects_the_route_for_a_trusted_proxy_whatever_its_server_name() {
    let task = Task::start();
    let sites = [HOST, "blog.test"].map(|host| site(vec![secure(host, &task)]));
    let options =
        Some(wire::EdgeOptions { trusted_proxies: vec!["127.0.0.0/8".into()], proxy_protocol: false });
    let proxy =
        Proxy::with(Limits::default(), wire::EdgeUpdate { options, ..update(&sites) }, &[&task]).await;
    for name in ["127.0.0.1", "origin.test", "blog.test"] {
        let response =
            Connection::tls(proxy.https, name, "http/1.1").await.unwrap().fetch(get("/", &[])).await;
        assert_eq!(header(&response, "seen-x-forwarded-proto"), "https", "{name}");
    }
}

#[tokio::test]
async fn hsts_is_sent_only_over_https() {
    const HSTS: &str = "strict-transport-security";
    let task = Task::start();
    let route = Route { response_headers: [(HSTS.into(), "max-age=9".into())].into(), ..secure(HOST, &task) };
    let proxy = Proxy::serving(vec![route], &[&task]).await;
    assert_eq!(header(&proxy.connect_http2().await.fetch(get("/", &[])).await, HSTS), "max-age=9");
    assert_eq!(header(&proxy.fetch(get("/", &[])).await, HSTS), "");
}

#[tokio::test]
async fn a_task_with_a_self_signed_certificate_is_reached_over_https() {
    let generated = rcgen::generate_simple_self_signed(vec!["console".to_owned()]).unwrap();
    let key = PrivateKeyDer::Pkcs8(generated.signing_key.serialize_der().into());
    let config = rustls::ServerConfig::builder_with_provider(proto::tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![generated.cert.der().clone()], key);
    let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config.unwrap()));
    let (route, backend) = raw_task(move |socket| {
        let accepting = acceptor.accept(socket);
        async move {
            let mut stream = accepting.await.unwrap();
            read_head(&mut stream).await;
            // The body ends with the connection, without `close_notify`.
            stream.write_all(b"HTTP/1.0 200 OK\r\n\r\nsecure").await.unwrap();
            stream.flush().await.unwrap();
        }
    });
    let proxy =
        Proxy::raw(Limits::default(), Route { protocol: RouteProtocol::Https, ..route }, backend).await;
    assert_eq!(proxy.fetch(get("/", &[])).await.body(), "secure");
}
