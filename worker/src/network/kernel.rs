//! Backend to which cluster networks are applied: this node's kernel, shared with the host's own processes.

use crate::{
    ledger::Ledger,
    network::{ingress_ports::IngressPorts, networks::Networks},
};
use proto::model::{NetworkId, NetworkKind, NetworkTable};
use tokio::sync::Mutex;
use worker_network::{MacvlanError, Network, NetworkError, OverlayError};

/// What networks are carried out in.
pub(crate) trait Kernel {
    /// The networks it holds anything of, those of an earlier daemon among them.
    fn list(&self) -> Vec<NetworkId>;
    /// Makes a network what the managers say.
    async fn apply(&self, table: &NetworkTable) -> Result<Extent, KernelError>;
    /// Removes a network.
    async fn remove(&self, id: NetworkId) -> Result<(), KernelError>;
}

/// Says why a network can't be carried out.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KernelError {
    #[error(transparent)]
    Overlay(#[from] OverlayError),
    #[error(transparent)]
    Macvlan(#[from] MacvlanError),
    #[error(transparent)]
    Bridge(#[from] NetworkError),
}

/// How much of a network could be carried out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    Whole,
    /// All but published ports that programs of the node listen on, which are to be tried again.
    ButPorts,
}

/// The kernel of this node.
pub(crate) struct NodeKernel<'a> {
    network: &'a Network,
    networks: &'a Networks,
    ports: Mutex<IngressPorts>,
}

impl<'a> NodeKernel<'a> {
    pub(crate) fn new(network: &'a Network, networks: &'a Networks, ledger: Ledger) -> Self {
        Self { network, networks, ports: Mutex::new(IngressPorts::kept_in(ledger)) }
    }
}

impl Kernel for NodeKernel<'_> {
    fn list(&self) -> Vec<NetworkId> {
        let (overlays, macvlans) = (self.network.overlays(), self.network.macvlans());
        overlays.list().into_iter().chain(macvlans.list()).chain(self.network.bridges()).collect()
    }

    async fn apply(&self, table: &NetworkTable) -> Result<Extent, KernelError> {
        let id = table.info.id;
        if let Some(bridge) = self.networks.snapshot().local.get(id).and_then(|network| network.bridge()) {
            self.network.apply_bridge(id, bridge).await?;
            return Ok(Extent::Whole);
        }
        if let NetworkKind::Macvlan(_) = table.info.kind {
            self.network.macvlans().apply(&table.info).await?;
            return Ok(Extent::Whole);
        }
        if !table.info.ingress {
            self.network.overlays().apply(table).await?;
            return Ok(Extent::Whole);
        }
        let relays = self.network.relay_addresses().await;
        let limited = {
            let mut ports = self.ports.lock().await;
            let limited = ports.limit(self.network.host(), table, &relays).await;
            self.network.port_faults().set_occupied(ports.occupied());
            limited
        };
        self.network.overlays().apply(limited.as_ref().unwrap_or(table)).await?;
        self.network.sync_relays().await;
        Ok(if limited.is_some() { Extent::ButPorts } else { Extent::Whole })
    }

    async fn remove(&self, id: NetworkId) -> Result<(), KernelError> {
        if self.network.bridges().contains(&id) {
            return Ok(self.network.remove_bridge(id).await?);
        }
        if self.network.macvlans().list().contains(&id) {
            return Ok(self.network.macvlans().remove(id).await?);
        }
        self.network.overlays().remove(id).await?;
        self.network.sync_relays().await;
        self.ports.lock().await.network_removed(id).await;
        Ok(())
    }
}
