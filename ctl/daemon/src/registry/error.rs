//! Error responses, with the codes of the OCI distribution specification.

use super::body::{Headers, Reply, full, reply};
use crate::distribution::catalog::ChangeError;
use http::StatusCode;
use manager_core::{images::access::AccessDenied, state::records::catalog_change::CatalogError};
use proto::{content_digest::InvalidDigest, error_chain::full_chain};
use serde::Serialize;
use tonic::Status;
use tracing::warn;
use worker_images::{FsError, ReplicaError};

/// The `code` of an error. The specification has none for server errors; the last two are those of Docker's registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(super) enum Code {
    BlobUnknown,
    BlobUploadInvalid,
    BlobUploadUnknown,
    DigestInvalid,
    ManifestBlobUnknown,
    ManifestInvalid,
    ManifestUnknown,
    NameInvalid,
    NameUnknown,
    SizeInvalid,
    Unauthorized,
    Denied,
    Unsupported,
    #[serde(rename = "TOOMANYREQUESTS")]
    TooManyRequests,
    Unavailable,
    Unknown,
}

impl Code {
    fn default_status(self) -> StatusCode {
        match self {
            Self::BlobUnknown | Self::BlobUploadUnknown | Self::ManifestUnknown | Self::NameUnknown => {
                StatusCode::NOT_FOUND
            }
            Self::BlobUploadInvalid
            | Self::DigestInvalid
            | Self::ManifestBlobUnknown
            | Self::ManifestInvalid
            | Self::NameInvalid
            | Self::SizeInvalid
            | Self::Unsupported => StatusCode::BAD_REQUEST,
            Self::Unauthorized => StatusCode::UNAUTHORIZED,
            Self::Denied => StatusCode::FORBIDDEN,
            Self::TooManyRequests => StatusCode::TOO_MANY_REQUESTS,
            Self::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            Self::Unknown => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }
}

/// A failed request.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ApiError {
    pub status: StatusCode,
    pub code: Code,
    pub message: String,
    headers: Headers,
}

impl ApiError {
    /// Creates an error with the default status of its code.
    pub(super) fn new(code: Code, message: impl Into<String>) -> Self {
        Self { status: code.default_status(), code, message: message.into(), headers: Vec::new() }
    }

    pub(super) fn unavailable(message: impl Into<String>) -> Self {
        Self::new(Code::Unavailable, message)
    }

    /// Creates and logs an error of this node's disk.
    pub(super) fn storage(message: String) -> Self {
        warn!(error = message, "registry request failed");
        Self::new(Code::Unknown, message)
    }

    pub(super) fn with_status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    pub(super) fn with_headers(mut self, headers: impl IntoIterator<Item = (&'static str, String)>) -> Self {
        self.headers.extend(headers);
        self
    }

    /// Makes this a 405 for a resource that supports the `allowed` methods.
    pub(super) fn allowing(self, allowed: &str) -> Self {
        self.with_status(StatusCode::METHOD_NOT_ALLOWED).with_headers([("allow", allowed.to_owned())])
    }

    pub(super) fn into_reply(mut self) -> Reply {
        self.headers.push(("content-type", "application/json".to_owned()));
        if self.code == Code::Unauthorized {
            self.headers.push(("www-authenticate", "Basic realm=\"shoal\"".to_owned()));
        }
        let body = serde_json::json!({ "errors": [{ "code": self.code, "message": self.message }] });
        reply(self.status, self.headers, full(body.to_string()))
    }
}

impl From<InvalidDigest> for ApiError {
    fn from(error: InvalidDigest) -> Self {
        Self::new(Code::DigestInvalid, error.to_string())
    }
}

impl From<AccessDenied> for ApiError {
    fn from(error: AccessDenied) -> Self {
        Self::new(Code::Denied, error.to_string())
    }
}

impl From<Status> for ApiError {
    fn from(status: Status) -> Self {
        let code = match status.code() {
            tonic::Code::Unauthenticated => Code::Unauthorized,
            tonic::Code::PermissionDenied => Code::Denied,
            _ => Code::Unavailable,
        };
        Self::new(code, status.message())
    }
}

impl From<CatalogError> for ApiError {
    fn from(error: CatalogError) -> Self {
        let with = |code| Self::new(code, error.to_string());
        match error {
            CatalogError::UnknownRepository { .. } => with(Code::NameUnknown),
            CatalogError::UnknownManifest { .. } => with(Code::ManifestUnknown),
            CatalogError::UnknownBlob { .. } => with(Code::BlobUnknown),
            CatalogError::MissingContent { .. } => with(Code::ManifestBlobUnknown),
            // The specification's status for a deletion that is not permitted.
            CatalogError::BlobInUse { .. } => with(Code::Denied).allowing("GET, HEAD"),
            CatalogError::ImageInUse { .. } => with(Code::Denied).allowing("GET, HEAD, PUT"),
            CatalogError::Full { .. } => with(Code::Denied),
        }
    }
}

impl From<ChangeError> for ApiError {
    fn from(error: ChangeError) -> Self {
        match error {
            ChangeError::Rejected(error) => error.into(),
            ChangeError::Rpc(status) => status.into(),
        }
    }
}

impl From<FsError> for ApiError {
    fn from(error: FsError) -> Self {
        let failure = Self::storage(full_chain(&error));
        match error {
            FsError::DiskFull { .. } | FsError::Kept { .. } => {
                failure.with_status(StatusCode::INSUFFICIENT_STORAGE)
            }
            FsError::Io { .. } => failure,
        }
    }
}

impl From<ReplicaError> for ApiError {
    fn from(error: ReplicaError) -> Self {
        match error {
            ReplicaError::Digest { .. } => Self::new(Code::DigestInvalid, error.to_string()),
            ReplicaError::Fs(error) => error.into(),
        }
    }
}

impl From<tokio::task::JoinError> for ApiError {
    fn from(_: tokio::task::JoinError) -> Self {
        Self::unavailable("the daemon is stopping: try again, or use another manager")
    }
}
