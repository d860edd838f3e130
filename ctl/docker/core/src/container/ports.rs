//! Exposed and published ports of a container.

use crate::{
    container::{
        config::ImageConfig,
        parts::{KnownContainer, own_ports},
    },
    words,
};
use proto::{
    model::Problems,
    wire::{ContainerOptions, PortRange, PublishedPort, TaskNetwork, published_port::Protocol},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

/// The host address that stands for all of them.
const ANY_ADDRESS: &str = "0.0.0.0";

/// A host port that is forwarded to a container.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct PortBinding {
    host_ip: String,
    host_port: String,
}

/// Bindings by container port, such as `80/tcp`.
pub(crate) type PortMap = BTreeMap<String, Vec<PortBinding>>;

/// A port in the container list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Port {
    /// The host address; empty if the port is only exposed.
    #[serde(rename = "IP", skip_serializing_if = "crate::omit::empty")]
    pub ip: String,
    /// The container port.
    #[serde(rename = "PrivatePort")]
    pub private: u32,
    /// The host port, if it is published.
    #[serde(rename = "PublicPort", skip_serializing_if = "crate::omit::empty")]
    pub public: Option<u32>,
    /// `tcp`, `udp` or `sctp`.
    #[serde(rename = "Type")]
    pub protocol: &'static str,
}

impl KnownContainer {
    /// Returns the host ports that are forwarded to it now.
    pub fn published_ports(&self) -> Vec<PublishedPort> {
        match &self.container.details {
            _ if !self.has_process() => Vec::new(),
            Some(details) if self.is_standalone() => details.ports.clone(),
            _ => own_ports(self.task_ref()).cloned().collect(),
        }
    }

    /// Returns its published ports, followed by those that are only exposed. It has none unless it runs in a network.
    pub fn ports(&self) -> Vec<Port> {
        let is_connected =
            self.task_spec().network() == TaskNetwork::Node && self.options().network_container.is_empty();
        if !self.has_process() || !is_connected {
            return Vec::new();
        }
        let published = |port: PublishedPort| Port {
            private: port.target,
            public: Some(port.published),
            protocol: words::protocol(port.protocol()),
            ip: if port.host_ip.is_empty() { ANY_ADDRESS.to_owned() } else { port.host_ip },
        };
        let mut ports: Vec<Port> = self.published_ports().into_iter().map(published).collect();
        let bound: BTreeSet<_> = ports.iter().map(|port| (port.private, port.protocol)).collect();
        for (numbers, protocol) in self.exposed_ports().iter().filter_map(|port| parse(port).ok()) {
            let (private, protocol) = (*numbers.start(), words::protocol(protocol));
            if !bound.contains(&(private, protocol)) {
                ports.push(Port { ip: String::new(), private, public: None, protocol });
            }
        }
        ports
    }

    /// Returns its exposed ports, including those of the image and the targets of its bindings.
    pub(crate) fn exposed_ports(&self) -> BTreeSet<String> {
        let image = ImageConfig::of(self).unwrap_or_default().exposed_ports;
        let exposed = image.keys().chain(&self.options().exposed_ports);
        let exposed = exposed.filter_map(|port| parse(port).ok()).flat_map(names);
        exposed.chain(self.requested_bindings().into_keys()).collect()
    }

    /// Returns `HostConfig.PortBindings`.
    pub(crate) fn requested_bindings(&self) -> PortMap {
        let task = self.task_ref();
        let ports: Vec<&PublishedPort> = match self.is_standalone() {
            true => task.spec.iter().flat_map(|spec| &spec.ports).collect(),
            false => own_ports(task).collect(),
        };
        let mut bindings = PortMap::new();
        for port in ports {
            let target = name(port.target, port.protocol());
            let host_port = match (port.published, self.options().host_port_ranges.get(&target)) {
                (0, Some(range)) => format!("{}-{}", range.first, range.last),
                (0, None) => String::new(),
                (number, _) => number.to_string(),
            };
            bindings
                .entry(target)
                .or_default()
                .push(PortBinding { host_ip: port.host_ip.clone(), host_port });
        }
        bindings
    }

    /// Returns `NetworkSettings.Ports`, where a port that is only exposed has null.
    pub(crate) fn current_bindings(&self) -> BTreeMap<String, Option<Vec<PortBinding>>> {
        let mut bindings: BTreeMap<String, Option<Vec<PortBinding>>> = BTreeMap::new();
        for Port { ip, private, public, protocol } in self.ports() {
            let entry = bindings.entry(format!("{private}/{protocol}")).or_default();
            if let Some(public) = public {
                entry
                    .get_or_insert_default()
                    .push(PortBinding { host_ip: ip, host_port: public.to_string() });
            }
        }
        bindings
    }
}

/// Converts the bindings of a create request. The node assigns the host ports that are zero, within the ranges that this
/// adds to `options`.
pub(crate) fn bound(
    bindings: &PortMap,
    options: &mut ContainerOptions,
    problems: &mut Problems,
) -> Vec<PublishedPort> {
    const FIELD: &str = "HostConfig.PortBindings";
    let mut ports = Vec::new();
    for (target, bindings) in bindings {
        let Some((targets, protocol)) = problems.take(FIELD, parse(target)) else { continue };
        if targets.start() != targets.end() {
            problems.add(FIELD, format!("cannot bind the range `{target}`: add one entry for each port"));
            continue;
        }
        let pairs: BTreeSet<_> = bindings.iter().map(|it| (it.host_ip.as_str(), &it.host_port)).collect();
        for PortBinding { host_ip, host_port } in bindings {
            let host_ports = if host_port.is_empty() { Ok(0..=0) } else { range(host_port) };
            let Some(host_ports) = problems.take(FIELD, host_ports) else { continue };
            let (first, last) = host_ports.into_inner();
            if first != last {
                options.host_port_ranges.insert(name(*targets.start(), protocol), PortRange { first, last });
            }
            // One wildcard alone excludes the other IP family. Both are one port without an address.
            let wildcards = [ANY_ADDRESS, "::"];
            let is_wildcard = wildcards.contains(&host_ip.as_str())
                && wildcards.iter().all(|wildcard| pairs.contains(&(*wildcard, host_port)));
            let port = PublishedPort {
                protocol: protocol.into(),
                target: *targets.start(),
                published: if first == last { first } else { 0 },
                host_ip: if is_wildcard { String::new() } else { host_ip.clone() },
                ..Default::default()
            };
            if !ports.contains(&port) {
                ports.push(port);
            }
        }
    }
    ports
}

/// Parses `PORT[-PORT][/PROTOCOL]`.
pub(crate) fn parse(text: &str) -> Result<(RangeInclusive<u32>, Protocol), String> {
    let (numbers, protocol) = text.split_once('/').unwrap_or((text, ""));
    let protocol = match protocol.to_ascii_lowercase().as_str() {
        "" | "tcp" => Protocol::Tcp,
        "udp" => Protocol::Udp,
        "sctp" => Protocol::Sctp,
        other => return Err(format!("protocol `{other}` is not supported: use tcp, udp or sctp")),
    };
    Ok((range(numbers)?, protocol))
}

fn range(text: &str) -> Result<RangeInclusive<u32>, String> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    match (first.parse::<u16>(), last.parse::<u16>()) {
        (Ok(first), Ok(last)) if first <= last => Ok(u32::from(first)..=u32::from(last)),
        _ => Err(format!("invalid port specification: \"{text}\": use a number up to 65535, or FIRST-LAST")),
    }
}

/// Returns `PORT/PROTOCOL` for each port in a range.
pub(crate) fn names((numbers, protocol): (RangeInclusive<u32>, Protocol)) -> impl Iterator<Item = String> {
    numbers.map(move |number| name(number, protocol))
}

fn name(number: u32, protocol: Protocol) -> String {
    format!("{number}/{}", words::protocol(protocol))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn malformed_ports_are_rejected() {
        for text in ["", "http", "65536", "2-1", "1-", "80/dccp"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_wildcard_of_one_ip_family_excludes_the_other() {
        for (sent, expected) in [(&["0.0.0.0"][..], "0.0.0.0"), (&["::"], "::"), (&["::", "0.0.0.0"], "")] {
            let bindings = sent.iter().map(|ip| PortBinding { host_ip: (*ip).into(), ..Default::default() });
            let bindings = [("80/tcp".to_owned(), bindings.collect())].into();
            let ports = bound(&bindings, &mut ContainerOptions::default(), &mut Problems::default());
            assert_eq!(ports.iter().map(|port| &port.host_ip).collect::<Vec<_>>(), [expected]);
        }
    }

    proptest! {
        #[test]
        fn a_range_expands_to_ports_that_parse(first in 0u32..65000, count in 1u32..20) {
            let ports: Vec<_> = names(parse(&format!("{first}-{}/UDP", first + count - 1)).unwrap()).collect();
            let parsed: Vec<_> = ports.iter().map(|port| parse(port).unwrap()).collect();
            let expected: Vec<_> = (first..first + count).map(|port| (port..=port, Protocol::Udp)).collect();
            prop_assert_eq!(parsed, expected);
        }
    }
}
