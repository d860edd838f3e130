//! The errors of a build.

use proto::error_chain::compact_chain;
use std::{error::Error, io, path::PathBuf};
use tonic::{Code, Status};

type Cause = Box<dyn Error + Send + Sync>;

/// The reason why a build failed.
#[derive(Debug, thiserror::Error)]
pub enum BuildError {
    /// The Dockerfile or an option is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The Dockerfile needs an entitlement that the build lacks.
    #[error("{0}")]
    NotEntitled(String),
    /// A command failed.
    // Docker's clients match the first phrase.
    #[error("the command returned a non-zero code: exit code {0}")]
    Exit(i32),
    /// A step failed.
    #[error("{location}: {title}")]
    Step {
        /// `FILE:LINE`.
        location: String,
        /// The instruction.
        title: String,
        /// The cause.
        #[source]
        source: Box<BuildError>,
    },
    /// An image that the Dockerfile names cannot be used.
    #[error("cannot get image {reference}")]
    Image {
        /// The image's name.
        reference: String,
        /// The cause.
        #[source]
        source: Box<BuildError>,
    },
    /// The client reported an error, or broke the protocol.
    #[error("{0}")]
    Client(String),
    /// The cache cannot be read or written.
    #[error("cannot use `{path}` in the build cache")]
    Cache {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// An error of the image store, the container runtime or the file operations.
    #[error(transparent)]
    Other(Cause),
    /// The client went away, or another step failed.
    #[error("the build was canceled")]
    Canceled,
}

impl BuildError {
    pub(crate) fn other(error: impl Into<Cause>) -> Self {
        Self::Other(error.into())
    }

    pub(crate) fn at(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Cache { path: path.into(), source }
    }
}

impl From<BuildError> for Status {
    fn from(error: BuildError) -> Self {
        let code = match error {
            BuildError::Invalid(_) => Code::InvalidArgument,
            BuildError::NotEntitled(_) => Code::PermissionDenied,
            BuildError::Canceled => Code::Cancelled,
            _ => Code::FailedPrecondition,
        };
        Status::new(code, compact_chain(&error))
    }
}
