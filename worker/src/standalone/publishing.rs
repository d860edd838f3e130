//! Assigns the host ports of a standalone container at each start.

use crate::{
    executor::Node,
    ledger::LedgerError,
    network::host_ports::{Listeners, PortError, host_ports},
};
use proto::{
    blocking,
    error_chain::Chain,
    model::{PortProtocol, PublishedPort, Task},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroU16,
    ops::RangeInclusive,
    sync::Arc,
};
use worker_core::{
    network::{HostPort, Opening, PortKey},
    own_task::{self, is_active, is_own},
};

/// Why ports can't be published.
#[derive(Debug, thiserror::Error)]
pub enum PublishingError {
    /// Every node has the port for a service.
    #[error("port {port} is an ingress port of service {service}: publish another port")]
    OfService {
        /// The port.
        port: PortKey,
        /// The service.
        service: String,
    },
    /// The range for an ephemeral port is exhausted.
    #[error("no free port from {} to {} on this node: stop containers, or specify another port", .0.start(), .0.end())]
    NoneFree(RangeInclusive<u16>),
    /// It can't be found out which are free.
    #[error("cannot determine which ports are free on this node: {0}")]
    Unknown(String),
    /// The ledger.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
}

/// Assigns free host ports to the ephemeral ones. Conflicts of fixed ports with processes and containers are found by the start.
pub(super) async fn publish(
    node: &Arc<Node>,
    ports: Vec<PublishedPort>,
    ranges: &BTreeMap<String, RangeInclusive<u16>>,
) -> Result<Vec<PublishedPort>, PublishingError> {
    if ports.is_empty() {
        return Ok(ports);
    }
    let key = |protocol: PortProtocol, port: NonZeroU16| PortKey { protocol: protocol.into(), port };
    let keys: BTreeSet<PortKey> =
        ports.iter().filter_map(|port| Some(key(port.protocol, port.published?))).collect();
    let mut taken = BTreeSet::new();
    for (table, _) in node.networks.told().iter().filter(|(table, _)| table.info.ingress) {
        for service in table.services.values() {
            let published = service.ports.iter().filter_map(|port| Some(key(port.protocol, port.published?)));
            for port in published {
                if keys.contains(&port) {
                    return Err(PublishingError::OfService { port, service: service.name.to_string() });
                }
                taken.insert(port);
            }
        }
    }
    if ports.iter().all(|port| port.published.is_some()) {
        return Ok(ports);
    }
    let listeners = Listeners::of(node.network.host()).await.map_err(unknown)?;
    let ledger = node.ledger.clone();
    let tasks = blocking(move || ledger.tasks()).await?;
    let holds_ports = |task: &&Task| !task.status.state.is_terminal() && (!is_own(task) || is_active(task));
    let others: Vec<_> = tasks.iter().filter(holds_ports).flat_map(|task| host_ports(&task.spec)).collect();
    taken.extend(others.iter().map(HostPort::key));
    let is_free = |protocol, port| {
        let key = key(protocol, port);
        !taken.contains(&key) && listeners.check_free(Opening { key, host_ip: None }).is_ok()
    };
    own_task::publish(ports, ranges, is_free).map_err(PublishingError::NoneFree)
}

fn unknown(error: PortError) -> PublishingError {
    PublishingError::Unknown(Chain(&error).to_string())
}
