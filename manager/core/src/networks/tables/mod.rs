//! What the nodes that take part in networks know of them, worked out once for a state.
//!
//! Tables go on from those of an earlier state: only what has changed since is looked at, and the rest is shared with them. So what
//! a node was told is compared with what it is to know at the cost of what is different.

mod containers;
mod last_resort;
mod news;
mod table;
#[cfg(test)]
mod tests;

pub use table::Table;

use crate::state::{Map, State};
use news::{Affected, News};
use proto::model::{Network, NetworkId, NodeId, TaskId};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The tables of all networks, as a state has them.
#[derive(Debug, Clone, Default)]
pub struct Tables {
    /// The state that these are the tables of.
    state: State,
    networks: Map<NetworkId, Arc<Table>>,
    /// The networks that each node takes part in.
    of_nodes: Map<NodeId, Arc<BTreeSet<NetworkId>>>,
    /// Those in which tasks drain.
    with_draining: BTreeSet<NetworkId>,
}

/// A task that is to be stopped while its service does not refuse connections.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Drained {
    /// Where it runs.
    pub node: NodeId,
    /// The networks whose nodes may send connections to it.
    pub networks: BTreeSet<NetworkId>,
}

impl Tables {
    /// The tables of a state that comes after the one these are of; those of an earlier one are worked out anew.
    pub fn next(&self, state: &State) -> Self {
        if state.version() < self.version() {
            return Self::default().next(state);
        }
        let mut next = self.clone();
        next.state = state.clone();
        let takes_part =
            |network: &&Arc<Network>| !network.nodes.is_empty() || !network.spec.kind.has_routers();
        let mut news = None;
        for id in state.networks_changed_since(self.version()) {
            let before = self.networks.get(&id);
            let table = state.network(id).filter(takes_part).map(|network| match before {
                Some(before) => {
                    let news = news.get_or_insert_with(|| News::between(&self.state, state));
                    Table::next(before, state, network, &news.of(before, &self.state, state, network))
                }
                None => {
                    let new = Arc::new(Table::new(network.info()));
                    Table::next(&new, state, network, &Affected::all(state, network))
                }
            });
            next.put(id, table);
        }
        next
    }

    /// Puts a network's table in the place of the one before.
    fn put(&mut self, id: NetworkId, table: Option<Arc<Table>>) {
        let before = self.networks.get(&id).cloned();
        if before.as_ref().map(Arc::as_ptr) == table.as_ref().map(Arc::as_ptr) {
            return;
        }
        let nobody = Map::default();
        let [were, are] = [&before, &table].map(|table| table.as_ref().map_or(&nobody, |table| &table.peers));
        for (was, is) in are.since(were) {
            let Some(node) = is.or(was).map(|peer| peer.node) else { continue };
            let mut networks =
                self.of_nodes.get(&node).map(|known| BTreeSet::clone(known)).unwrap_or_default();
            let has_changed = if is.is_some() { networks.insert(id) } else { networks.remove(&id) };
            match networks.is_empty() {
                true => _ = self.of_nodes.remove_mut(&node),
                false if has_changed => self.of_nodes.insert_mut(node, Arc::new(networks)),
                false => {}
            }
        }
        if table.as_ref().is_some_and(|table| !table.draining.is_empty()) {
            self.with_draining.insert(id);
        } else {
            self.with_draining.remove(&id);
        }
        match table {
            Some(table) => self.networks.insert_mut(id, table),
            None => _ = self.networks.remove_mut(&id),
        }
    }

    /// The version of the state that these are the tables of.
    pub fn version(&self) -> u64 {
        self.state.version()
    }

    /// The networks that a node takes part in.
    pub fn of_node(&self, node: NodeId) -> impl Iterator<Item = (NetworkId, &Arc<Table>)> {
        let networks = self.of_nodes.get(&node).into_iter().flat_map(|networks| networks.iter());
        networks.filter_map(|&id| Some((id, self.networks.get(&id)?)))
    }

    /// The networks in which tasks drain.
    pub(crate) fn with_draining(&self) -> impl Iterator<Item = (NetworkId, &Arc<Table>)> {
        self.with_draining.iter().filter_map(|&id| Some((id, self.networks.get(&id)?)))
    }

    /// The tasks that drain.
    pub fn draining(&self) -> BTreeMap<TaskId, Drained> {
        let mut all: BTreeMap<TaskId, Drained> = BTreeMap::new();
        for (network, table) in self.with_draining() {
            for (&task, &node) in &table.draining {
                let drained = all.entry(task).or_insert_with(|| Drained { node, networks: BTreeSet::new() });
                drained.networks.insert(network);
            }
        }
        all
    }

    /// The nodes that have to be told something, knowing these tables and not the ones before.
    pub fn concerned(&self, before: &Tables) -> BTreeSet<NodeId> {
        let tables = self.networks.since(&before.networks).flat_map(|(was, is)| was.into_iter().chain(is));
        tables.flat_map(|table| table.peers.keys()).copied().collect()
    }
}
