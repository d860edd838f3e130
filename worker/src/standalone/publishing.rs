//! The node's ports that lead to its own containers: free ones where people name none, and none that services have.

use crate::{
    blocking::blocking,
    executor::Node,
    ledger::LedgerError,
    network::host_ports::{Listeners, PortError, host_ports},
};
use proto::{
    error_chain::Chain,
    model::{PortProtocol, PublishedPort},
};
use std::{collections::BTreeSet, num::NonZeroU16, sync::Arc};
use worker_core::{
    network::{Opening, PortKey},
    own_task,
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
    /// None is left to choose.
    #[error("no free port from {} to {} on this node: remove containers, or specify a port", own_task::CHOSEN_PORTS.start(), own_task::CHOSEN_PORTS.end())]
    NoneFree,
    /// It can't be found out which are free.
    #[error("cannot determine which ports are free on this node: {0}")]
    Unknown(String),
    /// The ledger.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
}

/// Publishes the ports of a container on this node. That nobody else has those that were named is found out when it is started.
pub(super) async fn publish(
    node: &Arc<Node>,
    ports: Vec<PublishedPort>,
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
    let listeners = Listeners::of(node.network.host()).await.map_err(unknown)?;
    let ledger = node.ledger.clone();
    let tasks = blocking(move || ledger.tasks()).await?;
    taken.extend(tasks.iter().flat_map(|task| host_ports(&task.spec)).map(|port| port.key()));
    let is_free = |protocol, port| {
        let key = key(protocol, port);
        !taken.contains(&key) && listeners.check_free(Opening { key, host_ip: None }).is_ok()
    };
    own_task::publish(ports, is_free).ok_or(PublishingError::NoneFree)
}

fn unknown(error: PortError) -> PublishingError {
    PublishingError::Unknown(Chain(&error).to_string())
}
