//! Failures of a volume's export or import.

use crate::{ledger::LedgerError, storage::volumes::link::Unmounted};
use proto::model::mount::MountError;
use std::{
    io,
    path::{Path, PathBuf},
};
use worker_files::FilesError;
use worker_images::{ArchiveError, FsError, UnpackError};

/// The cause of a failed transfer. The caller names the volume and the node.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TransferError {
    #[error(transparent)]
    Name(#[from] MountError),
    #[error("no such volume: check the name, or select another node with --node")]
    NotFound,
    #[error(
        "it is not a plain local volume but {0}: use the tools of that storage, or run tar in a container"
    )]
    NotLocal(String),
    #[error("its directory is a mount point or a symbolic link: extract the archive there with tar")]
    Relocated,
    #[error(
        "it is replicated: import under another name, or first run `shoal volume update --replication off`"
    )]
    Replicated,
    #[error(transparent)]
    Unmounted(#[from] Unmounted),
    #[error(
        "it is not empty: import under another name or on another node, or replace its data with a snapshot using \
         'shoal volume restore'"
    )]
    NotEmpty,
    #[error("it is in use by {}: stop the container or scale its service to 0, and try again", .0.join(", "))]
    InUse(Vec<String>),
    #[error("another import into it is in progress: wait for that, or cancel it")]
    Busy,
    #[error("it was removed or replaced during the export")]
    Removed,
    #[error("containers write to it, and no consistent copy can be made; stop them, or download a snapshot")]
    Inconsistent(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("the archive has no entries: check the command that created it")]
    NoEntries,
    #[error("entry `{entry}` {what}, which requires the admin role")]
    Privileged { entry: PathBuf, what: String },
    #[error("{0}: create the archive without that entry")]
    Rejected(String),
    #[error("the disk is almost full: free some space, or use another node")]
    Full,
    #[error("cannot create entry `{entry}`")]
    Entry {
        entry: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("cannot access `{path}`")]
    Disk {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("cannot stream the archive")]
    Stream(#[source] io::Error),
    #[error(transparent)]
    Archive(UnpackError),
    #[error(transparent)]
    Files(#[from] FilesError),
    #[error(transparent)]
    Tasks(#[from] LedgerError),
}

impl From<UnpackError> for TransferError {
    /// Rewords the errors whose advice is about images.
    fn from(error: UnpackError) -> Self {
        match error {
            UnpackError::Escape { entry, reason } => {
                Self::Rejected(format!("entry `{entry}` is invalid: {reason}"))
            }
            UnpackError::Archive(ArchiveError::Unsupported { place, kind }) => {
                Self::Rejected(format!("{place} is {kind}, which is not supported"))
            }
            UnpackError::Fs(FsError::Kept { .. }) => Self::Full,
            other => Self::Archive(other),
        }
    }
}

pub(crate) fn disk_error(path: &Path) -> impl Fn(io::Error) -> TransferError + Copy {
    move |source| TransferError::Disk { path: path.to_owned(), source }
}
