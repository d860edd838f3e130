//! A node's local networks, with the addresses and DNS names of their members.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use proto::model::{
    Alias, EndpointState, Name, NetworkEndpoint, NetworkId, NetworkService, NetworkTable, ServiceId, SlotKey,
    TaskId,
};

use super::{LOCAL_PEER, LocalNetwork, LocalNetworkError};
use crate::dns::Zone;
use crate::network::EndpointConfig;
use crate::own_task::dns_name;

/// A node's local networks. Clones share their memory.
#[derive(Debug, Clone, Default)]
pub struct LocalNetworks(BTreeMap<NetworkId, Arc<Entry>>);

/// A container that is starting or running in a local network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Its host index.
    pub number: u32,
    /// Its fixed IPv6 address, which replaces that of the host index.
    pub ipv6: Option<Ipv6Addr>,
    /// Its name.
    pub name: Name,
    /// Its other DNS names.
    pub aliases: BTreeSet<Alias>,
}

#[derive(Debug, Clone)]
struct Entry {
    network: LocalNetwork,
    /// Never replaced, so that a change of members is not applied to the kernel again.
    table: Arc<NetworkTable>,
    members: BTreeMap<TaskId, Member>,
    zone: Arc<Zone>,
}

impl LocalNetworks {
    /// Adds a network without members.
    pub fn insert(&mut self, network: LocalNetwork) {
        let (table, members) = (Arc::new(network.table()), BTreeMap::new());
        let zone = Arc::new(zone_of(&table, &members));
        self.0.insert(network.id, Arc::new(Entry { network, table, members, zone }));
    }

    /// Removes and returns a network, unless it has members.
    pub fn remove(&mut self, id: NetworkId) -> Result<LocalNetwork, LocalNetworkError> {
        let entry = self.entry(id)?;
        let network = entry.network.clone();
        let names: Vec<&str> = entry.members.values().map(|member| member.name.as_str()).collect();
        if !names.is_empty() {
            return Err(LocalNetworkError::InUse {
                network: network.spec.name,
                containers: names.join(", "),
            });
        }
        self.0.remove(&id);
        Ok(network)
    }

    /// Returns all networks.
    pub fn iter(&self) -> impl Iterator<Item = &LocalNetwork> {
        self.0.values().map(|entry| &entry.network)
    }

    /// Returns a network.
    pub fn get(&self, id: NetworkId) -> Option<&LocalNetwork> {
        self.0.get(&id).map(|entry| &entry.network)
    }

    /// Finds a network by its ID, its name or a unique ID prefix of at least `prefix_min` characters.
    pub fn find(&self, wanted: &str, prefix_min: usize) -> Result<&LocalNetwork, LocalNetworkError> {
        let by_id = wanted.parse().ok().and_then(|id| self.get(id));
        if let Some(network) =
            by_id.or_else(|| self.iter().find(|network| network.spec.name.as_str() == wanted))
        {
            return Ok(network);
        }
        let is_long_enough = wanted.len() >= prefix_min.max(1);
        let mut found =
            self.iter().filter(|network| is_long_enough && network.id.to_string().starts_with(wanted));
        match (found.next(), found.next()) {
            (Some(network), None) => Ok(network),
            (Some(_), Some(_)) => Err(LocalNetworkError::Ambiguous(wanted.to_owned())),
            (None, _) => Err(LocalNetworkError::NotFound(wanted.to_owned())),
        }
    }

    /// Returns the kernel table of a network.
    pub fn table(&self, id: NetworkId) -> Option<&Arc<NetworkTable>> {
        self.0.get(&id).map(|entry| &entry.table)
    }

    /// Returns the kernel tables of all networks.
    pub fn tables(&self) -> impl Iterator<Item = (NetworkId, &Arc<NetworkTable>)> {
        self.0.iter().map(|(id, entry)| (*id, &entry.table))
    }

    /// Returns the DNS zone of a network.
    pub fn zone(&self, id: NetworkId) -> Option<&Arc<Zone>> {
        self.0.get(&id).map(|entry| &entry.zone)
    }

    /// Chooses a container's host index: that of its fixed address, else its previous one, else the lowest free one.
    pub fn allocate(
        &self,
        id: NetworkId,
        container: TaskId,
        endpoint: &EndpointConfig,
        previous: Option<u32>,
    ) -> Result<u32, LocalNetworkError> {
        let Entry { network, members, .. } = self.entry(id)?;
        network.check_fixed(endpoint.ipv4, endpoint.ipv6)?;
        let mut taken = network.unassignable();
        for (_, member) in members.iter().filter(|(other, _)| **other != container) {
            taken.extend(network.addresses(member.number, member.ipv6));
        }
        let name = || network.spec.name.clone();
        if let Some(address) = endpoint.ipv6.map(IpAddr::V6).filter(|address| taken.contains(address)) {
            return Err(LocalNetworkError::AddressInUse { address, network: name() });
        }
        let conflict = |number: u32| {
            let mut addresses = network.addresses(number, endpoint.ipv6).into_iter();
            addresses.find(|address| taken.contains(address) || !network.is_host(*address))
        };
        let Some(fixed) = endpoint.ipv4.map(|address| network.index_of(address)) else {
            let mut candidates = previous.into_iter().chain(network.ipv4.numbers());
            let free = candidates
                .find(|number| network.ipv4.is_free_for_use(*number) && conflict(*number).is_none());
            return free.ok_or_else(|| LocalNetworkError::Exhausted(name()));
        };
        match conflict(fixed) {
            None => Ok(fixed),
            Some(address) if taken.contains(&address) => {
                Err(LocalNetworkError::AddressInUse { address, network: name() })
            }
            Some(address) => Err(LocalNetworkError::Outside { address, network: name() }),
        }
    }

    /// Adds or replaces a member. Nothing happens if the network does not exist.
    pub fn put_member(&mut self, id: NetworkId, container: TaskId, member: Member) {
        if let Some(entry) = self.0.get_mut(&id).map(Arc::make_mut) {
            let ipv6 = entry.network.own_ipv6(member.number, member.ipv6);
            entry.members.insert(container, Member { ipv6, ..member });
            entry.zone = Arc::new(zone_of(&entry.table, &entry.members));
        }
    }

    /// Releases a container's address in one network, or in all. Returns whether it had any.
    pub fn release(&mut self, container: TaskId, only: Option<NetworkId>) -> bool {
        let mut is_changed = false;
        for (id, entry) in &mut self.0 {
            if only.is_none_or(|only| only == *id) && entry.members.contains_key(&container) {
                let entry = Arc::make_mut(entry);
                entry.members.remove(&container);
                entry.zone = Arc::new(zone_of(&entry.table, &entry.members));
                is_changed = true;
            }
        }
        is_changed
    }

    /// Changes a container's name in all of its networks.
    pub fn rename(&mut self, container: TaskId, name: &Name) {
        let member_of =
            |(id, entry): (&NetworkId, &Arc<Entry>)| Some((*id, entry.members.get(&container)?.clone()));
        let members: Vec<(NetworkId, Member)> = self.0.iter().filter_map(member_of).collect();
        for (id, member) in members {
            self.put_member(id, container, Member { name: name.clone(), ..member });
        }
    }

    fn entry(&self, id: NetworkId) -> Result<&Entry, LocalNetworkError> {
        self.0.get(&id).map(Arc::as_ref).ok_or_else(|| LocalNetworkError::NotFound(id.to_string()))
    }
}

/// Builds a zone in which, as in the managers' tables, each container is a service of one task.
fn zone_of(table: &NetworkTable, members: &BTreeMap<TaskId, Member>) -> Zone {
    let mut table = table.clone();
    for (&container, member) in members {
        let name = dns_name(container, &member.name);
        let endpoint = NetworkEndpoint {
            slot: SlotKey::Replica(1),
            number: member.number,
            node: LOCAL_PEER,
            state: EndpointState::Serving,
            // Its real host name is among its aliases.
            hostname: Some(name.to_string()),
            task_version: None,
            is_node_down: false,
        };
        let service = NetworkService {
            id: ServiceId::from_bits(container.bits()),
            name,
            aliases: member.aliases.clone(),
            vip: None,
            ports: Vec::new(),
            endpoints: BTreeMap::from([(container, endpoint)]),
            by_hand: BTreeMap::new(),
            holds: false,
            route_ports: [].into(),
            allowed_clients: Default::default(),
            edge: false,
        };
        table.services.insert_mut(service.id, service);
    }
    let fixed_ipv6 = members.values().filter_map(|member| Some((member.number, member.ipv6?)));
    Zone::local(&table, fixed_ipv6.collect())
}
