//! Downloads a blob from other nodes, with its external registry as the fallback.

use proto::blocking;
use std::sync::Arc;

use futures::StreamExt;
use tokio::sync::mpsc;
use tracing::warn;

use super::PullError;
use super::download::{PIECES, begin, download_into, join_writer, write};
use super::registry::Registry;
use crate::cluster::{BlobOrigin, ClusterHandle, PeerStream};
use crate::disk::blobs::Receiver;
use crate::disk::fs::{link_or_copy, publish_file};
use crate::disk::scratch::Scratch;
use crate::rules::document::Descriptor;
use crate::store::core::Core;

/// Stores a blob once its size and digest are right. `report` gets the bytes received and whether a node sends them.
pub(super) async fn download(
    core: &Arc<Core>,
    scratch: Arc<Scratch>,
    (cluster, origin): &(ClusterHandle, BlobOrigin),
    registry: &Registry,
    blob: &Descriptor,
    report: impl Fn(u64, bool),
) -> Result<(), PullError> {
    let (_lock, replica) = cluster.lock_blob(blob.digest).await;
    let target = core.blobs.path(blob.digest);
    if let Some(replica) = replica.filter(|_| origin.in_catalog) {
        let through = scratch.fresh_path();
        return blocking(move || Ok(publish_file(&link_or_copy(&replica, &through)?, &through, &target)?))
            .await;
    }
    // The partial file must exist before the leader names this node as a source.
    let mut receiver = begin(core.clone(), scratch, blob).await?;
    let mut sources = cluster.sources(origin, blob.digest, blob.size);
    loop {
        let Some(stream) = sources.next(receiver.size()).await? else {
            download_into(core, receiver, registry, blob, |received| report(received, false)).await?;
            break;
        };
        receiver = receive(receiver, stream, blob, |received| report(received, true)).await?;
        if receiver.size() < blob.size {
            continue;
        }
        if receiver.digest() == blob.digest {
            let core = core.clone();
            blocking(move || core.blobs.adopt(&receiver.finish()).map_err(PullError::from)).await?;
            break;
        }
        sources.reject();
        receiver = blocking(move || receiver.restarted().map_err(PullError::from)).await?;
    }
    sources.complete().await;
    Ok(())
}

/// Appends a stream to a blob until the stream ends or the blob has its full size.
async fn receive(
    receiver: Receiver,
    mut stream: PeerStream,
    blob: &Descriptor,
    report: impl Fn(u64),
) -> Result<Receiver, PullError> {
    let mut received = receiver.size();
    let (pieces, queue) = mpsc::channel(PIECES);
    let writer = tokio::task::spawn_blocking(move || write(receiver, queue));
    while received < blob.size {
        let mut piece = match stream.next().await {
            Some(Ok(piece)) => piece,
            Some(Err(error)) => {
                warn!(digest = %blob.digest, received, %error, "download from a node failed");
                break;
            }
            None => break,
        };
        piece.truncate(usize::try_from(blob.size - received).unwrap_or(usize::MAX));
        received += piece.len() as u64;
        report(received);
        if pieces.send(piece).await.is_err() {
            break;
        }
    }
    drop(pieces);
    join_writer(writer).await
}
