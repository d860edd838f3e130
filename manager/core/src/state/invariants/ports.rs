//! An ingress port belongs to one service. While an update can roll back, the service holds the ports of both specs.

use crate::state::State;
use proto::model::{PortMode, PortProtocol, PublishedPort, Service, ServiceSpec};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    num::NonZeroU16,
};

/// The protocol and number that identify a published port on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct PortNumber {
    /// The transport.
    pub protocol: PortProtocol,
    /// The port on the node.
    pub number: NonZeroU16,
}

impl PortNumber {
    /// Returns the number of a port, or `None` until it is allocated.
    pub fn of(port: &PublishedPort) -> Option<Self> {
        port.published.map(|number| Self { protocol: port.protocol, number })
    }
}

impl fmt::Display for PortNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, self.protocol)
    }
}

/// A port that another service holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Clash {
    /// The port.
    pub port: PortNumber,
    /// The service that holds it.
    pub holder: String,
}

/// Returns the ports of a service's current spec, with their allocated numbers.
pub fn published(service: &Service) -> impl Iterator<Item = PublishedPort> {
    numbered(service, &service.spec)
}

/// Returns the first port that a service gains over `before` and that another service holds.
pub fn clash(state: &State, before: Option<&Service>, service: &Service) -> Option<Clash> {
    let wanted = gained(before, service);
    if wanted.is_empty() {
        return None;
    }
    state.services().filter(|other| other.id != service.id).find_map(|other| {
        let theirs = held(other);
        let is_clash = |(port, mode): &&(PortNumber, PortMode)| {
            let held_in = |other| theirs.contains(&(*port, other));
            held_in(PortMode::Ingress) || *mode == PortMode::Ingress && held_in(PortMode::Host)
        };
        let holder = || other.spec.name.to_string();
        wanted.iter().find(is_clash).map(|(port, _)| Clash { port: *port, holder: holder() })
    })
}

/// The ports that a service holds and did not hold before.
pub(crate) fn gained(before: Option<&Service>, service: &Service) -> BTreeSet<(PortNumber, PortMode)> {
    let known = before.map(held).unwrap_or_default();
    held(service).difference(&known).copied().collect()
}

/// Returns whether a service holds a port, in either mode.
pub(crate) fn holds(service: &Service, port: PortNumber) -> bool {
    held(service).iter().any(|(number, _)| *number == port)
}

/// Every port that a service holds, once for each mode. One that is being removed has given them up.
pub(crate) fn held(service: &Service) -> BTreeSet<(PortNumber, PortMode)> {
    if service.removing {
        return BTreeSet::new();
    }
    let with_number = |port: PublishedPort| Some((PortNumber::of(&port)?, port.mode));
    specs(service).flat_map(|spec| numbered(service, spec)).filter_map(with_number).collect()
}

/// Returns the current spec of a service, and the one to which it may roll back automatically.
pub(crate) fn specs(service: &Service) -> impl Iterator<Item = &ServiceSpec> {
    let may_go_back = service.rollout.as_ref().is_some_and(|rollout| rollout.state.is_unsettled());
    let previous = service.previous.as_ref().filter(|_| may_go_back).map(|previous| previous.spec.as_ref());
    std::iter::once(service.spec.as_ref()).chain(previous)
}

fn numbered<'a>(service: &'a Service, spec: &'a ServiceSpec) -> impl Iterator<Item = PublishedPort> + 'a {
    let chosen: &BTreeMap<_, _> = &service.chosen_ports;
    spec.ports.iter().map(move |port| {
        let number = || chosen.get(&(port.protocol, port.target)).copied();
        PublishedPort { published: port.published.or_else(number), ..*port }
    })
}
