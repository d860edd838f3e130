//! Failures of one HTTP request: their cause, the remedy, and whether a retry can help.

use std::error::Error;
use std::time::Duration;
use std::{io, iter};

use proto::image_reference::CLUSTER_REGISTRY;
use rustls::{AlertDescription, CertificateError};

use super::certs_dir::{CertsDirError, DEFAULT_DIRS};
use crate::rules::retry::is_transient_status;

/// Reports why a request to a registry, its token server or its storage failed. URLs have no query, which can hold secrets.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// The server returned an error status.
    #[error("{url} returned status {status}{}{message}", if .message.is_empty() { "" } else { ": " })]
    Status {
        /// The URL that responded.
        url: String,
        /// The HTTP status.
        status: u16,
        /// The registry's error code, such as `MANIFEST_UNKNOWN`; empty if it sent none.
        code: String,
        /// The server's explanation; can be empty.
        message: String,
        /// The delay that the server asked for.
        retry_after: Option<Duration>,
    },
    /// No response arrived, or it broke off.
    #[error("connection to {host} failed")]
    Connection {
        /// The server, as `HOST[:PORT]`.
        host: String,
        /// `http` or `https`.
        scheme: &'static str,
        /// The kind of failure.
        kind: ConnectionFailure,
        /// Whether a retry can help.
        is_transient: bool,
        /// The cause.
        #[source]
        source: Box<dyn Error + Send + Sync>,
    },
    /// A file in `certs.d` cannot be used.
    #[error(transparent)]
    Certificates(#[from] CertsDirError),
    /// The host is the name of the cluster's own registry, which must not be looked up in DNS.
    #[error(
        "{CLUSTER_REGISTRY} is the cluster's own registry and has no network address, login or plugins: name images \
         {CLUSTER_REGISTRY}/NAME, or use a manager's --registry-addr"
    )]
    ClusterRegistry,
    /// The response violates the protocol, or the request cannot be built.
    #[error("{0}")]
    Invalid(String),
}

/// Classifies a failed connection by its remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConnectionFailure {
    /// The name does not resolve, or the connection was refused or timed out.
    Unreachable,
    /// The proxy with this `HOST[:PORT]` is unreachable or does not connect to the server.
    Proxy(String),
    /// The connection was closed, or the server stopped sending.
    Interrupted,
    /// The server does not speak TLS.
    NotTls,
    /// No trusted CA has issued the server's certificate.
    UnknownIssuer,
    /// The server's certificate is expired, is for another name, or is otherwise invalid.
    InvalidCertificate,
    /// The server requires a client certificate, or rejects the one that was sent.
    ClientCertificate,
    /// The TLS handshake failed for another reason.
    Handshake,
}

impl RequestError {
    /// Reports whether a later attempt can succeed without a change by the user.
    pub(crate) fn is_transient(&self) -> bool {
        match self {
            Self::Status { status, code, .. } => is_transient_status(*status) || code == "TOOMANYREQUESTS",
            Self::Connection { is_transient, .. } => *is_transient,
            Self::Certificates(_) | Self::ClusterRegistry | Self::Invalid(_) => false,
        }
    }

    pub(crate) fn retry_after(&self) -> Option<Duration> {
        if let Self::Status { retry_after, .. } = self { *retry_after } else { None }
    }

    pub(crate) fn status(&self) -> Option<u16> {
        if let Self::Status { status, .. } = self { Some(*status) } else { None }
    }

    pub(crate) fn connection_failure(&self) -> Option<&ConnectionFailure> {
        if let Self::Connection { kind, .. } = self { Some(kind) } else { None }
    }

    /// Returns the next step for the user.
    pub(crate) fn remedy(&self) -> String {
        let Self::Connection { host, kind, .. } = self else { return "try again".to_owned() };
        let dir = format!("{}/{host}", DEFAULT_DIRS[0]);
        match kind {
            ConnectionFailure::Unreachable => "check the image name and this node's connectivity".to_owned(),
            ConnectionFailure::Proxy(proxy) => {
                format!("check the image name and the proxy {proxy}, or add {host} to NO_PROXY")
            }
            ConnectionFailure::Interrupted => {
                "check the registry and this node's connectivity, and try again".to_owned()
            }
            ConnectionFailure::NotTls => {
                format!("for a registry without TLS, start the daemon with --insecure-registry {host}")
            }
            ConnectionFailure::UnknownIssuer => format!(
                "the certificate of {host} is not trusted: save its CA certificate as {dir}/ca.crt, or for a public CA \
                 install the package ca-certificates"
            ),
            ConnectionFailure::InvalidCertificate => format!(
                "the certificate of {host} is invalid: check this node's clock, or issue a new certificate that has the \
                 host as a subject alternative name"
            ),
            ConnectionFailure::ClientCertificate => format!(
                "{host} requires a valid client certificate: save it as {dir}/client.cert, and its key as client.key"
            ),
            ConnectionFailure::Handshake => {
                format!("check that {host} supports TLS 1.2 with ECDHE and an AEAD cipher, or TLS 1.3")
            }
        }
    }
}

impl ConnectionFailure {
    /// Classifies an error of the HTTP client. `proxy` is the one that the request went through.
    pub(crate) fn of(error: &reqwest::Error, proxy: Option<&str>) -> Self {
        if let Some(tls) = causes(error).find_map(|cause| cause.downcast_ref::<rustls::Error>()) {
            return Self::of_tls(tls, error.is_connect());
        }
        let was_closed = causes(error).filter_map(|cause| cause.downcast_ref::<io::Error>()).any(|cause| {
            use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
            matches!(cause.kind(), BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof)
        });
        match proxy {
            _ if was_closed || !error.is_connect() => Self::Interrupted,
            Some(proxy) => Self::Proxy(proxy.to_owned()),
            None => Self::Unreachable,
        }
    }

    fn of_tls(error: &rustls::Error, is_handshake: bool) -> Self {
        match error {
            rustls::Error::InvalidCertificate(
                CertificateError::UnknownIssuer | CertificateError::BadSignature,
            ) => Self::UnknownIssuer,
            rustls::Error::InvalidCertificate(_) => Self::InvalidCertificate,
            rustls::Error::AlertReceived(
                AlertDescription::AccessDenied
                | AlertDescription::BadCertificate
                | AlertDescription::CertificateExpired
                | AlertDescription::CertificateRequired
                | AlertDescription::CertificateRevoked
                | AlertDescription::CertificateUnknown
                | AlertDescription::UnknownCA
                | AlertDescription::UnsupportedCertificate,
            ) => Self::ClientCertificate,
            _ if !is_handshake => Self::Interrupted,
            rustls::Error::InvalidMessage(_) => Self::NotTls,
            _ => Self::Handshake,
        }
    }

    /// Reports whether the server has responded in TLS.
    pub(crate) fn proves_tls(&self) -> bool {
        matches!(
            self,
            Self::UnknownIssuer | Self::InvalidCertificate | Self::ClientCertificate | Self::Handshake
        )
    }

    /// Reports whether a retry can help. A registry that has never responded is more often misspelled than restarting.
    pub(crate) fn is_transient(&self, has_responded: bool) -> bool {
        match self {
            Self::Unreachable | Self::Proxy(_) => has_responded,
            Self::Interrupted => true,
            Self::NotTls
            | Self::UnknownIssuer
            | Self::InvalidCertificate
            | Self::ClientCertificate
            | Self::Handshake => false,
        }
    }
}

/// Iterates over an error and its causes, including those that an `io::Error` wraps and its `source` skips.
pub(crate) fn causes<'a>(
    error: &'a (dyn Error + 'static),
) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    iter::successors(Some(error), |&error| {
        match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
            Some(inner) => Some(inner as &(dyn Error + 'static)),
            None => error.source(),
        }
    })
}
