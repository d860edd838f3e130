//! A blob as the streamed body of a request.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::stream;
use reqwest::Body;
use tokio::sync::watch;
use tokio::time::timeout;

/// How long an upload may stall. It includes the time that a registry takes to verify and store a large blob.
pub(crate) const STALL_TIMEOUT: Duration = Duration::from_secs(300);
/// The size of one read from disk, in bytes.
const CHUNK_BYTES: u64 = 256 << 10;

/// A blob that can be sent more than once, as redirects and retries require.
#[derive(Clone)]
pub(crate) struct Upload {
    pub path: PathBuf,
    pub file: Arc<File>,
    /// In bytes.
    pub size: u64,
    /// Bytes sent in the current attempt.
    pub sent: watch::Sender<u64>,
}

/// Marks a failure of the local disk among the causes of a failed request.
#[derive(Debug, thiserror::Error)]
#[error("cannot read `{}` in the image store", path.display())]
pub(crate) struct ReadError {
    path: PathBuf,
    #[source]
    source: io::Error,
}

impl Upload {
    /// Streams the blob from its start.
    pub(crate) fn body(&self) -> Body {
        self.sent.send_replace(0);
        Body::wrap_stream(stream::try_unfold((self.clone(), 0), |(upload, offset)| upload.next_chunk(offset)))
    }

    async fn next_chunk(self, offset: u64) -> Result<Option<(Vec<u8>, (Self, u64))>, ReadError> {
        let length = CHUNK_BYTES.min(self.size - offset);
        if length == 0 {
            return Ok(None);
        }
        let file = self.file.clone();
        let read = tokio::task::spawn_blocking(move || {
            let mut chunk = vec![0; length as usize];
            file.read_exact_at(&mut chunk, offset).map(|()| chunk)
        });
        let chunk = read.await.unwrap_or_else(|error| Err(io::Error::other(error)));
        let chunk = chunk.map_err(|source| ReadError { path: self.path.clone(), source })?;
        self.sent.send_replace(offset + length);
        Ok(Some((chunk, (self, offset + length))))
    }

    /// Completes once nothing was sent for [`STALL_TIMEOUT`].
    pub(crate) async fn stalled(&self) {
        let mut sent = self.sent.subscribe();
        while let Ok(Ok(())) = timeout(STALL_TIMEOUT, sent.changed()).await {}
    }
}
