//! Errors of the networks of standalone containers.

use super::uplink::AskError;
use crate::ledger::LedgerError;
use proto::{
    error_chain::full_chain,
    model::{Problems, id::IdError},
};
use tonic::{Code, Status};
use worker_core::network::local::{LocalNetworkError, is_predefined};

/// Why a network, or a container's membership in one, cannot be created, changed or removed.
#[derive(Debug, thiserror::Error)]
pub enum PlaceError {
    /// The request is invalid.
    #[error(transparent)]
    Invalid(#[from] Problems),
    /// A rule of local networks rejects the request.
    #[error(transparent)]
    Local(#[from] LocalNetworkError),
    /// The task store failed.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    /// The kernel cannot set up a new network.
    #[error("{0}")]
    SetUp(String),
    /// The container's local network no longer exists.
    #[error(
        "network {network} not found: it was removed; create it again, or run `shoal network disconnect \
         {network} {name}`"
    )]
    Removed {
        /// The container.
        name: String,
        /// The network.
        network: String,
    },
    /// The node has no session with a manager.
    #[error(
        "this node cannot reach a manager to allocate an address in a cluster network: try again later, or \
         use --network bridge (running containers are not affected)"
    )]
    CutOff,
    /// The managers are unavailable.
    #[error("the managers did not allocate addresses for the container: {0}")]
    Unanswered(String),
    /// The managers do not know the network.
    #[error("{0}")]
    NotFound(String),
    /// The managers rejected the request.
    #[error("{0}")]
    Refused(String),
    /// The managers' response is invalid.
    #[error("the managers allocated an address that this version does not support")]
    Malformed(#[source] IdError),
    /// The managers allocated an address, but did not send the network's table.
    #[error("timed out waiting for the container's networks from the managers: try again")]
    Untold,
    /// The managers cannot allocate a fixed address.
    #[error(
        "Address already in use: {address} is taken in network `{network}`, or outside its IP range; choose another"
    )]
    Unavailable {
        /// The address.
        address: String,
        /// The network.
        network: String,
    },
    /// Published ports need a link to the node-local network.
    #[error(
        "--publish: cannot publish ports when all of the container's networks are internal or macvlan: omit \
         the port, or also connect it to a non-internal network"
    )]
    NoWayForPorts,
    /// The container has no network namespace that can be changed.
    #[error(
        "container {0} uses the host network, another container's network or no network: only containers \
         with their own network namespace can be connected and disconnected"
    )]
    NoOwnNetwork(String),
    /// The change needs a new network namespace.
    #[error("cannot {change} while container {name} is running: stop it first")]
    NeedsStop {
        /// The container.
        name: String,
        /// The change.
        change: &'static str,
    },
    /// The container is in the network already. Docker clients match "already exists".
    #[error("container {name} is already connected to network `{network}`: its endpoint already exists")]
    Connected {
        /// The container.
        name: String,
        /// The network.
        network: String,
    },
    /// A disconnect is in progress.
    #[error("container {name} is being disconnected from network `{network}`: try again shortly")]
    Leaving {
        /// The container.
        name: String,
        /// The network.
        network: String,
    },
    /// The container is not in the network.
    #[error("container {name} is not connected to network `{network}`")]
    NotConnected {
        /// The container.
        name: String,
        /// The network.
        network: String,
    },
    /// The change is stored, but not applied yet.
    #[error(
        "the container's network change is not applied yet; the node keeps retrying, see its log for the cause"
    )]
    Slow,
}

impl PlaceError {
    /// Returns the error for the removal of a network that is not a user-defined local network.
    pub fn not_removable(network: String) -> Self {
        match is_predefined(&network) {
            true => Self::Local(LocalNetworkError::Predefined(network)),
            false => Self::Local(LocalNetworkError::NotFound(network)),
        }
    }

    /// Returns the gRPC status code.
    pub fn code(&self) -> Code {
        match self {
            Self::Local(error) => local_code(error),
            Self::Invalid(_) => Code::InvalidArgument,
            Self::Ledger(_) => Code::Internal,
            Self::Removed { .. } | Self::NotFound(_) => Code::NotFound,
            Self::Connected { .. } | Self::Unavailable { .. } => Code::AlreadyExists,
            Self::CutOff | Self::Unanswered(_) | Self::Untold | Self::Slow => Code::Unavailable,
            Self::SetUp(_)
            | Self::Refused(_)
            | Self::Malformed(_)
            | Self::NoWayForPorts
            | Self::NoOwnNetwork(_)
            | Self::NeedsStop { .. }
            | Self::Leaving { .. }
            | Self::NotConnected { .. } => Code::FailedPrecondition,
        }
    }
}

fn local_code(error: &LocalNetworkError) -> Code {
    match error {
        LocalNetworkError::Invalid(_)
        | LocalNetworkError::Ambiguous(_)
        | LocalNetworkError::Outside { .. } => Code::InvalidArgument,
        LocalNetworkError::NotFound(_) => Code::NotFound,
        LocalNetworkError::NameTaken(_) | LocalNetworkError::AddressInUse { .. } => Code::AlreadyExists,
        LocalNetworkError::Predefined(_)
        | LocalNetworkError::ReservedName(_)
        | LocalNetworkError::Overlap { .. }
        | LocalNetworkError::NoFreeSubnet
        | LocalNetworkError::InUse { .. }
        | LocalNetworkError::Exhausted(_) => Code::FailedPrecondition,
    }
}

impl From<PlaceError> for Status {
    fn from(error: PlaceError) -> Self {
        match error {
            PlaceError::Invalid(problems) | PlaceError::Local(LocalNetworkError::Invalid(problems)) => {
                problems.into()
            }
            error => Status::new(error.code(), full_chain(&error)),
        }
    }
}

impl From<AskError> for PlaceError {
    fn from(error: AskError) -> Self {
        match error {
            AskError::CutOff => Self::CutOff,
            AskError::Unanswered(reason) => Self::Unanswered(reason),
            AskError::NotFound(reason) => Self::NotFound(reason),
            AskError::Refused(reason) => Self::Refused(reason),
        }
    }
}
