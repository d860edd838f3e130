//! Errors of local networks.

use std::net::IpAddr;

use ipnet::IpNet;
use proto::model::{Name, Problems};

/// Why a request about a local network is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LocalNetworkError {
    /// The request is invalid.
    #[error(transparent)]
    Invalid(#[from] Problems),
    /// The name is that of a predefined network.
    #[error("{0} is a pre-defined network and cannot be created: choose another name")]
    ReservedName(String),
    /// The network is predefined.
    #[error("{0} is a pre-defined network and cannot be removed")]
    Predefined(String),
    /// Another local network has the name.
    #[error("network with name {0} already exists: remove it, or choose another name")]
    NameTaken(Name),
    /// The subnet is in use. Docker's clients match the start of the message.
    #[error(
        "Pool overlaps with other one on this address space: {subnet} overlaps {other} of network \
         `{network}`; choose another subnet"
    )]
    Overlap {
        /// The requested subnet.
        subnet: IpNet,
        /// The subnet that is in use.
        other: IpNet,
        /// The network that has it.
        network: String,
    },
    /// All default subnets are in use.
    #[error(
        "all predefined address pools have been fully subnetted: remove unused networks, or specify --subnet"
    )]
    NoFreeSubnet,
    /// No network has the name or ID.
    #[error("network {0} not found; `shoal network ls` lists the networks")]
    NotFound(String),
    /// Several IDs have the prefix.
    #[error("network ID prefix {0} is ambiguous: use a longer prefix")]
    Ambiguous(String),
    /// Running containers are in the network.
    #[error("network {network} has active endpoints: stop or disconnect {containers} first")]
    InUse {
        /// The network.
        network: Name,
        /// The names of the containers.
        containers: String,
    },
    /// A fixed address is not in the network.
    #[error("invalid address {address}: it is not a host address in a subnet of network `{network}`")]
    Outside {
        /// The address.
        address: IpAddr,
        /// The network.
        network: Name,
    },
    /// A fixed address is taken or reserved.
    #[error("Address already in use: {address} is taken or reserved in network `{network}`; choose another")]
    AddressInUse {
        /// The address.
        address: IpAddr,
        /// The network.
        network: Name,
    },
    /// All addresses of the range are taken.
    #[error("network `{0}` has no free address: stop some of its containers, or use a larger subnet")]
    Exhausted(Name),
}
