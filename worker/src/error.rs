//! Errors that keep a worker from starting, or stop it.

use crate::{ledger::LedgerError, recover::RecoverError};
use proto::model::id::IdError;
use storage::{disk::DiskError, sealed::SealError};
use worker_core::network::NameError;
use worker_network::NetworkError;
use worker_runtime::RuntimeError;

/// A failure to open or run a worker.
#[derive(Debug, thiserror::Error)]
pub enum WorkerError {
    /// The task store's database cannot be opened.
    #[error("cannot open this node's task store")]
    Disk(#[source] DiskError),
    /// The task store cannot be decrypted.
    #[error("cannot decrypt this node's task store")]
    Seal(#[source] SealError),
    /// The task store cannot be read or written.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    /// The engine ID is invalid.
    #[error(transparent)]
    Name(#[from] NameError),
    /// The node ID is invalid.
    #[error(transparent)]
    Id(#[from] IdError),
    /// The container runtime failed.
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
    /// The containers of the previous run cannot be recovered.
    #[error("cannot recover the state of this node's containers")]
    Recover(#[source] RecoverError),
    /// The network cannot be set up.
    #[error("cannot set up the network of this node's containers")]
    Network(#[source] NetworkError),
}

impl WorkerError {
    /// Whether a full disk, another daemon, a resource limit or an I/O error keeps a task store from being opened that may
    /// be intact.
    pub fn is_store_busy(&self) -> bool {
        let (Self::Disk(error) | Self::Ledger(LedgerError::Read(error) | LedgerError::Write(error))) = self
        else {
            return false;
        };
        matches!(
            error,
            DiskError::Full { .. }
                | DiskError::InUse { .. }
                | DiskError::Thread { .. }
                | DiskError::Prepare { .. }
                | DiskError::Write { .. }
                | DiskError::Random { .. }
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io;

    #[test]
    fn an_io_error_does_not_count_as_a_damaged_store() {
        let denied =
            || DiskError::Prepare { path: "store".into(), source: io::ErrorKind::PermissionDenied.into() };
        assert!(WorkerError::Disk(denied()).is_store_busy());
        assert!(WorkerError::Ledger(LedgerError::Read(denied())).is_store_busy());
        let tampered = DiskError::Tampered { table: "ledger.tasks", key: String::new() };
        assert!(!WorkerError::Ledger(LedgerError::Read(tampered)).is_store_busy());
    }
}
