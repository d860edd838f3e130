//! This node's part in image distribution: it downloads blobs from other nodes, serves its own, and stores replicas.
//!
//! The leader assigns every source and authorizes every request, so a node's certificate alone fetches nothing.

pub(crate) mod backups;
mod builds;
pub(crate) mod catalog;
mod project_files;
mod replicate;
pub(crate) mod server;
mod sources;

use crate::{config::DaemonConfig, managers::Managers};
use futures::{FutureExt, future::BoxFuture};
use pki::Credentials;
use proto::{
    content_digest::ContentDigest,
    error_chain::full_chain,
    wire::{FindImageRequest, FindImageResponse, distribution_client::DistributionClient},
};
use sources::{PeerSources, Unreachable};
use std::{
    collections::BTreeMap,
    error::Error,
    fs::File,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{
    sync::{OnceCell, OwnedMutexGuard},
    time::{Instant, timeout},
};
use tonic::{Code, Response, Status, transport::Channel};
use tracing::warn;
use worker_images::{
    BlobOrigin, CatalogEntry, Cluster, ClusterError, ClusterHandle, Digest, ImageId, ImageStore, Reference,
    ReplicaStore, Sources,
};

/// The timeout of a short RPC to the leader. It covers an election.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// The minimum interval between comparisons of one local tag with the catalog.
const COMPARE_INTERVAL: Duration = Duration::from_secs(2);

/// The node's side of image distribution. Clones share it.
#[derive(Clone)]
pub(crate) struct Distribution(Arc<Shared>);

struct Shared {
    image_dir: PathBuf,
    replica_dir: PathBuf,
    images: OnceCell<ImageStore>,
    replicas: OnceCell<ReplicaStore>,
    state: Mutex<Volatile>,
}

#[derive(Default)]
struct Volatile {
    /// `None` while the node is in no cluster.
    link: Option<Link>,
    /// One lock for each blob that is being downloaded.
    downloads: BTreeMap<ContentDigest, Arc<tokio::sync::Mutex<()>>>,
    compared: BTreeMap<Reference, Instant>,
    unreachable: Unreachable,
}

#[derive(Clone)]
struct Link {
    managers: Managers,
    credentials: Credentials,
}

impl Distribution {
    pub(crate) fn new(config: &DaemonConfig) -> Self {
        Self(Arc::new(Shared {
            image_dir: config.image_dir.clone(),
            replica_dir: config.replica_dir(),
            images: OnceCell::new(),
            replicas: OnceCell::new(),
            state: Mutex::default(),
        }))
    }

    /// Starts to use a cluster.
    pub(crate) fn connect(&self, managers: Managers, credentials: Credentials) {
        self.state().link = Some(Link { managers, credentials });
    }

    /// Stops using the cluster. Requests on connections that are still open fail from now on.
    pub(crate) fn disconnect(&self) {
        self.state().link = None;
    }

    /// Returns this object as the image store uses it.
    pub(crate) fn handle(&self) -> ClusterHandle {
        ClusterHandle(Arc::new(self.clone()))
    }

    /// Returns the node's replica store.
    pub(crate) async fn replicas(&self) -> Result<ReplicaStore, Status> {
        let root = self.0.replica_dir.clone();
        self.0.replicas.get_or_try_init(|| blocking(move || ReplicaStore::open(&root))).await.cloned()
    }

    /// Returns the node's image store.
    pub(crate) async fn images(&self) -> Result<&ImageStore, Status> {
        self.0
            .images
            .get_or_try_init(|| ImageStore::open(&self.0.image_dir))
            .await
            .map_err(|error| failed(&error))
    }

    /// Returns the node's credentials, while it is in a cluster.
    pub(crate) fn credentials(&self) -> Result<Credentials, Status> {
        Ok(self.link()?.credentials)
    }

    fn link(&self) -> Result<Link, Status> {
        self.state().link.clone().ok_or_else(|| Status::unavailable("this node is not part of a cluster"))
    }

    /// Returns a client that reaches the leader over the connection of the agent's session.
    fn leader(&self) -> Result<DistributionClient<Channel>, Status> {
        self.leader_channel().map(DistributionClient::new)
    }

    pub(crate) fn leader_channel(&self) -> Result<Channel, Status> {
        let channel = self.link()?.managers.session_channel();
        channel.ok_or_else(|| Status::unavailable("this node has not reached a manager yet"))
    }

    async fn lock(&self, digest: ContentDigest) -> OwnedMutexGuard<()> {
        let lock = {
            let downloads = &mut self.state().downloads;
            downloads.retain(|_, lock| Arc::strong_count(lock) > 1);
            downloads.entry(digest).or_default().clone()
        };
        lock.lock_owned().await
    }

    /// Returns the file of a blob in the replica store, if it is there and matches its digest.
    async fn intact_replica(&self, digest: ContentDigest) -> Option<PathBuf> {
        let replicas = self.replicas().await.ok()?;
        let path = Some(replicas.path(&digest)).filter(|path| path.is_file())?;
        let is_intact = blocking(move || replicas.verify(&digest)).await.ok()?;
        if !is_intact {
            warn!(path = %path.display(), "deleted a corrupt replica; fetching the blob from another node");
        }
        is_intact.then_some(path)
    }

    async fn find_image(&self, reference: &Reference) -> Result<FindImageResponse, Status> {
        let request = FindImageRequest { reference: reference.to_string(), ..Default::default() };
        let mut leader = self.leader()?;
        ask(leader.find_image(request)).await
    }

    fn state(&self) -> MutexGuard<'_, Volatile> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Cluster for Distribution {
    fn find<'a>(
        &'a self,
        reference: &'a Reference,
    ) -> BoxFuture<'a, Result<Option<CatalogEntry>, ClusterError>> {
        async move {
            let found = self.find_image(reference).await.map_err(|status| cluster_error(&status))?;
            let Some(manifest) = found.manifest else { return Ok(None) };
            let digest = manifest
                .digest
                .parse()
                .map_err(|error| ClusterError::Failed(format!("cannot run {reference}: {error}")))?;
            Ok(Some(CatalogEntry { digest, size: manifest.size_bytes }))
        }
        .boxed()
    }

    fn compare(&self, tag: &Reference, local: ImageId) {
        {
            let compared = &mut self.state().compared;
            compared.retain(|_, at| at.elapsed() < COMPARE_INTERVAL);
            if compared.contains_key(tag) {
                return;
            }
            compared.insert(tag.clone(), Instant::now());
        }
        let (this, tag) = (self.clone(), tag.clone());
        tokio::spawn(async move {
            if let Ok(FindImageResponse { image_id: cluster, .. }) = this.find_image(&tag).await
                && !cluster.is_empty()
                && cluster != local.to_string()
            {
                warn!(
                    image = %tag.familiar(), %local, %cluster,
                    "the image loaded on this node differs from the cluster's and takes precedence; remove it with `shoal image rm`"
                );
            }
        });
    }

    fn lock_blob(&self, digest: Digest) -> BoxFuture<'_, (OwnedMutexGuard<()>, Option<PathBuf>)> {
        async move {
            let digest = ContentDigest::from(digest);
            let lock = self.lock(digest.clone()).await;
            (lock, self.intact_replica(digest).await)
        }
        .boxed()
    }

    fn project_files<'a>(
        &'a self,
        stack: &'a str,
        digest: &'a ContentDigest,
    ) -> BoxFuture<'a, Result<File, ClusterError>> {
        async move { self.fetch_project_files(stack, digest).await.map_err(|status| cluster_error(&status)) }
            .boxed()
    }

    fn manifest<'a>(&'a self, origin: &'a BlobOrigin, digest: Digest) -> BoxFuture<'a, Option<Vec<u8>>> {
        PeerSources::new(self.clone(), Some(origin), digest.into(), 0).read_manifest(digest).boxed()
    }

    fn sources(&self, origin: &BlobOrigin, digest: Digest, size: u64) -> Box<dyn Sources> {
        Box::new(PeerSources::new(self.clone(), Some(origin), digest.into(), size))
    }
}

/// Awaits a short RPC to the leader.
pub(crate) async fn ask<T>(call: impl Future<Output = Result<Response<T>, Status>>) -> Result<T, Status> {
    let timed_out = |_| Status::unavailable(format!("no response within {LEADER_TIMEOUT:?}"));
    Ok(timeout(LEADER_TIMEOUT, call).await.map_err(timed_out)??.into_inner())
}

fn cluster_error(status: &Status) -> ClusterError {
    let message = status.message().to_owned();
    match status.code() {
        Code::PermissionDenied | Code::InvalidArgument | Code::NotFound | Code::FailedPrecondition => {
            ClusterError::Failed(message)
        }
        _ => ClusterError::Unavailable(message),
    }
}

/// Runs disk I/O on a blocking thread, and converts its error.
pub(crate) async fn blocking<T, E>(work: impl FnOnce() -> Result<T, E> + Send + 'static) -> Result<T, Status>
where
    T: Send + 'static,
    E: Error + Send + 'static,
{
    proto::blocking(work).await.map_err(|error| failed(&error))
}

fn failed(error: &dyn Error) -> Status {
    Status::failed_precondition(full_chain(error))
}
