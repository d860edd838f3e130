//! The one exception to the isolation of containers in the ingress network: edge proxies may connect to route ports.
//!
//! The proxy's node enforces it. To the task's node the proxy is one more client that arrived through that node, so replies
//! return as those of published ports do ([`super::mesh`]).

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::num::NonZeroU16;

use proto::model::{NetworkInfo, NetworkService, NodeId, TaskId};

use super::elements::{self, Elements};
use super::names::container_link;
use super::sets::Set;

/// The edge proxies of this node and their permitted destinations.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProxyAccess {
    /// The proxies on this node, with their addresses.
    pub proxies: BTreeMap<TaskId, Ipv4Addr>,
    /// The addresses and TCP ports of routed tasks on all nodes.
    routed: BTreeSet<(Ipv4Addr, NonZeroU16)>,
}

impl ProxyAccess {
    /// Adds a service's endpoints in every state, so that a port is open before its task serves and while it drains.
    /// Returns whether all entries were new.
    pub(super) fn add(&mut self, info: &NetworkInfo, service: &NetworkService, me: NodeId) -> bool {
        let mut is_disjoint = true;
        for port in service.route_ports.iter().copied().filter_map(NonZeroU16::new) {
            for endpoint in service.endpoints.values() {
                is_disjoint &= self.routed.insert((info.ipv4_address(endpoint.number), port));
            }
        }
        if service.edge {
            for (task, endpoint) in service.endpoints.iter().filter(|(_, endpoint)| endpoint.node == me) {
                is_disjoint &= self.proxies.insert(*task, info.ipv4_address(endpoint.number)).is_none();
            }
        }
        is_disjoint
    }

    /// Removes the entries that `other` has.
    pub(super) fn remove(&mut self, other: &Self) {
        other.proxies.keys().for_each(|task| _ = self.proxies.remove(task));
        other.routed.iter().for_each(|socket| _ = self.routed.remove(socket));
    }

    /// Returns the set elements that `other` does not have.
    pub(super) fn elements_besides(&self, other: &Self) -> Elements {
        let proxies =
            self.proxies.iter().filter(|(task, address)| other.proxies.get(*task) != Some(*address));
        let proxies = proxies.map(|(task, address)| elements::of_proxy(&container_link(*task), *address));
        let routed = self.routed.difference(&other.routed);
        proxies.chain(routed.map(|(address, port)| elements::of_routed(*address, *port))).collect()
    }

    /// Renders the forward rule. It matches the link too: a container that inherits a proxy's address gains nothing from a
    /// table that is out of date.
    pub(super) fn rule() -> String {
        let (proxies, routed) = (Set::Proxies.name(), Set::Routed.name());
        format!("iifname . ip saddr @{proxies} ip daddr . tcp dport @{routed} accept")
    }
}
