//! The published ports of a standalone container.

use crate::{
    convert::{bounds::shown, port},
    model::{
        HostIp, PortMode, PortTraffic, Problems, PublishedPort,
        field_path::{self as field, Field},
        standalone::parse_exposed_port,
    },
    wire,
};
use std::{
    collections::{BTreeMap, HashMap},
    ops::RangeInclusive,
};

const OPTION: Field = field::PUBLISH;

/// Reads the ports. Their mode is ignored, because all are published on the node itself.
pub(super) fn requested(wires: &[wire::PublishedPort], problems: &mut Problems) -> Vec<PublishedPort> {
    let mut ports: Vec<PublishedPort> = Vec::new();
    for wire in wires {
        // Only ingress ports may omit the published port.
        let mut wire =
            wire::PublishedPort { mode: wire::published_port::Mode::Ingress.into(), ..wire.clone() };
        // Services reject ::1. An invalid address stays, and is reported with the port's other errors.
        let host_ip = HostIp::parse_with_loopback(&wire.host_ip).ok().inspect(|_| wire.host_ip.clear());
        let Some(port) = port::port(OPTION, &wire, problems) else { continue };
        let port = PublishedPort { mode: PortMode::Host, traffic: PortTraffic::default(), host_ip, ..port };
        let can_merge =
            |known: &PublishedPort| known.target == port.target && is_wildcard(known) && is_wildcard(&port);
        let is_same = |known: &PublishedPort| {
            (known.protocol, known.published) == (port.protocol, port.published)
                && (HostIp::overlap(known.host_ip, port.host_ip) || can_merge(known))
        };
        let Some((number, index)) = port.published.zip(ports.iter().position(is_same)) else {
            ports.push(port);
            continue;
        };
        let known = &mut ports[index];
        if *known == port {
            continue;
        }
        if can_merge(known) {
            known.host_ip = None;
        } else {
            let advice = "use host IPs that do not overlap, or another port";
            problems.add(OPTION, format!("port {number}/{} is published twice: {advice}", port.protocol));
        }
    }
    ports
}

/// Whether a port is published on all addresses of at least one IP family.
fn is_wildcard(port: &PublishedPort) -> bool {
    port.host_ip.is_none_or(|host_ip| host_ip.net().prefix_len() == 0)
}

/// Normalizes `PORT[/PROTOCOL]` to `PORT/PROTOCOL`.
pub(super) fn exposed(text: &str) -> Result<String, String> {
    let expected = "expected a port from 1 to 65535, optionally followed by /tcp, /udp or /sctp";
    let (port, protocol) =
        parse_exposed_port(text).ok_or_else(|| format!("invalid port `{}`: {expected}", shown(text)))?;
    Ok(format!("{port}/{protocol}"))
}

/// Reads the ranges from which ephemeral host ports are taken.
pub(super) fn ranges(
    wires: HashMap<String, wire::PortRange>,
    problems: &mut Problems,
) -> BTreeMap<String, RangeInclusive<u16>> {
    let range = |(target, wire::PortRange { first, last }): (String, wire::PortRange)| match (
        u16::try_from(first),
        u16::try_from(last),
    ) {
        (Ok(first), Ok(last)) if 0 < first && first <= last => Ok((exposed(&target)?, first..=last)),
        _ => Err(format!("invalid port range {first}-{last}: expected ascending ports from 1 to 65535")),
    };
    problems.take_all(OPTION, wires.into_iter().map(range)).into_iter().collect()
}
