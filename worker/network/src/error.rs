//! What can go wrong with a node's network as a whole.

use std::io;
use std::path::PathBuf;

use thiserror::Error;
use worker_core::network::{LedgerError, NameError, PortKey};

use crate::data_path::DataPathError;
use crate::link_error::LinkError;
use crate::macvlan::MacvlanError;
use crate::namespace::NamespaceError;
use crate::nft::NftError;
use crate::overlay::OverlayError;
use crate::sysctl::SysctlError;

/// Why the network, or one container's part of it, could not be set up or taken down.
#[derive(Debug, Error)]
pub enum NetworkError {
    /// An id cannot be part of a name.
    #[error(transparent)]
    Name(#[from] NameError),
    /// A task cannot have what it asked for.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    /// A namespace could not be made, entered or removed.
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
    /// A network that spans nodes could not be opened or left.
    #[error(transparent)]
    Overlay(#[from] OverlayError),
    /// The WireGuard device could not be set up or removed.
    #[error(transparent)]
    DataPath(#[from] DataPathError),
    /// A network on a link of the node could not be opened or left.
    #[error(transparent)]
    Macvlan(#[from] MacvlanError),
    /// A relay in a container cannot listen.
    #[error("cannot relay container port {port} between IPv4 and IPv6; make the server listen on `::`")]
    Relay {
        /// The container's port.
        port: PortKey,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// Rules could not be loaded since the kernel lacks something they need.
    #[error("this kernel does not support the required nftables rules: {missing} is missing; {remedy}")]
    KernelLacks {
        /// What is missing.
        missing: String,
        /// What to do about it.
        remedy: String,
        /// How it showed.
        #[source]
        source: NftError,
    },
    /// A link of our name belongs to someone else.
    #[error(
        "the link {link} in the namespace {namespace} does not belong to this node (its alias is \
         {alias:?}): remove the other node, or the link"
    )]
    NameTaken {
        /// The link.
        link: String,
        /// The namespace.
        namespace: PathBuf,
        /// What its alias says, empty without one.
        alias: String,
    },
    /// Another interface has the name of a bridge.
    #[error(
        "interface {0} does not belong to this node: remove it, or recreate the network with another bridge name"
    )]
    BridgeNameTaken(String),
    /// The host has another route to the subnet of a bridge.
    #[error("the host already has a route to {0}: remove it, or recreate the network with another subnet")]
    SubnetRouted(ipnet::IpNet),
    /// A container's network has no bridge.
    #[error("network {0} has no bridge on this node: recreate the network")]
    NoBridge(proto::model::NetworkId),
    /// What something else changed is still so after it was put back.
    #[error("cannot repair network drift: {differences}")]
    Stays {
        /// What is not as it should be, in words.
        differences: String,
    },
    /// All link addresses are in use.
    #[error(
        "no link-local addresses are free for {link} in the namespace {namespace}: remove routes inside 169.254.0.0/16"
    )]
    NoLinkAddresses {
        /// The uplink.
        link: String,
        /// The namespace.
        namespace: PathBuf,
    },
    /// The folder of namespaces cannot be used.
    #[error("cannot {verb} the namespace directory {path}")]
    Folder {
        /// `list` or `remove`.
        verb: &'static str,
        /// The folder.
        path: PathBuf,
        /// What the system said.
        #[source]
        source: io::Error,
    },
}
