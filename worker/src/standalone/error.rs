//! The errors of operations on standalone containers.

use super::{PlaceError, publishing::PublishingError};
use crate::{
    executor::{limits::LimitsError, provision::ProvisionError},
    ledger::LedgerError,
    storage::volumes::KeepError,
};
use proto::model::{Problems, TaskId};
use tonic::Code;
use worker_core::{cdi::UnknownDevice, own_task::FindError};
use worker_runtime::RunningError;

/// Why an operation on a container failed.
#[derive(Debug, thiserror::Error)]
pub enum StandaloneError {
    /// The options are invalid.
    #[error(transparent)]
    Options(#[from] Problems),
    /// The name matches no container, or several.
    #[error(transparent)]
    Find(#[from] FindError),
    /// Another container has the name.
    #[error(
        "container {id} already has the name {name}: remove it with `shoal rm {name}`, or choose another name"
    )]
    NameTaken {
        /// The name.
        name: String,
        /// The container that has it.
        id: TaskId,
    },
    /// It has no link with this alias.
    #[error("container {name} has no link `{alias}`")]
    NoLink {
        /// The container's name.
        name: String,
        /// The alias.
        alias: String,
    },
    /// Its image, volumes or writable layer cannot be set up.
    #[error(transparent)]
    Provision(#[from] ProvisionError),
    /// It cannot join its networks.
    #[error(transparent)]
    Place(#[from] PlaceError),
    /// Its ports cannot be published.
    #[error(transparent)]
    Publishing(#[from] PublishingError),
    /// It cannot have the new limits.
    #[error(transparent)]
    Limits(#[from] LimitsError),
    /// It must be stopped before it is removed.
    #[error("container {name} is {state}: stop it first with `shoal stop {name}`, or remove it with --force")]
    Running {
        /// Its name.
        name: String,
        /// `running`, `paused` or `restarting`.
        state: &'static str,
    },
    /// The operation needs a running container.
    #[error("container {0} is not running")]
    NotRunning(String),
    /// It is paused.
    #[error("container {0} is already paused: resume it with `shoal unpause {0}`")]
    Paused(String),
    /// It is not paused.
    #[error("container {0} is not paused")]
    NotPaused(String),
    /// Its removal has begun.
    #[error("container {0} is being removed")]
    Removing(String),
    /// The operation does not apply to a service's task.
    #[error("container {0} is managed by a service: use `shoal service update`, `scale` or `rm`")]
    OfService(String),
    /// The operation does not apply to a plugin's container.
    #[error("container {0} runs a plugin: use `shoal plugin`")]
    OfPlugin(String),
    /// The start of a restart failed.
    #[error("cannot restart container {name}: {reason}")]
    Restart {
        /// Its name.
        name: String,
        /// Why the start failed.
        reason: String,
    },
    /// Its shim or its cgroup rejected the operation.
    #[error(transparent)]
    Runtime(#[from] RunningError),
    /// Its anonymous volumes cannot be kept.
    #[error(transparent)]
    Volumes(#[from] KeepError),
    /// It requests a device that the node does not have.
    #[error(transparent)]
    Device(#[from] UnknownDevice),
    /// The task store failed.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    /// The agent has stopped.
    #[error("this node's daemon is stopping, or is joining or leaving a cluster: try again shortly")]
    Ended,
}

impl StandaloneError {
    /// Returns the gRPC status code.
    pub fn code(&self) -> Code {
        match self {
            Self::Options(_) | Self::Limits(_) => Code::InvalidArgument,
            Self::Find(_) | Self::NoLink { .. } => Code::NotFound,
            Self::NameTaken { .. } => Code::AlreadyExists,
            Self::Provision(error) if error.is_image_missing() => Code::NotFound,
            Self::Provision(error) if error.is_invalid() => Code::InvalidArgument,
            Self::Place(error) => error.code(),
            Self::Publishing(_)
            | Self::Running { .. }
            | Self::NotRunning(_)
            | Self::Paused(_)
            | Self::NotPaused(_)
            | Self::Removing(_)
            | Self::OfService(_)
            | Self::OfPlugin(_)
            | Self::Volumes(_)
            | Self::Device(_) => Code::FailedPrecondition,
            Self::Provision(_) | Self::Restart { .. } | Self::Runtime(_) | Self::Ledger(_) => Code::Internal,
            Self::Ended => Code::Unavailable,
        }
    }
}
