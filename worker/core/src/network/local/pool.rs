//! The address pools from which local networks get their default subnets.

use std::net::Ipv4Addr;
use std::str::FromStr;

use ipnet::{IpNet, Ipv4Net};

use crate::network::choice::overlap;

/// An IPv4 range that is divided into subnets of one prefix length, written `base=CIDR,size=LENGTH`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AddressPool {
    base: Ipv4Net,
    size: u8,
}

/// An invalid address pool.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid address pool `{}`: expected a unicast IPv4 base of /8 or longer, and a size from that length to 30, as in \
     base=10.10.0.0/16,size=24",
    .0.escape_debug()
)]
pub struct AddressPoolError(String);

impl FromStr for AddressPool {
    type Err = AddressPoolError;

    fn from_str(text: &str) -> Result<Self, AddressPoolError> {
        let parse = || {
            let lower = text.to_ascii_lowercase();
            let (one, other) = lower.split_once(',')?;
            let field = |key: &str| one.strip_prefix(key).or_else(|| other.strip_prefix(key));
            let (base, size) =
                (field("base=")?.parse::<Ipv4Net>().ok()?.trunc(), field("size=")?.parse().ok()?);
            let is_unicast =
                matches!(base.addr().octets()[0], 1..=126 | 128..=223) && !base.addr().is_link_local();
            (is_unicast && (8..=size).contains(&base.prefix_len()) && size <= 30)
                .then_some(Self { base, size })
        };
        parse().ok_or_else(|| AddressPoolError(text.chars().take(80).collect()))
    }
}

/// Returns the first subnet of the pools that overlaps nothing in `avoided`.
///
/// Without pools the order is Docker's, except that 172.17.0.0/16 is left to the default bridge of a Docker Engine.
pub(super) fn first_free(pools: &[AddressPool], avoided: &[IpNet]) -> Option<Ipv4Net> {
    let pool = |first, second, size| AddressPool {
        base: Ipv4Net::new_assert(Ipv4Addr::new(first, second, 0, 0), 16),
        size,
    };
    let defaults: Vec<_> =
        (18..=31).map(|second| pool(172, second, 16)).chain([pool(192, 168, 20)]).collect();
    let pools = if pools.is_empty() { &defaults } else { pools };
    let mut subnets = pools.iter().filter_map(|pool| pool.base.subnets(pool.size).ok()).flatten();
    subnets.find(|subnet| !avoided.iter().any(|other| overlap(other, &IpNet::V4(*subnet))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn pools_are_used_in_order_and_do_not_fall_back_to_the_defaults() {
        let pools =
            ["base=10.9.0.0/23,size=24", "Size=28,Base=10.1.0.0/28"].map(|text| text.parse().unwrap());
        let free = |avoided: &str| first_free(&pools, &[avoided.parse().unwrap()]).map(|net| net.to_string());
        assert_eq!(free("10.9.0.7/32").unwrap(), "10.9.1.0/24");
        assert_eq!(free("10.9.0.0/16").unwrap(), "10.1.0.0/28");
        assert_eq!(free("10.0.0.0/8"), None);
    }

    proptest! {
        #[test]
        fn an_accepted_pool_has_room_for_a_gateway_and_a_container(
            text in "base=(0|10|127|224)\\.1\\.0\\.0/[1-3]?[0-9],size=[1-3]?[0-9]|\\PC*"
        ) {
            if let Ok(pool) = text.parse() {
                let subnet = first_free(&[pool], &[]).unwrap();
                prop_assert!(subnet.addr().is_private() && subnet.prefix_len() <= 30);
            }
        }
    }
}
