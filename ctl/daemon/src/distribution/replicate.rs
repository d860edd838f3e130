//! Fetches a blob of the catalog into the replica store.

use super::{Distribution, blocking, sources::PeerSources};
use futures::StreamExt;
use proto::content_digest::ContentDigest;
use std::{convert::Infallible, path::PathBuf};
use tonic::Status;
use tracing::warn;
use worker_images::{ReplicaError, Sources, Upload};

impl Distribution {
    /// Returns a blob's file in the replica store, after taking it from the image store or another node if necessary. The
    /// file stays for at least [`worker_images::WRITE_GRACE`]. Fails with `NOT_FOUND` if no node can supply it.
    pub(crate) async fn replicate(&self, digest: &ContentDigest, size: u64) -> Result<PathBuf, Status> {
        let replicas = self.replicas().await?;
        let _lock = self.lock(digest.clone()).await;
        let path = replicas.path(digest);
        if replicas.renew(digest) {
            return Ok(path);
        }
        let images = self.images().await?;
        if let Some(file) = digest.as_str().parse().ok().and_then(|digest| images.blob_file(digest)) {
            let digest = digest.clone();
            return blocking(move || replicas.import(&digest, &file).map(|()| path)).await;
        }
        let sources = PeerSources::new(self.clone(), None, digest.clone(), size);
        self.download(sources, digest, size, Upload::commit).await.map(|()| path)
    }

    /// Downloads a blob until `finish` accepts its digest.
    pub(super) async fn download<T: Send + 'static>(
        &self,
        mut sources: PeerSources,
        digest: &ContentDigest,
        size: u64,
        finish: fn(Upload, &ContentDigest) -> Result<T, ReplicaError>,
    ) -> Result<T, Status> {
        let replicas = self.replicas().await?;
        loop {
            let (store, algorithm) = (replicas.clone(), digest.algorithm());
            let mut upload = blocking(move || store.upload(algorithm)).await?;
            while upload.size() < size {
                let source = sources
                    .next(upload.size())
                    .await
                    .map_err(|error| Status::not_found(error.to_string()))?;
                let mut stream =
                    source.ok_or_else(|| Status::not_found(format!("no node has blob {digest}")))?;
                while upload.size() < size {
                    let mut chunk = match stream.next().await {
                        Some(Ok(chunk)) => chunk,
                        Some(Err(error)) => {
                            warn!(%digest, %error, "download of a replica failed");
                            break;
                        }
                        None => break,
                    };
                    chunk.truncate(usize::try_from(size - upload.size()).unwrap_or(usize::MAX));
                    upload = blocking(move || upload.write(&chunk).map(|()| upload)).await?;
                }
            }
            let expected = digest.clone();
            match blocking(move || Ok::<_, Infallible>(finish(upload, &expected))).await? {
                Ok(finished) => return Ok(finished),
                // No source is asked for an empty blob, so a retry would not end.
                Err(ReplicaError::Digest { .. }) if size > 0 => sources.reject(),
                Err(error) => return Err(super::failed(&error)),
            }
        }
    }
}
