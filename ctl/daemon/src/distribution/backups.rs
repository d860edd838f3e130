//! Connects backups with images to the replica store.

use super::Distribution;
use futures::{FutureExt, future::BoxFuture};
use manager::recovery::backup::{BackupError, BlobFiles, BlobReader, BlobSink};
use proto::content_digest::ContentDigest;
use std::{io::Read, path::PathBuf};
use tonic::Status;
use worker_images::{ReplicaError, ReplicaStore, Upload};

/// A failure to restore the blobs of a backup.
#[derive(Debug, thiserror::Error)]
pub enum RestoreBlobsError {
    /// The file is unusable.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// The replica store failed.
    #[error("cannot store the images of the backup")]
    Store(#[from] ReplicaError),
    /// The replica store cannot be opened, or the daemon is stopping.
    #[error("cannot store the images of the backup: {0}")]
    Unavailable(String),
}

impl BlobFiles for Distribution {
    fn fetch<'a>(&'a self, digest: &'a ContentDigest, size: u64) -> BoxFuture<'a, Result<PathBuf, Status>> {
        self.replicate(digest, size).boxed()
    }
}

impl Distribution {
    /// Reads the rest of a backup into the replica store. The leader's replication loop finds the files there.
    pub(crate) async fn restore_blobs(
        &self,
        backup: BlobReader<Box<dyn Read + Send>>,
    ) -> Result<(), RestoreBlobsError> {
        let store = self
            .replicas()
            .await
            .map_err(|status| RestoreBlobsError::Unavailable(status.message().to_owned()))?;
        let copied =
            tokio::task::spawn_blocking(move || backup.copy_to(&mut ReplicaSink { store, upload: None }));
        copied.await.map_err(|error| RestoreBlobsError::Unavailable(error.to_string()))?
    }
}

struct ReplicaSink {
    store: ReplicaStore,
    upload: Option<Upload>,
}

impl ReplicaSink {
    /// Takes the upload in progress, or starts one.
    fn take_upload(&mut self, digest: &ContentDigest) -> Result<Upload, ReplicaError> {
        match self.upload.take() {
            Some(upload) => Ok(upload),
            None => Ok(self.store.upload(digest.algorithm())?),
        }
    }
}

impl BlobSink for ReplicaSink {
    type Error = RestoreBlobsError;

    fn write(&mut self, digest: &ContentDigest, chunk: &[u8]) -> Result<(), RestoreBlobsError> {
        let mut upload = self.take_upload(digest)?;
        upload.write(chunk).map_err(ReplicaError::from)?;
        self.upload = Some(upload);
        Ok(())
    }

    fn commit(&mut self, digest: &ContentDigest) -> Result<(), RestoreBlobsError> {
        Ok(self.take_upload(digest)?.commit(digest)?)
    }
}
