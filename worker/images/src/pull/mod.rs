//! Pulling images from registries, and pushing them there.

mod backoff;
pub mod certs_dir;
mod download;
mod endpoint;
mod fault;
pub(crate) mod flight;
mod http_client;
pub mod lookup;
mod peer_download;
mod ping;
pub mod progress;
pub mod push;
mod registry;
mod registry_auth;
pub mod request_error;
mod response;
pub mod tags;
mod tls;
mod transfer;
mod upload;

use std::path::PathBuf;
use std::{fmt, io};

use proto::http_proxy::ProxyConfig;

use self::request_error::RequestError;
use crate::cluster::{CatalogEntry, ClusterError, ClusterHandle};
use crate::disk::fs::FsError;
use crate::disk::layers::LayerError;
use crate::rules::config::ConfigError;
use crate::rules::digest::{Digest, DigestMismatch, ImageId};
use crate::rules::document::{ContentKind, DocumentError};
use crate::rules::mirror::Mirror;
use crate::rules::platform::{Platform, PlatformError};
use crate::rules::reference::{Reference, ReferenceError};
use crate::rules::retry::RetryPolicy;
use crate::store::StoreError;

/// Settings for requests to registries.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PullOptions {
    /// Registries that may use an unverified certificate or plain HTTP, as `HOST[:PORT]` or a CIDR. Loopback needs no entry.
    pub insecure: Vec<String>,
    /// Mirrors to try before the registry, in this order.
    pub mirrors: Vec<Mirror>,
    /// Credentials for the registry; `None` for anonymous access.
    pub auth: Option<BasicAuth>,
    /// The expected kind of content. Any other is rejected.
    pub kind: ContentKind,
    /// Directories that have a subdirectory of certificates for each host. Defaults to Shoal's and Docker's `certs.d`.
    pub certs_dirs: Vec<PathBuf>,
    /// Defaults to the proxies of this process.
    pub proxies: ProxyConfig,
    /// Retries of pulls and pushes. Lookups and logins retry for 2 s at most.
    pub retry: RetryPolicy,
    /// The cluster through which blobs are fetched. Required for names in `shoal.internal`.
    pub cluster: Option<ClusterHandle>,
    /// The image's entry in the cluster's catalog, if the caller has found one. No registry is contacted then.
    pub catalog_entry: Option<CatalogEntry>,
    /// The variant to select from an index. Defaults to this node's.
    pub platform: Option<Platform>,
    /// The names that the pulled image gets.
    pub names: PullNames,
}

/// The names that a pull sets in the store.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum PullNames {
    /// The requested name, and the digest that it resolved to.
    #[default]
    Requested,
    /// Only the digest of the selected manifest, so that neither a tag nor the digest of an index changes its meaning.
    Manifest,
    /// No name.
    None,
}

impl Default for PullOptions {
    fn default() -> Self {
        Self {
            insecure: Vec::new(),
            mirrors: Vec::new(),
            auth: None,
            kind: ContentKind::default(),
            certs_dirs: certs_dir::DEFAULT_DIRS.map(PathBuf::from).into(),
            proxies: ProxyConfig::of_process().clone(),
            retry: RetryPolicy::default(),
            cluster: None,
            catalog_entry: None,
            platform: None,
            names: PullNames::default(),
        }
    }
}

impl PullOptions {
    /// Returns these settings with the short retry budget of a lookup.
    pub(crate) fn for_lookup(&self) -> Self {
        Self { retry: self.retry.for_lookup(), ..self.clone() }
    }
}

/// Holds a user name and password or token for a registry.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct BasicAuth {
    /// The user name; `<token>` if the password is an identity token, as docker has it.
    pub username: String,
    /// The password or token; never shown.
    pub password: String,
}

impl BasicAuth {
    /// Whether registries take it only in exchange for another token.
    pub(crate) fn is_identity_token(&self) -> bool {
        self.username == "<token>"
    }
}

impl fmt::Debug for BasicAuth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BasicAuth").field("username", &self.username).finish_non_exhaustive()
    }
}

/// Says why an image was not pulled, or not pushed.
#[derive(Debug, thiserror::Error)]
pub enum PullError {
    /// The registry does not have it.
    #[error("{reference} not found in registry {registry}: {reason}")]
    NotFound {
        /// What was asked for.
        reference: Box<Reference>,
        /// Who was asked.
        registry: String,
        /// The registry's answer.
        reason: String,
    },
    /// The registry wants other credentials.
    #[error("registry {registry} denied access to {reference}: check that it exists, and log in ({reason})")]
    Denied {
        /// What was asked for.
        reference: Box<Reference>,
        /// Who was asked.
        registry: String,
        /// The registry's answer.
        reason: String,
    },
    /// Not the name of a registry.
    #[error("invalid registry `{registry}`: expected HOST[:PORT]")]
    Name {
        /// What was given.
        registry: String,
        /// What is wrong with it.
        #[source]
        source: ReferenceError,
    },
    /// The registry wants fewer requests.
    #[error("pull rate limit of registry {registry} exceeded: log in, or try again later ({reason})")]
    RateLimited {
        /// Who was asked.
        registry: String,
        /// The registry's answer.
        reason: String,
    },
    /// No connection, or it broke.
    #[error("cannot reach registry {registry} over {scheme}: {}", .source.remedy())]
    Unreachable {
        /// Who was asked.
        registry: String,
        /// `http` or `https`.
        scheme: &'static str,
        /// What went wrong.
        #[source]
        source: Box<RequestError>,
    },
    /// The registry's answer makes no sense.
    #[error("cannot pull {reference} from registry {registry}")]
    Registry {
        /// What was asked for.
        reference: Box<Reference>,
        /// Who was asked.
        registry: String,
        /// What went wrong.
        #[source]
        source: Box<RequestError>,
    },
    /// The registry takes nothing, or something else.
    #[error("cannot push {reference} to registry {registry}")]
    NotTaken {
        /// What was sent.
        reference: Box<Reference>,
        /// Who was asked.
        registry: String,
        /// What went wrong.
        #[source]
        source: Box<RequestError>,
    },
    /// A part of the image cannot be read here.
    #[error("cannot read `{path}` in the image store", path = path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// This node's certificates for the registry cannot be used.
    #[error("cannot set up TLS for registry {registry}")]
    Tls {
        /// The registry, as `HOST[:PORT]`.
        registry: String,
        /// The cause.
        #[source]
        source: Box<RequestError>,
    },
    /// A blob ended early.
    #[error("registry {registry} sent only {received} of {expected} bytes of blob {blob}: try again")]
    Truncated {
        /// Who was asked.
        registry: String,
        /// The blob.
        blob: Digest,
        /// What the manifest says, in bytes.
        expected: u64,
        /// What came, in bytes.
        received: u64,
    },
    /// A blob did not end.
    #[error("registry {registry} sent more than the expected {expected} bytes of blob {blob}")]
    TooLong {
        /// Who was asked.
        registry: String,
        /// The blob.
        blob: Digest,
        /// What the manifest says, in bytes.
        expected: u64,
    },
    /// Something else came than was asked for.
    #[error("content from registry {registry} failed verification")]
    Digest {
        /// Who was asked.
        registry: String,
        /// What differs.
        #[source]
        source: DigestMismatch,
    },
    /// The manifest cannot be used.
    #[error("cannot use {reference}")]
    Document {
        /// What was asked for.
        reference: Box<Reference>,
        /// What is wrong.
        #[source]
        source: DocumentError,
    },
    /// The config cannot be used.
    #[error("cannot use {reference}")]
    Config {
        /// What was asked for.
        reference: Box<Reference>,
        /// What is wrong.
        #[source]
        source: ConfigError,
    },
    /// What came is no list of tags.
    #[error("cannot list the tags of {image} in registry {registry}")]
    Tags {
        /// The image's name.
        image: String,
        /// Who was asked.
        registry: String,
        /// What is wrong with the answer.
        #[source]
        source: serde_json::Error,
    },
    /// The newest may be among the others.
    #[error(
        "registry {registry} has more than {count} tags of {image}, too many to search for the newest: specify a tag instead"
    )]
    TooManyTags {
        /// The image's name.
        image: String,
        /// Who was asked.
        registry: String,
        /// How many were read.
        count: usize,
    },
    /// The image was removed while it was being pulled.
    #[error("image {id} was removed right after it was pulled: pull it again")]
    Vanished {
        /// The image.
        id: ImageId,
    },
    /// The cluster's catalog does not have it.
    #[error(
        "{reference} not found in the cluster: list its images with `shoal image ls --cluster` on a manager"
    )]
    NotInCluster {
        /// The image.
        reference: Box<Reference>,
    },
    /// The cluster cannot supply it.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The image does not run here.
    #[error(transparent)]
    Platform(#[from] PlatformError),
    /// A layer cannot be unpacked.
    #[error(transparent)]
    Layer(#[from] LayerError),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl From<FsError> for PullError {
    fn from(error: FsError) -> Self {
        Self::Store(error.into())
    }
}
