//! What nodes know of networks, and which tasks are held until they do; worked out once for each state,
//! whatever the number of sessions.

use manager_core::{
    dispatch::{network_acks::Reached, network_updates::NetworkUpdates},
    networks::Tables,
    state::State,
};
use proto::model::{NodeId, TaskId, Timestamp};
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// The news of one leadership. Clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct SharedTables(Arc<Mutex<NetworkUpdates>>);

impl SharedTables {
    /// The tables of a state, and the nodes to which something of them is news, which are named only to
    /// whoever looks at the state first.
    pub fn of(&self, state: &State, now: Timestamp) -> (Arc<Tables>, BTreeSet<NodeId>) {
        self.lock().follow(state, now)
    }

    /// The newest state, and the same of it. It is taken while nobody can come with a newer one: for an older one all networks
    /// would have to be looked at.
    pub fn of_newest(
        &self,
        newest: impl FnOnce() -> Arc<State>,
        now: Timestamp,
    ) -> (Arc<State>, Arc<Tables>, BTreeSet<NodeId>) {
        let mut news = self.lock();
        let state = newest();
        let (tables, concerned) = news.follow(&state, now);
        (state, tables, concerned)
    }

    /// Forgets how far nodes are, and so all the rest.
    pub fn clear(&self) {
        *self.lock() = NetworkUpdates::default();
    }

    /// Notes what a node's kernel has; gives the nodes that have news.
    pub fn carried_out(&self, node: NodeId, reached: &Reached) -> BTreeSet<NodeId> {
        self.lock().carried_out(node, reached)
    }

    /// The tasks of a node that must not be stopped yet, and when that is to be looked at again.
    pub fn held(&self, node: NodeId, now: Timestamp) -> (BTreeSet<TaskId>, Option<Timestamp>) {
        self.lock().held(node, now)
    }

    /// The nodes that have not let go of a task, which runs on the first.
    pub fn silent(&self, node: NodeId, task: TaskId) -> BTreeSet<NodeId> {
        self.lock().silent(node, task)
    }

    fn lock(&self) -> MutexGuard<'_, NetworkUpdates> {
        // A panic leaves what was there before, from which all else can be worked out.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
