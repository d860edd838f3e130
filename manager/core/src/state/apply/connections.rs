//! Applying changes of the networks that one task is connected to by hand.

use super::Refusal;
use crate::state::{
    Event, IpamOwner, ObjectId, State, derived::claims, invariants::replication::may_convert_first,
};
use proto::model::{Alias, NetworkAddress, NetworkId, Task, TaskConnection, TaskId, TaskState, TaskStatus};
use std::collections::BTreeSet;

impl State {
    pub(super) fn connect_task(
        &mut self,
        id: TaskId,
        address: NetworkAddress,
        aliases: &BTreeSet<Alias>,
    ) -> Result<Option<Event>, Refusal> {
        let NetworkAddress { network, number } = address;
        let task = self.task(id).ok_or(Refusal::NotFound(ObjectId::Task(id)))?;
        if task.addresses.iter().any(|held| held.network == network) {
            return Err(Refusal::InUse(ObjectId::Network(network)));
        }
        let node = task.node.ok_or(Refusal::NotFound(ObjectId::Task(id)))?;
        self.check_number(network, number, IpamOwner::Task(id))?;
        self.check_takes_part(network, node)?;
        let version = self.version();
        Ok(self.change_task(id, |task| {
            task.addresses.push(address);
            task.unusual.connections.push(TaskConnection {
                network,
                aliases: aliases.clone(),
                version,
                leaving: false,
            });
            true
        }))
    }

    /// Takes a task out of a network. It keeps its number until its node has carried that out, unless
    /// `force` gives the number up at once.
    pub(super) fn disconnect_task(&mut self, id: TaskId, network: NetworkId, force: bool) -> Option<Event> {
        let version = self.version();
        let mut left = Vec::new();
        let event = self.change_task(id, |task| {
            let Some(connection) = task.unusual.connections.iter_mut().find(|it| it.network == network)
            else {
                return false;
            };
            if !connection.leaving {
                (connection.leaving, connection.version) = (true, version);
            } else if !force {
                return false;
            }
            if force {
                take_out(task, network, &mut left);
            }
            true
        });
        self.give_all_up(id, left);
        event
    }

    /// Whether a report changes what is known of its task. Nodes repeat what is not acknowledged in time.
    pub fn is_news(&self, id: TaskId, status: &TaskStatus) -> bool {
        self.task(id).is_some_and(|task| {
            let is_carried_out = status.connections_version > task.status.connections_version;
            is_carried_out || super::tasks::is_ahead(task, status)
        })
    }

    pub(super) fn report_status(&mut self, id: TaskId, status: &TaskStatus) -> Option<Event> {
        // A task that is only opened to be changed is a copy, which whoever compares states has to look at.
        if !self.is_news(id, status) {
            return None;
        }
        let mut left = Vec::new();
        let (mut has_begun, mut has_data) = (false, false);
        let mut is_told = false;
        let event = self.change_task(id, |task| {
            let (had_begun, connections) = (task.status.running_at.is_some(), task.connections.len());
            super::tasks::advance(task, status);
            has_begun = !had_begun && task.status.running_at.is_some();
            has_data = claims::has_data(&task.spec);
            note_carried_out(task, status.connections_version, &mut left);
            // How far its container is the node knows, and not what comes of its end, or of a network that it has left.
            is_told = task.status.state.is_terminal() || task.connections.len() != connections;
            true
        });
        self.give_all_up(id, left);
        let awaits_conversion = || {
            status.state == TaskState::Ready
                && self.task(id).is_some_and(|task| may_convert_first(self, task))
        };
        if has_data && (has_begun || awaits_conversion()) {
            self.note_home(id);
        } else if has_data && status.state == TaskState::Rejected {
            self.record_rejection(id);
        } else if has_data && status.state.is_terminal() {
            self.record_last_exit(id);
        }
        event.map(|event| Event { node: event.node.filter(|_| is_told), ..event })
    }

    fn give_all_up(&mut self, task: TaskId, left: Vec<NetworkAddress>) {
        for address in left {
            self.give_up(address.network, address.number, IpamOwner::Task(task));
            self.touch(address.network);
        }
    }
}

/// Notes how far the node is with a task's connections; forgets those that it was to undo and has.
fn note_carried_out(task: &mut Task, version: u64, left: &mut Vec<NetworkAddress>) {
    if version <= task.status.connections_version {
        return;
    }
    task.status.connections_version = version;
    let is_done = |connection: &&TaskConnection| connection.leaving && connection.version <= version;
    let done: Vec<NetworkId> = task.connections.iter().filter(is_done).map(|it| it.network).collect();
    for network in done {
        take_out(task, network, left);
        task.unusual.connections.retain(|connection| connection.network != network);
    }
}

/// Moves a task's address in a network to those that are left.
fn take_out(task: &mut Task, network: NetworkId, left: &mut Vec<NetworkAddress>) {
    left.extend(task.addresses.extract_if(.., |address| address.network == network));
}
