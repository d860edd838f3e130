//! What each task of this node holds of its network: a namespace, addresses, published ports. Never two owners.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;

use proto::model::HostIp;

use super::addressing::Subnets;
use super::attachment::{Access, Attachment};
use super::bridge::BridgePort;
use super::lease::LeasePool;
use super::names::{NameError, TaskShort};
use super::port_paths::{PortPaths, Relay, can_share};
use super::ports::{Forward, HostPort, PortChange, PortKey};
use super::refusal::LedgerError;

#[derive(Debug, Clone)]
struct Holding {
    attachment: Attachment,
    number: Option<u32>,
    ports: PortPaths,
    ipv4_only: BTreeSet<PortKey>,
}

/// The holdings of all tasks on this node.
#[derive(Debug, Clone)]
pub struct Ledger {
    subnets: Subnets,
    pool: LeasePool,
    holdings: BTreeMap<TaskShort, Holding>,
}

impl Ledger {
    /// Makes a ledger in which nobody holds anything.
    pub fn new(subnets: Subnets) -> Self {
        Self { subnets, pool: LeasePool::new(&subnets.ipv4), holdings: BTreeMap::new() }
    }

    /// Leases addresses to a task, or returns those it has.
    pub fn attach(
        &mut self,
        task: &str,
        netns_dir: &Path,
        access: Access,
    ) -> Result<Attachment, LedgerError> {
        let short = TaskShort::of(task)?;
        if let Some(held) = self.held_by(task, &short)? {
            if held.number.is_none() {
                return Err(LedgerError::OtherKind { task: task.to_owned(), held: "with loopback only" });
            }
            return Ok(held.attachment.clone());
        }
        let number = self.lease(task)?;
        let attachment = Attachment {
            task: task.to_owned(),
            netns: netns_dir.join(short.as_str()),
            addresses: self.subnets.addresses(number),
            access,
            has_other_way_out: false,
            routed: Vec::new(),
            bridges: Vec::new(),
        };
        self.hold(short, attachment.clone(), Some(number));
        Ok(attachment)
    }

    /// Notes a task that has a loopback only, or returns what it has.
    pub fn attach_bare(
        &mut self,
        task: &str,
        netns_dir: &Path,
        has_other_way_out: bool,
    ) -> Result<Attachment, LedgerError> {
        let short = TaskShort::of(task)?;
        if let Some(held) = self.held_by(task, &short)? {
            if held.number.is_some() {
                return Err(LedgerError::OtherKind { task: task.to_owned(), held: "with addresses" });
            }
            return Ok(held.attachment.clone());
        }
        let attachment = Attachment {
            task: task.to_owned(),
            netns: netns_dir.join(short.as_str()),
            addresses: Vec::new(),
            access: Access::default(),
            has_other_way_out,
            routed: Vec::new(),
            bridges: Vec::new(),
        };
        self.hold(short, attachment.clone(), None);
        Ok(attachment)
    }

    /// Changes the access of an attached task, which gets an address if it has none. With `None` it loses its address, so it
    /// must publish no ports.
    pub fn set_access(&mut self, task: &str, access: Option<Access>) -> Result<Attachment, LedgerError> {
        let previous = self.holding_mut(task)?.number;
        let number = match (access, previous) {
            (Some(_), Some(number)) => Some(number),
            (Some(_), None) => Some(self.lease(task)?),
            (None, Some(number)) => {
                self.pool.give_back(number);
                None
            }
            (None, None) => None,
        };
        let addresses = number.map(|number| self.subnets.addresses(number)).unwrap_or_default();
        let held = self.holding_mut(task)?;
        held.number = number;
        held.attachment.addresses = addresses;
        held.attachment.access = access.unwrap_or_default();
        Ok(held.attachment.clone())
    }

    /// Sets [`Attachment::routed`]. Published ports follow when they are set again.
    pub fn set_routed(&mut self, task: &str, routed: Vec<Ipv4Addr>) -> Result<Attachment, LedgerError> {
        let held = self.holding_mut(task)?;
        held.attachment.routed = routed;
        Ok(held.attachment.clone())
    }

    /// Sets [`Attachment::bridges`]. Published ports follow when they are set again.
    pub fn set_bridge_ports(
        &mut self,
        task: &str,
        mut ports: Vec<BridgePort>,
    ) -> Result<Attachment, LedgerError> {
        for port in &mut ports {
            port.addresses.retain(|held| held.address.is_ipv4() || self.subnets.ipv6.is_some());
        }
        let held = self.holding_mut(task)?;
        held.attachment.bridges = ports;
        Ok(held.attachment.clone())
    }

    /// Takes over what a task held before the daemon restarted; refuses an address or port that has an owner.
    pub fn adopt(&mut self, attachment: &Attachment, ports: &[HostPort]) -> Result<(), LedgerError> {
        let task = &attachment.task;
        let short = TaskShort::of(task)?;
        if let Some(held) = self.holdings.get(&short) {
            let holder = held.attachment.task.clone();
            return Err(LedgerError::ShortTaken { task: task.clone(), short, holder });
        }
        let number = self.number_of(attachment)?;
        self.hold(short, attachment.clone(), number);
        if ports.is_empty() {
            return Ok(());
        }
        self.set_ports(task, ports)
    }

    /// Compares the ports a task publishes with those it wants to; changes nothing.
    pub fn plan_ports(&self, task: &str, ports: &[HostPort]) -> Result<PortChange, LedgerError> {
        let (held, wanted) = self.wanted_paths(task, ports)?;
        Ok(PortChange::between(&held.ports.sandbox, &wanted.sandbox))
    }

    /// Notes that a task now publishes these ports.
    pub fn set_ports(&mut self, task: &str, ports: &[HostPort]) -> Result<(), LedgerError> {
        let (_, wanted) = self.wanted_paths(task, ports)?;
        self.holding_mut(task)?.ports = wanted;
        Ok(())
    }

    /// Sets the container's ports at which only IPv4 sockets listen, and returns the ports to publish again.
    pub fn set_ipv4_only(
        &mut self,
        task: &str,
        targets: BTreeSet<PortKey>,
    ) -> Result<Vec<HostPort>, LedgerError> {
        let held = self.holding_mut(task)?;
        held.ipv4_only = targets;
        Ok(held.ports.requested.values().flatten().copied().collect())
    }

    /// Returns the container's ports whose IPv6 clients can take either DNAT or a relay.
    pub fn dual_stack_targets(&self, task: &str) -> BTreeSet<PortKey> {
        let has_ipv6 =
            |held: &&Holding| held.attachment.external_addresses().iter().any(|it| it.address.is_ipv6());
        let held = self.holding(task).filter(|held| held.attachment.has_host_route());
        let relays = held.filter(has_ipv6).into_iter().flat_map(|held| &held.ports.relays);
        relays
            .filter_map(|it| Some(PortKey { protocol: it.protocol, port: it.target.port().try_into().ok()? }))
            .collect()
    }

    /// Releases all a task holds; nothing happens when it holds nothing.
    pub fn release(&mut self, task: &str) -> Result<(), NameError> {
        let short = TaskShort::of(task)?;
        let owned = self.holdings.get(&short).is_some_and(|held| held.attachment.task == task);
        if let Some(held) = owned.then(|| self.holdings.remove(&short)).flatten()
            && let Some(number) = held.number
        {
            self.pool.give_back(number);
        }
        Ok(())
    }

    /// Returns what every task holds, by short id.
    pub fn attachments(&self) -> impl Iterator<Item = &Attachment> {
        self.holdings.values().map(|held| &held.attachment)
    }

    /// Returns what one task holds.
    pub fn attachment(&self, task: &str) -> Option<&Attachment> {
        self.holding(task).map(|held| &held.attachment)
    }

    /// Whether a task has published ports.
    pub fn has_published_ports(&self, task: &str) -> bool {
        self.holding(task).is_some_and(|held| !held.ports.requested.is_empty())
    }

    /// Returns the published ports that the sandbox forwards.
    pub fn forwards(&self) -> Vec<&Forward> {
        self.holdings.values().flat_map(|held| held.ports.sandbox.values()).collect()
    }

    /// Returns the published ports that the host translates to a container's address.
    pub fn direct_forwards(&self) -> Vec<Forward> {
        self.holdings.values().flat_map(|held| held.ports.direct.clone()).collect()
    }

    /// Returns the relays for IPv6 clients.
    pub fn relays(&self) -> BTreeSet<Relay> {
        let relays = self.holdings.values().flat_map(|held| &held.ports.relays);
        relays.copied().filter(|_| self.subnets.ipv6.is_some()).collect()
    }

    /// Returns the addresses in bridges that can reach `host-gateway`.
    pub fn host_access(&self) -> Vec<IpAddr> {
        let ports =
            self.attachments().flat_map(|attachment| &attachment.bridges).filter(|port| port.host_access);
        ports.flat_map(|port| &port.addresses).map(|held| held.address).collect()
    }

    fn lease(&mut self, task: &str) -> Result<u32, LedgerError> {
        self.pool.take().ok_or_else(|| LedgerError::Exhausted {
            task: task.to_owned(),
            subnet: self.subnets.ipv4.to_string(),
            size: self.pool.size(),
        })
    }

    fn holding_mut(&mut self, task: &str) -> Result<&mut Holding, LedgerError> {
        let held = self.holdings.get_mut(&TaskShort::of(task)?).filter(|held| held.attachment.task == task);
        held.ok_or_else(|| LedgerError::Unknown { task: task.to_owned() })
    }

    fn held_by(&self, task: &str, short: &TaskShort) -> Result<Option<&Holding>, LedgerError> {
        match self.holdings.get(short) {
            Some(held) if held.attachment.task != task => Err(LedgerError::ShortTaken {
                task: task.to_owned(),
                short: short.clone(),
                holder: held.attachment.task.clone(),
            }),
            held => Ok(held),
        }
    }

    fn number_of(&mut self, attachment: &Attachment) -> Result<Option<u32>, LedgerError> {
        if attachment.addresses.is_empty() {
            return Ok(None);
        }
        let task = attachment.task.clone();
        let listed: Vec<_> = attachment.addresses.iter().map(|held| held.address.to_string()).collect();
        let addresses = listed.join(", ");
        let Some(number) = self.subnets.number_of(&attachment.addresses) else {
            return Err(LedgerError::AddressForeign {
                task,
                addresses,
                subnet: self.subnets.ipv4.to_string(),
            });
        };
        if !self.pool.take_exactly(number) {
            return Err(LedgerError::AddressTaken { task, addresses });
        }
        Ok(Some(number))
    }

    fn hold(&mut self, short: TaskShort, attachment: Attachment, number: Option<u32>) {
        self.holdings.insert(
            short,
            Holding { attachment, number, ports: PortPaths::default(), ipv4_only: BTreeSet::new() },
        );
    }

    fn wanted_paths(&self, task: &str, ports: &[HostPort]) -> Result<(&Holding, PortPaths), LedgerError> {
        let held = self.holding(task).ok_or_else(|| LedgerError::Unknown { task: task.to_owned() })?;
        if held.attachment.external_addresses().is_empty() && !ports.is_empty() {
            return Err(LedgerError::Unreachable { task: task.to_owned() });
        }
        let mut wanted = PortPaths::default();
        for port in ports {
            let (key, mut is_shared) = (port.key(), false);
            if port.host_ip == Some(HostIp::IPV6_LOOPBACK) && !can_share(port, &held.attachment) {
                return Err(LedgerError::NoRelay(key));
            }
            for other in self.holdings.values() {
                let is_self = other.attachment.task == task;
                let paths = if is_self { &wanted } else { &other.ports };
                let Some(bindings) = paths.requested.get(&key) else { continue };
                // The rule is symmetric, so that containers can be adopted in any order.
                is_shared = can_share(port, &held.attachment)
                    && bindings.iter().all(|it| {
                        can_share(it, &other.attachment) && !HostIp::overlap(it.host_ip, port.host_ip)
                    });
                let (task, holder) = (task.to_owned(), other.attachment.task.clone());
                match (is_shared, is_self) {
                    (true, _) => {}
                    (false, true) => return Err(LedgerError::PortTwice { task, port: key }),
                    (false, false) => return Err(LedgerError::PortTaken { task, port: key, holder }),
                }
            }
            wanted.add(port, &held.attachment, is_shared, &held.ipv4_only);
        }
        Ok((held, wanted))
    }

    fn holding(&self, task: &str) -> Option<&Holding> {
        self.holdings.get(&TaskShort::of(task).ok()?).filter(|held| held.attachment.task == task)
    }
}

#[cfg(test)]
#[path = "ledger_tests.rs"]
mod tests;
