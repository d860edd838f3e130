//! Connections to authorities outside of the cluster.

use super::{ANSWER_TIME_MAX, tunnel};
use crate::material::{Material, MaterialError, provider, root_store};
use http::{Uri, uri::Authority};
use proto::http_proxy::ProxyConfig;
use rustls::{AlertDescription, ClientConfig, pki_types::ServerName};
use std::{error::Error, io, sync::Arc};
use tokio::{net::TcpStream, time::timeout};
use tokio_rustls::{TlsConnector, client::TlsStream};
use tracing::warn;

/// Where one without a port listens.
const PORT: u16 = 443;

/// Says why an authority can't be spoken to.
#[derive(Debug, thiserror::Error)]
pub enum ConnectionError {
    /// Its address is none.
    #[error("has an invalid URL: expected https://HOST[:PORT]/PATH")]
    Address,
    /// This manager's certificate, or the root, is not usable.
    #[error("cannot be called with this manager's certificate: {0}")]
    Material(#[from] MaterialError),
    /// Nobody is there.
    #[error("is unreachable ({0}): check that it is running and that the managers can connect to it")]
    Unreachable(String),
    /// It shows a certificate that is not trusted.
    #[error(
        "is not trusted ({0}): its TLS certificate must match its hostname and be signed by the root CA \
         that it signs for"
    )]
    Untrusted(String),
    /// It does not trust this manager.
    #[error(
        "rejected this manager's certificate ({0}): configure it to trust the cluster's root certificate, \
         which `shoal swarm ca` prints, and the new one too during a rotation"
    )]
    Unwelcome(String),
    /// It wants to know who asks.
    #[error(
        "requires a client certificate ({0}), and this manager has no valid one: allow requests without \
         one until this manager has recovered"
    )]
    Nameless(String),
}

impl ConnectionError {
    /// What an error means that came while it was spoken to, by whoever showed a certificate or none.
    pub(super) fn of(error: &(dyn Error + 'static), shown: Option<&Material>) -> Self {
        match Self::lost(error) {
            ConnectionError::Unwelcome(words) if shown.is_none() => ConnectionError::Nameless(words),
            lost => lost,
        }
    }

    fn lost(error: &(dyn Error + 'static)) -> Self {
        let mut innermost = error;
        loop {
            if let Some(meaning) = of_tls(innermost) {
                return meaning;
            }
            match innermost.source() {
                Some(source) => innermost = source,
                None => return ConnectionError::Unreachable(innermost.to_string()),
            }
        }
    }
}

/// What an error of TLS means, if it is one.
fn of_tls(error: &(dyn Error + 'static)) -> Option<ConnectionError> {
    let inner = error.downcast_ref::<io::Error>().and_then(|error| error.get_ref());
    let error = match inner {
        Some(inner) => inner.downcast_ref::<rustls::Error>(),
        None => error.downcast_ref(),
    }?;
    let words = error.to_string();
    Some(match error {
        rustls::Error::InvalidCertificate(_) => ConnectionError::Untrusted(words),
        rustls::Error::AlertReceived(
            AlertDescription::BadCertificate
            | AlertDescription::CertificateRequired
            | AlertDescription::CertificateExpired
            | AlertDescription::CertificateUnknown
            | AlertDescription::UnsupportedCertificate
            | AlertDescription::UnknownCA
            | AlertDescription::AccessDenied
            | AlertDescription::DecryptError,
        ) => ConnectionError::Unwelcome(words),
        _ => ConnectionError::Unreachable(words),
    })
}

/// Where an authority is.
pub(super) struct Target {
    uri: Uri,
    host: String,
    port: u16,
}

impl Target {
    pub(super) fn of(url: &str) -> Result<Self, ConnectionError> {
        let uri: Uri = url.parse().map_err(|_| ConnectionError::Address)?;
        let host = uri.host().ok_or(ConnectionError::Address)?;
        // An IPv6 address is in brackets there.
        let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        let port = uri.port_u16().unwrap_or(PORT);
        Ok(Self { uri, host, port })
    }

    pub(super) fn path(&self) -> &str {
        self.uri.path_and_query().map_or("/", |path| path.as_str())
    }

    pub(super) fn authority(&self) -> &str {
        self.uri.authority().map_or("", Authority::as_str)
    }
}

/// Opens a connection on which the authority proves that its root has signed for it.
pub(super) async fn open(
    target: &Target,
    root_pem: &str,
    shown: Option<&Material>,
) -> Result<TlsStream<TcpStream>, ConnectionError> {
    let config = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(MaterialError::Tls)?
        .with_root_certificates(root_store(root_pem)?);
    let config = match shown {
        Some(own) => config.with_client_auth_cert(own.chain()?, own.key()?).map_err(MaterialError::Tls)?,
        None => config.with_no_client_auth(),
    };
    let name = ServerName::try_from(target.host.clone()).map_err(|_| ConnectionError::Address)?;
    let lost = |error: io::Error| ConnectionError::of(&error, shown);
    let connector = TlsConnector::from(Arc::new(config));
    if let Some(proxy) = ProxyConfig::of_process().proxy_for("https", &target.host, target.port) {
        let proxied = async {
            connector.connect(name.clone(), tunnel::connect(proxy, &target.host, target.port).await?).await
        };
        // Swarm ignores proxies here, so a CA is often missing from NO_PROXY, and certificates must not expire over that.
        match timeout(ANSWER_TIME_MAX / 2, proxied).await.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(stream) => return Ok(stream),
            Err(error) => warn!(
                host = target.host,
                %error,
                "cannot reach the external CA through the proxy; connecting directly (add it to NO_PROXY to skip the proxy)"
            ),
        }
    }
    let stream = TcpStream::connect((target.host.as_str(), target.port)).await.map_err(lost)?;
    connector.connect(name, stream).await.map_err(lost)
}
