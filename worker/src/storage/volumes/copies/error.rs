//! Failures of the steps of snapshots, restores and moves.

use proto::{byte_size, error_chain::full_chain, model::mount::MountError};
use std::{
    error::Error,
    io,
    path::{Path, PathBuf},
    time::Duration,
};
use tonic::{Code, Status};
use worker_files::mirror::MirrorError;

/// The cause of a failed step. The leader names the node.
#[derive(Debug, thiserror::Error)]
pub enum VolumeStepError {
    /// A volume's name is invalid.
    #[error(transparent)]
    Name(#[from] MountError),
    /// The operation's ID is invalid.
    #[error("invalid operation ID `{0}`: expected letters, digits, `-` and `_`")]
    Operation(String),
    /// The volume does not exist.
    #[error("volume `{0}` does not exist on the node: see `shoal volume ls --cluster`")]
    NotFound(String),
    /// The volume belongs to a device or a plugin.
    #[error("volume `{0}` is not a plain local volume but {1}: use the tools of that storage")]
    NotLocal(String, String),
    /// The volume's data cannot be renamed.
    #[error(
        "the directory of volume `{0}` is a mount point or a symbolic link, so it cannot be replaced or moved: restore \
         a snapshot with --as, or use `shoal volume export`"
    )]
    Relocated(String),
    /// The volume's data is on a replicated device.
    #[error(
        "volume `{0}` is replicated, so it cannot be replaced or moved: run `shoal volume update --replication off {0}`, \
         and try again"
    )]
    Replicated(String),
    /// The volume's replicated device is not mounted.
    #[error(
        "the replicated device of volume `{0}` is not mounted on the node: check `shoal volume ls --cluster`, and try again"
    )]
    Unmounted(String),
    /// The host directory is not the one that tasks wrote to.
    #[error(transparent)]
    Directory(Box<dyn Error + Send + Sync>),
    /// A copy of the host directory would contain itself.
    #[error("`{0}` contains the daemon's data directory, so it cannot be copied: mount a directory below it")]
    HasDataDirectory(String),
    /// The files that a restore must leave alone are unknown.
    #[error("cannot list the files that Git tracks in `{0}`: install git on the node, or restore with --as")]
    TrackedFiles(PathBuf, #[source] io::Error),
    /// Containers run on the volume.
    #[error("volume `{0}` is in use by {1}: retry once that has stopped")]
    InUse(String, String),
    /// The step would overwrite a volume.
    #[error("volume `{0}` already exists on the node: use another name, or remove it with `shoal volume rm`")]
    Exists(String),
    /// The step needs a copy that its operation has not completed.
    #[error(
        "the node has no complete copy of volume `{0}` from this operation, as after a restart: try again"
    )]
    Incomplete(String),
    /// Data arrives for a volume that the operation has committed.
    #[error("this operation has already replaced volume `{0}`: start a new one")]
    Committed(String),
    /// A copy would use the disk's reserve.
    #[error("not enough disk space for a copy of volume `{0}`: free some space on the node, and try again")]
    Full(String),
    /// A capture would use the disk's reserve.
    #[error(
        "not enough disk space to capture volume `{name}`, which needs {}: free some space on the node, keep the data \
         directory on XFS or btrfs, use mode `dump` or `live`, or leave it out with `shoal volume update --backup off`",
        byte_size::format(*.size_bytes)
    )]
    CaptureTooLarge {
        /// The volume.
        name: String,
        /// Its size.
        size_bytes: u64,
    },
    /// The frozen pass over these volumes took too long.
    #[error(
        "cannot capture volume `{0}` within the maximum pause of {1:?}, so its containers were resumed: raise max-pause \
         (max_pause in x-backup), or use mode `dump` or `stop`; XFS or btrfs helps with large files, and mode `live` \
         with many uploads"
    )]
    PauseExceeded(String, Duration),
    /// A hook or dump command failed.
    #[error(
        "the backup policy's command exited with code {code} in task {task}{}{stderr}",
        proto::model::alert::OUTPUT_MARK
    )]
    Command {
        /// The task's ID.
        task: String,
        /// The exit code.
        code: i32,
        /// The end of its error output.
        stderr: String,
    },
    /// A dump command succeeded without output.
    #[error(
        "it exited with 0, but printed nothing: write the dump to stdout, and avoid pipes, which hide failures"
    )]
    EmptyDump,
    /// An action on containers failed.
    #[error("cannot {0}")]
    Containers(String, #[source] Box<dyn Error + Send + Sync>),
    /// A pass of the mirror failed.
    #[error("cannot copy volume `{0}`")]
    Mirror(String, #[source] MirrorError),
    /// Disk I/O failed.
    #[error("cannot access `{0}`")]
    Disk(PathBuf, #[source] io::Error),
    /// The caller cancelled the step.
    #[error("the step was cancelled")]
    Cancelled,
}

impl From<VolumeStepError> for Status {
    fn from(error: VolumeStepError) -> Self {
        let code = match &error {
            VolumeStepError::Name(_) | VolumeStepError::Operation(_) => Code::InvalidArgument,
            VolumeStepError::NotFound(_) => Code::NotFound,
            VolumeStepError::Exists(_) => Code::AlreadyExists,
            VolumeStepError::Full(_)
            | VolumeStepError::CaptureTooLarge { .. }
            | VolumeStepError::PauseExceeded(..)
            | VolumeStepError::HasDataDirectory(_) => Code::ResourceExhausted,
            VolumeStepError::Cancelled => Code::Cancelled,
            // The step that made the data has to be repeated.
            VolumeStepError::Incomplete(_) => Code::Aborted,
            _ => Code::FailedPrecondition,
        };
        Self::new(code, full_chain(&error))
    }
}

pub(super) fn disk_error(path: &Path) -> impl Fn(io::Error) -> VolumeStepError + Copy {
    move |source| VolumeStepError::Disk(path.to_owned(), source)
}

pub(super) fn mirror_error(volume: &str, error: MirrorError) -> VolumeStepError {
    match error {
        MirrorError::Cancelled => VolumeStepError::Cancelled,
        error => VolumeStepError::Mirror(volume.to_owned(), error),
    }
}
