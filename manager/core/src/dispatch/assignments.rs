//! Assignments: the tasks and networks sent to a node, first as a complete set and then as deltas.
//!
//! A node is told of every task that was assigned to it until the managers forget the task. That of one
//! that has ended tells the node to keep what is left of it, such as its output. That a task is to stop
//! is told only once nothing holds it; see [`crate::dispatch::connection_drain`].

use crate::{
    dispatch::affected_nodes::News,
    networks::{Table, Tables},
    payloads,
    state::{Map, State, invariants::payloads::wanted_by},
};
use proto::model::{
    DesiredState, NetworkId, NetworkUpdate, NodeId, PayloadDelivery, PayloadId, SparseBox, Task,
    TaskConnection, TaskId, TaskState,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// How many bytes of secrets and configs go into one message, if it is not a single larger one.
const CONTENT_BYTES_MAX: usize = 2 << 20;

/// One message to a node.
#[derive(Debug, Clone, PartialEq)]
pub struct Assignments {
    /// Whether these are all of them: what is not named is not the node's any more.
    pub full: bool,
    /// One more than that of the message before; the first one's is 1.
    pub sequence: u64,
    /// Tasks that are new to the node, or of which something else is wanted.
    pub put: Vec<Arc<Task>>,
    /// Tasks that are the node's no more.
    pub remove: Vec<TaskId>,
    /// What is new in the networks it takes part in.
    pub networks: Vec<NetworkUpdate>,
    /// Networks that it does not take part in any more.
    pub remove_networks: Vec<NetworkId>,
    /// Secrets and configs of its tasks that are new to it. What has no room follows in the next message.
    pub payloads: Vec<PayloadDelivery>,
    /// Those that none of its tasks needs any more.
    pub remove_payloads: Vec<(PayloadId, u64)>,
}

impl Assignments {
    /// Whether the node says when its kernel has what it is told of networks.
    pub fn tell_of_networks(&self) -> bool {
        self.full || !self.networks.is_empty() || !self.remove_networks.is_empty()
    }
}

/// What a node has been told in its session.
#[derive(Debug, Clone, Default)]
pub struct SentAssignments {
    sequence: u64,
    tasks: Wishes,
    /// Those that are to stop and were not told so yet.
    held: BTreeSet<TaskId>,
    networks: BTreeMap<NetworkId, Arc<Table>>,
    /// By what specs say, the number of the content.
    payloads: BTreeMap<(PayloadId, u64), u64>,
    /// Whether there was no room for all that was to be told.
    has_more: bool,
}

/// All of a task that can change for its node once it is assigned: what is wanted of it, whether it was
/// given up for lost, and what it was connected to. The rest the node itself reports.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Wish {
    desired: DesiredState,
    orphaned: bool,
    connections: SparseBox<Vec<TaskConnection>>,
}

/// Those of a node's tasks. A leader may have a million, and most are connected to nothing.
#[derive(Debug, Clone, Default)]
struct Wishes {
    all: Map<TaskId, (DesiredState, bool)>,
    connections: BTreeMap<TaskId, SparseBox<Vec<TaskConnection>>>,
}

impl SentAssignments {
    /// What to tell the node now, which counts as told then; `None` if it knows everything. What a
    /// session is told first is full, even if it is nothing. The tables are those of the state; a task that
    /// is held is not told to stop. Only the tasks that are news are looked at, and those that were held.
    pub fn tell(
        &mut self,
        state: &State,
        tables: &Tables,
        node: NodeId,
        news: &News,
        is_held: impl Fn(TaskId) -> bool,
    ) -> Option<Assignments> {
        let is_its = |task: &&Arc<Task>| task.node == Some(node) && task.status.state >= TaskState::Assigned;
        let changed: BTreeSet<TaskId> = match news.tasks() {
            Some(tasks) => tasks.union(&self.held).copied().collect(),
            None => state.tasks_on(node).map(|task| task.id).chain(self.tasks.all.keys().copied()).collect(),
        };
        let (mut put, mut remove) = (Vec::new(), Vec::new());
        for &id in &changed {
            self.held.remove(&id);
            let known = self.tasks.get(id);
            let Some(task) = state.task(id).filter(is_its) else {
                remove.extend(known.map(|_| id));
                continue;
            };
            // A stop that was told is not taken back: the node has begun it.
            let was_told = known.as_ref().is_some_and(|wish| wish.desired > DesiredState::Running);
            // A follower serves the connections to its owner's address.
            let is_draining = is_held(id) || task.owner.is_some_and(&is_held);
            let wish = Wish::of(task, is_draining && !was_told);
            if wish.desired != task.desired_on_node() {
                self.held.insert(id);
            }
            if known.as_ref() != Some(&wish) {
                put.push(wish.upon(task));
            }
        }
        let full = self.sequence == 0;
        let (networks, remove_networks) = self.tell_networks(tables, node);
        let may_need_others = |id: &TaskId| match state.task(*id) {
            Some(task) => crate::state::invariants::payloads::of(&task.spec).next().is_some(),
            None => !self.payloads.is_empty(),
        };
        let (payloads, remove_payloads) =
            match news.tasks().is_none() || self.has_more || changed.iter().any(may_need_others) {
                true => self.tell_payloads(state, state.tasks_on(node).filter(is_its)),
                false => Default::default(),
            };
        let nothing = put.is_empty()
            && remove.is_empty()
            && networks.is_empty()
            && remove_networks.is_empty()
            && payloads.is_empty()
            && remove_payloads.is_empty();
        if nothing && !full {
            return None;
        }
        self.sequence += 1;
        remove.iter().for_each(|id| self.tasks.remove(*id));
        put.iter().for_each(|task| self.tasks.insert(task.id, Wish::of(task, false)));
        let sequence = self.sequence;
        Some(Assignments {
            full,
            sequence,
            put,
            remove,
            networks,
            remove_networks,
            payloads,
            remove_payloads,
        })
    }

    /// Whether there is more to tell at once.
    pub fn has_more(&self) -> bool {
        self.has_more
    }

    /// Secrets and configs that are new to the node, as far as there is room, and those it does not need any more.
    fn tell_payloads<'a>(
        &mut self,
        state: &State,
        tasks: impl Iterator<Item = &'a Arc<Task>>,
    ) -> (Vec<PayloadDelivery>, Vec<(PayloadId, u64)>) {
        let wanted = wanted_by(state, tasks);
        let gone: Vec<_> = self.payloads.keys().filter(|key| !wanted.contains_key(key)).copied().collect();
        self.payloads.retain(|key, _| wanted.contains_key(key));
        let (mut told, mut bytes) = (Vec::new(), 0);
        self.has_more = false;
        for (key, edition) in wanted {
            if self.payloads.get(&key) == Some(&edition) {
                continue;
            }
            let Some(delivery) = payloads::delivery(state, key) else { continue };
            bytes += delivery.content.bytes().len();
            if bytes > CONTENT_BYTES_MAX && !told.is_empty() {
                self.has_more = true;
                break;
            }
            self.payloads.insert(key, edition);
            told.push(delivery);
        }
        (told, gone)
    }

    /// What is new in the networks that the node takes part in, and those it does not any more.
    fn tell_networks(&mut self, tables: &Tables, node: NodeId) -> (Vec<NetworkUpdate>, Vec<NetworkId>) {
        let present: BTreeMap<NetworkId, Arc<Table>> =
            tables.of_node(node).map(|(id, table)| (id, table.clone())).collect();
        let update = |(id, table): (&NetworkId, &Arc<Table>)| match self.networks.get(id) {
            Some(known) if Arc::ptr_eq(known, table) => None,
            Some(known) => Some(table.since(known, node)),
            None => Some(table.in_full(node)),
        };
        let updates = present.iter().filter_map(update).collect();
        let gone = self.networks.keys().filter(|id| !present.contains_key(id)).copied().collect();
        self.networks = present;
        (updates, gone)
    }
}

impl Wishes {
    fn get(&self, task: TaskId) -> Option<Wish> {
        let &(desired, orphaned) = self.all.get(&task)?;
        Some(Wish {
            desired,
            orphaned,
            connections: self.connections.get(&task).cloned().unwrap_or_default(),
        })
    }

    fn insert(&mut self, task: TaskId, Wish { desired, orphaned, connections }: Wish) {
        self.all.insert_mut(task, (desired, orphaned));
        match connections.is_empty() {
            true => self.connections.remove(&task),
            false => self.connections.insert(task, connections),
        };
    }

    fn remove(&mut self, task: TaskId) {
        self.all.remove_mut(&task);
        self.connections.remove(&task);
    }
}

impl Wish {
    fn of(task: &Task, is_held: bool) -> Self {
        let desired = task.desired_on_node();
        let desired = if is_held { desired.min(DesiredState::Running) } else { desired };
        let orphaned = task.status.state == TaskState::Orphaned;
        Self { desired, orphaned, connections: task.connections.clone() }
    }

    /// The task as it is told.
    fn upon(self, task: &Arc<Task>) -> Arc<Task> {
        match task.desired == self.desired {
            true => task.clone(),
            false => Arc::new(Task { desired: self.desired, ..Task::clone(task) }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, network_spec, node, service};
    use proto::model::{NetworkTable, Roll, TaskState};

    fn tell(told: &mut SentAssignments, harness: &TestHarness, node: NodeId) -> Option<Assignments> {
        told.tell(&harness.state, &harness.tables(), node, &News::default(), |_| false)
    }

    #[test]
    fn a_session_is_told_everything_first_and_then_what_is_different() {
        let mut harness = TestHarness::new();
        let node = harness.add(node(1));
        let web = harness.create(service("web").replicas(2));
        harness.pass();
        let mut told = SentAssignments::default();
        let first = tell(&mut told, &harness, node).unwrap();
        assert_eq!((first.full, first.sequence, first.put.len()), (true, 1, 2));
        assert_eq!(tell(&mut told, &harness, node), None);

        harness.scale(web, 1);
        harness.pass();
        let stop = tell(&mut told, &harness, node).unwrap();
        assert_eq!((stop.full, stop.sequence), (false, 2));
        assert_eq!(stop.put.iter().map(|task| task.desired).collect::<Vec<_>>(), [DesiredState::Remove]);

        let stopped = stop.put[0].id;
        harness.settle();
        let gone = tell(&mut told, &harness, node).unwrap();
        assert_eq!((gone.sequence, gone.put.len(), gone.remove), (3, 0, vec![stopped]));
    }

    #[test]
    fn a_session_without_tasks_is_told_so() {
        let mut harness = TestHarness::new();
        let node = harness.add(node(1));
        let mut told = SentAssignments::default();
        assert_eq!(
            tell(&mut told, &harness, node),
            Some(Assignments {
                full: true,
                sequence: 1,
                put: vec![],
                remove: vec![],
                networks: vec![],
                remove_networks: vec![],
                payloads: vec![],
                remove_payloads: vec![],
            })
        );
        assert_eq!(tell(&mut told, &harness, node), None);
    }

    #[test]
    fn a_task_that_is_held_goes_on_until_it_is_not() {
        let mut harness = TestHarness::new();
        let node = harness.add(node(1));
        let web = harness.create(service("web").replicas(2));
        harness.settle();
        let mut told = SentAssignments::default();
        tell(&mut told, &harness, node);
        harness.scale(web, 1);
        harness.pass();
        let all = News::default();
        let held =
            |told: &mut SentAssignments| told.tell(&harness.state, &harness.tables(), node, &all, |_| true);
        assert_eq!(held(&mut told), None);
        // A session that begins meanwhile is told of it as if nothing had changed.
        let first = held(&mut SentAssignments::default()).unwrap();
        assert!(first.put.iter().all(|task| task.desired == DesiredState::Running));
        let mut nothing = News::default();
        nothing.take();
        let stop = told.tell(&harness.state, &harness.tables(), node, &nothing, |_| false).unwrap();
        assert_eq!(stop.put.iter().map(|task| task.desired).collect::<Vec<_>>(), [DesiredState::Remove]);
        assert_eq!(held(&mut told), None, "what was told is not taken back");
    }

    #[test]
    fn what_the_node_itself_reports_is_not_told_back() {
        let mut harness = TestHarness::new();
        let node = harness.add(node(1));
        harness.create(service("web").replicas(1));
        harness.pass();
        let mut told = SentAssignments::default();
        tell(&mut told, &harness, node);
        harness.settle();
        assert_eq!(tell(&mut told, &harness, node), None);
    }

    #[test]
    fn a_task_that_has_not_been_assigned_is_not_told() {
        let mut harness = TestHarness::new();
        let node = harness.add(node(1).label("disk", "hdd"));
        harness.create(service("agent").global().memory(u64::MAX));
        harness.pass();
        assert_eq!(harness.state.tasks_on(node).count(), 1);
        assert_eq!(tell(&mut SentAssignments::default(), &harness, node).unwrap().put, vec![]);
    }

    #[test]
    fn a_node_is_told_a_network_in_full_and_then_what_is_different_until_it_takes_no_part_any_more() {
        let mut harness = TestHarness::new();
        let ids = [1, 2].map(|n| harness.add(node(n)));
        let front = harness.add_network(network_spec("front"));
        let here = "node.hostname==node-1";
        let web = harness.create(service("web").constraint(here).network(front));
        harness.settle();
        let mut told = SentAssignments::default();
        let first = tell(&mut told, &harness, ids[0]).unwrap().networks.remove(0);
        assert!(first.full && first.put_services.len() == 1 && first.put_peers.len() == 1);
        let mut table = NetworkTable::new(first.info.clone());
        table.apply(first);

        let db = harness.create(service("db").constraint("node.hostname==node-2").network(front));
        harness.settle();
        let second = tell(&mut told, &harness, ids[0]).unwrap().networks.remove(0);
        let named: Vec<_> = second.put_services.iter().map(|service| service.id).collect();
        let peers: Vec<_> = second.put_peers.iter().map(|peer| peer.node).collect();
        assert_eq!((second.full, named, peers), (false, vec![db], vec![ids[1]]));
        table.apply(second);

        let ending = harness.live(db)[0].clone();
        harness.report(&ending, TaskState::Failed);
        let third = tell(&mut told, &harness, ids[0]).unwrap().networks.remove(0);
        assert_eq!(third.change_services[0].remove, [ending.id], "its end removes the endpoint");
        table.apply(third);

        harness.remove(web);
        harness.settle();
        let last = tell(&mut told, &harness, ids[0]).unwrap();
        assert_eq!((last.networks, last.remove_networks), (vec![], vec![front]));
        assert_eq!(table.services.size(), 2);
    }

    #[test]
    fn a_node_that_takes_part_in_no_network_is_told_of_none() {
        let mut harness = TestHarness::new();
        let ids = [1, 2].map(|n| harness.add(node(n)));
        let front = harness.add_network(network_spec("front"));
        harness.create(service("web").constraint("node.hostname==node-1").network(front));
        harness.settle();
        assert_eq!(tell(&mut SentAssignments::default(), &harness, ids[1]).unwrap().networks, vec![]);
    }

    #[test]
    fn a_secret_is_told_to_nodes_whose_tasks_use_it_and_taken_away_with_the_last_of_them() {
        let mut harness = TestHarness::new();
        let ids = [1, 2].map(|n| harness.add(node(n)));
        let key = harness.add_secret("key", "hunter2");
        let here =
            service("web").replicas(2).constraint("node.hostname==node-1").secret(&harness.payload(key));
        let web = harness.create(here);
        harness.settle();
        let mut told = SentAssignments::default();
        let first = tell(&mut told, &harness, ids[0]).unwrap();
        assert_eq!(first.payloads.len(), 1, "once for both tasks");
        let delivery = &first.payloads[0];
        assert_eq!((delivery.key, delivery.content.bytes()), ((key, 1), b"hunter2".as_slice()));
        assert_eq!(tell(&mut SentAssignments::default(), &harness, ids[1]).unwrap().payloads, vec![]);

        harness.scale(web, 1);
        harness.settle();
        assert_eq!(tell(&mut told, &harness, ids[0]).unwrap().remove_payloads, vec![]);
        let last = harness.live(web)[0].clone();
        harness.scale(web, 0);
        harness.pass();
        assert_eq!(tell(&mut told, &harness, ids[0]).unwrap().remove_payloads, vec![], "it still runs");
        harness.report(&last, TaskState::Shutdown);
        assert_eq!(tell(&mut told, &harness, ids[0]).unwrap().remove_payloads, vec![(key, 1)]);
    }

    #[test]
    fn what_takes_a_contents_place_is_told_under_the_name_that_tasks_know() {
        let mut harness = TestHarness::new();
        let node = harness.add(node(1));
        let key = harness.add_secret("key", "one");
        let used = harness.payload(key);
        harness.create(service("web").secret(&used));
        harness.settle();
        let mut told = SentAssignments::default();
        tell(&mut told, &harness, node);
        harness.update_payload(key, "two", Roll::Signal("SIGHUP".parse().unwrap()));
        let news = tell(&mut told, &harness, node).unwrap();
        let delivery = &news.payloads[0];
        assert_eq!(
            (delivery.key, delivery.edition, delivery.content.bytes()),
            ((key, 1), 2, b"two".as_slice())
        );
        assert_eq!((delivery.signal.is_some(), news.put.len()), (true, 0));
    }

    #[test]
    fn more_than_fits_into_a_message_follows_in_others() {
        let mut harness = TestHarness::new();
        let node = harness.add(node(1));
        let mut web = service("web");
        for number in 0..11 {
            let key = harness.add_secret(&format!("key{number}"), &"x".repeat(500_000));
            web = web.secret(&harness.payload(key));
        }
        harness.create(web);
        harness.settle();
        let mut told = SentAssignments::default();
        let mut messages = Vec::new();
        while let Some(message) = tell(&mut told, &harness, node) {
            messages.push((message.full, message.payloads.len(), told.has_more()));
        }
        assert_eq!(messages, [(true, 4, true), (false, 4, true), (false, 3, false)]);
    }

    #[test]
    fn a_network_comes_with_the_first_task_that_needs_it() {
        let mut harness = TestHarness::new();
        let node = harness.add(node(1));
        let mut told = SentAssignments::default();
        tell(&mut told, &harness, node);
        let front = harness.add_network(network_spec("front"));
        harness.create(service("web").network(front));
        harness.pass();
        let assigned = tell(&mut told, &harness, node).unwrap();
        assert_eq!((assigned.put.len(), assigned.networks.len()), (1, 1));
        assert_eq!(assigned.put[0].addresses[0].network, assigned.networks[0].info.id);
    }
}
