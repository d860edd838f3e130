//! Gives a new local network its Linux bridge, and validates the options that require one.

use ipnet::Ipv6Net;
use proto::model::{Problems, field_path as field};

use super::request::{DOCKER_OPTION, normalized};
use super::{LocalNetwork, LocalNetworks};

pub(super) const ICC: &str = "bridge.enable_icc";
pub(super) const MASQUERADE: &str = "bridge.enable_ip_masquerade";
const NAME_KEYS: [&str; 2] = ["com.docker.network.bridge.name", "bridge.name"];
const NAME_OPTION: &str = "--opt com.docker.network.bridge.name";

/// Sets the bridge's name and the IPv6 range. With an `obstacle` the network gets no bridge, and these options are errors.
pub(super) fn apply(
    network: &mut LocalNetwork,
    range: &str,
    obstacle: Option<String>,
    (existing, interfaces): (&LocalNetworks, &[String]),
) -> Result<(), Problems> {
    let mut problems = Problems::default();
    let name =
        NAME_KEYS.iter().find_map(|key| network.options.get(*key)).filter(|name| !name.is_empty()).cloned();
    if let Some(pool) = network.ipv6.filter(|_| !range.is_empty()) {
        let parsed = range
            .parse::<Ipv6Net>()
            .ok()
            .map(|range| range.trunc())
            .filter(|range| pool.subnet.contains(range));
        let outside = || format!("`{}` is not a range within {}", range.escape_debug(), pool.subnet);
        network.ipv6_range =
            problems.take(field::IP_RANGE, parsed.ok_or_else(outside)).filter(|range| *range != pool.subnet);
    }
    if let Some(obstacle) = obstacle {
        if name.is_some() {
            problems.add(NAME_OPTION, format!("cannot create the bridge: {obstacle}"));
        }
        if network.ipv6_range.is_some() {
            problems.add(field::IP_RANGE, format!("cannot use an IPv6 range: {obstacle}"));
        }
        for option in [ICC, MASQUERADE] {
            // An internal network is never masqueraded.
            if is_off(network, option) && (option == ICC || !network.spec.internal) {
                problems
                    .add(format!("--opt {DOCKER_OPTION}{option}"), format!("cannot be false: {obstacle}"));
            }
        }
        return problems.finish(());
    }
    // The documented firewall rules match `sh*`.
    let name = name.unwrap_or_else(|| format!("sh{}b", network.id.short(8)));
    if !is_interface_name(&name) {
        let expected = "use up to 15 letters, digits, `-`, `_` and `.`";
        problems
            .add(NAME_OPTION, format!("`{}` is not a valid interface name: {expected}", name.escape_debug()));
    } else if interfaces.contains(&name)
        || existing.iter().any(|other| other.bridge_name.as_ref() == Some(&name))
    {
        problems.add(NAME_OPTION, format!("interface {name} already exists: choose another name"));
    }
    (network.bridge_name, network.is_routed) = (Some(name), false);
    problems.finish(())
}

/// Whether a boolean driver option is false.
pub(super) fn is_off(network: &LocalNetwork, option: &str) -> bool {
    let mut options = network.options.iter();
    options.any(|(key, value)| {
        key.strip_prefix(DOCKER_OPTION).unwrap_or(key) == option && normalized(value) == "false"
    })
}

/// The name goes into nftables rules and sysctl paths.
fn is_interface_name(name: &str) -> bool {
    name.len() <= 15
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
        && ![".", "..", "all", "default"].contains(&name)
}
