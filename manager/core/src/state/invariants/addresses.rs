//! Networks do not overlap, and an address is valid for its subnet.

use ipnet::{Ipv4Net, Ipv6Net};
use proto::model::{BLOCK_SIZE, Network};
use std::ops::RangeInclusive;

/// Whether a host index of a network can be allocated dynamically.
pub fn is_usable(network: &Network, number: u32) -> bool {
    network.ipv4.is_free_for_use(number) && is_host(network, number)
}

/// Whether a host index is valid for a container, inside or outside the network's IP range.
pub fn is_host(network: &Network, number: u32) -> bool {
    let subnet = network.ipv4.subnet;
    let broadcast = u32::from(subnet.broadcast()) - u32::from(subnet.network());
    let has_meaning_in_ipv6 = network.ipv6.is_some_and(|pool| {
        let address = pool.address(number);
        address == pool.gateway || address == pool.subnet.network()
    });
    (1..broadcast).contains(&number)
        && network.ipv4.address(number) != network.ipv4.gateway
        && !has_meaning_in_ipv6
}

/// The blocks that lie in a range with all their numbers.
pub fn whole_blocks(numbers: &RangeInclusive<u32>) -> std::ops::Range<u32> {
    let end = numbers.end().saturating_add(1);
    numbers.start().div_ceil(BLOCK_SIZE)..end / BLOCK_SIZE
}

/// Returns whether two networks conflict.
pub(crate) fn clash(one: &Network, other: &Network) -> bool {
    let ipv6 = one.ipv6.zip(other.ipv6);
    one.spec.name == other.spec.name
        || one.vni == other.vni
        || (one.spec.ingress && other.spec.ingress)
        || one.spec.kind.parent().is_some_and(|parent| other.spec.kind.parent() == Some(parent))
        || overlap_ipv4(one.ipv4.subnet, other.ipv4.subnet)
        || ipv6.is_some_and(|(one, other)| overlap_ipv6(one.subnet, other.subnet))
}

pub(crate) fn overlap_ipv4(one: Ipv4Net, other: Ipv4Net) -> bool {
    one.contains(&other) || other.contains(&one)
}

pub(crate) fn overlap_ipv6(one: Ipv6Net, other: Ipv6Net) -> bool {
    one.contains(&other) || other.contains(&one)
}
