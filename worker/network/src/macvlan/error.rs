//! What can go wrong with a network on a link of the node.

use proto::model::{MacvlanMode, NetworkId};
use thiserror::Error;

use crate::link_error::LinkError;
use crate::namespace::NamespaceError;
use crate::nft::NftError;
use crate::sysctl::SysctlError;

/// Why a network on a link of the node could not be set up, joined or left.
#[derive(Debug, Error)]
pub enum MacvlanError {
    /// The network is of another kind.
    #[error("network {0} is not a macvlan network")]
    OtherKind(NetworkId),
    /// The node has no such link.
    #[error(
        "parent interface {parent} not found on this node: create it, or label the nodes that have it and \
         use --constraint node.labels.NAME==VALUE"
    )]
    NoParent {
        /// The link.
        parent: String,
    },
    /// The link is switched off.
    #[error("parent interface {parent} is down on this node: run `ip link set {parent} up`")]
    ParentDown {
        /// The link.
        parent: String,
    },
    /// The network asks for packets that the link does not take.
    #[error(
        "the network requests an MTU of {asked}, but parent interface {parent} on this node has {mtu}: \
         raise the interface's MTU, or create the network without -o mtu"
    )]
    ParentTooSmall {
        /// The link.
        parent: String,
        /// What the network asks for, in bytes.
        asked: u16,
        /// The link's MTU, in bytes.
        mtu: u32,
    },
    /// Something else has the link.
    #[error(
        "parent interface {parent} is in use on this node: {}",
        match mode {
            MacvlanMode::Passthru => "macvlan_mode=passthru allows only one container, so run one task per node",
            _ => "an interface that is part of a bridge or bond, or used with macvlan_mode=passthru, cannot be shared",
        }
    )]
    ParentBusy {
        /// The link.
        parent: String,
        /// How it was to be used.
        mode: MacvlanMode,
    },
    /// The kernel did not do what was asked.
    #[error("cannot {verb} network {network} on parent interface {parent}")]
    Failed {
        /// `join` and so on.
        verb: &'static str,
        /// The network.
        network: NetworkId,
        /// The link.
        parent: String,
        /// What failed.
        #[source]
        source: MacvlanFault,
    },
    /// The node's links cannot be listed or removed.
    #[error("cannot {verb} the macvlan parent interfaces of this node")]
    Links {
        /// `list` or `remove`.
        verb: &'static str,
        /// What failed.
        #[source]
        source: MacvlanFault,
    },
}

/// What failed.
#[derive(Debug, Error)]
pub enum MacvlanFault {
    /// A namespace could not be entered.
    #[error(transparent)]
    Namespace(#[from] NamespaceError),
    /// A link, address or route could not be made.
    #[error(transparent)]
    Link(#[from] LinkError),
    /// A kernel setting could not be made.
    #[error(transparent)]
    Sysctl(#[from] SysctlError),
    /// Rules could not be loaded.
    #[error(transparent)]
    Nft(#[from] NftError),
}
