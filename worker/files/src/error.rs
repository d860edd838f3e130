//! Why files are not copied.

use std::{io, path::PathBuf};

/// Says why files are not copied.
#[derive(Debug, thiserror::Error)]
pub enum FilesError {
    /// Nothing is there.
    #[error("`{path}` not found")]
    Missing {
        /// The path.
        path: PathBuf,
    },
    /// No folder is there.
    #[error("directory `{path}` not found")]
    NoFolder {
        /// The path.
        path: PathBuf,
    },
    /// It can't be read.
    #[error("cannot read `{path}`")]
    Read {
        /// The path.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// It can't be written.
    #[error("cannot write `{path}`")]
    Write {
        /// The path.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// Its files have no content of their own.
    #[error("cannot copy `{path}`: it is on a kernel pseudo-filesystem; read it with 'exec'")]
    OfKernel {
        /// The path.
        path: PathBuf,
    },
    /// Folders in folders in folders.
    #[error("`{path}` exceeds the maximum path length: copy a subdirectory instead")]
    Deep {
        /// The path.
        path: PathBuf,
    },
    /// A file of the node that the container has there.
    #[error("`{path}` is a mount point: write to the mount's source, or use 'exec'")]
    Mounted {
        /// The path.
        path: PathBuf,
    },
    /// A socket, say.
    #[error("cannot copy `{path}`: only regular files, directories and links are supported")]
    Kind {
        /// The path.
        path: PathBuf,
    },
    /// A file with holes: a few bytes of an archive would fill a disk.
    #[error("`{path}` is a sparse file in the archive: create the archive without --sparse")]
    Sparse {
        /// Its name there.
        path: PathBuf,
    },
    /// The archive can't be read.
    #[error("invalid archive")]
    Archive(#[source] io::Error),
    /// A name with `..`.
    #[error("archive entry `{name}` is outside the destination directory")]
    LeadsOut {
        /// The name.
        name: PathBuf,
    },
    /// A file where a folder is.
    #[error("cannot overwrite directory `{path}` with a file")]
    OverFolder {
        /// The path.
        path: PathBuf,
    },
    /// A folder where a file is.
    #[error("cannot overwrite non-directory `{path}` with a directory")]
    OverFile {
        /// The path.
        path: PathBuf,
    },
}
