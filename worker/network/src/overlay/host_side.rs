//! The host that the networks of a node are made on.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;

use tokio::sync::watch;
use worker_core::network::{Guard, Relay, Subnets};
use worker_core::overlay::Transport;

use crate::data_path::Underlay;
use crate::held::HeldNamespaces;
use crate::links::Links;
use crate::namespace::Namespace;
use crate::netlink_watch::NetlinkChanges;
use crate::overlay::hold::Awaited;

/// The host's part of what networks need.
#[derive(Debug)]
pub(crate) struct HostSide {
    pub(crate) namespace: Namespace,
    pub(crate) links: Links,
    /// Where changes are reported that somebody makes.
    pub(crate) alarms: NetlinkChanges,
    /// The namespaces of the node's containers.
    pub(crate) containers: HeldNamespaces,
    /// The guard when the network was opened; it selects the link group of the ingress uplink.
    pub(crate) guard: Guard,
    /// Where the node's own containers have their addresses from.
    pub(crate) subnets: Subnets,
    /// Whether the kernel has IPv6.
    pub(crate) ipv6: bool,
    /// Where services are named that clients wait for.
    pub(crate) awaited: Awaited,
    /// The desired relays of ingress ports.
    pub(crate) ingress_relays: watch::Sender<BTreeSet<Relay>>,
    /// Whether the ingress ports reject new connections, because the host shuts down.
    pub(crate) is_ingress_closed: AtomicBool,
    /// The desired transport of VXLAN packets.
    pub(crate) transport: watch::Sender<Transport>,
    /// The namespace of the VXLAN socket while traffic is encrypted.
    pub(crate) underlay: Underlay,
}
