//! A bridge device with its addresses and routes.

use std::collections::BTreeMap;

use ipnet::IpNet;
use proto::model::NetworkId;
use rtnetlink::LinkBridge;
use rtnetlink::packet_route::link::InfoKind;
use worker_core::network::Bridge;
use worker_core::network::addressing::GATEWAY_IPV6;
use worker_core::network::names::LINK_GROUP;

use crate::config::NetworkConfig;
use crate::error::NetworkError;
use crate::link_error::LinkError;
use crate::links::{Link, Links};
use crate::network::Network;
use crate::routes::{NextHop, Route};
use crate::sysctl::{self, Setting, kernel_has_ipv6};
use crate::uplink::{check_owner, host_settings};

impl Network {
    /// Finds a bridge of this node. Fails if another interface has the name.
    pub(crate) async fn own_bridge(&self, name: &str) -> Result<Option<Link>, NetworkError> {
        let link = self.host_links.find(name).await?;
        let is_foreign = |link: &Link| {
            link.kind != Some(InfoKind::Bridge) || check_owner(&self.config, &self.host, link).is_err()
        };
        match link.as_ref().is_some_and(is_foreign) {
            true => Err(NetworkError::BridgeNameTaken(name.to_owned())),
            false => Ok(link),
        }
    }

    pub(super) async fn ensure_bridge(&self, bridge: &Bridge, default_mtu: u32) -> Result<(), NetworkError> {
        let (links, name) = (&self.host_links, bridge.name.as_str());
        if self.own_bridge(name).await?.is_none() {
            let message =
                LinkBridge::new(name).up().address(bridge.mac().0.to_vec()).link_group(LINK_GROUP).build();
            links.add(name, message, "bridge", "CONFIG_BRIDGE").await?;
        }
        let link = links.expect(name).await?;
        if link.alias.is_none() {
            // Only an MTU that is set after the creation stays when the last port leaves.
            links.set_mtu(&link, bridge.mtu.map_or(default_mtu, u32::from)).await?;
            links.set_alias(&link, &self.config.uplink_alias()).await?;
        }
        if link.address != bridge.mac().0 {
            links.set_mac(&link, bridge.mac()).await?;
        }
        links.set_group(&link, LINK_GROUP).await?;
        sysctl::apply(&self.host, settings(bridge)).await?;
        links.set_up(&link).await?;
        for gateway in gateways(bridge) {
            let (destination, prefix) = (gateway.network(), gateway.prefix_len());
            let route = Route { destination, prefix, way: NextHop::Link(link.index) };
            if !has_route(links, &link, gateway).await?
                && (is_in_other_subnet(links, gateway).await? || !links.claim_route(route).await?)
            {
                return Err(NetworkError::SubnetRouted(gateway.trunc()));
            }
            links.put_address(&link, gateway.addr(), prefix).await?;
            if destination.is_ipv6() {
                // Neighbor discovery needs a link-local address, and the kernel adds its own late.
                links.put_subnet_address(&link, GATEWAY_IPV6.into(), 64).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn bridge_device_differences(
        &self,
        bridge: &Bridge,
    ) -> Result<Vec<String>, NetworkError> {
        let (links, name) = (&self.host_links, &bridge.name);
        let is_intact = |link: &Link| link.up && link.group == LINK_GROUP && link.address == bridge.mac().0;
        let Some(link) = links.find(name).await?.filter(is_intact) else {
            return Ok(vec![format!("the bridge {name} is missing, down or modified")]);
        };
        let mut differences = sysctl::differences(&self.host, settings(bridge)).await?;
        let addresses = links.addresses().await?;
        for gateway in gateways(bridge) {
            let has_address =
                addresses.iter().any(|it| it.link == link.index && it.address == gateway.addr());
            if !has_address || !has_route(links, &link, gateway).await? {
                differences.push(format!("the bridge {name} lacks the address or the route of {gateway}"));
            }
        }
        Ok(differences)
    }
}

/// Removes this node's bridges, except the `wanted` ones.
pub(crate) async fn remove_others(
    config: &NetworkConfig,
    links: &Links,
    wanted: &BTreeMap<NetworkId, Bridge>,
) -> Result<(), LinkError> {
    for link in links.list().await? {
        let is_own = link.kind == Some(InfoKind::Bridge) && link.alias == Some(config.uplink_alias());
        if is_own && wanted.values().all(|bridge| bridge.name != link.name) {
            links.delete(&link.name).await?;
        }
    }
    Ok(())
}

async fn has_route(links: &Links, link: &Link, gateway: IpNet) -> Result<bool, LinkError> {
    let routes = links.routes_by(link).await?;
    Ok(routes
        .iter()
        .any(|route| (route.destination, route.prefix) == (gateway.network(), gateway.prefix_len())))
}

/// Whether the host has joined a network that the bridge would cut off, as after a move to another LAN.
async fn is_in_other_subnet(links: &Links, gateway: IpNet) -> Result<bool, LinkError> {
    let routes = links.routes().await?;
    let mut subnets = routes.iter().filter_map(|route| IpNet::new(route.destination, route.prefix).ok());
    Ok(subnets.any(|net| {
        (gateway.prefix_len()..net.max_prefix_len()).contains(&net.prefix_len())
            && net.contains(&gateway.addr())
    }))
}

fn gateways(bridge: &Bridge) -> impl Iterator<Item = IpNet> + use<> {
    bridge.gateways().filter(|gateway| gateway.addr().is_ipv4() || kernel_has_ipv6())
}

fn settings(bridge: &Bridge) -> Vec<Setting> {
    let mut settings = host_settings(&bridge.name, bridge.ipv6.is_some() && kernel_has_ipv6());
    settings.push(Setting::new(format!("ipv4/conf/{}/accept_redirects", bridge.name), "0"));
    settings
}
