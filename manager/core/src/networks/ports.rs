//! Allocation of the numbers of published ports.
//!
//! A port of every node is one service's in the whole cluster, at whichever addresses it is published. Ports of the tasks'
//! own nodes are leased by the scheduler, but nobody can publish the same one on every node. While an update may still be
//! rolled back by itself, its service holds the ports of both specs: going back must not fail.

use crate::state::{
    State,
    invariants::ports::{PortNumber, held, published, specs},
};
use proto::model::{CHOSEN_PORTS, Node, PortMode, PortProtocol, PublishedPort, Service};
use std::{collections::BTreeSet, num::NonZeroU16};

/// No port is left to choose.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "no free port for target {target}/{protocol}, {} to {} are all in use: specify one with \
     published=PORT, or remove a service that uses one",
    CHOSEN_PORTS.start(), CHOSEN_PORTS.end()
)]
pub struct NoPortLeft {
    /// The transport.
    pub protocol: PortProtocol,
    /// The port in the container.
    pub target: NonZeroU16,
}

/// The ports of every node among them.
pub fn of_every_node(service: &Service) -> impl Iterator<Item = PublishedPort> {
    published(service).filter(|port| port.mode == PortMode::Ingress)
}

/// Chooses a number for each port that is published on every node without one. A port keeps the number it has as long as
/// it is published; a new one gets the lowest that nobody has.
pub(crate) fn choose(state: &State, service: &mut Service) -> Result<(), NoPortLeft> {
    let lacks_number = |port: &&PublishedPort| port.published.is_none() && port.mode == PortMode::Ingress;
    let wanted: BTreeSet<(PortProtocol, NonZeroU16)> = specs(service)
        .flat_map(|spec| spec.ports.iter().filter(lacks_number))
        .map(|port| (port.protocol, port.target))
        .collect();
    let mut known = std::mem::take(&mut service.chosen_ports);
    if wanted.is_empty() {
        return Ok(());
    }
    // Nothing is chosen now, so these are the ports that people named.
    let named = held(service).into_iter();
    let others = state.services().filter(|other| other.id != service.id).flat_map(|other| held(other));
    let mut taken: BTreeSet<PortNumber> = named.chain(others).map(|(port, _)| port).collect();
    known.retain(|key, number| {
        wanted.contains(key) && taken.insert(PortNumber { protocol: key.0, number: *number })
    });
    for (protocol, target) in wanted {
        if known.contains_key(&(protocol, target)) {
            continue;
        }
        let mut free = CHOSEN_PORTS.filter_map(NonZeroU16::new).filter(|&number| {
            let port = PortNumber { protocol, number };
            !taken.contains(&port) && user_of(state, port).is_none()
        });
        let number = free.next().ok_or(NoPortLeft { protocol, target })?;
        taken.insert(PortNumber { protocol, number });
        known.insert((protocol, target), number);
    }
    service.chosen_ports = known;
    Ok(())
}

/// Returns the reason why the cluster itself needs a port on every node, if it does.
pub(crate) fn user_of(state: &State, port: PortNumber) -> Option<&'static str> {
    let serves_there = |node: &Node| {
        let addr = node.manager.as_ref().map(|manager| manager.addr.as_str()).unwrap_or_default();
        addr.rsplit_once(':').and_then(|(_, number)| number.parse().ok()) == Some(port.number.get())
    };
    match port.protocol {
        PortProtocol::Tcp => {
            state.nodes().any(|node| serves_there(node)).then_some("a manager listens on it")
        }
        PortProtocol::Udp => {
            let (cluster, number) = (state.cluster()?, port.number.get());
            if cluster.encryption.is_some_and(|encryption| encryption.port == number) {
                Some("nodes use it for WireGuard traffic")
            } else {
                (cluster.spec.data_path.port == number).then_some("nodes use it for VXLAN traffic")
            }
        }
        PortProtocol::Sctp => None,
    }
}
