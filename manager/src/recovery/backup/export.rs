//! Streams a backup with images from the leader.

use super::{BackupKey, BlobWriter};
use futures::{
    StreamExt,
    future::BoxFuture,
    stream::{self, BoxStream},
};
use manager_core::state::{State, records::catalog::Catalog};
use proto::{content_digest::ContentDigest, model::Timestamp, wire::BackupPiece};
use std::{fs::File, io, path::PathBuf, sync::Arc};
use tokio::{sync::mpsc, task::spawn_blocking};
use tonic::Status;
use tracing::info;

/// The size of the messages that carry the state.
pub(super) const MESSAGE_BYTES: usize = 1 << 20;
/// The number of messages that wait for a slow client.
const QUEUE_LENGTH: usize = 8;

/// Supplies the blobs of the catalog on this node.
pub trait BlobFiles: Send + Sync {
    /// Returns a blob's file, after fetching it from another node if necessary.
    fn fetch<'a>(&'a self, digest: &'a ContentDigest, size: u64) -> BoxFuture<'a, Result<PathBuf, Status>>;
}

type Sender = mpsc::Sender<Result<BackupPiece, Status>>;

/// Returns the messages of a backup of `state` and its blobs. Dropping the stream stops the export.
pub(super) fn with_images(
    state: State,
    key: BackupKey,
    now: Timestamp,
    files: Arc<dyn BlobFiles>,
) -> BoxStream<'static, Result<BackupPiece, Status>> {
    let (sender, receiver) = mpsc::channel(QUEUE_LENGTH);
    tokio::spawn(async move {
        tokio::select! {
            sent = send(state, key, now, files.as_ref(), &sender) => {
                if let Err(status) = sent {
                    let _ = sender.send(Err(status)).await;
                }
            }
            () = sender.closed() => {}
        }
    });
    stream::unfold(receiver, |mut receiver| async move { receiver.recv().await.map(|next| (next, receiver)) })
        .boxed()
}

async fn send(
    state: State,
    key: BackupKey,
    now: Timestamp,
    files: &dyn BlobFiles,
    sender: &Sender,
) -> Result<(), Status> {
    let stopping = |_| Status::unavailable("this manager is stopping");
    let catalog = state.catalog().clone();
    let started = spawn_blocking(move || BlobWriter::start(&state, &key, now)).await.map_err(stopping)?;
    let (start, mut writer) = started.map_err(|error| Status::internal(error.to_string()))?;
    for data in start.chunks(MESSAGE_BYTES) {
        let sent = sender.send(Ok(BackupPiece { data: data.to_vec() })).await;
        sent.map_err(|_| Status::cancelled("the client has disconnected"))?;
    }
    drop(start);
    for (digest, blob) in &catalog.blobs {
        let (size, own_digest, sender) = (blob.size, digest.clone(), sender.clone());
        let path =
            files.fetch(digest, size).await.map_err(|status| unusable(&catalog, digest, status.message()))?;
        let write = move || -> io::Result<BlobWriter> {
            let emit = |data| {
                let sent = sender.blocking_send(Ok(BackupPiece { data }));
                sent.map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe))
            };
            let written = File::open(&path).and_then(|file| writer.write(&own_digest, size, file, emit));
            written.map_err(|error| io::Error::other(format!("{}: {error}", path.display())))?;
            Ok(writer)
        };
        let written = spawn_blocking(write).await.map_err(stopping)?;
        writer = written.map_err(|error| unusable(&catalog, digest, &error.to_string()))?;
    }
    info!(blobs = catalog.blobs.len(), "backup with images sent");
    Ok(())
}

fn unusable(catalog: &Catalog, digest: &ContentDigest, cause: &str) -> Status {
    let repository = catalog.repositories.iter().find(|(_, repository)| repository.contains(digest));
    Status::failed_precondition(format!(
        "cannot back up the images of {}: {cause}; try again if an image was just removed, else load or push it again, \
         or remove it with `shoal image rm --cluster`",
        repository.map_or("the cluster", |(name, _)| name.as_str())
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recovery::backup::testing::{add_blobs, read_all};
    use futures::{FutureExt, TryStreamExt};
    use manager_core::testing::{TestHarness, node};
    use std::fs;

    struct Directory(PathBuf);

    impl BlobFiles for Directory {
        fn fetch<'a>(&'a self, digest: &'a ContentDigest, _: u64) -> BoxFuture<'a, Result<PathBuf, Status>> {
            let path = Some(self.0.join(digest.as_str())).filter(|path| path.exists());
            std::future::ready(path.ok_or_else(|| Status::not_found("no node has it"))).boxed()
        }
    }

    #[tokio::test]
    async fn an_export_has_all_blobs_or_names_the_repository_of_a_lost_one() {
        let directory = tempfile::tempdir().unwrap();
        let mut harness = TestHarness::new();
        let node = harness.add(node(1));
        let blobs = add_blobs(&mut harness, node, &[5, 1 << 20]);
        let key = BackupKey::of_secret("a");
        let export = || {
            let files = Arc::new(Directory(directory.path().to_owned()));
            with_images(harness.state.clone(), key.clone(), Timestamp(7), files)
                .map_ok(|piece| piece.data)
                .try_concat()
        };

        let status = export().await.unwrap_err();
        assert!(status.message().contains("images of shoal.internal/app: no node has it"), "{status}");

        for (digest, content) in &blobs {
            fs::write(directory.path().join(digest.as_str()), content).unwrap();
        }
        assert!(read_all(&export().await.unwrap(), &key).unwrap().2 == blobs);
    }
}
