//! Pushing images to registries: what they lack of one, then the manifest that names it.

use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;

use tokio::fs::File;
use tokio::sync::watch;

use super::endpoint::{Access, Endpoint};
use super::upload::Upload;
use super::{PullError, PullOptions};
use crate::rules::digest::{Digest, ImageId};
use crate::rules::reference::Reference;
use crate::store::saving::Sending;

/// The least progress that is reported, in bytes.
const PROGRESS_STEP: u64 = 4 << 20;

/// Is how far a blob is on its way to a registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PushState {
    /// It is being sent.
    Pushing {
        /// How much has left, in bytes.
        sent: u64,
    },
    /// It is there now.
    Pushed,
    /// It was there before.
    Exists,
}

/// Shows how far one blob is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PushStep {
    /// The blob's digest.
    pub digest: Digest,
    /// Its size, in bytes.
    pub size: u64,
    /// What is being done with it.
    pub state: PushState,
}

/// Is an image that a registry has now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pushed {
    /// The digest of its config.
    pub id: ImageId,
    /// What its name stands for there.
    pub manifest: Digest,
    /// The size of that, in bytes.
    pub size: u64,
}

/// Sends an image; it gets the name that it has here.
pub(crate) async fn push(
    reference: &Reference,
    options: &PullOptions,
    image: &Sending,
    mut tell: impl FnMut(PushStep) + Send,
) -> Result<(), PullError> {
    let registry = Endpoint::own(reference, options, Access::Push);
    for (digest, path) in &image.blobs {
        let unreadable = |source| PullError::Read { path: path.clone(), source };
        let file = File::open(path).await.map_err(unreadable)?;
        let size = file.metadata().await.map_err(unreadable)?.len();
        let mut tell = |state| tell(PushStep { digest: *digest, size, state });
        if registry.has_blob(*digest).await? {
            tell(PushState::Exists);
            continue;
        }
        let (sent, mut progress) = watch::channel(0);
        let upload = Upload { path: path.clone(), file: Arc::new(file.into_std().await), size, sent };
        let mut sending = pin!(registry.put_blob(*digest, &upload));
        let mut reported = 0;
        tell(PushState::Pushing { sent: reported });
        loop {
            // Both arms are cancel-safe: the upload is pinned outside the loop, and the channel keeps the latest value.
            tokio::select! {
                result = &mut sending => break result?,
                Ok(()) = progress.changed() => {}
            }
            let sent = *progress.borrow_and_update();
            if sent.abs_diff(reported) >= PROGRESS_STEP || sent == size {
                reported = sent;
                tell(PushState::Pushing { sent });
            }
        }
        tell(PushState::Pushed);
    }
    registry.put_manifest(&image.manifest, &image.media_type).await
}

/// Is where the blobs of an image lie that is being sent, the config last.
pub(crate) type Blobs = Vec<(Digest, PathBuf)>;
