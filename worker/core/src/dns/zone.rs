//! The names of one network, kept up to date service by service.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use proto::model::{NetworkInfo, NetworkService, NetworkTable, PortProtocol, ServiceId, SlotKey};
use rpds::{RedBlackTreeMapSync as Map, RedBlackTreeSetSync as Set};

use super::answer::Record;
use super::hostnames::{Endpoints, HostnameIndex, Hostnames};
use super::requester::Requester;
use super::service::{Entry, Scope};
use super::well_known;

/// The names of one network. A clone costs nothing and does not change any more, so that one zone serves all
/// containers of a node.
#[derive(Debug, Clone)]
pub struct Zone {
    info: NetworkInfo,
    /// The network's name in lower case.
    label: String,
    services: Map<ServiceId, Arc<Entry>>,
    /// Whose a name is; an alias may be that of several services.
    owners: Map<String, Set<ServiceId>>,
    /// Which service has a number.
    holders: Map<u32, ServiceId>,
    hostnames: HostnameIndex,
    /// Whether it is the zone of a local network.
    pub(super) is_local: bool,
    /// The fixed IPv6 addresses in a local network, by host index.
    fixed_ipv6: BTreeMap<u32, Ipv6Addr>,
}

/// What a zone knows of a name.
pub(super) enum ZoneLookup {
    /// It is there, and these have it: none, perhaps.
    Numbers(Vec<u32>),
    /// It is there, and this is behind it.
    Services(Vec<Record>),
    /// It has the form of a name of one of the services, and is not there.
    Nobody,
}

impl Zone {
    /// Builds the names of a network.
    pub fn new(table: &NetworkTable) -> Self {
        let mut zone = Self::empty(&table.info);
        table.services.values().for_each(|service| zone.put(service));
        zone
    }

    /// Builds the names of a local network, whose members may have fixed IPv6 addresses.
    pub fn local(table: &NetworkTable, fixed_ipv6: BTreeMap<u32, Ipv6Addr>) -> Self {
        Self { is_local: true, fixed_ipv6, ..Self::new(table) }
    }

    pub(super) fn empty(info: &NetworkInfo) -> Self {
        let label = info.name.as_str().to_ascii_lowercase();
        let (services, owners, holders) = (Map::new_sync(), Map::new_sync(), Map::new_sync());
        Self {
            info: info.clone(),
            label,
            services,
            owners,
            holders,
            hostnames: HostnameIndex::new(),
            is_local: false,
            fixed_ipv6: BTreeMap::new(),
        }
    }

    pub(super) fn describe(&mut self, info: &NetworkInfo) {
        self.label = info.name.as_str().to_ascii_lowercase();
        self.info = info.clone();
    }

    pub(super) fn put(&mut self, service: &NetworkService) {
        let entry = Arc::new(Entry::new(service));
        match self.services.get(&service.id).cloned() {
            Some(old) => {
                self.drop_names(service.id, old.names.iter().filter(|name| !entry.names.contains(name)));
                self.drop_numbers(service.id, old.numbers().filter(|&number| !entry.holds(number)));
                self.add(service.id, &entry, |number| !old.holds(number));
                self.hostnames.replace(service.id, &old.hostnames, &entry.hostnames);
            }
            None => {
                self.add(service.id, &entry, |_| true);
                self.hostnames.replace(service.id, &Hostnames::new(), &entry.hostnames);
            }
        }
        self.services.insert_mut(service.id, entry);
    }

    pub(super) fn remove(&mut self, service: ServiceId) {
        let Some(old) = self.services.get(&service).cloned() else { return };
        self.drop_names(service, old.names.iter());
        self.drop_numbers(service, old.numbers());
        self.hostnames.replace(service, &old.hostnames, &Hostnames::new());
        self.services.remove_mut(&service);
    }

    fn add(&mut self, service: ServiceId, entry: &Entry, is_new: impl Fn(u32) -> bool) {
        for name in &entry.names {
            let owners = self.owners.get(name).cloned().unwrap_or_else(Set::new_sync).insert(service);
            self.owners.insert_mut(name.clone(), owners);
        }
        for number in entry.numbers().filter(|&number| is_new(number)) {
            self.holders.insert_mut(number, service);
        }
    }

    fn drop_names<'a>(&mut self, service: ServiceId, names: impl Iterator<Item = &'a String>) {
        for name in names {
            let Some(owners) = self.owners.get(name).map(|owners| owners.remove(&service)) else { continue };
            if owners.is_empty() {
                self.owners.remove_mut(name);
            } else {
                self.owners.insert_mut(name.clone(), owners);
            }
        }
    }

    fn drop_numbers(&mut self, service: ServiceId, numbers: impl Iterator<Item = u32>) {
        for number in numbers {
            // Another service may have got it in the same update.
            if self.holders.get(&number) == Some(&service) {
                self.holders.remove_mut(&number);
            }
        }
    }

    /// The network's name in lower case.
    pub(super) fn label(&self) -> &str {
        &self.label
    }

    /// Looks a name up, given as lower-case labels without the network's name; `None` if nobody of this kind has
    /// it in this network.
    pub(super) fn find(&self, of: Scope<'_>, labels: &[&str]) -> Option<ZoneLookup> {
        self.find_plain(of, labels).or_else(|| self.find_dotted_service(of, labels))
    }

    /// Looks up a service whose name has dots, or one of its slots or tasks. A missing slot is left to the upstream
    /// servers, because such a name can also be an outside domain.
    fn find_dotted_service(&self, of: Scope<'_>, labels: &[&str]) -> Option<ZoneLookup> {
        let service = |labels: &[&str]| {
            let name = (labels.len() > 1).then(|| labels.join("."))?;
            self.owners(of, &name)?.into_iter().find(|entry| entry.name == name)
        };
        if let Some(entry) = service(labels) {
            return self.shared(of, &entry.name, |owner| owner.balanced(&entry.name));
        }
        let of_slot = || {
            let (slot, name) = labels.split_first()?;
            let slot = slot_of(slot)?;
            Some(service(name)?.in_slot(slot).to_vec()).filter(|numbers| !numbers.is_empty())
        };
        let of_task = || {
            let [name @ .., slot, task] = labels else { return None };
            let (slot, task) = (slot_of(slot)?, task.parse().ok()?);
            Some(vec![service(name)?.task(slot, task)?])
        };
        of_slot().or_else(of_task).map(ZoneLookup::Numbers)
    }

    /// Looks up the names of a service or alias without dots.
    fn find_plain(&self, of: Scope<'_>, labels: &[&str]) -> Option<ZoneLookup> {
        match *labels {
            [name] => self.shared(of, name, |entry| entry.balanced(name)),
            ["tasks", name] => self.shared(of, name, |entry| entry.serving_under(name)),
            [slot, name] => {
                let slot = slot_of(slot)?;
                self.numbers(of, name, |entry| entry.in_slot(slot).to_vec())
            }
            [port, protocol, name] if port.starts_with('_') => {
                let Some((port, protocol)) = port_of(port, protocol) else { return self.nobody_at(of, name) };
                self.behind(of, name, protocol, port)
            }
            [name, slot, task] => {
                let (slot, task) = (slot_of(slot)?, task.parse().ok()?);
                self.numbers(of, name, |entry| entry.task(slot, task).into_iter().collect())
            }
            _ => None,
        }
    }

    /// Looks an alias with dots up, and what is below one, given as lower-case labels without the network's name;
    /// `None` if there is no such alias.
    pub(super) fn find_dotted(&self, of: Scope<'_>, labels: &[&str]) -> Option<ZoneLookup> {
        match *labels {
            [] | [_] => None,
            ["tasks", ref alias @ ..] => {
                let alias = alias.join(".");
                self.shared(of, &alias, |entry| entry.serving_under(&alias))
            }
            // Others have names that begin so, such as `_acme-challenge.www.example.com`.
            [port, protocol, ref alias @ ..] if port.starts_with('_') && protocol.starts_with('_') => {
                let alias = alias.join(".");
                let Some((port, protocol)) = port_of(port, protocol) else {
                    return self.nobody_at(of, &alias);
                };
                self.behind(of, &alias, protocol, port)
            }
            ref alias => {
                let alias = alias.join(".");
                self.shared(of, &alias, |entry| entry.balanced(&alias))
            }
        }
    }

    /// Returns the host index of a task that is not ready, if the name is one of its service. Unless the task `is_probing`
    /// the name, ready tasks take precedence.
    pub(super) fn find_unready(&self, name: &str, requester: &Requester, is_probing: bool) -> Option<u32> {
        let in_stack = requester.stack().and_then(|stack| self.owners(stack, name));
        let owners = in_stack.or_else(|| self.owners(Scope::Services, name))?;
        let own = owners
            .iter()
            .find_map(|it| it.unready(requester.task).filter(|_| it.serving_under(name).is_some()))?;
        let mut ready = owners.iter().filter_map(|entry| entry.serving_under(name)).flatten();
        (is_probing || ready.next().is_none()).then_some(own)
    }

    /// Looks up a host name. It resolves to the tasks that serve or, while none does, to all: members of a clustered
    /// application find each other before they are healthy.
    pub(super) fn find_hostname(&self, of: Scope<'_>, labels: &[&str]) -> Option<ZoneLookup> {
        let name = labels.join(".");
        let entries = self.hostnames.get(&name)?.iter().filter_map(|id| self.services.get(id));
        let found: Vec<&Endpoints> =
            entries.filter(|entry| entry.is_in(of)).filter_map(|entry| entry.hostnames.get(&name)).collect();
        let serving: Vec<u32> = found.iter().flat_map(|it| &it.serving).copied().collect();
        let all = || found.iter().flat_map(|it| &it.all).copied().collect::<Vec<u32>>();
        let numbers = if serving.is_empty() { all() } else { serving };
        (!numbers.is_empty()).then_some(ZoneLookup::Numbers(numbers))
    }

    /// Those that a name is of; `None` if there are none.
    fn owners(&self, of: Scope<'_>, name: &str) -> Option<Vec<&Entry>> {
        let entries = self.owners.get(name)?.iter().filter_map(|id| self.services.get(id)).map(Arc::as_ref);
        let owners: Vec<&Entry> = entries.filter(|entry| entry.is_in(of)).collect();
        (!owners.is_empty()).then_some(owners)
    }

    /// What is behind a name without a slot, even if nobody has it at the moment; `None` if it stands for
    /// nothing.
    fn shared(
        &self,
        of: Scope<'_>,
        name: &str,
        numbers: impl Fn(&Entry) -> Option<Vec<u32>>,
    ) -> Option<ZoneLookup> {
        let found: Vec<Vec<u32>> = self.owners(of, name)?.into_iter().filter_map(numbers).collect();
        (!found.is_empty()).then(|| ZoneLookup::Numbers(found.concat()))
    }

    fn numbers(&self, of: Scope<'_>, name: &str, numbers: impl Fn(&Entry) -> Vec<u32>) -> Option<ZoneLookup> {
        let numbers: Vec<u32> = self.owners(of, name)?.into_iter().flat_map(numbers).collect();
        Some(if numbers.is_empty() { ZoneLookup::Nobody } else { ZoneLookup::Numbers(numbers) })
    }

    /// The answer for something that no service has, below a name that one has.
    fn nobody_at(&self, of: Scope<'_>, name: &str) -> Option<ZoneLookup> {
        self.owners(of, name).map(|_| ZoneLookup::Nobody)
    }

    fn behind(&self, of: Scope<'_>, name: &str, protocol: PortProtocol, port: u16) -> Option<ZoneLookup> {
        let published: Vec<(&Entry, u16)> = self
            .owners(of, name)?
            .into_iter()
            .filter_map(|entry| Some((entry, entry.target_of(protocol, port)?)))
            .collect();
        if published.is_empty() {
            return Some(ZoneLookup::Nobody);
        }
        let behind = |(entry, port): (&Entry, u16)| {
            let target = |slot: SlotKey| format!("{slot}.{}.{}", entry.name, self.label);
            let of_slot = |slot| Record::Service { port, target: target(slot) };
            entry.serving_slots().map(of_slot).collect::<Vec<_>>()
        };
        Some(ZoneLookup::Services(published.into_iter().flat_map(behind).collect()))
    }

    /// The addresses of numbers in one family.
    pub(super) fn addresses(&self, numbers: &[u32], of_ipv6: bool) -> Vec<Record> {
        let address = |&number: &u32| match of_ipv6 {
            true => self.fixed_ipv6.get(&number).copied().or(self.info.ipv6_address(number)).map(IpAddr::V6),
            false => Some(IpAddr::V4(self.info.ipv4_address(number))),
        };
        numbers.iter().filter_map(address).map(Record::Address).collect()
    }

    /// Whether an address is one of the network's, whoever has it.
    pub(super) fn contains(&self, address: IpAddr) -> bool {
        match address {
            IpAddr::V4(address) => self.info.ipv4.subnet.contains(&address),
            IpAddr::V6(address) => self.info.ipv6.is_some_and(|pool| pool.subnet.contains(&address)),
        }
    }

    /// The whole name of who has an address.
    pub(super) fn name_of(&self, address: IpAddr) -> Option<String> {
        let number = self.number_of(address)?;
        let service = self.services.get(self.holders.get(&number)?)?;
        let name = if self.is_local { service.name.clone() } else { service.name_of(number)? };
        Some(format!("{name}.{}", self.label))
    }

    fn number_of(&self, address: IpAddr) -> Option<u32> {
        match address {
            IpAddr::V4(address) => u32::from(address).checked_sub(u32::from(self.info.ipv4.subnet.network())),
            IpAddr::V6(address) => {
                if let Some((number, _)) = self.fixed_ipv6.iter().find(|(_, fixed)| **fixed == address) {
                    return Some(*number);
                }
                let first = u128::from(self.info.ipv6?.subnet.network());
                u32::try_from(u128::from(address).checked_sub(first)?)
                    .ok()
                    .filter(|number| !self.fixed_ipv6.contains_key(number))
            }
        }
    }
}

fn slot_of(label: &str) -> Option<SlotKey> {
    // `+1` and `01` would be read as numbers, too.
    SlotKey::try_from(label.to_owned()).ok().filter(|slot| slot.to_string() == label)
}

fn port_of(port: &str, protocol: &str) -> Option<(u16, PortProtocol)> {
    let protocol = match protocol {
        "_tcp" => PortProtocol::Tcp,
        "_udp" => PortProtocol::Udp,
        "_sctp" => PortProtocol::Sctp,
        _ => return None,
    };
    let port = port.strip_prefix('_')?;
    let is_number = port.bytes().all(|byte| byte.is_ascii_digit());
    let port = if is_number { port.parse().ok() } else { well_known::port(port) };
    Some((port?, protocol))
}
