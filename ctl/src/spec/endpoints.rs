//! The networks of a standalone container, from `--network`, `--network-alias`, `--ip`, `--ip6` and `--link`.

use super::{each, given};
use crate::{
    args::run::NetworkArgs,
    parse::endpoint::{self, Endpoint},
};
use proto::{
    model::{Alias, Name, Problems},
    wire::{ContainerOptions, EndpointOptions, NetworkAttachment, TaskNetwork, TaskSpec},
};
use std::{collections::HashMap, mem};

const NETWORK: &str = "--network";

/// Sets the network mode or the attachments, and returns the endpoint options by network.
pub(super) fn apply(
    args: &NetworkArgs,
    task: &mut TaskSpec,
    options: &mut ContainerOptions,
    problems: &mut Problems,
) -> HashMap<String, EndpointOptions> {
    let mut endpoints = each(problems, NETWORK, &args.networks, endpoint::parse);
    if endpoints.len() < args.networks.len() {
        return HashMap::new();
    }
    if endpoints.is_empty() {
        endpoints.push(Endpoint::default());
    }
    add_flags(args, &mut endpoints[0], problems);
    if !endpoints.iter().any(|endpoint| is_mode(&endpoint.network)) {
        return attach(endpoints, task, problems);
    }
    if endpoints.len() > 1 {
        let message = "bridge, host, none and container:NAME cannot be combined with other networks: specify one \
                       of them, or only user-defined networks";
        problems.add(NETWORK, message);
    } else {
        set_mode(endpoints.remove(0), task, options, problems);
    }
    HashMap::new()
}

/// Whether a name selects a network mode instead of a user-defined network.
fn is_mode(name: &str) -> bool {
    matches!(name, "" | "default" | "bridge" | "host" | "none") || name.starts_with("container:")
}

/// Adds the options that apply to the first network.
fn add_flags(args: &NetworkArgs, first: &mut Endpoint, problems: &mut Problems) {
    let aliases = each(problems, "--network-alias", &args.network_aliases, str::parse::<Alias>);
    first.aliases.extend(aliases.iter().map(Alias::to_string));
    first.options.links.clone_from(&args.links);
    for (option, address, field) in [
        ("--ip", given(problems, "--ip", &args.ip, endpoint::ipv4), &mut first.options.ipv4_address),
        ("--ip6", given(problems, "--ip6", &args.ip6, endpoint::ipv6), &mut first.options.ipv6_address),
    ] {
        match address {
            Some(address) if field.is_empty() => *field = address,
            Some(_) => problems.add(option, "conflicts with the address in --network: specify it once"),
            None => {}
        }
    }
}

fn attach(
    endpoints: Vec<Endpoint>,
    task: &mut TaskSpec,
    problems: &mut Problems,
) -> HashMap<String, EndpointOptions> {
    let mut by_network = HashMap::new();
    for Endpoint { network, aliases, options } in endpoints {
        problems.take(NETWORK, network.parse::<Name>());
        if task.attachments.iter().any(|attachment| attachment.network == network) {
            problems.add(NETWORK, format!("network `{network}` is specified twice: merge the two options"));
        }
        if options != EndpointOptions::default() {
            by_network.insert(network.clone(), options);
        }
        task.attachments.push(NetworkAttachment { network, aliases, ..Default::default() });
    }
    by_network
}

fn set_mode(mode: Endpoint, task: &mut TaskSpec, options: &mut ContainerOptions, problems: &mut Problems) {
    let Endpoint { network, aliases, options: mut endpoint } = mode;
    match (network.as_str(), network.strip_prefix("container:")) {
        (_, Some("")) => problems.add(NETWORK, "`container:` has no container: use container:NAME"),
        (_, Some(container)) => options.network_container = container.to_owned(),
        ("host", _) => task.network = TaskNetwork::Host.into(),
        ("none", _) => task.network = TaskNetwork::None.into(),
        _ => {
            options.links = mem::take(&mut endpoint.links);
            if !endpoint.mac_address.is_empty() {
                let confinement = task.container.get_or_insert_default().confinement.get_or_insert_default();
                confinement.mac_address = mem::take(&mut endpoint.mac_address);
            }
        }
    }
    for (option, is_set) in [
        ("--network-alias", !aliases.is_empty()),
        ("--ip", !endpoint.ipv4_address.is_empty()),
        ("--ip6", !endpoint.ipv6_address.is_empty()),
        ("--mac-address", !endpoint.mac_address.is_empty()),
        ("--link", !endpoint.links.is_empty()),
    ] {
        if is_set {
            problems.add(option, "requires a user-defined network: create one, and pass it to --network");
        }
    }
}
