//! The errors of a deployment.

use proto::{error_detail::StatusExt, model::Problems, wire::ErrorReason};
use std::{error::Error, fmt, io};
use tonic::{Code, Status};

/// The cause of a failed deployment.
#[derive(Debug, thiserror::Error)]
pub enum DeployError {
    /// The Compose files are invalid.
    #[error(transparent)]
    Compose(#[from] ComposeErrors),
    /// The request is invalid as a whole.
    #[error(transparent)]
    Request(#[from] Problems),
    /// No Compose file is named, and none is where one would be.
    #[error("no compose.yaml or docker-compose.yml found in {folder}: specify the file with -c FILE")]
    NoComposeFile {
        /// The folder.
        folder: String,
    },
    /// The working directory is gone, or is unreadable.
    #[error("cannot read the working directory")]
    WorkingDirectory(#[source] io::Error),
    /// Git cannot list the files that are code.
    #[error("cannot tell the project's code from its data: {0}; make 'git ls-files' work in its directory")]
    TrackedFiles(String),
    /// An RPC failed.
    #[error("{}", explain(.0))]
    Cluster(Status),
    /// The operator as whom a run deploys lacks a permission.
    #[error("{}\nto deploy with more permissions, an admin can repeat 'shoal stack follow' with --user NAME", explain(.0))]
    RunDenied(Status),
    /// An image cannot be built, or was removed after its build.
    #[error("{0}")]
    Build(String),
    /// The changes cannot be formatted.
    #[error("cannot format the changes of the stack")]
    Json(#[from] serde_json::Error),
}

impl From<Status> for DeployError {
    fn from(status: Status) -> Self {
        Self::Cluster(status)
    }
}

/// Everything that is wrong with Compose files.
#[derive(Debug, thiserror::Error)]
pub struct ComposeErrors(pub Vec<compose::Finding>);

impl fmt::Display for ComposeErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.as_slice() {
            [one] => write!(f, "{one}"),
            all => {
                write!(f, "the Compose files have {} errors:", all.len())?;
                all.iter().try_for_each(|finding| write!(f, "\n  {finding}"))
            }
        }
    }
}

/// Formats a status, with a hint that depends on its code and reason.
pub fn explain(status: &Status) -> String {
    let message = status.message().trim();
    let broken = status.source().is_some_and(|source| source.is::<tonic::transport::Error>());
    match status.code() {
        _ if broken => "the daemon closed the connection: see 'journalctl -u shoal' and try again".into(),
        Code::InvalidArgument if message.contains('\n') => {
            let lines: String = message.lines().map(|line| format!("\n  {line}")).collect();
            format!("the managers rejected the request:{lines}")
        }
        // A leader that loses its quorum steps down, and reports a leader change.
        Code::Unavailable
            if matches!(status.reason(), ErrorReason::NoLeader | ErrorReason::LeaderChanging) =>
        {
            format!("{message} (the cluster needs quorum: more than half of its managers must be online)")
        }
        _ if status.reason() == ErrorReason::ConfirmationRequired => {
            format!("{message}; to confirm that, pass --yes to `shoal stack deploy`, `sync` or `env`")
        }
        Code::Unimplemented => {
            format!("the daemon does not support this RPC and may be older than this client: {message}")
        }
        _ if message.is_empty() => status.code().description().to_owned(),
        _ => message.to_owned(),
    }
}
