//! Errors of builds.

use crate::error::CliError;
use build_client::ContextError;
use std::{error::Error, io, path::PathBuf};
use tonic::{Code, Status};

/// The reason that a build did not start or did not succeed.
#[derive(Debug, thiserror::Error)]
pub enum BuildError {
    /// An input cannot be used, or the builder reported a failure.
    #[error("{0}")]
    Failed(String),
    /// A context cannot be read.
    #[error(transparent)]
    Context(#[from] ContextError),
    /// A file cannot be read or written.
    #[error("cannot {action} {}: {cause}", path.display())]
    File {
        /// The verb and the role of the file.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The cause.
        cause: io::Error,
    },
    /// `--check` found problems, and has printed them.
    #[error("{file} has {} and {}", counted(*errors, "error"), counted(*warnings, "warning"))]
    Check {
        /// The Dockerfile's name.
        file: String,
        /// The number of errors.
        errors: usize,
        /// The number of warnings.
        warnings: usize,
    },
    /// The user pressed Ctrl-C.
    #[error("the build was canceled")]
    Canceled,
}

impl BuildError {
    /// Converts the failure of a `Builds` RPC. The builder's own messages need no hints about the cluster.
    pub fn from_status(status: Status) -> Self {
        let is_from_builder =
            status.source().is_none() && status.code() != Code::Unimplemented && !status.message().is_empty();
        Self::Failed(if is_from_builder {
            status.message().to_owned()
        } else {
            CliError::node(status).report()
        })
    }

    /// Converts the failure of a build that may have been running.
    pub(super) fn from_build_status(status: Status) -> Self {
        if status.source().is_some() && status.code() != Code::Unavailable {
            return Self::Failed(format!(
                "lost the connection to the daemon during the build: check that it is running, and build again: {}",
                status.message()
            ));
        }
        Self::from_status(status)
    }

    /// Adds the name of the build, unless it is empty.
    pub(super) fn of(self, name: &str) -> Self {
        if name.is_empty() { self } else { Self::Failed(format!("cannot build {name}: {self}")) }
    }
}

/// Returns a count with its noun, in the singular or the plural.
pub(crate) fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
