//! Registries with their own certificates. They are reached through a proxy, so that their name is not a loopback address.

use std::fs;
use std::sync::Arc;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    date_time_ymd,
};
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::PrivateKeyDer;
use rustls::server::WebPkiClientVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{RootCertStore, ServerConfig, SupportedProtocolVersion};

use super::requests::{pull, push};
use super::scripted::Server;
use crate::{PullOptions, log_in, look_up};

const HOST: &str = "registry.test";
const REGISTRY: &str = "registry.test:5000";

struct Identity {
    params: CertificateParams,
    certificate: rcgen::Certificate,
    key: KeyPair,
}

impl Identity {
    /// Makes a self-signed certificate with `CA:TRUE`, as `openssl req -x509` does.
    fn self_signed(name: &str, change: impl FnOnce(&mut CertificateParams)) -> Self {
        let (mut params, key) = (params(name), KeyPair::generate().unwrap());
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        change(&mut params);
        Self { certificate: params.self_signed(&key).unwrap(), params, key }
    }

    fn issue(&self, name: &str) -> Self {
        let (params, key) = (params(name), KeyPair::generate().unwrap());
        let certificate = params.signed_by(&key, &Issuer::from_params(&self.params, &self.key)).unwrap();
        Self { params, certificate, key }
    }

    fn pem(&self) -> String {
        self.certificate.pem()
    }

    async fn serve(&self) -> Server {
        self.serve_with(rustls::ALL_VERSIONS, None).await
    }

    async fn serve_with(
        &self,
        versions: &[&'static SupportedProtocolVersion],
        client_ca: Option<&Self>,
    ) -> Server {
        let provider = proto::tls::provider();
        let verifier = client_ca.map_or_else(WebPkiClientVerifier::no_client_auth, |ca| {
            let mut roots = RootCertStore::empty();
            roots.add(ca.certificate.der().clone()).unwrap();
            WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone()).build().unwrap()
        });
        let key = any_supported_type(&PrivateKeyDer::Pkcs8(self.key.serialize_der().into())).unwrap();
        let certified = CertifiedKey::new(vec![self.certificate.der().clone()], key);
        let config = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(versions)
            .unwrap()
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(certified)));
        Server::start_tls(config).await
    }
}

fn params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::new([name.to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

/// Runs every kind of operation with `files` in the registry's directory of the second `certs.d`.
async fn access(server: &Server, files: &[(&str, String)]) -> Result<(), String> {
    let root = tempfile::tempdir().unwrap();
    let certs_dirs = vec![root.path().join("shoal"), root.path().join("docker")];
    let dir = certs_dirs[1].join(REGISTRY);
    fs::create_dir_all(&dir).unwrap();
    files.iter().for_each(|(name, content)| fs::write(dir.join(name), content).unwrap());
    let options = PullOptions { certs_dirs, ..server.as_proxy() };
    let reference = format!("{REGISTRY}/app:1").parse().unwrap();
    pull(&reference, &options).await?;
    push(&reference, &options).await.unwrap();
    look_up(&reference, &options).await.unwrap();
    log_in(REGISTRY, &options).await.unwrap();
    Ok(())
}

async fn assert_fails(server: &Server, files: &[(&str, String)], expected: &str) {
    let error = access(server, files).await.unwrap_err();
    assert!(error.contains(expected) && !error.contains("--insecure-registry"), "{expected}: {error}");
}

#[tokio::test]
async fn a_private_ca_or_a_self_signed_certificate_is_trusted_through_certs_d() {
    let (ca, self_signed) = (Identity::self_signed("ca.test", |_| {}), Identity::self_signed(HOST, |_| {}));
    for (server, trusted) in [(ca.issue(HOST).serve().await, &ca), (self_signed.serve().await, &self_signed)]
    {
        assert_fails(&server, &[], "/etc/shoal/certs.d/registry.test:5000/ca.crt").await;
        let other = Identity::self_signed(HOST, |_| {});
        assert_fails(&server, &[("ca.crt", other.pem())], "is not trusted").await;
        access(&server, &[("any.crt", other.pem() + &trusted.pem())]).await.unwrap();
    }
}

#[tokio::test]
async fn a_trusted_self_signed_certificate_is_still_verified() {
    let impostor = || Identity { key: KeyPair::generate().unwrap(), ..Identity::self_signed(HOST, |_| {}) };
    for identity in [
        Identity::self_signed("other.test", |_| {}),
        Identity::self_signed(HOST, |params| params.not_after = date_time_ymd(2001, 1, 1)),
        Identity::self_signed(HOST, |params| params.not_before = date_time_ymd(3001, 1, 1)),
        Identity::self_signed(HOST, |params| {
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth]
        }),
        impostor(),
    ] {
        for version in rustls::ALL_VERSIONS {
            let server = identity.serve_with(&[*version], None).await;
            assert_fails(&server, &[("ca.crt", identity.pem())], "invalid peer certificate").await;
            assert!(server.seen("GET").is_empty());
        }
    }
}

#[tokio::test]
async fn the_client_certificate_of_the_servers_ca_is_sent() {
    let ca = Identity::self_signed("ca.test", |_| {});
    let (client, foreign) = (ca.issue("client.test"), Identity::self_signed("foreign.test", |_| {}));
    let files = [
        ("ca.crt", ca.pem()),
        ("a.cert", foreign.pem()),
        ("a.key", foreign.key.serialize_pem()),
        ("client.cert", client.pem()),
        ("client.key", client.key.serialize_pem()),
    ];
    for version in rustls::ALL_VERSIONS {
        let server = ca.issue(HOST).serve_with(&[*version], Some(&ca)).await;
        assert_fails(&server, &files[..1], "requires a valid client certificate").await;
        assert_fails(&server, &files[..3], "requires a valid client certificate").await;
        assert_fails(&server, &files[..2], "a.key` is missing").await;
        assert_fails(
            &server,
            &[files[1].clone(), ("a.key", client.key.serialize_pem())],
            "does not contain the key",
        )
        .await;
        access(&server, &files).await.unwrap();
    }
}

#[tokio::test]
async fn insecure_and_loopback_registries_can_use_any_certificate_or_none() {
    let tls = Identity::self_signed("other.test", |_| {}).serve().await;
    let (plain, remote) = (Server::start(|_| None).await, format!("{REGISTRY}/app:1").parse().unwrap());
    for server in [&tls, &plain] {
        let options = PullOptions { insecure: vec![REGISTRY.to_owned()], ..server.as_proxy() };
        for reference in [&remote, &server.reference()] {
            pull(reference, &options).await.unwrap();
            push(reference, &options).await.unwrap();
        }
    }
    let error = pull(&remote, &plain.as_proxy()).await.unwrap_err();
    assert!(error.contains("--insecure-registry registry.test:5000"), "{error}");
}

#[tokio::test]
async fn a_mirror_has_its_own_directory_in_certs_d() {
    let (identity, root) = (Identity::self_signed("mirror.test", |_| {}), tempfile::tempdir().unwrap());
    let (mirror, registry) = (identity.serve().await, Server::start(|_| None).await);
    fs::create_dir(root.path().join("mirror.test")).unwrap();
    fs::write(root.path().join("mirror.test/ca.crt"), identity.certificate.der()).unwrap();
    let mirrors = vec![format!("{}=https://mirror.test", registry.address).parse().unwrap()];
    let options = PullOptions { mirrors, certs_dirs: vec![root.path().to_owned()], ..mirror.as_proxy() };
    pull(&registry.reference(), &options).await.unwrap();
    assert!(registry.seen("").is_empty());
}
