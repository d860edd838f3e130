//! The networks of a standalone container, from `--network`, `--network-alias`, `--ip`, `--ip6` and `--link`.

use super::{each, given};
use crate::{args::run::NetworkArgs, parse::endpoint};
use docker_core::container::builder::Endpoint;
use proto::model::{Alias, Name, Problems};

const NETWORK: &str = "--network";

/// Parses the networks, and rejects the combinations that Docker's CLI does.
pub(super) fn parse(args: &NetworkArgs, problems: &mut Problems) -> Vec<Endpoint> {
    let mut endpoints = each(problems, NETWORK, &args.networks, endpoint::parse);
    if endpoints.len() < args.networks.len() {
        return Vec::new();
    }
    if endpoints.is_empty() {
        endpoints.push(Endpoint::default());
    }
    add_flags(args, &mut endpoints[0], problems);
    if !endpoints.iter().any(|endpoint| is_mode(&endpoint.network)) {
        check_networks(&endpoints, problems);
    } else if let [mode] = &endpoints[..] {
        check_mode(mode, args, problems);
    } else {
        let message = "bridge, host, none and container:NAME cannot be combined with other networks: specify one \
                       of them, or only user-defined networks";
        problems.add(NETWORK, message);
    }
    endpoints
}

fn is_bridge(name: &str) -> bool {
    matches!(name, "" | "default" | "bridge")
}

/// Whether a name selects a network mode instead of a user-defined network.
fn is_mode(name: &str) -> bool {
    is_bridge(name) || matches!(name, "host" | "none") || name.starts_with("container:")
}

/// Adds the options that apply to the first network.
fn add_flags(args: &NetworkArgs, first: &mut Endpoint, problems: &mut Problems) {
    let aliases = each(problems, "--network-alias", &args.network_aliases, str::parse::<Alias>);
    first.aliases.extend(aliases.iter().map(Alias::to_string));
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

fn check_networks(endpoints: &[Endpoint], problems: &mut Problems) {
    for (index, Endpoint { network, .. }) in endpoints.iter().enumerate() {
        problems.take(NETWORK, network.parse::<Name>());
        if endpoints[..index].iter().any(|earlier| earlier.network == *network) {
            problems.add(NETWORK, format!("network `{network}` is specified twice: merge the two options"));
        }
    }
}

fn check_mode(mode: &Endpoint, args: &NetworkArgs, problems: &mut Problems) {
    let Endpoint { network, aliases, options: endpoint } = mode;
    for (option, is_set) in [
        ("--network-alias", !aliases.is_empty()),
        ("--ip", !endpoint.ipv4_address.is_empty()),
        ("--ip6", !endpoint.ipv6_address.is_empty()),
        ("--mac-address", !endpoint.mac_address.is_empty() && !is_bridge(network)),
        ("--link", !args.links.is_empty() && !is_bridge(network)),
    ] {
        if is_set {
            problems.add(option, "requires a user-defined network: create one, and pass it to --network");
        }
    }
}
