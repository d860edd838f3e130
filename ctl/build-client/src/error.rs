//! Errors of contexts.

use build_core::ignore::IgnoreError;
use std::{io, path::PathBuf};

/// A context that cannot be used. The message includes the cause.
#[derive(Debug, thiserror::Error)]
pub enum ContextError {
    /// The directory cannot be opened.
    #[error("cannot open the build context {}: {cause}", path.display())]
    Open {
        /// The directory.
        path: PathBuf,
        /// The cause.
        cause: io::Error,
    },
    /// The Dockerfile or an ignore file cannot be read.
    #[error("cannot read {}: {cause}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        cause: io::Error,
    },
    /// An ignore file is invalid.
    #[error("{}: {cause}", path.display())]
    Ignore {
        /// The file.
        path: PathBuf,
        /// The cause.
        cause: IgnoreError,
    },
    /// The archive is malformed, exceeds a limit, or cannot be spooled.
    #[error("cannot read the build context's archive: {0}")]
    Archive(io::Error),
    /// The archive has no such file.
    #[error("cannot find the Dockerfile `{0}` in the build context: specify its path with --file")]
    NoDockerfile(String),
}

/// Returns the error for a path that the builder may not read.
pub(crate) fn not_listed() -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, "it is not a listed file")
}
