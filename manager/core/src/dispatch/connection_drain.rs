//! Connection draining: a task that receives connections may be stopped only once every load-balancing node
//! has removed it from its backends.
//!
//! ```text
//! desired: shutdown --> draining in the tables --> each node carries that out and says so --> told to stop
//!                                             '--> a node says nothing for PATIENCE --------'
//! ```
//!
//! Until then its own node is told that it is to run. A node lets go network by network: one that can't be
//! carried out there holds up the stops that concern it, and no others. That a session is over says nothing of
//! the node's kernel, which goes on balancing; only a node that counts as down is not waited for.
//! Nothing of this is stored: a new leader asks anew.

use crate::{
    dispatch::network_acks::Reached,
    networks::{Table, Tables},
};
use proto::model::{NetworkId, NodeId, TaskId, Timestamp};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

/// How long a node that is up is waited for. One that starts hundreds of containers can take this long, and still sends requests
/// to the task meanwhile. The limit keeps a node with a broken network from blocking every stop. It is below
/// [`OLD_TASK_WAIT`](crate::orchestrator::handover::OLD_TASK_WAIT), so a stop-first replacement still starts second.
pub const PATIENCE: Duration = Duration::from_secs(50);

/// The tasks that are drained, and how far the nodes are that have to let go of them.
#[derive(Debug, Default)]
pub struct ConnectionDrains {
    /// By the node on which they run.
    waits: BTreeMap<(NodeId, TaskId), Wait>,
    /// The networks in which something drains.
    networks: BTreeMap<NetworkId, Progress>,
    /// The nodes that are not waited for.
    down: BTreeSet<NodeId>,
}

#[derive(Debug)]
struct Wait {
    /// The first version of the state in which the task drains.
    since: u64,
    until: Timestamp,
    /// Where nodes send connections to it.
    networks: BTreeSet<NetworkId>,
    /// Whether some of them have not let go of it.
    is_held: bool,
}

/// Up to which version of the state the nodes of a network have carried out what they were told of it.
#[derive(Debug)]
struct Progress {
    /// The nodes that take part are those of this table.
    table: Arc<Table>,
    by_node: BTreeMap<NodeId, u64>,
    in_order: BTreeSet<(u64, NodeId)>,
}

impl ConnectionDrains {
    /// Takes in newer tables; nodes that are down are not waited for. Gives the nodes of tasks that nobody is waited
    /// for with any more.
    pub fn follow(&mut self, tables: &Tables, down: BTreeSet<NodeId>, now: Timestamp) -> BTreeSet<NodeId> {
        let known = self.networks.values().map(|progress| Arc::as_ptr(&progress.table));
        if tables.with_draining().map(|(_, table)| Arc::as_ptr(table)).eq(known) && down == self.down {
            return BTreeSet::new();
        }
        self.down = down;
        let mut known = std::mem::take(&mut self.networks);
        for (id, table) in tables.with_draining() {
            let mut progress = known.remove(&id).unwrap_or_else(|| Progress::of_none(table));
            progress.follow(table);
            self.networks.insert(id, progress);
        }
        let mut before = std::mem::take(&mut self.waits);
        for (task, drained) in tables.draining() {
            let key = (drained.node, task);
            let new = || Wait {
                since: tables.version(),
                until: now + PATIENCE,
                networks: BTreeSet::new(),
                is_held: true,
            };
            let wait = before.remove(&key).unwrap_or_else(new);
            self.waits.insert(key, Wait { networks: drained.networks, ..wait });
        }
        self.look_again()
    }

    /// Notes what a node's kernel has; gives the nodes of tasks that may be stopped now.
    pub fn carried_out(&mut self, node: NodeId, reached: &Reached) -> BTreeSet<NodeId> {
        let mut was_last = false;
        let takes_part = |(id, progress): &(&NetworkId, &mut Progress)| {
            progress.by_node.contains_key(&node) && !reached.lacking.contains(*id)
        };
        for (_, progress) in self.networks.iter_mut().filter(takes_part) {
            let before = progress.oldest(&self.down);
            progress.reach(node, reached.version);
            was_last |= progress.oldest(&self.down) != before;
        }
        // As long as others are as far behind nothing is different.
        if was_last { self.look_again() } else { BTreeSet::new() }
    }

    /// Looks which tasks are held; gives the nodes of those that are no more.
    fn look_again(&mut self) -> BTreeSet<NodeId> {
        let oldest = |progress: &Progress| progress.oldest(&self.down);
        let oldest: BTreeMap<NetworkId, Option<u64>> =
            self.networks.iter().map(|(id, progress)| (*id, oldest(progress))).collect();
        let mut released = BTreeSet::new();
        for ((node, _), wait) in &mut self.waits {
            let is_behind =
                |id: &NetworkId| oldest.get(id).copied().flatten().is_some_and(|it| it < wait.since);
            let is_held = wait.networks.iter().any(is_behind);
            if std::mem::replace(&mut wait.is_held, is_held) && !is_held {
                released.insert(*node);
            }
        }
        released
    }

    fn waits_on(&self, node: NodeId, now: Timestamp) -> impl Iterator<Item = (TaskId, &Wait)> {
        let all = (node, TaskId::from_bits(0))..=(node, TaskId::from_bits(u128::MAX));
        let holds = move |wait: &Wait| wait.is_held && now < wait.until;
        self.waits.range(all).filter(move |(_, wait)| holds(wait)).map(|((_, task), wait)| (*task, wait))
    }

    /// The tasks of a node that must not be stopped yet.
    pub fn held(&self, node: NodeId, now: Timestamp) -> BTreeSet<TaskId> {
        self.waits_on(node, now).map(|(task, _)| task).collect()
    }

    /// The nodes that have not let go of a task, which runs on the first.
    pub fn silent(&self, node: NodeId, task: TaskId) -> BTreeSet<NodeId> {
        let Some(wait) = self.waits.get(&(node, task)) else { return BTreeSet::new() };
        let networks = wait.networks.iter().filter_map(|id| self.networks.get(id));
        let behind =
            networks.flat_map(|progress| progress.in_order.range(..(wait.since, NodeId::from_bits(0))));
        behind.map(|(_, node)| *node).filter(|node| !self.down.contains(node)).collect()
    }

    /// When the next task of a node may be stopped, whoever is silent; `None` if none is held.
    pub fn deadline(&self, node: NodeId, now: Timestamp) -> Option<Timestamp> {
        self.waits_on(node, now).map(|(_, wait)| wait.until).min()
    }
}

impl Progress {
    fn of_none(table: &Table) -> Self {
        Self { table: Arc::new(table.without_nodes()), by_node: BTreeMap::new(), in_order: BTreeSet::new() }
    }

    /// Takes in who takes part now. Who is new has carried out nothing.
    fn follow(&mut self, table: &Arc<Table>) {
        for (node, takes_part) in table.others_taking_part(&self.table) {
            if takes_part {
                self.by_node.entry(node).or_insert(0);
                self.in_order.insert((self.by_node[&node], node));
            } else if let Some(version) = self.by_node.remove(&node) {
                self.in_order.remove(&(version, node));
            }
        }
        self.table = table.clone();
    }

    fn reach(&mut self, node: NodeId, version: u64) {
        if let Some(known) = self.by_node.get_mut(&node).filter(|known| **known < version) {
            self.in_order.remove(&(*known, node));
            self.in_order.insert((version, node));
            *known = version;
        }
    }

    /// How far the last of the nodes is that are waited for.
    fn oldest(&self, down: &BTreeSet<NodeId>) -> Option<u64> {
        self.in_order.iter().find(|(_, node)| !down.contains(node)).map(|(version, _)| *version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        state::Change,
        testing::{TestHarness, network_spec, node, service},
    };
    use proto::model::Autoscaling;

    const NOW: Timestamp = Timestamp(1000);

    struct Scene {
        harness: TestHarness,
        nodes: [NodeId; 3],
        networks: [NetworkId; 2],
        /// The task that goes when the service is scaled down, and where it runs.
        task: TaskId,
        its: NodeId,
        /// The tables then.
        tables: Tables,
        drains: ConnectionDrains,
    }

    impl Scene {
        /// A service of two tasks in two networks, on two of three nodes; all of them have a client in both networks.
        fn new() -> Self {
            let mut harness = TestHarness::new();
            let nodes = [1, 2, 3].map(|n| harness.add(node(n)));
            let networks = ["front", "back"].map(|name| harness.add_network(network_spec(name)));
            harness.create(service("client").global().network(networks[0]).network(networks[1]));
            let web = service("web").replicas(2).network(networks[0]).network(networks[1]);
            let web = harness.create(web);
            harness.settle();
            harness.scale(web, 1);
            harness.pass();
            let tables = harness.tables();
            let draining = tables.draining();
            assert_eq!(draining.len(), 1);
            let (&task, drained) = draining.first_key_value().unwrap();
            let mut drains = ConnectionDrains::default();
            drains.follow(&tables, BTreeSet::new(), NOW);
            Self { harness, nodes, networks, task, its: drained.node, tables, drains }
        }

        fn carried_out(&mut self, node: NodeId, lacking: &[NetworkId]) -> BTreeSet<NodeId> {
            let lacking = lacking.iter().copied().collect();
            self.drains.carried_out(node, &Reached { version: self.tables.version(), lacking })
        }

        fn is_held(&self, now: Timestamp) -> bool {
            let held = self.drains.held(self.its, now);
            assert!(held.is_empty() || held == BTreeSet::from([self.task]));
            assert_eq!(self.drains.deadline(self.its, now), (!held.is_empty()).then_some(NOW + PATIENCE));
            !held.is_empty()
        }
    }

    #[test]
    fn a_task_is_held_until_all_nodes_of_its_networks_have_let_go() {
        let mut scene = Scene::new();
        let before = Reached { version: scene.tables.version() - 1, ..Reached::default() };
        for id in scene.nodes {
            assert!(scene.is_held(NOW));
            assert_eq!(scene.drains.carried_out(id, &before), BTreeSet::new(), "it does not know of it");
            let released = scene.carried_out(id, &[]);
            assert_eq!(released, BTreeSet::from_iter((id == scene.nodes[2]).then_some(scene.its)));
        }
        assert!(!scene.is_held(NOW));
        scene.drains.follow(&scene.tables, BTreeSet::new(), NOW);
        assert!(!scene.is_held(NOW), "it is not begun again");
    }

    #[test]
    fn a_network_that_a_node_cannot_carry_out_is_waited_for_and_no_other() {
        let mut scene = Scene::new();
        let (nodes, [front, back]) = (scene.nodes, scene.networks);
        nodes.iter().skip(1).for_each(|&node| drop(scene.carried_out(node, &[])));
        scene.carried_out(nodes[0], &[front]);
        assert!(scene.is_held(NOW));
        assert_eq!(scene.carried_out(nodes[0], &[back]), BTreeSet::from([scene.its]), "it had that before");
        assert!(!scene.is_held(NOW));
        let elsewhere = NetworkId::from_bits(99);
        let mut scene = Scene::new();
        scene.nodes.into_iter().for_each(|node| drop(scene.carried_out(node, &[elsewhere])));
        assert!(!scene.is_held(NOW));
    }

    #[test]
    fn a_node_that_is_down_is_not_waited_for_and_a_silent_one_not_for_ever() {
        let mut scene = Scene::new();
        scene.carried_out(scene.nodes[1], &[]);
        let [first, _, last] = scene.nodes;
        assert_eq!(scene.drains.follow(&scene.tables, [first].into(), NOW), BTreeSet::new());
        assert_eq!(scene.drains.silent(scene.its, scene.task), BTreeSet::from([last]));
        assert!(scene.is_held(NOW) && !scene.is_held(NOW + PATIENCE));
        let released = scene.drains.follow(&scene.tables, [first, last].into(), NOW);
        assert_eq!(released, BTreeSet::from([scene.its]));
        assert!(!scene.is_held(NOW));
    }

    #[test]
    fn a_node_that_comes_back_with_what_it_had_is_waited_for_after_all() {
        let mut scene = Scene::new();
        assert_eq!(scene.drains.follow(&scene.tables, scene.nodes.into(), NOW), BTreeSet::from([scene.its]));
        assert!(!scene.is_held(NOW) && scene.drains.silent(scene.its, scene.task).is_empty());
        assert_eq!(scene.drains.follow(&scene.tables, BTreeSet::new(), NOW), BTreeSet::new());
        assert!(scene.is_held(NOW) && !scene.is_held(NOW + PATIENCE));
    }

    #[test]
    fn the_last_task_of_a_service_is_stopped_at_once() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let front = harness.add_network(network_spec("front"));
        let web = harness.create(service("web").network(front));
        harness.settle();
        harness.scale(web, 0);
        harness.pass();
        assert!(harness.tables().draining().is_empty(), "nobody else could take its connections");
    }

    #[test]
    fn the_last_task_drains_where_connections_are_held_until_there_is_another() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let front = harness.add_network(network_spec("front"));
        let web = harness.create(service("web").network(front).idle(60));
        harness.settle();
        let autoscaling = Autoscaling { replicas: 0, at: harness.now, reason: "nobody connects".into() };
        harness.change(Change::SetAutoscaling { service: web, autoscaling });
        harness.pass();
        assert_eq!(harness.tables().draining().len(), 1);
    }

    #[test]
    fn what_has_ended_is_forgotten() {
        let mut scene = Scene::new();
        scene.harness.settle();
        scene.drains.follow(&scene.harness.tables(), BTreeSet::new(), NOW);
        assert!(scene.drains.waits.is_empty());
    }
}
