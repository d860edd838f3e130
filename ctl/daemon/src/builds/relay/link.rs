//! One end of a relay stream: queries to the other node, and images in both directions.
//!
//! An image travels as a pull whose only source is the other node, so only missing blobs are sent and all are verified.

use crate::{
    builds::{
        MESSAGES_BUFFERED,
        base_images::{Report, layer_reporter},
    },
    distribution::blocking,
    images::of_pull,
};
use bytes::Bytes;
use futures::{FutureExt, StreamExt, future::BoxFuture, stream};
use proto::wire::{
    BlobChunk, BlobDescriptor, BuildTransfer, RelayBlobRange, RelayMessage, RelayQuery, RelayReply,
    relay_message, relay_query, relay_reply,
};
use serde::Deserialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::{self, Read, Seek, SeekFrom},
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tokio::sync::{OwnedMutexGuard, mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use worker_images::{
    BlobOrigin, CatalogEntry, Cluster, ClusterError, ClusterHandle, Digest, Image, ImageId, ImageStore,
    PeerStream, PullNames, PullOptions, Reference, Sources,
};

/// The repository under which a builder stores relayed images, by digest, so that they are collectable. It is outside of
/// every stack's namespace.
const RELAY_REPOSITORY: &str = "shoal.internal/build-relay";
/// The size of one read, in bytes.
const RANGE_BYTES: u32 = 256 << 10;
/// The largest read that is served, in bytes.
const RANGE_BYTES_MAX: u32 = 1 << 20;
/// The number of concurrent reads of one blob.
const RANGES_IN_FLIGHT: usize = 8;

/// One end of the stream. Clones share it.
#[derive(Clone)]
pub(super) struct Link(Arc<Shared>);

struct Shared {
    store: ImageStore,
    /// The node's image distribution, which serializes downloads of a blob.
    distribution: ClusterHandle,
    closed: CancellationToken,
    state: Mutex<LinkState>,
}

#[derive(Default)]
struct LinkState {
    /// `None` once the link is closed.
    outbound: Option<mpsc::Sender<RelayMessage>>,
    last_id: u64,
    pending: BTreeMap<u64, Pending>,
    /// The blobs that the other node may read.
    offered: BTreeSet<Digest>,
}

struct Pending {
    reply: oneshot::Sender<relay_reply::Kind>,
    transfers: Option<mpsc::Sender<BuildTransfer>>,
}

/// Closes a link when it is dropped.
pub(super) struct CloseGuard(Link);

impl Drop for CloseGuard {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl Link {
    /// Also returns the outbound messages, which end when the link is closed.
    pub(super) fn new(
        store: ImageStore,
        distribution: ClusterHandle,
    ) -> (Self, mpsc::Receiver<RelayMessage>) {
        let (sender, receiver) = mpsc::channel(MESSAGES_BUFFERED);
        let state = Mutex::new(LinkState { outbound: Some(sender), ..LinkState::default() });
        (Self(Arc::new(Shared { store, distribution, closed: CancellationToken::new(), state })), receiver)
    }

    pub(super) fn close_on_drop(&self) -> CloseGuard {
        CloseGuard(self.clone())
    }

    /// Ends the outbound stream, and fails all queries.
    pub(super) fn close(&self) {
        *self.state() = LinkState::default();
        self.0.closed.cancel();
    }

    pub(super) async fn send(&self, kind: relay_message::Kind) -> Result<(), Status> {
        let outbound = self.state().outbound.clone().ok_or_else(closed)?;
        tokio::select! {
            sent = outbound.send(RelayMessage { kind: Some(kind) }) => sent.map_err(|_| closed()),
            () = self.0.closed.cancelled() => Err(closed()),
        }
    }

    /// Sends the last reply to a query.
    pub(super) async fn reply(&self, id: u64, result: Result<relay_reply::Kind, Status>) {
        let kind = result.unwrap_or_else(|status| relay_reply::Kind::Error(status.message().to_owned()));
        // The reader of the stream notices a closed link.
        let _ = self.send(relay_message::Kind::Reply(RelayReply { id, kind: Some(kind) })).await;
    }

    /// Reports the progress of a query, unless the stream is congested.
    pub(super) fn report(&self, id: u64, transfer: BuildTransfer) {
        let reply = RelayReply { id, kind: Some(relay_reply::Kind::Transfer(transfer)) };
        if let Some(outbound) = &self.state().outbound {
            let _ = outbound.try_send(RelayMessage { kind: Some(relay_message::Kind::Reply(reply)) });
        }
    }

    /// Passes a reply from the other node to its query.
    pub(super) fn deliver(&self, reply: RelayReply) {
        let mut state = self.state();
        match reply.kind {
            Some(relay_reply::Kind::Transfer(transfer)) => {
                if let Some(transfers) =
                    state.pending.get(&reply.id).and_then(|query| query.transfers.as_ref())
                {
                    let _ = transfers.try_send(transfer);
                }
            }
            Some(last) => {
                if let Some(query) = state.pending.remove(&reply.id) {
                    let _ = query.reply.send(last);
                }
            }
            None => {}
        }
    }

    /// Sends a query whose reply is a manifest.
    pub(super) async fn query_manifest(
        &self,
        query: relay_query::Kind,
        transfers: Option<mpsc::Sender<BuildTransfer>>,
    ) -> Result<CatalogEntry, Status> {
        match self.query(query, transfers).await? {
            relay_reply::Kind::Manifest(manifest) => {
                Ok(CatalogEntry { digest: parse_digest(&manifest.digest)?, size: manifest.size_bytes })
            }
            _ => Err(unexpected()),
        }
    }

    /// Lets the other node read an image, and returns the reply that describes its manifest.
    pub(super) async fn offer(&self, manifest: Digest) -> Result<relay_reply::Kind, Status> {
        #[derive(Deserialize)]
        struct Manifest {
            config: Blob,
            layers: Option<Vec<Blob>>,
        }
        #[derive(Deserialize)]
        struct Blob {
            digest: Digest,
        }
        let path = self.blob_file(manifest)?;
        let bytes = blocking(move || std::fs::read(path)).await?;
        let parsed: Manifest = serde_json::from_slice(&bytes)
            .map_err(|error| Status::internal(format!("invalid manifest {manifest}: {error}")))?;
        let layers = parsed.layers.into_iter().flatten().map(|layer| layer.digest);
        self.state().offered.extend(layers.chain([parsed.config.digest, manifest]));
        let descriptor = BlobDescriptor { digest: manifest.to_string(), size_bytes: bytes.len() as u64 };
        Ok(relay_reply::Kind::Manifest(descriptor))
    }

    /// Reads from an offered blob.
    pub(super) async fn read(&self, range: RelayBlobRange) -> Result<relay_reply::Kind, Status> {
        let digest = parse_digest(&range.digest)?;
        let is_offered = self.state().offered.contains(&digest);
        if !is_offered || range.length > RANGE_BYTES_MAX {
            return Err(Status::permission_denied(format!(
                "this read of blob {digest} is not part of the build"
            )));
        }
        let path = self.blob_file(digest)?;
        let data = blocking(move || -> io::Result<Vec<u8>> {
            let (mut file, mut data) = (File::open(path)?, Vec::with_capacity(range.length as usize));
            file.seek(SeekFrom::Start(range.offset))?;
            file.take(range.length.into()).read_to_end(&mut data)?;
            Ok(data)
        });
        Ok(relay_reply::Kind::Data(BlobChunk { data: data.await?.into() }))
    }

    /// Pulls an image that the other node has offered.
    pub(super) async fn pull(
        &self,
        manifest: CatalogEntry,
        names: PullNames,
        report: Report<'_>,
    ) -> Result<Image, Status> {
        let options = PullOptions {
            cluster: Some(ClusterHandle(Arc::new(self.clone()))),
            catalog_entry: Some(manifest),
            names,
            ..PullOptions::default()
        };
        let (store, name) = (&self.0.store, relayed_name(manifest.digest));
        let pulled = match store.pull(&name, &options, layer_reporter(report)).await {
            // The store shares a transfer with concurrent builds, and the link of another one may have been closed.
            Err(_) if !self.0.closed.is_cancelled() => {
                store.pull(&name, &options, layer_reporter(report)).await
            }
            pulled => pulled,
        };
        pulled.map_err(|error| of_pull(&error))
    }

    async fn query(
        &self,
        kind: relay_query::Kind,
        transfers: Option<mpsc::Sender<BuildTransfer>>,
    ) -> Result<relay_reply::Kind, Status> {
        let (reply, receiver) = oneshot::channel();
        let id = {
            let mut state = self.state();
            state.last_id += 1;
            let id = state.last_id;
            state.pending.insert(id, Pending { reply, transfers });
            id
        };
        self.send(relay_message::Kind::Query(RelayQuery { id, kind: Some(kind) })).await?;
        match receiver.await.map_err(|_| closed())? {
            relay_reply::Kind::Error(message) => Err(Status::failed_precondition(message)),
            reply => Ok(reply),
        }
    }

    async fn query_range(self, digest: Digest, offset: u64) -> Result<Bytes, Status> {
        let range = RelayBlobRange { digest: digest.to_string(), offset, length: RANGE_BYTES };
        match self.query(relay_query::Kind::Blob(range), None).await? {
            relay_reply::Kind::Data(chunk) if !chunk.data.is_empty() => Ok(chunk.data),
            _ => Err(unexpected()),
        }
    }

    fn blob_file(&self, digest: Digest) -> Result<PathBuf, Status> {
        let missing =
            || Status::not_found(format!("blob {digest} was removed during the build: build again"));
        self.0.store.blob_file(digest).ok_or_else(missing)
    }

    fn state(&self) -> MutexGuard<'_, LinkState> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Cluster for Link {
    fn find<'a>(&'a self, _: &'a Reference) -> BoxFuture<'a, Result<Option<CatalogEntry>, ClusterError>> {
        std::future::ready(Ok(None)).boxed()
    }

    fn compare(&self, _: &Reference, _: ImageId) {}

    fn project_files<'a>(
        &'a self,
        stack: &'a str,
        digest: &'a proto::content_digest::ContentDigest,
    ) -> BoxFuture<'a, Result<std::fs::File, ClusterError>> {
        self.0.distribution.project_files(stack, digest)
    }

    fn lock_blob(&self, digest: Digest) -> BoxFuture<'_, (OwnedMutexGuard<()>, Option<PathBuf>)> {
        self.0.distribution.lock_blob(digest)
    }

    fn sources(&self, _: &BlobOrigin, digest: Digest, size: u64) -> Box<dyn Sources> {
        Box::new(LinkSource { link: Some(self.clone()), digest, size })
    }
}

/// The other node as the only source of a blob.
struct LinkSource {
    /// `None` after the first attempt.
    link: Option<Link>,
    digest: Digest,
    size: u64,
}

impl Sources for LinkSource {
    fn next(&mut self, offset: u64) -> BoxFuture<'_, Result<Option<PeerStream>, ClusterError>> {
        let digest = self.digest;
        let Some(link) = self.link.take() else {
            let message =
                format!("cannot transfer blob {digest} between the manager and the builder: build again");
            return std::future::ready(Err(ClusterError::Failed(message))).boxed();
        };
        let chunks: PeerStream = stream::iter((offset..self.size).step_by(RANGE_BYTES as usize))
            .map(move |offset| link.clone().query_range(digest, offset))
            .buffered(RANGES_IN_FLIGHT)
            .map(|chunk| chunk.map_err(|status| ClusterError::Failed(status.message().to_owned())))
            .boxed();
        std::future::ready(Ok(Some(chunks))).boxed()
    }

    fn reject(&mut self) {}

    fn complete(self: Box<Self>) -> BoxFuture<'static, ()> {
        std::future::ready(()).boxed()
    }
}

/// Returns the name of a relayed image in the builder's store.
pub(super) fn relayed_name(manifest: Digest) -> Reference {
    RELAY_REPOSITORY.parse::<Reference>().expect("the constant is a valid name").at(manifest)
}

pub(super) fn parse_digest(text: &str) -> Result<Digest, Status> {
    text.parse::<Digest>().map_err(|error| Status::invalid_argument(error.to_string()))
}

pub(super) fn unexpected() -> Status {
    Status::internal("unexpected message between the manager and the builder")
}

fn closed() -> Status {
    Status::unavailable("the connection between the manager and the builder was closed")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{config::DaemonConfig, distribution::Distribution};
    use tonic::Code;

    #[tokio::test]
    async fn only_the_blobs_of_an_offered_image_can_be_read() {
        let directory = tempfile::tempdir().unwrap();
        let store = ImageStore::open(directory.path()).await.unwrap();
        let put = |bytes: &[u8]| {
            let digest = Digest::of(bytes);
            std::fs::write(directory.path().join("blobs/sha256").join(digest.hex()), bytes).unwrap();
            digest
        };
        let (config, layer, other) = (put(b"config"), put(b"layer"), put(b"other"));
        let manifest = format!(r#"{{"config":{{"digest":"{config}"}},"layers":[{{"digest":"{layer}"}}]}}"#);
        let (link, _outbound) = Link::new(store, Distribution::new(&DaemonConfig::default()).handle());
        let read =
            |digest: Digest| link.read(RelayBlobRange { digest: digest.to_string(), offset: 1, length: 9 });

        assert_eq!(read(layer).await.unwrap_err().code(), Code::PermissionDenied);
        link.offer(put(manifest.as_bytes())).await.unwrap();
        assert_eq!(read(layer).await.unwrap(), relay_reply::Kind::Data(BlobChunk { data: "ayer".into() }));
        assert_eq!(read(other).await.unwrap_err().code(), Code::PermissionDenied);
    }
}
