//! The Linux bridges of local networks, and the containers in them.

mod device;
mod port;

use std::collections::BTreeSet;
use std::sync::{MutexGuard, PoisonError};

use proto::error_chain::full_chain;
use proto::model::NetworkId;
use tracing::warn;
use worker_core::network::{Attachment, Bridge, BridgePort, LedgerError};

pub(crate) use device::remove_others;

use crate::error::NetworkError;
use crate::network::{Network, NodeTables};

impl Network {
    /// Creates a network's bridge, or completes it.
    pub async fn apply_bridge(&self, network: NetworkId, bridge: Bridge) -> Result<(), NetworkError> {
        let mut tables = self.tables.lock().await;
        // The rules come first, and must not be applied to another program's interface.
        self.own_bridge(&bridge.name).await?;
        let mut rules = tables.rules.clone();
        rules.bridges.insert(network, bridge.clone());
        self.load_host_rules(&mut tables, rules).await?;
        self.bridge_ids().insert(network);
        self.ensure_bridge(&bridge, tables.mtu).await
    }

    /// Removes a network's bridge, if it has one.
    pub async fn remove_bridge(&self, network: NetworkId) -> Result<(), NetworkError> {
        let mut tables = self.tables.lock().await;
        let mut rules = tables.rules.clone();
        if rules.bridges.remove(&network).is_some() {
            remove_others(&self.config, &self.host_links, &rules.bridges).await?;
            self.load_host_rules(&mut tables, rules).await?;
        }
        self.bridge_ids().remove(&network);
        Ok(())
    }

    /// Returns the networks that have a bridge.
    pub fn bridges(&self) -> BTreeSet<NetworkId> {
        self.bridge_ids().clone()
    }

    /// Sets a container's interfaces in bridges, and adds the default routes that it lacks. Its published ports follow with the
    /// next [`Network::publish`].
    pub async fn set_bridge_ports(
        &self,
        task: &str,
        ports: Vec<BridgePort>,
    ) -> Result<Attachment, NetworkError> {
        let before = self.attachment(task).ok_or_else(|| LedgerError::Unknown { task: task.to_owned() })?;
        if before.bridges.is_empty() && ports.is_empty() {
            return Ok(before);
        }
        // A container's first connection must not race with a pending change of these settings.
        self.apply_node_access().await?;
        self.apply_data_path_rules().await?;
        let _changing = self.links_change.read().await;
        for port in before.bridges.iter().filter(|port| !ports.contains(port)) {
            self.host_links.delete(&port.link(task)).await?;
        }
        let attachment = self.ledger().set_bridge_ports(task, ports)?;
        let bridges = {
            let mut tables = self.tables.lock().await;
            let rules = tables.rules.clone();
            self.load_host_rules(&mut tables, rules).await?;
            tables.rules.bridges.clone()
        };
        self.ensure_ports(&attachment, &bridges).await?;
        Ok(attachment)
    }

    /// Describes what the bridges and their ports lack on the host.
    pub(crate) async fn bridge_differences(&self, tables: &NodeTables) -> Result<Vec<String>, NetworkError> {
        let mut differences = Vec::new();
        for bridge in tables.rules.bridges.values() {
            differences.extend(self.bridge_device_differences(bridge).await?);
        }
        for attachment in self.attachments() {
            differences.extend(self.port_differences(&attachment, &tables.rules.bridges).await?);
        }
        Ok(differences)
    }

    /// Restores all bridges and ports. A failure is logged, and affects no other.
    pub(crate) async fn restore_bridges(&self, tables: &NodeTables) -> Result<(), NetworkError> {
        let bridges = &tables.rules.bridges;
        self.remove_orphaned_ports().await?;
        remove_others(&self.config, &self.host_links, bridges).await?;
        for bridge in bridges.values() {
            if let Err(error) = self.ensure_bridge(bridge, tables.mtu).await {
                warn!(bridge = bridge.name, error = full_chain(&error), "cannot restore bridge");
            }
        }
        for attachment in self.attachments() {
            // An intact container keeps the routes that it has set itself.
            if !self.port_differences(&attachment, bridges).await?.is_empty()
                && let Err(error) = self.ensure_ports(&attachment, bridges).await
            {
                warn!(task = attachment.task, error = full_chain(&error), "cannot restore bridge port");
            }
        }
        Ok(())
    }

    fn bridge_ids(&self) -> MutexGuard<'_, BTreeSet<NetworkId>> {
        self.bridge_ids.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
