//! Parses the daemon's defaults for containers and for the network `bridge`.

use crate::parse::bytes;
use ::daemon::{ContainerDefaults, Ipv4Subnet};
use ipnet::Ipv4Net;
use proto::model::Problems;

const PAGE_BYTES: u64 = 4096;

/// Returns the subnet of `--bip`.
pub(crate) fn bridge_subnet(text: &str) -> Result<Ipv4Subnet, String> {
    let invalid = |_| {
        format!("invalid address `{}`: expected ADDRESS/PREFIX, such as 10.210.0.1/24", text.escape_debug())
    };
    let given: Ipv4Net = text.parse().map_err(invalid)?;
    let subnet = given.trunc().to_string().parse::<Ipv4Subnet>().map_err(|error| error.to_string())?;
    match first_host(given) {
        first if first == given => Ok(subnet),
        first => Err(format!("the gateway must be the first address of its subnet: use {first}")),
    }
}

/// Returns the first host address of a subnet, with its prefix length.
fn first_host(subnet: Ipv4Net) -> Ipv4Net {
    subnet.hosts().next().map_or(subnet, |first| Ipv4Net::new_assert(first, subnet.prefix_len()))
}

/// Parses `--mtu`. The network `bridge` has IPv6, which sets the minimum.
pub(crate) fn mtu(bytes: u32) -> Result<u32, String> {
    Some(bytes)
        .filter(|bytes| (1280..=65_535).contains(bytes))
        .ok_or_else(|| format!("{bytes} is out of range: use 1280 to 65535"))
}

pub(super) fn containers(
    ulimits: &[String],
    shm_size: Option<String>,
    problems: &mut Problems,
) -> ContainerDefaults {
    let shm_bytes =
        problems.take("--default-shm-size", shm_size.map(|text| bytes::parse(&text)).transpose()).flatten();
    // Zero selects the built-in size, as in Docker.
    let shm_bytes = shm_bytes.filter(|size| *size > 0);
    if shm_bytes.is_some_and(|size| size < PAGE_BYTES) {
        problems.add("--default-shm-size", "must be at least 4k: add a unit, as in 64m");
    }
    ContainerDefaults {
        ulimits: problems.take_all("--default-ulimit", ulimits.iter().map(|text| text.parse())),
        shm_bytes,
        ..Default::default()
    }
}
