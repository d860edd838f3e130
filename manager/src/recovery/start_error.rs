//! Errors of opening a manager's database and starting on it.

use super::autolock::VaultError;
use crate::consensus::{
    ConsensusError,
    raft::{OlderProgram, RaftId},
    store::ProposeError,
};
use manager_store::raft::RaftStoreError;
use std::path::PathBuf;
use storage::{disk::DiskError, sealed::SealError};
use tonic::Status;

/// A failure to start a manager.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory cannot be created.
    #[error("cannot create the manager's directory `{path}`")]
    Folder {
        /// The directory.
        path: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// The database cannot be opened.
    #[error("cannot open the manager's database")]
    Disk(#[source] DiskError),
    /// The data key is unavailable, for example while the manager is locked.
    #[error(transparent)]
    Vault(#[from] VaultError),
    /// The database cannot be decrypted.
    #[error("cannot unlock the manager's database")]
    Seal(#[source] SealError),
    /// The log cannot be read.
    #[error("cannot read the manager's Raft log")]
    Log(#[source] RaftStoreError),
    /// The snapshot cannot be loaded.
    #[error("cannot read the manager's snapshot")]
    Snapshot(#[source] openraft::StorageError<RaftId>),
    /// The binary is older than the cluster's state.
    #[error(transparent)]
    Older(#[from] OlderProgram),
    /// openraft does not start.
    #[error("cannot start Raft: {0}")]
    Group(String),
    /// The new cluster cannot be stored.
    #[error("cannot store the new cluster")]
    Bootstrap(#[source] ProposeError),
    /// The leader did not add this manager to the Raft membership.
    #[error("the leader did not add this manager to the cluster: {}", .0.message())]
    Join(Status),
}

impl From<ConsensusError> for StartError {
    fn from(error: ConsensusError) -> Self {
        match error {
            ConsensusError::Log(error) => Self::Log(error),
            ConsensusError::Snapshot(error) => Self::Snapshot(error),
            ConsensusError::Older(error) => Self::Older(error),
            ConsensusError::Raft(reason) => Self::Group(reason),
        }
    }
}
