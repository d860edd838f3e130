//! One blob on its way from a registry into the store: interrupted as often as may be, and whole at the end.

use std::sync::Arc;

use bytes::Bytes;
use proto::{blocking, error_chain::Chain};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tracing::{debug, warn};

use super::PullError;
use super::registry::{Registry, Source};
use crate::disk::blobs::Receiver;
use crate::disk::fs::FsError;
use crate::disk::partial;
use crate::disk::scratch::Scratch;
use crate::rules::document::Descriptor;
use crate::store::StoreError;
use crate::store::core::Core;

/// The number of retries without progress after which mirrors are skipped.
const MIRROR_RETRIES: u32 = 2;
/// How many pieces may wait for the disk before the network has to.
pub(super) const PIECES: usize = 16;

/// Downloads a blob and stores it once its size and digest are right.
///
/// What has come stays when the transfer breaks off, also for later pulls, and is not asked for again.
pub(crate) async fn download(
    core: &Arc<Core>,
    scratch: Arc<Scratch>,
    registry: &Registry,
    blob: &Descriptor,
    report: impl Fn(u64),
) -> Result<(), PullError> {
    download_into(core, begin(core.clone(), scratch, blob).await?, registry, blob, report).await
}

/// Completes a blob that may have been received in part.
pub(super) async fn download_into(
    core: &Arc<Core>,
    mut receiver: Receiver,
    registry: &Registry,
    blob: &Descriptor,
    report: impl Fn(u64),
) -> Result<(), PullError> {
    // Whether wrong content may be the fault of anything but the registry.
    let mut is_mixed = receiver.size() > 0 || registry.has_mirrors();
    let (mut is_second_go, mut backoff) = (false, registry.backoff());
    loop {
        let before = receiver.size();
        let skips_mirrors = is_second_go || backoff.retries() >= MIRROR_RETRIES;
        let source = if skips_mirrors { Source::Registry } else { Source::Anyone };
        let (received, sent) = receive(receiver, registry, source, blob, &report).await?;
        receiver = received;
        let failure = match sent.and_then(|()| check_size(&receiver, registry, blob)) {
            Ok(()) => match registry.check(blob.digest, receiver.digest(), "blob") {
                Ok(()) => break,
                Err(wrong) => wrong,
            },
            Err(failure) => failure,
        };
        if matches!(failure, PullError::Digest { .. } | PullError::TooLong { .. }) {
            if !is_mixed || is_second_go {
                blocking(move || receiver.discard().map_err(PullError::from)).await?;
                return Err(failure);
            }
            warn!(digest = %blob.digest, error = %failure, "resumed or mirrored blob failed verification; downloading again");
            receiver = blocking(move || receiver.restarted().map_err(PullError::from)).await?;
            (is_second_go, backoff) = (true, registry.backoff());
            continue;
        }
        // The endpoint has already retried a request that failed before its body.
        if !matches!(failure, PullError::Truncated { .. }) {
            return Err(failure);
        }
        let received = receiver.size();
        if received > before {
            backoff = registry.backoff();
        }
        let Some(delay) = backoff.after_failure(None) else { return Err(failure) };
        warn!(digest = %blob.digest, received, error = %failure, "download interrupted; resuming");
        tokio::time::sleep(delay).await;
        is_mixed |= received > 0;
    }
    let core = core.clone();
    blocking(move || core.blobs.adopt(&receiver.finish()).map_err(PullError::from)).await
}

/// Takes up what an earlier pull has left of the blob.
pub(super) async fn begin(
    core: Arc<Core>,
    scratch: Arc<Scratch>,
    blob: &Descriptor,
) -> Result<Receiver, PullError> {
    let (digest, size) = (blob.digest, blob.size);
    blocking(move || {
        let Some((file, path)) = partial::open(&core.root, digest)? else {
            // Another daemon is getting it too. Whoever is first stores it.
            return Ok(Receiver::new(&scratch)?);
        };
        let receiver = Receiver::resume(file, path)?;
        let there = receiver.size();
        if there > size {
            return Ok(receiver.restarted()?);
        }
        if there > 0 {
            debug!(%digest, there, "resuming partial download from an earlier pull");
        }
        Ok(receiver)
    })
    .await
}

fn check_size(receiver: &Receiver, registry: &Registry, blob: &Descriptor) -> Result<(), PullError> {
    if receiver.size() >= blob.size {
        return Ok(());
    }
    let (registry, received) = (registry.name(), receiver.size());
    Err(PullError::Truncated { registry, blob: blob.digest, expected: blob.size, received })
}

/// Receives what is missing of a blob. Also tells how that went, unless nothing can be received any more.
async fn receive(
    receiver: Receiver,
    registry: &Registry,
    source: Source,
    blob: &Descriptor,
    report: &impl Fn(u64),
) -> Result<(Receiver, Result<(), PullError>), PullError> {
    let there = receiver.size();
    if there == blob.size && there > 0 {
        return Ok((receiver, Ok(())));
    }
    let (pieces, queue) = mpsc::channel(PIECES);
    let writer = tokio::task::spawn_blocking(move || write(receiver, queue));
    let sent = transfer(there, registry, source, blob, pieces, report).await;
    Ok((join_writer(writer).await?, sent))
}

/// Waits for the thread that runs [`write`].
pub(super) async fn join_writer(
    writer: JoinHandle<Result<Receiver, FsError>>,
) -> Result<Receiver, PullError> {
    match writer.await {
        Ok(received) => Ok(received?),
        Err(failed) if failed.is_panic() => std::panic::resume_unwind(failed.into_panic()),
        Err(_) => Err(StoreError::ShuttingDown.into()),
    }
}

/// Passes a blob from the network to the writer, up to its size. A line that breaks counts as the blob's end.
async fn transfer(
    there: u64,
    registry: &Registry,
    source: Source,
    blob: &Descriptor,
    pieces: mpsc::Sender<Bytes>,
    report: &impl Fn(u64),
) -> Result<(), PullError> {
    let mut arriving = registry.blob(blob.digest, there, source).await?;
    // Not every registry goes on where it is asked to.
    let mut again = there.saturating_sub(arriving.from);
    let mut received = there;
    loop {
        let mut piece = match arriving.next().await {
            Ok(Some(piece)) => piece,
            Ok(None) => return Ok(()),
            Err(error) => {
                // The size and digest tell what it means.
                warn!(digest = %blob.digest, received, error = %Chain(&error), "blob download failed");
                return Ok(());
            }
        };
        let known = usize::try_from(again).unwrap_or(usize::MAX).min(piece.len());
        let piece = piece.split_off(known);
        again -= known as u64;
        received += piece.len() as u64;
        if received > blob.size {
            let (registry, blob, expected) = (registry.name(), blob.digest, blob.size);
            return Err(PullError::TooLong { registry, blob, expected });
        }
        report(received);
        if pieces.send(piece).await.is_err() {
            // The writer has failed and says why.
            return Ok(());
        }
    }
}

/// Writes what comes until the sender is gone, be it that all was sent or that the pull was dropped.
pub(super) fn write(mut receiver: Receiver, mut queue: mpsc::Receiver<Bytes>) -> Result<Receiver, FsError> {
    while let Some(piece) = queue.blocking_recv() {
        if let Err(error) = receiver.write(&piece) {
            // Others need the room more, if that is why.
            receiver.discard()?;
            return Err(error);
        }
    }
    Ok(receiver)
}
