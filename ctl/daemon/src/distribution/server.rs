//! The `Blobs` service. A manager serves it on its own listener, and a worker opens the cluster port for it.

use super::{Distribution, LEADER_TIMEOUT, ask, blocking, failed, sources::STALL_TIMEOUT};
use bytes::Bytes;
use futures::{StreamExt, stream, stream::BoxStream};
use pki::{Credentials, Identity, PeerInfo};
use proto::{
    content_digest::ContentDigest,
    model::{NodeId, Role},
    wire::{self, blobs_server},
};
use std::{
    collections::BTreeSet,
    fs::File,
    io,
    os::unix::fs::FileExt,
    sync::Arc,
    time::{Duration, SystemTime},
};
use tokio::time::{Instant, sleep};
use tonic::{Code, Request, Response, Status, service::Routes, transport::Server};
use tracing::{debug, warn};
use worker_images::Reference;

/// The size of one message.
const CHUNK_BYTES: u64 = 256 << 10;
/// How often a file that is still being downloaded is checked for new bytes.
const FOLLOW_INTERVAL: Duration = Duration::from_millis(10);
/// The interval and the timeout of pings, which end the connections of nodes that are gone.
const KEEPALIVE: Duration = Duration::from_secs(30);
/// The maximum number of concurrent requests on one connection to a worker.
const STREAMS_MAX: u32 = 32;
/// The delay between attempts to authorize an export.
const EXPORT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// The delay before a worker retries binding its port.
const BIND_RETRY_DELAY: Duration = Duration::from_secs(10);

impl Distribution {
    /// Returns the service. It rejects callers without a node certificate before it reads their request.
    pub(crate) fn routes(&self) -> Routes {
        let only_nodes = |request: Request<()>| peer_of(&request).map(|_| request);
        Routes::new(blobs_server::BlobsServer::with_interceptor(self.clone(), only_nodes))
    }

    /// Serves `routes` on a worker's cluster port. Dropping the future frees the port, but open connections stay.
    pub(crate) async fn serve(addr: &str, credentials: &Credentials, routes: Routes) {
        loop {
            match pki::bind(addr).await {
                Ok(listener) => {
                    let mut server = Server::builder()
                        .http2_keepalive_interval(Some(KEEPALIVE))
                        .http2_keepalive_timeout(Some(KEEPALIVE))
                        .max_concurrent_streams(STREAMS_MAX);
                    let incoming = pki::incoming(listener, credentials.clone());
                    if let Err(error) = server.add_routes(routes.clone()).serve_with_incoming(incoming).await
                    {
                        warn!(%error, "the worker's listener failed");
                    }
                }
                Err(error) => {
                    debug!(addr, %error, "cannot listen; other nodes cannot fetch images from this one")
                }
            }
            sleep(BIND_RETRY_DELAY).await;
        }
    }

    /// Asks the leader whether the caller may read a blob or, without one, whether it is the leader.
    async fn authorize(&self, peer: NodeId, digest: Option<&ContentDigest>) -> Result<(), Status> {
        let blob = digest.and_then(|digest| digest.as_str().parse().ok());
        let digest = digest.map(ToString::to_string).unwrap_or_default();
        let mut leader = self.leader()?;
        let request = wire::AuthorizePeerRequest { node_id: peer.to_string(), digest, any_manager: false };
        let repository = ask(leader.authorize_peer(request)).await?.repository;
        if repository.is_empty() {
            return Ok(());
        }
        match blob {
            Some(blob)
                if self.images().await?.is_in_repository(repository.clone(), blob).await.unwrap_or(false) =>
            {
                Ok(())
            }
            _ => Err(Status::permission_denied(format!(
                "this node has no image of {repository} with that blob"
            ))),
        }
    }

    /// Checks that the caller is the leader. Any failure but a denial is `UNAVAILABLE`, which the leader retries.
    pub(crate) async fn authorize_leader(&self, peer: NodeId) -> Result<(), Status> {
        self.authorize(peer, None).await.map_err(|status| match status.code() {
            Code::PermissionDenied => status,
            _ => Status::unavailable(status.message()),
        })
    }

    /// Checks that the caller is the leader, and waits for this node's session after a restart or an election. Fails with
    /// `FAILED_PRECONDITION`, which the leader does not retry.
    async fn authorize_export(&self, peer: NodeId, tag: &Reference) -> Result<(), Status> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        loop {
            match self.authorize(peer, None).await {
                Ok(()) => return Ok(()),
                Err(status) if status.code() == Code::PermissionDenied => return Err(status),
                Err(_) if Instant::now() < deadline => sleep(EXPORT_RETRY_DELAY).await,
                Err(status) => {
                    return Err(Status::failed_precondition(format!(
                        "cannot publish image {}: {}; try again",
                        tag.familiar(),
                        status.message()
                    )));
                }
            }
        }
    }

    async fn open_blob(&self, digest: &ContentDigest) -> Result<File, Status> {
        let replica = File::open(self.replicas().await?.path(digest));
        let images = self.images().await?;
        let file = replica.ok().or_else(|| images.open_blob(digest.as_str().parse().ok()?).ok());
        file.ok_or_else(|| Status::not_found(format!("this node does not have blob {digest}")))
    }
}

#[proto::rpc_service]
impl blobs_server::Blobs for Distribution {
    type ReadBlobStream = BoxStream<'static, Result<wire::BlobChunk, Status>>;

    async fn read_blob(
        &self,
        request: Request<wire::ReadBlobRequest>,
    ) -> Result<Response<Self::ReadBlobStream>, Status> {
        let (peer, request) = (peer_of(&request)?, request.into_inner());
        let (digest, size) = descriptor(request.blob)?;
        // Not `UNAVAILABLE`, which the caller would take for a firewall.
        self.authorize(peer, Some(&digest))
            .await
            .map_err(|status| Status::permission_denied(status.message()))?;
        let file = Arc::new(self.open_blob(&digest).await?);
        let size = if size == 0 { file.metadata()?.len() } else { size };
        let chunks = stream::try_unfold(request.offset, move |offset| {
            let file = file.clone();
            async move {
                if offset >= size {
                    return Ok(None);
                }
                let data = read_chunk(&file, offset, (size - offset).min(CHUNK_BYTES)).await?;
                let next = offset + data.len() as u64;
                Ok(Some((wire::BlobChunk { data }, next)))
            }
        });
        Ok(Response::new(chunks.boxed()))
    }

    async fn replicate_blob(
        &self,
        request: Request<wire::ReplicateBlobRequest>,
    ) -> Result<Response<wire::ReplicateBlobResponse>, Status> {
        let peer = peer_of(&request)?;
        let (digest, size) = descriptor(request.into_inner().blob)?;
        self.authorize(peer, None).await?;
        self.replicate(&digest, size).await?;
        Ok(Response::new(wire::ReplicateBlobResponse {}))
    }

    async fn retain_blobs(
        &self,
        request: Request<wire::RetainBlobsRequest>,
    ) -> Result<Response<wire::RetainBlobsResponse>, Status> {
        let (peer, now) = (peer_of(&request)?, SystemTime::now());
        self.authorize(peer, None).await?;
        let wanted = request
            .get_ref()
            .digests
            .iter()
            .map(|digest| parse(digest))
            .collect::<Result<BTreeSet<_>, _>>()?;
        let replicas = self.replicas().await?;
        let retained = blocking(move || replicas.retain(&wanted, now)).await?;
        let missing = retained.missing.iter().map(ToString::to_string).collect();
        Ok(Response::new(wire::RetainBlobsResponse { missing, has_others: retained.has_others }))
    }

    async fn export_image(
        &self,
        request: Request<wire::ExportImageRequest>,
    ) -> Result<Response<wire::ExportImageResponse>, Status> {
        let (peer, request) = (peer_of(&request)?, request.into_inner());
        // An empty response reveals that a tag is absent. A manager's listener admits only other managers to this RPC.
        if self.link()?.credentials.identity().role != Role::Manager {
            return Err(Status::permission_denied("a worker does not publish images"));
        }
        let Ok(tag) = request.reference.parse::<Reference>() else {
            return Ok(Response::new(Default::default()));
        };
        let images = self.images().await?;
        let local = images.local_manifest(&tag).await.map_err(|error| failed(&error))?;
        if local.is_none_or(|digest| digest.to_string() == request.known_digest) {
            return Ok(Response::new(Default::default()));
        }
        self.authorize_export(peer, &tag).await?;
        let exported = images.export(&tag, &self.replicas().await?).await.map_err(|error| {
            Status::failed_precondition(format!(
                "cannot publish image {}: {}",
                tag.familiar(),
                failed(&error).message()
            ))
        })?;
        let to_wire = |(digest, size_bytes): (ContentDigest, u64)| wire::BlobDescriptor {
            digest: digest.into(),
            size_bytes,
        };
        Ok(Response::new(wire::ExportImageResponse {
            manifest: Some(to_wire(exported.manifest)),
            media_type: exported.media_type,
            blobs: exported.blobs.into_iter().map(to_wire).collect(),
        }))
    }
}

/// Reads between 1 and `length` bytes, waiting for them if the file is still being written.
async fn read_chunk(file: &Arc<File>, offset: u64, length: u64) -> Result<Bytes, Status> {
    let deadline = Instant::now() + STALL_TIMEOUT;
    loop {
        let file = file.clone();
        let data = blocking(move || -> io::Result<_> {
            let available = file.metadata()?.len().saturating_sub(offset).min(length);
            let mut data = vec![0; usize::try_from(available).unwrap_or(0)];
            let count = file.read_at(&mut data, offset)?;
            data.truncate(count);
            Ok(data)
        })
        .await?;
        if !data.is_empty() {
            return Ok(data.into());
        }
        if Instant::now() >= deadline {
            return Err(Status::aborted("this node's own download has stalled"));
        }
        sleep(FOLLOW_INTERVAL).await;
    }
}

pub(crate) fn peer_of<T>(request: &Request<T>) -> Result<NodeId, Status> {
    match request.extensions().get::<PeerInfo>().and_then(|peer| peer.identity) {
        Some(Identity::Node(identity)) => Ok(identity.node),
        _ => Err(Status::unauthenticated("this call is for nodes only")),
    }
}

fn descriptor(blob: Option<wire::BlobDescriptor>) -> Result<(ContentDigest, u64), Status> {
    let blob = blob.ok_or_else(|| Status::invalid_argument("the request has no blob"))?;
    Ok((parse(&blob.digest)?, blob.size_bytes))
}

fn parse(digest: &str) -> Result<ContentDigest, Status> {
    digest.parse::<ContentDigest>().map_err(|error| Status::invalid_argument(error.to_string()))
}
