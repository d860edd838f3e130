//! The failures of restic.

use proto::error_chain::full_chain;
use std::{io, time::Duration};
use tonic::{Code, Status};

const URL_FORM: &str = "s3:https://HOST/BUCKET[/PREFIX], without the bucket in HOST";

/// A failed restic command. The strings are restic's own output, unless stated otherwise.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs)] // The messages describe the variants.
pub enum ResticError {
    #[error(
        "restic is not installed: run `apt-get install restic` or `dnf install restic` (RHEL has it in EPEL)"
    )]
    NotInstalled,
    #[error("restic {0} is too old: install 0.14 or later")]
    TooOld(String),
    #[error("cannot run restic")]
    Run(#[source] io::Error),
    #[error("cannot create the repository")]
    Create(#[source] io::Error),
    #[error("cannot write the restored files")]
    Write(#[source] io::Error),
    #[error("invalid snapshot ID {0:?}: use letters, digits, `-`, `_` and `.`")]
    InvalidId(String),
    #[error("the repository does not exist")]
    NoRepository,
    #[error("the repository does not have the snapshot: choose another one")]
    NoSnapshot,
    #[error(
        "wrong key: use the backup key with which the repository was created; a bucket's URL must be {URL_FORM}"
    )]
    WrongKey,
    #[error("the server does not list the files that were just written: the bucket's URL must be {URL_FORM}")]
    NotListable,
    #[error(
        "access denied ({0}): if the key is limited to a prefix, allow s3:ListBucket on the whole bucket, or upgrade \
         restic to 0.15 or later; otherwise check that it may write"
    )]
    CreationDenied(String),
    #[error("access denied ({0}): check the bucket's access key, secret key and permissions")]
    Denied(String),
    #[error(
        "the repository is locked by PID {pid} on {host}: wait for that restic command; if it was killed, its lock \
         expires after 30 minutes"
    )]
    Locked { pid: u32, host: String },
    #[error(
        "the repository is damaged ({0}): use another copy, or inspect it with `restic check --read-data`"
    )]
    Damaged(String),
    #[error("a snapshot file is damaged ({0}): delete it from the repository's `snapshots` directory")]
    DamagedSnapshot(String),
    #[error("the disk is full ({0}): free some space")]
    DiskFull(String),
    #[error("requests keep failing ({0}): check the server and the network")]
    Unavailable(String),
    #[error("restic made no progress for {0:?}: check the server, the network and the disk")]
    Stalled(Duration),
    #[error("some files are unreadable ({0}): check the volume's disk")]
    Incomplete(String),
    #[error("restic failed: {0}")]
    Failed(String),
}

impl From<ResticError> for Status {
    fn from(error: ResticError) -> Self {
        use ResticError::*;
        let code = match error {
            InvalidId(_) => Code::InvalidArgument,
            NoRepository | NoSnapshot => Code::NotFound,
            WrongKey | Denied(_) | CreationDenied(_) => Code::PermissionDenied,
            Damaged(_) | DamagedSnapshot(_) => Code::DataLoss,
            DiskFull(_) => Code::ResourceExhausted,
            // Not `UNAVAILABLE`, which callers take for a failure of this node, and retry.
            NotInstalled
            | NotListable
            | TooOld(_)
            | Run(_)
            | Create(_)
            | Write(_)
            | Locked { .. }
            | Unavailable(_)
            | Stalled(_)
            | Incomplete(_)
            | Failed(_) => Code::FailedPrecondition,
        };
        Status::new(code, full_chain(&error))
    }
}
