//! Errors of the encrypted data path.

use std::io;
use std::net::IpAddr;
use std::path::PathBuf;

use thiserror::Error;

use crate::link_error::LinkError;
use crate::namespace::NamespaceError;
use crate::overlay::OverlayFault;

/// The reason why the WireGuard device cannot be set up, inspected or removed.
#[derive(Debug, Error)]
pub enum DataPathError {
    /// The host has neither implementation's prerequisite.
    #[error(
        "cannot encrypt traffic on this host: load the kernel module wireguard or tun; the kernel has no WireGuard, \
         and /dev/net/tun cannot be opened"
    )]
    Unsupported(#[source] io::Error),
    /// The link leaves containers less than the minimum MTU.
    #[error(
        "cannot encrypt traffic: the interface with the data path address {address} has an MTU of {mtu}; raise it \
         to at least {needed}"
    )]
    LinkTooSmall {
        /// The data path address.
        address: IpAddr,
        /// The MTU of its link, in bytes.
        mtu: u32,
        /// The minimum, in bytes.
        needed: u32,
    },
    /// The data path address is neither local nor routed.
    #[error(
        "cannot encrypt traffic: no interface on this host has the data path address {0}, or a route to it; \
         restore the address, or join the cluster again with another --data-path-addr"
    )]
    NoAddress(IpAddr),
    /// The node has no key.
    #[error(
        "cannot encrypt traffic: this node has no WireGuard key; check that its data directory is writable"
    )]
    NoKey,
    /// Another socket has the port.
    #[error("cannot open WireGuard's port {0}/udp: it is in use; `ss -lunp` shows by which process")]
    PortInUse(u16),
    /// The directory of the control socket cannot be created or removed.
    #[error("cannot {verb} the directory {path}")]
    Directory {
        /// `create` or `remove`.
        verb: &'static str,
        /// The directory.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// There is no socket for probes.
    #[error("cannot open a socket to probe other nodes")]
    Probe(#[source] io::Error),
    /// The underlay namespace cannot be created or opened.
    #[error("cannot set up the underlay namespace")]
    Underlay(#[source] OverlayFault),
    /// The device or its process failed.
    #[error(transparent)]
    WireGuard(#[from] worker_wireguard::Error),
    /// A link, address or route cannot be read or changed.
    #[error(transparent)]
    Link(#[from] LinkError),
    /// A namespace cannot be entered or removed.
    #[error(transparent)]
    Namespace(#[from] NamespaceError),
}
