//! File operations of builds: reading layers, `COPY`, `ADD`, `WORKDIR`, and packing a layer. All of them block.
//!
//! Nothing is mounted. Links are resolved in user space with the stage as the root directory, so the kernel only gets paths
//! whose parents are real directories. This requires that no process changes a layer during an operation. Only packing and
//! comparing, which use `walk`, are safe on the files of a running container.

mod archive;
mod changes;
mod copying;
mod gzip;
mod layered;
mod owner;
mod packing;
mod walk;
mod writer;
mod xattrs;

#[cfg(test)]
mod tests;

pub use archive::extract;
pub(crate) use changes::changes;
pub use copying::{Input, copy, workdir};
pub use layered::{LayeredTree, read_file};
pub use packing::{Packed, pack};
pub(crate) use packing::{compress, pack_merged, pack_root, pack_writable_layer};

use build_core::tree::Entry;
use build_core::tree_path::display;
use std::io;
use tokio_util::sync::CancellationToken;
use worker_images::Room;

/// Translates the IDs in an entry from those on the node to those in a container.
pub(crate) type Unmap<'a> = &'a dyn Fn(&mut Entry);

/// A failed file operation. Each message includes its cause, with paths escaped for display.
#[derive(Debug, thiserror::Error)]
pub enum FilesError {
    /// The build was canceled.
    #[error("the build was canceled")]
    Canceled,
    /// The instruction or its files are invalid.
    #[error("{0}")]
    Invalid(String),
    /// A file cannot be read or written.
    #[error("cannot {action} `/{path}`: {error}")]
    Io {
        /// The operation.
        action: &'static str,
        /// The path in the stage or in the source.
        path: String,
        /// The cause.
        error: io::Error,
    },
}

/// Fails if writing so many bytes and files would take the disk below its reserve.
pub(crate) fn reserve(room: &mut Room, bytes: u64, inodes: u64) -> io::Result<()> {
    room.take(bytes, inodes).map_err(|error| io::Error::new(io::ErrorKind::StorageFull, error))
}

/// Returns a function that adds the operation and the path to an error.
fn failed(action: &'static str, path: &[u8]) -> impl FnOnce(io::Error) -> FilesError {
    move |error| FilesError::Io { action, path: display(path), error }
}

fn check_canceled(cancel: &CancellationToken) -> Result<(), FilesError> {
    if cancel.is_cancelled() { Err(FilesError::Canceled) } else { Ok(()) }
}
