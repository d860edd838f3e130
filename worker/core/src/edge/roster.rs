//! The proxies that run on this node, their control connections, and what they have applied.

use proto::{
    model::{ServiceId, TaskId},
    wire::EdgeApplied,
};
use std::collections::{BTreeMap, BTreeSet};

/// The running proxies. One that is not connected has applied nothing, so it delays acknowledgements until it is.
#[derive(Debug, Default)]
pub struct Roster {
    proxies: BTreeMap<TaskId, Option<Link>>,
    connections: u64,
}

/// One control connection of a proxy. A later one replaces it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectionId {
    /// The proxy's task.
    pub task: TaskId,
    serial: u64,
}

/// The state that a proxy has reported on its current connection.
#[derive(Debug, Default)]
pub struct Link {
    serial: u64,
    /// The last updates that are in effect.
    pub applied: Option<EdgeApplied>,
    /// The services for which requests wait.
    pub waiting: BTreeSet<ServiceId>,
}

impl Roster {
    /// Adds a proxy that is about to start, or that has outlived the previous daemon.
    pub fn add(&mut self, task: TaskId) {
        self.proxies.entry(task).or_default();
    }

    /// Removes a task, and returns whether it was a proxy.
    pub fn remove(&mut self, task: TaskId) -> bool {
        self.proxies.remove(&task).is_some()
    }

    /// Returns whether a task is a running proxy.
    pub fn contains(&self, task: TaskId) -> bool {
        self.proxies.contains_key(&task)
    }

    /// Returns whether no proxy runs.
    pub fn is_empty(&self) -> bool {
        self.proxies.is_empty()
    }

    /// Registers a connection. Returns `None` if the task is not a running proxy.
    pub fn connect(&mut self, task: TaskId) -> Option<ConnectionId> {
        let link = self.proxies.get_mut(&task)?;
        self.connections += 1;
        *link = Some(Link { serial: self.connections, ..Link::default() });
        Some(ConnectionId { task, serial: self.connections })
    }

    /// Unregisters a connection, unless it was replaced.
    pub fn disconnect(&mut self, id: ConnectionId) {
        if self.is_current(id) {
            self.proxies.insert(id.task, None);
        }
    }

    /// Returns whether a connection is the latest one of a running proxy.
    pub fn is_current(&self, id: ConnectionId) -> bool {
        self.proxies.get(&id.task).and_then(Option::as_ref).is_some_and(|link| link.serial == id.serial)
    }

    /// Returns the state of a connection, if it is current.
    pub fn link_mut(&mut self, id: ConnectionId) -> Option<&mut Link> {
        self.proxies.get_mut(&id.task)?.as_mut().filter(|link| link.serial == id.serial)
    }

    /// Returns whether any proxy is connected.
    pub fn is_any_connected(&self) -> bool {
        self.proxies.values().any(Option::is_some)
    }

    /// Returns whether all proxies serve exactly this configuration. Versions do not grow across a restored backup.
    pub fn serves(&self, version: u64) -> bool {
        self.all_applied(|applied| applied.version == version)
    }

    /// Returns whether all proxies have these backends or later ones.
    pub fn has_backends(&self, sequence: u64) -> bool {
        self.all_applied(|applied| applied.sequence >= sequence)
    }

    /// Returns the services for which any proxy holds requests.
    pub fn waiting(&self) -> BTreeSet<ServiceId> {
        self.proxies.values().flatten().flat_map(|link| &link.waiting).copied().collect()
    }

    fn all_applied(&self, holds: impl Fn(&EdgeApplied) -> bool) -> bool {
        self.proxies
            .values()
            .all(|link| link.as_ref().and_then(|link| link.applied.as_ref()).is_some_and(&holds))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connected(roster: &mut Roster, task: TaskId, version: u64, sequence: u64) -> ConnectionId {
        let id = roster.connect(task).unwrap();
        roster.link_mut(id).unwrap().applied = Some(EdgeApplied { version, sequence });
        id
    }

    #[test]
    fn a_change_is_applied_once_every_running_proxy_has_it() {
        let (mut roster, [old, new]) = (Roster::default(), [1, 2].map(TaskId::from_bits));
        assert!(roster.serves(7) && roster.has_backends(3));
        roster.add(old);
        roster.add(new);
        connected(&mut roster, new, 7, 4);
        assert!(!roster.serves(7) && !roster.has_backends(3), "the old proxy has not reconnected");
        connected(&mut roster, old, 6, 3);
        assert!(!roster.serves(7) && roster.has_backends(3) && !roster.has_backends(4));
        assert!(roster.remove(old));
        assert!(roster.serves(7) && roster.has_backends(4));
    }

    #[test]
    fn the_end_of_a_replaced_connection_changes_nothing() {
        let (mut roster, task) = (Roster::default(), TaskId::from_bits(1));
        assert_eq!(roster.connect(task), None);
        roster.add(task);
        let (first, second) = (connected(&mut roster, task, 1, 1), connected(&mut roster, task, 2, 1));
        roster.link_mut(second).unwrap().waiting.insert(ServiceId::from_bits(5));
        roster.disconnect(first);
        assert!(roster.link_mut(first).is_none() && roster.serves(2) && roster.waiting().len() == 1);
        roster.disconnect(second);
        assert!(!roster.is_any_connected() && roster.waiting().is_empty());
    }
}
