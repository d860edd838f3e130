//! Keeps a copy of a directory tree up to date, on this node ([`Mirror`]) or through a stream ([`Sender`], [`receive`]).
//!
//! Live passes do most of the work while containers write. A still pass, during which nothing may write, then makes the copy
//! exact. Owners, modes, mtimes, xattrs, symlinks, hard links, special files and holes are kept. Every function blocks.
//!
//! A copy has a *state directory* outside of it, on the same mount, which holds one more link to each hard-linked file. Both are
//! created if needed, and nothing else may change them between passes. Remove the state directory when the copy is put to use.

mod attributes;
mod blocks;
mod index;
mod local;
mod meter;
mod overwrite;
mod receiver;
mod replica;
mod scan;
mod sender;
#[cfg(test)]
mod tests;
mod wire;

pub use local::Mirror;
pub use overwrite::overwrite;
pub use receiver::receive;
pub use sender::Sender;

use std::{io, path::PathBuf, time::Instant};

/// The options of one pass.
#[derive(Clone, Copy)]
pub struct Pass<'a> {
    /// Whether the source may change during the pass. Otherwise its writers must be frozen or stopped.
    pub is_live: bool,
    /// When the pass fails with [`MirrorError::Deadline`].
    pub deadline: Option<Instant>,
    /// Polled for each file and block.
    pub is_cancelled: &'a dyn Fn() -> bool,
    /// Receives the totals so far, a few times per second and at the end.
    pub progress: &'a dyn Fn(Totals),
}

/// The amount of work in a pass.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Totals {
    /// The size of the files visited, changed or not.
    pub size_bytes: u64,
    /// The content read from files that may have changed.
    pub read_bytes: u64,
    /// The content written or sent.
    pub written_bytes: u64,
}

/// Why a pass failed. The copy is unusable until another pass succeeds.
#[derive(Debug, thiserror::Error)]
pub enum MirrorError {
    /// The source cannot be read.
    #[error("cannot read `{path}`")]
    Read {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The copy or its state cannot be written.
    #[error("cannot write to `{path}`")]
    Write {
        /// The directory.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The source changed during a still pass.
    #[error(
        "`{path}` changed while its containers were not running: stop other processes that write to it, and retry"
    )]
    Changed {
        /// The file or directory.
        path: PathBuf,
    },
    /// The stream is broken, truncated or invalid.
    #[error("the transfer failed")]
    Stream(#[source] io::Error),
    /// The stream builds on a pass that the receiver has not completed.
    #[error("the destination does not have the previous pass of the transfer: retry to start over")]
    OutOfSync,
    /// The deadline has passed.
    #[error("the copy did not finish in time")]
    Deadline,
    /// The caller cancelled the pass.
    #[error("the copy was cancelled")]
    Cancelled,
}
