//! Converts the network mode, the endpoints and the links of a create request.

use super::{CreateBody, host::joined_container};
use crate::{container::host::items, network::connection::EndpointConfig};
use proto::{
    model::Problems,
    wire::{ContainerOptions, EndpointOptions, NetworkAttachment, TaskNetwork},
};
use std::{collections::HashMap, mem};

const BRIDGE: &str = "bridge";

/// The networks of a new container.
#[derive(Debug, Default)]
pub(super) struct Networks {
    pub mode: TaskNetwork,
    /// The primary network comes first.
    pub attachments: Vec<NetworkAttachment>,
    pub endpoints: HashMap<String, EndpointOptions>,
    /// `Config.MacAddress` if no endpoint can take it, so that the node rejects it.
    pub mac_address: String,
}

pub(super) fn read(body: &CreateBody, options: &mut ContainerOptions, problems: &mut Problems) -> Networks {
    let host = &body.host_config;
    let mut networks = Networks { mac_address: body.mac_address.clone(), ..Default::default() };
    if body.network_disabled {
        return Networks { mode: TaskNetwork::None, ..networks };
    }
    let primary = canonical(&host.network_mode);
    options.network_container = joined_container("HostConfig.NetworkMode", primary, problems);
    networks.mode = match primary {
        "host" => TaskNetwork::Host,
        "none" => TaskNetwork::None,
        _ => TaskNetwork::Node,
    };
    let has_endpoints = networks.mode == TaskNetwork::Node && options.network_container.is_empty();
    let sent = &body.networking_config.endpoints_config;
    let mut configs: Vec<(&str, EndpointConfig)> =
        sent.iter().map(|(name, config)| (canonical(name), config.clone())).collect();
    let position = configs.iter().position(|(name, _)| *name == primary);
    let config = position.map(|position| configs.remove(position).1);
    // As in Docker, endpoints replace the default network.
    let is_replaced =
        config.is_none() && host.network_mode != BRIDGE && primary == BRIDGE && !configs.is_empty();
    if has_endpoints && !is_replaced {
        configs.insert(0, (primary, config.unwrap_or_default()));
    }
    let mut links = items(&host.links);
    for (name, config) in configs {
        let (aliases, mut endpoint) = config.into_wire(problems);
        if networks.attachments.is_empty() {
            let mac_address = mem::take(&mut networks.mac_address);
            if endpoint.mac_address.is_empty() {
                endpoint.mac_address = mac_address;
            }
            // In a user-defined network, links belong to the endpoint. Most clients send them in both places.
            if name != BRIDGE {
                let links = mem::take(&mut links);
                if endpoint.links.is_empty() {
                    endpoint.links = links;
                }
            }
        }
        networks.attachments.push(NetworkAttachment {
            network: name.to_owned(),
            aliases,
            ..Default::default()
        });
        if endpoint != EndpointOptions::default() {
            networks.endpoints.insert(name.to_owned(), endpoint);
        }
    }
    options.links = links;
    networks
}

fn canonical(network: &str) -> &str {
    if ["", "default"].contains(&network) { BRIDGE } else { network }
}
