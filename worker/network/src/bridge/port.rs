//! The veth pairs between containers and bridges.

use std::collections::{BTreeMap, BTreeSet};

use proto::model::NetworkId;
use tracing::debug;
use worker_core::network::names::BRIDGE_PORT_GROUP;
use worker_core::network::{Attachment, Bridge, BridgePort};
use worker_core::overlay::Interface;

use crate::error::NetworkError;
use crate::links::{Link, Links, VethPair};
use crate::namespace::Namespace;
use crate::network::Network;
use crate::routes::Route;
use crate::sysctl::{self, Setting};

impl Network {
    /// Adds or removes the alternative name `eth1` of a bridge's `eth0`, for containers that were configured for a routed
    /// network. It must be absent while other interfaces change, because it takes part in every lookup by name.
    pub async fn set_eth1_alias(&self, attachment: &Attachment, is_wanted: bool) -> Result<(), NetworkError> {
        if attachment.bridges.iter().all(|port| port.interface != Interface(0)) {
            return Ok(());
        }
        let inside = Links::of(&Namespace::open(&attachment.netns)?).await?;
        let Some(link) = inside.find("eth0").await? else { return Ok(()) };
        let changed = match is_wanted {
            true => inside.handle.link().property_add_altname(link.index, ["eth1"]).execute().await,
            false => inside.handle.link().property_del_altname(link.index, ["eth1"]).execute().await,
        };
        if let Err(error) = changed {
            // Another interface has the name, or the kernel is older than 5.5.
            debug!(task = attachment.task, %error, "alternative interface name unchanged");
        }
        Ok(())
    }

    /// Creates or completes a container's ports, and adds the default routes that it lacks.
    pub(super) async fn ensure_ports(
        &self,
        attachment: &Attachment,
        bridges: &BTreeMap<NetworkId, Bridge>,
    ) -> Result<(), NetworkError> {
        if attachment.bridges.is_empty() {
            return Ok(());
        }
        let namespace = Namespace::open(&attachment.netns)?;
        let (inside, external) = (Links::of(&namespace).await?, attachment.external_addresses());
        for port in &attachment.bridges {
            let bridge = bridges.get(&port.network).ok_or(NetworkError::NoBridge(port.network))?;
            let (icc, bridge) = (bridge.icc, self.host_links.expect(&bridge.name).await?);
            let (name, peer) = (port.link(&attachment.task), port.interface.to_string());
            let present = match self.host_links.find(&name).await?.zip(inside.find(&peer).await?) {
                Some((link, _)) => link,
                None => {
                    // It may lead to the namespace of an earlier run.
                    self.host_links.delete(&name).await?;
                    let (mtu, group) = (bridge.mtu, BRIDGE_PORT_GROUP);
                    self.host_links
                        .add_veth(VethPair { name: &name, peer: &peer, peer_in: &namespace, mtu, group })
                        .await?
                }
            };
            if !is_port_of(&present, &bridge) {
                self.plug(&name, port, (&namespace, &inside), &bridge, icc).await?;
            }
            let link = inside.expect(&peer).await?;
            for held in port.addresses.iter().filter(|held| external.contains(held)) {
                inside.claim_route(Route::default_by(held.gateway, &link)).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn port_differences(
        &self,
        attachment: &Attachment,
        bridges: &BTreeMap<NetworkId, Bridge>,
    ) -> Result<Vec<String>, NetworkError> {
        let mut differences = Vec::new();
        for port in &attachment.bridges {
            let Some(bridge) = bridges.get(&port.network) else { continue };
            let name = port.link(&attachment.task);
            let links = self.host_links.find(&name).await?.zip(self.host_links.find(&bridge.name).await?);
            if !links.is_some_and(|(link, bridge)| is_port_of(&link, &bridge)) {
                differences
                    .push(format!("the link {name} is not an active port of the bridge {}", bridge.name));
            }
        }
        Ok(differences)
    }

    /// Removes the ports of containers that exited while no daemon ran. Their namespaces can outlive them, and answer ARP.
    pub(super) async fn remove_orphaned_ports(&self) -> Result<(), NetworkError> {
        let (links, attachments) = (self.host_links.list().await?, self.attachments());
        let own: BTreeSet<u32> = links
            .iter()
            .filter(|it| it.alias == Some(self.config.uplink_alias()))
            .map(|it| it.index)
            .collect();
        let held: BTreeSet<String> =
            attachments.iter().flat_map(|it| it.bridges.iter().map(|port| port.link(&it.task))).collect();
        for link in links.iter().filter(|link| link.group == BRIDGE_PORT_GROUP && !held.contains(&link.name))
        {
            if link.controller.is_some_and(|bridge| own.contains(&bridge)) {
                self.host_links.delete(&link.name).await?;
            }
        }
        Ok(())
    }

    /// Configures both ends. The host's comes up last, so that an interrupted attempt is repeated.
    async fn plug(
        &self,
        name: &str,
        port: &BridgePort,
        (namespace, inside): (&Namespace, &Links),
        bridge: &Link,
        icc: bool,
    ) -> Result<(), NetworkError> {
        sysctl::apply(namespace, settings(port)).await?;
        let peer = inside.expect(&port.interface.to_string()).await?;
        inside.set_mac(&peer, port.mac).await?;
        inside.set_up(&peer).await?;
        for held in &port.addresses {
            inside.put_subnet_address(&peer, held.address, held.prefix).await?;
        }
        let link = self.host_links.expect(name).await?;
        self.host_links.add_to_bridge(&link, bridge, !icc).await?;
        self.host_links.set_up(&link).await?;
        // The kernel defers carrier changes by up to a second, unless the link is queried.
        self.host_links.find(name).await?;
        self.host_links.find(&bridge.name).await?;
        inside.find(&peer.name).await?;
        // Announces the address, whose previous owner may have had another MAC address.
        Ok(inside.set_mac(&peer, port.mac).await?)
    }
}

fn is_port_of(link: &Link, bridge: &Link) -> bool {
    link.up && link.controller == Some(bridge.index)
}

fn settings(port: &BridgePort) -> Vec<Setting> {
    let conf = |family: &str, key: &str, value| {
        Setting::new(format!("{family}/conf/{}/{key}", port.interface), value)
    };
    let mut settings = vec![conf("ipv4", "arp_notify", "1")];
    if port.addresses.iter().any(|held| held.address.is_ipv6()) {
        let ipv6 = [("disable_ipv6", "0"), ("accept_ra", "0"), ("accept_dad", "0"), ("ndisc_notify", "1")];
        settings.extend(ipv6.map(|(key, value)| conf("ipv6", key, value)));
    }
    settings
}
