//! Changes to the `eth0` of an attached container: whether it exists, what it reaches, and the host's routes through it.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use worker_core::network::{Access, Attachment, LedgerError, Ruleset, TaskShort};

use crate::container;
use crate::error::NetworkError;
use crate::links::Link;
use crate::network::Network;
use crate::routes::Route;

impl Network {
    /// Changes what a container reaches through `eth0`, which is created if it is missing; no other interface may then
    /// have that name. `None` removes `eth0`, with its routes and published ports.
    pub async fn set_access(&self, task: &str, access: Option<Access>) -> Result<Attachment, NetworkError> {
        let short = TaskShort::of(task)?;
        if access.is_none() && self.attachment(task).is_some_and(|held| !held.addresses.is_empty()) {
            self.publish(task, &[]).await?;
            self.set_routed(task, Vec::new()).await?;
        }
        let mtu = self.tables.lock().await.mtu;
        let _changing = self.links_change.read().await;
        if access.is_none() {
            self.sandbox_links.delete(&short.link()).await?;
        }
        let attachment = self.ledger().set_access(task, access)?;
        if access.is_some() {
            container::rejoin(&attachment, &short, &self.sandbox_links, mtu).await?;
        }
        Ok(attachment)
    }

    /// Sets the addresses at which the host reaches a container. Its published ports follow with the next
    /// [`Network::publish`].
    pub async fn set_routed(&self, task: &str, routed: Vec<Ipv4Addr>) -> Result<Attachment, NetworkError> {
        let short = TaskShort::of(task)?;
        let before = self.attachment(task).ok_or_else(|| LedgerError::Unknown { task: task.to_owned() })?;
        if before.routed == routed {
            return Ok(before);
        }
        let after = Attachment { routed, ..before.clone() };
        let rules = self.tables.lock().await.rules.clone();
        let _changing = self.links_change.read().await;
        if let Some(link) = self.sandbox_links.find(&short.link()).await? {
            let wanted = after.indirect_routes();
            for (address, next_hop) in before.indirect_routes() {
                if !wanted.contains(&(address, next_hop)) {
                    self.sandbox_links.delete_route(Route::to_address(address, next_hop, &link)).await?;
                }
            }
            container::put_indirect_routes(&after, &self.sandbox_links, &link).await?;
            self.sandbox_links.set_group(&link, after.link_group()).await?;
        }
        // If the uplink is missing, drift repair restores it with its routes.
        if let Some(uplink) = self.host_links.find(&rules.node.uplink()).await? {
            for &address in &before.routed {
                if !after.routed.contains(&address) {
                    self.host_links.delete_route(host_route(address, &rules, &uplink)).await?;
                }
            }
            for &address in &after.routed {
                self.host_links.claim_route(host_route(address, &rules, &uplink)).await?;
            }
        }
        let attachment = self.ledger().set_routed(task, after.routed)?;
        Ok(attachment)
    }

    /// Restores the host's routes to containers, and removes those to containers that have exited.
    pub(crate) async fn sync_host_routes(&self, rules: &Ruleset) -> Result<(), NetworkError> {
        let uplink = self.host_links.expect(&rules.node.uplink()).await?;
        let wanted: BTreeSet<Ipv4Addr> =
            self.attachments().into_iter().flat_map(|held| held.routed).collect();
        let next_hop = IpAddr::V4(rules.uplink.sandbox_ipv4());
        for route in self.host_links.routes_by(&uplink).await? {
            let IpAddr::V4(address) = route.destination else { continue };
            if route.made
                && route.prefix == 32
                && route.gateway == Some(next_hop)
                && !wanted.contains(&address)
            {
                self.host_links.delete_route(host_route(address, rules, &uplink)).await?;
            }
        }
        for address in wanted {
            self.host_links.claim_route(host_route(address, rules, &uplink)).await?;
        }
        Ok(())
    }
}

/// Returns the host's route to a container. It never replaces a route that exists, which may be another daemon's.
fn host_route(address: Ipv4Addr, rules: &Ruleset, uplink: &Link) -> Route {
    Route::to_address(IpAddr::V4(address), IpAddr::V4(rules.uplink.sandbox_ipv4()), uplink)
}
