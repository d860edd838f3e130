//! The names one container can ask for.

use std::{net::IpAddr, sync::Arc};

use super::answer::{DnsResponse, Record, rotated};
use super::question::{Kind, Question};
use super::requester::Requester;
use super::reverse;
use super::service::Scope;
use super::zone::{Zone, ZoneLookup};
use crate::network::EndpointLink;

/// The names one container can ask for: those of its networks, in the order of its attachments.
#[derive(Debug, Clone, Default)]
pub struct Names {
    zones: Vec<Arc<Zone>>,
    /// Whether a network of the container is still to be told.
    is_partial: bool,
    /// The container's own aliases for other containers.
    links: Vec<EndpointLink>,
    requester: Option<Requester>,
}

impl Names {
    /// Makes the networks' names those of a container; where two networks know a name, the first is asked.
    pub fn new(zones: Vec<Arc<Zone>>) -> Self {
        Self { zones, is_partial: false, ..Self::default() }
    }

    /// The same for a container of whose networks some are still to be told. A name that is none of the others' might be
    /// theirs: asked outside, a stranger would say that there is no such name, and be believed.
    pub fn partial(zones: Vec<Arc<Zone>>) -> Self {
        Self { zones, is_partial: true, ..Self::default() }
    }

    /// Adds the container's links, whose aliases take precedence over all other names.
    pub fn with_links(self, links: Vec<EndpointLink>) -> Self {
        Self { links, ..self }
    }

    /// Sets the task that sends the queries.
    pub fn with_requester(self, requester: Option<Requester>) -> Self {
        Self { requester, ..self }
    }

    /// Whether these are the very same names, without looking into them.
    pub fn are(&self, others: &Names) -> bool {
        let zones = self.zones.iter().zip(&others.zones);
        self.is_partial == others.is_partial
            && self.links == others.links
            && self.requester == others.requester
            && self.zones.len() == others.zones.len()
            && zones.into_iter().all(|(zone, other)| Arc::ptr_eq(zone, other))
    }

    /// Answers a question; `turn` is any number, and differs from one question to the next so that load is
    /// spread.
    pub fn answer(&self, question: &Question, turn: u64) -> DnsResponse {
        let labels = question.labels();
        if let Some(address) = reverse::address(&labels) {
            return self.pointer(address, question.kind);
        }
        match self.find_linked(&labels).or_else(|| self.find(&labels)) {
            Some((zone, ZoneLookup::Numbers(numbers))) => {
                let numbers = self.find_requester(zone, &labels).map_or(numbers, |own| vec![own]);
                let records = match question.kind {
                    Kind::Ipv4 => zone.addresses(&numbers, false),
                    Kind::Ipv6 => zone.addresses(&numbers, true),
                    Kind::Any => [zone.addresses(&numbers, false), zone.addresses(&numbers, true)].concat(),
                    Kind::Pointer | Kind::Service | Kind::Other => Vec::new(),
                };
                DnsResponse::of(rotated(records, turn))
            }
            Some((_, ZoneLookup::Services(records))) => match question.kind {
                Kind::Service | Kind::Any => DnsResponse::of(rotated(records, turn)),
                Kind::Ipv4 | Kind::Ipv6 | Kind::Pointer | Kind::Other => DnsResponse::NoData,
            },
            Some((_, ZoneLookup::Nobody)) => DnsResponse::NoSuchName,
            None => self.outside(),
        }
    }

    /// Returns the requester's own host index, if the name resolves to it because it is not ready.
    fn find_requester(&self, zone: &Zone, labels: &[&str]) -> Option<u32> {
        let (requester, name) = (self.requester.as_ref()?, labels.join("."));
        let is_probing = requester.probes(&name);
        let find = |name: &str| zone.find_unready(name, requester, is_probing);
        find(&name).or_else(|| find(&without_network(zone, labels)?.join(".")))
    }

    fn outside(&self) -> DnsResponse {
        if self.is_partial { DnsResponse::NotYet } else { DnsResponse::Forward }
    }

    /// Finds the container that the alias of a link stands for.
    fn find_linked(&self, labels: &[&str]) -> Option<(&Zone, ZoneLookup)> {
        let is_asked = |link: &&EndpointLink| link.alias.as_str().eq_ignore_ascii_case(&labels.join("."));
        self.links.iter().filter(is_asked).find_map(|link| {
            let target = link.container.as_str().to_ascii_lowercase();
            let labels: Vec<&str> = target.split('.').collect();
            self.find(&labels)
        })
    }

    /// Finds the owner of a name. Across all networks, the requester's own stack comes first, then other services, and then
    /// standalone containers, which must not receive traffic that is meant for a service.
    fn find(&self, labels: &[&str]) -> Option<(&Zone, ZoneLookup)> {
        let stack = self.requester.as_ref().and_then(Requester::stack);
        let services: &[Scope<'_>] = match stack {
            Some(stack) => &[stack, Scope::Services],
            None => &[Scope::Services],
        };
        let by_name = |scopes: &[Scope<'_>]| scopes.iter().find_map(|of| self.find_of(*of, labels));
        // A network whose table is missing may have a service of this name. Local networks do not wait for it.
        if self.is_partial {
            let local = || self.find_of(Scope::Containers, labels).filter(|(zone, _)| zone.is_local);
            return by_name(services).or_else(local);
        }
        [services, &[Scope::Containers]].into_iter().find_map(|scopes| match by_name(scopes) {
            missing @ (None | Some((_, ZoneLookup::Nobody))) => {
                scopes.iter().find_map(|of| self.find_hostname(*of, labels)).or(missing)
            }
            found => found,
        })
    }

    /// Finds the first network that has a host name, given with or without the network's name.
    fn find_hostname(&self, of: Scope<'_>, labels: &[&str]) -> Option<(&Zone, ZoneLookup)> {
        let bare = self.zones().find_map(|zone| Some((zone, zone.find_hostname(of, labels)?)));
        bare.or_else(|| {
            self.zones()
                .find_map(|zone| Some((zone, zone.find_hostname(of, without_network(zone, labels)?)?)))
        })
    }

    /// The first network that knows a name; else one that says it would be its own. What services and tasks are called
    /// by themselves comes first in all networks, then aliases with dots.
    fn find_of(&self, of: Scope<'_>, labels: &[&str]) -> Option<(&Zone, ZoneLookup)> {
        let short = self.zones().filter_map(|zone| Some((zone, zone.find(of, labels)?)));
        let whole =
            self.zones().filter_map(|zone| Some((zone, zone.find(of, without_network(zone, labels)?)?)));
        let dotted = self.zones().filter_map(|zone| Some((zone, find_dotted(zone, of, labels)?)));
        let mut nobody = None;
        for (zone, found) in short.chain(whole).chain(dotted) {
            match found {
                ZoneLookup::Nobody => nobody = Some((zone, found)),
                ZoneLookup::Numbers(_) | ZoneLookup::Services(_) => return Some((zone, found)),
            }
        }
        nobody
    }

    fn zones(&self) -> impl Iterator<Item = &Zone> {
        self.zones.iter().map(Arc::as_ref)
    }

    fn pointer(&self, address: IpAddr, kind: Kind) -> DnsResponse {
        let mut ours = self.zones.iter().filter(|zone| zone.contains(address)).peekable();
        if ours.peek().is_none() {
            return self.outside();
        }
        match (ours.find_map(|zone| zone.name_of(address)), kind) {
            (None, _) => DnsResponse::NoSuchName,
            (Some(name), Kind::Pointer | Kind::Any) => DnsResponse::Records(vec![Record::Pointer(name)]),
            (Some(_), Kind::Ipv4 | Kind::Ipv6 | Kind::Service | Kind::Other) => DnsResponse::NoData,
        }
    }
}

/// Looks an alias with dots up, with the network's name behind it or without.
fn find_dotted(zone: &Zone, of: Scope<'_>, labels: &[&str]) -> Option<ZoneLookup> {
    zone.find_dotted(of, labels).or_else(|| zone.find_dotted(of, without_network(zone, labels)?))
}

/// Strips the network's name, which may have dots, from the end of a name.
fn without_network<'a, 'b>(zone: &Zone, labels: &'a [&'b str]) -> Option<&'a [&'b str]> {
    zone.label().rsplit('.').try_fold(labels, |rest, label| {
        rest.split_last().filter(|(last, _)| **last == label).map(|(_, rest)| rest)
    })
}
