//! Asks the leader for the sources of one blob, and reads from one after another.

use super::{Distribution, ask, cluster_error};
use futures::{FutureExt, StreamExt, future::BoxFuture};
use pki::Peer;
use proto::{
    content_digest::ContentDigest,
    model::NodeId,
    wire::{
        AssignSourceRequest, BlobDescriptor, CompleteDownloadRequest, ReadBlobRequest, RegistryLogin,
        SourceAssignment, blobs_client::BlobsClient,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status, Streaming};
use tracing::{info, warn};
use worker_images::{BlobOrigin, ClusterError, Digest, PeerStream, Sources};

/// A source that sends nothing for this long is given up.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(15);
/// After this many failed sources, an external image comes from its registry.
const PEER_ATTEMPTS: usize = 3;
/// The maximum number of sources that one attempt tries for a blob of the catalog.
const SOURCES_MAX: usize = 32;
/// How long a task's pull retries without progress when a blob of the catalog has no source.
const RETRY_BUDGET: Duration = Duration::from_secs(60);
/// The delay between those retries.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The size that registries accept for a manifest.
const MANIFEST_BYTES_MAX: usize = 4 << 20;
/// How long a failed connection to a worker is remembered.
const UNREACHABLE_FOR: Duration = Duration::from_secs(600);

/// The workers to which this node recently failed to connect.
#[derive(Default)]
pub(super) struct Unreachable(BTreeMap<NodeId, Instant>);

impl Unreachable {
    fn current(&mut self) -> Vec<NodeId> {
        self.0.retain(|_, at| at.elapsed() < UNREACHABLE_FOR);
        self.0.keys().copied().collect()
    }
}

/// The state of one download.
pub(super) struct PeerSources {
    distribution: Distribution,
    request: AssignSourceRequest,
    blob: BlobDescriptor,
    /// The open assignment. Dropping it ends the download at the leader.
    assignment: Option<(u64, Streaming<SourceAssignment>)>,
    /// The last source, and the offset at which it started.
    current: Option<(NodeId, u64)>,
    /// Sources that failed since the last retry.
    failed: BTreeSet<NodeId>,
    /// Sources that sent a whole blob with the wrong digest.
    corrupt: BTreeSet<NodeId>,
    /// The highest offset so far, and when it was reached.
    progress: (u64, Instant),
}

impl PeerSources {
    /// Prepares a download for a pull, or without `origin` for the replica store.
    pub(super) fn new(
        distribution: Distribution,
        origin: Option<&BlobOrigin>,
        digest: ContentDigest,
        size: u64,
    ) -> Self {
        let login = origin.and_then(|origin| {
            let (auth, registry) = (origin.auth.clone()?, origin.reference.registry().to_owned());
            Some(RegistryLogin { registry, username: auth.username, password: auth.password })
        });
        let in_catalog = origin.is_none_or(|origin| origin.in_catalog);
        let request = AssignSourceRequest {
            digest: digest.to_string(),
            repository: origin.map(|origin| origin.reference.name()).unwrap_or_default(),
            in_catalog,
            registry_login: login.filter(|_| !in_catalog),
            ..AssignSourceRequest::default()
        };
        Self {
            distribution,
            request,
            blob: BlobDescriptor { digest: digest.to_string(), size_bytes: size },
            assignment: None,
            current: None,
            failed: BTreeSet::new(),
            corrupt: BTreeSet::new(),
            progress: (0, Instant::now()),
        }
    }

    /// Makes this a download for a task that uses a repository of the catalog.
    pub(super) fn in_repository(mut self, repository: String) -> Self {
        self.request.repository = repository;
        self
    }

    /// Reads a manifest or index of an external image. Returns `None` if no node sends it.
    pub(super) async fn read_manifest(mut self, digest: Digest) -> Option<Vec<u8>> {
        while let Ok(Some(mut chunks)) = self.next_source(0).await {
            let mut bytes = Vec::new();
            while bytes.len() <= MANIFEST_BYTES_MAX
                && let Some(Ok(chunk)) = chunks.next().await
            {
                bytes.extend_from_slice(&chunk);
            }
            if Digest::of(&bytes) == digest {
                return Some(bytes);
            }
        }
        None
    }

    async fn next_source(&mut self, offset: u64) -> Result<Option<PeerStream>, ClusterError> {
        self.failed.extend(self.current.take().map(|(node, _)| node));
        if offset > self.progress.0 {
            self.progress = (offset, Instant::now());
        }
        if !self.request.in_catalog {
            return Ok(self.first_source(offset, PEER_ATTEMPTS, true).await.unwrap_or_else(|status| {
                info!(digest = self.blob.digest, error = status.message(), "no tracker; using the registry");
                None
            }));
        }
        // Workers that were unreachable are tried last.
        let mut skips_unreachable = true;
        loop {
            let error = match self.first_source(offset, SOURCES_MAX, skips_unreachable).await {
                Ok(Some(stream)) => return Ok(Some(stream)),
                Ok(None) => ClusterError::Failed(format!(
                    "no reachable node has blob {}: start the nodes that `shoal image ls --cluster` shows, or load or push \
                     the image again",
                    self.blob.digest
                )),
                Err(status) => match cluster_error(&status) {
                    denied @ ClusterError::Failed(_) => return Err(denied),
                    unavailable => unavailable,
                },
            };
            if std::mem::take(&mut skips_unreachable) {
                continue;
            }
            // The leader repeats its own requests to replicate.
            if self.request.repository.is_empty() || self.progress.1.elapsed() > RETRY_BUDGET {
                return Err(error);
            }
            self.assignment = None;
            self.failed.clear();
            sleep(RETRY_DELAY).await;
        }
    }

    /// Returns a stream from the first assigned source that responds, or `None` if there is none or too many have failed.
    async fn first_source(
        &mut self,
        offset: u64,
        failures_max: usize,
        skips_unreachable: bool,
    ) -> Result<Option<PeerStream>, Status> {
        self.assignment = None;
        while self.failed.len() < failures_max {
            let source = self.assign(skips_unreachable).await?;
            let Ok(node) = source.node_id.parse::<NodeId>() else { return Ok(None) };
            match self.open(node, &source.addr, offset).await {
                Ok(stream) => {
                    self.distribution.state().unreachable.0.remove(&node);
                    self.current = Some((node, offset));
                    return Ok(Some(stream));
                }
                Err(status) => {
                    info!(%node, digest = self.blob.digest, error = status.message(), "cannot read blob from node");
                    if status.code() == Code::Unavailable && !source.is_manager {
                        self.distribution.state().unreachable.0.insert(node, Instant::now());
                    }
                    self.failed.insert(node);
                    self.assignment = None;
                }
            }
        }
        Ok(None)
    }

    async fn assign(&mut self, skips_unreachable: bool) -> Result<SourceAssignment, Status> {
        let unreachable =
            if skips_unreachable { self.distribution.state().unreachable.current() } else { Vec::new() };
        let listen_addr = self.distribution.link()?.managers.membership().listen_addr;
        let request = AssignSourceRequest {
            excluded_nodes: self
                .failed
                .iter()
                .chain(&self.corrupt)
                .chain(&unreachable)
                .map(ToString::to_string)
                .collect(),
            // One worker may be down, but two suggest a firewall.
            managers_only: unreachable.len() >= 2,
            port: listen_addr.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).unwrap_or(0),
            ..self.request.clone()
        };
        let mut leader = self.distribution.leader()?;
        let (source, messages) = ask(async {
            let mut messages = leader.assign_source(request).await?.into_inner();
            let source = messages
                .message()
                .await?
                .ok_or_else(|| Status::unavailable("the leader closed the stream"))?;
            Ok(tonic::Response::new((source, messages)))
        })
        .await?;
        self.assignment = Some((source.download_id, messages));
        Ok(source)
    }

    async fn open(&mut self, node: NodeId, addr: &str, offset: u64) -> Result<PeerStream, Status> {
        let credentials = self.distribution.link()?.credentials;
        // Pings queue behind the data on a slow link.
        let channel = pki::patient_channel(addr, Peer::Node(node), &credentials, STALL_TIMEOUT)
            .map_err(|error| Status::unavailable(error.to_string()))?;
        let mut client = BlobsClient::new(channel);
        let request = ReadBlobRequest { blob: Some(self.blob.clone()), offset };
        let stalled = || Status::deadline_exceeded(format!("no data for {STALL_TIMEOUT:?}"));
        let chunks =
            timeout(STALL_TIMEOUT, client.read_blob(request)).await.map_err(|_| stalled())??.into_inner();
        let stream = futures::stream::try_unfold(chunks, move |mut chunks| async move {
            // Empty chunks are no progress.
            let chunk = timeout(STALL_TIMEOUT, chunks.message()).await.unwrap_or_else(|_| Err(stalled()));
            let chunk =
                chunk.map_err(|status| ClusterError::Failed(format!("node {node}: {}", status.message())))?;
            Ok(chunk.filter(|chunk| !chunk.data.is_empty()).map(|chunk| (chunk.data, chunks)))
        });
        Ok(stream.boxed())
    }
}

impl Sources for PeerSources {
    fn next(&mut self, offset: u64) -> BoxFuture<'_, Result<Option<PeerStream>, ClusterError>> {
        self.next_source(offset).boxed()
    }

    fn reject(&mut self) {
        // A source that sent only the rest may not be at fault, and gets another attempt from the start.
        if let Some((node, 0)) = self.current.take() {
            warn!(%node, digest = self.blob.digest, "node sent a corrupt blob; trying another source");
            self.corrupt.insert(node);
        }
    }

    fn complete(self: Box<Self>) -> BoxFuture<'static, ()> {
        if let (Some((download_id, messages)), Ok(mut leader)) = (self.assignment, self.distribution.leader())
        {
            // Only a hint, so the pull does not wait for it.
            tokio::spawn(async move {
                let _ = ask(leader.complete_download(CompleteDownloadRequest { download_id })).await;
                drop(messages);
            });
        }
        std::future::ready(()).boxed()
    }
}
