//! The interface through which a pull reaches the cluster's catalog and other nodes. The daemon implements it.

use std::cmp::Ordering;
use std::fmt;
use std::fs::File;
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use proto::content_digest::ContentDigest;
use tokio::sync::OwnedMutexGuard;

use crate::pull::BasicAuth;
use crate::rules::digest::{Digest, ImageId};
use crate::rules::reference::Reference;

/// The manifest that a name has in the cluster's catalog.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CatalogEntry {
    /// The manifest or index.
    pub digest: Digest,
    /// Its size in bytes.
    pub size: u64,
}

/// A failure to get an image from the cluster.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ClusterError {
    /// The leader cannot be reached. A retry may succeed.
    #[error("the managers are unavailable: {0}")]
    Unavailable(String),
    /// Any other failure, with its cause and remedy.
    #[error("{0}")]
    Failed(String),
}

/// The image that a blob belongs to.
#[derive(Debug, Clone)]
pub struct BlobOrigin {
    /// Its name.
    pub reference: Reference,
    /// Whether it is in the cluster's catalog rather than in an external registry.
    pub in_catalog: bool,
    /// The credentials for the external registry.
    pub auth: Option<BasicAuth>,
}

/// The bytes of a blob from another node. They are not verified yet.
pub type PeerStream = BoxStream<'static, Result<Bytes, ClusterError>>;

/// Access to the cluster.
pub trait Cluster: Send + Sync {
    /// Looks up a name in the catalog.
    fn find<'a>(
        &'a self,
        reference: &'a Reference,
    ) -> BoxFuture<'a, Result<Option<CatalogEntry>, ClusterError>>;

    /// Logs a warning, in the background, if the catalog has another image under a local tag.
    fn compare(&self, tag: &Reference, local: ImageId);

    /// Waits until this node is not otherwise downloading a blob. Also returns the verified file in its replica store, if any.
    fn lock_blob(&self, digest: Digest) -> BoxFuture<'_, (OwnedMutexGuard<()>, Option<PathBuf>)>;

    /// Prepares the download of a blob.
    fn sources(&self, origin: &BlobOrigin, digest: Digest, size: u64) -> Box<dyn Sources>;

    /// Returns a verified manifest or index of an external image from a node that has it.
    fn manifest<'a>(&'a self, _origin: &'a BlobOrigin, _digest: Digest) -> BoxFuture<'a, Option<Vec<u8>>> {
        Box::pin(std::future::ready(None))
    }

    /// Returns a verified archive of a stack's project files. It never enters the image store, where any task could use it.
    fn project_files<'a>(
        &'a self,
        stack: &'a str,
        digest: &'a ContentDigest,
    ) -> BoxFuture<'a, Result<File, ClusterError>>;
}

/// The successive sources of one download.
pub trait Sources: Send {
    /// Gives up the current source, and opens the next one at `offset`.
    ///
    /// `None` means that the caller should use the external registry. Other nodes then receive the blob from the caller
    /// until this object is dropped. For an image in the catalog, running out of sources is an error.
    fn next(&mut self, offset: u64) -> BoxFuture<'_, Result<Option<PeerStream>, ClusterError>>;

    /// Reports that the bytes received so far failed verification. The next source starts at offset 0.
    fn reject(&mut self);

    /// Reports that the blob is in the image store.
    fn complete(self: Box<Self>) -> BoxFuture<'static, ()>;
}

/// A shared [`Cluster`]. All handles compare as equal, because a process has one cluster.
#[derive(Clone)]
pub struct ClusterHandle(pub Arc<dyn Cluster>);

impl Deref for ClusterHandle {
    type Target = dyn Cluster;

    fn deref(&self) -> &Self::Target {
        &*self.0
    }
}

impl fmt::Debug for ClusterHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterHandle")
    }
}

impl PartialEq for ClusterHandle {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for ClusterHandle {}

impl PartialOrd for ClusterHandle {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for ClusterHandle {
    fn cmp(&self, _: &Self) -> Ordering {
        Ordering::Equal
    }
}
