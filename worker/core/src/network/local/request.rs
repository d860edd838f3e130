//! Validates a request for a local network and allocates its subnets.

use std::collections::BTreeMap;
use std::mem;
use std::net::{IpAddr, Ipv6Addr};
use std::ops::RangeInclusive;

use ipnet::{IpNet, Ipv6Net};
use proto::model::{
    IPV6_MTU_MIN, Ipv4Pool, Ipv6Pool, NetworkId, NetworkKind, NetworkSpec, Problems, Timestamp,
    field_path as field,
};
use proto::wire;

use super::bridge_options::{ICC, MASQUERADE};
use super::{
    AddressPool, LocalNetwork, LocalNetworkError, LocalNetworks, bridge_options, is_predefined, pool,
};
use crate::network::choice::overlap;
use crate::network::endpoint::BRIDGE;

/// The prefix of Docker's driver options.
pub(super) const DOCKER_OPTION: &str = "com.docker.network.";

/// Options, without [`DOCKER_OPTION`], of which only Docker's default value is supported.
const FIXED_OPTIONS: [(&str, &str); 7] = [
    ("bridge.default_bridge", "false"),
    ("bridge.gateway_mode_ipv4", "nat"),
    ("bridge.gateway_mode_ipv6", "nat"),
    ("bridge.host_binding_ipv4", "0.0.0.0"),
    ("bridge.inhibit_ipv4", "false"),
    ("container_iface_prefix", "eth"),
    ("enable_ipv4", "true"),
];

/// The prefix lengths of IPv6 subnets. Cluster networks allow fewer, because each of their host indexes needs an address.
const IPV6_PREFIXES: RangeInclusive<u8> = 16..=125;

/// Host routes with a shorter prefix count as default routes. Full-tunnel VPNs add 0.0.0.0/1 and 128.0.0.0/1.
const ROUTE_PREFIX_MIN: u8 = 8;

/// What a new network must take into account, in addition to other local networks.
#[derive(Debug, Clone, Default)]
pub struct Surroundings {
    /// The subnets of the network `bridge`, which no network may overlap.
    pub bridge: Vec<IpNet>,
    /// The destinations of the host's routes, which default subnets avoid.
    pub routes: Vec<IpNet>,
    /// The cluster's subnets and address pools, which default subnets avoid.
    pub cluster: Vec<IpNet>,
    /// The daemon's pools for default subnets; empty for the built-in ones.
    pub pools: Vec<AddressPool>,
    /// The names of the host's interfaces.
    pub interfaces: Vec<String>,
}

/// Returns the network for a request.
pub fn create(
    request: wire::CreateLocalNetworkRequest,
    (id, created_at): (NetworkId, Timestamp),
    existing: &LocalNetworks,
    around: &Surroundings,
) -> Result<LocalNetwork, LocalNetworkError> {
    let requested = request.spec.unwrap_or_default();
    if is_predefined(&requested.name) {
        return Err(LocalNetworkError::ReservedName(requested.name));
    }
    let options: BTreeMap<String, String> = requested.options.clone().into_iter().collect();
    let ipv6_range =
        requested.pools.iter().find(|pool| pool.subnet.contains(':')).map(|pool| pool.range.clone());
    let spec = parse_spec(requested)?;
    if existing.iter().any(|other| other.spec.name == spec.name) {
        return Err(LocalNetworkError::NameTaken(spec.name));
    }
    let mut in_use: Vec<(IpNet, String)> =
        around.bridge.iter().map(|net| (*net, BRIDGE.to_owned())).collect();
    for other in existing.iter() {
        in_use.extend(other.subnets().into_iter().map(|net| (net, other.spec.name.to_string())));
    }
    let routes: Vec<IpNet> =
        around.routes.iter().copied().filter(|route| route.prefix_len() >= ROUTE_PREFIX_MIN).collect();
    let avoided = in_use.iter().map(|(net, _)| net).chain(&routes).chain(&around.cluster);
    let avoided: Vec<IpNet> = avoided.copied().collect();
    let ipv4 = spec
        .ipv4_pool
        .or_else(|| default_ipv4(&around.pools, &avoided))
        .ok_or(LocalNetworkError::NoFreeSubnet)?;
    let ipv6 = spec.ipv6_pool.or_else(|| spec.ipv6.then(|| default_ipv6(id)));
    // An IPv6 subnet is often a part of the host's, which is harmless.
    let is_shadowed = |route: &&IpNet| {
        overlap(route, &IpNet::V4(ipv4.subnet))
            || ipv6.is_some_and(|pool| IpNet::V6(pool.subnet).contains(*route))
    };
    let is_routed =
        spec.leads_out_by_node() && !routes.iter().any(|route| overlap(route, &IpNet::V4(ipv4.subnet)));
    let reserved = BTreeMap::new();
    let mut network = LocalNetwork {
        id,
        created_at,
        spec,
        options,
        reserved,
        ipv4,
        ipv6,
        is_routed,
        bridge_name: None,
        ipv6_range: None,
    };
    for subnet in network.subnets() {
        if let Some((other, owner)) = in_use.iter().find(|(other, _)| overlap(other, &subnet)) {
            return Err(LocalNetworkError::Overlap { subnet, other: *other, network: owner.clone() });
        }
    }
    let obstacle = match routes.iter().find(is_shadowed) {
        _ if network.spec.kind != NetworkKind::Bridge => Some("it requires the bridge driver".to_owned()),
        route => route
            .map(|route| format!("a bridge would hide the host's route to {route}: choose another subnet")),
    };
    bridge_options::apply(
        &mut network,
        &ipv6_range.unwrap_or_default(),
        obstacle,
        (existing, &around.interfaces),
    )?;
    for (name, text) in request.reserved_addresses {
        let Some(address) = text.parse::<IpAddr>().ok().filter(|address| network.is_host(*address)) else {
            let reason = format!("`{}` is not a host address in the network's subnets", text.escape_debug());
            return Err(Problems::one("--aux-address", reason).into());
        };
        network.reserved.insert(name, address);
    }
    Ok(network)
}

/// Validates a spec with the rules for cluster networks, except where Docker's local networks differ.
fn parse_spec(mut requested: wire::NetworkSpec) -> Result<NetworkSpec, Problems> {
    match requested.driver.as_str() {
        "" | "default" => requested.driver = "bridge".to_owned(),
        "bridge" | "macvlan" => {}
        other => {
            let reason = format!(
                "`{}` is not a driver for local networks: use bridge or macvlan",
                other.escape_debug()
            );
            return Err(Problems::one(field::DRIVER, reason));
        }
    }
    let mut problems = Problems::default();
    apply_options(&mut requested, &mut problems);
    let ipv6_pool = take_ipv6_pool(&mut requested.pools, &mut problems);
    let ipv6 = mem::take(&mut requested.ipv6) || ipv6_pool.is_some();
    if ipv6 && requested.mtu.is_some_and(|mtu| mtu < u32::from(IPV6_MTU_MIN)) {
        problems.add(field::OPT_MTU, format!("too small for IPv6: use at least {IPV6_MTU_MIN}"));
    }
    if ipv6 && ipv6_pool.is_none() && requested.driver == "macvlan" {
        problems
            .add(field::SUBNET, "a macvlan network with --ipv6 requires the IPv6 subnet of its parent link");
    }
    // Every local network is attachable.
    let attachable = mem::take(&mut requested.attachable);
    match NetworkSpec::try_from(requested) {
        Ok(spec) => problems.finish(NetworkSpec { ipv6, ipv6_pool, attachable, ..spec }),
        Err(more) => {
            problems.0.extend(more.0);
            Err(problems)
        }
    }
}

/// Applies or rejects Docker's driver options. Those of the macvlan driver stay in the spec.
fn apply_options(requested: &mut wire::NetworkSpec, problems: &mut Problems) {
    let options: BTreeMap<String, String> = requested.options.drain().collect();
    for (key, value) in options {
        let short = key.strip_prefix(DOCKER_OPTION).unwrap_or(&key);
        let option = format!("--opt {}", key.escape_debug());
        let fixed = FIXED_OPTIONS.iter().find(|(name, _)| *name == short).map(|(_, supported)| *supported);
        match (short, normalized(&value), fixed) {
            ("mtu" | "driver.mtu", ..) => requested.mtu = problems.take(&option, value.parse::<u32>()),
            ("enable_ipv6", "true", _) => requested.ipv6 = true,
            ("enable_ipv6" | ICC | MASQUERADE, "true" | "false", _) => {}
            ("enable_ipv6" | ICC | MASQUERADE, ..) => problems.add(option, "expected true or false"),
            ("bridge.name", ..) if requested.driver == "bridge" => {}
            (_, given, Some(supported)) if given == supported => {}
            (_, _, Some(supported)) => problems.add(option, format!("only `{supported}` is supported")),
            // The driver rejects those that it does not know.
            (_, _, None) => {
                requested.options.insert(key.clone(), value.clone());
            }
        }
    }
}

/// Returns `true` or `false` for Go's spellings of a boolean, and any other value unchanged.
pub(super) fn normalized(value: &str) -> &str {
    match value {
        "1" | "t" | "T" | "TRUE" | "True" => "true",
        "0" | "f" | "F" | "FALSE" | "False" => "false",
        other => other,
    }
}

/// Removes the IPv6 pools from a list, and parses the one that a network can have.
fn take_ipv6_pool(pools: &mut Vec<wire::IpamPool>, problems: &mut Problems) -> Option<Ipv6Pool> {
    let ipv6: Vec<wire::IpamPool> = pools.extract_if(.., |pool| pool.subnet.contains(':')).collect();
    if ipv6.len() > 1 {
        problems.add(field::SUBNET, "specify at most one IPv4 and one IPv6 subnet");
    }
    let pool = ipv6.first()?;
    let is_unicast = |net: &Ipv6Net| (0x2000..0xfe00).contains(&net.addr().segments()[0]);
    let is_usable = |net: &Ipv6Net| is_unicast(net) && IPV6_PREFIXES.contains(&net.prefix_len());
    let Some(subnet) = pool.subnet.parse::<Ipv6Net>().ok().filter(is_usable).map(|net| net.trunc()) else {
        let (first, last) = IPV6_PREFIXES.into_inner();
        let expected =
            format!("a unicast subnet with a prefix length of {first} to {last}, such as fd00:9::/64");
        problems.add(field::SUBNET, format!("`{}` is not {expected}", pool.subnet.escape_debug()));
        return None;
    };
    if pool.gateway.is_empty() {
        return Some(ipv6_pool(subnet));
    }
    let gateway = pool.gateway.parse::<Ipv6Addr>().ok().filter(|gateway| subnet.contains(gateway));
    let outside = || format!("`{}` is not an address in {subnet}", pool.gateway.escape_debug());
    Some(Ipv6Pool { subnet, gateway: problems.take(field::GATEWAY, gateway.ok_or_else(outside))? })
}

fn default_ipv4(pools: &[AddressPool], avoided: &[IpNet]) -> Option<Ipv4Pool> {
    let subnet = pool::first_free(pools, avoided)?;
    Some(Ipv4Pool { subnet, gateway: subnet.hosts().next()?, range: subnet })
}

/// Returns a unique local /64 (RFC 4193), whose global ID and subnet ID are random bits of the network's ID.
fn default_ipv6(id: NetworkId) -> Ipv6Pool {
    let random = id.bits() & ((1u128 << 56) - 1);
    let prefix = (0xfd_u128 << 56) | random;
    ipv6_pool(Ipv6Net::new_assert(Ipv6Addr::from(prefix << 64), 64))
}

fn ipv6_pool(subnet: Ipv6Net) -> Ipv6Pool {
    Ipv6Pool { subnet, gateway: Ipv6Addr::from(u128::from(subnet.network()) + 1) }
}
